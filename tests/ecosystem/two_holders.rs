//! Tests a lock that a writer and a reader hold at the same time, beside similar locks that are
//! healthy.

use harness::waits::{acquire_in, create_object, start_fixture, wait_for_finding};
use harness::{Peer, TIMEOUT, eventually};
use serde_json::json;
use zooscope_protocol::{FindingCode, Lock, Severity};

#[tokio::test]
async fn plain_kazoo_lock_holds_beside_a_reader() {
    let (fixture, peer) = start_fixture(Peer::kazoo).await;
    peer.connect_client("reader").await;
    peer.connect_client("writer").await;

    // Both paths get the same znodes. A `WriteLock` waits for the reader, but kazoo's plain `Lock`
    // ignores readers, so it holds the lock too.
    for (path, kind) in [("/twin", "WriteLock"), ("/both", "Lock")] {
        let reader = create_object(&peer, "reader", "ReadLock", path, json!({})).await;
        let writer = create_object(&peer, "writer", kind, path, json!({})).await;
        peer.hold(&reader).await;
        acquire_in(&fixture, &peer, &writer, path, 2).await;
    }

    // The console queries the watches of the locks whose pages are open.
    let counts = async |path| {
        let Lock {
            held_by,
            waiter_count,
            ..
        } = fixture.console.wait_for_lock(path, |_| true).await;
        (held_by, waiter_count)
    };
    eventually("both hold", TIMEOUT * 2, async || {
        let found = [counts("/twin").await, counts("/both").await];
        (found == [(1, 1), (2, 0)]).then_some(()).ok_or(found)
    })
    .await;

    let finding = wait_for_finding(&fixture.console, FindingCode::TwoHolders, "/both").await;
    assert_eq!(finding.severity, Severity::Critical);
    let report = peer.report().await;
    assert_eq!(
        [report.holders("/twin").len(), report.holders("/both").len()],
        [1, 2]
    );
}
