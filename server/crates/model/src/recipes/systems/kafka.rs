//! Apache Kafka before KRaft. The root is the chroot of `zookeeper.connect`, often `/`.

use super::{Evidence, Leadership, Mark, System};
use crate::members::MemberKind;
use crate::recipes::{LEADER_ZNODE, Recipe, Structure};

pub(super) const SYSTEM: System = System {
    name: "Kafka",
    evidence: Evidence::Read,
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
    cure: "It belongs to Kafka, whose controller caches it: a change here can make partitions unavailable. Use `kafka-topics`, \
           `kafka-configs` or Kafka's other tools.",
    recipes: &[
        ("controller", &KAFKA_CONTROLLER),
        ("brokers/ids", &KAFKA_BROKERS),
    ],
    leaderships: &[Leadership {
        role: "controller",
        members: &["brokers/ids/*"],
        leader: &["controller"],
        cure: "Partitions of a failed broker get no new leader. Read `controller.log` of the brokers, and restart one.",
        ..Leadership::DEFAULT
    }],
    registries: &["brokers/ids"],
    ..System::DEFAULT
};

/// Kafka with ZooKeeper (`KafkaController`). The broker that creates `/controller` is the controller; the others watch it.
const KAFKA_CONTROLLER: Recipe = Recipe {
    names: &["kafka.Controller"],
    layout: "`controller` ephemeral beside `controller_epoch`, with the broker as JSON: its creator is the controller.",
    protection: Some(
        "Its owner is Kafka's controller. Deleting it forces an election, which moves the controller with all its work. Restart that \
         broker, or delete it with Kafka's own tools.",
    ),
    ..LEADER_ZNODE
};

/// `/config/changes/config_change_<seq>`, persistent, is a log that every broker reads, not a queue.
const KAFKA_BROKERS: Recipe = Recipe {
    names: &["kafka.Brokers"],
    structure: Structure::group(MemberKind::Ephemeral),
    layout: "`brokers/ids/<id>` ephemeral, data JSON with host and port.",
    protection: Some(
        "A Kafka broker whose znode is deleted is considered dead. Stop the broker instead.",
    ),
    ..Recipe::DEFAULT
};
