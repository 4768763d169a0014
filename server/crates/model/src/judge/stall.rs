//! Decides when a hold of a lock, a claim of an item or a pause of a queue has lasted too long. All
//! three are described as a [`Stall`], and differ only in their victims.
//!
//! A stall is rated twice, and gets the lower of the two severities:
//!
//! - **By its length:** has it lasted much longer than is ordinary at this path? [`Stall::limit`]
//!   gives the times to compare with.
//! - **By its victims:** has another client or an item been kept waiting for long enough?
//!
//! Two sets of thresholds apply to locks. `Thresholds::waiting` says how long a client may wait.
//! The longer `Thresholds::held` says how long a lock may be held. It covers a waiter that has only
//! just arrived at a very old hold, and locks with neither a known past nor visible waiters.
//!
//! The *ordinary time* of a path is the longest duration that has occurred there repeatedly and has
//! ended by itself; see `learn::baseline`.

use zooscope_protocol::fact::limit::{LimitBasis, TimeLimit};
use zooscope_protocol::{Severity, Timestamp, ZnodePath};

use crate::learn::baseline::{Baseline, BaselineKey, Measure, OrdinaryTime, WARN_FACTOR};
use crate::state::ClusterState;
use crate::tree::thresholds::Thresholds;

/// A stall can become critical once it has lasted this multiple of the ordinary time.
const CRITICAL_FACTOR: u64 = 3;

/// A hold, a claim or a pause that has not ended yet.
#[derive(Debug, Clone)]
pub(crate) struct Stall {
    /// The znode of the holder or of the claim. `None` for a pause.
    pub(super) blocker: Option<ZnodePath>,
    pub(super) lasted_ms: u64,
    pub(super) victims: Victims,
    pub(super) past: Past,
    /// The limit in seconds, if a setting states one. It replaces the limit from the past and the
    /// thresholds.
    pub(super) stated_s: Option<u32>,
    /// The highest severity that the stall can get. It is below critical if there may be no real
    /// victims, as in a possible election.
    pub(super) ceiling: Severity,
}

/// The clients or items that a stall keeps waiting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Victims {
    /// Clients have been waiting for this many milliseconds.
    Waiting(u64),
    /// For this many milliseconds, clients have been trying the lock and giving up at once. Some
    /// applications elect their leader this way.
    TurnedAway(u64),
    /// The tree does not show whether any client waits. Either the lock is a single znode, whose
    /// waiters create no znodes. Or the lock may admit several holders at once, so the contenders
    /// that look like waiters may in fact hold it too.
    Unknown,
    /// Items wait behind a claimed item.
    Backlog,
    /// Items are due, but no consumer takes them.
    DueItems,
}

/// A summary of the earlier holds, claims or pauses at a path.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Past {
    /// Whether enough earlier durations are known to justify a limit below the default.
    pub(super) is_known: bool,
    /// The ordinary time in milliseconds, and where it comes from. `None` if no long duration is
    /// ordinary at this path.
    pub(super) ordinary: Option<(u64, LimitBasis)>,
    /// The time that replaces a shorter ordinary time, if the durations vary widely.
    spread_ms: Option<u64>,
}

#[derive(Debug, Clone)]
pub(super) struct Verdict {
    /// The severity is only an info while the stall is long but still within its limit.
    pub(super) severity: Severity,
    pub(super) blocker: Option<ZnodePath>,
    /// The ordinary time, if it is the reason why the stall is still within its limit.
    pub(super) ordinary_ms: Option<u64>,
}

/// The seconds that must pass before a stall is a warning or critical, however short the ordinary
/// time is.
#[derive(Debug, Clone, Copy)]
struct Minimum {
    warn_s: u64,
    /// `None` if the stall never becomes critical.
    critical_s: Option<u64>,
}

impl Past {
    /// Returns the past for a duration that begins at `since`.
    pub(super) fn of(state: &ClusterState, key: &BaselineKey, since: Timestamp) -> Self {
        Self::with_time(state, key, since, ordinary_time(state, key, since))
    }

