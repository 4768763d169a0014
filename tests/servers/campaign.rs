//! Tests that the console never shows wrong data as live, whichever way it connects to three
//! servers. Clients of kazoo and Curator take turns at locks on all three, and the console is
//! compared with their own log. The console's statements about the number of servers must not stay
//! false either.
//!
//! `ZOOSCOPE_ENSEMBLE_SECONDS` sets the length of each of the two parts, without faults and with
//! them. `ZOOSCOPE_SEED` repeats the random choices of an earlier run.

mod faults;
mod numbers;
mod truth;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use futures::future::join_all;
use harness::ensemble::{Ensemble, Topology};
use harness::random::Random;
use harness::wait::env_seconds;
use harness::zookeeper::{self, Options};
use harness::{Console, Peer, clock, eventually, print_line};
use serde_json::json;
use tokio_util::sync::CancellationToken;
use zooscope_protocol::api::{LockBody, STATUS_HEADER};
use zooscope_protocol::cluster::ensemble::Ensemble as Report;
use zooscope_protocol::stream::view::FindingList;
use zooscope_protocol::{Finding, RefusalCode, Severity, Timestamp};

use self::faults::Fault;
use self::numbers::{Census, MAX_FALSE_MS, Statement};
use self::truth::Turn;
use crate::addresses::load_balancer;
use crate::health::REPORT;
use crate::sickness::NO_ADMIN;

/// The maximum age of the data in an answer that claims to be live.
const MAX_AGE_MS: i64 = 3_000;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(300);
const CENSUS_INTERVAL: Duration = Duration::from_millis(700);
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);
/// The login that all clients share, because each must be able to watch the contender before it.
/// The console has no login.
const LOGIN: &str = "app:secret";

/// How a console connects to the servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shape {
    /// The address of one server, which is a follower at first.
    OneServer,
    /// A load balancer without health checks. The servers cannot be reached in another way.
    RoundRobin,
    /// The secure ports of all servers, and no AdminServer.
    TlsOnly,
}

/// A lock with one client on each server.
struct ContendedLock {
    path: &'static str,
    /// How many of the three clients create znodes that the console may not read.
    private: usize,
    /// The range of hold times. Some holds must be longer than `MAX_AGE_MS`, or a missing holder
    /// would never count as a mismatch.
    hold_ms: [u32; 2],
}

const LOCKS: [ContendedLock; 6] = [
    ContendedLock {
        path: "/kazoo/fast",
        private: 0,
        hold_ms: [50, 1_000],
    },
    ContendedLock {
        path: "/kazoo/slow",
        private: 0,
        hold_ms: [7_000, 10_000],
    },
    ContendedLock {
        path: "/kazoo/private",
        private: 3,
        hold_ms: [200, 6_000],
    },
    ContendedLock {
        path: "/curator/open",
        private: 0,
        hold_ms: [200, 6_000],
    },
    ContendedLock {
        path: "/curator/fast",
        private: 1,
        hold_ms: [50, 1_000],
    },
    ContendedLock {
        path: "/curator/mixed",
        private: 2,
        hold_ms: [200, 6_000],
    },
];

/// One answer of the console about one lock.
#[derive(Debug)]
struct Sample {
    lock: &'static str,
    /// The period in which the answer must have been true: from `MAX_AGE_MS` before the request
    /// until the response.
    period: RangeInclusive<i64>,
    is_live: bool,
    /// The znode names of the holders.
    holders: Vec<String>,
    findings: Vec<Finding>,
}

/// A console, and how it connects to the servers.
struct Observer {
    shape: Shape,
    console: Console,
    /// The TLS addresses of the servers. The list is empty unless this console uses TLS.
    secure_servers: Vec<String>,
}

/// Everything that one console has answered during a part of the campaign.
struct Observations {
    shape: Shape,
    samples: Vec<Sample>,
    censuses: Vec<Census>,
}

/// The clients, and the consoles that observe them. The consoles of all [`Shape`]s see the same
/// servers and the same faults.
struct Campaign {
    observers: Vec<Observer>,
    peers: [Peer; 2],
    /// The addresses of the servers, without TLS.
    servers: Vec<String>,
}

