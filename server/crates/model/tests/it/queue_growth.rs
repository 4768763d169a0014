//! Queues that grow although they have consumers, and queues that only seem to.

use zooscope_model::{ExplainedQueue, Explanations, Input, Revision, views};
use zooscope_protocol::fact::backlog_cause::BacklogCause;
use zooscope_protocol::fact::cause::Part;
use zooscope_protocol::history::backlog::{
    BacklogChange, BacklogExplanation, QueueLoad, QueueNeeds,
};
use zooscope_protocol::{ClusterStatus, Finding, FindingCode, Severity, Timestamp};

use crate::support::{assert_contains, at, find, info};
use crate::test_tree::TestTree;

/// A kazoo queue with the default thresholds.
struct Workload {
    zk: TestTree,
    now: Revision,
    added: u32,
    removed: u32,
}

impl Workload {
    fn new() -> Self {
        let mut zk = TestTree::default();
        zk.create(&item(0), 0, b"job");

        Self {
            now: zk.revision(),
            zk,
            added: 1,
            removed: 0,
        }
    }

    /// `flow` returns how many items arrive in a second, and how many consumers can take. Returns
    /// whether there ever was a finding.
    fn run(&mut self, seconds: u32, flow: impl Fn(u32) -> (u32, u32)) -> bool {
        let mut was_reported = false;
        for second in 0..seconds {
            let (arriving, capacity) = flow(second);
            for _ in 0..arriving {
                self.zk.create(&item(self.added), 0, b"job");
                self.added += 1;
            }
            for _ in 0..capacity.min(self.added - self.removed) {
                self.zk.delete(&item(self.removed));
                self.removed += 1;
            }

            let time = Timestamp(self.now.at.0 + 1_000);
            let changed = self
                .now
                .next(self.zk.tree.clone(), info(ClusterStatus::Live), time);
            self.now = changed.tick(time).unwrap();
            was_reported |= self.finding().is_some();
        }
        was_reported
    }

    /// Says that consumers left at `since`. Since then, 60 items a minute arrive and 50 leave.
    fn explain(&mut self, since: Timestamp, until: Option<Timestamp>) {
        let cause = BacklogCause::FewerConsumers {
            before: 5,
            after: 4,
            part: Part::default(),
        };
        let change = BacklogChange {
            since,
            until,
            before: QueueLoad::default(),
            after: QueueLoad {
                arrived_per_minute: 60.0,
                finished_per_minute: 50.0,
                ..QueueLoad::default()
            },
        };
        let explained = ExplainedQueue {
            at: self.now.at,
            waiting: self.now.waiting_items(&at("/q")),
            explanation: BacklogExplanation::new(vec![cause], Some(change)),
            needs: Some(QueueNeeds {
                consumers: 4,
                consumers_needed: 4.8,
                ..QueueNeeds::default()
            }),
        };

        let explanations = Explanations {
            queues: [(at("/q"), explained)].into(),
            ..Explanations::default()
        };
        self.now = (self.now).apply(Input::Explanations(explanations), self.now.at);
    }

    fn finding(&self) -> Option<Finding> {
        find(&self.now, FindingCode::QueueGrows)
    }
}

fn item(number: u32) -> String {
    format!("/q/entry-100-{number:010}")
}

/// 60 items a minute arrive, and 54 leave.
fn slow_consumer(second: u32) -> (u32, u32) {
    (1, u32::from(second % 10 != 9))
}

#[test]
fn steady_growth_is_reported_with_its_rate() {
    let mut queue = Workload::new();
    assert!(!queue.run(600, slow_consumer), "before the threshold");

    queue.run(130, slow_consumer);
    let finding = queue.finding().unwrap();
    assert_eq!(finding.severity, Severity::Warn);
    assert_contains(
        &finding.statement.to_string(),
        "is growing by 6 items per minute: 60 in, 54 out,",
    );

    queue.run(60, slow_consumer);
    assert_eq!(
        queue.finding(),
        Some(finding),
        "it changes once in a period"
    );
}

#[test]
fn growth_has_the_cause_and_the_period_of_its_change() {
    let mut queue = Workload::new();
    let start = queue.now.at;
    let second = |second: i64| Timestamp(start.0 + second * 1_000);

    queue.run(300, slow_consumer);
    queue.explain(second(100), None);
    assert_eq!(queue.finding(), None, "an explanation is no problem");

    queue.run(430, slow_consumer);
    queue.explain(second(100), None);
    let finding = queue.finding().unwrap();
    assert_eq!(finding.began(), Some(second(100)));
    for text in [
        "by 10 items per minute: 60 in, 50 out,",
        "About 74 items are waiting. 4 consumers take items instead of 5.",
        "It takes 5 consumers to keep up. Find out why the consumers have left",
    ] {
        assert_contains(&finding.statement.to_string(), text);
    }

    queue.explain(second(725), None);
    let finding = queue.finding().unwrap();
    assert!(
        finding.began() < Some(second(100)),
        "it was reported before"
    );

    queue.explain(second(-600), Some(second(-300)));
    assert_contains(
        &queue.finding().unwrap().statement.to_string(),
        "to keep up. Add consumers",
    );
    assert!(queue.finding().unwrap().began() >= Some(start));
}

#[test]
fn finding_ends_with_the_growth() {
    // The growth ends because the consumer keeps pace, catches up, or stops. Each flow has the
    // arrivals and the capacity per second.
    for (seconds, flow) in [(480, (1, 1)), (20, (1, 4)), (310, (1, 0))] {
        let mut queue = Workload::new();
        assert!(queue.run(730, slow_consumer));

        queue.run(seconds, |_| flow);
        assert_eq!(queue.finding(), None, "{flow:?}");
    }
}

#[test]
fn burst_that_is_worked_off_is_not_reported() {
    for burst in [10, 300] {
        let flow = |second| {
            (
                if (130..130 + burst).contains(&second) {
                    3
                } else {
                    1
                },
                2,
            )
        };
        assert!(!Workload::new().run(1_200, flow), "{burst}");
    }
}

#[test]
fn queue_says_since_when_nothing_has_left() {
    let stalled_since =
        |queue: &Workload| views::queue(&queue.now, &at("/q")).unwrap().stalled_since;
    let mut queue = Workload::new();
    queue.run(30, |_| (1, 1));
    let last_out = queue.now.at;

    queue.run(9, |_| (1, 0));
    assert_eq!(stalled_since(&queue), None);
    queue.run(1, |_| (1, 0));
    assert_eq!(stalled_since(&queue), Some(last_out));
    queue.run(1, |_| (1, 1));
    assert_eq!(stalled_since(&queue), None);
}

mod heavy {
    use super::*;

    #[test]
    fn batches_are_reported_only_if_they_fall_behind() {
        // One item arrives every four seconds. Every `interval` seconds, a batch takes up to `size`
        // items, five in each second.
        let batches = |interval: u32, size: u32| {
            move |second: u32| {
                (
                    u32::from(second.is_multiple_of(4)),
                    if second % interval < size / 5 { 5 } else { 0 },
                )
            }
        };

        for interval in [90, 200, 900] {
            assert!(
                !Workload::new().run(2_800, batches(interval, interval)),
                "{interval}"
            );
        }
        assert!(Workload::new().run(1_600, batches(200, 40)));
    }
}
