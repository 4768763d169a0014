//! The client for requests to the OpenID provider, to receivers of alerts, to Kubernetes, and from
//! the command line to a console.

use std::net::IpAddr;
use std::time::Duration;

use reqwest::{ClientBuilder, Url};
use tokio_rustls::rustls::pki_types::CertificateDer;
use zooscope_host::{certificates, error_chain};

use crate::build_info::VERSION;

/// Returns a client for requests to `url`. It uses the proxy in `http_proxy`, `https_proxy` or
/// `all_proxy`, unless `url` is on this machine. It trusts the certificates in `SSL_CERT_FILE`, or
/// else the system's certificates.
pub fn for_url(url: &str) -> Result<reqwest::Client, String> {
    let mut builder = ClientBuilder::new();

    // A proxy cannot reach this machine's loopback address, and it could read the keys that are
    // sent to that address without TLS.
    if Url::parse(url).is_ok_and(|url| url.host_str().is_some_and(is_loopback)) {
        builder = builder.no_proxy();
    }
    if let Some(ca) = certificates::read_ssl_cert_file() {
        builder = trust_only(builder, &ca)?;
    }
    build(builder)
}

/// Returns a client for the API server of Kubernetes. It ignores proxies and the system's
/// certificates, because the API server is within the cluster's own network.
pub fn for_kubernetes(ca: &[CertificateDer<'_>]) -> Result<reqwest::Client, String> {
    build(trust_only(ClientBuilder::new().no_proxy(), ca)?)
}

/// Whether a connection to this name or address stays on this machine. That includes `0.0.0.0`,
/// which a console prints as its address.
pub fn is_loopback(host: &str) -> bool {
    match host.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(address) => address.to_canonical().is_loopback() || address.is_unspecified(),
        Err(_) => host == "localhost",
    }
}

fn trust_only(builder: ClientBuilder, ca: &[CertificateDer<'_>]) -> Result<ClientBuilder, String> {
    let ca = ca.iter().map(|der| reqwest::Certificate::from_der(der));
    let ca: Result<Vec<_>, _> = ca.collect();
    let ca = ca.map_err(|error| error_chain(&error))?;

    Ok(builder.tls_certs_only(ca))
}

fn build(builder: ClientBuilder) -> Result<reqwest::Client, String> {
    // reqwest uses the default crypto provider of the process. An error means that it is already
    // installed.
    let _ = zooscope_cluster::zookeeper::tls_provider().install_default();
    builder
        // Firewalls such as AWS WAF block requests without this header.
        .user_agent(format!("zooscope/{VERSION}"))
        // Redirects could lead to addresses that the configuration doesn't allow.
        .redirect(reqwest::redirect::Policy::none())
        .timeout(Duration::from_secs(10))
        .build()
        .map_err(|error| format!("cannot create an HTTP client: {}", error_chain(&error)))
}
