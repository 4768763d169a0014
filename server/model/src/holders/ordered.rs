//! Locks whose first members hold, sorted by name or number.

use zooscope_protocol::{LockMode, Member, MemberState, ZnodePath};

use super::{Contenders, LockCounts};
use crate::members::{Directory, MemberDirectory, MemberKind, Position};
use crate::saturating_u32;

pub(super) struct OrderedLock<'a> {
    /// One for each kind of members.
    pub(super) directories: Vec<MemberDirectory<'a>>,
    /// `None` if each member's name gives its mode.
    pub(super) mode: Option<LockMode>,
    pub(super) max_holders: usize,
    /// The state of the holders.
    pub(super) state: MemberState,
    pub(super) waits_for: WaitsFor,
}

pub(super) enum WaitsFor {
    Predecessor,
    Znode(Option<ZnodePath>),
}

impl<'a> OrderedLock<'a> {
    pub(super) fn new(directory: &Directory<'a>, kinds: &[MemberKind], max_holders: usize) -> Self {
        let directories = kinds.iter().filter_map(|kind| MemberDirectory::of(directory, *kind)).collect();
        let (state, waits_for) = (MemberState::Holding, WaitsFor::Predecessor);
        Self { directories, mode: None, max_holders, state, waits_for }
    }

    fn len(&self) -> usize {
        self.directories.iter().map(|directory| directory.members.len()).sum()
    }

    fn positions(&self, skip: usize, limit: usize) -> Vec<(&'a Position, &MemberDirectory<'a>)> {
        let end = skip.saturating_add(limit);
        let first = self.directories.iter().flat_map(|directory| {
            directory.members.ordered.iter().take(end).map(move |position| (position, directory))
        });
        let mut positions: Vec<(&Position, &MemberDirectory<'_>)> = first.collect();
        if self.directories.len() > 1 {
            positions.sort_by_key(|(position, _)| *position);
        }
        positions.into_iter().skip(skip).take(limit).collect()
    }

    fn to_member(&self, directory: &MemberDirectory<'_>, position: &Position, holds: bool) -> Option<Member> {
        let mode = self.mode.unwrap_or(position.mode);
        if holds {
            return directory.member(position, mode, self.state, None);
        }
        let waits_for = match &self.waits_for {
            WaitsFor::Znode(path) => path.clone(),
            WaitsFor::Predecessor => {
                let before = self.directories.iter().filter_map(|all| all.members.predecessor(position));
                before.max().and_then(|before| directory.path_of(before))
            }
        };
        directory.member(position, mode, MemberState::Waiting, waits_for)
    }

    fn slice(&self, skip: usize, limit: usize, holds: bool) -> Vec<Member> {
        let positions = self.positions(skip, limit).into_iter();
        positions.filter_map(|(position, directory)| self.to_member(directory, position, holds)).collect()
    }
}

impl Contenders for OrderedLock<'_> {
    fn counts(&self) -> LockCounts {
        let all = self.len();
        let held = all.min(self.max_holders);
        LockCounts { held_by: saturating_u32(held), blocked: saturating_u32(all - held), waiting_since: None }
    }

    fn holders(&self, limit: usize) -> Vec<Member> {
        self.slice(0, limit.min(self.max_holders), true)
    }

    fn waiters(&self, limit: usize) -> Vec<Member> {
        self.slice(self.max_holders, limit, false)
    }

    fn member(&self, path: &ZnodePath) -> Option<Member> {
        let find = |directory| Some((directory, MemberDirectory::position(directory, path)?));
        let (directory, position) = self.directories.iter().find_map(find)?;
        // Either all members hold or only a few, so this is fast.
        let holds = self.max_holders >= self.len()
            || self.positions(0, self.max_holders).iter().any(|(holder, _)| **holder == position);
        self.to_member(directory, &position, holds)
    }
}
