//! Data while it is edited as text. Bytes that were not edited do not change.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use zooscope_protocol::action::SetData;

use crate::format::bytes::{base64_lines, json};
use crate::format::one_line::with_spacing_of;
use crate::format::{Charset, Compression, MergeRegion, RegionText, format_size, merge_lines};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Encoding {
    Text(TextEncoding),
    /// The data is edited as base64, because it is not text.
    Base64,
}

/// The settings that turn the text in the editor into the stored bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextEncoding {
    layout: Layout,
    has_bom: bool,
    /// Whether all lines end with CRLF. If only some do, their CR is a part of the text.
    is_crlf: bool,
    charset: Charset,
    compression: Option<Compression>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Layout {
    AsTyped,
    /// The text is shown indented, but is saved on one line with the spacing of this stored JSON.
    OneLine(Arc<str>),
    /// The text could not be put back on one line, because it was invalid JSON. It is saved as
    /// typed, until it is edited as JSON again.
    WasOneLine(Arc<str>),
}

/// Why a draft cannot be saved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DraftError {
    InvalidBase64,
    /// The text is invalid JSON, so it cannot be put back on one line.
    InvalidJson,
    MissingCharacter,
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

    /// Creates a draft from data in `charset`. Compressed text is decompressed for editing, and
    /// JSON on one line is indented.
    pub fn in_charset(data: &[u8], charset: Charset) -> Self {
        Self::as_stored(data, charset).with_indentation()
    }

    /// Creates a draft from another version of the data, with the same character set and
    /// indentation as this draft.
    pub fn of_version(&self, data: &[u8]) -> Self {
        let draft = Self::as_stored(data, self.charset());
        match self.is_indented() {
            true => draft.with_indentation(),
            false => draft,
        }
    }

    fn as_stored(data: &[u8], charset: Charset) -> Self {
        let text = match Compression::remove(data) {
            Some((compression, plain)) => Self::as_text(&plain, charset, Some(compression)),
            None => Self::as_text(data, charset, None),
        };
        text.unwrap_or_else(|| Self::as_base64(data))
    }

    fn as_text(plain: &[u8], charset: Charset, compression: Option<Compression>) -> Option<Self> {
        let stored = charset.decode(plain)?;
        let text = stored.strip_prefix(BOM).unwrap_or(&stored);
        let crlf_count = text.matches("\r\n").count();
        let is_crlf = crlf_count > 0 && crlf_count == text.matches('\n').count();

        let draft = Self {
            encoding: Encoding::Text(TextEncoding {
                layout: Layout::AsTyped,
                has_bom: stored.starts_with(BOM),
                is_crlf,
                charset,
                compression,
            }),
            text: match is_crlf {
                true => text.replace("\r\n", "\n"),
                false => text.to_owned(),
            },
        };

        let is_binary = text.contains(|c: char| c.is_control() && !matches!(c, '\n' | '\r' | '\t'));
        // The data is edited as text only if saving it would give the same bytes. That is not the
        // case if some bytes are invalid in the character set. Nor is it if a character has two
        // encodings and the data uses the one that the editor would not write.
        (!is_binary && draft.uncompressed_data().ok()? == plain).then_some(draft)
    }

    fn as_base64(data: &[u8]) -> Self {
        Self {
            encoding: Encoding::Base64,
            text: base64_lines(data),
        }
    }

    /// Indents JSON that is on one line. It is still saved on one line.
    #[must_use]
    pub fn with_indentation(mut self) -> Self {
        let is_one_line = !self.text.trim().contains('\n');
        // `indented` is `Some` only if the text is valid JSON on one line. That text then becomes
        // the model for the spacing when the draft is saved.
        let indented = is_one_line.then(|| self.formatted()).flatten();
        let Encoding::Text(encoding) = &mut self.encoding else {
            return self;
        };

        match (&encoding.layout, indented) {
            (Layout::OneLine(_), _) | (Layout::AsTyped, None) => {}
            (_, Some(indented)) => {
                encoding.layout = Layout::OneLine(self.text.as_str().into());
                self.text = indented;
            }
            (Layout::WasOneLine(stored), None) => encoding.layout = Layout::OneLine(stored.clone()),
        }
        self
    }

    /// Returns the draft with its text as it would be saved. Invalid JSON keeps its indentation,
    /// and is then saved with it.
    #[must_use]
    pub fn without_indentation(mut self) -> Self {
        let saved = self.saved_text();

        if let Encoding::Text(encoding) = &mut self.encoding
            && let Layout::OneLine(stored) = &encoding.layout
        {
            match saved {
                Ok(text) => {
                    encoding.layout = Layout::AsTyped;
                    self.text = text;
                }
                Err(_) => encoding.layout = Layout::WasOneLine(stored.clone()),
            }
        }
        self
    }

    /// The bytes to save.
    pub fn data(&self) -> Result<Vec<u8>, DraftError> {
        let plain = self.uncompressed_data()?;
        Ok(match self.compression() {
            Some(compression) => compression.apply(&plain),
            None => plain,
        })
    }

    /// Whether two values have the same content. If this draft is compressed, they are compared
    /// after decompression, because another compressor may pack the same content differently.
    pub fn has_same_content(&self, data: &[u8], other: &[u8]) -> bool {
        match self.compression() {
            Some(_) => Compression::remove(data) == Compression::remove(other),
            None => data == other,
        }
    }

    fn uncompressed_data(&self) -> Result<Vec<u8>, DraftError> {
        let Some(encoding) = self.text_encoding() else {
            let digits: String = self.text.split_whitespace().collect();
            return STANDARD.decode(digits).or(Err(DraftError::InvalidBase64));
        };

        let mut text = self.saved_text()?;
        if encoding.is_crlf {
            text = text.replace('\n', "\r\n");
        }
        if encoding.has_bom {
            text.insert(0, BOM);
        }

        let data = encoding.charset.encode(&text);
        data.ok_or(DraftError::MissingCharacter)
    }

    fn saved_text(&self) -> Result<String, DraftError> {
        match self.one_line() {
            None => Ok(self.text.clone()),
            Some(_) if !json::is_valid(&self.text, false) => Err(DraftError::InvalidJson),
            Some(stored) => Ok(with_spacing_of(stored, &self.text)),
        }
    }

    fn text_encoding(&self) -> Option<&TextEncoding> {
        match &self.encoding {
            Encoding::Text(encoding) => Some(encoding),
            Encoding::Base64 => None,
        }
    }

    fn one_line(&self) -> Option<&str> {
        match &self.text_encoding()?.layout {
            Layout::OneLine(stored) => Some(stored),
            Layout::AsTyped | Layout::WasOneLine(_) => None,
        }
    }

    fn compression(&self) -> Option<Compression> {
        self.text_encoding()?.compression
    }

    /// Returns the character set of the text. For base64 it returns UTF-8.
    pub fn charset(&self) -> Charset {
        let charset = self.text_encoding().map(|encoding| encoding.charset);
        charset.unwrap_or_default()
    }

    pub fn is_text(&self) -> bool {
        self.text_encoding().is_some()
    }

    /// Whether the draft is JSON that is edited with indentation but saved on one line.
    pub fn is_indented(&self) -> bool {
        self.one_line().is_some()
    }

    /// How the text is saved, such as `["UTF-8", "CRLF", "gzip"]`. Empty for base64.
    pub fn stored_as(&self) -> Vec<&'static str> {
        let Some(encoding) = self.text_encoding() else {
            return Vec::new();
        };

        let names = [
            self.is_indented().then_some("Stored on one line"),
            Some(encoding.charset.name()),
            encoding.has_bom.then_some("BOM"),
            encoding.is_crlf.then_some("CRLF"),
            encoding.compression.map(Compression::name),
        ];
        names.into_iter().flatten().collect()
    }

    /// Whether the text is a valid JSON object or array.
    pub fn is_json(&self) -> bool {
        self.text.trim_start().starts_with(['{', '[']) && json::is_valid(&self.text, false)
    }

    /// Returns the JSON with one value on each line, changing only white space. Returns `None` if
    /// the text is not a JSON object or array, or would become too large to save.
    pub fn formatted(&self) -> Option<String> {
        if !self.is_json() {
            return None;
        }

        let mut text = json::indent(&self.text, SetData::MAX_DATA);
        if self.text.ends_with('\n') {
            text.push('\n');
        }

        (text.len() <= SetData::MAX_DATA).then_some(text)
    }
}

