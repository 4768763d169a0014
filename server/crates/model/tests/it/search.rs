//! The search, compared with a plain walk.

use std::collections::BTreeSet;

use proptest::collection::vec;
use proptest::prelude::*;
use zooscope_model::{SearchQuery, Tree, Znode, search};
use zooscope_protocol::tree::search::SearchPage;
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::item_filter::zlib;
use crate::properties::{apply, change};
use crate::restricted::NameRules;
use crate::support::at;
use crate::test_tree::TestTree;

type Matches = fn(&ZnodePath, &Znode) -> bool;

/// Each query is paired with a function that says which znodes it must find.
const QUERIES: [(&str, Matches); 12] = [
    ("VERSION", |path, znode| {
        in_name(path, "version") || in_data(znode, "version")
    }),
    ("\"version: 1\" ephemeral", |_, znode| {
        in_data(znode, "version: 1") && znode.stat().owner().is_some()
    }),
    ("name:lock 00", |path, znode| {
        in_name(path, "lock") && (path.as_str().contains("00") || in_data(znode, "00"))
    }),
    ("LOCKS lock-", |path, znode| {
        let is_own = |word| in_name(path, word) || in_data(znode, word);
        let is_found = |word| is_own(word) || path.as_str().to_lowercase().contains(word);
        is_found("locks") && is_found("lock-") && (is_own("locks") || is_own("lock-"))
    }),
    ("s/lock", |path, _| {
        let parent = path
            .parent()
            .filter(|parent| parent.name().ends_with(['s', 'S']));
        parent.is_some() && path.name().to_lowercase().starts_with("lock")
    }),
    (r"name:/^lock-\d+$/", |path, _| {
        path.name().strip_prefix("lock-").is_some_and(is_number)
    }),
    ("path:/s/** data:1", |path, znode| {
        path.is_within(&at("/s")) && in_data(znode, "1")
    }),
    ("/s/** path:/*/locks/*", |path, _| {
        path.depth() == 3 && path.as_str().starts_with("/s/locks/")
    }),
    ("children:>0", |_, znode| znode.child_count() > 0),
    ("below:<2 size:0", |_, znode| {
        znode.descendants() < 2 && znode.stat().data_length == 0
    }),
    ("owner:0x2", |_, znode| znode.stat().ephemeral_owner == 2),
    ("older:1h", |_, _| true),
];
const NOW: Timestamp = Timestamp(86_400_000);

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn in_name(path: &ZnodePath, word: &str) -> bool {
    path.name().to_lowercase().contains(word)
}

fn in_data(znode: &Znode, word: &str) -> bool {
    znode.readable()
        && String::from_utf8_lossy(znode.data())
            .to_lowercase()
            .contains(word)
}

fn walk(tree: &Tree, matches: Matches) -> Vec<ZnodePath> {
    tree.walk()
        .filter(|(path, znode)| matches(path, znode))
        .map(|(path, _)| path)
        .collect()
}

pub(crate) fn paths(page: &SearchPage) -> Vec<ZnodePath> {
    page.items.iter().map(|found| found.path.clone()).collect()
}

