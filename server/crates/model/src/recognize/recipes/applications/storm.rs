//! Apache Storm. The root is `storm.zookeeper.root`.

use zooscope_protocol::Confidence;
use zooscope_protocol::fact::Guidance;

use super::{Evidence, KnownApplication, Leadership, Mark};
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::{REGISTRY, Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Storm",
    signatures: &[
        &[Mark::at("leader-lock"), Mark::at("supervisors")],
        &[Mark::at("leader-lock"), Mark::at("storms")],
        &[Mark::at("nimbuses")],
        &[Mark::at("storms"), Mark::at("supervisors")],
    ],
    children: &[
        "assignments",
        "backpressure",
        "blobstore",
        "credentials",
        "errors",
        "leader-info",
        "leader-lock",
        "logconfigs",
        "nimbuses",
        "storms",
        "supervisors",
        "workerbeats",
    ],
    secrets: &["credentials/*", "secretkeys/**"],
    fix: Guidance::Untried {
        known: "It belongs to Storm, which keeps its topologies and their assignments here.",
        untried: "changing it",
        check: "the topologies with `storm list`",
    },
    recipes: &[
        ("leader-lock", &STORM_LEADER),
        ("nimbuses", &NIMBUSES),
        ("supervisors", &SUPERVISORS),
    ],
    leaderships: &[Leadership {
        role: "leading Nimbus",
        evidence: Evidence::Run,
        members: &["nimbuses/*", "supervisors/*"],
        leader: &["leader-lock/*"],
        fix: Guidance::Tried(
            "Clients cannot reach a leading Nimbus. Start a Nimbus, or check its log.",
        ),
        ..Leadership::DEFAULT
    }],
    registries: &["supervisors"],
    closes_sessions: true,
    ..KnownApplication::DEFAULT
};

/// Storm's Nimbus: a Curator `LeaderLatch`, data `host:port`.
const STORM_LEADER: Recipe = Recipe {
    names: &["storm.LeaderElector", "curator.LeaderLatch"],
    evidence: Evidence::Run,
    structure: Structure::election(MemberKind::CuratorLatch),
    layout: "`leader-lock/_c_<uuid>-latch-<seq>` ephemeral: the lowest number leads.",
    protection: Some(Guidance::Tried(
        "It elects the leading Nimbus of Storm, which would not notice that its znode is deleted: there would be two leaders. \
         Restart the leading Nimbus instead.",
    )),
    ..Recipe::DEFAULT
};

/// The same election, recognised by its name alone. Other applications use this name, too.
pub(in crate::recognize::recipes) const STORM_LEADER_BY_NAME: Recipe = Recipe {
    confidence: Confidence::Likely,
    protection: None,
    directory: &["leader-lock"],
    ..STORM_LEADER
};

const NIMBUSES: Recipe = Recipe {
    names: &["storm.Nimbuses"],
    evidence: Evidence::Run,
    layout: "`nimbuses/<host>` ephemeral.",
    ..REGISTRY
};

const SUPERVISORS: Recipe = Recipe {
    names: &["storm.Supervisors"],
    evidence: Evidence::Run,
    layout: "`supervisors/<uuid>-<address>` ephemeral.",
    ..REGISTRY
};
