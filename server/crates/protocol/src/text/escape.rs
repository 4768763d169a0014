//! Shows untrusted text: characters that are invisible or change how other text looks are escaped.

use std::borrow::Cow;

use percent_encoding::percent_decode_str;

/// Returns whether a character must be escaped. This applies to control characters, and to
/// characters that change the direction of text, have no width, or are drawn as nothing. Line
/// breaks and tabs are not escaped.
pub fn is_invisible(c: char) -> bool {
    match c {
        '\n' | '\r' | '\t' => false,
        c if c.is_control() => true,
        // These are the soft hyphen, joiners and fillers.
        '\u{ad}' | '\u{34f}' | '\u{115f}' | '\u{1160}' | '\u{17b4}' | '\u{17b5}' | '\u{3164}'
        | '\u{ffa0}' => true,
        // These are Arabic, Syriac and Mongolian marks that belong to no letter.
        '\u{600}'..='\u{605}'
        | '\u{61c}'
        | '\u{6dd}'
        | '\u{70f}'
        | '\u{890}'
        | '\u{891}'
        | '\u{8e2}'
        | '\u{180b}'..='\u{180f}' => true,
        // These characters have no width, or change the direction of the text.
        '\u{200b}'..='\u{200f}'
        | '\u{2028}'..='\u{202e}'
        | '\u{2060}'..='\u{206f}'
        | '\u{feff}' => true,
        // These are blank Braille, variation selectors, annotations, tags, musical beams, and parts
        // of shorthand and hieroglyphs.
        '\u{2800}' | '\u{110bd}' | '\u{110cd}' | '\u{13430}'..='\u{1345f}' => true,
        '\u{fe00}'..='\u{fe0f}' | '\u{fff0}'..='\u{fffb}' | '\u{1bca0}'..='\u{1bca3}' => true,
        '\u{1d173}'..='\u{1d17a}' | '\u{e0000}'..='\u{e0fff}' => true,
        _ => false,
    }
}

/// The text with every invisible character escaped, for example as `\u{202e}`.
pub fn escape_invisible(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if is_invisible(c) {
            escaped.extend(c.escape_unicode());
        } else {
            escaped.push(c);
        }
    }

    escaped
}

/// Escapes Markdown, so that client names, reasons and paths are not rendered as markup.
pub fn escape_markdown(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in escape_invisible(text).chars() {
        match c {
            '\n' | '\r' => escaped.push(' '),
            '\\' | '`' | '*' | '_' | '[' | ']' | '<' | '>' | '#' | '|' | '~' | '&' => {
                escaped.extend(['\\', c]);
            }
            c => escaped.push(c),
        }
    }

    escaped
}

/// Quotes the text as one word of a command that operators paste into a POSIX shell or into fish.
pub fn quote_for_shell(text: &str) -> Cow<'_, str> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._-:".contains(c);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.into();
    }

    let mut word = String::from("'");
    for c in text.chars() {
        match c {
            // Inside single quotes, fish treats a backslash as an escape, but other shells don't.
            // All shells agree outside of quotes, so the character is escaped there.
            '\'' | '\\' => word.extend(['\'', '\\', c, '\'']),
            _ => word.push(c),
        }
    }
    (word + "'").into()
}

/// Decodes a URL-encoded name, such as the name of a Dubbo registration. Returns `None` if the name
/// has no escapes, or if the decoded bytes are not UTF-8.
pub fn url_decoded(name: &str) -> Option<String> {
    let decoded = name
        .contains('%')
        .then(|| percent_decode_str(name).decode_utf8().ok())??;
    (decoded != name).then(|| decoded.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invisible_characters_are_escaped() {
        assert_eq!(
            escape_invisible("a\u{202e}b\u{1b}c\n"),
            "a\\u{202e}b\\u{1b}c\n"
        );
        assert_eq!(escape_invisible("pay\u{200b}ments"), "pay\\u{200b}ments");
        assert_eq!(
            escape_invisible("b\u{fc}ro \u{90ae}\u{4ef6} \u{1f512}"),
            "b\u{fc}ro \u{90ae}\u{4ef6} \u{1f512}"
        );

        let twice = escape_invisible(&escape_invisible("a\u{feff}\u{7f}"));
        assert_eq!(
            twice,
            escape_invisible("a\u{feff}\u{7f}"),
            "escaping is idempotent"
        );
    }
}
