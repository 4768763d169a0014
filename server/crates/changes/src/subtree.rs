//! Plans the jobs that delete a subtree or replace its ACLs.

use zooscope_model::{CheckedTree, RequestLimit, Tree, TreeLimit, Znode};
use zooscope_protocol::action::job::JobAction;
use zooscope_protocol::action::refusal::ZnodeRefusal;
use zooscope_protocol::action::{Batch, Effect, SavedContent};
use zooscope_protocol::{Action, Refusal, ZnodePath};

use crate::acl::Acl;
use crate::change::{Change, ChangeKind, MAX_BATCH_CHANGES, Saving, batch_len};
use crate::draft::TreeDraft;
use crate::job::Part;
use crate::probe::Probe;
use crate::promise::{Promise, check_undo, is_within_limit};
use crate::side::Side;
use crate::to_u32;

/// Returns whether deleting a subtree needs a job, because it takes more than one transaction, or
/// includes znodes that are too deep for the mirror.
pub fn needs_job(tree: &Tree, top: &ZnodePath, limit: RequestLimit) -> bool {
    let znodes = tree.subtree(top);
    let znodes: Vec<_> = znodes.take(TreeLimit::TRANSACTION.znodes + 1).collect();
    if znodes.iter().any(|(path, znode)| is_cut_off(path, znode)) {
        return true;
    }

    let delete = |(path, znode): (ZnodePath, &Znode)| Change::delete(path, znode.stat());
    let changes: Vec<_> = znodes.into_iter().map(delete).collect();
    batch_len(changes.iter(), limit, MAX_BATCH_CHANGES) < changes.len()
}

/// Deletes the znodes of `tree`, children first. The draft has one part.
///
/// # Errors
/// If the probe fails, or finds too many znodes that are too deep for the mirror.
pub async fn plan_deletion<P: Probe>(
    mut side: Side<'_, P>,
    scope: ZnodePath,
    tree: CheckedTree<'_>,
) -> Result<TreeDraft, Refusal> {
    let mut changes = Vec::with_capacity(tree.znodes.len());
    for (path, znode) in tree.znodes {
        changes.push(Change::delete(path.clone(), znode.stat()));
        if is_cut_off(&path, znode) {
            changes.extend(deletions_below(&mut side.probe, path).await?);
        }
    }
    changes.reverse();

    let mut draft = TreeDraft::new(JobAction::Delete {}, scope);
    draft.warnings = tree.warnings;
    draft.effects = tree.effects;

    // The effect was computed from the mirror, so it lacks the znodes that are too deep for the
    // mirror. It is corrected here.
    if let Some(Effect::ZnodesDeleted { count, size }) = draft.effects.first_mut() {
        *count = to_u32(changes.len());
        *size = changes.iter().map(Change::saved_bytes).sum::<usize>() as u64;
    }

    finish(side, draft, changes, SavedContent::Znodes).await
}

/// Gives `acl` to the znodes of `tree`. Children come first, because the new ACL may take
/// permissions away from the console.
///
/// # Errors
/// If the probe fails.
pub async fn plan_acl_change<P: Probe>(
    side: Side<'_, P>,
    action: JobAction,
    scope: ZnodePath,
    tree: CheckedTree<'_>,
    acl: Acl,
) -> Result<TreeDraft, Refusal> {
    let set_acl = |(path, znode): (ZnodePath, &Znode)| {
        let (expected, acl) = (znode.stat(), acl.clone());
        Change::new(path, ChangeKind::SetAcl { expected, acl })
    };
    let changes = tree.znodes.into_iter().rev().map(set_acl).collect();

    let mut draft = TreeDraft::new(action, scope);
    draft.warnings = tree.warnings;
    draft.effects = tree.effects;

    finish(side, draft, changes, SavedContent::Acls).await
}

/// Adds the changes to the draft, and says whether they can be undone.
async fn finish<P: Probe>(
    mut side: Side<'_, P>,
    mut draft: TreeDraft,
    mut changes: Vec<Change>,
    saved: SavedContent,
) -> Result<TreeDraft, Refusal> {
    let promise = if is_within_limit(changes.iter()) {
        check_undo(&mut side.probe, side.revision, &mut changes).await?
    } else {
        draft.job.saving = Saving::Nothing;
        Promise::above_limit()
    };
    if !draft.rules_out_undo() {
        draft.add_promise(promise.statements(saved));
    }

    // The action in the audit log is an empty `Action::Batch`. It need not list anything, because
    // the steps of each transaction already name the affected znodes.
    let action = Action::Batch(Batch {
        actions: Vec::new(),
    });
    let part = Part::new(side.cluster, action, &draft.scope, side.probe.limit());
    draft.job.parts.push(Part { changes, ..part });
    Ok(draft)
}

/// Whether a znode has children that are too deep for the mirror.
fn is_cut_off(path: &ZnodePath, znode: &Znode) -> bool {
    znode.stat().num_children > 0 && znode.child_count() == 0 && path.depth() >= Tree::MAX_DEPTH
}

/// Lists the descendants of a znode in ZooKeeper, parents first.
async fn deletions_below(probe: &mut impl Probe, top: ZnodePath) -> Result<Vec<Change>, Refusal> {
    let too_large = ZnodeRefusal::SubtreeTooLarge {
        path: (&top).into(),
        max_znodes: TreeLimit::JOB.znodes as u32,
    };

    let mut changes = Vec::new();
    let mut directories = vec![top];
    while let Some(directory) = directories.pop() {
        for (path, stat) in probe.children(&directory).await? {
            if stat.num_children > 0 {
                directories.push(path.clone());
            }
            changes.push(Change::delete(path, stat));
        }

        if changes.len() > TreeLimit::JOB.znodes {
            return Err(too_large.into());
        }
    }

    Ok(changes)
}
