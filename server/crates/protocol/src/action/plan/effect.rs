//! The expected consequences of plans.

use crate::action::{CreateMode, JobAction, ReturnPosition};
use crate::fact::{Client, FactPath, RecipeText, Verbatim, counted, fact, worded_fact};
use crate::text::duration::format_duration;
use crate::{AclEntry, Timestamp};

worded_fact! {
    #[code(EffectCode)]
    /// An expected consequence of a plan. Sizes are in bytes. `lock` is set if the plan releases
    /// several locks.
    pub enum Effect {
        #[sentence(
            at_lock(lock.as_ref(), "No client is waiting. The next one to ask gets the lock.")
        )]
        NoWaiters { lock: Option<NamedLock> },

        /// The lock is a single znode, so waiting clients do not create znodes of their own.
        #[sentence(
            at_lock(
                lock.as_ref(),
                "The console cannot see whether a client is waiting, so the next holder is \
                 unknown."
            )
        )]
        WaitersUnknown { lock: Option<NamedLock> },

        #[sentence(at_lock(lock.as_ref(), &format!("{} gets the lock next.", client.text())))]
        NextHolder { lock: Option<NamedLock>, client: Client },

        /// `count` more clients get the lock, in addition to those that other effects name.
        #[sentence(at_lock(lock.as_ref(), &more_next_holders(*count)))]
        MoreNextHolders { lock: Option<NamedLock>, count: u32 },

        /// The first waiter is a writer, and other readers still hold the lock.
        #[sentence(at_lock(lock.as_ref(), &next_still_waits(client, *readers)))]
        NextStillWaits { lock: Option<NamedLock>, client: Client, readers: u32 },

        /// No client waits, but the read/write lock has another holder.
        #[sentence(
            at_lock(
                lock.as_ref(),
                &format!("{} still holds the lock. No client is waiting.", client.text())
            )
        )]
        StillHeld { lock: Option<NamedLock>, client: Client },

        /// The next holder is a writer, although `client`, a reader that queued after it, holds a
        /// read lock. Curator's writers ignore later readers, so both may work at once.
        #[sentence(at_lock(lock.as_ref(), &reader_overlaps(client)))]
        ReaderOverlaps { lock: Option<NamedLock>, client: Client },

        #[sentence(at_lock(lock.as_ref(), &still_waiting(*count)))]
        StillWaiting { lock: Option<NamedLock>, count: u32 },

        /// What happens if the old holder later releases the lock that it has lost. `description`
        /// comes from the recipe.
        #[sentence(at_lock(lock.as_ref(), description.text()))]
        LateRelease { lock: Option<NamedLock>, description: RecipeText },

        /// The plan releases `count` more locks, which have no effects of their own in the list.
        #[sentence("Also releases {}.", counted(*count, "more lock"))]
        MoreLocksReleased { count: u32 },

        /// The old holder's session is not closed. `evicted` is true if the action releases all
        /// locks of the session, and false if it releases one.
        #[sentence(match evicted {
            true => "The session stays open, with its other znodes and waits.".into(),
            false => "The old holder's session stays open, with its other locks and waits.".into(),
        })]
        SessionStaysOpen { evicted: bool },

        #[sentence("Curator notifies the application, which decides when to release the lock.")]
        HolderNotified,

        #[sentence(
            "The console waits ten seconds for the release. After that, you can release the lock \
             by force."
        )]
        WaitsForRelease,

        /// Another pending lease of the semaphore can be acquired.
        #[sentence("Another pending client acquires its lease if the semaphore has a free slot.")]
        PendingLeaseAcquired,

        /// The owner of the deleted znode joins the line again at its end. `writer` is that owner
        /// if it is a writer, and `null` if the znode was the lease of a semaphore.
        #[sentence(queues_again(writer.as_ref()))]
        QueuesAgain { writer: Option<Client> },

        #[sentence("{reader} gets the lock.")]
        ReaderAcquires { reader: Client },

        /// The action waits until no consumer has the item.
        #[sentence("This is a poison item. Waits up to 15 s for the consumer to let go.")]
        WaitsForFreeItem,

        #[sentence("The item becomes the first one.")]
        ItemMovedToHead,

        #[sentence(item_moved_to_tail(position))]
        ItemMovedToTail { position: TailPosition },

        #[sentence("The item becomes available at its current position.")]
        ItemGivenBack,

        #[sentence("Its data ({}) and its ACL stay the same.", bytes(*size))]
        DataAndAclKept { size: u32 },

        /// Clients cannot see whether a znode has a TTL, so every plan that moves an item says
        /// this.
        #[sentence(
            "A moved item is permanent, even if it had a TTL. ZooKeeper does not show a znode's TTL."
        )]
        MovedWithoutTtl,

        /// The item becomes a dead letter.
        #[sentence(item_dead_lettered(dead_letter))]
        ItemDeadLettered { dead_letter: FactPath },

        #[sentence(
            "Its original path, your name, your reason and the time are stored with it. You can \
             requeue it later."
        )]
        OriginStored,

        /// `framed` is true if `size` includes Curator's framing.
        #[sentence(match framed {
            false => format!("Adds an item of {}.", bytes(*size)),
            true => format!("Adds an item of {}, including Curator's framing.", bytes(*size)),
        })]
        ItemAdded { size: u32, framed: bool },

        #[sentence("It gets the ACL of `{directory}`.")]
        AclOfDirectory { directory: FactPath },

        /// The item is deleted.
        #[sentence("The item is deleted, and no consumer takes it.")]
        ItemDeleted,

        #[sentence("{} deleted, with {} of data.", znodes_are(*count), bytes(*size))]
        ZnodesDeleted { count: u32, size: u64 },

        #[sentence("The znode is deleted, whatever data it has.")]
        UnreadableDeleted,

        /// The actions of a batch succeed or fail together.
        #[sentence(match count {
            1 => "The action is executed in one transaction.".into(),
            _ => format!(
                "The {count} actions are executed in one transaction: all of them or none."
            ),
        })]
        AtomicBatch { count: u32 },

        #[sentence("They are deleted in one transaction: all of them or none.")]
        AtomicDeletion,

        #[sentence(can_be_restored(*saved))]
        CanBeRestored { saved: SavedContent },

        /// At least this many clients are notified.
        #[sentence(match count {
            1 => "At least one client watches this and is notified.".into(),
            _ => format!("At least {count} clients watch this and are notified."),
        })]
        WatchersNotified { count: u32 },

        /// A znode is created with the ACL of `acl_of`, its closest existing ancestor.
        #[sentence("Creates a znode with {} of data and the ACL of `{acl_of}`.", bytes(*size))]
        ZnodeCreated { size: u32, acl_of: FactPath },

        /// `parent` and `count - 1` of its ancestors are missing.
        #[sentence(creates_parents(parent, *count))]
        CreatesParents { parent: FactPath, count: u32 },

        #[sentence(lifetime(*mode))]
        Lifetime { mode: CreateMode },

        #[sentence(data_replaced(*old_size, *new_size))]
        DataReplaced { old_size: u32, new_size: u32 },

        #[sentence(new_acl(entries))]
        NewAcl { entries: Vec<AclGrant> },

        #[sentence("{} created again, with the same name, data and ACL.", znodes_are(*count))]
        ZnodesRestored { count: u32 },

        /// A restored znode has a new stat.
        #[sentence("A restored znode has a new czxid, new times and new versions.")]
        NewStat,

        /// Clients cannot see whether a znode is a container or has a TTL.
        #[sentence(
            "Containers and znodes with a TTL are created as persistent znodes, because ZooKeeper \
             does not show their type."
        )]
        RestoredAsPersistent,

        /// The sequence counters of `count` directories are raised.
        #[sentence(counters_raised(*count))]
        CountersRaised { count: u32 },

        #[sentence(
            "Items that producers add during the job may get new numbers, so that they come after \
             the old ones."
        )]
        NewItemsGoBehind,

        #[sentence(match count {
            1 => "The old data is written back.".into(),
            _ => format!("The old data of {count} znodes is written back."),
        })]
        OldDataRestored { count: u32 },

        /// The undo of an import, a copy or a move.
        #[sentence(match count {
            1 => "The znode that was created is deleted.".into(),
            _ => format!("The {count} znodes that were created are deleted."),
        })]
        CreatedZnodesDeleted { count: u32 },

        /// How many znodes an import, a copy or a move creates, edits and deletes in its target,
        /// and how many ACLs it replaces.
        #[sentence(target_written(*created, *edited, *acls, *deleted))]
        TargetWritten { created: u32, edited: u32, acls: u32, deleted: u32 },

        /// A move deletes `count` znodes at the source, and leaves `kept` persistent znodes there.
        #[sentence(source_deleted(cluster.text(), path, *count, *kept))]
        SourceDeleted { cluster: Verbatim, path: FactPath, count: u32, kept: u32 },

        #[sentence(match count {
            1 => "1 ephemeral znode stays behind.".into(),
            _ => format!("{count} ephemeral znodes stay behind."),
        })]
        EphemeralsStay { count: u32 },

        /// `count` znodes are not written, because they are members of locks. The first of them
        /// belongs to `lock`.
        #[sentence(match count {
            1 => format!(
                "1 member of the lock `{}` stays behind, because it would block its clients.",
                lock.text()
            ),
            _ => format!(
                "{count} members of locks stay behind, because they would block their clients. \
                 The first belongs to `{}`.",
                lock.text()
            ),
        })]
        LockMembersStay { count: u32, lock: FactPath },

        #[sentence("New znodes get the ACL of their parent.")]
        AclsInherited,

        #[sentence(match count {
            1 => "The old ACL is written back.".into(),
            _ => format!("The old ACLs of {count} znodes are written back."),
        })]
        AclsRestored { count: u32 },

        #[sentence(
            "The items move to the tail of the queue, in their current order. A priority or a due \
             time is kept, and still decides the position."
        )]
        ItemsRequeued,

        #[sentence("The items get priority {priority} and become the last ones with it.")]
        ItemsGetPriority { priority: i32 },

        /// `time` is `null` if it stands for the moment at which the plan is executed.
        #[sentence(match time {
            Some(time) => format!(
                "The items become available at {time}, and are taken in any order."
            ),
            None => "The items become available now, and are taken in any order.".into(),
        })]
        ItemsGetTime { time: Option<Timestamp> },

        #[sentence(match position {
            ReturnPosition::Same => "The items become available again at their current \
                positions.".into(),
            ReturnPosition::Tail => "The items become available again at the tail of the \
                queue. A priority or a due time is kept, and still decides the position.".into(),
        })]
        ItemsGivenBack { position: ReturnPosition },

        #[sentence(
            "The items move to the dead-letter queue, with their origin, your name and your \
             reason. You can requeue them later, but they then return behind newer items."
        )]
        ItemsDeadLettered,

        #[sentence(
            "The items return to the tail of their original queue in their former order, and \
             consumers process them again. A priority or a due time is kept, and still decides \
             the position."
        )]
        ItemsReplayed,

        #[sentence("The items are deleted, and no consumer takes them.")]
        ItemsDeleted,

        /// ACLs are replaced without a transaction.
        #[sentence(
            "ZooKeeper has no transactions for ACLs, so they are replaced one by one. Znodes \
             whose ACL changes before that are skipped."
        )]
        AclsReplacedOneByOne,

        /// A job needs at least this many transactions.
        #[sentence(in_batches(*transactions, *unit))]
        InBatches { transactions: u32, unit: JobUnit },

        /// The first action in a cluster creates the directory for commit markers, the znodes that
        /// prove that a transaction was committed.
        #[sentence("Also creates `/zooscope/ops` for the console's markers, if allowed.")]
        CreatesMarkerDirectory,
    }
}

