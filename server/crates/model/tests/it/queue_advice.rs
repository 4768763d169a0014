//! Advice about queues can be followed, and does no harm. Each fault has a healthy twin.

use std::collections::VecDeque;

use zooscope_model::views::{self, Query as _};
use zooscope_model::{Revision, Thresholds, replay_warning};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::finding::FixKind;
use zooscope_protocol::history::problem::{Cause, CausesQuery};
use zooscope_protocol::{DeadLetterOrigin, FindingCode, QueueState, Severity, Timestamp, Zxid};

use crate::support::{
    after_seconds, assert_contains, at, expect_finding, findings, framed, with_tree,
};
use crate::test_tree::TestTree;

const CURATOR: &str = "/q/queue-";
const KAZOO: &str = "/q/entry-100-";
const UNCLEAR: (FindingCode, Severity) = (FindingCode::UnclearProgress, Severity::Info);

fn causes(revision: &Revision) -> Vec<Cause> {
    CausesQuery.answer(revision, &Unrestricted)
}

fn queue_of(prefix: &str, data: &[u8], depth: u32) -> TestTree {
    let mut zk = TestTree::default();
    (0..depth).for_each(|number| zk.create(&format!("{prefix}{number:010}"), 0, data));
    zk
}

/// Sets a listing limit that a Curator queue exceeds at 5,000 items.
fn with_small_limit(zk: &TestTree) -> Revision {
    zk.revision().with_thresholds(Thresholds {
        jute_maxbuffer: Some(100_000),
        ..Thresholds::default()
    })
}

#[test]
fn return_of_too_many_letters_gets_a_warning() {
    for (prefix, count, warns) in [
        (CURATOR, 3_100, true),
        (CURATOR, 2_000, false),
        (KAZOO, 3_100, false),
    ] {
        let revision = with_small_limit(&queue_of(prefix, &framed(b"job"), 2_400));
        let origin = DeadLetterOrigin {
            queue: at("/q"),
            origin: at(&format!("{prefix}0000005000")),
            prefix: at(prefix),
            czxid: Zxid(1),
            created: Timestamp(0),
            at: Timestamp(0),
            by: "ann".into(),
            reason: String::new(),
            audit_id: String::new(),
        };

        let warning = replay_warning(&revision, &origin, count);
        assert_eq!(warning.is_some(), warns, "{count} at {prefix}");
    }
}

#[test]
fn queue_above_the_listing_limit_is_cured_by_parking() {
    let mut zk = queue_of(CURATOR, &framed(b"job"), 5_500);
    let now = after_seconds(with_small_limit(&zk), 310);

    let cause = causes(&now).remove(0);
    let sentence = cause.finding.statement.to_string();
    assert!(
        sentence.starts_with("Consumers may be losing items."),
        "{sentence}"
    );
    assert_eq!(cause.queue_state, Some(QueueState::OverLimit));
    assert_eq!(cause.symptoms[0].code(), FindingCode::NoConsumer);

    let mut texts = Vec::from_iter(cause.findings().map(|it| it.statement.to_string()));
    texts.push(cause.finding.explanation().fix);
    for harmful in ["catch up", "Add consumers", "Start a consumer"] {
        assert!(!texts.concat().contains(harmful), "{texts:?}");
    }

    let fix = cause.fix.unwrap();
    assert_eq!((fix.kind, fix.count), (FixKind::Park, Some(3_100)));

    for number in 2_400..5_500 {
        zk.delete(&format!("{CURATOR}{number:010}"));
        let letter = format!("/q-dead-letter/letter-00000000-{number:019}");
        zk.create(&letter, 0, &framed(b"job"));
        zk.create(&format!("{letter}/origin"), 0, b"{}");
    }
    assert_eq!(findings(&with_small_limit(&zk)), []);
}

#[test]
fn queue_below_the_listing_limit_may_catch_up() {
    let now = with_small_limit(&queue_of(CURATOR, &framed(b"job"), 4_000));

    let cause = causes(&now).remove(0);
    assert_contains(
        &cause.finding.statement.to_string(),
        "Let consumers catch up",
    );
    assert_eq!((cause.finding.severity, cause.fix), (Severity::Warn, None));
}

#[test]
fn long_queue_of_kazoo_loses_no_items() {
    let cause = causes(&with_small_limit(&queue_of(KAZOO, b"job", 5_500))).remove(0);

    let sentence = cause.finding.statement.to_string();
    assert!(!sentence.contains("losing"), "{sentence}");
    assert_contains(&sentence, "kazoo's consumers can still list it");
    assert_eq!(cause.fix.unwrap().kind, FixKind::Park);
}

#[test]
fn parking_is_not_advised_where_it_would_be_refused() {
    let clickhouse = (
        "/t/replicas/r/queue/queue-",
        &b"format version: 4\nmerge"[..],
    );

    for (prefix, data) in [("/q/order-", &b"job"[..]), clickhouse] {
        let now = with_small_limit(&queue_of(prefix, data, 5_500));

        let finding = expect_finding(&now, FindingCode::ListSize);
        assert_contains(
            &finding.statement.to_string(),
            "the application's own tools",
        );
        assert!(causes(&now).iter().all(|cause| cause.fix.is_none()));
    }
}

