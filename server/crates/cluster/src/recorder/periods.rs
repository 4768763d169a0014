//! The index of the recording files, with their time ranges, gaps and retention.

use std::collections::BTreeSet;
use std::fs::read_dir;
use std::path::{Path, PathBuf};

use rusqlite::Connection;
use rusqlite::types::Type;
use serde::de::DeserializeOwned;
use zooscope_host::resources::free_bytes;
use zooscope_host::schema::database_version;
use zooscope_host::storage::open_read_only;
use zooscope_model::LeaveOut;
use zooscope_protocol::fact::gap::{GapCause, GapCauseCode, KeptHolds};
use zooscope_protocol::history::{RecordingGap, ThinnedPeriod};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::file::SCHEMA;
use super::thinned_copy;
use crate::database::is_damage;

/// The disk space that the recording leaves free for the audit log, because actions fail if that
/// log cannot be written.
pub(super) const MIN_FREE_BYTES: u64 = 512 * 1024 * 1024;

/// The extension of files that cannot be read.
const DAMAGED_EXTENSION: &str = "damaged";

pub(super) const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

#[derive(Debug, Default)]
pub(super) struct Periods {
    /// The recording files, sorted from oldest to newest.
    pub(super) files: Vec<RecordedFile>,
    /// The current gap, if nothing is being recorded now.
    pub(super) open_gap: Option<RecordingGap>,
    /// The number of revisions that were not recorded.
    pub(super) dropped: u64,
    /// The number of bytes that thinning and deleting files have freed since the console started.
    pub(super) freed_bytes: u64,
}

/// A file that describes the state of a cluster at any time of its period.
#[derive(Debug, Clone)]
pub(super) struct RecordedFile {
    pub(super) path: PathBuf,
    pub(super) since: Timestamp,
    pub(super) until: Timestamp,
    /// The cause of the gap before this file.
    pub(super) cause: Option<GapCause>,
    /// The gaps within the period of this file.
    pub(super) gaps: Vec<RecordingGap>,
    /// Whether the file was found damaged and set aside. Its whole period then counts as a gap.
    pub(super) is_damaged: bool,
    /// Which holds remain after thinning, or `None` if the file has all holds. The field is set
    /// before the file is thinned out, so check it after reading the file.
    pub(super) kept: Option<KeptHolds>,
    /// The number of rows for queue items. It is `None` if the file lacks its items and short
    /// claims, because it was thinned out or written by an older version.
    pub(super) item_rows: Option<u32>,
    /// The subtrees that were left out of the mirror while this file was written.
    pub(super) leave_out: LeaveOut,
}

impl RecordedFile {
    /// Returns whether an upgrade has discarded the rows of this file. Unlike other gaps, such a
    /// period has no last known state to show.
    pub(super) fn is_older_format(&self) -> bool {
        let mut causes = self.gaps.iter().map(|gap| gap.cause.code());
        causes.any(|cause| cause == GapCauseCode::OlderFormat)
    }
}

impl Periods {
    /// Reads the periods of all files in the folder. An unreadable file leaves a gap, and a damaged
    /// file is also renamed.
    pub(super) fn load(folder: &Path) -> Self {
        let paths = numbers(folder)
            .into_iter()
            .map(|number| file_path(folder, number));

        let load = |path: PathBuf| match open_upgraded(&path)
            .and_then(|file| read_period(&file, &path))
        {
            Ok(file) => Some(file),
            Err(error) => {
                tracing::warn!(path = %path.display(), %error, "a file of the recording cannot be read");
                if is_damage(&error) {
                    std::fs::rename(&path, path.with_extension(DAMAGED_EXTENSION)).ok();
                }
                None
            }
        };

        Self {
            files: paths
                .filter(|path| path.exists())
                .filter_map(load)
                .collect(),
            ..Self::default()
        }
    }

    /// Returns the path for a new file. Its number is higher than that of any existing file,
    /// including unreadable ones.
    pub(super) fn next_path(&self, folder: &Path) -> PathBuf {
        let last = self.files.last().map(|file| number(&file.path));
        let last = last.max(numbers(folder).pop_last()).unwrap_or_default();
        file_path(folder, last + 1)
    }

    /// Renames a damaged file, and turns its period into a gap.
    pub(super) fn set_aside(&mut self, path: &Path, error: &rusqlite::Error) {
        let Some(file) = self
            .files
            .iter_mut()
            .find(|file| file.path == path && !file.is_damaged)
        else {
            return;
        };

        tracing::error!(path = %path.display(), %error, "a file of the recording is damaged; it was renamed");
        file.is_damaged = true;
        std::fs::rename(path, path.with_extension(DAMAGED_EXTENSION)).ok();
    }

