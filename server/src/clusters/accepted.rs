//! The suggestions that administrators have accepted for trees that did not fit into memory. They are saved apart from the clusters,
//! because the console cannot change those of the configuration.

use std::collections::BTreeMap;
use std::path::Path;

use zooscope_host::schema::DocumentSchema;
use zooscope_host::storage::{FileError, write_atomic};
use zooscope_model::{LeaveOut, LeaveOutError};
use zooscope_protocol::action::refusal::ClusterRefusal;
use zooscope_protocol::fact::Verbatim;

use crate::config;

pub(crate) const FILE: &str = "accepted-patterns.json";
pub(crate) const SCHEMA: DocumentSchema = DocumentSchema { steps: &[] };

/// Patterns for `leave_out`, by the name of their cluster.
#[derive(Debug, Clone, Default)]
pub(super) struct AcceptedPatterns {
    by_cluster: BTreeMap<String, Vec<String>>,
}

impl AcceptedPatterns {
    /// If the file is damaged, the console suggests patterns again.
    pub(super) fn load(data_dir: &Path) -> Self {
        Self {
            by_cluster: SCHEMA.read_or_default(&data_dir.join(FILE)),
        }
    }

    pub(super) fn store(&self, data_dir: &Path) -> Result<(), FileError> {
        write_atomic(&data_dir.join(FILE), &SCHEMA.encode(&self.by_cluster))
    }

    pub(super) fn of(&self, cluster: &str) -> &[String] {
        self.by_cluster.get(cluster).map_or(&[], Vec::as_slice)
    }

    /// `cluster` is the running one. Fails if it would have too many patterns.
    pub(super) fn add(
        &mut self,
        cluster: &config::Cluster,
        patterns: &[String],
    ) -> Result<(), ClusterRefusal> {
        extended(&cluster.leave_out, patterns).map_err(|error| ClusterRefusal::InvalidCluster {
            field: Verbatim::new("leave_out"),
            error: Verbatim::new(error.to_string()),
        })?;

        let accepted = self.by_cluster.entry(cluster.name.clone()).or_default();
        accepted.extend_from_slice(patterns);
        Ok(())
    }

    /// Returns whether the cluster had patterns.
    pub(super) fn remove(&mut self, cluster: &str) -> bool {
        self.by_cluster.remove(cluster).is_some()
    }

    /// Adds a cluster's patterns to those of its settings, unless these have become too many.
    pub(super) fn apply(&self, cluster: &mut config::Cluster) {
        if let Ok(leave_out) = extended(&cluster.leave_out, self.of(&cluster.name)) {
            cluster.leave_out = leave_out;
        }
    }
}

/// Skips known patterns, so that a cluster is not restarted when an operator copies them into its settings.
fn extended(leave_out: &LeaveOut, patterns: &[String]) -> Result<LeaveOut, LeaveOutError> {
    let known = leave_out.patterns();
    let new = patterns.iter().filter(|pattern| !known.contains(pattern));
    LeaveOut::parse(&known.iter().chain(new).collect::<Vec<_>>())
}
