//! Checks whether changes can be undone, before a plan promises that to the operator. An undo needs
//! the necessary permissions, complete ACLs, room in the quotas, and requests that are small enough
//! for ZooKeeper. No other code promises an undo.

use std::collections::HashMap;

use zooscope_model::{ClusterState, HardQuota, Revision};
use zooscope_protocol::action::{Effect, EffectCode, IrreversibleChange, SavedContent, Warning};
use zooscope_protocol::fact::FactPath;
use zooscope_protocol::finding::directories::QuotaUnit;
use zooscope_protocol::{Action, Plan, Refusal, Stat, Step, ZnodePath};

use crate::acl::{ADMIN, Acl, CREATE, DELETE, READ, is_complete};
use crate::change::{Change, ChangeKind, Data, data_length};
use crate::common_ancestor;
use crate::counters::{Counters, Shortfall};
use crate::probe::{Answer, DirectoryRights, Probe};

const MAX_SAVED_ZNODES: usize = 100_000;
const MAX_SAVED_MIB: usize = 256;

/// The result of checking whether changes can be undone, including the limitations of that undo.
#[derive(Debug, Default)]
pub(crate) struct Promise {
    obstacle: Option<IrreversibleChange>,
    /// A warning that lists the directories whose sequence counters the undo cannot raise.
    counters: Option<Warning>,
    /// Whether the changes delete a znode that the undo would create again.
    deletes: bool,
}

struct UndoCheck<'a, P> {
    probe: &'a mut P,
    /// The ACLs of the znodes that the changes create or delete.
    own_acls: HashMap<ZnodePath, Acl>,
    /// The ACLs that the changes set on existing znodes.
    new_acls: HashMap<ZnodePath, Acl>,
    promise: Promise,
}

/// Returns the kind of content that the audit log saves for a creation, a deletion, an edit or an
/// ACL change. Returns `None` for other plans, and for plans that already say that they cannot be
/// undone.
pub fn saved_content(plan: &Plan) -> Option<SavedContent> {
    if matches!(plan.work.action, Action::Create(_)) {
        return Some(SavedContent::Creation);
    }

    let saved = saved_by(&plan.work.action)?;
    if plan.rules_out_undo() {
        return None;
    }

    let mut effects = plan.effects.iter();
    let is_item = effects.any(|effect| effect.code() == EffectCode::ItemDeleted);
    Some(if is_item { SavedContent::Item } else { saved })
}

/// Checks whether these steps can be undone, and returns the warnings and effects with which the
/// plan tells the reviewer the result.
///
/// # Errors
/// If the probe fails.
pub async fn promise_steps(
    probe: &mut impl Probe,
    revision: &Revision,
    steps: &[Step],
    saved: SavedContent,
) -> Result<(Vec<Warning>, Vec<Effect>), Refusal> {
    if saved == SavedContent::Creation {
        let can_undo = can_undo_creation(probe, revision, steps).await?;
        let effect = can_undo.then_some(Effect::CanBeRestored { saved });
        return Ok((Vec::new(), Vec::from_iter(effect)));
    }

    let mut changes: Vec<Change> = steps
        .iter()
        .filter_map(|step| change_of(revision, step))
        .collect();

    let promise = if is_within_limit(changes.iter()) {
        check_undo(probe, revision, &mut changes).await?
    } else {
        Promise::above_limit()
    };
    Ok(promise.statements(saved))
}

/// Returns whether a creation can be undone. If it cannot, no warning is needed, because a creation
/// destroys nothing.
async fn can_undo_creation(
    probe: &mut impl Probe,
    revision: &Revision,
    steps: &[Step],
) -> Result<bool, Refusal> {
    let mut changes = Vec::new();
    for step in steps {
        let (path, acl_of, size) = match step {
            Step::CreateDirectory { path, acl_of } => (path, acl_of, 0),
            Step::Create {
                prefix,
                acl_of,
                data,
                ..
            } => (prefix, acl_of, data.0.len()),
            _ => continue,
        };
        let Answer::Found(acl, _) = probe.acl(acl_of).await? else {
            return Ok(false);
        };

        let kind = ChangeKind::Create {
            data: Data::Long(size),
            acl,
            claim: None,
        };
        changes.push(Change::new(path.clone(), kind));
    }

    // Quotas are not checked, because undoing a creation only deletes znodes.
    let promise = check_znodes(probe, revision, &mut changes).await?;
    Ok(promise.obstacle.is_none())
}

