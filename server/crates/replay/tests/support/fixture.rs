//! The recorded data directories of `tests/fixtures`.

use std::process::Command;

use tempfile::TempDir;

/// A temporary folder that holds the folder `name`.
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
