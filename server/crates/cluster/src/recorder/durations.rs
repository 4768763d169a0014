//! The statistics of a lock's timeline: how long it was held and awaited, and how often it was
//! acquired.

use zooscope_model::sums::Grid;
use zooscope_model::{CountedTurn, TurnOutcome};
use zooscope_protocol::Timestamp;
use zooscope_protocol::history::{LockDurations, LockThroughput, RecordingGap};

use super::distribution::{Sample, histogram, percentiles};
use super::row::TurnCount;

/// With this many columns in the throughput chart, an hour has columns of 30 seconds.
const MAX_COLUMNS: u64 = 122;

/// The times of one contender.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tenure {
    pub(super) joined: Timestamp,
    pub(super) acquired: Option<Timestamp>,
    pub(super) ended: Option<Timestamp>,
    /// Whether the console saw both the arrival and the acquisition.
    pub(super) is_start_observed: bool,
    pub(super) is_end_observed: bool,
    /// Whether the contender's wait is visible. It is not at a single-znode lock, whose clients
    /// create the znode only when they get the lock.
    pub(super) shows_wait: bool,
}

impl Tenure {
    /// Returns whether the contender already held the lock when the console first saw it.
    fn was_found_holding(&self) -> bool {
        !self.is_start_observed && self.acquired == Some(self.joined)
    }
}

/// The recorded history of a lock in a time range that does not reach into the future.
#[derive(Debug)]
pub(super) struct Observation<'a> {
    pub(super) from: Timestamp,
    pub(super) to: Timestamp,
    pub(super) gaps: &'a [RecordingGap],
    pub(super) tenures: Vec<Tenure>,
    /// The counts of attempts at the lock that `tenures` does not show, for example because they
    /// were too short to be recorded. It is `None` if they cannot be counted.
    pub(super) missed: Option<&'a [TurnCount]>,
}

