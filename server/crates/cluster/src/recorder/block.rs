//! Encodes and decodes the compressed blocks in which a recording file stores its rows.
//!
//! A block is one zlib stream. It stores the rows column by column, because the values of one
//! column resemble each other and so compress well. One hold of a lock that has a new directory
//! takes about 30 bytes, of which 16 are the UUID in the name of the holder's znode.
//!
//! A change of this format needs a migration step in `file::SCHEMA`.

mod texts;

use std::io::{self, Read as _, Write as _};

use flate2::Compression;
use flate2::read::ZlibDecoder;
use flate2::write::ZlibEncoder;
use zooscope_model::Record;
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::{SessionId, Stat, Timestamp, ZnodePath, Zxid};

use self::texts::{TextReader, TextWriter};
use super::row::Row;

/// The most rows in one block.
pub(super) const MAX_ROWS: usize = 4_096;

const NUMBER_COLUMNS: usize = 20;
/// The number of bits for flags in the flags column. The higher bits of that column store
/// `Row::timed_out`, which is nearly always 0.
const FLAG_BITS: u32 = 16;

/// The number of leading columns that store the difference from the previous row, because their
/// values rise slowly.
const RISING_COLUMNS: usize = 4;
/// The size from which a column gets its own Huffman code. For a shorter column, that would cost
/// more than it saves.
const MIN_SEPARATE_BYTES: usize = 256;
/// The value in the column of locks which means that the lock is the znode's parent directory.
const PARENT: &str = ".";

impl Row {
    /// Returns the row's values for the numeric columns. `session` is the index of the znode's
    /// owner among the sessions of the block.
    fn numbers(&self, session: i64) -> [i64; NUMBER_COLUMNS] {
        let stat = &self.record.stat;
        let offset = |at: Option<Timestamp>| at.map_or(0, |at| at.0.wrapping_sub(self.since.0));
        let (end, deleter) = self.end.map_or((0, 0), end_numbers);

        // The index in this array is the number of the bit that `from_numbers` reads.
        let flags = [
            self.record.readable,
            self.is_observed,
            self.until.is_some(),
            self.acquired.is_some(),
            self.held_since.is_some(),
            self.stalled_since.is_some(),
            self.is_claim,
            self.is_item,
        ];
        let flags = flags
            .iter()
            .rfold(0_i64, |bits, flag| bits << 1 | i64::from(*flag));

        [
            self.id,
            stat.czxid.0,
            stat.ctime.0,
            self.since.0,
            flags | i64::from(self.timed_out) << FLAG_BITS,
            offset(self.until),
            offset(self.acquired),
            offset(self.held_since),
            offset(self.stalled_since),
            stat.mtime.0.wrapping_sub(stat.ctime.0),
            stat.version.into(),
            stat.cversion.into(),
            stat.num_children.into(),
            self.record.data.len() as i64,
            session,
            self.recipe.unwrap_or_default(),
            self.name.unwrap_or_default(),
            end,
            deleter,
            self.missed.into(),
        ]
    }

    /// The inverse of [`Self::numbers`]. It removes the row's data from the start of `data`.
    fn from_numbers(
        numbers: [i64; NUMBER_COLUMNS],
        (path, lock): (ZnodePath, Option<ZnodePath>),
        sessions: &[i64],
        data: &mut &[u8],
    ) -> Option<Self> {
        let [
            id,
            czxid,
            ctime,
            since,
            flags,
            until,
            acquired,
            held_since,
            stalled_since,
            mtime,
            version,
            cversion,
            children,
            data_length,
            session,
            recipe,
            name,
            end,
            deleter,
            missed,
        ] = numbers;
        let has_flag = |bit: u32| flags >> bit & 1 == 1;
        let time = |bit, offset| has_flag(bit).then_some(Timestamp(since.wrapping_add(offset)));

        let stat = Stat {
            czxid: Zxid(czxid),
            ctime: Timestamp(ctime),
            mtime: Timestamp(ctime.wrapping_add(mtime)),
            version: version.try_into().ok()?,
            cversion: cversion.try_into().ok()?,
            num_children: children.try_into().ok()?,
            data_length: data_length.try_into().ok()?,
            ephemeral_owner: *sessions.get(usize::try_from(session).ok()?)?,
            ..Stat::default()
        };
        let record = Record {
            stat,
            data: data.split_off(..usize::try_from(data_length).ok()?)?.into(),
            readable: has_flag(0),
            ..Record::default()
        };

        Some(Self {
            id,
            path,
            record,
            lock,
            recipe: (recipe != 0).then_some(recipe),
            name: (name != 0).then_some(name),
            since: Timestamp(since),
            is_observed: has_flag(1),
            is_claim: has_flag(6),
            is_item: has_flag(7),
            until: time(2, until),
            acquired: time(3, acquired),
            held_since: time(4, held_since),
            stalled_since: time(5, stalled_since),
            timed_out: (flags >> FLAG_BITS).try_into().ok()?,
            end: end_of(end, deleter),
            missed: missed.try_into().ok()?,
        })
    }
}

