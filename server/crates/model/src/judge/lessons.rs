//! Connects an incident with the holds, claims and pauses behind it: whether another one is running, and what they have done to the limit.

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

/// A hold, a claim or a pause that still lasts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RunningStall {
    pub since: Timestamp,
    /// After how many milliseconds it is a warning.
    pub warn_ms: u64,
}

impl<'a> StallPeriod<'a> {
    /// `findings` are those about the incident's own lock, queue or deadlock. `period` lasts from its start until it was last seen.
    /// Returns `None` if no finding has to do with a learned limit.
    pub fn new(
        findings: impl IntoIterator<Item = &'a Finding>,
        period: RangeInclusive<Timestamp>,
    ) -> Option<Self> {
        let all = findings.into_iter();
        let findings: Vec<&Finding> = all.filter(|it| measure_of(it).is_some()).collect();
        (!findings.is_empty()).then_some(Self { findings, period })
    }

    /// Each baseline comes with its lock or queue, and with the victims that decide its lowest limit.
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

    /// Returns the longest-running hold, claim or pause of the same kind, which may still be within its limit.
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

    /// Returns the limit that the incident has raised, or will raise once it counts. A time that a setting states is never raised.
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

            // Durations vary a little from one run to the next, and that is no news.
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

/// The directory of a short-lived lock may be gone by now.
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
