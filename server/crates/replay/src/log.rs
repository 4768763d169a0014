//! Reads the records of one `log.*` file, as `FileTxnLog` writes them: a header, records with
//! checksums, then zeros.

use std::fs::File;
use std::io;
use std::path::Path;

use zooscope_host::file::read_at;

use crate::damage::DamageKind;
use crate::jute::{Jute, MAX_LENGTH};
use crate::transaction::{Place, Transaction};

/// The magic number and format version 2 at the start of a log. A database id follows them.
const MAGIC: &[u8] = b"ZKLG\0\0\0\x02";
pub(crate) const FIRST_RECORD_OFFSET: u64 = 16;
/// The size of the checksum and the length that precede each record's payload.
pub(crate) const PREFIX_BYTES: usize = 12;
/// The size of a transaction's header: session, cxid, zxid, time and type.
pub(crate) const MIN_PAYLOAD_BYTES: usize = 32;
pub(crate) const END_OF_RECORD: u8 = b'B';
const READ_AHEAD_BYTES: usize = 128 * 1024;
/// The search for intact records gives up on a file after checking this many bytes with wrong
/// checksums. Without a limit, the search would take quadratic time.
const MAX_REJECTED_BYTES: usize = 64 * 1024 * 1024;

/// A record with the right checksum.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Record {
    pub(crate) offset: u64,
    pub(crate) payload_bytes: usize,
}

impl Record {
    /// Returns the offset after the record, which ends with the one byte `END_OF_RECORD`.
    pub(crate) fn end(self) -> u64 {
        self.offset + (PREFIX_BYTES + self.payload_bytes + 1) as u64
    }
}

#[derive(Debug)]
pub(crate) struct LogReader {
    file: File,
    /// The bytes of the file from `window_offset` on.
    window: Vec<u8>,
    window_offset: u64,
    rejected_bytes: usize,
}

impl LogReader {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        Ok(Self {
            file,
            window: Vec::new(),
            window_offset: 0,
            rejected_bytes: 0,
        })
    }

    pub(crate) fn check_header(&mut self) -> Result<(), DamageKind> {
        let header = self.bytes(0, FIRST_RECORD_OFFSET as usize)?;
        if header.len() < FIRST_RECORD_OFFSET as usize {
            return Err(DamageKind::Cut);
        }
        if !header.starts_with(MAGIC) {
            return Err(DamageKind::Malformed);
        }
        Ok(())
    }

    /// Reads the record at `offset`. Returns `None` at zero padding and at the end of the file.
    pub(crate) fn record(&mut self, offset: u64) -> Result<Option<Record>, DamageKind> {
        let mut prefix = Jute(self.bytes(offset, PREFIX_BYTES)?);
        if prefix.0.iter().all(|&byte| byte == 0) {
            return Ok(None);
        }

        let (checksum, length) = prefix.i64().zip(prefix.i32()).ok_or(DamageKind::Cut)?;
        let checksum = u32::try_from(checksum).map_err(|_| DamageKind::Checksum)?;
        let payload_bytes = match usize::try_from(length) {
            Ok(0) => return Err(DamageKind::Cut),
            Ok(length @ MIN_PAYLOAD_BYTES..=MAX_LENGTH) => length,
            _ => return Err(DamageKind::Malformed),
        };

        // The record's last byte is checked first, so that the window only grows if the file really
        // is that long.
        let record = Record {
            offset,
            payload_bytes,
        };
        match self.byte(record.end() - 1)? {
            END_OF_RECORD => {}
            0 => return Err(DamageKind::Cut),
            _ => return Err(DamageKind::Malformed),
        }

        let payload = self.bytes(offset + PREFIX_BYTES as u64, payload_bytes)?;
        if payload.len() < payload_bytes || simd_adler32::adler32(&payload) != checksum {
            self.rejected_bytes = self.rejected_bytes.saturating_add(payload_bytes);
            return Err(DamageKind::Checksum);
        }
        Ok(Some(record))
    }

    /// Decodes the record that was read last.
    pub(crate) fn transaction(&self, record: Record, file: u32) -> Option<Transaction<'_>> {
        let payload = self.cached(record.offset + PREFIX_BYTES as u64, record.payload_bytes)?;
        Transaction::decode(
            payload,
            Place {
                file,
                offset: record.offset,
            },
        )
    }

    /// Discards what was read ahead, because a running server may have written there since.
    pub(crate) fn invalidate(&mut self) {
        self.window.clear();
    }

    /// The offset of the first intact record at or after `offset`.
    pub(crate) fn search(&mut self, mut offset: u64) -> Option<u64> {
        while self.rejected_bytes < MAX_REJECTED_BYTES {
            // A record begins with four zeros and a checksum of four bytes, which is not zero. So
            // one of its bytes 4 to 7 is not zero, and it starts at most 7 bytes before the next
            // such byte. This skips the padding quickly.
            let checksum_byte = self.skip_zeros(offset + 4).ok()??;
            offset = offset.max(checksum_byte.saturating_sub(7));

            if let Ok(Some(_)) = self.record(offset) {
                return Some(offset);
            }
            offset += 1;
        }
        None
    }

    /// The offset of the first byte at or after `offset` that is not zero.
    pub(crate) fn skip_zeros(&mut self, mut offset: u64) -> io::Result<Option<u64>> {
        static ZEROS: [u8; 4096] = [0; 4096];

        loop {
            let block = self.bytes(offset, ZEROS.len())?;
            if block.is_empty() {
                return Ok(None);
            }
            if !ZEROS.starts_with(block) {
                let zeros = block.iter().take_while(|&&byte| byte == 0).count();
                return Ok(Some(offset + zeros as u64));
            }
            offset += block.len() as u64;
        }
    }

    /// Reads one byte without moving the window. Returns 0 beyond the end of the file.
    pub(crate) fn byte(&self, offset: u64) -> io::Result<u8> {
        if let Some(&[byte]) = self.cached(offset, 1) {
            return Ok(byte);
        }

        let mut byte = [0];
        read_at(&self.file, &mut byte, offset)?;
        Ok(byte[0])
    }

    fn cached(&self, offset: u64, length: usize) -> Option<&[u8]> {
        let start = usize::try_from(offset.checked_sub(self.window_offset)?).ok()?;
        self.window.get(start..)?.get(..length)
    }

    /// Returns `length` bytes from `offset`, or fewer at the end of the file.
    pub(crate) fn bytes(&mut self, offset: u64, length: usize) -> io::Result<&[u8]> {
        if self.cached(offset, length).is_none() {
            // A new vector is allocated, because in debug builds, `resize` writes byte by byte.
            let size = length.max(READ_AHEAD_BYTES);
            if self.window.len() != size {
                self.window = vec![0; size];
            }
            self.window_offset = offset;

            let read = read_at(&self.file, &mut self.window, offset);
            self.window.truncate(*read.as_ref().unwrap_or(&0));
            read?;
        }
        Ok(self.cached(offset, length).unwrap_or(&self.window))
    }
}
