//! Texts about users, permissions and approvals.

use zooscope_protocol::access::auth::SignInError;
use zooscope_protocol::action::operation::{Operation, OperationState};
use zooscope_protocol::{AuthMode, Environment, Role};

// Texts of the sign-in page.
pub const SIGN_IN_PROXY_BODY: &str = "This console expects its reverse proxy to sign users in. Open it through the proxy and try again.";
pub const KEY_REQUIRED_BODY: &str =
    "The user who started this console can print a link with the key: `zooscope link`.";
pub const SESSION_ENDED_BODY: &str =
    "Sign in again to keep your unsaved changes. They are discarded if another user signs in.";

// Texts of the user menu.
pub const STEP_UP_BODY: &str =
    "Some actions require that you have confirmed your identity recently.";
pub const STEP_UP_PROVIDER_BODY: &str =
    "Confirm your identity in the new tab, then come back and continue.";

// Texts about the user's sign-in sessions.
pub const SIGN_INS_BODY: &str =
    "These are your active sessions. If you don't recognise one, end it and change your password.";

// Texts about stopping all actions.
pub const FREEZE_BODY: &str = "Nobody can change any cluster until an administrator resumes actions. All users see your name and reason. Live data continues.";

// Texts of the review dialog.
pub const NEEDS_ANOTHER_BODY: &str = "After an administrator or another approver has approved your request, you can execute the action.";
pub const REQUEST_WAITS_BODY: &str = "An administrator or another approver decides. You can close this dialog: the request stays on the Approvals page.";
pub const REJECTED_REQUEST: &str =
    "This request was rejected. Change the reason to make a new request.";

// Texts of the Approvals page.
pub const NO_APPROVALS_BODY: &str = "Actions and jobs that need the approval of a second person appear here. Requests expire after ten minutes.";
pub const CHANGED_SINCE_REQUEST: &str =
    "This has changed since the request and cannot be approved. The requester must ask again.";

/// Returns the message for an error in the redirect from the identity provider.
pub fn sign_in_error(reason: SignInError) -> &'static str {
    match reason {
        SignInError::Unreachable => {
            "The identity provider does not respond correctly. Try again, or check the console's log."
        }
        SignInError::Busy => "Too many sign-ins at the same time. Try again in a moment.",
        SignInError::UnknownAttempt => {
            "This sign-in has expired or was started in another browser. Sign in again."
        }
        SignInError::Refused => {
            "The identity provider rejected the sign-in. Sign in again, or check the console's log."
        }
        SignInError::NoRole => "Your account has no role in this console. Ask an administrator.",
        SignInError::GroupsLeftOut => {
            "The identity provider did not send your groups, because you are in too many. Ask an administrator to send only the groups of this application."
        }
        SignInError::NoAuthTime => {
            "The identity provider does not say when you signed in, so your identity cannot be confirmed. Ask an administrator to add the claim `auth_time` to the ID token."
        }
        SignInError::Ended => "Your session has ended. Sign in again.",
    }
}

pub fn signed_in_by(mode: AuthMode) -> &'static str {
    match mode {
        AuthMode::None => "this console has no sign-in",
        AuthMode::Static => "signed in with a password",
        AuthMode::Proxy => "signed in by the proxy, which also signs you out",
        AuthMode::Oidc => "signed in by the identity provider",
        AuthMode::Key => "signed in with a one-time key",
        AuthMode::Invitation => "signed in with an invitation",
        AuthMode::Token => "signed in with a token",
    }
}

pub fn role_description(role: Role) -> &'static str {
    match role {
        Role::Viewer => "read-only access",
        Role::Operator => "can release locks and move items",
        Role::Admin => "can execute all actions that the policy allows",
    }
}

pub fn environment(environment: &Environment) -> Option<String> {
    match &environment.label {
        Some(label) if !label.trim().is_empty() => Some(label.clone()),
        _ => environment.production.then(|| "production".to_owned()),
    }
}

pub fn environment_hint(environment: &Environment) -> String {
    let label = self::environment(environment).unwrap_or_default();
    if environment.production {
        format!("{label}: every action needs a reason.")
    } else {
        format!("Environment: {label}")
    }
}

pub fn decision(request: &Operation) -> Option<String> {
    let by = request.decided_by.as_deref()?;
    let is_rejected = request.state == OperationState::Rejected;

    Some(match &request.decided_why {
        Some(reason) if is_rejected => format!("{by} rejected it: {reason}"),
        Some(reason) => format!("{by} approved it: {reason}"),
        None if is_rejected => format!("{by} rejected it."),
        None => format!("{by} approved it."),
    })
}
