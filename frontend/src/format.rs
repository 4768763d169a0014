//! Durations, numbers and timestamps as text.

mod bytes;
mod charset;
mod draft;
mod language;
mod names;
mod one_line;
mod timestamps;

use zooscope_protocol::Timestamp;
pub use zooscope_protocol::text::diff::*;
pub use zooscope_protocol::text::duration::{
    format_duration, format_duration_seconds, format_elapsed,
};
pub use zooscope_protocol::text::escape::escape_invisible;
pub use zooscope_protocol::text::size::format_size;

pub use self::bytes::*;
pub use self::charset::*;
pub use self::draft::*;
pub use self::language::*;
pub use self::names::*;
pub use self::timestamps::*;

/// The text for an unknown value. Never show an unknown value as 0.
pub const UNKNOWN: &str = "–";

const LAST_MILLIS_OF_9999: i64 = 253_402_300_799_999;

pub fn or_unknown(text: Option<String>) -> String {
    text.unwrap_or_else(|| UNKNOWN.to_owned())
}

/// Formats a duration below one second as `31 ms`, and a longer one like [`format_duration`].
pub fn format_latency(millis: u64) -> String {
    if millis < 1_000 {
        format!("{millis} ms")
    } else {
        format_duration(millis)
    }
}

/// Formats the time that is left, rounded up to seconds. Returns `now` when no time is left.
pub fn format_countdown(millis: i64) -> String {
    match u64::try_from(millis) {
        Ok(millis) if millis > 0 => format_duration_seconds(millis.div_ceil(1000) * 1000),
        _ => "now".to_owned(),
    }
}

/// Severity of a value or finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Ok,
    Info,
    Warn,
    Critical,
}

/// Formats an average as `0`, `< 0.01`, `0.02`, `3`, `3.1` or `88`. Only an exact zero is shown as
/// `0`, because that text says that nothing happened.
pub fn format_average(average: f64) -> String {
    match average {
        ..=0.0 => "0".to_owned(),
        ..0.005 => "<\u{202f}0.01".to_owned(),
        ..0.095 => format!("{average:.2}"),
        ..9.95 => format!("{average:.1}").trim_end_matches(".0").to_owned(),
        _ => format_number(average.round() as u64),
    }
}

/// Like [`format_average`], or `–` if unknown.
pub fn format_rate(per_second: Option<f64>) -> String {
    or_unknown(per_second.map(format_average))
}

/// Formats a number with thousands separators, such as `1,204`.
pub fn format_number(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);

    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }

    text
}

/// The beginning of data as one line of text, or in hexadecimal if it is not text.
pub fn format_preview(data: &[u8]) -> String {
    match truncated_text(data) {
        Some(text) => escape_invisible(&text.split_whitespace().collect::<Vec<_>>().join(" ")),
        None => data
            .iter()
            .take(24)
            .map(|byte| format!("{byte:02x} "))
            .collect(),
    }
}

/// Decodes truncated UTF-8 data, and drops an incomplete character at its end. Returns `None` if
/// the data is not UTF-8.
pub fn truncated_text(data: &[u8]) -> Option<&str> {
    match std::str::from_utf8(data) {
        Err(error) if error.error_len().is_none() => {
            std::str::from_utf8(&data[..error.valid_up_to()]).ok()
        }
        text => text.ok(),
    }
}

/// Formats a time between 1970 and 9999 as `2026-03-04 05:06:07.089`.
pub fn format_timestamp(epoch_millis: i64, offset_minutes: i64) -> String {
    let local = epoch_millis
        .saturating_add(offset_minutes * 60_000)
        .clamp(0, LAST_MILLIS_OF_9999);
    Timestamp(local)
        .to_string()
        .replace('T', " ")
        .replace('Z', "")
}

/// Formats the time of day as `05:06:07.089`, by cutting the 11 characters of the date off a
/// timestamp.
pub fn format_time(epoch_millis: i64, offset_minutes: i64) -> String {
    format_timestamp(epoch_millis, offset_minutes).split_off(11)
}

