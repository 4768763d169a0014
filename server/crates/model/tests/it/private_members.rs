//! Locks and queues whose members have no stat and no data, because the console may not read them.

use zooscope_model::{Record, Revision, Tree};
use zooscope_protocol::{
    Action, FindingCode, Lock, Member, RefusalCode, Severity, Timestamp, ZnodePath,
};

use crate::fixture::{Fixture, fixture};
use crate::support::{
    all_locks, all_queues, at, findings, live_revision, lock_at, try_plan, with_tree,
};
use crate::test_tree::TestTree;

/// The tree with only the names of these znodes, and perhaps their owners.
fn with_private(tree: &Tree, paths: &[ZnodePath], has_owners: bool, now: Timestamp) -> Tree {
    let mut tree = tree.clone();
    for path in paths {
        let mut record = Record::private(path, None, now);
        if has_owners {
            record.stat.ephemeral_owner = tree.get(path).unwrap().stat().ephemeral_owner;
        }
        tree.put(path, record);
    }

    tree
}

/// Returns the same revision as a console would see it that may read only the directories.
fn with_private_leaves(revision: &Revision, has_owners: bool) -> Revision {
    // The name of a member has a UUID, or ends in a sequence number.
    let is_member = |path: &ZnodePath| {
        path.name().len() >= 32 || path.name().ends_with(|c: char| c.is_ascii_digit())
    };
    let leaves = revision.tree.walk().filter(|(path, znode)| {
        znode.child_count() == 0 && (znode.stat().owner().is_some() || is_member(path))
    });
    let leaves: Vec<_> = leaves.map(|(path, _)| path).collect();

    live_revision(
        with_private(&revision.tree, &leaves, has_owners, revision.at),
        revision.at,
    )
}

/// The holders by name, and the waiters in their order.
fn contenders(lock: &Lock) -> (Vec<&str>, Vec<&str>) {
    fn names(members: &[Member]) -> Vec<&str> {
        members.iter().map(|member| member.name.as_str()).collect()
    }

    let mut holders = names(&lock.holders);
    holders.sort_unstable();
    let mut waiters = names(&lock.waiters);
    if lock.waiters.iter().all(|waiter| waiter.sequence.is_none()) {
        waiters.sort_unstable();
    }
    (holders, waiters)
}

fn warnings(revision: &Revision) -> Vec<(FindingCode, Option<ZnodePath>)> {
    let serious = findings(revision)
        .into_iter()
        .filter(|finding| finding.severity >= Severity::Warn);
    serious
        .map(|finding| (finding.code(), finding.about.path().cloned()))
        .collect()
}

#[test]
fn recorded_locks_keep_their_holders_and_order() {
    let mut compared = 0;
    for name in Fixture::files() {
        let readable = fixture(&name);
        for has_owners in [false, true] {
            let private = all_locks(&with_private_leaves(&readable, has_owners));
            for lock in all_locks(&readable) {
                let found = private.iter().find(|other| other.path == lock.path);
                let is_numbered = lock
                    .holders
                    .first()
                    .is_some_and(|holder| holder.sequence.is_some());
                assert!(
                    found.is_some() || !is_numbered,
                    "{name}: {} is gone",
                    lock.path
                );

                if let Some(found) = found {
                    assert_eq!(
                        contenders(found),
                        contenders(&lock),
                        "{name}: {}",
                        lock.path
                    );
                    compared += 1;
                }
            }
        }
    }

    assert!(compared > 50, "{compared}");
}

#[test]
fn private_members_cause_no_new_warning() {
    for name in Fixture::files() {
        let readable = fixture(&name);
        let known = warnings(&readable);
        for has_owners in [false, true] {
            let mut new = warnings(&with_private_leaves(&readable, has_owners));
            new.retain(|warning| !known.contains(warning));
            assert_eq!(new, [], "{name}");
        }
    }
}

#[test]
fn private_claims_are_not_items() {
    let mut tree = TestTree::default();
    tree.dir("/q/entries/entry-100-0000000000");
    tree.dir("/q/entries/entry-100-0000000001");
    tree.ephemeral("/q/taken/entry-100-0000000000", 7);

    let queues = all_queues(&with_private_leaves(&tree.revision(), false));
    let found: Vec<_> = queues
        .iter()
        .map(|queue| (queue.path.as_str(), queue.depth, queue.in_flight))
        .collect();
    assert_eq!(found, [("/q", 2, Some(1))]);
}

#[test]
fn lock_with_a_private_directory_is_not_shown_as_free() {
    for directory in ["/lock", "/semaphore", "/semaphore-__lock__"] {
        let mut tree = TestTree::default();
        tree.kazoo("/lock", &[1, 2]);
        tree.semaphore("/semaphore", &[3], &[4]);

        let before = tree.revision();

        tree.tree.remove(&at(directory));
        tree.tree.put(
            &at(directory),
            Record::private(&at(directory), None, tree.now()),
        );

        let locks = all_locks(&tree.after(&before));
        assert!(
            matches!(&locks[..], [other] if !directory.starts_with(other.path.as_str())),
            "{directory}: {locks:?}"
        );
    }
}

#[test]
fn holder_that_becomes_private_keeps_its_tenure() {
    // `my-lock` could also name a directory of claims. The name of a claim may be reused, so the
    // console must not take this holder for one.
    let mut tree = TestTree::default();
    tree.kazoo("/my-lock", &[1, 2]);

    let before = tree.revision();
    let path = at(&tree.nth_child("/my-lock", 0));

    let earlier = tree.tree.get(&path).unwrap().record();
    tree.tree.put(
        &path,
        Record::private(&path, Some(earlier.stat), Timestamp(i64::MAX)),
    );

    let after = with_tree(&before, tree.tree.clone());

    let old = lock_at(&before, "/my-lock");
    let new = lock_at(&after, "/my-lock");
    assert_eq!(
        (new.held_since, new.holders[0].session),
        (old.held_since, old.holders[0].session)
    );
    assert!(!new.holders[0].has_stat());

    let release = Action::Release((&new.holders[0]).into());
    assert_eq!(
        try_plan(&after, &release).map(drop),
        Err(RefusalCode::NoAuth)
    );
}

#[test]
fn reusable_name_keeps_nothing_of_an_earlier_znode() {
    let mut tree = TestTree::default();
    for path in ["/controller", "/q/taken/entry-100-0000000000"] {
        tree.ephemeral(path, 7);
        let earlier = tree.tree.get(&at(path)).unwrap().record();
        assert_eq!(
            Record::private(&at(path), Some(earlier.stat), tree.now())
                .stat
                .owner(),
            None,
            "{path}"
        );
    }
}

#[test]
fn changes_add_up_to_the_paths_that_are_polled() {
    let mut zk = TestTree::default();
    zk.kazoo("/freed", &[1]);
    zk.kazoo("/removed", &[2]);
    let first = zk.revision();

    zk.delete(&zk.nth_child("/freed", 0));
    zk.delete("/removed");
    zk.semaphore("/s", &[3], &[4]);
    let second = zk.after(&first);

    let from_nothing = first.coordination_changes(&Revision::default());
    assert!(from_nothing.into_keys().eq(first.coordination_paths()));
    assert_eq!(
        Vec::from_iter(second.coordination_changes(&first)),
        [(at("/removed"), -1), (at("/s"), 1), (at("/s-__lock__"), 1)]
    );
}
