//! Apache Pulsar. The root is the chroot of its metadata store, often `/`.

use super::{KnownApplication, Leadership, Mark};
use crate::recipes::{LEADER_ZNODE, REGISTRY, Recipe};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Pulsar",
    signatures: &[
        &[Mark::at("loadbalance/brokers")],
        &[Mark::at("loadbalance/leader")],
        // The directory of the brokers is a container, which ZooKeeper deletes after the last broker (4.0.7).
        &[Mark::at("managed-ledgers"), Mark::at("admin/clusters")],
    ],
    children: &[
        "admin",
        "bookies",
        "counters",
        "loadbalance",
        "managed-ledgers",
        "namespace",
        "pulsar",
        "schemas",
        "stream",
    ],
    // The credentials for replication to another cluster.
    secrets: &["admin/clusters/*"],
    fix: "It belongs to Pulsar: a topic without its metadata is lost. Use `pulsar-admin`.",
    recipes: &[
        ("loadbalance/leader", &PULSAR_LEADER),
        ("loadbalance/extension/leader", &PULSAR_LEADER),
        ("loadbalance/brokers", &BROKERS),
        ("namespace/*/*", &BUNDLES),
        ("namespace/*/*/*", &BUNDLES),
    ],
    leaderships: &[Leadership {
        role: "leading broker",
        members: &["loadbalance/brokers/*"],
        leader: &["loadbalance/leader", "loadbalance/extension/leader"],
        fix: "The load is not being balanced. Restart a broker to trigger an election.",
        ..Leadership::DEFAULT
    }],
    registries: &["loadbalance/brokers"],
    ..KnownApplication::DEFAULT
};

/// The leader of Pulsar's load balancer.
const PULSAR_LEADER: Recipe = Recipe {
    names: &["pulsar.LeaderElectionService"],
    layout: "`loadbalance/leader` or `loadbalance/extension/leader` ephemeral, with the address as JSON: its creator leads.",
    protection: Some(
        "Its owner is the broker that balances Pulsar's load. Restart that broker instead.",
    ),
    ..LEADER_ZNODE
};

const BROKERS: Recipe = Recipe {
    names: &["pulsar.Brokers"],
    layout: "`loadbalance/brokers/<host>:<port>` ephemeral.",
    ..REGISTRY
};

const BUNDLES: Recipe = Recipe {
    names: &["pulsar.Bundles"],
    layout: "`namespace/<tenant>/<namespace>/<range>` ephemeral: its creator serves the topics of that bundle.",
    ..REGISTRY
};
