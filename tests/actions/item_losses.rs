//! An import, a copy, a move or an undo that would drop or reorder items is refused, unless the
//! user has chosen exactly that.

use harness::exact_tree::{ALL, ExactZnode, OWNER, TreeClient, anyone, digest_entry, exact_tree};
use harness::operation::{import, transfer, transfer_from_other};
use harness::queue_fixture::item_values;
use harness::two_clusters::TwoClusters;
use harness::zookeeper::{PERSISTENT_SEQUENTIAL, create_sequential, options, put};
use harness::{ApiClient, Fixture};
use serde_json::{Value, json};
use zookeeper_client::Client;
use zooscope_protocol::Action;
use zooscope_protocol::RefusalCode::{self, WouldMerge, WouldReorder};
use zooscope_protocol::action::WarningCode;

use crate::backups::expect;
use crate::moves::{put_all, values};

/// Creates a queue of kazoo with these items, numbered from 0.
async fn fill(client: &Client, queue: &str, items: &[&str]) {
    put(client, queue, b"").await;
    for item in items {
        enqueue(client, queue, item).await;
    }
}

/// Adds an item, and returns its number.
async fn enqueue(client: &Client, queue: &str, item: &str) -> u32 {
    let prefix = format!("{queue}/entry-100-");
    let path = create_sequential(client, &PERSISTENT_SEQUENTIAL, &prefix, item.as_bytes()).await;
    path[prefix.len()..].parse().unwrap()
}

async fn assert_refused(console: &ApiClient, request: &Value, code: RefusalCode, text: &str) {
    let refusal = console.try_review(request).await.unwrap_err();
    assert!(
        refusal.code == code && refusal.detail.contains(text),
        "{request}: {refusal:?}"
    );
}

#[tokio::test]
async fn items_of_the_same_name_are_merged_only_on_request() {
    let clusters = TwoClusters::start(options()).await;
    let (console, client) = (&clusters.console, &clusters.own.client);
    fill(&clusters.other.client, "/equal", &["a", "b", "c"]).await;
    fill(client, "/equal", &["a", "b", "c"]).await;
    fill(client, "/other", &["x", "y", "z"]).await;
    fill(client, "/longer", &["w", "x", "y", "z"]).await;
    fill(client, "/jobs", &["a", "b", "c"]).await;
    let upload = console.upload(console.export("test", "/other").await).await;

    let replace = || json!({"different": "replace"});
    for request in [
        transfer("move", "/equal", "/jobs", json!({})),
        transfer("move", "/equal", "/jobs", replace()),
        transfer("move", "/equal", "/jobs", json!({"allow_reorder": true})),
        transfer_from_other("move", "/equal", "/jobs"),
        transfer("move", "/longer", "/jobs", json!({})),
        transfer("copy", "/longer", "/jobs", json!({})),
    ] {
        assert_refused(console, &request, WouldMerge, "3 items would be lost").await;
    }

    // The items of a known queue are never overwritten.
    for request in [
        transfer("move", "/other", "/jobs", replace()),
        transfer("copy", "/other", "/jobs", replace()),
        import(&upload, "/jobs", replace()),
    ] {
        assert_refused(
            console,
            &request,
            RefusalCode::NotAllowed,
            "belongs to the queue",
        )
        .await;
    }

    // Other numbered znodes may be the items of a queue that the console does not know.
    for (directory, data) in [("/these", "a"), ("/those", "b")] {
        harness::zookeeper::put(client, directory, b"").await;
        let prefix = format!("{directory}/v");
        create_sequential(client, &PERSISTENT_SEQUENTIAL, &prefix, data.as_bytes()).await;
    }
    let overwrite = transfer("copy", "/these", "/those", replace());
    assert_refused(console, &overwrite, WouldMerge, "1 item").await;

    // These lose no item: the first two write nothing, and the third keeps both sides.
    let same = transfer("copy", "/equal", "/jobs", json!({}));
    assert_refused(console, &same, RefusalCode::SameData, "already matches").await;
    let kept = import(&upload, "/jobs", json!({}));
    assert_refused(console, &kept, RefusalCode::SameData, "3 different znodes").await;
    let kept = transfer("move", "/other", "/jobs", json!({}));
    assert_refused(console, &kept, RefusalCode::SameData, "3 different znodes").await;

    // The user has asked for a target that equals the source.
    let mirror = json!({"different": "replace", "surplus": "delete"});
    let review = console
        .review(&transfer("copy", "/these", "/those", mirror))
        .await;
    assert!(!review.has_warning(WarningCode::EqualItemsMerge));

    // A timestamp is no sequence number.
    put_all(client, "", &["/new/v-1735689600=2", "/old/v-1735689600=1"]).await;
    console
        .perform(&transfer("move", "/new", "/old", replace()))
        .await;
    assert_eq!(values(client, "/old").await, ["/v-1735689600=2"]);

    let command = "copy /equal /jobs --move --cluster test --reason test --confirm jobs";
    expect(console, command, 1, "--merge-items").await;
    assert_eq!(values(client, "/equal").await.len(), 3);

    expect(
        console,
        &format!("{command} --merge-items"),
        0,
        "Items are merged",
    )
    .await;
    assert_eq!(values(client, "/equal").await.len(), 0);
    assert_eq!(values(client, "/jobs").await.len(), 3);
}

