//! The connection to one browser: receives its subscriptions, sends updates and heartbeats.

use std::cell::Cell;
use std::convert::Infallible;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::HeaderValue;
use axum::http::header::SEC_WEBSOCKET_PROTOCOL;
use axum::response::Response;
use futures::stream::{FuturesUnordered, StreamExt};
use futures::{FutureExt, SinkExt};
use hyper::body::Buf;
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use tokio::sync::watch;
use tokio::time::{Instant, Interval, sleep_until, timeout};
use tokio_tungstenite::tungstenite::handshake::server::create_response_with_body;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::{WebSocketStream, tungstenite};
use zooscope_cluster::{ChangeReceiver, MirrorStats};
use zooscope_host::error_chain;
use zooscope_protocol::stream::codec::{Codec, EncodeError, Message};
use zooscope_protocol::stream::frame::{CloseReason, ClusterHeartbeat};
use zooscope_protocol::{Refusal, ServerFrame, SubscriptionId, View};

use super::flow_control::FlowControl;
use super::subscriptions::{ClientMessage, PastView, SharedView, Subscriptions, Update};
use super::update_interval::UpdateInterval;
use super::views::{UserViews, past_content};
use super::{Streams, acquire_stream};
use crate::access::Principal;
use crate::app::{App, MirroredCluster};
use crate::build_info::VERSION;
use crate::clock;

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
const SEND_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a browser may be silent before it is disconnected. A working browser answers every
/// heartbeat.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The read buffer is small, because browsers send only short messages.
const READ_BUFFER_BYTES: usize = 4 * 1024;
/// The size limit for one WebSocket frame. A longer message is split, see [`send_in_frames`].
const MAX_FRAME_BYTES: usize = 8 * 1024;
/// The limit on messages that are handled in a row, so that a browser that never stops sending
/// cannot delay the heartbeats.
const MAX_BATCHED_MESSAGES: usize = 256;

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// Why a connection ends.
enum Disconnect {
    /// The browser has closed the connection.
    Gone,
    /// The browser has stopped reading or answering.
    Stalled,
    /// The server closes the connection, and tells the browser this reason.
    Bye(CloseReason),
}

/// An event that wakes up a connection.
enum Event {
    ConsoleStopping,
    /// The browser has sent a message, or has closed the socket (`None`).
    Received(Option<Result<tungstenite::Message, tungstenite::Error>>),
    /// A cluster was added, edited or removed.
    ClustersReplaced,
    /// A subscribed view may have new content.
    ViewsChanged,
    UpdateDue,
    /// The data of a view has been checked, and this update has waited for that.
    Checked(Option<Update>),
    HeartbeatDue,
}

/// The socket of one browser, with the encoding that it has chosen.
struct Browser<'a> {
    app: &'a App,
    socket: Socket,
    codec: Codec,
}

struct Connection<'a> {
    app: &'a App,
    principal: &'a Principal,
    browser: Browser<'a>,
    subscriptions: Subscriptions,
    /// Whether a subscription waits for its first content.
    has_new_subscription: bool,
    views: UserViews<'a>,
    /// The clusters that the last `Hello` frame has named. Heartbeats list them in the same order.
    clusters: Arc<[MirroredCluster]>,

    cluster_list: watch::Receiver<Arc<[MirroredCluster]>>,
    mirror_changes: Vec<ChangeReceiver>,
    operation_changes: watch::Receiver<u64>,
    heartbeats: Interval,

    flow: FlowControl,
    update_interval: UpdateInterval,
    last_received: Instant,
    /// The time of the oldest change that was not sent yet.
    changed_at: Option<Instant>,
    /// The [`revision_sum`] at the last update.
    sent_revisions: u64,
    /// The version of the policy at the last heartbeat.
    policy_version: u64,
}

/// Serves one browser until it disconnects.
///
/// The socket is opened before the limits per user and per console are checked, so that a refused
/// browser can be told the reason.
pub(super) async fn serve(
    app: App,
    streams: Arc<Streams>,
    principal: Principal,
    upgrade: OnUpgrade,
    codec: Codec,
) {
    let Ok(socket) = open_socket(upgrade).await else {
        return tracing::debug!("a browser left before its stream was open");
    };

    let mut browser = Browser {
        app: &app,
        socket,
        codec,
    };
    let Some(_permit) = acquire_stream(
        &streams.open,
        &principal,
        app.config.limits.streams_per_person,
    ) else {
        return browser.say_bye(CloseReason::TooManyPages).await;
    };

    if app.metrics.stream_clients.inc()
        >= i64::try_from(app.config.limits.connections).unwrap_or(i64::MAX)
    {
        app.metrics.stream_clients.dec();
        return browser.say_bye(CloseReason::TooManyBrowsers).await;
    }

    let mut connection = Connection::new(browser, &streams, &principal);
    let Err(disconnect) = connection.run().await;
    let mut browser = connection.into_browser();

    match disconnect {
        Disconnect::Gone => {}
        Disconnect::Stalled => {
            app.metrics.stream_stalled.inc();
        }
        Disconnect::Bye(reason) => {
            browser.say_bye(reason).await;
            timeout(HEARTBEAT_INTERVAL, browser.socket.close(None))
                .await
                .ok();
        }
    }

    app.metrics.stream_clients.dec();
}

