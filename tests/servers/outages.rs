//! Outages, and servers that answer but not with the present state: a follower that is cut off, an
//! overloaded server, a restored one.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use harness::alert_receiver::AlertReceiver;
use harness::console::{NO_ZOOKEEPER, run_command};
use harness::ensemble::{Ensemble, Topology};
use harness::history::{LOCK, sessions_at, wait_for_recording};
use harness::private::{contend, wait_for_order};
use harness::proxy::Proxy;
use harness::service::unused_port;
use harness::zookeeper::{self, EPHEMERAL_SEQUENTIAL, Options};
use harness::{Console, Fixture, HTTP, TIMEOUT, clock, eventually};
use serde_json::Value;
use tokio_util::task::AbortOnDropHandle;
use zookeeper_client::{Acl, AuthId, Client, Permission};
use zooscope_protocol::history::LockTimeline;
use zooscope_protocol::history::problem::{ProblemList, ProblemState};
use zooscope_protocol::{ClusterInfo, ClusterStatus, FindingCode, Timestamp};

use crate::sessions::{admin_url, wait_for_admin_server};

const ALL_PROBLEMS: &str = "/clusters/test/problems";

async fn wait_for_info(
    console: &Console,
    what: &str,
    check: impl Fn(&ClusterInfo) -> bool,
) -> ClusterInfo {
    eventually(what, TIMEOUT, async || {
        let info = console.cluster_info().await.info;
        if check(&info) { Ok(info) } else { Err(info) }
    })
    .await
}

#[tokio::test]
async fn time_without_a_session_is_one_outage_with_one_alert() {
    let settings = ["enforce.auth.enabled=true", "enforce.auth.schemes=digest"];
    let server = zookeeper::start(Options {
        extra: settings.map(str::to_owned).to_vec(),
        ..zookeeper::options()
    })
    .await;
    let proxy = Proxy::start(&server.connect()).await;
    let port = unused_port();
    let receiver = AlertReceiver::start(port).await;

    let folder = tempfile::tempdir().unwrap();
    let password = harness::write_private_file(folder.path(), "password", "secret");

    // This console cannot query the servers.
    let config = format!(
        "[[alert]]\nurl = 'http://127.0.0.1:{port}'\n\
         [[cluster]]\nname = 'test'\nzookeeper = '{}'\nadmin = 'off'\nfour_letter_words = false\n\
         [cluster.auth]\nscheme = 'digest'\nuser = 'console'\npassword_file = {password:?}\n",
        proxy.connect()
    );
    let mut console = Console::start_configured(&config).await;
    let first_session = console.wait_until_live(TIMEOUT).await.info.session;
    let refused_since = Instant::now();
    let refused = Console::start(&server.connect()).await;
    let without_cluster = Console::start(NO_ZOOKEEPER).await;

    proxy.cut();
    let messages = receiver
        .wait_for_messages(1, Duration::from_secs(30) + TIMEOUT)
        .await;
    assert!(
        messages[0].to_string().contains("ensemble_down"),
        "{messages:?}"
    );

    console.restart().await;
    let is_open = |list: &ProblemList| list.open == 1;
    console.wait_for_json(ALL_PROBLEMS, is_open).await;
    let command = [
        "problems",
        "--fail-on",
        "critical",
        "--url",
        &console.url(""),
    ];
    let (code, text) = run_command(&command).await;
    assert!(
        code == Some(3) && text.contains("ZooKeeper outage"),
        "{text}"
    );

    proxy.heal();
    let messages = eventually("the outage is resolved", TIMEOUT, async || {
        let messages = receiver.messages();
        let is_resolved = messages.last().is_some_and(|it| it["event"] == "resolved");
        if is_resolved {
            Ok(messages)
        } else {
            Err(messages)
        }
    })
    .await;

    // An alert may arrive twice, because a console that is killed before it has recorded a delivery
    // repeats it.
    let alerts = messages.iter().map(|it| (&it["event"], &it["incident"]));
    let mut alerts: Vec<_> = alerts.collect();
    alerts.dedup();
    assert!(
        matches!(alerts[..], [(event, opened), (_, resolved)] if event == "opened" && opened == resolved),
        "{messages:?}"
    );

    let problems: ProblemList = console.get_json(ALL_PROBLEMS).await;
    let rows = problems.items.iter();
    let rows: Vec<_> = rows
        .map(|row| (row.finding.code(), row.state, row.count))
        .collect();
    assert_eq!(
        rows,
        [(FindingCode::EnsembleDown, ProblemState::Resolved, 1)]
    );

    // A server numbers its sessions in sequence, so the difference of the ids counts them. If
    // refused logins were retried as fast as other failures, there would be a new session every two
    // seconds.
    let last_session = console.wait_until_live(TIMEOUT).await.info.session;
    let sessions = last_session.unwrap().0.abs_diff(first_session.unwrap().0);
    let allowed = 6 + refused_since.elapsed().as_secs() / 10;
    assert!(sessions <= allowed, "{sessions} sessions were opened");

    // The other two consoles have been without a session for even longer, and must still report no
    // problem.
    for twin in [refused, without_cluster] {
        let problems: ProblemList = twin.get_json(ALL_PROBLEMS).await;
        assert_eq!(problems.total, 0, "{problems:?}");
    }
}

