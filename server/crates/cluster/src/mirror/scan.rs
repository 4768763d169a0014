//! Reads the whole tree, at the start of each session.

use std::collections::VecDeque;
use std::sync::Arc;

use futures::FutureExt as _;
use futures::stream::{FuturesOrdered, StreamExt as _};
use zooscope_model::{OpenDirectory, Place, Record, Tree, TreeBuilder, TreeSlot, Znode};
use zooscope_protocol::ZnodePath;

use super::batch::Batch;
use super::reader::Reader;
use super::throttle::MAX_REQUESTS_IN_FLIGHT;
use super::tracker::ScanGaps;
use super::tree_memory::{NoRoom, ScanMemory};
use crate::zookeeper::{Error, Read, ReadResult};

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
/// The scan keeps several batches in flight. The stat of a znode shows whether it must be listed,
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
    pending.znodes.push_back(tree.root());

    let mut in_flight = FuturesOrdered::new();
    let mut known = 1;
    loop {
        memory.check_reading().await.map_err(ScanError::NoRoom)?;
        reader.detect_other_clients().await;
        while in_flight.len() < MAX_REQUESTS_IN_FLIGHT && !pending.is_empty() {
            // Use smaller batches after failed scans, because those may have failed on a reply that
            // was too long.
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
                    let before = pending.znodes.len();
                    pending.znodes.extend(tree.list(open, names));
                    known += (pending.znodes.len() - before) as u64;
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
                            pending.znodes.extend(tree.list(open, names));
                        }
                        Some(record) if reader.leave_out.place(&path) == Place::Top => {
                            tree.leaf(slot, &reader.leave_out.apply(&path, record));
                        }
                        Some(record) if record.stat.num_children > 0 => {
                            let count = record.stat.num_children as usize;
                            memory.expect_children(count);
                            pending.listings.push_back((
                                tree.open(slot, path.clone(), &record),
                                path,
                                count,
                            ));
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

/// The reads that a scan has yet to send. Znodes are read before further directories are listed, so
/// that only a few directories are incomplete at once.
#[derive(Debug, Default)]
struct PendingReads {
    znodes: VecDeque<TreeSlot>,
    /// The directories to list, each with its number of children.
    listings: VecDeque<(OpenDirectory, ZnodePath, usize)>,
}

impl PendingReads {
    fn is_empty(&self) -> bool {
        self.znodes.is_empty() && self.listings.is_empty()
    }

    fn fill(&mut self, mut batch: Batch, tree: &TreeBuilder) -> (Vec<Read>, Vec<ReadPurpose>) {
        let mut reads = Vec::new();
        let mut purposes = Vec::new();
        while let Some(slot) = self.znodes.front().copied() {
            let Some(path) = tree.path(slot) else {
                self.znodes.pop_front();
                continue;
            };
            if !batch.try_add_data(&path) {
                return (reads, purposes);
            }

            self.znodes.pop_front();
            reads.push(Read::Data(path));
            purposes.push(ReadPurpose::Data(slot));
        }

        while let Some((open, path, _)) = self
            .listings
            .pop_front_if(|(_, path, count)| batch.try_add_children(path, *count))
        {
            reads.push(Read::Children(path));
            purposes.push(ReadPurpose::Children(open));
        }

        (reads, purposes)
    }
}
