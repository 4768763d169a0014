//! An ordinary day: what the console costs beside a production ZooKeeper in small, while no browser is open.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use harness::console::binary;
use harness::requirements::{DEFAULT_VERSION, installed};
use harness::scale::Quantiles;
use harness::scale::fleet::{
    Costs, Fleet, Load, RewindResult, Server, start_console, time_waiters,
};
use harness::scale::quantiles::format_millis;
use harness::wait::env_count;

use super::tree::duration_row;
use super::{format_count, format_mebibytes, format_seconds, measurement_time, znode_count};
use crate::table::Row;

/// Its events have no zxid.
const PREVIOUS_VERSION: &str = "3.8.6";
const MOMENTS: usize = 20;
/// One scan beside thousands of sessions takes up to twice as long as another of the same console.
const SPEED_ROUNDS: usize = 10;
const MIN_LOAD_SHARE: f64 = 0.97;
/// The default limit of the container.
const MAX_MEMORY_BYTES: u64 = 1 << 30;
const LIMIT_ORIGIN: &str =
    "Derived from a measurement of 7b7cad76, so that a run without that console has a target.";
const REPLIES_LIMIT_ORIGIN: &str = "Derived from 303c44e0: a tenth of its replies when quiet, four fifths with churn, and no more when busy.";
const PROCESSOR_LIMIT_ORIGIN: &str =
    "It stands in for the goal against 7b7cad76, because processor time depends on the machine.";

#[derive(Clone, Copy)]
struct Quantity {
    name: &'static str,
    unit: &'static str,
    value: fn(&Costs) -> f64,
}

const REPLIES: Quantity = Quantity {
    name: "ZooKeeper's replies",
    unit: "KiB/s",
    value: |costs| costs.reply_kib_per_second,
};
const SENT: Quantity = Quantity {
    name: "all that ZooKeeper sends",
    unit: "KiB/s",
    value: |costs| costs.sent_kib_per_second,
};
const PROCESSOR: Quantity = Quantity {
    name: "the console's processor time",
    unit: "% of a core",
    value: |costs| costs.console_cpu,
};
const RECORDING: Quantity = Quantity {
    name: "recording",
    unit: "MiB a day",
    value: |costs| costs.recorded_mib_per_day,
};

/// One period of the day, for this console and for the older one.
struct Phase {
    name: String,
    costs: Costs,
    older: Option<Costs>,
}

pub(super) async fn rows() -> Result<Vec<Row>, Box<dyn Error>> {
    let reference = reference()?;
    let (costs, rewind) = measure_day(&binary(), MOMENTS).await?;
    let older = match reference {
        Some(reference) => measure_day(&reference, 0).await?.0.map(Some),
        None => [None; 3],
    };

    let [idle, busy, churn] = std::array::from_fn(|index| {
        let state = ["idle", "busy", "busy with churn"][index];
        Phase::new(DEFAULT_VERSION, state, costs[index], older[index])
    });
    let mut rows = vec![
        idle.limit_row(SENT, 66),
        busy.limit_row(SENT, 822),
        busy.processor_row(),
        busy.limit_row(RECORDING, 640),
        churn.limit_row(SENT, 2_466),
        busy.replies_row(415),
        churn.replies_row(833),
        memory_row(churn.costs.peak_bytes),
    ];
    rows.extend(rewind_rows(rewind));

    let comparisons = [
        idle.ratio_row(REPLIES, 20),
        idle.ratio_row(SENT, 20),
        busy.ratio_row(REPLIES, 3),
        busy.ratio_row(SENT, 3),
        busy.ratio_row(PROCESSOR, 2),
        busy.ratio_row(RECORDING, 5),
        churn.ratio_row(REPLIES, 1),
        churn.ratio_row(SENT, 1),
        churn.ratio_row(PROCESSOR, 1),
        churn.ratio_row(RECORDING, 1),
    ];
    rows.extend(comparisons.into_iter().flatten());
    Ok(rows)
}

/// It has a console of its own, because the search that a visit starts would last through the other periods.
pub(super) async fn quiet() -> Result<Vec<Row>, Box<dyn Error>> {
    let measure = async |fleet: Fleet<'_>| fleet.measure_quiet().await;
    let costs = with_fleet(&binary(), DEFAULT_VERSION, measure).await?;
    print_costs(&binary(), "quiet", &costs);

    Ok(vec![
        Phase::new(DEFAULT_VERSION, "quiet", costs, None).replies_row(145),
    ])
}

