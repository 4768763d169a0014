//! Recorded trees: the recognised locks and queues match what the clients reported.

use zooscope_model::views;
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::{
    Confidence, FindingCode, Item, Lock, LockKind, Member, MemberState, Queue, QueueKind, ZnodePath,
};

use crate::fixture::{Fixture, fixture};
use crate::support::{all_locks, all_queues, assert_contains, assert_nothing_found, at, with_tree};

fn items(recorded: &Fixture, queue: &Queue) -> Vec<Item> {
    views::items(&recorded.revision, &queue.path, 0, usize::MAX).unwrap()
}

fn paths<'a>(members: impl IntoIterator<Item = &'a Member>) -> Vec<&'a ZnodePath> {
    members.into_iter().map(|member| &member.path).collect()
}

/// Checks that all locks have this kind and recipe, and the holders and waiters that the clients
/// reported.
fn check_lock(name: &str, kind: LockKind, recipe: &str) -> Fixture {
    let recorded = Fixture::load(name);
    let locks = all_locks(&recorded.revision);
    assert_eq!(all_queues(&recorded.revision), [], "there is no queue");

    for lock in &locks {
        assert_eq!(lock.kind, kind, "{}", lock.path);
        assert!(
            lock.recipe.0.iter().any(|name| name == recipe),
            "{}: {}",
            lock.path,
            lock.recipe
        );
        assert_eq!(lock.held_by as usize, lock.holders.len());
        assert_eq!(lock.waiter_count as usize, lock.waiters.len());

        for pair in [&lock.holders, &lock.waiters]
            .iter()
            .flat_map(|members| members.windows(2))
        {
            assert!(
                pair[0].order(&pair[1]).is_lt(),
                "{} before {}",
                pair[0].name,
                pair[1].name
            );
        }

        assert!(lock.holders.iter().all(|holder| holder.waits_for.is_none()));
        assert!(lock.waiters.iter().all(|waiter| waiter.waits_for.is_some()));
        let first = lock.holders.first().map(|holder| holder.created);
        assert_eq!(
            (lock.held_since, lock.held_seen),
            (first, false),
            "the console saw nobody acquire"
        );
    }

    let held = paths(locks.iter().flat_map(|lock| &lock.holders));
    let waiting = paths(locks.iter().flat_map(|lock| &lock.waiters));
    recorded.assert_paths("holders", &held);
    recorded.assert_paths("waiters", &waiting);
    recorded
}

/// Checks that the only queue has this kind and recipe, and the depth and order that the clients
/// reported.
fn check_queue(name: &str, kind: QueueKind, recipe: &str) -> (Fixture, Queue) {
    let recorded = Fixture::load(name);
    assert_eq!(all_locks(&recorded.revision), [], "there is no lock");
    let [queue] = all_queues(&recorded.revision).try_into().unwrap();
    assert_eq!(queue.kind, kind);
    assert!(
        queue.recipe.0.iter().any(|name| name == recipe),
        "{}",
        queue.recipe
    );

    let items = items(&recorded, &queue);
    assert_eq!(
        u64::from(queue.depth),
        recorded.expected["depth"].as_u64().unwrap()
    );
    assert_eq!(queue.depth as usize, items.len());
    assert!(items.windows(2).all(|pair| pair[0].order(&pair[1]).is_lt()));

    if !recorded.expected["order"].is_null() {
        assert_eq!(
            items
                .iter()
                .map(|item| item.path.as_str())
                .collect::<Vec<_>>(),
            recorded.texts("order")
        );
    }

    let after_first =
        views::items_after(&recorded.revision, &queue.path, Some(&items[0].name), 9).unwrap();
    assert_eq!(after_first, items[1..]);

    // A page also continues correctly after an item that has been deleted.
    if let [_, deleted, rest @ ..] = items.as_slice() {
        let mut tree = recorded.revision.tree.clone();
        tree.remove(&deleted.path);
        let revision = with_tree(&recorded.revision, tree);
        let page = views::items_after(&revision, &queue.path, Some(&deleted.name), 9).unwrap();

        assert!(
            page.iter()
                .map(|item| &item.name)
                .eq(rest.iter().map(|item| &item.name)),
            "{name}: {page:?}"
        );
    }

    (recorded, queue)
}

