//! Plans: the exact steps of an action, and their preconditions.

mod effect;
mod guard;
mod redact;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

#[cfg(feature = "facts")]
use super::refusal::RefusedZnode;
use super::{
    Action, Confirmation, CreateMode, JobAction, Pace, QueueFilter, Rate, Refusal, Transfer,
    Warning, WarningCode,
};
use crate::fact::{NameSources, Statement};
use crate::tree::compare::{Comparison, ShownData};
use crate::tree::item_counts::UndecidedItems;
use crate::{AclEntry, Bytes, Item, SessionId, Stat, Target, TeamNote, Timestamp, ZnodePath, Zxid};

pub use effect::{AclGrant, Effect, EffectCode, JobUnit, NamedLock, SavedContent, TailPosition};
pub use guard::{ComparedVersion, FixableFinding, Guard, GuardCode, TouchedZnode};

/// What an action or a job will do, as its reviewer reads it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "PlanOf{W}"))]
pub struct OperationPlan<W = Work> {
    /// The SHA-256 hash that identifies the plan, in hexadecimal. It covers the cluster, the
    /// action, everything that the action writes, the facts of the guards, and a server secret. It
    /// does not cover warnings and effects, so that one more waiter does not invalidate the plan.
    pub digest: String,
    /// The affected lock or queue, or the first of several. For a job, the closest common ancestor
    /// of its znodes.
    pub scope: ZnodePath,
    pub warnings: Vec<Statement<Warning>>,
    /// The notes and runbooks that are declared for the affected znodes.
    #[serde(default)]
    pub notes: Vec<TeamNote>,
    /// The expected consequences.
    pub effects: Vec<Statement<Effect>>,
    /// The text that the operator types to confirm.
    pub confirm: Confirmation,
    /// Requested znodes that the plan skips. A job lists the first thousand.
    #[serde(default)]
    pub excluded: Vec<ExcludedZnode>,
    #[serde(flatten)]
    pub work: W,
}

/// The plan of a single action. It depends only on the action and the state of the cluster.
pub type Plan = OperationPlan<Transaction>;

/// How a plan is executed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum Work {
    /// A single action runs as one transaction, and is refused if its plan changes.
    Transaction(Transaction),
    /// A job skips the znodes that change.
    Job(Job),
}

/// The steps of a single action. They succeed or fail together.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Transaction {
    pub action: Action,
    /// ZooKeeper's operations, in order.
    pub steps: Vec<Step>,
    /// Preconditions. Each is checked again right before the execution.
    pub guards: Vec<Statement<Guard>>,
    /// The znodes that must exist, starting with the target. Each is read again right before the
    /// execution.
    pub identities: Vec<ExpectedZnode>,
    /// Whether the new data is masked for the reader. If so, the data and its hash are empty in the
    /// action and in the steps.
    #[serde(default)]
    pub data_masked: bool,
    /// The data that the action changes, moves or deletes. `None` if there is no such data, or if
    /// it is masked for the reader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preview: Option<Box<Preview>>,
}

/// The plan of a job.
pub type JobPlan = OperationPlan<Job>;

/// The items or znodes that a job changes in several transactions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Job {
    /// The action on each item.
    pub action: JobAction,
    /// The number of items or znodes. A moved znode counts twice: it is created and deleted.
    pub count: u32,
    /// The number of transactions.
    pub batches: u32,
    /// The first hundred items, in the order of their processing.
    pub selected: Vec<ZnodePath>,
    /// The number of items that are left out.
    pub excluded_count: u32,
    /// The details of an `import`, a `copy` or a `move`. Other jobs do not have this field.
    pub transfer: Option<Box<TransferPlan>>,
    /// The details of a job on the items of a queue. Other jobs do not have this field.
    pub items: Option<Box<ItemPlan>>,
}

/// How the items of a job were selected, and how fast the job processes them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ItemPlan {
    /// `None` if the items were selected one by one.
    pub filter: Option<QueueFilter>,
    /// The number of selected items, before the limit of the pace.
    pub matching: u32,
    /// The items that may match the filter. The job leaves them alone.
    pub undecided: UndecidedItems,
    /// The first five items, with the beginning of their data.
    pub samples: Vec<Item>,
    pub pace: Pace,
    /// The rate that the consumers can manage beside their other work. Only for `replay`, and only
    /// if the console has seen them work.
    pub proposed_rate: Option<Rate>,
}

