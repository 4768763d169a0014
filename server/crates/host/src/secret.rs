//! Secrets, random ids and hashes.

use std::fs::Metadata;
use std::io;
use std::path::Path;

use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;
use zeroize::Zeroizing;

use crate::storage::write_atomic;
use crate::{error_chain, private, text};

/// The warning about a secret that [is padded](Secret::is_padded), without its subject.
pub const PADDING_WARNING: &str =
    "begins or ends with a space, which counts as part of it; remove the space if it is a mistake";

/// A text that debug output hides, and that is overwritten in memory when it is dropped.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(Zeroizing<String>);

impl Secret {
    const MAX_FILE_BYTES: u64 = 64 * 1024;

    /// Wraps a text as a secret, without copying it.
    pub fn new(text: String) -> Self {
        Self(Zeroizing::new(text))
    }

    /// Reads a file that contains only the secret, and that other users cannot read. Spaces around
    /// the secret belong to it, but cause a warning in the log.
    ///
    /// # Errors
    /// Fails like [`read_private_file`], and also unless the file has exactly one line that
    /// is not blank.
    pub fn from_file(path: &Path) -> Result<Self, String> {
        let text = read_private_file(path)?;
        let text = Zeroizing::new(text);

        let mut lines = text.split(['\n', '\r']).filter(|it| !it.trim().is_empty());
        let (Some(line), None) = (lines.next(), lines.next()) else {
            return Err(format!(
                "`{}` must contain exactly one line, the secret",
                path.display()
            ));
        };

        let secret = Self::new(line.to_owned());
        if secret.is_padded() {
            tracing::warn!(file = %path.display(), "the secret {PADDING_WARNING}");
        }
        Ok(secret)
    }

    /// Returns whether the text begins or ends with white space. That is usually a mistake, but
    /// trimming it would break a password that really has it.
    pub fn is_padded(&self) -> bool {
        self.0.trim().len() < self.0.len()
    }

    /// Reads a key that [`random_id`] generated from a file. If the file is missing, damaged or
    /// readable by others, a new key is generated and saved. If saving fails, for example on a full
    /// disk, the error is logged and the key lasts only as long as this process.
    pub fn load_or_create(path: &Path) -> Self {
        let new = Self::new(random_id());
        let saved = Self::from_file(path).ok();
        if let Some(key) = saved.filter(|key| key.expose().len() == new.expose().len()) {
            return key;
        }

        if let Err(error) = write_atomic(path, new.expose().as_bytes()) {
            tracing::warn!(error = %error_chain(&error), "cannot save a key; it will change with the next restart");
        }
        new
    }

    /// The plain text. It must not reach a log or an error.
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Compares in constant time, so that the duration reveals nothing about the secret.
    pub fn matches(&self, text: &str) -> bool {
        sha256(self.0.as_bytes())
            .ct_eq(&sha256(text.as_bytes()))
            .into()
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Secret")
    }
}

/// Reads a file that other users cannot read.
///
/// # Errors
/// Fails like [`read_private_bytes`], and also if the file is not text.
pub fn read_private_file(path: &Path) -> Result<String, String> {
    let bytes = Zeroizing::new(read_private_bytes(path)?);
    text::decode(&bytes).map_err(|error| format!("`{}`: {error}", path.display()))
}

/// Like [`read_private_file`], for a binary file.
///
/// # Errors
/// Advice for the operator if the file is unreadable, longer than 64 KiB, or accessible to others.
pub fn read_private_bytes(path: &Path) -> Result<Vec<u8>, String> {
    if check_private(path)?.len() > Secret::MAX_FILE_BYTES {
        return Err(format!("`{}` is too long", path.display()));
    }
    std::fs::read(path).map_err(|error| unreadable(path, &error))
}

/// Fails if other users have access to the file.
pub(crate) fn check_private(path: &Path) -> Result<Metadata, String> {
    let metadata = std::fs::metadata(path).map_err(|error| unreadable(path, &error))?;

    if private::is_exposed(path).map_err(|error| unreadable(path, &error))? {
        return Err(format!(
            "`{}` can be read by others; {}",
            path.display(),
            private::repair_command(path)
        ));
    }
    Ok(metadata)
}

pub(crate) fn unreadable(path: &Path, error: &io::Error) -> String {
    format!(
        "{} cannot be read: {error}; check its path and its owner",
        describe_file(path)
    )
}

/// Describes a file for an error message, and quotes only the part of its path that exists. The
/// rest may be the secret itself, entered by mistake instead of a file name.
fn describe_file(path: &Path) -> String {
    match path.parent() {
        _ if path.exists() => format!("`{}`", path.display()),
        Some(folder) if folder.exists() => format!("the file in `{}`", folder.display()),
        _ => "the file".to_owned(),
    }
}

/// Returns the SHA-256 digest (FIPS 180-4).
pub fn sha256(bytes: &[u8]) -> [u8; 32] {
    Sha256::digest(bytes).into()
}

/// Like [`sha256`], as 64 hexadecimal digits in lower case.
pub fn sha256_hex(bytes: &[u8]) -> String {
    hex::encode(sha256(bytes))
}

/// 256 random bits as 64 hexadecimal digits.
///
/// # Panics
/// If the operating system provides no random bits.
#[expect(
    clippy::expect_used,
    reason = "a predictable id would be a security hole"
)]
pub fn random_id() -> String {
    let mut bytes = [0_u8; 32];
    getrandom::fill(&mut bytes).expect("the operating system provides random bits");
    hex::encode(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_hides_secret() {
        let secret = Secret::new("hunter2".into());
        assert!(!format!("{secret:?}").contains("hunter2"));
        assert!(secret.matches("hunter2") && !secret.matches("hunter") && !secret.matches(""));
    }

    #[test]
    fn file_that_others_can_read_is_rejected() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("secret");
        write_atomic(&path, "\u{feff}s3cret\r\n".as_bytes()).unwrap();
        assert!(Secret::from_file(&path).unwrap().matches("s3cret"));

        private::expose(&path);
        let error = Secret::from_file(&path).unwrap_err();
        assert!(error.ends_with(&private::repair_command(&path)), "{error}");
    }

    #[test]
    fn secret_loses_its_line_end_but_keeps_spaces() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("secret");
        let read = |bytes: &[u8]| {
            write_atomic(&path, bytes).unwrap();
            Secret::from_file(&path)
        };

        let utf16 = read(b"\xff\xfep\0\xe4\0\r\0\n\0\r\0\n\0").unwrap();
        assert!(utf16.matches("pä") && !utf16.is_padded());
        let padded = read(b"\npa \r\n  \r\n").unwrap();
        assert!(padded.matches("pa ") && padded.is_padded());

        let error = read(b"hunter\xe4\n").unwrap_err();
        assert!(error.contains("secret`: line 1 is not UTF-8"), "{error}");
        assert!(!error.contains("hunter"), "{error}");
    }

    #[test]
    fn saved_key_is_reused_unless_it_is_cut() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key");
        let key = Secret::load_or_create(&path);
        assert_eq!(Secret::load_or_create(&path), key);

        std::fs::write(&path, &key.expose()[..1]).unwrap();
        let new = Secret::load_or_create(&path);
        assert!(new != key && new.expose().len() == 64);
    }

    #[test]
    fn random_ids_differ() {
        assert_eq!(random_id().len(), 64);
        assert_ne!(random_id(), random_id());
    }
}
