//! Turns planned changes into a job, or into the plan of one transaction.

use std::collections::{BTreeMap, BTreeSet};

use sha2::{Digest as _, Sha256};
use zooscope_cluster::zookeeper::RequestLimit;
use zooscope_model::{ClusterState, size_warning};
use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::action::{
    Confirmation, Effect, ExcludedZnode, JobUnit, Prompt, Transaction, Warning,
};
use zooscope_protocol::bulk::{Batches, BulkAction, BulkPlan};
use zooscope_protocol::fact::{Fact as _, Statement, Verbatim};
use zooscope_protocol::{Action, Permission, Plan, Refusal, ZnodePath};

use super::Saving;
use super::change::{Change, Data, Steps, batches, hash_part};
use super::counters::Counters;
use crate::access::Need;
use crate::actions::ActionContext;
use crate::actions::commit_marker::parent_effect;
use crate::actions::job::{BulkJob, JobWork, MAX_SELECTED_LISTED, Region, to_u32};

/// The changes of a job, in the order of their execution.
#[derive(Debug, Default)]
pub(in crate::actions) struct TreeJob {
    pub(super) parts: Vec<Part>,
    pub(super) saving: Saving,
}

/// Changes in one cluster. No batch spans two parts.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) cluster: String,
    /// The action that the audit entries name.
    pub(super) action: Action,
    pub(super) scope: ZnodePath,
    pub(super) limit: RequestLimit,
    pub(super) changes: Vec<Change>,
    /// The cluster that has the sources of its writes, and the copies of the znodes that it moves.
    pub(super) other_cluster: Option<String>,
    /// Whether it deletes the znodes that the previous part has copied. A job does not stop before it.
    pub(super) completes_move: bool,
}

/// A job before its permissions are checked.
#[derive(Debug)]
pub(super) struct TreeDraft {
    pub(super) action: BulkAction,
    pub(super) scope: ZnodePath,
    pub(super) job: TreeJob,
    /// In addition to the permissions for the changes.
    pub(super) needs: Vec<Need>,
    pub(super) regions: Vec<Region>,
    pub(super) excluded: Vec<ExcludedZnode>,
    /// For each znode that is left out because it would be in a lock, that lock. The result is complete without them.
    pub(super) lock_members: Vec<(ZnodePath, Refusal)>,
    pub(super) warnings: Vec<Warning>,
    pub(super) effects: Vec<Effect>,
}

impl TreeJob {
    pub(super) fn changes(&self) -> impl Iterator<Item = &Change> {
        self.parts.iter().flat_map(|part| &part.changes)
    }

    /// The znodes that the progress counts.
    pub(in crate::actions) fn item_paths(&self) -> impl Iterator<Item = &ZnodePath> {
        let items = self.changes().filter(|change| change.is_item());
        items.map(|change| &change.path)
    }

    /// Its memory, in changes without data. A kibibyte of data and paths counts as one more.
    pub(in crate::actions) fn size(&self) -> usize {
        let size = |change: &Change| {
            let data = change
                .new_data()
                .filter(|data| matches!(data, Data::Known(_)));
            1 + (change.path.as_str().len() + data.map_or(0, Data::len)) / 1024
        };
        self.changes().map(size).sum()
    }

    pub(super) fn batch_count(&self) -> usize {
        let count = |part: &Part| batches(&part.changes, part.limit).count();
        self.parts.iter().map(count).sum()
    }

    pub(super) fn digest(&self, salt: &str) -> String {
        let mut hash = Sha256::new();
        hash_part(&mut hash, salt.as_bytes());

        for part in &self.parts {
            // An action can always be serialised.
            let action = serde_json::to_vec(&part.action).unwrap_or_default();
            hash_part(&mut hash, &action);
            hash_part(&mut hash, part.cluster.as_bytes());

            hash.update((part.changes.len() as u64).to_be_bytes());
            for change in &part.changes {
                change.add_to_digest(&mut hash);
            }
        }

        hex::encode(hash.finalize())
    }