pub(crate) fn search_all(tree: &Tree, query: &str) -> SearchPage {
    search(
        tree,
        &SearchQuery::parse(query).unwrap(),
        None,
        usize::MAX,
        NOW,
        || false,
        |_| None,
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    /// The tree changes before each page.
    #[test]
    fn pages_equal_a_walk(
        batches in vec(vec(change(), 0..12), 1..6),
        (text, matches) in proptest::sample::select(QUERIES.to_vec()),
        limit in 1..4_usize,
        znodes in 1..9_u32,
    ) {
        let query = SearchQuery::parse(text).unwrap();
        let (mut tree, mut batches) = (Tree::default(), batches.into_iter());
        let (mut found, mut after, mut searched) = (Vec::new(), None, 0);
        let (mut always, mut ever) = (None::<BTreeSet<ZnodePath>>, BTreeSet::new());
        loop {
            apply(&mut tree, &batches.next().unwrap_or_default());
            let expected = walk(&tree, matches);
            let all = search_all(&tree, text);
            prop_assert_eq!(&paths(&all), &expected, "{}", text);
            prop_assert_eq!((all.searched, all.next), (tree.len(), None));
            ever.extend(expected.iter().cloned());
            always = Some(expected.into_iter().filter(|path| always.as_ref().is_none_or(|always| always.contains(path))).collect());

            let mut left = znodes;
            let is_time_up = || {
                left -= 1;
                left == 0
            };
            let page = search(&tree, &query, after.as_ref(), limit, NOW, is_time_up, |_| None);
            prop_assert!(page.items.len() <= limit);
            searched += page.searched;
            found.extend(paths(&page));
            let is_end = page.next.is_none();
            after = page.next;
            if is_end {
                break;
            }
        }
        let unique: BTreeSet<ZnodePath> = found.iter().cloned().collect();
        prop_assert_eq!(unique.len(), found.len(), "a znode is repeated: {:?}", found);
        prop_assert!(always.unwrap().is_subset(&unique), "a znode is skipped: {:?}", found);
        prop_assert!(unique.is_subset(&ever));
        prop_assert!(searched > 0);
    }

    #[test]
    fn any_query_is_parsed_or_refused(text in "([a-z]{1,9}:|[/\"\\\\ <>]|\\PC){0,20}") {
        match SearchQuery::parse(&text) {
            Ok(query) => drop(search(&Tree::default(), &query, None, 1, NOW, || false, |_| None)),
            Err(error) => prop_assert!(error.position <= text.chars().count()),
        }
    }
}

#[test]
fn comparison_finds_text_and_json_fields() {
    let mut zk = TestTree::default();
    zk.create("/compressed", 0, &zlib(br#"{"timeout": 30}"#));
    zk.create("/json", 0, br#"{"timeout": 30}"#);
    zk.create("/other", 0, br#"{"timeout": 300}"#);
    zk.create("/text", 0, b"timeout=30\npriority:5");

    let page = search_all(&zk.tree, "timeout=30");
    assert_eq!(paths(&page), ["/compressed", "/json", "/text"].map(at));
    assert_eq!(page.items[0].data.as_ref().unwrap().matched, "30");
    assert_eq!(paths(&search_all(&zk.tree, "timeout>30")), [at("/other")]);
    for text in ["timeout=", "priority:5"] {
        assert_eq!(paths(&search_all(&zk.tree, text)), [at("/text")]);
    }
}

#[test]
fn invalid_term_is_named_by_position() {
    for (query, position, reason) in [
        ("größe size:large", 7, "write a number"),
        ("size:>99999999999999m", 1, "write a number"),
        ("a b path:app", 5, "must start with '/'"),
        ("older:soon", 1, "write an age"),
        (" owner:12", 2, "0x"),
        ("/(/", 1, "unclosed group"),
        (r"data:/\w{9999}/", 1, "too large"),
        ("a b c d e f g h i j k", 21, "at most 10 words"),
    ] {
        let error = SearchQuery::parse(query).unwrap_err();
        assert_eq!(error.position, position, "{query}: {error}");
        assert!(error.to_string().contains(reason), "{query}: {error}");
    }
}

#[test]
fn excerpt_surrounds_match_in_binary_data() {
    let mut zk = TestTree::default();
    let data = [&[0xff; 99][..], "Größe=7".as_bytes(), &[b'x'; 999]].concat();
    zk.create("/app/my-size", 0, &data);

    let page = search_all(&zk.tree, "größe");
    let excerpt = page.items[0].data.as_ref().unwrap();
    assert_eq!(
        (excerpt.before.chars().count(), excerpt.matched.as_str()),
        (30, "Größe")
    );
    assert!(excerpt.after.starts_with("=7xx"));
    assert_eq!(
        format!("{}{}{}", excerpt.before, excerpt.matched, excerpt.after)
            .chars()
            .count(),
        200
    );

    let name = search_all(&zk.tree, "SIZE").items.remove(0).name.unwrap();
    assert_eq!([name.before, name.matched, name.after], ["my-", "size", ""]);
    assert_eq!(search_all(&zk.tree, r"/(?-u)\xff=?G/").items.len(), 1);
}

#[test]
fn words_and_parts_match_several_segments() {
    let mut zk = TestTree::default();
    for stage in ["prod", "staging"] {
        for service in ["orders", "payment-gateway"] {
            zk.create(
                &format!("/config/{stage}/{service}/db/maxPoolSize"),
                0,
                b"10",
            );
        }
    }

    let wanted = ["/config/prod/payment-gateway/db/maxPoolSize"];
    for (query, expected) in [
        ("prod payment pool", &wanted[..]),
        ("10 payment prod", &wanted),
        ("prod gateway/db/maxpool", &wanted),
        ("prod/payment-gateway/db/maxPoolSize", &wanted),
        ("/prod/payment-gateway/db/maxPoolSize", &wanted),
        ("prod/payment-gateway/ pool", &wanted),
        ("/config/prod/payment-gateway pool", &wanted),
        ("prod payment", &["/config/prod/payment-gateway"]),
        ("prod/orders/", &["/config/prod/orders"]),
        ("prod /payment-gateway/ /maxpoolsize/", &wanted),
        ("/(?-i)maxpoolsize/", &[]),
        ("prod/db", &[]),
        ("name:prod pool", &[]),
        ("prod staging pool", &[]),
    ] {
        let found = paths(&search_all(&zk.tree, query));
        assert_eq!(
            found,
            Vec::from_iter(expected.iter().map(|it| at(it))),
            "{query}"
        );
    }
}

#[test]
fn path_excludes_other_subtrees() {
    let mut zk = TestTree::default();
    (0..500).for_each(|number| zk.create(&format!("/other/{number}"), 0, b"x"));
    (0..3).for_each(|number| zk.create(&format!("/app/{number}"), 0, b"x"));

    let mut visited = 0;
    let query = SearchQuery::parse("x path:/app/**").unwrap();

    let count = || {
        visited += 1;
        false
    };

    let page = search(&zk.tree, &query, None, usize::MAX, NOW, count, |_| None);
    assert_eq!(
        (page.items.len(), visited),
        (3, 5),
        "the root, /app and its children"
    );
    assert_eq!(page.searched, zk.tree.len());
}

#[test]
fn large_data_is_read_only_if_it_decides() {
    let mut zk = TestTree::default();
    let large = |word: &str| [&[b'x'; 100_000][..], word.as_bytes()].concat();
    for (path, word) in [
        ("/config/a", "needle"),
        ("/config/b", "thread"),
        ("/needle", "thread"),
    ] {
        zk.create(path, 0, &large(word));
    }

    zk.create("/small", 0, b"thread");
    let page = search_all(&zk.tree, "needle");
    assert_eq!(
        (paths(&page), page.truncated, page.read),
        (vec![at("/needle")], 2, 0)
    );

    // Each case has a query, its matches, and the znodes whose whole data must be read.
    for (text, expected, reads) in [
        (
            "needle",
            &["/config/a", "/needle"][..],
            &["/config/a", "/config/b"][..],
        ),
        (
            "x data:needle",
            &["/config/a"],
            &["/config/a", "/config/b", "/needle"],
        ),
        ("needle name:a", &["/config/a"], &["/config/a"]),
        ("needle size:<1k", &[], &[]),
        ("needle /small", &[], &[]),
        ("name:needle", &["/needle"], &[]),
    ] {
        let mut read = Vec::new();
        let read_data = |path: &ZnodePath| {
            read.push(path.clone());
            Some(large(if *path == at("/config/a") {
                "needle"
            } else {
                "thread"
            }))
        };

        let query = SearchQuery::parse(text).unwrap();
        let page = search(&zk.tree, &query, None, usize::MAX, NOW, || false, read_data);
        let znodes = |paths: &[&str]| paths.iter().map(|path| at(path)).collect::<Vec<_>>();
        assert_eq!(
            (paths(&page), &read),
            (znodes(expected), &znodes(reads)),
            "{text}"
        );

        let count = read.len() as u64;
        assert_eq!(
            (page.truncated, page.read, page.read_bytes),
            (0, count, count * 100_006)
        );

        if let Some(excerpt) = page.items.first().and_then(|found| found.data.as_ref()) {
            assert!(
                excerpt.before.starts_with("xx") || excerpt.matched == "x",
                "{text}: {excerpt:?}"
            );
        }
    }
}

#[test]
fn last_znode_has_no_next_page() {
    let mut zk = TestTree::default();
    (0..3).for_each(|number| zk.create(&format!("/{number}"), 0, b"x"));
    let query = SearchQuery::parse("x").unwrap();
    let page = |limit| search(&zk.tree, &query, None, limit, NOW, || false, |_| None);
    assert_eq!((page(3).items.len(), page(3).next), (3, None));
    assert_eq!(page(2).next, Some(at("/1")));
}

#[test]
fn hidden_and_masked_znodes_are_not_found() {
    let mut zk = TestTree::default();
    zk.create("/hidden/a", 0, b"canary");
    zk.create("/masked/b", 0, b"canary");

    let rules = NameRules {
        hidden: "hidden",
        masked: "masked",
        ..NameRules::default()
    };
    let tree = zk.tree.restricted(&rules, None);
    assert_eq!(search_all(&zk.tree, "canary").items.len(), 2);

    for query in [
        "canary",
        "hidden",
        "data:/^c/",
        "data:/^$/ path:/masked",
        "children:2",
        "below:4",
    ] {
        assert_eq!(search_all(&tree, query).items, [], "{query}");
    }

    assert_eq!(search_all(&tree, "").total, 3);
}
