//! The demo.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use harness::console::CLUSTER;
use harness::demo::{
    BILLING, DEADLOCK, DEMO, EMAILS, EXPORTS, POISON_ITEM, STORY_TIMEOUT, STUCK_ITEM, STUCK_LOCK,
    THUMBS, open_problems, wait_for_problem,
};
use harness::peers::workload_options;
use harness::zookeeper::options;
use harness::{Console, Fixture, TIMEOUT, eventually};
use serde_json::json;
use zooscope_demo::workload::{self, Workload};
use zooscope_demo::{ClientEvent, ClientLog, Observer, Pace};
use zooscope_protocol::action::remedy::RemedyKind;
use zooscope_protocol::api::{ClusterBody, LockBody, Page, QueueBody};
use zooscope_protocol::finding::HarmLevel;
use zooscope_protocol::history::LockTimeline;
use zooscope_protocol::history::problem::{Fix, ProblemRow};
use zooscope_protocol::stream::view::ApplicationList;
use zooscope_protocol::tree::lock::KindEvidence;
use zooscope_protocol::{Action, ClusterStatus, FindingCode};

/// The locks that the demo's workload uses.
const LOCKS: [&str; 14] = [
    "/app/election/leader",
    "/app/election/scheduler",
    "/app/locks/account-a",
    "/app/locks/account-b",
    "/app/locks/billing",
    "/app/locks/index",
    "/app/locks/inventory",
    "/app/locks/invoices",
    "/app/locks/ledger",
    "/app/locks/nightly",
    "/app/locks/report",
    "/app/locks/schema",
    "/app/rw/catalog",
    "/app/semaphores/uploads",
];
const QUEUES: [&str; 7] = [
    "/jobs/audit",
    EMAILS,
    EXPORTS,
    "/jobs/imports",
    "/jobs/mail",
    "/jobs/thumbs",
    "/jobs/webhooks",
];
const HUNG_CONSUMER: &str = "thumbnailer-03";

type Holders = BTreeMap<String, BTreeSet<String>>;

fn logged_events(console: &Console) -> Vec<ClientEvent> {
    let log = std::fs::read_to_string(console.data_dir().join("clients.jsonl")).unwrap_or_default();

    // The last line may be incomplete.
    log.lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect()
}

fn logged_holders(console: &Console) -> Holders {
    let mut holders = Holders::new();
    for event in logged_events(console) {
        let Some(lock) = event.lock else { continue };
        let held = holders.entry(lock).or_default();
        match event.event.as_str() {
            "acquired" => drop(held.insert(event.session)),
            "released" | "lost" => drop(held.remove(&event.session)),
            _ => {}
        }
    }

    holders
}

async fn shown_holders(console: &Console) -> Holders {
    let page: Page<LockBody> = console.get_json("/clusters/demo/locks?limit=1000").await;
    let sessions = |body: &LockBody| {
        body.lock
            .holders
            .iter()
            .filter_map(|holder| Some(holder.session?.to_string()))
            .collect()
    };

    page.items
        .iter()
        .map(|body| (body.lock.path.to_string(), sessions(body)))
        .collect()
}

/// The only test that runs the demo at its real pace. `make bench` measures the times.
#[tokio::test]
async fn demo_blames_the_hanging_worker_first() {
    let console = Console::start_demo(Pace::Story).await;
    let clusters: Vec<ClusterBody> = console.get_json("/clusters").await;
    let connect = &clusters[0].info.connect;
    assert_eq!(connect.split(',').count(), 3, "{connect}");

    let log = console.log();
    assert!(log.contains("Waiting up to 5 minutes"), "{log}");

    tokio::join!(follow_story(&console), compare_locks_with_log(&console));
    wait_for_hung_consumer(&console).await;
    wait_for_healthy_kafka(&console).await;
}

