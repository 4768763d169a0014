//! Reads a moment that a user has typed, for the frontend's time field and for `--at`.

use std::time::Duration;

use super::duration::{ParseDurationError, parse_duration};
use crate::Timestamp;

const MINUTE_MS: i64 = 60_000;
const DAY_MS: i64 = 24 * 60 * MINUTE_MS;

/// Why a text is not a moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ParseMomentError {
    #[error("{}", ParseDurationError::Ambiguous)]
    Ambiguous,
    #[error("a time must look like 5m, 01:35, 2026-01-31 01:35 or 2026-01-31T01:35:00Z")]
    Invalid,
}

/// Accepts a duration before `now` (`5m`, `-1h 30m`, `2d ago`), the latest occurrence of a time of
/// day (`01:35`, `01:35:20`), a date with or without a time, and RFC 3339.
///
/// A time without a zone is local. `utc_offset_minutes` says how far the local time is ahead of UTC
/// at a moment.
///
/// # Errors
/// For any other text, and for dates that do not exist.
pub fn parse_moment(
    text: &str,
    now: Timestamp,
    utc_offset_minutes: fn(Timestamp) -> i64,
) -> Result<Timestamp, ParseMomentError> {
    let text = text.trim();

    let age = text.strip_prefix(['-', '−']).unwrap_or(text);
    let age = age.strip_suffix(" ago").unwrap_or(age);

    let moment = match parse_duration(age) {
        Ok(age) => ago(age, now),
        Err(ParseDurationError::Ambiguous) => return Err(ParseMomentError::Ambiguous),
        Err(ParseDurationError::Invalid) => time_of_day(text, now, utc_offset_minutes)
            .or_else(|| date_and_time(text, utc_offset_minutes)),
    };
    moment.ok_or(ParseMomentError::Invalid)
}

fn ago(age: Duration, now: Timestamp) -> Option<Timestamp> {
    let at = now.0.checked_sub(i64::try_from(age.as_millis()).ok()?)?;
    (at >= 0).then_some(Timestamp(at))
}

fn time_of_day(text: &str, now: Timestamp, offset: fn(Timestamp) -> i64) -> Option<Timestamp> {
    let time = millis_of_day(text)?;
    let local_now = now.0 + offset(now) * MINUTE_MS;
    let midnight = local_now - local_now.rem_euclid(DAY_MS);

    let today = from_local(midnight + time, offset);
    Some(if today <= now {
        today
    } else {
        from_local(midnight - DAY_MS + time, offset)
    })
}

fn date_and_time(text: &str, offset: fn(Timestamp) -> i64) -> Option<Timestamp> {
    let (date, rest) = text.split_once(['T', ' ']).unwrap_or((text, "00:00"));
    let midnight: Timestamp = format!("{date}T00:00:00Z").parse().ok()?;

    let zone_start = rest.find(['Z', '+', '-', ' ']).unwrap_or(rest.len());
    let (time, zone) = rest.split_at(zone_start);
    let local = midnight.0 + millis_of_day(time)?;

    let ahead = match zone.trim() {
        "" => return Some(from_local(local, offset)),
        "Z" | "UTC" => 0,
        zone => match zone.strip_prefix('-') {
            Some(behind) => -millis_of_day(behind)?,
            None => millis_of_day(zone.strip_prefix('+')?)?,
        },
    };
    Some(Timestamp(local - ahead))
}

/// Reads `1:35`, `01:35:20` or `01:35:20.250`.
fn millis_of_day(text: &str) -> Option<i64> {
    let (hour, rest) = text.split_once(':')?;
    let padding = if hour.len() == 1 { "0" } else { "" };
    let seconds = if rest.contains(':') { "" } else { ":00" };

    let time: Timestamp = format!("1970-01-01T{padding}{text}{seconds}Z")
        .parse()
        .ok()?;
    Some(time.0)
}

/// Converts a local time to a timestamp. Because of daylight saving time, the UTC offset depends on
/// the result, so the offset is looked up twice.
fn from_local(local: i64, offset: fn(Timestamp) -> i64) -> Timestamp {
    let estimate = Timestamp(local - offset(Timestamp(local)) * MINUTE_MS);
    Timestamp(local - offset(estimate) * MINUTE_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utc(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    /// Returns the UTC offset of Central Europe in spring.
    fn offset(at: Timestamp) -> i64 {
        if at < utc("2026-03-29T01:00:00Z") {
            60
        } else {
            120
        }
    }

    fn parse(text: &str) -> Result<Timestamp, ParseMomentError> {
        parse_moment(text, utc("2026-03-29T10:00:00Z"), offset)
    }

    #[test]
    fn moments_are_read_in_the_local_zone() {
        for (text, expected) in [
            ("5m", "2026-03-29T09:55:00Z"),
            (" -1h 30m ", "2026-03-29T08:30:00Z"),
            ("2d ago", "2026-03-27T10:00:00Z"),
            ("11:59:30", "2026-03-29T09:59:30Z"),
            ("1:35", "2026-03-29T00:35:00Z"),
            ("12:01", "2026-03-28T11:01:00Z"),
            ("2026-01-31", "2026-01-30T23:00:00Z"),
            ("2026-01-31 01:35", "2026-01-31T00:35:00Z"),
            ("2026-01-31 01:35:00 UTC", "2026-01-31T01:35:00Z"),
            ("2026-01-31T01:35:20.250Z", "2026-01-31T01:35:20.250Z"),
            ("2026-01-31T01:35:00+05:30", "2026-01-30T20:05:00Z"),
            ("2026-01-31T01:35:00-08:00", "2026-01-31T09:35:00Z"),
        ] {
            assert_eq!(parse(text), Ok(utc(expected)), "{text}");
        }
    }

    #[test]
    fn other_texts_are_refused() {
        for text in [
            "",
            "5",
            "soon",
            "25:00",
            "1:5",
            "2026-02-30",
            "2026-01-31 01:35 CET",
            "99y",
            "é:é",
        ] {
            assert_eq!(parse(text), Err(ParseMomentError::Invalid), "{text}");
        }
        assert_eq!(parse("30M ago"), Err(ParseMomentError::Ambiguous));
    }
}