    /// An undo needs one permission for all of its changes.
    fn needs(&self) -> Vec<Need> {
        let mut paths = BTreeMap::<(&str, Permission), Vec<ZnodePath>>::new();
        for part in &self.parts {
            let is_undo = matches!(part.action, Action::Restore(_));
            let mut last_parent = None;

            for change in &part.changes {
                let needed = |permission| match is_undo {
                    true => Permission::Restore,
                    false => permission,
                };

                // The transaction checks the copy, even if the job does not write it.
                if let Some(copy) = change.moved_to().filter(|_| part.is_within_cluster()) {
                    let paths = paths.entry((&part.cluster, needed(Permission::Create)));
                    paths
                        .or_default()
                        .extend(copy.path.parent().into_iter().chain([copy.path.clone()]));
                }

                let permission = needed(change.permission());
                let paths = paths.entry((&part.cluster, permission)).or_default();
                paths.push(change.path.clone());

                if let Some(claim) = change.claim() {
                    paths.push(claim.clone());
                    paths.extend(claim.parent());
                }

                let parent = Some((permission, change.path.parent()));
                if parent != last_parent {
                    paths.extend(change.path.parent());
                    paths.push(part.scope.clone());
                    last_parent = parent;
                }
            }
        }

        let need = |((cluster, permission), paths): ((&str, _), Vec<_>)| Need {
            cluster: cluster.to_owned(),
            permissions: BTreeSet::from([permission]),
            paths: paths.into_iter().collect(),
        };
        paths.into_iter().map(need).collect()
    }
}

impl Part {
    /// Without changes.
    pub(super) fn new(
        cluster: &str,
        action: Action,
        scope: &ZnodePath,
        limit: RequestLimit,
    ) -> Self {
        Self {
            cluster: cluster.to_owned(),
            action,
            scope: scope.clone(),
            limit,
            changes: Vec::new(),
            other_cluster: None,
            completes_move: false,
        }
    }

    /// Another part of the same kind.
    pub(super) fn with_changes(&self, changes: Vec<Change>) -> Self {
        Self {
            changes,
            other_cluster: self.other_cluster.clone(),
            ..Self::new(&self.cluster, self.action.clone(), &self.scope, self.limit)
        }
    }

    pub(super) fn is_within_cluster(&self) -> bool {
        self.other_cluster.as_ref() == Some(&self.cluster)
    }

    /// The plan of one batch. Only the audit log gets it, so it has no sentences.
    pub(super) fn plan(&self, digest: String, steps: &mut Steps) -> Plan {
        let work = Transaction::new(
            self.action.clone(),
            std::mem::take(&mut steps.steps),
            std::mem::take(&mut steps.identities),
        );
        Plan::unreviewed(digest, self.scope.clone(), work)
    }
}

impl TreeDraft {
    pub(super) fn new(action: BulkAction, scope: ZnodePath) -> Self {
        Self {
            action,
            scope,
            job: TreeJob::default(),
            needs: Vec::new(),
            regions: Vec::new(),
            excluded: Vec::new(),
            lock_members: Vec::new(),
            warnings: Vec::new(),
            effects: Vec::new(),
        }
    }

    pub(super) fn refuse(&mut self, path: &ZnodePath, refusal: Refusal) {
        let path = path.clone();
        self.excluded.push(ExcludedZnode { path, refusal });
    }

    /// The reason for the first znode that is left out.
    pub(super) fn into_first_refusal(self) -> Option<Refusal> {
        let excluded = self.excluded.into_iter().map(|znode| znode.refusal);
        let members = self.lock_members.into_iter().map(|(_, refusal)| refusal);
        excluded.chain(members).next()
    }

    /// Adds the statements about znodes that are left out, and about large ones. Call it after all parts are planned.
    pub(super) fn describe_exceptions(&mut self) {
        let count = to_u32(self.excluded.len());
        self.warn((count > 0).then_some(Warning::LeftOut { count }));

        if let Some((lock, _)) = self.lock_members.first() {
            self.effects.push(Effect::LockMembersStay {
                count: to_u32(self.lock_members.len()),
                lock: lock.into(),
            });
        }

        let too_large = |change: &Change| size_warning(&change.path, change.new_data()?.len());
        let warning = self.job.changes().find_map(too_large);
        self.warn(warning);
    }

