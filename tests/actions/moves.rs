//! Tests that a copy or a move does not rely on its plan alone. While it runs, it checks its
//! sources, the ensemble, and that each znode has a copy before it is deleted.

use harness::console::CLUSTER;
use harness::operation::{Review, assert_copies_see_writes, transfer, transfer_from_other};
use harness::two_clusters::{TwoClusters, wait_until_all_live};
use harness::wait::env_count;
use harness::zookeeper::{self, PERSISTENT, options, put, walk};
use harness::{ApiClient, Console, Fixture, TIMEOUT};
use serde_json::{Value, json};
use zookeeper_client::{Acls, Client};
use zooscope_protocol::RefusalCode;
use zooscope_protocol::action::WarningCode;
use zooscope_protocol::action::job::{JobOutcome, JobProgress};

/// Lists each znode below `top` that has data, as `NAME=DATA`.
pub(crate) async fn values(client: &Client, top: &str) -> Vec<String> {
    let znodes = walk(client, top).await.into_iter();
    let with_data = znodes.filter(|(_, znode)| !znode.data.is_empty());

    with_data
        .map(|(path, znode)| format!("{}={}", &path[top.len()..], znode.data.escape_ascii()))
        .collect()
}

/// Writes znodes below `top`. Each is given as `NAME=DATA`, as [`values`] lists them.
pub(crate) async fn put_all(client: &Client, top: &str, values: &[&str]) {
    for value in values {
        let (name, data) = value.split_once('=').unwrap();
        put(client, &format!("{top}{name}"), data.as_bytes()).await;
    }
}

pub(crate) async fn start(console: &ApiClient, review: &Review) {
    let body = review.confirmation();
    console.start_job(&review.digest, &body).await.unwrap();
}

/// Runs a job that may skip znodes.
async fn finish(console: &ApiClient, review: &Review) -> JobProgress {
    start(console, review).await;
    console.wait_for_job_end(&review.digest, TIMEOUT).await
}

/// Returns the reason why the first unfinished change of `path` was not made.
fn reason(progress: &JobProgress, path: &str) -> String {
    let mut results = progress.results.iter();
    let skipped =
        results.find(|result| result.path.as_str() == path && result.outcome != JobOutcome::Done);

    let detail = skipped.and_then(|result| result.detail.as_ref());
    detail
        .unwrap_or_else(|| panic!("{path}: {progress:?}"))
        .to_string()
}

async fn refusal(console: &ApiClient, cluster: &str, request: &Value) -> String {
    let reply = console
        .post(&format!("/clusters/{cluster}/plans"), request)
        .await;
    assert_ne!(reply.status, 200, "{request}");
    reply.text
}

#[tokio::test]
async fn copy_sees_every_confirmed_write() {
    let fixture = Fixture::start().await;
    let rounds = env_count("ZOOSCOPE_COPIES", 15);
    assert_copies_see_writes(&fixture.console, &fixture.client().await, rounds).await;
}

