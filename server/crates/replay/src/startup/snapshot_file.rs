//! Walks through one snapshot with ZooKeeper's checks, in ZooKeeper's order. [`crate::Snapshot`]
//! cannot predict the result, because ZooKeeper accepts some damaged files, rejects some intact
//! ones, and does not always fall back to an older one.

use std::collections::HashSet;
use std::fs::File;
use std::hash::BuildHasher as _;
use std::io::{self, BufRead as _, BufReader, Read};

use simd_adler32::Adler32;
use zooscope_host::file::read_at;
use zooscope_protocol::Zxid;
use zooscope_protocol::cluster::startup::{MAX_LOADED_BYTES, StartCause, StartFix};
use zooscope_protocol::fact::FactPath;

use super::members::{CONFIG_PATH, MemberList};
use super::missing_acls::MissingAcls;
use super::obstacle::{fact_path, raise_max_buffer};
use crate::damage::DamageKind;
use crate::data_file::SnapshotFile;
use crate::jute::{Jute, NULL_LENGTH};
use crate::snapshot::{END_OF_SEAL, GZIP_MAGIC, SNAPPY_MAGIC, unpack};
use crate::transaction::DIGEST_VERSION;

const READ_AHEAD_BYTES: usize = 128 * 1024;
const MIN_PLAIN_BYTES: u64 = 10;
const OPEN_ACL_ID: i64 = -1;
const HEADER_BYTES: usize = 16;
const SESSION_BYTES: usize = 12;
/// The size of a znode's ACL id and stored Stat.
const ZNODE_NUMBERS_BYTES: usize = 68;
/// The offsets of `mzxid` and `pzxid` within a znode's [`ZNODE_NUMBERS_BYTES`].
const ZXID_OFFSETS: [usize; 2] = [16, 60];

pub(super) struct Contents {
    /// The highest zxid in the file's name and its znodes.
    pub(super) highest: Zxid,
    pub(super) missing_acls: MissingAcls,
    pub(super) members: Option<MemberList>,
    /// ZooKeeper loads the file only with these settings.
    pub(super) settings: Vec<(StartCause, StartFix)>,
}

pub(super) enum Failure {
    /// ZooKeeper does not count the file as a snapshot.
    Ignored,
    Cut,
    Damaged,
    MissingParent(Option<FactPath>),
    /// ZooKeeper stops without trying an older snapshot.
    Fatal,
    Unreadable,
}

pub(super) fn load(file: &SnapshotFile) -> Result<Contents, Failure> {
    if !looks_complete(file)? {
        return Err(Failure::Ignored);
    }

    // The first walk needs little memory, but assumes depth-first order. If it misses a parent, a
    // second walk that remembers all paths decides.
    match walk(file, Parents::LastPath(Vec::new())) {
        Err(Failure::MissingParent(_)) => walk(file, Parents::Hashes(HashSet::new())),
        result => result,
    }
}

/// Performs the check of ZooKeeper's `SnapStream.isValidSnapshot`, which infers the compression
/// from the file's name.
fn looks_complete(file: &SnapshotFile) -> io::Result<bool> {
    let source = File::open(&file.path)?;
    let extension = file
        .path
        .extension()
        .unwrap_or_default()
        .to_ascii_lowercase();
    let (expected, offset) = match extension.to_str() {
        Some("gz") => (GZIP_MAGIC, 0),
        Some("snappy") => (SNAPPY_MAGIC, 0),
        _ if file.bytes < MIN_PLAIN_BYTES => return Ok(false),
        _ => (END_OF_SEAL, file.bytes - END_OF_SEAL.len() as u64),
    };

    let mut found = vec![0; expected.len()];
    let length = read_at(&source, &mut found, offset)?;
    Ok(&found[..length] == expected)
}

fn walk(file: &SnapshotFile, mut parents: Parents) -> Result<Contents, Failure> {
    let mut input = Input {
        source: BufReader::with_capacity(READ_AHEAD_BYTES, unpack(file)?),
        checksum: Adler32::new(),
    };
    let acl_ids = input.tables()?;

    let mut contents = Contents {
        highest: file.zxid,
        missing_acls: MissingAcls::default(),
        members: None,
        settings: Vec::new(),
    };
    let mut max_bytes = MAX_LOADED_BYTES;
    loop {
        let path = input.string()?;
        if path.as_deref() == Some(b"/") {
            break;
        }

        let bytes = input.length()?.unwrap_or(0);
        if path.as_deref() == Some(CONFIG_PATH.as_bytes()) && bytes <= MAX_LOADED_BYTES {
            let mut data = vec![0; bytes as usize];
            input.fill(&mut data)?;
            contents.members = MemberList::parse(&file.path, &data);
        } else {
            input.skip(bytes)?;
        }

        let numbers = input.array::<ZNODE_NUMBERS_BYTES>()?;
        let zxids = ZXID_OFFSETS
            .iter()
            .filter_map(|&offset| Jute(&numbers[offset..]).i64());
        contents.highest = zxids.map(Zxid).fold(contents.highest, Zxid::max);

        // ZooKeeper crashes on a null path, unless an oversized znode has already made it give up
        // on this file.
        let path = match path {
            Some(path) => path,
            None if max_bytes.max(bytes) > MAX_LOADED_BYTES => return Err(Failure::Damaged),
            None => return Err(Failure::Fatal),
        };
        if bytes > max_bytes {
            let cause = StartCause::LargeZnode {
                path: fact_path(&path),
                bytes,
            };
            contents.settings = vec![(cause, raise_max_buffer(bytes))];
            max_bytes = bytes;
        }
        if Jute(&numbers)
            .i64()
            .is_some_and(|id| id != OPEN_ACL_ID && !acl_ids.contains(&id))
        {
            contents.missing_acls.0.insert(path.clone());
        }
        parents.insert(path)?;
    }

    input.seal()?;
    if input.last_blocks()? == LastBlocks::ZxidWithoutDigest {
        contents
            .settings
            .push((StartCause::SnapshotWithoutDigest, StartFix::DisableDigest));
    }
    Ok(contents)
}

