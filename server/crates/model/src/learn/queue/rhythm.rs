//! Learns how long the pauses of each queue usually last, and whether it drains in
//! batches.

use zooscope_protocol::{Timestamp, ZnodePath, Zxid};

use super::growth::MIN_GROWTH;
use super::sample::{Sample, Shift};
use crate::learn::baseline::{BaselineKey, Example, Measure, Uses};
use crate::learn::endings::Endings;
use crate::learn::lessons::Lessons;
use crate::recognize::recipes::DetectedQueue;
use crate::tree::Tree;
use crate::tree::thresholds::Thresholds;

const MIN_BATCH_ITEMS: u32 = 3;
/// A batch may last this many times as long as its items have waited.
const MAX_BATCH_FACTOR: u64 = 3;
/// A batch is no chance if steady departures would form it with at most this probability.
const MAX_BATCH_CHANCE: f64 = 0.000_5;
/// The longest time for which the mirror may be disconnected while that time still counts as part
/// of a pause.
const MAX_LAPSE_MS: u64 = 10_000;

/// The state of one queue at one tick.
pub(super) struct QueueTick<'a> {
    pub(super) path: &'a ZnodePath,
    pub(super) queue: &'a DetectedQueue,
    pub(super) tree: &'a Tree,
    pub(super) thresholds: &'a Thresholds,
    pub(super) at: Timestamp,
    /// The time since which consumers could have taken an item, or `None` if no item is due.
    pub(super) due_since: Option<Timestamp>,
    /// The czxid of the first item.
    pub(super) head: Zxid,
    /// The number of items that have left since the previous tick.
    pub(super) departures: u32,
    /// Whether an action has changed the items since the previous tick, or may have.
    pub(super) has_action: bool,
    pub(super) sample: Sample,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct QueueRhythm {
    pub(crate) pause: Option<Pause>,
    pub(crate) last_departure: Option<Timestamp>,
    /// The last tick at which a consumer had an item.
    pub(crate) last_claim: Option<Timestamp>,
    /// The time of the previous tick. It is `None` after a gap in the mirror.
    last_tick: Option<Timestamp>,
    /// The time of the last tick before a gap in the mirror.
    interrupted_at: Option<Timestamp>,
    /// The time before which short pauses are not added to the baseline.
    next_lesson: Timestamp,
    run: Option<Run>,
    crawl: Option<Crawl>,
    /// The total number of claims ever created, as of the last tick. It is `None` if a claim
    /// existed at that tick.
    past_claims: Option<u32>,
}

/// A period in which no item leaves the queue although an item is due.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Pause {
    pub(crate) since: Timestamp,
    /// The length of the pause without the long gaps in the mirror, during which consumers may have
    /// had no server either.
    watched_ms: u64,
    due_since: Timestamp,
    head: Zxid,
    start: Sample,
    /// Whether a consumer held a claim for long during this pause. Such a pause is not learned as
    /// an example, because the slow work explains it, and that is learned as the length of a claim.
    had_long_claim: bool,
}

/// A series of long pauses during which the consumers never catch up with the backlog.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Crawl {
    /// The sample at the start of the first pause. `last` is the sample at the end of the last
    /// pause.
    pub(crate) first: Sample,
    pub(crate) last: Sample,
    /// The lengths of the last pause and of the one before it, which is 0 if there was none.
    pub(crate) pauses_ms: [u64; 2],
}

/// The departures since the last long pause.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Run {
    since: Timestamp,
    departures: u32,
    /// The time between the start of the previous run and the start of this one, if the previous
    /// run was a batch.
    interval_ms: Option<u64>,
}

impl QueueRhythm {
    /// Returns the length of the current pause, or 0 if no item is due.
    pub(crate) fn pause_ms(&self) -> u64 {
        self.pause.map_or(0, |pause| pause.watched_ms)
    }

    /// Returns the time from one batch to the next, or `None` unless the queue drains in batches.
    pub(crate) fn batch_interval_ms(&self, now: Timestamp) -> Option<u64> {
        let run = self.run?;
        run.interval_ms
            .filter(|interval_ms| run.since.millis_until(now) / 2 < *interval_ms)
    }

    /// Returns the period in which the consumers have been too slow, if its last two pauses have
    /// both lasted at least `limit_ms` and the backlog has grown meanwhile.
    pub(crate) fn crawl(&self, limit_ms: u64) -> Option<Crawl> {
        self.crawl.filter(|crawl| {
            let growth = crawl.last.backlog.saturating_sub(crawl.first.backlog);
            growth >= MIN_GROWTH && crawl.pauses_ms.iter().all(|ms| *ms >= limit_ms)
        })
    }

