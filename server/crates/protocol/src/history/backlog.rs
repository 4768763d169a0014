//! Why queues are behind, and what they need to catch up.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::access::redact::{Reader, Redact};
use crate::fact::Statement;
use crate::fact::backlog_cause::{BacklogCause, BacklogCauseCode};
use crate::history::RecordingGap;
use crate::history::contention::WaitingChart;
use crate::history::queue::{AttemptFigures, QueueFigures};
use crate::{QueueKind, Timestamp, ZnodePath};

/// The note for a queue whose recipe has no claims.
pub const UNSEEN_CONSUMERS: &str =
    "The console cannot see the consumers of this queue, because they do not claim items.";

/// Why a queue is behind. An explanation does not raise an alert.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BacklogExplanation {
    /// The main cause in a few words, without a full stop.
    pub headline: String,
    /// The causes, the main one first.
    pub causes: Vec<Statement<BacklogCause>>,
    /// What an operator can do about the main cause.
    #[serde(default)]
    pub advice: String,
    /// All the consumers that the causes blame.
    #[serde(default)]
    pub blamed_consumers: BTreeSet<String>,
    /// The number of different items that come back, if that is one of the causes and it is known.
    pub returning_items: Option<u64>,
    /// The lock for which the consumers wait, if that is one of the causes.
    pub lock: Option<ZnodePath>,
    /// Set if something has changed. `None` if the queue was behind for all the recorded time.
    pub change: Option<BacklogChange>,
}

/// The most recent period in which the load or the backlog of a queue was higher than before. It
/// may begin before the requested range.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BacklogChange {
    pub since: Timestamp,
    /// The end of the period. `None` if it lasts until the end of the range. A burst lasts until it
    /// has been worked off.
    pub until: Option<Timestamp>,
    pub before: QueueLoad,
    pub after: QueueLoad,
}

/// The factors of a queue's load in one period. The values that only claims reveal are `None`
/// without them.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QueueLoad {
    pub recorded_ms: u64,
    pub arrived_per_minute: f64,
    pub finished_per_minute: f64,
    /// The average number of items that were due and not taken.
    pub waiting: f64,
    pub attempts_per_item: Option<f64>,
    /// The mean time of an attempt, including the attempts that still run.
    pub attempt_ms: Option<u64>,
    /// The usual number of sessions that took items.
    pub consumers: Option<u32>,
}

/// What a queue needs, if items keep arriving and taking as long as they do at the end of the
/// range.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QueueNeeds {
    /// How long a new item will wait until it is taken. `None` while low priorities starve.
    pub new_item_wait_ms: Option<u64>,
    /// The time until no item waits. `None` unless consumers clearly work faster than items arrive.
    pub empty_in_ms: Option<u64>,
    /// The number of sessions that take items.
    pub consumers: u32,
    /// The number of such consumers that would keep the depth level if they were always busy. The
    /// next higher whole number keeps up.
    pub consumers_needed: f64,
}

impl BacklogExplanation {
    /// Builds an explanation, or returns `None` if there are no causes. The first cause is the main
    /// one.
    #[cfg(feature = "facts")]
    pub fn new(causes: Vec<BacklogCause>, change: Option<BacklogChange>) -> Option<Self> {
        let lock = causes.iter().find_map(|cause| match cause {
            BacklogCause::LockWaits { lock, .. } => lock.0.clone(),
            _ => None,
        });

        let blamed = causes.iter().flat_map(|cause| match cause {
            BacklogCause::SlowConsumers { consumers, .. } => &consumers[..],
            _ => &[],
        });

        Some(Self {
            headline: causes.first()?.headline(),
            advice: causes.first()?.advice().to_owned(),
            blamed_consumers: blamed.filter_map(|it| it.name.clone()).collect(),
            returning_items: causes.iter().find_map(|cause| match cause {
                BacklogCause::RepeatedWork { items, .. } => *items,
                _ => None,
            }),
            causes: Statement::all(causes),
            lock,
            change,
        })
    }

    /// Returns this explanation in the past tense, for a time that is over.
    #[cfg(feature = "facts")]
    pub fn into_past(self) -> Option<Self> {
        let mut causes = self.facts();
        for cause in &mut causes {
            cause.part_mut().has_ended = true;
        }
        Self::new(causes, self.change)
    }

    #[cfg(feature = "facts")]
    fn facts(&self) -> Vec<BacklogCause> {
        let facts = self.causes.iter().filter_map(Statement::fact);
        facts.cloned().collect()
    }

    pub fn main_code(&self) -> Option<BacklogCauseCode> {
        Some(self.causes.first()?.code())
    }
}

impl QueueNeeds {
    /// Returns the smallest number of consumers that would keep up.
    pub fn enough_consumers(&self) -> u32 {
        (self.consumers_needed as u32).saturating_add(1)
    }
}

