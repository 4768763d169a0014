//! Plans the undo of an action or a job from the znodes that the audit log has saved.
//!
//! Each znode is undone once, and only if it is still as the action left it. That is decided by its content, not by its version, so
//! that several actions on one znode can be undone in reverse order.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use zooscope_cluster::Reread;
use zooscope_cluster::zookeeper::Error;
use zooscope_model::{Revision, TreeLimit, deletable_tree, enclosing_lock, target};
use zooscope_protocol::action::refusal::{
    OperationRefusal, RestoreRefusal, TreeRefusal, ZnodeRefusal,
};
use zooscope_protocol::action::{
    AclGrant, Confirmation, Effect, Guard, Preview, Prompt, Restore, Transfer, Warning,
};
use zooscope_protocol::audit::AuditOutcome;
use zooscope_protocol::compare::{ShownData, TreeSource};
use zooscope_protocol::fact::Statement;
use zooscope_protocol::job::JobAction;
use zooscope_protocol::{Action, Permission, Plan, Refusal, Stat, Step, ZnodePath};

use super::builder::{Checked, TreeBuilder};
use super::draft::TreeDraft;
use super::preflight::Preflight;
use crate::access::Need;
use crate::actions::ActionContext;
use crate::actions::change::{
    Change, ChangeKind, Data, MovedTo, Payloads, Steps, acl_hash, data_hash, is_numbered,
};
use crate::actions::job::{Part, PlannedJob, Region, common_ancestor, to_u32};
use crate::actions::transaction::{read_in_chunks, request_refusal};
use crate::audit::{SavedChange, ZnodeSnapshot, recorded_plan};

/// The undo of one action.
#[derive(Debug)]
pub(in crate::actions) enum PlannedUndo {
    Transaction(Box<Plan>, Payloads),
    Job(Box<PlannedJob>),
}

/// A transaction of the audit log.
struct SavedTransaction {
    audit_id: String,
    cluster: String,
    /// In the order of the undo.
    znodes: Vec<ZnodeSnapshot>,
    undone: HashSet<ZnodePath>,
    /// Whether the cluster is known to be the ensemble on which the transaction ran, with the same chroot.
    ran_here: bool,
    /// The ephemeral znodes that it deleted.
    ephemerals: u32,
}

/// Plans the undo in one cluster.
struct ClusterUndo {
    builder: TreeBuilder,
    /// The stat and the hash of the data. `Err` is `NoNode` or `NoAuth`.
    current: HashMap<ZnodePath, Result<(Stat, [u8; 32]), Error>>,
    /// The deleted znodes, including those that are restored already.
    deleted: HashSet<ZnodePath>,
    /// How many children of each directory the undo deletes.
    removed_children: HashMap<ZnodePath, i32>,
    /// How many created znodes no longer exist.
    vanished: u32,
}

impl ActionContext {
    /// Fails if nothing was saved, or if nothing is left to undo.
    pub(in crate::actions) async fn plan_undo(
        &self,
        restore: &Restore,
    ) -> Result<PlannedUndo, Refusal> {
        let action = self.app.audit.action(&restore.audit_id).await?;
        let lines = action.ok_or(RestoreRefusal::ActionNotLogged)?.lines;
        if lines.iter().any(|entry| entry.cluster != self.name()) {
            return Err(RestoreRefusal::ActionInOtherCluster.into());
        }

        let is_done = |outcome| outcome == Some(AuditOutcome::Done);
        if !lines.iter().any(|entry| is_done(entry.outcome)) {
            return Err(RestoreRefusal::ActionNotDone.into());
        }

        let transaction = (restore.audit_id.clone(), self.name().to_owned());
        let draft = self.draft_undo(vec![transaction]).await?;
        if draft.job.batch_count() > 1 {
            let job = self.finish_undo_job(draft)?;
            return Ok(PlannedUndo::Job(Box::new(job)));
        }

        let (plan, payloads) = self.single_plan(draft).await?;
        Ok(PlannedUndo::Transaction(Box::new(plan), payloads))
    }

