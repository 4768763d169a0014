//! Clients that use the lock of `zookeeper-client`: locks and an election in each of its naming
//! schemes, and a family of locks with one lock for each order.

use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};

use zookeeper_client::{Acls, CreateMode, Error, LockClient, LockOptions, LockPrefix};

use crate::client::{Client, Clients};

pub(crate) const CURATOR: NodeNames = NodeNames::Curator("lock-");

const ORDER_LOCKS: &str = "/locks";

/// How the clients name their znodes.
#[derive(Debug, Clone, Copy)]
pub(crate) enum NodeNames {
    /// The name is `_c_<uuid>-`, the given prefix and the sequence number, as in Curator.
    Curator(&'static str),
    /// The name is the given prefix and the sequence number.
    Shared(&'static str),
    /// The name is the client's name, `-`, the given prefix and the sequence number.
    Custom(&'static str),
}

/// The parameters of the loop in which each client acquires and releases its lock.
#[derive(Debug, Clone, Copy)]
struct Turns {
    path: &'static str,
    names: NodeNames,
    hold: Duration,
    /// The time between releasing and queueing again.
    pause: Duration,
}

/// A lock that a client has acquired.
#[derive(Debug)]
pub(crate) struct Hold<'a> {
    client: &'a Client,
    path: &'a str,
    lock: LockClient<'a>,
}

pub(crate) fn start(clients: &Clients) {
    start_turns(clients);

    let opened = Instant::now();
    for number in 1..=6 {
        clients.spawn(format!("order-service-{number:02}"), move |client| {
            process_orders(client, opened)
        });
    }
}

fn start_turns(clients: &Clients) {
    const LATCH: NodeNames = NodeNames::Curator("latch-");

    let minutes = |minutes: u64| Duration::from_secs(60 * minutes);
    let millis = Duration::from_millis;
    // Each group has the name and the number of its clients, followed by the fields of `Turns`: the
    // path, the naming scheme, the hold and the pause.
    let groups = [
        (
            "indexer",
            4,
            "/app/locks/index",
            CURATOR,
            millis(900),
            millis(2_200),
        ),
        (
            "reporter",
            3,
            "/app/locks/report",
            NodeNames::Shared("lock-"),
            millis(8_000),
            millis(10_000),
        ),
        (
            "ledger",
            4,
            "/app/locks/ledger",
            NodeNames::Custom("lock-"),
            millis(2_500),
            millis(5_000),
        ),
        (
            "migrator",
            1,
            "/app/locks/schema",
            CURATOR,
            minutes(30),
            millis(5_000),
        ),
        (
            "exporter",
            1,
            "/app/locks/nightly",
            CURATOR,
            millis(10_000),
            millis(50_000),
        ),
        (
            "scheduler",
            3,
            "/app/election/scheduler",
            LATCH,
            minutes(3),
            millis(2_000),
        ),
    ];

    for (name, count, path, names, hold, pause) in groups {
        let turns = Turns {
            path,
            names,
            hold,
            pause,
        };
        for number in 1..=count {
            clients.spawn(format!("{name}-{number:02}"), move |client| {
                take_turns(client, turns)
            });
        }
    }
}

async fn take_turns(client: Client, turns: Turns) -> Result<(), Error> {
    // The directory is created explicitly, so that it remains while the lock is idle.
    client.create_directory(turns.path).await?;

    loop {
        let hold = Hold::acquire(&client, turns.path, turns.names).await?;
        tokio::time::sleep(turns.hold).await;
        hold.release().await?;
        tokio::time::sleep(turns.pause).await;
    }
}

/// Repeatedly locks an order. Half of the time it picks one of the newest orders, which another
/// client may have picked too; a new order arrives each second. Otherwise it picks one old order,
/// which is the hot key of the lock family.
async fn process_orders(client: Client, opened: Instant) -> Result<(), Error> {
    const FIRST_ORDER: u64 = 48_200;
    const HOT_ORDER: u64 = 40_117;
    const OPEN_ORDERS: u32 = 3;
    /// Order numbers repeat after this many orders, which limits the number of lock directories
    /// even if ZooKeeper removes none.
    const MAX_ORDERS: u64 = 500;

    let millis = |least: u32, spread| Duration::from_millis((least + random_below(spread)).into());
    client.create_directory(ORDER_LOCKS).await?;

    loop {
        tokio::time::sleep(millis(500, 3_000)).await;

        // One order arrives each second, so the seconds since the start number the oldest order
        // that is still open.
        let oldest = opened.elapsed().as_secs();
        let order = match random_below(2) {
            0 => HOT_ORDER,
            _ => FIRST_ORDER + (oldest + u64::from(random_below(OPEN_ORDERS))) % MAX_ORDERS,
        };
        let path = format!("{ORDER_LOCKS}/order-{order}");

        let hold = Hold::acquire(&client, &path, CURATOR).await?;
        tokio::time::sleep(millis(800, 1_200)).await;
        hold.release().await?;
    }
}

/// Returns a random number below `limit`, which must not be 0.
pub(crate) fn random_below(limit: u32) -> u32 {
    RandomState::new().hash_one(()) as u32 % limit
}

impl<'a> Hold<'a> {
    /// As in Curator, a missing directory is created as a container, which ZooKeeper removes once
    /// it is empty.
    pub(crate) async fn acquire(
        client: &'a Client,
        path: &'a str,
        names: NodeNames,
    ) -> Result<Self, Error> {
        let shared;
        let prefix = match names {
            NodeNames::Curator(name) => LockPrefix::new_curator(path, name)?,
            NodeNames::Shared(prefix) => {
                shared = format!("{path}/{prefix}");
                LockPrefix::new_shared(&shared)?
            }
            NodeNames::Custom(name) => {
                LockPrefix::new_custom(format!("{path}/{}-{name}", client.name), name)?
            }
        };
        let options = LockOptions::new(Acls::anyone_all())
            .with_ancestor_options(CreateMode::Container.with_acls(Acls::anyone_all()))?;

        client.log_lock("waits", path, None);
        let lock = client
            .zookeeper
            .lock(prefix, client.name.as_bytes(), options)
            .await?;
        client.log_lock("acquired", path, Some(lock.lock_path()));

        Ok(Self { client, path, lock })
    }

    pub(crate) async fn release(self) -> Result<(), Error> {
        // An operator may have released the lock by force. The library would not notice, because it
        // does not watch its own znode.
        let event = if self.exists().await? {
            "released"
        } else {
            "lost"
        };

        let node = self.lock.lock_path().to_owned();
        drop(self.lock);
        self.client.log_lock(event, self.path, Some(&node));
        Ok(())
    }

    /// Waits until the holder's znode is deleted. It polls instead of setting a watch, because a
    /// holder that watches its own znode would look as if it could be asked to release the lock.
    pub(crate) async fn wait_for_forced_release(&self) -> Result<(), Error> {
        loop {
            // The session survives a lost connection, so the simulated hang must survive it too.
            match self.exists().await {
                Ok(true) | Err(Error::ConnectionLoss) => {}
                Ok(false) => return Ok(()),
                Err(error) => return Err(error),
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    async fn exists(&self) -> Result<bool, Error> {
        let stat = self.client.zookeeper.check_stat(self.lock.lock_path());
        Ok(stat.await?.is_some())
    }
}
