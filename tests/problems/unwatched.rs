//! An alert says "resolved" only if the console has seen the problem end.

use std::collections::BTreeMap;

use harness::alert_receiver::AlertReceiver;
use harness::history::block_lock;
use harness::service::unused_port;
use harness::zookeeper::{self, EPHEMERAL_SEQUENTIAL, create_sequential, options};
use harness::{Console, TIMEOUT, private};
use serde_json::{Value, json};

fn config(receiver_port: u16, name: &str, address: &str) -> String {
    format!(
        "[thresholds]\nheld_s = [3600, 3600, 3600]\nwaiting_s = [1, 1, 3600]\n[[alert]]\nurl = 'http://127.0.0.1:{receiver_port}'\n\
         [[cluster]]\nname = '{name}'\nzookeeper = '{address}'\n"
    )
}

#[tokio::test]
async fn only_a_fixed_lock_is_resolved() {
    let server = zookeeper::start(options()).await;
    let connect = server.connect();
    let clients = [
        private::client(&connect).await,
        private::client(&connect).await,
    ];
    for lock in ["/fixed", "/hidden", "/removed"] {
        block_lock(&clients, lock).await;
    }
    zookeeper::put(&clients[0], "/declared", b"").await;
    for client in &clients {
        create_sequential(client, &EPHEMERAL_SEQUENTIAL, "/declared/w-", b"").await;
    }

    let port = unused_port();
    let receiver = AlertReceiver::start(port).await;
    let console = Console::start_configured(&config(port, "test", &connect)).await;
    let recipe = json!({"name": "own", "path": "/declared", "kind": "mutex", "members": r"w-(?<sequence>\d+)"});
    assert_eq!(console.post("/recipes", &recipe).await.status, 200);
    receiver.wait_for_messages(4, TIMEOUT * 2).await;

    // Only `/fixed` is really fixed. The console loses sight of the other three: one becomes
    // unreadable, one loses its recipe, and the last goes with its cluster.
    let holder = console.wait_for_holder("/fixed").await;
    clients[0].delete(holder.path.as_str(), None).await.unwrap();
    private::tighten(&clients[0], "/hidden").await;
    assert_eq!(console.delete("/recipes/own").await.status, 200);
    receiver.wait_for_messages(7, TIMEOUT * 2).await;

    console.reload_config(&config(port, "other", "127.0.0.1:1"));
    let messages = receiver.wait_for_messages(8, TIMEOUT).await;
    let ends = messages[4..8].iter().map(|message| {
        (
            message["about"]["lock"].as_str().unwrap(),
            message["event"].as_str().unwrap(),
        )
    });

    let expected = [
        ("/fixed", "resolved"),
        ("/declared", "unwatched"),
        ("/hidden", "unwatched"),
        ("/removed", "unwatched"),
    ];
    assert_eq!(ends.collect::<BTreeMap<_, _>>(), expected.into());
}

#[tokio::test]
async fn alert_ends_if_its_cluster_is_gone_after_a_restart() {
    let server = zookeeper::start(options()).await;
    let connect = server.connect();
    let clients = [
        private::client(&connect).await,
        private::client(&connect).await,
    ];
    block_lock(&clients, "/lock").await;

    let port = unused_port();
    let receiver = AlertReceiver::start(port).await;
    let mut console = Console::start_configured(&config(port, "test", &connect)).await;
    receiver.wait_for_messages(1, TIMEOUT * 2).await;

    // Wait until the console has recorded the delivery. If it stopped before that, it would send
    // the alert again.
    harness::eventually("the delivery is noted", TIMEOUT, async || {
        let metrics = console.metrics().await;
        let is_noted = metrics.contains("zooscope_alerts_delivered_total 1\n");
        if is_noted { Ok(()) } else { Err(metrics) }
    })
    .await;

    console.stop().await;
    console.write_config(&config(port, "renamed", &connect));
    console.restart().await;

    let messages = receiver.wait_for_messages(3, TIMEOUT * 2).await;
    let events = messages
        .iter()
        .map(|message| json!([message["cluster"], message["event"]]));
    assert_eq!(
        Value::from_iter(events),
        json!([
            ["test", "opened"],
            ["test", "unwatched"],
            ["renamed", "opened"]
        ])
    );
}
