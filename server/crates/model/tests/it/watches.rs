//! Findings from the servers' watches, even if a report is older than the tree.
//!
//! A list of `Watches` pairs each znode with the sessions that watch it. A finding needs two
//! reports that agree, and `with_same_reports` applies both. A *phantom* waiter is a session that
//! watches a contender without having a znode in the lock.

use std::sync::Arc;

use zooscope_model::Input;
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{FindingCode, SessionId, Severity};

use crate::support::{
    Watches, assert_contains, at, declaration, declarations, expect_finding, find, findings,
    incomplete, lock_at, watches, with_report, with_reports, with_same_reports,
};
use crate::test_tree::{TestTree, guid, hex};

#[test]
fn waiter_without_watch_never_wakes() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 2, 3]);
    let now = zk.revision();
    let first = zk.nth_child("/l", 0);
    let second = zk.nth_child("/l", 1);
    let healthy: Watches<'_> = &[(&first, &[2]), (&second, &[3])];
    assert_eq!(findings(&with_same_reports(&now, "/l", healthy)), []);

    let silent: Watches<'_> = &[(&first, &[2])];
    let finding = expect_finding(
        &with_same_reports(&now, "/l", silent),
        FindingCode::NeverWakes,
    );
    assert_eq!(
        (finding.severity, finding.members),
        (Severity::Critical, vec![at(&zk.nth_child("/l", 2))])
    );

    assert_eq!(
        findings(&with_reports(&now, "/l", [healthy, silent])),
        [],
        "one report is not enough"
    );

    let [first, second] = [2, 5].map(|seconds| incomplete(watches(&now, "/l", seconds, silent)));
    assert_eq!(
        findings(&with_report(&with_report(&now, first), second)),
        [],
        "a server has not reported"
    );
}

#[test]
fn declared_lock_has_no_silent_waiters() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 2, 3]);
    let ours = declaration(
        "ours",
        "/l",
        DeclaredKind::Mutex,
        r".*__(?<sequence>\d{10})",
    );

    let now = zk.revision();
    let declared = now.apply(Input::Declarations(declarations([ours])), now.at);
    let silent = zk.nth_child("/l", 0);
    let silent: Watches<'_> = &[(&silent, &[2])];
    expect_finding(
        &with_same_reports(&now, "/l", silent),
        FindingCode::NeverWakes,
    );
    assert_eq!(findings(&with_same_reports(&declared, "/l", silent)), []);
}

#[test]
fn waiter_of_deleted_predecessor_is_reported() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 2]);
    let deleted = format!("/l/{}__lock__0000000000", hex(4_711));
    let now = with_same_reports(&zk.revision(), "/l", &[(&deleted, &[2])]);

    assert!(
        expect_finding(&now, FindingCode::PredecessorGone)
            .statement
            .to_string()
            .contains(&hex(4_711))
    );
}

#[test]
fn reader_that_watches_later_writer_is_reported() {
    let mut zk = TestTree::default();
    let name = |kind: &str, number: u32| format!("/l/{}__{kind}__{number:010}", hex(number + 1));
    zk.ephemeral(&name("lock", 0), 1);
    zk.ephemeral(&name("rlock", 1), 2);
    zk.ephemeral(&name("lock", 2), 3);

    let now = zk.revision();
    let writer = name("lock", 0);
    let reader = name("rlock", 1);
    let later = name("lock", 2);
    assert_eq!(
        findings(&with_same_reports(
            &now,
            "/l",
            &[(&writer, &[2]), (&reader, &[3])]
        )),
        []
    );

    let stuck = with_same_reports(&now, "/l", &[(&later, &[2]), (&reader, &[3])]);
    assert!(
        expect_finding(&stuck, FindingCode::WatchesSuccessor)
            .statement
            .to_string()
            .contains("kazoo before 2.9")
    );
}

#[test]
fn watching_session_without_znode_is_reported() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 9, 2]);
    let first = zk.nth_child("/l", 0);

    let observed = with_same_reports(
        &zk.revision(),
        "/l",
        &[(&first, &[9, 5]), (&zk.nth_child("/l", 1), &[2, 5])],
    );
    assert_eq!(findings(&observed), [], "no waiter has left");

    zk.delete(&zk.nth_child("/l", 1));
    let now = zk.revision();
    let watched: Watches<'_> = &[(&first, &[2, 9])];
    let finding = expect_finding(
        &with_same_reports(&now, "/l", watched),
        FindingCode::PhantomWaiter,
    );
    assert!(
        finding
            .statement
            .to_string()
            .contains(&SessionId(9).to_string())
    );
    assert_eq!(finding.severity, Severity::Info);
    assert_contains(
        &finding.statement.to_string(),
        "Most likely it gave up after a timeout",
    );
    let once = with_reports(&now, "/l", [&[(&first, &[2])], watched]);
    assert_eq!(find(&once, FindingCode::PhantomWaiter), None);
}

#[test]
fn persistent_waiter_is_no_phantom() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[0, 0, 9]);
    zk.delete(&zk.nth_child("/l", 2));
    let first = zk.nth_child("/l", 0);
    let last = zk.nth_child("/l", 1);

    let waiting = with_same_reports(&zk.revision(), "/l", &[(&first, &[2])]);
    assert_eq!(find(&waiting, FindingCode::PhantomWaiter), None);

    // Session 9 watches the last contender, but has no znode of its own.
    let watched: Watches<'_> = &[(&first, &[2]), (&last, &[9])];
    let phantom = with_same_reports(&zk.revision(), "/l", watched);
    let finding = expect_finding(&phantom, FindingCode::PhantomWaiter);
    assert_eq!(finding.members, [at(&last)]);
}

