//! Gives the clients several source addresses, so that ZooKeeper sees several hosts.
//!
//! Neither client library can choose its source address. So each host is a relay that connects to
//! ZooKeeper from a loopback address of its own.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};

use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio_util::sync::CancellationToken;

const HOST_COUNT: u8 = 5;

/// Returns the connect string of each host. The relays accept connections until `stop` is
/// cancelled.
///
/// There is only one host if ZooKeeper is on another machine, or if the system has only one
/// loopback address, as macOS does.
pub(crate) async fn start(connect: &str, stop: &CancellationToken) -> Vec<String> {
    let sources = (1..=HOST_COUNT).map(|number| Ipv4Addr::new(127, 0, 0, 10 + number));

    let mut hosts = Vec::new();
    for source in sources {
        hosts.extend(start_host(source, connect, stop).await);
    }

    if hosts.is_empty() {
        hosts.push(connect.to_owned());
    }
    hosts
}

async fn start_host(source: Ipv4Addr, connect: &str, stop: &CancellationToken) -> Option<String> {
    let parse = |server: &str| {
        let server: SocketAddrV4 = server.parse().ok()?;
        server.ip().is_loopback().then_some(server)
    };
    let servers: Vec<SocketAddrV4> = connect.split(',').map(parse).collect::<Option<_>>()?;
    bind(source).ok()?;

    let mut relays = Vec::new();
    for server in servers {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.ok()?;
        relays.push(listener.local_addr().ok()?.to_string());

        let accepting = accept(listener, source, server);
        tokio::spawn(stop.clone().run_until_cancelled_owned(accepting));
    }

    Some(relays.join(","))
}

fn bind(source: Ipv4Addr) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::from((source, 0)))?;
    Ok(socket)
}

async fn accept(listener: TcpListener, source: Ipv4Addr, server: SocketAddrV4) {
    loop {
        match listener.accept().await {
            // A connection outlives the listener, because its client still has to close its
            // session.
            Ok((client, _)) => drop(tokio::spawn(relay(client, source, server))),
            Err(_) => tokio::time::sleep(std::time::Duration::from_secs(1)).await,
        }
    }
}

async fn relay(mut client: TcpStream, source: Ipv4Addr, server: SocketAddrV4) -> io::Result<()> {
    let mut server = bind(source)?.connect(server.into()).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;

    tokio::io::copy_bidirectional(&mut client, &mut server).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    #[cfg(target_os = "linux")]
    async fn server_sees_an_address_for_each_host() {
        let server = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let connect = server.local_addr().unwrap().to_string();

        let mut sources = std::collections::BTreeSet::new();
        for host in start(&connect, &CancellationToken::new()).await {
            let _client = TcpStream::connect(host).await.unwrap();
            sources.insert(server.accept().await.unwrap().1.ip());
        }
        assert_eq!(sources.len(), usize::from(HOST_COUNT));
    }

    #[tokio::test]
    async fn remote_zookeeper_is_reached_directly() {
        for connect in ["zk1:2181", "127.0.0.1:2181,10.1.2.3:2181"] {
            assert_eq!(start(connect, &CancellationToken::new()).await, [connect]);
        }
    }

    #[tokio::test]
    async fn address_that_cannot_be_bound_is_no_host() {
        let foreign = Ipv4Addr::new(192, 0, 2, 1);
        let host = start_host(foreign, "127.0.0.1:2181", &CancellationToken::new()).await;
        assert_eq!(host, None);
    }
}
