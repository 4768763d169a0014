//! Decodes a printable client name from the data of a contender.

use std::sync::LazyLock;

use percent_encoding::percent_decode_str;
use regex::bytes::Regex;
use serde_json::Value;
use zooscope_protocol::{Step, Timestamp};

use super::names::{hbase_server, is_default_of_curator, is_guid, is_uuid};
use super::{MemberKind, protobuf, sequence};
use crate::tree::Znode;

const MAX_CHARS: usize = 200;

/// The JSON fields that identify a client. The first field that exists is used.
///
/// kazoo 2.11 writes `holder` in a `NonBlockingLease`. Mesos writes `pid` in its `MasterInfo`
/// (`master@10.0.0.1:5050`). Pulsar writes `brokerId`, `serviceUrl` and `httpUrl`, Vitess writes
/// `HostName`, and Helix writes `id`. The other fields are common in service registries.
const JSON_FIELDS: [&str; 12] = [
    "holder",
    "holderIdentity",
    "pid",
    "brokerId",
    "serviceUrl",
    "httpUrl",
    "HostName",
    "hostname",
    "address",
    "name",
    "id",
    "owner",
];

/// The identity of a contender from its data, or else from its name.
pub(crate) fn decode_identity(kind: MemberKind, name: &str, data: &[u8]) -> Option<String> {
    match kind {
        // Java's WriteLock writes two constant bytes.
        MemberKind::ApacheLock if data == [0x12, 0x34] => return None,
        // aiozk writes only the time at which the lease ends.
        MemberKind::AiozkLease => return None,
        // Curator's `Revoker` overwrites the data of a holder that it asks to release.
        MemberKind::CuratorLock if data == Step::REVOKE_MESSAGE.as_bytes() => return None,
        MemberKind::Ephemeral if is_symfony_token(data) => return None,
        // ShedLock writes only the end of the hold.
        MemberKind::Ephemeral
            if as_text(data)
                .is_some_and(|text| text.ends_with('Z') && text.parse::<Timestamp>().is_ok()) =>
        {
            return None;
        }
        MemberKind::SolrCandidate => return solr_node(name).and_then(displayable),
        MemberKind::HiveLock => {
            return hive_client(as_text(data)?).as_deref().and_then(displayable);
        }
        // A tablet server writes `TSERV_CLIENT=host:9997`.
        MemberKind::AccumuloLock => return displayable(as_text(data)?.rsplit('=').next()?),
        MemberKind::AccumuloTableLock => {
            let (_, transaction) = as_text(data)?.split_once(':')?;
            return displayable(&format!("transaction {transaction}"));
        }
        // A Nimbus of Storm appends its TLS port, which is 0 without TLS.
        MemberKind::CuratorLatch => {
            let address = data
                .strip_suffix(b":0")
                .and_then(|start| address_in(start).filter(|address| address.as_bytes() == start));
            if let Some(address) = address {
                return displayable(address);
            }
        }
        MemberKind::BookkeeperVote => {
            let text = as_text(data)?;
            return displayable(text.split('"').nth(1).unwrap_or(text));
        }
        MemberKind::Ephemeral => {
            if let Some(process) = process_in_name(name)
                && !is_plain_name(data)
            {
                return displayable(&process);
            }
        }
        _ => {}
    }

    // A short protocol buffer can be valid UTF-8, because its tags and lengths are control
    // characters. So data that begins with the tag of field 1 or 2, as a number or as bytes, is
    // tried as a protocol buffer first.
    let may_be_protobuf = matches!(data.first(), Some(b'\n' | 8 | 0x10 | 0x12));
    let is_text =
        |text: &&str| !may_be_protobuf || protobuf::decode_texts(text.as_bytes()).is_none();
    let Some(text) = as_text(data).filter(is_text) else {
        return protobuf::decode_texts(data)
            .as_deref()
            .and_then(displayable);
    };
    if is_json_object(text) {
        return json_client(name, text).as_deref().and_then(displayable);
    }

    // kazoo's semaphore passes the `repr` of the identifier's bytes to its inner lock.
    if kind == MemberKind::KazooLock
        && let Some(inner) = python_bytes(text)
    {
        return displayable(&inner);
    }

    displayable(text)
}

