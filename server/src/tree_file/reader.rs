//! Reads a file as a stream, within limits, and refuses it at its first error.

mod flat;
mod foreign;
mod size;
mod unsorted;
mod zoonavigator;

use std::cell::Cell;
use std::collections::HashSet;
use std::io::{self, BufRead, BufReader, Read, Write as _};
use std::sync::Arc;

use flate2::bufread::MultiGzDecoder;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use zooscope_host::text::{InvalidText, TextReader};
use zooscope_model::{Coverage, PutResult, Record, Tree};
use zooscope_protocol::action::refusal::{FileDefect, FileRefusal};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::{AclEntry, Stat, ZnodePath, Zxid};

use self::size::{MAX_METADATA_BYTES, ZnodeSize};
use super::format::{Checksum, FORMAT, Header, Omission, Trailer, ZnodeLine};
use super::{Entry, TreeFile};

/// The maximum size of a file before it is decompressed.
pub const MAX_FILE_BYTES: u64 = 256 * 1024 * 1024;
const MAX_TEXT_BYTES: u64 = 2 * 1024 * 1024 * 1024;
/// The maximum length of a line. It has room for the largest data that the console writes, encoded
/// in base64.
pub const MAX_LINE_BYTES: u64 = 24 * 1024 * 1024;
const MAX_ZNODES: usize = 2_000_000;
const MAX_MESSAGE_CHARS: usize = 160;
const MAX_CLUSTER_CHARS: usize = 100;
/// The memory of a znode in a tree, without its name and its data.
const ZNODE_OVERHEAD_BYTES: usize = 256;
/// The additional memory of a znode with children: one node of a B-tree.
const DIRECTORY_OVERHEAD_BYTES: usize = 640;
/// The number of bytes at the start of a file from which its format is detected.
const FORMAT_BYTES: u64 = 32;
const GZIP_FIRST_BYTE: u8 = 0x1f;
const ALL_PERMISSIONS: u32 = 31;

/// Why the reader stops.
#[derive(Debug)]
enum ReadError {
    Defect(FileDefect),
    InvalidText(InvalidText),
    NoMemory,
}

/// What a line says about the data of its znode.
enum Data {
    Bytes(Vec<u8>),
    Null,
    /// The file has the znode only as a parent, or for its ACL.
    Placeholder,
    /// The export has left out the znode's data, but contains all its children.
    Masked,
    /// The export could not read the znode, so its children may be missing too.
    Unread,
}

/// Checks znodes and adds them to a file.
struct FileBuilder<'a> {
    file: TreeFile,
    distinct_acls: HashSet<Arc<[AclEntry]>>,
    reserve: &'a mut dyn FnMut(usize) -> bool,
    /// The memory that was reserved, and that has been freed since.
    spare_bytes: usize,
}

struct Lines<R> {
    text: R,
    /// The current line, including its line break.
    line: Vec<u8>,
    number: u64,
}

/// A reader that fails after a number of bytes. `Read::take` would report a normal end of the file
/// instead.
struct Limited<R> {
    input: R,
    bytes_left: u64,
}

/// A reader that fails if a single znode is too long. The limit is needed because the JSON parser
/// keeps a whole string in memory.
struct ZnodeLimit<'a, R> {
    text: R,
    znode_size: &'a Cell<ZnodeSize>,
}

