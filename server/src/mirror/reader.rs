//! Reads changed znodes in batches, no faster than the cluster's limits allow. [`scan`] reads the whole tree.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use futures::FutureExt;
use futures::stream::{FuturesOrdered, StreamExt};
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, watch};
use zooscope_model::{OpenDirectory, Record, Tree, TreeBuilder, TreeSlot};
use zooscope_protocol::{AclEntry, Stat, ZnodePath};

use super::throttle::{MAX_REQUESTS_IN_FLIGHT, ReadLimits, Throttle};
use crate::zookeeper::{Error, Read, ReadResult, SessionHandle};

/// The maximum number of reads in one batch.
const MAX_READS: usize = 1_000;
/// The maximum number of bytes of paths in one batch. ZooKeeper closes the connection if a request is larger than 1 MiB.
const MAX_REQUEST_BYTES: usize = 256 * 1024;
/// The expected length of a child's name: a sequential name with a GUID.
const NAME_BYTES: usize = 56;
/// The size of a stat and the framing around it.
const STAT_BYTES: usize = 88;

/// Reads over one session.
#[derive(Debug)]
pub struct Reader {
    pub(super) session: SessionHandle,
    pub(super) dirty: DirtyPaths,
    in_flight: Semaphore,
    throttle: Mutex<Throttle>,
    sizer: Mutex<BatchSizer>,
}

impl Reader {
    pub(super) fn new(session: SessionHandle, limits: ReadLimits) -> Self {
        Self {
            session,
            dirty: DirtyPaths::default(),
            in_flight: Semaphore::new(MAX_REQUESTS_IN_FLIGHT),
            throttle: Mutex::new(Throttle::new(limits)),
            sizer: Mutex::default(),
        }
    }

    pub async fn data(&self, path: &ZnodePath) -> Result<(Vec<u8>, Stat), Error> {
        self.send(self.session.data(path), |(data, _)| data.len() + STAT_BYTES).await
    }

    pub async fn acl(&self, path: &ZnodePath) -> Result<(Vec<AclEntry>, Stat), Error> {
        self.send(self.session.acl_and_stat(path), |_| STAT_BYTES).await
    }

    async fn read(&self, reads: &[Read]) -> Result<Vec<ReadResult>, Error> {
        let results = self.send(self.session.read(reads), |results| answer_bytes(results)).await?;
        self.sizer.lock().learn(&results);
        Ok(results)
    }

    /// Sends a request as soon as the limits allow it. `size` returns the size of the answer.
    async fn send<T>(
        &self,
        request: impl Future<Output = Result<T, Error>>,
        size: impl FnOnce(&T) -> usize,
    ) -> Result<T, Error> {
        let permits = self.throttle.lock().limits().permits();
        // The semaphore is never closed.
        let _permits = self.in_flight.acquire_many(permits).await.map_err(|_| Error::NoAnswer)?;
        let due = self.throttle.lock().due();
        if let Some(due) = due {
            tokio::time::sleep_until(due.into()).await;
        }
        if self.throttle.lock().needs_probe() {
            let sent = Instant::now();
            // If the probe fails, the read that follows fails too and is reported.
            if self.session.stat(&ZnodePath::root()).await.is_ok() {
                self.throttle.lock().record_probe(sent.elapsed());
            }
        }
        let sent = Instant::now();
        let answer = request.await?;
        self.throttle.lock().record_answer(sent, Instant::now(), size(&answer));
        Ok(answer)
    }

    /// Reads znodes in as many batches as needed, one after the other.
    pub(super) async fn read_znodes(
        &self,
        paths: Vec<ZnodePath>,
    ) -> Result<Vec<(ZnodePath, Option<Record>)>, Error> {
        let mut pending = VecDeque::from(paths);
        let mut znodes = Vec::new();
        while !pending.is_empty() {
            let batch = self.sizer.lock().next_batch(self.batch_bytes(), &mut pending);
            let results = self.read(&batch).await?;
            for (read, result) in batch.into_iter().zip(results) {
                let (Read::Data(path) | Read::Children(path)) = read;
                let record = self.to_record(&path, result).await?;
                znodes.push((path, record));
            }
        }
        Ok(znodes)
    }

