//! The clusters that were added in the browser. They are in `clusters.json` with their secrets, which only the console's user can read.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde::Serialize;
use zeroize::Zeroizing;
use zooscope_host::secret::Secret;
use zooscope_host::storage::{FileError, write_atomic};
use zooscope_protocol::Refusal;
use zooscope_protocol::audit::AuditedCluster;
use zooscope_protocol::cluster_settings::{ClusterForm, ClusterSettings};
use zooscope_protocol::fact::Verbatim;

use crate::config;

const FILE: &str = "clusters.json";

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
    File(#[from] FileError),
    /// The parser's message could quote a secret.
    #[error("line {line} of `{path}` is not valid; correct it, or move the file away")]
    Json { path: PathBuf, line: usize },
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
    let json = match std::fs::read(&path) {
        Ok(json) => Zeroizing::new(json),
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(FileError::new("read", &path, error).into()),
    };

    let forms: Vec<ClusterForm> =
        serde_json::from_slice(&json).map_err(|error| LoadError::Json {
            path: path.clone(),
            line: error.line(),
        })?;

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

    let json = serde_json::to_vec_pretty(&forms)
        .map_err(|error| FileError::new("write", &path, error.into()))?;
    write_atomic(&path, &Zeroizing::new(json))
}
