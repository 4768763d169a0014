//! Hidden znodes, masked data and the actions on them never reach a user, over HTTP or on the
//! stream.

use harness::console::CLUSTER;
use harness::lock_fixture::release_action;
use harness::queue_fixture::{create_items, dead_letter_action};
use harness::stream::StreamClient;
use harness::zookeeper::{EPHEMERAL_SEQUENTIAL, create_sequential};
use harness::{ApiClient, Fixture, Peer, TIMEOUT, eventually, zookeeper};
use serde_json::{Value, json};
use zookeeper_client::{Acl, Acls, AuthId, Client, CreateMode, Permission};
use zooscope_protocol::action::SessionTarget;
use zooscope_protocol::action::audit::AuditAction;
use zooscope_protocol::action::job::JobState;
use zooscope_protocol::action::operation::ApprovalRequired;
use zooscope_protocol::history::client::{ClientList, ClientProfile};
use zooscope_protocol::stream::codec::Codec;
use zooscope_protocol::stream::view::EventFilter;
use zooscope_protocol::stream::view::ProblemFilter;
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::tree::queue::QueueSort;
use zooscope_protocol::{Action, ChildRange, Content, Plan, RefusalCode, Target, View, ZnodePath};

/// The rules of these tests. The low threshold gives every lock a finding.
const RULES: &str = "[thresholds]\nheld_s = [1, 2, 3]\n\
                     [[policy]]\npath = '/hidden/**'\ndeny = { viewer = ['view'] }\n\
                     [[mask]]\npath = '/masked/**'\nunless = 'operator'\n";

/// Returns the first sign of a hidden path or of masked data in a text. Masked data contains the
/// word `canary`. That word is also searched in base64, where it has three spellings, depending on
/// its position.
fn find_leak(text: &str) -> Option<&'static str> {
    // The placeholder for a hidden path reveals nothing.
    let text = text.replace("(hidden)", "");
    ["hidden", "canary", "Y2FuYXJ5", "NhbmFyeQ", "jYW5hcn"]
        .into_iter()
        .find(|word| text.contains(word))
}

#[tokio::test]
async fn hidden_and_masked_znodes_are_never_revealed() {
    let fixture = Fixture::start_with_rules(RULES).await;
    let kazoo = fixture.kazoo().await;
    let console = &fixture.console;
    let client = fixture.client().await;

    create_locks_and_queues(&kazoo).await;

    zookeeper::put(&client, "/masked/data", b"canary data").await;
    let [vic, bob] = console.sign_in_each(["vic", "bob"]).await;
    wait_until_mirrored(&bob).await;

    assert_routes_leak_nothing(&vic, &bob, &kazoo).await;
    assert_hidden_paths_look_missing(&vic).await;
    assert_secret_clients_look_unknown(&vic, &bob).await;
    assert_counts_and_data_are_redacted(&vic, &bob).await;

    let mut viewer = vic.stream(Codec::Json).await;
    let mut admin = bob.stream(Codec::Json).await;
    assert_views_leak_nothing(&mut viewer, &mut admin).await;
    assert_session_order_leaks_nothing(&mut viewer, &kazoo).await;
    assert_hidden_views_look_empty(&mut viewer).await;
    assert_later_znodes_are_filtered(&mut viewer, &vic, &client).await;

    for (path, is_visible) in [("/hidden/gone", false), ("/masked/gone", true)] {
        let values = format!("/clusters/test/node/values?path={path}");
        let deletion = format!("/clusters/test/node/deletion?path={path}");

        zookeeper::put(&client, path, b"").await;
        eventually("the znode is mirrored", TIMEOUT, async || {
            let status = bob.get(&values).await.status;
            if status == 200 { Ok(()) } else { Err(status) }
        })
        .await;
        client.set_data(path, b"canary", None).await.unwrap();
        bob.wait_for_json(&values, |body: &Value| body[0].is_object())
            .await;
        client.delete(path, None).await.unwrap();
        let has_value = |body: &Value| body["deletion"]["value"].is_object();
        bob.wait_for_json(&deletion, has_value).await;

        let body: Value = vic.get_json(&deletion).await;
        assert_eq!(body["deletion"].is_object(), is_visible, "{body}");
        assert!(!has_value(&body), "{body}");
    }

    let target = json!({"type": "release", "path": "/hidden/lock/x", "czxid": "1", "version": 0});
    let ann = console.sign_in("ann").await;
    assert_ne!(
        ann.post("/clusters/test/plans", &target).await.status,
        403,
        "operators see the lock"
    );

    assert_eq!(
        vic.post("/clusters/test/plans", &target)
            .await
            .error_response()
            .code,
        RefusalCode::Forbidden
    );
}