impl Observation<'_> {
    pub(super) fn durations(&self) -> LockDurations {
        let hold = |tenure: &Tenure| {
            let is_observed = tenure.is_start_observed && tenure.is_end_observed;
            // The length of a hold is unknown if it began and ended between two revisions.
            let is_brief = tenure.joined < tenure.acquired? && tenure.acquired == tenure.ended;
            self.sample(tenure.acquired?, tenure.ended, is_observed)
                .filter(|_| !is_brief)
        };
        let wait = |tenure: &Tenure| {
            let end = tenure.acquired.or(tenure.ended);
            self.sample(tenure.joined, end, tenure.is_start_observed)
                .filter(|_| tenure.shows_wait && !tenure.was_found_holding())
        };

        let held: Vec<Sample> = self.tenures.iter().filter_map(hold).collect();
        let waited: Vec<Sample> = self.tenures.iter().filter_map(wait).collect();
        let total = |counts: &[TurnCount]| {
            let missed = counts
                .iter()
                .filter(|it| it.kind != CountedTurn::SeenGiveUp);
            missed.map(|it| u64::from(it.count)).sum()
        };

        LockDurations {
            acquisitions: self.acquisitions().count() as u64,
            missed: self.missed.map(total),
            held_histogram: histogram(&held),
            waited_histogram: histogram(&waited),
            held: percentiles(held),
            waited: percentiles(waited),
            // Hand-over times are omitted if they are all zero. With most recipes, the first waiter
            // holds the lock as soon as the holder is gone.
            hand_over: percentiles(self.hand_overs()).filter(|hand_over| hand_over.max_ms > 0),
        }
    }

    pub(super) fn throughput(&self) -> LockThroughput {
        let grid = Grid::fitting((self.from, self.to), 1_000, MAX_COLUMNS);
        let columns = |counts: Vec<(Timestamp, u64)>| {
            let mut columns = vec![0; grid.count];
            for (at, count) in counts {
                if let Some(column) = grid.column_at(at) {
                    columns[column] += count;
                }
            }
            columns
        };

        let counts = |kind: CountedTurn| {
            let counts = self.missed.unwrap_or_default().iter();
            let counts = counts.filter(|count| count.kind == kind);
            Vec::from_iter(counts.map(|count| (count.at, u64::from(count.count))))
        };

        let unrecorded = counts(CountedTurn::Missed(TurnOutcome::GaveUp));
        let mut acquired = counts(CountedTurn::Missed(TurnOutcome::Acquired));
        let seen = self
            .acquisitions()
            .filter(|(tenure, _)| !tenure.was_found_holding());
        acquired.extend(seen.map(|(_, at)| (at, 1)));

        LockThroughput {
            from: grid.from,
            column_ms: grid.column_ms,
            acquisitions: columns(acquired),
            failed_attempts: columns(
                [unrecorded.clone(), counts(CountedTurn::SeenGiveUp)].concat(),
            ),
            unrecorded_failures: columns(unrecorded),
        }
    }

    fn acquisitions(&self) -> impl Iterator<Item = (&Tenure, Timestamp)> {
        self.tenures.iter().filter_map(|tenure| {
            let at = tenure.acquired?;
            (self.from..self.to).contains(&at).then_some((tenure, at))
        })
    }

    /// Measures the time from `start` to `end`, or returns `None` if that time is outside the
    /// range.
    fn sample(
        &self,
        start: Timestamp,
        end: Option<Timestamp>,
        is_observed: bool,
    ) -> Option<Sample> {
        let last_seen = end.map_or(self.to, |end| end.min(self.to));
        if start >= self.to || last_seen < self.from {
            return None;
        }

        // An end during a gap is only noticed after the gap, so the duration is only known up to
        // the start of the gap.
        let is_around = |gap: &&RecordingGap| {
            gap.since < last_seen && gap.until.is_none_or(|until| last_seen <= until)
        };
        let known_until = self
            .gaps
            .iter()
            .find(is_around)
            .map_or(last_seen, |gap| gap.since);

        Some(Sample {
            millis: start.millis_until(known_until),
            is_lower_bound: !is_observed || end != Some(known_until),
        })
    }

    /// Measures how long each waiter took to get the lock after the most recent release. A client
    /// that arrived after that release is skipped, because it was not waiting for it.
    fn hand_overs(&self) -> Vec<Sample> {
        let release = |tenure: &Tenure| tenure.acquired.and(tenure.ended);
        let mut releases: Vec<Timestamp> = self.tenures.iter().filter_map(release).collect();
        releases.sort_unstable();

        let hand_over = |(tenure, acquired): (&Tenure, Timestamp)| {
            let later = releases.partition_point(|at| *at <= acquired);
            let released = *releases.get(later.checked_sub(1)?)?;

            (tenure.is_start_observed && tenure.joined <= released).then(|| Sample {
                millis: released.millis_until(acquired),
                is_lower_bound: false,
            })
        };
        self.acquisitions().filter_map(hand_over).collect()
    }
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::fact::gap::GapCause;
    use zooscope_protocol::history::Percentiles;

    use super::*;

    fn tenure(joined: i64, acquired: Option<i64>, ended: Option<i64>) -> Tenure {
        Tenure {
            joined: Timestamp(joined),
            acquired: acquired.map(Timestamp),
            ended: ended.map(Timestamp),
            is_start_observed: true,
            is_end_observed: true,
            shows_wait: true,
        }
    }

    fn observation(tenures: Vec<Tenure>, gaps: &[RecordingGap]) -> Observation<'_> {
        Observation {
            from: Timestamp(1_000),
            to: Timestamp(5_000),
            gaps,
            tenures,
            missed: None,
        }
    }

    /// The longest duration, and whether it is a lower bound.
    fn longest(percentiles: Option<Percentiles>) -> Option<(u64, bool)> {
        percentiles.map(|all| (all.max_ms, all.lower_bounds_from_ms.is_some()))
    }

    #[test]
    fn lasting_hold_and_wait_count_as_lower_bounds() {
        let lasting = vec![tenure(0, Some(500), None), tenure(2_000, None, None)];
        let durations = observation(lasting, &[]).durations();
        assert_eq!(longest(durations.held), Some((4_500, true)));
        assert_eq!(longest(durations.waited), Some((3_000, true)));
        assert_eq!(durations.held_histogram.iter().sum::<u32>(), 1);

        let ended = vec![tenure(1_000, Some(1_100), Some(1_500))];
        let durations = observation(ended, &[]).durations();
        assert_eq!(longest(durations.held), Some((400, false)));
        assert_eq!(longest(durations.waited), Some((100, false)));
    }

    #[test]
    fn hold_counts_across_a_gap_but_not_into_one() {
        let gaps = [RecordingGap {
            since: Timestamp(2_000),
            until: Some(Timestamp(3_000)),
            cause: GapCause::FileDamaged.into(),
        }];
        let held_until = |ended| {
            let tenures = vec![tenure(1_000, Some(1_000), Some(ended))];
            longest(observation(tenures, &gaps).durations().held)
        };

        assert_eq!(held_until(4_000), Some((3_000, false)));
        assert_eq!(held_until(3_000), Some((1_000, true)));
    }

    #[test]
    fn found_holder_is_neither_a_wait_nor_throughput() {
        let found = Tenure {
            is_start_observed: false,
            ..tenure(1_000, Some(1_000), Some(3_500))
        };
        let observation = observation(vec![found, tenure(2_000, Some(3_500), None)], &[]);

        assert_eq!(observation.throughput().acquisitions, [0, 0, 1, 0]);
        let durations = observation.durations();
        assert_eq!(longest(durations.held), Some((2_500, true)));
        assert_eq!(durations.waited_histogram.iter().sum::<u32>(), 1);
    }

    #[test]
    fn missed_contenders_count_by_their_outcome() {
        let missed = [
            (1_500, CountedTurn::SeenGiveUp, 2),
            (2_500, CountedTurn::Missed(TurnOutcome::GaveUp), 3),
            (3_500, CountedTurn::Missed(TurnOutcome::Unknown), 5),
            (4_500, CountedTurn::Missed(TurnOutcome::Acquired), 7),
        ];
        let missed = missed.map(|(at, kind, count)| TurnCount {
            at: Timestamp(at),
            kind,
            count,
        });
        let recorded = Observation {
            missed: Some(&missed),
            ..observation(Vec::new(), &[])
        };

        let throughput = recorded.throughput();
        assert_eq!(throughput.failed_attempts, [2, 3, 0, 0]);
        assert_eq!(throughput.unrecorded_failures, [0, 3, 0, 0]);
        assert_eq!(throughput.acquisitions, [0, 0, 0, 7]);
        assert_eq!(recorded.durations().missed, Some(15));
    }

    #[test]
    fn wait_that_cannot_be_seen_is_unknown() {
        let hold = Tenure {
            shows_wait: false,
            ..tenure(2_000, Some(2_000), Some(3_000))
        };
        let durations = observation(vec![hold], &[]).durations();
        assert_eq!(
            (durations.waited, longest(durations.held)),
            (None, Some((1_000, false)))
        );
    }
}
