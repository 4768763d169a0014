//! Kills the console or ZooKeeper at each step of an action. Every item must exist exactly once
//! afterwards, or be restorable. `ZOOSCOPE_CRASHES` sets the number of rounds.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use harness::job::job_request;
use harness::job::{job_deletion, restore_job};
use harness::queue_fixture::{
    child_names, count_items, create_items, dead_letter_action, requeue_action,
};
use harness::tree::assert_matches_tree;
use harness::tree::read_tree;
use harness::wait::env_count;
use harness::zookeeper::{self, PERSISTENT};
use harness::{Console, Fixture, confirmation, eventually};
use zookeeper_client::{Client, Error};
use zooscope_protocol::action::Restore;
use zooscope_protocol::action::audit::{AuditEntry, AuditKind, AuditOutcome};
use zooscope_protocol::action::job::JobAction;
use zooscope_protocol::{Action, Step};

/// The failpoints, in the order in which an execution reaches them. `in_flight` kills the process
/// while the transaction is being sent.
pub(crate) const FAILPOINTS: [&str; 9] = [
    "reviewed",
    "intent",
    "read",
    "prepared",
    "kept",
    "read_again",
    "committed",
    "concluded",
    "in_flight",
];
const OPERATIONS: [Operation; 4] = [
    Operation::Requeue,
    Operation::DeadLetter,
    Operation::Job,
    Operation::DeleteTree,
];
pub(crate) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug, Clone, Copy, PartialEq)]
enum Operation {
    Requeue,
    DeadLetter,
    Job,
    /// Deletes a subtree while another client writes into it.
    DeleteTree,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Victim {
    Console,
    ZooKeeper,
}

/// Returns the combination of operation, failpoint and victim that a round tests.
fn crash_case(round: u32) -> (Operation, &'static str, Victim) {
    // The step of 23 has no common factor with the number of combinations, so every combination is
    // visited before one repeats. The index then encodes the victim, the operation and the
    // failpoint.
    let all = u32::try_from(OPERATIONS.len() * FAILPOINTS.len() * 2).unwrap();
    let index = usize::try_from(round * 23 % all).unwrap();
    let victim = if index % 2 == 0 {
        Victim::Console
    } else {
        Victim::ZooKeeper
    };

    (
        OPERATIONS[index / 2 % OPERATIONS.len()],
        FAILPOINTS[index / 2 / OPERATIONS.len()],
        victim,
    )
}

#[test]
fn every_crash_case_occurs() {
    let all: BTreeSet<String> = (0..72)
        .map(|round| format!("{:?}", crash_case(round)))
        .collect();
    assert_eq!(all.len(), 72);

    let points: BTreeSet<&str> = (0..25).map(|round| crash_case(round).1).collect();
    assert_eq!(
        points.len(),
        FAILPOINTS.len(),
        "25 rounds cover every failpoint"
    );
}

/// Starts an operation. Returns the digest of its plan if it is a job.
async fn start_operation(
    console: &Console,
    operation: Operation,
    queue: &str,
    key: &str,
) -> Option<String> {
    if operation == Operation::Job {
        let plan = console
            .plan_job(&job_request(JobAction::DeadLetter {}, queue, None))
            .await
            .unwrap();
        console
            .start_job(&plan.digest, &confirmation(&plan.confirm.expected, key))
            .await
            .unwrap();
        return Some(plan.digest);
    }

    let item = console.items(queue).await.remove(1);
    let action = match operation {
        Operation::Requeue => requeue_action(&item),
        Operation::DeadLetter | Operation::Job => dead_letter_action(&item),
        Operation::DeleteTree => Action::DeleteTree(console.wait_for_target(queue).await),
    };
    let plan = console.plan(&action).await.unwrap();
    tokio::spawn(
        console
            .execution_request(&plan.digest, &confirmation(&plan.confirm.expected, key))
            .send(),
    );

    None
}

/// Pauses the console when it reaches a failpoint for the nth time. `in_flight` is no real
/// failpoint, so it uses the last one before the transaction is sent.
pub(crate) fn arm(console: &Console, point: &str, nth: u32) {
    console.arm_failpoint(
        if point == "in_flight" {
            "read_again"
        } else {
            point
        },
        nth,
    );
}

/// Waits until the console is at `point`. For `in_flight`, it lets the console continue, and
/// returns up to 6 ms later. The delay differs in each round, so that the kill hits different
/// moments of the transaction.
pub(crate) async fn wait_for_failpoint(console: &Console, point: &str, round: u32) {
    console.wait_for_failpoint().await;
    if point == "in_flight" {
        console.disarm_failpoint();
        tokio::time::sleep(Duration::from_micros(u64::from(round * 397 % 6_000))).await;
    }
}

async fn wait_for_outcomes(console: &Console, what: &str) {
    eventually(
        &format!("{what}: every intent has an outcome"),
        RECOVERY_TIMEOUT,
        async || {
            let open = open_intents(console).await;
            if open.is_empty() { Ok(()) } else { Err(open) }
        },
    )
    .await;
}

/// Returns the ids of the actions that the audit log has announced, but whose outcome is missing or
/// unknown.
async fn open_intents(console: &Console) -> Vec<String> {
    let items = console.audit().await.items;
    let has_outcome = |id: &str| {
        let outcomes = items.iter().filter(|entry| entry.audit_id == id);
        outcomes
            .filter_map(|entry| entry.outcome)
            .any(|outcome| outcome != AuditOutcome::Unknown)
    };

    let ids: BTreeSet<&String> = items.iter().map(|entry| &entry.audit_id).collect();
    ids.into_iter()
        .filter(|id| !has_outcome(id))
        .cloned()
        .collect()
}

async fn crash(fixture: &mut Fixture, round: u32) {
    let (operation, point, victim) = crash_case(round);
    let what = format!("round {round}: {operation:?} at {point}, {victim:?} is killed");
    eprintln!("{what}");

    let queue = format!("/crash/q{round}");
    let key = format!("crash-{round}");
    let dead_letters = format!("{queue}-dead-letter");
    let depth = if operation == Operation::Job { 60 } else { 3 };
    create_items(&fixture.client().await, &queue, &queue, depth).await;
    fixture.console.wait_for_items(&queue, depth).await;

    // A job has two batches, so the rounds alternate between crashing in the first and in the
    // second.
    arm(
        &fixture.console,
        point,
        if operation == Operation::Job {
            1 + round % 2
        } else {
            1
        },
    );

    let job = start_operation(&fixture.console, operation, &queue, &key).await;
    wait_for_failpoint(&fixture.console, point, round).await;
    let mut expected: Vec<String> = (0..depth)
        .map(|number| format!("{queue} {number}"))
        .collect();
    if operation == Operation::DeleteTree {
        let path = format!("{queue}/late");
        let data = format!("{queue} late");
        let created = fixture
            .client()
            .await
            .create(&path, data.as_bytes(), &PERSISTENT)
            .await;
        expected.extend(created.is_ok().then_some(data));
    }

    kill_and_restart(fixture, victim, &what).await;

    fixture.console.wait_until_live(RECOVERY_TIMEOUT).await;
    if let Some(digest) = job
        && victim == Victim::ZooKeeper
    {
        fixture
            .console
            .wait_for_job_end(&digest, RECOVERY_TIMEOUT)
            .await;
    }

    wait_for_outcomes(&fixture.console, &what).await;
    // The old session may have expired.
    let client = fixture.client().await;
    let entries = fixture.console.audit().await.items;
    let is_deleted =
        operation == Operation::DeleteTree && child_names(&client, &queue).await.is_empty();

    if is_deleted {
        restore_deletion(&fixture.console, &entries, &queue).await;
    }

    let all = count_items(&client, &[&queue, &dead_letters]).await;
    let actual: BTreeSet<&String> = all.keys().collect();
    assert_eq!(
        actual,
        expected.iter().collect(),
        "{what}: no item is lost or new"
    );
    assert!(
        all.values().all(|times| *times == 1),
        "{what}: no item exists twice: {all:?}"
    );

    // The audit log agrees with the tree.
    let in_queue = |path: &str| path == queue || path.starts_with(&format!("{queue}/"));
    let done = entries.iter().filter(|entry| {
        let is_whole_job = entry.job.is_some() && entry.kind != AuditKind::Batch;
        entry.path.as_deref().is_some_and(in_queue)
            && entry.outcome == Some(AuditOutcome::Done)
            && !is_whole_job
    });
    // Count what has happened according to the tree. A requeue has happened if its item, the second
    // of the queue, no longer has its old name.
    let moved = match operation {
        Operation::Requeue => usize::from(
            !child_names(&client, &queue)
                .await
                .contains(&"entry-100-0000000001".to_owned()),
        ),
        Operation::DeleteTree => usize::from(is_deleted),
        _ => child_names(&client, &dead_letters).await.len(),
    };

    let logged = match operation {
        Operation::Job => done.map(|entry| count_letters(&entries, entry)).sum(),
        _ => done.count(),
    };
    assert_eq!(logged, moved, "{what}");
}

/// Returns how many dead letters the transaction with this outcome was planned to create.
fn count_letters(entries: &[AuditEntry], outcome: &AuditEntry) -> usize {
    let mut lines = entries.iter().filter(|it| it.audit_id == outcome.audit_id);
    let plan = lines.find_map(|entry| entry.plan.as_ref()).unwrap();
    let steps: Vec<Step> = serde_json::from_value(plan["steps"].clone()).unwrap();

    let is_letter = |step: &&Step| matches!(step, Step::CreateOrigin { .. });
    steps.iter().filter(is_letter).count()
}

async fn kill_and_restart(fixture: &mut Fixture, victim: Victim, what: &str) {
    match victim {
        Victim::Console => fixture.console.crash().await,
        Victim::ZooKeeper => {
            fixture.zookeeper.kill9();
            fixture.console.disarm_failpoint();

            // Java may start slowly on a busy machine.
            for _ in 0..5 {
                match fixture.zookeeper.restart().await {
                    Ok(()) => break,
                    Err(error) => eprintln!("{what}: starting ZooKeeper again after {error}"),
                }
            }
        }
    }
}

async fn restore_deletion(console: &Console, entries: &[AuditEntry], queue: &str) {
    let is_deletion = |entry: &&AuditEntry| {
        entry.path.as_deref() == Some(queue) && entry.outcome == Some(AuditOutcome::Done)
    };
    let audit_id = entries
        .iter()
        .find(is_deletion)
        .expect("the deletion is in the log")
        .audit_id
        .clone();

    console
        .execute_action(&Action::Restore(Restore::new(audit_id)))
        .await;
}

#[tokio::test]
async fn crash_never_loses_or_duplicates_items() {
    let mut fixture = Fixture::start().await;
    for round in 0..env_count("ZOOSCOPE_CRASHES", 25) {
        crash(&mut fixture, round).await;
    }
}

/// Creates znodes and replaces data until the console is back. Returns the data that ZooKeeper has
/// accepted.
async fn write_until(
    client: &Client,
    root: &str,
    is_restarted: &Cell<bool>,
) -> BTreeMap<String, Vec<u8>> {
    let mut written = BTreeMap::new();
    for number in (0..).take_while(|_| !is_restarted.get()) {
        // Leave two of the five directories alone, so that they can be deleted.
        let directory = format!("{root}/{}", number % 3);
        let data = number.to_string().into_bytes();
        let (path, result) = if number % 2 == 0 {
            let path = format!("{directory}/new-{number}");
            let created = client.create(&path, &data, &PERSISTENT).await;
            (path, created.map(drop))
        } else {
            let path = format!("{directory}/0");
            let replaced = client.set_data(&path, &data, None).await;
            (path, replaced.map(drop))
        };

        match result {
            Ok(()) => drop(written.insert(path, data)),
            // The console has already deleted the znode or its parent.
            Err(Error::NoNode) => {}
            Err(error) => panic!("{path}: {error}"),
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }

    written
}

async fn interrupt_deletion(fixture: &mut Fixture, round: u32, point: &str) {
    let what = format!("round {round}: the deletion of a subtree is interrupted at {point}");
    eprintln!("{what}");
    let root = format!("/crash/tree{round}");
    let client = fixture.client().await;
    let console = &mut fixture.console;

    // The subtree has 1.3 MB of data, so its deletion needs three transactions.
    for number in 0..40 {
        let path = format!("{root}/{}/{}", number / 8, number % 8);
        zookeeper::put(&client, &path, path.repeat(2_000).as_bytes()).await;
    }

    let mut expected = read_tree(&client, &root).await;
    let target = console.wait_for_target(&root).await;
    assert_matches_tree(console, &client, &root, RECOVERY_TIMEOUT).await;

    let plan = console.plan_job(&job_deletion(target)).await.unwrap();
    // Stop the console in the second transaction, so that the first one is complete.
    arm(console, point, 2);

    let is_restarted = Cell::new(false);
    let crash = async {
        console
            .start_job(&plan.digest, &confirmation(&plan.confirm.expected, "crash"))
            .await
            .unwrap();
        wait_for_failpoint(console, point, round).await;
        console.crash().await;
        console.wait_until_live(RECOVERY_TIMEOUT).await;
        is_restarted.set(true);
    };
    let ((), written) = tokio::join!(crash, write_until(&client, &root, &is_restarted));
    expected.extend(written);
    wait_for_outcomes(console, &what).await;
    assert_matches_tree(console, &client, &root, RECOVERY_TIMEOUT).await;

    restore_job(console, &plan.digest).await;
    let found = read_tree(&client, &root).await;
    let differs = |path: &&String| expected.get(*path) != found.get(*path);
    let differences: BTreeSet<_> = expected
        .keys()
        .chain(found.keys())
        .filter(differs)
        .collect();
    assert!(differences.is_empty(), "{what}: {differences:?}");

    // Delete the rest of the tree, because the server has little memory.
    for path in found.keys().rev() {
        client.delete(path, None).await.unwrap();
    }
}

#[tokio::test]
async fn interrupted_deletion_of_subtree_loses_nothing() {
    let mut fixture = Fixture::start().await;
    let points = [&["batch"][..], &FAILPOINTS].concat();
    // By default there is only one round for each failpoint, because a round takes several seconds.
    let rounds = env_count("ZOOSCOPE_CRASHES", 25) * 2 / 5;
    for (round, point) in (0..rounds).zip(points.iter().cycle()) {
        interrupt_deletion(&mut fixture, round, point).await;
    }
}