#[tokio::test]
async fn changed_and_consumed_sources_are_skipped() {
    let clusters = TwoClusters::start(options()).await;
    let console = &clusters.console;

    // Case `a` moves within a cluster, `b` moves from the other cluster, and `c` copies. In each
    // case, clients change the source between the review and the job.
    for (name, kind, source) in [
        ("a", "move", &clusters.own),
        ("b", "move", &clusters.other),
        ("c", "copy", &clusters.own),
    ] {
        let (from, to) = (format!("/from-{name}"), format!("/to-{name}"));
        put_all(
            &source.client,
            &from,
            &["/edited=old", "/deleted=old", "/same=old", "/secured=old"],
        )
        .await;
        source
            .kazoo
            .create_client(name, "Queue", &format!("{from}/queue"), json!({}))
            .await;
        for item in ["0", "1", "2"] {
            source.kazoo.put(name, item).await;
        }

        let request = match name {
            "b" => transfer_from_other(kind, &from, &to),
            _ => transfer(kind, &from, &to, json!({})),
        };
        let review = console.review(&request).await;
        assert_eq!(
            review.has_warning(WarningCode::MovesRecipes),
            kind == "move"
        );
        assert_eq!(
            review.has_warning(WarningCode::MoveBetweenClusters),
            name == "b"
        );

        assert_eq!(source.kazoo.take(name).await, "0");
        put_all(&source.client, &from, &["/edited=new"]).await;
        source
            .client
            .delete(&format!("{from}/deleted"), None)
            .await
            .unwrap();
        let secured = format!("{from}/secured");
        source
            .client
            .set_acl(&secured, &Acls::anyone_read(), None)
            .await
            .unwrap();

        let progress = finish(console, &review).await;
        let items = [
            "/queue/entry-100-0000000001=1",
            "/queue/entry-100-0000000002=2",
        ];
        assert_eq!(
            values(&clusters.own.client, &to).await,
            [items[0], items[1], "/same=old"],
            "{request}"
        );
        assert!(
            reason(&progress, &format!("{to}/edited"))
                .contains("has changed since the job was planned")
        );
        assert!(reason(&progress, &format!("{to}/deleted")).contains("no longer exists"));

        // Repeating the same request completes the move.
        console.perform(&request).await;
        let arrived = values(&clusters.own.client, &to).await;
        assert_eq!(
            arrived,
            [
                "/edited=new",
                items[0],
                items[1],
                "/same=old",
                "/secured=old"
            ]
        );
        assert_eq!(walk(&source.client, &from).await.is_empty(), kind == "move");
    }

    let plain = transfer("move", "/to-a/same", "/plain", json!({}));
    assert_eq!(console.review(&plain).await.warnings, []);
}

#[tokio::test]
async fn move_warns_about_clients_and_leaves_claimed_item() {
    let fixture = Fixture::start().await;
    let (client, kazoo) = (fixture.client().await, fixture.kazoo().await);
    kazoo.hold_lock("holder", "/from/lock").await;
    kazoo
        .create_client("queue", "LockingQueue", "/from/queue", json!({}))
        .await;
    for item in ["0", "1"] {
        kazoo.put("queue", item).await;
    }

    let review = fixture
        .console
        .review(&transfer("move", "/from", "/to", json!({})))
        .await;
    let warnings = json!(review.warnings).to_string();
    assert!(
        warnings.contains("Clients are using") && warnings.contains("/from/lock"),
        "{warnings}"
    );

    assert_eq!(kazoo.take("queue").await, "0");
    let progress = finish(&fixture.console, &review).await;
    // The name lacks the last digit of its sequence number. Item 0 is claimed, and item 1 is free.
    let item = "/queue/entries/entry-100-000000000";
    assert!(reason(&progress, &format!("/from{item}0")).contains("consumer"));
    assert_eq!(values(&client, "/to").await, [format!("{item}1=1")]);

    assert!(
        kazoo.finish("queue").await,
        "the consumer still has its item"
    );
    assert_eq!(client.list_children("/from/lock").await.unwrap().len(), 1);
}

