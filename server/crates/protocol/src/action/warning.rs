//! The risks of plans. The first sentence of a warning names the risk, because a dialog with many
//! warnings shows nothing more until its details are opened.

use crate::access::redact::{Reader, Redact};
use crate::action::ReturnPosition;
use crate::cluster::files::Certainty;
use crate::fact::protection::{Protection, RecipeDirectory};
use crate::fact::{Excerpt, FactPath, RecipeText, Verbatim, counted, fact, worded_fact};
use crate::finding::directories::QuotaUnit;
use crate::text::duration::format_duration;
use crate::tree::queue::MessageCount;
use crate::{LockKind, SessionId, Timestamp, ZnodePath};

worded_fact! {
    #[code(WarningCode)]
    /// A risk that the operator accepts by executing a plan.
    pub enum Warning {
        /// The old holder is not notified, and keeps running. `reaction` comes from the recipe.
        #[sentence(old_holder(*kind, reaction))]
        OldHolderNotNotified { kind: LockKind, reaction: RecipeText },

        /// The reaction of the old holder's library was not observed.
        #[sentence(old_holder(*kind, reaction))]
        OldHolderReactionUnknown { kind: LockKind, reaction: RecipeText },

        #[sentence(no_undo(change))]
        NoUndo { change: IrreversibleChange },

        #[sentence("To keep the items, move them to the dead letters instead.")]
        DeadLettersKeepItems,

        #[sentence(
            "The queue could get more items than Java consumers can list, and they may then lose items. \
             Bring back fewer, or only while the queue is below a depth."
        )]
        QueueGetsTooLong,

        #[sentence(
            "The client may still be running. The znode is persistent, so ZooKeeper cannot tell. \
             Read its data first."
        )]
        PersistentHolder,

        /// The only evidence that `lock` is a lock is that the console has seen it change hands.
        /// `usual_ms` is the median duration of its recent holds.
        #[sentence(observed_lock(lock, *usual_ms))]
        ObservedLock { lock: FactPath, usual_ms: Option<u32> },

        /// The only evidence that `lock` is a lock is the layout of its znodes. `contenders` counts
        /// its holders and waiters.
        #[sentence(uncertain_lock(lock, *contenders, *usual_ms))]
        UncertainLock { lock: FactPath, contenders: u32, usual_ms: Option<u32> },

        /// Several libraries use the directory of the lock.
        #[sentence(
            "Several libraries use this lock. They may ignore each other, so another client may \
             hold it already."
        )]
        MixedLock,

        /// A later holder's znode can get the same path as the deleted one, so the old holder's
        /// unlock could delete it.
        #[sentence(
            "A late unlock by the old holder may delete a later holder's znode, and this can \
             repeat from holder to holder. Their znodes can have the same name, so two clients \
             then work at once until the lock stays free for a while. Stop the old holder's \
             process first, if you can."
        )]
        MayDeleteSuccessor,

        /// Clients watch a znode that the plan deletes. An Iceberg job then never gets its lock
        /// again, not even after an undo.
        #[sentence(
            "A client that watches a deleted znode may not recover, even after an undo. It may \
             need a restart."
        )]
        WatchersMayNotRecover,

        /// The console knows the library of a lock, but not the application that uses it.
        #[sentence(
            "The application may treat a lost lock as the holder's death. The console knows only \
             the layout of this lock, not the application. Some applications then abort the \
             holder's job, or give its resources to another."
        )]
        UnknownApplication,

        /// The tree shows no waiters for `lock`, or for `more` other locks in the plan.
        #[sentence(no_waiters(lock, *more))]
        NoWaiters { lock: FactPath, more: u32 },

        /// The watches contradict a declared recipe.
        #[sentence(
            "This client may not hold the lock. ZooKeeper's watches show that it waits for \
             another one, although the declared recipe says that it holds."
        )]
        HolderWaits,

        /// The console could not confirm from the servers' lists of watches that the holder is not
        /// itself waiting. `pending` is true if the next list may still confirm it.
        #[sentence(holder_unchecked(*pending).into())]
        HolderUnchecked { pending: bool },

        #[sentence(blockage.sentence())]
        LockBlocked { blockage: Blockage },

        /// The lock is blocked for a known reason, which the action `fix` resolves by deleting
        /// `znode`.
        #[sentence(
            "This lock is blocked for a known reason, so its supposed holder may not hold it. Fix \
             it first by deleting `{}`.",
            znode.name()
        )]
        FixFirst { znode: FactPath },

        /// An eviction skips this many locks.
        #[sentence(match count {
            1 => "1 lock of this session is not released. The plan lists the reason.".into(),
            _ => format!(
                "{count} locks of this session are not released. The plan lists the reasons."
            ),
        })]
        LocksSkipped { count: u32 },

        /// An eviction cannot find the locks in left-out subtrees.
        #[sentence(
            "The session may keep other locks. The console cannot see or release those in \
             subtrees that are left out."
        )]
        LocksLeftOut,

        #[sentence("The holder was already asked to release at {at}, and still holds the lock.")]
        ReleaseAlreadyRequested { at: Timestamp },

        /// The holder may not listen for a request to release.
        #[sentence(listener_unknown(*missing))]
        ListenerUnknown { missing: MissingWatches },

        #[sentence(processed_twice(*disconnected).into())]
        ProcessedTwice { disconnected: bool },

        /// The reaction of the consumer that loses its item.
        #[sentence(old_consumer_reaction(*library, *position).into())]
        OldConsumerReaction { library: ConsumerLibrary, position: ReturnPosition },

        #[sentence(
            "The new znode has a new number and creation time, so the item's age starts again."
        )]
        AgeResets,

        /// The item moves ahead of other items, but consumers do not list the queue again before
        /// each item that they take.
        #[sentence(
            "A running consumer may first take the other items that it has already listed, even \
             those behind this one."
        )]
        TakenLate,

        /// `first` is the first item of the queue.
        #[sentence(
            "The item's priority changes permanently to {priority}. This places it before `{}`, \
             the current first item.",
            first.name()
        )]
        PriorityChanges { priority: i32, first: FactPath },

        #[sentence(
            "The new name has a lower number than ZooKeeper would assign, so an earlier item may \
             have had the same name."
        )]
        SequenceNumberReused,

        /// Consumers do not claim items. `declared` is true for a declared recipe.
        #[sentence(in_flight_invisible(*declared).into())]
        InFlightInvisible { declared: bool },

        /// Consumers may claim items, but neither the layout nor a declaration says where the
        /// claims are stored.
        #[sentence(
            "The item is processed twice if a consumer already has it. The console cannot rule \
             that out, because it does not know for certain where consumers claim items. A recipe \
             can declare that directory."
        )]
        LockPathUnknown,

        /// The only evidence that `queue` is a queue is the way in which its items have been
        /// removed.
        #[sentence(
            "The console does not know the code of these consumers. It takes `{queue}` for a \
             queue because it saw at least ten items leave in order. The application may depend on \
             an item's name or position."
        )]
        ObservedQueue { queue: FactPath },

        /// The console knows the library of a queue, but not the applications that use it.
        #[sentence(
            "The application may depend on the item's name or position. The console knows only \
             the layout of this queue, not its producers and consumers."
        )]
        UnknownConsumers,

        /// kazoo 2.11 creates the directory of a `Lock` only before the object's first use
        /// (`assured_path`), so it does not recreate a deleted directory.
        #[sentence(
            "A running kazoo client that reuses its object for one of these locks fails until it \
             creates a new one."
        )]
        LockMayBeReused,

        /// A consumer will process the item. `restored` is true for a restored item, and false for
        /// a new one.
        #[sentence(match restored {
            false => "A consumer processes the item like any other, so make sure that it \
                does no harm.".into(),
            true => "A consumer takes the item again. It returns to its old position, but a \
                running consumer may first take the items that it has already listed.".into(),
        })]
        ItemConsumed { restored: bool },

        /// A directory of a queue is deleted, or is restored after it was deleted.
        #[sentence(consumers_stop(*library).into())]
        ConsumersStop { library: ConsumerLibrary },

        /// `reason` is why the item became a dead letter.
        #[sentence(processed_again(reason.text()))]
        ProcessedAgain { reason: Excerpt },

        /// The selected dead letters share a directory, but come from `count` queues.
        #[sentence(
            "These dead letters come from {count} queues. To select those of one queue, use a \
             filter such as `origin:/jobs/mail`."
        )]
        SeveralOrigins { count: u32 },

        /// Some items contain several messages. `named` lists the items with the most messages, and
        /// `more` counts the rest.
        #[sentence(several_messages(named, *more))]
        SeveralMessages { named: Vec<ItemMessages>, more: u32 },

        /// The plan is refused unless a rule of the policy allows the action by name.
        #[sentence(protection.sentence())]
        Protection { protection: Protection },

        /// An application stores its data directly below `/`, and the znode is not in any of that
        /// application's known subtrees.
        #[sentence(
            "{application} keeps its data at the top of this tree, and this znode may be part of \
             it."
        )]
        BesideApplication { application: Verbatim },

        #[sentence("Clients of {} may depend on this znode.", owner.phrase())]
        UsedByClients { owner: RecipeDirectory },

        /// The subtree contains locks or queues. `named` lists some of them, and `more` counts the
        /// rest.
        #[sentence(contains_recipes(named, *more, *change))]
        ContainsRecipes { named: Vec<RecipeDirectory>, more: u32, change: SubtreeChange },

        /// The subtree contains `count` ephemeral znodes. `owners` lists some of the sessions that
        /// own them, and `more_owners` counts the rest.
        #[sentence(ephemerals(*count, owners, *more_owners))]
        ContainsEphemerals { count: u32, owners: Vec<EphemeralOwner>, more_owners: u32 },

        #[sentence(
            "The console has no READ permission for {count} of these znodes. It cannot list the \
             children there, so their ACLs stay the same."
        )]
        UnreadableZnodes { count: u32 },

        /// ZooKeeper withholds the version and the owner of the deleted znode.
        #[sentence(
            "The console cannot check whether a client still writes to this znode or owns it. \
             ZooKeeper withholds its stat, so the transaction deletes any version, even of a znode \
             that is recreated at the very last moment."
        )]
        StatWithheld,

        /// The sequence counters of some directories restart, so their next sequential children get
        /// low numbers again. `recipes` and `others` list such directories, and `more` counts the
        /// rest. The console raises a counter by at most `max`.
        #[sentence(counters_restart(recipes, others, *more, *max))]
        CountersRestart {
            recipes: Vec<RecipeDirectory>,
            others: Vec<FactPath>,
            more: u32,
            max: u32,
        },

        /// Producers have added `count` items whose numbers are too low, because the sequence
        /// counter of their directory has restarted.
        #[sentence(
            "The job gives new numbers to {} that producers have added since the queue was created \
             again, so that the old items come first. The producers' items keep their order.",
            counted(*count, "item")
        )]
        EarlyItemsRenumbered { count: u32 },

        /// The job cannot rename the items that producers add to `directory` while it runs.
        #[sentence(
            "Stop the producers of `{directory}` until the job has ended. A new item could take the \
             name of an old one, and the console needs DELETE permission there to rename it."
        )]
        ProducersMustStop { directory: FactPath },

        /// Some znodes are skipped. The plan lists each of them with the reason.
        #[sentence(match count {
            1 => "1 znode is left out. The plan lists the reason.".into(),
            _ => format!("{count} znodes are left out. The plan lists the reasons."),
        })]
        ZnodesLeftOut { count: u32 },

        /// The znodes below `first`, and below `more` other paths, are left out of the source or
        /// the target. `first` is a path in the target.
        #[sentence(subtrees_left_out(first, *more))]
        SubtreesLeftOut { first: FactPath, more: u32 },

        /// New znodes become items of an existing queue.
        #[sentence(
            "New znodes become items of an existing queue. Its consumers process them, and their \
             numbers decide their position."
        )]
        ItemsConsumed,

        /// The undo of a move restores `count` znodes whose copies are gone.
        #[sentence(
            "Items may be processed twice. The target no longer has {}, for example because a \
             consumer took them. The undo restores them at the source anyway.",
            counted(*count, "moved znode")
        )]
        CopiesGone { count: u32 },

        /// The undo of a copy deletes or replaces `count` znodes whose sources are gone.
        #[sentence(
            "The undo removes the last copy of {}. The source of the copy has been deleted or \
             moved since.",
            counted(*count, "znode")
        )]
        OriginalsGone { count: u32 },

        /// The undo of a copy deletes or replaces `count` znodes whose sources are in a left-out
        /// subtree.
        #[sentence(
            "The undo may remove the last copy of {}. The source of the copy is left out, so the \
             console cannot see whether it still exists.",
            counted(*count, "znode")
        )]
        OriginalsLeftOut { count: u32 },

        /// For `count` sequential znodes, the target has one with the same name, and only one of
        /// each pair remains.
        #[sentence(
            "Items are merged. For {}, the target already has one with the same name, and only one \
             of each pair remains.",
            counted(*count, "sequential znode")
        )]
        EqualItemsMerge { count: u32 },

        /// A move takes locks or queues away from their clients. `named` lists some of them, and
        /// `more` counts the rest. `is_in_use` is true if a client holds or waits for one of the
        /// locks, or has claimed an item.
        #[sentence(moves_recipes(named, *more, *is_in_use))]
        MovesRecipes { named: Vec<RecipeDirectory>, more: u32, is_in_use: bool },

        /// Keys or passwords of a known application are copied to paths that no mask covers. `path`
        /// is the first such copy.
        #[sentence(
            "Keys or passwords may become visible. They are masked at the source, but every user \
             will be able to read `{path}` unless the console also detects the application at the \
             target."
        )]
        CopiesSecrets { path: FactPath },

        /// A move between clusters cannot be atomic, because a ZooKeeper transaction belongs to one
        /// session.
        #[sentence(
            "Znodes can end up in both clusters. ZooKeeper has no transaction for two clusters, \
             so each batch is first copied, and then deleted at the source. If the console stops \
             in between, repeat the move. If a client changes or consumes a znode in between, its \
             copy stays, and the result names it."
        )]
        MoveBetweenClusters,

        /// An undo creates znodes, although there is no evidence that the original action ran on
        /// this ensemble and with this chroot.
        #[sentence(
            "This may be another ZooKeeper. Nothing shows that the action ran on this ensemble \
             with this chroot, so the undo only creates znodes."
        )]
        EnsembleUnconfirmed,

        /// `path` is the first znode that needs a raised `jute.maxbuffer`. `size` is the size of
        /// its data in bytes.
        #[sentence(
            "ZooKeeper may refuse this. `{path}` gets {size} bytes, and a server accepts about 1 \
             MB unless `jute.maxbuffer` is raised. All servers and all clients of this znode need \
             the higher limit."
        )]
        AboveDefaultMaxbuffer { path: FactPath, size: u32 },

        /// `size` is the estimated size of the transaction in bytes.
        #[sentence(
            "ZooKeeper may refuse this by closing the connection. The batch has about {size} bytes, \
             and a server accepts about 1 MB unless `jute.maxbuffer` is raised. Use smaller \
             batches, or a job."
        )]
        LargeBatch { size: u32 },

        /// The plan would raise the usage of the subtree at `path` to `needed`, which is above its
        /// hard quota.
        #[sentence(above_hard_quota(path, *unit, *limit, *needed))]
        AboveHardQuota { path: FactPath, unit: QuotaUnit, limit: u64, needed: u64 },

        /// The hard quota at `path` is full or nearly full, and covers both the items that the plan
        /// removes and their claims. ZooKeeper refuses a trial claim while that quota is full.
        #[sentence(
            "While the hard quota for `{path}` is full, the deletion that makes room skips the \
             trial claim. It only reads that its items have no claim, so a consumer that claims \
             one at that very moment still processes it."
        )]
        TrialClaimSkipped { path: FactPath },

        /// The file format does not distinguish ephemeral znodes from persistent ones.
        #[sentence(
            "Ephemeral znodes become persistent. This format does not say which znodes were \
             ephemeral, so the console leaves out only the members of locks that it knows."
        )]
        EphemeralsBecomePersistent,

        /// The file was exported from a data directory, for a moment at which the exact tree is
        /// uncertain.
        #[sentence("This export may not be an exact snapshot. {}", certainty.explanation())]
        UncertainMoment { certainty: Certainty },

        #[sentence(
            "The file has no ACLs. New znodes get the ACL of their parent, which may protect them \
             less."
        )]
        FileWithoutAcls,

        /// The file has these znodes only as parents, or for their ACLs.
        #[sentence(
            "Znodes whose data is not in the file are created empty: {count} in all, beginning \
             with `{first}`. If their ACL is not in the file either, they get their parent's."
        )]
        CreatedWithoutData { first: FactPath, count: u32 },

        #[sentence(
            "The ACLs of existing znodes were not compared, because there are too many. They stay \
             as they are."
        )]
        AclsNotCompared,

        /// ZooKeeper has confirmed that the new ACL denies the console these `permissions`: 1 for
        /// read, 16 for admin, or their sum.
        #[sentence(console_loses_access(*permissions).into())]
        ConsoleLosesAccess { permissions: u32 },

        /// The console cannot find out whether a new ACL names its users.
        #[sentence(
            "The console may lose access. It cannot confirm that this ACL lets its own users read \
             and administer."
        )]
        ConsoleMayLoseAccess,

        /// The data of the znode is the lease limit of a kazoo semaphore. Before its first use,
        /// each `Semaphore` object compares this data with its own limit.
        #[sentence(semaphore_limit(semaphore))]
        SemaphoreLimit { semaphore: FactPath },

        #[sentence("The old data is JSON. The new data is not.")]
        InvalidJson,

        #[sentence(
            "ZooKeeper refuses this unless its servers are configured with \
             `extendedTypesEnabled`."
        )]
        TtlNeedsExtendedTypes,
    }
}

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
        /// The change exceeds the limit of what the console saves for an undo, so nothing is saved.
        AboveLimit {
            max_znodes: u32,
            max_mib: u32,
        },
        /// ZooKeeper withholds the ACL, or its password hashes.
        AclIncomplete {
            path: FactPath,
        },
        /// The request that writes the znode back would be too large.
        ZnodeTooLarge {
            path: FactPath,
        },
        /// The hard quota of the subtree leaves too little room to write everything back.
        AboveHardQuota {
            path: FactPath,
        },
        /// The console lacks a permission that the undo needs. `permission` is ZooKeeper's bit: 1
        /// read, 4 create, 8 delete or 16 admin.
        PermissionMissing {
            path: FactPath,
            permission: u32,
        },
        PermissionUnknown {
            path: FactPath,
        },
        /// The user lacks the permission `restore`, or the permission `delete` for the znodes that
        /// the plan creates.
        ForbiddenByPolicy,
    }
);

