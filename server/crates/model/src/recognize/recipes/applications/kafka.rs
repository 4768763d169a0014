//! Apache Kafka with ZooKeeper, and in its [migration] to KRaft. The root is the chroot of
//! `zookeeper.connect`, often `/`.

use std::collections::BTreeMap;

use serde_json::Value;
use zooscope_protocol::fact::Guidance;

use super::{
    ApplicationRoot, Evidence, Fault, KnownApplication, Leadership, Mark, Symptom, SymptomKind,
    pattern,
};
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::{LEADER_ZNODE, Recipe, Structure};
use crate::saturating_u32;
use crate::tree::Znode;

mod migration;

/// The directories in which topic deletions and partition reassignments wait for the controller.
const QUEUES: &[&str] = &["admin/delete_topics", "brokers/topics"];

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Kafka",
    signatures: &[&[Mark::at("controller_epoch")], &[Mark::at("brokers/ids")]],
    children: &[
        "admin",
        "brokers",
        "cluster",
        "config",
        "consumers",
        "controller",
        "controller_epoch",
        "delegation_token",
        "feature",
        "isr_change_notification",
        "kafka-acl",
        "kafka-acl-*",
        "latest_producer_id_block",
        "log_dir_event_notification",
        "migration",
    ],
    shares_root: true,
    // These znodes contain SCRAM credentials, the passwords of keystores, and tokens.
    secrets: &[
        "config/users/*",
        "config/brokers/*",
        "delegation_token/tokens/*",
    ],
    fix: Guidance::Untried {
        known: "It belongs to Kafka. A change may make partitions unavailable.",
        untried: "changing it",
        check: "the cluster with `kafka-topics` or `kafka-configs`",
    },
    recipes: &[
        ("controller", &KAFKA_CONTROLLER),
        ("brokers/ids", &KAFKA_BROKERS),
    ],
    leaderships: &[Leadership {
        role: "controller",
        members: &["brokers/ids/*"],
        leader: &["controller"],
        queues: QUEUES,
        fix: Guidance::Untried {
            known: "",
            untried: "a fix",
            check: "controller.log on the brokers",
        },
        ..Leadership::DEFAULT
    }],
    registries: &["brokers/ids"],
    modes: migration::MODES,
    checks: &[
        pending_deletions,
        stalled_reassignments,
        offline_partitions,
        migration::silent_controller,
        migration::second_controller,
    ],
    faults: &[
        &PENDING_DELETIONS,
        &STALLED_REASSIGNMENTS,
        &OFFLINE_PARTITIONS,
        &migration::SILENT_CONTROLLER,
        &migration::SECOND_CONTROLLER,
    ],
    closes_sessions: true,
    ..KnownApplication::DEFAULT
};

/// Kafka with ZooKeeper (`KafkaController`). The broker that creates `/controller` is the
/// controller; the others watch it.
const KAFKA_CONTROLLER: Recipe = Recipe {
    names: &["kafka.Controller"],
    evidence: Evidence::Run,
    layout: "`controller` ephemeral beside `controller_epoch`, with the broker as JSON: its creator is the controller.",
    protection: Some(Guidance::Tried(
        "Its owner is the broker that acts as Kafka's controller. Unless Kafka is migrating to KRaft, the brokers elect a new controller \
         when that broker stops or this znode is deleted.",
    )),
    ..LEADER_ZNODE
};

/// The registry of Kafka's brokers. There is no recipe for the persistent
/// `/config/changes/config_change_<seq>`, because it is a log that every broker reads, not a queue.
const KAFKA_BROKERS: Recipe = Recipe {
    names: &["kafka.Brokers"],
    evidence: Evidence::Run,
    structure: Structure::group(MemberKind::Ephemeral),
    layout: "`brokers/ids/<id>` ephemeral, data JSON with host and port.",
    protection: Some(Guidance::Tried(
        "A Kafka broker keeps running if its znode is deleted. A controller that is a broker then treats it as dead, but under a KRaft \
         controller it keeps leading its partitions.",
    )),
    ..Recipe::DEFAULT
};

