//! Tests that a held lock looks the same while its waiters leave and the server deletes empty
//! containers.

use std::path::Path;

use zooscope_model::{Revision, Tree, views};
use zooscope_protocol::{Action, Confidence, Lock, LockKind, RefusalCode, Target, ZnodePath};

use crate::applications;
use crate::fixture::{Fixture, fixture};
use crate::layout_tree::LayoutTree;
use crate::support::{
    all_locks, assert_nothing_found, at, codes, live_revision, lock_at, try_plan, with_tree,
};
use crate::test_tree::{TestTree, guid, hex};

/// What an operator can see of a lock's first holder, and which actions on it are possible.
#[derive(Debug, PartialEq)]
struct Hold {
    holder: ZnodePath,
    is_protected: bool,
    release: Option<RefusalCode>,
    /// The warnings of a plain deletion.
    delete: Result<Vec<&'static str>, RefusalCode>,
}

impl Hold {
    fn at(revision: &Revision, path: &ZnodePath) -> Option<Self> {
        let lock = views::lock(revision, path, 1)?;
        let target = Target::from(lock.first_holder()?);

        Some(Self {
            holder: target.path.clone(),
            is_protected: lock.protection.is_some(),
            release: try_plan(revision, &Action::Release(target.clone())).err(),
            delete: try_plan(revision, &Action::DeleteTree(target))
                .map(|plan| codes(&plan.warnings)),
        })
    }
}

pub(crate) fn recorded_trees() -> Vec<(String, Revision)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/applications");
    let of_applications = std::fs::read_dir(folder).unwrap().map(|file| {
        let name = file
            .unwrap()
            .path()
            .file_stem()
            .unwrap()
            .to_str()
            .unwrap()
            .to_owned();
        let revision = applications::revision(&name);
        (name, revision)
    });

    let of_libraries = Fixture::files().into_iter().map(|name| {
        let revision = fixture(&name);
        (name, revision)
    });
    of_libraries.chain(of_applications).collect()
}

fn last_waiter(revision: &Revision) -> Option<ZnodePath> {
    let mut locks = all_locks(revision).into_iter();
    locks.find_map(|mut lock| Some(lock.waiters.pop()?.path))
}

/// Returns a directory that may be an empty container. The stat does not identify containers, so
/// this is any directory that has lost its children.
fn empty_directory(tree: &Tree) -> Option<ZnodePath> {
    tree.walk().find_map(|(path, znode)| {
        let is_empty = znode.child_count() == 0 && znode.stat().children_created() > 0;
        is_empty.then_some(path)
    })
}

/// Whether a client of this recording may create containers. kazoo and the applications that use it
/// don't.
fn may_have_containers(name: &str) -> bool {
    !["salt", "zuul", "nodepool"]
        .iter()
        .any(|prefix| name.starts_with(prefix))
}

#[test]
fn recorded_holds_outlast_waiters_and_containers() {
    let mut wrong = Vec::new();
    let mut checked = 0;

    for (name, first) in recorded_trees() {
        let is_held = |lock: &Lock| {
            !lock.is_free() && !matches!(lock.kind, LockKind::Group | LockKind::Barrier)
        };
        let held: Vec<Lock> = all_locks(&first).into_iter().filter(is_held).collect();
        let container =
            |now: &Revision| empty_directory(&now.tree).filter(|_| may_have_containers(&name));

        let mut now = with_tree(&first, first.tree.clone());
        while let Some(deleted) = last_waiter(&now).or_else(|| container(&now)) {
            let mut tree = now.tree.clone();
            assert!(tree.remove(&deleted));
            // `late` is a console that starts only now, while `now` has seen every deletion.
            let late = live_revision(tree.clone(), now.at);
            now = with_tree(&now, tree);

            for lock in &held {
                let expected = Hold::at(&first, &lock.path);
                let found = [&now, &late].map(|revision| Hold::at(revision, &lock.path));
                let since =
                    views::lock(&now, &lock.path, 0).map(|lock| (lock.held_since, lock.held_seen));
                if found.iter().any(|hold| *hold != expected)
                    || since != Some((lock.held_since, lock.held_seen))
                {
                    wrong.push(format!(
                        "{name} without {deleted}: {found:?} instead of {expected:?}"
                    ));
                }
                checked += 1;
            }
        }
    }

    assert!(wrong.is_empty(), "{wrong:#?}");
    assert!(checked > 100, "{checked}");
}

