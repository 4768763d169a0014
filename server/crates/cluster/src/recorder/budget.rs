//! Keeps the recording within `history.max_mib`.
//!
//! While there is room, everything is kept. When space runs short, data is given up in this order:
//!
//! 1. The items that have passed through queues.
//! 2. In files older than a day, the short holds for which no client waited.
//! 3. In those files, the remaining short holds.
//! 4. The short holds of the last day, or whole files from the oldest on.
//!
//! Rewriting a file without short holds is called *thinning it out*.

mod forecast;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;
use zooscope_host::resources::free_bytes;
use zooscope_host::tasks::run_blocking;
use zooscope_host::{clock, error_chain};
use zooscope_protocol::Timestamp;
use zooscope_protocol::fact::gap::KeptHolds;

pub(super) use self::forecast::Growth;
use super::file::Error;
use super::folder::{file_bytes, remove_file};
use super::periods::RecordedFile;
use super::retention::{DAY_MS, MIN_FREE_BYTES};
use super::{Recorder, thinning};
use crate::database::is_damage;

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Thinning begins when the free disk space is this far above the level at which files are deleted.
const DISK_MARGIN_BYTES: u64 = 64 * 1024 * 1024;

/// The next step towards a smaller recording.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// Removes the queue items from the file with this index.
    DropItems(usize),
    /// Rewrites the file with this index, so that only these holds remain.
    Thin(usize, KeptHolds),
    DeleteOldest,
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
}
