//! Turns a folder of plain files into an upload. Each file becomes a znode with its content, and
//! each folder a znode without data.

use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use zooscope_protocol::tree::compare::FolderUpload;
use zooscope_protocol::{Bytes, ZnodePath};

use crate::tree_file::MAX_FILE_BYTES;

/// Reads a folder as an upload. Its top znode is a child of the root, and has the name of the
/// folder.
///
/// Symbolic links to files are followed, because a mounted Kubernetes ConfigMap consists of them.
/// The ConfigMap's internal entries start with `..`, and are skipped.
pub(super) fn read(folder: &Path) -> anyhow::Result<Vec<u8>> {
    let folder = folder
        .canonicalize()
        .with_context(|| format!("cannot read {}", folder.display()))?;

    let mut upload = FolderUpload::default();
    let mut total_bytes = 0;
    let mut pending = vec![(ZnodePath::root(), folder)];

    while let Some((parent, file)) = pending.pop() {
        let cannot_read = || format!("cannot read {}", file.display());
        let name = file.file_name().and_then(|name| name.to_str());
        let path = name.and_then(|name| parent.child(name).ok());
        let path =
            path.with_context(|| format!("{} has no valid name for a znode", file.display()))?;

        let metadata = file.metadata().with_context(cannot_read)?;
        if metadata.is_file() {
            // The files may take only half of the limit for an upload, because encoding them as
            // JSON makes them larger.
            total_bytes += metadata.len();
            ensure!(
                total_bytes <= MAX_FILE_BYTES / 2,
                "the files have more than {} bytes; import smaller folders",
                MAX_FILE_BYTES / 2
            );

            let data = std::fs::read(&file).with_context(cannot_read)?;
            upload.add(path, Some(Bytes(data)));
        } else if metadata.is_dir() && !file.is_symlink() {
            for entry in file.read_dir().with_context(cannot_read)? {
                let entry = entry.with_context(cannot_read)?;
                if !entry.file_name().as_encoded_bytes().starts_with(b"..") {
                    pending.push((path.clone(), entry.path()));
                }
            }
            upload.add(path, None);
        } else {
            bail!("{} is a link to a folder, or no plain file", file.display());
        }
    }

    Ok(serde_json::to_vec(&upload)?)
}
