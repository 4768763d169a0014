//! The clusters that administrators add in the browser.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{Environment, Refusal};

/// How to reach a cluster. It has no secrets and no paths of files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ClusterSettings {
    /// The name in URLs and in the audit log. It cannot be changed.
    pub name: String,
    /// `HOST:PORT[,HOST:PORT…]`, or a whole connect string.
    pub address: String,
    /// Empty for the whole tree, or if `address` ends with it.
    pub chroot: String,
    pub environment: Environment,
    /// Disables all actions in this cluster.
    pub read_only: bool,
    /// Patterns of the subtrees that are not mirrored, such as `/app/logs` or `/tables/*/blocks`.
    pub leave_out: Vec<String>,
    pub login: Option<Login>,
    pub tls: Option<Tls>,
    /// Required to send the password to another machine without TLS.
    pub allow_unencrypted_password: bool,
}

/// Authentication with a password.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Login {
    pub scheme: PasswordScheme,
    pub user: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum PasswordScheme {
    Digest,
    /// With DIGEST-MD5.
    Sasl,
}

/// Certificates as PEM text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Tls {
    /// Those that sign the certificates of the servers.
    pub ca: String,
    /// The console's own, if the servers ask for one.
    pub certificate: Option<String>,
}

/// The body that adds, changes or tests a cluster. A missing secret stands for the saved one, as long as address, chroot, authentication
/// and TLS are unchanged.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ClusterForm {
    pub settings: ClusterSettings,
    pub password: Option<String>,
    /// The private key of the console's certificate, as PEM text.
    pub key: Option<String>,
}

/// The answer to `GET /cluster-settings`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClusterList {
    /// Why clusters cannot be added or changed. A saved one can always be removed.
    pub refusal: Option<Refusal>,
    /// The console was started with `--zookeeper`, so the next such start hides a cluster that is added now.
    pub hides_saved: bool,
    pub items: Vec<ListedCluster>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedCluster {
    pub origin: ClusterOrigin,
    /// Authentication and TLS are set only for a saved cluster.
    pub settings: ClusterSettings,
    /// Why a saved cluster is not used. `None` for a cluster that runs.
    pub unused: Option<Refusal>,
    /// Suggestions that an administrator has accepted. They are left out in addition to those of the settings.
    pub accepted_patterns: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ClusterOrigin {
    /// The file, a variable or a flag.
    Configuration,
    /// It was added in the browser.
    Saved,
    /// ZooKeeper's default address, which the console tries while it has no other cluster.
    Default,
}

impl ClusterSettings {
    /// Whether the secrets of `saved` would go to the same place, in the same way.
    pub fn may_reuse_secrets_of(&self, saved: &Self) -> bool {
        self.address == saved.address
            && self.chroot == saved.chroot
            && self.login == saved.login
            && self.tls == saved.tls
    }
}

impl fmt::Debug for ClusterForm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.settings.fmt(f)
    }
}
