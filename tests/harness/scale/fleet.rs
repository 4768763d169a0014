//! Measures what a console costs beside a scaled-down production ZooKeeper. The fleet is the crowd
//! of simulated clients that use this server.

mod load;
mod scaled_cluster;
mod server;
mod session;

use std::error::Error;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, io};

use serde_json::Value;
use tokio::time::{sleep, timeout};

use self::load::JOBS_PER_SECOND;
use self::session::Session;
use super::memory::{read_peak_kib, wait_for_znodes};
use super::seeded_zookeeper;
use crate::console::{CLUSTER, cpu_time};
use crate::zookeeper::{EPHEMERAL, PERSISTENT, kazoo_contender};
use crate::{Console, print_line};

pub use self::load::Load;
pub use self::scaled_cluster::{ScaledCluster, ZNODES_PER_UNIT};
pub use self::server::Server;

const SECONDS_PER_DAY: f64 = 86_400.0;
const VISIT_INTERVAL: Duration = Duration::from_secs(10);
pub const SCAN_TIMEOUT: Duration = Duration::from_secs(300);
const LIVE_TIMEOUT: Duration = Duration::from_secs(3);

/// A console, and the server that it mirrors.
#[derive(Debug, Clone, Copy)]
pub struct Fleet<'a> {
    pub server: &'a Server,
    pub console: &'a Console,
    /// The base duration of the measurements. The pauses before them are fractions of it.
    pub span: Duration,
}

/// The average costs during one period. The traffic includes that of the other clients.
#[derive(Debug, Clone, Copy)]
pub struct Costs {
    pub period: Duration,
    pub reply_kib_per_second: f64,
    pub sent_kib_per_second: f64,
    /// The console's processor use, in percent of a core.
    pub console_cpu: f64,
    pub server_cpu: f64,
    /// The growth of the data folder.
    pub recorded_mib_per_day: f64,
    /// The console's peak memory since its start.
    pub peak_bytes: u64,
    /// The part of the planned jobs that the clients have finished, from 0 to about 1.
    pub load_share: f64,
    /// Whether the mirror was live within three seconds after the period.
    pub is_live: bool,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct RewindResult {
    /// The response time of the slowest request for the list of locks.
    pub slowest: Duration,
    /// The number of requested moments at which the console showed the true holder.
    pub right_holders: usize,
}

struct Counters {
    at: Instant,
    reply_bytes: u64,
    sent_bytes: u64,
    console_time: Duration,
    server_time: Duration,
    folder_bytes: u64,
}

/// Starts a console for the server, and waits until its mirror is live.
pub async fn start_console(server: &Server) -> Console {
    let console = Console::start(&server.connect()).await;
    console.wait_until_live(SCAN_TIMEOUT).await;
    console
}

impl Fleet<'_> {
    pub async fn measure_idle(self, period: Duration) -> Result<Costs, Box<dyn Error>> {
        sleep(self.span / 3).await;
        self.measure(period).await
    }

    /// Measures a quiet period, in which only one short session comes and goes every ten seconds,
    /// like that of a health check.
    pub async fn measure_quiet(self) -> Result<Costs, Box<dyn Error>> {
        let visits = async {
            loop {
                Session::open(&self.server.connect()).await?.close().await?;
                sleep(VISIT_INTERVAL).await;
            }
        };

        tokio::select! {
            failed = visits => failed,
            costs = self.measure_idle(self.span) => costs,
        }
    }

    /// Holds each of `count` new kazoo locks until the console has seen it. Their directories stay.
    pub async fn use_locks(self, count: usize) -> Result<(), Box<dyn Error>> {
        const HELD_AT_ONCE: usize = 500;

        let client = seeded_zookeeper::client(&self.server.connect()).await;
        let mut znodes = self.console.cluster_info().await.info.znodes;

        for first in (0..count).step_by(HELD_AT_ONCE) {
            let numbers = first..count.min(first + HELD_AT_ONCE);
            let mut acquire = client.new_multi_writer();
            let mut release = client.new_multi_writer();
            for number in numbers.clone() {
                let lock = format!("/locks/order-{number}");
                let contender = format!("{lock}/{}", kazoo_contender(number));
                acquire.add_create(&lock, b"", &PERSISTENT)?;
                acquire.add_create(&contender, b"a worker", &EPHEMERAL)?;
                release.add_delete(&contender, None)?;
            }

            let added = numbers.len() as u64;
            acquire.commit().await?;
            // Each held lock has two znodes, its directory and its contender.
            wait_for_znodes(self.console, znodes + 2 * added, SCAN_TIMEOUT).await;
            release.commit().await?;
            znodes += added;
            wait_for_znodes(self.console, znodes, SCAN_TIMEOUT).await;
        }
        Ok(())
    }

