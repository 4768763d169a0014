//! Hashes the passwords in new ACLs.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha1::{Digest as _, Sha1};
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::{AclEntry, Refusal};

/// ZooKeeper's `DigestAuthenticationProvider` hashes the user, too.
pub fn digest_id(user: &str, password: &str) -> String {
    let hash = Sha1::digest(format!("{user}:{password}"));
    format!("{user}:{}", STANDARD.encode(hash))
}

/// Replaces passwords by their hashes, so that they are in no plan and no log.
pub(super) fn hash_passwords(acl: Vec<AclEntry>) -> Result<Vec<AclEntry>, Refusal> {
    acl.into_iter().map(hash_password).collect()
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

        // The example of ZooKeeper's programmer's guide.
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
