//! Closes all sessions of this process before it exits.
//!
//! The client closes a session only once its last handle is dropped, and from a task that an
//! exiting process does not wait for. A session that stays open expires later, and several expiries
//! at once look like a fault of the network. So the relay sends the closing request itself.

use std::io;
use std::sync::LazyLock;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::with_length;

/// How long an exiting process waits for servers that do not answer.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The header of the request: an xid that the client never reaches, and `OpCode.closeSession`.
const CLOSE_SESSION: [i32; 2] = [i32::MAX, -11];

/// The tasks that serve the connections of all relays.
pub(super) static CONNECTIONS: LazyLock<TaskTracker> = LazyLock::new(TaskTracker::new);
pub(super) static EXITING: LazyLock<CancellationToken> = LazyLock::new(CancellationToken::new);

/// Closes every session that this process has with any ZooKeeper. No session can be opened
/// afterwards, so call this only just before the process exits.
pub async fn close_all_sessions() {
    EXITING.cancel();
    CONNECTIONS.close();
    tokio::time::timeout(CLOSE_TIMEOUT, CONNECTIONS.wait())
        .await
        .ok();
}

/// Asks the server to close the session, and waits until it has closed the connection. Leaving with
/// unread replies would reset the connection, and the server might never read the request.
pub(super) async fn close_session(
    from_server: &mut (impl AsyncRead + Unpin),
    to_server: &mut (impl AsyncWrite + Unpin),
) -> io::Result<()> {
    let request = CLOSE_SESSION.map(i32::to_be_bytes).concat();
    to_server.write_all(&with_length(&request)).await?;
    to_server.flush().await?;

    tokio::io::copy(from_server, &mut tokio::io::sink()).await?;
    Ok(())
}
