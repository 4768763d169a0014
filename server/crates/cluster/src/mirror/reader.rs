//! Reads changed znodes in batches, no faster than the cluster's limits allow.

use std::collections::{BTreeSet, HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{join_all, try_join_all};
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use zooscope_host::clock::Clock;
use zooscope_model::{Coverage, LeaveOut, Place, Record, Tree};
use zooscope_protocol::{AclEntry, EventKind, Stat, ZnodePath};

use super::batch::{Batch, BatchSizer, STAT_BYTES, answer_bytes, names_bytes};
use super::child_watches::ChildWatches;
use super::listings::ChildEvents;
use super::session::{ChildWatch, Session};
use super::throttle::{MAX_REQUESTS_IN_FLIGHT, ReadLimits, Throttle};
use super::transactions::Transactions;
use crate::zookeeper::{Error, Reaction, Read, ReadResult, SessionHandle};

const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Reads over the mirror's session, within its rate limits.
#[derive(Debug)]
pub struct Reader {
    pub(super) session: Arc<dyn Session>,
    pub(super) leave_out: LeaveOut,
    /// The tops of left-out subtrees whose children have changed. They are read once a second, however busy they are.
    changed_tops: Mutex<HashSet<ZnodePath>>,
    pub(super) dirty: DirtyPaths,
    pub(super) child_events: ChildEvents,
    pub(super) child_watches: ChildWatches,
    pub(super) transactions: Transactions,
    /// The number of watch events whose paths were marked as dirty.
    pub(super) marked_events: AtomicU64,
    limits: ReadLimits,
    clock: Clock,
    in_flight: Semaphore,
    throttle: Mutex<Throttle>,
    sizer: Mutex<BatchSizer>,
    /// Whether the server has throttled the last request.
    is_throttled: AtomicBool,
    /// Whether the server has refused a stat, so that it is not asked for those of other private znodes.
    withholds_stats: AtomicBool,
}

/// The children of a directory.
pub(super) struct Listing {
    pub(super) path: ZnodePath,
    /// `None` if the directory is gone or not readable.
    pub(super) names: Option<Vec<String>>,
    pub(super) watch: Option<ChildWatch>,
    /// The shortest time until its next listing.
    pub(super) cost: Duration,
}

impl Reader {
    pub(super) fn new(
        session: Arc<dyn Session>,
        limits: ReadLimits,
        leave_out: LeaveOut,
        clock: Clock,
    ) -> Self {
        let sizer = BatchSizer::new(limits, session.has_multi_read());

        Self {
            session,
            leave_out,
            changed_tops: Mutex::default(),
            dirty: DirtyPaths::default(),
            child_events: ChildEvents::default(),
            child_watches: ChildWatches::default(),
            transactions: Transactions::default(),
            marked_events: AtomicU64::new(0),
            limits,
            clock,
            in_flight: Semaphore::new(MAX_REQUESTS_IN_FLIGHT),
            throttle: Mutex::new(Throttle::new(limits)),
            sizer: Mutex::new(sizer),
            is_throttled: AtomicBool::new(false),
            withholds_stats: AtomicBool::new(false),
        }
    }

    /// The whole data of a znode; `None` for `null`. After [`Error::NoAuth`], the mirror drops its copy too.
    ///
    /// # Errors
    /// Those of [`SessionHandle::data`]. A throttled request is retried.
    pub async fn data(&self, path: &ZnodePath) -> Result<(Option<Vec<u8>>, Stat), Error> {
        let answer = self
            .send(
                1,
                || self.session.data(path),
                |(data, _)| data.as_ref().map_or(0, Vec::len) + STAT_BYTES,
            )
            .await;
        if answer == Err(Error::NoAuth) {
            self.dirty.mark(path.clone());
        }
        answer
    }

    /// The ACL with the stat that has its version.
    ///
    /// # Errors
    /// Those of [`SessionHandle::acl_and_stat`]. A throttled request is retried.
    pub async fn acl(&self, path: &ZnodePath) -> Result<(Vec<AclEntry>, Stat), Error> {
        let session = self.handle()?;
        self.send(1, || session.acl_and_stat(path), |_| STAT_BYTES)
            .await
    }

    pub(super) fn handle(&self) -> Result<&SessionHandle, Error> {
        self.session.handle().ok_or(Error::Unsupported)
    }

    /// Returns whether an event is about a left-out znode. At most it changes the number of children of the top.
    pub(super) fn absorb_left_out(&self, kind: EventKind, path: &ZnodePath) -> bool {
        match self.leave_out.place(path) {
            Place::Mirrored | Place::Top => false,
            Place::Child if kind != EventKind::DataChanged => {
                self.changed_tops.lock().extend(path.parent());
                true
            }
            Place::Child | Place::Deeper => true,
        }
    }

    pub(super) fn mark_changed_tops(&self) {
        let tops = std::mem::take(&mut *self.changed_tops.lock());
        tops.into_iter().for_each(|top| self.dirty.mark(top));
    }

    /// Rises as soon as a reply names a transaction that has sent no event with its zxid, or a step back. Before 3.9 and without a
    /// recursive watch, that is each transaction.
    pub(super) fn zxids_without_event(&self) -> u64 {
        let progress = self.session.progress();
        let is_drained = self.has_marked(self.session.event_count());
        self.transactions
            .count_without_event(is_drained.then_some(progress))
    }

    /// Waits until the events that have arrived so far are recorded and marked. These include all up to the last reply.
    pub(super) async fn wait_for_events(&self) -> Result<(), Error> {
        let received = self.session.event_count();
        self.wait_until(|| self.has_marked(received)).await
    }

    fn has_marked(&self, events: u64) -> bool {
        self.marked_events.load(Ordering::Acquire) >= events
    }

    /// Polls, so that events and reads cost nothing extra while nobody waits. Fails when the session can no longer be followed.
    pub(super) async fn wait_until(&self, condition: impl Fn() -> bool) -> Result<(), Error> {
        let polling = async {
            while !condition() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };

        tokio::select! {
            biased;
            error = self.dirty.incomplete() => Err(error),
            () = polling => Ok(()),
        }
    }

    pub(super) fn is_throttled(&self) -> bool {
        self.is_throttled.load(Ordering::Relaxed)
    }

    pub(super) async fn read(&self, reads: &[Read]) -> Result<Vec<ReadResult>, Error> {
        let results = self.send_batch(reads).await?;
        self.sizer.lock().learn(&results);
        Ok(results)
    }

    /// Also returns how long the batch must take to stay within the share of background work.
    pub(super) async fn read_in_background(
        &self,
        reads: &[Read],
    ) -> Result<(Vec<ReadResult>, Duration), Error> {
        let results = self.send_batch(reads).await?;
        let cost = self
            .limits
            .background_time(self.count_requests(reads), answer_bytes(&results));
        Ok((results, cost))
    }

    async fn send_batch(&self, reads: &[Read]) -> Result<Vec<ReadResult>, Error> {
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

    /// Sends requests as soon as the limits allow it, and again while the server throttles them. `size` returns the size of the answer.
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
        let attempt = || {
            request().inspect(|answer| {
                self.is_throttled
                    .store(matches!(answer, Err(Error::Throttled)), Ordering::Relaxed);
            })
        };

        let answer = retry_throttled(attempt).await;
        let bytes = answer.as_ref().map_or(0, size);
        self.throttle
            .lock()
            .record_answer(sent, Instant::now(), requests, bytes);
        answer
    }

    /// Reads znodes in as many batches as needed, one after the other. Skips those that are left out.
    pub(super) async fn read_znodes(
        &self,
        paths: Vec<ZnodePath>,
    ) -> Result<Vec<(ZnodePath, Option<Record>)>, Error> {
        let mut pending = VecDeque::from(paths);
        pending.retain(|path| matches!(self.leave_out.place(path), Place::Mirrored | Place::Top));

        let mut znodes = Vec::new();
        while !pending.is_empty() {
            let batch = self
                .sizer
                .lock()
                .next_batch(self.batch_bytes(), &mut pending);
            let results = self.read(&batch).await?;
            for (read, result) in batch.into_iter().zip(results) {
                let path = read.into_path();
                let record = self.to_record(&path, result).await?;
                znodes.push((path, record));
            }
        }

        Ok(znodes)
    }

    /// Lists directories, and sets a child watch on those that come with `true`. The listings are in the same order.
    pub(super) async fn list(
        &self,
        directories: Vec<(ZnodePath, bool)>,
    ) -> Result<Vec<Listing>, Error> {
        try_join_all(
            directories
                .into_iter()
                .map(|(path, watch)| self.list_one(path, watch)),
        )
        .await
    }

    async fn list_one(&self, path: ZnodePath, with_watch: bool) -> Result<Listing, Error> {
        let request = || async {
            if with_watch {
                self.session
                    .watch_children(&path)
                    .await
                    .map(|(names, watch)| (names, Some(watch)))
            } else {
                self.session
                    .children(&path)
                    .await
                    .map(|names| (names, None))
            }
        };

        let (names, watch) = match self.send(1, request, |(names, _)| names_bytes(names)).await {
            Ok((names, watch)) => (Some(names), watch),
            Err(Error::NoNode | Error::NoAuth) => (None, None),
            Err(error) => return Err(error),
        };

        let cost = self
            .limits
            .background_time(0, names.as_deref().map_or(0, names_bytes));
        Ok(Listing {
            path,
            names,
            watch,
            cost,
        })
    }

    pub(super) fn max_new_watches(&self, time: Duration) -> usize {
        self.limits.max_new_watches(time)
    }

    /// Sets child watches with pipelined requests. Returns the directories that have got one: those that exist and may be read.
    pub(super) async fn watch_directories(
        self: &Arc<Self>,
        directories: &[ZnodePath],
    ) -> Result<Vec<ZnodePath>, Error> {
        let mut watched = Vec::new();
        for batch in directories.chunks(self.limits.max_watches_at_once()) {
            // No request is cancelled if another fails. The client would remove its watch later, perhaps after the retry.
            let request = || {
                let requests: Vec<_> = batch.iter().map(|path| self.watch_one(path)).collect();
                join_all(requests).map(Result::<Vec<_>, _>::from_iter)
            };
            let size = |sizes: &Vec<Option<usize>>| sizes.iter().flatten().sum::<usize>();
            let sizes = self.send(batch.len(), request, size).await?;

            let answers = batch.iter().zip(sizes);
            watched.extend(answers.filter_map(|(path, size)| size.map(|_| path.clone())));
        }

        Ok(watched)
    }

    /// Returns the size of the listing, or `None` if the directory cannot be watched.
    async fn watch_one(self: &Arc<Self>, directory: &ZnodePath) -> Result<Option<usize>, Error> {
        match self.session.watch_children(directory).await {
            Ok((names, watch)) => {
                self.follow_child_watch(directory.clone(), watch);
                Ok(Some(names_bytes(&names)))
            }
            Err(Error::NoNode | Error::NoAuth) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Marks the directory as dirty when its watch fires.
    pub(super) fn follow_child_watch(self: &Arc<Self>, directory: ZnodePath, watch: ChildWatch) {
        let reader = Arc::downgrade(self);
        let path = directory.clone();
        let task = tokio::spawn(async move {
            watch.await;
            if let Some(reader) = reader.upgrade() {
                reader.child_watches.lapse(path.clone());
                reader.dirty.mark(path);
            }
        });

        let task = AbortOnDropHandle::new(task);
        self.child_watches.insert(directory, task);
    }

    pub(super) fn new_batch(&self) -> Batch {
        let target_bytes = self.batch_bytes();
        self.sizer.lock().new_batch(target_bytes)
    }

    fn batch_bytes(&self) -> usize {
        self.throttle.lock().limits().batch_bytes()
    }

    /// Counts the requests of other clients from time to time. Scans are not throttled while the server is idle.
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

    /// `None` if the znode is missing.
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
            ReadResult::Failed(Error::NoAuth) => Box::pin(self.private_record(path)).await,
            ReadResult::Failed(error) => Err(error),
        }
    }

    /// Servers before 3.8.4 and 3.9.2 return the stat of a znode without checking its ACL.
    async fn private_record(&self, path: &ZnodePath) -> Result<Option<Record>, Error> {
        if !self.withholds_stats.load(Ordering::Relaxed) {
            match self
                .send(1, || self.session.stat(path), |_| STAT_BYTES)
                .await
            {
                Err(Error::NoAuth) => self.withholds_stats.store(true, Ordering::Relaxed),
                stat => {
                    return Ok(stat?.map(|stat| Record {
                        stat,
                        data: Arc::from([]),
                        is_null: false,
                        readable: false,
                        coverage: Coverage::Full,
                    }));
                }
            }
        }

        Ok(Some(Record::private(path, None, self.clock.now())))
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

/// The paths that have changed since they were last read.
#[derive(Debug, Default)]
pub(super) struct DirtyPaths {
    queue: Mutex<DirtyQueue>,
    /// Those that a listing has found.
    listed: Mutex<HashSet<ZnodePath>>,
    changed: Notify,
    /// Why changes were missed, so that the tree must be scanned again.
    incomplete: watch::Sender<Option<Error>>,
}

#[derive(Debug, Default)]
struct DirtyQueue {
    paths: BTreeSet<ZnodePath>,
    /// The sum of the lengths of the paths.
    bytes: usize,
    /// When it was last empty.
    since: Option<Instant>,
    /// The value of `since` when the paths of the current read were taken.
    reading_since: Option<Instant>,
}

impl DirtyPaths {
    /// With more paths than this, a scan is faster.
    const MAX_PATHS: usize = 500_000;
    /// One path may have 1 MiB.
    const MAX_BYTES: usize = 256 * 1024 * 1024;

    pub(super) fn mark(&self, path: ZnodePath) {
        let mut queue = self.queue.lock();
        if queue.paths.len() >= Self::MAX_PATHS || queue.bytes >= Self::MAX_BYTES {
            *queue = DirtyQueue::default();
            self.set_incomplete(Error::Client(
                "updates are delayed, because the tree changes faster than the read limit allows"
                    .to_owned(),
            ));
        }

        if self.incomplete.borrow().is_none() {
            let bytes = path.as_str().len();
            if queue.paths.insert(path) {
                queue.bytes += bytes;
            }
            queue.since.get_or_insert_with(Instant::now);
            self.changed.notify_one();
        }
    }

    /// Marks all children in which a listing differs from the mirror.
    pub(super) fn mark_listed(&self, children: Vec<ZnodePath>) {
        self.listed.lock().extend(children.iter().cloned());
        children.into_iter().for_each(|path| self.mark(path));
    }

    /// Whether a listing has found the path since it was last read.
    pub(super) fn take_listed(&self, path: &ZnodePath) -> bool {
        self.listed.lock().remove(path)
    }

    /// Removes up to `limit` paths, parents before their children. They count as unapplied until [`Self::finish_read`].
    pub(super) fn take(&self, limit: usize) -> Vec<ZnodePath> {
        let mut queue = self.queue.lock();
        queue.reading_since = queue.since;
        if queue.paths.len() <= limit {
            queue.since = None;
            queue.bytes = 0;
            return std::mem::take(&mut queue.paths).into_iter().collect();
        }

        let paths: Vec<_> = std::iter::from_fn(|| queue.paths.pop_first())
            .take(limit)
            .collect();
        queue.bytes -= paths.iter().map(|path| path.as_str().len()).sum::<usize>();
        paths
    }

    /// No path has waited since before this time. `None` without paths.
    pub(super) fn since(&self) -> Option<Instant> {
        self.queue.lock().since
    }

    pub(super) fn finish_read(&self) {
        self.queue.lock().reading_since = None;
    }

    /// Like [`Self::since`], including the paths that are being read.
    pub(super) fn unapplied_since(&self) -> Option<Instant> {
        let queue = self.queue.lock();
        queue.reading_since.or(queue.since)
    }

    /// Waits for a changed path.
    pub(super) async fn changed(&self) {
        while self.since().is_none() {
            self.changed.notified().await;
        }
    }

    /// Keeps the first cause.
    pub(super) fn set_incomplete(&self, cause: Error) {
        self.incomplete.send_modify(|first| {
            first.get_or_insert(cause);
        });
    }

    /// Waits until changes were missed, and returns the cause.
    pub(super) async fn incomplete(&self) -> Error {
        let mut receiver = self.incomplete.subscribe();
        // It cannot fail: the sender is part of `self`.
        let cause = receiver
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|cause| cause.clone());
        cause.unwrap_or(Error::SessionEnded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_unique_and_parents_come_first() {
        let dirty = DirtyPaths::default();
        for path in ["/a/b", "/a", "/a/b", "/c"] {
            dirty.mark(ZnodePath::parse(path).unwrap());
        }
        let taken: Vec<String> = dirty.take(2).iter().map(ToString::to_string).collect();
        assert_eq!(taken, ["/a", "/a/b"]);
        assert_eq!(dirty.take(10).len(), 1);
        assert_eq!(dirty.since(), None);

        assert!(dirty.unapplied_since().is_some(), "the read is running");
        dirty.finish_read();
        assert_eq!(dirty.unapplied_since(), None);
    }

    #[tokio::test]
    async fn too_many_paths_need_a_scan() {
        let dirty = DirtyPaths::default();
        for n in 0..=DirtyPaths::MAX_PATHS {
            dirty.mark(ZnodePath::parse(&format!("/{n}")).unwrap());
        }
        dirty.incomplete().await;
        assert_eq!(dirty.take(10), []);
    }
}
