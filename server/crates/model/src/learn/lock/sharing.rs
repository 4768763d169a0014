//! Notices when a lock that looks like a mutex is *shared*, which means that it has several holders
//! at once. Some hand-written locks let readers hold together. kazurator 0.2.0 allows several
//! holders, but names its znodes like a Curator mutex.
//!
//! The main sign is an *overtaker*: a contender that leaves before the one ahead of it. If it has
//! done its work, it cannot have been waiting. But a client that gives up also leaves early, so the
//! two must be told apart. A try-lock stays only for a moment, and timeouts all last about equally
//! long. Both also watch a contender ahead of them, if they wait at all.
//!
//! Each sign raises or lowers a score, which decides whether the lock counts as shared.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zooscope_protocol::tree::lock::KindEvidence;
use zooscope_protocol::{Confidence, LockKind, Member, Timestamp, ZnodePath};

use super::LockStep;
use super::turns::{TurnEvent, TurnOutcome};
use crate::learn::lessons::Lessons;
use crate::learn::watch_analysis::{WaiterWatches, WatchedLock};
use crate::recognize::family_patterns::family_pattern;
use crate::recognize::holders::HolderRule;
use crate::recognize::recipes::DetectedLock;

/// One clear sign for or against sharing changes the score by this much.
const STEP: u8 = 8;
/// The lock may be shared from this score on, until the score has fallen to 0.
const MIN_SCORE: u8 = 3 * STEP;
const MAX_SCORE: u8 = 5 * STEP;

/// This many handovers in a row, with no contender leaving out of order, lower the score by one
/// `STEP`.
const MIN_ORDERLY: u8 = 16;

/// A contender that leaves sooner has only tried the lock.
const MIN_STAY_MS: u64 = 200;
const MAX_REMEMBERED: usize = 8;
const MAX_WAITERS: usize = 1_000;

/// The evidence on whether one supposed mutex has several holders at once.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Sharing {
    score: u8,
    /// The number of orderly handovers since the score last rose, or since such handovers last
    /// lowered it.
    orderly: u8,
    /// How long the last contenders that left out of order had stayed.
    overtakers_ms: Vec<u64>,
    /// For each recent holder, how long its znode existed, and how long it was first in line.
    turns_ms: Vec<[u64; 2]>,
    /// The waiters that watched a contender ahead of them in the last report, each with that
    /// contender.
    watches: Arc<BTreeMap<ZnodePath, ZnodePath>>,
    /// The time at which the servers were asked for the last report.
    reported: Timestamp,
    /// Whether the lock's waiters are known to set watches that the servers list. The waiters of
    /// other locks poll, or watch the list of children.
    has_watchers: bool,
    /// The *silent* waiters: they watched nothing in a report, although the waiters of this lock
    /// normally set watches.
    silent: BTreeSet<ZnodePath>,
    /// Whether any report has shown a silent waiter since the score was last 0.
    has_had_silent: bool,
    /// Whether a waiter has left during the present hold while it watched a contender ahead. That
    /// was a time-out.
    has_timeouts: bool,
    /// Whether a report has shown a silent waiter during the present hold. If so, the watches of
    /// other waiters prove little: a watch belongs to a session, and may be left over from an
    /// earlier attempt.
    has_silent_passers: bool,
}

impl Sharing {
    /// Updates the score for the contenders that left the lock in one change of the tree. A
    /// contender that finished its work before the one ahead of it raises the score. Timeouts and
    /// orderly handovers lower it.
    ///
    /// If the score shows that the lock has several holders at once, or no longer does, that is
    /// saved in `lessons` for the lock's whole family. `known` is the state before the change.
    /// Returns `None` if there is nothing to remember.
    pub(super) fn after(
        known: Option<&Self>,
        step: &LockStep<'_>,
        events: &[TurnEvent],
        lessons: &mut Lessons,
    ) -> Option<Self> {
        let Some(lock) = step.lock.or(step.old_lock) else {
            return known.cloned();
        };
        if !has_one_holder(lock) {
            return None;
        }

        // Only one contender that left out of order counts in each change, because the end of a
        // session removes the znodes of all its threads at once.
        let overtaker = events.iter().find_map(|event| match event {
            TurnEvent::Left {
                waiter,
                outcome: TurnOutcome::GaveUp,
                waited_ms,
            } => Some((waiter, *waited_ms)),
            _ => None,
        });
        if known.is_none() && overtaker.is_none() && is_of_library(lock) {
            return None;
        }

        let mut sharing = Self::resume(known, step.path, lessons);
        let earlier_score = sharing.score;
        if let Some((waiter, stay_ms)) = overtaker {
            sharing.observe_overtaker(waiter, stay_ms, step, lessons);
        }
        if !step.keeps_first_holder() {
            (sharing.has_timeouts, sharing.has_silent_passers) = (false, false);
            sharing.observe_handover(lock, step, lessons);
        }

        let tree = step.change.tree;
        sharing.silent.retain(|path| tree.get(path).is_some());
        if sharing.score != earlier_score {
            sharing.conclude(step.path, lock, lessons, step.change.at);
        }
        Some(sharing)
    }

