//! Stopping all actions, and resuming them.

use leptos::prelude::*;
use zooscope_protocol::Permission;
use zooscope_protocol::api::FreezeBody;

use crate::components::{
    Icon, Submission, dialog_head, dynamic, guarded_button, icon, is_reason_missing, modal, prose,
};
use crate::state::{CurrentUser, Permissions};
use crate::{api, text};

/// `Some(true)` while the dialog for stopping is open, `Some(false)` for resuming.
pub(crate) type FreezeDialogState = RwSignal<Option<bool>>;

pub(crate) fn freeze_disabled_reason(on: bool) -> impl Fn() -> Option<String> + Copy + Send + Sync {
    let permissions = expect_context::<Permissions>();
    move || {
        permissions.disabled_reason(
            "/",
            if on {
                Permission::Freeze
            } else {
                Permission::Unfreeze
            },
        )
    }
}

#[component]
pub(crate) fn FreezeBanner(freeze_dialog_state: FreezeDialogState) -> impl IntoView {
    let user = expect_context::<CurrentUser>();
    let reason = Memo::new(move |_| user.freeze_reason());

    dynamic(move || {
        reason.get().map(|reason| {
            view! {
                <div class="page-banner" role="alert" data-testid="frozen">
                    {icon(Icon::STOP)}
                    <p class="grow">
                        <span class="strong">"All actions are stopped"</span> " · " {prose(&reason)}
                    </p>
                    {guarded_button("unfreeze-button", "Resume actions…", freeze_disabled_reason(false), move || {
                        freeze_dialog_state.set(Some(false));
                    })}
                </div>
            }
        })
    })
}

pub(crate) fn freeze_dialog(on: bool, freeze_dialog_state: FreezeDialogState) -> AnyView {
    let user = expect_context::<CurrentUser>();
    let title = if on {
        "Stop all actions"
    } else {
        "Resume actions"
    };

    let body = if on {
        text::FREEZE_BODY
    } else {
        "All users can execute actions again."
    };
    let reason = RwSignal::new(String::new());
    let submission = Submission::default();
    let close = move || freeze_dialog_state.set(None);
    let missing = move || is_reason_missing(reason);

    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        if missing() {
            return;
        }

        let body = FreezeBody {
            on,
            reason: reason.get_untracked().trim().to_owned(),
        };

        submission.send(async move {
            user.set_session(api::freeze(&body).await?);
            close();
            Ok(())
        });
    };

    let content = view! {
        <form class="card sheet-form plain" on:submit=submit>
            {dialog_head(view! { <h2>{title}</h2> }, close)}
            <p class="soft">{body}</p>
            <label>
                <span>"Reason, for the audit log"</span>
                <textarea
                    rows="2"
                    maxlength="500"
                    required=true
                    autofocus=true
                    placeholder="Why are you doing this?"
                    data-testid="freeze-reason"
                    bind:value=reason
                ></textarea>
            </label>
            <div role="alert">{submission.error_view()}</div>
            <div class="sheet-actions">
                <button
                    type="submit"
                    class="button"
                    class:danger=on
                    data-testid="freeze-execute"
                    prop:disabled=move || missing() || submission.is_running.get()
                >
                    {title}
                </button>
                <span class="soft" aria-live="polite">{dynamic(move || missing().then_some("Enter a reason."))}</span>
            </div>
        </form>
    };

    modal("ask", title, "freeze-dialog", close, content)
}
