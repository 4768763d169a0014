//! Why queues are behind, and what they need to catch up.

use serde::{Deserialize, Serialize};

use crate::fact::Statement;
use crate::fact::backlog_cause::{BacklogCause, BacklogCauseCode};
use crate::{Timestamp, ZnodePath};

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
