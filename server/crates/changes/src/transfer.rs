//! Plans an import, a copy or a move from the comparison of its source and its target.
//!
//! Paths are those in the target, unless their name says otherwise. A *surplus* znode is one that
//! exists only in the target.

mod acl_order;
mod deletions;
mod input;
mod merges;
mod produced;

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use zooscope_model::{
    Revision, Tree, Znode, check_new_path, check_reserved, checked_data_warning, deletable_tree,
    item_claim, movable_tree, recipe_directory,
};
use zooscope_protocol::action::refusal::{TreeRefusal, ZnodeRefusal};
use zooscope_protocol::action::{
    AclSource, DifferentZnodes, Effect, IrreversibleChange, SavedContent, SurplusZnodes, Transfer,
    Warning,
};
use zooscope_protocol::cluster::files::Certainty;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::tree::compare::{DifferenceKind, ZnodeDifference};
use zooscope_protocol::{ClusterInfo, Permission, Refusal, RefusalCode, Timestamp, ZnodePath};

pub use self::input::{
    ComparedTrees, FileContent, ImportedFile, LockMembers, Masks, TransferInput, TransferKind,
    TransferSource,
};

use self::acl_order::widened_rights;
use self::deletions::{check_deletable, deletes_inside_lock, deletions};
use self::merges::check_merges;
use self::produced::ProducedItems;
use crate::acl::Acl;
use crate::builder::{TreeBuilder, parent_acl_unknown};
use crate::change::{Change, ChangeKind, Data, MovedTo, Saving, Source, data_length};
use crate::draft::{Decision, TreeDraft};
use crate::job::Part;
use crate::moves::interleave;
use crate::probe::{Answer, Probe};
use crate::promise::{Promise, check_znodes, is_within_limit};
use crate::quotas::quota_warnings;
use crate::side::{ProtectedZnodes, Side};
use crate::to_u32;

#[derive(Debug)]
pub struct TransferDraft {
    pub draft: TreeDraft,
    /// The new znodes whose ACL differs from that of their parent. The caller needs the permission
    /// to set ACLs there.
    pub own_acls: BTreeSet<ZnodePath>,
}

struct TransferPlanner<'a, P> {
    kind: TransferKind,
    request: &'a Transfer,
    compared: ComparedTrees<'a>,
    masks: &'a dyn Masks,
    source: TransferSource<'a, P>,
    target: TreeBuilder<'a, P>,
    keeps_acls: bool,
    draft: TreeDraft,
    /// The changes that create znodes or replace their data, with parents before children.
    writes: Vec<Change>,
    /// The ACL changes that only add to the console's permissions. They run first, because the
    /// other changes may need these permissions.
    first_acls: Vec<Change>,
    /// The other ACL changes. They run last, and children first, because they may take permissions
    /// away from the console.
    last_acls: Vec<Change>,
    /// The new znodes whose data the file lacks.
    without_data: Vec<ZnodePath>,
    /// The deletions of the znodes that exist only in the target.
    surplus: Vec<Change>,
    own_acls: BTreeSet<ZnodePath>,
    /// The paths at which the target will not equal the source.
    unequal: HashSet<&'a ZnodePath>,
}

/// Plans an import, a copy or a move. Znodes that cannot be written are left out, and a move keeps
/// them at the source.
///
/// # Errors
/// If nothing is left to write, if the probe fails, or if the transfer as a whole is not possible
/// or not allowed. Also if items would be merged or reordered, unless the request allows that.
pub async fn plan_transfer<'a, P: Probe>(
    input: TransferInput<'a>,
    source: TransferSource<'a, P>,
    target: Side<'a, P>,
) -> Result<TransferDraft, Refusal> {
    let produced = ProducedItems::find(input, source.file(), target.revision);
    let input = produced.as_ref().map_or(input, |it| it.free_names(input));

    let mut planner = TransferPlanner::new(input, source, target);
    for item in produced.iter().flat_map(|produced| &produced.paths) {
        planner.target.add_produced(item.clone());
    }
    planner.warn_about_source();

    planner.prefetch_source_acls().await?;
    planner.prefetch_replaced_acls().await?;
    planner.plan_parents().await?;
    planner.plan_writes().await?;
    planner.plan_surplus()?;

    let ephemerals = planner.walk_source();
    planner.plan_counters().await?;
    planner.describe_ephemerals(ephemerals);

    let moved = planner.plan_source_deletion().await?;
    let merged = check_merges(input.request, input.compared, &planner.writes, &moved)?;
    planner.draft.warn(merged);

    planner.describe_writes();
    planner.finish(moved).await
}