    /// Undoes the transactions of a job, the last one first. Those of a move can be in two clusters.
    pub(in crate::actions) async fn plan_job_undo(&self, job: &str) -> Result<PlannedJob, Refusal> {
        let permissions = BTreeSet::from([Permission::Restore]);
        let authorizer = &self.app.authorizer;
        authorizer.check_anywhere(&self.principal, &permissions, self.name())?;

        let entries = self.app.audit.job_transactions(job).await?;

        let first = entries.first().ok_or(OperationRefusal::JobNotLogged)?;
        if !entries.iter().any(|entry| entry.cluster == self.name()) {
            // A move is listed in the cluster of its target, even if it has only deleted its source.
            let action = self.recorded_action(&first.audit_id).await?;
            if !matches!(
                action,
                Some(Action::Move(Transfer {
                    from: TreeSource::Subtree {
                        cluster: Some(_),
                        ..
                    },
                    ..
                }))
            ) {
                return Err(OperationRefusal::JobNotLogged.into());
            }
        }

        let transactions = entries
            .into_iter()
            .map(|entry| (entry.audit_id, entry.cluster));
        let draft = self.draft_undo(transactions.collect()).await?;
        self.finish_undo_job(draft)
    }

    fn finish_undo_job(&self, draft: TreeDraft) -> Result<PlannedJob, Refusal> {
        for part in &draft.job.parts {
            let paths = part.changes.iter().map(|change| &change.path);
            let context = self.in_cluster(&part.cluster)?;
            context.check_protected(Permission::Restore, paths, &draft.warnings)?;
        }
        self.finish_tree_job(draft)
    }

    /// `transactions` are audit IDs with their clusters.
    async fn draft_undo(&self, transactions: Vec<(String, String)>) -> Result<TreeDraft, Refusal> {
        let action = match transactions.first() {
            Some((audit_id, _)) => self.recorded_action(audit_id).await?,
            None => None,
        };
        let moved = match &action {
            Some(Action::Move(transfer)) => Some(transfer),
            _ => None,
        };

        let names: BTreeSet<&String> = transactions.iter().map(|(_, cluster)| cluster).collect();
        for name in names {
            self.in_cluster(name)?.catch_up(Reread::Nothing).await?;
        }

        let mut saved = Vec::new();
        for (audit_id, cluster) in transactions {
            saved.push(self.saved_transaction(audit_id, cluster).await?);
        }

        let mut scopes = scopes(&saved);
        let mut clusters = BTreeMap::new();
        for (name, scope) in &scopes {
            let undo = ClusterUndo::new(&self.in_cluster(name)?, &saved, scope).await?;
            clusters.insert(name.clone(), undo);
        }

        let regions = self.undo_regions(&scopes, moved);
        if let Some(moved) = moved.filter(|_| !scopes.is_empty()) {
            scopes
                .entry(self.name().to_owned())
                .or_insert_with(|| moved.to.clone());
        }

        let mut in_use = Vec::new();
        for (cluster, undo) in &clusters {
            in_use.extend(check_created_trees(
                &undo.builder.revision,
                &saved,
                cluster,
            )?);
        }

        let scope = scopes
            .get(self.name())
            .ok_or(RestoreRefusal::NothingSaved)?;
        let was_undone = saved.iter().any(|saved| !saved.undone.is_empty());
        let mut draft = TreeDraft::new(JobAction::Restore {}, scope.clone());

        draft.regions = regions;
        draft.warn(in_use);

        let count = saved.iter().map(|saved| saved.ephemerals).sum();
        draft
            .effects
            .extend((count > 0).then_some(Effect::EphemeralsStay { count }));
        draft
            .needs
            .extend(scopes.iter().map(|(cluster, scope)| Need {
                cluster: cluster.clone(),
                permissions: BTreeSet::from([Permission::View]),
                paths: BTreeSet::from([scope.clone()]),
            }));

        for transaction in saved {
            let cluster = &transaction.cluster;
            if let Some((undo, scope)) = clusters.get_mut(cluster).zip(scopes.get(cluster)) {
                let part = undo.part(transaction, scope, &mut draft).await?;
                draft.job.parts.push(part);
            }
        }
        for (cluster, undo) in clusters {
            let count = undo.vanished;
            draft.warn((moved.is_some() && count > 0).then_some(Warning::CopiesGone { count }));
            undo.finish(&cluster, &mut draft).await?;
        }
        match &action {
            Some(Action::Move(moved)) => self.keep_last_copies(moved, &mut draft)?,
            Some(Action::Copy(copied)) => draft.warn(self.last_copies_warning(copied, &draft)),
            _ => {}
        }

        draft.job.parts.retain(|part| !part.changes.is_empty());
        if draft.job.parts.is_empty() {
            return Err(match draft.into_first_refusal() {
                Some(refusal) => refusal,
                None if was_undone => RestoreRefusal::AlreadyRestored.into(),
                None => RestoreRefusal::NothingToUndo.into(),
            });
        }

        self.describe_undo(&mut draft);
        Ok(draft)
    }

