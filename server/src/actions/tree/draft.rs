//! Turns planned changes into a job, or into the plan of one transaction.

use std::collections::BTreeSet;

use zooscope_model::{ClusterState, Revision, size_warning};
use zooscope_protocol::action::refusal::{AccessRefusal, ReadRefusal};
use zooscope_protocol::action::{Confirmation, Effect, ExcludedZnode, JobUnit, Prompt, Warning};
use zooscope_protocol::fact::{Fact as _, Statement, Verbatim};
use zooscope_protocol::job::{Job, JobAction, JobPlan};
use zooscope_protocol::{Permission, Refusal, ZnodePath};

use super::counters::Counters;
use crate::access::Need;
use crate::actions::ActionContext;
use crate::actions::change::Change;
use crate::actions::commit_marker::parent_effect;
use crate::actions::job::{JobWork, MAX_SELECTED_LISTED, PlannedJob, Region, TreeJob, to_u32};

/// A job before its permissions are checked.
#[derive(Debug)]
pub(super) struct TreeDraft {
    pub(super) action: JobAction,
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

impl TreeDraft {
    pub(super) fn new(action: JobAction, scope: ZnodePath) -> Self {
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
        self.warn((count > 0).then_some(Warning::ZnodesLeftOut { count }));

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
    pub(super) fn finish_tree_job(&self, mut draft: TreeDraft) -> Result<PlannedJob, Refusal> {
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
        // The scope of a selection is not deleted, so its name would mislead.
        let is_selection = draft.action == (JobAction::Delete {})
            && draft.job.item_paths().last() != Some(&draft.scope);
        let confirm = match draft.scope.is_root() || is_selection {
            true => Confirmation::by_count(Prompt::ZnodeCount, count),
            false => Confirmation::by_name(Prompt::ZnodeName, draft.scope.name()),
        };

        let transactions = to_u32(draft.job.batch_count());
        draft.effects.push(match draft.action {
            JobAction::SetAcl { .. } => Effect::AclsReplacedOneByOne,
            _ => Effect::InBatches {
                transactions,
                unit: JobUnit::Znodes,
            },
        });

        if !matches!(draft.action, JobAction::SetAcl { .. }) {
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

        let plan = JobPlan {
            digest: draft.job.digest(&salt),
            scope: draft.scope,
            warnings: Statement::all(draft.warnings),
            notes,
            effects: Statement::all(draft.effects),
            confirm,
            work: Job {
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
        Ok(PlannedJob::new(
            plan,
            work,
            needs,
            requirements,
            draft.regions,
        ))
    }

    /// Refuses a subtree with hidden znodes. The caller must be allowed to change its top.
    pub(super) fn check_all_visible(
        &self,
        revision: &Revision,
        top: &ZnodePath,
    ) -> Result<(), Refusal> {
        let visibility = self.visibility();
        let mut znodes = revision.tree.subtree(top);
        if !visibility.hides_znodes() || znodes.all(|(path, _)| visibility.can_see(&path)) {
            return Ok(());
        }

        let role = self.principal.role;
        Err(AccessRefusal::PathsHidden { role }.into())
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
