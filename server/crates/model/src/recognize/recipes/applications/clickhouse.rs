//! ClickHouse. Each replicated table, Replicated database and KeeperMap table is a root, and so is
//! the queue of distributed DDL, because their paths are separate settings. So is the parent of
//! `sessions`, in which each server has a persistent znode.

use std::collections::{BTreeMap, BTreeSet};

use percent_encoding::percent_decode_str;
use zooscope_protocol::fact::Guidance;
use zooscope_protocol::{QueueKind, Timestamp};

use super::{
    ApplicationRoot, Evidence, Extent, Fault, KnownApplication, Mark, Symptom, SymptomKind,
};
use crate::recognize::members::{MemberKind, is_uuid};
use crate::recognize::recipes::{QueueLayout, Recipe, Structure};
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
    // `ReplicatedAccessStorage`, usually at `/clickhouse/access`, stores each user and role as SQL,
    // including password hashes. Its child `U` indexes the users.
    secrets: &["uuid/*"],
    secret_signatures: &[
        &[Mark::at("uuid"), Mark::at("U")],
        &[Mark::with("uuid/*", |_, znode| {
            znode.data().starts_with(b"ATTACH ")
        })],
    ],
    extent: Extent::Tree,
    fix: Guidance::Untried {
        known: "It belongs to ClickHouse. A change may make a table read-only or let its replicas diverge.",
        untried: "changing it",
        check: "the table in system.replicas",
    },
    recipes: &[
        ("replicas/*/queue", &CLICKHOUSE_REPLICATION_QUEUE),
        ("", &CLICKHOUSE_DDL_QUEUE),
        ("leader_election", &CLICKHOUSE_ELECTION),
    ],
    checks: &[inactive_replicas, blocking_hosts],
    faults: &[&INACTIVE_REPLICA, &RUNNING_QUERY, &ABSENT_HOST],
    ..KnownApplication::DEFAULT
};

/// `ReplicatedMergeTreeQueue`: the pending fetches, merges and mutations of a replica. Its depth is
/// the replica's lag. `log`, `blocks`, `block_numbers`, `mutations` and `temp` are internal, not
/// queues.
const CLICKHOUSE_REPLICATION_QUEUE: Recipe = Recipe {
    names: &["clickhouse.ReplicationQueue"],
    structure: Structure::Queue(
        QueueKind::Fifo,
        QueueLayout::Children(MemberKind::ClickhouseEntry),
    ),
    layout: "`replicas/<replica>/queue/queue-<seq>` persistent, data that begins with `format version: `.",
    protection: Some(Guidance::Untried {
        known: "It is the replication queue of a ClickHouse replica. A change may let replicas diverge.",
        untried: "changing it",
        check: "the entries in system.replication_queue",
    }),
    ..Recipe::DEFAULT
};

/// `DDLWorker`. In the children `active` and `finished` of a query each host reports its progress.
/// A finished query is deleted later.
const CLICKHOUSE_DDL_QUEUE: Recipe = Recipe {
    names: &["clickhouse.DDLWorker"],
    structure: Structure::Queue(
        QueueKind::Fifo,
        QueueLayout::Children(MemberKind::ClickhouseQuery),
    ),
    layout: "`task_queue/ddl/query-<seq>` persistent, data that begins with `version: `.",
    protection: Some(Guidance::Untried {
        known: "It is ClickHouse's log of distributed DDL.",
        untried: "changing it",
        check: "the queries in system.distributed_ddl_queue",
    }),
    ..Recipe::DEFAULT
};

