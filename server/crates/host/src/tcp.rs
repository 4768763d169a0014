//! Options of TCP sockets that only some systems have.

use std::io;
use std::time::Duration;

use tokio::net::TcpListener;

/// Makes the kernel close a connection whose client receives nothing for `timeout`, and limits the
/// unsent data in the socket's buffer. Accepted connections inherit both options.
///
/// A timeout on writes could not distinguish a stalled client from a slow one, because a write
/// succeeds only after a third of the send buffer is free.
///
/// # Errors
/// If the kernel refuses an option.
#[cfg(target_os = "linux")]
pub fn limit_stalls(
    listener: &TcpListener,
    timeout: Duration,
    max_unsent_bytes: u32,
) -> io::Result<()> {
    let socket = socket2::SockRef::from(listener);
    socket.set_tcp_user_timeout(Some(timeout))?;
    socket.set_tcp_notsent_lowat(max_unsent_bytes)
}

/// Does nothing. Only Linux closes the connection of a client that stops reading.
///
/// # Errors
/// Never.
#[cfg(not(target_os = "linux"))]
pub fn limit_stalls(
    _listener: &TcpListener,
    _timeout: Duration,
    _max_unsent_bytes: u32,
) -> io::Result<()> {
    Ok(())
}
