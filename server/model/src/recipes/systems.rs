//! Systems that elect a leader or register their members in ZooKeeper.
//!
//! Some of them elect with a recipe of Curator, which does not notice that a leader's znode was deleted.

use zooscope_protocol::Confidence;

use super::{LEADER_ZNODE, Recipe, Siblings, Structure};
use crate::members::MemberKind;

/// Kafka with ZooKeeper (`KafkaController`). The broker that creates `/controller` is the controller; the others watch it.
pub(super) const KAFKA_CONTROLLER: Recipe = Recipe {
    names: &["kafka.Controller"],
    layout: "`controller` ephemeral beside `controller_epoch`, with the broker as JSON: its creator is the controller.",
    protection: Some(
        "Its owner is Kafka's controller. Deleting it forces an election, which moves the controller with all its work. Restart that \
         broker, or delete it with Kafka's own tools.",
    ),
    directory: &["controller"],
    siblings: Siblings::AllOf(&["controller_epoch"]),
    ..LEADER_ZNODE
};

/// `/config/changes/config_change_<seq>`, persistent, is a log that every broker reads, not a queue.
pub(super) const KAFKA_BROKERS: Recipe = Recipe {
    names: &["kafka.Brokers"],
    structure: Structure::group(MemberKind::Ephemeral),
    layout: "`brokers/ids/<id>` ephemeral, data JSON with host and port.",
    protection: Some(
        "A Kafka broker whose znode is deleted is considered dead. Stop the broker instead.",
    ),
    directory: &["ids"],
    matches: |directory| directory.parent_name() == "brokers",
    ..Recipe::DEFAULT
};

/// `group.cpp`, `contender.cpp`. The data is the master's address as a protocol buffer or as JSON. `log_replicas`, beside the masters, is
/// membership.
pub(super) const MESOS_MASTER: Recipe = Recipe {
    names: &["mesos.MasterContender"],
    structure: Structure::election(MemberKind::MesosMaster),
    layout: "`info_<seq>` or `json.info_<seq>` ephemeral: the lowest number leads.",
    protection: Some(
        "It elects the leading master of Mesos, and processes that watch it exit if it changes. Stop the master instead.",
    ),
    matches: |directory| {
        let first = directory.first_member(MemberKind::MesosMaster);
        // The `UPID` of a master, in JSON as in a protocol buffer.
        let is_master = first.is_some_and(|first| first.data_contains("master@"));
        is_master
            || directory
                .path
                .segments()
                .any(|segment| segment.contains("mesos"))
    },
    ..Recipe::DEFAULT
};

/// Any program may use these names.
pub(super) const MESOS_MASTER_BY_NAMES: Recipe = Recipe {
    confidence: Confidence::Likely,
    protection: None,
    matches: |_| true,
    ..MESOS_MASTER
};

/// Storm's Nimbus: a Curator `LeaderLatch`, data `host:port`.
pub(super) const STORM_LEADER: Recipe = Recipe {
    names: &["storm.LeaderElector", "curator.LeaderLatch"],
    structure: Structure::election(MemberKind::CuratorLatch),
    layout: "`leader-lock/_c_<uuid>-latch-<seq>` ephemeral: the lowest number leads.",
    protection: Some(
        "It elects the leading Nimbus of Storm, which would not notice that its znode is deleted: there would be two leaders. Restart the leading \
         Nimbus instead.",
    ),
    directory: &["leader-lock"],
    siblings: Siblings::AnyOf(&["storms", "supervisors", "nimbuses"]),
    ..Recipe::DEFAULT
};

pub(super) const STORM_LEADER_BY_NAME: Recipe = Recipe {
    confidence: Confidence::Likely,
    protection: None,
    siblings: Siblings::AllOf(&[]),
    ..STORM_LEADER
};

/// `ZooKeeperLeaderElectionDriver`, 1.5 to 1.17: a Curator `LeaderLatch` at `<root>/<cluster>/…/latch` or, before 1.15, below `leaderlatch`. The
/// leader writes its address into `connection_info`.
pub(super) const FLINK_LEADER: Recipe = Recipe {
    names: &["flink.LeaderElection", "curator.LeaderLatch"],
    structure: Structure::election(MemberKind::CuratorLatch),
    layout: "`_c_<uuid>-latch-<seq>` ephemeral in Flink's `latch` or below `leaderlatch`: the lowest number leads.",
    protection: Some(
        "It elects a leader in Flink, which would not notice that its znode is deleted: there would be two leaders. Restart the leading process \
         instead.",
    ),
    matches: |directory| {
        let mut path = directory.path.segments();
        directory.is_below("leaderlatch")
            || (directory.path.name() == "latch"
                && path.any(|segment| segment.starts_with("flink")))
    },
    ..Recipe::DEFAULT
};

/// Druid's coordinator and overlord: a Curator `LeaderLatch` each.
pub(super) const DRUID_LEADER: Recipe = Recipe {
    names: &["druid.LeaderSelector", "curator.LeaderLatch"],
    structure: Structure::election(MemberKind::CuratorLatch),
    layout: "`_c_<uuid>-latch-<seq>` ephemeral in `_COORDINATOR` or `_OVERLORD`: the lowest number leads.",
    protection: Some(
        "It elects a leader in Druid, which would not notice that its znode is deleted: there would be two leaders. Restart the leading process \
         instead.",
    ),
    directory: &["_COORDINATOR", "_OVERLORD"],
    ..Recipe::DEFAULT
};

