//! The turns at locks that began or ended between the previous revision and this one.

use super::{Revision, ZnodePath};
use crate::learn::{CountedTurn, TurnEvent, TurnOutcome};

impl Revision {
    /// Returns, for each lock, the turns that ended since the previous revision and whose outcome
    /// cannot be read from the znodes.
    pub fn counted_turns(&self) -> impl Iterator<Item = (&ZnodePath, CountedTurn, u32)> {
        self.turn_events().filter_map(|(lock, event)| match *event {
            TurnEvent::Missed { outcome, count } => {
                Some((lock, CountedTurn::Missed(outcome), count))
            }
            TurnEvent::Left {
                outcome: TurnOutcome::GaveUp,
                ..
            } => Some((lock, CountedTurn::SeenGiveUp, 1)),
            _ => None,
        })
    }

    /// Returns the waiters that both acquired and released their lock since the previous revision.
    pub fn brief_holders(&self) -> impl Iterator<Item = &ZnodePath> {
        self.turn_events().filter_map(|(_, event)| match event {
            TurnEvent::Left {
                waiter,
                outcome: TurnOutcome::Acquired,
                ..
            } => Some(&waiter.path),
            _ => None,
        })
    }

    pub(crate) fn turn_events(&self) -> impl Iterator<Item = (&ZnodePath, &TurnEvent)> {
        let locks = self.observations.turns.iter();
        locks.flat_map(|(lock, events)| events.iter().map(move |event| (lock, event)))
    }
}
