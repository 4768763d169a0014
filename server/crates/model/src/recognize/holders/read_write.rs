//! Finds the holders of read/write locks: the readers before the first writer, or else that writer
//! alone. A contender can also hold *out of turn*, although an earlier contender should block it.
//! An example is a Curator writer that also takes the read lock.

use std::collections::BTreeSet;

use zooscope_protocol::{LockMode, Member, MemberState, ZnodePath};

use super::{Contenders, LockCounts, ReaderRule};
use crate::recognize::members::{MemberDirectory, Position};
use crate::saturating_u32;

pub(super) struct ReadWrite<'a> {
    pub(super) directory: MemberDirectory<'a>,
    pub(super) readers: ReaderRule,
}

/// Whether one contender keeps another from holding, by their order and their modes.
pub(crate) fn blocks(blocker: &Member, contender: &Member) -> bool {
    let are_readers = blocker.mode == LockMode::Read && contender.mode == LockMode::Read;
    blocker.order(contender).is_lt() && !are_readers
}

impl<'a> ReadWrite<'a> {
    /// The first writer, if no reader is before it.
    fn holding_writer(&self) -> Option<&'a Position> {
        let members = self.directory.members;
        members
            .first_writer()
            .filter(|writer| members.first() == Some(writer))
    }

    /// Returns the readers that hold together with a writer of the same session (a downgrade),
    /// which only Curator allows. From 5.5 on, such a reader repeats the writer's number. In
    /// earlier versions it gets a new number, so it looks just like a waiting reader of another
    /// thread.
    fn downgraded(&self) -> Vec<&'a Position> {
        if self.readers != ReaderRule::Curator {
            return Vec::new();
        }
        let Some(writer) = self.holding_writer() else {
            return Vec::new();
        };

        let session = self
            .directory
            .znode
            .child(&writer.name)
            .and_then(|znode| znode.stat().owner());
        let own = session
            .into_iter()
            .flat_map(|session| self.directory.members.owned_by(session));

        // A reader with the writer's own number is a downgrade even if the owners are unknown.
        let next = self
            .directory
            .members
            .ordered
            .range(writer.clone()..)
            .nth(1);
        let same_number = next.filter(|next| next.sequence == writer.sequence);

        same_number
            .into_iter()
            .chain(own)
            .filter(|position| position.mode == LockMode::Read)
            .collect()
    }

    /// Whether this reader is one of [`Self::downgraded`], without building that list.
    fn is_downgraded(&self, reader: &Position) -> bool {
        let may_downgrade = self.readers == ReaderRule::Curator && reader.mode == LockMode::Read;
        let owner = |position: &Position| {
            let znode = self.directory.znode.child(&position.name)?;
            znode.stat().owner()
        };

        self.holding_writer().is_some_and(|writer| {
            let has_same_owner = || owner(writer).is_some() && owner(writer) == owner(reader);
            may_downgrade && (reader.sequence == writer.sequence || has_same_owner())
        })
    }

    /// Whether a contender holds by its position alone: a reader with no writer before it, or a
    /// writer that is first.
    fn has_turn(&self, position: &Position) -> bool {
        let members = self.directory.members;
        match position.mode {
            LockMode::Read => members
                .first_writer()
                .is_none_or(|writer| position < writer),
            _ => members.first() == Some(position),
        }
    }

    /// Returns the contenders that hold although an earlier contender should block them, in their
    /// order.
    fn out_of_turn(&self) -> BTreeSet<Position> {
        let downgraded = self.downgraded().into_iter().cloned();
        let all = downgraded.chain(self.directory.holders_out_of_turn());
        all.filter(|position| !self.has_turn(position)).collect()
    }

    /// Whether a contender holds the lock. This must take only logarithmic time, because a timeline
    /// asks it for each of thousands of contenders.
    fn holds(&self, position: &Position) -> bool {
        self.has_turn(position)
            || self.directory.holds_out_of_turn(position)
            || self.is_downgraded(position)
    }

    fn to_member(&self, position: &Position) -> Option<Member> {
        let members = self.directory.members;
        if self.holds(position) {
            return self
                .directory
                .member(position, position.mode, MemberState::Holding, None);
        }

        let watched = match (position.mode, self.readers) {
            (LockMode::Read, ReaderRule::Nearest) => {
                members.writers.range(..position.clone()).next_back()
            }
            (LockMode::Read, ReaderRule::Curator) => members.first_writer(),
            _ => members.predecessor(position),
        };
        let watched = watched.and_then(|position| self.directory.path_of(position));
        self.directory
            .member(position, position.mode, MemberState::Waiting, watched)
    }
}

impl Contenders for ReadWrite<'_> {
    fn counts(&self) -> LockCounts {
        let in_turn = match self.holding_writer() {
            Some(_) => 1,
            None => self.directory.members.leading_readers,
        };
        let held = in_turn + self.out_of_turn().len();
        let blocked = self.directory.members.len().saturating_sub(held);

        LockCounts {
            held_by: saturating_u32(held),
            waiter_count: saturating_u32(blocked),
            waiting_since: None,
        }
    }

    fn holders(&self, limit: usize) -> Vec<Member> {
        let members = self.directory.members;
        let out_of_turn = self.out_of_turn();
        let readers = members.ordered.iter().take(members.leading_readers);

        let holders = self
            .holding_writer()
            .into_iter()
            .chain(readers)
            .chain(&out_of_turn);

        holders
            .take(limit)
            .filter_map(|position| self.to_member(position))
            .collect()
    }

    fn waiters(&self, limit: usize) -> Vec<Member> {
        // Only the first writer and the members after it can wait.
        let Some(writer) = self.directory.members.first_writer() else {
            return Vec::new();
        };

        let waiting = self.directory.members.ordered.range(writer.clone()..);
        let waiting = waiting.filter(|position| !self.holds(position)).take(limit);
        waiting
            .filter_map(|position| self.to_member(position))
            .collect()
    }

    fn member(&self, path: &ZnodePath) -> Option<Member> {
        self.to_member(&self.directory.position(path)?)
    }
}
