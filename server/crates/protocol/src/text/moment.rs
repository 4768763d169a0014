//! Reads every time that arrives as text: in a flag, a setting, a field of the frontend or a
//! request.

use std::time::UNIX_EPOCH;

use super::duration::{ParseDurationError, parse_duration};
use crate::Timestamp;
use crate::zookeeper::ids::ParseIdError;

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const DAY_MS: i64 = 24 * HOUR_MS;

/// Returns how many minutes the user's local time is ahead of UTC at a moment.
pub type LocalZone = fn(Timestamp) -> i64;

/// Why a text is not a moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ParseMomentError {
    #[error("{}", ParseDurationError::Ambiguous)]
    AmbiguousUnit,
    #[error("the order of day and month is not clear; write the year first, as in 2026-01-31")]
    YearNotFirst,
    #[error("the name of a time zone can be ambiguous; write UTC, or an offset such as +01:00")]
    NamedZone,
    #[error("the clocks were set back, so this time occurred twice; add an offset such as +01:00")]
    Repeated,
    #[error("a time must look like 5m, 01:35, yesterday 01:35 or 2026-01-31 01:35 UTC")]
    Invalid,
}

/// Reads a moment of the past.
///
/// A duration (`5m`, `-1h 30m`, `2d ago`) and a time of day (`01:35`, `1:35 pm`, `01:35:20,250`)
/// count back from `end`, which is the present or the end of ZooKeeper's files. `today` and
/// `yesterday` always refer to the user's clock, which shows `now`. Each form but a duration may
/// end with a zone, such as `UTC`, `Z`, `+0100` or `-08:00`. Without one it is local.
///
/// # Errors
/// For any other text, for dates that do not exist, and for texts with two meanings.
pub fn parse_moment(
    text: &str,
    end: Timestamp,
    now: Timestamp,
    local: LocalZone,
) -> Result<Timestamp, ParseMomentError> {
    let lower = text.trim().to_lowercase();
    if lower == "now" {
        return Ok(end);
    }

    // The duration keeps its case, because `M` differs from `m`.
    let age = text.trim();
    let age = age.strip_prefix(['-', '−']).unwrap_or(age);
    let age = match lower.ends_with("ago") {
        true => &age[..age.len() - "ago".len()],
        false => age,
    };
    match parse_duration(age) {
        Ok(age) => {
            let millis = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
            return Ok(Timestamp(end.0.saturating_sub(millis).max(0)));
        }
        Err(ParseDurationError::Ambiguous) => return Err(ParseMomentError::AmbiguousUnit),
        Err(ParseDurationError::Invalid) => {}
    }

    let Parts { day, time, offset } = Parts::parse(&lower)?;
    let zone = offset.map_or(Zone::Local(local), Zone::Fixed);
    match day {
        Some(Day::Date(midnight)) => zone.only_moment(midnight, time),
        Some(Day::Ago(days)) => zone.only_moment(zone.midnight(now) - days * DAY_MS, time),
        None => {
            let today = zone.midnight(end) + time.ok_or(ParseMomentError::Invalid)?;
            let moments = [zone.moments(today - DAY_MS), zone.moments(today)];
            let past = moments.into_iter().flatten().filter(|at| *at <= end);
            past.max().ok_or(ParseMomentError::Invalid)
        }
    }
}

/// Like [`parse_moment`], but only for a text with a date, whose meaning never changes. Without
/// `local`, the text needs a time and a zone too.
///
/// # Errors
/// Fails where [`parse_moment`] fails, and if a required part is missing.
pub fn parse_dated_moment(
    text: &str,
    local: Option<LocalZone>,
) -> Result<Timestamp, ParseMomentError> {
    let Parts { day, time, offset } = Parts::parse(&text.trim().to_lowercase())?;
    let zone = offset.map(Zone::Fixed).or(local.map(Zone::Local));

    match (day, zone) {
        (Some(Day::Date(midnight)), Some(zone)) if time.is_some() || local.is_some() => {
            zone.only_moment(midnight, time)
        }
        _ => Err(ParseMomentError::Invalid),
    }
}

impl std::str::FromStr for Timestamp {
    type Err = ParseIdError;

    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        if let Some(millis) = text
            .strip_suffix("ms")
            .and_then(|digits| digits.parse().ok())
        {
            return Ok(Self(millis));
        }

        parse_dated_moment(text, None).map_err(|_| ParseIdError::Timestamp)
    }
}

/// The parts of `[DAY] [TIME] [ZONE]`. Times and offsets are in milliseconds.
struct Parts {
    day: Option<Day>,
    time: Option<i64>,
    offset: Option<i64>,
}

