//! Reads changed znodes in batches, no faster than the cluster's limits allow.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use zooscope_host::clock::Clock;
use zooscope_model::{Coverage, LeaveOut, Record, Tree};
use zooscope_protocol::{AclEntry, Stat, ZnodePath};

use super::batch::{Batch, BatchSizer, STAT_BYTES, answer_bytes, names_bytes};
use super::callers::Callers;
use super::session::{ChildWatch, Session};
use super::throttle::{MAX_REQUESTS_IN_FLIGHT, ReadLimits, Throttle};
use crate::zookeeper::{Error, Listing, Reaction, Read, ReadResult, SessionHandle};

/// The listing of a directory, with its child watch if one was set. It is `None` if the directory
/// is gone or not readable.
type ListResult = Option<(Listing, Option<ChildWatch>)>;

/// Reads over the mirror's session, within its rate limits.
#[derive(Debug)]
pub struct Reader {
    pub(super) session: Arc<dyn Session>,
    pub(super) leave_out: LeaveOut,
    pub(super) callers: Callers,
    pub(super) limits: ReadLimits,
    clock: Clock,
    in_flight: Semaphore,
    throttle: Mutex<Throttle>,
    sizer: Mutex<BatchSizer>,
    /// Whether the server has throttled the last request.
    is_throttled: AtomicBool,
    /// Whether the server has refused to return the stat of a private znode. If so, the stats of
    /// other private znodes are not requested.
    withholds_stats: AtomicBool,
}

impl Reader {
    pub(super) fn new(
        session: Arc<dyn Session>,
        limits: ReadLimits,
        leave_out: LeaveOut,
        clock: Clock,
        callers: Callers,
    ) -> Self {
        let sizer = BatchSizer::new(limits, session.has_multi_read());

        Self {
            session,
            leave_out,
            callers,
            limits,
            clock,
            in_flight: Semaphore::new(MAX_REQUESTS_IN_FLIGHT),
            throttle: Mutex::new(Throttle::new(limits)),
            sizer: Mutex::new(sizer),
            is_throttled: AtomicBool::new(false),
            withholds_stats: AtomicBool::new(false),
        }
    }

    /// Reads the whole data of a znode, which is `None` for `null`. If the read fails with
    /// [`Error::NoAuth`], the mirror drops its copy of the data too.
    ///
    /// # Errors
    /// Returns the same errors as [`SessionHandle::data`]. A throttled request is retried.
    pub async fn data(&self, path: &ZnodePath) -> Result<(Option<Vec<u8>>, Stat), Error> {
        let answer = self
            .send(
                1,
                || self.session.data(path),
                |(data, _)| data.as_ref().map_or(0, Vec::len) + STAT_BYTES,
            )
            .await;
        if answer == Err(Error::NoAuth) {
            self.callers.suspect(vec![path.clone()]);
        }
        answer
    }

    /// Asks ZooKeeper which of these znodes of `tree` are gone, or closed to the console by a new
    /// ACL. The mirror then drops its copy of their data too.
    ///
    /// # Errors
    /// If a request fails. A throttled request is retried.
    pub async fn find_withdrawn(
        &self,
        tree: &Tree,
        paths: &[ZnodePath],
    ) -> Result<HashSet<ZnodePath>, Error> {
        let mut pending: VecDeque<_> = paths.iter().map(|path| cheapest_read(tree, path)).collect();
        let mut withdrawn = HashSet::new();

        while !pending.is_empty() {
            let mut batch = self.new_batch();
            let mut fits =
                |(read, bytes): &mut (Read, usize)| batch.try_add_stat(read.path(), *bytes);
            let reads: Vec<Read> = std::iter::from_fn(|| pending.pop_front_if(&mut fits))
                .map(|(read, _)| read)
                .collect();

            let results = self.send_batch(&reads).await?;
            for (read, result) in reads.into_iter().zip(results) {
                match result {
                    ReadResult::Failed(Error::NoAuth | Error::NoNode) => {
                        withdrawn.insert(read.into_path());
                    }
                    ReadResult::Failed(error) => return Err(error),
                    ReadResult::Data(..) | ReadResult::Children(_) | ReadResult::Stat(_) => {}
                }
            }
        }

        if !withdrawn.is_empty() {
            self.callers.suspect(withdrawn.iter().cloned().collect());
        }
        Ok(withdrawn)
    }

