//! A recording belongs to an ensemble, whatever its name and its address are.

use harness::history::{LOCK, hold_lock, wait_for_recording};
use harness::zookeeper::{self, Options, PrivateZooKeeper, options};
use harness::{Console, TIMEOUT, eventually};
use zooscope_protocol::history::RecordedPeriod;
use zooscope_protocol::{ClusterStatus, Timestamp};

async fn start_with_lock(options: Options) -> PrivateZooKeeper {
    let server = zookeeper::start(options).await;
    hold_lock(&zookeeper::client(&server.connect()).await).await;
    server
}

/// Starts two servers one after the other, so that their znodes differ in age.
async fn start_two() -> (PrivateZooKeeper, PrivateZooKeeper) {
    (
        start_with_lock(options()).await,
        start_with_lock(options()).await,
    )
}

fn at_port_of(server: &PrivateZooKeeper) -> Options {
    let port = Some(server.port());
    Options { port, ..options() }
}

/// Returns the start time of the recording, which identifies it.
async fn recorded_since(console: &Console) -> Timestamp {
    console.wait_until_live(TIMEOUT * 2).await;
    wait_for_recording(console).await.since.unwrap()
}

async fn restart_at(console: &mut Console, server: &PrivateZooKeeper) -> Timestamp {
    console.stop().await;
    console
        .restart_with(&[&format!("test={}", server.connect())], &[])
        .await;
    recorded_since(console).await
}

#[tokio::test]
async fn other_ensemble_gets_its_own_past_at_any_address() {
    let (mut first, second) = start_two().await;
    let mut console = Console::start(&first.connect()).await;
    let of_first = recorded_since(&console).await;

    let of_second = restart_at(&mut console, &second).await;
    assert!(of_second > of_first);
    assert_eq!(restart_at(&mut console, &first).await, of_first);

    // The recording is available while ZooKeeper is down, even after the cluster is renamed.
    console.stop().await;
    first.kill9();
    console
        .restart_with(&[&format!("new={}", first.connect())], &[])
        .await;
    let period: RecordedPeriod = console.get_json("/clusters/new/history").await;
    assert_eq!(period.since, Some(of_first));

    // The same address now leads to another ensemble, as can happen with a tunnel.
    console.stop().await;
    let third = start_with_lock(at_port_of(&first)).await;
    console
        .restart_with(&[&format!("test={}", third.connect())], &[])
        .await;
    assert!(recorded_since(&console).await > of_second);
}

#[tokio::test]
async fn restored_ensemble_keeps_its_past() {
    let mut server = start_with_lock(options()).await;
    let backup = tempfile::tempdir().unwrap();
    harness::run(
        harness::command("cp")
            .arg("-a")
            .arg(server.directory().join("data/."))
            .arg(backup.path()),
    );

    let mut console = Console::start(&server.connect()).await;
    let since = recorded_since(&console).await;
    zookeeper::put(
        &zookeeper::client(&server.connect()).await,
        "/after/backup",
        b"",
    )
    .await;
    console.wait_for_znode("/after/backup").await;
    server.kill9();

    let mut restored = zookeeper::start(options()).await;
    restored.kill9();
    let data = restored.directory().join("data");
    std::fs::remove_dir_all(&data).unwrap();
    harness::run(
        harness::command("cp")
            .arg("-a")
            .arg(backup.path())
            .arg(&data),
    );
    restored.restart().await.unwrap();

    assert_eq!(restart_at(&mut console, &restored).await, since);
    assert!(console.node("/after/backup").await.is_none());
}

#[tokio::test]
async fn ensemble_keeps_its_past_when_its_znodes_are_replaced() {
    let server = zookeeper::start(options()).await;
    let client = zookeeper::client(&server.connect()).await;
    zookeeper::put(&client, "/old", b"").await;
    let mut console = Console::start(&server.connect()).await;
    let since = recorded_since(&console).await;

    console.stop().await;
    client.delete("/old", None).await.unwrap();
    zookeeper::put(&client, "/new", b"").await;
    console.restart().await;
    assert_eq!(recorded_since(&console).await, since);
}

#[tokio::test]
async fn running_console_tells_lost_data_from_another_ensemble() {
    let (mut first, mut other) = start_two().await;
    let console = Console::start(&first.connect()).await;
    let since = recorded_since(&console).await;
    let wait_until_lost = async || {
        eventually("the connection is lost", TIMEOUT, async || {
            let status = console.cluster_info().await.info.status;
            (status != ClusterStatus::Live).then_some(()).ok_or(status)
        })
        .await;
    };

    first.kill9();
    wait_until_lost().await;
    // An empty server at the same address is the same ensemble after a loss of its data, so the
    // recording continues.
    let mut emptied = zookeeper::start(at_port_of(&first)).await;
    assert_eq!(recorded_since(&console).await, since);
    zookeeper::put(&zookeeper::client(&emptied.connect()).await, "/new", b"").await;
    console.wait_for_znode("/new").await;
    eventually("the label has the new znode", TIMEOUT, async || {
        let label =
            std::fs::read_to_string(console.data_dir().join("history/test/label.json")).unwrap();
        if label.contains("/new") {
            Ok(())
        } else {
            Err(label)
        }
    })
    .await;

    emptied.kill9();
    other.kill9();
    wait_until_lost().await;
    // Now the same address serves the data of another ensemble, which starts a new recording.
    let data = emptied.directory().join("data");
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(other.directory().join("data"), &data).unwrap();
    emptied.restart().await.unwrap();

    assert!(recorded_since(&console).await > since);
    console.wait_for_znode(LOCK).await;
}
