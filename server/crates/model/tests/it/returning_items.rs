//! Items that keep coming back: their findings, and actions that follow them.

use zooscope_model::{
    Input, ItemLedger, Revision, StepKind, is_item_away, is_item_free, plan_following,
};
use zooscope_protocol::action::{DeadLetter, Requeue};
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{
    Action, DeadLetterOrigin, FindingCode, Plan, RefusalCode, Severity, Step, Target, Timestamp,
};

use crate::support::{
    after_seconds, assert_contains, at, declaration, declarations, expect_finding, find, findings,
    framed, item, try_plan,
};
use crate::test_tree::TestTree;

const CODE: FindingCode = FindingCode::PoisonLoop;

/// A Curator queue with one item, whose consumer fails once a second.
struct FailingQueue {
    zk: TestTree,
    now: Revision,
    number: u32,
}

impl FailingQueue {
    fn new(data: &[u8]) -> Self {
        let mut zk = TestTree::default();
        zk.create("/q/queue-0000000000", 0, &framed(data));
        let now = zk.revision();
        Self { zk, now, number: 0 }
    }

    fn next(&mut self) {
        self.now = self.zk.after(&self.now);
    }

    /// The consumer deletes the item and creates a new one, in one transaction.
    fn requeue(&mut self, data: &[u8]) {
        self.zk.delete(&self.path());
        self.number += 1;
        self.zk.create(&self.path(), 0, &framed(data));
        self.next();
    }

    fn path(&self) -> String {
        format!("/q/queue-{:010}", self.number)
    }

    fn target(&self) -> Target {
        Target::from(&item(&self.now, "/q", 0))
    }
}

fn try_plan_following(now: &Revision, action: &Action) -> Result<Plan, RefusalCode> {
    plan_following(now, "demo", action).map_err(|refusal| refusal.code)
}

#[test]
fn requeued_item_is_reported_after_five_returns() {
    let mut queue = FailingQueue::new(b"poison");
    for _ in 0..4 {
        queue.requeue(b"poison");
    }

    assert_eq!(find(&queue.now, CODE), None);
    queue.requeue(b"poison");
    let finding = expect_finding(&queue.now, CODE);
    assert_eq!(
        (finding.severity, &finding.members),
        (Severity::Warn, &vec![at(&queue.path())])
    );
    assert_contains(&finding.statement.to_string(), "likely");
    assert_contains(&finding.statement.to_string(), "A producer that repeats");

    assert_eq!(
        find(&after_seconds(queue.now, 700), CODE),
        None,
        "its last return is too old"
    );
}

#[test]
fn poison_items_are_counted_beyond_their_findings() {
    const ITEMS: u32 = 41;
    let path = |number: u32| format!("/q/queue-{number:010}");
    let data = |number: u32| framed(format!("poison {}", number % ITEMS).as_bytes());

    let mut zk = TestTree::default();
    for number in 0..ITEMS {
        zk.create(&path(number), 0, &data(number));
    }
    let mut now = zk.revision();
    for number in 0..ITEMS * 5 {
        zk.delete(&path(number));
        zk.create(&path(number + ITEMS), 0, &data(number));
        now = zk.after(&now);
    }

    let finding = findings(&now).into_iter().find(|it| it.code() == CODE);
    let sentence = finding.unwrap().statement.to_string();
    assert_contains(&sentence, "41 items keep coming back. ");
    assert_contains(&sentence, "why these items fail");
}

#[test]
fn dead_letter_ends_the_finding_at_once() {
    let mut queue = FailingQueue::new(b"poison");
    (0..5).for_each(|_| queue.requeue(b"poison"));
    let origin = DeadLetterOrigin {
        queue: at("/q"),
        origin: at(&queue.path()),
        prefix: at("/q/queue-"),
        czxid: queue.target().czxid,
        created: Timestamp(0),
        at: Timestamp(0),
        by: "ann".to_owned(),
        reason: String::new(),
        audit_id: "1".to_owned(),
    };

    queue.zk.delete(&queue.path());
    queue.next();
    assert!(find(&queue.now, CODE).is_some(), "a consumer may have it");

    let path = format!("/q-dead-letter/letter/{}", DeadLetterOrigin::ZNODE_NAME);
    queue
        .zk
        .create(&path, 0, &serde_json::to_vec(&origin).unwrap());
    queue.next();
    assert_eq!(find(&queue.now, CODE), None);
}