/// The points of a polyline; empty for fewer than two values. The scale starts at 0.
pub fn polyline_points(values: &[u32], width: f64, height: f64) -> String {
    if values.len() < 2 {
        return String::new();
    }

    let max = f64::from(values.iter().copied().max().unwrap_or(0).max(1));
    let step = width / (values.len() - 1) as f64;
    let point = |(index, value): (usize, &u32)| {
        // The y axis of SVG points down. One unit stays free at the top and at the bottom, so that
        // the stroke is not cut off.
        let y = height - f64::from(*value) / max * (height - 2.0) - 1.0;
        format!("{:.1},{y:.1}", index as f64 * step)
    };

    values
        .iter()
        .enumerate()
        .map(point)
        .collect::<Vec<_>>()
        .join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_at_most_two_units() {
        let cases = [
            (0, "0.0 s"),
            (449, "0.4 s"),
            (9_999, "9.9 s"),
            (10_000, "10 s"),
            (59_999, "59 s"),
            (60_000, "1m 00s"),
            (134_000, "2m 14s"),
            (3_599_999, "59m 59s"),
            (3_600_000, "1h 00m"),
            (11_100_000, "3h 05m"),
            (86_400_000, "1d 00h"),
            (385_200_000, "4d 11h"),
        ];
        for (millis, text) in cases {
            assert_eq!(format_duration(millis), text);
        }

        assert_eq!(format_duration_seconds(9_999), "9 s");
        assert_eq!(format_duration_seconds(134_000), "2m 14s");
        assert_eq!(
            (format_latency(999), format_latency(1_000)),
            ("999 ms".to_owned(), "1.0 s".to_owned())
        );
    }

    #[test]
    fn countdown_ends_at_now() {
        assert_eq!(format_countdown(7_001), "8 s");
        assert_eq!(format_countdown(1), "1 s");
        assert_eq!(format_countdown(0), "now");
        assert_eq!(format_countdown(-5_000), "now");
        assert_eq!(format_countdown(134_000), "2m 14s");
    }

    #[test]
    fn unknown_rate_is_not_zero() {
        assert_eq!(format_rate(None), "–");
        assert_eq!(format_rate(Some(0.0)), "0");
    }

    #[test]
    fn small_average_is_not_zero() {
        assert_eq!(format_average(0.0001), "<\u{202f}0.01");
        assert_eq!(format_average(0.02), "0.02");
        assert_eq!(format_average(0.049), "0.05");
        assert_eq!(format_average(3.0), "3");
        assert_eq!(format_average(3.12), "3.1");
        assert_eq!(format_average(88.4), "88");
    }

    #[test]
    fn numbers_are_grouped_by_three() {
        assert_eq!(format_number(7), "7");
        assert_eq!(format_number(999), "999");
        assert_eq!(format_number(1_204), "1,204");
        assert_eq!(format_number(12_345_678), "12,345,678");
    }

    #[test]
    fn sizes_have_a_unit() {
        assert_eq!(format_size(999), "999 B");
        assert_eq!(format_size(1_500), "1.5 kB");
        assert_eq!(format_size(2_000_000), "2.0 MB");
    }

    #[test]
    fn preview_is_one_line() {
        assert_eq!(format_preview(b"{\n  \"a\": 1\n}"), "{ \"a\": 1 }");
        assert_eq!(format_preview("büro".as_bytes().split_at(2).0), "b");
        assert_eq!(format_preview(&[0x1f, 0x8b, 8]), "1f 8b 08 ");
    }

    #[test]
    fn timestamps_follow_the_calendar() {
        assert_eq!(format_timestamp(0, 0), "1970-01-01 00:00:00.000");
        assert_eq!(
            format_timestamp(951_782_400_000, 0),
            "2000-02-29 00:00:00.000"
        );
        assert_eq!(
            format_timestamp(1_772_600_767_089, 0),
            "2026-03-04 05:06:07.089"
        );
        assert_eq!(
            format_timestamp(1_772_600_767_089, 120),
            "2026-03-04 07:06:07.089"
        );
        assert_eq!(format_timestamp(-1, 0), "1970-01-01 00:00:00.000");
        assert_eq!(format_timestamp(i64::MAX, 0), "9999-12-31 23:59:59.999");
        assert_eq!(format_time(1_772_600_767_089, 0), "05:06:07.089");
    }

    #[test]
    fn line_needs_two_points() {
        assert_eq!(polyline_points(&[], 60.0, 16.0), "");
        assert_eq!(polyline_points(&[5], 60.0, 16.0), "");
    }

    #[test]
    fn scale_starts_at_zero() {
        assert_eq!(
            polyline_points(&[0, 10, 5], 60.0, 16.0),
            "0.0,15.0 30.0,1.0 60.0,8.0"
        );
        assert_eq!(polyline_points(&[0, 0], 60.0, 16.0), "0.0,15.0 60.0,15.0");
    }
}
