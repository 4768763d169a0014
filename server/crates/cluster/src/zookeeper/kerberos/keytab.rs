//! Reads the keys of one principal from a keytab in MIT's format.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::Path;

use krb5_gss::kerberos::keytab::{Keytab, KeytabEntry};
use zeroize::Zeroizing;
use zooscope_host::secret::read_private_bytes;

use super::Key;

const MAX_LISTED_PRINCIPALS: usize = 5;
const VERSION_BYTES: usize = 2;

/// Reads the principal's newest key for each AES cipher. Fails if the keytab has no such key.
pub(super) fn read_keys(path: &Path, name: &str, realm: &str) -> Result<Vec<Key>, String> {
    let shown = path.display();
    let file = Zeroizing::new(read_private_bytes(path)?);
    let keytab =
        Keytab::parse(&without_holes(&file)).map_err(|_| format!("`{shown}` is not a keytab"))?;

    let is_own = |entry: &KeytabEntry| entry.principal == name && entry.realm == realm;
    let (mut own, others): (Vec<_>, Vec<_>) = keytab.entries.into_iter().partition(is_own);

    // Sort the newest key of each cipher first, because `dedup_by_key` keeps the first. The time of
    // the export counts before the key version, because the version has only 8 bits here, and wraps
    // around.
    own.sort_by_key(|entry| Reverse((entry.etype as i32, entry.timestamp, entry.kvno)));
    own.dedup_by_key(|entry| entry.etype);

    let keys: Vec<Key> = own
        .into_iter()
        .filter_map(|entry| Key::new(entry.etype as i32, entry.key).ok())
        .collect();
    if !keys.is_empty() {
        return Ok(keys);
    }

    let others: BTreeSet<String> = others
        .iter()
        .map(|entry| format!("`{}@{}`", entry.principal, entry.realm))
        .collect();
    let others: Vec<String> = others.into_iter().take(MAX_LISTED_PRINCIPALS).collect();
    let hint = if others.is_empty() {
        String::new()
    } else {
        format!(", but for {}", others.join(", "))
    };
    Err(format!(
        "`{shown}` has no AES key for `{name}@{realm}`{hint}"
    ))
}

/// Returns a keytab without the holes that `ktremove` leaves, which are entries with a negative
/// length. `krb5_gss` (0.2.0) would stop reading at the first hole.
fn without_holes(file: &[u8]) -> Zeroizing<Vec<u8>> {
    let mut compact = Zeroizing::new(Vec::with_capacity(file.len()));
    let (version, mut rest) = file.split_at_checked(VERSION_BYTES).unwrap_or_default();
    compact.extend_from_slice(version);

    // Each record begins with its length in four bytes, and that length does not count those four.
    while let Some(length) = rest.first_chunk().copied().map(i32::from_be_bytes)
        && let Some((record, next)) = rest.split_at_checked(4 + length.unsigned_abs() as usize)
    {
        if length >= 0 {
            compact.extend_from_slice(record);
        }
        rest = next;
    }

    compact
}
