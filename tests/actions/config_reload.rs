//! Reloading the configuration with `SIGHUP`.

use std::time::{Duration, Instant};

use futures::future::join_all;
use harness::console::CLUSTER;
use harness::queue_fixture::create_items;
use harness::stream::StreamClient;
use harness::user::hex_sha256;
use harness::{ApiClient, Fixture, TIMEOUT, confirmation, eventually, zookeeper};
use serde_json::{Value, json};
use zooscope_protocol::action::job::JobState;
use zooscope_protocol::api::UserBody;
use zooscope_protocol::stream::codec::Codec;
use zooscope_protocol::stream::view::EventFilter;
use zooscope_protocol::{ChildRange, Role, SubscriptionId, View, ZnodePath};

fn content_json(stream: &StreamClient, id: SubscriptionId) -> String {
    stream
        .content(id)
        .map(|content| serde_json::to_string(content).unwrap())
        .unwrap_or_default()
}

#[tokio::test]
async fn role_change_ends_session() {
    let fixture = Fixture::start_with_rules("").await;
    let console = &fixture.console;
    let [vic, ann, bob] = console.sign_in_each(["vic", "ann", "bob"]).await;
    let mut stream = ann.stream(Codec::Json).await;
    stream.load(View::Overview).await;

    let before = console.read_config();

    // An invalid file changes nothing.
    for wrong in ["[[[", "lissten = 'x'", "[[policy]]\npath = 'no'\n"] {
        console.reload_config(&format!("{before}{wrong}"));
    }

    console.wait_for_log("configuration reload failed", 1).await;
    // If one of the changes needs a restart, the console applies none of them.
    console.reload_config(&before.replace("mode = 'static'", "mode = 'static'\nidle = '3m'"));
    console.wait_for_log("requires a restart", 1).await;
    assert_eq!(ann.get("/session").await.status, 200);

    let viewer = config_with_ann_as_viewer(&before);
    let start = Instant::now();
    console.reload_config(&viewer);

    let (reason, _) = stream.wait_until_closed(TIMEOUT).await;
    assert!(reason.unwrap().contains("sign in again") && start.elapsed() < TIMEOUT);
    assert_eq!(ann.get("/session").await.status, 401);

    let ann = console.sign_in("ann").await;
    assert_eq!(
        ann.get_json::<UserBody>("/session").await.role,
        Role::Viewer
    );

    for other in [&vic, &bob] {
        assert_eq!(
            other.get("/session").await.status,
            200,
            "other sessions continue"
        );
    }

    let audit: Value = bob.get_json("/audit?limit=100&kind=configuration").await;
    let text = audit.to_string();
    let hash = hex_sha256(&viewer);
    assert!(text.contains(&hash), "{hash}: {text}");
    assert!(
        text.contains("requires a restart"),
        "the refused reload is logged too: {text}"
    );

    // Cut vic's table out of the file. The search for the next table starts a few bytes into vic's
    // own header, so that it does not find that header again.
    let without_vic: String = {
        let start = viewer.find("[[auth.user]]\nname = 'vic'").unwrap();
        let end = viewer[start + 5..]
            .find("[[auth.user]]")
            .map_or(viewer.len(), |end| start + 5 + end);
        [&viewer[..start], &viewer[end..]].concat()
    };
    console.reload_config(&without_vic);
    eventually("vic's session has ended", TIMEOUT, async || {
        match vic.get("/session").await.status {
            401 => Ok(()),
            status => Err(status),
        }
    })
    .await;

    assert!(
        console
            .try_sign_in("vic", harness::user::PASSWORD)
            .await
            .is_err()
    );
}

/// Returns the configuration with ann as a viewer. It relies on ann being the first operator in the
/// file.
fn config_with_ann_as_viewer(before: &str) -> String {
    let viewer = before.replacen("role = 'operator'", "role = 'viewer'", 1);
    assert_ne!(viewer, before);
    viewer
}

#[tokio::test]
async fn demotion_ends_job_and_sign_out_does_not() {
    let fixture = Fixture::start_with_rules("").await;
    let console = &fixture.console;
    let client = fixture.client().await;
    let bob = console.sign_in("bob").await;
    let before = console.read_config();
    for (queue, key, demoted) in [
        ("/signed-out/queue", "signed-out", false),
        ("/demoted/queue", "demoted", true),
    ] {
        let ann = console.sign_in("ann").await;
        create_items(&client, queue, "item", 120).await;
        ann.wait_for_items(queue, 120).await;

        let request = json!({"action": {"type": "requeue"}, "select": {"queue": queue}});
        let plan = ann.plan_job(&request).await.unwrap();
        console.arm_failpoint("batch", 1);
        ann.start_job(&plan.digest, &confirmation("120", key))
            .await
            .unwrap();
        console.wait_for_failpoint().await;

        // The first batch of 50 items was already authorised when the job paused, so it succeeds.
        // After a demotion, the second batch fails, and the last 20 items are never tried.
        if demoted {
            console.reload_config(&config_with_ann_as_viewer(&before));
            console.wait_for_log("configuration reloaded", 1).await;
        } else {
            assert_eq!(ann.post("/logout", &json!({})).await.status, 204);
        }

        assert_eq!(ann.get("/session").await.status, 401);
        console.disarm_failpoint();
        let ended = bob.wait_for_job_end(&plan.digest, TIMEOUT).await;
        if demoted {
            assert_eq!(
                (ended.state, ended.done, ended.failed, ended.left),
                (JobState::Broken, 50, 50, 20)
            );

            let reason = ended.stop_reason.unwrap().to_string();
            assert!(
                reason.contains("ann no longer has the operator role"),
                "{reason}"
            );
        } else {
            assert_eq!((ended.state, ended.done), (JobState::Done, 120));
        }
    }
}