#[test]
fn items_with_other_or_trivial_data_do_not_return() {
    let data: [fn(u32) -> String; 3] = [
        |_| String::new(),
        |_| "ab".to_owned(),
        |round| format!("job {round}"),
    ];
    for data in data {
        let mut queue = FailingQueue::new(data(0).as_bytes());
        for round in 1..20 {
            queue.requeue(data(round).as_bytes());
        }
        assert_eq!(find(&queue.now, CODE), None, "{}", data(0));
    }
}

#[test]
fn equal_items_at_the_same_time_do_not_return() {
    let mut queue = FailingQueue::new(b"heartbeat");
    queue
        .zk
        .create("/q/queue-0000000001", 0, &framed(b"heartbeat"));
    queue.next();

    for number in 2..40 {
        queue.zk.delete(&format!("/q/queue-{:010}", number - 2));
        queue.next();
        queue
            .zk
            .create(&format!("/q/queue-{number:010}"), 0, &framed(b"heartbeat"));
        queue.next();
        assert_eq!(find(&queue.now, CODE), None);
    }
}

#[test]
fn slowly_returning_data_is_only_info() {
    let mut queue = FailingQueue::new(b"refresh");
    for _ in 0..6 {
        queue.zk.delete(&queue.path());
        queue.next();
        queue.number += 1;
        queue.zk.create(&queue.path(), 0, &framed(b"refresh"));
        queue.next();
    }

    assert_eq!(expect_finding(&queue.now, CODE).severity, Severity::Info);
}

#[test]
fn item_is_recognised_in_a_busy_queue() {
    let mut queue = FailingQueue::new(b"poison");
    for round in 0..6 {
        for other in 0..50 {
            let path = format!("/q/queue-{:010}", 1_000 + round * 50 + other);
            queue
                .zk
                .create(&path, 0, &framed(format!("job {round} {other}").as_bytes()));
            queue.next();
            queue.zk.delete(&path);
            queue.next();
        }

        queue.requeue(b"poison");
    }

    assert_eq!(
        expect_finding(&queue.now, CODE).members,
        [at(&queue.path())]
    );
}

#[test]
fn repeatedly_returned_entry_is_reported() {
    let mut zk = TestTree::default();
    (0..2).for_each(|number| zk.create(&format!("/q/entries/entry-100-{number:010}"), 0, b""));
    let mut now = zk.revision();
    let claim = "/q/taken/entry-100-0000000000";
    for round in 0..5 {
        assert_eq!(find(&now, CODE), None, "{round}");
        zk.ephemeral(claim, 7);
        now = zk.after(&now);
        zk.delete(claim);
        now = zk.after(&now);
    }

    let finding = expect_finding(&now, CODE);
    assert_eq!(finding.severity, Severity::Warn);
    assert_eq!(finding.members, [at("/q/entries/entry-100-0000000000")]);
    assert_contains(&finding.statement.to_string(), "at least 5 times");

    // An action on the returning item waits until the item is free. An action on another taken item
    // is refused.
    zk.ephemeral(claim, 7);
    zk.ephemeral("/q/taken/entry-100-0000000001", 8);
    now = zk.after(&now);

    let actions =
        [0, 1].map(|index| Action::Requeue(Target::from(&item(&now, "/q", index)).into()));
    assert_eq!(
        try_plan_following(&now, &actions[1]),
        Err(RefusalCode::Taken)
    );
    assert_eq!(
        (
            is_item_free(&now, &actions[0]),
            is_item_free(&now, &actions[1])
        ),
        (Some(false), None)
    );

    let plan = try_plan_following(&now, &actions[0]).unwrap();
    assert!(
        matches!(&plan.work.steps[0], Step::TryLock { path } if *path == at(claim)),
        "{:?}",
        plan.work.steps
    );
    assert_eq!(
        try_plan(&now, &actions[0]),
        Err(RefusalCode::Taken),
        "without following it"
    );

    zk.delete(claim);
    now = zk.after(&now);
    assert_eq!(is_item_free(&now, &actions[0]), Some(true));

    // The consumer finishes the item.
    zk.delete("/q/entries/entry-100-0000000000");
    now = zk.after(&now);
    assert_eq!(
        (find(&now, CODE), is_item_free(&now, &actions[0])),
        (None, None)
    );
}

