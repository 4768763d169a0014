//! Apache Mesos. The root is the path in the `--zk` URL of the masters.

use zooscope_protocol::Confidence;

use super::{Evidence, KnownApplication, Leadership, Mark};
use crate::members::MemberKind;
use crate::recipes::{Recipe, Structure};
use crate::tree::Znode;

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Mesos",
    evidence: Evidence::Read,
    signatures: &[
        &[Mark::at("log_replicas")],
        &[Mark::with("json.info_*", is_master)],
        &[Mark::with("info_*", is_master)],
    ],
    children: &["info_*", "json.info_*", "log_replicas"],
    fix: "It belongs to the masters of Mesos, which exit if their group changes under them. Stop the master instead.",
    recipes: &[("", &MESOS_MASTER)],
    leaderships: &[Leadership {
        role: "leading master",
        members: &["log_replicas/*"],
        leader: &["json.info_*", "info_*"],
        fix: "No tasks are being started. Check the masters' logs, and restart them.",
        ..Leadership::DEFAULT
    }],
    ..KnownApplication::DEFAULT
};

/// `group.cpp`, `contender.cpp`. The data is the master's address as a protocol buffer or as JSON. `log_replicas`, beside the masters, is
/// membership.
const MESOS_MASTER: Recipe = Recipe {
    names: &["mesos.MasterContender"],
    structure: Structure::election(MemberKind::MesosMaster),
    layout: "`info_<seq>` or `json.info_<seq>` ephemeral: the lowest number leads.",
    protection: Some(
        "It elects the leading master of Mesos, and processes that watch it exit if it changes. Stop the master instead.",
    ),
    ..Recipe::DEFAULT
};

/// Any application may use these names.
pub(in crate::recipes) const MESOS_MASTER_BY_NAMES: Recipe = Recipe {
    confidence: Confidence::Likely,
    protection: None,
    ..MESOS_MASTER
};

/// Looks for the `UPID` of a master, in JSON as in a protocol buffer.
fn is_master(_: &str, znode: &Znode) -> bool {
    znode.data_contains("master@")
}
