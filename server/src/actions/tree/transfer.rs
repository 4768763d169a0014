//! Plans an import, a copy or a move from the comparison of its source and its target.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use zooscope_model::{
    CheckedTree, ClusterState, HardQuota, Revision, Tree, TreeLimit, Znode, application_warning,
    check_reserved, deletable_tree, enclosing_lock, item_claim, movable_tree, recipe_directory,
    target,
};
use zooscope_protocol::action::refusal::{AccessRefusal, TreeRefusal, ZnodeRefusal};
use zooscope_protocol::action::{
    AclSource, DifferentZnodes, Effect, IrreversibleChange, SavedContent, SurplusZnodes, Transfer,
    Warning,
};
use zooscope_protocol::compare::{DifferenceKind, TreeSource, ZnodeDifference};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::files::Certainty;
use zooscope_protocol::job::{JobAction, TransferPlan};
use zooscope_protocol::{Action, ClusterInfo, Permission, Refusal, Target, Timestamp, ZnodePath};

use super::builder::{Checked, TreeBuilder, parent_acl_unknown};
use super::draft::TreeDraft;
use super::moves::interleave;
use super::preflight::{DELETE, Preflight};
use super::promise::{Promise, check_undo, is_within_limit, quota_changes};
use crate::access::Need;
use crate::access::policy::Exposure;
use crate::actions::change::{
    Acl, Change, ChangeKind, Data, MovedTo, Saving, Source, data_length, is_numbered,
};
use crate::actions::job::{MAX_SELECTED_LISTED, Part, PlannedJob, Region, to_u32};
use crate::actions::transaction::is_complete;
use crate::actions::{ActionContext, check_live};
use crate::app::ClusterContext;
use crate::compare::{Compared, Kept, compare};
use crate::tree_file::LockMembers;

/// The cluster that a copy or a move reads from.
struct SourceCluster {
    context: ActionContext,
    preflight: Preflight,
    revision: Arc<Revision>,
}

struct TransferPlanner<'a> {
    context: &'a ActionContext,
    request: &'a Transfer,
    compared: &'a Compared,
    /// `None` for an import.
    source: Option<SourceCluster>,
    keeps_acls: bool,
    exposure: Exposure,
    /// Also by the masks of known applications, which only lead to a warning.
    exposure_of_secrets: Exposure,
    builder: TreeBuilder,
    draft: TreeDraft,
    /// New znodes and new data, parents first.
    writes: Vec<Change>,
    /// They come last, children first, because a new ACL may take permissions away from the console.
    acl_changes: Vec<Change>,
    deletions: Vec<Change>,
    /// The new znodes whose ACL differs from that of their parent.
    own_acls: BTreeSet<ZnodePath>,
    /// The paths at which the target will not equal the source.
    unequal: HashSet<&'a ZnodePath>,
}

impl ActionContext {
    /// `action` is `import`, `copy` or `move`. Fails if there is nothing to write.
    pub(in crate::actions) async fn plan_transfer(
        &self,
        action: &Action,
        request: &Transfer,
    ) -> Result<PlannedJob, Refusal> {
        let job_action = self.check_request(action, request)?;
        let regions = self.regions(&job_action, request);
        if let [target, source] = &regions[..]
            && self.overlap(target, source).await?
        {
            return Err(TreeRefusal::SourceOverlapsTarget.into());
        }

        let target = ClusterContext {
            app: self.app.clone(),
            cluster: self.cluster.clone(),
            principal: self.principal.clone(),
        };
        let with_acls = (request.acls == AclSource::Inherit).then_some(false);
        let compared = compare(&target, &request.from, &request.to, with_acls, Kept::All).await?;

        let revision = self.mirror.outwait_lapse().await;
        check_live(&revision)?;

        let mut draft = TreeDraft::new(job_action, request.to.clone());
        draft.regions = regions;
        let mut planner = TransferPlanner::new(self, request, &compared, revision, draft).await?;
        planner.plan_writes().await?;
        planner.plan_surplus()?;
        let draft = planner.finish(action).await?;

        let mut job = self.finish_tree_job(draft)?;
        job.plan.work.transfer = Some(Box::new(TransferPlan {
            request: request.clone(),
            comparison: Some(compared.page(0, MAX_SELECTED_LISTED)),
        }));
        job.planned_with = job.visibility(&self.app, &self.principal);
        Ok(job)
    }

