//! The configuration. Flags override environment variables, which override the file, which
//! overrides the defaults.
//!
//! Each error names the key that must be corrected.

mod alert;
pub(crate) mod auth;
#[cfg(test)]
mod chart_schema;
pub mod cluster;
pub mod dead_letter;
mod files;
mod fingerprint;
pub mod limits;
mod link;
pub mod listen;
pub(crate) mod policy;
pub(crate) mod recipe;
mod sources;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use clap::builder::FalseyValueParser;
use serde::Deserialize;
use zooscope_host::desktop;
use zooscope_host::secret::{Secret, read_private_file, sha256_hex};
use zooscope_model::{Declarations, Thresholds};
use zooscope_protocol::action::refusal::ClusterRefusal;
use zooscope_protocol::api::link::LinkTemplate;
use zooscope_protocol::text::duration;
use zooscope_protocol::{AuthMode, Declaration, PathPattern, without_trailing_slash};

use self::sources::Sources;
use crate::access::policy::Policy;
use crate::access::settings::Auth;
use crate::alerts::{Addresses, GroupSettings, HeartbeatAddress, Receiver};

pub use cluster::{Cluster, LoginFlags};
pub use dead_letter::DeadLetters;
pub use fingerprint::Fingerprint;
pub use limits::{Audit, History, Limits};
pub use listen::{Certificate, Listen};
pub use sources::Setting;

/// The flags of `serve`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
pub struct Flags {
    /// A ZooKeeper ensemble, as [NAME=]HOST:PORT[,HOST:PORT…][/chroot]. Repeat the flag for several
    /// ensembles. The default name is `default`, and the default address 127.0.0.1:2181. It
    /// replaces the configured clusters, and hides the saved ones.
    #[arg(
        long,
        value_name = "CONNECT",
        env = "ZOOSCOPE_ZOOKEEPER",
        value_delimiter = ';'
    )]
    pub zookeeper: Vec<String>,
    #[command(flatten)]
    pub login: LoginFlags,
    /// The address to listen on. Default: 127.0.0.1:9180.
    #[arg(long, value_name = "ADDR", env = "ZOOSCOPE_LISTEN")]
    pub listen: Option<String>,
    /// The folder for the audit log and other data. Default: `zooscope` in the user's standard
    /// folder for data, such as ~/.local/share.
    #[arg(long, value_name = "DIR", env = "ZOOSCOPE_DATA_DIR")]
    pub data_dir: Option<PathBuf>,
    /// The configuration file.
    #[arg(long, value_name = "FILE", env = "ZOOSCOPE_CONFIG")]
    pub config: Option<PathBuf>,
    /// Disable all actions.
    // The variable can also be 1, 0, yes, no or empty, as usual in containers.
    #[arg(long, env = "ZOOSCOPE_READ_ONLY", value_parser = FalseyValueParser::new())]
    pub read_only: bool,
    /// Whether `zooscope demo` has started the console.
    #[arg(skip)]
    pub demo: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    pub listen: Listen,
    pub auth: Auth,
    pub data_dir: PathBuf,
    pub read_only: bool,
    /// The configured clusters: at least one, with unique names. A running console may have other
    /// clusters by now, which `AppState::clusters` returns.
    pub clusters: Vec<Cluster>,
    /// Whether clusters can be edited in the browser. If this is `None`,
    /// [`Self::check_cluster_editing`] applies the default.
    pub edit_clusters: Option<bool>,
    pub recipes: Arc<Declarations>,
    pub dead_letters: DeadLetters,
    pub audit: Audit,
    pub history: History,
    pub policy: Policy,
    pub limits: Limits,
    pub thresholds: Thresholds,
    pub alerts: Vec<Receiver>,
    pub heartbeat: Option<HeartbeatAddress>,
    pub group: Option<GroupSettings>,
    pub links: Vec<LinkTemplate>,
    pub public_url: Option<String>,
    /// Locks and queues with metrics of their own, besides the default ones.
    pub metric_paths: Vec<PathPattern>,
    /// The flags from which this configuration was loaded. A reload needs them again.
    pub flags: Flags,
    /// SHA-256 of the configuration file and the users file, in hexadecimal.
    pub hash: String,
    /// A summary for comparing this configuration with another one. [`Self::load_for_reading`]
    /// leaves it empty.
    pub fingerprint: Fingerprint,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct File {
    listen: Option<String>,
    ops_listen: Option<String>,
    base_path: String,
    public_url: Option<String>,
    drain_s: Option<u64>,
    allowed_hosts: Vec<String>,
    trusted_proxies: Vec<String>,
    tls: Option<Certificate>,
    auth: auth::AuthTable,
    data_dir: Option<PathBuf>,
    read_only: bool,
    show_application_secrets: bool,
    edit_clusters: Option<bool>,
    cluster: Vec<cluster::ClusterTable>,
    recipe: Vec<Declaration>,
    dead_letter: Vec<dead_letter::DeadLetterTable>,
    audit: limits::AuditTable,
    history: History,
    policy: Vec<policy::PolicyTable>,
    mask: Vec<policy::MaskTable>,
    limits: Limits,
    thresholds: limits::ThresholdsTable,
    alert: Vec<alert::AlertTable>,
    heartbeat: Option<alert::HeartbeatTable>,
    group: Option<alert::GroupTable>,
    link: Vec<link::LinkTable>,
    metric: Vec<alert::MetricTable>,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("config: cannot read `{path}`")]
    Unreadable {
        path: PathBuf,
        source: std::io::Error,
    },
    /// A setting has an invalid value. `key` is its key in the file, or its flag.
    #[error("{key}: {why}")]
    Value { key: String, why: String },
}

