//! Decides when and how fast the tree is searched for changes that have sent no event, such as a
//! new ACL. Nothing is read while the zxid stays the same.
//!
//! Each new zxid raises a [`Doubt`], which says what kind of change may have been missed. So does a
//! count of znodes from the server that does not fit the events. A transaction is *explained* if
//! its zxid has appeared in an event or a stat, and then raises only the weakest doubt, provided
//! that the server has a recursive watch.
//!
//! A doubt starts two searches. A quick *sweep* checks the likeliest places: the znodes that have
//! changed lately, and all directories. A slow [`Pass`] checks every znode, and each of its trips
//! through the tree is a *lap*.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use tokio::time::Instant;
use zooscope_model::{Record, Znode, has_unique_name};
use zooscope_protocol::{ZnodePath, Zxid};

use super::backlog::Backlog;
use super::checks::{Checks, time_for};
use super::messages::{Lane, News, Request, Setup};
use super::pass::{Doubt, Pass, next_directory};
use super::step::Step;
use super::transactions::Transactions;
use crate::zookeeper::{Progress, ZnodeEvent};

/// The rate of the pass, in znodes per second, at which a million znodes take 56 minutes. It is low
/// because the pass never ends on a real ensemble: each new session is a transaction without an
/// event, and so raises a new doubt.
const LEAF_RATE: f64 = 300.0;
/// The rate of sweeps on a quiet ensemble, in znodes per second. The pass uses it too if there is
/// no recursive watch.
const FAST_RATE: f64 = 5_000.0;
/// Replaces [`FAST_RATE`] on a busy ensemble.
const SLOW_RATE: f64 = 1_250.0;
/// Above this many transactions per second, the ensemble counts as busy and is searched at the slow
/// rate. Some transactions of a busy ensemble are always unexplained, so a fast search would never
/// stop.
const MAX_QUIET_RATE: f64 = 25.0;
/// A pass may start with a burst of this much time's worth of reads. That makes up for the delay
/// between a transaction and the doubt that it raises.
const HEAD_START: Duration = Duration::from_secs(3);

/// How long a new zxid may wait for an event or a stat that explains it.
const ZXID_INTERVAL: Duration = Duration::from_millis(250);
/// How often the ensemble's activity is measured, and its znodes are counted if necessary.
const COUNT_INTERVAL: Duration = Duration::from_secs(2);
/// The shortest time between the starts of two laps through the tree. The second lap may start
/// sooner if it looks for more kinds of change than the first. Two sweeps are at least this far
/// apart too.
const LAP_INTERVAL: Duration = Duration::from_secs(4);

/// The length of each of the two lists that a sweep checks first: the paths of the newest events,
/// and the paths at which the search has last found changes.
const MAX_RECENT_PATHS: usize = 200;
/// The time from the start of one sweep to the next, as a multiple of the sweep's duration.
const SWEEP_INTERVAL_FACTOR: u32 = 10;

#[derive(Debug)]
pub(super) struct Search {
    transactions: Transactions,
    /// The server's progress up to which the transactions have been assessed, which means that
    /// their doubts have been raised.
    assessed: Progress,
    /// How many of the assessed transactions no event or stat accounts for.
    unexplained: u64,
    /// The progress that will be assessed next, and when it was first seen.
    unassessed: Option<(Progress, Instant)>,
    activity: Activity,
    count_check: CountCheck,
    sweeps: Sweeps,
    laps: Laps,
}

/// How active the ensemble was during the last [`COUNT_INTERVAL`].
#[derive(Debug)]
struct Activity {
    /// When the interval ended.
    at: Instant,
    zxid: Zxid,
    has_private_znodes: bool,
    is_busy: bool,
    is_first: bool,
}

/// After a doubt, a sweep checks the znodes that have changed lately, and then all directories.
#[derive(Debug, Default)]
struct Sweeps {
    /// The paths of the newest events. Clients often set the ACL of a znode that they have just
    /// created, and write again where they have written before.
    recent_events: VecDeque<ZnodePath>,
    recent_finds: VecDeque<ZnodePath>,
    /// The strongest doubt that was raised since the last sweep began.
    doubt: Option<Doubt>,
    last: Option<Sweep>,
}

#[derive(Debug)]
struct Sweep {
    started: Instant,
    /// How long the sweep has taken so far, but at least the time that its reads would take at the
    /// slow rate.
    duration: Duration,
    recent: VecDeque<ZnodePath>,
    /// The next directory to check, or `None` when the sweep has finished.
    directory: Option<ZnodePath>,
}

