//! The parts that `zooscope contention` and `zooscope backlog` share: the text of an explanation,
//! and the formats of figures.

use std::fmt::Display;

use zooscope_protocol::Timestamp;
use zooscope_protocol::history::Percentiles;
use zooscope_protocol::text::duration::{format_duration, format_short_duration};

use super::table::cell;
use super::terminal::{Tone, paragraph};

/// The period of a change. It has no end while the change lasts.
#[derive(Clone, Copy)]
pub(super) struct Change {
    pub(super) since: Timestamp,
    pub(super) until: Option<Timestamp>,
}

impl Change {
    /// Returns the labels of the table rows for the time before the change, and for the change.
    pub(super) fn labels(self) -> [&'static str; 2] {
        ["before", self.until.map_or("after", |_| "during")]
    }
}

/// Formats an explanation. `from` is the start of the requested range, and `advice` belongs to the
/// main cause.
pub(super) fn explanation(
    headline: &str,
    causes: &[impl Display],
    advice: &str,
    change: Option<Change>,
    from: Timestamp,
) -> String {
    let period = change.map(|Change { since, until }| match until {
        None => format!(", since {since:#}"),
        Some(until) => format!(", from {since:#} to {until:#}"),
    });
    let heading = paragraph(&format!("{headline}{}", period.unwrap_or_default()));

    let mut sentences = Vec::from_iter(causes.iter().map(ToString::to_string));
    if change.is_some_and(|change| change.since < from) {
        sentences.push("The change began before the requested time.".to_owned());
    }

    let has_ended = change.is_some_and(|change| change.until.is_some());
    let label = if has_ended {
        "If it happens again"
    } else {
        "What to do"
    };
    let advice = paragraph(&format!("{label}: {advice}"));

    let heading = Tone::Heading.paint(heading.trim_end());
    heading + "\n" + &paragraph(&sentences.join(" ")) + &advice
}

pub(super) fn gaps_remark(recorded_ms: u64) -> String {
    let recorded = format_duration(recorded_ms);
    format!(
        "This time has gaps. The averages are those of the {recorded} in which the console was counting."
    )
}

pub(super) fn per_minute(count: u64, recorded_ms: u64) -> f64 {
    count as f64 * 60_000.0 / recorded_ms.max(1) as f64
}

pub(super) fn rate(per_minute: f64) -> String {
    format!("{per_minute:.1}/min")
}

pub(super) fn average(waiting: f64) -> String {
    match waiting {
        0.0 => "0".to_owned(),
        ..0.005 => "<0.01".to_owned(),
        ..10.0 => format!("{waiting:.2}"),
        _ => format!("{waiting:.0}"),
    }
}

pub(super) fn percent(share: f64) -> String {
    format!("{:.0}%", share * 100.0)
}

pub(super) fn percentiles(durations: Option<Percentiles>) -> String {
    cell(durations.map(|it| {
        [it.p50_ms, it.p95_ms]
            .map(format_short_duration)
            .join(" / ")
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ended_change_has_both_times_and_advice_for_later() {
        let text = |since, until: Option<i64>| {
            let change = Change {
                since: Timestamp(since),
                until: until.map(Timestamp),
            };
            explanation("Slow", &["Why."], "Act.", Some(change), Timestamp(5_000))
        };

        let lasting = text(6_000, None);
        assert!(lasting.contains("Slow, since "), "{lasting}");
        assert!(lasting.ends_with("\nWhy.\nWhat to do: Act.\n"), "{lasting}");

        let ended = text(1_000, Some(9_000));
        assert!(
            ended.contains("Slow, from ") && ended.contains("began before"),
            "{ended}"
        );
        assert!(ended.ends_with("\nIf it happens again: Act.\n"), "{ended}");
    }
}
