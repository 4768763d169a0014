//! Curator's id queue and delay queue, whose items have names of the same form.

use zooscope_model::{Revision, views};
use zooscope_protocol::action::{Due, Requeue};
use zooscope_protocol::{Action, QueueKind, Target};

use crate::support::{all_queues, at, framed, item, try_plan};
use crate::test_tree::TestTree;

/// Creates a queue whose item names have these fields. The items' creation time is about
/// 0x18BCFE56800 ms.
fn queue(fields: &[&str]) -> Revision {
    let mut zk = TestTree::default();
    for (number, field) in fields.iter().enumerate() {
        zk.create(&format!("/q/queue-|{field}|{number:010}"), 0, &framed(b"x"));
    }
    zk.revision()
}

fn can_reschedule(revision: &Revision) -> bool {
    let requeue = Requeue {
        not_before: Some(Due::Now),
        ..Target::from(&item(revision, "/q", 0)).into()
    };
    try_plan(revision, &Action::Requeue(requeue)).is_ok()
}

#[test]
fn ids_that_read_as_times_stay_ids() {
    for ids in [
        ["20270101003", "20270101001", "20270101002"],
        ["18612345678", "13912345678", "15012345678"],
        ["F3A09C11B72", "2B7E151628A", "9E3779B97F4"],
        ["018BCFE56803", "018BCFE56801", "018BCFE56802"],
    ] {
        let revision = queue(&ids);
        assert_eq!(all_queues(&revision)[0].kind, QueueKind::Id, "{ids:?}");
        assert!(!can_reschedule(&revision), "{ids:?}");

        let items = views::items(&revision, &at("/q"), 0, 9).unwrap();
        assert!(
            items
                .iter()
                .map(|item| item.sequence)
                .eq([0, 1, 2].map(Some))
        );
        assert!(items.iter().all(|item| item.not_before.is_none()));
    }
}

#[test]
fn delay_queue_may_have_unusual_times() {
    for times in [
        ["19000000000", "18BCFE57000", "18BCFE58000"],
        ["7FFFFFFFFFFFFFFF", "18BCFE57000", "7FFFFFFFFFFFFFFF"],
    ] {
        let revision = queue(&times);
        assert!(can_reschedule(&revision), "{times:?}");
        assert_eq!(item(&revision, "/q", 0).sequence, Some(1));
        assert!(item(&revision, "/q", 2).not_before.is_some());
    }
}

#[test]
fn digits_near_the_creation_are_a_time() {
    let mut zk = TestTree::default();
    // Move the clock to just before the time that the item's name gives in hexadecimal. At the
    // usual time of these tests, the same digits are an id.
    zk.advance((0x190_0000_0000 - zk.now().0) / 1_000);
    zk.create("/q/queue-|19000050000|0000000000", 0, &framed(b"x"));

    assert_eq!(all_queues(&zk.revision())[0].kind, QueueKind::Delay);
    assert_eq!(all_queues(&queue(&["19000050000"]))[0].kind, QueueKind::Id);
}
