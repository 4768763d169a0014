//! The *members* of a directory: those of its children whose names show that they may be
//! contenders, items or claims. They are grouped by their naming scheme, the [`MemberKind`]. Adding
//! or removing a member costs O(log n).

use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use zooscope_protocol::{LockMode, Member, MemberState, SessionId, Timestamp, ZnodePath};

use crate::small_map::SmallSet;
use crate::tree::{Name, Tree, Znode};

mod declared;
mod identity;
mod kind;
mod names;
mod protobuf;
pub(crate) mod sequence;

pub use declared::{DeclarationError, Declarations, DeclaredRecipe, PathRules};
pub(crate) use declared::{FieldValues, ItemFields, invalid_regex};
pub(crate) use identity::{
    address_in, decode_identity, displayable, id_in_data, id_in_name, is_payload, is_symfony_token,
};
pub(crate) use kind::{ClassifiedChild, ItemNameShape, MemberKind, Position};
pub(crate) use names::{
    CLAIM_SUFFIXES, DEAD_LETTER_PREFIX, DELAY_QUEUE_TIMES, REQUESTS, claimed_item, is_uuid,
    request_kind, request_priority,
};

/// The members of one directory by kind.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct MemberIndex {
    /// The declaration of the directory. A declared directory has an index even if it is empty.
    pub(crate) declared: Option<Arc<DeclaredRecipe>>,
    pub(crate) evidence: WatchEvidence,
    pub(crate) members: Vec<(MemberKind, Members)>,
}

/// What the servers' watches have shown about the children of a directory. The evidence is kept
/// until the watches show something else, or the directory is deleted.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct WatchEvidence {
    pub(crate) pattern: WatchPattern,
    /// A different pattern that only one report has shown so far, with the time of that report.
    pub(crate) unconfirmed: Option<(WatchPattern, Timestamp)>,
    /// The children that other sessions have watched as if each were a single-znode lock. A name
    /// stays here after its znode is deleted, because the next holder uses the same name.
    pub(crate) watched_znodes: OrdSet<Name>,
    /// The contenders that watched an earlier contender of another library.
    pub(crate) waiters_across_libraries: OrdSet<Name>,
    /// The contenders of a read/write lock that hold although an earlier one should block them.
    pub(crate) holders_out_of_turn: OrdSet<Name>,
}

/// How the members of a directory watch each other.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum WatchPattern {
    /// The pattern is unknown, or is none of those below.
    #[default]
    Other,
    /// Each member watches an earlier one, like the contenders of a lock.
    Queue,
    /// Earlier members watch later ones too, which the contenders of a lock have no reason to do.
    Mutual,
    /// A member watches the znode that opens a double barrier.
    Barrier,
}

/// The members of one kind in one directory, sorted in each order that the recipes need.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Members {
    pub(crate) ordered: SmallSet<Position>,
    /// The members in the order of their creation. This set is filled only for kinds with
    /// priorities, because `ordered` already has that order for all other kinds.
    by_sequence: SmallSet<(i32, Name)>,
    /// The members sorted by their owning session. This set is filled only for kinds that contend.
    pub(crate) by_session: SmallSet<(SessionId, Position)>,
    /// The writers of a lock that can also have readers.
    pub(crate) writers: SmallSet<Position>,
    /// The number of readers before the first writer.
    pub(crate) leading_readers: usize,
    pub(crate) persistent_count: usize,
    /// The number of members with each [`ItemNameShape`].
    shape_counts: [usize; 6],
}

impl MemberIndex {
    /// Builds the index of a directory. Returns `None` if the directory has no members and is not
    /// declared.
    pub(crate) fn of(
        path: &ZnodePath,
        directory: &Znode,
        declared: Option<&Arc<DeclaredRecipe>>,
    ) -> Option<Arc<Self>> {
        let children = directory.child_map().iter();
        let mut children: Vec<_> = children
            .filter_map(|(name, child)| {
                classify_child(declared.map(Arc::as_ref), path, name, child.znode())
            })
            .collect();
        children.sort_unstable_by_key(|child| child.kind);

        // The index stays sorted by kind, because `members_mut` uses a binary search.
        let kinds = children.chunk_by(|first, second| first.kind == second.kind);
        let mut members: Vec<_> = kinds.map(|all| (all[0].kind, Members::of(all))).collect();
        members.shrink_to_fit();

        let index = Self {
            declared: declared.cloned(),
            evidence: WatchEvidence::default(),
            members,
        };
        (!index.is_empty()).then(|| Arc::new(index))
    }