async fn create_locks_and_queues(kazoo: &Peer) {
    for (name, path) in [
        ("canary-1", "/hidden/lock"),
        ("canary-2", "/masked/lock"),
        ("plain", "/open/lock"),
    ] {
        kazoo
            .create_client(name, "Lock", path, json!({"identifier": name}))
            .await;
        kazoo.hold(name).await;

        let waiter = format!("{name}-waiter");
        kazoo
            .create_client(&waiter, "Lock", path, json!({"identifier": waiter}))
            .await;
        kazoo.start_acquiring(&waiter).await;
    }

    for (name, path) in [
        ("canary-1", "/hidden/queue"),
        ("canary-2", "/masked/queue"),
        ("plain", "/open/queue"),
    ] {
        let queue = format!("{name}-queue");
        kazoo.create(name, &queue, "Queue", path, json!({})).await;
        kazoo.put(&queue, name).await;
    }
}

async fn wait_until_mirrored(bob: &ApiClient) {
    eventually("everything is mirrored", TIMEOUT, async || {
        let locks: Value = bob.get_json("/clusters/test/locks").await;
        let queues: Value = bob.get_json("/clusters/test/queues").await;
        let findings = bob.get("/clusters/test/findings").await.text;
        let found = ["/hidden/lock", "/masked/lock"]
            .iter()
            .all(|path| findings.contains(path));

        let blocked = locks["items"]
            .as_array()
            .unwrap()
            .iter()
            .all(|lock| lock["waiter_count"] == 1);
        if locks["total"] == 3 && queues["total"] == 3 && found && blocked {
            Ok(())
        } else {
            Err((locks, queues, findings))
        }
    })
    .await;
}

async fn assert_routes_leak_nothing(vic: &ApiClient, bob: &ApiClient, kazoo: &Peer) {
    let urls = [
        "/clusters",
        "/clusters/test/locks",
        "/clusters/test/locks?q=canary",
        "/clusters/test/locks/families",
        "/clusters/test/locks/at?path=/masked/lock",
        "/clusters/test/queues",
        "/clusters/test/queues/at?path=/masked/queue",
        "/clusters/test/queues/items?path=/masked/queue",
        "/clusters/test/queues/items?path=/masked/queue&where=size:%3E0&count_by=a&fields=true&all_data=true",
        "/clusters/test/deadlocks",
        "/clusters/test/applications",
        "/clusters/test/applications/at?key=/masked",
        "/clusters/test/sessions",
        "/clusters/test/sources",
        "/clusters/test/ensemble",
        "/clusters/test/history/ensemble",
        "/clusters/test/oversize",
        "/clusters/test/waits",
        "/clusters/test/findings",
        "/clusters/test/problems",
        "/clusters/test/incidents",
        "/clusters/test/history/contention",
        "/clusters/test/history/contention?by=holder",
        "/clusters/test/history/profile",
        "/clusters/test/history/summary",
        "/clusters/test/history/changes",
        "/clusters/test/history/family?path=/masked/queue",
        "/clusters/test/history/queue?path=/masked/queue",
        "/clusters/test/history/backlog?chart=true",
        "/clusters/test/history/backlog?path=/masked/queue&chart=true",
        "/clusters/test/history/clients",
        "/clusters/test/history/client?name=127.0.0.1",
        "/clusters/test/history/items?path=/masked/queue",
        "/clusters/test/history/waits?path=/masked/queue",
        "/clusters/test/node?path=/masked/data",
        "/clusters/test/children?path=/",
        "/clusters/test/children?path=/masked&values=true",
        "/clusters/test/export/summary?path=/",
        "/clusters/test/search?q=canary",
        "/clusters/test/search?q=/./",
        "/clusters/test/events",
        "/clusters/test/plans",
        "/audit",
        "/recipes",
        "/clusters/test/settings",
        "/clusters/test/settings/at?path=/**",
    ];

    let mut leaks_to_admin = 0;
    for url in urls {
        let reply = vic.get(url).await;
        assert_eq!(reply.status, 200, "{url}: {}", reply.text);
        assert_eq!(find_leak(&reply.text), None, "{url}: {}", reply.text);
        leaks_to_admin += usize::from(find_leak(&bob.get(url).await.text).is_some());
    }

    assert!(
        leaks_to_admin >= 8,
        "administrators see it: {leaks_to_admin}"
    );

    let ensemble = "/clusters/test/ensemble";
    let sizes = |body: &serde_json::Value| {
        let console = &body["console"];
        [
            &body["servers"][0]["znodes"],
            &console["traffic"]["received_bytes"],
            &console["traffic"]["sent_bytes_per_second"],
            &console["memory"]["used_bytes"],
        ]
        .map(serde_json::Value::as_u64)
    };
    let has_sizes = |body: &serde_json::Value| sizes(body).iter().all(|size| *size > Some(0));
    bob.wait_for_json(ensemble, has_sizes).await;
    assert_eq!(sizes(&vic.get_json(ensemble).await), [None; 4]);

    let history = "/clusters/test/history/ensemble";
    assert!(bob.get(history).await.text.contains("znodes"));
    assert!(!vic.get(history).await.text.contains("znodes"));
    for clients in ["clients", "clients?watches=true"] {
        assert_eq!(vic.get(&format!("{ensemble}/{clients}")).await.status, 403);
    }

    // A session that has only hidden znodes is hidden, too.
    let session = kazoo
        .report()
        .await
        .get("canary-1")
        .unwrap()
        .session
        .clone();
    let url = format!("/clusters/test/sessions/at?session={session}");
    let response = vic.get(&url).await;
    assert_eq!(
        (response.status, find_leak(&response.text)),
        (404, None),
        "{}",
        response.text
    );
    assert!(find_leak(&bob.get(&url).await.text).is_some());
}

