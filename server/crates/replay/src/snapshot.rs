//! Reads a `snapshot.*` file, as `FileSnap` writes it: plain, or packed with gzip or snappy.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};

use flate2::bufread::MultiGzDecoder;
use simd_adler32::Adler32;
use zooscope_host::file::read_exact_at;
use zooscope_protocol::{AclEntry, SessionId, Timestamp, ZnodePath, Zxid};

use crate::damage::{Damage, DamageKind};
use crate::data_file::SnapshotFile;
use crate::jute::{self, Jute};
use crate::transaction::{DIGEST_VERSION, acl_entry};

/// The magic number and format version 2 at the start of a snapshot. A database id follows them.
const MAGIC: &[u8] = b"ZKSN\0\0\0\x02";
pub(crate) const GZIP_MAGIC: &[u8] = b"\x1f\x8b";
/// The magic number of snappy-java's own framing format. Two version numbers follow it.
pub(crate) const SNAPPY_MAGIC: &[u8] = b"\x82SNAPPY\0";
const SNAPPY_HEADER_BYTES: usize = 16;
/// An upper bound for snappy's compression ratio: its longest copy instruction expands 3 bytes
/// to 64.
const MAX_SNAPPY_RATIO: usize = 22;
const READ_AHEAD_BYTES: usize = 128 * 1024;

/// The id of the ACL that gives everyone all permissions (31). A snapshot does not list it.
const OPEN_ACL_ID: i64 = -1;
/// The size of a znode's ACL id and stored Stat.
const ZNODE_NUMBERS_BYTES: usize = 68;
/// The size of a seal, which ends each section of a snapshot, and consists of a checksum and the
/// string `/`.
const SEAL_BYTES: usize = 13;
pub(crate) const END_OF_SEAL: &[u8] = b"\0\0\0\x01/";
/// The size of an optional block after the tree: a zxid (8 bytes), the digest's version (4), the
/// digest (8), and a seal.
const DIGEST_BLOCK_BYTES: usize = 20 + SEAL_BYTES;
const ZXID_BLOCK_BYTES: usize = 8 + SEAL_BYTES;

/// A tree that a server wrote while it went on applying transactions. Each znode is from some
/// moment between `zxid` and `exact_from`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    /// The zxid in the file's name. A replay begins with the next transaction.
    pub zxid: Zxid,
    /// The highest zxid anywhere in the file. A replayed tree is exact from there on.
    pub exact_from: Zxid,
    /// The open sessions, with their timeouts in milliseconds.
    pub sessions: Vec<(SessionId, i32)>,
    /// The ACLs by their ids. ACLs that were first used while the snapshot was written are missing.
    pub acls: HashMap<i64, Vec<AclEntry>>,
    /// A zxid, and the digest of the tree after that transaction. The zxid is 0 in a snapshot that
    /// was received from the leader.
    pub digest: Option<(Zxid, u64)>,
    /// The server's last transaction when it finished writing the file. ZooKeeper stores this since
    /// 3.9.
    pub last_zxid: Option<Zxid>,
}

/// One entry of a [`Snapshot`]'s tree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotZnode<'a> {
    pub path: ZnodePath,
    pub data: &'a [u8],
    /// Whether the data is null, which clients distinguish from empty data. If so, `data` is empty.
    pub is_null: bool,
    /// A key of [`Snapshot::acls`].
    pub acl: i64,
    pub stat: StoredStat,
}

/// A znode's stat as ZooKeeper stores it (`StatPersisted`). Clients see different values for
/// `cversion` and the owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct StoredStat {
    pub czxid: Zxid,
    pub mzxid: Zxid,
    pub pzxid: Zxid,
    pub ctime: Timestamp,
    pub mtime: Timestamp,
    pub version: i32,
    /// The number of children that were ever created.
    pub cversion: i32,
    pub aversion: i32,
    /// The stored owner: a session id, 0 for a persistent znode, `i64::MIN` for a container, or
    /// `0xff0000` followed by 40 bits of TTL.
    pub owner: i64,
}

