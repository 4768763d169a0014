//! Data while it is edited as text. Bytes that were not edited do not change.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::IgnoredAny;

use crate::format::bytes::json;
use crate::format::{Charset, Compression, MergeRegion, RegionText, format_size, merge_lines};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// Text with uniform line ends. Browsers replace all line ends in text fields by LF.
    Text {
        has_bom: bool,
        is_crlf: bool,
        charset: Charset,
        compression: Option<Compression>,
    },
    /// For data that a text field would corrupt.
    Base64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Draft {
    pub encoding: Encoding,
    pub text: String,
}

impl Default for Draft {
    fn default() -> Self {
        Self::new(b"")
    }
}

impl Draft {
    pub fn new(data: &[u8]) -> Self {
        Self::in_charset(data, Charset::Utf8)
    }

    /// Compressed text is edited as text, too.
    pub fn in_charset(data: &[u8], charset: Charset) -> Self {
        let text = match Compression::remove(data) {
            Some((compression, plain)) => Self::as_text(&plain, charset, Some(compression)),
            None => Self::as_text(data, charset, None),
        };
        text.unwrap_or_else(|| Self::as_base64(data))
    }

    fn as_text(plain: &[u8], charset: Charset, compression: Option<Compression>) -> Option<Self> {
        let stored = charset.decode(plain)?;
        let text = stored
            .strip_prefix(BOM)
            .unwrap_or(&stored)
            .replace("\r\n", "\n");
        let encoding = Encoding::Text {
            has_bom: stored.starts_with(BOM),
            is_crlf: stored.contains("\r\n"),
            charset,
            compression,
        };

        let draft = Self { encoding, text };
        let is_binary = draft
            .text
            .contains(|c: char| c.is_control() && !matches!(c, '\n' | '\t'));
        // Mixed line ends and invalid bytes would change.
        (!is_binary && draft.uncompressed_data()? == plain).then_some(draft)
    }

    fn as_base64(data: &[u8]) -> Self {
        Self {
            encoding: Encoding::Base64,
            text: STANDARD.encode(data),
        }
    }

    /// `None` if the text is not valid base64, or has a character that its character set lacks.
    pub fn data(&self) -> Option<Vec<u8>> {
        let plain = self.uncompressed_data()?;
        match self.encoding {
            Encoding::Text {
                compression: Some(compression),
                ..
            } => compression.apply(&plain),
            _ => Some(plain),
        }
    }

    /// Whether it has the content of this data, which another compressor may have packed differently.
    pub fn is_same_as(&self, data: &[u8]) -> bool {
        let stored = match self.encoding {
            Encoding::Text {
                compression: Some(_),
                ..
            } => Compression::remove(data).map(|(_, plain)| plain),
            _ => Some(data.to_vec()),
        };
        stored.is_some() && stored == self.uncompressed_data()
    }

    fn uncompressed_data(&self) -> Option<Vec<u8>> {
        match self.encoding {
            Encoding::Text {
                has_bom,
                is_crlf,
                charset,
                ..
            } => {
                let mut text = self.text.clone();
                if is_crlf {
                    text = text.replace('\n', "\r\n");
                }
                if has_bom {
                    text.insert(0, BOM);
                }
                charset.encode(&text)
            }
            Encoding::Base64 => STANDARD
                .decode(self.text.split_whitespace().collect::<String>())
                .ok(),
        }
    }

    /// How the text is saved, such as `GB18030 and gzip`. `None` for plain UTF-8 and for base64.
    pub fn stored_as(&self) -> Option<String> {
        let Encoding::Text {
            charset,
            compression,
            ..
        } = self.encoding
        else {
            return None;
        };

        let charset = (charset != Charset::Utf8).then(|| charset.name());
        let names: Vec<&str> = charset
            .into_iter()
            .chain(compression.map(Compression::name))
            .collect();
        (!names.is_empty()).then(|| names.join(" and "))
    }

    pub fn is_text(&self) -> bool {
        self.encoding != Encoding::Base64
    }

    /// The name of the format.
    ///
    /// # Errors
    ///
    /// The first syntax error of a text that begins like a JSON object, or that was valid JSON before.
    pub fn format(&self, original: &Self) -> Result<&'static str, JsonError> {
        let parse = |text: &str| serde_json::from_str::<IgnoredAny>(text);
        let is_json = |text: &str| text.trim_start().starts_with(['{', '[']) && parse(text).is_ok();

