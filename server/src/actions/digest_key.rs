//! The secret in the digests of plans. A digest covers masked data and password hashes. Without the secret, a restricted user could
//! find a short value by brute force.

use std::path::Path;

use zooscope_host::error_chain;
use zooscope_host::secret::{Secret, random_id, sha256_hex};
use zooscope_host::storage::write_atomic;

use super::ActionContext;

const FILE: &str = "digest-key";

/// Reads the key from the data folder, or creates it. It outlives a restart, because the commit marker of a repeated request is derived
/// from its digest.
pub fn load_digest_key(data_dir: &Path) -> Secret {
    let path = data_dir.join(FILE);
    if let Ok(key) = Secret::from_file(&path) {
        return key;
    }

    let key = Secret::new(random_id());
    // The console must also start on a full disk.
    if let Err(error) = write_atomic(&path, key.expose().as_bytes()) {
        tracing::warn!(error = %error_chain(&error), "cannot save the key for digests; they will change with the next restart");
    }
    key
}

impl ActionContext {
    /// The `salt` of all plans in this cluster.
    pub(super) fn digest_salt(&self) -> String {
        format!("{}/{}", self.app.digest_key.expose(), self.name())
    }
}

/// The digest of a plan that cannot be undone.
pub(super) fn without_undo(digest: &str) -> String {
    sha256_hex(format!("{digest} without undo").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_is_random_and_survives_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let other_folder = tempfile::tempdir().unwrap();

        let key = load_digest_key(folder.path());
        assert_eq!(load_digest_key(folder.path()), key);
        assert_ne!(load_digest_key(other_folder.path()), key);
    }
}
