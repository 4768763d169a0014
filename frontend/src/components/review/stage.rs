//! The state of a review, from the first plan to the result.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::action::ExecutionResult;
use zooscope_protocol::api::{ExecuteRequest, PlanBody, Problem};
use zooscope_protocol::view::{LockDetail, QueueDetail};
use zooscope_protocol::{Action, Content, Member, Outcome, RefusalCode, View};

use crate::api::{ApiError, ExecuteResponse};
use crate::browser::{scoped_interval, throttled};
use crate::components::change_count;
use crate::format::Level;
use crate::state::{ClusterState, CurrentUser, Review, Reviews, Toasts, ViewHandle, use_view};
use crate::{api, text};

/// Plans expire after two minutes.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "there is one of it, while its sheet is open")]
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

/// Plans again when the lock or item changes, and before the plan expires.
pub(crate) fn replan_on_change(
    review: StoredValue<Review>,
    stage: RwSignal<Stage>,
    plan: impl Fn() + Copy + 'static,
) -> ViewHandle {
    let target = use_view(move || {
        review.with_value(|review| {
            let view = match &review.action {
                Action::Release(_) | Action::Revoke(_) => View::Lock { path: review.subject.clone() },
                Action::Evict(owner) => View::Session { session: owner.session },
                _ => View::Node { path: review.target_path().clone() },
            };
            Some((review.cluster.clone(), view))
        })
    });
    // Consumers may take an item without changing its znode.
    let queue = use_view(move || {
        review.with_value(|review| match review.action {
            Action::Release(_) | Action::Revoke(_) | Action::Evict(_) | Action::Cure(_) => None,
            _ => {
                let view = View::Queue { path: review.subject.clone(), start: 0, limit: 1 };
                Some((review.cluster.clone(), view))
            }
        })
    });
    let in_flight = Memo::new(move |_| {
        queue.read(|detail: &QueueDetail| detail.queue.as_ref().and_then(|queue| queue.in_flight)).flatten()
    });
    // Plan again after a connection loss.
    let cluster = expect_context::<ClusterState>();
    let is_connected = Memo::new(move |_| cluster.disabled_reason.with(Option::is_none));
    let changes = change_count(move || {
        target.with(|_| ());
        in_flight.get();
        is_connected.get();
    });
    let is_plan_shown = move || {
        stage.try_with_untracked(|stage| matches!(stage, Stage::Ready(_) | Stage::Changed(..))) == Some(true)
    };
    let replan = move || {
        if is_plan_shown() {
            plan();
        }
    };
    // Don't wait for a busy lock to become quiet.
    let replan_soon = throttled(replan);
    Effect::new(move || {
        if changes.get() == 0 || !is_plan_shown() || !is_connected.get_untracked() {
            return;
        }
        // The target is gone, so there is nothing to plan.
        if review.with_value(|review| is_target_gone(target, review)) {
            stage.update(|stage| {
                if let Stage::Ready(plan) | Stage::Changed(plan, _) = stage {
                    *stage = Stage::Gone(plan.clone());
                }
            });
        } else {
            replan_soon();
        }
    });
    scoped_interval(replan, REFRESH_INTERVAL);
    target
}

/// Whether the target was deleted or replaced. Items are not checked, because the server finds them under their new
/// znode.
fn is_target_gone(target: ViewHandle, review: &Review) -> bool {
    if matches!(review.action, Action::Requeue(_) | Action::DeadLetter(_) | Action::Delete(_)) {
        return false;
    }
    let Some(seen) = &review.seen else { return false };
    untrack(|| {
        target.with(|content| match content {
            Some(Content::Lock(detail)) => !detail.holders.iter().any(|holder| holder.czxid == seen.czxid),
            Some(Content::Node(node)) => node.as_ref().is_none_or(|node| node.stat.czxid != seen.czxid),
            _ => false,
        })
    })
}

pub(crate) fn successor(target: ViewHandle, review: &Review) -> Option<Member> {
    let holders = untrack(|| target.read(|detail: &LockDetail| detail.holders.clone()))?;
    match holders.as_slice() {
        [only] if matches!(review.action, Action::Release(_)) => Some(only.clone()),
        _ => None,
    }
}

