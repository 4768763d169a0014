//! Jobs keep each item and its place while producers add items, and when they are interrupted.

use harness::console::CLUSTER;
use harness::exact_tree::{ALL, ExactZnode, OWNER, TreeClient, anyone, digest_entry, exact_tree};
use harness::job::{job_deletion, job_request};
use harness::operation::{Review, import, transfer};
use harness::queue_fixture::{child_names, create_items, item_values, wait_for_depth};
use harness::zookeeper::{
    EPHEMERAL, Options, PERSISTENT, PERSISTENT_SEQUENTIAL, create_sequential, options, put,
};
use harness::{Console, Fixture, TIMEOUT, eventually};
use serde_json::{Value, json};
use zookeeper_client::{Acl, AuthId, Client, Permission};
use zooscope_protocol::RefusalCode;
use zooscope_protocol::action::job::{JobAction, JobState};
use zooscope_protocol::action::{EffectCode, WarningCode};

use crate::job_reviews::set_hard_quota;

/// A job needs two transactions for this many items.
const ITEMS: usize = 1_100;

fn items(label: &str, count: usize) -> Vec<String> {
    Vec::from_iter((0..count).map(|number| format!("{label} {number}")))
}

/// Adds items as kazoo does, and returns the path of the last.
async fn produce(client: &Client, directory: &str, items: &[String]) -> String {
    let prefix = format!("{directory}/entry-100-");

    let mut path = String::new();
    for item in items {
        path = create_sequential(client, &PERSISTENT_SEQUENTIAL, &prefix, item.as_bytes()).await;
    }
    path
}

/// Deletes a subtree in a job, and returns the request for the undo.
async fn delete(console: &Console, path: &str) -> Value {
    let deletion = job_deletion(console.wait_for_target(path).await);
    console.perform(&deletion).await
}

/// Starts a job, and returns when it has reached a failpoint for the nth time.
async fn start_until(console: &Console, review: &Review, point: &str, nth: u32) {
    console.arm_failpoint(point, nth);
    let confirmation = review.confirmation();
    console
        .start_job(&review.digest, &confirmation)
        .await
        .unwrap();
    console.wait_for_failpoint().await;
}

async fn finish(console: &Console, review: &Review) {
    console.disarm_failpoint();
    assert_eq!(console.wait_for_job(&review.digest).await.failure, None);
}

#[tokio::test]
async fn items_added_during_an_undo_go_behind_the_old_ones() {
    let fixture = Fixture::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);
    create_items(&client, "/jobs", "old", ITEMS).await;
    wait_for_depth(console, "/jobs", ITEMS).await;

    // Without a producer, no transaction is added, and the counter is the old one.
    console.perform(&delete(console, "/jobs").await).await;
    let stat = client.check_stat("/jobs").await.unwrap().unwrap();
    assert_eq!(stat.cversion as usize, ITEMS);

    // The producer comes between two batches, and then after the last check of the second batch.
    let mut expected = items("old", ITEMS);
    for (point, nth) in [("concluded", 1), ("read_again", 2)] {
        let undo = console.review(&delete(console, "/jobs").await).await;
        assert!(undo.has_effect(EffectCode::NewItemsGoBehind));

        let new = items(point, 3);
        start_until(console, &undo, point, nth).await;
        produce(&client, "/jobs", &new[..2]).await;
        finish(console, &undo).await;
        produce(&client, "/jobs", &new[2..]).await;

        expected.extend(new);
        assert_eq!(item_values(&client, "/jobs").await, expected, "{point}");
        wait_for_depth(console, "/jobs", expected.len()).await;
    }
}

