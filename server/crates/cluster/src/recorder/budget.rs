//! Keeps the recording within `history.max_mib`, and forecasts how far back it will reach.
//!
//! While there is room, everything is kept. When space runs short, data is given up in this order:
//!
//! 1. The items that have passed through queues.
//! 2. In files older than a day, the short holds for which no client waited.
//! 3. In those files, the remaining short holds.
//! 4. The short holds of the last day, or whole files from the oldest on.
//!
//! Rewriting a file without short holds is called *thinning it out*.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;
use zooscope_host::resources::free_bytes;
use zooscope_host::tasks::run_blocking;
use zooscope_host::{clock, error_chain};
use zooscope_protocol::Timestamp;
use zooscope_protocol::fact::gap::KeptHolds;
use zooscope_protocol::history::RecordingForecast;

use super::file::Error;
use super::periods::{DAY_MS, MIN_FREE_BYTES, RecordedFile, file_bytes, remove_file};
use super::{Recorder, thinning};
use crate::database::{self, is_damage};

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Thinning begins when the free disk space is this far above the level at which files are deleted.
const DISK_MARGIN_BYTES: u64 = 64 * 1024 * 1024;
const GROWTH_SAMPLE_MS: u64 = 60_000;

/// The next step towards a smaller recording.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// Removes the queue items from the file with this index.
    DropItems(usize),
    /// Rewrites the file with this index, so that only these holds remain.
    Thin(usize, KeptHolds),
    DeleteOldest,
}

/// The total number of bytes written to the recording, sampled once a minute for the last day.
#[derive(Debug, Default)]
pub(super) struct Growth {
    samples: VecDeque<(Timestamp, u64)>,
    /// The time at which measuring began. The first minute is not counted, because a new file
    /// begins with a full snapshot, and SQLite's logs grow to their usual size.
    started: Option<Timestamp>,
}

impl Recorder {
    /// Periodically shrinks the recording to its size limit. This runs in its own task, because
    /// thinning a file takes seconds and would stall the recording thread.
    pub(super) async fn enforce_limit(self: Arc<Self>, stop: CancellationToken) {
        let mut ticks = clock::ticks(CHECK_INTERVAL);
        while stop.run_until_cancelled(ticks.tick()).await.is_some() {
            let recorder = self.clone();
            let stop = stop.clone();
            run_blocking(move || recorder.fit_into_limit(&stop)).await;
        }
    }

    /// Thins out or deletes closed files until the recording fits into its limit. This function
    /// blocks.
    pub(super) fn fit_into_limit(&self, stop: &CancellationToken) {
        let bytes = self.bytes();
        let periods = self.periods.lock();
        // The total that was written is the current size plus everything that was freed since the
        // start.
        let written = periods.freed_bytes + bytes;
        let has_files = !periods.files.is_empty();
        drop(periods);

        if has_files {
            self.growth.lock().add(self.clock.now(), written);
        }

        while !stop.is_cancelled() && !self.has_room() && self.shrink() {}
    }

    /// Returns the part of the size limit that the recording may fill. The rest is reserved for the
    /// temporary copy of a file that is being thinned out, and for what is recorded in the
    /// meantime.
    fn usable_bytes(&self) -> u64 {
        self.max_bytes() / 16 * 15
    }

    fn max_bytes(&self) -> u64 {
        u64::from(self.limits.max_mib) * 1024 * 1024
    }

    fn is_within_limit(&self) -> bool {
        self.bytes() <= self.usable_bytes()
    }

    fn has_room(&self) -> bool {
        self.is_within_limit() && free_bytes(&self.folder) >= MIN_FREE_BYTES + DISK_MARGIN_BYTES
    }

    /// Thins out or deletes one file. Returns whether another call may free more space.
    fn shrink(&self) -> bool {
        let mut periods = self.periods.lock();
        if periods.delete_unreadable(&self.folder) {
            return true;
        }

        let closed = periods.closed_files();
        let size = |file: &RecordedFile| file_bytes(&file.path);
        let (index, kept) = match next_step(closed, size, self.max_bytes(), self.clock.now()) {
            Step::DropItems(index) => (index, None),
            Step::Thin(index, kept) => (index, Some(kept)),
            // A nearly full disk is no reason to delete a file here. The recording thread does that
            // if the disk gets even fuller.
            Step::DeleteOldest => return !self.is_within_limit() && periods.delete_oldest(),
        };

        let file = &mut periods.files[index];
        let earlier = file.clone();
        file.kept = kept;
        file.item_rows = None;
        let path = file.path.clone();
        drop(periods);

        let size_before = file_bytes(&path);
        let result = match kept {
            Some(kept) => thinning::thin_out(&path, kept),
            None => thinning::drop_items(&path),
        };
        if let Err(error) = result {
            return self.give_up_thinning(&path, &earlier, &error);
        }

        let mut periods = self.periods.lock();
        if periods.files.iter().any(|file| file.path == path) {
            periods.freed_bytes += size_before.saturating_sub(file_bytes(&path));
        } else {
            // The file was deleted in the meantime, and the thinned copy has recreated it.
            remove_file(&path);
        }
        true
    }