#[test]
fn curator_semaphore_is_one_lock_between_all_steps() {
    let inner = |client: u32| format!("/s/locks/_c_{}-lock-0000000000", guid(client));
    let lease = |client: u32| format!("/s/leases/_c_{}-lease-{client:010}", guid(client));
    let paths = |now: &Revision| Vec::from_iter(all_locks(now).into_iter().map(|lock| lock.path));

    let mut zk = TestTree::default();
    let mut now = zk.revision();
    zk.ephemeral(&inner(1), 1);
    now = zk.after(&now);
    zk.ephemeral(&lease(1), 1);
    zk.delete(&inner(1));
    now = zk.after(&now);
    let first = (Hold::at(&now, &at("/s")), lock_at(&now, "/s").held_since);
    assert_eq!(first.0.as_ref().unwrap().release, None);

    // Each step creates its znode, or deletes it if it exists. So the server deletes the empty
    // container `locks`, a second client recreates it, queues and gives up, and the server deletes
    // `locks` again.
    let locks = || "/s/locks".to_owned();
    for znode in [
        locks(),
        locks(),
        inner(2),
        lease(2),
        lease(2),
        inner(2),
        locks(),
    ] {
        match zk.tree.get(&at(&znode)) {
            Some(_) => zk.delete(&znode),
            None if znode == locks() => zk.dir(&znode),
            None => zk.ephemeral(&znode, 2),
        }
        now = zk.after(&now);

        let lock = lock_at(&now, "/s");
        assert_eq!(
            (Hold::at(&now, &at("/s")), lock.held_since),
            first,
            "{znode}"
        );
        assert_eq!((lock.held_by, paths(&now)), (1, vec![at("/s")]), "{znode}");
    }

    zk.delete(&lease(1));
    assert!(lock_at(&zk.after(&now), "/s").is_free());
}

#[test]
fn kazoo_lease_is_held_while_its_session_waits_too() {
    // The second thread has queued before the first one got its lease.
    let mut zk = TestTree::default();
    zk.create("/s", 0, b"1");
    zk.kazoo("/s-__lock__", &[1, 1]);
    zk.ephemeral(&format!("/s/{}", hex(99)), 1);
    zk.delete(&zk.nth_child("/s-__lock__", 0));

    let lock = lock_at(&zk.revision(), "/s");
    assert_eq!((lock.held_by, lock.waiter_count), (1, 1));
}

#[test]
fn directory_named_leases_is_no_semaphore() {
    for layout in [
        "/app/leases",
        "/app/leases/host-1 @1",
        "/app/leases/note = x",
        "/app/leases/_c_{a}-lease-0000000000",
        "/app/lease/_c_{a}-lease-0000000000 @1",
        "/app = 3\n/app/{A}",
    ] {
        assert_nothing_found(&LayoutTree::parse(layout).0);
    }

    let mutex = LayoutTree::parse("/app/leases/_c_{a}-lock-0000000000 @1");
    let [lock] = all_locks(&mutex.0).try_into().unwrap();
    assert_eq!((lock.path, lock.kind), (at("/app/leases"), LockKind::Mutex));
}

#[test]
fn other_lock_named_locks_hides_no_lease() {
    let both = LayoutTree::parse(
        "/s/leases/_c_{a}-lease-0000000000 @1\n/s/locks/{A}__lock__0000000000 @2",
    );
    assert_eq!(lock_at(&both.0, "/s/locks").held_by, 1);

    let semaphore = lock_at(&both.0, "/s");
    assert_eq!(
        (semaphore.held_by, semaphore.confidence),
        (1, Confidence::Likely)
    );
}
