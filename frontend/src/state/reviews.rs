//! Actions from their first plan to their result.

use std::collections::HashMap;

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::action::{ExecutionResult, ExpectedZnode};
use zooscope_protocol::api::{ApprovalBody, ExecuteRequest, PlanBody, Problem};
use zooscope_protocol::{
    Action, Item, Member, Node, Outcome, Plan, RefusalCode, RevisionId, ZnodePath,
};

use crate::api::{ApiError, ExecuteResponse};
use crate::browser::after_dialog_closes;
use crate::format::Level;
use crate::router::Router;
use crate::state::{CurrentUser, Stream, Toasts};
use crate::{api, text};

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Review {
    pub(crate) cluster: String,
    pub(crate) action: Action,
    /// The lock or queue.
    pub(crate) scope: ZnodePath,
    /// The target when the dialog was opened; `None` if the action has no existing target.
    pub(crate) seen: Option<ExpectedZnode>,
}

impl Review {
    /// The state of the target when the plan was made.
    pub(crate) fn current_identity<'a>(&self, plan: &'a Plan) -> Option<&'a ExpectedZnode> {
        let seen = self.seen.as_ref()?;
        let same = plan
            .identities
            .iter()
            .find(|identity| identity.path == seen.path);
        same.or_else(|| plan.identities.first().filter(|_| plan.follows_item_data()))
    }

    pub(crate) fn target_path(&self) -> &ZnodePath {
        self.seen
            .as_ref()
            .map(|seen| &seen.path)
            .or_else(|| self.action.path())
            .unwrap_or(&self.scope)
    }

    pub(crate) fn title(&self) -> String {
        match &self.action {
            Action::Evict(owner) => owner.session.to_string(),
            Action::Delete(target) => target.path.to_string(),
            _ => self.scope.to_string(),
        }
    }

    pub(crate) fn target_name(&self) -> String {
        match &self.action {
            Action::Evict(_) => self.title(),
            _ => self.target_path().to_string(),
        }
    }

    pub(crate) fn other_identities(&self, plan: &Plan) -> Vec<ExpectedZnode> {
        let seen = self
            .current_identity(plan)
            .or(self.seen.as_ref())
            .map(|seen| &seen.path);

        plan.identities
            .iter()
            .filter(|identity| Some(&identity.path) != seen)
            .cloned()
            .collect()
    }
}

#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "only the open dialog has one")]
pub(crate) enum Stage {
    Planning,
    Ready(PlanBody),
    /// The current plan differs from the one the user has read.
    Changed(PlanBody, Result<PlanBody, ApiError>),
    /// The target was deleted.
    Gone(PlanBody),
    Refused(ApiError),
    Working(PlanBody),
    Finished(ExecutionResult),
    /// The response was lost.
    ResultUnknown(PlanBody, ApiError),
    /// Refused because of the input or the user, not because of the plan.
    NotExecuted(PlanBody, ApiError),
    /// Executed after a successful step-up.
    StepUpRequired(PlanBody),
}

impl Stage {
    pub(crate) fn plan(&self) -> Option<&PlanBody> {
        match self {
            Self::Ready(plan)
            | Self::Working(plan)
            | Self::Changed(plan, _)
            | Self::Gone(plan)
            | Self::ResultUnknown(plan, _)
            | Self::NotExecuted(plan, _)
            | Self::StepUpRequired(plan) => Some(plan),
            Self::Planning | Self::Refused(_) | Self::Finished(_) => None,
        }
    }
}

pub(crate) async fn request_plan(stage: RwSignal<Stage>, review: StoredValue<Review>) {
    let Some(Review {
        cluster, action, ..
    }) = review.try_get_value()
    else {
        return;
    };

    let response = api::plan(&cluster, &action).await;
    // The dialog may be closed or in another state now.
    let _ = stage.try_update(|stage| {
        let next = match (&*stage, response) {
            (Stage::Planning, Ok(plan)) => Stage::Ready(plan),
            (Stage::Planning, Err(error)) => Stage::Refused(error),
            (Stage::Ready(shown) | Stage::Changed(shown, _), Ok(plan))
                if shown.plan.digest == plan.plan.digest =>
            {
                Stage::Ready(plan)
            }
            // Connection problems say nothing about the plan.
            (Stage::Ready(_) | Stage::Changed(..), Err(error)) if error.is_connection_problem() => {
                return;
            }
            (Stage::Ready(shown) | Stage::Changed(shown, _), response) => {
                Stage::Changed(shown.clone(), response)
            }
            _ => return,
        };
        if *stage != next {
            *stage = next;
        }
    });
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    Sent,
    /// Done. The mirror shows the change from this revision on.
    WaitingForMirror(RevisionId),
}