impl<'a> Connection<'a> {
    fn new(browser: Browser<'a>, streams: &'a Streams, principal: &'a Principal) -> Self {
        let app = browser.app;
        let views = UserViews {
            app,
            actions: &streams.actions,
            cache: &streams.views,
            principal,
            max_age: Duration::ZERO,
            stale: Cell::new(false),
        };

        Self {
            app,
            principal,
            browser,
            subscriptions: Subscriptions::new(app.config.limits.subscriptions),
            has_new_subscription: false,
            views,
            clusters: Arc::default(),
            cluster_list: app.clusters.subscribe(),
            mirror_changes: Vec::new(),
            operation_changes: streams.actions.changes(),
            heartbeats: clock::ticks(HEARTBEAT_INTERVAL),
            flow: FlowControl::new(streams.epoch),
            update_interval: UpdateInterval::new(streams.epoch),
            last_received: Instant::now(),
            changed_at: None,
            sent_revisions: revision_sum(app),
            policy_version: app.authorizer.change_count(),
        }
    }

    /// Drops the subscriptions and keeps only the socket, because saying goodbye to a slow browser
    /// can take long.
    fn into_browser(self) -> Browser<'a> {
        self.browser
    }

    /// Greets the browser, and then handles one event at a time until the connection ends.
    async fn run(&mut self) -> Result<Infallible, Disconnect> {
        self.greet().await?;

        loop {
            match self.next_event().await {
                Event::ConsoleStopping => {
                    return Err(Disconnect::Bye(CloseReason::ConsoleStopping));
                }
                Event::Received(Some(Ok(message))) => self.on_messages(message).await?,
                Event::Received(None | Some(Err(_))) => return Err(Disconnect::Gone),
                Event::ClustersReplaced => self.on_clusters_replaced().await?,
                Event::ViewsChanged => self.changed_at = Some(Instant::now()),
                Event::UpdateDue => self.on_update_due().await?,
                Event::Checked(update) => self.on_checked(update).await?,
                Event::HeartbeatDue => self.on_heartbeat_due().await?,
            }
        }
    }

    /// Waits for the next event.
    ///
    /// While a change is waiting to be sent, further changes are ignored, because the same update
    /// will include them. That update is due when its interval has passed and the browser has drawn
    /// the previous one.
    async fn next_event(&mut self) -> Event {
        let has_unsent_change = self.changed_at.is_some();
        let update_due = self.flow.delay(self.update_interval.due());
        let shows_journal = self.subscriptions.shows_journal();
        let shows_operations = self.subscriptions.shows_operations();

        tokio::select! {
            () = self.app.stop.cancelled() => Event::ConsoleStopping,
            message = self.browser.socket.next() => Event::Received(message),
            _ = self.cluster_list.changed() => Event::ClustersReplaced,
            () = changed(&mut self.mirror_changes, shows_journal), if !has_unsent_change => Event::ViewsChanged,
            _ = self.operation_changes.changed(), if !has_unsent_change && shows_operations => Event::ViewsChanged,
            () = sleep_until(update_due), if has_unsent_change && self.flow.is_drawn() => Event::UpdateDue,
            update = self.subscriptions.finish_check() => Event::Checked(update),
            _ = self.heartbeats.tick() => Event::HeartbeatDue,
        }
    }

    /// Applies all messages that have already arrived, and then sends the first content of new
    /// subscriptions. That content is computed only after the last message, because a later message
    /// may cancel a subscription that an earlier one has made.
    async fn on_messages(&mut self, first: tungstenite::Message) -> Result<(), Disconnect> {
        self.apply(first).await?;

        for _ in 1..MAX_BATCHED_MESSAGES {
            match self.browser.socket.next().now_or_never() {
                None => break,
                Some(Some(Ok(message))) => self.apply(message).await?,
                Some(None | Some(Err(_))) => return Err(Disconnect::Gone),
            }
        }

        if std::mem::take(&mut self.has_new_subscription) {
            request_session_details(self.app, &self.subscriptions);
            self.send_newest_views().await?;
            self.send_past_views().await?;
        }
        Ok(())
    }

    async fn apply(&mut self, message: tungstenite::Message) -> Result<(), Disconnect> {
        self.last_received = Instant::now();
        let message = match message {
            tungstenite::Message::Text(text) => Message::Text(text.as_str().to_owned()),
            tungstenite::Message::Binary(bytes) => Message::Binary(bytes.into()),
            tungstenite::Message::Close(_) => return Err(Disconnect::Gone),
            // `tungstenite` answers pings by itself.
            _ => return Ok(()),
        };

        // A new subscription gets the newest content immediately.
        self.views.max_age = Duration::ZERO;
        let received = self
            .subscriptions
            .receive(&message, self.browser.codec, &self.views);

        match received {
            Ok(ClientMessage::Subscribe) => self.has_new_subscription = true,
            Ok(ClientMessage::Unsubscribe) => {}
            Ok(ClientMessage::Drawn { frames }) => self.flow.acknowledge(frames),
            // The browser answers each heartbeat with a pong. Treating the pong as a change
            // rechecks all views about once a second, which catches content that changes without a
            // new revision, such as the health of the servers.
            Ok(ClientMessage::Pong) => {
                self.changed_at.get_or_insert(self.last_received);
            }
            Err((id, refusal)) => self.browser.refuse(id, refusal).await?,
        }
        Ok(())
    }

    /// Sends the new list of clusters, and a new snapshot of every subscribed view.
    async fn on_clusters_replaced(&mut self) -> Result<(), Disconnect> {
        self.greet().await?;

        self.views.max_age = Duration::ZERO;
        let refusals = self.subscriptions.restart(&self.views);
        for (id, refusal) in refusals {
            self.browser.refuse(Some(id), refusal).await?;
        }

        self.send_newest_views().await?;
        self.send_past_views().await?;
        self.heartbeats.reset_immediately();
        Ok(())
    }

    /// Computes the updates of all subscriptions, schedules the next round, and then sends the
    /// updates. The pause until the next round grows with the time that the computation took. It is
    /// scheduled before sending, so that a slow network does not count as computation.
    async fn on_update_due(&mut self) -> Result<(), Disconnect> {
        let started = Instant::now();
        let newest = revision_sum(self.app);
        self.views.max_age = self.update_interval.max_view_age();
        self.views.stale.set(false);
        let updates = self.subscriptions.updates(&self.views);

        if updates.is_empty() && self.subscriptions.checking_since().is_none() {
            self.update_interval
                .record_empty_update(Instant::now(), started.elapsed());
        } else {
            let revisions = newest.wrapping_sub(self.sent_revisions);
            let browsers = u32::try_from(self.app.metrics.stream_clients.get()).unwrap_or(u32::MAX);
            self.update_interval.record_update(
                Instant::now(),
                revisions,
                started.elapsed(),
                browsers,
            );
            self.sent_revisions = newest;
        }

        if time_since(self.changed_at) > HEARTBEAT_INTERVAL {
            // This change has waited so long that a heartbeat has reported the browser's data as
            // stale. Send the next heartbeat right after this update, so that the browser learns at
            // once that it has caught up.
            self.heartbeats.reset_immediately();
        }

        // If the cache had only an older version of a view, another update has to follow.
        self.changed_at = self.views.stale.get().then_some(started);
        self.send_updates(&updates).await
    }

    async fn on_checked(&mut self, update: Option<Update>) -> Result<(), Disconnect> {
        // The view may have changed during its check.
        self.changed_at.get_or_insert_with(Instant::now);
        self.send_updates(update.as_slice()).await
    }

    /// Ends the connection if the user is signed out or the browser is silent. Otherwise sends a
    /// heartbeat, followed by fresh views if the policy has changed.
    async fn on_heartbeat_due(&mut self) -> Result<(), Disconnect> {
        if !self.app.authenticator.is_valid(self.principal) {
            return Err(Disconnect::Bye(CloseReason::SignedOut));
        }
        if self.last_received.elapsed() > IDLE_TIMEOUT {
            return Err(Disconnect::Stalled);
        }

        request_session_details(self.app, &self.subscriptions);
        let held_back =
            time_since(self.changed_at).max(time_since(self.subscriptions.checking_since()));
        let heartbeat = heartbeat(self.app, &self.clusters, held_back);
        self.browser.send(&heartbeat).await?;

        // A new policy may hide what the browser shows, so this update bypasses the update interval
        // and flow control.
        let policy_version = self.app.authorizer.change_count();
        if policy_version != self.policy_version {
            self.policy_version = policy_version;
            self.subscriptions.invalidate();
            self.send_newest_views().await?;
            self.send_past_views().await?;
        }
        Ok(())
    }

    /// Sends the `Hello` frame with the current clusters, and subscribes to their changes.
    async fn greet(&mut self) -> Result<(), Disconnect> {
        self.clusters = self.app.clusters();
        self.browser.send(&hello(self.app, &self.clusters)).await?;
        self.mirror_changes = self.clusters.iter().map(MirroredCluster::changes).collect();
        Ok(())
    }

    async fn send_newest_views(&mut self) -> Result<(), Disconnect> {
        self.views.max_age = Duration::ZERO;
        let updates = self.subscriptions.updates(&self.views);
        self.send_updates(&updates).await
    }

    async fn send_updates(&mut self, updates: &[Update]) -> Result<(), Disconnect> {
        self.flow.record_update(Instant::now(), updates.len());
        for update in updates {
            let message = update.encode(self.browser.codec);
            self.browser.send_encoded(message).await?;
        }
        Ok(())
    }

    async fn send_past_views(&mut self) -> Result<(), Disconnect> {
        for PastView {
            id,
            cluster,
            view,
            at,
        } in self.subscriptions.take_past_views()
        {
            let Some(cluster) = self.app.cluster(&cluster) else {
                continue;
            };

            let visible = self.app.visible(&cluster, self.principal);

            // This future is boxed because it is large, and would otherwise take memory in every
            // connection.
            match Box::pin(past_content(self.app, visible, &view, at)).await {
                Ok((revision, content)) => {
                    let view = SharedView::new(content, None);
                    self.send_updates(&[Update::Snapshot { id, revision, view }])
                        .await?;
                }
                Err(refusal) => self.browser.refuse(Some(id), refusal).await?,
            }
        }

        Ok(())
    }
}