#[tokio::test]
async fn move_between_clusters_reports_what_clients_did() {
    let clusters = TwoClusters::start(options()).await;
    let (console, source, target) = (
        &clusters.console,
        &clusters.other.client,
        &clusters.own.client,
    );
    put_all(
        source,
        "/app",
        &["/consumed=1", "/edited=2", "/moved=3", "/unwanted=4"],
    )
    .await;

    // Source and target may have the same path if they are in different ensembles.
    let review = console
        .review(&transfer_from_other("move", "/app", "/app"))
        .await;
    // Pause the job after it has created the copies, and before it deletes the sources.
    console.arm_failpoint("committed", 1);
    start(console, &review).await;
    console.wait_for_failpoint().await;

    source.delete("/app/consumed", None).await.unwrap();
    put_all(source, "/app", &["/edited=new"]).await;
    target.delete("/app/unwanted", None).await.unwrap();
    console.disarm_failpoint();

    let progress = console.wait_for_job_end(&review.digest, TIMEOUT).await;
    assert_eq!(values(source, "/app").await, ["/edited=new", "/unwanted=4"]);
    assert_eq!(
        values(target, "/app").await,
        ["/consumed=1", "/edited=2", "/moved=3"]
    );
    for path in ["/app/consumed", "/app/edited"] {
        assert!(
            reason(&progress, path).contains("was already copied"),
            "{progress:?}"
        );
    }
    assert!(reason(&progress, "/app/unwanted").contains("its copy was changed or deleted"));

    // A move that only deletes its source is listed in the cluster of its target, and is undone
    // there.
    put_all(source, "/twice", &["/a=1"]).await;
    console
        .perform(&transfer_from_other("copy", "/twice", "/twice"))
        .await;
    let undo = console
        .perform(&transfer_from_other("move", "/twice", "/twice"))
        .await;
    assert!(walk(source, "/twice").await.is_empty());

    console.perform(&undo).await;
    assert_eq!(values(source, "/twice").await, ["/a=1"]);
}

#[tokio::test]
async fn deletion_checks_its_copy_in_the_transaction() {
    let fixture = Fixture::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);

    // The sides differ only in an ACL, so the move writes no data.
    for top in ["/from", "/to"] {
        put_all(&client, top, &["/acl=1", "/late=2", "/same=3"]).await;
    }
    client
        .set_acl("/from/acl", &Acls::anyone_read(), None)
        .await
        .unwrap();
    let review = console
        .review(&transfer(
            "move",
            "/from",
            "/to",
            json!({"different": "replace"}),
        ))
        .await;
    put_all(&client, "/to", &["/acl=edited"]).await;

    // Pause the job in its second transaction, after it has read the copies of the znodes that it
    // will delete.
    console.arm_failpoint("read_again", 2);
    start(console, &review).await;
    console.wait_for_failpoint().await;
    put_all(&client, "/to", &["/late=edited"]).await;
    console.disarm_failpoint();

    let progress = console.wait_for_job_end(&review.digest, TIMEOUT).await;
    assert_eq!(values(&client, "/from").await, ["/acl=1", "/late=2"]);
    assert!(reason(&progress, "/from/late").contains("its copy was changed"));

    let surplus = transfer("move", "/from", "/to", json!({"surplus": "delete"}));
    assert!(
        refusal(console, CLUSTER, &surplus)
            .await
            .contains("cannot delete surplus")
    );
}

