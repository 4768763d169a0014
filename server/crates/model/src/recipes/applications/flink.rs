//! Apache Flink with high availability. The root is the directory of one cluster.

use super::{KnownApplication, Leadership, Mark, Publication};
use crate::members::MemberKind;
use crate::recipes::{Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Flink",
    signatures: &[
        &[
            Mark::at("leader/latch"),
            Mark::at("leader/resource_manager"),
        ],
        &[Mark::at("leader/latch"), Mark::at("leader/dispatcher")],
        &[Mark::at("jobgraphs"), Mark::at("leader")],
        &[Mark::at("execution-plans"), Mark::at("leader")],
        &[Mark::at("leader/resource_manager/latch")],
        &[Mark::at("leaderlatch"), Mark::at("leader")],
    ],
    children: &[
        "applications",
        "checkpoint-counter",
        "checkpoints",
        "execution-plans",
        "jobgraphs",
        "jobs",
        "leader",
        "leaderlatch",
        "running_job_registry",
    ],
    fix: "It belongs to Flink, which recovers its jobs and checkpoints from here. Cancel the job or stop the cluster with Flink's \
           own tools.",
    recipes: &[
        ("leader/latch", &FLINK_LEADER),
        ("leader/*/latch", &FLINK_LEADER),
        ("leaderlatch/*", &FLINK_LEADER),
        ("leaderlatch/*/*", &FLINK_LEADER),
    ],
    leaderships: &[Leadership {
        role: "JobManager",
        members: &["leader/latch/*", "leader/*/latch/*"],
        leader: &["leader/*/connection_info"],
        fix: "The first candidate has not published its address, so TaskManagers cannot find it. Check its log, and restart it.",
        ..Leadership::DEFAULT
    }],
    publications: &[
        PUBLISHED_ADDRESS,
        Publication {
            election: "leader/*/latch",
            published: "leader/$1/connection_info",
            ..PUBLISHED_ADDRESS
        },
    ],
    ..KnownApplication::DEFAULT
};

/// Observed with 2.3.0: after the leader's latch znode was deleted, both JobManagers led and kept replacing each other's address.
/// When only the old leader was stopped, it took the job's address with it, and no checkpoint completed in four minutes.
const PUBLISHED_ADDRESS: Publication = Publication {
    role: "JobManager",
    election: "leader/latch",
    published: "leader/*/connection_info",
    fix: "Two JobManagers may be leading at the same time. Restart all JobManagers and TaskManagers: restarting only the old leader \
          can leave a job without a leader.",
};

/// `ZooKeeperLeaderElectionDriver`, 1.5 to 1.17: a Curator `LeaderLatch` at `<root>/<cluster>/…/latch` or, before 1.15, below `leaderlatch`. The
/// leader writes its address into `connection_info`.
const FLINK_LEADER: Recipe = Recipe {
    names: &["flink.LeaderElection", "curator.LeaderLatch"],
    structure: Structure::election(MemberKind::CuratorLatch),
    layout: "`_c_<uuid>-latch-<seq>` ephemeral in Flink's `latch` or below `leaderlatch`: the lowest number leads.",
    protection: Some(
        "It elects a leader in Flink, which would not notice that its znode is deleted: there would be two leaders. Restart the leading process \
         instead.",
    ),
    ..Recipe::DEFAULT
};
