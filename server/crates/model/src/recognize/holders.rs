//! Finds the holders and waiters of a lock, by the rule of its recipe.

use zooscope_protocol::{LockMode, Member, MemberState, Timestamp, ZnodePath};

use crate::recognize::members::{
    Directory, MemberDirectory, MemberKind, Position, inner_lock_path, single_holder,
};
use crate::saturating_u32;

mod labels;
mod lease;
mod libraries;
mod list;
mod read_write;
mod registrations;
mod semaphore;

use labels::Resources;
use list::HolderList;
use read_write::ReadWrite;
use registrations::Registrations;
use semaphore::Semaphore;

pub(crate) use labels::label_of;
pub(crate) use lease::lease_end;
pub(crate) use libraries::{SeveralLibraries, library_kinds};
pub(crate) use list::is_holder_list;
pub(crate) use read_write::blocks;
pub(crate) use semaphore::kazoo_limit;

/// How a recipe decides which members hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HolderRule {
    /// The first member holds. Each other one waits for its predecessor.
    First { members: MemberKind, mode: LockMode },
    /// The directory has one lock for each [label](label_of), which is the text before the sequence
    /// number. The first member with each label holds. Every other member waits for its predecessor
    /// with the same label.
    FirstOfLabel,
    /// Several libraries share the directory. The first contender of each library holds, unless it
    /// is known to wait for another library.
    SeveralLibraries,
    /// The readers before the first writer hold. If there are none, that writer holds alone.
    ReadWrite {
        members: MemberKind,
        readers: ReaderRule,
    },
    /// The first `capacity` members hold.
    FirstFew { members: MemberKind, capacity: u32 },
    /// All members hold.
    All(MemberKind),
    /// The members form a group, so there is no lock to hold.
    Group(MemberKind),
    /// Like `Group`, but the members may have any of the [kinds of names that a process may
    /// choose](MemberKind::REGISTRATIONS).
    Registrations,
    /// A double barrier. The members wait until its [signal znode](MemberKind::companion_name),
    /// such as `ready`, exists. Then all of them hold.
    Barrier(MemberKind),
    /// kazoo's semaphore: leases in the directory, waiters in a lock beside it.
    KazooSemaphore,
    /// Curator's semaphore: leases and waiters in two subdirectories. One of the leases may be
    /// *pending*: the first waiter has created it, but does not hold it until there is room.
    CuratorSemaphore,
    /// Zuul's semaphore: the data of the znode lists the holders. They have no znodes, and waiters
    /// are not stored.
    Listed,
    /// The znode itself is the lock: its creator holds. Waiters create no znodes, only watches.
    Znode { mode: LockMode },
    /// Like `Znode`, for the child with this name.
    Child { name: &'static str, mode: LockMode },
}

/// Which writer a waiting reader watches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReaderRule {
    /// The reader watches the nearest writer before it.
    Nearest,
    /// The reader watches the first writer in the directory. A reader in the same session as the
    /// holding writer holds too.
    Curator,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct LockCounts {
    pub(crate) held_by: u32,
    pub(crate) waiter_count: u32,
    /// When the first waiter queued.
    pub(crate) waiting_since: Option<Timestamp>,
}

/// The holders and waiters of one lock. Each [`HolderRule`] maps to an implementation.
trait Contenders {
    fn counts(&self) -> LockCounts;
    fn holders(&self, limit: usize) -> Vec<Member>;
    fn waiters(&self, limit: usize) -> Vec<Member>;
    fn member(&self, path: &ZnodePath) -> Option<Member>;
}

impl HolderRule {
    /// Whether the directory has members for this rule. This is always true for a single znode, and
    /// for the two semaphores, whose recipes check the directory themselves.
    pub(crate) fn applies_to(&self, directory: &Directory<'_>) -> bool {
        match *self {
            Self::First { members, .. }
            | Self::ReadWrite { members, .. }
            | Self::FirstFew { members, .. }
            | Self::All(members)
            | Self::Group(members) => directory.members(members).is_some(),
            Self::Barrier(members) => directory.all_are(members),
            Self::FirstOfLabel => directory.members(MemberKind::Sequential).is_some(),
            Self::Registrations => {
                let mut kinds = MemberKind::REGISTRATIONS.into_iter();
                kinds.any(|kind| directory.members(kind).is_some())
            }
            Self::SeveralLibraries => !library_kinds(directory).is_empty(),
            Self::Listed => directory.znode.data() == b"[]" || is_holder_list(directory.znode),
            Self::Child { name, .. } => directory.znode.child(name).is_some(),
            Self::KazooSemaphore | Self::CuratorSemaphore | Self::Znode { .. } => true,
        }
    }

