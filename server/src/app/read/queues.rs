//! Answers requests about queues and their items.

use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::api::request::{QueueItemsRequest, QueueRequest, QueuesRequest};
use zooscope_protocol::api::{Page, QueueBody};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::stream::view::{ItemStart, ListQuery, QueueQuery};
use zooscope_protocol::tree::item_page::{ItemPage, UndecidedItems};
use zooscope_protocol::{Refusal, ZnodePath};

use super::{Read, Source, check_limit, invalid_path, page_body};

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
        body.ok_or_else(|| missing_queue(&source, &self.path).into())
    }
}

impl Read for QueueItemsRequest {
    async fn answer(self, source: Source) -> Result<ItemPage, Refusal> {
        let limit = check_limit(self.limit, 100)?;
        let source = source.at(self.at).await?;
        let after = self.after.as_deref();

        let revision = source.visible.revision();
        let detail = revision.get(&QueueQuery {
            path: &self.path,
            start: after.map_or(ItemStart::Index(0), ItemStart::After),
            limit: limit + 1,
        });
        let queue = detail
            .queue
            .ok_or_else(|| missing_queue(&source, &self.path))?;

        let mut items = detail.items;
        let has_more = items.len() > limit;
        items.truncate(limit);
        let next = if has_more { items.last() } else { None };

        let now = source.visible.now();
        let page = Page {
            revision: revision.id(),
            total: u64::from(queue.depth),
            next: next.map(|item| item.name.clone()),
            items: items.into_iter().map(|item| item.with_age(now)).collect(),
        };
        Ok(ItemPage {
            page,
            depth: queue.depth,
            undecided: UndecidedItems::default(),
            counts: None,
            fields: Vec::new(),
        })
    }
}

fn missing_queue(source: &Source, queue: &ZnodePath) -> ReadRefusal {
    if let Some(refusal) = source.visible.left_out(queue) {
        return refusal;
    }

    let path = Verbatim::new(queue.as_str());
    if source.is_unreadable(queue) {
        ReadRefusal::QueueUnreadable { path }
    } else {
        ReadRefusal::NoSuchQueue { path }
    }
}
