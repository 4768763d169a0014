//! The risks of plans. The first sentence of each names the risk: of many, a dialog shows no more until its details are opened.

use super::{Wording, counted};
use crate::LockKind;
use crate::action::{
    Blockage, ConsumerLibrary, EphemeralOwner, IrreversibleChange, ItemMessages, MissingWatches,
    ReturnPosition, SubtreeChange, Warning,
};
use crate::fact::protection::{DirectoryKind, Protection, RecipeDirectory};
use crate::fact::{FactPath, RecipeText};
use crate::finding::directories::QuotaUnit;
use crate::text::duration::format_duration;

impl Wording for Warning {
    fn sentence(&self) -> String {
        match self {
            Self::OldHolderNotNotified { kind, reaction }
            | Self::OldHolderReactionUnknown { kind, reaction } => old_holder(*kind, reaction),
            Self::NoUndo { change } => no_undo(change),
            Self::PersistentHolder => "The client may still be running. The znode is persistent, so ZooKeeper cannot tell. \
                 Read its data first.".into(),
            Self::UnknownApplication => "The application may treat a lost lock as the holder's death. The console knows only the layout of \
                 this lock, not the application. Some applications then abort the holder's job, or give its resources to another.".into(),
            Self::ObservedLock { lock, usual_ms } => observed_lock(lock, *usual_ms),
            Self::UncertainLock { lock, contenders, usual_ms } => uncertain_lock(lock, *contenders, *usual_ms),
            Self::MixedLock => "Several libraries use this lock. They may ignore each other, so another client may hold it already.".into(),
            Self::MayDeleteSuccessor => "A late unlock by the old holder may delete a later holder's znode, and this can repeat from holder to \
                holder. Their znodes can have the same name, so two clients then work at once until the lock stays free for a while. Stop \
                the old holder's process first, if you can.".into(),
            Self::WatchersMayNotRecover => "A client that watches a deleted znode may not recover, even after an undo. It may need a restart.".into(),
            Self::NoWaiters { lock, more } => no_waiters(lock, *more),
            Self::HolderWaits => "This client may not hold the lock. ZooKeeper's watches show that it waits for another one, \
                 although the declared recipe says that it holds.".into(),
            Self::HolderUnchecked { pending } => holder_unchecked(*pending).into(),
            Self::LockBlocked { blockage } => blockage.sentence(),
            Self::FixFirst { znode } => format!(
                "This lock is blocked for a known reason, so its supposed holder may not hold it. Fix it first by deleting `{}`.",
                znode.name()
            ),
            Self::LocksSkipped { count: 1 } => "1 lock of this session is not released. The plan lists the reason.".into(),
            Self::LocksSkipped { count } => format!("{count} locks of this session are not released. The plan lists the reasons."),
            Self::LocksLeftOut => "The session may keep other locks. The console cannot see or release those in subtrees that are left out.".into(),
            Self::ReleaseAlreadyRequested { at } => format!("The holder was already asked to release at {at}, and still holds the lock."),
            Self::ListenerUnknown { missing } => listener_unknown(*missing),
            Self::ProcessedTwice { disconnected } => processed_twice(*disconnected).into(),
            Self::OldConsumerReaction { library, position } => old_consumer_reaction(*library, *position).into(),
            Self::AgeResets => "The new znode has a new number and creation time, so the item's age starts again.".into(),
            Self::TakenLate => "A running consumer may first take the other items that it has already listed, even those behind this one.".into(),
            Self::PriorityChanges { priority, first } => format!(
                "The item's priority changes permanently to {priority}. This places it before `{}`, the current first item.",
                first.name()
            ),
            Self::SequenceNumberReused => "The new name has a lower number than ZooKeeper would assign, so an earlier item may have had \
                 the same name.".into(),
            Self::InFlightInvisible { declared } => in_flight_invisible(*declared).into(),
            Self::LockPathUnknown => "The item is processed twice if a consumer already has it. The console cannot rule that out, \
                 because it does not know for certain where consumers claim items. A recipe can declare that directory.".into(),
            Self::ObservedQueue { queue } => format!(
                "The console does not know the code of these consumers. It takes `{}` for a queue because it saw at least ten items \
                 leave in order. The application may depend on an item's name or position.",
                queue.text()
            ),
            Self::UnknownConsumers => "The application may depend on the item's name or position. The console knows only the layout of \
                 this queue, not its producers and consumers.".into(),
            Self::LockMayBeReused => "A running kazoo client that reuses its object for one of these locks fails until it creates a new one.".into(),
            Self::ItemConsumed { restored: false } => "A consumer processes the item like any other, so make sure that it does no harm.".into(),
            Self::ItemConsumed { restored: true } => "A consumer takes the item again. It returns to its old position, but a running \
                 consumer may first take the items that it has already listed.".into(),
            Self::ConsumersStop { library } => consumers_stop(*library).into(),
            Self::ProcessedAgain { reason } => processed_again(reason.text()),
            Self::SeveralMessages { named, more } => several_messages(named, *more),
            Self::Protection { protection } => protection.sentence(),
            Self::BesideApplication { application } => format!("{} keeps its data at the top of this tree, and this znode may be part of it.", application.text()),
            Self::UsedByClients { owner } => format!("Clients of {} may depend on this znode.", owner.phrase()),
            Self::ContainsRecipes { named, more, change } => contains_recipes(named, *more, *change),
            Self::ContainsEphemerals { count, owners, more_owners } => ephemerals(*count, owners, *more_owners),
            Self::UnreadableZnodes { count } => format!(
                "The console has no READ permission for {count} of these znodes. It cannot list the children there, so their ACLs stay the same."
            ),
            Self::StatWithheld => "The console cannot check whether a client still writes to this znode or owns it. ZooKeeper withholds its stat, so the transaction deletes any version, even of a znode that is recreated at the very last moment.".into(),
            Self::CountersRestart { recipes, others, more, max } => counters_restart(recipes, others, *more, *max),
            Self::ZnodesLeftOut { count: 1 } => "1 znode is left out. The plan lists the reason.".into(),
            Self::ZnodesLeftOut { count } => format!("{count} znodes are left out. The plan lists the reasons."),
            Self::SubtreesLeftOut { first, more } => subtrees_left_out(first, *more),
            Self::ItemsConsumed => "New znodes become items of an existing queue. Its consumers process them, and their numbers decide their position.".into(),
            Self::CopiesGone { count } => format!(
                "Items may be processed twice. The target no longer has {}, for example because a consumer took them. The undo restores them at the source anyway.",
                counted(*count, "moved znode")
            ),
            Self::OriginalsGone { count } => format!(
                "The undo removes the last copy of {}. The source of the copy has been deleted or moved since.",
                counted(*count, "znode")
            ),
            Self::OriginalsLeftOut { count } => format!(
                "The undo may remove the last copy of {}. The source of the copy is left out, so the console cannot see whether it still exists.",
                counted(*count, "znode")
            ),
            Self::EqualItemsMerge { count } => format!(
                "Items may be lost. For {}, the target already has one with the same name and data, so the move only deletes them. This is expected if an earlier run already copied them.",
                counted(*count, "sequential znode")
            ),
            Self::MovesRecipes { named, more, is_in_use } => moves_recipes(named, *more, *is_in_use),
            Self::CopiesSecrets { path } => format!("Keys or passwords may become visible. They are masked at the source, but every user \
                 will be able to read `{}` unless the console also detects the application at the target.", path.text()),
            Self::MoveBetweenClusters => "Znodes can end up in both clusters. ZooKeeper has no transaction for two clusters, so each \
                 batch is first copied, and then deleted at the source. If the console stops in between, repeat the move. If a client \
                 changes or consumes a znode in between, its copy stays, and the result names it.".into(),
            Self::EnsembleUnconfirmed => "This may be another ZooKeeper. Nothing shows that the action ran on this ensemble with \
                 this chroot, so the undo only creates znodes.".into(),
            Self::AboveDefaultMaxbuffer { path, size } => format!(
                "ZooKeeper may refuse this. `{}` gets {size} bytes, and a server accepts about 1 MB unless `jute.maxbuffer` is raised. All servers and all clients of this znode need the higher limit.",
                path.text()
            ),
            Self::AboveHardQuota { path, unit, limit, needed } => above_hard_quota(path, *unit, *limit, *needed),
            Self::EphemeralsBecomePersistent => "Ephemeral znodes become persistent. This format does not say which znodes were ephemeral, so \
                 the console leaves out only the members of locks that it knows.".into(),
            Self::UncertainMoment { certainty } => format!("This export may not be an exact snapshot. {}", certainty.explanation()),
            Self::FileWithoutAcls => "The file has no ACLs. New znodes get the ACL of their parent, which may protect them less.".into(),
            Self::AclsNotCompared => "The ACLs of existing znodes were not compared, because there are too many. They stay as they are.".into(),
            Self::ConsoleLosesAccess { permissions } => console_loses_access(*permissions).into(),
            Self::ConsoleMayLoseAccess => "The console may lose access. It cannot confirm that this ACL lets its own users read and administer.".into(),
            Self::SemaphoreLimit { semaphore } => semaphore_limit(semaphore),
            Self::InvalidJson => "The old data is JSON. The new data is not.".into(),
            Self::TtlNeedsExtendedTypes => "ZooKeeper refuses this unless its servers are configured with `extendedTypesEnabled`.".into(),
        }
    }
}

