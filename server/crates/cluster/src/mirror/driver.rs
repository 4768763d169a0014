//! Runs the event loop of one session. The driver passes events, replies, timers and calls to the
//! [`Tracker`], and carries out the tracker's outputs.
//!
//! The client library delivers events and replies on separate channels, which loses their order.
//! The driver restores the order with one rule: before it passes a reply on, it passes on all
//! events that arrived before that reply. The relay counts the events for this purpose.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::pin::pin;
use std::sync::Arc;

use futures::future::{AbortHandle, Abortable, BoxFuture, abortable};
use futures::stream::{self, FuturesUnordered, ReadyChunks};
use futures::{FutureExt as _, StreamExt as _};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};
use tokio_util::task::AbortOnDropHandle;
use zooscope_host::failpoint;
use zooscope_model::{CommitMarker, Tree};
use zooscope_protocol::fact::mirror_error::MirrorError;
use zooscope_protocol::{ClusterStatus, EventKind, Timestamp, ZnodePath, Zxid};

use super::Mirror;
use super::budget::Account;
use super::callers::Call;
use super::health::{probe_health, sync_server};
use super::publisher::Publisher;
use super::reader::{Reader, retry_throttled};
use super::session::{Answer, ChildWatch, Events};
use super::tracker::{
    Health, Input, Interruption, Lane, Moment, Output, RefreshId, Reply, Request, ScanGaps, Setup,
    Tracker,
};
use super::tree_memory::{LiveMemory, NoRoom};
use crate::zookeeper::{ConnectionState, Error, WatchEvent, ZnodeEvent};

const MAX_EVENTS_AT_ONCE: usize = 256;
/// How often the server's znodes are counted before giving up. A count is unusable if a transaction
/// happens between `srvr` and the next reply.
const COUNT_ATTEMPTS: usize = 3;

type NewWatches = Vec<(ZnodePath, ChildWatch)>;

pub(super) struct Driver {
    tracker: Tracker,
    reader: Arc<Reader>,
    mirror: Mirror,

    disconnected: BoxFuture<'static, Error>,
    health: watch::Receiver<Health>,
    /// The health probe runs in its own task, so that a long computation in the driver is not
    /// mistaken for a silent server.
    _probe: AbortOnDropHandle<()>,

    events: ReadyChunks<Events>,
    /// The number of watch events that have been taken from the client so far.
    passed_events: u64,
    child_watches: FuturesUnordered<Abortable<BoxFuture<'static, ZnodePath>>>,
    watch_handles: HashMap<ZnodePath, AbortHandle>,

    requests: FuturesUnordered<Answer<'static, (Lane, Reply, NewWatches)>>,
    /// The tracker's next request to read or list changed znodes. It is held back while memory is
    /// short, because its reply may make the tree grow.
    unsent_update: Option<Request>,
    /// The replies that wait until the events that arrived before them have gone to the tracker.
    held_replies: VecDeque<HeldReply>,

    calls: mpsc::Receiver<Call>,
    callers: BTreeMap<RefreshId, oneshot::Sender<()>>,
    next_refresh: RefreshId,
}

struct HeldReply {
    /// The value that `passed_events` must reach before this reply may go to the tracker.
    after_events: u64,
    input: Input,
    watches: NewWatches,
}

impl Driver {
    /// Creates the driver and starts the health probe. Call this before the scan, so that the
    /// tracker knows from which transaction on the scan may have missed changes. `events` is `None`
    /// if the server has no recursive watch.
    pub(super) fn new(
        reader: Arc<Reader>,
        mirror: Mirror,
        events: Option<Events>,
        calls: mpsc::Receiver<Call>,
        synced_at: Instant,
    ) -> Self {
        let session = &reader.session;
        let setup = Setup {
            has_recursive_watch: events.is_some(),
            has_multi_read: session.has_multi_read(),
            limits: reader.limits,
            leave_out: reader.leave_out.clone(),
            scan_start: session.progress(),
        };

        // The client panics if an event is requested after the last one.
        let events = events.unwrap_or_else(|| stream::pending().boxed());
        let events = events.take_while(|event| std::future::ready(*event != WatchEvent::Ended));
        let (results, health) = watch::channel(Health::Synced(synced_at));

        Self {
            tracker: Tracker::new(setup, synced_at),
            disconnected: session.disconnected(),
            health,
            _probe: AbortOnDropHandle::new(tokio::spawn(probe_health(session.clone(), results))),
            events: events.boxed().ready_chunks(MAX_EVENTS_AT_ONCE),
            passed_events: 0,
            child_watches: FuturesUnordered::new(),
            watch_handles: HashMap::new(),
            requests: FuturesUnordered::new(),
            unsent_update: None,
            held_replies: VecDeque::new(),
            calls,
            callers: BTreeMap::new(),
            next_refresh: 0,
            reader,
            mirror,
        }
    }

