use zooscope_protocol::Stat;

use super::*;
use crate::tree::{LeaveOut, Place, Znode};

const MANY_DIRECTORIES: usize = 100_000;
const MEMBER: &str = "_c_0ce3bb87-0cf9-4763-bb37-000000000001-lock-0000000000";

fn path(text: &str) -> ZnodePath {
    ZnodePath::parse(text).unwrap()
}

fn add_leaves(tree: &mut Tree, directory: &str, count: usize) {
    for number in 0..count {
        tree.put_with_ancestors(&path(&format!("{directory}/n{number}")), Record::default());
    }
}

fn add_lock(tree: &mut Tree, directory: &str) {
    let stat = Stat {
        ephemeral_owner: 1,
        ..Stat::default()
    };
    let record = Record {
        stat,
        ..Record::default()
    };
    tree.put_with_ancestors(&path(&format!("{directory}/{MEMBER}")), record);
}

/// Builds the outline of a tree. Directories that are called `unlistable` are treated as too large
/// to list.
fn outline(tree: &Tree, max_directories: usize) -> Outline {
    fn visit(
        builder: &mut OutlineBuilder,
        parent: Option<PendingDirectory>,
        path: &ZnodePath,
        znode: &Znode,
    ) {
        let mut record = znode.record();
        record.stat.num_children = znode.child_count().try_into().unwrap();
        let Some(directory) = builder.add(parent, path.clone(), record, true) else {
            return;
        };
        if path.name() == "unlistable" {
            return builder.skip_listing(directory);
        }

        builder.list(directory, znode.child_count());
        for (name, child) in znode.children() {
            visit(builder, Some(directory), &path.child(name).unwrap(), child);
        }
    }

    let mut builder = OutlineBuilder::new(Arc::default(), max_directories);
    visit(&mut builder, None, &ZnodePath::root(), tree.root());
    assert!(builder.open.is_empty() && builder.kept <= max_directories);
    builder.finish()
}

/// Returns the patterns that are suggested when only `percent` of the tree fits, each with its
/// number of locks. Also checks their sizes against what `leave_out` really removes.
fn suggest(tree: &Tree, max_directories: usize, percent: u64) -> Vec<(String, u64)> {
    let outline = outline(tree, max_directories);
    let suggestion = outline.suggest(outline.total().memory_bytes / 100 * percent);

    let patterns: Vec<&str> = suggestion.iter().map(|row| &*row.pattern).collect();
    let leave_out = LeaveOut::parse(&patterns).unwrap();
    let is_left_out =
        |path: &ZnodePath| matches!(leave_out.place(path), Place::Child | Place::Deeper);
    let left_out = tree.walk().filter(|(path, _)| is_left_out(path)).count() as u64;
    let promised: u64 = suggestion.iter().map(|row| row.size.znodes).sum();
    let is_lower_bound = suggestion.iter().any(|row| row.may_match_more);
    assert!(promised == left_out || is_lower_bound && promised < left_out);

    let rows = suggestion.into_iter();
    rows.map(|row| (row.pattern, row.size.locks)).collect()
}

fn rows(expected: &[(&str, u64)]) -> Vec<(String, u64)> {
    let rows = expected.iter();
    rows.map(|(pattern, locks)| ((*pattern).to_owned(), *locks))
        .collect()
}

#[test]
fn smaller_subtree_without_locks_is_preferred() {
    let mut tree = Tree::default();
    add_leaves(&mut tree, "/orders", 1_100);
    add_leaves(&mut tree, "/logs", 1_000);
    add_leaves(&mut tree, "/cache", 1_050);
    assert_eq!(
        suggest(&tree, MANY_DIRECTORIES, 110),
        rows(&[("/logs/**", 0)]),
        "it leaves out least"
    );

    add_lock(&mut tree, "/logs/rotation");
    assert_eq!(
        suggest(&tree, MANY_DIRECTORIES, 110),
        rows(&[("/cache/**", 0)])
    );
    assert_eq!(
        suggest(&tree, MANY_DIRECTORIES, 60),
        rows(&[("/cache/**", 0), ("/orders/**", 0)])
    );
}

#[test]
fn small_subtree_stays_if_all_large_ones_must_go() {
    let mut tree = Tree::default();
    for (top, leaves) in [
        ("/logs", 3_000),
        ("/orders", 900),
        ("/cache", 600),
        ("/locks", 3),
    ] {
        add_leaves(&mut tree, top, leaves);
    }
    add_lock(&mut tree, "/orders/import");

    let expected = rows(&[("/logs/**", 0), ("/orders/**", 1), ("/cache/**", 0)]);
    assert_eq!(suggest(&tree, MANY_DIRECTORIES, 5), expected);
}

#[test]
fn pattern_keeps_the_lock_of_each_table() {
    let mut tree = Tree::default();
    for table in 0..40_u8 {
        let name = [b'a' + table / 26, b'a' + table % 26].map(char::from);
        let table = format!("/tables/{}", String::from_iter(name));
        add_lock(&mut tree, &format!("{table}/merge"));
        add_leaves(&mut tree, &format!("{table}/parts_1"), 100);
        add_leaves(&mut tree, &format!("{table}/parts_2"), 100);
        add_leaves(&mut tree, &format!("{table}/columns"), 1);
    }

    let expected = rows(&[("/tables/*/parts_*/**", 0)]);
    assert_eq!(suggest(&tree, MANY_DIRECTORIES, 35), expected);

    // The small directories are dropped, but not those with locks.
    for number in 0..1_000 {
        add_leaves(&mut tree, &format!("/tiny/{number}"), 1);
    }
    assert_eq!(suggest(&tree, 300, 80), expected);
}

#[test]
fn locks_are_left_out_only_if_nothing_else_fits() {
    let mut tree = Tree::default();
    add_leaves(&mut tree, "/config", 20);
    for number in 0..200 {
        add_lock(&mut tree, &format!("/app/locks/order-{number}"));
    }

    let expected = rows(&[("/app/locks/**", 200)]);
    assert_eq!(suggest(&tree, MANY_DIRECTORIES, 5), expected);
    assert_eq!(suggest(&tree, 10, 5), expected, "dropped locks count");
}

#[test]
fn root_and_reserved_znodes_are_never_suggested() {
    let mut tree = Tree::default();
    add_leaves(&mut tree, "", 500);
    add_leaves(&mut tree, "/zookeeper/quota", 500);
    add_leaves(&mut tree, "/app", 50);

    assert_eq!(suggest(&tree, MANY_DIRECTORIES, 90), []);
}

#[test]
fn unlistable_directory_is_estimated_and_marked() {
    let mut tree = Tree::default();
    add_leaves(&mut tree, "/app/unlistable", 1_000);
    add_leaves(&mut tree, "/app/config", 1);
    add_leaves(&mut tree, "/other", 100);

    let largest = outline(&tree, MANY_DIRECTORIES).largest();
    let listed = largest
        .iter()
        .map(|row| (row.path.as_str(), row.size.znodes, row.size.unlisted));
    assert_eq!(
        listed.collect::<Vec<_>>(),
        [("/app/unlistable", 1_000, 1_000), ("/other", 100, 0)]
    );
    assert_eq!(
        suggest(&tree, MANY_DIRECTORIES, 50),
        rows(&[("/app/unlistable/**", 0)])
    );
}
