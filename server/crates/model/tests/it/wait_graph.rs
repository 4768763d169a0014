//! The wait graph and deadlocks, also of very large trees.

use std::time::Duration;

use zooscope_model::views::deadlocks;
use zooscope_model::{Input, Revision, views};
use zooscope_protocol::stream::view::{Deadlock, WaitGraph};
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::{
    FindingCode, FindingScope, LockKind, MemberState, SessionId, Severity, ZnodePath,
};

use crate::fixture::{Fixture, fixture};
use crate::support::{
    after_seconds, assert_contains, at, client_report, finding_list, lock_at, within_cpu_time,
};
use crate::test_tree::{TestTree, guid, hex};

/// Returns how many clients wait for a session, directly or through other sessions.
fn blocked_total(revision: &Revision, session: i64) -> u32 {
    let graph = views::waits(revision);
    graph
        .sessions
        .iter()
        .find(|node| node.session == SessionId(session))
        .unwrap()
        .blocked_total
}

/// An edge of the wait graph between two session ids. `held` says that the blocker holds the lock,
/// rather than waiting further ahead. `any` says that the waiter needs only one of its blockers to
/// leave, as at a semaphore.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Edge {
    waiter: i64,
    blocker: i64,
    held: bool,
    any: bool,
}

impl Edge {
    fn to_holder(waiter: i64, blocker: i64) -> Self {
        Self {
            waiter,
            blocker,
            held: true,
            any: false,
        }
    }

    fn to_waiter(waiter: i64, blocker: i64) -> Self {
        Self {
            held: false,
            ..Self::to_holder(waiter, blocker)
        }
    }
}

fn edges(graph: &WaitGraph) -> Vec<Edge> {
    let mut edges: Vec<_> = graph
        .edges
        .iter()
        .map(|edge| Edge {
            waiter: edge.waiter.0,
            blocker: edge.blocker.0,
            held: edge.held,
            any: edge.any,
        })
        .collect();
    edges.sort_unstable();
    edges
}

fn sessions_of(deadlock: &Deadlock) -> Vec<i64> {
    deadlock
        .members
        .iter()
        .map(|member| member.session.0)
        .collect()
}

/// Session 1 holds `/l/a` and waits for `/l/b`, while session 2 holds `/l/b` and waits for `/l/a`.
fn abba_deadlock() -> TestTree {
    let mut zk = TestTree::default();
    zk.kazoo_locks(&[("/l/a", &[1, 2]), ("/l/b", &[2, 1])]);
    zk
}

#[test]
fn kazoo_locks_without_identifiers_are_not_a_deadlock() {
    let mut zk = TestTree::default();
    zk.kazoo("/l/a", &[1, 2]);
    zk.kazoo("/l/b", &[3, 4]);
    assert_eq!(deadlocks(&zk.revision()), []);
    assert_eq!(
        edges(&views::waits(&zk.revision())),
        [Edge::to_holder(2, 1), Edge::to_holder(4, 3)]
    );
}

#[test]
fn waiters_are_listed_and_counted() {
    let mut zk = TestTree::default();
    zk.kazoo("/l/a", &[1, 2, 3]);
    zk.kazoo("/l/b", &[2]);

    let revision = zk.revision();
    let locks: Vec<&str> = views::contended_locks(&revision)
        .map(ZnodePath::as_str)
        .collect();
    assert_eq!(locks, ["/l/a"]);

    let statistics = views::statistics(&revision);
    let locks: Vec<_> = statistics.locks.into_iter().collect();
    assert_eq!(
        locks,
        [
            ((LockKind::Mutex, "contended"), 1),
            ((LockKind::Mutex, "held"), 1)
        ]
    );
    assert_eq!((statistics.waiters, statistics.queues), (2, 0));
    assert!(statistics.waiting_since.is_some());
}

