//! Connects the WebSocket to the signals of the page, and reconnects when the connection is lost.
//!
//! An update reaches the screen in four steps:
//!
//! 1. Each frame from the server is applied to the replica immediately.
//! 2. At the next animation frame, each changed subscription notifies its readers once.
//! 3. The components read the new content from the replica.
//! 4. When the browser has drawn the result, the page acknowledges the frames. Only then does the
//!    server send the next changes.
//!
//! Deltas never pass through a signal, because a signal keeps only its last value.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{HashMap, HashSet};
use std::marker::PhantomData;
use std::ops::Deref;
use std::time::Duration;

use leptos::prelude::*;
use wasm_bindgen::JsCast;
use wasm_bindgen::closure::Closure;
use web_sys::{Event, MessageEvent, WebSocket};
use zooscope_protocol::api::request::{Request as _, StreamRequest};
use zooscope_protocol::stream::frame::ClusterHeartbeat;
use zooscope_protocol::stream::replica::FrameOutcome;
use zooscope_protocol::{
    Capabilities, ClientFrame, ClusterInfo, Content, Replica, RevisionId, ServerFrame,
    SubscriptionId, Timestamp, View,
};

use crate::api;
use crate::connection_status::reconnect_delay_ms;
use crate::router::Router;
use crate::state::views::{TypedView, ViewContent};
use crate::state::{Clock, browser_time_ms};
use crate::text;

const SUBPROTOCOL: &str = "zooscope.v1";
/// The time without any event after which the connection is considered dead. The server sends a
/// heartbeat every second.
const SILENCE_TIMEOUT_MS: f64 = 6_000.0;
/// The page counts as busy if it receives more bytes of deltas than this between two heartbeats.
/// That is about 50 rows.
const BUSY_BYTES: usize = 20_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionState {
    Connecting,
    Open,
    Lost,
    Offline,
}

#[derive(Clone, Copy)]
pub(crate) struct Stream {
    /// Fires when the console has read more of a data directory.
    pub(crate) files_replaced: Trigger,
    inner: StoredValue<StreamInner, LocalStorage>,
    pub(crate) connection: RwSignal<ConnectionState>,
    pub(crate) server: RwSignal<Option<ServerInfo>>,
    heartbeat: RwSignal<Heartbeat>,
    /// A number that changes whenever the permissions of the user may have changed.
    pub(crate) permissions_version: RwSignal<u64>,
    /// Counts lost connections and failed attempts.
    pub(crate) connection_losses: RwSignal<u32>,
    /// The number of views whose content is still from a different moment than the one the page has
    /// asked for.
    pub(crate) outdated_views: RwSignal<u32>,
    pub(crate) clock: Clock,
    /// The capabilities of the cluster's source. Until the cluster's status has arrived,
    /// ZooKeeper's capabilities are assumed.
    pub(crate) capabilities: RwSignal<Capabilities>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ServerInfo {
    pub(crate) version: String,
    pub(crate) clusters: Vec<String>,
    pub(crate) read_only: bool,
    pub(crate) demo: bool,
}

struct Heartbeat {
    /// The heartbeat of each cluster, in the order of [`ServerInfo::clusters`].
    clusters: Vec<ClusterHeartbeat>,
    /// The time at which the heartbeat arrived, by the browser's clock.
    received_at: i64,
}

impl Heartbeat {
    fn received(clusters: Vec<ClusterHeartbeat>) -> Self {
        Self {
            clusters,
            received_at: browser_time_ms(),
        }
    }
}

#[derive(Default)]
struct StreamInner {
    replica: RefCell<Replica>,
    url: RefCell<Option<String>>,
    socket: RefCell<Option<WebSocket>>,
    /// Receives the events of the current socket.
    listener: OnceCell<Closure<dyn Fn(Event)>>,
    failed_attempts: Cell<usize>,
    last_event_at: Cell<f64>,
    retry: Cell<Option<TimeoutHandle>>,
    subscriptions: RefCell<HashMap<SubscriptionId, SubscriptionSignals>>,
    /// The subscriptions whose readers are notified at the next animation frame.
    changed: RefCell<HashSet<SubscriptionId>>,
    frame_requested: Cell<bool>,
    /// The number of snapshots and deltas that the current socket has received.
    received_frames: Cell<u64>,
    /// The number of received frames that the page has drawn. The acknowledgement reports it to the
    /// server.
    drawn_frames: Cell<u64>,
    /// The bytes of deltas received since the last heartbeat.
    delta_bytes: Cell<usize>,
    /// The bytes of deltas received between the last two heartbeats.
    previous_delta_bytes: Cell<usize>,
}

#[derive(Clone, Default)]
struct SubscriptionSignals {
    changed: ArcTrigger,
    refusal: ArcRwSignal<Option<String>>,
}

impl Stream {
    pub(crate) fn new(clock: Clock, capabilities: RwSignal<Capabilities>) -> Self {
        Self {
            inner: StoredValue::new_local(StreamInner::default()),
            connection: RwSignal::new(ConnectionState::Connecting),
            server: RwSignal::new(None),
            heartbeat: RwSignal::new(Heartbeat::received(Vec::new())),
            files_replaced: Trigger::new(),
            permissions_version: RwSignal::new(0),
            connection_losses: RwSignal::new(0),
            outdated_views: RwSignal::new(0),
            clock,
            capabilities,
        }
    }

