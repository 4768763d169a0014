//! Findings about locks and items, and items that keep returning to their queue.

use std::time::Duration;

use harness::queue_fixture::{count_items, dead_letter_action, refusal_code};
use harness::waits::wait_for_finding;
use harness::zookeeper::{self, options};
use harness::{Console, Fixture, ObjectState, TIMEOUT, eventually};
use serde_json::json;
use zooscope_protocol::action::audit::AuditAction;
use zooscope_protocol::api::NodeBody;
use zooscope_protocol::stream::view::FindingList;
use zooscope_protocol::tree::znode::Watchers;
use zooscope_protocol::{FindingCode, FindingScope, RefusalCode, Severity, ZnodePath};

const THRESHOLDS: &str = "[thresholds]\ntaken_s = 2\nreturns = 3\n";

#[tokio::test]
async fn lock_finding_follows_configured_threshold() {
    let low = "[thresholds]\nheld_s = [1, 1, 3600]\nwaiting_s = [1, 3600, 3600]\n";
    let high = "[thresholds]\nheld_s = [3600, 3600, 3600]\nwaiting_s = [3600, 3600, 3600]\n";
    let fixture = Fixture::start_with(options(), low).await;
    let kazoo = fixture.kazoo().await;
    let lenient = Console::start_with_config(&fixture.zookeeper.connect(), high).await;
    lenient.wait_until_live(TIMEOUT).await;
    kazoo
        .queue_for_lock(
            &fixture.client().await,
            "/reports/nightly",
            &["holder", "waiter"],
        )
        .await;

    let findings = async |console: &Console| -> Vec<(FindingCode, Severity)> {
        let list: FindingList = console.get_json("/clusters/test/findings").await;
        let is_this_lock = |about: &FindingScope| {
            about
                .path()
                .is_some_and(|path| path.as_str() == "/reports/nightly")
        };

        list.rows
            .into_iter()
            .filter(|finding| is_this_lock(&finding.about))
            .map(|finding| (finding.code(), finding.severity))
            .collect()
    };

    eventually("both findings exist", TIMEOUT, async || {
        let findings = findings(&fixture.console).await;
        let expected = [
            (FindingCode::HeldLongOrElection, Severity::Warn),
            (FindingCode::WaitingLong, Severity::Info),
        ];
        let all = expected.iter().all(|finding| findings.contains(finding));
        if all { Ok(()) } else { Err(findings) }
    })
    .await;

    assert_eq!(
        findings(&lenient).await,
        [],
        "other thresholds create no findings"
    );
}