#[tokio::test]
async fn new_deny_rule_applies_to_open_streams() {
    let fixture = Fixture::start_with_rules("").await;
    let console = &fixture.console;
    let connect = fixture.zookeeper.connect();
    let client = fixture.client().await;
    zookeeper::create_children(&client, "/secretive", "canary", 40, b"x").await;
    zookeeper::put(&client, "/open", b"").await;

    let vic = console.sign_in("vic").await;
    let bob = console.sign_in("bob").await;
    let mut stream = vic.stream(Codec::Json).await;
    let path = |text: &str| ZnodePath::parse(text).unwrap();
    let journal = stream
        .subscribe(View::Journal(EventFilter {
            path: None,
            query: String::new(),
            limit: 1_000,
        }))
        .await;

    let rows = View::Children(ChildRange::first(path("/secretive"), 100));
    let children = stream.subscribe(rows).await;
    let top = View::Children(ChildRange::first(path("/"), 100));
    let top = stream.subscribe(top).await;

    let load = tokio::spawn(write_canaries(connect));

    let newest = async || {
        bob.get_json::<Value>(&format!("/clusters/{CLUSTER}/events?limit=1"))
            .await["newest"]
            .clone()
    };

    let first = newest().await.as_u64().unwrap();
    let start = Instant::now();
    stream
        .wait_for(journal, "the journal is shown", |_| true)
        .await;

    let limit = Duration::from_secs(60);
    // Keep reading the stream until the writers have caused 1,000 events, which fill the journal
    // view.
    let mut before = first;
    while before < first + 1_000 {
        assert!(
            start.elapsed() < limit,
            "{} events in {limit:?}",
            before - first
        );

        tokio::time::timeout(limit, stream.next())
            .await
            .expect("the stream is active");
        before = newest().await.as_u64().unwrap();
    }

    for id in [journal, children, top] {
        stream
            .wait_for(id, "the view shows the directory", |content| {
                let json = serde_json::to_string(content).unwrap();
                json.contains("canary") || json.contains("secretive")
            })
            .await;
    }

    let denied = "[[policy]]\npath = '/secretive/**'\ndeny = { viewer = ['view'] }\n";
    console.reload_config(&format!("{}{denied}", console.read_config()));
    let revoked = Instant::now();

    let all_views = |stream: &StreamClient| {
        [journal, children, top]
            .map(|id| content_json(stream, id))
            .concat()
    };

    while all_views(&stream).contains("canary") || all_views(&stream).contains("secretive") {
        let left = TIMEOUT.saturating_sub(revoked.elapsed());
        tokio::time::timeout(left, stream.next())
            .await
            .unwrap_or_else(|_| panic!("still: {}", all_views(&stream)));
    }

    // The writers are still running, but none of their new events may reach the viewer.
    let end = Instant::now() + Duration::from_secs(2);
    while Instant::now() < end {
        tokio::time::timeout(Duration::from_millis(200), stream.next())
            .await
            .ok();
        let shown = all_views(&stream);
        assert!(
            !shown.contains("canary") && !shown.contains("secretive"),
            "{shown}"
        );
    }

    eventually("events continue", TIMEOUT, async || {
        let after = newest().await.as_u64().unwrap();
        if after > before { Ok(()) } else { Err(after) }
    })
    .await;
    assert_routes_hide_canaries(&vic).await;

    load.abort();
}

/// Keeps overwriting the 40 children of `/secretive`, from four sessions with 16 concurrent writes
/// each. Runs until the task is aborted.
async fn write_canaries(connect: String) {
    let writers = (0..4).map(|_| async {
        let client = zookeeper::client(&connect).await;
        let lanes = (0..16).map(|lane| {
            let client = client.clone();
            async move {
                for number in 0..u64::MAX {
                    let znode = format!("/secretive/canary{:06}", (number * 16 + lane) % 40);
                    client.set_data(&znode, b"canary", None).await.ok();
                }
            }
        });
        join_all(lanes).await;
    });
    join_all(writers).await;
}

async fn assert_routes_hide_canaries(vic: &ApiClient) {
    for url in [
        "events?limit=1000",
        "children?path=/",
        "locks?q=canary",
        "findings",
        "node?path=/secretive",
    ] {
        let reply = vic.get(&format!("/clusters/{CLUSTER}/{url}")).await;
        assert!(!reply.text.contains("canary"), "{url}: {}", reply.text);
        assert!(
            !reply.text.contains("secretive") || reply.status == 404,
            "{url}: {}",
            reply.text
        );
    }
}
