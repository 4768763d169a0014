//! Carries the tokens of a Kerberos login in ZooKeeper's `sasl` requests, before the client gets
//! the connection.

use super::{HEADER_BYTES, Stream, read_frame, with_length, write_frame};
use crate::zookeeper::kerberos::{Exchange, LoginError};

/// The operation code of a SASL request (`ZooDefs.OpCode.sasl`).
const SASL: i32 = 102;
/// The xid of the login requests. The server only echoes it, so it does no harm if the client uses
/// the same xid later.
const XID: i32 = 1;
const MAX_REPLY_BYTES: usize = 64 * 1024;

/// Logs in with Kerberos, in the three rounds of RFC 4752.
pub(super) async fn log_in(server: &mut Stream, exchange: &Exchange) -> Result<(), LoginError> {
    let refused = || LoginError::TicketRefused(exchange.service.clone());

    let proof = send_token(server, &exchange.request)
        .await
        .ok_or_else(refused)?;
    if proof.is_empty() {
        return Err(LoginError::NoSasl);
    }

    let last_token = exchange.finish(&proof)?;

    // An empty token makes the server offer its security layers. The last token then declines them
    // all.
    send_token(server, &[]).await.ok_or_else(refused)?;
    send_token(server, &last_token).await.ok_or_else(refused)?;
    Ok(())
}

/// Sends a SASL token and returns the server's token. Returns `None` if the server returns an error
/// or closes the connection.
async fn send_token(server: &mut Stream, token: &[u8]) -> Option<Vec<u8>> {
    let request = [
        &XID.to_be_bytes()[..],
        &SASL.to_be_bytes(),
        &with_length(token),
    ]
    .concat();
    write_frame(server, &request).await.ok()?;

    let reply = read_frame(server, MAX_REPLY_BYTES).await.ok()?;
    let (error_code, rest) = reply.get(HEADER_BYTES..)?.split_first_chunk()?;
    let (_length, token) = rest.split_first_chunk::<4>()?;
    (i32::from_be_bytes(*error_code) == 0).then(|| token.to_vec())
}
