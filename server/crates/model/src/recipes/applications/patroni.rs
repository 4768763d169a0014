//! Patroni for PostgreSQL. The root is `<namespace>/<scope>`.

use zooscope_protocol::fact::Guidance;

use super::{ApplicationRoot, Evidence, KnownApplication, Leadership, Mark};
use crate::members::MemberKind;
use crate::recipes::{LEADER_ZNODE, Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Patroni",
    version: "4.0",
    signatures: &[&[Mark::at("initialize"), Mark::at("members")]],
    children: &[
        "config",
        "failover",
        "failsafe",
        "history",
        "initialize",
        "leader",
        "members",
        "optime",
        "status",
        "sync",
    ],
    fix: Guidance::Untried {
        known: "It belongs to Patroni, which decides from it which PostgreSQL server may write.",
        untried: "changing it",
        check: "the cluster with `patronictl list`",
    },
    recipes: &[("leader", &PATRONI_LEADER), ("members", &PATRONI_MEMBERS)],
    leaderships: &[Leadership {
        role: "primary",
        evidence: Evidence::Run,
        members: &["members/*"],
        leader: &["leader"],
        fix: Guidance::Tried(
            "Check `patronictl list`: a replica that lags too far behind does not promote itself. `patronictl failover` promotes it, \
             and loses the writes that it lacks. First make sure that the old primary's PostgreSQL is down, because it keeps accepting \
             writes if only its Patroni has died.",
        ),
        is_suspended: is_paused,
        switches: &["config"],
        ..Leadership::DEFAULT
    }],
    registries: &["members"],
    ..KnownApplication::DEFAULT
};

/// `/service/<scope>/leader`. Observed with 4.1.5: when it is gone, a replica first asks the primary's Patroni whether it is alive.
const PATRONI_LEADER: Recipe = Recipe {
    names: &["patroni.Leader"],
    evidence: Evidence::Run,
    layout: "`leader` ephemeral beside `members` and `initialize`, with the member's name as data: its creator is the primary.",
    protection: Some(Guidance::Tried(
        "Its owner is the primary PostgreSQL server. Deleting it causes no failover while that server and its Patroni are reachable: \
         the primary takes it again. Use `patronictl switchover`.",
    )),
    ..LEADER_ZNODE
};

const PATRONI_MEMBERS: Recipe = Recipe {
    names: &["patroni.Members"],
    evidence: Evidence::Run,
    structure: Structure::group(MemberKind::Ephemeral),
    layout: "`members/<name>` ephemeral, beside `initialize`.",
    protection: Some(Guidance::Tried(
        "It registers a member of Patroni, which creates it again if it is deleted. Check the members with `patronictl list`.",
    )),
    ..Recipe::DEFAULT
};

/// `patronictl pause` switches the automatic failover off.
fn is_paused(cluster: &ApplicationRoot<'_>) -> bool {
    let config = cluster.znode.child("config");
    config.is_some_and(|config| config.data_contains("\"pause\":true"))
}