const BOM: char = '\u{feff}';

/// The changes of two users to the same data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Merge {
    encoding: Encoding,
    pub regions: Vec<MergeRegion>,
}

impl Merge {
    /// Merges `theirs` and `yours`, which both started from `original`. Returns `None` if `yours`
    /// is invalid base64.
    pub fn new(original: &Draft, theirs: &Draft, yours: &Draft) -> Option<Self> {
        if original.is_text() && theirs.is_text() && yours.is_text() {
            // If you have not changed the encoding, theirs is used, so that a change such as their
            // new line ends is kept.
            let is_unchanged = yours.encoding == original.encoding;
            let encoding = if is_unchanged {
                theirs.encoding.clone()
            } else {
                yours.encoding.clone()
            };
            let regions = merge_lines(&original.text, &theirs.text, &yours.text);
            return Some(Self { encoding, regions });
        }

        // Binary data cannot be merged by line.
        let whole = |draft: &Draft| {
            let data = draft.data().ok()?;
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

    /// Returns the merged draft. `choose` returns the version to use for a region that both sides
    /// have changed. The result is `None` until every such region has a choice.
    pub fn result(&self, choose: impl Fn(&MergeRegion) -> Option<RegionText>) -> Option<Draft> {
        let text =
            |region: &MergeRegion| Some(region.merged().cloned().or_else(|| choose(region))?.text);
        let text = self.regions.iter().map(text).collect::<Option<String>>()?;
        Some(Draft {
            encoding: self.encoding.clone(),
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
        let stored = Compression::Gzip.apply(b"\xff\xfea\0");
        let mut draft = Draft::in_charset(&stored, Charset::Utf16Le);
        assert!(draft.text == "a" && draft.has_same_content(&draft.data().unwrap(), &stored));

        draft.text.push('b');
        let saved = Compression::remove(&draft.data().unwrap());
        assert_eq!(saved, Some((Compression::Gzip, b"\xff\xfea\0b\0".to_vec())));
        assert!(!draft.has_same_content(&draft.data().unwrap(), &stored));

        let two_streams = Compression::Gzip.apply(b"a").repeat(2);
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
        .ok()
    }

    #[test]
    fn data_that_is_no_text_is_base64() {
        for text in [
            "",
            "a",
            "a\n",
            "a\r\nb\r\n",
            "\u{feff}a",
            "\tb\u{fc}ro",
            "a\r\nb\n",
            "a\rb",
        ] {
            assert!(Draft::new(text.as_bytes()).is_text(), "{text:?}");
        }

        let gzip = [0x1f, 0x8b, 8, 0];
        for data in [&gzip[..], b"a\0", b"\xe4\xf6", b"\xac\xed\0\x05t\0\x01a"] {
            assert!(!Draft::new(data).is_text(), "{data:?}");
        }

        assert_eq!(
            Draft {
                text: "Y W\nI=".to_owned(),
                ..Draft::as_base64(b"")
            }
            .data(),
            Ok(b"ab".to_vec())
        );

        assert_eq!(
            Draft {
                text: "?".to_owned(),
                ..Draft::as_base64(b"")
            }
            .data(),
            Err(DraftError::InvalidBase64)
        );
    }

    #[test]
    fn json_on_one_line_is_edited_with_indentation() {
        let mut draft = Draft::new(b"[1.50,2]\r\n");
        assert_eq!(draft.text, "[\n  1.50,\n  2\n]\n");

        draft.text = draft.text.replace('2', "3");
        assert_eq!(draft.data().unwrap(), b"[1.50,3]\r\n");
        assert_eq!(draft.clone().without_indentation().text, "[1.50,3]\n");

        draft.text = "two words".to_owned();
        assert_eq!(draft.data(), Err(DraftError::InvalidJson));
        let mut draft = draft.without_indentation();
        assert_eq!(draft.data().unwrap(), b"two words");

        draft.text = "[\n  1.50,\n  4\n]".to_owned();
        assert_eq!(draft.with_indentation().data().unwrap(), b"[1.50,4]\r\n");
    }

    #[test]
    fn other_texts_keep_their_layout() {
        for text in ["[1,\n2]", "[1 2]", " 42"] {
            assert_eq!(Draft::new(text.as_bytes()).text, text);
        }
    }

    #[test]
    fn merged_json_stays_on_one_line() {
        let original = Draft::new(br#"{"a":1,"b":2}"#);
        let theirs = original.of_version(br#"{"a": 1, "b": 3}"#);
        let mut yours = original.clone();
        yours.text = yours.text.replace('1', "0");

        let merge = Merge::new(&original, &theirs, &yours).unwrap();
        let merged = merge.result(|_| None).unwrap();
        assert_eq!(merged.data().unwrap(), br#"{"a": 0, "b": 3}"#);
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

    /// The placeholder for the value that the test changes.
    const VALUE: &str = "@";

    /// Numbers and strings that a parser would write differently.
    const JSON_VALUES: &[&str] = &[
        "1.50",
        "-0",
        "1E+2",
        "12345678901234567890123",
        "null",
        "{}",
        "[ ]",
        r#""\u00e9\/""#,
        r#""a, \" [b]: ""#,
        "\"é\u{200d}\u{fe0f}\"",
    ];
    const YAML_LINES: &[&str] = &[
        "b:  1.50\n",
        "a: 'é' # c\n",
        "# c \n",
        "\n",
        "l:\n    - 0o7\n",
        "t: |\n  x\r\n",
    ];

    /// Generates the members of a JSON object. `space` is the regular expression for each gap
    /// between tokens.
    fn json_members(space: &'static str) -> impl Strategy<Value = Vec<String>> {
        let key = prop::sample::select(vec!["b", "a", "a b"]);
        let items = prop::collection::vec(prop::sample::select(JSON_VALUES), 0..3);

        let member = ([space; 6], key, items).prop_map(|(gaps, key, items)| {
            let [
                before_key,
                before_colon,
                after_colon,
                inside,
                after_comma,
                end,
            ] = gaps;
            let items = items.join(&format!(",{after_comma}"));
            format!("{before_key}\"{key}\"{before_colon}:{after_colon}[{inside}{items}]{end}")
        });
        prop::collection::vec(member, 0..3)
    }

    fn json_text() -> impl Strategy<Value = String> {
        let spaces = prop::sample::select(vec!["", " ", "[ \t]{0,2}", "[ \n]{0,2}"]);
        let parts =
            spaces.prop_flat_map(|space| (json_members(space), json_members(space), [space; 3]));

        parts.prop_map(|(before, after, [left, right, end])| {
            let changed = vec![format!("\"c\":{left}{VALUE}{right}")];
            format!("{{{}}}{end}", [before, changed, after].concat().join(","))
        })
    }

    fn yaml_text() -> impl Strategy<Value = String> {
        let lines = || prop::collection::vec(prop::sample::select(YAML_LINES), 0..4);
        (lines(), lines()).prop_map(|(before, after)| {
            format!("{}c: {VALUE}\n{}", before.concat(), after.concat())
        })
    }

    fn plain_text() -> impl Strategy<Value = String> {
        const PART: &str = "[a-cé中🔒 \t\r\n\u{200d}\u{fe0f}\u{2028}]{0,12}";
        (PART, PART).prop_map(|(before, after)| format!("{before}{VALUE}{after}"))
    }

    fn charset() -> impl Strategy<Value = Charset> {
        prop::sample::select(Charset::ALL.to_vec())
    }

    fn encoding() -> impl Strategy<Value = TextEncoding> {
        let compressions = vec![None, Some(Compression::Gzip), Some(Compression::Zlib)];
        let parts = (
            charset(),
            prop::sample::select(compressions),
            any::<[bool; 2]>(),
        );

        parts.prop_map(|(charset, compression, [has_bom, is_crlf])| TextEncoding {
            layout: Layout::AsTyped,
            has_bom,
            is_crlf,
            charset,
            compression,
        })
    }

    /// Writes the bytes without `Draft`. Characters that the character set lacks are left out.
    fn store(text: &str, encoding: &TextEncoding) -> Vec<u8> {
        let bom = encoding.has_bom.then_some(BOM);
        let line_end = if encoding.is_crlf { "\r\n" } else { "\n" };
        let text = text.replace('\n', line_end);

        let characters = bom.into_iter().chain(text.chars());
        let codes =
            characters.filter_map(|character| encoding.charset.encode(&character.to_string()));
        let plain: Vec<u8> = codes.flatten().collect();

        match encoding.compression {
            Some(compression) => compression.apply(&plain),
            None => plain,
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 1_000, ..ProptestConfig::default() })]

        #[test]
        fn unedited_data_stays_the_same(data in data(), charset in charset()) {
            prop_assert_eq!(Draft::in_charset(&data, charset).data(), Ok(data));
        }

        #[test]
        fn only_the_edited_value_changes(text in prop_oneof![json_text(), yaml_text(), plain_text()], encoding in encoding()) {
            let stored = store(&text.replace(VALUE, "77.70"), &encoding);
            let mut draft = Draft::in_charset(&stored, encoding.charset);
            prop_assert!(draft.is_text());
            prop_assert_eq!(draft.data(), Ok(stored));

            draft.text = draft.text.replace("77.70", "\"x, y\"");
            prop_assert_eq!(draft.data(), Ok(store(&text.replace(VALUE, "\"x, y\""), &encoding)));
        }
    }
}