#[test]
fn locks_match_client_reports() {
    for (file, kind, recipe) in [
        ("kazoo-2.11-lock", LockKind::Mutex, "kazoo.Lock"),
        ("kazoo-2.11-lock-idle", LockKind::Mutex, "kazoo.Lock"),
        ("kazoo-2.11-election", LockKind::Election, "kazoo.Election"),
        ("kazoo-2.11-rwlock", LockKind::ReadWrite, "kazoo.ReadLock"),
        (
            "kazoo-2.11-rwlock-writer-holds",
            LockKind::ReadWrite,
            "kazoo.ReadLock",
        ),
        (
            "curator-5.7-mutex",
            LockKind::Mutex,
            "curator.InterProcessMutex",
        ),
        (
            "curator-5.7-mutex-reentrant",
            LockKind::Mutex,
            "curator.InterProcessMutex",
        ),
        (
            "curator-5.7-mutex-revocable",
            LockKind::Mutex,
            "curator.InterProcessMutex",
        ),
        (
            "curator-5.7-multilock",
            LockKind::Mutex,
            "curator.InterProcessMutex",
        ),
        (
            "curator-5.7-leader-selector",
            LockKind::Mutex,
            "curator.LeaderSelector",
        ),
        (
            "curator-5.7-leader-latch",
            LockKind::Election,
            "curator.LeaderLatch",
        ),
        (
            "curator-5.7-rwlock",
            LockKind::ReadWrite,
            "curator.InterProcessReadWriteLock",
        ),
        (
            "curator-5.7-rwlock-downgrade",
            LockKind::ReadWrite,
            "curator.InterProcessReadWriteLock",
        ),
        ("go-zookeeper-lock", LockKind::Mutex, "go-zookeeper.Lock"),
        (
            "zk-recipes-write-lock",
            LockKind::Mutex,
            "zookeeper.WriteLock",
        ),
        (
            "zk-recipes-election",
            LockKind::Election,
            "zookeeper.LeaderElectionSupport",
        ),
        (
            "rust-zookeeper-client-curator-lock",
            LockKind::Mutex,
            "zookeeper-client.Lock",
        ),
        (
            "rust-zookeeper-client-curator-latch",
            LockKind::Election,
            "curator.LeaderLatch",
        ),
        (
            "rust-zookeeper-client-shared",
            LockKind::Mutex,
            "zookeeper-client.Lock",
        ),
        (
            "rust-zookeeper-client-custom",
            LockKind::Mutex,
            "zookeeper-client.Lock",
        ),
        ("k3zkutil-locks", LockKind::Mutex, "k3zkutil.ZKLock"),
        ("k3zkutil-lock", LockKind::Mutex, "k3zkutil.ZKLock"),
    ] {
        check_lock(file, kind, recipe);
    }
}

#[test]
fn kazoo_lock_without_session_is_reported() {
    let recorded = check_lock(
        "kazoo-2.11-lock-nonephemeral",
        LockKind::Mutex,
        "kazoo.Lock",
    );
    let [lock] = all_locks(&recorded.revision).try_into().unwrap();
    assert_eq!(lock.holders[0].session, None);
    assert_eq!(lock.findings[0].code(), FindingCode::PersistentContender);
}

#[test]
fn kazoo_self_wait_is_not_a_deadlock() {
    let recorded = check_lock(
        "kazoo-2.11-lock-self-deadlock",
        LockKind::Mutex,
        "kazoo.Lock",
    );
    let [lock] = all_locks(&recorded.revision).try_into().unwrap();
    assert_eq!(lock.findings, []);
    assert_eq!(views::deadlocks(&recorded.revision), []);
}

#[test]
fn curator_contenders_of_one_session_are_not_a_deadlock() {
    let recorded = check_lock(
        "curator-5.7-mutex-same-session",
        LockKind::Mutex,
        "curator.InterProcessMutex",
    );
    assert_eq!(views::deadlocks(&recorded.revision), []);
}