worded_fact! {
    /// A known reason why no client gets a lock.
    pub enum Blockage {
        /// A Curator semaphore has more leases than it allows.
        #[sentence(
            "`{}` is pending, and there are more leases than the semaphore allows. No client can \
             acquire until one of them is deleted. Delete this one first; you may have to delete \
             another one afterwards.",
            lease.name()
        )]
        WedgedSemaphore { lease: FactPath },

        /// A reader that uses kazoo before 2.9 waits for a writer that is behind it in line.
        #[sentence(
            "`{}` watches `{}`, which is behind it and waits for it, so neither continues (a bug \
             in kazoo before 2.9). The reader looks like the holder, but no client holds the \
             lock.",
            reader.name(),
            writer.name()
        )]
        WatchesSuccessor { reader: FactPath, writer: FactPath },

        /// The first waiter of a semaphore does not take its turn.
        #[sentence(
            "`{}` is the first waiter and does not take its turn, so no client gets a lease. If \
             its client is only paused and continues after the deletion, the semaphore may get one \
             lease too many. Restarting that client is safer.",
            waiter.name()
        )]
        BlockedSemaphore { waiter: FactPath },

        /// The znode of a holder has outlived its session.
        #[sentence(
            "The session of `{}` no longer exists, so the znode never expires. Its client has \
             lost the lock with its session.",
            holder.name()
        )]
        HolderWithoutSession { holder: FactPath },
    }
}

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

