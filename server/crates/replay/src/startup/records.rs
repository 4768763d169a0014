//! Classifies the records of one log as `FileTxnIterator` does, and continues behind damage.

use std::io;
use std::path::Path;

use zooscope_protocol::cluster::startup::{MAX_LOADED_BYTES, StartCause, StartFix, StartHeadline};

use super::obstacle::{Checked, fact_path, raise_max_buffer, unreadable, verbatim};
use crate::damage::DamageKind;
use crate::jute::{Jute, NULL_LENGTH};
use crate::log::{
    END_OF_RECORD, FIRST_RECORD_OFFSET, LogReader, MIN_PAYLOAD_BYTES, PREFIX_BYTES, Record,
};
use crate::transaction::{Operation, Transaction};

/// The size of a `CloseSession` record that lists no ephemeral znodes: a transaction header and a
/// digest.
const CLOSE_WITHOUT_LIST_BYTES: usize = MIN_PAYLOAD_BYTES + 12;

pub(super) enum Item<'a> {
    Transaction {
        transaction: Transaction<'a>,
        /// The setting that ZooKeeper needs in order to read this record, if any, with the reason.
        setting: Option<(StartCause, StartFix)>,
    },
    Defect {
        cause: StartCause,
        offset: u64,
        /// The offset at which reading continues, if intact records follow.
        resume: Option<u64>,
    },
}

pub(super) struct Records<'a> {
    path: &'a Path,
    reader: LogReader,
    /// The offset of the next item, or `None` at the end of the log.
    offset: Option<u64>,
}

impl<'a> Records<'a> {
    pub(super) fn open(path: &'a Path) -> Checked<Self> {
        let reader = LogReader::open(path).map_err(|_| unreadable(path))?;
        Ok(Self {
            path,
            reader,
            offset: Some(0),
        })
    }

    pub(super) fn next(&mut self) -> Checked<Option<Item<'_>>> {
        let offset = match self.offset.take() {
            None => return Ok(None),
            Some(0) => match self.header_defect().map_err(|_| unreadable(self.path))? {
                None => FIRST_RECORD_OFFSET,
                defect => return Ok(defect),
            },
            Some(offset) => offset,
        };

        if let Some(record) = self.intact_record(offset)? {
            return self.transaction(record).map(Some);
        }

        let rest = self
            .reader
            .skip_zeros(offset)
            .map_err(|_| unreadable(self.path))?;
        if rest.is_none() {
            return Ok(None);
        }

        // A running server may have completed the record in the meantime.
        let resume = self.reader.search(offset + 1);
        self.reader.invalidate();
        if let Some(record) = self.intact_record(offset)? {
            return self.transaction(record).map(Some);
        }

        self.offset = resume;
        let cause = self
            .record_defect(offset)
            .map_err(|_| unreadable(self.path))?;
        Ok(Some(Item::Defect {
            cause,
            offset,
            resume,
        }))
    }

    fn intact_record(&mut self, offset: u64) -> Checked<Option<Record>> {
        match self.reader.record(offset) {
            Err(DamageKind::Unreadable(_)) => Err(unreadable(self.path)),
            result => Ok(result.ok().flatten()),
        }
    }

    /// Checks the header of the log. Like ZooKeeper, this ignores the format version.
    fn header_defect(&mut self) -> io::Result<Option<Item<'static>>> {
        let cause = match self.reader.bytes(0, FIRST_RECORD_OFFSET as usize)? {
            header if header.len() < FIRST_RECORD_OFFSET as usize => StartCause::CutHeader,
            header if header.starts_with(b"ZKLG") => return Ok(None),
            _ => StartCause::WrongHeader,
        };

        let has_records = self.reader.search(FIRST_RECORD_OFFSET).is_some();
        self.offset = has_records.then_some(FIRST_RECORD_OFFSET);
        Ok(Some(Item::Defect {
            cause,
            offset: 0,
            resume: self.offset,
        }))
    }

    /// Classifies a bad record in the order of ZooKeeper's checks: first the length, then the last
    /// byte, then the checksum.
    fn record_defect(&mut self, offset: u64) -> io::Result<StartCause> {
        let mut prefix = Jute(self.reader.bytes(offset, PREFIX_BYTES)?);
        let length = prefix.i64().and_then(|_| prefix.i32()).unwrap_or(0);
        let Ok(length @ ..=MAX_LOADED_BYTES) = u64::try_from(length) else {
            return Ok(StartCause::WrongLength { offset });
        };

        let last_byte = self.reader.byte(offset + PREFIX_BYTES as u64 + length)?;
        Ok(if length > 0 && last_byte == END_OF_RECORD {
            StartCause::WrongChecksum { offset }
        } else {
            StartCause::IncompleteRecord { offset }
        })
    }

    fn transaction(&mut self, record: Record) -> Checked<Item<'_>> {
        let offset = record.offset;
        let Some(transaction) = self.reader.transaction(record, 0) else {
            return Err(StartHeadline::UnknownRecord {
                file: verbatim(self.path),
                offset,
            });
        };

        self.offset = Some(record.end());
        Ok(Item::Transaction {
            transaction,
            setting: required_setting(&transaction, record),
        })
    }
}

fn required_setting(
    transaction: &Transaction<'_>,
    record: Record,
) -> Option<(StartCause, StartFix)> {
    let Transaction { zxid, session, .. } = *transaction;
    let bytes = record.payload_bytes as u64;
    if bytes > MAX_LOADED_BYTES {
        let path = main_path(transaction).and_then(|path| fact_path(path.as_bytes()));
        return Some((
            StartCause::LargeRecord {
                zxid,
                session,
                path,
                bytes,
            },
            raise_max_buffer(bytes),
        ));
    }

    let lacks_list = matches!(transaction.operation, Operation::CloseSession { .. })
        && record.payload_bytes == CLOSE_WITHOUT_LIST_BYTES;
    (lacks_list && transaction.digest.is_some_and(fails_as_list)).then_some((
        StartCause::CloseWithoutList { zxid },
        StartFix::DisableCloseList,
    ))
}

/// Returns whether ZooKeeper fails to read a `CloseSession` record that has this digest, but no
/// list of ephemeral znodes.
///
/// If ZooKeeper expects that list, it misreads the digest's version, 2, as the number of paths, and
/// the digest itself as the lengths of those paths. It tolerates a record that ends inside the
/// paths, but not an unreasonable length.
fn fails_as_list(digest: u64) -> bool {
    let halves = [(digest >> 32) as u32, digest as u32];
    let length = halves
        .into_iter()
        .find(|half| !matches!(half.cast_signed(), 0 | NULL_LENGTH));
    length.is_some_and(|length| u64::from(length) > MAX_LOADED_BYTES)
}

fn main_path<'a>(transaction: &Transaction<'a>) -> Option<&'a str> {
    if let Operation::CloseSession { ephemerals } = transaction.operation {
        return ephemerals.iter().next();
    }

    let largest = transaction.parts().max_by_key(|part| match part {
        Operation::Create { data, .. } | Operation::SetData { data, .. } => data.len(),
        _ => 0,
    });
    largest?.path()
}
