//! The masters of Apache Spark's standalone mode. The root is `spark.deploy.zookeeper.dir`.

use super::{Evidence, KnownApplication, Mark};
use crate::members::MemberKind;
use crate::recipes::{Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Spark",
    version: "4.3",
    evidence: Evidence::Run,
    signatures: &[&[Mark::at("master_status"), Mark::at("leader_election")]],
    children: &["leader_election", "master_status"],
    fix: "It belongs to the masters of Spark, which recover their workers and applications from it. Stop the application, the \
           worker or the master instead.",
    recipes: &[("leader_election", &SPARK_LEADER)],
    ..KnownApplication::DEFAULT
};

/// The masters of Spark's standalone mode: a Curator `LeaderLatch`.
const SPARK_LEADER: Recipe = Recipe {
    names: &["spark.LeaderElection", "curator.LeaderLatch"],
    structure: Structure::election(MemberKind::CuratorLatch),
    layout: "`leader_election/_c_<uuid>-latch-<seq>` ephemeral, beside `master_status`: the lowest number leads.",
    protection: Some(
        "It elects the leading master of Spark, which would not notice that its znode is deleted: there would be two leaders. Restart the leading \
         master instead.",
    ),
    ..Recipe::DEFAULT
};
