//! Turns a folder of plain files into an upload. Each file becomes a znode with its content, and
//! each folder a znode without data.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use zooscope_protocol::tree::folder::{FolderUpload, is_hidden_or_backup};
use zooscope_protocol::{Bytes, ZnodePath};

use super::one_line;
use crate::tree_file::MAX_FILE_BYTES;

/// The files may take only half of the limit for an upload, because encoding them as JSON makes
/// them larger.
const MAX_TOTAL_BYTES: u64 = MAX_FILE_BYTES / 2;

#[derive(Debug, Clone, Copy, Args)]
pub(super) struct FolderFlag {
    /// Also read the hidden files of a folder, and the swap and backup files of editors.
    #[arg(long)]
    all_files: bool,
}

struct FolderReader<'a> {
    /// The canonical path of the folder that is uploaded.
    top: &'a Path,
    all_files: bool,
    upload: FolderUpload,
    total_bytes: u64,
    /// The files and folders that are not read yet, with the paths of their znodes.
    pending: Vec<(ZnodePath, PathBuf)>,
}

/// Reads a folder as an upload, and prints each entry that it skips. The top znode is a child of
/// the root, and has the name of the folder.
pub(super) fn read(folder: &Path, flag: FolderFlag) -> anyhow::Result<Vec<u8>> {
    let top = folder.canonicalize().with_context(|| cannot_read(folder))?;
    let mut reader = FolderReader {
        top: &top,
        all_files: flag.all_files,
        upload: FolderUpload::default(),
        total_bytes: 0,
        pending: vec![(znode_path(&ZnodePath::root(), &top)?, top.clone())],
    };

    while let Some((path, file)) = reader.pending.pop() {
        let metadata = file.metadata().with_context(|| cannot_read(&file))?;
        if metadata.is_file() {
            reader.add_file(path, &file, metadata.len())?;
        } else if metadata.is_dir() && !file.is_symlink() {
            reader.add_folder(path, &file)?;
        } else {
            bail!("{} is a link to a folder, or no plain file", file.display());
        }
    }

    Ok(serde_json::to_vec(&reader.upload)?)
}

impl FolderReader<'_> {
    /// Adds a file. A symbolic link is followed, because a mounted Kubernetes ConfigMap consists of
    /// links. It must stay inside the folder, or a checkout could publish any file of its user.
    fn add_file(&mut self, path: ZnodePath, file: &Path, bytes: u64) -> anyhow::Result<()> {
        let target = file.canonicalize().with_context(|| cannot_read(file))?;
        ensure!(
            target.starts_with(self.top),
            "{} is a link to {}, outside the folder; remove it, or replace it with a copy",
            file.display(),
            target.display()
        );

        self.total_bytes += bytes;
        ensure!(
            self.total_bytes <= MAX_TOTAL_BYTES,
            "the files have more than {MAX_TOTAL_BYTES} bytes; import smaller folders"
        );

        let data = std::fs::read(&target).with_context(|| cannot_read(file))?;
        self.upload.add(path, Some(Bytes(data)));
        Ok(())
    }

    fn add_folder(&mut self, path: ZnodePath, folder: &Path) -> anyhow::Result<()> {
        // A mounted ConfigMap keeps its files in folders whose names start with two dots.
        let is_config_map = folder.join("..data").is_symlink();

        for entry in folder.read_dir().with_context(|| cannot_read(folder))? {
            let entry = entry.with_context(|| cannot_read(folder))?;
            let (file, name) = (entry.path(), entry.file_name());
            let name = name.to_string_lossy();
            let child = znode_path(&path, &file);

            let reason = if is_config_map && name.starts_with("..") {
                "it is an internal folder of a ConfigMap"
            } else if !self.all_files && is_hidden_or_backup(&name) {
                "it is hidden or a backup; --all-files includes it"
            } else {
                self.pending.push((child?, file));
                continue;
            };

            note!("Skipped {}: {reason}.", one_line(&file.to_string_lossy()));
            if let Ok(child) = child {
                self.upload.skip(child);
            }
        }

        self.upload.add(path, None);
        Ok(())
    }
}

fn znode_path(parent: &ZnodePath, file: &Path) -> anyhow::Result<ZnodePath> {
    let name = file.file_name().and_then(|name| name.to_str());
    let path = name.and_then(|name| parent.child(name).ok());
    path.with_context(|| format!("{} has no valid name for a znode", file.display()))
}

fn cannot_read(file: &Path) -> String {
    format!("cannot read {}", file.display())
}
