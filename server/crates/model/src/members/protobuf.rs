//! Protocol buffers of Hadoop, HBase and Mesos. Without the definition of the message only its texts and small numbers can be
//! read, which are names, hosts and ports.

use zooscope_protocol::codec::read_varint;

const MAX_VALUES: usize = 8;
const MAX_DEPTH: usize = 4;

/// The texts and small numbers of a message in their order. `None` if data is not a message or has no text.
pub(super) fn decode_texts(data: &[u8]) -> Option<String> {
    let mut values = Vec::new();
    read(message(data), &mut values, MAX_DEPTH)?;

    // HBase's `Master` begins with the host and the port. The rest is a version and another port.
    if let ([host, port, ..], true) = (values.as_slice(), data.starts_with(&[0xff]))
        && port.parse::<u16>().is_ok()
    {
        return Some(format!("{host}:{port}"));
    }

    let text = values
        .iter()
        .any(|value| !value.bytes().all(|byte| byte.is_ascii_digit()));
    values.truncate(MAX_VALUES);
    text.then(|| values.join(" "))
}

/// The message without HBase's header: `ff`, the length of an id, the id, `PBUF`.
/// Source: HBase 1.x, `RecoverableZooKeeper.removeMetaData` and `ProtobufUtil.PB_MAGIC`.
fn message(data: &[u8]) -> &[u8] {
    let after_id = || {
        let (length, rest) = data.strip_prefix(&[0xff])?.split_first_chunk::<4>()?;
        rest.get(usize::try_from(u32::from_be_bytes(*length)).ok()?..)
    };
    let data = after_id().unwrap_or(data);
    data.strip_prefix(b"PBUF").unwrap_or(data)
}

/// Reads all fields. `None` if data is not a message.
fn read(mut data: &[u8], values: &mut Vec<String>, depth: usize) -> Option<()> {
    while !data.is_empty() {
        let tag = read_varint(&mut data)?;
        if tag >> 3 == 0 {
            return None;
        }

        match tag & 7 {
            0 => {
                let number = read_varint(&mut data)?;
                // A port; a larger number is a time or random.
                if number < 1 << 20 {
                    values.push(number.to_string());
                }
            }
            1 => data = data.get(8..)?,
            2 => {
                let length = usize::try_from(read_varint(&mut data)?).ok()?;
                let field;
                (field, data) = data.split_at_checked(length)?;
                read_value(field, values, depth);
            }
            5 => data = data.get(4..)?,
            _ => return None,
        }
    }

    Some(())
}

fn read_value(field: &[u8], values: &mut Vec<String>, depth: usize) {
    let text = std::str::from_utf8(field)
        .ok()
        .filter(|text| !text.chars().any(char::is_control));
    if let Some(text) = text.filter(|text| !text.is_empty()) {
        return values.push(text.to_owned());
    }

    let before = values.len();
    if depth > 0 && read(field, values, depth - 1).is_none() {
        values.truncate(before);
    }
}