impl Observer {
    async fn start(shape: Shape, ensemble: &Ensemble) -> Self {
        let mut settings = String::new();
        let connect = match shape {
            Shape::OneServer => ensemble.servers[ensemble.followers().await[0]].connect(),
            // The load balancer needs its own IP address. On that of a member, the console would
            // take it for that member.
            Shape::RoundRobin => load_balancer("127.0.0.9", &ensemble.servers).await,
            Shape::TlsOnly => {
                settings = format!("{NO_ADMIN}\n{}", ensemble.tls_table("tls"));
                ensemble.secure_connect()
            }
        };

        let config = format!("[[cluster]]\nname = 'test'\nzookeeper = '{connect}'\n{settings}");
        let console = Console::start_configured(&config).await;
        console.wait_until_live(RECOVERY_TIMEOUT).await;

        // On a busy machine, a new server takes longer for its first TLS handshakes than the
        // console waits.
        eventually("all servers answer", RECOVERY_TIMEOUT, async || {
            let report: Report = console.get_json(REPORT).await;
            let is_warning = |finding: &Finding| finding.severity >= Severity::Warn;
            match report.count.serving == 3 && !report.findings.iter().any(is_warning) {
                true => Ok(()),
                false => Err((shape, report)),
            }
        })
        .await;

        let secure = connect.split(',').filter(|_| shape == Shape::TlsOnly);
        Self {
            shape,
            console,
            secure_servers: secure.map(str::to_owned).collect(),
        }
    }

    /// Samples all locks and the servers until the end.
    async fn observe(&self, servers: &[String], ended: &CancellationToken) -> Observations {
        let sample_lock = async |lock: &ContendedLock| {
            let mut samples = Vec::new();
            while !ended.is_cancelled() {
                samples.push(self.sample(lock.path).await);
                tokio::time::sleep(SAMPLE_INTERVAL).await;
            }
            samples
        };

        let count_servers = async {
            let mut censuses = Vec::new();
            while !ended.is_cancelled() {
                censuses.push(Census::take(&self.console, servers, &self.secure_servers).await);
                tokio::time::sleep(CENSUS_INTERVAL).await;
            }
            censuses
        };

        let sample_locks = join_all(LOCKS.iter().map(sample_lock));
        let (samples, censuses) = tokio::join!(sample_locks, count_servers);
        Observations {
            shape: self.shape,
            samples: samples.into_iter().flatten().collect(),
            censuses,
        }
    }

    async fn sample(&self, lock: &'static str) -> Sample {
        let asked = clock::now().0;
        let reply = self
            .console
            .get(&format!("/clusters/test/locks/at?path={lock}"))
            .await;
        let period = asked - MAX_AGE_MS..=clock::now().0;

        let is_live = reply.headers[STATUS_HEADER] == "live";
        let (holders, findings) = match reply.result::<LockBody>() {
            Ok(body) => (
                body.lock
                    .holders
                    .into_iter()
                    .map(|holder| holder.name)
                    .collect(),
                body.lock.findings,
            ),
            Err(problem) => {
                assert!(
                    !is_live || problem.code == RefusalCode::NoLock,
                    "{problem:?}"
                );
                Default::default()
            }
        };

        Sample {
            lock,
            period,
            is_live,
            holders,
            findings,
        }
    }

    /// The index of the server with the console's session, if the console knows it.
    async fn own_server(&self) -> Option<usize> {
        let report: Report = self.console.get_json(REPORT).await;
        let own = report.servers.iter().find(|server| server.has_console)?;
        Some(own.id? as usize - 1)
    }

    /// Waits until the console has recovered from a fault. Call it only when all servers serve
    /// again.
    async fn wait_for_recovery(&self, servers: &[String]) {
        let shape = self.shape;
        let serving = Instant::now();
        self.console.wait_until_live(RECOVERY_TIMEOUT).await;
        print_line(&format!(
            "{} {shape:?} is live, {:.1?} after all servers served",
            clock::now(),
            serving.elapsed()
        ));

        // Wrong data that the fault has left behind counts as a mismatch only once it is older than
        // `MAX_AGE_MS`.
        tokio::time::sleep(Duration::from_millis(2 * MAX_AGE_MS as u64)).await;

        // Wait until all statements are true. Otherwise the next fault could make an outdated
        // statement true again.
        let what = format!("all numbers of {shape:?} are true");
        eventually(&what, RECOVERY_TIMEOUT, async || {
            let census = Census::take(&self.console, servers, &self.secure_servers).await;
            let false_statements = census.false_statements();
            if false_statements.is_empty() {
                return Ok(());
            }

            let report: Report = self.console.get_json(REPORT).await;
            let rows = report.servers.into_iter();
            let rows: Vec<_> = rows.map(|it| (it.name, it.role, it.blind_spot)).collect();
            Err((false_statements, rows, census))
        })
        .await;
    }
}