#[tokio::test]
async fn returning_kazoo_item_is_reported_and_dead_lettered() {
    let fixture = Fixture::start_with(options(), THRESHOLDS).await;
    let kazoo = fixture.kazoo().await;
    let console = &fixture.console;
    let session = kazoo
        .create_client("slow", "LockingQueue", "/workers/reports", json!({}))
        .await;
    kazoo
        .create_client("failing", "LockingQueue", "/workers/mail", json!({}))
        .await;
    kazoo.put("slow", "a long report").await;
    assert_eq!(kazoo.take("slow").await, "a long report");

    kazoo.put("failing", "poison").await;

    let fail = async {
        while kazoo.take("failing").await.is_string() {
            tokio::time::sleep(Duration::from_millis(200)).await;
            kazoo
                .command(json!({"do": "give_back", "object": "failing"}))
                .await;
            // Without this pause, the console would have only a millisecond to move the item.
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };

    let act = async {
        let long = wait_for_finding(console, FindingCode::TakenLong, "/workers/reports").await;
        assert!(
            long.statement.to_string().contains(&session),
            "{}",
            long.statement
        );
        dead_letter_returning_item(console, "/workers/mail", "poison").await;
    };

    // Both futures end when the item has been moved away.
    tokio::join!(fail, act);
    let taken = console
        .wait_for_items("/workers/reports", 1)
        .await
        .remove(0);
    assert_eq!(
        refusal_code(console, &dead_letter_action(&taken)).await,
        RefusalCode::Taken
    );

    let client = fixture.client().await;
    let items = count_items(
        &client,
        &["/workers/mail/entries", "/workers/mail-dead-letter"],
    )
    .await;

    assert_eq!(
        items.into_iter().collect::<Vec<_>>(),
        [("poison".to_owned(), 1)]
    );
}

/// Moves an item that keeps returning to the dead letters, although it has changed since the
/// operator saw it.
async fn dead_letter_returning_item(console: &Console, queue: &str, data: &str) {
    let item = console.wait_for_items(queue, 1).await.remove(0);
    assert_eq!(item.preview.0, data.as_bytes());
    wait_for_finding(console, FindingCode::PoisonLoop, queue).await;

    let item = console.wait_for_items(queue, 1).await.remove(0);
    tokio::time::sleep(Duration::from_secs(1)).await;
    let (_, executed) = console.execute_action(&dead_letter_action(&item)).await;
    let letter = executed.created.expect("the item was moved");
    assert_eq!(
        letter.parent(),
        ZnodePath::parse(&format!("{queue}-dead-letter")).ok()
    );

    let origin = eventually("the letter has its origin", TIMEOUT, async || {
        let letter = console
            .wait_for_items(&format!("{queue}-dead-letter"), 1)
            .await
            .remove(0);
        letter.dead_letter_origin.ok_or(letter.name)
    })
    .await;

    let log: AuditAction = console
        .get_json(&format!("/audit/{}", executed.audit_id))
        .await;
    let end = log.lines.last().expect("an outcome");
    assert_eq!(
        end.path,
        Some(origin.origin.to_string()),
        "the log has the item's last znode"
    );

    assert_eq!(
        end.identity.map(|identity| identity.czxid),
        Some(origin.czxid)
    );
}

#[tokio::test]
async fn barrier_lists_its_waiters_without_a_finding() {
    let fixture = Fixture::start().await;
    let kazoo = fixture.kazoo().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    zookeeper::put(&client, "/barrier", b"").await;
    let _child_watch = client.list_and_watch_children("/barrier").await.unwrap();

    let mut sessions = Vec::new();
    for name in ["first", "second"] {
        sessions.push(
            kazoo
                .create_client(name, "Barrier", "/barrier", json!({}))
                .await,
        );
        kazoo.start_acquiring(name).await;
    }
    eventually("both clients watch", TIMEOUT, async || {
        let watches = fixture.zookeeper.four_letter_word("wchp").await.unwrap();
        let count = watches.matches("0x").count();
        // The third watch is the console's own.
        if count == 3 { Ok(()) } else { Err(watches) }
    })
    .await;

    let (barrier, root) = tokio::join!(
        wait_for_watchers(console, "/barrier"),
        wait_for_watchers(console, "/")
    );
    let listed: Vec<_> = barrier
        .sessions
        .iter()
        .map(|watcher| watcher.session.to_string())
        .collect();
    assert_eq!(listed, sessions);
    assert!(barrier.is_complete && barrier.sessions[0].client.is_some());
    assert_eq!(root.total, 0, "the console's own watch is left out");

    let list: FindingList = console.get_json("/clusters/test/findings").await;
    assert_eq!(list.rows, []);

    client.delete("/barrier", None).await.unwrap();
    kazoo.wait_for_state("first", ObjectState::Idle).await;
}

#[tokio::test]
async fn watchers_are_unknown_without_wchp() {
    let mut options = options();
    options.admin_server = false;
    options
        .extra
        .push("4lw.commands.whitelist=srvr,cons,dump".to_owned());
    let fixture = Fixture::start_with(options, "").await;

    let watchers = wait_for_watchers(&fixture.console, "/zookeeper").await;
    assert!(!watchers.is_complete);
    let problem = watchers.missing[0].problem_text().unwrap();
    assert!(problem.contains("reach the AdminServer"), "{problem}");
}

async fn wait_for_watchers(console: &Console, path: &str) -> Watchers {
    eventually("the servers were asked", TIMEOUT, async || {
        let url = format!("/clusters/test/node?path={path}");
        let body: NodeBody = console.get_json(&url).await;
        body.watchers.ok_or(())
    })
    .await
}

#[tokio::test]
async fn large_znode_is_reported_by_the_limit_of_its_cluster() {
    let zookeeper = zookeeper::start(options()).await;
    let client = zookeeper::client(&zookeeper.connect()).await;
    zookeeper::put(&client, "/large", &vec![0; 1_040_000]).await;
    zookeeper::put(&client, "/small", &vec![0; 500_000]).await;

    for (setting, expected) in [("", vec!["/large"]), ("jute_maxbuffer = 4194304", vec![])] {
        let connect = zookeeper.connect();
        let config = format!("[[cluster]]\nname = 'test'\nzookeeper = '{connect}'\n{setting}");
        let console = Console::start_configured(&config).await;
        console.wait_until_live(TIMEOUT).await;

        let found: FindingList = console
            .get_json("/clusters/test/findings?code=data_size")
            .await;
        let paths: Vec<String> = found.rows.iter().map(|row| row.about.to_string()).collect();
        assert_eq!(paths, expected);
    }
}
