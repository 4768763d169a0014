//! Checks whether changes can be undone: with the console's permissions, with complete ACLs, within quotas, and in requests that ZooKeeper accepts.
//! No other code promises an undo.

use std::collections::HashMap;

use zooscope_cluster::hard_quotas;
use zooscope_cluster::zookeeper::Error;
use zooscope_model::{ClusterState, HardQuota, Revision};
use zooscope_protocol::action::{Effect, EffectCode, IrreversibleChange, SavedContent, Warning};
use zooscope_protocol::fact::{FactPath, Statement};
use zooscope_protocol::finding::QuotaUnit;
use zooscope_protocol::{Action, Plan, Refusal, Stat, Step, ZnodePath};

use super::counters::{Counters, Shortfall};
use super::preflight::{ADMIN, CREATE, DELETE, DirectoryRights, Preflight, READ};
use crate::actions::ActionContext;
use crate::actions::change::{Acl, Change, ChangeKind, Data, data_length};
use crate::actions::digest_key::without_undo;
use crate::actions::job::common_ancestor;
use crate::actions::transaction::{is_complete, request_refusal};

const MAX_SAVED_ZNODES: usize = 100_000;
const MAX_SAVED_MIB: usize = 256;

/// The result of the check.
#[derive(Debug, Default)]
pub(super) struct Promise {
    pub(super) obstacle: Option<IrreversibleChange>,
    /// Names the directories whose counters the undo cannot raise.
    counters: Option<Warning>,
    deletes: bool,
}

struct UndoCheck<'a> {
    preflight: &'a mut Preflight,
    /// The ACLs of the znodes that the changes create or delete, and the new ACLs of others.
    own_acls: HashMap<ZnodePath, Acl>,
    promise: Promise,
}

impl ActionContext {
    /// Adds to the plan of a deletion, an edit or an ACL change whether it can be undone.
    pub(in crate::actions) async fn add_promise(
        &self,
        revision: &Revision,
        plan: &mut Plan,
    ) -> Result<(), Refusal> {
        let Some(saved) = saved_content(&plan.work.action) else {
            return Ok(());
        };
        if plan.rules_out_undo() {
            return Ok(());
        }

        let is_item = plan
            .effects
            .iter()
            .any(|effect| effect.code() == EffectCode::ItemDeleted);
        let saved = if is_item { SavedContent::Item } else { saved };

        let (warnings, effects) = self
            .promise_steps(revision, &plan.work.steps, saved)
            .await?;
        plan.effects.extend(Statement::all(effects));
        plan.warnings.splice(0..0, Statement::all(warnings));

        // A review or an approval with the promise does not cover an execution without it.
        if plan.rules_out_undo() {
            plan.digest = without_undo(&plan.digest);
        }
        Ok(())
    }

    /// The warnings and effects that tell whether these steps can be undone.
    pub(in crate::actions) async fn promise_steps(
        &self,
        revision: &Revision,
        steps: &[Step],
        saved: SavedContent,
    ) -> Result<(Vec<Warning>, Vec<Effect>), Refusal> {
        let mut changes: Vec<Change> = steps
            .iter()
            .filter_map(|step| change_of(revision, step))
            .collect();

        let mut preflight = Preflight::open(self).await?;
        let promise = check_undo(&mut preflight, revision, &mut changes).await?;
        Ok(promise.statements(saved))
    }
}

fn saved_content(action: &Action) -> Option<SavedContent> {
    match action {
        Action::Delete(_) | Action::DeleteTree(_) => Some(SavedContent::Znodes),
        Action::SetData(_) => Some(SavedContent::Data),
        Action::SetAcl(_) => Some(SavedContent::Acls),
        Action::Batch(batch) => batch.actions.first().and_then(saved_content),
        _ => None,
    }
}

fn change_of(revision: &Revision, step: &Step) -> Option<Change> {
    let (Step::Delete { path, .. } | Step::SetData { path, .. } | Step::SetAcl { path, .. }) = step
    else {
        return None;
    };
    let expected = *revision.tree.get(path)?.stat();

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
    pub(super) fn above_limit() -> Self {
        let obstacle = IrreversibleChange::AboveLimit {
            max_znodes: MAX_SAVED_ZNODES as u32,
            max_mib: MAX_SAVED_MIB as u32,
        };

        Self {
            obstacle: Some(obstacle),
            ..Self::default()
        }
    }

    /// The promise for the changes of both.
    pub(super) fn and(self, other: Self) -> Self {
        Self {
            obstacle: self.obstacle.or(other.obstacle),
            counters: self.counters.or(other.counters),
            deletes: self.deletes || other.deletes,
        }
    }

    pub(super) fn statements(self, saved: SavedContent) -> (Vec<Warning>, Vec<Effect>) {
        if let Some(change) = self.obstacle {
            return (vec![Warning::NoUndo { change }], Vec::new());
        }

        let mut effects = vec![Effect::CanBeRestored { saved }];
        let has_types = self.deletes && saved != SavedContent::Item;
        effects.extend(has_types.then_some(Effect::RestoredAsPersistent));
        (Vec::from_iter(self.counters), effects)
    }
}

/// Whether the audit log saves the znodes of these changes. A moved znode counts once.
pub(super) fn is_within_limit<'a>(changes: impl Iterator<Item = &'a Change>) -> bool {
    let mut znodes = 0;
    let mut bytes = 0;
    for change in changes {
        let is_moved = change.moved_to().is_some();
        znodes += usize::from(change.is_item() && !is_moved);
        bytes += change.saved_bytes();
    }

    znodes <= MAX_SAVED_ZNODES && bytes <= MAX_SAVED_MIB << 20
}