    /// Opens the connection on the first call. Later calls only change the URL for the next
    /// reconnect.
    ///
    /// One connection serves all clusters. `cluster` is only needed to complete the URL, but it
    /// must exist when the connection is made.
    pub(crate) fn connect(self, cluster: &str) {
        let location = window().location();
        let scheme = if location.protocol().is_ok_and(|scheme| scheme == "https:") {
            "wss"
        } else {
            "ws"
        };

        let host = location.host().unwrap_or_default();
        let path = api::api_url(&StreamRequest {}.url(cluster));
        let url = format!("{scheme}://{host}{path}");

        let is_first_call = self
            .inner
            .with_value(|inner| inner.url.replace(Some(url)).is_none());
        if is_first_call {
            self.open_socket();
            self.watch_network();
        }
    }

    /// Skips the wait before the next attempt, if the connection is lost.
    pub(crate) fn reconnect_now(self) {
        if self.connection.get_untracked() == ConnectionState::Lost {
            self.retry_after(0);
        }
    }

    /// Subscribes to a view of a cluster. `at` selects a moment in the past, and `None` selects the
    /// present.
    pub(crate) fn subscribe(
        self,
        cluster: &str,
        view: View,
        at: Option<Timestamp>,
    ) -> SubscriptionId {
        self.inner.with_value(|inner| {
            let (id, frame) = inner.replica.borrow_mut().subscribe(cluster, view, at);
            inner
                .subscriptions
                .borrow_mut()
                .insert(id, SubscriptionSignals::default());
            inner.send(&frame);
            id
        })
    }

    pub(crate) fn unsubscribe(self, id: SubscriptionId) {
        // The stream may already be disposed when the page is being closed.
        let _ = self.inner.try_with_value(|inner| {
            let frame = inner.replica.borrow_mut().unsubscribe(id);
            inner.subscriptions.borrow_mut().remove(&id);
            inner.changed.borrow_mut().remove(&id);
            inner.send(&frame);
        });
    }

    pub(crate) fn with<T>(self, id: SubscriptionId, read: impl FnOnce(Option<&Content>) -> T) -> T {
        if let Some(signals) = self.signals(id) {
            signals.changed.track();
        }
        self.inner
            .with_value(|inner| read(inner.replica.borrow().content(id)))
    }

    pub(crate) fn refusal(self, id: SubscriptionId) -> Option<String> {
        self.signals(id)?.refusal.get()
    }

