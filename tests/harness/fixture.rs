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
    // Dropped in this order.
    pub console: Console,
    pub zookeeper: PrivateZooKeeper,
}

/// Started when first needed. Statics are never dropped, so the processes end with the test process.
#[derive(Debug)]
pub struct SharedFixture(OnceCell<Fixture>);

impl Fixture {
    /// Waits until the mirror is live.
    pub async fn start() -> Self {
        Self::start_with(options(), "").await
    }

    /// `config` is added to the console's configuration.
    pub async fn start_with(options: Options, config: &str) -> Self {
        let zookeeper = zookeeper::start(options).await;
        let console = Console::start_with_config(&zookeeper.connect(), config).await;
        console.wait_until_live(TIMEOUT).await;
        Self { console, zookeeper }
    }

    /// The console connects through the proxy, other clients don't.
    pub async fn start_behind_proxy(config: &str) -> (Self, Proxy) {
        let zookeeper = zookeeper::start(options()).await;
        let proxy = Proxy::start(&zookeeper.connect()).await;
        let console = Console::start_with_config(&proxy.connect(), config).await;
        console.wait_until_live(TIMEOUT).await;
        (Self { console, zookeeper }, proxy)
    }

    /// The configuration consists of `top`, the [`USERS`], `tables`, and the cluster's table, which ends with `cluster`.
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

    /// With the [`USERS`], and tables such as `[[policy]]` and `[[mask]]`.
    pub async fn start_with_rules(rules: &str) -> Self {
        Self::start_with_users("", rules, "").await
    }

    /// A client that does not use the console.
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
