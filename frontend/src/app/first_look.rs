//! The banner for users with a one-time key, and the steps that enable actions.

use leptos::prelude::*;
use zooscope_protocol::AuthMode;

use crate::components::{CopyButton, card_dialog, when};
use crate::state::CurrentUser;

#[component]
pub(crate) fn FirstLookBanner() -> impl IntoView {
    let user = expect_context::<CurrentUser>();
    let is_open = RwSignal::new(false);
    let is_plain = window()
        .location()
        .protocol()
        .is_ok_and(|protocol| protocol == "http:");

    let banner = move || {
        view! {
            <section class="page-banner" aria-label="Access" data-testid="first-look">
                <p class="grow">
                    <span class="strong">{is_plain.then_some("This connection is not encrypted. ")}</span>
                    "You have read-only access."
                </p>
                <button
                    type="button"
                    class="button small live-only"
                    data-testid="enable-actions"
                    on:click=move |_| is_open.set(true)
                >
                    "Enable actions…"
                </button>
            </section>
            {when(move || is_open.get(), move || steps_dialog(is_open))}
        }
    };

    when(
        move || user.with(|user| user.mode) == Some(AuthMode::Key),
        banner,
    )
}

fn steps_dialog(is_open: RwSignal<bool>) -> AnyView {
    let host = window().location().hostname().unwrap_or_default();
    let content = view! {
        <p class="soft">"To release locks and move items, the console needs a user and a TLS certificate."</p>
        {sign_in_steps(&host, "--config FILE")}
    };

    let close = move || is_open.set(false);
    card_dialog("Enable actions", "enable-actions-dialog", close, content)
}

/// Renders the steps that set up sign-in. `flags` are the command-line flags with which the console
/// has to be restarted.
pub(super) fn sign_in_steps(host: &str, flags: &'static str) -> AnyView {
    let config = format!(
        r#"allowed_hosts = ["{host}"]

[tls]
certificate = "/etc/zooscope/tls.crt"
key = "/etc/zooscope/tls.key"

[auth]
mode = "static"

[[auth.user]]
name = "admin"
role = "admin"
password = "HASH"
"#
    );

    view! {
        <p>"1. Run " <code>"zooscope hash-password"</code> " to get the HASH."</p>
        <p>"2. Save these lines in a file with mode 600. " <CopyButton value=config.clone() what="configuration"/></p>
        <pre class="config-lines" data-testid="config-lines">{config}</pre>
        <p>"3. Restart the console with " <code>{flags}</code> "."</p>
    }
    .into_any()
}
