//! Actions on a poison item of a Curator queue.

use std::time::Duration;

use harness::queue_fixture::{count_items, dead_letter_action};
use harness::waits::wait_for_finding;
use harness::zookeeper::options;
use harness::{Fixture, TIMEOUT, eventually};
use serde_json::json;
use zooscope_protocol::action::audit::AuditAction;
use zooscope_protocol::{FindingCode, Outcome};

#[tokio::test]
async fn requeued_curator_item_is_followed_and_dead_lettered() {
    let fixture = Fixture::start_with(options(), "[thresholds]\ntaken_s = 2\nreturns = 3\n").await;
    let curator = fixture.curator().await;
    let console = &fixture.console;
    let consumer = json!({"consumes": true, "waits": true, "lock_path": "/workers/mail-locks"});
    curator
        .create_client("failing", "DistributedQueue", "/workers/mail", consumer)
        .await;
    curator.put("failing", "poison").await;

    let fail = async {
        while curator.take("failing").await.is_string() {
            tokio::time::sleep(Duration::from_millis(200)).await;
            curator
                .command(json!({"do": "give_back", "object": "failing"}))
                .await;
        }
    };

    let act = async {
        wait_for_finding(console, FindingCode::PoisonLoop, "/workers/mail").await;
        let item = console.wait_for_items("/workers/mail", 1).await.remove(0);
        let action = dead_letter_action(&item);

        // The plan stays valid when the item gets a new znode.
        let reviewed = console.wait_for_plan(&action).await;
        eventually(
            "the plan follows the item",
            TIMEOUT,
            async || match console.plan(&action).await {
                Ok(current) if current.work.identities[0].path != item.path => Ok(current.digest),
                other => Err(other.map(|plan| plan.work.identities)),
            },
        )
        .await;
        (reviewed, item)
    };
    let (reviewed, item) = tokio::select! {
        reviewed = act => reviewed,
        () = fail => panic!("the consumer did not return the item"),
    };

    // End the consumer's session. Otherwise the consumer would take the item again immediately.
    curator
        .command(json!({"do": "end", "client": "failing"}))
        .await;

    let executed = console
        .execute_plan(&reviewed, "dead-letter")
        .await
        .unwrap();
    assert_eq!(executed.outcome, Outcome::Done, "{:?}", executed.refusal);

    let log: AuditAction = console
        .get_json(&format!("/audit/{}", executed.audit_id))
        .await;
    assert_ne!(
        log.lines.last().expect("an outcome").path,
        Some(item.path.to_string())
    );

    let client = fixture.client().await;
    assert_eq!(count_items(&client, &["/workers/mail"]).await.len(), 0);
    assert_eq!(
        count_items(&client, &["/workers/mail-dead-letter"])
            .await
            .len(),
        1
    );
}
