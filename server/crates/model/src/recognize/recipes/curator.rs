//! Apache Curator, 2.13 to 5.7. The guid in the names of its contenders is new for each znode, so a
//! name is never used twice.

use zooscope_protocol::fact::Guidance;
use zooscope_protocol::{Confidence, LockKind, QueueKind};

use super::release::{IdentityPin, ReleaseRule};
use super::{Evidence, QueueLayout, Recipe, Structure, is_single_lock};
use crate::recognize::holders::{HolderRule, ReaderRule, library_kinds};
use crate::recognize::members::{Directory, ItemNameShape, MemberKind, Members, is_uuid};
use crate::tree::Znode;

pub(super) const LOCK_RELEASE: ReleaseRule = ReleaseRule {
    pin: IdentityPin::UniqueName,
    revoke: Ok(()),
    reaction: Guidance::Tried(
        "The old holder is not notified: Curator still reports that it holds the lock (`isAcquiredInThisProcess`).",
    ),
    late_release: Some(Guidance::Tried(
        "If the old holder calls release() later, the call succeeds and the new holder keeps the lock. Until then the \
         `takeLeadership` of a LeaderSelector keeps running, and guarded writes of zookeeper-client (Rust) fail.",
    )),
    waiter_deleted: Guidance::Tried(
        "Curator does not notice that a waiter's znode is gone: the waiter stays blocked until its predecessor leaves. Then it \
         queues again at the tail, or throws NoNodeException if its retry policy is exhausted.",
    ),
    ..ReleaseRule::COMMON
};

/// `InterProcessMutex`. `LeaderSelector` and zookeeper-client (Rust) with
/// `LockPrefix::new_curator(dir, "lock-")` have the same layout.
///
/// The data is the client's address, a custom value, or empty if the lock is revocable. Curator
/// sorts *all* children by the text after `lock-`, or else by the whole name. The first one holds.
/// A waiter watches its predecessor.
pub(super) const MUTEX: Recipe = Recipe {
    names: &[
        "curator.InterProcessMutex",
        "curator.LeaderSelector",
        "zookeeper-client.Lock",
    ],
    evidence: Evidence::Run,
    structure: Structure::mutex(MemberKind::CuratorLock),
    layout: "`_c_<uuid>-lock-<seq>` ephemeral: the lowest number holds.",
    release: LOCK_RELEASE,
    is_shared: |_| true,
    ..Recipe::DEFAULT
};

/// One directory in which `InterProcessMutex`, go-zookeeper's `Lock` (1.0.4) and locks with znodes
/// `…lock-<seq>` (zookeeper-client, hand-written ones) contend together.
///
/// Curator and go-zookeeper wait for all of them. Other applications may ignore foreign znodes.
pub(super) const MIXED_LOCK: Recipe = Recipe {
    names: &[
        "curator.InterProcessMutex",
        "go-zookeeper.Lock",
        "zookeeper-client.Lock",
    ],
    structure: Structure::Lock(LockKind::Mutex, HolderRule::SeveralLibraries),
    confidence: Confidence::Likely,
    layout: "`…lock-<seq>` ephemeral of several libraries in one directory: the lowest number holds. Only Curator and go-zookeeper are \
             known to wait for the others.",
    matches: |directory| {
        let kinds = [
            MemberKind::CuratorLock,
            MemberKind::GoLock,
            MemberKind::ClientLock,
        ];
        library_kinds(directory)
            .iter()
            .all(|kind| kinds.contains(kind))
    },
    ..Recipe::DEFAULT
};

/// `InterProcessReadWriteLock`. A reader watches the *lowest* writer, a writer its predecessor.
///
/// The thread of the holding writer may also read. From 5.5 its reader has the writer's own number.
/// Before, it had the next one, like the reader of another thread, which waits. The two look the
/// same, so all readers of the writer's session count as holders.
pub(super) const READ_WRITE_LOCK: Recipe = Recipe {
    names: &["curator.InterProcessReadWriteLock"],
    evidence: Evidence::Run,
    structure: Structure::Lock(
        LockKind::ReadWrite,
        HolderRule::ReadWrite {
            members: MemberKind::CuratorReadWrite,
            readers: ReaderRule::Curator,
        },
    ),
    layout: "`_c_<uuid>-__READ__<seq>` and `_c_<uuid>-__WRIT__<seq>` ephemeral, in one queue.",
    release: LOCK_RELEASE,
    ..Recipe::DEFAULT
};

