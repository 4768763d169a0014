//! Measures what the console costs on an ordinary day, beside a scaled-down production ZooKeeper,
//! while no browser is open.
//!
//! The day has four kinds of periods. In an idle one, the clients do nothing. In a quiet one, a
//! short session comes and goes every ten seconds. In a busy one, the clients use their locks and
//! write. Churn adds transactions that cause no watch event: sessions that come and go, and writes
//! that fail.

use std::error::Error;
use std::time::Duration;

use harness::Console;
use harness::requirements::{DEFAULT_VERSION, installed};
use harness::scale::fleet::{
    Costs, Fleet, Load, RewindResult, SCAN_TIMEOUT, Server, start_console,
};
use harness::wait::env_count;

use super::{format_count, format_mebibytes, format_seconds, measurement_time, znode_count};
use crate::table::Row;

/// An older ZooKeeper version, whose watch events carry no zxid.
const PREVIOUS_VERSION: &str = "3.8.6";
const MOMENTS: usize = 20;
const MIN_LOAD_SHARE: f64 = 0.97;
/// The default memory limit of the console's container.
const MAX_MEMORY_BYTES: u64 = 1 << 30;
const LIMIT_REASON: &str = "The cost follows the load, and has no reference.";
const REPLIES_LIMIT_REASON: &str =
    "The replies include the search for private znodes, which any write keeps running.";
const LEFT_OVER_LIMIT_REASON: &str = "A restart also empties the list of the last 20,000 events.";
const PROCESSOR_LIMIT_REASON: &str =
    "Processor time depends on the machine, so the server is the reference.";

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

/// One period of the day.
struct Phase {
    name: String,
    costs: Costs,
}

pub(super) async fn rows() -> Result<Vec<Row>, Box<dyn Error>> {
    let ([idle, busy, churn], rewind) = with_fleet(DEFAULT_VERSION, async |fleet| {
        let ([idle, busy], load) = measure_idle_and_busy(fleet, fleet.span * 3).await?;
        let churn = fleet.measure_churn(&load).await?;
        print_costs("busy with churn", &churn);

        Ok(([idle, busy, churn], fleet.rewind(&load, MOMENTS).await))
    })
    .await?;

    let idle = Phase::new(DEFAULT_VERSION, "idle", idle);
    let busy = Phase::new(DEFAULT_VERSION, "busy", busy);
    let churn = Phase::new(DEFAULT_VERSION, "busy with churn", churn);
    // Each number is a limit in the unit of its quantity. The constants that end in `LIMIT_REASON`
    // say where the limits come from.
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
    Ok(rows)
}

/// Measures a quiet period. It gets its own console, because a visiting session starts a search for
/// hidden changes that would last through the other periods.
pub(super) async fn quiet() -> Result<Vec<Row>, Box<dyn Error>> {
    let measure = async |fleet: Fleet<'_>| fleet.measure_quiet().await;
    let costs = with_fleet(DEFAULT_VERSION, measure).await?;
    print_costs("quiet", &costs);

    Ok(vec![
        Phase::new(DEFAULT_VERSION, "quiet", costs).replies_row(145),
    ])
}

/// Measures the same with [`PREVIOUS_VERSION`], but for a shorter time. The recording is left out,
/// because it needs three minutes and does not depend on the server.
pub(super) async fn previous_version() -> Result<Vec<Row>, Box<dyn Error>> {
    let [idle, busy] = with_fleet(PREVIOUS_VERSION, async |fleet| {
        Ok(measure_idle_and_busy(fleet, fleet.span).await?.0)
    })
    .await?;

    Ok(vec![
        Phase::new(PREVIOUS_VERSION, "idle", idle).limit_row(SENT, 66),
        Phase::new(PREVIOUS_VERSION, "busy", busy).limit_row(SENT, 2_466),
    ])
}

