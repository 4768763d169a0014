//! Import, copy and move: writing a source tree to a target path.

use serde::{Deserialize, Serialize};

use crate::ZnodePath;
use crate::tree::compare::TreeSource;

/// Writes a source tree to a path. Znodes that exist only in the source are created. Ephemeral
/// znodes are not transferred.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Transfer {
    /// The source: an uploaded file for `import`, or a subtree for `copy` and `move`.
    pub from: TreeSource,
    /// The new path of the source's top znode. Missing parents are created.
    pub to: ZnodePath,
    #[serde(default)]
    pub different: DifferentZnodes,
    #[serde(default)]
    pub surplus: SurplusZnodes,
    #[serde(default)]
    pub acls: AclSource,
    /// Whether sequential znodes with the same name on both sides count as one item. A move may
    /// then delete an item that the target already has, and `replace` may overwrite one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub merge_items: bool,
    /// Whether to write items although their directory's sequence counter cannot be raised above
    /// them. New items then come before them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_reorder: bool,
}

/// The treatment of znodes that exist on both sides with different data or ACLs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DifferentZnodes {
    /// The znode in the target is left unchanged. A move also keeps the znode at the source.
    #[default]
    Keep,
    Replace,
}

/// The treatment of znodes that exist only in the target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum SurplusZnodes {
    #[default]
    Keep,
    /// The znodes are deleted. A move does not allow this, because after an interruption the znodes
    /// that it has already moved exist only in the target.
    Delete,
}

/// Where the ACLs of the written znodes come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum AclSource {
    /// Each znode gets its ACL from the source. If the source is a file without ACLs, the plan
    /// falls back to `inherit` and has a warning.
    #[default]
    Source,
    /// New znodes get the ACL of their parent. Existing ACLs are neither compared nor changed.
    Inherit,
}
