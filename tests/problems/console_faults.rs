//! The console says when it cannot do its own work, and recovers.

use std::collections::BTreeSet;
use std::io::Write as _;

use harness::alert_receiver::AlertReceiver;
use harness::console::NO_ZOOKEEPER;
use harness::history::block_lock;
use harness::service::unused_port;
use harness::zookeeper::{self, long_session_options};
use harness::{Console, Fixture, TIMEOUT, eventually};
use serde_json::Value;
use zooscope_protocol::history::problem::ProblemList;
use zooscope_protocol::{Action, RefusalCode};

const OWN_FAULTS: [&str; 4] = [
    "audit_log_unwritable",
    "low_disk_space",
    "no_live_data",
    "recording_failed",
];

/// Starts an alert receiver, and returns it with the console's configuration for it.
async fn start_receiver() -> (AlertReceiver, String) {
    let port = unused_port();
    (
        AlertReceiver::start(port).await,
        format!("[[alert]]\nurl = 'http://127.0.0.1:{port}'\n"),
    )
}

/// Waits until the received alerts with this `event` have exactly these `types`.
async fn wait_for_alerts(receiver: &AlertReceiver, event: &str, types: &[&str]) {
    eventually(&format!("{types:?} are {event}"), TIMEOUT * 3, async || {
        let messages = receiver.messages();
        let matching = messages.iter().filter(|message| message["event"] == event);
        let found: BTreeSet<_> = matching
            .filter_map(|message| message["type"].as_str())
            .collect();

        // Ignore alerts about ZooKeeper, which a busy machine can cause.
        let found = found.into_iter().filter(|code| OWN_FAULTS.contains(code));
        found
            .eq(types.iter().copied())
            .then_some(())
            .ok_or(messages.clone())
    })
    .await;
}

async fn wait_until_stale(console: &Console) -> String {
    eventually("the cluster is stale", TIMEOUT, async || {
        let cluster = serde_json::to_value(console.cluster_info().await).unwrap();
        (cluster["status"] == "stale")
            .then(|| cluster.to_string())
            .ok_or(cluster)
    })
    .await
}

#[tokio::test]
async fn crashed_task_alerts_and_restarts_its_cluster() {
    let server = zookeeper::start(long_session_options()).await;

    let run = async |task: &str| {
        let (receiver, config) = start_receiver().await;
        let console = Console::start_with_config(&server.connect(), &config).await;
        console.wait_until_live(TIMEOUT).await;

        console.arm_panic_failpoint(task);
        wait_for_alerts(&receiver, "opened", &["no_live_data"]).await;
        let alerts = Value::from(receiver.messages()).to_string();
        assert!(
            alerts.contains(&format!("task {task} has crashed")),
            "{alerts}"
        );
        wait_for_alerts(&receiver, "resolved", &["no_live_data"]).await;

        console.arm_panic_failpoint(task);
        console
            .wait_for_log("restarting the cluster in 10 s", 1)
            .await;
        assert!(wait_until_stale(&console).await.contains("task_failed"));
    };

    tokio::join!(run("mirror"), run("monitor"));
}

#[tokio::test]
async fn hung_mirror_is_not_live() {
    let fixture = Fixture::start_with(long_session_options(), "").await;
    let console = &fixture.console;
    zookeeper::put(&fixture.client().await, "/setting", b"").await;
    let delete = Action::Delete(console.wait_for_target("/setting").await);
    let plan = console.wait_for_plan(&delete).await;

    console.arm_failpoint("mirror", 1);
    console.wait_for_failpoint().await;
    wait_until_stale(console).await;
    let refusal = console.execute_plan(&plan, "hung").await.unwrap_err();
    assert_eq!(refusal.code, RefusalCode::NotLive);

    console.disarm_failpoint();
    console.wait_until_live(TIMEOUT).await;
    console.execute_action(&delete).await;
}

