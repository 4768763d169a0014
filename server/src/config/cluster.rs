//! Reads `[[cluster]]`: the ZooKeeper ensembles to mirror.

mod form;
mod kubernetes;

use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde::Deserialize;
use zooscope_cluster::zookeeper::{
    Authorities, ClientCertificate, ConnectOptions, ConnectString, Credentials, KerberosLogin, Pem,
    ReplySizes, Server, SocksProxy, TlsOptions, TrafficCounter,
};
use zooscope_cluster::{AdminUrl, HistoryLimits, Options, ReadRate};
use zooscope_host::certificates::{Store, is_store};
use zooscope_host::secret::Secret;
use zooscope_model::{Declarations, LeaveOut, Thresholds};
use zooscope_protocol::api::cluster_settings::ClusterOrigin;
use zooscope_protocol::fact::gap::GapCause;
use zooscope_protocol::{Colour, Environment, without_trailing_slash};

use self::kubernetes::{KubernetesTable, parse_directories};
use super::limits::check_range;
use super::{Config, Error, invalid, read_secret};
use crate::http_client::is_loopback;
use crate::locations::Directories;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cluster {
    pub name: String,
    pub origin: ClusterOrigin,
    pub environment: Environment,
    pub read_only: bool,
    /// The address and the credentials of the mirror.
    pub mirror_access: ConnectOptions,
    /// The address and the credentials for actions. These credentials can have more permissions
    /// than those of the mirror.
    pub action_access: ConnectOptions,
    pub session_timeout: Duration,
    pub read_rate: ReadRate,
    pub leave_out: LeaveOut,
    /// The address of each server's AdminServer. `None` if the console must not use it.
    pub admin: Option<AdminUrl>,
    pub four_letter_words: bool,
    pub learn_addresses: bool,
    pub directories: Directories,
    /// The servers' `jute.maxbuffer` in bytes, or `None` to assume ZooKeeper's default.
    pub jute_maxbuffer: Option<u32>,
}

/// The credentials for the ensemble of `--zookeeper`. No flag takes a password, because other users
/// can read the arguments of a process.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
pub struct LoginFlags {
    /// Authenticate to the ensemble of --zookeeper as this user.
    #[arg(long, value_name = "NAME", requires = "password_file")]
    user: Option<String>,
    /// A file with the password of --user, in one line (chmod 600).
    #[arg(long, value_name = "FILE", requires = "user")]
    password_file: Option<PathBuf>,
    /// How --user authenticates. Default: digest.
    #[arg(long, requires = "user")]
    scheme: Option<Scheme>,
    /// Send the password to another machine without TLS.
    #[arg(long, requires = "user")]
    allow_unencrypted_password: bool,
}

const MIB: usize = 1024 * 1024;

impl LoginFlags {
    /// Checks that the login flags apply to exactly one ensemble. `ensembles` is the number of
    /// `--zookeeper` flags.
    ///
    /// # Errors
    /// If it is not clear which ensemble the password is for.
    pub fn check(&self, ensembles: usize) -> Result<(), Error> {
        if self.user.is_some() && ensembles != 1 {
            return invalid(
                "--user",
                "needs exactly one --zookeeper; for several clusters, use [cluster.auth]",
            );
        }
        Ok(())
    }

    /// Returns a tuple for each flag that is set: its key within `[[cluster]]`, its value, and the
    /// name of the flag.
    pub(super) fn settings(&self) -> Vec<(&'static str, toml::Value, &'static str)> {
        let mut settings = Vec::new();

        if let Some(user) = &self.user {
            settings.push(("auth.user", user.clone().into(), "--user"));
        }
        if let Some(file) = &self.password_file {
            let path = file.display().to_string();
            settings.push(("auth.password_file", path.into(), "--password-file"));
        }
        if let Some(scheme) = self.scheme.and_then(|scheme| scheme.to_possible_value()) {
            settings.push(("auth.scheme", scheme.get_name().into(), "--scheme"));
        }
        if self.allow_unencrypted_password {
            let flag = "--allow-unencrypted-password";
            settings.push(("allow_unencrypted_password", true.into(), flag));
        }
        settings
    }
}

