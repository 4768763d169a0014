//! Tests the verdicts with kazoo: whether a path is a lock or an election, the usual length of a
//! hold, holders that were released by force, and an exhausted sequence counter.

use harness::console::run_command;
use harness::lock_fixture::release_action;
use harness::zookeeper::{options, wait_for_children};
use harness::{Console, Fixture, TIMEOUT, eventually};
use serde_json::json;
use zooscope_protocol::finding::FixKind;
use zooscope_protocol::history::problem::{ProblemList, ProblemRow};
use zooscope_protocol::tree::lock::KindEvidence;
use zooscope_protocol::{FindingCode, Severity};

use crate::problems::wait_for_report;

/// With these thresholds, the holds of these tests count as short even on a busy machine.
pub(crate) const THRESHOLDS: &str = "[thresholds]\nheld_s = [60, 60, 60]\nwaiting_s = [1, 1, 2]\n";

/// Waits until the open problems have exactly these keys and verdicts.
pub(crate) async fn wait_for_problems(
    console: &Console,
    expected: &[(&str, FindingCode, Severity)],
) -> Vec<ProblemRow> {
    eventually("the open problems are as expected", TIMEOUT, async || {
        let list: ProblemList = console.get_json("/clusters/test/problems?open=true").await;
        let verdicts = list
            .items
            .iter()
            .map(|row| (row.key.as_str(), row.finding.code(), row.finding.severity));

        match !list.incomplete && verdicts.eq(expected.iter().copied()) {
            true => Ok(list.items),
            false => Err(list),
        }
    })
    .await
}

/// The exit code and the output of `zooscope problems --fail-on critical`.
async fn problems_without_console(fixture: &Fixture) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("console.toml");
    let connect = fixture.zookeeper.connect();
    let cluster = format!("[[cluster]]\nname = 'test'\nzookeeper = '{connect}'\n");
    std::fs::write(&config, format!("{THRESHOLDS}{cluster}")).unwrap();

    let arguments = [
        "problems",
        "--fail-on",
        "critical",
        "--config",
        config.to_str().unwrap(),
    ];
    let (code, output) = run_command(&arguments).await;
    (code, unwrapped(&output))
}

/// Joins the wrapped lines of an output, because the place where a sentence wraps depends on the
/// durations and addresses in it.
pub(crate) fn unwrapped(output: &str) -> String {
    let lines: Vec<&str> = output.lines().map(str::trim).collect();
    lines.join(" ")
}

#[tokio::test]
async fn short_holds_show_a_lock_also_after_a_restart() {
    let mut fixture = Fixture::start_with(options(), THRESHOLDS).await;
    let kazoo = fixture.kazoo().await;
    let observer = fixture.client().await;
    let console = &fixture.console;

    kazoo.connect_client("worker").await;
    for order in 1..=10 {
        let path = format!("/locks/order-{order}");
        kazoo
            .create("worker", &path, "Lock", &path, json!({}))
            .await;
        kazoo.hold(&path).await;
        console.wait_for_holder(&path).await;

        kazoo.release(&path).await.unwrap();
        observer.delete(&path, None).await.unwrap();
    }

    kazoo
        .queue_for_lock(&observer, "/locks/order-17", &["ann", "bob"])
        .await;
    kazoo
        .queue_for_lock(&observer, "/locks/deploy", &["api-1", "api-2"])
        .await;
    for name in ["leader", "standby"] {
        kazoo
            .create_client(name, "Election", "/app/leader", json!({}))
            .await;
    }
    kazoo
        .queue_up(&observer, "/app/leader", &["leader", "standby"])
        .await;
    console
        .wait_for_lock("/app/leader", |lock| lock.waiter_count == 1)
        .await;

    let expected = [
        (
            "lock:/locks/order-17",
            FindingCode::HeldLong,
            Severity::Critical,
        ),
        (
            "lock:/locks/deploy",
            FindingCode::HeldLongOrElection,
            Severity::Warn,
        ),
    ];
    let rows = wait_for_problems(console, &expected).await;
    assert!(
        rows[0].sentence.contains(" A hold typically takes "),
        "{}",
        rows[0].sentence
    );
    assert_eq!(
        rows[0].fix.as_ref().map(|fix| fix.kind),
        Some(FixKind::Release)
    );
    assert_eq!(rows[1].fix, None);
    assert_eq!(rows[1].possible_elections.len(), 1);

    fixture.console.stop().await;
    fixture.console.restart().await;
    wait_for_problems(&fixture.console, &expected).await;
    let lock = fixture.console.lock("/locks/order-17").await.unwrap().lock;
    assert_eq!(lock.kind_evidence, KindEvidence::ShortHolds);

    let url = fixture.console.url("");
    for (command, part) in [
        (&["locks"][..], "  1        standby\n"),
        (&["who", "/app/leader"], "\nstandby  "),
        (&["who", "/locks/deploy"], ": mutex or election, "),
    ] {
        let (_, output) = run_command(&[command, &["--url", &url]].concat()).await;
        assert!(output.contains(part), "{output}");
    }

    let (_, output) = run_command(&["who", "/locks/order-17", "--url", &url]).await;
    assert!(
        unwrapped(&output).contains(", usually held for "),
        "{output}"
    );

    // Without a console there is no recording, so nothing shows that the orders are locks.
    let (code, output) = problems_without_console(&fixture).await;
    assert_eq!(code, Some(0), "{output}");
    for part in [
        "Held for ≤ ",
        ", 1 waiting. api-1 holds /locks/deploy.",
        "If /locks/deploy elects a leader",
    ] {
        assert!(output.contains(part), "{output}");
    }
    assert!(!output.contains("/app/leader"), "{output}");
}

