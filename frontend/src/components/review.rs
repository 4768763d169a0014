//! The review dialog, which shows the plan of an action or a job and executes it.
//!
//! The result of an action is shown here only if it is not a complete success. A complete success
//! closes the dialog and becomes a toast.

mod action;
mod approval;
mod changes;
mod form;
mod handover;
mod input;
mod input_dialog;
mod job;
mod job_items;
mod options;
mod pace;
mod plan_view;
mod requeue;
mod target;

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::action::operation::{Operation, OperationPlanBody, OperationState};
use zooscope_protocol::action::remedy::RemedyKind;
use zooscope_protocol::{ActionKind, RefusalCode};

use crate::api::ApiError;
use crate::components::review::approval::{approval_status, matching_approval};
use crate::components::review::form::{ConfirmFields, confirm_form};
use crate::components::review::input::InputState;
use crate::components::review::pace::{PaceFields, pace_form};
use crate::components::{
    DialogKind, button, dialog_head, dynamic, form_footer, level_class, level_mark, modal, prose,
    skeleton, step_up_form, when,
};
use crate::format::Level;
use crate::state::{JobReview, JobSource, Operations, Review, Reviews, Stage, request_plan};
use crate::{api, text};

pub(crate) use self::approval::withdraw_button;
pub(crate) use self::input_dialog::{ReviewForm, review_form};
pub(crate) use self::job::job_plan;

/// The state of the open dialog.
#[derive(Clone, Copy)]
struct Dialog {
    reviews: Reviews,
    review: StoredValue<Review>,
    stage: RwSignal<Stage>,
    fields: ConfirmFields,
    choice: ReleaseChoice,
    /// The key that is sent with each execution. A retry uses the same key, so that the server
    /// executes the plan only once.
    idempotency_key: StoredValue<String>,
    /// The plan that the dialog shows. If the plan has changed since the user read it, this is the
    /// new plan.
    shown_plan: Memo<Option<OperationPlanBody>>,
    /// Whether the plan or its target has changed since the user read it.
    has_changed: Memo<bool>,
    /// The user's request for approval that matches this plan, reason and ticket, if there is one.
    approval: Memo<Option<Operation>>,
    /// The state of the input fields, if the dialog has its own fields from which the review is
    /// built.
    input: Option<InputState>,
    /// The fields for the pace, if the review is of a new job on the items of a queue.
    pace: Option<PaceFields>,
    on_close: Callback<()>,
}

/// The user's choice among the ways to free a lock.
#[derive(Clone, Copy, Default)]
struct ReleaseChoice {
    chosen: RwSignal<Option<RemedyKind>>,
    /// Whether there is any way other than a forced release.
    has_alternative: RwSignal<bool>,
}

/// The parts of the dialog in which actions and jobs differ.
struct Content {
    plan: Box<dyn Fn() -> AnyView + Send>,
    /// The view of the result. It is empty until the plan has been executed.
    result: AnyView,
    /// The review that replaces this one if its target is gone.
    replacement: Callback<(), Option<Review>>,
}