#[test]
fn action_follows_item_to_current_znode() {
    let mut queue = FailingQueue::new(b"poison");
    for _ in 0..6 {
        queue.requeue(b"poison");
    }

    let seen = queue.target();
    let actions = [
        Action::Requeue(seen.clone().into()),
        Action::DeadLetter(DeadLetter {
            target: seen.clone(),
            to: None,
        }),
        Action::Delete(seen.clone()),
    ];
    let before = actions
        .clone()
        .map(|action| try_plan_following(&queue.now, &action).unwrap());
    queue.requeue(b"poison");

    for (action, before) in actions.iter().zip(&before) {
        assert_eq!(
            try_plan(&queue.now, action),
            Err(RefusalCode::Changed),
            "without following it"
        );

        let now = try_plan_following(&queue.now, action).unwrap();
        assert_eq!(
            now.digest, before.digest,
            "the reviewed plan is still valid"
        );
        assert_eq!(now.work.identities[0].target(), queue.target());
        assert!(
            now.work
                .deleted_znodes()
                .any(|znode| znode.path == at(&queue.path()))
        );
        assert!(now.work.follows_item_data());
    }

    let other = Action::Requeue(Requeue {
        priority: Some(1),
        ..seen.clone().into()
    });
    assert_ne!(
        try_plan_following(&queue.now, &other).map(|plan| plan.digest),
        Ok(before[0].digest.clone())
    );

    // The item has no znode now.
    queue.zk.delete(&queue.path());
    queue.next();
    assert!(is_item_away(&queue.now, &actions[0]));
    assert_eq!(
        try_plan_following(&queue.now, &actions[0]),
        Err(RefusalCode::Taken)
    );

    // A new item with other data is not the same item.
    queue.number += 1;
    queue.zk.create(&queue.path(), 0, &framed(b"another"));
    queue.next();
    assert_eq!(
        try_plan_following(&queue.now, &actions[0]),
        Err(RefusalCode::Taken)
    );

    queue.now = queue.now.tick(Timestamp(queue.now.at.0 + 60_000)).unwrap();
    assert_eq!(
        try_plan_following(&queue.now, &actions[0]),
        Err(RefusalCode::Changed),
        "the item does not return any more"
    );
}

#[test]
fn long_taken_item_is_reported_with_consumer() {
    let mut zk = TestTree::default();
    for number in 0..30 {
        zk.create(&format!("/q/entries/entry-100-{number:010}"), 0, b"job");
    }

    zk.ephemeral("/q/taken/entry-100-0000000029", 7);
    let since = zk.now();
    let now = after_seconds(zk.revision(), 299);
    assert_eq!(findings(&now), []);

    let finding = expect_finding(&after_seconds(now, 1), FindingCode::TakenLong);
    assert_eq!(finding.severity, Severity::Warn);
    for part in [
        "entry-100-0000000029",
        "session 0x0000000000000007",
        &format!("{since:#}"),
    ] {
        assert!(
            finding.statement.to_string().contains(part),
            "{part}: {}",
            finding.statement
        );
    }
}

#[test]
fn item_is_followed_in_a_queue_named_entries() {
    let path = |number: u32| format!("/log/entries/queue-{number:010}");
    let mut zk = TestTree::default();
    zk.create(&path(0), 0, &framed(b"poison"));

    let mut now = zk.revision();
    for number in 0..5 {
        zk.delete(&path(number));
        zk.create(&path(number + 1), 0, &framed(b"poison"));
        now = zk.after(&now);
    }
    let action = Action::Requeue(Target::from(&item(&now, "/log/entries", 0)).into());
    assert_eq!(is_item_free(&now, &action), Some(true));
}

/// A queue with claims: its directory, the patterns of its items and claims, and the data of an
/// item. `{n}` stands for a number.
struct ClaimedQueue {
    path: &'static str,
    item: &'static str,
    claim: &'static str,
    data: Vec<u8>,
}

