//! Connects through a SOCKS5 proxy without a login, and tells a broken proxy from a dead server.
//!
//! `ssh -D` (OpenSSH 9.2) reports a dead server only by closing the connection after its greeting.
//! The errors of `tokio-socks` (0.5) don't say at which step they happened, so this module counts
//! the bytes from the proxy.

use std::time::Duration;
use std::{fmt, io};

use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_socks::Error;
use tokio_socks::tcp::Socks5Stream;
use tokio_util::io::InspectReader;
use zooscope_protocol::cluster::connection_test::ConnectCause;

use crate::zookeeper::Server;

const DEFAULT_PORT: u16 = 1080;
/// The time limit for the proxy's greeting, and again for the proxy's connection to the server.
const STEP_TIMEOUT: Duration = Duration::from_secs(3);
/// The length of the proxy's greeting, which has its version and its choice of a login method (RFC
/// 1928, section 3).
const GREETING_BYTES: usize = 2;

/// The address of a SOCKS5 proxy that needs no login.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SocksProxy(Server);

/// Why a connection through the proxy failed. Each message completes a sentence that starts with
/// "the SOCKS proxy HOST:PORT".
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error("cannot be reached ({0}); check that it runs")]
    Unreachable(io::ErrorKind),
    #[error("does not answer; check that it runs")]
    Silent,
    #[error("does not speak SOCKS5; check its port, and that ssh has -D instead of -L")]
    NotSocks,
    #[error("requires a login, which the console does not support")]
    NeedsLogin,
    #[error("does not allow this connection; check its rules")]
    NotAllowed,
    #[error(
        "works, but cannot connect to this host; check that the server runs, and see the proxy's log"
    )]
    HostUnreachable,
    #[error(
        "works, but its connection to this host timed out; check the host, and the proxy's own network"
    )]
    HostSilent,
}

impl Failure {
    fn new(error: &Error, bytes_received: usize) -> Self {
        match error {
            _ if bytes_received < GREETING_BYTES => Self::NotSocks,
            Error::InvalidResponseVersion
            | Error::InvalidReservedByte
            | Error::UnknownAddressType => Self::NotSocks,
            Error::NoAcceptableAuthMethods | Error::AuthorizationRequired => Self::NeedsLogin,
            // This error means a login method only during the greeting. Later it stands for an
            // unknown reply code.
            Error::UnknownAuthMethod if bytes_received == GREETING_BYTES => Self::NeedsLogin,
            Error::ConnectionNotAllowedByRuleset => Self::NotAllowed,
            _ => Self::HostUnreachable,
        }
    }

    pub(super) fn cause(&self) -> ConnectCause {
        match self {
            Self::Unreachable(_) | Self::Silent => ConnectCause::ProxyUnreachable,
            Self::NotSocks | Self::NeedsLogin | Self::NotAllowed => ConnectCause::ProxyRefused,
            Self::HostUnreachable | Self::HostSilent => ConnectCause::UnreachableFromProxy,
        }
    }
}

impl SocksProxy {
    /// Parses `HOST[:PORT]`, which may follow `socks5://` or `socks5h://`. The default port
    /// is 1080.
    ///
    /// # Errors
    /// Advice for the operator. It does not repeat the text, which may have a password.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        if text.contains('@') {
            return Err("remove the user and the password; the console does not log in to a proxy");
        }

        let address = match text.split_once("://") {
            Some(("socks5" | "socks5h", address)) => address,
            Some(_) => return Err("only SOCKS5 proxies are supported; write HOST:PORT"),
            None => text,
        };
        let server = Server::parse(address, DEFAULT_PORT).ok();
        let server = server.filter(|server| !server.tls);
        server
            .map(Self)
            .ok_or("write HOST:PORT, such as 127.0.0.1:1080")
    }

    /// Connects to a server through the proxy. Before each step, `on_step` is called with the
    /// failure to report if the caller times out during that step.
    pub(super) async fn connect(
        &self,
        server: &Server,
        on_step: impl Fn(Failure),
    ) -> Result<TcpStream, Failure> {
        let (counter, mut bytes_received) = watch::channel(0);
        on_step(Failure::Silent);

        let deadline = async {
            let greeting = bytes_received.wait_for(|bytes| *bytes >= GREETING_BYTES);
            if timeout(STEP_TIMEOUT, greeting).await.is_err() {
                return Failure::Silent;
            }

            on_step(Failure::HostSilent);
            sleep(STEP_TIMEOUT).await;
            Failure::HostSilent
        };

        tokio::select! {
            biased;
            stream = self.handshake(server, &counter) => stream,
            failure = deadline => Err(failure),
        }
    }

    async fn handshake(
        &self,
        server: &Server,
        bytes_received: &watch::Sender<usize>,
    ) -> Result<TcpStream, Failure> {
        let stream = TcpStream::connect((self.0.host.as_str(), self.0.port)).await;
        let mut stream = stream.map_err(|error| Failure::Unreachable(error.kind()))?;

        let counted = InspectReader::new(&mut stream, |bytes: &[u8]| {
            bytes_received.send_modify(|count| *count += bytes.len());
        });
        Socks5Stream::connect_with_socket(counted, (server.host.as_str(), server.port))
            .await
            .map_err(|error| Failure::new(&error, *bytes_received.borrow()))?;
        Ok(stream)
    }
}

