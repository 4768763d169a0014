//! Decides how to undo each saved znode of one cluster, by comparing the znode with its current
//! state.
//!
//! Planning has three phases:
//!
//! 1. [`ClusterUndo::read`] asks ZooKeeper for the current state of the saved znodes.
//! 2. [`ClusterUndo::plan_transaction`] decides znode by znode, in the order of the undo. Later
//!    decisions depend on earlier ones: a child can be recreated only after its parent, and a
//!    parent can be deleted only after its children.
//! 3. [`ClusterUndo::finish`] adds the sequence counters and the warnings, which depend on all
//!    decisions.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use zooscope_model::{check_mirrored, checked_data_warning, enclosing_lock};
use zooscope_protocol::action::refusal::{TreeRefusal, ZnodeRefusal};
use zooscope_protocol::action::{ConsumerLibrary, Restore, Warning};
use zooscope_protocol::{Action, Item, Refusal, Stat, ZnodePath};

use super::produced::produced_items;
use super::saved_in;
use crate::builder::TreeBuilder;
use crate::change::{Change, ChangeKind, Data, acl_hash, data_hash, is_numbered};
use crate::common_ancestor;
use crate::draft::{Decision, TreeDraft};
use crate::job::Part;
use crate::probe::{Answer, DataAnswer, Probe};
use crate::quotas::quota_warnings;
use crate::saved::{SavedChange, SavedTransaction, ZnodeSnapshot};
use crate::side::Side;
use crate::unused_import::is_in_unused_import;

/// Plans the part of an undo that concerns one cluster.
///
/// The methods that decide about a single znode return `None` if the znode is already as it was
/// before the action.
pub(super) struct ClusterUndo<'a, P> {
    builder: TreeBuilder<'a, P>,
    scope: ZnodePath,
    allow_reorder: bool,
    /// The data hash and stat of the saved znodes, as ZooKeeper reported them before planning
    /// began.
    current: HashMap<ZnodePath, DataAnswer>,
    /// The znodes that the original action deleted, including those that an earlier undo has
    /// restored.
    deleted: HashSet<ZnodePath>,
    /// The znodes whose creation or edit has already been decided. Later decisions treat these
    /// znodes as missing, because two runs of a job can have created the same path.
    decided_writes: HashSet<ZnodePath>,
    /// The number of children that the undo deletes in each directory. A directory's entry is
    /// removed when the undo tries to delete the directory itself.
    removed_children: HashMap<ZnodePath, i32>,
    /// The number of znodes that the original action created and that no longer exist.
    pub(super) vanished: u32,
}

impl<'a, P: Probe> ClusterUndo<'a, P> {
    /// Reads the current state of the saved znodes.
    pub(super) async fn read(
        mut side: Side<'a, P>,
        transactions: &[SavedTransaction],
        scope: &ZnodePath,
        allow_reorder: bool,
    ) -> Result<Self, Refusal> {
        let mut deleted = HashSet::new();
        let mut with_data = Vec::new();
        let mut with_acl = Vec::new();

        for znode in saved_in(transactions, side.cluster) {
            let path = &znode.path;
            let mirrored = side.revision.tree.get(path).map(|znode| znode.stat());
            let size = mirrored.unwrap_or(znode.stat).data_length;

            if znode.change == SavedChange::Deleted {
                deleted.insert(path.clone());
            }

            if replaces_acl(znode) {
                with_acl.push(path.clone());
            } else if mirrored.is_some() || !is_deletion(znode) {
                // A deleted znode that the mirror lacks is not read. If it exists again after all,
                // the execution skips it.
                with_data.push((path.clone(), size));
            }
        }

        side.probe.prefetch_acls(with_acl).await?;
        let mut current = side.probe.data_hashes(&with_data).await?;

        // The job renames the items of producers, so their names count as free. It renames nothing
        // where it cannot raise the counter, which `allow_reorder` permits.
        let produced = produced_items(side.revision, transactions, side.cluster, &current);
        let mut builder = TreeBuilder::new(side, scope);
        for (directory, items) in produced {
            let is_visible = items.iter().all(|item| builder.side.access.can_see(item));
            if allow_reorder || !is_visible || !builder.may_raise(&directory).await? {
                continue;
            }

            for item in items {
                current.remove(&item);
                builder.add_produced(item);
            }
        }

        Ok(Self {
            builder,
            scope: scope.clone(),
            allow_reorder,
            current,
            deleted,
            decided_writes: HashSet::new(),
            removed_children: HashMap::new(),
            vanished: 0,
        })
    }

