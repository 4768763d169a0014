//! Simulates the connection between the mirror and the server. Each direction keeps its order, as
//! TCP does. Events and replies are then delivered separately, as the client library does, so a
//! reply can overtake an event.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use futures::channel::{mpsc, oneshot};
use futures::future::{BoxFuture, try_join_all};
use futures::{FutureExt as _, StreamExt as _, TryFutureExt as _};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;
use zooscope_protocol::{SessionId, Stat, ZnodePath, Zxid};

use super::properties::{History, Violation};
use super::schedule::{Setting, Version};
use super::server::{Notification, Server, Transaction};
use crate::mirror::session::{Answer, ChildWatch, Connector, Events, Session};
use crate::options::Options;
use crate::zookeeper::{
    ConnectOptions, ConnectionState, Error, Listing, Progress, Read, ReadResult, ServerKind,
    ServerSoftware, SessionHandle, Splitter, WatchEvent, ZnodeEvent,
};

const MIB: usize = 1024 * 1024;

type Message = Box<dyn FnOnce(&mut State) + Send>;

#[derive(Debug, Clone)]
pub(super) struct Network(pub(super) Arc<Mutex<State>>);

#[derive(Debug)]
pub(super) struct State {
    pub(super) setting: Setting,
    pub(super) server: Server,
    pub(super) history: History,
    /// The transactions and the requests, in the server's order.
    pub(super) trace: Vec<(Duration, Step)>,
    /// The first reply that was too large.
    pub(super) overload: Option<Violation>,
    /// The server's `multiRead.maxOps`.
    pub(super) max_multi_reads: usize,
    pub(super) refusals: usize,
    pub(super) sessions: usize,
    access: ConnectOptions,
    started: Instant,
    random: Rng,
    connection: Connection,
}

#[derive(Debug)]
#[expect(dead_code, reason = "some fields are only printed")]
pub(super) enum Step {
    Commit(Zxid, Transaction),
    /// The paths of one request, and the size of its reply.
    Read(Vec<ZnodePath>, usize),
    List(ZnodePath),
    Cut,
}

#[derive(Debug, Default)]
struct Connection {
    wires: BTreeMap<Wire, mpsc::UnboundedSender<(Instant, Message)>>,
    closed: CancellationToken,
    progress: Progress,
    event_count: u64,
    /// The size of the replies that the server has built, and that have not arrived yet.
    bytes_in_flight: usize,
    events: Option<mpsc::UnboundedSender<WatchEvent>>,
    child_watches: BTreeMap<ZnodePath, Vec<oneshot::Sender<()>>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Wire {
    Uplink,
    Downlink,
    EventQueue,
}

#[derive(Debug)]
struct SimulatedSession {
    state: Arc<Mutex<State>>,
    software: ServerSoftware,
    splitter: Splitter,
    closed: CancellationToken,
}

impl Network {
    pub(super) fn new(setting: Setting, random: Rng) -> Self {
        Self(Arc::new(Mutex::new(State {
            setting,
            server: Server::new(setting.version != Version::Old),
            history: History::default(),
            trace: Vec::new(),
            overload: None,
            max_multi_reads: 1_000,
            refusals: 0,
            sessions: 0,
            access: Options::for_tests().access,
            started: Instant::now(),
            random,
            connection: Connection::default(),
        })))
    }

    pub(super) fn commit(&self, transaction: Transaction) {
        let state = &mut *self.0.lock();
        for notification in state.server.commit(&transaction) {
            state.notify(notification);
        }

        state.history.record(&state.server);
        state.log(Step::Commit(state.server.zxid, transaction));
    }

    pub(super) fn cut(&self) {
        let mut state = self.0.lock();
        state.connection.closed.cancel();
        state.log(Step::Cut);
    }
}

impl Connector for Network {
    fn open(&self) -> Answer<'_, Arc<dyn Session>> {
        let mut state = self.0.lock();
        std::mem::take(&mut state.connection).closed.cancel();
        state.server.child_watches.clear();
        state.sessions += 1;
        let closed = state.connection.closed.clone();

        for wire in [Wire::Uplink, Wire::Downlink, Wire::EventQueue] {
            let (sender, messages) = mpsc::unbounded();
            state.connection.wires.insert(wire, sender);
            tokio::spawn(deliver(messages, self.clone(), closed.clone()));
        }

