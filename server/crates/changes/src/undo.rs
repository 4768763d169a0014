//! Plans the undo of an action or a job from the znodes that the audit log has saved.
//!
//! Each znode is undone once, and only if it is still as the action left it. That is decided by its
//! content, not by its version, so that several actions on one znode can be undone in reverse
//! order.

mod cluster;
mod last_copies;
mod produced;

use std::collections::{BTreeMap, BTreeSet, HashSet};

use zooscope_model::{Revision, TreeLimit, deletable_tree, target};
use zooscope_protocol::action::job::JobAction;
use zooscope_protocol::action::refusal::RestoreRefusal;
use zooscope_protocol::action::{Effect, Warning};
use zooscope_protocol::{Permission, Refusal, ZnodePath};

pub use self::last_copies::{LiveTree, UndoneTransfer};

use self::cluster::ClusterUndo;
use self::last_copies::{keep_last_copies, last_copies_warnings};
use crate::draft::TreeDraft;
use crate::job::Part;
use crate::probe::Probe;
use crate::saved::{SavedChange, SavedTransaction, ZnodeSnapshot};
use crate::side::{Access, Side};
use crate::{common_ancestor, to_u32};

#[derive(Debug)]
pub struct UndoInput<'a> {
    /// The transactions to undo, the most recent first.
    pub transactions: Vec<SavedTransaction>,
    /// The subtree that is shown as the scope of the plan.
    pub scope: ZnodePath,
    /// The caller's access rules. The plan does not mention znodes that are hidden from the caller.
    pub access: &'a dyn Access,
    /// The copy or move that is undone, or `None` for other actions.
    pub transfer: Option<UndoneTransfer<'a>>,
    /// Whether to restore items although new ones will come before them.
    pub allow_reorder: bool,
}

/// Returns the closest common ancestor of the changed znodes in each cluster. Clusters without
/// saved znodes have no entry.
pub fn undo_scopes(transactions: &[SavedTransaction]) -> BTreeMap<String, ZnodePath> {
    let clusters: BTreeSet<&String> = transactions.iter().map(|saved| &saved.cluster).collect();

    let with_scope = |cluster: &String| {
        let changed = saved_in(transactions, cluster)
            .filter(|znode| znode.change != SavedChange::EmptiedParent);
        let scope = common_ancestor(changed.map(|znode| &znode.path))?;
        Some((cluster.clone(), scope))
    };
    clusters.into_iter().filter_map(with_scope).collect()
}

/// Plans an undo, leaving out the znodes that have changed again since the action. `sides` must
/// have each cluster that [`undo_scopes`] returns, together with its scope.
///
/// # Errors
/// If nothing is left to undo, if a probe fails, if clients use a lock or a queue that the undo
/// would delete, or if items would be reordered without the user's consent.
pub async fn plan_undo<P: Probe>(
    input: UndoInput<'_>,
    sides: Vec<(Side<'_, P>, &ZnodePath)>,
) -> Result<TreeDraft, Refusal> {
    let transactions = input.transactions;
    let was_undone = transactions.iter().any(|saved| !saved.undone.is_empty());
    let mut draft = TreeDraft::new(JobAction::Restore {}, input.scope);

    let mut clusters = BTreeMap::new();
    for (side, scope) in sides {
        let (cluster, revision) = (side.cluster, side.revision);
        clusters.insert(
            cluster,
            ClusterUndo::read(side, &transactions, scope, input.allow_reorder).await?,
        );
        draft.warn(check_created_trees(revision, &transactions, cluster)?);
    }

    let count = transactions.iter().map(|saved| saved.ephemerals).sum();
    if count > 0 {
        draft.effects.push(Effect::EphemeralsStay { count });
    }

    for transaction in transactions {
        if let Some(undo) = clusters.get_mut(transaction.cluster.as_str()) {
            let part = undo.plan_transaction(transaction, &mut draft).await?;
            draft.job.parts.push(part);
        }
    }

    restore_in_order(&mut draft.job.parts);

    let is_move = input.transfer.is_some_and(|transfer| transfer.is_move);
    for undo in clusters.into_values() {
        let count = undo.vanished;
        if is_move && count > 0 {
            draft.warn([Warning::CopiesGone { count }]);
        }
        undo.finish(&mut draft).await?;
    }

    // If an original is gone, its copy holds the only data. The undo of a move keeps such a copy,
    // and the undo of a copy warns about it.
    match input.transfer {
        Some(moved) if is_move => keep_last_copies(moved, &mut draft),
        Some(copied) => draft.warn(last_copies_warnings(copied, &draft)),
        None => {}
    }

    draft.job.parts.retain(|part| !part.changes.is_empty());
    if draft.job.parts.is_empty() {
        return Err(match draft.into_first_refusal() {
            Some(refusal) => refusal,
            None if was_undone => RestoreRefusal::AlreadyRestored.into(),
            None => RestoreRefusal::NothingToUndo.into(),
        });
    }

    describe(&mut draft, input.access);
    Ok(draft)
}

/// Sorts an undo that only returns znodes to existing directories, so that a running consumer gets
/// the items of a queue in their order. Any other undo must reverse the order of its action.
fn restore_in_order(parts: &mut [Part]) {
    let changes = || parts.iter().flat_map(|part| &part.changes);
    if !changes().all(|change| change.permission() == Permission::Create) {
        return;
    }

    let created: HashSet<&ZnodePath> = changes().map(|change| &change.path).collect();
    let mut parents = changes().filter_map(|change| change.path.parent());
    if parents.any(|parent| created.contains(&parent)) {
        return;
    }

    for part in parts.iter_mut() {
        part.changes.sort_by(|a, b| a.path.cmp(&b.path));
    }
    parts.sort_by_key(|part| part.changes.first().map(|change| change.path.clone()));
}

fn saved_in<'a>(
    transactions: &'a [SavedTransaction],
    cluster: &str,
) -> impl Iterator<Item = &'a ZnodeSnapshot> {
    let own = transactions
        .iter()
        .filter(move |saved| saved.cluster == cluster);
    own.flat_map(|saved| &saved.znodes)
}

