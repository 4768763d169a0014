//! The review dialog with fields of its own. It shows the plan of their input below them.

use leptos::prelude::*;
use zooscope_protocol::Outcome;

use super::approval::approval_status;
use super::form::confirm_form;
use super::input::{InputState, is_executing};
use super::job::job_plan;
use super::plan_view::input_summary;
use super::{Dialog, stage_banner};
use crate::api::ApiError;
use crate::components::{
    DialogKind, button, dialog_head, dynamic, level_mark, modal, prose, result_panel,
};
use crate::format::Level;
use crate::state::{Review, Stage, StartedJob};

pub(crate) struct ReviewForm {
    pub(crate) title: &'static str,
    /// The path that follows the title.
    pub(crate) subject: Signal<String>,
    /// The review for the empty form. It only supplies the cluster, the znode and the kind of
    /// action, and no plan is requested for it.
    pub(crate) blank: Review,
    /// The review of the current input, or what is wrong with it.
    pub(crate) review: Memo<Result<Review, String>>,
    pub(crate) close: Callback<()>,
}

/// Renders a review dialog with its own fields. `fields` renders them, and gets the callback that
/// submits the form.
pub(crate) fn review_form(
    form: ReviewForm,
    fields: impl FnOnce(Callback<()>) -> AnyView,
) -> AnyView {
    let input = InputState::new(form.review);
    let ReviewForm { title, subject, .. } = form;
    let action_kind = form.blank.kind().to_string();
    let dialog = Dialog::new(form.blank, Some(input), form.close);

    input.plan_while_typing(dialog);
    close_when_job_starts(dialog);

    let fields = fields(Callback::new(move |()| input.submit(dialog)));
    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        input.submit(dialog);
    };

    // A refused plan gets no banner, because most refusals are only about half-typed input.
    let no_replacement = Callback::new(|()| None);
    let banner = move || {
        let is_refused = matches!(*dialog.stage.read(), Stage::Refused(_));
        (!is_refused).then(|| stage_banner(dialog, no_replacement))?
    };

    let body = view! {
        <div class="sheet-body" class:changed=dialog.has_changed data-action=action_kind>
            {dynamic(move || dialog_head(title, Some(&subject.get()), move || dialog.close()))}
            {dynamic(banner)}
            <div class="sheet-read">
                <form on:submit=submit>
                    <div class="sheet-form input-fields" prop:inert=move || is_executing(&dialog.stage.read())>{fields}</div>
                    // Without a submit button, Enter does nothing in a form with several fields.
                    <button type="submit" prop:hidden=true></button>
                </form>
                <div class="input-plan" aria-live="polite" aria-busy=move || input.is_outdated().to_string() data-testid="input-plan">
                    {dynamic(move || plan_view(dialog))}
                </div>
                {dynamic(move || dialog.approval.read().as_ref().map(approval_status))}
            </div>
            {confirm_form(dialog)}
        </div>
    };

    let kind = DialogKind {
        class: "sheet with-fields",
        label: title,
        testid: "plan-dialog",
    };
    modal(kind, move || dialog.dismiss(), body)
}

fn close_when_job_starts(dialog: Dialog) {
    Effect::new(move || {
        let id = match &*dialog.stage.read() {
            Stage::Started(id) => id.clone(),
            _ => return,
        };

        let cluster = dialog.review.read_value().cluster().to_owned();
        let job = StartedJob { cluster, id };
        dialog.reviews.background_job.set(Some(job));
        dialog.close();
    });
}

/// Renders the plan of the current input below the fields. Reactive.
fn plan_view(dialog: Dialog) -> Option<AnyView> {
    match &*dialog.stage.read() {
        Stage::Refused(error) => return Some(refusal_note(dialog, error)),
        Stage::Finished(result) => {
            let done = dialog.review.read_value().title().to_owned();
            let retry = (result.outcome == Outcome::Refused).then(|| retry_button(dialog));
            return Some(view! { {result_panel(result, done, 0)} {retry} }.into_any());
        }
        _ => {}
    }

    let plan = dialog.shown_plan.get()?.plan;
    match plan.to_action() {
        Some(plan) => Some(input_summary(&plan)),
        None => job_plan(dialog.review.read_value().cluster(), &plan.digest, &plan),
    }
}

/// Renders a button that plans the same input again, because the cause of a refusal may have gone
/// away.
fn retry_button(dialog: Dialog) -> AnyView {
    button("plan-look-again", "Retry", move || dialog.plan())
}

fn refusal_note(dialog: Dialog, error: &ApiError) -> AnyView {
    view! {
        <p class="risk" data-testid="plan-refused">
            {level_mark(Level::Warn)} <span>{prose(&error.message())}</span> {retry_button(dialog)}
        </p>
    }
    .into_any()
}