enum Parents {
    /// Only the last path is remembered. That is enough to find each parent in the depth-first
    /// order in which ZooKeeper writes.
    LastPath(Vec<u8>),
    Hashes(HashSet<u64>),
}

impl Parents {
    fn insert(&mut self, path: Vec<u8>) -> Result<(), Failure> {
        let slash = path.iter().rposition(|&byte| byte == b'/');
        if slash.is_some_and(|slash| !self.contains(&path[..slash])) {
            return Err(Failure::MissingParent(fact_path(&path)));
        }

        match self {
            Self::LastPath(last) => *last = path,
            Self::Hashes(hashes) => {
                hashes.insert(hashes.hasher().hash_one(&path[..]));
            }
        }
        Ok(())
    }

    fn contains(&self, path: &[u8]) -> bool {
        match self {
            Self::LastPath(last) => matches!(last.strip_prefix(path), Some([] | [b'/', ..])),
            Self::Hashes(hashes) => hashes.contains(&hashes.hasher().hash_one(path)),
        }
    }
}

#[derive(PartialEq)]
enum LastBlocks {
    Readable,
    ZxidWithoutDigest,
}

struct Input {
    source: BufReader<Box<dyn Read>>,
    checksum: Adler32,
}

impl Input {
    /// Reads the header, the sessions and the ACLs that precede the znodes, and returns the ids of
    /// the ACLs.
    fn tables(&mut self) -> Result<HashSet<i64>, Failure> {
        if !self.array::<HEADER_BYTES>()?.starts_with(b"ZKSN") {
            return Err(Failure::Damaged);
        }

        for _ in 0..self.i32()? {
            self.array::<SESSION_BYTES>()?;
        }

        let mut acl_ids = HashSet::new();
        for _ in 0..self.i32()? {
            acl_ids.insert(self.i64()?);
            let entries = self.i32()?;
            if entries == NULL_LENGTH {
                return Err(Failure::Fatal);
            }

            for _ in 0..entries {
                let (_permissions, _scheme, _id) = (self.i32()?, self.string()?, self.string()?);
            }
        }
        Ok(acl_ids)
    }

    /// Reads the final blocks, which hold the digest and the last zxid. A file that ends inside
    /// either block is accepted as coming from an older version.
    fn last_blocks(&mut self) -> Result<LastBlocks, Failure> {
        match self.digest() {
            Ok(LastBlocks::Readable) => self.seal()?,
            Err(Failure::Cut) => return Ok(LastBlocks::Readable),
            result => return result,
        }

        match self.i64() {
            Ok(_) => self.seal()?,
            Err(Failure::Cut) => {}
            Err(failure) => return Err(failure),
        }
        Ok(LastBlocks::Readable)
    }

    fn digest(&mut self) -> Result<LastBlocks, Failure> {
        let _zxid = self.i64()?;
        let checksum = self.checksum.finish();
        if self.i32()? >= DIGEST_VERSION {
            return self.i64().map(|_| LastBlocks::Readable);
        }

        // In the old format, a digest is a string. If the file has no digest, ZooKeeper misreads
        // the checksum of the next block as the length of that string.
        let length = self.i32()?.cast_unsigned();
        if u64::from(length) <= MAX_LOADED_BYTES {
            self.skip(length.into())?;
            Err(Failure::Fatal)
        } else if length == checksum {
            Ok(LastBlocks::ZxidWithoutDigest)
        } else {
            Err(Failure::Damaged)
        }
    }

    fn seal(&mut self) -> Result<(), Failure> {
        let expected = i64::from(self.checksum.finish());
        if self.i64()? != expected {
            return Err(Failure::Damaged);
        }
        self.string().map(drop)
    }

    fn string(&mut self) -> Result<Option<Vec<u8>>, Failure> {
        let mut bytes = match self.length()? {
            None => return Ok(None),
            Some(length @ ..=MAX_LOADED_BYTES) => vec![0; length as usize],
            Some(_) => return Err(Failure::Damaged),
        };

        self.fill(&mut bytes)?;
        Ok(Some(bytes))
    }

    fn length(&mut self) -> Result<Option<u64>, Failure> {
        match self.i32()? {
            NULL_LENGTH => Ok(None),
            length => length.try_into().map(Some).map_err(|_| Failure::Damaged),
        }
    }

    fn i32(&mut self) -> Result<i32, Failure> {
        self.array().map(i32::from_be_bytes)
    }

    fn i64(&mut self) -> Result<i64, Failure> {
        self.array().map(i64::from_be_bytes)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Failure> {
        let mut bytes = [0; N];
        self.fill(&mut bytes)?;
        Ok(bytes)
    }

    fn fill(&mut self, bytes: &mut [u8]) -> Result<(), Failure> {
        self.source.read_exact(bytes)?;
        self.checksum.write(bytes);
        Ok(())
    }

    fn skip(&mut self, mut remaining: u64) -> Result<(), Failure> {
        while remaining > 0 {
            let ready = self.source.fill_buf()?;
            if ready.is_empty() {
                return Err(Failure::Cut);
            }

            let length = ready.len().min(remaining as usize);
            self.checksum.write(&ready[..length]);
            self.source.consume(length);
            remaining -= length as u64;
        }
        Ok(())
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        match error.into() {
            DamageKind::Cut => Self::Cut,
            DamageKind::Checksum | DamageKind::Malformed => Self::Damaged,
            DamageKind::Unreadable(_) => Self::Unreadable,
        }
    }
}
