//! A table of rows on the disk, ordered by position. Only the start of each block is kept in
//! memory.

use std::convert::Infallible;
use std::io;
use std::ops::Range;
use std::path::Path;

use postcard::ser_flavors::Flavor;
use serde::{Deserialize, Serialize};

use crate::spool::Spool;

const BLOCK_BYTES: u64 = 8 * 1024;
/// The size of a row's header, which holds the row's length, and its position relative to the first
/// position of the block.
const HEADER_BYTES: usize = 6;

/// Identifies the state after one step of a replay. Positions are consecutive numbers from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub struct Position(pub usize);

#[derive(Debug)]
pub(crate) struct Table {
    pub(crate) spool: Spool,
    blocks: Vec<Block>,
    rows: usize,
    encoded: Vec<u8>,
}

#[derive(Debug, Clone, Copy)]
struct Block {
    offset: u64,
    first_row: usize,
    first_position: Position,
}

/// Reads the rows of a table, and caches the last block that it has read.
#[derive(Debug)]
pub(crate) struct Cursor<'a> {
    table: &'a Table,
    bytes: Vec<u8>,
    first_row: usize,
    /// The rows of the cached block, each with its position and its range in `bytes`.
    rows: Vec<(Position, Range<usize>)>,
}

/// An output buffer for postcard that copies numbers byte by byte. Postcard's own buffers call
/// `memcpy` for each number.
struct RowBuffer<'a>(&'a mut Vec<u8>);

impl Flavor for RowBuffer<'_> {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        const MAX_NUMBER_BYTES: usize = 10;

        if bytes.len() <= MAX_NUMBER_BYTES {
            return bytes.iter().try_for_each(|byte| self.try_push(*byte));
        }
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    #[inline]
    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.0.push(byte);
        Ok(())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}

impl Table {
    pub(crate) fn create(folder: &Path) -> io::Result<Self> {
        Ok(Self {
            spool: Spool::create(folder)?,
            blocks: Vec::new(),
            rows: 0,
            encoded: Vec::new(),
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.rows
    }

    /// Appends a row, and returns the number of the block that contains it.
    pub(crate) fn push(&mut self, position: Position, row: &impl Serialize) -> usize {
        let offset = self.spool.len();
        // A new block begins if the last one is full, or if the position's distance from its start
        // does not fit the two bytes in the header.
        let open = self
            .blocks
            .last()
            .filter(|block| offset - block.offset < BLOCK_BYTES);
        let distance =
            open.and_then(|block| u16::try_from(position.0 - block.first_position.0).ok());
        if distance.is_none() {
            self.blocks.push(Block {
                offset,
                first_row: self.rows,
                first_position: position,
            });
        }

        self.encoded.resize(HEADER_BYTES, 0);
        if postcard::serialize_with_flavor(row, RowBuffer(&mut self.encoded)).is_err() {
            self.spool.fail(io::ErrorKind::InvalidData);
        }
        let length = (self.encoded.len() - HEADER_BYTES) as u32;
        self.encoded[..4].copy_from_slice(&length.to_le_bytes());
        self.encoded[4..HEADER_BYTES].copy_from_slice(&distance.unwrap_or(0).to_le_bytes());

        self.spool.append(&self.encoded);
        self.rows += 1;
        self.blocks.len() - 1
    }

    /// The number of blocks that have rows up to a position.
    pub(crate) fn blocks_until(&self, position: Position) -> usize {
        self.blocks
            .partition_point(|block| block.first_position <= position)
    }

    pub(crate) fn rows_of_block(&self, block: usize) -> Range<usize> {
        let start = |block: usize| {
            self.blocks
                .get(block)
                .map_or(self.rows, |block| block.first_row)
        };
        start(block)..start(block + 1)
    }

    pub(crate) fn cursor(&self) -> Cursor<'_> {
        Cursor {
            table: self,
            bytes: Vec::new(),
            first_row: 0,
            rows: Vec::new(),
        }
    }
}

impl Cursor<'_> {
    /// Decodes a row, or returns `None` past the last row or after an error. `T` may consist of
    /// only the first fields of the row.
    pub(crate) fn get<'a, T: Deserialize<'a>>(&'a mut self, row: usize) -> Option<(Position, T)> {
        let (position, range) = self.locate(row)?;

        let decoded = self
            .bytes
            .get(range)
            .and_then(|bytes| postcard::from_bytes(bytes).ok());
        if decoded.is_none() {
            self.table.spool.fail(io::ErrorKind::InvalidData);
        }
        Some((position, decoded?))
    }

    pub(crate) fn position(&mut self, row: usize) -> Option<Position> {
        Some(self.locate(row)?.0)
    }

    /// The number of rows up to and including a position.
    pub(crate) fn rows_until(&mut self, position: Position) -> usize {
        let Some(block) = self.table.blocks_until(position).checked_sub(1) else {
            return 0;
        };

        // This call only loads the block into the cache.
        self.locate(self.table.blocks[block].first_row);
        self.first_row + self.rows.partition_point(|(other, _)| *other <= position)
    }

    /// The rows from one position to another. Both are included.
    pub(crate) fn rows_between(&mut self, from: Position, until: Position) -> Range<usize> {
        let start = from
            .0
            .checked_sub(1)
            .map_or(0, |before| self.rows_until(Position(before)));
        start..self.rows_until(until)
    }

    fn locate(&mut self, row: usize) -> Option<(Position, Range<usize>)> {
        // The subtraction wraps for a row before the cached block, so one comparison covers both
        // sides.
        if row.wrapping_sub(self.first_row) >= self.rows.len() && row < self.table.rows {
            self.read_block(
                self.table
                    .blocks
                    .partition_point(|block| block.first_row <= row)
                    - 1,
            );
        }
        self.rows.get(row - self.first_row).cloned()
    }

    fn read_block(&mut self, number: usize) {
        let Table { spool, blocks, .. } = self.table;
        let block = blocks[number];
        let end = blocks
            .get(number + 1)
            .map_or(spool.len(), |next| next.offset);
        spool.read(block.offset, end - block.offset, &mut self.bytes);

        self.first_row = block.first_row;
        self.rows.clear();

        let mut offset = 0;
        while let Some(&[ref length @ .., low, high]) = self
            .bytes
            .get(offset..)
            .and_then(<[u8]>::first_chunk::<HEADER_BYTES>)
        {
            let position =
                Position(block.first_position.0 + usize::from(u16::from_le_bytes([low, high])));
            let start = offset + HEADER_BYTES;
            offset = start + u32::from_le_bytes(*length) as usize;
            self.rows.push((position, start..offset));
        }
    }
}
