//! Answers searches for znodes.

use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use zooscope_model::views::{SearchPageQuery, TreeQuery};
use zooscope_model::{SearchQuery, Tree};
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::api::request::SearchRequest;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::tree::search::SearchPage;
use zooscope_protocol::{Refusal, ZnodePath};

use super::{Read, Source, check_limit, internal_error, invalid_path};
use crate::app::{Denial, VisibleCluster};

const MAX_QUERY_BYTES: usize = 1024;
const MAX_SEARCH_TIME: Duration = Duration::from_millis(250);

impl Read for SearchRequest {
    async fn answer(self, source: Source) -> Result<SearchPage, Refusal> {
        let limit = check_limit(self.limit, 100)?;
        let after = self.after.as_deref().map(ZnodePath::parse).transpose();
        let after = after.map_err(invalid_path)?;
        if self.q.len() > MAX_QUERY_BYTES {
            let max_bytes = MAX_QUERY_BYTES as u64;
            return Err(RequestRefusal::SearchTooLong { max_bytes }.into());
        }

        let Source {
            visible, context, ..
        } = source;
        let permit = context.app.searches.acquire(&context.principal);
        let permit = permit.ok_or(RequestRefusal::TooManySearches)?;

        let cluster = visible.at(self.at, None).await?;
        let runtime = Handle::current();

        // The search continues if the request is dropped, so it runs as a task that the server
        // waits for when it stops.
        let search = context.app.tasks.spawn_blocking(move || {
            let _permit = permit;
            let query =
                SearchQuery::parse(&self.q).map_err(|error| RequestRefusal::InvalidQuery {
                    error: Verbatim::new(error.to_string()),
                })?;

            let read_data = |path: &ZnodePath| {
                let read = || runtime.block_on(cluster.read_data(path));
                // A read error is not returned here, because the result page counts the znodes that
                // could not be read.
                let (data, _) = self.all_data.then(read)?.ok()?;
                Some(data.unwrap_or_default())
            };

            let revision = cluster.revision();
            let deadline = Instant::now() + MAX_SEARCH_TIME;
            let mut page = revision.get(&SearchPageQuery {
                query: &query,
                after: after.as_ref(),
                limit,
                now: cluster.now(),
                is_time_up: &|| Instant::now() >= deadline,
                read_data: &read_data,
            });

            let tree = revision.get(&TreeQuery);
            runtime.block_on(remove_withdrawn(&mut page, &cluster, &query, &tree));
            Ok(page)
        });

        search
            .await
            .map_err(|error| internal_error("a search crashed", &error))?
    }
}

/// Removes the data that the console may no longer read. Such a znode stays only if its path
/// matches.
async fn remove_withdrawn(
    page: &mut SearchPage,
    cluster: &VisibleCluster,
    query: &SearchQuery,
    tree: &Tree,
) {
    let verdicts = cluster
        .check_rows(&mut page.items, &ZnodePath::root())
        .await;

    page.items.retain(|item| {
        verdicts.denials.get(&item.path) != Some(&Denial::Withdrawn)
            || query.matches_without_data(tree, &item.path)
    });
}