    /// Passes events to the tracker while the scan is running. Returns only with an error: the
    /// connection was lost, or too many znodes have changed.
    pub(super) async fn collect_events(&mut self) -> Error {
        loop {
            tokio::task::coop::consume_budget().await;
            let events = tokio::select! {
                biased;
                error = &mut self.disconnected => return error,
                Some(events) = self.events.next() => self.receive(events),
            };

            if let Err(error) = self.tracker.note_events(events, Instant::now()) {
                return error;
            }
        }
    }

    /// Follows the changes after the scanned tree has been published, until the session is
    /// interrupted.
    ///
    /// Each turn of the loop gives the tracker one input, carries out all of its outputs, and then
    /// waits for the next input. The outputs must be carried out first, because the tracker's next
    /// step starts from the revision that they publish.
    pub(super) async fn run(
        &mut self,
        gaps: ScanGaps,
        mut publisher: Publisher<'_>,
        mut memory: LiveMemory<'_>,
    ) -> Interruption {
        let mut input = Input::Scanned(gaps);
        let mut last_step = self.mirror.clock().now();
        loop {
            self.mirror.record_heartbeat();
            let outputs = match self.tracker.handle(input, self.moment()) {
                Ok(outputs) => outputs,
                Err(interruption) => return interruption,
            };
            for output in outputs {
                self.carry_out(output, &mut publisher);
            }
            if let Err(no_room) = self.send_update(&mut memory, &publisher.writer.tree) {
                return Interruption::NoRoom(no_room);
            }

            // Yield to the runtime now and then. Receiving from the client's channels never does
            // so.
            tokio::task::coop::consume_budget().await;
            let next = self.next_input(&mut publisher).await;
            if matches!(next, Ok(Input::Health(..))) {
                failpoint::reach("mirror").await;
            }

            last_step = self.check_pause(last_step, &mut publisher);
            input = match next {
                Ok(input) => input,
                Err(error) => return Interruption::Failed(error),
            };
        }
    }

    /// Marks the mirror as stale if the console was paused since the last step, and returns the
    /// current time.
    ///
    /// The session may have survived the pause, but its events arrive late. The check uses the wall
    /// clock, because the monotonic clock stands still while the machine is suspended.
    fn check_pause(&mut self, since: Timestamp, publisher: &mut Publisher<'_>) -> Timestamp {
        let now = self.mirror.clock().now();
        if since.millis_until(now) >= Mirror::MIN_PAUSE_MS {
            publisher
                .writer
                .set_status(ClusterStatus::Stale, Some(MirrorError::Paused { since }));
            self.tracker.resume(Instant::now());
        }
        now
    }

    fn moment(&self) -> Moment {
        let session = &self.reader.session;
        let now = Instant::now();

        Moment {
            now,
            revision: self.mirror.current(),
            bunch_end: session.bunch_complete_at(now),
            large_znodes_due: self.reader.large_znodes_due(now),
            is_throttled: self.reader.is_throttled(),
            is_read_only: session.connection_state() == ConnectionState::ReadOnly,
        }
    }