    pub(crate) fn add(&mut self, child: &ClassifiedChild) {
        self.members_mut(child.kind).add(child);
    }

    pub(crate) fn remove(&mut self, child: &ClassifiedChild) {
        self.members_mut(child.kind).remove(child);
        self.members
            .retain(|(_, members)| !members.ordered.is_empty());
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty() && self.declared.is_none()
    }

    /// Whether the directory has members whose names do not tell if they contend for a lock, or are
    /// locks themselves.
    pub(crate) fn has_undecided_members(&self) -> bool {
        self.members.iter().any(|(kind, _)| {
            MemberKind::REGISTRATIONS.contains(kind) || *kind == MemberKind::LockZnode
        })
    }

    pub(crate) fn classify(
        &self,
        directory: &ZnodePath,
        name: &Name,
        znode: &Znode,
    ) -> Option<ClassifiedChild> {
        classify_child(self.declared.as_deref(), directory, name, znode)
    }

    pub(crate) fn members(&self, kind: MemberKind) -> Option<&Members> {
        self.members
            .iter()
            .find(|(other, _)| *other == kind)
            .map(|(_, members)| members)
    }

    fn members_mut(&mut self, kind: MemberKind) -> &mut Members {
        let index = self
            .members
            .binary_search_by_key(&kind, |(other, _)| *other)
            .unwrap_or_else(|index| {
                // Most directories have one kind, and a vector would allocate room for four.
                self.members.reserve_exact(1);
                self.members.insert(index, (kind, Members::default()));
                index
            });
        &mut self.members[index].1
    }
}

/// Classifies a child by the declaration of its directory, or else by its name.
pub(crate) fn classify_child(
    declared: Option<&DeclaredRecipe>,
    directory: &ZnodePath,
    name: &Name,
    znode: &Znode,
) -> Option<ClassifiedChild> {
    let Some(declared) = declared else {
        return names::classify(directory, name, znode);
    };

    declared.classify(name, znode).or_else(|| {
        // The child matches no declared name. It is an item if the directory is declared as a queue
        // without names. Otherwise its name decides.
        let by_name = names::classify(directory, name, znode);
        let kind = by_name.as_ref().map(|child| child.kind);
        declared.classify_any_item(name, znode, kind).or(by_name)
    })
}

/// Whether a child is unrelated to a recipe whose members have the `own` kinds. The other children
/// that the recipe creates are not foreign: its claims, and its
/// [companion](MemberKind::companion_name), such as a barrier's `ready`.
fn is_foreign_child(
    declared: Option<&DeclaredRecipe>,
    directory: &ZnodePath,
    own: &[MemberKind],
    name: &Name,
    znode: &Znode,
) -> bool {
    let is_companion = own
        .iter()
        .any(|kind| kind.companion_name() == Some(&**name));
    let child = classify_child(declared, directory, name, znode).map(|child| child.kind);
    let is_claim = child.is_some() && own.iter().any(|kind| kind.claim_kind() == child);
    !is_companion && !is_claim && child.is_none_or(|child| !own.contains(&child))
}

impl Members {
    /// Builds each set in one step, which takes half as much memory as appending the members one by
    /// one.
    fn of(children: &[ClassifiedChild]) -> Self {
        let all = || children.iter();
        let mut members = Self {
            ordered: SmallSet::of(all().map(|child| child.position.clone()).collect()),
            by_sequence: SmallSet::of(all().filter_map(sequence_key).collect()),
            by_session: SmallSet::of(all().filter_map(session_key).collect()),
            writers: SmallSet::of(all().filter_map(writer_key).collect()),
            ..Self::default()
        };

        for child in children {
            members.count(child, true);
        }
        members.leading_readers = members.count_readers(None, members.first_writer());
        members
    }

    pub(crate) fn len(&self) -> usize {
        self.ordered.len()
    }

    pub(crate) fn first(&self) -> Option<&Position> {
        self.ordered.first()
    }

    pub(crate) fn predecessor(&self, position: &Position) -> Option<&Position> {
        self.ordered.range(..position.clone()).next_back()
    }

    pub(crate) fn first_writer(&self) -> Option<&Position> {
        self.writers.first()
    }