/// Renders the dialog for `review`.
///
/// It first requests the plan, unless the review is of a job that has already started. A requeue
/// has a dialog of its own. For everything else, the body follows the [`Stage`]: a skeleton while
/// the plan loads, then the plan with its confirmation form, and finally the result.
pub(crate) fn review_dialog(review: Review) -> AnyView {
    let title = review.title();
    let subject = review.subject();
    let reviews = expect_context::<Reviews>();
    let close = Callback::new(move |()| reviews.open.set(None));
    let dialog = Dialog::new(review.clone(), None, close);

    let stage = dialog.stage;
    if matches!(*stage.read_untracked(), Stage::Planning) {
        dialog.start();
    }

    if let Review::Action(review) = &review
        && let Some(start) = review.action.as_requeue()
    {
        return requeue::requeue_dialog(dialog, review.clone(), start);
    }

    let action_kind = review.kind().to_string();
    // The job's content is built even for a single action, because the server may answer an action
    // with the plan of a job.
    let job = job::content(dialog);
    let content = match review {
        Review::Action(review) => action::content(dialog, review, job),
        Review::Job(_) => job,
    };

    let plan = content.plan;
    let has_plan = move || stage.read().plan().is_some();
    let plan = move || {
        view! {
            <div class="sheet-read">
                {plan()}
                {dynamic(move || dialog.approval.read().as_ref().map(approval_status))}
            </div>
        }
    };

    let replacement = content.replacement;
    let body = view! {
        // The body takes the focus until the form is there, so that an early Enter does not press
        // Close.
        <div class="sheet-body" tabindex="-1" autofocus=true class:changed=dialog.has_changed data-action=action_kind>
            {dialog_head(title, Some(&subject), move || dialog.close())}
            {dynamic(move || stage_banner(dialog, replacement))}
            {when(move || matches!(*stage.read(), Stage::Planning), || skeleton(9))}
            {when(has_plan, plan)}
            {dialog.pace.map(|fields| pace_form(dialog, fields))}
            {when(has_plan, move || confirm_form(dialog))}
            {when(move || matches!(*stage.read(), Stage::Refused(_)), move || closing_footer(dialog, ()))}
            {content.result}
        </div>
    };

    let kind = DialogKind {
        class: "sheet",
        label: title,
        testid: "plan-dialog",
    };
    modal(kind, move || dialog.dismiss(), body)
}

/// Renders the footer of a dialog in which nothing is left to execute.
fn closing_footer(dialog: Dialog, others: impl IntoView + 'static) -> AnyView {
    let close = button("plan-close", "Close", move || dialog.close());
    form_footer((), others, close)
}

impl Dialog {
    fn new(review: Review, input: Option<InputState>, on_close: Callback<()>) -> Self {
        let stage = RwSignal::new(Stage::first(&review));
        let fields = ConfirmFields::default();

        let shown_plan = Memo::new(move |_| match &*stage.read() {
            Stage::Changed(_, Ok(new)) => Some(new.clone()),
            other => other.plan().cloned(),
        });

        Self {
            reviews: expect_context(),
            stage,
            fields,
            choice: ReleaseChoice::default(),
            idempotency_key: StoredValue::new(api::new_idempotency_key()),
            shown_plan,
            has_changed: Memo::new(move |_| {
                matches!(*stage.read(), Stage::Changed(..) | Stage::Gone(_))
            }),
            approval: matching_approval(review.cluster().to_owned(), stage, fields),
            pace: review.item_job().map(|job| PaceFields::new(job.pace)),
            review: StoredValue::new(review),
            input,
            on_close,
        }
    }

    /// Requests the first plan. An undo or a copy is then executed at once, if the server says that
    /// one click is enough.
    fn start(self) {
        let is_copy = matches!(&*self.review.read_value(), Review::Action(review) if review.action.kind() == ActionKind::Copy);
        let may_skip_review = self.reviews.take_is_undo() || is_copy;

        spawn_local(async move {
            request_plan(self.stage, self.review).await;

            if !may_skip_review {
                return;
            }

            // The dialog may have been closed while the plan was loading.
            let is_one_click = self.stage.try_with_untracked(
                |stage: &Stage| matches!(stage, Stage::Ready(body) if body.requirements.one_click),
            );
            if is_one_click == Some(true) {
                self.execute();
            }
        });
    }

    fn undo(self, review: Review) {
        self.close();
        self.reviews.undo(review);
    }

    fn plan(self) {
        match self.input {
            Some(input) => input.dry_run(self),
            None => spawn_local(request_plan(self.stage, self.review)),
        }
    }

    fn execute(self) {
        let request = self.fields.request(self.idempotency_key.get_value());
        self.reviews
            .execute(self.review.get_value(), self.stage, request, self.on_close);
    }