impl Wording for Blockage {
    fn sentence(&self) -> String {
        match self {
            Self::WedgedSemaphore { lease } => format!(
                "`{}` is pending, and there are more leases than the semaphore allows. No client can acquire until one of them is \
                 deleted. Delete this one first; you may have to delete another one afterwards.",
                lease.name()
            ),
            Self::BlockedSemaphore { waiter } => format!(
                "`{}` is the first waiter and does not take its turn, so no client gets a lease. If its client is only paused and \
                 continues after the deletion, the semaphore may get one lease too many. Restarting that client is safer.",
                waiter.name()
            ),
            Self::HolderWithoutSession { holder } => format!(
                "The session of `{}` no longer exists, so the znode never expires. Its client has lost the lock with its session.",
                holder.name()
            ),
            Self::WatchesSuccessor { reader, writer } => format!(
                "`{}` watches `{}`, which is behind it and waits for it, so neither continues (a bug in kazoo before 2.9). The reader \
                 looks like the holder, but no client holds the lock.",
                reader.name(),
                writer.name()
            ),
        }
    }
}

impl Wording for Protection {
    fn sentence(&self) -> String {
        match self {
            Self::OtherApplication { fix, .. } => fix.text().to_owned(),
            Self::PossibleApplication { application, top } => format!(
                "It may belong to {}. The console cannot tell, because the znodes below `{}` are left out.",
                application
                    .as_ref()
                    .map_or("an application such as Kafka", |name| name.text()),
                top.text()
            ),
            Self::ProtectedRecipe { description } => description.text().to_owned(),
            Self::ContainsProtected { path, protection } => {
                format!(
                    "The subtree contains `{}`. {}",
                    path.text(),
                    protection.sentence()
                )
            }
            Self::LikelyMember { owner } => format!(
                "`{}` only looks like a {}, and its clients may fail if a member changes.",
                owner.path.text(),
                owner.kind.noun()
            ),
            Self::ContainsLikelyInUse { directory } => format!(
                "The subtree contains `{}`, which looks like a {} in use.",
                directory.path.text(),
                directory.kind.noun()
            ),
            Self::LikelyQueue { queue } => format!(
                "`{}` only looks like a queue: other applications create the same layout, and may react differently if an item moves.",
                queue.text()
            ),
            Self::ActionsOff { path, recipe, note } => {
                let note = note.as_ref().map(|note| format!(" {}", note.text()));
                format!(
                    "The setting `{}` disables actions on `{}`.{}",
                    recipe.text(),
                    path.text(),
                    note.unwrap_or_default()
                )
            }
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

impl RecipeDirectory {
    pub(crate) fn phrase(&self) -> String {
        format!("the {} `{}`", self.kind.noun(), self.path.text())
    }
}

impl DirectoryKind {
    fn noun(self) -> &'static str {
        match self {
            Self::Lock => "lock",
            Self::Group => "group",
            Self::Queue => "queue",
        }
    }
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
            "Restart the old kazoo consumer afterwards. Its `get()` returns this item for ever, because `consume()` and `release()` \
             raise NoNodeError, or return False while another consumer has the item."
        }
        (ConsumerLibrary::Kazoo, ReturnPosition::Tail) => {
            "Restart the old kazoo consumer afterwards. Its `get()` returns this item for ever, because `consume()` and `release()` \
             raise NoNodeError."
        }
        (ConsumerLibrary::Curator, ReturnPosition::Same) => {
            "The old Curator consumer notices nothing. If it finishes, it deletes the item, even while another consumer has it."
        }
        (ConsumerLibrary::Curator, ReturnPosition::Tail) => {
            "The old Curator consumer notices nothing. Even if it finishes, the item is delivered again."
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
        "The job may stop halfway. The hard quota for `{}` allows {limit}, and this needs {needed}.",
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
