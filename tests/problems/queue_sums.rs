//! Tests the sums of queues on a real server: live, after a restart, and from its data directory.

use harness::console::run_command;
use harness::history::wait_for_recording;
use harness::queue_fixture::{create_items, dead_letter_action};
use harness::zookeeper::{
    EPHEMERAL, EPHEMERAL_SEQUENTIAL, PERSISTENT, PERSISTENT_SEQUENTIAL, create_sequential, put,
};
use harness::{Console, Fixture, TIMEOUT, eventually};
use zookeeper_client::Client;
use zooscope_protocol::history::backlog::BacklogProfile;
use zooscope_protocol::history::client::ClientProfile;
use zooscope_protocol::history::queue::{QueueFigures, QueueHistory};

fn url(cluster: &str, queue: &str) -> String {
    format!("/clusters/{cluster}/history/queue?path={queue}")
}

async fn wait_for_ends(console: &Console, queue: &str, count: u64) -> QueueFigures {
    let has_all = |history: &QueueHistory| history.figures.finished >= Some(count);
    console
        .wait_for_json(&url("test", queue), has_all)
        .await
        .figures
}

/// Claims an item of `/jobs` until the console has seen that, and then finishes or returns it.
async fn attempt(console: &Console, consumer: &Client, item: &str, finishes: bool) {
    let claim = format!("/jobs/taken/{item}");
    consumer
        .create(&claim, b"worker-a", &EPHEMERAL)
        .await
        .unwrap();
    wait_for_claims(console, 1).await;

    let mut writer = consumer.new_multi_writer();
    if finishes {
        writer
            .add_delete(&format!("/jobs/entries/{item}"), None)
            .unwrap();
    }
    writer.add_delete(&claim, None).unwrap();
    writer.commit().await.unwrap();
    wait_for_claims(console, 0).await;
}

async fn wait_for_claims(console: &Console, count: u32) {
    eventually("the console has read the claims", TIMEOUT, async || {
        let in_flight = console
            .queue("/jobs")
            .await
            .and_then(|it| it.queue.in_flight);
        (in_flight == Some(count)).then_some(()).ok_or(in_flight)
    })
    .await;
}

/// Runs `zooscope backlog`, and asserts its exit code and the phrases in its output.
async fn expect_backlog(console: &Console, arguments: &[&str], code: i32, phrases: &[&str]) {
    let url = console.url("");
    let arguments = [&["backlog", "--url", &url][..], arguments].concat();
    let (exit_code, text) = run_command(&arguments).await;

    let words = Vec::from_iter(text.split_whitespace()).join(" ");
    assert_eq!(exit_code, Some(code), "{text}");
    assert!(phrases.iter().all(|it| words.contains(it)), "{text}");
}

/// Asserts that one item waits in `/jobs`, and that its dead letter is not behind.
fn assert_backlog(profile: &BacklogProfile) {
    let rows = profile.queues.iter();
    let rows = rows.map(|it| (it.path.as_str(), it.waiting, it.figures.finished));
    assert_eq!(
        Vec::from_iter(rows),
        [("/jobs", Some(1), Some(4))],
        "{profile:?}"
    );

    let queue = &profile.queues[0];
    assert!(queue.has_claims && queue.behind_ms > Some(0), "{profile:?}");
}

