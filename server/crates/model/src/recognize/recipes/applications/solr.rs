//! SolrCloud. The root is the chroot of `zkHost`. The first candidate of an election leads only
//! after it has created `leader`.

use zooscope_protocol::QueueKind;
use zooscope_protocol::fact::Guidance;

use super::{
    ApplicationRoot, Evidence, Fault, KnownApplication, Leadership, Mark, Publication, Symptom,
    SymptomKind, pattern,
};
use crate::recognize::members::{Directory, MemberKind};
use crate::recognize::recipes::{QueueLayout, REGISTRY, Recipe, Structure};
use crate::saturating_u32;
use crate::tree::Znode;

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Solr",
    signatures: &[
        &[Mark::at("live_nodes"), Mark::at("collections")],
        &[Mark::at("overseer_elect")],
        // These two znodes are uploaded before the first node starts.
        &[Mark::at("security.json"), Mark::at("configs")],
        &[Mark::at("collections/*/leader_elect")],
        &[Mark::at("overseer/collection-queue-work")],
        &[Mark::at("overseer/queue/qn-*")],
    ],
    children: &[
        "aliases.json",
        "autoscaling",
        "autoscaling.json",
        "clusterprops.json",
        "clusterstate.json",
        "collections",
        "configs",
        "distributedapi",
        "live_nodes",
        "node_roles",
        "overseer",
        "overseer_elect",
        "security.json",
    ],
    secrets: &["security.json"],
    fix: Guidance::Untried {
        known: "It belongs to Solr, which keeps its collections and their configuration here.",
        untried: "changing it",
        check: "the cluster with the Collections API's CLUSTERSTATUS",
    },
    recipes: &[
        ("overseer_elect/election", &SOLR_ELECTION),
        ("collections/*/leader_elect/*/election", &SOLR_ELECTION),
        ("overseer/*", &SOLR_TASK_QUEUE),
        ("overseer/*", &SOLR_STATE_QUEUE),
        ("live_nodes", &LIVE_NODES),
        ("node_roles/*/*", &NODE_ROLES),
        ("distributedapi/*/*/Locks", &SOLR_LOCK),
        ("distributedapi/*/*/*/Locks", &SOLR_LOCK),
    ],
    leaderships: &[
        Leadership {
            role: "overseer",
            evidence: Evidence::Run,
            members: &["*"],
            leader: &["overseer_elect/leader"],
            queues: &["overseer"],
            fix: Guidance::Tried(
                "Collection changes are not being processed. Restart the first candidate's node.",
            ),
            groups: "overseer_elect/election",
            ..Leadership::DEFAULT
        },
        Leadership {
            role: "shard leader",
            members: &["*"],
            leader: &["collections/$1/leaders/$2/leader"],
            fix: Guidance::Untried {
                known: "",
                untried: "a fix",
                check: "CLUSTERSTATUS and the log on the first candidate's node",
            },
            groups: "collections/*/leader_elect/*/election",
            // This is the default of Solr's `leaderVoteWait`.
            grace_seconds: 180,
            ..Leadership::DEFAULT
        },
    ],
    // A published leader that is not the first candidate was observed with 9.10.1, after the
    // leader's candidate znode was deleted.
    publications: &[
        Publication {
            role: "overseer",
            evidence: Evidence::Run,
            election: "overseer_elect/election",
            published: "overseer_elect/leader",
            fix: Guidance::Untried {
                known: "The old overseer is still working, and the first candidate cannot take over.",
                untried: "a fix",
                check: "OVERSEERSTATUS and the log on the old overseer's node",
            },
        },
        Publication {
            role: "shard leader",
            evidence: Evidence::Run,
            election: "collections/*/leader_elect/*/election",
            published: "collections/$1/leaders/$2/leader",
            fix: Guidance::Tried(
                "The shard may reject updates. Restart the old leader's node. Restarting the first candidate does not help.",
            ),
        },
    ],
    registries: &["live_nodes"],
    checks: &[shards_without_candidates],
    faults: &[&SHARDS_WITHOUT_REPLICAS],
    closes_sessions: true,
    ..KnownApplication::DEFAULT
};

/// Solr's elections of the overseer and of each shard (`LeaderElector`): `/overseer_elect/election`
/// and `/collections/<collection>/leader_elect/<shard>/election`. Each candidate watches its
/// predecessor. A candidate that joins at the head gets the number of the second, so two can be
/// equal: those are sorted by name.
const SOLR_ELECTION: Recipe = Recipe {
    names: &["solr.LeaderElector"],
    evidence: Evidence::Run,
    structure: Structure::election(MemberKind::SolrCandidate),
    layout: "`election/<session>-<node>-n_<seq>` ephemeral: the lowest number leads.",
    protection: Some(Guidance::Tried(
        "It elects a leader in Solr. If the leader's candidate is deleted, the next one cannot take over, and a shard may reject \
         updates. Restart the leader's node instead.",
    )),
    ..Recipe::DEFAULT
};

