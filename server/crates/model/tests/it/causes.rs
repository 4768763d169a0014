//! Causes: which findings belong together, and their order.

use zooscope_model::views::Query as _;
use zooscope_model::{Input, ReleasedHolder, Revision, ensemble_causes, views};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::finding::ensemble::{QuorumAtRisk, ServerUnavailable};
use zooscope_protocol::finding::{FixKind, HarmLevel};
use zooscope_protocol::history::problem::{Cause, CausesQuery};
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::tree::queue::QueueSort;
use zooscope_protocol::{
    Action, ClientInfo, Finding, FindingCode, FindingScope, Severity, Timestamp,
};

use crate::support::{
    after_seconds, assert_contains, at, client_report, findings, lock_at, overview, target,
    try_plan, with_report,
};
use crate::test_tree::{TestTree, hex};

/// Returns the revision of this tree after `seconds` without a change. The findings of the first
/// revision are computed too, because a deadlock is confirmed only if an earlier revision already
/// had it.
fn after(zk: &TestTree, seconds: i64) -> Revision {
    let revision = zk.revision();
    findings(&revision);

    let later = Timestamp(revision.at.0 + seconds * 1_000);
    revision.tick(later).unwrap()
}

fn causes(revision: &Revision) -> Vec<Cause> {
    CausesQuery.answer(revision, &Unrestricted)
}

fn keys(causes: &[Cause]) -> Vec<String> {
    causes.iter().map(|cause| cause.key().0).collect()
}

fn twenty_from(first: i64) -> Vec<i64> {
    (first..first + 20).collect()
}

#[test]
fn problems_locks_and_overview_are_ranked_by_harm() {
    let mut zk = TestTree::default();
    zk.kazoo("/a/standby", &[41, 42, 43]);
    zk.go("/b/billing", &twenty_from(11));
    zk.kazoo("/c/behind", &[3, 4]);
    zk.kazoo_locks(&[("/d/x", &[1, 2, 3]), ("/d/y", &[2, 1])]);
    let revision = after(&zk, 700);

    let causes = causes(&revision);
    assert_eq!(
        keys(&causes),
        ["deadlock:/d/x,/d/y", "lock:/b/billing", "lock:/a/standby"]
    );
    let fix = |cause: &Cause| cause.fix.as_ref().map(|fix| fix.kind);
    let fixes: Vec<_> = causes.iter().map(fix).collect();
    assert_eq!(
        fixes,
        [Some(FixKind::Release), Some(FixKind::Release), None]
    );

    let deadlock = &causes[0];
    assert_eq!(deadlock.symptoms.len(), 6, "a hold and a wait at each lock");
    let clients = deadlock.clients.iter();
    let clients: Vec<_> = clients
        .map(|client| (client.session.unwrap().0, client.is_waiter))
        .collect();
    assert_eq!(clients, [(1, false), (2, false), (3, true), (4, true)]);

    let billing = &causes[1];
    assert_eq!(billing.finding.code(), FindingCode::HeldLong);
    assert_eq!(
        (billing.harm.level, billing.harm.blocked),
        (HarmLevel::Critical, 19)
    );

    let order = ["/d/x", "/d/y", "/c/behind", "/b/billing", "/a/standby"].map(at);
    assert_eq!(views::lock_paths(&revision, "", LockSort::Worst), order);
    let top = overview(&revision).top_locks.into_iter();
    assert_eq!(top.map(|lock| lock.path).collect::<Vec<_>>(), order);

    let deadlocked = lock_at(&revision, "/d/x");
    assert!(deadlocked.deadlocked && !lock_at(&revision, "/c/behind").deadlocked);
}

