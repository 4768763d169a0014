//! Vitess' topology. The root of the global topology, the root of each cell and each locked
//! directory all count as separate roots of the application.

use zooscope_protocol::fact::Guidance;

use super::{Evidence, Extent, KnownApplication, Mark};
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::{Recipe, Structure};
use crate::tree::Znode;

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Vitess",
    signatures: &[
        &[Mark::at("keyspaces/*/Keyspace")],
        &[Mark::at("tablets/*/Tablet")],
        &[Mark::with("locks/0*", is_lock)],
    ],
    children: &[
        "cells",
        "elections",
        "internal",
        "keyspaces",
        "locks",
        "tablets",
    ],
    shares_root: true,
    extent: Extent::Tree,
    fix: Guidance::Untried {
        known: "It belongs to Vitess' topology.",
        untried: "changing it",
        check: "the topology with `vtctldclient`",
    },
    recipes: &[("locks", &VITESS_LOCK), ("elections/*", &VITESS_ELECTION)],
    ..KnownApplication::DEFAULT
};

/// The locks in Vitess' topology (`zk2topo`). A lock without Vitess' JSON belongs to another
/// application that uses the same rule.
const VITESS_LOCK: Recipe = Recipe {
    names: &["vitess.Lock"],
    evidence: Evidence::Run,
    structure: Structure::mutex(MemberKind::BareLock),
    layout: "`locks/<seq>` ephemeral, data JSON with a `HostName`: the lowest number holds.",
    protection: Some(Guidance::Untried {
        known: "It protects Vitess' topology while a command changes it. That command is not told if it is deleted, so two \
                commands could change the topology at once.",
        untried: "interrupting a command",
        check: "the command and the host that its data names",
    }),
    ..Recipe::DEFAULT
};

const VITESS_ELECTION: Recipe = Recipe {
    names: &["vitess.LeaderParticipation"],
    evidence: Evidence::Run,
    structure: Structure::election(MemberKind::BareLock),
    layout: "`elections/<name>/<seq>` ephemeral: the lowest number leads.",
    ..Recipe::DEFAULT
};

fn is_lock(_: &str, znode: &Znode) -> bool {
    znode.data_contains("\"HostName\"")
}
