//! The user menu.

use leptos::prelude::*;
use zooscope_protocol::AuthMode;
use zooscope_protocol::api::command;
use zooscope_protocol::api::request::SignInsRequest;
use zooscope_protocol::api::{SignInSession, UserBody};

use super::FrameDialogs;
use crate::app::dropdown::{Dropdown, dropdown};
use crate::app::freeze::{FreezeChange, FreezeDialogState, freeze_disabled_reason};
use crate::components::{
    Icon, card_dialog, copy_page_link, dynamic, error_message, form_footer, icon,
    segmented_control, skeleton, step_up_form, when,
};
use crate::format::{browser_name, format_duration};
use crate::router::sign_in_url;
use crate::state::{CurrentUser, Drafts, Fetch, Load, Theme, Toasts, capabilities, use_fetch};
use crate::{api, text};

/// The dialogs that the menu opens.
#[derive(Clone, Copy)]
struct MenuDialogs {
    step_up_open: RwSignal<bool>,
    sessions_open: RwSignal<bool>,
    invite_open: RwSignal<bool>,
    freeze: FreezeDialogState,
}

#[component]
pub(crate) fn UserMenu(freeze_dialog_state: FreezeDialogState) -> impl IntoView {
    let user = expect_context::<CurrentUser>();
    let open = RwSignal::new(false);
    let step_up_open = RwSignal::new(false);
    let sessions_open = RwSignal::new(false);

    let button_content = move || {
        user.session().map(|session| {
            let title = format!("{} {}", session.name, session.role);
            view! {
                {icon(Icon::PERSON)}
                <span class="user-name cut" title=title>{session.name.clone()}</span> " "
                <span class="user-role soft">{session.role.to_string()}</span>
            }
        })
    };

    let dialogs = MenuDialogs {
        step_up_open,
        sessions_open,
        invite_open: expect_context::<FrameDialogs>().invite,
        freeze: freeze_dialog_state,
    };
    let menu = move || {
        let panel = move || Some(menu_panel(&user.session()?, open, dialogs));
        dynamic(panel).into_any()
    };

    let person = Dropdown {
        testid: "person",
        label: Signal::derive(move || {
            user.with(|session| format!("{} {}", session.name, session.role))
        }),
        is_open: open,
    };

    view! {
        {dropdown(person, dynamic(button_content).into_any(), menu)}
        {when(move || step_up_open.get(), move || step_up_dialog(step_up_open))}
        {when(move || sessions_open.get(), move || sessions_dialog(sessions_open))}
    }
}

fn theme_control() -> impl IntoView {
    let theme = expect_context::<RwSignal<Theme>>();
    let options = vec![
        (Theme::System, "System"),
        (Theme::Light, "Light"),
        (Theme::Dark, "Dark"),
    ];

    view! {
        <div class="theme-choice">
            <span>"Theme"</span>
            {segmented_control("Theme", options, move || theme.get(), move |chosen| theme.set(chosen))}
        </div>
    }
}

fn menu_panel(session: &UserBody, open: RwSignal<bool>, dialogs: MenuDialogs) -> AnyView {
    let user = expect_context::<CurrentUser>();
    let toasts = expect_context::<Toasts>();
    let drafts = expect_context::<Drafts>();
    let can_step_up = matches!(session.mode, AuthMode::Static | AuthMode::Oidc);
    let can_sign_out = can_step_up || session.mode == AuthMode::Invitation;

    let press_sign_out = move |_| {
        toasts.run(async move {
            api::sign_out().await?;
            drafts.clear();
            let _ = window().location().replace(&sign_in_url(None));
            Ok(())
        });
    };

    let last_step_up = move || {
        user.ms_since_step_up().map(|elapsed| {
            view! { <dt>"Identity confirmed"</dt><dd class="num">{format_duration(elapsed)} " ago"</dd> }
        })
    };

    let press_copy_link = move |_| {
        open.set(false);
        copy_page_link(toasts);
    };

    let button =
        move |testid: &'static str, symbol: Icon, label: &'static str, dialog: RwSignal<bool>| {
            let press = move |_| {
                open.set(false);
                dialog.set(true);
            };

            view! {
                <button type="button" class="dropdown-item" data-testid=testid on:click=press>
                    {icon(symbol)} {label}
                </button>
            }
        };

    view! {
        <div class="user-menu-head">
            <p class="strong">{session.name.clone()}</p>
            <p class="soft">
                <span class="strong">{session.role.to_string()}</span> ": " {text::role_description(session.role)}
                {session.approver.then_some("; can approve requests")}
            </p>
            <p class="quiet">{text::signed_in_by(session.mode)}</p>
            <dl class="facts">{dynamic(last_step_up)}</dl>
        </div>
        {theme_control()}
        <button type="button" class="dropdown-item" data-testid="copy-page-link" on:click=press_copy_link>
            {icon(Icon::LINK)} "Copy link to this page"
        </button>
        {button("invite-item", Icon::PLUS, "Invite…", dialogs.invite_open)}
        {capabilities().audit_log.then(|| freeze_button(session, open, dialogs.freeze))}
        {can_step_up.then(|| view! {
            {button("prove-button", Icon::SHIELD, "Confirm your identity…", dialogs.step_up_open)}
            {button("sign-ins-button", Icon::SESSIONS, "Your sessions…", dialogs.sessions_open)}
        })}
        {can_sign_out.then(|| view! {
            <button type="button" class="dropdown-item" data-testid="sign-out" on:click=press_sign_out>
                {icon(Icon::LEAVE)} "Sign out"
            </button>
        })}
    }
    .into_any()
}

