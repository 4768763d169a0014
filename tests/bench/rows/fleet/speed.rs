//! The first scan and one change, against another build of the console.

use std::error::Error;
use std::path::Path;
use std::time::{Duration, Instant};

use harness::console::binary;
use harness::requirements::DEFAULT_VERSION;
use harness::scale::Quantiles;
use harness::scale::quantiles::format_millis;
use harness::zookeeper::kazoo_contender;
use harness::{Console, TIMEOUT};
use tokio::time::{MissedTickBehavior, interval, timeout};
use zooscope_protocol::codec::{Codec, Message};
use zooscope_protocol::{View, ZnodePath};

use super::costs::start_console;
use super::server::Server;
use super::session::{Mode, Session};
use crate::rows::tree::duration_row;
use crate::rows::{format_seconds, measurement_time};
use crate::table::Row;

const ROUNDS: usize = 5;
const MAX_RATIO: f64 = 1.1;
const LOCK: &str = "/locks/latency";
const CHANGE_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Default)]
struct Times {
    scans: Vec<Duration>,
    changes: Vec<Duration>,
}

/// The consoles take turns at one server, so that both meet the same noise.
pub(super) async fn rows(reference: &Path) -> Result<Vec<Row>, Box<dyn Error>> {
    let server = Server::start(DEFAULT_VERSION).await?;
    let session = &server.sessions[0];
    session.create(LOCK, "", Mode::Persistent).await?;
    session.create(&contender(0), "", Mode::Ephemeral).await?;

    let binary = binary();
    let mut times = [Times::default(), Times::default()];
    for _ in 0..ROUNDS {
        for (binary, times) in [binary.as_path(), reference].into_iter().zip(&mut times) {
            let start = Instant::now();
            let console = start_console(binary, &server).await;
            times.scans.push(start.elapsed());

            times.changes.extend(time_waiters(&console, session).await?);
        }
    }

    let [(scan, change), (older_scan, older_change)] = times.map(|times| {
        let fastest_scan = Quantiles::of(times.scans).percentile(0.0);
        (fastest_scan, Quantiles::of(times.changes).percentile(50.0))
    });
    let row = |name: &str, took, reference, format: fn(Duration) -> String| {
        let name = format!("fleet: {name}; against the older console");
        duration_row(name, took, reference, MAX_RATIO, format).against_other_build()
    };

    Ok(vec![
        row("first scan until live", scan, older_scan, format_seconds),
        row(
            "a new waiter until its frame, p50",
            change,
            older_change,
            format_millis,
        ),
    ])
}

/// Looks for the waiter's name in the JSON, because the frames of two builds have different types.
async fn time_waiters(
    console: &Console,
    session: &Session,
) -> Result<Vec<Duration>, Box<dyn Error>> {
    let mut stream = console.stream(Codec::Json).await;
    let path = ZnodePath::parse(LOCK)?;
    stream.subscribe(View::Lock { path }).await;

    let mut wait_for_contender = async |number: usize| {
        let name = kazoo_contender(number);
        let is_shown = |message| matches!(message, Message::Text(text) if text.contains(&name));
        let shown = async { while !is_shown(stream.next_message().await) {} };
        timeout(TIMEOUT, shown).await
    };
    wait_for_contender(0).await?;

    let mut ticks = interval(CHANGE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let end = Instant::now() + measurement_time() / 15;
    let mut times = Vec::new();

    while Instant::now() < end {
        let number = times.len() + 1;
        let waiter = contender(number);

        ticks.tick().await;
        let sent = Instant::now();
        session.create(&waiter, "", Mode::Ephemeral).await?;
        wait_for_contender(number).await?;
        times.push(sent.elapsed());

        ticks.tick().await;
        session.delete(&waiter).await?;
    }
    Ok(times)
}

fn contender(number: usize) -> String {
    format!("{LOCK}/{}", kazoo_contender(number))
}
