//! Presents the children of a directory as members of a lock or queue: in their order in line, and
//! marked with their roles.

use zooscope_protocol::tree::znode::{ChildMark, ChildRole};
use zooscope_protocol::{LockKind, Member, MemberState, QueueKind, ZnodePath};

use super::queues::visible_claimant;
use crate::judge::holds::JudgedLock;
use crate::recognize::holders::HolderRule;
use crate::recognize::members::{Directory, MemberIndex, MemberKind, Position};
use crate::recognize::recipes::{DetectedLock, DetectedQueue, outer_directory};
use crate::revision::Revision;
use crate::tree::Znode;

/// The order of a directory that has contenders or items. It comes from the member index, so
/// nothing has to be sorted.
pub(super) struct Line<'a> {
    /// The directory in the full revision, including hidden children.
    directory: Directory<'a>,
    visible: &'a Znode,
    index: &'a MemberIndex,
    kinds: Vec<MemberKind>,
    /// Whether consumers ignore everything in the names except the number.
    is_by_number: bool,
}

/// A function that returns the *mark* of a child: its role in a lock or queue, such as holder or
/// waiter.
pub(super) type Marks<'a> = Box<dyn Fn(&ZnodePath) -> Option<ChildMark> + 'a>;

impl<'a> Line<'a> {
    /// Returns the line at a path, or `None` if the directory has no contenders and no items.
    pub(super) fn at(revision: &'a Revision, path: &'a ZnodePath) -> Option<Self> {
        let directory = revision.full().directory(path)?;
        let index = directory.member_index?;
        let queue = revision.queue_of_items(path).map(|(_, queue)| queue);

        let mut kinds = match queue {
            Some(queue) => vec![queue.item_kind],
            None => contender_kinds(revision, &directory)?,
        };
        kinds.retain(|kind| index.members(*kind).is_some());

        let line = Self {
            directory,
            visible: revision.tree.get(path)?,
            index,
            kinds,
            is_by_number: queue.is_some_and(|queue| queue.kind == QueueKind::Id),
        };
        (!line.kinds.is_empty()).then_some(line)
    }

    /// The names of the visible children: the members in their order, then the others by name.
    pub(super) fn names(&self) -> impl Iterator<Item = &'a str> {
        let child_count = self.directory.znode.child_count();
        let is_whole = self.visible.child_count() == child_count;
        let members = self
            .member_names()
            .filter(move |name| is_whole || self.visible.child(name).is_some());

        let counts = self.kinds.iter();
        let member_count: usize = counts.map(|kind| self.directory.member_count(*kind)).sum();
        let others = self.visible.children().map(|(name, _)| name);
        let others = others
            .filter(|name| self.position(name).is_none())
            .take(child_count.saturating_sub(member_count));

        members.chain(others)
    }

    /// See [`Child::rank`](zooscope_protocol::Child::rank).
    pub(super) fn rank(&self, name: &str) -> Option<String> {
        let position = self.position(name)?;
        // A rank must sort as text like the position does. So the numbers are written as
        // hexadecimal digits of fixed width, with their sign bit flipped so that negative numbers
        // sort first.
        let number = position.sequence.cast_unsigned() ^ (1 << 31);
        if self.is_by_number {
            return Some(format!("{number:08x}"));
        }

        let primary = position.primary.cast_unsigned() ^ (1 << 63);
        Some(format!("{primary:016x}{number:08x}{}", position.mode as u8))
    }

    fn member_names(&self) -> Box<dyn Iterator<Item = &'a str> + 'a> {
        let index = self.index;
        let kinds = self.kinds.iter();
        let members: Vec<_> = kinds.filter_map(|kind| index.members(*kind)).collect();

        match members[..] {
            [only] if self.is_by_number => Box::new(only.in_creation_order().map(|name| &**name)),
            [only] => Box::new(only.ordered.iter().map(|position| &*position.name)),
            // Several libraries share the lock, so their contenders must be merged into one order.
            _ => {
                let positions = members
                    .into_iter()
                    .flat_map(|members| members.ordered.iter());
                let mut positions: Vec<&Position> = positions.collect();
                positions.sort();
                Box::new(positions.into_iter().map(|position| &*position.name))
            }
        }
    }

    fn position(&self, name: &str) -> Option<Position> {
        let (name, child) = self.directory.znode.named_child(name)?;
        let child = self.index.classify(self.directory.path, name, child)?;
        self.kinds.contains(&child.kind).then_some(child.position)
    }
}

