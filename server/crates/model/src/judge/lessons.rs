//! Connects a reported incident with the long holds, claims or pauses that caused it. This answers
//! two questions: whether a hold, claim or pause is running at the same locks or queues now, and
//! whether the console has learned a higher time limit from the incident.

use std::ops::RangeInclusive;

use zooscope_protocol::fact::limit::{Lesson, LessonState, Limit};
use zooscope_protocol::finding::holds::Demand;
use zooscope_protocol::{Finding, FindingCode, Severity, Timestamp, ZnodePath};

use super::findings::{claim_limit, pause_limit};
use super::holds::JudgedLock;
use super::stall::{Past, Stall, Victims};
use crate::learn::baseline::{BaselineKey, Measure};
use crate::learn::hold_key;
use crate::state::ClusterState;

/// The part of an incident that is about holds, claims or pauses which took too long.
#[derive(Debug, Clone)]
pub struct StallPeriod<'a> {
    findings: Vec<&'a Finding>,
    pub(crate) period: RangeInclusive<Timestamp>,
}

/// A hold, a claim or a pause that has not ended yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RunningStall {
    pub since: Timestamp,
    /// The length in milliseconds at which the stall becomes a warning.
    pub warn_ms: u64,
}

impl<'a> StallPeriod<'a> {
    /// Selects the findings of an incident that depend on a learned limit. Returns `None` if there
    /// are none.
    ///
    /// `findings` must be about the incident's own lock, queue or deadlock. `period` runs from the
    /// start of the incident until it was last seen.
    pub fn new(
        findings: impl IntoIterator<Item = &'a Finding>,
        period: RangeInclusive<Timestamp>,
    ) -> Option<Self> {
        let all = findings.into_iter();
        let findings: Vec<&Finding> = all.filter(|it| measure_of(it).is_some()).collect();
        (!findings.is_empty()).then_some(Self { findings, period })
    }

    /// Returns the keys of the baselines that the incident affects. Each comes with the path of its
    /// lock or queue, and with the kind of victims, which decides the minimum limit.
    pub(crate) fn baselines(
        &self,
        state: &ClusterState,
    ) -> Vec<(BaselineKey, &'a ZnodePath, Victims)> {
        let mut baselines = Vec::new();

        for finding in &self.findings {
            let deadlocked = finding.deadlocked_locks().into_iter();
            for path in deadlocked.chain(finding.about.path()) {
                let (key, victims) = match measure_of(finding) {
                    Some(measure @ Measure::Claim) => {
                        (BaselineKey::of_queue(path, measure), Victims::Backlog)
                    }
                    Some(measure @ Measure::Pause) => {
                        (BaselineKey::of_queue(path, measure), Victims::DueItems)
                    }
                    Some(Measure::Hold) | None => hold_baseline(state, path, finding),
                };
                baselines.push((key, path, victims));
            }
        }
        baselines
    }

    /// Returns the oldest hold, claim or pause that is running now at the locks or queues of the
    /// incident. It may still be within its limit.
    pub fn running_stall(&self, state: &ClusterState) -> Option<RunningStall> {
        let running = self
            .baselines(state)
            .into_iter()
            .filter_map(|(key, path, _)| {
                let (since, limit) = match key.measure {
                    Measure::Hold => (
                        state.observations.tenure(path)?.since,
                        JudgedLock::at(state, path)?.limit(None),
                    ),
                    Measure::Claim => (
                        state.queue(path)?.taken_items.since?,
                        claim_limit(state, path, state.queue(path)?)?,
                    ),
                    Measure::Pause => (
                        state.observations.flow(path)?.rhythm.pause?.since,
                        pause_limit(state, path, state.queue(path)?)?,
                    ),
                };
                Some(RunningStall {
                    since,
                    warn_ms: limit.warn_ms,
                })
            });
        running.min_by_key(|stall| stall.since)
    }

    /// Returns the time limit that the incident has raised, or is going to raise. The console
    /// learns from long durations that end by themselves, so an incident can make it more tolerant.
    ///
    /// For each affected baseline, this computes the warning time as if the incident had never
    /// happened. It compares that with the warning time now, after the incident is over, and after
    /// the clients have shown that they were only slow. The first of these that is clearly higher
    /// is returned. A limit that a setting states is never raised.
    pub fn lesson(&self, state: &ClusterState, now: Timestamp) -> Option<Lesson> {
        let mut baselines = self.baselines(state).into_iter();

        baselines.find_map(|(key, path, victims)| {
            let baseline = state.lessons().baseline(&key.path, key.measure)?;
            let effect = baseline.effect(&key, &self.period, now)?;
            let limit = match key.measure {
                Measure::Hold => Limit::Hold,
                Measure::Claim => Limit::Claim,
                Measure::Pause => Limit::Pause,
            };

            // This closure gives the warning time that a stall would have with a given ordinary
            // time.
            let warn_ms = |time| {
                let stall = Stall {
                    blocker: None,
                    lasted_ms: 0,
                    victims,
                    past: Past::with_time(state, &key, *self.period.end(), time),
                    stated_s: state.declarations().limit(path, limit),
                    ceiling: Severity::Critical,
                };
                stall.limit(&state.thresholds).warn_ms
            };

            // Durations vary a little from one run to the next, so a rise of up to 5 % is ignored.
            let earlier_warn_ms = warn_ms(effect.without);
            let (time, lesson_state) = [
                (effect.present, LessonState::Learned),
                (effect.when_over, LessonState::Pending),
                (effect.if_confirmed, LessonState::Unconfirmed),
            ]
            .into_iter()
            .find(|(time, _)| warn_ms(*time) > earlier_warn_ms + earlier_warn_ms / 20)?;

            Some(Lesson {
                limit,
                earlier_warn_ms,
                warn_ms: warn_ms(time),
                is_scheduled: time?.is_scheduled,
                state: lesson_state,
            })
        })
    }
}

fn measure_of(finding: &Finding) -> Option<Measure> {
    match finding.code() {
        FindingCode::HeldLong | FindingCode::HeldLongOrElection | FindingCode::Deadlock => {
            Some(Measure::Hold)
        }
        FindingCode::TakenLong => Some(Measure::Claim),
        FindingCode::NoConsumer | FindingCode::QueueGrows => Some(Measure::Pause),
        _ => None,
    }
}

/// Returns the baseline and the kind of victims for a finding about a hold. If the lock is gone by
/// now, as short-lived locks often are, the key is derived from its path alone.
fn hold_baseline(
    state: &ClusterState,
    path: &ZnodePath,
    finding: &Finding,
) -> (BaselineKey, Victims) {
    let hold = finding.long_hold();
    let holder = hold.and(finding.members.first());
    let key = match state.lock(path).zip(holder) {
        Some((lock, holder)) => hold_key(path, lock, holder),
        None => BaselineKey::of_lock(path),
    };

    match hold.map(|hold| hold.demand) {
        Some(Demand::Attempts | Demand::Unknown) => (key, Victims::Unknown),
        Some(Demand::Waiters | Demand::Watchers) | None => (key, Victims::Waiting(0)),
    }
}
