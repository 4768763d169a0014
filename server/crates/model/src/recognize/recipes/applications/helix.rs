//! Apache Helix, which Pinot uses among others. The root is the directory of one cluster.

use zooscope_protocol::fact::Guidance;
use zooscope_protocol::{LockKind, LockMode};

use super::{
    ApplicationRoot, Evidence, Fault, KnownApplication, Leadership, Mark, Symptom, SymptomKind,
    pattern,
};
use crate::recognize::holders::lease_end;
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::{LEADER_ZNODE, Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Helix",
    signatures: &[
        &[Mark::at("LIVEINSTANCES")],
        &[Mark::at("CONTROLLER/LEADER")],
    ],
    children: &[
        "CONFIGS",
        "CONTROLLER",
        "EXTERNALVIEW",
        "IDEALSTATES",
        "INSTANCES",
        "LIVEINSTANCES",
        "LOCK",
        "PROPERTYSTORE",
        "STATEMODELDEFS",
    ],
    fix: Guidance::Untried {
        known: "It belongs to a Helix cluster, which keeps the assignment of its partitions here.",
        untried: "changing it",
        check: "the cluster with Helix's admin API, or that of the application that embeds it",
    },
    recipes: &[
        ("CONTROLLER/LEADER", &HELIX_CONTROLLER),
        ("LIVEINSTANCES", &HELIX_INSTANCES),
        ("LOCK/*/*", &HELIX_LOCK),
        ("LOCK/*/*/*", &HELIX_LOCK),
    ],
    leaderships: &[Leadership {
        role: "controller",
        evidence: Evidence::Run,
        members: &["LIVEINSTANCES/*"],
        leader: &["CONTROLLER/LEADER"],
        fix: Guidance::Tried("New resources are not being assigned. Start a controller."),
        ..Leadership::DEFAULT
    }],
    registries: &["LIVEINSTANCES"],
    checks: &[pending_messages],
    faults: &[&PENDING_MESSAGES],
    ..KnownApplication::DEFAULT
};

/// The controller of Helix, which Pinot uses among others. The data has its `id`.
const HELIX_CONTROLLER: Recipe = Recipe {
    names: &["helix.Controller"],
    evidence: Evidence::Run,
    layout: "`CONTROLLER/LEADER` ephemeral, with JSON as data: its creator leads.",
    protection: Some(Guidance::Tried(
        "Its owner is the leading controller of a Helix cluster. Restart that controller instead.",
    )),
    ..LEADER_ZNODE
};

const HELIX_INSTANCES: Recipe = Recipe {
    names: &["helix.LiveInstances"],
    evidence: Evidence::Run,
    structure: Structure::group(MemberKind::Ephemeral),
    layout: "`LIVEINSTANCES/<instance>` ephemeral.",
    protection: Some(Guidance::Untried {
        known: "It registers a live instance of a Helix cluster.",
        untried: "deleting it",
        check: "the instance with Helix's admin API",
    }),
    ..Recipe::DEFAULT
};

/// helix-lock 1.4.3. The lock has no session, so it outlives its holder until `TIMEOUT`.
const HELIX_LOCK: Recipe = Recipe {
    names: &["helix.ZKDistributedNonblockingLock"],
    evidence: Evidence::Run,
    structure: Structure::single(LockKind::Lease, LockMode::Lease),
    layout: "`LOCK/<scope>/<cluster>` persistent, with `OWNER` and `TIMEOUT` as JSON: that client holds until then.",
    matches: |directory| lease_end(directory.znode.data()).is_some(),
    ..Recipe::DEFAULT
};

const PENDING_MESSAGES: Fault = Fault {
    name: "pending messages",
    evidence: Evidence::Run,
    fix: Guidance::Tried(
        "This participant has not finished processing these messages. Check its log: a state transition may be hung, or just \
         slow.",
    ),
};

/// Reports the messages that wait for each Helix participant as a backlog. A participant deletes a
/// message when it has finished the state transition that the message requests.
fn pending_messages(root: &ApplicationRoot<'_>, found: &mut Vec<Symptom>) {
    for (path, directory) in root.find("INSTANCES/*/MESSAGES") {
        let messages = pattern::find(&path, directory, "*");
        let name = path.segments().rev().nth(1).map(str::to_owned);

        let backlog = root.backlog(
            path,
            messages,
            SymptomKind::Backlog {
                unit: "message",
                is_ordered: true,
            },
            &PENDING_MESSAGES,
        );
        found.extend(backlog.map(|backlog| Symptom { name, ..backlog }));
    }
}
