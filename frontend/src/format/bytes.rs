//! The data of znodes: its encodings, and the formats in which it can be shown.

mod java;
pub(super) mod json;
mod layers;
mod protobuf;
mod thrift;

use zooscope_protocol::text::layers::JAVA_STREAM;
use zooscope_protocol::text::protobuf::is_message;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

pub use self::json::{JsonToken, json_tokens, looks_like_json};
pub use self::layers::Compression;
use crate::format::{Language, escape_invisible, truncated_text};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataFormat {
    Text(Language),
    /// Protocol buffers, shown with numbered fields because the schema is unknown.
    Protobuf,
    /// A Thrift struct, shown with numbered fields because the schema is unknown.
    Thrift,
    /// The classes and strings of serialized objects.
    Java,
    /// A hex dump with 16 bytes per line, their offset and their ASCII characters.
    Hex,
    /// Base64 with 76 characters per line.
    Base64,
}

impl DataFormat {
    pub fn name(self) -> &'static str {
        match self {
            Self::Text(language) => language.name(),
            Self::Protobuf => "Protobuf",
            Self::Thrift => "Thrift",
            Self::Java => "Classes and strings",
            Self::Hex => "Hex",
            Self::Base64 => "Base64",
        }
    }
}

/// The data of a znode, either as it is stored or with its outer encodings removed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ZnodeData {
    /// The name of the znode, whose extension may reveal the language. It is empty if the name is
    /// unknown.
    pub name: String,
    pub bytes: Vec<u8>,
    /// Whether `bytes` is only the beginning of the data.
    pub truncated: bool,
    /// Whether the data is a queue item, which may be wrapped in Curator's framing.
    pub is_queue_item: bool,
    /// The removed encodings, the outermost first: `gzip`, `Java String`.
    pub layers: Vec<String>,
}

impl ZnodeData {
    /// The valid formats, the most readable first.
    pub fn formats(&self) -> Vec<DataFormat> {
        let plain = DataFormat::Text(Language::Text);
        let bytes = [DataFormat::Hex, DataFormat::Base64].map(Some);
        let language = self.text().map(|text| Language::detect(&self.name, text));

        // Printable text is offered in its language, then as plain text, then as bytes. Any other
        // data is offered in its binary formats, then as bytes, and last as plain text if it is
        // UTF-8. A `None` is a format that does not apply.
        let formats = match language.map(DataFormat::Text) {
            Some(detected) if self.is_printable() => [
                [Some(detected), (detected != plain).then_some(plain)],
                bytes,
            ]
            .concat(),
            text => [
                self.binary_formats(),
                bytes.into(),
                vec![text.and(Some(plain))],
            ]
            .concat(),
        };
        formats.into_iter().flatten().collect()
    }

    /// Returns the binary formats in which the data is valid. Short data may be valid in several.
    fn binary_formats(&self) -> Vec<Option<DataFormat>> {
        vec![
            self.bytes
                .starts_with(&JAVA_STREAM)
                .then_some(DataFormat::Java),
            is_message(&self.bytes).then_some(DataFormat::Protobuf),
            thrift::fields(&self.bytes, 0).map(|_| DataFormat::Thrift),
        ]
    }

    /// Whether the data is UTF-8 text without control characters.
    pub fn is_printable(&self) -> bool {
        let is_unprintable = |c: char| c.is_control() && !matches!(c, '\n' | '\r' | '\t');
        self.text()
            .is_some_and(|text| !text.contains(is_unprintable))
    }

    /// Renders the data in `format`, and stops soon after `max` bytes of text. The result is empty
    /// if the data is not valid in that format.
    pub fn render(&self, format: DataFormat, max: usize) -> String {
        let text = self.text().unwrap_or_default();

        match format {
            DataFormat::Text(Language::Json) if json::is_valid(text, self.truncated) => {
                escape_invisible(&json::indent(text, max))
            }
            DataFormat::Text(_) => {
                escape_invisible(&text[..text.ceil_char_boundary(max.saturating_add(1))])
            }
            DataFormat::Protobuf => protobuf::fields(&self.bytes, max),
            DataFormat::Thrift => thrift::fields(&self.bytes, max).unwrap_or_default(),
            DataFormat::Java => java::classes_and_strings(&self.bytes, max),
            DataFormat::Hex => hex(&self.bytes, max),
            DataFormat::Base64 => base64_lines(&self.bytes[..self.bytes.len().min(max)]),
        }
    }

