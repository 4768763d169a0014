//! A simulated ZooKeeper with a clock. Each client is an async function, and the clock jumps to the
//! next time at which one wakes up.

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::f64::consts::TAU;
use std::future::poll_fn;
use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use zooscope_model::Revision;
use zooscope_model::sums::SumsRange;
use zooscope_protocol::Timestamp;

use super::console::Console;
use crate::support::at;
use crate::test_tree::{TestTree, hex};

/// Each story starts at this time, which is a multiple of all column widths.
const START_MS: i64 = 1_700_000_010_000;
pub(super) const FOREVER: f64 = 1e6;

pub(super) type Task<'a> = Pin<Box<dyn Future<Output = ()> + 'a>>;

/// A random duration in seconds.
#[derive(Debug, Clone, Copy)]
pub(super) enum Time {
    /// Within a fifth of this value.
    Near(f64),
    Between(f64, f64),
    /// Exponential, with this mean.
    Poisson(f64),
    /// Log-normal, with this median and this standard deviation of the logarithm.
    Tail(f64, f64),
    /// The first value, or the second in one of twenty cases.
    Stalling(f64, f64),
}

/// The times of a story in seconds. The seed chooses the beginning of the change from a range.
#[derive(Debug, Clone)]
pub(super) struct Timing {
    pub(super) change: Range<f64>,
    /// The time that the change needs to reach its full size.
    pub(super) ramp: f64,
    pub(super) lasts: f64,
    pub(super) end: f64,
    /// The length of the range that the operator chooses. It ends with the story.
    pub(super) shown: f64,
}

pub(super) struct World {
    /// The period of the change, in seconds.
    pub(super) change: Range<f64>,
    ramp: f64,
    end: Timestamp,
    random: RefCell<fastrand::Rng>,
    pub(super) zk: RefCell<TestTree>,
    now: Cell<Timestamp>,
    running: Cell<usize>,
    /// The time at which each task wakes up. An entry of `due` with another time is outdated.
    alarms: RefCell<Vec<Option<Timestamp>>>,
    due: RefCell<BinaryHeap<Reverse<(Timestamp, usize)>>>,
    /// The tasks that contend for each lock, the holder first.
    lines: RefCell<BTreeMap<String, VecDeque<usize>>>,
}

pub(super) fn timestamp(seconds: f64) -> Timestamp {
    Timestamp(START_MS + (seconds * 1e3).round() as i64)
}

impl Timing {
    pub(super) fn new(change: Range<f64>, end: f64) -> Self {
        Self {
            change,
            ramp: 0.0,
            lasts: FOREVER,
            end,
            shown: FOREVER,
        }
    }

    pub(super) fn shown_from(&self) -> Timestamp {
        timestamp((self.end - self.shown).max(0.0))
    }
}

impl World {
    pub(super) fn new(timing: &Timing, seed: u64) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        let since = timing.change.start + random.f64() * (timing.change.end - timing.change.start);
        let zk = TestTree {
            clock: Some(timestamp(0.0)),
            ..TestTree::default()
        };

