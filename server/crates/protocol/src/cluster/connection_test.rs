//! The result of a connection test. It has numbers, codes and the caller's own input, but no text
//! that a server has sent.

use serde::{Deserialize, Serialize};

use crate::Severity;
use crate::fact::{Statement, Verbatim, fact};

/// The answer to `POST /connection-tests`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConnectionTest {
    pub checks: Vec<CheckResult>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(
    test,
    derive(schemars::JsonSchema),
    schemars(rename = "ConnectionCheckResult")
)]
pub struct CheckResult {
    /// The severity of a failed check, or `None` if the check has passed. `critical` means that the
    /// console cannot show the cluster.
    pub severity: Option<Severity>,
    pub title: String,
    pub detail: Statement<ConnectionCheck>,
}

fact!(
    #[code(ConnectionCheckCode)]
    /// One observation of a connection test.
    pub enum ConnectionCheck {
        /// `count` of `total` servers have opened a session. `version` is empty if they don't
        /// report it.
        ServersAnswer {
            count: u32,
            total: u32,
            version: Vec<u32>,
            round_trip_ms: u64,
            leader: Option<Verbatim>,
        },
        /// Some servers did not open a session. `is_fatal` is true if no other server opened one
        /// either.
        ServersFail {
            servers: Vec<Verbatim>,
            cause: ConnectCause,
            is_fatal: bool,
        },
        Encrypted,
        PasswordUnencrypted,
        SaslAccepted {
            user: Verbatim,
        },
        /// The digest password is correct, because the ACL of a znode matches it. ZooKeeper itself
        /// accepts any digest password.
        DigestConfirmed {
            user: Verbatim,
        },
        DigestUnconfirmed,
        ChrootMissing {
            chroot: Verbatim,
        },
        ChrootUnreadable {
            chroot: Verbatim,
        },
        /// The tree was read. `applications` lists the known applications in it, by the console's
        /// own names for them.
        TreeRead {
            znodes: u64,
            locks: u32,
            queues: u32,
            applications: Vec<Verbatim>,
        },
        /// The tree was not read within the time of a test.
        TreePartlyRead {
            znodes: u64,
        },
        /// The tree did not fit into the memory that the running clusters have left.
        TreeTooLarge,
        PrivateZnodes,
        /// The four-letter word `cons` is not in the whitelist.
        ClientsUnknown,
        /// The address leads to the same ensemble as the existing cluster `cluster`, and one chroot
        /// contains the other.
        KnownCluster {
            cluster: Verbatim,
        },
    }
);

fact!(
    /// Why the console cannot open a session on a server.
    #[derive(Copy, PartialOrd, Ord, strum::EnumIter)]
    pub enum ConnectCause {
        UnknownHost,
        LinkLocal,
        Refused,
        Unreachable,
        UntrustedCertificate,
        NoTls,
        ClosedAfterTls,
        TlsRequired,
        Silent,
        NotZookeeper,
        NoQuorum,
        Closed,
        LoginRequired,
        LoginRefused,
        SaslDisabled,
        NoKdc,
        UnreadableCertificate,
        SessionFailed,
        /// The server's port accepts connections both with and without TLS
        /// (`client.portUnification`), but drops TLS clients after the handshake. The server needs
        /// `authProvider.x509` in `zoo.cfg`.
        NoX509Provider,
        /// The cluster's SOCKS proxy is down or does not answer.
        ProxyUnreachable,
        /// The proxy's port does not speak SOCKS5, needs a login, or does not allow the connection.
        ProxyRefused,
        /// The proxy works, and cannot connect to the server.
        UnreachableFromProxy,
    }
);

impl ConnectionTest {
    /// Returns the highest severity of the checks, or `None` if all have passed.
    pub fn worst(&self) -> Option<Severity> {
        self.checks.iter().filter_map(|check| check.severity).max()
    }
}

impl ConnectionCheck {
    /// Returns the severity of a failed check, or `None` if the check has passed.
    pub fn severity(&self) -> Option<Severity> {
        match self {
            Self::ServersAnswer { .. }
            | Self::Encrypted
            | Self::SaslAccepted { .. }
            | Self::DigestConfirmed { .. }
            | Self::TreeRead { .. } => None,
            Self::TreePartlyRead { .. } | Self::ClientsUnknown => Some(Severity::Info),
            Self::ServersFail {
                is_fatal: false, ..
            }
            | Self::PasswordUnencrypted
            | Self::DigestUnconfirmed
            | Self::TreeTooLarge
            | Self::PrivateZnodes => Some(Severity::Warn),
            Self::ServersFail { is_fatal: true, .. }
            | Self::KnownCluster { .. }
            | Self::ChrootMissing { .. }
            | Self::ChrootUnreadable { .. } => Some(Severity::Critical),
        }
    }
}

#[cfg(feature = "facts")]
impl From<ConnectionCheck> for CheckResult {
    fn from(check: ConnectionCheck) -> Self {
        Self {
            severity: check.severity(),
            title: check.title(),
            detail: check.into(),
        }
    }
}
