//! The operations of a transaction.

use zooscope_protocol::action::CreateMode;
use zooscope_protocol::{AclEntry, ZnodePath};

/// An operation in a transaction. The numbers are the expected data versions. Data that is `None`
/// is written as `null`.
#[derive(Debug, Clone)]
pub enum Write {
    Check(ZnodePath, i32),
    Delete(ZnodePath, i32),
    Data(ZnodePath, i32, Option<Vec<u8>>),
    Create {
        path: ZnodePath,
        data: Option<Vec<u8>>,
        /// The ACL of the new znode, or `None` to use the ACL of the console's own znodes.
        acl: Option<Vec<AclEntry>>,
        mode: CreateMode,
    },
}

impl Write {
    /// Returns whether this write needs ZooKeeper 3.5 or newer.
    pub(super) fn needs_3_5(&self) -> bool {
        matches!(
            self,
            Self::Create {
                mode: CreateMode::Container | CreateMode::Ttl(_),
                ..
            }
        )
    }
}
