//! Measures lag as time, by remembering when the leader had each zxid.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use zooscope_protocol::Zxid;

/// An hour of queries. A longer lag is reported as this long.
const MAX_SAMPLES: usize = 1_800;

/// When each zxid was first seen on the leader, in ascending order and of one epoch.
#[derive(Debug, Default)]
pub(super) struct LeaderProgress(VecDeque<(Zxid, Instant)>);

/// The number of the leader's term.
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

        // A new leader starts with counter 0, which is no transaction. Its followers show the old epoch until the next write.
        if zxid.0 == epoch(zxid) << 32 {
            return;
        }

        if self.0.len() == MAX_SAMPLES {
            self.0.pop_front();
        }
        self.0.push_back((zxid, at));
    }

    /// The age at `at` of the oldest sample that a server with this zxid has not reached.
    pub(super) fn lag(&self, zxid: Zxid, at: Instant) -> Duration {
        let reached = self.0.partition_point(|(sample, _)| *sample <= zxid);
        let oldest_missing = self.0.get(reached);
        oldest_missing.map_or(Duration::ZERO, |(_, seen)| {
            at.saturating_duration_since(*seen)
        })
    }
}
