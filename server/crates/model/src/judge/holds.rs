//! Describes each hold of a lock as a [`Stall`]: how long it has lasted, whom it keeps waiting, and
//! how certain that is.

use zooscope_protocol::fact::limit::{Limit, LimitBasis, TimeLimit};
use zooscope_protocol::finding::holds::HoldDoubt;
use zooscope_protocol::{Member, Severity, Timestamp, ZnodePath};

use super::stall::{Past, Stall, Victims};
use crate::learn::baseline::BaselineKey;
use crate::learn::{MIN_WAIT_MS, Tenure};
use crate::recognize::family_patterns::family_pattern;
use crate::recognize::holders::HolderRule;
use crate::recognize::recipes::DetectedLock;
use crate::state::ClusterState;

const MAX_WAITERS: usize = 1_000;

/// A lock whose holds can be too long: its holders are expected to release it, and other clients
/// may wait for that.
#[derive(Clone, Copy)]
pub(crate) struct JudgedLock<'a> {
    state: &'a ClusterState,
    pub(super) path: &'a ZnodePath,
    pub(super) lock: &'a DetectedLock,
}

impl<'a> JudgedLock<'a> {
    /// Returns the lock at a path. `None` for an election, a lease, a barrier, a group, and a znode
    /// that is not known to be a lock.
    pub(crate) fn at(state: &'a ClusterState, path: &'a ZnodePath) -> Option<Self> {
        let lock = state.lock(path)?;
        let has_victims = lock.rule.shows_waiters() || lock.may_have_unseen_waiters();
        (has_victims && state.changes_hands(path, lock)).then_some(Self { state, path, lock })
    }

    /// Returns the time limit for the hold of `holder`. If that znode does not hold the lock, the
    /// limit is for the first holder, or at a free lock for a hold that begins now.
    pub(crate) fn limit(self, holder: Option<&ZnodePath>) -> TimeLimit {
        let tenure = self.tenure_of(holder).or(self.tenures().first());

        // If no client wants the lock at the moment, show the limit that applies as soon as one
        // does.
        let expected = match self.lock.rule.shows_waiters() {
            true => Victims::Waiting(0),
            false => Victims::Unknown,
        };

        let victims = tenure.and_then(|tenure| self.victims(tenure));
        let victims = victims.unwrap_or(expected);
        let limit_with = |victims| self.stall(tenure, victims).limit(&self.state.thresholds);
        let mut limit = limit_with(victims);

        // A single-znode lock can become critical as soon as the servers report a watcher, so show
        // that limit unless the servers hide their watches.
        let are_watches_hidden = self.state.observations.are_watches_hidden == Some(true);
        if !self.lock.rule.shows_waiters() && !are_watches_hidden {
            let critical_ms = limit_with(Victims::Waiting(0)).critical_ms;
            limit.critical_ms = critical_ms.map(|ms| ms.max(limit.warn_ms));
        }
        limit
    }

