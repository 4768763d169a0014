//! Chooses the rows that remain when a file is *thinned out* to save space.
//!
//! A contender that is worth keeping, for example because it held its lock for long, is called an
//! *anchor*. If a waiter were kept without the holder ahead of it, the waiter would look like the
//! holder. So each anchor also keeps all contenders of its lock that overlap it in time.

mod moment;

use std::collections::HashSet;
use std::hash::BuildHasher as _;
use std::path::Path;

use foldhash::quality::RandomState;
use zooscope_protocol::fact::gap::KeptHolds;
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::{Timestamp, ZnodePath};

pub(super) use self::moment::read_moment;
use super::file::Error;
use super::reader::{self, ZnodeRecord};
use super::thinned_copy;

/// The anchors of a file. Locks are identified by hashes, because a file can have a million of
/// them. A collision only causes more rows to be kept.
#[derive(Debug, Default)]
struct Anchors {
    hasher: RandomState,
    /// The periods in which each lock has an anchor. They are sorted, and the periods of one lock
    /// do not overlap.
    windows: Vec<Window>,
    /// The locks at which a client has waited. At other locks, no holder needs to be kept to
    /// explain a waiter.
    contended: HashSet<u64>,
    /// The hashes of the anchors that consist of several rows, because their data changed during
    /// the hold. Their earlier rows are kept too, however short they are.
    rewritten: HashSet<u64>,
}

/// A period in which a lock has an anchor. Both ends are inclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Window {
    lock: u64,
    since: Timestamp,
    until: Timestamp,
}

/// Replaces a closed file by a copy that has only the holds that `kept` selects. The file is read
/// twice.
pub(super) fn thin_out(file: &Path, kept: KeptHolds) -> Result<(), Error> {
    let mut anchors = Anchors::default();
    reader::for_each_znode(file, |row| anchors.add(&row, kept))?;
    anchors.merge_windows();

    // Serialising this type cannot fail.
    let json = serde_json::to_string(&kept).unwrap_or_default();
    thinned_copy::replace(file, Some(&json), |row| anchors.keeps(row, kept))
}

/// Replaces a closed file that has all its rows by one without items and short claims.
pub(super) fn drop_items(file: &Path) -> Result<(), Error> {
    thinned_copy::replace(file, None, |row| {
        row.znode.queue.is_none() || is_anchor(row, KeptHolds::Long)
    })
}

impl Anchors {
    fn add(&mut self, row: &ZnodeRecord, kept: KeptHolds) {
        let Some(lock) = &row.znode.lock else {
            return;
        };

        let lock = self.hash(lock);
        if has_waited(row) {
            self.contended.insert(lock);
        }
        if !is_anchor(row, kept) {
            return;
        }

        self.windows.push(Window {
            lock,
            since: start(row),
            until: end(row),
        });
        if start(row) < row.since {
            self.rewritten.insert(self.znode_hash(row));
        }
    }

    fn merge_windows(&mut self) {
        self.windows.sort_unstable();
        self.windows.dedup_by(|later, earlier| {
            let overlaps = later.lock == earlier.lock && later.since <= earlier.until;
            if overlaps {
                earlier.until = earlier.until.max(later.until);
            }
            overlaps
        });
    }

    /// Returns whether a row remains in the thinned file. A consumer's claim on a queue item
    /// remains only if it is an anchor itself. A lock's directory, and its children that are not
    /// contenders, remain if they overlap an anchor of that lock.
    fn keeps(&self, row: &ZnodeRecord, kept: KeptHolds) -> bool {
        if row.znode.queue.is_some() {
            return is_anchor(row, kept);
        }

        let Some(lock) = &row.znode.lock else {
            return owning_lock(&row.path, row.znode.recipe.is_some())
                .is_some_and(|lock| self.overlaps(self.hash(&lock), row));
        };

        let lock = self.hash(lock);
        is_anchor(row, kept)
            || self.rewritten.contains(&self.znode_hash(row))
            || self.contended.contains(&lock) && self.overlaps(lock, row)
    }

    /// Returns whether a row overlaps an anchor of the lock with this hash.
    fn overlaps(&self, lock: u64, row: &ZnodeRecord) -> bool {
        let is_earlier = |window: &Window| (window.lock, window.until) < (lock, row.since);
        let next = self.windows.get(self.windows.partition_point(is_earlier));
        next.is_some_and(|window| window.lock == lock && window.since <= end(row))
    }