const PENDING_DELETIONS: Fault = Fault {
    name: "pending deletions of topics",
    evidence: Evidence::Run,
    fix: Guidance::Tried(
        "These topics cannot be deleted until every broker that hosts their replicas is up. Start those brokers.",
    ),
};

/// Reports the topics that wait for their deletion as a backlog. The controller deletes a topic
/// only when all brokers with its replicas are alive (Kafka 3.9.1), so a missing broker is recorded
/// as the cause.
fn pending_deletions(root: &ApplicationRoot<'_>, found: &mut Vec<Symptom>) {
    let Some((path, directory)) = root.find("admin/delete_topics").pop() else {
        return;
    };

    let topics = pattern::find(&path, directory, "*");
    let kind = SymptomKind::Backlog {
        unit: "topic",
        is_ordered: false,
    };
    let Some(backlog) = root.backlog(path, topics, kind, &PENDING_DELETIONS) else {
        return;
    };

    let oldest = root
        .find(&format!("brokers/topics/{}", backlog.evidence.name()))
        .pop();
    let missing = oldest.and_then(|(_, topic)| {
        let assignment = json(topic)?;
        let replicas = assignment["partitions"]
            .as_object()?
            .values()
            .flat_map(brokers);
        replicas.filter(|broker| is_missing(root, *broker)).min()
    });
    found.push(Symptom {
        process: missing.map(|broker| process(root, broker)),
        ..backlog
    });
}

const STALLED_REASSIGNMENTS: Fault = Fault {
    name: "reassignments that wait for a dead broker",
    evidence: Evidence::Run,
    fix: Guidance::Tried(
        "That broker is not registered, and a reassignment cannot finish without it. Start the broker. \
         `kafka-reassign-partitions --list` shows the partitions.",
    ),
};

/// Finds the reassignments that wait for a dead broker. A reassignment ends when all brokers of its
/// target are in sync. If they are all alive, it may take any time and is not reported (Kafka
/// 3.9.1).
fn stalled_reassignments(root: &ApplicationRoot<'_>, found: &mut Vec<Symptom>) {
    let Some((path, topics)) = root.find("brokers/topics").pop() else {
        return;
    };
    // The check is skipped if no broker is registered, because the cluster was then stopped. It is
    // also skipped during a migration, because a broker in KRaft mode has no znode.
    if pattern::is_absent(root.znode, "brokers/ids/*") || migration::has_begun(root.znode) {
        return;
    }

    // A reassignment is either requested in `admin/reassign_partitions`, or has started and shows
    // in its topic's znode. For each topic of both kinds, `waiting` gets the lowest id among the
    // missing target brokers.
    let request = root.find("admin/reassign_partitions").pop();
    let request = request
        .and_then(|(_, request)| json(request))
        .unwrap_or_default();
    let requested = request["partitions"].as_array().into_iter().flatten();
    let requested = requested.filter_map(|partition| {
        Some((
            partition["topic"].as_str()?,
            brokers(&partition["replicas"]).collect(),
        ))
    });
    let started = topics.children();
    let started = started.filter_map(|(name, topic)| Some((name, reassignment_targets(topic)?)));

    let mut waiting = BTreeMap::new();
    for (topic, targets) in requested.chain(started) {
        let missing = targets
            .into_iter()
            .filter(|broker| is_missing(root, *broker));
        waiting.extend(missing.min().map(|broker| (topic, broker)));
    }

    let work = waiting
        .keys()
        .filter_map(|name| Some((path.child(name).ok()?, topics.child(name)?)));
    let kind = SymptomKind::Backlog {
        unit: "topic reassignment",
        is_ordered: false,
    };
    let Some(backlog) = root.backlog(path.clone(), work.collect(), kind, &STALLED_REASSIGNMENTS)
    else {
        return;
    };

    let broker = waiting.get(backlog.evidence.name());
    let changed = root.last_change(&[
        "brokers/topics/*",
        "brokers/ids/*",
        "admin/reassign_partitions",
    ]);
    found.push(Symptom {
        unchanged_since: changed,
        name: broker.map(|broker| format!("broker {broker}")),
        process: broker.map(|broker| process(root, *broker)),
        ..backlog
    });
}