impl Error {
    pub(crate) fn value(key: impl Into<String>, why: impl Into<String>) -> Self {
        Self::Value {
            key: key.into(),
            why: why.into(),
        }
    }
}

fn invalid<T>(key: impl Into<String>, why: impl Into<String>) -> Result<T, Error> {
    Err(Error::value(key, why))
}

fn choose_data_dir(flags: &Flags, configured: Option<PathBuf>) -> Result<PathBuf, Error> {
    let chosen = flags.data_dir.clone().or(configured);

    chosen.or_else(desktop::data_folder).ok_or_else(|| {
        let why =
            "this user has no home folder; choose a folder with --data-dir or ZOOSCOPE_DATA_DIR";
        Error::value("data_dir", why)
    })
}

fn read_secret(key: &str, path: &Path) -> Result<Secret, Error> {
    Secret::from_file(path).map_err(|why| Error::value(key, why))
}

/// Parses a pattern that says nothing about the znodes below a match. A slash at its end is
/// refused, because people read it as the contents of a folder, and a rule would silently miss
/// them.
fn parse_pattern(key: &str, text: &str) -> Result<PathPattern, Error> {
    let path = without_trailing_slash(text);
    if path != text {
        let why = format!(
            "`{text}` has two meanings; write `{path}` for only that znode, or `{path}/**` to include all below it"
        );
        return invalid(key, why);
    }
    PathPattern::parse(text).map_err(|error| Error::value(key, format!("`{text}`: {error}")))
}

impl Config {
    pub fn load(flags: &Flags) -> Result<Self, Error> {
        Self::load_with(flags, Self::merge)
    }

    /// Loads only the setting `data_dir`, for commands that must work even if other settings are
    /// wrong or their files are unreadable.
    pub fn load_data_dir(flags: &Flags) -> Result<PathBuf, Error> {
        if let Some(folder) = &flags.data_dir {
            return Ok(folder.clone());
        }

        let file: File = Sources::read(flags)?.parse()?;
        choose_data_dir(flags, file.data_dir)
    }

