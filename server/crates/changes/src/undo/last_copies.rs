//! Guards against data loss when a copy or a move is undone. The undo deletes or overwrites the
//! copies. If the originals are gone by then, those copies hold the only remaining data.

use std::collections::HashSet;
use std::fmt::Debug;

use zooscope_model::Tree;
use zooscope_protocol::action::Warning;
use zooscope_protocol::action::refusal::TreeRefusal;
use zooscope_protocol::{Refusal, ZnodePath};

use crate::change::{Change, ChangeKind, MovedTo};
use crate::draft::TreeDraft;
use crate::side::Access;
use crate::to_u32;

/// A tree that clients keep changing while a plan is made.
pub trait LiveTree: Debug + Sync {
    fn newest(&self) -> Tree;
}

/// A copy or a move, with its source cluster.
#[derive(Debug, Clone, Copy)]
pub struct UndoneTransfer<'a> {
    pub is_move: bool,
    pub from: &'a ZnodePath,
    pub to: &'a ZnodePath,
    pub source_cluster: &'a str,
    /// The tree of the source cluster. It is read last, because an original may be deleted while
    /// the planner reads the copies.
    pub source_tree: &'a dyn LiveTree,
    pub source_access: &'a dyn Access,
}

/// Returns warnings for the undo of a copy, if it would delete or overwrite znodes whose originals
/// no longer exist, or are not mirrored.
pub(super) fn last_copies_warnings(copied: UndoneTransfer<'_>, draft: &TreeDraft) -> Vec<Warning> {
    let source_tree = copied.source_tree.newest();
    let is_missing = |source: &ZnodePath| {
        copied.source_access.can_see(source) && source_tree.get(source).is_none()
    };

    let destroying = draft.job.changes().filter(|change| destroys_data(change));
    let sources = destroying.filter_map(|change| change.path.rebased(copied.to, copied.from));
    let (left_out, gone): (Vec<_>, Vec<_>) = sources
        .filter(is_missing)
        .partition(|source| source_tree.left_out_above(source).is_some());

    let count = |paths: Vec<ZnodePath>| Some(to_u32(paths.len())).filter(|count| *count > 0);
    let gone = count(gone).map(|count| Warning::OriginalsGone { count });
    let left_out = count(left_out).map(|count| Warning::OriginalsLeftOut { count });
    gone.into_iter().chain(left_out).collect()
}

/// Restricts the undo of a move, so that it removes a copy only if the original still exists or is
/// restored. An original that the plan leaves out is treated as gone.
pub(super) fn keep_last_copies(moved: UndoneTransfer<'_>, draft: &mut TreeDraft) {
    let parts = draft.job.parts.iter();
    let in_source = parts.filter(|part| part.cluster == moved.source_cluster);
    let restored: HashSet<ZnodePath> = in_source
        .flat_map(|part| &part.changes)
        .filter(|change| matches!(change.kind, ChangeKind::Create { .. }))
        .map(|change| change.path.clone())
        .collect();

    let excluded = draft.excluded.iter();
    let excluded: HashSet<ZnodePath> = excluded.map(|znode| znode.path.clone()).collect();

    let source_tree = moved.source_tree.newest();
    let is_lost = |source: &ZnodePath| {
        !restored.contains(source)
            && (excluded.contains(source) || source_tree.get(source).is_none())
    };

    // `kept` collects the copies that the undo must not touch. Their parents go into `not_empty`,
    // because they can no longer be deleted. Children come before their parents, so one pass is
    // enough.
    let mut kept: Vec<(ZnodePath, Refusal)> = Vec::new();
    let mut not_empty: HashSet<ZnodePath> = HashSet::new();
    for part in &mut draft.job.parts {
        part.other_cluster = Some(moved.source_cluster.to_owned());
        part.changes.retain_mut(|change| {
            if !destroys_data(change) {
                return true;
            }

            let path = &change.path;
            let source = path.rebased(moved.to, moved.from);
            let is_deletion = matches!(change.kind, ChangeKind::Delete { .. });

            let refusal = if source.as_ref().is_some_and(is_lost) {
                TreeRefusal::LastCopy { path: path.into() }
            } else if is_deletion && not_empty.contains(path) {
                TreeRefusal::HasOtherChildren { path: path.into() }
            } else {
                // The execution may fail to restore the source, so it must check again that the
                // source exists.
                change.copy = source.map(|path| {
                    Box::new(MovedTo {
                        path,
                        must_be_equal: false,
                        claim: None,
                    })
                });
                return true;
            };

            if is_deletion {
                not_empty.extend(path.parent());
            }
            kept.push((path.clone(), refusal.into()));
            false
        });
    }

    for (path, refusal) in kept {
        draft.leave_out(&path, refusal);
    }
}

fn destroys_data(change: &Change) -> bool {
    matches!(
        change.kind,
        ChangeKind::Delete { .. } | ChangeKind::SetData { .. }
    )
}
