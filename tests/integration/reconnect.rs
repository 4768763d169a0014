//! Recovery from lost connections, sessions and servers, and from invalid replies.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use harness::proxy::Proxy;
use harness::stream::StreamClient;
use harness::transaction_log::open_sessions;
use harness::tree::assert_matches_tree;
use harness::zookeeper::{self, PERSISTENT};
use harness::{Console, Fixture, TIMEOUT, eventually, wait};
use serde_json::Value;
use zookeeper_client::Client;
use zooscope_protocol::api::JournalPage;
use zooscope_protocol::{ChildRange, ClusterStatus, Content, EventKind, View, ZnodePath};

/// Writes until `stop` is set. It ignores errors, because the server is killed meanwhile.
async fn write_until_stopped(connect: String, stop: Arc<AtomicBool>) {
    let mut client: Option<Client> = None;
    let mut n = 0_u64;
    while !stop.load(Ordering::Relaxed) {
        let Some(zk) = &client else {
            client = Client::connector()
                .with_session_timeout(zookeeper::SESSION_TIMEOUT)
                .connect(&connect)
                .await
                .ok();
            continue;
        };
        if zk.state().is_terminated() {
            client = None;
            continue;
        }

        n += 1;
        // The writes circle through 400 names. Each step creates one znode and deletes the one
        // opposite to it, so about half of them exist at any time.
        let path = |n: u64| format!("/load/n{}", n % 400);
        let done = tokio::time::timeout(Duration::from_secs(2), async {
            zk.create(&path(n), b"x", &PERSISTENT).await.ok();
            zk.set_data(&path(n / 2), n.to_string().as_bytes(), None)
                .await
                .ok();
            zk.delete(&path(n + 200), None).await.ok();
        });
        if done.await.is_err() || zk.state() == zookeeper_client::SessionState::Disconnected {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

async fn wait_for_status(
    console: &Console,
    limit: Duration,
    expected: impl Fn(ClusterStatus) -> bool,
) -> Option<String> {
    eventually("the mirror has the expected status", limit, async || {
        let cluster = console.cluster_info().await;
        if expected(cluster.info.status) {
            Ok(cluster.info.error.as_ref().map(ToString::to_string))
        } else {
            Err(cluster)
        }
    })
    .await
}

async fn wait_for_gap(console: &Console, text: &str) {
    eventually(text, TIMEOUT, async || {
        let page: JournalPage = console.get_json("/clusters/test/events?limit=10000").await;
        let notes: Vec<String> = page
            .events
            .into_iter()
            .filter(|event| event.kind == EventKind::Gap)
            .filter_map(|event| Some(event.note?.to_string()))
            .collect();

        let is_listed = notes.iter().any(|note| note.contains(text));
        is_listed.then_some(()).ok_or(notes)
    })
    .await;
}

#[tokio::test]
async fn killed_server_is_mirrored_again() {
    let mut fixture = Fixture::start().await;
    let client = fixture.client().await;
    zookeeper::create_children(&client, "/still", "n", 2_000, b"x").await;
    zookeeper::put(&client, "/load", b"").await;
    for _ in 0..wait::env_count("ZOOSCOPE_KILLS", 1) {
        kill_under_load(&mut fixture).await;
    }

    wait_for_gap(&fixture.console, "disconnected for").await;
}

async fn kill_under_load(fixture: &mut Fixture) {
    let connect = fixture.zookeeper.connect();
    let stop = Arc::new(AtomicBool::new(false));
    let loads: Vec<_> = (0..3)
        .map(|_| tokio::spawn(write_until_stopped(connect.clone(), stop.clone())))
        .collect();
    tokio::time::sleep(Duration::from_secs(2)).await;

    fixture.zookeeper.kill9();
    let error = wait_for_status(&fixture.console, Duration::from_secs(5), |status| {
        status == ClusterStatus::Stale
    })
    .await;

    assert!(
        error.is_some_and(|error| error.len() > 20),
        "the reason is shown"
    );
    assert!(
        !fixture.console.children("/still").await.is_empty(),
        "the last known state is still shown"
    );

    tokio::time::sleep(Duration::from_secs(1)).await;
    fixture.zookeeper.restart().await.unwrap();
    let restarted_at = Instant::now();
    tokio::time::sleep(Duration::from_secs(1)).await;
    stop.store(true, Ordering::Relaxed);
    for load in loads {
        load.await.unwrap();
    }

    let observer = fixture.client().await;
    // `make soak` runs this test alone on the machine, so the time limit can be stricter there.
    let limit = Duration::from_secs(if wait::env_count("ZOOSCOPE_KILLS", 1) > 1 {
        5
    } else {
        20
    });
    assert_matches_tree(
        &fixture.console,
        &observer,
        "/",
        limit.saturating_sub(restarted_at.elapsed()),
    )
    .await;

    wait_for_status(&fixture.console, limit, |status| {
        status == ClusterStatus::Live
    })
    .await;
}

#[tokio::test]
async fn new_session_streams_only_differences() {
    let server = zookeeper::start(zookeeper::options()).await;
    let client = zookeeper::client(&server.connect()).await;
    zookeeper::create_children(&client, "/kept", "n", 500, b"x").await;

    let proxy = Proxy::start(&server.connect()).await;
    let connect = proxy.connect();
    let config =
        format!("[[cluster]]\nname = 'test'\nzookeeper = '{connect}'\nsession_timeout_ms = 2000\n");
    let console = Console::start_configured(&config).await;
    let before = console.wait_until_live(TIMEOUT).await;
    let mut stream = StreamClient::open(&console).await;
    let path = ZnodePath::parse("/kept").unwrap();
    let id = stream
        .subscribe(View::Children(ChildRange::first(path, 1_000)))
        .await;

    let has_total = |total: u32| move |content: &Content| matches!(content, Content::Children(list) if list.total == total);
    stream.wait_for(id, "all children", has_total(500)).await;
    let counts = stream.counts;

    proxy.cut();
    wait_for_status(&console, Duration::from_secs(5), |status| {
        status != ClusterStatus::Live
    })
    .await;
    zookeeper::put(&client, "/kept/during-the-outage", b"").await;
    client.delete("/kept/n000007", None).await.unwrap();
    zookeeper::put(&client, "/kept/and-another", b"").await;

    let session = before.info.session.unwrap();
    eventually("the mirror's session expires", TIMEOUT, async || {
        let open = open_sessions(server.directory());
        if open.contains(&session.0) {
            Err(open)
        } else {
            Ok(())
        }
    })
    .await;
    proxy.heal();

    let after = console.wait_until_live(TIMEOUT).await;
    assert_ne!(
        before.info.session, after.info.session,
        "the session id has changed"
    );

    stream.wait_for(id, "the differences", has_total(501)).await;
    assert_eq!(
        stream.counts.snapshots, counts.snapshots,
        "no snapshot is sent again"
    );

    let bytes = stream.counts.bytes - counts.bytes;
    assert!(bytes < 4_000, "{bytes} bytes for three changes");

    // Two znodes were created, one was deleted, and one parent has changed.
    wait_for_gap(&console, "4 znodes differ").await;
}

#[tokio::test]
async fn flapping_connection_loses_no_changes() {
    let (fixture, proxy) = Fixture::start_behind_proxy("").await;
    let client = fixture.client().await;
    let console = &fixture.console;

    for n in 0..10 {
        zookeeper::put(&client, &format!("/flap/n{n}"), b"").await;
        proxy.reset();
        zookeeper::put(&client, &format!("/flap/m{n}"), b"").await;
        client.delete(&format!("/flap/n{n}"), None).await.unwrap();
        tokio::time::sleep(Duration::from_millis(150)).await;
    }

    assert_matches_tree(console, &client, "/flap", TIMEOUT).await;
    wait_for_status(console, TIMEOUT, |status| status == ClusterStatus::Live).await;
}

#[tokio::test]
async fn unresponsive_server_makes_mirror_stale() {
    let fixture = Fixture::start().await;
    fixture.zookeeper.pause().unwrap();

    // These causes come from the mirror's own deadlines, which pass long before the connection
    // times out.
    let is_noticed = |clusters: &serde_json::Value| {
        let cause = clusters[0]["error"]["code"].as_str();
        clusters[0]["status"] == "stale" && matches!(cause, Some("unresponsive" | "falling_behind"))
    };
    fixture.console.wait_for_json("/clusters", is_noticed).await;

    fixture.zookeeper.resume().unwrap();
    wait_for_status(&fixture.console, TIMEOUT, |status| {
        status == ClusterStatus::Live
    })
    .await;
}

#[tokio::test]
async fn invalid_reply_length_ends_session() {
    let server = zookeeper::start(zookeeper::options()).await;
    let connect = server.connect();
    let client = zookeeper::client(&server.connect()).await;
    zookeeper::create_children(&client, "/sound", "n", 500, b"x").await;

    let proxy = Proxy::start(&connect).await;
    let console = Console::start_live(&proxy.connect()).await;
    // Each of these is sent to the console as the length of a reply. The last one is one byte above
    // the default limit of 64 MiB.
    for (number, length) in [i32::MAX, i32::MIN, -2, -1, 0, 64 * 1024 * 1024 + 1]
        .into_iter()
        .enumerate()
    {
        let before = console.resident_kib();
        let sessions = proxy.connections();
        proxy.inject(&[&length.to_be_bytes()[..], &[0; 4_096]].concat());
        eventually("a new session is opened", TIMEOUT, async || {
            let log = console.log();
            let errors = log.matches("which is invalid or too long").count();
            if errors > number && proxy.connections() > sessions {
                Ok(())
            } else {
                Err(log)
            }
        })
        .await;

        console.wait_until_live(TIMEOUT).await;
        eventually("the journal has a gap", TIMEOUT, async || {
            let events: Value = console.get_json("/clusters/test/events?limit=10000").await;
            let gaps = events["events"]
                .as_array()
                .unwrap()
                .iter()
                .filter(|event| event["kind"] == "gap")
                .count();
            if gaps > number { Ok(()) } else { Err(events) }
        })
        .await;

        if let (Some(before), Some(after)) = (before, console.resident_kib()) {
            assert!(
                after < before + 64 * 1024,
                "{length}: {before} KiB before, {after} KiB after"
            );
        }
    }

    zookeeper::put(&client, "/sound/after", b"x").await;
    assert_matches_tree(&console, &client, "/sound", TIMEOUT).await;
    console.assert_no_panic();
}
