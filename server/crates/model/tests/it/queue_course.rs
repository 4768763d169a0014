//! A queue with random arrivals and random work: its state, its consumers and its waiting items.
//! It gets 0.4 items a second, which keep five consumers 75 % busy.

use std::collections::VecDeque;
use std::f64::consts::TAU;
use std::sync::Arc;

use zooscope_model::views::{Query as _, WaitingItemsQuery};
use zooscope_model::{Input, Revision, views};
use zooscope_protocol::QueueState::{CatchingUp, FallingBehind, KeepingUp};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::{ClientInfo, Queue, QueueState, Timestamp};

use crate::restricted::NameRules;
use crate::support::{at, client_report, target, with_report};
use crate::test_tree::TestTree;

const SEEDS: [u64; 3] = [1, 2, 3];
const ARRIVALS_PER_S: f64 = 0.4;

/// A kazoo `LockingQueue`, and a console that watches it.
struct Run {
    zk: TestTree,
    now: Revision,
    random: u64,
    added: u32,
    waiting: VecDeque<String>,
    /// The number of consumers that still take items.
    active: usize,
    /// The item of each consumer, and the seconds of work that remain.
    work: [Option<(String, f64)>; 5],
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut zk = TestTree::default();
        zk.clock = Some(zk.now());
        zk.dir("/q/taken");

        let mut run = Self {
            now: zk.revision(),
            zk,
            random: seed,
            added: 0,
            waiting: VecDeque::new(),
            active: 5,
            work: Default::default(),
        };
        run.put(5);
        run.looks(120);
        run
    }

    /// Returns a number between 0 and 1, from Knuth's linear congruential generator.
    fn uniform(&mut self) -> f64 {
        self.random = (self.random.wrapping_mul(6_364_136_223_846_793_005))
            .wrapping_add(1_442_695_040_888_963_407);
        ((self.random >> 32) as f64 + 0.5) / 2_f64.powi(32)
    }

    /// Returns a log-normal duration with a mean of 9.4 seconds.
    fn work_s(&mut self) -> f64 {
        let normal = (-2.0 * self.uniform().ln()).sqrt() * (TAU * self.uniform()).cos();
        9.4 * (0.8 * normal - 0.32).exp()
    }

    fn put(&mut self, count: u32) {
        for _ in 0..count {
            let name = format!("entry-100-{:010}", self.added);
            self.zk
                .create(&format!("/q/entries/{name}"), 0, name.as_bytes());
            self.waiting.push_back(name);
            self.added += 1;
        }
    }

    fn step(&mut self) {
        let mut product = self.uniform();
        while product > (-ARRIVALS_PER_S).exp() {
            self.put(1);
            product *= self.uniform();
        }

        for index in 0..self.work.len() {
            match self.work[index].take() {
                Some((name, seconds)) if seconds < 1.5 => {
                    self.zk.delete(&format!("/q/entries/{name}"));
                    self.zk.delete(&format!("/q/taken/{name}"));
                }
                work => self.work[index] = work.map(|(name, seconds)| (name, seconds - 1.0)),
            }
        }

        // The idle consumers race for the items, so each of them wins now and then.
        let first = (self.uniform() * self.active as f64) as usize;
        for index in (first..self.active).chain(0..first) {
            if self.work[index].is_none()
                && let Some(name) = self.waiting.pop_front()
            {
                self.zk
                    .ephemeral(&format!("/q/taken/{name}"), index as i64 + 1);
                self.work[index] = Some((name, self.work_s()));
            }
        }
        self.tick();
    }

    fn tick(&mut self) {
        let changed = self.zk.after(&self.now);
        self.zk.clock = Some(Timestamp(self.zk.now().0 + 1_000));
        self.now = changed.tick(self.zk.now()).unwrap_or(changed);
    }

    fn queue(&self) -> Queue {
        views::queue(&self.now, &at("/q")).unwrap()
    }

    /// Lets time pass, and returns the queue as of every fifth second.
    fn looks(&mut self, seconds: u32) -> Vec<Queue> {
        let look = |_| {
            for _ in 0..5 {
                self.step();
            }
            self.queue()
        };
        (0..seconds / 5).map(look).collect()
    }
}

