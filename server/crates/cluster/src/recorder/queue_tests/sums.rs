//! The sums of a queue, from its revisions to its figures.

use zooscope_protocol::access::redact::Masks;
use zooscope_protocol::history::queue::{AttemptFigures, QueueFigures};

use super::*;

impl Simulation {
    fn figures(&mut self, queue: &str) -> QueueFigures {
        self.settle();
        self.history(queue, &Unrestricted).figures
    }
}

/// The arrivals, the returns, and the items that were finished, removed, or ended otherwise.
fn counts(figures: &QueueFigures) -> [Option<u64>; 5] {
    [
        figures.arrived,
        figures.returned,
        figures.finished,
        figures.removed,
        figures.unknown_ends,
    ]
}

#[test]
fn returned_item_waits_once_and_has_two_attempts() {
    let mut run = Simulation::new(Vec::new());
    run.create(&item(0), 0, "job");
    run.publish(700);
    run.create(&claim(0), 7, "worker-a");
    run.publish(3_000);
    run.delete(&claim(0));
    run.publish(2_000);
    run.create(&claim(0), 8, "worker-b");
    run.publish(1_000);
    run.delete_together(&[&item(0), &claim(0)]);

    let figures = run.figures("/q");
    assert_eq!(counts(&figures), [1, 1, 1, 0, 0].map(Some));
    assert_eq!(
        (figures.mean_wait_ms, figures.max_depth, figures.max_age_ms),
        (Some(700), Some(1), Some(6_700))
    );
    let waiting_ms = figures.waiting.unwrap() * figures.recorded_ms as f64;
    assert_eq!(waiting_ms.round(), 2_700.0);

    let attempts = |count, mean_ms| AttemptFigures {
        count,
        mean_ms: Some(mean_ms),
        busy_ms: count * mean_ms,
    };
    assert_eq!(figures.attempts, Some(attempts(2, 2_000)));

    let details = figures.details.unwrap();
    let consumers = details.consumers.iter().map(|it| (&*it.name, it.attempts));
    assert_eq!(
        Vec::from_iter(consumers),
        [
            ("worker-a", attempts(1, 3_000)),
            ("worker-b", attempts(1, 1_000))
        ]
    );
    assert_eq!(details.attempted.unwrap().max_ms, 3_000);
    assert_eq!(details.recorded_ms, figures.recorded_ms);
}

#[test]
fn claim_that_is_read_before_its_item_is_no_return() {
    let mut run = Simulation::new(Vec::new());
    run.create(&item(0), 0, "");
    run.create(&claim(0), 7, "");
    run.publish(500);
    run.delete(&claim(0));
    run.publish(400);
    run.zxid -= 1;
    run.delete(&item(0));

    let figures = run.figures("/q");
    assert_eq!(counts(&figures), [1, 0, 1, 0, 0].map(Some));
    assert_eq!(figures.attempts.unwrap().count, 1);
}

#[test]
fn each_end_is_finished_removed_or_unknown() {
    let mut run = Simulation::new(Vec::new());
    let czxids = [0, 1, 2].map(|number| run.create(&item(number), 0, ""));
    run.publish(2_000);

    // The claim on the first item is too short to be read.
    run.create(&claim(0), 7, "");
    run.delete_together(&[&item(0), &claim(0)]);
    run.settle();

    run.delete(&item(1));
    run.delete(&item(2));
    run.publish(300);
    let action = by_ann(ActionKind::DeadLetter);
    run.recorder.record_removal(&item(1), czxids[1], action);

    let figures = run.figures("/q");
    assert_eq!(counts(&figures), [3, 0, 1, 1, 1].map(Some));
    assert_eq!(figures.mean_wait_ms, Some(2_000));
}

#[test]
fn requeue_is_a_return_unless_items_have_equal_data() {
    for (has_equal_data, expected) in [(false, [4, 1, 4, 0, 0]), (true, [5, 0, 5, 0, 0])] {
        let mut run = Simulation::new(Vec::new());
        run.create(&path("/c"), 0, "");
        run.create(&path("/c-locks"), 0, "");
        let znodes =
            |number: u32| ["c", "c-locks"].map(|it| path(&format!("/{it}/queue-{number:010}")));
        let data =
            |number: u32| framed(&format!("job {}", if has_equal_data { 0 } else { number }));
        for number in 0..4 {
            run.create(&znodes(number)[0], 0, &data(number));
        }
        run.publish(1_000);

        for number in 0..5 {
            let [item, claim] = znodes(number);
            run.create(&claim, 7, "");
            run.publish(1_000);
            run.delete(&item);
            if number == 3 {
                run.create(&znodes(4)[0], 0, &data(3));
            }
            run.publish(10);
            run.delete(&claim);
        }

        let figures = run.figures("/c");
        assert_eq!(counts(&figures), expected.map(Some), "{has_equal_data}");
        assert_eq!(figures.attempts.unwrap().count, 5);
    }
}