    pub(crate) fn tenures(self) -> &'a [Tenure] {
        self.state
            .observations
            .locks
            .track(self.path)
            .map_or(&[], |track| &track.tenures)
    }

    pub(super) fn tenure_of(self, holder: Option<&ZnodePath>) -> Option<&'a Tenure> {
        self.tenures()
            .iter()
            .find(|tenure| Some(&tenure.holder) == holder)
    }

    /// Describes a hold as a stall. Without a `tenure`, describes a hold that begins now.
    ///
    /// The hold is compared with the earlier holds that the console has seen, or else with a hold
    /// time that is estimated from the stat of the directory. The highest possible severity is
    /// lowered if the waiters may not really be blocked.
    pub(super) fn stall(self, tenure: Option<&Tenure>, victims: Victims) -> Stall {
        let Self { state, path, lock } = self;
        let since = tenure.map_or(state.at, |tenure| self.held_since(tenure));
        let key = match tenure {
            Some(tenure) => tenure.baseline_key(path, lock),
            None => BaselineKey::of_lock(path),
        };

        let mut past = Past::of(state, &key, since);
        let estimate = state.usual_hold(path).filter(|usual| usual.is_estimate);
        past.ordinary = past
            .ordinary
            .or(estimate.map(|usual| (usual.ms.into(), LimitBasis::Estimate)));

        // The backup server of Artemis 2.40 polls a Curator semaphore for as long as its primary is
        // healthy, so failed attempts at such a semaphore may come from a standby.
        let holds = state.lessons().holds(path);
        let may_have_standby = lock.rule == HolderRule::CuratorSemaphore
            && matches!(victims, Victims::TurnedAway(_))
            && !holds.is_some_and(|holds| holds.shows_lock(&state.thresholds));

        let is_unsure = state.may_be_election(path) || self.doubt().is_some();
        Stall {
            blocker: tenure.map(|tenure| tenure.holder.clone()),
            lasted_ms: since.millis_until(state.at),
            victims,
            past,
            stated_s: state.declarations().limit(path, Limit::Hold),
            ceiling: if may_have_standby {
                Severity::Info
            } else if is_unsure {
                Severity::Warn
            } else {
                Severity::Critical
            },
        }
    }

    /// Returns the time at which a holder acquired the lock, or an estimate of it.
    ///
    /// After a restart or a gap, the console knows only when the holder queued. The estimate
    /// assumes that the holder first waited in a line as long as the present one.
    pub(crate) fn held_since(self, tenure: &Tenure) -> Timestamp {
        let live_since = self.state.observations.acquisitions.live_since;
        let Some(live_since) = live_since.filter(|_| !tenure.seen) else {
            return tenure.since;
        };

        // The holder acquired the lock no later than when the console first saw it hold. A later
        // gap does not change that.
        let live_since = live_since.min(tenure.noticed.unwrap_or(live_since));
        let usual_ms = self.state.lessons().usual_ms(self.path).unwrap_or(0);
        let line_ms = u64::from(usual_ms) * u64::from(self.lock.counts.waiter_count);
        let waited_ms = line_ms.min(tenure.since.millis_until(live_since));
        Timestamp(tenure.since.0.saturating_add_unsigned(waited_ms))
    }

    /// Returns the reason to doubt that the holder blocks the other contenders, if there is one.
    ///
    /// The reasons are checked in this order: the path may not be a lock at all, the lock may admit
    /// several holders, or contenders with different labels may want different resources. Watches
    /// can dispel the last two.
    pub(crate) fn doubt(self) -> Option<HoldDoubt> {
        let track = self.state.observations.locks.track(self.path)?;
        if self.lock.is_guess(
            self.path,
            track.tenures.first().map(|tenure| &tenure.holder),
        ) {
            return Some(HoldDoubt::Guess);
        }

        // If a contender watches one ahead of it, the two exclude each other, whatever their turns
        // or labels suggest.
        let waiters = self.state.proven_waiters(self.path);
        if self.state.observations.may_be_shared(self.path) && waiters.is_empty() {
            return Some(HoldDoubt::Sharing);
        }
        let holder = track.tenures.first().map(|tenure| &tenure.holder);
        if waiters
            .iter()
            .any(|waiter| waiter.waits_for.as_ref() == holder)
        {
            return None;
        }

        // Contenders whose names have different prefixes (labels) may want different resources.
        // That doubt remains until the locks of this family are known to serve all labels in one
        // line.
        let labels = track.labels.as_ref()?;
        let known = self.state.lessons().get(&family_pattern(self.path));
        let has_one_line = known.is_some_and(|known| known.has_one_line);
        let is_undecided = labels.differ && (labels.is_overtaken || !has_one_line);
        (is_undecided || labels.has_other_line).then_some(HoldDoubt::Labels)
    }

    /// Returns the first [`MAX_WAITERS`] waiters, without those that want another resource than the
    /// holder has.
    pub(super) fn waiters_behind(self, tenure: &Tenure) -> Vec<Member> {
        let rule = self.lock.rule;
        let directory = self.state.directory(self.path);

        let mut waiters = directory
            .map(|directory| rule.waiters(&directory, MAX_WAITERS))
            .unwrap_or_default();
        waiters.retain(|waiter| rule.resource(&waiter.path) == rule.resource(&tenure.holder));
        waiters
    }

    /// Returns the clients that a hold keeps waiting, or `None` if no other client wants the lock.
    ///
    /// At a single-znode lock, only watches show waiters. At other locks, clients that are in line
    /// or have timed out count before clients that give up at once. If the lock may be shared, only
    /// the waiters that watches have proven count as waiting.
    pub(super) fn victims(self, tenure: &Tenure) -> Option<Victims> {
        let Self { state, path, lock } = self;
        let age_ms = |since: Timestamp| since.millis_until(state.at);
        if !lock.rule.shows_waiters() {
            // The wait of a watcher cannot be measured. Assume that it lost the race for the znode,
            // and so has waited for the whole hold.
            return Some(match state.lock_watchers(path).is_empty() {
                true => Victims::Unknown,
                false => Victims::Waiting(age_ms(tenure.since)),
            });
        }

        let track = state.observations.locks.track(path)?;
        let tried_since = track
            .attempts
            .as_ref()
            .and_then(|attempts| attempts.repeated_since());

        // A client that tries the lock without waiting is also in line for a moment. Where such
        // attempts recur, a contender must stay for a while to count as a waiter.
        let min_wait_ms = match tried_since {
            None => 0,
            Some(_) if state.may_be_election(path) => state.thresholds.min_overdue_ms(),
            Some(_) => MIN_WAIT_MS,
        };
        let first_waiter = match lock.rule {
            HolderRule::FirstOfLabel => self
                .waiters_behind(tenure)
                .first()
                .map(|waiter| waiter.created),
            _ => lock.counts.waiting_since,
        };
        let in_line = first_waiter
            .map(age_ms)
            .filter(|ms| *ms >= min_wait_ms && track.contended_ms(state.at) >= MIN_WAIT_MS);

        let timed_out = state.timeouts(path).map(|timeouts| age_ms(timeouts.since));
        let waiting = in_line.max(timed_out).map(Victims::Waiting);
        let victims = waiting.or(tried_since.map(age_ms).map(Victims::TurnedAway));
        if !state.observations.may_be_shared(path) {
            return victims;
        }

        // The other contenders may hold the lock too, unless their watches prove that they wait.
        let proven = state.proven_waiters(path).into_iter();
        let longest_ms = proven.map(|waiter| age_ms(waiter.created)).max();
        longest_ms
            .map(Victims::Waiting)
            .or(victims.and(Some(Victims::Unknown)))
    }
}
