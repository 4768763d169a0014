//! The list of problems, and one problem with its incidents.

use axum::Json;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use schemars::JsonSchema;
use serde::Deserialize;
use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::problem::{ProblemDetail, ProblemKey, ProblemList};
use zooscope_protocol::view::ProblemFilter;
use zooscope_protocol::{FindingCode, Severity, Timestamp};

use super::extractors::{Query, accepts, parse_limit, parse_path};
use super::incidents::with_actions;
use super::{Problem, report};
use crate::app::{ClusterContext, VisibleCluster};

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ProblemsParameters {
    open: Option<bool>,
    /// The code of the cause or of a symptom.
    code: Option<FindingCode>,
    /// The lowest severity.
    severity: Option<Severity>,
    path: Option<String>,
    /// A part of the title, or of a client's name, address or session.
    q: Option<String>,
    at: Option<Timestamp>,
    limit: Option<u32>,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ProblemParameters {
    key: String,
    at: Option<Timestamp>,
}

/// The open problems by harm, then the others.
pub(super) async fn list(
    cluster: VisibleCluster,
    Query(query): Query<ProblemsParameters>,
) -> Result<Json<ProblemList>, Problem> {
    let path = query.path.as_deref().map(parse_path).transpose()?;
    let limit = parse_limit(query.limit, 100)?;
    let filter = ProblemFilter {
        open: query.open,
        code: query.code,
        severity: query.severity,
        path,
        query: query.q.unwrap_or_default(),
        limit: u32::try_from(limit).unwrap_or(u32::MAX),
    };

    Ok(Json(cluster.problems_at(query.at).await.list(&filter)))
}

/// One problem with its incidents, also as Markdown.
pub(super) async fn get(
    context: ClusterContext,
    Query(ProblemParameters { key, at }): Query<ProblemParameters>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let problems = context.visible().problems_at(at).await;
    let history = problems.find(&ProblemKey(key));
    let history = history.ok_or(ReadRefusal::NoSuchProblem)?;

    if accepts(&headers, "text/markdown") {
        return Ok(report::respond(&context, history, at).await);
    }

    let detail = ProblemDetail {
        problem: history.row,
        incidents: with_actions(&context, history.records).await,
    };
    Ok(Json(detail).into_response())
}
