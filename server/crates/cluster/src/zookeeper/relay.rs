//! An in-process proxy between `zookeeper_client` and the servers, which adds what that client
//! (0.11.2) lacks:
//!
//! - It connects through the [`Dialer`], which provides TLS and SOCKS, and it logs in with
//!   Kerberos.
//! - It lets the console tell `null` data from empty data, and write `null`.
//! - It limits the length of replies and the number of queued watch events. The client has no limit
//!   for either (`session/mod.rs`).
//! - On a busy ensemble, it forwards watch events in bunches, to save processor time.
//! - It closes all sessions when the process exits.
//!
//! The client connects to the relay on a loopback port. A read whose reply is too long gets an
//! error instead. If a server exceeds a limit in any other way, the relay closes the connection,
//! which leads to a new session.

mod closing;
mod fields;
mod handshake;
mod pace;
mod pass;
mod replies;
mod requests;
mod sasl;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use parking_lot::Mutex;
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader,
    BufWriter, Take, copy_buf, sink,
};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, watch};
use tokio::time::{timeout, timeout_at};
use tokio_util::sync::{CancellationToken, DropGuard};
use zooscope_host::error_chain;
use zooscope_host::socket_owner::{PeerUser, peer_user};
use zooscope_protocol::Zxid;
use zooscope_protocol::cluster::connection_test::ConnectCause;

pub use self::closing::close_all_sessions;
use self::closing::{CONNECTIONS, EXITING, close_session};
use self::fields::{GET_DATA, MULTI_READ};
use self::handshake::ConnectFailure;
use self::pace::EventPace;
pub(super) use self::pass::Pass;
use self::replies::{PendingReads, mark_null_data};
pub(super) use self::requests::NULL_DATA;
use self::requests::{RequestsEnd, forward_requests};
use super::limit::MAX_REQUEST_BYTES;
use super::{
    ConnectOptions, Credentials, Dialer, Endpoint, Error, KerberosLogin, Server, Stream, srvr,
};

/// The time limit for all steps together, from connecting until a server has opened the session.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long answers are still forwarded after the client has closed its side.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
const BUFFER_BYTES: usize = 64 * 1024;
/// The maximum size of a watch event. An event contains one path, and ZooKeeper limits the request
/// with that path to 1 MiB.
const MAX_EVENT_BYTES: usize = 1024 * 1024 + 64;
/// The only four-letter word that is forwarded. The client sends it to find a server that accepts
/// writes.
const ISRO: &str = "isro";
/// The xid of watch events (`ClientCnxn.NOTIFICATION_XID`).
const EVENT_XID: [u8; 4] = (-1_i32).to_be_bytes();
/// The type of the events that only child watches get (`EventType.NodeChildrenChanged`).
const CHILDREN_CHANGED: [u8; 4] = 4_i32.to_be_bytes();
/// Each reply starts with its xid and the last transaction that the server has applied.
const HEADER_BYTES: usize = 12;

/// Listens on one port for each server until it is dropped. Open connections continue until one
/// side closes them.
#[derive(Debug)]
pub(super) struct Relay {
    pub(super) addresses: Vec<SocketAddr>,
    pub(super) state: Arc<RelayState>,
    /// The secret that the client must send as its first `auth` request, to prove that it belongs
    /// to this process.
    pub(super) pass: Option<Pass>,
    dialer: Dialer,
    _stop: DropGuard,
}

/// One ZooKeeper server, with everything that the relay needs to connect to it.
struct Upstream {
    server: Server,
    dialer: Dialer,
    kerberos: Option<KerberosLogin>,
    /// Whether the relay adds a client certificate or a Kerberos login.
    adds_identity: bool,
    pass: Option<Pass>,
    max_reply_bytes: usize,
    state: Arc<RelayState>,
}

#[derive(Debug, Default)]
pub(super) struct RelayState {
    pub(super) backlog: EventBacklog,
    pub(super) pace: Mutex<EventPace>,
    /// Why the last attempt to open a session failed, by the address of each server.
    connect_failures: Mutex<BTreeMap<String, (ConnectCause, String)>>,
    /// The server of the newest connection.
    pub(super) server: Mutex<Option<Server>>,
    /// The number of replies so far, which is also the number of this session's answered requests.
    pub(super) replies: AtomicI64,
    /// The highest zxid in any reply so far.
    pub(super) last_zxid: AtomicI64,
    /// The zxid in the last reply to an ordinary request.
    reply_zxid: AtomicI64,
    /// How often `reply_zxid` has gone backwards.
    pub(super) setbacks: AtomicU64,
    /// Whether the session has a recursive watch. Only the events of that watch count towards the
    /// backlog, because a child watch gets at most one event.
    pub(super) has_recursive_watch: AtomicBool,
}

