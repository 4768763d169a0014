//! Runs the whole mirror against a simulated ZooKeeper, on a paused clock, and checks four
//! properties:
//!
//! 1. After the writes end, the mirror equals the server.
//! 2. A live revision shows only holders that the server had within the mirror's stated age, and
//!    has every member that is older than that age.
//! 3. After a refresh, the subtree has every write that was confirmed before the refresh.
//! 4. A reply has at most 32 MiB, or one znode or listing, and at most 128 MiB are in flight.
//!
//! Set `ZOOSCOPE_SEED` to repeat one seed and print its requests. Set `ZOOSCOPE_SIMULATION_SECONDS`
//! to try new seeds for that many seconds.

mod conformance;
mod load;
mod network;
mod properties;
mod scenarios;
mod schedule;
mod server;

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use futures::FutureExt as _;
use futures::future::{LocalBoxFuture, select_all};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;
use zooscope_host::clock::Clock;
use zooscope_protocol::{Timestamp, ZnodePath};

use self::network::Network;
use self::properties::Violation;
use self::schedule::{Schedule, Setting, lock, path};
use self::server::{Transaction, Write};
use super::follower::Follower;
use super::{Mirror, Reread};
use crate::demand::Demand;
use crate::memory::MemoryBudget;
use crate::options::{Options, ReadRate};

const FIXED_SEEDS: u64 = 60;
const STEPS: usize = 60;
const SETTLE_TIMEOUT: Duration = Duration::from_secs(120);
/// How often the properties are checked. Checking each revision is not enough, because the mirror's
/// stated age also changes between revisions.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

struct Simulation {
    setting: Setting,
    network: Network,
    mirror: Mirror,
    _follower: AbortOnDropHandle<()>,
}

impl Simulation {
    /// Starts the simulated server and the mirror. Tokio's clock must be paused.
    fn start(setting: Setting, random: Rng) -> Self {
        let network = Network::new(setting, random);
        network.commit(setting.first_tree());

        // These rates are the defaults of the configuration.
        let read_rate = ReadRate {
            requests_per_second: NonZeroU32::new(500).unwrap(),
            kib_per_second: NonZeroU32::new(16_384).unwrap(),
            is_adaptive: setting.is_rate_adaptive,
        };
        let options = Arc::new(Options {
            read_rate,
            ..Options::for_tests()
        });
        let started = Instant::now();
        let clock = Clock::new(move || Timestamp(started.elapsed().as_millis() as i64));
        let (writer, mirror) = super::create(&options, clock);

        let connector = Arc::new(network.clone());
        let memory = Arc::new(MemoryBudget::new(None));
        let (_, reports) = watch::channel(Arc::default());
        let mut follower = Follower::new(
            options,
            connector,
            writer,
            &memory,
            Demand::default(),
            reports,
        );
        let follower = tokio::spawn(async move { follower.run().await });

        Self {
            setting,
            network,
            mirror,
            _follower: AbortOnDropHandle::new(follower),
        }
    }

    fn commit(&self, writes: impl IntoIterator<Item = Write>) {
        self.network
            .commit(Transaction::Multi(writes.into_iter().collect()));
    }

    async fn shows_within(&self, path: &ZnodePath, limit: Duration) -> bool {
        let revision = self
            .mirror
            .wait_for(limit, |revision| revision.tree.get(path).is_some());
        revision.await.tree.get(path).is_some()
    }

    /// Checks the locks while `writing` runs, and until the mirror equals the server.
    async fn check(
        &self,
        writing: impl Future<Output = Result<(), Violation>>,
    ) -> Result<(), Violation> {
        let until_equal = async {
            writing.await?;
            self.settle().await
        };

        tokio::select! {
            biased;
            violation = self.watch_locks() => Err(violation),
            result = until_equal => result,
        }
    }

    async fn write(&self, mut schedule: Schedule) -> Result<(), Violation> {
        // In three of four runs, wait before writing. In the others, the writes race with the first
        // scan.
        if schedule.random.u8(..4) > 0 {
            sleep(Duration::from_secs(3)).await;
        }

        let mut refreshes = Vec::new();
        for _ in 0..STEPS {
            let transactions = schedule.next_transactions(&self.network.0.lock().server);
            for transaction in transactions {
                self.network.commit(transaction);

                match schedule.random.u16(..400) {
                    0 => self.network.cut(),
                    1..20 => refreshes.push(self.refresh(schedule.any_znode()).boxed_local()),
                    20..50 if self.setting.idle_locks == 0 => {
                        refreshes.push(self.refresh(path("/app")).boxed_local());
                    }
                    _ => {}
                }

                let end = Instant::now() + schedule.next_pause();
                let finished = tokio::time::timeout_at(end, finish(&mut refreshes)).await;
                finished.unwrap_or(Ok(()))?;
                tokio::time::sleep_until(end).await;
            }
        }
        finish(&mut refreshes).await
    }