    /// Checks what needs no znodes, so that a refusal reveals nothing about paths that the caller cannot see.
    fn check_request(&self, action: &Action, request: &Transfer) -> Result<JobAction, Refusal> {
        if !self.visibility().can_see(&request.to) {
            let role = self.principal.role;
            return Err(AccessRefusal::PathsHidden { role }.into());
        }
        if !request.to.is_root() {
            check_reserved(&request.to)?;
        }

        let is_upload = matches!(request.from, TreeSource::Upload { .. });
        let refusal = match action {
            Action::Import(_) if is_upload => return Ok(JobAction::Import {}),
            _ if is_upload => TreeRefusal::SourceIsUpload,
            Action::Copy(_) => return Ok(JobAction::Copy {}),
            Action::Move(_) if request.surplus == SurplusZnodes::Keep => {
                return Ok(JobAction::Move {});
            }
            Action::Move(_) => TreeRefusal::MoveDeletesSurplus,
            _ => TreeRefusal::SourceIsSubtree,
        };
        Err(refusal.into())
    }

    /// The target, and the source unless it is a file.
    fn regions(&self, action: &JobAction, request: &Transfer) -> Vec<Region> {
        let mut regions = vec![Region::written(self.name(), &request.to)];
        if let TreeSource::Subtree { cluster, path } = &request.from {
            regions.push(Region {
                is_written: *action == JobAction::Move {},
                ..Region::written(cluster.as_deref().unwrap_or(self.name()), path)
            });
        }
        regions
    }
}

impl<'a> TransferPlanner<'a> {
    async fn new(
        context: &'a ActionContext,
        request: &'a Transfer,
        compared: &'a Compared,
        revision: Arc<Revision>,
        mut draft: TreeDraft,
    ) -> Result<Self, Refusal> {
        let side = &compared.source;
        let mut source = None;

        if let (Some(cluster), None) = (&side.cluster, &side.file) {
            let context = context.in_cluster(cluster)?;
            let revision = context.mirror.outwait_lapse().await;
            check_live(&revision).or_else(|refusal| match draft.action {
                // A copy only reads its source, so that may be ClickHouse Keeper.
                JobAction::Copy {} if revision.info.status.allows_actions() => Ok(()),
                _ => Err(refusal),
            })?;

            let preflight = Preflight::open(&context).await?;
            source = Some(SourceCluster {
                context,
                preflight,
                revision,
            });
        }

        let has_acls = side.file.as_ref().is_none_or(|file| file.has_acls);
        let wants_acls = request.acls == AclSource::Source;
        draft.warn((wants_acls && !has_acls).then_some(Warning::FileWithoutAcls));

        let has_common = compared.counts.same + compared.counts.different > 0;
        let lacks_comparison = wants_acls && has_acls && has_common && !compared.acls_compared;
        draft.warn(lacks_comparison.then_some(Warning::AclsNotCompared));

        if let Some(file) = &side.file {
            let certainty = file.certainty.filter(|moment| *moment != Certainty::Exact);
            draft.warn(certainty.map(|certainty| Warning::UncertainMoment { certainty }));
            draft.warn(
                file.may_have_ephemerals
                    .then_some(Warning::EphemeralsBecomePersistent),
            );
        }

        // A copy of an application gets the masks of its secrets only when it is there, so they must not keep these out of it.
        let policy = context.app.authorizer.configured_policy();
        let audit_masks = &context.app.config.audit.masks;
        // A file can name any cluster.
        let origin = side.cluster.as_deref();
        let origin = origin.filter(|name| context.app.cluster(name).is_some());
        let exposure = policy.exposure(origin, context.name(), audit_masks);
        let exposure_of_secrets =
            context
                .app
                .authorizer
                .policy()
                .exposure(origin, context.name(), &[]);

        Ok(Self {
            context,
            request,
            compared,
            source,
            keeps_acls: wants_acls && has_acls,
            exposure,
            exposure_of_secrets,
            builder: TreeBuilder::new(Preflight::open(context).await?, revision, &request.to),
            draft,
            writes: Vec::new(),
            acl_changes: Vec::new(),
            deletions: Vec::new(),
            own_acls: BTreeSet::new(),
            unequal: HashSet::new(),
        })
    }

