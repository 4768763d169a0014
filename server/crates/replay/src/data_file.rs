//! One snapshot or transaction log on the disk.

use std::path::PathBuf;

use zooscope_host::file::disk_bytes;
use zooscope_protocol::Zxid;

/// A snapshot or transaction log, whose file name contains a zxid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataFile {
    pub path: PathBuf,
    /// The zxid in the file's name. It is 0 for a snapshot with a different kind of name, such as a
    /// download from the AdminServer.
    pub zxid: Zxid,
    /// A number that identifies the server to which the file belongs.
    pub member: usize,
    /// The length of the file at the time when it was listed.
    pub bytes: u64,
}

impl DataFile {
    /// Returns the disk space that the file really uses, or 0 if it is gone. This can be far below
    /// its length, because ZooKeeper extends a log by 64 MiB at a time, as a sparse file.
    pub fn disk_bytes(&self) -> u64 {
        std::fs::metadata(&self.path).map_or(0, |file| disk_bytes(&file).min(self.bytes))
    }
}

/// A snapshot, which is named after the last transaction before it began.
pub type SnapshotFile = DataFile;

/// A transaction log, which is named after its first transaction.
pub type LogFile = DataFile;
