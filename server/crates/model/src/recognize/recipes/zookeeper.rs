//! ZooKeeper's own recipes in Java (`zookeeper-recipes-*`) and C, 3.8, and those of its
//! documentation (Recipes and Solutions).

use zooscope_protocol::fact::Guidance;
use zooscope_protocol::{Confidence, LockKind, QueueKind, ZnodePath};

use super::release::ReleaseRule;
use super::{Evidence, QueueLayout, Recipe, Structure};
use crate::recognize::members::{Directory, MemberKind, Members, WatchPattern, sequence};

/// ZooKeeper's `WriteLock` in Java. A waiter sets an exists watch on its predecessor.
pub(super) const WRITE_LOCK: Recipe = Recipe {
    names: &["zookeeper.WriteLock"],
    evidence: Evidence::Run,
    structure: Structure::mutex(MemberKind::ApacheLock),
    layout: "`x-<session, decimal>-<seq>` ephemeral, data the bytes 12 34: the lowest number holds.",
    release: ReleaseRule {
        reaction: Guidance::Tried(
            "The old holder is not notified: WriteLock still reports that it owns the lock (`isOwner`).",
        ),
        late_release: Some(Guidance::Tried(
            "If the old holder calls unlock() later, the call succeeds and the new holder keeps the lock.",
        )),
        waiter_deleted: Guidance::Tried(
            "If another client waits behind it, WriteLock is not called back. While another client is in the directory, a \
             second lock() returns false and creates no znode.",
        ),
        ..ReleaseRule::COMMON
    },
    ..Recipe::DEFAULT
};

/// ZooKeeper's `LeaderElectionSupport` in Java. A candidate sets an exists watch on its
/// predecessor. It fails if any child has another kind of name, because it expects a number in
/// every name. Tutorials use the same names with rules of their own.
pub(super) const LEADER_ELECTION_SUPPORT: Recipe = Recipe {
    names: &[
        "zookeeper.LeaderElectionSupport",
        "zookeeper-docs.LeaderElection",
    ],
    evidence: Evidence::Run,
    structure: Structure::election(MemberKind::ApacheCandidate),
    confidence: Confidence::Likely,
    layout: "`n_<seq>` ephemeral, data the host name: the lowest number leads.",
    release: ReleaseRule {
        reaction: Guidance::Tried(
            "The old leader is not notified: LeaderElectionSupport still acts as if it were the leader.",
        ),
        late_release: Some(Guidance::Tried(
            "If the old leader calls stop() later, it gets the event FAILED and the new leader keeps leading.",
        )),
        waiter_deleted: Guidance::Tried(
            "This client does not lead until it calls stop() and start(), so the election may remain without a leader.",
        ),
        ..ReleaseRule::COMMON
    },
    ..Recipe::DEFAULT
};

/// ZooKeeper's lock in C (`zoo_lock.c`). A waiter sets an exists watch on its predecessor.
pub(super) const C_LOCK: Recipe = Recipe {
    names: &["zookeeper-c.zoo_lock"],
    evidence: Evidence::Run,
    structure: Structure::mutex(MemberKind::NativeLock),
    layout: "`x-<session, 16 hex digits>-<seq>` ephemeral: the lowest number holds.",
    release: ReleaseRule {
        reaction: Guidance::Tried(
            "The old holder is not notified: `zkr_lock_lock` still reports that it owns the lock (`isowner`).",
        ),
        late_release: Some(Guidance::Tried(
            "If the old holder calls `zkr_lock_unlock` later, it returns 0 and the new holder keeps the lock.",
        )),
        waiter_deleted: Guidance::Untried {
            known: "",
            untried: "deleting the znode of a waiter of zoo_lock",
            check: "that client's log",
        },
        ..ReleaseRule::COMMON
    },
    ..Recipe::DEFAULT
};

/// The queues in Java and C, Curator's `SimpleDistributedQueue` (5.7) and the queue of the
/// `zookeeper` crate (Rust), which share one layout. A consumer deletes an item before it processes
/// it. Solr's overseer uses the same names.
pub(super) const QUEUE: Recipe = Recipe {
    names: &[
        "curator.SimpleDistributedQueue",
        "zookeeper.DistributedQueue",
        "zookeeper-c.queue",
        "zookeeper-crate.queue",
    ],
    evidence: Evidence::Run,
    structure: Structure::Queue(
        QueueKind::Fifo,
        QueueLayout::Children(MemberKind::SimpleItem),
    ),
    layout: "`qn-<seq>` persistent.",
    ..Recipe::DEFAULT
};

/// The shared lock that ZooKeeper's documentation describes.
pub(super) const DOCUMENTED_SHARED_LOCK: Recipe = Recipe {
    names: &["zookeeper-docs.SharedLock"],
    structure: Structure::read_write(MemberKind::SharedLock),
    confidence: Confidence::Likely,
    layout: "Only `read-<seq>` and `write-<seq>`, ephemeral, in one queue.",
    matches: |directory| directory.all_are(MemberKind::SharedLock),
    ..Recipe::DEFAULT
};

