//! The expected consequences of plans.

use super::{Wording, counted};
use crate::action::{
    AclGrant, CreateMode, Effect, JobUnit, NamedLock, ReturnPosition, SavedContent, TailPosition,
};
use crate::fact::{Client, FactPath};
use crate::text::duration::format_duration;

impl Wording for Effect {
    fn sentence(&self) -> String {
        match self {
            Self::NoWaiters { lock } => at_lock(lock.as_ref(), "No client is waiting. The next one to ask gets the lock."),
            Self::WaitersUnknown { lock } => at_lock(lock.as_ref(), "The console cannot see whether a client is waiting, so the next holder is unknown."),
            Self::NextHolder { lock, client } => at_lock(lock.as_ref(), &format!("{} gets the lock next.", client.text())),
            Self::MoreNextHolders { lock, count } => at_lock(lock.as_ref(), &more_next_holders(*count)),
            Self::NextStillWaits { lock, client, readers } => at_lock(lock.as_ref(), &next_still_waits(client, *readers)),
            Self::StillHeld { lock, client } => at_lock(lock.as_ref(), &format!("{} still holds the lock. No client is waiting.", client.text())),
            Self::ReaderOverlaps { lock, client } => at_lock(lock.as_ref(), &reader_overlaps(client)),
            Self::StillWaiting { lock, count } => at_lock(lock.as_ref(), &still_waiting(*count)),
            Self::LateRelease { lock, description } => at_lock(lock.as_ref(), description.text()),
            Self::MoreLocksReleased { count } => format!("Also releases {}.", counted(*count, "more lock")),
            Self::SessionStaysOpen { evicted: true } => "The session stays open, with its other znodes and waits.".into(),
            Self::SessionStaysOpen { evicted: false } => "The old holder's session stays open, with its other locks and waits.".into(),
            Self::HolderNotified => "Curator notifies the application, which decides when to release the lock.".into(),
            Self::WaitsForRelease => "The console waits ten seconds for the release. After that, you can release the lock by force.".into(),
            Self::PendingLeaseAcquired => "Another pending client acquires its lease if the semaphore has a free slot.".into(),
            Self::QueuesAgain { writer } => queues_again(writer.as_ref()),
            Self::ReaderAcquires { reader } => format!("{} gets the lock.", reader.text()),
            Self::WaitsForFreeItem => "This is a poison item. Waits up to 15 s for the consumer to let go.".into(),
            Self::ItemMovedToHead => "The item becomes the first one.".into(),
            Self::ItemMovedToTail { position } => item_moved_to_tail(position),
            Self::ItemGivenBack => "The item becomes available at its current position.".into(),
            Self::DataAndAclKept { size } => format!("Its data ({}) and its ACL stay the same.", bytes(*size)),
            Self::ItemDeadLettered { dead_letter } => item_dead_lettered(dead_letter),
            Self::OriginStored => "Its original path, your name, your reason and the time are stored with it. You can requeue it later.".into(),
            Self::ItemAdded { size, framed: false } => format!("Adds an item of {}.", bytes(*size)),
            Self::ItemAdded { size, framed: true } => format!("Adds an item of {}, including Curator's framing.", bytes(*size)),
            Self::AclOfDirectory { directory } => format!("It gets the ACL of `{}`.", directory.text()),
            Self::ItemDeleted => "The item is deleted, and no consumer takes it.".into(),
            Self::UnreadableDeleted => "The znode is deleted, whatever data it has.".into(),
            Self::ZnodesDeleted { count, size } => format!("{} deleted, with {} of data.", znodes_are(*count), bytes(*size)),
            Self::AtomicBatch { count: 1 } => "The action is executed in one transaction.".into(),
            Self::AtomicBatch { count } => format!("The {count} actions are executed in one transaction: all of them or none."),
            Self::AtomicDeletion => "They are deleted in one transaction: all of them or none.".into(),
            Self::CanBeRestored { saved } => can_be_restored(*saved),
            Self::WatchersNotified { count: 1 } => "At least one client watches this and is notified.".into(),
            Self::WatchersNotified { count } => format!("At least {count} clients watch this and are notified."),
            Self::ZnodeCreated { size, acl_of } => format!("Creates a znode with {} of data and the ACL of `{}`.", bytes(*size), acl_of.text()),
            Self::CreatesParents { parent, count } => creates_parents(parent, *count),
            Self::Lifetime { mode } => lifetime(*mode),
            Self::DataReplaced { old_size, new_size } => data_replaced(*old_size, *new_size),
            Self::NewAcl { entries } => new_acl(entries),
            Self::ZnodesRestored { count } => format!("{} created again, with the same name, data and ACL.", znodes_are(*count)),
            Self::NewStat => "A restored znode has a new czxid, new times and new versions.".into(),
            Self::RestoredAsPersistent => "Containers and znodes with a TTL are created as persistent znodes, because ZooKeeper does not show their type.".into(),
            Self::CountersRaised { count } => counters_raised(*count),
            Self::OldDataRestored { count: 1 } => "The old data is written back.".into(),
            Self::OldDataRestored { count } => format!("The old data of {count} znodes is written back."),
            Self::CreatedZnodesDeleted { count: 1 } => "The znode that was created is deleted.".into(),
            Self::CreatedZnodesDeleted { count } => format!("The {count} znodes that were created are deleted."),
            Self::TargetWritten { created, edited, acls, deleted } => target_written(*created, *edited, *acls, *deleted),
            Self::SourceDeleted { cluster, path, count, kept } => source_deleted(cluster.text(), path, *count, *kept),
            Self::EphemeralsStay { count: 1 } => "1 ephemeral znode stays behind.".into(),
            Self::EphemeralsStay { count } => format!("{count} ephemeral znodes stay behind."),
            Self::LockMembersStay { count: 1, lock } => format!("1 member of the lock `{}` stays behind, because it would block its clients.", lock.text()),
            Self::LockMembersStay { count, lock } => format!("{count} members of locks stay behind, because they would block their clients. The first belongs to `{}`.", lock.text()),
            Self::AclsInherited => "New znodes get the ACL of their parent.".into(),
            Self::AclsRestored { count: 1 } => "The old ACL is written back.".into(),
            Self::AclsRestored { count } => format!("The old ACLs of {count} znodes are written back."),
            Self::ItemsRequeued => "The items move to the tail of the queue, in their current order. \
                 A priority or a due time is kept, and still decides the position.".into(),
            Self::ItemsGetPriority { priority } => format!("The items get priority {priority} and become the last ones with it."),
            Self::ItemsGetTime { time: Some(time) } => format!("The items become available at {time}, and are taken in any order."),
            Self::ItemsGetTime { time: None } => "The items become available now, and are taken in any order.".into(),
            Self::ItemsGivenBack { position: ReturnPosition::Same } => "The items become available again at their current positions.".into(),
            Self::ItemsGivenBack { position: ReturnPosition::Tail } => "The items become available again at the tail of the queue. \
                 A priority or a due time is kept, and still decides the position.".into(),
            Self::ItemsDeadLettered => "The items move to the dead-letter queue, with their origin, your name and your reason. You can \
                 requeue them later.".into(),
            Self::ItemsReplayed => "The items return to the tail of their original queue, and consumers process them again. \
                 A priority or a due time is kept, and still decides the position.".into(),
            Self::ItemsDeleted => "The items are deleted, and no consumer takes them.".into(),
            Self::AclsReplacedOneByOne => "ZooKeeper has no transactions for ACLs, so they are replaced one by one. Znodes whose ACL changes \
                 before that are skipped.".into(),
            Self::InBatches { transactions, unit } => in_batches(*transactions, *unit),
            Self::CreatesMarkerDirectory => "Also creates `/zooscope/ops` for the console's markers, if allowed.".into(),
        }
    }
}

