//! The ZooKeeper client. No type of `zookeeper_client` leaves this module.

mod connect;
mod error;
mod kerberos;
mod limit;
mod relay;
mod session;
mod srvr;

pub use connect::{ConnectOptions, ConnectString, Credentials, Server, TlsFiles};
pub use error::{Error, Reaction};
pub use kerberos::KerberosLogin;
pub use limit::RequestLimit;
pub use session::{CommitError, SessionHandle, Write};

pub(crate) use session::{ChildWatch, ConnectionState, Read, ReadResult, Watch, WatchEvent};
pub(crate) use srvr::{ServerKind, ServerSoftware, short_version};
