//! Accepts connections, and limits the resources that clients use before they send a request.
//!
//! It speaks HTTP/1.1 only: HTTP/2 would save little here, and has more ways to exhaust the server.

use std::io::Write as _;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::ConnectInfo;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use ipnet::IpNet;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::ServiceExt as _;
use zooscope_host::process::raise_file_limit;
use zooscope_host::socket_owner::{PeerUser, peer_user};
use zooscope_host::tcp::limit_stalls;

use super::certificate::ServedCertificate;
use crate::access::settings::{client_network, contains_address};
use crate::config::Config;
use crate::quota::{Permit, Quota};

/// The timeout for the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The size limit for the head of a request. It leaves room for a URL with three percent-encoded
/// paths of 4 KiB, a referrer with one such path, and cookies.
const MAX_HEADER_BYTES: usize = 64 * 1024;
const MAX_HEADERS: usize = 100;
/// The kernel closes a connection whose client receives nothing for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(15);
/// The limit for unsent data in the kernel's buffer.
const MAX_UNSENT_BYTES: u32 = 128 * 1024;
const TOO_MANY_CONNECTIONS: &[u8] =
    b"HTTP/1.1 503 Service Unavailable\r\nRetry-After: 5\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
/// The pause after a failed `accept`, which keeps failing while the process has no free file
/// descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(200);

/// How long a connection may take to send the headers of a request.
///
/// A load balancer answers 502 if the console closes an idle connection just as it sends a request,
/// so these timeouts must exceed its own.
#[derive(Debug, Clone, Copy)]
struct RequestTimeouts {
    first: Duration,
    /// The timeout for each later request, counted from the previous response.
    next: Duration,
}

impl RequestTimeouts {
    /// AWS's load balancer keeps idle connections for 60 seconds.
    const CLIENT: Self = Self {
        first: Duration::from_secs(10),
        next: Duration::from_secs(75),
    };
    /// Google's load balancer keeps idle connections for 600 seconds, and some open connections
    /// before they need them.
    const TRUSTED_PROXY: Self = Self {
        first: Duration::from_secs(620),
        next: Duration::from_secs(620),
    };
}

/// The client of a connection. Handlers can extract it from each request as `ConnectInfo`.
#[derive(Debug, Clone)]
pub struct Peer {
    pub(super) address: SocketAddr,
    local: Option<SocketAddr>,
    /// Whether the client runs as the console's own user. This is looked up at most once for each
    /// connection.
    is_own_user: Arc<OnceCell<bool>>,
}

impl Peer {
    /// Returns the peer for requests that this process passes directly to the router, without a
    /// connection.
    pub fn in_process() -> Self {
        Self {
            address: SocketAddr::from(([127, 0, 0, 1], 0)),
            local: None,
            is_own_user: Arc::new(true.into()),
        }
    }

    /// Whether the client runs as the same operating system user as the console. Returns false if
    /// that cannot be determined.
    pub(super) async fn is_own_user(&self) -> bool {
        let (address, local) = (self.address, self.local);
        let look_up =
            move || local.is_some_and(|local| peer_user(address, local) == PeerUser::Same);

        let init = async || tokio::task::spawn_blocking(look_up).await.unwrap_or(false);
        *self.is_own_user.get_or_init(init).await
    }
}

/// Serves until `stop` is cancelled, then completes the running requests.
pub async fn serve(
    listener: TcpListener,
    tls: Option<ServedCertificate>,
    router: Router,
    limits: ConnectionLimits,
    stop: CancellationToken,
) {
    let tasks = TaskTracker::new();

    // Each connection needs a file descriptor.
    raise_file_limit();

    if let Err(error) = limit_stalls(&listener, STALL_TIMEOUT, MAX_UNSENT_BYTES) {
        tracing::warn!(%error, "cannot set a timeout for clients that stop reading");
    }

    while let Some(accepted) = stop.run_until_cancelled(listener.accept()).await {
        let Ok((stream, peer)) = accepted else {
            tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            continue;
        };
        let Some(permit) = limits.admit(peer.ip()) else {
            // Refuse the connection without waiting for the client. This uses the standard
            // library's socket, because Tokio would not write until it has polled the new socket.
            if tls.is_none()
                && let Ok(mut socket) = stream.into_std()
            {
                socket.write_all(TOO_MANY_CONNECTIONS).ok();
            }
            continue;
        };

        let timeouts = limits.timeouts(peer.ip());
        let tls = tls.clone();
        let router = router.clone();
        let stop = stop.clone();
        tasks.spawn(async move {
            let _permit = permit;
            stream.set_nodelay(true).ok();
            let peer = Peer {
                address: peer,
                local: stream.local_addr().ok(),
                is_own_user: Arc::default(),
            };

            match tls {
                None => serve_connection(stream, peer, timeouts, router, stop).await,
                Some(tls) => {
                    let handshake = tls.acceptor().await.accept(stream);
                    if let Ok(Ok(stream)) = tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await
                    {
                        serve_connection(stream, peer, timeouts, router, stop).await;
                    }
                }
            }
        });
    }
    tasks.close();

    tasks.wait().await;
}

