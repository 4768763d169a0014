//! Names and shapes of the JSON that other programs rely on.

use harness::{Console, Fixture, TIMEOUT, eventually, zookeeper};
use serde_json::{Value, json};

fn keys(value: &Value) -> Vec<&str> {
    value
        .as_object()
        .unwrap()
        .keys()
        .map(String::as_str)
        .collect()
}

#[track_caller]
fn assert_has(value: &Value, expected: &str) {
    for key in expected.split_whitespace() {
        assert!(
            value.get(key).is_some(),
            "`{key}` is missing in {:?}",
            keys(value)
        );
    }
}

#[tokio::test]
async fn bodies_match_api_contract() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let console = &fixture.console;

    for name in ["a", "b"] {
        kazoo
            .create_client(name, "Lock", "/app/lock", json!({}))
            .await;
    }

    kazoo.hold("a").await;
    kazoo.start_acquiring("b").await;
    kazoo
        .create("a", "q", "Queue", "/app/queue", json!({}))
        .await;
    kazoo.put("q", "hello").await;

    let get = async |path: &str| console.get_json::<Value>(path).await;
    let lock = eventually("both are shown", TIMEOUT, async || {
        let page = get("/clusters/test/locks").await;
        assert_has(&page, "revision total items next");
        match (&page["items"][0], console.queue("/app/queue").await) {
            (lock, Some(_)) if lock["waiter_count"] == 1 => Ok(lock.clone()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;

    assert_lock_body(&lock);

    let clusters = get("/clusters").await;
    assert_has(
        &clusters[0],
        "name connect status server_version session znodes revision stale_ms error",
    );

    assert_queue_bodies(console).await;
    assert_tree_bodies(console).await;
    assert_history_bodies(console).await;
    assert_has(&get("/session").await, "name role read_only");
    assert_has(&get("/audit").await, "items next");

    let holder = &lock["holders"][0];
    let action = json!({"type": "release", "path": holder["path"], "czxid": holder["czxid"], "version": holder["version"], "session": holder["session"]});
    let plan: Value = console.post("/clusters/test/plans", &action).await.json();
    assert_has(&plan, "digest action steps guards warnings effects");

    let digest = plan["digest"].as_str().unwrap();
    let confirm = &plan["confirm"]["expected"];
    let body = json!({"reason": "contract", "idempotency_key": "contract", "confirm": confirm});
    let executed: Value = console
        .post(&format!("/clusters/test/plans/{digest}/execute"), &body)
        .await
        .json();
    assert_has(&executed, "outcome revision audit_id created");
    assert_eq!(executed["outcome"], "done");
}

fn assert_lock_body(lock: &Value) {
    assert_has(
        lock,
        "path kind recipe confidence capacity holders waiters waiter_count held_ms longest_wait_ms findings",
    );
    assert_eq!(
        (&lock["path"], &lock["kind"], &lock["confidence"]),
        (&json!("/app/lock"), &json!("mutex"), &json!("certain"))
    );
    assert!(
        lock["recipe"]
            .as_array()
            .unwrap()
            .contains(&json!("kazoo.Lock")),
        "several libraries share this layout"
    );
    assert!(lock["held_ms"].is_u64() && lock["longest_wait_ms"].is_u64());

    let holder = &lock["holders"][0];
    let waiter = &lock["waiters"][0];
    assert_has(
        holder,
        "path name mode session identity client created age_ms sequence czxid version waits_for state",
    );
    assert_eq!(
        (&holder["mode"], &holder["state"], &waiter["state"]),
        (&json!("exclusive"), &json!("holding"), &json!("waiting"))
    );
    assert!(
        holder["session"]
            .as_str()
            .is_some_and(|session| session.starts_with("0x") && session.len() == 18)
    );
    assert!(
        holder["czxid"]
            .as_str()
            .is_some_and(|czxid| czxid.parse::<i64>().is_ok()),
        "zxids are decimal strings"
    );
    assert!(
        holder["created"]
            .as_str()
            .is_some_and(|time| time.ends_with('Z') && time.contains('T')),
        "RFC 3339"
    );
    assert_eq!(waiter["waits_for"], holder["path"]);
}

async fn assert_queue_bodies(console: &Console) {
    let get = async |path: &str| console.get_json::<Value>(path).await;

    let queue = get("/clusters/test/queues/at?path=/app/queue").await;
    assert_has(
        &queue,
        "path kind recipe confidence depth in_flight oldest_ms in_rate out_rate consumers findings",
    );
    assert_eq!(
        (&queue["recipe"], &queue["depth"]),
        (&json!("kazoo.Queue"), &json!(1))
    );

    let items = get("/clusters/test/queues/items?path=/app/queue").await;
    assert_has(
        &items["items"][0],
        "path name sequence priority not_before size created age_ms taken_by preview",
    );
    assert_eq!(items["items"][0]["preview"], "aGVsbG8=", "data is base64");
}

async fn assert_tree_bodies(console: &Console) {
    let get = async |path: &str| console.get_json::<Value>(path).await;

    let node = get("/clusters/test/node?path=/app/lock").await;
    assert_has(&node, "path stat data acl recipe watchers");
    assert_has(
        &node["stat"],
        "czxid mzxid ctime mtime version cversion aversion ephemeralOwner dataLength numChildren pzxid",
    );
    assert_eq!(
        node["acl"][0],
        json!({"scheme": "world", "id": "anyone", "permissions": 31})
    );

    let children = get("/clusters/test/children?path=/app&sort=descendants&values=true").await;
    assert_has(&children, "revision total items next sort");
    assert_has(
        &children["items"][0],
        "name created version data_length descendants subtree_bytes value",
    );

    let search = get("/clusters/test/search?q=data:hello").await;
    assert_has(
        &search,
        "items searched truncated read read_bytes total next",
    );
    assert_has(&search["items"][0], "path name data size changed");
    assert_eq!(
        search["items"][0]["data"],
        json!({"before": "", "matched": "hello", "after": ""})
    );
}

async fn assert_history_bodies(console: &Console) {
    let get = async |path: &str| console.get_json::<Value>(path).await;

    let events = get("/clusters/test/events").await;
    assert_has(&events, "events dropped newest started_at");
    assert_has(
        &events["events"][0],
        "seq at kind path zxid previous_zxid note meaning",
    );

    let timeline: Value = console
        .wait_for_json("/clusters/test/history/lock?path=/app/lock", |_| true)
        .await;
    assert_has(
        &timeline,
        "path from to contenders left_out gaps durations throughput",
    );
    assert_has(
        &timeline["contenders"][0],
        "name mode session identity client joined acquired ended end observed",
    );
    assert_has(
        &get("/clusters/test/history").await,
        "since bytes dropped gaps",
    );
    assert_has(
        &get("/clusters/test/history/step?to=previous&at=2026-01-31T12:00:00Z").await,
        "at",
    );
    assert_has(
        &get("/clusters/test/history/items?path=/app/queue").await,
        "items has_more since",
    );
    assert_has(
        &get("/clusters/test/history/waits?path=/app/queue").await,
        "since count missed dots waited waited_histogram",
    );
    assert!(get("/clusters/test/deadlocks").await.is_array());

    assert_has(
        &get("/clusters/test/ensemble").await,
        "at health voters servers findings whitelist console",
    );

    let contention = get("/clusters/test/history/contention").await;
    assert_has(
        &contention,
        "from to column_ms recorded_ms total acquisitions items rows families left_out gaps",
    );
    assert!(
        contention["total"].as_array().unwrap().len() >= 60,
        "one hour in minutes"
    );
    assert_has(
        &get("/clusters/test/problems").await,
        "open total incomplete caveats items",
    );
    assert_has(&get("/clusters/test/incidents").await, "open items next");
}

#[tokio::test]
async fn pages_are_stable_while_rows_change() {
    let fixture = Fixture::start().await;
    let client = fixture.client().await;
    zookeeper::create_children(&client, "/paged", "n", 100, b"").await;
    fixture.console.wait_for_znode("/paged/n000099").await;

    let names = async |after: &str, limit: u32| {
        let page: Value = fixture
            .console
            .get_json(&format!(
                "/clusters/test/children?path=/paged&limit={limit}{after}"
            ))
            .await;
        let rows = page["items"].as_array().unwrap().iter();
        let names: Vec<String> = rows
            .map(|row| row["name"].as_str().unwrap().to_owned())
            .collect();
        (names, page["next"].as_str().map(str::to_owned))
    };

    let (first, next) = names("", 40).await;
    let next = next.unwrap();
    assert_eq!((first.len(), first.last()), (40, Some(&next)));

    // Delete the znode that the cursor points to, and add one before it.
    client
        .delete(&format!("/paged/{next}"), None)
        .await
        .unwrap();
    zookeeper::put(&client, "/paged/a-newcomer", b"").await;
    eventually("the changes are mirrored", TIMEOUT, async || {
        let (names, _) = names("", 1_000).await;
        if names[0] == "a-newcomer" && !names.contains(&next) {
            Ok(())
        } else {
            Err(names[0].clone())
        }
    })
    .await;

    let (second, _) = names(&format!("&after={next}"), 1_000).await;
    assert_eq!(second.len(), 60, "no row is repeated or missing");
    assert_eq!(second[0], "n000040");
}
