//! A single action in the review dialog.

use leptos::prelude::*;
use zooscope_protocol::action::{ExecutionResult, GiveBack};
use zooscope_protocol::operation::OperationPlanBody;
use zooscope_protocol::{Action, Outcome};

use super::options::release_options;
use super::plan_view::{details, holds_now, summary};
use super::target::{replan_on_change, successor};
use super::{Content, Dialog};
use crate::browser::focus_without_scrolling;
use crate::components::{button, dynamic, result_panel, when};
use crate::state::{ActionReview, Review, Stage, ViewHandle};
use crate::text;

/// `job` is shown instead if the console answers with the plan of a job.
pub(super) fn content(dialog: Dialog, review: ActionReview, job: Content) -> Content {
    let review = StoredValue::new(review);
    let target = replan_on_change(review, dialog.stage, move || dialog.plan());

    // The last stage has no plan.
    let last_plan = StoredValue::new(None);
    Effect::new(move || {
        if let Some(body) = dialog.stage.read().plan() {
            last_plan.set_value(Some(body.clone()));
        }
    });

    let result = move || match &*dialog.stage.read() {
        Stage::Finished(result) => {
            let plan = last_plan.read_value();
            let done = if result.outcome == Outcome::Done {
                plan.as_ref()
            } else {
                None
            };
            Some(result_view(dialog, review, target, result, done))
        }
        _ => None,
    };

    let is_action = move || {
        let body = dialog.shown_plan.read();
        body.as_ref().is_some_and(|body| !body.plan.is_job())
    };
    let plan = move || {
        let action_plan = when(is_action, move || plan_view(dialog, review, target));
        view! { {action_plan} {(job.plan)()} }.into_any()
    };

    Content {
        plan: Box::new(plan),
        result: view! { {dynamic(result)} {job.result} }.into_any(),
        replacement: Callback::new(move |()| match *dialog.stage.read_untracked() {
            // The new holder needs a new review.
            Stage::Gone(_) => successor(target, review.get_value()).map(Review::Action),
            _ => alternative(review.get_value()),
        }),
    }
}

fn plan_view(dialog: Dialog, review: StoredValue<ActionReview>, target: ViewHandle) -> AnyView {
    let stage = dialog.stage;
    let plan = Memo::new(move |_| dialog.shown_plan.read().as_ref()?.plan.to_action());
    let is_gone = Memo::new(move |_| matches!(*stage.read(), Stage::Gone(_)));

    let summary = move || {
        let plan = plan.read();
        Some(summary(
            target,
            &review.read_value(),
            plan.as_ref()?,
            is_gone,
        ))
    };

    let is_release = matches!(review.read_value().action, Action::Release(_));
    let is_revoke = matches!(review.read_value().action, Action::Revoke(_));
    let waiting_for_holder = move || {
        (is_revoke && matches!(*stage.read(), Stage::Working(_)))
            .then(|| view! { <p class="soft" role="status">{text::WAITING_FOR_HOLDER}</p> })
    };

    view! {
        {dynamic(summary)}
        {is_release.then(|| release_options(dialog, review, target, plan))}
        {details(stage, review, plan, dialog.has_changed)}
        {dynamic(waiting_for_holder)}
    }
    .into_any()
}

/// The review that achieves the goal of a refused action in another way.
fn alternative(review: ActionReview) -> Option<Review> {
    match review.action {
        Action::GiveBack(action) => {
            let action = Action::GiveBack(GiveBack {
                force: true,
                ..action
            });
            Some(Review::Action(ActionReview { action, ..review }))
        }
        _ => None,
    }
}

/// `done` is the plan, if it was executed.
fn result_view(
    dialog: Dialog,
    review: StoredValue<ActionReview>,
    target: ViewHandle,
    result: &ExecutionResult,
    done: Option<&OperationPlanBody>,
) -> AnyView {
    let can_undo = done.is_some_and(|body| body.requirements.undo);
    let excluded = done
        .map(|body| body.plan.excluded_count())
        .filter(|count| *count > 0);
    let incomplete = excluded.map(|count| {
        let sentence = text::znodes_left_out(count);
        view! { <p class="warn" data-testid="plan-incomplete">{sentence}</p> }
    });

    let close_button = NodeRef::new();
    focus_without_scrolling(close_button);

    let outcome = result.clone();
    let undo = move || {
        dialog.close();
        dialog.reviews.undo_action(review.get_value(), &outcome);
    };

    view! {
        <div class="sheet-read">
            {result_panel(result, move || result_text(&review.read_value(), target))}
            {incomplete}
            <div class="sheet-actions">
                <button type="button" class="button solid" data-testid="plan-close" node_ref=close_button on:click=move |_| dialog.close()>
                    "Close"
                </button>
                {can_undo.then(|| button("plan-undo", "Undo", undo))}
            </div>
        </div>
    }
    .into_any()
}

/// After a release, the live view tells who holds the lock now. Reactive.
fn result_text(review: &ActionReview, target: ViewHandle) -> String {
    let holders = match (&review.action, &review.seen) {
        (Action::Release(_), Some(released)) => holds_now(target, released),
        _ => None,
    };

    holders.unwrap_or_else(|| {
        let message = text::result_message(review.action.kind(), &review.target_name());
        format!("{message}.")
    })
}