/// Encodes how a contender ended as two numbers: a code that starts at 1, and the id of the session
/// that deleted the znode, or 0.
pub(super) fn end_numbers(end: ContenderEnd) -> (i64, i64) {
    match end {
        ContenderEnd::Released => (1, 0),
        ContenderEnd::ReleasedOrClosed => (2, 0),
        ContenderEnd::SessionClosed => (3, 0),
        ContenderEnd::SessionEnded => (4, 0),
        ContenderEnd::ConsoleAction => (5, 0),
        ContenderEnd::Expired => (6, 0),
        ContenderEnd::DeletedBy(session) => (7, session.0),
    }
}

/// The inverse of [`end_numbers`].
pub(super) fn end_of(code: i64, deleter: i64) -> Option<ContenderEnd> {
    match code {
        1 => Some(ContenderEnd::Released),
        2 => Some(ContenderEnd::ReleasedOrClosed),
        3 => Some(ContenderEnd::SessionClosed),
        4 => Some(ContenderEnd::SessionEnded),
        5 => Some(ContenderEnd::ConsoleAction),
        6 => Some(ContenderEnd::Expired),
        7 => Some(ContenderEnd::DeletedBy(SessionId(deleter))),
        _ => None,
    }
}

/// Compresses rows into a block. They compress best if they are sorted by id.
pub(super) fn encode(rows: &[&Row]) -> io::Result<Vec<u8>> {
    let mut sessions = Vec::from_iter(rows.iter().map(|row| row.record.stat.ephemeral_owner));
    sessions.sort_unstable();
    sessions.dedup();

    let mut numbers: [Vec<i64>; NUMBER_COLUMNS] = Default::default();
    let [mut directories, mut names, mut locks] = <[TextWriter; 3]>::default();
    let mut data = Vec::new();
    for row in rows {
        let session = sessions.partition_point(|id| *id < row.record.stat.ephemeral_owner);
        for (column, number) in numbers.iter_mut().zip(row.numbers(session as i64)) {
            column.push(number);
        }

        let (directory, name) = row.path.as_str().rsplit_once('/').unwrap_or_default();
        directories.push(directory);
        names.push(name);
        locks.push(match &row.lock {
            Some(lock) if lock.as_str() == directory => PARENT,
            Some(lock) => lock.as_str(),
            None => "",
        });
        data.extend_from_slice(&row.record.data);
    }

    to_differences(&mut sessions);
    numbers[..RISING_COLUMNS]
        .iter_mut()
        .for_each(|column| to_differences(column));

    let mut columns = vec![encode_numbers(&sessions)?];
    for column in &numbers {
        columns.push(encode_numbers(column)?);
    }
    for texts in [directories, names, locks] {
        columns.extend([encode_numbers(&texts.shared)?, texts.rests, texts.uuids]);
    }
    columns.push(data);
    compress(&columns)
}

/// Decodes a block, or returns `None` if it is damaged. zlib's checksum covers the whole block.
pub(super) fn decode(block: &[u8]) -> Option<Vec<Row>> {
    let mut bytes = Vec::new();
    ZlibDecoder::new(block).read_to_end(&mut bytes).ok()?;
    let rest = &mut bytes.as_slice();

    let mut sessions = take_numbers(rest)?;
    from_differences(&mut sessions);
    let mut numbers: [Vec<i64>; NUMBER_COLUMNS] = Default::default();
    for column in &mut numbers {
        *column = take_numbers(rest)?;
    }
    numbers[..RISING_COLUMNS]
        .iter_mut()
        .for_each(|column| from_differences(column));

    let count = numbers[0].len();
    if numbers.iter().any(|column| column.len() != count) {
        return None;
    }

    let mut directories = take_texts(rest)?;
    let mut names = take_texts(rest)?;
    let mut locks = take_texts(rest)?;
    let mut data = take_column(rest)?;

    let row = |index: usize| {
        let directory = directories.next_text()?;
        let path = ZnodePath::parse(&[directory, names.next_text()?].join("/")).ok()?;
        let lock = match locks.next_text()? {
            "" => None,
            PARENT => path.parent(),
            lock => Some(ZnodePath::parse(lock).ok()?),
        };

        let numbers = std::array::from_fn(|column| numbers[column][index]);
        Row::from_numbers(numbers, (path, lock), &sessions, &mut data)
    };
    (0..count).map(row).collect()
}

fn compress(columns: &[Vec<u8>]) -> io::Result<Vec<u8>> {
    let mut stream = ZlibEncoder::new(Vec::new(), Compression::default());
    for column in columns {
        stream.write_all(&postcard::to_vec(&column.len()).map_err(io::Error::other)?)?;
        stream.write_all(column)?;

        // A flush begins a new Huffman code.
        if column.len() >= MIN_SEPARATE_BYTES {
            stream.flush()?;
        }
    }
    stream.finish()
}