        Self {
            change: since..since + timing.lasts,
            ramp: timing.ramp,
            end: timestamp(timing.end),
            random: random.into(),
            zk: zk.into(),
            now: timestamp(0.0).into(),
            running: Cell::default(),
            alarms: RefCell::default(),
            due: RefCell::default(),
            lines: RefCell::default(),
        }
    }

    /// Runs the tasks until the story ends, and returns the sums of a console that has watched
    /// them. The changes of one millisecond make one revision.
    pub(super) fn run(&self, mut tasks: Vec<Task<'_>>, first: Revision, tick_ms: i64) -> SumsRange {
        let mut console = Console::new(first, self.end, tick_ms);
        self.alarms.borrow_mut().resize(tasks.len(), None);
        (0..tasks.len()).for_each(|task| self.wake(task, 0.001));

        while let Some((at, task)) = self.next_alarm() {
            if at > self.now.get() {
                console.publish(&self.zk.borrow().tree, self.now.replace(at));
                self.zk.borrow_mut().clock = Some(at);
            }
            self.running.set(task);
            let _ = (tasks[task].as_mut()).poll(&mut Context::from_waker(Waker::noop()));
        }

        console.publish(&self.zk.borrow().tree, self.now.get());
        console.finish()
    }

    fn next_alarm(&self) -> Option<(Timestamp, usize)> {
        let (mut due, mut alarms) = (self.due.borrow_mut(), self.alarms.borrow_mut());
        loop {
            let Reverse((at, task)) = due.pop()?;
            if alarms[task].take_if(|alarm| *alarm == at).is_some() {
                return Some((at, task));
            }
        }
    }

    /// Returns the seconds since the start.
    pub(super) fn now(&self) -> f64 {
        (self.now.get().0 - START_MS) as f64 / 1e3
    }

    pub(super) fn is_changed(&self) -> bool {
        self.change.contains(&self.now())
    }

    pub(super) fn running_task(&self) -> usize {
        self.running.get()
    }

    /// Replaces the time at which a sleeping task wakes up.
    pub(super) fn wake(&self, task: usize, after: f64) {
        let at = timestamp(self.now() + after);
        self.alarms.borrow_mut()[task] = Some(at);
        if at < self.end {
            self.due.borrow_mut().push(Reverse((at, task)));
        }
    }

    pub(super) async fn sleep(&self, seconds: f64) {
        self.wake(self.running_task(), seconds.max(0.001));

        let mut has_slept = false;
        poll_fn(|_| match std::mem::replace(&mut has_slept, true) {
            true => Poll::Ready(()),
            false => Poll::Pending,
        })
        .await;
    }

    /// Returns a random number from 0 to 1.
    pub(super) fn chance(&self) -> f64 {
        self.random.borrow_mut().f64()
    }

    pub(super) fn index(&self, count: usize) -> usize {
        self.random.borrow_mut().usize(..count)
    }

    pub(super) fn draw(&self, time: Time) -> f64 {
        let chance = self.chance();
        match time {
            Time::Near(mean) => mean * (0.8 + 0.4 * chance),
            Time::Between(least, most) => least + (most - least) * chance,
            Time::Poisson(mean) => -mean * (1.0 - chance).ln(),
            Time::Tail(median, sigma) => {
                // The Box-Muller transform makes a normal number from two uniform ones.
                let normal = (-2.0 * (1.0 - chance).ln()).sqrt() * (TAU * self.chance()).cos();
                median * (sigma * normal).exp()
            }
            Time::Stalling(_, stall) if chance < 0.05 => stall,
            Time::Stalling(usual, _) => usual,
        }
    }

    /// Draws the second time during the change, and the first one before and after it.
    pub(super) fn draw_now(&self, [usual, changed]: [Time; 2]) -> f64 {
        if !self.is_changed() {
            return self.draw(usual);
        }

        let progress = ((self.now() - self.change.start) / self.ramp).min(1.0);
        self.draw(usual) * (1.0 - progress) + self.draw(changed) * progress
    }

    /// Creates a sequential znode, and returns its path.
    pub(super) fn append(&self, directory: &str, name: &str, session: i64, data: &str) -> String {
        let mut zk = self.zk.borrow_mut();
        let stat = zk.tree.get(&at(directory)).map(|parent| parent.stat());
        let number = stat.map_or(0, |stat| (stat.cversion + stat.num_children) / 2);

        let path = format!("{directory}/{name}{number:010}");
        zk.create(&path, session, data.as_bytes());
        path
    }

    /// Takes a kazoo lock, runs `work` and releases the lock. The client gives up after `timeout`.
    pub(super) async fn with_lock(
        &self,
        lock: &str,
        (name, session): (&str, i64),
        timeout: f64,
        work: impl Future<Output = ()>,
    ) {
        let task = self.running_task();
        let object = hex(self.zk.borrow().zxid as u32);
        let znode = self.append(lock, &format!("{object}__lock__"), session, name);
        (self.lines.borrow_mut().entry(lock.to_owned()).or_default()).push_back(task);

        let holder = || self.lines.borrow()[lock].front().copied();
        if holder() != Some(task) {
            self.sleep(timeout).await;
        }
        let has_acquired = holder() == Some(task);
        if has_acquired {
            work.await;
        }

        self.zk.borrow_mut().delete(&znode);
        (self.lines.borrow_mut().get_mut(lock).unwrap()).retain(|other| *other != task);
        if let Some(next) = holder().filter(|_| has_acquired) {
            self.wake(next, 0.0);
        }
    }
}
