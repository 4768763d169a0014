//! Measurements of changes on the stream.

use std::error::Error;
use std::time::Duration;

use harness::scale::quantiles::format_millis;
use harness::scale::seeded_zookeeper::{self, Budget};
use harness::scale::{latency, many_browsers, write_rate};
use harness::wait;
use harness::zookeeper::PrivateZooKeeper;
use harness::{Fixture, TIMEOUT};

use super::{format_count, format_mebibytes, format_seconds, measurement_time};
use crate::table::Row;

pub(super) async fn latency() -> Result<Vec<Row>, Box<dyn Error>> {
    let Fixture { console, zookeeper } = seeded_zookeeper::start_empty().await?;
    let every = Duration::from_millis(10);
    let changes = (measurement_time().as_millis() / every.as_millis() / 2) as usize;
    let found = latency::measure(&zookeeper.connect(), &console, changes, every).await;
    let row = |percent: f64, within: Duration| {
        let (frame, watch) = (found.frame.percentile(percent), found.watch.percentile(percent));
        let name =
            format!("one change at 100 a second until its frame, p{percent}; reference: a plain watch");
        let target = format!("at most {} more", format_millis(within));
        Row::new(name, format_millis(frame), target, frame.saturating_sub(watch) <= within)
            .with_reference(format_millis(watch), Some(frame.as_secs_f64() / watch.as_secs_f64()))
    };
    Ok(vec![row(50.0, Duration::from_millis(2)), row(99.0, Duration::from_millis(10))])
}

pub(super) async fn write_rate() -> Result<Vec<Row>, Box<dyn Error>> {
    let zookeeper = PrivateZooKeeper::start(seeded_zookeeper::server_options(2_048)).await?;
    let without_console =
        write_rate::measure_without_console(&zookeeper.connect(), measurement_time() / 4).await;
    let console = seeded_zookeeper::console(&zookeeper.connect(), Budget::Default).await;
    console.wait_until_live(TIMEOUT).await;
    let found = write_rate::measure(&zookeeper.connect(), &console, measurement_time()).await;
    let lag = found.lag.percentile(99.0);
    let (early, late) = found.memory.ok_or("the operating system does not report memory")?;
    let growth = late as f64 / early as f64;
    Ok(vec![
        Row::new(
            format!(
                "creations and deletions for {} as fast as one server commits; lag, p99",
                format_seconds(measurement_time())
            ),
            format!(
                "{} at {} a second (p50 {}), {:.2} cores",
                format_millis(lag),
                format_count(found.per_second as usize),
                format_millis(found.lag.percentile(50.0)),
                found.cores
            ),
            "under 150 ms",
            lag < Duration::from_millis(150),
        )
        .with_reference(
            format!("{} a second without a console", format_count(without_console as usize)),
            Some(found.per_second / without_console),
        ),
        Row::new(
            "the same: memory at the end, and after a fifth of the time",
            format!(
                "{}; mirror complete after {}",
                format_mebibytes(late),
                format_seconds(found.caught_up_after)
            ),
            "no growth (at most 1.1)",
            growth <= 1.1,
        )
        .with_reference(format_mebibytes(early), Some(growth)),
    ])
}

pub(super) async fn many_browsers() -> Result<Vec<Row>, Box<dyn Error>> {
    let Fixture { console, zookeeper } = seeded_zookeeper::start_empty().await?;
    let browsers = wait::env_count("ZOOSCOPE_BENCH_BROWSERS", 1_000) as usize;
    let found =
        many_browsers::measure(&zookeeper.connect(), &console, browsers, 1_000, measurement_time() / 2).await;
    let what = format!("{} browsers on the list of locks, 1,000 changes a second", format_count(browsers));
    let bytes = found.bytes_each.ok_or("the operating system does not report memory")?;
    Ok(vec![
        Row::new(
            format!("{what}: processor time"),
            format!("{:.2} cores at {:.0} changes a second", found.cores, found.per_second),
            "under 1 core",
            found.cores < 1.0 && found.per_second >= 900.0,
        ),
        Row::new(
            format!("{what}: memory for each"),
            format!("{:.0} KiB", bytes as f64 / 1_024.0),
            "under 64 KiB",
            bytes < 64 * 1_024,
        ),
        Row::new(
            format!("{what}: correct at the end, beside one that does not read"),
            format!(
                "{} of {}; lag p50 {}, p99 {}",
                found.correct_browsers,
                browsers,
                format_millis(found.lag.percentile(50.0)),
                format_millis(found.lag.percentile(99.0))
            ),
            "all",
            found.converged_after.is_some(),
        ),
    ])
}
