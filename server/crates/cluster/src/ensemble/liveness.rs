//! Detects that the console itself has had no live data about a cluster for too long, from the
//! status of the mirror (the console's copy of the tree).

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use zooscope_protocol::fact::mirror_error::MirrorError;
use zooscope_protocol::finding::console::NoLiveData;
use zooscope_protocol::{ClusterStatus, Finding, FindingFact, FindingScope, Severity, Timestamp};

use super::round::Round;

/// The total time without live data within one [`WINDOW`] that counts as a problem, whether it is
/// one interruption or many.
const MAX_STALL: Duration = Duration::from_secs(2 * 60);
const WINDOW: Duration = Duration::from_secs(5 * 60);
/// A finding about repeated interruptions ends when they add up to less than this within the last
/// [`RECOVERY_WINDOW`].
const RECOVERED_STALL: Duration = Duration::from_secs(10);
const RECOVERY_WINDOW: Duration = Duration::from_secs(60);
/// If two rounds are further apart, the console itself was paused.
const MAX_ROUND: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(crate) struct Liveness {
    /// The details of the current problem, which may not be reported yet. It is `None` while the
    /// mirror is live and nothing is reported.
    fact: Option<NoLiveData>,
    /// Whether the finding is being reported. Only live data ends it, because a new scan may fail
    /// like the last one.
    is_reported: bool,
    /// The recent rounds without live data that no outage explains, the oldest first.
    stalls: VecDeque<Stall>,
    /// How long the current scan has made no progress.
    scan_stall: Duration,
    scanned_batches: u64,
    last_round: Option<Instant>,
    last_live: Option<Instant>,
}

#[derive(Debug)]
struct Stall {
    until: Instant,
    length: Duration,
    /// The time of the mirror's last status change before this stall.
    since: Timestamp,
}

impl Liveness {
    /// Continues an earlier run, from the findings of its open incidents.
    pub(crate) fn resume<'a>(mut open: impl Iterator<Item = &'a Finding>) -> Self {
        let fact = open.find_map(|finding| match finding.statement.fact()? {
            FindingFact::NoLiveData(fact) => Some(fact.clone()),
            _ => None,
        });

        // The new run has seen no interruption yet, so the finding ends as soon as the mirror is
        // live.
        Self {
            is_reported: fact.is_some(),
            fact,
            ..Self::default()
        }
    }

    /// Returns a finding if the mirror has been without live data for too long. This is a fault of
    /// the console, so it does not affect the health of the ensemble.
    pub(super) fn observe(&mut self, round: &Round, is_outage: bool) -> Option<Finding> {
        let mirror = &round.mirror;
        let now = round.now.instant;
        let is_live = mirror.status == ClusterStatus::Live;
        self.count(round, is_outage);

        let is_intermittent = self.fact.as_ref().is_some_and(|it| it.is_intermittent);
        let has_recovered =
            !is_intermittent || self.stalled_within(RECOVERY_WINDOW, now) < RECOVERED_STALL;
        if is_live && self.is_reported && has_recovered {
            self.is_reported = false;
            self.stalls.clear();
        }
        if is_live && !self.is_reported {
            self.fact = None;
            return None;
        }

        // `scan_stall` counts towards the time without live data. The cause is updated from the
        // mirror's error, with one exception: once the problem is reported, a rescan is part of the
        // recovery, and must not replace the real cause.
        let stalled = self.stalled_within(WINDOW, now) + self.scan_stall;
        let fact = self.fact.get_or_insert(NoLiveData {
            since: mirror.since,
            cause: None,
            is_intermittent: false,
        });
        if let Some(error) = &mirror.error
            && let Some(cause) = error.fact()
            && (!self.is_reported || *cause != MirrorError::Rescanning)
        {
            fact.cause = Some(Box::new(cause.clone()));
        }

        if !self.is_reported && stalled >= MAX_STALL {
            self.is_reported = true;

            // If enough of the stalled time lies before the mirror was last live, the problem
            // consists of repeated interruptions, and dates from the first of them.
            let last_live = self.last_live;
            let earlier = self
                .stalls
                .iter()
                .take_while(|it| Some(it.until) < last_live);
            let earlier: Duration = earlier.map(|stall| stall.length).sum();
            if let Some(first) = self.stalls.front().filter(|_| earlier >= RECOVERED_STALL) {
                fact.since = first.since;
                fact.is_intermittent = true;
            }
        }

        self.is_reported |= mirror.status == ClusterStatus::TooLarge;
        self.is_reported.then(|| {
            Finding::new(
                fact.clone(),
                Severity::Critical,
                FindingScope::Ensemble,
                Vec::new(),
            )
        })
    }

    /// Adds the time since the last round to the stalls, unless the mirror is live or has a good
    /// reason not to be.
    fn count(&mut self, round: &Round, is_outage: bool) {
        let (mirror, now) = (&round.mirror, round.now.instant);
        let length = now.duration_since(self.last_round.replace(now).unwrap_or(now));
        let length = length.min(MAX_ROUND);

        let batches = std::mem::replace(&mut self.scanned_batches, round.scanned_batches);
        let error = mirror.error.as_ref().and_then(|error| error.fact());
        let is_scanning =
            mirror.status == ClusterStatus::Scanning || error == Some(&MirrorError::Rescanning);
        let scan_stall = std::mem::take(&mut self.scan_stall);

        self.stalls
            .retain(|stall| !is_outage && now.duration_since(stall.until) < WINDOW);
        if mirror.status == ClusterStatus::Live {
            self.last_live = Some(now);
        } else if is_outage || batches != round.scanned_batches {
            // An outage is reported as a separate problem, and a scan that makes progress may take
            // as long as it needs.
        } else if is_scanning {
            self.scan_stall = scan_stall + length;
        } else {
            self.stalls.push_back(Stall {
                until: now,
                length: scan_stall + length,
                since: mirror.since,
            });
        }
    }

    fn stalled_within(&self, window: Duration, now: Instant) -> Duration {
        let stalls = self.stalls.iter();
        let recent = stalls.filter(|stall| now.duration_since(stall.until) < window);
        recent.map(|stall| stall.length).sum()
    }
}

