//! The one rule for "too long". Holds, claims and pauses differ only in their victims.

use zooscope_protocol::fact::limit::{LimitBasis, TimeLimit};
use zooscope_protocol::{Severity, Timestamp, ZnodePath};

use crate::learn::baseline::{Baseline, BaselineKey, Measure, OrdinaryTime, WARN_FACTOR};
use crate::state::ClusterState;
use crate::tree::thresholds::Thresholds;

/// A duration can be critical at this multiple of the ordinary time.
const CRITICAL_FACTOR: u64 = 3;

/// A hold, a claim or a pause that still lasts.
#[derive(Debug, Clone)]
pub(crate) struct Stall {
    /// The znode of the holder or of the claim. A pause has none.
    pub(super) blocker: Option<ZnodePath>,
    pub(super) lasted_ms: u64,
    pub(super) victims: Victims,
    pub(super) past: Past,
    /// The seconds that a setting allows. They replace the past and the thresholds.
    pub(super) stated_s: Option<u32>,
    /// Lower than critical if the victims may be none, as in a possible election.
    pub(super) ceiling: Severity,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Victims {
    /// Clients have waited for so many milliseconds.
    Waiting(u64),
    /// Clients have tried and given up at once for so many milliseconds. Some applications elect their leader this way.
    TurnedAway(u64),
    /// The tree does not show who waits: the lock is one znode, or its contenders may share it.
    Unknown,
    /// The items behind a claim.
    Backlog,
    /// The items that no consumer takes.
    DueItems,
}

/// What the earlier durations at a path say about this one.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Past {
    /// Whether there are enough of them for a limit below the default.
    pub(super) is_known: bool,
    /// In milliseconds. `None` if it is short.
    pub(super) ordinary: Option<(u64, LimitBasis)>,
}

#[derive(Debug, Clone)]
pub(super) struct Verdict {
    /// An info while the stall is long, but within its limit.
    pub(super) severity: Severity,
    pub(super) blocker: Option<ZnodePath>,
    /// The ordinary time, if that keeps it within its limit.
    pub(super) ordinary_ms: Option<u64>,
}

impl Past {
    /// Returns the past for a duration that begins at `since`.
    pub(super) fn of(state: &ClusterState, key: &BaselineKey, since: Timestamp) -> Self {
        Self::with_time(state, key, since, ordinary_time(state, key, since))
    }

    /// Like [`Self::of`], but with the given ordinary time in place of the one that the baseline has.
    pub(super) fn with_time(
        state: &ClusterState,
        key: &BaselineKey,
        since: Timestamp,
        own: Option<OrdinaryTime>,
    ) -> Self {
        // No item leaves while the consumers work on long ones.
        let claims = (key.measure == Measure::Pause)
            .then(|| BaselineKey::of_queue(&key.path, Measure::Claim));
        let ordinary = own.max(claims.and_then(|claims| ordinary_time(state, &claims, since)));

        // If the durations are usually overdue but none is an example, they do not justify the lowest limit.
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
        }
    }

    fn times(&self, factor: u64) -> u64 {
        self.ordinary.map_or(0, |(ms, _)| ms.saturating_mul(factor))
    }
}

impl Stall {
    /// For how many seconds the victims must suffer at least: until a warning, and until it is critical.
    fn minimum_s(&self, thresholds: &Thresholds) -> (u64, Option<u64>) {
        let Thresholds { held, waiting, .. } = thresholds;

        match (self.victims, self.past.is_known || self.stated_s.is_some()) {
            (Victims::Waiting(_), _) | (Victims::Backlog, true) => {
                (waiting.warn, Some(waiting.critical))
            }
            (Victims::TurnedAway(_) | Victims::Unknown, true) => (waiting.warn, None),
            (Victims::TurnedAway(_) | Victims::Unknown, false) => (held.warn, None),
            (Victims::Backlog, false) => (thresholds.taken, None),
            (Victims::DueItems, true) => (waiting.warn, Some(thresholds.queue)),
            (Victims::DueItems, false) => (thresholds.queue, None),
        }
    }

    /// When it becomes a warning and critical, if it has victims from its start.
    pub(crate) fn limit(&self, thresholds: &Thresholds) -> TimeLimit {
        let (mut warn_s, mut critical_s) = self.minimum_s(thresholds);
        if matches!(self.victims, Victims::Waiting(_)) {
            warn_s = warn_s.min(thresholds.held.warn);
            critical_s = critical_s.min(Some(thresholds.held.critical));
        }

        let critical_s = critical_s.filter(|_| self.ceiling == Severity::Critical);

        if let Some(seconds) = self.stated_s.map(u64::from) {
            return TimeLimit {
                warn_ms: seconds * 1_000,
                critical_ms: critical_s.and(Some(seconds * 1_500)),
                basis: LimitBasis::Stated,
            };
        }

        let limit_ms =
            |seconds: u64, factor| seconds.saturating_mul(1_000).max(self.past.times(factor));
        let warn_ms = limit_ms(warn_s, WARN_FACTOR);

        TimeLimit {
            warn_ms,
            critical_ms: critical_s.map(|seconds| limit_ms(seconds, CRITICAL_FACTOR).max(warn_ms)),
            basis: match self.past.ordinary {
                Some((_, basis)) if warn_ms == self.past.times(WARN_FACTOR) => basis,
                _ if self.past.is_known => LimitBasis::Minimum,
                _ => LimitBasis::Default,
            },
        }
    }

    pub(crate) fn is_overdue(&self, thresholds: &Thresholds) -> bool {
        self.lasted_ms >= self.limit(thresholds).warn_ms
    }

    /// The lower of two severities: by how unusual it is, and by how long its victims have suffered. `None` unless it is long.
    pub(super) fn judge(&self, thresholds: &Thresholds) -> Option<Verdict> {
        let limit = self.limit(thresholds);
        let by_length = severity(self.lasted_ms, (limit.warn_ms, limit.critical_ms));

        let seconds = |ms: u64| ms.min(self.lasted_ms) / 1_000;
        let suffered = |ms| severity(seconds(ms), self.minimum_s(thresholds));
        let by_victims = match self.victims {
            _ if self.stated_s.is_some() && by_length.is_some() => by_length,
            // A very long hold counts as soon as anybody waits.
            Victims::Waiting(ms) => suffered(ms).max(thresholds.held.severity(seconds(u64::MAX))),
            Victims::TurnedAway(ms) => suffered(ms).max(thresholds.held.severity(seconds(ms))),
            Victims::Unknown | Victims::Backlog | Victims::DueItems => by_length,
        };

        let is_ordinary = self.stated_s.is_none() && self.lasted_ms < self.past.times(WARN_FACTOR);
        Some(Verdict {
            severity: by_victims?
                .min(by_length.unwrap_or(Severity::Info))
                .min(self.ceiling),
            blocker: self.blocker.clone(),
            ordinary_ms: is_ordinary.then(|| self.past.times(1)),
        })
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

fn severity(time: u64, (warn, critical): (u64, Option<u64>)) -> Option<Severity> {
    match critical {
        Some(critical) if time >= critical => Some(Severity::Critical),
        _ => (time >= warn).then_some(Severity::Warn),
    }
}