    /// Returns the data as text, or `None` if it is not UTF-8.
    fn text(&self) -> Option<&str> {
        if self.truncated {
            truncated_text(&self.bytes)
        } else {
            std::str::from_utf8(&self.bytes).ok()
        }
    }
}

pub(super) fn base64_lines(data: &[u8]) -> String {
    // 57 bytes become one line of 76 characters.
    let lines = data.chunks(57).map(|line| STANDARD.encode(line));
    lines.collect::<Vec<_>>().join("\n")
}

/// Formats a value as a quoted string if it is text, and otherwise as at most `max` bytes in
/// hexadecimal.
fn quoted_or_hex(bytes: &[u8], max: usize) -> String {
    match str::from_utf8(bytes) {
        Ok(string) if !string.contains(char::is_control) => {
            format!("\"{}\"", escape_invisible(string))
        }
        _ => bytes
            .iter()
            .take(max)
            .map(|byte| format!("{byte:02x}"))
            .collect(),
    }
}

/// Returns a hex dump, which stops soon after `max` bytes of text.
fn hex(data: &[u8], max: usize) -> String {
    let mut text = String::new();

    for (index, line) in data.chunks(16).enumerate() {
        if text.len() > max {
            break;
        }

        let digits = |bytes: &[u8]| {
            bytes
                .iter()
                .map(|byte| format!("{byte:02x} "))
                .collect::<String>()
        };

        let (left, right) = line.split_at(line.len().min(8));
        text.push_str(&format!(
            "{:06x}  {:24} {:24} ",
            index * 16,
            digits(left),
            digits(right)
        ));

        text.extend(line.iter().map(|byte| {
            if (0x20..0x7f).contains(byte) {
                *byte as char
            } else {
                '·'
            }
        }));

        text.push('\n');
    }

    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(bytes: &[u8]) -> ZnodeData {
        ZnodeData {
            bytes: bytes.to_vec(),
            ..ZnodeData::default()
        }
    }

    #[test]
    fn most_readable_format_is_first() {
        for (data, expected) in [
            (b"{\"a\": 1}".as_slice(), DataFormat::Text(Language::Json)),
            (b"10.2.0.7", DataFormat::Text(Language::Text)),
            (b"42", DataFormat::Text(Language::Text)),
            (b"{a}", DataFormat::Text(Language::Text)),
            (b"", DataFormat::Text(Language::Text)),
            (b"note: one\nand two", DataFormat::Text(Language::Text)),
            (
                b"# comment\nhosts:\n  - a\nport: 1\n",
                DataFormat::Text(Language::Yaml),
            ),
            (
                b"<?xml version=\"1.0\"?>\n<a/>\n",
                DataFormat::Text(Language::Xml),
            ),
            (b"\x08\x01", DataFormat::Protobuf),
            (&[0xff, 0x00], DataFormat::Hex),
            (b"a\0b", DataFormat::Hex),
        ] {
            assert_eq!(stored(data).formats()[0], expected, "{data:?}");
        }
    }

    /// The samples come from runs of Storm 2.8.2, BookKeeper 4.18.2, HBase 2.6.4 and Flink 2.3.0.
    #[test]
    fn values_of_real_applications_are_readable() {
        let storm = b"\x1f\x8b\x08\0\0\0\0\0\0\xff\xe3f`d``\xe0442\xd73\0BC\x0e\x06&\x06\x86x\x13\x0e\x06\xe6l\x03\x81\"&\x06\x16\x06n\x06V\xa0\n\
                      V#=\x0b=#\x0e\x066\x06\x10\0\0 \x13_\x8c6\0\0\0";
        let bookkeeper = b"BookieMetadataFormatVersion\t3\nI\x08\x03\x10\x03\x18\x05 \0(\x0325\n\x0f127.0.0.1:24332\n\x0f127.0.0.1:24333\n\
                           \x0f127.0.0.1:24331\x10\x008\x01B\0H\x02`\0";
        let hbase = b"\xff\0\0\0\x14master:24321\x9e\xbe\xb7\xdc~}\x83\xc2\n\x07default";
        let flink = b"\xac\xed\0\x05w\x18\0\x16http://127.0.0.1:25311sr\0\x0ejava.util.UUID\xbc\x99\x03\xf7\x98m\x85/\x02\0\x02J\0\x0cleastSigBits\
                      J\0\x0bmostSigBitsxp\x8at\xf5\x08\xa7Yh\xb6\x0f\x0c!\xc0\xfe\x11Kg";

        for (data, format, start) in [
            (
                storm.as_slice(),
                DataFormat::Thrift,
                "1: \"127.0.0.1\"\n2: 24372\n",
            ),
            (bookkeeper, DataFormat::Protobuf, "1: 3\n2: 3\n3: 5\n"),
            (hbase, DataFormat::Protobuf, "1: \"default\"\n"),
            (
                flink,
                DataFormat::Java,
                "\"http://127.0.0.1:25311\"\nclass java.util.UUID\n",
            ),
        ] {
            let data = stored(data).decoded();
            let text = data.render(format, 1_000);
            assert_eq!(data.formats()[0], format);
            assert!(text.starts_with(start), "{text}");
        }
    }

    #[test]
    fn compact_thrift_has_lists_and_maps() {
        let data = stored(b"\x19\x25\x02\x04\x1b\x01\x81\x01k\x01\0");
        assert_eq!(
            data.render(DataFormat::Thrift, 1_000),
            "1: [\n  1\n  2\n]\n2: [\n  \"k\": true\n]\n"
        );
    }

    proptest::proptest! {
        #[test]
        fn any_bytes_give_a_bounded_text(
            start in proptest::sample::select(vec![b"".as_slice(), &JAVA_STREAM, b"\x0f\0\x01", b"\x19", b"header\n"]),
            rest in proptest::collection::vec(proptest::prop_oneof![0..20_u8, 0x70..0x7d_u8, proptest::num::u8::ANY], 0..200),
        ) {
            let data = stored(&[start, &rest, &[0]].concat()).decoded();
            for format in [DataFormat::Thrift, DataFormat::Java, DataFormat::Protobuf] {
                assert!(data.render(format, 50).len() < 3_000);
            }
        }
    }

    #[test]
    fn hex_shows_offset_and_characters() {
        let text = stored(b"0123456789abcdef\xff").render(DataFormat::Hex, usize::MAX);
        assert_eq!(
            text,
            "000000  30 31 32 33 34 35 36 37  38 39 61 62 63 64 65 66  0123456789abcdef\n\
             000010  ff                                                ·\n"
        );
    }

    #[test]
    fn base64_is_padded_and_wrapped() {
        let base64 = |data: &[u8]| stored(data).render(DataFormat::Base64, usize::MAX);
        assert_eq!(base64(b"fo"), "Zm8=");
        assert_eq!(
            base64(&[0xff; 58])
                .lines()
                .map(str::len)
                .collect::<Vec<_>>(),
            [76, 4]
        );
    }

    #[test]
    fn invisible_characters_are_escaped() {
        assert_eq!(
            escape_invisible("a\u{202e}b\u{1b}c\n"),
            "a\\u{202e}b\\u{1b}c\n"
        );
        assert_eq!(
            stored(b"\"\x1b\"").render(DataFormat::Text(Language::Text), 10),
            "\"\\u{1b}\""
        );
    }

    #[test]
    fn text_may_end_within_a_character() {
        let text = "é".repeat(10);
        let data = ZnodeData {
            truncated: true,
            ..stored(&text.as_bytes()[..9])
        };
        assert_eq!(
            data.render(DataFormat::Text(Language::Text), usize::MAX),
            "éééé"
        );
        assert!(!stored(&text.as_bytes()[..9]).is_printable());

        assert_eq!(
            data.render(DataFormat::Text(Language::Text), 2),
            "éé",
            "it is longer than the limit if there is more"
        );
    }
}