    fn source_path(&self, path: &ZnodePath) -> Option<ZnodePath> {
        path.rebased(&self.request.to, &self.compared.source.top)
    }

    async fn plan_writes(&mut self) -> Result<(), Refusal> {
        let replaces = self.request.different == DifferentZnodes::Replace;
        let is_written = |difference: &&ZnodeDifference| match difference.kind {
            DifferenceKind::OnlyInSource => true,
            DifferenceKind::Data | DifferenceKind::Acl | DifferenceKind::DataAndAcl => replaces,
            DifferenceKind::OnlyInTarget | DifferenceKind::Counter | DifferenceKind::Unknown => {
                false
            }
        };

        let differences = &self.compared.differences;
        if self.keeps_acls && self.source.is_some() {
            let written = differences.iter().filter(is_written);
            let paths = written.filter_map(|difference| self.source_path(&difference.path));
            let paths = paths.collect();

            if let Some(source) = &mut self.source {
                source.preflight.read_acls(paths).await?;
            }
        }

        self.plan_parents().await?;
        for difference in differences {
            let path = &difference.path;
            let checked = match difference.kind {
                DifferenceKind::OnlyInTarget | DifferenceKind::Counter => continue,
                DifferenceKind::OnlyInSource => self.plan_new(path).await?,
                DifferenceKind::Unknown => {
                    Err(TreeRefusal::NotCompared { path: path.into() }.into())
                }
                _ if replaces => self.plan_different(difference).await?,
                _ => Err(TreeRefusal::TargetDiffers { path: path.into() }.into()),
            };

            let Err(refusal) = checked else { continue };
            self.unequal.insert(path);
            match self.builder.joined_lock(path) {
                Some(lock) if difference.kind == DifferenceKind::OnlyInSource => {
                    self.draft.lock_members.push((lock, refusal));
                }
                _ => self.draft.refuse(path, refusal),
            }
        }

        Ok(())
    }

    /// Creates the missing ancestors of the target.
    async fn plan_parents(&mut self) -> Result<(), Refusal> {
        let missing = self
            .builder
            .revision
            .tree
            .missing_ancestors(&self.request.to);
        if let Some(parent) = missing.last() {
            self.draft.effects.push(Effect::CreatesParents {
                parent: parent.into(),
                count: to_u32(missing.len()),
            });
        }

        for path in missing {
            let parent = path.parent().unwrap_or_default();
            let acl = self.builder.acl_of(&parent).await?;
            let acl = acl.ok_or_else(|| parent_acl_unknown(&parent))?;

            let data = Data::Known(Some(Arc::default()));
            let change = self.builder.create(&path, data, acl).await??;
            self.writes.push(change);
        }

        Ok(())
    }

    async fn plan_new(&mut self, path: &ZnodePath) -> Checked<()> {
        // The comparison ignores reserved and ephemeral znodes in the target.
        let is_free =
            check_reserved(path).and_then(|()| match self.compared.target.tree.get(path) {
                Some(_) => Err(ZnodeRefusal::PathExists { path: path.into() }.into()),
                None => Ok(()),
            });
        if is_free.is_err() {
            self.builder.leave_out(path);
            return Ok(is_free);
        }

        let parent = path.parent().unwrap_or_default();
        let inherited = self.builder.acl_of(&parent).await?;

        let content = match self.source_data(path) {
            Ok(data) if self.keeps_acls && !self.is_placeholder(path) => {
                self.source_acl(path).await?.map(|acl| (data, acl))
            }
            Ok(data) => match inherited.clone() {
                Some(acl) => Ok((data, acl)),
                None => Err(parent_acl_unknown(&parent)),
            },
            Err(refusal) => Err(refusal),
        };

        let (data, acl) = match content {
            Ok(content) => content,
            Err(refusal) => {
                self.builder.leave_out(path);
                return Ok(Err(self.builder.parent_refusal(&parent).unwrap_or(refusal)));
            }
        };

        let has_own_acl = inherited.as_ref() != Some(&acl);
        let source = self.source_of(path, self.keeps_acls).await?;
        Ok(self.builder.create(path, data, acl).await?.map(|change| {
            self.own_acls.extend(has_own_acl.then(|| path.clone()));
            self.writes.push(Change { source, ..change });
        }))
    }

