//! Queues that are judged by how long their claims and pauses usually last, with the default
//! thresholds.

use std::collections::{BTreeSet, VecDeque};

use zooscope_model::{Input, Revision, views};
use zooscope_protocol::QueueState::{
    CatchingUp, DrainingInBatches, Empty, FallingBehind, KeepingUp, NotKnownYet, PoisonItem,
    Scheduled, Stopped, Stuck,
};
use zooscope_protocol::Severity::{Critical, Info, Warn};
use zooscope_protocol::tree::queue::QueueSort;
use zooscope_protocol::{ClusterStatus, FindingCode, Queue, QueueState, Severity, Timestamp};

use crate::support::{assert_contains, at, expect_finding, framed, info, overview};
use crate::test_tree::TestTree;

const PLAIN: &str = "/q/entry-100-";
const LOCKING: &str = "/q/entries/entry-100-";

/// The queue `/q` and a console that watches it.
struct Run {
    zk: TestTree,
    now: Revision,
    prefix: String,
    added: u32,
    waiting: VecDeque<String>,
    states: BTreeSet<QueueState>,
    had_finding: bool,
}

impl Run {
    /// Starts with one item.
    fn new(prefix: &str) -> Self {
        let mut zk = TestTree::default();
        zk.clock = Some(zk.now());
        if prefix == LOCKING {
            zk.dir("/q/taken");
        }

        let mut run = Self {
            now: zk.revision(),
            zk,
            prefix: prefix.to_owned(),
            added: 0,
            waiting: VecDeque::new(),
            states: BTreeSet::new(),
            had_finding: false,
        };
        run.put(1);
        run.wait(1);
        run
    }

    /// Starts after a minute in which one item has arrived and one has left in each second.
    fn busy(prefix: &str) -> Self {
        let mut run = Self::new(prefix);
        run.flow(60, 1, 1);
        run
    }