    pub(super) fn shift(&mut self, shift: Shift) {
        if let Some(pause) = &mut self.pause {
            pause.start.shift(shift);
        }
        if let Some(crawl) = &mut self.crawl {
            crawl.first.shift(shift);
            crawl.last.shift(shift);
        }
    }

    /// Notes that the mirror has stopped being live, so that the next ticks will be missing.
    pub(super) fn interrupt(&mut self) {
        self.interrupted_at = self.last_tick.take().or(self.interrupted_at);
        self.past_claims = None;
        self.run = None;
    }

    /// Follows the queue for one tick. If an item has left, the present pause ends and its length
    /// is learned. If an item is still due, the next pause begins.
    pub(super) fn update(
        &mut self,
        tick: &QueueTick<'_>,
        endings: &mut Endings,
        lessons: &mut Lessons,
    ) {
        // A short gap in the mirror does not interrupt a pause, because the counters show
        // afterwards whether an item left during the gap.
        let is_short = |at: &Timestamp| at.millis_until(tick.at) <= MAX_LAPSE_MS;
        let last_tick = self
            .last_tick
            .or(self.interrupted_at.take().filter(is_short));
        if let Some((pause, last_tick)) = self.pause.as_mut().zip(last_tick) {
            pause.watched_ms = pause
                .watched_ms
                .saturating_add(last_tick.millis_until(tick.at));
        }

        // If an action has removed the last item, the pause says nothing about the consumers.
        if tick.has_action && tick.departures == 0 && tick.due_since.is_none() {
            self.pause = None;
            self.crawl = None;
        }

        // The mirror may show that the last item has left before the counters do.
        if tick.departures > 0 || (self.pause.is_some() && tick.due_since.is_none()) {
            self.learn_pause(tick, endings, lessons);
            self.follow_crawl(tick);
            self.follow_run(tick);
            self.pause = None;
            self.last_departure = Some(tick.at);
        }
        if let Some(due_since) = tick.due_since {
            let pause = self.pause.get_or_insert(Pause {
                since: tick.at,
                watched_ms: 0,
                due_since,
                head: tick.head,
                start: tick.sample,
                had_long_claim: false,
            });

            let claimed_ms = tick
                .queue
                .taken_items
                .since
                .map(|since| since.max(pause.since).millis_until(tick.at));
            pause.had_long_claim |= claimed_ms >= Some(tick.thresholds.min_overdue_ms());
        }

        if tick.queue.taken_items.in_flight > Some(0) {
            self.last_claim = Some(tick.at);
        }
        self.learn_missed_claims(tick, endings, lessons);
        self.last_tick = Some(tick.at);
    }

    /// Adds the pause that ends now to the queue's baseline. If the backlog has grown during the
    /// pause, the pause counts as an example only once the consumers have caught up.
    fn learn_pause(&mut self, tick: &QueueTick<'_>, endings: &mut Endings, lessons: &mut Lessons) {
        let key = BaselineKey::of_queue(tick.path, Measure::Pause);
        let backlog = tick.sample.backlog;
        if lessons.get(tick.path).is_some() {
            lessons.update_baseline(&key, tick.at, |baseline| baseline.note_backlog(backlog));
        }

        // A pause is learned only if the console watched it from one departure to the next.
        // Otherwise it may have been an outage.
        let Some(previous) = self.last_tick.and(self.last_departure) else {
            let due_since = self.pause.map(|pause| pause.due_since).or(tick.due_since);
            let waited_ms = due_since.map_or(0, |since| since.millis_until(tick.at));
            self.skip_possible_batch(waited_ms, tick);
            return;
        };

        let pause = self.pause.filter(|pause| !pause.had_long_claim);
        let head = pause.map(|pause| pause.head).unwrap_or_default();
        let ended = Example {
            awaits_backlog: pause
                .map(|pause| pause.start.backlog)
                .filter(|earlier| *earlier < backlog),
            ..Example::new(self.pause_ms(), tick.at, head)
        };
        let uses = Uses {
            as_recent: self.shows_rhythm(previous, tick),
            as_example: pause.is_some(),
        };
        endings.learn(&key, ended, uses, tick.thresholds, lessons);
    }

