//! Names, lists, measures and removes the numbered files in the folder of a recording, without
//! opening them.

use std::collections::BTreeSet;
use std::fs::read_dir;
use std::path::{Path, PathBuf};

use super::thinned_copy;

/// The extension of files that cannot be read.
pub(super) const DAMAGED_EXTENSION: &str = "damaged";

/// The numbers of all files, also of those that cannot be read.
pub(super) fn numbers(folder: &Path) -> BTreeSet<u32> {
    let entries = read_dir(folder).into_iter().flatten().flatten();
    entries
        .map(|entry| number(&entry.path()))
        .filter(|number| *number > 0)
        .collect()
}

pub(super) fn file_path(folder: &Path, number: u32) -> PathBuf {
    folder.join(format!("{number:06}.db"))
}

/// Returns whether a path is a recording file, including its SQLite journal and a file that was set
/// aside as damaged.
pub(crate) fn is_period_file(path: &Path) -> bool {
    number(path) > 0
}

/// Returns the number in a file's name, or 0 if the name is not a number.
pub(super) fn number(path: &Path) -> u32 {
    path.file_stem()
        .and_then(|stem| stem.to_str()?.parse().ok())
        .unwrap_or_default()
}

/// Returns the size of a file, or 0 if it is missing.
pub(super) fn file_bytes(path: &Path) -> u64 {
    path.metadata().map_or(0, |metadata| metadata.len())
}

pub(super) fn folder_bytes(folder: &Path) -> u64 {
    let entries = read_dir(folder).into_iter().flatten().flatten();
    entries
        .filter_map(|entry| Some(entry.metadata().ok()?.len()))
        .sum()
}

/// Deletes the whole recording.
pub(super) fn remove_files(folder: &Path) {
    numbers(folder)
        .into_iter()
        .for_each(|number| remove_file(&file_path(folder, number)));
}

/// Deletes a file with its journal, even if it is damaged.
pub(super) fn remove_file(path: &Path) {
    for extension in [
        "db",
        "db-wal",
        "db-shm",
        DAMAGED_EXTENSION,
        thinned_copy::EXTENSION,
    ] {
        std::fs::remove_file(path.with_extension(extension)).ok();
    }
}
