//! Defines the errors of ZooKeeper and its client, each with a message and a recommended
//! [`Reaction`]. The numeric codes are those of `KeeperException.Code`.

use zookeeper_client as zk;
use zooscope_protocol::RefusalCode;
use zooscope_protocol::cluster::connection_test::ConnectCause;

/// Why a request failed. The sentences start in lower case and have no full stop.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("the znode does not exist")]
    NoNode,
    #[error("the znode exists already")]
    NodeExists,
    #[error("the ACL does not allow it")]
    NoAuth,
    #[error("the version has changed")]
    BadVersion,
    #[error("the ACL is invalid")]
    InvalidAcl,
    #[error("the znode has children")]
    NotEmpty,
    #[error("an ephemeral znode cannot have children")]
    NoChildrenForEphemerals,
    #[error("a local session cannot create ephemeral znodes")]
    EphemeralOnLocalSession,
    #[error("the watch does not exist")]
    NoWatcher,
    #[error("a hard quota is full; delete znodes, or raise the limit in /zookeeper/quota")]
    QuotaExceeded,
    /// The request is too large, and was not sent.
    #[error(
        "the request would have {0} bytes, and the console sends at most 1 MiB, or 512 KiB to servers before ZooKeeper 3.6"
    )]
    TooLarge(usize),
    /// The relay has discarded the reply to a read, because it exceeds
    /// [`max_reply_bytes`](super::ConnectOptions::max_reply_bytes).
    #[error(
        "the data or the listing of a znode is longer than the console accepts; raise `reply_mib`, or leave out the subtree that the \
         console's log names"
    )]
    ReplyTooLong,
    #[error("the request has an invalid argument: {0}")]
    BadArguments(&'static str),
    #[error("the request has an invalid callback")]
    InvalidCallback,
    #[error("ZooKeeper rejected the request as a misuse of its API")]
    Api,
    #[error("the server does not support this operation")]
    Unsupported,
    /// The server could not decode or encode a message. It also sends this error for any exception
    /// while it processes a request, such as `addWatch` with `WatchManagerOptimized`.
    #[error("the server could not decode or process the request; see its log")]
    Marshalling,
    #[error("reconfiguration is disabled")]
    ReconfigDisabled,
    #[error("another reconfiguration is in progress")]
    ReconfigInProgress,
    #[error("the new configuration has no quorum")]
    NewConfigNoQuorum,

    /// The server has dropped the request without executing it, and keeps the connection.
    #[error("ZooKeeper is overloaded and throttles requests")]
    Throttled,

    #[error("the server has no quorum and is read-only")]
    ReadOnly,
    #[error("the session has ended")]
    SessionEnded,
    #[error("the session has moved to another server")]
    SessionMoved,
    #[error("the server does not know the session")]
    UnknownSession,
    #[error("the connection to ZooKeeper was lost")]
    ConnectionLost,
    /// The mirror has no session to send the request on.
    #[error("the console is not connected to ZooKeeper; see the status of the cluster")]
    NotConnected,
    /// The tree is too large to be mirrored. ZooKeeper may be healthy, but without a tree the
    /// console cannot tell which znodes hold secrets.
    #[error("the tree does not fit into the console's memory; see the status of the cluster")]
    NotMirrored,
    /// The server did not answer in time. The request may or may not have been executed.
    #[error("ZooKeeper does not answer")]
    NoAnswer,
    #[error("the request timed out in the server")]
    ServerTimeout,
    #[error("the server had an internal error; see its log")]
    System,
    #[error("the server found its state inconsistent; see its log")]
    RuntimeInconsistency,
    #[error("the server found its data inconsistent; see its log")]
    DataInconsistency,
    #[error("the server returned the unknown error code {0}")]
    UnknownCode(i32),
    #[error("the server's reply cannot be decoded: {0}")]
    InvalidReply(String),
    #[error("the ZooKeeper client failed: {0}")]
    Client(String),
    /// No session could be opened. `message` has the address and the cause for each server that was
    /// tried.
    #[error("{message}")]
    Connect {
        cause: ConnectCause,
        message: String,
    },

    #[error(
        "ZooKeeper requires a login, and the console has no credentials; set [cluster.auth] in the configuration"
    )]
    LoginRequired,
    /// The server has refused the credentials. It also refuses valid credentials if
    /// `enforce.auth.schemes` does not list their scheme.
    #[error(
        "ZooKeeper refused the console's credentials; check the scheme, the user and the password"
    )]
    AuthFailed,
    /// The server refused the first step of the DIGEST-MD5 login, which contains no credentials. A
    /// server that offers only Kerberos does so too.
    #[error(
        "ZooKeeper does not offer SASL DIGEST-MD5, and has not checked the password; since 3.9.6 it needs -Dzookeeper.fips-mode=false \
         for that. Start the servers with it, or use another scheme in [cluster.auth]"
    )]
    DigestMd5Disabled,
}