#[test]
fn curator_deadlock_of_two_sessions_is_found() {
    let recorded = check_lock(
        "curator-5.7-mutex-deadlock",
        LockKind::Mutex,
        "curator.InterProcessMutex",
    );
    let [deadlock] = views::deadlocks(&recorded.revision).try_into().unwrap();
    let [first, second] = deadlock.members.try_into().unwrap();
    assert_ne!(first.session, second.session);
    assert_eq!(
        (&first.holds, &first.waits_for),
        (&second.waits_for, &second.holds)
    );
    let held = views::lock(&recorded.revision, &first.holds, 9).unwrap();
    assert_eq!(held.holders[0].session, Some(first.session));
}

#[test]
fn kazoo_semaphore() {
    let recorded = check_lock(
        "kazoo-2.11-semaphore",
        LockKind::Semaphore,
        "kazoo.Semaphore",
    );
    let [lock] = all_locks(&recorded.revision).try_into().unwrap();
    assert_eq!(lock.capacity, Some(2));
    assert_eq!(
        lock.waiters[0].waits_for.as_ref(),
        Some(&lock.path),
        "the first waiter watches the leases"
    );

    assert_eq!(
        lock.waiters[1].waits_for.as_ref(),
        Some(&lock.waiters[0].path)
    );
}

#[test]
fn salt_semaphore_with_persistent_leases() {
    let recorded = check_lock(
        "salt-zk-concurrency",
        LockKind::Semaphore,
        "salt.zk_concurrency",
    );
    let [lock] = all_locks(&recorded.revision).try_into().unwrap();
    assert_eq!(
        (lock.confidence, lock.capacity),
        (Confidence::Certain, Some(2))
    );

    let holders: Vec<_> = lock
        .holders
        .iter()
        .map(|lease| (lease.session, lease.identity.as_deref()))
        .collect();
    assert_eq!(holders, [(None, Some("m0")), (None, Some("m1"))]);
}

#[test]
fn curator_semaphore_has_pending_lease() {
    for file in [
        "curator-5.7-semaphore",
        "curator-5.7-semaphore-mutex",
        "curator-5.7-semaphore-sharedcount",
    ] {
        let recorded = check_lock(file, LockKind::Semaphore, "curator.InterProcessSemaphoreV2");
        let [lock] = all_locks(&recorded.revision).try_into().unwrap();
        assert_eq!(
            lock.capacity.map(u64::from),
            recorded.expected["max_leases"].as_u64()
        );
        assert_eq!(lock.waiters[0].state, MemberState::Pending);
    }
}

#[test]
fn wedged_curator_semaphore_is_recognised() {
    // A single tree shows only a holder and a waiter. It takes time to see that the semaphore is
    // wedged.
    let [lock] = all_locks(&fixture("curator-5.7-semaphore-wedged"))
        .try_into()
        .unwrap();
    assert_eq!(lock.kind, LockKind::Semaphore);
    assert_eq!(lock.held_by + lock.waiter_count, 2);
}

#[test]
fn queues_match_client_reports() {
    for (file, kind, recipe) in [
        (
            "curator-5.7-queue",
            QueueKind::Fifo,
            "curator.DistributedQueue",
        ),
        (
            "curator-5.7-id-queue",
            QueueKind::Id,
            "curator.DistributedIdQueue",
        ),
        (
            "curator-5.7-simple-queue",
            QueueKind::Fifo,
            "curator.SimpleDistributedQueue",
        ),
        (
            "zk-recipes-queue",
            QueueKind::Fifo,
            "zookeeper.DistributedQueue",
        ),
    ] {
        check_queue(file, kind, recipe);
    }
}

#[test]
fn kazoo_queue() {
    let (recorded, queue) = check_queue("kazoo-2.11-queue", QueueKind::Priority, "kazoo.Queue");
    let priorities: Vec<_> = items(&recorded, &queue)
        .iter()
        .map(|item| item.priority)
        .collect();
    assert_eq!(priorities, [Some(50), Some(100), Some(100)]);
}

#[test]
fn curator_priority_queue() {
    let (recorded, queue) = check_queue(
        "curator-5.7-priority-queue",
        QueueKind::Priority,
        "curator.DistributedPriorityQueue",
    );
    let items = items(&recorded, &queue);
    let priorities: Vec<_> = items.iter().map(|item| item.priority).collect();
    assert_eq!(priorities, [Some(-3), Some(0), Some(5), Some(1000)]);

    let payloads: Vec<_> = items
        .iter()
        .map(|item| item.preview.text().unwrap().to_owned())
        .collect();
    assert_eq!(payloads, recorded.texts("order_payload"));
}