async fn assert_hidden_paths_look_missing(vic: &ApiClient) {
    for url in [
        "/clusters/test/node?path=/hidden",
        "/clusters/test/node?path=/hidden/lock",
        "/clusters/test/node/data?path=/hidden/lock",
        "/clusters/test/node/values?path=/hidden/lock",
        "/clusters/test/children?path=/hidden",
        "/clusters/test/export/summary?path=/hidden",
        "/clusters/test/locks/at?path=/hidden/lock",
        "/clusters/test/applications/at?key=/hidden",
        "/clusters/test/queues/at?path=/hidden/queue",
        "/clusters/test/queues/items?path=/hidden/queue",
    ] {
        // The replies are the same as for a path that doesn't exist.
        let hidden = vic.get(url).await;
        let nowhere = vic.get(&url.replace("hidden", "nowhere")).await;
        assert_eq!(hidden.status, 404, "{url}");

        assert_eq!(
            hidden.text.replace("hidden", "nowhere"),
            nowhere.text,
            "{url}"
        );
    }
}

async fn assert_secret_clients_look_unknown(vic: &ApiClient, bob: &ApiClient) {
    let names = "/clusters/test/history/clients?q=WAITER";
    let all = ["canary-1-waiter", "canary-2-waiter", "plain-waiter"];
    bob.wait_for_json(names, |list: &ClientList| list.names == all)
        .await;
    assert_eq!(vic.get_json::<ClientList>(names).await.names, all[2..]);

    for name in all {
        let url = format!("/clusters/test/history/client?name={name}");
        let is_found = |client: &ClientProfile| client.sessions.len() == 1;
        bob.wait_for_json(&url, is_found).await;

        let client: ClientProfile = vic.get_json(&url).await;
        match name {
            "plain-waiter" => assert!(is_found(&client), "{client:?}"),
            _ => assert_eq!(client, ClientProfile::default(), "{name}"),
        }
    }
}

async fn assert_counts_and_data_are_redacted(vic: &ApiClient, bob: &ApiClient) {
    let count =
        async |user: &ApiClient, url: &str| user.get_json::<Value>(url).await["total"].clone();
    assert_eq!(count(vic, "/clusters/test/locks").await, 2);
    assert_eq!(count(vic, "/clusters/test/queues").await, 2);

    // Masked data cannot be searched.
    let search = "/clusters/test/locks?q=canary";
    assert_eq!(
        (count(bob, search).await, count(vic, search).await),
        (json!(2), json!(0))
    );

    let children = "/clusters/test/children?path=/";
    let all = count(bob, children).await.as_u64().unwrap();
    let visible_count = count(vic, children).await.as_u64().unwrap();
    assert_eq!(all, visible_count + 1);

    let masked: Value = vic.get_json("/clusters/test/node?path=/masked/data").await;
    assert_eq!(
        (&masked["readable"], &masked["data"]),
        (&json!(false), &json!("")),
        "it is marked as unreadable"
    );

    for url in ["node/data", "node/values"] {
        let reply = vic
            .get(&format!("/clusters/test/{url}?path=/masked/data"))
            .await;
        assert_eq!(reply.error_response().code, RefusalCode::Forbidden, "{url}");
    }
}

