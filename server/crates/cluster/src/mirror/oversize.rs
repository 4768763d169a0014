//! Handles a tree that does not fit into memory: measures the tree without keeping it, suggests
//! subtrees to leave out, and waits until the tree may fit. The measurement produces an *outline*,
//! a summary of the sizes of the tree's directories.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tracing::{info, warn};
use zooscope_host::clock;
use zooscope_model::{Outline, OutlineBuilder, PendingDirectory, Place};
use zooscope_protocol::cluster::memory::{MemoryLimit, Oversize, TreeSizes};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::Writer;
use super::batch::{Batch, NAME_BYTES};
use super::reader::Reader;
use super::tree_memory::LISTED_CHILD_BYTES;
use crate::memory::MemoryShare;
use crate::zookeeper::{ChildCount, Error, Read, ReadResult, SrvrAnswer};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// How often a scan is tried even if the tree does not seem to have shrunk. The server's count of
/// znodes does not show that their data has become smaller, and some servers report no count.
const RETRY_INTERVAL: Duration = Duration::from_secs(6 * 3_600);
/// A tree counts as fitting only if it needs at most this percentage of the capacity, because its
/// size is only an estimate.
const FITTING_PERCENT: u64 = 90;
/// A directory with at most this many children is always listed during the measurement.
const MIN_LISTED_CHILDREN: u64 = 10_000;
/// The outline may keep one directory for every this many bytes of the memory limit. The outline
/// then uses about 2 % of the limit.
const LIMIT_BYTES_PER_DIRECTORY: u64 = 8 * 1024;
const MAX_DIRECTORIES: u64 = 100_000;

/// A mirror that has dropped its tree.
#[derive(Debug)]
pub(super) struct StoppedMirror {
    limit: MemoryLimit,
    cause: StopCause,
    /// The estimated memory available for the trees of all mirrors. See
    /// [`MemoryShare::measure_capacity`].
    capacity: u64,
    measurement: Option<Measurement>,
    failed_measurements: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StopCause {
    Scan,
    /// A scan ran out of memory again although the tree had seemed to fit, so the estimates are too
    /// low.
    RepeatedScan,
    /// Memory ran out while the mirror was following changes. Other work may have taken the memory,
    /// and may free it again.
    Growth,
}

#[derive(Debug)]
struct Measurement {
    outline: Arc<Outline>,
    at: Timestamp,
    ended: Instant,
    /// The number of znodes that the server itself reported, which includes those outside the
    /// chroot.
    server_znodes: Option<u64>,
}

impl StoppedMirror {
    pub(super) fn new(limit: MemoryLimit, cause: StopCause, capacity: u64) -> Self {
        Self {
            limit,
            cause,
            capacity,
            measurement: None,
            failed_measurements: 0,
        }
    }

    pub(super) fn limit(&self) -> MemoryLimit {
        self.limit
    }

    /// Publishes the sizes of the tree, and returns when a scan may succeed. After an error, call
    /// it again with a new session.
    pub(super) async fn wait_for_room(
        &mut self,
        reader: &Reader,
        writer: &mut Writer,
        share: &MemoryShare,
        max_reply_bytes: usize,
    ) -> Result<(), Error> {
        if self.measurement.is_none() {
            share.wait_for_release().await;
            // Measure the capacity again, because the first value may be too low. When the mirror
            // stopped, the resident set may have included buffers and the freed memory of an
            // earlier tree. Only half of the new value is trusted, because no tree is in memory now
            // against which the estimates could be corrected.
            self.capacity = self.capacity.max(share.measure_capacity(0) / 2);
            self.measure(reader, writer, share, max_reply_bytes).await?;
        }

        let mut published_room = None;
        let mut checks = clock::ticks(CHECK_INTERVAL);
        while let Some(measurement) = &self.measurement {
            checks.tick().await;
            // Other work may have freed its memory since the mirror stopped. Count nine tenths of
            // the capacity that is available now.
            if self.cause == StopCause::Growth {
                self.capacity = self.capacity.max(share.measure_capacity(0) / 10 * 9);
            }

            let room = share.room(self.capacity) / 100 * FITTING_PERCENT;
            let bytes = measurement.bytes_now(count_server_znodes(reader).await);
            if bytes <= room || measurement.ended.elapsed() > RETRY_INTERVAL {
                break;
            }

            // Publish a new suggestion only if the free memory has changed by more than a tenth.
            if published_room.is_none_or(|before| room.abs_diff(before) > before / 10) {
                published_room = Some(room);
                measurement.publish(self.limit, room, writer).await;
            }
        }

        info!(
            cluster = writer.info.name,
            "the tree may fit into memory now"
        );
        Ok(())
    }

