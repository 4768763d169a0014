//! The handler that downloads the data of a znode as a file.

use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use zooscope_protocol::Bytes;
use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::api::request::NodeDataRequest;
use zooscope_protocol::fact::Verbatim;

use super::HttpError;
use super::download::file_headers;
use super::extractors::Query;
use crate::app::{VisibleCluster, read_refusal};

pub(super) async fn download(
    cluster: VisibleCluster,
    headers: HeaderMap,
    Query(NodeDataRequest { path, at }): Query<NodeDataRequest>,
) -> Result<Response, HttpError> {
    let cluster = cluster.at(at, None).await?;
    let mut node = cluster.read_node(&path).await?;
    if !cluster.revision().visibility().can_see_data(&path) {
        let path = Verbatim::new(path.as_str());
        return Err(ReadRefusal::DataMasked { path }.into());
    }
    if !node.readable {
        return Err(ReadRefusal::ZnodeUnreadable.into());
    }

    if node.truncated {
        // Reading the full data from ZooKeeper has failed, and the mirror has only its beginning.
        // Read again, to get either the data or the error.
        let read = cluster.read_data(&path).await;
        let (data, stat) = read.map_err(|error| read_refusal(&error))?;
        node.data = Bytes(data.unwrap_or_default());
        node.stat = stat;
    }

    let etag = format!("\"{}-{}\"", node.stat.czxid, node.stat.version);
    if headers
        .get(header::IF_NONE_MATCH)
        .is_some_and(|known| known.as_bytes() == etag.as_bytes())
    {
        return Ok((StatusCode::NOT_MODIFIED, [(header::ETAG, etag)]).into_response());
    }
    let file = file_headers("application/octet-stream", path.name());
    Ok(([(header::ETAG, etag)], file, node.data.0).into_response())
}
