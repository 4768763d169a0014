//! Findings: when each one is reported, and when not.

use std::sync::Arc;

use zooscope_model::{Input, Revision, left_over_locks, plan, views};
use zooscope_protocol::action::{EffectCode, WarningCode};
use zooscope_protocol::finding::summary::Phrase;
use zooscope_protocol::text::duration::Bound;
use zooscope_protocol::{
    Action, ClientInfo, FindingCode, FindingScope, Severity, Target, Timestamp,
};

use crate::fixture::{Fixture, fixture};
use crate::support::{
    after_seconds, assert_contains, at, client_report, expect_finding, find, finding_list,
    findings, framed, lock_at, with_tree,
};
use crate::test_tree::{TestTree, guid, hex};

#[test]
fn recorded_trees_have_no_false_findings() {
    // The cycles and self-waits in the recordings are too young to be problems.
    let expected = [(
        "kazoo-2.11-lock-nonephemeral",
        FindingCode::PersistentContender,
    )];

    for file in Fixture::files() {
        let revision = one_second_later(fixture(&file));
        let codes: Vec<FindingCode> = findings(&revision)
            .into_iter()
            // Long waits are ignored, because the clients had to wait until the tree was recorded.
            .filter(|finding| {
                finding.severity > Severity::Info && finding.code() != FindingCode::WaitingLong
            })
            .map(|finding| finding.code())
            .collect();

        let expected: Vec<FindingCode> = expected
            .iter()
            .filter(|(name, _)| *name == file)
            .map(|(_, code)| *code)
            .collect();
        assert_eq!(codes, expected, "{file}: {:?}", findings(&revision));
    }
}

fn tick_after(revision: &Revision, seconds: i64) -> Revision {
    revision
        .tick(Timestamp(revision.at.0 + seconds * 1_000))
        .unwrap()
}

/// The revision one second later, or the same one if its findings do not depend on the time.
fn one_second_later(revision: Revision) -> Revision {
    finding_list(&revision, None, 0);
    revision
        .tick(Timestamp(revision.at.0 + 1_000))
        .unwrap_or(revision)
}

#[test]
fn long_held_lock_is_reported_by_thresholds() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1]);
    // Let the first minute pass. During it the revision still changes with time, because the
    // console is measuring the lock's rate.
    let alone = tick_after(&zk.revision(), 60);
    assert_eq!(
        alone
            .tick(Timestamp(alone.at.0 + 900_000))
            .map(|later| findings(&later)),
        None,
        "nobody waits"
    );

    zk.go("/m", &[1, 2]);
    let now = zk.revision();

    let severity = |seconds: i64| {
        let later = tick_after(&now, seconds);
        find(&later, FindingCode::HeldLong).map(|finding| finding.severity)
    };

    assert_eq!(severity(25), None);
    assert_eq!(severity(35), Some(Severity::Warn), "like the wait");
    assert_eq!(severity(65), Some(Severity::Critical), "like the wait");

    let sentences = [100, 700].map(|seconds| {
        expect_finding(&tick_after(&now, seconds), FindingCode::HeldLong)
            .statement
            .to_string()
    });
    assert_eq!(
        sentences[0], sentences[1],
        "the sentence does not change every second"
    );
    // The console did not see the holder acquire the lock.
    assert_contains(
        &sentences[0],
        "is blocking 1 client on /m. It requested the lock at ",
    );

    let later = tick_after(&now, 100);
    let held = lock_at(&later, "/m").time_held().unwrap();
    let summary = expect_finding(&later, FindingCode::HeldLong).summary();
    assert_eq!(held.bound, Bound::AtMost);
    assert!(
        summary.detail.contains(&Phrase::TimeHeld(held)),
        "{summary:?}"
    );
}

#[test]
fn long_hold_of_a_semaphore_names_all_its_holders() {
    let mut zk = TestTree::default();
    zk.semaphore("/s", &[1, 2, 3], &[4]);

    let later = tick_after(&zk.revision(), 100);
    let finding = expect_finding(&later, FindingCode::HeldLong);
    assert_contains(
        &finding.statement.to_string(),
        "and 2 other holders are blocking 1 client on /s.",
    );
}

