//! A TCP proxy that simulates network failures.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::service::unused_port;

const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A running proxy. It stops on drop.
#[derive(Debug)]
pub struct Proxy {
    address: SocketAddr,
    state: Arc<State>,
    _stop: DropGuard,
}

#[derive(Debug, Default)]
struct State {
    target: String,
    /// How long the proxy keeps retrying if the target refuses the connection.
    retry_period: Duration,
    /// A counter that each cut increases. Connections that were opened with an older value are
    /// closed.
    generation: watch::Sender<u64>,
    refusing: AtomicBool,
    stalled: watch::Sender<bool>,
    latency_ms: AtomicU64,
    /// Whether to drop the next reply and close its connection.
    lose_next_reply: AtomicBool,
    connections: AtomicUsize,
    /// Bytes that are sent once to each open connection, between two replies.
    injected: watch::Sender<Vec<u8>>,
}

impl Proxy {
    /// Forwards connections to `HOST:PORT`.
    pub async fn start(target: &str) -> Self {
        Self::listen(Ipv4Addr::LOCALHOST.into(), target, Duration::ZERO).await
    }

    /// Listens on `host`, and waits for a target that does not listen yet.
    ///
    /// A follower repeats a refused connection to a new leader, but not one that is accepted and
    /// then closed. Without the wait, elections through a proxy would fail whenever the follower is
    /// faster than the leader.
    pub async fn start_between_servers(host: IpAddr, target: &str) -> Self {
        Self::listen(host, target, Duration::from_secs(4)).await
    }

    async fn listen(host: IpAddr, target: &str, retry_period: Duration) -> Self {
        // A console also tries this port on the other hosts of an ensemble, so no other test may be
        // using it on any address.
        let listener = TcpListener::bind((host, unused_port())).await;
        let listener = listener.expect("a free port");
        let address = listener.local_addr().expect("an address");
        let state = Arc::new(State {
            target: target.to_owned(),
            retry_period,
            ..State::default()
        });

        let stop = CancellationToken::new();
        let accepting = state.clone();
        let stopping = stop.clone();
        tokio::spawn(async move {
            while let Some(Ok((inbound, _))) = stopping.run_until_cancelled(listener.accept()).await
            {
                let state = accepting.clone();
                let stopping = stopping.clone();
                tokio::spawn(async move {
                    stopping
                        .run_until_cancelled(state.forward_connection(inbound))
                        .await
                });
            }
        });

        Self {
            address,
            state,
            _stop: stop.drop_guard(),
        }
    }

    pub fn connect(&self) -> String {
        self.address.to_string()
    }

    pub fn port(&self) -> u16 {
        self.address.port()
    }

    /// Closes all connections and refuses new ones.
    pub fn cut(&self) {
        self.state.refusing.store(true, Ordering::SeqCst);
        self.reset();
    }

    /// Closes all connections and accepts new ones.
    pub fn reset(&self) {
        self.state
            .generation
            .send_modify(|generation| *generation += 1);
    }

    /// Holds back all data while connections stay open.
    pub fn stall(&self) {
        self.state.stalled.send_replace(true);
    }

    /// Ends all failures, and delivers the data that was held back.
    pub fn heal(&self) {
        self.state.refusing.store(false, Ordering::SeqCst);
        self.state.latency_ms.store(0, Ordering::SeqCst);
        self.state.lose_next_reply.store(false, Ordering::SeqCst);
        self.state.stalled.send_replace(false);
    }

    /// Delays all data by `latency`, in both directions.
    pub fn delay(&self, latency: Duration) {
        let millis = u64::try_from(latency.as_millis()).unwrap_or(u64::MAX);
        self.state.latency_ms.store(millis, Ordering::SeqCst);
    }

    /// Lets the next request reach the server, but drops its reply and closes the connection.
    pub fn lose_next_reply(&self) {
        self.state.lose_next_reply.store(true, Ordering::SeqCst);
    }

    /// Sends bytes to all clients between two replies.
    pub fn inject(&self, bytes: &[u8]) {
        self.state.injected.send_replace(bytes.to_vec());
    }

    pub fn connections(&self) -> usize {
        self.state.connections.load(Ordering::SeqCst)
    }
}

impl State {
    async fn forward_connection(&self, inbound: TcpStream) {
        if self.refusing.load(Ordering::SeqCst) {
            return;
        }

        let mut generation = self.generation.subscribe();
        let Ok(outbound) = self.connect_to_target().await else {
            return;
        };

        self.connections.fetch_add(1, Ordering::SeqCst);
        // Otherwise small messages wait up to 40 ms for an acknowledgement.
        let _ = (inbound.set_nodelay(true), outbound.set_nodelay(true));
        let (from_client, to_client) = inbound.into_split();
        let (from_target, to_target) = outbound.into_split();

        tokio::select! {
            () = self.forward(from_client, to_target, false) => {}
            () = self.forward(from_target, to_client, true) => {}
            _ = generation.changed() => {}
        }
    }

    async fn connect_to_target(&self) -> std::io::Result<TcpStream> {
        let start = Instant::now();
        loop {
            match TcpStream::connect(&self.target).await {
                Err(_) if start.elapsed() < self.retry_period => {
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
                result => return result,
            }
        }
    }

    async fn forward(&self, mut from: OwnedReadHalf, mut to: OwnedWriteHalf, is_from_server: bool) {
        let mut stalled = self.stalled.subscribe();
        let mut injected = self.injected.subscribe();
        let mut buffer = vec![0; 64 * 1024];
        loop {
            let read = tokio::select! {
                read = from.read(&mut buffer) => read,
                Ok(()) = injected.changed(), if is_from_server => {
                    let bytes = injected.borrow_and_update().clone();
                    if to.write_all(&bytes).await.is_err() {
                        return;
                    }
                    continue;
                }
            };
            let Ok(length @ 1..) = read else { return };

            let latency = self.latency_ms.load(Ordering::SeqCst);
            if latency > 0 {
                tokio::time::sleep(Duration::from_millis(latency)).await;
            }
            if stalled.wait_for(|stalled| !stalled).await.is_err() {
                return;
            }
            if is_from_server && self.lose_next_reply.swap(false, Ordering::SeqCst) {
                return;
            }
            if to.write_all(&buffer[..length]).await.is_err() {
                return;
            }
        }
    }
}
