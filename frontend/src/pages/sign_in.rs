//! The sign-in page. It must not reveal anything about the console, its version or its users.

use leptos::html::Input;
use leptos::prelude::*;
use zooscope_protocol::AuthMode;
use zooscope_protocol::access::auth::SignInError;
use zooscope_protocol::access::invitation::{InvitationKey, KEY_FRAGMENT};
use zooscope_protocol::api::command;
use zooscope_protocol::api::request::{CurrentUserRequest, LoginMethodRequest};
use zooscope_protocol::api::{LoginMethod, LoginRequest, UserBody};

use crate::api::ApiError;
use crate::browser::set_focus;
use crate::components::{
    Icon, Submission, dynamic, error_message, prose, reset_password_field, sized_icon, skeleton,
};
use crate::router::{encode_value, parse_sign_in_error, return_url};
use crate::state::{Load, theme, use_fetch};
use crate::{api, text};

enum Visitor {
    Anonymous(LoginMethod),
    /// The visitor is signed in, but must read an error before going on.
    SignedIn,
    /// The visitor is signed in, and is being redirected to the console.
    Redirected,
}

#[component]
pub(crate) fn SignIn() -> impl IntoView {
    theme();
    document().set_title("Sign in · Zooscope");

    let attempt = RwSignal::new(0_u32);
    let try_again = move || attempt.update(|attempt| *attempt += 1);
    let visitor = use_fetch(move || Some(attempt.get()), |_| load_visitor());

    // The browser does not reload the page for a link that differs only in its fragment, so that
    // change must be handled here.
    let _ = window_event_listener_untyped("hashchange", move |_| try_again());

    let content = move || {
        visitor.with(|load| match load {
            Load::Pending | Load::Ready(Visitor::Redirected) => skeleton(3),
            Load::Failed(error) => {
                let notice = Notice {
                    title: "The console does not answer",
                    body: &error.message(),
                    button: "Try again",
                };
                notice.view(try_again)
            }
            Load::Ready(Visitor::SignedIn) => open_console_button(),
            Load::Ready(Visitor::Anonymous(method)) => method_view(method, try_again),
        })
    };

    let error = sign_in_error().map(|reason| {
        let message = error_message(text::sign_in_error(reason));
        view! { <div role="alert" data-testid="sign-in-why">{message}</div> }
    });

    view! {
        <main class="sign-in-page" data-testid="sign-in">
            <div class="sign-in-card">
                <h1 class="sign-in-brand">{sized_icon(Icon::LOGO, "28")} "Zooscope"</h1>
                {error}
                {dynamic(content)}
            </div>
        </main>
    }
}

async fn load_visitor() -> Result<Visitor, ApiError> {
    if api::read_without_waiting(&CurrentUserRequest {})
        .await
        .is_err()
    {
        let method = api::read_without_waiting(&LoginMethodRequest {}).await?;
        return Ok(Visitor::Anonymous(method));
    }
    if sign_in_error().is_some() {
        return Ok(Visitor::SignedIn);
    }

    leave_sign_in_page();
    Ok(Visitor::Redirected)
}

fn method_view(method: &LoginMethod, try_again: impl Fn() + 'static) -> AnyView {
    let fragment = window().location().hash().unwrap_or_default();
    if let Some(key) = fragment.strip_prefix(KEY_FRAGMENT) {
        return invitation_form(key.to_owned());
    }

    match (method.mode, &method.start) {
        (AuthMode::Oidc, Some(start)) => provider_link(start),
        (AuthMode::Proxy, _) => NO_PROXY_USER.view(try_again),
        (AuthMode::None, _) => KEY_REQUIRED.view(try_again),
        _ => password_form(|_| leave_sign_in_page()).into_any(),
    }
}

fn leave_sign_in_page() {
    let location = window().location();
    let back = return_url(&location.search().unwrap_or_default());
    let _ = location.replace(&back);
}

fn sign_in_error() -> Option<SignInError> {
    parse_sign_in_error(&window().location().search().unwrap_or_default())
}

fn open_console_button() -> AnyView {
    view! {
        <div class="sign-in-form">
            <button type="button" class="button" autofocus=true on:click=move |_| leave_sign_in_page()>
                "Open console"
            </button>
        </div>
    }
    .into_any()
}