impl<'a, P: Probe> TransferPlanner<'a, P> {
    fn new(input: TransferInput<'a>, source: TransferSource<'a, P>, target: Side<'a, P>) -> Self {
        let request = input.request;
        let has_acls = source.file().is_none_or(|file| file.has_acls);

        Self {
            kind: input.kind,
            request,
            compared: input.compared,
            masks: input.masks,
            source,
            target: TreeBuilder::new(target, &request.to),
            keeps_acls: request.acls == AclSource::Source && has_acls,
            draft: TreeDraft::new(input.kind.job_action(), request.to.clone()),
            writes: Vec::new(),
            first_acls: Vec::new(),
            last_acls: Vec::new(),
            without_data: Vec::new(),
            surplus: Vec::new(),
            own_acls: BTreeSet::new(),
            unequal: HashSet::new(),
        }
    }

    fn warn_about_source(&mut self) {
        if self.request.acls == AclSource::Source && !self.keeps_acls {
            self.draft.warn([Warning::FileWithoutAcls]);
        }

        let counts = self.compared.counts;
        let has_common = counts.same + counts.different > 0;
        if self.keeps_acls && has_common && !self.compared.acls_compared {
            self.draft.warn([Warning::AclsNotCompared]);
        }

        let Some(file) = self.source.file() else {
            return;
        };
        if let Some(certainty) = file.certainty
            && certainty != Certainty::Exact
        {
            self.draft.warn([Warning::UncertainMoment { certainty }]);
        }
        if file.may_have_ephemerals {
            self.draft.warn([Warning::EphemeralsBecomePersistent]);
        }
    }

    async fn prefetch_source_acls(&mut self) -> Result<(), Refusal> {
        let TransferSource::Cluster(source) = &mut self.source else {
            return Ok(());
        };
        if !self.keeps_acls {
            return Ok(());
        }

        let replaces = self.request.different == DifferentZnodes::Replace;
        let is_written = |difference: &&ZnodeDifference| match difference.kind {
            DifferenceKind::OnlyInSource => true,
            DifferenceKind::Data | DifferenceKind::Acl | DifferenceKind::DataAndAcl => replaces,
            DifferenceKind::OnlyInTarget
            | DifferenceKind::Counter
            | DifferenceKind::Unknown
            | DifferenceKind::LeftOut => false,
        };

        let (to, top) = (&self.request.to, self.compared.source.top);
        let written = self.compared.differences.iter().filter(is_written);
        let paths = written.filter_map(|difference| difference.path.rebased(to, top));
        source.probe.prefetch_acls(paths.collect()).await
    }

    async fn prefetch_replaced_acls(&mut self) -> Result<(), Refusal> {
        if self.request.different == DifferentZnodes::Keep {
            return Ok(());
        }

        let differences = self.compared.differences.iter();
        let replaced = differences
            .filter(|it| matches!(it.kind, DifferenceKind::Acl | DifferenceKind::DataAndAcl));
        let paths = replaced.map(|difference| difference.path.clone()).collect();
        self.target.side.probe.prefetch_acls(paths).await
    }

    /// Creates the missing ancestors of the target.
    async fn plan_parents(&mut self) -> Result<(), Refusal> {
        let tree = &self.target.side.revision.tree;
        let missing = tree.missing_ancestors(&self.request.to);
        if let Some(parent) = missing.last() {
            self.draft.effects.push(Effect::CreatesParents {
                parent: parent.into(),
                count: to_u32(missing.len()),
            });
        }

        for path in missing {
            let parent = path.parent().unwrap_or_default();
            let acl = self.target.acl_of(&parent).await?;
            let acl = acl.ok_or_else(|| parent_acl_unknown(&parent))?;

            let data = Data::Known(Some(Arc::default()));
            match self.target.create(&path, data, acl).await? {
                Decision::Write(change) => self.writes.push(change),
                // If an ancestor of the target cannot be created, nothing else can be written
                // either.
                Decision::LeaveOut(refusal) => return Err(refusal),
            }
        }

        Ok(())
    }

