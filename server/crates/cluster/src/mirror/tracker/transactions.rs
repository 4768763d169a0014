//! Counts the transactions that the mirror cannot account for, from the zxids in replies, events
//! and stats.
//!
//! Every change has a zxid, and every reply carries the server's last zxid. A zxid that appears in
//! no event and no stat may be a `setACL` or a write to a private znode. It may also be a new
//! session, a closed session or a failed write, and the mirror cannot tell these apart.
//!
//! A zxid that does appear in an event or a stat is not a `setACL`, because a multi cannot contain
//! one. But that transaction may still have created or deleted private znodes as well.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use zooscope_protocol::{EventKind, Stat, Zxid};

use crate::zookeeper::Progress;

/// The zxids that events and stats have revealed during one session.
#[derive(Debug)]
pub(super) struct Transactions {
    events: Tally,
    events_and_stats: Tally,
    growth: Growth,
}

/// Counts the zxids that the server has used, but that the mirror has not seen in an event or a
/// stat. Zxids are consecutive, so the unseen ones are the gaps between those that are passed to
/// `name`.
#[derive(Debug, Default)]
struct Tally {
    /// The progress up to which the count is final.
    settled: Progress,
    /// The zxids after `settled` that have appeared in an event or a stat.
    named: BTreeSet<Zxid>,
    /// The number of zxids up to `settled` that were never seen.
    unnamed: u64,
}

/// The number of events about created znodes, minus those about deleted ones.
#[derive(Debug, Default)]
struct Growth {
    total: i64,
    /// The zxid of the last reply before the newest event.
    reply_zxid: Zxid,
    /// The value of `total` when the first reply with `reply_zxid` arrived.
    total_at_reply: i64,
}

impl Transactions {
    /// Starts counting at `scan_start`. Earlier transactions need no explanation, because the scan
    /// sees their results.
    pub(super) fn new(scan_start: Progress) -> Self {
        let tally = || Tally {
            settled: scan_start,
            ..Tally::default()
        };
        Self {
            events: tally(),
            events_and_stats: tally(),
            growth: Growth::default(),
        }
    }

    /// Records an event of the recursive watch. Events must be recorded in the server's order.
    /// `zxid` is `None` on servers before 3.9.
    pub(super) fn record_event(
        &mut self,
        kind: EventKind,
        zxid: Option<Zxid>,
        previous_zxid: Zxid,
    ) {
        self.growth.record(kind, previous_zxid);

        if let Some(zxid) = zxid {
            self.events.name(zxid);
            self.events_and_stats.name(zxid);
        }
        self.events.settle_zxid(zxid.unwrap_or(previous_zxid));
    }

    pub(super) fn record_stat(&mut self, stat: &Stat) {
        let tally = &mut self.events_and_stats;
        for zxid in [stat.czxid, stat.mzxid, stat.pzxid] {
            tally.name(zxid);
        }
    }

    /// Returns how many transactions since the start of the scan have sent no event with their
    /// zxid. The count runs up to `progress`, or up to the last event if that is later.
    pub(super) fn count_without_event(&mut self, progress: Progress) -> u64 {
        self.events.settle(progress);
        self.events.unnamed
    }

    /// Returns how many transactions between the start of the scan and `progress` have appeared in
    /// no event and no stat. Events and stats that arrive after this call no longer lower the
    /// count.
    pub(super) fn count_unexplained(&mut self, progress: Progress) -> u64 {
        let tally = &mut self.events_and_stats;
        tally.settle(progress);
        tally.unnamed
    }

    /// Returns the net number of znodes that events had added when the first reply with this zxid
    /// arrived. All those events must have been recorded. Returns `None` if that is no longer
    /// known, because an event has arrived after a newer reply.
    pub(super) fn growth_at(&self, zxid: Zxid) -> Option<i64> {
        let growth = &self.growth;
        match growth.reply_zxid.cmp(&zxid) {
            Ordering::Less => Some(growth.total),
            Ordering::Equal => Some(growth.total_at_reply),
            Ordering::Greater => None,
        }
    }
}

impl Tally {
    /// The maximum number of remembered zxids. A limit is needed because nothing is settled during
    /// a scan, which may take minutes.
    const MAX_NAMED: usize = 50_000;

    /// Notes that a zxid has appeared in an event or a stat.
    fn name(&mut self, zxid: Zxid) {
        if zxid > self.settled.zxid {
            self.named.insert(zxid);
        }

        if self.named.len() > Self::MAX_NAMED
            && let Some(oldest) = self.named.first().copied()
        {
            self.settle_zxid(oldest);
        }
    }

