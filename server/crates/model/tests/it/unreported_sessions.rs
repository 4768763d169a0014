//! Tests that the console concludes nothing about a session whose server has not reported, or whose
//! report is older than the session's znode.

use std::sync::Arc;

use zooscope_model::{Input, Record, Revision, SessionReport, views};
use zooscope_protocol::action::remedy::RemedyKind;
use zooscope_protocol::{ClientInfo, FindingCode, RefusalCode, SessionId, Stat, Timestamp, Zxid};

use crate::remedies::{evict, release, remedy};
use crate::support::{
    Watches, at, client_report, codes, expect_finding, find, findings, watches, with_report,
    with_same_reports,
};
use crate::test_tree::TestTree;

/// A lock of the sessions 1 to 3, and the paths of their contenders.
fn contenders() -> (TestTree, [String; 3]) {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 2, 3]);
    let paths = [0, 1, 2].map(|index| zk.nth_child("/l", index));
    (zk, paths)
}

/// Applies two reports in which the server of `session` has applied only transaction `zxid`, or has
/// not answered if `zxid` is `None`.
fn with_limited_reports(
    now: &Revision,
    lock: &str,
    watched: Watches<'_>,
    session: i64,
    zxid: Option<Zxid>,
) -> Revision {
    let report = |seconds| -> SessionReport {
        let mut report = watches(now, lock, seconds, watched);
        let reported = Arc::make_mut(&mut report.watches.get_mut(&at(lock)).unwrap().reported);
        reported.remove(&SessionId(session));
        reported.extend(zxid.map(|zxid| (SessionId(session), zxid)));
        report
    };
    with_report(&with_report(now, report(2)), report(5))
}

fn stat(zk: &TestTree, path: &str) -> Stat {
    zk.tree.get(&at(path)).unwrap().stat()
}

/// Returns whether the plan to release `holder` warns that the servers' watches have not confirmed
/// it as the holder.
fn is_unchecked(now: &Revision, holder: &str) -> bool {
    codes(&release(now, holder).unwrap().warnings).contains(&"holder_unchecked")
}

#[test]
fn only_reported_waiters_never_wake() {
    let (zk, [_, _, third]) = contenders();
    let now = with_limited_reports(&zk.revision(), "/l", &[], 2, None);
    assert_eq!(findings(&now).len(), 1);
    assert_eq!(
        expect_finding(&now, FindingCode::NeverWakes).members,
        [at(&third)]
    );
}

/// Session 3 has no watch. That only counts once its server has seen the creation of its znode.
#[test]
fn report_older_than_waiter_is_no_evidence() {
    let (zk, [first, second, third]) = contenders();
    let after = |path: &str| {
        let now = with_limited_reports(
            &zk.revision(),
            "/l",
            &[(&first, &[2])],
            3,
            Some(stat(&zk, path).czxid),
        );
        find(&now, FindingCode::NeverWakes).is_some()
    };
    assert_eq!((after(&second), after(&third)), (false, true));
}

#[test]
fn lagging_server_does_not_prove_a_lost_predecessor() {
    let (mut zk, [_, second, _]) = contenders();
    let before = stat(&zk, "/l").pzxid;
    zk.delete(&second);
    let after = |zxid| {
        let now = with_limited_reports(&zk.revision(), "/l", &[(&second, &[3])], 3, Some(zxid));
        find(&now, FindingCode::PredecessorGone).is_some()
    };
    assert_eq!((after(before), after(stat(&zk, "/l").pzxid)), (false, true));
}

#[test]
fn holder_check_needs_only_the_holders_server() {
    let (zk, [first, second, _]) = contenders();
    let without = |session| {
        with_limited_reports(
            &zk.revision(),
            "/l",
            &[(&first, &[2]), (&second, &[3])],
            session,
            None,
        )
    };

    assert!(is_unchecked(&without(1), &first));
    assert!(codes(&evict(&without(1), 1).unwrap().warnings).contains(&"holder_unchecked"));
    assert!(!is_unchecked(&without(3), &first));
}