    /// The common ancestor of both sides of a move may be the root, which would keep all other jobs from running.
    fn undo_regions(
        &self,
        scopes: &BTreeMap<String, ZnodePath>,
        moved: Option<&Transfer>,
    ) -> Vec<Region> {
        if let Some(Transfer {
            from: TreeSource::Subtree { cluster, path },
            to,
            ..
        }) = moved
            && cluster
                .as_ref()
                .is_none_or(|cluster| cluster == self.name())
            && scopes.len() == 1
        {
            return Vec::from([path, to].map(|top| Region::written(self.name(), top)));
        }

        let region = |(cluster, scope): (&String, _)| Region::written(cluster, scope);
        scopes.iter().map(region).collect()
    }

    async fn recorded_action(&self, audit_id: &str) -> Result<Option<Action>, Refusal> {
        let action = self.app.audit.action(audit_id).await?;
        let lines = action.map(|action| action.lines);
        let plan = lines.iter().flatten().find_map(recorded_plan);

        Ok(plan.map(|plan| plan.work.action))
    }

    /// The warning if the undo of a copy deletes or replaces znodes whose sources are gone.
    fn last_copies_warning(&self, copied: &Transfer, draft: &TreeDraft) -> Option<Warning> {
        let TreeSource::Subtree { cluster, path: top } = &copied.from else {
            return None;
        };
        let source = self
            .in_cluster(cluster.as_deref().unwrap_or(self.name()))
            .ok()?;
        let (revision, visibility) = (source.mirror.current(), source.visibility());

        let destroying = draft.job.changes().filter(|change| {
            matches!(
                change.kind,
                ChangeKind::Delete { .. } | ChangeKind::SetData { .. }
            )
        });
        let sources = destroying.filter_map(|change| change.path.rebased(&copied.to, top));
        let gone =
            sources.filter(|path| visibility.can_see(path) && revision.tree.get(path).is_none());

        let count = to_u32(gone.count());
        (count > 0).then_some(Warning::OriginalsGone { count })
    }