    /// Finalizes the count up to `progress`. Each time that the server's zxid went backwards counts
    /// as one unexplained transaction.
    fn settle(&mut self, progress: Progress) {
        let setbacks = progress.setbacks.saturating_sub(self.settled.setbacks);
        self.settled.setbacks += setbacks;
        self.unnamed = self.unnamed.saturating_add(setbacks);

        self.settle_zxid(progress.zxid);
    }

    /// Finalizes the count up to `zxid`, by adding the zxids since `settled` that were never seen.
    fn settle_zxid(&mut self, zxid: Zxid) {
        if zxid <= self.settled.zxid {
            return;
        }

        let mut unnamed = zxid.0.abs_diff(self.settled.zxid.0);
        while self.named.first().is_some_and(|first| *first <= zxid) {
            self.named.pop_first();
            unnamed = unnamed.saturating_sub(1);
        }

        self.settled.zxid = zxid;
        self.unnamed = self.unnamed.saturating_add(unnamed);
    }
}

impl Growth {
    fn record(&mut self, kind: EventKind, previous_zxid: Zxid) {
        if previous_zxid > self.reply_zxid {
            self.reply_zxid = previous_zxid;
            self.total_at_reply = self.total;
        }

        self.total += i64::from(kind == EventKind::Created) - i64::from(kind == EventKind::Deleted);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(zxid: i64) -> Progress {
        Progress {
            zxid: Zxid(zxid),
            setbacks: 0,
        }
    }

    fn scanned_at(zxid: i64) -> Transactions {
        Transactions::new(at(zxid))
    }

    fn record_writes(transactions: &mut Transactions, zxids: impl IntoIterator<Item = i64>) {
        for zxid in zxids {
            transactions.record_event(EventKind::DataChanged, Some(Zxid(zxid)), Zxid(0));
        }
    }

    #[test]
    fn events_explain_their_zxids() {
        let mut transactions = scanned_at(100);
        record_writes(&mut transactions, [90]);
        record_writes(&mut transactions, [100, 101, 102, 103]);

        assert_eq!(transactions.count_unexplained(at(102)), 0);
        assert_eq!(transactions.count_unexplained(at(103)), 0);
        assert_eq!(transactions.count_without_event(at(103)), 0);
    }

    #[test]
    fn events_of_a_multi_do_not_explain_another_zxid() {
        let mut transactions = scanned_at(100);
        record_writes(&mut transactions, [101, 101, 101, 103]);

        assert_eq!(transactions.count_without_event(at(100)), 1);
        assert_eq!(transactions.count_without_event(at(104)), 2);
        assert_eq!(transactions.count_unexplained(at(104)), 2);
    }

    #[test]
    fn before_3_9_only_stats_explain() {
        let mut transactions = scanned_at(100);
        for _ in 0..3 {
            transactions.record_event(EventKind::DataChanged, None, Zxid(100));
        }
        transactions.record_stat(&Stat {
            czxid: Zxid(7),
            mzxid: Zxid(103),
            pzxid: Zxid(101),
            ..Stat::default()
        });

        assert_eq!(transactions.count_unexplained(at(101)), 0);
        assert_eq!(transactions.count_unexplained(at(103)), 1);
        assert_eq!(transactions.count_without_event(at(103)), 3);
    }

    #[test]
    fn step_back_is_unexplained_once() {
        let mut transactions = scanned_at(100);
        let restored = Progress {
            setbacks: 1,
            ..at(100)
        };

        for _ in 0..2 {
            assert_eq!(transactions.count_unexplained(restored), 1);
            assert_eq!(transactions.count_without_event(restored), 1);
        }
    }

    #[test]
    fn long_scan_keeps_the_count_in_bounded_memory() {
        let mut transactions = scanned_at(0);
        let last = Tally::MAX_NAMED as i64 + 100;
        record_writes(&mut transactions, (1..=last).filter(|zxid| *zxid != 5));

        let kept = transactions.events_and_stats.named.len();
        assert_eq!(kept, Tally::MAX_NAMED);
        assert_eq!(transactions.count_unexplained(at(last)), 1);
    }

    #[test]
    fn growth_leaves_out_the_events_after_a_reply() {
        let mut transactions = scanned_at(100);

        transactions.record_event(EventKind::Created, None, Zxid(100));
        transactions.record_event(EventKind::Created, None, Zxid(100));
        transactions.record_event(EventKind::DataChanged, None, Zxid(102));
        assert_eq!(transactions.growth_at(Zxid(103)), Some(2));

        transactions.record_event(EventKind::Deleted, None, Zxid(103));
        assert_eq!(transactions.growth_at(Zxid(103)), Some(2));
        assert_eq!(transactions.growth_at(Zxid(104)), Some(1));
        assert_eq!(transactions.growth_at(Zxid(102)), None);
    }
}
