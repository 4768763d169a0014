//! Decodes and encodes text in other character sets. The browser has their tables, so the frontend
//! need not include them. But the browser can only decode, so the encoding tables are derived from
//! its decoder.

use std::cell::RefCell;
use std::collections::HashMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
pub enum Charset {
    #[default]
    Utf8,
    /// GB18030, which includes GBK.
    Gb18030,
    Latin1,
    ShiftJis,
    Utf16Le,
    Utf16Be,
}

thread_local! {
    /// For each character set, the encoding of every character that takes one or two bytes.
    static CODES: RefCell<HashMap<Charset, HashMap<char, Vec<u8>>>> = RefCell::default();
}

impl Charset {
    pub const ALL: [Self; 6] = [
        Self::Utf8,
        Self::Gb18030,
        Self::Latin1,
        Self::ShiftJis,
        Self::Utf16Le,
        Self::Utf16Be,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Utf8 => "UTF-8",
            Self::Gb18030 => "GB18030",
            Self::Latin1 => "Latin-1",
            Self::ShiftJis => "Shift-JIS",
            Self::Utf16Le => "UTF-16 LE",
            Self::Utf16Be => "UTF-16 BE",
        }
    }

    /// Decodes `bytes`, and keeps a byte order mark. Invalid bytes become U+FFFD, except that
    /// invalid UTF-8 returns `None`.
    pub fn decode(self, bytes: &[u8]) -> Option<String> {
        let units = |unit: fn([u8; 2]) -> u16| {
            let units: Vec<u16> = bytes.as_chunks().0.iter().copied().map(unit).collect();
            Some(String::from_utf16_lossy(&units))
        };

        match self {
            Self::Utf8 => str::from_utf8(bytes).ok().map(str::to_owned),
            Self::Gb18030 => decode_in_browser("gb18030", bytes),
            Self::Latin1 => decode_in_browser("latin1", bytes),
            Self::ShiftJis => decode_in_browser("shift_jis", bytes),
            Self::Utf16Le => units(u16::from_le_bytes),
            Self::Utf16Be => units(u16::from_be_bytes),
        }
    }

    /// Encodes `text`, or returns `None` if the character set lacks one of its characters. For
    /// GB18030, only the GBK subset can be written.
    pub fn encode(self, text: &str) -> Option<Vec<u8>> {
        match self {
            Self::Utf8 => Some(text.into()),
            Self::Utf16Le => Some(text.encode_utf16().flat_map(u16::to_le_bytes).collect()),
            Self::Utf16Be => Some(text.encode_utf16().flat_map(u16::to_be_bytes).collect()),
            Self::Gb18030 | Self::Latin1 | Self::ShiftJis => CODES.with_borrow_mut(|all| {
                let codes = all.entry(self).or_insert_with(|| self.codes());

                let mut bytes = Vec::new();
                for character in text.chars() {
                    bytes.extend(codes.get(&character)?);
                }
                Some(bytes)
            }),
        }
    }

    /// Whether `code` must never be written, because browsers decode it to a character that other
    /// applications encode differently. For example, browsers read the byte 0x80 as the euro sign,
    /// but Java 17 treats it as invalid.
    fn is_only_read(self, code: &[u8]) -> bool {
        matches!(
            (self, code),
            (Self::Gb18030, [0x80]) | (Self::ShiftJis, [0xed | 0xee, _])
        )
    }

    /// Builds the table from characters to their bytes. If a character has several codes, the
    /// lowest is used.
    fn codes(self) -> HashMap<char, Vec<u8>> {
        let single = (0..=u8::MAX).map(|byte| vec![byte]);
        // These ranges cover the two-byte codes of both GBK and Shift-JIS. A pair that does not
        // decode to exactly one valid character is skipped below.
        let double =
            (0x81..=0xfe).flat_map(|first| (0x40..=0xfe).map(move |second| vec![first, second]));

        let mut codes = HashMap::new();
        for code in single.chain(double).filter(|code| !self.is_only_read(code)) {
            let character = self
                .decode(&code)
                .and_then(|text| text.parse::<char>().ok());
            if let Some(character) =
                character.filter(|character| *character != char::REPLACEMENT_CHARACTER)
            {
                codes.entry(character).or_insert(code);
            }
        }
        codes
    }
}

#[cfg(target_arch = "wasm32")]
fn decode_in_browser(label: &str, bytes: &[u8]) -> Option<String> {
    let decoder = web_sys::TextDecoder::new_with_label(label).ok()?;
    decoder.decode_with_u8_array(bytes).ok()
}

/// Stands in for the browser's decoder in native tests. The crate that it uses implements the same
/// standard as browsers.
#[cfg(all(not(target_arch = "wasm32"), test))]
fn decode_in_browser(label: &str, bytes: &[u8]) -> Option<String> {
    let encoding = encoding_rs::Encoding::for_label(label.as_bytes())?;
    Some(encoding.decode_without_bom_handling(bytes).0.into_owned())
}

#[cfg(all(not(target_arch = "wasm32"), not(test)))]
fn decode_in_browser(_: &str, _: &[u8]) -> Option<String> {
    None
}
