//! YARN's resource manager. One root is `yarn.resourcemanager.zk-state-store.parent-path`, another
//! the parent of its elections.

use zooscope_protocol::fact::Guidance;
use zooscope_protocol::{LockKind, LockMode};

use super::{Evidence, Extent, KnownApplication, Mark};
use crate::recognize::holders::HolderRule;
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::{Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "YARN",
    signatures: &[
        &[Mark::at("ZKRMStateRoot")],
        &[Mark::at("yarn-leader-election")],
    ],
    children: &["ZKRMStateRoot", "yarn-leader-election"],
    shares_root: true,
    extent: Extent::Tree,
    embedded: &["Hadoop"],
    // The attempts of a YARN application contain the keys of its tokens.
    secrets: &[
        "ZKRMStateRoot/AMRMTokenSecretManagerRoot",
        "ZKRMStateRoot/ProxyCARoot/caPrivateKey",
        "ZKRMStateRoot/RMAppRoot/*/**",
        "ZKRMStateRoot/RMDTSecretManagerRoot/*/*/**",
    ],
    fix: Guidance::Untried {
        known: "It belongs to YARN's resource manager, which keeps its applications here for recovery.",
        untried: "changing it",
        check: "the applications with `yarn application -list`",
    },
    recipes: &[
        ("ZKRMStateRoot/RM_ZK_FENCING_LOCK", &YARN_FENCING_LOCK),
        ("yarn-leader-election/*", &YARN_LATCH),
    ],
    ..KnownApplication::DEFAULT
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
    protection: Some(Guidance::Untried {
        known: "It is the fencing lock of YARN's resource manager, which is normally never visible.",
        untried: "deleting it",
        check: "the resource manager's log",
    }),
    ..Recipe::DEFAULT
};

/// The elector of `yarn.resourcemanager.ha.curator-leader-elector.enabled`. The default elector is
/// Hadoop's. Observed with 3.4.2: after the leader's znode was deleted, both resource managers were
/// active.
const YARN_LATCH: Recipe = Recipe {
    names: &["yarn.CuratorBasedElectorService", "curator.LeaderLatch"],
    evidence: Evidence::Run,
    structure: Structure::election(MemberKind::CuratorLatch),
    layout: "`yarn-leader-election/<cluster>/_c_<uuid>-latch-<seq>` ephemeral: the lowest number is active.",
    protection: Some(Guidance::Tried(
        "It elects YARN's active resource manager, which does not notice that its znode is deleted: two would be active. Restart \
         the active one instead.",
    )),
    ..Recipe::DEFAULT
};
