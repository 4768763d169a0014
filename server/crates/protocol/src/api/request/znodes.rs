//! Znodes: their data, their children, the search and the export.

use serde::{Deserialize, Serialize};

use super::{Download, Request};
use crate::access::redact::{Reader, Redact, already_restricted};
use crate::api::{ChildrenBody, DeletionBody, NodeBody, ZnodeValue};
use crate::tree::export::ExportSummary;
use crate::tree::search::SearchPage;
use crate::tree::znode::ChildSort;
use crate::{Timestamp, ZnodePath, Zxid};

/// A znode with its ACL, and the sessions that watch it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NodeRequest {
    pub path: ZnodePath,
    /// The data is cut after this many bytes. At most 16 MiB, by default 256 KiB.
    pub bytes: Option<usize>,
    /// A time in the past, if the source has the capability `past_tree`.
    pub at: Option<Timestamp>,
}

impl Request for NodeRequest {
    const PATH: &str = "/clusters/{cluster}/node";
    type Answer = NodeBody;
}

impl NodeRequest {
    pub const DEFAULT_BYTES: usize = 256 * 1024;
    /// The maximum value of `bytes`. Larger data can only be downloaded.
    pub const MAX_BYTES: usize = 16 * 1024 * 1024;
}

/// The whole data of a znode.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NodeDataRequest {
    pub path: ZnodePath,
    /// A time in the past, if the source has the capability `past_tree`.
    pub at: Option<Timestamp>,
}

impl Request for NodeDataRequest {
    const PATH: &str = "/clusters/{cluster}/node/data";
    type Answer = Download;
}

/// Up to 1,000 earlier values of a znode that the console has seen, the newest first. The znode may
/// have been deleted.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct EarlierValuesRequest {
    pub path: ZnodePath,
    /// A time in the past, if the source has the capability `past_tree`.
    pub at: Option<Timestamp>,
}

impl Request for EarlierValuesRequest {
    const PATH: &str = "/clusters/{cluster}/node/values";
    type Answer = Vec<ZnodeValue>;
}

/// When a znode was deleted, its owner and its last value. The console keeps the newest deletions
/// in memory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DeletedZnodeRequest {
    pub path: ZnodePath,
}

impl Request for DeletedZnodeRequest {
    const PATH: &str = "/clusters/{cluster}/node/deletion";
    type Answer = DeletionBody;
}

/// A page of the children of a znode.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ChildrenRequest {
    pub path: ZnodePath,
    /// Selects only the rows whose name contains this text, ignoring case.
    #[serde(default)]
    pub q: String,
    #[serde(default)]
    pub sort: ChildSort,
    /// Whether to include the beginning of their data.
    #[serde(default)]
    pub values: bool,
    /// The value of `next` from the previous page.
    pub after: Option<String>,
    /// The maximum number of rows, 1 to 10,000. The default is 500.
    pub limit: Option<u32>,
    /// A time in the past, if the source has the capability `past_tree`.
    pub at: Option<Timestamp>,
}

impl Request for ChildrenRequest {
    const PATH: &str = "/clusters/{cluster}/children";
    type Answer = ChildrenBody;
}

/// A page of the znodes that match a search. The search stops after 250 ms, so a page may be empty
/// although more pages follow.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SearchRequest {
    /// The search query, at most 1,024 bytes.
    pub q: String,
    /// Whether data that is longer than 4,096 bytes is read from ZooKeeper.
    #[serde(default)]
    pub all_data: bool,
    /// The value of `next` from the previous page.
    pub after: Option<String>,
    /// The maximum number of rows, 1 to 10,000. The default is 100.
    pub limit: Option<u32>,
    /// A time in the past, if the source has the capability `past_tree`.
    pub at: Option<Timestamp>,
}

impl Request for SearchRequest {
    const PATH: &str = "/clusters/{cluster}/search";
    type Answer = SearchPage;
}

/// A subtree as JSON lines, compressed with gzip.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ExportRequest {
    pub path: ZnodePath,
    /// Whether to include ACLs. By default they are included for up to 10,000 znodes.
    pub acl: Option<bool>,
    /// A time in the past, if the source has the capability `past_tree`.
    pub at: Option<Timestamp>,
    /// The last transaction to include, instead of `at`.
    pub zxid: Option<Zxid>,
    /// Whether to accept a file that lacks masked, unreadable or left-out znodes, ACLs or password
    /// hashes. By default such an export is refused or aborted.
    pub allow_incomplete: Option<bool>,
}

/// The body of a `POST` to the path of [`ExportRequest`]. A long selection does not fit into a URL.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SelectionExport {
    /// The roots of the subtrees to export, at most 1,000. A subtree inside another selected
    /// subtree is exported once.
    pub trees: Vec<ZnodePath>,
    /// Whether to include ACLs. By default they are included for up to 10,000 znodes.
    pub acl: Option<bool>,
    /// A time in the past, if the source has the capability `past_tree`.
    pub at: Option<Timestamp>,
    /// Whether to accept a file that lacks masked, unreadable or left-out znodes, ACLs or password
    /// hashes. By default such an export is refused or aborted.
    pub allow_incomplete: Option<bool>,
}

impl Request for ExportRequest {
    const PATH: &str = "/clusters/{cluster}/export";
    type Answer = Download;
}

/// The size of the export of a subtree, and the znodes that it would lack.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ExportSummaryRequest {
    pub path: ZnodePath,
    /// A time in the past, if the source has the capability `past_tree`.
    pub at: Option<Timestamp>,
}

impl Request for ExportSummaryRequest {
    const PATH: &str = "/clusters/{cluster}/export/summary";
    type Answer = ExportSummary;
}

already_restricted!(ChildrenBody, DeletionBody, ExportSummary, ZnodeValue);

impl Redact for NodeBody {
    fn redact(&mut self, reader: &dyn Reader) {
        self.node.redact(reader);
        self.watchers.redact(reader);
    }
}