impl SnapshotZnode<'_> {
    /// Returns the size of this znode in an uncompressed snapshot.
    pub(crate) fn stored_bytes(&self) -> u64 {
        (2 * size_of::<i32>() + self.path.as_str().len() + self.data.len() + ZNODE_NUMBERS_BYTES)
            as u64
    }
}

impl Snapshot {
    /// Reads a snapshot, and passes each znode to `visit`, parents first. The compression is
    /// detected from the first bytes of the file.
    ///
    /// # Errors
    /// Returns the first defect in the file. The caller must then discard the visited znodes,
    /// because they are only verified by the checksums at the end.
    pub fn read(file: &SnapshotFile, visit: impl FnMut(SnapshotZnode<'_>)) -> Result<Self, Damage> {
        let source = unpack(file).map_err(|error| Damage::new(&file.path, 0, error.into()))?;
        let mut input = Input {
            source,
            buffer: Vec::new(),
            buffer_offset: 0,
            position: 0,
            checksum: Adler32::new(),
            checked: 0,
            field_offset: 0,
        };

        input
            .snapshot(file.zxid, visit)
            .map_err(|kind| Damage::new(&file.path, input.field_offset, kind))
    }

    /// Guesses [`Self::exact_from`] from the last block of the file, whose checksum is not
    /// verified. `None` if the file is packed, or has no such block, as before ZooKeeper 3.6.
    pub fn peek_exact_from(file: &SnapshotFile) -> Option<Zxid> {
        let mut tail = [0; SEAL_BYTES + DIGEST_BLOCK_BYTES];
        let offset = file.bytes.checked_sub(tail.len() as u64)?;
        read_exact_at(&File::open(&file.path).ok()?, &mut tail, offset).ok()?;

        // The last block holds either a zxid or a digest. Both kinds follow a seal, and begin with
        // a zxid.
        let (_, block) = [ZXID_BLOCK_BYTES, DIGEST_BLOCK_BYTES]
            .map(|length| tail.split_at(tail.len() - length))
            .into_iter()
            .find(|(before, block)| {
                before.ends_with(END_OF_SEAL) && block.ends_with(END_OF_SEAL)
            })?;
        Some(file.zxid.max(Zxid(Jute(block).i64()?)))
    }
}

/// Whether a file that begins with these bytes can be a snapshot.
pub(crate) fn has_magic(start: &[u8]) -> bool {
    [MAGIC, GZIP_MAGIC, SNAPPY_MAGIC]
        .iter()
        .any(|magic| start.starts_with(magic))
}

pub(crate) fn unpack(file: &SnapshotFile) -> io::Result<Box<dyn Read>> {
    let mut packed = BufReader::new(File::open(&file.path)?);
    let start = packed.fill_buf()?;

    if start.starts_with(GZIP_MAGIC) {
        Ok(Box::new(MultiGzDecoder::new(packed)))
    } else if start.starts_with(SNAPPY_MAGIC) {
        packed.read_exact(&mut [0; SNAPPY_HEADER_BYTES])?;
        Ok(Box::new(SnappyBlocks {
            packed,
            block: io::Cursor::default(),
        }))
    } else {
        Ok(Box::new(packed))
    }
}

/// Unpacks buffers of raw snappy.
struct SnappyBlocks {
    packed: BufReader<File>,
    block: io::Cursor<Vec<u8>>,
}

impl SnappyBlocks {
    fn next_block(&mut self) -> io::Result<Vec<u8>> {
        let mut length = [0; 4];
        self.packed.read_exact(&mut length)?;
        let length = jute::length(i32::from_be_bytes(length)).ok_or(io::ErrorKind::InvalidData)?;

        let mut block = Vec::new();
        if self
            .packed
            .by_ref()
            .take(length as u64)
            .read_to_end(&mut block)?
            < length
        {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }

        let is_plausible = snap::raw::decompress_len(&block)
            .is_ok_and(|unpacked| unpacked / MAX_SNAPPY_RATIO <= length);
        if !is_plausible {
            return Err(io::ErrorKind::InvalidData.into());
        }
        snap::raw::Decoder::new()
            .decompress_vec(&block)
            .map_err(|_| io::ErrorKind::InvalidData.into())
    }
}

impl Read for SnappyBlocks {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.block.fill_buf()?.is_empty() && !self.packed.fill_buf()?.is_empty() {
            self.block = io::Cursor::new(self.next_block()?);
        }
        self.block.read(buffer)
    }
}