    /// Whether waiters create znodes. If they only watch or poll, the tree says nothing about them.
    pub(crate) fn shows_waiters(&self) -> bool {
        !matches!(self, Self::Znode { .. } | Self::Child { .. } | Self::Listed)
    }

    pub(crate) fn counts(&self, directory: &Directory<'_>) -> LockCounts {
        let Some(contenders) = self.contenders(directory) else {
            return LockCounts::default();
        };
        let mut counts = contenders.counts();
        if counts.waiter_count > 0 && counts.waiting_since.is_none() {
            counts.waiting_since = contenders.waiters(1).first().map(|member| member.created);
        }
        counts
    }

    /// The first holders, in their order.
    pub(crate) fn holders(&self, directory: &Directory<'_>, limit: usize) -> Vec<Member> {
        self.contenders(directory)
            .map(|contenders| contenders.holders(limit))
            .unwrap_or_default()
    }

    /// Returns the first waiters in their order, starting with the one that will hold next.
    pub(crate) fn waiters(&self, directory: &Directory<'_>, limit: usize) -> Vec<Member> {
        self.contenders(directory)
            .map(|contenders| contenders.waiters(limit))
            .unwrap_or_default()
    }

    /// Returns the waiters at the front of the line that have since stopped waiting. The list ends
    /// before the first waiter for which `still_waits` is true.
    pub(crate) fn served_waiters(
        &self,
        directory: &Directory<'_>,
        still_waits: impl Fn(&Member) -> bool,
    ) -> Vec<ZnodePath> {
        // Usually only a few waiters were served, so start with a short list and enlarge it as
        // needed.
        let mut limit = 8;
        loop {
            let waiters = self.waiters(directory, limit);
            let end = waiters.iter().position(&still_waits);
            if end.is_some() || waiters.len() < limit {
                let served = waiters.into_iter().take(end.unwrap_or(limit));
                return served.map(|waiter| waiter.path).collect();
            }
            limit *= 4;
        }
    }

    pub(crate) fn member(&self, directory: &Directory<'_>, path: &ZnodePath) -> Option<Member> {
        self.contenders(directory)?.member(path)
    }

