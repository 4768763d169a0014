//! Private ZooKeeper servers, and access that does not involve the console.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use zookeeper_client::{
    Acls, Client, CreateMode, CreateOptions, Error as ZooKeeperError, MultiReadResult, Stat,
};
pub use zooscope_demo::zookeeper::{Error, Options, PrivateZooKeeper};

use crate::TIMEOUT;
use crate::requirements::{installed, require, require_file, zookeeper_home};

/// The longest session timeout that a server with [`options`] grants. Clients give up their
/// connection after 2/5 of it without a reply, and a busy machine may take seconds to reply.
pub const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
pub const LONG_SESSION_TIMEOUT: Duration = Duration::from_secs(60);

/// These options create znodes with an open ACL.
pub const PERSISTENT: CreateOptions<'_> = CreateMode::Persistent.with_acls(Acls::anyone_all());
pub const PERSISTENT_SEQUENTIAL: CreateOptions<'_> =
    CreateMode::PersistentSequential.with_acls(Acls::anyone_all());
pub const EPHEMERAL: CreateOptions<'_> = CreateMode::Ephemeral.with_acls(Acls::anyone_all());
pub const EPHEMERAL_SEQUENTIAL: CreateOptions<'_> =
    CreateMode::EphemeralSequential.with_acls(Acls::anyone_all());

/// Returns server options with short ticks, so that sessions expire within seconds.
pub fn options() -> Options {
    Options {
        home: Some(zookeeper_home()),
        tick_ms: 500,
        heap_mib: 256,
        ..Options::default()
    }
}

/// [`options`] for tests that keep the machine busy. Sessions may last up to
/// [`LONG_SESSION_TIMEOUT`].
pub fn long_session_options() -> Options {
    let mut options = options();
    let millis = LONG_SESSION_TIMEOUT.as_millis();
    options.extra.push(format!("maxSessionTimeout={millis}"));
    options
}

/// [`options`] for a version in `jars/zookeeper.xml`, or for `debian` (3.8.0 in Debian 12).
/// `.ci/install servers` installs them. `ZOOKEEPER_HOME` has no effect.
pub fn version(name: &str) -> Options {
    Options {
        home: Some(installed("zookeeper").join(name)),
        ..options()
    }
}

/// Starts a server, and waits until it serves requests.
pub async fn start(mut options: Options) -> PrivateZooKeeper {
    if let Some(home) = &options.home {
        require_file(home);

        // `.ci/archive-classes` writes this class archive for the default version.
        let archive = home.join("classes.jsa");
        if archive.exists() {
            let flag = format!("-XX:SharedArchiveFile={}", archive.display());
            options.java.push(flag);
        }
    }

    require(PrivateZooKeeper::start(options).await)
}

/// Options for a server that serves reads without a quorum. ZooKeeper 3.9 then accepts only local
/// sessions.
pub fn with_read_only_mode(mut options: Options) -> Options {
    options.java.push("-Dreadonlymode.enabled=true".to_owned());
    options.extra.extend(
        [
            "localSessionsEnabled=true",
            "localSessionsUpgradingEnabled=true",
        ]
        .map(str::to_owned),
    );
    options
}

pub async fn client(connect: &str) -> Client {
    open_session(connect, SESSION_TIMEOUT).await
}

/// Connects a client with a long session timeout, for large requests. The server must have
/// [`long_session_options`].
pub async fn long_session_client(connect: &str) -> Client {
    open_session(connect, LONG_SESSION_TIMEOUT).await
}

async fn open_session(connect: &str, timeout: Duration) -> Client {
    Client::connector()
        .with_session_timeout(timeout)
        .connect(connect)
        .await
        .expect("a client connects to the test's ZooKeeper")
}

/// Opens a session from another loopback address, and sends no pings in it. Returns `None` if the
/// server refuses the connection.
pub async fn silent_session(connect: &str, host: &str, timeout: Duration) -> Option<TcpStream> {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(format!("{host}:0").parse().unwrap()).unwrap();
    let mut stream = socket.connect(connect.parse().unwrap()).await.ok()?;

    // The fields of the connect request are its length, the protocol version and the last zxid
    // (together 12 bytes), the timeout, the session id, the length of the session's password, and
    // that password.
    let timeout = u32::try_from(timeout.as_millis()).unwrap().to_be_bytes();
    let request: [&[u8]; 6] = [
        &44_u32.to_be_bytes(),
        &[0; 12],
        &timeout,
        &[0; 8],
        &16_u32.to_be_bytes(),
        &[0; 16],
    ];
    stream.write_all(&request.concat()).await.ok()?;
    stream.read_u32().await.ok().map(|_| stream)
}

/// Returns the session id of a client, formatted as the console shows it.
pub fn session_id(client: &Client) -> String {
    format!("0x{:016x}", client.session_id().0)
}