    /// The undo of a move removes a copy only if its source is still there or comes back.
    fn keep_last_copies(&self, moved: &Transfer, draft: &mut TreeDraft) -> Result<(), Refusal> {
        let TreeSource::Subtree { cluster, path: top } = &moved.from else {
            return Ok(());
        };
        let cluster = cluster.as_deref().unwrap_or(self.name());
        let revision = self.in_cluster(cluster)?.mirror.current();

        let parts = draft.job.parts.iter();
        let in_source = parts.filter(|part| part.cluster == cluster);
        let restored: HashSet<ZnodePath> = in_source
            .flat_map(|part| &part.changes)
            .filter(|change| matches!(change.kind, ChangeKind::Create { .. }))
            .map(|change| change.path.clone())
            .collect();
        let refused = draft.excluded.iter();
        let refused: HashSet<ZnodePath> = refused.map(|znode| znode.path.clone()).collect();
        let is_lost = |source: &ZnodePath| {
            !restored.contains(source)
                && (refused.contains(source) || revision.tree.get(source).is_none())
        };

        let mut kept: Vec<(ZnodePath, Refusal)> = Vec::new();
        let mut not_empty: HashSet<ZnodePath> = HashSet::new();
        for part in &mut draft.job.parts {
            part.other_cluster = Some(cluster.to_owned());
            part.changes.retain_mut(|change| {
                let is_deletion = matches!(change.kind, ChangeKind::Delete { .. });
                if !is_deletion && !matches!(change.kind, ChangeKind::SetData { .. }) {
                    return true;
                }

                let path = &change.path;
                let source = path.rebased(&moved.to, top);
                let refusal = if source.as_ref().is_some_and(is_lost) {
                    TreeRefusal::LastCopy { path: path.into() }
                } else if is_deletion && not_empty.contains(path) {
                    TreeRefusal::HasOtherChildren { path: path.into() }
                } else {
                    // The execution may fail to restore the source, too.
                    change.copy = source.map(|path| {
                        Box::new(MovedTo {
                            path,
                            must_be_equal: false,
                            claim: None,
                        })
                    });
                    return true;
                };

                not_empty.extend(path.parent().filter(|_| is_deletion));
                kept.push((path.clone(), refusal.into()));
                false
            });
        }

        for (path, refusal) in kept {
            draft.refuse(&path, refusal);
        }
        Ok(())
    }

    async fn saved_transaction(
        &self,
        audit_id: String,
        cluster: String,
    ) -> Result<SavedTransaction, Refusal> {
        let audit = &self.app.audit;
        let mut znodes = audit.snapshots(&audit_id).await?;
        znodes.reverse();

        let context = self.in_cluster(&cluster)?;
        let ran_here = context.has_landmarks(&znodes);
        znodes.retain(|znode| !matches!(znode.change, SavedChange::Landmark { .. }));

        let is_ephemeral =
            |znode: &mut ZnodeSnapshot| znode.change == SavedChange::DeletedEphemeral;
        let ephemerals = to_u32(znodes.extract_if(.., is_ephemeral).count());

        let mut undone = HashSet::new();
        for (intent, outcome) in audit.undos_of(&audit_id).await? {
            match outcome {
                Some(AuditOutcome::Done) => undone.extend(written_paths(recorded_plan(&intent))),
                Some(AuditOutcome::Refused | AuditOutcome::Denied) => {}
                // The znodes show how far it came. Only consumed items would come back twice.
                Some(AuditOutcome::Unknown) if intent.has_marker != Some(true) => {}
                _ => return Err(RestoreRefusal::RestoreRunning.into()),
            }
        }

        Ok(SavedTransaction {
            audit_id,
            cluster,
            znodes,
            undone,
            ran_here,
            ephemerals,
        })
    }

    /// Saved data of such a znode leaves the audit log only as the download of an administrator, which is audited.
    pub(super) fn is_masked_in_audit(&self, path: &ZnodePath) -> bool {
        let masks = &self.app.config.audit.masks;
        masks.iter().any(|mask| mask.covers(path))
    }

    fn describe_undo(&self, draft: &mut TreeDraft) {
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

        let visibility = self.visibility();
        draft
            .excluded
            .retain(|znode| visibility.can_see(&znode.path));
        draft
            .lock_members
            .retain(|(lock, _)| visibility.can_see(lock));
        draft.describe_exceptions();
    }