    /// Waits for the tracker's next input.
    ///
    /// The sources are polled in a fixed order. A lost connection comes first, because nothing else
    /// can be trusted afterwards. A reply is not returned when it arrives, but held until all
    /// earlier events have been passed on. Events come late in the order, so that a flood of them
    /// cannot starve replies and calls.
    async fn next_input(&mut self, publisher: &mut Publisher<'_>) -> Result<Input, Error> {
        // Cancel the refresh of a caller that has stopped waiting.
        if let Some((id, _)) = self
            .callers
            .extract_if(.., |_, caller| caller.is_closed())
            .next()
        {
            return Ok(Input::Abandon(id));
        }

        let mut timer = pin!(sleep_until(self.tracker.next_deadline()));
        loop {
            let oldest = self.held_replies.front();
            let has_reply = oldest.is_some_and(|reply| reply.after_events <= self.passed_events);

            tokio::select! {
                biased;
                error = &mut self.disconnected => return Err(error),
                Some(fired) = self.child_watches.next() => {
                    // A watch that the driver has aborted yields an error, and is ignored.
                    if let Ok(directory) = fired {
                        self.watch_handles.remove(&directory);
                        return Ok(Input::ChildWatchFired(directory));
                    }
                }
                Some(reply) = async { self.held_replies.pop_front() }, if has_reply => {
                    self.follow_watches(reply.watches);
                    return Ok(reply.input);
                }
                probed = self.health.changed() => {
                    // If the probe has crashed, its last result would stay in effect for ever. End
                    // the session, because the next one gets a new probe.
                    probed.map_err(|_| Error::Client("the health probe has crashed".to_owned()))?;
                    if let Some(input) = self.receive_health() {
                        return Ok(input);
                    }
                }
                Some(answer) = self.requests.next() => {
                    let (lane, reply, watches) = answer?;
                    self.hold(Input::Reply(lane, reply, self.reader.session.progress()), watches);
                }
                Ok(()) = publisher.reports.changed() => {
                    return Ok(Input::Report(publisher.reports.borrow_and_update().clone()));
                }
                Some(call) = self.calls.recv() => return Ok(self.accept(call)),
                Some(events) = self.events.next() => return Ok(Input::Events(self.receive(events))),
                () = &mut timer => return Ok(Input::Tick),
            }
        }
    }

    /// Queues a reply until all events that have arrived so far have been passed to the tracker.
    fn hold(&mut self, input: Input, watches: NewWatches) {
        let after_events = self.reader.session.event_count();
        self.held_replies.push_back(HeldReply {
            after_events,
            input,
            watches,
        });
    }

    /// Handles a new result of the health probe. A success is held back like any other reply. A
    /// failure is returned at once, because the events that it would wait for may be stuck in the
    /// same connection.
    fn receive_health(&mut self) -> Option<Input> {
        let health = *self.health.borrow_and_update();
        let input = Input::Health(health, self.reader.session.progress());

        if let Health::Synced(_) = health {
            self.hold(input, Vec::new());
            return None;
        }

        // Drop earlier successes that are still held, or they would overwrite this failure.
        self.held_replies
            .retain(|reply| !matches!(reply.input, Input::Health(..)));
        Some(input)
    }

    /// Returns the znode changes among these events, after counting them and adding them to the
    /// journal.
    fn receive(&mut self, events: Vec<WatchEvent>) -> Vec<ZnodeEvent> {
        let mut changes = Vec::with_capacity(events.len());
        for event in events {
            match event {
                WatchEvent::Znode(change) => changes.push(change),
                WatchEvent::InvalidPath(path) => {
                    tracing::warn!(path, "ignored an event with an invalid path");
                }
                WatchEvent::ConnectionChanged | WatchEvent::Ended => continue,
            }
            self.passed_events += 1;
        }

        self.mirror
            .removals()
            .note_events(&changes, &self.mirror.current());

        // These events arrive before any reply that shows the changes of their transactions.
        let created = changes.iter().filter(|it| it.kind == EventKind::Created);
        let markers = created.filter(|it| CommitMarker::is_at(&it.path));
        self.mirror
            .await_markers(markers.map(|it| it.path.clone()).collect());

        let deleted = changes.iter().filter(|it| it.kind == EventKind::Deleted);
        self.mirror.skip_other_children(deleted.map(|it| &it.path));

        let journal = self.mirror.journal();
        for change in changes
            .iter()
            .filter(|change| self.tracker.setup.mirrors(&change.path))
        {
            journal.record_change(
                change.kind,
                change.path.clone(),
                change.zxid,
                change.previous_zxid,
            );
        }
        changes
    }

    fn accept(&mut self, call: Call) -> Input {
        match call {
            Call::Suspect(paths) => Input::Suspect(paths),
            Call::Refresh(goal, caller) => {
                self.next_refresh += 1;
                self.callers.insert(self.next_refresh, caller);
                Input::Refresh(self.next_refresh, goal)
            }
        }
    }

