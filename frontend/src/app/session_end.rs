//! Handles the end of the user's session.
//!
//! A page without unsaved input is left for the sign-in page, which removes all data from memory.
//! Any other page stays loaded under a cover, because its input exists only in memory. The cover
//! goes away when the same user signs in again. For another user, the page is loaded afresh.

use leptos::prelude::*;
use web_sys::{Element, KeyboardEvent};
use zooscope_protocol::AuthMode;

use crate::browser::{closest_target, find_element};
use crate::components::{button, open_on_mount, when};
use crate::pages::sign_in::password_form;
use crate::router::{redirect_to_sign_in, sign_in_url};
use crate::state::{CurrentUser, Drafts, Stream};
use crate::{api, text};

/// The attribute of `body` with which the style sheet hides the page under the cover.
const COVERED_ATTRIBUTE: &str = "data-covered";

/// Follows the session, and renders the cover while it is needed.
pub(super) fn session_end() -> impl IntoView {
    let user = expect_context::<CurrentUser>();
    let stream = expect_context::<Stream>();
    let drafts = expect_context::<Drafts>();
    let edited_forms = follow_edited_forms();
    let is_covered = RwSignal::new(false);

    Effect::new(move || {
        if !api::signed_out().get() || is_covered.get_untracked() {
            return;
        }

        // A guest's link works only once, so a guest cannot return as the same user.
        let mode = untrack(|| user.with(|session| session.mode));
        let can_return = !matches!(mode, None | Some(AuthMode::Key | AuthMode::Invitation));
        let has_input = drafts.has_any()
            || find_element("dialog[open]:not(.menu)").is_some()
            || edited_forms.with_value(|forms| forms.iter().any(|form| form.is_connected()));

        if can_return && has_input {
            is_covered.set(true);
            // Another tab may have signed in since the request was refused.
            user.reload();
        } else {
            drafts.clear();
            redirect_to_sign_in();
        }
    });

    // The page belongs to the user who loaded it. If another user signs in, the page reloads, so
    // that no draft reaches that user.
    Effect::new(move |owner: Option<Option<String>>| {
        let subject = user.with(|session| session.subject.clone())?;
        let owner = owner.flatten().unwrap_or_else(|| subject.clone());

        if subject != owner {
            is_covered.set(true);
            drafts.clear();
            let _ = window().location().reload();
        } else if is_covered.get_untracked() {
            api::signed_out().set(false);
            is_covered.set(false);
            stream.reconnect_now();
        }
        Some(owner)
    });

    when(move || is_covered.get(), cover)
}

/// Collects the forms outside dialogs in which the user has entered something. A form that was
/// saved or cancelled is not connected to the document any more.
fn follow_edited_forms() -> StoredValue<Vec<Element>, LocalStorage> {
    let forms = StoredValue::new_local(Vec::<Element>::new());

    let _ = window_event_listener_untyped("input", move |event| {
        if let Some(form) = closest_target(&event, "form:not(dialog *)") {
            forms.update_value(|forms| {
                forms.retain(|known| known.is_connected() && *known != form);
                forms.push(form);
            });
        }
    });
    forms
}

fn cover() -> AnyView {
    let user = expect_context::<CurrentUser>();
    let drafts = expect_context::<Drafts>();
    let dialog = open_on_mount();

    set_page_hidden(true);
    let focus_listener = window_event_listener(leptos::ev::focus, move |_| user.reload());
    on_cleanup(move || {
        set_page_hidden(false);
        focus_listener.remove();
    });

    // No key may reach the page. Escape would also close a dialog under the cover.
    let handle_key = |event: KeyboardEvent| {
        event.stop_propagation();
        if event.key() == "Escape" {
            event.prevent_default();
        }
    };
    // A browser does not always let a page refuse to close a dialog, for example on Android's back
    // gesture.
    let reopen = move |_: web_sys::Event| {
        if let Some(dialog) = dialog.try_get_untracked().flatten() {
            let _ = dialog.show_modal();
        }
    };
    let discard = move || {
        drafts.clear();
        redirect_to_sign_in();
    };

    let sign_in = match untrack(|| user.with(|session| session.mode)) {
        Some(AuthMode::Static) => {
            password_form(move |session| user.set_session(session)).into_any()
        }
        _ => new_tab_link(),
    };

    view! {
        <dialog
            class="session-cover"
            aria-label="Your session has ended"
            data-testid="sign-in"
            node_ref=dialog
            on:keydown=handle_key
            on:cancel=|event: web_sys::Event| event.prevent_default()
            on:close=reopen
        >
            <div class="sign-in-page">
                <div class="sign-in-card">
                    <h1>"Your session has ended"</h1>
                    <p class="soft">{text::SESSION_ENDED_BODY}</p>
                    {sign_in}
                    {button("discard-input", "Discard changes", discard)}
                </div>
            </div>
        </dialog>
    }
    .into_any()
}

/// A provider or a proxy signs users in on pages of its own, which would replace this one.
fn new_tab_link() -> AnyView {
    view! {
        <div class="sign-in-form">
            <p class="soft">"The sign-in opens in a new tab. Return to this one afterwards."</p>
            <a class="button solid" href=sign_in_url(None) target="_blank" rel="noopener" autofocus=true data-testid="sign-in-tab">
                "Sign in"
            </a>
        </div>
    }
    .into_any()
}

fn set_page_hidden(is_hidden: bool) {
    if let Some(body) = document().body() {
        let _ = body.toggle_attribute_with_force(COVERED_ATTRIBUTE, is_hidden);
    }
}
