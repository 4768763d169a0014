//! Why a user is not authenticated.

use crate::action::refusal::SignInRefusal;
use crate::wording::Wording;

impl Wording for SignInRefusal {
    fn sentence(&self) -> String {
        let sentence = match self {
            Self::Anonymous => "sign in first",
            Self::SignInLinkRequired => {
                "open the newest link that Zooscope has printed, or run `zooscope invite` on its machine; each link works once"
            }
            Self::AccessKeyRequired => {
                "only the user who started this console gets in without its key; that user or root can print a link with `zooscope link`"
            }
            Self::TokenAndCookie => "send either a token or a session cookie, not both",
            Self::TokenUnknown => "the token is unknown or has expired",
            Self::NoProxyRole => {
                "you have no role here; see `auth.proxy.roles` in the configuration"
            }
            Self::PasswordsDisabled { mode } => {
                &format!("password login is disabled; `auth.mode` is {mode}")
            }
            Self::WrongPassword => "wrong name or password",
            Self::TooManyWrongPasswords { wait_seconds } => {
                &format!("too many wrong passwords; try again in {wait_seconds} s")
            }
            Self::TooManySignIns => "too many users are signing in at once; try again in a moment",
            Self::ReloadedDuringSignIn => {
                "the configuration was reloaded while you signed in; sign in again"
            }
            Self::StepUpAtProvider => "sign in again at the provider: GET /oidc/start?again=true",
            Self::StepUpWithoutPassword => "users have no passwords here",
            Self::NoSuchSignIn => "you have no such session; it may have ended already",
            Self::NoProvider => "no OpenID provider is configured",
            Self::ForeignReturnPath => {
                "`back` must be a page of this console, for example /c/prod/locks"
            }
            Self::ProviderLoginFailed { error } => error.text(),
            Self::ProviderKeysUnreachable => {
                "cannot fetch the provider's keys; see the server's log"
            }
            Self::LogoutTokenMissing => "send a form with `logout_token`",
            Self::LogoutTokenInvalid => "the logout token is not valid",
            Self::AdministratorRequired => "only administrators may do this",
            Self::InvitationsDisabled { mode } => {
                &format!("invitations need the sign-in with passwords; `auth.mode` is {mode}")
            }
            Self::InvalidInvitation => {
                "an invitation needs a name of 1 to 64 characters, and lasts 1 minute to 7 days"
            }
            Self::TooManyInvitations { max } => {
                &format!("there are {max} invitations already; revoke one")
            }
            Self::NoSuchInvitation => "there is no such invitation; it may have expired",
            Self::InvitationKeyUnknown => {
                "this invitation was used or revoked, or has expired; ask for a new one"
            }
            Self::TooManyLogouts => "too many logout requests; try again in a moment",
        };
        sentence.to_owned()
    }
}
