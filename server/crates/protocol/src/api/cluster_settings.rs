//! The clusters that administrators add in the browser.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{Environment, Refusal};

/// The settings for connecting to a cluster. They contain no secrets and no file paths.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ClusterSettings {
    /// The name in URLs and in the audit log. It cannot be changed.
    pub name: String,
    /// `HOST:PORT[,HOST:PORT…]`, or a whole connect string.
    pub address: String,
    /// The chroot path. Empty for the whole tree, or if `address` already ends with the chroot.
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
    /// SASL with the DIGEST-MD5 mechanism.
    Sasl,
}

/// Certificates as PEM text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Tls {
    /// The CA certificates that sign the certificates of the servers.
    pub ca: String,
    /// The console's client certificate, if the servers ask for one.
    pub certificate: Option<String>,
}

/// The request body that adds, changes or tests a cluster. If a secret is omitted, the saved secret
/// is used, as long as the address, chroot, authentication and TLS settings are unchanged.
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
    /// Why clusters cannot be added or changed. Removing a saved cluster is always possible.
    pub refusal: Option<Refusal>,
    /// Whether the console was started with `--zookeeper`. If so, a cluster that is added now will
    /// be hidden the next time the console starts with that flag.
    pub hides_saved: bool,
    pub items: Vec<ListedCluster>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedCluster {
    pub origin: ClusterOrigin,
    /// The settings of the cluster. Authentication and TLS are included only for a saved cluster.
    pub settings: ClusterSettings,
    /// The value for `if_version` that lets a change succeed only while `settings` are unchanged.
    pub version: String,
    /// Why a saved cluster is not used. `None` for a cluster that runs.
    pub unused: Option<Refusal>,
    /// The suggested patterns that an administrator has accepted. Their subtrees are excluded from
    /// the mirror in addition to the patterns in the settings.
    pub accepted_patterns: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ClusterOrigin {
    /// The cluster comes from the configuration file, an environment variable or a flag.
    Configuration,
    /// The cluster was added in the browser.
    Saved,
    /// ZooKeeper's default address, which the console tries while it has no other cluster.
    Default,
}

impl ClusterSettings {
    /// Returns whether these settings would send the secrets of `saved` to the same servers in the
    /// same way, which makes it safe to reuse them.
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
