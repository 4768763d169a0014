//! A client that reports what it has drawn gets the newest state, never a backlog.

use harness::stream::StreamClient;
use harness::{Fixture, TIMEOUT, zookeeper};
use tokio::time::timeout;
use zooscope_protocol::stream::replica::FrameOutcome;
use zooscope_protocol::{ChildRange, ClientFrame, Content, ServerFrame, View, ZnodePath};

const CHILDREN: u32 = 20;
/// A data age above this shows that updates are being held back. The data of a live mirror is
/// always younger.
const HELD_BACK_MS: u64 = 2_500;

fn has_children(count: u32) -> impl Fn(&Content) -> bool {
    move |content| matches!(content, Content::Children(list) if list.total == count)
}

/// Reads one frame. Returns the age of the data if it is a heartbeat.
async fn next_age_ms(stream: &mut StreamClient) -> Option<u64> {
    match stream.next().await {
        FrameOutcome::Other(ServerFrame::Heartbeat { clusters, .. }) => clusters[0].stale_ms,
        _ => None,
    }
}

async fn acknowledge_all(stream: &mut StreamClient) {
    let frames = (stream.counts.snapshots + stream.counts.deltas) as u64;
    stream.send(&ClientFrame::Drawn { frames }).await;
}

#[tokio::test]
async fn slow_client_gets_the_newest_state_and_its_age() {
    let fixture = Fixture::start_with(zookeeper::long_session_options(), "").await;
    let client = zookeeper::long_session_client(&fixture.zookeeper.connect()).await;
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

    // The first acknowledgement turns flow control on for this client. The client then does not
    // acknowledge its snapshot.
    let mut slow = StreamClient::open(&fixture.console).await;
    acknowledge_all(&mut slow).await;
    let slow_id = slow.load(view).await;

    // The fast client never acknowledges, so it has no flow control and gets each state.
    for count in 2..=CHILDREN {
        zookeeper::put(&client, &format!("/flow/{count}"), b"").await;
        fast.wait_for(fast_id, "the next child", has_children(count))
            .await;
    }

    let falls_behind = async { while next_age_ms(&mut slow).await < Some(HELD_BACK_MS) {} };
    timeout(TIMEOUT, falls_behind)
        .await
        .expect("a heartbeat has the age of the unsent change");
    assert_eq!(slow.counts.deltas, 0, "the snapshot was not drawn yet");

    acknowledge_all(&mut slow).await;
    slow.wait_for(slow_id, "all children", has_children(CHILDREN))
        .await;
    assert_eq!(slow.counts.deltas, 1);

    // The mirror may read the directory's stat later than its children, so more deltas can follow.
    let catches_up = async {
        loop {
            acknowledge_all(&mut slow).await;
            let age_ms = next_age_ms(&mut slow).await;
            if age_ms.is_some_and(|age_ms| age_ms < HELD_BACK_MS) {
                break;
            }
        }
    };
    timeout(TIMEOUT, catches_up)
        .await
        .expect("a heartbeat has the age of the mirror");
}
