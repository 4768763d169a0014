//! Queues and their items.

use serde::{Deserialize, Serialize};

use super::Request;
use crate::access::redact::{Reader, Redact};
use crate::api::{ItemPage, Page, QueueBody};
use crate::tree::queue::QueueSort;
use crate::{Timestamp, ZnodePath};

/// A page of queues.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct QueuesRequest {
    /// Selects only the rows whose path contains this text, ignoring case.
    #[serde(default)]
    pub q: String,
    #[serde(default)]
    pub sort: QueueSort,
    /// The maximum number of rows, 1 to 10,000. The default is 500.
    pub limit: Option<u32>,
    /// The value of `next` from the previous page.
    pub after: Option<String>,
    /// A time in the past. The default is now.
    pub at: Option<Timestamp>,
}

impl Request for QueuesRequest {
    const PATH: &str = "/clusters/{cluster}/queues";
    type Answer = Page<QueueBody>;
}

/// One queue without its items.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct QueueRequest {
    pub path: ZnodePath,
    /// A time in the past, if the source has the capability `past_tree`.
    pub at: Option<Timestamp>,
}

impl Request for QueueRequest {
    const PATH: &str = "/clusters/{cluster}/queues/at";
    type Answer = QueueBody;
}

/// A page of items, in the order in which consumers take them.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct QueueItemsRequest {
    pub path: ZnodePath,
    /// Selects the items that match this filter, such as `tenant=acme older:1h`. By default all
    /// items are selected.
    #[serde(rename = "where")]
    pub filter: Option<String>,
    /// Counts the matching items by `priority`, by `attempts`, or by a field of their JSON.
    pub count_by: Option<String>,
    /// Whether the answer lists the fields that `count_by` offers.
    #[serde(default)]
    pub fields: bool,
    /// Whether data that is longer than 4,096 bytes is read from ZooKeeper.
    #[serde(default)]
    pub all_data: bool,
    /// The name of the last item of the previous page.
    pub after: Option<String>,
    /// The maximum number of rows, 1 to 10,000. The default is 100.
    pub limit: Option<u32>,
    /// A time in the past, if the source has the capability `past_tree`.
    pub at: Option<Timestamp>,
}

impl Request for QueueItemsRequest {
    const PATH: &str = "/clusters/{cluster}/queues/items";
    type Answer = ItemPage;
}

impl Redact for QueueBody {
    fn redact(&mut self, reader: &dyn Reader) {
        self.queue.redact(reader);
        self.claims.redact(reader);
        self.detection_reason.redact(reader);
    }
}
