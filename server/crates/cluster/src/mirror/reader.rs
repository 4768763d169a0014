//! Sends the reads of the mirror and of its users, no faster than the cluster's limits allow.

use std::collections::{HashSet, VecDeque};
use std::convert::identity;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::join_all;
use futures::{FutureExt as _, TryFutureExt as _};
use parking_lot::Mutex;
use tokio::time::Instant;
use zooscope_host::clock::Clock;
use zooscope_model::{Coverage, LeaveOut, Record, Tree};
use zooscope_protocol::{AclEntry, Stat, ZnodePath};

use super::batch::{Batch, BatchSizer};
use super::budget::Account;
use super::callers::Callers;
use super::session::{ChildWatch, Session};
use super::throttle::{ReadLimits, Throttle};
use crate::zookeeper::{
    Error, Listing, Reaction, Read, ReadResult, STAT_BYTES, SessionHandle, ZnodeSizes, names_bytes,
};

/// What a request costs if its caller leaves before the answer. The server builds the reply anyway.
const UNANSWERED_BYTES: usize = 1024 * 1024;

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
    /// Each account has one request in flight. Its other requests wait here, in their order.
    queues: [tokio::sync::Mutex<()>; Account::COUNT],
    throttle: Mutex<Throttle>,
    sizer: Mutex<BatchSizer>,
    /// Whether the server has throttled the last request.
    is_throttled: AtomicBool,
    /// Whether the server has refused to return the stat of a private znode. If so, the stats of
    /// other private znodes are not requested.
    withholds_stats: AtomicBool,
}

