//! The recorded past.

use serde::{Deserialize, Serialize};

use super::Request;
use crate::access::redact::{Reader, Redact, nothing_to_redact};
use crate::cluster::ensemble::{EnsembleMark, LoadHistory};
use crate::history::backlog::BacklogProfile;
use crate::history::contention::ContentionProfile;
use crate::history::item_history::{ItemWaits, LeftItems};
use crate::history::problem::ProblemRow;
use crate::history::queue::QueueHistory;
use crate::history::{
    ContentionBy, ContentionMap, Direction, FamilyStatistics, HistoryStep, LockTimeline,
    NearbyChanges, RecordedPeriod, RecordingGap,
};
use crate::{Timestamp, ZnodePath};

/// The start, the size, the gaps and the thinned periods of the recording.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RecordedPeriodRequest {}

impl Request for RecordedPeriodRequest {
    const PATH: &str = "/clusters/{cluster}/history";
    type Answer = RecordedPeriod;
}

/// The incidents, the elections of ZooKeeper and the gaps in a time range.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct HistorySummaryRequest {
    /// The start of the time range. The default is one hour before `to`.
    pub from: Option<Timestamp>,
    /// The end of the time range. The default is `at`.
    pub to: Option<Timestamp>,
    /// The time as of which the state of incidents is reported. The default is now.
    pub at: Option<Timestamp>,
    /// Only incidents with this text in their title, or in a client's name, address or session.
    pub q: Option<String>,
}

impl Request for HistorySummaryRequest {
    const PATH: &str = "/clusters/{cluster}/history/summary";
    type Answer = HistorySummary;
}

/// The incidents, ZooKeeper elections and gaps in a time range. Each list has at most 200 entries,
/// the newest first.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HistorySummary {
    /// One row for each incident, without its clients, symptoms and item. Incidents that have not
    /// ended come first.
    pub incidents: Vec<ProblemRow>,
    pub elections: Vec<EnsembleMark>,
    pub gaps: Vec<RecordingGap>,
    /// Whether a list lacks older entries.
    pub truncated: bool,
    /// The start of the recording. `None` if nothing was recorded.
    pub recorded_since: Option<Timestamp>,
}

/// The time of the nearest change of a lock.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct HistoryStepRequest {
    /// Where the search starts.
    pub at: Timestamp,
    pub to: Direction,
    /// The lock whose changes are searched. For a queue, the changes of its claims and depth are
    /// searched. The default is all locks.
    pub path: Option<ZnodePath>,
}

impl Request for HistoryStepRequest {
    const PATH: &str = "/clusters/{cluster}/history/step";
    type Answer = HistoryStep;
}

/// The changes of locks before and after a moment.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NearbyChangesRequest {
    /// A time in the past. The default is now.
    pub at: Option<Timestamp>,
    /// The path of a lock. The default is all locks.
    pub path: Option<ZnodePath>,
    /// The maximum number of changes on each side, 1 to 10,000. The default is 10.
    pub limit: Option<u32>,
}

impl Request for NearbyChangesRequest {
    const PATH: &str = "/clusters/{cluster}/history/changes";
    type Answer = NearbyChanges;
}

/// The holders and waiters of a lock in a time range, or the claims of a queue.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LockTimelineRequest {
    pub path: ZnodePath,
    /// The start of the time range. The default is one hour before `to`.
    pub from: Option<Timestamp>,
    /// The end of the time range. The default is now.
    pub to: Option<Timestamp>,
    /// The maximum number of contenders, 1 to 10,000. The default is 1,000.
    pub limit: Option<u32>,
}

impl Request for LockTimelineRequest {
    const PATH: &str = "/clusters/{cluster}/history/lock";
    type Answer = LockTimeline;
}

/// The rate and the percentiles of a family of locks in a time range.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct FamilyStatisticsRequest {
    /// The pattern of the family, such as `/locks/order-*`, or the path of one of its locks.
    pub path: ZnodePath,
    /// The start of the time range. The default is one hour before `to`.
    pub from: Option<Timestamp>,
    /// The end of the time range. The default is now.
    pub to: Option<Timestamp>,
}

impl Request for FamilyStatisticsRequest {
    const PATH: &str = "/clusters/{cluster}/history/family";
    type Answer = FamilyStatistics;
}

/// The depth, the rates, the waits and the consumers of a queue in a time range.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct QueueHistoryRequest {
    pub path: ZnodePath,
    /// The start of the time range. The default is one hour before `to`.
    pub from: Option<Timestamp>,
    /// The end of the time range. The default is now.
    pub to: Option<Timestamp>,
}

impl Request for QueueHistoryRequest {
    const PATH: &str = "/clusters/{cluster}/history/queue";
    type Answer = QueueHistory;
}

/// The items that most recently left a queue.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LeftItemsRequest {
    pub path: ZnodePath,
    /// Selects only the rows whose name contains this text, ignoring case.
    #[serde(default)]
    pub q: String,
    /// Returns only the znodes with this `chain` number, which all belong to one item that kept
    /// coming back.
    pub chain: Option<u64>,
    /// Returns only the items that had left by this time. The default is now.
    pub at: Option<Timestamp>,
    /// The maximum number of items, 1 to 10,000. The default is 100.
    pub limit: Option<u32>,
}

impl Request for LeftItemsRequest {
    const PATH: &str = "/clusters/{cluster}/history/items";
    type Answer = LeftItems;
}

/// The waits of the items that left a queue in a time range.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ItemWaitsRequest {
    pub path: ZnodePath,
    /// The start of the time range. The default is one hour before `to`.
    pub from: Option<Timestamp>,
    /// The end of the time range. The default is now.
    pub to: Option<Timestamp>,
}