fn views_of_secrets() -> [View; 20] {
    let path = |path: &str| ZnodePath::parse(path).unwrap();
    [
        View::Overview,
        View::Locks {
            query: String::new(),
            sort: LockSort::Path,
            limit: 100,
        },
        View::Lock {
            path: path("/masked/lock"),
        },
        View::Lock {
            path: path("/hidden/lock"),
        },
        View::Queues {
            query: String::new(),
            sort: QueueSort::Path,
            limit: 100,
        },
        View::ChosenQueues {
            paths: vec![path("/masked/queue"), path("/hidden/queue")],
        },
        View::Queue {
            path: path("/masked/queue"),
            start: 0,
            limit: 100,
        },
        View::Queue {
            path: path("/hidden/queue"),
            start: 0,
            limit: 100,
        },
        View::Children(ChildRange::first(path("/"), 100)),
        View::Children(ChildRange {
            values: true,
            ..ChildRange::first(path("/masked"), 100)
        }),
        View::Children(ChildRange::first(path("/hidden"), 100)),
        View::Sessions {
            query: String::new(),
            limit: 100,
        },
        View::Waits,
        View::Applications {
            query: String::new(),
            limit: 100,
        },
        View::Application {
            key: "/masked".to_owned(),
        },
        View::Problems(ProblemFilter::first(100)),
        View::Ensemble,
        View::Node {
            path: path("/masked/data"),
        },
        View::Node {
            path: path("/hidden/lock"),
        },
        View::Journal(EventFilter {
            path: None,
            query: String::new(),
            limit: 1_000,
        }),
    ]
}

async fn assert_views_leak_nothing(viewer: &mut StreamClient, admin: &mut StreamClient) {
    let mut leaks_to_admin = 0;
    for view in views_of_secrets() {
        let viewer_id = viewer.load(view.clone()).await;
        let admin_id = admin.load(view.clone()).await;
        let text =
            |stream: &StreamClient, id| serde_json::to_string(stream.content(id).unwrap()).unwrap();
        let shown = text(viewer, viewer_id);
        assert_eq!(find_leak(&shown), None, "{view:?}: {shown}");
        leaks_to_admin += usize::from(find_leak(&text(admin, admin_id)).is_some());
    }

    assert!(
        leaks_to_admin >= 8,
        "administrators see it: {leaks_to_admin}"
    );
}

async fn assert_session_order_leaks_nothing(viewer: &mut StreamClient, kazoo: &Peer) {
    let waiter = kazoo
        .report()
        .await
        .get("canary-1-waiter")
        .unwrap()
        .session
        .clone();

    let viewer_id = viewer
        .load(View::Sessions {
            query: String::new(),
            limit: 100,
        })
        .await;
    let Some(Content::Sessions(list)) = viewer.content(viewer_id) else {
        panic!("{:?}", viewer.content(viewer_id))
    };

    let is_listed = list
        .rows
        .iter()
        .any(|row| row.session.to_string() == waiter);
    assert!(!is_listed, "the session has only hidden znodes");
    assert!(list.rows.len() >= 4, "{:?}", list.rows);
    assert!(
        list.rows.is_sorted_by(|a, b| a.order(b).is_le()),
        "{:?}",
        list.rows
    );
}

async fn assert_hidden_views_look_empty(viewer: &mut StreamClient) {
    let path = |path: &str| ZnodePath::parse(path).unwrap();

    let views_of = |path: ZnodePath| {
        [
            View::Lock { path: path.clone() },
            View::Queue {
                path: path.clone(),
                start: 0,
                limit: 100,
            },
            View::Children(ChildRange::first(path.clone(), 100)),
            View::Node { path },
        ]
    };

    for known in ["/hidden", "/hidden/lock", "/hidden/queue"] {
        for (view, other) in views_of(path(known))
            .into_iter()
            .zip(views_of(path("/nowhere")))
        {
            let hidden = viewer.load(view.clone()).await;
            let nowhere = viewer.load(other).await;
            assert_eq!(viewer.content(hidden), viewer.content(nowhere), "{view:?}");
        }
    }

    let query = "canary".to_owned();
    let search = View::Locks {
        query,
        sort: LockSort::Path,
        limit: 100,
    };
    let id = viewer.subscribe(search).await;
    let is_empty = |content: &Content| matches!(content, Content::Locks(list) if list.total == 0 && list.rows.is_empty());
    viewer.wait_for(id, "there are no results", is_empty).await;
}

async fn assert_later_znodes_are_filtered(
    viewer: &mut StreamClient,
    vic: &ApiClient,
    client: &Client,
) {
    let path = |path: &str| ZnodePath::parse(path).unwrap();

    zookeeper::put(client, "/hidden/later", b"canary").await;
    zookeeper::put(client, "/open/later", b"plain").await;
    let id = viewer
        .subscribe(View::Children(ChildRange::first(path("/open"), 100)))
        .await;
    viewer
        .wait_for(id, "the visible znode is shown", |content| {
            serde_json::to_string(content).unwrap().contains("later")
        })
        .await;

    let has_later = |page: &Value| page.to_string().contains("/open/later");
    let events = vic.wait_for_json("/clusters/test/events", has_later).await;
    assert_eq!(find_leak(&events.to_string()), None, "{events}");
}