#[test]
fn lowest_number_holds_not_lowest_uuid() {
    let mut zk = TestTree::default();
    zk.create(&format!("/l/{}__lock__0000000000", hex(0xffff)), 1, b"A");
    zk.create(&format!("/l/{}__lock__0000000001", hex(0x1)), 2, b"B");

    let graph = views::waits(&zk.revision());
    assert_eq!(edges(&graph), [Edge::to_holder(2, 1)]);
    let root = &graph.sessions[0];
    assert_eq!(
        (root.identity.as_deref(), root.root, root.blocked_total),
        (Some("A"), true, 1)
    );
}

#[test]
fn curator_contenders_on_one_host_are_not_a_deadlock() {
    let mut zk = TestTree::default();
    zk.curator("/l/a", &[1, 2]);
    zk.curator("/l/b", &[2, 3]);
    assert_eq!(
        deadlocks(&zk.revision()),
        [],
        "equal addresses are different sessions"
    );
}

#[test]
fn semaphore_with_one_free_holder_is_not_a_deadlock() {
    let mut zk = TestTree::default();
    zk.semaphore("/s", &[2, 3], &[1]);
    zk.kazoo("/a", &[4, 2, 3]);
    assert_eq!(deadlocks(&zk.revision()), [], "session 4 can continue");

    // One holder that can continue is enough to avoid a deadlock, even if the semaphore's waiter
    // holds the other lock.
    let mut zk = TestTree::default();
    zk.semaphore("/s", &[2, 3], &[1]);
    zk.kazoo("/a", &[1, 2]);

    assert_eq!(
        deadlocks(&zk.revision()),
        [],
        "session 3 can return its lease"
    );
}

#[test]
fn semaphore_with_all_holders_stuck_is_deadlock() {
    let mut zk = TestTree::default();
    zk.semaphore("/s", &[2, 3], &[1]);
    zk.kazoo("/a", &[1, 2, 3]);
    zk.advance(30);

    let [deadlock] = deadlocks(&zk.revision()).try_into().unwrap();
    assert_eq!(sessions_of(&deadlock).len(), 2);
    assert!(
        views::waits(&zk.revision())
            .sessions
            .iter()
            .all(|node| node.deadlocked)
    );
}

#[test]
fn two_readers_both_hold() {
    let mut zk = TestTree::default();
    for (number, session) in [1, 2].into_iter().enumerate() {
        zk.ephemeral(
            &format!("/l/_c_{}-__READ__{number:010}", guid(number as u32)),
            session,
        );
    }

    zk.ephemeral(&format!("/l/_c_{}-__WRIT__0000000002", guid(7)), 3);
    let revision = zk.revision();
    assert_eq!(lock_at(&revision, "/l").held_by, 2);
    assert_eq!(
        edges(&views::waits(&revision)),
        [Edge::to_holder(3, 1), Edge::to_holder(3, 2)]
    );
    assert_eq!(deadlocks(&revision), []);
}

#[test]
fn readers_waiting_to_write_are_deadlocked() {
    let mut zk = TestTree::default();
    for session in [1, 2] {
        zk.ephemeral(
            &format!("/l/_c_{}-__READ__{session:010}", guid(session)),
            session.into(),
        );
    }

    for session in [1, 2] {
        zk.ephemeral(
            &format!("/l/_c_{}-__WRIT__{:010}", guid(session + 9), session + 9),
            session.into(),
        );
    }

    let now = zk.revision();
    let [deadlock] = deadlocks(&now).try_into().unwrap();
    assert_eq!(sessions_of(&deadlock), [1, 2]);

    // If one reader is released, the other one still blocks the first writer.
    assert_eq!(deadlock.victim, None);
    let finding = finding_list(&after_seconds(now, 30), Some(FindingCode::Deadlock), 9)
        .rows
        .remove(0);
    assert_contains(
        &finding.statement.to_string(),
        "Stop the process behind one of the sessions.",
    );

    zk.delete(&format!("/l/_c_{}-__READ__0000000001", guid(1)));
    zk.delete(&format!("/l/_c_{}-__WRIT__0000000010", guid(10)));
    assert_eq!(deadlocks(&zk.revision()), [], "session 1 has ended");
}