#[test]
fn queue_without_claims_has_unknown_attempts() {
    let mut run = Simulation::new(Vec::new());
    let item = |priority: u32, number: u32| path(&format!("/p/entry-{priority:03}-{number:010}"));
    run.create(&path("/p"), 0, "");
    run.create(&item(200, 0), 0, "");
    run.create(&item(10, 1), 0, "");
    run.publish(1_000);
    run.delete(&item(10, 1));
    run.publish(3_000);
    run.delete(&item(200, 0));

    // These items are gone before they are read.
    for number in 2..5 {
        run.create(&item(10, number), 0, "");
        run.delete(&item(10, number));
    }

    let figures = run.figures("/p");
    assert_eq!(counts(&figures), [Some(5), None, Some(5), Some(0), Some(0)]);
    assert_eq!((figures.unread, figures.attempts), (Some(3), None));
    assert_eq!(figures.mean_wait_ms, Some(1_000));

    let priorities = figures.details.unwrap().priorities.into_iter();
    let waits = priorities.map(|it| (it.priority, it.count, it.mean_wait_ms));
    assert_eq!(Vec::from_iter(waits), [(10, 1, 1_000), (200, 1, 4_000)]);
}

#[test]
fn delay_queue_counts_only_its_due_items_as_waiting() {
    for due in [0, 150, 450, 600] {
        let mut run = Simulation::new(Vec::new());
        run.create(&path("/d"), 0, "");
        for number in 0..600 {
            let not_before = START + if number < due { -1 } else { 3_600_000 };
            let item = path(&format!("/d/queue-|{not_before:08X}|{number:010}"));
            run.create(&item, 0, &framed("job"));
        }
        run.settle();
        run.settle();

        let history = run.history("/d", &Unrestricted);
        assert_eq!(history.depth[3], Some(600.0));
        assert_eq!(history.waiting[3], Some(f64::from(due)));
    }
}

#[test]
fn only_a_lock_within_an_attempt_is_an_inner_lock() {
    let mut run = Simulation::new(Vec::new());
    let contender = |number: i64| path(&format!("/l/{number:032x}__lock__{number:010}"));
    run.create(&path("/l"), 0, "");
    run.create(&contender(0), 9, "batch");
    run.create(&item(0), 0, "");
    run.publish(100);
    run.create(&claim(0), 7, "worker-a");
    run.publish(100);
    run.create(&contender(1), 7, "worker-a");
    run.publish(2_000);
    run.delete(&contender(0));
    run.publish(500);
    run.delete(&contender(1));
    run.publish(100);
    run.delete_together(&[&item(0), &claim(0)]);
    run.publish(100);

    run.create(&contender(2), 7, "worker-a");
    run.publish(900);
    run.delete(&contender(2));

    let locks = run.figures("/q").details.unwrap().inner_locks;
    let locks = locks
        .iter()
        .map(|it| (it.lock.as_str(), it.turns, it.waited_ms, it.held_ms));
    assert_eq!(Vec::from_iter(locks), [("/l", 1, 2_000, 500)]);
}

#[test]
fn gap_counts_neither_time_nor_items() {
    let mut run = Simulation::new(Vec::new());
    run.create(&item(0), 0, "");
    run.create(&claim(0), 7, "worker-a");
    run.settle();
    run.apply(Input::Tree(run.tree.clone(), Box::default()));

    run.time.fetch_add(4_000, Ordering::Relaxed);
    for number in 1..4 {
        run.create(&item(number), 0, "");
    }
    run.delete(&item(1));
    run.publish(0);
    run.settle();
    run.delete_together(&[&item(0), &claim(0)]);

    let figures = run.figures("/q");
    assert_eq!(counts(&figures), [1, 0, 1, 0, 0].map(Some));
    let attempts = figures.attempts.unwrap();
    assert_eq!((attempts.mean_ms, attempts.busy_ms), (Some(10_000), 6_000));

    let depths = run.history("/q", &Unrestricted).depth;
    let expected = [1.0, 1.0, 1.0].map(Some).into_iter().chain([None; 4]);
    assert_eq!(depths[..8], Vec::from_iter(expected.chain([Some(3.0)])));
}

#[test]
fn masked_names_are_not_stored() {
    let mut run = Simulation::new(vec![PathPattern::parse("/q/taken/*").unwrap()]);
    run.process(0, 100);

    let figures = run.history("/q", &Masks::default()).figures;
    assert_eq!(figures.attempts.unwrap().count, 1);
    assert_eq!(figures.details.unwrap().consumers, []);
}
