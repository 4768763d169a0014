//! Finds a period in which a time series was higher than before, and says how certain that is.
//!
//! The significance allows for two effects that are usual where clients queue: columns vary more
//! than their individual values would suggest, and neighbouring columns are correlated.

use std::ops::Range;

/// The shortest time that is compared with another.
pub(super) const MIN_PERIOD_MS: u64 = 45_000;
/// The number of standard errors from which a difference is certain, if it was not searched for.
pub(super) const MIN_SIGNIFICANCE: f64 = 3.0;
/// The same bound for a period that is the best of thousands.
pub(super) const MIN_SEARCH_SIGNIFICANCE: f64 = 5.0;
/// The same bound for the end of a change, which is the best of many.
const MIN_END_SIGNIFICANCE: f64 = 4.5;
/// A silence is no chance if this many events were to be expected during it.
const MIN_MISSING_EVENTS: f64 = 8.0;

/// The values of a series in one column of time.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Sample {
    /// The number of values. For a count, it is the amount that the count relates to, such as the
    /// number of seconds.
    pub(super) weight: f64,
    pub(super) sum: f64,
    pub(super) squares: f64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scale {
    /// The samples are sums of measured values, such as the logarithms of hold times.
    Level,
    /// The samples count independent events.
    Count,
    /// The samples count events, and the series is high where they are rare.
    Scarcity,
}

#[derive(Debug, Clone)]
pub(super) struct Series {
    pub(super) scale: Scale,
    pub(super) samples: Vec<Sample>,
}

/// The columns of a change, and the earlier ones with which they are compared.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Periods {
    pub(super) before: Range<usize>,
    pub(super) after: Range<usize>,
}

/// The time for which a lock or queue was recorded in each column.
#[derive(Debug, Clone)]
pub(super) struct Recording(pub(super) Vec<u64>);

impl Recording {
    pub(super) fn millis(&self, columns: &Range<usize>) -> u64 {
        self.0[columns.clone()].iter().sum()
    }

    pub(super) fn seconds(&self, columns: &Range<usize>) -> f64 {
        self.millis(columns) as f64 / 1_000.0
    }

    /// Whether chance cannot explain that the columns of `silence` have no events, if those of
    /// `active` have `events`.
    pub(super) fn is_absence(
        &self,
        silence: &Range<usize>,
        active: &Range<usize>,
        events: f64,
    ) -> bool {
        let expected = events * self.seconds(silence) / self.seconds(active);
        self.millis(silence) >= MIN_PERIOD_MS && expected >= MIN_MISSING_EVENTS
    }

    /// Returns the first column that has enough of `window` before it for a comparison.
    pub(super) fn first_comparable(&self, window: &Range<usize>) -> Option<usize> {
        const MIN_COLUMNS: usize = 3;

        let mut columns = window.clone().skip(MIN_COLUMNS);
        columns.find(|column| self.millis(&(window.start..*column)) >= MIN_PERIOD_MS)
    }
}

impl Sample {
    pub(super) fn count(count: u64, weight: f64) -> Self {
        Self {
            weight,
            sum: if weight > 0.0 { count as f64 } else { 0.0 },
            squares: 0.0,
        }
    }

    /// Returns the sample of one value, or an empty one.
    pub(super) fn value(value: Option<f64>) -> Self {
        value.map_or_else(Self::default, |value| Self {
            weight: 1.0,
            sum: value,
            squares: value * value,
        })
    }

    pub(super) fn mean(self) -> f64 {
        self.sum / self.weight
    }

    /// Returns the variance of measured values. It has a floor, because values that are all equal
    /// would make even the smallest difference significant.
    pub(super) fn variance(self) -> f64 {
        const MIN_VARIANCE: f64 = 0.1 * 0.1;

        (self.squares / self.weight - self.mean().powi(2)).max(MIN_VARIANCE)
    }
}

impl Series {
    pub(super) fn new(scale: Scale, samples: impl IntoIterator<Item = Sample>) -> Self {
        let samples = samples.into_iter().collect();
        Self { scale, samples }
    }

    pub(super) fn total(&self, columns: &Range<usize>) -> Sample {
        let samples = self.samples[columns.clone()].iter();
        samples.fold(Sample::default(), |total, sample| Sample {
            weight: total.weight + sample.weight,
            sum: total.sum + sample.sum,
            squares: total.squares + sample.squares,
        })
    }

