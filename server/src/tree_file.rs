//! Exports of subtrees. The console writes the format `zooscope.tree.1`, and also reads the formats
//! of ZooNavigator, zkui and zk-shell.
//!
//! A file consists of gzip-compressed JSON lines: a header, one line for each znode with parents
//! first, and a trailer with a checksum.

mod format;
mod reader;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use tokio::sync::OwnedSemaphorePermit;
use zooscope_changes::LockMembers;
use zooscope_model::{Tree, Znode};
use zooscope_protocol::cluster::files::Certainty;
use zooscope_protocol::tree::export::OmittedZnodes;
use zooscope_protocol::{AclEntry, Timestamp, ZnodePath, Zxid};

pub use format::{CountedPaths, FileWriter, Header, Omission, TrailerReader, ZnodeLine};
pub use reader::{MAX_FILE_BYTES, MAX_LINE_BYTES, read};

/// A file that was read completely and has no errors.
#[derive(Debug, Default)]
pub struct TreeFile {
    /// The znodes at their original paths. A znode whose data is not in the file is not `readable`.
    ///
    /// In each stat, only `data_length`, `ephemeral_owner` and `children_created()` have the values
    /// of the original znode.
    pub tree: Tree,
    pub top: ZnodePath,
    /// The name with which the file was uploaded.
    pub name: Option<String>,
    /// The cluster that was exported, or `None` for a file of another tool.
    pub cluster: Option<String>,
    pub exported_at: Option<Timestamp>,
    pub has_acls: bool,
    /// Whether the file has only selected subtrees below its top znode.
    pub is_partial: bool,
    /// How certain the exported tree is. It is set only for an export from a data directory.
    pub certainty: Option<Certainty>,
    /// Whether the file's format shows ephemeral znodes as persistent.
    pub may_have_ephemerals: bool,
    /// The members of locks that were found in a file of another tool, if there are any. They are
    /// ephemeral in `tree`.
    pub lock_members: Option<LockMembers>,
    pub omitted: OmittedZnodes,
    /// The paths of the hidden and backup files in an uploaded folder. They are not in `tree`.
    pub skipped: HashSet<ZnodePath>,
    /// The data that is too long for the tree, by `czxid`.
    long_data: HashMap<Zxid, Arc<[u8]>>,
    /// One entry for each znode, in the order of the file. The `czxid` of a znode in `tree` is its
    /// position in this list, counted from 1.
    entries: Vec<Entry>,
    /// The file's share of the memory for uploads. It stays reserved for as long as a plan refers
    /// to the file.
    pub(crate) memory: Option<OwnedSemaphorePermit>,
}

/// The facts about a znode that the file has, but that a [`Tree`] cannot store.
#[derive(Debug)]
struct Entry {
    acl: Option<Arc<[AclEntry]>>,
    is_placeholder: bool,
}

impl TreeFile {
    /// Returns the whole data of a znode of [`Self::tree`], or `None` if the data is null.
    pub fn data(&self, znode: &Znode) -> Option<Arc<[u8]>> {
        let long_data = self.long_data.get(&znode.stat().czxid).cloned();

        (!znode.is_null()).then(|| long_data.unwrap_or_else(|| znode.data().into()))
    }

    /// Returns the ACL of a znode, or `None` if the file has no ACL for it. Password hashes are
    /// redacted unless an administrator made the export.
    pub fn acl(&self, znode: &Znode) -> Option<Arc<[AclEntry]>> {
        self.entry(znode)?.acl.clone()
    }

    /// Returns whether the file has the znode only as a parent or for its ACL. The data of such a
    /// znode is empty, and a comparison treats it as equal to any data.
    pub fn is_placeholder(&self, znode: &Znode) -> bool {
        self.entry(znode).is_none_or(|entry| entry.is_placeholder)
    }

    /// Returns the entry of a znode. The ancestors of the top znode have none, because they are in
    /// the tree but not in the file.
    fn entry(&self, znode: &Znode) -> Option<&Entry> {
        let index = usize::try_from(znode.stat().czxid.0 - 1).ok()?;
        self.entries.get(index)
    }
}

#[cfg(test)]
mod tests;
