//! Recognises the layouts of unknown applications by their shape. A shape alone never gives more
//! confidence than `Likely`.

use std::collections::BTreeSet;

use zooscope_protocol::{Confidence, LockKind, LockMode, QueueKind, ZnodePath};

use super::zookeeper::{is_membership, kind_of_name, words};
use super::{Evidence, QueueLayout, Recipe, Structure};
use crate::recognize::holders::{HolderRule, lease_end};
use crate::recognize::members::{Directory, MemberKind, sequence};
use crate::tree::Znode;

/// Words that mark a directory as a log and not a queue. Old entries of a log are deleted, but
/// nobody consumes them.
const LOG_WORDS: [&str; 15] = [
    "audit",
    "backup",
    "block",
    "change",
    "changelog",
    "checkpoint",
    "config",
    "history",
    "id",
    "journal",
    "log",
    "mutation",
    "revision",
    "snapshot",
    "version",
];
const ITEM_WORDS: [&str; 7] = ["entry", "item", "job", "message", "msg", "request", "task"];
/// Words that mark the registration of a process, in addition to the words for the members of a
/// group.
const PRESENCE_WORDS: [&str; 6] = ["active", "alive", "heartbeat", "id", "live", "node"];

/// txzookeeper 0.9.8, `ReliableQueue`. Its items are ephemeral by default. Other applications use
/// the same names.
pub(super) const TXZOOKEEPER_QUEUE: Recipe = Recipe {
    names: &["txzookeeper.ReliableQueue", "unknown.Queue"],
    evidence: Evidence::Run,
    layout: "`entry-<seq>` ephemeral or persistent, and `entry-<seq>-processing` ephemeral while a consumer has the item.",
    matches: |directory| {
        sequential_label(directory, MemberKind::NumberedItem) == Some("entry-")
            && (QUEUE.matches)(directory)
    },
    ..QUEUE
};

pub(super) const QUEUE: Recipe = Recipe {
    names: &["unknown.Queue"],
    structure: Structure::Queue(
        QueueKind::Fifo,
        QueueLayout::WithClaims(MemberKind::NumberedItem),
    ),
    confidence: Confidence::Likely,
    layout: "Only `<anything><seq>`, not named like a log. Ephemeral ones are named like items or have claims, such as \
             `<item>-processing`.",
    matches: |directory| {
        let Some(label) = sequential_label(directory, MemberKind::NumberedItem) else {
            return false;
        };

        // A directory that has only ever had one child could be anything.
        let is_in_use = directory.znode.stat().children_created() > 1;
        let is_log = has_word(label, &LOG_WORDS) || has_word(directory.path.name(), &LOG_WORDS);
        is_in_use && (has_claims(directory) || !is_log && !is_membership(label))
    },
    ..Recipe::DEFAULT
};

/// A queue of ephemeral items. Lists of processes have the same shape, so the names or a claim must
/// show that the children are work.
pub(super) const EPHEMERAL_QUEUE: Recipe = Recipe {
    structure: Structure::Queue(
        QueueKind::Fifo,
        QueueLayout::WithClaims(MemberKind::Sequential),
    ),
    matches: |directory| {
        // A label is the name of a child without its sequence number. Its last word says what the
        // child is, as in `mail-job-`.
        let is_work = |label: &str| {
            let noun = words(label).into_iter().rfind(|word| !word.is_empty());
            noun.is_some_and(|noun| ITEM_WORDS.contains(&noun.as_str()))
                || has_word(directory.path.name(), &["queue"]) && !is_membership(label)
        };

        sequential_label(directory, MemberKind::Sequential)
            .is_some_and(|label| has_claims(directory) || is_work(label))
    },
    ..QUEUE
};

/// A lock with persistent contenders. They have no session, so no watch can be attributed to them.
pub(super) const PERSISTENT_LOCK: Recipe = Recipe {
    names: &["unknown.PersistentLock"],
    structure: Structure::mutex(MemberKind::NumberedItem),
    confidence: Confidence::Likely,
    layout: "Only `<anything><seq>`, persistent. Their names or their directory contain a word for a lock: the lowest number holds.",
    matches: |directory| {
        sequential_label(directory, MemberKind::NumberedItem).is_some_and(|label| {
            let mut names = [label, directory.path.name()].into_iter();
            names.find_map(kind_of_name) == Some(LockKind::Mutex) && !has_claims(directory)
        })
    },
    ..Recipe::DEFAULT
};

pub(super) const GROUP: Recipe = Recipe {
    names: &["unknown.Group"],
    structure: Structure::Lock(LockKind::Group, HolderRule::Registrations),
    confidence: Confidence::Likely,
    layout: "Only ephemeral children with any names, one for each of at least two sessions.",
    matches: is_group,
    ..Recipe::DEFAULT
};

pub(super) const LEASE: Recipe = Recipe {
    names: &["unknown.Lease"],
    structure: Structure::single(LockKind::Lease, LockMode::Lease),
    confidence: Confidence::Likely,
    layout: "One znode that is named like a lock or a lease, or is in `locks` or `leases`, with a holder and an end as JSON: that \
             client holds until then.",
    matches: |directory| {
        directory.znode.data().starts_with(b"{") && is_lease(directory.path, directory.znode)
    },
    ..Recipe::DEFAULT
};

/// A lock that is a single znode. The other clients get `NodeExists` and watch the znode. They
/// create nothing, so they are not listed as waiters.
pub(super) const SINGLE_LOCK: Recipe = Recipe {
    names: &["unknown.SingleZnodeLock"],
    structure: Structure::single(LockKind::Mutex, LockMode::Exclusive),
    confidence: Confidence::Likely,
    layout: "One znode, ephemeral or named like a lock, that another session watches: its creator holds.",
    matches: is_watched,
    ..Recipe::DEFAULT
};

