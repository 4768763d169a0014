//! Children of a lock's directory that are not its contenders, and how each library treats them.

use zooscope_protocol::{Finding, Severity};

use super::{NOT_DECLARED, describe_foreign, lock_finding};
use crate::holders::HolderRule;
use crate::members::{Directory, MemberKind, Members, Position};

/// Reports a child that is not a contender.
pub(super) fn foreign_child(directory: &Directory<'_>, rule: &HolderRule) -> Option<Finding> {
    let kinds = rule.member_kinds(directory);
    let (count, name) = directory.foreign_children(&kinds)?;
    let (severity, name, sentence) = if let Some((first, library)) = false_holder(directory, &kinds)
    {
        let sentence = format!(
            "{first} is not a contender, but {library} takes it for the holder, because it sorts first. No client can acquire this lock \
             until you delete that znode."
        );
        (Severity::Critical, Some(first), sentence)
    } else {
        let (severity, consequence) = consequence(*kinds.first()?);
        (
            severity,
            name,
            describe_foreign(count, name, "contender", consequence),
        )
    };
    let members = name
        .and_then(|name| directory.path.child(name).ok())
        .into_iter()
        .collect();

    Some(lock_finding(
        directory.path,
        "foreign_child",
        severity,
        sentence,
        members,
    ))
}

/// A foreign child that would block the next contender after a release, or a contender of another library that sorts before the holder.
pub(crate) fn blocking_child<'a>(directory: &Directory<'a>, rule: &HolderRule) -> Option<&'a str> {
    let kinds = rule.member_kinds(directory);
    let (_, name) = directory.foreign_children(&kinds)?;
    match kinds.first()? {
        // The declaration says which children count.
        kind if kind.is_declared() => None,
        MemberKind::GoLock => Some(name.unwrap_or("a child that no contender created")),
        _ => false_holder(directory, &kinds)
            .map(|(name, _)| name)
            .or_else(|| {
                let holder = first_contender(directory, &kinds)?;
                let mut others = directory.other_members(&kinds).filter_map(Members::first);
                others
                    .find(|other| other.sequence <= holder.sequence)
                    .map(|other| &*other.name)
            }),
    }
}

/// A foreign child that the lock's library sorts before the first contender, and the name of that library.
fn false_holder<'a>(
    directory: &Directory<'a>,
    kinds: &[MemberKind],
) -> Option<(&'a str, &'static str)> {
    let holder = first_contender(directory, kinds)?;
    let by_text_after = |separators: &[&str]| {
        let holder_key = sort_key(&holder.name, separators);
        directory
            .foreign_names(kinds)
            .find(|name| sort_key(name, separators) < holder_key)
    };

    let has_lower_number = |name: &&str| {
        let number = name
            .rsplit_once('-')
            .and_then(|(_, number)| number.parse::<i32>().ok());
        number.is_some_and(|number| number < holder.sequence)
    };

    Some(match kinds.first()? {
        MemberKind::CuratorLock => (by_text_after(&["lock-"])?, "Curator"),
        MemberKind::CuratorReadWrite => (by_text_after(&["__READ__", "__WRIT__"])?, "Curator"),
        MemberKind::CuratorLatch => (by_text_after(&["latch-"])?, "Curator"),
        MemberKind::NativeLock => (by_text_after(&["-"])?, "zoo_lock"),
        // Children without a number sort last.
        MemberKind::ApacheLock => (
            directory.foreign_names(kinds).find(has_lower_number)?,
            "WriteLock",
        ),
        _ => return None,
    })
}

/// How the library with these contenders reacts to a foreign child that is not first.
fn consequence(contenders: MemberKind) -> (Severity, &'static str) {
    match contenders {
        MemberKind::CuratorLock
        | MemberKind::CuratorReadWrite
        | MemberKind::CuratorLatch
        | MemberKind::NativeLock
        | MemberKind::ApacheLock => (
            Severity::Info,
            "It sorts after the contenders, so the lock still works.",
        ),
        MemberKind::GoLock => (
            Severity::Critical,
            "go-zookeeper expects a number at the end of every name. Without one, its Lock() fails and leaves its own znode behind. \
             Delete the child.",
        ),
        MemberKind::ApacheCandidate => (
            Severity::Warn,
            "LeaderElectionSupport reads a number in every name and fails on this one. If you use it, delete the child.",
        ),
        MemberKind::KazooLock => (Severity::Info, "kazoo ignores such children."),
        MemberKind::KazooLease => (
            Severity::Warn,
            "kazoo counts every child as a lease, so fewer clients than allowed can hold the semaphore. Delete the child.",
        ),
        kind if kind.is_declared() => (Severity::Info, NOT_DECLARED),
        _ => (
            Severity::Info,
            "It is not known how this library treats it.",
        ),
    }
}

fn first_contender<'a>(directory: &Directory<'a>, kinds: &[MemberKind]) -> Option<&'a Position> {
    kinds
        .iter()
        .filter_map(|kind| directory.members(*kind)?.first())
        .min()
}

/// The text after the last occurrence of the first separator that a name contains, or else the whole name.
fn sort_key<'a>(name: &'a str, separators: &[&str]) -> &'a str {
    separators
        .iter()
        .find_map(|separator| name.rsplit_once(separator))
        .map_or(name, |(_, rest)| rest)
}
