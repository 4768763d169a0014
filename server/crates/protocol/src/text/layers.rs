//! Unwraps compression and serialization formats, layer by layer.

use std::borrow::Cow;

use miniz_oxide::inflate::TINFLStatus;
use miniz_oxide::inflate::core::inflate_flags::{
    TINFL_FLAG_PARSE_ZLIB_HEADER, TINFL_FLAG_USING_NON_WRAPPING_OUTPUT_BUF,
};
use miniz_oxide::inflate::core::{DecompressorOxide, decompress};

use super::protobuf;

/// The first bytes of serialized Java objects.
pub const JAVA_STREAM: [u8; 4] = [0xac, 0xed, 0, 5];
/// The most bytes that one layer is decompressed to. The limit protects against decompression
/// bombs.
pub const MAX_DECOMPRESSED_BYTES: usize = 8 * 1024 * 1024;
const MAX_LAYERS: usize = 4;

/// Data without its encodings.
#[derive(Debug)]
pub struct Decoded<'a> {
    pub bytes: Cow<'a, [u8]>,
    /// The removed encodings, the outermost first: `gzip`, `Java String`.
    pub layers: Vec<&'static str>,
    /// Whether `bytes` is only the beginning of the content.
    pub is_cut: bool,
}

/// The content of one layer.
#[derive(Debug)]
pub struct Payload {
    pub layer: &'static str,
    pub bytes: Vec<u8>,
    /// Whether `bytes` is only the beginning of the layer's content.
    pub is_cut: bool,
}

struct Inflated {
    bytes: Vec<u8>,
    is_cut: bool,
    /// How many bytes follow the compressed data.
    trailing_bytes: usize,
}

impl Decoded<'_> {
    /// Whether the bytes are still compressed, because they are damaged or have too many layers.
    pub fn is_compressed(&self) -> bool {
        without_gzip_header(&self.bytes).is_some()
    }
}

/// Removes up to four encodings. The parameters are those of [`remove_layer`].
pub fn decode<'a>(data: &'a [u8], truncated: bool, budget: &mut usize) -> Decoded<'a> {
    let mut decoded = Decoded {
        bytes: Cow::Borrowed(data),
        layers: Vec::new(),
        is_cut: truncated,
    };

    while decoded.layers.len() < MAX_LAYERS
        && let Some(payload) = remove_layer(&decoded.bytes, decoded.is_cut, budget)
    {
        decoded.bytes = Cow::Owned(payload.bytes);
        decoded.is_cut |= payload.is_cut;
        decoded.layers.push(payload.layer);
    }
    decoded
}

/// Removes the outermost encoding of `data`. `truncated` says whether `data` is only the beginning
/// of the value. Decompressed bytes are subtracted from `budget`, and the content is cut where the
/// budget ends.
pub fn remove_layer(data: &[u8], truncated: bool, budget: &mut usize) -> Option<Payload> {
    // Most data is JSON, and no encoding begins like it.
    if data.first() == Some(&b'{') {
        return None;
    }

    if let Some(deflated) = without_gzip_header(data) {
        // The size of the checksum and the length that follow the compressed data.
        const TRAILER_BYTES: usize = 8;

        let inflated = inflate(deflated, 0, truncated, budget)?;
        // Bytes after the trailer, such as a second gzip stream, are not decoded, so the content
        // then counts as cut.
        let is_cut = inflated.is_cut || inflated.trailing_bytes > TRAILER_BYTES;
        return Some(Payload {
            layer: "gzip",
            bytes: inflated.bytes,
            is_cut,
        });
    }

    // 0x78 is the usual first byte of a zlib stream.
    if data.first() == Some(&0x78)
        && let Some(inflated) = inflate(data, TINFL_FLAG_PARSE_ZLIB_HEADER, truncated, budget)
    {
        return Some(Payload {
            layer: "zlib",
            bytes: inflated.bytes,
            is_cut: inflated.is_cut || inflated.trailing_bytes > 0,
        });
    }

    let (layer, bytes) = java_string(data)
        .map(|string| ("Java String", string))
        .or_else(|| Some(("HBase", hbase_message(data)?)))
        .or_else(|| Some(("header", message_after_line(data)?)))?;
    Some(Payload {
        layer,
        bytes: bytes.to_vec(),
        is_cut: false,
    })
}