impl Browser<'_> {
    async fn say_bye(&mut self, reason: CloseReason) {
        self.send(&ServerFrame::Bye {
            reason: reason.into(),
        })
        .await
        .ok();
    }

    async fn refuse(
        &mut self,
        id: Option<SubscriptionId>,
        refusal: Refusal,
    ) -> Result<(), Disconnect> {
        self.send(&ServerFrame::Refused {
            id,
            code: refusal.code,
            detail: refusal.to_string(),
            fact: refusal.reason().cloned().map(Box::new),
        })
        .await
    }

    async fn send(&mut self, frame: &ServerFrame) -> Result<(), Disconnect> {
        self.send_encoded(
            self.codec
                .encode(frame)
                .map(|message| Bytes::from(message.into_bytes())),
        )
        .await
    }

    async fn send_encoded(
        &mut self,
        message: Result<impl Buf, EncodeError>,
    ) -> Result<(), Disconnect> {
        let message = message.map_err(|error| {
            tracing::error!(error = %error_chain(&error), "cannot encode a frame");
            Disconnect::Bye(CloseReason::EncodingFailed)
        })?;

        match timeout(
            SEND_TIMEOUT,
            send_in_frames(&mut self.socket, self.codec, message),
        )
        .await
        {
            Ok(Ok(())) => {
                self.app.metrics.stream_frames.inc();
                Ok(())
            }
            // The kernel closes connections whose client stops reading.
            Ok(Err(tungstenite::Error::Io(error))) if error.kind() == ErrorKind::TimedOut => {
                Err(Disconnect::Stalled)
            }
            Ok(Err(_)) => Err(Disconnect::Gone),
            Err(_) => Err(Disconnect::Stalled),
        }
    }
}

