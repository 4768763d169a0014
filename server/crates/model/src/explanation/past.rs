//! Reads further back than the requested range, because a change may be older than that range.

use std::cell::OnceCell;
use std::fmt;

use zooscope_protocol::Timestamp;

use crate::sums::SumsRange;

const HOUR_MS: i64 = 60 * 60 * 1_000;
/// The lengths of the longer ranges. Each ends where the requested range ends.
const LOOKBACKS_MS: [i64; 2] = [HOUR_MS, 24 * HOUR_MS];

/// Reads the sums of a time range, for the same reader and the same locks or queues as the
/// requested range. The result must begin with the first column that was recorded. It is `None` if
/// the sums cannot be read.
pub type ReadSums<'a> = &'a dyn Fn((Timestamp, Timestamp)) -> Option<SumsRange>;

/// The sums of a requested range, and those of longer ranges, which are read when first needed.
pub struct Past<'a> {
    pub shown: &'a SumsRange,
    read: ReadSums<'a>,
    longer: [OnceCell<Option<SumsRange>>; LOOKBACKS_MS.len()],
}

impl<'a> Past<'a> {
    pub fn new(shown: &'a SumsRange, read: ReadSums<'a>) -> Self {
        Self {
            shown,
            read,
            longer: Default::default(),
        }
    }

    /// Returns a past that consists only of `shown`.
    pub fn only(shown: &'a SumsRange) -> Self {
        Self::new(shown, &|_| None)
    }

    /// Returns the range that is searched first. It covers at least an hour, so that all shorter
    /// ranges get the same explanation.
    pub(super) fn recent(&self) -> &SumsRange {
        self.longer(0).unwrap_or(self.shown)
    }

    /// Returns the range of a day, unless [`Self::recent`] has all that was recorded in it.
    pub(super) fn distant(&self) -> Option<&SumsRange> {
        (!self.recent().begins_late).then(|| self.longer(1))?
    }

    fn longer(&self, step: usize) -> Option<&SumsRange> {
        let until = self.shown.until;
        let from = Timestamp(until.0 - LOOKBACKS_MS[step]);
        let is_longer = from < self.shown.grid.from && !self.shown.begins_late;
        let range =
            self.longer[step].get_or_init(|| is_longer.then(|| (self.read)((from, until)))?);
        range.as_ref()
    }
}

impl fmt::Debug for Past<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Past").finish_non_exhaustive()
    }
}