impl Campaign {
    async fn start(random: &mut Random) -> (Self, Ensemble) {
        // A follower that is cut off serves old data for eight seconds.
        let options = Options {
            extra: vec!["syncLimit=16".to_owned()],
            ..Ensemble::options()
        };
        let ensemble = Ensemble::start_with(
            options,
            Topology {
                proxied: true,
                tls: true,
                ..Topology::default()
            },
        )
        .await;
        let connect = ensemble.connect();

        // Curator would create containers, whose sequence numbers start again when they are
        // deleted.
        let client = zookeeper::client(&connect).await;
        for lock in &LOCKS {
            zookeeper::put(&client, lock.path, b"").await;
        }

        let peers = [Peer::kazoo(&connect).await, Peer::curator(&connect).await];
        for lock in &LOCKS {
            let peer = peers
                .iter()
                .find(|peer| lock.path.contains(peer.library))
                .unwrap();
            for (index, server) in ensemble.servers.iter().enumerate() {
                peer.command(json!({
                    "do": "work", "client": format!("{}#{index}", lock.path), "server": server.connect(),
                    "path": lock.path, "login": LOGIN, "private": index < lock.private, "hold_ms": lock.hold_ms,
                    "seed": random.pick(0..1 << 31),
                }))
                .await;
            }
        }

        for lock in &LOCKS {
            zookeeper::wait_for_children(&client, lock.path, ensemble.servers.len()).await;
        }

        let shapes = [Shape::OneServer, Shape::RoundRobin, Shape::TlsOnly];
        let campaign = Self {
            observers: join_all(shapes.map(|shape| Observer::start(shape, &ensemble))).await,
            peers,
            servers: connect.split(',').map(str::to_owned).collect(),
        };
        (campaign, ensemble)
    }

    async fn observe(&self, scenario: impl Future<Output = ()>) -> Vec<Observations> {
        let ended = CancellationToken::new();
        let scenario = async {
            scenario.await;
            ended.cancel();
        };

        let observers = self.observers.iter();
        let observing = observers.map(|observer| observer.observe(&self.servers, &ended));
        tokio::join!(join_all(observing), scenario).0
    }

    /// Observes the consoles while no fault happens. Any warning or critical finding fails the
    /// test.
    async fn observe_without_faults(&self, length: Duration) -> Vec<Observations> {
        let mut findings = Vec::new();
        let scenario = async {
            let start = Instant::now();
            while start.elapsed() < length {
                for Observer { shape, console, .. } in &self.observers {
                    let list: FindingList = console.get_json("/clusters/test/findings").await;
                    findings.extend(list.rows.into_iter().map(|finding| (*shape, finding)));
                }
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        };
        let all = self.observe(scenario).await;

        for Observations { shape, samples, .. } in &all {
            let sampled = samples.iter().flat_map(|sample| &sample.findings);
            findings.extend(sampled.map(|finding| (*shape, finding.clone())));
        }
        let warnings: BTreeSet<String> = findings
            .iter()
            .filter(|(_, finding)| finding.severity >= Severity::Warn)
            .map(|(shape, finding)| format!("{shape:?}: {}", finding.statement))
            .collect();
        assert!(warnings.is_empty(), "{warnings:#?}");
        all
    }

    /// Causes random faults for `length`. Each kind of fault happens once before any is repeated,
    /// and every kind happens.
    async fn cause_faults(&self, ensemble: &mut Ensemble, length: Duration, random: &mut Random) {
        let start = Instant::now();
        let mut count = 0;
        let mut remaining = Vec::new();

        while start.elapsed() < length || count < Fault::ALL.len() {
            if remaining.is_empty() {
                remaining = Fault::ALL.to_vec();
            }

            let fault = remaining.swap_remove(random.pick(0..remaining.len()));
            let duration = fault.duration(count < Fault::ALL.len(), random);
            let own = join_all(self.observers.iter().map(Observer::own_server)).await;
            fault.happen(duration, ensemble, &own, random).await;
            count += 1;

            let observers = self.observers.iter();
            join_all(observers.map(|observer| observer.wait_for_recovery(&self.servers))).await;
        }
    }

    /// Waits until each lock has changed hands once more, and returns the clients' log. That last
    /// turn puts an end time on all earlier turns.
    async fn complete_log(&self) -> Vec<Turn> {
        let now = clock::now().0;
        eventually("each lock changes hands", RECOVERY_TIMEOUT, async || {
            let mut turns = Vec::new();
            for peer in &self.peers {
                let mut reply = peer.command(json!({"do": "log"})).await;
                turns.extend(serde_json::from_value::<Vec<Turn>>(reply["turns"].take()).unwrap());
            }

            let moves = |path: &&str| {
                turns
                    .iter()
                    .any(|turn| turn.lock == *path && turn.acquired_ms > now)
            };

            match LOCKS.iter().map(|lock| lock.path).find(|path| !moves(path)) {
                Some(stuck) => Err(stuck),
                None => Ok(turns),
            }
        })
        .await
    }
}

impl Observations {
    /// Compares the sampled holders with the clients' log, and prints the result. Returns the first
    /// mismatches, and the locks with too few live samples to prove anything.
    fn check_holders(&self, log: &[Turn], min_live_percent: usize) -> Vec<String> {
        let Self { shape, samples, .. } = self;

        let mut mismatches = Vec::new();
        let mut rarely_live = Vec::new();
        for lock in &LOCKS {
            let turns: Vec<Turn> = log
                .iter()
                .filter(|turn| turn.lock == lock.path)
                .cloned()
                .collect();
            let of_lock = || samples.iter().filter(|sample| sample.lock == lock.path);
            let live: Vec<&Sample> = of_lock().filter(|sample| sample.is_live).collect();
            if live.len() * 100 <= of_lock().count() * min_live_percent {
                rarely_live.push(format!("{shape:?} is rarely live: {}", lock.path));
            }

            for sample in live {
                let holder = sample.holders.first().map(String::as_str);
                if sample.holders.len() > 1 || !truth::is_possible(&turns, holder, &sample.period) {
                    let at = *sample.period.end();
                    let logged = turns.iter().rfind(|turn| turn.acquired_ms <= at);
                    mismatches.push(format!(
                        "{shape:?} is live and wrong: {} shown {:?}, logged {logged:?}",
                        Timestamp(at),
                        sample.holders
                    ));
                }
            }
        }

        let live = samples.iter().filter(|sample| sample.is_live).count();
        print_line(&format!(
            "{shape:?}: {} turns, {} samples, {live} of them live, {} mismatches",
            log.len(),
            samples.len(),
            mismatches.len()
        ));

        mismatches.into_iter().take(40).chain(rarely_live).collect()
    }

