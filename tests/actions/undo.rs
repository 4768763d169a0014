//! Tests that a plan promises an undo only if one is possible, and that the undo restores the
//! earlier state.

use harness::exact_tree::{
    ALL, ExactTree, ExactZnode, OWNER, TreeClient, anyone, assert_continues, assert_identical,
    digest_entry, exact_tree,
};
use harness::job::job_deletion;
use harness::operation::{import, transfer, znode_lines};
use harness::zookeeper::{options, put, wait_for_children};
use harness::{ApiClient, Fixture, TIMEOUT, eventually};
use serde_json::{Value, json};
use zookeeper_client::{Acls, CreateMode};
use zooscope_protocol::action::{EffectCode, SetAcl, SetData, WarningCode};
use zooscope_protocol::api::ExecuteRequest;
use zooscope_protocol::{Action, Bytes, RefusalCode};

const CREATE: u32 = 4;
const DELETE: u32 = 8;
const ADMIN: u32 = 16;

/// Performs an action or an undo, and waits for the mirror. Returns the request for its undo.
async fn perform(console: &ApiClient, trees: &TreeClient, request: Value) -> Value {
    let undo = console.perform(&request).await;
    trees.wait_for_mirror(console).await;
    undo
}

async fn deletion(console: &ApiClient, path: &str) -> Value {
    json!(Action::DeleteTree(console.wait_for_target(path).await))
}

fn directory(children: impl Iterator<Item = (String, ExactZnode)>) -> ExactTree {
    let top = (String::new(), ExactZnode::null());
    children.chain([top]).collect()
}

#[tokio::test]
async fn plan_without_enough_rights_promises_no_undo() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;
    let settings = "s".repeat(5_000);

    // Without ADMIN, ZooKeeper hides the hash of the owner's password.
    for (root, permissions) in [("/no-admin", ALL - ADMIN), ("/no-create", ALL - CREATE)] {
        let acl = [anyone(permissions), digest_entry(OWNER, ALL)];
        let tree = exact_tree([
            ("", ExactZnode::null()),
            ("/inner", ExactZnode::null().with_acl(acl)),
            ("/inner/settings", ExactZnode::new(settings.as_str())),
        ]);
        trees.write(root, &tree).await;
        trees.wait_for_mirror(console).await;

        let review = console.review_deletion(root).await;
        assert!(!review.promises_undo(), "{root}");

        // An administrator can still download all of the data.
        let undo = console.run(&review).await;
        let audit_id = undo["audit_id"].as_str().unwrap();
        let url = format!("/clusters/test/saved?audit_id={audit_id}&allow_incomplete=true");
        let lines = znode_lines(&console.download(&url).await);
        assert_eq!(lines.len(), tree.len(), "{root}");
        assert!(lines[2].contains(&settings), "{root}");
    }
}

#[tokio::test]
async fn plans_count_bytes_of_data_paths_and_acls() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;

    // Each tree has about 1 MB: the first in its ACLs, the second in its names, and the third in
    // its data. The format widths pad the user names to 300 characters, and the znode names to
    // 3,800.
    let users = (0..7).map(|user| digest_entry(&format!("{user:0300}:x"), ALL));
    let acl: Vec<_> = users.chain([anyone(ALL)]).collect();
    let with_acl = |number| (format!("/{number}"), ExactZnode::null().with_acl(&*acl));
    let with_long_name = |number| (format!("/{number:03800}"), ExactZnode::null());
    let large = ExactZnode::new(vec![b'x'; 1_046_000]);

    for (root, tree) in [
        ("/acls", directory((0..480).map(with_acl))),
        ("/names", directory((0..290).map(with_long_name))),
        ("/data", exact_tree([("", large)])),
    ] {
        let before = trees.write(root, &tree).await;
        trees.wait_for_mirror(console).await;
        let review = console.review_deletion(root).await;
        assert!(review.promises_undo(), "{root}");

        let undo = console.run(&review).await;
        assert_eq!(trees.read(root).await, ExactTree::new());
        trees.wait_for_mirror(console).await;
        console.perform(&undo).await;
        assert_identical(&trees.read(root).await, &before, root);
    }
}

