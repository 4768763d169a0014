//! The dialog behind "Invite…". It shows the form if the user can invite in the browser, and
//! otherwise explains what is needed.

use leptos::prelude::*;
use zooscope_protocol::{AuthMode, Role};

use crate::app::first_look::sign_in_steps;
use crate::app::invitations::invitations_dialog;
use crate::components::{card_dialog, config_line, dynamic};
use crate::state::CurrentUser;

const INVITE_COMMAND: &str = "zooscope invite NAME";

pub(super) fn invite_dialog(open: RwSignal<bool>) -> AnyView {
    let user = expect_context::<CurrentUser>();
    let access = Memo::new(move |_| user.with(|session| (session.mode, session.role)));

    dynamic(move || {
        let (mode, role) = access.get()?;
        Some(untrack(|| dialog_for(mode, role, open)))
    })
    .into_any()
}

fn dialog_for(mode: AuthMode, role: Role, open: RwSignal<bool>) -> AnyView {
    let sentence = |text: &'static str| view! { <p>{text}</p> }.into_any();

    let content = match mode {
        AuthMode::Static if role == Role::Admin => return invitations_dialog(open),
        AuthMode::Static | AuthMode::Invitation | AuthMode::Token => {
            sentence("Only administrators can invite viewers. Ask one for a link.")
        }
        AuthMode::Oidc | AuthMode::Proxy => sentence(
            "This console uses single sign-on. Give your colleague a role at the identity provider, then send them the address of this page.",
        ),
        AuthMode::Key => config_line(
            "To get a link for one viewer, run this on the console's machine, as its user and with its data folder:",
            INVITE_COMMAND,
        ),
        AuthMode::None => without_sign_in(),
    };

    let close = move || open.set(false);
    card_dialog("Invite a viewer", "invite-needs", close, content)
}

fn without_sign_in() -> AnyView {
    view! {
        <p class="soft">"This console has no sign-in, so only its own machine can reach it. To share it read-only:"</p>
        {config_line("1. Restart it with", "--listen 0.0.0.0:9180")}
        {config_line("2. With the same data folder, run", INVITE_COMMAND)}
        <p>"3. In the link, replace " <code>"localhost"</code> " with this machine's name."</p>
        <p class="soft">"The connection is then not encrypted, and you have read-only access too."</p>
        <details class="detection invite-steps">
            <summary>"Keep actions: set up TLS and sign-in"</summary>
            {sign_in_steps("HOST", "--config FILE --listen 0.0.0.0:9180")}
            <p>"4. Sign in, and choose Invite again."</p>
        </details>
    }
    .into_any()
}