    async fn plan_writes(&mut self) -> Result<(), Refusal> {
        let replaces = self.request.different == DifferentZnodes::Replace;

        for difference in self.compared.differences {
            let path = &difference.path;
            match difference.kind {
                DifferenceKind::OnlyInTarget | DifferenceKind::Counter => {}
                DifferenceKind::OnlyInSource => match self.decide_new(path).await? {
                    Decision::Write(change) => self.writes.push(change),
                    Decision::LeaveOut(refusal) => self.leave_out_new(path, refusal),
                },
                DifferenceKind::Unknown => {
                    self.leave_out(path, TreeRefusal::NotCompared { path: path.into() });
                }
                DifferenceKind::LeftOut => self.leave_out_subtree(path),
                _ if !replaces => {
                    self.leave_out(path, TreeRefusal::TargetDiffers { path: path.into() });
                }
                _ => match self.decide_replacement(difference).await? {
                    Decision::Write(changes) => self.add_replacement(changes).await?,
                    Decision::LeaveOut(refusal) => self.leave_out(path, refusal),
                },
            }
        }

        Ok(())
    }

    fn leave_out(&mut self, path: &'a ZnodePath, reason: impl Into<Refusal>) {
        self.unequal.insert(path);
        self.draft.leave_out(path, reason.into());
    }

    /// Lists a subtree as left out of the plan, because the mirror or the file lacks its contents,
    /// so it could not be compared. If its root exists only in the target, it is treated as surplus
    /// instead, and is not listed here.
    fn leave_out_subtree(&mut self, top: &ZnodePath) {
        if self.source_znode(top).is_some() {
            let refusal = TreeRefusal::SubtreeLeftOut { path: top.into() };
            self.draft.leave_out(top, refusal.into());
            self.draft.left_out_subtrees.push(top.clone());
        }
    }

    /// Leaves out a new znode and its descendants. Members of a lock are only counted, not listed.
    fn leave_out_new(&mut self, path: &'a ZnodePath, refusal: Refusal) {
        self.target.leave_out_descendants(path);

        match self.target.joined_lock(path) {
            Some(lock) => {
                self.unequal.insert(path);
                self.draft.lock_members.push((lock, refusal));
            }
            None => self.leave_out(path, refusal),
        }
    }

    async fn add_replacement(&mut self, changes: Vec<Change>) -> Result<(), Refusal> {
        let probe = &mut self.target.side.probe;

        for change in changes {
            let ChangeKind::SetAcl { acl, .. } = &change.kind else {
                self.writes.push(change);
                continue;
            };

            match widened_rights(probe, &change.path, acl).await? {
                Some(rights) => {
                    probe.assume_rights(&change.path, rights);
                    self.first_acls.push(change);
                }
                None => self.last_acls.push(change),
            }
        }
        Ok(())
    }

    async fn decide_new(&mut self, path: &ZnodePath) -> Result<Decision, Refusal> {
        // The comparison ignores reserved and ephemeral znodes in the target.
        if let Err(refusal) = check_new_path(path) {
            return Ok(Decision::LeaveOut(refusal));
        }
        if self.compared.target.get(path).is_some() {
            let path = path.into();
            return Ok(Decision::leave_out(ZnodeRefusal::PathExists { path }));
        }

        let parent = path.parent().unwrap_or_default();
        let inherited = self.target.acl_of(&parent).await?;
        let is_placeholder = self.is_placeholder(path);
        let source_acl = match self.keeps_acls {
            true => self.source_acl(path).await?,
            false => None,
        };
        let acl = match source_acl {
            Some(acl) => Ok(acl),
            None if self.keeps_acls && !is_placeholder => Err(source_acl_unknown(path)),
            None => inherited.clone().ok_or_else(|| parent_acl_unknown(&parent)),
        };

        let (data, acl) = match (self.source_data(path), acl) {
            (Ok(data), Ok(acl)) => (data, acl),
            (Err(refusal), _) | (_, Err(refusal)) => {
                let refusal = self.target.parent_left_out(&parent).unwrap_or(refusal);
                return Ok(Decision::LeaveOut(refusal));
            }
        };

        let has_own_acl = inherited.as_ref() != Some(&acl);
        let mut decision = self.target.create(path, data, acl).await?;
        if let Decision::Write(change) = &mut decision {
            change.source = self.source_of(path, self.keeps_acls).await?;
            if has_own_acl {
                self.own_acls.insert(path.clone());
            }
            if is_placeholder && self.source.file().is_some_and(|file| file.has_acls) {
                self.without_data.push(path.clone());
            }
        }
        Ok(decision)
    }

