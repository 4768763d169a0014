//! The request for a job: one action on many items or znodes.

use serde::{Deserialize, Serialize};

use crate::action::{DeadLetter, Due, GiveBack, Pace, Requeue, ReturnPosition, SetAcl};
use crate::{AclEntry, Action, ActionKind, Target, ZnodePath};

/// The request for the plan of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct JobRequest {
    /// The action on each item.
    pub action: JobAction,
    pub select: Selection,
    /// Only for the items of a queue.
    #[serde(default, skip_serializing_if = "Pace::is_unlimited")]
    pub pace: Pace,
}

/// The operation for each item.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
pub enum JobAction {
    /// Move the items to the tail, optionally with another priority or time.
    Requeue {
        /// See [`Requeue::priority`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        priority: Option<i32>,
        /// See [`Requeue::not_before`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        not_before: Option<Due>,
    },
    /// Return taken items.
    GiveBack {
        /// See [`GiveBack::to`].
        #[serde(default)]
        to: ReturnPosition,
        /// See [`GiveBack::force`].
        #[serde(default)]
        force: bool,
    },
    /// Move the items to the dead letters.
    DeadLetter {},
    /// Return dead letters to their queues.
    Replay {},
    Delete {},
    /// Replace the ACLs of a subtree.
    SetAcl {
        /// The expected ACL version of the top znode.
        acl_version: i32,
        /// See [`SetAcl::acl`].
        acl: Vec<AclEntry>,
    },
    /// Undo an earlier job.
    Restore {},
    /// An import. This value occurs only in plans. To request an import, send the action `import`.
    Import {},
    /// A copy. This value occurs only in plans. To request a copy, send the action `copy`.
    Copy {},
    /// A move. This value occurs only in plans. To request a move, send the action `move`.
    Move {},
}

/// Which items are selected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum Selection {
    /// Items that were selected one by one.
    Items(SelectedItems),
    /// The items of a queue that match a filter.
    Queue(QueueFilter),
    /// A subtree. Only for `delete` and `set_acl`.
    Tree(SelectedTree),
    /// Several subtrees. Only for `delete`.
    Trees(SelectedTrees),
    /// The directories of unused locks. Only for `delete`.
    LeftOver(LeftOverFilter),
    /// An earlier job. Only for `restore`.
    Job(SelectedJob),
}

/// Items that were selected one by one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SelectedItems {
    /// The selected items, without duplicates.
    pub targets: Vec<Target>,
}

/// The items of a queue that match a filter.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct QueueFilter {
    pub queue: ZnodePath,
    /// Selects the items whose name, data or dead-letter reason contains this text, ignoring
    /// case. By default all items are selected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub q: Option<String>,
    /// Selects the items that match this filter, such as `tenant=acme older:1h`. It must not be
    /// empty.
    #[serde(default, rename = "where", skip_serializing_if = "Option::is_none")]
    pub filter: Option<String>,
    /// Selects only this many of the matching items: those that consumers would take last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newest: Option<u32>,
    /// If true, only items that a consumer has taken are selected. If false, only the other items
    /// are selected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub taken: Option<bool>,
}

/// A znode and everything below it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SelectedTree {
    pub tree: Target,
}

/// Znodes that were selected one by one, each with everything below it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SelectedTrees {
    /// The top znodes of the subtrees, at most 1,000. If one subtree is inside another, its znodes
    /// count only once.
    pub trees: Vec<ZnodePath>,
}

/// Selects the empty lock directories that are known to have been unchanged for
/// `thresholds.left_over_s` seconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LeftOverFilter {
    /// The parent of the lock directories.
    pub left_over_in: ZnodePath,
}

/// Selects the transactions of an earlier job, in reverse order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SelectedJob {
    /// The digest of the job.
    pub job: String,
    /// Whether to write items although their directory's sequence counter cannot be raised above
    /// them. New items then come before them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_reorder: bool,
}

impl JobRequest {
    /// Requests a job without limits on its pace.
    pub fn new(action: JobAction, select: Selection) -> Self {
        Self {
            action,
            select,
            pace: Pace::default(),
        }
    }
}

impl SelectedJob {
    /// Selects a job for an undo, which is refused if it would reorder items.
    pub fn new(job: String) -> Self {
        Self {
            job,
            allow_reorder: false,
        }
    }
}

impl SelectedTrees {
    /// The maximum number of paths in one selection.
    pub const MAX_PATHS: usize = 1_000;

