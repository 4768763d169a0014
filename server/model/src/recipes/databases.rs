//! Databases: Solr 8 and 9, ClickHouse 18.16 to 22.11, Vitess, and Patroni 4.0 for PostgreSQL.

use zooscope_protocol::QueueKind;

use super::{LEADER_ZNODE, QueueLayout, Recipe, Siblings, Structure};
use crate::members::{Directory, MemberKind};

/// Solr's elections of the overseer and of each shard (`LeaderElector`): `/overseer_elect/election` and
/// `/collections/<collection>/leader_elect/<shard>/election`. Each candidate watches its predecessor. A candidate that joins at the head gets
/// the number of the second, so two can be equal: those are sorted by name.
pub(super) const SOLR_ELECTION: Recipe = Recipe {
    names: &["solr.LeaderElector"],
    structure: Structure::election(MemberKind::SolrCandidate),
    layout: "`election/<session>-<node>-n_<seq>` ephemeral: the lowest number leads.",
    protection: Some(
        "It elects a leader in Solr: a node whose candidate is deleted cannot lead until it has a new session. Use the Collections API \
         (REBALANCELEADERS) or restart the node.",
    ),
    directory: &["election"],
    ..Recipe::DEFAULT
};

/// Requests to Solr's overseer (`OverseerTaskQueue`). The answer has the number of the request.
pub(super) const SOLR_TASK_QUEUE: Recipe = Recipe {
    names: &["solr.OverseerTaskQueue"],
    structure: Structure::Queue(
        QueueKind::Fifo,
        QueueLayout::Children(MemberKind::SimpleItem),
    ),
    layout: "`collection-queue-work/qn-<seq>` persistent, and `qnr-<same number>` ephemeral where its sender waits for the answer.",
    protection: Some(
        "It is a queue of Solr's overseer: the sender of a request waits for an answer with the same number, so a request that gets another \
         number is never answered. Use the Collections API.",
    ),
    matches: is_task_queue,
    ..Recipe::DEFAULT
};

/// Changes of state for Solr's overseer (`ZkDistributedQueue`).
pub(super) const SOLR_STATE_QUEUE: Recipe = Recipe {
    names: &["solr.OverseerQueue"],
    layout: "`qn-<seq>` persistent, below `overseer`.",
    matches: |directory| !is_task_queue(directory) && directory.is_below("overseer"),
    ..SOLR_TASK_QUEUE
};

fn is_task_queue(directory: &Directory<'_>) -> bool {
    directory.members(MemberKind::SolrResponse).is_some()
        || directory.path.name() == "collection-queue-work"
}

/// `ReplicatedMergeTreeQueue`: the pending fetches, merges and mutations of a replica. Its depth is the replica's lag. `log`, `blocks`,
/// `block_numbers`, `mutations` and `temp` are internal, not queues.
pub(super) const CLICKHOUSE_REPLICATION_QUEUE: Recipe = Recipe {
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
    directory: &["queue"],
    matches: |directory| directory.path.segments().rev().nth(2) == Some("replicas"),
    ..Recipe::DEFAULT
};

/// `DDLWorker`. In the children `active` and `finished` of a query each host reports its progress. A finished query is deleted later.
pub(super) const CLICKHOUSE_DDL_QUEUE: Recipe = Recipe {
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
    matches: |directory| directory.path.name() == "ddl" || directory.is_below("task_queue"),
    ..Recipe::DEFAULT
};

/// The election among the replicas of a table, 18.16 to 20 (`LeaderElection.h`). The data is the replica. Each candidate watches its
/// predecessor.
pub(super) const CLICKHOUSE_ELECTION: Recipe = Recipe {
    names: &["clickhouse.LeaderElection"],
    structure: Structure::election(MemberKind::ClickhouseCandidate),
    layout: "`leader_election/leader_election-<seq>` ephemeral: the lowest number leads.",
    protection: Some(
        "It elects the replica of a ClickHouse table that assigns merges. It is not known how a replica reacts if its candidate is \
         deleted. Use SYSTEM RESTART REPLICA.",
    ),
    directory: &["leader_election"],
    ..Recipe::DEFAULT
};

/// The locks in Vitess' topology (`zk2topo`). Without the JSON it is the lock of another program that uses the same rule.
pub(super) const VITESS_LOCK: Recipe = Recipe {
    names: &["vitess.Lock"],
    structure: Structure::mutex(MemberKind::BareLock),
    layout: "`locks/<seq>` ephemeral, data JSON with a `HostName`: the lowest number holds.",
    protection: Some(
        "It protects Vitess' topology while a command changes it: without it two commands could change it at once. End the command that holds \
         it instead.",
    ),
    directory: &["locks"],
    matches: |directory| {
        directory
            .first_member(MemberKind::BareLock)
            .is_some_and(|first| first.data_contains("\"HostName\""))
    },
    ..Recipe::DEFAULT
};

/// `patroni/dcs/zookeeper.py`: `/service/<scope>/leader`. A standby may take it as soon as it is gone, while the old primary only steps down
/// in its next loop.
pub(super) const PATRONI_LEADER: Recipe = Recipe {
    names: &["patroni.Leader"],
    layout: "`leader` ephemeral beside `members` and `initialize`, with the member's name as data: its creator is the primary.",
    protection: Some(
        "Its owner is the primary PostgreSQL server. Deleting it promotes another server while the old one still writes. Use `patronictl \
         switchover` or `failover`.",
    ),
    directory: &["leader"],
    siblings: Siblings::AllOf(&["members", "initialize"]),
    ..LEADER_ZNODE
};

pub(super) const PATRONI_MEMBERS: Recipe = Recipe {
    names: &["patroni.Members"],
    structure: Structure::group(MemberKind::Ephemeral),
    layout: "`members/<name>` ephemeral, beside `initialize`.",
    protection: Some("A Patroni member rewrites its znode regularly. Use `patronictl` instead."),
    directory: &["members"],
    siblings: Siblings::AllOf(&["initialize"]),
    ..Recipe::DEFAULT
};
