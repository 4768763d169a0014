//! Reads the time at which a lease ends from the data of its znode.

use serde_json::Value;
use zooscope_protocol::Timestamp;

const HOLDER_FIELDS: [&str; 3] = ["holder", "owner", "holderIdentity"];
const END_FIELDS: [&str; 8] = [
    "end",
    "expires",
    "expires_at",
    "expiresAt",
    "expiry",
    "expiration",
    "until",
    "deadline",
];

/// When a lease ends, by the clock of its client. The JSON names a holder, and has the end in RFC
/// 3339 or as seconds or milliseconds since 1970. A time without a zone is in UTC, like the `end`
/// of kazoo's `NonBlockingLease` (2.11, `kazoo/recipe/lease.py`).
pub(crate) fn lease_end(data: &[u8]) -> Option<Timestamp> {
    // ShedLock 4.42 writes only the time.
    if data.first().is_some_and(u8::is_ascii_digit) && data.ends_with(b"Z") {
        return str::from_utf8(data).ok()?.parse().ok();
    }

    let lease: Value = serde_json::from_slice(data).ok()?;
    // This is the format of helix-lock 1.4.3.
    if lease.pointer("/simpleFields/OWNER").is_some() {
        let timeout = lease.pointer("/simpleFields/TIMEOUT")?.as_str()?;
        return unix_time(timeout.parse().ok()?);
    }

    HOLDER_FIELDS.iter().find_map(|key| lease.get(key))?;

    match END_FIELDS.iter().find_map(|key| lease.get(key))? {
        Value::String(text) => text.parse().or_else(|_| format!("{text}Z").parse()).ok(),
        number => unix_time(number.as_f64()?),
    }
}

/// Reads a number as a Unix time if it falls in the years 2001 to 2096. Other numbers may be
/// durations.
fn unix_time(number: f64) -> Option<Timestamp> {
    let millis = [number, number * 1_000.0]
        .into_iter()
        .find(|millis| (1e12..4e12).contains(millis))?;
    Some(Timestamp(millis as i64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lease_end_is_read_from_json() {
        for data in [
            r#"{"version": 1, "holder": "holder-A", "end": "2026-11-23T22:04:55"}"#,
            r#"{"owner": "a", "expires": "2026-11-23T22:04:55Z"}"#,
            r#"{"owner": "a", "expires_at": 1795471495}"#,
            r#"{"holder": "a", "until": 1795471495000}"#,
        ] {
            let end = lease_end(data.as_bytes()).unwrap();
            assert_eq!(end.to_string(), "2026-11-23T22:04:55.000Z", "{data}");
        }

        for wrong in [
            "",
            "{}",
            "7",
            r#"{"end": "2026-11-23T22:04:55"}"#,
            r#"{"holder": "a", "expires": 30}"#,
        ] {
            assert_eq!(lease_end(wrong.as_bytes()), None, "{wrong}");
        }
    }
}