enum Day {
    /// The start of the day, as if the zone were UTC.
    Date(i64),
    Ago(i64),
}

impl Parts {
    /// Parses a text in lower case.
    fn parse(text: &str) -> Result<Self, ParseMomentError> {
        let (day, rest) = split_day(text)?;

        let rest = rest.trim_start_matches(|c: char| c.is_whitespace() || matches!(c, 't' | ','));
        let rest = rest.strip_prefix("at ").unwrap_or(rest);
        let (clock, rest) = split_while(rest, |c| matches!(c, '0'..='9' | ':' | '.' | ','));
        let rest = rest.trim_start();
        let (half_day, zone) = match rest.split_at_checked(2) {
            Some(("am", zone)) => (Some(0), zone),
            Some(("pm", zone)) => (Some(12), zone),
            _ => (None, rest),
        };

        let time = match (&day, clock, half_day) {
            (Some(_), "", None) => None,
            _ => Some(millis_of_day(clock, half_day).ok_or(ParseMomentError::Invalid)?),
        };
        let offset = match zone.trim() {
            "" => None,
            zone => Some(utc_offset(zone)?),
        };
        Ok(Self { day, time, offset })
    }
}

/// Returns the day at the start of the text, if there is one, and the rest of the text.
fn split_day(text: &str) -> Result<(Option<Day>, &str), ParseMomentError> {
    for (word, days) in [("today", 0), ("yesterday", 1)] {
        if let Some(rest) = text.strip_prefix(word) {
            return Ok((Some(Day::Ago(days)), rest));
        }
    }

    let (date, rest) = split_while(text, |c| matches!(c, '0'..='9' | '-' | '/' | '.'));
    let mut parts = date.splitn(3, ['-', '/', '.']);
    let (Some(year), Some(month), Some(day)) = (parts.next(), parts.next(), parts.next()) else {
        return Ok((None, text));
    };
    if number(year).is_some() && year.len() != 4 {
        return Err(ParseMomentError::YearNotFirst);
    }

    let midnight = humantime::parse_rfc3339(&format!("{year}-{month:0>2}-{day:0>2}T00:00:00Z"));
    let since_epoch = midnight
        .ok()
        .and_then(|time| time.duration_since(UNIX_EPOCH).ok())
        .ok_or(ParseMomentError::Invalid)?;
    Ok((Some(Day::Date(since_epoch.as_millis() as i64)), rest))
}

/// Reads `1:35`, `01:35:20` or `01:35:20.250`. ZooKeeper's log has a comma before the fraction.
/// `half_day` is 0 after `am` and 12 after `pm`, and then the hour alone is enough.
fn millis_of_day(text: &str, half_day: Option<i64>) -> Option<i64> {
    let (whole, fraction) = text.split_once(['.', ',']).unwrap_or((text, "0"));
    let mut parts = whole.splitn(3, ':');
    let (hour, minute, second) = (parts.next()?, parts.next(), parts.next());
    if (minute.is_none() && half_day.is_none()) || (second.is_none() && whole != text) {
        return None;
    }

    let hour = match (half_day, number(hour)?) {
        (None, hour @ 0..24) => hour,
        (Some(start), hour @ 1..=12) => start + hour % 12,
        _ => return None,
    };
    let minute = minute.map_or(Some(0), sixtieths)?;
    let second = second.map_or(Some(0), sixtieths)?;
    let millis = number(fraction).and(number(&format!("{fraction:0<3.3}")))?;

    Some(hour * HOUR_MS + minute * MINUTE_MS + second * 1_000 + millis)
}

/// Reads `z`, `utc`, `+01`, `+0100`, `-08:00` or `utc+1`.
fn utc_offset(text: &str) -> Result<i64, ParseMomentError> {
    let (name, offset) = split_while(text, |c| c.is_alphabetic() || matches!(c, '/' | '_'));
    if !matches!(name, "" | "z" | "utc" | "gmt") {
        // Nearly all abbreviations of zones end with the T of "time".
        let is_zone = name.contains('/') || (name.ends_with('t') && name.len() <= 4);
        return Err(match is_zone {
            true => ParseMomentError::NamedZone,
            false => ParseMomentError::Invalid,
        });
    }

    let (sign, digits) = split_while(offset.trim_start(), |c| matches!(c, '+' | '-' | '−'));
    let sign = match (sign, digits) {
        ("", "") => return Ok(0),
        ("+", _) => 1,
        ("-" | "−", _) => -1,
        _ => return Err(ParseMomentError::Invalid),
    };

    let (hours, minutes) = digits
        .split_once(':')
        .or(digits.split_at_checked(2).filter(|_| digits.len() == 4))
        .unwrap_or((digits, "00"));
    match (number(hours), sixtieths(minutes)) {
        (Some(hours @ 0..24), Some(minutes)) => Ok(sign * (hours * HOUR_MS + minutes * MINUTE_MS)),
        _ => Err(ParseMomentError::Invalid),
    }
}

