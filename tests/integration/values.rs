//! Earlier values of changed znodes.

use harness::{Console, Fixture, TIMEOUT, eventually, zookeeper};
use zooscope_protocol::api::{JournalPage, ZnodeValue};
use zooscope_protocol::{Event, EventKind};

async fn earlier_values(console: &Console, path: &str) -> Vec<ZnodeValue> {
    console
        .get_json(&format!("/clusters/test/node/values?path={path}"))
        .await
}

#[tokio::test]
async fn earlier_values_are_kept_until_znode_is_created_again() {
    let fixture = Fixture::start_with(zookeeper::options(), "[limits]\nvalues_mib = 1").await;
    let console = &fixture.console;
    let client = fixture.client().await;
    let long = vec![b'x'; 10_000];
    zookeeper::put(&client, "/config", b"zero").await;
    console.wait_for_version("/config", 0).await;

    for data in [b"one".as_slice(), &long, b"three"] {
        let version = client
            .set_data("/config", data, None)
            .await
            .unwrap()
            .version;
        console.wait_for_version("/config", version).await;
    }

    let values = earlier_values(console, "/config").await;
    // Each entry has the version, whether its data is complete, and the number of bytes that are
    // kept. The long value is cut to 4,096 bytes.
    let expected = [(2, false, 4_096), (1, true, 3), (0, true, 4)];
    let shown = values
        .iter()
        .map(|value| (value.version, value.complete, value.data.0.len()));
    assert_eq!(shown.collect::<Vec<_>>(), expected, "the newest first");
    assert_eq!(values[1].data.0, b"one");

    client.delete("/config", None).await.unwrap();
    eventually("the last value is kept", TIMEOUT, async || {
        let values = earlier_values(console, "/config").await;
        if values.len() == 4 && values[0].data.0 == b"three" {
            Ok(())
        } else {
            Err(values)
        }
    })
    .await;

    zookeeper::put(&client, "/config", b"new").await;
    console.wait_for_version("/config", 0).await;
    assert_eq!(earlier_values(console, "/config").await, []);
}

#[tokio::test]
async fn event_identifies_its_change_among_the_values() {
    const CHANGES: i32 = 300;

    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    zookeeper::put(&client, "/busy", b"0").await;
    console.wait_for_version("/busy", 0).await;

    for version in 1..=CHANGES {
        client
            .set_data("/busy", version.to_string().as_bytes(), None)
            .await
            .unwrap();
        // With these pauses, the console sees some versions and misses others.
        if version % 30 == 0 {
            console.wait_for_version("/busy", version).await;
        }
    }

    let current = console.node("/busy").await.unwrap().stat;
    let earlier = earlier_values(console, "/busy").await;
    let earlier = earlier
        .iter()
        .rev()
        .map(|value| (value.mzxid, value.version));
    let versions: Vec<_> = earlier.chain([(current.mzxid, current.version)]).collect();
    assert!(versions.len() > 3, "{versions:?}");

    let is_change = |event: &&Event| event.kind == EventKind::DataChanged;
    let has_all =
        |page: &JournalPage| page.events.iter().filter(is_change).count() >= CHANGES as usize;
    let page = console
        .wait_for_json("/clusters/test/events?path=/busy&limit=1000", has_all)
        .await;
    let changes = page.events.iter().filter(is_change);
    let changes: Vec<_> = changes.zip(1..).collect();
    assert_eq!(changes.len(), CHANGES as usize);

    // The console has only some of the versions. An event's `previous_zxid` must pick the two
    // neighbouring known versions between which its change lies.
    for (event, version) in changes {
        let previous = event.previous_zxid.unwrap();
        let after = versions
            .iter()
            .position(|(mzxid, _)| *mzxid > previous)
            .unwrap();
        let change = (versions[after - 1].1, versions[after].1);

        assert!(
            change.0 < version && version <= change.1,
            "the change to {version} is not in {change:?}"
        );
    }
}