    /// Lists directories, one after the other. Those that are gone or not readable are left out.
    pub(super) async fn read_children(
        &self,
        directories: Vec<ZnodePath>,
    ) -> Result<Vec<(ZnodePath, Vec<String>)>, Error> {
        let mut listings = Vec::new();
        for path in directories {
            match self.read(&[Read::Children(path.clone())]).await?.pop() {
                Some(ReadResult::Children(names)) => listings.push((path, names)),
                None | Some(ReadResult::Data(..) | ReadResult::Failed(Error::NoNode | Error::NoAuth)) => {}
                Some(ReadResult::Failed(error)) => return Err(error),
            }
        }
        Ok(listings)
    }

    fn batch_bytes(&self) -> usize {
        self.throttle.lock().limits().batch_bytes()
    }

    /// Counts the requests of other clients from time to time. Scans are not throttled while the server is idle.
    async fn detect_other_clients(&self) {
        if self.throttle.lock().needs_count(Instant::now()) {
            let count = self.session.count_other_requests().await;
            self.throttle.lock().record_count(Instant::now(), count);
        }
    }

    /// `None` if the znode is missing. Its stat needs no permission, so it is read even if the data is denied.
    async fn to_record(&self, path: &ZnodePath, result: ReadResult) -> Result<Option<Record>, Error> {
        match result {
            ReadResult::Data(data, stat) => {
                let data = Arc::from(&data[..data.len().min(Tree::DATA_BYTES)]);
                Ok(Some(Record { stat, data, readable: true }))
            }
            ReadResult::Failed(Error::NoNode) | ReadResult::Children(_) => Ok(None),
            ReadResult::Failed(Error::NoAuth) => {
                let stat = self.session.stat(path).await?;
                Ok(stat.map(|stat| Record { stat, data: Arc::from([]), readable: false }))
            }
            ReadResult::Failed(error) => Err(error),
        }
    }
}

/// The paths that have changed since they were last read.
#[derive(Debug, Default)]
pub(super) struct DirtyPaths {
    paths: Mutex<BTreeSet<ZnodePath>>,
    changed: Notify,
    /// Whether changes were missed, so that the tree must be scanned again.
    incomplete: watch::Sender<bool>,
}

impl DirtyPaths {
    /// With more paths than this, a scan is faster.
    const MAX_PATHS: usize = 500_000;

    pub(super) fn mark(&self, path: ZnodePath) {
        let mut paths = self.paths.lock();
        if paths.len() >= Self::MAX_PATHS {
            paths.clear();
            self.set_incomplete();
        }
        if !*self.incomplete.borrow() {
            paths.insert(path);
            self.changed.notify_one();
        }
    }

    /// Removes up to `limit` paths, parents before their children.
    pub(super) fn take(&self, limit: usize) -> Vec<ZnodePath> {
        let mut paths = self.paths.lock();
        if paths.len() <= limit {
            return std::mem::take(&mut *paths).into_iter().collect();
        }
        std::iter::from_fn(|| paths.pop_first()).take(limit).collect()
    }

    /// Forgets all changes before a scan, which reads the whole tree.
    pub(super) fn reset(&self) {
        let mut paths = self.paths.lock();
        paths.clear();
        self.incomplete.send_replace(false);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.paths.lock().is_empty()
    }

    /// Waits for a changed path.
    pub(super) async fn changed(&self) {
        while self.is_empty() {
            self.changed.notified().await;
        }
    }

    pub(super) fn set_incomplete(&self) {
        self.incomplete.send_replace(true);
    }

    /// Waits until changes were missed.
    pub(super) async fn incomplete(&self) {
        // It cannot fail: the sender is part of `self`.
        self.incomplete.subscribe().wait_for(|incomplete| *incomplete).await.ok();
    }
}

