//! Tells whether an empty directory has been unused for long enough to count as left over.
//! ZooKeeper stores only the zxid of the last change among a directory's children, and not its
//! time. So this module tracks which zxids are older than the threshold.

use imbl::OrdMap;
use zooscope_protocol::{Timestamp, Zxid};

use super::Change;
use crate::recognize::catalog::is_left_over;
use crate::tree::{Difference, Tree};

/// The threshold is divided into this many steps, and times are rounded up to a step. That limits
/// the number of entries.
const STEPS: u64 = 32;

/// Maps a time to a zxid: from that time on, all transactions up to that zxid count as old. A clone
/// costs a pointer.
#[derive(Debug, Clone, Default)]
pub(crate) struct ZxidAges(OrdMap<Timestamp, Zxid>);

impl ZxidAges {
    /// Estimates the age of the transactions from before the console started, using the times of
    /// later writes in the tree. Takes time linear in the size of the tree.
    pub(crate) fn of(tree: &Tree, threshold_s: u64, now: Timestamp) -> Self {
        let mut ages = Self::default();
        for (zxid, time) in tree.transactions(now) {
            ages.add(zxid, old_at(time.min(now), threshold_s).max(now));
        }
        ages
    }

    /// The newest transaction that is known to be old.
    pub(crate) fn last_old(&self, now: Timestamp) -> Option<Zxid> {
        self.0.range(..=now).map(|(_, zxid)| *zxid).max()
    }

    pub(super) fn update(&mut self, change: &Change<'_>) {
        for Difference { path, .. } in change.differences {
            let Some(directory) = change.tree.get(path).filter(|znode| is_left_over(znode)) else {
                continue;
            };

            let pzxid = directory.stat().pzxid;
            let before = change.old_tree.get(path);
            if before.is_none_or(|before| !is_left_over(before) || before.stat().pzxid != pzxid) {
                self.add_recent(pzxid, change.thresholds.left_over, change.at);
            }
        }
    }

    /// Records that the transaction `zxid` has just happened, so that it becomes old after the
    /// threshold.
    fn add_recent(&mut self, zxid: Zxid, threshold_s: u64, now: Timestamp) {
        let due = old_at(now, threshold_s);

        // The map is rebuilt in two cases. The first is that an ensemble has lost transactions and
        // uses their zxids again. An earlier entry may then cover this zxid, and would make it old
        // too soon. The second is that `due` needs a new entry. Rebuilding merges all entries whose
        // time has passed into one at `now`, which keeps the map small.
        let is_reused = self.0.range(..due).any(|(_, known)| *known >= zxid);
        if is_reused || !self.0.contains_key(&due) {
            let previous = Zxid(zxid.0.saturating_sub(1));

            // Each entry is added twice, to split it at `zxid`. The zxids below `zxid` keep their
            // time, or move to `now` if it has passed. The rest become old no earlier than `due`.
            // If no zxid was reused, the split makes no difference.
            for (time, known) in std::mem::take(&mut self.0) {
                self.add(known.min(previous), time.max(now));
                self.add(known, time.max(due));
            }
        }

        self.add(zxid, due);
    }

    fn add(&mut self, zxid: Zxid, due: Timestamp) {
        if self.0.get(&due).is_none_or(|known| *known < zxid) {
            self.0.insert(due, zxid);
        }
    }
}

/// Returns the time from which a transaction at `time` counts as old, rounded up to the next
/// multiple of a step; see `STEPS`.
fn old_at(time: Timestamp, threshold_s: u64) -> Timestamp {
    let threshold_ms = threshold_s.saturating_mul(1_000);
    let step_ms = i64::try_from(threshold_ms / STEPS)
        .unwrap_or(i64::MAX)
        .max(1);

    let exact = time.0.saturating_add_unsigned(threshold_ms);
    Timestamp(exact.saturating_add(step_ms - exact.rem_euclid(step_ms)))
}