#[tokio::test]
async fn figures_are_equal_live_after_a_restart_and_from_files() {
    let mut fixture = Fixture::start().await;
    let client = fixture.client().await;
    let console = &mut fixture.console;
    wait_for_recording(console).await;

    put(&client, "/jobs/taken", b"").await;
    create_items(&client, "/jobs/entries", "job", 6).await;
    let items = console.wait_for_items("/jobs", 6).await;
    console.execute_action(&dead_letter_action(&items[5])).await;
    attempt(console, &client, &items[0].name, false).await;
    for item in &items[..4] {
        attempt(console, &client, &item.name, true).await;
    }

    let counts = |figures: &QueueFigures| {
        let attempts = figures.attempts.map(|it| it.count);
        [
            figures.arrived,
            figures.finished,
            figures.returned,
            attempts,
        ]
    };
    let live = wait_for_ends(console, "/jobs", 4).await;
    assert_eq!(counts(&live), [6, 4, 1, 5].map(Some), "{live:?}");
    assert_eq!((live.removed, live.unknown_ends), (Some(1), Some(0)));
    assert_eq!(live.details.as_ref().unwrap().consumers[0].name, "worker-a");

    let consumer: ClientProfile = console
        .get_json("/clusters/test/history/client?name=worker-a")
        .await;
    let queues = consumer.queues.iter();
    let queues = queues.map(|it| (it.path.as_str(), it.attempts.count, it.all_attempts.count));
    assert_eq!(Vec::from_iter(queues), [("/jobs", 5, 5)]);

    assert_backlog(&console.get_json("/clusters/test/history/backlog").await);
    expect_backlog(console, &["--since", "1h"], 0, &["BEHIND", "/jobs"]).await;
    expect_backlog(
        console,
        &["/jobs"],
        0,
        &["One item was still waiting", "worker-a"],
    )
    .await;
    expect_backlog(console, &["/jobs-dead-letter"], 0, &["has dead letters"]).await;
    expect_backlog(console, &["/none"], 0, &["recorded no queue at /none"]).await;
    expect_backlog(console, &["jobs"], 2, &["did you mean /jobs"]).await;

    console.stop().await;
    console.restart().await;
    console.wait_until_live(TIMEOUT).await;
    let restarted = wait_for_ends(console, "/jobs", 4).await;
    assert_eq!(counts(&restarted), counts(&live));
    assert_eq!(
        (restarted.mean_wait_ms, restarted.attempts),
        (live.mean_wait_ms, live.attempts)
    );

    // The sums of the files end with their last transaction.
    put(&client, "/later", b"").await;
    let data = fixture.zookeeper.directory().join("data");
    let files = Console::open_files(&[&data]).await;
    let replayed: QueueHistory = files.get_json(&url("files", "/jobs")).await;
    assert_eq!(
        counts(&replayed.figures)[..3],
        counts(&live)[..3],
        "{replayed:?}"
    );
    let figures = &replayed.figures;
    assert_eq!((figures.removed, figures.unknown_ends), (Some(1), Some(0)));
    assert!(replayed.depth.contains(&Some(6.0)), "{replayed:?}");
    assert!(replayed.figures.details.unwrap().attempted.is_some());

    let arguments = ["backlog", "--json", "--from", data.to_str().unwrap()];
    let (_, text) = run_command(&arguments).await;
    let json = text.lines().find(|line| line.starts_with('{'));
    assert_backlog(&serde_json::from_str(json.expect(&text)).unwrap());
}

/// Sends a request to Solr's overseer, and answers it at once.
async fn solr_request(client: &Client, queue: &str) {
    let prefix = format!("{queue}/qnr-");
    let answer = create_sequential(client, &EPHEMERAL_SEQUENTIAL, &prefix, b"").await;
    let request = format!("{queue}/qn-{}", &answer[answer.len() - 10..]);

    client.create(&request, b"{}", &PERSISTENT).await.unwrap();
    client.delete(&request, None).await.unwrap();
    client.delete(&answer, None).await.unwrap();
}

#[tokio::test]
async fn quick_items_are_counted_and_other_children_are_not() {
    const SOLR: &str = "/solr/overseer/collection-queue-work";
    const COUNT: u64 = 200;

    let fixture = Fixture::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);
    wait_for_recording(console).await;

    // A queue is recognised by its first item.
    for (queue, prefix) in [(SOLR, "qn-"), ("/plain", "entry-100-")] {
        put(&client, queue, b"").await;
        let prefix = format!("{queue}/{prefix}");
        let first = create_sequential(&client, &PERSISTENT_SEQUENTIAL, &prefix, b"{}").await;
        console.wait_for_items(queue, 1).await;
        client.delete(&first, None).await.unwrap();
    }

    for _ in 0..COUNT {
        solr_request(&client, SOLR).await;

        // The console wakes Curator's consumers with such a child.
        let mut writer = client.new_multi_writer();
        writer.add_create("/plain/wake", b"", &PERSISTENT).unwrap();
        writer.add_delete("/plain/wake", None).unwrap();
        writer.commit().await.unwrap();

        let item =
            create_sequential(&client, &PERSISTENT_SEQUENTIAL, "/plain/entry-100-", b"").await;
        client.delete(&item, None).await.unwrap();
    }

    for queue in [SOLR, "/plain"] {
        let figures = wait_for_ends(console, queue, COUNT + 1).await;
        let expected = Some(COUNT + 1);
        assert_eq!(
            (figures.arrived, figures.finished),
            (expected, expected),
            "{queue}: {figures:?}"
        );
        assert_eq!((figures.returned, figures.attempts), (None, None));
    }
    expect_backlog(console, &["/plain"], 0, &["cannot see the consumers"]).await;
}
