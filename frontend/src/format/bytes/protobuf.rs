//! Prints protocol buffers without their schema: fields have numbers instead of names, and their
//! types are guessed.

use std::fmt::{self, Write as _};

use zooscope_protocol::text::protobuf::{Value, is_message, read_field};

use super::quoted_or_hex;

/// Messages that are nested deeper than this are shown as bytes.
const MAX_DEPTH: usize = 16;

/// Prints one field per line, and stops soon after `max` bytes.
pub(super) fn fields(data: &[u8], max: usize) -> String {
    let mut text = String::new();
    // Writing to a string cannot fail.
    let _ = write_fields(data, 0, max, &mut text);
    text
}

fn write_fields(mut data: &[u8], depth: usize, max: usize, text: &mut String) -> fmt::Result {
    let indent = "  ".repeat(depth);

    while text.len() <= max
        && let Some((number, value)) = read_field(&mut data)
    {
        write!(text, "{indent}{number}: ")?;

        match value {
            Value::Number(number) => write!(text, "{number}")?,
            // A fixed-length number is stored with its lowest byte first, so its bytes are
            // reversed.
            Value::Bits(bytes) => write!(text, "0x{}", hex(bytes.iter().rev()))?,
            Value::Bytes(bytes) if depth < MAX_DEPTH && !is_text(bytes) && is_message(bytes) => {
                text.push_str("{\n");
                write_fields(bytes, depth + 1, max, text)?;
                write!(text, "{indent}}}")?;
            }
            Value::Bytes(bytes) => text.push_str(&quoted_or_hex(bytes, max)),
        }
        text.push('\n');
    }

    Ok(())
}

fn is_text(bytes: &[u8]) -> bool {
    str::from_utf8(bytes).is_ok_and(|text| !text.contains(char::is_control))
}

fn hex<'a>(bytes: impl Iterator<Item = &'a u8>) -> String {
    bytes.map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_have_numbers_and_nested_messages() {
        // The sample is an HBase server with host, port and start time, followed by a fixed-length
        // number, an empty string and some bytes.
        let server = b"\x0a\x11\x0a\x05host1\x10\x94}\x18\xe0\xd4\x98\xac\xd31";
        let data = [server.as_slice(), b"\x15\x01\0\0\0\x1a\0\x22\x02\xff\0"].concat();
        assert!(is_message(&data));
        let expected = "1: {\n  1: \"host1\"\n  2: 16020\n  3: 1706000001632\n}\n2: 0x00000001\n3: \"\"\n4: ff00\n";
        assert_eq!(fields(&data, usize::MAX), expected);
    }

    #[test]
    fn other_data_is_not_a_message() {
        for data in [
            b"".as_slice(),
            &[0; 8],
            b"\x08",
            b"\x0a\x05ab",
            b"Gr\xfc\xdfe",
            &[0xff; 12],
        ] {
            assert!(!is_message(data), "{data:?}");
        }
    }

    #[test]
    fn nested_messages_are_limited() {
        // The innermost message is `1: 1`. Each round wraps the data in field 1 (tag 0x0a) of a new
        // message.
        let mut data = vec![0x08, 0x01];
        for _ in 0..40 {
            data = [
                &[0x0a, u8::try_from(data.len()).expect("short")],
                data.as_slice(),
            ]
            .concat();
        }
        assert_eq!(fields(&data, usize::MAX).matches('{').count(), MAX_DEPTH);
        assert!(fields(&[0x08, 0x01].repeat(100_000), 1_000).len() < 1_100);
    }
}
