//! Hashes the passwords in new ACLs, and counts the entries that could be guesses of the console's
//! own ZooKeeper password.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha1::{Digest as _, Sha1};
use zooscope_cluster::zookeeper::Credentials;
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::{AclEntry, Action, Refusal};

use crate::actions::caller::Caller;

/// Returns the ID of an ACL entry in the scheme `digest`. As in ZooKeeper's
/// `DigestAuthenticationProvider`, the hash covers the user name as well as the password.
pub fn digest_id(user: &str, password: &str) -> String {
    let hash = Sha1::digest(format!("{user}:{password}"));
    format!("{user}:{}", STANDARD.encode(hash))
}

/// Replaces passwords with their hashes, so that no plan and no log contains a password.
pub(super) fn hash_passwords(acl: Vec<AclEntry>) -> Result<Vec<AclEntry>, Refusal> {
    acl.into_iter().map(hash_password).collect()
}

/// Counts each ACL entry that names one of the console's own ZooKeeper users as a password guess,
/// whether it is right or not. Call this before the ACL is examined.
pub(super) fn count_guesses(caller: &Caller, acl: &[AclEntry]) -> Result<(), Refusal> {
    let config = &caller.cluster.config;
    let is_own = |name: &str| {
        [&config.mirror_access, &config.action_access].iter().any(|access| {
            matches!(&access.credentials, Some(Credentials::Digest { user, .. }) if user == name)
        })
    };

    let guesses = &caller.app.authorizer.password_guesses;
    for entry in acl.iter().filter(|entry| entry.scheme == "digest") {
        if entry.id.split(':').next().is_some_and(is_own) {
            guesses.count(&caller.principal.subject, &entry.id)?;
        }
    }
    Ok(())
}

/// Like [`count_guesses`], for the ACLs of an action whose passwords are hashed.
pub(super) fn count_guesses_in(caller: &Caller, action: &Action) -> Result<(), Refusal> {
    match action {
        Action::SetAcl(set_acl) => count_guesses(caller, &set_acl.acl),
        Action::Batch(batch) => {
            let mut actions = batch.actions.iter();
            actions.try_for_each(|action| count_guesses_in(caller, action))
        }
        _ => Ok(()),
    }
}

fn hash_password(entry: AclEntry) -> Result<AclEntry, Refusal> {
    if entry.scheme != "password" {
        return Ok(entry);
    }

    match entry.id.split_once(':') {
        Some((user, password)) if !user.is_empty() && !password.is_empty() => {
            let id = digest_id(user, password);
            Ok(AclEntry {
                scheme: "digest".to_owned(),
                id,
                ..entry
            })
        }
        _ => Err(RequestRefusal::InvalidPasswordId.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_is_hashed_like_zookeeper_does() {
        let entry = |scheme: &str, id: &str| AclEntry {
            scheme: scheme.to_owned(),
            id: id.to_owned(),
            permissions: 1,
        };

        // This example is from the ZooKeeper Programmer's Guide.
        let hashed = hash_password(entry("password", "super:admin")).unwrap();
        assert_eq!(
            hashed,
            entry("digest", "super:xQJmxLMiHGwaqBvst5y6rkB6HQs=")
        );
        assert_eq!(
            hash_password(entry("sasl", "ana")).unwrap(),
            entry("sasl", "ana")
        );

        for id in ["ana", "ana:", ":secret"] {
            assert!(
                !hash_password(entry("password", id))
                    .unwrap_err()
                    .to_string()
                    .contains(id),
                "{id}"
            );
        }
    }
}
