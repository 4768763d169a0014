//! Receives uploaded export files. A file is checked while it arrives, and is never written to
//! disk.

use std::io::{self, Read};
use std::time::Duration;

use axum::Json;
use axum::body::{Body, Bytes};
use axum::extract::Request;
use futures::StreamExt as _;
use tokio::sync::mpsc;
use tokio::time::timeout;
use zooscope_protocol::Role;
use zooscope_protocol::action::refusal::{FileRefusal, RequestRefusal};
use zooscope_protocol::tree::compare::Upload;

use super::HttpError;
use crate::access::Permission;
use crate::app::ClusterContext;
use crate::tree_file::MAX_FILE_BYTES;

const MAX_QUEUED_CHUNKS: usize = 16;
/// A client that sends nothing for this long is treated as if its file had ended.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Adapts the body of a request to `Read`, so that a blocking thread can parse it.
struct ChunkReader {
    chunks: mpsc::Receiver<Bytes>,
    current: Bytes,
}

pub(super) async fn create(
    context: ClusterContext,
    request: Request,
) -> Result<Json<Upload>, HttpError> {
    let (sender, chunks) = mpsc::channel(MAX_QUEUED_CHUNKS);
    let reader = ChunkReader {
        chunks,
        current: Bytes::new(),
    };

    let (is_within_limit, upload) =
        tokio::join!(forward(request.into_body(), sender), store(context, reader));
    if !is_within_limit {
        let max_bytes = MAX_FILE_BYTES;
        return Err(RequestRefusal::BodyTooLarge { max_bytes }.into());
    }

    upload.map(Json)
}

async fn store(context: ClusterContext, reader: ChunkReader) -> Result<Upload, HttpError> {
    let role = context.principal.role;
    let policy = context.app.authorizer.policy();
    if role < Role::Operator && !policy.allows_anywhere(role, Permission::Create, context.name()) {
        return Err(FileRefusal::UploadNotAllowed.into());
    }

    let ClusterContext { app, principal, .. } = context;
    let permit = app.running_uploads.acquire(&principal);
    let permit = permit.ok_or(FileRefusal::TooManyUploads)?;

    let upload = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        app.uploads.add(&principal.subject, reader)
    });
    let upload = upload
        .await
        .map_err(|error| HttpError::log("cannot read an upload", &error))?;

    Ok(upload?)
}

/// Passes the chunks of a body to `sender`, and returns whether the body is within the size limit.
/// It keeps reading after the parser has refused the file, because a client that is still sending
/// would not see the response.
async fn forward(body: Body, sender: mpsc::Sender<Bytes>) -> bool {
    let mut chunks = body.into_data_stream();
    let mut length = 0;

    while let Ok(Some(Ok(chunk))) = timeout(STALL_TIMEOUT, chunks.next()).await {
        length += chunk.len() as u64;
        if length > MAX_FILE_BYTES {
            return false;
        }
        sender.send(chunk).await.ok();
    }
    true
}

impl Read for ChunkReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty() {
            let Some(chunk) = self.chunks.blocking_recv() else {
                return Ok(0);
            };
            self.current = chunk;
        }

        let length = buffer.len().min(self.current.len());
        buffer[..length].copy_from_slice(&self.current.split_to(length));
        Ok(length)
    }
}
