//! Measurements of changes on the stream.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use harness::scale::quantiles::format_millis;
use harness::scale::seeded_zookeeper::{self, Budget};
use harness::scale::{Quantiles, latency, many_browsers, write_rate};
use harness::wait;
use harness::zookeeper::PrivateZooKeeper;
use harness::{Console, Fixture, TIMEOUT};

use super::{format_count, format_mebibytes, format_seconds, measurement_time};
use crate::table::Row;

pub(super) async fn latency() -> Result<Vec<Row>, Box<dyn Error>> {
    let Fixture { console, zookeeper } = seeded_zookeeper::start_empty().await?;
    let period = Duration::from_millis(10);
    let changes = (measurement_time().as_millis() / period.as_millis() / 2) as usize;
    let result = latency::measure(&zookeeper.connect(), &console, changes, period).await;

    let row = |percent: f64, margin: Duration| {
        let frame = result.frame.percentile(percent);
        let watch = result.watch.percentile(percent);
        let name = format!(
            "one change at 100 a second until its frame, p{percent}; reference: a plain watch"
        );
        let target = format!("at most {} more", format_millis(margin));

        Row::new(
            name,
            format_millis(frame),
            target,
            frame.saturating_sub(watch) <= margin,
        )
        .with_reference(
            format_millis(watch),
            Some(frame.as_secs_f64() / watch.as_secs_f64()),
        )
    };

    Ok(vec![
        row(50.0, Duration::from_millis(2)),
        row(99.0, Duration::from_millis(10)),
    ])
}

/// The latency of the stream under load, with and without the recorder.
pub(super) async fn recorder() -> Result<Vec<Row>, Box<dyn Error>> {
    const RUNS: usize = 5;

    let zookeeper = PrivateZooKeeper::start(seeded_zookeeper::server_options(1_024)).await?;
    let connect = zookeeper.connect();
    let mut locks = many_browsers::ContendedLocks::create(&connect).await;
    let load = tokio::spawn(async move {
        locks
            .hand_over_locks(1_000, Duration::MAX, &Arc::default())
            .await
    });

    // The sampling period is not a multiple of the load's interval, so that the samples fall into
    // all phases of the load.
    let period = Duration::from_millis(23);
    // Each run lasts a quarter of the measurement time. The number of changes is even, because they
    // add and remove a waiter in turn.
    let changes = (measurement_time().as_millis() / period.as_millis() / 8) as usize * 2;
    let mut medians = [Vec::new(), Vec::new()];
    for _ in 0..RUNS {
        // With `keep_days = 0`, the recorder is off.
        for (keep_days, medians) in [14, 0].into_iter().zip(&mut medians) {
            let console = Console::start_with_config(
                &connect,
                &format!("[history]\nkeep_days = {keep_days}"),
            )
            .await;
            console.wait_until_live(TIMEOUT).await;

            medians.push(
                latency::measure(&connect, &console, changes, period)
                    .await
                    .frame
                    .percentile(50.0),
            );
        }
    }

    load.abort();
    let [with, without] = medians.map(|medians| Quantiles::of(medians).percentile(50.0));
    let ratio = with.as_secs_f64() / without.as_secs_f64();
    let name = "one change beside 1,000 a second until its frame, p50; reference: no recorder";

    Ok(vec![
        Row::new(name, format_millis(with), "at most 1.05", ratio <= 1.05)
            .with_reference(format_millis(without), Some(ratio)),
    ])
}

pub(super) async fn write_rate() -> Result<Vec<Row>, Box<dyn Error>> {
    let zookeeper = PrivateZooKeeper::start(seeded_zookeeper::server_options(2_048)).await?;
    let without_console =
        write_rate::measure_without_console(&zookeeper.connect(), measurement_time() / 4).await;
    let console = seeded_zookeeper::console(&zookeeper.connect(), Budget::Default).await;
    console.wait_until_live(TIMEOUT).await;

    let result = write_rate::measure(&zookeeper.connect(), &console, measurement_time()).await;
    let lag = result.lag.percentile(99.0);
    let (early, late) = result.memory.ok_or(super::NO_MEMORY_REPORT)?;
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
                format_count(result.per_second as usize),
                format_millis(result.lag.percentile(50.0)),
                result.cores
            ),
            "under 150 ms",
            lag < Duration::from_millis(150),
        )
        .with_reference(
            format!(
                "{} a second without a console",
                format_count(without_console as usize)
            ),
            Some(result.per_second / without_console),
        ),
        Row::new(
            "the same: memory at the end, and after a fifth of the time",
            format!(
                "{}; mirror complete after {}",
                format_mebibytes(late),
                format_seconds(result.caught_up_after)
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
    let result = many_browsers::measure(
        &zookeeper.connect(),
        &console,
        browsers,
        1_000,
        measurement_time() / 2,
    )
    .await;

    let what = format!(
        "{} browsers on the list of locks, 1,000 changes a second",
        format_count(browsers)
    );
    let bytes = result.bytes_per_browser.ok_or(super::NO_MEMORY_REPORT)?;

    Ok(vec![
        Row::new(
            format!("{what}: processor time"),
            format!(
                "{:.2} cores at {:.0} changes a second",
                result.cores, result.per_second
            ),
            "under 1 core",
            result.cores < 1.0 && result.per_second >= 900.0,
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
                result.correct_browsers,
                browsers,
                format_millis(result.lag.percentile(50.0)),
                format_millis(result.lag.percentile(99.0))
            ),
            "all, and p50 under 2 s",
            result.converged_after.is_some()
                && result.lag.count() > 0
                && result.lag.percentile(50.0) < Duration::from_secs(2),
        ),
    ])
}
