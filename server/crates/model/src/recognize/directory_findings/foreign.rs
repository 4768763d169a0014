//! *Foreign* children of a lock's directory, which are not its contenders, and how each library
//! treats them.

use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::finding::directories::{Creator, ForeignChild, ForeignChildEffect};
use zooscope_protocol::{Finding, Severity};

use super::lock_finding;
use crate::recognize::holders::HolderRule;
use crate::recognize::members::{Directory, MemberKind, Members, Position, sequence};

/// Reports a child that is not a contender.
pub(super) fn foreign_child(directory: &Directory<'_>, rule: &HolderRule) -> Option<Finding> {
    let kinds = rule.member_kinds(directory);
    let (count, name) = directory.foreign_children(&kinds)?;

    let (name, (severity, effect)) = match false_holder(directory, &kinds) {
        Some((first, library)) => {
            let library = Verbatim::new(library);
            let effect = ForeignChildEffect::BlocksLock { library };
            (Some(first), (Severity::Critical, effect))
        }
        None => (name, effect_of_later_child(*kinds.first()?)),
    };

    // A critical finding advises deleting the child. A numbered child gets only a warning, because
    // it may be the contender of an unknown application.
    let is_numbered = name.and_then(sequence::split).is_some();
    let (severity, effect) = if severity == Severity::Critical && is_numbered {
        (Severity::Warn, ForeignChildEffect::MayBeContender)
    } else {
        (severity, effect)
    };

    let child = name.and_then(|name| directory.path.child(name).ok());
    let fact = ForeignChild {
        example: child.as_ref().map(Into::into),
        is_only: count == 1,
        expected_creator: Creator::Contender,
        effect,
    };

    let members = Vec::from_iter(child);
    Some(lock_finding(directory.path, fact, severity, members))
}

/// A child that keeps the next contender from getting the lock.
pub(crate) struct BlockingChild<'a> {
    /// The child's name, or `None` if the counts show such a child but the sample did not contain
    /// it.
    pub(crate) name: Option<&'a str>,
}

/// A foreign child that would block the next contender after a release, or a contender of another
/// library that sorts before the holder.
pub(crate) fn blocking_child<'a>(
    directory: &Directory<'a>,
    rule: &HolderRule,
) -> Option<BlockingChild<'a>> {
    let kinds = rule.member_kinds(directory);
    let (_, name) = directory.foreign_children(&kinds)?;
    match kinds.first()? {
        // The declaration says which children count.
        kind if kind.is_declared() => None,
        MemberKind::GoLock => Some(BlockingChild { name }),
        _ => false_holder(directory, &kinds)
            .map(|(name, _)| name)
            .or_else(|| {
                let holder = first_contender(directory, &kinds)?;
                let mut others = directory.other_members(&kinds).filter_map(Members::first);
                others
                    .find(|other| other.sequence <= holder.sequence)
                    .map(|other| &*other.name)
            })
            .map(|name| BlockingChild { name: Some(name) }),
    }
}

/// Finds a foreign child that the lock's library sorts before the first real contender, and so
/// mistakes for the holder. Returns the names of that child and of the library.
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

/// Returns how the library that creates these contenders reacts to a foreign child which does not
/// sort first.
fn effect_of_later_child(contenders: MemberKind) -> (Severity, ForeignChildEffect) {
    match contenders {
        MemberKind::CuratorLock
        | MemberKind::CuratorReadWrite
        | MemberKind::CuratorLatch
        | MemberKind::NativeLock
        | MemberKind::ApacheLock => (Severity::Info, ForeignChildEffect::SortsLast),
        MemberKind::GoLock => (Severity::Critical, ForeignChildEffect::FailsGoLock),
        MemberKind::ApacheCandidate => (
            Severity::Warn,
            ForeignChildEffect::FailsLeaderElectionSupport,
        ),
        MemberKind::KazooLock => (Severity::Info, ForeignChildEffect::IgnoredByKazoo),
        MemberKind::KazooLease => (Severity::Warn, ForeignChildEffect::CountsAsLease),
        kind if kind.is_declared() => (Severity::Info, ForeignChildEffect::NotDeclared),
        _ => (Severity::Info, ForeignChildEffect::Unknown),
    }
}

fn first_contender<'a>(directory: &Directory<'a>, kinds: &[MemberKind]) -> Option<&'a Position> {
    kinds
        .iter()
        .filter_map(|kind| directory.members(*kind)?.first())
        .min()
}

/// The text after the last occurrence of the first separator that a name contains, or else the
/// whole name.
fn sort_key<'a>(name: &'a str, separators: &[&str]) -> &'a str {
    separators
        .iter()
        .find_map(|separator| name.rsplit_once(separator))
        .map_or(name, |(_, rest)| rest)
}
