//! Temporary copies of a server's files.

use std::fs;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use zooscope_protocol::cluster::startup::StartCheck;
use zooscope_replay::{DirectoryListing, check_start};

pub(super) struct Directory {
    pub(super) root: TempDir,
    pub(super) snapshot_folder: PathBuf,
    pub(super) log_folder: PathBuf,
}

impl Directory {
    pub(super) fn copy_of(server: &Path) -> Self {
        let root = TempDir::new().unwrap();
        copy_folder(server, root.path());

        // Each folder is the first of these that exists, but snapshots are never in `datalog`.
        let folders = ["datalog", "data", ""].map(|name| root.path().join(name).join("version-2"));
        let existing =
            |folders: &[PathBuf]| folders.iter().find(|path| path.exists()).unwrap().clone();
        Self {
            snapshot_folder: existing(&folders[1..]),
            log_folder: existing(&folders),
            root,
        }
    }

    pub(super) fn copy(&self) -> Self {
        Self::copy_of(self.root.path())
    }

    /// Runs the start check on the directory. Returns `None` if no snapshot or log is left.
    pub(super) fn check(&self) -> Option<StartCheck> {
        let listing = DirectoryListing::find(&[self.root.path().to_owned()]).ok()?;
        let [check] = check_start(&listing).try_into().unwrap();
        Some(check)
    }

    /// Lists the files whose name starts with `prefix`, the newest first.
    pub(super) fn files(&self, prefix: &str) -> Vec<PathBuf> {
        let name = |path: &PathBuf| path.file_name().unwrap().to_str().unwrap().to_owned();
        let folders = [&self.snapshot_folder, &self.log_folder];
        let mut files: Vec<_> = folders
            .into_iter()
            .flat_map(|folder| entries(folder))
            .collect();

        files.retain(|path| name(path).starts_with(prefix));
        // The names contain a zxid without leading zeros, so a longer name is newer.
        files.sort_by_key(|path| std::cmp::Reverse((name(path).len(), name(path))));
        files.dedup();
        files
    }

    pub(super) fn remove_all(&self, prefix: &str) {
        for file in self.files(prefix) {
            fs::remove_file(file).unwrap();
        }
    }
}

pub(super) fn edit(file: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(file).unwrap();
    change(&mut bytes);
    fs::write(file, bytes).unwrap();
}

pub(super) fn move_files(files: &[PathBuf], folder: &Path) {
    for file in files {
        fs::rename(file, folder.join(file.file_name().unwrap())).unwrap();
    }
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path())
}

fn copy_folder(source: &Path, target: &Path) {
    for path in entries(source) {
        let copy = target.join(path.file_name().unwrap());
        if path.is_dir() {
            fs::create_dir(&copy).unwrap();
            copy_folder(&path, &copy);
        } else {
            fs::copy(&path, &copy).unwrap();
        }
    }
}