#[tokio::test]
async fn follower_that_is_cut_off_makes_the_mirror_stale() {
    // With these settings, the follower itself notices the cut only after a minute.
    let options = Options {
        extra: vec!["syncLimit=120".to_owned()],
        ..Ensemble::options()
    };
    let ensemble = Ensemble::start_with(
        options,
        Topology {
            proxied: true,
            ..Topology::default()
        },
    )
    .await;
    let [follower, _] = ensemble.followers().await;
    let leader = ensemble.leader().await;
    let console = Console::start_live(&ensemble.servers[follower].connect()).await;
    let client = zookeeper::client(&ensemble.servers[leader].connect()).await;
    zookeeper::put(&client, LOCK, b"").await;

    let holder = contend(&client, LOCK, &EPHEMERAL_SEQUENTIAL).await;
    let waiter = contend(&client, LOCK, &EPHEMERAL_SEQUENTIAL).await;
    wait_for_order(&console, LOCK, &[holder.clone(), waiter.clone()]).await;

    ensemble.cut_off(follower);
    let cut_at = Instant::now();
    client.delete(&holder, None).await.unwrap();

    let info = wait_for_info(&console, "the mirror is stale", |info| {
        info.status == ClusterStatus::Stale
    })
    .await;

    harness::print_line(&format!(
        "a cut-off follower was stale after {:.1?}",
        cut_at.elapsed()
    ));
    assert!(
        info.error
            .as_ref()
            .unwrap()
            .to_string()
            .contains("cut off from its leader"),
        "{info:?}"
    );

    ensemble.heal();
    console.wait_until_live(TIMEOUT).await;
    wait_for_order(&console, LOCK, &[waiter]).await;
}

/// Keeps the server's queue full, and ignores that most of these writes are throttled.
async fn overload(client: Client) {
    let writes = futures::stream::repeat_with(|| client.set_data("/", b"", None));
    writes.buffer_unordered(20).count().await;
}

#[tokio::test]
async fn throttled_console_keeps_its_session() {
    // With these flags, the server handles one write at a time, and each takes half a second
    // however fast the disk is. All requests that wait behind it are throttled.
    let flags = [
        "-Dzookeeper.throttled_op_wait_time=1",
        "-Dzookeeper.request_throttle_max_requests=1",
        "-Dzookeeper.flushDelay=500",
    ];
    let options = Options {
        java: flags.map(str::to_owned).to_vec(),
        ..zookeeper::options()
    };
    let fixture = Fixture::start_with(options, "").await;
    let console = &fixture.console;
    let client = fixture.client().await;
    let session = console.cluster_info().await.info.session;

    let load = AbortOnDropHandle::new(tokio::spawn(overload(client.clone())));
    let is_overloaded = |info: &ClusterInfo| {
        info.error
            .as_ref()
            .is_some_and(|cause| cause.to_string().contains("throttles"))
    };

    let info = wait_for_info(console, "the status names the overload", is_overloaded).await;
    assert_eq!(info.status, ClusterStatus::Stale);
    drop(load);

    let create = async || client.create("/after", b"", &zookeeper::PERSISTENT).await;
    eventually("a znode is created", TIMEOUT, create).await;
    console.wait_for_znode("/after").await;
    assert_eq!(console.wait_until_live(TIMEOUT).await.info.session, session);
}