    /// Handles a file that could not be thinned out, and deletes the oldest file if that is needed
    /// to stay within the limit. Returns whether another step may free more space.
    fn give_up_thinning(&self, path: &Path, earlier: &RecordedFile, error: &Error) -> bool {
        let mut periods = self.periods.lock();
        let Some(file) = periods.files.iter_mut().find(|file| file.path == path) else {
            // The file was deleted in the meantime.
            return true;
        };
        file.kept = earlier.kept;
        file.item_rows = earlier.item_rows;

        if let Error::Database(error) = error
            && is_damage(error)
        {
            periods.set_aside(path, error);
            return true;
        }

        let error = error_chain(error);
        tracing::error!(path = %path.display(), error, "cannot thin out a file of the recording");
        self.bytes() > self.max_bytes() && periods.delete_oldest()
    }

    /// Forecasts how far back the recording will reach. Returns `None` until its growth has been
    /// measured.
    ///
    /// The forecast has two parts: how long a period fits with all holds, at the measured growth,
    /// and how much further the thinned files reach, at their size per recorded day.
    pub(super) fn forecast(&self) -> Option<RecordingForecast> {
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

/// Chooses how to shrink the recording next. `closed` must be sorted from oldest to newest.
fn next_step(
    closed: &[RecordedFile],
    size: impl Fn(&RecordedFile) -> u64,
    max_bytes: u64,
    now: Timestamp,
) -> Step {
    // The newest closed file keeps its queue items, because the open file may not have any yet.
    let mut older = closed.iter().take(closed.len().saturating_sub(1));
    if let Some(index) = older.position(|file| file.item_rows > Some(0) && !file.is_damaged) {
        return Step::DropItems(index);
    }

    // Finds the oldest intact file that is thinned to exactly this level, and ended by this time.
    let oldest = |kept: Option<KeptHolds>, ended_by: i64| {
        let is_wanted = |file: &RecordedFile| file.kept == kept && file.until.0 <= ended_by;
        closed
            .iter()
            .position(|file| is_wanted(file) && !file.is_damaged)
    };

    if let Some(index) = oldest(None, now.0 - DAY_MS) {
        return Step::Thin(index, KeptHolds::Contended);
    }
    if let Some(index) = oldest(Some(KeptHolds::Contended), i64::MAX) {
        return Step::Thin(index, KeptHolds::Long);
    }

    // By now, all files older than a day have only long holds, and the recording is still too
    // large. Files of the last day are thinned out too, until the thinned files fill half of the
    // limit. Beyond that, the oldest file is deleted, so that the other half stays available for
    // recent files with all holds.
    let thinned = closed.iter().filter(|file| file.kept.is_some());
    let thinned_bytes: u64 = thinned.map(size).sum();
    match oldest(None, i64::MAX) {
        Some(index) if thinned_bytes <= max_bytes / 2 => Step::Thin(index, KeptHolds::Long),
        _ => Step::DeleteOldest,
    }
}

impl Growth {
    fn add(&mut self, at: Timestamp, written_bytes: u64) {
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

#[cfg(test)]
mod tests {
    use KeptHolds::{Contended, Long};

    use super::*;

    /// Returns the next step for files of one byte each, which are given by their age in hours.
    fn step(files: &[(i64, Option<KeptHolds>)], max_bytes: u64) -> Step {
        next_step(&closed(files), |_| 1, max_bytes, Timestamp(0))
    }

    fn closed(files: &[(i64, Option<KeptHolds>)]) -> Vec<RecordedFile> {
        let file = |(age, kept): &(i64, Option<KeptHolds>)| RecordedFile {
            path: "000001.db".into(),
            since: Timestamp(-(age + 1) * 3_600_000),
            until: Timestamp(-age * 3_600_000),
            cause: None,
            gaps: Vec::new(),
            is_damaged: false,
            kept: *kept,
            item_rows: Some(0),
            leave_out: zooscope_model::LeaveOut::default(),
        };
        files.iter().map(file).collect()
    }

    #[test]
    fn items_go_before_any_hold() {
        for (with_items, expected) in [(1, Step::DropItems(1)), (2, Step::Thin(0, Contended))] {
            let mut files = closed(&[(40, None), (2, None), (1, None)]);
            files[with_items].item_rows = Some(5);
            assert_eq!(next_step(&files, |_| 1, 10, Timestamp(0)), expected);
        }
    }

    #[test]
    fn contended_holds_go_before_the_last_day() {
        let older = [(40, Some(Long)), (30, Some(Contended)), (24, None)];
        assert_eq!(step(&older, 10), Step::Thin(2, Contended));

        let last_day = [(40, Some(Long)), (30, Some(Contended)), (23, None)];
        assert_eq!(step(&last_day, 10), Step::Thin(1, Long));
    }

    #[test]
    fn long_holds_are_deleted_only_beyond_half_of_the_room() {
        let files = [(40, Some(Long)), (30, Some(Long)), (23, None)];
        assert_eq!(step(&files, 4), Step::Thin(2, Long));
        assert_eq!(step(&files, 3), Step::DeleteOldest);
        assert_eq!(step(&files[..2], 4), Step::DeleteOldest);
    }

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