    fn put(&mut self, count: u32) {
        for _ in 0..count {
            let item = format!("{}{:010}", self.prefix, self.added);
            let data = if item.contains("queue-") {
                framed(item.as_bytes())
            } else {
                format!(r#"{{"uuid": "{item}"}}"#).into_bytes()
            };
            self.zk.create(&item, 0, &data);
            self.waiting.push_back(item);
            self.added += 1;
        }
    }

    fn remove(&mut self, count: usize) {
        for item in self.waiting.drain(..count.min(self.waiting.len())) {
            self.zk.delete(&item);
        }
    }

    fn skip(&mut self, seconds: i64) {
        self.zk.clock = Some(Timestamp(self.zk.now().0 + seconds * 1_000));
    }

    /// In each second some items arrive, and consumers remove up to `capacity`.
    fn flow(&mut self, seconds: u32, arriving: u32, capacity: usize) {
        for _ in 0..seconds {
            self.put(arriving);
            self.remove(capacity);
            let changed = self.zk.after(&self.now);
            self.skip(1);
            self.now = changed.tick(self.zk.now()).unwrap_or(changed);

            if let Some(queue) = views::queue(&self.now, &at("/q")) {
                self.states.extend(queue.state);
                self.had_finding |= !queue.findings.is_empty();
            }
        }
    }

    fn wait(&mut self, seconds: u32) {
        self.flow(seconds, 0, 0);
    }

    /// Claims an item, and returns the paths of the item and of its claim.
    fn claim(&mut self) -> (String, String) {
        let item = self.waiting.pop_front().unwrap();
        let claim = match self.prefix.as_str() {
            LOCKING => item.replace("entries", "taken"),
            _ => format!("{item}.lock"),
        };
        self.zk.ephemeral(&claim, 7);
        (item, claim)
    }

    /// Items arrive as fast as a consumer claims and finishes them.
    fn work(&mut self, items: u32, seconds_each: u32) {
        for _ in 0..items {
            self.put(1);
            let (item, claim) = self.claim();
            self.wait(seconds_each);
            self.zk.delete(&item);
            self.zk.delete(&claim);
        }
    }

    /// Replaces the console by one that knows nothing.
    fn start_console(&mut self) {
        self.now = self.zk.revision();
        self.states.clear();
        self.had_finding = false;
    }

    fn restart_console(&mut self) {
        let saved = self.now.lessons().clone();
        self.now = self
            .zk
            .revision()
            .apply(Input::Lessons(saved), self.zk.now());
        self.had_finding = false;
    }

    fn queue(&self) -> Queue {
        views::queue(&self.now, &at("/q")).unwrap()
    }

    /// Checks the state of the queue, and the severity of its problem. `None` means that there is
    /// no problem.
    #[track_caller]
    fn assert(&self, state: QueueState, severity: Option<Severity>) {
        let cause = views::causes(&self.now).pop();
        let problem = cause.map(|cause| (cause.queue_state, cause.finding.severity));
        assert_eq!(self.queue().state, Some(state));
        assert_eq!(problem, severity.map(|severity| (Some(state), severity)));
    }

    /// Checks that the queue has never had a finding, and that each state so far was better than
    /// `FallingBehind`. States sort from worst to best.
    #[track_caller]
    fn assert_always_healthy(&self) {
        assert!(!self.had_finding, "{:?}", self.states);
        assert!(
            self.states.first() > Some(&FallingBehind),
            "{:?}",
            self.states
        );
    }
}

#[test]
fn hung_claim_is_critical_once_the_backlog_has_grown() {
    let mut run = Run::new(LOCKING);
    run.work(10, 2);
    run.claim();
    run.flow(29, 1, 0);
    run.assert_always_healthy();

    run.wait(1);
    run.assert(Stuck, Some(Warn));
    assert_eq!(run.queue().usual_claim_ms, Some(2_000));
    let finding = expect_finding(&run.now, FindingCode::TakenLong);
    assert_contains(&finding.statement.to_string(), "typically takes 2.0 s");

    run.wait(29);
    run.assert(Stuck, Some(Warn));
    run.wait(1);
    run.assert(Stuck, Some(Critical));
}

#[test]
fn hung_claim_stays_a_warning_while_others_keep_up() {
    let mut run = Run::new(LOCKING);
    run.work(10, 2);
    run.claim();
    run.work(200, 2);
    run.flow(2, 3, 0);
    run.assert(Stuck, Some(Warn));
}

#[test]
fn end_of_a_hung_claim_is_no_stop() {
    let mut run = Run::new(LOCKING);
    run.work(40, 2);
    run.work(1, 100);
    assert_eq!(views::causes(&run.zk.after(&run.now)), []);
}

#[test]
fn return_of_a_hung_item_is_critical_only_if_nobody_takes_it() {
    let mut run = Run::new(LOCKING);
    run.work(40, 2);
    let (_, claim) = run.claim();
    run.wait(400);
    run.assert(Stuck, Some(Warn));

    run.zk.delete(&claim);
    run.wait(29);
    run.assert(Stopped, Some(Warn));
    run.wait(1);
    run.assert(Stopped, Some(Critical));
}

#[test]
fn ordinary_claim_outlasts_a_restart() {
    let mut run = Run::new(LOCKING);
    // The learned limit is twice the second-longest claim, so it becomes 200 seconds.
    for claim_s in [400, 100] {
        run.work(1, claim_s);
        run.work(10, 2);
    }

    run.restart_console();
    run.claim();
    run.wait(199);
    assert!(!run.had_finding);
    run.wait(1);
    run.assert(Stuck, Some(Warn));
}

#[test]
fn items_that_are_too_quick_to_be_read_show_the_rhythm() {
    for fault in [Stuck, Stopped] {
        let mut run = Run::new(LOCKING);
        run.remove(1);
        for _ in 0..60 {
            run.work(3, 0);
            run.wait(1);
        }
        run.assert(KeepingUp, None);

        run.put(1);
        if fault == Stuck {
            run.claim();
        }
        run.wait(31);
        run.assert(fault, Some(Warn));
    }
}

#[test]
fn stop_of_a_busy_queue_warns_and_becomes_critical() {
    let mut run = Run::busy(PLAIN);
    run.assert(KeepingUp, None);
    run.wait(29);
    run.assert_always_healthy();

    for (seconds, severity) in [(1, Warn), (269, Warn), (1, Critical)] {
        run.wait(seconds);
        run.assert(Stopped, Some(severity));
    }
}

#[test]
fn ordinary_pause_outlasts_a_restart() {
    let mut run = Run::busy(PLAIN);
    // The learned limit is twice the second-longest pause, so it becomes about 200 seconds.
    for pause_s in [100, 400, 60] {
        run.wait(pause_s);
        run.flow(20, 1, 1);
    }

    run.restart_console();
    run.wait(195);
    assert!(!run.had_finding);
    run.wait(10);
    run.assert(Stopped, Some(Warn));
}

#[test]
fn stop_without_a_rhythm_only_warns_after_five_minutes() {
    let mut run = Run::new(PLAIN);
    run.wait(299);
    run.assert(NotKnownYet, None);
    run.wait(1);
    run.assert(Stopped, Some(Warn));
}

#[test]
fn foreign_child_explains_a_stop_without_a_rhythm() {
    for (child, capacity, state) in [
        ("/q/old/x", 0, Stopped),
        ("/q/old/x", 1, KeepingUp),
        ("/q/old", 0, NotKnownYet),
    ] {
        let mut run = Run::new(PLAIN);
        run.zk.dir(child);
        run.flow(15, 1, capacity);
        run.assert(state, Some(Warn));
    }
}

#[test]
fn stop_of_a_queue_known_by_its_shape_stays_an_info() {
    let mut run = Run::new("/q/task-");
    run.put(2);
    run.flow(60, 1, 1);
    run.wait(400);
    run.assert(NotKnownYet, Some(Info));
}

#[test]
fn stop_of_a_hand_written_queue_with_consumers_becomes_critical() {
    let mut run = Run::new("/q/task-");
    run.put(100);
    run.flow(90, 0, 1);
    run.assert_always_healthy();

    run.wait(31);
    run.assert(Stopped, Some(Warn));
    run.wait(270);
    run.assert(Stopped, Some(Critical));
}

#[test]
fn purged_log_stays_an_info() {
    let mut run = Run::new("/q/task-");
    run.flow(30, 1, 0);
    run.flow(1, 0, 31);
    run.flow(400, 1, 0);
    run.assert(NotKnownYet, Some(Info));
}

#[test]
fn pause_on_a_timer_becomes_usual() {
    // `alarms` is the number of pauses that are reported before the console accepts them as usual.
    for (mut run, pause_s, alarms) in [(Run::busy(PLAIN), 90, 2), (Run::new(PLAIN), 900, 3)] {
        for round in 0..5 {
            run.flow(20, 1, 1);
            run.wait(pause_s);
            if round < alarms {
                run.assert(Stopped, Some(Warn));
            } else {
                run.assert(DrainingInBatches, None);
            }
        }
    }
}

#[test]
fn rarely_used_queue_may_have_a_slow_consumer() {
    let mut run = Run::new(PLAIN);
    for _ in 0..8 {
        run.flow(1, 1, 2);
        run.wait(400);
        run.assert(Empty, None);
    }

    run.flow(1, 2, 1);
    run.wait(120);
    run.assert_always_healthy();
}

#[test]
fn slow_items_without_claims_set_the_usual_pause() {
    let mut run = Run::new(PLAIN);
    for seconds in [40, 45, 20, 70, 50, 35, 80, 45] {
        run.wait(seconds);
        run.flow(1, 1, 1);
    }
    run.wait(60);
    run.assert(KeepingUp, None);
    run.assert_always_healthy();

    run.wait(190);
    run.assert(Stopped, Some(Warn));
}

#[test]
fn gap_of_the_mirror_is_no_pause() {
    for departures in [0, 1] {
        let mut run = Run::busy(PLAIN);
        run.now = run.now.next(
            run.zk.tree.clone(),
            info(ClusterStatus::Scanning),
            run.zk.now(),
        );
        run.skip(200);
        run.flow(1, 1, departures);
        run.wait(20);
        run.assert_always_healthy();

        run.wait(10);
        run.assert(Stopped, Some(Warn));
    }
}

#[test]
fn pause_of_a_delay_queue_starts_when_an_item_is_due() {
    let prefix = |due_s: i64| {
        format!(
            "/q/queue-|{:X}|",
            TestTree::default().now().0 + due_s * 1_000
        )
    };
    let mut run = Run::busy(&prefix(0));
    run.remove(1);
    run.prefix = prefix(600);
    run.flow(530, 1, 0);
    run.assert(Scheduled, None);

    run.wait(30);
    run.assert_always_healthy();
    run.wait(10);
    run.assert(Stopped, Some(Warn));
}

#[test]
fn burst_has_a_forecast_only_while_the_rate_is_steady() {
    let mut run = Run::busy(PLAIN);
    run.put(300);
    run.flow(25, 1, 2);
    run.assert(CatchingUp, None);
    assert_eq!(run.queue().state_detail(), None);

    run.flow(35, 1, 2);
    assert_eq!(
        run.queue().state_detail().unwrap(),
        "Empty in about 4 minutes"
    );

    run.flow(25, 1, 7);
    run.assert(CatchingUp, None);
    assert_eq!(run.queue().state_detail(), None);

    run.flow(60, 1, 7);
    run.assert(KeepingUp, None);
    run.assert_always_healthy();
}

#[test]
fn growth_is_no_problem_while_it_is_worked_off() {
    let mut run = Run::new(PLAIN);
    run.flow(730, 2, 1);
    run.assert(FallingBehind, Some(Warn));
    run.flow(80, 0, 2);
    run.assert(CatchingUp, None);
}

#[test]
fn growing_queue_is_listed_first_before_it_is_a_problem() {
    for (capacity, state) in [(1, FallingBehind), (0, NotKnownYet)] {
        let mut run = Run::new(PLAIN);
        for number in 0..12 {
            run.zk
                .create(&format!("/a{number}/entry-100-0000000000"), 0, b"job");
        }
        run.flow(73, 2, capacity);

        run.assert(state, None);
        assert_eq!(
            views::queue_paths(&run.now, "", QueueSort::Worst)[0],
            at("/q")
        );
        assert_eq!(overview(&run.now).top_queues[0], run.queue());
    }
}

#[test]
fn totals_count_a_queue_only_once_it_has_a_problem() {
    let mut run = Run::new(PLAIN);
    run.flow(120, 2, 2);

    let healthy = overview(&run.now).queue_totals;
    assert_eq!((healthy.with_problem, healthy.worst_state), (0, None));

    run.flow(400, 1, 0);

    let stopped = overview(&run.now).queue_totals;
    assert_eq!((stopped.with_problem, stopped.in_worst_state), (1, 1));
    assert_eq!(stopped.worst_state, Some(QueueState::Stopped));
}

#[test]
fn poison_item_gives_way_to_a_stop_without_workers() {
    for prefix in [LOCKING, "/q/job"] {
        let mut run = Run::new(prefix);
        run.work(40, 2);
        for _ in 0..30 {
            let (item, claim) = run.claim();
            run.wait(1);
            run.zk.delete(&claim);
            run.waiting.push_front(item);
            run.wait(1);
        }
        run.assert(PoisonItem, Some(Warn));
        assert!(!run.states.contains(&Stopped));

        run.flow(336, 1, 0);
        run.assert(Stopped, Some(Critical));
        assert_eq!(
            views::causes(&run.now)[0].finding.code(),
            FindingCode::NoConsumer
        );
    }
}

#[test]
fn state_stays_between_one_poison_item_and_the_next() {
    let mut run = Run::new(LOCKING);
    run.work(40, 2);
    let fail_then_finish = |run: &mut Run| {
        for _ in 0..7 {
            let (item, claim) = run.claim();
            run.wait(1);
            run.zk.delete(&claim);
            run.waiting.push_front(item);
            run.wait(1);
        }
        run.work(10, 2);
    };

    fail_then_finish(&mut run);
    assert_ne!(run.queue().state, Some(PoisonItem));

    fail_then_finish(&mut run);
    run.claim();
    run.wait(1);
    assert_eq!(run.queue().state, Some(PoisonItem));

    run.wait(180);
    assert_ne!(run.queue().state, Some(PoisonItem));
}

#[test]
fn sample_of_an_older_version_has_no_state() {
    let mut sample = serde_json::to_value(Run::new(PLAIN).queue()).unwrap();
    for field in [
        "state",
        "empty_in_minutes",
        "batch_interval_ms",
        "usual_claim_ms",
    ] {
        sample.as_object_mut().unwrap().remove(field).unwrap();
    }

    let queue: Queue = serde_json::from_str(&sample.to_string()).unwrap();
    assert_eq!((queue.depth, queue.state), (1, None));
}

mod heavy {
    use super::*;

