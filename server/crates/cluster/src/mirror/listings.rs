//! Decides when a directory must be listed: when its stat counts changes of children for which no event has arrived.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use zooscope_model::{Tree, Znode};
use zooscope_protocol::{Stat, ZnodePath, Zxid};

/// The time for the watch task to receive the events that the server sent before a stat.
pub(super) const EVENT_DELAY: Duration = Duration::from_millis(25);

/// Counts the events about created and deleted children of each directory, by the last transaction that was known before them.
#[derive(Debug, Default)]
pub(super) struct ChildEvents(Mutex<HashMap<ZnodePath, BTreeMap<Zxid, i32>>>);

impl ChildEvents {
    pub(super) fn record(&self, directory: ZnodePath, previous_zxid: Zxid) {
        let mut events = self.0.lock();
        let count = events
            .entry(directory)
            .or_default()
            .entry(previous_zxid)
            .or_default();
        *count = count.wrapping_add(1);
    }

    fn has_any(&self, directory: &ZnodePath) -> bool {
        self.0.lock().contains_key(directory)
    }

    /// Removes the events up to a stat with the pzxid `to`, and counts those after the stat with `from`. The server sends an event
    /// before any reply that reflects the change, so a stat includes exactly the events whose previous zxid is below its pzxid.
    fn take(&self, directory: &ZnodePath, from: Zxid, to: Zxid) -> i32 {
        let mut all = self.0.lock();
        let Some(mut events) = all.remove(directory) else {
            return 0;
        };

        let later = events.split_off(&to);
        if !later.is_empty() {
            all.insert(directory.clone(), later);
        }

        events
            .range(from..)
            .fold(0, |sum, (_, count)| sum.wrapping_add(*count))
    }

    /// Counts like [`Self::take`], without removing anything.
    fn count(&self, directory: &ZnodePath, from: Zxid, to: Zxid) -> i32 {
        let all = self.0.lock();
        let events = all
            .get(directory)
            .into_iter()
            .flat_map(|events| events.range(from..));
        events
            .take_while(|(zxid, _)| **zxid < to)
            .fold(0, |sum, (_, count)| sum.wrapping_add(*count))
    }

    pub(super) fn forget(&self, directory: &ZnodePath) {
        self.0.lock().remove(directory);
    }
}

/// The directories whose children may differ from the mirror's.
#[derive(Debug, Default)]
pub(super) struct Listings {
    unverified: HashMap<ZnodePath, ChildChanges>,
    /// The directories to list, by the time from which they may be listed.
    due: BTreeSet<(Instant, ZnodePath)>,
    reasons: HashMap<ZnodePath, Reason>,
    /// Keeps large directories within the read budget.
    not_before: HashMap<ZnodePath, Instant>,
}

/// Why a directory is listed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Reason {
    pub(super) needs_watch: bool,
    /// The number of creations and deletions of children without an event.
    pub(super) missed_changes: usize,
}

/// The stats of a directory before and after changes of its children.
#[derive(Debug, Clone, Copy)]
struct ChildChanges {
    before: Stat,
    after: Stat,
    read_at: Instant,
}

impl Listings {
    /// Takes note of a new stat. `before` is `None` if the directory's children were unknown.
    pub(super) fn observe(
        &mut self,
        events: &ChildEvents,
        path: &ZnodePath,
        before: Option<Stat>,
        after: Stat,
    ) {
        // The counts of an earlier directory with this name say nothing about this one.
        let is_earlier = |changes: &ChildChanges| changes.after.czxid != after.czxid;
        if self.unverified.get(path).is_some_and(is_earlier) {
            self.unverified.remove(path);
        }

        let before = before.unwrap_or_default();
        if before.cversion != after.cversion || events.has_any(path) {
            let changes = ChildChanges {
                before,
                after,
                read_at: Instant::now(),
            };
            self.unverified.entry(path.clone()).or_insert(changes);
        }
    }

    /// Compares the stats with the events, and requests a listing where they differ.
    pub(super) fn verify(&mut self, events: &ChildEvents, tree: &Tree, now: Instant) {
        let is_ready =
            |_: &ZnodePath, changes: &mut ChildChanges| changes.read_at + EVENT_DELAY <= now;
        let ready: Vec<_> = self.unverified.extract_if(is_ready).collect();

        for (path, ChildChanges { before, after, .. }) in ready {
            let Some(current) = tree
                .get(&path)
                .filter(|znode| znode.readable())
                .map(|znode| *znode.stat())
            else {
                continue;
            };

            let reported = events.take(&path, before.pzxid, after.pzxid);
            let missed_changes = after
                .cversion
                .wrapping_sub(before.cversion)
                .abs_diff(reported) as usize;
            if missed_changes > 0 || current.czxid != after.czxid {
                self.request(
                    path.clone(),
                    Reason {
                        missed_changes,
                        needs_watch: false,
                    },
                    now,
                );
            }

            if current.pzxid != after.pzxid {
                self.observe(events, &path, Some(after), current);
            }
        }
    }

