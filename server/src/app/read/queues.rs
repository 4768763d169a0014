//! Answers requests about queues and their items.

use std::time::Duration;

use zooscope_model::views::{CountBy, ItemPageQuery};
use zooscope_protocol::Refusal;
use zooscope_protocol::action::job::QueueFilter;
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::api::request::{QueueItemsRequest, QueueRequest, QueuesRequest};
use zooscope_protocol::api::{ItemPage, Page, QueueBody};
use zooscope_protocol::stream::view::{ItemStart, ListQuery, QueueQuery};

use super::{Read, Source, check_limit, invalid_path, page_body};
use crate::app::item_selection::{parse_parameter, scan_items};

/// How long a list reads long data. It must be answered before the timeout of its route.
const LIST_READ_TIME: Duration = Duration::from_secs(20);

impl Read for QueuesRequest {
    async fn answer(self, source: Source) -> Result<Page<QueueBody>, Refusal> {
        let after = self.after.as_deref().map(str::parse).transpose();
        let after = after.map_err(invalid_path)?;
        let query = ListQuery {
            after: after.as_ref(),
            ..ListQuery::first(&self.q, self.sort, check_limit(self.limit, 500)?)
        };

        let revision = source.visible.revision_at(self.at).await?;
        let page = revision.get(&query);

        let now = self.at.unwrap_or_else(|| source.visible.now());
        let body = |queue| QueueBody::at(queue, now);
        Ok(page_body(revision.id(), page, body))
    }
}

impl Read for QueueRequest {
    async fn answer(self, source: Source) -> Result<QueueBody, Refusal> {
        let source = source.at(self.at).await?;
        let detail = source.visible.revision().get(&QueueQuery {
            path: &self.path,
            start: ItemStart::Index(0),
            limit: 0,
        });

        let body = QueueBody::of_detail(detail, source.visible.now());
        body.ok_or_else(|| source.visible.missing_queue(&self.path).into())
    }
}

impl Read for QueueItemsRequest {
    async fn answer(self, source: Source) -> Result<ItemPage, Refusal> {
        let limit = check_limit(self.limit, 100)?;
        let context = &source.context;
        let permit = self.all_data.then(|| {
            let permit = context.app.searches.acquire(&context.principal);
            permit.ok_or(RequestRefusal::TooManySearches)
        });
        let permit = permit.transpose()?;

        let visible = source.visible.at(self.at, None).await?;
        let revision = visible.revision();
        let filter = QueueFilter {
            queue: self.path.clone(),
            filter: self.filter.filter(|text| !text.trim().is_empty()),
            ..QueueFilter::default()
        };

        let mut items = scan_items(
            &visible,
            revision,
            filter,
            if self.all_data {
                LIST_READ_TIME
            } else {
                Duration::ZERO
            },
            move |revision, scan| {
                let _permit = permit;
                let count_by = self.count_by.as_deref().filter(|field| !field.is_empty());
                let count_by =
                    count_by.map(|field| parse_parameter("count_by", field, CountBy::parse));

                Ok(revision.get(&ItemPageQuery {
                    scan,
                    after: self.after.as_deref(),
                    limit,
                    count_by: count_by.transpose()?.as_ref(),
                    lists_fields: self.fields,
                }))
            },
        )
        .await?;

        visible.check_rows(&mut items.page.items, &self.path).await;
        Ok(items)
    }
}
