//! Unwraps compression and serialization formats, layer by layer.

use std::io::Read as _;

use flate2::bufread::{GzEncoder, ZlibEncoder};
use miniz_oxide::inflate::TINFLStatus;
use miniz_oxide::inflate::core::inflate_flags::{
    TINFL_FLAG_PARSE_ZLIB_HEADER, TINFL_FLAG_USING_NON_WRAPPING_OUTPUT_BUF,
};
use miniz_oxide::inflate::core::{DecompressorOxide, decompress};
use zooscope_protocol::Item;
use zooscope_protocol::text::protobuf;
use zooscope_protocol::tree::queue::MessageCount;

use super::{ZnodeData, java};

/// The most bytes that are decompressed. The limit protects against decompression bombs.
const MAX_DECOMPRESSED_BYTES: usize = 8 * 1024 * 1024;
const MAX_LAYERS: usize = 4;

/// The content of one layer.
struct Payload {
    layer: &'static str,
    bytes: Vec<u8>,
    /// Whether `bytes` is only the beginning of the layer's content.
    is_cut: bool,
}

struct Inflated {
    bytes: Vec<u8>,
    is_cut: bool,
    /// How many bytes follow the compressed data.
    trailing_bytes: usize,
}

/// A compression that the editor can remove and apply again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    Gzip,
    Zlib,
}

impl Compression {
    pub fn name(self) -> &'static str {
        match self {
            Self::Gzip => "gzip",
            Self::Zlib => "zlib",
        }
    }

    /// Decompresses `data`. Returns `None` unless all of it is one compressed stream.
    pub fn remove(data: &[u8]) -> Option<(Self, Vec<u8>)> {
        let payload = remove_layer(data, false).filter(|payload| !payload.is_cut)?;
        let compression = [Self::Gzip, Self::Zlib]
            .into_iter()
            .find(|known| known.name() == payload.layer)?;
        Some((compression, payload.bytes))
    }

    pub fn apply(self, data: &[u8]) -> Vec<u8> {
        let level = flate2::Compression::default();
        let mut compressed = Vec::new();

        // Reading from memory cannot fail.
        let _ = match self {
            Self::Gzip => GzEncoder::new(data, level).read_to_end(&mut compressed),
            Self::Zlib => ZlibEncoder::new(data, level).read_to_end(&mut compressed),
        };
        compressed
    }
}

impl ZnodeData {
    #[must_use]
    pub fn decoded(mut self) -> Self {
        // An item with several messages keeps its framing, so that all messages are shown.
        if self.is_queue_item
            && MessageCount::of(&self.bytes, self.bytes.len()).is_none()
            && let Some(item) = Item::without_curator_frame(&self.bytes)
        {
            self.bytes = item.to_vec();
            self.layers.push("Curator item".to_owned());
        }

        while self.layers.len() < MAX_LAYERS
            && let Some(payload) = remove_layer(&self.bytes, self.truncated)
        {
            self.bytes = payload.bytes;
            self.truncated |= payload.is_cut;
            self.layers.push(payload.layer.to_owned());
        }

        self.layers
            .extend(java_class(&self.bytes).map(|class| format!("Java {class}")));
        self
    }
}