#[test]
fn long_wait_is_reported_except_in_elections() {
    let mut zk = TestTree::default();
    zk.go("/l", &[1, 2]);
    for number in 0..2 {
        zk.ephemeral(&format!("/e/n_{number:010}"), 3 + number);
    }

    let now = zk.revision();
    assert_eq!(find(&tick_after(&now, 5), FindingCode::WaitingLong), None);
    let later = tick_after(&now, 40);
    let finding = expect_finding(&later, FindingCode::WaitingLong);
    assert_eq!(
        (finding.severity, &finding.about),
        (Severity::Warn, &FindingScope::Lock(at("/l")))
    );
    assert!(finding.statement.to_string().contains("0x0000000000000002"));

    assert!(
        views::lock(&later, &at("/l"), 1)
            .unwrap()
            .findings
            .contains(&finding)
    );
}

#[test]
fn leaked_kazoo_contender_is_reported() {
    let mut zk = TestTree::default();
    zk.kazoo("/two", &[1, 1]);
    assert_eq!(findings(&zk.revision()), []);

    let mut zk = TestTree::default();
    zk.ephemeral(&format!("/leak/{}__lock__0000000000", hex(5)), 1);
    zk.ephemeral(&format!("/leak/{}__lock__0000000001", hex(5)), 1);
    assert_eq!(
        expect_finding(&zk.revision(), FindingCode::LeakedContender).severity,
        Severity::Critical
    );

    let mut zk = TestTree::default();
    zk.ephemeral(&format!("/wait/{}__lock__0000000000", hex(1)), 1);
    zk.ephemeral(&format!("/wait/{}__lock__0000000001", hex(5)), 2);
    zk.ephemeral(&format!("/wait/{}__lock__0000000002", hex(5)), 2);
    assert_eq!(
        expect_finding(&zk.revision(), FindingCode::LeakedContender).severity,
        Severity::Warn
    );

    zk.delete(&format!("/wait/{}__lock__0000000002", hex(5)));
    zk.ephemeral(&format!("/wait/{}__lock__0000000003", hex(6)), 2);
    assert_eq!(findings(&zk.revision()), [], "two threads wait");
}

#[test]
fn long_leadership_is_not_critical() {
    let mut zk = TestTree::default();
    for number in 0..2 {
        zk.ephemeral(
            &format!(
                "/accumulo/i/managers/lock/zlock#{}#{number:010}",
                guid(number)
            ),
            i64::from(number) + 1,
        );
    }

    assert_eq!(findings(&tick_after(&zk.revision(), 700)), []);
    for contend in [TestTree::kazoo, TestTree::curator] {
        let mut zk = TestTree::default();
        // A path below `/locks` may still be an election.
        contend(&mut zk, "/locks/scheduler", &[1, 2]);
        let found = findings(&tick_after(&zk.revision(), 700));
        assert_eq!(
            found
                .iter()
                .map(|finding| finding.severity)
                .collect::<Vec<_>>(),
            [Severity::Warn; 2]
        );
    }
}

#[test]
fn disconnected_holder_is_reported_with_its_end() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 2]);
    let now = zk.revision();

    let finding_with = |connected| {
        let client = ClientInfo {
            connected,
            expires: Some(Timestamp(0)),
            ..ClientInfo::default()
        };

        find(
            &now.apply(
                Input::Sessions(Arc::new(client_report(now.at, 1, client))),
                now.at,
            ),
            FindingCode::HolderDisconnected,
        )
    };

    assert_eq!((finding_with(None), finding_with(Some(true))), (None, None));
    let finding = finding_with(Some(false)).unwrap();
    assert_eq!(finding.severity, Severity::Info);
    assert_contains(&finding.statement.to_string(), "1970-01-01 00:00:00 UTC");
}