        let kind = match state.setting.version {
            Version::Old => ServerKind::Old,
            _ => ServerKind::Current,
        };
        let session = SimulatedSession {
            state: self.0.clone(),
            software: ServerSoftware {
                kind,
                ..ServerSoftware::default()
            },
            splitter: Splitter::new(&state.access),
            closed,
        };
        Box::pin(async { Ok(Arc::new(session) as _) })
    }
}

async fn deliver(
    mut messages: mpsc::UnboundedReceiver<(Instant, Message)>,
    network: Network,
    closed: CancellationToken,
) {
    while let Some((arrival, message)) = messages.next().await {
        if arrival > Instant::now() {
            sleep_until(arrival).await;
        }
        if closed.is_cancelled() {
            return;
        }
        message(&mut network.0.lock());
    }
}

impl State {
    fn log(&mut self, step: Step) {
        self.trace.push((self.started.elapsed(), step));
    }

    fn send(&mut self, wire: Wire, message: impl FnOnce(&mut Self) + Send + 'static) {
        let (min, max) = match wire {
            Wire::Uplink | Wire::Downlink => self.setting.delay_ms,
            Wire::EventQueue => (0, 3),
        };

        let arrival = Instant::now() + Duration::from_millis(self.random.u64(min..=max));
        if let Some(wire) = self.connection.wires.get(&wire) {
            wire.unbounded_send((arrival, Box::new(message))).ok();
        }
    }

    fn notify(&mut self, notification: Notification) {
        let zxid = (self.setting.version == Version::Current).then_some(self.server.zxid);

        match (notification, self.connection.events.clone()) {
            (Notification::Event(..), None) => {}
            (Notification::Event(kind, path), Some(events)) => {
                self.send(Wire::Downlink, move |state| {
                    state.connection.event_count += 1;
                    let previous_zxid = state.connection.progress.zxid;
                    let event = WatchEvent::Znode(ZnodeEvent {
                        kind,
                        path,
                        zxid,
                        previous_zxid,
                    });
                    state.send(Wire::EventQueue, move |_| {
                        events.unbounded_send(event).ok();
                    });
                });
            }
            (Notification::ChildWatchFired(path), _) => {
                let watches = self.connection.child_watches.remove(&path);
                self.send(Wire::Downlink, move |_| {
                    for watch in watches.into_iter().flatten() {
                        watch.send(()).ok();
                    }
                });
            }
        }
    }

    fn read(&mut self, reads: Vec<Read>) -> Result<Vec<ReadResult>, Error> {
        if reads.len() > self.max_multi_reads {
            self.refusals += 1;
            return Err(Error::BadArguments("too many reads"));
        }

        let results: Vec<_> = reads.iter().map(|read| self.server.read(read)).collect();
        let bytes = results.iter().map(ReadResult::reply_bytes).sum();
        let paths = reads.into_iter().map(Read::into_path);
        self.log(Step::Read(paths.collect(), bytes));
        if bytes > self.access.max_reply_bytes {
            return Err(Error::ReplyTooLong);
        }

        self.connection.bytes_in_flight += bytes;
        self.send(Wire::Downlink, move |state| {
            state.connection.bytes_in_flight -= bytes;
        });
        self.check_reply(&results, bytes);
        Ok(results)
    }

    /// Each name may be as long as the data of a znode, so a listing counts with all its names.
    /// The limit for names allows for children that were created after their count.
    fn check_reply(&mut self, results: &[ReadResult], bytes: usize) {
        let names = results.iter().map(|result| match result {
            ReadResult::Children(names) => names.len(),
            _ => 0,
        });
        let names = names.sum();

        let violation = if results.len() > 1 && bytes > 32 * MIB {
            Violation::LargeReply(results.len(), bytes)
        } else if results.len() > 1 && names > 64 {
            Violation::ManyNames(names)
        } else if self.connection.bytes_in_flight > 128 * MIB {
            Violation::ManyBytesInFlight(self.connection.bytes_in_flight)
        } else {
            return;
        };
        self.overload.get_or_insert(violation);
    }

    fn watch_children(&mut self, path: ZnodePath) -> ChildWatch {
        let (sender, fired) = oneshot::channel();
        self.server.child_watches.insert(path.clone());
        self.connection
            .child_watches
            .entry(path)
            .or_default()
            .push(sender);
        fired.map(drop).boxed()
    }
}

