//! Comparisons of a subtree or an uploaded export with a target subtree.

use axum::Json;
use schemars::JsonSchema;
use serde::Deserialize;
use zooscope_protocol::action::refusal::FileRefusal;
use zooscope_protocol::compare::{ComparedZnode, Comparison, TreeSource};

use super::HttpError;
use super::extractors::{Query, parse_limit, parse_path};
use crate::app::ClusterContext;
use crate::compare::{Kept, compare, compare_znode};

const DEFAULT_DIFFERENCES: u32 = 100;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct CompareQuery {
    /// The top of the target.
    path: String,
    source: Option<String>,
    source_cluster: Option<String>,
    upload: Option<String>,
    acl: Option<bool>,
    after: Option<u32>,
    limit: Option<u32>,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ZnodeQuery {
    /// The top of the target.
    path: String,
    source: Option<String>,
    source_cluster: Option<String>,
    upload: Option<String>,
    /// The path of the znode in the target.
    znode: String,
}

pub(super) async fn differences(
    context: ClusterContext,
    Query(query): Query<CompareQuery>,
) -> Result<Json<Comparison>, HttpError> {
    let source = parse_source(query.source, query.source_cluster, query.upload)?;
    let target = parse_path(&query.path)?;
    let after = query.after.unwrap_or(0) as usize;
    let limit = parse_limit(query.limit, DEFAULT_DIFFERENCES)?;

    let kept = Kept::Page { after, limit };
    let compared = compare(&context, &source, &target, query.acl, kept).await?;

    Ok(Json(compared.page(after, limit)))
}

pub(super) async fn znode(
    context: ClusterContext,
    Query(query): Query<ZnodeQuery>,
) -> Result<Json<ComparedZnode>, HttpError> {
    let source = parse_source(query.source, query.source_cluster, query.upload)?;
    let target = parse_path(&query.path)?;
    let path = parse_path(&query.znode)?;

    Ok(Json(
        compare_znode(&context, &source, &target, &path).await?,
    ))
}

fn parse_source(
    path: Option<String>,
    cluster: Option<String>,
    upload: Option<String>,
) -> Result<TreeSource, HttpError> {
    match (path, cluster, upload) {
        (None, None, Some(upload)) => Ok(TreeSource::Upload { upload }),
        (Some(path), cluster, None) => Ok(TreeSource::Subtree {
            cluster,
            path: parse_path(&path)?,
        }),
        _ => Err(FileRefusal::OneSourceRequired.into()),
    }
}