    /// Updates the evidence from the watches that the servers have reported. A real waiter watches
    /// a contender ahead of it, so a waiter that watches nothing may be a holder.
    pub(super) fn with_report(
        known: Option<&Self>,
        watched: &WatchedLock<'_>,
        lessons: &mut Lessons,
    ) -> Option<Self> {
        let (path, lock, at) = (watched.directory.path, watched.lock, watched.watches.at);
        if !has_one_holder(lock) || known.is_some_and(|known| known.reported == at) {
            return known.cloned();
        }

        let WaiterWatches { ahead, silent } = watched.waiter_watches(MAX_WAITERS);
        let mut sharing = Self::resume(known, path, lessons);
        sharing.reported = at;
        sharing.has_watchers |=
            !ahead.is_empty() || is_of_library(lock) && lock.rule.watches_predecessor();

        if sharing.has_watchers && !silent.is_empty() {
            // The waiter of a mutex watches the contender right before it. With kazurator, the
            // third client watches the first one instead, and skips the silent second one.
            let is_skipped = |(waiter, watched_path): (&ZnodePath, &ZnodePath)| {
                let predecessor = watched.member(waiter).and_then(|waiter| waiter.waits_for);
                predecessor.is_some_and(|it| it != *watched_path && silent.contains(&it))
            };
            if is_of_library(lock) && ahead.iter().any(is_skipped) {
                sharing.raise();
                sharing.raise();
            }

            (sharing.has_had_silent, sharing.has_silent_passers) = (true, true);
            sharing.silent.extend(silent);
        }
        sharing.watches = Arc::new(ahead);

        if sharing.is_suspected() {
            sharing.conclude(path, lock, lessons, at);
        }
        Some(sharing)
    }

    /// Whether the turns suggest that the lock is shared. For the lock of a known library, the
    /// verdict also needs a waiter that watches nothing.
    pub(crate) fn is_suspected(&self) -> bool {
        self.score >= MIN_SCORE
    }

    /// The waiters that watched a contender ahead of them in the last report, each with that
    /// contender. Either may have left since.
    pub(crate) fn watches(&self) -> &BTreeMap<ZnodePath, ZnodePath> {
        &self.watches
    }

    /// Returns the known state, or starts from the saved verdict, for example after a restart.
    fn resume(known: Option<&Self>, path: &ZnodePath, lessons: &Lessons) -> Self {
        known.cloned().unwrap_or_else(|| {
            let is_shared = lessons.is_shared(path);
            Self {
                score: if is_shared { MAX_SCORE } else { 0 },
                has_had_silent: is_shared,
                ..Self::default()
            }
        })
    }

    /// Updates the score for a contender that left before the one ahead of it. Evidence from the
    /// watches takes precedence over the length of its stay.
    fn observe_overtaker(
        &mut self,
        waiter: &Member,
        stay_ms: u64,
        step: &LockStep<'_>,
        lessons: &Lessons,
    ) {
        let watched = self.watches.get(&waiter.path);
        let has_timed_out = watched.is_some_and(|path| step.change.tree.get(path).is_some());
        self.has_timeouts |= has_timed_out;
        let is_turn = self.is_ordinary_stay(stay_ms, step, lessons);

        // The cases are, in this order:
        //
        // 1. The contender it watched is still there, so it timed out. That speaks strongly against
        //    sharing, unless its watch may be left over from an earlier attempt.
        // 2. It stayed only for a moment, like a try-lock. That says little.
        // 3. It stayed as long as a normal turn, and some waiters watch nothing. So it has worked.
        // 4. It stayed too long for a turn, or as long as other overtakers. So it probably timed
        //    out.
        // 5. It stayed as long as a normal turn, and there are enough earlier overtakers to see
        //    that it was unlike a timeout. So it has probably worked.
        if has_timed_out {
            self.lower(if self.has_silent_passers { 0 } else { 2 * STEP });
        } else if stay_ms < MIN_STAY_MS {
            self.lower(STEP / 4);
        } else if is_turn && self.has_silent_passers {
            self.raise();
        } else if !is_turn || self.is_like_timeouts(stay_ms) {
            self.lower(STEP);
        } else if !self.has_timeouts && self.overtakers_ms.len() >= 2 {
            self.raise();
        }
        remember(&mut self.overtakers_ms, stay_ms);
    }