#[tokio::test]
async fn undos_keep_null_data_and_work_in_any_sequence() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;
    let tree = exact_tree([
        ("", ExactZnode::null()),
        ("/empty", ExactZnode::new("")),
        ("/null", ExactZnode::null()),
    ]);
    let before = trees.write("/u", &tree).await;
    trees.wait_for_mirror(console).await;

    let lines = znode_lines(&console.export("test", "/u").await);
    let is_null = |line: &String| serde_json::from_str::<Value>(line).unwrap()["null"] == true;
    assert!(lines.iter().map(is_null).eq([true, false, true]));

    // After a change of the ACL is undone, the znode has the same czxid and data version as before.
    let target = console.wait_for_target("/u").await;
    let set_acl = Action::SetAcl(SetAcl {
        target: target.clone(),
        acl_version: 0,
        acl: vec![anyone(ALL), digest_entry(OWNER, ALL)],
    });
    let undo = perform(console, &trees, json!(set_acl)).await;
    perform(console, &trees, undo).await;

    let data = Bytes(b"new".to_vec());
    let edit = json!(Action::SetData(SetData { target, data }));
    // After the edit, delete the znode. The undo of the edit must still work once the deletion is
    // undone, although the znode was created anew.
    let undo_edit = perform(console, &trees, edit).await;
    let undo_deletion = perform(console, &trees, deletion(console, "/u").await).await;
    perform(console, &trees, undo_deletion.clone()).await;
    perform(console, &trees, undo_edit).await;
    assert_identical(&trees.read("/u").await, &before, "in reverse order");

    let entries = console.audit().await.items;
    let undone = undo_deletion["audit_id"].as_str();
    assert!(
        entries
            .iter()
            .any(|entry| entry.undoes.as_deref() == undone)
    );
    assert!(console.try_review(&undo_deletion).await.is_err());

    // One transaction creates both `/v` and `/v/a`, so they have the same czxid. Each of them must
    // still be deleted and restored correctly.
    perform(console, &trees, json!({"type": "create", "path": "/v/a"})).await;
    let before = trees.read("/v").await;
    for path in ["/v/a", "/v"] {
        let undo = perform(console, &trees, deletion(console, path).await).await;
        perform(console, &trees, undo).await;
        assert_continues(&trees.read("/v").await, &before, path);
    }
}

#[tokio::test]
async fn restored_queue_puts_new_items_after_old_ones() {
    let rules = "[[policy]]\npath = '/app/queue/**'\nrequire = { ticket = 'INC-*' }\n";
    let fixture = Fixture::start_with(options(), rules).await;
    let console = &fixture.console;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;
    let kazoo = &trees.kazoo;
    kazoo
        .create("trees", "queue", "Queue", "/app/queue", json!({}))
        .await;

    for number in 0..5 {
        kazoo.put("queue", &number.to_string()).await;
    }
    for number in 0..2 {
        assert_eq!(kazoo.take("queue").await, number.to_string());
    }

    let container = CreateMode::Container.with_acls(Acls::anyone_all());
    let client = fixture.client().await;
    client.create("/app/box", b"", &container).await.unwrap();
    trees.wait_for_mirror(console).await;

    // The rule covers only a part of the job, and applies to the undo too.
    let mut request = json!(job_deletion(console.wait_for_target("/app").await));
    // The first pass deletes `/app`, and the second pass is the undo. `children` is the number of
    // children that `/app` has afterwards, or `None` if it is gone.
    for children in [None, Some(2)] {
        let review = console.review(&request).await;
        assert!(
            review.has_effect(EffectCode::RestoredAsPersistent),
            "{review:?}"
        );
        let refused = console.try_run(&review, &review.confirmation()).await;
        assert_eq!(refused.unwrap_err().code, RefusalCode::NoTicket);

        let body = ExecuteRequest {
            ticket: Some("INC-1".to_owned()),
            ..review.confirmation()
        };
        request = console.run_with(&review, &body).await;
        trees.wait_for_mirror(console).await;

        let stat = client.check_stat("/app").await.unwrap();
        assert_eq!(stat.map(|stat| stat.num_children), children);
    }

    for number in 5..8 {
        kazoo.put("queue", &number.to_string()).await;
    }

    let names = wait_for_children(&client, "/app/queue", 6).await;
    assert_eq!(names[3], "entry-100-0000000005");
    for number in 2..8 {
        assert_eq!(kazoo.take("queue").await, number.to_string());
    }
}

#[tokio::test]
async fn undo_works_around_later_changes_of_clients() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;
    let client = &trees.client;

    let tree = exact_tree([
        ("", ExactZnode::null()),
        ("/a", ExactZnode::new("a")),
        ("/b", ExactZnode::new("b")),
    ]);
    trees.write("/from", &tree).await;
    trees.wait_for_mirror(console).await;

    // After the move, a client creates a new `/from/a`. The undo cannot move the old znode back, so
    // it must keep `/to/a`, which is the only copy of that data.
    let moved = transfer("move", "/from", "/to", json!({}));
    let undo = perform(console, &trees, moved).await;
    put(client, "/from/a", b"other").await;
    trees.wait_for_mirror(console).await;

    perform(console, &trees, undo).await;
    let data = async |path| client.get_data(path).await.map(|(data, _)| data).ok();
    assert_eq!(data("/to/a").await.unwrap(), b"a");
    assert_eq!(data("/from/a").await.unwrap(), b"other");
    assert_eq!(data("/from/b").await.unwrap(), b"b");
    assert_eq!(data("/to/b").await, None);

    // The parent disappears before the undo, as it does when ZooKeeper removes an empty container.
    let undo = perform(console, &trees, deletion(console, "/to/a").await).await;
    client.delete("/to", None).await.unwrap();
    trees.wait_for_mirror(console).await;

    perform(console, &trees, undo).await;
    assert_eq!(data("/to/a").await.unwrap(), b"a");

    // The undo of a copy keeps a copied directory that has got a new child since.
    let copied = transfer("copy", "/from", "/copy", json!({}));
    let undo = perform(console, &trees, copied).await;
    put(client, "/copy/new", b"").await;
    trees.wait_for_mirror(console).await;

    perform(console, &trees, undo).await;
    assert_eq!(client.list_children("/copy").await.unwrap(), ["new"]);
}

