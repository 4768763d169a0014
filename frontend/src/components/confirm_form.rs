//! Parts of forms that confirm something: their submission, and step-up authentication.

use leptos::html::Input;
use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::AuthMode;
use zooscope_protocol::api::StepUpRequest;

use crate::api::ApiError;
use crate::browser::set_focus;
use crate::components::{button, dynamic, error_message, form_footer};
use crate::router::console_url;
use crate::state::CurrentUser;
use crate::{api, text};

/// Whether the reason is too short. The minimum length is the same as on the server. Reactive.
pub(crate) fn is_reason_missing(reason: RwSignal<String>) -> bool {
    reason.read().trim().chars().count() < 3
}

/// The state of the request that a form sends. `is_running` stays set after a success, because the
/// form then closes.
#[derive(Clone, Copy, Default)]
pub(crate) struct Submission {
    pub(crate) is_running: RwSignal<bool>,
    pub(crate) error: RwSignal<Option<String>>,
}

impl Submission {
    /// Sends `request`, unless another request is still running.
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

    /// Clears the running flag and the error. A form that stays open after a success must call
    /// this.
    pub(crate) fn reset(self) {
        self.is_running.try_set(false);
        self.error.try_set(None);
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

/// Renders the form in which the user confirms their identity. `done` is called after the password
/// was accepted, or when the user clicks Continue after an OIDC step-up.
pub(crate) fn step_up_form(done: impl Fn() + Copy + 'static) -> AnyView {
    let user = expect_context::<CurrentUser>();

    // A step-up reloads the user. Tracking that would replace the form, and `done` would never be
    // called.
    untrack(|| match user.with(|session| session.mode) {
        Some(AuthMode::Oidc) => provider_form(done),
        _ => password_form(done),
    })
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

    let main = view! {
        <button type="submit" class="button solid" data-testid="prove-execute" prop:disabled=move || submission.is_running.get()>
            "Confirm"
        </button>
    };

    Effect::new(move || set_focus(field.get()));
    view! {
        <form class="step-up" on:submit=submit data-testid="prove">
            // This hidden field tells password managers which account the password belongs to.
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
            {form_footer((), (), main)}
        </form>
    }
    .into_any()
}

const PROVIDER_URL: &str = "/oidc/start?again=true";

/// Renders the step-up form for an identity provider. The provider opens in a new tab, so that the
/// dialog stays open.
fn provider_form(done: impl Fn() + Copy + 'static) -> AnyView {
    let provider = view! {
        <a class="button solid" href=console_url(PROVIDER_URL) target="_blank" rel="noopener">"Open identity provider"</a>
    };

    view! {
        <div class="step-up" data-testid="prove">
            <p class="soft">{text::STEP_UP_PROVIDER_BODY}</p>
            {form_footer((), button("prove-execute", "Continue", done), provider)}
        </div>
    }
    .into_any()
}