impl SimulatedSession {
    fn request<T: Send + 'static>(
        &self,
        execute: impl FnOnce(&mut State) -> Result<T, Error> + Send + 'static,
    ) -> Answer<'_, T> {
        let (sender, reply) = oneshot::channel();
        let message = |state: &mut State| {
            let result = execute(state);
            let zxid = state.server.zxid;

            state.send(Wire::Downlink, move |state| {
                state.connection.progress.zxid = zxid;
                sender.send(result).ok();
            });
        };

        Box::pin(async {
            if self.closed.is_cancelled() {
                return Err(Error::ConnectionLost);
            }
            self.state.lock().send(Wire::Uplink, message);
            reply.await.unwrap_or(Err(Error::ConnectionLost))
        })
    }
}

impl Session for SimulatedSession {
    fn handle(&self) -> Option<&SessionHandle> {
        None
    }

    fn id(&self) -> SessionId {
        SessionId(1)
    }

    fn software(&self) -> &ServerSoftware {
        &self.software
    }

    fn splitter(&self) -> &Splitter {
        &self.splitter
    }

    fn connection_state(&self) -> ConnectionState {
        match self.closed.is_cancelled() {
            true => ConnectionState::Disconnected,
            false => ConnectionState::Connected,
        }
    }

    fn disconnected(&self) -> BoxFuture<'static, Error> {
        self.closed
            .clone()
            .cancelled_owned()
            .map(|()| Error::ConnectionLost)
            .boxed()
    }

    fn progress(&self) -> Progress {
        self.state.lock().connection.progress
    }

    fn watch(&self) -> Answer<'_, Events> {
        self.request(|state| {
            if state.setting.version == Version::WithoutWatch {
                return Err(Error::Marshalling);
            }

            let (sender, events) = mpsc::unbounded();
            state.connection.events = Some(sender);
            Ok(events.boxed())
        })
    }

    fn event_count(&self) -> u64 {
        self.state.lock().connection.event_count
    }

    fn bunch_complete_at(&self, arrived: Instant) -> Option<Instant> {
        let end = arrived + Duration::from_millis(50);
        (self.state.lock().setting.has_bunches && end > Instant::now()).then_some(end)
    }

    fn hurry_events(&self) {}

    fn sync(&self) -> Answer<'_, ()> {
        self.request(|_| Ok(()))
    }

    fn stat<'a>(&'a self, path: &'a ZnodePath) -> Answer<'a, Option<Stat>> {
        let path = path.clone();
        self.request(move |state| state.server.stat(&path))
    }

    fn data<'a>(&'a self, path: &'a ZnodePath) -> Answer<'a, (Option<Vec<u8>>, Stat)> {
        let path = path.clone();
        self.request(
            move |state| match state.read(vec![Read::Data(path)])?.pop() {
                Some(ReadResult::Data(data, stat)) => Ok((data, stat)),
                Some(ReadResult::Failed(error)) => Err(error),
                other => unreachable!("{other:?}"),
            },
        )
    }

    /// Executes a part of a batch, and sometimes splits it further. The mirror splits large batches
    /// itself, so it must not rely on a multi-read being atomic.
    fn read_part<'a>(&'a self, reads: &'a [Read]) -> Answer<'a, Vec<ReadResult>> {
        let is_split = self.software.kind == ServerKind::Old
            || reads.len() < 10 && self.state.lock().random.u8(..4) == 0;
        let parts = reads
            .chunks(if is_split { 1 } else { usize::MAX })
            .map(<[Read]>::to_vec);

        let requests = parts.map(|part| self.request(|state| state.read(part)));
        try_join_all(requests)
            .map_ok(|parts| parts.concat())
            .boxed()
    }

    fn list<'a>(
        &'a self,
        path: &'a ZnodePath,
        with_watch: bool,
    ) -> Answer<'a, (Listing, Option<ChildWatch>)> {
        let path = path.clone();
        self.request(move |state| {
            state.log(Step::List(path.clone()));

            let node = state.server.readable(&path)?;
            let listing = Listing {
                names: node.names(),
                stat: node.stat,
            };
            Ok((listing, with_watch.then(|| state.watch_children(path))))
        })
    }

    fn count_znodes(&self) -> BoxFuture<'_, Option<(Zxid, i64)>> {
        let server = &self.state.lock().server;
        std::future::ready(Some((server.zxid, server.nodes.len() as i64))).boxed()
    }
}