/// `LeaderLatch`, and the lock of zookeeper-client (Rust) with
/// `LockPrefix::new_curator(dir, "latch-")`.
///
/// The data is the id, which may be empty. A candidate watches its predecessor with a watch that
/// fires once. If the predecessor's data is written, the watch is gone, and the candidate never
/// leads.
pub(super) const LEADER_LATCH: Recipe = Recipe {
    names: &["curator.LeaderLatch", "zookeeper-client.Lock"],
    evidence: Evidence::Run,
    structure: Structure::election(MemberKind::CuratorLatch),
    layout: "`_c_<uuid>-latch-<seq>` ephemeral: the lowest number leads.",
    release: ReleaseRule {
        pin: IdentityPin::UniqueName,
        revoke: Err(Guidance::Tried(
            "A LeaderLatch does not listen for requests, and writing to its znode would trigger the watch of the next candidate, \
             which would then never lead.",
        )),
        reaction: Guidance::Tried(
            "The old leader is not notified: Curator still reports that it is the leader (`hasLeadership`).",
        ),
        late_release: Some(Guidance::Tried(
            "If the old leader calls close() later, the call succeeds and the new leader keeps leading.",
        )),
        waiter_deleted: Guidance::Tried(
            "Curator does not notice that a candidate's znode is gone. When its predecessor leaves, it logs an error and joins \
             again at the tail.",
        ),
        ..ReleaseRule::COMMON
    },
    ..Recipe::DEFAULT
};

/// `InterProcessSemaphoreV2`, and `InterProcessSemaphoreMutex`, which is a semaphore with one
/// lease.
///
/// Clients queue for a lease in the mutex `locks`. The first client there creates its lease at
/// once, but acquires it only when `leases` has few enough children. Until then, the lease is
/// pending; all other leases are held. The pending lease is the newest of the session that is first
/// in `locks`, and was created after that session queued. The maximum number of leases is not
/// stored. Deleting a znode of `locks` blocks the semaphore forever.
pub(super) const SEMAPHORE: Recipe = Recipe {
    names: &[
        "curator.InterProcessSemaphoreV2",
        "curator.InterProcessSemaphoreMutex",
    ],
    evidence: Evidence::Run,
    structure: Structure::Lock(LockKind::Semaphore, HolderRule::CuratorSemaphore),
    layout: "`leases/_c_<uuid>-lease-<seq>` for each holder; waiters in `locks/_c_<uuid>-lock-<seq>`.",
    release: ReleaseRule {
        pin: IdentityPin::UniqueName,
        revoke: Err(Guidance::Description(
            "A lease of a semaphore does not listen for requests: Curator can revoke only its mutexes.",
        )),
        reaction: Guidance::Tried(
            "The old holder is not notified: Curator still treats its lease as valid.",
        ),
        late_release: Some(Guidance::Tried(
            "If the old holder returns its lease later, the call succeeds and no other lease is affected (Curator logs that it \
             was released already); `Lease.getData` fails from now on.",
        )),
        waiter_deleted: Guidance::Tried(
            "If a pending lease is deleted, its contender notices it and tries again at the tail.",
        ),
        ..ReleaseRule::COMMON
    },
    matches: is_semaphore,
    is_certain: |directory| {
        // There must be at least one lease, and neither directory may have foreign children.
        // Without a lease, this may be a mutex in a directory called `locks`.
        semaphore_parts(directory).is_some_and(|parts| matches!(parts, [(1.., 0), (_, 0)]))
            && directory.members(MemberKind::CuratorLock).is_none()
    },
    ..Recipe::DEFAULT
};

/// Returns a pair of counts for `leases`, and then one for `locks`. Each pair has the number of
/// Curator's znodes and the number of other children. A semaphore may have other children: if it
/// were not recognised, its inner lock could be released by mistake.
///
/// Both directories are containers, and `locks` is empty while nobody waits. The server then
/// deletes it within a minute, so a lease alone shows a semaphore.
fn semaphore_parts(directory: &Directory<'_>) -> Option<[(usize, usize); 2]> {
    let leases = ("leases", MemberKind::CuratorLease);
    let held = || {
        let (count, others) = directory.part(leases.0, leases.1)?;
        let foreign = directory.znode.child("locks").map_or(0, Znode::child_count);
        (count > 0).then_some([(count, others), (0, foreign)])
    };

    directory
        .parts([leases, ("locks", MemberKind::CuratorLock)])
        .or_else(held)
}

