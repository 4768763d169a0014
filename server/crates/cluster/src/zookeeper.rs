//! The ZooKeeper client. No type of `zookeeper_client` leaves this module.

mod connect;
mod dialer;
mod error;
mod kerberos;
mod limit;
mod read;
mod relay;
mod reply_sizes;
mod route;
mod server;
mod session;
mod split;
mod srvr;
mod traffic;
mod write;

pub use connect::{
    Authorities, ClientCertificate, ConnectOptions, ConnectString, Credentials, Pem, TlsOptions,
    tls_provider,
};
pub use error::{Error, Reaction};
pub use kerberos::KerberosLogin;
pub use relay::close_all_sessions;
pub use reply_sizes::ReplySizes;
pub use route::SocksProxy;
pub use server::Server;
pub use session::{CommitError, SessionHandle};
pub use traffic::TrafficCounter;
pub use write::Write;

pub(crate) use dialer::{DialError, Dialer, Endpoint, Stream, tls_error};
pub(crate) use read::{ChildCount, Read, ReadResult, STAT_BYTES, data_bytes, names_bytes};
pub(crate) use session::{ConnectionState, Listing, Progress, WatchEvent, ZnodeEvent};
pub(crate) use split::{Splitter, ZnodeSizes};
pub(crate) use srvr::{ServerKind, ServerSoftware, SrvrAnswer, short_version};