/// Sends the checks of the [`Pass`] for as long as a doubt is open.
#[derive(Debug, Default)]
struct Laps {
    pass: Pass,
    last: Option<Lap>,
    pace: Pace,
    /// The time last published as [`News::Searched`]. All changes before it have been found.
    searched: Option<Instant>,
}

/// One trip of the pass through the tree, from the root to the last znode.
#[derive(Debug, Clone, Copy)]
struct Lap {
    started: Instant,
    /// The weakest doubt that was in effect during any part of the lap.
    doubt: Doubt,
}

/// Spaces batches so that they keep a rate on average.
#[derive(Debug, Default)]
struct Pace {
    due: Option<Instant>,
}

/// Compares the server's count of znodes with the events.
#[derive(Debug, Default)]
struct CountCheck {
    /// The server's last count of znodes, minus the growth that events have reported. This value
    /// changes only if a znode is created or deleted without an event.
    offset: Option<i64>,
    /// Whether there have been transactions since the last count, or since the start of the scan,
    /// that may have changed private znodes and have not been checked yet.
    has_unchecked_writes: bool,
}

impl Search {
    pub(super) fn new(scan_start: Progress, now: Instant) -> Self {
        Self {
            transactions: Transactions::new(scan_start),
            assessed: scan_start,
            unexplained: 0,
            unassessed: None,
            activity: Activity {
                at: now,
                zxid: scan_start.zxid,
                has_private_znodes: false,
                is_busy: false,
                is_first: true,
            },
            count_check: CountCheck::default(),
            sweeps: Sweeps::default(),
            laps: Laps {
                searched: Some(now),
                ..Laps::default()
            },
        }
    }

    pub(super) fn note_event(&mut self, event: &ZnodeEvent, setup: &Setup) {
        self.transactions
            .record_event(event.kind, event.zxid, event.previous_zxid);
        if setup.mirrors(&event.path) {
            push_recent(&mut self.sweeps.recent_events, &event.path);
        }
    }

    pub(super) fn note_stats(&mut self, znodes: &[(ZnodePath, Option<Record>)]) {
        let records = znodes.iter().filter_map(|(_, record)| record.as_ref());
        for record in records.filter(|record| record.readable) {
            self.transactions.record_stat(&record.stat);
        }
    }

    /// Remembers the changed znodes that a sweep or the pass has found, so that the next sweeps
    /// check them first.
    pub(super) fn remember(&mut self, lane: Lane, changed: &[ZnodePath]) {
        if matches!(lane, Lane::Directories | Lane::Pass) {
            for path in changed {
                push_recent(&mut self.sweeps.recent_finds, path);
            }
        }
    }

    /// Returns the number of transactions that have sent no event with their zxid. That includes
    /// every transaction on servers before 3.9, and on servers without a recursive watch.
    pub(super) fn count_without_event(&mut self, step: &Step<'_>) -> u64 {
        self.transactions
            .count_without_event(step.connection.progress)
    }

    pub(super) fn advance(&mut self, backlog: &Backlog, step: &mut Step<'_>) {
        self.assess_zxids(backlog, step);
        self.assess_activity(backlog.has_private_znodes(), step);

        let is_busy = self.activity.is_busy;
        self.sweeps.advance(full_rate(is_busy), backlog, step);
        let unassessed_since = self.unassessed.map(|(_, seen)| seen);
        self.laps.advance(is_busy, unassessed_since, step);
    }

    fn raise(&mut self, doubt: Doubt) {
        self.laps.pass.raise(doubt);
        self.sweeps.doubt = self.sweeps.doubt.max(Some(doubt));
    }

    /// Raises a doubt whenever the zxid has moved. This needs no requests of its own, because the
    /// health probe gets a reply with the zxid every second.
    fn assess_zxids(&mut self, backlog: &Backlog, step: &mut Step<'_>) {
        // Wait for the pending updates first. Their stats may account for the new zxids, and they
        // add znodes to the tree that the pass must not miss.
        let is_ready = |(_, seen): &mut (Progress, Instant)| {
            step.is_due(*seen + ZXID_INTERVAL) && backlog.is_worked_off(*seen)
        };
        if let Some((progress, _)) = self.unassessed.take_if(is_ready) {
            let count = self.transactions.count_unexplained(progress);
            let is_explained = std::mem::replace(&mut self.unexplained, count) == count;

            // Without a recursive watch, even an explained zxid leaves every stat in doubt, because
            // one znode's stat says nothing about the rest of a multi.
            self.raise(if is_explained && step.setup.has_recursive_watch {
                Doubt::Written
            } else {
                Doubt::Stats
            });
            self.assessed = progress;
        }

        if self.unassessed.is_none() && step.connection.progress != self.assessed {
            self.unassessed = Some((step.connection.progress, step.now));
            step.is_due(step.now + ZXID_INTERVAL);
        }
    }

