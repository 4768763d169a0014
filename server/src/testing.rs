//! Helpers for the unit tests of several modules.

/// Only its owner can read it.
pub(crate) fn secret_file(text: &str) -> tempfile::NamedTempFile {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    file
}
