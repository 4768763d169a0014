//! Indented JSON, and its tokens for colouring.

use serde::de::IgnoredAny;

/// Whether the text is valid JSON or, if it is `truncated`, the beginning of valid JSON. Any
/// nesting depth works, because the check does not recurse.
pub(in crate::format) fn is_valid(text: &str, truncated: bool) -> bool {
    match serde_json::from_str::<IgnoredAny>(text) {
        Ok(_) => true,
        Err(error) => truncated && error.is_eof(),
    }
}

/// Adds line breaks and indentation, and changes nothing else: the order of the keys, duplicate
/// keys and numbers stay as they are stored. Stops soon after `max` bytes.
pub(in crate::format) fn indent(text: &str, max: usize) -> String {
    let mut indented = String::new();
    let mut depth = 0_usize;
    let mut in_string = false;
    let mut escaped = false;

    for character in text.chars() {
        if indented.len() > max {
            break;
        }
        if in_string {
            // The string ends at a quote that is not escaped. `escaped` says whether the previous
            // character was a backslash that escapes this one.
            in_string = escaped || character != '"';
            escaped = character == '\\' && !escaped;
            indented.push(character);
            continue;
        }

        match character {
            '{' | '[' => {
                depth += 1;
                indented.push(character);
                start_line(&mut indented, depth);
            }
            '}' | ']' => {
                depth = depth.saturating_sub(1);
                // Removing the line break first keeps an empty `{}` or `[]` on one line.
                indented.truncate(indented.trim_end().len());
                if !indented.ends_with(['{', '[']) {
                    start_line(&mut indented, depth);
                }
                indented.push(character);
            }
            ',' => {
                indented.push(',');
                start_line(&mut indented, depth);
            }
            ':' => indented.push_str(": "),
            character if character.is_whitespace() => {}
            character => {
                in_string = character == '"';
                indented.push(character);
            }
        }
    }

    indented
}

/// The tokens of JSON that have a colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JsonToken {
    Key,
    String,
    Number,
    /// `true`, `false` or `null`.
    Word,
}

/// Whether a text begins like an object or an array. It may be truncated.
pub fn looks_like_json(text: &str) -> bool {
    let Some(content) = text.trim_start().strip_prefix(['{', '[']) else {
        return false;
    };
    content
        .trim_start()
        .starts_with(|next: char| "\"{[-".contains(next) || next.is_ascii_digit())
}

/// Splits any fragment of JSON, such as one line, into tokens without losing a character. After
/// `max` parts, the rest becomes one part.
pub fn json_tokens(text: &str, max: usize) -> Vec<(Option<JsonToken>, &str)> {
    let mut parts = Vec::new();
    let mut rest = text;

    while !rest.is_empty() {
        let (token, length) = if parts.len() < max {
            first_token(rest)
        } else {
            (None, rest.len())
        };

        let (part, after) = rest.split_at(length);
        parts.push((token, part));
        rest = after;
    }

    parts
}

/// Returns the kind and the length of the first token. The length is in bytes, and is never 0.
fn first_token(text: &str) -> (Option<JsonToken>, usize) {
    let is_literal = |character: char| character.is_alphanumeric() || "+-.".contains(character);

    if text.starts_with('"') {
        let length = string_length(text);
        let is_key = text[length..].trim_start().starts_with(':');
        let token = if is_key {
            JsonToken::Key
        } else {
            JsonToken::String
        };
        return (Some(token), length);
    }

    if !text.starts_with(is_literal) {
        let end = text.find(|next| next == '"' || is_literal(next));
        return (None, end.unwrap_or(text.len()));
    }

    let length = text.find(|next| !is_literal(next)).unwrap_or(text.len());
    let token = match &text.as_bytes()[..length] {
        b"true" | b"false" | b"null" => Some(JsonToken::Word),
        [b'-' | b'0'..=b'9', ..] => Some(JsonToken::Number),
        _ => None,
    };
    (token, length)
}

/// Returns the length of the JSON string at the start of `text`, including both quotes. If the
/// closing quote is missing, it returns the length of the text.
pub(in crate::format) fn string_length(text: &str) -> usize {
    let mut escaped = false;
    for (index, byte) in text.bytes().enumerate().skip(1) {
        if byte == b'"' && !escaped {
            return index + 1;
        }
        escaped = byte == b'\\' && !escaped;
    }
    text.len()
}

fn start_line(text: &mut String, depth: usize) {
    text.push('\n');
    text.extend(std::iter::repeat_n("  ", depth));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indentation_keeps_order_duplicates_and_digits() {
        let stored = r#"{"b":1.50,"a":[12345678901234567890123,{ }, []],"b":"x\\\": [1, 2]"}"#;
        let expected = concat!(
            "{\n  \"b\": 1.50,\n  \"a\": [\n    12345678901234567890123,\n    {},\n    []\n  ],\n",
            r#"  "b": "x\\\": [1, 2]""#,
            "\n}"
        );
        assert_eq!(indent(stored, usize::MAX), expected);
        assert_eq!(indent("[{}]", usize::MAX), "[\n  {}\n]");
    }

    #[test]
    fn tokens_cover_truncated_json() {
        let text = r#"{"a\":" : "é\\", "b":[-1.5e3,null,x],"c":"cu"#;
        let parts = json_tokens(text, usize::MAX);
        assert_eq!(parts.iter().map(|part| part.1).collect::<String>(), text);

        let of = |token| {
            let matching = parts.iter().filter(|part| part.0 == Some(token));
            matching.map(|part| part.1).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(of(JsonToken::Key), r#""a\":" "b" "c""#);
        assert_eq!(of(JsonToken::String), r#""é\\" "cu"#);
        assert_eq!(of(JsonToken::Number), "-1.5e3");
        assert_eq!(of(JsonToken::Word), "null");

        assert_eq!(json_tokens("[1,2]", 2)[2], (None, ",2]"));
        assert!(looks_like_json(text) && !looks_like_json("[section]"));
    }

    #[test]
    fn million_levels_are_valid_and_limited() {
        const LEVELS: usize = 1_000_000;

        let text = "[".repeat(LEVELS) + &"]".repeat(LEVELS);
        assert!(is_valid(&text, false));
        let indented = indent(&text, 100_000);
        assert!(
            (100_000..110_000).contains(&indented.len()),
            "{}",
            indented.len()
        );
    }

    #[test]
    fn only_truncated_json_may_be_incomplete() {
        assert!(is_valid("{\"a\": [1, 2", true));
        assert!(!is_valid("{\"a\": [1, 2", false));
        assert!(!is_valid("{a: 1", true));
    }
}
