//! Whether the backlog of a queue rises or falls, from the samples of the last minute. The backlog
//! is the items that are due and not taken.

use zooscope_protocol::{QueueKind, Timestamp};

use super::flow::{QueueFlow, RATE_WINDOW_MS};
use super::sample::Sample;
use crate::recognize::queue_items::QueueItems;
use crate::recognize::recipes::DetectedQueue;
use crate::saturating_u32;
use crate::tree::thresholds::Thresholds;

/// The smallest backlog that matters. Fewer items than this come and go in every busy queue.
const MIN_BACKLOG: u32 = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BacklogTrend {
    Rising,
    /// The backlog is falling. `empty_in_ms` is set only while it falls at a steady rate.
    Falling {
        empty_in_ms: Option<u64>,
    },
    Level,
    Unclear,
}

/// Returns the number of items that are due and that no consumer has taken.
pub(super) fn backlog(queue: &DetectedQueue, items: &QueueItems<'_>, at: Timestamp) -> u32 {
    let due = match queue.kind {
        QueueKind::Delay => saturating_u32(items.due_count(at)),
        _ => queue.depth,
    };
    due.saturating_sub(queue.taken_items.in_flight.unwrap_or(0))
}

impl QueueFlow {
    /// The backlog at the last tick.
    pub(crate) fn backlog(&self) -> Option<u32> {
        Some(self.samples.back()?.backlog)
    }

    /// Whether the backlog is larger than when the oldest claim began. If other consumers are still
    /// taking items, the backlog must have stayed larger for a while.
    pub(crate) fn has_grown_since_claim(&self, thresholds: &Thresholds) -> bool {
        let lasting_ms = thresholds
            .min_overdue_ms()
            .saturating_sub(self.rhythm.pause_ms());
        self.oldest_claim
            .is_some_and(|(_, backlog)| low(&self.last_samples(lasting_ms)) > backlog)
    }

    /// Whether the backlog is falling steadily, and is already smaller than in the `earlier`
    /// sample.
    pub(crate) fn is_working_off(&self, earlier: Sample, thresholds: &Thresholds) -> bool {
        let trend = self.recent_trend(thresholds);
        matches!(
            trend,
            BacklogTrend::Falling {
                empty_in_ms: Some(_)
            }
        ) && self.is_below(earlier)
    }

    /// Whether the lowest backlog has risen over several periods. This detects slow growth, and
    /// growth from one batch to the next.
    pub(crate) fn has_rising_lows(&self, thresholds: &Thresholds) -> bool {
        self.growth.rising().is_some_and(|(first, highest)| {
            let is_falling = matches!(self.recent_trend(thresholds), BacklogTrend::Falling { .. });
            highest.backlog.saturating_sub(first.backlog) >= MIN_BACKLOG
                && !(is_falling && self.is_below(highest))
        })
    }

    /// Classifies the recent course of the backlog.
    ///
    /// A backlog that has just been nearly empty is level. Otherwise a fall since the peak is
    /// looked for first. If there is none, the window is split into thirds, and the backlog is
    /// rising if each third has a higher low than the one before.
    pub(crate) fn recent_trend(&self, thresholds: &Thresholds) -> BacklogTrend {
        const MIN_WINDOW_MS: u64 = 6_000;

        // The window is a tenth of the time after which growth counts as a problem. That threshold
        // is in seconds, so the factor 100 gives a tenth in milliseconds.
        let window_ms = thresholds
            .growing
            .saturating_mul(100)
            .clamp(MIN_WINDOW_MS, RATE_WINDOW_MS);
        let samples = self.last_samples(window_ms);
        if low(&self.last_samples(window_ms / 6)) < MIN_BACKLOG {
            return BacklogTrend::Level;
        }

        if let Some(fall) = fall(&samples) {
            let empty_in_ms = forecast_ms(fall).filter(|_| span_ms(fall) >= window_ms / 2);
            return BacklogTrend::Falling { empty_in_ms };
        }

        let Some(parts) = thirds(&samples).filter(|_| span_ms(&samples) >= window_ms / 2) else {
            return BacklogTrend::Unclear;
        };
        let [first, second, third] = parts.map(low);

        // A rise counts only if items have left in each third, because the backlog also rises
        // between two batches.
        let is_consumed = parts
            .iter()
            .all(|part| ends(part).is_some_and(|(start, end)| start.deleted != end.deleted));
        if is_consumed && first < second && second < third {
            BacklogTrend::Rising
        } else if third.saturating_sub(first) >= MIN_BACKLOG {
            BacklogTrend::Unclear
        } else {
            BacklogTrend::Level
        }
    }

    fn is_below(&self, earlier: Sample) -> bool {
        self.samples
            .back()
            .is_some_and(|last| last.backlog < earlier.backlog)
    }

    fn last_samples(&self, period_ms: u64) -> Vec<Sample> {
        let end = self.samples.back().map(|last| last.at).unwrap_or_default();
        let samples = self.samples.iter().copied();
        samples
            .filter(|sample| sample.at.millis_until(end) <= period_ms)
            .collect()
    }
}

/// The samples from the peak on, if the backlog has fallen since then and has not turned again.
fn fall(samples: &[Sample]) -> Option<&[Sample]> {
    let (index, _) = samples
        .iter()
        .enumerate()
        .max_by_key(|(_, sample)| sample.backlog)?;
    let since_peak = samples.get(index..)?;
    let (peak, last) = ends(since_peak)?;

    let fallen = peak.backlog.saturating_sub(last.backlog);
    let regained = last.backlog.saturating_sub(low(since_peak));
    let has_arrivals = samples.first()?.created != last.created;
    let min_fallen = if has_arrivals { MIN_BACKLOG } else { 1 };
    (fallen >= min_fallen && regained <= fallen / 4).then_some(since_peak)
}

/// Estimates the time until the backlog is empty. Returns `None` unless it has fallen at a similar
/// rate in each third of the samples.
fn forecast_ms(fall: &[Sample]) -> Option<u64> {
    const MAX_DEVIATION: f64 = 0.25;

    let rate = |samples: &[Sample]| {
        let fallen = ends(samples).map_or(0, |(first, last)| {
            first.backlog.saturating_sub(last.backlog)
        });
        f64::from(fallen) / span_ms(samples).max(1) as f64
    };

    let mean = rate(fall);
    let is_steady = thirds(fall)?
        .into_iter()
        .all(|part| (rate(part) - mean).abs() < mean * MAX_DEVIATION);
    is_steady.then_some((f64::from(fall.last()?.backlog) / mean) as u64)
}

/// Splits the samples into three parts. Each part begins with the last sample of the part before
/// it.
fn thirds(samples: &[Sample]) -> Option<[&[Sample]; 3]> {
    let steps = samples.len().checked_sub(1).filter(|steps| *steps >= 3)?;
    let part = |index: usize| samples.get(steps * index / 3..=steps * (index + 1) / 3);
    Some([part(0)?, part(1)?, part(2)?])
}

fn ends(samples: &[Sample]) -> Option<(&Sample, &Sample)> {
    samples.first().zip(samples.last())
}

fn span_ms(samples: &[Sample]) -> u64 {
    ends(samples).map_or(0, |(first, last)| first.at.millis_until(last.at))
}

fn low(samples: &[Sample]) -> u32 {
    samples
        .iter()
        .map(|sample| sample.backlog)
        .min()
        .unwrap_or(0)
}
