//! Nodepool, which provides the machines for Zuul's jobs (`nodepool/zk`). Its root is `/nodepool`,
//! which a chroot can move.

use zooscope_protocol::QueueKind;
use zooscope_protocol::fact::Guidance;

use super::{Evidence, KnownApplication, Mark};
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::{QueueLayout, Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Nodepool",
    version: "11.0",
    signatures: &[
        &[
            Mark::at("components/pool"),
            Mark::at("components/launcher"),
            Mark::at("components/builder"),
        ],
        &[
            Mark::at("requests-lock"),
            Mark::at("requests"),
            Mark::at("nodes"),
        ],
    ],
    children: &[
        "components",
        "elections",
        "images",
        "launchers",
        "nodes",
        "requests",
        "requests-lock",
    ],
    fix: Guidance::Untried {
        known: "It belongs to Nodepool, whose launchers create and delete machines according to it.",
        untried: "changing it",
        check: "the nodes with `nodepool list`",
    },
    recipes: &[
        ("nodes/*/lock", &NODE_LOCK),
        ("requests", &REQUESTS),
        ("requests-lock/*", &REQUEST_LOCK),
        ("components/*", &COMPONENTS),
    ],
    ..KnownApplication::DEFAULT
};

/// The lock of a Nodepool node, for which normally nobody waits. `DeletedNodeWorker` deletes a node
/// that is in use and has no lock.
const NODE_LOCK: Recipe = Recipe {
    names: &["nodepool.NodeLock", "kazoo.Lock"],
    evidence: Evidence::Run,
    structure: Structure::mutex(MemberKind::KazooLock),
    layout: "A kazoo lock in `nodes/<number>/lock` while a job or a launcher uses the node.",
    protection: Some(Guidance::Untried {
        known: "It shows Nodepool that a node is in use. Without it, the launcher deletes the node within seconds and may give \
                its machine to another job, while the first job still runs.",
        untried: "other ways to free a node",
        check: "the node with `nodepool list`",
    }),
    ..Recipe::DEFAULT
};

/// Zuul's requests are persistent, Nodepool's own are ephemeral. A fulfilled request stays until
/// its requestor deletes it.
const REQUESTS: Recipe = Recipe {
    names: &["nodepool.NodeRequests"],
    evidence: Evidence::Run,
    structure: Structure::Queue(
        QueueKind::Priority,
        QueueLayout::Locked(MemberKind::NodepoolRequest),
    ),
    layout: "`requests/<priority>-<seq>`, by priority and then by the `relative_priority` in its JSON, and a kazoo lock in \
             `requests-lock/<same name>` while a launcher works on it.",
    protection: Some(Guidance::Untried {
        known: "It is Nodepool's queue of node requests.",
        untried: "moving or deleting a request",
        check: "the requests with `nodepool request-list`",
    }),
    ..Recipe::DEFAULT
};

/// The lock of a Nodepool request. Failed attempts are normal here, because Nodepool's
/// `CleanupWorker._cleanupLostRequests` tries the lock of each pending request.
const REQUEST_LOCK: Recipe = Recipe {
    names: &["nodepool.RequestLock", "kazoo.Lock"],
    evidence: Evidence::Run,
    structure: Structure::mutex(MemberKind::KazooLock),
    layout: "A kazoo lock in `requests-lock/<request>` while a launcher works on the request.",
    protection: Some(Guidance::Untried {
        known: "It shows Nodepool that a launcher works on a request.",
        untried: "deleting it",
        check: "`nodepool request-list` and the launcher's log",
    }),
    is_probed: true,
    ..Recipe::DEFAULT
};

const COMPONENTS: Recipe = Recipe {
    names: &["nodepool.ComponentRegistry"],
    structure: Structure::group(MemberKind::ZuulComponent),
    layout: "`components/<kind>/<host name><seq>` ephemeral for each process and pool of Nodepool.",
    protection: Some(Guidance::Untried {
        known: "It lists the running processes and pools of Nodepool.",
        untried: "deleting an entry",
        check: "the log of that process",
    }),
    ..Recipe::DEFAULT
};
