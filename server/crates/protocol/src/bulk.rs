//! Bulk actions: one action on many items of a queue or znodes of a subtree, in several transactions.

use serde::{Deserialize, Serialize};

use crate::action::{
    DeadLetter, Due, GiveBack, OperationPlan, Requeue, ReturnPosition, SetAcl, Transfer,
};
use crate::audit::AuditDetail;
use crate::compare::{Comparison, ZnodeContent};
use crate::fact::{Statement, fact};
use crate::{AclEntry, Action, ActionKind, Refusal, RefusalCode, Target, Timestamp, ZnodePath};

/// The request for the plan of a bulk job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct BulkRequest {
    /// The action on each item.
    pub action: BulkAction,
    pub select: Selection,
}

/// The operation for each item.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
pub enum BulkAction {
    /// Move them to the tail, optionally with another priority or time.
    Requeue {
        /// See [`Requeue::priority`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        priority: Option<i32>,
        /// See [`Requeue::not_before`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        not_before: Option<Due>,
    },
    /// Return taken items.
    GiveBack {
        /// See [`GiveBack::to`].
        #[serde(default)]
        to: ReturnPosition,
        /// See [`GiveBack::force`].
        #[serde(default)]
        force: bool,
    },
    /// Move them to the dead letters.
    DeadLetter {},
    /// Return dead letters to their queues.
    Replay {},
    Delete {},
    /// Replace the ACLs of a subtree.
    SetAcl {
        /// The expected ACL version of the top znode.
        acl_version: i32,
        /// See [`SetAcl::acl`].
        acl: Vec<AclEntry>,
    },
    /// Undo an earlier job.
    Restore {},
    /// Only in plans: the request is the action `import`.
    Import {},
    /// Only in plans: the request is the action `copy`.
    Copy {},
    /// Only in plans: the request is the action `move`.
    Move {},
}

/// Which items are selected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum Selection {
    /// Items that were selected one by one.
    Items(SelectedItems),
    /// The items of a queue that match a filter.
    Queue(QueueFilter),
    /// A subtree. Only for `delete` and `set_acl`.
    Tree(SelectedTree),
    /// An earlier job. Only for `restore`.
    Job(SelectedJob),
}

/// Items that were selected one by one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SelectedItems {
    /// The items, each once.
    pub targets: Vec<Target>,
}

/// The items of a queue that match a filter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct QueueFilter {
    pub queue: ZnodePath,
    /// A text in the item's name, its preview, or the reason of a dead letter, ignoring case. By default all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub q: Option<String>,
    /// Only taken items, or only those that are not taken.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub taken: Option<bool>,
}

/// A znode and everything below it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SelectedTree {
    pub tree: Target,
}

/// The transactions of an earlier job, the last one first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SelectedJob {
    /// The digest of the job.
    pub job: String,
}

/// The plan of a job.
pub type BulkPlan = OperationPlan<Batches>;

/// The items or znodes of a job, which it changes in several transactions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Batches {
    /// The action on each item.
    pub action: BulkAction,
    /// The number of items or znodes. A moved znode counts twice: it is created and deleted.
    pub count: u32,
    /// The number of transactions.
    pub batches: u32,
    /// The first hundred items, in the order of their processing.
    pub selected: Vec<ZnodePath>,
    /// The number of items that are left out.
    pub excluded_count: u32,
    /// Only for `import`, `copy` and `move`.
    pub transfer: Option<Box<TransferPlan>>,
}

/// The comparison from which an import, a copy or a move was planned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TransferPlan {
    pub request: Transfer,
    /// Lists the first 100 differences. `None` unless the reader has the same visibility as the owner of the plan.
    pub comparison: Option<Comparison>,
}

/// A page of the changes of a job on trees, in the order of their execution.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PlannedChanges {
    pub items: Vec<PlannedChange>,
    /// The value of `after` for the next page. `None` on the last page.
    pub next: Option<u32>,
}

/// One write of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PlannedChange {
    /// Its position in the job, from 0.
    pub index: u32,
    pub cluster: String,
    pub path: ZnodePath,
    pub kind: WriteKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum WriteKind {
    Create,
    SetData,
    SetAcl,
    Delete,
}

/// A znode as it is now, and as a job will write it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ChangeContent {
    /// `None` if the znode does not exist.
    pub before: Option<ZnodeContent>,
    /// `None` for a deletion. It has no data if that is masked, or if it is longer than 4 KiB and its source has changed.
    pub after: Option<ZnodeContent>,
    /// Whether the znode or its source has changed since the plan, so that the job will skip it.
    pub is_outdated: bool,
}

/// The progress of a bulk action.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BulkProgress {
    pub state: BulkState,
    /// Why it ended before all items were processed.
    pub stop_reason: Option<Statement<StopReason>>,
    /// The number of items. Like all other numbers, it leaves out those that are hidden from the reader.
    pub count: u32,
    /// The number of items that are done.
    pub done: u32,
    /// The number of items that were skipped, because they had changed, or were deleted or taken.
    pub changed: u32,
    pub failed: u32,
    /// The number of items with an unknown outcome. The audit log will show it.
    pub unknown: u32,
    /// The number of items that are not processed yet.
    pub left: u32,
    /// The number of items that the plan has left out. `count` does not include them.
    pub excluded: u32,
    pub began: Timestamp,
    pub ended: Option<Timestamp>,
    /// A page of the results, in the order of their processing. The stream has the first ones, starting with those that are not
    /// done. Empty in lists.
    pub results: Vec<BulkResult>,
    /// The value of `after` for the next page. `None` if there are no more results yet.
    pub next: Option<u32>,
}