#[test]
fn semaphore_with_free_lease_blocks_nobody() {
    let mut zk = TestTree::default();
    zk.semaphore("/s", &[1, 9], &[2]);
    zk.go("/m", &[2, 1]);

    let full = zk.revision();
    assert_eq!(deadlocks(&full), [], "session 9 can return its lease");
    zk.delete(&zk.nth_child("/s", 1));

    let with_free_lease = zk.after(&full);
    assert_eq!(
        deadlocks(&with_free_lease),
        [],
        "session 2 is about to get the free lease"
    );

    zk.create("/s/11111111111111111111111111111111", 1, b"");
    assert_eq!(
        deadlocks(&zk.after(&with_free_lease)).len(),
        1,
        "session 1 has both leases"
    );
}

#[test]
fn deadlock_is_confirmed_after_the_warning_time() {
    let mut zk = abba_deadlock();
    let first = zk.revision();
    assert!(!deadlocks(&first)[0].confirmed);

    zk.dir("/elsewhere");
    let after_millis = |millis: i64| zooscope_protocol::Timestamp(first.at.0 + millis);
    let second = first.next(zk.tree.clone(), first.info.clone(), after_millis(20));
    assert!(!deadlocks(&second)[0].confirmed, "it exists for 20 ms");

    zk.dir("/elsewhere/too");
    assert!(!deadlocks(&second.tick(after_millis(29_999)).unwrap())[0].confirmed);
    let third = second.next(zk.tree.clone(), first.info.clone(), after_millis(30_000));
    assert!(deadlocks(&third)[0].confirmed);
}

#[test]
fn old_deadlock_is_confirmed_at_once() {
    let mut zk = abba_deadlock();
    let since = zk.now();
    zk.advance(30);
    let first = zk.revision();
    let [deadlock] = deadlocks(&first).try_into().unwrap();
    assert_eq!((deadlock.confirmed, deadlock.since), (true, since));
    assert_eq!(
        finding_list(&first, Some(FindingCode::Deadlock), 9).total,
        1
    );
}

#[test]
fn deadlock_is_confirmed_with_server_clock_ahead() {
    let zk = abba_deadlock();
    let now = zooscope_protocol::Timestamp(zk.now().0 - 60_000);
    let first = Revision::first(zk.revision().info.clone(), now);
    let first = first.next(zk.tree.clone(), zk.revision().info.clone(), now);
    assert!(!deadlocks(&first)[0].confirmed);
    assert!(deadlocks(&after_seconds(first, 30))[0].confirmed);
}

#[test]
fn pending_lease_waits_since_it_queued() {
    let mut zk = TestTree::default();
    zk.ephemeral(&format!("/s/leases/_c_{}-lease-0000000000", guid(1)), 1);
    zk.ephemeral(&format!("/s/locks/_c_{}-lock-0000000001", guid(2)), 2);

    let queued = zk.now();
    zk.advance(3_600);
    zk.ephemeral(&format!("/s/leases/_c_{}-lease-0000000001", guid(4)), 2);

    let now = zk.revision();
    let lock = lock_at(&now, "/s");
    assert_eq!(
        (lock.waiters[0].state, lock.waiting_since),
        (MemberState::Pending, Some(queued))
    );
    assert_eq!(views::waits(&now).edges[0].since, queued);

    let finding = finding_list(&after_seconds(now, 1), Some(FindingCode::WaitingLong), 9)
        .rows
        .remove(0);
    assert_eq!(finding.severity, Severity::Critical);
}

#[test]
fn curator_reader_holds_beside_its_own_writer() {
    // Session 1 takes a read lock with the sequence number `number` while it holds the write lock.
    // The result is the number of holders, the number of waiters, and the findings.
    let downgraded = |number: u32| {
        let mut zk = TestTree::default();
        zk.ephemeral(&format!("/l/_c_{}-__WRIT__0000000000", guid(1)), 1);
        zk.ephemeral(&format!("/l/_c_{}-__WRIT__0000000001", guid(2)), 2);
        zk.ephemeral(&format!("/l/_c_{}-__READ__{number:010}", guid(3)), 1);

        let now = zk.revision();
        let lock = lock_at(&now, "/l");
        (
            lock.held_by,
            lock.waiter_count,
            lock.findings
                .into_iter()
                .map(|finding| (finding.code(), finding.severity))
                .collect(),
        )
    };
    assert_eq!(downgraded(0), (2, 1, vec![]));
    assert_eq!(downgraded(2), (2, 1, vec![]));
}

