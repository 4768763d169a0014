//! Zuul, the CI system (`zuul/zk`). Its root is `/zuul`, which a chroot can move. Its classes were
//! run in tests, but a whole scheduler was not.

use zooscope_protocol::fact::Guidance;
use zooscope_protocol::{LockKind, QueueKind};

use super::{Evidence, KnownApplication, Mark};
use crate::recognize::holders::{HolderRule, is_holder_list};
use crate::recognize::members::MemberKind;
use crate::recognize::recipes::{QueueLayout, Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Zuul",
    version: "14.3",
    signatures: &[
        &[
            Mark::at("components/fingergw"),
            Mark::at("components/scheduler"),
        ],
        &[
            Mark::at("executor/unzoned/result-data"),
            Mark::at("executor/unzoned/waiters"),
        ],
        &[
            Mark::at("executor/zones/*/result-data"),
            Mark::at("executor/zones/*/waiters"),
        ],
        &[Mark::at("merger/result-data"), Mark::at("merger/waiters")],
        &[
            Mark::at("events/connection/*/events/queue"),
            Mark::at("events/connection/*/events/data"),
        ],
        &[
            Mark::at("events/tenant/*/trigger/queue"),
            Mark::at("events/tenant/*/trigger/data"),
        ],
        &[Mark::with("semaphores/*/*", |_, znode| {
            is_holder_list(znode)
        })],
        &[Mark::with("global-semaphores/*", |_, znode| {
            is_holder_list(znode)
        })],
    ],
    children: &[
        "cache",
        "components",
        "config",
        "events",
        "executor",
        "global-semaphores",
        "hold-requests",
        "layout",
        "layout-data",
        "locks",
        "merger",
        "results",
        "scheduler",
        "semaphores",
        "system",
        "tenant",
    ],
    // Zuul keeps the private keys of projects in `keystorage`, those of tenants in `keystorage2`,
    // and those for OpenID in `keystorage-oidc` (`zuul/lib/keystorage.py`).
    secrets: &["../keystorage*/**"],
    fix: Guidance::Untried {
        known: "It belongs to Zuul, whose processes do not notice that a lock is deleted.",
        untried: "changing it beside a running scheduler",
        check: "Zuul's status page and the scheduler's log",
    },
    recipes: &[
        ("executor/unzoned/requests", &JOB_REQUESTS),
        ("executor/zones/*/requests", &JOB_REQUESTS),
        ("merger/requests", &JOB_REQUESTS),
        ("executor/unzoned/locks/*", &JOB_REQUEST_LOCK),
        ("executor/zones/*/locks/*", &JOB_REQUEST_LOCK),
        ("merger/locks/*", &JOB_REQUEST_LOCK),
        ("events/connection/*/*/queue", &EVENTS),
        ("events/tenant/*/*/queue", &EVENTS),
        ("events/tenant/*/pipelines/*/*/queue", &EVENTS),
        ("semaphores/*/*", &SEMAPHORE),
        ("global-semaphores/*", &SEMAPHORE),
        ("components/*", &COMPONENTS),
    ],
    ..KnownApplication::DEFAULT
};

/// `JobRequestQueue`: builds and merge jobs. A request stays until its result is reported.
const JOB_REQUESTS: Recipe = Recipe {
    names: &["zuul.JobRequestQueue"],
    evidence: Evidence::Run,
    structure: Structure::Queue(
        QueueKind::Priority,
        QueueLayout::Locked(MemberKind::ZuulRequest),
    ),
    layout: "`requests/<uuid>` persistent, by the `precedence` in its JSON and then by age, and a kazoo lock in `locks/<uuid>` while it runs.",
    protection: Some(Guidance::Untried {
        known: "It is Zuul's queue of builds or merge jobs.",
        untried: "moving or deleting a request",
        check: "the change on Zuul's status page",
    }),
    ..Recipe::DEFAULT
};

/// The lock of a running job request. If it is deleted, `JobRequestQueue.lostRequests` reports the
/// request as lost, while the executor's lock object stays valid.
const JOB_REQUEST_LOCK: Recipe = Recipe {
    names: &["zuul.JobRequestLock", "kazoo.Lock"],
    evidence: Evidence::Run,
    structure: Structure::mutex(MemberKind::KazooLock),
    layout: "A kazoo lock in `locks/<uuid>` while an executor or a merger runs the request with this name.",
    protection: Some(Guidance::Untried {
        known: "It shows Zuul that a build or merge job is running. Without it, Zuul's cleanup reports a build as aborted while \
                the executor still runs it, so the build may run twice.",
        untried: "other ways to stop a build",
        check: "the build on Zuul's status page",
    }),
    ..Recipe::DEFAULT
};

/// `ZooKeeperEventQueue`. An event stays until Zuul acknowledges it, and nothing marks the one in
/// progress.
const EVENTS: Recipe = Recipe {
    names: &["zuul.EventQueue"],
    evidence: Evidence::Run,
    structure: Structure::Queue(
        QueueKind::Fifo,
        QueueLayout::Children(MemberKind::ZuulEvent),
    ),
    layout: "`queue/q<seq>` persistent, data JSON with `event_data`.",
    protection: Some(Guidance::Tried(
        "It is an event queue of Zuul. Nothing marks the event in progress, so Zuul may get a moved event twice and out of order. \
         If events stay, check the scheduler's log.",
    )),
    ..Recipe::DEFAULT
};

const SEMAPHORE: Recipe = Recipe {
    names: &["zuul.SemaphoreHandler"],
    evidence: Evidence::Run,
    structure: Structure::Lock(LockKind::Semaphore, HolderRule::Listed),
    layout: "One persistent znode with its jobs as a JSON list. The limit and the waiters are not stored, and jobs after the first 4 KiB \
             are not shown.",
    protection: Some(Guidance::Untried {
        known: "It is a job semaphore of Zuul. An entry stays if its process is killed.",
        untried: "removing an entry",
        check: "the semaphore in Zuul's web UI",
    }),
    is_certain: |directory| directory.znode.has_whole_data(),
    ..Recipe::DEFAULT
};

const COMPONENTS: Recipe = Recipe {
    names: &["zuul.ComponentRegistry"],
    evidence: Evidence::Run,
    structure: Structure::group(MemberKind::ZuulComponent),
    layout: "`components/<kind>/<host name><seq>` ephemeral for each process of Zuul.",
    protection: Some(Guidance::Untried {
        known: "It lists the running processes of Zuul.",
        untried: "deleting an entry",
        check: "the components in Zuul's web UI",
    }),
    ..Recipe::DEFAULT
};