/// The unpacked bytes, with their running checksum.
struct Input {
    source: Box<dyn Read>,
    buffer: Vec<u8>,
    buffer_offset: u64,
    /// The number of bytes in `buffer` that have been decoded.
    position: usize,
    checksum: Adler32,
    /// The number of bytes in `buffer` that have been added to the checksum.
    checked: usize,
    /// The offset of the field that is being read, at which a defect is reported.
    field_offset: u64,
}

impl Input {
    fn snapshot(
        &mut self,
        zxid: Zxid,
        mut visit: impl FnMut(SnapshotZnode<'_>),
    ) -> Result<Snapshot, DamageKind> {
        if self.take(MAGIC.len())? != MAGIC {
            return Err(DamageKind::Malformed);
        }
        let _database_id = self.i64()?;

        let mut sessions = Vec::new();
        for _ in 0..self.length()? {
            sessions.push((SessionId(self.i64()?), self.i32()?));
        }

        let mut acls = HashMap::from([(OPEN_ACL_ID, vec![acl_entry(31, b"world", b"anyone")])]);
        for _ in 0..self.length()? {
            acls.insert(self.i64()?, self.acl()?);
        }

        let mut newest = zxid;
        while let Some(znode) = self.znode()? {
            let stat = &znode.stat;
            newest = newest.max(stat.czxid).max(stat.mzxid).max(stat.pzxid);
            visit(znode);
        }
        self.seal()?;

        // The digest block and the zxid block can each be switched off, so only the remaining
        // length shows which of them follow.
        let rest = self.fill(DIGEST_BLOCK_BYTES + ZXID_BLOCK_BYTES + 1)?;
        let digest = if rest >= DIGEST_BLOCK_BYTES {
            self.digest_block()?
        } else {
            None
        };
        let last_zxid = if self.fill(1)? > 0 {
            Some(self.zxid_block()?)
        } else {
            None
        };
        if self.fill(1)? > 0 {
            return Err(DamageKind::Malformed);
        }

        let in_blocks = digest.map(|(zxid, _)| zxid).max(last_zxid);
        let exact_from = newest.max(in_blocks.unwrap_or(zxid));
        Ok(Snapshot {
            zxid,
            exact_from,
            sessions,
            acls,
            digest,
            last_zxid,
        })
    }

    fn acl(&mut self) -> Result<Vec<AclEntry>, DamageKind> {
        let mut entries = Vec::new();

        for _ in 0..self.length()? {
            let permissions = self.i32()?;
            let scheme = self.buffer()?.to_vec();
            entries.push(acl_entry(permissions, &scheme, self.buffer()?));
        }
        Ok(entries)
    }

    /// Reads the next znode, or returns `None` at the end of the list. The root is stored with an
    /// empty path, and the path `/` marks the end.
    fn znode(&mut self) -> Result<Option<SnapshotZnode<'_>>, DamageKind> {
        let path = match str::from_utf8(self.buffer()?) {
            Ok("/") => return Ok(None),
            Ok("") => ZnodePath::root(),
            Ok(path) => ZnodePath::parse(path).map_err(|_| DamageKind::Malformed)?,
            Err(_) => return Err(DamageKind::Malformed),
        };

        let stored_length = self.i32()?;
        let length = jute::length(stored_length).ok_or(DamageKind::Malformed)?;
        let (data, numbers) = self.take(length + ZNODE_NUMBERS_BYTES)?.split_at(length);

        let (acl, stat) = decode_numbers(Jute(numbers)).ok_or(DamageKind::Cut)?;
        Ok(Some(SnapshotZnode {
            path,
            data,
            is_null: stored_length == jute::NULL_LENGTH,
            acl,
            stat,
        }))
    }

