//! Apache Druid. The root is `druid.zk.paths.base`.

use super::{Evidence, KnownApplication, Leadership, Mark};
use crate::members::MemberKind;
use crate::recipes::{Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Druid",
    evidence: Evidence::Read,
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
    fix: "It belongs to Druid, which finds its servers and segments here. Use Druid's API, or restart the process that wrote it.",
    recipes: &[
        ("coordinator/_COORDINATOR", &DRUID_LEADER),
        ("overlord/_OVERLORD", &DRUID_LEADER),
    ],
    leaderships: &[
        Leadership {
            role: "coordinator",
            members: &["announcements/*", "internal-discovery/COORDINATOR/*"],
            leader: &["coordinator/_COORDINATOR/*"],
            fix: "Segments are not being loaded or balanced. Start or restart a coordinator.",
            ..Leadership::DEFAULT
        },
        Leadership {
            role: "overlord",
            members: &["internal-discovery/OVERLORD/*", "indexer/announcements/*"],
            leader: &["overlord/_OVERLORD/*"],
            fix: "Tasks are not being assigned. Start or restart an overlord.",
            ..Leadership::DEFAULT
        },
    ],
    ..KnownApplication::DEFAULT
};

/// Druid's coordinator and overlord: a Curator `LeaderLatch` each.
const DRUID_LEADER: Recipe = Recipe {
    names: &["druid.LeaderSelector", "curator.LeaderLatch"],
    structure: Structure::election(MemberKind::CuratorLatch),
    layout: "`_c_<uuid>-latch-<seq>` ephemeral in `_COORDINATOR` or `_OVERLORD`: the lowest number leads.",
    protection: Some(
        "It elects a leader in Druid, which would not notice that its znode is deleted: there would be two leaders. Restart the leading process \
         instead.",
    ),
    ..Recipe::DEFAULT
};