/// Reads the whole tree. Subtrees that have not changed are shared with the tree `before`. Returns the tree and the znodes that
/// may not be read. `progress` gets the number of znodes that were read and that are known. Errors: the first failed request.
pub(super) async fn scan(
    reader: &Arc<Reader>,
    failed_scans: u32,
    before: &Tree,
    mut progress: impl FnMut(u64, u64),
) -> Result<(Tree, BTreeSet<ZnodePath>), Error> {
    let mut tree = TreeBuilder::new(before);
    let mut denied = BTreeSet::new();
    let mut pending = PendingReads::default();
    pending.znodes.push_back(tree.root());
    let mut in_flight = FuturesOrdered::new();
    let mut known = 1;
    loop {
        reader.detect_other_clients().await;
        // The last scan may have failed because an answer was too long.
        let batch_bytes = reader.batch_bytes() >> failed_scans.min(5);
        while in_flight.len() < MAX_REQUESTS_IN_FLIGHT && !pending.is_empty() {
            let batch = reader.sizer.lock().new_batch(batch_bytes);
            let (reads, purposes) = pending.fill(batch, &tree);
            let reader = reader.clone();
            // Spawned, so that it continues while the previous answer is processed. It ends when the scan is dropped.
            let (task, answer) = async move {
                let results = reader.read(&reads).await;
                (reads, purposes, results)
            }
            .remote_handle();
            tokio::spawn(task);
            in_flight.push_back(answer);
        }
        let Some((reads, purposes, results)) = in_flight.next().await else {
            reader.throttle.lock().stop_counting();
            return Ok((tree.finish(), denied));
        };
        for ((read, purpose), result) in reads.into_iter().zip(purposes).zip(results?) {
            let (Read::Data(path) | Read::Children(path)) = read;
            match (purpose, result) {
                (ReadPurpose::Children(open), ReadResult::Children(names)) => {
                    let before = pending.znodes.len();
                    pending.znodes.extend(tree.list(open, names));
                    known += (pending.znodes.len() - before) as u64;
                }
                (ReadPurpose::Children(open), ReadResult::Failed(Error::NoNode | Error::NoAuth)) => {
                    drop(tree.list(open, Vec::new()));
                }
                (ReadPurpose::Children(_), ReadResult::Failed(error)) => return Err(error),
                (ReadPurpose::Children(_), ReadResult::Data(..)) => {}
                (ReadPurpose::Data(slot), result) => match reader.to_record(&path, result).await? {
                    Some(record) if !record.readable => {
                        tree.leaf(slot, record);
                        denied.insert(path);
                    }
                    Some(record) if record.stat.num_children > 0 => {
                        let count = record.stat.num_children as usize;
                        pending.listings.push_back((tree.open(slot, path.clone(), record), path, count));
                    }
                    Some(record) => tree.leaf(slot, record),
                    None => tree.missing(slot),
                },
            }
        }
        progress(tree.count(), known);
    }
}

/// The place of a read's result in the tree.
#[derive(Debug, Clone, Copy)]
enum ReadPurpose {
    Data(TreeSlot),
    Children(OpenDirectory),
}

/// Known znodes come before further listings, so that only a few directories are open at once.
#[derive(Debug, Default)]
struct PendingReads {
    znodes: VecDeque<TreeSlot>,
    /// Directories with their number of children.
    listings: VecDeque<(OpenDirectory, ZnodePath, usize)>,
}

impl PendingReads {
    fn is_empty(&self) -> bool {
        self.znodes.is_empty() && self.listings.is_empty()
    }

    fn fill(&mut self, mut batch: Batch, tree: &TreeBuilder) -> (Vec<Read>, Vec<ReadPurpose>) {
        let (mut reads, mut purposes) = (Vec::new(), Vec::new());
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
        while let Some((open, path, _)) =
            self.listings.pop_front_if(|(_, path, count)| batch.try_add_children(path, *count))
        {
            reads.push(Read::Children(path));
            purposes.push(ReadPurpose::Children(open));
        }
        (reads, purposes)
    }
}

/// Sizes batches so that each reply is near the target size.
#[derive(Debug)]
struct BatchSizer {
    /// The expected size of a znode's data, learned from the answers.
    data_bytes: usize,
}

/// A batch that is being filled.
#[derive(Debug)]
struct Batch {
    data_bytes: usize,
    target_bytes: usize,
    answer: usize,
    request: usize,
    reads: usize,
}

impl Default for BatchSizer {
    fn default() -> Self {
        // The size of the znodes is not known yet, so the first batches are small.
        Self { data_bytes: 2 * 1024 }
    }
}

impl BatchSizer {
    fn new_batch(&self, target_bytes: usize) -> Batch {
        Batch { data_bytes: self.data_bytes, target_bytes, answer: 0, request: 0, reads: 0 }
    }

