//! Finds the snapshots and logs below the paths that a user names.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use zooscope_protocol::Zxid;

use crate::data_file::{DataFile, LogFile, SnapshotFile};
use crate::snapshot;

pub(crate) const VERSION_FOLDER: &str = "version-2";
/// Deep enough for `MEMBER/data/version-2`.
const MAX_DEPTH: usize = 3;
const MAX_CONFIG_BYTES: u64 = 1024 * 1024;

/// The files of one server, or of several members of one ensemble, as they were listed at one time. Cheap to clone.
#[derive(Debug, Clone)]
pub struct DirectoryListing {
    folders: Arc<[PathBuf]>,
    snapshots: Arc<[SnapshotFile]>,
    logs: Arc<[LogFile]>,
    layout: Arc<Layout>,
}

/// The folders that the search has visited, also those without files.
#[derive(Debug, Default)]
pub(crate) struct Layout {
    /// Without the folders of files that were named one by one.
    pub(crate) listed: BTreeSet<PathBuf>,
    /// From `zoo.cfg`: the folder for logs, by the folder for snapshots.
    pub(crate) configured: BTreeMap<PathBuf, PathBuf>,
}

/// Why a path gives no files.
#[derive(Debug, thiserror::Error)]
pub enum FindError {
    #[error("{} is not a ZooKeeper data directory: it has no version-2 folder with snapshot.* or log.* files", .0.display())]
    NoDataDirectory(PathBuf),
    #[error("cannot read {}: {error}", path.display())]
    Unreadable { path: PathBuf, error: io::Error },
}

impl DirectoryListing {
    /// Each path is a `dataDir` or `dataLogDir`, its `version-2`, a folder up to two levels above them, a `zoo.cfg`, or a single file.
    /// A `zoo.cfg` or `conf/zoo.cfg` in a folder is followed only if the folder has no logs: that of a copy names the original.
    ///
    /// # Errors
    /// If a path has neither snapshots nor logs, or cannot be listed.
    pub fn find(paths: &[PathBuf]) -> Result<Self, FindError> {
        let mut folders: BTreeMap<PathBuf, Listing> = BTreeMap::new();
        let mut seen = HashSet::new();
        let mut layout = Layout::default();

        for path in paths {
            let Listing {
                snapshots,
                logs,
                layout: visited,
            } = Listing::of(path)?;
            layout.listed.extend(visited.listed);
            layout.configured.extend(visited.configured);

            let mut is_new = |file: &DataFile| {
                seen.insert(fs::canonicalize(&file.path).unwrap_or_else(|_| file.path.clone()))
            };

            for file in snapshots.into_iter().filter(&mut is_new) {
                folders
                    .entry(folder_of(&file.path))
                    .or_default()
                    .snapshots
                    .push(file);
            }
            for file in logs.into_iter().filter(&mut is_new) {
                folders
                    .entry(folder_of(&file.path))
                    .or_default()
                    .logs
                    .push(file);
            }
        }

        let mut snapshots = Vec::new();
        let mut logs = Vec::new();
        for (index, (folder, listing)) in folders.iter().enumerate() {
            let member = if listing.logs.is_empty() {
                log_folder(folder, &folders).unwrap_or(index)
            } else {
                index
            };
            let assign = |file: &DataFile| DataFile {
                member,
                ..file.clone()
            };
            snapshots.extend(listing.snapshots.iter().map(assign));
            logs.extend(listing.logs.iter().map(assign));
        }

        snapshots.sort_by_key(|file| (file.zxid, file.member));
        logs.sort_by_key(|file| (file.member, file.zxid));
        Ok(Self {
            folders: folders.into_keys().collect(),
            snapshots: snapshots.into(),
            logs: logs.into(),
            layout: layout.into(),
        })
    }

    /// Those that hold the files.
    pub fn folders(&self) -> &[PathBuf] {
        &self.folders
    }

    /// Of all members, ordered by zxid. A zxid can occur twice.
    pub fn snapshots(&self) -> &[SnapshotFile] {
        &self.snapshots
    }

    /// Ordered by member, then by zxid.
    pub fn logs(&self) -> &[LogFile] {
        &self.logs
    }

    /// Those that can have transactions after one zxid, up to another.
    pub fn logs_between(&self, after: Zxid, until: Zxid) -> impl Iterator<Item = &LogFile> {
        self.logs
            .chunk_by(|a, b| a.member == b.member)
            .flat_map(move |logs| {
                let earlier = logs.partition_point(|log| log.zxid.0 - 1 <= after.0);
                logs[earlier.saturating_sub(1)..]
                    .iter()
                    .take_while(move |log| log.zxid <= until)
            })
    }

    pub(crate) fn only_log(&self, log: &LogFile) -> Self {
        Self {
            logs: [log.clone()].into(),
            ..self.clone()
        }
    }

    pub(crate) fn layout(&self) -> &Layout {
        &self.layout
    }

    /// The size of all logs, including their padding.
    pub fn log_bytes(&self) -> u64 {
        self.logs.iter().map(|log| log.bytes).sum()
    }
}

#[derive(Default)]
struct Listing {
    snapshots: Vec<SnapshotFile>,
    logs: Vec<LogFile>,
    layout: Layout,
}

