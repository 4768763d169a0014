//! Finds the snapshots and logs below the paths that a user names.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use java_properties::{LineContent, PropertiesIter};
use zooscope_host::text;
use zooscope_protocol::Zxid;

use crate::data_file::{DataFile, LogFile, SnapshotFile};
use crate::snapshot;

pub(crate) const VERSION_FOLDER: &str = "version-2";
/// Deep enough for `MEMBER/data/version-2`.
const MAX_DEPTH: usize = 3;
const MAX_CONFIG_BYTES: u64 = 1024 * 1024;

/// The files of one server, or of several members of one ensemble, as they were listed at one time.
/// Cheap to clone.
#[derive(Debug, Clone)]
pub struct DirectoryListing {
    folders: Arc<[PathBuf]>,
    snapshots: Arc<[SnapshotFile]>,
    logs: Arc<[LogFile]>,
    layout: Arc<Layout>,
}

/// The folders that the search has visited, including those without any data files.
#[derive(Debug, Default)]
pub(crate) struct Layout {
    /// The folders whose contents were listed. The folder of a file that the user named
    /// individually is not included.
    pub(crate) listed: BTreeSet<PathBuf>,
    /// Maps a folder of snapshots to its folder of logs. A pair is known from `zoo.cfg`, or because
    /// the user named two folders and one of them is empty.
    pub(crate) configured: BTreeMap<PathBuf, PathBuf>,
}

/// The reason why no snapshots or logs were found at a path.
#[derive(Debug, thiserror::Error)]
pub enum FindError {
    #[error("{} is not a ZooKeeper data directory: it has no version-2 folder with snapshot.* or log.* files", .0.display())]
    NoDataDirectory(PathBuf),
    #[error("{} sets no dataDir; name the folder with ZooKeeper's snapshots and logs instead", .0.display())]
    NoDataDirSetting(PathBuf),
    #[error(
        "{} sets dataDir={setting}, but there are no snapshots or logs in {} on this machine; name the folder with these files instead",
        config.display(),
        folder.display()
    )]
    EmptyDataDirSetting {
        config: PathBuf,
        setting: String,
        folder: PathBuf,
    },
    #[error("line {line} of {} {why}; correct it, or name the folder with ZooKeeper's snapshots and logs instead", config.display())]
    InvalidSetting {
        config: PathBuf,
        line: usize,
        why: &'static str,
    },
    #[error("cannot read {}: {error}", path.display())]
    Unreadable { path: PathBuf, error: io::Error },
}

