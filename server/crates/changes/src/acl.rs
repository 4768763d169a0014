//! ACLs, with the permission bits of `ZooDefs.Perms`.

use std::sync::Arc;

use zooscope_protocol::AclEntry;

pub const READ: u32 = 1;
pub const WRITE: u32 = 2;
pub const CREATE: u32 = 4;
pub const DELETE: u32 = 8;
pub const ADMIN: u32 = 16;

/// A reference-counted ACL. Most znodes have one of a few ACLs, so sharing them avoids copies.
pub type Acl = Arc<[AclEntry]>;

/// Returns whether an ACL has entries and all its password hashes. ZooKeeper shows `x` instead of
/// the hashes to clients without ADMIN permission (`FinalRequestProcessor`), and a new znode with
/// such an ACL would be inaccessible.
pub fn is_complete(acl: &[AclEntry]) -> bool {
    !acl.is_empty() && !acl.iter().any(AclEntry::lacks_password_hash)
}
