//! Decides when and how fast the tree is searched for changes without an event. While the zxid stands still, it is not read.
//!
//! The zxids and the server's count of znodes raise [doubts](Doubt), and a [`Pass`] over the whole tree clears them. Meanwhile a short
//! search of the likeliest places usually finds the change first.

use std::collections::{BTreeSet, VecDeque};
use std::convert::Infallible;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until};
use zooscope_host::clock;
use zooscope_model::Tree;
use zooscope_protocol::{Timestamp, ZnodePath};

use super::pass::{Doubt, Pass, next_directory};
use super::poller::{Detail, Poller};
use crate::zookeeper::{Error, Progress, Read};

/// In znodes per second. At the slow rate, a million take 13 minutes and 20 seconds.
const FAST_RATE: f64 = 5_000.0;
const SLOW_RATE: f64 = 1_250.0;
/// With more transactions per second, the ensemble is busy. Some of them are then always unexplained, and the fast rate would never end.
const MAX_QUIET_RATE: f64 = 25.0;
/// A doubt is raised up to this long after its transaction, so a pass may start with the reads of this time at once.
const HEAD_START: Duration = Duration::from_secs(3);

const ZXID_INTERVAL: Duration = Duration::from_millis(250);
const COUNT_INTERVAL: Duration = Duration::from_secs(2);
/// A transaction between `srvr` and the next reply spoils a count.
const COUNT_ATTEMPTS: usize = 3;
/// The shortest time between the starts of two laps, unless the second has a stronger doubt.
const LAP_INTERVAL: Duration = Duration::from_secs(4);

/// How many of the newest events, and of the changes that polling has found, count as likely places.
const MAX_RECENT_PATHS: u32 = 200;
/// The pause after a search of the likely places, as a multiple of its time.
const SEARCH_PAUSE_FACTOR: u32 = 9;

#[derive(Debug)]
pub(super) struct TreePoller {
    poller: Poller,
    state: Mutex<State>,
    needs_search: Notify,
}

#[derive(Debug, Default)]
struct State {
    pass: Pass,
    /// The transactions up to here have raised their doubts.
    assessed: Progress,
    is_busy: bool,
    /// The newest changes that polling has found.
    found: VecDeque<ZnodePath>,
}

/// The cursor's way from the root to the last znode.
#[derive(Debug, Clone, Copy)]
struct Lap {
    started: Instant,
    started_at: Timestamp,
    /// The weakest doubt with which a part of it was read.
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
    /// The last count minus the growth that events have reported. Only a creation or deletion without an event changes it.
    offset: Option<i64>,
    /// Whether a transaction has followed that count, or the start of the scan, without raising a doubt.
    has_unchecked_writes: bool,
}

impl TreePoller {
    pub(super) fn new(poller: Poller) -> Self {
        let state = State {
            assessed: poller.reader.transactions.scan_start(),
            ..State::default()
        };

        Self {
            poller,
            state: Mutex::new(state),
            needs_search: Notify::new(),
        }
    }

    /// Polls until a request fails. `scans` gets times before which all changes have been found.
    pub(super) async fn run(self, scans: watch::Sender<Timestamp>) {
        let Err(error) = tokio::select! {
            result = self.assess_zxids() => result,
            result = self.assess_activity() => result,
            result = self.circle(&scans) => result,
            result = self.search_likely_places() => result,
        };
        self.poller.reader.dirty.set_incomplete(error);
    }

    fn raise(&self, doubt: Doubt) {
        self.state.lock().pass.raise(doubt);
        if doubt > Doubt::Written {
            self.needs_search.notify_one();
        }
    }

    /// Raises a doubt whenever the zxid has moved. It sends no requests, because the health probe gets a reply each second.
    async fn assess_zxids(&self) -> Result<Infallible, Error> {
        let reader = &self.poller.reader;
        let mut unexplained = 0;
        loop {
            let progress = reader.session.progress();
            reader.wait_for_events().await?;
            let seen = Instant::now();

            // The updater's reads explain zxids. They also add znodes to the tree, which the pass must not miss.
            sleep(ZXID_INTERVAL).await;
            while reader.dirty.unapplied_since().is_some_and(|at| at <= seen) {
                sleep(ZXID_INTERVAL).await;
            }
            if progress == self.state.lock().assessed {
                continue;
            }

            let count = reader.transactions.count_unexplained(progress);
            let is_explained = std::mem::replace(&mut unexplained, count) == count;
            // Without a recursive watch, the stat of one znode says nothing about the rest of a multi.
            self.raise(if is_explained && self.poller.has_recursive_watch {
                Doubt::Written
            } else {
                Doubt::Stats
            });
            self.state.lock().assessed = progress;
        }
    }

