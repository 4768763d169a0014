//! The mirror with 100,000 znodes.

use std::time::{Duration, Instant};

use harness::{Console, Fixture, eventually, zookeeper};

#[tokio::test]
async fn mirror_of_100k_znodes_is_live_within_3_seconds() {
    let fixture = Fixture::start().await;
    let connect = fixture.zookeeper.connect();
    let client = fixture.client().await;
    let all = fixture.console.cluster_info().await.info.znodes + 1 + 100 + 100_000;

    for directory in 0..100 {
        zookeeper::create_children(
            &client,
            &format!("/many/d{directory:02}"),
            "n",
            1_000,
            &[b'x'; 64],
        )
        .await;
    }

    // This console was running while they were created.
    eventually(
        "the mirror is complete",
        Duration::from_secs(30),
        async || {
            let znodes = fixture.console.cluster_info().await.info.znodes;
            if znodes == all { Ok(()) } else { Err(znodes) }
        },
    )
    .await;

    // Other tests may slow down a single run.
    let mut fastest = Duration::MAX;
    for _ in 0..15 {
        let started = Instant::now();
        let console = Console::start(&connect).await;
        let cluster = console.wait_until_live(Duration::from_secs(30)).await;
        fastest = fastest.min(started.elapsed());
        assert_eq!(cluster.info.znodes, all);
        if fastest < Duration::from_secs(3) {
            return;
        }
    }

    panic!("the fastest start took {fastest:?}");
}