    /// Reads the ACL of a znode, and the stat that has the ACL's version.
    ///
    /// # Errors
    /// Returns the same errors as [`SessionHandle::acl_and_stat`]. A throttled request is retried.
    pub async fn acl(&self, path: &ZnodePath) -> Result<(Vec<AclEntry>, Stat), Error> {
        let session = self.handle()?;
        self.send(1, || session.acl_and_stat(path), |_| STAT_BYTES)
            .await
    }

    pub(super) fn handle(&self) -> Result<&SessionHandle, Error> {
        self.session.handle().ok_or(Error::Unsupported)
    }

    pub(super) fn is_throttled(&self) -> bool {
        self.is_throttled.load(Ordering::Relaxed)
    }

    pub(super) async fn read(&self, reads: &[Read]) -> Result<Vec<ReadResult>, Error> {
        let results = self.send_batch(reads).await?;
        self.sizer.lock().learn(&results);
        Ok(results)
    }

    /// Sends a batch of reads. Unlike [`Self::read`], this does not use the size of the reply to
    /// adjust the size of later batches.
    pub(super) async fn send_batch(&self, reads: &[Read]) -> Result<Vec<ReadResult>, Error> {
        self.send(
            self.count_requests(reads),
            || self.session.read(reads),
            |results| answer_bytes(results),
        )
        .await
    }

    fn count_requests(&self, reads: &[Read]) -> usize {
        if self.session.has_multi_read() {
            1
        } else {
            reads.len()
        }
    }

    /// Sends a request within the rate limits, and retries it while the server throttles it.
    ///
    /// It first waits for a free slot and for the end of the throttle's pause, and measures the
    /// server's load if that is due. Afterwards it reports the latency and the size of the answer
    /// to the throttle, which derives the next pause from them. `requests` is the number of
    /// ZooKeeper requests that `request` sends, and `size` returns the size of the answer.
    async fn send<T, F: Future<Output = Result<T, Error>>>(
        &self,
        requests: usize,
        request: impl Fn() -> F,
        size: impl FnOnce(&T) -> usize,
    ) -> Result<T, Error> {
        let permits = self.throttle.lock().limits().permits();
        // The semaphore is never closed.
        let _permits = self
            .in_flight
            .acquire_many(permits)
            .await
            .map_err(|_| Error::NoAnswer)?;

        let due = self.throttle.lock().due();
        if let Some(due) = due {
            tokio::time::sleep_until(due).await;
        }

        if self.throttle.lock().needs_probe() {
            let sent = Instant::now();
            // If the probe fails, the read that follows fails too and is reported.
            if self.session.stat(&ZnodePath::root()).await.is_ok() {
                self.throttle.lock().record_probe(sent.elapsed());
            }
        }

        let sent = Instant::now();
        let answer = retry_throttled(|| {
            request().inspect(|answer| {
                self.is_throttled
                    .store(matches!(answer, Err(Error::Throttled)), Ordering::Relaxed);
            })
        })
        .await;

        let bytes = answer.as_ref().map_or(0, size);
        self.throttle
            .lock()
            .record_answer(sent, Instant::now(), requests, bytes);
        answer
    }

    /// Reads znodes in as many batches as needed, one after the other.
    pub(super) async fn read_znodes(
        &self,
        paths: Vec<ZnodePath>,
    ) -> Result<Vec<(ZnodePath, Option<Record>)>, Error> {
        let mut pending = VecDeque::from(paths);
        let mut znodes = Vec::new();
        while !pending.is_empty() {
            let target_bytes = self.throttle.lock().update_batch_bytes();
            let batch = self.sizer.lock().next_batch(target_bytes, &mut pending);
            let results = self.read(&batch).await?;
            for (read, result) in batch.into_iter().zip(results) {
                let path = read.into_path();
                let record = self.to_record(&path, result).await?;
                znodes.push((path, record));
            }
        }

        Ok(znodes)
    }

    /// Lists directories with pipelined requests, and returns the results in the same order. Each
    /// directory whose flag is `true` also gets a child watch.
    pub(super) async fn list(
        &self,
        directories: &[(ZnodePath, bool)],
    ) -> Result<Vec<ListResult>, Error> {
        self.send(
            directories.len(),
            || {
                let requests: Vec<_> = directories
                    .iter()
                    .map(|(path, with_watch)| self.list_one(path, *with_watch))
                    .collect();
                join_all(requests).map(Result::from_iter)
            },
            |results: &Vec<ListResult>| {
                let listings = results.iter().flatten();
                listings
                    .map(|(listing, _)| names_bytes(&listing.names) + STAT_BYTES)
                    .sum()
            },
        )
        .await
    }