impl Cluster {
    /// Returns whether the password for reading begins or ends with a space.
    pub fn has_padded_password(&self) -> bool {
        match &self.mirror_access.credentials {
            Some(
                Credentials::Digest { password, .. } | Credentials::DigestMd5 { password, .. },
            ) => password.is_padded(),
            Some(Credentials::Kerberos(_)) | None => false,
        }
    }

    /// Returns a server on another machine to which a password would be sent without TLS. Behind a
    /// proxy, `localhost` is another machine too.
    pub fn unencrypted_server(&self) -> Option<&Server> {
        let has_password = |access: &&ConnectOptions| {
            matches!(
                access.credentials,
                Some(Credentials::Digest { .. } | Credentials::DigestMd5 { .. })
            )
        };

        let access = [&self.mirror_access, &self.action_access]
            .into_iter()
            .find(has_password)?;
        let is_local =
            |server: &Server| access.connect.proxy().is_none() && is_loopback(&server.host);
        let mut servers = access.connect.servers();
        servers.find(|server| !server.tls && !is_local(server))
    }
}

impl Config {
    /// Builds the options with which a cluster is started. `declarations` are the configured
    /// recipes and the saved ones.
    pub fn cluster_options(&self, cluster: &Cluster, declarations: Arc<Declarations>) -> Options {
        Options {
            name: cluster.name.clone(),
            environment: cluster.environment.clone(),
            access: cluster.mirror_access.clone(),
            has_unencrypted_password: cluster.unencrypted_server().is_some(),
            read_only: cluster.read_only,
            session_timeout: cluster.session_timeout,
            read_rate: cluster.read_rate,
            leave_out: cluster.leave_out.clone(),
            admin: cluster.admin.clone(),
            four_letter_words: cluster.four_letter_words,
            learn_addresses: cluster.learn_addresses,
            thresholds: Thresholds {
                jute_maxbuffer: cluster.jute_maxbuffer,
                job_items: self.limits.job_items(),
                ..self.thresholds
            },
            declarations,
            journal_events: self.limits.journal_events,
            values_bytes: self.limits.values_mib * MIB,
            data_dir: self.data_dir.clone(),
            history: HistoryLimits {
                keep_days: self.history.keep_days,
                max_mib: self.history.max_mib,
            },
            gap_cause: GapCause::ConsoleNotRunning,
            masks: self.audit.masks.clone(),
            metric_paths: self.metric_paths.clone(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct ClusterTable {
    name: String,
    zookeeper: String,
    socks_proxy: Option<String>,
    session_timeout_ms: u64,
    requests_per_second: u32,
    kib_per_second: u32,
    adaptive_rate: bool,
    leave_out: Vec<String>,
    admin: String,
    four_letter_words: bool,
    learn_addresses: bool,
    reverse_dns: bool,
    environment: Option<String>,
    colour: Option<Colour>,
    production: bool,
    read_only: bool,
    reply_mib: usize,
    jute_maxbuffer: Option<u32>,
    allow_unencrypted_password: bool,
    tls: Option<TlsTable>,
    admin_tls: Option<TlsTable>,
    auth: Option<IdentityTable>,
    actor: Option<IdentityTable>,
    kubernetes: Option<KubernetesTable>,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
struct TlsTable {
    ca: PathBuf,
    ca_password_file: Option<PathBuf>,
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
    keystore: Option<PathBuf>,
    keystore_password_file: Option<PathBuf>,
    keystore_alias: Option<String>,
}

/// The table `[cluster.auth]` or `[cluster.actor]`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct IdentityTable {
    scheme: Option<Scheme>,
    user: Option<String>,
    password_file: Option<PathBuf>,
    principal: Option<String>,
    keytab: Option<PathBuf>,
    kdc: Option<Vec<String>>,
    service: Option<String>,
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
    keystore: Option<PathBuf>,
    keystore_password_file: Option<PathBuf>,
    keystore_alias: Option<String>,
}

/// The keys for a client certificate, which two tables share. The tables don't embed this struct
/// with `#[serde(flatten)]`, because they would then accept unknown keys.
#[derive(Debug, PartialEq, Eq, Default)]
struct CertificateKeys {
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
    keystore: Option<PathBuf>,
    keystore_password_file: Option<PathBuf>,
    keystore_alias: Option<String>,
}

impl IdentityTable {
    fn take_certificate(&mut self) -> CertificateKeys {
        CertificateKeys {
            certificate: self.certificate.take(),
            key: self.key.take(),
            keystore: self.keystore.take(),
            keystore_password_file: self.keystore_password_file.take(),
            keystore_alias: self.keystore_alias.take(),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
enum Scheme {
    Digest,
    Sasl,
    #[value(skip)]
    Kerberos,
}

impl Default for ClusterTable {
    fn default() -> Self {
        Self {
            name: "default".to_owned(),
            // The address has no default: this empty string is rejected later.
            zookeeper: String::new(),
            socks_proxy: None,
            session_timeout_ms: 15_000,
            requests_per_second: 500,
            kib_per_second: 16_384,
            adaptive_rate: true,
            leave_out: Vec::new(),
            admin: AdminUrl::DEFAULT.to_owned(),
            four_letter_words: true,
            learn_addresses: true,
            reverse_dns: true,
            environment: None,
            colour: None,
            production: false,
            read_only: false,
            reply_mib: ConnectOptions::DEFAULT_MAX_REPLY_BYTES / MIB,
            jute_maxbuffer: None,
            allow_unencrypted_password: false,
            tls: None,
            admin_tls: None,
            auth: None,
            actor: None,
            kubernetes: None,
        }
    }
}

impl ClusterTable {
    /// Parses the flag `[NAME=]CONNECT`.
    pub(super) fn from_flag(text: &str) -> Self {
        // An `=` does not always follow a name: it can also be part of a chroot, or of Dubbo's
        // `?backup=`.
        let named = text
            .split_once('=')
            .filter(|(name, _)| !name.contains([':', '?']));
        let (name, connect) = named.unwrap_or(("default", text));
        Self {
            name: name.to_owned(),
            zookeeper: connect.to_owned(),
            ..Self::default()
        }
    }

    pub(super) fn with_login(self, login: &LoginFlags) -> Self {
        let auth = login.user.is_some().then(|| IdentityTable {
            scheme: login.scheme.or(Some(Scheme::Digest)),
            user: login.user.clone(),
            password_file: login.password_file.clone(),
            ..IdentityTable::default()
        });

        Self {
            auth,
            allow_unencrypted_password: login.allow_unencrypted_password,
            ..self
        }
    }

    /// The name of the cluster and its chroot, if it has one.
    pub(super) fn chroot(&self) -> Option<(String, String)> {
        let connect = ConnectString::parse(&self.zookeeper).ok()?;
        let chroot = connect.chroot().as_str();
        (chroot != "/").then(|| (self.name.clone(), chroot.to_owned()))
    }
}

/// Parses the `[[cluster]]` tables. If there are none, the result is one cluster at ZooKeeper's
/// default address.
pub(super) fn parse_clusters(
    key: &str,
    tables: Vec<ClusterTable>,
    read_only: bool,
) -> Result<Vec<Cluster>, Error> {
    if tables.is_empty() {
        let cluster = parse_cluster(key, ClusterTable::from_flag("127.0.0.1:2181"), read_only)?;
        return Ok(vec![Cluster {
            origin: ClusterOrigin::Default,
            ..cluster
        }]);
    }

    let mut names = BTreeSet::new();
    let parse = |table: ClusterTable| {
        if !names.insert(table.name.clone()) {
            let name = &table.name;
            let why = format!(
                "two clusters have the name `{name}`; write names such as prod=10.0.0.1:2181"
            );
            return invalid(key, why);
        }

        let needs_encryption = !table.allow_unencrypted_password;
        let cluster = parse_cluster(key, table, read_only)?;
        if needs_encryption {
            check_encryption(key, &cluster)?;
        }
        Ok(cluster)
    };
    tables.into_iter().map(parse).collect()
}

fn check_name(key: &str, name: &str) -> Result<(), Error> {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');

    // The name is restricted, because it is also used as the name of a folder.
    if matches!(name, "" | "." | "..") || name.len() > 64 || !name.chars().all(is_valid) {
        return invalid(
            key,
            "the name of a cluster must have 1 to 64 letters, digits, '-', '_' and '.'",
        );
    }
    Ok(())
}

fn parse_cluster(key: &str, table: ClusterTable, read_only: bool) -> Result<Cluster, Error> {
    check_name(key, &table.name)?;

    let connect = parse_connect(key, &table)?;
    check_range(
        &format!("{key}.session_timeout_ms"),
        table.session_timeout_ms,
        2_000..=120_000,
    )?;
    check_range(&format!("{key}.reply_mib"), table.reply_mib, 1..=1_024)?;
    if let Some(bytes) = table.jute_maxbuffer {
        let range = Thresholds::MIN_JUTE_MAXBUFFER..=i32::MAX.cast_unsigned();
        check_range(&format!("{key}.jute_maxbuffer"), bytes, range)?;
    }

    let positive = |name: &str, value: u32| {
        NonZeroU32::new(value)
            .ok_or_else(|| Error::value(format!("{key}.{name}"), "must be at least 1"))
    };

    let label = table.environment.map(|label| label.trim().to_owned());
    if label.as_ref().is_some_and(|label| {
        label.is_empty() || label.chars().count() > 32 || label.contains(char::is_control)
    }) {
        return invalid(format!("{key}.environment"), "must have 1 to 32 characters");
    }

    let patterns = table.leave_out.iter().map(|it| without_trailing_slash(it));
    let leave_out = LeaveOut::parse(&patterns.collect::<Vec<_>>())
        .map_err(|error| Error::value(format!("{key}.leave_out"), error.to_string()))?;

    let has_proxy = connect.proxy().is_some();
    let directories = parse_directories(key, has_proxy, table.reverse_dns, table.kubernetes)?;

    check_tls(key, &connect, table.tls.is_some())?;
    let mirror_access = ConnectOptions {
        tls: table
            .tls
            .map(|tls| parse_tls(&format!("{key}.tls"), tls))
            .transpose()?,
        credentials: table
            .auth
            .map(|auth| parse_credentials(&format!("{key}.auth"), auth))
            .transpose()?,
        max_reply_bytes: table.reply_mib * MIB,
        reply_sizes: ReplySizes::new(table.jute_maxbuffer),
        traffic: TrafficCounter::default(),
        connect,
    };
    let admin = parse_admin(key, &table.admin, table.admin_tls, &mirror_access)?;
    let mut action_access = mirror_access.clone();

    // A read-only console doesn't load the credentials for actions at all.
    if !read_only
        && !table.read_only
        && let Some(actor) = table.actor
    {
        apply_actor(key, actor, &mut action_access)?;
    }

    Ok(Cluster {
        name: table.name,
        origin: ClusterOrigin::Configuration,
        read_only: table.read_only,
        environment: Environment {
            label: label.or_else(|| table.production.then(|| "production".to_owned())),
            colour: table.colour.unwrap_or(if table.production {
                Colour::Violet
            } else {
                Colour::Grey
            }),
            production: table.production,
        },
        mirror_access,
        action_access,
        admin,
        four_letter_words: table.four_letter_words,
        learn_addresses: table.learn_addresses,
        directories,
        jute_maxbuffer: table.jute_maxbuffer,
        session_timeout: Duration::from_millis(table.session_timeout_ms),
        leave_out,
        read_rate: ReadRate {
            requests_per_second: positive("requests_per_second", table.requests_per_second)?,
            kib_per_second: positive("kib_per_second", table.kib_per_second)?,
            is_adaptive: table.adaptive_rate,
        },
    })
}

/// Parses the connect string of a cluster. `key` is the key of its table, for error messages.
fn parse_connect(key: &str, table: &ClusterTable) -> Result<ConnectString, Error> {
    let connect = ConnectString::parse(&table.zookeeper).map_err(|error| {
        if table.zookeeper.contains('@') {
            return Error::value(
                key,
                "the connect string is not valid; credentials belong in [cluster.auth], or in --user and --password-file",
            );
        }

        // The error leaves out Dubbo's parameters, because they can contain a password.
        let address = table.zookeeper.split('?').next().unwrap_or_default();
        Error::value(key, format!("the connect string `{address}` is not valid: {error}"))
    })?;

    match table.socks_proxy.as_deref().map(SocksProxy::parse) {
        None => Ok(connect),
        Some(Ok(proxy)) => Ok(connect.with_proxy(proxy)),
        Some(Err(why)) => invalid(format!("{key}.socks_proxy"), why),
    }
}

fn parse_admin(
    key: &str,
    text: &str,
    tls: Option<TlsTable>,
    access: &ConnectOptions,
) -> Result<Option<AdminUrl>, Error> {
    let url = AdminUrl::parse(text, access.connect.servers().len())
        .map_err(|why| Error::value(format!("{key}.admin"), why))?;
    let tls_key = format!("{key}.admin_tls");

    // An https:// address uses the settings of `admin_tls`, or else shares those of the connection
    // to ZooKeeper.
    match (url, tls, &access.tls) {
        (Some(url), Some(own), _) if url.is_encrypted() => {
            Ok(Some(url.with_tls(parse_tls(&tls_key, own)?)))
        }
        (Some(url), None, Some(shared)) if url.is_encrypted() => {
            Ok(Some(url.with_tls(shared.clone())))
        }
        (Some(url), None, None) if url.is_encrypted() => invalid(
            tls_key,
            "required for https:// in `admin`, with the certificates in `ca`",
        ),
        (_, Some(_), _) => invalid(
            tls_key,
            "has no effect; write https:// in `admin`, or remove it",
        ),
        (url, None, _) => Ok(url),
    }
}

fn parse_tls(key: &str, table: TlsTable) -> Result<TlsOptions, Error> {
    let certificate = CertificateKeys {
        certificate: table.certificate,
        key: table.key,
        keystore: table.keystore,
        keystore_password_file: table.keystore_password_file,
        keystore_alias: table.keystore_alias,
    };
    let tls = TlsOptions {
        ca: Authorities::File(Store {
            path: table.ca,
            password_file: table.ca_password_file,
        }),
        client_certificate: parse_certificate(key, certificate)?,
    };

    // The files are read now, so that mistakes are reported when the console starts.
    tls.client_config()
        .map_err(|(field, why)| Error::value(format!("{key}.{field}"), why))?;
    Ok(tls)
}

fn parse_certificate(key: &str, keys: CertificateKeys) -> Result<Option<ClientCertificate>, Error> {
    let refuse = |field: &str, why: &str| invalid(format!("{key}.{field}"), why);

    if let Some(path) = keys.keystore {
        if keys.certificate.is_some() || keys.key.is_some() {
            return refuse("keystore", "replaces `certificate` and `key`; remove those");
        }

        let store = Store {
            path,
            password_file: keys.keystore_password_file,
        };
        let alias = keys.keystore_alias;
        return Ok(Some(ClientCertificate::Store { store, alias }));
    }

    if keys.keystore_password_file.is_some() || keys.keystore_alias.is_some() {
        return refuse(
            "keystore",
            "is missing, but its password or its alias is set",
        );
    }
    if keys
        .certificate
        .iter()
        .chain(&keys.key)
        .any(|path| is_store(path))
    {
        return refuse(
            "certificate",
            "`certificate` and `key` are for PEM files; name a store in `keystore`, and its password in `keystore_password_file`",
        );
    }

    match (keys.certificate, keys.key) {
        (Some(certificate), Some(private_key)) => Ok(Some(ClientCertificate::Pem {
            certificate: Pem::File(certificate),
            key: Pem::File(private_key),
        })),
        (None, None) => Ok(None),
        _ => refuse(
            "certificate",
            "`certificate` and `key` must be set together",
        ),
    }
}

fn parse_credentials(key: &str, mut table: IdentityTable) -> Result<Credentials, Error> {
    if table.take_certificate() != CertificateKeys::default() {
        return invalid(
            format!("{key}.certificate"),
            "`certificate`, `key` and `keystore` belong in [cluster.tls]",
        );
    }

    match table.scheme {
        Some(Scheme::Digest) => parse_password(key, table)
            .map(|(user, password)| Credentials::Digest { user, password }),
        Some(Scheme::Sasl) => parse_password(key, table)
            .map(|(user, password)| Credentials::DigestMd5 { user, password }),
        Some(Scheme::Kerberos) => parse_kerberos(key, table).map(Credentials::Kerberos),
        None => invalid(
            format!("{key}.scheme"),
            "is missing; write \"digest\", \"sasl\" or \"kerberos\"",
        ),
    }
}

fn parse_password(key: &str, table: IdentityTable) -> Result<(String, Secret), Error> {
    if table.principal.is_some()
        || table.keytab.is_some()
        || table.kdc.is_some()
        || table.service.is_some()
    {
        return invalid(
            key,
            "`principal`, `keytab`, `kdc` and `service` need scheme = \"kerberos\"",
        );
    }

    let Some((user, password_file)) = table.user.zip(table.password_file) else {
        return invalid(key, "this scheme needs `user` and `password_file`");
    };

    check_user(&format!("{key}.user"), &user)?;
    Ok((
        user,
        read_secret(&format!("{key}.password_file"), &password_file)?,
    ))
}

fn check_user(key: &str, user: &str) -> Result<(), Error> {
    let is_valid = |c: char| c.is_ascii_graphic() && c != ':';
    if user.is_empty() || user.len() > 128 || !user.chars().all(is_valid) {
        return invalid(
            key,
            "must have 1 to 128 printable ASCII characters without ':'",
        );
    }
    Ok(())
}

fn parse_kerberos(key: &str, table: IdentityTable) -> Result<KerberosLogin, Error> {
    let has_password = table.user.is_some() || table.password_file.is_some();
    let (Some(principal), Some(keytab), false) = (table.principal, table.keytab, has_password)
    else {
        return invalid(
            key,
            "Kerberos needs `principal` and `keytab`, and no `user` or `password_file`",
        );
    };

    KerberosLogin::new(&principal, keytab, table.kdc, table.service.as_deref())
        .map_err(|(field, why)| Error::value(format!("{key}.{field}"), why))
}

/// Applies `[cluster.actor]`, the identity for actions, to a copy of the mirror's connection
/// options. It can replace the credentials, the client certificate, or both.
fn apply_actor(
    key: &str,
    mut table: IdentityTable,
    access: &mut ConnectOptions,
) -> Result<(), Error> {
    let key = format!("{key}.actor");
    let certificate = parse_certificate(&key, table.take_certificate())?;
    if table != IdentityTable::default() {
        access.credentials = Some(parse_credentials(&key, table)?);
    } else if certificate.is_none() {
        return invalid(
            key,
            "has no effect; write a user, a principal or a certificate, or remove it",
        );
    }

    if certificate.is_some() {
        let Some(tls) = &mut access.tls else {
            return invalid(format!("{key}.certificate"), "requires [cluster.tls]");
        };
        tls.client_certificate = certificate;
        tls.client_config()
            .map_err(|(field, why)| Error::value(format!("{key}.{field}"), why))?;
    }

    Ok(())
}

/// Checks that `[cluster.tls]` is set if, and only if, all servers use TLS.
fn check_tls(key: &str, connect: &ConnectString, has_tls: bool) -> Result<(), Error> {
    if !has_tls && connect.servers().any(|server| server.tls) {
        return invalid(
            format!("{key}.tls"),
            "required for tcp+tls://, with the certificates in `ca`",
        );
    }
    if has_tls && !connect.servers().all(|server| server.tls) {
        let why = "write tcp+tls:// before each server, because [cluster.tls] is set";
        return invalid(format!("{key}.zookeeper"), why);
    }

    Ok(())
}

/// Checks that passwords are sent only over encrypted connections, or to this machine.
fn check_encryption(key: &str, cluster: &Cluster) -> Result<(), Error> {
    let Some(server) = cluster.unencrypted_server() else {
        return Ok(());
    };

    let why = format!(
        "the password would be sent to `{server}` without encryption; write tcp+tls:// before the server and set `ca` in \
         [cluster.tls], or accept that with `allow_unencrypted_password = true` in [[cluster]] or --allow-unencrypted-password"
    );
    invalid(format!("{key}.auth"), why)
}
