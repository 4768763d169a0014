//! A folder of plain files as the body of an upload, which the command line and the frontend build.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::{Bytes, ZnodePath};

/// The endings of the swap and backup files of Emacs, Vim, nano and other editors.
const EDITOR_SUFFIXES: [&str; 4] = ["~", ".swp", ".swo", ".bak"];
/// The files that Windows creates in folders, and hides by an attribute instead of a dot.
const WINDOWS_FILES: [&str; 2] = ["Thumbs.db", "desktop.ini"];

/// The files of a folder by the paths of their znodes. It has the format of zk-shell, with the
/// additional key `skipped`.
#[derive(Debug, Default, Serialize)]
pub struct FolderUpload(BTreeMap<ZnodePath, FolderEntry>);

#[derive(Debug, Default, Serialize)]
struct FolderEntry {
    #[serde(skip_serializing_if = "Option::is_none")]
    content: Option<Bytes>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    skipped: bool,
}

impl FolderUpload {
    /// Adds a file, or a folder if `content` is `None`. Folders that contain a file need not be
    /// added.
    pub fn add(&mut self, path: ZnodePath, content: Option<Bytes>) {
        let skipped = false;
        self.0.insert(path, FolderEntry { content, skipped });
    }

    /// Records a file or a folder that is not uploaded, so that an import does not delete the znode
    /// of that name as surplus.
    pub fn skip(&mut self, path: ZnodePath) {
        self.0.entry(path).or_default().skipped = true;
    }
}

/// Returns whether a name is that of a hidden file or folder, or of an editor's swap or backup
/// file. An upload skips those by default.
pub fn is_hidden_or_backup(name: &str) -> bool {
    let is_autosave_of_emacs = name.starts_with('#') && name.ends_with('#');

    name.starts_with('.')
        || is_autosave_of_emacs
        || WINDOWS_FILES.contains(&name)
        || EDITOR_SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
}
