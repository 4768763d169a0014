//! The clusters that were added in the browser. They are in `clusters.json` with their secrets, which only the console's user can read.

use std::path::{Path, PathBuf};

use serde::Serialize;
use zeroize::Zeroizing;
use zooscope_host::schema::{DocumentError, DocumentSchema};
use zooscope_host::secret::Secret;
use zooscope_host::storage::{FileError, write_atomic};
use zooscope_protocol::Refusal;
use zooscope_protocol::audit::AuditedCluster;
use zooscope_protocol::cluster_settings::{ClusterForm, ClusterSettings};
use zooscope_protocol::fact::Verbatim;

use crate::config;

pub(crate) const FILE: &str = "clusters.json";
pub(crate) const SCHEMA: DocumentSchema = DocumentSchema { steps: &[] };

#[derive(Debug, Clone)]
pub(super) struct SavedCluster {
    pub(super) settings: ClusterSettings,
    pub(super) config: config::Cluster,
    password: Option<Secret>,
    key: Option<Secret>,
}

/// A [`ClusterForm`] that makes no copies of its secrets.
#[derive(Serialize)]
struct BorrowedForm<'a> {
    settings: &'a ClusterSettings,
    password: Option<&'a str>,
    key: Option<&'a str>,
}

/// Why `clusters.json` cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error(transparent)]
    File(#[from] DocumentError),
    #[error("`{path}`: the cluster `{name}` is invalid; correct or delete it")]
    Cluster {
        path: PathBuf,
        name: String,
        source: Refusal,
    },
}

impl SavedCluster {
    /// Missing secrets are taken from `earlier`, unless they would go to another place.
    pub(super) fn new(form: ClusterForm, earlier: Option<&Self>) -> Result<Self, Refusal> {
        let settings = form.settings;
        let earlier = earlier.filter(|earlier| settings.may_reuse_secrets_of(&earlier.settings));
        let entered = |text: Option<String>| text.filter(|text| !text.is_empty()).map(Secret::new);

        let password = entered(form.password).or_else(|| earlier?.password.clone());
        let password = password.filter(|_| settings.login.is_some());

        let has_certificate = settings
            .tls
            .as_ref()
            .is_some_and(|tls| tls.certificate.is_some());
        let key = entered(form.key).or_else(|| earlier?.key.clone());
        let key = key.filter(|_| has_certificate);

        let config = config::Cluster::from_form(&settings, password.as_ref(), key.as_ref())?;
        Ok(Self {
            settings,
            config,
            password,
            key,
        })
    }

    pub(super) fn name(&self) -> &str {
        &self.config.name
    }

    pub(super) fn audited(&self) -> AuditedCluster {
        let Self {
            settings, config, ..
        } = self;

        AuditedCluster {
            name: Verbatim::new(&config.name),
            connect: Verbatim::new(config.mirror_access.connect.to_string()),
            user: settings
                .login
                .as_ref()
                .map(|login| Verbatim::new(&login.user)),
            has_unencrypted_password: config.unencrypted_server().is_some(),
            production: config.environment.production,
            read_only: config.read_only,
        }
    }

    fn as_form(&self) -> BorrowedForm<'_> {
        BorrowedForm {
            settings: &self.settings,
            password: self.password.as_ref().map(Secret::expose),
            key: self.key.as_ref().map(Secret::expose),
        }
    }
}

pub(super) fn load(data_dir: &Path) -> Result<Vec<SavedCluster>, LoadError> {
    let path = data_dir.join(FILE);
    let forms: Vec<ClusterForm> = SCHEMA.read(&path)?.unwrap_or_default();

    let parse = |form: ClusterForm| {
        let name = form.settings.name.clone();
        SavedCluster::new(form, None).map_err(|source| LoadError::Cluster {
            path: path.clone(),
            name,
            source,
        })
    };
    forms.into_iter().map(parse).collect()
}

pub(super) fn store(data_dir: &Path, clusters: &[SavedCluster]) -> Result<(), FileError> {
    let path = data_dir.join(FILE);
    let forms: Vec<_> = clusters.iter().map(SavedCluster::as_form).collect();
    write_atomic(&path, &Zeroizing::new(SCHEMA.encode(&forms)))
}