#[tokio::test]
async fn second_name_of_an_ensemble_is_recognized() {
    let server = zookeeper::start(options()).await;
    let client = zookeeper::client(&server.connect()).await;
    put_all(&client, "/jail", &["/config=old", "/v2/config=new"]).await;
    put_all(
        &client,
        "/r",
        &["/app=1", "/zookeeper=zk1:2181", "/zookeeper/child=2"],
    )
    .await;

    // The console knows one ensemble under two names: `test` has the chroot `/jail`, and `whole`
    // has none.
    let names = [
        format!("{CLUSTER}={}/jail", server.connect()),
        format!("whole={}", server.connect()),
    ];
    let console = Console::start_with(&[&names[0], &names[1]], &[]).await;
    wait_until_all_live(&console, TIMEOUT).await;

    let from_whole = |kind, from, to| json!({"type": kind, "from": {"cluster": "whole", "path": from}, "to": to});
    for request in [
        from_whole("move", "/jail/v2", "/"),
        from_whole("copy", "/jail", "/v2/old"),
    ] {
        assert!(
            refusal(&console, CLUSTER, &request)
                .await
                .contains("overlap")
        );
    }

    // A name that is reserved in the target stays at the source.
    let review = console.review(&from_whole("move", "/r", "/")).await;
    let excluded: Vec<_> = review
        .excluded
        .iter()
        .map(|znode| znode.path.as_str())
        .collect();
    assert!(
        excluded.ends_with(&["/zookeeper", "/zookeeper/child"]),
        "{excluded:?}"
    );
    console.run(&review).await;
    assert_eq!(
        values(&client, "/r").await,
        ["/zookeeper=zk1:2181", "/zookeeper/child=2"]
    );

    // While a job runs, no other job may start on its znodes, even through the other cluster name
    // of the same ensemble.
    put_all(&client, "/jail", &["/a/x=1", "/b/x=1", "/c/x=1"]).await;
    let running = console
        .review(&transfer("move", "/a", "/b", json!({})))
        .await;
    let back = console
        .review(&transfer("move", "/b", "/a", json!({})))
        .await;
    let back_by_other_name = console.review(&from_whole("move", "/jail/b", "/d")).await;
    let elsewhere = console.review(&from_whole("copy", "/jail/c", "/e")).await;

    console.arm_failpoint("read_again", 1);
    start(&console, &running).await;
    console.wait_for_failpoint().await;
    for review in [&back, &back_by_other_name] {
        let started = console
            .start_job(&review.digest, &review.confirmation())
            .await;
        assert_eq!(started.unwrap_err().code, RefusalCode::Overlaps);
    }
    console.run(&elsewhere).await;
    console.disarm_failpoint();

    // Once the first job has ended, the second one may start. It finds no copy, so it changes
    // nothing.
    console.wait_for_job(&running.digest).await;
    assert_eq!(finish(&console, &back).await.done, 0);
    assert_eq!(values(&client, "/jail/b").await, ["/x=1"]);
}

#[tokio::test]
async fn undo_on_another_ensemble_only_creates_znodes() {
    let (first, second) = tokio::join!(zookeeper::start(options()), zookeeper::start(options()));
    let clients = [
        zookeeper::client(&first.connect()).await,
        zookeeper::client(&second.connect()).await,
    ];
    put_all(&clients[0], "", &["/from/a=1", "/old/b=2", "/jail/to/a=1"]).await;
    put_all(&clients[1], "", &["/from/a=1", "/to/a=1"]).await;

    let mut console = Console::start_live(&first.connect()).await;
    let undo_copy = console
        .perform(&transfer("copy", "/from", "/to", json!({})))
        .await;
    let undo_deletion = console.run(&console.review_deletion("/old").await).await;

    // Point the same cluster name at another ensemble, and then at another chroot. Both have a
    // `/to/a` that the undo of the copy must not delete.
    for connect in [second.connect(), format!("{}/jail", first.connect())] {
        console
            .restart_with(&[&format!("{CLUSTER}={connect}")], &[])
            .await;
        console.wait_until_live(TIMEOUT).await;

        assert!(
            refusal(&console, CLUSTER, &undo_copy)
                .await
                .contains("cannot confirm that the action ran")
        );
        assert!(
            console
                .review(&undo_deletion)
                .await
                .has_warning(WarningCode::EnsembleUnconfirmed)
        );
    }

    console
        .restart_with(&[&format!("{CLUSTER}={}", first.connect())], &[])
        .await;
    console.wait_until_live(TIMEOUT).await;
    assert_eq!(console.review(&undo_deletion).await.warnings, []);
    console.perform(&undo_copy).await;
    assert!(walk(&clients[0], "/to").await.is_empty());
}

