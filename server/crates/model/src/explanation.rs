//! Explains why clients wait at a lock, and why a queue is behind, from the sums.

mod past;

use zooscope_protocol::history::backlog::{BacklogExplanation, QueueNeeds};
use zooscope_protocol::history::contention::WaitExplanation;
use zooscope_protocol::{Timestamp, ZnodePath};

pub use past::{Past, ReadSums};

/// Why a queue is behind, and what it needs.
#[derive(Debug, Clone, Default)]
pub struct QueueAssessment {
    /// `None` if the queue is not behind, and its load has not risen.
    pub explanation: Option<BacklogExplanation>,
    /// `None` without claims, with too few attempts, or if a lock or the listing is a cause.
    pub needs: Option<QueueNeeds>,
}

/// Explains the waiting at a lock or family during `period`.
pub fn explain_lock(
    _past: &Past<'_>,
    _path: &ZnodePath,
    _period: (Timestamp, Timestamp),
) -> Option<WaitExplanation> {
    None
}

/// Explains the backlog of a queue during `period`, and says what the queue needs at its end.
pub fn assess_queue(
    _past: &Past<'_>,
    _path: &ZnodePath,
    _period: (Timestamp, Timestamp),
) -> QueueAssessment {
    QueueAssessment::default()
}