#[test]
fn old_persistent_lease_is_possibly_abandoned() {
    let mut zk = TestTree::default();
    zk.create("/s", 0, b"2");
    zk.dir("/s-__lock__");

    for minion in ["m0", "m1"] {
        let lease = format!("/s/{}", hex(minion.as_bytes()[1].into()));
        zk.create(&lease, 0, minion.as_bytes());
        zk.advance(290);
    }

    let revision = zk.revision();
    assert_eq!(find(&revision, FindingCode::PossiblyAbandoned), None);

    // Only the time changes, and no client waits.
    let later = revision.tick(Timestamp(zk.now().0 + 60_000)).unwrap();
    let finding = expect_finding(&later, FindingCode::PossiblyAbandoned);
    let lease = lock_at(&later, "/s").holders.remove(0);
    assert_eq!(
        (finding.severity, &finding.members),
        (Severity::Info, &vec![lease.path.clone()])
    );
    assert!(finding.statement.to_string().starts_with(&format!(
        "m0 has held a persistent lease since {:#}",
        lease.created
    )));

    zk.advance(600);
    zk.kazoo("/s-__lock__", &[7]);
    let abandoned: Vec<_> = findings(&zk.revision())
        .into_iter()
        .filter(|finding| finding.code() == FindingCode::PossiblyAbandoned)
        .collect();
    assert_eq!(
        abandoned
            .iter()
            .map(|finding| finding.severity)
            .collect::<Vec<_>>(),
        [Severity::Warn; 2]
    );

    let target = Target::from(&lease);
    let plan = plan(&zk.revision(), "c", &Action::Release(target)).unwrap();
    assert!(
        plan.effects
            .iter()
            .any(|effect| effect.code() == EffectCode::NextHolder),
        "{:?}",
        plan.effects
    );
    assert!(
        plan.warnings
            .iter()
            .any(|warning| warning.code() == WarningCode::PersistentHolder),
        "{:?}",
        plan.warnings
    );
    assert_eq!(plan.confirm.expected, "s");
}

#[test]
fn left_over_directories_are_counted_in_one_finding() {
    let mut zk = TestTree::default();
    for lock in 0..60 {
        zk.kazoo(&format!("/locks/{lock:03}"), &[1]);
    }
    for lock in 0..55 {
        let name = zk.nth_child(&format!("/locks/{lock:03}"), 0);
        zk.delete(&name);
    }

    zk.kazoo("/locks/100", &[1, 2]);
    assert_eq!(
        find(&zk.revision(), FindingCode::LeftOverDirectories),
        None,
        "they are too new"
    );

    zk.advance(2 * 86_400);
    let now = zk.revision();
    let finding = expect_finding(&now, FindingCode::LeftOverDirectories);
    assert_eq!(
        (finding.severity, &finding.about),
        (Severity::Info, &FindingScope::Directory(at("/locks")))
    );
    assert_contains(&finding.statement.to_string(), "55 empty directories");

    for lock in 0..60 {
        zk.dir(&format!("/plain/{lock:03}"));
    }

    zk.advance(2 * 86_400);
    assert!(
        find(&zk.revision(), FindingCode::LeftOverDirectories).is_some(),
        "directories that never had children are ignored"
    );
}

fn take_and_release(zk: &mut TestTree, lock: &str) {
    zk.kazoo(lock, &[1]);
    zk.delete(&zk.nth_child(lock, 0));
}

#[test]
fn late_console_cleans_up_only_old_locks_of_a_family() {
    let mut zk = TestTree::default();
    zk.dir("/locks/outbox/entry-100-0000000000");
    zk.delete("/locks/outbox/entry-100-0000000000");
    take_and_release(&mut zk, "/locks/order-1");
    take_and_release(&mut zk, "/locks/order-2");
    zk.kazoo("/locks/order-3", &[2]);

    zk.advance(2 * 86_400);
    take_and_release(&mut zk, "/locks/order-2");

    let left_over = left_over_locks(&zk.revision(), &at("/locks"));
    assert_eq!(left_over, [at("/locks/order-1")]);
}

#[test]
fn locks_are_left_over_only_a_day_after_their_last_use() {
    let mut zk = TestTree::default();
    zk.kazoo("/locks/tenant-99", &[2]);
    let mut now = zk.revision();

    for _ in 0..3 {
        for tenant in 0..52 {
            take_and_release(&mut zk, &format!("/locks/tenant-{tenant}"));
            now = zk.after(&now);
        }

        zk.advance(86_000);
        now = zk.after(&now);
        assert_eq!(left_over_locks(&now, &at("/locks")), []);
        assert_eq!(find(&now, FindingCode::LeftOverDirectories), None);
    }

    zk.advance(3_600);
    let now = now.tick(zk.now()).unwrap();
    assert_eq!(left_over_locks(&now, &at("/locks")).len(), 52);
    expect_finding(&now, FindingCode::LeftOverDirectories);
}

#[test]
fn lock_that_is_used_after_a_rollback_is_not_left_over() {
    let mut zk = TestTree::default();
    take_and_release(&mut zk, "/locks/order-1");
    take_and_release(&mut zk, "/locks/order-2");
    zk.kazoo("/locks/order-3", &[2]);
    let mut restored = zk.clone();

    zk.advance(100);
    zk.dir("/lost");
    zk.advance(2 * 86_400);
    take_and_release(&mut restored, "/locks/order-2");

    let now = crate::support::with_tree(&zk.revision(), restored.tree);
    assert_eq!(left_over_locks(&now, &at("/locks")), [at("/locks/order-1")]);
}

