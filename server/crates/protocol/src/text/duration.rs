//! Reads and formats durations for the frontend, the command line and the configuration.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// The duration of a hold, a wait or a problem. It stores the start time instead of the length, so
/// the value does not change every second.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Elapsed {
    pub since: Timestamp,
    /// The end time. `None` while the hold, wait or problem continues.
    pub until: Option<Timestamp>,
    pub bound: Bound,
}

/// How the true duration relates to the measured one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Bound {
    Exact,
    AtMost,
    AtLeast,
    /// The true duration may be shorter or longer, because both its start and its end may be later
    /// than measured.
    About,
}

/// Why a text is not a duration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ParseDurationError {
    #[error("{}", Self::AMBIGUOUS)]
    Ambiguous,
    #[error("write a number with a unit, such as 90s, 30m, 12h or 7d")]
    Invalid,
}

impl ParseDurationError {
    pub(crate) const AMBIGUOUS: &str =
        "the unit M could mean minutes or months; write m, or months";
}

/// Reads a duration that a user has typed, such as `90s`, `1h 30m` or `20 Minutes`.
///
/// # Errors
/// The unit `M` is refused, because other programs read it as minutes or as months.
#[expect(
    clippy::disallowed_methods,
    reason = "everything else calls this function"
)]
pub fn parse_duration(text: &str) -> Result<Duration, ParseDurationError> {
    let duration = humantime::parse_duration(&text.to_lowercase());
    let duration = duration.map_err(|_| ParseDurationError::Invalid)?;

    let mut units = text.split(|letter: char| !letter.is_alphabetic());
    match units.any(|unit| unit == "M") {
        true => Err(ParseDurationError::Ambiguous),
        false => Ok(duration),
    }
}

impl Elapsed {
    pub fn running(since: Timestamp, bound: Bound) -> Self {
        Self {
            since,
            until: None,
            bound,
        }
    }

    /// Formats the duration as `1m 54s`, or as `≤ 1m 54s` if it is an upper bound.
    pub fn text(self, now: Timestamp) -> String {
        let length = match self.until {
            Some(until) => format_duration(self.since.millis_until(until)),
            None => format_elapsed(self.since, now),
        };
        format!("{}{length}", self.bound.sign())
    }
}

impl Bound {
    /// Returns the sign to write before a duration, including the space after the sign.
    pub fn sign(self) -> &'static str {
        match self {
            Self::Exact => "",
            Self::AtMost => "≤ ",
            Self::AtLeast => "≥ ",
            Self::About => "≈ ",
        }
    }
}

/// Formats a duration, such as `0.4 s`, `42 s`, `2m 14s`, `3h 05m` or `4d 11h`.
pub fn format_duration(millis: u64) -> String {
    let seconds = millis / 1000;
    let minutes = seconds / 60;
    let hours = seconds / 3600;
    let days = seconds / 86_400;
    if millis < 10_000 {
        format!("{}.{} s", seconds, millis % 1000 / 100)
    } else if minutes == 0 {
        format!("{seconds} s")
    } else if hours == 0 {
        format!("{minutes}m {:02}s", seconds % 60)
    } else if days == 0 {
        format!("{hours}h {:02}m", minutes % 60)
    } else {
        format!("{days}d {:02}h", hours % 24)
    }
}

/// Like [`format_duration`], but formats durations below a second in milliseconds, such as
/// `390 ms`.
pub fn format_short_duration(millis: u64) -> String {
    match millis {
        0..1_000 => format!("{millis} ms"),
        _ => format_duration(millis),
    }
}

/// The usual hold of a lock: `0.4 s`, or `under 0.5 s, estimated`.
pub fn format_usual_hold(millis: u32, is_estimate: bool) -> String {
    match is_estimate {
        true => format!(
            "under {}, estimated",
            format_duration(millis.max(100).into())
        ),
        false => format_usual_claim(millis),
    }
}

/// The usual claim of a queue: `1.8 s`, or `under 0.1 s`.
pub fn format_usual_claim(millis: u32) -> String {
    match millis {
        0..100 => "under 0.1 s".to_owned(),
        _ => format_duration(millis.into()),
    }
}

/// Like [`format_duration`], without tenths of a second. For values that update once a second.
pub fn format_duration_seconds(millis: u64) -> String {
    if millis < 10_000 {
        format!("{} s", millis / 1000)
    } else {
        format_duration(millis)
    }
}

/// Formats a duration that is still growing. Both times are truncated to whole seconds first, so
/// the result is the same whether the start is known in milliseconds or comes from a timestamp in a
/// sentence, which has only seconds.
pub fn format_elapsed(since: Timestamp, now: Timestamp) -> String {
    let whole = |time: Timestamp| Timestamp(time.0.saturating_sub(time.0.rem_euclid(1_000)));
    format_duration_seconds(whole(since).millis_until(whole(now)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_needs_an_unambiguous_unit() {
        for (text, seconds) in [
            (" 90s", 90),
            ("30m", 1_800),
            ("1H 30Min", 5_400),
            ("7d", 604_800),
            ("1month", 2_630_016),
        ] {
            assert_eq!(parse_duration(text), Ok(Duration::from_secs(seconds)));
        }
        for text in ["30M", " 5 M ", "1h30M", "5M30s"] {
            assert_eq!(parse_duration(text), Err(ParseDurationError::Ambiguous));
        }
        for text in ["", "m", "M", "5", "-5m", "99999999999999999d"] {
            assert_eq!(parse_duration(text), Err(ParseDurationError::Invalid));
        }
    }

    #[test]
    fn start_in_seconds_gives_the_same_duration() {
        for now in [114_000, 114_500, 114_999].map(Timestamp) {
            assert_eq!(format_elapsed(Timestamp(900), now), "1m 54s");
            assert_eq!(format_elapsed(Timestamp(0), now), "1m 54s");
        }
        assert_eq!(format_elapsed(Timestamp(5_000), Timestamp(0)), "0 s");
    }

    #[test]
    fn ended_duration_ignores_the_clock() {
        let running = Elapsed::running(Timestamp(0), Bound::AtMost);
        let ended = Elapsed {
            until: Some(Timestamp(2_500)),
            ..running
        };

        assert_eq!(running.text(Timestamp(61_000)), "≤ 1m 01s");
        assert_eq!(ended.text(Timestamp(61_000)), "≤ 2.5 s");
    }
}