    /// Once per [`COUNT_INTERVAL`], finds out whether the ensemble is busy, and whether private
    /// znodes may have been created or deleted. Even a transaction with an event can do that as
    /// part of a multi, so the server's count of znodes is compared with the events.
    fn assess_activity(&mut self, has_private_znodes: bool, step: &mut Step<'_>) {
        let is_due = self.activity.is_first || step.is_due(self.activity.at + COUNT_INTERVAL);
        if !is_due || !step.may_send(Lane::Count) {
            return;
        }

        let zxid = step.connection.progress.zxid;
        let writes = zxid.0.abs_diff(self.activity.zxid.0);
        let seconds = (step.now - self.activity.at)
            .max(COUNT_INTERVAL)
            .as_secs_f64();
        let is_busy = writes as f64 > MAX_QUIET_RATE * seconds;
        let present = Activity {
            at: step.now,
            zxid,
            has_private_znodes,
            is_busy,
            is_first: false,
        };
        let earlier = std::mem::replace(&mut self.activity, present);

        self.count_check.has_unchecked_writes |= writes > 0;
        let needs_count = earlier.is_first || self.count_check.has_unchecked_writes;
        if !needs_count || !step.setup.has_recursive_watch || is_tree_small(step) {
            return;
        }

        // The count is useful only if there are no private znodes. Otherwise one transaction could
        // delete a private znode and create another, and leave the count unchanged.
        if !has_private_znodes && !earlier.has_private_znodes {
            step.send(Lane::Count, Request::Count);
        } else if self.count_check.is_doubtful(None, false) {
            self.raise(Doubt::Children);
        }
    }

    /// Raises a doubt if the server's count of znodes has changed by another amount than the events
    /// report. `count` is the server's last zxid and its number of znodes at that point.
    pub(super) fn compare_count(&mut self, count: Option<(Zxid, i64)>, step: &Step<'_>) {
        let offset = count.and_then(|(zxid, znodes)| {
            Some(znodes.wrapping_sub(self.transactions.growth_at(zxid)?))
        });

        self.count_check.has_unchecked_writes |=
            step.connection.progress.zxid != self.activity.zxid;
        if self.count_check.is_doubtful(offset, self.activity.is_busy) {
            self.raise(Doubt::Children);
        }
    }
}

/// Whether the slow rate covers the whole tree within [`LAP_INTERVAL`].
fn is_tree_small(step: &Step<'_>) -> bool {
    step.setup.has_multi_read && time_for(step.tree.len() as usize, SLOW_RATE) <= LAP_INTERVAL
}

fn full_rate(is_busy: bool) -> f64 {
    if is_busy { SLOW_RATE } else { FAST_RATE }
}

/// Returns the private znodes that a sweep should treat as directories. A private znode looks like
/// a leaf, but may hide a whole application. The list is empty without a recursive watch, because
/// the pass is then fast enough.
fn possible_directories(backlog: &Backlog, step: &Step<'_>) -> Vec<ZnodePath> {
    let mut paths = Vec::new();
    for parent in backlog
        .private_parents
        .iter()
        .filter(|_| step.setup.has_recursive_watch)
    {
        let children = step.tree.get(parent).into_iter().flat_map(Znode::children);
        let private =
            children.filter(|(_, child)| !child.readable() && child.stat().owner().is_none());

        let private = private.filter_map(|(name, _)| parent.child(name).ok());
        paths.extend(private.filter(|path| !has_unique_name(path)));
    }
    paths
}

fn push_recent(paths: &mut VecDeque<ZnodePath>, path: &ZnodePath) {
    paths.push_front(path.clone());
    paths.truncate(MAX_RECENT_PATHS);
}