/// Reads minutes or seconds, which have two digits.
fn sixtieths(text: &str) -> Option<i64> {
    number(text).filter(|number| text.len() == 2 && *number < 60)
}

fn number(text: &str) -> Option<i64> {
    let is_digits = text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|_| is_digits)
}

fn split_while(text: &str, is_part: fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !is_part(c)).unwrap_or(text.len()))
}

/// Converts between moments and the times that the clocks of a zone show.
#[derive(Clone, Copy)]
enum Zone {
    Fixed(i64),
    Local(LocalZone),
}

impl Zone {
    fn offset(self, at: i64) -> i64 {
        match self {
            Self::Fixed(offset) => offset,
            Self::Local(minutes) => minutes(Timestamp(at)) * MINUTE_MS,
        }
    }

    fn midnight(self, at: Timestamp) -> i64 {
        let shown = at.0 + self.offset(at.0);
        shown - shown.rem_euclid(DAY_MS)
    }

    /// Returns the first and the last moment at which the clocks show a time. The two differ only
    /// in the hour that repeats when the clocks are set back. A time that the clocks skip counts as
    /// if they had not been set forward yet.
    fn moments(self, shown: i64) -> [Timestamp; 2] {
        let [old, new] = [-DAY_MS, DAY_MS].map(|days| shown - self.offset(shown + days));
        let is_shown = |at: i64| at + self.offset(at) == shown;

        match (is_shown(old), is_shown(new)) {
            (true, true) => [old, new],
            (false, true) => [new, new],
            (_, false) => [old, old],
        }
        .map(Timestamp)
    }

