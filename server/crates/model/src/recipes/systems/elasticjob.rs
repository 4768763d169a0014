//! Apache ShardingSphere ElasticJob. Each job is a root. Its `LeaderLatch` is held only during an election.

use super::{Evidence, Leadership, Mark, System, SystemRoot};
use crate::members::MemberKind;
use crate::recipes::{LEADER_ZNODE, Recipe, Structure};

pub(super) const SYSTEM: System = System {
    name: "ElasticJob",
    evidence: Evidence::Read,
    signatures: &[
        &[
            Mark::at("sharding"),
            Mark::at("instances"),
            Mark::at("servers"),
            Mark::at("config"),
        ],
        &[
            Mark::at("leader/election"),
            Mark::at("instances"),
            Mark::at("servers"),
        ],
    ],
    children: &["config", "instances", "leader", "servers", "sharding"],
    cure: "It belongs to a job of ElasticJob: a change here can run a shard twice or not at all. Use ElasticJob's console or its \
           operation API.",
    recipes: &[
        ("leader/election/instance", &LEADER),
        ("instances", &INSTANCES),
    ],
    leaderships: &[Leadership {
        role: "leader",
        members: &["instances/*"],
        leader: &["leader/election/instance"],
        cure: "The job does not run, because its shards are not assigned. Restart one instance, which starts an election.",
        is_suspended: is_disabled,
        ..Leadership::DEFAULT
    }],
    registries: &["instances"],
    ..System::DEFAULT
};

const LEADER: Recipe = Recipe {
    names: &["elasticjob.LeaderService"],
    layout: "`leader/election/instance` ephemeral, with the instance as data: its creator assigns the shards.",
    ..LEADER_ZNODE
};

const INSTANCES: Recipe = Recipe {
    names: &["elasticjob.Instances"],
    structure: Structure::group(MemberKind::Ephemeral),
    layout: "`instances/<address>@-@<process>` ephemeral, beside `servers` and `sharding`.",
    ..Recipe::DEFAULT
};

/// An instance on a disabled server does not stand for election.
fn is_disabled(job: &SystemRoot<'_>) -> bool {
    let servers = job.find("servers/*");
    !servers.is_empty()
        && servers
            .iter()
            .all(|(_, server)| server.data() == b"DISABLED")
}
