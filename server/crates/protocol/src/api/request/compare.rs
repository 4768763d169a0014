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
    /// The root of the target subtree.
    pub path: ZnodePath,
    /// The root of the source subtree. Omit it if the source is an upload.
    pub source: Option<ZnodePath>,
    /// The cluster of the source. The default is the cluster of the target.
    pub source_cluster: Option<String>,
    /// The ID of an upload, instead of `source`.
    pub upload: Option<String>,
    /// Whether to compare ACLs. By default they are compared if the smaller side has at most 10,000
    /// znodes.
    pub acl: Option<bool>,
    /// The value of `next` from the previous page.
    pub after: Option<u32>,
    /// The maximum number of rows, 1 to 10,000. The default is 100.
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
    /// The root of the target subtree.
    pub path: ZnodePath,
    /// The root of the source subtree. Omit it if the source is an upload.
    pub source: Option<ZnodePath>,
    /// The cluster of the source. The default is the cluster of the target.
    pub source_cluster: Option<String>,
    /// The ID of an upload, instead of `source`.
    pub upload: Option<String>,
    /// The path of the compared znode in the target.
    pub znode: ZnodePath,
}

impl Request for CompareZnodeRequest {
    const PATH: &str = "/clusters/{cluster}/compare/znode";
    type Answer = ComparedZnode;
}

// Each side is already read with the access rules of its own cluster.
already_restricted!(Comparison, ComparedZnode);
