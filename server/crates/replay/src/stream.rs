//! Merges the logs of all members into one sequence in zxid order, and reports where that sequence
//! is incomplete or may not have been committed.
//!
//! A zxid consists of the leader's epoch and a counter, which starts at 1 in each epoch. Within an
//! epoch, the counters have no holes, so a missing transaction is easy to detect. The end of an
//! epoch is harder, because a leader can log transactions that are never committed:
//!
//! - If a member's log goes straight from the last transaction to the start of a later epoch, the
//!   old epoch is complete. Whatever other members logged beyond that point is *uncommitted*, and
//!   is left out.
//! - Otherwise, the last seconds of the epoch are *unconfirmed*, unless a snapshot or a quorum of
//!   logs contains them. The stream returns those transactions, and reports the doubt afterwards.
//!
//! Damage is handled for each member separately: its reader reports the damage and continues at the
//! next intact record. Damage leads to a gap only if no other member has the lost records.

use std::collections::VecDeque;
use std::ops::Range;

use zooscope_protocol::{SessionId, Timestamp, Zxid};

use crate::damage::{Damage, DamageKind};
use crate::listing::DirectoryListing;
use crate::log::{FIRST_RECORD_OFFSET, LogReader, Record};
use crate::transaction::Transaction;

/// How long a leader keeps logging after it loses its quorum: `syncLimit` × `tickTime` in
/// ZooKeeper's `zoo_sample.cfg`.
pub(crate) const UNCONFIRMED_SECONDS: i64 = 10;
/// Three members are a quorum in any ensemble of up to five.
const QUORUM: usize = 3;

/// An item of the stream: a transaction, or a report of a problem with the sequence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entry<'a> {
    Transaction(Transaction<'a>),
    /// The transactions between `after` and `before` are missing. If the two zxids are in different
    /// epochs, it is unknown whether any are missing.
    Gap {
        after: Zxid,
        before: Zxid,
    },
    /// A log is damaged, and the stream continues at its next intact record. A gap follows only if
    /// no other member has the skipped records.
    Damage(Damage),
    /// A former leader logged the transactions from `first` to `last`, but another member began the
    /// next epoch without them. The stream leaves them out.
    Uncommitted {
        first: Zxid,
        last: Zxid,
    },
    /// The stream has already returned the transactions from `first` to `last`, but nothing proves
    /// that they were committed. This entry comes at the end of the stream, and before a gap
    /// between two epochs.
    Unconfirmed {
        first: Zxid,
        last: Zxid,
    },
}

/// Reads each transaction of a data directory once, in constant memory. It also reads records that
/// a running server appends meanwhile.
#[derive(Debug)]
pub struct TransactionStream {
    listing: DirectoryListing,
    members: Vec<MemberReader>,
    sequence: Sequence,
}

/// The state of the merged sequence, which all members share.
#[derive(Debug, Default)]
struct Sequence {
    from: Zxid,
    /// The zxid of the last merged transaction. It is cleared when a gap is reported, so that the
    /// gap is reported only once.
    last: Option<Zxid>,
    /// Whether the merge has reached `from`. Earlier transactions are read, but not returned.
    has_started: bool,
    /// The first and last zxid of the uncommitted records that were skipped and are not reported
    /// yet.
    uncommitted: Option<(Zxid, Zxid)>,
    /// The most recent seconds that have unconfirmed transactions, each with its first zxid.
    unconfirmed: VecDeque<(i64, Zxid)>,
}

/// The read position in the logs of one member.
#[derive(Debug)]
struct Cursor {
    /// The member's unfinished logs, as indices into the listing. The first of them is the current
    /// log.
    files: Range<usize>,
    /// The offset of the next record in the current log, or 0 if the header has not been read yet.
    offset: u64,
    /// The zxid of the last record that was consumed from this member.
    last: Option<Zxid>,
    /// Whether damage was found after that record.
    is_after_damage: bool,
}

/// The next record of a member, which has been read but not merged yet.
#[derive(Debug, Clone, Copy)]
struct Head {
    record: Record,
    zxid: Zxid,
    time: Timestamp,
    session: SessionId,
}

#[derive(Debug)]
struct MemberReader {
    cursor: Cursor,
    reader: Option<LogReader>,
    head: Option<Head>,
}

impl Head {
    fn conflicts_with(self, other: Self) -> bool {
        self.zxid == other.zxid && (self.time, self.session) != (other.time, other.session)
    }
}

