//! The expected consequences of plans.

use crate::action::{CreateMode, JobAction, ReturnPosition};
use crate::fact::{Client, FactPath, RecipeText, Verbatim, fact};
use crate::{AclEntry, Timestamp};

fact!(
    #[code(EffectCode)]
    /// An expected consequence of a plan. Sizes are in bytes. `at` is set if the plan releases several locks.
    pub enum Effect {
        NoWaiters {
            lock: Option<NamedLock>,
        },
        /// The lock is one znode, so clients that wait for it create none.
        WaitersUnknown {
            lock: Option<NamedLock>,
        },
        NextHolder {
            lock: Option<NamedLock>,
            client: Client,
        },
        /// Clients that get the lock besides those that are named.
        MoreNextHolders {
            lock: Option<NamedLock>,
            count: u32,
        },
        /// The first waiter is a writer, and other readers still hold the lock.
        NextStillWaits {
            lock: Option<NamedLock>,
            client: Client,
            readers: u32,
        },
        /// No client waits, but the read/write lock has another holder.
        StillHeld {
            lock: Option<NamedLock>,
            client: Client,
        },
        /// The next holder is a writer, although a reader behind it counts as a holder.
        ReaderOverlaps {
            lock: Option<NamedLock>,
            client: Client,
        },
        StillWaiting {
            lock: Option<NamedLock>,
            count: u32,
        },
        /// The consequence of a late release by the old holder. `description` is from the recipe.
        LateRelease {
            lock: Option<NamedLock>,
            description: RecipeText,
        },
        /// Released locks that are not described.
        MoreLocksReleased {
            count: u32,
        },
        /// `evicted` is false if only one lock is released.
        SessionStaysOpen {
            evicted: bool,
        },
        HolderNotified,
        WaitsForRelease,
        /// Another pending lease of the semaphore can be acquired.
        PendingLeaseAcquired,
        /// The owner of the deleted znode queues again. `writer` is `null` for a lease.
        QueuesAgain {
            writer: Option<Client>,
        },
        ReaderAcquires {
            reader: Client,
        },
        /// The action waits until no consumer has the item.
        WaitsForFreeItem,
        ItemMovedToHead,
        ItemMovedToTail {
            position: TailPosition,
        },
        ItemGivenBack,
        DataAndAclKept {
            size: u32,
        },
        /// The item becomes a dead letter.
        ItemDeadLettered {
            dead_letter: FactPath,
        },
        OriginStored,
        /// `framed` is true if `size` includes Curator's framing.
        ItemAdded {
            size: u32,
            framed: bool,
        },
        AclOfDirectory {
            directory: FactPath,
        },
        /// The item is deleted.
        ItemDeleted,
        ZnodesDeleted {
            count: u32,
            size: u64,
        },
        UnreadableDeleted,
        /// The actions of a batch succeed or fail together.
        AtomicBatch {
            count: u32,
        },
        AtomicDeletion,
        CanBeRestored {
            saved: SavedContent,
        },
        /// At least this many clients are notified.
        WatchersNotified {
            count: u32,
        },
        /// `acl_of` is the closest ancestor that exists.
        ZnodeCreated {
            size: u32,
            acl_of: FactPath,
        },
        /// `parent` and `count - 1` of its ancestors are missing.
        CreatesParents {
            parent: FactPath,
            count: u32,
        },
        Lifetime {
            mode: CreateMode,
        },
        DataReplaced {
            old_size: u32,
            new_size: u32,
        },
        NewAcl {
            entries: Vec<AclGrant>,
        },
        ZnodesRestored {
            count: u32,
        },
        /// A restored znode has a new stat.
        NewStat,
        /// Clients cannot see whether a znode is a container or has a TTL.
        RestoredAsPersistent,
        /// The sequence counters of `count` directories are raised.
        CountersRaised {
            count: u32,
        },
        OldDataRestored {
            count: u32,
        },
        /// The undo of an import, a copy or a move.
        CreatedZnodesDeleted {
            count: u32,
        },
        /// The numbers of znodes that an import, a copy or a move changes in its target.
        TargetWritten {
            created: u32,
            edited: u32,
            acls: u32,
            deleted: u32,
        },
        /// A move deletes `count` znodes. `kept` persistent ones stay.
        SourceDeleted {
            cluster: Verbatim,
            path: FactPath,
            count: u32,
            kept: u32,
        },
        EphemeralsStay {
            count: u32,
        },
        /// `count` members of locks are not written. `lock` is that of the first.
        LockMembersStay {
            count: u32,
            lock: FactPath,
        },
        AclsInherited,
        AclsRestored {
            count: u32,
        },
        ItemsRequeued,
        ItemsGetPriority {
            priority: i32,
        },
        /// `time` is `null` for the time of the execution.
        ItemsGetTime {
            time: Option<Timestamp>,
        },
        ItemsGivenBack {
            position: ReturnPosition,
        },
        ItemsDeadLettered,
        ItemsReplayed,
        ItemsDeleted,
        /// ACLs are replaced without a transaction.
        AclsReplacedOneByOne,
        /// A job needs at least this many transactions.
        InBatches {
            transactions: u32,
            unit: JobUnit,
        },
        /// The first action in a cluster creates the directory of the commit markers.
        CreatesMarkerDirectory,
    }
);

