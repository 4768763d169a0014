//! Hadoop 3.2 and systems around it: Hive 2.3, HBase, Oozie, Accumulo 2.x.

use zooscope_protocol::{LockKind, LockMode};

use super::{LEADER_ZNODE, Recipe, Siblings, Structure, curator};
use crate::holders::HolderRule;
use crate::members::MemberKind;

/// `ActiveStandbyElector` of HDFS' failover controllers and of YARN's resource managers. The client that creates the lock is active, the
/// others watch it. `ActiveBreadCrumb` beside it names the node to fence. If the lock is deleted, the active node notices it and steps
/// down, and all nodes compete for it.
pub(super) const ACTIVE_STANDBY_ELECTOR: Recipe = Recipe {
    names: &["hadoop.ActiveStandbyElector"],
    layout: "`ActiveStandbyElectorLock` ephemeral, with the node in a protocol buffer as data: its creator is active.",
    protection: Some(
        "Its owner is the active node of a Hadoop cluster. If it is deleted, that node steps down and may be fenced. Use `hdfs haadmin \
         -failover` or `yarn rmadmin -transitionToStandby`.",
    ),
    directory: &["ActiveStandbyElectorLock"],
    ..LEADER_ZNODE
};

/// The fencing lock of YARN's `ZKRMStateStore`, which is visible only if something went wrong.
pub(super) const YARN_FENCING_LOCK: Recipe = Recipe {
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
    directory: &["RM_ZK_FENCING_LOCK"],
    matches: |directory| directory.parent_name() == "ZKRMStateRoot",
    ..Recipe::DEFAULT
};

/// Hive's `ZooKeeperHiveLockManager`. The znodes are persistent if configured to be kept alive, and then outlive their HiveServer. A client
/// that wants a lock creates its znode, looks at the others, and deletes it again if they conflict, to retry later. So all members hold,
/// except for an instant, and clients do not queue.
pub(super) const HIVE_LOCK: Recipe = Recipe {
    names: &["hive.ZooKeeperHiveLockManager"],
    structure: Structure::Lock(LockKind::ReadWrite, HolderRule::All(MemberKind::HiveLock)),
    layout: "`LOCK-<SHARED, EXCLUSIVE or SEMI_SHARED>-<seq>` below a database, a table or a partition: each one holds.",
    protection: Some(
        "It is a Hive lock on a table or a partition: use UNLOCK TABLE or end the query. If the HiveServer that its data names no \
         longer exists, delete the znode with ZooKeeper's own client.",
    ),
    ..Recipe::DEFAULT
};

/// HBase 1.x, `TableLockManager`. A lock is released with its version, so writing to it makes the release fail.
pub(super) const HBASE_TABLE_LOCK: Recipe = Recipe {
    names: &["hbase.TableLockManager"],
    structure: Structure::read_write(MemberKind::SharedLock),
    layout: "`table-lock/<table>/read-<seq>` and `write-<seq>` ephemeral, in one queue.",
    protection: Some(
        "It is an HBase lock on a table: if it is deleted, the master continues as if it held it. Look at the master's procedures first.",
    ),
    matches: |directory| directory.parent_name() == "table-lock",
    ..Recipe::DEFAULT
};

/// `ActiveMasterManager`. Masters on standby are in `backup-masters`.
pub(super) const HBASE_MASTER: Recipe = Recipe {
    names: &["hbase.ActiveMasterManager"],
    layout: "`master` ephemeral beside `hbaseid`: its creator is active.",
    protection: Some(
        "Its owner is the active master of HBase, which stops itself if this znode is deleted. Stop the master instead.",
    ),
    directory: &["master"],
    siblings: Siblings::AllOf(&["hbaseid"]),
    ..LEADER_ZNODE
};

pub(super) const HBASE_REGION_SERVERS: Recipe = Recipe {
    names: &["hbase.RegionServers"],
    structure: Structure::group(MemberKind::Ephemeral),
    layout: "`rs/<host>,<port>,<start>` ephemeral, beside `hbaseid`.",
    protection: Some(
        "If the znode of a region server is deleted, HBase considers the server dead and moves its regions. Stop the server instead.",
    ),
    directory: &["rs"],
    siblings: Siblings::AllOf(&["hbaseid"]),
    ..Recipe::DEFAULT
};

/// Oozie's `ZKLocksService`: Curator's locks at `<namespace>/locks/<job>`.
pub(super) const OOZIE_LOCK: Recipe = Recipe {
    names: &["oozie.ZKLocksService", "curator.InterProcessMutex"],
    structure: Structure::mutex(MemberKind::CuratorLock),
    layout: "`locks/<job>/_c_<uuid>-lock-<seq>` ephemeral below `oozie`: the lowest number holds.",
    protection: Some(
        "It is an Oozie lock on a job: without it two servers could process the job at once. Kill the job in Oozie instead.",
    ),
    release: curator::LOCK_RELEASE,
    matches: |directory| {
        directory.parent_name() == "locks"
            && directory.is_below("oozie")
            && directory.members(MemberKind::CuratorReadWrite).is_none()
    },
    ..Recipe::DEFAULT
};

pub(super) const OOZIE_READ_WRITE_LOCK: Recipe = Recipe {
    names: &["oozie.ZKLocksService", "curator.InterProcessReadWriteLock"],
    structure: curator::READ_WRITE_LOCK.structure,
    layout: "`locks/<job>/_c_<uuid>-__READ__<seq>` and `_c_<uuid>-__WRIT__<seq>` ephemeral below `oozie`, in one queue.",
    matches: |directory| directory.parent_name() == "locks" && directory.is_below("oozie"),
    ..OOZIE_LOCK
};

/// `ServiceLock` (`ZooLock`). A server watches its own znode, and its process halts if that is deleted.
pub(super) const ACCUMULO_LOCK: Recipe = Recipe {
    names: &["accumulo.ServiceLock"],
    structure: Structure::election(MemberKind::AccumuloLock),
    layout: "`zlock#<uuid>#<seq>` ephemeral: the lowest number is the active server.",
    protection: Some(
        "It is the lock of an Accumulo server, which halts at once if it loses the lock. Use `accumulo admin stop` instead.",
    ),
    ..Recipe::DEFAULT
};
