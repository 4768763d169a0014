//! A TLS proxy in front of a plaintext server.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use parking_lot::Mutex;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair,
    date_time_ymd,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_util::sync::{CancellationToken, DropGuard};

#[derive(Debug)]
pub struct CertificateAuthority {
    issuer: CertifiedIssuer<'static, KeyPair>,
    folder: tempfile::TempDir,
}

#[derive(Debug, Clone, Copy)]
pub struct ServerCertificate<'a> {
    /// The host name or address that the certificate is for.
    pub name: &'a str,
    pub expired: bool,
}

/// The paths of a certificate's PEM files.
#[derive(Debug, Clone)]
pub struct CertificateFiles {
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// A file with both the certificate and its key.
    pub combined: PathBuf,
}

/// A running TLS proxy. It stops on drop.
#[derive(Debug)]
pub struct TlsServer {
    address: SocketAddr,
    received: Arc<Mutex<Vec<u8>>>,
    _stop: DropGuard,
}

impl CertificateAuthority {
    pub fn generate() -> Self {
        let mut params = CertificateParams::new(Vec::new()).expect("parameters");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key"))
            .expect("a certificate");
        let folder = tempfile::tempdir().expect("a folder");
        std::fs::write(folder.path().join("ca.pem"), issuer.pem()).expect("the file is saved");
        Self { issuer, folder }
    }

    /// The certificate of the authority.
    pub fn file(&self) -> PathBuf {
        self.folder.path().join("ca.pem")
    }

    /// Issues a certificate for a user or a host.
    pub fn issue_certificate(&self, name: &str) -> CertificateFiles {
        let mut params = CertificateParams::new(vec![name.to_owned()]).expect("a name");
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);

        let key = KeyPair::generate().expect("a key");
        let certificate = params
            .signed_by(&key, &self.issuer)
            .expect("a certificate")
            .pem();
        let write = |kind: &str, text: &str| {
            crate::write_private_file(self.folder.path(), &format!("{name}-{kind}.pem"), text)
        };

        CertificateFiles {
            combined: write("both", &format!("{}{certificate}", key.serialize_pem())),
            certificate: write("certificate", &certificate),
            key: write("key", &key.serialize_pem()),
        }
    }

    /// The lines of `zoo.cfg` for a ZooKeeper on this host that requires a client certificate. They
    /// name no port.
    pub fn server_settings(&self, host: &str) -> Vec<String> {
        let keys = self.issue_certificate(host).combined;
        let mut lines = vec![
            "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory".to_owned(),
            // The certificates of clients name users, not hosts.
            "ssl.hostnameVerification=false".to_owned(),
            "ssl.clientAuth=need".to_owned(),
        ];

        // The AdminServer uses the quorum's key store and trust store, so set those too.
        for prefix in ["ssl", "ssl.quorum"] {
            lines.push(format!("{prefix}.keyStore.location={}", keys.display()));
            lines.push(format!(
                "{prefix}.trustStore.location={}",
                self.file().display()
            ));
        }
        lines
    }

    /// Returns the table `[cluster.NAME]` with this authority and a client certificate.
    pub fn console_table(&self, name: &str) -> String {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        // Write new files each time, because a running console reads its own files again.
        let user = format!("console-{}", COUNT.fetch_add(1, Ordering::Relaxed));
        let files = self.issue_certificate(&user);

        format!(
            "[cluster.{name}]\nca = '{}'\ncertificate = '{}'\nkey = '{}'\n",
            self.file().display(),
            files.certificate.display(),
            files.key.display()
        )
    }

    fn server_config(&self, certificate: ServerCertificate<'_>) -> ServerConfig {
        let mut params = CertificateParams::new(vec![certificate.name.to_owned()]).expect("a name");
        if certificate.expired {
            params.not_before = date_time_ymd(2001, 1, 1);
            params.not_after = date_time_ymd(2002, 1, 1);
        }

        let key = KeyPair::generate().expect("a key");
        let signed = params.signed_by(&key, &self.issuer).expect("a certificate");
        crate::install_tls_provider();
        ServerConfig::builder_with_provider(crate::tls_provider().into())
            .with_safe_default_protocol_versions()
            .expect("ring has the default versions")
            .with_no_client_auth()
            .with_single_cert(
                vec![CertificateDer::from(signed.der().to_vec())],
                PrivateKeyDer::try_from(key.serialize_der()).expect("a key"),
            )
            .expect("the key matches the certificate")
    }
}

impl TlsServer {
    /// Accepts TLS on 127.0.0.1, and forwards to `HOST:PORT` without it.
    pub async fn start(
        authority: &CertificateAuthority,
        certificate: ServerCertificate<'_>,
        target: &str,
    ) -> Self {
        let listener = TcpListener::bind(("127.0.0.1", 0))
            .await
            .expect("a free port");
        let address = listener.local_addr().expect("an address");
        let acceptor = TlsAcceptor::from(Arc::new(authority.server_config(certificate)));
        let received = Arc::new(Mutex::new(Vec::new()));
        let stop = CancellationToken::new();
        let log = received.clone();
        let cancel = stop.clone();
        let target = target.to_owned();
        tokio::spawn(async move {
            while let Some(Ok((stream, _))) = cancel.run_until_cancelled(listener.accept()).await {
                let acceptor = acceptor.clone();
                let log = log.clone();
                let target = target.clone();
                let cancel = cancel.clone();
                let forward = async move {
                    let Ok(stream) = acceptor.accept(stream).await else {
                        return;
                    };
                    let Ok(server) = TcpStream::connect(&target).await else {
                        return;
                    };

                    let (mut from_client, mut to_client) = tokio::io::split(stream);
                    let (mut from_server, mut to_server) = server.into_split();
                    let forward_requests = async {
                        let mut buffer = vec![0; 64 * 1024];
                        while let Ok(length @ 1..) = from_client.read(&mut buffer).await {
                            log.lock().extend(&buffer[..length]);
                            if to_server.write_all(&buffer[..length]).await.is_err() {
                                break;
                            }
                        }
                    };

                    tokio::select! {
                        () = forward_requests => {}
                        _ = tokio::io::copy(&mut from_server, &mut to_client) => {}
                    }
                };
                tokio::spawn(async move { cancel.run_until_cancelled(forward).await });
            }
        });

        Self {
            address,
            received,
            _stop: stop.drop_guard(),
        }
    }

    pub fn port(&self) -> u16 {
        self.address.port()
    }

    /// The decrypted bytes from all clients.
    pub fn received_bytes(&self) -> Vec<u8> {
        self.received.lock().clone()
    }
}
