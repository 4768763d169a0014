//! The version, the commit and the frontend of this build. The binary passes in the commit and the
//! frontend when it starts, so that this library is not recompiled when they change.

use std::sync::OnceLock;

use rust_embed::EmbeddedFile;

pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The information that the binary has passed in. It is not set in unit tests.
static CURRENT: OnceLock<BuildInfo> = OnceLock::new();

/// The parts of the binary that change without the server's code.
#[derive(Debug, Clone, Copy)]
pub struct BuildInfo {
    /// The first 12 digits of the commit's hash, or `unknown` if the source had no Git repository.
    pub commit: &'static str,
    /// Finds a file by its path below the frontend's folder, such as `index.html`.
    pub frontend_file: fn(&str) -> Option<EmbeddedFile>,
}

pub(crate) fn init(build: BuildInfo) {
    CURRENT.get_or_init(|| build);
}

pub(crate) fn commit() -> &'static str {
    CURRENT.get().map_or("unknown", |build| build.commit)
}

/// Returns a text such as `0.1.0 (commit 5a19efa3c0de)`.
pub(crate) fn version_with_commit() -> &'static str {
    static TEXT: OnceLock<String> = OnceLock::new();
    TEXT.get_or_init(|| format!("{VERSION} (commit {})", commit()))
}

pub(crate) fn frontend_file(path: &str) -> Option<EmbeddedFile> {
    (CURRENT.get()?.frontend_file)(path)
}