    /// Reads the whole tree without keeping it, and stores its sizes in `self.measurement`.
    async fn measure(
        &mut self,
        reader: &Reader,
        writer: &mut Writer,
        share: &MemoryShare,
        max_reply_bytes: usize,
    ) -> Result<(), Error> {
        // Limit the number of child names in memory: they may use half of the free memory, and must
        // fit into one reply. Halve that limit after each failed measurement, because a listing
        // that was too long may have caused the failure.
        let by_memory = share.room(self.capacity) / 2 / LISTED_CHILD_BYTES;
        let by_reply = (max_reply_bytes / NAME_BYTES) as u64;
        let max_names = by_memory.min(by_reply) >> self.failed_measurements.min(10);
        self.failed_measurements += 1;

        let declarations = writer.mirror.current().declarations().clone();
        let max_directories = MAX_DIRECTORIES.min(self.limit.bytes / LIMIT_BYTES_PER_DIRECTORY);
        let walk = Walk {
            outline: OutlineBuilder::new(declarations, max_directories as usize),
            stack: Vec::new(),
            names: 0,
            max_names,
        };

        let count_before = count_server_znodes(reader).await;
        let outline = walk.run(reader, writer).await?;
        let count_after = count_server_znodes(reader).await;

        // The last scan has shown that this tree does not fit, whatever the estimates say. Lower
        // the capacity to the tree's estimated size, so that the next scan waits until the tree has
        // shrunk.
        if self.cause == StopCause::RepeatedScan {
            let surplus = share
                .room(self.capacity)
                .saturating_sub(outline.total().memory_bytes);
            self.capacity = self.capacity.saturating_sub(surplus);
        }
        self.measurement = Some(Measurement {
            outline: Arc::new(outline),
            at: writer.mirror.clock().now(),
            ended: Instant::now(),
            server_znodes: count_before.max(count_after),
        });
        Ok(())
    }
}

impl Measurement {
    /// Estimates the tree's current size from the server's current count of znodes. Each znode that
    /// was deleted since the measurement is assumed to be an average znode of this tree.
    fn bytes_now(&self, server_znodes: Option<u64>) -> u64 {
        let total = self.outline.total();
        let counts = self.server_znodes.zip(server_znodes);
        let deleted = counts.map_or(0, |(then, now)| then.saturating_sub(now));

        let average = total.memory_bytes / total.znodes.max(1);
        total.memory_bytes.saturating_sub(deleted * average)
    }

