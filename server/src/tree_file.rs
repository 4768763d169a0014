//! Subtrees as files. The console writes the format `zooscope.tree.1`, and also reads those of ZooNavigator, zkui and zk-shell.
//!
//! A file is gzip-compressed JSON lines: a header, one line for each znode with parents first, and a trailer with a checksum.

mod format;
mod reader;

use std::collections::HashMap;
use std::sync::Arc;

use tokio::sync::OwnedSemaphorePermit;
use zooscope_changes::LockMembers;
use zooscope_model::{Tree, Znode};
use zooscope_protocol::cluster::files::Certainty;
use zooscope_protocol::{AclEntry, Timestamp, ZnodePath, Zxid};

pub use format::{CountedPaths, FileWriter, Header, Omission, Trailer, ZnodeLine};
pub use reader::{MAX_FILE_BYTES, read};

/// A file that was read completely and has no errors.
#[derive(Debug, Default)]
pub struct TreeFile {
    /// The znodes at their original paths. A znode without data in the file is not `readable`.
    ///
    /// Of a stat, only `data_length`, `ephemeral_owner` and `children_created()` are those of the original znode.
    pub tree: Tree,
    pub top: ZnodePath,
    /// The cluster that was exported. `None` for other tools.
    pub cluster: Option<String>,
    pub exported_at: Option<Timestamp>,
    pub has_acls: bool,
    /// Whether it has only selected subtrees below its top.
    pub is_partial: bool,
    /// Set if it was exported from a data directory.
    pub certainty: Option<Certainty>,
    /// Whether its format shows ephemeral znodes as persistent.
    pub may_have_ephemerals: bool,
    /// Set if a file of another tool has any. In `tree` they are ephemeral.
    pub lock_members: Option<LockMembers>,
    /// The data that is too long for the tree, by `czxid`.
    long_data: HashMap<Zxid, Arc<[u8]>>,
    /// In the order of the file. A znode of the tree finds its entry by its `czxid`, which counts the znodes from 1.
    entries: Vec<Entry>,
    /// Its share of the memory for uploads, which stays in use while a plan refers to the file.
    pub(crate) memory: Option<OwnedSemaphorePermit>,
}

/// What the file says about a znode, and a [`Tree`] has no place for.
#[derive(Debug)]
struct Entry {
    acl: Option<Arc<[AclEntry]>>,
    is_placeholder: bool,
}

impl TreeFile {
    /// The whole data of a znode of [`Self::tree`]. `None` is null.
    pub fn data(&self, znode: &Znode) -> Option<Arc<[u8]>> {
        let long_data = self.long_data.get(&znode.stat().czxid).cloned();

        (!znode.is_null()).then(|| long_data.unwrap_or_else(|| znode.data().into()))
    }

    /// `None` if the file has no ACL for the znode. Password hashes are redacted unless an administrator made the export.
    pub fn acl(&self, znode: &Znode) -> Option<Arc<[AclEntry]>> {
        self.entry(znode)?.acl.clone()
    }

    /// Whether the file has the znode only as a parent or for its ACL. Its data is empty, and equals any other in a comparison.
    pub fn is_placeholder(&self, znode: &Znode) -> bool {
        self.entry(znode).is_none_or(|entry| entry.is_placeholder)
    }

    /// `None` for the ancestors of the top, which are in the tree but not in the file.
    fn entry(&self, znode: &Znode) -> Option<&Entry> {
        let index = usize::try_from(znode.stat().czxid.0 - 1).ok()?;
        self.entries.get(index)
    }
}

#[cfg(test)]
mod tests;