/// Reads an export of this console or of another tool, with or without gzip. This call blocks.
///
/// `reserve` is called with the bytes of memory that each znode needs, and returns whether that
/// much is available.
pub fn read(
    mut input: impl BufRead,
    reserve: &mut dyn FnMut(usize) -> bool,
) -> Result<TreeFile, FileRefusal> {
    let first_bytes = input.fill_buf();
    let first_bytes = first_bytes.map_err(|error| ReadError::from(error).at(1))?;
    let is_gzip = first_bytes.first() == Some(&GZIP_FIRST_BYTE);
    let input: Box<dyn Read> = if is_gzip {
        Box::new(MultiGzDecoder::new(input))
    } else {
        Box::new(input)
    };
    let mut text = TextReader::new(BufReader::new(Limited {
        input,
        bytes_left: MAX_TEXT_BYTES,
    }));

    // A single read may not return enough bytes to detect the format, because an upload can arrive
    // in pieces of any size. Invalid text is reported by a later read, and only if the file begins
    // like an export. Converting a ZIP file to UTF-8 would not help.
    let mut start = Vec::new();
    let read = text.by_ref().take(FORMAT_BYTES).read_to_end(&mut start);
    match read.map_err(ReadError::from) {
        Ok(_) | Err(ReadError::InvalidText(_)) => {}
        Err(error) => return Err(error.at(1)),
    }
    let text = BufReader::new(start.as_slice().chain(text));

    let mut builder = FileBuilder {
        file: TreeFile::default(),
        distinct_acls: HashSet::new(),
        reserve,
        spare_bytes: 0,
    };
    let mut characters = start.iter().filter(|byte| !byte.is_ascii_whitespace());

    // The first three characters besides whitespace tell the formats apart. This console's own
    // format is a JSON object too, but its first key is not a path.
    match [(); 3].map(|()| characters.next().copied()) {
        [Some(b'{'), Some(b'"'), Some(b'/')] => flat::read_zk_shell(text, &mut builder)?,
        [Some(b'{'), ..] => {
            let mut lines = Lines::new(text);
            read_lines(&mut lines, &mut builder).map_err(|error| error.at(lines.number))?;
            if builder.file.is_partial {
                foreign::add_counters(&mut builder.file, TreeFile::is_placeholder);
            }
            return Ok(builder.file);
        }
        [Some(b'['), ..] => zoonavigator::read(text, &mut builder)?,
        [Some(b'#' | b'/'), ..] | [Some(b'-'), Some(b'/'), _] => {
            flat::read_zkui(text, &mut builder)?;
        }
        _ => return Err(ReadError::from(FileDefect::UnknownFormat).at(1)),
    }

    foreign::add_counters(&mut builder.file, |_, _| true);
    foreign::leave_out_lock_members(&mut builder.file);
    Ok(builder.file)
}

fn read_lines(
    lines: &mut Lines<impl BufRead>,
    builder: &mut FileBuilder<'_>,
) -> Result<(), ReadError> {
    let header = parse_header(lines.next()?)?;
    builder.file.top = header.path;
    builder.file.cluster = Some(header.cluster.chars().take(MAX_CLUSTER_CHARS).collect());
    builder.file.exported_at = Some(header.at);
    builder.file.has_acls = header.acl;
    builder.file.is_partial = header.partial;
    builder.file.certainty = header.certainty;

    let mut checksum = Checksum::default();
    // The first line that is not a znode must be the trailer. If it is neither, the error about the
    // znode is reported.
    let trailer: Trailer = loop {
        let line = lines.next()?;
        let znode = match parse(line) {
            Ok(znode) => znode,
            Err(defect) => break parse(line).map_err(|_| defect)?,
        };
        checksum.add(line, &znode)?;
        builder.add(znode)?;
    };

    let znodes = builder.file.entries.len() as u64;
    if trailer.znodes != znodes || !checksum.matches(&trailer) {
        return Err(FileDefect::WrongChecksum.into());
    }
    if znodes == 0 {
        return Err(FileDefect::NoZnodes.into());
    }

    // Reading to the end also makes gzip verify its own checksum, which covers the header. Its
    // error belongs to the trailer's line, so no further line is counted unless more text follows.
    if !lines.text.fill_buf()?.is_empty() && !lines.next()?.is_empty() {
        return Err(FileDefect::TextAfterEnd.into());
    }
    Ok(())
}

fn parse_header(line: &[u8]) -> Result<Header, FileDefect> {
    #[derive(Deserialize)]
    struct Format {
        format: Option<String>,
    }

    match parse::<Format>(line) {
        Ok(first) if first.format.as_deref() == Some(FORMAT) => parse(line),
        Ok(_) | Err(FileDefect::InvalidJson { .. }) => Err(FileDefect::UnknownFormat),
        Err(defect) => Err(defect),
    }
}

