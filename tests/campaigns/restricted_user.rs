//! The cost of hiding znodes from a user.

use std::time::Duration;

use harness::Fixture;
use harness::zookeeper;
use serde_json::Value;
use zooscope_protocol::stream::codec::Codec;
use zooscope_protocol::{ChildRange, Content, View, ZnodePath};

/// The tree is redacted once for a user with a rule, not for each request or stream.
#[tokio::test]
async fn restricted_user_costs_no_more_than_others() {
    let rules = "[[policy]]\npath = '/many/hidden-*'\ndeny = { viewer = ['view'] }\n";
    let fixture = Fixture::start_with_users("", rules, "").await;
    let console = &fixture.console;
    let client = fixture.client().await;
    zookeeper::create_children(&client, "/many", "file-", 20_000, b"").await;
    zookeeper::create_children(&client, "/many", "hidden-", 1_000, b"").await;

    let [vic, bob] = console.sign_in_each(["vic", "bob"]).await;
    let url = "/clusters/test/children?path=/many&limit=1";
    bob.wait_for_json(url, |page: &Value| page["total"] == 21_000)
        .await;

    let page: Value = vic.get_json(url).await;
    assert_eq!(page["total"], 20_000);

    // The cheapest round counts, because the console also works in the background.
    let mut costs = [Duration::MAX; 2];
    for _ in 0..3 {
        for (user, cost) in [&vic, &bob].into_iter().zip(&mut costs) {
            let start = console.cpu_time().unwrap();
            for _ in 0..100 {
                assert_eq!(user.get(url).await.status, 200);
            }
            *cost = (*cost).min(console.cpu_time().unwrap() - start);
        }
    }

    let [restricted, unrestricted] = costs;
    assert!(
        restricted < unrestricted * 3 + Duration::from_millis(100),
        "processor time: {restricted:?} with a rule, {unrestricted:?} without"
    );

    let before = console.resident_kib().unwrap();
    let path = ZnodePath::parse("/many").unwrap();
    let view = View::Children(ChildRange::first(path, View::MAX_ROWS));
    let has_total = |expected| move |content: &Content| matches!(content, Content::Children(list) if list.total == expected);
    let mut streams = Vec::new();
    for _ in 0..10 {
        let mut stream = vic.stream(Codec::Postcard).await;
        let id = stream.subscribe(view.clone()).await;
        stream
            .wait_for(id, "the children arrive", has_total(20_000))
            .await;
        streams.push((stream, id));
    }

    zookeeper::put(&client, "/many/later", b"").await;
    for (stream, id) in &mut streams {
        stream
            .wait_for(*id, "the new child arrives", has_total(20_001))
            .await;
    }
    let growth = console.resident_kib().unwrap().saturating_sub(before) / 1_024;
    assert!(growth < 200, "ten streams take {growth} MiB");
}