    fn signals(self, id: SubscriptionId) -> Option<SubscriptionSignals> {
        self.inner
            .with_value(|inner| inner.subscriptions.borrow().get(&id).cloned())
    }

    pub(crate) fn has_content(self, id: SubscriptionId) -> bool {
        self.with(id, |content| content.is_some())
    }

    /// Whether the server has answered the subscription, with content or with a refusal.
    pub(crate) fn is_answered(self, id: SubscriptionId) -> bool {
        self.has_content(id) || self.refusal(id).is_some()
    }

    /// Whether the console was started in read-only mode. Reactive.
    pub(crate) fn is_read_only(self) -> bool {
        let server = self.server.read();
        server.as_ref().is_some_and(|server| server.read_only)
    }

    /// Returns the names of all clusters, or `None` until the server's `Hello` has arrived.
    /// Reactive.
    pub(crate) fn cluster_names(self) -> Option<Vec<String>> {
        Some(self.server.read().as_ref()?.clusters.clone())
    }

    /// Returns the server's version, or `None` until its `Hello` has arrived. Reactive.
    pub(crate) fn server_version(self) -> Option<String> {
        Some(self.server.read().as_ref()?.version.clone())
    }

    pub(crate) fn heartbeat(self, cluster: &str) -> Option<ClusterHeartbeat> {
        let server = self.server.read();
        let names = &server.as_ref()?.clusters;
        let index = names.iter().position(|name| name == cluster)?;

        self.heartbeat.read().clusters.get(index).copied()
    }

    /// Milliseconds since the last heartbeat. Reactive.
    pub(crate) fn ms_since_heartbeat(self) -> u64 {
        // Reading the clock makes the caller run again once a second.
        self.clock.present();

        let received_at = self.heartbeat.read().received_at;
        u64::try_from(browser_time_ms() - received_at).unwrap_or(0)
    }

    /// Returns the time of the last heartbeat, by the server's clock. Reactive.
    pub(crate) fn last_heartbeat(self) -> Timestamp {
        Timestamp(self.heartbeat.read().received_at + self.clock.skew())
    }

    pub(crate) fn revision(self, cluster: &str) -> RevisionId {
        self.heartbeat(cluster)
            .map(|heartbeat| heartbeat.revision)
            .unwrap_or_default()
    }

    /// Whether the page receives so many changes that its animations would never end.
    pub(crate) fn is_busy(self) -> bool {
        self.inner.with_value(|inner| {
            inner
                .delta_bytes
                .get()
                .max(inner.previous_delta_bytes.get())
                > BUSY_BYTES
        })
    }

    /// Replaces the current socket with a new one. The frame counters start again, because they
    /// count the frames of one socket.
    fn open_socket(self) {
        let opened = self.inner.with_value(|inner| {
            inner.close_socket();
            inner.received_frames.set(0);
            inner.drawn_frames.set(0);
            inner.last_event_at.set(js_sys::Date::now());

            let socket = WebSocket::new_with_str(inner.url.borrow().as_ref()?, SUBPROTOCOL).ok()?;
            socket.set_binary_type(web_sys::BinaryType::Arraybuffer);

            let listener = inner
                .listener
                .get_or_init(|| Closure::new(move |event| self.handle(&event)));
            set_listener(&socket, Some(listener.as_ref().unchecked_ref()));
            inner.socket.replace(Some(socket));
            Some(())
        });

        if opened.is_none() {
            self.handle_loss();
        }
    }

    fn handle(self, event: &Event) {
        self.inner
            .with_value(|inner| inner.last_event_at.set(js_sys::Date::now()));

        match event.type_().as_str() {
            "open" => self.inner.with_value(StreamInner::resubscribe),
            "message" => self.handle_message(event.unchecked_ref()),
            _ => self.handle_loss(),
        }
    }

