//! ACLs, with the permission bits of `ZooDefs.Perms`.

use std::sync::Arc;

use zooscope_protocol::AclEntry;

pub const READ: u32 = 1;
pub const WRITE: u32 = 2;
pub const CREATE: u32 = 4;
pub const DELETE: u32 = 8;
pub const ADMIN: u32 = 16;

/// Most znodes share a few ACLs, so they are not copied.
pub type Acl = Arc<[AclEntry]>;

/// ZooKeeper shows `x` instead of password hashes to clients without ADMIN permission (`FinalRequestProcessor`). A new znode with
/// such an ACL would be inaccessible.
pub fn is_complete(acl: &[AclEntry]) -> bool {
    !acl.is_empty() && !acl.iter().any(AclEntry::lacks_password_hash)
}