    /// Plans the changes that undo one transaction, and adds the znodes that are left out to
    /// `draft`.
    ///
    /// For each saved znode, this checks whether anything is left to undo, and then decides on a
    /// change. If the transaction may have run on another ensemble, only the changes that create a
    /// znode are kept.
    pub(super) async fn plan_transaction(
        &mut self,
        mut transaction: SavedTransaction,
        draft: &mut TreeDraft,
    ) -> Result<Part, Refusal> {
        let znodes = std::mem::take(&mut transaction.znodes);
        let restores_children = znodes
            .iter()
            .any(|znode| znode.change == SavedChange::Deleted && is_pending(znode, &transaction));

        let mut changes = Vec::new();
        for znode in znodes {
            let path = znode.path.clone();
            if is_deletion(&znode) {
                let wanted = znode.stat.children_created();
                self.builder.want_counter(&path, wanted);
            }

            let is_needed = match znode.change {
                // ZooKeeper deletes a container when it becomes empty. Such a parent must be
                // recreated before its children can be restored.
                SavedChange::EmptiedParent => {
                    restores_children
                        && !self.will_exist(&path)
                        && self.surviving_lock(&znode).is_none()
                }
                _ => is_pending(&znode, &transaction),
            };
            if !is_needed {
                continue;
            }

            match self.decide(znode, draft).await? {
                None => {}
                Some(Decision::LeaveOut(refusal)) => draft.leave_out(&path, refusal),
                Some(Decision::Write(change)) if transaction.ran_here => changes.push(change),
                // Creating a znode destroys nothing, so it is allowed even if the ensemble may be a
                // different one. This lets a deletion be undone on an ensemble that was rebuilt.
                Some(Decision::Write(change)) if change.expected().is_none() => {
                    draft.warn([Warning::EnsembleUnconfirmed]);
                    changes.push(change);
                }
                Some(Decision::Write(change)) => {
                    let refusal = TreeRefusal::OtherEnsemble { path: path.into() };
                    draft.leave_out(&change.path, refusal.into());
                }
            }
        }

        // The part gets the narrowest scope, because a user who has deleted a selection may have no
        // permission for the common ancestor of the whole selection.
        let own_scope = common_ancestor(changes.iter().map(|change| &change.path));
        let scope = own_scope.as_ref().unwrap_or(&self.scope);

        let action = Action::Restore(Restore {
            audit_id: transaction.audit_id,
            allow_reorder: self.allow_reorder,
        });
        let limit = self.builder.side.probe.limit();
        let part = Part::new(&transaction.cluster, action, scope, limit);
        Ok(Part { changes, ..part })
    }

    /// Decides how to undo one znode, depending on what the action did to it.
    async fn decide(
        &mut self,
        znode: ZnodeSnapshot,
        draft: &mut TreeDraft,
    ) -> Result<Option<Decision>, Refusal> {
        if let Err(refusal) = check_mirrored(self.builder.side.revision, &znode.path) {
            return Ok(Some(Decision::LeaveOut(refusal)));
        }
        if replaces_acl(&znode) {
            return self.restore_acl(znode).await;
        }
        if !is_deletion(&znode) {
            let reverted = self.revert_write(znode, draft);
            return Ok(reverted.transpose().map(Decision::from_check));
        }

        // The znode was deleted. It is recreated, unless it was inside a lock that has continued
        // without it.
        let Some(lock) = self.surviving_lock(&znode) else {
            draft.warn(self.stopped_consumers(&znode));
            return self.recreate(znode).await;
        };

        self.builder.leave_out_descendants(&znode.path);
        let refusal = ZnodeRefusal::WasInsideLock {
            lock: (&lock).into(),
        };

        // The plan only counts the lock members that it leaves out, instead of listing each one.
        if is_numbered(&znode.path) {
            draft.lock_members.push((lock, refusal.into()));
            return Ok(None);
        }
        Ok(Some(Decision::leave_out(refusal)))
    }

    /// Returns a warning that the consumers stop, if the znode is an item of a Curator queue and
    /// was deleted together with the queue's directory.
    fn stopped_consumers(&self, znode: &ZnodeSnapshot) -> Option<Warning> {
        let is_item = znode.path.name().starts_with("queue-")
            && znode.data.as_ref()?.starts_with(&Item::CURATOR_FRAME);
        let library = ConsumerLibrary::Curator;
        (is_item && self.deleted.contains(&znode.path.parent()?))
            .then_some(Warning::ConsumersStop { library })
    }

    /// Returns what ZooKeeper reported for a znode, unless a write to that znode has already been
    /// decided.
    fn undecided_state(&self, path: &ZnodePath) -> Option<&DataAnswer> {
        if self.decided_writes.contains(path) {
            return None;
        }
        self.current.get(path)
    }

    /// Returns whether a znode exists now, or is created by the changes that are planned so far.
    fn will_exist(&self, path: &ZnodePath) -> bool {
        let current = self.undecided_state(path);
        self.builder.creates(path) || current.is_some_and(|answer| *answer != Answer::Missing)
    }