    fn handle_message(self, message: &MessageEvent) {
        let bytes = js_sys::Uint8Array::new(&message.data()).to_vec();

        match postcard::from_bytes(&bytes) {
            Ok(frame) => {
                self.count_bytes(&frame, bytes.len());
                self.schedule_drawing(&frame);
                self.receive(frame);
            }
            // A frame that cannot be decoded means that the server has another version. Reloading
            // the page fixes that.
            Err(_) => self.handle_loss(),
        }
    }

    /// Closes the socket, tells the page that the connection is lost, and schedules the next
    /// attempt with a backoff.
    fn handle_loss(self) {
        let attempt = self.inner.with_value(|inner| {
            inner.close_socket();

            let attempt = inner.failed_attempts.get();
            inner.failed_attempts.set(attempt.saturating_add(1));
            attempt
        });

        self.set_state(match window().navigator().on_line() {
            true => ConnectionState::Lost,
            false => ConnectionState::Offline,
        });
        self.connection_losses
            .update(|count| *count = count.wrapping_add(1));
        self.retry_after(reconnect_delay_ms(attempt, js_sys::Math::random()));
    }

    fn set_state(self, state: ConnectionState) {
        self.connection
            .maybe_update(|current| std::mem::replace(current, state) != state);
    }

    /// Schedules the next connection attempt, and cancels an attempt that is already scheduled.
    fn retry_after(self, millis: u32) {
        let timer = set_timeout_with_handle(
            move || self.open_socket(),
            Duration::from_millis(millis.into()),
        );

        let previous = self
            .inner
            .with_value(|inner| inner.retry.replace(timer.ok()));
        if let Some(previous) = previous {
            previous.clear();
        }
    }

    /// Installs the listeners that reconnect when the browser is online again or the tab becomes
    /// visible, and a timer that detects a silent connection.
    fn watch_network(self) {
        let _ = window_event_listener(leptos::ev::online, move |_| self.retry_after(0));
        let _ = window_event_listener(leptos::ev::offline, move |_| self.handle_loss());

        let _ = window_event_listener(leptos::ev::visibilitychange, move |_| {
            // The states after `OPEN` are `CLOSING` and `CLOSED`.
            if !document().hidden()
                && self
                    .ready_state()
                    .is_none_or(|state| state > WebSocket::OPEN)
            {
                self.retry_after(0);
            }
        });

        set_interval(move || self.detect_silence(), Duration::from_secs(1));
    }

    /// Treats the connection as lost if its socket has had no event for too long.
    fn detect_silence(self) {
        let silence =
            js_sys::Date::now() - self.inner.with_value(|inner| inner.last_event_at.get());

        // A hidden page is not checked, because browsers throttle its timers.
        if silence > SILENCE_TIMEOUT_MS && !document().hidden() && self.ready_state().is_some() {
            self.handle_loss();
        }
    }

    /// Returns the `readyState` of the current socket, or `None` if there is no socket.
    fn ready_state(self) -> Option<u16> {
        self.inner
            .with_value(|inner| inner.socket.borrow().as_ref().map(WebSocket::ready_state))
    }

    fn count_bytes(self, frame: &ServerFrame, bytes: usize) {
        self.inner.with_value(|inner| match frame {
            ServerFrame::Delta { .. } => inner.delta_bytes.set(inner.delta_bytes.get() + bytes),
            ServerFrame::Heartbeat { .. } => {
                inner.previous_delta_bytes.set(inner.delta_bytes.take());
            }
            _ => {}
        });
    }

    /// Counts a snapshot or a delta, and requests an animation frame in which to draw it.
    ///
    /// Frames of subscriptions that have ended count too, because the server also waits for their
    /// acknowledgement.
    fn schedule_drawing(self, frame: &ServerFrame) {
        if !matches!(
            frame,
            ServerFrame::Snapshot { .. } | ServerFrame::Delta { .. }
        ) {
            return;
        }

        let was_scheduled = self.inner.with_value(|inner| {
            inner.received_frames.set(inner.received_frames.get() + 1);
            inner.frame_requested.replace(true)
        });

        if !was_scheduled {
            request_animation_frame(move || self.notify_changed());
        }
    }

