//! Reads the items that have left a queue, the newest first. Each request decodes a limited number
//! of rows, and reports how far back in time it got.

mod scan;
mod waits;

use std::ops::ControlFlow;

use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::history::item_history::LeftItems;
use zooscope_protocol::{Refusal, Timestamp, ZnodePath};

use self::scan::Scan;
use super::Recorder;
use super::item_rows::{ItemSummary, left_item};
use super::row::Row;

const MAX_ROWS_FOR_SEARCH: usize = 500_000;

/// A query for the items that had left a queue by the time `at`.
#[derive(Debug, Clone)]
pub struct ItemsQuery {
    pub queue: ZnodePath,
    pub at: Timestamp,
    /// A text that the item's name must contain, ignoring case.
    pub text: String,
    /// Selects the znodes of one item that kept coming back under new names, by the id that they
    /// share.
    pub chain: Option<u64>,
    pub limit: usize,
}

impl Recorder {
    /// Returns the items that have left a queue, without the items, claims and names that `reader`
    /// may not see.
    ///
    /// # Errors
    /// If a file cannot be read. A damaged file is set aside, and causes no error.
    pub async fn left_items(
        &self,
        query: ItemsQuery,
        reader: impl Reader + Send + 'static,
    ) -> Result<LeftItems, Refusal> {
        let gaps = self.all_gaps();
        self.read(move |periods| {
            let text = query.text.to_lowercase();
            let is_wanted = |row: &Row| {
                row.path.name().to_lowercase().contains(&text)
                    && (query.chain.is_none()
                        || query.chain == ItemSummary::of(row).and_then(|item| item.chain))
                    && reader.can_see(&row.path)
            };

            let mut items = Vec::new();
            let scan = Scan::new(
                &query.queue,
                Timestamp(i64::MIN),
                query.at,
                MAX_ROWS_FOR_SEARCH,
            );
            let since = scan.run(periods, |row, addresses| {
                if is_wanted(row) {
                    items.extend(left_item(row, addresses, &reader, &gaps));
                }
                match items.len() > query.limit {
                    true => ControlFlow::Break(()),
                    false => ControlFlow::Continue(()),
                }
            })?;

            let has_more = items.len() > query.limit;
            items.truncate(query.limit);
            Ok(LeftItems {
                items,
                has_more,
                since,
            })
        })
        .await
    }
}
