//! Texts for the ranking of locks, and for the page of a slow lock.

use zooscope_protocol::Timestamp;
use zooscope_protocol::fact::cause::format_factor;
use zooscope_protocol::fact::wait_cause::WaitCauseCode;
use zooscope_protocol::history::contention::{TurnFigures, WaitChange, WaitExplanation};

use super::{capitalized, chart_span};
use crate::format::{format_average, format_timestamp};
use crate::timeline::{DAY_MS, TimeRange};

pub const SELECTION_KEYS: &str = "Arrow keys move, and with Shift they select a time. Escape ends the selection, and Enter opens that time.";
pub const HOLDS_INCLUDE_HANDOVER: &str =
    "From when a znode is first in line until it is deleted, including the handover";
pub const PARTIAL_SUMS: &str =
    "Some turns are missing, because they were summed up with those of other locks to save space.";
pub const POSSIBLE_STANDBYS: &str =
    "Waiters at locks that may be elections are not counted, because they may be standbys.";
pub const UNSEEN_WAITERS: &str =
    "Waits at a lock of one znode cannot be seen, and are not included.";

/// The smallest factor that is reported as a change. A smaller change of an average is mostly
/// chance.
const MIN_FACTOR: f64 = 1.3;

/// Formats times as briefly as a chart of `range` allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChartTimes {
    pub range: TimeRange,
    /// Whether the range ends in the present.
    pub is_present: bool,
    pub offset_minutes: i64,
}

impl ChartTimes {
    pub fn time(self, at: Timestamp) -> String {
        // The ranges select characters of `2026-03-04 05:06:07`: `05:06:07` for a chart of under 15
        // minutes, `05:06` for one of up to 27 hours, and otherwise `03-04 05:06`.
        let part = match self.range.span_ms() {
            ..900_000 => 11..19,
            span if span <= DAY_MS + DAY_MS / 8 => 11..16,
            _ => 5..16,
        };
        let time = format_timestamp(at.0, self.offset_minutes);
        time.get(part).unwrap_or_default().to_owned()
    }

    /// Describes a period as `since 14:40` or `from 14:40 to 14:46`.
    pub fn period(self, from: Timestamp, to: Option<Timestamp>) -> String {
        match to.or((!self.is_present).then_some(self.range.to)) {
            Some(to) => format!("from {} to {}", self.time(from), self.time(to)),
            None => format!("since {}", self.time(from)),
        }
    }

    /// Describes the period of a change. If it began before the chart, the times are as long as a
    /// chart that reaches back to it would need.
    pub fn of_change(mut self, change: &WaitChange) -> String {
        self.range.from = self.range.from.min(change.since);
        self.period(change.since, change.until)
    }

    /// Describes the whole range as `in the last 12 min` or `from 14:00 to 15:00`.
    pub fn whole(self) -> String {
        match self.is_present {
            true => format!("in the last {}", chart_span(self.range.span_ms())),
            false => self.period(self.range.from, None),
        }
    }
}

/// Formats a share as a percentage, such as `52%`. It never rounds a share to `0%` or to `100%`.
pub fn share(share: f64) -> String {
    match share * 100.0 {
        ..=0.0 => "0%".to_owned(),
        ..0.5 => "<\u{202f}1%".to_owned(),
        99.5..100.0 => ">\u{202f}99%".to_owned(),
        percent => format!("{:.0}%", percent.min(100.0)),
    }
}

/// Returns the factor of a change, such as `↑ 15×` or `↓ 2×`, and whether it is a rise. Returns
/// `None` if the two values hardly differ.
pub fn change(before: f64, after: f64) -> Option<(String, bool)> {
    let is_rise = after > before;
    let (low, high) = (before.min(after), before.max(after));
    if high <= 0.0 || high < low * MIN_FACTOR {
        return None;
    }

    // A factor that rounds to 1,000 or more is not shown as a number, because one side is then
    // practically zero.
    let text = match (is_rise, high / low < 999.5) {
        (true, true) => format!("↑\u{202f}{}", format_factor(high / low)),
        (false, true) => format!("↓\u{202f}{}", format_factor(high / low)),
        (true, false) => "↑\u{202f}new".to_owned(),
        (false, false) => "↓\u{202f}gone".to_owned(),
    };
    Some((text, is_rise))
}

