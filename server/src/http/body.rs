//! Reads the bodies of requests, within the limit of their route and the
//! [quota](crate::quota::BodyQuota) that all bodies share.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, BodyDataStream, Bytes, HttpBody as _};
use axum::extract::Request;
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::Response;
use futures::TryStreamExt as _;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};
use zooscope_protocol::Role;
use zooscope_protocol::action::refusal::RequestRefusal;

use super::middleware::RequestIdentity;
use crate::access::Principal;
use crate::app::App;
use crate::quota::SharedPermit;
use crate::tree_file::MAX_FILE_BYTES;

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;

/// A body of up to this size needs no quota, so that other requests can never keep out a sign-in or
/// a release. `limits.sockets` bounds the number of such bodies.
const MAX_FREE_BYTES: usize = 8 * KIB;
/// The memory that a request may take for each byte of its body. The edit of a znode takes the
/// most, because its plan and its answer have several copies of the data.
const MEMORY_PER_BYTE: u64 = 7;
/// The longest pause between two chunks of a body.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(600);

/// The size limit for the bodies of a route. A route gets one as an extension, or else has
/// [`Self::DEFAULT`].
#[derive(Debug, Clone, Copy)]
pub(super) struct BodyLimit {
    pub(super) max_bytes: usize,
    /// Whether a viewer has only the default limit.
    needs_operator: bool,
}

impl BodyLimit {
    const DEFAULT: Self = Self::new(64 * KIB);
    pub(super) const SIGN_IN: Self = Self::new(4 * KIB);
    /// This limit has room for 1,000 paths of 4,096 bytes.
    pub(super) const SELECTION: Self = Self::new(4 * MIB);
    /// This limit has room for the largest data of a znode in base64.
    pub(super) const PLAN: Self = Self::for_operators(24 * MIB);
    pub(super) const FILE: Self = Self::for_operators(MAX_FILE_BYTES as usize);

    const fn new(max_bytes: usize) -> Self {
        Self {
            max_bytes,
            needs_operator: false,
        }
    }

    const fn for_operators(max_bytes: usize) -> Self {
        Self {
            max_bytes,
            needs_operator: true,
        }
    }
}

/// The quota that one request has taken. It is returned when the last clone is dropped.
#[derive(Debug, Clone, Default)]
struct Reservation(Arc<Mutex<Vec<SharedPermit>>>);

/// A chunk of a response, which keeps the quota of its request until the client has received it.
struct ReservedChunk {
    chunk: Bytes,
    _reservation: Reservation,
}

impl AsRef<[u8]> for ReservedChunk {
    fn as_ref(&self) -> &[u8] {
        &self.chunk
    }
}

/// Keeps the quota of a body until the response is sent, because the handler and the response hold
/// copies of the body's content.
pub(super) async fn hold_quota(mut request: Request, next: Next) -> Response {
    let reservation = Reservation::default();
    request.extensions_mut().insert(reservation.clone());

    let response = next.run(request).await;
    if reservation.0.lock().is_empty() {
        return response;
    }

    response.map(|body| {
        Body::from_stream(body.into_data_stream().map_ok(move |chunk| {
            Bytes::from_owner(ReservedChunk {
                chunk,
                _reservation: reservation.clone(),
            })
        }))
    })
}

/// The body of a request while it arrives.
///
/// If it is dropped before its end, the rest is read and discarded in the background. A refusal can
/// then be sent at once, and still reaches a client that reads only after it has sent everything.
pub(super) struct IncomingBody {
    app: App,
    /// The caller, or `None` before a sign-in.
    principal: Option<Principal>,
    limit: BodyLimit,
    reservation: Reservation,
    /// The chunks that are still to come. `None` after the end or a failure of the body.
    chunks: Option<BodyDataStream>,
    /// The `Content-Length`, or 0 if the request has none.
    declared_bytes: usize,
    received_bytes: usize,
    deadline: Instant,
}

