//! Forwards requests to the server, with two changes that the client (0.11.2) cannot make itself.
//!
//! First, the relay replaces `create2` with `create` in transactions, because the client always
//! sends `create2` there and ZooKeeper 3.4 does not know it. Both have the same arguments, and the
//! console does not use the stat that `create2` adds to the result. Second, the client cannot send
//! `null` as data, so the relay replaces the placeholder [`NULL_DATA`] with `null`.

use std::io;
use std::ops::Range;
use std::sync::LazyLock;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader, BufWriter};
use tokio::sync::watch;
use zooscope_host::secret::random_id;

use super::closing::EXITING;
use super::fields::{
    CHECK, CREATE, CREATE_CONTAINER, CREATE_TTL, CREATE2, DELETE, Fields, MULTI, SET_DATA,
};
use super::replies::PendingReads;
use super::{BUFFER_BYTES, MAX_REQUEST_BYTES, read_frame, with_length};

/// Data that is replaced by `null` in `setData` and in transactions. It is random and never leaves
/// the process, so no znode has it.
pub(in crate::zookeeper) static NULL_DATA: LazyLock<String> = LazyLock::new(random_id);

pub(super) enum RequestsEnd {
    ClientClosed,
    /// The connection is still open, and the server has received only whole requests.
    ProcessExits,
}

/// Forwards requests until the client closes its side or the process exits, and counts each of them
/// in `unanswered`.
pub(super) async fn forward_requests(
    client: impl AsyncRead + Unpin,
    server: impl AsyncWrite + Unpin,
    reads: &PendingReads,
    unanswered: &watch::Sender<u64>,
) -> io::Result<RequestsEnd> {
    let mut client = BufReader::with_capacity(BUFFER_BYTES, client);
    let mut server = BufWriter::with_capacity(BUFFER_BYTES, server);
    loop {
        let request = read_frame(&mut client, MAX_REQUEST_BYTES);
        let mut request = match EXITING.run_until_cancelled(request).await {
            Some(Ok(request)) => request,
            Some(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => {
                server.shutdown().await?;
                return Ok(RequestsEnd::ClientClosed);
            }
            Some(Err(error)) => return Err(error),
            None => {
                server.flush().await?;
                return Ok(RequestsEnd::ProcessExits);
            }
        };

        let mut unused = Vec::new();
        rewrite(&mut request, reads, &mut unused);
        remove_ranges(&mut request, &unused);

        unanswered.send_modify(|count| *count += 1);
        server.write_all(&with_length(&request)).await?;
        if client.buffer().is_empty() {
            server.flush().await?;
        }
    }
}

/// Rewrites a request in place, and notes in `reads` if it asks for data. The byte ranges that must
/// then be removed from the request are added to `unused`, in order. If the request cannot be
/// parsed, this stops early and returns `None`.
fn rewrite(request: &mut [u8], reads: &PendingReads, unused: &mut Vec<Range<usize>>) -> Option<()> {
    let mut fields = Fields::new(request);
    let xid = fields.int()?;
    let operation = fields.int()?;
    reads.add(xid, operation);

    match operation {
        SET_DATA => rewrite_arguments(&mut fields, operation, unused),
        MULTI => loop {
            let operation = fields.int()?;
            if operation == CREATE2 {
                fields.replace_int(CREATE);
            }
            if fields.skip_multi_flags()? {
                return Some(());
            }
            rewrite_arguments(&mut fields, operation, unused)?;
        },
        _ => Some(()),
    }
}

/// Moves past the arguments of one operation, and replaces its data with `null` if that is
/// [`NULL_DATA`].
fn rewrite_arguments(
    fields: &mut Fields<'_>,
    operation: i32,
    unused: &mut Vec<Range<usize>>,
) -> Option<()> {
    // Skip the path.
    fields.skip_buffer()?;

    match operation {
        CHECK | DELETE => {}
        SET_DATA => fields.nullify_buffer(NULL_DATA.as_bytes(), unused)?,
        CREATE2 | CREATE_CONTAINER | CREATE_TTL => {
            fields.nullify_buffer(NULL_DATA.as_bytes(), unused)?;
            for _ in 0..fields.int()? {
                let _permissions = fields.int()?;
                // Skip the scheme and the id of the ACL entry.
                fields.skip_buffer()?;
                fields.skip_buffer()?;
            }
        }
        _ => return None,
    }

    // The remaining fields are the version or the flags, and for `CREATE_TTL` also the TTL.
    let rest = if operation == CREATE_TTL { 12 } else { 4 };
    fields.skip(rest).map(drop)
}

/// Removes byte ranges from a request. The ranges must be in order, and must not overlap.
fn remove_ranges(request: &mut Vec<u8>, ranges: &[Range<usize>]) {
    let Some(first) = ranges.first() else {
        return;
    };

    let mut length = first.start;
    for (index, range) in ranges.iter().enumerate() {
        let end = ranges
            .get(index + 1)
            .map_or(request.len(), |next| next.start);
        request.copy_within(range.end..end, length);
        length += end - range.end;
    }
    request.truncate(length);
}