    /// Returns to the plan after a refusal or a change. The next execution is a new request, so it
    /// gets a new idempotency key.
    fn review_again(self) {
        self.idempotency_key.set_value(api::new_idempotency_key());

        let next = match self.stage.get_untracked() {
            // Only the input was refused, so the typed confirmation stays.
            Stage::NotExecuted(plan, _) => return self.stage.set(Stage::Ready(plan)),
            // A refusal includes the new plan but not its requirements, so the plan is requested
            // again.
            Stage::Changed(_, Ok(new)) => {
                self.plan();
                Stage::Ready(new)
            }
            _ => {
                self.plan();
                Stage::Planning
            }
        };

        self.fields.confirmation.set(String::new());
        self.stage.set(next);
    }

    fn close(self) {
        self.on_close.run(());
    }

    /// Closes the dialog, and then opens another review.
    fn replace(self, review: Option<Review>) {
        self.close();

        if let Some(review) = review {
            self.reviews.open_next(review);
        }
    }

    /// Handles Escape and a click on the backdrop. They don't close the dialog while the action is
    /// running or its result is unknown.
    fn dismiss(self) {
        let is_pending = matches!(
            *self.stage.read_untracked(),
            Stage::Working(_) | Stage::ResultUnknown(..)
        );

        if !is_pending {
            self.close();
        }
    }
}

/// Renders the banner that says why the plan cannot be executed now, and offers the next step.
/// Reactive.
fn stage_banner(dialog: Dialog, replacement: Callback<(), Option<Review>>) -> Option<AnyView> {
    let again = |label| button("plan-look-again", label, move || dialog.review_again());

    let changed = |body: &str, button| {
        let title = "This has changed since you opened it.";
        problem_banner(
            Level::Warn,
            "plan-changed",
            BannerText { title, body },
            button,
        )
    };

    Some(match &*dialog.stage.read() {
        Stage::Planning
        | Stage::Ready(_)
        | Stage::Working(_)
        | Stage::Finished(_)
        | Stage::Started(_) => return None,
        Stage::Gone(_) => {
            let successor = button("plan-look-again", "Review again", move || {
                dialog.replace(replacement.run(()));
            });
            changed(text::GONE_BODY, successor)
        }
        Stage::Changed(_, Ok(_)) => changed(text::CHANGED_BODY, again("Accept new plan")),
        Stage::Changed(_, Err(error)) => changed(&error.message(), again("Review again")),
        Stage::Refused(error) => {
            if let Some(banner) = expired_request(dialog, error) {
                return Some(banner);
            }
            if let Some(banner) = acceptable_loss(dialog, error) {
                return Some(banner);
            }

            let next = transfer_form_button(dialog).unwrap_or_else(|| again("Review again"));
            problem_banner(
                Level::Warn,
                "plan-refused",
                BannerText {
                    title: "This is not possible",
                    body: &error.message(),
                },
                (overlapping_job(dialog, error), next).into_any(),
            )
        }
        Stage::NotExecuted(_, error) => {
            let title = "Nothing was changed";
            problem_banner(
                Level::Warn,
                "plan-held",
                BannerText {
                    title,
                    body: &error.message(),
                },
                (overlapping_job(dialog, error), again("Continue")).into_any(),
            )
        }
        Stage::StepUpRequired(_) => step_up_banner(dialog),
        Stage::ResultUnknown(_, error) => {
            let body = format!("{} {}", error.message(), text::OUTCOME_UNKNOWN_BODY);
            let retry = button("plan-ask-again", "Retry", move || dialog.execute());

            problem_banner(
                Level::Critical,
                "plan-silent",
                BannerText {
                    title: "Result unknown",
                    body: &body,
                },
                retry,
            )
        }
    })
}

/// Renders the button that returns to the form of an import, a copy or a move, which keeps its
/// uploaded file. Returns `None` for any other review.
fn transfer_form_button(dialog: Dialog) -> Option<AnyView> {
    let draft = dialog.review.read_value().transfer_draft()?;

    Some(button("plan-options", "Change options…", move || {
        dialog.close();
        dialog.reviews.open_transfer_next(draft.clone());
    }))
}