fn saved_by(action: &Action) -> Option<SavedContent> {
    match action {
        Action::Delete(_) | Action::DeleteTree(_) => Some(SavedContent::Znodes),
        Action::SetData(_) => Some(SavedContent::Data),
        Action::SetAcl(_) => Some(SavedContent::Acls),
        Action::Batch(batch) => batch.actions.first().and_then(saved_by),
        _ => None,
    }
}

fn change_of(revision: &Revision, step: &Step) -> Option<Change> {
    let (Step::Delete { path, .. } | Step::SetData { path, .. } | Step::SetAcl { path, .. }) = step
    else {
        return None;
    };
    let expected = revision.tree.get(path)?.stat();

    let kind = match step {
        // The undo does not depend on the new data.
        Step::SetData { .. } => ChangeKind::SetData {
            expected,
            data: Data::Known(None),
        },
        Step::SetAcl { acl, .. } => ChangeKind::SetAcl {
            expected,
            acl: acl.as_slice().into(),
        },
        _ => return Some(Change::delete(path.clone(), expected)),
    };

    let path = path.clone();
    Some(Change::new(path, kind))
}

impl Promise {
    pub(crate) fn above_limit() -> Self {
        let obstacle = IrreversibleChange::AboveLimit {
            max_znodes: MAX_SAVED_ZNODES as u32,
            max_mib: MAX_SAVED_MIB as u32,
        };

        Self {
            obstacle: Some(obstacle),
            ..Self::default()
        }
    }

    /// Combines two promises into one that covers the changes of both.
    pub(crate) fn and(self, other: Self) -> Self {
        Self {
            obstacle: self.obstacle.or(other.obstacle),
            counters: self.counters.or(other.counters),
            deletes: self.deletes || other.deletes,
        }
    }

    /// Withdraws the promise of an undo if a hard quota could make that undo fail. `changes` must
    /// be all changes in one cluster, in the order of the job.
    pub(crate) async fn check_quotas<'a>(
        &mut self,
        probe: &mut impl Probe,
        changes: impl DoubleEndedIterator<Item = &'a Change> + Clone,
    ) -> Result<(), Refusal> {
        if self.obstacle.is_some() {
            return Ok(());
        }

        for (quota, growth) in quota_changes(probe, changes.clone()).await? {
            if !has_room_for_undo(&quota, growth, changes.clone()) {
                let path = (&quota.path).into();
                self.obstacle = Some(IrreversibleChange::AboveHardQuota { path });
                break;
            }
        }
        Ok(())
    }

    pub(crate) fn statements(self, saved: SavedContent) -> (Vec<Warning>, Vec<Effect>) {
        if let Some(change) = self.obstacle {
            return (vec![Warning::NoUndo { change }], Vec::new());
        }

        let mut effects = vec![Effect::CanBeRestored { saved }];
        // A deleted znode may have been a container or have had a TTL, but it is restored as a
        // plain persistent one. That is not worth mentioning for a queue item.
        let has_types = self.deletes && saved != SavedContent::Item;
        effects.extend(has_types.then_some(Effect::RestoredAsPersistent));
        (Vec::from_iter(self.counters), effects)
    }
}

/// Returns whether these changes are small enough for the audit log to save their znodes. A moved
/// znode counts only once.
pub(crate) fn is_within_limit<'a>(changes: impl Iterator<Item = &'a Change>) -> bool {
    let mut znodes = 0;
    let mut bytes = 0;
    for change in changes {
        let is_moved = change.moved_to().is_some();
        znodes += usize::from(change.is_item() && !is_moved);
        bytes += change.saved_bytes();
    }

    znodes <= MAX_SAVED_ZNODES && bytes <= MAX_SAVED_MIB << 20
}

