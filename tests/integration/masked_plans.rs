//! Plans for users who may act on znodes, but may not see their data.

use harness::lock_fixture::release_action;
use serde_json::json;

use crate::auth::start_with_users;

const MASK: &str = "[[mask]]\npath = '/app/secret/**'\nunless = 'admin'\n";

#[tokio::test]
async fn masked_identifier_keeps_the_sentences() {
    let fixture = start_with_users(MASK).await;
    let kazoo = fixture.kazoo().await;
    let lock = "/app/secret/lock";
    for name in ["holder", "waiter"] {
        kazoo
            .create_client(name, "Lock", lock, json!({"identifier": "client"}))
            .await;
    }

    kazoo.hold("holder").await;
    kazoo.start_acquiring("waiter").await;
    let ann = fixture.console.sign_in("ann").await;
    let lock = ann.wait_for_lock(lock, |lock| lock.waiter_count == 1).await;

    let plan = ann.plan(&release_action(&lock.holders[0])).await.unwrap();
    let warning = plan.warnings[0].to_string();
    assert!(
        warning.starts_with("Two clients may work at the same time."),
        "{warning}"
    );

    let waiter = lock.waiters[0].session.unwrap();
    assert_eq!(
        plan.effects[0].to_string(),
        format!("(masked) (session {waiter}) gets the lock next.")
    );
}
