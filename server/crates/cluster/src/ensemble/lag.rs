//! Measures lag as time, by remembering when the leader had each zxid.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use zooscope_protocol::Zxid;

/// The number of samples in one hour. A lag that is longer than the samples cover is reported as
/// the age of the oldest sample.
const MAX_SAMPLES: usize = 1_800;

/// The time at which each zxid was first seen on the leader. The zxids are in ascending order, and
/// all belong to one epoch.
#[derive(Debug, Default)]
pub(super) struct LeaderProgress(VecDeque<(Zxid, Instant)>);

/// Returns the epoch of a zxid, which identifies the term of one leader.
pub(super) fn epoch(zxid: Zxid) -> i64 {
    zxid.0 >> 32
}

impl LeaderProgress {
    pub(super) fn record(&mut self, zxid: Zxid, at: Instant) {
        match self.0.back() {
            Some((last, _)) if *last == zxid => return,
            Some((last, _)) if *last > zxid || epoch(*last) != epoch(zxid) => self.0.clear(),
            _ => {}
        }

        // A new leader starts with counter 0, which is no transaction. Its followers show the old
        // epoch until the next write.
        if zxid.0 == epoch(zxid) << 32 {
            return;
        }

        if self.0.len() == MAX_SAMPLES {
            self.0.pop_front();
        }
        self.0.push_back((zxid, at));
    }

    /// Returns how far a server with this zxid is behind at the time `at`: the age of the oldest
    /// leader zxid that the server has not reached.
    pub(super) fn lag(&self, zxid: Zxid, at: Instant) -> Duration {
        let reached = self.0.partition_point(|(sample, _)| *sample <= zxid);
        let oldest_missing = self.0.get(reached);
        oldest_missing.map_or(Duration::ZERO, |(_, seen)| {
            at.saturating_duration_since(*seen)
        })
    }
}
