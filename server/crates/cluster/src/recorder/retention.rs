//! Deletes whole recording files when they have expired, or when space runs short.

use std::path::{Path, PathBuf};

use zooscope_host::resources::free_bytes;
use zooscope_protocol::Timestamp;

use super::folder::{DAMAGED_EXTENSION, file_bytes, file_path, number, numbers, remove_file};
use super::periods::Periods;

/// The disk space that the recording leaves free for the audit log, because actions fail if that
/// log cannot be written.
pub(super) const MIN_FREE_BYTES: u64 = 512 * 1024 * 1024;

pub(super) const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

impl Periods {
    /// The files that cannot be read, the oldest first.
    fn unreadable_files(&self, folder: &Path) -> Vec<PathBuf> {
        let mut numbers = numbers(folder);
        // The newest file may be intact although it is not in the index: the recording thread adds
        // a new file only after writing its snapshot.
        numbers.pop_last();
        for file in &self.files {
            numbers.remove(&number(&file.path));
        }

        numbers
            .into_iter()
            .map(|number| file_path(folder, number))
            .collect()
    }

    /// Deletes the oldest file that cannot be read. Returns whether there was one.
    pub(super) fn delete_unreadable(&mut self, folder: &Path) -> bool {
        let files = self.unreadable_files(folder);
        let Some(path) = files.first() else {
            return false;
        };

        // The result is `false` if the deletion fails, so that the caller does not retry it
        // forever.
        self.delete(path);
        self.unreadable_files(folder).len() < files.len()
    }

    /// Deletes the oldest closed file. Returns whether there was one.
    pub(super) fn delete_oldest(&mut self) -> bool {
        let Some(path) = self.closed_files().first().map(|file| file.path.clone()) else {
            return false;
        };
        self.delete(&path);
        true
    }

    fn delete(&mut self, path: &Path) {
        self.freed_bytes += file_bytes(path) + file_bytes(&path.with_extension(DAMAGED_EXTENSION));
        self.files.retain(|file| file.path != path);
        remove_file(path);
    }

    /// Deletes the files that have expired, and more while the disk is almost full, but never the
    /// newest one. Returns whether enough of the disk is free.
    pub(super) fn make_room(&mut self, folder: &Path, keep_days: u32, now: Timestamp) -> bool {
        let oldest = Timestamp(now.0 - i64::from(keep_days) * DAY_MS);

        // All closed files are checked, not just the first. A file that was written while the clock
        // was ahead may not expire for a long time, and must not keep later files from expiring.
        let closed = self.closed_files().iter();
        let expired = closed.filter(|file| file.until < oldest);
        for path in Vec::from_iter(expired.map(|file| file.path.clone())) {
            self.delete(&path);
        }

        while free_bytes(folder) < MIN_FREE_BYTES {
            if !self.delete_unreadable(folder) && !self.delete_oldest() {
                return false;
            }
        }
        true
    }
}
