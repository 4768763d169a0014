//! Tracks the directories that wait for a listing. A large directory pauses between two listings,
//! to stay within the read budget.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use tokio::time::Instant;
use zooscope_protocol::ZnodePath;

#[derive(Debug, Default)]
pub(super) struct Listings {
    waiting: HashMap<ZnodePath, PendingListing>,
    by_time: BTreeSet<(Instant, ZnodePath)>,
    paused_until: HashMap<ZnodePath, Instant>,
    /// For the changes that must wait for a pause, this maps the end of the pause to the time at
    /// which the oldest of them was noticed.
    delays: BTreeMap<Instant, Instant>,
}

#[derive(Debug)]
pub(super) struct PendingListing {
    /// When the directory's change was noticed. For a paused directory, this is the end of the
    /// pause.
    pub(super) since: Instant,
    /// The members that could not be applied, and must be read again after the listing.
    pub(super) postponed: BTreeSet<ZnodePath>,
    /// The descendants that could not be stored because their parent was not in the tree. They are
    /// marked as dirty again after the listing.
    pub(super) orphans: BTreeSet<ZnodePath>,
}

impl Listings {
    /// Schedules a listing for a change that was noticed at `since`, and returns the directory's
    /// entry. If the directory is paused, the listing becomes due at the end of the pause.
    pub(super) fn request(
        &mut self,
        directory: &ZnodePath,
        mut since: Instant,
    ) -> &mut PendingListing {
        if let Some(end) = self.paused_until.get(directory).filter(|end| **end > since) {
            let noticed = self.delays.entry(*end).or_insert(since);
            *noticed = since.min(*noticed);
            since = *end;
        }

        let pending = self
            .waiting
            .entry(directory.clone())
            .or_insert(PendingListing {
                since,
                postponed: BTreeSet::new(),
                orphans: BTreeSet::new(),
            });
        self.by_time.remove(&(pending.since, directory.clone()));
        pending.since = pending.since.min(since);
        self.by_time.insert((pending.since, directory.clone()));
        pending
    }

    pub(super) fn contains(&self, directory: &ZnodePath) -> bool {
        self.waiting.contains_key(directory)
    }

    /// Returns the time at which the first listing is due. That time is in the future if all
    /// waiting directories are paused.
    pub(super) fn oldest(&self) -> Option<Instant> {
        self.by_time.first().map(|(since, _)| *since)
    }

    pub(super) fn take_due(&mut self, now: Instant) -> Option<(ZnodePath, PendingListing)> {
        self.oldest().filter(|since| *since <= now)?;
        let (_, directory) = self.by_time.pop_first()?;
        self.waiting.remove_entry(&directory)
    }

    pub(super) fn pause(&mut self, directory: ZnodePath, until: Instant) {
        self.paused_until.insert(directory, until);
    }

    /// Ends the pauses of the directories that a caller is waiting for, so that their pending
    /// listings are due now.
    pub(super) fn end_pauses(&mut self, now: Instant, is_urgent: impl Fn(&ZnodePath) -> bool) {
        let ended: Vec<_> = self
            .paused_until
            .extract_if(|directory, _| is_urgent(directory))
            .collect();
        for (directory, end) in ended {
            if self.contains(&directory) {
                self.request(&directory, now.min(end));
            }
        }
    }

    /// Among the changes that had to wait for the pause of a large directory, returns when the
    /// oldest was noticed. Pauses that ended before `oldest` are ignored, because their listings
    /// are done.
    pub(super) fn oldest_delayed(&self, oldest: Instant) -> Option<Instant> {
        self.delays
            .range(oldest..)
            .map(|(_, noticed)| *noticed)
            .min()
    }

    pub(super) fn forget_pauses_before(&mut self, time: Instant) {
        self.paused_until.retain(|_, end| *end >= time);
        self.delays.retain(|end, _| *end >= time);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn paused_directory_waits_and_keeps_its_age() {
        let mut listings = Listings::default();
        let directory = ZnodePath::root();
        let now = Instant::now();
        let end = now + Duration::from_secs(1);
        listings.pause(directory.clone(), end);
        listings.request(&directory, now);

        assert!(listings.take_due(now).is_none());
        assert_eq!(listings.oldest(), Some(end));
        assert_eq!(listings.oldest_delayed(end), Some(now));

        listings.end_pauses(now, |_| true);
        assert!(listings.take_due(now).is_some());
    }
}