#[tokio::test]
async fn masks_cover_the_znodes_below_their_path() {
    let rules = "[[mask]]\npath = '/secrets'\n[[audit.mask]]\npath = '/secrets'\n\
                 [[policy]]\npath = '/staff'\ndeny = { viewer = ['data'] }\n";
    let fixture = Fixture::start_with_rules(rules).await;
    let client = fixture.client().await;
    let [vic, bob] = fixture.console.sign_in_each(["vic", "bob"]).await;
    let canary = "Y2FuYXJ5";

    for (path, is_masked) in [
        ("/secrets/db", true),
        ("/staff/a/b", true),
        ("/open/db", false),
    ] {
        zookeeper::put(&client, path, b"canary").await;
        assert_eq!(bob.wait_for_znode(path).await.data.0, b"canary");

        let shown = vic.wait_for_znode(path).await.data.0;
        assert_eq!(shown.is_empty(), is_masked, "{path}");
    }

    let found = vic
        .get("/clusters/test/search?q=canary")
        .await
        .json::<Value>();
    assert_eq!(found["items"].as_array().unwrap().len(), 1, "{found}");

    for (path, is_masked) in [("/secrets/db", true), ("/open/db", false)] {
        let delete = Action::Delete(bob.wait_for_target(path).await);
        let (_, result) = bob.execute_action(&delete).await;

        let logged = bob.get(&format!("/audit/{}", result.audit_id)).await.text;
        assert_eq!(logged.contains(canary), !is_masked, "{logged}");
    }
}

#[tokio::test]
async fn plan_hides_masked_data() {
    let rules = "[[mask]]\npath = '/masked/**'\nunless = 'admin'\n";
    let fixture = Fixture::start_with_rules(rules).await;
    let kazoo = fixture.kazoo().await;
    for name in ["canary-1", "canary-2"] {
        kazoo
            .create_client(name, "Lock", "/masked/lock", json!({"identifier": name}))
            .await;
    }

    kazoo.hold("canary-1").await;
    kazoo.start_acquiring("canary-2").await;
    let [ann, bob] = fixture.console.sign_in_each(["ann", "bob"]).await;

    let lock = bob
        .wait_for_lock("/masked/lock", |lock| {
            lock.held_by == 1 && lock.waiter_count == 1
        })
        .await;

    let release = release_action(&lock.holders[0]);
    let text = async |user: &ApiClient| {
        let reply = user.post("/clusters/test/plans", &release).await;
        assert_eq!(reply.status, 200, "{}", reply.text);
        reply.text
    };

    let operator_plan = text(&ann).await;
    let admin_plan = text(&bob).await;
    assert!(
        find_leak(&admin_plan).is_some(),
        "administrators see the data: {admin_plan}"
    );
    assert_eq!(find_leak(&operator_plan), None, "{operator_plan}");

    // The operator gets the same plan as the administrator, and may execute it.
    let digest = |text: &str| serde_json::from_str::<Value>(text).unwrap()["digest"].clone();
    assert_eq!(digest(&operator_plan), digest(&admin_plan));

    let plan: Plan = serde_json::from_str(&operator_plan).unwrap();
    let reply = ann.post_confirmation(&plan, "masked").await;
    assert_eq!(reply.status, 200, "{}", reply.text);
    assert_eq!(
        find_leak(&ann.get("/audit").await.text),
        None,
        "her audit entries are redacted too"
    );
}

#[tokio::test]
async fn refusals_do_not_name_hidden_znodes() {
    let rules = "[[policy]]\npath = '/hidden/**'\ndeny = { operator = ['view'] }\n\
                 [[policy]]\npath = '/open/lock/*canary*'\ndeny = { operator = ['view'] }\n";
    let fixture = Fixture::start_with_rules(rules).await;
    let client = fixture.client().await;

    // Two locks of Curator, held by the same session.
    for lock in ["/hidden/lock", "/open/lock"] {
        zookeeper::put(&client, lock, b"").await;
        let prefix = format!("{lock}/_c_129fe62a-2e13-4a62-aa42-cdf1a4d5a9f5-lock-");
        create_sequential(&client, &EPHEMERAL_SEQUENTIAL, &prefix, b"").await;
    }

    let [ann, bob] = fixture.console.sign_in_each(["ann", "bob"]).await;
    let holder = bob.wait_for_holder("/open/lock").await;
    let release = release_action(&holder);
    let plan = ann.plan(&release).await.unwrap();

    // Curator takes this child for the holder, so the console refuses to release anything while it
    // exists.
    for lock in ["/hidden/lock", "/open/lock"] {
        zookeeper::put(&client, &format!("{lock}/-canary"), b"").await;
    }

    let refused = eventually("the new children are mirrored", TIMEOUT, async || {
        bob.plan(&release)
            .await
            .map_or_else(Ok, |plan| Err(plan.digest))
    })
    .await;

    assert!(
        refused.detail.contains("-canary"),
        "administrators see the name: {refused:?}"
    );

    let executed = ann.post_confirmation(&plan, "refused").await;
    assert_eq!(
        (executed.error_response().code, find_leak(&executed.text)),
        (refused.code, None),
        "{}",
        executed.text
    );

    // This refusal quotes the path of the first lock.
    let evict = Action::Evict(SessionTarget {
        session: holder.session.unwrap(),
    });
    assert!(
        bob.plan(&evict)
            .await
            .unwrap_err()
            .detail
            .contains("/hidden/lock")
    );
    let refused = ann.plan(&evict).await.unwrap_err();
    assert_eq!(find_leak(&refused.detail), None, "{refused:?}");
}

