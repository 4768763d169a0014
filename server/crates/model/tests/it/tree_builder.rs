//! A built tree equals its source, and shares unchanged subtrees with the previous tree.

use proptest::collection::vec;
use proptest::prelude::*;
use zooscope_model::{OpenDirectory, Tree, TreeBuilder, TreeSlot, diff};
use zooscope_protocol::ZnodePath;

use crate::properties::{apply, assert_totals, change, tree_of};
use crate::support::at;

/// A request of a scan.
enum ScanRequest {
    Znode(TreeSlot),
    Children(OpenDirectory, ZnodePath),
}

/// Reads a tree like a scan, in an order that the seed determines.
fn read(before: &Tree, tree: &Tree, mut seed: u64) -> Tree {
    let mut builder = TreeBuilder::new(before);
    let mut unread = vec![ScanRequest::Znode(builder.root())];
    while !unread.is_empty() {
        // A linear congruential generator picks the next request. Its high bits are the most random
        // ones.
        seed = seed
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);

        let at = usize::try_from(seed >> 33).unwrap() % unread.len();
        match unread.swap_remove(at) {
            ScanRequest::Znode(slot) => {
                let path = builder.path(slot).unwrap();
                match tree.get(&path) {
                    Some(znode) if znode.child_count() == 0 => {
                        builder.leaf(slot, &znode.record());
                    }
                    Some(znode) => {
                        let open = builder.open(slot, path.clone(), &znode.record());
                        unread.push(ScanRequest::Children(open, path));
                    }
                    None => builder.missing(slot),
                }
            }
            ScanRequest::Children(open, path) => {
                let znode = tree.get(&path).unwrap();
                // The list also has a znode that is deleted before it is read, a duplicate, and an
                // invalid name.
                let mut names: Vec<String> =
                    znode.children().map(|(name, _)| name.to_owned()).collect();
                names.reverse();
                names.extend(["deleted".to_owned(), names[0].clone(), "no/name".to_owned()]);
                unread.extend(builder.list(open, names).map(ScanRequest::Znode));
            }
        }
    }
    assert_eq!(builder.count(), tree.len());

    builder.finish()
}

/// An equal tree that shares nothing.
fn copy_of(tree: &Tree) -> Tree {
    let mut copy = Tree::default();
    for (path, znode) in tree.walk() {
        copy.put(&path, znode.record());
    }
    copy
}

#[test]
fn large_directory_is_mostly_shared() {
    let path = |n: usize| at(&format!("/d/n{n:05}"));
    let mut before = Tree::default();
    before.put(
        &path(0).parent().unwrap(),
        zooscope_model::Record::default(),
    );
    for n in 0..5_000 {
        before.put(&path(n), zooscope_model::Record::default());
    }

    let mut after = copy_of(&before);
    after.remove(&path(17));
    after.put(&path(5_000), zooscope_model::Record::default());

    let built = read(&before, &after, 7);
    let shared = (0..5_000).filter(|n| {
        let old = before.get(&path(*n));
        let new = built.get(&path(*n));
        old.zip(new)
            .is_some_and(|(old, new)| std::ptr::eq(old.data(), new.data()))
    });
    assert_eq!(shared.count(), 4_999);
    assert_eq!(diff(&built, &after), vec![]);
}

mod heavy {
    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(1_000))]

        #[test]
        fn built_tree_equals_source(changes in vec(change(), 0..40), later in vec(change(), 0..12), seed in any::<u64>()) {
            let before = tree_of(&changes);
            let mut after = before.clone();
            apply(&mut after, &later);

            let built = read(&before, &copy_of(&after), seed);
            prop_assert_eq!(diff(&before, &built), diff(&before, &after));
            prop_assert_eq!(diff(&built, &after), vec![]);
            assert_totals(built.root());
            prop_assert!(read(&after, &copy_of(&after), seed).is_same(&after), "an unchanged tree is shared completely");

            let packed = after.repacked();
            prop_assert_eq!(diff(&packed, &after), vec![]);
            assert_totals(packed.root());
            prop_assert!(after.walk().all(|(path, znode)| packed.get(&path).is_some_and(|own| !std::ptr::eq(own.data(), znode.data()))));
        }
    }
}
