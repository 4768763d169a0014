//! Estimates the memory and the disk space that opening a data directory needs. The factors were
//! measured on the directory of `make bench`.

use std::fmt;
use std::path::PathBuf;

use zooscope_host::resources::{available_memory, free_bytes, is_in_memory};
use zooscope_host::temporary;
use zooscope_model::Tree;
use zooscope_protocol::text::size::format_size;
use zooscope_replay::{DataFile, Detail, DirectoryListing, LoadOptions, Snapshot};

const MEMORY_PER_ZNODE: u64 = 600;
/// The minimum size of a znode in an uncompressed snapshot, in bytes.
const MIN_STORED_ZNODE: u64 = 80;
const USUAL_PACKING_RATIO: u64 = 8;

/// A resource that will probably run out. The amounts are in bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Shortage {
    Memory {
        needed: u64,
        available: u64,
    },
    Disk {
        folder: PathBuf,
        needed: u64,
        available: u64,
    },
}

/// Returns the resources that will probably run out. A snapshot is read only if its size alone
/// cannot show that there is enough memory.
pub fn shortages(listing: &DirectoryListing, options: &LoadOptions) -> Vec<Shortage> {
    let snapshots = listing
        .snapshots()
        .iter()
        .filter(|file| (options.since..=options.until).contains(&file.zxid));
    let largest = snapshots.max_by_key(|file| unpacked_bytes(file));
    let snapshot_bytes = largest.map_or(0, unpacked_bytes);

    // All members of an ensemble log the same transactions, so only the member with the largest
    // logs counts.
    let logs: Vec<_> = listing.logs_between(options.since, options.until).collect();
    let by_member = logs
        .chunk_by(|a, b| a.member == b.member)
        .map(|logs| logs.iter().copied().map(DataFile::disk_bytes).sum());
    let log_bytes: u64 = by_member.max().unwrap_or(0);
    // An index of the changes alone takes a third of the logs' size. With trees, it takes 25% more
    // than the logs and two snapshots.
    let disk = match options.detail {
        Detail::Changes => log_bytes / 3,
        Detail::Trees => (log_bytes + 2 * snapshot_bytes) / 4 * 5,
    };

    let mut found = Vec::new();
    let folder = &options.folder;
    let available = free_bytes(folder);
    if disk > available {
        found.push(Shortage::Disk {
            folder: folder.clone(),
            needed: disk,
            available,
        });
    }

    let available = available_memory();
    // A temporary folder on a file system such as tmpfs takes memory too.
    let in_folder = if is_in_memory(folder) { disk } else { 0 };
    // This first estimate assumes the most znodes that a snapshot of this size can have. Only if
    // they would not fit is the snapshot read for a better estimate.
    if in_folder + snapshot_bytes / MIN_STORED_ZNODE * MEMORY_PER_ZNODE > available {
        let needed = in_folder + largest.map_or(0, tree_bytes);
        found.extend((needed > available).then_some(Shortage::Memory { needed, available }));
    }
    found
}

fn unpacked_bytes(snapshot: &DataFile) -> u64 {
    let is_packed = snapshot
        .path
        .extension()
        .is_some_and(|end| end == "gz" || end == "snappy");
    snapshot.bytes * if is_packed { USUAL_PACKING_RATIO } else { 1 }
}

fn tree_bytes(snapshot: &DataFile) -> u64 {
    let mut bytes = 0;
    Snapshot::read(snapshot, |znode| {
        bytes += MEMORY_PER_ZNODE + znode.data.len().min(Tree::DATA_BYTES) as u64;
    })
    .ok();
    bytes
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Memory { needed, available }
        | Self::Disk {
            needed, available, ..
        }) = self;
        let [needed, available] = [*needed, *available].map(format_size);

        match self {
            Self::Memory { .. } => write!(
                f,
                "These files need about {needed} of memory, and only {available} are available. Copy them to a larger machine."
            ),
            Self::Disk { folder, .. } => write!(
                f,
                "These files need about {needed} in {}, and only {available} are free. Set {} to a folder with more room.",
                folder.display(),
                temporary::VARIABLE
            ),
        }
    }
}
