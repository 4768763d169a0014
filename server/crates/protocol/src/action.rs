//! Actions, their plans and their results.

pub mod audit;
mod confirmation;
mod items;
pub mod job;
mod job_request;
pub mod operation;
mod pace;
mod plan;
pub mod refusal;
pub mod remedy;
mod requeue;
mod stop_reason;
mod transfer;
mod warning;
mod znodes;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::access::redact::nothing_to_redact;
use crate::{AclEntry, Permission, RevisionId, SessionId, Target, ZnodePath};

pub use confirmation::{Confirmation, Prompt, PromptCode};
pub use items::{
    Batch, DeadLetter, Due, GiveBack, Put, QueueEnd, Requeue, Restore, ReturnPosition,
};
pub use job_request::{
    JobAction, JobRequest, LeftOverFilter, QueueFilter, SelectedItems, SelectedJob, SelectedTree,
    SelectedTrees, Selection,
};
pub use pace::{InvalidRate, Pace, Rate};
pub use plan::{
    AclGrant, ComparedVersion, Effect, EffectCode, ExcludedZnode, ExpectedZnode, FixableFinding,
    Guard, GuardCode, ItemPlan, Job, JobPlan, JobUnit, NamedLock, OperationPlan, Plan, Preview,
    SavedContent, Step, TailPosition, TouchedZnode, Transaction, TransferPlan, Work,
};
pub use refusal::{Refusal, RefusalCode};
pub use requeue::{ItemState, RequeuePlace};
pub use transfer::{AclSource, DifferentZnodes, SurplusZnodes, Transfer};
pub use warning::{
    Blockage, ConsumerLibrary, EphemeralOwner, IrreversibleChange, ItemMessages, MissingWatches,
    SubtreeChange, Warning, WarningCode,
};
pub use znodes::{Create, CreateMode, SetAcl, SetData};

/// An operator's request to change znodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(strum::EnumDiscriminants)]
#[serde(tag = "type", rename_all = "snake_case")]
#[strum_discriminants(
    name(ActionKind),
    doc = "The `type` of an action.",
    derive(Hash, Serialize, Deserialize),
    derive(strum::Display, strum::EnumIter, strum::IntoStaticStr),
    serde(rename_all = "snake_case"),
    strum(serialize_all = "snake_case")
)]
#[cfg_attr(test, strum_discriminants(derive(schemars::JsonSchema)))]
pub enum Action {
    /// Delete the holder's znode, so that the next contender acquires the lock.
    Release(Target),
    /// Ask the holder of a Curator lock to release it, by writing `__REVOKE__` as the data of its
    /// znode.
    Revoke(Target),
    /// Release all locks of a session in one transaction.
    Evict(SessionTarget),
    /// Delete the znode that blocks a lock, as named by a finding.
    Fix(Target),
    /// Replace an item by a new one at the tail or the head, with the same data and ACL.
    Requeue(Requeue),
    /// Return an item that a consumer has taken to its queue.
    GiveBack(GiveBack),
    /// Move an item to the dead letters.
    DeadLetter(DeadLetter),
    /// Return a dead letter to the tail of its queue.
    Replay(Target),
    /// Delete an item, a dead letter, or any znode without children.
    Delete(Target),
    /// Delete a znode and everything below it.
    DeleteTree(Target),
    /// Create a znode.
    Create(Create),
    /// Replace the data of a znode.
    SetData(SetData),
    /// Replace the ACL of a znode.
    SetAcl(SetAcl),
    /// Put a new item into a queue.
    Put(Put),
    /// Undo an earlier action.
    Restore(Restore),
    /// Write an uploaded export to a path.
    Import(Transfer),
    /// Write a subtree of any cluster to a path.
    Copy(Transfer),
    /// Like `copy`, and then delete the copied znodes at the source.
    Move(Transfer),
    /// Several actions in one transaction.
    Batch(Batch),
}

/// A session whose locks are released.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SessionTarget {
    pub session: SessionId,
}

/// The outcome of an execution.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(strum::Display)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Outcome {
    /// The action was executed.
    Done,
    /// Nothing was changed.
    Refused,
    /// The connection was lost, so the outcome is not known yet. The audit log will show it.
    Unknown,
}

/// The answer to an execution.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExecutionResult {
    pub outcome: Outcome,
    /// The reason why the action was refused, if it was.
    pub refusal: Option<Refusal>,
    /// The revision in which the mirror shows the outcome. If the mirror takes too long to show it,
    /// this is the newest revision.
    pub revision: RevisionId,
    /// The id of the action in the audit log.
    pub audit_id: String,
    /// The znode that was created, if any.
    pub created: Option<ZnodePath>,
    /// Whether the holder released the lock within ten seconds of being asked to. `None` for all
    /// actions except `revoke`.
    #[serde(default)]
    pub gone: Option<bool>,
}