pub(super) fn is_semaphore(directory: &Directory<'_>) -> bool {
    semaphore_parts(directory).is_some()
}

/// Whether the child `locks` of a directory is the inner lock of a semaphore. If `locks` has only
/// foreign children, it may be a separate lock.
pub(super) fn has_inner_lock(directory: &Directory<'_>) -> bool {
    semaphore_parts(directory).is_some_and(|[_, inner]| !matches!(inner, (0, 1..)))
}

/// `DistributedDoubleBarrier`. The data of a participant is its address.
///
/// Flink locks its job graphs and checkpoints with children of the same names, below a znode whose
/// data is a Java object; from 1.12 on they are in a directory `locks` there
/// (`ZooKeeperStateHandleStore`).
pub(super) const DOUBLE_BARRIER: Recipe = Recipe {
    names: &["curator.DistributedDoubleBarrier"],
    evidence: Evidence::Run,
    structure: Structure::Lock(
        LockKind::Barrier,
        HolderRule::Barrier(MemberKind::CuratorParticipant),
    ),
    layout: "`<uuid>` ephemeral for each participant. All wait for `ready`, which is created once there are enough.",
    matches: |directory| {
        // A serialised Java object begins with these bytes (`ObjectStreamConstants`).
        let is_java_object = |znode: &Znode| znode.data().starts_with(&[0xac, 0xed]);

        let parent = || {
            directory
                .path
                .parent()
                .and_then(|path| directory.tree.get(&path))
        };

        let in_flink_locks =
            directory.path.name() == "locks" && parent().is_some_and(is_java_object);
        !is_java_object(directory.znode) && !in_flink_locks && super::is_barrier(directory)
    },
    ..super::DOUBLE_BARRIER
};

/// Dubbo 3.3.6 registers each provider with Curator's `ServiceDiscovery`, and its consumers follow
/// that list. The parent is `/services`, or the group of the registry.
pub(super) const DUBBO_INSTANCES: Recipe = Recipe {
    names: &["dubbo.ServiceDiscovery", "curator.ServiceDiscovery"],
    evidence: Evidence::Run,
    used_by: Some("Dubbo"),
    layout: "`<application>/<host>:<port>` ephemeral, with JSON that names a class of Dubbo.",
    protection: Some(Guidance::Tried(
        "A Dubbo provider whose znode is deleted gets no more calls. Stop its process instead.",
    )),
    matches: |directory| {
        has_payload(
            directory,
            "\"org.apache.dubbo.registry.zookeeper.ZookeeperInstance\"",
        )
    },
    ..super::REGISTRY
};

/// The service instances of Spring Cloud Zookeeper 5.0.1.
pub(super) const SPRING_CLOUD_INSTANCES: Recipe = Recipe {
    names: &["spring-cloud.ServiceRegistry", "curator.ServiceDiscovery"],
    evidence: Evidence::Run,
    used_by: Some("Spring Cloud"),
    layout: "`<application>/<id>` ephemeral, with JSON that names a class of Spring Cloud.",
    protection: Some(Guidance::Tried(
        "An instance of Spring Cloud whose znode is deleted is no longer discovered, and does not register again. Stop its \
         process instead.",
    )),
    matches: |directory| {
        has_payload(
            directory,
            "\"org.springframework.cloud.zookeeper.discovery.ZookeeperInstance\"",
        )
    },
    ..super::REGISTRY
};

fn has_payload(directory: &Directory<'_>, class: &str) -> bool {
    let first = directory.first_member(MemberKind::Ephemeral);
    first.is_some_and(|member| member.data_contains(class))
}