    async fn plan_different(&mut self, difference: &ZnodeDifference) -> Checked<()> {
        let path = &difference.path;
        let acl = match difference.kind {
            DifferenceKind::Data => None,
            _ => Some(self.source_acl(path).await?),
        };

        let replace = || -> Result<_, Refusal> {
            let warnings = self.builder.check_edit(path)?;
            let znode = self.compared.target.tree.get(path);
            let expected = *znode.ok_or_else(|| unreadable(path))?.stat();

            let data = (difference.kind != DifferenceKind::Acl).then(|| self.source_data(path));
            let data = data
                .transpose()?
                .map(|data| ChangeKind::SetData { expected, data });
            let acl = acl
                .transpose()?
                .map(|acl| ChangeKind::SetAcl { expected, acl });
            Ok((warnings, [data, acl]))
        };
        let (warnings, kinds) = match replace() {
            Ok(planned) => planned,
            Err(refusal) => return Ok(Err(refusal)),
        };

        let mut changes = Vec::new();
        for kind in kinds.into_iter().flatten() {
            let sets_acl = matches!(kind, ChangeKind::SetAcl { .. });
            let source = self.source_of(path, sets_acl).await?;

            match self
                .builder
                .check_write(Change::new(path.clone(), kind))
                .await?
            {
                Ok(change) => changes.push(Change { source, ..change }),
                Err(refusal) => return Ok(Err(refusal)),
            }
        }

        self.draft.warn(warnings);
        for change in changes {
            match change.kind {
                ChangeKind::SetAcl { .. } => self.acl_changes.push(change),
                _ => self.writes.push(change),
            }
        }
        Ok(Ok(()))
    }

    /// The znode that must be unchanged when `path` is written. `None` for an import.
    async fn source_of(
        &mut self,
        path: &ZnodePath,
        with_acl: bool,
    ) -> Result<Option<Box<Source>>, Refusal> {
        let Some(((path, znode), cluster)) = self.source_znode(path).ok().zip(self.source.as_mut())
        else {
            return Ok(None);
        };

        // No watch tells the mirror about a new ACL.
        let mut stat = *znode.stat();
        if with_acl && let Ok((_, read)) = cluster.preflight.acl(&path).await? {
            stat.aversion = read.aversion;
        }
        Ok(Some(Box::new(Source {
            path,
            stat,
            with_acl,
        })))
    }

    /// Whether a file only implies the znode, as the parent of others.
    fn is_placeholder(&self, path: &ZnodePath) -> bool {
        let file = self.compared.source.file.as_ref();
        file.is_some_and(|file| {
            self.source_znode(path)
                .is_ok_and(|(_, znode)| file.is_placeholder(znode))
        })
    }

    /// The znode of the source that belongs to a path of the target.
    fn source_znode(&self, path: &ZnodePath) -> Result<(ZnodePath, &'a Znode), Refusal> {
        let source_path = self.source_path(path).ok_or_else(|| unreadable(path))?;
        let znode = self.compared.source.tree.get(&source_path);
        Ok((source_path, znode.ok_or_else(|| unreadable(path))?))
    }

    fn source_data(&self, path: &ZnodePath) -> Result<Data, Refusal> {
        let (source_path, znode) = self.source_znode(path)?;
        let record = znode.record();

        // The source is restricted to the caller, so this includes masked znodes.
        if !record.readable {
            return Err(unreadable(path));
        }
        if self.exposure.reveals(&source_path, path) {
            return Err(TreeRefusal::CopyUnmasksData { path: path.into() }.into());
        }
        if path.depth() > Tree::MAX_DEPTH {
            return Err(TreeRefusal::TargetTooDeep { path: path.into() }.into());
        }

        let length = data_length(&record.stat);
        Ok(match &self.compared.source.file {
            Some(file) => Data::Known(file.data(znode)),
            None if record.data.len() < length => Data::Long(length),
            None => Data::Known((!record.is_null).then(|| record.data.clone())),
        })
    }

    async fn source_acl(&mut self, path: &ZnodePath) -> Checked<Acl> {
        let (source_path, znode) = match self.source_znode(path) {
            Ok(found) => found,
            Err(refusal) => return Ok(Err(refusal)),
        };

        let acl = match (&self.compared.source.file, &mut self.source) {
            (Some(file), _) => file.acl(znode),
            (None, Some(source)) => {
                let read = source.preflight.acl(&source_path).await?.ok();
                let read = read.filter(|(_, stat)| stat.czxid == znode.stat().czxid);
                read.map(|(acl, _)| acl)
            }
            (None, None) => None,
        };
        Ok(acl.ok_or_else(|| TreeRefusal::SourceAclUnknown { path: path.into() }.into()))
    }