/// Applies the checks of an ordinary deletion to each imported or copied subtree that clients may
/// be using, and returns the warnings. A subtree counts as used if it has ephemeral znodes, or
/// children that the mirror leaves out, because the console creates neither.
fn check_created_trees(
    revision: &Revision,
    transactions: &[SavedTransaction],
    cluster: &str,
) -> Result<Vec<Warning>, Refusal> {
    let is_created = |znode: &&ZnodeSnapshot| matches!(znode.change, SavedChange::Created { .. });
    let created = saved_in(transactions, cluster).filter(is_created);
    let created: BTreeSet<&ZnodePath> = created.map(|znode| &znode.path).collect();

    let is_top = |path: &&ZnodePath| {
        path.parent()
            .is_none_or(|parent| !created.contains(&parent))
    };
    let mut warnings = Vec::new();
    for top in created.iter().copied().filter(is_top) {
        let Some(znode) = revision.tree.get(top) else {
            continue;
        };

        let mut znodes = revision.tree.subtree(top);
        let mut left_out = revision.tree.left_out_in(top);
        if znodes.any(|(_, znode)| znode.stat().owner().is_some())
            || left_out.any(|top| top.may_have_children())
        {
            let tree = deletable_tree(revision, &target(top.clone(), znode), TreeLimit::JOB)?;
            warnings.extend(tree.warnings);
        }
    }

    warnings.retain(|warning| !matches!(warning, Warning::ContainsEphemerals { .. }));
    Ok(warnings)
}

fn describe(draft: &mut TreeDraft, access: &dyn Access) {
    let count = |permission| {
        let items = draft.job.changes().filter(|change| change.is_item());
        to_u32(items.filter(|item| item.permission() == permission).count())
    };
    let created = count(Permission::Create);
    let edited = count(Permission::SetData);
    let acls = count(Permission::SetAcl);
    let deleted = count(Permission::Delete);

    let mut effects = Vec::new();
    if created > 0 {
        effects.extend([Effect::ZnodesRestored { count: created }, Effect::NewStat]);
        effects.push(Effect::RestoredAsPersistent);
    }
    effects.extend((edited > 0).then_some(Effect::OldDataRestored { count: edited }));
    effects.extend((acls > 0).then_some(Effect::AclsRestored { count: acls }));
    effects.extend((deleted > 0).then_some(Effect::CreatedZnodesDeleted { count: deleted }));
    draft.effects.splice(0..0, effects);

    draft.excluded.retain(|znode| access.can_see(&znode.path));
    draft.lock_members.retain(|(lock, _)| access.can_see(lock));
    draft.describe_exceptions();
}
