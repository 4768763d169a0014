//! Connects the stream to the signals of the page.
//!
//! Frames are applied to the replica immediately. Signals only say that a subscription has changed, at most once per
//! animation frame, and components then read the replica. Deltas never pass through a signal, which would drop all
//! but the last.

use std::cell::{Cell, RefCell};
use std::collections::{HashMap, HashSet};

use leptos::prelude::*;
use zooscope_protocol::frame::ClusterHeartbeat;
use zooscope_protocol::replica::Received;
use zooscope_protocol::view::{
    ChildList, FindingList, Journal, LockDetail, LockList, Overview, QueueDetail, QueueList, SessionDetail,
    SessionList, WaitGraph,
};
use zooscope_protocol::{
    ClientFrame, ClusterInfo, Content, Node, Replica, RevisionId, ServerFrame, SubscriptionId, Timestamp,
    View,
};

use crate::router::{encode, site_url};
use crate::state::{Clock, ClusterState, Connection, ConnectionEvent, ConnectionState, browser_time_ms};

#[derive(Clone, Copy)]
pub(crate) struct Stream {
    inner: StoredValue<StreamInner, LocalStorage>,
    pub(crate) connection: RwSignal<ConnectionState>,
    pub(crate) server: RwSignal<Option<ServerInfo>>,
    /// The last heartbeat and its time in the browser's clock.
    heartbeats: RwSignal<(Vec<ClusterHeartbeat>, i64)>,
    /// Changes when the permissions of the user may have changed.
    pub(crate) permissions_version: RwSignal<u64>,
    /// Counts lost connections and failed attempts.
    pub(crate) connection_losses: RwSignal<u32>,
    pub(crate) clock: Clock,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ServerInfo {
    pub(crate) version: String,
    pub(crate) clusters: Vec<String>,
    pub(crate) read_only: bool,
}

#[derive(Default)]
struct StreamInner {
    replica: RefCell<Replica>,
    connection: RefCell<Option<Connection>>,
    subscriptions: RefCell<HashMap<SubscriptionId, SubscriptionSignals>>,
    changed: RefCell<HashSet<SubscriptionId>>,
    frame_requested: Cell<bool>,
}

#[derive(Clone, Default)]
struct SubscriptionSignals {
    changed: ArcTrigger,
    refusal: ArcRwSignal<Option<String>>,
}

impl Stream {
    pub(crate) fn new(clock: Clock) -> Self {
        Self {
            inner: StoredValue::new_local(StreamInner::default()),
            connection: RwSignal::new(ConnectionState::Connecting),
            server: RwSignal::new(None),
            heartbeats: RwSignal::new((Vec::new(), browser_time_ms())),
            permissions_version: RwSignal::new(0),
            connection_losses: RwSignal::new(0),
            clock,
        }
    }

    /// One connection serves all clusters. `cluster` only completes the URL.
    pub(crate) fn connect(self, cluster: &str) {
        if self.inner.with_value(|inner| inner.connection.borrow().is_some()) {
            return;
        }
        let location = window().location();
        let scheme = if location.protocol().is_ok_and(|scheme| scheme == "https:") { "wss" } else { "ws" };
        let host = location.host().unwrap_or_default();
        let url =
            format!("{scheme}://{host}{}/{}/stream", site_url("/api/v1/clusters"), encode(cluster, false));
        let connection = Connection::open(url, self.connection, move |event| self.handle(event));
        self.inner.with_value(|inner| *inner.connection.borrow_mut() = Some(connection));
    }

    /// `at` is a moment in the past.
    pub(crate) fn subscribe(self, cluster: &str, view: View, at: Option<Timestamp>) -> SubscriptionId {
        self.inner.with_value(|inner| {
            let (id, frame) = inner.replica.borrow_mut().subscribe_at(cluster, view, at);
            inner.subscriptions.borrow_mut().insert(id, SubscriptionSignals::default());
            inner.send(&frame);
            id
        })
    }

    pub(crate) fn unsubscribe(self, id: SubscriptionId) {
        // The signals may be gone already when the page is closed.
        let _ = self.inner.try_with_value(|inner| {
            let frame = inner.replica.borrow_mut().unsubscribe(id);
            inner.subscriptions.borrow_mut().remove(&id);
            inner.changed.borrow_mut().remove(&id);
            inner.send(&frame);
        });
    }

