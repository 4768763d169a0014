//! Decides how much a user must confirm, in proportion to the risk of a plan. The policy may demand
//! more.

use zooscope_protocol::action::operation::Requirements;
use zooscope_protocol::action::{Effect, EffectCode, Warning, WarningCode};
use zooscope_protocol::fact::Statement;
use zooscope_protocol::tree::compare::ComparisonCounts;
use zooscope_protocol::{Action, ActionKind, Permission, Step, ZnodePath};

use crate::access::Need;
use crate::access::policy::Policy;
use crate::actions::caller::Caller;
use crate::actions::plan::ReviewedPlan;

/// The parts that the plans of actions and jobs have in common.
struct Outline<'a> {
    /// The kind of the action. For a batch or a job, this is the action on each item.
    kind: ActionKind,
    warnings: &'a [Statement<Warning>],
    effects: &'a [Statement<Effect>],
    /// Whether the plan leaves out none of the selected znodes.
    is_complete: bool,
    /// Whether the plan is neither a batch nor a job.
    is_single: bool,
}

impl<'a> Outline<'a> {
    fn of(plan: &'a ReviewedPlan) -> Self {
        match plan {
            ReviewedPlan::Action(plan, _) => Self {
                kind: match &plan.work.action {
                    Action::Batch(batch) => batch
                        .actions
                        .first()
                        .map_or(ActionKind::Batch, Action::kind),
                    action => action.kind(),
                },
                warnings: &plan.warnings,
                effects: &plan.effects,
                is_complete: plan.excluded.is_empty(),
                is_single: plan.work.action.kind() != ActionKind::Batch,
            },
            ReviewedPlan::Job(job) => Self {
                kind: job.plan.work.action.kind(),
                warnings: &job.plan.warnings,
                effects: &job.plan.effects,
                is_complete: job.plan.excluded.is_empty(),
                is_single: false,
            },
        }
    }

    fn warns(&self, code: WarningCode) -> bool {
        self.warnings.iter().any(|warning| warning.code() == code)
    }

    fn has_effect(&self, code: EffectCode) -> bool {
        self.effects.iter().any(|effect| effect.code() == code)
    }
}

/// Returns what the user must provide to execute a plan.
///
/// This starts with the requirements of the policy, and adds those that follow from the risk. It
/// then decides whether one click is enough, which is only the case if nothing else is required,
/// and whether an undo is offered.
pub(super) fn requirements(caller: &Caller, plan: &ReviewedPlan) -> Requirements {
    let mut required: Requirements = match plan {
        ReviewedPlan::Action(_, requirements) => requirements.clone(),
        ReviewedPlan::Job(job) => job.requirements.clone().into(),
    };
    required.typed |= is_final(caller, plan);
    required.reason |= required.approvals > 0;

    let outline = Outline::of(plan);
    // The first write to a cluster is always reviewed, so that the user learns that the console
    // creates marker znodes.
    let is_first_write = outline.has_effect(EffectCode::CreatesMarkerDirectory);
    let is_harmless =
        outline.kind == ActionKind::Restore || copies_to_empty_path(plan) && !is_first_write;
    let is_plain = outline.warnings.is_empty() && outline.is_complete;
    required.one_click = is_harmless && is_plain && required == Requirements::default();

    // Moving one item to the dead letters can be undone too, by a replay.
    let is_dead_letter = matches!(plan, ReviewedPlan::Action(plan, _) if plan.work.action.kind() == ActionKind::DeadLetter);
    required.undo = can_undo(caller, plan) || is_dead_letter && !is_final(caller, plan);
    required
}

/// Whether the user could not reverse the plan after its execution, and so must type its
/// confirmation.
pub(super) fn is_final(caller: &Caller, plan: &ReviewedPlan) -> bool {
    let outline = Outline::of(plan);
    // `ObservedQueue` marks a queue that follows no known library. The console does not know how
    // its consumers react, so moving an item back may not undo the effects of moving it.
    if outline.warns(WarningCode::NoUndo) || outline.warns(WarningCode::ObservedQueue) {
        return true;
    }

    match outline.kind {
        // Creating a znode destroys nothing.
        ActionKind::Create => false,
        // A single item can be moved again by hand, but the order of many items cannot be restored.
        ActionKind::Requeue | ActionKind::Replay => !outline.is_single,
        ActionKind::DeadLetter => !is_allowed_instead(caller, plan, Permission::Replay),
        ActionKind::Restore => {
            outline.warns(WarningCode::OriginalsGone)
                || outline.warns(WarningCode::OriginalsLeftOut)
        }
        // An undo does not bring ephemeral znodes back.
        _ => outline.warns(WarningCode::ContainsEphemerals) || !can_undo(caller, plan),
    }
}