/// Waits until the demo's consumer hangs. It already does when the lock turns critical, although it
/// is not reported as a problem yet.
async fn wait_for_hung_consumer(console: &Console) {
    /// A consumer counts as hung after this time, which is about three times its longest work on an
    /// item.
    const MIN_HANG_MS: u64 = 8_000;

    let url = format!("/clusters/demo/history/lock?path={THUMBS}");
    let has_hung_consumer = |timeline: &LockTimeline| {
        timeline.contenders.iter().any(|claim| {
            claim.identity.as_deref() == Some(HUNG_CONSUMER)
                && claim.ended.is_none()
                && claim.joined.millis_until(timeline.to) >= MIN_HANG_MS
        })
    };
    let timeline = console.wait_for_json(&url, has_hung_consumer).await;

    for consumer in ["thumbnailer-01", "thumbnailer-02", HUNG_CONSUMER] {
        let claims = timeline.contenders.iter();
        let count = claims
            .filter(|claim| claim.identity.as_deref() == Some(consumer))
            .count();
        assert!(count >= 10, "{consumer} took {count} items");
    }

    let url = format!("/clusters/demo/queues/at?path={THUMBS}");
    console
        .wait_for_json(&url, |body: &QueueBody| body.queue.depth >= 6)
        .await;
}

async fn wait_for_healthy_kafka(console: &Console) {
    eventually("Kafka is healthy and has a leader", TIMEOUT, async || {
        let list: ApplicationList = console.get_json("/clusters/demo/applications").await;
        let is_healthy = list.items.iter().any(|application| {
            let leader = application.leader.as_ref();
            application.key == "Kafka/kafka"
                && leader.is_some_and(|leader| leader.label().starts_with("broker "))
                && application.members == 3
                && application.problems == 0
        });
        is_healthy.then_some(()).ok_or(list)
    })
    .await;
}

async fn follow_story(console: &Console) {
    let is_stuck_lock = |problem: &ProblemRow| {
        let mut findings = problem.symptoms.iter().chain([&problem.finding]);
        let is_unsure = findings.any(|finding| finding.code() == FindingCode::HeldLongOrElection);
        assert!(
            !is_unsure && problem.possible_elections.is_empty(),
            "{problem:?}"
        );

        problem.finding.code() == FindingCode::HeldLong
    };

    let warning = wait_for_problem(console, DEMO, STUCK_LOCK, is_stuck_lock).await;
    let mut events = logged_events(console).into_iter();
    let last_hold =
        events.rfind(|event| event.lock.as_deref() == Some(BILLING) && event.event == "acquired");
    assert_eq!(warning.harm.level, HarmLevel::Warn);
    assert_eq!(warning.blocker, Some(last_hold.unwrap().client));

    let is_critical =
        |problem: &ProblemRow| is_stuck_lock(problem) && problem.harm.level == HarmLevel::Critical;
    let critical = wait_for_problem(console, DEMO, STUCK_LOCK, is_critical).await;
    assert_eq!(critical.blocker, warning.blocker);
    assert_eq!(critical.harm.blocked, 7);

    let problems = open_problems(console, DEMO).await;
    assert_eq!(problems[0].key.as_str(), STUCK_LOCK);
    for problem in problems {
        let is_later = [STUCK_ITEM, POISON_ITEM, DEADLOCK].contains(&problem.key.as_str());
        assert!(!is_later, "{problem:?}");
    }

    wait_for_problem(console, DEMO, STUCK_LOCK, |problem| {
        let clients = problem.clients.iter();
        let hosts = clients.filter_map(|client| Some(client.address.as_ref()?.split_once(':')?.0));
        hosts.collect::<BTreeSet<_>>().len() > 3
    })
    .await;
}

