//! The recorded data directories of `tests/fixtures`.

use std::process::Command;

use tempfile::TempDir;

/// Unpacks the fixture `name` into a new temporary folder.
pub(crate) fn unpack(name: &str) -> TempDir {
    let folder = TempDir::new().unwrap();
    let archive = format!(
        "{}/tests/fixtures/{name}.tar.gz",
        env!("CARGO_MANIFEST_DIR")
    );

    let status = Command::new("tar")
        .args(["-xzf", &archive, "-C"])
        .arg(folder.path())
        .status();
    assert!(status.unwrap().success(), "cannot unpack {archive}");
    folder
}
