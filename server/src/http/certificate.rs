//! The console's own TLS certificate, which follows its files when certbot or cert-manager renews
//! them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use zooscope_host::error_chain;
use zooscope_host::tasks::run_blocking;

use crate::config::{self, Certificate};

/// The minimum time between two looks at the files.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Serves the newest certificate that was read together with its key. Clones share their state.
#[derive(Debug, Clone)]
pub struct ServedCertificate {
    files: Arc<Certificate>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug)]
struct State {
    config: Arc<ServerConfig>,
    /// The content of the certificate's file when `config` was made.
    content: Option<Vec<u8>>,
    checked_at: Instant,
    /// The last failure, which is logged only once.
    error: Option<String>,
}

impl ServedCertificate {
    /// # Errors
    /// If a file cannot be read, or the key does not belong to the certificate.
    pub fn open(files: &Certificate) -> Result<Self, config::Error> {
        let state = State {
            content: std::fs::read(&files.certificate).ok(),
            config: files.read()?,
            checked_at: Instant::now(),
            error: None,
        };

        Ok(Self {
            files: Arc::new(files.clone()),
            state: Arc::new(Mutex::new(state)),
        })
    }

    /// Returns the acceptor for a new connection.
    pub(super) async fn acceptor(&self) -> TlsAcceptor {
        if self.start_check() {
            let this = self.clone();
            run_blocking(move || this.follow_files()).await;
        }
        self.state.lock().config.clone().into()
    }

    /// Returns whether a check is due. If it is, the caller must make it.
    fn start_check(&self) -> bool {
        let mut state = self.state.lock();
        let is_due = state.checked_at.elapsed() >= CHECK_INTERVAL;
        if is_due {
            state.checked_at = Instant::now();
        }
        is_due
    }

    /// Loads the certificate if its file has changed. The two files are replaced one after the
    /// other, so a failure keeps the old certificate until a later check succeeds. This call
    /// blocks.
    fn follow_files(&self) {
        let content = std::fs::read(&self.files.certificate).ok();
        if content == self.state.lock().content {
            return;
        }

        match self.files.read() {
            Ok(config) => {
                tracing::info!("serving the renewed TLS certificate");
                let mut state = self.state.lock();
                state.config = config;
                state.content = content;
                state.error = None;
            }
            Err(error) => {
                let error = error_chain(&error);
                let previous = self.state.lock().error.replace(error.clone());
                if previous.as_ref() != Some(&error) {
                    tracing::warn!(
                        error,
                        "cannot load the renewed TLS certificate; serving the old one"
                    );
                }
            }
        }
    }
}
