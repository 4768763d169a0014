//! Compresses a block's column of paths or znode names. Each text is stored as the length of the
//! prefix that it shares with the previous text, followed by its remaining bytes.
//!
//! Clients put random UUIDs into znode names, which would end the shared prefix early. So each UUID
//! is cut out first, and stored separately as 16 bytes.

/// The formats in which Java and Python write UUIDs. In a stored text, each UUID is replaced by one
/// byte: the index of its format, starting at 1. No path contains these control characters.
const UUID_SHAPES: [&[u8]; 2] = [
    b"xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx",
    b"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx",
];
const MIN_UUID_LENGTH: usize = 32;
const HEX_DIGITS: &[u8; 16] = b"0123456789abcdef";

#[derive(Debug, Default)]
pub(super) struct TextWriter {
    /// How many bytes each text shares with the one before.
    pub(super) shared: Vec<i64>,
    /// The remaining bytes of each text, followed by a zero byte.
    pub(super) rests: Vec<u8>,
    pub(super) uuids: Vec<u8>,
    previous: Vec<u8>,
}

#[derive(Debug)]
pub(super) struct TextReader<'a> {
    shared: std::vec::IntoIter<i64>,
    rests: &'a [u8],
    uuids: &'a [u8],
    previous: Vec<u8>,
    text: Vec<u8>,
}

impl TextWriter {
    pub(super) fn push(&mut self, text: &str) {
        let mut short = Vec::with_capacity(text.len());
        let mut rest = text.as_bytes();
        while let Some((&byte, next)) = rest.split_first() {
            match leading_uuid(rest) {
                Some((marker, uuid, next)) => {
                    self.uuids.extend_from_slice(&uuid.to_be_bytes());
                    short.push(marker);
                    rest = next;
                }
                None => {
                    short.push(byte);
                    rest = next;
                }
            }
        }

        let pairs = short.iter().zip(&self.previous);
        let shared = pairs.take_while(|(new, old)| new == old).count();
        self.shared.push(shared as i64);
        self.rests.extend_from_slice(&short[shared..]);
        self.rests.push(0);
        self.previous = short;
    }
}

impl<'a> TextReader<'a> {
    pub(super) fn new(shared: Vec<i64>, rests: &'a [u8], uuids: &'a [u8]) -> Self {
        Self {
            shared: shared.into_iter(),
            rests,
            uuids,
            previous: Vec::new(),
            text: Vec::new(),
        }
    }

    /// `None` at the end, or if the column is damaged.
    pub(super) fn next_text(&mut self) -> Option<&str> {
        let shared = usize::try_from(self.shared.next()?).ok()?;
        let length = self.rests.iter().position(|byte| *byte == 0)?;
        let (_, rest) = self.rests.split_off(..=length)?.split_last()?;
        self.previous.truncate(shared);
        self.previous.extend_from_slice(rest);

        self.text.clear();
        for &byte in &self.previous {
            match UUID_SHAPES.get(usize::from(byte).wrapping_sub(1)) {
                Some(shape) => {
                    let uuid = self.uuids.split_off(..16)?.try_into().ok()?;
                    write_uuid(u128::from_be_bytes(uuid), shape, &mut self.text);
                }
                None => self.text.push(byte),
            }
        }
        str::from_utf8(&self.text).ok()
    }
}

/// If a text begins with a UUID, returns the byte that marks its format, its value, and the rest of
/// the text.
fn leading_uuid(text: &[u8]) -> Option<(u8, u128, &[u8])> {
    if text.len() < MIN_UUID_LENGTH || !text[0].is_ascii_hexdigit() {
        return None;
    }

    (1..).zip(UUID_SHAPES).find_map(|(marker, shape)| {
        let (start, rest) = text.split_at_checked(shape.len())?;

        let mut uuid = 0_u128;
        for (expected, &byte) in shape.iter().zip(start) {
            match (expected, byte) {
                (b'x', b'0'..=b'9') => uuid = uuid << 4 | u128::from(byte - b'0'),
                (b'x', b'a'..=b'f') => uuid = uuid << 4 | u128::from(byte - b'a' + 10),
                (b'-', b'-') => {}
                _ => return None,
            }
        }
        Some((marker, uuid, rest))
    })
}

fn write_uuid(mut uuid: u128, shape: &[u8], text: &mut Vec<u8>) {
    for &byte in shape {
        if byte == b'x' {
            text.push(HEX_DIGITS[(uuid >> 124) as usize]);
            uuid <<= 4;
        } else {
            text.push(byte);
        }
    }
}
