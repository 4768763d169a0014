//! The event log of the demo's clients. The tests compare it with the console's views.

use std::fs::File;
use std::io::Write as _;
#[cfg(unix)]
use std::os::fd::AsFd as _;
#[cfg(windows)]
use std::os::windows::io::AsHandle as _;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The log of the clients' events, with one JSON object per line.
#[derive(Debug, Clone)]
pub struct ClientLog(Arc<File>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientEvent {
    /// Unix time in milliseconds.
    pub at_ms: i64,
    /// The client's name. The client also writes this name into its znodes, if its library allows
    /// that.
    pub client: String,
    /// The kind of event: `waits`, `acquired`, `released`, `gave_up`, `lost` (the client's znode
    /// was deleted before it released the lock), `enqueued`, `took`, `finished` or `failed`.
    pub event: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lock: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<String>,
    /// The znode of the lock or the item, if the library reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The session id: `0x` and 16 digits.
    pub session: String,
}

impl ClientLog {
    /// # Errors
    /// If the file descriptor cannot be duplicated.
    pub fn to_stdout() -> std::io::Result<Self> {
        #[cfg(unix)]
        let stdout = std::io::stdout().as_fd().try_clone_to_owned()?;
        #[cfg(windows)]
        let stdout = std::io::stdout().as_handle().try_clone_to_owned()?;

        Ok(Self(Arc::new(stdout.into())))
    }

    /// Creates a log that writes to a file. An existing file is truncated.
    ///
    /// # Errors
    /// If the file cannot be created.
    pub fn to_file(path: &Path) -> std::io::Result<Self> {
        Ok(Self(Arc::new(File::create(path)?)))
    }

    /// Returns a handle to the log for a child process that writes its own events.
    pub(crate) fn to_stdio(&self) -> std::io::Result<Stdio> {
        Ok(self.0.try_clone()?.into())
    }

    pub(crate) fn record(&self, event: &ClientEvent) {
        if let Ok(line) = serde_json::to_string(event) {
            // The demo continues if the disk is full or the reader is gone. A single write keeps
            // lines of several threads apart.
            (&*self.0).write_all(format!("{line}\n").as_bytes()).ok();
        }
    }
}
