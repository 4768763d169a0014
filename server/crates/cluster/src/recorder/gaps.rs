//! Says what the recording lacks at a time: everything, a subtree, or the short holds.

use zooscope_protocol::fact::gap::{GapCause, KeptHolds};
use zooscope_protocol::history::{RecordingGap, ThinnedPeriod};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::Recorder;
use super::periods::without_overlaps;

impl Recorder {
    /// Returns the gaps in the recording of one lock or queue, including the periods in which its
    /// subtree was left out of the mirror.
    pub fn gaps_of(
        &self,
        directory: &ZnodePath,
        from: Timestamp,
        to: Timestamp,
    ) -> Vec<RecordingGap> {
        let end = |gap: &RecordingGap| gap.until.unwrap_or(Timestamp(i64::MAX));
        let mut left_out = self.periods.lock().left_out_gaps(directory);
        left_out.retain(|gap| gap.since < to && end(gap) > from);

        let mut gaps = self.gaps(from, to);
        gaps.retain(|gap| {
            let contains =
                |outer: &RecordingGap| outer.since <= gap.since && end(gap) <= end(outer);
            !left_out.iter().any(contains)
        });

        gaps.extend(left_out);
        without_overlaps(gaps)
    }

    /// Why nothing is recorded now. `None` while the recording runs, and before its first file.
    pub fn open_gap_cause(&self) -> Option<GapCause> {
        self.periods.lock().open_gap.as_ref()?.cause.fact().cloned()
    }

    /// Why nothing was recorded at this time. `None` if it was recorded, or is before the
    /// recording.
    pub fn gap_at(&self, at: Timestamp) -> Option<RecordingGap> {
        self.all_gaps().into_iter().rfind(|gap| gap.contains(at))
    }

    /// Checks whether the setting `leave_out` kept the children of `directory` out of the mirror at
    /// the time `at`. If so, returns the root of the subtree that was left out.
    pub fn left_out_top(&self, directory: &ZnodePath, at: Timestamp) -> Option<ZnodePath> {
        self.periods.lock().file_at(at)?.leave_out.top_of(directory)
    }

    /// Like [`Self::left_out_top`], for any part of a range.
    pub fn left_out_top_between(
        &self,
        directory: &ZnodePath,
        from: Timestamp,
        to: Timestamp,
    ) -> Option<ZnodePath> {
        let periods = self.periods.lock();
        let later = periods
            .files
            .iter()
            .filter(|file| from < file.since && file.since < to);

        let mut files = periods.file_at(from).into_iter().chain(later);
        files.find_map(|file| file.leave_out.top_of(directory))
    }

    /// Returns which holds were kept when the recording of this time was thinned out, or `None` if
    /// it has full detail.
    pub fn kept_at(&self, at: Timestamp) -> Option<KeptHolds> {
        self.periods.lock().file_at(at)?.kept
    }

    /// Returns whether any part of a time range was thinned out, and so lacks short holds.
    pub fn is_thinned(&self, from: Timestamp, to: Timestamp) -> bool {
        !self.thinned(from, to).is_empty()
    }

    pub(super) fn thinned(&self, from: Timestamp, to: Timestamp) -> Vec<ThinnedPeriod> {
        let mut periods = self.periods.lock().thinned();
        periods.retain(|period| period.since < to && from < period.until);
        periods
    }

    /// The times without a recording in a range, the oldest first.
    pub fn gaps(&self, from: Timestamp, to: Timestamp) -> Vec<RecordingGap> {
        let mut gaps = self.all_gaps();
        gaps.retain(|gap| gap.since < to && gap.until.is_none_or(|until| from < until));
        gaps
    }

    pub(super) fn all_gaps(&self) -> Vec<RecordingGap> {
        self.pending_period()
            .into_iter()
            .chain(self.periods.lock().gaps())
            .collect()
    }

    /// Returns the part of a replayed data directory whose recording has not been computed yet.
    pub(super) fn pending_period(&self) -> Option<RecordingGap> {
        self.files.as_ref()?.pending_period()
    }
}
