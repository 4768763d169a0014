//! Plans the deletion of several subtrees: either those that the user has selected, or the
//! directories of unused locks.

use std::collections::BTreeSet;

use zooscope_changes::{
    Access as _, ProtectedZnodes, Selection, TreeDraft, plan_selection, require_unused, to_u32,
};
use zooscope_cluster::Reread;
use zooscope_model::{
    CheckedTree, TreeLimit, check_mirrored, deletable_tree, left_over_locks, target,
};
use zooscope_protocol::action::ExcludedZnode;
use zooscope_protocol::action::job::SelectedTrees;
use zooscope_protocol::action::refusal::{OperationRefusal, TreeRefusal, ZnodeRefusal};
use zooscope_protocol::{Permission, Refusal, ZnodePath};

use super::draft::finish_job;
use super::side::PlannedCluster;
use crate::actions::caller::Caller;
use crate::actions::plan::job::PlannedJob;
use crate::actions::plan::region::Region;
use crate::actions::plan::revision::{catch_up, check_children_mirrored};

pub(in crate::actions) async fn plan_selected_trees(
    caller: &Caller,
    paths: &[ZnodePath],
) -> Result<PlannedJob, Refusal> {
    let mut tops = SelectedTrees::tops(paths)?;
    // Sort by parent, because siblings can share a transaction.
    tops.sort_by_cached_key(ZnodePath::parent);

    // Read only the permitted subtrees. Otherwise the response time would reveal whether a hidden
    // znode exists.
    let mut permitted = tops.clone();
    permitted.retain(|top| check_deletion(caller, top).is_ok());
    if let (Some(first), []) = (tops.first(), permitted.as_slice()) {
        check_deletion(caller, first)?;
    }
    catch_up(caller, Reread::Subtrees(&permitted)).await?;

    let cluster = PlannedCluster::current(caller);
    let scope = SelectedTrees::common_ancestor(&permitted);
    let draft = draft_deletions(caller, &cluster, scope, &tops).await?;

    let region = |top| Region::written(caller.name(), top);
    let regions = permitted.iter().map(region).collect();
    finish_job(caller, draft, Vec::new(), regions)
}

pub(in crate::actions) async fn plan_left_over(
    caller: &Caller,
    parent: &ZnodePath,
) -> Result<PlannedJob, Refusal> {
    check_deletion(caller, parent)?;
    catch_up(caller, Reread::subtree(parent)).await?;

    let cluster = PlannedCluster::current(caller);
    check_children_mirrored(&cluster.revision.tree, parent)?;

    let tops = left_over_locks(&cluster.revision, parent);
    let mut draft = draft_deletions(caller, &cluster, parent.clone(), &tops).await?;
    require_unused(&mut draft);

    let regions = vec![Region::written(caller.name(), parent)];
    finish_job(caller, draft, Vec::new(), regions)
}

/// Plans the deletion of each subtree, and leaves out those that cannot be deleted. Fails if none
/// is left.
async fn draft_deletions(
    caller: &Caller,
    cluster: &PlannedCluster,
    scope: ZnodePath,
    tops: &[ZnodePath],
) -> Result<TreeDraft, Refusal> {
    let mut trees = Vec::new();
    let mut excluded = Vec::new();
    let mut protected = Vec::new();
    let mut count = 0;

    // A znode that is hidden from the caller is not even listed as left out.
    for top in tops.iter().filter(|top| cluster.can_see(top)) {
        let checked = checked_tree(caller, cluster, top).and_then(|tree| {
            let znodes = ProtectedZnodes::in_tree(caller.name(), Permission::Delete, &tree);
            let allowed = cluster.check_protected(znodes.as_slice());
            protected.extend(znodes);
            allowed.map(|()| tree)
        });

        match checked {
            Ok(tree) => {
                count += tree.znodes.len();
                trees.push(tree);
            }
            Err(refusal) => {
                let path = top.clone();
                excluded.push(ExcludedZnode { path, refusal });
            }
        }

        if count > TreeLimit::JOB.znodes {
            let max_znodes = to_u32(TreeLimit::JOB.znodes);
            return Err(TreeRefusal::SelectionTooLarge { max_znodes }.into());
        }
    }

    if trees.is_empty() {
        // Prefer the refusal for protected znodes, because it names the missing rules for all
        // subtrees at once.
        cluster.check_protected(&protected)?;

        let refusal = excluded.into_iter().next().map(|znode| znode.refusal);
        return Err(refusal.unwrap_or_else(|| OperationRefusal::EmptySelection.into()));
    }

    let selection = Selection {
        scope,
        trees,
        excluded,
    };
    plan_selection(cluster.open_side().await?, selection).await
}

fn checked_tree<'a>(
    caller: &Caller,
    cluster: &'a PlannedCluster,
    top: &ZnodePath,
) -> Result<CheckedTree<'a>, Refusal> {
    check_deletion(caller, top)?;

    let revision = &cluster.revision;
    check_mirrored(revision, top)?;

    let Some(znode) = revision.tree.get(top) else {
        return Err(ZnodeRefusal::TargetDeleted { path: top.into() }.into());
    };
    cluster.check_all_visible(top)?;

    let tree = deletable_tree(revision, &target(top.clone(), znode), TreeLimit::JOB)?;
    let paths = tree.znodes.iter().map(|(path, _)| path.clone());
    check_deletions(caller, &paths.collect())?;
    Ok(tree)
}

fn check_deletion(caller: &Caller, path: &ZnodePath) -> Result<(), Refusal> {
    check_deletions(caller, &[path.clone()].into())
}

fn check_deletions(caller: &Caller, paths: &BTreeSet<ZnodePath>) -> Result<(), Refusal> {
    let permissions = BTreeSet::from([Permission::Delete]);
    let authorizer = &caller.app.authorizer;
    authorizer
        .check(&caller.principal, &permissions, paths, caller.name())
        .map(drop)
}
