//! Reads where the console listens: `listen`, `ops_listen`, `base_path`, `drain_s`,
//! `allowed_hosts`, `trusted_proxies` and `[tls]`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ipnet::IpNet;
use serde::Deserialize;
use tokio_rustls::rustls::ServerConfig;
use zooscope_cluster::zookeeper::tls_provider;
use zooscope_host::certificates::{read_certificates, read_private_key};
use zooscope_protocol::access::auth::AuthMode;

use super::auth::parse_networks;
use super::{Error, File, invalid};
use crate::access::settings::Auth;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listen {
    /// The address on which the console listens. If its port is 0, the operating system chooses a
    /// port.
    pub address: SocketAddr,
    /// The address of a second listener, which serves only health checks and metrics.
    pub ops_address: Option<SocketAddr>,
    /// The prefix of all URLs: either empty, or a path such as `/zooscope`.
    pub base_path: String,
    /// How long the console still serves after SIGTERM.
    pub drain: Duration,
    /// Host names that requests can use, in addition to those of loopback.
    pub allowed_hosts: Vec<String>,
    /// Reverse proxies that terminate TLS and whose `X-Forwarded-For` is trusted.
    pub trusted_proxies: Vec<IpNet>,
    pub certificate: Option<Certificate>,
}

/// The PEM files of the console's own certificate.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Certificate {
    /// The file with the whole certificate chain.
    pub certificate: PathBuf,
    pub key: PathBuf,
}

impl Certificate {
    pub fn read(&self) -> Result<Arc<ServerConfig>, Error> {
        let chain = read_certificates(&self.certificate)
            .map_err(|why| Error::value("tls.certificate", why))?;
        let key = read_private_key(&self.key).map_err(|why| Error::value("tls.key", why))?;

        let mut config = ServerConfig::builder_with_provider(tls_provider().into())
            .with_safe_default_protocol_versions()
            .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
            .map_err(|error| {
                Error::value("tls.key", format!("`{}`: {error}", self.key.display()))
            })?;
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(Arc::new(config))
    }
}

impl Listen {
    pub fn is_reachable_remotely(&self) -> bool {
        !self.address.ip().to_canonical().is_loopback()
    }

    /// Whether the console terminates TLS itself.
    pub fn has_certificate(&self) -> bool {
        self.certificate.is_some()
    }

    /// Whether browsers use HTTPS, which the console or a trusted proxy terminates.
    pub fn uses_https(&self) -> bool {
        self.has_certificate() || !self.trusted_proxies.is_empty()
    }

    pub(super) fn parse(flag: Option<&str>, file: &File) -> Result<Self, Error> {
        const MAX_DRAIN_SECONDS: u64 = 60;

        let address = parse_address(
            "listen",
            flag.or(file.listen.as_deref()).unwrap_or("127.0.0.1:9180"),
        )?;
        let drain = file.drain_s.unwrap_or(1);
        if drain > MAX_DRAIN_SECONDS {
            return invalid("drain_s", format!("must be at most {MAX_DRAIN_SECONDS}"));
        }

        let is_invalid = |host: &&String| host.is_empty() || host.contains(['/', ':', ' ']);
        if let Some(host) = file.allowed_hosts.iter().find(is_invalid) {
            return invalid("allowed_hosts", format!("`{host}` is not a host name"));
        }

        let ops_address = file
            .ops_listen
            .as_deref()
            .map(|text| parse_address("ops_listen", text));

        Ok(Self {
            address,
            ops_address: ops_address.transpose()?,
            base_path: parse_base_path(&file.base_path)?,
            drain: Duration::from_secs(drain),
            allowed_hosts: file.allowed_hosts.clone(),
            trusted_proxies: parse_networks("trusted_proxies", &file.trusted_proxies)?,
            certificate: file.tls.clone(),
        })
    }

    /// Returns the authentication mode that applies if `auth.mode` is not set.
    pub(super) fn default_auth_mode(&self) -> AuthMode {
        if self.is_reachable_remotely() && self.trusted_proxies.is_empty() {
            AuthMode::Key
        } else {
            AuthMode::None
        }
    }

    /// The URL of the console at this host and port, without a proxy.
    pub fn url(&self, authority: impl std::fmt::Display) -> String {
        format!(
            "{}://{authority}{}",
            if self.has_certificate() {
                "https"
            } else {
                "http"
            },
            self.base_path
        )
    }

    pub(super) fn check(&self, auth: &Auth) -> Result<(), Error> {
        let address = self.address;
        if auth.mode == AuthMode::Key {
            return Ok(());
        }
        if self.is_reachable_remotely() && auth.mode == AuthMode::None {
            let why = format!(
                "other machines can reach `{address}`, but nobody has to sign in; set `auth.mode`, or listen on 127.0.0.1 or [::1] and \
                 use a tunnel such as ssh -L 9180:127.0.0.1:9180"
            );
            return invalid("listen", why);
        }
        if self.is_reachable_remotely() && !self.uses_https() {
            let why = format!(
                "other machines can reach `{address}`, but the connections are not encrypted; configure a certificate in `[tls]`, or a \
                 proxy that has one in `trusted_proxies`"
            );
            return invalid("listen", why);
        }

        if auth.mode == AuthMode::None && !self.trusted_proxies.is_empty() {
            let why = "through a proxy, everybody can reach the console, but nobody has to sign in; set `auth.mode`";
            return invalid("trusted_proxies", why);
        }

        let callback = format!("{}/oidc/callback", self.base_path);
        if auth
            .oidc
            .as_ref()
            .is_some_and(|oidc| !oidc.redirect_url.ends_with(&callback))
        {
            return invalid("auth.oidc.redirect_url", format!("must end in {callback}"));
        }
        if let Some(proxy) = &auth.proxy {
            let is_trusted = |network: &IpNet| {
                self.trusted_proxies
                    .iter()
                    .any(|trusted| trusted.contains(network))
            };

            if !proxy.from.iter().all(is_trusted) {
                return invalid(
                    "trusted_proxies",
                    "must include the networks of `auth.proxy.from`",
                );
            }
        }

        if self.is_reachable_remotely() && self.allowed_hosts.is_empty() {
            let why =
                "set the host name that browsers use for this console, such as console.example.com";
            return invalid("allowed_hosts", why);
        }
        Ok(())
    }
}

fn parse_address(key: &str, text: &str) -> Result<SocketAddr, Error> {
    let address = match text.trim().split_once(':') {
        Some((host, port)) if host.eq_ignore_ascii_case("localhost") => format!("127.0.0.1:{port}"),
        _ => text.trim().to_owned(),
    };

    address.parse().or_else(|_| {
        let why = format!(
            "`{text}` is not an IP address with a port; write 127.0.0.1:9180 for this machine, or 0.0.0.0:9180 for all networks"
        );
        invalid(key, why)
    })
}

/// Validates `base_path`. The result can be used in HTML, cookies and routes without escaping.
fn parse_base_path(text: &str) -> Result<String, Error> {
    let path = text.strip_suffix('/').unwrap_or(text);
    let is_plain = |segment: &str| {
        !segment.is_empty()
            && segment
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'))
    };

    if path.is_empty()
        || path
            .strip_prefix('/')
            .is_some_and(|rest| rest.split('/').all(is_plain))
    {
        return Ok(path.to_owned());
    }

    invalid(
        "base_path",
        format!(
            "`{text}` is not valid; write a path of letters, digits, '-' and '_', such as /zooscope"
        ),
    )
}