    /// Decides how to overwrite a znode that differs from its source. If both the data and the ACL
    /// differ, either both are written or neither.
    async fn decide_replacement(
        &mut self,
        difference: &ZnodeDifference,
    ) -> Result<Decision<Vec<Change>>, Refusal> {
        let path = &difference.path;
        let mut warnings = match self.target.check_edit(path) {
            Ok(warnings) => warnings,
            Err(refusal) => return Ok(Decision::LeaveOut(refusal)),
        };
        let Some(expected) = self.compared.target.get(path).map(|znode| znode.stat()) else {
            return Ok(Decision::LeaveOut(unreadable(path)));
        };

        let mut kinds = Vec::new();
        // The kind is `Data`, `Acl` or `DataAndAcl` here, so the last of them passes both of the
        // next two tests.
        if difference.kind != DifferenceKind::Acl {
            warnings.extend(checked_data_warning(self.target.side.revision, path));
            match self.source_data(path) {
                Ok(data) => kinds.push(ChangeKind::SetData { expected, data }),
                Err(refusal) => return Ok(Decision::LeaveOut(refusal)),
            }
        }
        if difference.kind != DifferenceKind::Data {
            match self.source_acl(path).await? {
                Some(acl) => kinds.push(ChangeKind::SetAcl { expected, acl }),
                None => return Ok(Decision::LeaveOut(source_acl_unknown(path))),
            }
        }

        let mut changes = Vec::new();
        for kind in kinds {
            let sets_acl = matches!(kind, ChangeKind::SetAcl { .. });
            let source = self.source_of(path, sets_acl).await?;

            match self.target.decide(Change::new(path.clone(), kind)).await? {
                Decision::Write(change) => changes.push(Change { source, ..change }),
                Decision::LeaveOut(refusal) => return Ok(Decision::LeaveOut(refusal)),
            }
        }

        self.draft.warn(warnings);
        Ok(Decision::Write(changes))
    }

    fn source_path(&self, path: &ZnodePath) -> Option<ZnodePath> {
        path.rebased(&self.request.to, self.compared.source.top)
    }

    fn target_path(&self, source_path: &ZnodePath) -> Option<ZnodePath> {
        source_path.rebased(self.compared.source.top, &self.request.to)
    }

    /// Returns the source znode that corresponds to a path in the target.
    fn source_znode(&self, path: &ZnodePath) -> Option<(ZnodePath, &'a Znode)> {
        let source_path = self.source_path(path)?;
        let znode = self.compared.source.tree.get(&source_path)?;
        Some((source_path, znode))
    }

    /// Returns the source znode, which must still be unchanged when `path` is written. Returns
    /// `None` for an import.
    async fn source_of(
        &mut self,
        path: &ZnodePath,
        with_acl: bool,
    ) -> Result<Option<Box<Source>>, Refusal> {
        let (Some((path, znode)), TransferSource::Cluster(source)) =
            (self.source_znode(path), &mut self.source)
        else {
            return Ok(None);
        };

        // ACL changes trigger no watches, so the mirror's ACL version may be outdated.
        let mut stat = znode.stat();
        if with_acl && let Answer::Found(_, read) = source.probe.acl(&path).await? {
            stat.aversion = read.aversion;
        }

        Ok(Some(Box::new(Source {
            path,
            stat,
            with_acl,
        })))
    }

    /// Returns whether the imported file has this znode only as a parent, or for its ACL.
    fn is_placeholder(&self, path: &ZnodePath) -> bool {
        let Some(file) = self.source.file() else {
            return false;
        };

        let znode = self.source_znode(path);
        znode.is_some_and(|(_, znode)| file.content.is_placeholder(znode))
    }

