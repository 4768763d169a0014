//! The members of a directory: its children, classified by name. Adding or removing one costs O(log n).

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use imbl::OrdSet;
use zooscope_protocol::{LockMode, SessionId};

use crate::tree::{Name, Znode};

mod declared;
mod directory;
mod identity;
mod kind;
mod names;
mod protobuf;
pub(crate) mod sequence;

pub(crate) use declared::invalid_regex;
pub use declared::{DeclarationError, Declarations, DeclaredRecipe};
pub(crate) use directory::{
    Directory, INNER_LOCK_SUFFIX, LOCK_PATH_SUFFIXES, MemberDirectory, MemberIndexes, inner_lock_path,
    single_holder,
};
pub(crate) use identity::{displayable, is_symfony_token};
pub(crate) use kind::{ClassifiedChild, ItemNameShape, MemberKind, Position};
pub(crate) use names::{DEAD_LETTER_PREFIX, DELAY_QUEUE_TIMES, TASKFLOW_CLAIM_SUFFIX, is_uuid};

/// The members of one directory by kind.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct MemberIndex {
    /// The declaration of the directory. A declared directory has an index even if it is empty.
    pub(crate) declared: Option<Arc<DeclaredRecipe>>,
    /// Whether the servers' watches showed that each member watches its predecessor, like the contenders of a lock.
    pub(crate) watches_predecessors: bool,
    pub(crate) members: Vec<(MemberKind, Members)>,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Members {
    pub(crate) ordered: OrdSet<Position>,
    /// Only for kinds with priorities. For others, `ordered` has this order.
    by_sequence: OrdSet<(i32, Name)>,
    /// Only for contenders.
    pub(crate) by_session: OrdSet<(SessionId, Position)>,
    /// Only for locks that can have readers.
    pub(crate) writers: OrdSet<Position>,
    /// The number of readers before the first writer.
    pub(crate) leading_readers: usize,
    pub(crate) persistent_count: usize,
    shape_counts: [usize; 5],
}

impl MemberIndex {
    /// The index of a directory. `None` if it has no members and is not declared.
    pub(crate) fn of(directory: &Znode, declared: Option<&Arc<DeclaredRecipe>>) -> Option<Arc<Self>> {
        let mut index = Self { declared: declared.cloned(), ..Self::default() };
        for (name, child) in directory.child_map() {
            if let Some(child) = classify_child(declared.map(Arc::as_ref), name, child.znode()) {
                index.members_mut(child.kind).update(child, true);
            }
        }
        for (_, members) in &mut index.members {
            members.leading_readers = members.count_readers(None, members.first_writer());
        }
        (!index.is_empty()).then(|| Arc::new(index))
    }

    pub(crate) fn add(&mut self, child: ClassifiedChild) {
        self.members_mut(child.kind).add(child);
    }

    pub(crate) fn remove(&mut self, child: ClassifiedChild) {
        self.members_mut(child.kind).remove(child);
        self.members.retain(|(_, members)| !members.ordered.is_empty());
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty() && self.declared.is_none()
    }

    pub(crate) fn classify(&self, name: &Name, znode: &Znode) -> Option<ClassifiedChild> {
        classify_child(self.declared.as_deref(), name, znode)
    }

    pub(crate) fn members(&self, kind: MemberKind) -> Option<&Members> {
        self.members.iter().find(|(other, _)| *other == kind).map(|(_, members)| members)
    }

    fn members_mut(&mut self, kind: MemberKind) -> &mut Members {
        let index = self.members.binary_search_by_key(&kind, |(other, _)| *other).unwrap_or_else(|index| {
            self.members.insert(index, (kind, Members::default()));
            index
        });
        &mut self.members[index].1
    }
}

/// Classifies a child by the declaration of its directory, or else by its name.
pub(crate) fn classify_child(
    declared: Option<&DeclaredRecipe>,
    name: &Name,
    znode: &Znode,
) -> Option<ClassifiedChild> {
    declared.and_then(|declared| declared.classify(name, znode)).or_else(|| names::classify(name, znode))
}

