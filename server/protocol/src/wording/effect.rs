//! The expected consequences of plans.

use super::Wording;
use crate::action::{
    AclGrant, CreateMode, Effect, JobUnit, NamedLock, ReturnPosition, SavedContent, TailPosition,
};
use crate::fact::Client;

impl Wording for Effect {
    fn sentence(&self) -> String {
        match self {
            Self::NobodyWaits { at } => at_lock(at.as_ref(), "No client is waiting. The next one to ask gets the lock."),
            Self::NextHolder { at, client } => at_lock(at.as_ref(), &format!("{} gets the lock next.", client.text())),
            Self::MoreNextHolders { at, count } => at_lock(at.as_ref(), &more_next_holders(*count)),
            Self::NextStillWaits { at, client, readers } => at_lock(at.as_ref(), &next_still_waits(client, *readers)),
            Self::StillWaiting { at, count } => at_lock(at.as_ref(), &still_waiting(*count)),
            Self::OldRelease { at, description } => at_lock(at.as_ref(), description.text()),
            Self::MoreLocks { count } => format!("At {count} more locks, the next waiter gets the lock."),
            Self::SessionLives { evicted: true } => "The session stays open, with its other znodes and waits.".into(),
            Self::SessionLives { evicted: false } => "The old holder's session stays open, with its other locks and waits.".into(),
            Self::Asked => "Curator notifies the program, which decides when to release the lock.".into(),
            Self::WatchedFor => "You will see whether it released the lock within ten seconds. If not, you can release it by force.".into(),
            Self::CountsAgain => "The client of another pending lease acquires it if the semaphore has a free slot.".into(),
            Self::QueuesAgain { writer } => queues_again(writer.as_ref()),
            Self::ReaderGoesOn { reader } => format!("{} gets the lock.", reader.text()),
            Self::WhenFree => "This item keeps coming back. The action waits until no consumer has the item, for at most 15 seconds.".into(),
            Self::GoesToHead => "The item becomes the first one.".into(),
            Self::GoesToTail { position } => goes_to_tail(position),
            Self::GivenBack => "The item becomes available at its current position.".into(),
            Self::SameContent { size } => format!("Its {size} bytes of data and its ACL stay as they are."),
            Self::SetAside { letter } => format!("The item moves to `{}`, where no consumer of the queue takes it.", letter.text()),
            Self::OriginKept => "Its path, your reason, your name and the time are stored beside it, and it can be returned from there.".into(),
            Self::IsPut { size, framed: false } => format!("An item of {size} bytes is added."),
            Self::IsPut { size, framed: true } => format!("An item of {size} bytes is added, including Curator's framing."),
            Self::AclOfDirectory { directory } => format!("It gets the ACL of `{}`.", directory.text()),
            Self::IsGone => "The item is deleted, and no consumer takes it.".into(),
            Self::ZnodesDeleted { count, size } => format!("{} deleted, with {size} bytes of data.", znodes_are(*count)),
            Self::AllOrNone { count } => format!("The {count} actions are executed in one transaction: all of them or none."),
            Self::DeletedTogether => "They are deleted in one transaction: all of them or none.".into(),
            Self::CanBeRestored { saved } => can_be_restored(*saved),
            Self::Watchers { count: 1 } => "At least one client watches this and is notified.".into(),
            Self::Watchers { count } => format!("At least {count} clients watch this and are notified."),
            Self::IsCreated { size, acl_of } => format!("A znode with {size} bytes of data and the ACL of `{}` is created.", acl_of.text()),
            Self::CreatesParents { parent: _, count } => format!("Its missing parents are created, too: {count}."),
            Self::Lifetime { mode } => lifetime(*mode),
            Self::IsReplaced { old_size, new_size } => format!("{old_size} bytes of data are replaced by {new_size}."),
            Self::NewAcl { entries } => new_acl(entries),
            Self::IsRestored { count } => format!("{} created again, with the same name, data and ACL.", znodes_are(*count)),
            Self::NewLife => "Its czxid, times and versions are new, and the sequence numbers of its children start again.".into(),
            Self::DataRestored { current_size, restored_size } => format!(
                "The current data ({current_size} bytes) is replaced by the old data ({restored_size} bytes)."
            ),
            Self::AclsRestored { count } => format!("The old ACLs of {count} znodes are written back."),
            Self::ItemsRequeued => "The items move to the end of the queue, in their current order.".into(),
            Self::ItemsGivenBack { position: ReturnPosition::Same } => "The items become available again at their current positions.".into(),
            Self::ItemsGivenBack { position: ReturnPosition::Tail } => "The items become available again at the end of the queue.".into(),
            Self::ItemsSetAside => "The items move to the dead letters, with their origin, your name and your reason. You can \
                 return them from there.".into(),
            Self::ItemsReplayed => "The items return to the end of the queue that they came from, and consumers process them again.".into(),
            Self::ItemsDeleted => "The items are deleted. You can restore them from the audit log, one transaction at a time.".into(),
            Self::OneByOne => "ZooKeeper has no transactions for ACLs, so they are replaced one by one. Znodes whose ACL changes \
                 before that are skipped.".into(),
            Self::JobRestored => "Deleted znodes are created again with the same name, data and ACL, except ephemeral ones. Old \
                 ACLs are written back unless they have changed since. The last transaction is restored first.".into(),
            Self::InBatches { transactions, unit } => in_batches(*transactions, *unit),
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
    format!("{count} more clients get the lock with them.")
}

fn next_still_waits(client: &Client, readers: u32) -> String {
    let readers = match readers {
        1 => "1 other reader".to_owned(),
        count => format!("{count} other readers"),
    };
    format!("{} is next and keeps waiting for {readers}.", client.text())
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

fn goes_to_tail(position: &TailPosition) -> String {
    match position {
        TailPosition::Behind { others: 1 } => "The item goes to the tail, behind 1 other.".into(),
        TailPosition::Behind { others } => {
            format!("The item goes to the tail, behind {others} others.")
        }
        TailPosition::OnlyItem => "The item remains the only one, with a new number.".into(),
        TailPosition::SamePriority => "The item becomes the last one with its priority.".into(),
        TailPosition::SameTime => {
            "The item keeps its time and is taken after others with the same time.".into()
        }
        TailPosition::NewPriority { priority } => {
            format!("The item gets priority {priority} and becomes the last one with it.")
        }
        TailPosition::NewTime { time } => {
            format!("Consumers take the item from {time} on, after others with the same time.")
        }
        TailPosition::GivenBack => {
            "The item becomes available at the tail, with a new number.".into()
        }
        TailPosition::Replayed { directory } => format!(
            "The item goes to the tail of `{}`, with a new number.",
            directory.text()
        ),
    }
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
    };
    format!("{subject} stored with the audit log first, and can be restored from there.")
}

fn lifetime(mode: CreateMode) -> String {
    match mode {
        CreateMode::Persistent => "It exists until it is deleted.".into(),
        CreateMode::Sequential => "ZooKeeper appends a number to its name.".into(),
        CreateMode::Container => {
            "ZooKeeper deletes it some time after its last child was deleted.".into()
        }
        CreateMode::Ttl(millis) => format!(
            "ZooKeeper deletes it if it has no children and its data has not changed for {millis} ms."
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
    let transactions = match transactions {
        1 => "one transaction".to_owned(),
        count => format!("{count} transactions"),
    };
    let unit = match unit {
        JobUnit::Items => "items",
        JobUnit::Znodes => "znodes",
        JobUnit::Transactions => "transactions",
    };
    format!("This takes at least {transactions}. Changed {unit} are skipped.")
}