    /// The plan of a draft that has one batch.
    async fn single_plan(&self, draft: TreeDraft) -> Result<(Plan, Payloads), Refusal> {
        let part = draft
            .job
            .parts
            .first()
            .ok_or(RestoreRefusal::NothingSaved)?;
        let first = part.changes.first().ok_or(RestoreRefusal::NothingSaved)?;

        let mut steps = Steps::default();
        for change in &part.changes {
            let data = match change.new_data() {
                Some(Data::Known(data)) => data.clone(),
                _ => None,
            };
            steps.add(change, data);
        }

        let mut plan = part.plan(draft.job.digest(&self.digest_salt()), &mut steps);
        plan.confirm = Confirmation::by_name(Prompt::ZnodeName, draft.scope.name());
        plan.warnings = Statement::all(draft.warnings);
        plan.notes = self
            .app
            .recipes
            .declarations()
            .notes(draft.job.item_paths());
        plan.excluded = draft.excluded;

        let mut effects = draft.effects;
        let is_alone = part.changes.iter().filter(|item| item.is_item()).count() == 1;
        let path = first.path.clone();
        let restored = steps.payloads.data.get(&path);
        let restored = restored.map(|data| ShownData::whole(data.as_deref()));

        let guard = match &first.kind {
            ChangeKind::SetAcl { acl, .. } => {
                let entries = acl.iter().map(AclGrant::from).collect();
                effects.extend(is_alone.then_some(Effect::NewAcl { entries }));
                Guard::SameAcls
            }
            ChangeKind::SetData { expected, .. } if is_alone => {
                let session = self.mirror.session();
                let current = match &session {
                    Some(session) => session.data(&path).await.ok(),
                    None => None,
                };

                plan.work.preview = current.map(|(data, _)| {
                    let before = Some(ShownData::whole(data.as_deref()));
                    let after = restored;
                    Box::new(Preview {
                        path,
                        before,
                        after,
                    })
                });
                let version = expected.version;
                Guard::SameVersion { version }
            }
            ChangeKind::Create { .. } | ChangeKind::RaiseCounter { .. } => {
                let after = restored.filter(|_| is_alone);
                plan.work.preview = after.map(|after| {
                    Box::new(Preview {
                        path,
                        before: None,
                        after: Some(after),
                    })
                });
                Guard::NamesAreFree
            }
            ChangeKind::SetData { .. } | ChangeKind::Delete { .. } => Guard::SameSubtree,
        };

        plan.work
            .preview
            .take_if(|preview| self.is_masked_in_audit(&preview.path));
        plan.work.guards = vec![guard.into()];
        plan.effects = Statement::all(effects);
        Ok((plan, steps.payloads))
    }
}

impl ClusterUndo {
    async fn new(
        context: &ActionContext,
        saved: &[SavedTransaction],
        scope: &ZnodePath,
    ) -> Result<Self, Refusal> {
        let revision = context.mirror.current();
        let mut preflight = Preflight::open(context).await?;

        let mut deleted = HashSet::new();
        let mut with_data = Vec::new();
        let mut with_acl = Vec::new();
        for transaction in saved.iter().filter(|saved| saved.cluster == context.name()) {
            for znode in &transaction.znodes {
                let path = &znode.path;
                let mirrored = revision.tree.get(path).map(|znode| znode.stat());
                let size = mirrored.unwrap_or(&znode.stat).data_length;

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
        }
        preflight.read_acls(with_acl).await?;

        let mut current = HashMap::new();
        let add = |path: &ZnodePath, read: Result<(Option<Vec<u8>>, Stat), Error>| {
            let read = read.map(|(data, stat)| (stat, data_hash(data.as_deref())));
            current.insert(path.clone(), read);
        };
        let read = read_in_chunks(&preflight.session, &with_data, add).await;
        read.map_err(request_refusal)?;

        Ok(Self {
            builder: TreeBuilder::new(preflight, revision, scope),
            current,
            deleted,
            removed_children: HashMap::new(),
            vanished: 0,
        })
    }

    async fn part(
        &mut self,
        mut transaction: SavedTransaction,
        scope: &ZnodePath,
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
            let is_parent = znode.change == SavedChange::EmptiedParent;
            if is_deletion(&znode) {
                let wanted = znode.stat.children_created();
                self.builder.want_counter(&path, wanted);
            }

            let checked = if is_parent {
                let is_missing = restores_children && !self.will_exist(&path);
                if !is_missing || self.left_lock(&znode).is_some() {
                    continue;
                }
                self.recreate(znode).await?
            } else if !is_pending(&znode) {
                continue;
            } else if replaces_acl(&znode) {
                self.restore_acl(znode).await?
            } else if let Some(lock) = self.left_lock(&znode) {
                self.builder.leave_out(&path);
                let refusal = ZnodeRefusal::WasInsideLock {
                    lock: (&lock).into(),
                };
                if is_numbered(&path) {
                    draft.lock_members.push((lock, refusal.into()));
                    continue;
                }
                Err(refusal.into())
            } else if is_deletion(&znode) {
                self.recreate(znode).await?
            } else {
                self.revert_write(znode, draft)
            };

            match checked {
                Ok(None) => {}
                Ok(Some(change)) if transaction.ran_here => changes.push(change),
                // A new znode loses nothing, and restores a deletion on an ensemble that was set up again.
                Ok(Some(change)) if change.expected().is_none() => {
                    draft.warn([Warning::EnsembleUnconfirmed]);
                    changes.push(change);
                }
                Ok(Some(_)) => draft.refuse(
                    &path,
                    TreeRefusal::OtherEnsemble {
                        path: (&path).into(),
                    }
                    .into(),
                ),
                Err(refusal) => draft.refuse(&path, refusal),
            }
        }

        // A user who has deleted a selection may have no permission for its common ancestor.
        let paths = changes.iter().map(|change| &change.path);
        let own_scope = paths.fold(None, |scope, path| Some(common_ancestor(scope, path)));

        let audit_id = transaction.audit_id;
        let action = Action::Restore(Restore { audit_id });
        let part = Part::new(
            &transaction.cluster,
            action,
            own_scope.as_ref().unwrap_or(scope),
            self.builder.preflight.limit(),
        );
        Ok(part.with_changes(changes))
    }

