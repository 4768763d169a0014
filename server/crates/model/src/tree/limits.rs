//! ZooKeeper's limits on the size of a request, by the formats of `zookeeper.jute`, and on the size
//! of a subtree.

use zooscope_protocol::action::Warning;
use zooscope_protocol::finding::directories::QuotaUnit;
use zooscope_protocol::{AclEntry, ZnodePath};

/// The default of `jute.maxbuffer`. Clients cannot ask for the real value. Java clients before 3.6
/// accept replies of 4 MiB (ZOOKEEPER-3593).
pub(crate) const DEFAULT_PACKET_BYTES: usize = 1024 * 1024 - 1;

/// The size of a request header: the xid and the operation code.
const REQUEST_HEADER_BYTES: usize = 8;
/// The size of the header that precedes each operation of a `multi`. One more such header ends the
/// request.
const MULTI_HEADER_BYTES: usize = 9;
/// The size of an integer field, such as a length, a version, flags or permissions.
const INT_BYTES: usize = 4;

/// How much fits into one transaction of a session. ZooKeeper closes the connection if a request is
/// too large.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestLimit {
    /// The maximum total size of the writes in one transaction. This is the request limit minus the
    /// framing of the transaction.
    pub max_bytes: usize,
    /// Like `max_bytes`, for a server with the default `jute.maxbuffer`.
    pub default_bytes: usize,
    chroot_bytes: usize,
}

/// A limit above which ZooKeeper refuses writes, if its servers have `enforceQuota`. Clients cannot
/// see that setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HardQuota {
    /// The top of the subtree to which the quota applies. If that subtree begins above the
    /// requested scope, this is the scope instead.
    pub path: ZnodePath,
    pub unit: QuotaUnit,
    pub limit: u64,
    pub used: u64,
}

impl HardQuota {
    /// Warns if writes would exceed the limit. They add `total_growth` in the end, and one of them
    /// adds `single_growth`: a move within the subtree adds nothing in total, but still needs room
    /// for its first copy.
    pub fn warning(&self, total_growth: i64, single_growth: i64) -> Option<Warning> {
        let needed = [total_growth, single_growth]
            .into_iter()
            .filter(|growth| *growth > 0)
            .map(|growth| self.used.saturating_add_signed(growth))
            .find(|needed| *needed > self.limit)?;

        Some(Warning::AboveHardQuota {
            path: (&self.path).into(),
            unit: self.unit,
            limit: self.limit,
            needed,
        })
    }
}

impl RequestLimit {
    /// `request_bytes` is the size of the largest request that is sent to the server.
    pub fn new(request_bytes: usize, chroot: &ZnodePath) -> Self {
        let chroot_bytes = if chroot.is_root() {
            0
        } else {
            chroot.as_str().len()
        };

        let frame_bytes = REQUEST_HEADER_BYTES + MULTI_HEADER_BYTES;
        let max_bytes = request_bytes.saturating_sub(frame_bytes);
        Self {
            max_bytes,
            default_bytes: max_bytes.min(DEFAULT_PACKET_BYTES - frame_bytes),
            chroot_bytes,
        }
    }

    /// Returns the exact size of an operation that creates a znode without a TTL. This is also an
    /// upper bound for checking, deleting or changing that znode, because those operations have no
    /// ACL and one or two integers fewer.
    pub fn write_bytes(&self, path: &ZnodePath, data_len: usize, acl: &[AclEntry]) -> usize {
        // The three integers of an ACL entry are its permissions and the lengths of its two
        // strings. The list of entries begins with one more integer, their number.
        let entry_bytes = |entry: &AclEntry| 3 * INT_BYTES + entry.scheme.len() + entry.id.len();
        let acl_bytes: usize = acl.iter().map(entry_bytes).sum();
        self.set_data_bytes(path, data_len) + INT_BYTES + acl_bytes
    }

    /// The exact size of replacing the data of a znode.
    pub fn set_data_bytes(&self, path: &ZnodePath, data_len: usize) -> usize {
        self.path_bytes(path) + INT_BYTES + data_len
    }

    /// Returns the size of an operation that has only a path and one integer, such as a deletion
    /// with its version. A read is 3 bytes smaller, because it has a one-byte watch flag instead of
    /// the integer.
    pub fn path_bytes(&self, path: &ZnodePath) -> usize {
        MULTI_HEADER_BYTES + INT_BYTES + self.chroot_bytes + path.as_str().len() + INT_BYTES
    }
}