    /// Publishes the sizes of the tree, the subtrees to leave out so that it fits into
    /// `room_bytes`, and the memory limit with which the whole tree would fit.
    async fn publish(&self, limit: MemoryLimit, room_bytes: u64, writer: &mut Writer) {
        let outline = self.outline.clone();
        let analyse = move || (outline.largest(), outline.suggest(room_bytes));
        let analysis = tokio::task::spawn_blocking(analyse).await;
        let (largest, suggestion) = analysis.unwrap_or_default();

        let total = self.outline.total();
        // Add a quarter to the estimate as a safety margin.
        let missing_bytes = (total.memory_bytes / 4 * 5).saturating_sub(room_bytes);
        let sizes = Box::new(TreeSizes {
            measured_at: self.at,
            limit,
            room_bytes,
            sufficient_limit_bytes: limit.bytes + MemoryShare::limit_for(missing_bytes),
            total,
            largest,
            suggestion,
        });

        let oversize = Oversize::Measured { sizes };
        let cluster = &writer.info.name;
        let leave_out = oversize.suggested_patterns();
        warn!(
            cluster,
            znodes = total.znodes,
            ?leave_out,
            "measured the tree, and suggested what to leave out"
        );
        writer.set_oversize(oversize);
    }
}

async fn count_server_znodes(reader: &Reader) -> Option<u64> {
    let answer = SrvrAnswer::parse(&reader.session.handle()?.ask_server("srvr").await?);
    answer.value("Node count")?.parse().ok()
}

/// Reads a tree depth first, so that only the listings on the way to the current znodes are in
/// memory.
struct Walk {
    outline: OutlineBuilder,
    stack: Vec<Step>,
    /// The number of child names on the stack. A large directory is listed only if this number then
    /// stays within `max_names`.
    names: u64,
    max_names: u64,
}

enum Step {
    List(PendingDirectory, ChildCount),
    ReadChildren(PendingDirectory, Vec<String>),
}

impl Walk {
    async fn run(mut self, reader: &Reader, writer: &mut Writer) -> Result<Outline, Error> {
        let mut reported_at = Instant::now();
        let mut reads = vec![Read::Data(ZnodePath::root())];
        let mut directories = vec![None];

        while !reads.is_empty() {
            reader.detect_other_clients().await;
            let results = reader.read(&reads).await?;
            for ((read, directory), result) in reads.into_iter().zip(directories).zip(results) {
                self.apply(reader, read, directory, result).await?;
            }

            if reported_at.elapsed() >= PROGRESS_INTERVAL {
                reported_at = Instant::now();
                let znodes = self.outline.count();
                writer.set_oversize(Oversize::Measuring { znodes });
            }
            (reads, directories) = self.fill(reader.new_batch());
        }

        Ok(self.outline.finish())
    }

    /// Adds the result of one read to the outline. For a listing, `directory` is the listed
    /// directory. For a read of data, it is the znode's parent.
    async fn apply(
        &mut self,
        reader: &Reader,
        read: Read,
        directory: Option<PendingDirectory>,
        result: ReadResult,
    ) -> Result<(), Error> {
        if let (Read::Children(..), Some(directory)) = (&read, directory) {
            let names = match result {
                ReadResult::Children(names) => names,
                ReadResult::Failed(Error::NoNode | Error::NoAuth)
                | ReadResult::Data(..)
                | ReadResult::Stat(_) => Vec::new(),
                ReadResult::Failed(error) => return Err(error),
            };

            self.outline.list(directory, names.len());
            self.names += names.len() as u64;
            self.stack.push(Step::ReadChildren(directory, names));
            return Ok(());
        }

        let path = read.into_path();
        let Some(record) = reader.to_record(&path, result).await? else {
            self.outline.missing(directory);
            return Ok(());
        };

        let children = ChildCount::of(&record.stat);
        let descends = record.readable && reader.leave_out.place(&path) == Place::Mirrored;
        let opened = self.outline.add(directory, path, record, descends);
        self.stack
            .extend(opened.map(|opened| Step::List(opened, children)));
        Ok(())
    }

    /// Fills a batch with reads from the top of the stack. Returns the reads, and for each the
    /// directory that [`Self::apply`] needs.
    fn fill(&mut self, mut batch: Batch) -> (Vec<Read>, Vec<Option<PendingDirectory>>) {
        let mut reads = Vec::new();
        while let Some(step) = self.stack.last_mut() {
            match step {
                &mut Step::List(directory, children) => {
                    let count = children.children as u64;
                    let fits = count <= MIN_LISTED_CHILDREN || self.names + count <= self.max_names;
                    match self.outline.path(directory).filter(|_| fits).cloned() {
                        Some(path) if batch.try_add_children(children) => {
                            reads.push((Read::Children(path, children), Some(directory)));
                        }
                        Some(_) => break,
                        None => self.outline.skip_listing(directory),
                    }
                    self.stack.pop();
                }
                Step::ReadChildren(directory, names) => {
                    let Some(name) = names.last() else {
                        self.stack.pop();
                        continue;
                    };

                    let parent = self.outline.path(*directory);
                    match parent.and_then(|parent| parent.child(name).ok()) {
                        Some(path) if batch.try_add_data() => {
                            reads.push((Read::Data(path), Some(*directory)));
                        }
                        Some(_) => break,
                        None => self.outline.missing(Some(*directory)),
                    }
                    names.pop();
                    self.names -= 1;
                }
            }
        }
        reads.into_iter().unzip()
    }
}