#[derive(Clone, Copy)]
pub(crate) struct Reviews {
    pub(crate) open: RwSignal<Option<Review>>,
    /// By cluster and target.
    progress: RwSignal<HashMap<(String, ZnodePath), Progress>>,
    router: Router,
    toasts: Toasts,
    user: CurrentUser,
}

impl Reviews {
    pub(crate) fn new(stream: Stream, router: Router, toasts: Toasts, user: CurrentUser) -> Self {
        let reviews = Self {
            open: RwSignal::new(None),
            progress: RwSignal::default(),
            router,
            toasts,
            user,
        };

        // Clear the progress when the mirror shows the change.
        Effect::new(move || {
            let is_visible = |cluster: &str, progress: &Progress| match progress {
                Progress::WaitingForMirror(revision) => stream.revision(cluster) >= *revision,
                Progress::Sent => false,
            };

            let all = reviews.progress;
            if all
                .read()
                .iter()
                .any(|((cluster, _), progress)| is_visible(cluster, progress))
            {
                all.write()
                    .retain(|(cluster, _), progress| !is_visible(cluster, progress));
            }
        });

        reviews
    }

    /// Opens the review dialog for an action on the current cluster.
    pub(crate) fn start(self, scope: ZnodePath, action: Action, seen: Option<ExpectedZnode>) {
        let Some(route) = self.router.route_untracked() else {
            return;
        };

        self.open.set(Some(Review {
            cluster: route.cluster,
            action,
            scope,
            seen,
        }));
    }

    /// Like [`Self::start`], but waits until the current dialog has closed.
    pub(crate) fn start_next(self, scope: ZnodePath, action: Action, seen: Option<ExpectedZnode>) {
        let Some(route) = self.router.route_untracked() else {
            return;
        };

        let review = Review {
            cluster: route.cluster,
            action,
            scope,
            seen,
        };
        after_dialog_closes(move || self.open.set(Some(review)));
    }

    /// Reopens the review of an approval request.
    pub(crate) fn resume(self, request: &ApprovalBody) {
        let plan = &request.plan;
        let target = plan.action.path();
        let seen = plan
            .identities
            .iter()
            .find(|identity| Some(&identity.path) == target);
        let seen = plan
            .action
            .target()
            .and(seen.or(plan.identities.first()))
            .cloned();

        let cluster = request.cluster.clone();
        let scope = plan.scope.clone();
        self.open.set(Some(Review {
            cluster,
            scope,
            action: plan.action.clone(),
            seen,
        }));
    }

    /// Executes the plan of `stage`. Shows the result in a toast if the dialog was closed.
    pub(crate) fn execute(self, review: Review, stage: RwSignal<Stage>, request: ExecuteRequest) {
        let Some(plan) = stage.read_untracked().plan().cloned() else {
            return;
        };

        let is_retry = matches!(*stage.read_untracked(), Stage::ResultUnknown(..));
        stage.set(Stage::Working(plan.clone()));
        let key = (review.cluster.clone(), review.target_path().clone());
        self.progress.write().insert(key.clone(), Progress::Sent);

        spawn_local(async move {
            let next = match api::execute(&review.cluster, &plan.plan.digest, &request).await {
                Ok(ExecuteResponse::AwaitsApproval(approval)) => {
                    self.user.update_approval(*approval);
                    Stage::Ready(plan)
                }
                Ok(ExecuteResponse::Executed(result)) => Stage::Finished(result),
                Err(ApiError::Problem(problem)) => stage_after_problem(plan, problem, is_retry),
                Err(error) => Stage::ResultUnknown(plan, error),
            };

            if let Stage::Finished(ExecutionResult {
                outcome: Outcome::Done,
                revision,
                ..
            }) = next
            {
                self.progress
                    .write()
                    .insert(key, Progress::WaitingForMirror(revision));
            } else {
                self.progress.write().remove(&key);
            }

            if let Some(unseen) = stage.try_set(next) {
                self.show_toast(&review, unseen);
            }
        });
    }