    /// Applies a frame to the replica, and handles the frames that the replica passes on.
    ///
    /// A subscription with new content is only marked here. [`Self::notify_changed`] notifies its
    /// readers at the next animation frame, so that several frames cause only one redraw.
    fn receive(self, frame: ServerFrame) {
        self.set_state(ConnectionState::Open);
        let received = self
            .inner
            .with_value(|inner| inner.replica.borrow_mut().receive(frame));

        match received {
            FrameOutcome::Changed(id) => self.mark_changed(id),
            FrameOutcome::Resubscribe(frame) => {
                if let ClientFrame::Subscribe { id, .. } = &frame {
                    self.mark_changed(*id);
                }
                self.send(&frame);
            }
            FrameOutcome::Other(ServerFrame::Hello {
                version,
                at,
                clusters,
                read_only,
                demo,
            }) => {
                self.clock.synchronize(at);
                // Only a data directory has this capability. A new connection may mean that the
                // console has read more of its files, so all requests are sent again.
                if self.capabilities.get_untracked().changes {
                    self.files_replaced.notify();
                }

                let server = Some(ServerInfo {
                    version,
                    clusters,
                    read_only,
                    demo,
                });
                self.server
                    .maybe_update(|current| std::mem::replace(current, server.clone()) != server);
            }
            FrameOutcome::Other(ServerFrame::Heartbeat {
                at,
                clusters,
                notice,
            }) => {
                // The backoff is reset only here, because only a heartbeat proves that the
                // connection works.
                self.inner.with_value(|inner| inner.failed_attempts.set(0));
                self.send(&ClientFrame::Pong { at });
                self.clock.synchronize(at);
                self.heartbeat.set(Heartbeat::received(clusters));
                self.permissions_version
                    .maybe_update(|current| std::mem::replace(current, notice) != notice);
            }
            FrameOutcome::Other(ServerFrame::Refused {
                id: Some(id),
                detail,
                ..
            }) => {
                if let Some(signals) = self.signals(id) {
                    signals.refusal.set(Some(text::as_sentence(&detail)));
                }
            }
            // After `Bye` the server closes the socket, which starts a reconnect.
            FrameOutcome::Other(
                ServerFrame::Bye { .. } | ServerFrame::Refused { id: None, .. },
            ) => {}
            // The replica has already handled the frames that carry content.
            FrameOutcome::Other(ServerFrame::Snapshot { .. } | ServerFrame::Delta { .. }) => {}
            FrameOutcome::Ignored => {}
        }
    }

    fn send(self, frame: &ClientFrame) {
        self.inner.with_value(|inner| inner.send(frame));
    }

    fn mark_changed(self, id: SubscriptionId) {
        self.inner
            .with_value(|inner| inner.changed.borrow_mut().insert(id));
    }

    /// Notifies the readers of all changed subscriptions, and then schedules the acknowledgement.
    /// It runs in an animation frame.
    fn notify_changed(self) {
        let changed: Vec<SubscriptionSignals> = self.inner.with_value(|inner| {
            inner.frame_requested.set(false);
            inner.drawn_frames.set(inner.received_frames.get());

            let signals = inner.subscriptions.borrow();
            let changed = inner.changed.take();
            changed
                .iter()
                .filter_map(|id| signals.get(id).cloned())
                .collect()
        });

        for signals in changed {
            signals.changed.notify();
            // New content replaces an earlier refusal.
            if signals.refusal.with_untracked(Option::is_some) {
                signals.refusal.set(None);
            }
        }

        // A timer that is set during an animation frame runs after the browser has drawn that
        // frame. Only then may the page acknowledge the server's frames.
        set_timeout(
            move || self.inner.with_value(StreamInner::acknowledge),
            Duration::ZERO,
        );
    }
}

impl StreamInner {
    /// Sends a frame, or drops it if the socket is not open. Subscriptions are not lost that way,
    /// because they are sent again after each connect.
    fn send(&self, frame: &ClientFrame) {
        if let Some(socket) = &*self.socket.borrow()
            && socket.ready_state() == WebSocket::OPEN
            && let Ok(bytes) = postcard::to_vec(frame)
        {
            // If sending fails, the socket closes and is replaced.
            let _ = socket.send_with_u8_array(&bytes);
        }
    }

