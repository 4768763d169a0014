//! Jobs: one action on many items of a queue or znodes of a subtree, in several transactions.

use serde::{Deserialize, Serialize};

use crate::action::audit::AuditDetail;
use crate::fact::Statement;
use crate::tree::compare::ZnodeContent;
use crate::{RefusalCode, Timestamp, ZnodePath};

pub use crate::action::stop_reason::{StopReason, StopReasonCode};
pub use crate::action::{
    ItemPlan, Job, JobAction, JobPlan, JobRequest, LeftOverFilter, Pace, QueueFilter, Rate,
    SelectedItems, SelectedJob, SelectedTree, SelectedTrees, Selection, TransferPlan,
};

/// One page of the changes that a job makes to a subtree, in the order in which they are executed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PlannedChanges {
    pub items: Vec<PlannedChange>,
    /// The value of `after` for the next page. `None` on the last page.
    pub next: Option<u32>,
}

/// One write of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PlannedChange {
    /// The position of the write in the job, starting at 0.
    pub index: u32,
    pub cluster: String,
    pub path: ZnodePath,
    pub kind: WriteKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum WriteKind {
    Create,
    SetData,
    SetAcl,
    Delete,
}

/// A znode as it is now, and as a job will write it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ChangeContent {
    /// The current content of the znode. `None` if the znode does not exist.
    pub before: Option<ZnodeContent>,
    /// The content that the job will write. `None` for a deletion. The data is omitted if it is
    /// masked, or if it is longer than 4 KiB and its source has changed.
    pub after: Option<ZnodeContent>,
    /// Whether the znode or its source has changed since the plan, so that the job will skip it.
    pub is_outdated: bool,
}

/// The progress of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct JobProgress {
    pub state: JobState,
    /// Why the job ended before all items were processed.
    pub stop_reason: Option<Statement<StopReason>>,
    /// The number of items in the job. Like all other counts here, it excludes items that are
    /// hidden from the reader.
    pub count: u32,
    /// The number of items that are done.
    pub done: u32,
    /// The number of items that were skipped, because they had changed, or were deleted or taken.
    pub changed: u32,
    pub failed: u32,
    /// The number of items whose outcome is not known yet. The audit log will show their outcome.
    pub unknown: u32,
    /// The number of items that are not processed yet.
    pub left: u32,
    /// The number of items that the plan has left out. `count` does not include them.
    pub excluded: u32,
    pub began: Timestamp,
    /// The estimated time until the job ends, in milliseconds. `None` once it has ended, while it
    /// waits for the queue to shrink, and before its speed is known.
    pub remaining_ms: Option<u64>,
    /// Whether the job waits for the queue to fall below the depth in its pace.
    pub is_waiting: bool,
    /// When a slow job stops, even if items are left.
    pub deadline: Option<Timestamp>,
    pub ended: Option<Timestamp>,
    /// One page of the results, in the order in which the items were processed. The stream sends
    /// only the first results, starting with the items that are not done. In a list of jobs, this
    /// field is empty.
    pub results: Vec<JobResult>,
    /// The value of `after` for the next page. `None` if there are no more results yet.
    pub next: Option<u32>,
}

/// The state of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(strum::Display)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum JobState {
    Running,
    /// The job will stop after the current transaction.
    Stopping,
    /// A user stopped the job, or the server shut down.
    Stopped,
    /// The job could not continue, for example because too many items failed.
    Broken,
    /// All items are processed. Some may have been skipped, see [`JobProgress::missing`].
    Done,
}

/// The result for one item.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct JobResult {
    /// The item.
    pub path: ZnodePath,
    pub outcome: JobOutcome,
    /// The reason, for scripts.
    pub code: Option<RefusalCode>,
    /// Why the item was not done, or what is uncertain about its outcome.
    pub detail: Option<Statement<AuditDetail>>,
    /// The znode that was created.
    pub created: Option<ZnodePath>,
    /// The audit ID of the transaction that contained the item. `None` if the item was not
    /// attempted.
    pub audit_id: Option<String>,
}

/// Whether the action on an item succeeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum JobOutcome {
    Done,
    /// The item was skipped, because it had changed.
    Changed,
    /// The action on the item was refused.
    Failed,
    /// The outcome is not known yet.
    Unknown,
}

impl JobProgress {
    /// The number of requested items that are not done, including those that the plan has left out.
    pub fn missing(&self) -> u32 {
        let not_done = self.count.saturating_sub(self.done);
        not_done.saturating_add(self.excluded)
    }

    pub fn is_finished(&self) -> bool {
        matches!(
            self.state,
            JobState::Stopped | JobState::Broken | JobState::Done
        )
    }
}