/// Returns the kinds of contenders in a directory. `None` unless the directory belongs to a lock
/// whose contenders stand in line.
fn contender_kinds(revision: &Revision, directory: &Directory<'_>) -> Option<Vec<MemberKind>> {
    let (path, lock) = lock_with_contenders_in(revision, directory.path)?;
    if lock.kind == LockKind::Group {
        return None;
    }

    let own = lock.rule.member_kinds(directory);
    if path == directory.path && !own.is_empty() {
        return Some(own);
    }

    // The directory is an inner directory of a semaphore.
    let kinds = directory.member_index?.members.iter();
    let kinds = kinds.map(|(kind, _)| *kind);
    Some(
        kinds
            .filter(|kind| kind.contends() && kind.is_numbered())
            .collect(),
    )
}

/// The marks of the children of a directory.
pub(super) fn marks<'a>(revision: &'a Revision, directory: &ZnodePath) -> Marks<'a> {
    let members = match revision.queue_of_items(directory) {
        Some((_, queue)) => item_marks(revision, queue),
        None => lock_with_contenders_in(revision, directory)
            .and_then(|(path, lock)| contender_marks(revision, path, lock)),
    };

    Box::new(move |child| {
        let as_member = members.as_ref().and_then(|marks| marks(child));
        as_member.or_else(|| single_holder_mark(revision, child))
    })
}

/// The mark of a znode that is a lock by itself.
fn single_holder_mark(revision: &Revision, path: &ZnodePath) -> Option<ChildMark> {
    let lock = revision.lock(path)?;
    if !matches!(lock.rule, HolderRule::Znode { .. }) {
        return None;
    }

    contender_marks(revision, path, lock)?(path)
}

/// Returns the marks for the contenders of a lock, or `None` if its holders are unknown.
fn contender_marks<'a>(
    revision: &'a Revision,
    path: &'a ZnodePath,
    lock: &'a DetectedLock,
) -> Option<Marks<'a>> {
    let full = revision.full();
    let is_doubtful = lock.rule == HolderRule::SeveralLibraries
        || JudgedLock::at(full, path).is_some_and(|lock| lock.doubt().is_some());
    if is_doubtful || revision.has_lease_ended(path) {
        return None;
    }

    let (kind, _) = revision.kind_of(path, lock);
    let find_member = lock.rule.member_finder(&full.directory(path)?)?;
    let downgrades = full.observations.possible_downgrades(path);

    Some(Box::new(move |child| {
        let member = find_member(child)?;
        let may_hold = downgrades.is_some_and(|readers| readers.contains(child.name()));

        let role = match (member.state, kind) {
            (MemberState::Present, _) | (MemberState::Holding, LockKind::Barrier) => return None,
            (MemberState::Holding, LockKind::Election) => ChildRole::Leader,
            (MemberState::Holding, _) => ChildRole::Holder,
            (MemberState::Waiting | MemberState::Pending, _) if may_hold => return None,
            (MemberState::Waiting | MemberState::Pending, LockKind::Election) => ChildRole::Standby,
            (MemberState::Waiting | MemberState::Pending, _) => ChildRole::Waiter,
        };
        Some(mark(role, revision.visible_member(member)))
    }))
}

/// Returns the marks for the items of a queue, or `None` if the queue is empty.
fn item_marks<'a>(revision: &'a Revision, queue: &'a DetectedQueue) -> Option<Marks<'a>> {
    let items = revision.full().items(queue)?;

    // Marking the next item would reveal where the hidden items stand, or which items have hidden
    // claims.
    let mut directories = std::iter::once(&queue.items).chain(&queue.claims);
    let has_hidden = directories.any(|directory| revision.hides_znodes_below(directory));
    let has_next = !has_hidden && queue.kind != QueueKind::DeadLetter;
    let next = items.first_untaken().filter(|_| has_next);

    Some(Box::new(move |child| {
        if next == Some(child.name()) {
            return Some(mark(ChildRole::NextItem, None));
        }

        let (claim, _) = items.claim(child.name())?;
        let consumer = || visible_claimant(revision, &claim);
        revision
            .shows(&claim)
            .then(|| mark(ChildRole::TakenItem, consumer()))
    }))
}

fn mark(role: ChildRole, member: Option<Member>) -> ChildMark {
    ChildMark {
        role,
        session: member.as_ref().and_then(|member| member.session),
        client: member.and_then(|member| member.identity.or(member.client)),
    }
}

/// Returns the lock whose contenders are in a directory. That is the lock's own directory or one of
/// its inner directories.
fn lock_with_contenders_in<'a>(
    revision: &'a Revision,
    directory: &ZnodePath,
) -> Option<(&'a ZnodePath, &'a DetectedLock)> {
    let mut paths = std::iter::once(directory.clone()).chain(outer_directory(directory));

    paths.find_map(|path| {
        let (path, lock) = revision.catalog.locks.get_key_value(&path)?;
        let directories = lock.rule.directories(path);
        directories.contains(directory).then_some((path, &**lock))
    })
}