    fn load_with(
        flags: &Flags,
        merge: fn(&Flags, File) -> Result<Self, Error>,
    ) -> Result<Self, Error> {
        let sources = Sources::read(flags)?;
        let file: File = sources.parse()?;
        if sources.file_has_passwords
            && let Some(path) = &sources.file
        {
            read_private_file(path).map_err(|why| Error::value("auth.user", why))?;
        }

        let hash = sha256_hex((sources.text.clone() + &file.auth.users_text()?).as_bytes());
        let config = merge(flags, file)?;
        let fingerprint = Fingerprint::new(&config, sources);

        Ok(Self {
            hash,
            fingerprint,
            ..config
        })
    }

    /// Loads the configuration for a command that reads ZooKeeper directly. Only the settings about
    /// ZooKeeper's contents apply. The caller must replace `data_dir`.
    pub fn load_for_reading(flags: &Flags) -> Result<Self, Error> {
        let File {
            cluster,
            recipe,
            dead_letter,
            thresholds,
            ..
        } = Sources::read(flags)?.parse()?;

        let history = History {
            keep_days: 0,
            ..History::default()
        };

        Self::merge(
            flags,
            File {
                cluster,
                recipe,
                dead_letter,
                thresholds,
                history,
                read_only: true,
                data_dir: Some(PathBuf::new()),
                ..File::default()
            },
        )
    }

    /// Merges the flags with the file. The flags already include the values of their environment
    /// variables.
    fn merge(flags: &Flags, file: File) -> Result<Self, Error> {
        let listen = Listen::parse(flags.listen.as_deref(), &file)?;
        let read_only = flags.read_only || file.read_only;

        flags.login.check(flags.zookeeper.len())?;
        let clusters = if flags.zookeeper.is_empty() {
            cluster::parse_clusters("cluster", file.cluster, read_only)?
        } else {
            let tables = flags
                .zookeeper
                .iter()
                .map(|text| cluster::ClusterTable::from_flag(text).with_login(&flags.login))
                .collect();
            cluster::parse_clusters("--zookeeper", tables, read_only)?
        };

        file.limits.check()?;
        file.history.check()?;
        let mut auth = file.auth.parse(listen.default_auth_mode())?;
        // The demo has nothing to protect: its ensemble is open, and it saves no clusters.
        auth.trust_local_users |= flags.demo;
        listen.check(&auth)?;
        listen
            .certificate
            .as_ref()
            .map(Certificate::read)
            .transpose()?;

        let policy = Policy {
            shows_application_secrets: file.show_application_secrets,
            ..policy::parse_policy(file.policy, file.mask, auth.mode)?
        };
        let keeps_saved = file.edit_clusters == Some(true) && flags.zookeeper.is_empty();
        policy::check_clusters(&policy, &clusters, keeps_saved)?;
        Ok(Self {
            policy,
            listen,
            auth,
            data_dir: choose_data_dir(flags, file.data_dir)?,
            read_only,
            clusters,
            edit_clusters: file.edit_clusters,
            recipes: recipe::parse_recipes(file.recipe)?,
            dead_letters: DeadLetters::parse(file.dead_letter)?,
            audit: file.audit.parse()?,
            history: file.history,
            limits: file.limits,
            thresholds: file.thresholds.parse()?,
            heartbeat: file.heartbeat.map(alert::parse_heartbeat).transpose()?,
            group: file
                .group
                .map(|table| alert::parse_group(table, !file.alert.is_empty()))
                .transpose()?,
            alerts: file
                .alert
                .into_iter()
                .map(alert::parse_alert)
                .collect::<Result<_, _>>()?,
            public_url: file
                .public_url
                .as_deref()
                .map(alert::parse_public_url)
                .transpose()?,
            links: link::parse_links(&file.link)?,
            metric_paths: alert::parse_metric_paths(&file.metric)?,
            flags: flags.clone(),
            hash: String::new(),
            fingerprint: Fingerprint::default(),
        })
    }

    /// Returns whether the saved clusters are hidden. That is the case with `--zookeeper`, which
    /// names all clusters of a run.
    pub fn hides_saved_clusters(&self) -> bool {
        !self.flags.zookeeper.is_empty()
    }

