//! The znodes that the audit log saves before a transaction. An undo is planned from them.

use std::collections::HashSet;

use zooscope_protocol::{Stat, ZnodePath};

use crate::acl::Acl;

/// A transaction of the audit log.
#[derive(Debug, Clone)]
pub struct SavedTransaction {
    pub audit_id: String,
    pub cluster: String,
    /// In the order of the undo, without landmarks and ephemeral znodes.
    pub znodes: Vec<ZnodeSnapshot>,
    /// The znodes that an earlier undo has written.
    pub undone: HashSet<ZnodePath>,
    /// Whether the cluster is known to be the ensemble on which the transaction ran, with the same chroot.
    pub ran_here: bool,
    /// How many ephemeral znodes it deleted.
    pub ephemerals: u32,
}

/// A znode as it was right before an action changed or deleted it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZnodeSnapshot {
    pub path: ZnodePath,
    /// `None` for `null`.
    pub data: Option<Vec<u8>>,
    pub acl: Acl,
    pub stat: Stat,
    pub change: SavedChange,
}

/// What an action did to a saved znode. `written` is a hash of what it wrote. It could reveal masked data, so it never leaves the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SavedChange {
    Deleted,
    /// It is only counted, and has neither data nor an ACL.
    DeletedEphemeral,
    /// The action did nothing to it. It shows on which ensemble the action ran. `chroot` is a hash.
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
    /// A row without data and without an ACL.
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

    /// Whether the action itself deleted or replaced something of this znode. The other rows only serve the undo.
    pub fn is_listed(&self) -> bool {
        matches!(
            self.change,
            SavedChange::Deleted
                | SavedChange::DataReplaced { .. }
                | SavedChange::AclReplaced { .. }
        )
    }
}