    /// Returns a function that works like [`Self::member`], for looking up many znodes. Some rules
    /// must scan the directory first, and this way they do so only once.
    pub(crate) fn member_finder<'a>(
        &self,
        directory: &Directory<'a>,
    ) -> Option<impl Fn(&ZnodePath) -> Option<Member> + use<'a>> {
        let contenders = self.contenders(directory)?;
        Some(move |path: &ZnodePath| contenders.member(path))
    }

    /// The maximum number of holders, if it is known.
    pub(crate) fn capacity(&self, directory: &Directory<'_>) -> Option<u32> {
        match self {
            Self::First { .. }
            | Self::SeveralLibraries
            | Self::Znode { .. }
            | Self::Child { .. } => Some(1),
            Self::FirstFew { capacity, .. } => Some(*capacity),
            Self::KazooSemaphore => kazoo_limit(directory.znode),
            // Curator does not store the capacity. A pending lease reveals it, because all other
            // leases are then held.
            Self::CuratorSemaphore => {
                let first = self.waiters(directory, 1).pop()?;
                let held_by = self.counts(directory).held_by;
                (first.state == MemberState::Pending && held_by > 0).then_some(held_by)
            }
            Self::ReadWrite { .. }
            | Self::All(_)
            | Self::Group(_)
            | Self::Registrations
            | Self::Barrier(_)
            | Self::FirstOfLabel
            | Self::Listed => None,
        }
    }

    /// The kinds of the contenders in the lock's own directory.
    pub(crate) fn member_kinds(&self, directory: &Directory<'_>) -> Vec<MemberKind> {
        match self {
            Self::SeveralLibraries => library_kinds(directory),
            rule => rule.member_kind().into_iter().collect(),
        }
    }

    /// The kind of the contenders in the lock's own directory. `None` if there are several kinds,
    /// or if any name counts.
    pub(crate) fn member_kind(&self) -> Option<MemberKind> {
        match *self {
            Self::First { members, .. }
            | Self::ReadWrite { members, .. }
            | Self::FirstFew { members, .. }
            | Self::All(members)
            | Self::Group(members)
            | Self::Barrier(members) => Some(members).filter(|kind| *kind != MemberKind::Ephemeral),
            Self::KazooSemaphore => Some(MemberKind::KazooLease),
            Self::FirstOfLabel => Some(MemberKind::Sequential),
            Self::SeveralLibraries
            | Self::Registrations
            | Self::CuratorSemaphore
            | Self::Listed
            | Self::Znode { .. }
            | Self::Child { .. } => None,
        }
    }

    /// The inner lock in which the clients of a semaphore queue. `None` for other locks.
    pub(crate) fn request_directory(&self, path: &ZnodePath) -> Option<ZnodePath> {
        match self {
            Self::KazooSemaphore => inner_lock_path(path),
            Self::CuratorSemaphore => path.child("locks").ok(),
            _ => None,
        }
    }

    /// Returns the first znode in the semaphore's [inner lock](Self::request_directory), even if
    /// its client already has a pending lease.
    pub(crate) fn first_request(&self, directory: &Directory<'_>) -> Option<Member> {
        match self {
            Self::KazooSemaphore => Semaphore::kazoo(directory).first_request(),
            Self::CuratorSemaphore => Semaphore::curator(directory).first_request(),
            _ => None,
        }
    }

    /// The directories in which the lock at `path` has its contenders: its own, and the parts of a
    /// semaphore.
    pub(crate) fn directories(&self, path: &ZnodePath) -> Vec<ZnodePath> {
        let parts = match self {
            Self::CuratorSemaphore => [path.child("leases").ok(), path.child("locks").ok()],
            Self::KazooSemaphore => [inner_lock_path(path), None],
            _ => [None, None],
        };
        std::iter::once(path.clone())
            .chain(parts.into_iter().flatten())
            .collect()
    }

    pub(crate) fn companion_name(&self) -> Option<&'static str> {
        self.member_kind()?.companion_name()
    }

    /// Returns the time at which a lease ended according to its holder's clock, if it has ended
    /// although its znode still exists.
    pub(crate) fn lease_ended_at(
        &self,
        directory: &Directory<'_>,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let (_, end) = self.lease(directory)?;
        Some(end).filter(|end| *end <= now)
    }

    /// The znode of a lease with a fixed end, and that end.
    pub(crate) fn lease(&self, directory: &Directory<'_>) -> Option<(ZnodePath, Timestamp)> {
        let (path, znode) = match self {
            Self::Child { name, .. } => directory.child(name)?,
            Self::Znode {
                mode: LockMode::Lease,
            } => (directory.path.clone(), directory.znode),
            _ => return None,
        };
        Some((path, lease_end(znode.data())?))
    }

    /// Returns the resource for which a znode contends. The result is empty unless several
    /// resources share the directory.
    pub(crate) fn resource<'a>(&self, contender: &'a ZnodePath) -> &'a str {
        if *self == Self::FirstOfLabel {
            label_of(contender.name())
        } else {
            ""
        }
    }

    /// Whether each waiter waits for one other member.
    pub(crate) fn has_queue(&self) -> bool {
        matches!(
            self,
            Self::First { .. }
                | Self::SeveralLibraries
                | Self::ReadWrite { .. }
                | Self::KazooSemaphore
                | Self::CuratorSemaphore
        )
    }

    /// Whether each waiter sets a watch on its predecessor that the servers can list.
    pub(crate) fn watches_predecessor(&self) -> bool {
        match self {
            Self::First { members, .. } | Self::ReadWrite { members, .. } => {
                members.watches_predecessor()
            }
            Self::KazooSemaphore | Self::CuratorSemaphore => true,
            _ => false,
        }
    }

    fn contenders<'a>(&self, directory: &Directory<'a>) -> Option<Box<dyn Contenders + 'a>> {
        // Each rule that lets the first `max_holders` members hold is an `OrderedLock`.
        let ordered = |kind, max_holders| OrderedLock::new(directory, kind, max_holders);
        Some(match *self {
            Self::First { members, .. } | Self::ReadWrite { members, .. }
                if all_hold_at_last_number(directory, members) =>
            {
                Box::new(ordered(members, usize::MAX))
            }
            Self::First { members, mode } => Box::new(OrderedLock {
                mode: Some(mode),
                ..ordered(members, 1)
            }),
            Self::FirstOfLabel => Box::new(Resources::new(MemberDirectory::of(
                directory,
                MemberKind::Sequential,
            )?)),
            Self::SeveralLibraries => Box::new(SeveralLibraries::new(directory)),
            Self::FirstFew { members, capacity } => {
                // A waiter waits for the directory as a whole, because any holder that leaves makes
                // room.
                let waits_for = WaitsFor::Znode(Some(directory.path.clone()));
                Box::new(OrderedLock {
                    waits_for,
                    ..ordered(members, capacity as usize)
                })
            }
            Self::All(members) => Box::new(ordered(members, usize::MAX)),
            Self::Group(members) => Box::new(OrderedLock {
                state: MemberState::Present,
                ..ordered(members, usize::MAX)
            }),
            Self::Registrations => Box::new(Registrations::of(directory)),
            Self::Barrier(members) => {
                let opener = members.companion_name()?;
                let max_holders = if directory.znode.child(opener).is_some() {
                    usize::MAX
                } else {
                    0
                };

                let waits_for = WaitsFor::Znode(directory.path.child(opener).ok());
                Box::new(OrderedLock {
                    waits_for,
                    ..ordered(members, max_holders)
                })
            }
            Self::ReadWrite { members, readers } => Box::new(ReadWrite {
                directory: MemberDirectory::of(directory, members)?,
                readers,
            }),
            Self::KazooSemaphore => Box::new(Semaphore::kazoo(directory)),
            Self::CuratorSemaphore if directory.members(MemberKind::CuratorLock).is_some() => {
                Box::new(SideBySide([
                    Box::new(ordered(MemberKind::CuratorLock, 1)),
                    Box::new(Semaphore::curator(directory)),
                ]))
            }
            Self::CuratorSemaphore => Box::new(Semaphore::curator(directory)),
            Self::Listed => Box::new(HolderList::of(directory)),
            Self::Znode { mode } => Box::new(SingleZnode(single_holder(
                directory.path.clone(),
                directory.znode,
                mode,
            ))),
            Self::Child { name, mode } => {
                let (path, znode) = directory.child(name)?;
                Box::new(SingleZnode(single_holder(path, znode, mode)))
            }
        })
    }
}