/// Checks whether changes in one cluster can be undone, if they run in the given order. Like
/// [`check_znodes`], it stores the ACLs that it reads in the changes.
pub(crate) async fn check_undo(
    probe: &mut impl Probe,
    state: &ClusterState,
    changes: &mut [Change],
) -> Result<Promise, Refusal> {
    let mut promise = check_znodes(probe, state, changes).await?;
    promise.check_quotas(probe, changes.iter()).await?;
    Ok(promise)
}

/// Runs the undo checks that do not depend on the order of the changes. It also stores the ACLs and
/// ACL versions that it reads in the changes, because the mirror does not have them.
pub(crate) async fn check_znodes(
    probe: &mut impl Probe,
    state: &ClusterState,
    changes: &mut [Change],
) -> Result<Promise, Refusal> {
    let needs_acl = |change: &&Change| match &change.kind {
        ChangeKind::Delete { expected, .. } => expected.owner().is_none(),
        ChangeKind::SetAcl { .. } => true,
        _ => false,
    };
    let paths = changes.iter().filter(needs_acl);
    let paths = paths.map(|change| change.path.clone()).collect();
    probe.prefetch_acls(paths).await?;

    let mut check = UndoCheck {
        probe,
        own_acls: HashMap::new(),
        new_acls: HashMap::new(),
        promise: Promise::default(),
    };
    for change in changes.iter_mut() {
        check.add_acl(change).await?;
    }

    let mut obstacle = check.promise.obstacle.take();
    for change in changes.iter() {
        if obstacle.is_none() {
            obstacle = check.obstacle(change).await?;
        }
    }

    let is_ephemeral = |change: &Change| match &change.kind {
        ChangeKind::Delete { expected, .. } => expected.owner().is_some(),
        _ => false,
    };
    if !changes.is_empty() && changes.iter().all(is_ephemeral) {
        obstacle = Some(IrreversibleChange::OnlyEphemerals);
    }

    if obstacle.is_none() {
        check.promise.counters = check.counters(changes).await?.warning(state);
    }
    check.promise.obstacle = obstacle;
    Ok(check.promise)
}

/// Returns the hard quotas that apply to the changed znodes, each with the amount by which its
/// usage grows.
pub(crate) async fn quota_changes<'a>(
    probe: &mut impl Probe,
    changes: impl Iterator<Item = &'a Change> + Clone,
) -> Result<Vec<(HardQuota, i64)>, Refusal> {
    let paths = changes.clone().map(|change| &change.path);
    let Some(scope) = common_ancestor(paths) else {
        return Ok(Vec::new());
    };

    let with_growth = |quota: HardQuota| {
        let sum = changes.clone().map(|change| growth(change, &quota)).sum();
        (quota, sum)
    };

    let quotas = probe.hard_quotas(&scope).await?;
    Ok(quotas.into_iter().map(with_growth).collect())
}

/// How much a change adds to the usage of a quota.
pub(crate) fn growth(change: &Change, quota: &HardQuota) -> i64 {
    if !change.path.is_within(&quota.path) {
        return 0;
    }

    let [new, old] = [change.new_data().map_or(0, Data::len), change.saved_bytes()];
    match (quota.unit, &change.kind) {
        (QuotaUnit::Bytes, _) => new as i64 - old as i64,
        (QuotaUnit::Znodes, ChangeKind::Create { .. }) => 1,
        (QuotaUnit::Znodes, ChangeKind::Delete { .. }) => -1,
        (QuotaUnit::Znodes, _) => 0,
    }
}

