//! kazoo (Python), 2.8 to 2.11 (`kazoo/recipe/*.py`), and Salt and TaskFlow, which are built on it.
//!
//! kazoo's `Barrier`, like Curator's, is one persistent znode without a mark of its own, so it
//! cannot be recognised.

use zooscope_protocol::fact::Guidance;
use zooscope_protocol::{LockKind, LockMode, QueueKind};

use super::release::{IdentityPin, ReleaseRule};
use super::{Evidence, QueueLayout, Recipe, Structure};
use crate::recognize::holders::{HolderRule, kazoo_limit, lease_end};
use crate::recognize::members::{Directory, MemberKind, inner_lock_path};

const LOCK_RELEASE: ReleaseRule = ReleaseRule {
    reaction: Guidance::Tried(
        "The old holder is not notified: kazoo still reports that it holds the lock (`is_acquired`).",
    ),
    late_release: Some(Guidance::Tried(
        "If the old holder calls release() later, the call succeeds and the new holder keeps the lock. Until then the leader's \
         function of an Election keeps running.",
    )),
    waiter_deleted: Guidance::Tried(
        "kazoo does not notice that a waiter's znode is gone: the waiter stays blocked until its predecessor leaves, and then \
         queues again at the tail.",
    ),
    ..ReleaseRule::COMMON
};

/// `Lock`. `Election` and a `WriteLock` without readers have the same layout.
///
/// The znodes are ephemeral, except with `acquire(ephemeral=False)`. The data is the optional
/// identifier. A waiter watches its predecessor. A `Lock` object reuses its uuid, so names can
/// repeat if the directory is recreated.
pub(super) const LOCK: Recipe = Recipe {
    names: &["kazoo.Lock", "kazoo.Election", "kazoo.WriteLock"],
    evidence: Evidence::Run,
    structure: Structure::mutex(MemberKind::KazooLock),
    layout: "`<32 hex>__lock__<seq>`: the lowest number holds.",
    release: LOCK_RELEASE,
    // A NonBlockingLease briefly takes such a lock beside its own znode.
    matches: |directory| directory.znode.child(LEASE_HOLDER).is_none(),
    is_shared: |_| true,
    ..Recipe::DEFAULT
};

/// `ReadLock` and `WriteLock`, if there is a reader. A reader watches the nearest writer before it,
/// a writer its predecessor.
///
/// Before 2.9 a reader that wakes while a *later* writer is queued waits for that writer, which
/// waits for the reader: by the layout the reader holds, but in fact nobody does. Only the watches
/// show it.
pub(super) const READ_WRITE_LOCK: Recipe = Recipe {
    names: &["kazoo.ReadLock", "kazoo.WriteLock"],
    evidence: Evidence::Run,
    structure: Structure::read_write(MemberKind::KazooLock),
    layout: "Writers `<32 hex>__lock__<seq>` and readers `<32 hex>__rlock__<seq>` in one queue.",
    release: LOCK_RELEASE,
    matches: |directory| {
        let members = directory.members(MemberKind::KazooLock);
        members.is_some_and(|members| members.writers.len() < members.len())
    },
    ..Recipe::DEFAULT
};

/// `Semaphore`. Each lease holds; its data is the identifier. The waiters queue in a lock beside
/// the directory, with the `repr` of the identifier's bytes as data. The first of them watches the
/// leases, the others their predecessor. If a znode of that inner lock is deleted, too many clients
/// hold.
pub(super) const SEMAPHORE: Recipe = Recipe {
    names: &["kazoo.Semaphore"],
    evidence: Evidence::Run,
    structure: Structure::Lock(LockKind::Semaphore, HolderRule::KazooSemaphore),
    layout: "`<32 hex>` ephemeral for each holder, with their maximum number as the directory's data; waiters in `<directory>-__lock__`.",
    release: ReleaseRule {
        pin: IdentityPin::Touch,
        reaction: Guidance::Tried(
            "The old holder is not notified: kazoo still reports that it has its lease (`is_acquired`).",
        ),
        late_release: Some(Guidance::Tried(
            "If the old holder calls release() later, it returns True and no other lease is affected.",
        )),
        waiter_deleted: Guidance::Tried(
            "If a znode of the inner lock is deleted, more clients than allowed can hold the semaphore.",
        ),
        ..ReleaseRule::COMMON
    },
    matches: |directory| {
        // The inner lock is empty while nobody waits, so a job that cleans up unused locks may have
        // deleted it.
        let is_held =
            || kazoo_limit(directory.znode).is_some() && directory.all_are(MemberKind::KazooLease);
        !has_persistent_leases(directory) && (is_semaphore(directory) || is_held())
    },
    // Foreign children make the match uncertain. They may be leases that another application
    // created, or the directory may also serve another purpose.
    is_certain: |directory| {
        directory.member_count(MemberKind::KazooLease) == directory.znode.child_count()
    },
    ..Recipe::DEFAULT
};

