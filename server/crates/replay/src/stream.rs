//! Merges the logs of all members into one sequence in zxid order, and says where it is incomplete or in doubt.

use std::collections::VecDeque;
use std::ops::Range;

use zooscope_protocol::{SessionId, Timestamp, Zxid};

use crate::damage::{Damage, DamageKind};
use crate::listing::DirectoryListing;
use crate::log::{FIRST_RECORD_OFFSET, LogReader, Record};
use crate::transaction::Transaction;

/// How long a leader keeps logging after it loses its quorum: `syncLimit` × `tickTime` in ZooKeeper's `zoo_sample.cfg`.
pub(crate) const UNCONFIRMED_SECONDS: i64 = 10;
/// So many members are a quorum of an ensemble of up to five.
const QUORUM: usize = 3;

/// A transaction, or a remark about the sequence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entry<'a> {
    Transaction(Transaction<'a>),
    /// Transactions between these two are missing. Between two epochs: they may be.
    Gap {
        after: Zxid,
        before: Zxid,
    },
    /// The reader skips to the next intact record. It reports a gap only if no other member has the skipped records.
    Damage(Damage),
    /// A former leader logged these, but another member began the next epoch without them. They are left out.
    Uncommitted {
        first: Zxid,
        last: Zxid,
    },
    /// Nothing shows that these earlier entries were committed. It comes at the end, and before a gap that ends an epoch.
    Unconfirmed {
        first: Zxid,
        last: Zxid,
    },
}

/// Reads each transaction of a data directory once, in constant memory. It also reads records that a running server appends meanwhile.
#[derive(Debug)]
pub struct TransactionStream {
    listing: DirectoryListing,
    members: Vec<MemberReader>,
    sequence: Sequence,
}

#[derive(Debug, Default)]
struct Sequence {
    from: Zxid,
    /// The last transaction, unless a gap was reported after it.
    last: Option<Zxid>,
    has_started: bool,
    uncommitted: Option<(Zxid, Zxid)>,
    /// The first zxid of each of the last seconds whose transactions are not confirmed.
    unconfirmed: VecDeque<(i64, Zxid)>,
}

#[derive(Debug)]
struct Cursor {
    /// Indices of the logs that are not finished.
    files: Range<usize>,
    /// Of the next record in the first of them; 0 before its header.
    offset: u64,
    last: Option<Zxid>,
    is_after_damage: bool,
}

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
    /// The record at the cursor.
    head: Option<Head>,
}

