//! Moving items to the dead letters, and back to their queues.

use zooscope_model::{Revision, views};
use zooscope_protocol::action::DeadLetter;
use zooscope_protocol::{
    Action, DeadLetterOrigin, Item, Plan, QueueKind, RefusalCode, Step, Target, Timestamp, Zxid,
};

use crate::fixture::fixture;
use crate::support::{at, item, lock_at, try_plan};
use crate::test_tree::{TestTree, hex};

fn move_item(revision: &Revision, item: &Item, to: Option<&str>) -> Result<Plan, RefusalCode> {
    let to = to.map(at);
    try_plan(
        revision,
        &Action::DeadLetter(DeadLetter {
            target: Target::from(item),
            to,
        }),
    )
}

fn replay(revision: &Revision, item: &Item) -> Result<Plan, RefusalCode> {
    try_plan(revision, &Action::Replay(Target::from(item)))
}

/// Returns a queue with one dead letter. `origin` is the path that the item had, and `prefix` is
/// the path, without a sequence number, at which a replay recreates it.
fn with_dead_letter(origin: &str, prefix: &str) -> TestTree {
    let mut zk = TestTree::default();
    zk.create("/app/q/entry-100-0000000004", 0, b"job");
    zk.create(
        "/app/q-dead-letter/letter-0badcafe-0000000000000000007",
        0,
        b"poison",
    );

    let letter = DeadLetterOrigin {
        queue: at("/app/q"),
        origin: at(origin),
        prefix: at(prefix),
        czxid: Zxid(7),
        created: Timestamp(1),
        at: Timestamp(2),
        by: "ann".into(),
        reason: "it breaks the consumer".into(),
        audit_id: "00".into(),
    };
    let data = serde_json::to_vec(&letter).unwrap();
    zk.create(
        "/app/q-dead-letter/letter-0badcafe-0000000000000000007/origin",
        0,
        &data,
    );

    zk
}

#[test]
fn dead_letter_plan_stores_origin() {
    let recorded = fixture("kazoo-2.11-locking-queue");
    let queue = at("/r/kazoo-2.11/lqueue");
    let free = item(&recorded, queue.as_str(), 1);
    let plan = move_item(&recorded, &free, None).unwrap();
    let letter = at("/r/kazoo-2.11/lqueue-dead-letter/letter-3c962e1f-0000000000000000452");
    let entries = at("/r/kazoo-2.11/lqueue/entries");
    assert_eq!(
        plan.work.steps,
        [
            Step::TryLock {
                path: at("/r/kazoo-2.11/lqueue/taken/entry-010-0000000002")
            },
            Step::CreateDirectory {
                path: letter.parent().unwrap(),
                acl_of: entries.clone()
            },
            Step::Rename {
                from: free.path.clone(),
                path: letter.clone()
            },
            Step::CreateOrigin {
                path: letter.child("origin").unwrap(),
                of: free.path.clone(),
                queue: queue.clone(),
                prefix: entries.child("entry-010-").unwrap(),
            },
        ]
    );

    let taken = item(&recorded, queue.as_str(), 0);
    assert_eq!(move_item(&recorded, &taken, None), Err(RefusalCode::Taken));
    let steps = move_item(&recorded, &free, Some("/dead/letters"))
        .unwrap()
        .work
        .steps
        .into_iter();
    let created: Vec<_> = steps
        .filter(|step| matches!(step, Step::CreateDirectory { .. }))
        .collect();

    let directory = |path| Step::CreateDirectory {
        path: at(path),
        acl_of: entries.clone(),
    };

    assert_eq!(created, [directory("/dead"), directory("/dead/letters")]);
    for reserved in [
        "/r/kazoo-2.11/lqueue/entries/dead",
        "/r/kazoo-2.11/lqueue",
        "/zookeeper/dead",
        "/zooscope/ops",
        "/",
    ] {
        assert_eq!(
            move_item(&recorded, &free, Some(reserved)),
            Err(RefusalCode::NotAllowed),
            "{reserved}"
        );
    }
}

