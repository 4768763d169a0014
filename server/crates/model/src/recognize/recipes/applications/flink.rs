//! Apache Flink with high availability. The root is the directory of one cluster.

use zooscope_protocol::fact::Guidance;

use super::{Evidence, KnownApplication, Leadership, Mark, Publication};
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::{Recipe, Structure};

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
    fix: Guidance::Untried {
        known: "It belongs to Flink, which keeps its jobs and checkpoints here for recovery.",
        untried: "changing it",
        check: "the jobs with `flink list` or in Flink's web UI",
    },
    recipes: &[
        ("leader/latch", &FLINK_LEADER),
        ("leader/*/latch", &OLD_FLINK_LEADER),
        ("leaderlatch/*", &OLD_FLINK_LEADER),
        ("leaderlatch/*/*", &OLD_FLINK_LEADER),
    ],
    leaderships: &[Leadership {
        role: "JobManager",
        members: &["leader/latch/*", "leader/*/latch/*"],
        leader: &["leader/*/connection_info"],
        fix: Guidance::Untried {
            known: "The first candidate has not published its address.",
            untried: "a fix",
            check: "that JobManager's log",
        },
        ..Leadership::DEFAULT
    }],
    publications: &[
        PUBLISHED_ADDRESS,
        Publication {
            election: "leader/*/latch",
            published: "leader/$1/connection_info",
            evidence: Evidence::Read,
            fix: Guidance::Untried {
                known: "Two JobManagers may be leading at the same time.",
                untried: "a fix with this older layout of Flink",
                check: "the JobManagers' logs",
            },
            ..PUBLISHED_ADDRESS
        },
    ],
    ..KnownApplication::DEFAULT
};

/// The znodes in which Flink's leader publishes its address.
///
/// Observed with 2.3.0: after the leader's latch znode was deleted, both JobManagers led and kept
/// replacing each other's address. When only the old leader was stopped, the job's address
/// disappeared with it, and no checkpoint completed in four minutes.
const PUBLISHED_ADDRESS: Publication = Publication {
    role: "JobManager",
    evidence: Evidence::Run,
    election: "leader/latch",
    published: "leader/*/connection_info",
    fix: Guidance::Tried(
        "Two JobManagers may be leading at the same time. Restart all JobManagers and TaskManagers: restarting only the old \
         leader can leave a job without a leader.",
    ),
};

/// `ZooKeeperLeaderElectionDriver`, 1.5 to 1.17: a Curator `LeaderLatch` at
/// `<root>/<cluster>/…/latch` or, before 1.15, below `leaderlatch`. The leader writes its address
/// into `connection_info`.
const FLINK_LEADER: Recipe = Recipe {
    names: &["flink.LeaderElection", "curator.LeaderLatch"],
    evidence: Evidence::Run,
    structure: Structure::election(MemberKind::CuratorLatch),
    layout: "`_c_<uuid>-latch-<seq>` ephemeral in Flink's `latch` or below `leaderlatch`: the lowest number leads.",
    protection: Some(Guidance::Tried(
        "It elects a leader in Flink, which would not notice that its znode is deleted: there would be two leaders. Restart the \
         leading process instead.",
    )),
    ..Recipe::DEFAULT
};

/// Before 1.15, each component had its own election.
const OLD_FLINK_LEADER: Recipe = Recipe {
    evidence: Evidence::Read,
    protection: Some(Guidance::Untried {
        known: "It elects a leader in Flink with Curator's LeaderLatch, so deleting it may leave two leaders.",
        untried: "that with this older layout of Flink",
        check: "the JobManagers' logs",
    }),
    ..FLINK_LEADER
};
