//! A data folder that was written before findings had facts.
//!
//! Three clients of kazoo contended for `/locks/pay`, and the first one released it after 23 seconds. The queue `/jobs` had no consumer,
//! `/board` was a job board of TaskFlow, and the receiver of alerts was down.

use std::io::Read as _;
use std::path::Path;

use flate2::read::GzDecoder;
use harness::alert_receiver::AlertReceiver;
use harness::console::NO_ZOOKEEPER;
use harness::service::unused_port;
use harness::{Console, TIMEOUT};
use serde_json::json;
use sha2::{Digest as _, Sha256};
use zooscope_protocol::api::{LockBody, Page, QueueBody};
use zooscope_protocol::history::{IncidentPage, LockTimeline};
use zooscope_protocol::{FindingCode, Member};

const START: &str = "2026-12-26T07:23:09Z";
const BEFORE_RELEASE: &str = "2026-12-26T07:23:30Z";
const END: &str = "2026-12-26T07:23:38Z";
const SENTENCE: &str = "worker-2 (session 0x010000200cca0001) has been waiting for this lock since 2026-12-26 07:23:10 UTC.";

async fn start_with_old_data(port: u16, rules: &str) -> Console {
    let url = format!("http://127.0.0.1:{port}/hook");
    let config = format!("[[alert]]\nurl = '{url}'\n{rules}");
    let mut console = Console::start_with_config(NO_ZOOKEEPER, &config).await;
    console.kill();

    let data_dir = console.data_dir();
    let history = data_dir.join("history/test");
    std::fs::remove_dir_all(&history).unwrap();
    std::fs::create_dir(&history).unwrap();
    unpack(
        include_bytes!("old_recording/000001.db.gz"),
        &history.join("000001.db"),
    );
    unpack(
        include_bytes!("old_recording/summary.db.gz"),
        &history.join("summary.db"),
    );

    // Data expires by this clock, which continues where it stopped.
    std::fs::write(data_dir.join("retention-clock"), END).unwrap();

    // That version named the file after the settings of the receiver.
    let settings = json!([url, "json", [], "warn", null, "viewer"]).to_string();
    let name = format!(
        "alerts-{}.json",
        hex::encode(&Sha256::digest(settings)[..8])
    );
    std::fs::write(
        data_dir.join(name),
        include_str!("old_recording/alerts.json"),
    )
    .unwrap();

    console.restart().await;
    console
}

fn unpack(gzip: &[u8], path: &Path) {
    let mut bytes = Vec::new();
    GzDecoder::new(gzip).read_to_end(&mut bytes).unwrap();
    std::fs::write(path, bytes).unwrap();
}

fn names(members: &[Member]) -> Vec<&str> {
    members
        .iter()
        .filter_map(|member| member.identity.as_deref())
        .collect()
}

#[tokio::test]
async fn old_recording_shows_the_past() {
    let console = start_with_old_data(unused_port(), "").await;

    let url = format!("/clusters/test/locks/at?path=/locks/pay&at={BEFORE_RELEASE}");
    let lock = console.get_json::<LockBody>(&url).await.lock;
    assert_eq!(names(&lock.holders), ["worker-1"]);
    assert_eq!(names(&lock.waiters), ["worker-2", "worker-3"]);

    let url = format!("/clusters/test/queues?sort=path&at={BEFORE_RELEASE}");
    let queues: Page<QueueBody> = console.get_json(&url).await;
    let [board, jobs] = [0, 1].map(|index| &queues.items[index].queue);
    assert!(board.protection.as_ref().unwrap().contains("TaskFlow"));
    assert_eq!(
        (jobs.depth, jobs.findings[0].code()),
        (3, FindingCode::NoConsumer)
    );

    let url = format!("/clusters/test/history/lock?path=/locks/pay&from={START}&to={END}");
    let timeline: LockTimeline = console.get_json(&url).await;
    let contenders = timeline.contenders.iter();
    let acquisitions: Vec<bool> = contenders
        .map(|contender| contender.acquired.is_some())
        .collect();
    assert_eq!(acquisitions, [true, true, false]);
    assert_eq!(
        timeline.durations.missed, None,
        "that version did not count them"
    );
}

#[tokio::test]
async fn old_incidents_are_shown_and_old_alerts_sent() {
    let port = unused_port();
    let receiver = AlertReceiver::start(port).await;
    let console = start_with_old_data(port, "").await;

    let incidents: IncidentPage = console.get_json("/clusters/test/incidents?path=/").await;
    let finding = &incidents.items[1].finding;
    assert_eq!(finding.code(), FindingCode::WaitingLong);
    assert_eq!(finding.statement.to_string(), SENTENCE);

    let alerts = receiver.wait_for_messages(2, TIMEOUT).await;
    assert_eq!(alerts[0]["sentence"], SENTENCE);
    assert_eq!(alerts[1]["about"], json!({"queue": "/jobs"}));

    let link = console.url("/c/test/problem?key=lock%3A%2Flocks%2Fpay");
    assert_eq!(alerts[0]["url"], link);
}

#[tokio::test]
async fn old_alerts_follow_new_rules() {
    let port = unused_port();
    let receiver = AlertReceiver::start(port).await;
    let mask = "[[mask]]\npath = '/locks/**'\nunless = 'operator'\n";
    let _console = start_with_old_data(port, mask).await;

    let alert = receiver.wait_for_messages(1, TIMEOUT).await.remove(0);
    assert_eq!(alert["about"], json!({"lock": "/locks/pay"}));
    assert!(!alert.to_string().contains("worker-2"), "{alert}");
}