    /// The members of a session, in their order.
    pub(crate) fn owned_by(
        &self,
        session: SessionId,
    ) -> impl DoubleEndedIterator<Item = &Position> {
        // The set is sorted by session first, so the range runs from the lowest possible position
        // of this session to that of the next session.
        let lower_bound = Position {
            primary: i64::MIN,
            sequence: i32::MIN,
            mode: LockMode::Exclusive,
            name: Name::default(),
        };
        let end = match session.0.checked_add(1) {
            Some(next) => Excluded((SessionId(next), lower_bound.clone())),
            None => Unbounded,
        };
        let range = self
            .by_session
            .range((Included((session, lower_bound)), end));
        range.map(|(_, position)| position)
    }

    pub(crate) fn has_several_sessions(&self) -> bool {
        let first = self.by_session.first().map(|(session, _)| session);
        first != self.by_session.last().map(|(session, _)| session)
    }

    pub(crate) fn in_creation_order(&self) -> Box<dyn Iterator<Item = &Name> + '_> {
        if self.by_sequence.is_empty() {
            Box::new(self.ordered.iter().map(|position| &position.name))
        } else {
            Box::new(self.by_sequence.iter().map(|(_, name)| name))
        }
    }

    /// The members that were created after a position, in the order of their creation.
    pub(crate) fn created_after(&self, position: &Position) -> impl Iterator<Item = &Name> {
        let after = (position.sequence, position.name.clone());
        self.by_sequence
            .range((Excluded(after), Unbounded))
            .map(|(_, name)| name)
    }

    pub(crate) fn count_of_shape(&self, shape: ItemNameShape) -> usize {
        self.shape_counts[shape as usize]
    }

    fn add(&mut self, child: &ClassifiedChild) {
        // Adjust `leading_readers` first, while the sets still have the old first writer. A new
        // first writer blocks the readers between itself and the old one.
        let first = self.first_writer();
        let is_leading = first.is_none_or(|first| child.position < *first);
        match child.position.mode {
            LockMode::Read => self.leading_readers += usize::from(is_leading),
            LockMode::Write if is_leading => {
                self.leading_readers -= self.count_readers(Some(&child.position), first);
            }
            _ => {}
        }

        self.update(child, true);
    }

    fn remove(&mut self, child: &ClassifiedChild) {
        let position = &child.position;
        let first = self.first_writer().cloned();
        self.update(child, false);

        // When the first writer leaves, the readers between it and the next writer become leading
        // readers.
        if position.mode == LockMode::Read && first.as_ref().is_none_or(|first| position < first) {
            self.leading_readers = self.leading_readers.saturating_sub(1);
        } else if first.as_ref() == Some(position) {
            self.leading_readers += self.count_readers(Some(position), self.first_writer());
        }
    }

    /// Adds a member to all sets and counters, or removes it from them.
    fn update(&mut self, child: &ClassifiedChild, add: bool) {
        fn put<T: Ord + Clone>(set: &mut SmallSet<T>, item: Option<T>, add: bool) {
            if add {
                set.replace(None, item);
            } else {
                set.replace(item, None);
            }
        }

        self.count(child, add);
        put(&mut self.ordered, Some(child.position.clone()), add);
        put(&mut self.by_sequence, sequence_key(child), add);
        put(&mut self.by_session, session_key(child), add);
        put(&mut self.writers, writer_key(child), add);
    }

    fn count(&mut self, child: &ClassifiedChild, add: bool) {
        let change = if add { 1 } else { -1 };

        let of_shape = &mut self.shape_counts[child.shape as usize];
        *of_shape = of_shape.saturating_add_signed(change);
        if child.is_persistent {
            self.persistent_count = self.persistent_count.saturating_add_signed(change);
        }
    }

    /// Counts the readers between two positions. The cost is amortized: a reader is counted once,
    /// when the writer before it leaves.
    fn count_readers(&self, from: Option<&Position>, to: Option<&Position>) -> usize {
        let positions: Box<dyn Iterator<Item = &Position>> = match (from, to) {
            // With no bounds there is no writer, so either all members are readers or none is.
            (None, None)
                if self
                    .first()
                    .is_none_or(|first| first.mode != LockMode::Read) =>
            {
                return 0;
            }
            (None, None) => return self.ordered.len(),
            (None, Some(to)) => Box::new(self.ordered.range(..to.clone())),
            (Some(from), None) => Box::new(self.ordered.range(from.clone()..)),
            (Some(from), Some(to)) if from < to => {
                Box::new(self.ordered.range(from.clone()..to.clone()))
            }
            _ => return 0,
        };
        positions
            .filter(|position| position.mode == LockMode::Read)
            .count()
    }
}