    /// Returns the lock that contained this deleted znode, and whose clients have continued without
    /// it. Returns `None` if the whole lock was deleted.
    fn surviving_lock(&self, znode: &ZnodeSnapshot) -> Option<ZnodePath> {
        let parent = znode.path.parent()?;
        if self.will_exist(&znode.path) || self.builder.creates(&parent) {
            return None;
        }

        let lock = enclosing_lock(self.builder.side.revision, &parent);
        lock.filter(|lock| !self.deleted.contains(lock))
    }

    /// Undoes a deletion, unless another znode has taken the path.
    async fn recreate(&mut self, znode: ZnodeSnapshot) -> Result<Option<Decision>, Refusal> {
        let path = &znode.path;
        if self.builder.creates(path) {
            return Ok(None);
        }
        if self.will_exist(path) {
            let path = path.into();
            return Ok(Some(Decision::leave_out(ZnodeRefusal::NameReused { path })));
        }

        let data = Data::Known(znode.data.map(Arc::from));
        let decision = self.builder.create(path, data, znode.acl).await?;

        // A directory that is younger than its child was created again, with a new counter.
        let tree = &self.builder.side.revision.tree;
        let parent = path.parent().and_then(|parent| tree.get(&parent));
        if parent.is_some_and(|parent| parent.stat().czxid > znode.stat.czxid) {
            self.builder.want_counter_after(path);
        }
        Ok(Some(decision))
    }

    /// Undoes an edit or a creation, provided that the znode still has the data that the action
    /// wrote. An error is the reason to leave the znode out, and does not end the planning.
    fn revert_write(
        &mut self,
        znode: ZnodeSnapshot,
        draft: &mut TreeDraft,
    ) -> Result<Option<Change>, Refusal> {
        let ZnodeSnapshot {
            path,
            data,
            stat,
            change,
            ..
        } = znode;
        let is_creation = matches!(change, SavedChange::Created { .. });

        let current = self.undecided_state(&path).cloned();
        self.decided_writes.insert(path.clone());

        let (hash, expected) = match current {
            Some(Answer::Found(hash, stat)) => (hash, stat),
            Some(Answer::Forbidden) => {
                return Err(ZnodeRefusal::TargetUnreadable { path: path.into() }.into());
            }
            // The created znode is gone, so there is nothing to delete.
            _ if is_creation => {
                self.vanished += 1;
                return Ok(None);
            }
            _ => return Err(changed_again(&path, is_creation)),
        };

        // An ephemeral znode must also be the very znode that was saved, and not a later one with
        // the same data.
        let is_as_written = match change {
            SavedChange::Created { written } | SavedChange::DataReplaced { written } => {
                hash == written && (expected.owner().is_none() || expected.czxid == stat.czxid)
            }
            _ => false,
        };

        if is_creation && is_as_written {
            return self.delete_created(path, expected).map(Some);
        }
        // An edited znode that has its old data again needs no undo.
        if !is_creation && hash == data_hash(data.as_deref()) {
            return Ok(None);
        }
        if !is_as_written {
            return Err(changed_again(&path, is_creation));
        }

        draft.warn(self.builder.check_edit(&path)?);
        draft.warn(checked_data_warning(self.builder.side.revision, &path));
        let data = Data::Known(data.map(Arc::from));
        let kind = ChangeKind::SetData { expected, data };
        self.builder.check_write(Change::new(path, kind)).map(Some)
    }

    /// Plans the deletion of a znode that the action created. Fails unless the deletion of all its
    /// children is already planned.
    fn delete_created(&mut self, path: ZnodePath, expected: Stat) -> Result<Change, Refusal> {
        let removed_children = self.removed_children.remove(&path).unwrap_or(0);
        if expected.num_children > removed_children {
            return Err(TreeRefusal::HasOtherChildren { path: path.into() }.into());
        }

        let parent = path.parent().unwrap_or_default();
        *self.removed_children.entry(parent).or_default() += 1;
        Ok(Change::delete(path, expected))
    }

