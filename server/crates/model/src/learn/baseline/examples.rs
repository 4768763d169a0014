//! Keeps the long holds, claims or pauses of a path as examples. From them it computes the
//! *ordinary time*: the longest duration that has occurred repeatedly, and so is no sign of a
//! fault.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use zooscope_protocol::{SessionId, Timestamp, Zxid};

use super::schedule::{Slot, has_same_time_of_day, is_daily, is_punctual};
use super::{DAY_MS, HOUR_MS, MEMORY_MS, Measure, Sibling};

/// How long an example counts, unless it belongs to a schedule.
pub(super) const LIFETIME_MS: u64 = 3 * DAY_MS;
/// The maximum number of examples whose lengths lie between the same two powers of two. With a
/// limit for each length, frequent examples never displace rare and longer ones.
pub(super) const MAX_ALIKE: usize = 24;
/// The newest examples of each length are never displaced, because they renew the ordinary time.
const MIN_NEWEST: usize = 4;

/// A hold, a claim or a pause that has ended. A baseline keeps it if it is long enough to raise a
/// limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::learn) struct Example {
    pub(in crate::learn) since: Timestamp,
    pub(in crate::learn) ms: u64,
    /// The czxid of the holder, the claim or the first item. The console may learn only later that
    /// this znode was removed by force.
    pub(in crate::learn) czxid: Zxid,
    /// The session that must take another turn before this example counts. Until it does, the hold
    /// may have ended because an operator restarted a hung worker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::learn) awaits: Option<SessionId>,
    /// Whether the session in `awaits` was so young that it may belong to a job, which exits when
    /// it is done and so never takes the lock again. Such an example also counts if similar ones
    /// recur on a schedule.
    #[serde(skip_serializing_if = "is_default")]
    pub(in crate::learn) may_be_job: bool,
    /// For a pause, the number of items to which consumers must reduce the backlog before this
    /// example counts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::learn) awaits_backlog: Option<u32>,
    /// The lock that had this hold, if it belongs to a family.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::learn) sibling: Option<Sibling>,
    /// The start of the incident to which this example belongs. It is `None` if the duration was no
    /// surprise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::learn) incident: Option<Timestamp>,
    /// The start of an incident that has become ordinary, because it lasted a whole day.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::learn) lasting_change: Option<Timestamp>,
    /// For how long the path has been out of use since this example ended.
    #[serde(skip_serializing_if = "is_default")]
    pub(in crate::learn) idle_ms: u64,
}

/// The longest duration that has occurred repeatedly at a path, and so is no sign of a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OrdinaryTime {
    pub(crate) ms: u64,
    /// Whether the time applies only while a scheduled job is due.
    pub(crate) is_scheduled: bool,
}

impl Example {
    pub(in crate::learn) fn new(ms: u64, until: Timestamp, czxid: Zxid) -> Self {
        Self {
            since: Timestamp(until.0.saturating_sub_unsigned(ms)),
            ms,
            czxid,
            ..Self::default()
        }
    }

    pub(in crate::learn) fn until(&self) -> Timestamp {
        Timestamp(self.since.0.saturating_add_unsigned(self.ms))
    }

    /// Whether the clients have shown that they were slow and not hung, so that the example counts.
    pub(super) fn is_confirmed(&self) -> bool {
        self.awaits.is_none() && self.awaits_backlog.is_none()
    }

    /// Whether the example may count as one run of a scheduled job.
    fn may_keep_schedule(&self) -> bool {
        self.is_confirmed() || self.may_be_job
    }

    /// Whether the example is too old to count. Days on which the path was not used do not age an
    /// example of normal work, but they do age an example from an incident.
    pub(super) fn has_expired(&self, at: Timestamp) -> bool {
        let idle_ms = self.incident.map_or(self.idle_ms, |_| 0);
        self.until().millis_until(at).saturating_sub(idle_ms) >= LIFETIME_MS
    }

    fn shares_incident(&self, other: &Self) -> bool {
        self.incident.is_some() && self.incident == other.incident
    }

    /// Whether both examples come from the same incident, even if that incident has since become
    /// ordinary.
    pub(super) fn shares_origin(&self, other: &Self) -> bool {
        self.shares_incident(other)
            || self.lasting_change.is_some() && self.lasting_change == other.lasting_change
    }

    /// Whether two examples ran at the same time, as when one slow moment delays many holds. A
    /// small overlap is ignored, because the lag of the mirror makes successive holds overlap
    /// slightly.
    fn overlaps(&self, other: &Self) -> bool {
        let start = self.since.max(other.since);
        let shared_ms = start.millis_until(self.until().min(other.until()));
        shared_ms > self.ms.min(other.ms) / 10
    }
}

/// Adds an example to a list that has the longest first, and keeps the list within its bounds.
pub(super) fn insert(examples: &mut Vec<Example>, new: Example) {
    examples.retain(|old| old.since.millis_until(new.since) < MEMORY_MS);
    if let Some(index) = most_redundant(examples, new.ms) {
        examples.remove(index);
    }

    let index = examples.partition_point(|old| old.ms >= new.ms);
    examples.insert(index, new);
}