impl Request for ItemWaitsRequest {
    const PATH: &str = "/clusters/{cluster}/history/waits";
    type Answer = ItemWaits;
}

/// The latency, requests, connections, watches, znodes and file sizes of each server in a time
/// range.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LoadHistoryRequest {
    /// The start of the time range. The default is one hour before `to`.
    pub from: Option<Timestamp>,
    /// The end of the time range. The default is now.
    pub to: Option<Timestamp>,
}

impl Request for LoadHistoryRequest {
    const PATH: &str = "/clusters/{cluster}/history/ensemble";
    type Answer = LoadHistory;
}

/// How long clients were blocked, and how often they acquired locks, in a time range.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ContentionRequest {
    /// The start of the time range. The default is one hour before `to`.
    pub from: Option<Timestamp>,
    /// The end of the time range. The default is now.
    pub to: Option<Timestamp>,
    #[serde(default)]
    pub by: ContentionBy,
    /// Counts only the locks of this family, such as `/locks/order-*`.
    pub family: Option<ZnodePath>,
    /// The maximum number of rows, 1 to 10,000. The default is 50.
    pub limit: Option<u32>,
}

impl Request for ContentionRequest {
    const PATH: &str = "/clusters/{cluster}/history/contention";
    type Answer = ContentionMap;
}

/// Which locks cost the most waiting in a time range, who waits, who causes it, and why.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ContentionProfileRequest {
    /// The path of a lock, or the pattern of a family, such as `/locks/order-*`. The default is all
    /// locks.
    pub path: Option<ZnodePath>,
    /// The start of the time range. The default is one hour before `to`.
    pub from: Option<Timestamp>,
    /// The end of the time range. The default is now.
    pub to: Option<Timestamp>,
    /// The start of a selection within the range. The figures and the ranking then cover only the
    /// selection, which is widened to whole bars of the chart. If the selection is outside the
    /// range, the figures are unknown.
    pub selected_from: Option<Timestamp>,
    /// The end of the selection. The default is `to`.
    pub selected_to: Option<Timestamp>,
    /// A text to search for, ignoring case. Only locks that contain it in their path, a client or a
    /// session are counted. The locks of a family are then ranked one by one instead of as one row,
    /// unless the text has a `*`. If `path` is set, the text filters only the individual locks in
    /// the answer's `keys`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub q: String,
    /// The name of a client. Locks are then ranked by how long this client waited and made others
    /// wait.
    pub client: Option<String>,
    /// Whether to include a chart of the waiting over time.
    #[serde(default)]
    pub chart: bool,
    /// Whether to include the contention map of all locks in the range, by lock.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub map: bool,
    /// The maximum number of locks, and of clients, 1 to 10,000. The default is 50.
    pub limit: Option<u32>,
}

impl Request for ContentionProfileRequest {
    const PATH: &str = "/clusters/{cluster}/history/profile";
    type Answer = ContentionProfile;
}

/// Which queues are furthest behind in a time range, why, and what they need to catch up.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct BacklogProfileRequest {
    /// The path of a queue. The default is all queues.
    pub path: Option<ZnodePath>,
    /// The start of the time range. The default is one hour before `to`.
    pub from: Option<Timestamp>,
    /// The end of the time range. The default is now.
    pub to: Option<Timestamp>,
    /// The start of a selection within the range. The figures and the ranking then cover only the
    /// selection, which is widened to whole bars of the chart.
    pub selected_from: Option<Timestamp>,
    /// The end of the selection. The default is `to`.
    pub selected_to: Option<Timestamp>,
    /// Counts only the queues whose path contains this text, ignoring case. It has no effect if
    /// `path` is set.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub q: String,
    /// Whether to include a chart of the waiting items over time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub chart: bool,
    /// The maximum number of queues, 1 to 10,000. The default is 50.
    pub limit: Option<u32>,
}

impl Request for BacklogProfileRequest {
    const PATH: &str = "/clusters/{cluster}/history/backlog";
    type Answer = BacklogProfile;
}

nothing_to_redact!(HistoryStep);

// Nothing needs redaction: the pattern comes from the request, and a family with hidden locks gets
// no statistics.
nothing_to_redact!(FamilyStatistics);

impl Redact for RecordedPeriod {
    fn redact(&mut self, reader: &dyn Reader) {
        self.gaps.redact(reader);
    }
}

/// Incidents are redacted before they become rows.
impl Redact for HistorySummary {
    fn redact(&mut self, reader: &dyn Reader) {
        self.gaps.redact(reader);
    }
}

/// Hidden claims and masked names were left out before anything was added up.
impl Redact for QueueHistory {
    fn redact(&mut self, reader: &dyn Reader) {
        self.gaps.redact(reader);
    }
}

/// Hidden locks were left out before the rows were counted.
impl Redact for ContentionMap {
    fn redact(&mut self, reader: &dyn Reader) {
        self.gaps.redact(reader);
    }
}

/// Hidden locks and masked names were left out before anything was added up.
impl Redact for ContentionProfile {
    fn redact(&mut self, reader: &dyn Reader) {
        if let Some(map) = &mut self.map {
            map.redact(reader);
        }
        self.gaps.redact(reader);
    }
}

/// The timeline already has only the contenders that the reader may see.
impl Redact for LockTimeline {
    fn redact(&mut self, reader: &dyn Reader) {
        self.gaps.redact(reader);
    }
}

impl Redact for NearbyChanges {
    fn redact(&mut self, reader: &dyn Reader) {
        for changes in [&mut self.before, &mut self.after] {
            changes.retain(|change| reader.can_see(&change.lock));
            for change in changes {
                change.note.redact(reader);
            }
        }
    }
}