/// Creates a persistent znode and its parents, or replaces its data.
pub async fn put(client: &Client, path: &str, data: &[u8]) {
    if let Some((parent, _)) = path.rsplit_once('/')
        && !parent.is_empty()
    {
        client
            .mkdir(parent, &PERSISTENT)
            .await
            .expect("the parents are created");
    }

    match client.create(path, data, &PERSISTENT).await {
        Ok(_) => {}
        Err(ZooKeeperError::NodeExists) => {
            client
                .set_data(path, data, None)
                .await
                .expect("the data is replaced");
        }
        Err(error) => panic!("{path}: {error}"),
    }
}

/// Creates a sequential znode, and returns its path.
pub async fn create_sequential(
    client: &Client,
    options: &CreateOptions<'_>,
    prefix: &str,
    data: &[u8],
) -> String {
    let created = client.create(prefix, data, options).await;
    let (_, sequence) = created.unwrap_or_else(|error| panic!("{prefix}: {error}"));
    format!("{prefix}{sequence}")
}

/// The name of a contender of kazoo's `Lock`.
pub fn kazoo_contender(number: usize) -> String {
    format!("{number:032x}__lock__{number:010}")
}

/// Creates persistent znodes named `PREFIXnnnnnn` in batches.
pub async fn create_children(
    client: &Client,
    directory: &str,
    prefix: &str,
    count: usize,
    data: &[u8],
) {
    const BATCH_SIZE: usize = 1_000;

    client
        .mkdir(directory, &PERSISTENT)
        .await
        .expect("the directory is created");

    let batches = (0..count).step_by(BATCH_SIZE).map(|start| async move {
        let mut writer = client.new_multi_writer();
        for number in start..count.min(start + BATCH_SIZE) {
            let path = format!("{directory}/{prefix}{number:06}");
            writer
                .add_create(&path, data, &PERSISTENT)
                .expect("a valid path");
        }
        writer.commit().await.expect("a batch of znodes is created");
    });

    stream::iter(batches)
        .buffer_unordered(4)
        .collect::<Vec<()>>()
        .await;
}

/// Waits until a directory has `count` children, and returns their names, sorted.
pub async fn wait_for_children(client: &Client, directory: &str, count: usize) -> Vec<String> {
    crate::eventually(
        &format!("{directory} has {count} children"),
        TIMEOUT,
        async || match client.list_children(directory).await {
            Ok(mut children) if children.len() == count => {
                children.sort();
                Ok(children)
            }
            // The server deletes empty containers once a minute.
            Err(zookeeper_client::Error::NoNode) if count == 0 => Ok(Vec::new()),
            other => Err(other),
        },
    )
    .await
}

#[derive(Debug, Clone, PartialEq)]
pub struct WalkedZnode {
    pub stat: Stat,
    pub data: Vec<u8>,
}

/// Reads a tree level by level. Skips `/zookeeper`, and znodes that are deleted meanwhile.
pub async fn walk(client: &Client, root: &str) -> BTreeMap<String, WalkedZnode> {
    const BATCH_SIZE: usize = 500;

    let mut znodes = BTreeMap::new();
    let mut level = vec![root.to_owned()];
    while !level.is_empty() {
        let mut next = Vec::new();
        for paths in level.chunks(BATCH_SIZE) {
            let mut reader = client.new_multi_reader();
            for path in paths {
                reader.add_get_data(path).expect("a valid path");
                reader.add_get_children(path).expect("a valid path");
            }

            let results = reader.commit().await.expect("a batch is read");
            for (path, pair) in paths.iter().zip(results.chunks(2)) {
                if let [
                    MultiReadResult::Data { data, stat },
                    MultiReadResult::Children { children },
                ] = pair
                {
                    znodes.insert(
                        path.clone(),
                        WalkedZnode {
                            stat: *stat,
                            data: data.clone(),
                        },
                    );

                    let parent = path.trim_end_matches('/');
                    let children = children.iter().map(|child| format!("{parent}/{child}"));
                    next.extend(children.filter(|child| child != "/zookeeper"));
                }
            }
        }

        level = next;
    }

    znodes
}

/// A server with the default whitelist, and a znode that only a digest user may read.
#[derive(Debug)]
pub struct ProtectedZooKeeper {
    pub server: PrivateZooKeeper,
    /// The server's address, with the host `127.2`. The resolver expands this short form to
    /// 127.0.0.2, but to the console it looks like the name of another machine.
    pub address: String,
}

impl ProtectedZooKeeper {
    pub const USER: &str = "shop";
    pub const PASSWORD: &str = "digest-canary-52c1";
    pub const ZNODE: &str = "/shop/settings";
    pub const DATA: &str = "only for the shop";

    pub async fn start() -> Self {
        let server = start(Options {
            address: [127, 0, 0, 2].into(),
            extra: vec!["4lw.commands.whitelist=srvr".to_owned()],
            ..options()
        })
        .await;

        let owner = client(&server.connect()).await;
        let login = format!("{}:{}", Self::USER, Self::PASSWORD);
        owner
            .auth("digest", login.as_bytes())
            .await
            .expect("the login");

        let private = CreateMode::Persistent.with_acls(Acls::creator_all());
        for path in ["/shop", Self::ZNODE] {
            owner
                .create(path, Self::DATA.as_bytes(), &private)
                .await
                .expect("a znode");
        }

        let address = format!("127.2:{}", server.port());
        Self { server, address }
    }
}
