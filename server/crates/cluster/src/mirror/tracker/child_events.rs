//! Checks whether an event has arrived for every change of children that a directory's stat counts.
//! If so, the events show exactly which children the directory has, and it need not be listed.
//!
//! Events before ZooKeeper 3.9 have no zxid, so each event is dated by the last zxid that the
//! session had seen when the event arrived. The server sends an event before any reply that
//! reflects the change. So a stat includes exactly those events that are dated before the stat's
//! `pzxid`.

use std::collections::{BTreeMap, HashMap};

use zooscope_model::has_unique_name;
use zooscope_protocol::{EventKind, Stat, ZnodePath, Zxid};

use crate::zookeeper::ZnodeEvent;

/// The events about created and deleted children that no stat of their directory has included yet.
#[derive(Debug, Default)]
pub(super) struct ChildEvents(HashMap<ZnodePath, DirectoryEvents>);

/// The child events of one directory. Each event is dated by the last zxid that the session had
/// seen when the event arrived.
#[derive(Debug, Default)]
struct DirectoryEvents {
    /// The number of creations and deletions for each such zxid.
    counts: BTreeMap<Zxid, i32>,
    deleted_members: BTreeMap<ZnodePath, Zxid>,
}

impl ChildEvents {
    pub(super) fn record(&mut self, directory: ZnodePath, event: &ZnodeEvent) {
        let events = self.0.entry(directory).or_default();
        let count = events.counts.entry(event.previous_zxid).or_default();
        *count = count.wrapping_add(1);

        if event.kind == EventKind::Created {
            events.deleted_members.remove(&event.path);
            // The created znode may replace a directory of the same name. Forget the events of that
            // directory, or they would be counted in place of changes that have sent no event.
            self.forget(&event.path);
        } else if has_unique_name(&event.path) {
            events
                .deleted_members
                .insert(event.path.clone(), event.previous_zxid);
        }
    }

    /// Checks that an event has arrived for each change of children between the stats `before` and
    /// `after`. Returns the members that were deleted in between, or `None` if an event is missing.
    /// In both cases, the events up to `after` are consumed.
    pub(super) fn explain(
        &mut self,
        directory: &ZnodePath,
        before: &Stat,
        after: &Stat,
    ) -> Option<Vec<ZnodePath>> {
        let mut events = self.0.remove(directory).unwrap_or_default();

        let counts = events.counts.extract_if(..after.pzxid, |_, _| true);
        let reported = counts
            .filter(|(zxid, _)| *zxid >= before.pzxid)
            .fold(0_i32, |sum, (_, count)| sum.wrapping_add(count));

        let deleted = events
            .deleted_members
            .extract_if(.., |_, zxid| *zxid < after.pzxid);
        let deleted = deleted
            .filter(|(_, zxid)| *zxid >= before.pzxid)
            .map(|(path, _)| path)
            .collect();

        if !events.counts.is_empty() {
            self.0.insert(directory.clone(), events);
        }

        // `cversion` counts every creation and deletion of a child.
        (reported == after.cversion.wrapping_sub(before.cversion)).then_some(deleted)
    }

    pub(super) fn forget(&mut self, directory: &ZnodePath) {
        self.0.remove(directory);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether events with these previous zxids account for two changes of children between
    /// the zxids 10 and 20.
    fn is_explained(previous_zxids: &[i64]) -> bool {
        let directory = ZnodePath::root();
        let mut events = ChildEvents::default();
        for zxid in previous_zxids {
            let event = ZnodeEvent {
                kind: EventKind::Created,
                path: directory.child("a").unwrap(),
                zxid: None,
                previous_zxid: Zxid(*zxid),
            };
            events.record(directory.clone(), &event);
        }

        let stat = |cversion, pzxid| Stat {
            cversion,
            pzxid: Zxid(pzxid),
            ..Stat::default()
        };
        events
            .explain(&directory, &stat(5, 10), &stat(7, 20))
            .is_some()
    }

    #[test]
    fn only_the_events_between_two_stats_count() {
        assert!(is_explained(&[10, 19]));
        assert!(is_explained(&[9, 10, 10, 20]));
        assert!(!is_explained(&[]));
        assert!(!is_explained(&[9, 10]), "the older stat includes the first");
        assert!(!is_explained(&[10, 20]), "the newer one lacks the second");
    }
}