impl EffectCode {
    /// Returns whether the effect is a detail that an operator does not need for the decision. The
    /// review shows such effects only on request.
    pub fn is_detail(self) -> bool {
        matches!(self, Self::LateRelease | Self::SessionStaysOpen)
    }
}

fact!(
    /// Names the lock that an effect is about, if a plan affects several locks.
    pub struct NamedLock {
        pub path: FactPath,
    }
);

fact!(
    /// The position in the queue of an item that gets a new sequence number.
    pub enum TailPosition {
        Behind {
            others: u32,
        },
        OnlyItem,
        SamePriority,
        SameTime,
        NewPriority {
            priority: i32,
            /// The number of items that consumers take before this one. `null` in a batch, and if
            /// there are very many.
            #[serde(default)]
            ahead: Option<u32>,
            /// The number of all other items, if `ahead` is known.
            #[serde(default)]
            others: u32,
        },
        NewTime {
            time: Timestamp,
        },
        /// The item had been taken by a consumer.
        GivenBack,
        /// The item had been a dead letter.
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
        /// The changes that an import, a copy or a move makes.
        Changes,
        /// The paths of a new znode and its new parents, with a hash of their data.
        Creation,
    }
);

fact!(
    /// An entry of an ACL, without a password hash.
    pub struct AclGrant {
        /// The identity that gets the permissions, as `SCHEME:ID` or `digest:USER`.
        pub grantee: Verbatim,
        /// The permissions as a sum of bits: 1 read, 2 write, 4 create, 8 delete and 16 admin.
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
    /// What a job does to the items of a queue. Empty for the jobs that work on trees.
    pub fn of_job(action: &JobAction) -> Vec<Self> {
        let effect = match action {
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
            | JobAction::Move {} => return Vec::new(),
        };

        match action {
            JobAction::Delete {}
            | JobAction::GiveBack {
                to: ReturnPosition::Same,
                ..
            } => vec![effect],
            _ => vec![effect, Self::MovedWithoutTtl],
        }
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

/// Words the effect of dead-lettering an item. The sentence names only the directory, because the
/// steps of the plan already show the generated name.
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
        "The sequence {directories} raised, so that new items and contenders come after the old ones. Contenders that arrive before this has finished get low numbers."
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
