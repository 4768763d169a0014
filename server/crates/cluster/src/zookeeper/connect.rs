//! The addresses, credentials and TLS settings of an ensemble.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore};
use zooscope_host::certificates::{
    Identity, Store, StoreError, read_certificates, read_private_key,
};
use zooscope_host::secret::Secret;
use zooscope_protocol::ZnodePath;

use super::route::{Route, SocksProxy};
use super::{KerberosLogin, ReplySizes, Server, TrafficCounter};

/// Everything that is needed to open a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectOptions {
    pub connect: ConnectString,
    /// The certificates for TLS, which are required if the servers use TLS.
    pub tls: Option<TlsOptions>,
    pub credentials: Option<Credentials>,
    /// The maximum size of a reply. A read with a longer one fails with
    /// [`Error::ReplyTooLong`](super::Error::ReplyTooLong).
    pub max_reply_bytes: usize,
    pub reply_sizes: ReplySizes,
    /// Counts the traffic of all connections that are opened with these options or their clones.
    pub traffic: TrafficCounter,
}

impl ConnectOptions {
    /// Returns whether sessions with these options log in, and so may read more than an anonymous
    /// session.
    pub(crate) fn has_login(&self) -> bool {
        let has_certificate = self
            .tls
            .as_ref()
            .is_some_and(|tls| tls.client_certificate.is_some());
        self.credentials.is_some() || has_certificate
    }
}

/// The certificates of encrypted connections.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsOptions {
    pub ca: Authorities,
    /// The console's own certificate and key, if the servers ask for one.
    pub client_certificate: Option<ClientCertificate>,
}

/// The CA certificates for verifying the servers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Authorities {
    /// A PEM file or a truststore.
    File(Store),
    /// The certificates as text in PEM format.
    Text(Secret),
}

/// A certificate with its private key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientCertificate {
    Pem {
        certificate: Pem,
        key: Pem,
    },
    Store {
        store: Store,
        /// The alias of the key to use, which is required if the store has several keys.
        alias: Option<String>,
    },
}

/// The key of `[cluster.tls]` that is wrong, and advice for the operator.
type TlsError = (&'static str, String);

/// Certificates or a private key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Pem {
    /// A PEM file. It is read again for each session, so it can be renewed while the console runs.
    File(PathBuf),
    Text(Secret),
}

/// The login of a session. A TLS client certificate is in [`TlsOptions`] instead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Credentials {
    /// Sends user and password in plain text.
    Digest { user: String, password: Secret },
    /// SASL with DIGEST-MD5.
    DigestMd5 { user: String, password: Secret },
    /// SASL with GSSAPI.
    Kerberos(KerberosLogin),
}

impl ConnectOptions {
    /// The default limit for the size of a reply, which is enough for the names of a million
    /// children.
    pub const DEFAULT_MAX_REPLY_BYTES: usize = 64 * 1024 * 1024;
}

impl Authorities {
    /// Returns the CA certificates in a file that needs no password.
    pub fn file(path: impl Into<PathBuf>) -> Self {
        Self::File(Store::new(path))
    }

    fn roots(&self) -> Result<RootCertStore, TlsError> {
        let certificates = match self {
            Self::File(store) => store.read_trusted().map_err(|error| match error {
                StoreError::Password(why) => ("ca_password_file", why),
                StoreError::File(why) | StoreError::Alias(why) => ("ca", why),
            })?,
            Self::Text(text) => pasted_certificates(text).map_err(|why| ("ca", why))?,
        };

        let mut roots = RootCertStore::empty();
        for certificate in certificates {
            roots.add(certificate).map_err(|error| match self {
                Self::File(store) => ("ca", in_file(&store.path, &error)),
                Self::Text(_) => ("ca", error.to_string()),
            })?;
        }
        Ok(roots)
    }
}

impl ClientCertificate {
    fn read(&self) -> Result<Identity, TlsError> {
        match self {
            Self::Pem { certificate, key } => Ok(Identity {
                chain: certificate
                    .certificates()
                    .map_err(|why| ("certificate", why))?,
                key: key.private_key().map_err(|why| ("key", why))?,
            }),
            Self::Store { store, alias } => {
                let identity = store.read_identity(alias.as_deref());
                identity.map_err(|error| match error {
                    StoreError::File(why) => ("keystore", why),
                    StoreError::Password(why) => ("keystore_password_file", why),
                    StoreError::Alias(why) => ("keystore_alias", why),
                })
            }
        }
    }