/// Hand-written locks that follow the documentation.
///
/// Groups look the same (HiveServer2's `serverUri=…;sequence=<seq>`, ServerSets' `member_<seq>`),
/// and so do logs, apart from being persistent. So every child must be ephemeral and have a number.
/// In addition, the servers' watches must show that each child waits for its predecessor (see
/// `lock_candidates`), or the names must contain a word for a lock or an election and none for
/// members.
pub(super) const DOCUMENTED_LOCK: Recipe = Recipe {
    names: &["zookeeper-docs.Lock"],
    structure: Structure::mutex(MemberKind::Sequential),
    confidence: Confidence::Likely,
    layout: "Only `<anything><seq>`, ephemeral. A name contains a word for a lock, or each child watches its predecessor: the lowest \
             number holds.",
    matches: |directory| {
        kind_of_unknown(directory, MemberKind::Sequential) == Some(LockKind::Mutex)
    },
    ..Recipe::DEFAULT
};

pub(super) const DOCUMENTED_ELECTION: Recipe = Recipe {
    names: &["zookeeper-docs.LeaderElection"],
    structure: Structure::election(MemberKind::Sequential),
    layout: "Only `<anything><seq>`, ephemeral. A name contains a word for an election: the lowest number leads.",
    matches: |directory| {
        kind_of_unknown(directory, MemberKind::Sequential) == Some(LockKind::Election)
    },
    // A word in the name of a directory, as in `leader-board`, does not show an election.
    is_shared: |directory| {
        let label = first_label(directory, MemberKind::Sequential);
        label.and_then(kind_of_label) != Some(LockKind::Election)
    },
    ..DOCUMENTED_LOCK
};

/// As [`DOCUMENTED_LOCK`], with names that are only a number.
pub(super) const DOCUMENTED_LOCK_OF_NUMBERS: Recipe = Recipe {
    structure: Structure::mutex(MemberKind::BareLock),
    matches: |directory| kind_of_unknown(directory, MemberKind::BareLock) == Some(LockKind::Mutex),
    ..DOCUMENTED_LOCK
};

pub(super) const DOCUMENTED_ELECTION_OF_NUMBERS: Recipe = Recipe {
    structure: Structure::election(MemberKind::BareLock),
    matches: |directory| {
        kind_of_unknown(directory, MemberKind::BareLock) == Some(LockKind::Election)
    },
    ..DOCUMENTED_ELECTION
};

/// An election whose candidates watch each other. Its recipe names differ from those of
/// [`DOCUMENTED_ELECTION`], because a recording stores no watches. When a past moment is shown,
/// only the recorded names tell the two recipes apart.
pub(super) const MUTUAL_ELECTION: Recipe = Recipe {
    names: &["zookeeper-docs.LeaderElection", "unknown.Election"],
    structure: Structure::election(MemberKind::Sequential),
    confidence: Confidence::Likely,
    layout: "Only `<anything><seq>`, ephemeral. A name contains a word for an election, and the candidates watch each other, unlike the \
             waiters of a lock: the lowest number leads.",
    matches: |directory| is_mutual_election(directory, MemberKind::Sequential),
    ..Recipe::DEFAULT
};

pub(super) const MUTUAL_ELECTION_OF_NUMBERS: Recipe = Recipe {
    structure: Structure::election(MemberKind::BareLock),
    matches: |directory| is_mutual_election(directory, MemberKind::BareLock),
    ..MUTUAL_ELECTION
};

fn is_mutual_election(directory: &Directory<'_>, members: MemberKind) -> bool {
    watches_rule_out_lock(directory, members)
        && kind_by_names(directory, members) == Some(LockKind::Election)
}

/// Whether the directory of an unknown application is a lock or an election.
fn kind_of_unknown(directory: &Directory<'_>, members: MemberKind) -> Option<LockKind> {
    if !directory.all_are(members) || watches_rule_out_lock(directory, members) {
        return None;
    }

    let is_queue = directory.watch_pattern() == WatchPattern::Queue;
    kind_by_names(directory, members).or_else(|| is_queue.then_some(LockKind::Mutex))
}

fn kind_by_names(directory: &Directory<'_>, members: MemberKind) -> Option<LockKind> {
    directory.all_are(members).then_some(())?;
    let label = first_label(directory, members)?;
    if is_membership(label) && directory.watch_pattern() != WatchPattern::Queue {
        return None;
    }

    let names = [directory.path.name(), directory.parent_name()];
    kind_of_label(label).or_else(|| names.into_iter().find_map(kind_of_name))
}

/// Whether the members watch each other in a way that the contenders of a lock never would. This
/// does not count if the names suggest a lock, because its clients may only be caching the
/// directory.
pub(super) fn watches_rule_out_lock(directory: &Directory<'_>, members: MemberKind) -> bool {
    directory.watch_pattern() == WatchPattern::Mutual && !is_named_as_lock(directory, members)
}

/// Whether a directory such as `members` is a list of processes, although its children have names
/// that a lock library also uses.
pub(super) fn is_list_of_members(directory: &Directory<'_>, members: MemberKind) -> bool {
    directory.watch_pattern() != WatchPattern::Queue
        && is_membership(directory.path.name().trim_end_matches('s'))
        && !is_named_as_lock(directory, members)
}