/// The comparison from which an import, a copy or a move was planned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TransferPlan {
    pub request: Transfer,
    /// The name of the source, if that is a file which was uploaded with a name.
    pub file_name: Option<String>,
    /// The comparison of source and target, with the first 100 differences. `None` unless the
    /// reader has the same visibility as the owner of the plan.
    pub comparison: Option<Comparison>,
}

/// The data of a znode before and after an action. The audit log does not contain it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Preview {
    pub path: ZnodePath,
    /// The data before the action. `None` for a new znode.
    pub before: Option<ShownData>,
    /// The data after the action. `None` if the znode is deleted, or moved with the same data.
    pub after: Option<ShownData>,
}

/// A znode that is left out, and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExcludedZnode {
    pub path: ZnodePath,
    #[serde(flatten)]
    pub refusal: Refusal,
}

/// One ZooKeeper operation of a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "op", rename_all = "snake_case")]
pub enum Step {
    /// Makes sure that the parent has not been replaced. Before the transaction, the parent's own
    /// data is written back to it, which raises its version. The transaction then checks for that
    /// version, and so fails if the parent was deleted and recreated in between.
    Pin {
        /// The parent.
        path: ZnodePath,
        czxid: Zxid,
    },
    /// Makes sure that the znode has not been replaced by one of the same name. Before the
    /// transaction, the znode's own data is written back to it, and the stat that this write
    /// returns is compared with the plan.
    Touch {
        path: ZnodePath,
        /// The expected data version.
        version: i32,
    },
    /// Delete a znode.
    Delete {
        path: ZnodePath,
        /// The expected data version, or -1 for any.
        version: i32,
    },
    /// Write [`Step::REVOKE_MESSAGE`] as the znode's data. A Curator client may be listening for
    /// this message.
    RequestRelease {
        path: ZnodePath,
        /// The expected data version.
        version: i32,
    },
    /// Makes sure that no consumer has the item. The transaction creates and deletes the znode with
    /// which a consumer would claim the item, and so fails if that znode exists.
    TryLock { path: ZnodePath },
    /// Create a sequential znode with the data and the ACL of another one, and delete the other
    /// one.
    Move {
        /// The old znode.
        from: ZnodePath,
        /// The path of the new znode, to which ZooKeeper appends the sequence number.
        prefix: ZnodePath,
    },
    /// Create a znode with the data and the ACL of another one, and delete the other one.
    Rename {
        /// The old znode.
        from: ZnodePath,
        /// The new path.
        path: ZnodePath,
    },
    /// Check the data version.
    Check {
        path: ZnodePath,
        /// The expected data version.
        version: i32,
    },
    /// Create a persistent directory without data, if it does not exist.
    CreateDirectory {
        path: ZnodePath,
        /// The znode whose ACL is copied to the new directory.
        acl_of: ZnodePath,
    },
    /// Create the znode that stores the origin of a dead letter, with the item's ACL.
    CreateOrigin {
        /// The new znode.
        path: ZnodePath,
        /// The item.
        of: ZnodePath,
        /// The queue of the item.
        queue: ZnodePath,
        /// The path for replaying the item, to which ZooKeeper appends the sequence number.
        prefix: ZnodePath,
    },
    /// Create a znode.
    Create {
        /// The path of the new znode. If the znode is sequential, ZooKeeper appends the sequence
        /// number.
        prefix: ZnodePath,
        data: Bytes,
        /// The znode whose ACL is copied to the new znode.
        acl_of: ZnodePath,
        #[serde(
            default = "CreateMode::sequential",
            skip_serializing_if = "CreateMode::is_sequential"
        )]
        mode: CreateMode,
    },
    /// Replace the data of a znode.
    SetData {
        path: ZnodePath,
        /// The expected data version.
        version: i32,
        /// SHA-256 of the new data, in hexadecimal. The data is in the action, or in the audit log
        /// if it is restored.
        sha256: String,
        /// The size of the new data in bytes.
        size: u32,
    },
    /// Replace the ACL of a znode. ZooKeeper cannot do this in a transaction, so the step is sent
    /// as a separate request.
    SetAcl {
        path: ZnodePath,
        /// The expected ACL version.
        acl_version: i32,
        acl: Vec<AclEntry>,
    },
    /// Create and delete a child several times, so that the next sequential child gets a higher
    /// number.
    RaiseCounter { path: ZnodePath, by: u32 },
    /// Create a saved or copied znode, with its data and its ACL.
    Recreate {
        path: ZnodePath,
        /// SHA-256 of its data, in hexadecimal.
        sha256: String,
        /// The size of its data in bytes.
        size: u32,
    },
}

