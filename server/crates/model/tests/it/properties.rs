//! Properties of arbitrary trees, for example: an updated catalogue equals a new one.

use std::collections::BTreeSet;
use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use zooscope_model::{Catalog, DifferenceKind, Record, Revision, Tree, Znode, diff, views};
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::tree::queue::QueueSort;
use zooscope_protocol::tree::znode::ChildSort;
use zooscope_protocol::{
    ChildRange, ClusterStatus, Delta, LockKind, Member, SessionId, Timestamp, View, ZnodePath,
};

use crate::support::{all_locks, at, info, live_revision, record, view_content};
use crate::test_tree::TestTree;

const UUIDS: [&str; 3] = [
    "0ce3bb87-0cf9-4763-bb37-1e94d0ab7deb",
    "eeb9107a-a40e-4e47-bc83-510c11afbfa4",
    "3e99de5a-6a44-4a37-b8a3-ffb1190076aa",
];

/// Names that identify a recipe, or that identify an application when they appear together.
const FIXED_NAMES: [&str; 25] = [
    "ready",
    "sentinel",
    "leader_ack",
    "lease_holder",
    "party",
    "controller",
    "controller_epoch",
    "leader",
    "members",
    "initialize",
    "master",
    "hbaseid",
    "workers",
    "tasks",
    "rs",
    "ActiveStandbyElectorLock",
    "election",
    "leader-lock",
    "supervisors",
    "master_status",
    "ids",
    "log_pointer",
    "overseer_elect",
    "a%3A%2F%2Fb",
    "ZKRMStateRoot",
];

/// A name that a library creates, or another one.
fn name() -> impl Strategy<Value = String> {
    let numbered = (0..3_usize, -2..6_i32).prop_flat_map(|(uuid, number)| {
        let guid = UUIDS[uuid];
        let hex = guid.replace('-', "");
        select(vec![
            format!("{hex}__lock__{number:010}"),
            format!("{hex}__rlock__{number:010}"),
            format!("_c_{guid}-lock-{number:010}"),
            format!("_c_{guid}-latch-{number:010}"),
            format!("_c_{guid}-lease-{number:010}"),
            format!("_c_{guid}-__READ__{number:010}"),
            format!("_c_{guid}-__WRIT__{number:010}"),
            format!("_c_{hex}-lock-{number:010}"),
            format!("entry-{:03}-{number:010}", number.unsigned_abs() * 50),
            format!("queue-{number:010}"),
            format!("queue-|x{uuid}|{number:010}"),
            format!("queue-|0000138{uuid}|{number:010}"),
            format!("queue-{number:010}{:010}", uuid),
            format!("lock-{number:010}"),
            format!("mine-lock-{number:010}"),
            format!("queue-|1A20A70803{uuid}|{number:010}"),
            format!("queue-10000000{uuid}{number:010}"),
            format!("qn-{number:010}"),
            format!("n_{number:010}"),
            format!("n-{number:010}"),
            format!("x-{uuid}-{number:010}"),
            format!("{hex}__party__"),
            format!("{hex}-2"),
            format!("lock-{hex}-{number:010}"),
            format!("read-{hex}-{number:010}"),
            format!("write-{hex}-{number:010}"),
            format!("candidate-{hex}-{number:010}"),
            format!("lease-{hex}-{number:010}"),
            format!("worker-{hex}-{number:010}"),
            format!("me-{hex}-{number:010}"),
            format!("latch-x-{number:010}"),
            format!("ex{number:010}"),
            format!("sh{number:010}"),
            format!("sem{number:010}"),
            format!("ballot{number:010}"),
            format!("message{number:010}"),
            format!("qnr-{number:010}"),
            format!("{uuid}-n{uuid}:8983_solr-n_{number:010}"),
            format!("query-{number:010}"),
            format!("leader_election-{number:010}"),
            format!("LOCK-SHARED-{number:010}"),
            format!("LOCK-EXCLUSIVE-{number:010}"),
            format!("read-{number:010}"),
            format!("write-{number:010}"),
            format!("json.info_{number:010}"),
            format!("V_{number:010}"),
            format!("urL{number:010}"),
            format!("zlock#{guid}#{number:010}"),
            format!("{number:010}"),
            format!("member_{number:010}"),
            format!("mylock_{number:010}"),
            format!("{guid}_{number:010}"),
            format!("job{number:010}"),
            format!("job{number:010}.lock"),
            format!("entry-{number:010}"),
            format!("entry-{number:010}-processing"),
            guid.to_owned(),
            hex,
        ])
    });

    let directory = select(vec![
        "leases",
        "locks",
        "entries",
        "taken",
        "s",
        "s-__lock__",
        "s-locks",
        "a",
    ]);
    let single = select(&FIXED_NAMES);
    prop_oneof![6 => numbered, 3 => directory.prop_map(str::to_owned), 2 => single.prop_map(str::to_owned), 1 => "[a-z!~é]{1,3}"]
}