    /// Fails if clusters cannot be edited in the browser, and may come only from the configuration.
    pub fn check_cluster_editing(&self) -> Result<(), ClusterRefusal> {
        // Rules, masks and `read_only` could be bypassed by adding the same ensemble under another
        // name. They therefore turn editing off by default.
        let has_rules = !(self.policy.rules.is_empty()
            && self.policy.masks.is_empty()
            && self.audit.masks.is_empty()
            && self.clusters.iter().all(|cluster| !cluster.read_only));

        match self.edit_clusters {
            _ if self.flags.demo => Err(ClusterRefusal::DemoSavesNothing),
            Some(false) => Err(ClusterRefusal::EditingSwitchedOff),
            None if has_rules => Err(ClusterRefusal::EditingEscapesRules),
            _ => Ok(()),
        }
    }

    pub fn alert_addresses(&self, address: SocketAddr) -> Addresses {
        Addresses {
            public_url: self.public_url(address),
            is_in_group: self.group.is_some(),
            links: self.links.clone(),
        }
    }

    /// The address for a browser on this machine. `address` is the one on which the console
    /// listens.
    pub fn browser_url(&self, address: SocketAddr) -> String {
        if !matches!(self.auth.mode, AuthMode::None | AuthMode::Key) {
            return self.public_url(address);
        }

        // A container does not know the address at which it is published.
        if address.ip().is_unspecified() {
            return self.listen.url(format!("localhost:{}", address.port()));
        }
        self.listen.url(address)
    }

    /// The address at which users reach the console. `address` is the one on which it listens.
    pub fn public_url(&self, address: SocketAddr) -> String {
        if let Some(url) = &self.public_url {
            return url.clone();
        }
        if let Some(oidc) = &self.auth.oidc {
            return oidc
                .redirect_url
                .trim_end_matches("/oidc/callback")
                .to_owned();
        }

        let listen = &self.listen;
        let scheme = if listen.uses_https() { "https" } else { "http" };
        let origin = match listen.allowed_hosts.first() {
            None => format!("{scheme}://{address}"),
            // The console's port is left out, because users reach the proxy on a port of its own.
            Some(host) if !listen.trusted_proxies.is_empty() => format!("{scheme}://{host}"),
            Some(host) => format!("{scheme}://{host}:{}", address.port()),
        };
        origin + &listen.base_path
    }
}

