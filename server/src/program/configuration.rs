//! Loads the configuration for a command, and describes its parts in the words that a start and
//! `check-config` share.

use std::path::Path;

use zooscope_host::socket_owner;
use zooscope_protocol::AuthMode;
use zooscope_protocol::api::cluster_settings::ClusterOrigin;

use crate::config::{self, Config};

pub(super) fn load_config(flags: &config::Flags) -> Result<Config, config::Error> {
    note_unused_file(flags.config.as_deref());
    Config::load(flags)
}

/// Tells the user if the current folder has a configuration file that is not used. Such a file is
/// read only on request, because another user or a cloned repository may have put it there.
pub(super) fn note_unused_file(chosen: Option<&Path>) {
    if chosen.is_none() && Path::new("zooscope.toml").exists() {
        note!(
            "zooscope.toml in the current folder is not read. If you trust it, add: --config zooscope.toml"
        );
    }
}

pub(super) fn describe_config_file(config: &Config) -> String {
    let Some(file) = &config.flags.config else {
        return "no configuration file".to_owned();
    };

    let file = std::path::absolute(file).unwrap_or_else(|_| file.clone());
    format!("configuration from {}", file.display())
}

/// Describes a cluster in one line, with a second line if its password is sent unencrypted.
pub(super) fn describe_cluster(cluster: &config::Cluster) -> String {
    let origin = match cluster.origin {
        ClusterOrigin::Saved => ", saved in the browser",
        ClusterOrigin::Configuration | ClusterOrigin::Default => "",
    };

    let mut text = format!(
        "cluster `{}` at {}{origin}\n",
        cluster.name, cluster.mirror_access.connect
    );
    if let Some(server) = cluster.unencrypted_server() {
        text += &format!("its password travels unencrypted to {server}\n");
    }
    text
}

pub(super) fn describe_auth_mode(config: &Config) -> String {
    match config.auth.mode {
        AuthMode::None if !config.auth.trust_local_users && !socket_owner::is_supported() => {
            format!(
                "no sign-in: every user needs a link with a key, which gives the role {}",
                config.auth.loopback_role
            )
        }
        AuthMode::None if !config.auth.trust_local_users => format!(
            "no sign-in: the console's own user has the role {}, and other users need a link with a key",
            config.auth.loopback_role
        ),
        AuthMode::None => format!(
            "no sign-in: every user of this machine has the role {}, and users of a proxy need a link with a key",
            config.auth.loopback_role
        ),
        AuthMode::Static | AuthMode::Invitation => format!(
            "{} local users sign in with a password",
            config.auth.users.len()
        ),
        AuthMode::Key => {
            "a one-time key gives read-only access; for actions, configure `[auth]` and `[tls]`"
                .to_owned()
        }
        AuthMode::Proxy => "a trusted proxy authenticates users".to_owned(),
        AuthMode::Oidc | AuthMode::Token => "users sign in with the OpenID provider".to_owned(),
    }
}