#[test]
fn rows_keep_their_places_while_locks_change_hands() {
    let mut zk = TestTree::default();
    zk.go("/z/stuck", &[91, 92]);
    zk.advance(700);
    zk.go("/a", &[1, 2]);
    zk.go("/b", &[3, 4, 5, 6]);
    zk.go("/c", &[7, 8, 9]);

    let mut revision = zk.revision();
    let hand_overs = [("/a", 1), ("/b", 3), ("/c", 7), ("/a", 2)];
    for (number, (lock, session)) in (10..).zip(hand_overs) {
        zk.delete(&zk.nth_child(lock, 0));
        zk.ephemeral(
            &format!("{lock}/_c_{}-lock-{number:010}", hex(number)),
            session,
        );
        revision = zk.after(&revision);

        let locks = views::lock_paths(&revision, "", LockSort::default());
        assert_eq!(locks, ["/z/stuck", "/a", "/b", "/c"].map(at));
        let sessions = views::sessions(&revision, "", 5).rows;
        let sessions: Vec<_> = sessions.iter().map(|row| row.session.0).collect();
        assert_eq!(sessions, [91, 1, 2, 3, 4]);
    }

    let graph = views::waits(&revision);
    let nodes = graph.sessions.iter();
    let stuck: Vec<_> = nodes
        .map(|node| node.harm_level != HarmLevel::None)
        .collect();
    assert_eq!(stuck[..3], [true, true, false]);
    assert_eq!(graph.edges[0].lock, at("/z/stuck"));
}

#[test]
fn queues_with_a_problem_come_before_the_others() {
    let mut zk = TestTree::default();
    zk.create("/z/entry-100-0000000000", 0, b"stuck");
    let stalled = after_seconds(zk.revision(), 310);

    zk.advance(310);
    zk.create("/b/entry-100-0000000000", 0, b"older");
    zk.advance(1);
    zk.create("/a/entry-100-0000000000", 0, b"newer");
    let revision = zk.after(&stalled);

    let queues = views::queue_paths(&revision, "", QueueSort::default());
    assert_eq!(queues, ["/z", "/a", "/b"].map(at));
}

#[test]
fn waits_behind_a_stuck_holder_belong_to_it() {
    let mut zk = TestTree::default();
    zk.kazoo("/l/root", &twenty_from(1));
    zk.kazoo("/l/second", &[2, 30]);
    zk.kazoo("/l/third", &[30, 31]);

    let causes = causes(&after(&zk, 700));
    assert_eq!(keys(&causes), ["lock:/l/root"]);
    // The holder blocks its 19 waiters, and through them sessions 30 and 31. The clients also
    // include the holder.
    assert_eq!((causes[0].harm.blocked, causes[0].clients.len()), (21, 22));
}

#[test]
fn locks_of_a_family_that_a_session_leaks_are_one_problem() {
    let mut zk = TestTree::default();
    zk.go("/l/order-7", &[1, 11]);
    zk.go("/l/order-3", &[1, 12]);
    zk.go("/l/order-5", &[1, 13]);
    zk.go("/l/behind", &[13, 14]);
    // One lock has another holder, and one belongs to another family.
    zk.go("/l/order-9", &[2, 15]);
    zk.go("/l/stock-1", &[1, 16]);

    let revision = after(&zk, 700);
    let causes = causes(&revision);
    assert_eq!(
        keys(&causes),
        ["lock:/l/order-7", "lock:/l/order-9", "lock:/l/stock-1"]
    );
    assert_eq!((causes[0].harm.blocked, causes[0].clients.len()), (4, 5));
    assert_eq!(
        lock_at(&revision, "/l/order-3").harm_level,
        HarmLevel::Critical
    );
}

#[test]
fn holder_leads_with_the_severity_of_the_wait() {
    let mut zk = TestTree::default();
    zk.go("/l", &twenty_from(1));

    let cause = causes(&after(&zk, 70)).remove(0);
    assert_eq!(
        (cause.finding.code(), cause.finding.severity),
        (FindingCode::HeldLong, Severity::Critical)
    );
}