#[test]
fn curator_delay_queue_is_sorted_by_time() {
    let recorded = Fixture::load("curator-5.7-delay-queue");
    let [queue] = all_queues(&recorded.revision).try_into().unwrap();
    assert_eq!(queue.kind, QueueKind::Delay);

    let items = items(&recorded, &queue);
    assert!(
        items
            .windows(2)
            .all(|pair| pair[0].not_before < pair[1].not_before)
    );

    // The recording lists the items by name.
    let mut times: Vec<i64> =
        serde_json::from_value(recorded.expected["epochs_ms"].clone()).unwrap();
    times.sort_unstable();

    assert_eq!(
        items
            .iter()
            .map(|item| item.not_before.unwrap().0)
            .collect::<Vec<_>>(),
        times
    );
}

#[test]
fn curator_queue_with_lock_path_shows_taken_items() {
    let recorded = Fixture::load("curator-5.7-queue-lockpath");
    let [queue] = all_queues(&recorded.revision).try_into().unwrap();
    assert_eq!(
        (queue.depth, queue.in_flight, queue.consumers),
        (3, Some(1), Some(1))
    );

    let mut taken = items(&recorded, &queue);
    taken.retain(|item| item.taken_by.is_some());
    assert_eq!(
        taken[0].path.as_str(),
        recorded.expected["in_process"][0]["entry"]
            .as_str()
            .unwrap()
    );
    assert_eq!(taken.len(), 1);

    assert_eq!(
        all_locks(&recorded.revision),
        [],
        "the lock path is not a lock"
    );
}

#[test]
fn kazoo_locking_queue_shows_taken_items() {
    let recorded = Fixture::load("kazoo-2.11-locking-queue");
    let [queue] = all_queues(&recorded.revision).try_into().unwrap();
    assert_eq!(queue.kind, QueueKind::Locking);
    assert_eq!(
        (queue.depth, queue.in_flight, queue.consumers),
        (3, Some(1), Some(1))
    );

    let items = items(&recorded, &queue);
    let taken: Vec<_> = items
        .iter()
        .filter(|item| item.taken_by.is_some())
        .collect();
    assert_eq!(
        taken[0].path.as_str(),
        recorded.expected["taken"][0]["entry"].as_str().unwrap()
    );
    assert_eq!(taken.len(), 1);
}

#[test]
fn taskflow_job_board_shows_claims() {
    let (recorded, queue) =
        check_queue("taskflow-jobboard", QueueKind::Locking, "taskflow.JobBoard");
    assert_eq!(
        (queue.in_flight, queue.consumers, queue.findings.len()),
        (Some(2), Some(2), 0)
    );
    assert_eq!(queue.protection, None);

    for item in items(&recorded, &queue) {
        let owner = recorded.expected["owners"][item.path.as_str()].as_str();
        assert_eq!(
            (item.owner.as_deref(), item.taken_by.is_some()),
            (owner, owner.is_some()),
            "{}",
            item.path
        );
    }
}

/// Checks the order and the taken items of one queue of a recorded tree.
fn check_requests(recorded: &Fixture, path: &str, key: &str) -> Vec<Item> {
    let queue = views::queue(&recorded.revision, &at(path)).unwrap();
    let items = items(recorded, &queue);
    let order: Vec<&str> = items.iter().map(|item| item.path.as_str()).collect();
    assert_eq!(order, recorded.texts(key));
    assert!(items.is_sorted_by_key(|item| &item.rank));

    let taken = items.iter().filter(|item| item.taken_by.is_some());
    let taken: Vec<&ZnodePath> = taken.map(|item| &item.path).collect();
    recorded.assert_paths(&format!("taken_{key}"), &taken);
    assert_eq!((queue.in_flight, queue.consumers), (Some(1), Some(1)));
    assert_eq!(queue.findings, []);
    items
}

