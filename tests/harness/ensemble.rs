//! Three ZooKeeper servers that form an ensemble, and the faults that happen to one.

use std::net::IpAddr;
use std::time::Duration;

use futures::future::join_all;

use crate::eventually;
use crate::proxy::Proxy;
use crate::requirements::require;
use crate::service::unused_port;
use crate::tls_server::CertificateAuthority;
use crate::zookeeper::{self, Options, PrivateZooKeeper};

const SIZE: usize = 3;
const ELECTION_TIMEOUT: Duration = Duration::from_secs(60);

/// An ensemble of three servers. The server with index N has the id N + 1 and the address
/// 127.0.0.(N + 1). As in production, all servers have the same client port and the same
/// AdminServer port.
#[derive(Debug)]
pub struct Ensemble {
    pub servers: Vec<PrivateZooKeeper>,
    links: Vec<Link>,
    authority: CertificateAuthority,
    secure_port: Option<u16>,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Topology {
    /// The servers reach each other through proxies, which [`Ensemble::cut_off`] needs. The proxies
    /// run in the test's runtime, so the test must not block it.
    pub proxied: bool,
    /// The `server.N` lines, and therefore `/zookeeper/config`, contain the client ports. Needs
    /// ZooKeeper 3.5.
    pub lists_client_ports: bool,
    /// The servers also have a `secureClientPort` that requires a client certificate, and their
    /// AdminServers have only HTTPS. A console with [`Ensemble::secure_connect`] uses only TLS. The
    /// plain port stays for the test's own clients.
    pub tls: bool,
}

/// The network link from one server to the quorum port or the election port of another.
#[derive(Debug)]
struct Link {
    ends: [usize; 2],
    proxy: Proxy,
}

impl Ensemble {
    /// Options for a small server.
    pub fn options() -> Options {
        Options {
            heap_mib: 128,
            ..zookeeper::options()
        }
    }

    /// Waits until all servers serve.
    pub async fn start(options: Options) -> Self {
        Self::start_with(options, Topology::default()).await
    }

    pub async fn start_with(options: Options, topology: Topology) -> Self {
        let client_port = unused_port();
        let admin_port = unused_port();
        // These are the quorum port and the election port.
        let peer_ports = [unused_port(), unused_port()];
        let authority = CertificateAuthority::generate();
        let secure_port = topology.tls.then(unused_port);

        let mut links = Vec::new();
        let mut starts = Vec::new();
        for from in 0..SIZE {
            let mut extra = options.extra.clone();
            if let Some(port) = secure_port {
                extra.extend(authority.server_settings(&host(from).to_string()));
                extra.extend([
                    format!("secureClientPort={port}"),
                    format!("secureClientPortAddress={}", host(from)),
                    "admin.forceHttps=true".to_owned(),
                ]);
            }

            // Each server gets `server.N` lines of its own. With proxies, these lines name the
            // ports of the proxies from this server to the others, so that each link can be cut
            // separately.
            for to in 0..SIZE {
                let mut ports = peer_ports;
                if topology.proxied && from != to {
                    for port in &mut ports {
                        let proxy =
                            Proxy::start_between_servers(host(to), &format!("{}:{port}", host(to)))
                                .await;
                        *port = proxy.port();
                        links.push(Link {
                            ends: [from, to],
                            proxy,
                        });
                    }
                }

                let mut line = format!("server.{}={}:{}:{}", id(to), host(to), ports[0], ports[1]);
                if topology.lists_client_ports {
                    line += &format!(";{}:{client_port}", host(to));
                }
                extra.push(line);
            }

            starts.push(zookeeper::start(Options {
                address: host(from),
                port: Some(client_port),
                admin_port: Some(admin_port),
                my_id: Some(id(from)),
                extra,
                ..options.clone()
            }));
        }

        Self {
            servers: join_all(starts).await,
            links,
            authority,
            secure_port,
        }
    }

    /// The connect string with all servers.
    pub fn connect(&self) -> String {
        let servers: Vec<_> = self.servers.iter().map(PrivateZooKeeper::connect).collect();
        servers.join(",")
    }

    /// Like [`Self::connect`], over TLS. Needs [`Topology::tls`].
    pub fn secure_connect(&self) -> String {
        let servers: Vec<_> = (0..SIZE).map(|index| self.secure_address(index)).collect();
        servers.join(",")
    }

    /// `tcp+tls://HOST:PORT` of one server. Needs [`Topology::tls`].
    pub fn secure_address(&self, index: usize) -> String {
        let port = self.secure_port.expect("an ensemble with `Topology::tls`");
        format!("tcp+tls://{}:{port}", host(index))
    }

    /// Returns the table `[cluster.NAME]` with certificates that the servers accept. `name` is
    /// `tls` or `admin_tls`.
    pub fn tls_table(&self, name: &str) -> String {
        self.authority.console_table(name)
    }

    /// The `Mode` in the reply to `srvr`, such as `follower` or `read-only`. `None` if the server
    /// does not serve.
    pub async fn mode(&self, index: usize) -> Option<String> {
        let reply = self.servers[index].four_letter_word("srvr").await.ok()?;
        reply
            .lines()
            .find_map(|line| line.strip_prefix("Mode: "))
            .map(str::to_owned)
    }

    /// Waits until exactly one server leads, and returns its index. A paused server delays this by
    /// five seconds.
    pub async fn leader(&self) -> usize {
        eventually("one server leads", ELECTION_TIMEOUT, async || {
            match self.in_mode("leader").await[..] {
                [leader] => Ok(leader),
                ref leaders => Err(leaders.to_vec()),
            }
        })
        .await
    }

    /// Waits until two servers follow, and returns their indexes.
    pub async fn followers(&self) -> [usize; 2] {
        let followers = async || <[usize; 2]>::try_from(self.in_mode("follower").await);
        eventually("two servers follow", ELECTION_TIMEOUT, followers).await
    }

    pub fn kill(&mut self, index: usize) {
        self.servers[index].kill9();
    }

    /// Kills the server if it runs, starts it, and waits until it serves. That needs another
    /// running server.
    pub async fn restart(&mut self, index: usize) {
        require(self.servers[index].restart().await);
    }

    /// Suspends the process: its connections stay open, and nothing answers.
    pub fn pause(&self, index: usize) {
        self.servers[index].pause().expect("the server runs");
    }

    pub fn resume(&self, index: usize) {
        self.servers[index].resume().expect("the server runs");
    }

    /// Holds back the data between a follower and the other servers. Its clients still reach it,
    /// and it serves old data for `syncLimit` × `tickTime`.
    ///
    /// Votes may still pass, because a server calls back to the address in an election message. To
    /// isolate a server completely, for example to make it read-only, restart it afterwards.
    pub fn cut_off(&self, index: usize) {
        assert!(
            !self.links.is_empty(),
            "only an ensemble with `Topology::proxied` can be cut"
        );
        for link in self.links.iter().filter(|link| link.ends.contains(&index)) {
            link.proxy.stall();
        }
    }

    /// Reconnects all servers that were cut off.
    pub fn heal(&self) {
        for link in &self.links {
            link.proxy.heal();
        }
    }

    async fn in_mode(&self, mode: &str) -> Vec<usize> {
        let modes = join_all((0..SIZE).map(|index| self.mode(index))).await;
        (0..SIZE)
            .filter(|index| modes[*index].as_deref() == Some(mode))
            .collect()
    }
}

fn id(index: usize) -> u8 {
    index as u8 + 1
}

fn host(index: usize) -> IpAddr {
    IpAddr::from([127, 0, 0, id(index)])
}
