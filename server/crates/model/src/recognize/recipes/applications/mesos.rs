//! Apache Mesos. The root is the path in the `--zk` URL of the masters.

use zooscope_protocol::Confidence;
use zooscope_protocol::fact::Guidance;

use super::{KnownApplication, Mark};
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::{Recipe, Structure};
use crate::tree::Znode;

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Mesos",
    signatures: &[
        &[Mark::at("log_replicas")],
        &[Mark::with("json.info_*", is_master)],
        &[Mark::with("info_*", is_master)],
    ],
    children: &["info_*", "json.info_*", "log_replicas"],
    fix: Guidance::Untried {
        known: "It belongs to the masters of Mesos. A change may make them exit.",
        untried: "changing it",
        check: "the masters in the web UI of Mesos",
    },
    recipes: &[("", &MESOS_MASTER)],
    unchecked_leader: Some(&["json.info_*", "info_*"]),
    ..KnownApplication::DEFAULT
};

/// The election of Mesos masters (`group.cpp`, `contender.cpp`). The data is the master's address,
/// as a protocol buffer or as JSON. The sibling `log_replicas` is only a list of members.
const MESOS_MASTER: Recipe = Recipe {
    names: &["mesos.MasterContender"],
    structure: Structure::election(MemberKind::MesosMaster),
    layout: "`info_<seq>` or `json.info_<seq>` ephemeral: the lowest number leads.",
    protection: Some(Guidance::Untried {
        known: "It elects the leading master of Mesos. A change may make the processes that watch it exit.",
        untried: "deleting it",
        check: "the masters in the web UI of Mesos",
    }),
    ..Recipe::DEFAULT
};

/// The same election, recognised by the names alone. Any application may use these names.
pub(in crate::recognize::recipes) const MESOS_MASTER_BY_NAMES: Recipe = Recipe {
    confidence: Confidence::Likely,
    protection: None,
    ..MESOS_MASTER
};

/// Whether the data contains the `UPID` of a master, which looks the same in JSON and in a protocol
/// buffer.
fn is_master(_: &str, znode: &Znode) -> bool {
    znode.data_contains("master@")
}
