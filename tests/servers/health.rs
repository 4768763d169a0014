//! The health of the servers, as `GET …/ensemble` and the list of problems show it.

use std::time::Duration;

use harness::alert_receiver::AlertReceiver;
use harness::console::run_command;
use harness::ensemble::{Ensemble, Topology};
use harness::history::LOCK;
use harness::private::contend;
use harness::service::unused_port;
use harness::zookeeper::{self, EPHEMERAL_SEQUENTIAL, Options};
use harness::{Console, TIMEOUT, eventually};
use zooscope_protocol::ensemble::{
    Ensemble as Report, EnsembleHealth, EnsembleServer, MarkKind, ServerRole,
};
use zooscope_protocol::history::{ContentionMap, LockTimeline};
use zooscope_protocol::problem::{ProblemList, ProblemRow, ProblemState};
use zooscope_protocol::{FindingCode, FindingScope, ZnodePath};

use crate::sessions::{admin_url, wait_for_admin_server};

/// The promised time to report a fault, and to clear it.
const LIMIT: Duration = Duration::from_secs(10);
pub(crate) const REPORT: &str = "/clusters/test/ensemble";
pub(crate) const PROBLEMS: &str = "/clusters/test/problems?open=true";
/// As in the default `zoo.cfg`.
pub(crate) const ONLY_SRVR: &str = "4lw.commands.whitelist=srvr";

pub(crate) async fn start_console(connect: &str, settings: &str) -> Console {
    let config = format!("[[cluster]]\nname = 'test'\nzookeeper = '{connect}'\n{settings}\n");
    let console = Console::start_configured(&config).await;
    console.wait_until_live(TIMEOUT).await;
    console
}

