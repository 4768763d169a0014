//! The recipes of aiozk 0.32 (Python). All its members are ephemeral, and are named
//! `<label>-<32 hex>-<seq>`.

use zooscope_protocol::fact::Guidance;
use zooscope_protocol::{Confidence, LockKind};

use super::release::ReleaseRule;
use super::{Evidence, Recipe, Structure};
use crate::recognize::holders::HolderRule;
use crate::recognize::members::MemberKind;

/// An aiozk waiter sets an exists watch on its predecessor. If its own znode is deleted, it queues
/// again at the tail.
const RELEASE: ReleaseRule = ReleaseRule {
    reaction: Guidance::Tried(
        "The old holder is not notified: aiozk still acts as if it held the lock.",
    ),
    late_release: Some(Guidance::Tried(
        "If the old holder leaves the lock later, that succeeds and the new holder keeps the lock.",
    )),
    waiter_deleted: Guidance::Tried(
        "aiozk notices this only when its predecessor leaves, and then queues again at the tail.",
    ),
    ..ReleaseRule::COMMON
};

pub(super) const LOCK: Recipe = Recipe {
    names: &["aiozk.Lock"],
    evidence: Evidence::Run,
    structure: Structure::mutex(MemberKind::AiozkLock),
    layout: "`lock-<32 hex>-<seq>` ephemeral: the lowest number holds.",
    release: RELEASE,
    ..Recipe::DEFAULT
};

pub(super) const SHARED_LOCK: Recipe = Recipe {
    names: &["aiozk.SharedLock"],
    evidence: Evidence::Run,
    structure: Structure::read_write(MemberKind::AiozkReadWrite),
    layout: "`read-<32 hex>-<seq>` and `write-<32 hex>-<seq>` ephemeral, in one queue.",
    release: RELEASE,
    ..Recipe::DEFAULT
};

pub(super) const ELECTION: Recipe = Recipe {
    names: &["aiozk.LeaderElection"],
    evidence: Evidence::Run,
    structure: Structure::election(MemberKind::AiozkCandidate),
    layout: "`candidate-<32 hex>-<seq>` ephemeral: the lowest number leads.",
    release: ReleaseRule {
        waiter_deleted: ReleaseRule::UNKNOWN.waiter_deleted,
        ..RELEASE
    },
    ..Recipe::DEFAULT
};

/// The data is the time at which the lease ends, in seconds. A client that finds too many leases
/// gives up and does not queue, so all leases are held. Their maximum number is not stored.
pub(super) const LEASE: Recipe = Recipe {
    names: &["aiozk.Lease"],
    evidence: Evidence::Run,
    structure: Structure::Lock(LockKind::Lease, HolderRule::All(MemberKind::AiozkLease)),
    layout: "`lease-<32 hex>-<seq>` ephemeral, with its end as data: each one holds.",
    protection: Some(Guidance::Tried(
        "An aiozk lease ends by itself at the time in its data, and nobody waits for it.",
    )),
    release: RELEASE,
    ..Recipe::DEFAULT
};

/// aiozk's party. Any application may choose such names, and a member that is called `worker` looks
/// like a participant of a double barrier.
pub(super) const PARTY: Recipe = Recipe {
    names: &["aiozk.Party"],
    evidence: Evidence::Run,
    structure: Structure::Lock(LockKind::Group, HolderRule::Registrations),
    confidence: Confidence::Likely,
    layout: "`<name>-<32 hex>-<seq>` ephemeral.",
    matches: |directory| {
        let mut kinds = [MemberKind::AiozkMember, MemberKind::AiozkWorker].into_iter();
        kinds.any(|kind| directory.members(kind).is_some())
    },
    ..Recipe::DEFAULT
};

/// aiozk's double barrier. It creates `sentinel` as soon as there are enough participants.
pub(super) const DOUBLE_BARRIER: Recipe = Recipe {
    names: &["aiozk.DoubleBarrier"],
    evidence: Evidence::Run,
    structure: Structure::Lock(
        LockKind::Barrier,
        HolderRule::Barrier(MemberKind::AiozkWorker),
    ),
    layout: "`worker-<32 hex>-<seq>` ephemeral for each participant. All wait for `sentinel`, which is created once there are enough.",
    ..super::DOUBLE_BARRIER
};