    /// Lists one directory, and retries only this request if it is throttled. Retrying the whole
    /// batch would drop the watches that it has already set, and the client might remove them from
    /// the server after they were set again.
    async fn list_one(&self, path: &ZnodePath, with_watch: bool) -> Result<ListResult, Error> {
        match retry_throttled(|| self.session.list(path, with_watch)).await {
            Err(Error::NoNode | Error::NoAuth) => Ok(None),
            listed => listed.map(Some),
        }
    }

    pub(super) fn new_batch(&self) -> Batch {
        let target_bytes = self.throttle.lock().limits().batch_bytes();
        self.sizer.lock().new_batch(target_bytes)
    }

    /// Counts the requests of other clients if a count is due. A scan is not throttled while the
    /// server has hardly any other requests.
    pub(super) async fn detect_other_clients(&self) {
        if self.throttle.lock().needs_count(Instant::now())
            && let Some(session) = self.session.handle()
        {
            let count = session.count_other_requests().await;
            self.throttle.lock().record_count(Instant::now(), count);
        }
    }

    pub(super) fn end_scan(&self) {
        self.throttle.lock().stop_counting();
    }

    /// Converts the result of a read to a record for the tree. Returns `None` if the znode does not
    /// exist.
    pub(super) async fn to_record(
        &self,
        path: &ZnodePath,
        result: ReadResult,
    ) -> Result<Option<Record>, Error> {
        match result {
            ReadResult::Data(data, stat) => {
                let is_null = data.is_none();
                let data = data.unwrap_or_default();
                let data = Arc::from(&data[..data.len().min(Tree::DATA_BYTES)]);
                Ok(Some(Record {
                    stat,
                    data,
                    is_null,
                    readable: true,
                    coverage: Coverage::Full,
                }))
            }
            ReadResult::Failed(Error::NoNode) | ReadResult::Children(_) | ReadResult::Stat(_) => {
                Ok(None)
            }
            ReadResult::Failed(Error::NoAuth) => {
                Box::pin(self.private_record(path)).await.map(Some)
            }
            ReadResult::Failed(error) => Err(error),
        }
    }

    /// Returns the record of a znode that the console may not read. The record has the real stat if
    /// the server reveals it, as servers before 3.8.4 and 3.9.2 do without checking the ACL.
    async fn private_record(&self, path: &ZnodePath) -> Result<Record, Error> {
        if !self.withholds_stats.load(Ordering::Relaxed) {
            match self
                .send(1, || self.session.stat(path), |_| STAT_BYTES)
                .await
            {
                Err(Error::NoAuth) => self.withholds_stats.store(true, Ordering::Relaxed),
                Err(error) => return Err(error),
                // The znode has been deleted in the meantime, but it is kept for now. Its siblings
                // were read while it still existed, so without it one of them could seem to hold a
                // lock.
                Ok(None) => {}
                Ok(Some(stat)) => {
                    return Ok(Record {
                        stat,
                        readable: false,
                        ..Record::default()
                    });
                }
            }
        }

        Ok(Record::private(path, None, self.clock.now()))
    }
}

/// Returns the read with the smallest reply that needs the permission READ, and the size of its
/// data. A stat does not do, because servers before 3.8.4 and 3.9.2 return it whatever the ACL
/// says.
fn cheapest_read(tree: &Tree, path: &ZnodePath) -> (Read, usize) {
    let znode = tree.get(path);
    match znode.filter(|znode| znode.stat().num_children > 0 || znode.is_left_out()) {
        Some(directory) => {
            let data_bytes = usize::try_from(directory.stat().data_length).unwrap_or_default();
            (Read::Data(path.clone()), data_bytes)
        }
        None => (Read::Children(path.clone()), 0),
    }
}

/// Repeats a request for as long as the server throttles it, with growing pauses.
pub(super) async fn retry_throttled<T, F>(request: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    const MAX_PAUSE: Duration = Duration::from_millis(400);

    let mut pause = Duration::from_millis(25);
    loop {
        match request().await {
            Err(error) if error.reaction() == Reaction::Retry => {}
            answer => return answer,
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(MAX_PAUSE);
    }
}