/// Follows the usage of a quota through the undo, which reverts the last change first.
///
/// ZooKeeper checks each new znode and all new data against the usage at the start of the
/// transaction, so an earlier deletion in the same transaction makes no room. The batches of the
/// undo are not known yet, so each write must fit on top of the highest usage before it.
fn has_room_for_undo<'a>(
    quota: &HardQuota,
    total_growth: i64,
    changes: impl DoubleEndedIterator<Item = &'a Change>,
) -> bool {
    let mut used = quota.used.saturating_add_signed(total_growth);
    let mut highest = used;

    for change in changes.rev() {
        let undo_growth = -growth(change, quota);
        let writes_back = match &change.kind {
            ChangeKind::Delete { expected, .. } => expected.owner().is_none(),
            ChangeKind::SetData { .. } => true,
            _ => false,
        };
        if writes_back
            && undo_growth != 0
            && highest.saturating_add_signed(undo_growth) > quota.limit
        {
            return false;
        }

        used = used.saturating_add_signed(undo_growth);
        highest = highest.max(used);
    }

    true
}

impl<P: Probe> UndoCheck<'_, P> {
    /// Records the ACL that a change creates or sets. For a deletion or an ACL change, it also
    /// reads the present ACL, and stores in `change` what the undo needs of it. An ACL that cannot
    /// be read completely is an obstacle.
    async fn add_acl(&mut self, change: &mut Change) -> Result<(), Refusal> {
        let path = &change.path;
        let (expected, old_acl) = match &mut change.kind {
            ChangeKind::Create { acl, .. } => {
                self.own_acls.insert(path.clone(), acl.clone());
                return Ok(());
            }
            ChangeKind::Delete { expected, acl, .. } if expected.owner().is_none() => {
                (expected, Some(acl))
            }
            ChangeKind::SetAcl { expected, acl } => {
                self.new_acls.insert(path.clone(), acl.clone());
                (expected, None)
            }
            _ => return Ok(()),
        };

        let obstacle = match self.probe.acl(path).await? {
            Answer::Found(acl, stat) if stat.czxid == expected.czxid => {
                expected.aversion = stat.aversion;
                let is_complete = is_complete(&acl);

                if let Some(old_acl) = old_acl {
                    self.promise.deletes = true;
                    self.own_acls.insert(path.clone(), acl.clone());
                    *old_acl = Some(acl);
                }
                (!is_complete).then(|| IrreversibleChange::AclIncomplete { path: path.into() })
            }
            // The znode is gone or was replaced, so the execution will skip it.
            Answer::Found(..) | Answer::Missing => None,
            Answer::Forbidden => Some(IrreversibleChange::AclIncomplete { path: path.into() }),
        };

        self.promise.obstacle = self.promise.obstacle.take().or(obstacle);
        Ok(())
    }

    /// Returns why this change could not be undone, if there is a reason.
    async fn obstacle(&mut self, change: &Change) -> Result<Option<IrreversibleChange>, Refusal> {
        let path = &change.path;
        let parent = || path.parent().unwrap_or_default();

        // The arms that do not return yield the permission that the undo needs in the parent:
        // CREATE to undo a deletion, and DELETE to undo a creation.
        let (directory, permission) = match &change.kind {
            ChangeKind::RaiseCounter { .. } | ChangeKind::Delete { acl: None, .. } => {
                return Ok(None);
            }
            ChangeKind::SetData { expected, .. } => {
                // The undo reads the data while the znode still has its new ACL, so that ACL must
                // grant READ.
                let is_granted = match self.new_acls.get(path) {
                    Some(acl) => self.probe.grants(acl, READ).await?,
                    None => Some(true),
                };

                let too_large = || self.size_obstacle(path, expected, Acl::default());
                return Ok(lacks(is_granted, path, READ).or_else(too_large));
            }
            ChangeKind::SetAcl { acl, .. } => {
                // The result is not needed here. The probe tests an ACL by trying it out, and this
                // call lets it find a directory in which the console may create a znode for that.
                self.probe.directory_rights(path).await?;
                let is_granted = self.probe.grants(acl, ADMIN).await?;
                return Ok(lacks(is_granted, path, ADMIN));
            }
            ChangeKind::Delete {
                expected,
                acl: Some(acl),
                ..
            } => match self.size_obstacle(path, expected, acl.clone()) {
                Some(obstacle) => return Ok(Some(obstacle)),
                None => (parent(), CREATE),
            },
            ChangeKind::Create { acl, .. } => {
                // The undo needs READ, because it deletes a znode only after checking that the data
                // is unchanged.
                let is_granted = self.probe.grants(acl, READ).await?;
                match lacks(is_granted, path, READ) {
                    Some(obstacle) => return Ok(Some(obstacle)),
                    None => (parent(), DELETE),
                }
            }
        };

        let is_granted = self.grants_in(&directory, permission).await?;
        Ok(lacks(is_granted, &directory, permission))
    }

    fn size_obstacle(&self, path: &ZnodePath, stat: &Stat, acl: Acl) -> Option<IrreversibleChange> {
        let kind = ChangeKind::Create {
            data: Data::Long(data_length(stat)),
            acl,
            claim: None,
        };

        // The undo must recreate the znode in one request. That request is measured against
        // ZooKeeper's default limit, even if this server's limit was raised, because the znode may
        // be so close to the raised limit that the undo's request would not fit.
        let limit = self.probe.limit();
        let fits = Change::new(path.clone(), kind).transaction_bytes(limit) <= limit.default_bytes;
        (!fits).then(|| IrreversibleChange::ZnodeTooLarge { path: path.into() })
    }

    /// Returns whether the undo will have a permission in a directory. `permission` must be CREATE
    /// or DELETE.
    async fn grants_in(
        &mut self,
        directory: &ZnodePath,
        permission: u32,
    ) -> Result<Option<bool>, Refusal> {
        if let Some(acl) = self.own_acls.get(directory)
            && let Some(is_granted) = self.probe.grants(acl, permission).await?
        {
            return Ok(Some(is_granted));
        }

        // The undo is planned while the new ACL of the directory is in effect, so that ACL must
        // allow the write. So must the ACL under which the job writes, which the undo restores.
        if let Some(acl) = self.new_acls.get(directory)
            && self.probe.grants(acl, permission).await? == Some(false)
        {
            return Ok(Some(false));
        }

        let DirectoryRights { create, delete } = self.probe.directory_rights(directory).await?;
        Ok(Some(if permission == CREATE { create } else { delete }))
    }

    /// The counters that the undo of the deletions would have to raise.
    async fn counters(&mut self, changes: &[Change]) -> Result<Counters, Refusal> {
        let saved = || {
            changes.iter().filter_map(|change| match &change.kind {
                ChangeKind::Delete {
                    expected,
                    acl: Some(_),
                    ..
                } => Some((&change.path, expected)),
                _ => None,
            })
        };

        let mut children = HashMap::<ZnodePath, u32>::new();
        for parent in saved().filter_map(|(path, _)| path.parent()) {
            *children.entry(parent).or_default() += 1;
        }

        let mut shortfalls = Vec::new();
        for (path, stat) in saved() {
            // A restored directory starts with a counter of 0, and each restored child raises it by
            // one.
            let restored = children.get(path).copied().unwrap_or(0);
            let missing = stat.children_created().saturating_sub(restored);
            if missing == 0 {
                continue;
            }

            let is_allowed = self.grants_in(path, CREATE).await? == Some(true)
                && self.grants_in(path, DELETE).await? == Some(true);
            shortfalls.push(Shortfall {
                path: path.clone(),
                missing,
                is_allowed,
            });
        }

        Ok(Counters::choose(shortfalls))
    }
}

/// Turns the answer of [`Probe::grants`] into an obstacle, unless the permission is known to be
/// granted.
fn lacks(
    is_granted: Option<bool>,
    path: &ZnodePath,
    permission: u32,
) -> Option<IrreversibleChange> {
    let path = || FactPath::from(path);
    match is_granted {
        Some(true) => None,
        Some(false) => Some(IrreversibleChange::PermissionMissing {
            path: path(),
            permission,
        }),
        None => Some(IrreversibleChange::PermissionUnknown { path: path() }),
    }
}