    /// Moves paths from the front of the queue into a batch.
    fn next_batch(&self, target_bytes: usize, pending: &mut VecDeque<ZnodePath>) -> Vec<Read> {
        let mut batch = self.new_batch(target_bytes);
        std::iter::from_fn(|| pending.pop_front_if(|path| batch.try_add_data(path))).map(Read::Data).collect()
    }

    fn learn(&mut self, results: &[ReadResult]) {
        let (mut bytes, mut znodes) = (0, 0);
        for result in results {
            if let ReadResult::Data(data, _) = result {
                bytes += data.len();
                znodes += 1;
            }
        }
        if let Some(mean) = bytes.checked_div(znodes) {
            // Raise the estimate at once, and lower it slowly.
            self.data_bytes = if mean > self.data_bytes { mean } else { (self.data_bytes + mean) / 2 };
        }
    }
}

impl Batch {
    fn try_add_data(&mut self, path: &ZnodePath) -> bool {
        self.try_add(self.data_bytes + STAT_BYTES, path)
    }

    fn try_add_children(&mut self, path: &ZnodePath, count: usize) -> bool {
        self.try_add(count.saturating_mul(NAME_BYTES), path)
    }

    /// Adds a read if there is room for its answer. The first read always fits.
    fn try_add(&mut self, answer_bytes: usize, path: &ZnodePath) -> bool {
        let answer = self.answer.saturating_add(answer_bytes);
        let request = self.request + path.as_str().len() + 16;
        let full = answer > self.target_bytes || request > MAX_REQUEST_BYTES || self.reads == MAX_READS;
        if full && self.reads > 0 {
            return false;
        }
        (self.answer, self.request, self.reads) = (answer, request, self.reads + 1);
        true
    }
}

fn answer_bytes(results: &[ReadResult]) -> usize {
    let bytes = |result: &ReadResult| match result {
        ReadResult::Data(data, _) => data.len() + STAT_BYTES,
        ReadResult::Children(names) => names.iter().map(|name| name.len() + 4).sum(),
        ReadResult::Failed(_) => 0,
    };
    results.iter().map(bytes).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TARGET: usize = 512 * 1024;

    fn paths(count: usize) -> VecDeque<ZnodePath> {
        (0..count).map(|n| ZnodePath::parse(&format!("/{n}")).unwrap()).collect()
    }

    #[test]
    fn paths_are_unique_and_parents_come_first() {
        let dirty = DirtyPaths::default();
        for path in ["/a/b", "/a", "/a/b", "/c"] {
            dirty.mark(ZnodePath::parse(path).unwrap());
        }
        let taken: Vec<String> = dirty.take(2).iter().map(ToString::to_string).collect();
        assert_eq!(taken, ["/a", "/a/b"]);
        assert_eq!(dirty.take(10).len(), 1);
        assert!(dirty.is_empty());
    }

    #[tokio::test]
    async fn too_many_paths_need_a_scan() {
        let dirty = DirtyPaths::default();
        for n in 0..=DirtyPaths::MAX_PATHS {
            dirty.mark(ZnodePath::parse(&format!("/{n}")).unwrap());
        }
        dirty.incomplete().await;
        assert!(dirty.is_empty());
        dirty.reset();
        dirty.mark(ZnodePath::root());
        assert_eq!(dirty.take(10).len(), 1);
    }

    #[test]
    fn batch_size_follows_the_size_of_znodes() {
        let mut sizer = BatchSizer::default();
        assert!(sizer.next_batch(TARGET, &mut paths(2_000)).len() < 300);
        for _ in 0..12 {
            sizer.learn(&vec![ReadResult::Data(vec![0; 64], Stat::default()); 100]);
        }
        assert_eq!(sizer.next_batch(TARGET, &mut paths(2_000)).len(), MAX_READS);
        sizer.learn(&[ReadResult::Data(vec![0; 1_000_000], Stat::default())]);
        assert_eq!(sizer.next_batch(TARGET, &mut paths(2_000)).len(), 1);
    }

    #[test]
    fn huge_directory_is_listed_alone() {
        let mut batch = BatchSizer::default().new_batch(TARGET);
        assert!(batch.try_add_children(&ZnodePath::root(), 1_000_000));
        assert!(!batch.try_add_children(&ZnodePath::root(), 1));
        assert!(!batch.try_add_data(&ZnodePath::root()));
    }
}