    /// Like [`Self::of`], but uses `own` in place of the baseline's ordinary time.
    pub(super) fn with_time(
        state: &ClusterState,
        key: &BaselineKey,
        since: Timestamp,
        own: Option<OrdinaryTime>,
    ) -> Self {
        // No item leaves a queue while its consumers work on long items, so a pause may be as long
        // as an ordinary claim.
        let claims = (key.measure == Measure::Pause)
            .then(|| BaselineKey::of_queue(&key.path, Measure::Claim));
        let ordinary = own.max(claims.and_then(|claims| ordinary_time(state, &claims, since)));

        // A known past allows a warning earlier than the default. That is wrong if even the median
        // duration would be overdue then, and no ordinary time raises the limit yet. Such a past
        // therefore counts as unknown.
        let baseline = state.lessons().baseline(&key.path, key.measure);
        let is_known = baseline.and_then(Baseline::median_ms).is_some_and(|ms| {
            ordinary.is_some() || u64::from(ms) < state.thresholds.min_overdue_ms()
        });

        Self {
            is_known,
            ordinary: ordinary.map(|time| match time.is_scheduled {
                true => (time.ms, LimitBasis::TimeOfDay),
                false => (time.ms, LimitBasis::Ordinary),
            }),
            spread_ms: baseline.and_then(|baseline| baseline.spread_ms(key, state.at)),
        }
    }

    /// Returns the time of which the limits are multiples, and where it comes from.
    fn learned(&self) -> Option<(u64, LimitBasis)> {
        let spread = self.spread_ms.map(|ms| (ms, LimitBasis::Spread));
        spread
            .into_iter()
            .chain(self.ordinary)
            .max_by_key(|(ms, _)| *ms)
    }

    /// Returns a multiple of the ordinary time in milliseconds, or 0 if there is no ordinary time.
    fn ordinary_ms_times(&self, factor: u64) -> u64 {
        self.ordinary.map_or(0, |(ms, _)| ms.saturating_mul(factor))
    }
}

impl Stall {
    /// Returns the minimum times for this kind of victim. Without a known past or a stated limit,
    /// the longer defaults apply, unless clients are visibly waiting.
    fn minimum(&self, thresholds: &Thresholds) -> Minimum {
        let Thresholds { held, waiting, .. } = thresholds;
        let knows_what_to_expect = self.past.is_known || self.stated_s.is_some();

        let (warn_s, critical_s) = match (self.victims, knows_what_to_expect) {
            (Victims::Waiting(_), _) | (Victims::Backlog, true) => {
                (waiting.warn, Some(waiting.critical))
            }
            (Victims::TurnedAway(_) | Victims::Unknown, true) => (waiting.warn, None),
            (Victims::TurnedAway(_) | Victims::Unknown, false) => (held.warn, None),
            (Victims::Backlog, false) => (thresholds.taken, None),
            (Victims::DueItems, true) => (waiting.warn, Some(thresholds.queue)),
            (Victims::DueItems, false) => (thresholds.queue, None),
        };
        Minimum { warn_s, critical_s }
    }

