//! Opens the TCP connections of a cluster: directly, or through its SOCKS5 proxy.

mod socks;

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use zooscope_protocol::cluster::connection_test::ConnectCause;

pub use self::socks::SocksProxy;
use super::Server;
use super::server::is_link_local;

/// The timeout for a TCP connection. It is long enough to survive one lost packet, and short enough
/// to report a wrong address quickly.
const TCP_TIMEOUT: Duration = Duration::from_secs(3);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// How the connections of a cluster reach its hosts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Route {
    #[default]
    Direct,
    /// Connects directly, but refuses link-local addresses.
    Guarded,
    /// Connects through a SOCKS proxy, which also resolves the host names.
    Proxy(SocksProxy),
}

/// Why a TCP connection to a host could not be opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RouteError {
    #[error("the lookup of the host name timed out")]
    LookupTimeout,
    #[error("the host name cannot be resolved ({0})")]
    UnknownHost(io::Error),
    #[error("the address is link-local; only the configuration can name such a server")]
    LinkLocal,
    #[error("the connection was refused; check that ZooKeeper runs there")]
    Refused,
    #[error("the connection timed out; check the address and the firewall")]
    Timeout,
    #[error("the host cannot be reached ({0})")]
    Unreachable(io::Error),
    #[error("the SOCKS proxy {0} {1}")]
    Proxy(SocksProxy, socks::Failure),
}

impl RouteError {
    pub(crate) fn cause(&self) -> ConnectCause {
        match self {
            Self::LookupTimeout | Self::UnknownHost(_) => ConnectCause::UnknownHost,
            Self::LinkLocal => ConnectCause::LinkLocal,
            Self::Refused => ConnectCause::Refused,
            Self::Timeout | Self::Unreachable(_) => ConnectCause::Unreachable,
            Self::Proxy(_, failure) => failure.cause(),
        }
    }
}

impl Route {
    /// Opens a plain TCP connection, regardless of `server.tls`. Before each step, `on_step` is
    /// called with the error to report if the caller times out during that step.
    pub(super) async fn connect(
        &self,
        server: &Server,
        on_step: impl Fn(RouteError),
    ) -> Result<TcpStream, RouteError> {
        let stream = match self {
            Self::Direct | Self::Guarded => self.connect_directly(server, on_step).await?,
            Self::Proxy(proxy) => {
                let error = |failure| RouteError::Proxy(proxy.clone(), failure);
                let stream = proxy.connect(server, |failure| on_step(error(failure)));
                stream.await.map_err(error)?
            }
        };

        stream.set_nodelay(true).map_err(RouteError::Unreachable)?;
        Ok(stream)
    }

    async fn connect_directly(
        &self,
        server: &Server,
        on_step: impl Fn(RouteError),
    ) -> Result<TcpStream, RouteError> {
        on_step(RouteError::LookupTimeout);
        let addresses = lookup_host((server.host.as_str(), server.port)).await;
        let addresses: Vec<SocketAddr> = addresses.map_err(RouteError::UnknownHost)?.collect();
        if *self == Self::Guarded && addresses.iter().any(is_link_local) {
            return Err(RouteError::LinkLocal);
        }

        on_step(RouteError::Timeout);
        let stream = timeout(TCP_TIMEOUT, TcpStream::connect(addresses.as_slice())).await;
        stream
            .map_err(|_| RouteError::Timeout)?
            .map_err(|error| match error.kind() {
                io::ErrorKind::ConnectionRefused => RouteError::Refused,
                _ => RouteError::Unreachable(error),
            })
    }

    /// Returns the IP addresses of a host, or an empty set if they are unknown. SOCKS cannot look
    /// up a name, so behind a proxy this works only for `localhost` and for literal addresses.
    pub(crate) async fn resolve(&self, host: &str) -> BTreeSet<IpAddr> {
        if let Self::Proxy(_) = self {
            let address = match host {
                "localhost" => Some(Ipv4Addr::LOCALHOST.into()),
                _ => host.parse().ok(),
            };
            return address.iter().map(IpAddr::to_canonical).collect();
        }

        match timeout(LOOKUP_TIMEOUT, lookup_host((host, 0))).await {
            Ok(Ok(addresses)) => addresses
                .map(|address| address.ip().to_canonical())
                .collect(),
            _ => BTreeSet::new(),
        }
    }
}