fn sequence_key(child: &ClassifiedChild) -> Option<(i32, Name)> {
    let Position { sequence, name, .. } = &child.position;
    child
        .kind
        .has_priorities()
        .then(|| (*sequence, name.clone()))
}

fn session_key(child: &ClassifiedChild) -> Option<(SessionId, Position)> {
    let session = child.session.filter(|_| child.kind.contends())?;
    Some((session, child.position.clone()))
}

fn writer_key(child: &ClassifiedChild) -> Option<Position> {
    (child.position.mode == LockMode::Write).then(|| child.position.clone())
}

/// The member indexes of all directories that have one.
pub(crate) type MemberIndexes = OrdMap<ZnodePath, Arc<MemberIndex>>;

/// A kazoo semaphore keeps its waiters in a sibling directory, which has the semaphore's name plus
/// this suffix.
pub(crate) const INNER_LOCK_SUFFIX: &str = "-__lock__";

pub(crate) fn inner_lock_path(semaphore: &ZnodePath) -> Option<ZnodePath> {
    semaphore
        .parent()?
        .child(&[semaphore.name(), INNER_LOCK_SUFFIX].concat())
        .ok()
}

/// The suffixes that applications commonly append to the name of a Curator queue to name its lock
/// path.
pub(crate) const LOCK_PATH_SUFFIXES: [&str; 8] = [
    "-locks", "-lock", "_locks", "_lock", ".locks", ".lock", "Locks", "Lock",
];

/// Whether a directory is named like one in which consumers claim items. A claim has the name of
/// its item.
pub(crate) fn is_claim_directory(path: &ZnodePath) -> bool {
    let name = path.name();
    name == "taken"
        || LOCK_PATH_SUFFIXES
            .iter()
            .any(|suffix| name.ends_with(suffix))
}

/// A borrowed view of one znode with its member index. Recipes use it to examine a directory and
/// the znodes around it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Directory<'a> {
    pub(crate) tree: &'a Tree,
    pub(crate) member_indexes: &'a MemberIndexes,
    pub(crate) path: &'a ZnodePath,
    pub(crate) znode: &'a Znode,
    pub(crate) member_index: Option<&'a MemberIndex>,
}

impl<'a> Directory<'a> {
    pub(crate) fn at(
        tree: &'a Tree,
        member_indexes: &'a MemberIndexes,
        path: &'a ZnodePath,
    ) -> Option<Self> {
        let znode = tree.get(path)?;
        let member_index = member_indexes.get(path).map(Arc::as_ref);
        Some(Self {
            tree,
            member_indexes,
            path,
            znode,
            member_index,
        })
    }