fn copy_folder(from: &Path, to: &Path) {
    std::fs::remove_dir_all(to).ok();
    assert!(
        Command::new("cp")
            .arg("-R")
            .args([from, to])
            .status()
            .unwrap()
            .success()
    );
}

/// Asserts that the timeline has three holds: that of the holder, that of its successor, and that
/// of the first holder again after the restore.
async fn assert_three_successive_holds(console: &Console, start: Timestamp) {
    let holds = eventually("the timeline has three holds", TIMEOUT, async || {
        let url = format!(
            "/clusters/test/history/lock?path={LOCK}&from={start}&to={}",
            clock::now()
        );
        let timeline: LockTimeline = console.get_json(&url).await;
        let holds = timeline
            .contenders
            .iter()
            .filter_map(|contender| Some((contender.acquired?, contender.ended)));
        let mut holds: Vec<_> = holds.collect();
        holds.sort_unstable();

        if holds.len() == 3 {
            Ok(holds)
        } else {
            Err(timeline)
        }
    })
    .await;

    let is_reversed = holds
        .iter()
        .any(|(acquired, ended)| ended.is_some_and(|ended| ended < *acquired));
    assert!(!is_reversed, "{holds:?}");

    let ends_before_next = holds
        .windows(2)
        .all(|pair| pair[0].1.is_some_and(|ended| ended <= pair[1].0));
    assert!(ends_before_next, "{holds:?}");
}

#[tokio::test]
async fn restored_server_is_reported_and_the_past_stays_right() {
    // With this session timeout, the sessions in the backup do not expire during the test.
    let options = Options {
        extra: vec![
            "minSessionTimeout=120000".to_owned(),
            "maxSessionTimeout=120000".to_owned(),
        ],
        ..zookeeper::options()
    };
    let mut fixture = Fixture::start_with(options, "").await;
    let first = fixture.client().await;
    let second = fixture.client().await;
    let start = wait_for_recording(&fixture.console).await.since.unwrap();
    zookeeper::put(&first, LOCK, b"").await;

    let order = [
        contend(&first, LOCK, &EPHEMERAL_SEQUENTIAL).await,
        contend(&second, LOCK, &EPHEMERAL_SEQUENTIAL).await,
    ];
    wait_for_order(&fixture.console, LOCK, &order).await;

    let data = fixture.zookeeper.directory().join("data");
    let backup = fixture.zookeeper.directory().join("backup");
    copy_folder(&data, &backup);

    first.delete(&order[0], None).await.unwrap();
    wait_for_order(&fixture.console, LOCK, &order[1..]).await;
    let after_hand_over = clock::now();
    let second_alone = [zookeeper::session_id(&second)];
    assert_eq!(
        sessions_at(&fixture.console, after_hand_over).await,
        second_alone
    );

    fixture.zookeeper.kill9();
    copy_folder(&backup, &data);
    fixture.zookeeper.restart().await.unwrap();

    let console = &fixture.console;
    wait_for_info(console, "the rollback is reported", |info| {
        info.rollback.is_some()
    })
    .await;
    wait_for_order(console, LOCK, &order).await;
    assert!(
        console
            .get_json::<Value>("/clusters/test/findings")
            .await
            .to_string()
            .contains("zxid_went_back")
    );

    assert_eq!(sessions_at(console, after_hand_over).await, second_alone);
    assert_three_successive_holds(console, start).await;
}

