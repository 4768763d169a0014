//! The counters of the server. `http/metrics.rs` reports these together with gauges from the
//! mirrors.

use std::sync::Arc;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use zooscope_cluster::QueryCounts;
use zooscope_protocol::action::audit::{AuditEntry, AuditOutcome};

pub type Labels = Vec<(&'static str, String)>;

#[derive(Debug, Default, Clone)]
pub struct Metrics {
    pub stream_clients: Gauge,
    pub stream_frames: Counter,
    pub stream_stalled: Counter,
    pub actions: Family<Labels, Counter>,
    pub alerts_delivered: Counter,
    /// The number of failed delivery attempts and dropped alerts.
    pub alerts_failed: Counter,
    /// The counts of session queries, summed over all clusters.
    pub session_queries: Arc<QueryCounts>,
}

impl Metrics {
    pub fn count_action(&self, entry: &AuditEntry, outcome: AuditOutcome) {
        let cluster = entry.cluster.clone();
        let kind = entry.kind.to_string();
        let labels = vec![
            ("cluster", cluster),
            ("kind", kind),
            ("outcome", outcome.to_string()),
        ];
        self.actions.get_or_create(&labels).inc();
    }
}