/// Accepts a handshake. The codec is the first of [`Codec::ALL`] that the client offers as a
/// subprotocol, or JSON.
pub(super) fn handshake(request: &Request) -> Result<(Codec, Response), tungstenite::Error> {
    let mut response = create_response_with_body(request, Body::empty)?;
    let offered = request.headers().get_all(SEC_WEBSOCKET_PROTOCOL).iter();
    let offered: Vec<_> = offered
        .filter_map(|names| names.to_str().ok())
        .flat_map(|names| names.split(','))
        .collect();

    let chosen = Codec::ALL.into_iter().find(|codec| {
        offered
            .iter()
            .any(|name| name.trim() == codec.subprotocol())
    });

    if let Some(codec) = chosen {
        let name = HeaderValue::from_static(codec.subprotocol());
        response.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, name);
    }
    Ok((chosen.unwrap_or(Codec::Json), response))
}

/// Waits until the handshake response was sent, and wraps the upgraded connection in a WebSocket.
async fn open_socket(upgrade: OnUpgrade) -> Result<Socket, hyper::Error> {
    let config = WebSocketConfig::default()
        .read_buffer_size(READ_BUFFER_BYTES)
        .write_buffer_size(0)
        .max_message_size(Some(Codec::MAX_CLIENT_BYTES))
        .max_frame_size(Some(Codec::MAX_CLIENT_BYTES));
    let upgraded = TokioIo::new(upgrade.await?);
    Ok(WebSocketStream::from_raw_socket(upgraded, Role::Server, Some(config)).await)
}

