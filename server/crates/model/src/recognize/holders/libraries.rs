//! One lock directory with the contenders of several libraries.
//!
//! Each library applies its own rule to its own contenders. Whether it also waits for the others
//! depends on the library and on its settings: kazoo ignores them unless it has
//! `extra_lock_patterns`. So a contender waits for another library only if that is known.

use zooscope_protocol::{LockMode, Member, MemberState, ZnodePath};

use super::{Contenders, HolderRule, LockCounts, ReaderRule};
use crate::recognize::members::{Directory, MemberKind, Members, Position, sequence};
use crate::saturating_u32;
use crate::tree::Name;

/// Returns the kinds of contenders in a directory, if there are several and at least one of them
/// identifies its library. Otherwise the list is empty.
pub(crate) fn library_kinds(directory: &Directory<'_>) -> Vec<MemberKind> {
    let index = directory.member_index;
    let Some(index) = index.filter(|index| index.members.len() > 1) else {
        return Vec::new();
    };

    // `NumberedItem` is the kind of any unknown persistent znode with a number, so it counts as a
    // contender only if its name mentions a lock.
    let contends = |(kind, members): &&(MemberKind, Members)| match kind {
        MemberKind::NumberedItem => members
            .first()
            .is_some_and(|first| first.name.contains("lock")),
        _ => own_rule(*kind).is_some(),
    };
    let contending = index.members.iter().filter(contends);
    let kinds: Vec<MemberKind> = contending.map(|(kind, _)| *kind).collect();

    let is_shared = kinds.len() > 1 && kinds.iter().any(|kind| kind.watches_predecessor());
    if is_shared { kinds } else { Vec::new() }
}

/// Returns the rule that a library applies among its own contenders, or `None` if members of this
/// kind do not queue for a lock.
fn own_rule(members: MemberKind) -> Option<HolderRule> {
    let first = |mode| HolderRule::First { members, mode };
    let read_write = |readers| HolderRule::ReadWrite { members, readers };

    Some(match members {
        MemberKind::KazooLock
        | MemberKind::AiozkReadWrite
        | MemberKind::RubyLock
        | MemberKind::SharedLock => read_write(ReaderRule::Nearest),
        MemberKind::CuratorReadWrite => read_write(ReaderRule::Curator),
        MemberKind::CuratorLock
        | MemberKind::GoLock
        | MemberKind::ApacheLock
        | MemberKind::NativeLock
        | MemberKind::ClientLock
        | MemberKind::AiozkLock
        | MemberKind::UuidLock
        | MemberKind::BareLock
        | MemberKind::NumberedItem
        | MemberKind::Sequential => first(LockMode::Exclusive),
        MemberKind::CuratorLatch
        | MemberKind::ApacheCandidate
        | MemberKind::AiozkCandidate
        | MemberKind::CrateLatch
        | MemberKind::RubyBallot => first(LockMode::Candidate),
        _ => return None,
    })
}

/// Whether a library is known to wait for a foreign contender with this name. Curator sorts all
/// children by the text after `lock-` (`StandardLockInternalsDriver.standardFixForSorting`),
/// go-zookeeper by the number there.
fn always_waits_for(kind: MemberKind, name: &str) -> bool {
    matches!(kind, MemberKind::CuratorLock | MemberKind::GoLock)
        && sequence::split(name).is_some_and(|(label, _)| label.ends_with("lock-"))
}

pub(crate) struct SeveralLibraries<'a> {
    directory: Directory<'a>,
    libraries: Vec<(MemberKind, Box<dyn Contenders + 'a>)>,
}

impl<'a> SeveralLibraries<'a> {
    pub(crate) fn new(directory: &Directory<'a>) -> Self {
        let library = |kind| Some((kind, own_rule(kind)?.contenders(directory)?));
        let kinds = library_kinds(directory).into_iter();

        Self {
            directory: *directory,
            libraries: kinds.filter_map(library).collect(),
        }
    }

