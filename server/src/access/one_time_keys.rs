//! One-time keys, each of which signs in one viewer. There are two kinds: the keys of invitations,
//! whose hashes are in `invitations.json`, and the key that the console prints.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use zooscope_host::error_chain;
use zooscope_host::schema::DocumentSchema;
use zooscope_host::secret::{Secret, random_id, sha256_hex};
use zooscope_host::storage::{FileError, write_atomic};
use zooscope_protocol::access::invitation::{Invitation, NewInvitation};
use zooscope_protocol::action::refusal::{RequestRefusal, SignInRefusal};
use zooscope_protocol::{Refusal, Timestamp};

use super::Principal;
use crate::clock;

pub(crate) const FILE: &str = "invitations.json";
pub(crate) const SCHEMA: DocumentSchema = DocumentSchema { steps: &[] };
const MAX_INVITATIONS: u32 = 100;
const MAX_GUEST_CHARS: usize = 64;
const MAX_MINUTES: u32 = 7 * 24 * 60;

#[derive(Debug)]
pub struct OneTimeKeys {
    path: PathBuf,
    invitations: Mutex<Vec<SavedInvitation>>,
    printed: watch::Sender<Secret>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct SavedInvitation {
    invitation: Invitation,
    /// The subject of the user who created the invitation.
    author: String,
    key_hash: String,
}

/// Validates a request for an invitation, and builds the invitation. It gets its key only in
/// [`OneTimeKeys::add`].
pub fn draft_invitation(
    request: &NewInvitation,
    author: &Principal,
) -> Result<Invitation, Refusal> {
    let guest = request.guest.trim();
    let is_name =
        (1..=MAX_GUEST_CHARS).contains(&guest.chars().count()) && !guest.contains(char::is_control);
    if !is_name || !(1..=MAX_MINUTES).contains(&request.minutes) {
        return Err(SignInRefusal::InvalidInvitation.into());
    }

    Ok(Invitation {
        id: guest_id(),
        guest: guest.to_owned(),
        invited_by: author.name.clone(),
        expires: from_now(Duration::from_secs(60) * request.minutes),
        is_used: false,
    })
}

pub(super) fn guest_id() -> String {
    random_id()[..16].to_owned()
}

fn from_now(duration: Duration) -> Timestamp {
    Timestamp(clock::now().0 + duration.as_millis() as i64)
}

impl OneTimeKeys {
    /// Loads the saved invitations. A damaged file counts as empty.
    pub(super) fn open(data_dir: &Path) -> Self {
        let path = data_dir.join(FILE);
        let invitations = SCHEMA.read_or_default(&path);

        Self {
            path,
            invitations: Mutex::new(invitations),
            printed: watch::Sender::new(Secret::new(random_id())),
        }
    }

    /// Subscribes to the key that the console prints in the mode `key`. A new key replaces it each
    /// time it is used.
    pub fn printed(&self) -> watch::Receiver<Secret> {
        self.printed.subscribe()
    }

    /// Returns whether `key` is the printed key. If it is, a new key replaces it.
    pub(super) fn redeem_printed(&self, key: &str) -> bool {
        self.printed.send_if_modified(|valid| {
            let is_valid = valid.matches(key);
            if is_valid {
                *valid = Secret::new(random_id());
            }
            is_valid
        })
    }

    /// Returns the invitations, oldest first.
    pub fn invitations(&self) -> Vec<Invitation> {
        self.with(|all| all.iter().map(|saved| saved.invitation.clone()).collect())
    }

    /// Saves an invitation, and returns its key.
    pub fn add(&self, invitation: Invitation, author: &Principal) -> Result<Secret, Refusal> {
        let key = Secret::new(random_id());
        let saved = SavedInvitation {
            invitation,
            author: author.subject.clone(),
            key_hash: sha256_hex(key.expose().as_bytes()),
        };

        self.with(|all| {
            if all.len() >= MAX_INVITATIONS as usize {
                return Err(SignInRefusal::TooManyInvitations {
                    max: MAX_INVITATIONS,
                }
                .into());
            }

            all.push(saved);
            if let Err(error) = self.save(all) {
                all.pop();
                tracing::error!(error = error_chain(&error), "cannot save an invitation");
                return Err(RequestRefusal::InternalError.into());
            }
            Ok(key)
        })
    }

    /// Marks the invitation with this key as used. The invitation stays listed for
    /// `session_lifetime`, so that it can still be revoked.
    pub(super) fn redeem(&self, key: &str, session_lifetime: Duration) -> Option<Invitation> {
        let hash = sha256_hex(key.as_bytes());

        self.with(|all| {
            let saved = all
                .iter_mut()
                .find(|saved| saved.key_hash == hash && !saved.invitation.is_used)?;
            saved.invitation.is_used = true;
            saved.invitation.expires = from_now(session_lifetime);

            let used = saved.invitation.clone();
            self.save_or_delete(all);
            Some(used)
        })
    }

    /// Removes and returns the matching invitations. `matches` gets each invitation and the subject
    /// of its author.
    pub(super) fn remove(&self, matches: impl Fn(&Invitation, &str) -> bool) -> Vec<Invitation> {
        self.with(|all| {
            let removed = all.extract_if(.., |saved| matches(&saved.invitation, &saved.author));
            let removed: Vec<_> = removed.map(|saved| saved.invitation).collect();
            if !removed.is_empty() {
                self.save_or_delete(all);
            }
            removed
        })
    }

    /// Drops the expired invitations, and calls `access` with the others while it holds their lock.
    fn with<T>(&self, access: impl FnOnce(&mut Vec<SavedInvitation>) -> T) -> T {
        let mut all = self.invitations.lock();
        let now = clock::now();
        all.retain(|saved| saved.invitation.expires > now);
        access(&mut all)
    }

    fn save(&self, all: &[SavedInvitation]) -> Result<(), FileError> {
        write_atomic(&self.path, &SCHEMA.encode(&all))
    }

    /// Saves the invitations, or deletes their file if that fails, because a used key must not
    /// become valid again after a restart. Deleting works even on a full disk.
    fn save_or_delete(&self, all: &[SavedInvitation]) {
        if self.save(all).is_err()
            && let Err(error) = std::fs::remove_file(&self.path)
            && error.kind() != ErrorKind::NotFound
        {
            tracing::error!(%error, "cannot delete invitations.json; a restart may revive an invitation");
        }
    }
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::Role;

    use super::*;
    use crate::access::tests::principal;

    #[test]
    fn expired_invitation_is_refused_and_unlisted() {
        let folder = tempfile::tempdir().unwrap();
        let keys = OneTimeKeys::open(folder.path());
        let author = principal("local:ann", Role::Admin);
        let request = NewInvitation {
            guest: "eve".to_owned(),
            minutes: 1,
        };

        let open = draft_invitation(&request, &author).unwrap();
        let expired = Invitation {
            expires: Timestamp(open.expires.0 - 60_000),
            ..open.clone()
        };
        let open_key = keys.add(open.clone(), &author).unwrap();
        let expired_key = keys.add(expired, &author).unwrap();

        assert_eq!(keys.redeem(expired_key.expose(), Duration::ZERO), None);
        assert_eq!(keys.invitations(), [open]);
        assert!(keys.redeem(open_key.expose(), Duration::ZERO).is_some());
    }
}
