//! A directory and its neighbours, for the rules of recipes. No function here visits all children.

use std::sync::Arc;

use imbl::OrdMap;
use zooscope_protocol::{LockMode, Member, MemberState, ZnodePath};

use super::identity::decode_identity;
use super::{ClassifiedChild, DeclaredRecipe, MemberIndex, MemberKind, Members, Position, classify_child};
use crate::tree::{Name, Tree, Znode};

/// The member indexes of all directories that have one.
pub(crate) type MemberIndexes = OrdMap<ZnodePath, Arc<MemberIndex>>;

/// The waiters of a kazoo semaphore queue in a sibling of its directory, whose name has this suffix.
pub(crate) const INNER_LOCK_SUFFIX: &str = "-__lock__";

pub(crate) fn inner_lock_path(semaphore: &ZnodePath) -> Option<ZnodePath> {
    semaphore.parent()?.child(&format!("{}{INNER_LOCK_SUFFIX}", semaphore.name())).ok()
}

/// The usual suffixes of the lock path of a Curator queue, after the name of the queue.
pub(crate) const LOCK_PATH_SUFFIXES: [&str; 8] =
    ["-locks", "-lock", "_locks", "_lock", ".locks", ".lock", "Locks", "Lock"];

#[derive(Clone, Copy, Debug)]
pub(crate) struct Directory<'a> {
    pub(crate) tree: &'a Tree,
    pub(crate) member_indexes: &'a MemberIndexes,
    pub(crate) path: &'a ZnodePath,
    pub(crate) znode: &'a Znode,
    pub(crate) member_index: Option<&'a MemberIndex>,
}

impl<'a> Directory<'a> {
    pub(crate) fn at(tree: &'a Tree, member_indexes: &'a MemberIndexes, path: &'a ZnodePath) -> Option<Self> {
        let znode = tree.get(path)?;
        let member_index = member_indexes.get(path).map(Arc::as_ref);
        Some(Self { tree, member_indexes, path, znode, member_index })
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

    pub(crate) fn first_member(&self, kind: MemberKind) -> Option<&'a Znode> {
        self.znode.child(&self.members(kind)?.first()?.name)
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

    /// Counts the members and the other children in both subdirectories of a recipe. `None` if one is missing or has only foreign
    /// children, or if both are empty and have further siblings.
    pub(crate) fn parts(&self, parts: [(&str, MemberKind); 2]) -> Option<[(usize, usize); 2]> {
        let [first, second] = parts.map(|(name, kind)| {
            let (path, part) = self.child(name)?;
            let members = self.other(&path)?.member_count(kind);
            let others = part.child_count() - members;
            (members > 0 || others == 0).then_some((members, others))
        });
        let parts = [first?, second?];
        let is_idle = parts.iter().all(|(members, _)| *members == 0);
        (!is_idle || self.znode.child_count() == 2).then_some(parts)
    }

    pub(crate) fn parent_name(&self) -> &'a str {
        self.path.segments().rev().nth(1).unwrap_or_default()
    }

    /// Whether an ancestor has this name.
    pub(crate) fn is_below(&self, name: &str) -> bool {
        self.path.segments().rev().skip(1).any(|segment| segment == name)
    }

    /// Whether all children are of a kind, except those that the recipe creates beside the members.
    pub(crate) fn all_are(&self, kind: MemberKind) -> bool {
        let members = self.member_count(kind);
        members > 0 && members + self.companions(kind) == self.znode.child_count()
    }

    /// The number of children that the recipe creates beside the members.
    fn companions(&self, kind: MemberKind) -> usize {
        let claims = kind.claim_kind().map_or(0, |claims| self.member_count(claims));
        let companion = kind.companion_name().and_then(|name| self.znode.child(name));
        claims + usize::from(companion.is_some_and(|znode| kind.is_companion(znode)))
    }