#[derive(Debug, thiserror::Error)]
enum RelayError {
    #[error("the server announced a reply of {0} bytes, which is invalid or too long")]
    InvalidReplyLength(i32),
    #[error("the server sends events faster than they are processed")]
    TooManyEvents,
    #[error("another program has tried to use the console's identity")]
    WrongPass,
    #[error("the connection was lost")]
    Io(#[from] io::Error),
}

impl Relay {
    /// Starts listening on a loopback port for each server. Fails if there is no free port, or if
    /// the certificates cannot be read.
    pub(super) async fn start(options: &ConnectOptions) -> io::Result<Self> {
        // The certificates are read again for each session, because they can be renewed while the
        // console runs.
        let dialer = Dialer::new(options);
        dialer.load_certificates().await.map_err(io::Error::other)?;

        let kerberos = match &options.credentials {
            Some(Credentials::Kerberos(login)) => Some(login.clone()),
            _ => None,
        };
        let tls = options.tls.as_ref();
        let adds_identity =
            kerberos.is_some() || tls.is_some_and(|tls| tls.client_certificate.is_some());

        // The pass cannot be used with DIGEST-MD5, because the client holds back its other requests
        // during a SASL login.
        let uses_sasl = matches!(options.credentials, Some(Credentials::DigestMd5 { .. }));
        let pass = (adds_identity && !uses_sasl).then(Pass::new);

        let state = Arc::new(RelayState::default());
        let stop = CancellationToken::new();
        let mut addresses = Vec::new();

        for server in options.connect.servers() {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
            addresses.push(listener.local_addr()?);
            let upstream = Upstream {
                server: server.clone(),
                dialer: dialer.clone(),
                kerberos: kerberos.clone(),
                adds_identity,
                pass: pass.clone(),
                max_reply_bytes: options.max_reply_bytes,
                state: state.clone(),
            };

            tokio::spawn(
                stop.clone()
                    .run_until_cancelled_owned(accept(listener, Arc::new(upstream))),
            );
        }

        Ok(Self {
            addresses,
            state,
            pass,
            dialer,
            _stop: stop.drop_guard(),
        })
    }

