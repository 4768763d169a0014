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
use futures::SinkExt;
use futures::stream::{FuturesUnordered, StreamExt};
use hyper::body::Buf;
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_tungstenite::tungstenite::handshake::server::create_response_with_body;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::{WebSocketStream, tungstenite};
use zooscope_cluster::{ChangeReceiver, MirrorStats};
use zooscope_host::error_chain;
use zooscope_protocol::codec::{Codec, EncodeError, Message};
use zooscope_protocol::frame::{CloseReason, ClusterHeartbeat};
use zooscope_protocol::{Refusal, ServerFrame, SubscriptionId, View};

use super::flow_control::FlowControl;
use super::subscriptions::{ClientMessage, PastView, SharedView, Subscriptions, Update};
use super::update_interval::UpdateInterval;
use super::views::{UserViews, past_content};
use super::{Streams, acquire_stream};
use crate::access::Principal;
use crate::app::{App, MirroredCluster};
use crate::{VERSION, clock};

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
const SEND_TIMEOUT: Duration = Duration::from_secs(30);
/// Browsers answer every heartbeat.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Browsers send only short messages.
const READ_BUFFER_BYTES: usize = 4 * 1024;
const MAX_FRAME_BYTES: usize = 8 * 1024;

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// Why a connection ends.
enum Disconnect {
    /// The browser has closed it.
    Gone,
    /// The browser does not read.
    Stalled,
    /// The server closes it for this reason.
    Bye(CloseReason),
}

struct Connection<'a> {
    app: &'a App,
    principal: &'a Principal,
    socket: Socket,
    codec: Codec,
    flow: FlowControl,
    /// Those of the last greeting, to whose order heartbeats refer.
    clusters: Arc<[MirroredCluster]>,
}

/// Serves one browser until it disconnects.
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

    let mut connection = Connection {
        app: &app,
        principal: &principal,
        socket,
        codec,
        flow: FlowControl::new(streams.epoch),
        clusters: Arc::default(),
    };
    let Some(_permit) = acquire_stream(
        &streams.open,
        &principal,
        app.config.limits.streams_per_person,
    ) else {
        return connection.say_bye(CloseReason::TooManyPages).await;
    };

    if app.metrics.stream_clients.inc()
        >= i64::try_from(app.config.limits.connections).unwrap_or(i64::MAX)
    {
        app.metrics.stream_clients.dec();
        return connection.say_bye(CloseReason::TooManyBrowsers).await;
    }

    let Err(disconnect) = connection.run(&streams).await;
    match disconnect {
        Disconnect::Gone => {}
        Disconnect::Stalled => {
            app.metrics.stream_stalled.inc();
        }
        Disconnect::Bye(reason) => {
            connection.say_bye(reason).await;
            timeout(HEARTBEAT_INTERVAL, connection.socket.close(None))
                .await
                .ok();
        }
    }

    app.metrics.stream_clients.dec();
}

