//! Shows the relay that a connection is from this process, also on systems that don't report the user of a socket.
//!
//! The client (0.11.2, `Session::start_once`) sends its `auth` requests right after the `ConnectRequest`, without waiting for the
//! response. The first one carries a secret. The relay answers it, so ZooKeeper never sees it.

use std::io;

use tokio::io::AsyncRead;
use zooscope_host::secret::{Secret, random_id};

use super::read_frame;

/// Leaves room for the header, the scheme and the secret.
const MAX_PASS_BYTES: usize = 256;

/// The secret of one relay.
#[derive(Debug, Clone)]
pub(in crate::zookeeper) struct Pass(Secret);

impl Pass {
    pub(in crate::zookeeper) const SCHEME: &str = "zooscope-relay";

    pub(super) fn new() -> Self {
        Self(Secret::new(random_id()))
    }

    pub(in crate::zookeeper) fn secret(&self) -> &[u8] {
        self.0.expose().as_bytes()
    }

    /// Reads the next request, and returns its reply. `None` if it does not end with the secret.
    pub(super) async fn check(
        &self,
        client: &mut (impl AsyncRead + Unpin),
    ) -> io::Result<Option<Vec<u8>>> {
        let request = read_frame(client, MAX_PASS_BYTES).await?;
        let start = request.len().saturating_sub(self.secret().len());
        let is_valid = self.0.matches(&String::from_utf8_lossy(&request[start..]));

        // The xid of the request, then the zxid and the error code.
        let xid = request.first_chunk::<4>().filter(|_| is_valid);
        Ok(xid.map(|xid| [&xid[..], &[0; 12]].concat()))
    }
}
