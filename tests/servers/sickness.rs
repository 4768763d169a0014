//! Tests servers that answer, but are unhealthy. Each test also checks a similar server that is
//! healthy.

use std::process::Command;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::join_all;
use harness::ensemble::Ensemble;
use harness::history::LOCK;
use harness::private::{self, contend};
use harness::requirements::package_file;
use harness::zookeeper::{self, EPHEMERAL_SEQUENTIAL, Options, PrivateZooKeeper, silent_session};
use harness::{Console, eventually};
use tokio::net::TcpStream;
use tokio_util::task::AbortOnDropHandle;
use zookeeper_client::{Client, CreateMode};
use zooscope_protocol::FindingCode;
use zooscope_protocol::cluster::ensemble::{
    CheckGap, CheckResult, Ensemble as Report, EnsembleHealth, HealthCheck, LoadHistory, MarkKind,
};
use zooscope_protocol::finding::CheckTopic;
use zooscope_protocol::history::LockTimeline;
use zooscope_protocol::history::problem::ProblemList;
use zooscope_protocol::stream::view::FindingList;

use crate::health::{ONLY_SRVR, PROBLEMS, REPORT, start_console};

/// The promised time to report a sickness, and to clear it.
pub(crate) const LIMIT: Duration = Duration::from_secs(30);
pub(crate) const NO_ADMIN: &str = "admin = 'off'";
pub(crate) const LONG_SESSION: Duration = Duration::from_secs(300);

/// Returns server options with these `settings`, and with a maximum session timeout that allows
/// [`LONG_SESSION`].
pub(crate) fn options(settings: &[&str]) -> Options {
    let lines = settings.iter().chain(&["maxSessionTimeout=300000"]);
    Options {
        extra: lines.map(ToString::to_string).collect(),
        ..Ensemble::options()
    }
}

pub(crate) async fn wait_for(
    console: &Console,
    what: &str,
    check: impl Fn(&Report) -> bool,
) -> Report {
    eventually(what, LIMIT, async || {
        let report: Report = console.get_json(REPORT).await;
        if check(&report) {
            Ok(report)
        } else {
            Err(report)
        }
    })
    .await
}

/// Waits for a problem with this code, and returns its sentence.
pub(crate) async fn wait_for_problem(console: &Console, code: FindingCode) -> String {
    eventually(&format!("{code} is a problem"), LIMIT, async || {
        let report: Report = console.get_json(REPORT).await;
        let problems: ProblemList = console.get_json(PROBLEMS).await;

        let mut findings = problems.items.iter().map(|problem| &problem.finding);
        let finding = findings
            .find(|finding| finding.code() == code && report.health == EnsembleHealth::Degraded);
        finding
            .map(|finding| finding.statement.to_string())
            .ok_or(report)
    })
    .await
}

pub(crate) async fn wait_for_health(console: &Console) -> Report {
    eventually("the servers are healthy", LIMIT, async || {
        let report: Report = console.get_json(REPORT).await;
        let problems: ProblemList = console.get_json(PROBLEMS).await;

        let is_healthy = report.health == EnsembleHealth::Healthy && problems.open == 0;
        if is_healthy {
            Ok(report)
        } else {
            Err((report, problems))
        }
    })
    .await
}

/// Asserts that no finding with this code appears, for as many rounds of queries as a finding
/// needs.
pub(crate) async fn assert_never_found(console: &Console, code: FindingCode) {
    let mut at = None;
    for _ in 0..4 {
        let report = wait_for(console, "there is another round", |report| report.at > at).await;
        assert!(
            report.findings.iter().all(|finding| finding.code() != code),
            "{report:?}"
        );
        at = report.at;
    }
}

fn has_sentence(text: &str) -> impl Fn(&Report) -> bool {
    move |report| {
        report
            .findings
            .iter()
            .any(|finding| finding.statement.to_string().contains(text))
    }
}

fn check(report: &Report, topic: CheckTopic) -> Option<&HealthCheck> {
    report.checks.iter().find(|check| check.topic == topic)
}