    pub(crate) fn declared(&self) -> Option<&'a Arc<DeclaredRecipe>> {
        self.member_index?.declared.as_ref()
    }

    pub(crate) fn members(&self, kind: MemberKind) -> Option<&'a Members> {
        self.member_index?.members(kind)
    }

    pub(crate) fn member_count(&self, kind: MemberKind) -> usize {
        self.members(kind).map_or(0, Members::len)
    }

    pub(crate) fn watch_pattern(&self) -> WatchPattern {
        let evidence = self.member_index.map(|index| &index.evidence);
        evidence.map_or_else(WatchPattern::default, |evidence| evidence.pattern)
    }

    /// Whether some children are locks by themselves, according to their watches.
    pub(crate) fn has_watched_znodes(&self) -> bool {
        self.member_index
            .is_some_and(|index| !index.evidence.watched_znodes.is_empty())
    }

    pub(crate) fn first_member(&self, kind: MemberKind) -> Option<&'a Znode> {
        self.znode.child(&self.members(kind)?.first()?.name)
    }

    /// Returns those of `names` for which the directory has a child.
    pub(crate) fn existing(&self, names: &OrdSet<Name>) -> OrdSet<Name> {
        let names = names.iter().filter(|name| self.znode.child(name).is_some());
        names.cloned().collect()
    }

    /// Another directory of the same tree.
    pub(crate) fn other(&self, path: &'a ZnodePath) -> Option<Self> {
        Self::at(self.tree, self.member_indexes, path)
    }

    pub(crate) fn child(&self, name: &str) -> Option<(ZnodePath, &'a Znode)> {
        let znode = self.znode.child(name)?;
        self.path.child(name).ok().map(|path| (path, znode))
    }

    pub(crate) fn sibling(&self, name: &str) -> Option<(ZnodePath, &'a Znode)> {
        let path = self.path.parent()?.child(name).ok()?;
        self.tree.get(&path).map(|znode| (path, znode))
    }

    /// Looks at the subdirectory `name` of a recipe, such as the `leases` of a semaphore. Returns
    /// the number of its members of this kind, and the number of its other children. Returns `None`
    /// if it is missing or has only other children.
    pub(crate) fn part(&self, name: &str, kind: MemberKind) -> Option<(usize, usize)> {
        let (path, part) = self.child(name)?;
        let members = self.other(&path)?.member_count(kind);
        let others = part.child_count() - members;
        (members > 0 || others == 0).then_some((members, others))
    }

    /// Counts the children of both [parts](Self::part) of a recipe. Returns `None` if either part
    /// is missing or foreign, or if both are empty and the directory has other children too.
    pub(crate) fn parts(&self, parts: [(&str, MemberKind); 2]) -> Option<[(usize, usize); 2]> {
        let [first, second] = parts.map(|(name, kind)| self.part(name, kind));

        let parts = [first?, second?];
        let is_idle = parts.iter().all(|(members, _)| *members == 0);
        (!is_idle || self.znode.child_count() == 2).then_some(parts)
    }

    pub(crate) fn parent_name(&self) -> &'a str {
        self.path.segments().rev().nth(1).unwrap_or_default()
    }

    /// Whether an ancestor has this name.
    pub(crate) fn is_below(&self, name: &str) -> bool {
        self.path
            .segments()
            .rev()
            .skip(1)
            .any(|segment| segment == name)
    }

    /// Whether all children are members of this kind, apart from the companion and the claims that
    /// the recipe creates beside them.
    pub(crate) fn all_are(&self, kind: MemberKind) -> bool {
        let members = self.member_count(kind);
        members > 0 && members + self.companions(kind) == self.znode.child_count()
    }

    /// The number of children that the recipe creates beside the members.
    fn companions(&self, kind: MemberKind) -> usize {
        let claims = kind
            .claim_kind()
            .map_or(0, |claims| self.member_count(claims));
        let companion = kind
            .companion_name()
            .and_then(|name| self.znode.child(name));
        claims + usize::from(companion.is_some_and(|znode| kind.is_companion(znode)))
    }

    /// Counts the children that belong to none of these kinds. Also returns the name of one such
    /// child, if [`Self::foreign_names`] finds one.
    pub(crate) fn foreign_children(
        &self,
        kinds: &[MemberKind],
    ) -> Option<(usize, Option<&'a str>)> {
        let first = *kinds.first()?;
        if first.allows_subdirectories() {
            return None;
        }

        let members: usize = kinds.iter().map(|kind| self.member_count(*kind)).sum();
        let foreign = self
            .znode
            .child_count()
            .checked_sub(members + self.companions(first))?;
        (foreign > 0).then(|| (foreign, self.foreign_names(kinds).next()))
    }

    /// Returns the names of some children that belong to none of these kinds. To bound the cost, it
    /// looks only at both ends of the directory and at the first contender of each other kind.
    pub(crate) fn foreign_names(&self, kinds: &[MemberKind]) -> impl Iterator<Item = &'a str> {
        const MAX_SCANNED: usize = 256;

        let declared = self.declared();
        let path = self.path;
        let own = kinds.to_vec();

        let children = self.znode.child_map();
        let ends = children
            .iter()
            .take(MAX_SCANNED)
            .chain(children.iter().rev().take(MAX_SCANNED));
        let ends = ends
            .filter(move |(name, child)| {
                is_foreign_child(declared.map(Arc::as_ref), path, &own, name, child.znode())
            })
            .map(|(name, _)| &**name);
        let others = self.other_members(kinds).filter_map(Members::first);
        ends.chain(others.map(|position| &*position.name))
    }

    /// Returns the members of each kind of numbered contender that is not among `kinds`.
    pub(crate) fn other_members(&self, kinds: &[MemberKind]) -> impl Iterator<Item = &'a Members> {
        let own = kinds.to_vec();
        let all = self
            .member_index
            .into_iter()
            .flat_map(|index| &index.members);
        all.filter(move |(kind, _)| !own.contains(kind) && kind.contends() && kind.is_numbered())
            .map(|(_, members)| members)
    }

    /// Finds Curator's `lockPath` of a queue: a sibling with the queue's name plus a common suffix,
    /// which contains only item locks.
    pub(crate) fn lock_path(&self) -> Option<ZnodePath> {
        LOCK_PATH_SUFFIXES.iter().find_map(|suffix| {
            let (path, znode) = self.sibling(&format!("{}{suffix}", self.path.name()))?;
            let only_locks =
                self.other(&path)?.member_count(MemberKind::CuratorItemLock) == znode.child_count();
            (only_locks && !znode.is_ephemeral()).then_some(path)
        })
    }
}