#[test]
fn many_watches_of_one_znode_are_reported() {
    let mut zk = TestTree::default();
    let sessions: Vec<i64> = (1..=40).collect();
    zk.kazoo("/l", &sessions);

    let now = zk.revision();
    let first = zk.nth_child("/l", 0);
    let herd = |count: usize| {
        find(
            &with_same_reports(&now, "/l", &[(&first, &sessions[1..=count])]),
            FindingCode::Herd,
        )
    };
    assert_eq!(herd(10), None);
    assert!(
        herd(30)
            .unwrap()
            .statement
            .to_string()
            .starts_with("30 sessions are watching ")
    );
}

#[test]
fn predecessor_that_just_left_is_not_a_problem() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 2, 3]);
    let [first, second] = [0, 1].map(|index| zk.nth_child("/l", index));
    let now = with_same_reports(&zk.revision(), "/l", &[(&first, &[2]), (&second, &[3])]);
    assert_eq!(findings(&now), []);

    // Session 2 times out. Session 3 wakes and watches the first contender.
    zk.delete(&second);
    let after = zk.after(&now);
    assert_eq!(findings(&after), []);

    // One late report is not enough, and the next one shows the new watch of session 3.
    let late = after.apply(
        Input::Sessions(Arc::new(watches(&after, "/l", 8, &[(&second, &[3])]))),
        after.at,
    );
    assert_eq!(findings(&late), []);

    let next = late.apply(
        Input::Sessions(Arc::new(watches(&late, "/l", 13, &[(&first, &[3])]))),
        late.at,
    );
    assert_eq!(findings(&next), []);
}

#[test]
fn curator_reader_after_released_writer_is_not_a_problem() {
    let mut zk = TestTree::default();
    let name = |kind: &str, number: u32| format!("/l/_c_{}-__{kind}__{number:010}", guid(number));
    let writer = name("WRIT", 0);
    let next = name("WRIT", 1);
    let reader = name("READ", 2);
    zk.ephemeral(&writer, 1);
    zk.ephemeral(&next, 2);
    zk.ephemeral(&reader, 3);

    let now = with_same_reports(&zk.revision(), "/l", &[(&writer, &[2, 3])]);
    assert_eq!(findings(&now), []);
    zk.delete(&writer);
    assert_eq!(findings(&zk.after(&now)), []);
}

#[test]
fn repeated_report_counts_once() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 2]);
    let now = zk.revision();
    let [first, second] = [2, 5].map(|seconds| Arc::new(watches(&now, "/l", seconds, &[])));
    let once = now
        .apply(Input::Sessions(first.clone()), first.at)
        .apply(Input::Sessions(first.clone()), first.at);
    assert_eq!(find(&once, FindingCode::NeverWakes), None);

    let both = once.apply(Input::Sessions(second.clone()), second.at);
    let repeated = both.apply(Input::Sessions(second.clone()), second.at);
    let finding = expect_finding(&repeated, FindingCode::NeverWakes);
    assert_eq!(finding, expect_finding(&both, FindingCode::NeverWakes));
    assert_eq!(finding.severity, Severity::Critical);
}

#[test]
fn waiters_with_child_watches_are_not_a_problem() {
    // Mesos and many hand-written locks watch the children of the directory, which no server
    // reports.
    for (path, name) in [
        ("/mesos", "json.info_"),
        ("/jobs", "writelock_"),
        ("/app/lock", "lock-"),
        ("/_zklocking/a", "ex"),
    ] {
        let mut zk = TestTree::default();
        for number in 0..3 {
            zk.ephemeral(&format!("{path}/{name}{number:010}"), number + 1);
        }
        let now = zk.revision();
        assert_eq!(lock_at(&now, path).waiters.len(), 2, "{path}");
        assert_eq!(findings(&with_same_reports(&now, path, &[])), [], "{path}");
    }
}

#[test]
fn observers_of_elections_are_not_phantoms() {
    let mut zk = TestTree::default();
    zk.create("/controller", 1, br#"{"version":1,"brokerid":1}"#);
    zk.dir("/controller_epoch");
    assert_eq!(
        findings(&with_same_reports(
            &zk.revision(),
            "/controller",
            &[("/controller", &[2])]
        )),
        []
    );

    let mut zk = TestTree::default();
    zk.dir("/hbase/hbaseid");
    zk.ephemeral("/hbase/rs/h,1,2", 1);
    assert_eq!(
        findings(&with_same_reports(
            &zk.revision(),
            "/hbase/rs",
            &[("/hbase/rs/h,1,2", &[5])]
        )),
        []
    );

    let mut zk = TestTree::default();
    zk.semaphore("/s", &[1, 2], &[3, 8, 4]);
    zk.delete(&zk.nth_child("/s-__lock__", 1));
    let lease = zk.nth_child("/s", 0);
    let first = zk.nth_child("/s-__lock__", 0);
    let now = with_same_reports(&zk.revision(), "/s", &[(&lease, &[9]), (&first, &[4, 8])]);

    assert!(
        expect_finding(&now, FindingCode::PhantomWaiter)
            .statement
            .to_string()
            .contains(&SessionId(8).to_string()),
        "nobody queues behind a lease"
    );
}