/// A znode that must exist.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExpectedZnode {
    pub path: ZnodePath,
    /// The transaction that created the znode.
    pub czxid: Zxid,
    /// The data version of the znode.
    pub version: i32,
    /// The session that owns the znode.
    pub session: Option<SessionId>,
    pub created: Timestamp,
    /// The name of the client that owns the znode.
    pub identity: Option<String>,
    #[serde(default)]
    pub name_sources: NameSources,
}

impl<W> OperationPlan<W> {
    /// Returns whether the plan warns that it cannot be undone. Actions that can never be undone,
    /// such as a release, do not always have this warning.
    pub fn rules_out_undo(&self) -> bool {
        let mut warnings = self.warnings.iter();
        warnings.any(|warning| warning.code() == WarningCode::NoUndo)
    }

    fn map_work<V>(self, convert: impl FnOnce(W) -> V) -> OperationPlan<V> {
        OperationPlan {
            digest: self.digest,
            scope: self.scope,
            warnings: self.warnings,
            notes: self.notes,
            effects: self.effects,
            confirm: self.confirm,
            excluded: self.excluded,
            work: convert(self.work),
        }
    }
}

impl Job {
    /// Returns the limits of the job's speed. Only jobs on items can have any.
    pub fn pace(&self) -> Pace {
        self.items
            .as_ref()
            .map_or_else(Pace::default, |items| items.pace)
    }

    /// Returns how long the job takes at its rate, in milliseconds. Large items can make it slower
    /// than its rate, because it sends one transaction a second.
    pub fn duration_ms(&self) -> Option<u64> {
        let by_rate = self.pace().per_second?.millis_for(self.count.into());
        let pauses = u64::from(self.batches.saturating_sub(1));
        Some(by_rate.max(pauses * Pace::MIN_INTERVAL_MS))
    }
}

impl OperationPlan {
    /// Returns the transaction of a single action, or `None` for a job.
    pub fn transaction(&self) -> Option<&Transaction> {
        match &self.work {
            Work::Transaction(transaction) => Some(transaction),
            Work::Job(_) => None,
        }
    }

    /// Returns the job, or `None` for a single action.
    pub fn job(&self) -> Option<&Job> {
        match &self.work {
            Work::Transaction(_) => None,
            Work::Job(job) => Some(job),
        }
    }

    pub fn is_job(&self) -> bool {
        self.job().is_some()
    }

    /// Returns a copy of the plan, typed as the plan of a single action. Returns `None` for a job.
    pub fn to_action(&self) -> Option<Plan> {
        let transaction = self.transaction()?.clone();
        Some(self.clone().map_work(|_| transaction))
    }

    /// Returns the number of znodes that the plan skips, including any that `excluded` does not
    /// list.
    pub fn excluded_count(&self) -> u32 {
        let listed = u32::try_from(self.excluded.len()).unwrap_or(u32::MAX);
        self.job().map_or(listed, |job| job.excluded_count)
    }
}

#[cfg(feature = "facts")]
impl From<&ExcludedZnode> for RefusedZnode {
    fn from(excluded: &ExcludedZnode) -> Self {
        Self {
            path: (&excluded.path).into(),
            code: excluded.refusal.code,
            refusal: Some(excluded.refusal.clone()),
        }
    }
}

impl From<Plan> for OperationPlan {
    fn from(plan: Plan) -> Self {
        plan.map_work(Work::Transaction)
    }
}

impl From<JobPlan> for OperationPlan {
    fn from(plan: JobPlan) -> Self {
        plan.map_work(Work::Job)
    }
}