/// The first `host:port` in a text or in binary data.
pub(crate) fn address_in(bytes: &[u8]) -> Option<&str> {
    static ADDRESS: LazyLock<Option<Regex>> = LazyLock::new(|| {
        let host = r"\b\d{1,3}(?:\.\d{1,3}){3}|\b[A-Za-z][A-Za-z0-9.-]*|\[[0-9A-Fa-f:]+\]";
        Regex::new(&format!(
            r"(?-u)((?:{host}):[1-9]\d{{1,4}})(?:[^0-9A-Za-z]|$)"
        ))
        .ok()
    });

    let address = ADDRESS.as_ref()?.captures(bytes)?.get(1)?;
    str::from_utf8(address.as_bytes()).ok()
}

/// Whether a text is a payload that does not identify its writer: a state, a version, a time, a
/// list or an empty structure.
pub(crate) fn is_payload(text: &str) -> bool {
    const STATES: [&str; 36] = [
        "active",
        "alive",
        "available",
        "busy",
        "dead",
        "down",
        "draining",
        "failed",
        "false",
        "follower",
        "healthy",
        "idle",
        "leader",
        "live",
        "locked",
        "nil",
        "none",
        "null",
        "offline",
        "ok",
        "online",
        "primary",
        "ready",
        "registered",
        "replica",
        "running",
        "secondary",
        "serving",
        "standby",
        "started",
        "starting",
        "stopped",
        "stopping",
        "true",
        "unknown",
        "up",
    ];
    static VERSION_OR_TIME: LazyLock<Option<Regex>> = LazyLock::new(|| {
        let version = r"v\d+|v?\d+(?:\.\d+){1,2}(?:[-+][0-9A-Za-z.-]+)?";
        let time = r"\d{4}-\d\d-\d\d[T ]\d\d:[0-9:.+Z-]+";
        Regex::new(&format!("(?-u)^(?:{version}|{time})$")).ok()
    });

    let is_value = |value: &str| {
        let word = value.trim_matches('"');
        let pattern = VERSION_OR_TIME.as_ref();
        STATES.iter().any(|state| word.eq_ignore_ascii_case(state))
            || pattern.is_some_and(|pattern| pattern.is_match(word.as_bytes()))
    };
    let is_setting = |pair: &str| {
        pair.split_once('=')
            .is_some_and(|(_, value)| is_value(value))
    };
    let is_list = text.starts_with('[') && serde_json::from_str::<Vec<Value>>(text).is_ok();

    is_value(text)
        || text.split(' ').all(is_setting)
        || is_list
        || !text.contains(char::is_alphanumeric)
}

/// Returns the host and port, or the id, from JSON data. All other fields are ignored.
pub(crate) fn id_in_data(data: &[u8]) -> Option<String> {
    const ID_FIELDS: [&str; 6] = [
        "id",
        "instanceId",
        "nodeId",
        "serverId",
        "memberId",
        "workerId",
    ];

    let json: Value = serde_json::from_slice(data).ok()?;
    let id = || ID_FIELDS.iter().find_map(|key| json_scalar(&json, key));
    displayable(&json_endpoint(&json).or_else(id)?)
}

/// The part of a member's name that its application chose: without the sequence number, and without
/// a library's guid.
pub(crate) fn id_in_name(name: &str, directory: &Znode) -> Option<String> {
    let label = match sequence::split(name) {
        Some((label, number)) if sequence::fits_counter(number, directory) => label,
        _ => name,
    };
    let is_separator = |c: char| "-_#@.;:=".contains(c);
    let label = label.trim_end_matches(is_separator);

    // Skip Curator's prefix: `_c_`, a UUID of 36 characters, and a dash.
    let protected = label.strip_prefix("_c_").and_then(|rest| rest.get(37..));
    let label = protected.unwrap_or(label);
    let label = match label.rsplit_once('-') {
        Some((before, guid)) if is_guid(guid) => before,
        _ => label,
    };

    // Names like `serverUri=…;version=…` are lists of properties.
    let address = address_in(label.as_bytes()).filter(|_| label.contains('='));
    let is_random = is_guid(label) || is_uuid(label);
    displayable(address.unwrap_or(label)).filter(|_| !is_random)
}

