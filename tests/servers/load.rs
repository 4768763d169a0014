//! Tests the load of the servers: which clients cause it, how it is recorded, and that load alone
//! is not reported as a problem.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use futures::future::join_all;
use harness::console::run_command;
use harness::ensemble::Ensemble;
use harness::peers::Peer;
use harness::wait::env_seconds;
use harness::zookeeper::{self, EPHEMERAL, Options, silent_session};
use harness::{Console, eventually};
use serde_json::json;
use tokio::task::JoinSet;
use zookeeper_client::Client;
use zooscope_protocol::cluster::ensemble::{
    ClientHosts, Ensemble as Report, LoadHistory, Metric, WatchCount,
};
use zooscope_protocol::history::IncidentPage;
use zooscope_protocol::{FindingCode, Severity};

use crate::health::{ONLY_SRVR, REPORT, start_console};
use crate::routes::SOURCES_TIMEOUT;
use crate::sessions::{admin_url, wait_for_admin_server};
use crate::sickness::{LONG_SESSION, NO_ADMIN, options, wait_for, wait_for_health};

const CLIENTS: &str = "/clusters/test/ensemble/clients";

#[tokio::test]
async fn clients_are_summed_up_by_host() {
    let run = async |settings: &[&str], uses_admin: bool| {
        let server = zookeeper::start(Options {
            admin_server: true,
            ..options(settings)
        })
        .await;
        wait_for_admin_server(&server).await;
        let connect = server.connect();
        let _idle =
            join_all((0..5).map(|_| silent_session(&connect, "127.0.0.7", LONG_SESSION))).await;

        let client = zookeeper::client(&connect).await;
        let kazoo = Peer::kazoo(&connect).await;
        let [leaker, twin] = leak_watches(&kazoo, &client).await;
        let _child_watch = client.list_and_watch_children("/zookeeper").await.unwrap();

        let admin = if uses_admin {
            format!("admin = '{}'", admin_url(&server))
        } else {
            NO_ADMIN.to_owned()
        };
        let console = start_console(&connect, &admin).await;
        let clients = eventually("the reads are attributed", SOURCES_TIMEOUT, async || {
            join_all((0..50).map(|_| client.get_data("/"))).await;
            let clients: ClientHosts = console.get_json(&format!("{CLIENTS}?sort=requests")).await;
            match clients.hosts.first() {
                Some(host) if host.requests_per_second > Some(20) && host.limit.is_some() => {
                    Ok(clients)
                }
                _ => Err(clients),
            }
        })
        .await;

        let [busy, idle] = &clients.hosts[..] else {
            panic!("{clients:?}")
        };
        assert_eq!(
            (
                busy.host.as_str(),
                busy.sessions,
                busy.has_console,
                busy.watches
            ),
            ("127.0.0.1", 4, true, None)
        );
        assert_eq!(
            (idle.host.as_str(), idle.sessions, idle.requests_per_second),
            ("127.0.0.7", 5, Some(0))
        );
        assert_eq!(idle.share_of_limit(), "5 of 60");

        assert_eq!(clients.watches, None, "nobody has asked for a count");

        // The first host has 300 watches of the leaker, two of its twin, and one of the console's
        // mirror.
        let counted = count_watches(&console).await;
        let watches: Vec<_> = counted.hosts.iter().map(|host| host.watches).collect();
        assert_eq!(watches, [Some(303), Some(0)]);
        assert_leak_is_first(counted.watches.as_ref().unwrap(), &leaker, &twin);
        assert_eq!(count_watches(&console).await.watches, counted.watches);

        let page = format!("/clusters/test/sessions/at?session={leaker}");
        console
            .wait_for_json(&page, serde_json::Value::is_object)
            .await;

        let (status, output) =
            run_command(&["ensemble", "--watches", "--url", &console.url("")]).await;
        assert_eq!(status, Some(0), "{output}");
        for part in [leaker.as_str(), "/barriers/*", "(this console)"] {
            assert!(output.contains(part), "{output}");
        }

        if uses_admin {
            let blind = start_console(&connect, NO_ADMIN).await;
            let clients = blind
                .wait_for_json(CLIENTS, |clients: &ClientHosts| {
                    clients.whitelist().is_some()
                })
                .await;
            assert_eq!(clients.summary(), None);

            let refused = count_watches(&blind).await.watches.unwrap();
            assert_eq!(refused.summary(|number| number.to_string()), None);
            assert!(refused.caveats(|number| number.to_string())[0].contains("AdminServer"));
        }
    };

    tokio::join!(
        run(&["maxClientCnxns=60"], false),
        run(&["maxClientCnxns=60", ONLY_SRVR], true)
    );
}

