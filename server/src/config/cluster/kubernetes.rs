//! Reads `[cluster.kubernetes]`: the API server that knows the pods of a cluster's clients.

use std::path::{Path, PathBuf};

use reqwest::Url;
use serde::Deserialize;
use zooscope_host::certificates::read_certificates;

use crate::config::{Error, invalid};
use crate::locations::{Directories, Kubernetes};

/// The API server of the Kubernetes cluster in which the console runs.
const OWN_API_SERVER: &str = "https://kubernetes.default.svc";
/// Where the kubelet mounts the files of a pod's service account.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct KubernetesTable {
    api_server: Option<String>,
    token_file: PathBuf,
    ca: PathBuf,
}

impl Default for KubernetesTable {
    fn default() -> Self {
        Self {
            api_server: None,
            token_file: Path::new(SERVICE_ACCOUNT).join("token"),
            ca: Path::new(SERVICE_ACCOUNT).join("ca.crt"),
        }
    }
}

/// Parses the settings for looking up the addresses of clients. `key` is the key of the cluster's
/// table, for error messages.
pub(super) fn parse_directories(
    key: &str,
    has_proxy: bool,
    reverse_dns: bool,
    kubernetes: Option<KubernetesTable>,
) -> Result<Directories, Error> {
    let kubernetes = kubernetes.map(|table| table.parse(&format!("{key}.kubernetes"), has_proxy));

    Ok(Directories {
        // Behind a proxy, the clients are in another network, so local DNS would name the wrong
        // machines.
        reverse_dns: reverse_dns && !has_proxy,
        kubernetes: kubernetes.transpose()?,
    })
}

impl KubernetesTable {
    fn parse(self, key: &str, has_proxy: bool) -> Result<Kubernetes, Error> {
        // Behind a proxy, the API server must be named, because the console's own Kubernetes
        // cluster may have other pods with the same addresses.
        if has_proxy && self.api_server.is_none() {
            return invalid(
                format!("{key}.api_server"),
                "with socks_proxy, name the API server of the Kubernetes cluster in which the clients run; \
                 the console reaches it directly, not through the proxy",
            );
        }

        let address = self.api_server.as_deref().unwrap_or(OWN_API_SERVER);
        let is_plain = |url: &Url| {
            let has_login = !url.username().is_empty() || url.password().is_some();
            url.scheme() == "https"
                && !has_login
                && url.query().is_none()
                && url.fragment().is_none()
        };
        let Some(api_server) = Url::parse(address).ok().filter(is_plain) else {
            return invalid(
                format!("{key}.api_server"),
                "write an address such as https://kubernetes.default.svc",
            );
        };

        // The error leaves out the path, which may be the token itself.
        if let Err(error) = std::fs::File::open(&self.token_file) {
            let why = format!(
                "the file cannot be read: {error}; in a pod, set automountServiceAccountToken to true"
            );
            return invalid(format!("{key}.token_file"), why);
        }

        let ca =
            read_certificates(&self.ca).map_err(|why| Error::value(format!("{key}.ca"), why))?;
        Ok(Kubernetes {
            api_server,
            token_file: self.token_file,
            ca,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::parse_cluster;
    use super::*;

    fn directories(keys: &str) -> Result<Directories, Error> {
        let table = toml::from_str(&format!("zookeeper = 'zk1:2181'\n{keys}")).unwrap();
        Ok(parse_cluster("cluster", table, false)?.directories)
    }

    #[test]
    fn proxy_turns_reverse_dns_off() {
        assert!(directories("").unwrap().reverse_dns);
        assert!(
            !directories("socks_proxy = '127.0.0.1:1080'")
                .unwrap()
                .reverse_dns
        );
    }

    #[test]
    fn proxy_needs_an_explicit_api_server() {
        // The token file is missing, so an error about it shows that the API server was accepted.
        for (keys, key) in [
            ("", "api_server"),
            (", api_server = 'https://api'", "token_file"),
        ] {
            let keys =
                format!("socks_proxy = 'jump'\nkubernetes = {{ token_file = 'missing'{keys} }}");
            let error = directories(&keys).unwrap_err().to_string();
            assert!(
                error.contains(&format!("cluster.kubernetes.{key}")),
                "{error}"
            );
        }
    }

    #[test]
    fn invalid_table_names_its_key() {
        for (keys, key) in [
            ("api_server = 'http://api'", "api_server"),
            ("api_server = 'https://a:canary@api'", "api_server"),
            ("token_file = 'canary'", "token_file"),
            ("token_file = '/dev/null', ca = '/dev/null'", "ca"),
        ] {
            let error = directories(&format!("kubernetes = {{ {keys} }}"));
            let error = error.unwrap_err().to_string();
            assert!(
                error.contains(&format!("cluster.kubernetes.{key}")),
                "{error}"
            );
            assert!(!error.contains("canary"), "{error}");
        }
    }
}
