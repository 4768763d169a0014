//! Import, copy and move: their options, masks, rules, stop and undo.

use harness::exact_tree::{
    ALL, ExactTree, ExactZnode, OWNER, TreeClient, anyone, assert_continues, assert_identical,
    digest_entry, exact_tree,
};
use harness::operation::{import, transfer};
use harness::{ApiClient, Fixture};
use serde_json::{Value, json};
use zooscope_protocol::action::WarningCode;
use zooscope_protocol::api::ExecuteRequest;
use zooscope_protocol::tree::compare::ComparisonCounts;
use zooscope_protocol::{Bytes, RefusalCode};

const SECRET: &str = "canary";

/// Gives the znode an ACL that is open to anyone, with a second entry that grants `permissions` to
/// [`OWNER`]. Different permissions make the ACLs of two znodes differ.
fn secured(znode: ExactZnode, permissions: u32) -> ExactZnode {
    znode.with_acl([anyone(ALL), digest_entry(OWNER, permissions)])
}

fn source_tree() -> ExactTree {
    exact_tree([
        ("", ExactZnode::new("top")),
        ("/acl", secured(ExactZnode::new("same"), 1)),
        ("/data", ExactZnode::null()),
        ("/new", secured(ExactZnode::null(), 3).with_counter(40)),
        ("/new/long", ExactZnode::new(vec![0xff; 10_000])),
    ])
}

fn target_tree() -> ExactTree {
    exact_tree([
        ("", secured(ExactZnode::new("top"), 7)),
        ("/acl", ExactZnode::new("same")),
        ("/data", ExactZnode::new("")),
        ("/surplus", ExactZnode::null().with_counter(9)),
        ("/surplus/child", ExactZnode::new("old")),
    ])
}

/// Returns the expected target after [`source_tree`] was written over [`target_tree`].
fn merged_tree(options: &Value) -> ExactTree {
    let mut tree = target_tree();
    if options["surplus"] == "delete" {
        tree.retain(|name, _| !name.starts_with("/surplus"));
    }

    let inherited = tree[""].acl.clone();
    for (name, mut znode) in source_tree() {
        let old = tree.get(&name);
        if options["acls"] == "inherit" {
            znode.acl = old.map_or(&inherited, |old| &old.acl).clone();
        }
        if old.is_none() || options["different"] == "replace" {
            tree.insert(name, znode);
        }
    }

    tree
}

/// Runs a request, calls `check`, undoes the request, and checks that `/shop` is as before.
async fn assert_done_and_undone(
    user: &ApiClient,
    trees: &TreeClient,
    request: &Value,
    check: impl AsyncFnOnce(),
) {
    let before = trees.read("/shop").await;
    trees.wait_for_mirror(user).await;
    let review = user.review(request).await;
    assert!(review.promises_undo(), "{request}");

    let undo = user.run(&review).await;
    check().await;

    trees.wait_for_mirror(user).await;
    user.perform(&undo).await;
    let what = format!("undo of {request}");
    assert_continues(&trees.read("/shop").await, &before, &what);
}

#[tokio::test]
async fn options_decide_about_different_and_surplus_znodes() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;
    trees.write("/shop/from", &source_tree()).await;
    trees.write("/shop/to", &target_tree()).await;
    trees.wait_for_mirror(console).await;
    let file = console.export("test", "/shop/from").await;
    let upload = console.upload(file).await;

    let review = console
        .review(&import(&upload, "/shop/to", json!({})))
        .await;
    let counts = ComparisonCounts {
        only_in_source: 2,
        only_in_target: 2,
        different: 3,
        ..ComparisonCounts::default()
    };
    assert_eq!(review.transfer.unwrap().comparison.unwrap().counts, counts);

    let replace = json!({"different": "replace", "surplus": "delete"});
    let inherit = json!({"different": "replace", "acls": "inherit"});
    let requests = [
        import(&upload, "/shop/to", json!({})),
        import(&upload, "/shop/to", replace),
        import(&upload, "/shop/to", inherit.clone()),
        transfer(
            "copy",
            "/shop/from",
            "/shop/to",
            json!({"surplus": "delete"}),
        ),
        transfer("copy", "/shop/from", "/shop/to", inherit),
        transfer("move", "/shop/from", "/shop/to", json!({})),
        transfer(
            "move",
            "/shop/from",
            "/shop/to",
            json!({"different": "replace"}),
        ),
    ];

    for request in &requests {
        // These znodes must remain at the source. An import or a copy leaves all of them. A move
        // leaves those that differ from their target, unless its option `different` is set, which
        // here means that it replaces them.
        let left: &[&str] = match (&request["type"] == "move", request.get("different")) {
            (false, _) => &["", "/acl", "/data", "/new", "/new/long"],
            (true, None) => &["", "/acl", "/data"],
            (true, Some(_)) => &[],
        };

        assert_done_and_undone(console, &trees, request, async || {
            let target = trees.read("/shop/to").await;
            assert_continues(&target, &merged_tree(request), &request.to_string());
            assert_eq!(target["/new"].counter, 40, "{request}");

            let source = trees.read("/shop/from").await;
            assert!(source.keys().eq(left), "{request}: {source:?}");
        })
        .await;
    }
}

