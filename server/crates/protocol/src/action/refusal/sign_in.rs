//! Why a user is not authenticated.

use crate::AuthMode;
use crate::fact::Verbatim;

reasons! {
    #[code(SignInRefusalKind)]
    /// Why a user is not authenticated.
    pub enum SignInRefusal {
        #[refusal(NotSignedIn, "sign in first")]
        Anonymous,

        #[refusal(
            NotSignedIn,
            "open the newest link that Zooscope has printed, or run `zooscope invite` on its machine; each link works once"
        )]
        SignInLinkRequired,

        #[refusal(
            NotSignedIn,
            "only the user who started this console gets in without its key; that user or root can print a link with `zooscope link`"
        )]
        AccessKeyRequired,

        #[refusal(NotSignedIn, "send either a token or a session cookie, not both")]
        TokenAndCookie,

        #[refusal(NotSignedIn, "the token is unknown or has expired")]
        TokenUnknown,

        #[refusal(Forbidden, "you have no role here; see `auth.proxy.roles` in the configuration")]
        NoProxyRole,

        #[refusal(BadRequest, "password login is disabled; `auth.mode` is {mode}")]
        PasswordsDisabled { mode: AuthMode },

        #[refusal(BadLogin, "wrong name or password")]
        WrongPassword,

        #[refusal(TooMany, "too many wrong passwords; try again in {wait_seconds} s")]
        TooManyWrongPasswords { wait_seconds: u64 },

        #[refusal(Busy, "too many users are signing in at once; try again in a moment")]
        TooManySignIns,

        #[refusal(BadLogin, "the configuration was reloaded while you signed in; sign in again")]
        ReloadedDuringSignIn,

        #[refusal(BadRequest, "sign in again at the provider: GET /oidc/start?again=true")]
        StepUpAtProvider,

        #[refusal(BadRequest, "users have no passwords here")]
        StepUpWithoutPassword,

        #[refusal(NotFound, "you have no such session; it may have ended already")]
        NoSuchSignIn,

        #[refusal(NotFound, "no OpenID provider is configured")]
        NoProvider,

        #[refusal(BadRequest, "`back` must be a page of this console, for example /c/prod/locks")]
        ForeignReturnPath,

        /// Only in the audit log. The browser is sent to the sign-in page.
        #[refusal(BadLogin, "{error}")]
        ProviderLoginFailed { error: Verbatim },

        #[refusal(Unreachable, "cannot fetch the provider's keys; see the server's log")]
        ProviderKeysUnreachable,

        #[refusal(BadRequest, "send a form with `logout_token`")]
        LogoutTokenMissing,

        #[refusal(BadRequest, "the logout token is not valid")]
        LogoutTokenInvalid,

        #[refusal(Busy, "too many logout requests; try again in a moment")]
        TooManyLogouts,

        #[refusal(Forbidden, "only administrators may do this")]
        AdministratorRequired,

        #[refusal(NotAllowed, "invitations need the sign-in with passwords; `auth.mode` is {mode}")]
        InvitationsDisabled { mode: AuthMode },

        #[refusal(BadRequest, "an invitation needs a name of 1 to 64 characters, and lasts 1 minute to 7 days")]
        InvalidInvitation,

        #[refusal(TooMany, "there are {max} invitations already; revoke one")]
        TooManyInvitations { max: u32 },

        #[refusal(NotFound, "there is no such invitation; it may have expired")]
        NoSuchInvitation,

        #[refusal(BadLogin, "this invitation was used or revoked, or has expired; ask for a new one")]
        InvitationKeyUnknown,
    }
}
