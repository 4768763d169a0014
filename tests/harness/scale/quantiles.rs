//! Percentiles of durations.

use std::time::Duration;

/// The measured durations, in ascending order.
#[derive(Debug, Clone, Default)]
pub struct Quantiles(Vec<Duration>);

impl Quantiles {
    pub fn of(mut sample: Vec<Duration>) -> Self {
        sample.sort_unstable();
        Self(sample)
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns a percentile of the durations, or zero if there are none.
    pub fn percentile(&self, percent: f64) -> Duration {
        let rank = (percent / 100.0 * self.0.len() as f64).ceil();
        self.0
            .get((rank as usize).saturating_sub(1))
            .copied()
            .unwrap_or_default()
    }
}

pub fn format_millis(duration: Duration) -> String {
    let millis = duration.as_secs_f64() * 1_000.0;
    match millis {
        ..10.0 => format!("{millis:.2} ms"),
        10.0..1_000.0 => format!("{millis:.0} ms"),
        _ => format!("{:.2} s", millis / 1_000.0),
    }
}