    fn show_toast(self, review: &Review, stage: Stage) {
        let action = review.action.kind();
        let target = review.target_name();
        let unchanged = "Nothing was changed";
        let unknown = "Result unknown";
        let (title, body) = match stage {
            Stage::Finished(ExecutionResult {
                outcome, refusal, ..
            }) => match outcome {
                Outcome::Done => {
                    return self
                        .toasts
                        .show_success(text::result_message(action, &target));
                }
                Outcome::Refused => (
                    unchanged,
                    refusal
                        .map(|refusal| refusal.to_string())
                        .unwrap_or_default(),
                ),
                Outcome::Unknown => (unknown, text::OUTCOME_UNKNOWN_BODY.to_owned()),
            },
            Stage::ResultUnknown(_, error) => (unknown, error.message()),
            Stage::NotExecuted(_, error) | Stage::Changed(_, Err(error)) => {
                (unchanged, error.message())
            }
            Stage::Changed(..) => (unchanged, text::CHANGED_BODY.to_owned()),
            Stage::StepUpRequired(_) => (
                unchanged,
                "Confirm your identity to execute the action.".to_owned(),
            ),
            _ => return,
        };
        self.toasts
            .show_message(Level::Warn, format!("{action} {target}: {title}. {body}"));
    }

    pub(crate) fn is_in_progress(self, target: ZnodePath) -> bool {
        self.progress
            .with(|all| !all.is_empty() && all.contains_key(&(self.router.cluster(), target)))
    }
}

/// `is_retry` is set if an earlier response was lost.
fn stage_after_problem(plan: PlanBody, mut problem: Box<Problem>, is_retry: bool) -> Stage {
    match (problem.code, problem.plan.clone()) {
        (RefusalCode::PlanChanged, Some(new)) => {
            let requirements = plan.requirements.clone();
            Stage::Changed(
                plan,
                Ok(PlanBody {
                    plan: *new,
                    requirements,
                }),
            )
        }
        (RefusalCode::StepUp, _) => Stage::StepUpRequired(plan),
        // The first request is still running. Only its idempotency key is safe to use.
        (RefusalCode::Running, _) => Stage::ResultUnknown(plan, ApiError::Problem(problem)),
        // The console was restarted and does not know the plan or its result.
        (RefusalCode::UnknownPlan, _) if is_retry => {
            problem.detail = text::CONSOLE_RESTARTED.to_owned();
            Stage::ResultUnknown(plan, ApiError::Problem(problem))
        }
        (code, _) if is_input_problem(code) => Stage::NotExecuted(plan, ApiError::Problem(problem)),
        _ => Stage::Changed(plan, Err(ApiError::Problem(problem))),
    }
}

/// Whether the request was refused because of its input or user.
fn is_input_problem(code: RefusalCode) -> bool {
    matches!(
        code,
        RefusalCode::Forbidden
            | RefusalCode::NoTicket
            | RefusalCode::NoReason
            | RefusalCode::NotConfirmed
            | RefusalCode::Rejected
            | RefusalCode::Frozen
            | RefusalCode::ReadOnly
            | RefusalCode::TooMany
            | RefusalCode::Busy
            | RefusalCode::NoAudit
    )
}

pub(crate) fn expected_member(member: &Member) -> ExpectedZnode {
    ExpectedZnode {
        path: member.path.clone(),
        czxid: member.czxid,
        version: member.version,
        session: member.session,
        created: member.created,
        identity: member.identity.clone(),
    }
}

pub(crate) fn expected_node(node: &Node) -> ExpectedZnode {
    ExpectedZnode {
        path: node.path.clone(),
        czxid: node.stat.czxid,
        version: node.stat.version,
        session: node.stat.owner(),
        created: node.stat.ctime,
        identity: None,
    }
}

pub(crate) fn expected_item(item: &Item) -> ExpectedZnode {
    ExpectedZnode {
        path: item.path.clone(),
        czxid: item.czxid,
        version: item.version,
        session: None,
        created: item.created,
        // Items have no owner. Their version identifies the data.
        identity: None,
    }
}