#[tokio::test]
async fn late_console_tells_a_stuck_lock_from_a_crash_loop() {
    const ATTEMPTS: usize = 100;
    const LOCK: &str = "/locks/payroll";
    const ELECTION: &str = "/locks/scheduler";

    let mut fixture = Fixture::start_with(options(), THRESHOLDS).await;
    let kazoo = fixture.kazoo().await;
    let observer = fixture.client().await;
    fixture.console.stop().await;

    kazoo.create_client("worker", "Lock", LOCK, json!({})).await;
    for _ in 0..ATTEMPTS {
        kazoo.hold("worker").await;
        kazoo.release("worker").await.unwrap();
    }
    kazoo.queue_for_lock(&observer, LOCK, &["ann", "bob"]).await;

    // In the election, a standby crashes as many times as the lock above was acquired, and then
    // takes over. Both directories have then seen many contenders, but in the election most of them
    // never became the holder.
    let end = async |client: &str| kazoo.command(json!({"do": "end", "client": client})).await;
    let start = async |client: &str, count| {
        kazoo
            .create_client(client, "Lock", ELECTION, json!({}))
            .await;
        kazoo.start_acquiring(client).await;
        wait_for_children(&observer, ELECTION, count).await;
    };
    start("old leader", 1).await;
    for number in 0..ATTEMPTS {
        let standby = format!("standby-{number}");
        start(&standby, 2).await;
        end(&standby).await;
    }
    start("leader", 2).await;
    end("old leader").await;
    start("standby", 2).await;

    fixture.console.restart().await;
    let expected = [
        (
            "lock:/locks/payroll",
            FindingCode::HeldLong,
            Severity::Critical,
        ),
        (
            "lock:/locks/scheduler",
            FindingCode::HeldLongOrElection,
            Severity::Warn,
        ),
    ];
    wait_for_problems(&fixture.console, &expected).await;

    let (code, output) = problems_without_console(&fixture).await;
    assert_ne!(code, Some(0), "{output}");
    for part in [
        "ann is blocking 1 client",
        "(typically",
        "estimated)",
        "leader holds /locks/scheduler",
    ] {
        assert!(output.contains(part), "{output}");
    }
}

