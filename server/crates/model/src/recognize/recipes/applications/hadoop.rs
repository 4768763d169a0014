//! The automatic failover of HDFS and YARN. The root is the directory of one name service. Standby
//! nodes create no znodes.

use zooscope_protocol::fact::Guidance;

use super::{Evidence, KnownApplication, Mark, Publication};
use crate::recognize::recipes::{LEADER_ZNODE, Recipe};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Hadoop",
    signatures: &[
        &[Mark::at("ActiveStandbyElectorLock")],
        &[Mark::at("ActiveBreadCrumb")],
    ],
    children: &["ActiveBreadCrumb", "ActiveStandbyElectorLock"],
    fix: Guidance::Tried(
        "It belongs to Hadoop's failover, and names the last active node. Without it, HDFS activates a standby without fencing that node. \
         To change the active name node, use `hdfs haadmin -failover`.",
    ),
    recipes: &[("ActiveStandbyElectorLock", &ACTIVE_STANDBY_ELECTOR)],
    // Observed with 3.4.2: while fencing fails, the standby takes the lock with a new session every
    // two seconds.
    publications: &[Publication {
        role: "active node",
        evidence: Evidence::Run,
        election: "ActiveStandbyElectorLock",
        published: "ActiveBreadCrumb",
        fix: Guidance::Tried(
            "In HDFS, the standby must fence that node first. Check the log of the standby's failover controller (ZKFC): it takes over \
             as soon as one of the `dfs.ha.fencing.methods` succeeds.",
        ),
    }],
    ..KnownApplication::DEFAULT
};

/// `ActiveStandbyElector` of HDFS' failover controllers and of YARN's resource managers. The client
/// that creates the lock fences the node in `ActiveBreadCrumb`, copies the lock's data there, and
/// becomes active. The others watch the lock. With automatic failover, YARN 3.4.2 refuses
/// `rmadmin -transitionToStandby`.
const ACTIVE_STANDBY_ELECTOR: Recipe = Recipe {
    names: &["hadoop.ActiveStandbyElector"],
    evidence: Evidence::Run,
    layout: "`ActiveStandbyElectorLock` ephemeral, with the node in a protocol buffer as data: its creator is active.",
    protection: Some(Guidance::Tried(
        "It elects the active node of a Hadoop cluster. If it is deleted, all nodes compete for it again, and either may win. In HDFS, \
         use `hdfs haadmin -failover`. In YARN, the standby takes over when the active resource manager is killed.",
    )),
    ..LEADER_ZNODE
};
