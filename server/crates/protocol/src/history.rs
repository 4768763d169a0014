//! The recorded past: holders, waiters and incidents.

pub mod backlog;
pub mod client;
pub mod contention;
pub mod event;
pub mod item_history;
pub mod problem;
pub mod queue;

use serde::{Deserialize, Serialize};

use crate::access::redact::{Reader, Redact};
use crate::cluster::ensemble::EnsembleMark;
use crate::fact::Statement;
use crate::fact::gap::{GapCause, KeptHolds};
use crate::fact::limit::Lesson;
use crate::history::event::{ContenderEnd, EventNote};
use crate::text::duration::{Bound, Elapsed};
use crate::tree::location::Location;
use crate::{Event, Finding, LockMode, SessionId, Timestamp, ZnodePath};

/// The direction in which to search for the nearest change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    Next,
    Previous,
}

/// The time that the recording covers.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RecordedPeriod {
    /// The start of the recording, including times that were lost in an upgrade. `None` before
    /// anything was recorded.
    pub since: Option<Timestamp>,
    /// The time from which the recording has every hold. It equals `since`, unless the short holds
    /// of older periods were removed to save space, or older periods were lost in an upgrade.
    pub full_since: Option<Timestamp>,
    /// The periods from which short holds were removed to save space, the oldest first.
    pub thinned: Vec<ThinnedPeriod>,
    /// How far back the recording is expected to reach. `None` in the console's first minutes, if
    /// history is turned off, and for a data directory.
    pub forecast: Option<RecordingForecast>,
    /// The size of the recording on disk.
    pub bytes: u64,
    /// The number of revisions that were not recorded, because the disk was too slow.
    pub dropped: u64,
    /// The periods without a recording, the oldest first.
    pub gaps: Vec<RecordingGap>,
}

/// A forecast of how much time the recording will cover. It uses the growth rate of the last 24
/// hours, or since the console started if that is shorter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RecordingForecast {
    /// The daily growth of the recording, before any holds are removed to save space.
    pub bytes_per_day: u64,
    /// The configured limit.
    pub max_bytes: u64,
    /// How long the recording keeps every hold. This can later shrink to a day, to make room for
    /// the older holds during which another client waited.
    pub full_detail_ms: u64,
    /// How long the recording keeps at least the long holds. `None` until the console has removed
    /// enough short holds to estimate how much space that saves.
    pub reach_ms: Option<u64>,
}

/// A period whose short holds were removed to save space. A lock without a recorded holder may
/// still have been held.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ThinnedPeriod {
    pub since: Timestamp,
    pub until: Timestamp,
    pub kept: KeptHolds,
}

impl ThinnedPeriod {
    /// Returns whether `at` is in the period, which includes `since` and excludes `until`.
    pub fn contains(&self, at: Timestamp) -> bool {
        (self.since..self.until).contains(&at)
    }
}

/// A time without a recording.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RecordingGap {
    /// The start of the gap, which is when ZooKeeper last answered.
    pub since: Timestamp,
    /// The end of the gap. `None` if the gap continues.
    pub until: Option<Timestamp>,
    pub cause: Statement<GapCause>,
}

impl Redact for RecordingGap {
    fn redact(&mut self, reader: &dyn Reader) {
        self.cause.redact(reader);
    }
}

impl RecordingGap {
    /// Returns whether `at` is in the gap, which includes `since` and excludes `until`.
    pub fn contains(&self, at: Timestamp) -> bool {
        self.since <= at && self.until.is_none_or(|until| at < until)
    }
}

/// The earliest and latest possible time of a change that happened during a gap in the recording.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TimeBounds {
    pub after: Timestamp,
    /// The latest possible time. `None` if the gap continues.
    pub before: Option<Timestamp>,
}

impl TimeBounds {
    /// Returns when a change can really have happened, given that the console noticed it at `at`.
    /// If `at` is inside a gap or at its end, the change happened at some time during that gap.
    /// Otherwise `at` is exact, and the result is `None`.
    ///
    /// `gaps` must be sorted and must not overlap. Adjacent gaps count as one.
    pub fn of_change(at: Timestamp, gaps: &[RecordingGap]) -> Option<Self> {
        let mut runs = gaps.chunk_by(|earlier, later| earlier.until == Some(later.since));
        runs.find_map(|run| {
            let after = run.first()?.since;
            let before = run.last()?.until;
            (after < at && before.is_none_or(|before| at <= before))
                .then_some(Self { after, before })
        })
    }