        match parse(&self.text) {
            _ if !self.is_text() => Ok("base64"),
            Err(error) if begins_like_json(&self.text) || is_json(&original.text) => {
                Err(JsonError {
                    message: error.to_string(),
                    line: error.line(),
                })
            }
            _ => Ok(if is_json(&self.text) { "JSON" } else { "text" }),
        }
    }

    /// The JSON with one value on each line. Only white space changes. `None` if the text is not JSON, or would
    /// exceed `max_bytes`.
    pub fn indented(&self, max_bytes: usize) -> Option<String> {
        self.format(self).ok().filter(|name| *name == "JSON")?;

        let mut text = json::indent(&self.text, max_bytes);
        if self.text.ends_with('\n') {
            text.push('\n');
        }

        (text.len() <= max_bytes).then_some(text)
    }

    /// The start and end of a line in UTF-16 units, which text fields count in. The first line is 1.
    pub fn line_range(&self, line: usize) -> (usize, usize) {
        let mut lengths = self
            .text
            .split('\n')
            .map(|line| line.encode_utf16().count());
        let before = lengths.by_ref().take(line.saturating_sub(1));
        let start: usize = before.map(|length| length + 1).sum();

        (start, start + lengths.next().unwrap_or(0))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JsonError {
    /// Ends with the line and the column.
    pub message: String,
    /// From 1.
    pub line: usize,
}

/// A bracket alone is not enough: INI files and templates begin with one too.
fn begins_like_json(text: &str) -> bool {
    let is_opening = |c: char| c.is_whitespace() || matches!(c, '{' | '[');

    text.trim_start().starts_with(['{', '['])
        && text.trim_start_matches(is_opening).starts_with('"')
}

const BOM: char = '\u{feff}';

/// The changes of two users to the same data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Merge {
    encoding: Encoding,
    pub regions: Vec<MergeRegion>,
}

impl Merge {
    /// `None` if your base64 is not valid.
    pub fn new(original: &Draft, theirs: &Draft, yours: &Draft) -> Option<Self> {
        if original.is_text() && theirs.is_text() && yours.is_text() {
            let is_unchanged = yours.encoding == original.encoding;
            let encoding = if is_unchanged {
                theirs.encoding
            } else {
                yours.encoding
            };
            let regions = merge_lines(&original.text, &theirs.text, &yours.text);
            return Some(Self { encoding, regions });
        }

        // Binary data cannot be merged by line.
        let whole = |draft: &Draft| {
            let data = draft.data()?;
            Some(RegionText {
                lines: vec![format_size(data.len() as u64)],
                text: STANDARD.encode(data),
            })
        };

        let region = MergeRegion {
            original: whole(original)?,
            theirs: whole(theirs)?,
            yours: whole(yours)?,
        };

        Some(Self {
            encoding: Encoding::Base64,
            regions: vec![region],
        })
    }

