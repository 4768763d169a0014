//! Apache Pulsar. The root is the chroot of its metadata store, often `/`.

use zooscope_protocol::fact::Guidance;

use super::{Evidence, KnownApplication, Leadership, Mark};
use crate::recognize::recipes::{LEADER_ZNODE, REGISTRY, Recipe};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Pulsar",
    signatures: &[
        &[Mark::at("loadbalance/brokers")],
        &[Mark::at("loadbalance/leader")],
        // The directory of the brokers is a container, which ZooKeeper deletes after the last
        // broker (4.0.7).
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
    // These znodes contain the credentials for replication to another cluster.
    secrets: &["admin/clusters/*"],
    fix: Guidance::Untried {
        known: "It belongs to Pulsar, which keeps the metadata of its topics here. A change may lose a topic.",
        untried: "changing it",
        check: "the cluster with `pulsar-admin`",
    },
    recipes: &[
        ("loadbalance/leader", &PULSAR_LEADER),
        ("loadbalance/extension/leader", &EXTENSION_LEADER),
        ("loadbalance/brokers", &BROKERS),
        ("namespace/*/*", &BUNDLES),
        ("namespace/*/*/*", &BUNDLES),
    ],
    leaderships: &[Leadership {
        role: "leading broker",
        members: &["loadbalance/brokers/*"],
        leader: &["loadbalance/leader", "loadbalance/extension/leader"],
        fix: Guidance::Untried {
            known: "",
            untried: "a fix",
            check: "`pulsar-admin brokers leader-broker` and the brokers' logs",
        },
        ..Leadership::DEFAULT
    }],
    registries: &["loadbalance/brokers"],
    ..KnownApplication::DEFAULT
};

/// The leader of Pulsar's load balancer.
const PULSAR_LEADER: Recipe = Recipe {
    names: &["pulsar.LeaderElectionService"],
    evidence: Evidence::Run,
    layout: "`loadbalance/leader` or `loadbalance/extension/leader` ephemeral, with the address as JSON: its creator leads.",
    protection: Some(Guidance::Tried(
        "Its owner is the broker that balances Pulsar's load. Restart that broker instead.",
    )),
    ..LEADER_ZNODE
};

const EXTENSION_LEADER: Recipe = Recipe {
    protection: Some(Guidance::Untried {
        known: "Its owner is the broker that leads Pulsar's extensible load manager.",
        untried: "a change of leader in this mode",
        check: "the leader with `pulsar-admin brokers leader-broker`",
    }),
    ..PULSAR_LEADER
};

const BROKERS: Recipe = Recipe {
    names: &["pulsar.Brokers"],
    evidence: Evidence::Run,
    layout: "`loadbalance/brokers/<host>:<port>` ephemeral.",
    ..REGISTRY
};

const BUNDLES: Recipe = Recipe {
    names: &["pulsar.Bundles"],
    evidence: Evidence::Run,
    layout: "`namespace/<tenant>/<namespace>/<range>` ephemeral: its creator serves the topics of that bundle.",
    ..REGISTRY
};
