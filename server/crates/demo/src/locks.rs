//! Locks and an election with the lock of `zookeeper-client`, in each of its naming schemes.

use std::time::{Duration, Instant};

use zookeeper_client::{Acls, CreateMode, Error, LockOptions, LockPrefix};

use crate::client::{Client, Clients};
use crate::fault::Fault;

/// Its holder hangs until it is released by force.
const STUCK_LOCK: &str = "/app/locks/billing";
/// The short holds before the hang show the console that this is a lock, not an election, and how long a hold usually is.
const HEALTHY_START: Duration = Duration::from_secs(5);

/// How the clients name their znodes.
#[derive(Debug, Clone, Copy)]
enum NodeNames {
    /// `_c_<uuid>-`, this prefix and the number, as in Curator.
    Curator(&'static str),
    /// This prefix and the number.
    Shared(&'static str),
    /// The client's name, `-`, this prefix and the number.
    Custom(&'static str),
}

/// The loop that each client runs on its lock.
#[derive(Debug, Clone, Copy)]
struct Turns {
    path: &'static str,
    names: NodeNames,
    hold: Duration,
    /// The time between releasing and queueing again.
    pause: Duration,
}

pub(crate) fn start(clients: &Clients) {
    const CURATOR: NodeNames = NodeNames::Curator("lock-");
    const LATCH: NodeNames = NodeNames::Curator("latch-");

    let minutes = |minutes: u64| Duration::from_secs(60 * minutes);
    let millis = Duration::from_millis;
    let groups = [
        (
            "billing-worker",
            20,
            STUCK_LOCK,
            CURATOR,
            millis(300),
            millis(15_000),
        ),
        (
            "indexer",
            4,
            "/app/locks/index",
            CURATOR,
            millis(900),
            millis(300),
        ),
        (
            "reporter",
            3,
            "/app/locks/report",
            NodeNames::Shared("lock-"),
            millis(8_000),
            millis(500),
        ),
        (
            "ledger",
            4,
            "/app/locks/ledger",
            NodeNames::Custom("lock-"),
            millis(2_500),
            millis(500),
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
        let hang = (path == STUCK_LOCK).then(|| Fault::due_at(Instant::now() + HEALTHY_START));
        for number in 1..=count {
            let turns = Turns {
                path,
                names,
                hold,
                pause,
            };
            let hang = hang.clone();
            clients.spawn(format!("{name}-{number:02}"), move |client| {
                take_turns(client, turns, hang.clone())
            });
        }
    }
}

async fn take_turns(client: Client, turns: Turns, hang: Option<Fault>) -> Result<(), Error> {
    // Created here, so that the directory remains while the lock is idle.
    client.create_directory(turns.path).await?;
    loop {
        take_turn(&client, turns, hang.as_ref()).await?;
        tokio::time::sleep(turns.pause).await;
    }
}

async fn take_turn(client: &Client, turns: Turns, hang: Option<&Fault>) -> Result<(), Error> {
    let Turns {
        path, names, hold, ..
    } = turns;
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
        .with_ancestor_options(CreateMode::Persistent.with_acls(Acls::anyone_all()))?;
    client.log_lock("waits", path, None);

    let lock = client
        .zookeeper
        .lock(prefix, client.name.as_bytes(), options)
        .await?;
    let node = lock.lock_path().to_owned();
    client.log_lock("acquired", path, Some(&node));
    match hang.and_then(|hang| hang.begin(Instant::now())) {
        Some(_hang) => wait_for_forced_release(client, &node).await?,
        None => tokio::time::sleep(hold).await,
    }

    // The library does not watch its own znode, which may have been released by force.
    if client.zookeeper.check_stat(&node).await?.is_none() {
        client.log_lock("lost", path, Some(&node));
        return Ok(());
    }

    drop(lock);
    client.log_lock("released", path, Some(&node));
    Ok(())
}

/// Polls, because a holder that watches its own znode would look as if it could be asked to release.
async fn wait_for_forced_release(client: &Client, node: &str) -> Result<(), Error> {
    while client.zookeeper.check_stat(node).await?.is_some() {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }

    Ok(())
}
