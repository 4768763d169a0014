//! Apache Kafka before KRaft. The root is the chroot of `zookeeper.connect`, often `/`.

use zooscope_protocol::fact::Guidance;

use super::{
    ApplicationRoot, Evidence, Fault, KnownApplication, Leadership, Mark, Symptom, SymptomKind,
    pattern,
};
use crate::members::MemberKind;
use crate::recipes::{LEADER_ZNODE, Recipe, Structure};
use crate::saturating_u32;
use crate::tree::Znode;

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
    // SCRAM credentials, the passwords of keystores, and tokens.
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
        queues: &["admin/delete_topics"],
        fix: Guidance::Untried {
            known: "",
            untried: "a fix",
            check: "controller.log on the brokers",
        },
        ..Leadership::DEFAULT
    }],
    registries: &["brokers/ids"],
    checks: &[pending_deletions, offline_partitions],
    faults: &[&PENDING_DELETIONS, &OFFLINE_PARTITIONS],
    ..KnownApplication::DEFAULT
};

/// Kafka with ZooKeeper (`KafkaController`). The broker that creates `/controller` is the controller; the others watch it.
const KAFKA_CONTROLLER: Recipe = Recipe {
    names: &["kafka.Controller"],
    evidence: Evidence::Run,
    layout: "`controller` ephemeral beside `controller_epoch`, with the broker as JSON: its creator is the controller.",
    protection: Some(Guidance::Tried(
        "Its owner is Kafka's controller. Deleting it forces an election. Restart that broker instead.",
    )),
    ..LEADER_ZNODE
};

/// `/config/changes/config_change_<seq>`, persistent, is a log that every broker reads, not a queue.
const KAFKA_BROKERS: Recipe = Recipe {
    names: &["kafka.Brokers"],
    evidence: Evidence::Run,
    structure: Structure::group(MemberKind::Ephemeral),
    layout: "`brokers/ids/<id>` ephemeral, data JSON with host and port.",
    protection: Some(Guidance::Tried(
        "A Kafka broker whose znode is deleted is considered dead. Stop the broker instead.",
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

/// The controller deletes a topic only when all brokers with its replicas are alive (3.9.1).
fn pending_deletions(root: &ApplicationRoot<'_>, found: &mut Vec<Symptom>) {
    for (path, directory) in root.find("admin/delete_topics") {
        let topics = pattern::find(&path, directory, "*");
        found.extend(root.backlog(
            path,
            topics,
            SymptomKind::Backlog {
                unit: "topic",
                is_ordered: false,
            },
            &PENDING_DELETIONS,
        ));
    }
}

const OFFLINE_PARTITIONS: Fault = Fault {
    name: "offline partitions",
    evidence: Evidence::Run,
    fix: Guidance::Tried(
        "Clients cannot read from or write to them. Start the brokers listed by `kafka-topics --describe \
         --unavailable-partitions`.",
    ),
};

/// The controller writes the leader -1 when no replica in sync is alive (3.9.1).
fn offline_partitions(root: &ApplicationRoot<'_>, found: &mut Vec<Symptom>) {
    /// This runs once a second.
    const MAX_SCANNED: usize = 50_000;

    // A cluster that was stopped has no leaders either.
    let Some((path, topics)) = root.find("brokers/topics").pop() else {
        return;
    };
    if pattern::is_absent(root.znode, "brokers/ids/*") {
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
    let mut offline = partitions
        .take(MAX_SCANNED)
        .filter(|(topic, _, partition)| {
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
    found.push(Symptom {
        count: saturating_u32(offline.count() + 1),
        name: Some(format!("{topic}-{number}")),
        // A deletion waits for the same dead brokers.
        stalled: root.paths(&["admin/delete_topics"]),
        ..root.symptom(path, first, kind, &OFFLINE_PARTITIONS)
    });
}

/// Kafka writes no space, but a tool that has edited the state may.
fn has_no_leader(state: &Znode) -> bool {
    state.data_contains("\"leader\":-1") || state.data_contains("\"leader\": -1")
}
