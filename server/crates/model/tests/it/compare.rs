//! The comparison of two subtrees.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use zooscope_model::{Coverage, EqualZnodes, Record, Subtree, Tree, compare_trees};
use zooscope_protocol::tree::compare::DifferenceKind::{
    self, Data, OnlyInSource, OnlyInTarget, Unknown,
};
use zooscope_protocol::{Stat, ZnodePath, Zxid};

type Listed = Vec<(String, Option<DifferenceKind>)>;

fn record(data: Option<&[u8]>) -> Record {
    let bytes = data.unwrap_or_default();
    Record {
        stat: Stat {
            data_length: bytes.len() as i32,
            ..Stat::default()
        },
        data: bytes.into(),
        is_null: data.is_none(),
        readable: true,
        coverage: Coverage::Full,
    }
}

fn tree<'a>(znodes: impl IntoIterator<Item = (&'a str, Record)>) -> Tree {
    let mut tree = Tree::default();
    for (path, record) in znodes {
        tree.put_with_ancestors(&path.parse().unwrap(), record);
    }
    tree
}

/// The listed znodes, and the number of the others.
pub(crate) fn compare(source: (&Tree, &str), target: (&Tree, &str)) -> (Listed, u64) {
    let sides = [source, target].map(|(tree, top)| (tree, ZnodePath::parse(top).unwrap()));
    let [source, target] = sides.each_ref().map(|(tree, top)| Subtree { tree, top });

    let mut listed = Vec::new();
    let same = compare_trees(source, target, EqualZnodes::Truncated, &mut |znode| {
        listed.push((znode.path.to_string(), znode.kind));
        std::ops::ControlFlow::Continue(())
    });
    (listed, same.unwrap())
}

#[test]
fn unreadable_and_ephemeral_znodes_are_no_difference() {
    let plain = || record(Some(b"x"));
    let unreadable = |num_children| {
        let mut record = record(Some(b""));
        record.readable = false;
        record.stat.num_children = num_children;
        record
    };
    let mut ephemeral = plain();
    ephemeral.stat.ephemeral_owner = 1;

    let source = tree([
        ("/ephemeral", ephemeral),
        ("/long", record(Some(&[0; 5_000]))),
        ("/masked", unreadable(0)),
        ("/private", unreadable(1)),
        ("/zookeeper/quota", plain()),
    ]);
    let target = tree([
        ("/b/long", record(Some(&[0; 5_000]))),
        ("/b/masked/child", plain()),
        ("/b/private/child", plain()),
    ]);

    let expected = [
        ("/b/long", None),
        ("/b/masked", Some(Unknown)),
        ("/b/masked/child", Some(OnlyInTarget)),
        ("/b/private", Some(Unknown)),
        ("/b/private/child", Some(Unknown)),
    ];
    let expected = expected.map(|(path, kind)| (path.to_owned(), kind));
    assert_eq!(
        compare((&source, "/"), (&target, "/b")),
        (expected.into(), 1)
    );
}

#[test]
fn znode_of_a_client_is_compared_even_if_its_name_is_zookeeper() {
    let mut of_client = record(Some(b"zk1:2181"));
    of_client.stat.czxid = Zxid(7);
    let chroot = tree([("/zookeeper", of_client)]);

    let (listed, _) = compare((&chroot, "/"), (&tree([]), "/"));
    assert_eq!(listed, [("/zookeeper".to_owned(), Some(OnlyInSource))]);
}

fn any_tree() -> impl Strategy<Value = Tree> {
    let data = prop::sample::select(vec![None, Some(&b""[..]), Some(b"x")]);
    prop::collection::vec(("/t(/(a|a-|b)){0,3}", data), 0..12).prop_map(|znodes| {
        tree(
            znodes
                .iter()
                .map(|(path, data)| (path.as_str(), record(*data))),
        )
    })
}

proptest! {
    #[test]
    fn comparison_equals_that_of_two_maps(source in any_tree(), target in any_tree()) {
        let flatten = |tree: &Tree| -> BTreeMap<Vec<String>, Record> {
            let segments = |path: ZnodePath| path.segments().map(str::to_owned).collect();
            tree.walk().skip(1).map(|(path, znode)| (segments(path), znode.record())).collect()
        };
        let (left, right) = (flatten(&source), flatten(&target));
        let paths: BTreeSet<_> = left.keys().chain(right.keys()).collect();

        let differences = paths.iter().filter_map(|path| {
            let kind = match (left.get(*path), right.get(*path)) {
                (left, right) if left == right => return None,
                (_, None) => OnlyInSource,
                (None, _) => OnlyInTarget,
                _ => Data,
            };
            Some((format!("/{}", path.join("/")), Some(kind)))
        });
        let expected: Listed = differences.collect();
        let same = (paths.len() - expected.len()) as u64;

        prop_assert_eq!(compare((&source, "/t"), (&target, "/t")), (expected, same));
    }
}
