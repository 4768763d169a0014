//! Several subtrees in one plan or one file: selected znodes, and left-over lock directories.

use harness::operation::{import, znode_lines};
use harness::tree::read_tree;
use harness::zookeeper::{options, put};
use harness::{ApiClient, Fixture, ObjectState, TIMEOUT, eventually};
use serde_json::{Value, json};
use zooscope_protocol::RefusalCode;
use zooscope_protocol::action::WarningCode;
use zooscope_protocol::action::job::JobPlan;

const RULES: &str = "[[policy]]\npath = '/app/**'\nallow = { operator = ['delete', 'restore'] }\n\
                     [[policy]]\npath = '/jobs/**'\nallow = { operator = ['delete', 'restore'] }\n\
                     [[policy]]\npath = '/app/hidden/**'\ndeny = { operator = ['view'] }\n\
                     [[mask]]\npath = '/app/masked/**'\nunless = 'admin'\n\
                     [[recipe]]\nname = 'fragile'\npath = '/kept/lock'\nkind = 'mutex'\n\
                     members = 'n-(?<sequence>\\d+)'\nactions = false\n";

fn deletion(select: &Value) -> Value {
    json!({"action": {"type": "delete"}, "select": select})
}

fn selected(plan: &JobPlan) -> Vec<&str> {
    let mut paths: Vec<_> = plan
        .work
        .selected
        .iter()
        .map(|path| path.as_str())
        .collect();
    paths.sort_unstable();
    paths
}

async fn export(user: &ApiClient, trees: &[&str]) -> Vec<u8> {
    let request = user.request("POST", "/clusters/test/export");
    let request = request
        .headers(user.frontend_headers())
        .json(&json!({"trees": trees, "allow_incomplete": true}));
    let response = request.send().await.unwrap().error_for_status().unwrap();
    response.bytes().await.unwrap().to_vec()
}

#[tokio::test]
async fn selection_follows_the_rules_of_each_path() {
    let fixture = Fixture::start_with_rules(RULES).await;
    let client = fixture.client().await;
    let [ann, bob] = fixture.console.sign_in_each(["ann", "bob"]).await;
    for path in ["/app/a/child", "/app/sibling", "/jobs/b", "/kept/lock"] {
        put(&client, path, b"plain").await;
    }
    for path in ["/app/hidden", "/app/masked"] {
        put(&client, path, b"canary").await;
    }

    // The file contains each selected znode once. It contains neither their siblings nor masked
    // data.
    let file = export(&ann, &["/jobs/b", "/app/a/child", "/app/a", "/app/masked"]).await;
    let lines = znode_lines(&file);
    let path = |line: &String| serde_json::from_str::<Value>(line).unwrap()["path"].clone();
    let paths: Vec<_> = lines.iter().map(path).collect();
    assert_eq!(
        paths,
        [
            "/",
            "/app",
            "/jobs",
            "/app/a",
            "/app/a/child",
            "/app/masked",
            "/jobs/b"
        ]
    );
    assert!(!lines.concat().contains("canary"), "{lines:?}");

    for path in ["/app/hidden", "/app/nowhere"] {
        let body = json!({"trees": ["/app/a", path]});
        let reply = ann.post("/clusters/test/export", &body).await;
        assert_eq!(reply.error_response().code, RefusalCode::NoNode, "{path}");
    }

    let upload = bob
        .upload(export(&bob, &["/app/a", "/app/masked"]).await)
        .await;
    // The file lacks the znodes that were not selected, so its import must not delete them as
    // surplus.
    let mirroring = import(&upload, "/app", json!({"surplus": "delete"}));
    let refusal = bob.try_review(&mirroring).await.unwrap_err();
    assert!(
        refusal.detail.contains("only selected znodes"),
        "{refusal:?}"
    );
    bob.perform(&import(&upload, "/copy", json!({}))).await;
    assert_eq!(client.get_data("/copy/a/child").await.unwrap().0, b"plain");

    let too_many: Vec<_> = (0..1_001).map(|number| format!("/app/{number}")).collect();
    let refusal = ann
        .try_review(&deletion(&json!({"trees": too_many})))
        .await
        .unwrap_err();
    assert!(refusal.detail.contains("at most 1000 paths"), "{refusal:?}");

    // Not even an administrator deletes a protected znode.
    let request = deletion(&json!({"trees": ["/app/sibling", "/kept/lock"]}));
    let plan = bob.plan_job(&request).await.unwrap();
    assert_eq!(selected(&plan), ["/app/sibling"]);
    assert_eq!(plan.excluded[0].path.as_str(), "/kept/lock");

    // The operator has no permission for the common ancestor.
    let before = read_tree(&client, "/app").await;
    let trees = [
        "/app/a",
        "/app/a/child",
        "/app/hidden",
        "/app/masked",
        "/copy",
        "/jobs/b",
    ];
    let request = deletion(&json!({"trees": trees}));
    let plan = ann.plan_job(&request).await.unwrap();
    assert_eq!(
        selected(&plan),
        ["/app/a", "/app/a/child", "/app/masked", "/jobs/b"]
    );
    assert_eq!(
        (plan.excluded.len(), plan.excluded[0].path.as_str()),
        (1, "/copy")
    );
    let text = serde_json::to_string(&plan).unwrap();
    assert!(
        !text.contains("hidden") && !text.contains("canary"),
        "{text}"
    );

    let undo = ann.perform(&request).await;
    let mut children = client.list_children("/app").await.unwrap();
    children.sort();
    assert_eq!(children, ["hidden", "sibling"]);
    assert!(client.check_stat("/jobs/b").await.unwrap().is_none());

    ann.perform(&undo).await;
    assert_eq!(read_tree(&client, "/app").await, before);
    assert!(client.check_stat("/jobs/b").await.unwrap().is_some());
}