/// Parses a time such as `90s`, `10m` or `2h`, from one second to one day.
fn parse_duration(text: &str) -> Option<Duration> {
    let range = Duration::from_secs(1)..=Duration::from_secs(86_400);
    duration::parse_duration(text)
        .ok()
        .filter(|duration| range.contains(duration))
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::api::cluster_settings::ClusterOrigin;

    use super::*;

    fn merge(flags: &Flags, toml: &str) -> Result<Config, String> {
        let file: File = toml::from_str(toml).map_err(|error| error.to_string())?;
        Config::merge(flags, file).map_err(|error| error.to_string())
    }

    fn flags(zookeeper: &[&str]) -> Flags {
        Flags {
            zookeeper: zookeeper.iter().map(ToString::to_string).collect(),
            ..Flags::default()
        }
    }

    #[test]
    fn defaults_connect_to_local_zookeeper() {
        let config = merge(&Flags::default(), "").unwrap();
        assert_eq!(config.clusters[0].name, "default");
        assert_eq!(
            config.clusters[0].mirror_access.connect.to_string(),
            "127.0.0.1:2181"
        );
        assert_eq!(config.listen.address.to_string(), "127.0.0.1:9180");
    }

    #[test]
    fn flags_override_file() {
        let toml = "listen = '127.0.0.1:1'\n[[cluster]]\nname = 'a'\nzookeeper = 'h:1'";
        let mut overrides = flags(&["b=h:2/x", "h:3"]);
        overrides.listen = Some("[::1]:2".into());

        let config = merge(&overrides, toml).unwrap();
        let names: Vec<_> = config
            .clusters
            .iter()
            .map(|cluster| cluster.name.as_str())
            .collect();
        assert_eq!(names, ["b", "default"]);
        assert_eq!(config.listen.address.to_string(), "[::1]:2");

        assert_eq!(
            merge(&Flags::default(), toml).unwrap().clusters[0].name,
            "a"
        );
    }

    #[test]
    fn trailing_slash_is_ignored_unless_it_has_two_meanings() {
        let typed = "[[mask]]\npath = '/a/'\n[[audit.mask]]\npath = '/b/'\n\
             [[dead_letter]]\nqueue = '/q/'\nto = '/dead{path}/'\n\
             [[recipe]]\nname = 'r'\nkind = 'queue'\npath = '/q/'\nclaims = '/c/'\n\
             [[cluster]]\nname = 'c'\nzookeeper = 'h:1/x/'\nleave_out = ['/logs/']";
        let clean = merge(&Flags::default(), &typed.replace("/'", "'")).unwrap();
        assert_eq!(merge(&Flags::default(), typed), Ok(clean));

        for table in ["policy", "metric"] {
            let toml = format!("[[{table}]]\npath = '/app/'");
            let error = merge(&Flags::default(), &toml).unwrap_err();
            assert!(error.contains("or `/app/**`"), "{error}");
        }
    }

    fn assert_error(zookeeper: &[&str], toml: &str, expected: &str) {
        let error = merge(&flags(zookeeper), toml).expect_err(toml);
        assert!(error.contains(expected), "{zookeeper:?} {toml}: {error}");
    }

    #[test]
    fn errors_name_the_key() {
        assert_error(&["a=h:0"], "", "--zookeeper");
        assert_error(&["a b=h:1"], "", "--zookeeper");
        assert_error(&["h:1", "h:2"], "", "default");
        assert_error(&["a=h:1", "a=h:2"], "", "`a`");
        assert_error(&["tcp+tls://h:1"], "", "--zookeeper.tls");

        for (toml, expected) in [
            ("listen = 'nowhere'", "listen"),
            ("listen = '0.0.0.0:9180'\nauth.mode = 'none'", "listen"),
            ("base_path = '//evil.example'", "base_path"),
            ("base_path = 'zooscope'", "base_path"),
            ("ops_listen = '9181'", "ops_listen"),
            ("lissten = '127.0.0.1:1'", "lissten"),
            ("[limits]\njournal_events = 0", "limits.journal_events"),
            ("[thresholds]\nheld_s = [60, 30, 600]", "thresholds.held_s"),
            (
                "[thresholds]\nwaiting_s = [0, 30, 60]",
                "thresholds.waiting_s",
            ),
            ("[thresholds]\nqueue_s = 0", "thresholds.queue_s"),
            ("[audit]\nkeep_days = 0", "audit.keep_days"),
            ("[[alert]]\nformat = 'slack'", "alert.url"),
            ("[[alert]]\nurl = 'ftp://h/canary'", "alert.url"),
            (
                "[[alert]]\nurl = 'http://h/canary'\nformat = 'alertmanager'",
                "alert.url",
            ),
            ("[[alert]]\nurl_file = '/nowhere'", "alert.url_file"),
            (
                "[[alert]]\nurl = 'http://h'\ntypes = ['held long']",
                "alert.types",
            ),
            (
                "[[alert]]\nurl = 'http://h'\ntypes = ['overdue_hold']",
                "`overdue_hold` is not a problem type",
            ),
            ("[[alert]]\nurl = 'http://h'\npath = 'locks'", "alert.path"),
            ("[heartbeat]\nurl = 'ftp://h/canary'", "heartbeat.url"),
            (
                "[group]\nname = 'a'\nsecret_file = '/nowhere'",
                "add an [[alert]]",
            ),
            (
                "alert = [{ url = 'http://h' }]\n[group]\nname = 'a/b'\nsecret_file = '/nowhere'",
                "group.name",
            ),
            (
                "alert = [{ url = 'http://h' }]\n[group]\nname = 'a'\nsecret_file = '/nowhere'",
                "group.secret_file",
            ),
            ("[[metric]]\npath = 'locks'", "metric.path"),
            ("[history]\nmax_mib = 0", "history.max_mib"),
            ("[[audit.mask]]\npath = 'secret'", "audit.mask.path"),
        ] {
            assert_error(&[], toml, expected);
        }
    }

    #[test]
    fn errors_in_a_cluster_name_the_key() {
        for (toml, expected) in [
            ("name = 'a'\nzookeeper = ''", "cluster"),
            ("zookeeper = 'h:1'\nreply_mib = 0", "cluster.reply_mib"),
            (
                "zookeeper = 'h:1'\njute_maxbuffer = 4",
                "cluster.jute_maxbuffer",
            ),
            ("zookeeper = 'tcp+tls://h:1'", "cluster.tls"),
            (
                "zookeeper = 'tcp+tls://h:1'\ntls = { ca = '/nowhere/ca' }",
                "cluster.tls.ca",
            ),
            (
                "zookeeper = 'tcp+tls://h:1,g:1'\ntls = { ca = '/nowhere/ca' }",
                "cluster.zookeeper",
            ),
            (
                "zookeeper = 'localhost:1'\n[cluster.auth]\nscheme = 'digest'\nuser = 'a'\npassword_file = '/nowhere'",
                "cluster.auth.password_file",
            ),
            (
                "zookeeper = 'localhost:1'\n[cluster.actor]\nuser = 'a'",
                "cluster.actor",
            ),
            (
                "zookeeper = 'h:1'\nadmin = 'https://h:1'",
                "cluster.admin_tls",
            ),
            (
                "zookeeper = 'h:1'\nadmin_tls = { ca = '/nowhere/ca' }",
                "has no effect",
            ),
            (
                "zookeeper = 'h:1'\nsocks_proxy = 'http://h:1'",
                "cluster.socks_proxy",
            ),
            ("zookeeper = 'h:1'\nadmin = 'h:8080'", "cluster.admin"),
            ("zookeeper = 'h:1,g:1'\nadmin = 'http://h:1'", "{host}"),
            (
                "zookeeper = 'h:1'\nsession_timeout_ms = 5",
                "session_timeout_ms",
            ),
        ] {
            assert_error(&[], &format!("[[cluster]]\n{toml}"), expected);
        }
    }

    #[test]
    fn rule_or_mask_must_match_a_cluster() {
        for (table, rest) in [("policy", "deny = { viewer = ['view'] }"), ("mask", "")] {
            let toml = |pattern: &str| {
                format!(
                    "[[cluster]]\nname = 'prod'\nzookeeper = 'h:1'\n[[{table}]]\ncluster = '{pattern}'\npath = '/a'\n{rest}"
                )
            };

            for (zookeeper, pattern) in [(&[][..], "prod"), (&[], "pr*"), (&["prod=g:1"], "prod")] {
                merge(&flags(zookeeper), &toml(pattern)).expect(pattern);
            }

            for (zookeeper, pattern) in [
                (&[][..], "prd"),
                (&[], "test*"),
                (&[], ""),
                (&["g:1"], "prod"),
            ] {
                let error = merge(&flags(zookeeper), &toml(pattern)).expect_err(pattern);
                assert!(
                    error.starts_with(&format!("{table}.cluster of `/a")),
                    "{error}"
                );
            }
        }
    }

    #[test]
    fn public_url_is_that_of_the_proxy_or_the_console() {
        let url = |toml: &str| {
            merge(&Flags::default(), toml)
                .unwrap()
                .public_url("127.0.0.1:9180".parse().unwrap())
        };

        assert_eq!(
            url("public_url = 'https://a.example:8443/zk/'"),
            "https://a.example:8443/zk"
        );
        assert_eq!(url(""), "http://127.0.0.1:9180");
        assert_eq!(
            url("allowed_hosts = ['zk.example']"),
            "http://zk.example:9180"
        );

        let proxy = "allowed_hosts = ['zk.example']\ntrusted_proxies = ['10.0.0.1/32']\n[auth]\nmode = 'static'\n\
                     [[auth.user]]\nname = 'ann'\nrole = 'admin'\npassword = ";
        let password = crate::access::password::Phc::hash("correct horse").unwrap();
        assert_eq!(
            url(&format!("{proxy}'{}'", password.as_str())),
            "https://zk.example"
        );
    }

    #[test]
    fn admin_url_is_filled_for_each_server() {
        let admin = |toml: &str| {
            let cluster = merge(&Flags::default(), toml).unwrap().clusters.remove(0);
            let servers = cluster.mirror_access.connect.servers();
            let urls: Vec<_> = servers
                .filter_map(|server| Some(cluster.admin.as_ref()?.for_server(server)))
                .collect();
            (urls, cluster.four_letter_words)
        };

        let default = admin("[[cluster]]\nzookeeper = '[::1]:2181,zk2:2182'");
        let urls = [
            "http://[::1]:8080/commands".to_owned(),
            "http://zk2:8080/commands".to_owned(),
        ];
        assert_eq!(default, (urls.to_vec(), true));
        let off = admin("[[cluster]]\nzookeeper = 'h:1'\nadmin = 'off'\nfour_letter_words = false");
        assert_eq!(off, (Vec::new(), false));
    }

    #[test]
    fn passwords_require_tls_to_remote_servers() {
        let file = crate::testing::secret_file("canary").into_temp_path();
        let toml = |zookeeper: &str, table: &str| {
            format!(
                "[[cluster]]\nzookeeper = '{zookeeper}'\n[cluster.{table}]\nscheme = 'digest'\nuser = 'a'\npassword_file = '{}'",
                file.display()
            )
        };

        for table in ["auth", "actor"] {
            for local in ["localhost:1", "127.0.0.1:1,[::1]:2", "127.9.9.9:1/app"] {
                merge(&Flags::default(), &toml(local, table)).expect(local);
            }

            // `localhost.example.com` and `tcp://h` are remote servers.
            for remote in [
                "h:1",
                "127.0.0.1:1,h:1",
                "localhost.example.com:1",
                "10.0.0.1:1",
                "tcp://h:1",
            ] {
                let error = merge(&Flags::default(), &toml(remote, table)).expect_err(remote);
                assert!(
                    error.contains("cluster.auth") && error.contains("tcp+tls"),
                    "{remote}: {error}"
                );
                assert!(!error.contains("canary"), "{error}");
            }
        }

        let read_only = Flags {
            read_only: true,
            ..Flags::default()
        };
        let config = merge(&read_only, &toml("localhost:1", "actor")).unwrap();
        assert_eq!(
            config.clusters[0].action_access.credentials, None,
            "the password is not even loaded"
        );

        assert!(
            !format!(
                "{:?}",
                merge(&Flags::default(), &toml("localhost:1", "actor"))
            )
            .contains("canary")
        );
    }

    #[test]
    fn example_recipe_is_valid() {
        let example = include_str!("../console.example.toml");
        let table = example.split_once("# [[recipe]]").unwrap().1;
        let lines = table
            .lines()
            .skip(1)
            .take_while(|line| line.starts_with('#'));

        // A line with a key has a single word before its `=`, which distinguishes it from a
        // sentence.
        let is_key = |line: &&str| {
            line.split_once(" = ")
                .is_some_and(|(key, _)| !key.contains(' '))
        };

        let keys = lines
            .filter_map(|line| line.strip_prefix("# "))
            .filter(is_key);
        let text = format!("[[recipe]]\n{}", keys.collect::<Vec<_>>().join("\n"));
        let config = merge(&Flags::default(), &text).unwrap();
        let declared = config.recipes.iter().next().unwrap();
        assert_eq!(declared.name, "billing", "{text}");
    }

    #[test]
    fn example_matches_defaults() {
        let file: File = toml::from_str(include_str!("../console.example.toml")).unwrap();
        let mut config = Config::merge(&Flags::default(), file).unwrap();

        // The example spells out the default address, so only the origin of its cluster differs
        // from the defaults.
        config.clusters[0].origin = ClusterOrigin::Default;
        assert_eq!(
            config,
            Config::merge(&Flags::default(), File::default()).unwrap()
        );
    }
}
