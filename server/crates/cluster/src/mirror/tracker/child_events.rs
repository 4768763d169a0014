//! Tells whether events account for all changes of children that a directory's stat has counted.
//!
//! The server sends an event before any reply that reflects the change. So a stat includes exactly the events that arrived while the
//! last known zxid was below its `pzxid`.

use std::collections::{BTreeMap, HashMap};

use zooscope_model::has_unique_name;
use zooscope_protocol::{EventKind, Stat, ZnodePath, Zxid};

use crate::zookeeper::ZnodeEvent;

/// The events about created and deleted children that no stat of their directory has included yet.
#[derive(Debug, Default)]
pub(super) struct ChildEvents(HashMap<ZnodePath, DirectoryEvents>);

/// The zxids are the last known ones before the events.
#[derive(Debug, Default)]
struct DirectoryEvents {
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
            // A new directory counts from zero. Events of an earlier one would make up for changes that have sent none.
            self.forget(&event.path);
        } else if has_unique_name(&event.path) {
            events
                .deleted_members
                .insert(event.path.clone(), event.previous_zxid);
        }
    }

    /// Uses up the events until `after`. Returns the members that were deleted since `before`, or `None` if an event is missing.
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
        (reported == after.cversion.wrapping_sub(before.cversion)).then_some(deleted)
    }

    pub(super) fn forget(&mut self, directory: &ZnodePath) {
        self.0.remove(directory);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The stat has counted two more changes, from zxid 10 to 20.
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