    /// Starts the load, and measures a busy period. The load keeps running until the returned value
    /// is dropped.
    pub async fn measure_busy(self, period: Duration) -> Result<(Costs, Load), Box<dyn Error>> {
        let load = Load::start(self.server);

        // Wait until SQLite's write-ahead logs have reached their full size, so that their growth
        // is not measured.
        sleep(self.span / 2).await;
        let costs = self.measure_under_load(&load, period).await?;
        Ok((costs, load))
    }

    /// Measures a busy period with churn: short sessions and failing writes in addition to `load`.
    pub async fn measure_churn(self, load: &Load) -> Result<Costs, Box<dyn Error>> {
        load.add_churn();
        sleep(self.span / 6).await;
        self.measure_under_load(load, self.span).await
    }

    /// Picks `count` holds from the whole time of the load, and requests the past state in the
    /// middle of each, the newest first.
    pub async fn rewind(self, load: &Load, count: usize) -> RewindResult {
        let locks = format!("/clusters/{CLUSTER}/locks");
        let holds = load.holds();
        let positions = (0..count).rev().map(|index| index * holds.len() / count);

        let mut result = RewindResult::default();
        for hold in positions.filter_map(|position| holds.get(position)) {
            let at = hold.middle;
            let start = Instant::now();
            let list = self.console.get(&format!("{locks}?at={at}")).await;
            result.slowest = result.slowest.max(start.elapsed());
            if list.status != 200 {
                print_line(&format!("Rewind to {at} fails: {}", list.text));
                continue;
            }

            let url = format!("{locks}/at?path={}&at={at}", hold.lock);
            let lock: Value = self.console.get(&url).await.json();
            if lock["holders"][0]["path"] == hold.contender.as_str() {
                result.right_holders += 1;
            } else {
                print_line(&format!("Rewind does not show {hold:?}, but {lock}"));
            }
        }
        result
    }

    async fn measure_under_load(
        self,
        load: &Load,
        period: Duration,
    ) -> Result<Costs, Box<dyn Error>> {
        let start = Instant::now();
        let before = load.finished_jobs()?;
        let costs = self.measure(period).await?;
        let jobs = load.finished_jobs()? - before;

        let planned = JOBS_PER_SECOND as f64 * start.elapsed().as_secs_f64();
        Ok(Costs {
            load_share: jobs as f64 / planned,
            ..costs
        })
    }

    async fn measure(self, period: Duration) -> Result<Costs, Box<dyn Error>> {
        let before = Counters::read(self.server, self.console).await?;
        sleep(period).await;
        let after = Counters::read(self.server, self.console).await?;
        let live = timeout(LIVE_TIMEOUT, self.console.wait_until_live(SCAN_TIMEOUT)).await;

        let seconds = (after.at - before.at).as_secs_f64();
        let kib_per_second =
            |before: u64, after: u64| (after as f64 - before as f64) / 1_024.0 / seconds;
        let percent = |time: Duration| time.as_secs_f64() / seconds * 100.0;
        let growth = kib_per_second(before.folder_bytes, after.folder_bytes);
        let peak_kib = read_peak_kib(self.console.pid()).ok_or("the memory is unknown")?;

        Ok(Costs {
            period,
            reply_kib_per_second: kib_per_second(before.reply_bytes, after.reply_bytes),
            sent_kib_per_second: kib_per_second(before.sent_bytes, after.sent_bytes),
            console_cpu: percent(after.console_time - before.console_time),
            server_cpu: percent(after.server_time - before.server_time),
            recorded_mib_per_day: growth / 1_024.0 * SECONDS_PER_DAY,
            peak_bytes: peak_kib * 1_024,
            load_share: 1.0,
            is_live: live.is_ok(),
        })
    }
}

impl Counters {
    async fn read(server: &Server, console: &Console) -> Result<Self, Box<dyn Error>> {
        let time_of = |pid| cpu_time(pid).ok_or("the processor time is unknown");

        Ok(Self {
            reply_bytes: server.reply_bytes().await?,
            at: Instant::now(),
            sent_bytes: server.sent_bytes()?,
            console_time: time_of(console.pid())?,
            server_time: time_of(server.pid)?,
            folder_bytes: folder_bytes(&console.data_dir())?,
        })
    }
}

fn folder_bytes(folder: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        bytes += match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => folder_bytes(&entry.path())?,
            Ok(metadata) => metadata.len(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            Err(error) => return Err(error),
        };
    }
    Ok(bytes)
}