    /// Starts listening to new child watches. An earlier watch on the same directory is dropped
    /// only now that the new one exists, so that the client does not remove the watch from the
    /// server.
    fn follow_watches(&mut self, watches: NewWatches) {
        for (directory, watch) in watches {
            let path = directory.clone();
            let (fired, handle) = abortable(watch.map(|()| path).boxed());

            self.unwatch(&directory);
            self.watch_handles.insert(directory, handle);
            self.child_watches.push(fired);
        }
    }

    fn unwatch(&mut self, directory: &ZnodePath) {
        if let Some(handle) = self.watch_handles.remove(directory) {
            handle.abort();
        }
    }

    fn carry_out(&mut self, output: Output, publisher: &mut Publisher<'_>) {
        match output {
            Output::Send(Lane::Updates, request) => self.unsent_update = Some(request),
            Output::Send(lane, request) => self.send(lane, request),
            Output::Unwatch(directory) => self.unwatch(&directory),
            Output::HurryEvents => self.reader.session.hurry_events(),
            Output::Publish(news) => publisher.publish(news),
            Output::Refreshed(id) => {
                if let Some(caller) = self.callers.remove(&id) {
                    caller.send(()).ok();
                }
            }
        }
    }

    /// Sends the update request that is waiting, if there is enough memory for its reply. Fails if
    /// the tree no longer fits.
    fn send_update(&mut self, memory: &mut LiveMemory<'_>, tree: &Tree) -> Result<(), NoRoom> {
        // A listing alone can be large, so announce its size to the memory budget first.
        if let Some(Request::List(directories)) = &self.unsent_update {
            let known = directories.iter().filter_map(|(path, _)| tree.get(path));
            let counts =
                known.map(|directory| directory.stat().num_children.unsigned_abs() as usize);
            memory.expect_children(counts.sum());
        }

        if memory.check(tree)?
            && let Some(request) = self.unsent_update.take()
        {
            self.send(Lane::Updates, request);
        }
        Ok(())
    }

    fn send(&mut self, lane: Lane, request: Request) {
        let reader = self.reader.clone();
        self.requests.push(Box::pin(async move {
            let mut watches = Vec::new();
            let reply = execute(&reader, lane, request, &mut watches).await?;
            Ok((lane, reply, watches))
        }));
    }
}

/// Sends one request of the tracker and returns its reply. New child watches are added to
/// `watches`.
async fn execute(
    reader: &Reader,
    lane: Lane,
    request: Request,
    watches: &mut NewWatches,
) -> Result<Reply, Error> {
    let session = &reader.session;
    match request {
        Request::Znodes(account, paths) => {
            reader.read_znodes(account, paths).await.map(Reply::Znodes)
        }
        Request::List(directories) => {
            let results = reader.list(&directories).await?;

            let mut listings = Vec::new();
            for ((path, _), result) in directories.into_iter().zip(results) {
                let (listing, watch) = result.unzip();
                watches.extend(watch.flatten().map(|watch| (path.clone(), watch)));
                listings.push((path, listing));
            }
            Ok(Reply::Listings(listings))
        }
        Request::Check(reads) => {
            let account = match lane {
                Lane::Refresh(_) => Account::Users,
                _ => Account::Mirror,
            };
            let results = reader.check(account, &reads).await?;
            Ok(Reply::Checked(reads, results))
        }
        Request::Ping => retry_throttled(|| session.ping())
            .await
            .map(|()| Reply::Pong),
        Request::Sync => retry_throttled(|| sync_server(&**session))
            .await
            .map(|()| Reply::Synced),
        Request::Count => count_znodes(reader).await.map(Reply::Count),
    }
}

/// Returns the server's last transaction and its number of znodes at that point, or `None` if there
/// is no reliable count.
async fn count_znodes(reader: &Reader) -> Result<Option<(Zxid, i64)>, Error> {
    let session = &reader.session;
    for _ in 0..COUNT_ATTEMPTS {
        let Some((zxid, znodes)) = session.count_znodes().await else {
            break;
        };

        // `srvr` takes no lock, so its count may include a part of the next transaction. In that
        // case the reply to this ping has a newer zxid, and the count is discarded.
        retry_throttled(|| session.ping()).await?;
        if session.last_zxid() == zxid {
            return Ok(Some((zxid, znodes)));
        }
    }
    Ok(None)
}
