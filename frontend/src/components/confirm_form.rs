//! The form that executes a plan, for single and bulk actions, with the problems shown above it and step-up
//! authentication.

use leptos::html::Input;
use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::AuthMode;
use zooscope_protocol::action::Confirmation;
use zooscope_protocol::api::{ExecuteRequest, Requirements, StepUpRequest};

use crate::api::ApiError;
use crate::browser::set_focus;
use crate::components::{
    button, dynamic, error_message, focus_field_on_mount, level_class, level_mark, prose,
};
use crate::format::Level;
use crate::router::site_url;
use crate::state::CurrentUser;
use crate::{api, text};

/// Uses the same minimum length as the server. Reactive.
pub(crate) fn is_reason_missing(reason: RwSignal<String>) -> bool {
    reason.read().trim().chars().count() < 3
}

/// The request of a form. `is_running` stays set after a success, because the form closes.
#[derive(Clone, Copy, Default)]
pub(crate) struct Submission {
    pub(crate) is_running: RwSignal<bool>,
    pub(crate) error: RwSignal<Option<String>>,
}

impl Submission {
    /// Does nothing while another request is running.
    pub(crate) fn send(self, request: impl Future<Output = Result<(), ApiError>> + 'static) {
        if self.is_running.get_untracked() {
            return;
        }

        self.is_running.set(true);
        spawn_local(async move {
            if let Err(error) = request.await {
                let _ = self.is_running.try_set(false);
                let _ = self.error.try_set(Some(error.message()));
            }
        });
    }

    pub(crate) fn error_view(self) -> impl IntoView {
        dynamic(move || self.error.get().map(|error| error_message(&error)))
    }
}

pub(crate) fn reset_password_field(field: NodeRef<Input>) {
    if let Some(field) = field.try_get_untracked().flatten() {
        field.set_value("");
        let _ = field.focus();
    }
}

#[derive(Clone, Copy, Default)]
pub(crate) struct ConfirmFields {
    pub(crate) reason: RwSignal<String>,
    pub(crate) ticket: RwSignal<String>,
    pub(crate) confirmation: RwSignal<String>,
}

impl ConfirmFields {
    /// The reason why the plan cannot be executed yet. Reactive.
    pub(crate) fn validation_error(
        self,
        requirements: &Requirements,
        confirmation: Option<&Confirmation>,
    ) -> Option<String> {
        if is_reason_missing(self.reason) {
            return Some("Enter a reason.".to_owned());
        }
        if !requirements.tickets.is_empty() && self.ticket.read().trim().is_empty() {
            return Some("Enter a ticket.".to_owned());
        }

        self.confirmation.with(|typed| {
            let confirmation = confirmation.filter(|confirmation| !confirmation.accepts(typed))?;
            Some(text::needs_confirm(
                &confirmation.expected,
                typed.trim().is_empty(),
            ))
        })
    }

    pub(crate) fn request(self, idempotency_key: String) -> ExecuteRequest {
        let value = |field: RwSignal<String>| field.read_untracked().trim().to_owned();
        ExecuteRequest {
            reason: value(self.reason),
            idempotency_key,
            confirm: value(self.confirmation),
            ticket: Some(value(self.ticket)).filter(|ticket| !ticket.is_empty()),
        }
    }
}

#[derive(Clone, Copy)]
pub(crate) struct ConfirmForm {
    pub(crate) testid_prefix: &'static str,
    pub(crate) fields: ConfirmFields,
    pub(crate) requirements: Memo<Option<(Requirements, Option<Confirmation>)>>,
    /// Why the plan cannot be executed; `None` if it can.
    pub(crate) disabled_reason: Signal<Option<String>>,
    /// Also applies to the ticket.
    pub(crate) is_reason_read_only: Signal<bool>,
    pub(crate) is_confirmation_disabled: Signal<bool>,
    pub(crate) button: Signal<String>,
    pub(crate) destructive: bool,
    pub(crate) execute: Callback<()>,
    pub(crate) cancel: Callback<()>,
}