    fn plan_surplus(&mut self) -> Result<(), Refusal> {
        if self.request.surplus == SurplusZnodes::Keep {
            return Ok(());
        }
        if self
            .compared
            .source
            .file
            .as_ref()
            .is_some_and(|file| file.is_partial)
        {
            return Err(TreeRefusal::PartialFileDeletesSurplus.into());
        }

        let differences = self.compared.differences.iter();
        let surplus = differences.filter(|item| item.kind == DifferenceKind::OnlyInTarget);
        let surplus: Vec<&ZnodePath> = surplus.map(|difference| &difference.path).collect();
        let listed: HashSet<&ZnodePath> = surplus.iter().copied().collect();

        let is_top =
            |path: &&ZnodePath| path.parent().is_none_or(|parent| !listed.contains(&parent));
        for top in surplus.into_iter().filter(is_top) {
            let delete = |path: &ZnodePath, znode: &Znode| {
                listed
                    .contains(path)
                    .then(|| Change::delete(path.clone(), *znode.stat()))
            };

            match deletions(
                self.context,
                &self.builder.revision,
                top,
                deletable_tree,
                delete,
            ) {
                Ok(subtree) => {
                    self.deletions.extend(subtree.changes);
                    self.draft.warn(subtree.warnings);
                    if subtree.keeps_top {
                        self.draft.refuse(
                            top,
                            TreeRefusal::HasOtherChildren { path: top.into() }.into(),
                        );
                    }
                }
                Err(refusal) => self.draft.refuse(top, refusal),
            }
        }

        Ok(())
    }

    /// Deletes the znodes of the source that have an equal copy, or will have one.
    fn plan_source_deletion(&mut self) -> Result<Vec<Change>, Refusal> {
        let Some(source) = self
            .source
            .as_ref()
            .filter(|_| self.draft.action == JobAction::Move {})
        else {
            return Ok(Vec::new());
        };

        let top = &self.compared.source.top;
        let delete = |path: &ZnodePath, _: &Znode| {
            // The stat of the data that is copied, which may be older than the revision.
            let copied = self.compared.source.tree.get(path)?;
            let copy = path.rebased(top, &self.request.to)?;
            if self.unequal.contains(&copy) {
                return None;
            }

            let copy = Some(Box::new(MovedTo {
                path: copy,
                must_be_equal: true,
                claim: item_claim(&source.revision, path),
            }));
            Some(Change {
                copy,
                ..Change::delete(path.clone(), *copied.stat())
            })
        };
        let subtree = deletions(&source.context, &source.revision, top, movable_tree, delete)?;

        let is_merged = |change: &&Change| {
            let copy = change.moved_to();
            copy.is_some_and(|copy| !self.builder.creates(&copy.path)) && is_numbered(&change.path)
        };
        let count = to_u32(subtree.changes.iter().filter(is_merged).count());
        self.draft
            .warn((count > 0).then_some(Warning::EqualItemsMerge { count }));

        self.draft.effects.push(Effect::SourceDeleted {
            cluster: Verbatim::new(source.context.name()),
            path: top.into(),
            count: to_u32(subtree.changes.len()),
            kept: to_u32(subtree.kept),
        });
        self.draft.warn(subtree.warnings);

        if subtree.keeps_top && deletes_inside_lock(&source.revision, &subtree.changes) {
            let change = IrreversibleChange::DeleteInsideLock;
            self.draft
                .add_promise((vec![Warning::NoUndo { change }], Vec::new()));
        }

        let is_between_clusters = source.context.name() != self.context.name();
        self.draft
            .warn(is_between_clusters.then_some(Warning::MoveBetweenClusters));
        Ok(subtree.changes)
    }

