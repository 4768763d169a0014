//! Operations as a user may see them, for HTTP and for the stream.

use zooscope_changes::TreeJob;
use zooscope_protocol::access::redact::Redact as _;
use zooscope_protocol::action::job::JobProgress;
use zooscope_protocol::action::operation::{
    self as api, ExecutionBody, OperationBody, OperationPlanBody, OperationState,
};
use zooscope_protocol::action::refusal::OperationRefusal;
use zooscope_protocol::action::{
    Effect, ExecutionResult, IrreversibleChange, OperationPlan, SavedContent, Warning,
};
use zooscope_protocol::{Plan, Refusal, Role};

use super::confirmation::requirements;
use super::operation::Operation;
use super::results::ResultSelection;
use super::state::State;
use super::store::Store;
use crate::access::permission::affected_paths;
use crate::access::{Principal, Visibility};
use crate::actions::caller::Caller;
use crate::actions::plan::ReviewedPlan;
use crate::actions::plan::job::PlannedJob;
use crate::app::App;

/// How much of an operation a user may see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Access {
    /// The user sees only the state and the progress of a job.
    Progress,
    /// The user also sees the plan and the request for approval.
    Full,
}

/// Returns how much of an operation the reader may see, or `None` if it is hidden.
///
/// Everyone who can see the scope of a started job sees its progress. The plan is visible to its
/// owner and, if approval was requested, to the approvers who can see all of its paths.
fn access(operation: &Operation, reader: &Principal, visibility: &Visibility) -> Option<Access> {
    if operation.is_started_job() && !visibility.can_see(&operation.scope) {
        return None;
    }

    let sees_all_paths = || match &operation.plan {
        Some(ReviewedPlan::Job(job)) => operation.results.shows_all_paths(job, visibility),
        Some(ReviewedPlan::Action(plan, _)) => {
            let paths = || affected_paths(plan);
            visibility.is_unrestricted() || paths().iter().all(|path| visibility.can_see(path))
        }
        None => false,
    };
    let is_for_approvers = operation.is_listed() && operation.state.request().is_some();

    if operation.owner == reader.subject
        || (is_for_approvers && reader.can_approve() && sees_all_paths())
    {
        Some(Access::Full)
    } else {
        operation.is_started_job().then_some(Access::Progress)
    }
}

pub(super) fn tree_job(operation: &Operation) -> Result<&TreeJob, OperationRefusal> {
    let job = operation.job().and_then(PlannedJob::tree);
    job.ok_or(OperationRefusal::NoSuchChange)
}

pub(super) fn visibility_of(operation: &Operation, app: &App, reader: &Principal) -> Visibility {
    match operation.job() {
        Some(job) => job.visibility(app, reader),
        None => app.authorizer.visibility(reader, &operation.cluster),
    }
}

/// Returns the summary of an operation, or `None` if the operation is hidden from the reader.
fn visible_summary(
    operation: &Operation,
    reader: &Principal,
    visibility: &Visibility,
    results: ResultSelection,
) -> Option<api::Operation> {
    let state = &operation.state;
    let (request, decided) = match access(operation, reader, visibility)? {
        Access::Full => (state.request(), state.decided_request()),
        Access::Progress => (None, None),
    };

    Some(api::Operation {
        id: operation.id.clone(),
        cluster: operation.cluster.clone(),
        digest: operation.digest.clone(),
        kind: operation.kind,
        scope: operation.scope.clone(),
        state: public_state(state)?,
        requested_by: operation.owner_name.clone(),
        requested_by_subject: operation.owner.clone(),
        reason: request.map(|request| request.reason.clone()),
        ticket: request.and_then(|request| request.ticket.clone()),
        requested_at: operation.lifetime.since,
        expires: operation.lifetime.until,
        decided_by: decided.map(|decided| decided.decision.by.clone()),
        decided_why: decided.and_then(|decided| decided.decision.reason.clone()),
        progress: progress(operation, visibility, results),
    })
}

pub(super) fn progress(
    operation: &Operation,
    visibility: &Visibility,
    results: ResultSelection,
) -> Option<JobProgress> {
    let job = operation.job()?;
    operation
        .results
        .progress(job, &operation.state, visibility, results)
}

fn public_state(state: &State) -> Option<OperationState> {
    Some(match state {
        State::Planned | State::Checking { approval: None, .. } => OperationState::Planned,
        State::AwaitingApproval(_) => OperationState::Waiting,
        State::Approved(_) | State::Checking { .. } => OperationState::Approved,
        State::Rejected(_) => OperationState::Rejected,
        State::Running(_) | State::Stopping(_) => OperationState::Running,
        State::Finished(..) => OperationState::Finished,
        State::Discarded => return None,
    })
}

/// Returns the requests for approval and the started jobs of all clusters, ordered by ID. If `id`
/// is given, returns only that operation, together with its first results.
pub(in crate::actions) fn visible_operations(
    store: &Store,
    app: &App,
    reader: &Principal,
    id: Option<&str>,
) -> Vec<api::Operation> {
    let listed = store.matching(|known| known.is_listed() && id.is_none_or(|id| known.id == id));

    let results = match id {
        Some(_) => ResultSelection::ProblemsFirst,
        None => ResultSelection::None,
    };

    let visible = listed.iter().filter_map(|operation| {
        let visibility = visibility_of(operation, app, reader);
        visible_summary(operation, reader, &visibility, results)
    });
    visible.collect()
}

pub(super) fn is_visible(caller: &Caller, operation: &Operation) -> bool {
    let visibility = visibility_of(operation, &caller.app, &caller.principal);
    access(operation, &caller.principal, &visibility).is_some()
}