/// `GroupMember`, and any other group of services. The application chooses ids and payloads, and
/// nothing else marks a group.
///
/// OpenStack's tooz (9.2) keeps the election of a group beside its members, as a kazoo lock in
/// `leader`. A member that is deleted is created again at once.
pub(super) const GROUP_MEMBER: Recipe = Recipe {
    names: &["curator.GroupMember", "zookeeper-docs.GroupMembership"],
    evidence: Evidence::Run,
    structure: Structure::group(MemberKind::Ephemeral),
    confidence: Confidence::Likely,
    layout: "Only ephemeral children without a number, from at least two sessions.",
    matches: |directory| {
        // Each child may also be a lock by itself.
        let is_member = |znode: &Znode| !is_single_lock(znode);

        directory.all_are(MemberKind::Ephemeral)
            && !directory.has_watched_znodes()
            && directory
                .members(MemberKind::Ephemeral)
                .is_some_and(Members::has_several_sessions)
            && directory
                .first_member(MemberKind::Ephemeral)
                .is_some_and(is_member)
    },
    ..Recipe::DEFAULT
};

/// `DistributedQueue`. The data is framed by `ItemSerializer`: `00 01 00 01`, then `01`, a length
/// and the bytes of each item, then `02`. Without a lock path a consumer deletes an item before it
/// processes it. The lock path is not stored.
pub(super) const QUEUE: Recipe = Recipe {
    names: &["curator.DistributedQueue"],
    evidence: Evidence::Run,
    structure: Structure::Queue(QueueKind::Fifo, QueueLayout::Curator),
    layout: "`queue-<seq>` persistent, data framed by ItemSerializer; with a lock path, `<lock path>/<same name>` while a consumer \
             processes the item.",
    ..Recipe::DEFAULT
};

/// A shard of a `QueueSharder`, which is a queue by itself. A leader creates new shards if the
/// others are too long.
pub(super) const QUEUE_SHARD: Recipe = Recipe {
    names: &["curator.QueueSharder", "curator.DistributedQueue"],
    evidence: Evidence::Read,
    layout: "`queue-<uuid>/queue-<seq>` persistent, data framed: each directory is a shard.",
    matches: |directory| {
        let is_plain = |items: &Members| items.count_of_shape(ItemNameShape::Plain) == items.len();
        directory
            .path
            .name()
            .strip_prefix("queue-")
            .is_some_and(is_uuid)
            && directory
                .members(MemberKind::CuratorItem)
                .is_some_and(is_plain)
    },
    ..QUEUE
};

/// `DistributedIdQueue`, whose consumers sort by number. An id of eight or more upper-case
/// hexadecimal digits looks like the time of a delay queue. Such fields are taken for ids if any
/// item has another kind of id, or if most of the times are implausible.
pub(super) const ID_QUEUE: Recipe = Recipe {
    names: &["curator.DistributedIdQueue"],
    evidence: Evidence::Run,
    structure: Structure::Queue(QueueKind::Id, QueueLayout::Curator),
    layout: "`queue-|<id>|<seq>` persistent, data framed.",
    matches: |directory| {
        let count = |shape| count_of_shape(directory, shape);
        let times = count(ItemNameShape::Delay);

        count(ItemNameShape::Id) > 0
            || count(ItemNameShape::LikelyId) > times
            || (count(ItemNameShape::Hex) > 0 && times == 0)
    },
    ..Recipe::DEFAULT
};

/// `DistributedPriorityQueue`. The sign is `0` for a negative priority, else `1`. Consumers sort by
/// name. An item without a priority was put back by the library after a failure.
pub(super) const PRIORITY_QUEUE: Recipe = Recipe {
    names: &["curator.DistributedPriorityQueue"],
    evidence: Evidence::Run,
    structure: Structure::Queue(QueueKind::Priority, QueueLayout::Curator),
    layout: "`queue-<sign><8 hex digits><seq>` persistent, data framed.",
    matches: |directory| count_of_shape(directory, ItemNameShape::Priority) > 0,
    ..Recipe::DEFAULT
};

/// `DistributedDelayQueue`. The time is in milliseconds since 1970. An item without one, or with
/// one that has passed, is taken at once.
pub(super) const DELAY_QUEUE: Recipe = Recipe {
    names: &["curator.DistributedDelayQueue"],
    evidence: Evidence::Run,
    structure: Structure::Queue(QueueKind::Delay, QueueLayout::Curator),
    layout: "`queue-|<time, hex>|<seq>` persistent, data framed.",
    matches: |directory| count_of_shape(directory, ItemNameShape::Delay) > 0,
    ..Recipe::DEFAULT
};

fn count_of_shape(directory: &Directory<'_>, shape: ItemNameShape) -> usize {
    directory
        .members(MemberKind::CuratorItem)
        .map_or(0, |items| items.count_of_shape(shape))
}