impl EffectCode {
    /// Whether an operator can decide without it. Reviews show such an effect only on request.
    pub fn is_detail(self) -> bool {
        matches!(self, Self::LateRelease | Self::SessionStaysOpen)
    }
}

fact!(
    /// One of several locks of a plan.
    pub struct NamedLock {
        pub path: FactPath,
    }
);

fact!(
    /// The place of an item that gets a new number.
    pub enum TailPosition {
        Behind {
            others: u32,
        },
        OnlyItem,
        SamePriority,
        SameTime,
        NewPriority {
            priority: i32,
            /// The number of items that consumers take first. `null` in a batch, and if there are very many.
            #[serde(default)]
            ahead: Option<u32>,
            /// The number of all other items, if `ahead` is known.
            #[serde(default)]
            others: u32,
        },
        NewTime {
            time: Timestamp,
        },
        /// It was taken by a consumer.
        GivenBack,
        /// It was a dead letter.
        Replayed {
            directory: FactPath,
        },
    }
);

fact!(
    /// The state that the audit log saves for an undo.
    #[derive(Copy)]
    pub enum SavedContent {
        Item,
        Znodes,
        Data,
        Acls,
        /// Those of an import, a copy or a move.
        Changes,
        /// The paths of a new znode and its new parents, with a hash of their data.
        Creation,
    }
);

fact!(
    /// An entry of an ACL, without a password hash.
    pub struct AclGrant {
        /// `SCHEME:ID`, or `digest:USER`.
        pub grantee: Verbatim,
        /// The sum of 1 read, 2 write, 4 create, 8 delete and 16 admin.
        pub permissions: u32,
    }
);

fact!(
    /// The unit of a job's count.
    #[derive(Copy)]
    pub enum JobUnit {
        Items,
        Znodes,
    }
);

impl Effect {
    /// The action that a job applies to the items of a queue. `None` for the jobs that work on trees.
    pub fn of_job(action: &JobAction) -> Option<Self> {
        Some(match action {
            JobAction::Requeue {
                priority: Some(priority),
                ..
            } => Self::ItemsGetPriority {
                priority: *priority,
            },
            JobAction::Requeue {
                not_before: Some(due),
                ..
            } => Self::ItemsGetTime { time: due.time() },
            JobAction::Requeue { .. } => Self::ItemsRequeued,
            JobAction::GiveBack { to, .. } => Self::ItemsGivenBack { position: *to },
            JobAction::DeadLetter {} => Self::ItemsDeadLettered,
            JobAction::Replay {} => Self::ItemsReplayed,
            JobAction::Delete {} => Self::ItemsDeleted,
            JobAction::SetAcl { .. }
            | JobAction::Restore {}
            | JobAction::Import {}
            | JobAction::Copy {}
            | JobAction::Move {} => return None,
        })
    }
}

impl From<&AclEntry> for AclGrant {
    fn from(entry: &AclEntry) -> Self {
        let id = match entry.id.split_once(':') {
            Some((user, _hash)) if entry.scheme == "digest" => user,
            _ => &entry.id,
        };

        Self {
            grantee: Verbatim::new(format!("{}:{id}", entry.scheme)),
            permissions: entry.permissions,
        }
    }
}
