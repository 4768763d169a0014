use super::warning::{TIME, from_recipe};
use super::{assert_sentences, client, path};
use crate::AclEntry;
use crate::action::{
    AclGrant, CreateMode, Effect, JobUnit, NamedLock, ReturnPosition, SavedContent, TailPosition,
};

#[test]
fn effects() {
    let examples = [
        lock_effects(),
        item_effects(),
        znode_effects(),
        job_effects(),
    ];
    assert_sentences("effects", examples.concat());
}

fn lock_effects() -> Vec<Effect> {
    let lock = NamedLock {
        path: path("locks/pay"),
    };
    let next_waits = |readers| Effect::NextStillWaits {
        lock: None,
        client: client(),
        readers,
    };

    vec![
        Effect::NoWaiters { lock: None },
        Effect::WaitersUnknown { lock: None },
        Effect::NextHolder {
            lock: None,
            client: client(),
        },
        Effect::NextHolder {
            lock: Some(lock),
            client: client(),
        },
        Effect::MoreNextHolders {
            lock: None,
            count: 1,
        },
        Effect::MoreNextHolders {
            lock: None,
            count: 2,
        },
        next_waits(1),
        next_waits(2),
        Effect::StillHeld {
            lock: None,
            client: client(),
        },
        Effect::ReaderOverlaps {
            lock: None,
            client: client(),
        },
        Effect::StillWaiting {
            lock: None,
            count: 1,
        },
        Effect::StillWaiting {
            lock: None,
            count: 18,
        },
        Effect::LateRelease {
            lock: None,
            description: from_recipe(),
        },
        Effect::MoreLocksReleased { count: 1 },
        Effect::MoreLocksReleased { count: 2 },
        Effect::SessionStaysOpen { evicted: false },
        Effect::SessionStaysOpen { evicted: true },
        Effect::HolderNotified,
        Effect::WaitsForRelease,
        Effect::PendingLeaseAcquired,
        Effect::QueuesAgain { writer: None },
        Effect::QueuesAgain {
            writer: Some(client()),
        },
        Effect::ReaderAcquires { reader: client() },
    ]
}

fn item_effects() -> Vec<Effect> {
    let tail = |position| Effect::ItemMovedToTail { position };

    vec![
        Effect::WaitsForFreeItem,
        Effect::ItemMovedToHead,
        tail(TailPosition::Behind { others: 1 }),
        tail(TailPosition::Behind { others: 2 }),
        tail(TailPosition::OnlyItem),
        tail(TailPosition::SamePriority),
        tail(TailPosition::SameTime),
        tail(TailPosition::NewPriority {
            priority: 5,
            ahead: None,
            others: 9,
        }),
        tail(TailPosition::NewPriority {
            priority: 5,
            ahead: Some(0),
            others: 9,
        }),
        tail(TailPosition::NewPriority {
            priority: 5,
            ahead: Some(3),
            others: 9,
        }),
        tail(TailPosition::NewPriority {
            priority: 5,
            ahead: Some(9),
            others: 9,
        }),
        tail(TailPosition::NewTime { time: TIME }),
        tail(TailPosition::GivenBack),
        tail(TailPosition::Replayed {
            directory: path("jobs"),
        }),
        Effect::ItemGivenBack,
        Effect::DataAndAclKept { size: 1 },
        Effect::MovedWithoutTtl,
        Effect::ItemDeadLettered {
            dead_letter: path("jobs-dead-letter/letter-1"),
        },
        Effect::OriginStored,
        Effect::ItemAdded {
            size: 1,
            framed: false,
        },
        Effect::ItemAdded {
            size: 80,
            framed: true,
        },
        Effect::AclOfDirectory {
            directory: path("jobs"),
        },
        Effect::ItemDeleted,
        Effect::AtomicBatch { count: 1 },
        Effect::AtomicBatch { count: 50 },
    ]
}

