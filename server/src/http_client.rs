//! The client for requests to the OpenID provider, to receivers of alerts, to Kubernetes, and from the command line to a console.

use std::time::Duration;

use tokio_rustls::rustls::pki_types::CertificateDer;
use zooscope_host::{certificates, error_chain};

/// Trusts the certificates in `SSL_CERT_FILE`, or else those of the system.
pub fn new() -> Result<reqwest::Client, String> {
    match certificates::read_ssl_cert_file() {
        Some(ca) => trusting_only(&ca),
        None => build(reqwest::Client::builder()),
    }
}

/// Ignores the certificates of the system.
pub fn trusting_only(ca: &[CertificateDer<'_>]) -> Result<reqwest::Client, String> {
    let ca = ca.iter().map(|der| reqwest::Certificate::from_der(der));
    let ca: Result<Vec<_>, _> = ca.collect();
    let ca = ca.map_err(|error| error_chain(&error))?;

    build(reqwest::Client::builder().tls_certs_only(ca))
}

fn build(builder: reqwest::ClientBuilder) -> Result<reqwest::Client, String> {
    // reqwest uses the default crypto provider of the process. An error means that it is already installed.
    let _ = tokio_rustls::rustls::crypto::ring::default_provider().install_default();
    builder
        // Redirects could lead to addresses that the configuration doesn't allow.
        .redirect(reqwest::redirect::Policy::none())
        .timeout(Duration::from_secs(10))
        .build()
        .map_err(|error| format!("cannot create an HTTP client: {}", error_chain(&error)))
}