impl TransactionStream {
    /// Opens a stream that begins with the first transaction at or after `from`. No gap is reported
    /// before that transaction.
    pub fn open(listing: &DirectoryListing, from: Zxid) -> Self {
        let mut members = Vec::new();
        let mut start = 0;

        for logs in listing.logs().chunk_by(|a, b| a.member == b.member) {
            // A log is named after its first record, so `from` is in the last log whose name is not
            // above it.
            let skipped = logs
                .partition_point(|log| log.zxid <= from)
                .saturating_sub(1);
            let files = start + skipped..start + logs.len();
            start = files.end;
            let cursor = Cursor {
                files,
                offset: 0,
                last: None,
                is_after_damage: false,
            };
            members.push(MemberReader {
                cursor,
                reader: None,
                head: None,
            });
        }

        let sequence = Sequence {
            from,
            ..Sequence::default()
        };
        Self {
            listing: listing.clone(),
            members,
            sequence,
        }
    }

    /// Returns how many bytes of the logs have been read or skipped, out of
    /// [`DirectoryListing::log_bytes`].
    pub fn bytes_read(&self) -> u64 {
        let unread = self.members.iter().map(|member| {
            let logs = self
                .listing
                .logs()
                .get(member.cursor.files.clone())
                .unwrap_or_default();
            logs.iter()
                .map(|log| log.bytes)
                .sum::<u64>()
                .saturating_sub(member.cursor.offset)
        });
        self.listing.log_bytes().saturating_sub(unread.sum())
    }

