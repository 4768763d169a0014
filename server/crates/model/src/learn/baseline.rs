//! What is ordinary for the holds, the claims or the pauses at one path: a duration that has twice ended by itself.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};
use zooscope_protocol::{SessionId, Timestamp, Zxid};

use crate::tree::thresholds::Thresholds;

const HOUR_MS: u64 = 3_600_000;
pub(super) const DAY_MS: u64 = 24 * HOUR_MS;
pub(super) const MEMORY_MS: u64 = 28 * DAY_MS;
/// How far the start of a daily job may vary.
const TIME_OF_DAY_MS: u64 = 2 * HOUR_MS;
/// Times that are closer than this may have the same cause.
const SAME_MOMENT_MS: u64 = 2_000;

const MAX_RECENT: usize = 15;
/// Fewer durations do not justify a limit below the default.
const MIN_RECENT: usize = 5;
/// An election has a few short terms now and then, for example while its candidates start.
const MIN_SHORT_HOLDS: usize = 10;
/// For each power of two of their length. So frequent peaks never displace rare and longer ones.
const MAX_PEAKS_ALIKE: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Measure {
    Hold,
    /// How long a consumer has an item.
    Claim,
    /// How long no item leaves although one is due.
    Pause,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Baseline {
    /// The last durations, however they ended. The oldest is first.
    recent_ms: Vec<u32>,
    /// When the newest of them ended.
    pub(super) at: Timestamp,
    /// When enough holds were known to tell a lock from an election.
    pub(crate) known_since: Option<Timestamp>,
    /// The longest is first.
    peaks: Vec<Peak>,
}

/// A duration that is long enough to raise a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Peak {
    pub(super) since: Timestamp,
    pub(super) ms: u64,
    /// Of the holder, the claim or the first item. The console may learn only later that it was removed by force.
    #[serde(default)]
    pub(super) czxid: Zxid,
    /// It counts only when this session takes another turn. Otherwise an operator may have restarted a hung worker.
    pub(super) awaits: Option<SessionId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OrdinaryTime {
    pub(crate) ms: u64,
    /// Whether it applies only around one time of day.
    pub(crate) is_scheduled: bool,
}

impl Peak {
    /// `None` if it is too short to matter.
    pub(super) fn new(
        ms: u64,
        until: Timestamp,
        czxid: Zxid,
        thresholds: &Thresholds,
    ) -> Option<Self> {
        (ms >= thresholds.long_pause_ms().max(1)).then_some(Self {
            since: Timestamp(until.0.saturating_sub_unsigned(ms)),
            ms,
            czxid,
            awaits: None,
        })
    }

    fn until(&self) -> Timestamp {
        Timestamp(self.since.0.saturating_add_unsigned(self.ms))
    }

    /// One slow moment delays many holds. Successive ones overlap only by the lag of the mirror.
    fn overlaps(&self, other: &Self) -> bool {
        let shared_ms = self
            .since
            .max(other.since)
            .millis_until(self.until().min(other.until()));
        shared_ms > self.ms.min(other.ms) / 10
    }

    fn has_time_of_day(&self, time: Timestamp) -> bool {
        let offset_ms = self.since.0.abs_diff(time.0) % DAY_MS;
        offset_ms.min(DAY_MS - offset_ms) <= TIME_OF_DAY_MS
    }

    fn is_same_day(&self, other: &Self) -> bool {
        self.since.0.abs_diff(other.since.0) < DAY_MS / 2
    }
}

impl Baseline {
    pub(super) fn count(&self) -> usize {
        self.recent_ms.len()
    }

    pub(super) fn has_peaks(&self) -> bool {
        !self.peaks.is_empty()
    }

    /// `None` while too few are known.
    pub(crate) fn median_ms(&self) -> Option<u32> {
        let mut durations = self.recent_ms.clone();
        durations.sort_unstable();
        (durations.len() >= MIN_RECENT).then(|| durations[durations.len() / 2])
    }

    /// Of those that it remembers, however they ended.
    pub(crate) fn longest_ms(&self) -> Option<u64> {
        let recent = self.recent_ms.iter().copied().map(u64::from);
        recent.chain(self.peaks.first().map(|peak| peak.ms)).max()
    }

    /// Whether most of the last durations were shorter than a limit.
    pub(crate) fn are_short(&self, limit_ms: u64) -> bool {
        let short = self
            .recent_ms
            .iter()
            .filter(|ms| u64::from(**ms) < limit_ms);
        short.count() >= MIN_SHORT_HOLDS
    }

    /// For a duration that begins at `since`: the second-longest of the 28 days before `now`. `None` if that is short.
    pub(crate) fn ordinary(
        &self,
        measure: Measure,
        since: Timestamp,
        now: Timestamp,
    ) -> Option<OrdinaryTime> {
        // In Rewind, `now` is in the past.
        let counts = |peak: &&Peak| {
            peak.awaits.is_none()
                && peak.until() <= now
                && peak.until().millis_until(now) < MEMORY_MS
        };
        let peaks: Vec<&Peak> = self.peaks.iter().filter(counts).collect();

        let mut longest = peaks.iter().filter_map(|peak| {
            let is_scheduled = is_scheduled(peak, &peaks);
            (!is_scheduled || peak.has_time_of_day(since)).then_some(OrdinaryTime {
                ms: peak.ms,
                is_scheduled,
            })
        });

        // Two outages must not hide the next for hours. A repaired consumer looks like one that has come back by itself.
        let max_by_two_ms = if measure == Measure::Pause {
            HOUR_MS / 12
        } else {
            HOUR_MS
        };
        longest
            .nth(1)
            .filter(|second| second.ms <= max_by_two_ms)
            .or_else(|| longest.next())
    }

    /// Holds of siblings that overlap and end together count as one: a process that leads many shards ends all its terms when it stops.
    pub(super) fn add(&mut self, duration_ms: u64, at: Timestamp) {
        if !self.recent_ms.is_empty() && self.at.millis_until(at) < duration_ms.min(SAME_MOMENT_MS)
        {
            return;
        }

        self.at = at;
        if self.recent_ms.len() + 1 == MIN_SHORT_HOLDS {
            self.known_since = Some(at);
        }
        self.recent_ms
            .drain(..self.recent_ms.len().saturating_sub(MAX_RECENT - 1));
        self.recent_ms
            .push(u32::try_from(duration_ms).unwrap_or(u32::MAX));
    }

    /// Of peaks that overlap, only the longest stays.
    pub(super) fn add_peak(&mut self, peak: Peak) {
        if self
            .peaks
            .iter()
            .any(|old| old.overlaps(&peak) && old.ms >= peak.ms)
        {
            return;
        }
        self.peaks
            .retain(|old| !old.overlaps(&peak) && old.until().millis_until(peak.since) < MEMORY_MS);

        if let Some(spare) = self.spare_peak(peak.ms) {
            self.peaks.retain(|old| *old != spare);
        }
        self.peaks.push(peak);
        self.peaks.sort_by_key(|peak| Reverse(peak.ms));
    }

    /// If there is no room for another peak of this length: the one that says least about the times at which they occur.
    fn spare_peak(&self, ms: u64) -> Option<Peak> {
        let alike = || {
            self.peaks
                .iter()
                .filter(|peak| peak.ms.checked_ilog2() == ms.checked_ilog2())
        };
        let redundancy = |peak: &&Peak| {
            let neighbours = alike().filter(|other| other.has_time_of_day(peak.since));
            let same_day = neighbours.clone().filter(|other| other.is_same_day(peak));
            (
                peak.awaits.is_some(),
                neighbours.count(),
                same_day.count(),
                Reverse(peak.since),
            )
        };

        alike().nth(MAX_PEAKS_ALIKE - 1)?;
        alike().max_by_key(redundancy).copied()
    }

    pub(super) fn remove_peak(&mut self, czxid: Zxid) {
        self.peaks.retain(|peak| peak.czxid != czxid);
    }

    pub(super) fn awaits(&self, session: SessionId) -> bool {
        self.peaks.iter().any(|peak| peak.awaits == Some(session))
    }

    /// A znode from before the end of a hold belongs to another thread, and may vanish with the same session a moment later.
    pub(super) fn note_return(&mut self, session: SessionId, queued: Timestamp) {
        for peak in &mut self.peaks {
            let is_later = queued.millis_until(peak.until()) <= SAME_MOMENT_MS;
            peak.awaits
                .take_if(|awaited| *awaited == session && is_later);
        }
    }
}

/// Whether peaks of at least half its length began around its time of day on three days, and at most one of them follows no such schedule.
fn is_scheduled(peak: &Peak, peaks: &[&Peak]) -> bool {
    let long = || {
        peaks
            .iter()
            .copied()
            .filter(|other| other.ms >= peak.ms / 2)
    };
    let recurs = |peak: &Peak| {
        let mut near: Vec<&Peak> = long()
            .filter(|other| other.has_time_of_day(peak.since))
            .collect();
        near.sort_by_key(|peak| peak.since);
        near.dedup_by(|later, earlier| later.is_same_day(earlier));
        near.len() >= 3
    };

    let mut strays = long().filter(|other| !other.has_time_of_day(peak.since) && !recurs(other));
    recurs(peak) && strays.nth(1).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each peak is its start in hours and its length in minutes.
    fn baseline(peaks: impl IntoIterator<Item = (i64, u64)>) -> Baseline {
        let mut baseline = Baseline::default();
        for (hours, minutes) in peaks {
            baseline.add_peak(Peak {
                since: hour(hours),
                ms: minutes * 60_000,
                czxid: Zxid(0),
                awaits: None,
            });
        }
        baseline
    }

    fn hour(hours: i64) -> Timestamp {
        Timestamp(hours * 3_600_000)
    }

    fn minutes_at(baseline: &Baseline, hours: i64) -> Option<u64> {
        Some(
            baseline
                .ordinary(Measure::Hold, hour(hours), hour(hours))?
                .ms
                / 60_000,
        )
    }

    #[test]
    fn second_longest_is_ordinary() {
        for (peaks, now, expected) in [
            (&[(0, 20)][..], 9, None),
            (&[(0, 20), (1, 30), (2, 5)], 9, Some(20)),
            (&[(0, 20), (0, 21), (0, 22)], 9, None),
            (&[(0, 90), (3, 90)], 9, None),
            (&[(0, 90), (3, 90), (6, 80)], 9, Some(80)),
            (&[(0, 20), (5, 20)], 4, None),
            (&[(0, 20), (5, 20)], 28 * 24 + 1, None),
        ] {
            assert_eq!(
                minutes_at(&baseline(peaks.iter().copied()), now),
                expected,
                "{peaks:?}"
            );
        }
    }

    #[test]
    fn nightly_peaks_count_only_at_night_until_two_stray() {
        for (strays, at_noon) in [(&[][..], Some(2)), (&[36], Some(2)), (&[36, 61], Some(20))] {
            let is_long = |hours: i64| hours % 24 == 23 || strays.contains(&hours);
            let baseline =
                baseline((0..480).map(|hours| (hours, if is_long(hours) { 20 } else { 2 })));

            assert_eq!(minutes_at(&baseline, 480), Some(20));
            assert_eq!(minutes_at(&baseline, 492), at_noon, "{strays:?}");
            assert_eq!(baseline.peaks.len(), 2 * MAX_PEAKS_ALIKE);
        }
    }

    #[test]
    fn two_nightly_jobs_each_keep_their_time() {
        let starts = (0..240).filter(|hours| [3, 22].contains(&(hours % 24)));
        let baseline = baseline(starts.map(|hours| (hours, 20)));

        let minutes = [243, 252, 262].map(|hours| minutes_at(&baseline, hours));
        assert_eq!(minutes, [Some(20), None, Some(20)]);
    }
}