impl Sweeps {
    /// Starts a sweep if one is due, and sends the next batch of the running sweep. `rate` is in
    /// znodes per second.
    fn advance(&mut self, rate: f64, backlog: &Backlog, step: &mut Step<'_>) {
        if self.is_due(rate, step) {
            let recent = self.recent_events.iter().chain(&self.recent_finds).cloned();
            let recent: BTreeSet<_> = recent.chain(possible_directories(backlog, step)).collect();

            self.doubt = None;
            self.last = Some(Sweep {
                started: step.now,
                duration: Duration::ZERO,
                recent: recent.into_iter().collect(),
                directory: Some(ZnodePath::root()),
            });
        }

        if let Some(sweep) = &mut self.last
            && sweep.directory.is_some()
            && step.may_send(Lane::Directories)
        {
            let mut checks = Checks::take(&mut sweep.recent, step);
            while sweep.recent.is_empty()
                && let Some(added) = sweep.directory.take_if(|path| checks.try_add(path, step))
            {
                sweep.directory = next_directory(&step.tree, &added);
            }

            let count = checks.send_paced(Lane::Directories, rate, step);
            sweep.duration =
                sweep.duration.max(step.now - sweep.started) + time_for(count, SLOW_RATE);
        }
    }

    /// Returns whether a new sweep should start. Without a recursive watch, the pass runs as fast
    /// as a sweep, so a small tree needs no sweeps at all.
    fn is_due(&self, rate: f64, step: &mut Step<'_>) -> bool {
        let has_fast_pass = !step.setup.has_recursive_watch;
        let Some(doubt) = self
            .doubt
            .filter(|_| !(has_fast_pass && is_tree_small(step)))
        else {
            return false;
        };
        let Some(last) = &self.last else {
            return true;
        };

        // Choose the time between the starts of two sweeps. `usual` keeps sweeps to a tenth of the
        // time, which is enough if the pass is fast too. Otherwise that could be too long with many
        // directories, so it is capped at the time that reading the whole tree at `rate` would
        // take. If nothing points to a hidden change, sweeps are as rare as a full read at the slow
        // rate.
        let znodes = step.tree.len() as usize;
        let usual = last.duration * SWEEP_INTERVAL_FACTOR;
        let interval = match doubt {
            _ if has_fast_pass => usual,
            Doubt::Written => time_for(znodes, SLOW_RATE),
            Doubt::Children | Doubt::Stats => usual.min(time_for(znodes, rate)),
        };
        last.directory.is_none() && step.is_due(last.started + interval.max(LAP_INTERVAL))
    }
}

impl Laps {
    /// Sends the next batch of the pass if it is due. `unassessed_since` is when the oldest
    /// transaction was seen that has not raised its doubt yet.
    fn advance(&mut self, is_busy: bool, unassessed_since: Option<Instant>, step: &mut Step<'_>) {
        if step.connection.is_waiting(Lane::Pass) {
            return;
        }
        self.report(unassessed_since.is_none(), step);

        let Some(doubt) = self.pass.doubt().filter(|_| step.may_send(Lane::Pass)) else {
            return;
        };
        // The cursor is at the root only between two laps. Continue the current lap, or start a new
        // one if that is due.
        match &mut self.last {
            Some(lap) if !self.pass.path().is_root() => lap.doubt = lap.doubt.min(doubt),
            Some(lap) if !step.is_due(lap.next_start(doubt)) => return,
            _ => {
                self.last = Some(Lap {
                    started: step.now,
                    doubt,
                });
            }
        }

        // With the weakest doubt, the tree has the changes of all assessed transactions. Otherwise
        // a leaf may have gained any number of private children, so its stat must come first.
        let mut checks = Checks::new(step);
        if doubt == Doubt::Written {
            checks.list_leaves(unassessed_since.unwrap_or(step.now));
        }
        self.fill(&mut checks, doubt, step);

        let count = checks.send(Lane::Pass, step);
        let rate = if step.setup.has_recursive_watch {
            LEAF_RATE
        } else {
            full_rate(is_busy)
        };
        let due = self.pace.add(step.now, count, rate);
        step.connection.space(Lane::Pass, due - step.now);
    }

    /// Publishes the time before which all changes have been found, which is the start of the last
    /// finished lap. While nothing is written, that time moves forward without a new lap.
    fn report(&mut self, is_assessed: bool, step: &mut Step<'_>) {
        let synced_at = step.connection.synced_at;
        let is_old = self
            .searched
            .is_none_or(|searched| synced_at >= searched + LAP_INTERVAL);
        let searched = match self.last {
            _ if is_assessed && is_old && self.pass.doubt().is_none() => synced_at,
            Some(lap) if self.pass.path().is_root() && Some(lap.started) > self.searched => {
                lap.started
            }
            _ => return,
        };

        self.searched = Some(searched);
        step.publish(News::Searched(searched));
    }