/// Whether data is one line that its application chose as a name.
fn is_plain_name(data: &[u8]) -> bool {
    let is_name = |text: &str| {
        let text = text.trim();
        !text.contains(char::is_control) && !is_json_object(text) && !is_payload(text)
    };
    as_text(data).is_some_and(is_name) && !is_default_of_curator(data)
}

/// Extracts the process from the name of a registration znode.
fn process_in_name(name: &str) -> Option<String> {
    if let Some((host, port)) = hbase_server(name) {
        return Some(format!("{host}:{port}"));
    }
    if let Some(process) = process_in_url(name) {
        return Some(process);
    }

    // A supervisor of Storm has a UUID and then its address in its name.
    let after_uuid = name
        .split_at_checked(36)
        .filter(|(start, _)| is_uuid(start));
    if let Some(address) = after_uuid.and_then(|(_, rest)| rest.strip_prefix('-')) {
        return Some(address.to_owned());
    }

    // Solr appends `_solr` to the port. ElasticJob has `<address>@-@<process>`.
    let port = name
        .rsplit_once(':')
        .and_then(|(_, rest)| rest.split('_').next());
    let has_port = port.is_some_and(|port| port.parse::<u16>().is_ok());
    (has_port || name.contains("@-@")).then(|| name.to_owned())
}

/// The application and the address in an encoded URL, as in Dubbo 3.3.6. A consumer has no port,
/// but a process id.
fn process_in_url(name: &str) -> Option<String> {
    let url = percent_decode_str(name).decode_utf8().ok()?;
    let (_, rest) = url.split_once("://")?;
    let authority = rest.split(['/', '?']).next()?;
    // The part before `@` may be a password.
    let address = authority.rsplit('@').next()?;

    let query = rest.split_once('?').map_or("", |(_, query)| query);
    let parameter = |key: &str| query.split('&').find_map(|pair| pair.strip_prefix(key));
    let process = match parameter("pid=") {
        Some(pid) if !address.contains(':') => format!("{address}, process {pid}"),
        _ => address.to_owned(),
    };

    Some(match parameter("application=") {
        Some(application) => format!("{application} ({process})"),
        None => process,
    })
}

/// Whether a text is a JSON object. The beginning of an object counts too, because long data is
/// truncated.
fn is_json_object(text: &str) -> bool {
    let content = text.trim_start().strip_prefix('{');
    content.is_some_and(|content| content.trim_start().starts_with(['"', '}']))
}

/// Returns the value of a field if it is a string or a whole number.
fn json_scalar(json: &Value, key: &str) -> Option<String> {
    match json.get(key)? {
        Value::String(text) if !text.is_empty() => Some(text.clone()),
        Value::Number(number) => Some(number.as_i64()?.to_string()),
        _ => None,
    }
}

/// The host and the port in an object, or in one directly below it, such as `serviceEndpoint` of a
/// ServerSet.
fn json_endpoint(json: &Value) -> Option<String> {
    const HOST_FIELDS: [&str; 5] = ["host", "hostname", "hostName", "ip", "address"];

    let endpoint = |json: &Value| {
        let host = HOST_FIELDS.iter().find_map(|key| json_scalar(json, key))?;
        Some(format!("{host}:{}", json_scalar(json, "port")?))
    };
    endpoint(json).or_else(|| json.as_object()?.values().find_map(endpoint))
}

