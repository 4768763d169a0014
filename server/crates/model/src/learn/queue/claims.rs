//! Learns how long the consumers of a queue have had each item that they have finished.

use std::collections::BTreeMap;

use zooscope_protocol::{ZnodePath, Zxid};

use super::{Change, Observations};
use crate::learn::baseline::{BaselineKey, Example, Measure, Uses};
use crate::recognize::queue_items::QueueItems;
use crate::recognize::recipes::DetectedQueue;
use crate::tree::Name;

/// The maximum number of [`EndedClaim`]s that are remembered for each queue.
const MAX_ENDED_CLAIMS: usize = 100;

/// A claim that has ended while the mirror still shows its item.
///
/// The item may have been put back. But the mirror reads the claims and the items separately, so
/// it can also show the end of the claim first if one transaction has deleted both.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct EndedClaim {
    item: Name,
    duration: Example,
    /// The latest transaction in which the claim can have ended.
    ended_by: Zxid,
}

impl Observations {
    /// Learns the duration of the claim of each item that has left the queue. Items that were put
    /// back are ignored, because they do not show how long the work takes.
    ///
    /// `changes` has the names of the changed children of each directory.
    pub(super) fn learn_claims(
        &mut self,
        path: &ZnodePath,
        queue: &DetectedQueue,
        changes: &BTreeMap<ZnodePath, Vec<&str>>,
        change: &Change<'_>,
    ) {
        let before = QueueItems::of(change.old_tree, &change.old_catalog.member_indexes, queue);
        let (Some(before), Some(after), Some(claims)) = (
            before.filter(|_| change.is_complete),
            change.tree.get(&queue.items),
            &queue.claims,
        ) else {
            return;
        };
        let Some(record) = self.queue_mut(path) else {
            return;
        };

        let names = |directory: &ZnodePath| changes.get(directory).into_iter().flatten().copied();
        let old_claim = |item: &str| {
            let claim = change.old_tree.get(&before.claim(item)?.0)?.stat();
            let duration_ms = claim.ctime.millis_until(change.at);
            Some(Example::new(duration_ms, change.at, claim.czxid))
        };

        // Once the items have changed after the end of a claim, another consumer may have finished
        // its item.
        let ended = &mut record.ended_claims;
        ended.retain(|claim| after.stat().pzxid <= claim.ended_by);

        let mut finished = Vec::new();
        for item in names(&queue.items).filter(|item| after.child(item).is_none()) {
            let earlier = ended.iter().find(|claim| *claim.item == *item);
            finished.extend(old_claim(item).or(earlier.map(|claim| claim.duration)));
        }

        if let Some(directory) = change.tree.get(claims) {
            let released = names(claims)
                .filter(|claim| directory.child(claim).is_none())
                .filter_map(|claim| queue.item_of_claim(claim))
                .filter(|item| after.child(item).is_some());
            let released = released.filter_map(|item| {
                Some(EndedClaim {
                    duration: old_claim(&item)?,
                    item: Name::from(&*item),
                    ended_by: directory.stat().pzxid,
                })
            });
            ended.splice(..0, released.take(MAX_ENDED_CLAIMS));
            ended.truncate(MAX_ENDED_CLAIMS);
        }

        let key = BaselineKey::of_queue(path, Measure::Claim);
        for duration in finished {
            let lessons = &mut self.lessons;
            self.endings
                .learn(&key, duration, Uses::ALL, change.thresholds, lessons);
        }
    }
}
