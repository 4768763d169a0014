//! Apache HBase. The root is `zookeeper.znode.parent`.

use std::collections::BTreeSet;

use zooscope_protocol::ZnodePath;
use zooscope_protocol::fact::Guidance;

use super::{
    ApplicationRoot, Evidence, Fault, KnownApplication, Leadership, Mark, Symptom, SymptomKind,
    pattern,
};
use crate::recognize::members::{MemberKind, displayable};
use crate::recognize::recipes::{LEADER_ZNODE, REGISTRY, Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "HBase",
    signatures: &[
        &[Mark::at("hbaseid")],
        &[Mark::at("table-lock/*/read-*")],
        &[Mark::at("table-lock/*/write-*")],
    ],
    children: &[
        "backup-masters",
        "balancer",
        "draining",
        "flush-table-proc",
        "hbaseid",
        "master",
        "master-maintenance",
        "meta-region-server",
        "meta-region-server*",
        "namespace",
        "online-snapshot",
        "replication",
        "rs",
        "running",
        "splitWAL",
        "table",
        "table-lock",
    ],
    secrets: &["tokenauth/keys/*"],
    fix: Guidance::Untried {
        known: "It belongs to HBase. A change may lose regions, or edits that are not replicated yet.",
        untried: "changing it",
        check: "the cluster with `status` in the HBase shell",
    },
    recipes: &[
        ("table-lock/*", &HBASE_TABLE_LOCK),
        ("master", &HBASE_MASTER),
        ("rs", &HBASE_REGION_SERVERS),
        ("backup-masters", &HBASE_BACKUP_MASTERS),
    ],
    leaderships: &[Leadership {
        role: "active master",
        evidence: Evidence::Run,
        members: &["backup-masters/*", "rs/*"],
        leader: &["master"],
        fix: Guidance::Tried(
            "Clients cannot reach a master. Start a master, or check a backup master's log.",
        ),
        ..Leadership::DEFAULT
    }],
    registries: &["rs"],
    checks: &[replication_backlogs],
    faults: &[&REPLICATION_BACKLOG],
    closes_sessions: true,
    ..KnownApplication::DEFAULT
};

/// The `TableLockManager` of HBase 1.x. It releases a lock with the znode's version, so any write
/// to the znode makes the release fail.
const HBASE_TABLE_LOCK: Recipe = Recipe {
    names: &["hbase.TableLockManager"],
    structure: Structure::read_write(MemberKind::SharedLock),
    layout: "`table-lock/<table>/read-<seq>` and `write-<seq>` ephemeral, in one queue.",
    protection: Some(Guidance::Untried {
        known: "It is a lock of HBase 1 on a table.",
        untried: "deleting it",
        check: "the master's procedures in its web UI",
    }),
    ..Recipe::DEFAULT
};

/// HBase's `ActiveMasterManager`. Masters on standby are in `backup-masters`. Observed with 2.6.4
/// on a local file system: 78 s after this znode was deleted, both masters ran their procedure
/// workers.
const HBASE_MASTER: Recipe = Recipe {
    names: &["hbase.ActiveMasterManager"],
    evidence: Evidence::Run,
    layout: "`master` ephemeral beside `hbaseid`: its creator is active.",
    protection: Some(Guidance::Untried {
        known: "Its owner is the active master of HBase. On a local file system, it keeps working if this znode is deleted, while a \
                backup master takes over, too. A backup takes over cleanly when the master's process ends.",
        untried: "either on HDFS",
        check: "the masters with `status` in the HBase shell",
    }),
    ..LEADER_ZNODE
};

const HBASE_REGION_SERVERS: Recipe = Recipe {
    names: &["hbase.RegionServers"],
    evidence: Evidence::Run,
    structure: Structure::group(MemberKind::Ephemeral),
    layout: "`rs/<host>,<port>,<start>` ephemeral, beside `hbaseid`.",
    protection: Some(Guidance::Untried {
        known: "It registers a region server of HBase.",
        untried: "deleting it",
        check: "the server with `status` in the HBase shell",
    }),
    ..Recipe::DEFAULT
};

const HBASE_BACKUP_MASTERS: Recipe = Recipe {
    names: &["hbase.BackupMasters"],
    evidence: Evidence::Run,
    layout: "`backup-masters/<host>,<port>,<start>` ephemeral, beside `hbaseid`.",
    ..REGISTRY
};

const REPLICATION_BACKLOG: Fault = Fault {
    name: "replication backlog",
    evidence: Evidence::Run,
    fix: Guidance::Untried {
        known: "That replication peer has not received these logs. A disabled peer has this effect.",
        untried: "resuming the replication",
        check: "the peer with `list_peers` and `status 'replication'` in the HBase shell",
    },
};

/// Finds the backlogs of replication. A region server lists the logs that it has not yet shipped to
/// a peer, and the log that it is writing is always among them.
fn replication_backlogs(root: &ApplicationRoot<'_>, found: &mut Vec<Symptom>) {
    let mut waiting = Vec::new();
    for (path, queue) in root.find("replication/rs/*/*") {
        // The name of a log consists of its group and a time, so the logs of a group are adjacent
        // and the oldest comes first. The last log of each group is still being written, so only
        // the logs before it are waiting.
        let mut logs = pattern::find(&path, queue, "*").into_iter().peekable();
        let group = |log: &ZnodePath| {
            log.name()
                .rsplit_once('.')
                .map(|(group, _)| group.to_owned())
        };

        while let Some(log) = logs.next() {
            if logs
                .peek()
                .is_some_and(|(next, _)| group(next) == group(&log.0))
            {
                waiting.push(log);
            }
        }
    }

    // The path of a log is `replication/rs/<server>/<peer>/<log>`.
    let peers = waiting
        .iter()
        .filter_map(|(log, _)| log.segments().rev().nth(1));
    let peers: BTreeSet<&str> = peers.collect();
    let name = displayable(&Vec::from_iter(peers).join(", "));

    let directory = root.paths(&["replication/rs"]).pop();
    let backlog = directory.and_then(|directory| {
        root.backlog(
            directory,
            waiting,
            SymptomKind::Backlog {
                unit: "log",
                is_ordered: true,
            },
            &REPLICATION_BACKLOG,
        )
    });
    found.extend(backlog.map(|backlog| Symptom { name, ..backlog }));
}