#[tokio::test]
async fn counter_above_the_limit_refuses_to_reorder_items() {
    let clusters = TwoClusters::start(options()).await;
    let (console, trees) = (&clusters.console, &clusters.own);
    let queue = exact_tree([("", ExactZnode::null().with_counter(101_000))]);
    trees.write("/app/jobs", &queue).await;

    // Without items, there is no order to keep.
    let empty = transfer("copy", "/app", "/new", json!({}));
    assert!(
        console
            .review(&empty)
            .await
            .has_warning(WarningCode::CountersRestart)
    );

    for item in ["a", "b", "c"] {
        enqueue(&trees.client, "/app/jobs", item).await;
    }
    let upload = console.upload(console.export("test", "/app").await).await;
    let reason = "numbered from 3 instead of 101003";
    for request in [
        import(&upload, "/new", json!({})),
        import(
            &upload,
            "/new",
            json!({"different": "replace", "surplus": "delete"}),
        ),
        transfer("copy", "/app", "/new", json!({})),
        transfer("move", "/app", "/new", json!({"merge_items": true})),
    ] {
        assert_refused(console, &request, WouldReorder, reason).await;
    }

    let command =
        "copy /app /app --move --source-cluster test --cluster other --reason test --confirm app";
    expect(console, command, 1, "--allow-reorder").await;
    let output = expect(console, &format!("{command} --allow-reorder"), 0, "Done").await;
    assert_eq!(values(&clusters.other.client, "/app").await.len(), 3);

    // The undo has to create the queue again.
    let (_, job) = output.split_once("undo --job ").unwrap();
    let job = job.split_whitespace().next().unwrap();
    let command = format!("undo --job {job} --cluster other --reason test --yes");
    expect(console, &command, 1, "--allow-reorder").await;
    expect(console, &format!("{command} --allow-reorder"), 0, "Done").await;
    assert_eq!(values(&trees.client, "/app").await.len(), 3);
}

#[tokio::test]
async fn counter_without_permission_refuses_to_reorder_items() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;

    // The console raises a counter by creating and deleting children. DELETE is bit 8.
    let acl = [anyone(ALL - 8), digest_entry(OWNER, ALL)];
    let queue = ExactZnode::null().with_acl(acl).with_counter(10);
    trees.write("/jobs", &exact_tree([("", queue)])).await;
    enqueue(&trees.client, "/jobs", "old").await;

    let copy = transfer("copy", "/jobs", "/new", json!({}));
    assert_refused(console, &copy, WouldReorder, "from 1 instead of 11").await;

    let inheriting = transfer("copy", "/jobs", "/new", json!({"acls": "inherit"}));
    console.perform(&inheriting).await;
    assert_eq!(enqueue(&trees.client, "/new", "new").await, 11);
}

#[tokio::test]
async fn single_items_stay_ahead_of_new_ones() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;
    let client = &trees.client;

    let queue = exact_tree([("", ExactZnode::null().with_counter(500))]);
    trees.write("/jobs", &queue).await;
    for item in ["a", "b", "c"] {
        enqueue(client, "/jobs", item).await;
    }
    let [first, second] = [500, 501].map(|number| format!("/jobs/entry-100-{number:010}"));

    // The file of a selection lacks the counter of the queue.
    let request = console.request("POST", "/clusters/test/export");
    let request = request.headers(console.frontend_headers());
    let response = request
        .json(&json!({"trees": [first, second]}))
        .send()
        .await;
    let file = response.unwrap().bytes().await.unwrap();
    let upload = console.upload(file.to_vec()).await;
    console
        .perform(&import(&upload, "/selected", json!({})))
        .await;
    assert_eq!(enqueue(client, "/selected", "new").await, 502);

    fill(client, "/second", &["x"]).await;
    let target = first.replace("/jobs", "/second");
    console
        .perform(&transfer("copy", &first, &target, json!({})))
        .await;
    assert_eq!(enqueue(client, "/second", "new").await, 501);

    fill(client, "/empty", &[]).await;
    for queue in ["/empty", "/missing"] {
        let target = second.replace("/jobs", queue);
        console
            .perform(&transfer("copy", &second, &target, json!({})))
            .await;
        assert_eq!(enqueue(client, queue, "new").await, 502);
    }

    // The application creates its queue again between a deletion and its undo.
    let deletion = Action::Delete(console.wait_for_target(&second).await);
    let undo = console.perform(&deletion).await;
    client
        .delete("/jobs/entry-100-0000000502", None)
        .await
        .unwrap();
    client.delete(&first, None).await.unwrap();
    client.delete("/jobs", None).await.unwrap();
    fill(client, "/jobs", &["x"]).await;
    trees.wait_for_mirror(console).await;

    console.perform(&undo).await;
    enqueue(client, "/jobs", "new").await;
    assert_eq!(item_values(client, "/jobs").await, ["b", "x", "new"]);
}

#[tokio::test]
async fn undo_of_one_transaction_refuses_to_reorder_items() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;
    let queue = exact_tree([("", ExactZnode::null().with_counter(101_000))]);
    trees.write("/jobs", &queue).await;
    enqueue(&trees.client, "/jobs", "old").await;
    trees.wait_for_mirror(console).await;

    let mut undo = console.run(&console.review_deletion("/jobs").await).await;
    assert_refused(console, &undo, WouldReorder, "from 1 instead of 101001").await;

    undo["allow_reorder"] = true.into();
    console.perform(&undo).await;
    assert_eq!(
        values(&trees.client, "/jobs").await,
        ["/entry-100-0000101000=old"]
    );
}