#[test]
fn unreported_waiter_does_not_refuse_a_release() {
    let (zk, [first, second, _]) = contenders();
    // The holder has a leftover watch on the second contender, whose own watch is on a server that
    // does not answer.
    let now = with_limited_reports(&zk.revision(), "/l", &[(&second, &[1, 3])], 2, None);
    assert_eq!(findings(&now), []);
    assert!(is_unchecked(&now, &first));
}

#[test]
fn failed_holder_check_outlasts_a_silent_server() {
    let (zk, [first, second, third]) = contenders();
    // Session 1 looks like the holder, but it watches the second contender, so it is really
    // waiting. The later reports lack its server.
    let failed = with_same_reports(&zk.revision(), "/l", &[(&second, &[1]), (&third, &[2])]);
    let later = with_limited_reports(&failed, "/l", &[(&third, &[2])], 1, None);
    assert_eq!(
        release(&later, &first).unwrap_err().code,
        RefusalCode::HolderWaits
    );
}

#[test]
fn new_holder_is_not_checked_by_an_old_report() {
    let (mut zk, [first, second, _]) = contenders();
    let now = with_same_reports(&zk.revision(), "/l", &[(&first, &[2]), (&second, &[3])]);
    zk.delete(&first);
    assert!(is_unchecked(&zk.after(&now), &second));
}

#[test]
fn owner_of_unreadable_waiter_is_not_a_phantom() {
    let (mut zk, [first, second, third]) = contenders();
    let stat = Stat {
        ephemeral_owner: 0,
        ..stat(&zk, &third)
    };
    zk.tree.put(
        &at(&third),
        Record {
            stat,
            readable: false,
            ..Record::default()
        },
    );
    let now = with_same_reports(&zk.revision(), "/l", &[(&first, &[2]), (&second, &[3])]);
    assert_eq!(find(&now, FindingCode::PhantomWaiter), None);
}

#[test]
fn unreported_member_does_not_prove_a_lock() {
    let mut zk = TestTree::default();
    let first = "/workers/a0000000001";
    let second = "/workers/b0000000002";
    zk.ephemeral(first, 1);
    zk.ephemeral(second, 2);

    let is_lock = |zxid| {
        let now = with_limited_reports(&zk.revision(), "/workers", &[(first, &[2])], 1, zxid);
        views::lock(&now, &at("/workers"), 9).unwrap().waiter_count > 0
    };

    assert_eq!(
        (is_lock(None), is_lock(Some(stat(&zk, second).czxid))),
        (false, true)
    );
}

#[test]
fn old_report_does_not_prove_a_disconnect() {
    let (zk, [first, ..]) = contenders();
    let now = zk.revision();
    let created = stat(&zk, &first).ctime;

    // Both arguments count from the creation of the holder's znode: the time of a report that the
    // holder has no connection, and the current time.
    let is_disconnected = |reported_ms: i64, now_ms: i64| {
        let client = ClientInfo {
            connected: Some(false),
            ..ClientInfo::default()
        };
        let report = client_report(Timestamp(created.0 + reported_ms), 1, client);
        let now = now.apply(
            Input::Sessions(Arc::new(report)),
            Timestamp(created.0 + now_ms),
        );
        let is_found = find(&now, FindingCode::HolderDisconnected).is_some();
        assert_eq!(
            remedy(&now, &at("/l"), RemedyKind::Stop)
                .why
                .to_string()
                .contains("no connection"),
            is_found
        );

        is_found
    };

    assert!(is_disconnected(1_000, 5_000));
    assert!(
        !is_disconnected(-1_000, 5_000),
        "the report is older than the znode"
    );

    assert!(
        !is_disconnected(1_000, 30_000),
        "the client may have reconnected"
    );
}
