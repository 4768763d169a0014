//! Roles, permissions, and how users are authenticated.

mod permission;

use serde::{Deserialize, Serialize};
use strum::{Display, EnumIter, EnumString, IntoStaticStr};

use crate::access::redact::nothing_to_redact;

pub use permission::Permission;

/// The permissions of a user. Each role includes the previous one.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default, Serialize, Deserialize,
)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(Display, EnumIter, EnumString, IntoStaticStr)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Role {
    /// A viewer may only read.
    #[default]
    Viewer,
    /// An operator may also release locks and move queue items.
    Operator,
    /// An administrator may also delete and change znodes.
    Admin,
}

/// How users are authenticated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(Display, EnumIter)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum AuthMode {
    /// No authentication. The console then listens on loopback only.
    #[default]
    None,
    /// Users sign in with a password from the console's configuration.
    Static,
    /// A trusted reverse proxy authenticates the users.
    Proxy,
    /// An OpenID provider authenticates the users.
    Oidc,
    /// The caller sends a bearer token.
    Token,
    /// The user signs in with the one-time key that the console prints.
    Key,
    /// The user signs in with an invitation from an administrator, in the mode `static`.
    Invitation,
}

/// Why signing in with an OpenID provider failed. The sign-in page receives the reason in its
/// parameter `?why=`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Display, EnumIter, EnumString)]
#[strum(serialize_all = "snake_case")]
pub enum SignInError {
    /// The provider does not answer correctly.
    Unreachable,
    /// Too many users sign in at once.
    Busy,
    /// This browser did not start the attempt.
    UnknownAttempt,
    /// The provider refused the user.
    Refused,
    /// The user has no role here.
    NoRole,
    /// The provider left the groups out of the token, so the user's role is unknown.
    GroupsLeftOut,
    /// The provider did not say when the user authenticated, which a step-up needs.
    NoAuthTime,
    /// The session ended before the user signed in again.
    Ended,
}

nothing_to_redact!(AuthMode, Permission, Role);

#[cfg(test)]
mod tests {
    use strum::IntoEnumIterator as _;

    use super::*;

    #[test]
    fn roles_are_ordered_and_named_as_in_json() {
        assert!(Role::Viewer < Role::Operator && Role::Operator < Role::Admin);
        for role in Role::iter() {
            assert_eq!(serde_json::to_string(&role).unwrap(), format!("\"{role}\""));
        }

        for mode in AuthMode::iter() {
            assert_eq!(serde_json::to_string(&mode).unwrap(), format!("\"{mode}\""));
        }
    }
}