async fn wait_for(console: &Console, what: &str, check: impl Fn(&Report) -> bool) -> Report {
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

/// Waits for open problems with all these findings, as causes or as symptoms.
async fn wait_for_findings(console: &Console, expected: &[(FindingCode, FindingScope)]) {
    eventually(&format!("{expected:?} are reported"), LIMIT, async || {
        let problems: ProblemList = console.get_json(PROBLEMS).await;
        let found: Vec<_> = problems
            .items
            .iter()
            .flat_map(|problem| problem.symptoms.iter().chain([&problem.finding]))
            .map(|finding| (finding.code(), finding.about.clone()))
            .collect();

        let has_all = expected.iter().all(|finding| found.contains(finding));
        if has_all { Ok(()) } else { Err(found) }
    })
    .await;
}

async fn wait_for_loss(console: &Console, server: String) {
    let expected = [
        (FindingCode::ServerUnavailable, FindingScope::Server(server)),
        (FindingCode::QuorumAtRisk, FindingScope::Ensemble),
    ];
    wait_for_findings(console, &expected).await;
}

async fn wait_for_recovery(console: &Console) -> Report {
    eventually("the ensemble is healthy", LIMIT, async || {
        let report: Report = console.get_json(REPORT).await;
        let problems: ProblemList = console.get_json(PROBLEMS).await;
        if report.health == EnsembleHealth::Healthy && problems.open == 0 {
            Ok(report)
        } else {
            Err((report, problems))
        }
    })
    .await
}

/// An incident closes two seconds after its fault has ended. If its server is lost before that, it ends as unwatched.
async fn wait_for_confirmed_recovery(console: &Console) {
    wait_for_recovery(console).await;

    eventually("all incidents are closed", TIMEOUT, async || {
        let problems: ProblemList = console.get_json("/clusters/test/problems").await;
        let is_unconfirmed = |row: &ProblemRow| row.state == ProblemState::Unconfirmed;
        if problems.items.iter().any(is_unconfirmed) {
            Err(problems)
        } else {
            Ok(())
        }
    })
    .await;
}

fn row(report: &Report, id: usize) -> &EnsembleServer {
    let mut servers = report.servers.iter();
    servers
        .find(|server| server.id == Some(id as u64))
        .expect("a member")
}

#[tokio::test]
async fn each_fault_is_reported_and_cleared_in_ten_seconds() {
    // A follower that is cut off keeps serving for a minute.
    let options = Options {
        extra: vec![ONLY_SRVR.to_owned(), "syncLimit=120".to_owned()],
        ..Ensemble::options()
    };
    let topology = Topology {
        proxied: true,
        ..Topology::default()
    };
    let mut ensemble = Ensemble::start_with(options, topology).await;
    let [own, other] = ensemble.followers().await;
    let leader = ensemble.leader().await;
    let names = [0, 1, 2].map(|index| ensemble.servers[index].connect());

    // The console learns the other two members.
    let console = start_console(&names[own], "admin = 'off'").await;
    let report = wait_for_recovery(&console).await;
    assert_eq!((report.voters, report.servers.len()), (Some(3), 3));
    assert_eq!(row(&report, leader + 1).role, ServerRole::Leader);
    assert_eq!(row(&report, other + 1).role, ServerRole::Follower);
    assert!(row(&report, own + 1).has_console, "{report:?}");

    ensemble.pause(other);
    wait_for_loss(&console, names[other].clone()).await;
    ensemble.resume(other);
    wait_for_confirmed_recovery(&console).await;

    let client = zookeeper::client(&names[leader]).await;
    ensemble.cut_off(other);
    zookeeper::put(&client, LOCK, b"").await;
    contend(&client, LOCK, &EPHEMERAL_SEQUENTIAL).await;
    let scope = FindingScope::Server(names[other].clone());
    wait_for_findings(&console, &[(FindingCode::FollowerLags, scope)]).await;
    ensemble.heal();
    wait_for_confirmed_recovery(&console).await;

    ensemble.kill(other);
    wait_for_loss(&console, names[other].clone()).await;
    let (_, text) = run_command(&["problems", "--url", &console.url("")]).await;
    let words: Vec<&str> = text.split_whitespace().collect();
    assert!(words.join(" ").contains("before you restart"), "{text}");
    ensemble.restart(other).await;
    wait_for_confirmed_recovery(&console).await;

    ensemble.kill(leader);
    wait_for_loss(&console, names[leader].clone()).await;

    // Without a quorum the console has no session, and must remember the members.
    ensemble.kill(other);
    wait_for_findings(
        &console,
        &[(FindingCode::EnsembleDown, FindingScope::Ensemble)],
    )
    .await;
    let report: Report = console.get_json(REPORT).await;
    assert_eq!(row(&report, other + 1).role, ServerRole::NoAnswer);

    ensemble.restart(other).await;
    ensemble.restart(leader).await;
    wait_for_confirmed_recovery(&console).await;

    assert_stays_without_lag(&console).await;
    let problems: ProblemList = console.get_json("/clusters/test/problems").await;
    let is_unwatched = |row: &ProblemRow| row.state == ProblemState::Unwatched;
    assert!(!problems.items.iter().any(is_unwatched), "{problems:?}");
    assert_marks(&console, &names[other]).await;
}

#[tokio::test]
async fn lost_server_is_not_resolved_by_turning_off_the_queries() {
    let mut ensemble = Ensemble::start(Ensemble::options()).await;
    let [own, other] = ensemble.followers().await;
    let port = unused_port();
    let receiver = AlertReceiver::start(port).await;

    let connect = ensemble.servers[own].connect();
    let config = |words: bool| {
        format!(
            "[[alert]]\nurl = 'http://127.0.0.1:{port}'\n\
             [[cluster]]\nname = 'test'\nzookeeper = '{connect}'\nadmin = 'off'\nfour_letter_words = {words}\n"
        )
    };
    let console = Console::start_configured(&config(true)).await;
    console.wait_until_live(TIMEOUT).await;
    wait_for_recovery(&console).await;

    ensemble.kill(other);
    receiver.wait_for_messages(1, TIMEOUT).await;
    console.reload_config(&config(false));
    let messages = receiver.wait_for_messages(2, TIMEOUT * 4).await;
    assert_eq!(messages[1]["event"], "unwatched", "{messages:?}");

    let problems: ProblemList = console.get_json("/clusters/test/problems").await;
    assert_eq!(problems.items[0].state, ProblemState::Unwatched);
}

/// For four rounds, which is longer than it takes to report a lag.
async fn assert_stays_without_lag(console: &Console) {
    let lags = |report: &Report| -> Vec<u64> {
        let servers = report.servers.iter();
        servers.filter_map(|server| server.lag_ms).collect()
    };

    let mut last_round = None;
    for _ in 0..4 {
        let is_next = |report: &Report| report.at > last_round && lags(report).len() == 2;
        let report = wait_for(console, "all servers answer again", is_next).await;
        assert!(
            lags(&report).iter().all(|lag_ms| *lag_ms < 1_000),
            "{report:?}"
        );
        last_round = report.at;
    }
}

async fn assert_marks(console: &Console, lost_server: &str) {
    let url = format!("/clusters/test/history/lock?path={LOCK}");
    let timeline: LockTimeline = console.get_json(&url).await;
    let map: ContentionMap = console.get_json("/clusters/test/history/contention").await;
    assert_eq!(timeline.marks, map.marks);

    let marks = |kind: MarkKind| map.marks.iter().filter(move |mark| mark.kind == kind);
    assert!(marks(MarkKind::Election).count() >= 1, "{:?}", map.marks);
    assert!(marks(MarkKind::Outage).count() >= 1, "{:?}", map.marks);

    let losses =
        marks(MarkKind::ServerOutage).filter(|mark| mark.server.as_deref() == Some(lost_server));
    assert!(losses.count() >= 2, "{:?}", map.marks);
}

#[tokio::test]
async fn default_configuration_shows_what_it_allows() {
    let server = zookeeper::start(Options {
        extra: vec![ONLY_SRVR.to_owned()],
        admin_server: true,
        ..zookeeper::options()
    })
    .await;
    wait_for_admin_server(&server).await;

    let console = start_console(&server.connect(), "admin = 'off'").await;
    let has_load = |report: &Report| report.console.requests_per_second.is_some();
    let report = wait_for(&console, "the console's load is known", has_load).await;
    assert_eq!(
        (report.health, report.voters),
        (EnsembleHealth::Healthy, Some(1))
    );
    assert!(report.whitelist.as_ref().unwrap().contains("mntr"));

    let found = &report.servers[0];
    let srvr = server.four_letter_word("srvr").await.unwrap();
    assert_eq!(found.role, ServerRole::Standalone);
    assert!(srvr.contains(&format!("version: {}-", found.version.as_ref().unwrap())));
    assert!(srvr.contains(&format!("Node count: {}\n", found.znodes.unwrap())));
    assert_eq!(
        (found.watches, found.serving_ms, found.latency_us),
        (None, None, None)
    );

    let admin = format!("admin = '{}'", admin_url(&server));
    for words in [true, false] {
        let settings = format!("{admin}\nfour_letter_words = {words}");
        assert_has_all_columns(&start_console(&server.connect(), &settings).await).await;
    }

    let blind = start_console(
        &server.connect(),
        "admin = 'off'\nfour_letter_words = false",
    )
    .await;
    let report = wait_for(&blind, "there is a report", |report| report.at.is_some()).await;
    assert_eq!(report.health, EnsembleHealth::Unknown);
    assert!(report.servers[0].blind_spot.is_some());
}

async fn assert_has_all_columns(console: &Console) {
    let has_latency = |report: &Report| {
        report
            .servers
            .iter()
            .any(|server| server.latency_us.is_some())
    };
    let report = wait_for(console, "the current latency is known", has_latency).await;

    let found = &report.servers[0];
    let columns = [
        found.watches,
        found.open_files,
        found.max_files,
        found.serving_ms,
        found.connections,
    ];
    assert!(!columns.contains(&None), "{found:?}");
    assert_eq!(report.whitelist, None);
}

#[tokio::test]
async fn quota_below_the_chroot_is_reported_and_cleared() {
    let server = zookeeper::start(zookeeper::options()).await;
    let client = zookeeper::client(&server.connect()).await;
    zookeeper::put(&client, "/app/jobs", b"").await;

    // Like `setquota -n 10 /app/jobs`. The server fills in the usage.
    let quota = "/zookeeper/quota/app/jobs";
    zookeeper::put(
        &client,
        &format!("{quota}/zookeeper_limits"),
        b"count=10,bytes=-1",
    )
    .await;
    zookeeper::put(
        &client,
        &format!("{quota}/zookeeper_stats"),
        b"count=0,bytes=0",
    )
    .await;

    let console = start_console(&format!("{}/app", server.connect()), "").await;
    assert_has_all_columns(&console).await;

    for number in 0..8 {
        zookeeper::put(&client, &format!("/app/jobs/{number}"), b"").await;
    }
    let scope = FindingScope::Directory(ZnodePath::parse("/jobs").unwrap());
    wait_for_findings(&console, &[(FindingCode::QuotaNearlyFull, scope)]).await;

    client.delete("/app/jobs/0", None).await.unwrap();
    wait_for(&console, "the quota has room", |report| {
        report.findings.is_empty()
    })
    .await;
}
