//! One snapshot or transaction log on the disk.

use std::path::PathBuf;

use zooscope_host::file::disk_bytes;
use zooscope_protocol::Zxid;

/// A file that is named after a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataFile {
    pub path: PathBuf,
    /// From the name. 0 for a snapshot with another name, such as a download from the AdminServer.
    pub zxid: Zxid,
    /// The same number for the files of one server.
    pub member: usize,
    /// Its length when it was listed.
    pub bytes: u64,
}

impl DataFile {
    /// The part of its length that uses the disk, or 0 if it is gone. ZooKeeper extends a log by 64 MiB at a time, as a sparse file.
    pub fn disk_bytes(&self) -> u64 {
        std::fs::metadata(&self.path).map_or(0, |file| disk_bytes(&file).min(self.bytes))
    }
}

/// Named after the last transaction before the snapshot began.
pub type SnapshotFile = DataFile;

/// Named after its first transaction.
pub type LogFile = DataFile;
