//! Responses that browsers save as files.

use axum::http::{HeaderName, header};

/// A browser that opens a download instead of saving it must not run it as a page of this site.
const SANDBOX_POLICY: &str = "default-src 'none'; frame-ancestors 'none'; sandbox";
const MAX_NAME_LENGTH: usize = 100;

/// Returns the headers that make a browser save the response as a file. Unusual characters in
/// `name` are replaced.
pub(super) fn file_headers(media_type: &str, name: &str) -> [(HeaderName, String); 3] {
    let name = safe_file_name(name);
    [
        (header::CONTENT_TYPE, media_type.to_owned()),
        (
            header::CONTENT_DISPOSITION,
            format!("attachment; filename=\"{name}\"; filename*=UTF-8''{name}"),
        ),
        (header::CONTENT_SECURITY_POLICY, SANDBOX_POLICY.to_owned()),
    ]
}

/// Turns `name` into a safe file name, which is never empty and cannot be taken for a hidden file,
/// a path or a command-line option. A long name is cut at the start, so that it keeps its
/// extension.
fn safe_file_name(name: &str) -> String {
    let name = name.replace(
        |c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c),
        "_",
    );
    match name[name.len().saturating_sub(MAX_NAME_LENGTH)..]
        .trim_start_matches(['.', '-'])
        .trim_end_matches('.')
    {
        "" => "data".to_owned(),
        name => name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_name_is_safe() {
        for (name, expected) in [
            ("config.json", "config.json"),
            ("", "data"),
            ("..", "data"),
            (".bashrc", "bashrc"),
            ("-rf", "rf"),
            ("a/b\\c\"\r\n;é", "a_b_c_____"),
            ("\u{202e}gpj.exe", "_gpj.exe"),
        ] {
            assert_eq!(safe_file_name(name), expected, "{name:?}");
        }

        assert_eq!(
            safe_file_name(&format!("{}.json", "x".repeat(1_000))).len(),
            MAX_NAME_LENGTH
        );
    }
}