fn is_named_as_lock(directory: &Directory<'_>, members: MemberKind) -> bool {
    first_label(directory, members).and_then(kind_of_label) == Some(LockKind::Mutex)
        || has_lock_word(directory.path)
}

/// Whether the name of a znode, or else that of its parent, has a word for a lock.
pub(crate) fn has_lock_word(path: &ZnodePath) -> bool {
    path.segments().rev().take(2).find_map(kind_of_name) == Some(LockKind::Mutex)
}

/// The name of the first member without its number.
pub(super) fn first_label<'a>(directory: &Directory<'a>, members: MemberKind) -> Option<&'a str> {
    let first = directory.members(members).and_then(Members::first)?;
    sequence::split(&first.name).map(|(label, _)| label)
}

const ELECTION_WORDS: [&str; 9] = [
    "ballot",
    "candidate",
    "candidates",
    "elect",
    "election",
    "elections",
    "leader",
    "leaders",
    "master",
];
/// The words that suggest a lock, in addition to all words that end in `lock`.
const LOCK_WORDS: [&str; 5] = ["latch", "locks", "mutex", "mutexes", "semaphore"];
/// The words that mark a child as the member of a group, whatever its directory is called.
const MEMBER_WORDS: [&str; 14] = [
    "agent", "broker", "client", "consumer", "host", "instance", "member", "peer", "provider",
    "replica", "server", "service", "session", "worker",
];

/// The words of a name in lower case. A capital after a small letter begins a new word.
pub(super) fn words(name: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut after_lower_case = false;
    for c in name.chars() {
        if !c.is_alphabetic() || (after_lower_case && c.is_uppercase()) {
            words.push(String::new());
        }
        if c.is_alphabetic()
            && let Some(word) = words.last_mut()
        {
            word.extend(c.to_lowercase());
        }
        after_lower_case = c.is_lowercase();
    }

    words
}

pub(super) fn kind_of_name(name: &str) -> Option<LockKind> {
    let is_lock = |word: &str| {
        (word.ends_with("lock") && !word.ends_with("block") && !word.ends_with("clock"))
            || LOCK_WORDS.contains(&word)
    };

    let words = words(name);
    if words
        .iter()
        .any(|word| ELECTION_WORDS.contains(&word.as_str()))
    {
        return Some(LockKind::Election);
    }

    // ClickHouse before 20 numbers its blocks with `abandonable_lock-<seq>`, which nobody waits
    // for.
    let is_abandonable = words.iter().any(|word| word == "abandonable");
    (!is_abandonable && words.iter().any(|word| is_lock(word))).then_some(LockKind::Mutex)
}

/// Returns the kind of lock that a label suggests. A label is the name of a member without its
/// sequence number.
///
/// Lists of processes use host names as labels, and a host such as `ci-master-1` is no sign of an
/// election. So a label that looks like a host name suggests nothing, unless it ends in the word
/// `lock`, or has the word `candidate` or one that begins with `elect`.
pub(super) fn kind_of_label(label: &str) -> Option<LockKind> {
    let kind = kind_of_name(label)?;
    let stem = label.trim_end_matches(|c: char| !c.is_alphanumeric());
    let words = words(stem);
    let has = |word: &str| words.iter().any(|other| other == word);

    let is_numbered_host = label.ends_with(|c: char| c.is_ascii_digit());
    let is_domain = stem.split('.').count() > 2;
    let is_master_host = has("master") && words.len() > 1;
    let is_leader_host = has("leader") && stem.ends_with(|c: char| c.is_ascii_digit());
    let is_explicit = words
        .iter()
        .any(|word| word.starts_with("elect") || word == "candidate");
    let ends_with_lock = words.last().is_some_and(|word| word == "lock");

    let is_host = is_numbered_host || is_domain || is_master_host || is_leader_host;
    (is_explicit || ends_with_lock || !is_host).then_some(kind)
}

/// Whether a label suggests the member of a group. It then has a word such as `worker`, or
/// properties such as HiveServer2's `serverUri=…`.
pub(super) fn is_membership(label: &str) -> bool {
    label.contains('=')
        || words(label)
            .iter()
            .any(|word| MEMBER_WORDS.contains(&word.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_suggests_lock_or_election() {
        for name in [
            "lock",
            "my-lock-",
            "writelock_",
            "resourceLock",
            "locks",
            "mutex-",
        ] {
            assert_eq!(kind_of_name(name), Some(LockKind::Mutex), "{name}");
        }

        for name in ["leader", "leaderElection", "candidate_", "MASTER"] {
            assert_eq!(kind_of_name(name), Some(LockKind::Election), "{name}");
        }

        for name in [
            "block-",
            "clock",
            "temp",
            "config_change_",
            "abandonable_lock-",
            "blocked",
            "",
        ] {
            assert_eq!(kind_of_name(name), None, "{name}");
        }
        assert!(is_membership("serverUri=host:10001;version=2;sequence="));
        assert!(is_membership("member_") && is_membership("myServer-") && !is_membership("lock-"));
    }
}
