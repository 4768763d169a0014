//! A summary by which another process compares its configuration with that of a running console. It
//! contains no secret.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};
use zooscope_host::secret::sha256_hex;

use super::Config;
use super::sources::{Setting, Sources, names_file};

/// The top-level keys that a reload applies.
const RELOADED_KEYS: [&str; 6] = [
    "auth",
    "cluster",
    "edit_clusters",
    "mask",
    "policy",
    "show_application_secrets",
];

/// A hash of each setting, by its key. It does not depend on whether a flag, a variable or the file
/// has set the value.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint(BTreeMap<String, String>);

impl Fingerprint {
    pub(super) fn new(config: &Config, sources: Sources) -> Self {
        let mut values = BTreeMap::new();
        for setting in config.settings_with_secrets(sources) {
            let value = describe_file(&setting).unwrap_or_else(|| setting.value.to_string());
            values.insert(setting.key, value);
        }

        // `data_dir` is left out: only consoles on the same folder are compared, and they may spell
        // its path differently.
        values.remove("data_dir");

        // The flag `--zookeeper` and the origin of the clusters are included, because they decide
        // which saved clusters are served.
        let origin = config.clusters.first().map(|cluster| cluster.origin);
        let selection = (config.hides_saved_clusters(), origin);
        values.insert("cluster".to_owned(), format!("{selection:?}"));

        for value in values.values_mut() {
            *value = sha256_hex(value.as_bytes());
        }
        Self(values)
    }

    /// Returns the keys whose values differ, or that only one of the fingerprints has.
    pub fn differences(&self, other: &Self) -> Vec<String> {
        let keys: BTreeSet<&String> = self.0.keys().chain(other.0.keys()).collect();

        keys.into_iter()
            .filter(|key| self.0.get(*key) != other.0.get(*key))
            .cloned()
            .collect()
    }

    /// Copies the settings that a reload can apply from `reloaded`. The other settings keep their
    /// old values until a restart.
    pub fn apply_reload(&mut self, reloaded: &Self) {
        self.0.retain(|key, _| !is_reloaded(key));

        for (key, hash) in reloaded.0.iter().filter(|(key, _)| is_reloaded(key)) {
            self.0.insert(key.clone(), hash.clone());
        }
    }
}

fn is_reloaded(key: &str) -> bool {
    let top_level = key.split('.').next().unwrap_or_default();
    RELOADED_KEYS.contains(&top_level)
}

/// Describes the file that a setting names by its real path, its size and its modification time.
/// The content is not hashed, because the hash could be used to guess a password.
fn describe_file(setting: &Setting) -> Option<String> {
    if !names_file(setting.name()) {
        return None;
    }

    let path = Path::new(setting.value.as_str()?).canonicalize().ok()?;
    let metadata = path.metadata().ok()?;
    let state = (path, metadata.len(), metadata.modified().ok());
    Some(format!("{state:?}"))
}