impl ClaimedQueue {
    fn all() -> Vec<Self> {
        let queue = |path, item, claim, data: &[u8]| Self {
            path,
            item,
            claim,
            data: data.to_vec(),
        };

        vec![
            queue(
                "/q",
                "/q/entries/entry-100-{n}",
                "/q/taken/entry-100-{n}",
                b"",
            ),
            queue("/q", "/q/queue-{n}", "/q-locks/queue-{n}", &framed(b"")),
            queue("/q", "/q/job{n}", "/q/job{n}.lock", br#"{"uuid": "a"}"#),
            queue("/q", "/q/entry-{n}", "/q/entry-{n}-processing", b""),
            queue("/q", "/q/task-{n}", "/q/task-{n}.processing", b""),
            queue("/q", "/q/task-{n}", "/q/task-{n}-lock", b""),
            queue("/q", "/q/task-{n}", "/q/task-{n}_lock", b""),
            queue("/q", "/q/task-{n}", "/q/task-{n}-claim", b""),
            queue("/declared", "/declared/w-{n}", "/declared/w-{n}.lock", b""),
        ]
    }

    /// Returns the revision after a consumer has claimed these items in turn. The consumer deletes
    /// each item, unless the same number follows. The last number is not claimed: it only decides
    /// whether the item before it is deleted. So `[0; 6]` returns item 0 five times.
    fn after_claims(&self, numbers: &[u32]) -> Revision {
        let path = |pattern: &str, number: u32| pattern.replace("{n}", &format!("{number:010}"));
        let declared = declaration(
            "work",
            "/declared",
            DeclaredKind::Queue,
            r"w-(?<sequence>\d+)",
        );

        let mut zk = TestTree::default();
        (0..10).for_each(|number| zk.create(&path(self.item, number), 0, &self.data));
        let mut now = zk
            .revision()
            .apply(Input::Declarations(declarations([declared])), zk.now());

        for pair in numbers.windows(2) {
            let claim = path(self.claim, pair[0]);
            zk.create(&claim, 7, b"worker-7");
            now = zk.after(&now);
            zk.delete(&claim);
            now = zk.after(&now);

            if pair[0] != pair[1] {
                zk.delete(&path(self.item, pair[0]));
                now = zk.after(&now);
            }
        }
        now
    }
}

#[test]
fn poison_item_is_found_by_any_kind_of_claim() {
    for queue in ClaimedQueue::all() {
        assert_eq!(
            find(&queue.after_claims(&[0; 5]), CODE),
            None,
            "{}",
            queue.claim
        );

        let now = queue.after_claims(&[0; 6]);
        let finding = expect_finding(&now, CODE);
        assert_eq!(finding.about.path(), Some(&at(queue.path)));
        assert_eq!(
            finding.members,
            [at(&queue.item.replace("{n}", "0000000000"))]
        );

        let target = Target::from(&item(&now, queue.path, 0));
        let is_movable =
            try_plan(&now, &Action::DeadLetter(DeadLetter { target, to: None })).is_ok();
        assert!(is_movable || queue.claim.starts_with(queue.item));

        let sentence = finding.statement.to_string();
        assert_eq!(sentence.contains("dead-letter"), is_movable, "{sentence}");
    }
}

#[test]
fn items_that_are_done_after_a_retry_are_not_reported() {
    for queue in ClaimedQueue::all() {
        let now = queue.after_claims(&[0, 0, 1, 2, 2, 3, 4, 5, 6, 7, 7, 8]);
        assert_eq!(find(&now, CODE), None, "{}", queue.claim);
    }
}

/// One step of a consumer that has claimed an item.
#[derive(Debug, Clone, Copy)]
enum Turn {
    DeleteItem,
    DeleteClaim,
    /// Creates another item with the same data.
    Put,
    /// The next step is part of the same transaction as the previous one.
    Atomically,
    /// The mirror reads the tree.
    Read,
}

impl ClaimedQueue {
    /// The layouts of kazoo and Curator, with data that can identify an item.
    fn with_equal_items() -> Vec<Self> {
        let mut queues = Self::all();
        queues.truncate(2);
        queues[0].data = b"refresh".to_vec();
        queues[1].data = framed(b"refresh");
        queues
    }

