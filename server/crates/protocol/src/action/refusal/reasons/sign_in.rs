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
            "open the latest link that Zooscope printed, or run `zooscope invite` on its machine; each link works only once"
        )]
        SignInLinkRequired,

        #[refusal(
            NotSignedIn,
            "you need an access link; the user who started this console, or root, can print one with `zooscope link`"
        )]
        AccessKeyRequired,

        #[refusal(NotSignedIn, "send either a token or a session cookie, not both")]
        TokenAndCookie,

        #[refusal(NotSignedIn, "the token is unknown or has expired")]
        TokenUnknown,

        #[refusal(
            Forbidden,
            "you have no role in this console; ask an administrator to add you to a group listed in `auth.proxy.roles`"
        )]
        NoProxyRole,

        #[refusal(BadRequest, "this console does not use passwords{}", sign_in_advice(*mode))]
        PasswordsDisabled { mode: AuthMode },

        #[refusal(BadLogin, "wrong user name or password")]
        WrongPassword,

        #[refusal(TooMany, "too many wrong passwords; try again in {wait_seconds} s")]
        TooManyWrongPasswords { wait_seconds: u64 },

        #[refusal(Busy, "too many users are signing in at once; try again in a moment")]
        TooManySignIns,

        #[refusal(BadLogin, "the configuration was reloaded while you were signing in; sign in again")]
        ReloadedDuringSignIn,

        #[refusal(BadRequest, "sign in again at the provider: GET /oidc/start?again=true")]
        StepUpAtProvider,

        #[refusal(BadRequest, "this console does not use passwords")]
        StepUpWithoutPassword,

        #[refusal(NotFound, "this session was not found; it may have ended already")]
        NoSuchSignIn,

        #[refusal(NotFound, "no OpenID provider is configured")]
        NoProvider,

        #[refusal(BadRequest, "`back` must be a page of this console, for example /c/prod/locks")]
        ForeignReturnPath,

        /// This reason appears only in the audit log. The browser is redirected to the sign-in page
        /// instead.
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

        #[refusal(Forbidden, "only administrators can do this")]
        AdministratorRequired,

        #[refusal(
            NotAllowed,
            "invitations are only available with password sign-in, but `auth.mode` is {mode}"
        )]
        InvitationsDisabled { mode: AuthMode },

        #[refusal(BadRequest, "an invitation needs a name of 1 to 64 characters and a duration between 1 minute and 7 days")]
        InvalidInvitation,

        #[refusal(TooMany, "there are already {max} invitations; revoke one first")]
        TooManyInvitations { max: u32 },

        #[refusal(NotFound, "there is no such invitation; it may have expired")]
        NoSuchInvitation,

        #[refusal(BadLogin, "this invitation has already been used, was revoked, or has expired; ask for a new one")]
        InvitationKeyUnknown,
    }
}

fn sign_in_advice(mode: AuthMode) -> &'static str {
    match mode {
        AuthMode::Proxy => "; sign in through the proxy",
        AuthMode::Oidc => "; sign in through the identity provider",
        AuthMode::Key => "; sign in with the key that the console prints",
        _ => "",
    }
}