fn take_column<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (column, rest) = postcard::take_from_bytes(bytes).ok()?;
    *bytes = rest;
    Some(column)
}

/// Encodes a column of numbers. Repetitions of the last value are counted instead of stored,
/// because most columns have the same value in all rows.
fn encode_numbers(numbers: &[i64]) -> io::Result<Vec<u8>> {
    let last = numbers.last();
    let last_other = numbers.iter().rposition(|number| Some(number) != last);
    // Store the numbers up to and including the first one of the final run of equal values.
    // `take_numbers` repeats that value until the column has its full length.
    let stored = numbers.get(..last_other.map_or(1, |index| index + 2));

    postcard::to_vec(&(numbers.len(), stored.unwrap_or_default())).map_err(io::Error::other)
}

fn take_numbers(bytes: &mut &[u8]) -> Option<Vec<i64>> {
    let (count, mut numbers): (usize, Vec<i64>) = postcard::from_bytes(take_column(bytes)?).ok()?;
    if count > MAX_ROWS {
        return None;
    }

    numbers.resize(count, numbers.last().copied().unwrap_or_default());
    Some(numbers)
}

fn take_texts<'a>(bytes: &mut &'a [u8]) -> Option<TextReader<'a>> {
    let shared = take_numbers(bytes)?;
    let rests = take_column(bytes)?;
    Some(TextReader::new(shared, rests, take_column(bytes)?))
}

fn to_differences(numbers: &mut [i64]) {
    let mut previous = 0;
    for number in numbers {
        let value = *number;
        *number = value.wrapping_sub(previous);
        previous = value;
    }
}

fn from_differences(numbers: &mut [i64]) {
    let mut previous = 0;
    for number in numbers {
        *number = number.wrapping_add(previous);
        previous = *number;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn any_path() -> impl Strategy<Value = ZnodePath> {
        let uuid = "[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}";
        let name = format!("([äöa-cA-]{{1,3}}|[0-9a-f]{{31,33}}|{uuid}){{1,2}}");
        let text = prop::string::string_regex(&format!("/|(/{name}){{1,3}}")).unwrap();
        text.prop_map(|text| ZnodePath::parse(&text).unwrap())
    }

    fn any_row() -> impl Strategy<Value = Row> {
        let number = || prop_oneof![0..3_i64, any::<i64>()];
        let time = move || prop::option::of(number().prop_map(Timestamp));
        let parts = (
            (any_path(), prop::option::of(any_path()), any::<bool>()),
            prop::array::uniform7(number()),
            [time(), time(), time(), time()],
            any::<([i32; 3], [bool; 2], Vec<u8>)>(),
            (prop::array::uniform2(prop::option::of(1..9_i64)), 0..8_i64),
        );

        parts.prop_map(|(paths, numbers, times, rest, ([recipe, name], end))| {
            let (path, lock, is_in_lock) = paths;
            let [id, czxid, ctime, mtime, since, session, deleter] = numbers;
            let [until, acquired, held_since, stalled_since] = times;
            let ([version, cversion, num_children], [readable, is_observed], data) = rest;

            let stat = Stat {
                czxid: Zxid(czxid),
                ctime: Timestamp(ctime),
                mtime: Timestamp(mtime),
                version,
                cversion,
                num_children,
                ephemeral_owner: session,
                data_length: data.len() as i32,
                ..Stat::default()
            };
            Row {
                id,
                lock: if is_in_lock { path.parent() } else { lock },
                path,
                record: Record {
                    stat,
                    data: data.into(),
                    readable,
                    ..Record::default()
                },
                recipe,
                name,
                since: Timestamp(since),
                until,
                acquired,
                held_since,
                stalled_since,
                is_observed,
                end: end_of(end, deleter),
                missed: version.cast_unsigned(),
                timed_out: cversion.cast_unsigned(),
                is_claim: num_children < 0,
                is_item: version < 0,
            }
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn any_rows_are_read_back(rows in prop::collection::vec(any_row(), 0..12)) {
            let block = encode(&Vec::from_iter(&rows)).unwrap();
            prop_assert_eq!(decode(&block), Some(rows));
        }
    }

    #[test]
    fn damaged_block_yields_no_other_rows() {
        let row = Row {
            path: ZnodePath::parse("/locks/order-1").unwrap(),
            ..Row::default()
        };
        let block = encode(&[&row]).unwrap();

        for index in 0..block.len() {
            let mut flipped = block.clone();
            flipped[index] ^= 4;

            for damaged in [&flipped[..], &block[..index]] {
                assert!(decode(damaged).is_none_or(|rows| rows == [row.clone()]));
            }
        }
    }
}