#[test]
fn move_is_advised_only_for_an_item_that_can_be_moved() {
    for has_child in [false, true] {
        let mut zk = queue_of(CURATOR, &framed(b"job"), 3);
        if has_child {
            zk.dir("/q/queue-0000000000/note");
        }

        let now = after_seconds(zk.revision(), 200);
        zk.delete("/q/queue-0000000001");
        let now = after_seconds(with_tree(&now, zk.tree.clone()), 110);

        let finding = expect_finding(&now, FindingCode::StuckHead);
        for text in [finding.statement.to_string(), finding.explanation().fix] {
            assert_eq!(text.contains("dead-letter"), !has_child, "{text}");
        }
    }
}

/// The hand-written queue `/q`, and a console that watches it.
struct Run {
    zk: TestTree,
    now: Revision,
    added: u32,
    waiting: VecDeque<String>,
}

impl Run {
    /// Starts when the console has seen the items leave in order, and knows their rhythm.
    fn working() -> Self {
        let mut zk = TestTree::default();
        zk.clock = Some(zk.now());
        let mut run = Self {
            now: zk.revision(),
            zk,
            added: 0,
            waiting: VecDeque::new(),
        };

        (0..15).for_each(|_| run.put());
        run.wait(1);
        (0..12).for_each(|_| run.take());
        run.work(200);
        assert_eq!(run.verdicts(), []);
        run
    }

    fn create(&mut self, label: &str) -> String {
        let item = format!("/q/{label}{:010}", self.added);
        self.added += 1;
        self.zk.create(&item, 0, b"job");
        self.now = self.zk.after(&self.now);
        item
    }

    fn put(&mut self) {
        let item = self.create("task-");
        self.waiting.push_back(item);
    }

    fn take(&mut self) {
        self.zk.delete(&self.waiting.pop_front().unwrap());
        self.now = self.zk.after(&self.now);
        self.wait(1);
    }

    /// Changes the data of the next item, and leaves its znode in place.
    fn mark_as_done(&mut self) {
        let item = at(&self.waiting.pop_front().unwrap());
        self.zk.zxid += 1;

        let mut record = self.zk.tree.get(&item).unwrap().record();
        record.stat.version += 1;
        record.stat.mzxid = Zxid(self.zk.zxid);
        record.stat.mtime = self.zk.now();
        self.zk.tree.put(&item, record);
        self.now = self.zk.after(&self.now);
    }

    fn work(&mut self, seconds: u32) {
        for _ in 0..seconds {
            self.put();
            self.take();
        }
    }

    fn wait(&mut self, seconds: u32) {
        for _ in 0..seconds {
            self.zk.clock = Some(Timestamp(self.zk.now().0 + 1_000));
            if let Some(next) = self.now.tick(self.zk.now()) {
                self.now = next;
            }
        }
    }

    fn verdicts(&self) -> Vec<(FindingCode, Severity)> {
        let all = findings(&self.now).into_iter();
        let mut verdicts = Vec::from_iter(all.map(|it| (it.code(), it.severity)));
        verdicts.dedup();
        verdicts
    }

    fn state(&self) -> QueueState {
        views::queue(&self.now, &at("/q")).unwrap().state.unwrap()
    }

    fn assert_unclear(&self) {
        assert_eq!(self.verdicts(), [UNCLEAR]);
        assert_eq!(self.state(), QueueState::NotKnownYet);
    }

    fn assert_stopped(&self) {
        assert_eq!(
            self.verdicts()[0],
            (FindingCode::NoConsumer, Severity::Warn)
        );
        assert_eq!(self.state(), QueueState::Stopped);
    }
}

#[test]
fn hand_written_queue_that_stops_is_a_warning() {
    let mut run = Run::working();
    run.wait(60);
    run.assert_stopped();
}

#[test]
fn item_that_others_overtake_is_only_an_info() {
    let mut run = Run::working();
    run.create("task-");
    run.work(320);
    run.assert_unclear();

    // The consumers finish everything else.
    (0..3).for_each(|_| run.take());
    run.wait(60);
    run.assert_unclear();

    // They do not take a new item.
    run.put();
    run.wait(60);
    run.assert_stopped();
}

#[test]
fn item_with_a_future_time_waits_until_that_time() {
    let mut run = Run::working();
    (0..3).for_each(|_| run.take());
    run.create(&format!("task-{}.250-", run.zk.now().0 / 1_000 + 100));

    run.wait(60);
    run.assert_unclear();

    run.wait(60);
    run.assert_stopped();
}

#[test]
fn consumer_that_marks_its_items_has_not_stopped() {
    let mut run = Run::working();
    for _ in 0..5 {
        run.put();
        run.mark_as_done();
        run.wait(20);
    }
    run.assert_unclear();

    run.wait(60);
    run.assert_stopped();
}
