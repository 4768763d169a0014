//! The stories at queues. Unless a story says otherwise, five consumers get 0.4 items a second for
//! fifteen minutes, and the fault begins in the sixth.

use zooscope_protocol::fact::backlog_cause::BacklogCauseCode::{
    self, Burst, FewerConsumers, FewerDepartures, Listing, LockWaits, LongerAttempts, MoreArrivals,
    MoreWaiting, RepeatedWork, SlowConsumers, SlowItems, Starvation,
};

use super::queue_clients::{Fault, LOCK, QueueStory};
use super::truth::{Change, Truth};
use super::world::{FOREVER, Timing};

const TENANT: &str = "hooli";
const TYPE: &str = "delete";
const CONSUMER: &str = "worker-3";

pub(super) fn all() -> Vec<QueueStory> {
    with_claims().into_iter().chain(without_claims()).collect()
}

fn with_claims() -> Vec<QueueStory> {
    vec![
        flood(),
        burst(),
        story(
            "lost consumers",
            Fault::LostConsumers,
            Truth::new(FewerConsumers, &[]),
        ),
        story(
            "slow consumer",
            Fault::SlowConsumer(CONSUMER),
            Truth::new(SlowConsumers, &[CONSUMER]),
        ),
        story("all slow", Fault::AllSlow, Truth::new(LongerAttempts, &[])),
        story(
            "slow type",
            Fault::SlowType(TYPE),
            Truth::new(SlowItems, &[TYPE]),
        ),
        // Without fields, 150 attempts with a heavy tail can hardly tell this from `AllSlow`.
        QueueStory {
            has_fields: false,
            ..story(
                "slow type, without fields",
                Fault::SlowType(TYPE),
                Truth::new(SlowItems, &[]).or(LongerAttempts),
            )
        },
        story(
            "retries",
            Fault::Retries(TENANT),
            Truth::new(RepeatedWork, &[TENANT]),
        ),
        story(
            "starvation",
            Fault::Starvation,
            Truth::new(Starvation, &["200"]),
        ),
        story("lock", Fault::Lock, Truth::new(LockWaits, &[LOCK])),
        listing("listing before the claim", Fault::ListingBeforeClaim),
        listing("listing in the attempt", Fault::ListingInAttempt),
        QueueStory {
            timing: Timing {
                lasts: 240.0,
                ..Timing::new(300.0..360.0, 1_200.0)
            },
            ..story(
                "all slow for four minutes",
                Fault::AllSlow,
                Truth::new(LongerAttempts, &[]).with(Change::Ended),
            )
        },
        QueueStory {
            timing: Timing {
                lasts: 600.0,
                shown: 60.0,
                ..Timing::new(300.0..330.0, 1_170.0)
            },
            ..story(
                "backlog of an ended change",
                Fault::AllSlow,
                Truth::new(LongerAttempts, &[]).with(Change::Began),
            )
        },
        crash(
            "two consumers crash",
            2,
            240.0,
            Truth::new(FewerConsumers, &[]),
        ),
        crash(
            "all consumers crash",
            5,
            240.0,
            Truth::new(FewerConsumers, &[]),
        ),
        // The console still counts the consumers for a minute after their sessions have expired.
        crash(
            "all consumers have just crashed",
            5,
            80.0,
            Truth::new(MoreWaiting, &[]),
        ),
        QueueStory {
            timing: Timing {
                lasts: 480.0,
                ..Timing::new(300.0..330.0, 1_200.0)
            },
            shutdown: 960.0,
            ..story(
                "shutdown after an ended change",
                Fault::AllSlow,
                Truth::new(FewerConsumers, &[]).with(Change::Optional),
            )
        },
        twin(),
    ]
}

fn without_claims() -> [QueueStory; 6] {
    let departures = || Truth::new(FewerDepartures, &[]);
    let stories = [
        flood(),
        burst(),
        story("lost consumers", Fault::LostConsumers, departures()),
        story("all slow", Fault::AllSlow, departures()),
        QueueStory {
            per_second: 1.0,
            timing: Timing {
                lasts: 270.0,
                ..Timing::new(300.0..330.0, 780.0)
            },
            ..story(
                "all slow for a while",
                Fault::AllSlow,
                departures().with(Change::Ended),
            )
        },
        twin(),
    ];

    stories.map(|story| QueueStory {
        has_claims: false,
        ..story
    })
}

fn flood() -> QueueStory {
    let truth = Truth::new(MoreArrivals, &[TENANT]);
    story("flood", Fault::Flood(TENANT), truth)
}

fn burst() -> QueueStory {
    let truth = Truth::new(Burst, &[]).with(Change::Began);
    story("burst", Fault::Burst, truth)
}

/// The story ends `since` seconds after the crash.
fn crash(name: &'static str, count: i64, since: f64, truth: Truth<BacklogCauseCode>) -> QueueStory {
    QueueStory {
        per_second: 1.0,
        timing: Timing::new(300.0..305.0, 305.0 + since),
        ..story(name, Fault::Crash(count), truth.alone())
    }
}

fn twin() -> QueueStory {
    story("twin", Fault::None, Truth::calm())
}

/// An item takes a second in the empty queue, and over two at the final depth of about 4,000.
fn listing(name: &'static str, fault: Fault) -> QueueStory {
    let truth = Truth {
        companions: vec![MoreArrivals, Burst],
        ..Truth::new(Listing, &[])
    };

    QueueStory {
        consumers: 2,
        per_second: 1.5,
        has_fields: false,
        ..story(name, fault, truth)
    }
}

fn story(name: &'static str, fault: Fault, truth: Truth<BacklogCauseCode>) -> QueueStory {
    QueueStory {
        name,
        has_claims: true,
        has_fields: true,
        consumers: 5,
        per_second: 0.4,
        timing: Timing::new(300.0..360.0, 900.0),
        fault,
        shutdown: FOREVER,
        truth,
    }
}