    /// Returns the revision after a consumer has claimed 20 items, and taken these steps for each.
    /// Hardly any time passes.
    fn after_turns(&self, steps: &[Turn]) -> Revision {
        let path = |pattern: &str, number: u32| pattern.replace("{n}", &format!("{number:010}"));
        let mut zk = TestTree::default();
        zk.clock = Some(zk.now());
        zk.create(&path(self.item, 0), 0, &self.data);
        let mut now = zk.revision();

        for number in 0..20 {
            zk.ephemeral(&path(self.claim, number), 7);
            now = zk.after(&now);

            for step in steps {
                match step {
                    Turn::DeleteItem => zk.delete(&path(self.item, number)),
                    Turn::DeleteClaim => zk.delete(&path(self.claim, number)),
                    Turn::Put => zk.create(&path(self.item, number + 1), 0, &self.data),
                    Turn::Atomically => zk.zxid -= 1,
                    Turn::Read => now = zk.after(&now),
                }
            }
            now = zk.after(&now);
        }
        now
    }
}

#[test]
fn equal_data_after_the_claim_has_ended_is_a_new_item() {
    use Turn::*;

    for queue in ClaimedQueue::with_equal_items() {
        for steps in [
            &[DeleteItem, Atomically, DeleteClaim, Read, Put][..],
            &[DeleteItem, Atomically, DeleteClaim, Put],
            &[DeleteItem, Read, DeleteClaim, Put],
        ] {
            let now = queue.after_turns(steps);
            assert_eq!(find(&now, CODE), None, "{} {steps:?}", queue.claim);
        }
    }
}

#[test]
fn equal_data_under_the_claim_is_a_return() {
    use Turn::*;

    for queue in ClaimedQueue::with_equal_items() {
        for steps in [
            &[DeleteItem, Atomically, Put, Read, DeleteClaim][..],
            &[DeleteItem, Atomically, Put, DeleteClaim],
            &[DeleteItem, Read, Put, Read, DeleteClaim],
            &[DeleteItem, Read, Put, DeleteClaim],
            &[DeleteItem, Atomically, DeleteClaim, Atomically, Put],
            &[DeleteItem, Atomically, DeleteClaim, Read, Atomically, Put],
        ] {
            let finding = find(&queue.after_turns(steps), CODE);
            let finding = finding.unwrap_or_else(|| panic!("{} {steps:?}", queue.claim));
            assert_eq!(finding.severity, Severity::Warn);
            assert_contains(&finding.statement.to_string(), "claim has ended");
        }
    }
}

#[test]
fn item_that_fails_faster_than_the_mirror_reads_is_reported() {
    let item = |number: u32| format!("/q/queue-{number:010}");
    let claim = |number: u32| format!("/q-locks/queue-{number:010}");
    let mut zk = TestTree::default();
    zk.create(&item(0), 0, &framed(b"poison"));
    zk.ephemeral(&claim(0), 7);
    let mut now = zk.revision();

    for number in 0..60 {
        zk.delete(&item(number));
        zk.create(&item(number + 1), 0, &framed(b"poison"));
        zk.delete(&claim(number));
        zk.ephemeral(&claim(number + 1), 7);
        if number % 10 == 9 {
            now = zk.after(&now);
        }
    }

    assert_eq!(expect_finding(&now, CODE).members, [at(&item(60))]);
}

#[test]
fn claim_that_is_deleted_with_its_item_is_no_return() {
    let (item, claim) = (
        "/q/entries/entry-100-0000000000",
        "/q/taken/entry-100-0000000000",
    );
    for is_atomic in [true, false] {
        let mut zk = TestTree::default();
        zk.create(item, 0, b"job");
        zk.ephemeral(claim, 7);
        let claimed = zk.revision();

        zk.delete(claim);
        let released = zk.after(&claimed);
        zk.zxid -= i64::from(is_atomic);
        zk.delete(item);
        let finished = zk.after(&released);

        let mut ledger = ItemLedger::default();
        ledger.update(&claimed, &released, released.at, true);
        ledger.update(&released, &finished, finished.at, true);

        let steps = ledger.take(&finished, finished.at, |_, _| false);
        let StepKind::Left(item) = &steps.last().unwrap().kind else {
            panic!("{steps:?}");
        };
        assert_eq!(item.claims[0].ended.is_none(), is_atomic);
        assert_eq!(steps.len(), if is_atomic { 1 } else { 2 }, "{steps:?}");
    }
}
