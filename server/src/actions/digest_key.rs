//! The secret key that goes into the digests of plans. A digest covers masked data and password
//! hashes, so without the key a restricted user could find a short value by brute force.

use std::path::Path;

use zooscope_host::secret::{Secret, sha256_hex};

const FILE: &str = "digest-key";

/// Reads the key from the data folder, or creates it. The key must survive a restart, because the
/// name of a commit marker, the znode that shows that a transaction has run, depends on the digest.
/// A repeated request must arrive at the same name.
pub fn load_digest_key(data_dir: &Path) -> Secret {
    Secret::load_or_create(&data_dir.join(FILE))
}

/// Derives the digest that a plan gets if it cannot be undone. The digest differs from the normal
/// one, so that reviewing or approving a plan that promises an undo does not authorize one without.
pub(super) fn without_undo(digest: &str) -> String {
    sha256_hex(format!("{digest} without undo").as_bytes())
}