impl Connection<'_> {
    async fn run(&mut self, streams: &Streams) -> Result<Infallible, Disconnect> {
        let app = self.app;
        let principal = self.principal;
        let cache = &streams.views;
        let mut cluster_changes = app.clusters.subscribe();
        let mut changes = self.greet().await?;

        let mut views = UserViews {
            app,
            actions: &streams.actions,
            cache,
            principal,
            max_age: Duration::ZERO,
            stale: Cell::new(false),
        };

        let mut subscriptions = Subscriptions::new(app.config.limits.subscriptions);
        let mut operation_changes = streams.actions.changes();
        let mut heartbeats = clock::ticks(HEARTBEAT_INTERVAL);
        let mut last_received = Instant::now();
        let mut update_interval = UpdateInterval::new(streams.epoch);
        // The time of the oldest change that was not sent yet.
        let mut changed_at: Option<Instant> = None;
        let mut sent_revisions = revision_sum(app);
        let mut policy_version = app.authorizer.change_count();

        loop {
            let update_due = self.flow.delay(update_interval.due());
            tokio::select! {
                () = app.stop.cancelled() => return Err(Disconnect::Bye(CloseReason::ConsoleStopping)),
                message = self.socket.next() => {
                    last_received = Instant::now();
                    let message = match message {
                        Some(Ok(tungstenite::Message::Text(text))) => Message::Text(text.as_str().to_owned()),
                        Some(Ok(tungstenite::Message::Binary(bytes))) => Message::Binary(bytes.into()),
                        None | Some(Err(_) | Ok(tungstenite::Message::Close(_))) => return Err(Disconnect::Gone),
                        // The library answers pings.
                        Some(Ok(_)) => continue,
                    };
                    if self.receive(&message, &mut subscriptions, &mut views).await? == Some(ClientMessage::Pong) {
                        // Some views also change without a notification.
                        changed_at.get_or_insert(last_received);
                    }
                }
                _ = cluster_changes.changed() => {
                    changes = self.greet().await?;
                    self.restart(&mut subscriptions, &mut views).await?;
                    heartbeats.reset_immediately();
                }
                () = changed(&mut changes, subscriptions.shows_journal()), if changed_at.is_none() => {
                    changed_at = Some(Instant::now());
                }
                _ = operation_changes.changed(), if changed_at.is_none() && subscriptions.shows_operations() => {
                    changed_at = Some(Instant::now());
                }
                () = sleep_until(update_due), if changed_at.is_some() && self.flow.is_drawn() => {
                    let (started, newest) = (Instant::now(), revision_sum(app));
                    views.max_age = update_interval.max_view_age();
                    views.stale.set(false);
                    let updates = subscriptions.updates(&views);
                    if updates.is_empty() {
                        update_interval.record_empty_update(Instant::now(), started.elapsed());
                    } else {
                        let revisions = newest.wrapping_sub(sent_revisions);
                        let browsers = u32::try_from(app.metrics.stream_clients.get()).unwrap_or(u32::MAX);
                        update_interval.record_update(Instant::now(), revisions, started.elapsed(), browsers);
                        sent_revisions = newest;
                    }
                    if time_since(changed_at) > HEARTBEAT_INTERVAL {
                        // The last heartbeat has reported an age that this update ends.
                        heartbeats.reset_immediately();
                    }
                    changed_at = views.stale.get().then_some(started);
                    self.send_updates(&updates).await?;
                }
                _ = heartbeats.tick() => {
                    if !app.authenticator.is_valid(principal) {
                        return Err(Disconnect::Bye(CloseReason::SignedOut));
                    }
                    if last_received.elapsed() > IDLE_TIMEOUT {
                        return Err(Disconnect::Stalled);
                    }
                    request_session_details(app, &subscriptions);
                    self.send(&heartbeat(app, &self.clusters, time_since(changed_at))).await?;
                    let newest_policy = app.authorizer.change_count();
                    if std::mem::replace(&mut policy_version, newest_policy) != newest_policy {
                        views.max_age = Duration::ZERO;
                        let updates = subscriptions.updates(&views);
                        self.send_updates(&updates).await?;
                        subscriptions.repeat_past_views();
                        self.send_past_views(&mut subscriptions).await?;
                    }
                }
            }
        }
    }

    /// Names the present clusters, and returns the receivers of their changes.
    async fn greet(&mut self) -> Result<Vec<ChangeReceiver>, Disconnect> {
        self.clusters = self.app.clusters();
        self.send(&hello(self.app, &self.clusters)).await?;
        Ok(self.clusters.iter().map(MirroredCluster::changes).collect())
    }

    async fn restart(
        &mut self,
        subscriptions: &mut Subscriptions,
        views: &mut UserViews<'_>,
    ) -> Result<(), Disconnect> {
        views.max_age = Duration::ZERO;
        for (id, refusal) in subscriptions.restart(views) {
            self.refuse(Some(id), refusal).await?;
        }

        let updates = subscriptions.updates(views);
        self.send_updates(&updates).await?;
        self.send_past_views(subscriptions).await
    }

    /// Returns `None` if the message was refused.
    async fn receive(
        &mut self,
        message: &Message,
        subscriptions: &mut Subscriptions,
        views: &mut UserViews<'_>,
    ) -> Result<Option<ClientMessage>, Disconnect> {
        // A new subscription gets the newest content immediately.
        views.max_age = Duration::ZERO;
        let received = match subscriptions.receive(message, self.codec, views) {
            Ok(received) => received,
            Err((id, refusal)) => return self.refuse(id, refusal).await.map(|()| None),
        };

        match received {
            ClientMessage::SubscriptionChange => {
                let updates = subscriptions.updates(views);
                request_session_details(self.app, subscriptions);
                self.send_updates(&updates).await?;
                self.send_past_views(subscriptions).await?;
            }
            ClientMessage::Drawn { frames } => self.flow.acknowledge(frames),
            ClientMessage::Pong => {}
        }

        Ok(Some(received))
    }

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

    async fn send_updates(&mut self, updates: &[Update]) -> Result<(), Disconnect> {
        self.flow.record_update(Instant::now(), updates.len());
        for update in updates {
            self.send_encoded(update.encode(self.codec)).await?;
        }
        Ok(())
    }

    async fn send_past_views(
        &mut self,
        subscriptions: &mut Subscriptions,
    ) -> Result<(), Disconnect> {
        for PastView {
            id,
            cluster,
            view,
            at,
        } in subscriptions.take_past_views()
        {
            let Some(cluster) = self.app.cluster(&cluster) else {
                continue;
            };

            let visible = self.app.visible(&cluster, self.principal);

            // Boxed, because this large future would otherwise take memory in every connection.
            match Box::pin(past_content(visible, &view, at)).await {
                Ok((revision, content)) => {
                    let view = SharedView::new(content, None);
                    self.send_updates(&[Update::Snapshot { id, revision, view }])
                        .await?;
                }
                Err(refusal) => self.refuse(Some(id), refusal).await?,
            }
        }

        Ok(())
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

/// Accepts a handshake. The codec is the first of [`Codec::ALL`] that the client offers as a subprotocol, or JSON.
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

/// Waits until the response was sent.
async fn open_socket(upgrade: OnUpgrade) -> Result<Socket, hyper::Error> {
    let config = WebSocketConfig::default()
        .read_buffer_size(READ_BUFFER_BYTES)
        .write_buffer_size(0)
        .max_message_size(Some(Codec::MAX_CLIENT_BYTES))
        .max_frame_size(Some(Codec::MAX_CLIENT_BYTES));
    let upgraded = TokioIo::new(upgrade.await?);
    Ok(WebSocketStream::from_raw_socket(upgraded, Role::Server, Some(config)).await)
}

/// A socket keeps a buffer as large as its longest frame, so long messages are split. The socket is unusable if this is cancelled.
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

        // It waits until the previous frame was written.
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

/// Grows with every revision of every cluster.
fn revision_sum(app: &App) -> u64 {
    app.clusters()
        .iter()
        .map(|cluster| cluster.stats().revision.0)
        .fold(0, u64::wrapping_add)
}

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
            | View::Locks { .. }
            | View::Sessions { .. }
            | View::Session { .. }
            | View::Applications { .. }
            | View::Application { .. }
            | View::Waits => demand.request_sessions(),
            _ => {}
        }
    }
}

/// Waits for a change in any cluster.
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

/// `held_back` is the age of the oldest change that the browser was not sent.
fn heartbeat(app: &App, clusters: &[MirroredCluster], held_back: Duration) -> ServerFrame {
    let held_back_ms = u64::try_from(held_back.as_millis()).unwrap_or(u64::MAX);
    let heartbeat = |cluster: &MirroredCluster| {
        let MirrorStats {
            revision, stale_ms, ..
        } = cluster.stats();
        let stale_ms = stale_ms.map(|stale_ms| stale_ms.max(held_back_ms));
        ClusterHeartbeat { revision, stale_ms }
    };

    // Each count only grows, so the sum changes whenever one of them does.
    let notice = app
        .authorizer
        .freeze
        .change_count()
        .wrapping_add(app.authorizer.change_count());

    let clusters = clusters.iter().map(heartbeat).collect();
    ServerFrame::Heartbeat {
        at: app.now(),
        clusters,
        notice,
    }
}
