//! The risks of plans.

use crate::access::redact::{Reader, Redact};
use crate::action::ReturnPosition;
use crate::cluster::files::Certainty;
use crate::fact::protection::{Protection, RecipeDirectory};
use crate::fact::{Excerpt, FactPath, RecipeText, Verbatim, fact};
use crate::finding::directories::QuotaUnit;
use crate::tree::queue::MessageCount;
use crate::{LockKind, SessionId, Timestamp};

fact!(
    #[code(WarningCode)]
    /// A risk that the operator accepts by executing a plan.
    pub enum Warning {
        /// The old holder continues. `reaction` is from the recipe.
        OldHolderNotNotified {
            kind: LockKind,
            reaction: RecipeText,
        },
        /// The reaction of the old holder's library was not observed.
        OldHolderReactionUnknown {
            kind: LockKind,
            reaction: RecipeText,
        },
        NoUndo {
            change: IrreversibleChange,
        },
        PersistentHolder,
        /// Only its handovers show that `lock` is a lock. `usual_ms` is the median of its last holds.
        ObservedLock {
            lock: FactPath,
            usual_ms: Option<u32>,
        },
        /// Only its shape suggests that `lock` is a lock. `contenders` counts its holders and waiters.
        UncertainLock {
            lock: FactPath,
            contenders: u32,
            usual_ms: Option<u32>,
        },
        /// Several libraries use the directory of the lock.
        MixedLock,
        /// A later holder can get the same path.
        MayDeleteSuccessor,
        /// Clients watch a znode that is deleted. A job of Iceberg never got its lock again after that, also not after an undo.
        WatchersMayNotRecover,
        /// The console knows the library of a lock, but not the application that uses it.
        UnknownApplication,
        /// The tree shows no waiter of `lock`, nor of `more` other locks of the plan.
        NoWaiters {
            lock: FactPath,
            more: u32,
        },
        /// The watches contradict a declared recipe.
        HolderWaits,
        /// The watches could not confirm the holder. `pending` is true if a later report may.
        HolderUnchecked {
            pending: bool,
        },
        LockBlocked {
            blockage: Blockage,
        },
        /// A fix that deletes `znode` is available.
        FixFirst {
            znode: FactPath,
        },
        /// An eviction skips this many locks.
        LocksSkipped {
            count: u32,
        },
        /// An eviction cannot find the locks in left-out subtrees.
        LocksLeftOut,
        ReleaseAlreadyRequested {
            at: Timestamp,
        },
        /// The holder may not listen for a request to release.
        ListenerUnknown {
            missing: MissingWatches,
        },
        ProcessedTwice {
            disconnected: bool,
        },
        /// The reaction of the consumer that loses its item.
        OldConsumerReaction {
            library: ConsumerLibrary,
            position: ReturnPosition,
        },
        AgeResets,
        /// The item goes ahead of others, and consumers do not list the children again for each item.
        TakenLate,
        /// `first` is the first item of the queue.
        PriorityChanges {
            priority: i32,
            first: FactPath,
        },
        SequenceNumberReused,
        /// Consumers do not claim items. `declared` is true for a declared recipe.
        InFlightInvisible {
            declared: bool,
        },
        /// Consumers can claim items, and neither the layout nor a declaration says where.
        LockPathUnknown,
        /// Only the way its items have left shows that `queue` is a queue.
        ObservedQueue {
            queue: FactPath,
        },
        /// The console knows the library of a queue, but not the applications that use it.
        UnknownConsumers,
        /// kazoo 2.11 creates the directory of a `Lock` only before its first use (`assured_path`).
        LockMayBeReused,
        /// `restored` is false for a new item.
        ItemConsumed {
            restored: bool,
        },
        /// A directory of a queue is deleted, or restored after that.
        ConsumersStop {
            library: ConsumerLibrary,
        },
        /// `reason` is why the item became a dead letter.
        ProcessedAgain {
            reason: Excerpt,
        },
        /// Items have several messages each: those in `named`, which have the most, and `more`.
        SeveralMessages {
            named: Vec<ItemMessages>,
            more: u32,
        },
        /// The plan is refused unless a rule of the policy allows the action by name.
        Protection {
            protection: Protection,
        },
        /// An application is at `/`, and the znode is in none of its known subtrees.
        BesideApplication {
            application: Verbatim,
        },
        UsedByClients {
            owner: RecipeDirectory,
        },
        /// The subtree contains locks or queues: those in `named`, and `more`.
        ContainsRecipes {
            named: Vec<RecipeDirectory>,
            more: u32,
            change: SubtreeChange,
        },
        /// The subtree contains `count` ephemeral znodes, of the sessions in `owners` and of `more_owners`.
        ContainsEphemerals {
            count: u32,
            owners: Vec<EphemeralOwner>,
            more_owners: u32,
        },
        UnreadableZnodes {
            count: u32,
        },
        /// ZooKeeper withholds the version and the owner of the deleted znode.
        StatWithheld,
        /// The next sequential children of these directories get low numbers again: of `recipes`, `others`, and `more`. A counter is
        /// raised by at most `max`.
        CountersRestart {
            recipes: Vec<RecipeDirectory>,
            others: Vec<FactPath>,
            more: u32,
            max: u32,
        },
        /// The plan lists these znodes with the reasons.
        ZnodesLeftOut {
            count: u32,
        },
        /// The source or the target lacks the znodes below `first`, and below `more` other paths. These are paths in the target.
        SubtreesLeftOut {
            first: FactPath,
            more: u32,
        },
        /// New znodes become items of an existing queue.
        ItemsConsumed,
        /// The undo of a move restores `count` znodes whose copies are gone.
        CopiesGone {
            count: u32,
        },
        /// The undo of a copy deletes or replaces `count` znodes whose sources are gone.
        OriginalsGone {
            count: u32,
        },
        /// The undo of a copy deletes or replaces `count` znodes whose sources are in a left-out subtree.
        OriginalsLeftOut {
            count: u32,
        },
        /// A move deletes `count` sequential znodes without copying them, because the target has equal ones.
        EqualItemsMerge {
            count: u32,
        },
        /// A move takes locks or queues away from their clients: those in `named`, and `more`. `is_in_use` is set if a client holds or
        /// waits for one of the locks, or has claimed an item.
        MovesRecipes {
            named: Vec<RecipeDirectory>,
            more: u32,
            is_in_use: bool,
        },
        /// `path` is the first copy of a key or a password of a known application that has no mask.
        CopiesSecrets {
            path: FactPath,
        },
        /// ZooKeeper has no transaction that spans two sessions.
        MoveBetweenClusters,
        /// An undo creates znodes although nothing shows that the action ran on this ensemble, with this chroot.
        EnsembleUnconfirmed,
        /// `path` is the first znode that needs a raised `jute.maxbuffer`. `size` is that of its data, in bytes.
        AboveDefaultMaxbuffer {
            path: FactPath,
            size: u32,
        },
        /// The znodes that a quota counts would reach `needed`.
        AboveHardQuota {
            path: FactPath,
            unit: QuotaUnit,
            limit: u64,
            needed: u64,
        },
        /// The format of a file shows ephemeral znodes as persistent.
        EphemeralsBecomePersistent,
        /// A file was exported from a data directory, at a moment that is not exact.
        UncertainMoment {
            certainty: Certainty,
        },
        FileWithoutAcls,
        AclsNotCompared,
        /// ZooKeeper has confirmed that a new ACL denies these to the console: 1 read, 16 admin, or their sum.
        ConsoleLosesAccess {
            permissions: u32,
        },
        /// The console cannot find out whether a new ACL names its users.
        ConsoleMayLoseAccess,
        /// The data is the limit of a kazoo semaphore. Each `Semaphore` object compares it with its own before its first use.
        SemaphoreLimit {
            semaphore: FactPath,
        },
        InvalidJson,
        TtlNeedsExtendedTypes,
    }
);