#[test]
fn zuul_shows_builds_events_jobs_and_components() {
    let recorded = Fixture::load("zuul-14.3");
    let builds = check_requests(&recorded, "/zuul/executor/unzoned/requests", "builds");
    let priorities: Vec<_> = builds.iter().filter_map(|item| item.priority).collect();
    assert_eq!(priorities, [100, 200, 200, 300]);

    let [events, _] = all_queues(&recorded.revision).try_into().unwrap();
    let events = items(&recorded, &events);
    let events: Vec<&str> = events.iter().map(|item| item.path.as_str()).collect();
    assert_eq!(events, recorded.texts("events"));

    let [components, build, semaphore] = all_locks(&recorded.revision).try_into().unwrap();
    assert_eq!(build.recipe.0[0], "zuul.JobRequestLock");
    for (lock, kind, key) in [
        (components, LockKind::Group, "components"),
        (semaphore, LockKind::Semaphore, "jobs"),
    ] {
        let holders = lock.holders.iter();
        let names: Vec<&str> = holders
            .filter_map(|holder| holder.identity.as_deref())
            .collect();
        assert_eq!((lock.kind, names), (kind, recorded.texts(key)));
    }
}

#[test]
fn nodepool_shows_requests_and_node_locks() {
    let recorded = Fixture::load("nodepool-11.0");
    check_requests(&recorded, "/nodepool/requests", "requests");

    let [node, request] = all_locks(&recorded.revision).try_into().unwrap();
    assert_eq!(recorded.expected["node_lock"], node.path.as_str());
    assert_eq!(node.recipe.0[0], "nodepool.NodeLock");
    assert_eq!(request.recipe.0[0], "nodepool.RequestLock");
}

#[test]
fn spark_masters_are_found_in_any_directory() {
    let recorded = Fixture::load("spark-4.3-masters");
    let [lock] = all_locks(&recorded.revision).try_into().unwrap();
    assert_eq!(lock.recipe.0[0], "spark.LeaderElection");
    recorded.assert_paths("holders", &paths(&lock.holders));
    recorded.assert_paths("waiters", &paths(&lock.waiters));
}

#[test]
fn tooz_group_has_an_election() {
    let recorded = Fixture::load("tooz-group-election");
    let [group, election] = all_locks(&recorded.revision).try_into().unwrap();
    assert_eq!((group.kind, group.findings.len()), (LockKind::Group, 0));
    recorded.assert_paths("members", &paths(&group.holders));
    recorded.assert_paths("leader", &paths(&election.holders));
}

/// Checks that the only group or barrier has the members that the clients reported, all in this
/// state.
fn check_group(name: &str, kind: LockKind, recipe: &str, key: &str, state: MemberState) -> Lock {
    let recorded = Fixture::load(name);
    let [by_names] = all_locks(&recorded.revision).try_into().unwrap();
    assert_eq!(by_names.waiter_count, 0, "only the watches show waiters");

    let recorded = recorded.with_watches(by_names.path.as_str());
    assert_eq!(all_queues(&recorded.revision), []);
    let [lock] = all_locks(&recorded.revision).try_into().unwrap();
    assert_eq!(lock.kind, kind);
    assert_eq!(lock.recipe.to_string(), recipe);

    let members: Vec<_> = lock.holders.iter().chain(&lock.waiters).collect();
    assert!(
        members.iter().all(|member| member.state == state),
        "{members:?}"
    );
    recorded.assert_paths(key, &paths(members));
    lock
}

#[test]
fn groups_match_client_reports() {
    for (file, recipe) in [
        ("kazoo-2.11-party", "kazoo.Party"),
        ("kazoo-2.11-shallow-party", "kazoo.ShallowParty"),
        (
            "curator-5.7-group-member",
            "curator.GroupMember or zookeeper-docs.GroupMembership",
        ),
    ] {
        let group = check_group(
            file,
            LockKind::Group,
            recipe,
            "members",
            MemberState::Present,
        );
        assert!(group.findings.is_empty());
    }
}

