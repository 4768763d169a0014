//! The masters of Apache Spark's standalone mode. The root is `spark.deploy.zookeeper.dir`.

use zooscope_protocol::fact::Guidance;

use super::{Evidence, KnownApplication, Mark};
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::{Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Spark",
    version: "4.3",
    signatures: &[&[Mark::at("master_status"), Mark::at("leader_election")]],
    children: &["leader_election", "master_status"],
    fix: Guidance::Untried {
        known: "It belongs to the masters of Spark, which keep their workers and applications here for recovery.",
        untried: "changing it",
        check: "the master's web UI",
    },
    recipes: &[("leader_election", &SPARK_LEADER)],
    ..KnownApplication::DEFAULT
};

/// The masters of Spark's standalone mode: a Curator `LeaderLatch`.
const SPARK_LEADER: Recipe = Recipe {
    names: &["spark.LeaderElection", "curator.LeaderLatch"],
    evidence: Evidence::Run,
    structure: Structure::election(MemberKind::CuratorLatch),
    layout: "`leader_election/_c_<uuid>-latch-<seq>` ephemeral, beside `master_status`: the lowest number leads.",
    protection: Some(Guidance::Tried(
        "It elects the leading master of Spark, which would not notice that its znode is deleted: there would be two leaders. \
         Restart the leading master instead.",
    )),
    ..Recipe::DEFAULT
};