fn invitation_form(key: String) -> AnyView {
    let submission = Submission::default();
    let accept = move |_| {
        let body = InvitationKey { key: key.clone() };
        submission.send(async move {
            api::write_console(command::AcceptInvitation {}, &body).await?;
            leave_sign_in_page();
            Ok(())
        });
    };

    view! {
        <div class="sign-in-form">
            <p class="soft">"You are invited to view this console. The link works once, and signs in this browser."</p>
            <div role="alert" data-testid="sign-in-said">{submission.error_view()}</div>
            <button type="button" class="button solid" data-testid="accept-invitation" on:click=accept>
                "Accept invitation"
            </button>
        </div>
    }
    .into_any()
}

/// Renders the form for a user name and a password. `done` gets the user who has signed in.
pub(crate) fn password_form(done: impl Fn(UserBody) + Copy + 'static) -> impl IntoView {
    let user = NodeRef::<Input>::new();
    let password = NodeRef::<Input>::new();
    let submission = Submission::default();

    // Password managers may fill in fields without an event. Read the fields on submit.
    let read = move |field: NodeRef<Input>| {
        field
            .get_untracked()
            .map(|field| field.value())
            .unwrap_or_default()
    };

    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        let body = LoginRequest {
            user: read(user).trim().to_owned(),
            password: read(password),
        };

        if body.user.is_empty() || body.password.is_empty() {
            submission
                .error
                .set(Some("Enter your user name and password.".to_owned()));
            let empty_field = if body.user.is_empty() { user } else { password };
            set_focus(empty_field.get_untracked());
            return;
        }

        submission.send(async move {
            let response = api::sign_in(&body).await;
            done(response.inspect_err(|_| reset_password_field(password))?);
            Ok(())
        });
    };

    // Browsers ignore `autofocus` after the page has loaded.
    Effect::new(move || set_focus(user.get()));

    view! {
        <form class="sheet-form sign-in-form" method="post" on:submit=submit aria-label="Sign in">
            <label>
                <span>"User name"</span>
                <input
                    node_ref=user
                    name="username"
                    autocomplete="username"
                    autocapitalize="none"
                    spellcheck="false"
                    autofocus=true
                    required=true
                    data-testid="sign-in-user"
                />
            </label>
            <label>
                <span>"Password"</span>
                <input
                    node_ref=password
                    type="password"
                    name="password"
                    autocomplete="current-password"
                    required=true
                    aria-describedby="sign-in-said"
                    data-testid="sign-in-password"
                />
            </label>
            <div id="sign-in-said" role="alert" data-testid="sign-in-said">{submission.error_view()}</div>
            <button
                type="submit"
                class="button solid"
                data-testid="sign-in-button"
                aria-disabled=move || submission.is_running.get().to_string()
            >
                {dynamic(move || if submission.is_running.get() { "Signing in…" } else { "Sign in" })}
            </button>
        </form>
    }
}

fn provider_link(start: &str) -> AnyView {
    let back = return_url(&window().location().search().unwrap_or_default());
    let href = format!("{start}?back={}", encode_value(&back));

    view! {
        <div class="sign-in-form">
            <p class="soft">"Sign in with your organisation's account."</p>
            <a class="button solid" href=href autofocus=true data-testid="sign-in-provider">
                "Continue to the identity provider"
            </a>
        </div>
    }
    .into_any()
}

/// The message that replaces the form if the user cannot sign in here.
struct Notice<'a> {
    title: &'static str,
    body: &'a str,
    button: &'static str,
}

const NO_PROXY_USER: Notice<'static> = Notice {
    title: "Not signed in by the proxy",
    body: text::SIGN_IN_PROXY_BODY,
    button: "Try again",
};
const KEY_REQUIRED: Notice<'static> = Notice {
    title: "You need a link with a key",
    body: text::KEY_REQUIRED_BODY,
    button: "Try again",
};

impl Notice<'_> {
    fn view(&self, press: impl Fn() + 'static) -> AnyView {
        let title = self.title;
        let body = prose(self.body);
        let label = self.button;

        view! {
            <div class="sign-in-form" data-testid="sign-in-dead-end">
                <h2>{title}</h2>
                <p class="soft">{body}</p>
                <button type="button" class="button" autofocus=true on:click=move |_| press()>{label}</button>
            </div>
        }
        .into_any()
    }
}