async fn open_sessions(
    server: &PrivateZooKeeper,
    host: &str,
    count: usize,
    timeout: Duration,
) -> Vec<TcpStream> {
    let connect = server.connect();
    let sessions = join_all((0..count).map(|_| silent_session(&connect, host, timeout))).await;
    sessions.into_iter().map(Option::unwrap).collect()
}

async fn patient_client(connect: &str) -> Client {
    Client::connector()
        .with_session_timeout(LONG_SESSION)
        .connect(connect)
        .await
        .unwrap()
}

fn keep_writing(client: Client, in_flight: usize) -> AbortOnDropHandle<usize> {
    AbortOnDropHandle::new(tokio::spawn(async move {
        let write = || async {
            client.set_data("/", b"", None).await.ok();
            tokio::time::sleep(Duration::from_millis(50)).await;
        };
        futures::stream::repeat_with(write)
            .buffer_unordered(in_flight)
            .count()
            .await
    }))
}

#[tokio::test]
async fn host_at_its_limit_is_named() {
    let server = zookeeper::start(options(&["maxClientCnxns=10"])).await;
    let connect = server.connect();
    let mut sessions = open_sessions(&server, "127.0.0.7", 9, LONG_SESSION).await;
    let _others = open_sessions(&server, "127.0.0.8", 9, LONG_SESSION).await;
    let console = start_console(&connect, NO_ADMIN).await;
    assert_never_found(&console, FindingCode::ConnectionLimit).await;

    sessions.extend(open_sessions(&server, "127.0.0.7", 1, LONG_SESSION).await);
    assert!(
        silent_session(&connect, "127.0.0.7", LONG_SESSION)
            .await
            .is_none()
    );
    let sentence = wait_for_problem(&console, FindingCode::ConnectionLimit).await;
    assert!(
        sentence.starts_with("127.0.0.7 has been using all 10 "),
        "{sentence}"
    );

    let findings: FindingList = console
        .get_json("/clusters/test/findings?code=connection_limit")
        .await;
    assert_eq!(findings.total, 1);
    assert!(
        console
            .metrics()
            .await
            .contains("type=\"connection_limit\"")
    );

    sessions.clear();
    wait_for_health(&console).await;

    // Now the server also refuses the queries of the console.
    eventually("the console's host is at its limit", LIMIT, async || {
        sessions.extend(silent_session(&connect, "127.0.0.1", LONG_SESSION).await);
        (sessions.len() >= 9).then_some(()).ok_or(sessions.len())
    })
    .await;
    wait_for(
        &console,
        "the console's host is named",
        has_sentence("console's host"),
    )
    .await;

    sessions.clear();
    wait_for_health(&console).await;
}

#[tokio::test]
async fn slow_writes_are_reported_and_marked() {
    let folder = tempfile::tempdir().unwrap();
    let library = folder.path().join("slow_disk.so");
    let compiler = Command::new("cc")
        .args(["-shared", "-fPIC", "-o"])
        .args([&library, &package_file("peers/slow_disk.c")])
        .status();
    assert!(compiler.unwrap().success());

    // `disk` names a file. While that file exists in the server's directory, the preloaded library
    // delays each sync: by four seconds for `slow-disk`, and by a minute for `slower-disk`. `cause`
    // is a part of the expected finding, and `gap` is what the check of the write speed must lack.
    let run = async |disk: &str, settings: &[&str], cause: &str, gap: Option<CheckGap>| {
        let environment = vec![("LD_PRELOAD".to_owned(), library.clone().into())];
        let server = zookeeper::start(Options {
            environment,
            ..options(settings)
        })
        .await;
        let client = patient_client(&server.connect()).await;
        zookeeper::put(&client, LOCK, b"").await;
        contend(&client, LOCK, &EPHEMERAL_SEQUENTIAL).await;

        let _writer = keep_writing(client, 1);
        let console = start_console(&server.connect(), NO_ADMIN).await;
        assert_never_found(&console, FindingCode::SlowWrites).await;

        let switch = server.directory().join(disk);
        std::fs::write(&switch, "").unwrap();
        wait_for_problem(&console, FindingCode::SlowWrites).await;
        wait_for(&console, cause, has_sentence(cause)).await;

        std::fs::remove_file(&switch).unwrap();
        let report = wait_for_health(&console).await;
        assert_eq!(check(&report, CheckTopic::WriteSpeed).unwrap().gap, gap);

        let timeline: LockTimeline = console
            .get_json(&format!("/clusters/test/history/lock?path={LOCK}"))
            .await;
        let mark = timeline
            .marks
            .iter()
            .find(|mark| mark.kind == MarkKind::SlowWrites)
            .unwrap();
        let past: Report = console
            .get_json(&format!("{REPORT}?at={}", mark.until))
            .await;
        assert_eq!(
            check(&past, CheckTopic::WriteSpeed).unwrap().result,
            CheckResult::Failed
        );
    };

    tokio::join!(
        run("slow-disk", &["forceSync=yes"], "syncing the log", None),
        run(
            "slower-disk",
            &["forceSync=yes"],
            "requests have waited",
            None
        ),
        run(
            "slow-disk",
            &["forceSync=yes", ONLY_SRVR],
            "requests have waited",
            Some(CheckGap::NeedsMntr)
        )
    );
}

