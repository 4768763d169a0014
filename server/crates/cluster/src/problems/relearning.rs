//! Keeps an incident open after a restart or a gap in live data. Some findings are based on changes
//! that are observed over time, so their absence proves nothing until the console has watched for
//! long enough again.

use std::time::{Duration, Instant};

use zooscope_model::Thresholds;
use zooscope_protocol::finding::holds::Demand;
use zooscope_protocol::finding::{Evidence, Threshold};
use zooscope_protocol::{Finding, Timestamp};

use super::incident_record::IncidentRecord;

#[derive(Debug)]
pub(super) struct Relearning {
    began: Timestamp,
    time_to_detect: Duration,
    /// The time by which the console should have found the fault again. It is set when live data
    /// arrives.
    deadline: Option<Instant>,
}

impl Relearning {
    /// Returns `None` if the incident has no finding that needs time to return after a restart.
    pub(super) fn after_restart(
        record: &IncidentRecord,
        thresholds: &Thresholds,
        now: Timestamp,
    ) -> Option<Self> {
        let findings = record.findings();
        let times = findings.filter_map(|finding| time_to_detect(finding, record, thresholds));

        Some(Self {
            began: now,
            time_to_detect: times.max().filter(|_| record.gone_at.is_none())?,
            deadline: None,
        })
    }

    /// Returns `None` if a gap costs none of the incident's evidence. It costs that of a rate,
    /// whose window moves on although nothing is counted.
    pub(super) fn after_gap(
        record: &IncidentRecord,
        thresholds: &Thresholds,
        now: Timestamp,
    ) -> Option<Self> {
        Self::after_restart(record, thresholds, now).filter(|_| record.findings().any(is_rate))
    }

    /// Starts the timer, or moves it past a gap. `lapse` is the length of the gap, or `None` if the
    /// timer must start again.
    pub(super) fn resume(&mut self, lapse: Option<Duration>, now: Instant) {
        self.deadline = Some(match self.deadline.zip(lapse) {
            Some((deadline, lapse)) => deadline + lapse,
            None => now + self.time_to_detect,
        });
    }

    /// Returns whether the fault may still exist, although the console has not found it again yet.
    pub(super) fn may_continue(&self, record: &IncidentRecord, now: Instant) -> bool {
        // A rate does not depend on one holder, so the end of a hold says nothing about it.
        let is_fixed = if record.blockers.is_empty() || record.findings().any(is_rate) {
            record.acted_at > Some(self.began)
        } else {
            record.blockers.iter().all(|blocker| blocker.end.is_some())
        };

        !is_fixed && self.deadline.is_none_or(|deadline| now < deadline)
    }
}

/// Whether a finding counts events within a window of time.
fn is_rate(finding: &Finding) -> bool {
    matches!(
        finding.profile().evidence,
        Evidence::Changes(Threshold::LeaderChanges | Threshold::Overload | Threshold::Returns)
    )
}

/// Returns how long the console may need to detect a finding of an incident again, or `None` if the
/// finding is not based on changes that must be observed over time.
fn time_to_detect(
    finding: &Finding,
    record: &IncidentRecord,
    thresholds: &Thresholds,
) -> Option<Duration> {
    if let Evidence::Changes(threshold) = finding.profile().evidence {
        return Some(thresholds.time_to_detect(threshold));
    }

    // A hold may have been found from other clients' failed attempts to get the lock. If those are
    // rare, detection takes longer than any threshold. So allow twice as long as the first
    // detection took, which includes the wait for the first attempt.
    let hold = finding.long_hold()?;
    let first_time = Duration::from_millis(hold.since.millis_until(record.since));
    let time = thresholds.time_to_detect(Threshold::Held);
    (hold.has_timeouts || hold.demand == Demand::Attempts)
        .then(|| time.max(first_time.saturating_mul(2)))
}
