//! Items with several messages, as Curator's `putMulti` writes them.

use std::sync::Arc;

use zooscope_model::Revision;
use zooscope_protocol::action::{Batch, DeadLetter, WarningCode};
use zooscope_protocol::tree::queue::MessageCount;
use zooscope_protocol::{Action, Item, Target};

use crate::restricted::NameRules;
use crate::support::{all_queues, assert_contains, item, target, try_plan};
use crate::test_tree::TestTree;

/// Returns the data of an item with `count` messages in Curator's format. After a header of four
/// bytes, each message takes ten bytes: the marker 1, a four-byte length and `order`. The byte 2
/// ends the item.
fn messages(count: usize) -> Vec<u8> {
    let mut data = Item::CURATOR_FRAME.to_vec();
    data.extend(b"\x01\0\0\0\x05order".repeat(count));
    data.push(2);
    data
}

fn queue(counts: &[usize]) -> Revision {
    let mut zk = TestTree::default();
    for (number, count) in counts.iter().enumerate() {
        zk.create(&format!("/q/queue-{number:010}"), 0, &messages(*count));
    }
    zk.revision()
}

fn warning(revision: &Revision, action: &Action) -> Option<String> {
    let warnings = try_plan(revision, action).unwrap().warnings;
    let found = warnings
        .iter()
        .find(|warning| warning.code() == WarningCode::SeveralMessages);
    found.map(ToString::to_string)
}

#[test]
fn row_counts_messages_unless_it_is_masked() {
    let revision = Arc::new(queue(&[137, 1]));
    assert_eq!(all_queues(&revision)[0].depth, 2);
    assert_eq!(item(&revision, "/q", 0).messages.unwrap().count, 137);
    assert_eq!(item(&revision, "/q", 1).messages, None);

    let rules = NameRules {
        masked: "q",
        ..NameRules::default()
    };
    let masked = Revision::restricted(&revision, &rules, None);
    assert_eq!(item(&masked, "/q", 0).messages, None);
}

#[test]
fn truncated_data_gives_a_lower_bound() {
    for (count, kept, expected) in [
        (1, 10, None),
        (3, 10, Some("at least 2 messages")),
        (3, 16, Some("at least 2 messages")),
        (3, 20, Some("at least 3 messages")),
        (3, 30, Some("3 messages")),
        (3, 35, Some("3 messages")),
    ] {
        let data = messages(count);
        let text = MessageCount::of(&data[..kept], data.len()).map(|count| count.to_string());
        assert_eq!(text.as_deref(), expected, "{kept} bytes of {count}");
    }
}

#[test]
fn plans_count_the_messages_of_their_item() {
    let revision = queue(&[137, 1]);
    let actions: [fn(Target) -> Action; 3] = [
        Action::Delete,
        |target| Action::Requeue(target.into()),
        |target| Action::DeadLetter(DeadLetter { target, to: None }),
    ];

    for action in actions {
        let [many, one] = [0, 1].map(|index| action(Target::from(&item(&revision, "/q", index))));
        assert_contains(&warning(&revision, &many).unwrap(), "contains 137 messages");
        assert_eq!(warning(&revision, &one), None);
    }
}

#[test]
fn dead_letter_keeps_its_count() {
    let letter = "/q-dead-letter/letter-0badcafe-0000000000000000007";
    let mut zk = TestTree::default();
    zk.create(letter, 0, &messages(3));
    let revision = zk.revision();

    let delete = Action::Delete(target(&revision, letter));
    assert_contains(&warning(&revision, &delete).unwrap(), "contains 3 messages");
}

#[test]
fn batch_names_the_items_with_the_most_messages() {
    let revision = queue(&[1, 2, 2, 2, 2, 2, 2, 137]);
    let delete = |index| Action::Delete(Target::from(&item(&revision, "/q", index)));
    let actions = (0..8).map(delete).collect();

    let sentence = warning(&revision, &Action::Batch(Batch { actions })).unwrap();
    assert_contains(&sentence, ": `queue-0000000007` (137 messages), ");
    assert_contains(&sentence, "(2 messages) and 2 more.");
}
