//! The largest request for each kind of server, and the size of each write in it.

use zooscope_model::RequestLimit;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::action::CreateMode;

use super::{ServerKind, Write};

/// The console's own ceiling, for servers with a raised limit.
pub(super) const MAX_REQUEST_BYTES: usize = 16 * 1024 * 1024;
/// Before 3.6, a server accepts requests that then exceed the same limit on their way to its peers and its log (ZOOKEEPER-3496).
const MAX_OLD_REQUEST_BYTES: usize = 512 * 1024;

const TTL_BYTES: usize = 8;
/// `auth:` and `world:anyone`. Each entry has its permissions and two lengths.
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
    /// Its size in a transaction, in bytes.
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
