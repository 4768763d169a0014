//! Several locks in one directory. Each contender has the name of its resource before its number,
//! and ignores the other resources.

use std::collections::BTreeMap;

use zooscope_protocol::{LockMode, Member, MemberState, ZnodePath};

use super::{Contenders, LockCounts};
use crate::recognize::members::{MemberDirectory, Position, sequence};
use crate::saturating_u32;

/// The number of contenders that are examined, which limits the work for each change. Later
/// contenders are shown as waiters.
const MAX_SCANNED: usize = 1_000;

/// Returns the *label* of a contender: its name without the number, such as `cart_lock_`. The label
/// is empty if the name contains a unique id or a mode, because those name no resource.
pub(crate) fn label_of(name: &str) -> &str {
    /// The minimum length of a unique id. The last part of a UUID has this many digits, and the id
    /// of a session has more.
    const MIN_ID_LENGTH: usize = 12;

    let label = sequence::split(name).map_or("", |(label, _)| label);
    let has_id = label
        .split(|c: char| !c.is_ascii_hexdigit())
        .any(|digits| digits.len() >= MIN_ID_LENGTH);

    let is_mode = |word: &str| {
        let modes = [
            "r",
            "w",
            "read",
            "write",
            "reader",
            "writer",
            "readlock",
            "writelock",
            "shared",
            "exclusive",
        ];
        modes.iter().any(|mode| mode.eq_ignore_ascii_case(word))
    };
    let has_mode = label.split(|c: char| !c.is_alphanumeric()).any(is_mode);

    if has_id || has_mode { "" } else { label }
}

/// The contenders of a directory that has one lock for each label.
pub(super) struct Resources<'a> {
    directory: MemberDirectory<'a>,
    /// The holders, starting with those that have waiters.
    holders: Vec<&'a Position>,
    /// The predecessor of each waiter.
    predecessors: BTreeMap<&'a Position, &'a Position>,
}

impl<'a> Resources<'a> {
    pub(super) fn new(directory: MemberDirectory<'a>) -> Self {
        let mut holders = Vec::new();
        let mut predecessors = BTreeMap::new();
        let mut last_by_label = BTreeMap::new();

        for position in directory.members.ordered.iter().take(MAX_SCANNED) {
            match last_by_label.insert(label_of(&position.name), position) {
                Some(before) => predecessors.extend([(position, before)]),
                None => holders.push(position),
            }
        }

        // A holder has no waiters if it is also the last contender with its label. Those holders go
        // to the end.
        holders
            .sort_by_cached_key(|holder| last_by_label.get(label_of(&holder.name)) == Some(holder));
        Self {
            directory,
            holders,
            predecessors,
        }
    }

    fn to_member(&self, position: &Position, state: MemberState) -> Option<Member> {
        let waits_for = self
            .predecessors
            .get(position)
            .and_then(|before| self.directory.path_of(before));
        self.directory
            .member(position, LockMode::Exclusive, state, waits_for)
    }
}

impl Contenders for Resources<'_> {
    fn counts(&self) -> LockCounts {
        LockCounts {
            held_by: saturating_u32(self.holders.len()),
            waiter_count: saturating_u32(self.directory.members.len() - self.holders.len()),
            waiting_since: None,
        }
    }

    fn holders(&self, limit: usize) -> Vec<Member> {
        let holders = self.holders.iter().take(limit);
        holders
            .filter_map(|holder| self.to_member(holder, MemberState::Holding))
            .collect()
    }

    fn waiters(&self, limit: usize) -> Vec<Member> {
        let later = self.directory.members.ordered.iter().skip(MAX_SCANNED);
        let waiters = self.predecessors.keys().copied().chain(later).take(limit);
        waiters
            .filter_map(|waiter| self.to_member(waiter, MemberState::Waiting))
            .collect()
    }

    fn member(&self, path: &ZnodePath) -> Option<Member> {
        let position = self.directory.position(path)?;
        let state = match self.holders.contains(&&position) {
            true => MemberState::Holding,
            false => MemberState::Waiting,
        };
        self.to_member(&position, state)
    }
}
