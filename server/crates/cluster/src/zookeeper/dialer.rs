//! Opens the streams to the servers of a cluster, for sessions, four-letter words and the
//! AdminServer. It adds TLS to a [`Route`].

use std::error::Error;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf, Take};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore};
use tokio_util::either::Either;
use zooscope_protocol::cluster::connection_test::ConnectCause;
use zooscope_protocol::tree::session::QueryError;

use super::route::{Route, RouteError};
use super::{ConnectOptions, Server, TlsOptions, TrafficCounter};

/// How long certificates are cached before their files are read again. Certificates can be renewed
/// while the console runs.
const CERTIFICATES_MAX_AGE: Duration = Duration::from_secs(60);

/// Opens connections to the servers of a cluster. The default dialer connects directly, and has no
/// certificates.
#[derive(Debug, Clone, Default)]
pub(crate) struct Dialer {
    route: Route,
    certificates: Option<Arc<Certificates>>,
    awaits_proxy: Arc<AtomicBool>,
    traffic: TrafficCounter,
}

/// A server's client port, together with the dialer that reaches it.
#[derive(Debug, Clone)]
pub(crate) struct Endpoint {
    pub(crate) server: Server,
    pub(crate) dialer: Dialer,
}

/// A connection to a server. With TLS, it may end without `close_notify`, which some proxies don't
/// send.
#[derive(Debug)]
pub(crate) struct Stream {
    transport: Either<TcpStream, Box<TlsStream<TcpStream>>>,
    traffic: TrafficCounter,
}

#[derive(Debug)]
struct Certificates {
    options: TlsOptions,
    /// The cached TLS configuration, and the time of the last attempt to read its files.
    loaded: Mutex<Option<(Instant, Arc<ClientConfig>)>>,
}

/// Why a connection to a server could not be opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DialError {
    #[error(transparent)]
    Route(#[from] RouteError),
    /// The console's own certificate files are unreadable or invalid.
    #[error("{0}")]
    Certificates(String),
    #[error("the server's host name cannot be part of a certificate")]
    InvalidServerName,
    #[error(
        "the server accepts the connection and does not answer; it hangs, or this is not ZooKeeper's client port"
    )]
    Silent,
    #[error("the server's certificate is not trusted ({0})")]
    UntrustedCertificate(io::Error),
    #[error(
        "the server refused the TLS connection ({0}); it may need another client certificate in [cluster.tls]"
    )]
    TlsRefused(io::Error),
    #[error("the TLS handshake failed ({0}); check that this is ZooKeeper's secureClientPort")]
    NoTls(io::Error),
    #[error("the connection was lost ({0})")]
    Lost(io::Error),
}

impl Dialer {
    /// Creates a dialer from the route and the certificates in `options`. It keeps no ZooKeeper
    /// password, and sends the client certificate only to servers whose own certificate is valid.
    pub(crate) fn new(options: &ConnectOptions) -> Self {
        let plain = Self {
            route: options.connect.route.clone(),
            traffic: options.traffic.clone(),
            ..Self::default()
        };
        plain.with_tls(options.tls.as_ref())
    }

    /// Returns a dialer with the same route, but other certificates.
    pub(crate) fn with_tls(&self, tls: Option<&TlsOptions>) -> Self {
        let certificates = tls.map(|options| Certificates {
            options: options.clone(),
            loaded: Mutex::default(),
        });

        Self {
            certificates: certificates.map(Arc::new),
            ..self.clone()
        }
    }

    pub(crate) fn route(&self) -> &Route {
        &self.route
    }

    /// Returns whether the proxy has yet to answer the newest connection attempt. In that case, a
    /// timeout says nothing about the server.
    pub(crate) fn awaits_proxy(&self) -> bool {
        self.awaits_proxy.load(Ordering::Relaxed)
    }

    /// Reads the certificates now, instead of when the first connection is opened.
    pub(super) async fn load_certificates(&self) -> Result<(), DialError> {
        match &self.certificates {
            Some(certificates) => certificates.config().await.map(drop),
            None => Ok(()),
        }
    }

    /// Opens a connection to a server. Before each step, `on_step` is called with the error to
    /// report if the caller times out during that step.
    pub(crate) async fn connect(
        &self,
        server: &Server,
        on_step: impl Fn(DialError),
    ) -> Result<Stream, DialError> {
        let config = match &self.certificates {
            _ if !server.tls => None,
            Some(certificates) => Some(certificates.config().await?),
            None => return Err(DialError::Certificates("tls.ca: is missing".to_owned())),
        };
        self.connect_with(server, config, on_step).await
    }

    /// Returns whether a server's port uses TLS. It starts a handshake that trusts no certificate,
    /// and looks at how the handshake fails.
    pub(super) async fn speaks_tls(&self, server: &Server) -> bool {
        let builder = ClientConfig::builder_with_provider(super::tls_provider().into());
        let Ok(builder) = builder.with_safe_default_protocol_versions() else {
            return false;
        };
        let config = builder
            .with_root_certificates(RootCertStore::empty())
            .with_no_client_auth();

        let handshake = self.connect_with(server, Some(Arc::new(config)), |_| {});
        matches!(
            handshake.await,
            Err(DialError::UntrustedCertificate(_) | DialError::TlsRefused(_))
        )
    }