    /// `choose` returns the version to use for a region that both sides changed. `None` until all are chosen.
    pub fn result(&self, choose: impl Fn(&MergeRegion) -> Option<RegionText>) -> Option<Draft> {
        let text =
            |region: &MergeRegion| Some(region.merged().cloned().or_else(|| choose(region))?.text);
        let text = self.regions.iter().map(text).collect::<Option<String>>()?;
        Some(Draft {
            encoding: self.encoding,
            text,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn compression_and_character_set_are_kept() {
        let stored = Compression::Gzip.apply(b"\xff\xfea\0").unwrap();
        let mut draft = Draft::in_charset(&stored, Charset::Utf16Le);
        assert!(draft.text == "a" && draft.is_same_as(&stored));

        draft.text.push('b');
        let saved = Compression::remove(&draft.data().unwrap());
        assert_eq!(saved, Some((Compression::Gzip, b"\xff\xfea\0b\0".to_vec())));
        assert!(!draft.is_same_as(&stored));

        let two_streams = Compression::Gzip.apply(b"a").unwrap().repeat(2);
        assert!(
            !Draft::new(&two_streams).is_text(),
            "the second one would be lost"
        );
    }

    fn data() -> impl Strategy<Value = Vec<u8>> {
        let text = prop::sample::select(vec![
            "a", "\n", "\r\n", "\r", "\u{feff}", "\u{fc}", "\0", "\t", "{}",
        ]);
        let text = prop::collection::vec(text, 0..8).prop_map(|parts| parts.concat().into_bytes());
        let lines = prop::collection::vec("[a-z\u{e9}]{0,3}\r\n", 0..8);

        prop_oneof![
            any::<Vec<u8>>(),
            text,
            lines.prop_map(|lines| lines.concat().into_bytes())
        ]
    }

    fn merged(original: &[u8], theirs: &[u8], yours: &[u8]) -> Option<Vec<u8>> {
        Merge::new(
            &Draft::new(original),
            &Draft::new(theirs),
            &Draft::new(yours),
        )?
        .result(|_| None)?
        .data()
    }

    #[test]
    fn text_that_would_change_is_base64() {
        for text in ["", "a", "a\n", "a\r\nb\r\n", "\u{feff}a", "\tb\u{fc}ro"] {
            assert!(Draft::new(text.as_bytes()).is_text(), "{text:?}");
        }

        let gzip = [0x1f, 0x8b, 8, 0];
        for data in [
            &gzip[..],
            b"a\r\nb\n",
            b"a\rb",
            b"a\0",
            b"\xe4\xf6",
            b"\xac\xed\0\x05t\0\x01a",
        ] {
            assert!(!Draft::new(data).is_text(), "{data:?}");
        }

        assert_eq!(
            Draft {
                text: "Y W\nI=".to_owned(),
                ..Draft::as_base64(b"")
            }
            .data(),
            Some(b"ab".to_vec())
        );

        assert_eq!(
            Draft {
                text: "?".to_owned(),
                ..Draft::as_base64(b"")
            }
            .data(),
            None
        );
    }

    #[test]
    fn json_must_stay_valid() {
        let [json, broken, text] =
            ["{\"a\": 1}", "{\"a\": 1", "a"].map(|text| Draft::new(text.as_bytes()));
        assert_eq!(json.format(&text), Ok("JSON"));
        assert_eq!(Draft::new(b"[section]").format(&text), Ok("text"));
        assert!(text.format(&json).is_err());
        assert_eq!(
            broken.format(&text).unwrap_err().message,
            "EOF while parsing an object at line 1 column 7"
        );
        assert_eq!(Draft::new(b"\0").format(&json), Ok("base64"));
    }

    #[test]
    fn json_error_selects_its_line() {
        let draft = Draft::new("{\n\"\u{1f512}\": 1,\n\"b\" 2\n}".as_bytes());
        let error = draft.format(&draft).unwrap_err();

        assert_eq!(error.line, 3);
        assert_eq!(draft.line_range(error.line), (11, 16));
    }

    #[test]
    fn only_complete_json_is_indented() {
        let indented = |text: &str, max_bytes| Draft::new(text.as_bytes()).indented(max_bytes);

        assert_eq!(indented("[1.50]\n", 99).unwrap(), "[\n  1.50\n]\n");
        assert_eq!(indented("[1,2,3,4]", 9), None);
        assert_eq!(indented("[1 2]", 99), None);
    }

    #[test]
    fn merge_keeps_line_ends() {
        assert_eq!(
            merged(b"a\nb\nc\n", b"a\r\nb\r\nC\r\n", b"A\nb\nc\n"),
            Some(b"A\r\nb\r\nC\r\n".to_vec())
        );
        assert_eq!(merged(b"a\0", b"b\0", b"a\0"), Some(b"b\0".to_vec()));
        assert_eq!(merged(b"a\0", b"b\0", b"c"), None);
    }

    #[test]
    fn conflict_needs_a_choice() {
        let [original, theirs, yours] =
            ["a\nb\nc", "a\nB\nc", "a\nx\nC"].map(|text| Draft::new(text.as_bytes()));
        let merge = Merge::new(&original, &theirs, &yours).unwrap();
        assert_eq!(merge.result(|_| None), None);

        let result = |draft: Option<Draft>| draft.map(|draft| draft.text);
        assert_eq!(
            result(merge.result(|region| Some(region.yours.clone()))).as_deref(),
            Some("a\nx\nC")
        );
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 1_000, ..ProptestConfig::default() })]

        #[test]
        fn unedited_data_stays_the_same(data in data()) {
            prop_assert_eq!(Draft::new(&data).data(), Some(data));
        }

        #[test]
        fn only_the_edited_character_changes(data in data(), position in any::<prop::sample::Index>()) {
            let mut draft = Draft::new(&data);
            let characters: Vec<(usize, char)> = draft.text.char_indices().filter(|(_, c)| *c != '\n').collect();
            if !draft.is_text() || characters.is_empty() {
                return Ok(());
            }
            let (start, character) = characters[position.index(characters.len())];
            draft.text.replace_range(start..start + character.len_utf8(), "\u{1f512}");
            let edited = draft.data().unwrap();
            let same_start = data.iter().zip(&edited).take_while(|(a, b)| a == b).count();
            let same_end = data.iter().rev().zip(edited.iter().rev()).take_while(|(a, b)| a == b).count();
            prop_assert!(same_start + same_end >= data.len() - character.len_utf8());
        }
    }
}