    /// Undoes an ACL change, unless the ACL has changed again since.
    async fn restore_acl(&mut self, znode: ZnodeSnapshot) -> Result<Option<Decision>, Refusal> {
        let path = || (&znode.path).into();
        let (current, expected) = match self.builder.side.probe.acl(&znode.path).await? {
            Answer::Found(acl, stat) => (acl_hash(&acl), stat),
            Answer::Forbidden => {
                let refusal = TreeRefusal::AdminPermissionLost { path: path() };
                return Ok(Some(Decision::leave_out(refusal)));
            }
            Answer::Missing => {
                let refusal = ZnodeRefusal::TargetDeleted { path: path() };
                return Ok(Some(Decision::leave_out(refusal)));
            }
        };
        if current == acl_hash(&znode.acl) {
            return Ok(None);
        }

        // The current ACL is the action's if its version directly follows the saved one, or if its
        // hash matches what the action wrote.
        let is_next_version = expected.czxid == znode.stat.czxid
            && expected.aversion == znode.stat.aversion.wrapping_add(1);
        let is_as_written = znode.change == SavedChange::AclReplaced { written: current };
        if !is_next_version && !is_as_written {
            let refusal = TreeRefusal::AclChangedAgain { path: path() };
            return Ok(Some(Decision::leave_out(refusal)));
        }

        let acl = znode.acl;
        let change = Change::new(znode.path, ChangeKind::SetAcl { expected, acl });
        Ok(Some(Decision::from_check(self.builder.check_write(change))))
    }

    /// Completes the draft after all transactions are planned: adds the changes that raise sequence
    /// counters, and the warnings about directories that lose or gain children.
    pub(super) async fn finish(mut self, draft: &mut TreeDraft) -> Result<(), Refusal> {
        let mut counters = self.builder.counters().await?;
        counters.check_order(self.allow_reorder)?;
        let mut existing_raises = self.builder.raises_of_existing(&counters);

        // The counters of existing directories are raised at the start of this cluster's first
        // part. The counter of a new directory is raised right after its creation.
        let parts = draft.job.parts.iter_mut();
        for part in parts.filter(|part| part.cluster == self.builder.side.cluster) {
            let changes = std::mem::take(&mut part.changes);
            part.changes = std::mem::take(&mut existing_raises);
            part.changes
                .extend(self.builder.with_raises(changes, &counters));
        }

        counters.add_to(draft);
        draft.warn(counters.warning(self.builder.side.revision));

        let side = &mut self.builder.side;
        let parts = draft.job.parts.iter();
        let parts = parts.filter(|part| part.cluster == side.cluster);
        let changes = Vec::from_iter(parts.flat_map(|part| &part.changes));
        let above_quota = quota_warnings(&mut side.probe, &changes).await?;
        draft.warn(above_quota);

        self.warn_about_removed_children(draft);
        self.warn_about_restored_children(draft);
        Ok(())
    }

    /// Warns if the undo deletes children from a remaining directory that belongs to an
    /// application.
    fn warn_about_removed_children(&self, draft: &mut TreeDraft) {
        let mut parents = Vec::from_iter(self.removed_children.keys());
        parents.sort();
        let revision = self.builder.side.revision;

        // One directory of each application is enough to check.
        parents.dedup_by(|a, b| {
            let top = revision.application_top(a);
            top.is_some() && top == revision.application_top(b)
        });
        draft.warn(parents.into_iter().find_map(|parent| {
            let warning = self.builder.application_warning(parent);
            warning.filter(|_| !is_in_unused_import(revision, parent))
        }));
    }

    /// Warns about the existing directories into which the undo restores children.
    fn warn_about_restored_children(self, draft: &mut TreeDraft) {
        let mut directories: Vec<_> = self.builder.directories.into_iter().collect();
        directories.sort_by(|a, b| a.0.cmp(&b.0));
        for (path, directory) in directories {
            // These two warnings are skipped for a directory that the original action deleted. Such
            // a directory can exist because an interrupted undo has restored a part of it, and that
            // part can look like a queue.
            if !self.deleted.contains(&path) {
                draft.warn(directory.protection);
                draft.warn(directory.likely_queue);
            }
            if directory.is_consumed {
                draft.warn([Warning::ItemConsumed { restored: true }]);
            }
        }
    }
}

/// Returns whether a znode may still need to be undone, given what earlier undos have written.
fn is_pending(znode: &ZnodeSnapshot, transaction: &SavedTransaction) -> bool {
    // The outcome of a batch does not show which of its ACLs were replaced, so ACLs are always
    // compared with their current state.
    replaces_acl(znode) || !transaction.undone.contains(&znode.path)
}

/// Returns the reason to leave out a znode that has changed since the action created or edited it.
fn changed_again(path: &ZnodePath, is_creation: bool) -> Refusal {
    let path = path.into();
    match is_creation {
        true => Refusal::from(TreeRefusal::ChangedSinceCreation { path }),
        false => Refusal::from(ZnodeRefusal::EditedAgain { path }),
    }
}

fn replaces_acl(znode: &ZnodeSnapshot) -> bool {
    matches!(znode.change, SavedChange::AclReplaced { .. })
}

fn is_deletion(znode: &ZnodeSnapshot) -> bool {
    matches!(
        znode.change,
        SavedChange::Deleted | SavedChange::EmptiedParent
    )
}
