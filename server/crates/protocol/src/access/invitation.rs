//! Invitations: links that sign in one viewer.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// The text that precedes the invitation key in the URL of the sign-in page. Browsers do not send
/// the fragment of a URL, so the key never appears in a proxy's log.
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
    /// The ID of the invitation. The ID is not a credential.
    pub id: String,
    pub guest: String,
    /// The display name of the user who created the invitation.
    pub invited_by: String,
    /// The time at which the link expires. Once the link has been used, this is the latest time at
    /// which the guest's session ends.
    pub expires: Timestamp,
    pub is_used: bool,
}

/// The answer to `POST /invitations`. The console keeps only a hash of the key, so it cannot show
/// the link again.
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
