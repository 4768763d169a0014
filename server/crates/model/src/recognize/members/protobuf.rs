//! Decodes the protocol buffers of Hadoop, HBase and Mesos. Without the definition of a message,
//! only its strings and small numbers can be read. These are the names, hosts and ports.

use zooscope_protocol::text::protobuf::{Value, read_field, strip_hbase_header};

const MAX_VALUES: usize = 8;
const MAX_DEPTH: usize = 4;

/// The texts and small numbers of a message in their order. `None` if data is not a message or has
/// no text.
pub(super) fn decode_texts(data: &[u8]) -> Option<String> {
    let mut values = Vec::new();
    read(message(data), &mut values, MAX_DEPTH)?;

    // Data that starts with 0xff has HBase's header. HBase's `Master` message begins with the host
    // and the port. The rest is a version and another port.
    if let ([host, port, ..], true) = (values.as_slice(), data.starts_with(&[0xff]))
        && port.parse::<u16>().is_ok()
    {
        return Some(format!("{host}:{port}"));
    }

    // HDFS's `ActiveNodeInfo` has the name service, the name node, its host, its port, and the port
    // of its failover controller.
    let is_port = |value: &String| value.parse::<u16>().is_ok();
    if let [service, node, host, port, controller] = values.as_slice()
        && [service, host, port, controller].map(is_port) == [false, false, true, true]
    {
        return Some(format!("{node} ({host}:{port})"));
    }

    let text = values
        .iter()
        .any(|value| !value.bytes().all(|byte| byte.is_ascii_digit()));
    values.truncate(MAX_VALUES);
    text.then(|| values.join(" "))
}

/// The message without HBase's header and its mark (`ProtobufUtil.PB_MAGIC`).
fn message(data: &[u8]) -> &[u8] {
    let data = strip_hbase_header(data).unwrap_or(data);
    data.strip_prefix(b"PBUF").unwrap_or(data)
}

/// Reads all fields. `None` if data is not a message.
fn read(mut data: &[u8], values: &mut Vec<String>, depth: usize) -> Option<()> {
    while !data.is_empty() {
        let (_, value) = read_field(&mut data)?;
        match value {
            // A small number may be a port. A larger one is a time, or random.
            Value::Number(number) if number < 1 << 20 => values.push(number.to_string()),
            Value::Number(_) | Value::Bits(_) => {}
            Value::Bytes(bytes) => read_value(bytes, values, depth),
        }
    }

    Some(())
}

/// Reads a length-delimited field as a text, or else as a nested message. If it is neither, no
/// values are added.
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