fact!(
    /// Why the console cannot undo a change.
    pub enum IrreversibleChange {
        Fix,
        Release,
        GiveBack,
        DeleteInsideLock,
        OnlyEphemerals,
        /// The console has no READ permission on the deleted znode, so nothing is saved.
        Unreadable,
        /// Nothing is saved.
        AboveLimit {
            max_znodes: u32,
            max_mib: u32,
        },
        /// ZooKeeper withholds the ACL, or its password hashes.
        AclIncomplete {
            path: FactPath,
        },
        /// The request that writes it back would be too large.
        ZnodeTooLarge {
            path: FactPath,
        },
        /// The hard quota of the subtree has too little room to write all of it back.
        AboveHardQuota {
            path: FactPath,
        },
        /// `permission` is ZooKeeper's bit: 1 read, 4 create, 8 delete or 16 admin.
        PermissionMissing {
            path: FactPath,
            permission: u32,
        },
        PermissionUnknown {
            path: FactPath,
        },
        /// The reader lacks `restore`, or `delete` for the znodes that the plan creates.
        ForbiddenByPolicy,
    }
);

fact!(
    /// A known reason why no client gets a lock.
    pub enum Blockage {
        /// A Curator semaphore has more leases than it allows.
        WedgedSemaphore { lease: FactPath },
        /// A reader of kazoo before 2.9 waits for a later writer.
        WatchesSuccessor { reader: FactPath, writer: FactPath },
        /// The first waiter of a semaphore does not take its turn.
        BlockedSemaphore { waiter: FactPath },
        /// The znode of a holder has outlived its session.
        HolderWithoutSession { holder: FactPath },
    }
);

fact!(
    /// Why the watches of a holder are unknown.
    #[derive(Copy)]
    pub enum MissingWatches {
        /// No server reports watches.
        NoReport,
        /// The holder may not have set its watch yet.
        JustAcquired,
        /// The holder's server did not answer.
        SessionNotReported,
    }
);

fact!(
    /// A library whose consumers react to changes in a known way.
    #[derive(Copy)]
    pub enum ConsumerLibrary {
        Kazoo,
        Curator,
    }
);

fact!(
    /// The operation on each znode of a subtree.
    #[derive(Copy)]
    pub enum SubtreeChange {
        Delete,
        SetAcl,
    }
);

fact!(
    /// A session with the number of its znodes in a subtree.
    pub struct EphemeralOwner {
        pub session: SessionId,
        pub count: u32,
    }
);

/// An item with several messages.
#[derive(Debug, Clone, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ItemMessages {
    pub item: FactPath,
    /// `null` if the item is masked or hidden.
    pub messages: Option<MessageCount>,
}

impl Redact for ItemMessages {
    fn redact(&mut self, reader: &dyn Reader) {
        if !self
            .item
            .path()
            .is_some_and(|path| reader.can_see_data(path))
        {
            self.messages = None;
        }
        self.item.redact(reader);
    }
}
