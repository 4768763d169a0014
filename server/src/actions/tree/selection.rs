//! Plans the jobs that delete several subtrees: selected znodes, or the directories of unused locks.

use std::collections::{BTreeSet, HashSet};

use zooscope_cluster::Reread;
use zooscope_model::{CheckedTree, Revision, TreeLimit, deletable_tree, left_over_locks};
use zooscope_protocol::action::Warning;
use zooscope_protocol::action::refusal::{OperationRefusal, TreeRefusal, ZnodeRefusal};
use zooscope_protocol::job::{JobAction, SelectedTrees};
use zooscope_protocol::{Permission, Refusal, Target, ZnodePath};

use super::draft::TreeDraft;
use crate::actions::ActionContext;
use crate::actions::job::{Part, PlannedJob, Region, to_u32};

impl ActionContext {
    pub(in crate::actions) async fn plan_selected_trees(
        &self,
        paths: &[ZnodePath],
    ) -> Result<PlannedJob, Refusal> {
        let mut tops = SelectedTrees::tops(paths)?;
        // Siblings can share a transaction.
        tops.sort_by_cached_key(ZnodePath::parent);

        // Otherwise the time that it takes would show whether a hidden znode exists.
        let mut permitted = tops.clone();
        permitted.retain(|top| self.check_deletion(top).is_ok());
        if let (Some(first), []) = (tops.first(), permitted.as_slice()) {
            self.check_deletion(first)?;
        }
        self.catch_up(Reread::Subtrees(&permitted)).await?;

        let scope = SelectedTrees::common_ancestor(&permitted);
        let mut draft = self
            .plan_deletions(&self.mirror.current(), scope, &tops)
            .await?;
        let regions = permitted
            .iter()
            .map(|top| Region::written(self.name(), top));
        draft.regions.extend(regions);

        self.finish_tree_job(draft)
    }

    pub(in crate::actions) async fn plan_left_over(
        &self,
        parent: &ZnodePath,
    ) -> Result<PlannedJob, Refusal> {
        self.check_deletion(parent)?;
        self.catch_up(Reread::subtree(parent)).await?;

        let revision = self.mirror.current();
        let tops = left_over_locks(&revision, parent);
        let mut draft = self
            .plan_deletions(&revision, parent.clone(), &tops)
            .await?;
        draft.regions.push(Region::written(self.name(), parent));
        draft.warn([Warning::LockMayBeReused]);

        for change in draft
            .job
            .parts
            .iter_mut()
            .flat_map(|part| &mut part.changes)
        {
            change.must_be_unused = true;
        }
        self.finish_tree_job(draft)
    }

    /// Leaves out the subtrees that cannot be deleted. Fails if that are all.
    async fn plan_deletions(
        &self,
        revision: &Revision,
        scope: ZnodePath,
        tops: &[ZnodePath],
    ) -> Result<TreeDraft, Refusal> {
        let visibility = self.visibility();
        let mut draft = TreeDraft::new(JobAction::Delete {}, scope);
        let mut trees = Vec::new();
        let mut count = 0;

        // Hidden znodes are not even mentioned.
        for top in tops.iter().filter(|top| visibility.can_see(top)) {
            match self.checked_tree(revision, top) {
                Ok(tree) => {
                    count += tree.znodes.len();
                    trees.push(tree);
                }
                Err(refusal) => draft.refuse(top, refusal),
            }

            if count > TreeLimit::JOB.znodes {
                let max_znodes = to_u32(TreeLimit::JOB.znodes);
                return Err(TreeRefusal::SelectionTooLarge { max_znodes }.into());
            }
        }

        if trees.is_empty() {
            let refusal = draft.into_first_refusal();
            return Err(refusal.unwrap_or_else(|| OperationRefusal::EmptySelection.into()));
        }

        let tree = CheckedTree::join(revision, trees);
        let part = self.plan_changes(revision, tree, None, &mut draft).await?;
        draft.job.parts = split_by_parent(part, tops);
        draft.describe_exceptions();
        Ok(draft)
    }

    fn checked_tree<'a>(
        &self,
        revision: &'a Revision,
        top: &ZnodePath,
    ) -> Result<CheckedTree<'a>, Refusal> {
        self.check_deletion(top)?;

        let Some(znode) = revision.tree.get(top) else {
            return Err(ZnodeRefusal::TargetDeleted { path: top.into() }.into());
        };
        let stat = znode.stat();
        let target = Target {
            path: top.clone(),
            czxid: stat.czxid,
            version: stat.version,
            session: stat.owner(),
        };

        self.check_all_visible(revision, top)?;
        let tree = deletable_tree(revision, &target, TreeLimit::JOB)?;
        let paths = tree.znodes.iter().map(|(path, _)| path);
        self.check_deletions(&paths.clone().cloned().collect())?;
        self.check_protected(Permission::Delete, paths, &tree.warnings)?;
        Ok(tree)
    }

    fn check_deletion(&self, path: &ZnodePath) -> Result<(), Refusal> {
        self.check_deletions(&[path.clone()].into())
    }

    fn check_deletions(&self, paths: &BTreeSet<ZnodePath>) -> Result<(), Refusal> {
        let permissions = BTreeSet::from([Permission::Delete]);
        let authorizer = &self.app.authorizer;
        authorizer
            .check(&self.principal, &permissions, paths, self.name())
            .map(drop)
    }
}

/// A part needs the permission for its scope, which the caller may lack for the common ancestor of a selection.
fn split_by_parent(mut whole: Part, tops: &[ZnodePath]) -> Vec<Part> {
    let tops: HashSet<_> = tops.iter().collect();
    let mut parts = Vec::<Part>::new();
    let mut subtree = Vec::new();

    // The top of a subtree is its last change.
    for change in std::mem::take(&mut whole.changes) {
        let parent = change.path.parent().filter(|_| tops.contains(&change.path));
        subtree.push(change);
        let Some(scope) = parent else { continue };

        let changes = std::mem::take(&mut subtree);
        match parts.last_mut().filter(|part| part.scope == scope) {
            Some(part) => part.changes.extend(changes),
            None => parts.push(Part {
                scope,
                ..whole.with_changes(changes)
            }),
        }
    }

    parts
}
