//! The three builds of the frontend. The slower the build, the smaller the download.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// The build for the demo, which is neither optimised nor compressed.
    Quick,
    /// The build for the tests and for work on the frontend.
    Normal,
    /// The build for the released packages.
    Release,
}

impl Mode {
    /// Returns the name of this build's Cargo profile in the workspace's `Cargo.toml`.
    pub(crate) fn profile(self) -> &'static str {
        match self {
            Self::Quick => "quick",
            Self::Normal => "browser",
            Self::Release => "small",
        }
    }
}