/// Starts two clients, and returns their sessions. The first leaks a watch on each barrier. The
/// second, for comparison, sets as many watches, but on few paths.
async fn leak_watches(kazoo: &Peer, client: &Client) -> [String; 2] {
    zookeeper::put(client, "/settings", b"").await;

    let watch = async |name: &str, path: fn(u32) -> String| {
        let connect = json!({ "do": "client", "client": name, "timeout": 60 });
        let reply = kazoo.command(connect).await;

        let paths: Vec<String> = (0..300).map(path).collect();
        let command = json!({ "do": "watch", "client": name, "paths": paths });
        kazoo.command(command).await;
        reply["session"].as_str().unwrap().to_owned()
    };

    let twin = watch("twin", |number| format!("/settings/{}", number % 2)).await;
    let leaker = watch("leaker", |number| format!("/barriers/{number}/ready")).await;
    [leaker, twin]
}

async fn count_watches(console: &Console) -> ClientHosts {
    let url = format!("{CLIENTS}?watches=true&sort=watches");
    let is_counted = |clients: &ClientHosts| clients.watches.is_some();
    console.wait_for_json(&url, is_counted).await
}

fn assert_leak_is_first(count: &WatchCount, leaker: &str, twin: &str) {
    let console = count.console_session.unwrap().to_string();
    let sessions = count.sessions.iter();
    let sessions: Vec<_> = sessions
        .map(|row| (row.session.to_string(), row.watches))
        .collect();
    assert_eq!(
        sessions,
        [(leaker.to_owned(), 300), (twin.to_owned(), 2), (console, 1)]
    );
    assert!(count.sessions.iter().all(|row| row.client.is_some()));

    let directories = count.directories.iter();
    let directories: Vec<_> = directories
        .map(|row| (row.pattern.as_str(), row.watches, row.exists))
        .collect();
    assert_eq!(
        directories,
        [
            ("/barriers/*", 300, false),
            ("/settings", 2, true),
            ("/", 1, true)
        ]
    );
    // The server counts the test's watch on children, but does not list it.
    assert_eq!(count.unlisted, Some(1));
}

#[tokio::test]
async fn past_of_the_servers_survives_a_restart() {
    let mut server = zookeeper::start(options(&[])).await;
    let mut console = start_console(&server.connect(), NO_ADMIN).await;
    let has_latency = |report: &Report| {
        report
            .servers
            .iter()
            .any(|server| server.latency_us.and(server.disk_bytes).is_some())
    };
    let before = wait_for(&console, "the latency is known", has_latency).await;

    server.kill9();
    console.stop().await;
    console.restart().await;

    let past: Report = console
        .get_json(&format!("{REPORT}?at={}", before.at.unwrap()))
        .await;
    assert_eq!(
        (past.health, past.servers[0].znodes),
        (before.health, before.servers[0].znodes)
    );
    let too_early = console
        .get(&format!("{REPORT}?at=2020-01-01T00:00:00Z"))
        .await;
    assert!(
        too_early.text.contains("before_history"),
        "{}",
        too_early.text
    );

    let history: LoadHistory = console.get_json("/clusters/test/history/ensemble").await;
    let recorded: Vec<Metric> = history.series.iter().map(|series| series.metric).collect();
    for metric in [
        Metric::LatencyUs,
        Metric::RequestsPerSecond,
        Metric::Connections,
        Metric::Watches,
        Metric::Znodes,
        Metric::DiskBytes,
    ] {
        assert!(recorded.contains(&metric), "{metric}");
    }
}