    fn key_error(&self, error: &rustls::Error) -> TlsError {
        let error = &match error {
            // The key may be a DSA key, which Java 8 generates by default.
            rustls::Error::General(_) => {
                "the key must be RSA with 2048 to 4096 bits, EC with P-256 or P-384, or Ed25519"
                    .to_owned()
            }
            other => other.to_string(),
        };

        match self {
            Self::Pem {
                key: Pem::File(path),
                ..
            } => ("key", in_file(path, error)),
            Self::Pem { .. } => ("key", error.clone()),
            Self::Store { store, .. } => ("keystore", in_file(&store.path, error)),
        }
    }
}

impl Pem {
    fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, String> {
        match self {
            Self::File(path) => read_certificates(path),
            Self::Text(text) => pasted_certificates(text),
        }
    }

    fn private_key(&self) -> Result<PrivateKeyDer<'static>, String> {
        match self {
            Self::File(path) => read_private_key(path),
            Self::Text(text) => PrivateKeyDer::from_pem_slice(text.expose().as_bytes())
                .map_err(|_| "paste an unencrypted private key in PEM format".to_owned()),
        }
    }
}

fn pasted_certificates(text: &Secret) -> Result<Vec<CertificateDer<'static>>, String> {
    match CertificateDer::pem_slice_iter(text.expose().as_bytes()).collect::<Result<Vec<_>, _>>() {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        _ => Err("paste a certificate in PEM format".to_owned()),
    }
}

fn in_file(path: &Path, error: &impl fmt::Display) -> String {
    format!("`{}`: {error}", path.display())
}

/// Returns the cryptography for all TLS connections of the console.
#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange; .cargo/deny.toml keeps it our only provider"
)]
pub fn tls_provider() -> CryptoProvider {
    ring::default_provider()
}

impl TlsOptions {
    /// Reads the certificate files and builds the TLS configuration. This call blocks while it
    /// reads, and while it derives keys from the password of a store.
    ///
    /// # Errors
    /// Returns the affected key of `[cluster.tls]` and a message if a file is unreadable or
    /// invalid, or if other users can read a private key or a password.
    pub fn client_config(&self) -> Result<Arc<ClientConfig>, (&'static str, String)> {
        let builder = ClientConfig::builder_with_provider(tls_provider().into())
            .with_safe_default_protocol_versions()
            .map_err(|error| ("ca", error.to_string()))?
            .with_root_certificates(self.ca.roots()?);
        let Some(certificate) = &self.client_certificate else {
            return Ok(Arc::new(builder.with_no_client_auth()));
        };

        let Identity { chain, key } = certificate.read()?;
        let config = builder.with_client_auth_cert(chain, key);
        config
            .map(Arc::new)
            .map_err(|error| certificate.key_error(&error))
    }
}

/// `HOST:PORT[,HOST:PORT…][/chroot]`, as ZooKeeper's own clients use it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectString {
    servers: Vec<Server>,
    chroot: ZnodePath,
    pub(crate) route: Route,
}

impl ConnectString {
    const DEFAULT_PORT: u16 = 2181;

    /// Parses a connect string. A server may be preceded by `tcp://` or `tcp+tls://`, and the
    /// default port is 2181. The forms of Mesos, `zk://a:2181,b:2181/chroot`, and of Dubbo,
    /// `zookeeper://a:2181?backup=b:2181,c:2181`, are accepted too. As in ZooKeeper's own client, a
    /// comma without a server means nothing.
    ///
    /// # Errors
    /// Returns advice for the operator if a host, a port or the chroot is invalid.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim().trim_end_matches(',');
        let text = text.strip_prefix("zk://").unwrap_or(text);
        let dubbo_servers = dubbo_servers(text)?;
        let text = dubbo_servers.as_deref().unwrap_or(text);

        if let Some(corrected) = without_repeated_chroots(text) {
            return Err(format!(
                "the chroot must stand only once, after the last server; write `{corrected}`"
            ));
        }

        let start = text.rfind("://").map_or(0, |at| at + 3);
        let (servers, chroot) = match text[start..].find('/') {
            Some(at) => text.split_at(start + at),
            None => (text, "/"),
        };
        let chroot = ZnodePath::parse_typed(chroot)
            .map_err(|error| format!("the chroot `{chroot}` is not a valid path: {error}"))?;

