//! A cluster with a console, in which everything grows with one number: znodes, sessions, locks,
//! queues, items, problems, history and audit entries. `tests/bench/README.md` lists the sizes.

use std::collections::VecDeque;
use std::error::Error;
use std::fs;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};
use zookeeper_client::Client;

use super::SCAN_TIMEOUT;
use super::server::Server;
use super::session::{self, Mode, Session};
use crate::Console;
use crate::console::CLUSTER;
use crate::requirements::zookeeper_home;
use crate::scale::seeded_zookeeper;
use crate::zookeeper::PERSISTENT;

pub const ZNODES_PER_UNIT: usize = 10_000;

/// The clients' work is spread over this time at every size. A slow machine takes longer.
const WORK_TIME: Duration = Duration::from_secs(10);
/// The number of turns at each ordinary lock, and of finished items in each ordinary queue.
const ROUNDS: usize = 5;
const INCIDENT_TIMEOUT: Duration = Duration::from_secs(60);
const BATCH_SIZE: usize = 1_000;
/// The stuck locks become incidents soon, and nothing else becomes a problem during the run.
const THRESHOLDS: &str =
    "[thresholds]\nwaiting_s = [3, 4, 3600]\nheld_s = [3600, 3601, 3602]\nqueue_s = 3600\n";

#[derive(Debug)]
pub struct ScaledCluster {
    pub console: Console,
    pub server: Server,
}

/// The clients, which use kazoo's `Lock` and `LockingQueue`.
#[derive(Debug, Clone, Copy)]
struct Workers<'a>(&'a [Session]);

impl ScaledCluster {
    /// Builds the cluster. The standing znodes come first, so that they are in ZooKeeper's
    /// snapshot. The clients then work while the console watches, so that their work is both in
    /// ZooKeeper's log and in the console's history.
    pub async fn start(units: usize) -> Result<Self, Box<dyn Error>> {
        let mut zookeeper = Server::start_filled(zookeeper_home(), units * ZNODES_PER_UNIT).await?;
        let client = seeded_zookeeper::client(&zookeeper.connect()).await;
        create_all(&client, &standing_znodes(units)).await?;
        drop(client);

        // ZooKeeper takes a snapshot at its start. The older files are removed, as a purge would.
        zookeeper.restart().await?;
        for name in ["log.1", "snapshot.0"] {
            fs::remove_file(zookeeper.directory().join("data/version-2").join(name))?;
        }

        let server = Server::with_sessions(zookeeper, 30 * units + 2).await?;
        let connect = server.connect();
        let console = Console::start_configured(&format!(
            "{THRESHOLDS}[[cluster]]\nname = '{CLUSTER}'\nzookeeper = '{connect}'\nadmin = 'off'\n"
        ))
        .await;
        console.wait_until_live(SCAN_TIMEOUT).await;

        let (pair, others) = server.sessions.split_at(2);
        let pair = Workers(pair);
        let mut first = pair.line_up("/deadlock/a", [0]).await?;
        pair.line_up("/deadlock/b", [1, 0]).await?;
        pair.contend(1, "/deadlock/a", &mut first).await?;

        let workers = Workers(others);
        let recovering = workers.line_up("/recovered", [0, 1]).await?;
        workers.work(units).await?;

        wait_for_incidents(&console, "open=true&path=/recovered", 1).await;
        workers.session(0).delete(&recovering[0]).await?;

        // A mute is the fastest way to an audit entry, because it waits for no mirror.
        let mute = format!("/clusters/{CLUSTER}/incidents/1/mute");
        for minutes in [60, 0].repeat(10 * units) {
            let reply = console.post(&mute, &json!({"minutes": minutes})).await;
            assert!(reply.status < 300, "{}", reply.text);
        }

        wait_for_incidents(&console, "open=true&path=/stuck", 5 * units).await;
        wait_for_incidents(&console, "open=true&code=deadlock", 1).await;
        wait_for_incidents(&console, "open=false&path=/recovered", 1).await;
        Ok(Self { console, server })
    }
}