#[tokio::test]
async fn expired_sessions_are_lost_and_closed_ones_are_not() {
    let server = zookeeper::start(options(&[])).await;
    let connect = server.connect();
    let clients = join_all((0..30).map(|_| patient_client(&connect))).await;
    let console = start_console(&connect, NO_ADMIN).await;
    wait_for_health(&console).await;

    drop(clients);
    wait_for(&console, "the sessions are closed", |report| {
        report.servers[0].connections < Some(5)
    })
    .await;
    assert_never_found(&console, FindingCode::SessionsLost).await;

    let _silent = open_sessions(&server, "127.0.0.7", 30, Duration::from_secs(3)).await;
    wait_for_problem(&console, FindingCode::SessionsLost).await;
    wait_for(&console, "all are counted", has_sentence("30 sessions")).await;
}

#[tokio::test]
async fn end_of_the_zxid_is_announced_and_explains_the_election() {
    // The flag makes every new leader start with this zxid counter. It is in a file, because the
    // fix needs a restart without it.
    let flags = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(
        &flags,
        format!("-Dzookeeper.testingonly.initialZxid={}", u32::MAX - 100),
    )
    .unwrap();
    let java = vec![format!("@{}", flags.path().display())];
    let mut ensemble = Ensemble::start(Options {
        java,
        ..options(&[ONLY_SRVR])
    })
    .await;

    let console = start_console(&ensemble.connect(), NO_ADMIN).await;
    let sentence = wait_for_problem(&console, FindingCode::ZxidRunsOut).await;
    assert!(sentence.contains("99 %"), "{sentence}");

    let client = zookeeper::client(&ensemble.connect()).await;
    while client.set_data("/", b"", None).await.is_ok() {}
    let is_explained = |history: &LoadHistory| {
        history
            .marks
            .iter()
            .any(|mark| mark.kind == MarkKind::ZxidElection)
    };
    console
        .wait_for_json("/clusters/test/history/ensemble", is_explained)
        .await;

    std::fs::write(&flags, "").unwrap();
    for restart in join_all(ensemble.servers.iter_mut().map(PrivateZooKeeper::restart)).await {
        restart.unwrap();
    }
    wait_for_health(&console).await;
}