    fn digest_block(&mut self) -> Result<Option<(Zxid, u64)>, DamageKind> {
        let zxid = Zxid(self.i64()?);
        let version = self.i32()?;
        let digest = self.i64()?.cast_unsigned();
        self.seal()?;

        Ok((version == DIGEST_VERSION || zxid == Zxid(0)).then_some((zxid, digest)))
    }

    fn zxid_block(&mut self) -> Result<Zxid, DamageKind> {
        let zxid = Zxid(self.i64()?);
        self.seal()?;
        Ok(zxid)
    }

    fn seal(&mut self) -> Result<(), DamageKind> {
        self.update_checksum();
        let expected = i64::from(self.checksum.finish());

        if self.i64()? != expected {
            return Err(DamageKind::Checksum);
        }
        if self.buffer()? != b"/" {
            return Err(DamageKind::Malformed);
        }
        Ok(())
    }

    fn i32(&mut self) -> Result<i32, DamageKind> {
        Jute(self.take(4)?).i32().ok_or(DamageKind::Cut)
    }

    fn i64(&mut self) -> Result<i64, DamageKind> {
        Jute(self.take(8)?).i64().ok_or(DamageKind::Cut)
    }

    fn length(&mut self) -> Result<usize, DamageKind> {
        jute::length(self.i32()?).ok_or(DamageKind::Malformed)
    }

    fn buffer(&mut self) -> Result<&[u8], DamageKind> {
        let length = self.length()?;
        self.take(length)
    }

    fn take(&mut self, length: usize) -> Result<&[u8], DamageKind> {
        if self.fill(length)? < length {
            return Err(DamageKind::Cut);
        }

        let start = self.position;
        self.position += length;
        Ok(&self.buffer[start..self.position])
    }

    /// Returns how many bytes are ready: fewer than `wanted` only at the end. The buffer grows only
    /// by bytes that exist.
    fn fill(&mut self, wanted: usize) -> Result<usize, DamageKind> {
        self.field_offset = self.buffer_offset + self.position as u64;

        if self.buffer.len() - self.position < wanted {
            self.update_checksum();
            self.buffer.drain(..self.position);
            self.buffer_offset = self.field_offset;
            (self.position, self.checked) = (0, 0);

            let limit = wanted.max(READ_AHEAD_BYTES) as u64;
            if let Err(error) = self
                .source
                .by_ref()
                .take(limit)
                .read_to_end(&mut self.buffer)
            {
                self.field_offset += self.buffer.len() as u64;
                return Err(error.into());
            }
        }
        Ok(self.buffer.len() - self.position)
    }

    fn update_checksum(&mut self) {
        self.checksum
            .write(&self.buffer[self.checked..self.position]);
        self.checked = self.position;
    }
}

fn decode_numbers(mut input: Jute<'_>) -> Option<(i64, StoredStat)> {
    let acl = input.i64()?;
    let stat = StoredStat {
        czxid: Zxid(input.i64()?),
        mzxid: Zxid(input.i64()?),
        ctime: Timestamp(input.i64()?),
        mtime: Timestamp(input.i64()?),
        version: input.i32()?,
        cversion: input.i32()?,
        aversion: input.i32()?,
        owner: input.i64()?,
        pzxid: Zxid(input.i64()?),
    };
    Some((acl, stat))
}
