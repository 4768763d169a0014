//! A client that reports what it has drawn gets the newest state, never a backlog.

use harness::stream::StreamClient;
use harness::{Fixture, TIMEOUT, zookeeper};
use zooscope_protocol::replica::FrameOutcome;
use zooscope_protocol::{ChildRange, ClientFrame, Content, ServerFrame, View, ZnodePath};

const CHILDREN: u32 = 20;
/// A live mirror is younger than this.
const HELD_BACK_MS: u64 = 2_500;

fn has_children(count: u32) -> impl Fn(&Content) -> bool {
    move |content| matches!(content, Content::Children(list) if list.total == count)
}

async fn wait_for_age(stream: &mut StreamClient, is_expected: impl Fn(u64) -> bool) {
    let heartbeats = async {
        loop {
            if let FrameOutcome::Other(ServerFrame::Heartbeat { clusters, .. }) =
                stream.next().await
                && clusters[0].stale_ms.is_some_and(&is_expected)
            {
                return;
            }
        }
    };

    tokio::time::timeout(TIMEOUT, heartbeats)
        .await
        .expect("a heartbeat has the age");
}

#[tokio::test]
async fn slow_client_gets_the_newest_state_and_its_age() {
    let fixture = Fixture::start().await;
    let client = fixture.client().await;
    let view = View::Children(ChildRange::first(
        "/flow".parse::<ZnodePath>().unwrap(),
        100,
    ));
    zookeeper::put(&client, "/flow/0", b"").await;

    let mut fast = StreamClient::open(&fixture.console).await;
    for _ in 0..10 {
        fast.queue_abandoned_subscription(View::Waits).await;
    }
    let fast_id = fast.subscribe(view.clone()).await;
    fast.wait_for(fast_id, "the first child", has_children(1))
        .await;
    assert_eq!(fast.counts.snapshots, 1, "abandoned views are not sent");

    let mut slow = StreamClient::open(&fixture.console).await;
    slow.send(&ClientFrame::Drawn { frames: 0 }).await;
    let slow_id = slow.load(view).await;

    // A client that never acknowledges gets each state.
    for count in 2..=CHILDREN {
        zookeeper::put(&client, &format!("/flow/{count}"), b"").await;
        fast.wait_for(fast_id, "the next child", has_children(count))
            .await;
    }

    wait_for_age(&mut slow, |age_ms| age_ms >= HELD_BACK_MS).await;
    assert_eq!(slow.counts.deltas, 0, "the snapshot was not drawn yet");

    slow.send(&ClientFrame::Drawn { frames: 1 }).await;
    slow.wait_for(slow_id, "all children", has_children(CHILDREN))
        .await;
    assert_eq!(slow.counts.deltas, 1);

    slow.send(&ClientFrame::Drawn { frames: 2 }).await;
    wait_for_age(&mut slow, |age_ms| age_ms < HELD_BACK_MS).await;
}