pub(super) const SINGLE_ELECTION: Recipe = Recipe {
    names: &["unknown.SingleZnodeElection"],
    structure: Structure::single(LockKind::Election, LockMode::Candidate),
    layout: "One ephemeral znode, named like a leader, that another session watches: its creator leads.",
    matches: |directory| {
        is_watched(directory) && kind_of_name(directory.path.name()) == Some(LockKind::Election)
    },
    is_shared: |directory| words(directory.path.name()).len() > 1,
    ..SINGLE_LOCK
};

/// A directory with the contenders of several libraries. An application's lock keeps its own recipe
/// in that case, but `DetectedLock::new` gives it the same rule and confidence.
pub(super) const SEVERAL_LIBRARIES: Recipe = Recipe {
    names: &["mixed.Lock"],
    structure: Structure::Lock(LockKind::Mutex, HolderRule::SeveralLibraries),
    confidence: Confidence::Likely,
    layout: "Contenders of several libraries in one directory: the first of each library holds, unless it waits for another library.",
    ..Recipe::DEFAULT
};

/// The name of the first child without its number, if all children are of this kind and ZooKeeper
/// may have numbered them.
fn sequential_label<'a>(directory: &Directory<'a>, kind: MemberKind) -> Option<&'a str> {
    let first = directory.members(kind)?.first()?;
    let fits_counter = directory.znode.stat().children_created() > 0
        && sequence::fits_counter(first.sequence, directory.znode);
    let is_leaf = directory.first_member(kind)?.stat().num_children == 0;

    let (label, _) = sequence::split(&first.name)?;
    (fits_counter && is_leaf && directory.all_are(kind)).then_some(label)
}

/// Whether a directory is a group in which each session has registered once. Directories in which
/// no name has a known form are left to `curator::GROUP_MEMBER`.
fn is_group(directory: &Directory<'_>) -> bool {
    const MAX_SCANNED: usize = 100;

    let kinds = MemberKind::REGISTRATIONS.into_iter();
    let count: usize = kinds.clone().map(|kind| directory.member_count(kind)).sum();
    if count < 2
        || count != directory.znode.child_count()
        || directory.all_are(MemberKind::Ephemeral)
        || directory.has_watched_znodes()
    {
        return false;
    }

    // No session may own two children. The lengths show that within one kind of member, and the set
    // shows it across the kinds.
    let mut sessions = BTreeSet::new();
    let mut all = kinds.filter_map(|kind| directory.members(kind));
    all.all(|members| {
        let mut owners = members.by_session.iter().take(MAX_SCANNED);
        members.by_session.len() == members.len()
            && owners.all(|(session, _)| sessions.insert(*session))
    })
}

fn has_claims(directory: &Directory<'_>) -> bool {
    directory.members(MemberKind::ItemClaim).is_some()
}

/// Whether a name contains one of these words or its plural.
fn has_word(name: &str, list: &[&str]) -> bool {
    words(name).iter().any(|word| {
        list.contains(&word.as_str()) || list.contains(&word.strip_suffix('s').unwrap_or(word))
    })
}

/// Whether a znode with this name may be a lease. Cheap enough for every znode.
pub(crate) fn is_lease_name(name: &str) -> bool {
    ["lease", "Lease", "lock", "Lock"]
        .iter()
        .any(|suffix| name.ends_with(suffix))
}

/// Whether any child of a directory with this name may be a lease.
pub(crate) fn is_lease_directory(name: &str) -> bool {
    matches!(name, "leases" | "locks" | "shedlock")
}

pub(super) fn is_lease(path: &ZnodePath, znode: &Znode) -> bool {
    let is_in_lease_directory = || path.segments().rev().nth(1).is_some_and(is_lease_directory);

    znode.child_count() == 0
        && (is_lease_name(path.name()) || is_in_lease_directory())
        && lease_end(znode.data()).is_some()
}

fn is_watched(directory: &Directory<'_>) -> bool {
    if directory.znode.child_count() > 0 {
        return false;
    }

    let parent = directory.path.parent();
    let index = parent.and_then(|parent| directory.member_indexes.get(&parent));
    let is_known = index.is_some_and(|index| {
        let watched = &index.evidence.watched_znodes;
        watched.contains(directory.path.name())
    });
    is_known && may_be_watched_lock(directory.path, directory.znode)
}

/// Whether a name says that processes register there, such as `workers`.
pub(crate) fn is_presence_name(name: &str) -> bool {
    is_membership(name.trim_end_matches('s')) || has_word(name, &PRESENCE_WORDS)
}

/// Whether a znode would count as a lock if another session watched it. Registrations are excluded,
/// because clients also watch the addresses and the liveness of services.
pub(crate) fn may_be_watched_lock(path: &ZnodePath, znode: &Znode) -> bool {
    let name = path.name();
    let parent_name = path.segments().rev().nth(1).unwrap_or_default();
    if !znode.is_ephemeral() {
        return znode.stat().children_created() == 0 && kind_of_name(name) == Some(LockKind::Mutex);
    }

    // A colon or a percent sign suggests that the name is a `host:port` or an encoded URL.
    let is_registration = name.contains([':', '%'])
        || is_presence_name(name)
        || is_presence_name(parent_name)
        || znode.data_contains("\"serviceType\"");

    !is_registration
        || kind_of_name(name).is_some()
        || kind_of_name(parent_name) == Some(LockKind::Mutex)
}