#[tokio::test]
async fn interrupted_job_blocks_no_producer_and_can_be_finished() {
    let mut fixture = Fixture::start().await;
    let client = fixture.client().await;
    let console = &mut fixture.console;
    create_items(&client, "/jobs", "old", ITEMS).await;
    wait_for_depth(console, "/jobs", ITEMS).await;

    let file = console.export(CLUSTER, "/jobs").await;
    let mut expected = items("old", ITEMS);
    for (kind, target) in [
        ("import", "/imported"),
        ("copy", "/copied"),
        ("move", "/moved"),
        // The undo of a move restores the last items first.
        ("undo", "/jobs"),
    ] {
        let mut request = transfer(kind, "/jobs", target, json!({}));
        if kind == "undo" {
            let moved = transfer("move", "/moved", "/jobs", json!({}));
            console.perform(&moved).await;
            expected = item_values(&client, "/jobs").await;

            let moved = transfer("move", "/jobs", "/away", json!({}));
            request = console.perform(&moved).await;
        }

        let plan = async |console: &Console| match kind {
            "import" => {
                let upload = console.upload(file.clone()).await;
                console.review(&import(&upload, target, json!({}))).await
            }
            _ => console.review(&request).await,
        };
        start_until(console, &plan(console).await, "concluded", 1).await;
        console.crash().await;

        // The first new item has both the name and the data of an old one that is still missing.
        let written = child_names(&client, target).await.len();
        let mut new = items(kind, 3);
        new[0] = format!("old {written}");
        produce(&client, target, &new).await;
        console.wait_until_live(TIMEOUT).await;

        let rest = plan(console).await;
        assert!(
            rest.has_warning(WarningCode::EarlyItemsRenumbered),
            "{kind}"
        );
        console.run(&rest).await;

        let all = [expected.clone(), new].concat();
        assert_eq!(item_values(&client, target).await, all, "{kind}");
    }
}

#[tokio::test]
async fn open_plan_doubles_no_item_that_another_job_has_restored() {
    let fixture = Fixture::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);
    create_items(&client, "/jobs", "old", ITEMS).await;
    wait_for_depth(console, "/jobs", ITEMS).await;

    let upload = console.upload(console.export(CLUSTER, "/jobs").await).await;
    let undo = console.review(&delete(console, "/jobs").await).await;
    console.perform(&import(&upload, "/jobs", json!({}))).await;

    let confirmation = undo.confirmation();
    console
        .start_job(&undo.digest, &confirmation)
        .await
        .unwrap();
    console.wait_for_job_end(&undo.digest, TIMEOUT).await;
    assert_eq!(item_values(&client, "/jobs").await, items("old", ITEMS));
}

#[tokio::test]
async fn child_that_was_created_by_its_name_keeps_it() {
    let fixture = Fixture::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);
    for number in 0..5 {
        put(&client, &format!("/shards/shard-{number:010}"), b"right").await;
    }
    let copy = transfer("copy", "/shards", "/new", json!({}));
    console.perform(&copy).await;

    let shard = "/new/shard-0000000002";
    client.delete(shard, None).await.unwrap();
    client.create(shard, b"wrong", &PERSISTENT).await.unwrap();

    let options = json!({"different": "replace"});
    if let Ok(review) = console
        .try_review(&transfer("copy", "/shards", "/new", options))
        .await
    {
        assert!(!review.has_warning(WarningCode::EarlyItemsRenumbered));
        console.run(&review).await;
    }
    assert_eq!(child_names(&client, "/new").await.len(), 5);
}

#[tokio::test]
async fn item_that_an_operator_has_added_goes_behind_the_old_ones() {
    let fixture = Fixture::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);
    create_items(&client, "/jobs", "old", 5).await;
    wait_for_depth(console, "/jobs", 5).await;
    let undo = delete(console, "/jobs").await;

    create_items(&client, "/jobs", "new", 2).await;
    wait_for_depth(console, "/jobs", 2).await;
    let addition = json!({"type": "put", "queue": "/jobs", "data": "bmV3IDI="});
    console.perform(&addition).await;

    console.perform(&undo).await;
    let expected = [items("old", 5), items("new", 3)].concat();
    assert_eq!(item_values(&client, "/jobs").await, expected);
}

