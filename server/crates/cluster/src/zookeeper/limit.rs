//! The sizes of requests, by the formats of `zookeeper.jute`. ZooKeeper closes the connection if a request is too large.

use zooscope_protocol::action::CreateMode;
use zooscope_protocol::{AclEntry, ZnodePath};

use super::{ServerKind, Write};

/// The default of `jute.maxbuffer`. Clients cannot ask for the real value.
const DEFAULT_REQUEST_BYTES: usize = 1024 * 1024 - 1;
/// The console's own ceiling, for servers with a raised limit.
pub(super) const MAX_REQUEST_BYTES: usize = 16 * 1024 * 1024;
/// Before 3.6, a server accepts requests that then exceed the same limit on their way to its peers and its log (ZOOKEEPER-3496).
const MAX_OLD_REQUEST_BYTES: usize = 512 * 1024;

/// The xid and the operation.
const REQUEST_HEADER_BYTES: usize = 8;
/// It precedes each part of a transaction, and ends the transaction.
const MULTI_HEADER_BYTES: usize = 9;
/// A length, a version, flags or permissions.
const INT_BYTES: usize = 4;
const TTL_BYTES: usize = 8;
/// `auth:` and `world:anyone`.
const CONSOLE_ACL_BYTES: usize = 6 * INT_BYTES + "authworldanyone".len();

/// How much fits into one transaction of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestLimit {
    /// The largest sum of the sizes of a transaction's writes: the limit of a request, less the frame of a transaction.
    pub max_bytes: usize,
    /// Like `max_bytes`, for a server with the default `jute.maxbuffer`.
    pub default_bytes: usize,
    chroot_bytes: usize,
}

impl RequestLimit {
    pub(super) fn new(server: ServerKind, chroot: &ZnodePath) -> Self {
        let request_bytes = if server == ServerKind::Old {
            MAX_OLD_REQUEST_BYTES
        } else {
            MAX_REQUEST_BYTES
        };
        let chroot_bytes = if chroot.is_root() {
            0
        } else {
            chroot.as_str().len()
        };

        let frame_bytes = REQUEST_HEADER_BYTES + MULTI_HEADER_BYTES;
        Self {
            max_bytes: request_bytes - frame_bytes,
            default_bytes: request_bytes.min(DEFAULT_REQUEST_BYTES) - frame_bytes,
            chroot_bytes,
        }
    }

    /// The exact size of creating a znode without a TTL. Checking, deleting or changing it takes 4 to 8 bytes less, without the ACL.
    pub fn write_bytes(&self, path: &ZnodePath, data_len: usize, acl: &[AclEntry]) -> usize {
        let entry_bytes = |entry: &AclEntry| 3 * INT_BYTES + entry.scheme.len() + entry.id.len();
        let acl_bytes: usize = acl.iter().map(entry_bytes).sum();
        self.path_bytes(path) + INT_BYTES + data_len + INT_BYTES + acl_bytes
    }

    /// The size of a write in a transaction.
    pub fn bytes_of(&self, write: &Write) -> usize {
        let data_len = |data: &Option<Vec<u8>>| data.as_ref().map_or(0, Vec::len);
        match write {
            Write::Check(path, _) | Write::Delete(path, _) => self.path_bytes(path),
            Write::Data(path, _, data) => self.path_bytes(path) + INT_BYTES + data_len(data),
            Write::Create {
                path,
                data,
                acl,
                mode,
            } => {
                let has_ttl = matches!(mode, CreateMode::Ttl(_));
                let ttl_bytes = if has_ttl { TTL_BYTES } else { 0 };
                let bytes = match acl {
                    Some(acl) => self.write_bytes(path, data_len(data), acl),
                    None => self.write_bytes(path, data_len(data), &[]) + CONSOLE_ACL_BYTES,
                };
                bytes + ttl_bytes
            }
        }
    }

    /// The size of a part that has only a path and a number. A read takes 3 bytes less.
    pub(crate) fn path_bytes(&self, path: &ZnodePath) -> usize {
        MULTI_HEADER_BYTES + INT_BYTES + self.chroot_bytes + path.as_str().len() + INT_BYTES
    }
}
