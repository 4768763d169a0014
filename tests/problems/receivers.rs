//! Receivers and heartbeat services that do not simply accept each request.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::http::StatusCode;
use axum::http::header::{RETRY_AFTER, USER_AGENT};
use harness::alert_receiver::AlertReceiver;
use harness::history::block_lock;
use harness::service::unused_port;
use harness::zookeeper::{self, long_session_options};
use harness::{Console, Fixture, TIMEOUT, eventually};
use parking_lot::Mutex;
use serde_json::Value;
use zooscope_protocol::api::settings::{AlertObstacle, Settings};

const SETTINGS: &str = "/clusters/test/settings";
const THRESHOLDS: &str = "[thresholds]\nheld_s = [3600, 3600, 3600]\nwaiting_s = [1, 1, 3600]\n";

/// Both receivers fail at first, and the second one asks for a pause of ten minutes.
#[tokio::test]
async fn alerts_outlast_a_404_and_wait_for_retry_after() {
    let (port, busy_port) = (unused_port(), unused_port());
    let accepted = Arc::new(Mutex::new(BTreeSet::new()));
    let (received, attempts) = (accepted.clone(), Arc::new(AtomicUsize::new(0)));
    let answer = move |body: &str| {
        if attempts.fetch_add(1, Ordering::Relaxed) < 4 {
            return StatusCode::NOT_FOUND;
        }
        let message: Value = serde_json::from_str(body).unwrap();
        received.lock().insert(message["problem"].to_string());
        StatusCode::OK
    };
    AlertReceiver::start_with(port, answer).await;
    let too_many = |_: &str| (StatusCode::TOO_MANY_REQUESTS, [(RETRY_AFTER, "600")]);
    let busy = AlertReceiver::start_with(busy_port, too_many).await;

    let tables = [port, busy_port]
        .map(|port| format!("[[alert]]\nurl = 'http://127.0.0.1:{port}'\npath = '/locks/**'\n"));
    let config = format!("{THRESHOLDS}{}", tables.concat());
    let fixture = Fixture::start_with(long_session_options(), &config).await;
    let clients = [fixture.client().await, fixture.client().await];
    let locks = ["/locks/billing", "/locks/export", "/locks/payroll"];
    for lock in locks {
        block_lock(&clients, lock).await;
    }

    eventually("each alert arrives", TIMEOUT * 3, async || {
        let accepted = accepted.lock().clone();
        (accepted.len() == locks.len())
            .then_some(())
            .ok_or(accepted)
    })
    .await;

    let settings: Settings = fixture.console.get_json(SETTINGS).await;
    assert_eq!(settings.receivers[0].dropped, []);
    assert_eq!(settings.receivers[1].undelivered, 3);

    let requests = busy.0.lock();
    assert_eq!(requests.len(), 1);
    let agent = concat!("zooscope/", env!("CARGO_PKG_VERSION"));
    assert_eq!(requests[0].0[USER_AGENT], agent);
}

#[tokio::test]
async fn heartbeat_stops_if_no_receiver_hears_of_an_outage() {
    let mut server = zookeeper::start(long_session_options()).await;
    let connect = server.connect();
    let port = unused_port();
    AlertReceiver::start(port).await;

    let start = async |filter: &str| {
        let url = format!("url = 'http://127.0.0.1:{port}'");
        let config = format!("[[alert]]\n{url}\n{filter}\n[heartbeat]\n{url}\n");
        let console = Console::start_with_config(&connect, &config).await;
        console.wait_until_live(TIMEOUT).await;
        console
    };
    let (filtered, unfiltered) = tokio::join!(start("path = '/locks/**'"), start(""));
    server.kill9();

    let is_blind = |settings: &Settings| {
        let heartbeat = settings.heartbeat.as_ref().unwrap();
        heartbeat.is_withheld && heartbeat.obstacle == Some(AlertObstacle::Blind)
    };
    filtered
        .wait_for_json_within(SETTINGS, TIMEOUT * 6, is_blind)
        .await;

    let is_called_after_the_alert = |settings: &Settings| {
        let called_at = settings.heartbeat.as_ref().unwrap().called_at;
        let delivered_at = settings.receivers[0].delivered_at;
        delivered_at.is_some() && called_at > delivered_at
    };
    unfiltered
        .wait_for_json_within(SETTINGS, TIMEOUT * 6, is_called_after_the_alert)
        .await;
}

#[tokio::test]
async fn heartbeat_to_a_missing_check_fails() {
    let port = unused_port();
    AlertReceiver::start_with(port, |_| "OK (not found)").await;
    let config = format!("[heartbeat]\nurl = 'http://127.0.0.1:{port}'\n");
    let fixture = Fixture::start_with(long_session_options(), &config).await;

    let is_failing = |it: &Settings| it.heartbeat.as_ref().unwrap().failing_since.is_some();
    let console = &fixture.console;
    let settings = console.wait_for_json_within(SETTINGS, TIMEOUT * 2, is_failing);

    let heartbeat = settings.await.heartbeat.unwrap();
    assert_eq!((heartbeat.called_at, heartbeat.status), (None, Some(200)));
    console
        .wait_for_log("it has no check with this address", 1)
        .await;
}