    /// Returns whether the imported folder has a file for this znode, which was not uploaded.
    fn is_skipped(&self, path: &ZnodePath) -> bool {
        let in_file = self.source.file().zip(self.source_path(path));
        in_file.is_some_and(|(file, path)| file.content.is_skipped(&path))
    }

    /// Returns the data to write at a target path. An error is the reason to leave that znode out.
    fn source_data(&self, path: &ZnodePath) -> Result<Data, Refusal> {
        let (source_path, znode) = self.source_znode(path).ok_or_else(|| unreadable(path))?;
        let record = znode.record();

        // The source tree is redacted for the caller, so masked znodes count as unreadable too.
        if !record.readable {
            return Err(unreadable(path));
        }
        if self.masks.reveals_masked(&source_path, path) {
            return Err(TreeRefusal::CopyUnmasksData { path: path.into() }.into());
        }
        if path.depth() > Tree::MAX_DEPTH {
            return Err(TreeRefusal::TargetTooDeep { path: path.into() }.into());
        }

        let length = data_length(&record.stat);
        Ok(match self.source.file() {
            Some(file) => Data::Known(file.content.data(znode)),
            None if record.data.len() < length => Data::Long(length),
            None => Data::Known((!record.is_null).then(|| record.data.clone())),
        })
    }

    /// Returns the ACL of the source znode. Returns `None` if the source has no ACL, if the ACL
    /// cannot be read, or if the znode was replaced since the comparison.
    async fn source_acl(&mut self, path: &ZnodePath) -> Result<Option<Acl>, Refusal> {
        let Some((source_path, znode)) = self.source_znode(path) else {
            return Ok(None);
        };

        let acl = match &mut self.source {
            TransferSource::File(file) => file.content.acl(znode),
            TransferSource::Cluster(source) => match source.probe.acl(&source_path).await? {
                Answer::Found(acl, stat) if stat.czxid == znode.stat().czxid => Some(acl),
                _ => None,
            },
        };

        if let Some(acl) = &acl {
            self.target.side.access.count_guesses(acl)?;
        }
        Ok(acl)
    }

    fn plan_surplus(&mut self) -> Result<(), Refusal> {
        if self.request.surplus == SurplusZnodes::Keep {
            return Ok(());
        }
        if self.source.file().is_some_and(|file| file.is_partial) {
            return Err(TreeRefusal::PartialFileDeletesSurplus.into());
        }

        let differences = self.compared.differences.iter();
        let surplus = differences.filter(|item| item.kind == DifferenceKind::OnlyInTarget);
        let surplus: Vec<&ZnodePath> = surplus.map(|difference| &difference.path).collect();
        let listed: HashSet<&ZnodePath> = surplus.iter().copied().collect();

        let is_top =
            |path: &&ZnodePath| path.parent().is_none_or(|parent| !listed.contains(&parent));
        let delete = |path: &ZnodePath, znode: &Znode| {
            listed
                .contains(path)
                .then(|| Change::delete(path.clone(), znode.stat()))
        };

        for top in surplus.into_iter().filter(is_top) {
            if self.is_skipped(top) {
                let refusal = TreeRefusal::FileSkipped { path: top.into() };
                self.draft.leave_out(top, refusal.into());
                continue;
            }

            let side = &self.target.side;
            let checked = deletions(side, top, deletable_tree, delete).and_then(|subtree| {
                // Deleting the znodes of a protected application, such as Kafka, needs an explicit
                // policy rule. If a surplus subtree contains such an application and the rule is
                // missing, only that subtree is left out. If the subtree lies inside an
                // application, the rule is checked later for the whole job.
                let parent = top.parent().unwrap_or_default();
                if self.target.application_warning(&parent).is_none() {
                    side.access.check_protected(subtree.protected.as_slice())?;
                }
                Ok(subtree)
            });

            match checked {
                Ok(subtree) => {
                    self.draft.protected.extend(subtree.protected);
                    self.surplus.extend(subtree.changes);
                    self.draft.warn(subtree.warnings);

                    if subtree.keeps_top {
                        let refusal = TreeRefusal::HasOtherChildren { path: top.into() };
                        self.draft.leave_out(top, refusal.into());
                    }
                }
                Err(refusal) => self.draft.leave_out(top, refusal),
            }
        }

        Ok(())
    }