#[tokio::test]
async fn undo_fails_if_an_early_item_cannot_make_way() {
    let fixture = Fixture::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);
    create_items(&client, "/jobs", "old", 5).await;
    client
        .delete("/jobs/entry-100-0000000000", None)
        .await
        .unwrap();
    wait_for_depth(console, "/jobs", 4).await;
    let undo = delete(console, "/jobs").await;

    // The console can read this item, but cannot copy its ACL.
    create_items(&client, "/jobs", "new", 1).await;
    let owner = AuthId::new("digest", "owner:c2VjcmV0");
    let acl = [
        Acl::new(Permission::READ, AuthId::anyone()),
        Acl::new(Permission::ALL, owner),
    ];
    client
        .set_acl("/jobs/entry-100-0000000000", &acl, None)
        .await
        .unwrap();

    let undo = console.review(&undo).await;
    let confirmation = undo.confirmation();
    console
        .start_job(&undo.digest, &confirmation)
        .await
        .unwrap();
    assert!(console.wait_for_job(&undo.digest).await.failure.is_some());
    assert_eq!(child_names(&client, "/jobs").await.len(), 5);
}

#[tokio::test]
async fn import_of_a_later_export_doubles_no_item() {
    let fixture = Fixture::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);
    create_items(&client, "/jobs", "old", 3).await;
    let copy = transfer("copy", "/jobs", "/new", json!({}));
    console.perform(&copy).await;

    produce(&client, "/new", &items("new", 2)).await;
    let upload = console.upload(console.export(CLUSTER, "/new").await).await;
    let request = import(&upload, "/new", json!({}));
    let refusal = console.try_review(&request).await.unwrap_err();
    assert_eq!(refusal.code, RefusalCode::SameData);
}

#[tokio::test]
async fn deleted_items_come_back_in_their_order() {
    const COUNT: usize = 120;

    let fixture = Fixture::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);
    create_items(&client, "/jobs", "old", COUNT).await;
    wait_for_depth(console, "/jobs", COUNT).await;
    let deletion = job_request(JobAction::Delete {}, "/jobs", None);
    let undo = console.review(&console.perform(&deletion).await).await;

    // A running consumer would take the items of the first batch first.
    start_until(console, &undo, "concluded", 1).await;
    assert_eq!(item_values(&client, "/jobs").await, items("old", 50));
    finish(console, &undo).await;
}

#[tokio::test]
async fn counter_stays_above_the_items_of_all_priorities() {
    let fixture = Fixture::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);

    // The first batch has the newest item, because it sorts first.
    create_items(&client, "/jobs", "old", ITEMS).await;
    create_sequential(&client, &PERSISTENT_SEQUENTIAL, "/jobs/entry-001-", b"").await;
    wait_for_depth(console, "/jobs", ITEMS + 1).await;
    let before = child_names(&client, "/jobs").await.len();

    let undo = console.review(&delete(console, "/jobs").await).await;
    start_until(console, &undo, "concluded", 3).await;
    assert!(!child_names(&client, "/jobs").await.is_empty());
    let added = produce(&client, "/jobs", &items("new", 1)).await;
    finish(console, &undo).await;

    assert!(added > format!("/jobs/entry-100-{ITEMS:010}"), "{added}");
    assert_eq!(child_names(&client, "/jobs").await.len(), before + 1);
}

#[tokio::test]
async fn undo_waits_for_the_consumer_of_an_early_item() {
    let fixture = Fixture::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);
    let entries = "/jobs/entries";
    client.mkdir("/jobs/taken", &PERSISTENT).await.unwrap();
    create_items(&client, entries, "old", 3).await;
    wait_for_depth(console, "/jobs", 3).await;
    let undo = delete(console, entries).await;

    // The application creates its queue again, and a consumer claims the first new item.
    create_items(&client, entries, "new", 2).await;
    let [item, claim] = [entries, "/jobs/taken"].map(|it| format!("{it}/entry-100-0000000000"));
    client.create(&claim, b"", &EPHEMERAL).await.unwrap();

    let undo = console.review(&undo).await;
    assert!(undo.has_warning(WarningCode::EarlyItemsRenumbered));
    let confirmation = undo.confirmation();
    console
        .start_job(&undo.digest, &confirmation)
        .await
        .unwrap();

    eventually("the free item has made way", TIMEOUT, async || {
        let second = format!("{entries}/entry-100-0000000001");
        let stat = client.check_stat(&second).await.unwrap();
        stat.map_or(Ok(()), Err)
    })
    .await;
    assert_eq!(client.get_data(&item).await.unwrap().0, b"new 0");
    for path in [item, claim] {
        client.delete(&path, None).await.unwrap();
    }

    finish(console, &undo).await;
    let expected = ["old 0", "old 1", "old 2", "new 1"];
    assert_eq!(item_values(&client, entries).await, expected);
}