pub(crate) fn path() -> impl Strategy<Value = ZnodePath> {
    let directories = select(vec![
        "s",
        "s-__lock__",
        "s-locks",
        "a",
        "locks",
        "leases",
        "entries",
        "taken",
        "party",
        "members",
        "rs",
        "election",
        "leader-lock",
        "leader_election",
        "brokers",
        "ids",
        "replicas",
        "providers",
    ]);

    (vec(directories, 0..3), name()).prop_map(|(directories, name)| {
        let text: String = directories
            .iter()
            .chain([&name.as_str()])
            .map(|segment| format!("/{segment}"))
            .collect();
        at(&text)
    })
}

/// Data that recipes look for.
const DATA: &[&[u8]] = &[
    b"",
    b"2",
    b"\x00\x01\x00\x01\x01\x00\x00\x00\x01a\x02",
    &[0x12, 0x34],
    &[0xac, 0xed],
    b"format version: 4",
    b"version: 1",
    br#"{"version": 1, "holder": "h", "end": "2026-11-23T22:04:55"}"#,
    b"MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=",
    br#"{"uuid": "u"}"#,
    br#"{"id": "i", "val": null}"#,
];

prop_compose! {
    fn any_record()(
        czxid in 1..50_i64,
        owner in prop_oneof![3 => 1..4_i64, 1 => Just(0_i64)],
        data in select(DATA),
        readable in prop_oneof![9 => Just(true), 1 => Just(false)],
    ) -> Record {
        Record { readable, ..record(czxid, owner, data) }
    }
}

#[derive(Debug, Clone)]
pub(crate) enum Change {
    Put(ZnodePath, Record),
    Remove(ZnodePath),
}

pub(crate) fn change() -> impl Strategy<Value = Change> {
    prop_oneof![
        5 => (path(), any_record()).prop_map(|(path, record)| Change::Put(path, record)),
        1 => path().prop_map(Change::Remove),
    ]
}

pub(crate) fn apply(tree: &mut Tree, changes: &[Change]) {
    for change in changes {
        match change {
            Change::Put(path, record) => tree.put_with_ancestors(path, record.clone()),
            Change::Remove(path) => _ = tree.remove(path),
        }
    }
}

pub(crate) fn tree_of(changes: &[Change]) -> Tree {
    let mut tree = Tree::default();
    apply(&mut tree, changes);
    tree
}

/// Compares the stored totals of each znode with those of its children.
pub(crate) fn assert_totals(znode: &Znode) {
    let mut descendants = 0;
    let mut bytes = u64::try_from(znode.stat().data_length).unwrap();
    for (_, child) in znode.children() {
        assert_totals(child);
        descendants += child.descendants() + 1;
        bytes += child.subtree_bytes();
    }

    assert_eq!(
        (znode.descendants(), znode.subtree_bytes()),
        (descendants, bytes)
    );
}

pub(crate) fn assert_counts_match_members(revision: &Revision) {
    for path in views::lock_paths(revision, "", LockSort::Path) {
        let lock = views::lock(revision, &path, usize::MAX).unwrap();
        assert_eq!(
            lock.held_by as usize,
            lock.holders.len(),
            "holders of {path}"
        );

        assert_eq!(
            lock.waiter_count as usize,
            lock.waiters.len(),
            "waiters of {path}"
        );
    }

    for path in views::queue_paths(revision, "", QueueSort::Path) {
        let queue = views::queue(revision, &path).unwrap();
        let items = views::items(revision, &path, 0, usize::MAX).unwrap();
        assert_eq!(queue.depth as usize, items.len(), "items of {path}");
        assert!(
            items.windows(2).all(|pair| pair[0].order(&pair[1]).is_lt()),
            "{path}"
        );
    }
}

