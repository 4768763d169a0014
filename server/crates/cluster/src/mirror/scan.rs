//! Reads the whole tree, at the start of each session.

use std::collections::VecDeque;
use std::sync::Arc;

use futures::FutureExt as _;
use futures::stream::{FuturesOrdered, StreamExt as _};
use zooscope_model::{OpenDirectory, Place, Record, Tree, TreeBuilder, TreeSlot, Znode};
use zooscope_protocol::ZnodePath;

use super::batch::Batch;
use super::reader::Reader;
use super::tracker::ScanGaps;
use super::tree_memory::{NoRoom, ScanMemory};
use crate::zookeeper::{ChildCount, Error, Read, ReadResult};

/// One batch is read while the next waits for its turn, and while an earlier one is processed.
const MAX_PENDING_BATCHES: usize = 3;
/// A directory with at most this many children may be listed in one request with others.
const MAX_FEW_CHILDREN: usize = 32;

#[derive(Debug)]
pub(super) enum ScanError {
    /// A request has failed. The scan ends at the first failure.
    Failed(Error),
    NoRoom(NoRoom),
}

impl From<Error> for ScanError {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

/// Reads the whole tree, and returns it with the places that could not be read.
///
/// The scan keeps several batches pending. The stat of a znode shows whether it must be listed,
/// and each listing adds its children to the pending reads, until nothing is left. Memory is
/// checked before each round of requests, so that the scan stops before the tree outgrows the
/// limit.
///
/// Unchanged subtrees are shared with the tree `before`. `progress` is called with the number of
/// znodes read so far and the number known to exist.
pub(super) async fn scan(
    reader: &Arc<Reader>,
    failed_scans: u32,
    before: &Tree,
    memory: &mut ScanMemory<'_>,
    mut progress: impl FnMut(u64, u64),
) -> Result<(Tree, ScanGaps), ScanError> {
    let mut tree = TreeBuilder::new(before);
    let mut gaps = ScanGaps::default();
    let mut pending = PendingReads::default();
    pending.znodes.push(tree.root());

    let mut in_flight = FuturesOrdered::new();
    let mut known = 1;
    loop {
        memory.check_reading().await.map_err(ScanError::NoRoom)?;
        reader.detect_other_clients().await;
        while in_flight.len() < MAX_PENDING_BATCHES && !pending.is_empty() {
            // Use smaller batches after failed scans, because those may have timed out on a slow
            // link.
            let batch = reader.new_batch().halved(failed_scans.min(5));
            let (reads, purposes) = pending.fill(batch, &tree);
            let reader = reader.clone();

            // The read runs in its own task, so that it continues while the previous reply is
            // processed. Dropping the scan cancels the task.
            let (task, answer) = async move {
                let results = reader.read(&reads).await;
                (reads, purposes, results)
            }
            .remote_handle();
            tokio::spawn(task);
            in_flight.push_back(answer);
        }

        // If no request is in flight at this point, no read is pending either, so the tree is
        // complete.
        let Some((reads, purposes, results)) = in_flight.next().await else {
            reader.end_scan();
            memory.check_publishing().await.map_err(ScanError::NoRoom)?;
            return Ok((tree.finish(), gaps));
        };

        for ((read, purpose), result) in reads.into_iter().zip(purposes).zip(results?) {
            let path = read.into_path();
            match (purpose, result) {
                (ReadPurpose::Children(open), ReadResult::Children(names)) => {
                    known += pending.add_children(tree.list(open, names));
                }
                (
                    ReadPurpose::Children(open),
                    ReadResult::Failed(Error::NoNode | Error::NoAuth),
                ) => {
                    // The directory was deleted or made private after its stat was read. The
                    // tracker lists it again after the scan.
                    drop(tree.list(open, Vec::new()));
                    gaps.unlisted.push(path);
                }
                (ReadPurpose::Children(_), ReadResult::Failed(error)) => return Err(error.into()),
                (ReadPurpose::Children(_), ReadResult::Data(..) | ReadResult::Stat(_)) => {}
                (ReadPurpose::Data(slot), result) => {
                    let record = reader.to_record(&path, result).await?;
                    if let Some(record) = &record {
                        memory.add_znode(path.name(), record, tree.siblings(slot));
                    }

                    match record {
                        Some(record) if !record.readable => {
                            gaps.private_parents.extend(path.parent());
                            let (record, names) = continue_private(&path, record, before);
                            let record = reader.leave_out.apply(&path, record);

                            let open = tree.open(slot, path, &record);
                            pending.add_children(tree.list(open, names));
                        }
                        Some(record) if reader.leave_out.place(&path) == Place::Top => {
                            tree.leaf(slot, &reader.leave_out.apply(&path, record));
                        }
                        Some(record) if record.stat.num_children > 0 => {
                            let count = ChildCount::of(&record.stat);
                            memory.expect_children(count.children);
                            pending.add_listing(
                                tree.open(slot, path.clone(), &record),
                                path,
                                count,
                            );
                        }
                        Some(record) => tree.leaf(slot, &record),
                        None => tree.missing(slot),
                    }
                }
            }
        }

        progress(tree.count(), known);
    }
}

/// Returns the record of a private znode, and the names of its children in the earlier tree. A
/// private znode cannot be listed, but events may have revealed readable children.
fn continue_private(path: &ZnodePath, mut record: Record, before: &Tree) -> (Record, Vec<String>) {
    let earlier = before.get(path);
    if !record.stat.is_known() {
        record = Record::private(path, earlier.map(Znode::stat), record.stat.ctime);
    }

    let children = earlier.into_iter().flat_map(Znode::children);
    (record, children.map(|(name, _)| name.to_owned()).collect())
}

/// Says where the result of a read belongs in the tree that is being built.
#[derive(Debug, Clone, Copy)]
enum ReadPurpose {
    Data(TreeSlot),
    Children(OpenDirectory),
}

/// The reads that a scan has yet to send.
///
/// Small directories are listed first, while their count of children is fresh, and their children
/// are read next. A large directory is listed only when no other read is left. So only a few
/// listings are in memory at once.
#[derive(Debug, Default)]
struct PendingReads {
    small_directories: VecDeque<(OpenDirectory, ZnodePath, ChildCount)>,
    /// A stack, from whose end the znodes are read.
    znodes: Vec<TreeSlot>,
    large_directories: VecDeque<(OpenDirectory, ZnodePath, ChildCount)>,
}

impl PendingReads {
    fn is_empty(&self) -> bool {
        self.small_directories.is_empty()
            && self.znodes.is_empty()
            && self.large_directories.is_empty()
    }