    pub(crate) fn with<T>(self, id: SubscriptionId, read: impl FnOnce(Option<&Content>) -> T) -> T {
        self.inner.with_value(|inner| {
            let signals = inner.subscriptions.borrow().get(&id).cloned();
            if let Some(signals) = signals {
                signals.changed.track();
            }
            read(inner.replica.borrow().content(id))
        })
    }

    pub(crate) fn refusal(self, id: SubscriptionId) -> Option<String> {
        let signals = self.inner.with_value(|inner| inner.subscriptions.borrow().get(&id).cloned());
        signals.and_then(|signals| signals.refusal.get())
    }

    pub(crate) fn has_content(self, id: SubscriptionId) -> bool {
        self.with(id, |content| content.is_some())
    }

    pub(crate) fn heartbeat(self, cluster: &str) -> Option<ClusterHeartbeat> {
        let at = self.server.read().as_ref()?.clusters.iter().position(|name| name == cluster)?;
        self.heartbeats.with(|(heartbeats, _)| heartbeats.get(at).copied())
    }

    /// Milliseconds since the last heartbeat. Reactive.
    pub(crate) fn ms_since_heartbeat(self) -> u64 {
        self.clock.present();
        self.heartbeats.with(|(_, received_at)| u64::try_from(browser_time_ms() - received_at).unwrap_or(0))
    }

    pub(crate) fn revision(self, cluster: &str) -> RevisionId {
        self.heartbeat(cluster).map(|heartbeat| heartbeat.revision).unwrap_or_default()
    }

    fn handle(self, event: ConnectionEvent) {
        match event {
            ConnectionEvent::Opened => self.inner.with_value(|inner| {
                for frame in inner.replica.borrow().subscribe_frames() {
                    inner.send(&frame);
                }
            }),
            ConnectionEvent::Frame(frame) => self.receive(frame),
            ConnectionEvent::Lost => self.connection_losses.update(|count| *count = count.wrapping_add(1)),
        }
    }

    fn receive(self, frame: ServerFrame) {
        let received = self.inner.with_value(|inner| inner.replica.borrow_mut().receive(frame));
        match received {
            Received::Changed(id) => self.mark_changed(id),
            Received::Resubscribe(frame) => {
                if let ClientFrame::Subscribe { id, .. } = &frame {
                    self.mark_changed(*id);
                }
                self.send(&frame);
            }
            Received::Other(ServerFrame::Hello { version, at, clusters, read_only }) => {
                self.clock.synchronize(at);
                let server = Some(ServerInfo { version, clusters, read_only });
                self.server.maybe_update(|current| std::mem::replace(current, server.clone()) != server);
            }
            Received::Other(ServerFrame::Heartbeat { at, clusters, notice }) => {
                self.send(&ClientFrame::Pong { at });
                self.clock.synchronize(at);
                self.heartbeats.set((clusters, browser_time_ms()));
                self.permissions_version.maybe_update(|current| std::mem::replace(current, notice) != notice);
            }
            Received::Other(ServerFrame::Refused { id: Some(id), detail, .. }) => {
                let signals = self.inner.with_value(|inner| inner.subscriptions.borrow().get(&id).cloned());
                if let Some(signals) = signals {
                    signals.refusal.set(Some(detail));
                }
            }
            // The socket closes next, which is handled there.
            Received::Other(_) | Received::Ignored => {}
        }
    }

    fn send(self, frame: &ClientFrame) {
        self.inner.with_value(|inner| inner.send(frame));
    }

    fn mark_changed(self, id: SubscriptionId) {
        let is_first = self.inner.with_value(|inner| {
            inner.changed.borrow_mut().insert(id);
            !inner.frame_requested.replace(true)
        });
        if is_first {
            request_animation_frame(move || self.notify_changed());
        }
    }