async fn compare_locks_with_log(console: &Console) {
    eventually(
        "the demo is live with all its locks and queues",
        Duration::from_secs(60),
        async || {
            let clusters: Vec<ClusterBody> = console.get_json("/clusters").await;
            let queues: Page<QueueBody> = console.get_json("/clusters/demo/queues").await;
            let queues: Vec<String> = queues
                .items
                .iter()
                .map(|body| body.queue.path.to_string())
                .collect();

            let locks: Vec<String> = shown_holders(console).await.into_keys().collect();
            let has_family = locks.iter().any(|lock| lock.starts_with("/locks/order-"));
            let complete = has_family
                && LOCKS
                    .iter()
                    .all(|lock| locks.iter().any(|known| known == lock))
                && QUEUES
                    .iter()
                    .all(|queue| queues.iter().any(|known| known == queue));

            if complete && clusters[0].info.status == ClusterStatus::Live {
                Ok(())
            } else {
                Err((locks, queues))
            }
        },
    )
    .await;

    // Compare a lock only if its log did not change during the request.
    let mut matched = BTreeSet::new();
    eventually(
        "each lock matches the client log",
        Duration::from_secs(60),
        async || {
            let before = logged_holders(console);
            let shown = shown_holders(console).await;
            let after = logged_holders(console);
            let none = BTreeSet::new();
            for lock in LOCKS {
                let sessions = |holders: &Holders| holders.get(lock).unwrap_or(&none).clone();
                // The nightly lock is held only from time to time, so it is also compared while it
                // is free.
                let held = !sessions(&after).is_empty() || lock == "/app/locks/nightly";
                if held
                    && sessions(&before) == sessions(&after)
                    && sessions(&shown) == sessions(&after)
                {
                    matched.insert(lock);
                }
            }

            let unmatched: Vec<_> = LOCKS
                .iter()
                .filter(|lock| !matched.contains(*lock))
                .collect();
            if unmatched.is_empty() {
                Ok(())
            } else {
                Err((format!("{unmatched:?}"), before, shown))
            }
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn demo_offers_only_fixes_that_work() {
    let thresholds = "[thresholds]\nwaiting_s = [10, 12, 60]\ntaken_s = 12\nreturns = 3\n";
    let Fixture { console, zookeeper } = Fixture::start_with(options(), thresholds).await;
    let log = ClientLog::to_file(&console.data_dir().join("clients.jsonl")).unwrap();
    let seen_holds = Arc::new(SeenHolds::default());
    let workload = Workload::start(workload::Options {
        observer: Some(seen_holds.clone()),
        ..workload_options(&zookeeper.connect(), log)
    })
    .await;
    assert_eq!(workload.missing_kazoo(), None);

    tokio::join!(
        fix_stuck_lock(&console, &seen_holds),
        fix_deadlock(&console),
        fix_poison_item(&console),
        fix_stuck_item(&console),
    );
    workload.stop().await;
}

/// Tells the demo how many holds the console has seen, so that the billing worker hangs only after
/// enough of them. A busy console misses holds, and then cannot tell the lock from an election.
#[derive(Debug, Default)]
struct SeenHolds(AtomicUsize);

impl Observer for SeenHolds {
    fn hold_count(&self, _: &str) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

async fn fix_stuck_lock(console: &Console, seen_holds: &SeenHolds) {
    eventually("the lock has short holds", STORY_TIMEOUT, async || {
        let evidence = console
            .lock(BILLING)
            .await
            .map(|body| body.lock.kind_evidence);
        let is_known = matches!(
            evidence,
            Some(KindEvidence::ShortHolds | KindEvidence::Handovers)
        );
        is_known.then_some(()).ok_or(evidence)
    })
    .await;
    // The console now knows that this is a lock, so let the billing worker hang.
    seen_holds.0.store(usize::MAX, Ordering::Relaxed);

    let fix = wait_for_fix(console, STUCK_LOCK).await;

    // The worker does not listen to requests to release.
    eventually(
        "only these remedies are offered",
        STORY_TIMEOUT,
        async || {
            let holders = console.lock(BILLING).await.unwrap().remedies.unwrap();
            let offered = holders[0].remedies.iter().filter(|remedy| remedy.offered);
            let offered: Vec<RemedyKind> = offered.map(|remedy| remedy.kind).collect();
            (offered == [RemedyKind::Stop, RemedyKind::Release])
                .then_some(())
                .ok_or(offered)
        },
    )
    .await;

    let earlier_events = logged_events(console).len();
    take_fix(console, fix).await;
    eventually("all eight workers finish a hold", TIMEOUT, async || {
        let finished: BTreeSet<String> = logged_events(console)
            .into_iter()
            .skip(earlier_events)
            .filter(|event| event.lock.as_deref() == Some(BILLING) && event.event == "released")
            .map(|event| event.client)
            .collect();
        (finished.len() == 8).then_some(()).ok_or(finished)
    })
    .await;
    wait_until_gone(console, STUCK_LOCK).await;

    let note = format!("{}:{BILLING}", FindingCode::ReleasedHolderAlive);
    take_fix(console, wait_for_fix(console, &note).await).await;
    wait_until_gone(console, &note).await;
}

async fn fix_deadlock(console: &Console) {
    let fix = wait_for_fix(console, DEADLOCK).await;
    let lock = fix.path.to_string();

    take_fix(console, fix).await;
    wait_until_gone(console, DEADLOCK).await;
    wait_for_loss(console, &lock).await;
}

async fn fix_poison_item(console: &Console) {
    const DEAD_LETTERS: &str = "/jobs/webhooks-dead-letter";

    take_fix(console, wait_for_fix(console, POISON_ITEM).await).await;
    wait_until_gone(console, POISON_ITEM).await;

    let letter = console.wait_for_items(DEAD_LETTERS, 1).await.remove(0);
    assert!(String::from_utf8_lossy(&letter.preview.0).contains("poison"));

    let target = console.wait_for_target(letter.path.as_str()).await;
    let (_, replayed) = console.execute_action(&Action::Replay(target)).await;
    assert!(replayed.created.is_some());
}

async fn fix_stuck_item(console: &Console) {
    let blames_consumer = |problem: &ProblemRow| problem.blocker.as_deref() == Some(HUNG_CONSUMER);
    wait_for_problem(console, CLUSTER, STUCK_ITEM, blames_consumer).await;

    take_fix(console, wait_for_fix(console, STUCK_ITEM).await).await;
    wait_for_loss(console, THUMBS).await;
    wait_until_gone(console, STUCK_ITEM).await;
}

async fn wait_for_fix(console: &Console, key: &str) -> Fix {
    let problem = wait_for_problem(console, CLUSTER, key, |problem| problem.fix.is_some()).await;
    problem.fix.unwrap()
}

async fn take_fix(console: &Console, fix: Fix) {
    if let Some(action) = fix.action() {
        console.execute_action(&action).await;
        return;
    }

    let url = format!("/clusters/{CLUSTER}/problems/dismiss");
    let reply = console.post(&url, &json!({"path": fix.path})).await;
    assert_eq!(reply.status, 204, "{}", reply.text);
}

async fn wait_until_gone(console: &Console, key: &str) {
    eventually(&format!("{key} is gone"), STORY_TIMEOUT, async || {
        let problems = open_problems(console, CLUSTER).await;
        let problem = problems.iter().find(|problem| problem.key.as_str() == key);
        problem.map_or(Ok(()), |problem| Err(problem.sentence.clone()))
    })
    .await;
}

/// Waits until a client has noticed that its lock or item was taken away.
async fn wait_for_loss(console: &Console, path: &str) {
    eventually(&format!("a client has lost {path}"), TIMEOUT, async || {
        let mut events = logged_events(console).into_iter();
        let is_loss = |event: ClientEvent| {
            event.event == "lost" && event.lock.or(event.queue).as_deref() == Some(path)
        };
        events.any(is_loss).then_some(()).ok_or(())
    })
    .await;
}
