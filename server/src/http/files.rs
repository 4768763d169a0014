//! A data directory: its period and gaps, the logged changes, and their totals.

use axum::Json;
use schemars::JsonSchema;
use serde::Deserialize;
use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::files::{ChangePage, FilesSummary, Total, TotalsBy};
use zooscope_protocol::{SessionId, Zxid};

use super::HttpError;
use super::extractors::{Query, VisibleCluster, parse_limit, parse_path};
use crate::app::ChangeSelection;

const DEFAULT_DEPTH: u8 = 2;

pub(super) async fn summary(cluster: VisibleCluster) -> Result<Json<FilesSummary>, HttpError> {
    Ok(Json(cluster.files_summary()?))
}

/// The summary as `zooscope open` prints it.
pub(super) async fn sentences(cluster: VisibleCluster) -> Result<Json<Vec<String>>, HttpError> {
    Ok(Json(cluster.files_summary()?.sentences()))
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct LoggedChangesParameters {
    path: Option<String>,
    #[serde(default)]
    subtree: bool,
    session: Option<SessionId>,
    before: Option<Zxid>,
    limit: Option<u32>,
}

/// The changes of a znode, a subtree or a session, the newest first.
pub(super) async fn changes(
    cluster: VisibleCluster,
    Query(query): Query<LoggedChangesParameters>,
) -> Result<Json<ChangePage>, HttpError> {
    let limit = parse_limit(query.limit, 50)?;
    let selection = ChangeSelection {
        path: query.path.as_deref().map(parse_path).transpose()?,
        subtree: query.subtree,
        session: query.session,
        before: query.before,
    };

    read(move || cluster.logged_changes(selection, limit)).await
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TotalsParameters {
    #[serde(default)]
    by: TotalsBy,
    depth: Option<u8>,
    limit: Option<u32>,
}

/// The paths or sessions with the most changes, or the errors of failed writes.
pub(super) async fn totals(
    cluster: VisibleCluster,
    Query(TotalsParameters { by, depth, limit }): Query<TotalsParameters>,
) -> Result<Json<Vec<Total>>, HttpError> {
    let limit = parse_limit(limit, 50)?;
    let depth = usize::from(depth.unwrap_or(DEFAULT_DEPTH));

    let mut totals = read(move || cluster.totals(by, depth)).await?;
    totals.0.truncate(limit);
    Ok(totals)
}

/// Going through a long log must not delay other requests.
async fn read<T: Send + 'static>(
    query: impl FnOnce() -> Result<T, ReadRefusal> + Send + 'static,
) -> Result<Json<T>, HttpError> {
    let answer = tokio::task::spawn_blocking(query).await;
    let answer = answer.map_err(|error| HttpError::log("cannot read the files", &error))?;
    Ok(Json(answer?))
}
