//! The language of a text, guessed from its content and from the name of its znode.

use zooscope_protocol::text::padding::text_without_padding;

use crate::format::bytes::json;

/// The number of lines at the start of a text from which its language is guessed.
const MAX_LINES_SCANNED: usize = 200;

/// A language that the editor shows in colours.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Language {
    Json,
    Yaml,
    Xml,
    /// Lines of `key=value`, as in Java's properties files and in INI files.
    Properties,
    Text,
}

impl Language {
    pub fn name(self) -> &'static str {
        match self {
            Self::Json => "JSON",
            Self::Yaml => "YAML",
            Self::Xml => "XML",
            Self::Properties => "Properties",
            Self::Text => "Text",
        }
    }

    /// Guesses the language of `text`, which may be truncated or have syntax errors. `name` is the
    /// name or the path of its znode, and may be empty.
    pub fn detect(name: &str, text: &str) -> Self {
        let text = text_without_padding(text).trim();

        match name.rsplit_once('.').map(|(_, extension)| extension) {
            _ if begins_like_json(text) => Self::Json,
            Some("json") => Self::Json,
            Some("yaml" | "yml") => Self::Yaml,
            Some("xml") => Self::Xml,
            Some("properties") => Self::Properties,
            _ => Self::of_content(text),
        }
    }

    fn of_content(text: &str) -> Self {
        let is_comment = |line: &str| line.trim_start().starts_with(['#', '!', ';']);
        let is_top_level = |line: &&str| {
            !line.is_empty() && !line.starts_with(char::is_whitespace) && !is_comment(line)
        };
        let lines = text.lines().take(MAX_LINES_SCANNED);
        let entries: Vec<&str> = lines.filter(is_top_level).collect();

        // A single line such as `host=a` or `note: b` is usually a plain value, not a file.
        let is_file_of = |is_entry: fn(&str) -> bool| {
            text.contains('\n') && !entries.is_empty() && entries.iter().all(|line| is_entry(line))
        };

        // The beginning of valid JSON is accepted too, unless it is only a single bracket.
        if text.starts_with(['{', '[']) && json::is_valid(text, text.len() > 1) {
            Self::Json
        } else if text.starts_with("<?xml") || (text.starts_with('<') && text.ends_with('>')) {
            Self::Xml
        } else if is_file_of(is_yaml_entry) {
            Self::Yaml
        } else if is_file_of(is_property) {
            Self::Properties
        } else {
            Self::Text
        }
    }
}

/// Whether the text begins like JSON. An opening bracket alone is not enough, because INI files and
/// templates begin with one too.
fn begins_like_json(text: &str) -> bool {
    let is_opening = |c: char| c.is_whitespace() || matches!(c, '{' | '[');

    text.starts_with(['{', '[']) && text.trim_start_matches(is_opening).starts_with('"')
}

fn is_yaml_entry(line: &str) -> bool {
    let has_key = line.split_once(':').is_some_and(|(key, value)| {
        !key.contains([' ', '=']) && (value.is_empty() || value.starts_with(' '))
    });
    has_key || line.starts_with("- ") || line == "---"
}

fn is_property(line: &str) -> bool {
    let is_section = line.starts_with('[') && line.ends_with(']');
    let key = line.split_once('=').map(|(key, _)| key.trim_end());
    is_section || key.is_some_and(|key| !key.is_empty() && !key.contains(' '))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_and_name_decide_the_language() {
        for (name, text, expected) in [
            ("a", "[1, 2]", Language::Json),
            ("a", "\u{feff}{\"a\": 1,,}", Language::Json),
            ("a.yaml", "{\"a\": 1}", Language::Json),
            ("a.json", "", Language::Json),
            ("a", "42", Language::Text),
            ("a", "{a}", Language::Text),
            ("a", "{{ host }}", Language::Text),
            ("a", "[section]", Language::Text),
            ("a", "note: one", Language::Text),
            ("a", "note: one\nand two", Language::Text),
            ("a", "# one\n# two", Language::Text),
            ("/b/a.yml", "port: 1", Language::Yaml),
            ("a", "---\r\nhosts:\r\n  - a\r\n", Language::Yaml),
            ("a", "<?xml version=\"1.0\"?>\n<a>cut", Language::Xml),
            ("a", "# db\nurl=jdbc: x\npool = 4", Language::Properties),
            ("a", "[db]\npool=4", Language::Properties),
        ] {
            assert_eq!(Language::detect(name, text), expected, "{text:?}");
        }
    }
}
