//! Locks that are stuck without a long queue: others give up, a waiter is forgotten, or the holder
//! has no session.

use zooscope_model::{Revision, SessionReport, views};
use zooscope_protocol::action::remedy::RemedyKind;
use zooscope_protocol::{
    Action, ClientInfo, FindingCode, RefusalCode, SessionId, Severity, Timestamp,
};

use crate::recorder::{assert_same_views, recorded_znodes};
use crate::support::{
    after_seconds, at, codes, expect_finding, find, target, try_plan, with_report,
};
use crate::test_tree::{TestTree, guid, hex};

/// Lets a kazoo contender come and go between two revisions, every two seconds.
fn try_lock(zk: &mut TestTree, mut now: Revision, directory: &str, seconds: u32) -> Revision {
    for number in 100..100 + seconds / 2 {
        let name = format!("{directory}/{}__lock__{number:010}", hex(number));
        zk.ephemeral(&name, 9);
        zk.delete(&name);
        now = zk.after(&now);
    }
    now
}

fn fix(revision: &Revision, path: &str) -> Result<Vec<&'static str>, RefusalCode> {
    let plan = try_plan(revision, &Action::Fix(target(revision, path)))?;
    Ok(codes(&plan.effects))
}

#[test]
fn lock_that_turns_clients_away_is_reported() {
    let mut zk = TestTree::default();
    zk.kazoo("/wanted", &[1]);
    zk.kazoo("/quiet", &[1]);
    let severity = |now: &Revision| find(now, FindingCode::HeldLong).map(|found| found.severity);

    let now = zk.revision();
    let now = try_lock(&mut zk, now, "/wanted", 50);
    assert_eq!(severity(&now), None);
    let now = try_lock(&mut zk, now, "/wanted", 20);
    assert_eq!(severity(&now), Some(Severity::Info));

    let now = after_seconds(try_lock(&mut zk, now, "/wanted", 600), 100);
    assert_eq!(severity(&now), Some(Severity::Warn));
    let holder = zk.nth_child("/wanted", 0);
    assert_eq!(
        expect_finding(&now, FindingCode::HeldLong).members,
        [at(&holder)]
    );
    assert_same_views(&now, &recorded_znodes(&now), "turned away");

    zk.delete(&holder);
    zk.kazoo("/wanted", &[2]);
    assert_eq!(severity(&zk.after(&now)), None, "another holder");
    assert_eq!(
        severity(&after_seconds(now, 21)),
        None,
        "nobody tries any more"
    );
}

#[test]
fn short_turns_are_not_failed_attempts() {
    let mut zk = TestTree::default();
    zk.ephemeral(&format!("/readers/{}__rlock__0000000000", hex(1)), 1);
    zk.create("/free", 0, b"2");
    zk.dir("/free-__lock__");
    zk.ephemeral(&format!("/free/{}", hex(2)), 1);
    zk.semaphore("/full", &[1], &[]);

    let mut now = zk.revision();
    for directory in ["/readers", "/free-__lock__"] {
        now = try_lock(&mut zk, now, directory, 100);
        assert_eq!(find(&now, FindingCode::HeldLong), None, "{directory}");
    }

    let now = try_lock(&mut zk, now, "/full-__lock__", 100);
    let finding = expect_finding(&now, FindingCode::HeldLong);
    assert_eq!(finding.about.path(), Some(&at("/full")));
}

#[test]
fn forgotten_waiter_of_free_semaphore_is_fixed() {
    let mut zk = TestTree::default();
    zk.semaphore("/full", &[1, 2], &[3, 4]);
    zk.create("/s", 0, b"2");
    zk.kazoo("/s-__lock__", &[5, 6]);
    let [first, second] = [0, 1].map(|index| zk.nth_child("/s-__lock__", index));

    let now = after_seconds(zk.revision(), 115);
    assert_eq!(find(&now, FindingCode::BlockedSemaphore), None);
    assert_eq!(fix(&now, &first), Err(RefusalCode::NotAllowed));

    let now = after_seconds(now, 10);
    assert_eq!(
        expect_finding(&now, FindingCode::BlockedSemaphore).members,
        [at(&first)]
    );
    assert_eq!(find(&now, FindingCode::WedgedSemaphore), None);
    assert_eq!(fix(&now, &first), Ok(vec!["pending_lease_acquired"]));
    assert_eq!(fix(&now, &second), Err(RefusalCode::NotAllowed));
    assert_same_views(&now, &recorded_znodes(&now), "blocked");
}

#[test]
fn curator_waiter_without_a_lease_blocks() {
    let mut zk = TestTree::default();
    let waiter = format!("/s/locks/_c_{}-lock-0000000000", guid(2));
    zk.ephemeral(&format!("/s/leases/_c_{}-lease-0000000000", guid(1)), 1);
    zk.ephemeral(&waiter, 2);

    let now = after_seconds(zk.revision(), 125);
    assert_eq!(
        expect_finding(&now, FindingCode::BlockedSemaphore).members,
        [at(&waiter)]
    );

    zk.ephemeral(&format!("/s/leases/_c_{}-lease-0000000001", guid(3)), 2);
    let now = after_seconds(zk.revision(), 125);
    assert_eq!(find(&now, FindingCode::BlockedSemaphore), None);
}

/// Returns the revision three seconds after a report that lists only these sessions.
fn reported(now: &Revision, sessions: &[i64], lists_all_sessions: bool) -> Revision {
    let clients = sessions
        .iter()
        .map(|id| (SessionId(*id), ClientInfo::default()));
    let report = SessionReport {
        at: Timestamp(now.at.0 + 2_000),
        clients: clients.collect(),
        lists_all_sessions,
        ..SessionReport::default()
    };

    let now = with_report(now, report);
    now.tick(Timestamp(now.at.0 + 3_000)).unwrap_or(now)
}

#[test]
fn leader_without_a_session_is_fixed() {
    let latch = |number| format!("/leader/_c_{}-latch-{number:010}", guid(number));
    let mut zk = TestTree::default();
    zk.ephemeral(&latch(0), 1);
    zk.ephemeral(&latch(1), 2);
    let found =
        |now: &Revision| find(now, FindingCode::HolderWithoutSession).map(|found| found.members);

    let once = reported(&zk.revision(), &[2], true);
    assert_eq!(
        found(&once),
        None,
        "the session may be newer than the report"
    );
    assert_eq!(found(&reported(&once, &[1, 2], true)), None);
    assert_eq!(found(&reported(&once, &[2], false)), None);
    assert_eq!(fix(&once, &latch(0)), Err(RefusalCode::NotAllowed));

    let twice = reported(&once, &[2], true);
    assert_eq!(found(&twice), Some(vec![at(&latch(0))]));
    assert_eq!(
        found(&reported(&twice, &[], false)),
        found(&twice),
        "it outlasts the report"
    );
    assert!(fix(&twice, &latch(0)).unwrap().contains(&"next_holder"));

    let (holders, _) = views::remedies(&twice, &at("/leader"));
    let stop = holders[0]
        .remedies
        .iter()
        .find(|remedy| remedy.kind == RemedyKind::Stop);
    assert!(!stop.unwrap().offered);
}

#[test]
fn lone_holder_without_a_session_is_reported() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1]);

    let twice = reported(&reported(&zk.revision(), &[], true), &[], true);
    let finding = expect_finding(&twice, FindingCode::HolderWithoutSession);
    assert_eq!(finding.severity, Severity::Critical);
}