/// Whether the caller may read the plan of an operation, with all of its paths.
pub(super) fn is_readable(caller: &Caller, operation: &Operation) -> bool {
    let visibility = visibility_of(operation, &caller.app, &caller.principal);
    let job = operation.job();

    access(operation, &caller.principal, &visibility) == Some(Access::Full)
        && job.is_none_or(|job| operation.results.shows_all_paths(job, &visibility))
}

pub(in crate::actions) fn operation_summary(
    caller: &Caller,
    operation: &Operation,
) -> Result<api::Operation, Refusal> {
    let visibility = visibility_of(operation, &caller.app, &caller.principal);
    let summary = visible_summary(
        operation,
        &caller.principal,
        &visibility,
        ResultSelection::None,
    );
    summary.ok_or_else(|| OperationRefusal::OperationMissing.into())
}

pub(super) fn operation_body(
    caller: &Caller,
    operation: &Operation,
) -> Result<OperationBody, Refusal> {
    let visibility = visibility_of(operation, &caller.app, &caller.principal);
    let access = access(operation, &caller.principal, &visibility);

    let body = match (&operation.plan, access) {
        (Some(plan), Some(Access::Full)) => Some(redacted_plan(caller, plan, &operation.owner)),
        _ => None,
    };
    let (plan, requirements) = body.map(|body| (body.plan, body.requirements)).unzip();

    Ok(OperationBody {
        operation: operation_summary(caller, operation)?,
        plan,
        requirements: requirements.unwrap_or_default(),
        changed: false,
    })
}

pub(in crate::actions) fn result_body(
    caller: &Caller,
    mut result: ExecutionResult,
) -> ExecutionBody {
    result.refusal.redact(&caller.visibility());
    ExecutionBody::Action(result)
}

pub(in crate::actions) fn redacted_refusal(caller: &Caller, mut refusal: Refusal) -> Refusal {
    refusal.redact(&caller.visibility());
    refusal
}

pub(in crate::actions) fn redacted_plan(
    caller: &Caller,
    plan: &ReviewedPlan,
    owner: &str,
) -> OperationPlanBody {
    let requirements = requirements(caller, plan);

    let mut plan: OperationPlan = match plan {
        ReviewedPlan::Action(plan, _) => {
            let mut plan = Plan::clone(plan);
            redact_plan(caller, &mut plan);
            plan.into()
        }
        ReviewedPlan::Job(job) => job
            .redacted_plan(&job.visibility(&caller.app, &caller.principal))
            .into(),
    };
    // `requirements.undo` depends on the caller's role, so it applies only if the caller is the
    // owner. An approver's role does not show whether the owner can undo the plan.
    if !requirements.undo && owner == caller.principal.subject {
        withdraw_promise(&mut plan);
    }

    OperationPlanBody { plan, requirements }
}

/// Removes the effect that promises an undo from the plan that is shown, and warns instead. The
/// stored plan keeps the effect, because another role may be allowed to undo it.
fn withdraw_promise(plan: &mut OperationPlan) {
    let mut needs_warning = false;
    plan.effects.retain(|effect| match effect.fact() {
        Some(Effect::CanBeRestored { saved }) => {
            // A creation destroys nothing, so it needs no warning.
            needs_warning = *saved != SavedContent::Creation;
            false
        }
        _ => true,
    });

    if needs_warning {
        let change = IrreversibleChange::ForbiddenByPolicy;
        plan.warnings.insert(0, Warning::NoUndo { change }.into());
    }
}

pub(in crate::actions) fn redact_plan(caller: &Caller, plan: &mut Plan) {
    plan.redact(&caller.visibility());

    // Only administrators may see password hashes, in a plan as well as in the ACL of a znode.
    if caller.principal.role < Role::Admin {
        plan.work.remove_password_hashes();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use zooscope_protocol::{Role, Timestamp};

    use super::*;
    use crate::access::tests::principal;
    use crate::actions::plan::job::tests::{hiding, job};
    use crate::actions::review::state::{DecidedRequest, Decision, Request, Run};

    #[test]
    fn access_depends_on_state_role_and_hidden_paths() {
        let request = Request {
            reason: "why".into(),
            ticket: None,
        };
        let approval = DecidedRequest {
            request: request.clone(),
            decision: Decision {
                by: "bob".into(),
                reason: None,
            },
        };
        let running = State::Running(Run {
            key: "k".into(),
            approval: Some(approval),
            began: Timestamp(1),
        });

        let owner = principal("ann", Role::Operator);
        let readers = [
            (owner.clone(), Visibility::default()),
            (principal("vic", Role::Viewer), Visibility::default()),
            (principal("bob", Role::Admin), Visibility::default()),
            (principal("bob", Role::Admin), hiding("/q/b")),
            (principal("bob", Role::Admin), hiding("/q/**")),
        ];

        let full = Some(Access::Full);
        let progress = Some(Access::Progress);

        // Each array has the expected access of the five `readers`, in their order.
        for (state, expected) in [
            (State::Planned, [full, None, None, None, None]),
            (
                State::AwaitingApproval(request),
                [full, None, full, None, None],
            ),
            (running, [full, progress, full, progress, None]),
        ] {
            let plan = ReviewedPlan::Job(Arc::new(job("1", &["/q/a", "/q/b"])));
            let operation = Operation {
                state,
                ..Operation::new(&owner, "c", plan)
            };

            for ((reader, visibility), expected) in readers.iter().zip(expected) {
                let what = format!("{} in {:?}, {visibility:?}", reader.name, operation.state);
                assert_eq!(access(&operation, reader, visibility), expected, "{what}");

                let shown = visible_summary(&operation, reader, visibility, ResultSelection::None);
                let has_reason = shown.is_some_and(|shown| shown.reason.is_some());
                assert_eq!(
                    has_reason,
                    expected == full && operation.is_listed(),
                    "{what}"
                );
            }
        }
    }
}
