//! Roles, and how users are authenticated.

use serde::{Deserialize, Serialize};

/// The permissions of a user. Each role includes the previous one.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default, Serialize, Deserialize,
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// May read.
    #[default]
    Viewer,
    /// May also release locks and move items.
    Operator,
    /// May also delete and change.
    Admin,
}

/// How users are authenticated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum AuthMode {
    /// No authentication. The console then listens on loopback only.
    #[default]
    None,
    /// With a password in the console's configuration.
    Static,
    /// By a trusted reverse proxy.
    Proxy,
    /// By an OpenID provider.
    Oidc,
    /// With a bearer token.
    Token,
    /// With the one-time key that the console prints.
    Key,
}

/// Why signing in with an OpenID provider failed: `?why=` of the sign-in page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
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
    /// The session ended before the user signed in again.
    Ended,
}

impl SignInError {
    pub const ALL: [Self; 6] = [
        Self::Unreachable,
        Self::Busy,
        Self::UnknownAttempt,
        Self::Refused,
        Self::NoRole,
        Self::Ended,
    ];

    /// Its name in the URL.
    pub fn name(self) -> &'static str {
        match self {
            Self::Unreachable => "unreachable",
            Self::Busy => "busy",
            Self::UnknownAttempt => "foreign",
            Self::Refused => "refused",
            Self::NoRole => "no_role",
            Self::Ended => "ended",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|error| error.name() == name)
    }
}

impl Role {
    /// All roles, the least powerful first.
    pub const ALL: [Self; 3] = [Self::Viewer, Self::Operator, Self::Admin];

    /// Its name in JSON and in the configuration.
    pub fn name(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Operator => "operator",
            Self::Admin => "admin",
        }
    }
}

impl std::fmt::Display for Role {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(self.name())
    }
}

/// Its name in JSON and in the configuration.
impl std::fmt::Display for AuthMode {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.serialize(formatter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roles_are_ordered_and_named_as_in_json() {
        assert!(Role::Viewer < Role::Operator && Role::Operator < Role::Admin);
        for role in Role::ALL {
            assert_eq!(serde_json::to_string(&role).unwrap(), format!("\"{role}\""));
        }

        for mode in [
            AuthMode::None,
            AuthMode::Static,
            AuthMode::Proxy,
            AuthMode::Oidc,
            AuthMode::Token,
        ] {
            assert_eq!(serde_json::to_string(&mode).unwrap(), format!("\"{mode}\""));
        }
    }
}