impl Plan {
    /// Creates a plan that no person reviews or confirms, such as the plan of a batch or a plan
    /// from the audit log. Such a plan has no sentences.
    #[cfg(feature = "facts")]
    pub fn unreviewed(digest: String, scope: ZnodePath, work: Transaction) -> Self {
        Self {
            digest,
            scope,
            warnings: Vec::new(),
            notes: Vec::new(),
            effects: Vec::new(),
            confirm: Confirmation::by_count(super::Prompt::ZnodeCount, work.steps.len()),
            excluded: Vec::new(),
            work,
        }
    }
}

impl Transaction {
    /// Creates a transaction without guards and without a preview.
    pub fn new(action: Action, steps: Vec<Step>, identities: Vec<ExpectedZnode>) -> Self {
        Self {
            action,
            steps,
            guards: Vec::new(),
            identities,
            data_masked: false,
            preview: None,
        }
    }

    /// The znodes that will be deleted.
    pub fn deleted_znodes(&self) -> impl Iterator<Item = &ExpectedZnode> {
        let deleted: BTreeSet<&ZnodePath> = self.steps.iter().filter_map(Step::deletes).collect();
        self.identities
            .iter()
            .filter(move |identity| deleted.contains(&identity.path))
    }

    /// Whether the item is identified by its data instead of its znode.
    pub fn follows_item_data(&self) -> bool {
        self.guards
            .iter()
            .any(|guard| guard.code() == GuardCode::SameData)
    }

    /// Returns the znode that the plan deletes although the console may not read it, if any. Such a
    /// plan has no other step.
    pub fn unreadable_znode(&self) -> Option<&ExpectedZnode> {
        let mut guards = self.guards.iter();
        let is_unreadable = guards.any(|guard| guard.code() == GuardCode::StillUnreadable);
        self.identities.first().filter(|_| is_unreadable)
    }

    /// Removes the password hashes from new ACLs.
    pub fn remove_password_hashes(&mut self) {
        self.action.remove_password_hashes();
        let acls = self.steps.iter_mut().filter_map(|step| match step {
            Step::SetAcl { acl, .. } => Some(acl),
            _ => None,
        });
        acls.flatten().for_each(AclEntry::remove_password_hash);
    }

    /// Shortens the new data in the action and in the steps to at most `length` bytes.
    pub fn truncate_data(&mut self, length: usize) {
        self.action.truncate_data(length);

        for step in &mut self.steps {
            if let Step::Create { data, .. } = step {
                data.0.truncate(length);
            }
        }
    }
}

impl Step {
    /// The data that asks a holder to release its lock (Curator, `Revoker.attemptRevoke`).
    pub const REVOKE_MESSAGE: &'static str = "__REVOKE__";
    /// The version number that makes ZooKeeper skip its version check.
    pub const ANY_VERSION: i32 = -1;

    /// Returns the path that the step creates, without the sequence number of a sequential znode.
    /// Returns `None` for a try-lock.
    pub fn creates(&self) -> Option<&ZnodePath> {
        match self {
            Self::Move { prefix: path, .. }
            | Self::Create { prefix: path, .. }
            | Self::Rename { path, .. }
            | Self::CreateOrigin { path, .. }
            | Self::Recreate { path, .. } => Some(path),
            _ => None,
        }
    }

    /// Returns the znode that the step deletes.
    pub fn deletes(&self) -> Option<&ZnodePath> {
        match self {
            Self::Delete { path, .. }
            | Self::Move { from: path, .. }
            | Self::Rename { from: path, .. } => Some(path),
            _ => None,
        }
    }
}

impl ExpectedZnode {
    /// Returns false if ZooKeeper withholds the stat. In that case, `created` is the time at which
    /// the console first saw the znode.
    pub fn has_stat(&self) -> bool {
        self.version != Stat::UNKNOWN_VERSION
    }

    /// Returns whether `stat` belongs to this znode and has the given data version.
    pub fn matches(&self, stat: &Stat, version: i32) -> bool {
        stat.czxid == self.czxid && stat.owner() == self.session && stat.version == version
    }

    pub fn target(&self) -> Target {
        Target {
            path: self.path.clone(),
            czxid: self.czxid,
            version: self.version,
            session: self.session,
        }
    }
}
