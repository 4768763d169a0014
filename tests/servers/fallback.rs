//! Servers without a usable recursive watch: ZooKeeper 3.4 and 3.5, `WatchManagerOptimized`, and an
//! imitation of ClickHouse Keeper.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use harness::lock_fixture::LockFixture;
use harness::operation::{assert_copies_see_writes, transfer};
use harness::zookeeper::{self, EPHEMERAL, EPHEMERAL_SEQUENTIAL, Options, PERSISTENT};
use harness::{Console, Fixture, TIMEOUT, eventually, private};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use zookeeper_client::{Client, CreateMode};
use zooscope_protocol::{Action, FallbackCause, RefusalCode};

#[tokio::test]
async fn zookeeper_3_4_is_mirrored_and_released() {
    assert_works_with_actions(zookeeper::version("3.4.14"), FallbackCause::OldServer).await;
}

#[tokio::test]
async fn zookeeper_3_5_is_mirrored_and_released() {
    assert_works_with_actions(zookeeper::version("3.5.10"), FallbackCause::OldServer).await;
}

#[tokio::test]
async fn optimized_watch_manager_is_mirrored_and_released() {
    let manager =
        "-Dzookeeper.watchManagerName=org.apache.zookeeper.server.watch.WatchManagerOptimized";
    let options = Options {
        java: vec![manager.to_owned()],
        ..zookeeper::options()
    };
    assert_works_with_actions(options, FallbackCause::WatchRefused).await;
}

/// The parent of a lock has a child watch, so the mirror reads its stat at once, but lists its
/// children only a moment later. In between, both the stat and the number of children are correct,
/// although a child has been replaced.
#[tokio::test]
async fn copy_sees_a_child_that_has_replaced_another() {
    const ROUNDS: usize = 6;

    let server = zookeeper::start(zookeeper::version("3.5.10")).await;
    let client = private::client(&server.connect()).await;
    for round in 0..ROUNDS {
        zookeeper::put(&client, &format!("/app/old-{round}"), b"").await;
    }
    zookeeper::put(&client, "/app/lock", b"").await;

    let console = Console::start_live(&server.connect()).await;
    private::assert_hand_overs_follow(&console, &client, "/app/lock", &EPHEMERAL_SEQUENTIAL).await;

    for round in 0..ROUNDS {
        let new = format!("new-{round}");
        let mut replacement = client.new_multi_writer();
        replacement
            .add_delete(&format!("/app/old-{round}"), None)
            .unwrap();
        replacement
            .add_create(&format!("/app/{new}"), b"", &PERSISTENT)
            .unwrap();
        replacement.commit().await.unwrap();

        let to = format!("/copies/{round}");
        console
            .perform(&transfer("copy", "/app", &to, json!({})))
            .await;
        let copied = client.list_children(&to).await.unwrap();
        assert!(copied.contains(&new), "{new} is missing: {copied:?}");
    }
}

#[tokio::test]
async fn keeper_is_mirrored_and_read_only() {
    let server = zookeeper::start(zookeeper::options()).await;
    let (keeper, unsupported) = imitate_keeper(server.connect()).await;
    let console = Console::start_live(&keeper).await;
    let client = private::client(&server.connect()).await;

    assert_mirror_follows(&console, &client, FallbackCause::Keeper).await;

    let holder = console.wait_for_holder("/open").await;
    let refusal = console
        .plan(&Action::Release((&holder).into()))
        .await
        .unwrap_err();
    assert_eq!(refusal.code, RefusalCode::ReadOnly, "{refusal:?}");
    assert_eq!(unsupported.load(Ordering::Relaxed), 0);
}

async fn assert_works_with_actions(options: Options, cause: FallbackCause) {
    let base = Fixture::start_with(options, "").await;
    let client = private::client(&base.zookeeper.connect()).await;
    assert_mirror_follows(&base.console, &client, cause).await;
    assert_idle_tree_is_not_read(&base).await;
    assert_copies_see_writes(&base.console, &client, 10).await;

    let fixture = LockFixture {
        peer: base.kazoo().await,
        base,
    };
    fixture
        .force_release_down_the_queue("/released", "Lock")
        .await;
    fixture.console().assert_no_panic();
}

