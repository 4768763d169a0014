//! The znodes that the audit log saves before a transaction. An undo is planned from them.

use std::collections::HashSet;

use zooscope_protocol::{Stat, ZnodePath};

use crate::acl::Acl;

/// A transaction of the audit log.
#[derive(Debug, Clone)]
pub struct SavedTransaction {
    pub audit_id: String,
    pub cluster: String,
    /// The saved znodes in the order in which they are undone. Entries of the kinds
    /// [`SavedChange::Landmark`] and [`SavedChange::DeletedEphemeral`] are not included.
    pub znodes: Vec<ZnodeSnapshot>,
    /// The znodes that an earlier undo has written.
    pub undone: HashSet<ZnodePath>,
    /// Whether the cluster is known to still point to the ensemble and chroot on which the
    /// transaction ran.
    pub ran_here: bool,
    /// The number of ephemeral znodes that the transaction deleted.
    pub ephemerals: u32,
}

/// A znode as it was right before an action changed or deleted it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZnodeSnapshot {
    pub path: ZnodePath,
    /// The znode's data, or `None` if the data was null.
    pub data: Option<Vec<u8>>,
    pub acl: Acl,
    pub stat: Stat,
    pub change: SavedChange,
}

/// The change that an action made to a saved znode. `written` is a hash of the value that the
/// action wrote. The hash could reveal masked data, so it never leaves the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SavedChange {
    Deleted,
    /// An ephemeral znode was deleted. Such znodes are only counted, so neither data nor an ACL is
    /// saved.
    DeletedEphemeral,
    /// The action did not change this znode. It is saved only to identify the ensemble on which the
    /// action ran. `chroot` is a hash of the chroot path.
    Landmark {
        chroot: [u8; 32],
    },
    /// The znode lost its last child. ZooKeeper then deletes it if it is a container or has a TTL.
    EmptiedParent,
    Created {
        written: [u8; 32],
    },
    DataReplaced {
        written: [u8; 32],
    },
    AclReplaced {
        written: [u8; 32],
    },
}

impl ZnodeSnapshot {
    /// Creates a snapshot without data and without an ACL.
    pub fn bare(path: ZnodePath, stat: Stat, change: SavedChange) -> Self {
        Self {
            path,
            data: None,
            acl: Acl::default(),
            stat,
            change,
        }
    }

    /// The data, which is empty for `null`.
    pub fn bytes(&self) -> &[u8] {
        self.data.as_deref().unwrap_or_default()
    }

    /// Returns whether the action itself deleted this znode, or replaced its data or ACL. All other
    /// snapshots are saved only because the undo needs them.
    pub fn is_listed(&self) -> bool {
        matches!(
            self.change,
            SavedChange::Deleted
                | SavedChange::DataReplaced { .. }
                | SavedChange::AclReplaced { .. }
        )
    }
}