/// Creates, reads and deletes ephemeral znodes, with many requests in flight.
async fn work(connect: String, directory: String, in_flight: usize, requests: Arc<AtomicU64>) {
    let client = Client::connector()
        .with_session_timeout(Duration::from_secs(30))
        .connect(&connect)
        .await
        .unwrap();
    zookeeper::put(&client, &directory, b"").await;

    let paths =
        futures::stream::iter(0_u64..).map(|number| format!("{directory}/{}", number % 500));
    let cycle = |path: String| {
        let (client, requests) = (&client, &requests);
        async move {
            let results = [
                client.create(&path, &[0; 100], &EPHEMERAL).await.is_ok(),
                client.get_data(&path).await.is_ok(),
                client.delete(&path, None).await.is_ok(),
            ];
            requests.fetch_add(results.map(u64::from).iter().sum(), Ordering::Relaxed);
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    paths.for_each_concurrent(in_flight, cycle).await;
}

async fn incidents(console: &Console) -> Vec<(FindingCode, Severity, String)> {
    let page: IncidentPage = console.get_json("/clusters/test/incidents").await;
    page.items
        .iter()
        .map(|incident| {
            (
                incident.finding.code(),
                incident.finding.severity,
                incident.finding.statement.to_string(),
            )
        })
        .collect()
}

/// `make soak` runs this test for five minutes, with more requests than the servers can take. It
/// uses ZooKeeper 3.9.3, which does not have the bug that leaves znodes unlisted.
#[tokio::test(flavor = "multi_thread")]
async fn load_and_a_rolling_restart_raise_no_false_alarm() {
    let length = env_seconds("ZOOSCOPE_LOAD_SECONDS", 6);
    let in_flight = harness::wait::env_count("ZOOSCOPE_LOAD_IN_FLIGHT", 1) as usize;
    // The short run does not sync to disk, because it shares the disk with other tests, which can
    // make the server really slow.
    let sync = if in_flight > 1 {
        "forceSync=yes"
    } else {
        "forceSync=no"
    };

    let options = Options {
        home: zookeeper::version("3.9.3").home,
        heap_mib: 256,
        tick_ms: 2_000,
        ..options(&["maxClientCnxns=60", sync])
    };
    let mut ensemble = Ensemble::start(options).await;

    // The first answers of a new server can be late enough to open an incident, so a throwaway
    // console warms the servers up.
    wait_for_health(&start_console(&ensemble.connect(), NO_ADMIN).await).await;
    let console = start_console(&ensemble.connect(), NO_ADMIN).await;
    wait_for_health(&console).await;

    let requests = Arc::default();
    let worker = |number| {
        work(
            ensemble.connect(),
            format!("/load-{number}"),
            in_flight,
            Arc::clone(&requests),
        )
    };
    let _workers: JoinSet<()> = (0..12).map(worker).collect();

    let start = Instant::now();
    while start.elapsed() < length {
        // This makes the console compare `dump` with its tree.
        console.get("/clusters/test/sources").await;
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
    let done = requests.load(Ordering::Relaxed);
    println!(
        "{} requests a second for {length:?}",
        done / length.as_secs()
    );
    assert!(done > 0);
    assert_eq!(incidents(&console).await, []);

    let leader = ensemble.leader().await;
    for index in ensemble.followers().await.into_iter().chain([leader]) {
        ensemble.servers[index].stop().await;
        ensemble.restart(index).await;

        let stale = console.get_json::<Report>(REPORT).await.at;
        wait_for(&console, "there is another round", |report| {
            report.at > stale
        })
        .await;
        wait_for_health(&console).await;
    }

    let mut found = incidents(&console).await;
    println!("{found:#?}");
    // During the restarts, only a warning about an unavailable server is allowed.
    found.retain(|(code, severity, _)| {
        *code != FindingCode::ServerUnavailable || *severity == Severity::Critical
    });
    assert_eq!(found, []);
}