impl Warning {
    /// The top of the quota below which this warning allows a plan to skip its trial claims.
    pub fn quota_of_skipped_claims(&self) -> Option<&ZnodePath> {
        match self {
            Self::TrialClaimSkipped { path } => path.path(),
            _ => None,
        }
    }
}

fn uncertain_lock(lock: &FactPath, contenders: u32, usual_ms: Option<u32>) -> String {
    let turns = usual_ms.map(|ms| format!(", and turns of about {}", format_duration(ms.into())));

    format!(
        "`{}` is a lock only by the shape of its znodes. The console has seen {} of that shape{}. It may be an election or a list of members, and this \
         client may be healthy.",
        lock.text(),
        counted(contenders, "znode"),
        turns.unwrap_or_default()
    )
}

fn observed_lock(lock: &FactPath, usual_ms: Option<u32>) -> String {
    let usual = usual_ms.map(|ms| format!(", typically after {}", format_duration(ms.into())));

    format!(
        "The console does not know this client's code. It takes `{}` for a lock because it saw it, or siblings with similar names, \
         change hands at least ten times{}.",
        lock.text(),
        usual.unwrap_or_default()
    )
}

fn no_waiters(lock: &FactPath, more: u32) -> String {
    let others = match more {
        0 => String::new(),
        1 => " or for 1 other lock".to_owned(),
        _ => format!(" or for {more} other locks"),
    };

    format!(
        "The application may start its cleanup while the holder still works. The console sees no client waiting for `{}`{others}, \
         and a lock like this often signals that its owner is alive.",
        lock.text()
    )
}