    fn add_listing(&mut self, open: OpenDirectory, path: ZnodePath, count: ChildCount) {
        let directories = match count.children {
            ..=MAX_FEW_CHILDREN => &mut self.small_directories,
            _ => &mut self.large_directories,
        };
        directories.push_back((open, path, count));
    }

    /// Adds the children of a directory, and returns their number.
    fn add_children(&mut self, children: impl Iterator<Item = TreeSlot>) -> u64 {
        let start = self.znodes.len();
        self.znodes.extend(children);
        self.znodes[start..].reverse();
        (self.znodes.len() - start) as u64
    }

    fn fill(&mut self, mut batch: Batch, tree: &TreeBuilder) -> (Vec<Read>, Vec<ReadPurpose>) {
        let mut reads = Vec::new();
        take_listings(&mut self.small_directories, &mut batch, &mut reads);

        while self.small_directories.is_empty()
            && let Some(slot) = self.znodes.pop_if(|_| batch.try_add_data())
        {
            let read = tree.path(slot).map(Read::Data);
            reads.extend(read.map(|read| (read, ReadPurpose::Data(slot))));
        }

        if self.small_directories.is_empty() && self.znodes.is_empty() {
            take_listings(&mut self.large_directories, &mut batch, &mut reads);
        }
        scatter(reads).unzip()
    }
}

fn take_listings(
    directories: &mut VecDeque<(OpenDirectory, ZnodePath, ChildCount)>,
    batch: &mut Batch,
    reads: &mut Vec<(Read, ReadPurpose)>,
) {
    while let Some((open, path, count)) =
        directories.pop_front_if(|(_, _, count)| batch.try_add_children(*count))
    {
        reads.push((Read::Children(path, count), ReadPurpose::Children(open)));
    }
}

/// Reorders the reads of a batch, so that the first ones are spread evenly over all of it. The
/// batch's first part then reveals a run of large znodes, wherever that run begins.
fn scatter<T>(reads: Vec<T>) -> impl Iterator<Item = T> {
    /// The range of `u32`, divided by the golden ratio.
    const STEP: u32 = 0x9e37_79b9;

    let positions = (0_u32..).map(|index| index.wrapping_mul(STEP));
    let mut reads: Vec<_> = positions.zip(reads).collect();
    reads.sort_unstable_by_key(|(position, _)| *position);
    reads.into_iter().map(|(_, read)| read)
}