fn parse<T: DeserializeOwned>(line: &[u8]) -> Result<T, FileDefect> {
    if line.len() > MAX_METADATA_BYTES {
        let mut size = ZnodeSize::default();
        size.add(line);
        if size.is_too_large() {
            return Err(size.defect(line.len()));
        }
    }

    serde_json::from_slice(line).map_err(|error| match line.last() {
        Some(b'\n') => invalid_json(&error),
        _ => FileDefect::Truncated,
    })
}

/// Converts an error of the JSON parser. Its message is shortened, because it can quote any amount
/// of the file. Its line number is removed, because the parser saw only a single line.
fn invalid_json(error: &serde_json::Error) -> FileDefect {
    // Writing stops when the buffer is full, so a long message is not copied.
    let mut buffer = [0; 4 * MAX_MESSAGE_CHARS];
    write!(buffer.as_mut_slice(), "{error}").ok();
    let message = String::from_utf8_lossy(&buffer);
    let message = message.trim_end_matches('\0');

    let position = format!(" at line {} column {}", error.line(), error.column());
    let message = message.strip_suffix(&position).unwrap_or(message);

    FileDefect::InvalidJson {
        column: error.column() as u64,
        error: Verbatim::new(message.chars().take(MAX_MESSAGE_CHARS).collect::<String>()),
    }
}

impl<R: BufRead> Lines<R> {
    fn new(text: R) -> Self {
        Self {
            text,
            line: Vec::new(),
            number: 0,
        }
    }

    /// Returns the next line that is not blank, or an empty one at the end of the file.
    fn next(&mut self) -> Result<&[u8], ReadError> {
        self.advance()?;
        while !self.line.is_empty() && self.line.trim_ascii_start().is_empty() {
            self.advance()?;
        }
        Ok(&self.line)
    }

    fn advance(&mut self) -> Result<(), ReadError> {
        self.line.clear();
        self.number += 1;

        let mut text = self.text.by_ref().take(MAX_LINE_BYTES + 1);
        if text.read_until(b'\n', &mut self.line)? as u64 > MAX_LINE_BYTES {
            return Err(FileDefect::ZnodeTooLarge {
                max_bytes: MAX_LINE_BYTES,
            }
            .into());
        }

        // A file whose lines end with CR alone is a single line here. A CR can also be part of a
        // value from zkui, so it counts as a line end only if the start of a znode follows.
        let starts_znode = |pair: &[u8]| matches!(pair, [b'\r', b'{' | b'/']);
        if self.number == 1 && self.line.contains(&b'\r') && self.line.windows(2).any(starts_znode)
        {
            return Err(FileDefect::InvalidLineEnds.into());
        }
        Ok(())
    }
}

impl<R: Read> Read for Limited<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.input.read(buffer)?;
        let bytes_left = self.bytes_left.checked_sub(length as u64);
        self.bytes_left = bytes_left.ok_or(io::ErrorKind::FileTooLarge)?;

        Ok(length)
    }
}

impl<R: Read> Read for ZnodeLimit<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.text.read(buffer)?;
        let mut size = self.znode_size.get();
        size.add(&buffer[..length]);
        self.znode_size.set(size);

        if size.is_too_large() {
            return Err(io::ErrorKind::InvalidData.into());
        }
        Ok(length)
    }
}