fn percent(looks: &[Queue], is_right: impl Fn(&Queue) -> bool) -> usize {
    100 * looks.iter().filter(|look| is_right(look)).count() / looks.len()
}

fn first_with(looks: &[Queue], state: QueueState) -> Option<usize> {
    looks.iter().position(|look| look.state == Some(state))
}

#[test]
fn unchanged_queue_keeps_its_state_and_its_consumers() {
    for seed in SEEDS {
        let looks = Run::new(seed).looks(600);
        assert!(
            percent(&looks, |it| it.state == Some(KeepingUp)) >= 95,
            "{seed}"
        );
        assert!(
            percent(&looks, |it| it.consumers == Some(5)) >= 95,
            "{seed}"
        );
    }
}

#[test]
fn draining_burst_is_catching_up_with_a_forecast() {
    for seed in SEEDS {
        let mut run = Run::new(seed);
        run.put(100);
        let mut looks = run.looks(600);
        assert_eq!(first_with(&looks, FallingBehind), None, "{seed}");

        looks.truncate(looks.iter().take_while(|look| look.depth > 10).count());
        let known = &looks[first_with(&looks, CatchingUp).unwrap()..];
        assert!(
            percent(known, |it| it.empty_in_minutes.is_some()) >= 80,
            "{seed}"
        );
    }
}

#[test]
fn queue_that_has_lost_consumers_stays_falling_behind() {
    for seed in SEEDS {
        let mut run = Run::new(seed);
        run.active = 2;
        let looks = run.looks(600);
        assert_eq!(run.queue().consumers, Some(2), "{seed}");

        // Two consumers sometimes have long items at once, which may look like a fault.
        let known = &looks[first_with(&looks, FallingBehind).unwrap()..];
        assert!(
            percent(known, |it| it.state <= Some(FallingBehind)) >= 95,
            "{seed}"
        );
    }
}

#[test]
fn consumer_is_not_counted_once_its_session_has_ended() {
    let mut run = Run::new(1);
    run.put(20);
    run.step();
    let names = run.work.iter().flatten().map(|(name, _)| name);
    let claims = Vec::from_iter(names.map(|name| format!("/q/taken/{name}")));
    let expired = (at(&claims[0]), target(&run.now, &claims[0]).czxid);

    for claim in &claims {
        run.zk.delete(claim);
    }
    run.tick();
    assert_eq!(run.queue().consumers, Some(5));

    run.now = run.now.apply(Input::Expiries(vec![expired]), run.now.at);
    assert_eq!(run.queue().consumers, Some(4));

    for (lists_all_sessions, consumers) in [(false, 4), (true, 1)] {
        let mut report = client_report(run.now.at, 5, ClientInfo::default());
        report.lists_all_sessions = lists_all_sessions;
        run.now = with_report(&run.now, report);
        assert_eq!(run.queue().consumers, Some(consumers));
    }
}

#[test]
fn waiting_items_are_the_visible_ones_without_a_claim() {
    let ages_ms = |revision: &Revision| {
        let waiting = WaitingItemsQuery(&at("/q")).answer(revision, &Unrestricted);
        Vec::from_iter(waiting.ages_ms())
    };
    let mut run = Run::new(1);
    run.put(20);
    run.looks(10);
    assert_eq!(ages_ms(&run.now).len(), run.waiting.len());

    let rules = NameRules {
        hidden: &run.waiting[0],
        ..NameRules::default()
    };
    let restricted = Revision::restricted(&Arc::new(run.zk.revision()), &rules, None);
    assert!(ages_ms(&restricted).is_empty());

    // This queue is too long to examine each item.
    run.put(6_000);
    run.tick();
    let ages = ages_ms(&run.now);
    assert!(ages.len().abs_diff(run.waiting.len()) <= 5);
    assert!(ages.iter().max() >= Some(&10_000));
}