impl Members {
    pub(crate) fn len(&self) -> usize {
        self.ordered.len()
    }

    pub(crate) fn first(&self) -> Option<&Position> {
        self.ordered.get_min()
    }

    pub(crate) fn predecessor(&self, position: &Position) -> Option<&Position> {
        self.ordered.range(..position.clone()).next_back()
    }

    pub(crate) fn first_writer(&self) -> Option<&Position> {
        self.writers.get_min()
    }

    /// The members of a session, in their order.
    pub(crate) fn owned_by(&self, session: SessionId) -> impl DoubleEndedIterator<Item = &Position> {
        let lower_bound = Position {
            primary: i64::MIN,
            sequence: i32::MIN,
            mode: LockMode::Exclusive,
            name: Name::from(""),
        };
        let range = match session.0.checked_add(1) {
            Some(next) => {
                self.by_session.range((session, lower_bound.clone())..(SessionId(next), lower_bound))
            }
            None => self.by_session.range((session, lower_bound)..),
        };
        range.map(|(_, position)| position)
    }

    pub(crate) fn has_several_sessions(&self) -> bool {
        let first = self.by_session.get_min().map(|(session, _)| session);
        first != self.by_session.get_max().map(|(session, _)| session)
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
        self.by_sequence.range((Excluded(after), Unbounded)).map(|(_, name)| name)
    }

    pub(crate) fn count_of_shape(&self, shape: ItemNameShape) -> usize {
        self.shape_counts[shape as usize]
    }

    fn add(&mut self, child: ClassifiedChild) {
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

    fn remove(&mut self, child: ClassifiedChild) {
        let position = child.position.clone();
        let first = self.first_writer().cloned();
        self.update(child, false);
        if position.mode == LockMode::Read && first.as_ref().is_none_or(|first| position < *first) {
            self.leading_readers = self.leading_readers.saturating_sub(1);
        } else if first.as_ref() == Some(&position) {
            self.leading_readers += self.count_readers(Some(&position), self.first_writer());
        }
    }

    /// Adds a member to all sets and counters, or removes it from them.
    fn update(&mut self, child: ClassifiedChild, add: bool) {
        fn count(counter: &mut usize, add: bool) {
            *counter = if add { counter.saturating_add(1) } else { counter.saturating_sub(1) };
        }
        fn put<T: Ord + Clone>(set: &mut OrdSet<T>, item: T, add: bool) {
            if add {
                set.insert(item);
            } else {
                set.remove(&item);
            }
        }

        let ClassifiedChild { kind, shape, position, session } = child;
        count(&mut self.shape_counts[shape as usize], add);
        if session.is_none() {
            count(&mut self.persistent_count, add);
        }
        if kind.has_priorities() {
            put(&mut self.by_sequence, (position.sequence, position.name.clone()), add);
        }
        if let Some(session) = session.filter(|_| kind.contends()) {
            put(&mut self.by_session, (session, position.clone()), add);
        }
        if position.mode == LockMode::Write {
            put(&mut self.writers, position.clone(), add);
        }
        put(&mut self.ordered, position, add);
    }

    /// Counts the readers between two positions. The cost is amortized: a reader is counted once, when the writer before it leaves.
    fn count_readers(&self, from: Option<&Position>, to: Option<&Position>) -> usize {
        let positions: Box<dyn Iterator<Item = &Position>> = match (from, to) {
            (None, None) if self.first().is_none_or(|first| first.mode != LockMode::Read) => return 0,
            (None, None) => return self.ordered.len(),
            (None, Some(to)) => Box::new(self.ordered.range(..to.clone())),
            (Some(from), None) => Box::new(self.ordered.range(from.clone()..)),
            (Some(from), Some(to)) if from < to => Box::new(self.ordered.range(from.clone()..to.clone())),
            _ => return 0,
        };
        positions.filter(|position| position.mode == LockMode::Read).count()
    }
}
