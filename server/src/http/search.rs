//! The search for znodes.

use std::time::{Duration, Instant};

use axum::Json;
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::runtime::Handle;
use zooscope_model::SearchQuery;
use zooscope_model::views::SearchPageQuery;
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::search::SearchPage;
use zooscope_protocol::{Timestamp, ZnodePath};

use super::HttpError;
use super::extractors::{Query, bad_path, parse_limit};
use crate::app::ClusterContext;

const MAX_QUERY_BYTES: usize = 1024;
const MAX_SEARCH_TIME: Duration = Duration::from_millis(250);

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SearchParameters {
    q: String,
    #[serde(default)]
    all_data: bool,
    after: Option<String>,
    limit: Option<u32>,
    at: Option<Timestamp>,
}

pub(super) async fn search(
    context: ClusterContext,
    Query(parameters): Query<SearchParameters>,
) -> Result<Json<SearchPage>, HttpError> {
    let limit = parse_limit(parameters.limit, 100)?;
    let after = parameters.after.as_deref().map(ZnodePath::parse);
    let after = after.transpose().map_err(bad_path)?;
    if parameters.q.len() > MAX_QUERY_BYTES {
        return Err(RequestRefusal::SearchTooLong {
            max_bytes: MAX_QUERY_BYTES as u64,
        }
        .into());
    }

    let permits = context.app.searches.acquire(&context.principal);
    let permits = permits.ok_or(RequestRefusal::TooManySearches)?;

    let cluster = context.visible().at(parameters.at, None).await?;
    let runtime = Handle::current();

    // The search continues if the request is dropped. The server waits for it when it stops.
    let search = context.app.tasks.spawn_blocking(move || {
        let _permits = permits;
        let query =
            SearchQuery::parse(&parameters.q).map_err(|error| RequestRefusal::InvalidQuery {
                error: Verbatim::new(error.to_string()),
            })?;

        let read_data = |path: &ZnodePath| {
            let read = parameters
                .all_data
                .then(|| runtime.block_on(cluster.read_data(path)))?;
            // The page counts znodes that could not be read.
            read.ok().map(|(data, _)| data.unwrap_or_default())
        };

        let revision = cluster.revision();
        let deadline = Instant::now() + MAX_SEARCH_TIME;
        Ok(Json(revision.get(&SearchPageQuery {
            query: &query,
            after: after.as_ref(),
            limit,
            now: cluster.now(),
            is_time_up: &|| Instant::now() >= deadline,
            read_data: &read_data,
        })))
    });

    search
        .await
        .map_err(|error| HttpError::log("a search crashed", &error))?
}
