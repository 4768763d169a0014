//! Helpers for the unit tests of several modules.

/// Writes a text to a temporary file that only its owner can read.
pub(crate) fn secret_file(text: &str) -> tempfile::NamedTempFile {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    file
}