pub(crate) fn views(path: &ZnodePath) -> Vec<View> {
    let query = String::new;
    vec![
        View::Status,
        View::Overview,
        View::Locks {
            query: query(),
            sort: LockSort::Worst,
            limit: 50,
        },
        View::Queues {
            query: query(),
            sort: QueueSort::Oldest,
            limit: 50,
        },
        View::Lock { path: path.clone() },
        View::Queue {
            path: path.clone(),
            start: 0,
            limit: 50,
        },
        View::Children(ChildRange::first(path.clone(), 50)),
        View::Children(ChildRange {
            sort: ChildSort::Size,
            around: Some("a".to_owned()),
            values: true,
            ..ChildRange::first(path.clone(), 2)
        }),
        View::Node { path: path.clone() },
        View::Sessions {
            query: query(),
            limit: 50,
        },
        View::Sessions {
            query: "s".to_owned(),
            limit: 2,
        },
        View::Session {
            session: SessionId(1),
        },
        View::Waits,
    ]
}

/// Whether sessions are deadlocked, by simple elimination: those that can continue are removed
/// until none can.
fn has_deadlock(revision: &Revision) -> bool {
    let locks = all_locks(revision);
    let sessions = |members: &[Member]| {
        members
            .iter()
            .filter_map(|member| member.session)
            .collect::<BTreeSet<_>>()
    };

    let mut stuck: BTreeSet<SessionId> = locks
        .iter()
        .flat_map(|lock| sessions(&lock.waiters))
        .collect();
    loop {
        let blocked = |session: &SessionId| {
            locks
                .iter()
                .filter(|lock| sessions(&lock.waiters).contains(session))
                .any(|lock| {
                    let holders = sessions(&lock.holders);
                    if lock.kind == LockKind::Semaphore {
                        !holders.is_empty()
                            && !holders.contains(session)
                            && holders.is_subset(&stuck)
                    } else {
                        holders
                            .iter()
                            .any(|holder| holder != session && stuck.contains(holder))
                    }
                })
        };

        let left: BTreeSet<SessionId> = stuck.iter().copied().filter(blocked).collect();
        if left.len() == stuck.len() {
            return !stuck.is_empty();
        }
        stuck = left;
    }
}