#[test]
fn dead_letter_is_replayed_or_deleted_with_origin() {
    let revision = with_dead_letter("/app/q/entry-100-0000000003", "/app/q/entry-100-").revision();
    let directory = at("/app/q-dead-letter");
    let queue = views::queue(&revision, &directory).unwrap();
    assert_eq!((queue.kind, queue.depth), (QueueKind::DeadLetter, 1));
    assert_eq!(queue.state, None);
    assert_eq!(queue.recipe.to_string(), "zooscope.DeadLetters");

    let letter = item(&revision, "/app/q-dead-letter", 0);
    assert_eq!(letter.preview.0, b"poison");
    assert_eq!(letter.sequence, None);

    let origin = letter.dead_letter_origin.clone().unwrap();
    assert_eq!(
        (origin.reason.as_str(), origin.origin.as_str()),
        ("it breaks the consumer", "/app/q/entry-100-0000000003")
    );

    let plan = replay(&revision, &letter).unwrap();
    let origin = letter.path.child("origin").unwrap();
    assert_eq!(
        plan.work.steps,
        [
            Step::Delete {
                path: origin.clone(),
                version: 0
            },
            Step::Move {
                from: letter.path.clone(),
                prefix: at("/app/q/entry-100-")
            },
        ]
    );
    assert!(
        plan.warnings[0]
            .to_string()
            .contains("it breaks the consumer")
    );

    let plan = try_plan(&revision, &Action::Delete(Target::from(&letter))).unwrap();
    let deleted: Vec<_> = plan
        .work
        .deleted_znodes()
        .map(|znode| znode.path.clone())
        .collect();
    assert_eq!(deleted, [letter.path.clone(), origin]);

    for action in [
        Action::Requeue(Target::from(&letter).into()),
        Action::DeadLetter(DeadLetter {
            target: Target::from(&letter),
            to: None,
        }),
    ] {
        assert_eq!(try_plan(&revision, &action), Err(RefusalCode::NotAllowed));
    }

    let items = views::items(&revision, &at("/app/q"), 0, 9).unwrap();
    assert_eq!(
        replay(&revision, &items[0]),
        Err(RefusalCode::NotAllowed),
        "it is not a dead letter"
    );
}

#[test]
fn dead_letter_without_origin_is_recognised() {
    let mut zk = TestTree::default();
    zk.dir("/app/q-dead-letter");
    let empty = zk.revision();
    zk.create(
        "/app/q-dead-letter/letter-0badcafe-0000000000000000007",
        0,
        b"poison",
    );

    let without_origin = zk.after(&empty);
    assert_eq!(
        item(&without_origin, "/app/q-dead-letter", 0).dead_letter_origin,
        None
    );

    let complete =
        with_dead_letter("/app/q/entry-100-0000000003", "/app/q/entry-100-").after(&without_origin);
    assert!(
        item(&complete, "/app/q-dead-letter", 0)
            .dead_letter_origin
            .is_some()
    );
}

#[test]
fn foreign_dead_letter_origin_is_refused() {
    for (origin, prefix) in [
        ("/app/q/entry-100-0000000003", "/elsewhere/entry-100-"),
        ("/elsewhere/entry-100-0000000003", "/elsewhere/entry-100-"),
        ("/app/q/entry-100-0000000003", "/app/q/other-"),
    ] {
        let revision = with_dead_letter(origin, prefix).revision();
        let letter = item(&revision, "/app/q-dead-letter", 0);
        assert_eq!(
            replay(&revision, &letter),
            Err(RefusalCode::NotAllowed),
            "{prefix}"
        );
    }

    let mut zk = with_dead_letter("/app/q/entry-100-0000000003", "/app/q/entry-100-");
    zk.delete("/app/q/entry-100-0000000004");
    let revision = zk.revision();
    let letter = item(&revision, "/app/q-dead-letter", 0);
    assert!(replay(&revision, &letter).is_ok(), "the queue is empty");

    zk.delete("/app/q");
    let revision = zk.revision();
    assert_eq!(
        replay(&revision, &letter),
        Err(RefusalCode::NotAllowed),
        "the queue is deleted"
    );
}

#[test]
fn dead_letter_is_not_replayed_into_idle_lock() {
    let prefix = format!("/app/q/{}__lock__", hex(7));
    let mut zk = with_dead_letter(&format!("{prefix}0000000001"), &prefix);
    zk.delete("/app/q/entry-100-0000000004");

    let contender = format!("/app/q/{}__lock__0000000002", hex(8));
    zk.ephemeral(&contender, 5);
    let held = zk.revision();
    assert_eq!(lock_at(&held, "/app/q").held_by, 1);

    zk.delete(&contender);
    let idle = zk.after(&held);
    assert_eq!(lock_at(&idle, "/app/q").held_by, 0);
    let letter = item(&idle, "/app/q-dead-letter", 0);
    assert_eq!(replay(&idle, &letter), Err(RefusalCode::NotAllowed));
}

#[test]
fn replay_recreates_the_container_of_a_simple_queue() {
    let mut zk = with_dead_letter("/app/q/qn-0000000003", "/app/q/qn-");
    zk.delete("/app/q/entry-100-0000000004");
    zk.delete("/app/q");
    let revision = zk.revision();

    let letter = item(&revision, "/app/q-dead-letter", 0);
    let plan = replay(&revision, &letter).unwrap();
    assert_eq!(
        plan.work.steps[0],
        Step::CreateDirectory {
            path: at("/app/q"),
            acl_of: letter.path
        }
    );
}