#[tokio::test]
async fn released_holder_is_named_until_it_ends_or_is_dismissed() {
    let mut fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    for (name, path) in [("ann", "/a"), ("bob", "/b")] {
        kazoo.hold_lock(name, path).await;
        let holder = fixture.console.wait_for_holder(path).await;
        fixture
            .console
            .execute_action(&release_action(&holder))
            .await;
    }

    let note = |key| (key, FindingCode::ReleasedHolderAlive, Severity::Warn);
    let both = [
        note("released_holder_alive:/a"),
        note("released_holder_alive:/b"),
    ];
    let rows = wait_for_problems(&fixture.console, &both).await;
    assert!(
        rows[0].sentence.starts_with("ann (session 0x"),
        "{}",
        rows[0].sentence
    );
    assert_eq!(kazoo.report().await.get("ann").unwrap().holds, Some(true));

    wait_for_report(
        &fixture.console,
        "released_holder_alive:/a",
        "Force-released by",
    )
    .await;

    fixture.console.stop().await;
    fixture.console.restart().await;
    let console = &fixture.console;
    wait_for_problems(console, &both).await;

    kazoo.command(json!({"do": "end", "client": "ann"})).await;
    wait_for_problems(console, &both[1..]).await;

    let url = "/clusters/test/problems/dismiss";
    assert_eq!(console.post(url, &json!({"path": "/a"})).await.status, 404);
    assert_eq!(console.post(url, &json!({"path": "/b"})).await.status, 204);

    // The dismissal is saved before it is confirmed.
    fixture.console.crash().await;
    let console = &fixture.console;
    console.wait_until_live(TIMEOUT).await;
    assert_eq!(console.post(url, &json!({"path": "/b"})).await.status, 404);
    wait_for_problems(console, &[]).await;

    let audit = console.get("/audit?kind=mute").await.text;
    assert!(
        audit.contains("dismiss the problem about the previous holders of /b"),
        "{audit}"
    );
}

/// A snapshot in which the counter of `/full` is at its last number. Two billion real contenders
/// would take days.
fn snapshot_with_used_up_counter() -> Vec<u8> {
    const OPEN_ACL: i64 = -1;

    let text = |text: &str| [&(text.len() as u32).to_be_bytes(), text.as_bytes()].concat();
    let znode = |path: &str, counter: i32| {
        // The stat follows the empty data and the ACL. Its fields are czxid, mzxid, ctime, mtime,
        // version, cversion, aversion, ephemeralOwner and pzxid.
        let stat = [&[0; 36][..], &counter.to_be_bytes(), &[0; 20]].concat();
        [text(path), text(""), OPEN_ACL.to_be_bytes().to_vec(), stat].concat()
    };

    // The header consists of the magic number, the version, the database id, and empty lists of
    // sessions and ACLs.
    let header = [
        &b"ZKSN"[..],
        &2_i32.to_be_bytes(),
        &(-1_i64).to_be_bytes(),
        &[0; 8],
    ]
    .concat();
    let znodes = [
        znode("", 0),
        znode("/zookeeper", 0),
        znode("/zookeeper/quota", 0),
        znode("/full", i32::MAX),
    ];
    let content = [header, znodes.concat(), text("/")].concat();

    let checksum = u64::from(simd_adler32::adler32(&content.as_slice()));
    [content, checksum.to_be_bytes().to_vec(), text("/")].concat()
}

#[tokio::test]
async fn all_contenders_hold_at_the_last_sequence_number() {
    let folder = tempfile::tempdir().unwrap();
    let files = folder.path().join("version-2");
    std::fs::create_dir(&files).unwrap();
    std::fs::write(files.join("snapshot.1"), snapshot_with_used_up_counter()).unwrap();

    let mut options = options();
    options
        .extra
        .push(format!("dataDir={}", folder.path().display()));
    let fixture = Fixture::start_with(options, "").await;
    let kazoo = fixture.kazoo().await;
    for name in ["ann", "bob", "cy"] {
        kazoo.hold_lock(name, "/full").await;
    }

    let lock = fixture
        .console
        .wait_for_lock("/full", |lock| lock.held_by == 3)
        .await;
    assert_eq!(lock.waiter_count, 0);

    let expected = [("lock:/full", FindingCode::SequenceEnd, Severity::Critical)];
    let rows = wait_for_problems(&fixture.console, &expected).await;
    assert!(
        rows[0]
            .sentence
            .starts_with("3 clients hold this lock at the same time."),
        "{}",
        rows[0].sentence
    );
}
