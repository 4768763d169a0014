//! Follows the share of a lock's attempts that wait and then give up, while the lock keeps changing
//! hands.

use zooscope_protocol::fact::limit::Limit;
use zooscope_protocol::{Timestamp, ZnodePath, Zxid};

use super::LockStep;
use super::turns::{TurnEvent, TurnOutcome};
use crate::recognize::members::Declarations;

/// Attempts are counted in time slots of this length, called steps. The window consists of the
/// complete steps of the last two minutes, and the current step is kept in addition.
const STEP_MS: i64 = 10_000;
const MINUTE_STEPS: usize = 6;
const WINDOW_STEPS: usize = 2 * MINUTE_STEPS;
/// The minimum wait that counts as a timeout. Even a try-lock stays in line for a few round trips.
const MIN_WAIT_MS: u64 = 200;
/// The minimum number of different holds during which clients must have timed out. Timeouts behind
/// a single holder are a long hold and not an overload.
const MIN_HOLDS: u32 = 10;
/// The share of timeouts from which a lock is overloaded, unless a setting states another limit.
const DEFAULT_PERCENT: u32 = 10;

/// A period in which clients time out at a lock. It begins with a timeout, and ends when the share
/// of timeouts in the last two minutes falls below half the limit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Overload {
    pub(crate) since: Timestamp,
    /// Whether the share of timeouts has reached the limit in two successive minutes, while the
    /// lock kept changing hands. Only a confirmed overload is reported.
    pub(crate) is_confirmed: bool,
    /// The limit for the share of timeouts, in percent, with which the lock was last judged.
    limit: u32,
    /// The time at which `steps[0]` began. That is the newest step, and the rest of `steps` goes
    /// back in time.
    newest_step: Timestamp,
    steps: [Attempts; WINDOW_STEPS + 1],
    /// The czxid and the start of the hold during which a client last timed out.
    last_holder: Option<(Zxid, Timestamp)>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Attempts {
    all: u32,
    timed_out: u32,
    /// The number of holds during which a client has timed out.
    holds: u32,
    /// The number of waiters that have acquired the lock.
    handovers: u32,
}

impl Attempts {
    fn sum(steps: &[Self]) -> Self {
        steps.iter().fold(Self::default(), |sum, step| Self {
            all: sum.all.saturating_add(step.all),
            timed_out: sum.timed_out.saturating_add(step.timed_out),
            holds: sum.holds.saturating_add(step.holds),
            handovers: sum.handovers.saturating_add(step.handovers),
        })
    }

    fn percent(self) -> f64 {
        100.0 * f64::from(self.timed_out) / f64::from(self.all.max(1))
    }
}

impl Overload {
    /// Adds the attempts that have ended in one change of the lock. Returns `None` if no client has
    /// timed out yet, or if the overload is over.
    pub(super) fn after(
        known: Option<&Self>,
        step: &LockStep<'_>,
        events: &[TurnEvent],
    ) -> Option<Self> {
        let LockStep { path, change, .. } = *step;
        let is_timeout = |event: &TurnEvent| {
            matches!(
                event,
                TurnEvent::Left {
                    outcome: TurnOutcome::GaveUp,
                    waited_ms: MIN_WAIT_MS..,
                    ..
                }
            )
        };
        if known.is_none() && !events.iter().any(is_timeout) {
            return None;
        }

        let mut overload = known.cloned().unwrap_or(Self {
            since: change.at,
            is_confirmed: false,
            limit: DEFAULT_PERCENT,
            newest_step: change.at,
            steps: [Attempts::default(); WINDOW_STEPS + 1],
            last_holder: None,
        });
        overload.advance(change.at);

        // The newest holder of a shared lock changes with each handover, even if the oldest one
        // stays.
        let holder = step.after.last().map(|tenure| (tenure.czxid, tenure.since));
        for event in events {
            let count = event.count().map_or(0, |(_, count)| count);
            let attempts = &mut overload.steps[0];
            attempts.all = attempts.all.saturating_add(count);

            if is_timeout(event) {
                attempts.timed_out = attempts.timed_out.saturating_add(1);
                let is_new = std::mem::replace(&mut overload.last_holder, holder) != holder;
                attempts.holds = attempts.holds.saturating_add(is_new.into());
            } else if let TurnEvent::HoldBegan {
                waited_ms: Some(1..),
                ..
            } = event
            {
                attempts.handovers = attempts.handovers.saturating_add(1);
            }
        }

        overload.judged(path, &change.catalog.declarations, change.at)
    }

    /// Judges the overload at the time `now`. Returns `None` if it is over.
    pub(super) fn judged(
        mut self,
        path: &ZnodePath,
        declarations: &Declarations,
        now: Timestamp,
    ) -> Option<Self> {
        self.advance(now);
        let stated = declarations.limit(path, Limit::GiveUps);
        let limit = Some(stated.unwrap_or(DEFAULT_PERCENT)).filter(|limit| *limit < 100)?;
        // If the limit was changed, the overload must be confirmed again under the new one.
        self.is_confirmed &= std::mem::replace(&mut self.limit, limit) == limit;
        let limit = f64::from(limit);

        let mut minutes = self.steps[1..].chunks(MINUTE_STEPS);
        let is_frequent = minutes.all(|minute| Attempts::sum(minute).percent() >= limit);
        let has_lasted = self.since.millis_until(now) >= WINDOW_STEPS as u64 * STEP_MS as u64;

        // Some waiters must also get the lock: at least one for every five holds with a timeout.
        // That rules out replicas of a scheduled job, which wait a moment and then skip the run.
        // They time out too, but none of them ever acquires the lock after waiting.
        let window = Attempts::sum(&self.steps);
        let line_moves = window.handovers >= window.holds.div_ceil(5);
        self.is_confirmed |= has_lasted && is_frequent && window.holds >= MIN_HOLDS && line_moves;

        (window.percent() >= limit / 2.0).then_some(self)
    }

    /// Returns the percentage of attempts that timed out in the last two minutes. The value changes
    /// only every ten seconds.
    pub(crate) fn percent(&self) -> u32 {
        Attempts::sum(&self.steps[1..]).percent().round() as u32
    }

    /// Moves the window forward until `steps[0]` contains `now`. The oldest steps drop out, and the
    /// new ones start empty.
    fn advance(&mut self, now: Timestamp) {
        // If the clock has gone back, the attempts count for a step that begins now.
        self.newest_step = self.newest_step.min(now);
        self.since = self.since.min(now);

        let passed = (now.0.saturating_sub(self.newest_step.0)) / STEP_MS;
        self.newest_step.0 += passed * STEP_MS;

        let passed = usize::try_from(passed).map_or(0, |passed| passed.min(self.steps.len()));
        self.steps.rotate_right(passed);
        self.steps[..passed].fill(Attempts::default());
    }
}