impl Action {
    /// The existing znode that the action changes, if any.
    pub fn target(&self) -> Option<&Target> {
        match self {
            Self::Release(target)
            | Self::Revoke(target)
            | Self::Fix(target)
            | Self::Replay(target)
            | Self::Delete(target)
            | Self::DeleteTree(target) => Some(target),
            Self::Requeue(Requeue { target, .. })
            | Self::SetData(SetData { target, .. })
            | Self::SetAcl(SetAcl { target, .. })
            | Self::GiveBack(GiveBack { target, .. })
            | Self::DeadLetter(DeadLetter { target, .. }) => Some(target),
            Self::Evict(_)
            | Self::Put(_)
            | Self::Create(_)
            | Self::Restore(_)
            | Self::Import(_)
            | Self::Copy(_)
            | Self::Move(_)
            | Self::Batch(_) => None,
        }
    }

    /// The affected znode or directory.
    pub fn path(&self) -> Option<&ZnodePath> {
        match self {
            Self::Put(put) => Some(&put.queue),
            Self::Create(create) => Some(&create.path),
            Self::Import(transfer) | Self::Copy(transfer) | Self::Move(transfer) => {
                Some(&transfer.to)
            }
            Self::Batch(batch) => batch.actions.first().and_then(Self::path),
            other => other.target().map(|target| &target.path),
        }
    }

    pub fn kind(&self) -> ActionKind {
        self.into()
    }

    /// Returns the permissions that the action needs.
    pub fn permissions(&self) -> BTreeSet<Permission> {
        BTreeSet::from([match self {
            Self::Release(_) => Permission::Release,
            Self::Revoke(_) => Permission::Revoke,
            // Evicting a session releases its locks.
            Self::Evict(_) => return BTreeSet::from([Permission::Evict, Permission::Release]),
            Self::Fix(_) => Permission::Fix,
            Self::Requeue(_) => Permission::Requeue,
            Self::GiveBack(_) => Permission::GiveBack,
            Self::DeadLetter(_) => Permission::DeadLetter,
            Self::Replay(_) => Permission::Replay,
            Self::Delete(_) | Self::DeleteTree(_) => Permission::Delete,
            // The plan of a transfer shows which other permissions it needs.
            Self::Create(_) | Self::Import(_) | Self::Copy(_) | Self::Move(_) => Permission::Create,
            Self::SetData(_) => Permission::SetData,
            Self::SetAcl(_) => Permission::SetAcl,
            Self::Put(_) => Permission::Put,
            Self::Restore(_) => Permission::Restore,
            Self::Batch(batch) if batch.actions.is_empty() => Permission::Other,
            Self::Batch(batch) => {
                return batch.actions.iter().flat_map(Self::permissions).collect();
            }
        }])
    }

    fn truncate_data(&mut self, length: usize) {
        match self {
            Self::Create(Create { data, .. })
            | Self::SetData(SetData { data, .. })
            | Self::Put(Put { data, .. }) => data.0.truncate(length),
            Self::Batch(Batch { actions }) => {
                actions
                    .iter_mut()
                    .for_each(|action| action.truncate_data(length));
            }
            Self::Release(_)
            | Self::Revoke(_)
            | Self::Evict(_)
            | Self::Fix(_)
            | Self::Requeue(_)
            | Self::GiveBack(_)
            | Self::DeadLetter(_)
            | Self::Replay(_)
            | Self::Delete(_)
            | Self::DeleteTree(_)
            | Self::SetAcl(_)
            | Self::Restore(_)
            | Self::Import(_)
            | Self::Copy(_)
            | Self::Move(_) => {}
        }
    }

    /// Removes the password hashes from new ACLs.
    fn remove_password_hashes(&mut self) {
        match self {
            Self::SetAcl(SetAcl { acl, .. }) => {
                acl.iter_mut().for_each(AclEntry::remove_password_hash);
            }
            Self::Batch(Batch { actions }) => {
                actions.iter_mut().for_each(Self::remove_password_hashes);
            }
            _ => {}
        }
    }
}

nothing_to_redact!(ActionKind);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn action_json_matches_contract() {
        let text = r#"{"type":"release","path":"/locks/a/x-0000000001","czxid":"7","version":0,"session":"0x1"}"#;
        let action: Action = serde_json::from_str(text).unwrap();
        assert_eq!(action.kind(), ActionKind::Release);
        assert_eq!(
            action.target().and_then(|target| target.session),
            Some(SessionId(1))
        );

        let evict: Action = serde_json::from_str(r#"{"type":"evict","session":"0x1"}"#).unwrap();
        assert_eq!(
            evict,
            Action::Evict(SessionTarget {
                session: SessionId(1)
            })
        );
        assert_eq!(
            (evict.target(), evict.path(), evict.kind()),
            (None, None, ActionKind::Evict)
        );

        let persistent =
            r#"{"type":"requeue","path":"/q/item-0000000001","czxid":"7","version":0}"#;
        assert!(serde_json::from_str::<Action>(persistent).is_ok());

        for wrong in [
            r#"{"type":"explode","path":"/a","czxid":"7","version":0}"#,
            r#"{"type":"release","path":"a","czxid":"7","version":0}"#,
            r#"{"type":"release","path":"/a","czxid":7,"version":0}"#,
            r#"{"type":"release","path":"/a","czxid":"7","version":0,"force":true}"#,
            r#"{"type":"evict","session":"0x1","path":"/a"}"#,
        ] {
            assert!(serde_json::from_str::<Action>(wrong).is_err(), "{wrong}");
        }
    }
}