#[tokio::test]
async fn copy_without_delete_permission_asks_to_stop_producers() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;

    // DELETE is bit 8.
    let queue = ExactZnode::null().with_acl([anyone(ALL - 8), digest_entry(OWNER, ALL)]);
    trees.write("/jobs", &exact_tree([("", queue)])).await;
    create_items(&trees.client, "/jobs", "old", ITEMS).await;

    let inheriting = transfer("copy", "/jobs", "/new", json!({"acls": "inherit"}));
    let review = console.review(&inheriting).await;
    assert!(!review.has_warning(WarningCode::ProducersMustStop));

    let copy = transfer("copy", "/jobs", "/new", json!({}));
    let review = console.review(&copy).await;
    assert!(review.has_warning(WarningCode::ProducersMustStop));
    console.run(&review).await;
    assert_eq!(
        item_values(&trees.client, "/new").await,
        items("old", ITEMS)
    );
}

#[tokio::test]
async fn batch_is_repeated_after_a_lost_connection() {
    const COUNT: usize = 120;

    let (fixture, proxy) = Fixture::start_behind_proxy("").await;
    let (console, client) = (&fixture.console, fixture.client().await);
    create_items(&client, "/jobs", "old", COUNT).await;
    wait_for_depth(console, "/jobs", COUNT).await;
    let dead_letter = job_request(JobAction::DeadLetter {}, "/jobs", None);
    console.perform(&dead_letter).await;
    wait_for_depth(console, "/jobs-dead-letter", COUNT).await;

    let replay = job_request(JobAction::Replay {}, "/jobs-dead-letter", None);
    let copy = transfer("copy", "/jobs", "/new", json!({}));
    for (request, nth, target) in [(json!(replay), 2, "/jobs"), (copy, 1, "/new")] {
        let review = console.review(&request).await;
        start_until(console, &review, "read_again", nth).await;
        proxy.reset();
        finish(console, &review).await;

        assert_eq!(item_values(&client, target).await, items("old", COUNT));
    }
}

#[tokio::test]
async fn requeue_stops_at_the_first_item_above_a_quota() {
    let java = vec!["-Dzookeeper.enforceQuota=true".to_owned()];
    let fixture = Fixture::start_with(Options { java, ..options() }, "").await;
    let (console, client) = (&fixture.console, fixture.client().await);
    create_items(&client, "/jobs", "old", 3).await;
    wait_for_depth(console, "/jobs", 3).await;
    let dead_letter = job_request(JobAction::DeadLetter {}, "/jobs", None);
    console.perform(&dead_letter).await;
    wait_for_depth(console, "/jobs-dead-letter", 3).await;

    // The queue is full during the first transaction, and has room right after it.
    create_items(&client, "/jobs", "new", 1).await;
    set_hard_quota(&client, "/jobs", 2).await;
    let replay = job_request(JobAction::Replay {}, "/jobs-dead-letter", None);
    let review = console.review(&replay).await;
    start_until(console, &review, "concluded", 1).await;
    let item = "/jobs/entry-100-0000000003";
    client.delete(item, None).await.unwrap();
    console.disarm_failpoint();

    let ended = console.wait_for_job_end(&review.digest, TIMEOUT).await;
    assert_eq!((ended.state, ended.done), (JobState::Broken, 0));
}
