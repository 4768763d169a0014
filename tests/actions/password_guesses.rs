//! Tests that plans cannot be used to try out more than a few guesses of the console's ZooKeeper
//! password.

use harness::exact_tree::{ALL, ExactZnode, TreeClient, anyone, digest_entry, exact_tree};
use harness::operation::{import, transfer};
use harness::peers::with_options;
use harness::{ApiClient, Fixture, write_private_file};
use serde_json::{Value, json};
use zooscope_protocol::RefusalCode;

async fn dry_run(user: &ApiClient, request: &Value) -> Option<RefusalCode> {
    let reply = user
        .post("/clusters/test/plans?dry_run=true", request)
        .await;
    (reply.status != 200).then(|| reply.error_response().code)
}

#[tokio::test]
async fn all_plans_share_one_limit_of_password_guesses() {
    let folder = tempfile::tempdir().unwrap();
    let file = write_private_file(folder.path(), "password", "right");
    let login =
        format!("auth = {{ scheme = 'digest', user = 'console', password_file = {file:?} }}");
    let rules = "[[policy]]\npath = '/**'\nallow = { operator = ['*'] }\n";
    let fixture = Fixture::start_with_users("", rules, &login).await;
    let [ann, bob] = fixture.console.sign_in_each(["ann", "bob"]).await;

    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;
    let znode = ExactZnode::null().with_acl([anyone(ALL), digest_entry("console:right", ALL)]);
    trees.write("/app", &exact_tree([("", znode)])).await;
    let target = json!(ann.wait_for_target("/app").await);
    let upload = ann.upload(bob.export("test", "/app").await).await;

    let set_acl = |logins: &[String]| {
        let entry = |id| json!({"scheme": "password", "id": id, "permissions": ALL});
        let acl = Vec::from_iter(logins.iter().map(entry));
        json!({"type": "set_acl", "acl_version": 0, "acl": acl})
    };
    let guesses = |user: &str, round: u32| {
        let logins = Vec::from_iter((0..10).map(|number| format!("{user}:{round}-{number}")));
        with_options(set_acl(&logins), target.clone())
    };

    // Each ACL entry counts as one guess, but repeating an entry does not count again. Five
    // different rounds of ten entries use up the limit of 50.
    for round in [0, 0, 0, 1, 2, 3, 4] {
        assert_eq!(dry_run(&ann, &guesses("console", round)).await, None);
    }

    let right = set_acl(&["console:right".to_owned()]);
    for request in [
        guesses("console", 5),
        json!({"action": right, "select": {"tree": target}}),
        with_options(right, target.clone()),
        import(&upload, "/new", json!({})),
        transfer("copy", "/app", "/new", json!({})),
        transfer("move", "/app", "/new", json!({})),
    ] {
        assert_eq!(
            dry_run(&ann, &request).await,
            Some(RefusalCode::TooMany),
            "{request}"
        );
        assert_eq!(dry_run(&bob, &request).await, None, "{request}");
    }

    // Passwords of other ZooKeeper users are not limited.
    assert_eq!(dry_run(&ann, &guesses("shop", 0)).await, None);
    ann.review_deletion("/app").await;

    let audit = bob.get("/audit?outcome=denied").await.text;
    assert!(audit.contains("too many passwords"), "{audit}");
}