#[tokio::test]
async fn ephemerals_stay_and_second_run_completes_stopped_one() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;
    let mut tree = source_tree();
    tree.insert("/new/member".to_owned(), ExactZnode::null().ephemeral());
    for name in ["/x", "/y", "/z"] {
        tree.insert(name.to_owned(), ExactZnode::new(name.repeat(300_000)));
    }

    let mut expected = trees.write("/shop/from", &tree).await;
    expected.remove("/new/member");
    trees.wait_for_mirror(console).await;

    // The parent of the target is missing too.
    let request = transfer("move", "/shop/from", "/shop/a/to", json!({}));
    assert_done_and_undone(console, &trees, &request, async || {
        assert_identical(&trees.read("/shop/a/to").await, &expected, "move");
        let source = trees.read("/shop/from").await;
        assert!(source.keys().eq(["", "/new", "/new/member"]), "{source:?}");
    })
    .await;

    trees.wait_for_mirror(console).await;
    // Stop a copy after its first transaction. A second run completes it, and a third has nothing
    // to write.
    let request = transfer("copy", "/shop/from", "/copy", json!({}));
    let review = console.review(&request).await;
    console.arm_failpoint("committed", 1);
    let body = review.confirmation();
    console.start_job(&review.digest, &body).await.unwrap();
    console.wait_for_failpoint().await;
    console.stop_job(&review.digest).await.unwrap();
    console.disarm_failpoint();

    assert!(console.wait_for_job(&review.digest).await.failure.is_some());
    let copied = trees.read("/copy").await.len();
    assert!((1..expected.len()).contains(&copied), "{copied}");

    trees.wait_for_mirror(console).await;
    console.perform(&request).await;
    assert_continues(&trees.read("/copy").await, &expected, "second run");

    trees.wait_for_mirror(console).await;
    let problem = console.try_review(&request).await.unwrap_err();
    assert_eq!(problem.code, RefusalCode::SameData);
}

/// The names of the znodes whose data is the secret.
async fn secrets(trees: &TreeClient, root: &str) -> Vec<String> {
    let mut tree = trees.read(root).await;
    assert!(tree.contains_key("/plain"), "{root}: {tree:?}");
    tree.retain(|_, znode| znode.data == ExactZnode::new(SECRET).data);
    tree.into_keys().collect()
}

