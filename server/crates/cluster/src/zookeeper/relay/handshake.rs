//! Opens a session on one server, or finds out why that fails.

use std::io;
use std::ops::Range;
use std::time::Duration;

use tokio::time::timeout;
use zooscope_protocol::cluster::connection_test::ConnectCause;

use super::{HEADER_BYTES, Upstream, read_frame, sasl, write_frame};
use crate::zookeeper::kerberos::LoginError;
use crate::zookeeper::srvr::read_answer;
use crate::zookeeper::{DialError, Endpoint, Server, SrvrAnswer, Stream};

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// A `ConnectResponse` has 37 bytes.
const MAX_RESPONSE_BYTES: usize = 256;
/// The protocol version with which every `ConnectResponse` starts.
const PROTOCOL_VERSION: [u8; 4] = [0; 4];
/// The position of the session id in a `ConnectResponse`.
const SESSION_ID: Range<usize> = 8..16;

/// Why a server has not opened a session.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectFailure {
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error(
        "the server closed the TLS connection; it may need another client certificate in [cluster.tls], or be at its maxClientCnxns"
    )]
    ClosedAfterTls,
    #[error(
        "the server answers without TLS, but drops TLS clients after the handshake; with client.portUnification, its zoo.cfg needs \
         authProvider.x509=org.apache.zookeeper.server.auth.X509AuthenticationProvider"
    )]
    NoX509Provider,
    #[error(
        "the port expects TLS; write tcp+tls:// before the server and set `ca` in [cluster.tls]"
    )]
    TlsRequired,
    #[error("the answer is not ZooKeeper's protocol; check the port")]
    NotZooKeeper,
    #[error("the server runs but serves no clients, because it has no quorum or is still starting")]
    NotServing,
    #[error("the server has no quorum and is read-only")]
    ReadOnly,
    #[error("the server runs but refused a session; see its log")]
    SessionRefused,
    #[error(
        "the server closed the connection without an answer; check the port and the server's maxClientCnxns"
    )]
    Closed,
    #[error("a client certificate together with a SASL password needs Linux; use only one of them")]
    CertificateWithSasl,
    #[error("the Kerberos login failed: {0}")]
    Kerberos(#[from] LoginError),
}

impl ConnectFailure {
    pub(super) fn cause(&self) -> ConnectCause {
        match self {
            Self::Dial(error) => error.cause(),
            Self::NoX509Provider => ConnectCause::NoX509Provider,
            Self::ClosedAfterTls => ConnectCause::ClosedAfterTls,
            Self::TlsRequired => ConnectCause::TlsRequired,
            Self::NotZooKeeper => ConnectCause::NotZookeeper,
            Self::NotServing | Self::ReadOnly => ConnectCause::NoQuorum,
            Self::SessionRefused | Self::CertificateWithSasl => ConnectCause::SessionFailed,
            Self::Closed => ConnectCause::Closed,
            Self::Kerberos(LoginError::NoKdc(_)) => ConnectCause::NoKdc,
            Self::Kerberos(_) => ConnectCause::LoginRefused,
        }
    }
}

impl Upstream {
    /// Sends the client's `ConnectRequest` and logs in with Kerberos, if configured. Returns the
    /// connection and the `ConnectResponse`.
    ///
    /// The client can give up at any moment, so each step first records the failure that would
    /// explain a timeout.
    pub(super) async fn handshake(
        &self,
        request: &[u8],
    ) -> Result<(Stream, Vec<u8>), ConnectFailure> {
        let on_step = |error: DialError| self.record_failure(&error.into());
        let mut server = self.dialer.connect(&self.server, on_step).await?;
        let Some(login) = &self.kerberos else {
            let response = self.request_session(&mut server, request).await?;
            return Ok((server, response));
        };

        // Get the Kerberos ticket before requesting the session, so that a failure to get it leaves
        // no session behind.
        self.record_failure(&login.timeout_error().into());
        let exchange = login.start(&self.server.host, self.dialer.route()).await?;

        self.record_failure(&DialError::Silent.into());
        let response = self.request_session(&mut server, request).await?;

        // Don't log in if the session id is 0. That is how the server reports an expired session,
        // and it then closes the connection.
        if response.get(SESSION_ID).is_some_and(|id| id != [0; 8]) {
            sasl::log_in(&mut server, &exchange).await?;
        }
        Ok((server, response))
    }

