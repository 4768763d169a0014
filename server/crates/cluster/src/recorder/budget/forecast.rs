//! Forecasts how far back the recording will reach within its size limit, from its measured growth
//! and the sizes of its thinned files.

use std::collections::VecDeque;

use zooscope_protocol::Timestamp;
use zooscope_protocol::fact::gap::KeptHolds;
use zooscope_protocol::history::RecordingForecast;

use crate::database;
use crate::recorder::Recorder;
use crate::recorder::folder::file_bytes;
use crate::recorder::periods::RecordedFile;
use crate::recorder::retention::DAY_MS;

const GROWTH_SAMPLE_MS: u64 = 60_000;

/// The total number of bytes written to the recording, sampled once a minute for the last day.
#[derive(Debug, Default)]
pub(in crate::recorder) struct Growth {
    samples: VecDeque<(Timestamp, u64)>,
    /// The time at which measuring began. The first minute is not counted, because a new file
    /// begins with a full snapshot, and SQLite's logs grow to their usual size.
    started: Option<Timestamp>,
}

impl Growth {
    pub(super) fn add(&mut self, at: Timestamp, written_bytes: u64) {
        let started = *self.started.get_or_insert(at);
        let last = self.samples.back().map_or(started, |(last, _)| *last);
        if at < last {
            // The clock was set back.
            *self = Self::default();
        } else if last.millis_until(at) >= GROWTH_SAMPLE_MS {
            self.samples.push_back((at, written_bytes));
            let expired = |(sampled, _): &(Timestamp, u64)| sampled.0 < at.0 - DAY_MS;
            let count = self.samples.partition_point(expired);
            self.samples.drain(..count);
        }
    }

    fn bytes_per_day(&self) -> Option<u64> {
        let (since, before) = self.samples.front()?;
        let (until, after) = self.samples.back()?;

        let bytes = u128::from(after.saturating_sub(*before));
        let millis = u128::from(since.millis_until(*until));
        let per_day = (bytes * u128::from(DAY_MS.unsigned_abs())).checked_div(millis)?;
        u64::try_from(per_day).ok()
    }
}

impl Recorder {
    /// Forecasts how far back the recording will reach. Returns `None` until its growth has been
    /// measured.
    ///
    /// The forecast has two parts: how long a period fits with all holds, at the measured growth,
    /// and how much further the thinned files reach, at their size per recorded day.
    pub(in crate::recorder) fn forecast(&self) -> Option<RecordingForecast> {
        let bytes_per_day = self.growth.lock().bytes_per_day()?;
        let keep_ms = u64::from(self.limits.keep_days) * DAY_MS.unsigned_abs();
        let lasts_ms = |bytes: u64, bytes_per_day: f64| {
            let days = bytes as f64 / bytes_per_day.max(1.0);
            keep_ms.min((days * DAY_MS as f64) as u64)
        };

        let mut thinned = self.periods.lock().files.clone();
        thinned.retain(|file| file.kept.is_some());
        let thinned_bytes: u64 = thinned.iter().map(|file| file_bytes(&file.path)).sum();
        let summary_bytes = file_bytes(&self.folder.join(database::FILE));
        let summary_bytes = summary_bytes.saturating_sub(self.sums.queue_bytes());
        let full_detail_beside = |thinned_bytes: u64| {
            let others = thinned_bytes + summary_bytes;
            let room = self.usable_bytes().saturating_sub(others);
            lasts_ms(room, bytes_per_day as f64)
        };
        let full_detail_ms = full_detail_beside(thinned_bytes);

        // The size per day is taken only from the files that were thinned the most. If even those
        // still have their short contended holds, they can shrink further, and the estimate is too
        // low. The reach is then only reported if it already covers `keep_days`.
        let sparsest = thinned.iter().filter_map(|file| file.kept).min();
        thinned.retain(|file| file.kept == sparsest);

        // The thinned files may grow to half of the limit, which leaves less room for the files
        // with full detail.
        let half = self.max_bytes() / 2;
        let thinned_ms = density(&thinned).map_or(0, |rate| lasts_ms(half, rate));
        let final_ms = full_detail_beside(half) + thinned_ms;
        let reach_ms = keep_ms.min(final_ms.max(full_detail_ms));

        Some(RecordingForecast {
            bytes_per_day,
            max_bytes: self.max_bytes(),
            full_detail_ms,
            reach_ms: (reach_ms == keep_ms || sparsest == Some(KeptHolds::Long))
                .then_some(reach_ms),
        })
    }
}

/// Returns how many bytes these files take per recorded day, or `None` if they cover no time.
fn density(files: &[RecordedFile]) -> Option<f64> {
    let bytes: u64 = files.iter().map(|file| file_bytes(&file.path)).sum();
    let lengths = files.iter().map(|file| file.since.millis_until(file.until));
    let millis: u64 = lengths.sum();

    (millis > 0).then(|| bytes as f64 * DAY_MS as f64 / millis as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growth_ignores_the_first_minute() {
        let mut growth = Growth::default();
        let mut add = |seconds: i64, written| {
            growth.add(Timestamp(seconds * 1_000), written);
            growth.bytes_per_day()
        };

        assert_eq!([add(0, 0), add(60, 9_000), add(90, 9_005)], [None; 3]);
        assert_eq!(add(120, 9_010), Some(14_400));
        assert_eq!(add(10, 9_020), None, "the clock was set back");
    }
}
