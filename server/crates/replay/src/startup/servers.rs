//! Pairs each `dataDir` with its `dataLogDir`, and lists their files by ZooKeeper's rules.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use zooscope_protocol::Zxid;
use zooscope_protocol::cluster::startup::{StartCause, StartFix, StartHeadline};

use super::obstacle::{Checked, Obstacle, unreadable, verbatim};
use crate::data_file::{DataFile, LogFile, SnapshotFile};
use crate::listing::{DirectoryListing, Layout, VERSION_FOLDER, folder_of};

const LOG_PREFIX: &str = "log.";
const SNAPSHOT_PREFIX: &str = "snapshot.";

pub(super) struct Server {
    pub(super) snapshot_folder: PathBuf,
    pub(super) log_folder: PathBuf,
    /// Whether the user named individual files instead of their folder. No verdict is given then.
    has_single_files: bool,
}

/// The files of both folders, ordered by zxid.
pub(super) struct ServerFiles {
    pub(super) snapshots: Vec<SnapshotFile>,
    pub(super) logs: Vec<LogFile>,
    pub(super) misplaced: Vec<Obstacle>,
}

pub(super) fn find(listing: &DirectoryListing) -> Vec<Server> {
    let layout = listing.layout();
    let mut pairs = BTreeMap::new();

    for file in listing.snapshots().iter().chain(listing.logs()) {
        let folder = folder_of(&file.path);
        let member_folder = |files: &[DataFile]| {
            let first = files.iter().find(|other| other.member == file.member);
            folder_of(&first.unwrap_or(file).path)
        };

        let (snapshots, logs) = configured_pair(layout, &folder)
            .or_else(|| sibling_pair(layout, &folder))
            .unwrap_or_else(|| {
                (
                    member_folder(listing.snapshots()),
                    member_folder(listing.logs()),
                )
            });
        pairs.insert(snapshots, logs);
    }

    let is_partial =
        |folder: &PathBuf| listing.folders().contains(folder) && !layout.listed.contains(folder);
    let server = |(snapshot_folder, log_folder)| Server {
        has_single_files: is_partial(&snapshot_folder) || is_partial(&log_folder),
        snapshot_folder,
        log_folder,
    };
    pairs.into_iter().map(server).collect()
}

fn configured_pair(layout: &Layout, folder: &Path) -> Option<(PathBuf, PathBuf)> {
    let mut pairs = layout.configured.iter();
    let (snapshots, logs) =
        pairs.find(|&(snapshots, logs)| snapshots == folder || logs == folder)?;
    Some((snapshots.clone(), logs.clone()))
}

/// Pairs two sibling directories, such as `data` and `datalog`, as the folders for snapshots and
/// logs. Their roles are taken from their names, because their contents are misleading if files are
/// misplaced.
fn sibling_pair(layout: &Layout, folder: &Path) -> Option<(PathBuf, PathBuf)> {
    let is_sibling = |other: &&PathBuf| {
        other.ends_with(VERSION_FOLDER) && other.ancestors().nth(2) == folder.ancestors().nth(2)
    };
    let is_for_logs = |other: &&PathBuf| {
        let directory = folder_of(other);
        name(&directory).to_lowercase().contains("log") && !directory.join("myid").exists()
    };

    let (logs, snapshots): (Vec<_>, Vec<_>) = layout
        .listed
        .iter()
        .filter(is_sibling)
        .partition(is_for_logs);
    match (&snapshots[..], &logs[..]) {
        (&[snapshots], &[logs]) if snapshots == folder || logs == folder => {
            Some((snapshots.clone(), logs.clone()))
        }
        _ => None,
    }
}

impl Server {
    pub(super) fn list(&self) -> Checked<ServerFiles> {
        if self.has_single_files {
            return Err(StartHeadline::SingleFiles);
        }

        let mut paths = entries(&self.snapshot_folder)?;
        let mut misplaced = Vec::new();
        if self.log_folder != self.snapshot_folder {
            let log_paths = entries(&self.log_folder)?;
            let has =
                |paths: &[PathBuf], prefix| paths.iter().any(|path| name(path).starts_with(prefix));

            if has(&paths, LOG_PREFIX) {
                let cause = StartCause::LogsInDataDir {
                    log_folder: verbatim(&self.log_folder),
                };
                misplaced.push(Obstacle::new(
                    &self.snapshot_folder,
                    cause,
                    StartFix::MoveLogs,
                ));
            }
            if has(&log_paths, SNAPSHOT_PREFIX) {
                let cause = StartCause::SnapshotsInLogDir {
                    snapshot_folder: verbatim(&self.snapshot_folder),
                };
                misplaced.push(Obstacle::new(
                    &self.log_folder,
                    cause,
                    StartFix::MoveSnapshots,
                ));
            }
            paths.extend(log_paths);
        }

        Ok(ServerFiles {
            snapshots: data_files(&paths, SNAPSHOT_PREFIX),
            logs: data_files(&paths, LOG_PREFIX),
            misplaced,
        })
    }
}

fn entries(folder: &Path) -> Checked<Vec<PathBuf>> {
    let paths =
        fs::read_dir(folder).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());

    match paths {
        // A missing `version-2` is fine, because ZooKeeper creates it. If its parent is missing
        // too, the configuration may be from another machine.
        Err(error) if error.kind() == io::ErrorKind::NotFound && folder_of(folder).is_dir() => {
            Ok(Vec::new())
        }
        paths => paths.map_err(|_| unreadable(folder)),
    }
}

/// Returns the files whose names have the prefix and a zxid. Like ZooKeeper, this accepts any
/// suffix, as in `log.1.bak`.
fn data_files(paths: &[PathBuf], prefix: &str) -> Vec<DataFile> {
    let data_file = |path: &PathBuf| {
        let name = name(path);
        let number = name.strip_prefix(prefix)?.split('.').next()?;
        let zxid = i64::from_str_radix(number, 16)
            .ok()
            .filter(|&zxid| zxid >= 0)?;

        Some(DataFile {
            path: path.clone(),
            zxid: Zxid(zxid),
            member: 0,
            bytes: fs::metadata(path).map_or(0, |metadata| metadata.len()),
        })
    };

    // Opening a pipe would block.
    let is_special = |path: &PathBuf| path.exists() && !path.is_file() && !path.is_dir();
    let mut files: Vec<_> = paths
        .iter()
        .filter(|path| !is_special(path))
        .filter_map(data_file)
        .collect();
    files.sort_by(|a, b| (a.zxid, &a.path).cmp(&(b.zxid, &b.path)));
    files
}

fn name(path: &Path) -> String {
    path.file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}
