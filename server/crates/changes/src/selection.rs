//! Plans the jobs that delete several subtrees: selected znodes, or the directories of unused
//! locks.

use std::collections::HashSet;

use zooscope_model::CheckedTree;
use zooscope_protocol::action::{ExcludedZnode, Warning};
use zooscope_protocol::{Refusal, ZnodePath};

use crate::draft::TreeDraft;
use crate::job::Part;
use crate::probe::Probe;
use crate::side::Side;
use crate::subtree::plan_deletion;

/// The subtrees that are selected for deletion. They do not overlap.
#[derive(Debug)]
pub struct Selection<'a> {
    pub scope: ZnodePath,
    /// The subtrees that the caller may delete. Consecutive siblings can share a transaction.
    pub trees: Vec<CheckedTree<'a>>,
    /// The roots of the selected subtrees that are left out.
    pub excluded: Vec<ExcludedZnode>,
}

/// Plans the deletion of the selected subtrees.
///
/// # Errors
/// Fails in the same cases as [`plan_deletion`].
pub async fn plan_selection<'a, P: Probe>(
    side: Side<'a, P>,
    selection: Selection<'a>,
) -> Result<TreeDraft, Refusal> {
    let top_of = |tree: &CheckedTree<'_>| tree.znodes.first().map(|(top, _)| top.clone());
    let tops: HashSet<_> = selection.trees.iter().filter_map(top_of).collect();

    let tree = CheckedTree::join(side.revision, selection.trees);
    let mut draft = plan_deletion(side, selection.scope, tree).await?;
    if let Some(whole) = draft.job.parts.pop() {
        draft.job.parts = split_by_parent(whole, &tops);
    }

    draft.excluded = selection.excluded;
    draft.describe_exceptions();
    Ok(draft)
}

/// Marks a deletion of left-over lock directories, so that it skips any directory that a client has
/// used since planning.
pub fn require_unused(draft: &mut TreeDraft) {
    draft.warn([Warning::LockMayBeReused]);

    for part in &mut draft.job.parts {
        for change in &mut part.changes {
            change.must_be_unused = true;
        }
    }
}

/// Splits the deletions into parts by the parent of each subtree. Each part needs the permission
/// for its scope, and the caller may lack that permission for the common ancestor of the whole
/// selection.
fn split_by_parent(mut whole: Part, tops: &HashSet<ZnodePath>) -> Vec<Part> {
    let mut parts = Vec::<Part>::new();
    let mut subtree = Vec::new();

    for change in std::mem::take(&mut whole.changes) {
        // Children are deleted first, so the root of a subtree marks the end of its changes.
        if !tops.contains(&change.path) {
            subtree.push(change);
            continue;
        }

        let scope = change.path.parent().unwrap_or_default();
        subtree.push(change);

        let changes = std::mem::take(&mut subtree);
        match parts.last_mut() {
            Some(part) if part.scope == scope => part.changes.extend(changes),
            _ => parts.push(Part {
                scope,
                ..whole.with_changes(changes)
            }),
        }
    }

    parts
}