    /// The number of children that are of none of these kinds, and the name of one of them if [`Self::foreign_names`] finds one.
    pub(crate) fn foreign_children(&self, kinds: &[MemberKind]) -> Option<(usize, Option<&'a str>)> {
        let first = *kinds.first()?;
        if first.allows_subdirectories() {
            return None;
        }
        let members: usize = kinds.iter().map(|kind| self.member_count(*kind)).sum();
        let foreign = self.znode.child_count().checked_sub(members + self.companions(first))?;
        (foreign > 0).then(|| (foreign, self.foreign_names(kinds).next()))
    }

    /// The names of children of other kinds. Samples both ends of the directory and the first member of each other kind.
    pub(crate) fn foreign_names(&self, kinds: &[MemberKind]) -> impl Iterator<Item = &'a str> {
        const MAX_SCANNED: usize = 256;
        let (declared, own) = (self.declared(), kinds.to_vec());
        let is_foreign = move |name: &Name, znode: &Znode| {
            let is_companion = own.iter().any(|kind| kind.companion_name() == Some(&**name));
            let child = classify_child(declared.map(Arc::as_ref), name, znode).map(|child| child.kind);
            let is_claim = child.is_some() && own.iter().any(|kind| kind.claim_kind() == child);
            !is_companion && !is_claim && child.is_none_or(|child| !own.contains(&child))
        };
        let children = self.znode.child_map();
        let ends = children.iter().take(MAX_SCANNED).chain(children.iter().rev().take(MAX_SCANNED));
        let ends = ends.filter(move |(name, child)| is_foreign(name, child.znode())).map(|(name, _)| &**name);
        let others = self.other_members(kinds).filter_map(Members::first);
        ends.chain(others.map(|position| &*position.name))
    }

    /// The numbered contenders of other kinds.
    pub(crate) fn other_members(&self, kinds: &[MemberKind]) -> impl Iterator<Item = &'a Members> {
        let own = kinds.to_vec();
        let all = self.member_index.into_iter().flat_map(|index| &index.members);
        let is_other = move |kind: &MemberKind| !own.contains(kind) && kind.contends() && kind.is_numbered();
        all.filter(move |(kind, _)| is_other(kind)).map(|(_, members)| members)
    }

    /// Finds Curator's `lockPath` of a queue: a sibling with the queue's name plus a common suffix, which contains only item locks.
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
        let (path, znode, member_index) = (directory.path.clone(), directory.znode, directory.member_index?);
        Some(Self { path, znode, members: member_index.members(kind)?, member_index, kind })
    }

    /// The members in another directory of the same tree.
    pub(crate) fn at(directory: &Directory<'a>, path: ZnodePath, kind: MemberKind) -> Option<Self> {
        let member_index: &MemberIndex = directory.member_indexes.get(&path)?;
        let (znode, members) = (directory.tree.get(&path)?, member_index.members(kind)?);
        Some(Self { path, znode, members, member_index, kind })
    }

    /// The position of the child with this path, if it is a member.
    pub(crate) fn position(&self, path: &ZnodePath) -> Option<Position> {
        if path.parent().as_ref() != Some(&self.path) {
            return None;
        }
        let (name, child) = self.znode.child_map().get_key_value(path.name())?;
        let ClassifiedChild { kind, position, .. } = self.member_index.classify(name, child.znode())?;
        (kind == self.kind).then_some(position)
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
        let (path, znode) = (self.path_of(position)?, self.znode.child(&position.name)?);
        // A declaration says how members are numbered and named.
        let (identity, is_numbered) =
            match self.member_index.declared.as_deref().filter(|_| self.kind.is_declared()) {
                Some(declared) => (declared.identity(znode.data()), declared.is_numbered),
                None => (decode_identity(self.kind, path.name(), znode.data()), self.kind.is_numbered()),
            };
        let sequence = is_numbered.then_some(position.sequence);
        Some(Member { sequence, state, waits_for, ..member(path, znode, mode, identity) })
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
