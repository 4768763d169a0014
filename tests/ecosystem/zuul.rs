//! The console agrees with the ZooKeeper classes of Zuul and Nodepool, and does not act on their
//! znodes.

use harness::lock_fixture::{identities, release_action, strings};
use harness::queue_fixture::{refusal_code, requeue_action};
use harness::zookeeper::put;
use harness::{Console, Fixture, Peer, TIMEOUT, eventually};
use serde_json::{Value, json};
use zooscope_protocol::{Item, LockKind, RefusalCode};

/// Zuul and Nodepool have fixed paths, so only a chroot can put their znodes elsewhere.
const CHROOT: &str = "/ci";

const BUILDS: &str = "/zuul/executor/unzoned/requests";
const EVENTS: &str = "/zuul/events/connection/gerrit/events/queue";
const REQUESTS: &str = "/nodepool/requests";
const SEMAPHORE: &str = "/zuul/semaphores/acme/production";
const SCHEDULERS: &str = "/zuul/components/scheduler";

fn on_server(path: &str) -> String {
    format!("{CHROOT}{path}")
}

fn paths<'a>(items: impl Iterator<Item = &'a Item>) -> Vec<&'a str> {
    items
        .map(|item| &item.path.as_str()[CHROOT.len()..])
        .collect()
}

/// Waits until the console shows the items of a queue in the given `order`, with the items in
/// `taken` marked as taken.
async fn check_queue(console: &Console, path: &str, order: &Value, taken: &Value) {
    let path = on_server(path);
    let expected = (strings(order), strings(taken));
    console.wait_for_items(&path, expected.0.len()).await;

    let first = eventually(&format!("{path} is as reported"), TIMEOUT, async || {
        let items = console.items(&path).await;
        let taken = items.iter().filter(|item| item.taken_by.is_some());
        if (paths(items.iter()), paths(taken)) == expected {
            Ok(items[0].clone())
        } else {
            Err(items)
        }
    })
    .await;

    let refusal = refusal_code(console, &requeue_action(&first)).await;
    assert_eq!(refusal, RefusalCode::NotAllowed, "{path}");
}

async fn check_report(console: &Console, report: &Value) {
    check_queue(console, BUILDS, &report["builds"], &report["taken_builds"]).await;
    check_queue(
        console,
        REQUESTS,
        &report["requests"],
        &report["taken_requests"],
    )
    .await;
    check_queue(console, EVENTS, &report["events"], &json!([])).await;

    let jobs = strings(&report["jobs"]);
    console
        .wait_for_lock(&on_server(SEMAPHORE), |lock| {
            lock.kind == LockKind::Semaphore && identities(&lock.holders) == jobs
        })
        .await;

    let hosts = strings(&report["components"]);
    console
        .wait_for_lock(&on_server(SCHEDULERS), |lock| {
            lock.kind == LockKind::Group && identities(&lock.holders) == hosts
        })
        .await;
}

async fn check_release_is_refused(console: &Console, path: &str, recipe: &str) {
    let lock = console
        .wait_for_lock(&on_server(path), |lock| {
            lock.recipe.0[0] == recipe && !lock.holders.is_empty()
        })
        .await;

    let refusal = refusal_code(console, &release_action(&lock.holders[0])).await;
    assert_eq!(refusal, RefusalCode::NotAllowed, "{path}");
}

#[tokio::test]
async fn console_agrees_with_zuul_and_nodepool() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    put(&fixture.client().await, CHROOT, b"").await;
    let peer = Peer::zuul(&format!("{}{CHROOT}", fixture.zookeeper.connect())).await;

    let report = peer.command(json!({"do": "populate"})).await;
    check_report(console, &report).await;

    let build_lock = strings(&report["taken_builds"])[0].replace("/requests/", "/locks/");
    let node_lock = report["node_lock"].as_str().unwrap();
    check_release_is_refused(console, &build_lock, "zuul.JobRequestLock").await;
    check_release_is_refused(console, node_lock, "nodepool.NodeLock").await;
    check_release_is_refused(console, SEMAPHORE, "zuul.SemaphoreHandler").await;

    let report = peer.command(json!({"do": "advance"})).await;
    check_report(console, &report).await;
}