/// Returns the brokers to which the partitions of a topic are being moved. Until the move ends,
/// `partitions` lists both the old and the new brokers.
fn reassignment_targets(topic: &Znode) -> Option<Vec<i64>> {
    // This text occurs only if `adding_replicas` or `removing_replicas` is not empty.
    if !topic.data_contains("_replicas\":{\"") {
        return None;
    }
    let assignment = json(topic)?;

    let mut targets = Vec::new();
    for (partition, replicas) in assignment["partitions"].as_object()? {
        let removed = &assignment["removing_replicas"][partition];
        if removed.is_array() || assignment["adding_replicas"][partition].is_array() {
            let stays = |broker: &i64| !brokers(removed).any(|old| old == *broker);
            targets.extend(brokers(replicas).filter(stays));
        }
    }
    Some(targets)
}

fn is_missing(root: &ApplicationRoot<'_>, broker: i64) -> bool {
    pattern::is_absent(root.znode, &format!("brokers/ids/{broker}"))
}

/// Identifies a broker's process. The root is included because other clusters have brokers with the
/// same id.
fn process(root: &ApplicationRoot<'_>, broker: i64) -> String {
    format!("{} {broker}", root.path)
}

fn brokers(list: &Value) -> impl Iterator<Item = i64> {
    list.as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_i64)
}

/// Parses a znode's data as JSON. Returns `None` if it is invalid, or longer than the mirror keeps.
fn json(znode: &Znode) -> Option<Value> {
    serde_json::from_slice(znode.data()).ok()
}

const OFFLINE_PARTITIONS: Fault = Fault {
    name: "offline partitions",
    evidence: Evidence::Run,
    fix: Guidance::Tried(
        "Clients cannot read from or write to them. Start the brokers listed by `kafka-topics --describe \
         --unavailable-partitions`.",
    ),
};

/// Finds the partitions that have no leader. The controller writes the leader -1 into a partition's
/// state when none of its in-sync replicas is alive (Kafka 3.9.1).
fn offline_partitions(root: &ApplicationRoot<'_>, found: &mut Vec<Symptom>) {
    // A cluster that was stopped has no partition leaders either. So nothing is reported if no
    // broker is registered, unless a KRaft controller is active.
    let Some((path, topics)) = root.find("brokers/topics").pop() else {
        return;
    };
    if root.leaves_out(&["brokers/ids/*", "admin/delete_topics/*"]) {
        return;
    }
    if pattern::is_absent(root.znode, "brokers/ids/*") && !migration::is_active(root.znode, root.at)
    {
        return;
    }

    let partitions = topics.children().flat_map(|(topic, znode)| {
        let partitions = znode
            .child("partitions")
            .into_iter()
            .flat_map(|list| list.children());
        partitions.map(move |(number, partition)| (topic, number, partition))
    });

    // The partitions of a deleted topic have no leader on purpose.
    let deleted = root.find("admin/delete_topics").pop();
    let is_deleted = |topic| {
        deleted
            .as_ref()
            .is_some_and(|(_, list)| list.child(topic).is_some())
    };
    let mut offline = partitions.filter(|(topic, _, partition)| {
        let state = partition.child("state");
        state.is_some_and(has_no_leader) && !is_deleted(topic)
    });

    let Some((topic, number, _)) = offline.next() else {
        return;
    };
    let Ok(first) = [topic, "partitions", number]
        .iter()
        .try_fold(path.clone(), |path, name| path.child(name))
    else {
        return;
    };

    let kind = SymptomKind::PartWithoutLeader { unit: "partition" };
    let state = format!("brokers/topics/{topic}/partitions/{number}/state");
    found.push(Symptom {
        unchanged_since: root.last_change(&[&state, "brokers/ids/*"]),
        count: saturating_u32(offline.count() + 1),
        name: Some(format!("{topic}-{number}")),
        // Deletions and reassignments wait for the same dead brokers.
        stalled: root.paths(QUEUES),
        ..root.symptom(path, first, kind, &OFFLINE_PARTITIONS)
    });
}

/// Whether a partition's state has the leader -1. Kafka writes no space after the colon, but a tool
/// that has edited the state may.
fn has_no_leader(state: &Znode) -> bool {
    state.data_contains("\"leader\":-1") || state.data_contains("\"leader\": -1")
}
