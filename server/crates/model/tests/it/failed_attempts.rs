//! Clients that try a lock and give up, for each recipe.

use std::collections::BTreeSet;

use zooscope_model::{Input, Revision, built_in_recipes};
use zooscope_protocol::tree::recipe::{DeclaredKind, RecipeKind};
use zooscope_protocol::{Declaration, FindingCode, LockKind, Severity};

use crate::support::{all_locks, at, declaration, declarations, find};
use crate::test_tree::{TestTree, guid, hex};

/// Which failed attempts the console reports.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Reported {
    All,
    /// Only the attempts that the console has seen as waiters are reported.
    Seen,
    Never,
}

/// The znodes of one recipe. Each is written as `PATH` or `PATH = DATA`, and a path that starts
/// with `+` is persistent. `{n}` is the sequence number, `{h}` and `{g}` are UUIDs, and `{s}` and
/// `{x}` are the session.
#[derive(Debug, Clone, Copy)]
struct Case {
    recipe: &'static str,
    reported: Reported,
    setup: &'static [&'static str],
    holder: &'static str,
    /// The znodes of a contender. Empty if a contender looks like the holder.
    contender: &'static [&'static str],
}

const fn case(recipe: &'static str, reported: Reported, holder: &'static str) -> Case {
    Case {
        recipe,
        reported,
        setup: &[],
        holder,
        contender: &[],
    }
}

impl Case {
    /// Sets the znodes that are created before the holder.
    const fn after(self, setup: &'static [&'static str]) -> Self {
        Self { setup, ..self }
    }

    /// Sets the znodes with which another client tries the lock.
    const fn against(self, contender: &'static [&'static str]) -> Self {
        Self { contender, ..self }
    }
}

const NODEPOOL: &[&str] = &["+/n/requests", "+/n/requests-lock", "+/n/nodes"];
const OOZIE: &[&str] = &["+/o/job_id_sequence", "+/o/locks"];
const KAZOO_SEMAPHORE: &[&str] = &["+/s = 1", "+/s-__lock__"];
const CURATOR_ATTEMPT: &[&str] = &["/s/locks/_c_{g}-lock-{n}", "/s/leases/_c_{g}-lease-{n}"];