    /// Returns a text such as `between 14:21:05 and 14:31:20`. `time` formats each bound.
    pub fn text(self, time: impl Fn(Timestamp) -> String) -> String {
        match self.before {
            Some(before) => format!("between {} and {}", time(self.after), time(before)),
            None => format!("after {}", time(self.after)),
        }
    }
}

/// The result of stepping to the next or previous change in the recording.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HistoryStep {
    /// The time of the next or previous change. `None` if there is no other change.
    pub at: Option<Timestamp>,
}

/// The changes of locks that are nearest to a moment.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NearbyChanges {
    /// The changes up to and including the moment, the oldest first.
    pub before: Vec<LockChange>,
    /// The changes after the moment, the oldest first.
    pub after: Vec<LockChange>,
}

/// A client started or stopped waiting for a lock, or holding it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LockChange {
    pub at: Timestamp,
    /// Set if the change happened during a gap in the recording. `at` is then when the console
    /// noticed it.
    pub between: Option<TimeBounds>,
    pub lock: ZnodePath,
    pub note: Statement<EventNote>,
}

/// The holders and waiters of a lock, or the consumers of a queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LockTimeline {
    pub path: ZnodePath,
    /// Whether the contenders are the claims of a queue. The name of a claim contains the name of
    /// its item.
    #[serde(default)]
    pub is_queue: bool,
    /// The start of the range.
    pub from: Timestamp,
    /// The end of the range.
    pub to: Timestamp,
    /// The contenders that were present in the range, in the order in which they joined.
    pub contenders: Vec<RecordedContender>,
    /// The number of contenders that are omitted because of the limit. Those that were present for
    /// the shortest time are omitted first.
    pub left_out: u32,
    /// Set if the range has too many holds and waits to read one by one. `contenders` then covers
    /// only the time after this moment. The figures for the whole range come from totals that the
    /// console has stored for each interval.
    #[serde(default)]
    pub contenders_since: Option<Timestamp>,
    /// The gaps in the range.
    pub gaps: Vec<RecordingGap>,
    /// The parts of the range that lack short holds, the oldest first.
    pub thinned: Vec<ThinnedPeriod>,
    /// The hold and wait times in the range. Holds and waits that ended in one of the `thinned`
    /// periods are not included.
    pub durations: LockDurations,
    /// Acquisitions over time.
    pub throughput: LockThroughput,
    /// The configured threshold for a long wait.
    pub long_wait_ms: Option<u64>,
    /// The elections and outages of ZooKeeper in the range, the oldest first.
    pub marks: Vec<EnsembleMark>,
}

/// A contender of a lock, from its arrival to its end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RecordedContender {
    /// The name of its znode.
    pub name: String,
    /// The mode in which the contender held the lock.
    pub mode: LockMode,
    /// The session that owned the contender's znode.
    pub session: Option<SessionId>,
    /// The client's name, from the data that its library writes, or else the name of its pod or
    /// host.
    pub identity: Option<String>,
    /// The address of the client, if a server reported it.
    pub client: Option<String>,
    /// The client's pod or host at that time, if a look-up has found one.
    pub location: Option<Box<Location>>,
    pub joined: Timestamp,
    /// When the contender acquired the lock. `None` if it never did.
    pub acquired: Option<Timestamp>,
    /// When the contender left. `None` if it is still there.
    pub ended: Option<Timestamp>,
    /// Why the contender left, if that is known.
    pub end: Option<ContenderEnd>,
    /// Whether the console saw the contender arrive and, if it got the lock, acquire it. If not,
    /// the times are when the console first noticed each step, except that a waiter's `joined` is
    /// the creation time of its znode.
    pub observed: bool,
    /// Set if the lock was acquired during a gap in the recording, so that `acquired` is not exact.
    pub acquired_between: Option<TimeBounds>,
    /// Set if the contender left during a gap in the recording, so that `ended` is not exact. A
    /// waiter may have held the lock during that gap.
    pub ended_between: Option<TimeBounds>,
}

