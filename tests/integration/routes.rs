//! Checks the required role of every route. A route that is missing here fails the test.

use std::collections::{BTreeMap, BTreeSet};

use harness::queue_fixture::{create_items, dead_letter_action};
use harness::requirements::package_file;
use harness::transaction_log::write_counts;
use harness::{ApiClient, Fixture, TIMEOUT, zookeeper};
use reqwest::header::HeaderMap;
use serde_json::{Value, json};
use zooscope_protocol::{RefusalCode, Role, Target};

/// The routes of the server, from the snapshots that its unit tests keep current. GET requests come
/// first, and the freeze last.
pub(crate) fn routes() -> Vec<(String, String)> {
    let snapshots = package_file("../server/src/http/openapi/snapshots");

    let mut routes = Vec::new();
    for (name, prefix) in [("routes.snap", "/api/v1"), ("other_routes.snap", "")] {
        let snapshot = std::fs::read_to_string(snapshots.join(name)).unwrap();
        let (_header, lines) = snapshot.rsplit_once("---\n").unwrap();

        for line in lines.lines() {
            let words: Vec<&str> = line.split(' ').collect();
            routes.push((words[0].to_owned(), format!("{prefix}{}", words[1])));
        }
    }

    routes.sort();
    routes.sort_by_key(|(method, path)| (method != "GET", path.ends_with("/freeze")));
    routes
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum RequiredAccess {
    Public,
    Role(Role),
}

const VIEWER_GET_ROUTES: &[&str] = &[
    "/api/v1/clusters",
    "/api/v1/clusters/{cluster}/locks",
    "/api/v1/clusters/{cluster}/locks/at",
    "/api/v1/clusters/{cluster}/locks/families",
    "/api/v1/clusters/{cluster}/queues",
    "/api/v1/clusters/{cluster}/queues/at",
    "/api/v1/clusters/{cluster}/queues/items",
    "/api/v1/clusters/{cluster}/deadlocks",
    "/api/v1/clusters/{cluster}/applications",
    "/api/v1/clusters/{cluster}/applications/at",
    "/api/v1/clusters/{cluster}/sessions",
    "/api/v1/clusters/{cluster}/sessions/at",
    "/api/v1/clusters/{cluster}/sources",
    "/api/v1/clusters/{cluster}/ensemble",
    "/api/v1/clusters/{cluster}/ensemble/clients",
    "/api/v1/clusters/{cluster}/history/summary",
    "/api/v1/clusters/{cluster}/history/ensemble",
    "/api/v1/clusters/{cluster}/oversize",
    "/api/v1/clusters/{cluster}/waits",
    "/api/v1/clusters/{cluster}/findings",
    "/api/v1/clusters/{cluster}/history/contention",
    "/api/v1/clusters/{cluster}/problems",
    "/api/v1/clusters/{cluster}/problems/at",
    "/api/v1/clusters/{cluster}/incidents",
    "/api/v1/clusters/{cluster}/incidents/{id}",
    "/api/v1/clusters/{cluster}/node",
    "/api/v1/clusters/{cluster}/node/data",
    "/api/v1/clusters/{cluster}/node/deletion",
    "/api/v1/clusters/{cluster}/node/values",
    "/api/v1/clusters/{cluster}/children",
    "/api/v1/clusters/{cluster}/export",
    "/api/v1/clusters/{cluster}/export/summary",
    "/api/v1/clusters/{cluster}/compare",
    "/api/v1/clusters/{cluster}/compare/znode",
    "/api/v1/clusters/{cluster}/search",
    "/api/v1/clusters/{cluster}/events",
    "/api/v1/clusters/{cluster}/history",
    "/api/v1/clusters/{cluster}/history/step",
    "/api/v1/clusters/{cluster}/history/lock",
    "/api/v1/clusters/{cluster}/history/changes",
    "/api/v1/clusters/{cluster}/history/profile",
    "/api/v1/clusters/{cluster}/history/family",
    "/api/v1/clusters/{cluster}/history/queue",
    "/api/v1/clusters/{cluster}/history/backlog",
    "/api/v1/clusters/{cluster}/history/client",
    "/api/v1/clusters/{cluster}/history/clients",
    "/api/v1/clusters/{cluster}/history/items",
    "/api/v1/clusters/{cluster}/history/waits",
    "/api/v1/clusters/{cluster}/files",
    "/api/v1/clusters/{cluster}/files/summary",
    "/api/v1/clusters/{cluster}/files/changes",
    "/api/v1/clusters/{cluster}/files/totals",
    "/api/v1/clusters/{cluster}/files/activity",
    "/api/v1/clusters/{cluster}/files/deletions",
    "/api/v1/clusters/{cluster}/files/start",
    "/api/v1/clusters/{cluster}/stream",
    "/api/v1/clusters/{cluster}/may",
    "/api/v1/clusters/{cluster}/plans",
    "/api/v1/clusters/{cluster}/plans/{id}",
    "/api/v1/clusters/{cluster}/plans/{id}/changes",
    "/api/v1/clusters/{cluster}/plans/{id}/change",
    "/api/v1/findings/{code}",
    "/api/v1/recipes",
    "/api/v1/clusters/{cluster}/settings",
    "/api/v1/clusters/{cluster}/settings/at",
    "/api/v1/audit",
    "/api/v1/audit/export",
    "/api/v1/audit/{id}",
    "/api/v1/session",
    "/api/v1/sign-ins",
    "/api/v1/openapi.json",
    "/metrics",
];

/// The required role and a valid body of each route.
fn access_table() -> BTreeMap<(&'static str, &'static str), (RequiredAccess, Value)> {
    use RequiredAccess::Public;

    let target = json!({"type": "release", "path": "/nowhere/x", "czxid": "1", "version": 0});
    let declaration = json!({"name": "n", "path": "/declared/*", "kind": "mutex", "members": "n-(?<sequence>\\d+)"});
    let execute = json!({"reason": "a test", "idempotency_key": "k", "confirm": "x"});
    let decision = json!({"digest": "x", "reason": ""});
    let [viewer, operator, admin] =
        [Role::Viewer, Role::Operator, Role::Admin].map(RequiredAccess::Role);

    let mut table = BTreeMap::from([
        (
            ("POST", "/api/v1/clusters/{cluster}/plans"),
            (operator, target),
        ),
        (
            ("POST", "/api/v1/clusters/{cluster}/uploads"),
            (operator, json!({})),
        ),
        (
            ("POST", "/api/v1/clusters/{cluster}/export"),
            (viewer, json!({"trees": ["/nowhere"]})),
        ),
        // An unknown plan is reported before missing permissions.
        (
            ("POST", "/api/v1/clusters/{cluster}/plans/{id}/execute"),
            (viewer, execute),
        ),
        (
            ("POST", "/api/v1/clusters/{cluster}/plans/{id}/stop"),
            (operator, json!({})),
        ),
        (
            ("POST", "/api/v1/clusters/{cluster}/recipes/try"),
            (operator, declaration.clone()),
        ),
        (
            ("POST", "/api/v1/clusters/{cluster}/incidents/{id}/mute"),
            (operator, json!({"minutes": 1})),
        ),
        (
            ("POST", "/api/v1/clusters/{cluster}/incidents/{id}/dismiss"),
            (operator, json!({})),
        ),
        (
            ("POST", "/api/v1/clusters/{cluster}/incidents/{id}/fault"),
            (operator, json!({})),
        ),
        (
            ("POST", "/api/v1/clusters/{cluster}/problems/dismiss"),
            (operator, json!({"path": "/none"})),
        ),
        (
            ("GET", "/api/v1/clusters/{cluster}/saved"),
            (admin, Value::Null),
        ),
        (("POST", "/api/v1/recipes"), (operator, declaration.clone())),
        (("PUT", "/api/v1/recipes/{name}"), (operator, declaration)),
        (
            ("DELETE", "/api/v1/recipes/{name}"),
            (operator, Value::Null),
        ),
        (
            ("POST", "/api/v1/clusters/{cluster}/receivers/{id}/test"),
            (admin, Value::Null),
        ),
        (
            ("POST", "/api/v1/freeze"),
            (operator, json!({"on": true, "reason": "a test"})),
        ),
        (
            ("POST", "/api/v1/clusters/{cluster}/plans/{id}/approve"),
            (admin, decision.clone()),
        ),
        (
            ("POST", "/api/v1/clusters/{cluster}/plans/{id}/reject"),
            (admin, decision),
        ),
        (
            ("POST", "/api/v1/clusters/{cluster}/plans/{id}/withdraw"),
            (viewer, json!({})),
        ),
        (
            ("POST", "/api/v1/session/step-up"),
            (viewer, json!({"password": "wrong password"})),
        ),
        (("POST", "/api/v1/sign-ins/end-others"), (viewer, json!({}))),
        (("POST", "/api/v1/sign-ins/{id}/end"), (viewer, json!({}))),
        (("GET", "/api/v1/login"), (Public, Value::Null)),
        (
            ("POST", "/api/v1/login"),
            (
                Public,
                json!({"user": "nobody-at-all", "password": "wrong"}),
            ),
        ),
        // The test skips this route, because it would end the session.
        (("POST", "/api/v1/logout"), (Public, json!({}))),
        (("GET", "/oidc/start"), (Public, Value::Null)),
        (("GET", "/oidc/callback"), (Public, Value::Null)),
        // The logout token in the body authenticates the request.
        (("POST", "/oidc/backchannel"), (Public, json!({}))),
        (("GET", "/healthz"), (Public, Value::Null)),
        (("GET", "/readyz"), (Public, Value::Null)),
    ]);

    let accepted = "/api/v1/cluster-settings/{name}/accepted-patterns";
    let invitation = json!({"guest": "eve", "minutes": 5});
    let form = || json!({"settings": {"name": "new", "address": "127.0.0.1:1"}});
    for (method, path, access, body) in [
        ("GET", "/api/v1/cluster-settings", admin, Value::Null),
        ("POST", "/api/v1/cluster-settings", admin, form()),
        ("PUT", "/api/v1/cluster-settings/{name}", admin, form()),
        (
            "DELETE",
            "/api/v1/cluster-settings/{name}",
            admin,
            Value::Null,
        ),
        ("POST", accepted, admin, json!({"patterns": []})),
        ("DELETE", accepted, admin, Value::Null),
        ("POST", "/api/v1/connection-tests", admin, form()),
        ("GET", "/api/v1/invitations", admin, Value::Null),
        ("POST", "/api/v1/invitations", admin, invitation),
        ("DELETE", "/api/v1/invitations/{id}", admin, Value::Null),
        (
            "POST",
            "/api/v1/login/invitation",
            Public,
            json!({"key": "0"}),
        ),
    ] {
        table.insert((method, path), (access, body));
    }

    for path in VIEWER_GET_ROUTES {
        table.insert(("GET", *path), (viewer, Value::Null));
    }

    table
}

/// Returns a route's path with example values for its placeholders.
pub(crate) fn example_url(path: &str) -> String {
    let path = path.replace("{cluster}", "test");
    let path = path
        .replace("{id}", "no-such-id")
        .replace("{code}", "deadlock")
        .replace("{name}", "no-such-name");
    let query = match path.rsplit('/').next() {
        Some("at") if path.contains("sessions") => "?session=0x1",
        Some("at") if path.contains("problems") => "?key=no-such-key",
        Some("summary") if path.contains("export") => "?path=/",
        Some("export") if path.contains("audit") => "?format=json",
        Some("at" | "items" | "node" | "data" | "children" | "export" | "may") => "?path=/",
        _ => "",
    };
    format!("{path}{query}")
}

async fn request(
    user: &ApiClient,
    method: &str,
    path: &str,
    body: &Value,
) -> (u16, Option<RefusalCode>) {
    let headers = if method == "GET" || method == "HEAD" {
        HeaderMap::new()
    } else {
        user.frontend_headers()
    };
    let request = user
        .root_request(method, &example_url(path))
        .headers(headers);
    let request = if body.is_null() {
        request
    } else {
        request.json(body)
    };
    let response = request.send().await.unwrap();
    let status = response.status().as_u16();
    let text = response.text().await.unwrap_or_default();
    let code = serde_json::from_str::<Value>(&text).ok();

    (
        status,
        code.and_then(|value| serde_json::from_value(value["code"].clone()).ok()),
    )
}

#[tokio::test]
async fn routes_enforce_roles() {
    let fixture = Fixture::start_with_rules("").await;
    let console = &fixture.console;
    let table = access_table();
    let routes = routes();

    let in_router: BTreeSet<_> = routes
        .iter()
        .map(|(method, path)| (method.as_str(), path.as_str()))
        .collect();
    let in_table: BTreeSet<_> = table.keys().copied().collect();
    assert_eq!(in_router, in_table, "the table lists all routes");

    let anonymous = console.with_headers(&[]);
    let [vic, ann, bob] = console.sign_in_each(["vic", "ann", "bob"]).await;
    let callers = [
        (RequiredAccess::Public, &anonymous),
        (RequiredAccess::Role(Role::Viewer), &vic),
        (RequiredAccess::Role(Role::Operator), &ann),
        (RequiredAccess::Role(Role::Admin), &bob),
    ];

    for ((method, path), (min_role, body)) in &table {
        if *path == "/api/v1/logout" {
            continue;
        }

        for (role, user) in callers {
            let (status, code) = request(user, method, path, body).await;
            // A caller must be turned away exactly if its role is too low. Any other status, even
            // an error, shows that the request has passed the access check.
            let is_protected = matches!(
                (role, status, code),
                (RequiredAccess::Public, 401, Some(RefusalCode::NotSignedIn))
                    | (RequiredAccess::Role(_), 403, Some(RefusalCode::Forbidden))
            );
            assert_eq!(
                is_protected,
                role < *min_role,
                "{method} {path} as {role:?}: {status} {code:?}"
            );
            assert!(status != 500, "{method} {path} as {role:?}");

            if *path == "/api/v1/freeze" && !is_protected {
                let unfreeze = json!({"on": false, "reason": "a test"});
                assert_eq!(bob.post("/freeze", &unfreeze).await.status, 200);
            }
        }
        let (status, _) = request(&bob, "PATCH", path, &json!({})).await;
        assert_eq!(status, 405, "PATCH {path}");
    }

    // Anonymous callers cannot find out which URLs exist.
    let (status, code) = request(&anonymous, "GET", "/api/v1/no/such/address", &Value::Null).await;
    assert_eq!((status, code), (401, Some(RefusalCode::NotSignedIn)));
    let (status, code) = request(&bob, "GET", "/api/v1/no/such/address", &Value::Null).await;
    assert_eq!((status, code), (404, Some(RefusalCode::NotFound)));
}

#[tokio::test]
async fn get_requests_change_nothing() {
    let fixture = Fixture::start_with_rules("").await;
    let console = &fixture.console;
    let client = fixture.client().await;
    let bob = console.sign_in("bob").await;
    let before = zookeeper::walk(&client, "/").await;
    let audit: Value = bob.get_json("/audit?limit=1000").await;

    let all = routes();

    // Skip the export of znodes, because it is the one read that writes to the audit log.
    for (method, path) in routes()
        .into_iter()
        .filter(|(_, path)| !path.ends_with("{cluster}/export"))
    {
        for read_method in ["GET", "HEAD"] {
            let (status, _) = request(&bob, read_method, &path, &Value::Null).await;
            let expected = if method == "GET" {
                status != 405
            } else {
                // Some paths have a GET route too, so they need not answer with 405.
                let supports_get = all.contains(&("GET".to_owned(), path.clone()));
                status == 405 || supports_get
            };
            assert!(expected && status != 500, "{read_method} {path}: {status}");
        }
    }

    assert_eq!(zookeeper::walk(&client, "/").await, before);
    assert_eq!(bob.get_json::<Value>("/audit?limit=1000").await, audit);
    assert_eq!(bob.get_json::<Value>("/recipes").await["kept"], json!([]));
}

/// Tries all changes, with real znodes and digests.
async fn assert_changes_are_refused(fixture: &Fixture, digests: &[String], expected: RefusalCode) {
    let console = &fixture.console;
    let items = console.wait_for_items("/off/queue", 3).await;
    let target = serde_json::to_value(Target::from(&items[0])).unwrap();
    for kind in [
        "release",
        "revoke",
        "requeue",
        "give_back",
        "dead_letter",
        "replay",
        "delete",
        "delete_tree",
        "fix",
    ] {
        let mut action = target.clone();
        action["type"] = json!(kind);
        let reply = console.post("/clusters/test/plans", &action).await;
        assert_eq!(
            reply.error_response().code,
            expected,
            "{kind}: {}",
            reply.text
        );
    }

    for action in [
        json!({"type": "evict", "session": "0x0000000000000001"}),
        json!({"type": "put", "queue": "/off/queue", "data": "eA=="}),
        json!({"type": "create", "path": "/off/new"}),
    ] {
        assert_eq!(
            console
                .post("/clusters/test/plans", &action)
                .await
                .error_response()
                .code,
            expected,
            "{action}"
        );
    }

    for kind in ["requeue", "dead_letter", "delete"] {
        let job = json!({"action": {"type": kind}, "select": {"queue": "/off/queue"}});
        let reply = console.post("/clusters/test/plans", &job).await;
        assert_eq!(
            reply.error_response().code,
            expected,
            "{kind}: {}",
            reply.text
        );
    }

    for digest in digests {
        let execute =
            json!({"reason": "requested by a test", "idempotency_key": "off", "confirm": "3"});
        let reply = console
            .post(&format!("/clusters/test/plans/{digest}/execute"), &execute)
            .await;
        assert_ne!(reply.status, 200, "{}", reply.text);
    }

    for ((method, path), (_, body)) in access_table() {
        // Skip the routes that don't change ZooKeeper.
        if method == "GET"
            || ["freeze", "log", "sign-ins"]
                .iter()
                .any(|word| path.contains(word))
        {
            continue;
        }

        let request = console.root_request(method, &example_url(path));
        let reply = console
            .send(request.headers(console.frontend_headers()).json(&body))
            .await;
        let refused = reply.status >= 400 && reply.status != 500;

        assert!(
            refused || path.contains("/try"),
            "{method} {path}: {}",
            reply.text
        );
    }
}

#[tokio::test]
async fn frozen_or_read_only_console_writes_nothing() {
    let mut fixture = Fixture::start().await;
    let client = fixture.client().await;
    create_items(&client, "/off/queue", "item", 3).await;

    let items = fixture.console.wait_for_items("/off/queue", 3).await;
    let action = dead_letter_action(&items[0]);
    let plan = fixture.console.plan(&action).await.unwrap();
    let job = json!({"action": {"type": "dead_letter"}, "select": {"queue": "/off/queue"}});
    let job: Value = fixture
        .console
        .post("/clusters/test/plans", &job)
        .await
        .json();
    let digests = [
        plan.digest.clone(),
        job["digest"].as_str().unwrap().to_owned(),
    ];

    let before = write_counts(fixture.zookeeper.directory());
    assert!(!before.is_empty(), "the transaction log was read");
    let tree = zookeeper::walk(&client, "/").await;

    // Existing plans are refused too.
    let freeze = json!({"on": true, "reason": "a test"});
    assert_eq!(fixture.console.post("/freeze", &freeze).await.status, 200);
    assert_changes_are_refused(&fixture, &digests, RefusalCode::Frozen).await;

    let unfreeze = json!({"on": false, "reason": "a test"});
    assert_eq!(fixture.console.post("/freeze", &unfreeze).await.status, 200);

    let connect = format!("test={}", fixture.zookeeper.connect());
    fixture
        .console
        .restart_with(&[&connect], &["--read-only"])
        .await;
    fixture.console.wait_until_live(TIMEOUT).await;
    assert_changes_are_refused(&fixture, &digests, RefusalCode::ReadOnly).await;
    assert_eq!(
        write_counts(fixture.zookeeper.directory()),
        before,
        "the transaction log has no new writes"
    );
    assert_eq!(zookeeper::walk(&client, "/").await, tree);

    // As a control, execute an action in normal mode, to prove that the console's writes do appear
    // in the transaction log.
    fixture.console.restart_with(&[&connect], &[]).await;
    fixture.console.wait_until_live(TIMEOUT).await;
    fixture.console.wait_for_plan(&action).await;
    fixture.console.execute_action(&action).await;
    assert_ne!(write_counts(fixture.zookeeper.directory()), before);
}
