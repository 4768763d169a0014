//! Patroni for PostgreSQL. The root is `<namespace>/<scope>`.

use super::{ApplicationRoot, Evidence, KnownApplication, Leadership, Mark};
use crate::members::MemberKind;
use crate::recipes::{LEADER_ZNODE, Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Patroni",
    version: "4.0",
    evidence: Evidence::Run,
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
    fix: "It belongs to Patroni, which decides from it which PostgreSQL server may write. Use `patronictl`.",
    recipes: &[("leader", &PATRONI_LEADER), ("members", &PATRONI_MEMBERS)],
    leaderships: &[Leadership {
        role: "primary",
        members: &["members/*"],
        leader: &["leader"],
        fix: "No server is accepting writes. Replicas do not promote themselves if they lag too far behind or have the nofailover tag: check \
           `patronictl list`, then run `patronictl failover`.",
        is_suspended: is_paused,
        ..Leadership::DEFAULT
    }],
    registries: &["members"],
    ..KnownApplication::DEFAULT
};

/// `patroni/dcs/zookeeper.py`: `/service/<scope>/leader`. A standby may take it as soon as it is gone, while the old primary only steps down
/// in its next loop.
const PATRONI_LEADER: Recipe = Recipe {
    names: &["patroni.Leader"],
    layout: "`leader` ephemeral beside `members` and `initialize`, with the member's name as data: its creator is the primary.",
    protection: Some(
        "Its owner is the primary PostgreSQL server. Deleting it promotes another server while the old one still writes. Use `patronictl \
         switchover` or `failover`.",
    ),
    ..LEADER_ZNODE
};

const PATRONI_MEMBERS: Recipe = Recipe {
    names: &["patroni.Members"],
    structure: Structure::group(MemberKind::Ephemeral),
    layout: "`members/<name>` ephemeral, beside `initialize`.",
    protection: Some("A Patroni member rewrites its znode regularly. Use `patronictl` instead."),
    ..Recipe::DEFAULT
};

/// `patronictl pause` switches the automatic failover off.
fn is_paused(cluster: &ApplicationRoot<'_>) -> bool {
    let config = cluster.znode.child("config");
    config.is_some_and(|config| config.data_contains("\"pause\":true"))
}
