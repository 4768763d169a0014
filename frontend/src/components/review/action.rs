//! A single action in the review dialog.

use leptos::prelude::*;
use zooscope_protocol::action::ExecutionResult;
use zooscope_protocol::action::operation::OperationPlanBody;
use zooscope_protocol::stream::view::LockDetail;
use zooscope_protocol::{Action, Outcome};

use super::handover::handover;
use super::options::release_options;
use super::plan_view::{details, summary};
use super::target::{replan_on_change, successor};
use super::{Content, Dialog, closing_footer};
use crate::browser::{find_element, set_focus};
use crate::components::{button, dynamic, level_mark, result_panel, team_note, when};
use crate::format::Level;
use crate::router::{Page, Route};
use crate::state::{ActionReview, Review, Stage, ViewHandle};
use crate::text;

/// Builds the dialog's content for a single action. `job` is shown instead if the console answers
/// with the plan of a job.
pub(super) fn content(dialog: Dialog, review: ActionReview, job: Content) -> Content {
    let review = StoredValue::new(review);
    let target = replan_on_change(review, dialog.stage, move || dialog.plan()).lock;

    // The last plan is remembered, because the stage that holds the result has no plan.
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
            Some(result_view(dialog, review, result, done))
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
        // If the lock has a new holder, releasing that holder needs a new review.
        replacement: Callback::new(move |()| {
            successor(target, review.get_value()).map(Review::Action)
        }),
    }
}

fn plan_view(
    dialog: Dialog,
    review: StoredValue<ActionReview>,
    target: ViewHandle<LockDetail>,
) -> AnyView {
    let stage = dialog.stage;
    let plan = Memo::new(move |_| dialog.shown_plan.read().as_ref()?.plan.to_action());

    let affected = match review.read_value().action {
        Action::Release(_) => {
            let notes = move || {
                Some(
                    plan.read()
                        .as_ref()?
                        .notes
                        .iter()
                        .map(team_note)
                        .collect_view(),
                )
            };
            let options = release_options(dialog, review, target, plan);
            (
                handover(dialog, review, target, plan),
                dynamic(notes),
                options,
            )
                .into_any()
        }
        Action::Revoke(_) => {
            let summary = move || Some(summary(None, plan.read().as_ref()?));
            (handover(dialog, review, target, plan), dynamic(summary)).into_any()
        }
        _ => dynamic(move || Some(summary(Some(&*review.read_value()), plan.read().as_ref()?)))
            .into_any(),
    };

    let is_revoke = matches!(review.read_value().action, Action::Revoke(_));
    let waiting_for_holder = move || {
        (is_revoke && matches!(*stage.read(), Stage::Working(_)))
            .then(|| view! { <p class="soft" role="status">{text::WAITING_FOR_HOLDER}</p> })
    };

    view! {
        {affected}
        {details(stage, review, plan, dialog.has_changed)}
        {dynamic(waiting_for_holder)}
    }
    .into_any()
}

/// Renders the result of an action. `done` is the plan, if a part of it was executed.
pub(super) fn result_view(
    dialog: Dialog,
    review: StoredValue<ActionReview>,
    result: &ExecutionResult,
    done: Option<&OperationPlanBody>,
) -> AnyView {
    let message = review
        .read_value()
        .result_message(done.map(|body| &body.plan), result);
    let excluded = done.map_or(0, |body| body.plan.excluded_count());

    // A displaced client is one from which the action has taken a lock or an item.
    let displaced = done.and_then(|body| review.read_value().displaced_client(&body.plan));
    let caution = displaced.map(|client| {
        let session = client.session.map(|id| {
            let href = Route::new(&review.read_value().cluster, Page::Session(id.to_string())).href();
            view! { <a class="link" href=href on:click=move |_| dialog.close()>"Open session"</a> }
        });
        view! { <p class="risk" data-testid="plan-caution">{level_mark(Level::Warn)} <span>{client.caution} " " {session}</span></p> }
    });

    let outcome = result.clone();
    let undo = move || {
        dialog.close();
        dialog.reviews.undo_action(review.get_value(), &outcome);
    };
    let can_undo = done.is_some_and(|body| body.requirements.undo);

    // Close gets the focus, because the button that had it is gone.
    request_animation_frame(|| set_focus(find_element("dialog [data-testid=plan-close]")));

    view! {
        <div class="sheet-read">{result_panel(result, message, excluded)} {caution}</div>
        {closing_footer(dialog, can_undo.then(|| button("plan-undo", "Undo", undo)))}
    }
    .into_any()
}