#[tokio::test]
async fn recipes_and_permissions_do_not_reveal_hidden_paths() {
    let rules = "[[policy]]\npath = '/hidden/**'\ndeny = { operator = ['view'] }\n\
                 [[policy]]\npath = '/open/queue/*1'\ndeny = { operator = ['view'] }\n\
                 [[mask]]\npath = '/masked/**'\nunless = 'admin'\n\
                 [[recipe]]\nname = 'teams'\npath = '/hidden/*'\nkind = 'group'\nmembers = '.*'\n";
    let fixture = Fixture::start_with_rules(rules).await;
    let client = fixture.client().await;

    for (path, data) in [
        ("/hidden/team/member", "canary"),
        ("/masked/team/member", "canary"),
        ("/open/team/member", "plain"),
    ] {
        zookeeper::put(&client, path, data.as_bytes()).await;
    }

    create_items(&client, "/open/queue", "item", 4).await;
    let [vic, ann, bob] = fixture.console.sign_in_each(["vic", "ann", "bob"]).await;
    let recipe = json!({
        "name": "team", "path": "/*/team", "kind": "group", "members": ".*", "persistent": true,
    });

    let attempt = async |user: &ApiClient| {
        let reply = user.post("/clusters/test/recipes/try", &recipe).await;
        assert_eq!(reply.status, 200, "{}", reply.text);
        reply
    };

    eventually("everything is mirrored", TIMEOUT, async || {
        let trial = attempt(&bob).await;
        let queue = bob.get("/clusters/test/queues/at?path=/open/queue").await;
        let is_complete =
            trial.json::<Value>()["recognised"] == 3 && queue.text.contains("\"depth\":4");
        if is_complete && trial.text.contains("canary") {
            Ok(())
        } else {
            Err((trial.text, queue.text))
        }
    })
    .await;

    let trial = attempt(&ann).await;
    assert_eq!(find_leak(&trial.text), None, "{}", trial.text);
    assert_eq!(trial.json::<Value>()["paths"], 2, "{}", trial.text);

    assert!(bob.get("/recipes").await.text.contains("/hidden/*"));
    let recipes = ann.get("/recipes").await.text;
    assert!(!recipes.contains("/hidden/*"), "{recipes}");

    let get_permissions = async |user: &ApiClient, path: &str| {
        user.get(&format!("/clusters/test/may?path={path}/team"))
            .await
            .text
            .replace(path, "")
    };

    assert_eq!(
        get_permissions(&vic, "/hidden").await,
        get_permissions(&vic, "/nowhere").await
    );

    let permissions = get_permissions(&ann, "/hidden").await;
    assert!(!permissions.contains("the rule for"), "{permissions}");

    // Item 1 is hidden from operators, so neither a page nor its cursor may name it.
    let mut after = String::new();
    for expected in [
        "entry-100-0000000000",
        "entry-100-0000000002",
        "entry-100-0000000003",
    ] {
        let url = format!("/clusters/test/queues/items?path=/open/queue&limit=1{after}");
        let page: Value = ann.get_json(&url).await;
        assert_eq!(page["items"][0]["name"], expected, "{page}");
        after = format!("&after={}", page["next"].as_str().unwrap_or_default());
        assert!(!after.ends_with('1'), "{page}");
    }
}