fn at_lock(lock: Option<&NamedLock>, sentence: &str) -> String {
    match lock {
        Some(lock) => format!("At `{}`: {sentence}", lock.path.text()),
        None => sentence.to_owned(),
    }
}

fn more_next_holders(count: u32) -> String {
    match count {
        1 => "1 more client gets the lock with them.".to_owned(),
        count => format!("{count} more clients get the lock with them."),
    }
}

fn next_still_waits(client: &Client, readers: u32) -> String {
    let readers = counted(readers, "other reader");
    format!("{} is next and keeps waiting for {readers}.", client.text())
}

fn reader_overlaps(reader: &Client) -> String {
    format!(
        "{} may keep its read lock while that writer works, because Curator's writers ignore later readers.",
        reader.text()
    )
}

fn still_waiting(count: u32) -> String {
    match count {
        1 => "1 client keeps waiting.".to_owned(),
        count => format!("{count} clients keep waiting."),
    }
}

fn queues_again(writer: Option<&Client>) -> String {
    match writer {
        Some(writer) => format!(
            "{} is not notified: it stays blocked until it wakes, and then queues again at the tail.",
            writer.text()
        ),
        None => {
            "The client of this lease notices the deletion, and tries again at the tail.".into()
        }
    }
}

fn item_moved_to_tail(position: &TailPosition) -> String {
    match position {
        TailPosition::Behind { others: 1 } => "The item goes to the tail, behind 1 other.".into(),
        TailPosition::Behind { others } => {
            format!("The item goes to the tail, behind {others} others.")
        }
        TailPosition::OnlyItem => "The item remains the only one, with a new number.".into(),
        TailPosition::SamePriority => "The item becomes the last one with its priority.".into(),
        TailPosition::SameTime => {
            "The item keeps its due time, so it does not go to the tail.".into()
        }
        TailPosition::NewPriority { priority, ahead, others } => {
            let place = match ahead {
                None => "becomes the last one with it".to_owned(),
                Some(0) => "goes first".to_owned(),
                Some(ahead) if ahead == others => format!("goes last, behind {}", counted(*others, "other item")),
                Some(ahead) => format!("goes behind {ahead} of the {others} other items"),
            };
            format!("The item gets priority {priority} and {place}. Lower numbers are taken first.")
        }
        TailPosition::NewTime { time } => {
            format!("The item becomes available at {time}.")
        }
        TailPosition::GivenBack => {
            "The item becomes available at the tail, unless it has a priority or a due time, which it keeps.".into()
        }
        TailPosition::Replayed { directory } => format!(
            "The item goes to the tail of `{}`, unless it has a priority or a due time, which it keeps.",
            directory.text()
        ),
    }
}

