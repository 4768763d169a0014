//! Comparisons of a subtree or an uploaded export with a target subtree.

use serde::{Deserialize, Serialize};

use super::Request;
use crate::ZnodePath;
use crate::access::redact::already_restricted;
use crate::tree::compare::{ComparedZnode, Comparison};

/// A page of the differences. The console compares again for each page.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CompareRequest {
    /// The top of the target.
    pub path: ZnodePath,
    /// The top of the source, unless that is an upload.
    pub source: Option<ZnodePath>,
    /// By default that of the target.
    pub source_cluster: Option<String>,
    /// The ID of an upload, instead of `source`.
    pub upload: Option<String>,
    /// Whether to compare ACLs. By default if the smaller side has up to 10,000 znodes.
    pub acl: Option<bool>,
    /// `next` of the page before.
    pub after: Option<u32>,
    /// The maximum number of rows, 1 to 10,000. By default 100.
    pub limit: Option<u32>,
}

impl Request for CompareRequest {
    const PATH: &str = "/clusters/{cluster}/compare";
    type Answer = Comparison;
}

/// Both sides of one compared znode.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CompareZnodeRequest {
    /// The top of the target.
    pub path: ZnodePath,
    /// The top of the source, unless that is an upload.
    pub source: Option<ZnodePath>,
    /// By default that of the target.
    pub source_cluster: Option<String>,
    /// The ID of an upload, instead of `source`.
    pub upload: Option<String>,
    /// Its path in the target.
    pub znode: ZnodePath,
}

impl Request for CompareZnodeRequest {
    const PATH: &str = "/clusters/{cluster}/compare/znode";
    type Answer = ComparedZnode;
}

// Each side is read with the rules of its own cluster.
already_restricted!(Comparison, ComparedZnode);
