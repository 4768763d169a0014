//! Other client libraries: go-zookeeper, crates for Rust, and libraries for Ruby, PHP, Python and
//! JavaScript.

use serde_json::{Map, Value};
use zooscope_protocol::fact::Guidance;
use zooscope_protocol::{Confidence, LockKind, LockMode, QueueKind};

use super::release::{IdentityPin, ReleaseRule};
use super::zookeeper::{is_list_of_members, watches_rule_out_lock};
use super::{Evidence, LEADER_ZNODE, QueueLayout, Recipe, Structure};
use crate::recognize::holders::{HolderRule, lease_end};
use crate::recognize::members::{MemberKind, is_symfony_token};
use crate::tree::Znode;

/// go-zookeeper/zk, 1.0.4, `Lock`. The data is that of `LockWithData`. The guid is new for each
/// znode. The lowest number of *all* children holds; a child whose name does not end in a number
/// makes every `Lock()` fail and leave its znode behind.
pub(super) const GO_LOCK: Recipe = Recipe {
    names: &["go-zookeeper.Lock"],
    evidence: Evidence::Run,
    structure: Structure::mutex(MemberKind::GoLock),
    layout: "`_c_<32 hex>-lock-<seq>` ephemeral: the lowest number of all children holds.",
    release: ReleaseRule {
        pin: IdentityPin::UniqueName,
        reaction: Guidance::Tried(
            "The old holder is not notified: go-zookeeper still acts as if it held the lock.",
        ),
        late_release: Some(Guidance::Tried(
            "If the old holder calls Unlock() later, it fails with ErrNoNode and its lock object stays locked: Lock() of that \
             object returns ErrDeadlock from then on.",
        )),
        waiter_deleted: Guidance::Tried(
            "go-zookeeper becomes a phantom holder: when its predecessor leaves, Lock() succeeds without a znode, although \
             another client may hold the lock.",
        ),
        ..ReleaseRule::COMMON
    },
    ..Recipe::DEFAULT
};

/// The lock of zookeeper-client 0.11.2 (Rust), with `LockPrefix::new_shared` or `new_custom`. A
/// waiter watches its predecessor.
///
/// The application chooses the prefix: the documentation uses `n-` and `lock-`, and applications
/// use `<anything>-lock-`. php-zookeeper-recipes and hand-written locks use the same names. They
/// are more common, so they are listed first.
pub(super) const RUST_LOCK: Recipe = Recipe {
    names: &[
        "zookeeper-docs.Lock",
        "zookeeper-client.Lock",
        "php-zookeeper-recipes.Lock",
    ],
    evidence: Evidence::Run,
    structure: Structure::mutex(MemberKind::ClientLock),
    confidence: Confidence::Likely,
    layout: "`n-<seq>`, `lock-<seq>` or `<anything>-lock-<seq>` ephemeral: the lowest number holds.",
    matches: |directory| {
        !watches_rule_out_lock(directory, MemberKind::ClientLock)
            && !is_list_of_members(directory, MemberKind::ClientLock)
    },
    release: ReleaseRule {
        waiter_deleted: Guidance::Tried(
            "With zookeeper-client its lock() fails with RuntimeInconsistent when it wakes.",
        ),
        ..ReleaseRule::COMMON
    },
    ..Recipe::DEFAULT
};

/// The `zookeeper-async` crate (Rust), 4.1 (`recipes/shared_lock.rs`). A waiter watches its
/// predecessor.
pub(super) const RUST_ASYNC_LOCK: Recipe = Recipe {
    names: &["zookeeper-async.Lock"],
    structure: Structure::mutex(MemberKind::UuidLock),
    confidence: Confidence::Likely,
    layout: "`<uuid>_<seq>` ephemeral: the lowest number holds.",
    matches: |directory| {
        directory.all_are(MemberKind::UuidLock)
            && !watches_rule_out_lock(directory, MemberKind::UuidLock)
            && !is_list_of_members(directory, MemberKind::UuidLock)
    },
    ..Recipe::DEFAULT
};

/// The `zookeeper` crate (Rust), 0.8, `LeaderLatch`. A candidate watches its predecessor and its
/// own znode, so it notices when that is deleted, and joins again. The queue of this crate has the
/// layout of ZooKeeper's own.
pub(super) const RUST_LEADER_LATCH: Recipe = Recipe {
    names: &["zookeeper-crate.LeaderLatch"],
    structure: Structure::election(MemberKind::CrateLatch),
    confidence: Confidence::Likely,
    layout: "`latch-<id>-<seq>` ephemeral: the lowest number leads.",
    ..Recipe::DEFAULT
};

/// zk (Ruby), 1.9, `ZK::Locker`, in `/_zklocking/<name>`. A waiter watches all contenders that
/// block it; only the nearest one is shown. The directory is deleted when it is empty.
pub(super) const RUBY_LOCK: Recipe = Recipe {
    names: &["zk-ruby.ExclusiveLocker"],
    structure: Structure::mutex(MemberKind::RubyLock),
    confidence: Confidence::Likely,
    layout: "`ex<seq>` ephemeral: the lowest number holds.",
    matches: |directory| {
        let members = directory.members(MemberKind::RubyLock);
        members.is_some_and(|members| members.writers.len() == members.len())
    },
    ..Recipe::DEFAULT
};