#[test]
fn double_barrier_opens_when_ready_exists() {
    for (filling, full, recipe) in [
        (
            "kazoo-2.11-double-barrier-entering",
            "kazoo-2.11-double-barrier-ready",
            "kazoo.DoubleBarrier",
        ),
        (
            "curator-5.7-double-barrier-entering",
            "curator-5.7-double-barrier-ready",
            "curator.DistributedDoubleBarrier",
        ),
    ] {
        let lock =
            |file, state| check_group(file, LockKind::Barrier, recipe, "participants", state);
        let filling = lock(filling, MemberState::Waiting);
        let ready = filling.path.child("ready").unwrap();
        assert!(
            filling
                .waiters
                .iter()
                .all(|waiter| waiter.waits_for.as_ref() == Some(&ready))
        );
        assert_eq!(
            (filling.held_by, filling.confidence),
            (0, Confidence::Likely)
        );

        let full = lock(full, MemberState::Holding);
        assert_eq!(
            (full.waiter_count, full.confidence),
            (0, Confidence::Certain)
        );
        assert!(full.protection.is_some() && full.findings.is_empty());
    }
}

#[test]
fn set_partitioner_has_locks_and_a_group() {
    let recorded = Fixture::load("kazoo-2.11-set-partitioner");
    assert_eq!(all_queues(&recorded.revision), []);
    let (groups, partitions): (Vec<_>, Vec<_>) = all_locks(&recorded.revision)
        .into_iter()
        .partition(|lock| lock.kind == LockKind::Group);
    assert_eq!(groups[0].recipe.to_string(), "kazoo.SetPartitioner");
    assert_eq!(
        (groups.len(), groups[0].holders.len(), partitions.len()),
        (1, 2, 3)
    );

    for worker in &groups[0].holders {
        let name = worker
            .identity
            .as_deref()
            .unwrap()
            .strip_prefix("worker-")
            .unwrap();
        let mut held: Vec<_> = partitions
            .iter()
            .filter(|lock| lock.holders[0].session == worker.session)
            .map(|lock| lock.path.name())
            .collect();
        held.sort_unstable();
        assert_eq!(held, recorded.texts(name));
    }
}

#[test]
fn kazoo_lease_shows_holder_and_end() {
    let recorded = Fixture::load("kazoo-2.11-nonblocking-lease");
    let [lock] = all_locks(&recorded.revision).try_into().unwrap();
    assert_eq!(
        (lock.kind, lock.recipe.to_string().as_str()),
        (LockKind::Lease, "kazoo.NonBlockingLease")
    );
    assert_eq!(
        lock.holders[0].identity.as_deref(),
        recorded.expected["holder"].as_str()
    );
    assert_eq!(lock.holders[0].session, None);

    let runs = &lock.findings[0];
    assert_eq!(runs.code(), FindingCode::LeaseValid);
    assert_contains(&runs.statement.to_string(), "2026-11-23 22:04:55 UTC");
}

#[test]
fn kazoo_multi_lease_has_one_lock_per_lease() {
    let recorded = Fixture::load("kazoo-2.11-multi-nonblocking-lease");
    let locks = all_locks(&recorded.revision);
    let obtained = recorded.expected["obtained"].as_array().unwrap();
    assert_eq!(
        locks.len(),
        obtained
            .iter()
            .filter_map(|obtained| obtained.as_bool())
            .filter(|obtained| *obtained)
            .count()
    );

    assert!(
        locks
            .iter()
            .all(|lock| lock.recipe.0[0] == "kazoo.MultiNonBlockingLease" && lock.held_by == 1)
    );
}

#[test]
fn hadoop_elector_is_never_released() {
    let recorded = Fixture::load("hadoop-active-standby-elector");
    let [lock] = all_locks(&recorded.revision).try_into().unwrap();
    assert_eq!(
        (lock.kind, lock.recipe.to_string().as_str()),
        (LockKind::Election, "hadoop.ActiveStandbyElector")
    );

    recorded.assert_paths("holders", &paths(&lock.holders));
    recorded.assert_paths("waiters", &paths(&lock.waiters));
    assert_eq!(
        lock.holders[0].identity.as_deref(),
        Some("data-of-nn1:8020")
    );
    assert!(lock.protection.is_some());
}

#[test]
fn patroni_leader_and_members_are_never_released() {
    let recorded = Fixture::load("patroni");
    let [leader, members] = all_locks(&recorded.revision).try_into().unwrap();
    assert_eq!(
        (leader.kind, members.kind),
        (LockKind::Election, LockKind::Group)
    );

    recorded.assert_paths("holders", &paths(&leader.holders));
    recorded.assert_paths("members", &paths(&members.holders));
    assert_eq!(leader.holders[0].identity.as_deref(), Some("pg0"));
    assert!(leader.protection.is_some() && members.protection.is_some());
}

