//! The ZooKeeper client. No type of `zookeeper_client` leaves this module.

mod connect;
mod relay;
mod session;
mod srvr;

pub use connect::{ConnectOptions, ConnectString, Credentials, Scheme, Server, TlsFiles};
pub use session::{CommitError, ConnectionState, Read, ReadResult, SessionHandle, Watch, WatchEvent, Write};
pub use srvr::server_version;

use std::sync::Arc;

use zookeeper_client as zk;

/// Why a request failed.
#[derive(Debug, Clone, thiserror::Error)]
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
    #[error("the server has no quorum and is read-only")]
    ReadOnly,
    #[error("the server is older than ZooKeeper 3.6, which has no multi-read and no recursive watch")]
    Unsupported,
    #[error("the session has ended")]
    SessionEnded,
    #[error("ZooKeeper refused the credentials")]
    AuthFailed,
    /// The request may have been executed or not.
    #[error("no answer from ZooKeeper")]
    NoAnswer,
    /// Why no session could be opened.
    #[error("{0}")]
    Connect(String),
    #[error("ZooKeeper returned an unexpected error")]
    Other(#[source] Arc<zk::Error>),
}

impl Error {
    /// Whether ZooKeeper certainly changed nothing, because it refused the request.
    pub fn is_refusal(&self) -> bool {
        !matches!(self, Self::NoAnswer | Self::SessionEnded | Self::Other(_))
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
            zk::Error::NotReadOnly => Self::ReadOnly,
            zk::Error::Unimplemented => Self::Unsupported,
            zk::Error::SessionExpired | zk::Error::ClientClosed => Self::SessionEnded,
            zk::Error::AuthFailed => Self::AuthFailed,
            zk::Error::ConnectionLoss | zk::Error::Timeout | zk::Error::NoHosts | zk::Error::SessionMoved => {
                Self::NoAnswer
            }
            other => Self::Other(Arc::new(other)),
        }
    }
}