    /// Walks through the source tree, and notes each directory's sequence counter as the value that
    /// its copy must reach. Returns the number of ephemeral znodes in the source.
    fn walk_source(&mut self) -> u32 {
        let source = self.compared.source;
        let mut ephemerals = 0;

        for (path, znode) in source.tree.subtree(source.top) {
            let stat = znode.stat();
            ephemerals += u32::from(stat.owner().is_some());

            if znode.shows_children()
                && stat.children_created() > 0
                && let Some(path) = self.target_path(&path)
                && check_reserved(&path).is_ok()
                && self.target.side.access.can_see(&path)
            {
                self.target.want_counter(&path, stat.children_created());
            }
        }

        ephemerals
    }

    /// Adds the changes that raise counters, and warns about the counters that stay too low. Fails
    /// if such a counter would reorder items.
    async fn plan_counters(&mut self) -> Result<(), Refusal> {
        // The walk through the source has not seen the parent of the top znode.
        self.target.want_counter_after(&self.request.to);

        let mut counters = self.target.counters().await?;
        counters.check_order(self.request.allow_reorder)?;

        let writes = std::mem::take(&mut self.writes);
        self.writes = self.target.raises_of_existing(&counters);
        self.writes
            .extend(self.target.with_raises(writes, &counters));

        counters.add_to(&mut self.draft);
        if counters.too_low.is_empty() {
            return Ok(());
        }

        // The target does not have the locks and queues yet, so they are recognized in the source,
        // which may be a file. Building a revision from the source tree does that, and its time
        // does not matter.
        let never = Timestamp::default();
        let first = Revision::first(ClusterInfo::default(), never);
        let tree = self.compared.source.tree.clone();
        let recognized = first.next(tree, ClusterInfo::default(), never);

        let warning = counters.warning_with(|path| {
            let (kind, directory) = recipe_directory(&recognized, &self.source_path(path)?)?;
            Some((kind, self.target_path(&directory)?))
        });
        self.draft.warn(warning);
        Ok(())
    }

    /// Adds the statements about ephemeral znodes, which are never copied. In a file from another
    /// tool, some of these znodes are lock members, and are reported as such.
    fn describe_ephemerals(&mut self, mut count: u32) {
        if let Some(members) = self.source.file().and_then(|file| file.lock_members) {
            count -= members.count;

            let lock = self.target_path(&members.first_lock);
            let lock = lock.unwrap_or_else(|| self.request.to.clone());
            let refusal = Refusal::from(TreeRefusal::WouldJoinLock {
                lock: (&lock).into(),
            });
            let left_out = std::iter::repeat_n((lock, refusal), members.count as usize);
            self.draft.lock_members.extend(left_out);
        }

        if count > 0 {
            self.draft.effects.push(Effect::EphemeralsStay { count });
        }
    }

    /// For a move, deletes the znodes of the source that have an equal copy, or will have one.
    async fn plan_source_deletion(&mut self) -> Result<Vec<Change>, Refusal> {
        let (TransferKind::Move, TransferSource::Cluster(source)) = (self.kind, &mut self.source)
        else {
            return Ok(Vec::new());
        };

        let top = self.compared.source.top;
        let delete = |path: &ZnodePath, _: &Znode| {
            // The deletion expects the stat from the compared tree, because that is the data that
            // gets copied. The revision may be newer.
            let copied = self.compared.source.tree.get(path)?;
            let copy = path.rebased(top, &self.request.to)?;
            if self.unequal.contains(&copy) || self.compared.target.left_out_above(&copy).is_some()
            {
                return None;
            }

            let copy = Some(Box::new(MovedTo {
                path: copy,
                must_be_equal: true,
                claim: item_claim(source.revision, path),
            }));
            Some(Change {
                copy,
                ..Change::delete(path.clone(), copied.stat())
            })
        };
        let subtree = deletions(source, top, movable_tree, delete)?;
        check_deletable(&mut source.probe, &subtree.changes).await?;

        self.draft.effects.push(Effect::SourceDeleted {
            cluster: Verbatim::new(source.cluster),
            path: top.into(),
            count: to_u32(subtree.changes.len()),
            kept: to_u32(subtree.kept),
        });
        self.draft.warn(subtree.warnings);
        self.draft.protected.extend(subtree.protected);

        if subtree.keeps_top && deletes_inside_lock(source.revision, &subtree.changes) {
            let change = IrreversibleChange::DeleteInsideLock;
            self.draft
                .add_promise((vec![Warning::NoUndo { change }], Vec::new()));
        }
        if source.cluster != self.target.side.cluster {
            self.draft.warn([Warning::MoveBetweenClusters]);
        }

        Ok(subtree.changes)
    }

