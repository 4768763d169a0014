//! The series of queues in `/metrics`, while the queues are empty, hidden or unreadable.

use harness::service::unused_port;
use harness::zookeeper::{self, PERSISTENT_SEQUENTIAL};
use harness::{Fixture, HTTP, TIMEOUT, eventually};
use zookeeper_client::{Acl, AuthId, Permission};

/// Waits until a viewer's metrics have exactly these depths, and returns all metrics.
async fn wait_for_depths(port: u16, depths: &[(&str, u32)]) -> String {
    let expected = Vec::from_iter(depths.iter().map(|(path, depth)| {
        format!("zooscope_queue_depth{{cluster=\"test\",path=\"{path}\"}} {depth}.0")
    }));

    eventually("the depths of the queues", TIMEOUT, async || {
        let reply = HTTP.get(format!("http://127.0.0.1:{port}/metrics")).send();
        let reply = reply.await.map_err(|error| error.to_string())?;
        let text = reply.text().await.unwrap();

        let lines = text.lines();
        let found = Vec::from_iter(lines.filter(|it| it.starts_with("zooscope_queue_depth")));
        match found == expected {
            true => Ok(text),
            false => Err(found.join("\n")),
        }
    })
    .await
}

#[tokio::test]
async fn empty_queue_keeps_its_series_across_a_restart() {
    let port = unused_port();
    let top = format!("ops_listen = '127.0.0.1:{port}'\ndrain_s = 0\n");
    let rules = "[[policy]]\npath = '/hidden/**'\ndeny = { viewer = ['view'] }\n";
    let mut fixture = Fixture::start_with_users(&top, rules, "").await;
    let client = fixture.client().await;

    let mut items = Vec::new();
    for queue in ["/hidden/jobs", "/deleted", "/empty", "/private"] {
        zookeeper::put(&client, queue, b"").await;
        let prefix = format!("{queue}/entry-100-");
        let item = zookeeper::create_sequential(&client, &PERSISTENT_SEQUENTIAL, &prefix, b"job");
        items.push(item.await);
    }
    wait_for_depths(port, &[("/deleted", 1), ("/empty", 1), ("/private", 1)]).await;

    for item in &items {
        client.delete(item, None).await.unwrap();
    }
    client.delete("/deleted", None).await.unwrap();
    wait_for_depths(port, &[("/deleted", 0), ("/empty", 0), ("/private", 0)]).await;

    eventually("the finished item is counted", TIMEOUT, async || {
        let text = wait_for_depths(port, &[("/deleted", 0), ("/empty", 0), ("/private", 0)]).await;
        assert!(!text.contains("hidden"));

        let sample = "zooscope_queue_finished_items_total{cluster=\"test\",path=\"/empty\"} 1.0";
        text.contains(sample).then_some(()).ok_or(text)
    })
    .await;

    fixture.console.stop().await;
    let write_only = [Acl::new(Permission::CREATE, AuthId::anyone())];
    client.set_acl("/private", &write_only, None).await.unwrap();
    fixture.console.restart().await;

    let text = wait_for_depths(port, &[("/deleted", 0), ("/empty", 0)]).await;
    assert!(text.contains("zooscope_queue_oldest_seconds{cluster=\"test\",path=\"/empty\"} 0.0"));
    assert!(text.contains("zooscope_series_left_out{cluster=\"test\"} 0.0"));
    assert!(!text.contains("hidden"));
}