    /// Decides whether the pause that ends now should count towards the usual length of pauses.
    /// Also sets the time from which the next short pause may count.
    fn shows_rhythm(&mut self, previous_departure: Timestamp, tick: &QueueTick<'_>) -> bool {
        let QueueTick { thresholds, at, .. } = *tick;
        let pause_ms = self.pause_ms();

        if pause_ms >= thresholds.min_overdue_ms() {
            self.skip_possible_batch(pause_ms, tick);
        } else if pause_ms < thresholds.long_pause_ms() {
            // An idle consumer takes a new item at once. Without claims, that says nothing about
            // how long a second item would have to wait.
            let was_idle = previous_departure.millis_until(at) >= thresholds.min_overdue_ms();
            if at < self.next_lesson || (was_idle && tick.queue.claims.is_none()) {
                return false;
            }

            // Short pauses are sampled at intervals, so that a few busy seconds cannot set the
            // usual time.
            self.next_lesson = Timestamp(at.0.saturating_add_unsigned(thresholds.long_pause_ms()));
        }
        true
    }

    /// Extends the [`Crawl`] if the pause that ends now was overdue. The crawl ends when the
    /// consumers have caught up, or have kept a quicker pace for as long as its last pause took.
    fn follow_crawl(&mut self, tick: &QueueTick<'_>) {
        let min_ms = tick.thresholds.min_overdue_ms();

        if let Some(pause) = self.pause.filter(|pause| pause.watched_ms >= min_ms) {
            self.crawl = Some(Crawl {
                first: self.crawl.map_or(pause.start, |crawl| crawl.first),
                last: tick.sample,
                pauses_ms: [
                    pause.watched_ms,
                    self.crawl.map_or(0, |crawl| crawl.pauses_ms[0]),
                ],
            });
        }
        self.crawl.take_if(|crawl| {
            tick.sample.backlog <= crawl.first.backlog
                || crawl.last.at.millis_until(tick.at) >= crawl.pauses_ms[0]
        });
    }

    /// Ignores the short pauses for a while. The items that have piled up may now leave in a batch,
    /// whose pace says nothing about the next pause.
    fn skip_possible_batch(&mut self, waited_ms: u64, tick: &QueueTick<'_>) {
        let max_ms = tick.thresholds.queue.saturating_mul(1_000);
        let batch_ms = waited_ms.saturating_mul(MAX_BATCH_FACTOR).min(max_ms);
        self.next_lesson = Timestamp(tick.at.0.saturating_add_unsigned(batch_ms));
    }

    /// Counts the items that have left since the last long pause, and begins a new [`Run`] after
    /// such a pause. The previous run was a batch if it had several items, took at most
    /// `MAX_BATCH_FACTOR` times as long as the pause after it, and chance cannot explain that
    /// pause.
    fn follow_run(&mut self, tick: &QueueTick<'_>) {
        let pause_ms = self.pause_ms();
        if pause_ms >= tick.thresholds.long_pause_ms() {
            let batch = self.run.filter(|run| {
                let run_ms = run.since.millis_until(tick.at).saturating_sub(pause_ms);
                let share = run_ms as f64 / run_ms.saturating_add(pause_ms) as f64;
                run.departures >= MIN_BATCH_ITEMS
                    && share.powf(run.departures.into()) <= MAX_BATCH_CHANCE
            });
            let interval_ms = batch.map(|batch| batch.since.millis_until(tick.at));
            self.run = Some(Run {
                since: tick.at,
                departures: 0,
                interval_ms: interval_ms.filter(|ms| ms / (MAX_BATCH_FACTOR + 1) <= pause_ms),
            });
        }

        if let Some(run) = &mut self.run {
            run.departures = run.departures.saturating_add(tick.departures);
        }
    }

    /// Learns from the claims that began and ended before the mirror could read them. They show
    /// only in the stat of their directory, and are added to the baseline with a length of 0 ms.
    fn learn_missed_claims(
        &mut self,
        tick: &QueueTick<'_>,
        endings: &mut Endings,
        lessons: &mut Lessons,
    ) {
        /// For this long after a claim was learned, a change in the counters may still be due to
        /// that same claim.
        const MIN_INTERVAL_MS: u64 = 5_000;

        let directory = tick
            .queue
            .claims
            .as_ref()
            .and_then(|claims| tick.tree.get(claims));
        let empty = directory.filter(|znode| znode.shows_children() && znode.child_count() == 0);
        let count = empty.map(|znode| znode.stat().children_created());
        let earlier = std::mem::replace(&mut self.past_claims, count);
        if tick.departures == 0 || earlier.is_none() || count <= earlier {
            return;
        }

        let recent = lessons.baseline(tick.path, Measure::Claim);
        if recent.is_none_or(|recent| recent.at.millis_until(tick.at) >= MIN_INTERVAL_MS) {
            let key = BaselineKey::of_queue(tick.path, Measure::Claim);
            let claim = Example::new(0, tick.at, Zxid(0));
            endings.learn(&key, claim, Uses::ALL, tick.thresholds, lessons);
        }
    }
}
