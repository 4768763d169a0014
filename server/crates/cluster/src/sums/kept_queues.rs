//! Decides which queues keep their series in Prometheus, also while they are empty or deleted, and
//! holds their counters. Both come from the sums, so they do not depend on who scrapes when.

use std::cmp::Reverse;
use std::collections::HashMap;

use zooscope_model::sums::QueueSums;
use zooscope_protocol::{Timestamp, ZnodePath};

use super::levels::HOUR_MS;
use super::queue_counters::QueueCounters;
use super::queues::QueueColumn;

const MAX_QUEUES: usize = 1_000;
pub(super) const MIN_STAY_MS: i64 = 24 * HOUR_MS;

/// Each queue gets a place while there is room, and keeps it until a day after the console last
/// followed it. Without room, a queue with items replaces one that has been empty for a day.
#[derive(Debug, Default)]
pub(super) struct KeptQueues(HashMap<ZnodePath, Place>);

#[derive(Debug)]
struct Place {
    followed_at: Timestamp,
    /// When the queue last had items, or got its place.
    used_at: Timestamp,
    counters: QueueCounters,
}

impl KeptQueues {
    /// Continues after a restart. `queues` has the time at which each queue was last followed, and
    /// its first entries get the places.
    pub(super) fn restore(queues: Vec<(ZnodePath, Timestamp)>) -> Self {
        let queues = queues.into_iter().take(MAX_QUEUES);
        Self(queues.map(|(path, at)| (path, Place::new(at))).collect())
    }

    /// Notes the queues of one column, each with its greatest depth.
    pub(super) fn add<'a>(
        &mut self,
        queues: impl IntoIterator<Item = (&'a ZnodePath, u32)>,
        at: Timestamp,
    ) {
        let mut newcomers = Vec::new();
        for (path, depth) in queues {
            match self.0.get_mut(path) {
                Some(place) if depth > 0 => (place.followed_at, place.used_at) = (at, at),
                Some(place) => place.followed_at = at,
                None => newcomers.push((path, depth)),
            }
        }

        if !newcomers.is_empty() {
            self.admit(newcomers, at);
        }
    }

    /// Notes which counters a queue has, from the sums of its newest column.
    pub(super) fn follow<C: Ord>(&mut self, path: &ZnodePath, sums: &QueueSums<C>) {
        if let Some(place) = self.0.get_mut(path) {
            place.counters.follow(sums);
        }
    }

    /// Adds a settled column to the counters.
    pub(super) fn count(&mut self, column: &QueueColumn) {
        for (path, sums) in &column.queues {
            if let Some(place) = self.0.get_mut(path) {
                place.counters.add(sums);
            }
        }
    }

    pub(super) fn counters(&self, now: Timestamp) -> Vec<(ZnodePath, QueueCounters)> {
        let kept = self.0.iter().filter(|(_, place)| !place.has_expired(now));
        Vec::from_iter(kept.map(|(path, place)| (path.clone(), place.counters.clone())))
    }

    fn admit(&mut self, mut newcomers: Vec<(&ZnodePath, u32)>, at: Timestamp) {
        self.0.retain(|_, place| !place.has_expired(at));
        let unused = self.0.iter().filter(|(_, place)| place.is_unused(at));
        let mut unused = Vec::from_iter(unused.map(|(path, _)| path.clone()));
        if self.0.len() == MAX_QUEUES && unused.is_empty() {
            return;
        }

        newcomers.sort_unstable_by_key(|&(path, depth)| (Reverse(depth), path));
        for (path, depth) in newcomers {
            if self.0.len() == MAX_QUEUES {
                let Some(replaced) = unused.pop().filter(|_| depth > 0) else {
                    return;
                };
                self.0.remove(&replaced);
            }
            self.0.insert(path.clone(), Place::new(at));
        }
    }
}

impl Place {
    fn new(at: Timestamp) -> Self {
        Self {
            followed_at: at,
            used_at: at,
            counters: QueueCounters::default(),
        }
    }

    fn has_expired(&self, now: Timestamp) -> bool {
        self.followed_at.millis_until(now) > MIN_STAY_MS.cast_unsigned()
    }