    async fn connect_with(
        &self,
        server: &Server,
        config: Option<Arc<ClientConfig>>,
        on_step: impl Fn(DialError),
    ) -> Result<Stream, DialError> {
        let on_route_step = |error: RouteError| {
            let is_proxy = error.cause() == ConnectCause::ProxyUnreachable;
            self.awaits_proxy.store(is_proxy, Ordering::Relaxed);
            on_step(error.into());
        };
        let stream = self.route.connect(server, on_route_step).await?;

        let counted = |transport| Stream {
            transport,
            traffic: self.traffic.clone(),
        };

        on_step(DialError::Silent);
        let Some(config) = config else {
            return Ok(counted(Either::Left(stream)));
        };

        let name = ServerName::try_from(server.host.clone());
        let name = name.map_err(|_| DialError::InvalidServerName)?;
        match TlsConnector::from(config).connect(name, stream).await {
            Ok(stream) => Ok(counted(Either::Right(Box::new(stream)))),
            Err(error) => Err(match tls_error(&error) {
                Some(rustls::Error::InvalidCertificate(_)) => {
                    DialError::UntrustedCertificate(error)
                }
                Some(rustls::Error::AlertReceived(_)) => DialError::TlsRefused(error),
                _ => DialError::NoTls(error),
            }),
        }
    }
}

impl Endpoint {
    /// Returns an endpoint for another server that uses the same dialer.
    pub(crate) fn at(&self, server: Server) -> Self {
        Self {
            server,
            dialer: self.dialer.clone(),
        }
    }

    /// Sends a four-letter word. The server answers and closes the connection.
    pub(crate) async fn send_word(
        &self,
        word: &str,
        max_answer_bytes: u64,
    ) -> Result<Take<Stream>, DialError> {
        let mut stream = self.dialer.connect(&self.server, |_| {}).await?;
        stream.write_all(word.as_bytes()).await?;
        stream.flush().await?;
        Ok(stream.take(max_answer_bytes))
    }
}

impl Certificates {
    /// Returns the TLS configuration. Only the first call waits for the files. Later reloads run in
    /// the background, because a key store is slow to decrypt. If the files become invalid, the old
    /// configuration stays in use.
    async fn config(self: &Arc<Self>) -> Result<Arc<ClientConfig>, DialError> {
        let load = || {
            let certificates = self.clone();
            tokio::task::spawn_blocking(move || certificates.load())
        };

        if let Some((loaded_at, config)) = self.loaded.lock().as_mut() {
            if loaded_at.elapsed() >= CERTIFICATES_MAX_AGE {
                *loaded_at = Instant::now();
                drop(load());
            }
            return Ok(config.clone());
        }

        let loaded = load().await;
        loaded.unwrap_or_else(|error| Err(DialError::Certificates(error.to_string())))
    }

    fn load(&self) -> Result<Arc<ClientConfig>, DialError> {
        let config = self.options.client_config();
        let config =
            config.map_err(|(key, why)| DialError::Certificates(format!("tls.{key}: {why}")))?;

        *self.loaded.lock() = Some((Instant::now(), config.clone()));
        Ok(config)
    }
}

impl DialError {
    pub(super) fn cause(&self) -> ConnectCause {
        match self {
            Self::Route(error) => error.cause(),
            Self::Certificates(_) => ConnectCause::UnreadableCertificate,
            Self::InvalidServerName | Self::UntrustedCertificate(_) => {
                ConnectCause::UntrustedCertificate
            }
            Self::Silent => ConnectCause::Silent,
            Self::TlsRefused(_) => ConnectCause::ClosedAfterTls,
            Self::NoTls(_) => ConnectCause::NoTls,
            Self::Lost(_) => ConnectCause::Closed,
        }
    }

    /// Converts this error to the error of a four-letter word or an AdminServer command.
    pub(crate) fn query_error(&self) -> QueryError {
        match self {
            Self::Route(error) => match error.cause() {
                ConnectCause::ProxyUnreachable | ConnectCause::ProxyRefused => {
                    QueryError::ProxyFailed
                }
                _ => QueryError::Unreachable,
            },
            Self::Silent => QueryError::Timeout,
            // A load balancer without a server closes the connection during the handshake.
            Self::NoTls(error) | Self::Lost(error) if tls_error(error).is_none() => {
                match error.kind() {
                    io::ErrorKind::ConnectionReset
                    | io::ErrorKind::ConnectionAborted
                    | io::ErrorKind::BrokenPipe
                    | io::ErrorKind::UnexpectedEof => QueryError::Closed,
                    _ => QueryError::Unreachable,
                }
            }
            Self::Certificates(_)
            | Self::InvalidServerName
            | Self::UntrustedCertificate(_)
            | Self::TlsRefused(_)
            | Self::NoTls(_)
            | Self::Lost(_) => QueryError::TlsFailed,
        }
    }
}

/// Converts the error of a stream that is already open. It can still be a TLS error, because with
/// TLS 1.3 a server refuses the client's certificate only after the handshake.
impl From<io::Error> for DialError {
    fn from(error: io::Error) -> Self {
        match tls_error(&error) {
            Some(rustls::Error::AlertReceived(_)) => Self::TlsRefused(error),
            _ => Self::Lost(error),
        }
    }
}

/// Returns the TLS error inside an I/O error, if there is one.
pub(crate) fn tls_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    error.downcast_ref::<io::Error>()?.get_ref()?.downcast_ref()
}

impl Stream {
    /// Returns the IP address and port of the server at the other end. Returns `None` with TLS,
    /// which needs the host name, and behind a proxy.
    pub(super) fn plain_peer(&self, route: &Route) -> Option<Server> {
        match (&self.transport, route) {
            (Either::Right(_), _) | (_, Route::Proxy(_)) => None,
            (Either::Left(stream), _) => stream.peer_addr().ok().map(Server::at),
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.transport).poll_read(context, buffer);
        self.traffic.add_received(buffer.filled().len() - before);

        read.map(|result| match result {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
            result => result,
        })
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.transport).poll_write(context, bytes);
        if let Poll::Ready(Ok(count)) = written {
            self.traffic.add_sent(count);
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.transport).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.transport).poll_shutdown(context)
    }
}
