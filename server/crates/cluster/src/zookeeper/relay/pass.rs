//! Proves to the relay that a connection comes from this process, even on systems that don't report
//! the user of a socket.
//!
//! The client (0.11.2, `Session::start_once`) sends its `auth` requests right after the
//! `ConnectRequest`, without waiting for the response. The first of them carries a secret, the
//! *pass*. The relay answers that request itself, so ZooKeeper never sees the secret.

use std::io;

use tokio::io::AsyncRead;
use zooscope_host::secret::{Secret, random_id};

use super::read_frame;

/// The maximum size of the request with the pass, which is enough for the header, the scheme and
/// the secret.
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

    /// Reads the client's next request, and returns the reply to send. Returns `None` if the
    /// request does not end with the secret.
    pub(super) async fn check(
        &self,
        client: &mut (impl AsyncRead + Unpin),
    ) -> io::Result<Option<Vec<u8>>> {
        let request = read_frame(client, MAX_PASS_BYTES).await?;
        let start = request.len().saturating_sub(self.secret().len());
        let is_valid = self.0.matches(&String::from_utf8_lossy(&request[start..]));

        // The reply consists of the request's xid, followed by the zxid and the error code.
        let xid = request.first_chunk::<4>().filter(|_| is_valid);
        Ok(xid.map(|xid| [&xid[..], &[0; 12]].concat()))
    }
}
