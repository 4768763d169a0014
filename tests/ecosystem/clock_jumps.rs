//! The recorder while libfaketime changes the clock.

use harness::Fixture;
use harness::history::{LOCK, hold_lock, sessions_at, wait_for_gap, wait_for_recording};
use harness::requirements::require_file;
use harness::zookeeper::{self};
use zooscope::clock;

#[tokio::test]
async fn clock_jump_leaves_a_gap_and_keeps_the_past() {
    let library = format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH);
    require_file(library.as_ref());
    let mut fixture = Fixture::start().await;
    let client = fixture.client().await;
    let holder = hold_lock(&client).await;
    let console = &mut fixture.console;
    let file = console.data_dir().join("offset");
    let set_offset = |offset: &str| {
        std::fs::write(file.with_extension("new"), offset).unwrap();
        std::fs::rename(file.with_extension("new"), &file).unwrap();
    };
    set_offset("+0");
    let variables = [
        ("LD_PRELOAD", library.as_str()),
        ("FAKETIME_TIMESTAMP_FILE", file.to_str().unwrap()),
        ("FAKETIME_NO_CACHE", "1"),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
    ];
    console.restart_with_env(&variables).await;
    wait_for_recording(console).await;
    let moment = clock::now();

    // More than the 14 days that are kept.
    set_offset("+30d");
    wait_for_gap(console, "set forward").await;
    client.delete(&holder, None).await.unwrap();
    wait_for_recording(console).await;
    assert_eq!(sessions_at(console, moment).await, [zookeeper::session_id(&client)]);
    set_offset("+29d");
    wait_for_gap(console, "set back").await;
    hold_lock(&client).await;
    console.wait_for_holder(LOCK).await;
    assert!(wait_for_recording(console).await.since <= Some(moment));
}
