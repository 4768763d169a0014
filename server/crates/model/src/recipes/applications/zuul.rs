//! Zuul, the CI system (`zuul/zk`). Its root is `/zuul`, which a chroot can move. Its classes ran, but no whole scheduler.

use zooscope_protocol::{LockKind, QueueKind};

use super::{Evidence, KnownApplication, Mark};
use crate::holders::{HolderRule, is_holder_list};
use crate::members::MemberKind;
use crate::recipes::{QueueLayout, Recipe, Structure};

pub(super) const APPLICATION: KnownApplication = KnownApplication {
    name: "Zuul",
    version: "14.3",
    evidence: Evidence::Run,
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
    // `zuul/lib/keystorage.py`: the private keys of projects in `keystorage`, of tenants in `keystorage2`, and for OpenID in `keystorage-oidc`.
    secrets: &["../keystorage*/**"],
    fix: "It belongs to Zuul, whose processes cache it and do not notice that a lock is deleted. Use `zuul-client dequeue`, or \
           restart the process that holds the lock.",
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
    structure: Structure::Queue(
        QueueKind::Priority,
        QueueLayout::Locked(MemberKind::ZuulRequest),
    ),
    layout: "`requests/<uuid>` persistent, by the `precedence` in its JSON and then by age, and a kazoo lock in `locks/<uuid>` while it runs.",
    protection: Some(
        "It is Zuul's queue of builds or merge jobs: the scheduler refers to a request by its name. Use `zuul-client dequeue` or \
         `zuul-client promote`.",
    ),
    ..Recipe::DEFAULT
};

/// `JobRequestQueue.lostRequests` reports a running request without a lock, while the executor's lock object stays valid.
const JOB_REQUEST_LOCK: Recipe = Recipe {
    names: &["zuul.JobRequestLock", "kazoo.Lock"],
    structure: Structure::mutex(MemberKind::KazooLock),
    layout: "A kazoo lock in `locks/<uuid>` while an executor or a merger runs the request with this name.",
    protection: Some(
        "It shows Zuul that a build or merge job is running. Without it, the scheduler aborts a build and starts it again while the \
         executor still runs it. Use `zuul-client dequeue`, or stop the executor.",
    ),
    ..Recipe::DEFAULT
};

/// `ZooKeeperEventQueue`. An event stays until Zuul acknowledges it, and nothing marks the one in progress.
const EVENTS: Recipe = Recipe {
    names: &["zuul.EventQueue"],
    structure: Structure::Queue(
        QueueKind::Fifo,
        QueueLayout::Children(MemberKind::ZuulEvent),
    ),
    layout: "`queue/q<seq>` persistent, data JSON with `event_data`.",
    protection: Some(
        "It is an event queue of Zuul. Nothing marks the event in progress, so Zuul may get a moved event twice and out of order. If \
         events stay, check the scheduler's log.",
    ),
    ..Recipe::DEFAULT
};

const SEMAPHORE: Recipe = Recipe {
    names: &["zuul.SemaphoreHandler"],
    structure: Structure::Lock(LockKind::Semaphore, HolderRule::Listed),
    layout: "One persistent znode with its jobs as a JSON list. The limit and the waiters are not stored, and jobs after the first 4 KiB \
             are not shown.",
    protection: Some(
        "It is a job semaphore of Zuul: without its entry a job keeps running, and another one starts. Use `zuul-client dequeue`. Zuul \
         removes an entry by itself once its buildset is gone.",
    ),
    is_certain: |directory| directory.znode.has_whole_data(),
    ..Recipe::DEFAULT
};

const COMPONENTS: Recipe = Recipe {
    names: &["zuul.ComponentRegistry"],
    structure: Structure::group(MemberKind::ZuulComponent),
    layout: "`components/<kind>/<host name><seq>` ephemeral for each process of Zuul.",
    protection: Some("It lists the running processes of Zuul. Stop the process instead."),
    ..Recipe::DEFAULT
};
