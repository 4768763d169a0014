//! ZooKeeper 3.10 with its defaults: no AdminServer, and no four-letter word but `srvr`. The tests
//! follow the console's advice.

use std::fs;

use futures::future::join_all;
use harness::ensemble::Ensemble;
use harness::requirements::read_document;
use harness::zookeeper::{self, Options, PrivateZooKeeper};
use harness::{Console, TIMEOUT, eventually};
use zooscope_protocol::cluster::ensemble::{Ensemble as Report, EnsembleServer};
use zooscope_protocol::tree::session::{SessionSource, SourceKind};

use crate::health::{REPORT, start_console};
use crate::routes::{SOURCES_TIMEOUT, assert_releases_lock};
use crate::sessions::{admin_url, assert_client_matches_socket, wait_for_admin_server};
use crate::sickness::{wait_for, wait_for_health};

const SOURCES: &str = "/clusters/test/sources";
const ENABLE_ADMIN_SERVER: &str = "admin.enableServer=true";
/// The prefixes of the lines in `zoo.cfg` that are kept: addresses, ports, and the settings that
/// have no default.
const KEPT_PREFIXES: [&str; 6] = [
    "clientPort",
    "admin.server",
    "server.",
    "dataDir",
    "initLimit",
    "syncLimit",
];

/// Returns the options for ZooKeeper 3.10. They reserve a port for the AdminServer, so that the
/// console would find it if ZooKeeper started it by default.
fn options() -> Options {
    Options {
        admin_server: true,
        ..zookeeper::version("3.10.0")
    }
}

/// Replaces the harness's settings in `zoo.cfg` with `extra`, and restarts the server.
async fn restart_with_defaults(server: &mut PrivateZooKeeper, extra: &[&str]) {
    let file = server.directory().join("zoo.cfg");
    let config = fs::read_to_string(&file).unwrap();

    let mut lines: Vec<_> = config.lines().collect();
    lines.retain(|line| KEPT_PREFIXES.iter().any(|prefix| line.starts_with(prefix)));
    lines.extend(extra);

    fs::write(file, lines.join("\n")).unwrap();
    server.restart().await.unwrap();
}

async fn start_console_for(server: &PrivateZooKeeper) -> Console {
    let settings = format!("admin = '{}'", admin_url(server));
    start_console(&server.connect(), &settings).await
}

/// Waits until the console can get a session list from no server, and advises adding `line` to the
/// configuration of each.
async fn wait_for_advice(console: &Console, line: &str) {
    let is_advised = |source: &SessionSource| {
        let advice = source.problem_text().unwrap_or_default();
        source.by == SourceKind::Nothing && advice.contains(line)
    };

    eventually(&format!("{line} is advised"), TIMEOUT, async || {
        let sources: Vec<SessionSource> = console.get_json(SOURCES).await;
        let has_advice = !sources.is_empty() && sources.iter().all(is_advised);
        if has_advice { Ok(()) } else { Err(sources) }
    })
    .await;

    let guide = read_document("install/zookeeper.md");
    assert!(guide.contains(line), "the guide lacks {line}");
}

fn values_beyond_srvr(server: &EnsembleServer) -> [Option<u64>; 3] {
    [server.watches, server.open_files, server.disk_bytes]
}

async fn wait_for_all_values(console: &Console, by: SourceKind) {
    eventually("no value is missing", SOURCES_TIMEOUT, async || {
        let sources: Vec<SessionSource> = console.get_json(SOURCES).await;
        let report: Report = console.get_json(REPORT).await;

        let mut values = report.servers.iter().flat_map(values_beyond_srvr);
        let has_values = values.all(|value| value.is_some()) && report.whitelist.is_none();
        let has_sessions = sources.iter().all(|source| source.by == by);

        if report.at.is_some()
            && sources.len() == report.servers.len()
            && has_values
            && has_sessions
        {
            Ok(())
        } else {
            Err((sources, report))
        }
    })
    .await;
}

#[tokio::test]
async fn default_ensemble_works_and_whitelist_shows_the_rest() {
    let mut ensemble = Ensemble::start(options()).await;
    let servers = ensemble.servers.iter_mut();
    join_all(servers.map(|server| restart_with_defaults(server, &[]))).await;

    let console = start_console_for(&ensemble.servers[0]).await;
    wait_for_health(&console).await;
    let report = wait_for(&console, "all serve, but values are missing", |report| {
        report.count.serving == 3 && report.whitelist.is_some()
    })
    .await;
    for server in &report.servers {
        assert_eq!(values_beyond_srvr(server), [None; 3]);
    }

    let whitelist = report.whitelist.unwrap();
    wait_for_advice(&console, &whitelist).await;
    assert_releases_lock(&console, &ensemble).await;

    for server in &mut ensemble.servers {
        restart_with_defaults(server, &[&whitelist]).await;
    }
    console.wait_until_live(TIMEOUT).await;
    wait_for_all_values(&console, SourceKind::FourLetterWords).await;
}

#[tokio::test]
async fn enabled_admin_server_replaces_the_whitelist() {
    let mut server = zookeeper::start(options()).await;
    restart_with_defaults(&mut server, &[]).await;
    wait_for_advice(&start_console_for(&server).await, ENABLE_ADMIN_SERVER).await;

    restart_with_defaults(&mut server, &[ENABLE_ADMIN_SERVER]).await;
    wait_for_admin_server(&server).await;

    // Start a new console, because the first one would not retry the AdminServer for a minute.
    let console = start_console_for(&server).await;
    assert_client_matches_socket(&console, &server, SourceKind::AdminServer).await;
    wait_for_all_values(&console, SourceKind::AdminServer).await;
}
