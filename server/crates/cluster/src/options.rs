//! The settings of one cluster.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use http::Uri;
use zooscope_model::{Declarations, LeaveOut, Thresholds};
use zooscope_protocol::fact::gap::GapCause;
use zooscope_protocol::{Environment, PathPattern};

use crate::zookeeper::{ConnectOptions, Server, TlsOptions};

/// How to reach one ensemble, and how much of it to remember.
#[derive(Debug, Clone)]
pub struct Options {
    /// The cluster's name, which appears in revisions and logs. It must be a valid file name,
    /// because it also names the folder of the recording.
    pub name: String,
    /// The cluster's environment, which is copied into each revision.
    pub environment: Environment,
    /// How the mirror connects to ZooKeeper. Its credentials need only the READ permission.
    pub access: ConnectOptions,
    /// Whether a password, including the one for actions, is sent unencrypted. The flag is copied
    /// into each revision.
    pub has_unencrypted_password: bool,
    /// Whether the cluster is read-only. The flag is copied into each revision.
    pub read_only: bool,
    /// The session timeout to request. ZooKeeper grants a value between `minSessionTimeout` and
    /// `maxSessionTimeout`.
    pub session_timeout: Duration,
    pub read_rate: ReadRate,
    /// The subtrees that are not mirrored.
    pub leave_out: LeaveOut,
    /// The address of the AdminServer, or `None` if it must not be used.
    pub admin: Option<AdminUrl>,
    /// Whether session details may be queried with `cons` and `dump`, and with `wchp` if the server
    /// has only few watches.
    pub four_letter_words: bool,
    /// Whether the ensemble's servers are also queried at the addresses in `/zookeeper/config`, in
    /// addition to those in the connect string.
    pub learn_addresses: bool,
    /// How long a wait or a hold must last before it is reported as a finding.
    pub thresholds: Thresholds,
    /// The declared recipes at the start. [`Mirror::declare`](crate::Mirror::declare) replaces
    /// them.
    pub declarations: Arc<Declarations>,
    /// How many events the journal keeps.
    pub journal_events: usize,
    /// The memory limit for earlier values of znodes. With 0, no values are kept.
    pub values_bytes: usize,
    /// The recording is in `history/NAME` below this folder.
    pub data_dir: PathBuf,
    pub history: HistoryLimits,
    /// The cause to record for the gap between the end of the existing recording and this start.
    pub gap_cause: GapCause,
    /// Znodes whose data is never written to disk.
    pub masks: Vec<PathPattern>,
    /// The patterns of the locks that always get their own counters in the metrics.
    pub metric_paths: Vec<PathPattern>,
}

/// Limits for the reads of the mirror, because other clients of ZooKeeper wait behind them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadRate {
    /// The maximum number of requests per second. A batch of reads counts as one request.
    pub requests_per_second: NonZeroU32,
    /// The maximum volume of replies, in KiB per second.
    pub kib_per_second: NonZeroU32,
    /// Whether the mirror can exceed both rates while ZooKeeper is idle.
    pub is_adaptive: bool,
}

/// The oldest files of the recording are deleted when it exceeds either limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HistoryLimits {
    /// How many days of history to keep. With 0, nothing is recorded and earlier records are
    /// deleted.
    pub keep_days: u32,
    pub max_mib: u32,
}

/// The HTTP or HTTPS address of the AdminServer, in which `{host}` stands for the host of each
/// server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdminUrl {
    template: String,
    tls: Option<TlsOptions>,
}

impl AdminUrl {
    /// ZooKeeper's own default (`admin.serverPort`, `admin.commandURL`).
    pub const DEFAULT: &str = "http://{host}:8080/commands";
    const HOST: &str = "{host}";

    /// The base of the URLs of one server, without a slash at the end.
    pub fn for_server(&self, server: &Server) -> String {
        self.template.replace(Self::HOST, &server.bracketed())
    }

    /// Returns whether the address contains `{host}`. If not, it is valid only for the single
    /// server of the connect string.
    pub(crate) fn fits_any_server(&self) -> bool {
        self.template.contains(Self::HOST)
    }

    pub(crate) fn is_default(&self) -> bool {
        self.template == Self::DEFAULT
    }

    /// Returns whether the address starts with `https://`. Such an address needs certificates from
    /// [`Self::with_tls`].
    pub fn is_encrypted(&self) -> bool {
        self.template.starts_with("https://")
    }

    /// Sets the TLS options for the AdminServer. It uses the certificates of `ssl.quorum.keyStore`,
    /// which may differ from those of the client port.
    #[must_use]
    pub fn with_tls(self, tls: TlsOptions) -> Self {
        Self {
            tls: Some(tls),
            ..self
        }
    }

    pub(crate) fn tls(&self) -> Option<&TlsOptions> {
        self.tls.as_ref()
    }

    /// Parses the address of the AdminServer, and returns `None` for `off`. `servers` is the number
    /// of servers in the connect string.
    ///
    /// # Errors
    /// Returns advice for the operator if the text is not an `http://` or `https://` address,
    /// contains credentials, or cannot address each server.
    pub fn parse(text: &str, servers: usize) -> Result<Option<Self>, String> {
        if text == "off" {
            return Ok(None);
        }

        let has_scheme = text.starts_with("http://") || text.starts_with("https://");
        let is_valid = |uri: Uri| has_scheme && uri.host().is_some() && uri.query().is_none();
        if !text.replace(Self::HOST, "host").parse().is_ok_and(is_valid) {
            return Err(format!(
                "write an address such as {}, or \"off\"",
                Self::DEFAULT
            ));
        }
        if text.contains('@') {
            return Err(
                "remove the user and the password; the console sends no password to an AdminServer"
                    .to_owned(),
            );
        }

        if servers > 1 && !text.contains(Self::HOST) {
            return Err("there are several servers, so the address must contain {host}".to_owned());
        }
        Ok(Some(Self {
            template: text.trim_end_matches('/').to_owned(),
            tls: None,
        }))
    }
}

impl Options {
    pub(crate) fn for_tests() -> Self {
        Self {
            name: "test".to_owned(),
            environment: Environment::default(),
            access: ConnectOptions {
                connect: crate::zookeeper::ConnectString::parse("localhost:2181").unwrap(),
                tls: None,
                credentials: None,
                max_reply_bytes: ConnectOptions::DEFAULT_MAX_REPLY_BYTES,
                reply_sizes: crate::zookeeper::ReplySizes::default(),
                traffic: crate::zookeeper::TrafficCounter::default(),
            },
            has_unencrypted_password: false,
            read_only: false,
            session_timeout: Duration::from_secs(15),
            read_rate: ReadRate {
                requests_per_second: NonZeroU32::MAX,
                kib_per_second: NonZeroU32::MAX,
                is_adaptive: false,
            },
            leave_out: LeaveOut::default(),
            admin: None,
            four_letter_words: false,
            learn_addresses: true,
            thresholds: Thresholds::default(),
            declarations: Arc::default(),
            journal_events: 100,
            values_bytes: 1024 * 1024,
            data_dir: PathBuf::new(),
            history: HistoryLimits {
                keep_days: 0,
                max_mib: 1,
            },
            gap_cause: GapCause::ConsoleNotRunning,
            masks: Vec::new(),
            metric_paths: Vec::new(),
        }
    }
}
