//! The health of the servers, as `GET …/ensemble` and the list of problems show it.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::time::Duration;

use harness::alert_receiver::AlertReceiver;
use harness::console::run_command;
use harness::ensemble::{Ensemble, Topology};
use harness::history::LOCK;
use harness::private::contend;
use harness::service::unused_port;
use harness::zookeeper::{self, EPHEMERAL_SEQUENTIAL, Options};
use harness::{Console, TIMEOUT, eventually};
use zooscope_protocol::cluster::ensemble::{
    Ensemble as Report, EnsembleHealth, EnsembleServer, MarkKind, ServerRole,
};
use zooscope_protocol::history::problem::{ProblemList, ProblemRow, ProblemState};
use zooscope_protocol::history::{ContentionMap, LockTimeline};
use zooscope_protocol::{FindingCode, FindingScope, ZnodePath};

use crate::sessions::{admin_url, wait_for_admin_server};

/// The console promises to report a fault, or to clear it, within ten seconds. This is that time in
/// rounds of its queries. `make bench` measures the seconds.
const MAX_ROUNDS: usize = 5;
/// How long to wait for a report. After one late answer, the console does not query an AdminServer
/// for a minute.
const REPORT_TIMEOUT: Duration = Duration::from_secs(90);
pub(crate) const REPORT: &str = "/clusters/test/ensemble";
pub(crate) const PROBLEMS: &str = "/clusters/test/problems?open=true";
/// The whitelist of a default `zoo.cfg`, which allows only `srvr`.
pub(crate) const ONLY_SRVR: &str = "4lw.commands.whitelist=srvr";

pub(crate) async fn start_console(connect: &str, settings: &str) -> Console {
    let config = format!("[[cluster]]\nname = 'test'\nzookeeper = '{connect}'\n{settings}\n");
    let console = Console::start_configured(&config).await;
    console.wait_until_live(TIMEOUT).await;
    console
}

async fn wait_for(console: &Console, what: &str, check: impl Fn(&Report) -> bool) -> Report {
    eventually(what, REPORT_TIMEOUT, async || {
        let report: Report = console.get_json(REPORT).await;
        if check(&report) {
            Ok(report)
        } else {
            Err(report)
        }
    })
    .await
}

/// Waits until `check` passes, and fails the test if that takes more than [`MAX_ROUNDS`] rounds of
/// the console's queries.
///
/// A round counts only if the console sees at least `serving` servers serve and has a session. With
/// `serving` 0, every round counts. Any other round restarts the count, because the length of a
/// late answer, an election or a reconnect depends on the machine.
async fn wait_for_verdict<T, R: Debug>(
    console: &Console,
    what: &str,
    serving: usize,
    check: impl AsyncFn(Report) -> Result<T, R>,
) -> T {
    // A round is identified by the time of its report, so reading the same report again adds
    // nothing.
    let mut rounds = BTreeSet::new();
    eventually(what, REPORT_TIMEOUT, async || {
        let report: Report = console.get_json(REPORT).await;
        let seen = report.servers.iter().filter(|it| it.role.is_serving());
        let has_session = report.servers.iter().any(|it| it.has_console);
        if seen.count() >= serving && (has_session || serving == 0) {
            rounds.insert(report.at);
        } else {
            rounds.clear();
        }

        let result = check(report).await;
        if let Err(last) = &result {
            assert!(
                rounds.len() <= MAX_ROUNDS,
                "not within {MAX_ROUNDS} rounds: {what}; last value: {last:?}"
            );
        }
        result
    })
    .await
}