fn znode_effects() -> Vec<Effect> {
    let saved = |saved| Effect::CanBeRestored { saved };
    let lifetime = |mode| Effect::Lifetime { mode };
    let parents = |count| Effect::CreatesParents {
        parent: path("config/prod/new"),
        count,
    };
    let entries = vec![grant("world", "anyone", 1), grant("digest", "ana:HASH", 31)];

    vec![
        Effect::ZnodesDeleted { count: 1, size: 1 },
        Effect::ZnodesDeleted { count: 4, size: 94 },
        Effect::UnreadableDeleted,
        Effect::AtomicDeletion,
        saved(SavedContent::Item),
        saved(SavedContent::Znodes),
        saved(SavedContent::Data),
        saved(SavedContent::Acls),
        Effect::WatchersNotified { count: 1 },
        Effect::WatchersNotified { count: 2 },
        Effect::ZnodeCreated {
            size: 94,
            acl_of: path("config"),
        },
        parents(1),
        parents(2),
        parents(3),
        lifetime(CreateMode::Persistent),
        lifetime(CreateMode::Sequential),
        lifetime(CreateMode::Container),
        lifetime(CreateMode::Ttl(60_000)),
        Effect::DataReplaced {
            old_size: 94,
            new_size: 94,
        },
        Effect::DataReplaced {
            old_size: 1,
            new_size: 94,
        },
        Effect::NewAcl { entries },
        Effect::ZnodesRestored { count: 1 },
        Effect::ZnodesRestored { count: 4 },
        Effect::NewStat,
        Effect::RestoredAsPersistent,
        Effect::CountersRaised { count: 1 },
        Effect::CountersRaised { count: 4 },
        Effect::NewItemsGoBehind,
        Effect::OldDataRestored { count: 1 },
        Effect::OldDataRestored { count: 4 },
        Effect::AclsRestored { count: 1 },
        Effect::AclsRestored { count: 4 },
    ]
}

fn job_effects() -> Vec<Effect> {
    let given_back = |position| Effect::ItemsGivenBack { position };
    let written = |created, edited, acls, deleted| Effect::TargetWritten {
        created,
        edited,
        acls,
        deleted,
    };
    let batches = |transactions, unit| Effect::InBatches { transactions, unit };

    vec![
        Effect::CreatesMarkerDirectory,
        Effect::ItemsRequeued,
        Effect::ItemsGetPriority { priority: 5 },
        Effect::ItemsGetTime { time: Some(TIME) },
        Effect::ItemsGetTime { time: None },
        given_back(ReturnPosition::Same),
        given_back(ReturnPosition::Tail),
        Effect::ItemsDeadLettered,
        Effect::ItemsReplayed,
        Effect::ItemsDeleted,
        Effect::AclsReplacedOneByOne,
        Effect::CanBeRestored {
            saved: SavedContent::Changes,
        },
        Effect::CanBeRestored {
            saved: SavedContent::Creation,
        },
        Effect::CreatedZnodesDeleted { count: 1 },
        Effect::CreatedZnodesDeleted { count: 4 },
        written(0, 0, 0, 0),
        written(1, 0, 0, 0),
        written(40, 3, 2, 1),
        Effect::SourceDeleted {
            cluster: crate::fact::Verbatim::new("prod"),
            path: path("config"),
            count: 40,
            kept: 0,
        },
        Effect::SourceDeleted {
            cluster: crate::fact::Verbatim::new("prod"),
            path: path("config"),
            count: 1,
            kept: 2,
        },
        Effect::EphemeralsStay { count: 1 },
        Effect::EphemeralsStay { count: 4 },
        Effect::LockMembersStay {
            count: 1,
            lock: path("lock"),
        },
        Effect::LockMembersStay {
            count: 3,
            lock: path("lock"),
        },
        Effect::AclsInherited,
        batches(1, JobUnit::Items),
        batches(2, JobUnit::Znodes),
    ]
}

fn grant(scheme: &str, id: &str, permissions: u32) -> AclGrant {
    AclGrant::from(&AclEntry {
        scheme: scheme.to_owned(),
        id: id.to_owned(),
        permissions,
    })
}