fn semaphore_limit(semaphore: &FactPath) -> String {
    format!(
        "New clients of the semaphore `{}` fail with ValueError if this number differs from their `max_leases`. Running clients keep \
         their old limit. To change the limit, also change it in the application, and restart all its clients.",
        semaphore.text()
    )
}

fn subtrees_left_out(first: &FactPath, more: u32) -> String {
    let others = match more {
        0 => String::new(),
        _ => format!(" and {}", counted(more, "other path")),
    };

    format!(
        "The target may still differ from the source. The znodes below `{}`{others} are left out on at least one side, so the console \
         neither compares nor writes them.",
        first.text()
    )
}

fn old_holder(kind: LockKind, reaction: &RecipeText) -> String {
    let risk = match kind {
        LockKind::Semaphore => "More clients than allowed may work at the same time.",
        LockKind::Election => "Two leaders may be active at the same time.",
        _ => "Two clients may work at the same time.",
    };

    let reaction = reaction.text();
    format!("{risk} {reaction} If that is unsafe, stop the holder's process first.")
}

fn no_undo(change: &IrreversibleChange) -> String {
    const DOWNLOAD: &str = "An administrator can still download what the audit log saves.";

    let cause = match change {
        IrreversibleChange::Fix | IrreversibleChange::GiveBack => {
            return "This cannot be undone.".into();
        }
        IrreversibleChange::Release => {
            return "This cannot be undone. The old holder would have to queue again.".into();
        }
        IrreversibleChange::DeleteInsideLock => {
            "the console does not restore znodes inside a lock".into()
        }
        IrreversibleChange::OnlyEphemerals => {
            "an ephemeral znode belongs to the session that created it".into()
        }
        IrreversibleChange::Unreadable => {
            "the console cannot read the znode, so it keeps no copy".into()
        }
        IrreversibleChange::ForbiddenByPolicy => {
            return "The policy does not allow you to undo this.".into();
        }
        IrreversibleChange::AboveLimit {
            max_znodes,
            max_mib,
        } => {
            return format!(
                "This cannot be undone. The audit log saves at most {max_znodes} znodes and {max_mib} MiB for one job, so nothing is saved. Export the znodes first if you may need them."
            );
        }
        IrreversibleChange::AclIncomplete { path } => format!(
            "The console has no ADMIN permission for `{}`, so ZooKeeper withholds a part of its ACL.",
            path.text()
        ),
        IrreversibleChange::ZnodeTooLarge { path } => format!(
            "`{}` is too large for the request that would write it back.",
            path.text()
        ),
        IrreversibleChange::AboveHardQuota { path } => format!(
            "The hard quota on `{}` leaves too little room, so ZooKeeper may refuse to write it all back.",
            path.text()
        ),
        IrreversibleChange::PermissionMissing { path, permission } => format!(
            "The undo needs {} permission for `{}`, which the console would not have.",
            permission_name(*permission),
            path.text()
        ),
        IrreversibleChange::PermissionUnknown { path } => format!(
            "The console could not check whether it would have the permissions for an undo at `{}`.",
            path.text()
        ),
    };

    match change {
        IrreversibleChange::DeleteInsideLock
        | IrreversibleChange::OnlyEphemerals
        | IrreversibleChange::Unreadable => format!("This cannot be undone: {cause}."),
        IrreversibleChange::AboveHardQuota { .. }
        | IrreversibleChange::PermissionUnknown { .. } => {
            format!("Do not count on an undo. {cause} {DOWNLOAD}")
        }
        _ => format!("This cannot be undone. {cause} {DOWNLOAD}"),
    }
}

