//! Apache ShardingSphere ElasticJob. Each job is a root. Its `LeaderLatch` is held only during an
//! election.

use zooscope_protocol::fact::Guidance;

use super::{
    ApplicationRoot, Evidence, Extent, Fault, KnownApplication, Leadership, Mark, Symptom,
    SymptomKind, pattern,
};
use crate::recognize::members::{MemberKind, displayable};
use crate::recognize::recipes::{LEADER_ZNODE, Recipe, Structure};
use crate::tree::Znode;

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "ElasticJob",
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
    extent: Extent::Siblings,
    fix: Guidance::Untried {
        known: "It belongs to an ElasticJob job, which assigns its shards here. A change may make a shard run twice or not at \
                all.",
        untried: "changing it",
        check: "the job in the ElasticJob console",
    },
    recipes: &[
        ("leader/election/instance", &LEADER),
        ("instances", &INSTANCES),
    ],
    leaderships: &[Leadership {
        role: "leader",
        members: &["instances/*"],
        leader: &["leader/election/instance"],
        fix: Guidance::Untried {
            known: "",
            untried: "a fix",
            check: "the instances' logs",
        },
        is_suspended: is_disabled,
        switches: &["servers/*"],
        ..Leadership::DEFAULT
    }],
    registries: &["instances"],
    checks: &[stopped_shards],
    faults: &[&BLOCKING_SHARD, &ORPHANED_SHARD],
    ..KnownApplication::DEFAULT
};

const LEADER: Recipe = Recipe {
    names: &["elasticjob.LeaderService"],
    evidence: Evidence::Run,
    layout: "`leader/election/instance` ephemeral, with the instance as data: its creator assigns the shards.",
    ..LEADER_ZNODE
};

const INSTANCES: Recipe = Recipe {
    names: &["elasticjob.Instances"],
    evidence: Evidence::Run,
    structure: Structure::group(MemberKind::Ephemeral),
    layout: "`instances/<address>@-@<process>` ephemeral, beside `servers` and `sharding`.",
    ..Recipe::DEFAULT
};

/// Whether all servers of a job are disabled. The job then has no leader on purpose, because an
/// instance on a disabled server does not stand for election.
fn is_disabled(job: &ApplicationRoot<'_>) -> bool {
    let servers = job.find("servers/*");
    !servers.is_empty()
        && servers
            .iter()
            .all(|(_, server)| server.data() == b"DISABLED")
}

const BLOCKING_SHARD: Fault = Fault {
    name: "shard that blocks its job",
    evidence: Evidence::Run,
    fix: Guidance::Tried(
        "Until that shard finishes, no instance will start a new run. Stop that process if it is hung.",
    ),
};

const ORPHANED_SHARD: Fault = Fault {
    name: "shard of a dead instance",
    evidence: Evidence::Run,
    fix: Guidance::Tried(
        "The shard is not running. Start another instance to make the leader reassign the shards.",
    ),
};

/// Finds the shards of a job that have stopped running. ElasticJob creates the znode `necessary`
/// when the shards must be reassigned. While it exists, the next run waits until no shard is
/// running, and then reassigns them. Without it, a shard stays with its instance even if that
/// instance is gone. Both were observed with 3.0.4.
fn stopped_shards(job: &ApplicationRoot<'_>, found: &mut Vec<Symptom>) {
    let Some(instances) = job
        .znode
        .child("instances")
        .filter(|list| list.child_count() > 0)
    else {
        return;
    };
    if job.leaves_out(&["leader/sharding/necessary"]) {
        return;
    }

    let needs_assignment = !pattern::is_absent(job.znode, "leader/sharding/necessary");

    let symptom = job
        .find("sharding/*")
        .into_iter()
        .find_map(|(path, shard)| {
            let instance = str::from_utf8(shard.child("instance")?.data()).ok()?;
            let is_alive = instances.child(instance).is_some();
            let member = displayable(instance)?;

            let (kind, fault) = if needs_assignment && shard.child("running").is_some() && is_alive
            {
                let period_seconds = longest_pause(job.znode.child("config")?)?;
                (
                    SymptomKind::JobBlocked {
                        member,
                        period_seconds,
                    },
                    &BLOCKING_SHARD,
                )
            } else if !needs_assignment && !is_alive && shard.child("disabled").is_none() {
                (SymptomKind::DeadMemberHasWork { member }, &ORPHANED_SHARD)
            } else {
                return None;
            };

            let state = format!("sharding/{}/*", path.name());
            Some(Symptom {
                unchanged_since: job.last_change(&[
                    &state,
                    "instances/*",
                    "leader/sharding/necessary",
                ]),
                process: Some(instance.to_owned()),
                ..job.symptom(job.path.clone(), path, kind, fault)
            })
        });
    found.extend(symptom);
}

/// An upper bound for the seconds between two runs, from the Quartz expression in `cron`. `None`
/// for a job without one.
fn longest_pause(config: &Znode) -> Option<u64> {
    const DAY: u64 = 86_400;

    let mut lines = str::from_utf8(config.data()).ok()?.lines();
    let cron = lines.find_map(|line| line.strip_prefix("cron: "))?;
    let fields: Vec<&str> = cron.trim_matches(['\'', '"']).split_whitespace().collect();
    // The first field has the seconds. The coarsest field that is restricted decides the bound: a
    // job with a fixed minute runs at least hourly, and one with a fixed hour at least daily.
    let [_, minute, hour, days @ ..] = fields.as_slice() else {
        return None;
    };

    let is_any = |field: &&str| matches!(*field, "*" | "?");
    Some(match (is_any(minute), is_any(hour)) {
        _ if !days.iter().all(is_any) => 31 * DAY,
        (true, true) => 60,
        (false, true) => 3_600,
        (_, false) => DAY,
    })
}