        let servers: Vec<Server> = servers
            .split(',')
            .filter(|server| !server.trim().is_empty())
            .map(|server| Server::parse(server, Self::DEFAULT_PORT))
            .collect::<Result<_, _>>()?;
        if servers.is_empty() {
            return Err("the server is missing; write HOST:PORT, such as 10.0.0.1:2181".to_owned());
        }

        Ok(Self {
            servers,
            chroot,
            route: Route::Direct,
        })
    }

    /// Makes all connections refuse link-local addresses, where cloud providers serve a machine's
    /// credentials. Each connection checks the addresses that it actually uses, so a later change
    /// in DNS cannot bypass the check.
    #[must_use]
    pub fn without_link_local(self) -> Self {
        Self {
            route: Route::Guarded,
            ..self
        }
    }

    /// Routes all connections through a proxy, which also resolves the host names. The text of the
    /// connect string stays the same.
    #[must_use]
    pub fn with_proxy(self, proxy: SocksProxy) -> Self {
        Self {
            route: Route::Proxy(proxy),
            ..self
        }
    }

    /// Returns the SOCKS proxy, if there is one. Host names and addresses, including `localhost`,
    /// are then interpreted on the proxy's machine.
    pub fn proxy(&self) -> Option<&SocksProxy> {
        match &self.route {
            Route::Proxy(proxy) => Some(proxy),
            Route::Direct | Route::Guarded => None,
        }
    }

    /// Enables TLS for all servers, as if each were preceded by `tcp+tls://`.
    #[must_use]
    pub fn with_tls(mut self) -> Self {
        for server in &mut self.servers {
            server.tls = true;
        }
        self
    }

    pub(crate) fn with_only(&self, server: &Server) -> Self {
        Self {
            servers: vec![server.clone()],
            ..self.clone()
        }
    }

    /// Returns whether both connect strings have the same chroot and at least one server in common.
    pub fn names_same_tree(&self, other: &Self) -> bool {
        self.chroot == other.chroot && self.shares_server(other)
    }

    /// Returns whether both connect strings have a host and port in common, regardless of their
    /// chroots.
    pub fn shares_server(&self, other: &Self) -> bool {
        self.servers().any(|own| {
            let mut others = other.servers();
            others.any(|server| {
                server.host.eq_ignore_ascii_case(&own.host) && server.port == own.port
            })
        })
    }

    /// Returns whether the two chroots are equal, or one is below the other.
    pub fn has_overlapping_chroot(&self, other: &Self) -> bool {
        self.chroot.is_within(&other.chroot) || other.chroot.is_within(&self.chroot)
    }

    /// The path that the console uses as `/`.
    pub fn chroot(&self) -> &ZnodePath {
        &self.chroot
    }

    /// Returns the servers in the order of the connect string. There is always at least one.
    pub fn servers(&self) -> impl ExactSizeIterator<Item = &Server> {
        self.servers.iter()
    }
}

/// Extracts the servers from a Dubbo registry address, and returns them separated by commas.
/// Returns `None` if the text is not such an address.
///
/// An address with anything besides servers is refused, because its path is not a chroot and its
/// parameters can contain a login. For the same reason, the error never quotes a parameter.
fn dubbo_servers(text: &str) -> Result<Option<String>, String> {
    let without_scheme = text.strip_prefix("zookeeper://");
    let url = without_scheme.unwrap_or(text);
    let (address, query) = url.split_once('?').unwrap_or((url, ""));
    let (first, path) = address.split_once('/').unwrap_or((address, ""));
    if without_scheme.is_none() && (query.is_empty() || first != address) {
        return Ok(None);
    }

    let parameters = || query.split('&').filter(|parameter| !parameter.is_empty());
    let backups = parameters().filter_map(|parameter| parameter.strip_prefix("backup="));
    let servers: Vec<&str> = [first].into_iter().chain(backups).collect();
    let servers = servers.join(",");

    if parameters().any(|parameter| !parameter.starts_with("backup=")) {
        return Err(format!(
            "the console knows only the parameter `backup`; write `{servers}`, and set a login separately"
        ));
    }
    if !path.is_empty() {
        return Err(format!(
            "Dubbo's address has no chroot; write `{servers}`, or `{servers}/{path}` if that is one"
        ));
    }
    Ok(Some(servers))
}

