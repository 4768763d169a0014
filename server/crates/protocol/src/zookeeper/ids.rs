//! Ids and times.

use std::fmt;
use std::time::{Duration, UNIX_EPOCH};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A ZooKeeper transaction id. In JSON a decimal string, because it does not fit into a JavaScript
/// number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub struct Zxid(pub i64);

/// A ZooKeeper session id. In JSON `"0x"` and 16 hexadecimal digits. ZooKeeper's own logs omit
/// leading zeros.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SessionId(pub i64);

/// A time in milliseconds since 1970. In JSON RFC 3339 with milliseconds, in UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub struct Timestamp(pub i64);

/// The number of a revision of a cluster's mirror. The number grows with each published change, and
/// starts over when the server restarts.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default, Serialize, Deserialize,
)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct RevisionId(pub u64);

impl SessionId {
    /// Returns the ID of the server that created the session
    /// (`SessionTrackerImpl.initializeNextSessionId`).
    pub fn server_id(self) -> u64 {
        self.0.to_be_bytes()[0].into()
    }

    /// Parses a session ID in hexadecimal, or in decimal as Java prints it. A decimal ID must have
    /// at least 16 digits, so that other numbers are not mistaken for session IDs.
    pub fn from_any_base(text: &str) -> Option<Self> {
        const MIN_DECIMAL_DIGITS: usize = 16;

        let decimal = || {
            if text.len() < MIN_DECIMAL_DIGITS {
                return None;
            }
            text.parse().ok().map(Self)
        };
        text.parse().ok().or_else(decimal)
    }

    /// The last eight hexadecimal digits, which a user types to confirm an action on a session.
    pub fn last8(self) -> String {
        format!("{:08x}", self.0 as u32)
    }
}

impl Timestamp {
    /// Returns the milliseconds until `later`. Returns 0 if `later` is actually earlier, which can
    /// happen because the clocks of two machines differ.
    pub fn millis_until(self, later: Self) -> u64 {
        u64::try_from(later.0.saturating_sub(self.0)).unwrap_or(0)
    }
}

impl fmt::Display for Zxid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "0x{:016x}", self.0)
    }
}

impl fmt::Debug for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for Timestamp {
    /// RFC 3339 in UTC. The alternate form (`{:#}`) is for sentences: `2026-01-31 12:00:00 UTC`.
    /// Years outside 1970 to 9999 are written as milliseconds.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const YEAR_10000: i64 = 253_402_300_800_000;

        if !(0..YEAR_10000).contains(&self.0) {
            return write!(f, "{}ms", self.0);
        }

        let time = UNIX_EPOCH + Duration::from_millis(self.0.unsigned_abs());
        if !f.alternate() {
            return fmt::Display::fmt(&humantime::format_rfc3339_millis(time), f);
        }
        let text = humantime::format_rfc3339_seconds(time).to_string();
        f.write_str(&text.replace('T', " ").replace('Z', " UTC"))
    }
}

impl fmt::Display for RevisionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ParseIdError {
    #[error("a zxid must be a 64-bit decimal number")]
    Zxid,
    #[error("a session id must be 0x followed by up to 16 hexadecimal digits")]
    SessionId,
    #[error("a time must be in RFC 3339 format, for example 2026-01-31T12:00:00.000Z")]
    Timestamp,
}

impl std::str::FromStr for Zxid {
    type Err = ParseIdError;

    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        text.parse().map(Self).map_err(|_| ParseIdError::Zxid)
    }
}

impl std::str::FromStr for SessionId {
    type Err = ParseIdError;

    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        let digits = text.strip_prefix("0x").ok_or(ParseIdError::SessionId)?;
        if digits.is_empty() || digits.len() > 16 || digits.starts_with('+') {
            return Err(ParseIdError::SessionId);
        }
        u64::from_str_radix(digits, 16)
            .map(|id| Self(id as i64))
            .map_err(|_| ParseIdError::SessionId)
    }
}

/// Implements serialization as text in JSON, and as a number in postcard.
macro_rules! text_or_number {
    ($name:ty) => {
        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                if serializer.is_human_readable() {
                    serializer.collect_str(self)
                } else {
                    serializer.serialize_i64(self.0)
                }
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                if deserializer.is_human_readable() {
                    String::deserialize(deserializer)?
                        .parse()
                        .map_err(serde::de::Error::custom)
                } else {
                    i64::deserialize(deserializer).map(Self)
                }
            }
        }
    };
}

text_or_number!(Zxid);
text_or_number!(SessionId);
text_or_number!(Timestamp);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_and_times_have_documented_json() {
        assert_eq!(
            serde_json::to_string(&Zxid(5_000_000_000)).unwrap(),
            r#""5000000000""#
        );
        assert_eq!(
            serde_json::to_string(&SessionId(0x0100_0009_7ebb_0147)).unwrap(),
            r#""0x010000097ebb0147""#
        );
        assert_eq!(
            serde_json::to_string(&SessionId(-1)).unwrap(),
            r#""0xffffffffffffffff""#
        );
        assert_eq!(
            serde_json::to_string(&Timestamp(1_500)).unwrap(),
            r#""1970-01-01T00:00:01.500Z""#
        );
        assert_eq!(SessionId(-1).last8(), "ffffffff");
        assert_eq!(format!("{:#}", Timestamp(1_500)), "1970-01-01 00:00:01 UTC");
    }

    #[test]
    fn ids_and_times_survive_json_and_postcard() {
        for number in [0, 1, 1_795_472_389_081, -5, i64::MAX, i64::MIN] {
            let text = serde_json::to_string(&Timestamp(number)).unwrap();
            assert_eq!(
                serde_json::from_str::<Timestamp>(&text).unwrap(),
                Timestamp(number),
                "{text}"
            );

            let text = serde_json::to_string(&SessionId(number)).unwrap();
            assert_eq!(
                serde_json::from_str::<SessionId>(&text).unwrap(),
                SessionId(number)
            );

            let bytes = postcard::to_vec(&Timestamp(number)).unwrap();
            assert_eq!(
                postcard::from_bytes::<Timestamp>(&bytes).unwrap(),
                Timestamp(number)
            );
        }

        for text in ["", "0x", "12", "0x+1", "0x11112222333344445"] {
            assert!(text.parse::<SessionId>().is_err(), "{text}");
        }
    }
}