/// Waits for open problems with all these findings, as causes or as symptoms.
async fn wait_for_findings(
    console: &Console,
    serving: usize,
    expected: &[(FindingCode, FindingScope)],
) {
    let what = format!("{expected:?} are reported");
    wait_for_verdict(console, &what, serving, async |_: Report| {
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
    wait_for_findings(console, 2, &expected).await;
}

async fn wait_for_recovery(console: &Console) -> Report {
    wait_for_verdict(console, "all is healthy", 3, async |report: Report| {
        let problems: ProblemList = console.get_json(PROBLEMS).await;
        if report.health == EnsembleHealth::Healthy && problems.open == 0 {
            Ok(report)
        } else {
            Err((report, problems))
        }
    })
    .await
}

/// Waits until the ensemble has recovered and all incidents are closed. An incident closes two
/// seconds after its fault has ended. If its server were lost before that, it would end as
/// unwatched.
async fn wait_for_confirmed_recovery(console: &Console) {
    wait_for_recovery(console).await;

    eventually("all incidents are closed", REPORT_TIMEOUT, async || {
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

/// Returns the row of the server with this id. The id is the server's index in the [`Ensemble`]
/// plus one.
fn row(report: &Report, id: usize) -> &EnsembleServer {
    let mut servers = report.servers.iter();
    servers
        .find(|server| server.id == Some(id as u64))
        .expect("a member")
}

#[tokio::test]
async fn each_fault_is_reported_and_cleared_in_five_rounds() {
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

    // The console gets only the address of the follower `own`, and learns the other two members.
    let console = start_console(&names[own], "admin = 'off'").await;
    let report = wait_for_recovery(&console).await;
    assert_eq!((report.voters, report.servers.len()), (Some(3), 3));
    assert_eq!(row(&report, leader + 1).role, ServerRole::Leader);
    assert_eq!(row(&report, other + 1).role, ServerRole::Follower);

    let has_session = |report: &Report| report.servers.iter().any(|it| it.has_console);
    let report = wait_for(&console, "the console has a session", has_session).await;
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
    wait_for_findings(&console, 3, &[(FindingCode::FollowerLags, scope)]).await;
    ensemble.heal();
    wait_for_confirmed_recovery(&console).await;

    ensemble.kill(other);
    wait_for_loss(&console, names[other].clone()).await;
    wait_for_verdict(&console, "the command warns", 2, async |_: Report| {
        let (_, text) = run_command(&["problems", "--url", &console.url("")]).await;
        let words: Vec<&str> = text.split_whitespace().collect();
        let has_warning = words.join(" ").contains("before you restart");
        if has_warning { Ok(()) } else { Err(text) }
    })
    .await;
    ensemble.restart(other).await;
    wait_for_confirmed_recovery(&console).await;

    ensemble.kill(leader);
    wait_for_loss(&console, names[leader].clone()).await;

    // Without a quorum the console has no session, and must remember the members.
    ensemble.kill(other);
    wait_for_findings(
        &console,
        0,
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
    wait_for_confirmed_recovery(&console).await;

    ensemble.kill(other);
    wait_for_loss(&console, ensemble.servers[other].connect()).await;

    // On a busy machine, a new server may have answered late enough for an earlier alert.
    let sent = eventually("the loss is alerted", REPORT_TIMEOUT, async || {
        let messages = receiver.messages();
        let is_open = messages.last().is_some_and(|last| last["until"].is_null());
        if is_open {
            Ok(messages.len())
        } else {
            Err(messages)
        }
    })
    .await;

    console.reload_config(&config(false));
    let messages = receiver.wait_for_messages(sent + 1, REPORT_TIMEOUT).await;
    assert_eq!(messages[sent]["event"], "unwatched", "{messages:?}");

    let problems: ProblemList = console.get_json("/clusters/test/problems").await;
    assert_eq!(problems.items[0].state, ProblemState::Unwatched);
}

/// Asserts that no lag is reported for four rounds of queries, which is longer than it takes to
/// report one.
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

/// Asserts that the charts of the past have marks for the faults of the test: an election, an
/// outage, and at least two losses of `lost_server`.
async fn assert_marks(console: &Console, lost_server: &str) {
    let url = format!("/clusters/test/history/lock?path={LOCK}");
    // The console may save a mark between the two requests.
    let map = eventually("both views have the same marks", TIMEOUT, async || {
        let timeline: LockTimeline = console.get_json(&url).await;
        let map: ContentionMap = console.get_json("/clusters/test/history/contention").await;
        if timeline.marks == map.marks {
            Ok(map)
        } else {
            Err((timeline.marks, map.marks))
        }
    })
    .await;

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
    let report = wait_for_verdict(&console, "all is known", 1, async |report: Report| {
        let is_complete = report.health == EnsembleHealth::Healthy
            && report.console.requests_per_second.is_some()
            && report.voters.is_some()
            && report.whitelist.is_some();
        if is_complete { Ok(report) } else { Err(report) }
    })
    .await;
    assert_eq!(report.voters, Some(1));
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

    // With `/app/jobs` itself, this uses nine of the ten znodes that the quota allows.
    for number in 0..8 {
        zookeeper::put(&client, &format!("/app/jobs/{number}"), b"").await;
    }
    let scope = FindingScope::Directory(ZnodePath::parse("/jobs").unwrap());
    wait_for_findings(&console, 1, &[(FindingCode::QuotaNearlyFull, scope)]).await;

    client.delete("/app/jobs/0", None).await.unwrap();
    wait_for_verdict(&console, "the quota has room", 1, async |report: Report| {
        if report.findings.is_empty() {
            Ok(())
        } else {
            Err(report.findings)
        }
    })
    .await;
}
