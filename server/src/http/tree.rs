//! Znodes: one with its data and ACL, and pages of children.

use axum::Json;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use schemars::JsonSchema;
use serde::Deserialize;
use zooscope_cluster::zookeeper::Error;
use zooscope_model::Record;
use zooscope_model::views::StoredQuery;
use zooscope_protocol::action::refusal::{ReadRefusal, RequestRefusal};
use zooscope_protocol::api::{ChildrenBody, NodeBody, Page, ZnodeValue};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::view::{ChildPage, ChildPageQuery, WatchersQuery};
use zooscope_protocol::znode::ChildSort;
use zooscope_protocol::{Bytes, ChildRange, Node, Timestamp, ZnodePath};

use super::HttpError;
use super::download::file_headers;
use super::extractors::{PathAtQuery, Query, VisibleCluster, parse_limit, parse_path};

const DEFAULT_DATA_BYTES: usize = 256 * 1024;
const MAX_DATA_BYTES: usize = 16 * 1024 * 1024;
const MAX_VALUES: usize = 1_000;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NodeParameters {
    path: String,
    bytes: Option<usize>,
    at: Option<Timestamp>,
}

/// A znode with the first `bytes` bytes of its data, and the sessions that watch it.
pub(super) async fn node(
    cluster: VisibleCluster,
    Query(NodeParameters { path, bytes, at }): Query<NodeParameters>,
) -> Result<Json<NodeBody>, HttpError> {
    let path = parse_path(&path)?;
    let bytes = bytes.unwrap_or(DEFAULT_DATA_BYTES);
    if bytes > MAX_DATA_BYTES {
        return Err(RequestRefusal::TooManyBytes {
            max: MAX_DATA_BYTES as u64,
        }
        .into());
    }

    let cluster = cluster.at(at, None).await?;
    let mut node = read_node(&cluster, &path).await?;
    node.truncated |= node.data.0.len() > bytes;
    node.data.0.truncate(bytes);

    // Waiting for the servers would slow down every script that reads many znodes.
    cluster.request_watchers(&path);
    let watchers = cluster.revision().get(&WatchersQuery(&path));
    Ok(Json(NodeBody { node, watchers }))
}

/// The data of a znode as a file.
pub(super) async fn data(
    cluster: VisibleCluster,
    headers: HeaderMap,
    Query(PathAtQuery { path, at }): Query<PathAtQuery>,
) -> Result<Response, HttpError> {
    let path = parse_path(&path)?;
    let cluster = cluster.at(at, None).await?;
    let mut node = read_node(&cluster, &path).await?;
    if !cluster.revision().visibility().can_see_data(&path) {
        return Err(masked(&path));
    }
    if !node.readable {
        return Err(ReadRefusal::ZnodeUnreadable.into());
    }

    if node.truncated {
        // The read failed, and the mirror has only the start of the data. A second one succeeds or tells why.
        let read = cluster.read_data(&path).await;
        let (data, stat) = read.map_err(|error| HttpError::read_failed(&error))?;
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

/// The earlier values of a znode that the console has seen, the newest first. Also for a deleted znode.
pub(super) async fn values(
    cluster: VisibleCluster,
    Query(PathAtQuery { path, at }): Query<PathAtQuery>,
) -> Result<Json<Vec<ZnodeValue>>, HttpError> {
    let path = parse_path(&path)?;
    let cluster = cluster.at(at, None).await?;
    let revision = cluster.revision();
    let exists = revision.get(&StoredQuery(&path)).is_some();
    let values = cluster.earlier_values(&path);
    if exists && !revision.visibility().can_see_data(&path) {
        return Err(masked(&path));
    }
    if !exists && values.is_empty() {
        return Err(no_node(&path));
    }

    let value = |Record { stat, data, .. }| ZnodeValue {
        version: stat.version,
        mzxid: stat.mzxid,
        modified: stat.mtime,
        complete: usize::try_from(stat.data_length).is_ok_and(|length| length == data.len()),
        data: Bytes(data.to_vec()),
    };

    Ok(Json(
        values.into_iter().take(MAX_VALUES).map(value).collect(),
    ))
}

fn masked(path: &ZnodePath) -> HttpError {
    HttpError::from(ReadRefusal::DataMasked {
        path: Verbatim::new(path.as_str()),
    })
}

async fn read_node(cluster: &VisibleCluster, path: &ZnodePath) -> Result<Node, HttpError> {
    cluster.read_node(path).await.map_err(|error| match error {
        Error::NoNode => no_node(path),
        error => HttpError::read_failed(&error),
    })
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ChildrenParameters {
    path: String,
    #[serde(default)]
    q: String,
    #[serde(default)]
    sort: ChildSort,
    #[serde(default)]
    values: bool,
    after: Option<String>,
    limit: Option<u32>,
    at: Option<Timestamp>,
}

pub(super) async fn children(
    cluster: VisibleCluster,
    Query(query): Query<ChildrenParameters>,
) -> Result<Json<ChildrenBody>, HttpError> {
    let path = parse_path(&query.path)?;
    let limit = parse_limit(query.limit, 500)? as u32;
    let cluster = cluster.at(query.at, None).await?;
    let ChildrenParameters {
        q,
        sort,
        values,
        after,
        ..
    } = query;
    let range = ChildRange {
        query: q,
        sort,
        values,
        ..ChildRange::first(path, limit)
    };

    let revision = cluster.revision();
    let found = revision
        .get(&ChildPageQuery {
            range: &range,
            after: after.as_deref(),
        })
        .ok_or_else(|| no_node(&range.path))?;
    let ChildPage {
        total,
        sort,
        rows: items,
        next,
    } = found;

    Ok(Json(ChildrenBody {
        page: Page {
            revision: revision.id(),
            total,
            items,
            next,
        },
        sort,
    }))
}

pub(super) fn no_node(path: &ZnodePath) -> HttpError {
    HttpError::from(ReadRefusal::NoSuchZnode {
        path: Verbatim::new(path.as_str()),
    })
}