#[tokio::test]
async fn dead_letters_are_protected_like_their_queue() {
    let rules = "[[policy]]\npath = '/jobs/hidden/**'\ndeny = { viewer = ['view'] }\n\
                 [[mask]]\npath = '/jobs/masked/**'\nunless = 'operator'\n\
                 [[mask]]\npath = '/jobs/elsewhere/**'\nunless = 'operator'\n\
                 [[dead_letter]]\nqueue = '/jobs/elsewhere'\nto = '/letters'\n";
    let fixture = Fixture::start_with_rules(rules).await;
    let client = fixture.client().await;
    let [vic, ann] = fixture.console.sign_in_each(["vic", "ann"]).await;
    let mut letters = Vec::new();

    for queue in ["/jobs/masked", "/jobs/hidden"] {
        create_items(&client, queue, "canary", 2).await;
        ann.execute_action(&dead_letter_action(&ann.wait_for_items(queue, 2).await[0]))
            .await;
        letters.extend(ann.wait_for_items(&format!("{queue}-dead-letter"), 1).await);
    }

    let [masked, hidden] = letters.as_slice() else {
        panic!("{letters:?}")
    };

    assert!(
        String::from_utf8_lossy(&masked.preview.0).contains("canary"),
        "operators see the data"
    );

    for url in [
        "/clusters/test/queues",
        "/clusters/test/queues/items?path=/jobs/masked-dead-letter",
        "/clusters/test/children?path=/jobs",
        "/clusters/test/findings",
        "/clusters/test/events",
        &format!("/clusters/test/node?path={}", masked.path),
        &format!("/clusters/test/node?path={}/origin", masked.path),
    ] {
        let reply = vic.get(url).await;
        assert_eq!(
            (reply.status, find_leak(&reply.text)),
            (200, None),
            "{url}: {}",
            reply.text
        );
    }

    assert_eq!(
        vic.get(&format!("/clusters/test/node?path={}", hidden.path))
            .await
            .status,
        404
    );

    // The target directory has no rule that protects the data.
    create_items(&client, "/jobs/elsewhere", "canary", 1).await;
    let items = ann.wait_for_items("/jobs/elsewhere", 1).await;
    let refused = ann.plan(&dead_letter_action(&items[0])).await.unwrap_err();
    assert_eq!(refused.code, RefusalCode::NotAllowed, "{refused:?}");
    assert!(refused.detail.contains("/letters"), "{refused:?}");
}

const ACTION_RULES: &str = "[[dead_letter]]\nqueue = '/later/queue'\nto = '/aside'\n\
                     [[policy]]\npath = '/hidden/**'\ndeny = { operator = ['view'] }\n\
                     [[policy]]\npath = '/hidden/**'\nactions = ['delete']\nrequire = { approvals = 1 }\n\
                     [[policy]]\npath = '/part/queue/*2'\ndeny = { operator = ['view'] }\n\
                     [[policy]]\npath = '/open/**'\nallow = { operator = ['delete', 'dead_letter'] }\n";

/// Returns the digest of the job.
async fn requeue_all(user: &ApiClient, queue: &str) -> String {
    let request = json!({"action": {"type": "requeue"}, "select": {"queue": queue}});
    let plan = user.plan_job(&request).await.unwrap();
    assert_eq!(user.run_job(&plan, TIMEOUT).await.state, JobState::Done);
    plan.digest
}

#[tokio::test]
async fn actions_of_others_on_hidden_znodes_are_not_revealed() {
    let fixture = Fixture::start_with_rules(ACTION_RULES).await;
    let console = &fixture.console;
    let client = fixture.client().await;
    for queue in [
        "/hidden/queue",
        "/part/queue",
        "/hidden/other",
        "/later/queue",
    ] {
        create_items(&client, queue, "item", 3).await;
    }

    let [ann, bob, eve] = console.sign_in_each(["ann", "bob", "eve"]).await;
    let other = bob.wait_for_items("/hidden/other", 3).await;
    bob.wait_for_items("/hidden/queue", 3).await;
    bob.wait_for_items("/part/queue", 3).await;

    let hidden = requeue_all(&bob, "/hidden/queue").await;
    let part = requeue_all(&bob, "/part/queue").await;

    let jobs = async |user: &ApiClient| {
        let jobs = user.operations().await;
        jobs.into_iter()
            .map(|job| job.scope.to_string())
            .collect::<Vec<_>>()
    };

    assert_eq!(jobs(&ann).await, ["/part/queue"]);
    assert_eq!(jobs(&bob).await.len(), 2);
    let url = format!("/clusters/{CLUSTER}/plans/{hidden}");
    assert_eq!(
        ann.get(&url).await.error_response().code,
        RefusalCode::UnknownPlan
    );

    let stop = ann.post(&format!("{url}/stop"), &json!({})).await;
    assert_eq!(stop.error_response().code, RefusalCode::UnknownPlan);
    let url = format!("/clusters/{CLUSTER}/plans/{part}");
    let results =
        async |user: &ApiClient| user.get_json::<Value>(&url).await["progress"]["results"].clone();
    assert_eq!(results(&bob).await.as_array().unwrap().len(), 3);

    // Neither the counts nor the pages reveal the hidden item.
    for (user, count) in [(&bob, 3), (&ann, 2)] {
        let progress = user.job(&part).await;
        assert_eq!(
            (progress.count, progress.done, progress.left),
            (count, count, 0)
        );

        let page: Value = user.get_json(&format!("{url}?limit={count}")).await;
        assert_eq!(page["progress"]["next"], Value::Null);
    }

    let visible = results(&ann).await;
    assert!(
        visible.as_array().unwrap().len() == 2 && !visible.to_string().contains("0000000002"),
        "{visible}"
    );

    let plan = bob
        .plan(&Action::Delete(Target::from(&other[0])))
        .await
        .unwrap();
    let reply = bob.post_confirmation(&plan, "ask").await;
    let request = reply.json::<ApprovalRequired>().approval.operation;
    assert!(bob.operations().await.contains(&request));
    assert_eq!(jobs(&eve).await, ["/part/queue"]);

    let url = format!("/clusters/{CLUSTER}/plans/{}", request.id);
    assert_eq!(
        eve.get(&url).await.error_response().code,
        RefusalCode::UnknownPlan
    );

    for verb in ["approve", "reject", "withdraw"] {
        let problem = eve.decide(&request, verb).await.unwrap_err();
        assert_eq!(problem.code, RefusalCode::NoApproval, "{verb}");
    }

    // A dead letter does not reveal its hidden queue.
    let later = bob.wait_for_items("/later/queue", 3).await;
    bob.execute_action(&dead_letter_action(&later[1])).await;
    console
        .add_rules("[[policy]]\npath = '/later/**'\ndeny = { operator = ['view'] }\n")
        .await;

    let letter = eventually("the letter has its origin", TIMEOUT, async || {
        let letter = bob.wait_for_items("/aside", 1).await.remove(0);
        letter.dead_letter_origin.ok_or(letter.name)
    })
    .await;
    assert_eq!(
        letter.queue.as_str(),
        "/later/queue",
        "administrators see the origin"
    );
    let visible = ann.wait_for_items("/aside", 1).await;
    assert_eq!(visible[0].dead_letter_origin, None, "{visible:?}");
}