    /// Adds the warnings whose code is new.
    pub(super) fn warn(&mut self, warnings: impl IntoIterator<Item = Warning>) {
        for warning in warnings {
            let is_known = |known: &Warning| known.code() == warning.code();
            if !self.warnings.iter().any(is_known) {
                self.warnings.push(warning);
            }
        }
    }

    pub(super) fn add_counters(&mut self, counters: &Counters, state: &ClusterState) {
        let count = to_u32(counters.raised.len());
        self.effects
            .extend((count > 0).then_some(Effect::CountersRaised { count }));
        self.warn(counters.warning(state));
    }

    /// "Cannot be undone" comes before all other warnings.
    pub(super) fn add_promise(&mut self, (warnings, effects): (Vec<Warning>, Vec<Effect>)) {
        self.warnings.splice(0..0, warnings);

        for effect in effects {
            if !self.effects.contains(&effect) {
                self.effects.push(effect);
            }
        }
    }
}

impl ActionContext {
    /// Fails if the policy forbids one of the changes.
    pub(super) fn finish_tree_job(&self, mut draft: TreeDraft) -> Result<BulkJob, Refusal> {
        let mut needs = draft.job.needs();
        needs.append(&mut draft.needs);
        let requirements = self.app.authorizer.check_all(&self.principal, &needs)?;

        for part in &draft.job.parts {
            let visibility = self
                .app
                .authorizer
                .visibility(&self.principal, &part.cluster);
            let acls = part.changes.iter();
            acls.filter(|change| change.permission() == Permission::SetAcl)
                .try_for_each(|change| visibility.check_acl_change(&change.path))?;
        }

        let count = draft.job.item_paths().count();
        let confirm = match draft.scope.is_root() {
            true => Confirmation::by_count(Prompt::ZnodeCount, count),
            false => Confirmation::by_name(Prompt::ZnodeName, draft.scope.name()),
        };

        let transactions = to_u32(draft.job.batch_count());
        draft.effects.push(match draft.action {
            BulkAction::SetAcl { .. } => Effect::OneByOne,
            _ => Effect::InBatches {
                transactions,
                unit: JobUnit::Znodes,
            },
        });

        if !matches!(draft.action, BulkAction::SetAcl { .. }) {
            let markers = parent_effect(&self.mirror.current());
            draft.effects.extend(markers);
        }

        // A review or an approval with the promise does not cover a job without it.
        let is_irreversible = |warning: &Warning| matches!(warning, Warning::NoUndo { .. });
        let has_undo = !draft.warnings.iter().any(is_irreversible);
        let salt = format!(
            "{}/{}/{has_undo}",
            self.digest_salt(),
            self.principal.subject
        );

        let notes = self
            .app
            .recipes
            .declarations()
            .notes(draft.job.item_paths());
        let selected = draft.job.item_paths().take(MAX_SELECTED_LISTED);
        draft.action.remove_password_hashes();

        let plan = BulkPlan {
            digest: draft.job.digest(&salt),
            scope: draft.scope,
            warnings: Statement::all(draft.warnings),
            notes,
            effects: Statement::all(draft.effects),
            confirm,
            work: Batches {
                action: draft.action,
                count: to_u32(count),
                batches: transactions,
                selected: selected.cloned().collect(),
                excluded_count: to_u32(draft.excluded.len()),
                transfer: None,
            },
            excluded: draft.excluded,
        };

        let work = JobWork::Tree(draft.job);
        Ok(BulkJob::new(plan, work, needs, requirements, draft.regions))
    }

    /// Refuses to change protected znodes in this cluster, unless a rule allows it by name.
    pub(super) fn check_protected<'a>(
        &self,
        permission: Permission,
        paths: impl Iterator<Item = &'a ZnodePath>,
        warnings: &[Warning],
    ) -> Result<(), Refusal> {
        self.app.authorizer.check_protection(
            &self.principal,
            &BTreeSet::from([permission]),
            paths,
            self.name(),
            &Statement::all(warnings.to_vec()),
        )
    }

    /// The same caller in another cluster.
    pub(in crate::actions) fn in_cluster(&self, cluster: &str) -> Result<Self, Refusal> {
        let context = self.actions.context(cluster, self.principal.clone());
        context.ok_or_else(|| {
            let cluster = Verbatim::new(cluster);
            ReadRefusal::NoSuchCluster { cluster }.into()
        })
    }
}