#[test]
fn stuck_holder_outranks_a_duplicate_waiter() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1]);
    for number in [1, 2] {
        zk.ephemeral(&format!("/l/{}__lock__{number:010}", hex(99)), 2);
    }

    let code = |seconds| causes(&after(&zk, seconds))[0].finding.code();
    assert_eq!(code(1), FindingCode::LeakedContender);
    assert_eq!(code(700), FindingCode::HeldLongOrElection);
}

#[test]
fn disconnected_holder_is_reported_for_its_own_waiting_thread() {
    let mut zk = TestTree::default();
    zk.curator("/l", &[1, 1]);
    zk.advance(8);

    let code = |is_connected| {
        let client = ClientInfo {
            connected: Some(is_connected),
            ..ClientInfo::default()
        };
        let revision = with_report(&zk.revision(), client_report(zk.now(), 1, client));
        causes(&revision).first().map(|cause| cause.finding.code())
    };
    assert_eq!(code(true), None);
    assert_eq!(code(false), Some(FindingCode::HolderDisconnected));
}

#[test]
fn short_wait_is_no_problem() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 2]);

    let revision = after(&zk, 15);
    assert_eq!(findings(&revision).len(), 1);
    assert_eq!(causes(&revision), []);
}

#[test]
fn released_holder_that_acquires_again_is_an_info() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 1, 2]);
    let before = zk.revision();
    let release = Action::Release(target(&before, &zk.nth_child("/l", 0)));
    let released =
        ReleasedHolder::of_plan(&before, &try_plan(&before, &release).unwrap(), before.at);

    let mut revision = before.apply(Input::ReleasedHolders(released), before.at);
    // This passes the lock to the next contender, and returns the finding about the released
    // session 1.
    let mut hand_over = |zk: &mut TestTree| {
        zk.delete(&zk.nth_child("/l", 0));
        revision = zk.after(&revision);
        let mut found = causes(&revision).into_iter().map(|cause| cause.finding);
        found
            .find(|finding| finding.code() == FindingCode::ReleasedHolderAlive)
            .unwrap()
    };

    assert_eq!(
        hand_over(&mut zk).severity,
        Severity::Warn,
        "another thread holds"
    );
    zk.ephemeral(&format!("/l/{}__lock__0000000003", hex(99)), 1);
    assert_eq!(hand_over(&mut zk).severity, Severity::Warn, "it only waits");
    assert_eq!(hand_over(&mut zk).severity, Severity::Info);

    let afterwards = hand_over(&mut zk);
    assert_eq!(afterwards.severity, Severity::Info);
    assert_contains(&afterwards.statement.to_string(), "has acquired it again");
    assert_eq!(views::sessions(&revision, "", 9).rows, []);
}

#[test]
fn lost_server_explains_the_risk_to_the_quorum() {
    let risk = QuorumAtRisk {
        available: Some(2),
        voters: 3,
        is_prolonged: true,
    };
    let lost = ServerUnavailable {
        server: Verbatim::new("zk3:2181"),
        since: Timestamp(0),
        is_running: false,
        was_leader: false,
        leaderless_ms: None,
    };
    let server = FindingScope::Server("zk3:2181".to_owned());

    let causes = ensemble_causes(vec![
        Finding::new(risk, Severity::Critical, FindingScope::Ensemble, Vec::new()),
        Finding::new(lost, Severity::Warn, server, Vec::new()),
    ]);
    assert_eq!(keys(&causes), ["server:zk3:2181"]);
    assert_eq!(causes[0].finding.severity, Severity::Critical);
}

#[test]
fn lock_that_changes_hands_has_no_blocker() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &twenty_from(1));
    zk.advance(700);
    let stuck = zk.revision();

    let blockers = causes(&stuck).remove(0).blockers;
    let blockers: Vec<_> = blockers
        .iter()
        .map(|blocker| (blocker.client.session.unwrap().0, blocker.blocked))
        .collect();
    assert_eq!(blockers, [(1, 19)]);

    // The other clients have still waited for too long, but the new holder is not to blame.
    zk.delete(&zk.nth_child("/l", 0));
    assert_eq!(causes(&zk.after(&stuck)), []);
}
