//! Finds the programs and libraries that tests need. A missing one fails the test.

use std::fmt::Display;
use std::path::{Path, PathBuf};

/// The ZooKeeper version of tests that name none. It must be one of the versions in
/// `jars/zookeeper.xml`.
pub const DEFAULT_VERSION: &str = "3.9.6";

pub(crate) const INSTALL_HINT: &str =
    "the `make` target of this tier installs it, see tests/README.md";

#[derive(Debug, Clone, thiserror::Error)]
#[error("{what} is missing: {hint}")]
pub struct MissingRequirement {
    what: String,
    hint: &'static str,
}

impl MissingRequirement {
    pub fn new(what: impl Into<String>, hint: &'static str) -> Self {
        Self {
            what: what.into(),
            hint,
        }
    }
}

/// Returns the value of `result`, or fails the test with the message of its error.
#[track_caller]
pub fn require<T>(result: Result<T, impl Display>) -> T {
    match result {
        Ok(value) => value,
        Err(reason) => panic!("{reason}"),
    }
}

/// Fails the test if `path` does not exist. Use it for files and folders that `.ci/install`
/// installs.
#[track_caller]
pub fn require_file(path: &Path) {
    assert!(
        path.exists(),
        "{} is missing: {INSTALL_HINT}",
        path.display()
    );
}

/// The text of a page of `server/docs`. It is read at run time, so that an edit of the page
/// compiles nothing.
#[track_caller]
pub fn read_document(name: &str) -> String {
    std::fs::read_to_string(package_file("../server/docs").join(name)).expect(name)
}

/// Finds a program in `PATH`, unless an environment variable names it.
pub fn find_program(
    variable: &str,
    names: &[&str],
    hint: &'static str,
) -> Result<PathBuf, MissingRequirement> {
    if let Some(path) = path_variable(variable) {
        return Ok(path);
    }

    let path = std::env::var_os("PATH").unwrap_or_default();
    names
        .iter()
        .flat_map(|name| std::env::split_paths(&path).map(move |directory| directory.join(name)))
        .find(|candidate| candidate.is_file())
        .ok_or_else(|| MissingRequirement::new(names.join(" or "), hint))
}

/// Finds a program that `.ci/install` installs, below `target/peers` or on the system.
#[track_caller]
pub fn require_program(name: &str) -> PathBuf {
    let unpacked = ["bin", "debian/usr/bin", "debian/usr/sbin"].map(installed);
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders = unpacked
        .into_iter()
        .chain(std::env::split_paths(&path))
        .chain(["/usr/sbin".into()]);

    let found = folders
        .map(|folder| folder.join(name))
        .find(|program| program.is_file());
    require(found.ok_or_else(|| MissingRequirement::new(name, INSTALL_HINT)))
}

/// A path in `target/peers`, where `.ci/install` puts downloads. Debian packages are unpacked in
/// its folder `debian`.
pub fn installed(name: &str) -> PathBuf {
    package_file("../target/peers").join(name)
}

/// The folder with kazoo: `ZOOSCOPE_PEERS_PYTHONPATH`, or the one that `.ci/install` fills.
pub fn python_packages() -> PathBuf {
    path_variable("ZOOSCOPE_PEERS_PYTHONPATH").unwrap_or_else(|| installed("python"))
}

/// The server of tests that name no version: `ZOOKEEPER_HOME`, or [`DEFAULT_VERSION`].
pub fn zookeeper_home() -> PathBuf {
    path_variable("ZOOKEEPER_HOME").unwrap_or_else(|| installed("zookeeper").join(DEFAULT_VERSION))
}

fn path_variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name)
        .filter(|path| !path.is_empty())
        .map(PathBuf::from)
}

pub fn package_file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

pub fn is_root() -> bool {
    use std::os::unix::fs::MetadataExt as _;
    std::fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0)
}

/// `ZOOSCOPE_BIN`, or the console built in the test's own target folder.
pub fn binary() -> PathBuf {
    if let Some(path) = std::env::var_os("ZOOSCOPE_BIN").filter(|path| !path.is_empty()) {
        return PathBuf::from(path);
    }

    let test = std::env::current_exe().expect("the path of the test");
    let mut candidates = test.ancestors().map(|folder| folder.join("zooscope"));
    candidates.find(|it| it.is_file()).unwrap_or_else(|| {
        panic!("the console is not built: `cargo build --bin zooscope` first, or run `make test`")
    })
}
