//! Decides in which order addresses are looked up. Sessions with the same address share one
//! look-up, and there is a pause between two look-ups of the same address.

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use zooscope_protocol::SessionId;

/// The pause between two look-ups of the same address.
pub(super) const REST: Duration = Duration::from_secs(10);
const MAX_ADDRESSES: usize = 20_000;

/// One look-up of an address.
#[derive(Debug)]
pub(super) struct Lookup {
    pub(super) address: IpAddr,
    /// The sessions that wait for this look-up. They were all seen before it started, so its answer
    /// is not older than their znodes.
    pub(super) sessions: BTreeSet<SessionId>,
    pub(super) started: Instant,
}

#[derive(Debug, Default)]
pub(super) struct Schedule {
    /// The sessions that wait for each address. An address has an entry while it is queued, being
    /// looked up, or pausing after a look-up.
    waiting: HashMap<IpAddr, BTreeSet<SessionId>>,
    queue: VecDeque<IpAddr>,
    /// The addresses that pause after a look-up, each with the end of its pause.
    resting: VecDeque<(Instant, IpAddr)>,
}

impl Schedule {
    pub(super) fn add(&mut self, address: IpAddr, session: SessionId) {
        let has_room = self.waiting.len() < MAX_ADDRESSES;

        match self.waiting.entry(address) {
            Entry::Occupied(mut sessions) => {
                sessions.get_mut().insert(session);
            }
            Entry::Vacant(entry) if has_room => {
                entry.insert(BTreeSet::from([session]));
                self.queue.push_back(address);
            }
            Entry::Vacant(_) => {}
        }
    }

    pub(super) fn remove(&mut self, address: IpAddr, session: SessionId) {
        if let Some(sessions) = self.waiting.get_mut(&address) {
            sessions.remove(&session);
        }
    }

    pub(super) fn has_backlog(&self) -> bool {
        self.queue.len() > 1
    }

    /// Moves queued addresses to the front, the lowest rank first. The others keep their order.
    pub(super) fn prefer(&mut self, ranks: &HashMap<IpAddr, usize>) {
        let rank = |address: &IpAddr| ranks.get(address).copied().unwrap_or(usize::MAX);
        self.queue.make_contiguous().sort_by_cached_key(rank);
    }

    /// Starts the next look-up, if one is due. The caller must [finish](Self::finish) it.
    pub(super) fn start(&mut self, now: Instant) -> Option<Lookup> {
        while let Some((_, address)) = self.resting.pop_front_if(|(end, _)| *end <= now) {
            self.queue.push_back(address);
        }

        while let Some(address) = self.queue.pop_front() {
            let waiting = self.waiting.get_mut(&address).map(std::mem::take);
            if let Some(sessions) = waiting.filter(|sessions| !sessions.is_empty()) {
                return Some(Lookup {
                    address,
                    sessions,
                    started: now,
                });
            }
            self.waiting.remove(&address);
        }
        None
    }

    /// Finishes a look-up. The sessions that are still in `lookup` get another look-up after the
    /// pause.
    pub(super) fn finish(&mut self, lookup: Lookup) {
        if let Some(waiting) = self.waiting.get_mut(&lookup.address) {
            waiting.extend(lookup.sessions);
            self.resting
                .push_back((lookup.started + REST, lookup.address));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(number: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, number])
    }

    #[test]
    fn address_is_asked_once_and_then_rests() {
        let now = Instant::now();
        let mut schedule = Schedule::default();
        schedule.add(address(1), SessionId(1));
        schedule.add(address(1), SessionId(2));

        let mut lookup = schedule.start(now).unwrap();
        assert_eq!(std::mem::take(&mut lookup.sessions).len(), 2);
        schedule.add(address(1), SessionId(3));
        schedule.finish(lookup);
        assert!(schedule.start(now).is_none());

        let mut lookup = schedule.start(now + REST).unwrap();
        assert_eq!(std::mem::take(&mut lookup.sessions), [SessionId(3)].into());
        schedule.finish(lookup);
        assert!(schedule.start(now + REST * 2).is_none());
        assert!(schedule.waiting.is_empty());
    }
}
