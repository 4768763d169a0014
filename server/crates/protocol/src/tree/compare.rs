//! The comparison of a source tree with a target subtree. Ephemeral znodes, times and versions are
//! not compared.

use serde::{Deserialize, Serialize};

use crate::tree::export::OmittedZnodes;
use crate::{AclEntry, Bytes, Timestamp, ZnodePath};

/// A subtree of any cluster, or an uploaded export.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged, deny_unknown_fields)]
#[serde(expecting = "an object with `upload`, or with a valid `path` and optionally `cluster`")]
pub enum TreeSource {
    Upload {
        /// The `id` of an [`Upload`].
        upload: String,
    },
    Subtree {
        /// The cluster of the source. The default is the cluster of the target.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        cluster: Option<String>,
        path: ZnodePath,
    },
}

/// The query of `POST /clusters/C/uploads`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct UploadOptions {
    /// The name under which comparisons and plans show the file. It is cut after 255 characters.
    pub name: Option<String>,
}

/// An export that the console has read and checked. It is kept in memory for a while.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Upload {
    pub id: String,
    /// The path that the root of the subtree had when it was exported.
    pub path: ZnodePath,
    /// The cluster from which the export was made. `None` for a file of another tool.
    pub cluster: Option<String>,
    /// When the export was made. `None` for a file of another tool.
    pub exported_at: Option<Timestamp>,
    /// The number of znodes, including ephemeral ones.
    pub znodes: u64,
    pub has_acls: bool,
    /// The znodes that the export has left incomplete, at their paths in the file.
    pub omitted: OmittedZnodes,
}

/// A page of the differences, with the totals of the whole comparison.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Comparison {
    /// The path of the top znode in the source.
    pub source_path: ZnodePath,
    /// The name of the source, if that is a file which was uploaded with a name.
    pub file_name: Option<String>,
    pub counts: ComparisonCounts,
    /// Whether ACLs were compared. If not, znodes that count as the same may have different ACLs.
    pub acls_compared: bool,
    /// The differences in depth-first order: each znode comes before its children.
    pub items: Vec<ZnodeDifference>,
    /// The value of `after` for the next page. `None` on the last page.
    pub next: Option<u32>,
}

/// Numbers of persistent znodes that the caller may see.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ComparisonCounts {
    pub only_in_source: u64,
    pub only_in_target: u64,
    /// The number of znodes with different data, a different ACL, or both.
    pub different: u64,
    /// The number of znodes that exist on both sides, but are masked or unreadable on at least one.
    pub unknown: u64,
    /// The number of znodes that differ only in having a lower sequence counter in the target.
    pub lower_counter: u64,
    /// The number of subtrees that `leave_out` excludes from the mirror on at least one side. The
    /// znodes below their roots are not counted anywhere.
    pub left_out: u64,
    pub same: u64,
}

/// A znode that is not the same on both sides.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ZnodeDifference {
    /// The path of the znode in the target, even if it exists only in the source.
    pub path: ZnodePath,
    pub kind: DifferenceKind,
}

/// How the two sides of a znode differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DifferenceKind {
    OnlyInSource,
    OnlyInTarget,
    /// The data differs. Null data and empty data count as different.
    Data,
    Acl,
    DataAndAcl,
    /// The next sequential child would get a lower number in the target, even after the missing
    /// children have been created there.
    Counter,
    /// The znode is masked or unreadable on at least one side.
    Unknown,
    /// The descendants of the znode are left out on at least one side, and are not compared. If the
    /// znode itself differs, it is listed twice.
    LeftOut,
}

/// Both sides of one znode. A side is `None` if it has no such persistent znode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ComparedZnode {
    pub source: Option<ZnodeContent>,
    pub target: Option<ZnodeContent>,
}

/// One side of a compared znode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ZnodeContent {
    pub path: ZnodePath,
    /// The data of the znode. `None` if it is masked or unreadable.
    pub data: Option<ShownData>,
    /// The ACL of the znode, or `None` if it is unknown. Only administrators get the password
    /// hashes.
    pub acl: Option<Vec<AclEntry>>,
}

/// The data of a znode, for a diff or a preview.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ShownData {
    /// The data, which may be truncated. `None` for null data.
    pub bytes: Option<Bytes>,
    /// The size of the whole data in bytes.
    pub size: u32,
}

impl ShownData {
    /// Wraps the complete data of a znode. `None` stands for null data.
    pub fn whole(data: Option<&[u8]>) -> Self {
        Self {
            bytes: data.map(|data| Bytes(data.to_vec())),
            size: data.map_or(0, |data| u32::try_from(data.len()).unwrap_or(u32::MAX)),
        }
    }

    pub fn is_truncated(&self) -> bool {
        let length = self.bytes.as_ref().map_or(0, |bytes| bytes.0.len());
        length < self.size as usize
    }
}
