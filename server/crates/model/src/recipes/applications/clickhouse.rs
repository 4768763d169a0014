//! ClickHouse. Each replicated table, Replicated database and KeeperMap table is a root, and so is the queue of distributed DDL,
//! because their paths are separate settings. So is the parent of `sessions`, in which each server has a persistent znode.

use std::collections::{BTreeMap, BTreeSet};

use zooscope_protocol::{QueueKind, Timestamp};

use super::{ApplicationRoot, Extent, KnownApplication, Mark, Symptom, SymptomKind};
use crate::members::{MemberKind, is_uuid};
use crate::recipes::{QueueLayout, Recipe, Structure};
use crate::saturating_u32;
use crate::tree::Znode;

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "ClickHouse",
    signatures: &[
        &[Mark::at("block_numbers"), Mark::at("replicas")],
        &[Mark::at("replicas/*/log_pointer")],
        &[Mark::with("replicas/*/queue/queue-*", is_entry)],
        &[Mark::at("leader_election/leader_election-*")],
        &[Mark::with("query-*", is_query)],
        &[Mark::at("max_log_ptr"), Mark::at("logs_to_keep")],
        &[Mark::with("metadata", is_keeper_map)],
        &[Mark::with("sessions/zookeeper/*", |name, _| is_uuid(name))],
    ],
    children: &[
        "alter_partition_version",
        "async_blocks",
        "block_numbers",
        "blocks",
        "columns",
        "counter",
        "data",
        "deduplication_hashes",
        "leader_election",
        "lightweight_updates",
        "log",
        "logs_to_keep",
        "lost_part_count",
        "max_log_ptr",
        "metadata",
        "mutations",
        "nonincrement_block_numbers",
        "part_moves_shard",
        "pinned_part_uuids",
        "query-*",
        "quorum",
        "replicas",
        "sessions",
        "table_shared_id",
        "temp",
    ],
    // `ReplicatedAccessStorage`, usually at `/clickhouse/access`: each user and role as SQL, with password hashes. `U` indexes the users.
    secrets: &["uuid/*"],
    secret_signatures: &[
        &[Mark::at("uuid"), Mark::at("U")],
        &[Mark::with("uuid/*", |_, znode| {
            znode.record().data.starts_with(b"ATTACH ")
        })],
    ],
    extent: Extent::Tree,
    fix: "It belongs to ClickHouse: a change here can make a table read-only or let its replicas diverge. Use SYSTEM RESTART \
           REPLICA, SYSTEM RESTORE REPLICA or SYSTEM DROP REPLICA.",
    recipes: &[
        ("replicas/*/queue", &CLICKHOUSE_REPLICATION_QUEUE),
        ("", &CLICKHOUSE_DDL_QUEUE),
        ("leader_election", &CLICKHOUSE_ELECTION),
    ],
    checks: &[inactive_replicas, blocking_hosts],
    ..KnownApplication::DEFAULT
};

/// `ReplicatedMergeTreeQueue`: the pending fetches, merges and mutations of a replica. Its depth is the replica's lag. `log`, `blocks`,
/// `block_numbers`, `mutations` and `temp` are internal, not queues.
const CLICKHOUSE_REPLICATION_QUEUE: Recipe = Recipe {
    names: &["clickhouse.ReplicationQueue"],
    structure: Structure::Queue(
        QueueKind::Fifo,
        QueueLayout::Children(MemberKind::ClickhouseEntry),
    ),
    layout: "`replicas/<replica>/queue/queue-<seq>` persistent, data that begins with `format version: `.",
    protection: Some(
        "It is the replication queue of a ClickHouse replica: a change here lets replicas diverge. Use SYSTEM SYNC REPLICA or SYSTEM RESTART \
         REPLICA.",
    ),
    ..Recipe::DEFAULT
};

/// `DDLWorker`. In the children `active` and `finished` of a query each host reports its progress. A finished query is deleted later.
const CLICKHOUSE_DDL_QUEUE: Recipe = Recipe {
    names: &["clickhouse.DDLWorker"],
    structure: Structure::Queue(
        QueueKind::Fifo,
        QueueLayout::Children(MemberKind::ClickhouseQuery),
    ),
    layout: "`task_queue/ddl/query-<seq>` persistent, data that begins with `version: `.",
    protection: Some(
        "It is ClickHouse's log of distributed DDL, which every host reads for itself: a query that gets another number runs again, and one \
         that is deleted is missed. ClickHouse clears it by itself.",
    ),
    ..Recipe::DEFAULT
};

