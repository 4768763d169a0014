//! The index of the recording files, with their time ranges and the gaps between them.

mod loading;

use std::path::{Path, PathBuf};

use zooscope_model::LeaveOut;
use zooscope_protocol::fact::gap::{GapCause, GapCauseCode, KeptHolds};
use zooscope_protocol::history::{RecordingGap, ThinnedPeriod};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::folder::{DAMAGED_EXTENSION, file_path, number, numbers};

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

    /// All files but the newest, which may still be written.
    pub(super) fn closed_files(&self) -> &[RecordedFile] {
        self.files.split_last().map_or(&[], |(_, closed)| closed)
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