/// Whether all contenders have the last sequence number, at which ZooKeeper's counter stays. A
/// contender of kazoo 2.11 or go-zookeeper 1.0.4 waits only for a lower number, so each of them
/// then holds.
fn all_hold_at_last_number(directory: &Directory<'_>, members: MemberKind) -> bool {
    let first = || directory.members(members)?.first();

    matches!(members, MemberKind::KazooLock | MemberKind::GoLock)
        && first().is_some_and(|first| first.sequence == i32::MAX)
}

/// A Curator mutex and a Curator semaphore at the same path. The two ignore each other (observed
/// with 5.9.0).
struct SideBySide<'a>([Box<dyn Contenders + 'a>; 2]);

impl Contenders for SideBySide<'_> {
    fn counts(&self) -> LockCounts {
        let [first, second] = self.0.each_ref().map(|lock| lock.counts());
        LockCounts {
            held_by: first.held_by.saturating_add(second.held_by),
            waiter_count: first.waiter_count.saturating_add(second.waiter_count),
            waiting_since: None,
        }
    }

    fn holders(&self, limit: usize) -> Vec<Member> {
        self.0
            .iter()
            .flat_map(|lock| lock.holders(limit))
            .take(limit)
            .collect()
    }

    fn waiters(&self, limit: usize) -> Vec<Member> {
        self.0
            .iter()
            .flat_map(|lock| lock.waiters(limit))
            .take(limit)
            .collect()
    }

    fn member(&self, path: &ZnodePath) -> Option<Member> {
        self.0.iter().find_map(|lock| lock.member(path))
    }
}