mod heavy {
    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(500))]

        #[test]
        fn updated_catalog_equals_new_one(batches in vec(vec(change(), 1..8), 1..8)) {
            let mut tree = Tree::default();
            let mut revision = Revision::first(info(ClusterStatus::Live), Timestamp(0));
            for batch in &batches {
                apply(&mut tree, batch);
                revision = revision.next(tree.clone(), info(ClusterStatus::Live), Timestamp(1));
                prop_assert_eq!(&revision.catalog, &Catalog::of(&tree, Arc::default()));
            }
        }

        #[test]
        fn deadlocks_equal_simple_elimination(contenders in vec((0..4_usize, 1..6_i64), 0..24), semaphore in vec(1..6_i64, 0..3), queued in vec(1..6_i64, 0..3)) {
            let mut zk = TestTree::default();
            if !semaphore.is_empty() {
                zk.semaphore("/s", &semaphore, &queued);
            }
            for lock in 0..4 {
                let sessions: Vec<i64> = contenders.iter().filter(|(at, _)| *at == lock).map(|(_, session)| *session).collect();
                // Use a layout that is certainly a lock. In a possible election, the order of the
                // requests would matter too.
                zk.go(&format!("/l/{lock}"), &sessions);
            }
            let revision = zk.revision();
            prop_assert_eq!(!views::deadlocks(&revision).is_empty(), has_deadlock(&revision));
        }

        #[test]
        fn creation_order_in_tree_does_not_matter(puts in proptest::collection::btree_map(path(), any_record(), 0..40), seed in any::<u64>()) {
            let mut forward = Tree::default();
            puts.iter().for_each(|(path, record)| forward.put_with_ancestors(path, record.clone()));
            // Parents are put first, and siblings in an order that the seed determines.
            let mut shuffled: Vec<_> = puts.iter().collect();
            shuffled.sort_by_key(|(path, _)| {
                let mixed = path.as_str().bytes().fold(seed, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3));
                (path.depth(), mixed)
            });
            let mut other = Tree::default();
            shuffled.into_iter().for_each(|(path, record)| other.put_with_ancestors(path, record.clone()));
            prop_assert_eq!(Catalog::of(&forward, Arc::default()), Catalog::of(&other, Arc::default()));
        }

        #[test]
        fn subtree_continues_after_any_path(puts in vec((path(), any_record()), 0..40), missing in path()) {
            let mut tree = Tree::default();
            puts.into_iter().for_each(|(path, record)| tree.put_with_ancestors(&path, record));
            let paths: Vec<_> = tree.walk().map(|(path, _)| path).chain([missing]).collect();

            for after in &paths {
                for top in std::iter::successors(Some(after.clone()), ZnodePath::parent) {
                    let later = tree.subtree(&top).map(|(path, _)| path).filter(|path| path.segments().gt(after.segments()));
                    let continued = tree.subtree_after(&top, after).map(|(path, _)| path);
                    prop_assert!(continued.eq(later), "{} after {}", top, after);
                }
            }
        }

        #[test]
        fn diff_finds_exactly_the_changes(changes in vec(change(), 0..30), later in vec(change(), 0..10)) {
            let before = tree_of(&changes);
            let mut after = before.clone();
            apply(&mut after, &later);
            let differences = diff(&before, &after);
            for (path, znode) in after.walk() {
                let expected = match before.get(&path) {
                    None => Some(DifferenceKind::Created),
                    Some(old) if old.record() != znode.record() => Some(DifferenceKind::Changed),
                    Some(_) => None,
                };
                let found = differences.iter().filter(|difference| difference.path == path).map(|d| d.kind).collect::<Vec<_>>();
                prop_assert_eq!(found, expected.into_iter().collect::<Vec<_>>(), "{}", path);
            }
            let deleted = before.walk().filter(|(path, _)| after.get(path).is_none()).count();
            prop_assert_eq!(differences.iter().filter(|d| d.kind == DifferenceKind::Deleted).count(), deleted);
            assert_totals(after.root());
        }

        #[test]
        fn deltas_reproduce_each_view(changes in vec(change(), 0..40), later in vec(change(), 1..10), at in path()) {
            let mut tree = tree_of(&changes);
            let before = live_revision(tree.clone(), Timestamp(1_000));
            apply(&mut tree, &later);
            let after = before.next(tree, info(ClusterStatus::Live), Timestamp(2_000));
            let locks = views::lock_paths(&after, "", LockSort::Path).into_iter().map(|path| View::Lock { path });
            let queues = views::queue_paths(&after, "", QueueSort::Path).into_iter().map(|path| View::Queue { path, start: 0, limit: 1_000 });
            for view in views(&at).into_iter().chain(locks).chain(queues) {
                let (old, new) = (view_content(&before, &view), view_content(&after, &view));
                let mut shown = old.clone();
                if let Some(delta) = Delta::between(&old, &new) {
                    prop_assert!(shown.apply(delta).is_ok());
                }
                prop_assert_eq!(&shown, &new, "{:?}", view);
            }
        }

        #[test]
        fn views_of_any_tree_are_consistent(changes in vec(change(), 0..40), at in path()) {
            let tree = tree_of(&changes);
            let first = Revision::first(info(ClusterStatus::Scanning), Timestamp(0));
            let revision = first.next(tree.clone(), info(ClusterStatus::Live), Timestamp(1_000));
            for view in views(&at).iter().chain(&views(&at.parent().unwrap())) {
                view_content(&revision, view);
            }
            assert_counts_match_members(&revision);
            let ephemeral = tree.walk().filter(|(_, znode)| znode.stat().owner().is_some()).count();
            let sessions = views::sessions(&revision, "", usize::MAX);
            let owned: u32 = sessions.rows.iter().map(|session| session.ephemerals).sum();
            prop_assert_eq!(owned as usize, ephemeral, "each ephemeral znode belongs to one session");
            for session in &sessions.rows {
                let detail = views::session(&revision, session.session);
                prop_assert_eq!(detail.ephemerals.len(), session.ephemerals as usize);
                prop_assert_eq!(detail.session.as_deref(), Some(session));
            }
            let again = first.next(tree.clone(), info(ClusterStatus::Live), Timestamp(1_000));
            for view in views(&at) {
                prop_assert_eq!(view_content(&again, &view), view_content(&revision, &view), "the same tree has the same views");
            }
            let later = revision.tick(Timestamp(600_000));
            for deadlock in later.iter().flat_map(views::deadlocks) {
                prop_assert!(deadlock.confirmed, "nothing has changed for ten minutes");
                let chain = &deadlock.members;
                prop_assert!(chain.len() > 1);
                for (one, next) in chain.iter().zip(chain.iter().cycle().skip(1)) {
                    prop_assert_eq!(&one.waits_for, &next.holds, "each session holds the lock for which the previous one waits");
                    let lock = views::lock(&revision, &next.holds, usize::MAX).unwrap();
                    prop_assert!(lock.holders.iter().any(|holder| holder.session == Some(next.session)));
                    prop_assert!(lock.blocked_total >= lock.waiter_count);
                }
            }
        }
    }
}