impl RecordedContender {
    /// Returns when the contender left, or the start of the gap during which it left. Returns
    /// `None` if it is still there.
    pub fn present_until(&self) -> Option<Timestamp> {
        self.ended_between.map(|bounds| bounds.after).or(self.ended)
    }

    /// Returns when the wait ended, or the start of the gap during which it ended. Returns `None`
    /// if the contender still waits.
    pub fn waited_until(&self) -> Option<Timestamp> {
        let acquired = self.acquired_between.map(|bounds| bounds.after);
        acquired.or(self.acquired).or(self.present_until())
    }

    /// Returns whether the wait from `joined` to [`Self::waited_until`] is exact or only a bound.
    pub fn wait_bound(&self) -> Bound {
        match self.acquired {
            Some(_) if self.observed && self.acquired_between.is_none() => Bound::Exact,
            None if self.observed && self.ended_between.is_none() => Bound::Exact,
            _ => Bound::AtLeast,
        }
    }

    /// Returns whether the hold from `acquired` to [`Self::present_until`] is exact or only a
    /// bound.
    pub fn hold_bound(&self) -> Bound {
        match self.observed && self.acquired_between.or(self.ended_between).is_none() {
            true => Bound::Exact,
            false => Bound::AtLeast,
        }
    }
}

/// The acquisitions of a lock in up to about 120 columns of time.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LockThroughput {
    /// The start of the first column. It is a multiple of `column_ms`, so it may be before the
    /// range.
    pub from: Timestamp,
    /// The width of a column, in whole seconds.
    pub column_ms: u64,
    /// The acquisitions in each column, counted like the `rate` of a lock. In a gap or a thinned
    /// period, 0 means unknown.
    pub acquisitions: Vec<u64>,
    /// The number of contenders that gave up in each column.
    pub failed_attempts: Vec<u64>,
    /// How many of the `failed_attempts` in each column have no entry in the timeline's
    /// `contenders`, for example because they came and went before the console could read them.
    #[serde(default)]
    pub unrecorded_failures: Vec<u64>,
}

/// How long a lock was held and waited for. Every hold and wait that overlaps the range counts. If
/// it continues past the range, or the console missed its start or end, only its known duration
/// counts.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LockDurations {
    /// The acquisitions that were recorded.
    pub acquisitions: u64,
    /// The number of contenders that came and went before the console could read them. The stat of
    /// the lock's directory reveals them, because it counts created and deleted children. Each
    /// either held the lock briefly or gave up; for a semaphore, leases are counted. Gaps in the
    /// recording are not included. `None` if the lock is a single znode, which has no such
    /// directory.
    pub missed: Option<u64>,
    /// The hold times, from acquisition to the end of the hold.
    pub held: Option<Percentiles>,
    /// From arrival to acquisition, or until the client gave up. `None` for a lock of one znode,
    /// whose waiters cannot be seen.
    pub waited: Option<Percentiles>,
    /// The handover times: from the end of one hold to the next acquisition, while others waited.
    pub hand_over: Option<Percentiles>,
    /// The number of holds by duration, in eight buckets for each power of ten. Bucket `i` begins
    /// at 10^(i/8) ms. Durations of 0 ms are in the first. The list ends with the last bucket that
    /// is not empty.
    pub held_histogram: Vec<u32>,
    /// The number of waits, in the same buckets.
    pub waited_histogram: Vec<u32>,
}