// Each case of this table stays on one line.
#[rustfmt::skip]
const CASES: &[Case] = {
    use Reported::{All, Never, Seen};
    &[
        case("kazoo.Lock", All, "/l/{h}__lock__{n}"),
        case("kazoo.WriteLock", All, "/l/{h}__lock__{n}").against(&["/l/{h}__rlock__{n}"]),
        case("kazoo.ReadLock", Seen, "/l/{h}__rlock__{n}").against(&["/l/{h}__lock__{n}"]),
        case("kazoo.ReadLock", Never, "/l/{h}__rlock__{n}"),
        case("kazoo.Semaphore", All, "/s/{h}").after(KAZOO_SEMAPHORE).against(&["/s-__lock__/{h}__lock__{n}"]),
        case("salt.zk_concurrency", All, "+/s/{h} = minion").after(KAZOO_SEMAPHORE).against(&["/s-__lock__/{h}__lock__{n}"]),
        case("curator.InterProcessMutex", All, "/l/_c_{g}-lock-{n}"),
        case("curator.InterProcessReadWriteLock", All, "/l/_c_{g}-__WRIT__{n}").against(&["/l/_c_{g}-__READ__{n}"]),
        case("curator.InterProcessReadWriteLock", Seen, "/l/_c_{g}-__READ__{n}").against(&["/l/_c_{g}-__WRIT__{n}"]),
        case("curator.InterProcessSemaphoreV2", Seen, "/s/leases/_c_{g}-lease-{n}").after(&["+/s/locks"]).against(CURATOR_ATTEMPT),
        case("curator.LeaderLatch", Never, "/l/_c_{g}-latch-{n}"),
        case("kazoo.Election", Never, "/app/leader/{h}__lock__{n}"),
        case("go-zookeeper.Lock", All, "/l/_c_{h}-lock-{n}"),
        case("go-zookeeper.Lock", All, "/l/_c_{h}-lock-{n}").against(&["/l/_c_{g}-lock-{n}"]),
        case("zookeeper.WriteLock", All, "/l/x-{s}-{n} = \u{12}4"),
        case("zookeeper-c.zoo_lock", All, "/l/x-{x}-{n}"),
        case("zookeeper-docs.Lock", All, "/jobs/writelock_{n}"),
        case("zookeeper-docs.Lock", All, "/app/locks/orders/{n}"),
        case("zookeeper-docs.SharedLock", All, "/l/write-{n}"),
        case("zookeeper-docs.SharedLock", Seen, "/l/read-{n}").against(&["/l/write-{n}"]),
        case("php-zookeeper-recipes.Lock", All, "/l/lock-{n}"),
        case("zookeeper-async.Lock", All, "/l/{g}_{n}"),
        case("aiozk.Lock", All, "/l/lock-{h}-{n}"),
        case("aiozk.SharedLock", All, "/l/write-{h}-{n}"),
        case("aiozk.SharedLock", Seen, "/l/read-{h}-{n}").against(&["/l/write-{h}-{n}"]),
        case("aiozk.Lease", Never, "/l/lease-{h}-{n}"),
        case("zk-ruby.ExclusiveLocker", All, "/_zklocking/a/ex{n}"),
        case("zk-ruby.SharedLocker", Seen, "/_zklocking/a/sh{n}").against(&["/_zklocking/a/ex{n}"]),
        case("zk-ruby.Semaphore", Never, "/_zksemaphore/s/sem{n}"),
        case("unknown.PersistentLock", All, "+/l/mylock-{n}"),
        case("accumulo.DistributedReadWriteLock", All, "+/a/table_locks/1/flock#{n} = WRITE:7").after(&["+/a/root_tablet", "+/a/tservers"]),
        case("solr.ZkDistributedLock", All, "/s/distributedapi/collectionlocks/c/Locks/W_{n}").after(&["+/s/live_nodes", "+/s/collections"]),
        case("hbase.TableLockManager", All, "/hbase/table-lock/t/write-{n}"),
        case("hbase.TableLockManager", Seen, "/hbase/table-lock/t/read-{n}").against(&["/hbase/table-lock/t/write-{n}"]),
        case("hive.ZooKeeperHiveLockManager", All, "/h/db/t/LOCK-EXCLUSIVE-{n}").against(&["/h/db/t/LOCK-SHARED-{n}"]),
        case("hive.ZooKeeperHiveLockManager", Never, "/h/db/t/LOCK-SEMI_SHARED-{n}").against(&["/h/db/t/LOCK-SHARED-{n}"]),
        case("hive.ZooKeeperHiveLockManager", Never, "/h/db/t/LOCK-SHARED-{n}"),
        case("nodepool.NodeLock", All, "/n/nodes/0000000001/lock/{h}__lock__{n}").after(NODEPOOL),
        case("nodepool.RequestLock", Never, "/n/requests-lock/100-0000000001/{h}__lock__{n}").after(NODEPOOL),
        case("oozie.ZKLocksService", All, "/o/locks/job/_c_{g}-lock-{n}").after(OOZIE),
        case("oozie.ZKLocksService", All, "/o/locks/job/_c_{g}-__WRIT__{n}").after(OOZIE),
        case("vitess.Lock", All, r#"/v/locks/{n} = {"HostName": "a"}"#),
        case("zuul.JobRequestLock", All, "/z/merger/locks/job/{h}__lock__{n}").after(&["+/z/merger/result-data", "+/z/merger/waiters"]),
        case("slots", All, "/slots/s-{n}"),
    ]
};

/// The recipes without a case. Their contenders have no znodes of their own, except in
/// `mixed.Lock`, where each library has its own holder.
const WITHOUT_CASE: [&str; 11] = [
    "helix.ZKDistributedNonblockingLock",
    "shedlock.ZookeeperCuratorLockProvider",
    "k3zkutil.ZKLock",
    "kazoo.MultiNonBlockingLease",
    "kazoo.NonBlockingLease",
    "mixed.Lock",
    "symfony.ZookeeperStore",
    "unknown.Lease",
    "unknown.SingleZnodeLock",
    "yarn.ZKRMStateStore",
    "zuul.SemaphoreHandler",
];

/// A lock of one case with its holder.
struct Scene {
    case: Case,
    zk: TestTree,
    now: Revision,
    clients: u32,
    holder: String,
}

impl Scene {
    fn new(case: Case) -> Self {
        let mut zk = TestTree::default();
        for znode in case.setup {
            create(&mut zk, znode, 0);
        }
        let holder = create(&mut zk, case.holder, 0);

        let slots = Declaration {
            capacity: Some(1),
            ..declaration(
                "slots",
                "/slots",
                DeclaredKind::Semaphore,
                r"s-(?<sequence>\d+)",
            )
        };
        let now = zk
            .revision()
            .apply(Input::Declarations(declarations([slots])), zk.now());

        Self {
            case,
            zk,
            now,
            clients: 0,
            holder,
        }
    }

    fn publish(&mut self) {
        self.now = self.zk.after(&self.now);
    }

    /// Returns the contender's znodes.
    fn join(&mut self) -> Vec<String> {
        self.clients += 1;
        let znodes = match self.case.contender {
            [] => &[self.case.holder][..],
            znodes => znodes,
        };
        let create = |znode: &&str| create(&mut self.zk, znode, self.clients);
        znodes.iter().map(create).collect()
    }

    fn leave(&mut self, znodes: &[String]) {
        for znode in znodes.iter().rev() {
            self.zk.delete(znode);
        }
        self.publish();
    }

    /// Lets a client try the lock and give up. `is_seen` says whether a revision shows its znodes
    /// in between.
    fn attempt(&mut self, is_seen: bool) {
        let znodes = self.join();
        if is_seen {
            self.publish();
        }
        self.leave(&znodes);
        self.zk.advance(5);
    }

    fn change_hands(&mut self) {
        self.clients += 1;
        self.zk.delete(&self.holder);
        self.holder = create(&mut self.zk, self.case.holder, self.clients);
        self.publish();
    }

    fn is_reported(&self) -> bool {
        find(&self.now, FindingCode::HeldLong).is_some()
    }
}

/// Creates a znode and returns its path. Each `number` gets a session of its own.
fn create(zk: &mut TestTree, znode: &str, number: u32) -> String {
    let session = i64::from(number) + 1;
    let znode = znode
        .replace("{n}", &format!("{number:010}"))
        .replace("{h}", &hex(number))
        .replace("{g}", &guid(number))
        .replace("{s}", &session.to_string())
        .replace("{x}", &format!("{session:016x}"));
    let (path, data) = znode.split_once(" = ").unwrap_or((&znode, ""));
    let (path, owner) = path
        .strip_prefix('+')
        .map_or((path, session), |path| (path, 0));

    zk.create(path, owner, data.as_bytes());
    path.to_owned()
}

#[test]
fn every_lock_recipe_has_a_case() {
    let mut covered = BTreeSet::from(WITHOUT_CASE);
    for case in CASES {
        let locks = all_locks(&Scene::new(*case).now);
        let mut names = locks.iter().flat_map(|lock| &lock.recipe.0);
        assert!(
            names.any(|name| name.contains(case.recipe)),
            "{case:?}: {locks:?}"
        );
        covered.insert(case.recipe);
    }

    let mut recipes = built_in_recipes();
    recipes.retain(|recipe| {
        let is_lock = matches!(
            recipe.kind,
            RecipeKind::Lock(
                LockKind::Mutex | LockKind::ReadWrite | LockKind::Semaphore | LockKind::Lease
            )
        );
        is_lock
            && !recipe
                .recipe
                .0
                .iter()
                .any(|name| covered.contains(name.as_str()))
    });
    assert_eq!(recipes, []);
}

#[test]
fn attempts_are_reported_without_empty_directories() {
    // Salt's semaphore is skipped, because it cannot be recognised once its empty inner lock is
    // removed. That does not happen in practice: Salt uses kazoo, which creates no containers for
    // the server to remove.
    let cases = CASES
        .iter()
        .filter(|case| case.recipe != "salt.zk_concurrency");
    for case in cases {
        let mut scene = Scene::new(*case);
        for _ in 0..20 {
            let znodes = scene.join();
            scene.publish();
            scene.leave(&znodes);

            let directory = at(&znodes[0]).parent().unwrap();
            if scene.zk.tree.get(&directory).unwrap().child_count() == 0 {
                scene.leave(&[directory.to_string()]);
            }
            scene.zk.advance(5);
        }

        assert_eq!(
            scene.is_reported(),
            case.reported != Reported::Never,
            "{case:?}"
        );
    }
}

#[test]
fn lock_that_changes_hands_is_not_reported() {
    for case in CASES {
        let mut scene = Scene::new(*case);
        for _ in 0..6 {
            (0..3).for_each(|_| scene.attempt(true));
            assert!(!scene.is_reported(), "{case:?}");
            scene.change_hands();
        }
    }
}

/// Vert.x 5.0.7 implements its locks as Curator semaphores, and gives up after 10 seconds. No
/// single wait is then long enough for a warning, so only the failed attempts reveal a long hold.
#[test]
fn timeouts_at_a_semaphore_blame_only_an_overdue_hold() {
    let curator = CASES.iter().find(|case| case.contender == CURATOR_ATTEMPT);

    for (usual_s, expected) in [(1, Some(Severity::Critical)), (80, Some(Severity::Info))] {
        let mut scene = Scene::new(*curator.unwrap());
        for _ in 0..8 {
            scene.zk.advance(usual_s);
            scene.change_hands();
        }

        for _ in 0..8 {
            let znodes = scene.join();
            scene.publish();
            scene.zk.advance(10);
            scene.leave(&znodes);
        }
        let finding = find(&scene.now, FindingCode::HeldLong);
        assert_eq!(
            finding.map(|finding| finding.severity),
            expected,
            "{usual_s} s"
        );
    }
}

#[test]
fn semaphore_with_a_busy_second_lease_is_not_reported() {
    let curator = CASES.iter().find(|case| case.contender == CURATOR_ATTEMPT);
    let mut scene = Scene::new(*curator.unwrap());
    for _ in 0..30 {
        let znodes = scene.join();
        scene.publish();
        // The client leaves the inner lock before it deletes its lease, so it has held that lease
        // and has not given up.
        scene.leave(&znodes[..1]);
        scene.leave(&znodes[1..]);
        assert!(!scene.is_reported());
    }
}

#[test]
fn rolling_restart_of_standbys_is_not_reported() {
    let mut scene = Scene::new(case(
        "kazoo.Election",
        Reported::Never,
        "/app/scheduler/{h}__lock__{n}",
    ));
    let standbys: Vec<_> = (0..5).map(|_| scene.join()).collect();
    scene.publish();
    scene.zk.advance(3_600);

    for standby in standbys {
        scene.leave(&standby);
        scene.zk.advance(40);
        scene.join();
        scene.publish();
        assert!(!scene.is_reported());
    }
}

mod heavy {
    use super::*;

    #[test]
    fn attempts_are_reported_where_they_leave_a_trace() {
        let is_reported = |case: &Case, is_seen| {
            let mut scene = Scene::new(*case);
            (0..20).for_each(|_| scene.attempt(is_seen));
            scene.is_reported()
        };
        let is_wrong = |case: &&Case| {
            // The first value is for unseen attempts, and the second for seen ones.
            let expected = [
                case.reported == Reported::All,
                case.reported != Reported::Never,
            ];
            [false, true].map(|is_seen| is_reported(case, is_seen)) != expected
        };

        let wrong: Vec<_> = CASES.iter().filter(is_wrong).collect();
        assert!(wrong.is_empty(), "{wrong:#?}");
    }
}