/// Chooses the example to drop when there are too many of about the length `ms`. Returns `None`
/// while there is still room.
///
/// The remaining examples should still show at which times of day such durations occur. So these
/// are dropped, in this order of preference:
///
/// 1. an example that is unconfirmed and cannot be a run of a scheduled job
/// 2. the example that overlaps the most others
/// 3. an example that repeats another one at the same time of the same day
/// 4. the oldest example at the most crowded time of day
fn most_redundant(examples: &[Example], ms: u64) -> Option<usize> {
    let mut alike: Vec<(usize, &Example)> = examples.iter().enumerate().collect();
    alike.retain(|(_, example)| example.ms.checked_ilog2() == ms.checked_ilog2());
    if alike.len() < MAX_ALIKE {
        return None;
    }

    alike.sort_by_key(|(_, example)| Reverse(example.until()));
    let (index, _) = alike[MIN_NEWEST..].iter().max_by_key(|(_, example)| {
        let others = alike.iter().map(|(_, other)| *other);
        let overlapping = others.clone().filter(|other| other.overlaps(example));
        let neighbours = others.filter(|other| has_same_time_of_day(other.since, example.since));
        let (earlier, later): (Vec<&Example>, Vec<_>) =
            neighbours.partition(|other| other.since < example.since);
        let is_repetition = earlier
            .iter()
            .any(|other| other.since.millis_until(example.since) < DAY_MS / 2);

        (
            !example.may_keep_schedule(),
            overlapping.count(),
            is_repetition,
            later.len(),
            Reverse(example.since),
        )
    })?;
    Some(*index)
}

/// Returns the ordinary time for a duration that begins at the time of `slot`. That is the length
/// of the second-longest applicable example, because a length must have occurred twice. Examples of
/// one incident, and those that overlap, count as one.
pub(super) fn ordinary_time(
    examples: &[Example],
    measure: Measure,
    slot: Slot,
) -> Option<OrdinaryTime> {
    // Above this length, an ordinary time needs three examples instead of two, so that two outages
    // cannot hide the next one for hours. The bound is lower for pauses, because the console cannot
    // tell whether a consumer resumed by itself or an operator repaired it.
    let max_by_two_ms = match measure {
        Measure::Pause => HOUR_MS / 12,
        Measure::Hold | Measure::Claim => HOUR_MS,
    };

    let mut longer: Vec<&Example> = Vec::new();
    for (example, time) in applicable(examples, slot) {
        if longer
            .iter()
            .any(|other| other.shares_incident(example) || other.overlaps(example))
        {
            continue;
        }

        let needed = if time.ms <= max_by_two_ms { 1 } else { 2 };
        if longer.len() >= needed {
            return Some(time);
        }
        longer.push(example);
    }
    None
}

/// Returns the examples that apply to a duration which begins in `slot`, the longest first. The
/// runs of a scheduled job apply only when that job is due. All other examples apply until they
/// expire.
pub(super) fn applicable(
    examples: &[Example],
    slot: Slot,
) -> impl Iterator<Item = (&Example, OrdinaryTime)> {
    examples.iter().filter_map(move |example| {
        let is_scheduled = is_run_of(example, examples, slot);
        let applies = is_scheduled
            || example.is_confirmed()
                && !example.has_expired(slot.time())
                && !has_own_schedule(example, examples);

        let time = OrdinaryTime {
            ms: example.ms,
            is_scheduled,
        };
        applies.then_some((example, time))
    })
}

/// Returns the examples that are at least half as long as `example` and could be runs of a
/// scheduled job. `examples` must be sorted with the longest first.
fn alike<'a>(example: &'a Example, examples: &'a [Example]) -> impl Iterator<Item = &'a Example> {
    let all = examples.iter();
    all.take_while(|other| other.ms >= example.ms / 2)
        .filter(|other| other.may_keep_schedule())
}

/// The starts of the examples that may be runs of the same job as this one.
fn possible_runs<'a>(
    example: &'a Example,
    examples: &'a [Example],
) -> impl Iterator<Item = Timestamp> {
    alike(example, examples)
        .map(|other| other.since)
        .filter(|since| has_same_time_of_day(*since, example.since))
}

/// Whether an example is a run of a scheduled job that is due in this slot.
fn is_run_of(example: &Example, examples: &[Example], slot: Slot) -> bool {
    let own_day = slot.day_of(example.since);
    if own_day == 0 || !example.may_keep_schedule() {
        return false;
    }

    let runs = possible_runs(example, examples).fold(0, |all, run| all | slot.day_of(run));
    slot.scheduled_runs(runs) & own_day != 0
}

/// Whether an example is a run of a scheduled job, so that it counts only when that job is due.
///
/// If long durations are frequent at all times of day, some of them fall on the same time of day by
/// chance. Taking those for a schedule would cost the path its ordinary time. So a daily job needs
/// a day with at most two other long durations, and a rarer job needs a week with at most one.
fn has_own_schedule(example: &Example, examples: &[Example]) -> bool {
    const PART_OF_DAY_MS: u64 = DAY_MS / 6;

    let Some(last_run) = possible_runs(example, examples).max() else {
        return false;
    };
    let slot = Slot::Last(last_run);
    let runs = possible_runs(example, examples)
        .filter(|run| is_punctual(*run, last_run))
        .fold(0, |all, run| all | slot.day_of(run));
    if slot.scheduled_runs(runs) & slot.day_of(example.since) == 0 {
        return false;
    }

    // Count the similar durations at other times of day in the preceding days. Those within the
    // same four hours count as one, and so do those of one incident.
    let (days, max_others) = if is_daily(runs) { (1, 2) } else { (6, 1) };
    let others: BTreeSet<u64> = alike(example, examples)
        .filter(|other| other.since < example.since)
        .filter(|other| other.since.millis_until(example.since) < days * DAY_MS)
        .filter(|other| !has_same_time_of_day(other.since, example.since))
        .map(|other| {
            other
                .incident
                .unwrap_or(other.since)
                .millis_until(example.since)
                / PART_OF_DAY_MS
        })
        .collect();
    others.len() <= max_others
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