#[test]
fn deadlock_is_reported_with_victim() {
    let zk = abba_deadlock();
    let first = zk.revision();
    let [deadlock] = deadlocks(&first).try_into().unwrap();
    assert_eq!(sessions_of(&deadlock), [1, 2]);
    assert_eq!((deadlock.confirmed, deadlock.since), (false, zk.now()));
    assert_eq!(
        finding_list(&first, Some(FindingCode::Deadlock), 9).total,
        0,
        "it is not confirmed"
    );

    let second = after_seconds(first, 30);
    let [deadlock] = deadlocks(&second).try_into().unwrap();
    assert!(deadlock.confirmed, "nothing changed for 30 seconds");

    let findings = finding_list(&second, Some(FindingCode::Deadlock), 9);
    assert_eq!(findings.rows[0].severity, Severity::Critical);
    assert_eq!(
        findings.rows[0].about,
        FindingScope::Sessions(vec![SessionId(1), SessionId(2)])
    );
    assert_contains(
        &findings.rows[0].statement.to_string(),
        "holds /l/a and is waiting for /l/b",
    );

    let victim = deadlock.victim.unwrap();
    assert!(findings.rows[0].members.contains(&victim.member));
    assert!(
        findings.rows[0]
            .statement
            .to_string()
            .contains(&victim.advice.to_string())
    );
}

#[test]
fn deadlock_of_new_znodes_is_new() {
    let mut zk = abba_deadlock();
    zk.advance(30);
    let first = zk.revision();
    assert!(deadlocks(&first)[0].confirmed);

    zk.delete(&zk.nth_child("/l/b", 1));
    zk.ephemeral(&format!("/l/b/{}__lock__0000000009", hex(99)), 1);
    let second = zk.after(&first);
    assert!(
        !deadlocks(&second)[0].confirmed,
        "session 1 has a new contender"
    );
    assert!(deadlocks(&after_seconds(second, 30))[0].confirmed);
}

#[test]
fn victim_blocks_the_fewest_waiters() {
    let mut zk = abba_deadlock();
    zk.ephemeral(&format!("/l/a/{}__lock__0000000002", hex(70)), 3);
    zk.ephemeral(&format!("/l/a/{}__lock__0000000003", hex(71)), 4);

    let [deadlock] = deadlocks(&zk.revision()).try_into().unwrap();
    let victim = deadlock.victim.unwrap();
    assert_eq!((victim.session, victim.blocked_total), (SessionId(2), 1));
    assert_eq!(victim.lock, at("/l/b"));

    assert!(
        victim
            .advice
            .to_string()
            .starts_with("Release /l/b, held by"),
        "{}",
        victim.advice
    );
}

#[test]
fn deadlock_of_protected_locks_has_no_victim() {
    let mut zk = TestTree::default();
    for (number, sessions) in [(0, [1, 2]), (1, [2, 1])] {
        for (lock, session) in ["/a", "/b"].into_iter().zip(sessions) {
            zk.ephemeral(&format!("{lock}/n-{number:010}"), session);
        }
    }
    let [deadlock] = deadlocks(&zk.revision()).try_into().unwrap();
    assert_eq!(deadlock.victim, None, "the locks are only likely");
}

#[test]
fn only_recorded_deadlocks_are_found() {
    for file in Fixture::files() {
        let found = deadlocks(&fixture(&file)).len();
        assert_eq!(
            found,
            usize::from(file.contains("mutex-deadlock")),
            "{file}"
        );
    }
}

