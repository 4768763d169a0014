//! The lines of the format `zooscope.tree.1`, and their writer.

use std::io::{self, BufWriter, Write};

use flate2::Compression;
use flate2::write::{GzDecoder, GzEncoder};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use zooscope_protocol::action::SetData;
use zooscope_protocol::cluster::files::Certainty;
use zooscope_protocol::tree::export::OmissionReason;
use zooscope_protocol::{AclEntry, Bytes, RevisionId, SessionId, Timestamp, ZnodePath, Zxid};

pub(super) const FORMAT: &str = "zooscope.tree.1";
/// The longest text that is written as a JSON string, after escaping. It is about the size of the
/// largest data in base64. Escapes can make a text six times as long, and its line would then be
/// too long for the reader.
const MAX_ESCAPED_TEXT_BYTES: usize = SetData::MAX_DATA / 3 * 4;
const MAX_NAMED_PATHS: usize = 20;
const BUFFER_BYTES: usize = 64 * 1024;

/// The first line of a file, without its key `format`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Header {
    pub cluster: String,
    pub path: ZnodePath,
    /// The revision that was exported, or `None` if the znodes come from the audit log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<RevisionId>,
    pub at: Timestamp,
    pub acl: bool,
    /// Whether the file has only selected subtrees below `path`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
    /// The last transaction, in an export from a data directory. An export from a running cluster
    /// has no single last transaction: the mirror shows all writes that were confirmed before the
    /// export began, and may show later ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zxid: Option<Zxid>,
    /// How certain the tree is at `zxid`. It is set whenever `zxid` is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certainty: Option<Certainty>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ZnodeLine {
    pub path: ZnodePath,
    /// The data if it is UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) text: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) base64: Option<Bytes>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) null: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub omitted: Option<Omission>,
    /// Whether the data or the ACL is newer than the revision, or missing because the znode was
    /// deleted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub changed: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acl: Option<Vec<AclEntry>>,
    /// The owner of an ephemeral znode.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session: Option<SessionId>,
    /// ZooKeeper's counter for sequential children.
    pub children_created: u32,
    /// Whether it is the top of a left-out subtree. The file then has none of its children.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub children_left_out: bool,
}

/// Why a line has no data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Omission {
    Masked,
    /// The console may not read the znode, so its children may be missing too.
    Unreadable,
    /// The file has the znode only as a parent, or for its ACL.
    NotSaved,
}

/// The last line of a file.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Trailer {
    pub znodes: u64,
    /// The hash of all lines between the header and the trailer. A reader uses [`Checksum`].
    pub(super) sha256: String,
    /// The number of ephemeral znodes. The file lists them, but they are never imported.
    #[serde(default)]
    pub ephemerals: u64,
    /// The persistent znodes that cannot be imported, because the file lacks their data, their ACLs
    /// or password hashes. Their descendants cannot be imported either, and may be
    /// missing.
    #[serde(default)]
    pub left_out: CountedPaths,
    /// The roots of the subtrees that the console leaves out of its mirror.
    #[serde(default, skip_serializing_if = "CountedPaths::is_empty")]
    pub children_left_out: CountedPaths,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CountedPaths {
    pub count: u64,
    /// The first twenty of the counted paths.
    pub paths: Vec<ZnodePath>,
}

/// Checks the znodes of a file against its trailer.
///
/// The hash may be that of the lines as they are, which other programs can compute. It may also be
/// that of the lines as [`FileWriter`] writes them, so that an editor or a JSON tool can change the
/// line ends, the spaces and the order of keys.
#[derive(Default)]
pub(super) struct Checksum {
    as_read: Sha256,
    as_written: HashWriter,
}

#[derive(Default)]
struct HashWriter(Sha256);

/// Reads the trailer of a compressed file while that arrives, so that the sender and the receiver
/// work at the same time.
#[derive(Debug)]
pub struct TrailerReader(io::Result<GzDecoder<LastLine>>);

/// Keeps only the last line of the text that is written to it.
#[derive(Debug, Default)]
struct LastLine(Vec<u8>);

/// Compresses a file in memory, piece by piece.
#[derive(Debug)]
pub struct FileWriter {
    /// The lines are buffered, because each call of the encoder has a fixed cost.
    file: BufWriter<GzEncoder<Vec<u8>>>,
    has_acls: bool,
    znodes: u64,
    ephemerals: u64,
    left_out: CountedPaths,
    children_left_out: CountedPaths,
    hash: Sha256,
    /// The buffer for the current line.
    line: Vec<u8>,
}

impl ZnodeLine {
    /// Creates the line for a znode, without data.
    pub fn new(path: ZnodePath) -> Self {
        Self {
            path,
            ..Self::default()
        }
    }

    pub fn placeholder(path: ZnodePath) -> Self {
        Self {
            omitted: Some(Omission::NotSaved),
            ..Self::new(path)
        }
    }

    /// Returns why this line makes its file incomplete. `has_acls` says whether the file has ACLs.
    ///
    /// An ephemeral znode never does, because it is not imported. Neither does a znode that lacks
    /// its long data or its ACL because it was deleted during the export.
    pub fn omission_reason(&self, has_acls: bool) -> Option<OmissionReason> {
        let is_acl_incomplete = match &self.acl {
            Some(acl) => acl.iter().any(AclEntry::lacks_password_hash),
            None => has_acls && !self.changed && self.omitted.is_none(),
        };

        match self.omitted {
            _ if self.session.is_some() => None,
            Some(Omission::Masked) => Some(OmissionReason::Masked),
            Some(Omission::Unreadable) => Some(OmissionReason::Unreadable),
            _ if is_acl_incomplete => Some(OmissionReason::Acl),
            _ => self.children_left_out.then_some(OmissionReason::LeftOut),
        }
    }

