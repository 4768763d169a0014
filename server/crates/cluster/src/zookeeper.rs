//! The ZooKeeper client. No type of `zookeeper_client` leaves this module.

mod connect;
mod dialer;
mod error;
mod kerberos;
mod limit;
mod relay;
mod route;
mod server;
mod session;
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
pub use route::SocksProxy;
pub use server::Server;
pub use session::{CommitError, SessionHandle};
pub use traffic::TrafficCounter;
pub use write::Write;

pub(crate) use dialer::{DialError, Dialer, Endpoint, Stream, tls_error};
pub(crate) use session::{
    ConnectionState, Listing, Progress, Read, ReadResult, WatchEvent, ZnodeEvent,
};
pub(crate) use srvr::{ServerKind, ServerSoftware, SrvrAnswer, short_version};
