//! Reads protocol buffers without their schema
//! (<https://protobuf.dev/programming-guides/encoding/>).

const MAX_FIELD_NUMBER: u64 = (1 << 29) - 1;

/// The value of a field. Only the schema knows its exact type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Value<'a> {
    Number(u64),
    /// A `fixed32` or `fixed64`, in little-endian order.
    Bits(&'a [u8]),
    /// A string, bytes, a message, or packed numbers.
    Bytes(&'a [u8]),
}

/// Whether the data has at least one field, and no bytes are left over.
pub fn is_message(data: &[u8]) -> bool {
    let mut rest = data;
    while !rest.is_empty() {
        if read_field(&mut rest).is_none() {
            return false;
        }
    }
    !data.is_empty()
}

/// Reads the number and the value of the next field. `None` at the end of the data, or if the field
/// is invalid.
pub fn read_field<'a>(data: &mut &'a [u8]) -> Option<(u64, Value<'a>)> {
    let tag = read_varint(data)?;
    let number = tag >> 3;
    if !(1..=MAX_FIELD_NUMBER).contains(&number) {
        return None;
    }

    let value = match tag & 7 {
        0 => Value::Number(read_varint(data)?),
        1 => Value::Bits(data.split_off(..8)?),
        2 => {
            let length = usize::try_from(read_varint(data)?).ok()?;
            Value::Bytes(data.split_off(..length)?)
        }
        5 => Value::Bits(data.split_off(..4)?),
        _ => return None,
    };
    Some((number, value))
}

/// Reads a varint from the start of `data`. `None` if it has no end.
pub fn read_varint(data: &mut &[u8]) -> Option<u64> {
    let mut number = 0_u64;
    for shift in (0..64).step_by(7) {
        let byte = *data.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }

    None
}

/// Removes the header that HBase puts before a message: the byte `ff`, the length of the writer's
/// ID, and that ID. Returns `None` if the data has no such header.
///
/// Source: HBase 1.x, `RecoverableZooKeeper.removeMetaData`.
pub fn strip_hbase_header(data: &[u8]) -> Option<&[u8]> {
    let (length, rest) = data.strip_prefix(&[0xff])?.split_first_chunk::<4>()?;
    rest.get(usize::try_from(u32::from_be_bytes(*length)).ok()?..)
}
