//! Finds a period in which a time series was higher than before, by more than chance can explain.
//!
//! The search tries every period, and takes the one that differs most from the rest. The
//! significance test allows for two effects that are usual where clients queue: columns vary more
//! than their individual values would suggest, and neighbouring columns are correlated.

use std::ops::Range;

/// The count, the sum and the sum of squares of the values in one column of time.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Sample {
    /// The number of values. For a rate, this is the number of seconds.
    pub(super) weight: f64,
    pub(super) sum: f64,
    pub(super) squares: f64,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Series {
    /// The values are the logarithms of hold times.
    Holds,
    /// The values are counts of requests. If requests are independent, the variance of a count
    /// equals its mean.
    Requests,
}

/// The minimum amount of data that is needed both before a change and after it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Minimum {
    pub(super) columns: usize,
    pub(super) weight: f64,
}

impl Sample {
    pub(super) fn total(samples: &[Self]) -> Self {
        samples.iter().fold(Self::default(), |total, sample| Self {
            weight: total.weight + sample.weight,
            sum: total.sum + sample.sum,
            squares: total.squares + sample.squares,
        })
    }

    pub(super) fn mean(self) -> f64 {
        self.sum / self.weight
    }

    fn variance(self, series: Series) -> f64 {
        /// A floor for the variance. Without it, holds of identical length would make even the
        /// smallest difference significant.
        const MIN_VARIANCE: f64 = 0.1 * 0.1;

        match series {
            Series::Holds => (self.squares / self.weight - self.mean().powi(2)).max(MIN_VARIANCE),
            Series::Requests => self.sum.max(1.0) / self.weight,
        }
    }
}

/// Returns the run of columns that stands out most above all other columns. Takes quadratic time in
/// the number of columns.
pub(super) fn highest_period(samples: &[Sample], minimum: Minimum) -> Option<Range<usize>> {
    let total = Sample::total(samples);

    // Compute two prefix sums: the total weight before each column, and how far the values before
    // it exceed the mean in total.
    let mut prefixes = vec![(0.0, 0.0)];
    for sample in samples {
        let (weight, excess) = prefixes[prefixes.len() - 1];
        let own = sample.sum - sample.weight * total.mean();
        prefixes.push((weight + sample.weight, excess + own));
    }

    let mut best = (0.0, 0..0);
    for (start, (weight_before, excess_before)) in prefixes.iter().enumerate() {
        if start < minimum.columns || *weight_before < minimum.weight {
            continue;
        }

        let ends = prefixes.iter().enumerate().skip(start + minimum.columns);
        for (end, (weight, excess)) in ends {
            let (weight, excess) = (weight - weight_before, excess - excess_before);
            if excess > 0.0 && weight >= minimum.weight {
                // The score is the squared excess divided by a term that is proportional to its
                // variance. That makes periods of different lengths comparable.
                let score = excess * excess / (weight * (total.weight - weight));
                if score > best.0 {
                    best = (score, start..end);
                }
            }
        }
    }

    let (_, period) = best;
    (!period.is_empty()).then(|| extended(samples, period, minimum))
}

/// Adjusts both ends of a period that the search has found.
///
/// The period runs to the last column, unless enough later values have returned towards the earlier
/// level. If the period begins with empty columns, its start moves to the middle of them.
fn extended(samples: &[Sample], period: Range<usize>, minimum: Minimum) -> Range<usize> {
    let [before, inside, after] = [0..period.start, period.clone(), period.end..samples.len()]
        .map(|columns| Sample::total(&samples[columns]));
    let has_ended = samples.len() - period.end >= minimum.columns
        && after.weight >= minimum.weight
        && after.mean() < before.mean().midpoint(inside.mean());

    let first = samples[period.clone()].iter();
    let empty = first.take_while(|sample| sample.weight == 0.0).count();
    period.start + empty / 2..if has_ended { period.end } else { samples.len() }
}

/// Returns the number of standard errors by which the mean of a period exceeds the mean of the
/// columns before it.
pub(super) fn significance(samples: &[Sample], period: &Range<usize>, series: Series) -> f64 {
    const MAX_CORRELATION: f64 = 0.9;

    let parts = [&samples[..period.start], &samples[period.clone()]];
    let [before, inside] = parts.map(Sample::total);
    if before.weight == 0.0 || inside.weight == 0.0 {
        return 0.0;
    }

    // A residual is the distance of one column from the mean of its part, in standard deviations.
    // If all values were independent, the residuals would have a variance of 1 and no correlation.
    let mut residuals = Vec::new();
    for (columns, total) in parts.into_iter().zip([before, inside]) {
        let filled = columns.iter().filter(|sample| sample.weight > 0.0);
        residuals.extend(filled.map(|sample| {
            (sample.sum - sample.weight * total.mean())
                / (sample.weight * total.variance(series)).sqrt()
        }));
    }

    // Measure how much more the residuals vary than that (`dispersion`), and how alike neighbouring
    // ones are (`correlation`). Both make a difference by chance more likely, so they inflate the
    // variance. The correlation enters with the factor of a first-order autoregressive series.
    let squares: f64 = residuals.iter().map(|residual| residual * residual).sum();
    let neighbours: f64 = residuals.windows(2).map(|pair| pair[0] * pair[1]).sum();
    let correlation = (neighbours / squares.max(1.0)).clamp(0.0, MAX_CORRELATION);
    let dispersion = squares / (residuals.len() as f64 - 2.0).max(1.0);
    let inflation = (dispersion * (1.0 + correlation) / (1.0 - correlation)).max(1.0);

    // The few values of a short period may be alike by chance, so assume at least the variance of
    // the earlier values.
    let inside_variance = inside.variance(series).max(before.variance(series));
    let variance = before.variance(series) / before.weight + inside_variance / inside.weight;
    (inside.mean() - before.mean()) / (variance * inflation).sqrt()
}