/// The state of a bulk action.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[derive(strum::Display)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum BulkState {
    Running,
    /// It will stop after the current transaction.
    Stopping,
    /// A user stopped it, or the server shut down.
    Stopped,
    /// It could not continue, for example because too many items failed.
    Broken,
    /// All items are processed. Some may have been skipped, see [`BulkProgress::missing`].
    Done,
}

fact!(
    #[code(StopReasonCode)]
    /// Why a job ended before all items were processed.
    pub enum StopReason {
        StoppedByUser,
        ConsoleStopped,
        NotLive,
        /// The connection was lost during a transaction.
        OutcomeUnknown,
        /// The next batches would be refused too, for example after a freeze.
        Refused {
            refusal: Refusal,
        },
        RepeatedFailures {
            count: u32,
            last: Refusal,
        },
        Crashed,
    }
);

/// The result for one item.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BulkResult {
    /// The item.
    pub path: ZnodePath,
    pub outcome: BulkOutcome,
    /// The reason, for programs.
    pub code: Option<RefusalCode>,
    /// Why it was not done, or what is uncertain about it.
    pub detail: Option<Statement<AuditDetail>>,
    /// The znode that was created.
    pub created: Option<ZnodePath>,
    /// The entry of its transaction in the audit log. `None` if it was not tried.
    pub audit_id: Option<String>,
}

/// Whether the action on an item succeeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum BulkOutcome {
    Done,
    /// Skipped, because it had changed.
    Changed,
    /// Refused.
    Failed,
    /// Not known yet.
    Unknown,
}

impl BulkAction {
    /// The kind of the action on each item.
    pub fn kind(&self) -> ActionKind {
        match self {
            Self::Requeue { .. } => ActionKind::Requeue,
            Self::GiveBack { .. } => ActionKind::GiveBack,
            Self::DeadLetter {} => ActionKind::DeadLetter,
            Self::Replay {} => ActionKind::Replay,
            Self::Delete {} => ActionKind::Delete,
            Self::SetAcl { .. } => ActionKind::SetAcl,
            Self::Restore {} => ActionKind::Restore,
            Self::Import {} => ActionKind::Import,
            Self::Copy {} => ActionKind::Copy,
            Self::Move {} => ActionKind::Move,
        }
    }

    /// The action on one item. `None` for `restore`, `import`, `copy` and `move`, which have no items to select.
    pub fn for_item(&self, target: Target) -> Option<Action> {
        Some(match self.clone() {
            Self::Requeue {
                priority,
                not_before,
            } => Action::Requeue(Requeue {
                priority,
                not_before,
                ..target.into()
            }),
            Self::GiveBack { to, force } => Action::GiveBack(GiveBack { target, to, force }),
            Self::DeadLetter {} => Action::DeadLetter(DeadLetter { target, to: None }),
            Self::Replay {} => Action::Replay(target),
            Self::Delete {} => Action::Delete(target),
            Self::SetAcl { acl_version, acl } => Action::SetAcl(SetAcl {
                target,
                acl_version,
                acl,
            }),
            Self::Restore {} | Self::Import {} | Self::Copy {} | Self::Move {} => return None,
        })
    }

    /// Removes the password hashes from a new ACL.
    pub fn remove_password_hashes(&mut self) {
        if let Self::SetAcl { acl, .. } = self {
            acl.iter_mut().for_each(AclEntry::remove_password_hash);
        }
    }
}

impl BulkProgress {
    /// The number of requested items that are not done, including those that the plan has left out.
    pub fn missing(&self) -> u32 {
        let not_done = self.count.saturating_sub(self.done);
        not_done.saturating_add(self.excluded)
    }

    pub fn is_finished(&self) -> bool {
        matches!(
            self.state,
            BulkState::Stopped | BulkState::Broken | BulkState::Done
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bulk_request_json_matches_contract() {
        for text in [
            r#"{"action":{"type":"requeue","priority":5},"select":{"queue":"/q","q":"poison","taken":false}}"#,
            r#"{"action":{"type":"dead_letter"},"select":{"targets":[{"path":"/q/a","czxid":"7","version":0,"session":null}]}}"#,
            r#"{"action":{"type":"delete"},"select":{"queue":"/q"}}"#,
            r#"{"action":{"type":"delete"},"select":{"tree":{"path":"/a","czxid":"7","version":0,"session":null}}}"#,
            r#"{"action":{"type":"set_acl","acl_version":1,"acl":[]},"select":{"tree":{"path":"/a","czxid":"7","version":0,"session":null}}}"#,
            r#"{"action":{"type":"restore"},"select":{"job":"00ff"}}"#,
        ] {
            let request: BulkRequest = serde_json::from_str(text).unwrap();
            assert_eq!(serde_json::to_string(&request).unwrap(), text);
        }

        for wrong in [
            r#"{"action":{"type":"release"},"select":{"queue":"/q"}}"#,
            r#"{"action":{"type":"requeue","to":"head"},"select":{"queue":"/q"}}"#,
            r#"{"action":{"type":"delete"},"select":{"queue":"/q","targets":[]}}"#,
            r#"{"action":{"type":"delete"},"select":{}}"#,
        ] {
            assert!(
                serde_json::from_str::<BulkRequest>(wrong).is_err(),
                "{wrong}"
            );
        }
    }
}
