//! The visible part of the time axis.

use zooscope_protocol::Timestamp;

use crate::format::format_timestamp;

/// The width of a chart in its own units.
pub const CHART_WIDTH: f64 = 1_000.0;

pub const HOUR_MS: i64 = 3_600_000;
pub const DAY_MS: i64 = 24 * HOUR_MS;
const MIN_SPAN_MS: i64 = 2_000;
/// The shortest range to which [`TimeRange::fitted`] cuts a longer one.
const MIN_FITTED_SPAN_MS: i64 = 5_000;
const MAX_SPAN_MS: i64 = 31 * DAY_MS;
const MINUTE_MS: i64 = 60_000;
const LONGEST_INTERVAL_MS: i64 = 7 * DAY_MS;
/// Intervals between the labels of an axis.
const INTERVALS_MS: [i64; 15] = [
    1_000,
    5_000,
    15_000,
    MINUTE_MS,
    2 * MINUTE_MS,
    5 * MINUTE_MS,
    10 * MINUTE_MS,
    30 * MINUTE_MS,
    HOUR_MS,
    3 * HOUR_MS,
    6 * HOUR_MS,
    12 * HOUR_MS,
    DAY_MS,
    2 * DAY_MS,
    LONGEST_INTERVAL_MS,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeRange {
    pub from: Timestamp,
    pub to: Timestamp,
}

impl TimeRange {
    pub fn ending_at(to: Timestamp, span_ms: i64) -> Self {
        Self {
            from: Timestamp(to.0 - span_ms),
            to,
        }
    }

    /// Returns the range between two moments, which may be given in either order. The range is at
    /// least two seconds long.
    pub fn between(one: Timestamp, other: Timestamp) -> Self {
        let span = one.0.saturating_sub(other.0).saturating_abs();
        Self::ending_at(one.max(other), span.clamp(MIN_SPAN_MS, MAX_SPAN_MS))
    }

    /// Reads `FROM-TO`, in milliseconds since 1970, as [`Self::to_url`] writes it.
    pub fn from_url(text: &str) -> Option<Self> {
        const YEAR_10000_MS: i64 = 253_402_300_800_000;

        let moment = |text: &str| {
            let millis = text.parse().ok()?;
            (MAX_SPAN_MS..YEAR_10000_MS)
                .contains(&millis)
                .then_some(Timestamp(millis))
        };
        let (from, to) = text.split_once('-')?;
        Some(Self::between(moment(from)?, moment(to)?))
    }

    pub fn to_url(self) -> String {
        format!("{}-{}", self.from.0, self.to.0)
    }

    /// Centres the range on `at` without extending it into the future.
    pub fn around(at: Timestamp, span_ms: i64, now: Timestamp) -> Self {
        Self::ending_at(Timestamp(at.0 + span_ms / 2).min(now), span_ms)
    }

    /// Returns a range that contains `at`. It prefers the range that ends now, then the previous
    /// range `before`, and otherwise centres a range on `at`.
    pub fn following(before: Option<&Self>, at: Timestamp, span_ms: i64, now: Timestamp) -> Self {
        let latest = Self::ending_at(now, span_ms);
        if latest.from <= at {
            return latest;
        }

        let before = before.filter(|before| before.span_ms() == span_ms && before.contains(at));
        before
            .copied()
            .unwrap_or_else(|| Self::around(at, span_ms, now))
    }

    /// Cuts off the time before the `start` of the recording. A range that ends before that start
    /// is not changed.
    pub fn fitted(self, start: Option<Timestamp>) -> Self {
        let Some(start) = start.filter(|start| *start <= self.to) else {
            return self;
        };

        let latest = Timestamp(self.to.0 - MIN_FITTED_SPAN_MS);
        Self {
            from: start.min(latest).max(self.from),
            ..self
        }
    }

    pub fn span_ms(self) -> i64 {
        (self.to.0 - self.from.0).max(1)
    }

    pub fn contains(self, at: Timestamp) -> bool {
        (self.from..=self.to).contains(&at)
    }

    /// Returns the horizontal position of a time, from 0 to [`CHART_WIDTH`].
    pub fn position(self, at: Timestamp) -> f64 {
        let share = (at.0 - self.from.0) as f64 / self.span_ms() as f64;
        share.clamp(0.0, 1.0) * CHART_WIDTH
    }

    pub fn time_at(self, position: f64) -> Timestamp {
        let share = (position / CHART_WIDTH).clamp(0.0, 1.0);
        Timestamp(self.from.0 + (share * self.span_ms() as f64).round() as i64)
    }

    /// Zooms by `factor`, while the time `at` keeps its position.
    pub fn zoomed(self, factor: f64, at: Timestamp) -> Self {
        let at = at.clamp(self.from, self.to);
        let span = ((self.span_ms() as f64 / factor) as i64).clamp(MIN_SPAN_MS, MAX_SPAN_MS);
        let before = self.position(at) / CHART_WIDTH * span as f64;
        Self::ending_at(Timestamp(at.0 - before as i64 + span), span)
    }

    /// Moves the range by a fraction of its length.
    pub fn panned(self, share: f64) -> Self {
        let distance = (share * self.span_ms() as f64) as i64;
        Self::ending_at(Timestamp(self.to.0 + distance), self.span_ms())
    }

    /// Returns the position and the label of at most `count` ticks, which fall on round local
    /// times.
    pub fn ticks(self, count: i64, offset_minutes: i64) -> Vec<(f64, String)> {
        let is_wide = |interval: &i64| self.span_ms() / *interval < count;
        let interval = INTERVALS_MS
            .into_iter()
            .find(is_wide)
            .unwrap_or(LONGEST_INTERVAL_MS);
        let offset = offset_minutes * MINUTE_MS;
        // The first tick is the next multiple of the interval in local time, converted back to UTC.
        let first = ((self.from.0 + offset).div_euclid(interval) + 1) * interval - offset;

        // A label is a part of a text such as `2026-03-04 05:06:07.089`. Depending on the interval,
        // it is the month and day, the time, or the time with seconds.
        let part = match interval {
            DAY_MS.. => 5..10,
            MINUTE_MS.. => 11..16,
            _ => 11..19,
        };

        let ticks = (0..count).map(|index| Timestamp(first + index * interval));
        let label = |tick: Timestamp| {
            let time = format_timestamp(tick.0, offset_minutes);
            (
                self.position(tick),
                time.get(part.clone()).unwrap_or_default().to_owned(),
            )
        };

        ticks
            .take_while(|tick| *tick < self.to)
            .map(label)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The current time in these tests, which is 2026-03-04 05:00:00 UTC.
    const NOW: Timestamp = Timestamp(1_772_600_400_000);

    fn hours_ago(hours: i64) -> Timestamp {
        Timestamp(NOW.0 - hours * HOUR_MS)
    }

    #[test]
    fn range_stays_until_moment_leaves_it() {
        let follow = |before, hours| TimeRange::following(before, hours_ago(hours), DAY_MS, NOW);
        assert_eq!(
            follow(None, 3),
            TimeRange {
                from: hours_ago(24),
                to: NOW
            }
        );

        let old = follow(None, 100);
        assert_eq!(
            old,
            TimeRange {
                from: hours_ago(112),
                to: hours_ago(88)
            }
        );
        assert_eq!(follow(Some(&old), 90), old);
        assert_eq!(follow(Some(&old), 87).to, hours_ago(75));
        assert_eq!(follow(Some(&old), 0).to, NOW);

        assert_eq!(
            TimeRange::following(Some(&old), hours_ago(100), HOUR_MS, NOW).span_ms(),
            HOUR_MS
        );
    }

    #[test]
    fn range_fits_the_recorded_time() {
        let day = TimeRange::ending_at(NOW, DAY_MS);
        assert_eq!(day.fitted(Some(hours_ago(2))).from, hours_ago(2));
        assert_eq!(day.fitted(Some(NOW)).span_ms(), MIN_FITTED_SPAN_MS);

        for start in [None, Some(hours_ago(30)), Some(hours_ago(-1))] {
            assert_eq!(day.fitted(start), day);
        }
    }

    #[test]
    fn zoom_keeps_the_time_under_the_pointer() {
        let range = TimeRange::ending_at(NOW, DAY_MS);
        let zoomed = range.zoomed(2.0, hours_ago(6));
        assert_eq!(
            zoomed,
            TimeRange {
                from: hours_ago(15),
                to: hours_ago(3)
            }
        );
        assert_eq!(range.position(hours_ago(6)), zoomed.position(hours_ago(6)));
        assert_eq!(range.zoomed(1e9, NOW).span_ms(), MIN_SPAN_MS);
        assert_eq!(range.zoomed(1e-9, NOW).span_ms(), MAX_SPAN_MS);
    }

    #[test]
    fn range_is_read_from_a_url() {
        let range = TimeRange::ending_at(NOW, DAY_MS);
        assert_eq!(TimeRange::from_url(&range.to_url()), Some(range));

        for text in ["", "5", "a-b", "1--2", "0-9223372036854775807"] {
            assert_eq!(TimeRange::from_url(text), None);
        }
    }

    #[test]
    fn position_and_time_are_inverse() {
        let range = TimeRange::ending_at(NOW, DAY_MS);
        for hours in [24, 13, 1, 0] {
            assert_eq!(
                range.time_at(range.position(hours_ago(hours))),
                hours_ago(hours)
            );
        }
        assert_eq!(range.position(hours_ago(30)), 0.0);
        assert_eq!(range.panned(-0.5).to, hours_ago(12));
    }

    #[test]
    fn ticks_are_round_local_times() {
        let labels = |span, offset| -> Vec<String> {
            let ticks = TimeRange::ending_at(NOW, span).ticks(6, offset);
            ticks.into_iter().map(|(_, label)| label).collect()
        };

        assert_eq!(labels(DAY_MS, 0), ["06:00", "12:00", "18:00", "00:00"]);
        assert_eq!(labels(DAY_MS, 330), ["12:00", "18:00", "00:00", "06:00"]);
        assert_eq!(labels(7 * DAY_MS, 0), ["02-26", "02-28", "03-02", "03-04"]);
        assert_eq!(labels(20_000, 0), ["04:59:45", "04:59:50", "04:59:55"]);
        assert_eq!(labels(MAX_SPAN_MS, 0).len(), 4);
    }
}