fn put(zk: &mut TestTree, number: u32) {
    zk.create(&format!("/q/queue-{number:010}"), 0, &framed(b"job"));
}

#[test]
fn stalled_queue_has_no_consumer() {
    let mut zk = TestTree::default();
    (0..3).for_each(|number| put(&mut zk, number));
    let now = after_seconds(zk.revision(), 290);
    assert_eq!(find(&now, FindingCode::NoConsumer), None);

    let now = after_seconds(now, 15);
    let finding = expect_finding(&now, FindingCode::NoConsumer);
    assert!(finding.statement.to_string().contains("queue-0000000000"));
    assert_eq!(
        expect_finding(&after_seconds(now, 1), FindingCode::NoConsumer),
        finding,
        "the sentence does not change every second"
    );

    let mut moving = after_seconds(zk.revision(), 290);
    zk.delete("/q/queue-0000000000");
    moving = with_tree(&moving, zk.tree.clone());
    assert_eq!(
        find(&after_seconds(moving, 60), FindingCode::NoConsumer),
        None,
        "an item left a minute ago"
    );
}

#[test]
fn first_item_that_stays_is_stuck() {
    let mut zk = TestTree::default();
    (0..3).for_each(|number| put(&mut zk, number));
    let mut now = after_seconds(zk.revision(), 200);
    assert_eq!(
        find(&after_seconds(now, 200), FindingCode::StuckHead),
        None,
        "the other items stay too"
    );

    now = after_seconds(zk.revision(), 200);
    zk.delete("/q/queue-0000000001");
    now = with_tree(&now, zk.tree.clone());

    let now = after_seconds(now, 110);
    assert!(
        expect_finding(&now, FindingCode::StuckHead)
            .statement
            .to_string()
            .starts_with("queue-0000000000 has been at the head of this queue")
    );
}

#[test]
fn taken_first_item_is_not_stuck() {
    let mut zk = TestTree::default();
    (0..3).for_each(|number| zk.create(&format!("/q/entries/entry-100-{number:010}"), 0, b"x"));
    zk.ephemeral("/q/taken/entry-100-0000000000", 7);

    let now = after_seconds(zk.revision(), 100);
    zk.delete("/q/entries/entry-100-0000000001");
    let now = after_seconds(with_tree(&now, zk.tree.clone()), 310);
    assert_eq!(find(&now, FindingCode::StuckHead), None);

    zk.delete("/q/taken/entry-100-0000000000");
    let now = with_tree(&now, zk.tree.clone());
    assert!(
        find(&now, FindingCode::StuckHead).is_some(),
        "its consumer is gone, and it is still the first"
    );
}

#[test]
fn stalled_clickhouse_queue_has_advice() {
    let mut zk = TestTree::default();
    zk.create(
        "/clickhouse/task_queue/ddl/query-0000000000",
        0,
        b"version: 1\nquery: x",
    );
    zk.dir("/clickhouse/task_queue/ddl/query-0000000000/finished/host1");
    assert_eq!(
        findings(&after_seconds(zk.revision(), 400)),
        [],
        "the query is finished"
    );

    let mut zk = TestTree::default();
    for number in 0..3 {
        zk.create(
            &format!("/t/replicas/r/queue/queue-{number:010}"),
            0,
            b"format version: 4\nmerge",
        );
    }

    let now = after_seconds(zk.revision(), 100);
    zk.delete("/t/replicas/r/queue/queue-0000000001");
    let now = after_seconds(with_tree(&now, zk.tree.clone()), 350);
    for code in [FindingCode::NoConsumer, FindingCode::StuckHead] {
        let finding = expect_finding(&now, code);
        assert_eq!(finding.severity, Severity::Info);
        assert_contains(
            &finding.statement.to_string(),
            "replication queue of a ClickHouse replica",
        );
        assert!(
            !finding.statement.to_string().contains("Start a consumer")
                && !finding.statement.to_string().contains("move it to the end")
        );
    }
}