#[tokio::test]
async fn logs_that_only_grow_are_reported_until_a_purge() {
    // Each log is a sparse file of 300 MB.
    let mut server = zookeeper::start(options(&["snapCount=4", "preAllocSize=300000"])).await;
    let client = zookeeper::client(&server.connect()).await;
    let write = async || {
        for _ in 0..40 {
            client.set_data("/", b"", None).await.unwrap();
        }
    };

    // Large files alone are no fault.
    write().await;
    let console = start_console(
        &server.connect(),
        &format!("{NO_ADMIN}\n[thresholds]\nunpurged_s = 3"),
    )
    .await;
    assert_never_found(&console, FindingCode::NeverPurged).await;

    write().await;
    wait_for_problem(&console, FindingCode::NeverPurged).await;
    wait_for(&console, "the size is that of the files", |report| {
        let files = std::fs::read_dir(server.directory().join("data/version-2")).unwrap();
        report.servers[0].disk_bytes
            == Some(
                files
                    .map(|file| file.unwrap().metadata().unwrap().len())
                    .sum(),
            )
    })
    .await;

    add_settings(&server, "autopurge.purgeInterval=1");
    server.restart().await.unwrap();
    let is_purged = |report: &Report| report.servers[0].disk_low.is_some_and(|low| low.is_purge);
    wait_for(&console, "the purge is noticed", is_purged).await;
    wait_for_health(&console).await;
}

/// Appends lines to a server's `zoo.cfg`. They take effect after a restart.
pub(crate) fn add_settings(server: &PrivateZooKeeper, lines: &str) {
    let file = server.directory().join("zoo.cfg");
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap() + lines).unwrap();
}

/// Restarts the server from a snapshot that began at this zxid and contains later writes, as
/// snapshots do under load.
async fn restart_from_fuzzy_snapshot(server: &mut PrivateZooKeeper, zxid: i64) {
    server.restart().await.unwrap();
    server.kill9();

    rename_newest_snapshot(server, zxid);
    server.restart().await.unwrap();
}

fn rename_newest_snapshot(server: &PrivateZooKeeper, zxid: i64) {
    let folder = server.directory().join("data/version-2");
    let names = std::fs::read_dir(&folder)
        .unwrap()
        .map(|file| file.unwrap().file_name());
    let newest = names
        .filter_map(|name| i64::from_str_radix(name.to_str()?.strip_prefix("snapshot.")?, 16).ok())
        .max();

    let snapshot = |zxid: i64| folder.join(format!("snapshot.{zxid:x}"));
    std::fs::rename(snapshot(newest.unwrap()), snapshot(zxid)).unwrap();
}

#[tokio::test]
async fn member_with_another_tree_is_found_and_repaired() {
    let mut ensemble = Ensemble::start(options(&["forceSync=no"])).await;
    let [outlier, _] = ensemble.followers().await;
    let leader = ensemble.servers[ensemble.leader().await].connect();
    let client = patient_client(&leader).await;

    // Make one server miss a write, and rename its snapshot so that it claims to contain that
    // write.
    ensemble.kill(outlier);
    zookeeper::put(&client, "/missed", b"").await;
    let missed = client.check_stat("/missed").await.unwrap().unwrap();
    rename_newest_snapshot(&ensemble.servers[outlier], missed.czxid);
    ensemble.restart(outlier).await;

    // The console connects to the server with the wrong tree. When that server is repaired later,
    // the console must not mistake the change for a rollback.
    let console = start_console(&ensemble.servers[outlier].connect(), NO_ADMIN).await;
    let sentence = wait_for_problem(&console, FindingCode::ServersDisagree).await;
    let verdict = format!("disagrees with {}.", ensemble.servers[outlier].connect());
    assert!(sentence.contains(&verdict), "{sentence}");

    zookeeper::put(&client, "/later", b"").await;
    console.wait_for_znode("/later").await;
    wait_for_problem(&console, FindingCode::DigestMismatch).await;

    ensemble.servers[outlier].stop().await;
    let data = ensemble.servers[outlier].directory().join("data");
    std::fs::rename(data.join("version-2"), data.join("set-aside")).unwrap();
    ensemble.restart(outlier).await;
    console.wait_for_znode("/missed").await;
    assert_eq!(console.wait_until_live(LIMIT).await.info.rollback, None);
    wait_for_health(&console).await;

    let repaired = zookeeper::client(&ensemble.servers[outlier].connect()).await;
    assert!(repaired.check_stat("/missed").await.unwrap().is_some());
}

