//! The stories at locks. Unless a story says otherwise, it lasts twelve minutes, and changes after
//! about five.

use zooscope_protocol::fact::wait_cause::WaitCauseCode::{
    self, AllLocksSlower, AlwaysBusy, EagerClient, Even, HotKey, LongerHolds, MainHolder,
    MoreClients, MoreRequests, MoreWaiting, NestedLock, SlowClient, SlowZookeeper, Stalls,
};

use super::lock_clients::Presence::{
    self, Always, FromChange, FromRecovery, Once, UntilChange, UntilRecovery,
};
use super::lock_clients::{Group, LockStory};
use super::truth::{Change, Truth};
use super::world::Time::{self, Between, Near, Poisson, Stalling, Tail};
use super::world::{FOREVER, Timing};

const LOCK: &str = "/locks/orders";
const INNER_LOCK: &str = "/locks/payments";
const FAMILY: &str = "/account/*";
const KEY: &str = "/account/7";

pub(super) fn all() -> Vec<LockStory> {
    let kinds = [longer_holds(), more_demand(), other_locks(), no_change()];
    kinds.into_iter().flatten().collect()
}

#[expect(clippy::too_many_lines, reason = "a table of stories")]
fn longer_holds() -> Vec<LockStory> {
    let replaced_pod = |name, end, shown| LockStory {
        timing: Timing {
            lasts: 300.0,
            shown,
            ..timing(300.0, end)
        },
        ..story(
            name,
            Truth::new(SlowClient, &["old-1"]).with(Change::Ended),
            [
                group("api", 5, Near(0.2), 4.0),
                (group("old", 1, Near(0.2), 4.0).then_holds(Near(1.5))).during(UntilRecovery),
                group("new", 1, Near(0.2), 4.0).during(FromRecovery),
            ],
        )
    };

    vec![
        story(
            "one slow client",
            Truth::new(SlowClient, &["slow-1"]),
            [
                group("api", 9, Near(0.2), 4.0),
                group("slow", 1, Near(0.2), 4.0).then_holds(Near(1.0)),
            ],
        ),
        story(
            "two slow clients",
            Truth::new(SlowClient, &["slow-1", "slow-2"]),
            [
                group("api", 8, Near(0.2), 4.0),
                group("slow", 2, Near(0.2), 4.0).then_holds(Near(1.0)),
            ],
        ),
        story(
            "three of twenty slow",
            Truth::new(SlowClient, &["slow-1", "slow-2", "slow-3"]),
            [
                group("api", 17, Near(0.1), 6.0),
                group("slow", 3, Near(0.1), 6.0).then_holds(Near(1.0)),
            ],
        ),
        story(
            "slow new pod",
            Truth::new(SlowClient, &["canary-1"]),
            [
                group("api", 5, Tail(0.15, 1.0), 3.3),
                group("canary", 1, Tail(0.9, 1.0), 3.3).during(FromChange),
            ],
        ),
        replaced_pod("slow pod replaced two minutes ago", 735.0, 300.0),
        replaced_pod("slow pod replaced ten minutes ago", 1_200.0, FOREVER),
        story(
            "all slow",
            Truth::new(LongerHolds, &[]),
            [group("api", 6, Near(0.2), 3.0).then_holds(Near(0.5))],
        ),
        LockStory {
            timing: Timing {
                shown: 300.0,
                ..timing(300.0, 900.0)
            },
            ..story(
                "change older than the range",
                Truth::new(LongerHolds, &[]),
                [Group {
                    timeout: 3.0,
                    ..group("api", 6, Near(0.3), 3.0).then_holds(Near(1.5))
                }],
            )
        },
        LockStory {
            timing: Timing {
                ramp: 3_300.0,
                ..timing(0.0, 3_600.0)
            },
            ..story(
                "slowly always busy",
                (Truth::new(AlwaysBusy, &[]).or(LongerHolds)).with(Change::Optional),
                [group("api", 6, Near(1.5), 12.0).then_holds(Near(5.0))],
            )
        },
        story(
            "stalls after a calm time",
            Truth::new(Stalls, &[]),
            [group("api", 5, Near(0.2), 2.0).then_holds(Stalling(0.2, 8.0))],
        ),
        LockStory {
            timing: timing(0.0, 300.0),
            stalls: &[30.0, 100.0, 170.0, 240.0],
            ..story(
                "stalls from the start",
                Truth::new(Stalls, &[]).with(Change::Optional),
                [replicas(0.07)],
            )
        },
        LockStory {
            timing: timing(150.0, 300.0),
            write: [0.002, 0.24],
            ..story(
                "slow ZooKeeper",
                Truth::new(SlowZookeeper, &[]),
                [replicas(0.08)],
            )
        },
    ]
}

fn more_demand() -> Vec<LockStory> {
    let workers = |name, count| group(name, count, Near(0.4), 1.2);

    vec![
        story(
            "one eager client",
            Truth::new(EagerClient, &["report-1"]),
            [
                group("api", 3, Near(0.15), 3.0),
                group("report", 1, Near(1.0), 15.0).then_pauses(0.5),
            ],
        ),
        story(
            "all eager",
            Truth::new(MoreRequests, &[]),
            [group("api", 6, Near(0.2), 4.0).then_pauses(1.5)],
        ),
        story(
            "4 become 14",
            Truth::new(MoreClients, &[]),
            [workers("old", 4), workers("new", 10).during(FromChange)],
        ),
        story(
            "4 become 12, with a probe",
            Truth::new(MoreClients, &[]),
            [
                workers("old", 4),
                workers("new", 8).during(FromChange),
                group("probe", 1, Near(0.01), 2.0).then_holds(Near(0.04)),
            ],
        ),
        deployment(
            "rename, with two more",
            (even()
                .or(MainHolder)
                .or(MoreClients)
                .or(MoreRequests)
                .or(MoreWaiting))
            .with(Change::Optional),
            5,
        ),
    ]
}

