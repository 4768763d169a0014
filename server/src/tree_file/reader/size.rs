//! Measures the JSON of a znode before the parser sees it.
//!
//! Only the data of a znode may be large, because everything else can take many times its size in
//! memory. Serde's errors quote a misplaced string, with up to 6 bytes for each character, and an
//! element of a list takes more memory than its text.

use zooscope_protocol::action::refusal::FileDefect;
use zooscope_protocol::fact::Verbatim;

use super::MAX_LINE_BYTES;

/// The limit for the JSON of a znode without its data. It has room for a path of 1 MiB, which
/// escapes can make three times as long.
pub(super) const MAX_METADATA_BYTES: usize = 4 * 1024 * 1024;

/// The size of the JSON that was read for one znode so far.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ZnodeSize {
    bytes: u64,
    metadata_bytes: usize,
    place: Place,
    /// Whether the next byte follows the backslash of an escape.
    is_escaped: bool,
    /// The start of the latest string. It has room for one byte more than the longest key of data.
    key: [u8; 8],
    key_bytes: usize,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Place {
    #[default]
    BetweenStrings,
    BeforeData,
    InData,
    InOtherString,
}

impl ZnodeSize {
    pub(super) fn add(&mut self, json: &[u8]) {
        for byte in json {
            self.bytes += 1;
            self.metadata_bytes += usize::from(self.place != Place::InData);
            self.advance(*byte);
        }
    }

    pub(super) fn is_too_large(&self) -> bool {
        self.bytes > MAX_LINE_BYTES || self.metadata_bytes > MAX_METADATA_BYTES
    }

    /// Returns the defect of a znode that is too large. `column` is where the reader has stopped.
    pub(super) fn defect(&self, column: usize) -> FileDefect {
        if self.bytes > MAX_LINE_BYTES {
            let max_bytes = MAX_LINE_BYTES;
            return FileDefect::ZnodeTooLarge { max_bytes };
        }

        FileDefect::InvalidJson {
            column: column as u64,
            error: Verbatim::new("more than 4 MiB of text besides the znode's data"),
        }
    }

    fn advance(&mut self, byte: u8) {
        let is_escaped = self.is_escaped;
        self.is_escaped = byte == b'\\' && !is_escaped;

        self.place = match (self.place, byte) {
            (Place::InData | Place::InOtherString, b'"') if !is_escaped => Place::BetweenStrings,
            (Place::InData, _) | (Place::BeforeData, b'"') => Place::InData,
            (Place::InOtherString, _) => {
                if let Some(slot) = self.key.get_mut(self.key_bytes) {
                    *slot = byte;
                    self.key_bytes += 1;
                }
                Place::InOtherString
            }
            (Place::BetweenStrings, b'"') => {
                self.key_bytes = 0;
                Place::InOtherString
            }
            (Place::BetweenStrings, b':') if self.is_key_of_data() => Place::BeforeData,
            (Place::BeforeData, _) if byte.is_ascii_whitespace() => Place::BeforeData,
            (Place::BetweenStrings | Place::BeforeData, _) => Place::BetweenStrings,
        };
    }

    /// This console writes data as `text` or `base64`, ZooNavigator as `data`, and zk-shell as
    /// `content`.
    fn is_key_of_data(&self) -> bool {
        let key = &self.key[..self.key_bytes];
        matches!(key, b"text" | b"base64" | b"data" | b"content")
    }
}