/// Returns the data after the gzip header (RFC 1952), or `None` if there is no such header.
///
/// The header has ten fixed bytes, which begin with two magic bytes, the method (8 is deflate) and
/// the flags. Each flag below announces an optional field after those ten bytes.
fn without_gzip_header(data: &[u8]) -> Option<&[u8]> {
    const CHECKSUM: u8 = 2;
    const EXTRA: u8 = 4;
    const NAME: u8 = 8;
    const COMMENT: u8 = 16;

    let (&[0x1f, 0x8b, 8, flags, ..], mut rest) = data.split_first_chunk::<10>()? else {
        return None;
    };

    if flags & EXTRA != 0 {
        let (length, extra) = rest.split_first_chunk::<2>()?;
        rest = extra.get(usize::from(u16::from_le_bytes(*length))..)?;
    }

    for text in [NAME, COMMENT] {
        if flags & text != 0 {
            let end = rest.iter().position(|byte| *byte == 0)?;
            rest = &rest[end + 1..];
        }
    }

    if flags & CHECKSUM != 0 {
        rest.get(2..)
    } else {
        Some(rest)
    }
}

fn inflate(data: &[u8], flags: u32, truncated: bool, budget: &mut usize) -> Option<Inflated> {
    let flags = flags | TINFL_FLAG_USING_NON_WRAPPING_OUTPUT_BUF;
    let mut decompressor = Box::<DecompressorOxide>::default();
    let max_bytes = MAX_DECOMPRESSED_BYTES.min(*budget);
    let mut output = vec![0; max_bytes.min(1024)];
    let mut read = 0;
    let mut written = 0;

    let is_complete = loop {
        let (status, consumed, produced) = decompress(
            &mut decompressor,
            data.get(read..)?,
            &mut output,
            written,
            flags,
        );
        read += consumed;
        written += produced;
        *budget -= produced;

        match status {
            TINFLStatus::Done => break true,
            TINFLStatus::HasMoreOutput if output.len() < max_bytes => {
                output.resize(max_bytes.min(output.len() * 2), 0);
            }
            TINFLStatus::HasMoreOutput => break false,
            TINFLStatus::FailedCannotMakeProgress if truncated => break false,
            _ => return None,
        }
    };

    output.truncate(written);
    Some(Inflated {
        bytes: output,
        is_cut: !is_complete,
        trailing_bytes: data.len().saturating_sub(read),
    })
}

/// Returns the text of a serialized Java `String`. The marker 0x74 is followed by a length of 2
/// bytes, and the marker 0x7c of a long string by a length of 8 bytes.
fn java_string(data: &[u8]) -> Option<&[u8]> {
    let (length, text) = match data.strip_prefix(&JAVA_STREAM)?.split_first()? {
        (0x74, rest) => rest
            .split_first_chunk()
            .map(|(length, text)| (u64::from(u16::from_be_bytes(*length)), text)),
        (0x7c, rest) => rest
            .split_first_chunk()
            .map(|(length, text)| (u64::from_be_bytes(*length), text)),
        _ => None,
    }?;
    Some(&text[..text.len().min(usize::try_from(length).ok()?)])
}

/// Extracts the protobuf message from data that HBase has written. HBase puts the ID of the writer
/// before the message.
fn hbase_message(data: &[u8]) -> Option<&[u8]> {
    let Some(message) = protobuf::strip_hbase_header(data) else {
        return data.strip_prefix(b"PBUF");
    };

    // In HBase 2.6.4, the message of a namespace lacks the `PBUF` marker.
    let unmarked = protobuf::is_message(message).then_some(message);
    message.strip_prefix(b"PBUF").or(unmarked)
}

/// Extracts a protobuf message that follows a line of text. BookKeeper 4 writes a line with the
/// version of a ledger's metadata, and then the length and the message.
fn message_after_line(data: &[u8]) -> Option<&[u8]> {
    const MAX_LINE_BYTES: usize = 80;

    let end = data
        .iter()
        .take(MAX_LINE_BYTES)
        .position(|byte| *byte == b'\n')?;
    let (line, mut message) = (&data[..end], &data[end + 1..]);
    let is_line = !line.is_empty()
        && line
            .iter()
            .all(|byte| byte.is_ascii_graphic() || b" \t".contains(byte));

    let length = usize::try_from(protobuf::read_varint(&mut message)?).ok()?;
    let is_binary = message
        .iter()
        .any(|byte| byte.is_ascii_control() && !byte.is_ascii_whitespace());
    // The bytes must be a valid message both up to the announced length and as a whole, because
    // more fields may follow the announced part.
    let is_message =
        is_binary && protobuf::is_message(message.get(..length)?) && protobuf::is_message(message);
    (is_line && is_message).then_some(message)
}
