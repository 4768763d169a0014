//! The audit log: who did what with the console, and why.

mod detail;
mod kind;

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use strum::{Display, EnumIter, EnumString, IntoStaticStr};

pub use detail::{AuditDetail, AuditDetailCode, AuditedCluster};
pub use kind::AuditKind;

use crate::fact::Statement;
use crate::{AclEntry, Bytes, Outcome, Role, SessionId, Stat, Timestamp, ZnodePath, Zxid};

/// An entry of the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AuditEntry {
    /// The sequence number of the entry, starting at 1.
    pub seq: u64,
    /// The id of the action, which all of its entries share.
    pub audit_id: String,
    /// The time at which the entry was written.
    pub at: Timestamp,
    /// `intent` before the action, `snapshot` with the znodes to delete, `outcome` after the
    /// action.
    pub phase: AuditPhase,
    /// The cluster. `*` for all clusters.
    pub cluster: String,
    /// The display name of the user.
    pub who: String,
    /// The unique name of the user.
    pub subject: String,
    /// The role of the user.
    pub role: Option<Role>,
    /// The address of the client.
    pub address: Option<IpAddr>,
    pub kind: AuditKind,
    /// The affected znode, if any.
    pub path: Option<String>,
    /// The reason that the user gave.
    pub reason: Option<String>,
    /// The ticket that the user gave.
    pub ticket: Option<String>,
    /// The znode as the operator saw it.
    pub identity: Option<AuditIdentity>,
    /// The plan of the action, in the format that [`crate::Plan`] had when the entry was written.
    /// Only entries of the phase `intent` have a plan.
    pub plan: Option<Value>,
    /// Whether the transaction also creates a *commit marker*: a znode whose existence proves after
    /// a crash that the transaction was committed. Only `intent` entries with a plan have this
    /// field.
    pub has_marker: Option<bool>,
    /// The digest of the job. A job has an intent without a plan and an outcome of its own, and
    /// between them the entries of its transactions.
    pub job: Option<String>,
    /// The `audit_id` of the action that this one undoes.
    pub undoes: Option<String>,
    /// How the action ended. Only entries of the phase `outcome` have this field.
    pub outcome: Option<AuditOutcome>,
    /// More information, such as the reason for a refusal.
    pub detail: Option<Statement<AuditDetail>>,
    /// The znode that was created.
    pub created: Option<String>,
    /// SHA-256 of the entry and the hash of the previous entry, in hexadecimal.
    pub hash: String,
}

/// Distinguishes a znode from another one with the same path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AuditIdentity {
    /// The transaction that created the znode.
    pub czxid: Zxid,
    /// The data version of the znode.
    pub version: i32,
    /// The session that owns the znode. `None` for a persistent znode.
    pub session: Option<SessionId>,
}

/// The stage of an action at which an audit entry was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(Display, EnumIter, EnumString, IntoStaticStr)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum AuditPhase {
    /// The entry was written before the action.
    Intent,
    /// The entry was written before the action, and saves the znodes that the action deletes so
    /// that they can be restored.
    Snapshot,
    /// The entry was written after the action.
    Outcome,
}

/// How an action or another change ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(Display, EnumIter, EnumString, IntoStaticStr)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum AuditOutcome {
    Done,
    /// A job has skipped items, was stopped, or was interrupted.
    Incomplete,
    /// Nothing was changed.
    Refused,
    /// The connection was lost, or the server stopped. A later entry may have the outcome.
    Unknown,
    /// The user was not allowed to do it.
    Denied,
}

/// The audit log, newest first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AuditPage {
    pub items: Vec<AuditEntry>,
    /// The value of `after` for older entries. `None` on the last page.
    pub next: Option<u64>,
}

/// One action of the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AuditAction {
    pub audit_id: String,
    /// The audit entries of the action, oldest first.
    pub lines: Vec<AuditEntry>,
    /// The znodes that the action deleted.
    pub snapshots: Vec<AuditSnapshot>,
    /// The whole job, if the action is a job or one of its transactions.
    pub job: Option<AuditedJob>,
}

/// A job in the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AuditedJob {
    /// The entry with which the list of actions shows the job.
    pub entry: AuditEntry,
    pub transaction_count: u32,
    /// The newest entry of each of the first 100 transactions, oldest first.
    pub transactions: Vec<AuditEntry>,
    /// Whether the job has recorded the znodes that an undo needs.
    pub has_undo: bool,
    /// Whether the job has saved znodes that it deleted or changed. Those can be downloaded.
    pub has_saved_znodes: bool,
}

/// A znode before it was deleted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AuditSnapshot {
    pub path: ZnodePath,
    /// The data of the znode, which may be truncated. Empty if the data is masked.
    pub data: Bytes,
    /// Whether the data of the znode was `null`. False if the data is masked.
    pub is_null: bool,
    /// Whether `data` is truncated.
    pub truncated: bool,
    /// Whether the configuration forbids showing the data of the znode.
    pub masked: bool,
    /// The ACL of the znode, without password hashes.
    pub acl: Vec<AclEntry>,
    pub stat: Stat,
}

impl From<Outcome> for AuditOutcome {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Done => Self::Done,
            Outcome::Refused => Self::Refused,
            Outcome::Unknown => Self::Unknown,
        }
    }
}