fn console_loses_access(permissions: u32) -> &'static str {
    match permissions {
        1 => "The console will no longer see the data or the children. No entry lets it read.",
        16 => "The console will not be able to change this ACL again. No entry lets it administer.",
        _ => "This locks the console out. No entry lets it read or administer.",
    }
}

fn permission_name(bit: u32) -> &'static str {
    match bit {
        1 => "READ",
        2 => "WRITE",
        4 => "CREATE",
        8 => "DELETE",
        _ => "ADMIN",
    }
}

fn counters_restart(
    recipes: &[RecipeDirectory],
    others: &[FactPath],
    more: u32,
    max: u32,
) -> String {
    let others = others.iter().map(|path| format!("`{}`", path.text()));
    let directories = list(
        recipes.iter().map(RecipeDirectory::phrase).chain(others),
        more,
    );

    format!(
        "A restore or a copy cannot keep the sequence numbers of {directories}. New items and contenders would get low numbers: they would come before the old ones, or fail because their name exists. The console raises a counter by at most {max}, and needs CREATE and DELETE permission for it."
    )
}

fn holder_unchecked(is_pending: bool) -> &'static str {
    if is_pending {
        "The holder is not verified yet. Start the action again to recheck."
    } else {
        "The holder is not verified. The console is disconnected, or a ZooKeeper server does not \
         report its watches; Locks → Sessions shows which. If in doubt, look at the client's log."
    }
}