/// Returns the first strings in an object, as a fallback for objects that have no known field.
fn json_texts(json: &Value) -> Option<String> {
    const MAX_TEXTS: usize = 3;
    const SECRET_WORDS: [&str; 5] = ["credential", "key", "pass", "secret", "token"];

    let is_secret = |key: &str| {
        let key = key.to_ascii_lowercase();
        SECRET_WORDS.iter().any(|word| key.contains(word))
    };

    let fields = json.as_object()?.iter().filter(|(key, _)| !is_secret(key));
    let texts = fields.filter_map(|(_, value)| value.as_str());
    let texts = texts.filter(|text| !is_payload(text)).take(MAX_TEXTS);
    Some(texts.collect::<Vec<_>>().join(" "))
}

/// Extracts the identity of a client from the JSON object `text`. `name` is the name of its znode.
/// The formats of known applications are tried first, then common field names, and last any
/// strings.
fn json_client(name: &str, text: &str) -> Option<String> {
    fn field<'a>(json: &'a Value, key: &str) -> Option<&'a str> {
        json.get(key)?.as_str().filter(|text| !text.is_empty())
    }

    let json: Value = serde_json::from_str(text).ok()?;
    // Kafka's `/controller` has the id of the broker.
    if let Some(broker) = json.get("brokerid").and_then(Value::as_i64) {
        let is_kraft = json["kraftControllerEpoch"].as_i64() >= Some(0);
        let role = if is_kraft {
            "KRaft controller"
        } else {
            "broker"
        };
        return Some(format!("{role} {broker}"));
    }
    // A member of Patroni has a `conn_url`, and its znode is named after the member.
    if json.get("conn_url").is_some() {
        return Some(name.to_owned());
    }
    // The znode of a Kafka broker is named after the id of the broker. Without a plain listener,
    // its data has only `endpoints`.
    let port = json.get("port").and_then(Value::as_u64);
    let host_and_port = |key| Some(format!("{}:{}", field(&json, key)?, port?));
    let endpoint = || {
        Some(
            json.pointer("/endpoints/0")?
                .as_str()?
                .split_once("://")?
                .1
                .to_owned(),
        )
    };
    if let Some(address) = host_and_port("host").or_else(endpoint) {
        let is_broker = json.get("endpoints").is_some() && name.parse::<u32>().is_ok();
        let role = if is_broker { "broker " } else { "" };
        return Some(format!("{role}{name} ({address})"));
    }
    // Curator's `ServiceDiscovery` is identified by its address, because its `name` is that of the
    // whole group.
    if let Some(address) = host_and_port("address") {
        return Some(address);
    }
    // helix-lock is identified by its owner, because its `id` is a constant.
    if let Some(owner) = json.pointer("/simpleFields/OWNER").and_then(Value::as_str) {
        return Some(owner.to_owned());
    }

    let Some(client) = JSON_FIELDS.iter().find_map(|key| field(&json, key)) else {
        return json_endpoint(&json).or_else(|| json_texts(&json));
    };

    // In Vitess, only the action tells two commands on one host apart.
    let is_vitess = json.get("HostName").is_some();
    let vitess_field = |key| if is_vitess { field(&json, key) } else { None };
    let user = vitess_field("UserName").map(|user| format!("{user}@"));
    let action = vitess_field("Action").map(|action| format!(": {action}"));
    Some(format!(
        "{}{client}{}",
        user.unwrap_or_default(),
        action.unwrap_or_default()
    ))
}

/// Extracts client and statement from a Hive 2 lock:
/// `queryId:time in ms:mode:statement:client's address`. The statement may contain colons. Source:
/// Hive 2.3.7, `HiveLockObjectData.toString`.
fn hive_client(text: &str) -> Option<String> {
    let mut parts = text.splitn(4, ':');
    let query = parts.next()?;
    let time = parts.next()?;
    let mode = parts.next()?;
    let rest = parts.next()?;
    time.bytes()
        .all(|byte| byte.is_ascii_digit())
        .then_some(())?;

    let (statement, client) = rest.rsplit_once(':')?;
    let client = if client.is_empty() {
        "unknown client"
    } else {
        client
    };

    Some(format!(
        "{client}, query {query} ({mode}): {}",
        statement.trim()
    ))
}