    /// Returns the period of `window` that stands out most above the rest. `may_end` says whether
    /// a change can have ended at a column. Takes linear time.
    ///
    /// For two given levels, the most likely period is the run with the largest sum above the
    /// boundary between them. The levels are unknown, so the search tries one boundary for each
    /// scale of time. It then repeats the search with the levels of the best run.
    pub(super) fn highest_period(
        &self,
        window: &Range<usize>,
        recording: &Recording,
        may_end: impl Fn(usize) -> bool,
    ) -> Option<Periods> {
        const SCALES: i32 = 8;
        const REFINEMENTS: usize = 2;

        let searched = recording.first_comparable(window)?..window.end;
        let whole = Some(self.total(window)).filter(|it| it.weight > 0.0)?;
        let error = (self.variance(whole) / whole.weight).sqrt() * self.direction();

        let runs = (0..SCALES).filter_map(|scale| {
            let distance = 2.0 * (2_f64.powi(scale) - 1.0).sqrt();
            let run = self.extreme_run(&searched, whole.mean() + distance * error, 1.0)?;

            // The score is the squared excess, divided by a term that is proportional to its
            // variance. That makes runs of different lengths comparable.
            let inside = self.total(&run);
            let excess = inside.sum - inside.weight * whole.mean();
            let score = excess * excess / (inside.weight * (whole.weight - inside.weight));
            score.is_finite().then_some((score, run))
        });
        let (_, mut run) = runs.max_by(|a, b| a.0.total_cmp(&b.0))?;

        for _ in 0..REFINEMENTS {
            let boundary = self.boundary(&(window.start..run.start), &run);
            run = self.extreme_run(&searched, boundary, 1.0)?;
        }

        // Unless the change has certainly ended, its start is the one that fits all later columns.
        let end = self.end_of(&run, window, recording);
        let end = if may_end(end) { end } else { window.end };
        if end > run.end {
            for _ in 0..=REFINEMENTS {
                let boundary = self.boundary(&(window.start..run.start), &(run.start..end));
                run.start = self
                    .highest_end(&(searched.start..end), boundary)
                    .unwrap_or(run.start);
            }
        }

        // The change happened somewhere between the last low value and the first high one.
        let earlier = self.samples[searched.start..run.start].iter().rev();
        let start = run.start - earlier.take_while(|it| it.weight == 0.0).count() / 2;
        let periods = Periods {
            before: window.start..start,
            after: start..end,
        };

        match self.pause(&periods, recording) {
            Some(pause) => self.highest_period(&(pause.start..window.end), recording, may_end),
            None => Some(periods),
        }
    }

    /// Finds a pause between two episodes of a change that has recurred. The earlier episode may be
    /// a part of the change, or of the time before it.
    fn pause(
        &self,
        Periods { before, after }: &Periods,
        recording: &Recording,
    ) -> Option<Range<usize>> {
        /// The pause and both episodes are each the best of many.
        const MIN_PAUSE_SIGNIFICANCE: f64 = 6.5;

        let boundary = self.boundary(before, after);
        let within = self.extreme_run(after, boundary, -1.0);
        let earlier = self
            .extreme_run(before, boundary, 1.0)
            .map(|episode| episode.end..before.end);

        within.into_iter().chain(earlier).find(|pause| {
            let sides = [before.start..pause.start, pause.end..after.end];
            recording.millis(pause) >= MIN_PERIOD_MS
                && !self.is_clearly_higher(before, pause)
                && sides.iter().all(|side| {
                    let episode = self.extreme_run(side, boundary, 1.0);
                    episode
                        .is_some_and(|it| self.significance(pause, &it) >= MIN_PAUSE_SIGNIFICANCE)
                })
        })
    }

    /// Returns the column from which the remaining ones have the largest sum beyond `boundary`.
    pub(super) fn highest_end(&self, columns: &Range<usize>, boundary: f64) -> Option<usize> {
        let mut excess = 0.0;
        let mut best = (0.0, None);

        for column in columns.clone().rev() {
            excess += self.excess(column, boundary);
            if excess > best.0 {
                best = (excess, Some(column));
            }
        }
        best.1
    }

    /// Returns the run of columns with the largest sum above `boundary`, or below it if `sign` is
    /// negative.
    fn extreme_run(
        &self,
        columns: &Range<usize>,
        boundary: f64,
        sign: f64,
    ) -> Option<Range<usize>> {
        let (mut start, mut excess) = (columns.start, 0.0);
        let mut best = (0.0, None);

        for column in columns.clone() {
            excess += sign * self.excess(column, boundary);
            if excess > best.0 {
                best = (excess, Some(start..column + 1));
            } else if excess <= 0.0 {
                (start, excess) = (column + 1, 0.0);
            }
        }
        best.1
    }

    /// Returns the end of the change that a run shows. The change lasts, unless the later values
    /// have certainly returned, or no longer appear.
    fn end_of(&self, run: &Range<usize>, window: &Range<usize>, recording: &Recording) -> usize {
        let last = (run.end..window.end).rfind(|column| self.samples[*column].weight > 0.0);
        let end = last.map_or(run.end, |last| last + 1);

        let later = run.end..end;
        let earlier = window.start..run.start;
        let boundary = self.boundary(&earlier, run);
        let has_returned = recording.millis(&later) >= MIN_PERIOD_MS
            && !self.is_clearly_higher(&earlier, &later)
            && (self.total(&later).mean() - boundary) * self.direction() < 0.0
            && self.significance(&later, run) >= MIN_END_SIGNIFICANCE;

        let inside = self.total(run);
        let events = if self.scale == Scale::Level {
            inside.weight
        } else {
            inside.sum
        };
        if has_returned {
            run.end
        } else if recording.is_absence(&(end..window.end), run, events) {
            end
        } else {
            window.end
        }
    }

