//! Turns the form of the frontend into the settings of a cluster, with the checks and the defaults
//! of `[[cluster]]`. It reads no file.

use zooscope_cluster::zookeeper::{
    Authorities, ClientCertificate, ConnectString, Credentials, Pem, TlsOptions,
};
use zooscope_host::secret::Secret;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::action::refusal::ClusterRefusal;
use zooscope_protocol::api::cluster_settings::{
    ClusterOrigin, ClusterSettings, Login, PasswordScheme, Tls,
};
use zooscope_protocol::fact::Verbatim;

use super::{Cluster, ClusterTable, check_name, check_user, parse_cluster};
use crate::config::Error;

/// The maximum number of servers in a form. A connection test connects to each of them, so this
/// limits its abuse as a port scanner.
const MAX_SERVERS: usize = 9;
const MAX_ADDRESS_BYTES: usize = 2_048;

impl Cluster {
    /// Builds a cluster from the settings of a form. `key` is the private key of the client
    /// certificate.
    pub fn from_form(
        settings: &ClusterSettings,
        password: Option<&Secret>,
        key: Option<&Secret>,
    ) -> Result<Self, ClusterRefusal> {
        let connect = parse_address(settings)?;
        check_name("name", &settings.name)?;

        // The address loses its `tcp+tls://` here, because the table would then need TLS files. The
        // real address and the form's certificates are set below.
        let table = ClusterTable {
            name: settings.name.clone(),
            zookeeper: connect.to_string().replace("tcp+tls://", ""),
            environment: settings.environment.label.clone(),
            colour: Some(settings.environment.colour),
            production: settings.environment.production,
            read_only: settings.read_only,
            leave_out: settings.leave_out.clone(),
            ..ClusterTable::default()
        };
        let mut cluster = parse_cluster("cluster", table, false)?;
        cluster.origin = ClusterOrigin::Saved;

        let access = &mut cluster.mirror_access;
        access.connect = connect.without_link_local();
        access.tls = settings
            .tls
            .as_ref()
            .map(|tls| parse_tls(tls, key))
            .transpose()?;
        access.credentials = settings
            .login
            .as_ref()
            .map(|login| parse_login(login, password))
            .transpose()?;
        cluster.action_access = access.clone();

        match cluster.unencrypted_server() {
            Some(server) if !settings.allow_unencrypted_password => {
                Err(ClusterRefusal::PasswordNeedsConsent {
                    server: Verbatim::new(server.to_string()),
                })
            }
            _ => Ok(cluster),
        }
    }
}

impl From<Error> for ClusterRefusal {
    fn from(error: Error) -> Self {
        match error {
            Error::Value { key, why } => invalid(key.trim_start_matches("cluster."), why),
            Error::Unreadable { .. } => invalid("cluster", error.to_string()),
        }
    }
}

fn invalid(field: &str, error: impl Into<String>) -> ClusterRefusal {
    ClusterRefusal::InvalidCluster {
        field: Verbatim::new(field),
        error: Verbatim::new(error),
    }
}

fn parse_address(settings: &ClusterSettings) -> Result<ConnectString, ClusterRefusal> {
    let ClusterSettings {
        address, chroot, ..
    } = settings;
    if address.len() + chroot.len() > MAX_ADDRESS_BYTES {
        return Err(invalid("address", "it is too long"));
    }

    // The error quotes the address, which must not reveal a password.
    let parse = |text: &str| {
        ConnectString::parse(text).map_err(|why| match text.contains('@') {
            true => invalid(
                "address",
                "enter the user and the password in their own fields",
            ),
            false => invalid("address", why),
        })
    };

    let mut connect = parse(address)?;
    if !chroot.is_empty() {
        ZnodePath::parse_typed(chroot).map_err(|error| invalid("chroot", error.to_string()))?;
        if !connect.chroot().is_root() {
            return Err(invalid("chroot", "the address already includes a chroot"));
        }
        connect = parse(&format!("{connect}{chroot}"))?;
    }

    if connect.servers().len() > MAX_SERVERS {
        return Err(invalid(
            "address",
            format!("name at most {MAX_SERVERS} servers"),
        ));
    }
    if settings.tls.is_some() {
        return Ok(connect.with_tls());
    }
    if connect.servers().any(|server| server.tls) {
        return Err(invalid("address", "turn on TLS for tcp+tls://"));
    }
    Ok(connect)
}

fn parse_login(login: &Login, password: Option<&Secret>) -> Result<Credentials, ClusterRefusal> {
    check_user("user", &login.user)?;
    let user = login.user.clone();
    let password = password.ok_or(ClusterRefusal::PasswordMissing)?.clone();

    Ok(match login.scheme {
        PasswordScheme::Digest => Credentials::Digest { user, password },
        PasswordScheme::Sasl => Credentials::DigestMd5 { user, password },
    })
}

fn parse_tls(tls: &Tls, key: Option<&Secret>) -> Result<TlsOptions, ClusterRefusal> {
    let mut options = TlsOptions {
        ca: Authorities::Text(public_pem(tls_label("ca"), &tls.ca)?),
        client_certificate: None,
    };

    if let Some(certificate) = &tls.certificate {
        let certificate = public_pem(tls_label("certificate"), certificate)?;
        let key = key.ok_or(ClusterRefusal::PrivateKeyMissing)?;
        options.client_certificate = Some(ClientCertificate::Pem {
            certificate: Pem::Text(certificate),
            key: Pem::Text(key.clone()),
        });
    }

    options
        .client_config()
        .map_err(|(key, why)| invalid(tls_label(key), why))?;
    Ok(options)
}

/// Returns the name under which the form shows a key of `[cluster.tls]`.
fn tls_label(key: &str) -> &str {
    match key {
        "ca" => "CA certificate",
        "certificate" => "client certificate",
        "key" => "private key",
        other => other,
    }
}

/// Refuses a certificate field that contains a private key. PEM files often contain both, and the
/// API returns certificates to its callers.
fn public_pem(field: &str, text: &str) -> Result<Secret, ClusterRefusal> {
    if text.contains("PRIVATE KEY") {
        return Err(invalid(field, "remove the private key from this field"));
    }
    Ok(Secret::new(text.to_owned()))
}