fn freeze_button(
    session: &UserBody,
    open: RwSignal<bool>,
    freeze_dialog_state: FreezeDialogState,
) -> AnyView {
    let (change, label) = match session.frozen {
        Some(_) => (FreezeChange::Resume, "Resume actions…"),
        None => (FreezeChange::Stop, "Stop all actions…"),
    };
    let disabled_reason = freeze_disabled_reason(change);

    let press = move |_| {
        open.set(false);
        freeze_dialog_state.set(Some(change));
    };

    view! {
        <span title=disabled_reason>
            <button
                type="button"
                class="dropdown-item"
                data-testid="freeze-button"
                prop:disabled=move || disabled_reason().is_some()
                aria-description=disabled_reason
                on:click=press
            >
                {icon(Icon::STOP)} {label}
            </button>
        </span>
    }
    .into_any()
}

fn step_up_dialog(step_up_open: RwSignal<bool>) -> AnyView {
    let close = move || step_up_open.set(false);
    let content = view! {
        <p class="soft">{text::STEP_UP_BODY}</p>
        {step_up_form(close)}
    };
    card_dialog("Confirm your identity", "prove-dialog", close, content)
}

#[derive(Clone, Copy)]
struct UserSessions {
    sessions: Fetch<Vec<SignInSession>>,
    working: RwSignal<bool>,
    toasts: Toasts,
}

fn sessions_dialog(open: RwSignal<bool>) -> AnyView {
    let close = move || open.set(false);
    let toasts = expect_context::<Toasts>();

    let user_sessions = UserSessions {
        sessions: use_fetch(|| Some(()), |()| api::read_console(&SignInsRequest {})),
        working: RwSignal::default(),
        toasts,
    };

    let list = move || {
        user_sessions.sessions.with(|load| match load {
            Load::Pending => skeleton(2),
            Load::Failed(error) => error_message(&error.message()).into_any(),
            Load::Ready(sessions) => {
                let rows: Vec<_> = sessions
                    .iter()
                    .map(|session| session_row(session, user_sessions))
                    .collect();
                view! { <ul class="sign-ins">{rows}</ul> }.into_any()
            }
        })
    };

    let others = move || {
        let has_others = user_sessions
            .sessions
            .value(|all| all.iter().any(|session| !session.current))?;
        has_others.then(|| form_footer((), (), end_button(None, user_sessions)))
    };

    let content = view! {
        <p class="soft">{text::SIGN_INS_BODY}</p>
        {dynamic(list)}
        {dynamic(others)}
    };
    card_dialog("Your sessions", "sign-ins-dialog", close, content)
}

impl UserSessions {
    /// Ends the sign-in session with this ID, or all other sessions if `id` is `None`.
    fn end(self, id: Option<String>) {
        self.toasts.run_exclusive(self.working, async move {
            let (result, message) = match &id {
                Some(id) => (
                    api::send_console(command::EndSignIn { id: id.clone() }, &()).await,
                    "Session ended.",
                ),
                None => (
                    api::send_console(command::EndOtherSignIns {}, &()).await,
                    "All other sessions ended.",
                ),
            };

            self.sessions.refetch();
            result.map(|()| self.toasts.show_success(message))
        });
    }
}

fn session_row(session: &SignInSession, user_sessions: UserSessions) -> impl IntoView + use<> {
    let agent = if session.agent.trim().is_empty() {
        "Unknown client".to_owned()
    } else {
        session.agent.clone()
    };

    let times = format!(
        "signed in {} ago, last used {} ago, expires in {}",
        format_duration(session.age_ms),
        format_duration(session.unused_ms),
        format_duration(session.left_ms)
    );

    let end = match session.current {
        true => view! { <span class="chip">"this browser"</span> }.into_any(),
        false => end_button(Some(session.id.clone()), user_sessions).into_any(),
    };

    view! {
        <li class="sign-in-row" data-testid="sign-in-row" data-current=session.current.to_string()>
            <div class="grow">
                <p class="cut" title=agent.clone()>{browser_name(&agent)}</p>
                <p class="soft"><span class="mono">{session.address.to_string()}</span> " · " {times}</p>
            </div>
            {end}
        </li>
    }
}

fn end_button(id: Option<String>, user_sessions: UserSessions) -> impl IntoView {
    let (label, testid) = match id {
        Some(_) => ("End session", "end-session"),
        None => ("End all other sessions", "end-other-sessions"),
    };

    view! {
        <button
            type="button"
            class="button small"
            data-testid=testid
            aria-disabled=move || user_sessions.working.get().to_string()
            on:click=move |_| user_sessions.end(id.clone())
        >
            {label}
        </button>
    }
}