/// Names only the directory. The steps of the plan have the generated name.
fn item_dead_lettered(dead_letter: &FactPath) -> String {
    let path = dead_letter.text();
    let directory = match path.rsplit_once('/') {
        Some((parent, _)) if !parent.is_empty() => parent,
        _ => path,
    };
    format!("The item moves to `{directory}`, where no consumer of the queue takes it.")
}

/// `last` is the innermost of `count` new parents.
fn creates_parents(last: &FactPath, count: u32) -> String {
    let last = last.text();
    let above = (count as usize).checked_sub(2);
    let first_end = above.and_then(|above| last.rmatch_indices('/').nth(above));

    match (count, first_end.map(|(end, _)| &last[..end])) {
        (0 | 1, _) => format!("Also creates the parent `{last}`."),
        (2, Some(first)) => format!("Also creates the parents `{first}` and `{last}`."),
        (_, Some(first)) => format!("Also creates {count} parents, from `{first}` to `{last}`."),
        // The path is hidden.
        (_, None) => format!("Also creates {count} parents."),
    }
}

fn data_replaced(old_size: u32, new_size: u32) -> String {
    if old_size == new_size {
        return "The data is replaced.".to_owned();
    }

    let (old, new) = (bytes(old_size), bytes(new_size));
    format!("The data is replaced. Its size changes from {old} to {new}.")
}

