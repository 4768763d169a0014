//! Kafka's migration to KRaft (3.9.1). The KRaft controller makes `controller` persistent and
//! copies each change to ZooKeeper. It has no ephemeral znode, so its writes to `migration` are its
//! only sign of life. They also end when the migration is finished.

use zooscope_protocol::Timestamp;
use zooscope_protocol::fact::Guidance;

use super::json;
use crate::recognize::recipes::applications::{
    ApplicationRoot, Evidence, Fault, Mode, Symptom, SymptomKind,
};
use crate::tree::Znode;

/// An idle controller writes every 500 ms (`metadata.max.idle.interval.ms`).
const MAX_SILENCE_MS: u64 = 10_000;

const UNKNOWN_MODE: Guidance = Guidance::UnknownMode {
    known: "It belongs to Kafka. The znode `controller` is persistent, but not as in a migration to KRaft.",
    check: "the cluster with `kafka-topics --describe`",
};

pub(super) const MODES: &[Mode] = &[
    Mode {
        applies: is_active,
        summary: Guidance::Description(
            "Kafka is migrating to KRaft. Its controller, and the brokers that already run in KRaft mode, have no ephemeral znode and \
             are not listed as members. Partitions without a leader are reported, but stalled reassignments are not. A dead controller \
             is reported only while a broker is still registered here.",
        ),
        fix: Guidance::Tried(
            "It belongs to Kafka, which is migrating to KRaft. Do not delete `controller`: a broker then becomes a second controller, \
             and topics that are created afterwards are lost when the KRaft controller restarts.",
        ),
        has_leader: true,
    },
    Mode {
        applies: |root, _| has_begun(root),
        summary: Guidance::Description(
            "A KRaft controller has taken over this Kafka cluster, but is not writing to ZooKeeper now. The migration may be finished, \
             or the controller may be down. These znodes may be out of date, so the console cannot tell whether Kafka is healthy.",
        ),
        fix: Guidance::Untried {
            known: "It belongs to Kafka, whose KRaft controller is not writing here now. ZooKeeper does not show whether the migration \
                    is finished or that controller is down. Until it is finished, deleting `controller` can lose topics.",
            untried: "deleting these znodes after a migration",
            check: "`zookeeper.metadata.migration.enable` on the controllers, and their state with `kafka-metadata-quorum`",
        },
        has_leader: false,
    },
    Mode {
        applies: |root, _| root.child("controller").is_some_and(Znode::is_persistent),
        summary: UNKNOWN_MODE,
        fix: UNKNOWN_MODE,
        has_leader: false,
    },
];

/// The progress of the migration, as stored in the znode `migration`.
struct Progress<'a> {
    znode: &'a Znode,
    controller: i64,
    /// Whether the metadata has been copied. The controller creates the znode earlier, while it is
    /// still waiting for the brokers.
    has_copied: bool,
}

impl<'a> Progress<'a> {
    fn of(root: &'a Znode) -> Option<Self> {
        let znode = root.child("migration")?;
        let state = json(znode).filter(|state| state["version"] == 0)?;

        Some(Self {
            znode,
            controller: state["kraft_controller_id"].as_i64()?,
            has_copied: state["kraft_metadata_offset"].as_i64()? >= 0,
        })
    }

    /// Reads the progress if a KRaft controller owns the znode `controller`. A ZooKeeper broker
    /// writes the KRaft epoch -1 there.
    fn under_kraft(root: &'a Znode) -> Option<Self> {
        let controller = root
            .child("controller")
            .filter(|znode| znode.is_persistent())?;
        let epoch = json(controller)?["kraftControllerEpoch"].as_i64()?;

        Self::of(root).filter(|_| epoch >= 0)
    }

    fn is_recent(&self, at: Timestamp) -> bool {
        self.znode.stat().mtime.millis_until(at) < MAX_SILENCE_MS
    }
}

pub(super) fn has_begun(root: &Znode) -> bool {
    Progress::under_kraft(root).is_some()
}

/// Whether a KRaft controller keeps the znodes up to date.
pub(super) fn is_active(root: &Znode, at: Timestamp) -> bool {
    Progress::under_kraft(root).is_some_and(|progress| progress.is_recent(at))
}

pub(super) const SILENT_CONTROLLER: Fault = Fault {
    name: "dead KRaft controller in a migration",
    evidence: Evidence::Run,
    fix: Guidance::Tried(
        "The znode `migration` has stopped changing, although a running controller writes it twice a second by default. Without a \
         controller, no topic can be created. If the KRaft controller is down, start it. Do not delete `controller`.",
    ),
};

/// Reports a KRaft controller that has stopped writing to `migration` while a broker is still
/// registered in ZooKeeper. The writes also stop when the migration is finished, but it cannot be
/// finished while such a broker exists.
pub(super) fn silent_controller(root: &ApplicationRoot<'_>, found: &mut Vec<Symptom>) {
    let progress = Progress::under_kraft(root.znode);
    let Some(progress) =
        progress.filter(|progress| progress.has_copied && !progress.is_recent(root.at))
    else {
        return;
    };

    let mut brokers = root.find("brokers/ids/*").into_iter();
    let Some((broker, _)) = brokers.find(|(_, broker)| broker.is_ephemeral()) else {
        return;
    };

    let kind = SymptomKind::NoLeader {
        role: "active KRaft controller",
        grace_seconds: 0,
    };
    found.push(Symptom {
        heartbeat: Some(progress.znode.stat().mzxid),
        ..root.symptom(root.path.clone(), broker, kind, &SILENT_CONTROLLER)
    });
}

pub(super) const SECOND_CONTROLLER: Fault = Fault {
    name: "second controller in a migration",
    evidence: Evidence::Run,
    fix: Guidance::Tried(
        "Topics that are created now are lost when the KRaft controller takes over again. Stop creating topics, and save the output of \
         `kafka-topics --describe`. Then restart the KRaft controller, and after it each broker: until its restart, a broker may \
         disagree with that controller about the leader of a partition.",
    ),
};

/// Reports a KRaft controller that has written to `migration` after a ZooKeeper broker was elected
/// controller, so that both are active. In a proper rollback of a migration this cannot happen,
/// because the KRaft controller is stopped first.
pub(super) fn second_controller(root: &ApplicationRoot<'_>, found: &mut Vec<Symptom>) {
    let Some(progress) = Progress::of(root.znode).filter(|progress| progress.has_copied) else {
        return;
    };
    let Some((election, controller)) = root.find("controller").pop() else {
        return;
    };
    if !controller.is_ephemeral() || progress.znode.stat().mzxid < controller.stat().czxid {
        return;
    }

    let kind = SymptomKind::SecondLeader { role: "controller" };
    found.extend(root.paths(&["migration"]).pop().map(|migration| Symptom {
        name: Some(format!("KRaft controller {}", progress.controller)),
        ..root.symptom(election, migration, kind, &SECOND_CONTROLLER)
    }));
}