    /// Adds the changes that raise counters, and notes the ephemeral znodes.
    async fn plan_counters(&mut self) -> Result<(), Refusal> {
        let side = &self.compared.source;
        let visibility = self.context.visibility();
        let mut ephemerals = 0;

        for (path, znode) in side.tree.subtree(&side.top) {
            let stat = znode.stat();
            ephemerals += u32::from(stat.owner().is_some());

            if znode.readable()
                && stat.children_created() > 0
                && let Some(path) = path.rebased(&side.top, &self.request.to)
                && check_reserved(&path).is_ok()
                && visibility.can_see(&path)
            {
                self.builder.want_counter(&path, stat.children_created());
            }
        }

        let counters = self.builder.counters().await?;
        let writes = std::mem::take(&mut self.writes);
        self.writes = self.builder.raises_of_existing(&counters);
        self.writes
            .extend(self.builder.with_raises(writes, &counters));

        let count = to_u32(counters.raised.len());
        self.draft
            .effects
            .extend((count > 0).then_some(Effect::CountersRaised { count }));

        let members = side
            .file
            .as_ref()
            .and_then(|file| file.lock_members.as_ref());
        if let Some(LockMembers { count, first_lock }) = members {
            ephemerals -= count;
            let lock = first_lock.rebased(&side.top, &self.request.to);
            let lock = lock.unwrap_or_else(|| self.request.to.clone());
            let refusal = TreeRefusal::WouldJoinLock {
                lock: (&lock).into(),
            };
            let member = (lock, Refusal::from(refusal));
            self.draft
                .lock_members
                .extend(std::iter::repeat_n(member, *count as usize));
        }
        self.draft
            .effects
            .extend((ephemerals > 0).then_some(Effect::EphemeralsStay { count: ephemerals }));

        if !counters.too_low.is_empty() {
            let never = Timestamp::default();
            let first = Revision::first(ClusterInfo::default(), never);
            let recognized = first.next(side.tree.clone(), ClusterInfo::default(), never);

            self.draft.warn(counters.warning_with(|path| {
                let source_path = path.rebased(&self.request.to, &side.top)?;
                let (kind, directory) = recipe_directory(&recognized, &source_path)?;
                Some((kind, directory.rebased(&side.top, &self.request.to)?))
            }));
        }
        Ok(())
    }

    async fn finish(mut self, action: &Action) -> Result<TreeDraft, Refusal> {
        self.plan_counters().await?;
        let mut moved = self.plan_source_deletion()?;
        if let Some(source) = &mut self.source {
            check_deletable(&mut source.preflight, &moved).await?;
        }
        self.describe();

        let mut changes = std::mem::take(&mut self.writes);
        changes.append(&mut self.deletions);
        changes.extend(self.acl_changes.drain(..).rev());
        self.check_protection(&changes)?;

        if changes.is_empty() && moved.is_empty() {
            return Err(self.nothing_to_do());
        }

        let promise = self.check_undo(&mut changes, &mut moved).await?;
        let is_irreversible = |warning: &Warning| matches!(warning, Warning::NoUndo { .. });
        if !self.draft.warnings.iter().any(is_irreversible) {
            self.draft
                .add_promise(promise.statements(SavedContent::Changes));
        }
        let deleted = if self.is_within_cluster() {
            &moved[..]
        } else {
            &[]
        };
        let all = changes.iter().chain(deleted);
        let quotas = quota_changes(&self.builder.preflight, all).await?;
        self.draft.warn(quotas.iter().filter_map(quota_warning));

        self.add_named_sources();

        let cluster = self.context.name();
        self.draft.needs.push(Need {
            cluster: cluster.to_owned(),
            permissions: self
                .own_acls
                .first()
                .map(|_| Permission::SetAcl)
                .into_iter()
                .collect(),
            paths: self.own_acls,
        });

        let mut target = Part::new(
            cluster,
            action.clone(),
            &self.request.to,
            self.builder.preflight.limit(),
        );
        target.other_cluster = self
            .source
            .as_ref()
            .map(|source| source.context.name().to_owned());
        target.changes = changes;

        self.draft.job.parts = match &self.source {
            Some(source) if !moved.is_empty() => {
                let top = &self.compared.source.top;
                let mut part = Part::new(
                    source.context.name(),
                    action.clone(),
                    top,
                    source.preflight.limit(),
                );
                part.other_cluster = Some(cluster.to_owned());
                part.changes = moved;
                interleave(target, part)
            }
            _ => vec![target],
        };
        self.draft.job.parts.retain(|part| !part.changes.is_empty());

        self.draft.describe_exceptions();
        Ok(self.draft)
    }

