//! Decides for each saved znode of one cluster how it is undone, by comparing it with its current state.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use zooscope_model::{check_mirrored, checked_data_warning, enclosing_lock};
use zooscope_protocol::action::refusal::{TreeRefusal, ZnodeRefusal};
use zooscope_protocol::action::{ConsumerLibrary, Restore, Warning};
use zooscope_protocol::{Action, Item, Refusal, Stat, ZnodePath};

use super::saved_in;
use crate::builder::TreeBuilder;
use crate::change::{Change, ChangeKind, Data, acl_hash, data_hash, is_numbered};
use crate::common_ancestor;
use crate::draft::{Decision, TreeDraft};
use crate::job::Part;
use crate::probe::{Answer, DataAnswer, Probe};
use crate::saved::{SavedChange, SavedTransaction, ZnodeSnapshot};
use crate::side::Side;
use crate::unused_import::is_in_unused_import;

/// Its methods for one znode return no decision if the znode is already as it was before the action.
pub(super) struct ClusterUndo<'a, P> {
    builder: TreeBuilder<'a, P>,
    scope: ZnodePath,
    current: HashMap<ZnodePath, DataAnswer>,
    /// The deleted znodes, including those that are restored already.
    deleted: HashSet<ZnodePath>,
    /// How many children of each directory the undo deletes.
    removed_children: HashMap<ZnodePath, i32>,
    /// How many created znodes no longer exist.
    pub(super) vanished: u32,
}