#[tokio::test]
async fn crashed_task_of_the_console_ends_the_process() {
    let mut console = Console::start(NO_ZOOKEEPER).await;
    console.arm_panic_failpoint("audit-upkeep");

    let code = eventually("it exits", TIMEOUT, async || console.exit_code().ok_or(())).await;
    assert_eq!(code, 1);
    assert!(console.log().contains("`audit upkeep` has crashed"));
}

#[tokio::test]
async fn failed_writes_alert_although_nothing_can_be_saved() {
    let (receiver, config) = start_receiver().await;
    let fixture = Fixture::start_with(long_session_options(), &config).await;
    let console = &fixture.console;
    let faults = ["audit_log_unwritable", "recording_failed"];

    console.limit_file_size(Some(1));
    wait_for_alerts(&receiver, "opened", &faults).await;
    console.limit_file_size(None);
    wait_for_alerts(&receiver, "resolved", &faults).await;

    zookeeper::put(&fixture.client().await, "/setting", b"").await;
    console
        .execute_action(&Action::Delete(console.wait_for_target("/setting").await))
        .await;
}

#[tokio::test]
async fn filling_disk_warns_before_the_audit_log_fails() {
    let server = zookeeper::start(long_session_options()).await;
    let (receiver, config) = start_receiver().await;
    let config = config + "[history]\nkeep_days = 0\n";
    let console = Console::start_on_small_disk(&server.connect(), &config).await;
    wait_for_alerts(&receiver, "opened", &["low_disk_space"]).await;

    // Keep filling the disk, because the console sometimes frees a few blocks.
    let filler = console.small_disk().join("filler");
    let mut file = std::fs::File::create(&filler).unwrap();
    eventually("the audit log fails", TIMEOUT, async || {
        while file.write_all(&[1; 4096]).is_ok() {}
        let list: ProblemList = console.get_json("/clusters/test/problems").await;
        (list.open > 1).then_some(()).ok_or(list)
    })
    .await;
    wait_for_alerts(
        &receiver,
        "opened",
        &["audit_log_unwritable", "low_disk_space"],
    )
    .await;

    file.set_len(0).unwrap();
    wait_for_alerts(&receiver, "resolved", &["audit_log_unwritable"]).await;
}

#[tokio::test]
async fn summary_that_was_unusable_at_the_start_is_opened_later() {
    let (receiver, config) = start_receiver().await;
    let mut fixture = Fixture::start_with(long_session_options(), &config).await;
    let console = &mut fixture.console;
    console.stop().await;

    let summary = console.data_dir().join("history/test/summary.db");
    std::fs::remove_dir_all(summary.parent().unwrap()).unwrap();
    // A folder in the place of the database keeps the console from opening it.
    std::fs::create_dir_all(&summary).unwrap();
    console.restart().await;
    wait_for_alerts(&receiver, "opened", &["recording_failed"]).await;

    std::fs::remove_dir(&summary).unwrap();
    wait_for_alerts(&receiver, "resolved", &["recording_failed"]).await;
    eventually("the servers are recorded", TIMEOUT * 3, async || {
        let database = rusqlite::Connection::open(&summary)?;
        database.query_row("SELECT 1 FROM ensemble", [], |_| Ok(()))
    })
    .await;
}

#[tokio::test]
async fn disk_that_hangs_is_a_problem_and_stops_no_alert() {
    let (receiver, alert) = start_receiver().await;
    let config = format!("[thresholds]\nwaiting_s = [1, 1, 3600]\n{alert}");
    let fixture = Fixture::start_with(long_session_options(), &config).await;
    let clients = [fixture.client().await, fixture.client().await];
    let console = &fixture.console;

    console.arm_failpoint("summary-write", 1);
    console.wait_for_failpoint().await;
    block_lock(&clients, "/lock").await;

    wait_for_alerts(&receiver, "opened", &["recording_failed"]).await;
    let messages = receiver.messages();
    assert!(
        messages
            .iter()
            .any(|message| message["about"]["lock"] == "/lock")
    );
    assert_eq!(
        console
            .send(console.root_request("GET", "/healthz"))
            .await
            .status,
        200
    );

    console.disarm_failpoint();
    wait_for_alerts(&receiver, "resolved", &["recording_failed"]).await;
}