/// Renders the button that opens the running job because of which this one was refused. Returns
/// `None` for any other refusal, and if the stream has no such job.
fn overlapping_job(dialog: Dialog, error: &ApiError) -> Option<AnyView> {
    if error.code() != Some(RefusalCode::Overlaps) {
        return None;
    }

    let review = dialog.review.get_value();
    let body = dialog.shown_plan.get_untracked();
    let scope = body
        .as_ref()
        .map_or(review.scope(), |body| &body.plan.scope);
    let overlaps = |job: &Operation| {
        job.cluster == review.cluster()
            && job.state == OperationState::Running
            && job.progress.is_some()
            && (job.scope.is_within(scope) || scope.is_within(&job.scope))
    };

    // The operations are not tracked, because each step of the job would redraw the banner.
    let job = untrack(|| expect_context::<Operations>().matching(&overlaps)).pop()?;
    Some(button("plan-open-job", "Show that job…", move || {
        dialog.replace(Some(Review::of_job(&job)));
    }))
}

/// Renders the banner for a plan that would merge or reorder items, with the button that accepts
/// this. Returns `None` for any other refusal.
fn acceptable_loss(dialog: Dialog, error: &ApiError) -> Option<AnyView> {
    let code = error.code()?;
    let accepting = dialog.review.get_value().accepting(code)?;
    let (title, label) = match code {
        RefusalCode::WouldMerge => ("Items would be lost", "Merge items…"),
        _ => ("Items would be reordered", "Accept new order…"),
    };

    let accept = button("plan-accept-loss", label, move || {
        dialog.replace(Some(accepting.clone()));
    });
    let body = &error.message();
    Some(problem_banner(
        Level::Warn,
        "plan-refused",
        BannerText { title, body },
        accept,
    ))
}

/// Renders the banner for a job whose request for approval the console no longer has. Returns
/// `None` in any other case.
fn expired_request(dialog: Dialog, error: &ApiError) -> Option<AnyView> {
    let Review::Job(JobReview {
        source: JobSource::Requested { digest, .. },
        ..
    }) = dialog.review.get_value()
    else {
        return None;
    };
    if error.code() != Some(RefusalCode::UnknownPlan) {
        return None;
    }

    let original = dialog.reviews.original_job(&digest);
    let (label, body) = match original {
        Some(_) => ("Review again", "A new plan needs a new approval."),
        None => ("Close", "Plan the job again, and ask for a new approval."),
    };
    let next = button("plan-look-again", label, move || {
        dialog.replace(original.clone());
    });

    let title = "This request is no longer valid";
    Some(problem_banner(
        Level::Warn,
        "plan-refused",
        BannerText { title, body },
        next,
    ))
}

#[derive(Clone, Copy)]
pub(crate) struct BannerText<'a> {
    pub(crate) title: &'a str,
    pub(crate) body: &'a str,
}

pub(crate) fn problem_banner(
    level: Level,
    testid: &'static str,
    text: BannerText<'_>,
    buttons: AnyView,
) -> AnyView {
    let BannerText { title, body } = text;

    view! {
        <div class=format!("banner {}", level_class(level)) role="alert" data-testid=testid>
            {level_mark(level)}
            <div>
                <p class="strong">{title.to_owned()}</p>
                <p>{prose(body)}</p>
            </div>
            <div class="form-buttons">{buttons}</div>
        </div>
    }
    .into_any()
}

fn step_up_banner(dialog: Dialog) -> AnyView {
    view! {
        <div class="banner info wide" role="alert" data-testid="plan-prove">
            {level_mark(Level::Info)}
            <div>
                <p class="strong">"Confirm your identity"</p>
                <p>"The action needs a recent sign-in."</p>
                {step_up_form(move || dialog.execute())}
            </div>
        </div>
    }
    .into_any()
}
