//! Authenticates callers, authorizes their actions, and redacts the answers that they get.

use std::borrow::Cow;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use axum::http::header::AsHeaderName;
use axum::http::{HeaderMap, HeaderValue};
use zooscope_protocol::Refusal;
use zooscope_protocol::access::auth::{AuthMode, Role};
use zooscope_protocol::action::refusal::SignInRefusal;

pub mod access_key;
pub(crate) mod application_secrets;
mod audit_damage;
pub mod authenticator;
pub mod authorizer;
pub mod cookies;
pub mod freeze;
pub mod oidc;
pub mod one_time_keys;
pub mod password;
pub mod password_guesses;
pub mod permission;
pub mod policy;
mod proxy;
pub mod sessions;
pub mod settings;
pub mod sign_in_page;
pub(crate) mod throttle;
pub mod visibility;

pub use audit_damage::AuditDamage;
pub use authenticator::Authenticator;
pub use authorizer::{Authorizer, Justification, Need, Permit};
pub use permission::Permission;
pub use visibility::Visibility;

/// The subject that identifies callers who need neither a sign-in nor a key.
pub const LOOPBACK_SUBJECT: &str = "loopback";
/// The display name of a loopback caller whose system account is unknown.
pub const LOCAL_USER: &str = "local user";

/// An authenticated caller. Handlers take it from the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal {
    /// The caller's identifier, which never changes and is never reused: `loopback`, `link`,
    /// `local:NAME`, `proxy:NAME`, `oidc:ISSUER#SUBJECT`, `key:ID` or `token:NAME`.
    pub subject: String,
    /// The display name.
    pub name: String,
    pub role: Role,
    /// The client's address, as a trusted proxy reports it.
    pub address: IpAddr,
    pub mode: AuthMode,
    /// Whether the caller may approve actions regardless of their role.
    pub approver: bool,
    /// When the user last proved their identity. `None` if they never do, for example behind a
    /// proxy.
    pub authenticated_at: Option<Instant>,
    /// When the role was taken from the configuration.
    pub role_checked_at: Instant,
    /// The caller's session, or `None` if each request carries its own credentials.
    pub session: Option<SessionKey>,
    /// The hash of the `sid` of the user's session at the OpenID provider, if the provider sent
    /// one.
    pub provider_session: Option<[u8; 32]>,
    /// The hash of the API token. `None` for people.
    pub token: Option<[u8; 32]>,
}

/// The hash of a session's id.
pub type SessionKey = [u8; 32];

impl Principal {
    /// Returns the principal that is used while authentication is off, which is only possible on
    /// loopback.
    pub fn loopback(address: IpAddr, role: Role) -> Self {
        Self::new(
            AuthMode::None,
            LOOPBACK_SUBJECT.to_owned(),
            LOCAL_USER,
            role,
            address,
        )
    }

    /// Returns the principal for another user of the machine who has presented the access key.
    fn with_access_key(address: IpAddr, role: Role) -> Self {
        Self::new(
            AuthMode::None,
            "link".to_owned(),
            "link user",
            role,
            address,
        )
    }

    /// Returns a principal that has no session and is not an approver.
    fn new(mode: AuthMode, subject: String, name: &str, role: Role, address: IpAddr) -> Self {
        Self {
            subject,
            name: name.to_owned(),
            role,
            address,
            mode,
            approver: false,
            authenticated_at: None,
            role_checked_at: Instant::now(),
            session: None,
            provider_session: None,
            token: None,
        }
    }

    /// Fails unless the caller is an administrator. Use it for changes that no policy rule can
    /// allow.
    pub fn check_administrator(&self) -> Result<(), Refusal> {
        if self.role < Role::Admin {
            return Err(SignInRefusal::AdministratorRequired.into());
        }
        Ok(())
    }

    pub fn can_approve(&self) -> bool {
        self.approver || self.role == Role::Admin
    }

    pub fn authenticated_within(&self, time: Duration) -> bool {
        self.authenticated_at.is_some_and(|at| at.elapsed() <= time)
    }
}

/// The value of a header, unless it is missing, repeated or not ASCII.
pub fn single_header(headers: &HeaderMap, name: impl AsHeaderName) -> Option<&str> {
    let mut values = headers.get_all(name).iter();
    match (values.next(), values.next()) {
        (Some(value), None) => value.to_str().ok(),
        _ => None,
    }
}

/// Returns the text of a header that may contain names. nginx and oauth2-proxy send UTF-8, and
/// Apache's `mod_auth_openidc` sends ISO 8859-1.
pub fn header_text(value: &HeaderValue) -> Cow<'_, str> {
    let bytes = value.as_bytes();
    match str::from_utf8(bytes) {
        Ok(text) => text.into(),
        Err(_) => bytes.iter().copied().map(char::from).collect(),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) const LOCALHOST: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    /// Returns the principal of a user who has just signed in.
    pub(crate) fn principal(subject: &str, role: Role) -> Principal {
        let principal =
            Principal::new(AuthMode::None, subject.to_owned(), subject, role, LOCALHOST);
        Principal {
            authenticated_at: Some(Instant::now()),
            ..principal
        }
    }

    pub(super) fn headers(pairs: &[(&str, &str)]) -> HeaderMap {
        pairs
            .iter()
            .map(|(name, value)| (name.parse().unwrap(), value.as_bytes().try_into().unwrap()))
            .collect()
    }
}
