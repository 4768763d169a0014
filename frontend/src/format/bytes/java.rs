//! Lists the classes and strings in serialized Java objects.
//!
//! The scanner looks for their marker bytes and builds no objects. So it needs no classes, but may
//! mistake other bytes for a string. Source: Java Object Serialization Specification, section 6.4.

use zooscope_protocol::text::layers::JAVA_STREAM;

use crate::format::escape_invisible;

const CLASS_DESCRIPTION: u8 = 0x72;
const STRING: u8 = 0x74;
const BLOCK_DATA: u8 = 0x77;

/// Limits the work spent on bytes that only look like markers.
const MAX_WASTED_BYTES: usize = 256 * 1024 * 1024;

/// Returns one class or string per line, and stops soon after `max` bytes.
pub(super) fn classes_and_strings(data: &[u8], max: usize) -> String {
    let mut text = String::new();
    let mut rest = data.strip_prefix(&JAVA_STREAM).unwrap_or_default();

    let mut wasted_bytes = 0;

    while text.len() <= max
        && wasted_bytes < MAX_WASTED_BYTES
        && let Some((&mark, after)) = rest.split_first()
    {
        rest = after;
        // The marker is tried on a copy of the position. If it turns out to be no marker, the scan
        // continues at the next byte.
        let mut cursor = after;

        let line = match mark {
            CLASS_DESCRIPTION => {
                class(&mut cursor).map(|name| format!("class {}", escape_invisible(name)))
            }
            STRING => string(&mut cursor).map(quoted),
            // A string that an object writes with `writeUTF` comes after the length byte of its
            // data block.
            BLOCK_DATA => cursor
                .split_off(..1)
                .and_then(|_| string(&mut cursor))
                .map(quoted),
            _ => continue,
        };

        if let Some(line) = line {
            text.push_str(&line);
            text.push('\n');
            rest = cursor;
        } else {
            wasted_bytes += 1 + (after.len() - cursor.len());
        }
    }
    text
}

fn quoted(string: &str) -> String {
    format!("\"{}\"", escape_invisible(string))
}

/// Reads the name of a class and skips its fields, whose type names would look like strings.
fn class<'a>(data: &mut &'a [u8]) -> Option<&'a str> {
    const VERSION_AND_FLAGS_BYTES: usize = 9;
    const REFERENCE: u8 = 0x71;

    let name = string(data)?;
    data.split_off(..VERSION_AND_FLAGS_BYTES)?;

    // The number of fields comes first. Each field has a type code and a name. An object (`L`) or
    // an array (`[`) also names its type, either as a string or as a 4-byte reference to an earlier
    // string. The other codes are those of the primitive types.
    for _ in 0..length(data)? {
        let code = *data.split_off_first()?;
        string(data)?;

        if matches!(code, b'L' | b'[') {
            match *data.split_off_first()? {
                STRING => drop(string(data)?),
                REFERENCE => drop(data.split_off(..4)?),
                _ => return None,
            }
        } else if !b"BCDFIJSZ".contains(&code) {
            return None;
        }
    }
    Some(name)
}

/// Reads a string. Returns `None` if it is empty or has control characters, because it is then more
/// likely a number.
fn string<'a>(data: &mut &'a [u8]) -> Option<&'a str> {
    let length = length(data)?;
    let bytes = data.split_off(..length)?;

    let is_control = |byte: &u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
    if bytes.is_empty() || bytes.iter().any(is_control) {
        return None;
    }
    str::from_utf8(bytes).ok()
}

fn length(data: &mut &[u8]) -> Option<usize> {
    let (length, rest) = data.split_first_chunk()?;
    *data = rest;
    Some(usize::from(u16::from_be_bytes(*length)))
}
