//! A group in which each process registers with a name of its own choice. Those names may be
//! classified as different [`MemberKind`]s, so this module merges the members of all these kinds.

use zooscope_protocol::{LockMode, Member, MemberState, ZnodePath};

use super::{Contenders, LockCounts, OrderedLock};
use crate::recognize::members::{Directory, MemberKind};
use crate::saturating_u32;

pub(super) struct Registrations<'a>(Vec<OrderedLock<'a>>);

impl<'a> Registrations<'a> {
    pub(super) fn of(directory: &Directory<'a>) -> Self {
        let members = |kind| OrderedLock {
            mode: Some(LockMode::Lease),
            state: MemberState::Present,
            ..OrderedLock::new(directory, kind, usize::MAX)
        };
        Self(MemberKind::REGISTRATIONS.into_iter().map(members).collect())
    }
}

impl Contenders for Registrations<'_> {
    fn counts(&self) -> LockCounts {
        LockCounts {
            held_by: saturating_u32(self.0.iter().map(OrderedLock::len).sum()),
            ..LockCounts::default()
        }
    }

    fn holders(&self, limit: usize) -> Vec<Member> {
        let mut members: Vec<Member> = self.0.iter().flat_map(|kind| kind.holders(limit)).collect();
        members.sort_by(Member::order);
        members.truncate(limit);
        members
    }

    fn waiters(&self, _: usize) -> Vec<Member> {
        Vec::new()
    }

    fn member(&self, path: &ZnodePath) -> Option<Member> {
        self.0.iter().find_map(|kind| kind.member(path))
    }
}
