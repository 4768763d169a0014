//! Tests a hand-written queue whose claims are in a directory with an unrelated name.

use harness::api::confirmation;
use harness::console::run_command;
use harness::queue_fixture::{refusal_code, requeue_action};
use harness::zookeeper::{EPHEMERAL, PERSISTENT_SEQUENTIAL, create_sequential, options, put};
use harness::{Fixture, TIMEOUT, eventually};
use zooscope_protocol::{FindingCode, RefusalCode, Severity};

use crate::verdicts::wait_for_problems;

const QUEUE: &str = "/shop/orders";
const CLAIMS: &str = "/busy";

#[tokio::test]
async fn learned_queue_is_requeued_after_a_restart() {
    let mut fixture = Fixture::start().await;
    let client = fixture.client().await;
    put(&client, QUEUE, b"").await;
    put(&client, CLAIMS, b"").await;
    for number in 0..14 {
        create_sequential(
            &client,
            &PERSISTENT_SEQUENTIAL,
            &format!("{QUEUE}/task-"),
            &[number],
        )
        .await;
    }

    let console = &mut fixture.console;
    let items = console.wait_for_items(QUEUE, 14).await;
    let requeue = requeue_action(&items[12]);
    assert!(console.plan(&requeue).await.is_err());

    // The consumer claims 13 items and finishes all but the last. From this the console learns
    // where the claims of the queue are, which it needs before it allows a requeue.
    for (index, item) in items[..=12].iter().enumerate() {
        let claim = format!("{CLAIMS}/{}", item.name);
        client.create(&claim, b"", &EPHEMERAL).await.unwrap();
        console.wait_for_znode(&claim).await;

        if index < 12 {
            client.delete(item.path.as_str(), None).await.unwrap();
            client.delete(&claim, None).await.unwrap();
        }
    }

    console.stop().await;
    console.restart().await;
    console.wait_until_live(TIMEOUT).await;
    console.wait_for_plan(&requeue_action(&items[13])).await;
    assert_eq!(refusal_code(console, &requeue).await, RefusalCode::Taken);

    // The directory is deleted together with its last claim, as a container would be.
    let claim = format!("{CLAIMS}/{}", items[12].name);
    client.delete(&claim, None).await.unwrap();
    client.delete(CLAIMS, None).await.unwrap();
    eventually("the directory is gone", TIMEOUT, async || {
        console.node(CLAIMS).await.map_or(Ok(()), Err)
    })
    .await;

    let plan = console.wait_for_plan(&requeue).await;
    // The plan must be confirmed by typing a text, so an empty confirmation is refused.
    let untyped = console
        .execute(&plan.digest, &confirmation("", "untyped"))
        .await;
    assert!(untyped.is_err());
    console.execute_action(&requeue).await;

    let (data, _) = client
        .get_data(&format!("{QUEUE}/task-0000000014"))
        .await
        .unwrap();
    assert_eq!(data, [12]);
}

#[tokio::test]
async fn requeue_takes_the_item_that_a_stopped_queue_names() {
    let fixture = Fixture::start_with(options(), "[thresholds]\nqueue_s = 1\n").await;
    let client = fixture.client().await;
    put(&client, "/mail", b"").await;
    for _ in 0..2 {
        create_sequential(&client, &PERSISTENT_SEQUENTIAL, "/mail/entry-100-", b"").await;
    }

    let expected = [("queue:/mail", FindingCode::NoConsumer, Severity::Warn)];
    wait_for_problems(&fixture.console, &expected).await;

    let url = fixture.console.url("");
    let (code, output) = run_command(&["requeue", "/mail", "--dry-run", "--url", &url]).await;
    assert_eq!(code, Some(0), "{output}");
    assert!(output.contains("entry-100-0000000000"), "{output}");
}
