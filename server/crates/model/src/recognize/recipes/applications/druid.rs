//! Apache Druid. The root is `druid.zk.paths.base`.

use zooscope_protocol::fact::Guidance;

use super::{KnownApplication, Mark};
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::{Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Druid",
    signatures: &[
        &[Mark::at("coordinator/_COORDINATOR")],
        &[Mark::at("overlord/_OVERLORD")],
        &[Mark::at("internal-discovery"), Mark::at("announcements")],
    ],
    children: &[
        "announcements",
        "coordinator",
        "indexer",
        "internal-discovery",
        "loadQueue",
        "overlord",
        "segments",
    ],
    fix: Guidance::Untried {
        known: "It belongs to Druid, which lists its servers and segments here.",
        untried: "changing it",
        check: "the cluster in Druid's web console",
    },
    recipes: &[
        ("coordinator/_COORDINATOR", &DRUID_LEADER),
        ("overlord/_OVERLORD", &DRUID_LEADER),
    ],
    unchecked_leader: Some(&["coordinator/_COORDINATOR/*"]),
    ..KnownApplication::DEFAULT
};

/// Druid's coordinator and overlord, which each use a Curator `LeaderLatch`.
const DRUID_LEADER: Recipe = Recipe {
    names: &["druid.LeaderSelector", "curator.LeaderLatch"],
    structure: Structure::election(MemberKind::CuratorLatch),
    layout: "`_c_<uuid>-latch-<seq>` ephemeral in `_COORDINATOR` or `_OVERLORD`: the lowest number leads.",
    protection: Some(Guidance::Untried {
        known: "It elects a leader in Druid with Curator's LeaderLatch, so deleting it may leave two leaders.",
        untried: "that with Druid",
        check: "the leader in Druid's web console",
    }),
    ..Recipe::DEFAULT
};