    /// Starts the conversation on a new socket: it acknowledges zero frames, and sends all
    /// subscriptions again.
    fn resubscribe(&self) {
        self.acknowledge();

        let frames = self.replica.borrow().subscribe_frames();
        for frame in &frames {
            self.send(frame);
        }
    }

    fn acknowledge(&self) {
        let frames = self.drawn_frames.get();
        self.send(&ClientFrame::Drawn { frames });
    }

    fn close_socket(&self) {
        if let Some(socket) = self.socket.take() {
            // The listener is removed first, so that the `close` event of this socket does not end
            // the next socket.
            set_listener(&socket, None);
            let _ = socket.close();
        }
    }
}

fn set_listener(socket: &WebSocket, listener: Option<&js_sys::Function>) {
    socket.set_onopen(listener);
    socket.set_onmessage(listener);
    socket.set_onclose(listener);
}

/// A subscription whose content has the type `C`.
///
/// This is only a thin wrapper around [`Subscription`]. Generic code is compiled once for each
/// type, which would enlarge the download.
pub(crate) struct ViewHandle<C> {
    subscription: Subscription,
    content: PhantomData<fn() -> C>,
}

impl<C> Clone for ViewHandle<C> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<C> Copy for ViewHandle<C> {}

/// The state of a subscription, without access to its content.
#[derive(Clone, Copy)]
pub(crate) struct Subscription {
    stream: Stream,
    /// The subscription whose content the page shows.
    shown_id: RwSignal<Option<SubscriptionId>>,
    /// The newest subscription. It differs from `shown_id` until the server has answered it.
    requested_id: RwSignal<Option<SubscriptionId>>,
    /// Whether the cluster has no data yet. The field is `None` for the one view from which that
    /// flag is computed, because it would depend on itself.
    unavailable: Option<Memo<bool>>,
}

/// The context that tells views whether the cluster's first scan is still unfinished.
#[derive(Clone, Copy)]
pub(super) struct ClusterUnavailable(pub(super) Memo<bool>);

/// Whether the recording can show this view at a past moment. It has locks, queues, sessions,
/// servers and problems.
fn has_past(view: &View) -> bool {
    !matches!(
        view,
        View::Status
            | View::Children(_)
            | View::Node { .. }
            | View::Watchers { .. }
            | View::Journal(_)
            | View::Operations { .. }
    )
}

/// Whether this view can show the past only if the source has [`Capabilities::past_tree`]. The
/// status is included because it then says how certain the shown moment is.
fn needs_past_tree(view: &View) -> bool {
    matches!(view, View::Status | View::Children(_) | View::Node { .. })
}

/// Returns the past moment at which to subscribe to `view`, or `None` for the present. Reactive.
fn shown_moment(stream: Stream, view: &View) -> Option<Timestamp> {
    if has_past(view) {
        stream.clock.moment.get()
    } else if needs_past_tree(view) {
        stream.clock.tree_moment.get()
    } else {
        None
    }
}

/// Returns the capabilities of the source behind the page's cluster. Reactive.
pub(crate) fn capabilities() -> Capabilities {
    expect_context::<Stream>().capabilities.get()
}

/// Whether the console shows a data directory. Use this only to choose wording, and
/// [`capabilities`] for all other decisions. Reactive.
pub(crate) fn shows_files() -> bool {
    expect_context::<Stream>().clock.files().is_some()
}

/// Like [`use_cluster_view`], for the cluster of the page.
pub(crate) fn use_view<V: TypedView>(
    view: impl Fn() -> V + Send + Sync + 'static,
) -> ViewHandle<V::Content> {
    let router = expect_context::<Router>();
    use_cluster_view(move || Some((router.route()?.cluster, view())))
}

/// Subscribes to a view while the calling component is mounted, at the moment that the page shows.
/// When the view changes, the old content stays visible until the new content arrives.
pub(crate) fn use_cluster_view<V: TypedView>(
    view: impl Fn() -> Option<(String, V)> + Send + Sync + 'static,
) -> ViewHandle<V::Content> {
    let stream = expect_context::<Stream>();
    let wanted = Memo::new(move |_| {
        let (cluster, view) = view()?;
        let view = view.into_view()?;
        let at = shown_moment(stream, &view);
        Some((cluster, view, at))
    });

    ViewHandle::new(follow_view(stream, wanted))
}

/// Subscribes to the cluster's recorded status at the shown moment. The handle has no content while
/// the page shows the present or a data directory.
pub(super) fn use_recorded_status() -> ViewHandle<ClusterInfo> {
    let router = expect_context::<Router>();
    let stream = expect_context::<Stream>();
    let wanted = Memo::new(move |_| {
        let moment = stream.clock.moment.get()?;
        let cluster = router.route()?.cluster;
        let is_recorded = stream.clock.files().is_none();
        is_recorded.then_some((cluster, View::Status, Some(moment)))
    });

    ViewHandle::new(follow_view(stream, wanted))
}

/// Keeps a subscription in step with `wanted`, which holds the cluster, the view and the moment.
///
/// When `wanted` changes, two subscriptions exist for a while: the *shown* one and the *requested*
/// one. The first effect subscribes to the new view. The second effect switches to it once the
/// server has answered, and only then ends the old subscription. So the page is never empty in
/// between.
fn follow_view(
    stream: Stream,
    wanted: Memo<Option<(String, View, Option<Timestamp>)>>,
) -> Subscription {
    let unavailable = use_context().map(|ClusterUnavailable(unavailable)| unavailable);

    let handle = Subscription {
        stream,
        shown_id: RwSignal::new(None),
        requested_id: RwSignal::new(None),
        unavailable,
    };

    Effect::new(move || {
        let next = wanted
            .get()
            .map(|(cluster, view, at)| stream.subscribe(&cluster, view, at));
        let previous = handle.requested_id.get_untracked();
        handle.requested_id.set(next);

        // An earlier request that was never shown ends now. The shown subscription stays until the
        // new one is answered.
        let shown = handle.shown_id.get_untracked();
        if let Some(previous) = previous.filter(|previous| shown != Some(*previous)) {
            stream.unsubscribe(previous);
        }
    });

    Effect::new(move || {
        let requested = handle.requested_id.get();
        let shown = handle.shown_id.get_untracked();

        if requested == shown {
            return;
        }

        // A refusal counts as an answer, so that the page shows its reason instead of the old
        // content.
        if shown.is_none() || requested.is_none_or(|id| stream.is_answered(id)) {
            handle.shown_id.set(requested);
            if let Some(shown) = shown {
                stream.unsubscribe(shown);
            }
        }
    });

    report_outdated_moment(handle, move || {
        wanted.read().as_ref().and_then(|(.., at)| *at)
    });

    on_cleanup(move || {
        let shown = handle.shown_id.try_get_untracked().flatten();
        let requested = handle.requested_id.try_get_untracked().flatten();
        let pending = requested.filter(|requested| Some(*requested) != shown);

        for id in shown.into_iter().chain(pending) {
            stream.unsubscribe(id);
        }
    });

    handle
}

/// Counts the view in [`Stream::outdated_views`] while its content is from a different moment than
/// the requested one.
fn report_outdated_moment(
    handle: Subscription,
    moment: impl Fn() -> Option<Timestamp> + Send + Sync + 'static,
) {
    // The outer `Option` is `None` until content has been shown. The inner one is `None` for the
    // present.
    let shown_moment = StoredValue::new(None);
    let outdated_views = handle.stream.outdated_views;

    Effect::new(move || {
        // The moment need not be tracked, because a new moment also changes `requested_id`.
        let moment = untrack(&moment);
        if handle.shown_id.get() == handle.requested_id.get() {
            shown_moment.set_value(Some(moment));
        }

        if shown_moment
            .get_value()
            .is_some_and(|shown| shown != moment)
        {
            // The cleanup takes the view out of the count before this effect runs again.
            outdated_views.update(|count| *count += 1);
            on_cleanup(move || _ = outdated_views.try_update(|count| *count -= 1));
        }
    });
}

impl<C: ViewContent> ViewHandle<C> {
    fn new(subscription: Subscription) -> Self {
        Self {
            subscription,
            content: PhantomData,
        }
    }