fn can_undo(caller: &Caller, plan: &ReviewedPlan) -> bool {
    let outline = Outline::of(plan);

    outline.has_effect(EffectCode::CanBeRestored)
        && !outline.warns(WarningCode::NoUndo)
        && is_allowed_instead(caller, plan, Permission::Restore)
}

/// Whether the policy grants the user `permission` wherever the plan writes. Callers pass the
/// permission that is needed to reverse the plan.
fn is_allowed_instead(caller: &Caller, plan: &ReviewedPlan, permission: Permission) -> bool {
    let policy = caller.app.authorizer.configured_policy();
    let decide = || {
        allows_at_writes(caller, &policy, plan, permission)
            && (permission != Permission::Restore || may_delete_created(caller, &policy, plan))
    };

    match plan {
        ReviewedPlan::Action(..) => decide(),
        ReviewedPlan::Job(job) => {
            job.cached_decision(&policy, caller.principal.role, permission, decide)
        }
    }
}

fn allows_at_writes(
    caller: &Caller,
    policy: &Policy,
    plan: &ReviewedPlan,
    permission: Permission,
) -> bool {
    let authorizer = &caller.app.authorizer;
    let role = caller.principal.role;
    // Protected znodes need a rule that names the permission.
    let is_protected = Outline::of(plan).warns(WarningCode::Protection);

    // The undo of a job treats all of its subtrees as protected if one of them is, so each of them
    // needs such a rule.
    if is_protected && let ReviewedPlan::Job(job) = plan {
        let mut paths = job.item_paths();
        if !paths
            .all(|path| authorizer.allows_by_name(policy, role, permission, caller.name(), path))
        {
            return false;
        }
    }

    let needs = plan.needs(caller.name());
    let writes = needs
        .iter()
        .filter(|need| need.permissions.iter().any(|needed| needed.writes()));

    for need in writes {
        let cluster = &need.cluster;
        let mut paths = need.paths.iter();
        if !paths.all(|path| policy.check(role, permission, cluster, path).is_ok()) {
            return false;
        }

        let mut paths = need.paths.iter();
        if is_protected
            && !paths.any(|path| authorizer.allows_by_name(policy, role, permission, cluster, path))
        {
            return false;
        }
    }

    true
}

/// Whether the user may delete the znodes that the plan creates, as an undo would have to.
fn may_delete_created(caller: &Caller, policy: &Policy, plan: &ReviewedPlan) -> bool {
    let authorizer = &caller.app.authorizer;
    let role = caller.principal.role;
    let is_protected = Outline::of(plan).warns(WarningCode::Protection);

    let may_delete = |cluster: &str, path: &ZnodePath| {
        let mut paths = Need::to_delete(cluster, [path])
            .into_iter()
            .flat_map(|need| need.paths);

        paths.all(|path| {
            policy
                .check(role, Permission::Delete, cluster, &path)
                .is_ok()
        }) && (!is_protected
            || authorizer.allows_by_name(policy, role, Permission::Delete, cluster, path))
    };

    match plan {
        ReviewedPlan::Action(plan, _) => plan.work.steps.iter().all(|step| match step {
            Step::Create { prefix: path, .. } | Step::CreateDirectory { path, .. } => {
                may_delete(caller.name(), path)
            }
            _ => true,
        }),
        ReviewedPlan::Job(job) => job.tree().iter().flat_map(|tree| &tree.parts).all(|part| {
            let mut created = part.item_paths_with(Permission::Create);
            created.all(|path| may_delete(&part.cluster, path))
        }),
    }
}

fn copies_to_empty_path(plan: &ReviewedPlan) -> bool {
    let ReviewedPlan::Job(job) = plan else {
        return false;
    };

    let work = &job.plan.work;
    let comparison = work
        .transfer
        .as_ref()
        .and_then(|transfer| transfer.comparison.as_ref());

    work.action.kind() == ActionKind::Copy
        && comparison.is_some_and(|comparison| {
            let only_new = ComparisonCounts {
                only_in_source: comparison.counts.only_in_source,
                ..ComparisonCounts::default()
            };
            comparison.counts == only_new
        })
}