fn bytes(size: impl Into<u64>) -> String {
    counted(size, "byte")
}

fn znodes_are(count: u32) -> String {
    match count {
        1 => "The znode is".to_owned(),
        count => format!("{count} znodes are"),
    }
}

fn can_be_restored(saved: SavedContent) -> String {
    let subject = match saved {
        SavedContent::Item => "Its data and its ACL are",
        SavedContent::Znodes => "Data and ACLs are",
        SavedContent::Data => "The old data is",
        SavedContent::Acls => "Old ACLs are",
        SavedContent::Creation => return "An undo deletes it again, unless it has changed.".into(),
        SavedContent::Changes => {
            return "The changes are saved in the audit log first, and can be undone from there."
                .into();
        }
    };
    format!("{subject} saved in the audit log first, and can be restored from there.")
}

fn counters_raised(count: u32) -> String {
    let directories = match count {
        1 => "counter of 1 directory is".to_owned(),
        count => format!("counters of {count} directories are"),
    };
    format!(
        "The sequence {directories} raised, so that new items and contenders come after the old ones. Clients should not use them before this has finished."
    )
}

fn target_written(created: u32, edited: u32, acls: u32, deleted: u32) -> String {
    let parts = [
        (created, "creates", "znode"),
        (edited, "replaces the data of", "znode"),
        (acls, "replaces", "ACL"),
        (deleted, "deletes", "surplus znode"),
    ];

    let parts = parts.iter().filter(|(count, ..)| *count > 0);
    let parts: Vec<_> = parts
        .map(|(count, verb, noun)| format!("{verb} {}", counted(*count, noun)))
        .collect();

    match parts.split_last() {
        None => "No znode of the target is created, changed or deleted.".into(),
        Some((only, [])) => format!("In the target, this {only}."),
        Some((last, others)) => format!("In the target, this {} and {last}.", others.join(", ")),
    }
}

fn source_deleted(cluster: &str, path: &FactPath, count: u32, kept: u32) -> String {
    let deleted = format!(
        "This deletes {} of `{}` in the cluster {cluster}. A znode is deleted only if the target has an equal copy.",
        counted(count, "znode"),
        path.text()
    );
    match kept {
        0 => deleted,
        kept => format!(
            "{deleted} The source keeps {} without an equal copy, or with children that stay.",
            counted(kept, "znode")
        ),
    }
}

fn lifetime(mode: CreateMode) -> String {
    match mode {
        CreateMode::Persistent => "It exists until it is deleted.".into(),
        CreateMode::Sequential => "ZooKeeper appends a number to its name.".into(),
        CreateMode::Container => {
            "ZooKeeper deletes it some time after its last child was deleted. From 3.10 on, it also deletes one that gets no child within five minutes.".into()
        }
        CreateMode::Ttl(millis) => format!(
            "ZooKeeper deletes it if it has no children and its data has not changed for {}.",
            format_duration(millis)
        ),
    }
}

fn new_acl(entries: &[AclGrant]) -> String {
    let grants: Vec<String> = entries.iter().map(grant).collect();
    format!("The new ACL: {}.", grants.join("; "))
}

fn grant(entry: &AclGrant) -> String {
    const VERBS: [(u32, &str); 5] = [
        (1, "read"),
        (2, "write"),
        (4, "create"),
        (8, "delete"),
        (16, "administer"),
    ];

    let granted = VERBS.iter().filter(|(bit, _)| entry.permissions & bit != 0);
    let verbs: Vec<&str> = granted.map(|(_, verb)| *verb).collect();
    format!("`{}` may {}", entry.grantee.text(), verbs.join(", "))
}

fn in_batches(transactions: u32, unit: JobUnit) -> String {
    let transactions = counted(transactions, "transaction");
    let unit = match unit {
        JobUnit::Items => "items",
        JobUnit::Znodes => "znodes",
    };
    format!("This takes at least {transactions}. Changed {unit} are skipped.")
}