/// The election among the replicas of a table, 18.16 to 20 (`LeaderElection.h`). The data is the replica. Each candidate watches its
/// predecessor.
const CLICKHOUSE_ELECTION: Recipe = Recipe {
    names: &["clickhouse.LeaderElection"],
    structure: Structure::election(MemberKind::ClickhouseCandidate),
    layout: "`leader_election/leader_election-<seq>` ephemeral: the lowest number leads.",
    protection: Some(
        "It elects the replica of a ClickHouse table that assigns merges. It is not known how a replica reacts if its candidate is \
         deleted. Use SYSTEM RESTART REPLICA.",
    ),
    ..Recipe::DEFAULT
};

fn is_entry(_: &str, znode: &Znode) -> bool {
    znode.data().starts_with(b"format version: ")
}

fn is_keeper_map(_: &str, znode: &Znode) -> bool {
    znode
        .data()
        .starts_with(b"KeeperMap metadata format version: ")
}

fn is_query(_: &str, znode: &Znode) -> bool {
    znode.data().starts_with(b"version: ") && znode.data_contains("\nquery: ")
}

/// A replica that is down keeps its znodes, except `is_active`. Its server creates `host` with them.
fn inactive_replicas(root: &ApplicationRoot<'_>, found: &mut Vec<Symptom>) {
    for (path, replica) in root.find("replicas/*") {
        if replica.child("host").is_some() && replica.child("is_active").is_none() {
            let fix = "Start its server, or run SYSTEM RESTART REPLICA there. If it is gone for good, run SYSTEM DROP REPLICA on \
                       another replica.";
            found.push(root.symptom(path.clone(), path, SymptomKind::InactiveMember, fix));
        }
    }
}

/// The first query that a host has not finished.
struct Backlog<'a> {
    query: &'a str,
    since: Timestamp,
    is_running: bool,
    waiting: usize,
}

/// Each host runs the queries in their order, so its first unfinished one blocks the later ones.
fn blocking_hosts(root: &ApplicationRoot<'_>, found: &mut Vec<Symptom>) {
    /// ClickHouse keeps 1,000 queries by default (`max_tasks_in_queue`).
    const MAX_SCANNED: usize = 2_000;

    let queries = root.znode.children_after("query-");
    let queries = queries.take_while(|(name, _)| name.starts_with("query-"));

    let mut backlogs = BTreeMap::<&str, Backlog<'_>>::new();
    for (name, query) in queries.take(MAX_SCANNED) {
        for host in unfinished_hosts(query) {
            let active = query.child("active").and_then(|active| active.child(host));
            let first = Backlog {
                query: name,
                since: active.unwrap_or(query).stat().ctime,
                is_running: active.is_some(),
                waiting: 0,
            };
            backlogs
                .entry(host)
                .and_modify(|backlog| backlog.waiting += 1)
                .or_insert(first);
        }
    }

    for (host, backlog) in backlogs
        .into_iter()
        .filter(|(_, backlog)| backlog.waiting > 0)
    {
        let Ok(query) = root.path.child(backlog.query) else {
            continue;
        };

        let fix = if backlog.is_running {
            "Find the query in system.processes or system.mutations on that host, and wait for it or kill it. Do not delete the znode."
        } else {
            "Start that host, or check that it recognises itself in remote_servers (is_local in system.clusters). Do not delete the znode."
        };
        let kind = SymptomKind::BlockedQueue {
            host: host.to_owned(),
            since: backlog.since,
            is_running: backlog.is_running,
            waiting: saturating_u32(backlog.waiting),
        };
        found.push(root.symptom(root.path.clone(), query, kind, fix));
    }
}

/// The data has a line `hosts: ['a:9000','b:9000']`, with the names that the hosts use in `active` and `finished`.
fn unfinished_hosts(query: &Znode) -> BTreeSet<&str> {
    let finished = query.child("finished");
    if finished.is_some_and(|finished| !finished.readable()) {
        return BTreeSet::new();
    }

    let mut lines = query.data().split(|byte| *byte == b'\n');
    let list = lines.find_map(|line| line.strip_prefix(b"hosts: [")?.strip_suffix(b"]"));
    let list = list.and_then(|list| str::from_utf8(list).ok());
    let listed = list.unwrap_or_default().split('\'').skip(1).step_by(2);

    // A long query pushes the list out of the mirrored data.
    let active = query.child("active").into_iter().flat_map(Znode::children);
    listed
        .chain(active.map(|(host, _)| host))
        .filter(|host| finished.is_none_or(|finished| finished.child(host).is_none()))
        .collect()
}
