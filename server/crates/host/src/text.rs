//! Decodes the text files that people save. A file is UTF-8, unless a byte order mark says that it
//! is UTF-16. The data of znodes never passes through here.

use std::io::{self, BufRead, Read};
use std::ops::Range;
use std::path::Path;

use encoding_rs::{Decoder, DecoderResult, UTF_8};
use zeroize::Zeroizing;

const BUFFER_BYTES: usize = 8 * 1024;

/// The cause of the [`io::Error`] for bytes that are not text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not UTF-8 text; save the file as UTF-8")]
pub struct InvalidText {
    /// Lines are counted from 1.
    pub line: u64,
}

/// Reads a stream as UTF-8 without a byte order mark. It returns all text before an invalid byte,
/// and then fails with [`InvalidText`].
pub struct TextReader<'a> {
    input: Box<dyn BufRead + 'a>,
    decoder: Decoder,
    buffer: Zeroizing<Vec<u8>>,
    unread: Range<usize>,
    /// The line in which the decoded text ends.
    line: u64,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Open,
    Finished,
    Invalid,
}

/// Reads a whole file.
///
/// # Errors
/// If the file is unreadable, or with [`InvalidText`].
pub fn read(path: &Path) -> io::Result<String> {
    decode(&Zeroizing::new(std::fs::read(path)?))
}

/// Decodes the content of a file.
///
/// # Errors
/// With [`InvalidText`].
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    // A string that grows would leave copies of a secret in freed memory.
    let mut text = String::with_capacity(2 * bytes.len());
    TextReader::new(bytes).read_to_string(&mut text)?;
    Ok(text)
}

/// Decodes a file that belongs to a program which accepts comments in any encoding: PEM, `zoo.cfg`
/// or `krb5.conf`. Invalid bytes become U+FFFD, so callers must not accept that in a value.
pub fn decode_foreign(bytes: &[u8]) -> String {
    UTF_8.decode(bytes).0.into_owned()
}

impl<'a> TextReader<'a> {
    pub fn new(input: impl BufRead + 'a) -> Self {
        Self {
            input: Box::new(input),
            decoder: UTF_8.new_decoder(),
            buffer: Zeroizing::new(vec![0; BUFFER_BYTES]),
            unread: 0..0,
            line: 1,
            state: State::Open,
        }
    }

    fn decode_more(&mut self) -> io::Result<()> {
        let bytes = self.input.fill_buf()?;
        let is_last = bytes.is_empty();
        let (result, read, written) =
            self.decoder
                .decode_to_utf8_without_replacement(bytes, &mut self.buffer, is_last);
        self.input.consume(read);

        // UTF-16 without a byte order mark can be valid UTF-8, but has a NUL in its first line.
        let text = &self.buffer[..written];
        let mut first_line = text
            .iter()
            .take_while(|byte| self.line == 1 && **byte != b'\n');
        let nul = first_line.position(|byte| *byte == 0);
        let text = &text[..nul.unwrap_or(written)];

        self.unread = 0..text.len();
        self.line += text.iter().filter(|byte| **byte == b'\n').count() as u64;
        if nul.is_some() || matches!(result, DecoderResult::Malformed(..)) {
            self.state = State::Invalid;
        } else if is_last {
            self.state = State::Finished;
        }
        Ok(())
    }
}

impl BufRead for TextReader<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.unread.is_empty() && self.state == State::Open {
            self.decode_more()?;
        }

        if self.unread.is_empty() && self.state == State::Invalid {
            let cause = InvalidText { line: self.line };
            return Err(io::Error::new(io::ErrorKind::InvalidData, cause));
        }
        Ok(&self.buffer[self.unread.clone()])
    }

    fn consume(&mut self, bytes: usize) {
        self.unread.start += bytes;
    }
}

impl Read for TextReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.fill_buf()?.read(buffer)?;
        self.consume(length);
        Ok(length)
    }
}

impl std::fmt::Debug for TextReader<'_> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("TextReader")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    /// Reads the bytes one by one, so that each character arrives in pieces.
    fn read_slowly(bytes: &[u8]) -> Result<String, InvalidText> {
        let reader = TextReader::new(io::BufReader::with_capacity(1, bytes));
        io::read_to_string(reader).map_err(|error| error.downcast().unwrap())
    }

    #[test]
    fn byte_order_mark_selects_the_encoding() {
        let text = "café\r\n\u{feff}\0🔒\n".repeat(1_000);
        let marked = format!("\u{feff}{text}");

        for bytes in [
            text.as_bytes(),
            marked.as_bytes(),
            &utf16(&marked, u16::to_le_bytes),
            &utf16(&marked, u16::to_be_bytes),
        ] {
            assert_eq!(decode(bytes).unwrap(), text);
            assert_eq!(read_slowly(bytes).unwrap(), text);
            assert_eq!(decode_foreign(bytes), text);
        }
    }

    #[test]
    fn invalid_text_is_refused_with_its_line() {
        for (bytes, line) in [
            (&b"a\r\n\ncaf\xe9\nb"[..], 3),
            (b"a\ncaf\xe9", 2),
            // The second line has half of a surrogate pair.
            (b"\xff\xfe\n\0\x3d\xd8a\0", 2),
            (&utf16("a\nb", u16::to_le_bytes), 1),
            (&utf16("a\nb", u16::to_be_bytes), 1),
        ] {
            let expected = InvalidText { line };
            assert_eq!(read_slowly(bytes), Err(expected));
            assert_eq!(decode(bytes).unwrap_err().to_string(), expected.to_string());
        }
    }
}