/// Returns a sentence such as `Since 14:40, 6.7 clients waited on average, up from 2.6.`
pub fn average_waiting(period: &str, average: Option<f64>, before: Option<f64>) -> String {
    let period = capitalized(period);
    let Some(average) = average else {
        return format!("{period}, nothing was recorded.");
    };

    let subject = match format_average(average).as_str() {
        "0" => "no waiting was counted".to_owned(),
        "1" => "1 client waited on average".to_owned(),
        count => format!("{count} clients waited on average"),
    };
    let comparison = before.map(|before| match change(before, average) {
        Some((_, true)) => format!(", up from {}", format_average(before)),
        Some((_, false)) => format!(", down from {}", format_average(before)),
        None => format!(", and {} before", format_average(before)),
    });
    format!("{period}, {subject}{}.", comparison.unwrap_or_default())
}

/// The share of the requests that gave up. `None` if that is unknown.
pub fn give_up_share(figures: &TurnFigures) -> Option<f64> {
    Some(figures.gave_up? as f64 / figures.requests?.max(1) as f64)
}

/// Returns the headline for the page of a slow lock. It can be longer than the one in the table,
/// where the column title supplies the context.
pub fn slow_headline(explanation: &WaitExplanation) -> String {
    match explanation.main_code() {
        Some(WaitCauseCode::MainHolder) => format!("{} of the waiting", explanation.headline),
        Some(WaitCauseCode::Even) => "No single client causes the waiting".to_owned(),
        _ => explanation.headline.clone(),
    }
}

/// Returns the sentences below the headline of a slow lock. `waiting` is the average number of
/// waiters over the whole range.
pub fn slow_sentences(
    explanation: &WaitExplanation,
    waiting: Option<f64>,
    times: ChartTimes,
) -> String {
    let start = match &explanation.change {
        Some(change) => Some(capitalized(&times.of_change(change)) + ":"),
        None => waiting.map(|_| average_waiting(&times.whole(), waiting, None)),
    };

    // The sentence about a main holder is left out if it would only repeat the headline.
    let repeats_headline = explanation.main_code() == Some(WaitCauseCode::MainHolder);
    let causes = explanation
        .causes
        .iter()
        .skip(usize::from(repeats_headline));
    let sentences = start.into_iter().chain(causes.map(ToString::to_string));
    Vec::from_iter(sentences).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn change_long_before_the_chart_gets_its_date() {
        let now = 3 * DAY_MS;
        let times = ChartTimes {
            range: TimeRange {
                from: Timestamp(now - 300_000),
                to: Timestamp(now),
            },
            is_present: true,
            offset_minutes: 0,
        };
        let period = |age_ms: i64| {
            times.of_change(&WaitChange {
                since: Timestamp(now - age_ms),
                until: None,
                before: TurnFigures::default(),
                after: TurnFigures::default(),
                clients: Vec::new(),
            })
        };

        assert_eq!(
            [60_000, 3_600_000, 48 * 3_600_000].map(period),
            ["since 23:59:00", "since 23:00", "since 01-02 00:00"]
        );
    }

    #[test]
    fn share_is_never_rounded_to_all_or_nothing() {
        assert_eq!(
            [0.0, 0.001, 0.52, 0.999, 1.0].map(share),
            ["0%", "<\u{202f}1%", "52%", ">\u{202f}99%", "100%"]
        );
    }

    #[test]
    fn selected_time_is_compared_with_the_time_before() {
        let sentence = |average, before| average_waiting("since 14:40", average, before);

        assert_eq!(
            [
                sentence(Some(6.7), Some(2.6)),
                sentence(Some(2.7), Some(2.6)),
                sentence(Some(0.0), Some(2.6)),
                sentence(None, Some(2.6)),
            ],
            [
                "Since 14:40, 6.7 clients waited on average, up from 2.6.",
                "Since 14:40, 2.7 clients waited on average, and 2.6 before.",
                "Since 14:40, no waiting was counted, down from 2.6.",
                "Since 14:40, nothing was recorded.",
            ]
        );
    }
}
