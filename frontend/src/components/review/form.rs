//! The form that executes a plan, or requests its approval.

use leptos::prelude::*;
use zooscope_protocol::action::operation::{OperationPlanBody, OperationState};
use zooscope_protocol::action::remedy::RemedyKind;
use zooscope_protocol::action::{Confirmation, Work};
use zooscope_protocol::api::ExecuteRequest;
use zooscope_protocol::{Action, ActionKind};

use super::Dialog;
use super::input::InputState;
use crate::browser::find_element;
use crate::components::{
    Icon, button, dynamic, focus_field_on_mount, form_footer, icon, is_reason_missing, when,
};
use crate::state::{ActionReview, ClusterState, Review, Stage};
use crate::text;

#[derive(Clone, Copy, Default)]
pub(super) struct ConfirmFields {
    pub(super) reason: RwSignal<String>,
    pub(super) ticket: RwSignal<String>,
    pub(super) confirmation: RwSignal<String>,
    /// Whether the place chosen for a requeued item still lacks a valid value. The shown plan is
    /// then for a different place.
    pub(super) lacks_place: RwSignal<bool>,
}

impl ConfirmFields {
    /// Names the input that the plan still needs. Reactive.
    fn missing_input(self, plan: &OperationPlanBody) -> Option<String> {
        if self.lacks_place.get() {
            return Some("Enter a value for this place.".to_owned());
        }

        let is_empty = self.reason.read().trim().is_empty();
        if is_empty && plan.requirements.reason {
            return Some("Enter a reason.".to_owned());
        }
        if !is_empty && is_reason_missing(self.reason) {
            return Some("A reason needs at least 3 characters.".to_owned());
        }
        if !plan.requirements.tickets.is_empty() && self.ticket.read().trim().is_empty() {
            return Some("Enter a ticket.".to_owned());
        }

        let confirmation = plan.confirmation()?;
        let typed = self.confirmation.read();
        (!confirmation.accepts(&typed)).then(|| text::needs_confirm(&confirmation.expected, &typed))
    }

    pub(super) fn request(self, idempotency_key: String) -> ExecuteRequest {
        let value = |field: RwSignal<String>| field.read_untracked().trim().to_owned();

        ExecuteRequest {
            reason: value(self.reason),
            idempotency_key,
            confirm: value(self.confirmation),
            ticket: Some(value(self.ticket)).filter(|ticket| !ticket.is_empty()),
        }
    }
}

/// All methods of this block read signals.
impl Dialog {
    fn approval_state(self) -> Option<OperationState> {
        self.approval.read().as_ref().map(|request| request.state)
    }

    /// Whether the input is locked, because an approval is valid only for its plan, reason and
    /// ticket.
    pub(super) fn is_approval_requested(self) -> bool {
        matches!(
            self.approval_state(),
            Some(OperationState::Waiting | OperationState::Approved)
        )
    }

    fn is_working(self) -> bool {
        matches!(*self.stage.read(), Stage::Working(_))
    }

    fn needs_approval(self) -> bool {
        let plan = self.shown_plan.read();
        let is_required = plan
            .as_ref()
            .is_some_and(|plan| plan.requirements.approvals > 0);

        is_required && self.approval_state() != Some(OperationState::Approved)
    }

    /// Returns why the plan cannot be executed, or `None` if it can. The text is empty if the
    /// dialog shows the reason elsewhere.
    pub(super) fn disabled_reason(self, cluster: ClusterState) -> Option<String> {
        if let Some(input) = self.input {
            if let Some(problem) = input.problem() {
                return Some(problem);
            }
            // The plan for the current input is still loading. Until it arrives, only an earlier
            // plan can tell which fields are required.
            if input.is_outdated() && !matches!(*self.stage.read(), Stage::Ready(_)) {
                return cluster.disabled_reason.get();
            }
        }

        if self.has_changed.get() {
            return Some("Review the change first.".to_owned());
        }

        let stage = self.stage.read();
        let Stage::Ready(plan) = &*stage else {
            return Some(String::new());
        };

        if let Some(mismatch) = self.pace.and_then(|fields| fields.mismatch(plan)) {
            return Some(mismatch);
        }

        let is_release = self.review.read_value().kind() == ActionKind::Release;
        let is_forced = self.choice.chosen.get() == Some(RemedyKind::Release);
        // A release can be executed only after the user has explicitly chosen to force it, unless
        // its approval has been requested already.
        let needs_choice = is_release && !is_forced && self.approval_state().is_none();

        let own_reason = || match self.approval_state() {
            Some(OperationState::Waiting) => Some("Not approved yet.".to_owned()),
            Some(OperationState::Rejected) => Some(text::REJECTED_REQUEST.to_owned()),
            _ if needs_choice && self.choice.has_alternative.get() => {
                Some("Choose an option.".to_owned())
            }
            _ if needs_choice => Some("Tick the box to accept the risk.".to_owned()),
            _ => self.fields.missing_input(plan),
        };
        cluster.disabled_reason.get().or_else(own_reason)
    }