impl IncomingBody {
    pub(super) fn new(app: &App, head: &Parts, body: Body) -> Self {
        let extensions = &head.extensions;
        let identity = extensions.get::<RequestIdentity>();

        Self {
            app: app.clone(),
            principal: identity.and_then(|identity| identity.principal.clone().ok()),
            limit: extensions.get().copied().unwrap_or(BodyLimit::DEFAULT),
            reservation: extensions.get().cloned().unwrap_or_default(),
            declared_bytes: usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX),
            chunks: Some(body.into_data_stream()),
            received_bytes: 0,
            deadline: Instant::now() + TRANSFER_TIMEOUT,
        }
    }

    /// Reads the whole body into memory. A body with a `Content-Length` is refused before its first
    /// byte is read.
    pub(super) async fn read_all(mut self) -> Result<Vec<u8>, RequestRefusal> {
        self.check_size()?;

        let mut bytes = Vec::new();
        self.grow(&mut bytes, self.declared_bytes)?;
        while let Some(chunk) = self.next_chunk().await? {
            if self.received_bytes > bytes.capacity() {
                let doubled = self.received_bytes.next_power_of_two();
                self.grow(&mut bytes, doubled.min(self.limit.max_bytes))?;
            }
            bytes.extend_from_slice(&chunk);
        }

        Ok(bytes)
    }

    /// Takes quota for a parser that reads the body as a stream, and keeps at most `window_bytes`
    /// of it in memory. Most files need far less, so the free memory must suffice only for the
    /// other bodies.
    pub(super) fn reserve_window(
        &self,
        window_bytes: usize,
    ) -> Result<SharedPermit, RequestRefusal> {
        self.check_size()?;
        self.check_memory()?;
        self.acquire(window_bytes)
    }

    /// Returns the next chunk, or `None` at the end of the body.
    pub(super) async fn next_chunk(&mut self) -> Result<Option<Bytes>, RequestRefusal> {
        let Some(chunks) = &mut self.chunks else {
            return Ok(None);
        };

        let received = receive(chunks, self.deadline).await;
        match &received {
            Ok(Some(chunk)) => self.received_bytes += chunk.len(),
            Ok(None) | Err(_) => self.chunks = None,
        }

        self.check_size()?;
        received
    }

    fn check_size(&self) -> Result<(), RequestRefusal> {
        let bytes = self.declared_bytes.max(self.received_bytes);
        let role = self.principal.as_ref().map(|principal| principal.role);

        let is_large = bytes > BodyLimit::DEFAULT.max_bytes;
        if is_large && self.limit.needs_operator && role < Some(Role::Operator) {
            let max_bytes = BodyLimit::DEFAULT.max_bytes as u64;
            return Err(RequestRefusal::BodyNeedsOperator { max_bytes });
        }
        if bytes > self.limit.max_bytes {
            let max_bytes = self.limit.max_bytes as u64;
            return Err(RequestRefusal::BodyTooLarge { max_bytes });
        }
        Ok(())
    }

    /// Raises the capacity of the buffer, and first takes the quota for it.
    fn grow(&self, buffer: &mut Vec<u8>, capacity: usize) -> Result<(), RequestRefusal> {
        let charged = |capacity: usize| capacity.saturating_sub(MAX_FREE_BYTES);

        let added_bytes = charged(capacity) - charged(buffer.capacity());
        if added_bytes > 0 {
            let permit = self.acquire(added_bytes)?;
            self.check_memory()?;
            self.reservation.0.lock().push(permit);
        }

        buffer.reserve_exact(capacity - buffer.len());
        Ok(())
    }

    fn acquire(&self, bytes: usize) -> Result<SharedPermit, RequestRefusal> {
        let permit = self.app.bodies.acquire(self.principal.as_ref(), bytes);
        permit.ok_or(RequestRefusal::TooManyBodies)
    }

    /// Fails unless the free memory suffices for all bodies that have quota.
    fn check_memory(&self) -> Result<(), RequestRefusal> {
        let needed_bytes = self.app.bodies.used_bytes() as u64 * MEMORY_PER_BYTE;
        match self.app.memory.has_room_for(needed_bytes) {
            true => Ok(()),
            false => Err(RequestRefusal::NoMemoryForBody),
        }
    }
}

impl Drop for IncomingBody {
    fn drop(&mut self) {
        let Some(mut chunks) = self.chunks.take() else {
            return;
        };

        // A caller who is not signed in must not keep a connection busy for minutes.
        let deadline = match self.principal {
            Some(_) => self.deadline,
            None => Instant::now() + STALL_TIMEOUT,
        };
        let drain = async move { while let Ok(Some(_)) = receive(&mut chunks, deadline).await {} };
        tokio::spawn(self.app.stop.clone().run_until_cancelled_owned(drain));
    }
}

async fn receive(
    chunks: &mut BodyDataStream,
    deadline: Instant,
) -> Result<Option<Bytes>, RequestRefusal> {
    let deadline = deadline.min(Instant::now() + STALL_TIMEOUT);
    match timeout_at(deadline, chunks.try_next()).await {
        Ok(Ok(chunk)) => Ok(chunk),
        Ok(Err(_)) | Err(_) => Err(RequestRefusal::BodyIncomplete),
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use futures::{StreamExt as _, stream};
    use tokio::time::sleep;

    use super::*;

    /// Returns how many chunks are received from a client that never ends, and pauses this long
    /// before each chunk.
    async fn received_chunks(pause: Duration) -> usize {
        let chunks = stream::repeat(()).then(move |()| async move {
            sleep(pause).await;
            io::Result::Ok("x")
        });
        let mut chunks = Body::from_stream(chunks).into_data_stream();

        let deadline = Instant::now() + TRANSFER_TIMEOUT;
        let mut count = 0;
        while receive(&mut chunks, deadline).await.is_ok() {
            count += 1;
        }
        count
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_or_endless_body_is_given_up() {
        assert_eq!(received_chunks(Duration::from_secs(31)).await, 0);
        assert_eq!(received_chunks(Duration::from_secs(29)).await, 20);
    }
}