#[tokio::test]
async fn unlisted_holder_is_found_and_a_private_one_is_not() {
    let run = async |version: &str, has_fault: bool| {
        let mut server = zookeeper::start(Options {
            home: zookeeper::version(version).home,
            ..options(&[])
        })
        .await;
        let client = patient_client(&server.connect()).await;
        client.auth("digest", b"app:secret").await.unwrap();
        for directory in ["/private-members", "/private", LOCK] {
            zookeeper::put(&client, directory, b"").await;
        }
        contend(
            &client,
            "/private-members",
            &private::options(CreateMode::EphemeralSequential),
        )
        .await;
        contend(&client, "/private", &EPHEMERAL_SEQUENTIAL).await;
        private::tighten(&client, "/private").await;
        let console = start_console(&server.connect(), NO_ADMIN).await;

        assert_never_found(&console, FindingCode::UnlistedZnode).await;

        // Provoke a bug that ZooKeeper 3.9.6 has and 3.9.3 does not: after the server replays the
        // deletion and the new creation of a directory over a snapshot that already contains them,
        // the holder exists but is not listed.
        let snapshot_start = client.set_data("/", b"", None).await.unwrap().mzxid;
        client.delete(LOCK, None).await.unwrap();
        zookeeper::put(&client, LOCK, b"").await;
        let holder = contend(&client, LOCK, &EPHEMERAL_SEQUENTIAL).await;
        restart_from_fuzzy_snapshot(&mut server, snapshot_start).await;

        let observer = zookeeper::client(&server.connect()).await;
        assert!(observer.check_stat(&holder).await.unwrap().is_some());
        assert_eq!(
            observer.list_children(LOCK).await.unwrap().is_empty(),
            has_fault
        );

        if has_fault {
            let sentence = wait_for_problem(&console, FindingCode::UnlistedZnode).await;
            assert!(sentence.starts_with(&holder), "{sentence}");

            eventually("the holder has reconnected", LIMIT, async || {
                client.sync("/").await
            })
            .await;
            drop(client);
        }

        let has_passed = |report: &Report| {
            check(report, CheckTopic::Listings)
                .is_some_and(|check| check.result == CheckResult::Passed)
        };
        wait_for(&console, "all znodes are listed", has_passed).await;
    };

    tokio::join!(run("3.9.6", true), run("3.9.3", false));
}

#[tokio::test]
async fn shortage_of_file_descriptors_is_reported() {
    let mut server = zookeeper::start(options(&[])).await;
    let limit = Command::new("prlimit")
        .args(["--nofile=300", "--pid", &server.pid().unwrap().to_string()])
        .status();
    assert!(limit.unwrap().success());

    let console = start_console(&server.connect(), NO_ADMIN).await;
    wait_for_health(&console).await;
    let has_count = |report: &Report| report.servers[0].open_files.is_some();
    let report = wait_for(&console, "the open files are counted", has_count).await;
    let open_files = report.servers[0].open_files.unwrap();

    let mut sessions = Vec::new();
    // Each session takes one file descriptor, so this uses 285 of the 300.
    for _ in open_files..285 {
        sessions.extend(open_sessions(&server, "127.0.0.7", 1, LONG_SESSION).await);
    }
    wait_for_problem(&console, FindingCode::FilesRunOut).await;

    sessions.clear();
    wait_for_health(&console).await;
}

#[tokio::test]
async fn throttled_requests_are_reported() {
    let flags = [
        "throttled_op_wait_time=300",
        "request_throttle_max_requests=1",
        "flushDelay=500",
    ];
    let java = flags.map(|flag| format!("-Dzookeeper.{flag}")).into();
    let server = zookeeper::start(Options {
        java,
        ..options(&[])
    })
    .await;
    let client = patient_client(&server.connect()).await;
    let console = start_console(&server.connect(), NO_ADMIN).await;
    wait_for_health(&console).await;

    let writes = join_all((0..20).map(|_| client.set_data("/", b"", None))).await;
    assert!(
        writes.contains(&Err(zookeeper_client::Error::Throttled)),
        "{writes:?}"
    );

    let _writer = keep_writing(client, 20);
    wait_for_problem(&console, FindingCode::RequestsThrottled).await;
}
