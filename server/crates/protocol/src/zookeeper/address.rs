//! Splits addresses such as `zk1:2181` and `[::1]:2181`.

use std::net::{IpAddr, SocketAddr};

/// The host and the digits of the port. `None` if the address has no port.
///
/// An IPv6 host keeps its brackets. Without brackets its last group counts as the port, which is
/// how Java wrote it before JDK 14.
pub fn split_port(address: &str) -> Option<(&str, &str)> {
    let (host, port) = address.rsplit_once(':')?;
    let is_number = !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then_some((host, port))
}

/// The address without its port, if it has one. See [`split_port`].
pub fn host_of(address: &str) -> &str {
    split_port(address).map_or(address, |(host, _)| host)
}

/// Parses `IP` or `IP:PORT`. Also returns `None` for a loopback, link-local or unspecified address
/// such as `127.0.1.1`, because such an address does not identify one machine.
pub fn routable_address(text: &str) -> Option<IpAddr> {
    let with_port = || text.parse::<SocketAddr>().ok().map(|socket| socket.ip());
    let address = text
        .parse::<IpAddr>()
        .ok()
        .or_else(with_port)?
        .to_canonical();

    let is_link_local = match address {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    };

    let is_local = is_link_local || address.is_loopback() || address.is_unspecified();
    (!is_local).then_some(address)
}

/// The [routable address](routable_address) of a connection that a server reports as `HOST:PORT`.
pub fn routable_host(connection: &str) -> Option<IpAddr> {
    routable_address(host_of(connection).trim_matches(['[', ']']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_loses_only_its_port() {
        for (address, host) in [
            ("zk1:2181", "zk1"),
            ("zk1", "zk1"),
            ("[::1]:2181", "[::1]"),
            ("[::1]", "[::1]"),
            ("[fe80::1%eth0]:2181", "[fe80::1%eth0]"),
            ("0:0:0:0:0:0:0:1:2181", "0:0:0:0:0:0:0:1"),
            ("localhost:", "localhost:"),
            ("localhost:80@other.example", "localhost:80@other.example"),
        ] {
            assert_eq!(host_of(address), host);
        }
    }
}