pub(super) const RUBY_SHARED_LOCK: Recipe = Recipe {
    names: &["zk-ruby.SharedLocker", "zk-ruby.ExclusiveLocker"],
    structure: Structure::read_write(MemberKind::RubyLock),
    confidence: Confidence::Likely,
    layout: "`sh<seq>` and `ex<seq>` ephemeral, in one queue.",
    ..Recipe::DEFAULT
};

/// `ZK::Locker::Semaphore`, in `/_zksemaphore/<name>`. The lowest numbers hold, but only the
/// clients know how many of them. So no member is shown as waiting.
pub(super) const RUBY_SEMAPHORE: Recipe = Recipe {
    names: &["zk-ruby.Semaphore"],
    structure: Structure::Lock(
        LockKind::Semaphore,
        HolderRule::Group(MemberKind::RubySemaphore),
    ),
    confidence: Confidence::Likely,
    layout: "`sem<seq>` ephemeral. The number of holders is not stored.",
    ..Recipe::DEFAULT
};

/// `ZK::Election`, in `/_zkelection/<name>`.
pub(super) const RUBY_ELECTION: Recipe = Recipe {
    names: &["zk-ruby.Election"],
    structure: Structure::election(MemberKind::RubyBallot),
    confidence: Confidence::Likely,
    layout: "`ballot<seq>` ephemeral, and `leader_ack` once the leader is active: the lowest number leads.",
    ..Recipe::DEFAULT
};

/// `ZK::MessageQueue`. A consumer locks a message with an exclusive lock that is named after its
/// path, in another directory, and deletes it when it is done.
pub(super) const RUBY_QUEUE: Recipe = Recipe {
    names: &["zk-ruby.MessageQueue"],
    structure: Structure::Queue(
        QueueKind::Fifo,
        QueueLayout::Children(MemberKind::RubyMessage),
    ),
    confidence: Confidence::Likely,
    layout: "`_zkqueues/<queue>/message<seq>` persistent.",
    matches: |directory| directory.is_below("_zkqueues"),
    ..Recipe::DEFAULT
};

/// Symfony's Lock with its `ZookeeperStore` (PHP), 6. Clients do not queue: they try again.
pub(super) const SYMFONY_LOCK: Recipe = Recipe {
    names: &["symfony.ZookeeperStore"],
    structure: Structure::Lock(
        LockKind::Mutex,
        HolderRule::Znode {
            mode: LockMode::Exclusive,
        },
    ),
    confidence: Confidence::Likely,
    layout: "One ephemeral znode with a token of 32 bytes in base64 as data: its creator holds.",
    matches: |directory| {
        directory.znode.is_ephemeral()
            && directory.znode.child_count() == 0
            && is_symfony_token(directory.znode.data())
    },
    ..Recipe::DEFAULT
};

/// k3zkutil (Python), 0.1, `ZKLock` (`zklock.py`). Waiters create nothing and watch the znode. The
/// holder watches it too, and so notices when it is deleted.
pub(super) const K3ZKUTIL_LOCK: Recipe = Recipe {
    names: &["k3zkutil.ZKLock"],
    evidence: Evidence::Run,
    layout: "One ephemeral znode with `id` and `val` as JSON: the client with this `id` holds.",
    matches: |directory| is_k3zkutil_lock(directory.znode),
    ..SYMFONY_LOCK
};

pub(super) fn is_k3zkutil_lock(znode: &Znode) -> bool {
    let data = znode.data();
    if !znode.is_ephemeral() || !data.starts_with(b"{\"") {
        return false;
    }

    let fields = serde_json::from_slice::<Map<String, Value>>(data);
    fields.is_ok_and(|fields| {
        fields.len() == 2
            && fields.contains_key("val")
            && fields.get("id").is_some_and(Value::is_string)
    })
}

/// The master in the master-and-workers example, which npm's `zookeeper` and the ZooKeeper book
/// both have. The data is the client's id. The example's tasks stay after they are assigned, so
/// they are not a queue.
pub(super) const NODE_MASTER: Recipe = Recipe {
    names: &["npm-zookeeper.Master"],
    confidence: Confidence::Likely,
    layout: "`master` ephemeral beside `workers` and `tasks`: its creator leads.",
    directory: &["master"],
    siblings: &["workers", "tasks"],
    ..LEADER_ZNODE
};

/// ShedLock 4.42.0, with its default path. The znode has no owner, so it outlives a crash of the
/// holder.
pub(super) const SHEDLOCK: Recipe = Recipe {
    names: &["shedlock.ZookeeperCuratorLockProvider"],
    evidence: Evidence::Run,
    used_by: Some("ShedLock"),
    structure: Structure::single(LockKind::Lease, LockMode::Lease),
    layout: "`shedlock/<task>` persistent, with a time as data: the task is locked until then.",
    release: ReleaseRule {
        pin: IdentityPin::Touch,
        reaction: Guidance::Tried(
            "The old holder is not notified: if its task still runs, it may run twice at the same time.",
        ),
        late_release: Some(Guidance::Tried(
            "If the old holder unlocks later, it frees the lock of the next holder, or throws an exception if there is none.",
        )),
        waiter_deleted: Guidance::Tried("Clients do not wait for ShedLock: they skip the task."),
        ..ReleaseRule::COMMON
    },
    matches: |directory| {
        let data = directory.znode.data();
        directory.parent_name() == "shedlock" && data.ends_with(b"Z") && lease_end(data).is_some()
    },
    ..Recipe::DEFAULT
};