    fn hash(&self, lock: &ZnodePath) -> u64 {
        self.hasher.hash_one(lock.as_str())
    }

    fn znode_hash(&self, row: &ZnodeRecord) -> u64 {
        let czxid = row.znode.record.stat.czxid;
        self.hasher.hash_one((row.path.as_str(), czxid.0))
    }
}

/// Returns the lock to which a znode that is not a contender may belong: the znode itself if it is
/// a lock, or else its parent.
fn owning_lock(path: &ZnodePath, is_lock: bool) -> Option<ZnodePath> {
    match is_lock {
        true => Some(path.clone()),
        false => path.parent(),
    }
}

/// Returns when a contender began. A row that continues an earlier row of the same znode carries
/// over the time of the acquisition, which is then before its own start.
fn start(row: &ZnodeRecord) -> Timestamp {
    row.acquired.map_or(row.since, |at| at.min(row.since))
}

/// Returns when a contender ended. A row that is still open at the end of its file may have lasted
/// indefinitely.
fn end(row: &ZnodeRecord) -> Timestamp {
    row.until.unwrap_or(Timestamp(i64::MAX))
}

fn has_waited(row: &ZnodeRecord) -> bool {
    row.acquired.is_none_or(|at| at > row.since)
}

/// Returns whether a contender is worth keeping: it was ended by a console action or an expired
/// session, it lasted long, or it had to wait and `kept` includes contended holds.
fn is_anchor(row: &ZnodeRecord, kept: KeptHolds) -> bool {
    let was_forced = matches!(
        row.end,
        Some(ContenderEnd::ConsoleAction | ContenderEnd::Expired)
    );

    was_forced
        || start(row).millis_until(end(row)) >= KeptHolds::LONG_MS
        || kept == KeptHolds::Contended && has_waited(row)
}

#[cfg(test)]
mod tests {
    use KeptHolds::{Contended, Long};
    use zooscope_model::{Record, RecordedZnode};

    use super::*;

    /// Times are in seconds.
    pub(super) fn contender(name: &str, since: i64, acquired: i64, until: i64) -> ZnodeRecord {
        let path = ZnodePath::parse(name).unwrap();
        ZnodeRecord {
            znode: RecordedZnode {
                record: Record::default(),
                recipe: None,
                queue: None,
                lock: path.parent(),
                held_since: None,
                stalled_since: None,
                timed_out: 0,
                name: None,
            },
            path,
            since: Timestamp(since * 1_000),
            until: Some(Timestamp(until * 1_000)),
            acquired: Some(Timestamp(acquired * 1_000)),
            end: None,
            is_observed: true,
            is_end_observed: true,
        }
    }

    fn remaining(rows: &[ZnodeRecord], kept: KeptHolds) -> Vec<&str> {
        let mut anchors = Anchors::default();
        for row in rows {
            anchors.add(row, kept);
        }
        anchors.merge_windows();

        let rows = rows.iter().filter(|row| anchors.keeps(row, kept));
        rows.map(|row| row.path.name()).collect()
    }

    #[test]
    fn waiter_keeps_the_holders_before_it() {
        let rows = [
            contender("/l/alone", 0, 0, 1),
            contender("/l/holder", 5, 5, 7),
            contender("/l/waiter", 6, 7, 8),
            contender("/l/first", 20, 20, 26),
            contender("/l/second", 21, 26, 30),
            contender("/l/long-waiter", 22, 30, 33),
            contender("/m/other-lock", 23, 23, 24),
        ];

        let contended = ["holder", "waiter", "first", "second", "long-waiter"];
        assert_eq!(remaining(&rows, Contended), contended);
        assert_eq!(remaining(&rows, Long), contended[2..]);
    }

    #[test]
    fn long_reader_does_not_keep_short_readers() {
        let rows = [
            contender("/l/long", 0, 0, 100),
            contender("/l/short", 5, 5, 6),
        ];
        assert_eq!(remaining(&rows, Contended), ["long"]);
    }

    #[test]
    fn forced_and_rewritten_holds_remain() {
        let rows = [
            ZnodeRecord {
                end: Some(ContenderEnd::ConsoleAction),
                ..contender("/l/released", 0, 0, 1)
            },
            contender("/m/heartbeat", 0, 0, 6),
            contender("/m/heartbeat", 6, 0, 12),
        ];
        assert_eq!(remaining(&rows, Long).len(), 3);
    }
}
