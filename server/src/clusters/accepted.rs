//! The `leave_out` patterns that the console has suggested for trees that did not fit into memory,
//! and that administrators have accepted. They are saved separately from the clusters, because the
//! console cannot change a cluster that comes from the configuration.

use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use zooscope_cluster::zookeeper::ConnectString;
use zooscope_host::schema::DocumentSchema;
use zooscope_host::storage::{FileError, write_atomic};
use zooscope_model::{LeaveOut, LeaveOutError};
use zooscope_protocol::action::refusal::ClusterRefusal;
use zooscope_protocol::fact::Verbatim;

use crate::config;

pub(crate) const FILE: &str = "accepted-patterns.json";
pub(crate) const SCHEMA: DocumentSchema = DocumentSchema {
    steps: &[list_entries],
};

/// The accepted patterns for `leave_out`, by the name and address of their cluster. The name alone
/// does not identify a tree, because every unnamed `--zookeeper` is called `default`.
#[derive(Debug, Clone, Default)]
pub(super) struct AcceptedPatterns {
    entries: Vec<Entry>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Entry {
    cluster: String,
    /// The cluster's connect string. Version 1 of the file lacks it: see
    /// [`AcceptedPatterns::bind`].
    address: Option<String>,
    patterns: Vec<String>,
}

impl Entry {
    fn is_for(&self, cluster: &config::Cluster) -> bool {
        let is_same_tree = |address: &str| {
            ConnectString::parse(address)
                .is_ok_and(|own| own.names_same_tree(&cluster.mirror_access.connect))
        };
        self.cluster == cluster.name && self.address.as_deref().is_none_or(is_same_tree)
    }
}

impl AcceptedPatterns {
    /// Loads the accepted patterns. A damaged file counts as empty, so the console suggests
    /// patterns again.
    pub(super) fn load(data_dir: &Path) -> Self {
        Self {
            entries: SCHEMA.read_or_default(&data_dir.join(FILE)),
        }
    }

    pub(super) fn store(&self, data_dir: &Path) -> Result<(), FileError> {
        write_atomic(&data_dir.join(FILE), &SCHEMA.encode(&self.entries))
    }

    /// Assigns each entry that has no address to the running cluster of the same name. Returns
    /// whether any entry changed.
    pub(super) fn bind(&mut self, running: &[config::Cluster]) -> bool {
        let mut has_changed = false;
        for entry in self
            .entries
            .iter_mut()
            .filter(|entry| entry.address.is_none())
        {
            entry.address = running
                .iter()
                .find(|cluster| entry.is_for(cluster))
                .map(address_of);
            has_changed |= entry.address.is_some();
        }
        has_changed
    }

    pub(super) fn of(&self, cluster: &config::Cluster) -> Vec<String> {
        let entries = self.entries.iter().filter(|entry| entry.is_for(cluster));
        entries.flat_map(|entry| entry.patterns.clone()).collect()
    }

    /// Adds accepted patterns for a running cluster. Fails if the cluster would then have too many
    /// patterns.
    pub(super) fn add(
        &mut self,
        cluster: &config::Cluster,
        patterns: &[String],
    ) -> Result<(), ClusterRefusal> {
        extended(&cluster.leave_out, patterns).map_err(|error| ClusterRefusal::InvalidCluster {
            field: Verbatim::new("leave_out"),
            error: Verbatim::new(error.to_string()),
        })?;

        self.entries.push(Entry {
            cluster: cluster.name.clone(),
            address: Some(address_of(cluster)),
            patterns: patterns.to_vec(),
        });
        Ok(())
    }

    /// Removes the accepted patterns of a cluster, and returns whether it had any.
    pub(super) fn remove(&mut self, cluster: &config::Cluster) -> bool {
        self.entries
            .extract_if(.., |entry| entry.is_for(cluster))
            .count()
            > 0
    }

    /// Like [`Self::remove`], for all addresses that a saved cluster has had.
    pub(super) fn remove_named(&mut self, name: &str) -> bool {
        self.entries
            .extract_if(.., |entry| entry.cluster == name)
            .count()
            > 0
    }

    /// Adds the accepted patterns to a cluster's `leave_out`, unless there would be too many
    /// patterns in total.
    pub(super) fn apply(&self, cluster: &mut config::Cluster) {
        let patterns = self.of(cluster);
        if !patterns.is_empty()
            && let Ok(leave_out) = extended(&cluster.leave_out, &patterns)
        {
            cluster.leave_out = leave_out;
        }
    }
}

fn address_of(cluster: &config::Cluster) -> String {
    cluster.mirror_access.connect.to_string()
}

/// Upgrades the file from version 1, which was a map from names to patterns.
fn list_entries(content: Value) -> Value {
    let Value::Object(by_name) = content else {
        return content;
    };

    let entry = |(name, patterns)| json!({"cluster": name, "patterns": patterns});
    by_name.into_iter().map(entry).collect()
}

/// Returns `leave_out` with the patterns added. Patterns that it already has are skipped, so that a
/// cluster is not restarted when an operator copies them into its settings.
fn extended(leave_out: &LeaveOut, patterns: &[String]) -> Result<LeaveOut, LeaveOutError> {
    let known = leave_out.patterns();
    let new = patterns.iter().filter(|pattern| !known.contains(pattern));
    LeaveOut::parse(&known.iter().chain(new).collect::<Vec<_>>())
}
