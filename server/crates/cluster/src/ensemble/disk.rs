//! Detects snapshots and logs that are never purged. No query returns the `autopurge` settings, and
//! a busy server has large files even with autopurge, so the only evidence is a total size that
//! never falls.

use std::collections::BTreeMap;

use zooscope_protocol::cluster::ensemble::{DiskLow, Ensemble, EnsembleServer};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::finding::load::NeverPurged;
use zooscope_protocol::{FindingFact, Timestamp};

const GB: u64 = 1_000_000_000;
/// A server's trend is discarded if its size was not reported for this long, because a purge may
/// have been missed.
const MAX_GAP_MS: u64 = 3_600_000;

#[derive(Debug, Default)]
pub(super) struct DiskWatch {
    threshold_ms: u64,
    servers: BTreeMap<String, DiskTrend>,
}

#[derive(Debug)]
struct DiskTrend {
    low: DiskLow,
    seen_at: Timestamp,
    /// The size that the server reported last. It is `None` after a restart of the console, because
    /// the recording has only peak values.
    bytes: Option<u64>,
}

impl DiskWatch {
    /// Continues the trends from the last recorded state of the ensemble.
    pub(super) fn new(threshold_s: u64, recorded: &Ensemble) -> Self {
        let trends = recorded.servers.iter().filter_map(|server| {
            let trend = DiskTrend {
                low: server.disk_low?,
                seen_at: recorded.at?,
                bytes: None,
            };
            Some((server.name.clone(), trend))
        });
        Self {
            threshold_ms: threshold_s.saturating_mul(1_000),
            servers: trends.collect(),
        }
    }

    /// Sets `disk_low` of each server.
    pub(super) fn observe(&mut self, servers: &mut [EnsembleServer], now: Timestamp) {
        self.servers
            .retain(|_, trend| trend.seen_at.millis_until(now) <= MAX_GAP_MS);

        for server in servers {
            let Some(bytes) = server.disk_bytes else {
                continue;
            };
            // The low point stays while the size does not fall. A fall is a purge, and starts a new
            // low point, as does the first report of a server.
            let low = match self.servers.get(&server.name) {
                Some(known) if bytes >= known.bytes.unwrap_or(known.low.bytes) => known.low,
                known => DiskLow {
                    at: now,
                    bytes,
                    is_purge: known.is_some(),
                },
            };

            server.disk_low = Some(low);
            self.servers.insert(
                server.name.clone(),
                DiskTrend {
                    low,
                    seen_at: now,
                    bytes: Some(bytes),
                },
            );
        }
    }

    /// Returns whether enough is known about a server's disk to conclude that its files are purged
    /// if there is no finding.
    pub(super) fn can_judge(&self, server: &EnsembleServer, now: Timestamp) -> bool {
        let is_known = |low: DiskLow| low.is_purge || low.at.millis_until(now) >= self.threshold_ms;
        server.disk_bytes.is_some_and(|bytes| bytes < GB) || server.disk_low.is_some_and(is_known)
    }

    pub(super) fn fact(&self, server: &EnsembleServer, now: Timestamp) -> Option<FindingFact> {
        let DiskTrend { low, bytes, .. } = *self.servers.get(&server.name)?;
        let bytes = bytes?;

        let is_unpurged =
            low.at.millis_until(now) >= self.threshold_ms && bytes.saturating_sub(low.bytes) >= GB;
        is_unpurged.then(|| {
            FindingFact::from(NeverPurged {
                server: Verbatim::new(&server.name),
                since: low.at,
                size_gb: bytes / GB,
            })
        })
    }
}
