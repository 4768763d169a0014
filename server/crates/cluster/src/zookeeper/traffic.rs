//! Counts the bytes that the console exchanges with the servers of a cluster.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Counts the bytes of sessions, four-letter words and AdminServer requests, without the overhead
/// of TLS and TCP. Clones share the counts.
///
/// Any two counters compare as equal, so that new traffic does not look like a change of the
/// options that contain the counter.
#[derive(Debug, Clone, Default)]
pub struct TrafficCounter(Arc<Counts>);

#[derive(Debug, Default)]
struct Counts {
    received: AtomicU64,
    sent: AtomicU64,
}

impl TrafficCounter {
    pub(crate) fn received_bytes(&self) -> u64 {
        self.0.received.load(Ordering::Relaxed)
    }

    pub(crate) fn sent_bytes(&self) -> u64 {
        self.0.sent.load(Ordering::Relaxed)
    }

    pub(crate) fn add_received(&self, bytes: usize) {
        self.0.received.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn add_sent(&self, bytes: usize) {
        self.0.sent.fetch_add(bytes as u64, Ordering::Relaxed);
    }
}

impl PartialEq for TrafficCounter {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for TrafficCounter {}
