//! The recorder while libfaketime changes the clock.

use std::path::PathBuf;

use harness::history::{
    LOCK, block_lock, hold_lock, sessions_at, wait_for_gap, wait_for_recording,
};
use harness::requirements::require_file;
use harness::zookeeper;
use harness::{Console, Fixture, TIMEOUT, clock};
use serde_json::Value;
use zookeeper_client::Client;
use zooscope_protocol::api::LockBody;
use zooscope_protocol::history::{ContentionMap, LockTimeline, RecordedPeriod};
use zooscope_protocol::{Action, Timestamp};

const CONTENTION: &str = "/clusters/test/history/contention";
const PERIOD: &str = "/clusters/test/history";

struct FakeClock {
    file: PathBuf,
}

impl FakeClock {
    /// Restarts a console with its wall clock shifted by an offset such as `+30d`. Its monotonic
    /// clock is not affected.
    async fn restart(console: &mut Console, offset: &str) -> Self {
        let library = format!(
            "/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1",
            std::env::consts::ARCH
        );
        require_file(library.as_ref());

        let clock = Self {
            file: console.data_dir().join("offset"),
        };
        clock.set(offset);

        let variables = [
            ("LD_PRELOAD", library.as_str()),
            (
                "FAKETIME_TIMESTAMP_FILE",
                clock.file.to_str().expect("a path in UTF-8"),
            ),
            ("FAKETIME_NO_CACHE", "1"),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
        ];
        console.restart_with_env(&variables).await;
        clock
    }

    fn set(&self, offset: &str) {
        let new = self.file.with_extension("new");
        std::fs::write(&new, offset).expect("a file");
        std::fs::rename(&new, &self.file).expect("the file is replaced");
    }
}

async fn wait_for_contention(console: &Console, lock: &str) {
    console
        .wait_for_json(CONTENTION, |map: &ContentionMap| map.row(lock).is_some())
        .await;
}

async fn holders_at(console: &Console, lock: &str, at: Timestamp) -> u32 {
    let url = format!("/clusters/test/locks/at?path={lock}&at={at}");
    console
        .wait_for_json(&url, |_: &LockBody| true)
        .await
        .lock
        .held_by
}

#[tokio::test]
async fn clock_jump_leaves_a_gap_and_keeps_the_past() {
    let mut fixture = Fixture::start().await;
    let client = fixture.client().await;
    let holder = hold_lock(&client).await;
    let console = &mut fixture.console;
    let fake_clock = FakeClock::restart(console, "+0").await;
    wait_for_recording(console).await;

    let moment = clock::now();

    // This jump is longer than the 14 days for which the history is kept.
    fake_clock.set("+30d");
    wait_for_gap(console, "its clock jumped").await;
    client.delete(&holder, None).await.unwrap();
    wait_for_recording(console).await;
    assert_eq!(
        sessions_at(console, moment).await,
        [zookeeper::session_id(&client)]
    );

    fake_clock.set("+29d");
    wait_for_gap(console, "set back").await;
    hold_lock(&client).await;
    console.wait_for_holder(LOCK).await;
    assert!(wait_for_recording(console).await.since <= Some(moment));
}

async fn delete_new_znode(console: &Console, client: &Client, path: &str) {
    zookeeper::put(client, path, b"").await;
    console.wait_until_live(TIMEOUT).await;
    console
        .execute_action(&Action::Delete(console.wait_for_target(path).await))
        .await;
}

#[tokio::test]
async fn start_with_a_wrong_clock_deletes_nothing() {
    let mut fixture = Fixture::start().await;
    let clients = [fixture.client().await, fixture.client().await];
    let console = &mut fixture.console;
    block_lock(&clients, "/before").await;
    console.wait_for_holder("/before").await;
    assert_eq!(
        console
            .get("/clusters/test/export?path=/before")
            .await
            .status,
        200
    );

    wait_for_contention(console, "/before").await;
    let moment = clock::now();
    assert_eq!(holders_at(console, "/before", moment).await, 1);

    delete_new_znode(console, &clients[0], "/first").await;

    let fake_clock = FakeClock::restart(console, "+400d").await;
    wait_for_contention(console, "/before").await;
    delete_new_znode(console, &clients[0], "/second").await;
    fake_clock.set("+0");

    let is_back = |period: &RecordedPeriod| {
        period
            .gaps
            .iter()
            .any(|gap| gap.cause.to_string().contains("set back") && gap.until.is_some())
    };

    console.wait_for_json(PERIOD, is_back).await;

    assert_eq!(holders_at(console, "/before", moment).await, 1);
    let earlier: ContentionMap = console.get_json(&format!("{CONTENTION}?to={moment}")).await;
    assert!(earlier.row("/before").is_some(), "{earlier:?}");

    let audit: Value = console.get_json("/audit?kind=export").await;
    assert_eq!(
        audit["items"].as_array().unwrap().len(),
        1,
        "the entry is not archived"
    );

    block_lock(&clients, "/after").await;
    console
        .wait_for_lock("/after", |lock| lock.held_by == 1 && lock.waiter_count == 1)
        .await;
    let moment = clock::now();
    assert_eq!(holders_at(console, "/after", moment).await, 1);

    let period: RecordedPeriod = console.get_json(PERIOD).await;
    assert!(
        !period.gaps.iter().any(|gap| gap.contains(moment)),
        "{period:?}"
    );

    let timeline: LockTimeline = console
        .get_json("/clusters/test/history/lock?path=/after")
        .await;
    assert_eq!(timeline.contenders.len(), 2);

    assert_eq!(
        clients[0]
            .list_children("/zooscope/ops")
            .await
            .unwrap()
            .len(),
        4,
        "the commit markers and the removal markers of both actions are kept"
    );
}