async fn assert_mirror_follows(console: &Console, client: &Client, cause: FallbackCause) {
    let before = console.cluster_info().await.info;
    assert_eq!(before.fallback.map(|fallback| fallback.cause), Some(cause));

    // Create the znodes one by one, because this client sends transactions in a form that ZooKeeper
    // 3.4 does not know.
    for number in 0..120 {
        zookeeper::put(client, &format!("/tree/wide/n{number}"), b"old").await;
    }

    zookeeper::put(client, "/tree/a/b/large", &[b'x'; 10_000]).await;
    private::assert_hand_overs_follow(console, client, "/open", &EPHEMERAL_SEQUENTIAL).await;
    let options = private::options(CreateMode::EphemeralSequential);
    private::assert_hand_overs_follow(console, client, "/private", &options).await;

    console.wait_for_version("/tree/a/b/large", 0).await;
    zookeeper::put(client, "/tree/a/b/large", &[b'y'; 10_000]).await;
    client.delete("/tree/wide/n7", None).await.unwrap();
    client.delete("/tree/wide/n8", None).await.unwrap();
    client
        .create("/tree/wide/n8", b"same name", &EPHEMERAL)
        .await
        .unwrap();
    console.wait_for_version("/tree/a/b/large", 1).await;
    eventually(
        "the deletion and the replacement are mirrored",
        TIMEOUT,
        async || {
            let rows = console.children("/tree/wide").await;
            let is_replaced = rows
                .iter()
                .any(|row| row.name == "n8" && row.session.is_some());
            if rows.len() == 119 && is_replaced {
                Ok(())
            } else {
                Err(rows.len())
            }
        },
    )
    .await;

    eventually(
        "the status has the time of a later scan",
        TIMEOUT,
        async || {
            let info = console.cluster_info().await.info;
            assert_eq!(
                info.session, before.session,
                "no request has ended the session"
            );

            if info.fallback.unwrap().scanned_at > before.fallback.unwrap().scanned_at {
                Ok(())
            } else {
                Err(info)
            }
        },
    )
    .await;
}

/// Asserts that the console keeps its scan up to date without reading an idle tree. Before
/// ZooKeeper 3.6, only the number of requests would reveal such reads. In later versions, only the
/// size of the replies would.
async fn assert_idle_tree_is_not_read(fixture: &Fixture) {
    let scanned_at = async || {
        let info = fixture.console.cluster_info().await.info;
        info.fallback.unwrap().scanned_at
    };
    let traffic = async || {
        let answer = fixture.zookeeper.four_letter_word("mntr").await.unwrap();
        let counter = |name: &str| {
            let value = answer.lines().find_map(|line| line.strip_prefix(name));
            value.map_or(0, |value| value.trim().parse::<u64>().unwrap())
        };
        (
            counter("zk_packets_received\t"),
            counter("zk_response_bytes\t"),
        )
    };

    let mut has_seen_scan = false;
    // `last` has the time of the last scan and the traffic counters at that time. Each later scan
    // ends an interval, whose traffic is then checked.
    let mut last = (scanned_at().await, traffic().await);
    eventually("a scan is confirmed without reads", TIMEOUT, async || {
        let at = scanned_at().await;
        if at == last.0 {
            return Err(None);
        }

        let now = traffic().await;
        let (_, before) = std::mem::replace(&mut last, (at, now));
        let (requests, bytes) = (now.0 - before.0, now.1 - before.1);
        // A pass over the tree would read more than 120 znodes and 10,000 bytes. The first interval
        // does not count, because a pass may have ended just before it.
        let is_whole_interval = std::mem::replace(&mut has_seen_scan, true);
        if is_whole_interval && requests < 100 && bytes < 8_000 {
            Ok(())
        } else {
            Err(Some((requests, bytes)))
        }
    })
    .await;
}

/// A proxy that answers `srvr` like Keeper, and closes the connection after a request that Keeper
/// lacks or answers differently. Returns its address and the number of such requests.
async fn imitate_keeper(zookeeper: String) -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let unsupported = Arc::<AtomicUsize>::default();
    let counter = unsupported.clone();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(forward_like_keeper(
                client,
                zookeeper.clone(),
                counter.clone(),
            ));
        }
    });

    (address, unsupported)
}

async fn forward_like_keeper(
    mut client: TcpStream,
    zookeeper: String,
    unsupported: Arc<AtomicUsize>,
) -> std::io::Result<()> {
    /// The request types that Keeper lacks or answers differently: `create2`, `removeWatches`,
    /// `multiRead`, `setWatches2` and `addWatch`.
    const UNSUPPORTED: [i32; 5] = [15, 18, 22, 105, 106];

    let mut length = client.read_u32().await?;
    // Four lowercase letters are a four-letter word, not the length of a request.
    if length.to_be_bytes().iter().all(u8::is_ascii_lowercase) {
        return client
            .write_all(
                b"ClickHouse Keeper version: v25.8.1.1-stable-0\nZxid: 7\nMode: standalone\n",
            )
            .await;
    }

    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_server, mut to_server) = TcpStream::connect(zookeeper).await?.into_split();
    tokio::spawn(async move { tokio::io::copy(&mut from_server, &mut to_client).await });

    loop {
        let mut request = vec![0; length as usize];
        from_client.read_exact(&mut request).await?;
        if UNSUPPORTED
            .iter()
            .any(|operation| request[4..8] == operation.to_be_bytes())
        {
            unsupported.fetch_add(1, Ordering::Relaxed);
            return Ok(());
        }

        to_server
            .write_all(&[&length.to_be_bytes(), &request[..]].concat())
            .await?;
        length = from_client.read_u32().await?;
    }
}
