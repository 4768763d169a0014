//! A private ensemble of three servers. The servers share one IP address, because some systems have
//! only one loopback address.

use crate::zookeeper::{Error, Options, Port, PrivateZooKeeper};

const HEAP_MIB: u32 = 128;

/// Three running ZooKeeper servers. Dropping this value kills the servers and removes their data.
#[derive(Debug)]
pub struct PrivateEnsemble {
    servers: [PrivateZooKeeper; 3],
    /// A server opens its quorum port only when it becomes the leader, so the ports stay reserved.
    _ports: [ServerPorts; 3],
}

#[derive(Debug)]
struct ServerPorts {
    id: u8,
    client: Port,
    quorum: Port,
    election: Port,
}

impl PrivateEnsemble {
    /// Starts the servers in parallel, and waits until all of them serve requests.
    ///
    /// # Errors
    /// Fails in the same cases as [`PrivateZooKeeper::start`].
    pub async fn start(options: Options) -> Result<Self, Error> {
        let address = options.address;
        let reserve = |id| {
            Ok::<_, Error>(ServerPorts {
                id,
                client: Port::given_or_free(None, address)?,
                quorum: Port::given_or_free(None, address)?,
                election: Port::given_or_free(None, address)?,
            })
        };
        let ports = [reserve(1)?, reserve(2)?, reserve(3)?];

        let mut extra = options.extra.clone();
        extra.extend(ports.iter().map(|server| {
            format!(
                "server.{}={address}:{}:{};{address}:{}",
                server.id, server.quorum.number, server.election.number, server.client.number
            )
        }));

        let [first, second, third] = ports.each_ref().map(|server| {
            PrivateZooKeeper::start(Options {
                port: Some(server.client.number),
                my_id: Some(server.id),
                heap_mib: HEAP_MIB,
                extra: extra.clone(),
                ..options.clone()
            })
        });

        Ok(Self {
            servers: tokio::try_join!(first, second, third)?.into(),
            _ports: ports,
        })
    }

    /// The connect string with all servers.
    pub fn connect(&self) -> String {
        self.servers
            .each_ref()
            .map(PrivateZooKeeper::connect)
            .join(",")
    }
}
