//! An ordinary day: what the console costs beside a production ZooKeeper in small, while no browser is open.

mod costs;
mod load;
mod server;
mod session;
mod speed;

use std::error::Error;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use harness::console::{CLUSTER, binary};
use harness::requirements::DEFAULT_VERSION;
use serde_json::Value;

use self::costs::{Costs, Run};
use super::{format_count, format_mebibytes, format_seconds, measurement_time, znode_count};
use crate::table::Row;

/// Its events have no zxid.
const PREVIOUS_VERSION: &str = "3.8.6";
const MOMENTS: usize = 20;
/// The default limit of the container.
const MAX_MEMORY_BYTES: u64 = 1 << 30;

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
    let (idle, busy) = (measurement_time(), measurement_time() * 3);

    let run = Run::start(&binary(), DEFAULT_VERSION, idle, busy).await?;
    let churn = run.measure_churn().await?;
    let rewind = rewind_rows(&run).await;
    let costs = [run.idle, run.busy, churn];
    drop(run);

    let mut older = [None; 3];
    if let Some(reference) = reference()? {
        let run = Run::start(&reference, DEFAULT_VERSION, idle, busy).await?;
        older = [run.idle, run.busy, run.measure_churn().await?].map(Some);
    }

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
        memory_row(churn.costs.peak_bytes),
    ];
    rows.extend(rewind);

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

/// Shorter, and without the recording, which needs three minutes and does not depend on the server.
pub(super) async fn previous_version() -> Result<Vec<Row>, Box<dyn Error>> {
    let measure = async |binary: PathBuf| {
        let (idle, busy) = (measurement_time() / 2, measurement_time());
        let run = Run::start(&binary, PREVIOUS_VERSION, idle, busy).await?;
        Ok::<_, Box<dyn Error>>([run.idle, run.busy])
    };

    let [idle, busy] = measure(binary()).await?;
    let [older_idle, older_busy] = match reference()? {
        Some(reference) => measure(reference).await?.map(Some),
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

/// Empty without an older console.
pub(super) async fn speed() -> Result<Vec<Row>, Box<dyn Error>> {
    match reference()? {
        Some(reference) => speed::rows(&reference).await,
        None => Ok(Vec::new()),
    }
}

fn reference() -> std::io::Result<Option<PathBuf>> {
    let binary = std::env::var_os("ZOOSCOPE_BENCH_REFERENCE");
    binary.map(std::path::absolute).transpose()
}

impl Quantity {
    fn format(self, costs: &Costs) -> String {
        match (self.value)(costs) {
            value @ ..100.0 => format!("{value:.1} {}", self.unit),
            value => format!("{} {}", format_count(value.round() as usize), self.unit),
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
            (quantity.value)(&self.costs) <= limit as f64,
        )
    }

    /// A ratio, because processor time depends on the machine.
    fn processor_row(&self) -> Row {
        let server = self.costs.server_cpu;
        let ratio = self.costs.console_cpu / server;

        Row::new(
            format!("{}: {}; against ZooKeeper's", self.name, PROCESSOR.name),
            PROCESSOR.format(&self.costs),
            "at most 1",
            ratio <= 1.0,
        )
        .with_reference(format!("{server:.1} {}", PROCESSOR.unit), Some(ratio))
    }

    /// The older console's costs, divided by `divisor`, are the limit.
    fn ratio_row(&self, quantity: Quantity, divisor: u32) -> Option<Row> {
        let older = self.older.as_ref()?;
        let (value, older_value) = ((quantity.value)(&self.costs), (quantity.value)(older));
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
            value * f64::from(divisor) <= older_value,
        );
        let row = row.with_reference(quantity.format(older), Some(value / older_value));
        Some(row.against_other_build())
    }
}

fn memory_row(peak_bytes: u64) -> Row {
    let znodes = format_count(znode_count());
    let sessions = format_count(server::session_count());

    Row::new(
        format!("fleet of {znodes} znodes and {sessions} sessions: peak memory"),
        format_mebibytes(peak_bytes),
        format!("under {}", format_mebibytes(MAX_MEMORY_BYTES)),
        peak_bytes < MAX_MEMORY_BYTES,
    )
}

/// Rewinds to the middle of holds from the whole run, the newest first, while the load goes on.
async fn rewind_rows(run: &Run) -> [Row; 2] {
    let holds = run.load.holds();
    let sample = (0..MOMENTS)
        .rev()
        .map(|index| &holds[index * holds.len() / MOMENTS]);

    let mut slowest = Duration::ZERO;
    let mut right = 0;
    for hold in sample {
        let locks = format!("/clusters/{CLUSTER}/locks");
        let at = hold.middle;

        let start = Instant::now();
        let _: Value = run.console.get_json(&format!("{locks}?at={at}")).await;
        slowest = slowest.max(start.elapsed());

        let url = format!("{locks}/at?path={}&at={at}", hold.lock);
        let lock: Value = run.console.get(&url).await.json();
        if lock["holders"][0]["path"] == hold.contender.as_str() {
            right += 1;
        } else {
            eprintln!("Rewind does not show {hold:?}, but {lock}");
        }
    }

    [
        Row::new(
            format!("fleet: Rewind, the slowest of {MOMENTS} moments"),
            format_seconds(slowest),
            "under 1 s",
            slowest < Duration::from_secs(1),
        ),
        Row::new(
            "the same: the right holder of a lock that was held for 200 ms",
            format!("{right} of {MOMENTS}"),
            "all",
            right == MOMENTS,
        ),
    ]
}