impl FileBuilder<'_> {
    fn add(&mut self, mut line: ZnodeLine) -> Result<(), ReadError> {
        if self.file.entries.len() >= MAX_ZNODES {
            return Err(FileDefect::TooManyZnodes {
                max: MAX_ZNODES as u64,
            }
            .into());
        }

        let is_top = self.file.entries.is_empty();
        let parent_bytes = self.check_position(&line.path, is_top)?;
        let number = Zxid(self.file.entries.len() as i64 + 1);
        if let Some(reason) = line.omission_reason(self.file.has_acls) {
            self.file.omitted.add(&line.path, reason);
        }

        let data = take_data(&mut line)?;
        let is_placeholder = matches!(data, Data::Placeholder);
        let record = record(&line, data, number)?;

        let data_bytes = record.data.len();
        // Long data takes memory twice: all of it in `long_data`, and a copy of its start in the
        // tree.
        let is_long = data_bytes > Tree::DATA_BYTES;
        let copy_bytes = if is_long { Tree::DATA_BYTES } else { 0 };
        let znode_bytes = ZNODE_OVERHEAD_BYTES + line.path.name().len() + data_bytes;
        self.reserve(znode_bytes + copy_bytes + parent_bytes)?;

        let acl = line.acl.map(|acl| self.share_acl(acl)).transpose()?;
        self.file.entries.push(Entry {
            acl,
            is_placeholder,
        });
        if is_long {
            self.file.long_data.insert(number, record.data.clone());
        }

        if is_top {
            self.file.tree.put_with_ancestors(&line.path, record);
        } else if self.file.tree.put(&line.path, record) != PutResult::Created {
            return Err(FileDefect::DuplicatePath.into());
        }
        Ok(())
    }

    fn check_depth(path: &ZnodePath) -> Result<(), FileDefect> {
        let max = Tree::MAX_DEPTH as u64;
        match path.depth() > Tree::MAX_DEPTH {
            true => Err(FileDefect::PathTooDeep { max }),
            false => Ok(()),
        }
    }

    fn check_acl(acl: &[AclEntry]) -> Result<(), FileDefect> {
        let is_valid =
            |entry: &AclEntry| !entry.scheme.is_empty() && entry.permissions <= ALL_PERMISSIONS;
        match !acl.is_empty() && acl.iter().all(is_valid) {
            true => Ok(()),
            false => Err(FileDefect::InvalidAcl),
        }
    }

    /// Checks that a znode fits into the tree read so far. Returns the additional bytes of memory
    /// that its ancestors need because of it.
    fn check_position(&self, path: &ZnodePath, is_top: bool) -> Result<usize, FileDefect> {
        Self::check_depth(path)?;
        if !path.is_within(&self.file.top) {
            return Err(FileDefect::PathOutsideTop);
        }

        match (is_top, *path == self.file.top) {
            (true, true) => {
                let ancestor_bytes = ZNODE_OVERHEAD_BYTES + DIRECTORY_OVERHEAD_BYTES;
                return Ok(path.depth() * ancestor_bytes + path.as_str().len());
            }
            (true, false) => return Err(FileDefect::ParentMissing),
            (false, true) => return Err(FileDefect::DuplicatePath),
            (false, false) => {}
        }

        let parent = path.parent().and_then(|parent| self.file.tree.get(&parent));
        let parent = parent.filter(|parent| !parent.is_left_out());
        let parent = parent.ok_or(FileDefect::ParentMissing)?;
        if parent.stat().owner().is_some() {
            return Err(FileDefect::ParentEphemeral);
        }

        let is_first_child = parent.child_count() == 0;
        Ok(usize::from(is_first_child) * DIRECTORY_OVERHEAD_BYTES)
    }

    fn share_acl(&mut self, acl: Vec<AclEntry>) -> Result<Arc<[AclEntry]>, ReadError> {
        if let Some(known) = self.distinct_acls.get(acl.as_slice()) {
            return Ok(known.clone());
        }

        Self::check_acl(&acl)?;

        let bytes =
            |entry: &AclEntry| 2 * size_of::<AclEntry>() + entry.scheme.len() + entry.id.len();
        self.reserve(acl.iter().map(bytes).sum())?;

        let acl = Arc::<[AclEntry]>::from(acl);
        self.distinct_acls.insert(acl.clone());
        Ok(acl)
    }

    fn reserve(&mut self, bytes: usize) -> Result<(), ReadError> {
        let reused = bytes.min(self.spare_bytes);
        self.spare_bytes -= reused;

        (self.reserve)(bytes - reused)
            .then_some(())
            .ok_or(ReadError::NoMemory)
    }
}