/// What the caller of a failed request should do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reaction {
    /// Accept the refusal. The session stays usable.
    Accept,
    /// Send the request again on this session, after a pause.
    Retry,
    /// Open a new session, which may be on another server.
    NewSession,
    /// Tell the operator. New sessions fail too, until the configuration of the console or the
    /// servers changes.
    Reconfigure,
}

impl Error {
    /// The error code with which the relay replaces a reply that is too long. ZooKeeper has no such
    /// code.
    pub(super) const REPLY_TOO_LONG_CODE: i32 = -30_000;

    /// Whether the session is still usable, and whether another attempt can succeed.
    pub fn reaction(&self) -> Reaction {
        match self {
            Self::NoNode
            | Self::NodeExists
            | Self::NoAuth
            | Self::BadVersion
            | Self::InvalidAcl
            | Self::NotEmpty
            | Self::NoChildrenForEphemerals
            | Self::EphemeralOnLocalSession
            | Self::NoWatcher
            | Self::QuotaExceeded
            | Self::TooLarge(_)
            | Self::ReplyTooLong
            | Self::BadArguments(_)
            | Self::InvalidCallback
            | Self::Api
            | Self::Unsupported
            | Self::Marshalling
            | Self::ReconfigDisabled
            | Self::ReconfigInProgress
            | Self::NewConfigNoQuorum => Reaction::Accept,
            Self::Throttled => Reaction::Retry,
            Self::ReadOnly
            | Self::SessionEnded
            | Self::SessionMoved
            | Self::UnknownSession
            | Self::ConnectionLost
            | Self::NotConnected
            | Self::NotMirrored
            | Self::NoAnswer
            | Self::ServerTimeout
            | Self::System
            | Self::RuntimeInconsistency
            | Self::DataInconsistency
            | Self::UnknownCode(_)
            | Self::InvalidReply(_)
            | Self::Client(_)
            | Self::Connect { .. } => Reaction::NewSession,
            Self::LoginRequired | Self::AuthFailed | Self::DigestMd5Disabled => {
                Reaction::Reconfigure
            }
        }
    }

    /// Whether ZooKeeper certainly changed nothing, because it refused the request.
    pub fn is_refusal(&self) -> bool {
        match self.reaction() {
            // `Marshalling` is not a refusal, because the server also sends it if it fails to build
            // the reply to a write that it has applied (`FinalRequestProcessor`).
            Reaction::Accept => *self != Self::Marshalling,
            Reaction::Retry => true,
            Reaction::NewSession => matches!(self, Self::ReadOnly | Self::Connect { .. }),
            // The client fails all pending requests with such an error, including those that the
            // server has executed.
            Reaction::Reconfigure => false,
        }
    }

    /// The code under which the API reports this error.
    pub fn refusal_code(&self) -> RefusalCode {
        match self.reaction() {
            Reaction::Retry => RefusalCode::Overloaded,
            Reaction::NewSession => RefusalCode::Unreachable,
            Reaction::Reconfigure => RefusalCode::ZookeeperLogin,
            Reaction::Accept => match self {
                Self::NoNode => RefusalCode::NoNode,
                Self::NodeExists => RefusalCode::Exists,
                Self::NoAuth => RefusalCode::NoAuth,
                Self::BadVersion => RefusalCode::Changed,
                Self::InvalidAcl => RefusalCode::BadRequest,
                Self::NotEmpty => RefusalCode::NotEmpty,
                Self::QuotaExceeded => RefusalCode::QuotaExceeded,
                Self::TooLarge(_) | Self::ReplyTooLong => RefusalCode::DataTooLarge,
                _ => RefusalCode::NotAllowed,
            },
        }
    }