    /// Returns the next entry, or `None` at the end of the stream.
    ///
    /// Each pass of the loop reads the next record of every member, and picks the one with the
    /// lowest zxid. That record is skipped if it was never committed. Otherwise, any problem that
    /// precedes it is reported first. A report leaves the record in place, so the next call picks
    /// it again, and returns it once nothing is left to report.
    pub fn next_entry(&mut self) -> Option<Entry<'_>> {
        loop {
            for member in &mut self.members {
                if let Err(damage) = member.read_head(&self.listing) {
                    return Some(Entry::Damage(damage));
                }
            }

            let heads = self
                .members
                .iter()
                .enumerate()
                .filter_map(|(index, member)| Some((index, member.head?)));
            let Some((index, head)) = heads.min_by_key(|(_, head)| head.zxid) else {
                // All logs have ended.
                return self.take_unconfirmed();
            };

            // Consecutive uncommitted records are collected, and reported as one range.
            if self.is_uncommitted(head.zxid) {
                let first = self
                    .sequence
                    .uncommitted
                    .map_or(head.zxid, |(first, _)| first);
                self.sequence.uncommitted = Some((first, head.zxid));
                self.members[index].consume_head();
                continue;
            }
            if let Some((first, last)) = self.sequence.uncommitted.take() {
                return Some(Entry::Uncommitted { first, last });
            }

            if let Some(report) = self.check_continuity(head.zxid) {
                return Some(report);
            }
            if let Some(report) = self.drop_conflicting_member(head) {
                return Some(report);
            }

            // A transaction before `from` is consumed, but not returned.
            self.consume_transaction(head);
            if self.sequence.has_started {
                let member = &self.members[index];
                let transaction = member
                    .reader
                    .as_ref()?
                    .transaction(head.record, member.cursor.files.start as u32);
                return transaction.map(Entry::Transaction);
            }
        }
    }

    /// Returns the first zxid of a later epoch, if the member's log goes straight to it from the
    /// last merged transaction. Such a log shows that the old epoch ended with that transaction.
    fn next_epoch_start(&self, member: &MemberReader) -> Option<Zxid> {
        let next = member.head?.zxid;
        let last = self.sequence.last?;
        if counter(next) != 1
            || epoch(next) <= epoch(last)
            || member.cursor.last != Some(last)
            || member.cursor.is_after_damage
        {
            return None;
        }

        // If a snapshot is named after a zxid between the two, further transactions existed, and
        // this member's log has missed them. The exception is another member's snapshot that is
        // named after transaction 0 of an epoch. A new leader can write such a snapshot without any
        // transaction in between.
        let id = member.id(&self.listing)?;
        let mut between = self
            .listing
            .snapshots()
            .iter()
            .filter(|snapshot| last < snapshot.zxid && snapshot.zxid < next);
        between
            .all(|snapshot| counter(snapshot.zxid) == 0 && snapshot.member != id)
            .then_some(next)
    }

    /// Returns whether some member began a later epoch without the transaction `zxid`.
    fn is_uncommitted(&self, zxid: Zxid) -> bool {
        // A member counts only if its snapshots are among the files. Otherwise, it may have
        // received the transaction in a snapshot from the leader.
        self.members.iter().any(|member| {
            self.next_epoch_start(member)
                .is_some_and(|next| zxid < next)
                && self.has_snapshot_before(member, zxid)
        })
    }

    fn has_snapshot_before(&self, member: &MemberReader, zxid: Zxid) -> bool {
        let id = member.id(&self.listing);
        self.listing
            .snapshots()
            .iter()
            .any(|snapshot| Some(snapshot.member) == id && snapshot.zxid < zxid)
    }

    /// Returns the entry to report if `next` does not directly follow the last merged transaction.
    ///
    /// A gap between two epochs can take two calls: the first reports the unconfirmed end of the
    /// old epoch, and the second reports the gap.
    fn check_continuity(&mut self, next: Zxid) -> Option<Entry<'static>> {
        if !self.sequence.has_started {
            return None;
        }

        let last = self.sequence.last?;
        if next.0 - 1 == last.0 {
            return None;
        }

        // If a member went straight on to the new epoch, the old epoch is complete and committed.
        if self
            .members
            .iter()
            .any(|member| self.next_epoch_start(member) == Some(next))
        {
            self.sequence.unconfirmed.clear();
            return None;
        }

        if epoch(next) != epoch(last)
            && let Some(unconfirmed) = self.take_unconfirmed()
        {
            return Some(unconfirmed);
        }

        self.sequence.last = None;
        Some(Entry::Gap {
            after: last,
            before: next,
        })
    }

    /// Stops reading a member that has a different transaction under the zxid of `head`, and
    /// reports this as damage. Such a member's files are from another cluster.
    fn drop_conflicting_member(&mut self, head: Head) -> Option<Entry<'static>> {
        let member = self
            .members
            .iter_mut()
            .find(|member| member.head.is_some_and(|other| other.conflicts_with(head)))?;
        let log = self.listing.logs().get(member.cursor.files.start)?;
        let damage = Damage::new(&log.path, member.cursor.offset, DamageKind::Malformed);

        member.head = None;
        member.cursor.files.start = member.cursor.files.end;
        Some(Entry::Damage(damage))
    }

    /// Moves all members past the transaction `head`, and updates which transactions are
    /// unconfirmed.
    fn consume_transaction(&mut self, head: Head) {
        let mut copies = 0;
        for member in &mut self.members {
            if member.head.is_some_and(|other| other.zxid == head.zxid) {
                member.consume_head();
                copies += 1;
            }
        }

        let sequence = &mut self.sequence;
        sequence.last = Some(head.zxid);
        sequence.has_started |= head.zxid >= sequence.from;

        // A transaction that a quorum has logged is committed, and so are all earlier ones.
        let has_quorum = copies >= QUORUM && copies * 2 > self.members.len();
        if !sequence.has_started || has_quorum {
            sequence.unconfirmed.clear();
            return;
        }

        // A standalone server stays in epoch 0 and keeps everything that it has logged, so only its
        // newest transaction is unconfirmed.
        if epoch(head.zxid) == 0 {
            sequence.unconfirmed.clear();
        }

        // Older transactions count as committed, because a leader without a quorum would have
        // stopped logging by now.
        let second = head.time.0 / 1000;
        if sequence
            .unconfirmed
            .back()
            .is_none_or(|&(latest, _)| second > latest)
        {
            sequence
                .unconfirmed
                .retain(|&(earlier, _)| second - earlier <= UNCONFIRMED_SECONDS);
            sequence.unconfirmed.push_back((second, head.zxid));
        }
    }

    /// Returns the report of the unconfirmed transactions, if there are any, and clears them.
    fn take_unconfirmed(&mut self) -> Option<Entry<'static>> {
        let (_, first) = self.sequence.unconfirmed.drain(..).next()?;
        let last = self.sequence.last?;

        // A snapshot is named after a committed transaction, which confirms the earlier ones of its
        // epoch.
        let names = self
            .listing
            .snapshots()
            .iter()
            .map(|snapshot| snapshot.zxid);
        let first = match names.filter(|&zxid| epoch(zxid) == epoch(last)).max() {
            Some(committed) if committed >= last => return None,
            Some(committed) => first.max(Zxid(committed.0 + 1)),
            None => first,
        };
        Some(Entry::Unconfirmed { first, last })
    }
}