    /// Updates the score after the first contender has left. Contenders that keep leaving in their
    /// order slowly lower it.
    fn observe_handover(&mut self, lock: &DetectedLock, step: &LockStep<'_>, lessons: &Lessons) {
        let now = step.change.at;
        let Some(ended) = step.released.first().filter(|_| step.change.is_complete) else {
            return;
        };
        let stay_ms = ended.queued.millis_until(now);

        // If all holds are equally long, simultaneous holders never overtake each other. The only
        // sign of sharing is then a contender that finishes without ever having set a watch.
        if self.silent.contains(&ended.holder) && self.is_ordinary_stay(stay_ms, step, lessons) {
            self.raise();
        } else if !step.after.is_empty() {
            // Once the watches have shown that a library's lock is shared, only watches can lower
            // the score again.
            let is_confirmed = is_of_library(lock) && self.has_had_silent && self.is_suspected();
            if !is_confirmed || self.watches.contains_key(&ended.holder) {
                self.orderly = (self.orderly + 1) % MIN_ORDERLY;
                self.lower(if self.orderly == 0 { STEP } else { 0 });
            }
        }
        remember(&mut self.turns_ms, [stay_ms, ended.since.millis_until(now)]);
    }

    /// Whether a stay is short enough to have been a normal turn. A client that times out or is
    /// restarted behind a hung holder has stayed longer than any recent turn.
    fn is_ordinary_stay(&self, stay_ms: u64, step: &LockStep<'_>, lessons: &Lessons) -> bool {
        let longest_ms = self.turns_ms.iter().map(|[stay_ms, _]| *stay_ms).max();
        let max_ms = longest_ms
            .map(|ms| ms.saturating_mul(3) / 2)
            .unwrap_or_else(|| {
                let usual_ms = u64::from(lessons.usual_ms(step.path).unwrap_or(0));
                step.change.thresholds.min_overdue_ms().max(3 * usual_ms)
            });
        stay_ms <= max_ms
    }

    /// Whether a stay looks like a timeout, because other contenders left early after the same
    /// time. That does not count if the holders also work for exactly that long.
    fn is_like_timeouts(&self, stay_ms: u64) -> bool {
        let is_alike = |ms: &u64| ms.abs_diff(stay_ms) <= 50 + stay_ms / 50;
        let overtakers = self.overtakers_ms.iter().filter(|ms| is_alike(ms)).count();
        let turns = self.turns_ms.iter().filter(|it| it.iter().any(is_alike));

        let is_usual_work = turns.count() * 3 > self.turns_ms.len().max(3);
        overtakers > 0 && overtakers * 4 >= self.overtakers_ms.len() && !is_usual_work
    }

    fn raise(&mut self) {
        self.score = MAX_SCORE.min(self.score + STEP);
        self.orderly = 0;
    }

    fn lower(&mut self, points: u8) {
        self.score = self.score.saturating_sub(points);
    }

    /// Saves in `lessons` whether the lock's family is shared. While the score is between 0 and
    /// `MIN_SCORE`, the earlier verdict stays. The lock of a known library counts as shared only if
    /// one of its waiters has also been seen without a watch.
    fn conclude(
        &mut self,
        path: &ZnodePath,
        lock: &DetectedLock,
        lessons: &mut Lessons,
        at: Timestamp,
    ) {
        self.has_had_silent &= self.score > 0;
        let is_shared = match self.score {
            0 => false,
            MIN_SCORE.. if self.has_had_silent || !is_of_library(lock) => true,
            _ => return,
        };

        if is_shared != lessons.is_shared(path) {
            lessons.update(&family_pattern(path), at, |known| {
                known.is_shared = is_shared;
            });
        }
    }
}

/// Whether the lock is assumed to have a single holder only because of its layout. If a declaration
/// or a known application says so, the turns cannot overrule it.
pub(crate) fn has_one_holder(lock: &DetectedLock) -> bool {
    matches!(
        lock.rule,
        HolderRule::First { .. } | HolderRule::FirstOfLabel
    ) && lock.kind == LockKind::Mutex
        && lock.kind_evidence != KindEvidence::Declaration
        && lock.recipe.declared.is_none()
        && lock.recipe.application.is_none()
}

/// Changes the outcome of each contender that seemed to give up to `Unknown`. At a shared lock,
/// such a contender may have had its turn.
pub(super) fn doubt_give_ups(events: &mut [TurnEvent]) {
    for event in events {
        if let TurnEvent::Left { outcome, .. } | TurnEvent::Missed { outcome, .. } = event
            && *outcome == TurnOutcome::GaveUp
        {
            *outcome = TurnOutcome::Unknown;
        }
    }
}

/// Whether the znodes certainly have the layout of a known library, as opposed to a hand-written
/// lock.
fn is_of_library(lock: &DetectedLock) -> bool {
    lock.recipe.confidence == Confidence::Certain
}

fn remember<T>(recent: &mut Vec<T>, value: T) {
    if recent.len() == MAX_REMEMBERED {
        recent.remove(0);
    }
    recent.push(value);
}