/// Shorter, and without the recording, which needs three minutes and does not depend on the server.
pub(super) async fn previous_version() -> Result<Vec<Row>, Box<dyn Error>> {
    let reference = reference()?;
    let [idle, busy] = measure_short_day(&binary()).await?;
    let [older_idle, older_busy] = match reference {
        Some(reference) => measure_short_day(&reference).await?.map(Some),
        None => [None; 2],
    };

    let idle = Phase::new(PREVIOUS_VERSION, "idle", idle, older_idle);
    let busy = Phase::new(PREVIOUS_VERSION, "busy", busy, older_busy);
    let mut rows = vec![idle.limit_row(SENT, 66), busy.limit_row(SENT, 2_466)];

    let comparisons = [
        idle.ratio_row(SENT, 1),
        busy.ratio_row(SENT, 1),
        busy.ratio_row(PROCESSOR, 1),
    ];
    rows.extend(comparisons.into_iter().flatten());
    Ok(rows)
}

/// The consoles take turns at one server, so that both meet the same noise. Empty without an older console.
pub(super) async fn speed() -> Result<Vec<Row>, Box<dyn Error>> {
    let Some(reference) = reference()? else {
        return Ok(Vec::new());
    };
    let binaries = [binary(), reference];
    let server = start_server(DEFAULT_VERSION).await?;

    let mut scans = [Duration::MAX; 2];
    let mut changes = [Vec::new(), Vec::new()];
    for round in 0..SPEED_ROUNDS {
        // The server gets faster as it warms up, so each console goes first in half of the rounds.
        for index in [round % 2, 1 - round % 2] {
            let binary = &binaries[index];
            let start = Instant::now();
            let console = start_console(binary, &server).await;
            let scan = start.elapsed();
            println!("{}, first scan: {scan:.2?}", binary.display());
            scans[index] = scans[index].min(scan);

            changes[index].extend(time_waiters(&server, &console, measurement_time() / 15).await?);
        }
    }

    let changes = changes.map(|times| Quantiles::of(times).percentile(50.0));
    let row = |name: &str, [took, older]: [Duration; 2], format: fn(Duration) -> String| {
        let name = format!("fleet: {name}; against the older console");
        duration_row(name, took, older, 1.1, format)
    };

    Ok(vec![
        row("first scan until live", scans, format_seconds),
        row("a new waiter until its frame, p50", changes, format_millis),
    ])
}

/// Idle, busy, and busy with churn.
async fn measure_day(
    binary: &Path,
    moments: usize,
) -> Result<([Costs; 3], RewindResult), Box<dyn Error>> {
    with_fleet(binary, DEFAULT_VERSION, async |fleet| {
        let ([idle, busy], load) = measure_idle_and_busy(binary, fleet, fleet.span * 3).await?;
        let churn = fleet.measure_churn(&load).await?;
        print_costs(binary, "busy with churn", &churn);

        Ok(([idle, busy, churn], fleet.rewind(&load, moments).await))
    })
    .await
}

async fn measure_short_day(binary: &Path) -> Result<[Costs; 2], Box<dyn Error>> {
    with_fleet(binary, PREVIOUS_VERSION, async |fleet| {
        Ok(measure_idle_and_busy(binary, fleet, fleet.span).await?.0)
    })
    .await
}