    fn describe_writes(&mut self) {
        let count = |permission| {
            let items = self.writes.iter().filter(|change| change.is_item());
            to_u32(items.filter(|item| item.permission() == permission).count())
        };
        let created = count(Permission::Create);

        let mut effects = vec![Effect::TargetWritten {
            created,
            edited: count(Permission::SetData),
            acls: to_u32(self.first_acls.len() + self.last_acls.len()),
            deleted: to_u32(self.surplus.len()),
        }];
        if created > 0 {
            effects.extend((!self.keeps_acls).then_some(Effect::AclsInherited));
            effects.push(Effect::RestoredAsPersistent);
        }
        self.draft.effects.splice(0..0, effects);

        if let Some(first) = self.without_data.first() {
            self.draft.warn([Warning::CreatedWithoutData {
                first: first.into(),
                count: to_u32(self.without_data.len()),
            }]);
        }

        let reveals_secret = |write: &&Change| {
            let has_data = write.new_data().is_some_and(|data| data.len() > 0);
            let is_revealed = |source| self.masks.reveals_secret(&source, &write.path);
            has_data && self.source_path(&write.path).is_some_and(is_revealed)
        };
        if let Some(write) = self.writes.iter().find(reveals_secret) {
            let path = (&write.path).into();
            self.draft.warn([Warning::CopiesSecrets { path }]);
        }

        let mut directories: Vec<_> = self.target.directories.iter().collect();
        directories.sort_by_key(|(path, _)| *path);
        for (_, directory) in directories {
            self.draft.warn(directory.protection.clone());
            if directory.is_consumed {
                self.draft.warn([Warning::ItemsConsumed]);
            }
        }
    }

    /// Checks the changes as a whole, and puts them in the order of execution. `moved` contains the
    /// deletions at the source of a move.
    async fn finish(mut self, mut moved: Vec<Change>) -> Result<TransferDraft, Refusal> {
        let mut changes = std::mem::take(&mut self.first_acls);
        changes.append(&mut self.writes);
        changes.append(&mut self.surplus);
        changes.extend(self.last_acls.drain(..).rev());

        self.note_protected(&changes)?;
        if changes.is_empty() && moved.is_empty() {
            return Err(self.nothing_to_do());
        }

        let mut promise = self.check_znodes(&mut changes, &mut moved).await?;
        self.draft.job.parts = self.parts(changes, moved);
        self.draft.job.parts.retain(|part| !part.changes.is_empty());

        self.check_quotas(&mut promise).await?;
        if !self.draft.rules_out_undo() {
            self.draft
                .add_promise(promise.statements(SavedContent::Changes));
        }
        self.draft.describe_exceptions();

        Ok(TransferDraft {
            draft: self.draft,
            own_acls: self.own_acls,
        })
    }

    /// Records each created or overwritten znode that belongs to a protected application. Protected
    /// deletions were already recorded for each subtree.
    fn note_protected(&mut self, changes: &[Change]) -> Result<(), Refusal> {
        for change in changes {
            let path = &change.path;
            let warnings = match change.kind {
                ChangeKind::Create { .. } => {
                    let parent = path.parent().unwrap_or_default();
                    Vec::from_iter(self.protection_in(&parent, path))
                }
                ChangeKind::RaiseCounter { .. } => Vec::from_iter(self.protection_in(path, path)),
                ChangeKind::SetData { .. } | ChangeKind::SetAcl { .. } => {
                    self.target.check_edit(path)?
                }
                ChangeKind::Delete { .. } => continue,
            };

            let cluster = self.target.side.cluster;
            let protected = ProtectedZnodes::find(cluster, change.permission(), [path], &warnings);
            self.draft.protected.extend(protected);
        }

        Ok(())
    }