impl DirectoryListing {
    /// Finds the snapshots and logs at the given paths. Each path is a `dataDir` or `dataLogDir`,
    /// its `version-2`, a folder up to two levels above them, a `zoo.cfg`, or a single file.
    ///
    /// A `zoo.cfg` or `conf/zoo.cfg` inside a folder is followed only if that folder has no logs,
    /// because the configuration in a copy still points to the original.
    ///
    /// # Errors
    /// If a path cannot be listed, or has neither snapshots nor logs. An empty server folder is
    /// accepted if another path has files.
    pub fn find(paths: &[PathBuf]) -> Result<Self, FindError> {
        let mut folders: BTreeMap<PathBuf, Listing> = BTreeMap::new();
        // The named paths can overlap, so the files are identified by their canonical paths.
        let mut seen = HashSet::new();
        let mut layout = Layout::default();
        let mut empty = Vec::new();

        for path in paths {
            let listing = Listing::of(path)?;
            if listing.is_empty() {
                let folder = listing.empty_version_folder(path);
                empty.push(folder.ok_or_else(|| FindError::NoDataDirectory(path.clone()))?);
            }

            let Listing {
                snapshots,
                logs,
                layout: visited,
            } = listing;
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

        if let Some(path) = paths.first().filter(|_| folders.is_empty()) {
            return Err(FindError::NoDataDirectory(path.clone()));
        }
        layout.configured.extend(pair_with_empty(&folders, &empty));

        let mut snapshots = Vec::new();
        let mut logs = Vec::new();
        for (index, (folder, listing)) in folders.iter().enumerate() {
            // A member's number is the index of its folder of logs. A folder with only snapshots
            // shares the number of the folder that has its logs.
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

    /// Returns the folders that contain the files.
    pub fn folders(&self) -> &[PathBuf] {
        &self.folders
    }

    /// Returns the snapshots of all members, ordered by zxid. Several snapshots can have the same
    /// zxid.
    pub fn snapshots(&self) -> &[SnapshotFile] {
        &self.snapshots
    }

    /// Returns the logs, ordered by member and then by zxid.
    pub fn logs(&self) -> &[LogFile] {
        &self.logs
    }

    /// Returns the logs that can contain transactions after `after` and up to `until`.
    pub fn logs_between(&self, after: Zxid, until: Zxid) -> impl Iterator<Item = &LogFile> {
        self.logs
            .chunk_by(|a, b| a.member == b.member)
            .flat_map(move |logs| {
                // The first log that is needed is the last one that starts no later than
                // transaction `after + 1`.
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
                listing.add_configured(&Settings::read(config)?, path)?;
            }
        } else if is_config(path) {
            listing.add_named_config(path)?;
        } else {
            listing.add_file(path);
            if listing.is_empty()
                && metadata.is_file()
                && snapshot::has_magic(&read_start(path, 8)?)
            {
                // A file with another kind of name, such as a download from the AdminServer, was
                // recognized as a snapshot by its first bytes.
                listing.snapshots.push(DataFile {
                    path: path.to_owned(),
                    zxid: Zxid(0),
                    member: 0,
                    bytes: metadata.len(),
                });
            }
        }

        Ok(listing)
    }

    fn is_empty(&self) -> bool {
        self.snapshots.is_empty() && self.logs.is_empty()
    }

    /// Returns the `version-2` folder for a path without data files. Returns `None` unless that
    /// folder exists, or the path is an empty folder in which ZooKeeper has yet to create it.
    fn empty_version_folder(&self, path: &Path) -> Option<PathBuf> {
        let mut listed = self.layout.listed.iter();
        if let Some(folder) = listed.find(|folder| folder.ends_with(VERSION_FOLDER)) {
            return Some(folder.clone());
        }

        let mut entries = fs::read_dir(path).ok()?.flatten();
        let is_unused = entries.all(|entry| entry.file_name() == "lost+found");
        is_unused.then(|| path.join(VERSION_FOLDER))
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

    /// Adds a file if it is named like a snapshot or a log. A file that autopurge has just removed
    /// is ignored.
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
            // The file is listed anyway, so that reading it reports the error, such as a broken
            // link.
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

    fn add_named_config(&mut self, config: &Path) -> Result<(), FindError> {
        let settings = Settings::read(config)?;
        let Some(setting) = settings.data_dir.clone() else {
            return Err(FindError::NoDataDirSetting(config.to_owned()));
        };

        let base = working_directory(config, &setting);
        self.add_configured(&settings, &base)?;
        if !self.is_empty() {
            return Ok(());
        }

        // Often only ZooKeeper's own user may enter the folder.
        let folder = base.join(&setting);
        match fs::read_dir(folder.join(VERSION_FOLDER)) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                Err(unreadable(&folder)(error))
            }
            _ => Err(FindError::EmptyDataDirSetting {
                config: config.to_owned(),
                setting,
                folder,
            }),
        }
    }

    /// Adds the files in the folders that the settings name. Relative paths are resolved from
    /// `base`.
    fn add_configured(&mut self, settings: &Settings, base: &Path) -> Result<(), FindError> {
        let folder = |setting: &String| base.join(setting).join(VERSION_FOLDER);
        let data_dir = settings.data_dir.as_ref();
        let data = data_dir.filter(|_| self.snapshots.is_empty()).map(folder);
        let logs = settings.data_log_dir.as_ref().map(folder);

        self.layout
            .configured
            .extend(data.clone().zip(logs.clone()));

        for folder in [data, logs]
            .into_iter()
            .flatten()
            .filter(|folder| folder.is_dir())
        {
            // Starting at the maximum depth skips the subfolders.
            self.add_folder(&folder, MAX_DEPTH)?;
        }
        Ok(())
    }
}

/// The folders that a `zoo.cfg` names.
#[derive(Default)]
struct Settings {
    data_dir: Option<String>,
    data_log_dir: Option<String>,
}

impl Settings {
    fn read(config: &Path) -> Result<Self, FindError> {
        let text = text::decode_foreign(&read_start(config, MAX_CONFIG_BYTES)?);
        let invalid = |line, why| FindError::InvalidSetting {
            config: config.to_owned(),
            line,
            why,
        };

        let mut settings = Self::default();
        for line in PropertiesIter::new_with_encoding(text.as_bytes(), encoding_rs::UTF_8) {
            let line = match line.map_err(|error| error.line_number().unwrap_or(1)) {
                Ok(line) => line,
                // Unlike Java, the library also checks the escapes in comments.
                Err(number) if is_comment(&text, number) => continue,
                Err(number) => return Err(invalid(number, r"has an invalid `\u` escape")),
            };

            let (setting, value) = match line.content() {
                LineContent::KVPair(key, value) if key == "dataDir" => {
                    (&mut settings.data_dir, value)
                }
                LineContent::KVPair(key, value) if key == "dataLogDir" => {
                    (&mut settings.data_log_dir, value)
                }
                LineContent::KVPair(..) | LineContent::Comment(_) => continue,
            };
            if value.contains(char::REPLACEMENT_CHARACTER) {
                return Err(invalid(line.line_number(), "is not UTF-8 text"));
            }
            // ZooKeeper trims each value (`QuorumPeerConfig.parseProperties`).
            *setting = Some(value.trim().to_owned());
        }
        Ok(settings)
    }
}

fn is_comment(properties: &str, line_number: usize) -> bool {
    let line = properties.lines().nth(line_number - 1);
    line.is_some_and(|line| line.trim_start().starts_with(['#', '!']))
}

/// Returns whether a path looks like ZooKeeper's configuration file, which Kafka calls
/// `zookeeper.properties`.
fn is_config(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default().to_ascii_lowercase();
    extension == "cfg" || extension == "properties"
}

/// Guesses the folder from which ZooKeeper was started. ZooKeeper resolves a relative `dataDir`
/// from there, but no file records it.
///
/// The result is the first of these in which the `dataDir` exists: the folder of the configuration,
/// or the installation folder above `conf`. The current directory is not tried, because it may have
/// unrelated files.
fn working_directory(config: &Path, data_dir: &str) -> PathBuf {
    let folder = folder_of(config);
    let installation = fs::canonicalize(&folder)
        .ok()
        .filter(|folder| folder.ends_with("conf") || folder.ends_with("config"))
        .map(|conf| folder_of(&conf));

    [Some(folder.clone()), installation]
        .into_iter()
        .flatten()
        .find(|base| base.join(data_dir).join(VERSION_FOLDER).is_dir())
        .unwrap_or(folder)
}

/// Returns the `dataDir` and `dataLogDir` of a server, if the user named exactly one folder with
/// files and one empty folder.
///
/// If the files include no snapshot, the empty folder is the `dataDir`. Otherwise, it is the
/// `dataLogDir`, which can be empty because an observer with `syncEnabled=false` writes no log. An
/// empty folder with a `myid` is not paired in that case, because it is the `dataDir` of another
/// member.
fn pair_with_empty(
    folders: &BTreeMap<PathBuf, Listing>,
    empty: &[PathBuf],
) -> Option<(PathBuf, PathBuf)> {
    let (folder, listing) = folders.first_key_value().filter(|_| folders.len() == 1)?;
    let [empty] = empty else {
        return None;
    };

    if listing.snapshots.is_empty() {
        return Some((empty.clone(), folder.clone()));
    }
    let is_member = folder_of(empty).join("myid").exists();
    (!is_member).then(|| (folder.clone(), empty.clone()))
}

/// The index of the `dataLogDir` that belongs to a folder with only snapshots: the nearest one with
/// only logs.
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