impl TransactionStream {
    /// Begins with the first transaction at or after `from`. No gap is reported before that one.
    pub fn open(listing: &DirectoryListing, from: Zxid) -> Self {
        let mut members = Vec::new();
        let mut start = 0;

        for logs in listing.logs().chunk_by(|a, b| a.member == b.member) {
            // A log is named after its first record.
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

    /// The progress, out of [`DirectoryListing::log_bytes`].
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

    /// `None` after the last one.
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
                return self.take_unconfirmed();
            };

            if self.is_uncommitted(head.zxid) {
                let first = self
                    .sequence
                    .uncommitted
                    .map_or(head.zxid, |(first, _)| first);
                self.sequence.uncommitted = Some((first, head.zxid));
                self.members[index].consume();
                continue;
            }
            if let Some((first, last)) = self.sequence.uncommitted.take() {
                return Some(Entry::Uncommitted { first, last });
            }
            if let Some(remark) = self
                .check_continuity(head.zxid)
                .or_else(|| self.check_agreement(head))
            {
                return Some(remark);
            }

            self.consume(head);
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

    /// If the member's log goes from the last transaction straight to the start of a later epoch: that zxid. A snapshot in between means
    /// that the member missed transactions. The leader's snapshot can also be named after transaction 0 of its epoch.
    fn next_epoch(&self, member: &MemberReader) -> Option<Zxid> {
        let next = member.head?.zxid;
        let last = self.sequence.last?;
        if counter(next) != 1
            || epoch(next) <= epoch(last)
            || member.cursor.last != Some(last)
            || member.cursor.is_after_damage
        {
            return None;
        }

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

    fn is_uncommitted(&self, zxid: Zxid) -> bool {
        // Without a member's snapshots, it is unknown whether it got one from the leader.
        let has_earlier_snapshot = |member: &MemberReader| {
            let id = member.id(&self.listing);
            self.listing
                .snapshots()
                .iter()
                .any(|snapshot| Some(snapshot.member) == id && snapshot.zxid < zxid)
        };

        self.members.iter().any(|member| {
            self.next_epoch(member).is_some_and(|next| zxid < next) && has_earlier_snapshot(member)
        })
    }

    fn check_continuity(&mut self, next: Zxid) -> Option<Entry<'static>> {
        if !self.sequence.has_started {
            return None;
        }

        let last = self.sequence.last?;
        if next.0 - 1 == last.0 {
            return None;
        }

        if self
            .members
            .iter()
            .any(|member| self.next_epoch(member) == Some(next))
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

    /// Gives up a member that has another transaction under the same zxid: its folder is from another cluster.
    fn check_agreement(&mut self, head: Head) -> Option<Entry<'static>> {
        let contradicts = |other: Head| {
            other.zxid == head.zxid && (other.time, other.session) != (head.time, head.session)
        };
        let member = self
            .members
            .iter_mut()
            .find(|member| member.head.is_some_and(contradicts))?;
        let log = self.listing.logs().get(member.cursor.files.start)?;
        let damage = Damage::new(&log.path, member.cursor.offset, DamageKind::Malformed);

        member.head = None;
        member.cursor.files.start = member.cursor.files.end;
        Some(Entry::Damage(damage))
    }

    fn consume(&mut self, head: Head) {
        let mut copies = 0;
        for member in &mut self.members {
            if member.head.is_some_and(|other| other.zxid == head.zxid) {
                member.consume();
                copies += 1;
            }
        }

        let sequence = &mut self.sequence;
        sequence.last = Some(head.zxid);
        sequence.has_started |= head.zxid >= sequence.from;
        if !sequence.has_started || (copies >= QUORUM && copies * 2 > self.members.len()) {
            sequence.unconfirmed.clear();
            return;
        }

        // A standalone server stays in epoch 0, and keeps all that it has logged.
        if epoch(head.zxid) == 0 {
            sequence.unconfirmed.clear();
        }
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

    fn take_unconfirmed(&mut self) -> Option<Entry<'static>> {
        let (_, first) = self.sequence.unconfirmed.drain(..).next()?;
        let last = self.sequence.last?;

        // A snapshot is named after a committed transaction, which confirms the earlier ones of its epoch.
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

    fn consume(&mut self) {
        if let Some(head) = self.head.take() {
            self.cursor.offset = head.record.end();
            self.cursor.last = Some(head.zxid);
            self.cursor.is_after_damage = false;
        }
    }

    /// Leaves no head only at the end of the last log. After an error, the cursor is beyond the damage.
    fn read_head(&mut self, listing: &DirectoryListing) -> Result<(), Damage> {
        while self.head.is_none() {
            let Some([log, later @ ..]) = listing.logs().get(self.cursor.files.clone()) else {
                break;
            };

            let offset = self.cursor.offset;
            let step = match self.reader {
                None => LogReader::open(&log.path)
                    .map(|reader| self.reader = Some(reader))
                    .map_err(DamageKind::from),
                Some(_) => self.step(later.first().map(|next| next.zxid)),
            };

            if let Err(kind) = step {
                if matches!(kind, DamageKind::Unreadable(_)) || self.cursor.offset == offset {
                    self.close();
                }
                self.cursor.is_after_damage = true;
                return Err(Damage::new(&log.path, offset, kind));
            }
        }
        Ok(())
    }

    /// Reads the header, a record or the padding. An error that leaves the cursor in place ends the file.
    fn step(&mut self, next_log: Option<Zxid>) -> Result<(), DamageKind> {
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
            Ok(None)
                if is_successor(cursor.last, next_log)
                    || reader.skip_zeros(cursor.offset)?.is_none() =>
            {
                self.close();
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

    fn close(&mut self) {
        self.reader = None;
        self.cursor.files.start += 1;
        self.cursor.offset = 0;
    }
}

/// A running server may have completed the record meanwhile. If not, `offset` moves to the next intact record, if there is one.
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