/// The members of one kind in a directory.
pub(crate) struct MemberDirectory<'a> {
    pub(crate) path: ZnodePath,
    pub(crate) znode: &'a Znode,
    pub(crate) members: &'a Members,
    member_index: &'a MemberIndex,
    kind: MemberKind,
}

impl<'a> MemberDirectory<'a> {
    pub(crate) fn of(directory: &Directory<'a>, kind: MemberKind) -> Option<Self> {
        let path = directory.path.clone();
        let znode = directory.znode;
        let member_index = directory.member_index?;
        Some(Self {
            path,
            znode,
            members: member_index.members(kind)?,
            member_index,
            kind,
        })
    }

    /// The members in another directory of the same tree.
    pub(crate) fn at(directory: &Directory<'a>, path: ZnodePath, kind: MemberKind) -> Option<Self> {
        let member_index: &MemberIndex = directory.member_indexes.get(&path)?;
        let znode = directory.tree.get(&path)?;
        let members = member_index.members(kind)?;
        Some(Self {
            path,
            znode,
            members,
            member_index,
            kind,
        })
    }

    /// The position of the child with this path, if it is a member.
    pub(crate) fn position(&self, path: &ZnodePath) -> Option<Position> {
        if path.parent().as_ref() != Some(&self.path) {
            return None;
        }
        let (name, child) = self.znode.named_child(path.name())?;
        let ClassifiedChild { kind, position, .. } =
            self.member_index.classify(&self.path, name, child)?;
        (kind == self.kind).then_some(position)
    }

    /// Returns the positions of the contenders in [`WatchEvidence::holders_out_of_turn`].
    pub(crate) fn holders_out_of_turn(&self) -> impl Iterator<Item = Position> {
        let names = self.member_index.evidence.holders_out_of_turn.iter();
        names.filter_map(|name| self.position(&self.path.child(name).ok()?))
    }

    pub(crate) fn holds_out_of_turn(&self, position: &Position) -> bool {
        let evidence = &self.member_index.evidence;
        evidence.holders_out_of_turn.contains(&position.name)
    }

    pub(crate) fn path_of(&self, position: &Position) -> Option<ZnodePath> {
        self.path.child(&position.name).ok()
    }

    pub(crate) fn member(
        &self,
        position: &Position,
        mode: LockMode,
        state: MemberState,
        waits_for: Option<ZnodePath>,
    ) -> Option<Member> {
        let path = self.path_of(position)?;
        let znode = self.znode.child(&position.name)?;

        // A declaration says how members are numbered and named.
        let (identity, is_numbered) = match self.member_index.declared.as_deref() {
            Some(declared) if self.kind.is_declared() => {
                (declared.identity(znode.data()), declared.is_numbered)
            }
            _ => (
                decode_identity(self.kind, path.name(), znode.data()),
                self.kind.is_numbered(),
            ),
        };
        let sequence = is_numbered.then_some(position.sequence);

        Some(Member {
            sequence,
            state,
            waits_for,
            ..member(path, znode, mode, identity)
        })
    }
}

/// The holder of a lock that is one znode.
pub(crate) fn single_holder(path: ZnodePath, znode: &Znode, mode: LockMode) -> Member {
    let identity = decode_identity(MemberKind::Ephemeral, path.name(), znode.data());
    member(path, znode, mode, identity)
}

fn member(path: ZnodePath, znode: &Znode, mode: LockMode, identity: Option<String>) -> Member {
    let stat = znode.stat();
    Member {
        name: path.name().to_owned(),
        mode,
        session: stat.owner(),
        identity,
        created: stat.ctime,
        czxid: stat.czxid,
        version: stat.version,
        state: MemberState::Holding,
        path,
        ..Member::default()
    }
}