    /// Reads the content; `None` until it has arrived. Reactive.
    pub(crate) fn read<T>(self, read: impl FnOnce(&C) -> T) -> Option<T> {
        self.subscription
            .with(|content| content.and_then(C::of).map(read))
    }

    /// Like [`Self::read`], but returns `None` while the content belongs to an earlier request or
    /// the connection is lost. Reactive.
    pub(crate) fn read_current<T>(self, read: impl FnOnce(&C) -> T) -> Option<T> {
        if self.is_current() {
            self.read(read)
        } else {
            None
        }
    }

    /// Returns a memo of a part of the content, which notifies only when that part changes. The
    /// memo holds the default value until the content has arrived.
    pub(crate) fn select<T: Default + PartialEq + Send + Sync + 'static>(
        self,
        part: impl Fn(&C) -> T + Send + Sync + 'static,
    ) -> Memo<T> {
        Memo::new(move |_| self.read(&part).unwrap_or_default())
    }
}

impl<C> Deref for ViewHandle<C> {
    type Target = Subscription;

    fn deref(&self) -> &Subscription {
        &self.subscription
    }
}

impl Subscription {
    fn with<T>(self, read: impl FnOnce(Option<&Content>) -> T) -> T {
        match self.shown_id.get() {
            Some(id) => self.stream.with(id, read),
            None => read(None),
        }
    }

