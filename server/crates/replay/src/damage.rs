//! Defects of files, as the readers find them.

use std::io;
use std::path::{Path, PathBuf};

use zooscope_protocol::cluster::files;
use zooscope_protocol::fact::Wording;

/// A place at which a file cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.report().sentence())]
pub struct Damage {
    pub file: PathBuf,
    /// The byte offset of the damaged log record or snapshot field. For a compressed snapshot, this
    /// is an offset into the uncompressed data.
    pub offset: u64,
    pub kind: DamageKind,
}

/// The way in which a file is damaged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DamageKind {
    /// The file ends inside a record, or before the checksum that seals a snapshot. That can happen
    /// if it was copied from a running server.
    Cut,
    Checksum,
    /// The bytes are not in ZooKeeper's format, or contradict another member's log.
    Malformed,
    Unreadable(io::ErrorKind),
}

impl Damage {
    pub(crate) fn new(file: &Path, offset: u64, kind: DamageKind) -> Self {
        Self {
            file: file.to_owned(),
            offset,
            kind,
        }
    }

    /// Converts the damage to the form that the API sends.
    pub fn report(&self) -> files::Damage {
        let kind = match self.kind {
            DamageKind::Cut => files::DamageKind::Cut,
            DamageKind::Checksum => files::DamageKind::WrongChecksum,
            DamageKind::Malformed => files::DamageKind::Malformed,
            DamageKind::Unreadable(_) => files::DamageKind::Unreadable,
        };
        files::Damage {
            file: self.file.display().to_string(),
            offset: self.offset,
            kind,
        }
    }
}

impl From<io::Error> for DamageKind {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => Self::Cut,
            io::ErrorKind::InvalidData | io::ErrorKind::InvalidInput => Self::Malformed,
            kind => Self::Unreadable(kind),
        }
    }
}
