//! The dialog and the banners for stopping all actions and resuming them.

use leptos::prelude::*;
use zooscope_protocol::Permission;
use zooscope_protocol::api::FreezeBody;
use zooscope_protocol::api::command;

use crate::components::{
    Icon, Submission, cancel_button, card_dialog, dynamic, form_footer, guarded_button, icon,
    is_reason_missing, prose,
};
use crate::state::{CurrentUser, Permissions, Toasts};
use crate::{api, text};

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum FreezeChange {
    Stop,
    Resume,
}

/// The change that the freeze dialog asks to confirm, or `None` while the dialog is closed.
pub(crate) type FreezeDialogState = RwSignal<Option<FreezeChange>>;

pub(crate) fn freeze_disabled_reason(
    change: FreezeChange,
) -> impl Fn() -> Option<String> + Copy + Send + Sync {
    let permissions = expect_context::<Permissions>();
    let permission = match change {
        FreezeChange::Stop => Permission::Freeze,
        FreezeChange::Resume => Permission::Unfreeze,
    };

    move || permissions.disabled_reason("/", permission)
}

#[component]
pub(crate) fn FreezeBanner(freeze_dialog_state: FreezeDialogState) -> impl IntoView {
    let user = expect_context::<CurrentUser>();
    let reason = Memo::new(move |_| user.freeze_reason());

    dynamic(move || {
        let reason = reason.get()?;
        let disabled_reason = freeze_disabled_reason(FreezeChange::Resume);
        let resume = move || freeze_dialog_state.set(Some(FreezeChange::Resume));

        Some(view! {
            <div class="page-banner" role="alert" data-testid="frozen">
                {icon(Icon::STOP)}
                <p class="grow">
                    <span class="strong">"All actions are stopped"</span> " · " {prose(&reason)}
                </p>
                {guarded_button("unfreeze-button", "Resume actions…", disabled_reason, resume)}
            </div>
        })
    })
}

/// Renders the banner for a damaged audit log, which stops all actions just like a freeze.
pub(crate) fn audit_damage_banner() -> impl IntoView {
    let user = expect_context::<CurrentUser>();
    let reason = Memo::new(move |_| user.audit_damage());

    dynamic(move || {
        let reason = prose(&text::as_sentence(&reason.get()?));
        Some(view! {
            <div class="page-banner" role="alert" data-testid="audit-damaged">
                {icon(Icon::STOP)}
                <p class="grow"><span class="strong">"Actions are disabled"</span> " · " {reason}</p>
            </div>
        })
    })
}

pub(crate) fn freeze_dialog(
    change: FreezeChange,
    freeze_dialog_state: FreezeDialogState,
) -> AnyView {
    let user = expect_context::<CurrentUser>();
    let toasts = expect_context::<Toasts>();
    let is_stop = change == FreezeChange::Stop;
    let (title, body) = match change {
        FreezeChange::Stop => ("Stop all actions", text::FREEZE_BODY),
        FreezeChange::Resume => ("Resume actions", "All users can execute actions again."),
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
            on: is_stop,
            reason: reason.get_untracked().trim().to_owned(),
        };

        submission.send(async move {
            user.set_session(api::write_console(command::Freeze {}, &body).await?);
            toasts.show_success(if is_stop {
                "Stopped all actions"
            } else {
                "Resumed actions"
            });
            close();
            Ok(())
        });
    };

    let main = view! {
        <button
            type="submit"
            class=if is_stop { "button danger" } else { "button solid" }
            data-testid="freeze-execute"
            prop:disabled=move || missing() || submission.is_running.get()
        >
            {title}
        </button>
    };
    let note = dynamic(move || missing().then_some("Enter a reason of at least 3 characters."));

    let content = view! {
        <form class="sheet-form" on:submit=submit>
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
            {form_footer(note, cancel_button(close), main)}
        </form>
    };
    card_dialog(title, "freeze-dialog", close, content)
}
