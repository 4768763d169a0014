//! The state store of YARN's resource manager. The root is `yarn.resourcemanager.zk-state-store.parent-path`.

use zooscope_protocol::{LockKind, LockMode};

use super::{Evidence, Mark, System};
use crate::holders::HolderRule;
use crate::recipes::{Recipe, Structure};

pub(super) const SYSTEM: System = System {
    name: "YARN",
    version: "3.2",
    evidence: Evidence::Read,
    signatures: &[&[Mark::at("ZKRMStateRoot")]],
    children: &["ZKRMStateRoot"],
    shares_root: true,
    cure: "It belongs to YARN's resource manager, which recovers its applications from it. Use `yarn resourcemanager \
           -remove-application-from-state-store`.",
    recipes: &[("ZKRMStateRoot/RM_ZK_FENCING_LOCK", &YARN_FENCING_LOCK)],
    ..System::DEFAULT
};

/// The fencing lock of YARN's `ZKRMStateStore`, which is visible only if something went wrong.
const YARN_FENCING_LOCK: Recipe = Recipe {
    names: &["yarn.ZKRMStateStore"],
    structure: Structure::Lock(
        LockKind::Mutex,
        HolderRule::Znode {
            mode: LockMode::Exclusive,
        },
    ),
    layout: "`ZKRMStateRoot/RM_ZK_FENCING_LOCK`, created and deleted in the transaction of each change.",
    protection: Some(
        "YARN's resource manager creates and deletes this znode in one transaction. While it exists, no state is stored. Look at the resource \
         manager's log first.",
    ),
    ..Recipe::DEFAULT
};