/// Salt's `zk_concurrency`, 3008: a semaphore with persistent leases. A lease stays when its client
/// dies, until a client with the same identifier returns it.
pub(super) const SALT_SEMAPHORE: Recipe = Recipe {
    names: &["salt.zk_concurrency", "kazoo.Semaphore"],
    layout: "`<32 hex>` persistent for each holder, with its identifier as data: it remains if its client dies; waiters in \
             `<directory>-__lock__`.",
    release: ReleaseRule {
        reaction: Guidance::Untried {
            known: "The old holder may continue as if it had its lease.",
            untried: "a release with Salt",
            check: "the minion's running jobs with `saltutil.running`",
        },
        late_release: None,
        ..SEMAPHORE.release
    },
    matches: |directory| has_persistent_leases(directory) && is_semaphore(directory),
    ..SEMAPHORE
};

/// Whether a directory has the sibling in which the waiters of a semaphore queue. Its own content
/// does not matter: the first member of that inner lock must never be mistaken for a holder.
pub(super) fn is_semaphore(directory: &Directory<'_>) -> bool {
    !directory.znode.is_ephemeral()
        && inner_lock_path(directory.path).is_some_and(|inner| directory.tree.get(&inner).is_some())
}

fn has_persistent_leases(directory: &Directory<'_>) -> bool {
    directory
        .members(MemberKind::KazooLease)
        .is_some_and(|leases| leases.persistent_count > 0)
}

const LEASE_HOLDER: &str = "lease_holder";

/// `NonBlockingLease`. The holder has the lease until its end by the clocks of the clients, whether
/// or not the znode still exists. Clients do not wait. To take it, a client briefly takes a kazoo
/// lock in the same directory.
pub(super) const LEASE: Recipe = Recipe {
    names: &["kazoo.NonBlockingLease"],
    evidence: Evidence::Run,
    structure: Structure::Lock(
        LockKind::Lease,
        HolderRule::Child {
            name: LEASE_HOLDER,
            mode: LockMode::Lease,
        },
    ),
    layout: "`lease_holder` persistent, with the holder and the end as JSON: that client holds until then.",
    release: ReleaseRule {
        pin: IdentityPin::Touch,
        reaction: Guidance::Tried(
            "The old holder is not notified: its lease object stays valid until the end that it wrote.",
        ),
        waiter_deleted: Guidance::Tried("Clients do not wait for a lease: they try again."),
        ..ReleaseRule::COMMON
    },
    matches: |directory| is_lease(directory) && !has_numeric_name(directory),
    ..Recipe::DEFAULT
};

/// `MultiNonBlockingLease`, which admits a fixed number of holders. It is a directory with one
/// ordinary lease for each of these places, named `0`, `1` and so on. Each place is recognised by
/// itself, because the places are created on demand.
pub(super) const MULTI_LEASE: Recipe = Recipe {
    names: &["kazoo.MultiNonBlockingLease", "kazoo.NonBlockingLease"],
    layout: "`<place, 0 and up>/lease_holder` persistent, with the holder and the end as JSON: each place is a lease.",
    matches: |directory| is_lease(directory) && has_numeric_name(directory),
    ..LEASE
};

fn is_lease(directory: &Directory<'_>) -> bool {
    let holder = directory.znode.child(LEASE_HOLDER);
    holder.is_some_and(|holder| !holder.is_ephemeral() && lease_end(holder.data()).is_some())
}

fn has_numeric_name(directory: &Directory<'_>) -> bool {
    let name = directory.path.name();
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_digit())
}