#[tokio::test]
async fn left_over_locks_are_deleted_unless_used_meanwhile() {
    let fixture = Fixture::start_with(options(), "[thresholds]\nleft_over_s = 1\n").await;
    let console = &fixture.console;
    let client = fixture.client().await;
    let kazoo = fixture.kazoo().await;

    put(&client, "/locks/never-used", b"").await;
    for name in ["busy", "idle-1", "idle-2", "taken", "used"] {
        kazoo.hold_lock(name, &format!("/locks/{name}")).await;
        console.wait_for_holder(&format!("/locks/{name}")).await;
        if name != "busy" {
            kazoo.release(name).await.unwrap();
        }
    }

    let request = deletion(&json!({"left_over_in": "/locks"}));
    let plan = eventually("four old directories", TIMEOUT, async || {
        match console.plan_job(&request).await {
            Ok(plan) if plan.work.count == 4 => Ok(plan),
            other => Err(other),
        }
    })
    .await;
    assert_eq!(
        selected(&plan),
        [
            "/locks/idle-1",
            "/locks/idle-2",
            "/locks/taken",
            "/locks/used"
        ]
    );

    // After the plan, one lock is acquired, and another is acquired and released. The job must keep
    // both directories.
    kazoo.hold("taken").await;
    kazoo.hold("used").await;
    kazoo.release("used").await.unwrap();
    let ended = console.run_job(&plan, TIMEOUT).await;
    assert_eq!(ended.done, 2, "{ended:?}");

    let mut children = client.list_children("/locks").await.unwrap();
    children.sort();
    assert_eq!(children, ["busy", "never-used", "taken", "used"]);
    assert_eq!(client.list_children("/locks/taken").await.unwrap().len(), 1);
    kazoo.wait_for_state("taken", ObjectState::Holding).await;

    // The plan has warned that kazoo does not create the directory again.
    let mut warnings = plan.warnings.iter();
    assert!(warnings.any(|warning| warning.code() == WarningCode::LockMayBeReused));
}

#[tokio::test]
async fn subtree_with_a_hidden_or_forbidden_znode_is_left_out() {
    let rules = "[[policy]]\npath = '/app/**'\nallow = { operator = ['delete'] }\n\
                 [[policy]]\npath = '/app/a/hidden'\ndeny = { operator = ['view'] }\n\
                 [[policy]]\npath = '/app/b/kept'\ndeny = { operator = ['delete'] }\n";
    let fixture = Fixture::start_with_rules(rules).await;
    let client = fixture.client().await;
    for path in ["/app/a/hidden", "/app/b/kept", "/app/c/child"] {
        put(&client, path, b"").await;
    }

    let ann = fixture.console.sign_in("ann").await;
    let select = json!({"trees": ["/app/a", "/app/b", "/app/c", "/app/gone"]});
    let plan = ann.plan_job(&deletion(&select)).await.unwrap();
    assert_eq!(selected(&plan), ["/app/c", "/app/c/child"]);

    let reasons: Vec<_> = plan
        .excluded
        .iter()
        .map(|znode| znode.refusal.to_string())
        .collect();
    let reasons = reasons.join("\n");
    assert_eq!(plan.excluded.len(), 3, "{reasons}");
    assert!(
        !reasons.contains("admin") && !reasons.contains("/hidden"),
        "{reasons}"
    );
}

#[tokio::test]
async fn broad_rule_does_not_lift_the_protection_of_an_application() {
    let rules = "[[policy]]\npath = '/s/**'\nallow = { operator = ['delete'] }\n\
                 [[policy]]\npath = '/s/*/old-kafka/**'\nallow = { operator = ['delete'] }\n";
    let fixture = Fixture::start_with_rules(rules).await;
    let client = fixture.client().await;
    let ann = fixture.console.sign_in("ann").await;

    for (root, is_allowed) in [("/s/kafka", false), ("/s/eu/old-kafka", true)] {
        let topic = format!("{root}/brokers/topics/orders");
        put(&client, &format!("{root}/controller_epoch"), b"1").await;
        put(&client, &topic, b"").await;

        let review = ann.try_review(&deletion(&json!({"trees": [topic]}))).await;
        let expected = (!is_allowed).then_some(RefusalCode::NotAllowed);
        assert_eq!(review.err().map(|problem| problem.code), expected, "{root}");
    }
}