    fn will_exist(&self, path: &ZnodePath) -> bool {
        let current = self.current.get(path);
        self.builder.creates(path) || current.is_some_and(|read| read != &Err(Error::NoNode))
    }

    /// The lock whose clients have gone on without this deleted znode. `None` if the lock was deleted as a whole.
    fn left_lock(&self, znode: &ZnodeSnapshot) -> Option<ZnodePath> {
        let parent = znode.path.parent()?;
        if !is_deletion(znode) || self.will_exist(&znode.path) || self.builder.creates(&parent) {
            return None;
        }

        enclosing_lock(&self.builder.revision, &parent).filter(|lock| !self.deleted.contains(lock))
    }

    async fn recreate(&mut self, znode: ZnodeSnapshot) -> Checked<Option<Change>> {
        let path = &znode.path;
        if self.builder.creates(path) {
            return Ok(Ok(None));
        }
        if self.will_exist(path) {
            return Ok(Err(ZnodeRefusal::NameReused { path: path.into() }.into()));
        }

        let data = Data::Known(znode.data.map(Arc::from));
        let created = self.builder.create(path, data, znode.acl).await?;
        Ok(created.map(Some))
    }

    /// Undoes an edit or a creation. `None` if the znode is as it was before.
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
        let changed_again = || match is_creation {
            true => Refusal::from(TreeRefusal::ChangedSinceCreation {
                path: (&path).into(),
            }),
            false => ZnodeRefusal::EditedAgain {
                path: (&path).into(),
            }
            .into(),
        };