#[test]
fn clickhouse_queues_and_election_allow_no_action() {
    let recorded = Fixture::load("clickhouse-replicated");
    let [election] = all_locks(&recorded.revision).try_into().unwrap();
    assert_eq!(election.recipe.to_string(), "clickhouse.LeaderElection");
    assert_eq!(election.holders[0].identity.as_deref(), Some("r1"));
    assert!(election.protection.is_some() && election.findings.is_empty());

    // No client consumes the log, the blocks or the mutations of a table.
    let queues = all_queues(&recorded.revision);
    let found: Vec<_> = queues
        .iter()
        .map(|queue| (queue.path.as_str(), queue.recipe.to_string(), queue.depth))
        .collect();

    let depth = |replica: &str| {
        u32::try_from(recorded.expected["queue_depth"][replica].as_u64().unwrap()).unwrap()
    };
    let replication = || "clickhouse.ReplicationQueue".to_owned();
    assert_eq!(
        found,
        [
            (
                "/clickhouse/tables/01/t/replicas/r1/queue",
                replication(),
                depth("r1")
            ),
            (
                "/clickhouse/tables/01/t/replicas/r2/queue",
                replication(),
                depth("r2")
            ),
            (
                "/clickhouse/task_queue/ddl",
                "clickhouse.DDLWorker".to_owned(),
                1
            ),
        ]
    );

    assert!(
        queues
            .iter()
            .all(|queue| queue.protection.is_some() && queue.findings.is_empty())
    );
}

#[test]
fn other_recipes_are_not_recognised() {
    for file in [
        "curator-5.7-barrier",
        "kazoo-2.11-barrier",
        "curator-5.4-service-discovery",
        "curator-5.7-persistent-node",
        "curator-5.7-shared-count",
        "kazoo-2.11-counter",
    ] {
        assert_nothing_found(&fixture(file));
    }
}

#[test]
fn every_recorded_tree_has_a_test() {
    let source = include_str!("recognition.rs");
    for file in Fixture::files() {
        assert!(
            source.contains(&format!("\"{file}\"")),
            "{file} has no test"
        );
    }
}

#[test]
fn idle_lock_and_empty_queue_stay_visible() {
    for (file, path) in [
        ("kazoo-2.11-lock", "/r/kazoo-2.11/lock"),
        ("curator-5.7-queue", "/r/curator-5.7/queue"),
    ] {
        let revision = fixture(file);
        let path = at(path);
        let before = (
            views::lock(&revision, &path, 9),
            views::queue(&revision, &path),
        );

        let mut tree = revision.tree.clone();
        let children: Vec<String> = tree
            .get(&path)
            .unwrap()
            .children()
            .map(|(name, _)| name.to_owned())
            .collect();
        children
            .iter()
            .for_each(|name| assert!(tree.remove(&path.child(name).unwrap())));

        let idle = with_tree(&revision, tree.clone());
        match before {
            (Some(lock), None) => {
                let now = views::lock(&idle, &path, 9).unwrap();
                assert_eq!((now.kind, now.recipe), (lock.kind, lock.recipe));
                assert_eq!(
                    (now.held_by, now.waiter_count, now.held_since),
                    (0, 0, None)
                );
                assert_eq!(
                    views::lock_paths(&idle, "", LockSort::Worst),
                    std::slice::from_ref(&path)
                );
            }
            (None, Some(queue)) => {
                let now = views::queue(&idle, &path).unwrap();
                assert_eq!(
                    (now.kind, now.recipe, now.depth),
                    (queue.kind, queue.recipe, 0)
                );
                assert_eq!(views::items(&idle, &path, 0, 9).unwrap(), []);
            }
            other => panic!("{other:?}"),
        }

        assert!(tree.remove(&path));
        let deleted = idle.next(tree, revision.info.clone(), revision.at);
        assert_eq!(views::lock(&deleted, &path, 9), None);
        assert_eq!(views::queue(&deleted, &path), None);
    }
}
