//! Keeps each recording with its tree while the address of a cluster changes.

use std::io::{self, Write as _};
use std::path::Path;

use zooscope_host::storage::private_file;
use zooscope_protocol::Timestamp;

use crate::zookeeper::ConnectString;

/// Has the connect string of a recording whose cluster was changed or removed.
const LABEL: &str = "address";

/// Renames the recording of a stopped cluster to `NAME~TIME`, so that another tree under its name starts without a past.
///
/// # Errors
/// If the folder exists and cannot be renamed.
pub fn set_recording_aside(data_dir: &Path, name: &str, now: Timestamp) -> io::Result<()> {
    let history = data_dir.join("history");
    match std::fs::rename(
        history.join(name),
        history.join(format!("{name}~{}", now.0)),
    ) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

/// Notes the tree of a cluster that has stopped, for [`select_recording`].
///
/// # Errors
/// If the note cannot be written.
pub fn label_recording(data_dir: &Path, name: &str, connect: &ConnectString) -> io::Result<()> {
    let path = data_dir.join("history").join(name).join(LABEL);
    write!(
        private_file().write(true).truncate(true).open(path)?,
        "{connect}"
    )
}

/// Sets the recording of another tree aside, and brings back the newest of this one. A recording without a label goes on.
///
/// # Errors
/// If a folder cannot be renamed.
pub fn select_recording(
    data_dir: &Path,
    name: &str,
    connect: &ConnectString,
    now: Timestamp,
) -> io::Result<()> {
    let history = data_dir.join("history");
    let current = history.join(name);
    let is_same_tree = |folder: &Path| {
        let label = std::fs::read_to_string(folder.join(LABEL)).ok()?;
        Some(ConnectString::parse(&label).ok()?.names_same_tree(connect))
    };

    if is_same_tree(&current) == Some(false) {
        set_recording_aside(data_dir, name, now)?;
    }

    let prefix = format!("{name}~");
    let folders = std::fs::read_dir(&history).into_iter().flatten().flatten();
    let aside = folders.filter(|folder| folder.file_name().to_string_lossy().starts_with(&prefix));
    let newest = aside
        .map(|folder| folder.path())
        .filter(|folder| is_same_tree(folder) == Some(true))
        .max();
    if let Some(folder) = newest.filter(|_| !current.exists()) {
        std::fs::rename(folder, &current)?;
    }

    match is_same_tree(&current) {
        Some(_) => std::fs::remove_file(current.join(LABEL)),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recording_returns_after_a_mistyped_address() {
        let data = tempfile::tempdir().unwrap();
        let folder = data.path().join("history/shop");
        let run = |address, now| {
            let connect = ConnectString::parse(address).unwrap();
            select_recording(data.path(), "shop", &connect, Timestamp(now)).unwrap();

            let inherited = std::fs::read_to_string(folder.join("past")).ok();
            std::fs::create_dir_all(&folder).unwrap();
            std::fs::write(folder.join("past"), address).unwrap();
            label_recording(data.path(), "shop", &connect).unwrap();
            inherited
        };

        assert_eq!(run("zk1:2181", 1), None);
        assert_eq!(run("zk1:2118", 2), None);
        assert_eq!(run("zk1:2181,zk2:2181", 3).as_deref(), Some("zk1:2181"));
        assert_eq!(run("zk1:2181/app", 4), None);
    }
}