impl Workers<'_> {
    async fn work(self, units: usize) -> Result<(), session::Error> {
        let broker = json!({"host": "kafka-1", "port": 9092, "version": 5}).to_string();
        let controller = json!({"version": 2, "brokerid": 1}).to_string();
        for (path, data) in [("brokers/ids/1", broker), ("controller", controller)] {
            let path = format!("/kafka/{path}");
            self.0[0].create(&path, &data, Mode::Ephemeral).await?;
        }

        // A client waits only for those with a lower number, so that there is no deadlock.
        for number in 0..5 * units {
            let lock = format!("/stuck/{}", letters(number));
            self.line_up(&lock, [2 * number, 2 * number + 1]).await?;
        }

        let locks = stream::iter(ordinary_locks(units).enumerate()).map(Ok);
        let queues = stream::iter(ordinary_queues(units).enumerate()).map(Ok);
        tokio::try_join!(
            self.take_turns("/hot", 0, 10 * units, 20 * units),
            self.process_items("/mail", 0, 1_000 * units, 50 * units),
            locks.try_for_each_concurrent(None, async |(number, lock)| {
                self.take_turns(&lock, number * (ROUNDS + 1), 1, ROUNDS)
                    .await
            }),
            queues.try_for_each_concurrent(None, async |(number, queue)| {
                self.process_items(&queue, number, 10, ROUNDS).await
            }),
        )?;
        Ok(())
    }

    /// Passes a lock on `turns` times. A new waiter arrives before each release, so the lock ends
    /// with `contenders` znodes. The clients take part in order, starting with `first`.
    async fn take_turns(
        self,
        lock: &str,
        first: usize,
        contenders: usize,
        turns: usize,
    ) -> Result<(), session::Error> {
        let mut line = self.line_up(lock, first..first + contenders).await?;

        let start = Instant::now();
        for turn in 0..turns {
            self.contend(first + contenders + turn, lock, &mut line)
                .await?;
            wait_for_step(start, turn, turns).await;

            let holder = line.pop_front().expect("a holder");
            self.session(first + turn).delete(&holder).await?;
        }
        Ok(())
    }

    /// Finishes the oldest `count` items of a queue with `depth` items, and adds as many.
    async fn process_items(
        self,
        queue: &str,
        worker: usize,
        depth: usize,
        count: usize,
    ) -> Result<(), session::Error> {
        let start = Instant::now();
        for number in 0..count {
            let session = self.session(worker + number);
            let (path, data) = item(queue, depth + number);
            session.create(&path, &data, Mode::Persistent).await?;

            let (oldest, _) = item(queue, number);
            let claim = oldest.replace("/entries/", "/taken/");
            let name = self.name(worker + number);
            session.create(&claim, &name, Mode::Ephemeral).await?;
            wait_for_step(start, number, count).await;

            session.delete(&oldest).await?;
            session.delete(&claim).await?;
        }
        Ok(())
    }

    /// Returns the znodes of the new contenders, the holder's first.
    async fn line_up(
        self,
        lock: &str,
        workers: impl IntoIterator<Item = usize>,
    ) -> Result<VecDeque<String>, session::Error> {
        let mut line = VecDeque::new();
        for worker in workers {
            self.contend(worker, lock, &mut line).await?;
        }
        Ok(line)
    }

    async fn contend(
        self,
        worker: usize,
        lock: &str,
        line: &mut VecDeque<String>,
    ) -> Result<(), session::Error> {
        let session = self.session(worker);
        let prefix = format!("{lock}/{worker:032x}__lock__");
        let contender = session
            .create(&prefix, &self.name(worker), Mode::EphemeralSequential)
            .await?;

        if let Some(predecessor) = line.back() {
            session.watch(predecessor).await?;
        }
        line.push_back(contender);
        Ok(())
    }

    fn session(&self, worker: usize) -> &Session {
        &self.0[worker % self.0.len()]
    }

    fn name(self, worker: usize) -> String {
        format!("worker-{}", worker % self.0.len())
    }
}