/// How often the locks of a family were acquired, and how long they were held and awaited. A family
/// consists of sibling locks whose names differ only in a number or an id. The statistics are kept
/// for 14 days, and include the short holds that were removed from the recording to save space.
///
/// A hold or wait counts when it ends, if the console saw its start. Percentiles are within 4 % of
/// the true value, and maxima are exact.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FamilyStatistics {
    /// The pattern of the family, or the path of a lock whose name has no number or id.
    pub pattern: ZnodePath,
    /// The start of the range. The statistics are stored as totals for fixed intervals, so the
    /// requested range is widened to whole intervals.
    pub from: Timestamp,
    /// The end of the range, which is never in the future.
    pub to: Timestamp,
    /// How much of the range the console has recorded. If this is 0, all values are unknown. It is
    /// also 0 if the policy may hide some of the family's locks from the caller.
    pub recorded_ms: u64,
    /// The number of acquisitions. It is counted like the `rate` of a lock, so it includes holds
    /// that were too short to record.
    pub acquisitions: u64,
    /// The hold times, from acquisition to the end of the hold.
    pub held: Option<Percentiles>,
    /// From arrival to acquisition, or until the client gave up.
    pub waited: Option<Percentiles>,
    /// The number of holds by duration, in the buckets of [`LockDurations`].
    pub held_histogram: Vec<u32>,
    pub waited_histogram: Vec<u32>,
    /// Whether holds may be missing, because too many locks were in use at once to store each of
    /// them.
    pub is_partial: bool,
}

/// The position of a duration on the logarithmic scale of the histograms of [`LockDurations`]. Its
/// whole part is the bucket.
pub fn histogram_position(millis: u64) -> f64 {
    const BUCKETS_PER_DECADE: f64 = 8.0;

    (millis.max(1) as f64).log10() * BUCKETS_PER_DECADE
}

/// Percentiles of durations, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Percentiles {
    /// The median.
    pub p50_ms: u64,
    /// The 95th percentile.
    pub p95_ms: u64,
    /// The 99th percentile.
    pub p99_ms: u64,
    /// The longest duration.
    pub max_ms: u64,
    /// Percentiles at or above this duration are only lower bounds, because the hold or wait still
    /// lasts or was only partly observed.
    pub lower_bounds_from_ms: Option<u64>,
}

/// The grouping of the rows in a [`ContentionMap`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(strum::Display)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum ContentionBy {
    #[default]
    Lock,
    /// The clients that waited, by name, or else by host.
    Client,
    /// The sessions that waited.
    Session,
    /// The clients that held a lock while others waited.
    Holder,
}

/// How long clients were blocked and how often they acquired locks, as a table. Each row is a lock,
/// a client or a session, and each column is an interval of time, between a second and an hour
/// wide.
///
/// For each interval, the console stores only a limited number of locks and clients by name, and
/// prefers those with the longest waits. The other waits count only towards the totals, and towards
/// the family of their lock. A family consists of sibling locks whose names differ only in a number
/// or an id.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ContentionMap {
    /// The start of the first column.
    pub from: Timestamp,
    /// The end of the last column.
    pub to: Timestamp,
    /// The width of a column.
    pub column_ms: u64,
    /// How much of each column the console has recorded. Divide by this value for a mean or a rate.
    /// If it is 0, the column is unknown.
    pub recorded_ms: Vec<u64>,
    /// The sum of all waits in each column, in milliseconds, also of rows that are left out.
    pub total: Vec<u64>,
    /// The part of `total` that is in none of the `rows`.
    #[serde(default)]
    pub others: Vec<u64>,
    /// The acquisitions in each column, counted like the `rate` of a lock. Empty if they are
    /// unknown, for example because the policy may hide locks from the caller.
    pub acquisitions: Vec<u64>,
    /// The number of items in all queues at the end of each column. `null` if it is unknown, or if
    /// the caller may not see all znodes.
    pub items: Vec<Option<u64>>,
    /// The rows with the most blocked time, the highest first. The limit applies separately to the
    /// locks that have a `family`. Possible elections at which clients have given up come last, and
    /// have `may_be_election`.
    pub rows: Vec<ContentionRow>,
    /// The sums of locks whose names differ only in numbers or ids, in the same order. The name is
    /// a pattern, such as `/locks/order-*`.
    pub families: Vec<ContentionRow>,
    /// The locks that may be elections, sorted like `rows`. Their waiters may be standbys, so they
    /// are not counted in any family or total.
    #[serde(default)]
    pub possible_elections: Vec<ContentionRow>,
    /// The number of rows and families that have waits but are omitted because of the limit.
    pub left_out: u32,
    /// The number of locks with a `family` that have waits but are omitted because of the limit.
    /// They are not counted in `left_out`. The value is at least 1 if some waits were stored only
    /// under the name of their family, and not of their lock.
    pub members_left_out: u32,
    /// Set if the rows are holders, and an earlier version recorded the columns before this time.
    /// That version did not count who caused the waiting, so the rows are unknown there.
    pub holders_since: Option<Timestamp>,
    /// The gaps in the range.
    pub gaps: Vec<RecordingGap>,
    /// The elections and outages of ZooKeeper in the range, the oldest first.
    pub marks: Vec<EnsembleMark>,
}

