//! Why a user is not authenticated.

use crate::AuthMode;
use crate::fact::Verbatim;

reasons!(
    #[code(SignInRefusalKind)]
    /// Why a user is not authenticated.
    pub enum SignInRefusal {
        Anonymous => NotSignedIn,
        SignInLinkRequired => NotSignedIn,
        AccessKeyRequired => NotSignedIn,
        TokenAndCookie => NotSignedIn,
        TokenUnknown => NotSignedIn,
        NoProxyRole => Forbidden,
        PasswordsDisabled { mode: AuthMode } => BadRequest,
        WrongPassword => BadLogin,
        TooManyWrongPasswords { wait_seconds: u64 } => TooMany,
        TooManySignIns => Busy,
        ReloadedDuringSignIn => BadLogin,
        StepUpAtProvider => BadRequest,
        StepUpWithoutPassword => BadRequest,
        NoSuchSignIn => NotFound,
        NoProvider => NotFound,
        ForeignReturnPath => BadRequest,
        /// Only in the audit log. The browser is sent to the sign-in page.
        ProviderLoginFailed { error: Verbatim } => BadLogin,
        ProviderKeysUnreachable => Unreachable,
        LogoutTokenMissing => BadRequest,
        LogoutTokenInvalid => BadRequest,
        TooManyLogouts => Busy,
        AdministratorRequired => Forbidden,
        InvitationsDisabled { mode: AuthMode } => NotAllowed,
        InvalidInvitation => BadRequest,
        TooManyInvitations { max: u32 } => TooMany,
        NoSuchInvitation => NotFound,
        InvitationKeyUnknown => BadLogin,
    }
);