#[cfg(test)]
mod tests {
    use zooscope_host::clock::ClockReading;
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
        // Returns the second at which a stale mirror is first reported, if its scan advances at the
        // given rate and an outage lasts for the first `outage_seconds`.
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
        assert_eq!(reported_after(0, 300), Some(419));
        assert_eq!(reported_after(1, 0), None);
    }

    /// Simulates one hour, and returns the seconds at which there is a finding. `status_at` returns
    /// the mirror's status and its count of scanned batches for each second.
    fn reported_seconds(status_at: impl Fn(u64) -> (ClusterStatus, u64)) -> Vec<u64> {
        let mut liveness = Liveness::default();
        let mut round = round_with(ClusterStatus::Live);

        let is_reported = |second: &u64| {
            round.now.instant += Duration::from_secs(1);
            (round.mirror.status, round.scanned_batches) = status_at(*second);
            liveness.observe(&round, false).is_some()
        };
        (0..3_600).filter(is_reported).collect()
    }

    #[test]
    fn frequent_lapses_are_one_problem_and_rare_ones_are_none() {
        // For half an hour, the mirror is stale for 3 s of every `period`. With a period of 5 s,
        // that adds up to two minutes after about 200 s. With 20 s, it never does within one
        // window.
        let with_lapses = |period: u64| {
            reported_seconds(|second| match second < 1_800 && second % period < 3 {
                true => (ClusterStatus::Stale, 0),
                false => (ClusterStatus::Live, 0),
            })
        };

        let seconds = with_lapses(5);
        let (first, last) = (seconds[0], seconds[seconds.len() - 1]);
        assert!((195..205).contains(&first) && (1_800..1_860).contains(&last));
        assert_eq!(seconds, Vec::from_iter(first..=last));

        assert!(with_lapses(20).is_empty());
    }

    #[test]
    fn slow_scan_is_no_problem_until_it_stands_still() {
        // The scan finishes a batch every 30 s, and stops at second 1,800. It is reported two
        // minutes later.
        let seconds = reported_seconds(|second| (ClusterStatus::Scanning, second.min(1_800) / 30));
        assert_eq!(seconds[0], 1_920);
    }
}