/// Fails unless exactly one field of the line describes the data.
fn take_data(line: &mut ZnodeLine) -> Result<Data, FileDefect> {
    match (
        line.text.take(),
        line.base64.take(),
        line.null,
        line.omitted,
    ) {
        (Some(text), None, false, None) => Ok(Data::Bytes(text.into_bytes())),
        (None, Some(bytes), false, None) => Ok(Data::Bytes(bytes.0)),
        (None, None, true, None) => Ok(Data::Null),
        (None, None, false, Some(Omission::NotSaved)) => Ok(Data::Placeholder),
        (None, None, false, Some(Omission::Masked)) => Ok(Data::Masked),
        (None, None, false, Some(Omission::Unreadable)) => Ok(Data::Unread),
        (None, None, false, None) if line.changed => Ok(Data::Unread),
        _ => Err(FileDefect::AmbiguousData),
    }
}

/// The record that a mirror would have for the znode, except that its data is not truncated.
fn record(line: &ZnodeLine, data: Data, number: Zxid) -> Result<Record, FileDefect> {
    let counter = i32::try_from(line.children_created).map_err(|_| FileDefect::InvalidCounter)?;
    let stat = Stat {
        czxid: number,
        // ZooKeeper counts both creations and deletions of children in `cversion`, so
        // `children_created()` is half the sum of `cversion` and `num_children`. This stat has no
        // children, so `cversion` must be twice the counter.
        cversion: counter.wrapping_mul(2),
        ephemeral_owner: line.session.map_or(0, |session| session.0),
        ..Stat::default()
    };
    let empty = Record {
        stat,
        data: Arc::default(),
        is_null: false,
        readable: true,
        coverage: match line.children_left_out {
            true => Coverage::LeftOutUncounted,
            false => Coverage::Full,
        },
    };

    Ok(match data {
        Data::Bytes(bytes) => Record {
            // The length fits into an `i32`, because a line is much shorter than 2 GiB.
            stat: Stat {
                data_length: bytes.len() as i32,
                ..stat
            },
            data: bytes.into(),
            ..empty
        },
        Data::Null => Record {
            is_null: true,
            ..empty
        },
        Data::Placeholder => empty,
        Data::Masked => Record {
            readable: false,
            ..empty
        },
        // The export could not read this znode, so its stat and its number of children are unknown.
        // `UNKNOWN_VERSION` marks that, as it does in a mirror for a znode that the console may not
        // read.
        Data::Unread => Record {
            stat: Stat {
                version: Stat::UNKNOWN_VERSION,
                ..stat
            },
            readable: false,
            ..empty
        },
    })
}

impl ReadError {
    /// Converts an error of the JSON parser. `znode_size` is the size that a
    /// [`ZnodeLimit`] has measured for the current znode.
    fn of_json(error: serde_json::Error, znode_size: ZnodeSize) -> Self {
        if znode_size.is_too_large() {
            znode_size.defect(error.column()).into()
        } else if error.is_io() || error.is_eof() {
            io::Error::from(error).into()
        } else {
            invalid_json(&error).into()
        }
    }

    fn at(self, line: u64) -> FileRefusal {
        match self {
            Self::Defect(defect) => FileRefusal::InvalidFile { line, defect },
            Self::InvalidText(InvalidText { line }) => FileRefusal::InvalidFile {
                line,
                defect: FileDefect::InvalidText,
            },
            Self::NoMemory => FileRefusal::UploadMemoryFull { line },
        }
    }
}

impl From<FileDefect> for ReadError {
    fn from(defect: FileDefect) -> Self {
        Self::Defect(defect)
    }
}

impl From<io::Error> for ReadError {
    fn from(error: io::Error) -> Self {
        let error = match error.downcast() {
            Ok(cause) => return Self::InvalidText(cause),
            Err(error) => error,
        };

        Self::Defect(match error.kind() {
            io::ErrorKind::UnexpectedEof => FileDefect::Truncated,
            io::ErrorKind::FileTooLarge => FileDefect::TextTooLarge {
                max_bytes: MAX_TEXT_BYTES,
            },
            _ => FileDefect::DamagedGzip,
        })
    }
}
