//! A time or a zxid on the command line.

use zooscope_protocol::text::moment::{ParseMomentError, parse_moment};
use zooscope_protocol::{Timestamp, Zxid};

use super::Failure;
use crate::clock;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Moment {
    Zxid(Zxid),
    Time(TypedTime),
}

/// A time as the user has typed it. It stays text until "now" is known, which for a data directory
/// is the end of its files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TypedTime(String);

impl Moment {
    /// Parses a time or a zxid. A zxid may be hexadecimal with `0x`, as ZooKeeper writes it, or
    /// decimal, as in the API.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let zxid = match text.strip_prefix("0x") {
            Some(digits) => i64::from_str_radix(digits, 16),
            None => text.parse(),
        };
        if let Ok(zxid @ 0..) = zxid {
            return Ok(Self::Zxid(Zxid(zxid)));
        }

        let time = TypedTime(text.to_owned());
        match time.parse(clock::now()) {
            Ok(_) => Ok(Self::Time(time)),
            Err(error @ ParseMomentError::Invalid) => {
                Err(format!("{error}, and a zxid like 0x1a4"))
            }
            Err(error) => Err(error.to_string()),
        }
    }
}

impl TypedTime {
    pub(super) fn resolve(&self, end: Timestamp) -> Result<Timestamp, Failure> {
        self.parse(end)
            .map_err(|error| Failure::usage(error.to_string()))
    }

    fn parse(&self, end: Timestamp) -> Result<Timestamp, ParseMomentError> {
        parse_moment(&self.0, end, clock::now(), clock::utc_offset_minutes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_zxids_and_durations_count_from_now() {
        assert_eq!(Moment::parse("0x1a"), Ok(Moment::Zxid(Zxid(26))));
        assert_eq!(Moment::parse("26"), Ok(Moment::Zxid(Zxid(26))));
        assert!(Moment::parse("0x-1").is_err());

        let Ok(Moment::Time(time)) = Moment::parse("5s") else {
            panic!("a duration is a time");
        };
        assert_eq!(time.resolve(Timestamp(7_000)).unwrap(), Timestamp(2_000));
    }
}
