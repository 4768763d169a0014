//! The clusters that were added in the browser. They are saved with their secrets in
//! `clusters.json`, which only the console's user can read.

use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;
use zooscope_host::schema::{DocumentError, DocumentSchema};
use zooscope_host::secret::Secret;
use zooscope_host::storage::{FileError, sync_folder, write_atomic};
use zooscope_protocol::Refusal;
use zooscope_protocol::action::audit::AuditedCluster;
use zooscope_protocol::api::cluster_settings::{ClusterForm, ClusterSettings};
use zooscope_protocol::fact::Verbatim;

use crate::config;

pub(crate) const FILE: &str = "clusters.json";
pub(crate) const SCHEMA: DocumentSchema = DocumentSchema {
    // Version 2 adds `leave_out`, which is empty by default.
    steps: &[|content| content],
};

#[derive(Debug, Clone)]
pub(super) struct SavedCluster {
    pub(super) settings: ClusterSettings,
    pub(super) config: config::Cluster,
    /// The name of another cluster, if it turned out after saving that this cluster shows the same
    /// znodes.
    pub(super) overlaps: Option<String>,
    /// Whether `--zookeeper` hides this cluster, because it was saved before the console started
    /// with that flag.
    pub(super) is_hidden: bool,
    password: Option<Secret>,
    key: Option<Secret>,
}

/// A cluster as it is stored in the file. For writing, `T` is a borrowed string, so that no copies
/// of the secrets remain in memory.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry<T> {
    settings: ClusterSettings,
    password: Option<T>,
    key: Option<T>,
    overlaps: Option<T>,
}

/// Why the saved clusters cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error("data_dir: cannot load the saved clusters")]
    File(#[from] DocumentError),
    #[error(
        "`{path}`: the cluster `{name}` is invalid; correct it, or run `zooscope remove-cluster {name}`"
    )]
    Cluster {
        path: PathBuf,
        name: String,
        source: Refusal,
    },
    #[error(
        "edit_clusters: a policy, a mask or a read-only cluster would end the watch of the saved cluster `{0}`; write `edit_clusters = true` to keep the saved clusters, or `false` to disconnect them"
    )]
    DroppedByRules(String),
    #[error(
        "policy.cluster: `{0}` matches no configured or saved cluster; correct it, or remove the rule"
    )]
    UnknownCluster(String),
    #[error(
        "cluster: `{configured}` would end the watch of the saved cluster `{saved}`; remove that one first, in the browser or with `zooscope remove-cluster {saved}`"
    )]
    DroppedByCluster { saved: String, configured: String },
}

impl SavedCluster {
    /// Builds a saved cluster from a form. Secrets that the form leaves empty are taken from
    /// `earlier`, unless they would be sent to a different destination.
    pub(super) fn new(form: ClusterForm, earlier: Option<&Self>) -> Result<Self, Refusal> {
        let settings = form.settings;
        let earlier = earlier.filter(|earlier| settings.may_reuse_secrets_of(&earlier.settings));
        let entered = |text: Option<String>| text.filter(|text| !text.is_empty()).map(Secret::new);

        let password = if settings.login.is_some() {
            entered(form.password).or_else(|| earlier?.password.clone())
        } else {
            None
        };

        let has_certificate = settings
            .tls
            .as_ref()
            .is_some_and(|tls| tls.certificate.is_some());
        let key = if has_certificate {
            entered(form.key).or_else(|| earlier?.key.clone())
        } else {
            None
        };

        let config = config::Cluster::from_form(&settings, password.as_ref(), key.as_ref())?;
        Ok(Self {
            settings,
            config,
            overlaps: None,
            is_hidden: false,
            password,
            key,
        })
    }

    pub(super) fn name(&self) -> &str {
        &self.config.name
    }

    pub(super) fn audited(&self) -> AuditedCluster {
        AuditedCluster {
            connect: Verbatim::new(self.config.mirror_access.connect.to_string()),
            has_unencrypted_password: self.config.unencrypted_server().is_some(),
            ..audited(&self.settings)
        }
    }

    fn as_entry(&self) -> Entry<&str> {
        Entry {
            settings: self.settings.clone(),
            overlaps: self.overlaps.as_deref(),
            password: self.password.as_ref().map(Secret::expose),
            key: self.key.as_ref().map(Secret::expose),
        }
    }
}

pub(super) fn load(data_dir: &Path) -> Result<Vec<SavedCluster>, LoadError> {
    let path = data_dir.join(FILE);
    let entries: Vec<Entry<String>> = SCHEMA.read(&path)?.unwrap_or_default();

    let parse = |Entry {
                     settings,
                     password,
                     key,
                     overlaps,
                 }: Entry<String>| {
        let name = settings.name.clone();
        match SavedCluster::new(
            ClusterForm {
                settings,
                password,
                key,
            },
            None,
        ) {
            Ok(cluster) => Ok(SavedCluster {
                overlaps,
                ..cluster
            }),
            Err(source) => Err(LoadError::Cluster {
                path: path.clone(),
                name,
                source,
            }),
        }
    };
    entries.into_iter().map(parse).collect()
}

pub(super) fn store(data_dir: &Path, clusters: &[SavedCluster]) -> Result<(), FileError> {
    let entries: Vec<_> = clusters.iter().map(SavedCluster::as_entry).collect();
    write(&data_dir.join(FILE), &entries)
}

/// Removes a cluster from the file, even if this cluster or another one is invalid. Returns `None`
/// if there is no such cluster.
pub(super) fn remove(data_dir: &Path, name: &str) -> anyhow::Result<Option<AuditedCluster>> {
    let path = data_dir.join(FILE);
    let mut entries: Vec<Entry<String>> = SCHEMA.read(&path)?.unwrap_or_default();
    let Some(index) = entries.iter().position(|entry| entry.settings.name == name) else {
        return Ok(None);
    };

    let Entry { settings, .. } = entries.remove(index);
    write(&path, &entries)?;
    Ok(Some(audited(&settings)))
}

/// Writes the file. If there are no entries it deletes the file instead, which works even on a full
/// disk.
fn write<T: Serialize>(path: &Path, entries: &[Entry<T>]) -> Result<(), FileError> {
    if entries.is_empty() {
        let removed =
            fs::remove_file(path).and_then(|()| path.parent().map_or(Ok(()), sync_folder));
        return removed.map_err(|source| FileError::new("delete", path, source));
    }
    write_atomic(path, &Zeroizing::new(SCHEMA.encode(&entries)))
}

fn audited(settings: &ClusterSettings) -> AuditedCluster {
    let login = settings.login.as_ref();
    AuditedCluster {
        name: Verbatim::new(&settings.name),
        connect: Verbatim::new(&settings.address),
        user: login.map(|login| Verbatim::new(&login.user)),
        has_unencrypted_password: false,
        production: settings.environment.production,
        read_only: settings.read_only,
    }
}