/// The text in Python's `repr` of UTF-8 bytes, for example `b'caf\xc3\xa9'`.
fn python_bytes(text: &str) -> Option<String> {
    let quoted = text.trim().strip_prefix('b')?;
    let quote = quoted
        .chars()
        .next()
        .filter(|quote| matches!(quote, '\'' | '"'))?;
    let inner = quoted.strip_prefix(quote)?.strip_suffix(quote)?;
    let mut bytes = Vec::with_capacity(inner.len());
    let mut rest = inner.as_bytes();

    while let [first, after @ ..] = rest {
        rest = after;
        let byte = match (first, after) {
            (b'\\', [b'x', high, low, after @ ..]) => {
                rest = after;
                hex::decode([*high, *low]).ok()?.pop()?
            }
            (b'\\', [escaped, after @ ..]) => {
                rest = after;
                match escaped {
                    b'n' => b'\n',
                    b'r' => b'\r',
                    b't' => b'\t',
                    other => *other,
                }
            }
            (byte, _) => *byte,
        };
        bytes.push(byte);
    }

    String::from_utf8(bytes).ok()
}

/// The node in the name of a candidate of Solr: `<session>-<node>-n_<seq>`. The node contains
/// dashes and the session may begin with one. Source: Solr 9, `LeaderElector.getNodeName`.
fn solr_node(name: &str) -> Option<&str> {
    let (node, _) = name.rsplit_once("-n_")?;
    let (session, node) = node.strip_prefix('-').unwrap_or(node).split_once('-')?;
    session
        .bytes()
        .all(|byte| byte.is_ascii_digit())
        .then_some(node)
}

/// Whether data is the random token by which Symfony's Lock knows its own znode: 32 bytes in
/// base64. Source: Symfony 6, `Lock\Key` and `ZookeeperStore.getUniqueToken`.
pub(crate) fn is_symfony_token(data: &[u8]) -> bool {
    data.len() == 44
        && data.ends_with(b"=")
        && data[..43]
            .iter()
            .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/'))
}

pub(super) fn as_text(data: &[u8]) -> Option<&str> {
    match std::str::from_utf8(data) {
        Ok(text) => Some(text),
        // The mirror truncates long data, perhaps within a character.
        Err(error) if error.error_len().is_none() => {
            std::str::from_utf8(data.get(..error.valid_up_to())?).ok()
        }
        Err(_) => None,
    }
}