    pub(crate) fn connect_cause(&self) -> ConnectCause {
        match self {
            Self::Connect { cause, .. } => *cause,
            Self::LoginRequired => ConnectCause::LoginRequired,
            Self::AuthFailed => ConnectCause::LoginRefused,
            Self::DigestMd5Disabled => ConnectCause::SaslDisabled,
            Self::NoAnswer => ConnectCause::Silent,
            _ => ConnectCause::SessionFailed,
        }
    }

    /// Converts an error code for which `zookeeper_client` has no variant.
    fn from_code(code: i32) -> Self {
        match code {
            -1 => Self::System,
            -2 => Self::RuntimeInconsistency,
            -3 => Self::DataInconsistency,
            -4 => Self::ConnectionLost,
            -7 | -122 => Self::ServerTimeout,
            -12 => Self::UnknownSession,
            -13 => Self::NewConfigNoQuorum,
            -14 => Self::ReconfigInProgress,
            -100 => Self::Api,
            -113 => Self::InvalidCallback,
            -120 => Self::EphemeralOnLocalSession,
            Self::REPLY_TOO_LONG_CODE => Self::ReplyTooLong,
            code => Self::UnknownCode(code),
        }
    }
}

impl From<zk::Error> for Error {
    fn from(error: zk::Error) -> Self {
        match error {
            zk::Error::NoNode => Self::NoNode,
            zk::Error::NodeExists => Self::NodeExists,
            zk::Error::NoAuth => Self::NoAuth,
            zk::Error::BadVersion => Self::BadVersion,
            zk::Error::InvalidAcl => Self::InvalidAcl,
            zk::Error::NotEmpty => Self::NotEmpty,
            zk::Error::NoChildrenForEphemerals => Self::NoChildrenForEphemerals,
            zk::Error::NoWatcher => Self::NoWatcher,
            zk::Error::QuotaExceeded => Self::QuotaExceeded,
            zk::Error::BadArguments(reason) => Self::BadArguments(reason),
            zk::Error::Unimplemented => Self::Unsupported,
            zk::Error::MarshallingError => Self::Marshalling,
            zk::Error::ReconfigDisabled => Self::ReconfigDisabled,
            zk::Error::Throttled => Self::Throttled,
            zk::Error::NotReadOnly => Self::ReadOnly,
            zk::Error::SessionExpired | zk::Error::ClientClosed => Self::SessionEnded,
            zk::Error::SessionMoved => Self::SessionMoved,
            zk::Error::ConnectionLoss => Self::ConnectionLost,
            zk::Error::Timeout | zk::Error::NoHosts => Self::NoAnswer,
            zk::Error::RuntimeInconsistent => Self::RuntimeInconsistency,
            // The client also maps the code -124, "a login is required", to this variant.
            // `SessionHandle::open` tells the two apart.
            zk::Error::AuthFailed => Self::AuthFailed,
            zk::Error::UnexpectedErrorCode(code) => Self::from_code(code),
            zk::Error::UnmarshalError { .. } => Self::InvalidReply(error.to_string()),
            zk::Error::UnexpectedError(message) => Self::Client(message),
            // The client's own timeout has no variant (0.11.2, `session/mod.rs`).
            zk::Error::Custom(custom) if custom.to_string().starts_with("no response") => {
                Self::NoAnswer
            }
            // The other custom errors are I/O errors, and the client's move from a read-only server
            // to a writable one.
            zk::Error::Custom(_) => Self::ConnectionLost,
            // The client's enum is `non_exhaustive`. The arms above cover the pinned version.
            _ => Self::Client(error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn codes_unknown_to_the_client_have_their_own_sentences() {
        let codes = [-1, -2, -3, -4, -7, -12, -13, -14, -100, -113, -120];
        let errors = codes.map(|code| Error::from(zk::Error::UnexpectedErrorCode(code)));
        assert!(
            !errors
                .iter()
                .any(|error| matches!(error, Error::UnknownCode(_))),
            "{errors:?}"
        );
        assert_eq!(
            errors
                .iter()
                .map(Error::to_string)
                .collect::<BTreeSet<_>>()
                .len(),
            codes.len()
        );

        let future = Error::from(zk::Error::UnexpectedErrorCode(-999));
        assert!(
            future.to_string().contains("-999") && !future.is_refusal(),
            "{future}"
        );
    }
}