/// Sends one message, split into WebSocket frames of at most [`MAX_FRAME_BYTES`]. The split saves
/// memory, because a socket keeps a buffer as large as its longest WebSocket frame. The socket is
/// unusable if this future is cancelled.
async fn send_in_frames(
    socket: &mut Socket,
    codec: Codec,
    mut message: impl Buf,
) -> Result<(), tungstenite::Error> {
    let mut kind = OpCode::Data(match codec {
        Codec::Json => Data::Text,
        Codec::Postcard => Data::Binary,
    });
    loop {
        let frame = message.copy_to_bytes(message.remaining().min(MAX_FRAME_BYTES));
        let last = !message.has_remaining();

        // `feed` waits until the previous frame was written.
        socket
            .feed(tungstenite::Message::Frame(Frame::message(
                frame, kind, last,
            )))
            .await?;
        if last {
            return socket.flush().await;
        }
        kind = OpCode::Data(Data::Continue);
    }
}

/// Returns the sum of the revision numbers of all clusters. The difference between two sums is the
/// number of revisions in between.
fn revision_sum(app: &App) -> u64 {
    app.clusters()
        .iter()
        .map(|cluster| cluster.stats().revision.0)
        .fold(0, u64::wrapping_add)
}

/// Tells the clusters which details about sessions and watches the subscribed views need.
fn request_session_details(app: &App, subscriptions: &Subscriptions) {
    for (cluster, view) in subscriptions.views() {
        let Some(cluster) = app.cluster(cluster) else {
            continue;
        };
        let demand = cluster.demand();

        match view {
            View::Lock { path } => demand.request_lock(path),
            View::Watchers { path } => demand.request_watchers(path),
            View::Overview
            | View::FilteredOverview { .. }
            | View::Locks { .. }
            | View::Family { .. }
            | View::ChosenLocks { .. }
            | View::Sessions { .. }
            | View::Session { .. }
            | View::Applications { .. }
            | View::Application { .. }
            | View::Waits => demand.request_sessions(),
            _ => {}
        }
    }
}

/// Waits for a new revision in any cluster. With `includes_events`, a new event in a cluster's
/// journal also ends the wait.
async fn changed(clusters: &mut [ChangeReceiver], includes_events: bool) {
    let changes = clusters
        .iter_mut()
        .map(|cluster| cluster.changed(includes_events));
    changes.collect::<FuturesUnordered<_>>().next().await;
}

fn hello(app: &App, clusters: &[MirroredCluster]) -> ServerFrame {
    ServerFrame::Hello {
        version: VERSION.to_owned(),
        at: app.now(),
        clusters: clusters
            .iter()
            .map(|cluster| cluster.config.name.clone())
            .collect(),
        read_only: app.config.read_only,
        demo: app.config.flags.demo,
    }
}

fn time_since(start: Option<Instant>) -> Duration {
    start.map(|start| start.elapsed()).unwrap_or_default()
}

/// Builds a heartbeat frame. `held_back` is the age of the oldest change that was not yet sent to
/// the browser. No cluster is reported as fresher than that.
fn heartbeat(app: &App, clusters: &[MirroredCluster], held_back: Duration) -> ServerFrame {
    let held_back_ms = u64::try_from(held_back.as_millis()).unwrap_or(u64::MAX);
    let heartbeats = clusters.iter().map(|cluster| {
        let MirrorStats {
            revision, stale_ms, ..
        } = cluster.stats();
        let stale_ms = stale_ms.map(|stale_ms| stale_ms.max(held_back_ms));
        ClusterHeartbeat { revision, stale_ms }
    });

    // `notice` tells the browser that the user's permissions may have changed, through a freeze or
    // a new policy. Both counts only grow, so their sum changes whenever one of them does.
    let notice = app
        .authorizer
        .freeze
        .change_count()
        .wrapping_add(app.authorizer.change_count());

    let clusters = heartbeats.collect();
    ServerFrame::Heartbeat {
        at: app.now(),
        clusters,
        notice,
    }
}
