//! The address of one server.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::net::lookup_host;
use tokio::time::timeout;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// The client port of one server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server {
    /// The host name or IP address. An IPv6 address has no brackets.
    pub host: String,
    pub port: u16,
    pub tls: bool,
}

impl Server {
    /// The host, with brackets if it is an IPv6 address.
    pub(crate) fn bracketed(&self) -> String {
        if self.host.contains(':') {
            format!("[{}]", self.host)
        } else {
            self.host.clone()
        }
    }

    /// Creates a server without TLS at this socket address.
    pub(super) fn at(address: SocketAddr) -> Self {
        Self {
            host: address.ip().to_string(),
            port: address.port(),
            tls: false,
        }
    }

    /// Returns whether the host has a link-local address. The result is also `false` if its name
    /// cannot be resolved right now.
    pub async fn has_link_local_address(&self) -> bool {
        match timeout(LOOKUP_TIMEOUT, lookup_host((self.host.as_str(), self.port))).await {
            Ok(Ok(mut addresses)) => addresses.any(|address| is_link_local(&address)),
            _ => false,
        }
    }

    pub(crate) fn is_host_character(c: char) -> bool {
        c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_' | ':' | '%')
    }

    pub(super) fn parse(text: &str, default_port: u16) -> Result<Self, String> {
        let text = text.trim();
        let (tls, address) = match text.split_once("://") {
            Some(("tcp+tls", rest)) => (true, rest),
            Some(("tcp", rest)) => (false, rest),
            Some(_) => return Err(format!("`{text}` is not a host name")),
            None => (false, text),
        };
        let (name, port) = match address
            .strip_prefix('[')
            .and_then(|rest| rest.split_once(']'))
        {
            Some((name, "")) => (name, None),
            Some((name, port)) => (name, Some(port.strip_prefix(':').unwrap_or_default())),
            None => address
                .split_once(':')
                .map_or((address, None), |(name, port)| (name, Some(port))),
        };
        if name.is_empty() {
            return Err(format!(
                "`{text}` has no host; write HOST:PORT, such as 10.0.0.1:2181"
            ));
        }

        if !name.chars().all(Self::is_host_character) {
            return Err(format!("`{text}` is not a host name"));
        }

        match port.map_or(Ok(default_port), str::parse) {
            Ok(port @ 1..) => Ok(Self {
                host: name.to_owned(),
                port,
                tls,
            }),
            _ => Err(format!("`{text}` has no port from 1 to 65535")),
        }
    }
}

pub(super) fn is_link_local(address: &SocketAddr) -> bool {
    match address.ip().to_canonical() {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    }
}

impl fmt::Display for Server {
    /// Formats the server as `HOST:PORT`, without a prefix even if it uses TLS.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.bracketed(), self.port)
    }
}
