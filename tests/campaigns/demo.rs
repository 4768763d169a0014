//! The demo over a longer time.

use std::time::Duration;

use harness::peers::workload_options;
use harness::{Fixture, eventually};
use zooscope_demo::ClientLog;
use zooscope_demo::workload::Workload;
use zooscope_protocol::stream::view::Deadlock;

#[tokio::test]
async fn demo_deadlock_recurs() {
    let fixture = Fixture::start().await;
    let log = ClientLog::to_file(&fixture.console.data_dir().join("clients.jsonl")).unwrap();
    let mut options = workload_options(&fixture.zookeeper.connect(), log);
    options.deadlock_period = Duration::from_secs(24);

    let workload = Workload::start(options).await;
    assert_eq!(workload.missing_kazoo(), None);
    // `expected` says whether there is a deadlock: it appears, is resolved, and appears again.
    for expected in [true, false, true] {
        let what = if expected {
            "there is a deadlock"
        } else {
            "the deadlock is resolved"
        };

        eventually(what, Duration::from_secs(90), async || {
            let deadlocks: Vec<Deadlock> =
                fixture.console.get_json("/clusters/test/deadlocks").await;
            if deadlocks.is_empty() != expected {
                Ok(())
            } else {
                Err(deadlocks)
            }
        })
        .await;
    }

    workload.stop().await;
}