fn listener_unknown(missing: MissingWatches) -> String {
    let (yet, cause) = match missing {
        MissingWatches::NoReport => ("", "the servers do not report their watches"),
        MissingWatches::JustAcquired => (" yet", "the holder has just acquired the lock"),
        MissingWatches::SessionNotReported => ("", "no server reported the holder's watches"),
    };

    format!(
        "The console cannot tell{yet} whether the application listens for the request, because {cause}. If it does not listen, \
         nothing happens."
    )
}

fn processed_twice(is_disconnected: bool) -> &'static str {
    if is_disconnected {
        "The item may be processed twice. The consumer has lost its connection, but may still run and continue with it."
    } else {
        "The item may be processed twice. The consumer is not notified, and continues with it while another one takes it."
    }
}

fn old_consumer_reaction(library: ConsumerLibrary, position: ReturnPosition) -> &'static str {
    match (library, position) {
        (ConsumerLibrary::Kazoo, ReturnPosition::Same) => {
            "The old kazoo consumer repeats this item for ever, until you restart it. Its `get()` keeps returning the item, because \
             `consume()` and `release()` raise NoNodeError, or return False while another consumer has the item."
        }
        (ConsumerLibrary::Kazoo, ReturnPosition::Tail) => {
            "The old kazoo consumer repeats this item for ever, until you restart it. Its `get()` keeps returning the item, because \
             `consume()` and `release()` raise NoNodeError."
        }
        (ConsumerLibrary::Curator, ReturnPosition::Same) => {
            "If the old Curator consumer finishes, it deletes the item, even while another consumer has it. It notices nothing."
        }
        (ConsumerLibrary::Curator, ReturnPosition::Tail) => {
            "The item is delivered again even if the old Curator consumer finishes it. That consumer notices nothing."
        }
    }
}

