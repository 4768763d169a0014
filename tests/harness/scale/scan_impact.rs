//! Measures the latency of another client, with and without a console that scans.

use std::cell::Cell;
use std::time::{Duration, Instant};

use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;
use zookeeper_client::Client;

use super::Quantiles;
use super::seeded_zookeeper::{self, Budget, SeededZooKeeper};
use crate::zookeeper;

const ZNODE: &str = "/impact";
const REQUEST_INTERVAL: Duration = Duration::from_millis(2);
/// How often the phases with and without a console alternate. With several rounds, other load on
/// the machine affects both alike.
const ROUNDS: u32 = 5;

/// The phase that a request is counted in. Requests during `Idle`, such as those while a console
/// starts, are not evaluated.
#[derive(Clone, Copy, PartialEq)]
enum Phase {
    Idle,
    WithoutConsole,
    DuringScan,
}

#[derive(Debug, Clone)]
pub struct ScanImpact {
    pub without_console: Latency,
    pub during_scan: Latency,
    pub scan_duration: Duration,
}

#[derive(Debug, Clone)]
pub struct Latency {
    pub reads: Quantiles,
    pub writes: Quantiles,
}

/// Starts the console repeatedly, because a scan is short. `span` is the time for each phase.
pub async fn measure(seeded: &SeededZooKeeper, span: Duration) -> ScanImpact {
    let client = seeded_zookeeper::client(&seeded.zookeeper.connect()).await;
    zookeeper::put(&client, ZNODE, b"").await;
    let phase = Cell::new(Phase::Idle);
    let stop = CancellationToken::new();
    let rounds = async {
        // Let the server warm up.
        tokio::time::sleep(span / 4).await;
        let mut scans = 0;
        let mut scan_time = Duration::ZERO;
        for round in 1..=ROUNDS {
            phase.set(Phase::WithoutConsole);
            tokio::time::sleep(span / ROUNDS).await;
            phase.set(Phase::Idle);

            // Start consoles until the scans so far have lasted as long as the phases without a
            // console.
            while scan_time < span * round / ROUNDS {
                let console = seeded.console(Budget::Default).await;
                console.lower_priority();
                let start = Instant::now();
                phase.set(Phase::DuringScan);
                console.wait_until_live(Duration::from_secs(600)).await;
                phase.set(Phase::Idle);
                scan_time += start.elapsed();
                scans += 1;
            }
        }
        stop.cancel();

        scan_time / scans
    };
    let (samples, scan) = tokio::join!(measure_requests(&client, &stop, &phase), rounds);

    let latency = |phase| {
        let quantiles = |write| {
            let matching = samples
                .iter()
                .filter(|sample| (sample.phase, sample.write) == (phase, write));
            Quantiles::of(matching.map(|sample| sample.took).collect())
        };

        Latency {
            reads: quantiles(false),
            writes: quantiles(true),
        }
    };

    ScanImpact {
        without_console: latency(Phase::WithoutConsole),
        during_scan: latency(Phase::DuringScan),
        scan_duration: scan,
    }
}

struct Sample {
    phase: Phase,
    write: bool,
    took: Duration,
}

/// Measures the latency of requests until `stop`. A request that spans two phases is ignored.
async fn measure_requests(
    client: &Client,
    stop: &CancellationToken,
    phase: &Cell<Phase>,
) -> Vec<Sample> {
    let mut ticks = interval(REQUEST_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut samples = Vec::new();
    let mut write = false;
    while stop.run_until_cancelled(ticks.tick()).await.is_some() {
        write = !write;
        let before = phase.get();
        let sent = Instant::now();

        if write {
            client
                .set_data(ZNODE, &[b'x'; 64], None)
                .await
                .expect("a write");
        } else {
            client.get_data(ZNODE).await.expect("a read");
        }

        let took = sent.elapsed();
        if phase.get() == before {
            samples.push(Sample {
                phase: before,
                write,
                took,
            });
        }
    }

    samples
}