/// Removes the outermost encoding of `data`. `truncated` says whether `data` is only the beginning
/// of the value.
fn remove_layer(data: &[u8], truncated: bool) -> Option<Payload> {
    if let Some(deflated) = without_gzip_header(data) {
        // The size of the checksum and the length that follow the compressed data.
        const TRAILER_BYTES: usize = 8;

        let inflated = inflate(deflated, 0, truncated)?;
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
        && let Some(inflated) = inflate(data, TINFL_FLAG_PARSE_ZLIB_HEADER, truncated)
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

fn inflate(data: &[u8], flags: u32, truncated: bool) -> Option<Inflated> {
    let flags = flags | TINFL_FLAG_USING_NON_WRAPPING_OUTPUT_BUF;
    let mut decompressor = Box::<DecompressorOxide>::default();
    let mut output = vec![0; 64 * 1024];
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

        match status {
            TINFLStatus::Done => break true,
            TINFLStatus::HasMoreOutput if output.len() < MAX_DECOMPRESSED_BYTES => {
                output.resize(output.len() * 2, 0);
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
    let (length, text) = match data.strip_prefix(&java::STREAM)?.split_first()? {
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

/// Returns the class of a serialized object (marker 0x73) or array (marker 0x75). That marker is
/// followed by 0x72 for a class description, a length of 2 bytes, and the name of the class.
fn java_class(data: &[u8]) -> Option<&str> {
    let ([0x73 | 0x75, 0x72, length @ ..], name) =
        data.strip_prefix(&java::STREAM)?.split_first_chunk::<4>()?
    else {
        return None;
    };
    let name = std::str::from_utf8(name.get(..usize::from(u16::from_be_bytes(*length)))?).ok()?;
    (!name.contains(char::is_control)).then_some(name)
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

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::Compression;
    use flate2::write::ZlibEncoder;

    use super::*;
    use crate::format::DataFormat;

    fn decode(data: &[u8]) -> (String, String) {
        let data = ZnodeData {
            bytes: data.to_vec(),
            ..ZnodeData::default()
        }
        .decoded();
        assert!(!data.truncated);
        let format = data.formats()[0];
        (data.layers.join(", "), data.render(format, usize::MAX))
    }

    fn assert_decodes(data: &[u8], layers: &str, text: &str) {
        assert_eq!(decode(data), (layers.to_owned(), text.to_owned()));
    }

    const GZIP: &[u8] = b"\x1f\x8b\x08\x08\x00\x00\x00\x00\x02\xffconfig.json\x00\xabVJT\xb2R\x886\xd4Q0\x8a\xad\x05\x00\xd5iar\x0d\x00\x00\x00";

    #[test]
    fn compressed_data_is_decoded() {
        assert_decodes(GZIP, "gzip", "{\n  \"a\": [\n    1,\n    2\n  ]\n}");
        assert_decodes(
            b"x\x9c\xcbH\xcd\xc9\xc9\x07\x00\x06,\x02\x15",
            "zlib",
            "hello",
        );

        let both = b"\x1f\x8b\x08\x00\x00\x00\x00\x00\x02\x03\xab\x98s\xda\xe3\xec\xc9\x93\xec\x0cl:L\xa2\x00D\xfe\x85\xaa\x0d\x00\x00\x00";
        assert_decodes(both, "gzip, zlib", "hello");
        // This text happens to begin with a valid zlib header.
        assert_decodes(b"x^2 + 1", "", "x^2 + 1");
    }

    #[test]
    fn java_strings_and_classes_are_recognised() {
        assert_decodes(
            b"\xac\xed\0\x05t\0\x08hello \xc3\xa9",
            "Java String",
            "hello é",
        );
        let date = b"\xac\xed\0\x05sr\0\x0ejava.util.Datehj\x81\x01KYt\x19\x03\0\0xpw\x08\0\0\0\0\0\0\0\0x";
        assert_eq!(decode(date).0, "Java java.util.Date");
    }

    #[test]
    fn hbase_message_follows_the_id_of_its_writer() {
        for data in [
            b"PBUF\x08\x07".as_slice(),
            b"\xff\0\0\0\x0cmaster:16000PBUF\x08\x07",
        ] {
            assert_decodes(data, "HBase", "1: 7\n");
        }
    }

    #[test]
    fn decompression_is_limited() {
        let mut zeros = ZlibEncoder::new(Vec::new(), Compression::fast());
        zeros
            .write_all(&vec![0; 64_000_000])
            .expect("it is in memory");

        let zeros = zeros.finish().expect("it is in memory");
        let data = ZnodeData {
            bytes: zeros,
            ..ZnodeData::default()
        }
        .decoded();

        assert_eq!(
            (data.bytes.len(), data.truncated),
            (MAX_DECOMPRESSED_BYTES, true)
        );
    }

    #[test]
    fn beginning_of_truncated_data_is_decoded() {
        // This cuts off the 8 bytes of the trailer and the last 4 bytes of the compressed data.
        let bytes = GZIP[..GZIP.len() - 12].to_vec();
        let data = ZnodeData {
            bytes: bytes.clone(),
            truncated: true,
            ..ZnodeData::default()
        };
        let data = data.decoded();
        assert_eq!(
            (data.formats()[0], data.truncated),
            (DataFormat::Text(crate::format::Language::Json), true),
            "{data:?}"
        );

        let stored = ZnodeData {
            bytes,
            ..ZnodeData::default()
        };

        assert_eq!(
            stored.clone().decoded(),
            stored,
            "incomplete data is shown as it is stored"
        );
    }

    #[test]
    fn damaged_data_is_harmless() {
        for position in 0..GZIP.len() {
            for byte in [0, 0x7f, 0xff] {
                let mut bytes = GZIP.to_vec();
                bytes[position] = byte;

                for length in [position, GZIP.len()] {
                    let bytes = bytes[..length].to_vec();
                    let data = ZnodeData {
                        bytes,
                        truncated: true,
                        ..ZnodeData::default()
                    }
                    .decoded();
                    data.formats()
                        .into_iter()
                        .for_each(|format| drop(data.render(format, 100)));
                }
            }
        }
    }
}