async fn wait_for_incidents(console: &Console, filter: &str, count: usize) {
    let path = format!("/clusters/{CLUSTER}/problems?{filter}&limit=10000");
    let are_listed = |page: &Value| {
        let problems = page["items"].as_array().into_iter().flatten();
        problems.filter(|it| it["incident"].is_u64()).count() == count
    };
    console
        .wait_for_json_within(&path, INCIDENT_TIMEOUT, are_listed)
        .await;
}

async fn wait_for_step(start: Instant, step: usize, steps: usize) {
    sleep_until(start + WORK_TIME * (step as u32 + 1) / steps as u32).await;
}

/// Returns the paths and the data of all persistent znodes beside the fleet's, parents first.
fn standing_znodes(units: usize) -> Vec<(String, String)> {
    let directories = "/hot /stuck /named /jobs /wide /app /app/staging /app/production \
        /recovered /deadlock /deadlock/a /deadlock/b /kafka /kafka/brokers /kafka/brokers/ids /kafka/brokers/topics";
    let stuck = (0..5 * units).map(|number| format!("/stuck/{}", letters(number)));
    let wide = (0..1_000 * units).map(|number| format!("/wide/entry_{number}_0"));
    let paths = directories.split(' ').map(str::to_owned);
    let paths = paths.chain(stuck).chain(ordinary_locks(units)).chain(wide);
    let mut znodes: Vec<_> = paths.map(|path| (path, String::new())).collect();

    let queues = ordinary_queues(units).map(|queue| (queue, 10));
    for (queue, depth) in queues.chain([("/mail".to_owned(), 1_000 * units)]) {
        let parts = ["", "/entries", "/taken"];
        znodes.extend(parts.map(|part| (format!("{queue}{part}"), String::new())));
        znodes.extend((0..depth).map(|number| item(&queue, number)));
    }

    for number in 0..100 * units {
        for stage in ["staging", "production"] {
            znodes.push((format!("/app/{stage}/key_{number}_0"), "on".to_owned()));
        }
    }

    let assignment = json!({"partitions": {"0": [1]}, "version": 3}).to_string();
    let state = json!({"controller_epoch": 1, "leader": 1, "version": 1, "isr": [1]}).to_string();
    znodes.push(("/kafka/controller_epoch".to_owned(), "1".to_owned()));
    for number in 0..100 * units {
        let topic = format!("/kafka/brokers/topics/{}", letters(number));
        let parts = [
            ("", assignment.as_str()),
            ("/partitions", ""),
            ("/partitions/0", ""),
            ("/partitions/0/state", &state),
        ];
        znodes.extend(parts.map(|(part, data)| (format!("{topic}{part}"), data.to_owned())));
    }
    znodes
}

/// Half of these locks are one family, and the others have names of their own.
fn ordinary_locks(units: usize) -> impl Iterator<Item = String> {
    (0..50 * units).flat_map(|number| {
        let named = format!("/named/{}", letters(number));
        [format!("/locks/order-{number}"), named]
    })
}

fn ordinary_queues(units: usize) -> impl Iterator<Item = String> {
    (0..10 * units).map(|number| format!("/jobs/{}", letters(number)))
}

fn item(queue: &str, number: usize) -> (String, String) {
    let path = format!("{queue}/entries/entry-100-{number:010}");
    let data = json!({"id": number, "tenant": letters(number % 100)});
    (path, data.to_string())
}

/// Spells a number with letters, because names that differ only in digits would be one family. Zero
/// is `mmmm`, and one is `mmmn`.
fn letters(number: usize) -> String {
    let digits = format!("{number:04}").into_bytes();
    let letters = digits.iter().map(|digit| char::from(digit - b'0' + b'm'));
    letters.collect()
}

async fn create_all(client: &Client, znodes: &[(String, String)]) -> Result<(), Box<dyn Error>> {
    for batch in znodes.chunks(BATCH_SIZE) {
        let mut writer = client.new_multi_writer();
        for (path, data) in batch {
            writer.add_create(path, data.as_bytes(), &PERSISTENT)?;
        }
        writer.commit().await?;
    }
    Ok(())
}
