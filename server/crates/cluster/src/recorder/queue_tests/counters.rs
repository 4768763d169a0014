//! The counters of a queue for Prometheus.

use super::*;
use crate::sums::{AttemptCounters, ItemCounters, QueueCounters};

impl Simulation {
    fn counters(&self, queue: &str) -> Option<QueueCounters> {
        let mut kept = self.recorder.kept_queues().into_iter();
        kept.find_map(|(kept, counters)| (kept == path(queue)).then_some(counters))
    }
}

#[test]
fn counters_equal_the_figures_and_outlast_the_queue() {
    let mut run = Simulation::new(Vec::new());
    run.create(&item(0), 0, "job");
    run.create(&item(1), 0, "job");
    run.publish(700);
    run.create(&claim(0), 7, "worker-a");
    run.publish(3_000);
    run.delete(&claim(0));
    run.publish(2_000);
    run.create(&claim(0), 8, "worker-b");
    run.publish(1_000);
    run.delete_together(&[&item(0), &claim(0)]);
    run.settle();

    let counters = run.counters("/q").unwrap();
    let items = ItemCounters {
        arrived: 2,
        finished: 1,
    };
    let attempts = AttemptCounters {
        returned: 1,
        busy_ms: 4_000,
    };
    assert_eq!(counters.items(), Some(items));
    assert_eq!(counters.attempts(), Some(attempts));

    let figures = run.history("/q", &Unrestricted).figures;
    assert_eq!(
        [figures.arrived, figures.finished, figures.returned],
        [items.arrived, items.finished, attempts.returned].map(Some)
    );
    assert_eq!(figures.attempts.unwrap().busy_ms, attempts.busy_ms);

    run.delete(&item(1));
    for directory in ["/q/entries", "/q/taken", "/q"] {
        run.delete(&path(directory));
    }
    run.settle();
    assert_eq!(run.counters("/q").unwrap().attempts(), Some(attempts));
}

#[test]
fn queue_without_claims_counts_only_items_from_zero() {
    let mut run = Simulation::new(Vec::new());
    run.create(&path("/plain"), 0, "");
    run.create(&path("/plain/entry-100-0000000000"), 0, "job");

    let mut arrivals = Vec::new();
    for _ in 0..8 {
        run.publish(500);
        run.writer.commit().unwrap();
        let items = run.counters("/plain").and_then(|it| it.items());
        arrivals.extend(items.map(|it| it.arrived));
    }

    arrivals.dedup();
    assert_eq!(arrivals, [0, 1]);
    assert_eq!(run.counters("/plain").unwrap().attempts(), None);
}