    fn notify_changed(self) {
        let changed: Vec<SubscriptionSignals> = self.inner.with_value(|inner| {
            inner.frame_requested.set(false);
            let signals = inner.subscriptions.borrow();
            inner.changed.borrow_mut().drain().filter_map(|id| signals.get(&id).cloned()).collect()
        });
        for signals in changed {
            signals.changed.notify();
            if signals.refusal.with_untracked(Option::is_some) {
                signals.refusal.set(None);
            }
        }
    }
}

impl StreamInner {
    fn send(&self, frame: &ClientFrame) {
        if let Some(connection) = self.connection.borrow().as_ref() {
            connection.send(frame);
        }
    }
}

/// The content of one kind of view.
pub(crate) trait ViewContent {
    fn of(content: &Content) -> Option<&Self>;
}

macro_rules! view_content {
    ($($variant:ident: $content:ty,)*) => {$(
        impl ViewContent for $content {
            fn of(content: &Content) -> Option<&Self> {
                if let Content::$variant(content) = content { Some(content) } else { None }
            }
        }
    )*};
}

view_content! {
    Status: ClusterInfo,
    Overview: Overview,
    Locks: LockList,
    Lock: LockDetail,
    Queues: QueueList,
    Queue: QueueDetail,
    Children: ChildList,
    Sessions: SessionList,
    Session: SessionDetail,
    Waits: WaitGraph,
    Findings: FindingList,
    Node: Option<Box<Node>>,
    Journal: Journal,
}

#[derive(Clone, Copy)]
pub(crate) struct ViewHandle {
    stream: Stream,
    shown_id: RwSignal<Option<SubscriptionId>>,
    requested_id: RwSignal<Option<SubscriptionId>>,
    /// Whether the cluster has no data yet. `None` for the view that provides this state.
    unavailable: Option<Memo<bool>>,
}

/// The recorded past has locks, queues and sessions. Other views always show the present.
fn has_past(view: &View) -> bool {
    !matches!(view, View::Status | View::Children(_) | View::Node { .. } | View::Journal { .. })
}

/// Subscribes to a view while the calling component is mounted, at the moment that the page shows. When the view
/// changes, the old content stays visible until the new content arrives.
pub(crate) fn use_view(view: impl Fn() -> Option<(String, View)> + Send + Sync + 'static) -> ViewHandle {
    let stream = expect_context::<Stream>();
    let unavailable = use_context::<ClusterState>().map(|cluster| cluster.unavailable);
    let handle =
        ViewHandle { stream, shown_id: RwSignal::new(None), requested_id: RwSignal::new(None), unavailable };
    let wanted = Memo::new(move |_| {
        let (cluster, view) = view()?;
        let at = if has_past(&view) { stream.clock.moment.get() } else { None };
        Some((cluster, view, at))
    });
    Effect::new(move || {
        let next = wanted.get().map(|(cluster, view, at)| stream.subscribe(&cluster, view, at));
        let previous = handle.requested_id.get_untracked();
        handle.requested_id.set(next);
        // End requests that were never shown. The visible one ends when its successor has content.
        let shown = handle.shown_id.get_untracked();
        if let Some(previous) = previous.filter(|previous| shown != Some(*previous)) {
            stream.unsubscribe(previous);
        }
    });
    Effect::new(move || {
        let (requested, shown) = (handle.requested_id.get(), handle.shown_id.get_untracked());
        // If the request is refused, show the reason instead of the old content.
        let is_answered = |id| stream.has_content(id) || stream.refusal(id).is_some();
        let is_ready = || shown.is_none() || requested.is_none_or(is_answered);
        if requested != shown && is_ready() {
            handle.shown_id.set(requested);
            if let Some(shown) = shown {
                stream.unsubscribe(shown);
            }
        }
    });
    on_cleanup(move || {
        let shown = handle.shown_id.try_get_untracked().flatten();
        let requested = handle.requested_id.try_get_untracked().flatten();
        for id in shown.into_iter().chain(requested.filter(|requested| Some(*requested) != shown)) {
            stream.unsubscribe(id);
        }
    });
    handle
}

impl ViewHandle {
    pub(crate) fn with<T>(self, read: impl FnOnce(Option<&Content>) -> T) -> T {
        match self.shown_id.get() {
            Some(id) => self.stream.with(id, read),
            None => read(None),
        }
    }

    /// Reads the content; `None` until it has arrived. Reactive.
    pub(crate) fn read<C: ViewContent, T>(self, read: impl FnOnce(&C) -> T) -> Option<T> {
        self.with(|content| content.and_then(C::of).map(read))
    }

    pub(crate) fn source(self) -> Option<(String, View)> {
        let shown = self.shown_id.get()?;
        self.stream.inner.with_value(|inner| {
            let replica = inner.replica.borrow();
            replica.view(shown).map(|(cluster, view)| (cluster.to_owned(), view.clone()))
        })
    }

    pub(crate) fn refusal(self) -> Option<String> {
        self.requested_id.get().and_then(|id| self.stream.refusal(id))
    }

    /// Whether there is content to show. Lists are empty until the first scan has finished, which must not look like
    /// an empty cluster. Reactive.
    pub(crate) fn is_ready(self) -> bool {
        !self.unavailable.is_some_and(|unavailable| unavailable.get())
            && self.with(|content| content.is_some())
    }
}