    async fn refresh(&self, top: ZnodePath) -> Result<(), Violation> {
        let state = self.network.0.lock().history.newest();
        let refreshed = timeout(
            SETTLE_TIMEOUT * 5,
            self.mirror.refresh(Reread::subtree(&top)),
        )
        .await;
        if !refreshed.expect("a refresh ends") {
            return Ok(());
        }

        let tree = &self.mirror.current().tree;
        let outdated = self
            .network
            .0
            .lock()
            .history
            .find_outdated(tree, &top, state);
        outdated.map_or(Ok(()), |path| Err(Violation::LostWrite(path)))
    }

    /// Waits until the mirror is live and equals the server. Also fails if a reply so far was too
    /// large.
    async fn settle(&self) -> Result<(), Violation> {
        let started = Instant::now();
        loop {
            sleep(Duration::from_millis(500)).await;

            let mut state = self.network.0.lock();
            if let Some(violation) = state.overload.take() {
                return Err(violation);
            }

            let history = &state.history;
            let tree = &self.mirror.current().tree;
            let violation = match history.find_outdated(tree, &ZnodePath::root(), history.newest())
            {
                Some(path) => Violation::NeverEqual(path),
                None if self.mirror.stats().is_live => return Ok(()),
                None => Violation::NeverLive,
            };
            if started.elapsed() > SETTLE_TIMEOUT {
                return Err(violation);
            }
        }
    }

    async fn watch_locks(&self) -> Violation {
        let locks: Vec<_> = (0..self.setting.busy_locks).map(lock).collect();
        let mut changes = self.mirror.changes();
        loop {
            timeout(CHECK_INTERVAL, changes.changed(false)).await.ok();
            if let Err(violation) = locks.iter().try_for_each(|lock| self.check_lock(lock)) {
                return violation;
            }
        }
    }

    fn check_lock(&self, lock: &ZnodePath) -> Result<(), Violation> {
        let stats = self.mirror.stats();
        let Some(mut age) = stats
            .stale_ms
            .filter(|_| stats.is_live)
            .map(Duration::from_millis)
        else {
            return Ok(());
        };

        // This is a documented blind spot: a directory that is private for a moment can lose its
        // child watch, and the mirror needs time to notice that.
        let history = &self.network.0.lock().history;
        let search_time = Duration::from_millis(500 + self.setting.delay_ms.1 * 20);
        if self.setting.idle_locks > 0 && history.was_private(lock, age + search_time) {
            age += search_time;
        }

        history.check_lock(&self.mirror.current(), lock, age)
    }
}

/// Waits for all refreshes. They are polled in a fixed order to keep the simulation repeatable,
/// because Tokio's `watch` wakes its receivers in random order.
async fn finish(
    refreshes: &mut Vec<LocalBoxFuture<'_, Result<(), Violation>>>,
) -> Result<(), Violation> {
    while !refreshes.is_empty() {
        let (result, index, _) = select_all(refreshes.iter_mut()).await;
        drop(refreshes.remove(index));
        result?;
    }
    Ok(())
}

fn run_seed(seed: u64) -> (Result<(), Violation>, Network) {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).build().unwrap();

    runtime.block_on(async {
        let mut schedule = Schedule::new(seed);
        let simulation = Simulation::start(schedule.setting, schedule.random.fork());
        let result = simulation.check(simulation.write(schedule)).await;
        (result, simulation.network)
    })
}

fn variable(name: &str) -> Option<u64> {
    std::env::var(name)
        .ok()
        .map(|text| text.parse().expect(name))
}

#[test]
fn mirror_keeps_its_promises() {
    let chosen = variable("ZOOSCOPE_SEED");
    let limit = variable("ZOOSCOPE_SIMULATION_SECONDS").map(Duration::from_secs);
    let seeds = match (chosen, limit) {
        (Some(seed), _) => seed..seed + 1,
        (None, Some(_)) => u64::from(fastrand::u32(..))..u64::MAX,
        (None, None) => 0..FIXED_SEEDS,
    };

    let started = std::time::Instant::now();
    let mut passed = 0;
    let mut failed = 0;
    for seed in seeds.take_while(|_| limit.is_none_or(|limit| started.elapsed() < limit)) {
        let run = std::panic::catch_unwind(|| run_seed(seed));
        let (result, network) = run.unwrap_or_else(|_| panic!("ZOOSCOPE_SEED={seed}"));

        let state = network.0.lock();
        for (time, step) in state.trace.iter().filter(|_| chosen.is_some()) {
            println!("{time:>8.3?} {step:?}");
        }
        match result {
            Ok(()) => passed += 1,
            Err(violation) => {
                println!("ZOOSCOPE_SEED={seed}: {violation}; {:?}", state.setting);
                failed += 1;
            }
        }
    }

    println!("{passed} seeds have passed");
    assert_eq!(failed, 0);
}
