//! An item whose consumer has a session but no connection, according to the AdminServer.

use std::time::Duration;

use harness::zookeeper::{self, EPHEMERAL};
use harness::{Console, Peer, TIMEOUT, eventually};
use serde_json::{Value, json};
use zooscope_protocol::action::{GiveBack, GuardCode, ReturnPosition};
use zooscope_protocol::{Action, Outcome, Target};

#[tokio::test]
async fn item_of_disconnected_consumer_is_returned() {
    let extra = vec!["maxSessionTimeout=30000".to_owned()];
    let options = zookeeper::Options {
        admin_server: true,
        extra,
        ..zookeeper::options()
    };
    let zookeeper = zookeeper::start(options).await;
    let connect = zookeeper.connect();

    let admin = format!(
        "http://{{host}}:{}/commands",
        zookeeper.admin_port().unwrap()
    );
    let config =
        format!("[[cluster]]\nname = 'test'\nzookeeper = '{connect}'\nadmin = '{admin}'\n");
    let console = &Console::start_configured(&config).await;
    console.wait_until_live(TIMEOUT).await;

    let kazoo = Peer::kazoo(&connect).await;
    kazoo
        .create_client("producer", "LockingQueue", "/gone/queue", json!({}))
        .await;
    kazoo.put("producer", "only").await;

    let item = console.wait_for_items("/gone/queue", 1).await.remove(0);
    // The client disconnects without closing its session.
    let owner = zookeeper_client::Client::connector()
        .with_session_timeout(Duration::from_secs(30))
        .with_detached()
        .connect(&connect)
        .await
        .unwrap();

    let claim = format!("/gone/queue/taken/{}", item.name);
    owner
        .create(&claim, b"a consumer", &EPHEMERAL)
        .await
        .unwrap();

    // The timeout is only known while the client is connected.
    let id = zooscope_protocol::SessionId(owner.session_id().0);
    let url = format!("/clusters/test/sessions/at?session={id}");
    console
        .wait_for_json(&url, |detail: &Value| {
            detail["session"]["timeout_ms"].is_u64()
        })
        .await;
    drop(owner);

    let give_back = Action::GiveBack(GiveBack {
        target: Target::from(&item),
        to: ReturnPosition::Same,
        force: false,
    });

    let plan = eventually(
        "the consumer has no connection",
        Duration::from_secs(29),
        async || {
            console
                .plan(&give_back)
                .await
                .map_err(|problem| problem.code)
        },
    )
    .await;

    assert!(
        plan.work
            .guards
            .iter()
            .any(|clause| clause.code() == GuardCode::ConsumerDisconnected)
    );
    let executed = console.execute_plan(&plan, "gone").await.unwrap();
    assert_eq!(executed.outcome, Outcome::Done, "{:?}", executed.refusal);
    assert_eq!(kazoo.take("producer").await, "only");
}
