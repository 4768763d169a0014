//! One snapshot or transaction log on the disk.

use std::path::PathBuf;

use zooscope_protocol::Zxid;

/// A file that is named after a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataFile {
    pub path: PathBuf,
    /// From the name. 0 for a snapshot with another name, such as a download from the AdminServer.
    pub zxid: Zxid,
    /// The same number for the files of one server.
    pub member: usize,
    /// Its size when it was listed.
    pub bytes: u64,
}

/// Named after the last transaction before the snapshot began.
pub type SnapshotFile = DataFile;

/// Named after its first transaction.
pub type LogFile = DataFile;