fn consumers_stop(library: ConsumerLibrary) -> &'static str {
    match library {
        ConsumerLibrary::Kazoo => {
            "Running kazoo producers and consumers get NoNodeError while a directory of their queue is missing. A consumer that is \
             waiting in `get()` may not wake up after an undo, so restart it."
        }
        ConsumerLibrary::Curator => {
            "Running Curator consumers stop when a directory of their queue is deleted. Restart them, even after an undo. While the \
             queue is missing, its producers lose their items without an error."
        }
    }
}

fn processed_again(reason: &str) -> String {
    let risk = "A consumer processes the item again. Make sure that the cause is fixed.";
    match reason {
        "" => risk.to_owned(),
        _ => format!("{risk} It became a dead letter for this reason: {reason}"),
    }
}

fn in_flight_invisible(is_declared: bool) -> &'static str {
    if is_declared {
        "The item is processed twice if a consumer already has it. The console cannot tell whether one has."
    } else {
        "A consumer may take the item first. Consumers of this queue delete an item before they process it, so the action is then too late."
    }
}

fn contains_recipes(named: &[RecipeDirectory], more: u32, change: SubtreeChange) -> String {
    let directories = list(named.iter().map(RecipeDirectory::phrase), more);
    let risk = match change {
        SubtreeChange::Delete => "Clients may fail after the deletion.",
        SubtreeChange::SetAcl => "Clients fail unless the new ACL gives them access.",
    };
    format!("The subtree contains {directories}. {risk}")
}