        // Two runs of a job can have created the same path.
        let (expected, hash) = match self.current.remove(&path) {
            Some(Ok(current)) => current,
            Some(Err(Error::NoAuth)) => {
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
        let data = Data::Known(data.map(Arc::from));
        let kind = ChangeKind::SetData { expected, data };
        self.builder.check_change(Change::new(path, kind)).map(Some)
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

    /// `None` if the znode has its old ACL.
    async fn restore_acl(&mut self, znode: ZnodeSnapshot) -> Checked<Option<Change>> {
        let ZnodeSnapshot {
            path,
            acl,
            stat,
            change,
            ..
        } = znode;
        let (current, expected) = match self.builder.preflight.acl(&path).await? {
            Ok(read) => read,
            Err(Error::NoAuth) => {
                return Ok(Err(
                    TreeRefusal::AdminPermissionLost { path: path.into() }.into()
                ));
            }
            Err(_) => return Ok(Err(ZnodeRefusal::TargetDeleted { path: path.into() }.into())),
        };

        let hash = acl_hash(&current);
        if hash == acl_hash(&acl) {
            return Ok(Ok(None));
        }

        let is_next =
            (expected.czxid, expected.aversion) == (stat.czxid, stat.aversion.wrapping_add(1));
        let is_as_written = change == SavedChange::AclReplaced { written: hash };
        if !is_next && !is_as_written {
            return Ok(Err(
                TreeRefusal::AclChangedAgain { path: path.into() }.into()
            ));
        }

        let kind = ChangeKind::SetAcl { expected, acl };
        Ok(self.builder.check_change(Change::new(path, kind)).map(Some))
    }

    /// Adds the counters, and the warnings about the directories that get children.
    async fn finish(mut self, cluster: &str, draft: &mut TreeDraft) -> Result<(), Refusal> {
        let counters = self.builder.counters().await?;
        let mut existing = self.builder.raises_of_existing(&counters);

        let parts = draft.job.parts.iter_mut();
        for part in parts.filter(|part| part.cluster == cluster) {
            let changes = std::mem::take(&mut part.changes);
            part.changes = std::mem::take(&mut existing);
            part.changes
                .extend(self.builder.with_raises(changes, &counters));
        }

        draft.add_counters(&counters, &self.builder.revision);

        let mut directories: Vec<_> = self.builder.directories.into_iter().collect();
        directories.sort_by(|a, b| a.0.cmp(&b.0));
        for (path, directory) in directories {
            // A stopped undo may have restored the start of something that looks like a queue.
            if !self.deleted.contains(&path) {
                draft.warn(directory.protection);
                draft.warn(directory.likely_queue);
            }
            draft.warn(
                directory
                    .is_consumed
                    .then_some(Warning::ItemConsumed { restored: true }),
            );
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

/// Once clients use an imported or copied subtree, its removal has the rules of any deletion. Returns the warnings.
fn check_created_trees(
    revision: &Revision,
    saved: &[SavedTransaction],
    cluster: &str,
) -> Result<Vec<Warning>, Refusal> {
    let is_created = |znode: &&ZnodeSnapshot| matches!(znode.change, SavedChange::Created { .. });
    let transactions = saved.iter().filter(|saved| saved.cluster == cluster);
    let created = transactions
        .flat_map(|saved| &saved.znodes)
        .filter(is_created);
    let created: BTreeSet<&ZnodePath> = created.map(|znode| &znode.path).collect();

    let mut warnings = Vec::new();
    for top in &created {
        let is_top = top.parent().is_none_or(|parent| !created.contains(&parent));
        let Some(znode) = revision.tree.get(top).filter(|_| is_top) else {
            continue;
        };

        if revision
            .tree
            .subtree(top)
            .any(|(_, znode)| znode.stat().owner().is_some())
        {
            let tree = deletable_tree(revision, &target((*top).clone(), znode), TreeLimit::JOB)?;
            warnings.extend(tree.warnings);
        }
    }

    warnings.retain(|warning| !matches!(warning, Warning::ContainsEphemerals { .. }));
    Ok(warnings)
}

/// By cluster, the closest common ancestor of the changed znodes.
fn scopes(saved: &[SavedTransaction]) -> BTreeMap<String, ZnodePath> {
    let mut scopes = BTreeMap::new();
    for transaction in saved {
        let changed = transaction.znodes.iter();
        let changed = changed.filter(|znode| znode.change != SavedChange::EmptiedParent);

        let earlier = scopes.remove(&transaction.cluster);
        let scope = changed.fold(earlier, |scope, znode| {
            Some(common_ancestor(scope, &znode.path))
        });
        scopes.extend(scope.map(|scope| (transaction.cluster.clone(), scope)));
    }
    scopes
}

fn written_paths(plan: Option<Plan>) -> impl Iterator<Item = ZnodePath> {
    let steps = plan.into_iter().flat_map(|plan| plan.work.steps);
    steps.filter_map(|step| match step {
        Step::Recreate { path, .. }
        | Step::SetData { path, .. }
        | Step::SetAcl { path, .. }
        | Step::Delete { path, .. } => Some(path),
        _ => None,
    })
}