fn other_locks() -> Vec<LockStory> {
    let slowing = |name, lock| {
        let group = group(name, 4, Between(0.2, 0.4), 5.0);
        group.then_holds(Between(0.5, 0.9)).at(lock)
    };

    vec![
        LockStory {
            path: FAMILY,
            timing: timing(0.0, 300.0),
            ..story(
                "hot key",
                Truth::new(HotKey, &[KEY]).with(Change::Absent),
                [
                    group("web", 8, Tail(0.3, 1.0), 3.3).at(FAMILY),
                    group("web", 4, Tail(0.3, 1.0), 3.3).at(KEY),
                ],
            )
        },
        story(
            "slow inner lock",
            Truth::new(NestedLock, &[INNER_LOCK]),
            [
                group("api", 4, Near(0.15), 3.0),
                Group {
                    inner: Some(INNER_LOCK),
                    ..group("checkout", 1, Near(0.15), 3.0)
                },
                (group("billing", 1, Near(0.1), 2.0).then_holds(Near(2.5))).at(INNER_LOCK),
            ],
        ),
        LockStory {
            timing: timing(240.0, 480.0),
            ..story(
                "several locks together",
                Truth::new(AllLocksSlower, &[]),
                [
                    slowing("api", LOCK),
                    slowing("billing", INNER_LOCK),
                    slowing("search", "/locks/index"),
                    slowing("mailer", "/locks/outbox"),
                ],
            )
        },
    ]
}

fn no_change() -> Vec<LockStory> {
    let heavy_tail = || [group("api", 4, Tail(0.165, 1.2), 3.0)];

    vec![
        LockStory {
            timing: timing(0.0, 360.0),
            ..story(
                "importer was always slow",
                Truth::new(MainHolder, &["importer-1"]).with(Change::Absent),
                [
                    group("web", 5, Tail(0.05, 1.0), 3.3),
                    group("importer", 1, Between(2.0, 3.0), 10.0),
                ],
            )
        },
        deployment("rename", even().or(MainHolder), 3),
        LockStory {
            path: KEY,
            ..story(
                "one collision at a cold key",
                even(),
                [
                    group("api", 4, Near(0.3), 6.0).at(FAMILY),
                    group("api", 2, Near(1.2), FOREVER).at(KEY).during(Once),
                ],
            )
        },
        LockStory {
            timing: Timing {
                shown: 60.0,
                ..timing(0.0, 480.0)
            },
            ..story("a minute of uneven holds", even(), heavy_tail())
        },
        story("twin, steady", even(), [group("api", 6, Near(0.3), 3.0)]),
        story("twin, heavy tail", even(), heavy_tail()),
        LockStory {
            path: FAMILY,
            timing: timing(0.0, 300.0),
            ..story(
                "twin, even family",
                even(),
                [group("web", 12, Tail(0.3, 1.0), 3.3).at(FAMILY)],
            )
        },
    ]
}

/// A deployment renames three quick clients and a batch client, whose holds have always been long.
fn deployment(name: &'static str, truth: Truth<WaitCauseCode>, quick_after: usize) -> LockStory {
    let groups = [
        group("api-old", 3, Near(0.1), 2.0).during(UntilChange),
        group("batch-old", 1, Near(1.0), 4.0).during(UntilChange),
        group("api-new", quick_after, Near(0.1), 2.0).during(FromChange),
        group("batch-new", 1, Near(1.0), 4.0).during(FromChange),
    ];

    LockStory {
        main_holders: &["batch-old-1", "batch-new-1"],
        ..story(name, truth, groups)
    }
}

fn replicas(hold: f64) -> Group {
    Group {
        threads: 3,
        ..group("replica", 3, Near(hold), 2.5)
    }
}

fn even() -> Truth<WaitCauseCode> {
    Truth::calm().or(Even)
}

fn timing(change: f64, end: f64) -> Timing {
    Timing::new(change..change + 15.0, end)
}

fn story(
    name: &'static str,
    truth: Truth<WaitCauseCode>,
    groups: impl Into<Vec<Group>>,
) -> LockStory {
    LockStory {
        name,
        path: LOCK,
        timing: timing(300.0, 720.0),
        groups: groups.into(),
        stalls: &[],
        write: [0.002; 2],
        main_holders: &[],
        truth,
    }
}

/// `pause` is the mean of the random pauses.
fn group(name: &'static str, count: usize, hold: Time, pause: f64) -> Group {
    Group {
        name,
        count,
        threads: 1,
        lock: LOCK,
        inner: None,
        hold: [hold; 2],
        pause: [Poisson(pause); 2],
        timeout: FOREVER,
        presence: Always,
    }
}

impl Group {
    fn then_holds(mut self, hold: Time) -> Self {
        self.hold[1] = hold;
        self
    }

    fn then_pauses(mut self, pause: f64) -> Self {
        self.pause[1] = Poisson(pause);
        self
    }

    fn during(self, presence: Presence) -> Self {
        Self { presence, ..self }
    }

    fn at(self, lock: &'static str) -> Self {
        Self { lock, ..self }
    }
}