    pub(super) fn is_readable(&self, path: &Path) -> bool {
        self.files
            .iter()
            .any(|file| file.path == path && !file.is_damaged)
    }

    /// Returns the intact files that begin no later than `now`. A file can begin in the future if
    /// it was written while the clock was ahead.
    pub(super) fn readable_files(&self, now: Timestamp) -> Vec<RecordedFile> {
        self.files
            .iter()
            .filter(|file| !file.is_damaged && file.since <= now)
            .cloned()
            .collect()
    }

    /// Returns the intact file that covers a time, or else the last file before that time. If files
    /// overlap because the clock was set back, the newer file wins.
    pub(super) fn file_at(&self, at: Timestamp) -> Option<&RecordedFile> {
        let earlier = self
            .files
            .iter()
            .filter(|file| !file.is_damaged && file.since <= at);
        earlier.max_by_key(|file| file.until.min(at))
    }

    /// Returns which holds remain in this file, or `None` if it was not thinned out.
    pub(super) fn kept_in(&self, path: &Path) -> Option<KeptHolds> {
        self.files.iter().find(|file| file.path == path)?.kept
    }

    /// Returns the thinned periods, the oldest first. Consecutive files that were thinned to the
    /// same level form one period.
    pub(super) fn thinned(&self) -> Vec<ThinnedPeriod> {
        self.periods_with(|file| file.kept)
    }

    /// Returns the periods that lack the short claims of queue consumers, the oldest first. A file
    /// loses those claims together with its queue items, which can happen before it is thinned out.
    pub(super) fn thinned_claims(&self) -> Vec<ThinnedPeriod> {
        self.periods_with(|file| file.item_rows.is_none().then_some(KeptHolds::Long))
    }

    fn periods_with(&self, kept: fn(&RecordedFile) -> Option<KeptHolds>) -> Vec<ThinnedPeriod> {
        let runs = self.files.chunk_by(|earlier, later| {
            kept(earlier) == kept(later) && earlier.until <= later.since
        });
        let period = |files: &[RecordedFile]| {
            Some(ThinnedPeriod {
                since: files.first()?.since,
                until: files.last()?.until,
                kept: kept(files.first()?)?,
            })
        };

        let mut periods: Vec<ThinnedPeriod> = runs.filter_map(period).collect();
        periods.sort_by_key(|period| period.since);
        periods
    }

    /// Returns the time since which the recording has full detail, with no file thinned out or
    /// discarded by an upgrade.
    pub(super) fn full_since(&self) -> Option<Timestamp> {
        let newest_first = self.files.iter().rev();
        let full = newest_first.take_while(|file| file.kept.is_none() && !file.is_older_format());
        full.map(|file| file.since).min()
    }

    /// The times without a recording, the oldest first.
    pub(super) fn gaps(&self) -> Vec<RecordingGap> {
        let between = (1..self.files.len()).filter_map(|index| self.gap_before(index));
        let within = self.files.iter().flat_map(|file| {
            if !file.is_damaged {
                return file.gaps.clone();
            }
            vec![RecordingGap {
                since: file.since,
                until: Some(file.until),
                cause: GapCause::FileDamaged.into(),
            }]
        });

        without_overlaps(between.chain(within).chain(self.open_gap.clone()).collect())
    }

    /// Returns the periods in which the setting `leave_out` kept the children of a directory out of
    /// the mirror, one for each affected file. The period of the newest file has no end.
    pub(super) fn left_out_gaps(&self, directory: &ZnodePath) -> Vec<RecordingGap> {
        let gap = |(index, file): (usize, &RecordedFile)| {
            file.leave_out.top_of(directory)?;
            Some(RecordingGap {
                since: file.since,
                until: (index + 1 < self.files.len()).then_some(file.until),
                cause: GapCause::LeftOut.into(),
            })
        };
        self.files.iter().enumerate().filter_map(gap).collect()
    }