    /// Returns the protection warning for a znode that is written in an existing directory, if it
    /// is protected.
    fn protection_in(&self, directory: &ZnodePath, path: &ZnodePath) -> Option<Warning> {
        let directory = self.target.directories.get(directory)?;

        // If an application shares its root directory with others, only certain names in that
        // directory are protected.
        let by_name = || self.target.application_warning(path);
        directory.protection.clone().or_else(by_name)
    }

    /// Checks whether an undo could restore the znodes in both the target and the source.
    async fn check_znodes(
        &mut self,
        changes: &mut [Change],
        moved: &mut [Change],
    ) -> Result<Promise, Refusal> {
        if !is_within_limit(changes.iter().chain(moved.iter())) {
            self.draft.job.saving = Saving::Nothing;
            return Ok(Promise::above_limit());
        }

        self.draft.job.saving = Saving::ChangedAndCreated;
        let target = &mut self.target.side;
        let promise = check_znodes(&mut target.probe, target.revision, changes).await?;

        Ok(match &mut self.source {
            TransferSource::Cluster(source) => {
                promise.and(check_znodes(&mut source.probe, source.revision, moved).await?)
            }
            TransferSource::File(_) => promise,
        })
    }

    /// Warns if the job exceeds a hard quota. If the undo could exceed one, the plan no longer
    /// promises an undo.
    async fn check_quotas(&mut self, promise: &mut Promise) -> Result<(), Refusal> {
        let target = &mut self.target.side;
        if let TransferSource::Cluster(source) = &mut self.source
            && source.cluster != target.cluster
        {
            let changes = self.draft.job.changes_in(source.cluster);
            promise
                .check_quotas(&mut source.probe, changes.iter().copied())
                .await?;
        }

        let changes = self.draft.job.changes_in(target.cluster);
        promise
            .check_quotas(&mut target.probe, changes.iter().copied())
            .await?;

        let warnings = quota_warnings(&mut target.probe, &changes).await?;
        self.draft.warn(warnings);
        Ok(())
    }

    fn parts(&self, changes: Vec<Change>, moved: Vec<Change>) -> Vec<Part> {
        let part = |side: &Side<'_, P>, scope, changes| {
            let action = self.kind.action(self.request.clone());
            let part = Part::new(side.cluster, action, scope, side.probe.limit());
            Part { changes, ..part }
        };

        let mut writes = part(&self.target.side, &self.request.to, changes);
        let TransferSource::Cluster(source) = &self.source else {
            return vec![writes];
        };

        writes.other_cluster = Some(source.cluster.to_owned());
        if moved.is_empty() {
            return vec![writes];
        }

        let mut deletions = part(source, self.compared.source.top, moved);
        deletions.other_cluster = Some(writes.cluster.clone());
        interleave(writes, deletions)
    }

    /// Returns the refusal for a plan without changes: the reason why the first znode was left out,
    /// or else a general one.
    fn nothing_to_do(mut self) -> Refusal {
        let counts = self.compared.counts;
        let nothing = TreeRefusal::NothingToWrite {
            different: counts.different + counts.unknown,
            surplus: counts.only_in_target,
        };

        // A znode that the user has chosen to keep does not explain why nothing is written.
        if self.request.different == DifferentZnodes::Keep {
            let target = self.compared.target;
            let is_kept = |path: &ZnodePath| {
                let is_persistent = target
                    .get(path)
                    .is_some_and(|znode| znode.stat().owner().is_none());
                is_persistent && self.unequal.contains(path) && check_reserved(path).is_ok()
            };
            let excluded = &mut self.draft.excluded;
            excluded.retain(|znode| {
                znode.refusal.code == RefusalCode::LeftOut || !is_kept(&znode.path)
            });
        }

        self.draft.into_first_refusal().unwrap_or(nothing.into())
    }
}

fn unreadable(path: &ZnodePath) -> Refusal {
    TreeRefusal::SourceUnreadable { path: path.into() }.into()
}

fn source_acl_unknown(path: &ZnodePath) -> Refusal {
    TreeRefusal::SourceAclUnknown { path: path.into() }.into()
}
