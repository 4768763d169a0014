//! The rates of a queue leave out what actions do, in whichever order the mirror learns of it.

use zooscope_model::{CommitMarker, Input, Revision, views};
use zooscope_protocol::action::ActionKind;

use crate::support::at;
use crate::test_tree::TestTree;

const MARKER: &str = "/zooscope/ops/a";

fn item(number: u32) -> String {
    format!("/q/entry-100-{number:010}")
}

fn tick(zk: &mut TestTree, revision: &Revision) -> Revision {
    zk.advance(1);
    revision.tick(zk.now()).unwrap()
}

/// Returns a queue whose first item an action has deleted, and whose second a consumer has taken.
/// The marker is still awaited.
fn after_deletions() -> (TestTree, Revision, CommitMarker) {
    let mut zk = TestTree::default();
    for number in 0..5 {
        zk.create(&item(number), 0, b"job");
    }
    let first = zk.revision();
    let sampled = tick(&mut zk, &first);

    let path = at(&item(0));
    let czxid = zk.tree.get(&path).unwrap().stat().czxid;
    let marker = CommitMarker::new(ActionKind::Delete, [(&path, czxid)]);
    let awaiting = sampled.apply(Input::AwaitedMarkers(vec![at(MARKER)]), zk.now());
    zk.delete(&item(0));
    zk.delete(&item(1));

    let changed = zk.after(&awaiting);
    let held = tick(&mut zk, &changed);
    assert_eq!(out_rate(&held), Some(0.0));
    (zk, held, marker)
}

fn out_rate(revision: &Revision) -> Option<f64> {
    views::queue(revision, &at("/q")).unwrap().out_rate
}

#[test]
fn late_marker_leaves_only_the_consumer_in_the_rate() {
    let (mut zk, held, marker) = after_deletions();
    zk.create(MARKER, 0, &marker.encode());

    let read = zk.after(&held);
    // Each change of the tree takes a second, so this is one item in seven seconds.
    assert_eq!(out_rate(&tick(&mut zk, &read)), Some(0.14));
}

#[test]
fn own_transaction_needs_no_marker_and_may_fail() {
    for (is_committed, rate) in [(true, 0.25), (false, 0.5)] {
        let (mut zk, held, marker) = after_deletions();
        let commit = is_committed.then_some((&marker, &[][..]));

        let ended = held.apply(Input::OwnTransaction(&at(MARKER), commit), zk.now());
        assert_eq!(out_rate(&tick(&mut zk, &ended)), Some(rate));
    }
}