#[tokio::test]
async fn moves_and_copies_name_what_they_cannot_keep() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;
    let client = &trees.client;
    let move_to = |from, to| transfer("move", from, to, json!({}));

    let queue = exact_tree([
        ("", ExactZnode::null()),
        ("/job-0000000000", ExactZnode::new("a")),
    ]);
    let fixed = ExactZnode::null().with_acl([anyone(ALL - DELETE)]);
    trees.write("/one", &queue).await;
    trees
        .write(
            "/fixed",
            &exact_tree([("", fixed), ("/a", ExactZnode::null())]),
        )
        .await;
    trees.wait_for_mirror(console).await;

    let refused = console.try_review(&move_to("/fixed/a", "/a")).await;
    assert_eq!(refused.unwrap_err().code, RefusalCode::NoAuth);

    // A consumer takes the moved item.
    let undo = perform(console, &trees, move_to("/one", "/three")).await;
    client.delete("/three/job-0000000000", None).await.unwrap();
    trees.wait_for_mirror(console).await;
    assert!(
        console
            .review(&undo)
            .await
            .has_warning(WarningCode::CopiesGone)
    );

    // The mirror contains only the first 256 levels of the tree.
    let deepest = "/d".repeat(260);
    put(client, &deepest, b"deep").await;
    let copy = transfer("copy", "/d", "/e", json!({}));
    eventually("the copy is refused", TIMEOUT, async || {
        let code = console
            .try_review(&copy)
            .await
            .err()
            .map(|problem| problem.code);
        (code == Some(RefusalCode::NotAllowed))
            .then_some(())
            .ok_or(code)
    })
    .await;

    let undo = console.perform(&deletion(console, "/d").await).await;
    assert_eq!(client.check_stat("/d").await, Ok(None));
    console.perform(&undo).await;
    assert_eq!(client.get_data(&deepest).await.unwrap().0, b"deep");
}

#[tokio::test]
async fn undo_that_deletes_obeys_the_rules_for_delete() {
    let config = "[limits]\nactions_per_minute = 100\n\
                  [[policy]]\npath = '/denied/*/child'\ndeny = { admin = ['delete'] }\n\
                  [[policy]]\npath = '/two/*/child'\nactions = ['delete']\nrequire = { approvals = 1 }\n";
    let fixture = Fixture::start_with_rules(config).await;
    let client = fixture.client().await;
    let [bob, eve] = fixture.console.sign_in_each(["bob", "eve"]).await;

    for top in ["/denied", "/two", "/free"] {
        let at = |name: &str| format!("{top}/{name}");
        put(&client, top, b"").await;
        put(&client, "/from/child", b"").await;
        let upload = bob.upload(bob.export("test", "/from").await).await;

        // Each of these requests creates a znode named `child`, which its undo has to delete.
        for request in [
            json!({"type": "create", "path": at("new/child"), "data": ""}),
            import(&upload, &at("import"), json!({})),
            transfer("copy", "/from", &at("copy"), json!({})),
            transfer("move", "/from", &at("move"), json!({})),
        ] {
            let review = bob.review(&request).await;
            let is_promised = review.has_effect(EffectCode::CanBeRestored);
            assert_eq!(is_promised, top != "/denied", "{request}");

            let undo = bob.try_review(&bob.run(&review).await).await;
            if !is_promised {
                assert_eq!(undo.unwrap_err().code, RefusalCode::Forbidden, "{request}");
                continue;
            }

            let undo = undo.unwrap();
            let body = undo.confirmation();
            if top == "/two" {
                let pending = bob.request_approval(&undo.digest, &body).await;
                eve.decide(&pending.operation, "approve").await.unwrap();
            }
            bob.run_with(&undo, &body).await;
        }
        wait_for_children(&client, top, if top == "/denied" { 4 } else { 0 }).await;
    }

    // The undo of an edit deletes nothing.
    let target = bob.wait_for_target("/denied/new/child").await;
    let data = Bytes(b"edited".to_vec());
    let undo = bob
        .perform(&Action::SetData(SetData { target, data }))
        .await;
    bob.perform(&undo).await;
}
