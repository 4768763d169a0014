//! Recipes without a recording, by their layout: the holders, the waiters and the allowed actions.

use zooscope_model::views;
use zooscope_protocol::Confidence::{Certain, Likely};
use zooscope_protocol::{FindingCode, LockKind, MemberState};

use crate::layout_tree::LayoutTree;
use crate::support::{all_locks, assert_nothing_found, at, with_same_reports};
use crate::test_tree::{TestTree, guid};

const CURATOR_MUTEX: &str =
    "curator.InterProcessMutex or curator.LeaderSelector or zookeeper-client.Lock";
const CLIENT_LOCK: &str =
    "zookeeper-docs.Lock or zookeeper-client.Lock or php-zookeeper-recipes.Lock";

#[test]
fn ended_kazoo_lease_has_no_holder() {
    let lease = |end| {
        let holder =
            format!(r#"/l/lease_holder = {{"version": 1, "holder": "h", "end": "{end}"}}"#);
        LayoutTree::parse(&holder).check_lock(
            "/l",
            "kazoo.NonBlockingLease",
            Certain,
            "lease_holder |",
        )
    };

    let ended = lease("1970-01-01T00:00:01");
    assert_eq!(
        (ended.kind, ended.findings[0].code()),
        (LockKind::Lease, FindingCode::LeaseEnded)
    );
    assert_eq!(
        (ended.held_by, ended.holders[0].state, ended.held_since),
        (0, MemberState::Present, None)
    );
    assert_eq!(ended.holders[0].identity.as_deref(), Some("h"));

    let runs = lease("1970-01-01T00:00:02");
    assert_eq!(
        (runs.findings[0].code(), runs.held_by),
        (FindingCode::LeaseValid, 1)
    );
    assert_eq!(runs.holders[0].state, MemberState::Holding);
    let root = r#"/lease_holder = {"version": 1, "holder": "h", "end": "1970-01-01T00:00:02"}"#;
    LayoutTree::parse(root).check_lock("/", "kazoo.NonBlockingLease", Certain, "lease_holder |");
}

#[test]
fn flink_job_is_not_a_double_barrier() {
    assert_nothing_found(
        &LayoutTree::parse("/jobs = \u{0}\n/jobs/a/{a} @1\n/jobs/a/{b} @2\n/jobs/a/other").0,
    );

    LayoutTree::parse("/d/{a} @1\n/d/ready").check_lock(
        "/d",
        "curator.DistributedDoubleBarrier",
        Certain,
        "{a} |",
    );
}

#[test]
fn flink_locks_are_not_a_barrier() {
    // A serialised Java object begins with these bytes.
    let flink = |data: &[u8]| {
        let mut zk = TestTree::default();
        zk.create("/flink/c/jobgraphs/j", 0, data);
        zk.create(
            &format!("/flink/c/jobgraphs/j/locks/{}", guid(1)),
            1,
            b"10.0.0.1",
        );
        zk.dir("/flink/c/jobgraphs/j/locks/ready");
        zk
    };

    assert_nothing_found(&flink(&[0xac, 0xed, 0, 5]).revision());
    // The directory is examined again when the data of its parent changes.
    let mut zk = flink(b"");
    let before = zk.revision();
    assert_eq!(all_locks(&before).len(), 1);

    let path = at("/flink/c/jobgraphs/j");
    let mut record = zk.tree.get(&path).unwrap().record();
    record.data = std::sync::Arc::from(&[0xac, 0xed, 0, 5][..]);
    zk.tree.put(&path, record);
    assert_eq!(all_locks(&zk.after(&before)), []);
}

#[test]
fn directory_named_like_semaphore_part_is_a_lock() {
    let path = "/app/locks";
    let mutex = LayoutTree::parse(
        "/app/locks/_c_{a}-lock-0000000000 @1\n/app/locks/_c_{b}-lock-0000000001 @2\n/app/leases/foo = x",
    );
    let members = "_c_{a}-lock-0000000000 | _c_{b}-lock-0000000001>_c_{a}-lock-0000000000";
    mutex.check_lock(path, CURATOR_MUTEX, Certain, members);

    let written = LayoutTree::parse("/app/locks/lock-0000000000 @1\n/app/leases/foo = x");
    written.check_lock(path, CLIENT_LOCK, Likely, "lock-0000000000 |");
    let names = "curator.InterProcessSemaphoreV2 or curator.InterProcessSemaphoreMutex";

    // The first waiter of a semaphore creates its lease at once. Without a lease, the layout may be
    // a mutex.
    let first = LayoutTree::parse("/s/locks/_c_{a}-lock-0000000000 @1\n/s/leases");
    first.check_lock("/s", names, Likely, "| _c_{a}-lock-0000000000>leases");

    // A foreign child does not turn the semaphore into a mutex, because its inner lock must still
    // not be touched.
    let with_foreign_child = LayoutTree::parse(
        "/s/locks/_c_{a}-lock-0000000000 @1\n/s/leases/_c_{b}-lease-0000000000 @2\n/s/leases/note",
    );
    let lock = with_foreign_child.check_lock(
        "/s",
        names,
        Likely,
        "_c_{b}-lease-0000000000 | _c_{a}-lock-0000000000>leases",
    );
    assert_eq!(lock.capacity, None, "no lease is pending");

    LayoutTree::parse("/q/entries/note\n/q/taken/_c_{a}-lock-0000000000 @1").check_lock(
        "/q/taken",
        CURATOR_MUTEX,
        Certain,
        "_c_{a}-lock-0000000000 |",
    );
}

#[test]
fn inner_lock_is_never_a_mutex() {
    for (directory, confidence) in [
        ("/x = 3", Certain),
        // Salt creates the semaphore's znode without a limit when a lease is forced.
        ("/x", Certain),
        ("/x = 1\n/x/{B} = m0", Certain),
        ("/x = 3\n/x/file", Likely),
    ] {
        let tree = LayoutTree::parse(&format!(
            "{directory}\n/x-__lock__/{{A}}__lock__0000000000 @1"
        ));
        let [lock] = all_locks(&tree.0).try_into().unwrap();
        assert_eq!(
            (lock.path.as_str(), lock.kind),
            ("/x", LockKind::Semaphore),
            "{directory}"
        );
        assert_eq!(lock.confidence, confidence, "{directory}");

        assert_eq!(
            (lock.waiter_count, lock.waiters[0].session.unwrap().0),
            (1, 1),
            "{directory}"
        );
    }
}

#[test]
fn zookeeper_async_lock_is_found_at_any_path() {
    let lock = LayoutTree::parse("/rust/app/{a}_0000000000 @1\n/rust/app/{b}_0000000001 @2");
    let members = "{a}_0000000000 | {b}_0000000001>{a}_0000000000";
    lock.check_lock("/rust/app", "zookeeper-async.Lock", Likely, members);
}

#[test]
fn persistent_hash_names_are_not_a_barrier() {
    assert_nothing_found(&LayoutTree::parse("/images/{A}\n/images/{B}").0);
}

#[test]
fn aiozk_lock() {
    let lock = LayoutTree::parse("/l/lock-{A}-0000000001 @1\n/l/lock-{B}-0000000000 @2");
    let members = "lock-{B}-0000000000 | lock-{A}-0000000001>lock-{B}-0000000000";
    lock.check_lock("/l", "aiozk.Lock", Certain, members);
}

#[test]
fn aiozk_shared_lock() {
    let lock = LayoutTree::parse(
        "/l/read-{A}-0000000000 @1
         /l/write-{B}-0000000001 @2
         /l/read-{B}-0000000002 @3",
    );
    let members = "read-{A}-0000000000 | write-{B}-0000000001>read-{A}-0000000000 read-{B}-0000000002>write-{B}-0000000001";

    assert_eq!(
        lock.check_lock("/l", "aiozk.SharedLock", Certain, members)
            .kind,
        LockKind::ReadWrite
    );
}

#[test]
fn aiozk_election_lease_and_party() {
    let election =
        LayoutTree::parse("/e/candidate-{A}-0000000000 @1\n/e/candidate-{B}-0000000001 @2");
    let members = "candidate-{A}-0000000000 | candidate-{B}-0000000001>candidate-{A}-0000000000";
    election.check_lock("/e", "aiozk.LeaderElection", Certain, members);

    let lease =
        LayoutTree::parse("/l/lease-{A}-0000000000 @1 = 1795473142.5\n/l/lease-{B}-0000000001 @2");
    let lease = lease.check_lock(
        "/l",
        "aiozk.Lease",
        Certain,
        "lease-{A}-0000000000 lease-{B}-0000000001 |",
    );
    assert_eq!(
        (lease.kind, lease.holders[0].identity.as_deref()),
        (LockKind::Lease, None)
    );

    let party = LayoutTree::parse("/p/me-{A}-0000000000 @1");
    assert_eq!(
        party
            .check_lock("/p", "aiozk.Party", Likely, "me-{A}-0000000000 |")
            .kind,
        LockKind::Group
    );
}

#[test]
fn aiozk_double_barrier_waits_for_sentinel() {
    let party = LayoutTree::parse("/d/worker-{A}-0000000000 @1");
    party.check_lock("/d", "aiozk.Party", Likely, "worker-{A}-0000000000 |");

    let filling = LayoutTree(with_same_reports(&party.0, "/d", &[("/d/sentinel", &[1])]));
    filling.check_lock(
        "/d",
        "aiozk.DoubleBarrier",
        Likely,
        "| worker-{A}-0000000000>sentinel",
    );

    let full = LayoutTree::parse("/d/worker-{A}-0000000000 @1\n/d/sentinel");
    full.check_lock(
        "/d",
        "aiozk.DoubleBarrier",
        Certain,
        "worker-{A}-0000000000 |",
    );
}

#[test]
fn zookeeper_crate_latch() {
    let latch = LayoutTree::parse("/l/latch-x-0000000000 @1\n/l/latch-y-0000000001 @2");
    let members = "latch-x-0000000000 | latch-y-0000000001>latch-x-0000000000";
    latch.check_lock("/l", "zookeeper-crate.LeaderLatch", Likely, members);
}

#[test]
fn ruby_locks() {
    let path = "/_zklocking/a__b";
    let lock =
        LayoutTree::parse("/_zklocking/a__b/ex0000000000 @1\n/_zklocking/a__b/ex0000000001 @2");
    lock.check_lock(
        path,
        "zk-ruby.ExclusiveLocker",
        Likely,
        "ex0000000000 | ex0000000001>ex0000000000",
    );

    let shared = LayoutTree::parse(
        "/_zklocking/a__b/sh0000000000 @1
         /_zklocking/a__b/sh0000000001 @2
         /_zklocking/a__b/ex0000000002 @3
         /_zklocking/a__b/sh0000000003 @4",
    );

    let members = "sh0000000000 sh0000000001 | ex0000000002>sh0000000001 sh0000000003>ex0000000002";
    shared.check_lock(
        path,
        "zk-ruby.SharedLocker or zk-ruby.ExclusiveLocker",
        Likely,
        members,
    );
}

#[test]
fn ruby_semaphore_has_no_known_waiters() {
    let semaphore =
        LayoutTree::parse("/_zksemaphore/s/sem0000000000 @1\n/_zksemaphore/s/sem0000000001 @2");
    let members = "sem0000000000 sem0000000001 |";
    let lock = semaphore.check_lock("/_zksemaphore/s", "zk-ruby.Semaphore", Likely, members);
    assert_eq!(
        (lock.capacity, lock.holders[0].state),
        (None, MemberState::Present)
    );
}

#[test]
fn ruby_election_and_queue() {
    let election = LayoutTree::parse(
        "/_zkelection/e/ballot0000000000 @1
         /_zkelection/e/ballot0000000001 @2
         /_zkelection/e/leader_ack @1",
    );
    let members = "ballot0000000000 | ballot0000000001>ballot0000000000";
    election.check_lock("/_zkelection/e", "zk-ruby.Election", Likely, members);

    let queue =
        LayoutTree::parse("/_zkqueues/q/message0000000000 = x\n/_zkqueues/q/message0000000001 = y");
    queue.check_queue("/_zkqueues/q", "zk-ruby.MessageQueue", Likely, 2);
    assert_nothing_found(&LayoutTree::parse("/log/message0000000000 = x").0);
}

#[test]
fn php_lock_and_symfony_lock() {
    let php = LayoutTree::parse("/l/lock-0000000000 @1\n/l/lock-0000000001 @2");
    let members = "lock-0000000000 | lock-0000000001>lock-0000000000";
    php.check_lock("/l", CLIENT_LOCK, Likely, members);

    let symfony = LayoutTree::parse("/invoice @1 = MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=");
    let lock = symfony.check_lock("/invoice", "symfony.ZookeeperStore", Likely, "invoice |");
    assert_eq!(lock.holders[0].identity, None, "the token is not a name");

    let two = LayoutTree::parse(
        "/s/a @1 = MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=
         /s/b @2 = MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=",
    );

    assert_eq!(
        all_locks(&two.0)
            .iter()
            .map(|lock| lock.path.as_str())
            .collect::<Vec<_>>(),
        ["/s/a", "/s/b"]
    );
}

#[test]
fn npm_zookeeper_master() {
    let tree = "/master @1 = client-7\n/workers/worker-0000000000 @1\n/tasks/task-0000000000 = x";
    LayoutTree::parse(tree).check_lock("/master", "npm-zookeeper.Master", Likely, "master |");
    assert_nothing_found(&LayoutTree::parse("/master @1 = client-7").0);
}

#[test]
fn solr_election_with_equal_numbers() {
    let election = LayoutTree::parse(
        "/overseer_elect/election/3-10.0.0.3:8983_solr-n_0000000001 @3
         /overseer_elect/election/1-10.0.0.1:8983_solr-n_0000000000 @1
         /overseer_elect/election/2-10.0.0.2:8983_solr-n_0000000001 @2
         /overseer_elect/leader @1",
    );

    let first = "1-10.0.0.1:8983_solr-n_0000000000";
    let second = "2-10.0.0.2:8983_solr-n_0000000001";
    let third = "3-10.0.0.3:8983_solr-n_0000000001";
    let members = format!("{first} | {second}>{first} {third}>{second}");
    let lock = election.check_lock(
        "/overseer_elect/election",
        "solr.LeaderElector",
        Certain,
        &members,
    );
    assert_eq!(
        lock.holders[0].identity.as_deref(),
        Some("10.0.0.1:8983_solr")
    );
    assert!(lock.protection.is_some());

    let shard = LayoutTree::parse(
        "/collections/c/leader_elect/s1/election/1-n1:8983_solr-core_node3-n_0000000000 @1",
    );
    let path = "/collections/c/leader_elect/s1/election";
    let lock = shard.check_lock(
        path,
        "solr.LeaderElector",
        Certain,
        "1-n1:8983_solr-core_node3-n_0000000000 |",
    );

    assert_eq!(
        lock.holders[0].identity.as_deref(),
        Some("n1:8983_solr-core_node3")
    );
}

#[test]
fn solr_queues() {
    let state =
        LayoutTree::parse("/overseer/queue/qn-0000000000 = {}\n/overseer/queue/qn-0000000001 = {}");
    state.check_queue("/overseer/queue", "solr.OverseerQueue", Certain, 2);

    let tasks = LayoutTree::parse(
        "/overseer/collection-queue-work/qnr-0000000000 @1
         /overseer/collection-queue-work/qn-0000000000 = {}",
    );

    tasks.check_queue(
        "/overseer/collection-queue-work",
        "solr.OverseerTaskQueue",
        Certain,
        1,
    );
}

#[test]
fn yarn_fencing_lock() {
    let tree = LayoutTree::parse("/rmstore/ZKRMStateRoot/RM_ZK_FENCING_LOCK");
    let path = "/rmstore/ZKRMStateRoot/RM_ZK_FENCING_LOCK";
    tree.check_lock(path, "yarn.ZKRMStateStore", Certain, "RM_ZK_FENCING_LOCK |");
}

#[test]
fn hive_locks_all_hold() {
    let tree = LayoutTree::parse(
        "/hive_zookeeper_namespace/db/t/ds=1
         /hive_zookeeper_namespace/db/t/LOCK-SHARED-0000000000 = hive_1:1795473142000:IMPLICIT:select * from t:10.0.0.5
         /hive_zookeeper_namespace/db/t/LOCK-SHARED-0000000001 @2 = hive_2:1795473143000:IMPLICIT:select 1:10.0.0.6",
    );
    let members = "LOCK-SHARED-0000000000 LOCK-SHARED-0000000001 |";
    let lock = tree.check_lock(
        "/hive_zookeeper_namespace/db/t",
        "hive.ZooKeeperHiveLockManager",
        Certain,
        members,
    );
    assert_eq!(lock.kind, LockKind::ReadWrite);
    assert_eq!(lock.holders[0].session, None, "it is persistent");
    let identity = "10.0.0.5, query hive_1 (IMPLICIT): select * from t";
    assert_eq!(lock.holders[0].identity.as_deref(), Some(identity));
}

#[test]
fn hbase_table_lock_master_and_servers() {
    let table = LayoutTree::parse(
        "/hbase/table-lock/t/read-0000000000 @1
         /hbase/table-lock/t/write-0000000001 @2",
    );
    let members = "read-0000000000 | write-0000000001>read-0000000000";
    table.check_lock(
        "/hbase/table-lock/t",
        "hbase.TableLockManager",
        Certain,
        members,
    );

    let master = LayoutTree::parse("/hbase/master @1\n/hbase/hbaseid = x");
    master.check_lock(
        "/hbase/master",
        "hbase.ActiveMasterManager",
        Certain,
        "master |",
    );

    let servers = LayoutTree::parse("/hbase/hbaseid = x\n/hbase/rs/host-1,16020,1795473142000 @1");
    servers.check_lock(
        "/hbase/rs",
        "hbase.RegionServers",
        Certain,
        "host-1,16020,1795473142000 |",
    );
}

#[test]
fn kafka_controller_and_brokers() {
    let controller = LayoutTree::parse(
        r#"/kafka/controller @1 = {"version":1,"brokerid":7,"timestamp":"1795473142000"}
           /kafka/controller_epoch = 3
           /kafka/config/changes/config_change_0000000000 = {"version":2}
           /kafka/config/changes/config_change_0000000001 = {"version":2}"#,
    );
    let lock = controller.check_lock(
        "/kafka/controller",
        "kafka.Controller",
        Certain,
        "controller |",
    );
    assert_eq!(lock.holders[0].identity.as_deref(), Some("broker 7"));
    assert_eq!(
        views::sessions(&controller.0, "", 10).rows[0].holds,
        [lock.path]
    );

    let brokers = LayoutTree::parse(r#"/brokers/ids/7 @1 = {"host":"kafka-7","port":9092}"#);
    let lock = brokers.check_lock("/brokers/ids", "kafka.Brokers", Certain, "7 |");
    assert_eq!(
        lock.holders[0].identity.as_deref(),
        Some("7 (kafka-7:9092)")
    );
}

#[test]
fn mesos_master() {
    let tree = LayoutTree::parse(
        r#"/mesos/json.info_0000000003 @2 = {"hostname":"m2","pid":"master@10.0.0.2:5050"}
           /mesos/json.info_0000000001 @1 = {"hostname":"m1","pid":"master@10.0.0.1:5050"}
           /mesos/log_replicas/0000000000 @1"#,
    );

    // The replicas of Mesos's log are members, not contenders.
    let locks = all_locks(&tree.0);
    assert_eq!(locks.len(), 1);
    assert_eq!(locks[0].recipe.to_string(), "mesos.MasterContender");
    assert_eq!(
        locks[0].holders[0].identity.as_deref(),
        Some("master@10.0.0.1:5050")
    );
    assert_eq!((locks[0].waiter_count, locks[0].findings.len()), (1, 0));
}

#[test]
fn ambiguous_names_are_likely() {
    let info = LayoutTree::parse("/app/cache/info_0000000000 @1\n/app/cache/info_0000000001 @2");
    let members = "info_0000000000 | info_0000000001>info_0000000000";
    assert_eq!(
        info.check_lock("/app/cache", "mesos.MasterContender", Likely, members)
            .protection,
        None
    );

    let master = LayoutTree::parse("/app/cache/info_0000000000 @1 = master@10.0.0.1:5050");
    let lock = master.check_lock(
        "/app/cache",
        "mesos.MasterContender",
        Certain,
        "info_0000000000 |",
    );
    assert!(lock.protection.is_some());

    let candidates = LayoutTree::parse("/app/nodes/n_0000000000 @1\n/app/nodes/n_0000000001 @2");
    let names = "zookeeper.LeaderElectionSupport or zookeeper-docs.LeaderElection";
    candidates.check_lock(
        "/app/nodes",
        names,
        Likely,
        "n_0000000000 | n_0000000001>n_0000000000",
    );
}

#[test]
fn applications_with_curator_name_both() {
    const MARKS: &str = "/storm/supervisors
                         /flink/default/leader/dispatcher
                         /spark/master_status
                         /oozie/job_id_sequence";

    for (path, recipe) in [
        (
            "/storm/leader-lock",
            "storm.LeaderElector or curator.LeaderLatch",
        ),
        (
            "/flink/default/leader/latch",
            "flink.LeaderElection or curator.LeaderLatch",
        ),
        (
            "/flink/default/leaderlatch/dispatcher",
            "flink.LeaderElection or curator.LeaderLatch",
        ),
        (
            "/druid/coordinator/_COORDINATOR",
            "druid.LeaderSelector or curator.LeaderLatch",
        ),
        (
            "/druid/overlord/_OVERLORD",
            "druid.LeaderSelector or curator.LeaderLatch",
        ),
        (
            "/spark/leader_election",
            "spark.LeaderElection or curator.LeaderLatch",
        ),
    ] {
        let tree = format!("{path}/_c_{{a}}-latch-0000000000 @1 = host-1:6627\n{MARKS}");
        let tree = LayoutTree::parse(&tree);
        let lock = tree.check_lock(path, recipe, Certain, "_c_{a}-latch-0000000000 |");

        assert_eq!(
            (lock.kind, lock.protection.is_some()),
            (LockKind::Election, true),
            "{path}"
        );
    }

    for (path, kind, recipe) in [
        (
            "/nifi/leaders/Primary Node",
            "lock-",
            "nifi.LeaderElection or curator.LeaderSelector",
        ),
        (
            "/oozie/locks/job-1",
            "lock-",
            "oozie.ZKLocksService or curator.InterProcessMutex",
        ),
        (
            "/oozie/locks/job-1",
            "__WRIT__",
            "oozie.ZKLocksService or curator.InterProcessReadWriteLock",
        ),
    ] {
        let tree = LayoutTree::parse(&format!("{path}/_c_{{a}}-{kind}0000000000 @1\n{MARKS}"));
        let lock = tree.check_lock(
            path,
            recipe,
            Certain,
            &format!("_c_{{a}}-{kind}0000000000 |"),
        );
        assert!(lock.protection.is_some(), "{path}");
    }

    // Other applications use similar names.
    let shop = LayoutTree::parse("/shop/leader-lock/_c_{a}-latch-0000000000 @1");
    let names = "storm.LeaderElector or curator.LeaderLatch";
    let lock = shop.check_lock(
        "/shop/leader-lock",
        names,
        Likely,
        "_c_{a}-latch-0000000000 |",
    );
    assert_eq!(lock.protection, None);

    let unified = LayoutTree::parse("/unified/leaders/x/_c_{a}-lock-0000000000 @1");
    unified.check_lock(
        "/unified/leaders/x",
        CURATOR_MUTEX,
        Certain,
        "_c_{a}-lock-0000000000 |",
    );

    let plain = LayoutTree::parse("/app/leader/_c_{a}-latch-0000000000 @1");
    let names = "curator.LeaderLatch or zookeeper-client.Lock";
    assert_eq!(
        plain
            .check_lock("/app/leader", names, Certain, "_c_{a}-latch-0000000000 |")
            .protection,
        None
    );
}

#[test]
fn bookkeeper_auditor_and_locks_on_ledgers() {
    let base = "/ledgers/underreplication";
    let auditor = LayoutTree::parse(
        "/ledgers/underreplication/auditorelection/V_0000000000 @1 = bookieId: \"10.0.0.1:3181\"
         /ledgers/underreplication/auditorelection/V_0000000001 @2",
    );
    let path = format!("{base}/auditorelection");
    auditor.check_lock(
        &path,
        "bookkeeper.AuditorElector",
        Certain,
        "V_0000000000 | V_0000000001>V_0000000000",
    );

    let locks = LayoutTree::parse(
        "/ledgers/underreplication/ledgers/0000/0000/0000/0000/urL0000000123
         /ledgers/underreplication/locks/urL9000000123 @1
         /ledgers/underreplication/locks/urL0000000123 @2",
    );
    let path = format!("{base}/locks");
    let lock = locks.check_lock(
        &path,
        "bookkeeper.UnderreplicationLocks",
        Certain,
        "urL9000000123 urL0000000123 |",
    );

    assert_eq!(
        lock.holders[0].sequence, None,
        "the number is the id of a ledger"
    );
}

#[test]
fn pulsar_accumulo_vitess_and_helix() {
    let pulsar =
        LayoutTree::parse(r#"/loadbalance/leader @1 = {"serviceUrl":"http://broker-1:8080"}"#);
    let lock = pulsar.check_lock(
        "/loadbalance/leader",
        "pulsar.LeaderElectionService",
        Certain,
        "leader |",
    );
    assert_eq!(
        lock.holders[0].identity.as_deref(),
        Some("http://broker-1:8080")
    );

    let accumulo = LayoutTree::parse(
        "/accumulo/i/managers/lock/zlock#{a}#0000000000 @1
         /accumulo/i/managers/lock/zlock#{b}#0000000001 @2",
    );
    let members = "zlock#{a}#0000000000 | zlock#{b}#0000000001>zlock#{a}#0000000000";
    accumulo.check_lock(
        "/accumulo/i/managers/lock",
        "accumulo.ServiceLock",
        Certain,
        members,
    );

    let vitess = LayoutTree::parse(
        r#"/vitess/global/keyspaces/k/locks/0000000000 @1 = {"Action":"Reshard","HostName":"h","UserName":"u"}"#,
    );
    let path = "/vitess/global/keyspaces/k/locks";
    let lock = vitess.check_lock(path, "vitess.Lock", Certain, "0000000000 |");
    assert_eq!(lock.holders[0].identity.as_deref(), Some("u@h: Reshard"));

    let helix = LayoutTree::parse(r#"/pinot/CONTROLLER/LEADER @1 = {"id":"ctrl-1_9000"}"#);
    helix.check_lock(
        "/pinot/CONTROLLER/LEADER",
        "helix.Controller",
        Certain,
        "LEADER |",
    );

    let instances = LayoutTree::parse("/pinot/LIVEINSTANCES/Server_1 @1");
    instances.check_lock(
        "/pinot/LIVEINSTANCES",
        "helix.LiveInstances",
        Certain,
        "Server_1 |",
    );
}

#[test]
fn dubbo_registry_is_a_group() {
    let tree = LayoutTree::parse("/dubbo/com.x.Orders/providers/dubbo%3A%2F%2F10.0.0.1%3A20880 @1");
    let path = "/dubbo/com.x.Orders/providers";
    let lock = tree.check_lock(
        path,
        "dubbo.Registry",
        Certain,
        "dubbo%3A%2F%2F10.0.0.1%3A20880 |",
    );
    assert_eq!(lock.kind, LockKind::Group);
}

#[test]
fn old_delay_does_not_turn_times_into_ids() {
    // This is the data of a Curator item with the message `x`. Below, `00001388` is 5,000 ms after
    // the epoch, a time that is long past.
    let framed = "= \u{0}\u{1}\u{0}\u{1}\u{1}\u{0}\u{0}\u{0}\u{1}x\u{2}";
    let queue = |fields: [&str; 2]| {
        let items = fields
            .iter()
            .enumerate()
            .map(|(number, field)| format!("/q/queue-|{field}|{number:010} {framed}"));
        LayoutTree::parse(&items.collect::<Vec<_>>().join("\n"))
    };

    let delay = queue(["19A00000000", "00001388"]);
    delay.check_queue("/q", "curator.DistributedDelayQueue", Certain, 2);
    let items = views::items(&delay.0, &at("/q"), 0, 9).unwrap();
    let due: Vec<_> = items
        .iter()
        .map(|item| item.not_before.unwrap().0)
        .collect();
    assert_eq!(due, [5_000, 0x19A_0000_0000], "the due item is taken first");
    queue(["DEADBEEF", "00001388"]).check_queue("/q", "curator.DistributedIdQueue", Certain, 2);
    queue(["19A00000000", "order"]).check_queue("/q", "curator.DistributedIdQueue", Certain, 2);
}

#[test]
fn curator_queue_shard() {
    let queue = LayoutTree::parse(
        "/q/queue-{a}/queue-0000000000 = \u{0}\u{1}\u{0}\u{1}\u{1}\u{0}\u{0}\u{0}\u{1}x\u{2}",
    );
    let path = "/q/queue-129fe62a-2e13-4a62-aa42-cdf1a4d5a9f5";

    queue.check_queue(
        path,
        "curator.QueueSharder or curator.DistributedQueue",
        Certain,
        1,
    );
}

#[test]
fn hand_written_locks_are_recognised_by_name() {
    let lock = LayoutTree::parse("/jobs/writelock_0000000000 @1\n/jobs/writelock_0000000001 @2");
    let members = "writelock_0000000000 | writelock_0000000001>writelock_0000000000";
    lock.check_lock("/jobs", "zookeeper-docs.Lock", Likely, members);

    let bare = LayoutTree::parse("/app/locks/orders/0000000000 @1");
    bare.check_lock(
        "/app/locks/orders",
        "zookeeper-docs.Lock",
        Likely,
        "0000000000 |",
    );

    let election = LayoutTree::parse("/app/leader/guid-7-0000000000 @1");
    election.check_lock(
        "/app/leader",
        "zookeeper-docs.LeaderElection",
        Likely,
        "guid-7-0000000000 |",
    );

    let shared = LayoutTree::parse("/l/read-0000000000 @1\n/l/write-0000000001 @2");
    let members = "read-0000000000 | write-0000000001>read-0000000000";
    shared.check_lock("/l", "zookeeper-docs.SharedLock", Likely, members);
}

#[test]
fn unrelated_sequences_are_not_a_lock() {
    for tree in [
        // Logs of Kafka, Debezium, Mesos and applications are persistent, or their names do not
        // mention a lock.
        "/config/changes/config_change_0000000000 = {}\n/config/changes/config_change_0000000001 = {}",
        "/app/log/record-0000000000 = x\n/app/log/record-0000000001 = y",
        "/mesos/log_replicas/0000000000 @1\n/mesos/log_replicas/0000000001 @2",
        // A single member is not enough for a lock.
        "/workers/worker-0000000000 @1",
        // ClickHouse uses this name for blocks.
        "/ch/temp/abandonable_lock-0000000000 @1",
        "/ch/block_numbers/202601/block-0000000000 @1",
        // This directory looks like a lock, but has a foreign child.
        "/locks/x/0000000000 @1\n/locks/x/config",
        // The digits in BookKeeper's ledgers are ids, not sequence numbers.
        "/ledgers/underreplication/ledgers/0000/0000/0000/0000/urL0000000123",
        // These znodes all belong to one session.
        "/services/orders/a @1\n/services/orders/b @1",
        // These znodes are named like those of known applications, but lack the expected siblings.
        "/x/controller @1\n/x/leader @1\n/x/master @1\n/x/sub/y",
    ] {
        assert_nothing_found(&LayoutTree::parse(tree).0);
    }

    for tree in [
        "/hiveserver2/serverUri=h1:10001;version=2;sequence=0000000000 @1
         /hiveserver2/serverUri=h2:10001;version=2;sequence=0000000001 @2",
        "/service/users/member_0000000000 @1\n/service/users/member_0000000001 @2",
        "/leader/member_0000000000 @1\n/leader/member_0000000001 @2",
    ] {
        let [group] = all_locks(&LayoutTree::parse(tree).0).try_into().unwrap();
        assert_eq!((group.kind, group.held_by), (LockKind::Group, 2), "{tree}");
    }
}