    #[test]
    fn batches_are_healthy_whenever_the_console_starts() {
        // Each batch lasts `batch_s` seconds and follows a pause of 90 seconds. The console starts
        // `missed_s` seconds into the first batch.
        for (batch_s, capacity, missed_s) in [(1, 100, 0), (15, 7, 2), (15, 7, 9), (90, 2, 10)] {
            let mut run = Run::new(PLAIN);
            run.flow(90, 1, 0);
            run.flow(missed_s, 1, capacity);
            run.start_console();
            run.flow(batch_s - missed_s, 1, capacity);

            for _ in 0..7 {
                run.flow(90, 1, 0);
                run.flow(batch_s, 1, capacity);
            }
            run.flow(80, 1, 0);
            run.assert_always_healthy();
            run.assert(DrainingInBatches, None);
            assert_eq!(
                run.queue().batch_interval_ms,
                Some(u64::from(90 + batch_s) * 1_000)
            );

            run.wait(200);
            run.assert(Stopped, Some(Warn));
        }
    }
}

/// Returns the limit for a claim after two claims of 90 seconds. The mirror shows the end of each
/// claim before the deletion of its item, which is `later_zxids` transactions later.
fn limit_after_big_items(later_zxids: i64) -> u64 {
    let mut run = Run::new(LOCKING);
    for _ in 0..2 {
        run.work(10, 1);
        let (item, claim) = run.claim();
        run.wait(90);

        run.zk.delete(&claim);
        run.now = run.zk.after(&run.now);
        run.zk.zxid += later_zxids - 1;
        run.zk.delete(&item);
        run.wait(1);
        run.put(1);
    }

    run.work(10, 1);
    run.queue().claim_limit.unwrap().warn_ms
}

#[test]
fn claim_is_learned_if_the_mirror_shows_its_end_first() {
    assert_eq!(limit_after_big_items(0), 180_000);
}

#[test]
fn claim_is_not_learned_if_its_item_is_finished_later() {
    assert_eq!(limit_after_big_items(3), 30_000);
}
