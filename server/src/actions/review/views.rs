//! Operations as a user may see them, for HTTP and for the stream.

use std::cmp::Reverse;
use std::sync::Arc;

use tokio::sync::watch;
use zooscope_changes::TreeJob;
use zooscope_protocol::Refusal;
use zooscope_protocol::action::refusal::OperationRefusal;
use zooscope_protocol::job::{ChangeContent, JobProgress, PlannedChanges};
use zooscope_protocol::operation::{self as api, OperationBody, OperationState};

use super::operation::{Operation, ReviewedPlan};
use super::results::ResultSelection;
use super::state::State;
use crate::access::permission::affected_paths;
use crate::access::{Principal, Visibility};
use crate::actions::plan::job::PlannedJob;
use crate::actions::{ActionContext, Actions};
use crate::app::App;

/// How much of an operation a user may see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Access {
    /// The state and the progress of a job.
    Progress,
    /// Also the plan, and the request for approval.
    Full,
}

/// `None` if the operation is hidden.
///
/// A started job is visible wherever its scope is. A request is visible to the approvers who see all of its paths.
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

fn tree_job(operation: &Operation) -> Result<&TreeJob, OperationRefusal> {
    let job = operation.job().and_then(PlannedJob::tree);
    job.ok_or(OperationRefusal::NoSuchChange)
}

fn visibility_of(operation: &Operation, app: &App, reader: &Principal) -> Visibility {
    match operation.job() {
        Some(job) => job.visibility(app, reader),
        None => app.authorizer.visibility(reader, &operation.cluster),
    }
}

/// `None` if the operation is hidden.
fn summary(
    operation: &Operation,
    reader: &Principal,
    visibility: &Visibility,
    results: ResultSelection,
) -> Option<api::Operation> {
    let state = &operation.state;
    let has_full_access = access(operation, reader, visibility)? == Access::Full;
    let request = state.request().filter(|_| has_full_access);
    let decided = state.decided_request().filter(|_| has_full_access);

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

fn progress(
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

impl Actions {
    /// The requests for approval and the started jobs of all clusters, ordered by ID. With `id` only that one, with the first results.
    pub fn visible_operations(&self, reader: &Principal, id: Option<&str>) -> Vec<api::Operation> {
        let listed = self
            .store
            .matching(|known| known.is_listed() && id.is_none_or(|id| known.id == id));

        let results = match id {
            Some(_) => ResultSelection::ProblemsFirst,
            None => ResultSelection::None,
        };

        let visible = listed.iter().filter_map(|operation| {
            let visibility = visibility_of(operation, &self.app, reader);
            summary(operation, reader, &visibility, results)
        });
        visible.collect()
    }

    /// Increases whenever [`Self::visible_operations`] may have changed.
    pub fn change_count(&self) -> u64 {
        self.store.change_count()
    }

    /// Receives [`Self::change_count`].
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.store.changes()
    }
}

impl ActionContext {
    /// The requests for approval and the started jobs, the newest first.
    pub fn list(&self) -> Vec<api::Operation> {
        let mut visible = self.actions.visible_operations(&self.principal, None);
        visible.retain(|operation| operation.cluster == self.name());
        visible.sort_by_key(|operation| Reverse(operation.requested_at));
        visible
    }

    /// An operation with its plan, and up to `limit` results of a job from number `after`. Fails if it is unknown or hidden.
    pub async fn get(
        &self,
        id: &str,
        after: usize,
        limit: usize,
    ) -> Result<OperationBody, Refusal> {
        let operation = self.find(id).ok_or(OperationRefusal::OperationMissing)?;
        let mut body = self.body(&operation)?;

        let page = ResultSelection::Page { after, limit };
        body.operation.progress = progress(&operation, &self.visibility_of(&operation), page);
        body.changed = self.has_changed(&operation).await;

        Ok(body)
    }

    /// Up to `limit` changes of a job on trees, from number `after`. Fails unless the caller may read its plan.
    pub fn changes(&self, id: &str, after: usize, limit: usize) -> Result<PlannedChanges, Refusal> {
        let operation = self.readable(id)?;
        Ok(tree_job(&operation)?.page(after, limit))
    }

    /// The data and the ACL that the change with this number will write. Fails like [`Self::changes`].
    pub async fn change_content(&self, id: &str, index: usize) -> Result<ChangeContent, Refusal> {
        let operation = self.readable(id)?;
        let visibility = self.visibility_of(&operation);
        self.change_content_of(tree_job(&operation)?, index, &visibility)
            .await
    }

    /// An operation whose plan the caller may read, with all of its paths.
    fn readable(&self, id: &str) -> Result<Arc<Operation>, Refusal> {
        let is_readable = |operation: &Arc<Operation>| {
            let visibility = self.visibility_of(operation);
            let job = operation.job();

            access(operation, &self.principal, &visibility) == Some(Access::Full)
                && job.is_none_or(|job| operation.results.shows_all_paths(job, &visibility))
        };

        let operation = self.find(id).filter(is_readable);
        Ok(operation.ok_or(OperationRefusal::OperationMissing)?)
    }

    /// The visible operation with this ID. A digest stands for the last job that was started with it, or else for an own plan.
    pub(in crate::actions) fn find(&self, id: &str) -> Option<Arc<Operation>> {
        let mut candidates = self.actions.store.matching(|known| {
            let may_use_digest = known.is_started_job() || known.owner == self.principal.subject;
            known.cluster == self.name()
                && (known.id == id || (known.digest == id && may_use_digest))
        });

        candidates
            .retain(|known| access(known, &self.principal, &self.visibility_of(known)).is_some());

        candidates.into_iter().max_by_key(|known| {
            let began = known.state.run().map(|run| run.began);
            (began, known.state.is_request(), known.lifetime.since)
        })
    }

    fn visibility_of(&self, operation: &Operation) -> Visibility {
        visibility_of(operation, &self.app, &self.principal)
    }

    pub(in crate::actions) fn summary(
        &self,
        operation: &Operation,
    ) -> Result<api::Operation, Refusal> {
        summary(
            operation,
            &self.principal,
            &self.visibility_of(operation),
            ResultSelection::None,
        )
        .ok_or_else(|| OperationRefusal::OperationMissing.into())
    }

    pub(super) fn body(&self, operation: &Operation) -> Result<OperationBody, Refusal> {
        let access = access(operation, &self.principal, &self.visibility_of(operation));
        let plan = operation
            .plan
            .as_ref()
            .filter(|_| access == Some(Access::Full));
        let plan = plan.map(|plan| self.redacted_plan(plan));
        let (plan, requirements) = plan.map(|body| (body.plan, body.requirements)).unzip();

        Ok(OperationBody {
            operation: self.summary(operation)?,
            plan,
            requirements: requirements.unwrap_or_default(),
            changed: false,
        })
    }

    /// Whether a requested action has another plan by now. A job skips changed items instead.
    pub(super) async fn has_changed(&self, operation: &Operation) -> bool {
        let Some(ReviewedPlan::Action(plan, _)) = &operation.plan else {
            return false;
        };
        if !operation.state.is_request() {
            return false;
        }

        let revision = self.fresh_revision(&plan.work.action).await;
        let now = self.make_plan(&revision, &plan.work.action).await;
        !now.is_ok_and(|(now, _)| now.digest == plan.digest)
    }
}

#[cfg(test)]
mod tests {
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

                let shown = summary(&operation, reader, visibility, ResultSelection::None);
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
