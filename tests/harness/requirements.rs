//! Finds the programs and libraries that tests need.

use std::fmt::Display;
use std::path::{Path, PathBuf};

#[derive(Debug, Clone, thiserror::Error)]
#[error("{what} is missing: {hint}")]
pub struct MissingRequirement {
    what: String,
    hint: &'static str,
}

impl MissingRequirement {
    pub fn new(what: impl Into<String>, hint: &'static str) -> Self {
        Self { what: what.into(), hint }
    }
}

/// The value, or `None` and a report that the test was skipped. Panics instead if `CI=true`.
pub fn or_skip<T>(result: Result<T, impl Display>) -> Option<T> {
    let reason = match result {
        Ok(value) => return Some(value),
        Err(reason) => reason,
    };
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a test");
    assert!(std::env::var("CI").as_deref() != Ok("true"), "{test} cannot run: {reason}");
    crate::print_line(&format!("SKIPPED {test}: {reason}"));
    None
}

/// Finds a program in `PATH`, unless an environment variable names it.
pub fn find_program(
    variable: &str,
    names: &[&str],
    hint: &'static str,
) -> Result<PathBuf, MissingRequirement> {
    if let Some(path) = std::env::var_os(variable).filter(|path| !path.is_empty()) {
        return Ok(PathBuf::from(path));
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    names
        .iter()
        .flat_map(|name| std::env::split_paths(&path).map(move |directory| directory.join(name)))
        .find(|candidate| candidate.is_file())
        .ok_or_else(|| MissingRequirement::new(names.join(" or "), hint))
}

/// Finds a program that `.ci/install` installs, or reports a skipped test.
pub fn require_program(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders =
        std::env::split_paths(&path).chain(["/usr/sbin".into(), package_file("../target/peers/bin")]);
    let found = folders.map(|folder| folder.join(name)).find(|program| program.is_file());
    or_skip(found.ok_or_else(|| MissingRequirement::new(name, "run `.ci/install test`")))
}

pub fn package_file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

pub fn is_root() -> bool {
    use std::os::unix::fs::MetadataExt as _;
    std::fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0)
}