/// The masters of Spark's standalone mode: a Curator `LeaderLatch`.
pub(super) const SPARK_LEADER: Recipe = Recipe {
    names: &["spark.LeaderElection", "curator.LeaderLatch"],
    structure: Structure::election(MemberKind::CuratorLatch),
    layout: "`spark/leader_election/_c_<uuid>-latch-<seq>` ephemeral: the lowest number leads.",
    protection: Some(
        "It elects the leading master of Spark, which would not notice that its znode is deleted: there would be two leaders. Restart the leading \
         master instead.",
    ),
    directory: &["leader_election"],
    matches: |directory| directory.is_below("spark"),
    ..Recipe::DEFAULT
};

/// NiFi's cluster coordinator and primary node: a Curator `LeaderSelector` for each role.
pub(super) const NIFI_LEADER: Recipe = Recipe {
    names: &["nifi.LeaderElection", "curator.LeaderSelector"],
    structure: Structure::election(MemberKind::CuratorLock),
    layout: "`leaders/<role>/_c_<uuid>-lock-<seq>` ephemeral below a directory of NiFi: the lowest number has the role.",
    protection: Some(
        "It elects a node for a role in NiFi, which would not notice that its znode is deleted: two nodes would have the role. Disconnect that \
         node in NiFi instead.",
    ),
    matches: |directory| {
        let is_nifi = |segment: &str| segment == "nifi" || segment.starts_with("nifi-");
        directory.parent_name() == "leaders" && directory.path.segments().any(is_nifi)
    },
    ..Recipe::DEFAULT
};

/// BookKeeper 4.x, `AuditorElector`: `<ledgers>/underreplication/auditorelection`. The data is the bookie.
pub(super) const BOOKKEEPER_AUDITOR: Recipe = Recipe {
    names: &["bookkeeper.AuditorElector"],
    structure: Structure::election(MemberKind::BookkeeperVote),
    layout: "`auditorelection/V_<seq>` ephemeral: the lowest number is the auditor.",
    protection: Some(
        "It elects the auditor of BookKeeper. It is not known how a bookie reacts if its vote is deleted. Restart its autorecovery instead.",
    ),
    directory: &["auditorelection"],
    ..Recipe::DEFAULT
};

/// BookKeeper 4.x, `ZkLedgerUnderreplicationManager`. The digits are the id of a ledger. Each znode is a lock without waiters, so they are
/// shown as a group of workers.
pub(super) const BOOKKEEPER_LEDGER_LOCKS: Recipe = Recipe {
    names: &["bookkeeper.UnderreplicationLocks"],
    structure: Structure::group(MemberKind::LedgerLock),
    layout: "`underreplication/locks/urL<ledger>` ephemeral while a worker copies the ledger.",
    protection: Some(
        "Each znode marks a ledger that a BookKeeper worker is copying. Without it, another worker would copy the same ledger. Use \
         `bookkeeper shell` instead.",
    ),
    directory: &["locks"],
    matches: |directory| directory.parent_name() == "underreplication",
    ..Recipe::DEFAULT
};

/// The leader of Pulsar's load balancer.
pub(super) const PULSAR_LEADER: Recipe = Recipe {
    names: &["pulsar.LeaderElectionService"],
    layout: "`loadbalance/leader` ephemeral, with the address as JSON: its creator leads.",
    protection: Some(
        "Its owner is the broker that balances Pulsar's load. Restart that broker instead.",
    ),
    directory: &["leader"],
    matches: |directory| {
        directory.parent_name() == "loadbalance" && !directory.znode.is_persistent()
    },
    ..LEADER_ZNODE
};

/// The controller of Helix, which Pinot uses among others. The data has its `id`.
pub(super) const HELIX_CONTROLLER: Recipe = Recipe {
    names: &["helix.Controller"],
    layout: "`CONTROLLER/LEADER` ephemeral, with JSON as data: its creator leads.",
    protection: Some(
        "Its owner is the leading controller of a Helix cluster. Restart that controller instead.",
    ),
    directory: &["LEADER"],
    matches: |directory| {
        directory.parent_name() == "CONTROLLER" && !directory.znode.is_persistent()
    },
    ..LEADER_ZNODE
};

pub(super) const HELIX_INSTANCES: Recipe = Recipe {
    names: &["helix.LiveInstances"],
    structure: Structure::group(MemberKind::Ephemeral),
    layout: "`LIVEINSTANCES/<instance>` ephemeral.",
    protection: Some(
        "If the znode of an instance is deleted, Helix considers the instance dead and moves its partitions. Disable the instance instead.",
    ),
    directory: &["LIVEINSTANCES"],
    ..Recipe::DEFAULT
};

pub(super) const DUBBO_REGISTRY: Recipe = Recipe {
    names: &["dubbo.Registry"],
    structure: Structure::group(MemberKind::Ephemeral),
    layout: "`dubbo/<interface>/providers/<URL>` and `consumers/<URL>` ephemeral.",
    protection: Some(
        "A Dubbo service whose znode is deleted gets no more calls. Disable it in Dubbo's admin instead.",
    ),
    directory: &["providers", "consumers"],
    matches: |directory| directory.is_below("dubbo"),
    ..Recipe::DEFAULT
};