    async fn request_session(
        &self,
        server: &mut Stream,
        request: &[u8],
    ) -> Result<Vec<u8>, ConnectFailure> {
        // Later probes use this IP address, because the host name could resolve to another server
        // next time.
        let peer = server.plain_peer(self.dialer.route());
        let endpoint = self
            .endpoint()
            .at(peer.unwrap_or_else(|| self.server.clone()));

        let response = async {
            write_frame(server, request).await?;
            read_frame(server, MAX_RESPONSE_BYTES).await
        };
        let failure = match response.await {
            Ok(response) if is_read_only_refusal(&response) => {
                return Err(ConnectFailure::ReadOnly);
            }
            Ok(response) if response.starts_with(&PROTOCOL_VERSION) => return Ok(response),
            Ok(_) => ConnectFailure::NotZooKeeper,
            Err(error) if self.server.tls => match DialError::from(error) {
                refusal @ DialError::TlsRefused(_) => return Err(refusal.into()),
                _ => ConnectFailure::ClosedAfterTls,
            },
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                ConnectFailure::NotZooKeeper
            }
            Err(_) => ConnectFailure::Closed,
        };

        self.record_failure(&failure);
        Err(diagnose(&endpoint).await.unwrap_or(failure))
    }
}

/// Returns whether a response is a refusal by a read-only server. If such a server has no local
/// sessions, it sends a reply header with the error `NOTREADONLY` instead of a `ConnectResponse`,
/// and keeps the connection open (observed with 3.9.6).
fn is_read_only_refusal(response: &[u8]) -> bool {
    const NOT_READ_ONLY: [u8; 4] = (-119_i32).to_be_bytes();
    response.get(HEADER_BYTES..) == Some(&NOT_READ_ONLY[..])
}

/// Probes a server to find out why it has refused a session. ZooKeeper just closes the connection,
/// whatever the reason is.
async fn diagnose(endpoint: &Endpoint) -> Option<ConnectFailure> {
    let status = probe(endpoint).await;
    if let Some(failure) = status.as_deref().and_then(explain_status) {
        return Some(failure);
    }

    if !endpoint.server.tls {
        let speaks_tls = timeout(PROBE_TIMEOUT, endpoint.dialer.speaks_tls(&endpoint.server)).await;
        return speaks_tls.ok()?.then_some(ConnectFailure::TlsRequired);
    }

    // If the TLS port closes the connection without an answer but answers in plain text, the server
    // lacks the X.509 authentication provider. ZooKeeper loads that provider by itself only with
    // `secureClientPort` (3.9.6, `QuorumPeerConfig.configureSSLAuth`). Without the provider, it
    // closes the connection without a TLS alert.
    status.filter(String::is_empty)?;
    let plain = endpoint.at(Server {
        tls: false,
        ..endpoint.server.clone()
    });
    explain_status(&probe(&plain).await?).map(|_| ConnectFailure::NoX509Provider)
}

async fn probe(endpoint: &Endpoint) -> Option<String> {
    let answer = timeout(PROBE_TIMEOUT, read_answer(endpoint, "srvr")).await;
    answer.ok()?.ok()
}

/// Derives the reason for a refused session from the server's answer to `srvr`. Returns `None` if
/// the text is not such an answer.
fn explain_status(status: &str) -> Option<ConnectFailure> {
    match SrvrAnswer::parse(status).mode() {
        Some("read-only") => Some(ConnectFailure::ReadOnly),
        Some(_) => Some(ConnectFailure::SessionRefused),
        None if status.contains("not currently serving requests") => {
            Some(ConnectFailure::NotServing)
        }
        None if status.contains("not in the whitelist") => Some(ConnectFailure::SessionRefused),
        None => None,
    }
}