/// Checks changes of one cluster. Also records in them the ACLs and ACL versions that it reads, which the mirror does not know.
pub(super) async fn check_undo(
    preflight: &mut Preflight,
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
    preflight.read_acls(paths).await?;

    let mut check = UndoCheck {
        preflight,
        own_acls: HashMap::new(),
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
        let quotas = quota_changes(check.preflight, changes.iter()).await?;
        let is_overfull =
            |(quota, growth): &&(HardQuota, i64)| quota.used > quota.limit && *growth < 0;

        obstacle = quotas.iter().find(is_overfull).map(|(quota, _)| {
            let path = (&quota.path).into();
            IrreversibleChange::AboveHardQuota { path }
        });
    }

    if obstacle.is_none() {
        check.promise.counters = check.counters(changes).await?.warning(state);
    }
    check.promise.obstacle = obstacle;
    Ok(check.promise)
}

/// The hard quotas that count the changed znodes, and how much their usage grows.
pub(super) async fn quota_changes<'a>(
    preflight: &Preflight,
    changes: impl Iterator<Item = &'a Change> + Clone,
) -> Result<Vec<(HardQuota, i64)>, Refusal> {
    let paths = changes.clone().map(|change| &change.path);
    let Some(scope) = paths.fold(None, |scope, path| Some(common_ancestor(scope, path))) else {
        return Ok(Vec::new());
    };

    let growth = |change: &Change, unit| {
        let [new, old] = [change.new_data().map_or(0, Data::len), change.saved_bytes()];
        match (unit, &change.kind) {
            (QuotaUnit::Bytes, _) => new as i64 - old as i64,
            (QuotaUnit::Znodes, ChangeKind::Create { .. }) => 1,
            (QuotaUnit::Znodes, ChangeKind::Delete { .. }) => -1,
            (QuotaUnit::Znodes, _) => 0,
        }
    };
    let with_growth = |quota: HardQuota| {
        let counted = changes
            .clone()
            .filter(|change| change.path.is_within(&quota.path));
        let sum = counted.map(|change| growth(change, quota.unit)).sum();
        (quota, sum)
    };

    let quotas = hard_quotas(&preflight.session, &scope).await;
    let quotas = quotas.map_err(request_refusal)?;
    Ok(quotas.into_iter().map(with_growth).collect())
}

impl UndoCheck<'_> {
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
                self.own_acls.insert(path.clone(), acl.clone());
                (expected, None)
            }
            _ => return Ok(()),
        };

        let obstacle = match self.preflight.acl(path).await? {
            Ok((acl, stat)) if stat.czxid == expected.czxid => {
                expected.aversion = stat.aversion;
                let is_complete = is_complete(&acl);

                if let Some(old_acl) = old_acl {
                    self.promise.deletes = true;
                    self.own_acls.insert(path.clone(), acl.clone());
                    *old_acl = Some(acl);
                }
                (!is_complete).then(|| IrreversibleChange::AclIncomplete { path: path.into() })
            }
            // The execution will not change it.
            Ok(_) | Err(Error::NoNode) => None,
            Err(_) => Some(IrreversibleChange::AclIncomplete { path: path.into() }),
        };

        self.promise.obstacle = self.promise.obstacle.take().or(obstacle);
        Ok(())
    }

    async fn obstacle(&mut self, change: &Change) -> Result<Option<IrreversibleChange>, Refusal> {
        let path = &change.path;
        let parent = || path.parent().unwrap_or_default();

        let (directory, permission) = match &change.kind {
            ChangeKind::RaiseCounter { .. } | ChangeKind::Delete { acl: None, .. } => {
                return Ok(None);
            }
            ChangeKind::SetData { expected, .. } => {
                // The undo compares the data while the znode has its new ACL.
                let is_granted = match self.own_acls.get(path).cloned() {
                    Some(acl) => self.preflight.grants(&acl, READ).await?,
                    None => Some(true),
                };

                let too_large = || self.size_obstacle(path, expected, Acl::default());
                return Ok(lacks(is_granted, path, READ).or_else(too_large));
            }
            ChangeKind::SetAcl { acl, .. } => {
                // The trial needs a directory in which the console may create znodes.
                self.preflight.directory(path).await?;
                let is_granted = self.preflight.grants(acl, ADMIN).await?;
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
                // The undo deletes a znode only if it still has the same data.
                let is_granted = self.preflight.grants(acl, READ).await?;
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

        // Even a server with a raised limit may have had no room to spare.
        let limit = self.preflight.limit();
        let fits = Change::new(path.clone(), kind).transaction_bytes(limit) <= limit.default_bytes;
        (!fits).then(|| IrreversibleChange::ZnodeTooLarge { path: path.into() })
    }

    /// `permission` is CREATE or DELETE.
    async fn grants_in(
        &mut self,
        directory: &ZnodePath,
        permission: u32,
    ) -> Result<Option<bool>, Refusal> {
        if let Some(acl) = self.own_acls.get(directory).cloned()
            && let Some(is_granted) = self.preflight.grants(&acl, permission).await?
        {
            return Ok(Some(is_granted));
        }

        let DirectoryRights { create, delete } = self.preflight.directory(directory).await?;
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