    /// Finds out whether the ensemble is busy, and whether explained transactions may have created or deleted private znodes.
    async fn assess_activity(&self) -> Result<Infallible, Error> {
        let reader = &self.poller.reader;
        let has_private_znodes = || self.poller.mirror.current().info.has_private_znodes;

        let mut check = CountCheck::default();
        let mut last_zxid = reader.transactions.scan_start().zxid;
        let mut last_round = Instant::now();
        let mut had_private_znodes = has_private_znodes();
        let mut is_first = true;
        let mut rounds = clock::ticks(COUNT_INTERVAL);
        loop {
            rounds.tick().await;

            let zxid = reader.session.last_zxid();
            let writes = zxid.0.abs_diff(last_zxid.0);
            let seconds = last_round.elapsed().max(COUNT_INTERVAL).as_secs_f64();
            let is_busy = writes as f64 > MAX_QUIET_RATE * seconds;
            (last_zxid, last_round) = (zxid, Instant::now());
            self.state.lock().is_busy = is_busy;

            // One transaction may delete a private znode and create another, which leaves the count as it is.
            let is_count_blind = std::mem::replace(&mut had_private_znodes, has_private_znodes())
                || had_private_znodes;
            check.has_unchecked_writes |= writes > 0;
            let needs_count = std::mem::take(&mut is_first) || check.has_unchecked_writes;
            if !needs_count || !self.poller.has_recursive_watch || self.is_lap_short() {
                continue;
            }

            let offset = if is_count_blind {
                None
            } else {
                self.count_offset().await?
            };
            check.has_unchecked_writes |= reader.session.last_zxid() != zxid;
            if check.is_doubtful(offset, is_busy && !is_count_blind) {
                self.raise(Doubt::Children);
            }
        }
    }

    /// The server's count of znodes minus the growth that events have reported, both after the same transaction.
    async fn count_offset(&self) -> Result<Option<i64>, Error> {
        let reader = &self.poller.reader;
        for _ in 0..COUNT_ATTEMPTS {
            let Some((zxid, znodes)) = reader.session.count_znodes().await else {
                return Ok(None);
            };

            // `srvr` takes no lock, so its count may include a part of the next transaction. A later reply would name that one.
            if self.poller.ask_progress().await?.zxid != zxid {
                continue;
            }

            reader.wait_for_events().await?;
            if let Some(growth) = reader.transactions.growth_at(zxid) {
                return Ok(Some(znodes.wrapping_sub(growth)));
            }
        }

        Ok(None)
    }

    /// Whether even a slow lap is over before the next may start.
    fn is_lap_short(&self) -> bool {
        let znodes = self.poller.mirror.current().tree.len();
        self.poller.reader.session.has_multi_read()
            && znodes as f64 <= SLOW_RATE * LAP_INTERVAL.as_secs_f64()
    }

    /// Moves the pass on while it has a doubt.
    async fn circle(&self, scans: &watch::Sender<Timestamp>) -> Result<Infallible, Error> {
        let clock = self.poller.mirror.clock();
        let mut lap: Option<Lap> = None;
        let mut confirmed = Instant::now();
        let (mut fast, mut slow) = (Pace::default(), Pace::default());
        loop {
            let started = Instant::now();
            let (doubt, is_at_root, is_busy) = {
                let state = self.state.lock();
                let pass = &state.pass;
                (pass.doubt(), pass.path().is_root(), state.is_busy)
            };

            let is_early = |doubt| is_at_root && lap.is_some_and(|lap| lap.delays(doubt, started));
            let Some(doubt) = doubt.filter(|doubt| !is_early(*doubt)) else {
                if doubt.is_none() && confirmed.elapsed() >= LAP_INTERVAL {
                    confirmed = started;
                    self.confirm_scan(scans).await?;
                }
                sleep(ZXID_INTERVAL).await;
                continue;
            };

            let mut current = lap.filter(|_| !is_at_root).unwrap_or(Lap {
                started,
                started_at: clock.now(),
                doubt,
            });
            current.doubt = current.doubt.min(doubt);
            lap = Some(current);

            let reads = self.take_batch(doubt);
            let cost = self
                .poller
                .check(&reads, |path| self.remember(path))
                .await?;
            if self.state.lock().pass.path().is_root() {
                scans.send_modify(|at| *at = current.started_at.max(*at));
            }

            let mut due = fast.add(started, reads.len(), FAST_RATE);
            if is_busy || doubt == Doubt::Written {
                due = due.max(slow.add(started, reads.len(), SLOW_RATE));
            }
            sleep_until(due.max(started + cost)).await;
        }
    }