pub(crate) async fn request_plan(stage: RwSignal<Stage>, review: StoredValue<Review>) {
    let Some((cluster, action)) =
        review.try_with_value(|review| (review.cluster.clone(), review.action.clone()))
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
            (Stage::Ready(_) | Stage::Changed(..), Err(error)) if error.is_connection_problem() => return,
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

/// Shows the result in a toast if the dialog was closed. `asked_before` is set if an earlier response was lost.
pub(crate) async fn execute(
    (reviews, toasts, user): (Reviews, Toasts, CurrentUser),
    stage: RwSignal<Stage>,
    review: StoredValue<Review>,
    (plan, sent_before): (PlanBody, bool),
    body: ExecuteRequest,
) {
    let Some(review_copy) = review.try_get_value() else { return };
    reviews.mark_sent(&review_copy);
    let response = api::execute(&review_copy.cluster, &plan.plan.digest, &body).await;
    let next = match response {
        Ok(ExecuteResponse::AwaitsApproval(request)) => {
            reviews.clear_progress(&review_copy);
            user.update_approval(*request);
            Stage::Ready(plan)
        }
        Ok(ExecuteResponse::Executed(executed)) => {
            match executed.outcome {
                Outcome::Done => reviews.mark_done(&review_copy, executed.revision),
                Outcome::Refused | Outcome::Unknown => reviews.clear_progress(&review_copy),
            }
            Stage::Finished(executed)
        }
        Err(ApiError::Problem(problem)) => {
            reviews.clear_progress(&review_copy);
            match (problem.code, problem.plan.clone()) {
                (RefusalCode::PlanChanged, Some(new)) => {
                    let requirements = plan.requirements.clone();
                    Stage::Changed(plan, Ok(PlanBody { plan: *new, requirements }))
                }
                (RefusalCode::StepUp, _) => Stage::StepUpRequired(plan),
                // The first request is still running. Only its idempotency key is safe to use.
                (RefusalCode::Running, _) => Stage::ResultUnknown(plan, ApiError::Problem(problem)),
                // The console was restarted and does not know the plan or its result.
                (RefusalCode::UnknownPlan, _) if sent_before => {
                    let detail = text::CONSOLE_RESTARTED.to_owned();
                    Stage::ResultUnknown(plan, ApiError::Problem(Box::new(Problem { detail, ..*problem })))
                }
                (code, _) if is_input_problem(code) => Stage::NotExecuted(plan, ApiError::Problem(problem)),
                _ => Stage::Changed(plan, Err(ApiError::Problem(problem))),
            }
        }
        Err(error) => {
            reviews.clear_progress(&review_copy);
            Stage::ResultUnknown(plan, error)
        }
    };
    let Some(unseen) = stage.try_set(next) else { return };
    let (title, body) = match unseen {
        Stage::Finished(ExecutionResult { outcome: Outcome::Done, .. }) => {
            toasts.show_message(
                Level::Ok,
                text::result_message(review_copy.action.name(), &review_copy.target_name()),
            );
            return;
        }
        Stage::Finished(ExecutionResult { outcome: Outcome::Refused, refusal, .. }) => {
            ("Nothing was changed", refusal.map(|refusal| refusal.detail).unwrap_or_default())
        }
        Stage::Finished(ExecutionResult { outcome: Outcome::Unknown, .. }) => {
            ("Result unknown", text::OUTCOME_UNKNOWN_BODY.to_owned())
        }
        Stage::ResultUnknown(_, error) => ("Result unknown", error.message()),
        Stage::NotExecuted(_, error) | Stage::Changed(_, Err(error)) => {
            ("Nothing was changed", error.message())
        }
        Stage::Changed(..) => ("Nothing was changed", text::CHANGED_BODY.to_owned()),
        Stage::StepUpRequired(_) => {
            ("Nothing was changed", "Confirm your identity to execute the action.".to_owned())
        }
        _ => return,
    };
    toasts.show_message(
        Level::Warn,
        format!("{} {}: {title}. {body}", review_copy.action.name(), review_copy.target_name()),
    );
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