#[tokio::test]
async fn restore_of_a_running_server_is_reported() {
    let options = Options {
        admin_server: true,
        ..zookeeper::long_session_options()
    };
    let fixture = Fixture::start_with(options, "").await;
    let console = &fixture.console;
    let first = fixture.client().await;
    let second = fixture.client().await;
    let start = wait_for_recording(console).await.since.unwrap();
    zookeeper::put(&first, LOCK, b"").await;
    let holder = contend(&first, LOCK, &EPHEMERAL_SEQUENTIAL).await;
    wait_for_order(console, LOCK, std::slice::from_ref(&holder)).await;

    // Both commands need a login with all permissions on the root.
    first.auth("digest", b"root:secret").await.unwrap();
    let acl = [
        Acl::new(Permission::ALL, AuthId::authed()),
        Acl::new(Permission::READ, AuthId::anyone()),
    ];
    first.set_acl("/", &acl, None).await.unwrap();
    wait_for_admin_server(&fixture.zookeeper).await;
    let url = admin_url(&fixture.zookeeper).replace("{host}", "127.0.0.1");
    let send = async |request: reqwest::RequestBuilder| {
        let reply = request
            .header("Authorization", "digest root:secret")
            .send()
            .await;
        reply
            .unwrap()
            .error_for_status()
            .unwrap()
            .bytes()
            .await
            .unwrap()
    };
    let backup = send(HTTP.get(format!("{url}/snapshot?streaming=true"))).await;

    first.delete(&holder, None).await.unwrap();
    let successor = contend(&second, LOCK, &EPHEMERAL_SEQUENTIAL).await;
    wait_for_order(console, LOCK, &[successor]).await;
    assert_eq!(console.cluster_info().await.info.rollback, None);

    send(HTTP.post(format!("{url}/restore")).body(backup)).await;
    let has_rollback = |list: &ProblemList| {
        let mut rows = list.items.iter();
        rows.any(|row| row.finding.code() == FindingCode::ZxidWentBack)
    };
    console.wait_for_json(ALL_PROBLEMS, has_rollback).await;
    wait_for_order(console, LOCK, &[holder]).await;
    assert_three_successive_holds(console, start).await;
}

#[tokio::test]
async fn move_from_a_new_leader_to_a_follower_is_no_rollback() {
    // After an election, the leader reports a zxid of the new epoch, but a follower reports an
    // older one until the first write. Local sessions preserve that difference, because opening one
    // writes no transaction.
    let options = Options {
        extra: vec!["localSessionsEnabled=true".to_owned()],
        ..Ensemble::options()
    };
    let ensemble = Ensemble::start(options).await;
    let [follower, _] = ensemble.followers().await;
    let leader = ensemble.leader().await;
    let first = Proxy::start(&ensemble.servers[leader].connect()).await;
    let second = Proxy::start(&ensemble.servers[follower].connect()).await;
    second.cut();

    let console = Console::start_live(&format!("{},{}", first.connect(), second.connect())).await;
    let session = console.cluster_info().await.info.session;

    second.heal();
    first.cut();
    let is_back =
        |info: &ClusterInfo| info.status == ClusterStatus::Live && info.session != session;

    assert_eq!(
        wait_for_info(&console, "the mirror is live again", is_back)
            .await
            .rollback,
        None
    );
}

#[tokio::test]
async fn restart_is_no_rollback() {
    let mut fixture = Fixture::start().await;
    zookeeper::put(&fixture.client().await, "/kept", b"").await;
    fixture.console.wait_for_znode("/kept").await;

    let session = fixture.console.cluster_info().await.info.session;

    fixture.zookeeper.restart().await.unwrap();
    let is_back =
        |info: &ClusterInfo| info.status == ClusterStatus::Live && info.session != session;
    assert_eq!(
        wait_for_info(&fixture.console, "the mirror is live again", is_back)
            .await
            .rollback,
        None
    );
}