#[test]
fn orphaned_mark_is_reported_when_it_stays() {
    let mut zk = TestTree::default();
    (0..2).for_each(|number| put(&mut zk, number));
    zk.ephemeral("/q-locks/queue-0000000000", 7);

    let now = zk.revision();
    let queue = views::queue(&now, &at("/q")).unwrap();
    assert_eq!((queue.in_flight, queue.consumers), (Some(1), Some(1)));

    // Curator's consumer deletes the item, and then its claim.
    zk.delete("/q/queue-0000000000");
    let deleted = with_tree(&now, zk.tree.clone());
    assert_eq!(
        find(&after_seconds(now, 9), FindingCode::OrphanedClaim),
        None
    );
    assert_eq!(
        (
            find(&deleted, FindingCode::OrphanedClaim),
            find(&after_seconds(deleted, 4), FindingCode::OrphanedClaim)
        ),
        (None, None)
    );

    let later = after_seconds(zk.revision(), 5);
    assert_eq!(
        expect_finding(&later, FindingCode::OrphanedClaim).members,
        [at("/q-locks/queue-0000000000")]
    );

    zk.delete("/q-locks/queue-0000000000");
    zk.ephemeral("/q-locks/queue-0000000000", 8);
    let claimed_again = with_tree(&later, zk.tree.clone());
    assert_eq!(
        find(&claimed_again, FindingCode::OrphanedClaim),
        None,
        "it is a new claim"
    );

    // An empty directory with such a name may be an unrelated mutex.
    zk.delete("/q-locks/queue-0000000000");
    let queue = views::queue(&zk.revision(), &at("/q")).unwrap();
    assert_eq!((queue.in_flight, queue.consumers), (None, None));
}

#[test]
fn persistent_hive_lock_is_not_reported() {
    let mut zk = TestTree::default();
    let data = b"hive_1:1795473142000:IMPLICIT:select 1:10.0.0.5";
    zk.create(
        "/hive_zookeeper_namespace/db/t/LOCK-SHARED-0000000000",
        0,
        data,
    );
    assert_eq!(
        lock_at(&zk.revision(), "/hive_zookeeper_namespace/db/t").held_by,
        1
    );
    assert_eq!(findings(&zk.revision()), []);
}

#[test]
fn item_of_disconnected_consumer_is_reported() {
    let mut zk = TestTree::default();
    zk.create("/q/entries/entry-100-0000000000", 0, b"job");
    zk.ephemeral("/q/taken/entry-100-0000000000", 7);

    let now = zk.revision();
    let finding_with = |connected, last: &str, seconds: i64| {
        let client = ClientInfo {
            connected,
            last_operation: Some(last.to_owned()),
            ..ClientInfo::default()
        };
        let time = Timestamp(now.at.0 + seconds * 1_000);
        findings(&now.apply(
            Input::Sessions(Arc::new(client_report(time, 7, client))),
            time,
        ))
        .pop()
    };

    assert_eq!(finding_with(Some(true), "PING", 10), None);
    assert!(
        finding_with(Some(true), "PING", 400)
            .unwrap()
            .statement
            .to_string()
            .contains("only sending pings")
    );

    let disconnected = [10, 400].map(|seconds| finding_with(Some(false), "PING", seconds).unwrap());
    assert!(
        disconnected
            .iter()
            .all(|finding| finding.statement.to_string().contains("is disconnected"))
    );

    assert_eq!(
        disconnected.map(|finding| finding.code()),
        [FindingCode::ConsumerDisconnected, FindingCode::TakenLong]
    );
}

#[test]
fn growing_item_name_is_reported() {
    let mut zk = TestTree::default();
    put(&mut zk, 0);
    assert_eq!(findings(&zk.revision()), []);

    zk.create("/q/queue-00000000010000000002", 0, &framed(b"job"));
    let finding = expect_finding(&zk.revision(), FindingCode::GrowingName);
    assert!(finding.statement.to_string().contains("CURATOR-56"));
    assert_eq!(
        find(&zk.revision(), FindingCode::ForeignChild),
        None,
        "it is reported once"
    );

    zk.delete("/q/queue-0000000000");
    assert_eq!(
        expect_finding(&zk.revision(), FindingCode::GrowingName),
        finding,
        "even if no other item is left"
    );
    assert_eq!(views::queue(&zk.revision(), &at("/q")).unwrap().depth, 0);
}