    /// Sets the znode's data. `None` stands for null data.
    pub fn set_data(&mut self, data: Option<&[u8]>) {
        self.omitted = None;
        let Some(data) = data else {
            self.null = true;
            return;
        };

        match std::str::from_utf8(data) {
            Ok(text) if fits_json_string(text) => {
                self.text = Some(text.to_owned());
            }
            _ => self.base64 = Some(Bytes(data.to_vec())),
        }
    }
}

impl CountedPaths {
    fn is_empty(&self) -> bool {
        self.count == 0
    }

    fn add(&mut self, path: &ZnodePath) {
        self.count += 1;
        if self.paths.len() < MAX_NAMED_PATHS {
            self.paths.push(path.clone());
        }
    }
}

impl Default for TrailerReader {
    fn default() -> Self {
        Self(Ok(GzDecoder::new(LastLine::default())))
    }
}

impl TrailerReader {
    /// Takes the next piece of the compressed file.
    pub fn add(&mut self, piece: &[u8]) {
        if let Ok(decoder) = &mut self.0
            && let Err(error) = decoder.write_all(piece)
        {
            self.0 = Err(error);
        }
    }

    /// Returns the trailer. Fails if the file is not complete.
    pub fn finish(self) -> io::Result<Trailer> {
        let LastLine(line) = self.0?.finish()?;
        Ok(serde_json::from_slice(&line)?)
    }
}

impl io::Write for LastLine {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        let Some((_, before_last)) = text.split_last() else {
            return Ok(0);
        };

        let line_break = before_last.iter().rposition(|byte| *byte == b'\n');
        if line_break.is_some() || self.0.ends_with(b"\n") {
            self.0.clear();
        }
        self.0.extend(&text[line_break.map_or(0, |at| at + 1)..]);
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Checksum {
    pub(super) fn add(&mut self, line: &[u8], znode: &ZnodeLine) -> io::Result<()> {
        self.as_read.update(line);
        write_line(&mut self.as_written, znode)
    }

    pub(super) fn matches(self, trailer: &Trailer) -> bool {
        [self.as_read, self.as_written.0]
            .into_iter()
            .any(|hash| hex::encode(hash.finalize()) == trailer.sha256)
    }
}

impl Write for HashWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl FileWriter {
    pub fn new(header: &Header) -> io::Result<Self> {
        #[derive(Serialize)]
        struct FirstLine<'a> {
            format: &'static str,
            #[serde(flatten)]
            header: &'a Header,
        }

        let encoder = GzEncoder::new(Vec::new(), Compression::fast());
        let mut file = BufWriter::with_capacity(BUFFER_BYTES, encoder);
        let format = FORMAT;
        write_line(&mut file, &FirstLine { format, header })?;

        Ok(Self {
            file,
            has_acls: header.acl,
            znodes: 0,
            ephemerals: 0,
            left_out: CountedPaths::default(),
            children_left_out: CountedPaths::default(),
            hash: Sha256::new(),
            line: Vec::new(),
        })
    }

    /// Writes the line of a znode, and returns its length before compression.
    pub fn write(&mut self, znode: &ZnodeLine) -> io::Result<usize> {
        self.line.clear();
        write_line(&mut self.line, znode)?;
        self.file.write_all(&self.line)?;
        self.hash.update(&self.line);

        self.znodes += 1;
        self.ephemerals += u64::from(znode.session.is_some());

        let reason = znode.omission_reason(self.has_acls);
        if reason.is_some_and(|reason| reason != OmissionReason::LeftOut) {
            self.left_out.add(&znode.path);
        }
        if znode.children_left_out {
            self.children_left_out.add(&znode.path);
        }

        Ok(self.line.len())
    }

    /// Returns the compressed bytes that were produced since the last call.
    pub fn take_output(&mut self) -> Vec<u8> {
        std::mem::take(self.file.get_mut().get_mut())
    }

    /// Writes the trailer, and returns the rest of the output.
    pub fn finish(mut self) -> io::Result<Vec<u8>> {
        let trailer = Trailer {
            znodes: self.znodes,
            sha256: hex::encode(self.hash.finalize()),
            ephemerals: self.ephemerals,
            left_out: self.left_out,
            children_left_out: self.children_left_out,
        };
        write_line(&mut self.file, &trailer)?;
        self.file.into_inner()?.finish()
    }
}

/// Whether a text is short enough after escaping, where a control character takes up to six bytes,
/// as in `\u0001`.
fn fits_json_string(text: &str) -> bool {
    let length = |byte| match byte {
        b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 2,
        ..b' ' => 6,
        _ => 1,
    };
    text.len() <= MAX_ESCAPED_TEXT_BYTES / 6
        || text.bytes().map(length).sum::<usize>() <= MAX_ESCAPED_TEXT_BYTES
}

fn write_line(output: &mut impl Write, value: &impl Serialize) -> io::Result<()> {
    serde_json::to_writer(&mut *output, value)?;
    output.write_all(b"\n")
}
