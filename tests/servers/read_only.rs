//! The only server of the connect string is read-only.

use harness::Console;
use harness::console::run_command;
use harness::ensemble::{Ensemble, Topology};
use harness::history::LOCK;
use harness::private::{contend, wait_for_order};
use harness::zookeeper::{self, EPHEMERAL_SEQUENTIAL, with_read_only_mode};
use serde_json::Value;
use zooscope_protocol::ClusterStatus;
use zooscope_protocol::api::ClusterBody;
use zooscope_protocol::cluster::ensemble::Ensemble as Report;

use crate::health::REPORT;

#[tokio::test]
async fn old_tree_is_shown_with_a_warning_and_not_judged() {
    let topology = Topology {
        proxied: true,
        lists_client_ports: true,
        ..Topology::default()
    };
    let mut ensemble =
        Ensemble::start_with(with_read_only_mode(Ensemble::options()), topology).await;
    let [own, other] = ensemble.followers().await;
    let leader = ensemble.leader().await;
    let connect = ensemble.servers[own].connect();
    let console = Console::start_live(&connect).await;

    let holder = zookeeper::client(&ensemble.servers[leader].connect()).await;
    let waiter = zookeeper::client(&ensemble.servers[other].connect()).await;
    zookeeper::put(&holder, LOCK, b"").await;
    let order = [
        contend(&holder, LOCK, &EPHEMERAL_SEQUENTIAL).await,
        contend(&waiter, LOCK, &EPHEMERAL_SEQUENTIAL).await,
    ];
    let (_, release) = waiter.check_and_watch_stat(&order[0]).await.unwrap();
    wait_for_order(&console, LOCK, &order).await;
    let has_members = |report: &Report| report.servers.len() == 3;
    console.wait_for_json(REPORT, has_members).await;

    ensemble.cut_off(own);
    ensemble.restart(own).await;
    let is_read_only =
        |clusters: &Vec<ClusterBody>| clusters[0].info.status == ClusterStatus::ReadOnly;
    console.wait_for_json("/clusters", is_read_only).await;

    // The waiter gets the lock, and has no watch any more.
    holder.delete(&order[0], None).await.unwrap();
    release.changed().await;
    assert_no_finding_at_lock(&console).await;

    ensemble.kill(leader);
    ensemble.kill(other);
    assert_commands_warn(&console, &connect).await;
}

/// Asserts that the lock gets no finding, for longer than two reports about the watches take.
async fn assert_no_finding_at_lock(console: &Console) {
    let mut at = None;
    for _ in 0..8 {
        let is_next = |report: &Report| report.at > at;
        at = console.wait_for_json(REPORT, is_next).await.at;

        assert!(console.lock(LOCK).await.is_some());
        let findings: Value = console.get_json("/clusters/test/findings").await;
        assert!(!findings.to_string().contains("never_wakes"), "{findings}");
    }
}

async fn assert_commands_warn(console: &Console, connect: &str) {
    for [flag, address] in [["--url", &console.url("")], ["--zookeeper", connect]] {
        let (code, text) = run_command(&["locks", flag, address]).await;
        assert_eq!(code, Some(0), "{text}");
        assert!(
            text.contains(LOCK)
                && text.contains("Warning: not live.")
                && text.contains("read-only"),
            "{text}"
        );

        let (_, text) = run_command(&["locks", "--json", flag, address]).await;
        let page: Value = serde_json::from_str(text.lines().next().unwrap()).unwrap();
        assert!(
            page["freshness"]["status"] == "read_only" && page["freshness"]["age_ms"].is_null(),
            "{page}"
        );

        // The exit code is 3 once the console has noticed the lost quorum, and 1 before that.
        let (code, text) = run_command(&["problems", "--fail-on", "critical", flag, address]).await;
        assert!(
            matches!(code, Some(1 | 3)) && !text.contains("No problems found"),
            "{text}"
        );
    }
}