impl fmt::Display for SocksProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    /// Connects through a fake proxy that sends only the bytes of `answer`. Returns the bytes left
    /// after the handshake or the cause of the failure, and the bytes that the proxy received.
    async fn connect(answer: &'static [u8], host: &str) -> (Result<String, ConnectCause>, Vec<u8>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy = SocksProxy::parse(&listener.local_addr().unwrap().to_string()).unwrap();
        let server = Server::parse(host, 2181).unwrap();

        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.write_all(answer).await.unwrap();
            stream.shutdown().await.unwrap();
            let mut received = Vec::new();
            stream.read_to_end(&mut received).await.ok();
            received
        };
        let use_proxy = async {
            let stream = proxy.connect(&server, |_| {}).await;
            let mut stream = stream.map_err(|failure| failure.cause())?;
            let mut rest = String::new();
            stream.read_to_string(&mut rest).await.unwrap();
            Ok(rest)
        };
        tokio::join!(use_proxy, serve)
    }

    /// Each case has the host, its encoding in the request (address type 3 for a name, 1 for IPv4),
    /// and the proxy's answer: its greeting, its reply of success, and then `imok` from the server.
    /// The proxy must receive the client's greeting, the CONNECT command, the host, and the port
    /// 2181 (`0x0885`).
    #[tokio::test]
    async fn proxy_gets_the_host_unresolved() {
        for (host, encoded, answer) in [
            (
                "zk.invalid",
                &b"\x03\x0azk.invalid"[..],
                &b"\x05\0\x05\0\0\x01\0\0\0\0\0\0imok"[..],
            ),
            (
                "10.0.0.1",
                b"\x01\x0a\0\0\x01",
                b"\x05\0\x05\0\0\x03\x02gw\0\0imok",
            ),
        ] {
            let (rest, received) = connect(answer, host).await;
            assert_eq!(rest.as_deref(), Ok("imok"));
            assert_eq!(
                received,
                [b"\x05\x01\0\x05\x01\0", encoded, b"\x08\x85"].concat()
            );
        }
    }

    /// The first two bytes of an answer are the greeting: version 5 and the login method, where 0
    /// means none. The fourth byte is the reply code: 2 is "not allowed", 5 is "connection
    /// refused", and 9 is undefined.
    #[tokio::test]
    async fn broken_proxy_differs_from_dead_server() {
        for (answer, cause) in [
            (&b""[..], ConnectCause::ProxyRefused),
            (b"HTTP/1.1 400 Bad Request", ConnectCause::ProxyRefused),
            (b"\x05", ConnectCause::ProxyRefused),
            (b"\x05\x01", ConnectCause::ProxyRefused),
            (b"\x05\x02", ConnectCause::ProxyRefused),
            (b"\x05\xff", ConnectCause::ProxyRefused),
            (b"\x05\0\x05\x02\0\x01", ConnectCause::ProxyRefused),
            (b"\x05\0\x05\x05\0\x01", ConnectCause::UnreachableFromProxy),
            (b"\x05\0\x05\x09\0\x01", ConnectCause::UnreachableFromProxy),
            // `ssh -D` closes the connection after the greeting like this if the server is dead.
            (b"\x05\0", ConnectCause::UnreachableFromProxy),
        ] {
            assert_eq!(connect(answer, "zk").await.0, Err(cause), "{answer:?}");
        }
    }

    #[tokio::test]
    async fn frozen_proxy_differs_from_silent_server() {
        let connect = async |answer: &[u8]| {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let proxy = SocksProxy::parse(&listener.local_addr().unwrap().to_string()).unwrap();
            let server = Server::parse("zk", 2181).unwrap();
            let last_step = Mutex::new(None);

            let serve = async {
                let (mut stream, _) = listener.accept().await.unwrap();
                stream.write_all(answer).await.unwrap();
                stream
            };
            let use_proxy = proxy.connect(&server, |step| *last_step.lock() = Some(step.cause()));
            let (result, _open) = tokio::join!(use_proxy, serve);

            let cause = result.unwrap_err().cause();
            assert_eq!(last_step.into_inner(), Some(cause));
            cause
        };

        let (frozen, working) = tokio::join!(connect(b""), connect(b"\x05\0"));
        assert_eq!(frozen, ConnectCause::ProxyUnreachable);
        assert_eq!(working, ConnectCause::UnreachableFromProxy);
    }

    #[test]
    fn address_is_parsed_without_repeating_a_password() {
        let parse = |text| SocksProxy::parse(text).map(|proxy| proxy.to_string());
        assert_eq!(parse("jump").as_deref(), Ok("jump:1080"));
        assert_eq!(parse("socks5h://[::1]:9").as_deref(), Ok("[::1]:9"));

        for text in ["", "jump:0", "http://jump:3128", "socks5://me:secret@jump"] {
            assert!(parse(text).is_err_and(|why| !why.contains("secret")));
        }
    }
}
