//! Receives uploaded export files. A file is checked while it arrives, and is never written to
//! disk.

use std::io::{self, Read};

use axum::Json;
use axum::body::Bytes;
use axum::extract::Request;
use tokio::sync::mpsc;
use zooscope_protocol::Role;
use zooscope_protocol::action::refusal::{FileRefusal, RequestRefusal};
use zooscope_protocol::tree::compare::{Upload, UploadOptions};

use super::HttpError;
use super::body::IncomingBody;
use super::extractors::Query;
use crate::app::ClusterContext;
use crate::tree_file::MAX_LINE_BYTES;

const MAX_QUEUED_CHUNKS: usize = 16;

/// Adapts the body of a request to `Read`, so that a blocking thread can parse it.
struct ChunkReader {
    chunks: mpsc::Receiver<Bytes>,
    current: Bytes,
}

pub(super) async fn create(
    context: ClusterContext,
    Query(options): Query<UploadOptions>,
    request: Request,
) -> Result<Json<Upload>, HttpError> {
    let ClusterContext { app, principal, .. } = context;
    let (head, body) = request.into_parts();
    let mut body = IncomingBody::new(&app, &head, body);

    if principal.role < Role::Operator {
        return Err(FileRefusal::UploadNotAllowed.into());
    }
    // Even a small file can have the longest line, because it may be compressed.
    let permit = body.reserve_window(MAX_LINE_BYTES as usize)?;

    let (sender, chunks) = mpsc::channel(MAX_QUEUED_CHUNKS);
    let reader = ChunkReader {
        chunks,
        current: Bytes::new(),
    };
    let upload = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        app.uploads
            .add(&principal.subject, options.name.as_deref(), reader)
    });

    let forwarded = forward(&mut body, sender).await;
    let upload = upload
        .await
        .map_err(|error| HttpError::log("cannot read an upload", &error))?;

    forwarded?;
    Ok(Json(upload?))
}

/// Passes the chunks of a body to the parser, until the body ends or the parser refuses the file.
async fn forward(
    body: &mut IncomingBody,
    sender: mpsc::Sender<Bytes>,
) -> Result<(), RequestRefusal> {
    while let Some(chunk) = body.next_chunk().await? {
        if sender.send(chunk).await.is_err() {
            break;
        }
    }
    Ok(())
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