/// Each console gets a new server, so that it meets no leftovers of another.
async fn with_fleet<T>(
    binary: &Path,
    version: &str,
    measure: impl AsyncFnOnce(Fleet<'_>) -> Result<T, Box<dyn Error>>,
) -> Result<T, Box<dyn Error>> {
    let server = &start_server(version).await?;
    let console = &start_console(binary, server).await;

    measure(Fleet {
        server,
        console,
        span: measurement_time(),
    })
    .await
}

async fn measure_idle_and_busy(
    binary: &Path,
    fleet: Fleet<'_>,
    busy_period: Duration,
) -> Result<([Costs; 2], Load), Box<dyn Error>> {
    // The sessions are queried once in each minute, so a shorter period would get none of these queries, or too many.
    let idle = fleet.measure_idle(fleet.span).await?;
    print_costs(binary, "idle", &idle);

    let (busy, load) = fleet.measure_busy(busy_period).await?;
    print_costs(binary, "busy", &busy);
    Ok(([idle, busy], load))
}

/// The rows come only after the last period of both consoles, and not at all if one of them fails.
fn print_costs(binary: &Path, state: &str, costs: &Costs) {
    println!("{}, {state}: {costs:.2?}", binary.display());
}

async fn start_server(version: &str) -> Result<Server, Box<dyn Error>> {
    let home = installed("zookeeper").join(version);
    Server::start(home, znode_count(), session_count()).await
}

fn session_count() -> usize {
    env_count("ZOOSCOPE_BENCH_SESSIONS", 3_000) as usize
}

/// Why the costs of a period do not count.
fn flaw(costs: &Costs) -> Option<String> {
    if costs.load_share < MIN_LOAD_SHARE {
        Some(format!(
            "only {:.0} % of the load",
            costs.load_share * 100.0
        ))
    } else if !costs.is_live {
        Some("not live".to_owned())
    } else {
        None
    }
}

fn reference() -> Result<Option<PathBuf>, String> {
    let binary = std::env::var_os("ZOOSCOPE_BENCH_REFERENCE");
    let found = binary.map(std::fs::canonicalize).transpose();
    found.map_err(|error| format!("ZOOSCOPE_BENCH_REFERENCE: {error}"))
}

impl Quantity {
    fn format(self, costs: &Costs) -> String {
        let number = match (self.value)(costs) {
            value @ ..100.0 => format!("{value:.1}"),
            value => format_count(value.round() as usize),
        };

        match flaw(costs) {
            Some(flaw) => format!("{number} {}, but {flaw}", self.unit),
            None => format!("{number} {}", self.unit),
        }
    }
}

impl Phase {
    fn new(version: &str, state: &str, costs: Costs, older: Option<Costs>) -> Self {
        let seconds = costs.period.as_secs();
        Self {
            name: format!("fleet on {version}, {state} for {seconds} s"),
            costs,
            older,
        }
    }

    fn limit_row(&self, quantity: Quantity, limit: usize) -> Row {
        Row::new(
            format!("{}: {}", self.name, quantity.name),
            quantity.format(&self.costs),
            format!("at most {} {}", format_count(limit), quantity.unit),
            flaw(&self.costs).is_none() && (quantity.value)(&self.costs) <= limit as f64,
        )
        .into_limit(LIMIT_ORIGIN)
    }

    fn replies_row(&self, limit: usize) -> Row {
        self.limit_row(REPLIES, limit)
            .into_limit(REPLIES_LIMIT_ORIGIN)
    }

    fn processor_row(&self) -> Row {
        let server = self.costs.server_cpu;
        let ratio = self.costs.console_cpu / server;

        Row::new(
            format!("{}: {}; against ZooKeeper's", self.name, PROCESSOR.name),
            PROCESSOR.format(&self.costs),
            "at most 1",
            flaw(&self.costs).is_none() && ratio <= 1.0,
        )
        .into_limit(PROCESSOR_LIMIT_ORIGIN)
        .with_reference(format!("{server:.1} {}", PROCESSOR.unit), Some(ratio))
    }

    /// The older console's costs, divided by `divisor`, are the limit.
    fn ratio_row(&self, quantity: Quantity, divisor: u32) -> Option<Row> {
        let older = self.older.as_ref()?;
        let (value, older_value) = ((quantity.value)(&self.costs), (quantity.value)(older));
        let is_valid = flaw(&self.costs).or(flaw(older)).is_none();
        let target = match divisor {
            1 => "at most 1".to_owned(),
            _ => format!("at most 1/{divisor}"),
        };

        let row = Row::new(
            format!(
                "{}: {}; against the older console",
                self.name, quantity.name
            ),
            quantity.format(&self.costs),
            target,
            is_valid && value * f64::from(divisor) <= older_value,
        );
        Some(row.with_reference(quantity.format(older), Some(value / older_value)))
    }
}

fn memory_row(peak_bytes: u64) -> Row {
    let znodes = format_count(znode_count());
    let sessions = format_count(session_count());

    Row::new(
        format!("fleet of {znodes} znodes and {sessions} sessions: peak memory"),
        format_mebibytes(peak_bytes),
        format!("under {}", format_mebibytes(MAX_MEMORY_BYTES)),
        peak_bytes < MAX_MEMORY_BYTES,
    )
}

fn rewind_rows(rewind: RewindResult) -> [Row; 2] {
    let RewindResult {
        slowest,
        right_holders,
    } = rewind;

    [
        Row::new(
            format!("fleet: Rewind, the slowest of {MOMENTS} moments"),
            format_seconds(slowest),
            "under 1 s",
            slowest < Duration::from_secs(1),
        ),
        Row::new(
            "the same: the right holder of a lock that was held for 200 ms",
            format!("{right_holders} of {MOMENTS}"),
            "all",
            right_holders == MOMENTS,
        ),
    ]
}