/// A text that is safe to show: trimmed, control characters escaped, truncated. `None` if nothing
/// is left.
pub(crate) fn displayable(text: &str) -> Option<String> {
    let mut shown = String::new();
    let mut length = 0;
    for c in text.trim().chars() {
        // The listed characters change the direction of text, and could disguise what is shown.
        let escaped = c.is_control()
            || matches!(c, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        let width = if escaped {
            c.escape_unicode().count()
        } else {
            1
        };
        if length + width > MAX_CHARS {
            break;
        }

        length += width;
        if escaped {
            shown.extend(c.escape_unicode());
        } else {
            shown.push(c);
        }
    }

    (!shown.is_empty()).then_some(shown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_found_but_no_times() {
        for (text, expected) in [
            (
                "pekko.tcp://flink@10.0.0.1:6123/user",
                Some("10.0.0.1:6123"),
            ),
            (
                "72057-solr-2.example.org:8983_solr-n_1",
                Some("solr-2.example.org:8983"),
            ),
            ("broker 1 ([2001:db8::1]:9092)", Some("[2001:db8::1]:9092")),
            ("2026-12-26T19:36:12.339Z", None),
            ("READ:5494f0e042897841", None),
            ("10.0.0.1", None),
        ] {
            assert_eq!(address_in(text.as_bytes()), expected, "{text}");
        }
    }

    #[test]
    fn identity_is_decoded_and_escaped() {
        let cases: [(&[u8], Option<&str>); 14] = [
            (br#"{"app":"shop","node":"a-1","up":7}"#, Some("shop a-1")),
            (br#"{"up":7}"#, None),
            (br#"{"app":"sh"#, None),
            (b"{worker}", Some("{worker}")),
            (b"", None),
            (b"  worker-1\n", Some("worker-1")),
            (b"b'host-C'", Some("host-C")),
            (b"b''", None),
            (br"b'caf\xc3\xa9 \\'", Some("caf\u{e9} \\")),
            (br#"b"it's""#, Some("it's")),
            (br"b'\xff'", Some(r"b'\xff'")),
            (br"b'\x", Some(r"b'\x")),
            (b"a\x1b[31m", Some("a\\u{1b}[31m")),
            (b"\xff\xfe", None),
        ];

        for (data, shown) in cases {
            assert_eq!(
                decode_identity(MemberKind::KazooLock, "", data).as_deref(),
                shown,
                "{data:?}"
            );
        }

        assert_eq!(
            decode_identity(MemberKind::CuratorLock, "", b"__REVOKE__"),
            None
        );
        assert_eq!(
            decode_identity(MemberKind::CuratorLock, "", b"b'host-C'").as_deref(),
            Some("b'host-C'")
        );
        assert_eq!(
            decode_identity(MemberKind::ApacheLock, "", &[0x12, 0x34]),
            None
        );
        assert_eq!(
            decode_identity(MemberKind::CuratorLock, "", "é".repeat(300).as_bytes())
                .unwrap()
                .chars()
                .count(),
            200
        );

        assert_eq!(
            decode_identity(MemberKind::CuratorLock, "", &"aé".as_bytes()[..2]).as_deref(),
            Some("a")
        );
    }

    #[test]
    fn identity_of_each_application_is_decoded() {
        let solr = "72057634818818361-10.0.0.1:8983_solr-core_node2-n_0000000003";
        for name in [solr, &format!("-{solr}")] {
            let node = decode_identity(MemberKind::SolrCandidate, name, b"");
            assert_eq!(node.unwrap(), "10.0.0.1:8983_solr-core_node2");
        }

        let hive = b"hive_2026_1:1795473142000:EXPLICIT:lock table t: shared:10.0.0.5";
        assert_eq!(
            decode_identity(MemberKind::HiveLock, "", hive).unwrap(),
            "10.0.0.5, query hive_2026_1 (EXPLICIT): lock table t: shared"
        );

        let controller = br#"{"version":1,"brokerid":1,"timestamp":"1795473142000"}"#;
        assert_eq!(
            decode_identity(MemberKind::Ephemeral, "controller", controller).unwrap(),
            "broker 1"
        );

        let broker =
            br#"{"features":{},"endpoints":["PLAINTEXT://kafka-1:9092"],"host":"kafka-1","port":9092}"#;
        assert_eq!(
            decode_identity(MemberKind::Ephemeral, "1", broker).unwrap(),
            "broker 1 (kafka-1:9092)"
        );

        let lease = br#"{"version": 1, "holder": "holder-A", "end": "2026-11-23T22:04:55"}"#;
        assert_eq!(
            decode_identity(MemberKind::Ephemeral, "lease_holder", lease).unwrap(),
            "holder-A"
        );

        // Hadoop's ActiveNodeInfo: nameservice 1, namenode 2, host 3, port 4, ZKFC's port 5.
        let hadoop = b"\n\x09mycluster\x12\x03nn1\x1a\x06host-1 \xd4>(\xd3>";
        assert_eq!(
            decode_identity(MemberKind::Ephemeral, "", hadoop).unwrap(),
            "nn1 (host-1:8020)"
        );

        // HBase's master: a magic byte, the length and text of its id, `PBUF`, Master { server
        // name, version }.
        let hbase = b"\xff\0\0\0\x02idPBUF\n\x0e\n\x06host-1\x10\x80\xfd\x03\x18\x07";
        assert_eq!(
            decode_identity(MemberKind::Ephemeral, "master", hbase).unwrap(),
            "host-1:65152"
        );
        assert_eq!(
            decode_identity(MemberKind::Ephemeral, "", b"\n\x02ab"),
            Some("ab".to_owned())
        );

        assert_eq!(
            decode_identity(MemberKind::Ephemeral, "", b"\nplain\n"),
            Some("plain".to_owned())
        );
    }
}