#[test]
fn blocked_contenders_are_counted_transitively() {
    let mut zk = TestTree::default();
    zk.kazoo("/l/a", &[1, 2, 3]);
    zk.kazoo("/l/b", &[3, 4, 5]);
    zk.kazoo("/l/c", &[5, 6]);
    zk.kazoo("/l/d", &[7, 8]);

    let revision = zk.revision();
    // `a` blocks 2 and 3. Session 3 blocks 4 and 5 at `b`, and session 5 blocks 6 at `c`.
    let lock = |path: &str| views::lock(&revision, &at(path), 1).unwrap();
    assert_eq!(
        [lock("/l/a"), lock("/l/b"), lock("/l/c"), lock("/l/d")].map(|lock| lock.blocked_total),
        [5, 3, 1, 1]
    );
    assert_eq!(lock("/l/a").waiter_count, 2);
    assert_eq!(
        [1, 2, 3, 4, 5, 6].map(|session| blocked_total(&revision, session)),
        [5, 4, 3, 2, 1, 0]
    );

    let graph = views::waits(&revision);
    assert_eq!(
        graph.sessions[0].session,
        SessionId(1),
        "the session that blocks the most is first"
    );

    let roots: Vec<i64> = graph
        .sessions
        .iter()
        .filter(|node| node.root)
        .map(|node| node.session.0)
        .collect();
    assert_eq!(roots, [1, 7]);
    assert_eq!(
        crate::support::overview(&revision).top_locks[0].path,
        at("/l/a")
    );

    // A waiter has one edge, to its predecessor.
    assert!(
        edges(&graph).contains(&Edge::to_waiter(3, 2))
            && !edges(&graph).contains(&Edge::to_holder(3, 1))
    );
}

#[test]
fn client_blocked_in_two_ways_counts_once() {
    let mut zk = TestTree::default();
    zk.kazoo("/l/a", &[1, 2]);
    zk.kazoo("/l/b", &[1, 2]);
    zk.kazoo("/l/c", &[2, 3]);

    let revision = zk.revision();
    assert_eq!(
        blocked_total(&revision, 1),
        2,
        "session 2, which waits for two locks, and session 3"
    );
    assert_eq!(crate::support::overview(&revision).waiter_count, 2);
    assert_eq!(blocked_total(&revision, 2), 1);
    assert_eq!(deadlocks(&revision), []);
}

#[test]
fn threads_at_one_lock_are_several_clients() {
    let mut zk = TestTree::default();
    zk.kazoo("/l/a", &[1, 2]);
    zk.kazoo("/l/b", &[3, 2]);
    zk.ephemeral(&format!("/l/b/{}__lock__0000000002", hex(70)), 2);

    let revision = zk.revision();
    assert_eq!(blocked_total(&revision, 3), 2);
    assert_eq!(crate::support::overview(&revision).waiter_count, 2);
}

#[test]
fn deadlocked_session_does_not_block_itself() {
    let mut zk = abba_deadlock();
    zk.ephemeral(&format!("/l/a/{}__lock__0000000002", hex(70)), 3);
    let revision = zk.revision();
    assert_eq!(
        [1, 2, 3].map(|session| blocked_total(&revision, session)),
        [2, 2, 0]
    );
}

#[test]
fn session_shows_locks_client_and_ephemerals() {
    let mut zk = TestTree::default();
    zk.kazoo("/l/a", &[1, 2]);
    zk.kazoo("/l/b", &[2, 3]);
    zk.create("/party/member", 2, b"x");

    let client = zooscope_protocol::ClientInfo {
        client: Some("10.0.0.9:4711".to_owned()),
        ..Default::default()
    };
    let revision = zk.revision();
    let revision = revision.apply(
        Input::Sessions(std::sync::Arc::new(client_report(revision.at, 2, client))),
        revision.at,
    );
    let detail = views::session(&revision, SessionId(2));
    let session = *detail.session.unwrap();
    assert_eq!(
        (session.holds, session.waits),
        (vec![at("/l/b")], vec![at("/l/a")])
    );
    assert_eq!((session.ephemerals, session.blocked_total), (3, 1));
    assert_eq!(session.client_info.client.as_deref(), Some("10.0.0.9:4711"));
    assert_eq!(
        (
            detail.holds.len(),
            detail.waits.len(),
            detail.ephemerals.len()
        ),
        (1, 1, 3)
    );
    assert_eq!(
        detail.holds[0].member.client.as_deref(),
        Some("10.0.0.9:4711")
    );

    let lock = lock_at(&revision, "/l/b");
    assert_eq!(lock.holders[0].client.as_deref(), Some("10.0.0.9:4711"));

    let ids = |query: &str| {
        let list = views::sessions(&revision, query, 9);
        assert_eq!(list.total as usize, list.rows.len());
        list.rows
            .iter()
            .map(|row| row.session.0)
            .collect::<Vec<_>>()
    };

    assert_eq!(ids(""), [1, 2, 3], "sorted by id");
    assert_eq!(
        (ids("10.0.0.9"), ids("/L/B"), ids("0x0000000000000003")),
        (vec![2], vec![2, 3], vec![3])
    );
    assert_eq!(views::session(&revision, SessionId(77)).session, None);
}