impl<'a, P: Probe> ClusterUndo<'a, P> {
    /// Reads the current state of the saved znodes.
    pub(super) async fn read(
        mut side: Side<'a, P>,
        transactions: &[SavedTransaction],
        scope: &ZnodePath,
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
                // If a name is taken although the mirror lacks it, the execution skips it.
                with_data.push((path.clone(), size));
            }
        }

        side.probe.prefetch_acls(with_acl).await?;
        let current = side.probe.data_hashes(&with_data).await?;

        Ok(Self {
            builder: TreeBuilder::new(side, scope),
            scope: scope.clone(),
            current,
            deleted,
            removed_children: HashMap::new(),
            vanished: 0,
        })
    }

    pub(super) async fn plan_transaction(
        &mut self,
        mut transaction: SavedTransaction,
        draft: &mut TreeDraft,
    ) -> Result<Part, Refusal> {
        let znodes = std::mem::take(&mut transaction.znodes);
        let is_pending = |znode: &ZnodeSnapshot| {
            // The outcome does not tell which ACLs of a batch were replaced, but the ACLs themselves do.
            replaces_acl(znode) || !transaction.undone.contains(&znode.path)
        };
        let restores_children = znodes
            .iter()
            .any(|znode| znode.change == SavedChange::Deleted && is_pending(znode));

        let mut changes = Vec::new();
        for znode in znodes {
            let path = znode.path.clone();
            if is_deletion(&znode) {
                let wanted = znode.stat.children_created();
                self.builder.want_counter(&path, wanted);
            }

            let is_needed = match znode.change {
                // ZooKeeper has deleted the emptied parent if it was a container.
                SavedChange::EmptiedParent => {
                    restores_children && !self.will_exist(&path) && self.left_lock(&znode).is_none()
                }
                _ => is_pending(&znode),
            };
            if !is_needed {
                continue;
            }

            match self.decide(znode, draft).await? {
                None => {}
                Some(Decision::LeaveOut(refusal)) => draft.leave_out(&path, refusal),
                Some(Decision::Write(change)) if transaction.ran_here => changes.push(change),
                // A new znode loses nothing, and restores a deletion on an ensemble that was set up again.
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

        // A user who has deleted a selection may have no permission for its common ancestor.
        let own_scope = common_ancestor(changes.iter().map(|change| &change.path));
        let scope = own_scope.as_ref().unwrap_or(&self.scope);

        let audit_id = transaction.audit_id;
        let action = Action::Restore(Restore { audit_id });
        let limit = self.builder.side.probe.limit();
        let part = Part::new(&transaction.cluster, action, scope, limit);
        Ok(Part { changes, ..part })
    }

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
        let Some(lock) = self.left_lock(&znode) else {
            draft.warn(self.stopped_consumers(&znode));
            return self.recreate(znode).await;
        };

        self.builder.leave_out_descendants(&znode.path);
        let refusal = ZnodeRefusal::WasInsideLock {
            lock: (&lock).into(),
        };

        // The members of a lock are only counted, not listed.
        if is_numbered(&znode.path) {
            draft.lock_members.push((lock, refusal.into()));
            return Ok(None);
        }
        Ok(Some(Decision::leave_out(refusal)))
    }

    /// The warning for an item of a Curator queue that was deleted with its directory.
    fn stopped_consumers(&self, znode: &ZnodeSnapshot) -> Option<Warning> {
        let is_item = znode.path.name().starts_with("queue-")
            && znode.data.as_ref()?.starts_with(&Item::CURATOR_FRAME);
        let library = ConsumerLibrary::Curator;
        (is_item && self.deleted.contains(&znode.path.parent()?))
            .then_some(Warning::ConsumersStop { library })
    }

    fn will_exist(&self, path: &ZnodePath) -> bool {
        let current = self.current.get(path);
        self.builder.creates(path) || current.is_some_and(|answer| *answer != Answer::Missing)
    }

    /// The lock whose clients have gone on without this deleted znode. `None` if the lock was deleted as a whole.
    fn left_lock(&self, znode: &ZnodeSnapshot) -> Option<ZnodePath> {
        let parent = znode.path.parent()?;
        if self.will_exist(&znode.path) || self.builder.creates(&parent) {
            return None;
        }

        let lock = enclosing_lock(self.builder.side.revision, &parent);
        lock.filter(|lock| !self.deleted.contains(lock))
    }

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
        self.builder.create(path, data, znode.acl).await.map(Some)
    }

    /// Undoes an edit or a creation. The error is the reason to leave the znode out.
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
        let changed_again = || {
            let path = (&path).into();
            match is_creation {
                true => Refusal::from(TreeRefusal::ChangedSinceCreation { path }),
                false => Refusal::from(ZnodeRefusal::EditedAgain { path }),
            }
        };

        // Two runs of a job can have created the same path, so the answer is used up.
        let (hash, expected) = match self.current.remove(&path) {
            Some(Answer::Found(hash, stat)) => (hash, stat),
            Some(Answer::Forbidden) => {
                return Err(ZnodeRefusal::TargetUnreadable { path: path.into() }.into());
            }
            _ if is_creation => {
                self.vanished += 1;
                return Ok(None);
            }
            _ => return Err(changed_again()),
        };

        let is_unchanged = match change {
            SavedChange::Created { written } | SavedChange::DataReplaced { written } => {
                hash == written && (expected.owner().is_none() || expected.czxid == stat.czxid)
            }
            _ => false,
        };

        if is_creation && is_unchanged {
            return self.remove(path, expected).map(Some);
        }
        if !is_creation && hash == data_hash(data.as_deref()) {
            return Ok(None);
        }
        if !is_unchanged {
            return Err(changed_again());
        }

        draft.warn(self.builder.check_edit(&path)?);
        draft.warn(checked_data_warning(self.builder.side.revision, &path));
        let data = Data::Known(data.map(Arc::from));
        let kind = ChangeKind::SetData { expected, data };
        self.builder.check_write(Change::new(path, kind)).map(Some)
    }

    /// Deletes a created znode. Its children must have been passed before.
    fn remove(&mut self, path: ZnodePath, expected: Stat) -> Result<Change, Refusal> {
        if expected.num_children > self.removed_children.remove(&path).unwrap_or(0) {
            return Err(TreeRefusal::HasOtherChildren { path: path.into() }.into());
        }

        let parent = path.parent().unwrap_or_default();
        *self.removed_children.entry(parent).or_default() += 1;
        Ok(Change::delete(path, expected))
    }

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

    /// Adds the counters, and the warnings about the directories that get children.
    pub(super) async fn finish(mut self, draft: &mut TreeDraft) -> Result<(), Refusal> {
        let counters = self.builder.counters().await?;
        let mut existing = self.builder.raises_of_existing(&counters);

        let parts = draft.job.parts.iter_mut();
        for part in parts.filter(|part| part.cluster == self.builder.side.cluster) {
            let changes = std::mem::take(&mut part.changes);
            part.changes = std::mem::take(&mut existing);
            part.changes
                .extend(self.builder.with_raises(changes, &counters));
        }

        draft.effects.extend(counters.effect());
        draft.warn(counters.warning(self.builder.side.revision));

        // These directories lose children, and stay.
        let mut parents = Vec::from_iter(self.removed_children.keys());
        parents.sort();
        let revision = self.builder.side.revision;
        parents.dedup_by(|a, b| {
            let top = revision.application_top(a);
            top.is_some() && top == revision.application_top(b)
        });
        draft.warn(parents.into_iter().find_map(|parent| {
            let warning = self.builder.application_warning(parent);
            warning.filter(|_| !is_in_unused_import(revision, parent))
        }));

        let mut directories: Vec<_> = self.builder.directories.into_iter().collect();
        directories.sort_by(|a, b| a.0.cmp(&b.0));
        for (path, directory) in directories {
            // A stopped undo may have restored the start of something that looks like a queue.
            if !self.deleted.contains(&path) {
                draft.warn(directory.protection);
                draft.warn(directory.likely_queue);
            }
            if directory.is_consumed {
                draft.warn([Warning::ItemConsumed { restored: true }]);
            }
        }

        Ok(())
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