async fn serve_connection(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    peer: Peer,
    timeouts: RequestTimeouts,
    router: Router,
    stop: CancellationToken,
) {
    // hyper has only one timeout for all requests, so the first request gets a timer of its own.
    let first_request = CancellationToken::new();
    let first_timeout = first_request
        .clone()
        .run_until_cancelled_owned(tokio::time::sleep(timeouts.first));

    let service = service_fn(move |request: hyper::Request<Incoming>| {
        first_request.cancel();
        let mut request = request.map(axum::body::Body::new);
        request.extensions_mut().insert(ConnectInfo(peer.clone()));
        router.clone().oneshot(request)
    });

    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(timeouts.next)
        .max_buf_size(MAX_HEADER_BYTES)
        .max_headers(MAX_HEADERS)
        .serve_connection(TokioIo::new(stream), service)
        .with_upgrades();
    let mut connection = std::pin::pin!(connection);

    // Errors of the connection are ignored, because they affect only this client.
    tokio::select! {
        _ = connection.as_mut() => {}
        Some(()) = first_timeout => {}
        () = stop.cancelled() => {
            connection.as_mut().graceful_shutdown();
            connection.await.ok();
        }
    }
}

/// Limits open connections, in total and per client address.
#[derive(Debug)]
pub struct ConnectionLimits {
    total: Arc<Semaphore>,
    by_address: Quota<IpAddr>,
    per_address: usize,
    trusted_proxies: Vec<IpNet>,
}

impl ConnectionLimits {
    pub fn new(config: &Config) -> Self {
        Self {
            total: Arc::new(Semaphore::new(config.limits.sockets)),
            by_address: Quota::default(),
            per_address: config.limits.sockets_per_address,
            trusted_proxies: config.listen.trusted_proxies.clone(),
        }
    }

    fn timeouts(&self, peer: IpAddr) -> RequestTimeouts {
        if contains_address(&self.trusted_proxies, peer) {
            RequestTimeouts::TRUSTED_PROXY
        } else {
            RequestTimeouts::CLIENT
        }
    }

    /// Returns a permit to hold while the connection is open, or `None` if there are too many.
    fn admit(&self, peer: IpAddr) -> Option<(OwnedSemaphorePermit, Permit<IpAddr>)> {
        let peer = peer.to_canonical();
        // Many users can share the address of a proxy or of this machine, so only the total limits
        // such an address.
        let shared = peer.is_loopback() || contains_address(&self.trusted_proxies, peer);
        let address = self
            .by_address
            .acquire((!shared).then(|| client_network(peer)), self.per_address)?;
        let total = self.total.clone().try_acquire_owned().ok()?;
        Some((total, address))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    fn limits() -> ConnectionLimits {
        ConnectionLimits {
            total: Arc::new(Semaphore::new(6)),
            by_address: Quota::default(),
            per_address: 1,
            trusted_proxies: vec!["10.0.0.1/32".parse().unwrap()],
        }
    }

    /// Sends a request after each pause, all on one connection. Returns how many were answered.
    async fn count_answers(peer: &str, pauses_seconds: &[u64]) -> usize {
        let (mut client, server) = tokio::io::duplex(4_096);
        let timeouts = limits().timeouts(peer.parse().unwrap());
        let stop = CancellationToken::new();
        tokio::spawn(serve_connection(
            server,
            Peer::in_process(),
            timeouts,
            Router::new(),
            stop,
        ));

        let mut answers = 0;
        for pause in pauses_seconds {
            tokio::time::sleep(Duration::from_secs(*pause)).await;
            client
                .write_all(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
                .await
                .ok();
            answers += usize::from(client.read(&mut [0; 4_096]).await.unwrap() > 0);
        }
        answers
    }

    #[tokio::test(start_paused = true)]
    async fn idle_connection_outlasts_that_of_a_load_balancer() {
        assert_eq!(count_answers("192.0.2.1", &[9, 61, 61, 76]).await, 3);
        assert_eq!(count_answers("192.0.2.1", &[11]).await, 0);
        assert_eq!(count_answers("10.0.0.1", &[601, 601, 621]).await, 2);
    }

    #[test]
    fn connections_are_limited_per_address() {
        let limits = limits();
        let admit = |address: &str| limits.admit(address.parse().unwrap());
        let first = admit("192.0.2.1");
        assert!(first.is_some());
        assert!(admit("192.0.2.1").is_none());
        assert!(
            admit("::ffff:192.0.2.1").is_none(),
            "the same address, seen on an IPv6 socket"
        );

        let others = ["192.0.2.2", "2001:db8::1"].map(admit);
        assert!(others.iter().all(Option::is_some));
        assert!(admit("2001:db8::ffff:1").is_none(), "the same /64");
        assert!(admit("2001:db8:0:1::1").is_some());

        drop(first);
        assert!(admit("192.0.2.1").is_some());
        let exempt = ["10.0.0.1", "10.0.0.1", "::1", "127.0.0.1"].map(admit);
        assert!(exempt.iter().all(Option::is_some));

        assert!(
            admit("127.0.0.1").is_none(),
            "the total counts for every address"
        );
    }
}