/// How far queues were behind in a time range, and why. The profile covers all queues, or one.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BacklogProfile {
    /// The requested queue. `None` for all queues.
    pub path: Option<ZnodePath>,
    /// The start of the range. The console stores totals for fixed intervals, so the requested
    /// range is widened to whole intervals. It begins with the first interval that was recorded.
    pub from: Timestamp,
    /// The end of the range, which is never in the future.
    pub to: Timestamp,
    /// The queues in which items have waited, the furthest behind first. Those with items whose
    /// waits are unknown come last. With a `path`, the list has that queue, or is empty if no queue
    /// was recorded there.
    pub queues: Vec<RankedQueue>,
    /// The number of queues that are not listed, because they are beyond the limit or no item has
    /// waited in them.
    pub other_queues: u32,
    /// The gaps in the range. Averages leave them out.
    pub gaps: Vec<RecordingGap>,
    /// The waiting items of all matching queues over time. Its series of locks and clients are
    /// empty. Set only if the request asks for it.
    pub chart: Option<WaitingChart>,
    /// The work at the requested queue over time. Set only together with `path` and `chart`.
    pub work: Option<QueueWork>,
}

/// The items and the consumers of one queue. Each list of numbers has one for each bar of the
/// profile's chart.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QueueWork {
    pub arrived: Vec<u64>,
    pub finished: Vec<u64>,
    /// For how much of each bar the consumers are known. With many queues, they are kept only for
    /// those that are furthest behind.
    pub detailed_ms: Vec<u64>,
    /// Up to 200 consumers that had an item in the range. Those that are blamed come first, then
    /// those that have left, and each group is sorted by name.
    pub consumers: Vec<ConsumerWork>,
    /// The start of the time that the consumers' `attempts` cover: that of the change if it began
    /// in the range or the selection, or else the start of the range or the selection.
    pub since: Timestamp,
    /// For how much of that time the consumers are known.
    pub counted_ms: u64,
}

/// The work of one consumer, across all its sessions.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConsumerWork {
    /// The consumer's name. Its host is used instead if it has no stable name, or if the caller may
    /// not see the name.
    pub name: String,
    /// The time for which it had items. With several items at once, that can exceed the bar.
    pub busy_ms: Vec<u64>,
    pub attempts: AttemptFigures,
    /// When it last had an item, up to the end of the range or the selection.
    pub last_worked: Timestamp,
    /// Whether it has taken nothing since then although items waited, and the explanation says that
    /// consumers have left. An idle consumer cannot be seen, so `false` proves nothing.
    pub has_left: bool,
}

/// One queue in a [`BacklogProfile`].
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RankedQueue {
    pub path: ZnodePath,
    /// `None` if the queue no longer exists, or is the backlog of an application.
    pub kind: Option<QueueKind>,
    /// The mean wait of an item in the range, including the items that still wait. By Little's law,
    /// it is the sum of all waiting divided by the finished items. It is never more than the age of
    /// the oldest item. `None` if the waits are unknown, as in the backlog of an application.
    pub behind_ms: Option<u64>,
    /// The number of items that are due and not taken at the end of the range. For a delay queue,
    /// it is the average of the last interval. `None` if it is unknown.
    pub waiting: Option<u32>,
    /// Whether a backlog with a known cause remains at the end of the range. A backlog that is
    /// small, or usual for this queue, does not count.
    #[serde(default)]
    pub is_behind: bool,
    /// Whether consumers claim their items. Otherwise the console cannot see the consumers.
    pub has_claims: bool,
    /// The totals of the range, or of the selection if there is one. They have `details` only if
    /// the request has a `path`.
    pub figures: QueueFigures,
    /// `None` if the queue is not behind, and its load has not risen.
    pub explanation: Option<BacklogExplanation>,
    /// `None` without claims, with too few attempts, or if a lock or the listing is a cause.
    pub needs: Option<QueueNeeds>,
    /// The waiting time in each bar of the profile's `chart`. Empty without a chart.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waiting_bars: Vec<u64>,
}

/// Hidden queues and claims were left out before anything was ranked or counted.
impl Redact for BacklogProfile {
    fn redact(&mut self, reader: &dyn Reader) {
        for queue in &mut self.queues {
            queue.explanation.redact(reader);
        }
        self.gaps.redact(reader);
    }
}

impl Redact for BacklogExplanation {
    fn redact(&mut self, reader: &dyn Reader) {
        self.causes.redact(reader);

        // The other fields repeat the names, paths and values of the causes.
        #[cfg(feature = "facts")]
        if let Some(redacted) = Self::new(self.facts(), self.change.clone()) {
            *self = redacted;
        }
    }
}
