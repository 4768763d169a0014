//! The size of an export, and the znodes that it lacks.

use serde::{Deserialize, Serialize};

use crate::ZnodePath;
use crate::fact::fact;

/// The export of a subtree, as far as the mirror can tell without reading from ZooKeeper.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExportSummary {
    /// The number of znodes whose data the file will have, including ephemeral ones.
    pub znodes: u64,
    /// The size of their data.
    pub bytes: u64,
    /// Whether the file has ACLs by default.
    pub has_acls: bool,
    /// The mirror has no ACLs, so the reason `acl` is found only during the export.
    pub omitted: OmittedZnodes,
}

/// The persistent znodes that make an export incomplete.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OmittedZnodes {
    /// Their number. It does not include unknown znodes below them.
    pub count: u64,
    /// The first five of them.
    pub first: Vec<OmittedZnode>,
}

/// A znode of which an export lacks the data, the ACL or the children.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OmittedZnode {
    pub path: ZnodePath,
    pub reason: OmissionReason,
}

fact!(
    /// Why an export lacks a part of a znode.
    #[derive(Copy)]
    pub enum OmissionReason {
        /// The user may not see the data.
        Masked,
        /// The console may neither read the data nor list the children.
        Unreadable,
        /// The ACL is unknown, or lacks a password hash.
        Acl,
        /// The znode is the top of a subtree that the console leaves out of its mirror.
        LeftOut,
    }
);

impl OmittedZnodes {
    const MAX_NAMED: usize = 5;

    pub fn add(&mut self, path: &ZnodePath, reason: OmissionReason) {
        self.count += 1;
        if self.first.len() < Self::MAX_NAMED {
            let path = path.clone();
            self.first.push(OmittedZnode { path, reason });
        }
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Returns the number of znodes that `first` does not name.
    pub fn unnamed(&self) -> u64 {
        self.count.saturating_sub(self.first.len() as u64)
    }
}

impl OmissionReason {
    /// Returns the text that follows the path of the znode in a sentence.
    pub fn predicate(self) -> &'static str {
        match self {
            Self::Masked => "is masked",
            Self::Unreadable => "and any znodes below it are unreadable for the console",
            Self::Acl => "lacks its ACL or a password hash in it",
            Self::LeftOut => "is the top of a left-out subtree",
        }
    }
}