/// Requests to Solr's overseer (`OverseerTaskQueue`). The answer has the number of the request.
const SOLR_TASK_QUEUE: Recipe = Recipe {
    names: &["solr.OverseerTaskQueue"],
    evidence: Evidence::Run,
    structure: Structure::Queue(
        QueueKind::Fifo,
        QueueLayout::Children(MemberKind::SimpleItem),
    ),
    layout: "`collection-queue-work/qn-<seq>` persistent, and `qnr-<same number>` ephemeral where its sender waits for the answer.",
    protection: Some(Guidance::Untried {
        known: "It is a queue of Solr's overseer.",
        untried: "moving or deleting a request",
        check: "the overseer with the Collections API's OVERSEERSTATUS",
    }),
    matches: is_task_queue,
    ..Recipe::DEFAULT
};

/// Changes of state for Solr's overseer (`ZkDistributedQueue`).
const SOLR_STATE_QUEUE: Recipe = Recipe {
    names: &["solr.OverseerQueue"],
    layout: "`qn-<seq>` persistent, below `overseer`.",
    matches: |directory| !is_task_queue(directory),
    ..SOLR_TASK_QUEUE
};

fn is_task_queue(directory: &Directory<'_>) -> bool {
    directory.members(MemberKind::SolrResponse).is_some()
        || directory.path.name() == "collection-queue-work"
}

const LIVE_NODES: Recipe = Recipe {
    names: &["solr.LiveNodes"],
    evidence: Evidence::Run,
    layout: "`live_nodes/<host>:<port>_solr` ephemeral.",
    ..REGISTRY
};

const NODE_ROLES: Recipe = Recipe {
    names: &["solr.NodeRoles"],
    evidence: Evidence::Run,
    layout: "`node_roles/<role>/<mode>/<node>` ephemeral.",
    ..REGISTRY
};

/// The lock that each command takes on its collection or shard if Solr runs without the overseer
/// (9.10.1).
const SOLR_LOCK: Recipe = Recipe {
    names: &["solr.ZkDistributedLock"],
    evidence: Evidence::Run,
    structure: Structure::read_write(MemberKind::SolrLock),
    layout: "`distributedapi/collectionlocks/<collection>/Locks/R_<seq>` and `W_<seq>` ephemeral, in one queue.",
    ..Recipe::DEFAULT
};

const SHARDS_WITHOUT_REPLICAS: Fault = Fault {
    name: "shards without a live replica",
    evidence: Evidence::Run,
    fix: Guidance::Tried(
        "None of their replicas is registered in ZooKeeper. Start the nodes that CLUSTERSTATUS lists for them.",
    ),
};

/// Finds the shards that have neither a leader nor a candidate. All replicas of such a shard are
/// down, because a replica stands for election while its node is alive (Solr 9.10.1).
fn shards_without_candidates(root: &ApplicationRoot<'_>, found: &mut Vec<Symptom>) {
    if pattern::is_absent(root.znode, "live_nodes/*") || root.leaves_out(&["live_nodes/*"]) {
        return;
    }

    let mut shards = Vec::new();
    for (path, collection) in root.find("collections/*") {
        for (shard_path, shard) in pattern::find(&path, collection, "leader_elect/*") {
            let name = shard_path.name();
            let has_no_leader = shard.child("election").is_some()
                && pattern::is_absent(shard, "election/*")
                && pattern::is_absent(collection, &format!("leaders/{name}/leader"));

            if has_no_leader && may_exist(collection, name) {
                shards.push((format!("{}/{name}", path.name()), shard_path));
            }
        }
    }

    let count = saturating_u32(shards.len());
    let Some(((name, first), (collections, _))) = shards
        .into_iter()
        .next()
        .zip(root.find("collections").pop())
    else {
        return;
    };

    let kind = SymptomKind::PartWithoutLeader { unit: "shard" };
    // `name` is `<collection>/<shard>`, so replacing its slash gives the paths of the shard's
    // election and leader.
    let election = format!(
        "collections/{}/election/*",
        name.replace('/', "/leader_elect/")
    );
    let leader = format!("collections/{}/leader", name.replace('/', "/leaders/"));
    found.push(Symptom {
        unchanged_since: root.last_change(&[&election, &leader, "live_nodes/*"]),
        count,
        name: Some(name),
        ..root.symptom(collections, first, kind, &SHARDS_WITHOUT_REPLICAS)
    });
}

/// Whether a shard may still exist. It is known not to only if the collection's state is mirrored
/// completely and lacks the shard.
fn may_exist(collection: &Znode, shard: &str) -> bool {
    collection.child("state.json").is_some_and(|state| {
        let is_complete = usize::try_from(state.stat().data_length) == Ok(state.data().len());
        let is_json = state.data().starts_with(b"{");
        !(is_complete && is_json) || state.data_contains(&format!("\"{shard}\":"))
    })
}