#[test]
fn semaphore_with_stalled_lease_is_wedged() {
    let recorded = Fixture::load("curator-5.7-semaphore-wedged");
    let now = after_seconds(recorded.revision, 115);
    assert_eq!(
        find(&now, FindingCode::WedgedSemaphore),
        None,
        "it may still be granted"
    );

    let now = after_seconds(now, 10);
    assert_eq!(
        expect_finding(&now, FindingCode::WedgedSemaphore).severity,
        Severity::Critical
    );

    for file in [
        "curator-5.7-semaphore",
        "curator-5.7-semaphore-mutex",
        "curator-5.7-semaphore-sharedcount",
    ] {
        assert_eq!(
            find(
                &after_seconds(fixture(file), 130),
                FindingCode::WedgedSemaphore
            ),
            None,
            "{file}"
        );
    }
}

#[test]
fn working_semaphore_is_not_wedged() {
    let mut zk = TestTree::default();
    zk.ephemeral(&format!("/s/leases/_c_{}-lease-0000000000", guid(1)), 1);
    zk.ephemeral(&format!("/s/leases/_c_{}-lease-0000000001", guid(2)), 2);
    zk.ephemeral(&format!("/s/locks/_c_{}-lock-0000000000", guid(3)), 3);
    zk.ephemeral(&format!("/s/leases/_c_{}-lease-0000000002", guid(4)), 3);

    let now = after_seconds(zk.revision(), 200);
    assert_eq!(find(&now, FindingCode::WedgedSemaphore), None);

    // A lease is returned, and the waiter gets it.
    zk.delete(&format!("/s/leases/_c_{}-lease-0000000000", guid(1)));
    let returned = with_tree(&now, zk.tree.clone());
    zk.delete(&format!("/s/locks/_c_{}-lock-0000000000", guid(3)));

    let granted = with_tree(&returned, zk.tree.clone());
    assert!(
        granted
            .tick(Timestamp(granted.at.0 + 200_000))
            .is_none_or(|later| findings(&later).is_empty())
    );
}

#[test]
fn counts_include_findings_of_all_codes() {
    let mut zk = TestTree::default();
    for (lock, number) in [("a", 0), ("a", 1), ("b", 0), ("b", 1)] {
        zk.ephemeral(&format!("/{lock}/{}__lock__{number:010}", hex(5)), 1);
    }

    let list = finding_list(&zk.revision(), Some(FindingCode::ZxidWentBack), 9);
    assert_eq!(
        (list.total, list.rows.len(), list.counts[0].count),
        (0, 0, 2)
    );

    let overview = crate::support::overview(&zk.revision());
    assert_eq!(
        (overview.findings.len(), overview.finding_counts),
        (2, list.counts)
    );
}

#[test]
fn sequence_end_is_reported_for_lock_or_queue() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1]);
    zk.dir("/plain");

    for path in ["/l", "/plain"] {
        let mut record = zk.tree.get(&at(path)).unwrap().record();
        // With these two fields, the stat says that 2.1 billion children were created. That is near
        // the limit of a sequence number.
        record.stat.cversion = 2_100_000_000;
        record.stat.num_children = 2_100_000_000;
        zk.tree.put(&at(path), record);
    }

    let scopes: Vec<FindingScope> = findings(&zk.revision())
        .into_iter()
        .map(|finding| finding.about)
        .collect();

    assert_eq!(
        scopes,
        [
            FindingScope::Lock(at("/l")),
            FindingScope::Directory(at("/plain"))
        ]
    );
}

#[test]
fn growing_queue_is_reported_with_time_until_full() {
    let mut zk = TestTree::default();
    let put = |zk: &mut TestTree, number: u32| {
        zk.create(&format!("/q/entry-100-{number:010}"), 0, b"job");
    };
    // The names of this many items take about three quarters of the default `jute.maxbuffer`.
    (0..33_000).for_each(|number| put(&mut zk, number));

    let mut now = zk.revision();
    now = after_seconds(now, 2);
    assert!(
        !expect_finding(&now, FindingCode::ListSize)
            .statement
            .to_string()
            .contains("At the current rate"),
        "the queue does not grow"
    );

    for second in 0..3 {
        (0..20).for_each(|more| put(&mut zk, 33_000 + second * 20 + more));
        let time = Timestamp(now.at.0 + 1_000);
        now = now
            .next(zk.tree.clone(), now.info.clone(), time)
            .tick(time)
            .unwrap();
    }

    let finding = expect_finding(&now, FindingCode::ListSize);
    assert_eq!(
        (finding.severity, finding.about),
        (Severity::Warn, FindingScope::Queue(at("/q")))
    );

    assert!(
        finding
            .statement
            .to_string()
            .contains("the limit will be reached within an hour."),
        "{}",
        finding.statement
    );
}