#[tokio::test]
async fn own_actions_are_redacted_by_later_rules() {
    let fixture = Fixture::start_with_rules(ACTION_RULES).await;
    let console = &fixture.console;
    let client = fixture.client().await;
    for queue in ["/open/queue", "/open/masked"] {
        create_items(&client, queue, "canary", 2).await;
    }

    let ann = console.sign_in("ann").await;
    let mut ids = Vec::new();
    for queue in ["/open/queue", "/open/masked"] {
        let item = ann.wait_for_items(queue, 2).await.remove(0);
        ids.push(
            ann.execute_action(&Action::Delete(Target::from(&item)))
                .await
                .1
                .audit_id,
        );
    }

    let read = async |id: &str| ann.get_json::<AuditAction>(&format!("/audit/{id}")).await;
    for id in &ids {
        let snapshot = &read(id).await.snapshots[0];
        assert!(
            snapshot.data.0.starts_with(b"canary") && !snapshot.masked,
            "{snapshot:?}"
        );
    }

    let rules = "[[policy]]\npath = '/open/queue/**'\ndeny = { operator = ['view'] }\n\
                 [[mask]]\npath = '/open/masked/**'\nunless = 'admin'\n";
    console.add_rules(rules).await;

    let hidden = read(&ids[0]).await;
    let masked = read(&ids[1]).await;
    assert_eq!(hidden.snapshots, [], "the znode is hidden now");
    assert!(
        masked.snapshots[0].masked && masked.snapshots[0].data.0.is_empty(),
        "{masked:?}"
    );

    let lines = ann.get_json::<Value>("/audit?limit=100").await["items"].clone();
    for line in hidden.lines.iter().chain(&masked.lines) {
        assert_eq!(line.plan, None, "plans contain the names of contenders");
    }

    assert!(
        lines
            .as_array()
            .unwrap()
            .iter()
            .all(|line| line["plan"].is_null()),
        "{lines}"
    );
}

#[tokio::test]
async fn only_admins_see_password_hashes_in_acls() {
    let fixture = Fixture::start_with_rules("").await;
    let client = fixture.client().await;

    // The hash allows an offline search for the password.
    let app = AuthId::new("digest", "app:aGFzaC1vZi1hLXBhc3N3b3Jk");
    let acls = [
        Acl::new(Permission::ALL, AuthId::anyone()),
        Acl::new(Permission::READ, app),
    ];
    client
        .create(
            "/acl",
            b"x",
            &CreateMode::Persistent.with_acls(Acls::new(&acls)),
        )
        .await
        .unwrap();

    let url = format!("/clusters/{CLUSTER}/node?path=/acl");
    for (name, sees_hash) in [("vic", false), ("ann", false), ("bob", true)] {
        let user = fixture.console.sign_in(name).await;
        let acl = user.wait_for_json::<Value>(&url, |_| true).await["acl"].to_string();
        assert!(acl.contains("app:"), "the user name is visible: {acl}");
        assert_eq!(acl.contains("aGFzaC1"), sees_hash, "{name}: {acl}");
    }
}
