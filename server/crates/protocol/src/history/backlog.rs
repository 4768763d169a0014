//! Why queues are behind, and what they need to catch up.

use serde::{Deserialize, Serialize};

use crate::access::redact::{Reader, Redact};
use crate::fact::Statement;
use crate::fact::backlog_cause::{BacklogCause, BacklogCauseCode};
use crate::history::RecordingGap;
use crate::history::queue::QueueFigures;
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

        Some(Self {
            headline: causes.first()?.headline(),
            causes: Statement::all(causes),
            lock,
            change,
        })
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
}

/// One queue in a [`BacklogProfile`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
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
    /// Whether consumers claim their items. Otherwise the console cannot see the consumers.
    pub has_claims: bool,
    /// The totals of the range. They have `details` only if the request has a `path`.
    pub figures: QueueFigures,
    /// `None` if the queue is not behind, and its load has not risen.
    pub explanation: Option<BacklogExplanation>,
    /// `None` without claims, with too few attempts, or if a lock or the listing is a cause.
    pub needs: Option<QueueNeeds>,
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
        self.lock.take_if(|lock| !reader.can_see_locks(lock));

        // The headline repeats the names and values of the main cause.
        #[cfg(feature = "facts")]
        if let Some(main) = self.causes.first().and_then(Statement::fact) {
            self.headline = main.headline();
        }
    }
}
