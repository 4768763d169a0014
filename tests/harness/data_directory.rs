//! Data directories that real ZooKeeper servers have written.

use std::path::{Path, PathBuf};
use std::process::Command;

/// An unpacked archive of `server/crates/replay/tests/fixtures`. It is removed on drop.
#[derive(Debug)]
pub struct DataDirectory {
    folder: tempfile::TempDir,
    name: String,
}

/// Unpacks a fixture, such as `incident-3.8`.
pub fn data_directory(name: &str) -> DataDirectory {
    let folder = tempfile::tempdir().expect("a directory");
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!(
        "../server/crates/replay/tests/fixtures/{name}.tar.gz"
    ));

    let mut tar = Command::new("tar");
    tar.args(["--no-same-owner", "-xzf"]).arg(archive);
    crate::run(tar.arg("-C").arg(folder.path()));

    DataDirectory {
        folder,
        name: name.to_owned(),
    }
}

impl DataDirectory {
    /// The folder with `truth.json` and one folder for each server.
    pub fn path(&self) -> PathBuf {
        self.folder.path().join(&self.name)
    }

    /// What the live server and its clients reported.
    pub fn truth(&self) -> serde_json::Value {
        let text = std::fs::read_to_string(self.path().join("truth.json")).expect("truth.json");
        serde_json::from_str(&text).expect("JSON")
    }
}
