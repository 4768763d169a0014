//! The wait graph, deadlocks and findings.

use std::collections::BTreeSet;

use serde_json::Value;
use zooscope_protocol::stream::view::{Deadlock, FindingList, WaitGraph};
use zooscope_protocol::{Finding, FindingCode};

use crate::Console;
use crate::{Fixture, Peer, TIMEOUT, eventually, zookeeper};

/// A configuration with which a cycle is a deadlock after two seconds.
pub const QUICK_DEADLOCKS: &str = "[thresholds]\nwaiting_s = [2, 2, 3600]\n";

/// Starts a fixture and a peer. The fixture is not shared, because the wait graph covers the whole
/// cluster.
pub async fn start_fixture(peer: impl AsyncFnOnce(&str) -> Peer) -> (Fixture, Peer) {
    let fixture = Fixture::start_with(zookeeper::options(), QUICK_DEADLOCKS).await;
    let peer = peer(&fixture.zookeeper.connect()).await;
    (fixture, peer)
}

/// Creates a client's recipe object for a path, and names it `CLIENT@PATH`.
pub async fn create_object(
    peer: &Peer,
    client: &str,
    kind: &str,
    path: &str,
    options: Value,
) -> String {
    let name = format!("{client}@{path}");
    peer.create(client, &name, kind, path, options).await;
    name
}

pub async fn get_deadlocks(fixture: &Fixture) -> Vec<Deadlock> {
    fixture.console.get_json("/clusters/test/deadlocks").await
}

pub async fn get_waits(fixture: &Fixture) -> WaitGraph {
    fixture.console.get_json("/clusters/test/waits").await
}

/// Starts to acquire an object, and waits until the directory has `members` children.
pub async fn acquire_in(
    fixture: &Fixture,
    peer: &Peer,
    object: &str,
    directory: &str,
    members: usize,
) {
    peer.start_acquiring(object).await;
    let observer = fixture.client().await;
    zookeeper::wait_for_children(&observer, directory, members).await;
}

/// Asserts that the wait graph has exactly the edges in `waiting`, and no deadlock. Each edge is
/// the session of a waiter and the session that blocks it. The check is repeated after a later
/// change.
pub async fn assert_no_deadlock(fixture: &Fixture, waiting: &[(&str, &str)]) {
    let expected: BTreeSet<_> = waiting
        .iter()
        .map(|(waiter, blocker)| ((*waiter).to_owned(), (*blocker).to_owned()))
        .collect();

    let edges = || async {
        let graph = get_waits(fixture).await;
        let edges = graph
            .edges
            .iter()
            .map(|edge| (edge.waiter.to_string(), edge.blocker.to_string()));
        (edges.collect::<BTreeSet<_>>(), graph.deadlocks)
    };

    eventually(
        "the wait graph has the expected edges",
        TIMEOUT,
        async || {
            let (edges, _) = edges().await;
            if edges == expected {
                Ok(())
            } else {
                Err((edges, &expected))
            }
        },
    )
    .await;

    let observer = fixture.client().await;
    zookeeper::put(&observer, "/later", b"").await;
    fixture.console.wait_for_znode("/later").await;
    assert_eq!(edges().await, (expected, Vec::new()));
    assert_eq!(get_deadlocks(fixture).await, Vec::new());
}

pub async fn wait_for_finding(console: &Console, code: FindingCode, queue: &str) -> Finding {
    eventually(&format!("{code} at {queue}"), TIMEOUT, async || {
        let list: FindingList = console.get_json("/clusters/test/findings").await;
        let matches = |finding: &Finding| {
            finding.code() == code
                && finding
                    .about
                    .path()
                    .is_some_and(|path| path.as_str() == queue)
        };

        list.rows
            .iter()
            .find(|finding| matches(finding))
            .cloned()
            .ok_or(list.rows)
    })
    .await
}