    /// Returns the moment of a time on a day, or the start of that day.
    fn only_moment(self, midnight: i64, time: Option<i64>) -> Result<Timestamp, ParseMomentError> {
        match self.moments(midnight + time.unwrap_or(0)) {
            [first, last] if first == last || time.is_none() => Ok(first),
            _ => Err(ParseMomentError::Repeated),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads RFC 3339 without the code under test.
    fn utc(text: &str) -> Timestamp {
        let time = humantime::parse_rfc3339(text).unwrap();
        Timestamp(time.duration_since(UNIX_EPOCH).unwrap().as_millis() as i64)
    }

    fn berlin(at: Timestamp) -> i64 {
        let summer = utc("2026-03-29T01:00:00Z")..utc("2026-10-25T01:00:00Z");
        if summer.contains(&at) { 120 } else { 60 }
    }

    fn parse_at(text: &str, now: &str) -> Result<Timestamp, ParseMomentError> {
        parse_moment(text, utc(now), utc(now), berlin)
    }

    fn parse(text: &str) -> Result<Timestamp, ParseMomentError> {
        parse_at(text, "2026-03-29T10:00:00Z")
    }

    #[test]
    fn moments_are_read_in_the_local_zone() {
        for (text, expected) in [
            ("now", "2026-03-29T10:00:00Z"),
            ("5m", "2026-03-29T09:55:00Z"),
            (" -1h 30m ", "2026-03-29T08:30:00Z"),
            ("90m ago", "2026-03-29T08:30:00Z"),
            ("2D", "2026-03-27T10:00:00Z"),
            ("2 Days Ago", "2026-03-27T10:00:00Z"),
            ("99y", "1970-01-01T00:00:00Z"),
            ("11:59:30", "2026-03-29T09:59:30Z"),
            ("1:35", "2026-03-29T00:35:00Z"),
            ("12:01", "2026-03-28T11:01:00Z"),
            ("03:26:10,123", "2026-03-29T01:26:10.123Z"),
            ("03:26:10.5", "2026-03-29T01:26:10.500Z"),
            ("3:12 PM", "2026-03-28T14:12:00Z"),
            ("12am", "2026-03-28T23:00:00Z"),
            ("today", "2026-03-28T23:00:00Z"),
            ("Yesterday 03:12", "2026-03-28T02:12:00Z"),
            ("yesterday at 03:12", "2026-03-28T02:12:00Z"),
            ("yesterday, 12:30pm", "2026-03-28T11:30:00Z"),
            ("2026-01-31", "2026-01-30T23:00:00Z"),
            ("2026/1/5 1:35", "2026-01-05T00:35:00Z"),
            ("2026-01-31 01:35:20,250", "2026-01-31T00:35:20.250Z"),
        ] {
            assert_eq!(parse(text), Ok(utc(expected)), "{text}");
        }
    }

    #[test]
    fn each_form_takes_a_zone() {
        for (text, expected) in [
            ("03:26 UTC", "2026-03-29T03:26:00Z"),
            ("11:00z", "2026-03-28T11:00:00Z"),
            ("03:26 +0100", "2026-03-29T02:26:00Z"),
            ("23:30 +14", "2026-03-29T09:30:00Z"),
            ("yesterday 03:12 UTC-8", "2026-03-28T11:12:00Z"),
            ("2026-01-31 GMT", "2026-01-31T00:00:00Z"),
            ("2026-01-31 01:35:00 UTC", "2026-01-31T01:35:00Z"),
            ("2026-01-31T01:35:20.250987Z", "2026-01-31T01:35:20.250Z"),
            ("2026-01-31T01:35:00+05:30", "2026-01-30T20:05:00Z"),
            ("2026-01-31T01:35:00-0800", "2026-01-31T09:35:00Z"),
        ] {
            assert_eq!(parse(text), Ok(utc(expected)), "{text}");
        }
    }

    #[test]
    fn only_named_days_ignore_the_end_of_the_files() {
        let (end, now) = (utc("2026-01-10T12:00:00Z"), utc("2026-01-20T12:00:00Z"));
        for (text, expected) in [
            ("1h", "2026-01-10T11:00:00Z"),
            ("03:12", "2026-01-10T02:12:00Z"),
            ("yesterday 03:12", "2026-01-19T02:12:00Z"),
        ] {
            assert_eq!(parse_moment(text, end, now, berlin), Ok(utc(expected)));
        }
    }

    #[test]
    fn repeated_hour_needs_an_offset_or_is_the_latest() {
        assert_eq!(parse("2026-10-25 02:30"), Err(ParseMomentError::Repeated));
        for (text, now, expected) in [
            ("2026-10-25 02:30 +01:00", "12:00", "01:30"),
            ("2026-10-25 03:00", "12:00", "02:00"),
            ("02:30", "01:10", "00:30"),
            ("02:30", "01:40", "01:30"),
        ] {
            let [now, expected] = [now, expected].map(|time| format!("2026-10-25T{time}:00Z"));
            assert_eq!(parse_at(text, &now), Ok(utc(&expected)), "{text} at {now}");
        }
    }

    #[test]
    fn other_texts_are_refused_with_the_cause() {
        use ParseMomentError::{AmbiguousUnit, Invalid, NamedZone, YearNotFirst};

        let invalid = [
            "",
            "5",
            "ago",
            "soon",
            "--json",
            "yesterday noon",
            "18:31 h",
            "UTC",
            "25:00",
            "1:5",
            "13pm",
            "3.12",
            "03:12.5",
            "03:12:10.",
            "03:12 +1:5",
            "03:12 +-1",
            "03:12 +100",
            "03:12 01:00",
            "2026-02-30",
            "2026-01-31 5",
            "é:é",
        ];
        let ambiguous = [
            ("30M ago", AmbiguousUnit),
            ("01/02/2026", YearNotFirst),
            ("31.01.2026 03:12", YearNotFirst),
            ("2026-01-31 01:35 CET", NamedZone),
            ("01:35 Europe/Berlin", NamedZone),
        ];
        for (text, error) in invalid
            .map(|text| (text, Invalid))
            .into_iter()
            .chain(ambiguous)
        {
            assert_eq!(parse(text), Err(error), "{text}");
        }
    }

    #[test]
    fn dated_moment_refuses_what_depends_on_the_clock() {
        let local = |text| parse_dated_moment(text, Some(berlin));
        assert_eq!(local("2026-01-31"), Ok(utc("2026-01-30T23:00:00Z")));
        for text in ["30d", "18:00", "today 18:00 UTC", "now"] {
            assert_eq!(local(text), Err(ParseMomentError::Invalid), "{text}");
        }

        let zoned = |text| parse_dated_moment(text, None).ok();
        let expected = utc("2026-01-31T11:00:00Z");
        assert_eq!(zoned("2026-01-31T12:00:00+01:00"), Some(expected));
        assert_eq!(zoned("2026-01-31T12:00:00"), None);
        assert_eq!(zoned("2026-01-31 UTC"), None);
    }
}
