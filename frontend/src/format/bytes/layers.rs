//! Shows data without its encodings, and compresses edited data again.

use std::io::Read as _;

use flate2::bufread::{GzEncoder, ZlibEncoder};
use zooscope_protocol::Item;
use zooscope_protocol::text::layers::{JAVA_STREAM, MAX_DECOMPRESSED_BYTES, decode, remove_layer};
use zooscope_protocol::tree::queue::MessageCount;

use super::ZnodeData;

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
        let mut budget = MAX_DECOMPRESSED_BYTES;
        let payload = remove_layer(data, false, &mut budget).filter(|payload| !payload.is_cut)?;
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

        let mut budget = MAX_DECOMPRESSED_BYTES;
        let decoded = decode(&self.bytes, self.truncated, &mut budget);
        self.truncated = decoded.is_cut;
        self.layers
            .extend(decoded.layers.into_iter().map(str::to_owned));
        self.bytes = decoded.bytes.into_owned();

        self.layers
            .extend(java_class(&self.bytes).map(|class| format!("Java {class}")));
        self
    }
}

/// Returns the class of a serialized object (marker 0x73) or array (marker 0x75). That marker is
/// followed by 0x72 for a class description, a length of 2 bytes, and the name of the class.
fn java_class(data: &[u8]) -> Option<&str> {
    let ([0x73 | 0x75, 0x72, length @ ..], name) =
        data.strip_prefix(&JAVA_STREAM)?.split_first_chunk::<4>()?
    else {
        return None;
    };
    let name = std::str::from_utf8(name.get(..usize::from(u16::from_be_bytes(*length)))?).ok()?;
    (!name.contains(char::is_control)).then_some(name)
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