impl MemberReader {
    fn id(&self, listing: &DirectoryListing) -> Option<usize> {
        listing
            .logs()
            .get(self.cursor.files.start)
            .map(|log| log.member)
    }

    fn consume_head(&mut self) {
        if let Some(head) = self.head.take() {
            self.cursor.offset = head.record.end();
            self.cursor.last = Some(head.zxid);
            self.cursor.is_after_damage = false;
        }
    }

    /// Reads on until `head` holds the member's next record, or until its last log ends. After an
    /// error, the cursor is past the damage, so the next call makes progress.
    fn read_head(&mut self, listing: &DirectoryListing) -> Result<(), Damage> {
        while self.head.is_none() {
            let Some([log, later @ ..]) = listing.logs().get(self.cursor.files.clone()) else {
                break;
            };

            let offset = self.cursor.offset;
            let result = match self.reader {
                None => LogReader::open(&log.path)
                    .map(|reader| self.reader = Some(reader))
                    .map_err(DamageKind::from),
                Some(_) => self.read_next(later.first().map(|next| next.zxid)),
            };

            if let Err(kind) = result {
                // The rest of the log is skipped if it is unreadable, or if no intact record
                // follows.
                if matches!(kind, DamageKind::Unreadable(_)) || self.cursor.offset == offset {
                    self.finish_log();
                }
                self.cursor.is_after_damage = true;
                return Err(Damage::new(&log.path, offset, kind));
            }
        }
        Ok(())
    }

    /// Reads the next piece of the current log: the header, a record, or the zeros at the end.
    /// `next_log` is the zxid in the name of the member's next log.
    ///
    /// After an error, the cursor is where reading can continue. If the cursor has not moved, the
    /// caller skips the rest of the log.
    fn read_next(&mut self, next_log: Option<Zxid>) -> Result<(), DamageKind> {
        let cursor = &mut self.cursor;
        let Some(reader) = &mut self.reader else {
            return Ok(());
        };

        if cursor.offset == 0 {
            cursor.offset = FIRST_RECORD_OFFSET;
            return reader.check_header();
        }

        let record = match reader.record(cursor.offset) {
            Ok(Some(record)) => record,
            // Zeros are the regular end of a log if the next log continues with the next zxid, or
            // if only zeros follow.
            Ok(None)
                if is_successor(cursor.last, next_log)
                    || reader.skip_zeros(cursor.offset)?.is_none() =>
            {
                self.finish_log();
                return Ok(());
            }
            _ => read_again(reader, &mut cursor.offset)?,
        };

        let Some(Transaction {
            zxid,
            time,
            session,
            ..
        }) = reader.transaction(record, 0)
        else {
            cursor.offset = record.end();
            return Err(DamageKind::Malformed);
        };

        // A record is skipped if this member is already past its zxid.
        if cursor.last.is_some_and(|last| zxid <= last) {
            cursor.offset = record.end();
        } else {
            self.head = Some(Head {
                record,
                zxid,
                time,
                session,
            });
        }
        Ok(())
    }

    fn finish_log(&mut self) {
        self.reader = None;
        self.cursor.files.start += 1;
        self.cursor.offset = 0;
    }
}

/// Reads a bad record again, because a running server may have completed it in the meantime. If the
/// record is still bad, this returns the damage, and moves `offset` to the next intact record if
/// there is one.
fn read_again(reader: &mut LogReader, offset: &mut u64) -> Result<Record, DamageKind> {
    reader.invalidate();
    let kind = match reader.record(*offset) {
        Ok(Some(record)) => return Ok(record),
        Ok(None) => DamageKind::Malformed,
        Err(kind) => kind,
    };

    let Some(intact) = reader.search(*offset + 1) else {
        return Err(kind);
    };
    *offset = intact;

    // An intact record follows, so the file was not cut off here.
    Err(if kind == DamageKind::Cut {
        DamageKind::Malformed
    } else {
        kind
    })
}

fn is_successor(last: Option<Zxid>, next: Option<Zxid>) -> bool {
    last.zip(next)
        .is_some_and(|(last, next)| next.0 - 1 == last.0)
}

pub(crate) fn epoch(zxid: Zxid) -> i64 {
    zxid.0 >> 32
}

pub(crate) fn counter(zxid: Zxid) -> u32 {
    zxid.0 as u32
}