/// Corrects `a:1/app,b:1/app`, which ZooKeeper's clients read as one server with the chroot
/// `/app,b:1/app`. `None` if the text does not have this mistake: a chroot may contain commas.
fn without_repeated_chroots(text: &str) -> Option<String> {
    let parts: Vec<(&str, &str)> = text.split(',').map(split_chroot).collect();
    let first = parts.iter().position(|(_, chroot)| !chroot.is_empty())?;
    let chroot = parts[first].1;

    // A part after the first chroot counts as a server, and not as the rest of that chroot, if it
    // has a port or repeats the chroot.
    let is_server = |(server, own_chroot): &(&str, &str)| {
        Server::parse(server, ConnectString::DEFAULT_PORT).is_ok()
            && (server.contains(':') || *own_chroot == chroot)
    };

    let servers: Vec<&str> = parts.iter().map(|(server, _)| server.trim()).collect();
    parts[first + 1..]
        .iter()
        .any(is_server)
        .then(|| format!("{}{chroot}", servers.join(",")))
}

fn split_chroot(text: &str) -> (&str, &str) {
    let start = text.find("://").map_or(0, |at| at + 3);
    text[start..]
        .find('/')
        .map_or((text, ""), |at| text.split_at(start + at))
}

impl fmt::Display for ConnectString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, server) in self.servers.iter().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            let scheme = if server.tls { "tcp+tls://" } else { "" };
            write!(f, "{comma}{scheme}{server}")?;
        }

        if self.chroot.is_root() {
            Ok(())
        } else {
            write!(f, "{}", self.chroot)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connect_string_is_displayed_in_canonical_form() {
        for (text, canonical) in [
            ("localhost", "localhost:2181"),
            ("a:1,b:2/app/x", "a:1,b:2/app/x"),
            ("tcp+tls://a:1,b:2", "tcp+tls://a:1,b:2"),
            ("[::1]:2181/chroot", "[::1]:2181/chroot"),
            ("a:1/x,y/z", "a:1/x,y/z"),
            ("10.0.0.1:2181/", "10.0.0.1:2181"),
            (" a:1, b:2/shop/\n", "a:1,b:2/shop"),
            ("a:1,", "a:1"),
            ("a:1/shop,", "a:1/shop"),
            ("a:1,,b:2,/shop", "a:1,b:2/shop"),
            ("zk://a:1,b:2/mesos", "a:1,b:2/mesos"),
            ("zookeeper://a:1", "a:1"),
            ("zookeeper://a:1,b:2/", "a:1,b:2"),
            ("zookeeper://a:1?backup=b:2,c", "a:1,b:2,c:2181"),
            ("a:1?backup=b:2", "a:1,b:2"),
            ("a:1/x?backup=y", "a:1/x?backup=y"),
        ] {
            assert_eq!(
                ConnectString::parse(text).map(|c| c.to_string()).as_deref(),
                Ok(canonical),
                "{text}"
            );
        }
    }

    #[test]
    fn invalid_connect_string_names_the_mistake() {
        for (text, expected) in [
            ("", "server is missing"),
            ("/app", "server is missing"),
            (":2181", "has no host"),
            ("a:0", "no port"),
            ("a:x", "no port"),
            ("a:70000", "no port"),
            ("a b:1", "not a host name"),
            (",", "server is missing"),
            ("http://a:1", "not a host name"),
            ("zookeeper://", "server is missing"),
            ("zookeeper://a:1?timeout=9&backup=b:2", "write `a:1,b:2`"),
            ("zookeeper://a:1/x?backup=b:2", "or `a:1,b:2/x`"),
            ("a:1/x/../y", "chroot"),
            ("a:1//", "chroot"),
            ("a:1/app,b:2/app", "write `a:1,b:2/app`"),
            ("a/app/x, b/app/x", "write `a,b/app/x`"),
            ("a:1/app,b:2", "write `a:1,b:2/app`"),
            (
                "tcp+tls://a:1/app,tcp+tls://b:2/app",
                "write `tcp+tls://a:1,tcp+tls://b:2/app`",
            ),
        ] {
            let error = ConnectString::parse(text).expect_err(text);
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
