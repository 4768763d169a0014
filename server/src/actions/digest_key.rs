//! The secret in the digests of plans. A digest covers masked data and password hashes. Without the secret, a restricted user could
//! find a short value by brute force.

use std::path::Path;

use zooscope_host::secret::{Secret, sha256_hex};

const FILE: &str = "digest-key";

/// Reads the key from the data folder, or creates it. It outlives a restart, because the commit marker of a repeated request is derived
/// from its digest.
pub fn load_digest_key(data_dir: &Path) -> Secret {
    Secret::load_or_create(&data_dir.join(FILE))
}

/// The digest of a plan that cannot be undone.
pub(super) fn without_undo(digest: &str) -> String {
    sha256_hex(format!("{digest} without undo").as_bytes())
}