    /// The last scan is as good as a new one while nothing is written. The request also ends a session whose server no longer answers.
    async fn confirm_scan(&self, scans: &watch::Sender<Timestamp>) -> Result<(), Error> {
        let asked_at = self.poller.mirror.clock().now();
        let progress = self.poller.ask_progress().await?;

        let state = self.state.lock();
        if progress == state.assessed && state.pass.doubt().is_none() {
            scans.send_replace(asked_at);
        }
        Ok(())
    }

    /// The next reads of the pass. They end with its lap or with its doubt.
    fn take_batch(&self, doubt: Doubt) -> Vec<Read> {
        let detail = match doubt {
            Doubt::Written | Doubt::Children => Detail::Children,
            Doubt::Stats => Detail::Stat,
        };

        // The cursor stays on a path until the next is requested, so it ends on the one that did not fit.
        let pass = &mut self.state.lock().pass;
        let mut is_first = true;
        let mut next_path = |tree: &Tree| {
            if std::mem::take(&mut is_first) {
                return Some(pass.path().clone());
            }

            pass.advance(tree);
            let continues = pass.doubt() == Some(doubt) && !pass.path().is_root();
            continues.then(|| pass.path().clone())
        };
        self.poller.next_batch(detail, &mut None, &mut next_path)
    }

    /// After a doubt, checks the znodes that have changed lately, and then all directories.
    async fn search_likely_places(&self) -> Result<Infallible, Error> {
        loop {
            self.needs_search.notified().await;
            if self.is_lap_short() {
                continue;
            }

            let mut recent = self.recent_paths();
            let mut directory = Some(ZnodePath::root());
            let next_path = |tree: &Tree| {
                recent.pop_first().or_else(|| {
                    let path = directory.take()?;
                    directory = next_directory(tree, &path);
                    Some(path)
                })
            };

            let started = Instant::now();
            let found = |path| self.remember(path);
            self.poller.check_all(SLOW_RATE, next_path, found).await?;
            sleep(LAP_INTERVAL.max(started.elapsed() * SEARCH_PAUSE_FACTOR)).await;
        }
    }

    /// Clients often set the ACL of a znode that they have just created, and write again where they have written before.
    fn recent_paths(&self) -> BTreeSet<ZnodePath> {
        let journal = self.poller.mirror.journal();
        let events = journal.latest(None, MAX_RECENT_PATHS, |_| true).events;

        let mut paths: BTreeSet<_> = events.into_iter().filter_map(|event| event.path).collect();
        paths.extend(self.state.lock().found.iter().cloned());
        paths
    }

    fn remember(&self, changed: ZnodePath) {
        let found = &mut self.state.lock().found;
        found.push_front(changed);
        found.truncate(MAX_RECENT_PATHS as usize);
    }
}

impl Lap {
    /// Whether the next lap must still wait.
    fn delays(self, doubt: Doubt, now: Instant) -> bool {
        doubt <= self.doubt && now < self.started + LAP_INTERVAL
    }
}

impl Pace {
    /// Returns when the next batch may start.
    fn add(&mut self, now: Instant, znodes: usize, znodes_per_second: f64) -> Instant {
        let earliest = now.checked_sub(HEAD_START).unwrap_or(now);
        let start = self.due.map_or(earliest, |due| due.max(earliest));
        *self
            .due
            .insert(start + Duration::from_secs_f64(znodes as f64 / znodes_per_second))
    }
}

impl CountCheck {
    /// Whether private znodes may have been created or deleted since the last count. `offset` is `None` if there is no new count.
    /// With `may_wait`, the next one decides then.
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
        let slow = duration_of_pass(1_100_000, SLOW_RATE);
        assert!((14 * 60..15 * 60).contains(&slow.as_secs()), "{slow:?}");

        let fast = duration_of_pass(100_000, FAST_RATE) + HEAD_START;
        assert_eq!(fast.as_secs_f64().round(), 20.0);
    }

    #[test]
    fn only_a_stronger_doubt_starts_the_next_lap_early() {
        let lap = Lap {
            started: Instant::now(),
            started_at: Timestamp(0),
            doubt: Doubt::Children,
        };

        assert!(lap.delays(Doubt::Children, lap.started));
        assert!(!lap.delays(Doubt::Stats, lap.started));
        assert!(!lap.delays(Doubt::Written, lap.started + LAP_INTERVAL));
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