    /// Whether a directory with this stat may have children that neither an event nor a listing has shown yet.
    pub(super) fn may_miss_children(
        &self,
        events: &ChildEvents,
        path: &ZnodePath,
        stat: &Stat,
    ) -> bool {
        let lacks_events = |ChildChanges { before, .. }: &ChildChanges| {
            events.count(path, before.pzxid, stat.pzxid)
                != stat.cversion.wrapping_sub(before.cversion)
        };
        self.reasons
            .get(path)
            .is_some_and(|reason| reason.missed_changes > 0)
            || self.unverified.get(path).is_some_and(lacks_events)
    }

    pub(super) fn request(&mut self, path: ZnodePath, reason: Reason, now: Instant) {
        if let Some(known) = self.reasons.get_mut(&path) {
            known.needs_watch |= reason.needs_watch;
            known.missed_changes = known.missed_changes.saturating_add(reason.missed_changes);
            return;
        }

        let at = self.not_before.remove(&path).map_or(now, |at| at.max(now));
        self.due.insert((at, path.clone()));
        self.reasons.insert(path, reason);
    }

    /// Removes up to `limit` directories that are due, the longest waiting first.
    pub(super) fn take_due(&mut self, limit: usize, now: Instant) -> Vec<(ZnodePath, Reason)> {
        let mut taken = Vec::new();
        while taken.len() < limit && self.first_due().is_some_and(|at| at <= now) {
            let first = self.due.pop_first();
            taken.extend(first.and_then(|(_, path)| self.reasons.remove_entry(&path)));
        }
        taken
    }

    pub(super) fn first_due(&self) -> Option<Instant> {
        self.due.first().map(|(at, _)| *at)
    }

    /// Delays the next listing of a directory.
    pub(super) fn pause(&mut self, path: ZnodePath, pause: Duration, now: Instant) {
        if pause > EVENT_DELAY {
            self.not_before.retain(|_, at| *at > now);
            self.not_before.insert(path, now + pause);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.unverified.is_empty() && self.due.is_empty()
    }
}

/// The children that only a listing or only the mirror has.
pub(super) fn different_children(
    path: &ZnodePath,
    directory: &Znode,
    listed: &BTreeSet<&str>,
) -> Vec<ZnodePath> {
    let names = listed.iter().copied();
    let created = names.filter(|name| directory.child(name).is_none());
    let mirrored = directory.children().map(|(name, _)| name);
    let deleted = mirrored.filter(|name| !listed.contains(name));

    let different = created.chain(deleted);
    different.filter_map(|name| path.child(name).ok()).collect()
}

#[cfg(test)]
mod tests {
    use zooscope_model::Record;

    use super::*;

    fn directory() -> ZnodePath {
        ZnodePath::parse("/d").unwrap()
    }

    /// Whether the directory is listed after its stat has counted two more changes, from zxid 10 to 20.
    fn is_listed(previous_zxids: &[i64]) -> bool {
        let stat = |cversion, pzxid| Stat {
            cversion,
            pzxid: Zxid(pzxid),
            ..Stat::default()
        };

        let mut tree = Tree::default();
        tree.put(
            &directory(),
            Record {
                stat: stat(7, 20),
                ..Record::default()
            },
        );

        let events = ChildEvents::default();
        previous_zxids
            .iter()
            .for_each(|zxid| events.record(directory(), Zxid(*zxid)));

        let mut listings = Listings::default();
        listings.observe(&events, &directory(), Some(stat(5, 10)), stat(7, 20));
        let later = Instant::now() + EVENT_DELAY;
        listings.verify(&events, &tree, later);
        !listings.take_due(1, later).is_empty()
    }

    #[test]
    fn directory_is_listed_only_if_events_are_missing() {
        assert!(!is_listed(&[10, 19]));
        assert!(!is_listed(&[9, 10, 10, 20]));
        assert!(is_listed(&[]));
        assert!(
            is_listed(&[9, 10]),
            "the older stat includes the first event"
        );

        assert!(
            is_listed(&[10, 20]),
            "the newer stat does not include the second event"
        );
    }

    #[test]
    fn large_directory_waits_for_its_next_listing() {
        let mut listings = Listings::default();
        let now = Instant::now();
        let second = Duration::from_secs(1);
        listings.pause(directory(), second, now);
        listings.request(
            directory(),
            Reason {
                missed_changes: 2,
                needs_watch: false,
            },
            now,
        );

        listings.request(
            directory(),
            Reason {
                missed_changes: 0,
                needs_watch: true,
            },
            now,
        );

        assert_eq!(listings.take_due(9, now), []);
        assert_eq!(
            listings.take_due(9, now + second),
            [(
                directory(),
                Reason {
                    missed_changes: 2,
                    needs_watch: true
                }
            )]
        );
        assert!(listings.is_empty());
    }
}