    /// Returns the gap between the file at `index` and the file before it, or `None` if one ends
    /// exactly where the other begins.
    ///
    /// After the clock was set back, the files are not in the order of their times, so other files
    /// may cover a part of that gap. The gap then ends at the first time that a later file covers,
    /// and begins at the last time before that which an earlier file covers.
    fn gap_before(&self, index: usize) -> Option<RecordingGap> {
        let (earlier, later) = self.files.split_at(index);
        let before = earlier.last()?;
        let after = later.first()?;
        if before.until == after.since {
            return None;
        }

        let start = before.until.min(after.since);
        let until = later
            .iter()
            .filter(|file| file.until >= start)
            .map(|file| file.since.max(start))
            .min()?;
        let since = earlier
            .iter()
            .filter(|file| file.since <= until)
            .map(|file| file.until.min(until))
            .max();

        // Files are numbered consecutively. A missing number means that a file in between is
        // unreadable or gone, so the cause that `after` has stored does not explain this gap.
        let is_next = number(&after.path) <= number(&before.path) + 1;
        let cause = match &after.cause {
            Some(cause) if is_next => cause.clone(),
            _ => GapCause::FileDamaged,
        };

        Some(RecordingGap {
            since: since.map_or(start, |since| since.max(start)),
            until: Some(until),
            cause: cause.into(),
        })
    }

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

    /// All files but the newest, which may still be written.
    pub(super) fn closed_files(&self) -> &[RecordedFile] {
        self.files.split_last().map_or(&[], |(_, closed)| closed)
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

/// Sorts gaps, and trims each one so that it does not overlap an earlier gap. A gap of zero length
/// is kept, because it marks that the clock was set back.
pub(super) fn without_overlaps(mut gaps: Vec<RecordingGap>) -> Vec<RecordingGap> {
    gaps.sort_by_key(|gap| gap.since);

    let mut covered_until = Timestamp(i64::MIN);
    gaps.retain_mut(|gap| {
        let until = gap.until.unwrap_or(Timestamp(i64::MAX));
        if gap.since == until {
            return true;
        }

        gap.since = gap.since.max(covered_until);
        covered_until = covered_until.max(until);
        gap.since < until
    });
    gaps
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

fn open_upgraded(path: &Path) -> rusqlite::Result<Connection> {
    let file = open_read_only(path)?;
    let version = database_version(&file)?;

    if version != 0 && version != i64::from(SCHEMA.version()) {
        drop(file);
        let file = SCHEMA.open(path, "normal")?;
        // A migration may have deleted most rows. If reclaiming their space fails here, it is
        // reclaimed when the file is thinned out.
        file.execute_batch("VACUUM").ok();
        return Ok(file);
    }
    Ok(file)
}

fn read_period(file: &Connection, path: &Path) -> rusqlite::Result<RecordedFile> {
    let time = |row: &rusqlite::Row<'_>, column: usize| row.get(column).map(Timestamp);
    let mut gaps = file.prepare("SELECT since, until, cause FROM gap ORDER BY since")?;
    let gaps = gaps.query_map([], |row| {
        Ok(RecordingGap {
            since: time(row, 0)?,
            until: Some(time(row, 1)?),
            cause: parse_json::<GapCause>(&row.get::<_, String>(2)?)?.into(),
        })
    })?;

    let gaps = gaps.collect::<rusqlite::Result<_>>()?;
    file.query_row(
        "SELECT since, until, cause, thinned, leave_out, items FROM period",
        [],
        |row| {
            let since = time(row, 0)?;
            let until = time(row, 1)?;
            let cause: Option<String> = row.get(2)?;
            let cause = cause.as_deref().map(parse_json).transpose()?;
            let kept: Option<String> = row.get(3)?;
            let patterns: Option<String> = row.get(4)?;
            let patterns: Vec<String> = parse_json(patterns.as_deref().unwrap_or("[]"))?;
            Ok(RecordedFile {
                path: path.to_owned(),
                since,
                until,
                cause,
                gaps,
                is_damaged: false,
                item_rows: row.get(5)?,
                kept: kept.as_deref().map(parse_json).transpose()?,
                leave_out: LeaveOut::parse(&patterns).unwrap_or_default(),
            })
        },
    )
}

fn parse_json<T: DeserializeOwned>(json: &str) -> rusqlite::Result<T> {
    const COLUMN: usize = 2;

    serde_json::from_str(json).map_err(|error| {
        rusqlite::Error::FromSqlConversionFailure(COLUMN, Type::Text, error.into())
    })
}

/// The numbers of all files, also of those that cannot be read.
fn numbers(folder: &Path) -> BTreeSet<u32> {
    let entries = read_dir(folder).into_iter().flatten().flatten();
    entries
        .map(|entry| number(&entry.path()))
        .filter(|number| *number > 0)
        .collect()
}

fn file_path(folder: &Path, number: u32) -> PathBuf {
    folder.join(format!("{number:06}.db"))
}

/// Returns whether a path is a recording file, including its SQLite journal and a file that was set
/// aside as damaged.
pub(crate) fn is_period_file(path: &Path) -> bool {
    number(path) > 0
}

/// Returns the number in a file's name, or 0 if the name is not a number.
fn number(path: &Path) -> u32 {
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
