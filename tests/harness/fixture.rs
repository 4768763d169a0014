//! A ZooKeeper with a console.

use tokio::sync::OnceCell;
use zookeeper_client::Client;

use crate::console::CLUSTER;
use crate::proxy::Proxy;
use crate::user::{USERS, users_config};
use crate::zookeeper::{self, Options, PrivateZooKeeper, options};
use crate::{Console, Peer, TIMEOUT};

#[derive(Debug)]
pub struct Fixture {
    // The order of the fields matters, because they are dropped in this order.
    pub console: Console,
    pub zookeeper: PrivateZooKeeper,
}

/// A fixture that several tests share, started when it is first needed. Statics are never dropped,
/// so its processes end only with the test process.
#[derive(Debug)]
pub struct SharedFixture(OnceCell<Fixture>);

impl Fixture {
    /// Starts a ZooKeeper and a console, and waits until the mirror is live.
    pub async fn start() -> Self {
        Self::start_with(options(), "").await
    }

    /// Like [`Self::start`], with options for the server, and with `config` added to the console's
    /// configuration.
    pub async fn start_with(options: Options, config: &str) -> Self {
        let zookeeper = zookeeper::start(options).await;
        let console = Console::start_with_config(&zookeeper.connect(), config).await;
        console.wait_until_live(TIMEOUT).await;
        Self { console, zookeeper }
    }

    /// Starts a fixture whose console connects to ZooKeeper through the returned proxy. Other
    /// clients connect directly.
    pub async fn start_behind_proxy(config: &str) -> (Self, Proxy) {
        let zookeeper = zookeeper::start(options()).await;
        let proxy = Proxy::start(&zookeeper.connect()).await;
        let console = Console::start_with_config(&proxy.connect(), config).await;
        console.wait_until_live(TIMEOUT).await;
        (Self { console, zookeeper }, proxy)
    }

    /// Starts a fixture with the [`USERS`]. The console's configuration consists of `top`, the
    /// users, `tables`, and the cluster's table, which ends with the lines in `cluster`.
    pub async fn start_with_users(top: &str, tables: &str, cluster: &str) -> Self {
        let zookeeper = zookeeper::start(options()).await;
        let users = users_config(&USERS);
        let connect = zookeeper.connect();
        let config = format!(
            "{top}{users}{tables}[[cluster]]\nname = '{CLUSTER}'\nzookeeper = '{connect}'\n{cluster}"
        );
        let console = Console::start_configured(&config).await;
        console.sign_in("bob").await.wait_until_live(TIMEOUT).await;
        Self { console, zookeeper }
    }

    /// Starts a fixture with the [`USERS`], and with `rules`: tables such as `[[policy]]` and
    /// `[[mask]]`.
    pub async fn start_with_rules(rules: &str) -> Self {
        Self::start_with_users("", rules, "").await
    }

    /// Returns a client that connects directly to ZooKeeper.
    pub async fn client(&self) -> Client {
        zookeeper::client(&self.zookeeper.connect()).await
    }

    pub async fn kazoo(&self) -> Peer {
        Peer::kazoo(&self.zookeeper.connect()).await
    }

    pub async fn curator(&self) -> Peer {
        Peer::curator(&self.zookeeper.connect()).await
    }
}

impl SharedFixture {
    pub const fn new() -> Self {
        Self(OnceCell::const_new())
    }

    pub async fn get(&self) -> &Fixture {
        self.0.get_or_init(Fixture::start).await
    }
}

impl Default for SharedFixture {
    fn default() -> Self {
        Self::new()
    }
}