    /// Whether the values in `high` are probably higher than those in `low`, by at least a third.
    fn is_clearly_higher(&self, low: &Range<usize>, high: &Range<usize>) -> bool {
        const MIN_FACTOR: f64 = 1.33;

        let [before, after] = [low, high].map(|columns| self.total(columns).mean());
        let growth = if self.scale == Scale::Level {
            after - before
        } else {
            (after / before).ln()
        };
        growth * self.direction() >= MIN_FACTOR.ln()
            && self.significance(low, high) >= MIN_SIGNIFICANCE / 2.0
    }

    /// Returns the level that is as likely to belong to the one period as to the other.
    fn boundary(&self, one: &Range<usize>, other: &Range<usize>) -> f64 {
        let totals = [self.total(one), self.total(other)];
        if self.scale == Scale::Level {
            return totals[0].mean().midpoint(totals[1].mean());
        }

        let [one, other] = totals.map(|it| it.sum.max(0.5) / it.weight);
        (other - one) / (other / one).ln()
    }

    /// Returns the number of standard errors by which the series is higher in `high` than in `low`.
    pub(super) fn significance(&self, low: &Range<usize>, high: &Range<usize>) -> f64 {
        let [before, inside] = [low, high].map(|columns| self.total(columns));
        if before.weight == 0.0 || inside.weight == 0.0 {
            return 0.0;
        }

        let difference = (inside.mean() - before.mean()) * self.direction();
        let squared = if self.scale == Scale::Level {
            // The few values of a short period may be alike by chance, so they get at least the
            // variance of the others.
            let variance = inside.variance().max(before.variance());
            difference.powi(2) / (before.variance() / before.weight + variance / inside.weight)
        } else {
            // This is the likelihood ratio test of two Poisson rates, which also suits small
            // counts.
            let rate = (before.sum + inside.sum) / (before.weight + inside.weight);
            let counts = [before, inside].into_iter().filter(|it| it.sum > 0.0);
            2.0 * counts
                .map(|it| it.sum * (it.mean() / rate).ln())
                .sum::<f64>()
        };
        (squared.max(0.0) / self.inflation(low, high))
            .sqrt()
            .copysign(difference)
    }

    /// Returns the factor by which the variance of a mean is larger than it would be for
    /// independent values.
    pub(super) fn inflation(&self, one: &Range<usize>, other: &Range<usize>) -> f64 {
        const MAX_CORRELATION: f64 = 0.9;

        // One event in a column that expects hardly any would otherwise outweigh all others.
        let min_variance = if self.scale == Scale::Level { 0.0 } else { 0.5 };

        // A residual is the distance of one column from the mean of its period, in standard
        // deviations. For independent values, residuals have a variance of 1 and no correlation.
        let (mut count, mut squares, mut neighbours) = (0.0, 0.0, 0.0);
        for columns in [one, other] {
            let total = self.total(columns);
            let (mean, variance) = (total.mean(), self.variance(total));

            let mut previous = 0.0;
            for sample in self.samples[columns.clone()]
                .iter()
                .filter(|it| it.weight > 0.0)
            {
                let deviation = (sample.weight * variance).max(min_variance).sqrt();
                let residual = (sample.sum - sample.weight * mean) / deviation;
                count += 1.0;
                squares += residual * residual;
                neighbours += residual * previous;
                previous = residual;
            }
        }

        // The correlation enters with the factor of a first-order autoregressive series.
        let correlation = (neighbours / f64::max(squares, 1.0)).clamp(0.0, MAX_CORRELATION);
        let dispersion = squares / f64::max(count - 2.0, 1.0);
        (dispersion * (1.0 + correlation) / (1.0 - correlation)).max(1.0)
    }

    fn excess(&self, column: usize, boundary: f64) -> f64 {
        let sample = self.samples[column];
        (sample.sum - boundary * sample.weight) * self.direction()
    }

    fn variance(&self, total: Sample) -> f64 {
        match self.scale {
            Scale::Level => total.variance(),
            Scale::Count | Scale::Scarcity => total.sum.max(1.0) / total.weight,
        }
    }

    fn direction(&self) -> f64 {
        if self.scale == Scale::Scarcity {
            -1.0
        } else {
            1.0
        }
    }
}

impl Periods {
    /// Returns a value for the time before the change, and one for the change itself.
    pub(super) fn map<T>(&self, value: impl Fn(&Range<usize>) -> T) -> [T; 2] {
        [value(&self.before), value(&self.after)]
    }

    pub(super) fn overlaps(&self, columns: &Range<usize>) -> bool {
        self.after.start < columns.end && columns.start < self.after.end
    }
}