    /// Returns the lengths at which the stall becomes a warning and critical, assuming that it has
    /// had victims from its start.
    ///
    /// A stated limit wins. Otherwise each length is a multiple of the learned time, but at least
    /// the minimum for the victims. The minimum comes first in both cases, because it decides
    /// whether the stall can become critical at all.
    pub(crate) fn limit(&self, thresholds: &Thresholds) -> TimeLimit {
        let mut minimum = self.minimum(thresholds);

        // A hold with waiters also counts once it reaches the thresholds for holds, which may be
        // configured lower than those for waits.
        if matches!(self.victims, Victims::Waiting(_)) {
            minimum.warn_s = minimum.warn_s.min(thresholds.held.warn);
            minimum.critical_s = minimum.critical_s.min(Some(thresholds.held.critical));
        }

        if self.ceiling != Severity::Critical {
            minimum.critical_s = None;
        }

        // A stall becomes critical at one and a half times a stated limit.
        if let Some(seconds) = self.stated_s.map(u64::from) {
            return TimeLimit {
                warn_ms: seconds * 1_000,
                critical_ms: minimum.critical_s.and(Some(seconds * 1_500)),
                basis: LimitBasis::Stated,
            };
        }

        let learned = self.past.learned();
        let learned_ms = learned.map_or(0, |(ms, _)| ms);
        let learned_warn_ms = learned_ms.saturating_mul(WARN_FACTOR);
        let learned_critical_ms = learned_ms.saturating_mul(CRITICAL_FACTOR);

        let warn_ms = minimum.warn_s.saturating_mul(1_000).max(learned_warn_ms);
        let critical_ms = minimum.critical_s.map(|seconds| {
            let minimum_ms = seconds.saturating_mul(1_000);
            minimum_ms.max(learned_critical_ms).max(warn_ms)
        });
        let basis = match learned {
            Some((_, basis)) if warn_ms == learned_warn_ms => basis,
            _ if self.past.is_known => LimitBasis::Minimum,
            _ => LimitBasis::Default,
        };

        TimeLimit {
            warn_ms,
            critical_ms,
            basis,
        }
    }

    pub(crate) fn is_overdue(&self, thresholds: &Thresholds) -> bool {
        self.lasted_ms >= self.limit(thresholds).warn_ms
    }

    /// Rates the stall by its length and by its victims, and returns the lower severity, capped by
    /// the ceiling.
    ///
    /// The victims alone decide whether there is a verdict. So a stall that keeps clients waiting
    /// for long is still an info while its length is ordinary.
    pub(super) fn judge(&self, thresholds: &Thresholds) -> Option<Verdict> {
        let limit = self.limit(thresholds);
        let by_length = severity(self.lasted_ms, limit.warn_ms, limit.critical_ms);

        // Beyond a stated limit, it does not matter how long the victims have waited.
        let by_victims = if self.stated_s.is_some() && by_length.is_some() {
            by_length
        } else {
            self.severity_by_victims(by_length, thresholds)
        };

        let is_ordinary =
            self.stated_s.is_none() && self.lasted_ms < self.past.ordinary_ms_times(WARN_FACTOR);
        Some(Verdict {
            severity: by_victims?
                .min(by_length.unwrap_or(Severity::Info))
                .min(self.ceiling),
            blocker: self.blocker.clone(),
            ordinary_ms: is_ordinary.then(|| self.past.ordinary_ms_times(1)),
        })
    }

    /// Rates how long the victims have been kept waiting. If that time is not measured, the length
    /// of the stall stands in for it.
    fn severity_by_victims(
        &self,
        by_length: Option<Severity>,
        thresholds: &Thresholds,
    ) -> Option<Severity> {
        let (Victims::Waiting(waited_ms) | Victims::TurnedAway(waited_ms)) = self.victims else {
            return by_length;
        };

        // The time that the victims spent behind earlier holders is not the fault of this one.
        let waited_s = waited_ms.min(self.lasted_ms) / 1_000;
        let minimum = self.minimum(thresholds);
        let by_wait = severity(waited_s, minimum.warn_s, minimum.critical_s);

        // As soon as a client waits, the whole hold counts. Against clients that give up at once,
        // only the time since they began to try counts.
        let held_s = match self.victims {
            Victims::Waiting(_) => self.lasted_ms / 1_000,
            _ => waited_s,
        };
        let by_hold = thresholds.held.severity(held_s);

        by_wait.max(by_hold)
    }
}

fn ordinary_time(
    state: &ClusterState,
    key: &BaselineKey,
    since: Timestamp,
) -> Option<OrdinaryTime> {
    let baseline = state.lessons().baseline(&key.path, key.measure)?;
    baseline.ordinary(key, since, state.at)
}

/// Compares a time with two limits in the same unit. Returns `None` below `warn`.
fn severity(time: u64, warn: u64, critical: Option<u64>) -> Option<Severity> {
    match critical {
        Some(critical) if time >= critical => Some(Severity::Critical),
        _ => (time >= warn).then_some(Severity::Warn),
    }
}