    /// Fills the next batch of checks. The batch ends early when the lap ends or the doubt is
    /// cleared.
    fn fill(&mut self, checks: &mut Checks, doubt: Doubt, step: &Step<'_>) {
        while checks.try_add(self.pass.path(), step) {
            self.pass.advance(&step.tree);
            if self.pass.doubt() != Some(doubt) || self.pass.path().is_root() {
                break;
            }
        }
    }
}

impl Lap {
    /// The earliest start of the next lap.
    fn next_start(self, doubt: Doubt) -> Instant {
        if doubt > self.doubt {
            self.started
        } else {
            self.started + LAP_INTERVAL
        }
    }
}

impl Pace {
    /// Accounts for a batch of this many znodes, and returns when the next batch may start.
    fn add(&mut self, now: Instant, znodes: usize, znodes_per_second: f64) -> Instant {
        let earliest = now.checked_sub(HEAD_START).unwrap_or(now);
        let start = self.due.map_or(earliest, |due| due.max(earliest));
        *self.due.insert(start + time_for(znodes, znodes_per_second))
    }
}

impl CountCheck {
    /// Returns whether private znodes may have been created or deleted since the last count. That
    /// is the case if there were writes, and the server's count has changed by another amount than
    /// the events report.
    ///
    /// `offset` is the new value of [`Self::offset`], or `None` if no count is available. Without a
    /// count, any write raises the doubt, unless `may_wait` leaves the decision to the next count.
    fn is_doubtful(&mut self, offset: Option<i64>, may_wait: bool) -> bool {
        if offset.is_none() && may_wait {
            return false;
        }

        let is_same = offset.is_some() && offset == self.offset;
        self.offset = offset;
        std::mem::take(&mut self.has_unchecked_writes) && !is_same
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How long a pass takes in batches of 100, if each reply takes 5 ms.
    fn duration_of_pass(znodes: usize, rate: f64) -> Duration {
        let start = Instant::now() + HEAD_START;
        let mut pace = Pace::default();
        let mut now = start;
        for _ in 0..znodes / 100 {
            now = pace.add(now, 100, rate).max(now + Duration::from_millis(5));
        }
        now - start
    }

    #[test]
    fn rates_keep_the_promised_times() {
        let leaves = duration_of_pass(1_000_000, LEAF_RATE);
        assert!((55 * 60..60 * 60).contains(&leaves.as_secs()), "{leaves:?}");

        let slow = duration_of_pass(1_100_000, SLOW_RATE);
        assert!((14 * 60..15 * 60).contains(&slow.as_secs()), "{slow:?}");

        let fast = duration_of_pass(100_000, FAST_RATE) + HEAD_START;
        assert_eq!(fast.as_secs_f64().round(), 20.0);
    }

    #[test]
    fn only_a_stronger_doubt_starts_the_next_lap_early() {
        let lap = Lap {
            started: Instant::now(),
            doubt: Doubt::Children,
        };

        assert_eq!(lap.next_start(Doubt::Children), lap.started + LAP_INTERVAL);
        assert_eq!(lap.next_start(Doubt::Stats), lap.started);
    }

    fn after_write(check: &mut CountCheck, offset: Option<i64>, may_wait: bool) -> bool {
        check.has_unchecked_writes = true;
        check.is_doubtful(offset, may_wait)
    }

    #[test]
    fn count_that_events_do_not_explain_is_doubtful() {
        let mut check = CountCheck::default();
        assert!(!check.is_doubtful(Some(9), false), "nothing was written");

        let doubts = [9, 10, 10].map(|offset| after_write(&mut check, Some(offset), false));
        assert_eq!(doubts, [false, true, false]);
    }

    #[test]
    fn missing_count_proves_nothing() {
        let mut check = CountCheck::default();
        assert!(after_write(&mut check, Some(9), false), "none to compare");

        assert!(!after_write(&mut check, None, true));
        assert!(check.is_doubtful(Some(10), true), "the later count decides");

        assert!(after_write(&mut check, None, false));
        assert!(after_write(&mut check, None, false));
    }
}
