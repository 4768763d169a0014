//! Finds where the content of a znode's data begins, for code that recognises its format. The data
//! itself is never changed.

/// Returns the data without a byte order mark and white space at its start.
#[inline]
pub fn without_padding(data: &[u8]) -> &[u8] {
    data.strip_prefix("\u{feff}".as_bytes())
        .unwrap_or(data)
        .trim_ascii_start()
}

/// Like [`without_padding`], for data that is text.
pub fn text_without_padding(text: &str) -> &str {
    &text[text.len() - without_padding(text.as_bytes()).len()..]
}
