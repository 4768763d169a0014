//! Finds out from their stats when znodes last changed. ZooKeeper keeps no time for a deletion, but
//! any write with a later zxid gives an upper bound.

use std::collections::BTreeMap;

use zooscope_protocol::{Timestamp, Zxid};

use super::{Tree, Znode};

impl Znode {
    /// The transaction that created the znode or last set its data. `None` without a stat.
    pub(crate) fn last_write(&self) -> Option<Zxid> {
        let stat = self.stat();
        (stat.is_known() && stat.mzxid > Zxid(0)).then_some(stat.mzxid)
    }

    /// Returns the transaction that last created or deleted a child. `None` if there is no stat, or
    /// if its child count does not match the mirrored children.
    pub(crate) fn last_child_change(&self) -> Option<Zxid> {
        let stat = self.stat();
        let is_current = usize::try_from(stat.num_children) == Ok(self.child_count());
        (stat.is_known() && is_current && stat.pzxid > Zxid(0)).then_some(stat.pzxid)
    }

    /// The last transaction in the subtree. Linear in its size.
    pub(crate) fn last_change_below(&self) -> Option<Zxid> {
        self.with_descendants().try_fold(Zxid(0), |last, znode| {
            Some(
                last.max(znode.last_write()?)
                    .max(znode.last_child_change()?),
            )
        })
    }

    /// Iterates over this znode and all znodes below it, in no particular order. This is faster
    /// than [`Tree::subtree`], because it builds no paths.
    fn with_descendants(&self) -> impl Iterator<Item = &Self> {
        let mut pending = vec![self];
        std::iter::from_fn(move || {
            let znode = pending.pop()?;
            pending.extend(znode.child_map().iter().map(|(_, child)| child.znode()));
            Some(znode)
        })
    }
}

impl Tree {
    /// The transactions in all stats, each with a time by which it had happened. Linear in the size
    /// of the tree.
    pub(crate) fn transactions(&self, now: Timestamp) -> impl Iterator<Item = (Zxid, Timestamp)> {
        let stats = self.root().with_descendants().map(Znode::stat);
        stats.filter(|stat| stat.is_known()).flat_map(move |stat| {
            [
                (stat.czxid, stat.ctime),
                (stat.mzxid, stat.mtime),
                (stat.pzxid, now),
            ]
        })
    }

    /// Returns, for each transaction, a time by which it must have happened. That is the time of
    /// the next write that is still in the tree, or else `now`. Linear in the size of the tree,
    /// unless no transactions are given.
    pub(crate) fn dates(
        &self,
        zxids: impl Iterator<Item = Zxid>,
        now: Timestamp,
    ) -> BTreeMap<Zxid, Timestamp> {
        let mut dates: BTreeMap<_, _> = zxids.map(|zxid| (zxid, now)).collect();
        if dates.is_empty() {
            return dates;
        }

        let stats = self.root().with_descendants().map(Znode::stat);
        for stat in stats.filter(|stat| stat.is_known()) {
            for (zxid, time) in [(stat.czxid, stat.ctime), (stat.mzxid, stat.mtime)] {
                // Note this write only at the latest requested transaction that is not after it.
                // The loop below passes the bound on to the earlier ones.
                if let Some((_, date)) = dates.range_mut(..=zxid).next_back() {
                    *date = time.min(*date);
                }
            }
        }

        // The time of a write is also an upper bound for all earlier transactions.
        let mut earliest = now;
        for date in dates.values_mut().rev() {
            earliest = earliest.min(*date);
            *date = earliest;
        }
        dates
    }
}
