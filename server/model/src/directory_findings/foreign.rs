//! Children of a lock's directory that are not its contenders, and how each library treats them.

use zooscope_protocol::{Finding, Severity};

use super::{NOT_DECLARED, describe_foreign, lock_finding};
use crate::holders::HolderRule;
use crate::members::{Directory, MemberKind, Members, Position};

/// How a library treats foreign children.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Library {
    /// Sorts all children by the text after one of these separators.
    Curator(&'static [&'static str]),
    /// Fails if a child has no number.
    Go,
    /// ZooKeeper's lock in Java: sorts all children by the number after the last `-`, those without one last.
    WriteLock,
    /// ZooKeeper's lock in C: sorts all children by the text after the last `-`.
    ZooLock,
    /// ZooKeeper's election in Java: fails if a name has another format.
    ElectionSupport,
    KazooLock,
    KazooSemaphore,
    Declared,
    Unknown,
}

/// Reports a child that is not a contender.
pub(super) fn foreign_child(directory: &Directory<'_>, rule: &HolderRule) -> Option<Finding> {
    let kinds = rule.member_kinds(directory);
    let (count, name) = directory.foreign_children(&kinds)?;
    let library = Library::of(&kinds)?;
    let (severity, name, sentence) = if let Some(first) = library.first_foreign(directory, &kinds) {
        let sentence = format!(
            "{first} is not a contender, but {} takes it for the holder, because it sorts first. No client can acquire this lock until \
             you delete that znode.",
            library.name()
        );
        (Severity::Critical, Some(first), sentence)
    } else {
        let (severity, consequence) = library.consequence();
        (severity, name, describe_foreign(count, name, "contender", consequence))
    };
    let members = name.and_then(|name| directory.path.child(name).ok()).into_iter().collect();
    Some(lock_finding(directory.path, "foreign_child", severity, sentence, members))
}

/// A foreign child that would block the next contender after a release, or a contender of another library that sorts before the holder.
pub(crate) fn blocking_child<'a>(directory: &Directory<'a>, rule: &HolderRule) -> Option<&'a str> {
    let kinds = rule.member_kinds(directory);
    let (_, name) = directory.foreign_children(&kinds)?;
    match Library::of(&kinds)? {
        // The declaration says which children count.
        Library::Declared => None,
        Library::Go => Some(name.unwrap_or("a child that no contender created")),
        library => library.first_foreign(directory, &kinds).or_else(|| {
            let holder = first_contender(directory, &kinds)?;
            let mut others = directory.other_members(&kinds).filter_map(Members::first);
            others.find(|other| other.sequence <= holder.sequence).map(|other| &*other.name)
        }),
    }
}

impl Library {
    fn of(kinds: &[MemberKind]) -> Option<Self> {
        Some(match kinds.first()? {
            MemberKind::CuratorLock => Self::Curator(&["lock-"]),
            MemberKind::CuratorReadWrite => Self::Curator(&["__READ__", "__WRIT__"]),
            MemberKind::CuratorLatch => Self::Curator(&["latch-"]),
            MemberKind::GoLock => Self::Go,
            MemberKind::ApacheLock => Self::WriteLock,
            MemberKind::NativeLock => Self::ZooLock,
            MemberKind::ApacheCandidate => Self::ElectionSupport,
            MemberKind::KazooLock => Self::KazooLock,
            MemberKind::KazooLease => Self::KazooSemaphore,
            kind if kind.is_declared() => Self::Declared,
            _ => Self::Unknown,
        })
    }

    fn name(self) -> &'static str {
        match self {
            Self::Curator(_) => "Curator",
            Self::WriteLock => "WriteLock",
            Self::ZooLock => "zoo_lock",
            _ => "the library",
        }
    }

    /// A foreign child that the library sorts before the first contender.
    fn first_foreign<'a>(self, directory: &Directory<'a>, kinds: &[MemberKind]) -> Option<&'a str> {
        let holder = first_contender(directory, kinds)?;
        let mut foreign = directory.foreign_names(kinds);
        match self {
            Self::Curator(separators) => {
                foreign.find(|name| sort_key(name, separators) < sort_key(&holder.name, separators))
            }
            Self::ZooLock => foreign.find(|name| sort_key(name, &["-"]) < sort_key(&holder.name, &["-"])),
            Self::WriteLock => foreign.find(|name| {
                let number = name.rsplit_once('-').and_then(|(_, number)| number.parse::<i32>().ok());
                number.is_some_and(|number| number < holder.sequence)
            }),
            _ => None,
        }
    }

    /// The library's reaction to a foreign child that is not first.
    fn consequence(self) -> (Severity, &'static str) {
        match self {
            Self::Curator(_) | Self::WriteLock | Self::ZooLock => {
                (Severity::Info, "It sorts after the contenders, so the lock still works.")
            }
            Self::Go => (
                Severity::Critical,
                "go-zookeeper expects a number at the end of every name. Without one, its Lock() fails and leaves its own znode behind. \
                 Delete the child.",
            ),
            Self::ElectionSupport => (
                Severity::Warn,
                "LeaderElectionSupport reads a number in every name and fails on this one. If you use it, delete the child.",
            ),
            Self::KazooLock => (Severity::Info, "kazoo ignores such children."),
            Self::KazooSemaphore => (
                Severity::Warn,
                "kazoo counts every child as a lease, so fewer clients than allowed can hold the semaphore. Delete the child.",
            ),
            Self::Declared => (Severity::Info, NOT_DECLARED),
            Self::Unknown => (Severity::Info, "It is not known how this library treats it."),
        }
    }
}

fn first_contender<'a>(directory: &Directory<'a>, kinds: &[MemberKind]) -> Option<&'a Position> {
    kinds.iter().filter_map(|kind| directory.members(*kind)?.first()).min()
}

/// The text after the last occurrence of the first separator that a name contains, or else the whole name.
fn sort_key<'a>(name: &'a str, separators: &[&str]) -> &'a str {
    separators.iter().find_map(|separator| name.rsplit_once(separator)).map_or(name, |(_, rest)| rest)
}
