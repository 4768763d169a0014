//! Defines the largest request that each kind of server accepts, and computes the size of the
//! writes in a request.

use zooscope_model::RequestLimit;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::action::CreateMode;

use super::{ServerKind, Write};

/// The largest request that the console ever sends, even to servers with a higher limit.
pub(super) const MAX_REQUEST_BYTES: usize = 16 * 1024 * 1024;
/// The largest request for servers before 3.6. These servers accept requests that then exceed their
/// own limit when forwarded to peers and written to the log (ZOOKEEPER-3496).
const MAX_OLD_REQUEST_BYTES: usize = 512 * 1024;

const TTL_BYTES: usize = 8;
/// The encoded size of the console's ACL, `auth:` and `world:anyone`. Each entry also has its
/// permissions and two string lengths.
const CONSOLE_ACL_BYTES: usize = 6 * size_of::<i32>() + "authworldanyone".len();

pub(super) fn request_limit(server: ServerKind, chroot: &ZnodePath) -> RequestLimit {
    let request_bytes = if server == ServerKind::Old {
        MAX_OLD_REQUEST_BYTES
    } else {
        MAX_REQUEST_BYTES
    };

    RequestLimit::new(request_bytes, chroot)
}

impl Write {
    /// Returns the size of this write in a transaction, in bytes.
    pub fn size(&self, limit: RequestLimit) -> usize {
        let data_len = |data: &Option<Vec<u8>>| data.as_ref().map_or(0, Vec::len);
        match self {
            Self::Check(path, _) | Self::Delete(path, _) => limit.path_bytes(path),
            Self::Data(path, _, data) => limit.set_data_bytes(path, data_len(data)),
            Self::Create {
                path,
                data,
                acl,
                mode,
            } => {
                let has_ttl = matches!(mode, CreateMode::Ttl(_));
                let ttl_bytes = if has_ttl { TTL_BYTES } else { 0 };
                let bytes = match acl {
                    Some(acl) => limit.write_bytes(path, data_len(data), acl),
                    None => limit.write_bytes(path, data_len(data), &[]) + CONSOLE_ACL_BYTES,
                };
                bytes + ttl_bytes
            }
        }
    }
}
