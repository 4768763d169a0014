//! Patterns, names and data that try to make the console slow or to exhaust its memory.

use std::sync::Arc;
use std::time::Duration;

use zooscope_model::{Coverage, DeclaredRecipe, Record, Tree};
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::tree::recipe::{DeclaredKind, IdentityDecoder};
use zooscope_protocol::{Content, Declaration, Stat, View, Zxid};

use crate::declared::declared_revision;
use crate::support::{at, declaration, declarations, record, view_content, within_cpu_time};

/// The time limit for one input. It is meant to catch an explosion, not to measure speed.
const MAX_CPU_TIME: Duration = Duration::from_secs(2);

fn is_refused(change: impl Fn(&mut Declaration)) -> bool {
    let mut recipe = declaration("d", "/d", DeclaredKind::Mutex, r"n-(?<sequence>\d+)");
    change(&mut recipe);
    within_cpu_time(MAX_CPU_TIME, "the validation", || {
        DeclaredRecipe::new(recipe).is_err()
    })
}

#[test]
fn large_regular_expressions_are_refused() {
    assert!(!is_refused(|_| {}));
    assert!(
        is_refused(
            |recipe| recipe.members = Some(format!("{}-(?<sequence>\\d+)", "a".repeat(64 * 1024)))
        ),
        "64 KiB"
    );
    assert!(
        is_refused(|recipe| recipe.readers = Some("a".repeat(64 * 1024))),
        "64 KiB"
    );

    // These patterns are short, but become large when compiled.
    for large in [
        r"((\w{50}){50}){50}(?<sequence>\d+)",
        r"\w{1000}{1000}(?<sequence>\d+)",
        r"(?:\pL{500}){500}(?<sequence>\d+)",
    ] {
        assert!(
            is_refused(|recipe| recipe.members = Some(large.to_owned())),
            "{large}"
        );
    }

    // Regex engines that run in linear time do not support these patterns.
    for unsupported in [
        r"(a)\1(?<sequence>\d+)",
        r"(?=a)(?<sequence>\d+)",
        r"(?<!b)(?<sequence>\d+)",
        r"(?>a*)(?<sequence>\d+)",
    ] {
        assert!(
            is_refused(|recipe| recipe.members = Some(unsupported.to_owned())),
            "{unsupported}"
        );
    }

    assert!(
        is_refused(|recipe| recipe.path = format!("/{}", "**/".repeat(30_000))),
        "a path with many stars"
    );
}

/// A tree with one member in `/d`.
fn tree_with_member(name: &str, data: &[u8]) -> Tree {
    let mut tree = Tree::default();
    tree.put_with_ancestors(&at(&format!("/d/{name}")), record(2, 7, data));
    tree
}

/// The view of `/d` with a declaration.
fn view(tree: Tree, declaration: &Declaration) -> Content {
    let revision = declared_revision(tree, declarations([declaration.clone()]));
    view_content(
        &revision,
        &View::Locks {
            query: String::new(),
            sort: LockSort::Path,
            limit: 10,
        },
    );
    view_content(&revision, &View::Lock { path: at("/d") })
}

#[test]
fn regular_expressions_match_in_linear_time() {
    let name = format!("{}!", "a".repeat(30_000));
    for pattern in [
        r"(a+)+(?<sequence>\d+)",
        r"(a|a)*(?<sequence>\d+)",
        r"(a|aa)+(?<sequence>\d+)",
        r"(.*a){20}(?<sequence>\d+)",
        r"([a-z]+)*(?<sequence>\d+)",
        r"^(([a-z])+.)+(?<sequence>\d+)",
    ] {
        let declared = declaration("d", "/d", DeclaredKind::Mutex, pattern);
        within_cpu_time(MAX_CPU_TIME, pattern, || {
            view(tree_with_member(&name, b""), &declared)
        });
    }
}

#[test]
fn hostile_data_is_decoded_safely() {
    let deep = |open: &str, count: usize| open.repeat(count).into_bytes();
    // The next four payloads begin like gzip, zstd, a serialised Java object and a Python pickle.
    let gzip = [&[0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 3][..], &[0xff; 4_096]].concat();
    let zstd = [&[0x28, 0xb5, 0x2f, 0xfd, 0xe0][..], &[0xff; 4_096]].concat();
    let java = [&[0xac, 0xed, 0, 5][..], b"sr\x00\x11java.util.HashMap"].concat();
    let pickle = b"\x80\x04c__builtin__\neval\n".to_vec();
    let payloads = [
        deep("[", 1_000_000),
        deep("{\"a\":", 200_000),
        deep("[[[", 300_000),
        format!("{{\"owner\":\"{}\"}}", "x".repeat(1_000_000)).into_bytes(),
        format!("{{\"owner\":{}}}", "9".repeat(1_000_000)).into_bytes(),
        gzip,
        zstd,
        java,
        pickle,
    ];

    for identity in [
        IdentityDecoder::Json("/owner".to_owned()),
        IdentityDecoder::Utf8,
        IdentityDecoder::Hex,
        IdentityDecoder::None,
    ] {
        let mut declared = declaration("d", "/d", DeclaredKind::Mutex, r"n-(?<sequence>\d+)");
        declared.identity = identity;

        for data in &payloads {
            let json = within_cpu_time(MAX_CPU_TIME, "the view", || {
                let content = view(tree_with_member("n-1", data), &declared);
                serde_json::to_string(&content).unwrap()
            });

            assert!(
                json.len() < 64 * 1024 + 4 * data.len().min(16 * 1024),
                "{} of {}",
                json.len(),
                data.len()
            );
        }
    }
}

mod heavy {
    use super::*;

    #[test]
    fn large_declared_lock_is_shown_quickly() {
        let mut declared = declaration("d", "/d", DeclaredKind::Mutex, r"n-(?<sequence>\d+)");
        declared.identity = IdentityDecoder::Json("/owner".to_owned());
        let mut tree = tree_with_member("n-1", b"");
        let data: Arc<[u8]> = Arc::from("[".repeat(4_000).as_bytes());
        for number in 0..100_000 {
            let stat = Stat {
                czxid: Zxid(number + 10),
                ephemeral_owner: 7,
                data_length: 4_000,
                ..Stat::default()
            };

            let path = at(&format!("/d/n-{}", number + 2));
            tree.put(
                &path,
                Record {
                    stat,
                    data: data.clone(),
                    is_null: false,
                    readable: true,
                    coverage: Coverage::Full,
                },
            );
        }

        within_cpu_time(Duration::from_secs(30), "the view", || {
            view(tree, &declared)
        });
    }
}