    /// The first contender of each library with its kind, the oldest first.
    pub(crate) fn heads(&self) -> Vec<(MemberKind, Member)> {
        let heads = self.libraries.iter().filter_map(|(kind, library)| {
            Some((*kind, self.resolve(*kind, library.holders(1).pop()?)))
        });

        let mut heads: Vec<(MemberKind, Member)> = heads.collect();
        heads.sort_by(|(_, a), (_, b)| a.order(b));
        heads
    }

    /// The kind of the contender with this path.
    pub(crate) fn kind_of(&self, path: &ZnodePath) -> Option<MemberKind> {
        let mut libraries = self.libraries.iter();
        libraries.find_map(|(kind, library)| library.member(path).map(|_| *kind))
    }

    /// Corrects a member's state for the contenders of other libraries. `member` comes with the
    /// state that its own library's rule gives it, and `kind` is that library.
    ///
    /// The member waits for an earlier contender of another library if it was seen watching one, or
    /// if its library always waits for such names. That contender must be nearer than the member's
    /// predecessor in its own library.
    fn resolve(&self, kind: MemberKind, member: Member) -> Member {
        let index = self.directory.member_index;
        let was_seen_waiting = index.is_some_and(|index| {
            let waiters = &index.evidence.waiters_across_libraries;
            waiters.contains(member.name.as_str())
        });

        // This is the lowest possible position with the member's number. Its predecessor in another
        // library is that library's last contender with a lower number.
        let position = Position {
            primary: 0,
            sequence: member.sequence.unwrap_or_default(),
            mode: LockMode::Exclusive,
            name: Name::default(),
        };
        let own_predecessor = member.waits_for.as_ref().and_then(|path| {
            let (_, number) = sequence::split(path.name())?;
            Some(number)
        });

        let others = self.libraries.iter().filter(|(other, _)| *other != kind);
        let predecessor = others
            .filter_map(|(other, _)| self.directory.members(*other)?.predecessor(&position))
            .filter(|before| was_seen_waiting || always_waits_for(kind, &before.name))
            .filter(|before| Some(before.sequence) > own_predecessor)
            .max();

        match predecessor {
            Some(before) => Member {
                state: MemberState::Waiting,
                waits_for: self.directory.path.child(&before.name).ok(),
                ..member
            },
            None => member,
        }
    }

    /// Returns the first `limit` members that have this state. From each library it considers all
    /// holders by that library's own rule, and the first `own_waiters` waiters.
    fn first_in(&self, state: MemberState, own_waiters: usize, limit: usize) -> Vec<Member> {
        let members = self.libraries.iter().flat_map(|(kind, library)| {
            let own = library.holders(usize::MAX).into_iter();
            let own = own.chain(library.waiters(own_waiters));
            own.map(move |member| self.resolve(*kind, member))
        });

        let mut members: Vec<Member> = members.filter(|member| member.state == state).collect();
        members.sort_by(Member::order);
        members.truncate(limit);
        members
    }
}

impl Contenders for SeveralLibraries<'_> {
    fn counts(&self) -> LockCounts {
        let counts = self.libraries.iter().map(|(_, library)| library.counts());
        let all: u32 = counts.map(|own| own.held_by + own.waiter_count).sum();
        let held_by = saturating_u32(self.holders(usize::MAX).len());

        LockCounts {
            held_by,
            waiter_count: all.saturating_sub(held_by),
            waiting_since: None,
        }
    }

    fn holders(&self, limit: usize) -> Vec<Member> {
        self.first_in(MemberState::Holding, 0, limit)
    }

    fn waiters(&self, limit: usize) -> Vec<Member> {
        self.first_in(MemberState::Waiting, limit, limit)
    }

    fn member(&self, path: &ZnodePath) -> Option<Member> {
        let mut libraries = self.libraries.iter();
        libraries.find_map(|(kind, library)| Some(self.resolve(*kind, library.member(path)?)))
    }
}
