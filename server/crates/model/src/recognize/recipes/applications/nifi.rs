//! Apache NiFi. The root is `nifi.zookeeper.root.node`.

use zooscope_protocol::fact::Guidance;

use super::{KnownApplication, Mark};
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::{Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "NiFi",
    signatures: &[
        &[Mark::at("leaders/Cluster Coordinator")],
        &[Mark::at("leaders/Primary Node")],
    ],
    children: &["components", "leaders"],
    fix: Guidance::Untried {
        known: "It belongs to NiFi, which keeps its roles and the state of its processors here.",
        untried: "changing it",
        check: "the nodes and processors in NiFi's web UI",
    },
    recipes: &[("leaders/*", &NIFI_LEADER)],
    unchecked_leader: Some(&["leaders/Cluster Coordinator/*"]),
    ..KnownApplication::DEFAULT
};

/// NiFi's cluster coordinator and primary node: a Curator `LeaderSelector` for each role.
const NIFI_LEADER: Recipe = Recipe {
    names: &["nifi.LeaderElection", "curator.LeaderSelector"],
    structure: Structure::election(MemberKind::CuratorLock),
    layout: "`leaders/<role>/_c_<uuid>-lock-<seq>` ephemeral: the lowest number has the role.",
    protection: Some(Guidance::Untried {
        known: "It elects a node for a role in NiFi.",
        untried: "deleting it",
        check: "the roles in the cluster view of NiFi's web UI",
    }),
    ..Recipe::DEFAULT
};
