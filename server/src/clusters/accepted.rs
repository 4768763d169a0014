//! The suggestions that administrators have accepted for trees that did not fit into memory. They are saved apart from the clusters,
//! because the console cannot change those of the configuration.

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

/// Patterns for `leave_out`. A name does not identify a tree: each `--zookeeper` without one is called `default`.
#[derive(Debug, Clone, Default)]
pub(super) struct AcceptedPatterns {
    entries: Vec<Entry>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Entry {
    cluster: String,
    /// The connect string. Version 1 saved none, see [`AcceptedPatterns::bind`].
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
    /// If the file is damaged, the console suggests patterns again.
    pub(super) fn load(data_dir: &Path) -> Self {
        Self {
            entries: SCHEMA.read_or_default(&data_dir.join(FILE)),
        }
    }

    pub(super) fn store(&self, data_dir: &Path) -> Result<(), FileError> {
        write_atomic(&data_dir.join(FILE), &SCHEMA.encode(&self.entries))
    }

    /// Gives patterns without an address to the running cluster of their name. Returns whether there were any.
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

        self.entries.push(Entry {
            cluster: cluster.name.clone(),
            address: Some(address_of(cluster)),
            patterns: patterns.to_vec(),
        });
        Ok(())
    }

    /// Returns whether the cluster had patterns.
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

    /// Adds a cluster's patterns to those of its settings, unless these have become too many.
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

/// Version 1 was a map from names to patterns.
fn list_entries(content: Value) -> Value {
    let Value::Object(by_name) = content else {
        return content;
    };

    let entry = |(name, patterns)| json!({"cluster": name, "patterns": patterns});
    by_name.into_iter().map(entry).collect()
}

/// Skips known patterns, so that a cluster is not restarted when an operator copies them into its settings.
fn extended(leave_out: &LeaveOut, patterns: &[String]) -> Result<LeaveOut, LeaveOutError> {
    let known = leave_out.patterns();
    let new = patterns.iter().filter(|pattern| !known.contains(pattern));
    LeaveOut::parse(&known.iter().chain(new).collect::<Vec<_>>())
}