    fn button_label(self) -> String {
        if self.is_working() {
            return "Working…".to_owned();
        }
        if self.input.is_some_and(InputState::needs_review) {
            return "Review".to_owned();
        }
        if self.needs_approval() {
            return "Ask for approval".to_owned();
        }

        match self.shown_plan.read().as_ref().map(|body| &body.plan.work) {
            Some(Work::Transaction(work)) => text::execute_button(work.action.kind()).to_owned(),
            Some(Work::Job(work)) => text::job_button(&work.action, work.count),
            None => text::execute_button(self.review.read_value().kind()).to_owned(),
        }
    }
}

pub(super) fn confirm_form(dialog: Dialog) -> AnyView {
    let is_revoke = Memo::new(move |_| dialog.choice.chosen.get() == Some(RemedyKind::Revoke));

    dynamic(move || {
        let is_revoke = is_revoke.get();
        untrack(|| match dialog.review.get_value() {
            Review::Action(review) if is_revoke => revoke_footer(dialog, review),
            _ => execution_form(dialog),
        })
    })
    .into_any()
}

fn cancel(dialog: Dialog) -> AnyView {
    button("plan-cancel", "Cancel", move || dialog.close())
}

/// Renders the footer that leads to the review for asking the holder to release the lock.
fn revoke_footer(dialog: Dialog, review: ActionReview) -> AnyView {
    let holder = review.action.target().cloned();
    let request = holder.map(|holder| {
        let action = Action::Revoke(holder);
        Review::Action(ActionReview { action, ..review })
    });
    let ask = move |_| dialog.replace(request.clone());
    let main = view! { <button type="button" class="button solid" data-testid="plan-continue" on:click=ask>"Ask holder…"</button> };
    form_footer((), cancel(dialog), main)
}

fn execution_form(dialog: Dialog) -> AnyView {
    let cluster = expect_context::<ClusterState>();
    let disabled_reason = Memo::new(move |_| dialog.disabled_reason(cluster));

    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        match dialog.input {
            Some(input) => input.submit(dialog),
            None if disabled_reason.with_untracked(Option::is_none) => dialog.execute(),
            None => {}
        }
    };

    let confirmation =
        Memo::new(move |_| dialog.shown_plan.read().as_ref()?.confirmation().cloned());
    let confirmation = move || Some(confirmation_field(dialog, confirmation.get()?));

    // The stage is tracked because the action of a requeue changes with the state of its item.
    let is_destructive = move || {
        dialog.stage.track();
        let review = dialog.review.read_value();
        text::is_destructive(review.kind()) || review.is_forced_return()
    };

    let missing =
        view! { <span data-testid="plan-missing">{dynamic(move || disabled_reason.get())}</span> };
    let main = view! {
        <button
            type="submit"
            class=move || if is_destructive() { "button danger" } else { "button solid" }
            data-testid="plan-execute"
            prop:disabled=move || disabled_reason.with(Option::is_some)
        >
            {dynamic(move || dialog.button_label())}
        </button>
    };

    view! {
        <form class="sheet-form" on:submit=submit>
            <div class="answers">{reason_and_ticket(dialog)} {dynamic(confirmation)}</div>
            {notes(dialog)}
            {form_footer(missing, cancel(dialog), main)}
        </form>
    }
    .into_any()
}

#[derive(PartialEq)]
enum Field {
    Reason,
    Confirmation,
}

/// Returns the field that gets the focus: the first required field, or else the reason. Returns
/// `None` for a release and for a form, which focus their options or their own fields, and while
/// the user edits the pace.
fn first_field(dialog: Dialog) -> Option<Field> {
    if dialog.input.is_some() || dialog.review.read_value().kind() == ActionKind::Release {
        return None;
    }

    if find_element(".job-pace:focus-within").is_some() {
        return None;
    }

    let plan = dialog.shown_plan.read_untracked();
    // A required reason comes before the confirmation, so the confirmation gets the focus only if
    // the reason is optional.
    let plan = plan.as_ref().filter(|plan| !plan.requirements.reason);
    match plan.is_some_and(|plan| plan.confirmation().is_some()) {
        true => Some(Field::Confirmation),
        false => Some(Field::Reason),
    }
}