/// An account's permission to send one request of the read budget. Dropping it charges the account,
/// so a request that is cancelled is paid for too.
struct Turn<'a> {
    throttle: &'a Mutex<Throttle>,
    account: Account,
    sent: Instant,
    requests: usize,
    bytes: usize,
    _queue: tokio::sync::MutexGuard<'a, ()>,
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut throttle = self.throttle.lock();
        throttle.record_answer(
            self.account,
            self.sent,
            Instant::now(),
            self.requests,
            self.bytes,
        );
    }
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
            queues: Default::default(),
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
        let reads = [Read::Data(path.clone())];
        let results = self.send_batch(Account::Users, &reads, ZnodeSizes::Small, identity);
        let answer = results.await?.remove(0).into_data();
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
        let has_multi_read = self.session.has_multi_read();
        let mut pending: VecDeque<_> = paths
            .iter()
            .map(|path| (path.clone(), tree.get(path)))
            .collect();
        let mut withdrawn = HashSet::new();

        while !pending.is_empty() {
            let mut batch = self.new_batch();
            let mut reads = Vec::new();
            while let Some((path, znode)) = pending.front() {
                let read = match znode.filter(|znode| znode.readable()) {
                    Some(znode) => batch.try_add_check(path, znode, has_multi_read),
                    None => batch.try_add_data().then(|| Read::Data(path.clone())),
                };
                let Some(read) = read else { break };
                reads.push(read);
                pending.pop_front();
            }

            let results = self.check(Account::Users, &reads).await?;
            for (read, result) in reads.into_iter().zip(results) {
                let path = read.into_path();
                match result {
                    ReadResult::Failed(Error::NoAuth | Error::NoNode) => {
                        withdrawn.insert(path);
                    }
                    ReadResult::Failed(error) => return Err(error),
                    // Servers before 3.8.4 and 3.9.2 return a stat whatever the ACL says. So if the
                    // ACL has changed, only a read of the data shows whether that is allowed.
                    ReadResult::Stat(stat) if !has_same_acl(tree, &path, &stat) => {
                        pending.push_back((path, None));
                    }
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
        self.send(
            Account::Users,
            1,
            || session.acl_and_stat(path),
            |_| STAT_BYTES,
        )
        .await
    }

    pub(super) fn handle(&self) -> Result<&SessionHandle, Error> {
        self.session.handle().ok_or(Error::Unsupported)
    }

    pub(super) fn is_throttled(&self) -> bool {
        self.is_throttled.load(Ordering::Relaxed)
    }

    /// Returns `None` if a large znode can be read without waiting, or else when to ask again.
    pub(super) fn large_znodes_due(&self, now: Instant) -> Option<Instant> {
        self.throttle.lock().due(Account::LargeZnodes, now)
    }

    /// Reads a batch of znodes whose sizes are unknown, and sizes later batches by the result.
    pub(super) async fn read(&self, reads: &[Read]) -> Result<Vec<ReadResult>, Error> {
        let results = self.send_batch(Account::Mirror, reads, ZnodeSizes::Unknown, shorten_data);
        let results = results.await?;
        self.sizer.lock().learn(&results);
        Ok(results)
    }

    /// Reads a batch that was sized by the mirrored znodes.
    pub(super) async fn check(
        &self,
        account: Account,
        reads: &[Read],
    ) -> Result<Vec<ReadResult>, Error> {
        self.send_batch(account, reads, ZnodeSizes::Small, shorten_data)
            .await
    }

    /// Sends a batch within the rate limits. Its parts count as one request, unless its znodes turn
    /// out to be large: then the rest waits for another turn. `convert` gets the results of each
    /// part when they arrive.
    async fn send_batch(
        &self,
        account: Account,
        reads: &[Read],
        sizes: ZnodeSizes,
        convert: fn(Vec<ReadResult>) -> Vec<ReadResult>,
    ) -> Result<Vec<ReadResult>, Error> {
        let mut batch = self.session.splitter().split(reads, sizes);
        let mut retries = Retries::default();

        while !batch.is_complete() {
            let mut turn = self.take_turn(account).await;
            let (earlier_reads, earlier_bytes) = (batch.results.len(), batch.received_bytes);
            let outcome = batch
                .read_more(|part| self.session.read_part(part).map_ok(convert))
                .await;

            turn.bytes = batch.received_bytes - earlier_bytes;
            if !self.session.has_multi_read() {
                turn.requests = (batch.results.len() - earlier_reads).max(1);
            }

            self.note_throttling(&outcome);
            match outcome {
                Err(error) if error.reaction() == Reaction::Retry => retries.pause().await,
                outcome => outcome?,
            }
        }
        Ok(batch.results)
    }

    /// Sends a request within the rate limits, and retries it while the server throttles it.
    /// `requests` is the number of ZooKeeper requests that `request` sends, and `size` returns the
    /// size of the answer.
    async fn send<T, F: Future<Output = Result<T, Error>>>(
        &self,
        account: Account,
        requests: usize,
        request: impl Fn() -> F,
        size: impl FnOnce(&T) -> usize,
    ) -> Result<T, Error> {
        let mut turn = self.take_turn(account).await;
        turn.requests = requests;

        let answer = retry_throttled(|| request().inspect(|answer| self.note_throttling(answer)));
        let answer = answer.await;
        turn.bytes = answer.as_ref().map_or(0, size);
        answer
    }

    /// Waits for the account's earlier requests and for its budget, and measures the server's load
    /// if that is due.
    async fn take_turn(&self, account: Account) -> Turn<'_> {
        let queue = self.queues[account as usize].lock().await;
        loop {
            let due = self.throttle.lock().due(account, Instant::now());
            let Some(due) = due else { break };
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
        self.throttle.lock().record_request(account, sent);
        Turn {
            throttle: &self.throttle,
            account,
            sent,
            requests: 1,
            bytes: UNANSWERED_BYTES,
            _queue: queue,
        }
    }

    fn note_throttling<T>(&self, answer: &Result<T, Error>) {
        let is_throttled = matches!(answer, Err(Error::Throttled));
        self.is_throttled.store(is_throttled, Ordering::Relaxed);
    }

    /// Reads znodes in as many batches as needed, one after the other.
    pub(super) async fn read_znodes(
        &self,
        account: Account,
        paths: Vec<ZnodePath>,
    ) -> Result<Vec<(ZnodePath, Option<Record>)>, Error> {
        let mut pending = VecDeque::from(paths);
        let mut znodes = Vec::new();
        while !pending.is_empty() {
            let (batch, results) = if account == Account::Mirror {
                let target_bytes = self.throttle.lock().update_batch_bytes();
                let batch = self.sizer.lock().next_batch(target_bytes, &mut pending);
                let results = self.read(&batch).await?;
                (batch, results)
            } else {
                // The tracker has sized this batch, and its znodes say nothing about the usual
                // size.
                let batch: Vec<_> = pending.drain(..).map(Read::Data).collect();
                let results = self.send_batch(account, &batch, ZnodeSizes::Unknown, shorten_data);
                let results = results.await?;
                (batch, results)
            };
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
            Account::Mirror,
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
            Err(Error::ReplyTooLong) => {
                tracing::warn!(%path, "the listing of this znode is longer than reply_mib");
                Err(Error::ReplyTooLong)
            }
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
                let data = Arc::from(data.unwrap_or_default());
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
                .send(
                    Account::Mirror,
                    1,
                    || self.session.stat(path),
                    |_| STAT_BYTES,
                )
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

fn has_same_acl(tree: &Tree, path: &ZnodePath, stat: &Stat) -> bool {
    let mirrored = tree.get(path).map(|znode| znode.stat());
    mirrored.is_some_and(|known| (known.czxid, known.aversion) == (stat.czxid, stat.aversion))
}

/// Frees the data that the tree does not keep, so that a batch of large znodes takes little memory.
fn shorten_data(mut results: Vec<ReadResult>) -> Vec<ReadResult> {
    for result in &mut results {
        if let ReadResult::Data(Some(data), _) = result
            && data.len() > Tree::DATA_BYTES
        {
            *data = data[..Tree::DATA_BYTES].to_vec();
        }
    }
    results
}

/// Counts the attempts at a request that the server throttles.
#[derive(Debug, Default)]
struct Retries(u32);

impl Retries {
    /// Waits 25 ms at first, and twice as long each time, up to 400 ms.
    async fn pause(&mut self) {
        tokio::time::sleep(Duration::from_millis(25 << self.0)).await;
        self.0 = (self.0 + 1).min(4);
    }
}

/// Repeats a request for as long as the server throttles it, with growing pauses.
pub(super) async fn retry_throttled<T, F>(request: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let mut retries = Retries::default();
    loop {
        match request().await {
            Err(error) if error.reaction() == Reaction::Retry => {}
            answer => return answer,
        }
        retries.pause().await;
    }
}