/// kazoo's `DoubleBarrier`. The required number of participants is not stored. All participants
/// wait until `ready` exists. The first one to leave deletes `ready`, so a barrier that is being
/// left looks like one that is being entered.
pub(super) const DOUBLE_BARRIER: Recipe = Recipe {
    names: &["kazoo.DoubleBarrier"],
    evidence: Evidence::Run,
    structure: Structure::Lock(
        LockKind::Barrier,
        HolderRule::Barrier(MemberKind::KazooLease),
    ),
    layout: "`<32 hex>` ephemeral for each participant. All wait for `ready`, which is created once there are enough.",
    // The leases of a semaphore have the same names, but a semaphore's directory has its limit as
    // data. Persistent znodes with such names can be anything.
    matches: |directory| {
        kazoo_limit(directory.znode).is_none()
            && !has_persistent_leases(directory)
            && super::is_barrier(directory)
    },
    ..super::DOUBLE_BARRIER
};

pub(super) const PARTY: Recipe = Recipe {
    names: &["kazoo.Party"],
    evidence: Evidence::Run,
    structure: Structure::group(MemberKind::KazooParty),
    layout: "`<32 hex>__party__` ephemeral.",
    ..Recipe::DEFAULT
};

pub(super) const SHALLOW_PARTY: Recipe = Recipe {
    names: &["kazoo.ShallowParty"],
    evidence: Evidence::Run,
    structure: Structure::group(MemberKind::KazooShallow),
    layout: "`<32 hex>-<identifier>` ephemeral, data the same identifier.",
    ..Recipe::DEFAULT
};

/// `SetPartitioner`: a `ShallowParty` of the clients that share a set, and a `Lock` for each item.
/// When a member joins or leaves, all release their items and share them again.
pub(super) const SET_PARTITIONER: Recipe = Recipe {
    names: &["kazoo.SetPartitioner"],
    layout: "`party/<32 hex>-<identifier>` ephemeral for each member, beside `locks` with a lock for each item.",
    directory: &["party"],
    siblings: &["locks"],
    ..SHALLOW_PARTY
};

/// `Queue`. Consumers take the lowest name and delete it before they process it, so items in
/// progress are not visible. They take any child, whatever its name.
pub(super) const QUEUE: Recipe = Recipe {
    names: &["kazoo.Queue"],
    evidence: Evidence::Run,
    structure: Structure::Queue(
        QueueKind::Priority,
        QueueLayout::Children(MemberKind::KazooEntry),
    ),
    layout: "`entry-<priority>-<seq>` persistent.",
    ..Recipe::DEFAULT
};

/// `LockingQueue`. The data of a claim is the consumer's uuid. If a consumer dies, its entry is
/// free again.
pub(super) const LOCKING_QUEUE: Recipe = Recipe {
    names: &["kazoo.LockingQueue"],
    evidence: Evidence::Run,
    structure: Structure::Queue(QueueKind::Locking, QueueLayout::Kazoo),
    layout: "`entries/entry-<priority>-<seq>` persistent, and `taken/<same name>` ephemeral while a consumer processes it.",
    ..Recipe::DEFAULT
};

pub(super) fn is_locking_queue(directory: &Directory<'_>) -> bool {
    directory
        .parts([
            ("entries", MemberKind::KazooEntry),
            ("taken", MemberKind::KazooTaken),
        ])
        .is_some()
}

/// TaskFlow's `ZookeeperJobBoard`, 6.5 (`taskflow/jobs/backends/impl_zookeeper.py`). The data of a
/// claim is JSON with its `owner`. A job stays on the board until its owner consumes it or moves it
/// to `.trash`. A worker creates its claim in a transaction that checks the job, so it cannot claim
/// a job that the console has moved.
pub(super) const TASKFLOW_JOB_BOARD: Recipe = Recipe {
    names: &["taskflow.JobBoard"],
    evidence: Evidence::Run,
    structure: Structure::Queue(QueueKind::Locking, QueueLayout::TaskFlow),
    layout: "`job<seq>` persistent, data JSON with a `uuid`, and `job<seq>.lock` ephemeral while a worker has claimed the job.",
    matches: |directory| directory.path.name() != ".trash",
    ..Recipe::DEFAULT
};