    fn is_within_cluster(&self) -> bool {
        let source = self.source.as_ref();
        source.is_some_and(|source| source.context.name() == self.context.name())
    }

    /// The plan shows names that come from the source, so only approvers who see them there may read it.
    fn add_named_sources(&mut self) {
        let Some(source) = &self.source else { return };

        let listed = self.compared.differences.iter().take(MAX_SELECTED_LISTED);
        let refused = self.draft.excluded.iter().map(|znode| &znode.path);
        let named = listed.map(|difference| &difference.path).chain(refused);

        let side = &self.compared.source;
        let paths = named.filter_map(|path| self.source_path(path));
        let paths = paths.filter(|path| side.tree.get(path).is_some());

        let need = Need {
            cluster: source.context.name().to_owned(),
            permissions: BTreeSet::from([Permission::View]),
            paths: paths.chain([side.top.clone()]).collect(),
        };
        self.draft.needs.push(need);
    }

    fn describe(&mut self) {
        let count = |permission| {
            let items = self.writes.iter().filter(|change| change.is_item());
            to_u32(items.filter(|item| item.permission() == permission).count())
        };
        let created = count(Permission::Create);

        let mut effects = vec![Effect::TargetWritten {
            created,
            edited: count(Permission::SetData),
            acls: to_u32(self.acl_changes.len()),
            deleted: to_u32(self.deletions.len()),
        }];
        if created > 0 {
            effects.extend((!self.keeps_acls).then_some(Effect::AclsInherited));
            effects.push(Effect::RestoredAsPersistent);
        }
        self.draft.effects.splice(0..0, effects);

        let reveals_secret = |write: &&Change| {
            let source = self
                .source_path(&write.path)
                .filter(|_| write.new_data().is_some_and(|data| data.len() > 0));
            source.is_some_and(|source| self.exposure_of_secrets.reveals(&source, &write.path))
        };
        let secret = self.writes.iter().find(reveals_secret);
        let warning = secret.map(|write| Warning::CopiesSecrets {
            path: (&write.path).into(),
        });
        self.draft.warn(warning);

        let mut directories: Vec<_> = self.builder.directories.iter().collect();
        directories.sort_by_key(|(path, _)| *path);
        for (_, directory) in directories {
            self.draft.warn(directory.protection.clone());
            self.draft
                .warn(directory.is_consumed.then_some(Warning::ItemsConsumed));
        }
    }

    /// Checks each new znode and each replacement where it belongs to another application. Deletions were checked by subtree.
    fn check_protection(&self, changes: &[Change]) -> Result<(), Refusal> {
        for change in changes {
            let path = &change.path;
            let directory = match change.kind {
                ChangeKind::Create { .. } => path.parent().unwrap_or_default(),
                ChangeKind::RaiseCounter { .. } => path.clone(),
                ChangeKind::Delete { .. } => continue,
                ChangeKind::SetData { .. } | ChangeKind::SetAcl { .. } => {
                    let warnings = self.builder.check_edit(path)?;
                    let paths = [path].into_iter();
                    self.context
                        .check_protected(change.permission(), paths, &warnings)?;
                    continue;
                }
            };

            let existing = self.builder.directories.get(&directory);
            let warning = existing.and_then(|directory| {
                // An application that shares its root owns some names in it, but not the directory.
                let by_name = || {
                    let warning = application_warning(&self.builder.revision, path);
                    warning.filter(|warning| self.builder.applies(warning, path))
                };
                directory.protection.clone().or_else(by_name)
            });
            if let Some(warning) = warning {
                let paths = [path].into_iter();
                self.context
                    .check_protected(Permission::Create, paths, &[warning])?;
            }
        }

        Ok(())
    }

    async fn check_undo(
        &mut self,
        changes: &mut [Change],
        moved: &mut [Change],
    ) -> Result<Promise, Refusal> {
        if !is_within_limit(changes.iter().chain(moved.iter())) {
            self.draft.job.saving = Saving::Nothing;
            return Ok(Promise::above_limit());
        }

        self.draft.job.saving = Saving::ChangedAndCreated;
        let builder = &mut self.builder;
        let promise = check_undo(&mut builder.preflight, &builder.revision, changes).await?;

        Ok(match &mut self.source {
            Some(source) => {
                promise.and(check_undo(&mut source.preflight, &source.revision, moved).await?)
            }
            None => promise,
        })
    }