#[tokio::test]
async fn masked_and_hidden_znodes_are_never_exposed() {
    let rules = "[[policy]]\npath = '/**'\n\
                 allow = { operator = ['create', 'set_data', 'set_acl', 'delete'] }\n\
                 [[policy]]\npath = '/app/unseen/**'\ndeny = { operator = ['view'] }\n\
                 [[policy]]\npath = '/vault/*/unseen/**'\ndeny = { operator = ['view'] }\n\
                 [[mask]]\npath = '/app/masked/**'\nunless = 'admin'\n\
                 [[mask]]\npath = '/vault/**'\nunless = 'admin'\n";
    let fixture = Fixture::start_with_rules(rules).await;
    let [ann, bob] = fixture.console.sign_in_each(["ann", "bob"]).await;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;
    let tree = exact_tree([
        ("", ExactZnode::null()),
        ("/masked", ExactZnode::new(SECRET)),
        ("/plain", ExactZnode::new("plain")),
        ("/unseen", ExactZnode::new(SECRET)),
    ]);
    trees.write("/app", &tree).await;
    trees.wait_for_mirror(&bob).await;

    // An administrator may read the data, but may put it only where it stays masked or hidden.
    let upload = bob.upload(bob.export("test", "/app").await).await;
    for (request, is_covered) in [
        (transfer("copy", "/app", "/open/copy", json!({})), false),
        (import(&upload, "/open/import", json!({})), false),
        (transfer("copy", "/app", "/vault/copy", json!({})), true),
        (import(&upload, "/vault/import", json!({})), true),
    ] {
        let review = bob.review(&request).await;
        assert_eq!(review.has_warning(WarningCode::ZnodesLeftOut), !is_covered);
        bob.run(&review).await;

        let found = secrets(&trees, request["to"].as_str().unwrap()).await;
        let expected: &[&str] = if is_covered {
            &["/masked", "/unseen"]
        } else {
            &[]
        };
        assert_eq!(found, expected, "{request}");
    }

    let foreign = import(&upload, "/open/foreign", json!({}));
    assert!(ann.try_review(&foreign).await.is_err());

    // An operator can neither see nor move the masked and hidden znodes.
    let request = transfer("copy", "/app", "/open/own", json!({}));
    let compare = "/clusters/test/compare?path=/open/own&source=/app";
    let znode = "/clusters/test/compare/znode?path=/open/own&source=/app&znode=/open/own/masked";
    let encoded = json!(Bytes(SECRET.into())).to_string();
    for reply in [
        ann.post("/clusters/test/plans", &request).await,
        ann.get(compare).await,
        ann.get(znode).await,
    ] {
        assert_eq!(reply.status, 200, "{}", reply.text);
        for word in [SECRET, &encoded, "unseen"] {
            assert!(!reply.text.contains(word), "{}", reply.text);
        }
    }

    ann.perform(&request).await;
    let copied = trees.read("/open/own").await;
    assert!(copied.keys().eq(["", "/plain"]), "{copied:?}");

    for source in ["/app", "/app/masked"] {
        let request = transfer("move", source, "/vault/moved", json!({}));
        assert!(ann.try_review(&request).await.is_err(), "{source}");
    }

    // An operator cannot replace or delete the masked and hidden znodes by copying over them
    // either.
    let other = exact_tree([
        ("", ExactZnode::null()),
        ("/masked", ExactZnode::new("guess")),
        ("/plain", ExactZnode::new("new")),
    ]);
    trees.write("/other", &other).await;
    trees.wait_for_mirror(&bob).await;

    let options = json!({"different": "replace", "surplus": "delete"});
    let request = transfer("copy", "/other", "/app", options);
    ann.perform(&request).await;
    assert_eq!(secrets(&trees, "/app").await, ["/masked", "/unseen"]);
}

#[tokio::test]
async fn rules_of_source_and_target_apply_to_move_and_undo() {
    let rules = "[[policy]]\npath = '/from/new/**'\nrequire = { ticket = 'INC-*' }\n\
                 [[policy]]\npath = '/to/data'\nrequire = { approvals = 1 }\n";
    let fixture = Fixture::start_with_rules(rules).await;
    let [ann, bob, eve] = fixture.console.sign_in_each(["ann", "bob", "eve"]).await;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;
    let before = trees.write("/from", &source_tree()).await;
    trees.wait_for_mirror(&bob).await;

    let mut request = transfer("move", "/from", "/to", json!({}));
    let problem = ann.try_review(&request).await.unwrap_err();
    assert_eq!(problem.code, RefusalCode::Forbidden);

    // The first pass is the move. The second pass is its undo, whose request `run_with` has
    // returned. Both need the ticket and the approval.
    for (source, target) in [("/from", "/to"), ("/to", "/from")] {
        let review = bob.review(&request).await;
        let refused = bob.try_run(&review, &review.confirmation()).await;
        assert_eq!(refused.unwrap_err().code, RefusalCode::NoTicket);

        let body = ExecuteRequest {
            ticket: Some("INC-1".to_owned()),
            ..review.confirmation()
        };
        let approval = bob.request_approval(&review.digest, &body).await;
        assert_eq!(trees.read(target).await, ExactTree::new());
        eve.decide(&approval.operation, "approve").await.unwrap();

        request = bob.run_with(&review, &body).await;
        assert_eq!(trees.read(source).await, ExactTree::new());
        assert_identical(&trees.read(target).await, &before, target);
        trees.wait_for_mirror(&bob).await;
    }
}

#[tokio::test]
async fn copy_of_an_applications_secrets_has_a_warning() {
    let fixture = harness::Fixture::start().await;
    let client = fixture.client().await;
    for path in [
        "/kafka/controller_epoch",
        "/kafka/config/users/ann",
        "/kafka/config/topics/orders",
    ] {
        harness::zookeeper::put(&client, path, b"1").await;
    }
    fixture
        .console
        .wait_for_znode("/kafka/config/topics/orders")
        .await;

    for (source, has_warning) in [
        ("/kafka/config/users", true),
        ("/kafka/config/topics", false),
    ] {
        let review = fixture
            .console
            .review(&transfer("copy", source, "/open", json!({})))
            .await;
        assert_eq!(
            review.has_warning(WarningCode::CopiesSecrets),
            has_warning,
            "{source}"
        );
    }
}
