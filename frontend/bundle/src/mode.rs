//! The three builds of the frontend. The slower the build, the smaller the download.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// For the demo: neither optimised nor compressed.
    Quick,
    /// For the tests, and for work on the frontend.
    Normal,
    /// For the packages.
    Release,
}

impl Mode {
    /// Its name in the workspace's `Cargo.toml`.
    pub(crate) fn profile(self) -> &'static str {
        match self {
            Self::Quick => "quick",
            Self::Normal => "browser",
            Self::Release => "small",
        }
    }
}