/// `notes` are shown between the fields and the buttons.
pub(crate) fn confirm_form(form: ConfirmForm, notes: AnyView) -> AnyView {
    let ConfirmForm {
        testid_prefix,
        fields,
        requirements,
        disabled_reason,
        is_reason_read_only,
        is_confirmation_disabled,
        ..
    } = form;
    let ConfirmFields {
        reason,
        ticket,
        confirmation,
    } = fields;

    let ticket_pattern = Memo::new(move |_| {
        let tickets = requirements.get()?.0.tickets;
        (!tickets.is_empty()).then(|| tickets.join(" and "))
    });

    let ticket_label = move || {
        if ticket_pattern.with(Option::is_some) {
            "Ticket"
        } else {
            "Ticket (optional)"
        }
    };

    let expected = Memo::new(move |_| requirements.read().as_ref()?.1.clone());
    let confirmation_field = move |Confirmation { what, expected }: Confirmation| {
        view! {
            <label class="wide" title=what.to_string()>
                <span>"Type " <code class="expected">{expected}</code> " to confirm"</span>
                <input
                    class="mono"
                    autocomplete="off"
                    autocapitalize="off"
                    spellcheck="false"
                    required=true
                    data-testid=format!("{testid_prefix}-confirm")
                    bind:value=confirmation
                    prop:disabled=is_confirmation_disabled
                />
            </label>
        }
    };

    let step_up = move || {
        let required = requirements
            .read()
            .as_ref()
            .is_some_and(|(requirements, _)| requirements.step_up_ms.is_some());
        required.then(|| {
            view! { <p class="quiet" data-testid=format!("{testid_prefix}-needs-proof")>"You will be asked to confirm your identity."</p> }
        })
    };

    let first = NodeRef::new();
    focus_field_on_mount(first);

    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        if disabled_reason.with_untracked(Option::is_none) {
            form.execute.run(());
        }
    };

    view! {
        <form class="sheet-form" on:submit=submit>
            <div class="answers">
                <label>
                    <span>"Reason, for the audit log"</span>
                    <input
                        autocomplete="off"
                        maxlength="500"
                        required=true
                        placeholder="What happened?"
                        node_ref=first
                        data-testid=format!("{testid_prefix}-reason")
                        bind:value=reason
                        prop:readOnly=is_reason_read_only
                    />
                </label>
                <label>
                    <span>{dynamic(ticket_label)}</span>
                    <input
                        autocomplete="off"
                        spellcheck="false"
                        maxlength="100"
                        placeholder=move || ticket_pattern.get()
                        data-testid=format!("{testid_prefix}-ticket")
                        prop:required=move || ticket_pattern.with(Option::is_some)
                        bind:value=ticket
                        prop:readOnly=is_reason_read_only
                    />
                </label>
                {dynamic(move || expected.get().map(confirmation_field))}
            </div>
            {notes}
            {dynamic(step_up)}
            <div class="sheet-actions">
                <button
                    type="submit"
                    class=if form.destructive { "button danger" } else { "button solid" }
                    data-testid=format!("{testid_prefix}-execute")
                    prop:disabled=move || disabled_reason.with(Option::is_some)
                >
                    {form.button}
                </button>
                {button(format!("{testid_prefix}-cancel"), "Cancel", move || form.cancel.run(()))}
                <span class="soft disabled-reason" aria-live="polite" data-testid=format!("{testid_prefix}-missing")>
                    {dynamic(move || disabled_reason.get())}
                </span>
            </div>
        </form>
    }
    .into_any()
}

pub(crate) fn problem_banner(
    level: Level,
    testid: &'static str,
    title: &str,
    body: &str,
    buttons: AnyView,
) -> AnyView {
    view! {
        <div class=format!("banner {}", level_class(level)) role="alert" data-testid=testid>
            {level_mark(level)}
            <div>
                <p class="strong">{title.to_owned()}</p>
                <p>{prose(body)}</p>
            </div>
            {buttons}
        </div>
    }
    .into_any()
}

pub(crate) fn step_up_banner(testid: &'static str, execute: impl Fn() + Copy + 'static) -> AnyView {
    view! {
        <div class="banner info wide" role="alert" data-testid=testid>
            {level_mark(Level::Info)}
            <div>
                <p class="strong">"Confirm your identity"</p>
                <p>"The action needs a recent sign-in."</p>
                {step_up_form(execute)}
            </div>
        </div>
    }
    .into_any()
}

/// `done` is called after the password was accepted, or when the user clicks Continue after an OIDC step-up.
pub(crate) fn step_up_form(done: impl Fn() + Copy + 'static) -> AnyView {
    let user = expect_context::<CurrentUser>();
    match user.session().map(|session| session.mode) {
        Some(AuthMode::Oidc) => provider_form(done),
        _ => password_form(done),
    }
}

fn password_form(done: impl Fn() + Copy + 'static) -> AnyView {
    let user = expect_context::<CurrentUser>();
    let field = NodeRef::<Input>::new();
    let submission = Submission::default();
    let name = user
        .with(|session| session.name.clone())
        .unwrap_or_default();

    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        let password = field
            .get_untracked()
            .map(|field| field.value())
            .unwrap_or_default();
        if password.is_empty() {
            submission
                .error
                .set(Some("Enter your password.".to_owned()));
            return;
        }

        submission.send(async move {
            let response = api::step_up(&StepUpRequest { password }).await;
            user.set_session(response.inspect_err(|_| reset_password_field(field))?);
            // The user may have cancelled the action in the meantime.
            if !submission.is_running.is_disposed() {
                done();
            }
            Ok(())
        });
    };

    Effect::new(move || set_focus(field.get()));
    view! {
        <form class="step-up" on:submit=submit data-testid="prove">
            // Tells password managers which account it is.
            <input class="hidden-label" name="username" autocomplete="username" tabindex="-1" aria-hidden="true" aria-label="User name" readonly=true prop:value=name/>
            <label>
                <span>"Password"</span>
                <input
                    node_ref=field
                    type="password"
                    name="password"
                    autocomplete="current-password"
                    required=true
                    data-testid="prove-password"
                />
            </label>
            <div role="alert">{submission.error_view()}</div>
            <button type="submit" class="button solid" data-testid="prove-execute" prop:disabled=move || submission.is_running.get()>
                "Confirm"
            </button>
        </form>
    }
    .into_any()
}

const PROVIDER_URL: &str = "/oidc/start?again=true";

/// The provider opens in a new tab, so that the dialog stays open.
fn provider_form(done: impl Fn() + Copy + 'static) -> AnyView {
    view! {
        <div class="step-up" data-testid="prove">
            <p class="soft">{text::STEP_UP_PROVIDER_BODY}</p>
            <div class="sheet-actions">
                <a class="button solid" href=site_url(PROVIDER_URL) target="_blank" rel="noopener">
                    "Open identity provider"
                </a>
                {button("prove-execute", "Continue", done)}
            </div>
        </div>
    }
    .into_any()
}