    /// Checks the console's statements about the number of servers, and prints the result. Returns
    /// the statements that stayed false. It also reports `required` if the console never stated it,
    /// because a console that states nothing would otherwise pass.
    fn check_numbers(&self, required: Statement) -> Vec<String> {
        let Self {
            shape, censuses, ..
        } = self;
        let falsehoods = numbers::falsehoods(censuses);
        let made = censuses.iter().flat_map(|census| &census.statements);
        let made: BTreeSet<&Statement> = made.collect();

        let longest = falsehoods.first().map(ToString::to_string);
        print_line(&format!(
            "{shape:?}: {made:?}; the longest false statement: {}",
            longest.as_deref().unwrap_or("none")
        ));

        let lasting = falsehoods.iter().filter(|one| one.false_ms > MAX_FALSE_MS);
        let lasting = lasting.map(|falsehood| format!("{shape:?} wrongly states {falsehood}"));
        let missing =
            (!made.contains(&required)).then(|| format!("{shape:?} never states {required:?}"));
        lasting.chain(missing).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn holders_and_numbers_are_right_in_each_shape() {
    let calm_length = env_seconds("ZOOSCOPE_ENSEMBLE_SECONDS", 45);
    let fault_length = env_seconds("ZOOSCOPE_ENSEMBLE_SECONDS", 0);
    let mut random = Random::seeded("ensemble campaign");
    let (campaign, mut ensemble) = Campaign::start(&mut random).await;

    let calm = campaign.observe_without_faults(calm_length).await;
    let faults = campaign.cause_faults(&mut ensemble, fault_length, &mut random);
    let troubled = campaign.observe(faults).await;
    let log = campaign.complete_log().await;

    let mut failures = Vec::new();
    // Each part has the share of samples, in percent, that must be live, and a statement that every
    // console must have made.
    for (part, all, min_live_percent, required) in [
        ("without faults", calm, 75, Statement::Serving(3)),
        ("with faults", troubled, 25, Statement::Down),
    ] {
        print_line(&format!("ensemble campaign {part}"));
        for observations in all {
            failures.extend(observations.check_holders(&log, min_live_percent));
            failures.extend(observations.check_numbers(required));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));

    for observer in &campaign.observers {
        observer.console.assert_no_panic();
    }
}
