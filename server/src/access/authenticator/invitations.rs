//! Redeems the keys in sign-in links, and revokes invitations together with the sessions of their
//! guests.

use std::net::IpAddr;

use zooscope_protocol::access::auth::{AuthMode, Role};
use zooscope_protocol::access::invitation::Invitation;

use super::Authenticator;
use crate::access::one_time_keys::guest_id;
use crate::access::settings::Auth;
use crate::access::{LOOPBACK_SUBJECT, Principal};

impl Authenticator {
    /// Checks the key in a sign-in link, and returns its principal. A one-time key cannot be used
    /// again afterwards.
    pub fn redeem_key(&self, key: &str, address: IpAddr) -> Option<Principal> {
        let mode = match self.mode {
            AuthMode::None => return self.check_access_key(key, address),
            AuthMode::Key => AuthMode::Key,
            AuthMode::Static => AuthMode::Invitation,
            _ => return None,
        };
        let guest = |id: &str, name: &str| {
            Principal::new(mode, guest_subject(id), name, Role::Viewer, address)
        };

        if mode == AuthMode::Key && self.keys.redeem_printed(key) {
            return Some(guest(&guest_id(), "guest"));
        }

        // A guest's name gets a suffix, so that the guest cannot be mistaken for a user in the
        // audit log.
        let invitation = self.keys.redeem(key, self.auth().absolute)?;
        Some(guest(
            &invitation.id,
            &format!("{} (guest)", invitation.guest),
        ))
    }

    pub(super) fn is_invited(&self, subject: &str) -> bool {
        let invitations = self.keys.invitations();
        invitations
            .iter()
            .any(|invitation| guest_subject(&invitation.id) == subject)
    }

    /// Revokes an invitation, and signs out its guest. Returns `None` if there is no such
    /// invitation.
    pub fn revoke_invitation(&self, id: &str) -> Option<Invitation> {
        self.revoke_invitations(|invitation, _| invitation.id == id)
            .pop()
    }

    /// Revokes the invitations whose authors no longer have the right to invite.
    pub(super) fn revoke_orphaned_invitations(&self) {
        let auth = self.auth();
        self.revoke_invitations(|_, author| !may_invite(&auth, author));
    }

    fn revoke_invitations(&self, matches: impl Fn(&Invitation, &str) -> bool) -> Vec<Invitation> {
        let revoked = self.keys.remove(matches);
        for invitation in &revoked {
            self.sessions
                .end_for(&guest_subject(&invitation.id), |_, _| true);
        }
        revoked
    }
}

fn guest_subject(id: &str) -> String {
    format!("key:{id}")
}

fn may_invite(auth: &Auth, subject: &str) -> bool {
    match (auth.mode, subject.split_once(':')) {
        (AuthMode::Key, _) => subject == LOOPBACK_SUBJECT,
        (AuthMode::Static, Some(("local", name))) => auth
            .users
            .get(name)
            .is_some_and(|user| user.role == Role::Admin),
        (AuthMode::Static, Some(("token", name))) => auth
            .tokens
            .values()
            .any(|token| token.name == name && token.role == Role::Admin),
        _ => false,
    }
}