    /// Makes the calling effect or memo depend on the content.
    pub(crate) fn track(self) {
        self.with(|_| ());
    }

    fn is_current(self) -> bool {
        self.is_connected() && self.shown_id.get() == self.requested_id.get()
    }

    /// Whether the WebSocket is connected. Reactive.
    pub(crate) fn is_connected(self) -> bool {
        self.stream.connection.get() == ConnectionState::Open
    }

    /// Returns the cluster and the view that the shown content belongs to. The row limit is set to
    /// 0, so that loading more rows does not count as another list.
    pub(crate) fn source(self) -> Option<(String, View)> {
        let shown = self.shown_id.get()?;
        self.stream.inner.with_value(|inner| {
            let replica = inner.replica.borrow();
            replica
                .view(shown)
                .map(|(cluster, view)| (cluster.to_owned(), view.clone().with_limit(0)))
        })
    }

    pub(crate) fn refusal(self) -> Option<String> {
        self.requested_id
            .get()
            .and_then(|id| self.stream.refusal(id))
    }

    /// Whether there is content to show. Lists are empty until the first scan has finished, which
    /// must not look like an empty cluster. Reactive.
    pub(crate) fn is_ready(self) -> bool {
        let is_unavailable = self.unavailable.is_some_and(|memo| memo.get());
        !is_unavailable && self.with(|content| content.is_some())
    }
}
