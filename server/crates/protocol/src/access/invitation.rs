//! Invitations: links that sign in one viewer.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// The key follows this in the URL of the sign-in page. Browsers send no fragment, so the key is in no log of a proxy.
pub const KEY_FRAGMENT: &str = "#invitation=";

/// The body of `POST /invitations`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NewInvitation {
    /// The name of the guest in the audit log, 1 to 64 characters.
    pub guest: String,
    /// How long the link can be opened, at most seven days.
    pub minutes: u32,
}

/// An invitation that is open, or whose guest may still be signed in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Invitation {
    /// It is not a credential.
    pub id: String,
    pub guest: String,
    /// The display name of its author.
    pub invited_by: String,
    /// The end of the link, or after its use the latest end of the guest's session.
    pub expires: Timestamp,
    pub is_used: bool,
}

/// The answer to `POST /invitations`. The console keeps only a hash of the key, so it cannot show the link again.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct InvitationLink {
    pub invitation: Invitation,
    pub link: String,
}

/// The body of `POST /login/invitation`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct InvitationKey {
    pub key: String,
}

impl fmt::Debug for InvitationLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.invitation.fmt(f)
    }
}

impl fmt::Debug for InvitationKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("InvitationKey")
    }
}
