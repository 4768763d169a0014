//! Measures what a console costs while the fleet is idle and busy. It expects little of the API, so that older builds can be measured, too.

use std::error::Error;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, io};

use harness::console::cpu_time;
use harness::scale::memory::read_peak_kib;
use harness::{Console, eventually};
use serde_json::Value;
use tokio::time::sleep;

use super::load::{JOBS_PER_SECOND, Load};
use super::server::Server;
use crate::rows::tree::SCAN_TIMEOUT;
use crate::rows::{NO_MEMORY_REPORT, measurement_time};

const SECONDS_PER_DAY: f64 = 86_400.0;
/// The share of the planned jobs without which a measurement does not count.
const MIN_LOAD_SHARE: f64 = 0.97;
/// A console that is not live by then may have saved its work.
const LIVE_TIMEOUT: Duration = Duration::from_secs(3);

/// The means of one period. The traffic includes that of the clients.
#[derive(Debug, Clone, Copy)]
pub(super) struct Costs {
    pub(super) period: Duration,
    pub(super) reply_kib_per_second: f64,
    pub(super) sent_kib_per_second: f64,
    /// In percent of a core.
    pub(super) console_cpu: f64,
    pub(super) server_cpu: f64,
    /// The growth of the data folder.
    pub(super) recorded_mib_per_day: f64,
    /// Since the start of the console.
    pub(super) peak_bytes: u64,
}

/// A console beside a busy fleet of its own, and its costs so far.
pub(super) struct Run {
    // Dropped in this order, so that nothing runs without its server.
    pub(super) console: Console,
    pub(super) load: Load,
    server: Server,
    pub(super) idle: Costs,
    pub(super) busy: Costs,
}

struct Counters {
    at: Instant,
    reply_bytes: u64,
    sent_bytes: u64,
    console_time: Duration,
    server_time: Duration,
    folder_bytes: u64,
}

impl Run {
    /// Each run has a new server, so that no console meets the leftovers of another.
    pub(super) async fn start(
        binary: &Path,
        version: &str,
        idle: Duration,
        busy: Duration,
    ) -> Result<Self, Box<dyn Error>> {
        let server = Server::start(version).await?;
        let console = start_console(binary, &server).await;

        sleep(measurement_time() / 3).await;
        let idle = measure(&server, &console, idle).await?;

        // Meanwhile, SQLite's write-ahead logs reach their size.
        let load = Load::start(&server);
        sleep(measurement_time() / 2).await;
        let busy = measure_under_load(&server, &console, &load, busy).await?;

        Ok(Self {
            console,
            load,
            server,
            idle,
            busy,
        })
    }

    pub(super) async fn measure_churn(&self) -> Result<Costs, Box<dyn Error>> {
        self.load.add_churn();
        sleep(measurement_time() / 6).await;
        measure_under_load(&self.server, &self.console, &self.load, measurement_time()).await
    }
}

/// Waits until the mirror is live.
pub(super) async fn start_console(binary: &Path, server: &Server) -> Console {
    let console = Console::start_binary(binary, &server.connect()).await;
    wait_until_live(&console, SCAN_TIMEOUT).await;
    console
}

async fn wait_until_live(console: &Console, limit: Duration) {
    eventually("the mirror is live", limit, async || {
        let clusters: Value = console.get_json("/clusters").await;
        match clusters[0]["status"].as_str() {
            Some("live") => Ok(()),
            _ => Err(clusters),
        }
    })
    .await;
}

async fn measure_under_load(
    server: &Server,
    console: &Console,
    load: &Load,
    period: Duration,
) -> Result<Costs, Box<dyn Error>> {
    let before = load.finished_jobs()?;
    let costs = measure(server, console, period).await?;
    let jobs = load.finished_jobs()? - before;

    let planned = JOBS_PER_SECOND as f64 * period.as_secs_f64();
    if (jobs as f64) < planned * MIN_LOAD_SHARE {
        let reason = format!("the clients finished only {jobs} of {planned:.0} jobs");
        return Err(format!("{reason}: stop the other work on this machine").into());
    }
    Ok(costs)
}

async fn measure(
    server: &Server,
    console: &Console,
    period: Duration,
) -> Result<Costs, Box<dyn Error>> {
    let before = Counters::read(server, console).await?;
    sleep(period).await;
    let after = Counters::read(server, console).await?;
    wait_until_live(console, LIVE_TIMEOUT).await;

    let seconds = (after.at - before.at).as_secs_f64();
    let kib_per_second =
        |before: u64, after: u64| (after as f64 - before as f64) / 1_024.0 / seconds;
    let percent = |time: Duration| time.as_secs_f64() / seconds * 100.0;
    let growth = kib_per_second(before.folder_bytes, after.folder_bytes);

    Ok(Costs {
        period,
        reply_kib_per_second: kib_per_second(before.reply_bytes, after.reply_bytes),
        sent_kib_per_second: kib_per_second(before.sent_bytes, after.sent_bytes),
        console_cpu: percent(after.console_time - before.console_time),
        server_cpu: percent(after.server_time - before.server_time),
        recorded_mib_per_day: growth / 1_024.0 * SECONDS_PER_DAY,
        peak_bytes: read_peak_kib(console.pid()).ok_or(NO_MEMORY_REPORT)? * 1_024,
    })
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