    fn is_unused(&self, now: Timestamp) -> bool {
        self.used_at.millis_until(now) > MIN_STAY_MS.cast_unsigned()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use zooscope_host::clock::Clock;
    use zooscope_host::retention::RetentionClock;
    use zooscope_model::{Record, Revision, Tree};
    use zooscope_protocol::{ClusterInfo, ClusterStatus};

    use super::*;
    use crate::options::Options;
    use crate::sums::Sums;

    impl KeptQueues {
        fn paths(&self, now: Timestamp) -> Vec<ZnodePath> {
            Vec::from_iter(self.counters(now).into_iter().map(|(path, _)| path))
        }
    }

    fn queue(number: usize) -> ZnodePath {
        ZnodePath::parse(&format!("/queues/{number}")).unwrap()
    }

    fn hour(number: i64) -> Timestamp {
        Timestamp(number * HOUR_MS)
    }

    #[test]
    fn queue_is_kept_for_a_day_after_it_was_followed() {
        let mut kept = KeptQueues::default();
        kept.add([(&queue(1), 5), (&queue(2), 5)], hour(0));
        kept.add([(&queue(2), 0)], hour(10));

        assert_eq!(kept.paths(hour(24)).len(), 2);
        assert_eq!(kept.paths(hour(34)), [queue(2)]);
        assert!(kept.paths(hour(35)).is_empty());
    }

    #[test]
    fn restart_keeps_the_queues_of_the_last_day() {
        let folder = tempfile::tempdir().unwrap();
        let options = Options {
            data_dir: folder.path().to_owned(),
            ..Options::for_tests()
        };
        let open_at = |now| {
            let clock = Clock::new(move || now);
            let retention = RetentionClock::simulated(folder.path(), clock.clone());
            Sums::open(&options, &clock, Some(Arc::new(retention))).unwrap()
        };

        let mut tree = Tree::default();
        let item = queue(1).child("entry-100-0000000000").unwrap();
        tree.put_with_ancestors(&item, Record::default());
        let info = ClusterInfo {
            status: ClusterStatus::Live,
            ..ClusterInfo::default()
        };
        let start = hour(500_000);
        let revision = Arc::new(Revision::default().next(tree, info, start));

        let sums = open_at(start);
        let mut collector = sums.collector.lock();
        collector.update(&revision, start);
        collector.advance(Timestamp(start.0 + 2_000));
        collector.add_steps(&[], Timestamp(i64::MAX));
        assert_eq!(collector.kept_queues.paths(start), [queue(1)]);
        drop(collector);
        sums.save(Duration::ZERO);
        drop(sums);

        let kept_at = |now| open_at(now).collector.lock().kept_queues.paths(now);
        assert_eq!(kept_at(hour(500_024)), [queue(1)]);
        assert!(kept_at(hour(500_026)).is_empty());
    }

    #[test]
    fn only_a_queue_that_was_empty_for_a_day_is_replaced() {
        let first = Vec::from_iter((0..MAX_QUEUES).map(queue));
        let (empty, busy) = (queue(MAX_QUEUES), queue(MAX_QUEUES + 1));
        let mut kept = KeptQueues::default();
        kept.add(first.iter().map(|path| (path, 1)), hour(0));

        let mut paths_after = |at, newcomer, depth| {
            let old = first.iter().map(|it| (it, u32::from(*it != first[0])));
            kept.add(old.chain([(newcomer, depth)]), at);
            kept.paths(at)
        };
        assert!(!paths_after(hour(24), &busy, 9).contains(&busy));
        assert!(!paths_after(hour(25), &empty, 0).contains(&empty));

        let paths = paths_after(hour(25), &busy, 9);
        assert!(paths.contains(&busy) && !paths.contains(&first[0]));
        assert_eq!(paths.len(), MAX_QUEUES);
    }

    #[test]
    fn short_lived_queues_stay_within_the_limit() {
        let mut kept = KeptQueues::default();
        for number in 0..2 * MAX_QUEUES {
            kept.add([(&queue(number), 1)], hour(0));
        }
        assert_eq!(kept.0.len(), MAX_QUEUES);

        kept.add([(&queue(2 * MAX_QUEUES), 0)], hour(25));
        assert_eq!(kept.0.len(), 1);
    }
}
