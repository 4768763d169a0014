//! Puts JSON that was edited with indentation back on one line, with the white space that it had.

use std::collections::HashMap;

use zooscope_protocol::text::diff::common_lines;

use crate::format::bytes::json;

/// A position between JSON tokens at which white space can stand.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Gap {
    Start,
    InEmptyBrackets,
    AfterBracket,
    BeforeBracket,
    BeforeComma,
    AfterComma,
    BeforeColon,
    AfterColon,
}

/// JSON split into its tokens, each with the white space before it, so that no character is lost.
struct Tokens<'a> {
    tokens: Vec<&'a str>,
    spaces: Vec<&'a str>,
    end: &'a str,
}

impl<'a> Tokens<'a> {
    fn of(text: &'a str) -> Self {
        let mut tokens = Vec::new();
        let mut spaces = Vec::new();
        let mut rest = text;

        while let Some(start) = rest.find(|next: char| !next.is_whitespace()) {
            let (space, after) = rest.split_at(start);
            let (token, after) = after.split_at(token_length(after));
            spaces.push(space);
            tokens.push(token);
            rest = after;
        }

        Self {
            tokens,
            spaces,
            end: rest,
        }
    }

    fn gap_before(&self, index: usize) -> Gap {
        let Some(previous) = index.checked_sub(1) else {
            return Gap::Start;
        };

        match (self.tokens[previous], self.tokens[index]) {
            ("{" | "[", "}" | "]") => Gap::InEmptyBrackets,
            ("{" | "[", _) => Gap::AfterBracket,
            (_, "}" | "]") => Gap::BeforeBracket,
            (",", _) => Gap::AfterComma,
            (":", _) => Gap::AfterColon,
            (_, ",") => Gap::BeforeComma,
            _ => Gap::BeforeColon,
        }
    }

    /// Returns the white space that each kind of gap has where it first occurs.
    fn style(&self) -> HashMap<Gap, &'a str> {
        let mut style = HashMap::new();
        for (index, space) in self.spaces.iter().enumerate() {
            style.entry(self.gap_before(index)).or_insert(*space);
        }

        // `{"a": 1}` has no comma and `[1, 2]` has no colon, so the spacing after one stands in for
        // the other.
        for (known, missing) in [
            (Gap::AfterColon, Gap::AfterComma),
            (Gap::AfterComma, Gap::AfterColon),
        ] {
            if let Some(&space) = style.get(&known) {
                style.entry(missing).or_insert(space);
            }
        }
        style
    }
}

fn token_length(text: &str) -> usize {
    let is_punctuation = |next: char| "{}[],:".contains(next);

    if text.starts_with('"') {
        json::string_length(text)
    } else if text.starts_with(is_punctuation) {
        1
    } else {
        let end = text.find(|next: char| next.is_whitespace() || is_punctuation(next));
        end.unwrap_or(text.len())
    }
}

/// Returns the tokens of `edited` with the white space of `stored`. New members are spaced like the
/// first stored members. Both texts must be valid JSON.
pub(super) fn with_spacing_of(stored: &str, edited: &str) -> String {
    let stored = Tokens::of(stored);
    let edited = Tokens::of(edited);
    let style = stored.style();

    // A diff of the tokens finds, for each edited token that is unchanged, its index among the
    // stored tokens.
    let mut stored_index = vec![None; edited.tokens.len()];
    for (in_stored, in_edited) in common_lines(&stored.tokens, &edited.tokens) {
        stored_index[in_edited] = Some(in_stored);
    }

    let mut text = String::new();
    for (index, token) in edited.tokens.iter().enumerate() {
        let gap = edited.gap_before(index);
        // The space before this token is kept from the stored text: either the space before the
        // same token, or else the space after the previous token, which covers a replaced value. It
        // must be the same kind of gap. Otherwise the usual space for that kind of gap is used.
        let after_previous = index
            .checked_sub(1)
            .and_then(|previous| Some(stored_index[previous]? + 1));

        let kept = [stored_index[index], after_previous]
            .into_iter()
            .flatten()
            .find(|&at| at < stored.tokens.len() && stored.gap_before(at) == gap);
        let space = kept.map(|at| &stored.spaces[at]).or(style.get(&gap));

        text.push_str(space.copied().unwrap_or_default());
        text.push_str(token);
    }

    text + stored.end
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_members_are_spaced_like_the_others() {
        let edited = "{\n  \"a\": 1,\n  \"b\": [\n    2, {}\n  ]\n}";

        for (stored, expected) in [
            (r#"{"a":1}"#, r#"{"a":1,"b":[2,{}]}"#),
            ("{\"a\": 1}\n", "{\"a\": 1, \"b\": [2, {}]}\n"),
            (r#" { "a" : 0 }"#, r#" { "a" : 1, "b" : [ 2, {} ] }"#),
        ] {
            assert_eq!(with_spacing_of(stored, edited), expected);
        }
    }

    #[test]
    fn irregular_spacing_stays_between_changes() {
        let stored = r#"{"a":1,  "b" : "x, y",	"c": 3}"#;
        let edited = json::indent(r#"{"a":7,"b":"x, y","c":9}"#, usize::MAX);

        assert_eq!(
            with_spacing_of(stored, &edited),
            r#"{"a":7,  "b" : "x, y",	"c": 9}"#
        );
    }
}