impl Listing {
    fn of(path: &Path) -> Result<Self, FindError> {
        let mut listing = Self::default();
        let metadata = fs::metadata(path).map_err(unreadable(path))?;

        if metadata.is_dir() {
            listing.add_folder(path, 0)?;
            let configs = ["zoo.cfg", "conf/zoo.cfg"].map(|name| path.join(name));
            if let Some(config) = configs
                .iter()
                .find(|config| listing.logs.is_empty() && config.is_file())
            {
                listing.add_configured(config, path)?;
            }
        } else if path.extension().is_some_and(|extension| extension == "cfg") {
            listing.add_configured(path, &folder_of(path))?;
        } else {
            listing.add_file(path);
            if listing.is_empty()
                && metadata.is_file()
                && snapshot::has_magic(&read_start(path, 8)?)
            {
                listing.snapshots.push(DataFile {
                    path: path.to_owned(),
                    zxid: Zxid(0),
                    member: 0,
                    bytes: metadata.len(),
                });
            }
        }

        if listing.is_empty() {
            return Err(FindError::NoDataDirectory(path.to_owned()));
        }
        Ok(listing)
    }

    fn is_empty(&self) -> bool {
        self.snapshots.is_empty() && self.logs.is_empty()
    }

    fn add_folder(&mut self, folder: &Path, depth: usize) -> Result<(), FindError> {
        let holds_files = depth == 0 || folder.ends_with(VERSION_FOLDER);
        let entries = match fs::read_dir(folder) {
            Ok(entries) => entries,
            // The top of a volume has a `lost+found` that only root can list.
            Err(_) if !holds_files => return Ok(()),
            Err(error) => return Err(unreadable(folder)(error)),
        };

        if holds_files {
            self.layout.listed.insert(folder.to_owned());
        }

        for entry in entries {
            let path = entry.map_err(unreadable(folder))?.path();
            if depth < MAX_DEPTH && path.is_dir() {
                self.add_folder(&path, depth + 1)?;
            } else if holds_files {
                self.add_file(&path);
            }
        }
        Ok(())
    }

    /// Ignores other names, and files that autopurge has just removed.
    fn add_file(&mut self, path: &Path) {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let (files, number) = match name.split('.').collect::<Vec<_>>()[..] {
            ["log", number] => (&mut self.logs, number),
            ["snapshot", number] | ["snapshot", number, "gz" | "snappy"] => {
                (&mut self.snapshots, number)
            }
            _ => return,
        };

        let bytes = match fs::metadata(path) {
            Ok(metadata) if metadata.is_file() => metadata.len(),
            // Reading it will report the error, for example of a broken link.
            Err(error) if error.kind() != io::ErrorKind::NotFound || path.is_symlink() => 0,
            _ => return,
        };

        if let Ok(zxid @ 0..) = i64::from_str_radix(number, 16) {
            files.push(DataFile {
                path: path.to_owned(),
                zxid: Zxid(zxid),
                member: 0,
                bytes,
            });
        }
    }

    /// Relative settings are resolved from `base`.
    fn add_configured(&mut self, config: &Path, base: &Path) -> Result<(), FindError> {
        let bytes = read_start(config, MAX_CONFIG_BYTES)?;
        let text = String::from_utf8_lossy(&bytes);
        let folder = |key: &str| {
            let mut settings = text.lines().filter_map(|line| line.split_once('='));
            let (_, value) = settings.rfind(|(name, _)| name.trim() == key)?;
            Some(base.join(value.trim()).join(VERSION_FOLDER))
        };

        let data = if self.snapshots.is_empty() {
            folder("dataDir")
        } else {
            None
        };
        self.layout
            .configured
            .extend(data.clone().zip(folder("dataLogDir")));

        for folder in [data, folder("dataLogDir")]
            .into_iter()
            .flatten()
            .filter(|folder| folder.is_dir())
        {
            self.add_folder(&folder, MAX_DEPTH)?;
        }
        Ok(())
    }
}

/// The index of the `dataLogDir` that belongs to a folder with only snapshots: the nearest one with only logs.
fn log_folder(snapshots: &Path, folders: &BTreeMap<PathBuf, Listing>) -> Option<usize> {
    let shared_depth = |other: &Path| {
        other
            .components()
            .zip(snapshots.components())
            .take_while(|(a, b)| a == b)
            .count()
    };
    let candidates = folders
        .iter()
        .enumerate()
        .filter(|(_, (_, listing))| listing.snapshots.is_empty());

    candidates
        .max_by_key(|(_, (folder, _))| shared_depth(folder))
        .map(|(index, _)| index)
}

pub(crate) fn folder_of(file: &Path) -> PathBuf {
    file.parent()
        .filter(|folder| !folder.as_os_str().is_empty())
        .unwrap_or(Path::new("."))
        .to_owned()
}

fn read_start(path: &Path, limit: u64) -> Result<Vec<u8>, FindError> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(limit).read_to_end(&mut bytes))
        .map_err(unreadable(path))?;
    Ok(bytes)
}

fn unreadable(path: &Path) -> impl FnOnce(io::Error) -> FindError {
    move |error| FindError::Unreadable {
        path: path.to_owned(),
        error,
    }
}