fn several_messages(named: &[ItemMessages], more: u32) -> String {
    let count = |item: &ItemMessages| match item.messages {
        Some(messages) => messages.to_string(),
        None => "several messages".to_owned(),
    };
    if let ([only], 0) = (named, more) {
        return format!(
            "`{}` contains {}, and the action applies to all of them.",
            only.item.name(),
            count(only)
        );
    }

    let items = named
        .iter()
        .map(|item| format!("`{}` ({})", item.item.name(), count(item)));
    format!(
        "These items contain several messages each, and the action applies to all of them: {}.",
        list(items, more)
    )
}

fn moves_recipes(named: &[RecipeDirectory], more: u32, is_in_use: bool) -> String {
    let directories = list(named.iter().map(RecipeDirectory::phrase), more);
    let clients = match is_in_use {
        true => "Clients are using a lock or queue right now.",
        false => "Clients may be using a lock or queue.",
    };
    format!(
        "{clients} The move includes {directories}. Stop them first: they keep using the old path, so a lock can get two holders, and an item can be processed twice."
    )
}

fn above_hard_quota(path: &FactPath, unit: QuotaUnit, limit: u64, needed: u64) -> String {
    let limit = match unit {
        QuotaUnit::Znodes => counted(limit, "znode"),
        QuotaUnit::Bytes => counted(limit, "byte"),
    };
    format!(
        "ZooKeeper may refuse this, or stop it halfway. The hard quota for `{}` allows {limit}, and this needs {needed}. While a quota is \
         full, the writes of clients can fail too, including the claims of consumers.",
        path.text()
    )
}

fn ephemerals(count: u32, owners: &[EphemeralOwner], more_owners: u32) -> String {
    let share = |owner: &EphemeralOwner| {
        format!(
            "session {} ({})",
            owner.session,
            counted(owner.count, "znode")
        )
    };
    let owners = list(owners.iter().map(share), more_owners);
    let znodes = counted(count, "ephemeral znode");
    format!("{znodes} cannot be restored. Running clients may be affected: {owners}.")
}

fn list(named: impl Iterator<Item = String>, more: u32) -> String {
    let named = named.collect::<Vec<_>>().join(", ");
    match more {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}