#[test]
fn pending_lease_and_its_waiter_count_once() {
    let recorded = Fixture::load("curator-5.7-semaphore");
    let path = &views::lock_paths(&recorded.revision, "", LockSort::Path)[0];
    let lock = views::lock(&recorded.revision, path, 99).unwrap();
    let pending = lock.waiters[0].clone();
    assert_eq!(pending.state, MemberState::Pending);

    let detail = views::session(&recorded.revision, pending.session.unwrap());
    let waits: Vec<_> = detail
        .waits
        .iter()
        .map(|membership| &membership.member.path)
        .collect();
    assert_eq!(
        waits.iter().filter(|path| ***path == pending.path).count(),
        1
    );

    let queued = lock
        .waiters
        .iter()
        .filter(|waiter| waiter.session == pending.session)
        .count();
    assert_eq!(waits.len(), queued);
}

/// This limit is far above the processor time on a slow machine. It is meant to catch a quadratic
/// algorithm, not to measure speed.
const MAX_ANALYSIS_TIME: Duration = Duration::from_secs(15);

mod heavy {
    use super::*;

    /// The locks form one ring: each is held by one session and awaited by the next, and the last
    /// is awaited by session 1.
    #[test]
    fn deadlock_of_ten_thousand_sessions_is_found() {
        let mut zk = TestTree::default();
        for lock in 0..10_000 {
            zk.go(
                &format!("/l/{lock:05}"),
                &[lock + 1, (lock + 1) % 10_000 + 1],
            );
        }

        let revision = zk.revision();
        let found = within_cpu_time(MAX_ANALYSIS_TIME, "the deadlocks", || deadlocks(&revision));
        let [deadlock] = found.try_into().unwrap();
        assert_eq!(deadlock.members.len(), 10_000);
        assert!(deadlock.victim.is_some());
    }

    #[test]
    fn wait_analysis_handles_ten_thousand_locks() {
        let mut zk = TestTree::default();
        for lock in 0..5_000 {
            // Each session holds one lock and waits for the next one.
            zk.kazoo(&format!("/chain/{lock:05}"), &[lock + 2, lock + 1]);
        }

        for lock in 0..5_000 {
            zk.kazoo(
                &format!("/single/{lock:05}"),
                &[100_000 + lock, 200_000 + lock],
            );
        }

        let sessions: Vec<i64> = (300_000..305_001).collect();
        zk.kazoo("/crowd", &sessions);
        let revision = zk.revision();
        let graph = within_cpu_time(MAX_ANALYSIS_TIME, "the wait graph", || {
            views::waits(&revision)
        });
        assert_eq!(graph.sessions.len(), WaitGraph::MAX_SESSIONS);
        assert_eq!(
            graph.left_out as usize,
            5_001 + 10_000 + 5_001 - WaitGraph::MAX_SESSIONS
        );
        assert_eq!(
            blocked_total(&revision, 5_001),
            5_000,
            "the last session of the chain"
        );
        assert_eq!(
            views::lock(&revision, &at("/crowd"), 1)
                .unwrap()
                .blocked_total,
            5_000
        );
        assert_eq!(graph.deadlocks, []);
    }
}