/// A lock that consists of one znode.
struct SingleZnode(Member);

impl Contenders for SingleZnode {
    fn counts(&self) -> LockCounts {
        LockCounts {
            held_by: 1,
            ..LockCounts::default()
        }
    }

    fn holders(&self, limit: usize) -> Vec<Member> {
        std::iter::once(self.0.clone()).take(limit).collect()
    }

    fn waiters(&self, _: usize) -> Vec<Member> {
        Vec::new()
    }

    fn member(&self, path: &ZnodePath) -> Option<Member> {
        Some(self.0.clone()).filter(|member| member.path == *path)
    }
}

/// A lock in which the first `max_holders` members hold, and all later ones wait.
struct OrderedLock<'a> {
    /// The members, or `None` if the directory has none.
    directory: Option<MemberDirectory<'a>>,
    /// The mode of all members, or `None` if each member's name gives its mode.
    mode: Option<LockMode>,
    max_holders: usize,
    /// The state of the holders.
    state: MemberState,
    waits_for: WaitsFor,
}

/// Which znode the waiters of an [`OrderedLock`] wait for.
enum WaitsFor {
    Predecessor,
    Znode(Option<ZnodePath>),
}

impl<'a> OrderedLock<'a> {
    fn new(directory: &Directory<'a>, kind: MemberKind, max_holders: usize) -> Self {
        Self {
            directory: MemberDirectory::of(directory, kind),
            mode: None,
            max_holders,
            state: MemberState::Holding,
            waits_for: WaitsFor::Predecessor,
        }
    }

    fn len(&self) -> usize {
        self.directory
            .as_ref()
            .map_or(0, |directory| directory.members.len())
    }

    fn positions(&self) -> impl Iterator<Item = &Position> {
        self.directory
            .iter()
            .flat_map(|directory| directory.members.ordered.iter())
    }

    fn to_member(&self, position: &Position, holds: bool) -> Option<Member> {
        let directory = self.directory.as_ref()?;
        let mode = self.mode.unwrap_or(position.mode);
        if holds {
            return directory.member(position, mode, self.state, None);
        }

        let waits_for = match &self.waits_for {
            WaitsFor::Znode(path) => path.clone(),
            WaitsFor::Predecessor => {
                let before = directory.members.predecessor(position);
                before.and_then(|before| directory.path_of(before))
            }
        };
        directory.member(position, mode, MemberState::Waiting, waits_for)
    }

    fn slice(&self, skip: usize, limit: usize, holds: bool) -> Vec<Member> {
        let positions = self.positions().skip(skip).take(limit);
        positions
            .filter_map(|position| self.to_member(position, holds))
            .collect()
    }
}

impl Contenders for OrderedLock<'_> {
    fn counts(&self) -> LockCounts {
        let all = self.len();
        let held = all.min(self.max_holders);
        LockCounts {
            held_by: saturating_u32(held),
            waiter_count: saturating_u32(all - held),
            waiting_since: None,
        }
    }

    fn holders(&self, limit: usize) -> Vec<Member> {
        self.slice(0, limit.min(self.max_holders), true)
    }

    fn waiters(&self, limit: usize) -> Vec<Member> {
        self.slice(self.max_holders, limit, false)
    }

    fn member(&self, path: &ZnodePath) -> Option<Member> {
        let position = self.directory.as_ref()?.position(path)?;

        // Either all members hold or only a few, so this is fast.
        let holds = self.max_holders >= self.len()
            || self
                .positions()
                .take(self.max_holders)
                .any(|holder| *holder == position);
        self.to_member(&position, holds)
    }
}