/// The election among the replicas of a table, 18.16 to 20 (`LeaderElection.h`). The data is the
/// replica. Each candidate watches its predecessor.
const CLICKHOUSE_ELECTION: Recipe = Recipe {
    names: &["clickhouse.LeaderElection"],
    structure: Structure::election(MemberKind::ClickhouseCandidate),
    layout: "`leader_election/leader_election-<seq>` ephemeral: the lowest number leads.",
    protection: Some(Guidance::Untried {
        known: "It elects the replica of a ClickHouse table that assigns merges.",
        untried: "deleting it",
        check: "the table in system.replicas",
    }),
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

/// The fault of a replica that is down. The SQL statement in the advice must include `FROM ZKPATH`.
/// Without that clause, it succeeds but skips any table that is missing on the server which runs it
/// (ClickHouse 26.9.2).
const INACTIVE_REPLICA: Fault = Fault {
    name: "inactive replica",
    evidence: Evidence::Run,
    fix: Guidance::Untried {
        known: "If its server is gone for good, run `SYSTEM DROP REPLICA 'NAME' FROM ZKPATH 'PATH'` on another server, once for each \
                table. PATH is the znode above `replicas`. Dropping the last replica also deletes the table from ZooKeeper.",
        untried: "repairing a replica whose server still runs",
        check: "the table in system.replicas on that server",
    },
};

/// Finds the replicas that are down. Such a replica keeps all its znodes except `is_active`. Its
/// server creates `host` together with those znodes.
fn inactive_replicas(root: &ApplicationRoot<'_>, found: &mut Vec<Symptom>) {
    for (path, replica) in root.find("replicas/*") {
        let (Some(host), None) = (replica.child("host"), replica.child("is_active")) else {
            continue;
        };

        // The servers of different shards may use the same name for their replicas.
        let server = server_address(host).unwrap_or_else(|| path.name().to_owned());
        found.push(Symptom {
            process: Some(server),
            unchanged_since: replica.last_child_change(),
            stalled: vec![path.clone()],
            ..root.symptom(
                path.clone(),
                path,
                SymptomKind::InactiveMember,
                &INACTIVE_REPLICA,
            )
        });
    }
}

/// Reads a server's address, such as `ch-1:9000`, from a replica's `host` znode. That znode is
/// empty until the replica has been active.
fn server_address(host: &Znode) -> Option<String> {
    let text = str::from_utf8(host.data()).ok()?;
    let field = |label| text.lines().find_map(|line| line.strip_prefix(label));

    Some(format!("{}:{}", field("host: ")?, field("tcp_port: ")?))
}

/// The first query that a host has not finished.
struct Backlog<'a> {
    query: &'a str,
    since: Timestamp,
    is_running: bool,
    /// The number of later queries that the host has not finished either.
    waiting: usize,
}

const RUNNING_QUERY: Fault = Fault {
    name: "DDL query that blocks a host",
    evidence: Evidence::Read,
    fix: Guidance::Untried {
        known: "",
        untried: "a fix",
        check: "system.processes and system.mutations on that host",
    },
};

const ABSENT_HOST: Fault = Fault {
    name: "host that takes no DDL query",
    evidence: Evidence::Read,
    fix: Guidance::Untried {
        known: "",
        untried: "a fix",
        check: "that the host runs, and recognises itself in remote_servers (is_local in system.clusters)",
    },
};

/// Finds the hosts that block the queue of distributed DDL. Each host runs the queries in their
/// order, so its first unfinished query blocks the later ones.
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

        let fault = if backlog.is_running {
            &RUNNING_QUERY
        } else {
            &ABSENT_HOST
        };
        let kind = SymptomKind::BlockedQueue {
            host: host.to_owned(),
            since: backlog.since,
            is_running: backlog.is_running,
            waiting: saturating_u32(backlog.waiting),
        };
        found.push(Symptom {
            process: Some(percent_decode_str(host).decode_utf8_lossy().into_owned()),
            ..root.symptom(root.path.clone(), query, kind, fault)
        });
    }
}

/// Returns the hosts that should run a query but have not finished it. The query's data has a line
/// `hosts: ['a:9000','b:9000']`, with the names that the hosts use in its children `active` and
/// `finished`.
fn unfinished_hosts(query: &Znode) -> BTreeSet<&str> {
    let finished = query.child("finished");
    if query.is_partial() || finished.is_some_and(|finished| !finished.readable()) {
        return BTreeSet::new();
    }

    let mut lines = query.data().split(|byte| *byte == b'\n');
    let list = lines.find_map(|line| line.strip_prefix(b"hosts: [")?.strip_suffix(b"]"));
    let list = list.and_then(|list| str::from_utf8(list).ok());
    // Splitting at the quotes leaves the names in every second piece.
    let listed = list.unwrap_or_default().split('\'').skip(1).step_by(2);

    // The hosts in `active` count too, because a long query can push the list of hosts out of the
    // mirrored data.
    let active = query.child("active").into_iter().flat_map(Znode::children);
    listed
        .chain(active.map(|(host, _)| host))
        .filter(|host| finished.is_none_or(|finished| finished.child(host).is_none()))
        .collect()
}
