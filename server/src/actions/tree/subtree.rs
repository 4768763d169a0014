//! Plans the jobs that delete a subtree or replace its ACLs.

use zooscope_cluster::zookeeper::{Error, SessionHandle};
use zooscope_model::{CheckedTree, Revision, Tree, TreeLimit, Znode, acl_tree, deletable_tree};
use zooscope_protocol::action::refusal::ZnodeRefusal;
use zooscope_protocol::action::{Batch, Effect, SavedContent, Warning};
use zooscope_protocol::job::JobAction;
use zooscope_protocol::{Action, Permission, Refusal, Target, ZnodePath};

use super::draft::TreeDraft;
use super::preflight::Preflight;
use super::promise::{Promise, check_undo, is_within_limit};
use crate::actions::ActionContext;
use crate::actions::change::{Acl, Change, ChangeKind, MAX_BATCH_CHANGES, Saving, batch_len};
use crate::actions::job::{Part, PlannedJob, Region, to_u32};
use crate::actions::transaction::request_refusal;

impl ActionContext {
    /// Whether the deletion of a subtree needs more than one transaction, or znodes that the mirror lacks.
    pub(in crate::actions) fn needs_job(&self, revision: &Revision, top: &ZnodePath) -> bool {
        let Some(session) = self.mirror.session() else {
            return false;
        };

        let znodes = revision.tree.subtree(top);
        let znodes: Vec<_> = znodes.take(TreeLimit::TRANSACTION.znodes + 1).collect();
        if znodes.iter().any(|(path, znode)| is_cut_off(path, znode)) {
            return true;
        }

        let delete = |(path, znode): (ZnodePath, &Znode)| Change::delete(path, *znode.stat());
        let changes: Vec<_> = znodes.into_iter().map(delete).collect();
        batch_len(changes.iter(), session.limit(), MAX_BATCH_CHANGES) < changes.len()
    }

    /// `action` is `delete` or `set_acl`.
    pub(in crate::actions) async fn plan_subtree(
        &self,
        revision: &Revision,
        target: &Target,
        action: JobAction,
    ) -> Result<PlannedJob, Refusal> {
        let (tree, new_acl) = match action.for_item(target.clone()) {
            Some(Action::SetAcl(set_acl)) => {
                self.check_acl_version(&target.path, set_acl.acl_version)
                    .await?;
                (acl_tree(revision, &set_acl)?, Some(Acl::from(set_acl.acl)))
            }
            _ => (deletable_tree(revision, target, TreeLimit::JOB)?, None),
        };

        let permission = match new_acl {
            Some(_) => Permission::SetAcl,
            None => Permission::Delete,
        };
        let paths = tree.znodes.iter().map(|(path, _)| path);
        self.check_protected(permission, paths, &tree.warnings)?;

        let mut draft = TreeDraft::new(action, target.path.clone());
        let part = self
            .plan_changes(revision, tree, new_acl, &mut draft)
            .await?;
        draft.job.parts.push(part);
        draft
            .regions
            .push(Region::written(self.name(), &target.path));

        self.finish_tree_job(draft)
    }

    /// Deletes the znodes, or gives them `new_acl`. Adds the statements about this to the draft.
    pub(super) async fn plan_changes(
        &self,
        revision: &Revision,
        tree: CheckedTree<'_>,
        new_acl: Option<Acl>,
        draft: &mut TreeDraft,
    ) -> Result<Part, Refusal> {
        let saved = match new_acl {
            Some(_) => SavedContent::Acls,
            None => SavedContent::Znodes,
        };

        let mut preflight = Preflight::open(self).await?;
        let mut changes = Vec::with_capacity(tree.znodes.len());
        for (path, znode) in tree.znodes {
            let expected = *znode.stat();
            if let Some(acl) = new_acl.clone() {
                let kind = ChangeKind::SetAcl { expected, acl };
                changes.push(Change::new(path, kind));
                continue;
            }

            changes.push(Change::delete(path.clone(), expected));
            if is_cut_off(&path, znode) {
                changes.extend(deletions_below(&preflight.session, path).await?);
            }
        }
        // Children come before their parents.
        changes.reverse();

        draft.warnings = tree.warnings;
        draft.effects = tree.effects;

        // The mirror lacks znodes that are too deep.
        if let Some(Effect::ZnodesDeleted { count, size }) = draft.effects.first_mut() {
            *count = to_u32(changes.len());
            *size = changes.iter().map(Change::saved_bytes).sum::<usize>() as u64;
        }

        let promise = if is_within_limit(changes.iter()) {
            check_undo(&mut preflight, revision, &mut changes).await?
        } else {
            draft.job.saving = Saving::Nothing;
            Promise::above_limit()
        };
        let is_irreversible = |warning: &Warning| matches!(warning, Warning::NoUndo { .. });
        if !draft.warnings.iter().any(is_irreversible) {
            draft.add_promise(promise.statements(saved));
        }

        // The steps of each transaction name its znodes.
        let action = Action::Batch(Batch {
            actions: Vec::new(),
        });
        let part = Part::new(self.name(), action, &draft.scope, preflight.limit());
        Ok(part.with_changes(changes))
    }
}

/// Whether a znode has children that are too deep for the mirror.
fn is_cut_off(path: &ZnodePath, znode: &Znode) -> bool {
    znode.stat().num_children > 0 && znode.child_count() == 0 && path.depth() >= Tree::MAX_DEPTH
}

/// Lists the descendants of a znode in ZooKeeper, parents first.
async fn deletions_below(session: &SessionHandle, top: ZnodePath) -> Result<Vec<Change>, Refusal> {
    let too_large = ZnodeRefusal::SubtreeTooLarge {
        path: (&top).into(),
        max_znodes: TreeLimit::JOB.znodes as u32,
    };

    let mut changes = Vec::new();
    let mut directories = vec![top];
    while let Some(directory) = directories.pop() {
        let names = match session.children(&directory).await {
            Err(Error::NoNode) => continue,
            names => names.map_err(request_refusal)?,
        };

        for path in names.iter().filter_map(|name| directory.child(name).ok()) {
            let Some(stat) = session.stat(&path).await.map_err(request_refusal)? else {
                continue;
            };

            directories.extend((stat.num_children > 0).then(|| path.clone()));
            changes.push(Change::delete(path, stat));
        }

        if changes.len() > TreeLimit::JOB.znodes {
            return Err(too_large.into());
        }
    }

    Ok(changes)
}
