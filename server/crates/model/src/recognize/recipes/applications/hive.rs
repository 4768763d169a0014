//! Apache Hive. No znode identifies Hive's namespace, so each locked database, table or partition
//! counts as a separate root of the application.

use zooscope_protocol::LockKind;
use zooscope_protocol::fact::Guidance;

use super::{Evidence, Extent, KnownApplication, Mark};
use crate::recognize::holders::HolderRule;
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::{Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Hive",
    version: "2.3",
    signatures: &[
        &[Mark::at("LOCK-SHARED-*")],
        &[Mark::at("LOCK-EXCLUSIVE-*")],
        &[Mark::at("LOCK-SEMI_SHARED-*")],
    ],
    children: &["LOCK-*"],
    shares_root: true,
    extent: Extent::Tree,
    fix: Guidance::Untried {
        known: "It belongs to Hive's locks. Hive's own command to remove a lock is `UNLOCK TABLE`.",
        untried: "changing it",
        check: "the locks with SHOW LOCKS",
    },
    recipes: &[("", &HIVE_LOCK)],
    ..KnownApplication::DEFAULT
};

/// Hive's `ZooKeeperHiveLockManager`. The znodes are persistent if configured to be kept alive, and
/// then outlive their HiveServer. A client that wants a lock creates its znode, looks at the
/// others, and deletes it again if they conflict, to retry later. So all members hold, except for
/// an instant, and clients do not queue.
const HIVE_LOCK: Recipe = Recipe {
    names: &["hive.ZooKeeperHiveLockManager"],
    evidence: Evidence::Run,
    structure: Structure::Lock(LockKind::ReadWrite, HolderRule::All(MemberKind::HiveLock)),
    layout: "`LOCK-<SHARED, EXCLUSIVE or SEMI_SHARED>-<seq>` below a database, a table or a partition: each one holds.",
    protection: Some(Guidance::Untried {
        known: "It is a Hive lock on a table or a partition. Its data names the query and the client. Hive's own command to remove \
                a lock is `UNLOCK TABLE`.",
        untried: "removing one from a running HiveServer",
        check: "the lock with SHOW LOCKS",
    }),
    ..Recipe::DEFAULT
};