impl ContentionMap {
    /// The index of the column that contains a time.
    pub fn column_at(&self, at: Timestamp) -> Option<usize> {
        let column = self.from.millis_until(at).checked_div(self.column_ms)?;
        let column = usize::try_from(column).ok()?;
        (at >= self.from && column < self.total.len()).then_some(column)
    }

    /// Returns whether a row with this name may have waits even though it is missing from the map.
    pub fn may_have_left_out(&self, name: &str) -> bool {
        // Only a name with a number or an id can be a lock of a family, and `members_left_out`
        // counts only such locks.
        let may_be_member = name.contains(|character: char| character.is_ascii_digit());
        self.left_out > 0 || (self.members_left_out > 0 && may_be_member)
    }

    /// The row or the family with this name.
    pub fn row(&self, name: &str) -> Option<&ContentionRow> {
        let lists = [&self.rows, &self.families, &self.possible_elections];
        lists.into_iter().flatten().find(|row| row.name == name)
    }
}

/// One lock, family, client or session of a [`ContentionMap`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ContentionRow {
    /// The path of the lock, the pattern of the family, the name or host of the client, or the id
    /// of the session.
    pub name: String,
    /// If the row is a lock: the pattern of its family. It is set only if the family has more than
    /// 20 locks in the range, in which case the family is shown instead of its locks.
    pub family: Option<ZnodePath>,
    /// Whether the row is a lock that may be an election. Its waits are then not part of the map's
    /// `total`.
    #[serde(default)]
    pub may_be_election: bool,
    /// The sum of all waits in the range.
    pub blocked_ms: u64,
    /// The sum of all waits in each column.
    pub columns: Vec<u64>,
    /// The acquisitions in each column, or an empty list if they are unknown. They are not counted
    /// for sessions, nor for the individual locks of a very large family.
    pub acquisitions: Vec<u64>,
}

/// One occurrence of a problem that lasted longer than its threshold.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Incident {
    /// The number of the incident within its cluster.
    pub id: u64,
    /// The finding that caused the incident, in its newest version with the highest severity.
    #[serde(flatten)]
    pub finding: Finding,
    /// When the console detected the finding.
    pub since: Timestamp,
    /// When the incident ended. `None` if it is open.
    pub until: Option<Timestamp>,
    /// Set if the incident ended while the console had no live data. The true end then lies between
    /// this time and `until`.
    pub ended_after: Option<Timestamp>,
    /// How long the fault has lasted, including the time before its detection. `None` if the
    /// incident is open.
    pub duration: Option<Elapsed>,
    /// The affected sessions, at most 100.
    pub sessions: Vec<SessionId>,
    /// Related actions of operators, the oldest first.
    pub actions: Vec<Event>,
    /// Whether actions may be missing, because the audit log has too many of them or cannot be
    /// read.
    pub actions_incomplete: bool,
    /// The time until which the incident's alerts are muted.
    pub muted_until: Option<Timestamp>,
    /// Set if the console has concluded from this incident that such long durations are normal
    /// here, and raises the time limit for a warning.
    pub lesson: Option<Lesson>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct IncidentPage {
    /// The number of open incidents.
    pub open: u32,
    pub items: Vec<Incident>,
    /// The value of `before` for the next page.
    pub next: Option<u64>,
}

/// Body of `POST /clusters/C/incidents/ID/mute`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct MuteRequest {
    /// For how many minutes, at most 10,080 (a week). 0 ends the mute.
    pub minutes: u32,
}
