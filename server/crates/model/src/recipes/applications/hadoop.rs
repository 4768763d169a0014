//! The automatic failover of HDFS and YARN. The root is the directory of one name service. Standby nodes create no znodes.

use zooscope_protocol::fact::Guidance;

use super::{Evidence, KnownApplication, Mark};
use crate::recipes::{LEADER_ZNODE, Recipe};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Hadoop",
    version: "3.2",
    signatures: &[
        &[Mark::at("ActiveStandbyElectorLock")],
        &[Mark::at("ActiveBreadCrumb")],
    ],
    children: &["ActiveBreadCrumb", "ActiveStandbyElectorLock"],
    fix: Guidance::Untried {
        known: "It belongs to Hadoop's failover, which needs it to fence the last active node.",
        untried: "changing it",
        check: "the nodes with `hdfs haadmin` or `yarn rmadmin`",
    },
    recipes: &[("ActiveStandbyElectorLock", &ACTIVE_STANDBY_ELECTOR)],
    ..KnownApplication::DEFAULT
};

/// `ActiveStandbyElector` of HDFS' failover controllers and of YARN's resource managers. The client that creates the lock is active, the
/// others watch it. `ActiveBreadCrumb` beside it names the node to fence. If the lock is deleted, the active node notices it and steps
/// down, and all nodes compete for it.
const ACTIVE_STANDBY_ELECTOR: Recipe = Recipe {
    names: &["hadoop.ActiveStandbyElector"],
    evidence: Evidence::Run,
    layout: "`ActiveStandbyElectorLock` ephemeral, with the node in a protocol buffer as data: its creator is active.",
    protection: Some(Guidance::Untried {
        known: "Its owner is the active node of a Hadoop cluster. If it is deleted, that node steps down and may be fenced.",
        untried: "a manual failover",
        check: "the nodes with `hdfs haadmin` or `yarn rmadmin`",
    }),
    ..LEADER_ZNODE
};