    /// The server of the newest connection.
    pub(super) fn endpoint(&self) -> Option<Endpoint> {
        Some(Endpoint {
            server: self.state.server.lock().clone()?,
            dialer: self.dialer.clone(),
        })
    }
}

async fn accept(listener: TcpListener, upstream: Arc<Upstream>) {
    loop {
        let Ok((client, peer)) = listener.accept().await else {
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        let Ok(local) = client.local_addr() else {
            continue;
        };

        let upstream = upstream.clone();
        CONNECTIONS.spawn(async move {
            if EXITING.is_cancelled() {
                return;
            }
            if !upstream.admits(peer, local).await {
                tracing::warn!(%peer, "rejected a connection to ZooKeeper through the console, because it may be another user's");
                return;
            }

            // The client notices and reports a lost connection.
            if let Err(error) = upstream.serve(client).await
                && !matches!(error, RelayError::Io(_))
            {
                tracing::warn!(server = %upstream.server, error = %error_chain(&error), "closed the connection to ZooKeeper");
            }
        });
    }
}

impl RelayState {
    fn record_reply(&self, xid: i32, zxid: i64) {
        self.last_zxid.fetch_max(zxid, Ordering::Relaxed);
        self.replies.fetch_add(1, Ordering::Relaxed);

        // Count how often the zxid goes backwards, but only in replies to ordinary requests, which
        // have a positive xid. Some replies with a reserved xid, such as that to a login, always
        // have the zxid 0.
        if xid > 0 && zxid < self.reply_zxid.swap(zxid, Ordering::Relaxed) {
            self.setbacks.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Why servers have not opened a session, as `ADDRESS, ADDRESS: cause; ADDRESS: cause`. `None`
    /// if no attempt has failed.
    pub(super) fn connect_error(&self) -> Option<Error> {
        let failures = self.connect_failures.lock();

        // Report the cause from the server with which the console got furthest, because that says
        // most about the ensemble.
        let causes = failures.values().map(|(cause, _)| *cause);
        let cause = causes.min_by_key(|cause| match cause {
            ConnectCause::LoginRefused | ConnectCause::NoKdc => 0,
            ConnectCause::NoQuorum => 1,
            ConnectCause::UnknownHost => 3,
            _ => 2,
        })?;

        let mut addresses_by_cause = BTreeMap::<&str, Vec<&str>>::new();
        for (address, (_, cause)) in failures.iter() {
            addresses_by_cause.entry(cause).or_default().push(address);
        }

        let describe =
            |(cause, addresses): (&str, Vec<&str>)| format!("{}: {cause}", addresses.join(", "));
        let parts: Vec<String> = addresses_by_cause.into_iter().map(describe).collect();
        Some(Error::Connect {
            cause,
            message: parts.join("; "),
        })
    }
}

impl Upstream {
    /// Returns whether a local connection may use the relay. Other users of the machine must not
    /// borrow the identity that the relay adds. A password is not at risk, because the client sends
    /// it, not the relay.
    async fn admits(&self, peer: SocketAddr, local: SocketAddr) -> bool {
        match tokio::task::spawn_blocking(move || peer_user(peer, local)).await {
            Ok(PeerUser::Same) => true,
            Ok(PeerUser::Unknown) if self.adds_identity && self.pass.is_none() => {
                self.record_failure(&ConnectFailure::CertificateWithSasl);
                false
            }
            Ok(PeerUser::Unknown) => true,
            Ok(PeerUser::Other) | Err(_) => false,
        }
    }

    /// Serves one connection of the client. This reads the `ConnectRequest`, checks the secret that
    /// proves that the client belongs to this process, and opens the session on the server. It then
    /// forwards messages in both directions.
    async fn serve(&self, mut client: TcpStream) -> Result<(), RelayError> {
        client.set_nodelay(true)?;
        let mut first = [0; 4];
        client.read_exact(&mut first).await?;
        if first == ISRO.as_bytes() {
            let answer = srvr::ask(&self.endpoint(), ISRO).await.unwrap_or_default();
            return Ok(client.write_all(answer.as_bytes()).await?);
        }

        // Nothing else is forwarded before the server has answered, so that passwords only go to
        // ZooKeeper.
        let request =
            read_frame(&mut first.as_slice().chain(&mut client), MAX_REQUEST_BYTES).await?;
        let pass_reply = match &self.pass {
            Some(pass) => Some(
                pass.check(&mut client)
                    .await?
                    .ok_or(RelayError::WrongPass)?,
            ),
            None => None,
        };
        let (server, response) = match timeout(CONNECT_TIMEOUT, self.handshake(&request)).await {
            Ok(Ok(opened)) => opened,
            Ok(Err(failure)) => {
                // Record the failure before the client's connection is closed, so that it is
                // available to explain the client's error.
                self.record_failure(&failure);
                return Ok(());
            }
            Err(_) => return Ok(()),
        };

        self.state
            .connect_failures
            .lock()
            .remove(&self.server.to_string());
        *self.state.server.lock() = Some(self.server.clone());
        write_frame(&mut client, &response).await?;
        if let Some(reply) = pass_reply {
            write_frame(&mut client, &reply).await?;
        }
        self.forward(client, server).await
    }

    fn record_failure(&self, failure: &ConnectFailure) {
        self.state.connect_failures.lock().insert(
            self.server.to_string(),
            (failure.cause(), failure.to_string()),
        );
    }

    fn endpoint(&self) -> Endpoint {
        Endpoint {
            server: self.server.clone(),
            dialer: self.dialer.clone(),
        }
    }

    async fn forward(&self, client: TcpStream, server: Stream) -> Result<(), RelayError> {
        let (from_client, mut to_client) = client.into_split();
        let (mut from_server, mut to_server) = tokio::io::split(server);
        let reads = PendingReads::default();
        let unanswered = watch::Sender::new(0);
        let requests = forward_requests(from_client, &mut to_server, &reads, &unanswered);
        let replies = self.forward_replies(&mut from_server, &mut to_client, &reads, &unanswered);
        let mut replies = Box::pin(replies);

        let end = tokio::select! {
            end = requests => end?,
            ended = &mut replies => return ended,
        };
        match end {
            RequestsEnd::ClientClosed => timeout(DRAIN_TIMEOUT, replies).await.unwrap_or(Ok(())),
            RequestsEnd::ProcessExits => {
                drop(replies);
                Ok(close_session(&mut from_server, &mut to_server).await?)
            }
        }
    }

    /// On a busy ensemble, leaves the next events in the socket for a moment, so that they are
    /// forwarded as a bunch. The wait ends early if the client expects a reply.
    async fn collect_events(
        &self,
        server: &mut BufReader<impl AsyncRead + Unpin>,
        unanswered: &watch::Sender<u64>,
    ) -> io::Result<()> {
        let events = self.state.backlog.total();
        let until = self.state.pace.lock().collect_until(events, Instant::now());
        let Some(until) = until else {
            return Ok(());
        };
        if server.fill_buf().now_or_never().transpose()?.is_some() {
            return Ok(());
        }

        let mut unanswered = unanswered.subscribe();
        let request = unanswered.wait_for(|count| *count > 0);
        timeout_at(until.into(), request).await.ok();
        Ok(())
    }

    /// Forwards replies and events to the client, and enforces the limits on them. `unanswered`
    /// counts the requests that have no reply yet.
    ///
    /// Each message begins with its length, its xid and a zxid. These are read first, because they
    /// tell an event from a reply. An event of the recursive watch waits until the client's queue
    /// has room. A reply updates the last zxid, and has its `null` data marked if it answers a
    /// read.
    async fn forward_replies(
        &self,
        server: &mut (impl AsyncRead + Unpin),
        client: &mut (impl AsyncWrite + Unpin),
        reads: &PendingReads,
        unanswered: &watch::Sender<u64>,
    ) -> Result<(), RelayError> {
        let mut server = BufReader::with_capacity(BUFFER_BYTES, server);
        let mut client = BufWriter::with_capacity(BUFFER_BYTES, client);
        loop {
            // Flush before waiting for more.
            if server.buffer().len() < 4 + HEADER_BYTES {
                client.flush().await?;
                self.collect_events(&mut server, unanswered).await?;
            }

            let mut length_prefix = [0; 4];
            match server.read_exact(&mut length_prefix).await {
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
                Err(error) => return Err(error.into()),
            }

            let announced = i32::from_be_bytes(length_prefix);
            let length = usize::try_from(announced)
                .ok()
                .filter(|length| *length >= HEADER_BYTES);
            let length = length.ok_or(RelayError::InvalidReplyLength(announced))?;
            let mut xid = [0; 4];
            let mut zxid = [0; 8];
            server.read_exact(&mut xid).await?;
            server.read_exact(&mut zxid).await?;

            let read = reads.take(i32::from_be_bytes(xid));
            let is_too_long = length > self.max_reply_bytes;
            if is_too_long && read.is_none() {
                return Err(RelayError::InvalidReplyLength(announced));
            }

            // In an event, the header is followed by an error code and the event type.
            let mut event_start = [0; 8];
            let event_start = if xid == EVENT_XID {
                &mut event_start[..]
            } else {
                &mut []
            };

            if xid == EVENT_XID {
                if !(HEADER_BYTES + event_start.len()..=MAX_EVENT_BYTES).contains(&length) {
                    return Err(RelayError::InvalidReplyLength(announced));
                }

                server.read_exact(event_start).await?;
                if self.state.has_recursive_watch.load(Ordering::Relaxed)
                    && !event_start.ends_with(&CHILDREN_CHANGED)
                {
                    if !self.state.backlog.pending.lock().has_room() {
                        client.flush().await?;
                    }
                    let last_zxid = Zxid(self.state.last_zxid.load(Ordering::Relaxed));
                    self.state.backlog.reserve(length, last_zxid).await?;
                }
            } else {
                self.state
                    .record_reply(i32::from_be_bytes(xid), i64::from_be_bytes(zxid));
                unanswered.send_modify(|count| *count = count.saturating_sub(1));
            }

            let rest = (length - HEADER_BYTES - event_start.len()) as u64;
            let mut body = (&mut server).take(rest);
            if is_too_long {
                copy_buf(&mut body, &mut sink()).await?;
                let code = Error::REPLY_TOO_LONG_CODE.to_be_bytes();
                write_frame(&mut client, &[&xid[..], &zxid, &code].concat()).await?;
                continue;
            }

            client.write_all(&length_prefix).await?;
            client.write_all(&xid).await?;
            client.write_all(&zxid).await?;
            client.write_all(event_start).await?;

            let copied = match read {
                Some(operation @ (GET_DATA | MULTI_READ)) => {
                    forward_data(operation, &mut body, &mut client).await?
                }
                _ => copy_buf(&mut body, &mut client).await?,
            };
            if copied < rest {
                client.flush().await?;
                return Ok(());
            }
        }
    }
}

/// Forwards the rest of a reply that contains data, and returns its length.
async fn forward_data(
    operation: i32,
    body: &mut Take<impl AsyncRead + Unpin>,
    client: &mut (impl AsyncWrite + Unpin),
) -> io::Result<u64> {
    // Limit the initial allocation, because the announced length cannot be trusted.
    let mut reply = Vec::with_capacity((body.limit() as usize).min(16 * BUFFER_BYTES));
    body.read_to_end(&mut reply).await?;

    mark_null_data(operation, &mut reply);
    client.write_all(&reply).await?;
    Ok(reply.len() as u64)
}

/// Reads a message that is preceded by its length. Fails with `InvalidData` if it is longer than
/// `max_bytes`.
async fn read_frame(
    stream: &mut (impl AsyncRead + Unpin),
    max_bytes: usize,
) -> io::Result<Vec<u8>> {
    let length = stream.read_u32().await? as usize;
    if length > max_bytes {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "the message is too long",
        ));
    }

    let mut frame = vec![0; length];
    stream.read_exact(&mut frame).await?;
    Ok(frame)
}

async fn write_frame(stream: &mut (impl AsyncWrite + Unpin), frame: &[u8]) -> io::Result<()> {
    stream.write_all(&with_length(frame)).await?;
    stream.flush().await
}

fn with_length(bytes: &[u8]) -> Vec<u8> {
    let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    [&length.to_be_bytes(), bytes].concat()
}

/// Counts the forwarded events that are still in the client's queue.
#[derive(Debug, Default)]
pub(super) struct EventBacklog {
    pending: Mutex<PendingEvents>,
    released: Notify,
}

#[derive(Debug, Default)]
struct PendingEvents {
    /// The length of each event, and the zxid of the last reply before it.
    events: VecDeque<(usize, Zxid)>,
    bytes: usize,
    /// The number of all events so far, including those that have left the queue.
    total: u64,
}

impl PendingEvents {
    fn has_room(&self) -> bool {
        self.events.len() < EventBacklog::MAX_EVENTS && self.bytes < EventBacklog::MAX_BYTES
    }
}

impl EventBacklog {
    const MAX_EVENTS: usize = 50_000;
    const MAX_BYTES: usize = 16 * 1024 * 1024;
    const TIMEOUT: Duration = Duration::from_millis(if cfg!(test) { 500 } else { 10_000 });

    /// Waits until there is room for an event, and counts it.
    async fn reserve(&self, length: usize, last_zxid: Zxid) -> Result<(), RelayError> {
        let reservation = async {
            loop {
                let released = self.released.notified();
                {
                    let mut pending = self.pending.lock();
                    if pending.has_room() {
                        pending.events.push_back((length, last_zxid));
                        pending.bytes += length;
                        pending.total += 1;
                        return;
                    }
                }
                released.await;
            }
        };
        timeout(Self::TIMEOUT, reservation)
            .await
            .map_err(|_| RelayError::TooManyEvents)
    }

    pub(super) fn total(&self) -> u64 {
        self.pending.lock().total
    }

    /// Removes the oldest event. Returns the zxid of the last reply before it.
    pub(super) fn release(&self) -> Zxid {
        let mut pending = self.pending.lock();
        let (length, last_zxid) = pending.events.pop_front().unwrap_or_default();
        pending.bytes -= length;
        drop(pending);
        // A session has only one connection at a time, so only one task waits.
        self.released.notify_one();
        last_zxid
    }
}

#[cfg(test)]
mod tests;