/// Measures the cost of idle lock directories, which kazoo never deletes. The reference is the same
/// console after a restart, when it has seen none of these locks in use.
pub(super) async fn left_over_locks() -> Result<Vec<Row>, Box<dyn Error>> {
    let count = env_count("ZOOSCOPE_BENCH_LOCKS", 70_000) as usize;
    let home = installed("zookeeper").join(DEFAULT_VERSION);
    let server = &Server::start(home, 0, 1).await?;
    let span = measurement_time();
    let mut console = start_console(server).await;

    let measure = async |console: &Console, count| -> Result<_, Box<dyn Error>> {
        let fleet = Fleet {
            server,
            console,
            span,
        };
        fleet.use_locks(count).await?;
        let costs = fleet.measure_idle(span).await?;
        let kib = console.resident_kib().ok_or("the memory is unknown")?;
        Ok((costs, kib * 1_024))
    };

    let (costs, bytes) = measure(&console, count).await?;
    console.restart().await;
    console.wait_until_live(SCAN_TIMEOUT).await;
    let (restarted, restarted_bytes) = measure(&console, 0).await?;

    let name = format!("{} kazoo locks that were held once", format_count(count));
    let ratio = bytes as f64 / restarted_bytes as f64;
    Ok(vec![
        Row::new(
            format!("{name}: {}; against a restarted console", SENT.name),
            SENT.format(&costs),
            "at most 100 KiB/s",
            flaw(&costs).is_none() && costs.sent_kib_per_second <= 100.0,
        )
        .with_reference(SENT.format(&restarted), None),
        Row::new(
            format!("{name}: memory; against a restarted console"),
            format_mebibytes(bytes),
            "at most 2.5",
            ratio <= 2.5,
        )
        .into_limit(LEFT_OVER_LIMIT_REASON)
        .with_reference(format_mebibytes(restarted_bytes), Some(ratio)),
    ])
}

async fn with_fleet<T>(
    version: &str,
    measure: impl AsyncFnOnce(Fleet<'_>) -> Result<T, Box<dyn Error>>,
) -> Result<T, Box<dyn Error>> {
    let home = installed("zookeeper").join(version);
    let server = &Server::start(home, znode_count(), session_count()).await?;
    let console = &start_console(server).await;

    measure(Fleet {
        server,
        console,
        span: measurement_time(),
    })
    .await
}

async fn measure_idle_and_busy(
    fleet: Fleet<'_>,
    busy_period: Duration,
) -> Result<([Costs; 2], Load), Box<dyn Error>> {
    // The console queries the servers for their sessions once a minute. A shorter period would
    // contain either no such query or one, and so understate or overstate their cost.
    let idle = fleet.measure_idle(fleet.span).await?;
    print_costs("idle", &idle);

    let (busy, load) = fleet.measure_busy(busy_period).await?;
    print_costs("busy", &busy);
    Ok(([idle, busy], load))
}

/// Prints the costs of a period at once, because the rows are printed only after the last period,
/// and not at all if a period fails.
fn print_costs(state: &str, costs: &Costs) {
    println!("{state}: {costs:.2?}");
}

fn session_count() -> usize {
    env_count("ZOOSCOPE_BENCH_SESSIONS", 3_000) as usize
}

/// Returns the reason why the measurement of a period is invalid, or `None` if it is valid.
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
    fn new(version: &str, state: &str, costs: Costs) -> Self {
        let seconds = costs.period.as_secs();
        Self {
            name: format!("fleet on {version}, {state} for {seconds} s"),
            costs,
        }
    }

    fn limit_row(&self, quantity: Quantity, limit: usize) -> Row {
        Row::new(
            format!("{}: {}", self.name, quantity.name),
            quantity.format(&self.costs),
            format!("at most {} {}", format_count(limit), quantity.unit),
            flaw(&self.costs).is_none() && (quantity.value)(&self.costs) <= limit as f64,
        )
        .into_limit(LIMIT_REASON)
    }

    fn replies_row(&self, limit: usize) -> Row {
        self.limit_row(REPLIES, limit)
            .into_limit(REPLIES_LIMIT_REASON)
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
        .into_limit(PROCESSOR_LIMIT_REASON)
        .with_reference(format!("{server:.1} {}", PROCESSOR.unit), Some(ratio))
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