    fn nothing_to_do(mut self) -> Refusal {
        let counts = self.compared.counts;
        let nothing = TreeRefusal::NothingToWrite {
            different: counts.different + counts.unknown,
            surplus: counts.only_in_target,
        };

        // The user has chosen to keep these.
        if self.request.different == DifferentZnodes::Keep {
            let target = &self.compared.target.tree;
            let is_kept = |path: &ZnodePath| {
                let is_persistent = target
                    .get(path)
                    .is_some_and(|znode| znode.stat().owner().is_none());
                is_persistent && self.unequal.contains(path) && check_reserved(path).is_ok()
            };
            self.draft.excluded.retain(|znode| !is_kept(&znode.path));
        }
        self.draft.into_first_refusal().unwrap_or(nothing.into())
    }
}

/// Whether a znode is deleted from a lock whose directory stays.
fn deletes_inside_lock(state: &ClusterState, deletions: &[Change]) -> bool {
    let deleted: HashSet<&ZnodePath> = deletions.iter().map(|change| &change.path).collect();
    let mut locks = deleted
        .iter()
        .filter_map(|path| enclosing_lock(state, &path.parent()?));

    locks.any(|lock| !deleted.contains(&lock))
}

fn quota_warning((quota, growth): &(HardQuota, i64)) -> Option<Warning> {
    let needed = quota.used.saturating_add_signed(*growth);

    (*growth > 0 && needed > quota.limit).then(|| Warning::AboveHardQuota {
        path: (&quota.path).into(),
        unit: quota.unit,
        limit: quota.limit,
        needed,
    })
}

/// Refuses a move that would end as a copy.
async fn check_deletable(preflight: &mut Preflight, deletions: &[Change]) -> Result<(), Refusal> {
    let parents = deletions.iter().filter_map(|change| change.path.parent());
    let parents: BTreeSet<ZnodePath> = parents.collect();
    preflight
        .read_acls(parents.iter().cloned().collect())
        .await?;

    for directory in parents {
        if let Ok((acl, _)) = preflight.acl(&directory).await?
            && is_complete(&acl)
            && preflight.grants(&acl, DELETE).await? == Some(false)
        {
            let directory = directory.into();
            return Err(TreeRefusal::DeletePermissionMissing { directory }.into());
        }
    }

    Ok(())
}

/// The deletion of a part of a subtree.
struct Deletions {
    /// Children come before their parents.
    changes: Vec<Change>,
    warnings: Vec<Warning>,
    /// The number of persistent znodes that stay.
    kept: usize,
    keeps_top: bool,
}

/// Ephemeral znodes stay, and so do those for which `delete` returns `None`, with their ancestors.
fn deletions(
    context: &ActionContext,
    revision: &Revision,
    top: &ZnodePath,
    check: for<'a> fn(&'a ClusterState, &Target, TreeLimit) -> Result<CheckedTree<'a>, Refusal>,
    delete: impl Fn(&ZnodePath, &Znode) -> Option<Change>,
) -> Result<Deletions, Refusal> {
    context.check_all_visible(revision, top)?;

    let znode = revision.tree.get(top).ok_or_else(|| unreadable(top))?;
    let tree = check(revision, &target(top.clone(), znode), TreeLimit::JOB)?;
    let paths = tree.znodes.iter().map(|(path, _)| path);
    context.check_protected(Permission::Delete, paths, &tree.warnings)?;

    let mut changes = Vec::new();
    let mut with_children = HashSet::new();
    let mut kept = 0;
    for (path, znode) in tree.znodes.iter().rev() {
        let is_persistent = znode.stat().owner().is_none();
        let may_go = is_persistent && !with_children.contains(path);

        match may_go.then(|| delete(path, znode)).flatten() {
            Some(change) => changes.push(change),
            None => {
                kept += usize::from(is_persistent);
                with_children.extend(path.parent());
            }
        }
    }

    let mut warnings = tree.warnings;
    warnings.retain(|warning| !matches!(warning, Warning::ContainsEphemerals { .. }));
    Ok(Deletions {
        keeps_top: changes.last().is_none_or(|change| change.path != *top),
        changes,
        warnings,
        kept,
    })
}

fn unreadable(path: &ZnodePath) -> Refusal {
    TreeRefusal::SourceUnreadable { path: path.into() }.into()
}
