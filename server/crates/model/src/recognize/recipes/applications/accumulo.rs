//! Apache Accumulo. The root is the directory of an instance. A lock is also recognised on its own.

use zooscope_protocol::fact::Guidance;

use super::{Evidence, KnownApplication, Leadership, Mark};
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::{Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Accumulo",
    signatures: &[
        &[Mark::at("root_tablet"), Mark::at("tservers")],
        &[Mark::at("managers/lock/zlock#*")],
        &[Mark::at("zlock#*")],
    ],
    children: &[
        "bulk_failed_copyq",
        "compactors",
        "config",
        "coordinators",
        "dead",
        "fate",
        "gc",
        "hdfs_reservations",
        "managers",
        "monitor",
        "namespaces",
        "next_file",
        "problems",
        "recovery",
        "replication",
        "root_tablet",
        "sservers",
        "table_locks",
        "tables",
        "tservers",
        "users",
        "wals",
        "zlock#*",
    ],
    // Clients look up an instance by its name in `instances`.
    owned_siblings: &["instances"],
    secrets: &["users/*", "delegation_token_keys/*"],
    fix: Guidance::Untried {
        known: "It belongs to Accumulo, which keeps the state of its tables and servers here.",
        untried: "changing it",
        check: "the instance with `accumulo admin` or the Accumulo shell",
    },
    recipes: &[
        ("", &ACCUMULO_SERVER),
        ("", &ACCUMULO_LOCK),
        ("table_locks/*", &ACCUMULO_TABLE_LOCK),
    ],
    leaderships: &[Leadership {
        role: "manager",
        evidence: Evidence::Run,
        members: &["tservers/*/zlock#*"],
        leader: &["managers/lock/*", "masters/lock/*"],
        fix: Guidance::Tried("Clients find no manager. Start a manager, or check its log."),
        ..Leadership::DEFAULT
    }],
    ..KnownApplication::DEFAULT
};

/// `ServiceLock` (`ZooLock`). A server watches its own znode, and its process halts if that is
/// deleted.
const ACCUMULO_LOCK: Recipe = Recipe {
    names: &["accumulo.ServiceLock"],
    evidence: Evidence::Run,
    structure: Structure::election(MemberKind::AccumuloLock),
    layout: "`zlock#<uuid>#<seq>` ephemeral: the lowest number is the active server.",
    protection: Some(Guidance::Untried {
        known: "It is the lock of an Accumulo server. A manager halts if its lock is deleted.",
        untried: "that with other servers",
        check: "the server with `accumulo admin`",
    }),
    ..Recipe::DEFAULT
};

/// Each tablet server and scan server has a lock of its own, for which nobody waits.
const ACCUMULO_SERVER: Recipe = Recipe {
    names: &["accumulo.Servers"],
    structure: Structure::group(MemberKind::AccumuloLock),
    layout: "`tservers/<host>:<port>/zlock#<uuid>#<seq>` ephemeral while that server runs.",
    matches: |directory| matches!(directory.parent_name(), "tservers" | "sservers"),
    ..ACCUMULO_LOCK
};

/// The lock of a table or a namespace, 2.1.4. It belongs to a transaction of the manager (FATE),
/// and survives a restart with it.
const ACCUMULO_TABLE_LOCK: Recipe = Recipe {
    names: &["accumulo.DistributedReadWriteLock"],
    evidence: Evidence::Run,
    structure: Structure::read_write(MemberKind::AccumuloTableLock),
    layout: "`table_locks/<table>/flock#<seq>` persistent, with `READ:` or `WRITE:` and a transaction as data.",
    protection: Some(Guidance::Tried(
        "It belongs to a transaction of Accumulo's manager. `accumulo admin fate --summary` shows what that transaction does.",
    )),
    ..Recipe::DEFAULT
};