    /// Returns the paths without duplicates, and without any path that is below another of them.
    ///
    /// # Errors
    /// Fails if there are no paths, or more than [`Self::MAX_PATHS`].
    #[cfg(feature = "facts")]
    pub fn tops(paths: &[ZnodePath]) -> Result<Vec<ZnodePath>, crate::Refusal> {
        use std::collections::BTreeSet;

        use crate::action::refusal::{OperationRefusal, TreeRefusal};

        if paths.is_empty() {
            return Err(OperationRefusal::EmptySelection.into());
        }
        if paths.len() > Self::MAX_PATHS {
            let max = Self::MAX_PATHS as u32;
            return Err(TreeRefusal::TooManySelected { max }.into());
        }

        let paths: BTreeSet<_> = paths.iter().collect();
        let is_top = |path: &&ZnodePath| {
            !paths
                .iter()
                .any(|other| other != path && path.is_within(other))
        };
        Ok(paths.iter().copied().filter(is_top).cloned().collect())
    }

    /// The deepest znode that contains all paths.
    pub fn common_ancestor(paths: &[ZnodePath]) -> ZnodePath {
        let mut ancestor = paths.first().cloned().unwrap_or_else(ZnodePath::root);
        for path in paths {
            while !path.is_within(&ancestor) {
                ancestor = ancestor.parent().unwrap_or_else(ZnodePath::root);
            }
        }
        ancestor
    }
}

impl JobAction {
    /// The kind of the action on each item.
    pub fn kind(&self) -> ActionKind {
        match self {
            Self::Requeue { .. } => ActionKind::Requeue,
            Self::GiveBack { .. } => ActionKind::GiveBack,
            Self::DeadLetter {} => ActionKind::DeadLetter,
            Self::Replay {} => ActionKind::Replay,
            Self::Delete {} => ActionKind::Delete,
            Self::SetAcl { .. } => ActionKind::SetAcl,
            Self::Restore {} => ActionKind::Restore,
            Self::Import {} => ActionKind::Import,
            Self::Copy {} => ActionKind::Copy,
            Self::Move {} => ActionKind::Move,
        }
    }

    /// The action on one item. `None` for `restore`, `import`, `copy` and `move`, which have no
    /// items to select.
    pub fn for_item(&self, target: Target) -> Option<Action> {
        Some(match self.clone() {
            Self::Requeue {
                priority,
                not_before,
            } => Action::Requeue(Requeue {
                priority,
                not_before,
                ..target.into()
            }),
            Self::GiveBack { to, force } => Action::GiveBack(GiveBack { target, to, force }),
            Self::DeadLetter {} => Action::DeadLetter(DeadLetter { target, to: None }),
            Self::Replay {} => Action::Replay(target),
            Self::Delete {} => Action::Delete(target),
            Self::SetAcl { acl_version, acl } => Action::SetAcl(SetAcl {
                target,
                acl_version,
                acl,
            }),
            Self::Restore {} | Self::Import {} | Self::Copy {} | Self::Move {} => return None,
        })
    }

    /// Removes the password hashes from a new ACL.
    pub fn remove_password_hashes(&mut self) {
        if let Self::SetAcl { acl, .. } = self {
            acl.iter_mut().for_each(AclEntry::remove_password_hash);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn job_request_json_matches_contract() {
        for text in [
            r#"{"action":{"type":"requeue","priority":5},"select":{"queue":"/q","q":"poison","taken":false}}"#,
            r#"{"action":{"type":"dead_letter"},"select":{"targets":[{"path":"/q/a","czxid":"7","version":0,"session":null}]}}"#,
            r#"{"action":{"type":"delete"},"select":{"queue":"/q"}}"#,
            r#"{"action":{"type":"delete"},"select":{"tree":{"path":"/a","czxid":"7","version":0,"session":null}}}"#,
            r#"{"action":{"type":"set_acl","acl_version":1,"acl":[]},"select":{"tree":{"path":"/a","czxid":"7","version":0,"session":null}}}"#,
            r#"{"action":{"type":"delete"},"select":{"trees":["/a","/b"]}}"#,
            r#"{"action":{"type":"delete"},"select":{"left_over_in":"/locks"}}"#,
            r#"{"action":{"type":"restore"},"select":{"job":"00ff"}}"#,
        ] {
            let request: JobRequest = serde_json::from_str(text).unwrap();
            assert_eq!(serde_json::to_string(&request).unwrap(), text);
        }

        for wrong in [
            r#"{"action":{"type":"release"},"select":{"queue":"/q"}}"#,
            r#"{"action":{"type":"requeue","to":"head"},"select":{"queue":"/q"}}"#,
            r#"{"action":{"type":"delete"},"select":{"queue":"/q","targets":[]}}"#,
            r#"{"action":{"type":"delete"},"select":{}}"#,
        ] {
            assert!(
                serde_json::from_str::<JobRequest>(wrong).is_err(),
                "{wrong}"
            );
        }
    }
}
