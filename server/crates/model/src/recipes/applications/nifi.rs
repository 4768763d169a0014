//! Apache NiFi. The root is `nifi.zookeeper.root.node`.

use super::{Evidence, KnownApplication, Leadership, Mark};
use crate::members::MemberKind;
use crate::recipes::{Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "NiFi",
    evidence: Evidence::Read,
    signatures: &[
        &[Mark::at("leaders/Cluster Coordinator")],
        &[Mark::at("leaders/Primary Node")],
    ],
    children: &["components", "leaders"],
    fix: "It belongs to NiFi, which keeps its roles and the state of its processors here. Disconnect the node or clear the \
           processor's state in NiFi.",
    recipes: &[("leaders/*", &NIFI_LEADER)],
    leaderships: &[Leadership {
        role: "cluster coordinator",
        members: &["leaders/Primary Node/*"],
        leader: &["leaders/Cluster Coordinator/*"],
        fix: "Nodes cannot join, and the flow cannot be changed. Restart a node.",
        ..Leadership::DEFAULT
    }],
    ..KnownApplication::DEFAULT
};

/// NiFi's cluster coordinator and primary node: a Curator `LeaderSelector` for each role.
const NIFI_LEADER: Recipe = Recipe {
    names: &["nifi.LeaderElection", "curator.LeaderSelector"],
    structure: Structure::election(MemberKind::CuratorLock),
    layout: "`leaders/<role>/_c_<uuid>-lock-<seq>` ephemeral: the lowest number has the role.",
    protection: Some(
        "It elects a node for a role in NiFi, whose source lets that node step down within five seconds if its znode is deleted. This was not \
         tried. Disconnect that node in NiFi instead.",
    ),
    ..Recipe::DEFAULT
};
