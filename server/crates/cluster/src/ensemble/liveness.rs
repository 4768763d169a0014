//! Detects that the console no longer watches a cluster, from the status of its mirror.

use std::time::Duration;

use zooscope_protocol::finding::console::NoLiveData;
use zooscope_protocol::mirror_error::MirrorError;
use zooscope_protocol::{ClusterStatus, Finding, FindingFact, FindingScope, Severity};

use super::round::{Round, Streak};

const MAX_STALL: Duration = Duration::from_secs(2 * 60);

#[derive(Debug, Default)]
pub(crate) struct Liveness {
    /// `None` while the mirror is live.
    fact: Option<NoLiveData>,
    /// Only live data ends the finding, because a new scan may fail like the last one.
    is_reported: bool,
    /// The rounds with neither an outage nor progress of a scan.
    stalled: Streak,
    scanned_batches: u64,
}

impl Liveness {
    /// Continues an earlier run, from the findings of its open incidents.
    pub(crate) fn resume<'a>(mut open: impl Iterator<Item = &'a Finding>) -> Self {
        let fact = open.find_map(|finding| match finding.statement.fact()? {
            FindingFact::NoLiveData(fact) => Some(fact.clone()),
            _ => None,
        });

        Self {
            is_reported: fact.is_some(),
            fact,
            ..Self::default()
        }
    }

    /// It is a fault of the console, so it does not change the health of the ensemble.
    pub(super) fn observe(&mut self, round: &Round, is_outage: bool) -> Option<Finding> {
        let mirror = &round.mirror;
        let is_scanning = round.scanned_batches != self.scanned_batches;
        let is_live = mirror.status == ClusterStatus::Live;
        self.scanned_batches = round.scanned_batches;
        self.stalled
            .advance(!is_live && !is_scanning && !is_outage, round.now);

        if is_live {
            self.fact = None;
            self.is_reported = false;
            return None;
        }

        // The scan that ends an incident is not its cause.
        let fact = self.fact.get_or_insert(NoLiveData {
            since: mirror.since,
            cause: None,
        });
        if let Some(error) = &mirror.error
            && let Some(cause) = error.fact()
            && (!self.is_reported || *cause != MirrorError::Rescanning)
        {
            fact.cause = Some(Box::new(cause.clone()));
        }

        self.is_reported |= mirror.status == ClusterStatus::TooLarge
            || self.stalled.duration(round.now) >= MAX_STALL;
        self.is_reported.then(|| {
            Finding::new(
                fact.clone(),
                Severity::Critical,
                FindingScope::Ensemble,
                Vec::new(),
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use zooscope_host::clock::ClockReading;
    use zooscope_protocol::Timestamp;
    use zooscope_protocol::fact::Statement;

    use super::*;

    fn round_with(status: ClusterStatus) -> Round {
        let mut round = Round::for_tests(ClockReading {
            instant: Instant::now(),
            time: Timestamp(0),
        });
        round.mirror.status = status;
        round
    }

    #[test]
    fn large_tree_is_critical_until_the_mirror_is_live() {
        let mut round = round_with(ClusterStatus::TooLarge);
        let error = MirrorError::TreeTooLarge {
            limit_bytes: 1 << 30,
        };
        round.mirror.error = Some(Statement::from(error));

        let finding = Liveness::default().observe(&round, false).unwrap();
        assert_eq!(finding.severity, Severity::Critical);
        assert!(finding.statement.to_string().contains("memory"));

        let mut restarted = Liveness::resume(std::iter::once(&finding));
        let mut observe = |status| restarted.observe(&round_with(status), false);
        assert_eq!(observe(ClusterStatus::Scanning), Some(finding));
        assert_eq!(observe(ClusterStatus::Live), None);
        assert_eq!(observe(ClusterStatus::Stale), None);
    }

    #[test]
    fn two_minutes_count_without_a_scan_or_an_outage() {
        let reported_after = |batches_per_second: u64, outage_seconds: u32| {
            let mut liveness = Liveness::default();
            let mut round = round_with(ClusterStatus::Stale);
            (0..600_u32).find(|second| {
                round.now.instant += Duration::from_secs(1);
                round.scanned_batches += batches_per_second;
                liveness.observe(&round, *second < outage_seconds).is_some()
            })
        };

        assert_eq!(reported_after(0, 0), Some(120));
        assert_eq!(reported_after(0, 300), Some(420));
        assert_eq!(reported_after(1, 0), None);
    }
}