#[tokio::test]
async fn undo_does_not_destroy_the_last_copy_unannounced() {
    let fixture = Fixture::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);

    // A client takes the old name after the undo was planned.
    put_all(&client, "", &["/from/key=moved", "/to/key=old"]).await;
    let undo = console
        .perform(&transfer(
            "move",
            "/from/key",
            "/to/key",
            json!({"different": "replace"}),
        ))
        .await;
    let review = console.review(&undo).await;
    put_all(&client, "/from", &["/key=other"]).await;
    finish(console, &review).await;
    assert_eq!(values(&client, "/to").await, ["/key=moved"]);

    let undo = console
        .perform(&transfer("copy", "/from", "/copy", json!({})))
        .await;
    assert!(
        !console
            .review(&undo)
            .await
            .has_warning(WarningCode::OriginalsGone)
    );
    client.delete("/from/key", None).await.unwrap();
    assert!(
        console
            .review(&undo)
            .await
            .has_warning(WarningCode::OriginalsGone)
    );

    // A move leaves a held lock at the source, and an undo never creates znodes inside a held lock.
    // So the plan promises an undo only as long as the move takes no znode out of the lock's
    // directory.
    let kazoo = fixture.kazoo().await;
    kazoo.hold_lock("holder", "/app/job").await;
    put_all(&client, "/app", &["/other=1"]).await;
    let request = transfer("move", "/app", "/moved", json!({}));
    assert!(console.review(&request).await.promises_undo());
    put_all(&client, "/app", &["/job/config=1"]).await;
    assert!(!console.review(&request).await.promises_undo());
}

#[tokio::test]
async fn batch_is_halved_after_a_refusal() {
    let fixture = Fixture::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);
    client.create("/from", b"", &PERSISTENT).await.unwrap();
    for number in 10..50 {
        put(&client, &format!("/from/{number}"), b"old").await;
    }

    let review = console
        .review(&transfer("move", "/from", "/to", json!({})))
        .await;
    assert_eq!(review.batches, Some(1));
    console.arm_failpoint("read_again", 1);
    start(console, &review).await;
    console.wait_for_failpoint().await;
    // This write makes the only transaction of the job fail. The job then moves the other 39 znodes
    // in two smaller ones.
    put(&client, "/from/49", b"new").await;
    console.disarm_failpoint();

    let progress = console.wait_for_job_end(&review.digest, TIMEOUT).await;
    assert_eq!(values(&client, "/from").await, ["/49=new"]);
    assert_eq!(values(&client, "/to").await.len(), 39);

    let done = progress
        .results
        .iter()
        .filter(|result| result.outcome == JobOutcome::Done);
    let mut transactions: Vec<_> = done.map(|result| &result.audit_id).collect();
    transactions.dedup();
    assert_eq!(transactions.len(), 2, "{progress:?}");
}

#[tokio::test]
async fn opposite_moves_of_two_consoles_lose_nothing() {
    let clusters = TwoClusters::start(options()).await;
    let addresses = [
        clusters.own_server.connect(),
        clusters.other_server.connect(),
    ];
    let mut clients = Vec::new();
    for address in &addresses {
        let client = zookeeper::client(address).await;
        zookeeper::put(&client, "/both/a", b"only here").await;
        clients.push(client);
    }

    let first = &clusters.console;
    // The second console has the two clusters swapped, so the same request moves in the opposite
    // direction.
    let second = harness::two_clusters::start_console(&addresses[1], &addresses[0]).await;
    harness::two_clusters::wait_until_all_live(&second, TIMEOUT).await;
    let request = transfer_from_other("move", "/both", "/both");
    let reviews = [first.review(&request).await, second.review(&request).await];

    // Pause the first job after it has checked its copies, just before it deletes the sources.
    first.arm_failpoint("intent", 1);
    first
        .start_job(&reviews[0].digest, &reviews[0].confirmation())
        .await
        .unwrap();
    first.wait_for_failpoint().await;

    let stopped = second
        .try_run(&reviews[1], &reviews[1].confirmation())
        .await
        .unwrap();
    first.disarm_failpoint();
    assert_eq!(first.wait_for_job(&reviews[0].digest).await.failure, None);

    assert_eq!(
        clients[0].get_data("/both/a").await.unwrap().0,
        b"only here"
    );
    let failure = stopped.failure.unwrap();
    assert!(failure.contains("OppositeMove"), "{failure}");

    // The first job has ended, so it no longer blocks the opposite move.
    second.perform(&request).await;
    assert_eq!(
        clients[1].get_data("/both/a").await.unwrap().0,
        b"only here"
    );
}