fn reason_and_ticket(dialog: Dialog) -> AnyView {
    let ConfirmFields { reason, ticket, .. } = dialog.fields;

    let reason_field = NodeRef::new();
    if first_field(dialog) == Some(Field::Reason) {
        focus_field_on_mount(reason_field);
    }

    let is_read_only = move || dialog.is_approval_requested();

    let ticket_pattern = Memo::new(move |_| {
        let plan = dialog.shown_plan.read();
        let patterns = &plan.as_ref()?.requirements.tickets;
        (!patterns.is_empty()).then(|| patterns.join(" and "))
    });
    let needs_reason = move || {
        dialog
            .shown_plan
            .read()
            .as_ref()
            .is_some_and(|plan| plan.requirements.reason)
    };

    // A request for approval from the command line may have a ticket that no policy asks for.
    let has_ticket = move || ticket_pattern.with(Option::is_some) || !ticket.read().is_empty();
    let ticket_field = move || {
        view! {
            <label>
                <span>"Ticket"</span>
                <input
                    autocomplete="off"
                    spellcheck="false"
                    maxlength="100"
                    placeholder=move || ticket_pattern.get()
                    data-testid="plan-ticket"
                    prop:required=move || ticket_pattern.with(Option::is_some)
                    bind:value=ticket
                    prop:readOnly=is_read_only
                />
            </label>
        }
    };

    view! {
        <label>
            <span>{dynamic(move || if needs_reason() { "Reason" } else { "Reason (optional)" })}</span>
            <input
                autocomplete="off"
                maxlength="500"
                prop:required=needs_reason
                placeholder="Why are you doing this?"
                node_ref=reason_field
                data-testid="plan-reason"
                bind:value=reason
                prop:readOnly=is_read_only
            />
        </label>
        {when(has_ticket, ticket_field)}
    }
    .into_any()
}

fn confirmation_field(dialog: Dialog, confirmation: Confirmation) -> AnyView {
    let typed = dialog.fields.confirmation;

    let (what, expected) = (confirmation.what.to_string(), confirmation.expected.clone());
    let is_correct = move || confirmation.accepts(&typed.read());

    // A field that appears with a later plan must not take the focus from an option or from the
    // reason. It does take the focus from the field that it replaces.
    let field = NodeRef::new();
    let is_typing = document()
        .active_element()
        .is_some_and(|it| it.tag_name() == "INPUT");
    let had_focus = find_element(".confirmation:focus-within").is_some();
    if had_focus || !is_typing && untrack(|| first_field(dialog)) == Some(Field::Confirmation) {
        focus_field_on_mount(field);
    }

    view! {
        <label class="confirmation" title=what>
            <span>"Type " <code class="expected">{expected}</code></span>
            {when(is_correct, || view! { <span class="mark ok">{icon(Icon::CHECK)}</span> })}
            <input
                node_ref=field
                class="mono"
                autocomplete="off"
                autocapitalize="off"
                spellcheck="false"
                required=true
                data-testid="plan-confirm"
                bind:value=typed
                prop:disabled=move || !matches!(*dialog.stage.read(), Stage::Ready(_))
            />
        </label>
    }
    .into_any()
}

/// Renders the notes that tell the user in advance that an approval or a step-up will be needed.
fn notes(dialog: Dialog) -> AnyView {
    let will_request = move || {
        dialog.needs_approval() && dialog.approval_state().is_none() && !dialog.is_working()
    };

    let approval = || {
        view! {
            <p class="aside" data-testid="plan-needs-another">
                <span class="strong">"Approval by a second person required"</span> ". " {text::NEEDS_ANOTHER_BODY}
            </p>
        }
    };

    let needs_step_up = move || {
        let plan = dialog.shown_plan.read();
        plan.as_ref()
            .is_some_and(|plan| plan.requirements.step_up_ms.is_some())
    };

    let step_up = || {
        view! { <p class="quiet" data-testid="plan-needs-proof">"You will be asked to confirm your identity."</p> }
    };

    view! { {when(will_request, approval)} {when(needs_step_up, step_up)} }.into_any()
}
