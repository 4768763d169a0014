//! Texts for the ranking of locks, and for the page of a slow lock.

use zooscope_protocol::Timestamp;
use zooscope_protocol::fact::cause::format_factor;
use zooscope_protocol::fact::wait_cause::WaitCauseCode;
use zooscope_protocol::history::contention::{TurnFigures, WaitExplanation};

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
pub const UNNAMED_CLIENTS: &str =
    "Clients without a name are counted under their host. An identifier would tell them apart.";
pub const UNSEEN_WAITERS: &str =
    "Waits at a lock of one znode cannot be seen, and are not included.";

/// The smallest factor that stands out as a change. A smaller change of an average is mostly
/// chance.
const MIN_FACTOR: f64 = 1.3;

/// The period of some figures. It formats times as briefly as that period allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChartTimes {
    /// The selected time, or else all of the chart.
    pub range: TimeRange,
    /// Whether `range` ends in the present.
    pub is_present: bool,
    /// Whether the chart ends in the present, so that a change without an end still lasts.
    pub is_followed: bool,
    pub now: Timestamp,
    pub offset_minutes: i64,
}

impl ChartTimes {
    pub fn time(self, at: Timestamp) -> String {
        // The ranges select characters of `2026-03-04 05:06:07`. The date is shown if the period
        // began more than 27 hours ago, and the seconds if it is shorter than 15 minutes.
        let is_old = self.now.0 - self.range.from.0 > DAY_MS + DAY_MS / 8;
        let start = if is_old { 5 } else { 11 };
        let end = if self.range.span_ms() < 900_000 {
            19
        } else {
            16
        };

        let time = format_timestamp(at.0, self.offset_minutes);
        time.get(start..end).unwrap_or_default().to_owned()
    }

    /// Describes a period as `since 14:40` or `from 14:40 to 14:46`.
    pub fn period(self, from: Timestamp, to: Option<Timestamp>) -> String {
        match to {
            Some(to) => format!("from {} to {}", self.time(from), self.time(to)),
            None => format!("since {}", self.time(from)),
        }
    }

    /// Describes the period of a change. If it began before the chart, the times are as long as a
    /// chart that reaches back to it would need.
    pub fn of_change(mut self, (since, until): (Timestamp, Option<Timestamp>)) -> String {
        self.range.from = self.range.from.min(since);
        match until {
            None if !self.is_followed => format!("from {}", self.time(since)),
            _ => self.period(since, until),
        }
    }

    /// Describes the part of a change that lies in the range.
    pub fn within(self, (since, until): (Timestamp, Option<Timestamp>)) -> String {
        let end = (!self.is_present).then_some(self.range.to);
        self.period(since, until.into_iter().chain(end).min())
    }

    /// Describes the whole range as `in the last 12 min` or `from 14:00 to 15:00`.
    pub fn whole(self) -> String {
        match self.is_present {
            true => format!("in the last {}", chart_span(self.range.span_ms())),
            false => self.period(self.range.from, Some(self.range.to)),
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
    any_change(before, after).filter(|_| before.max(after) >= before.min(after) * MIN_FACTOR)
}

/// Like [`change`], but returns `None` only if the factor would be shown as 1.
pub fn any_change(before: f64, after: f64) -> Option<(String, bool)> {
    let is_rise = after > before;
    let (low, high) = (before.min(after), before.max(after));
    if high <= 0.0 || high < low * 1.05 {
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
        Some(change) => Some(capitalized(&times.of_change((change.since, change.until))) + ":"),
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
            is_followed: true,
            now: Timestamp(now),
            offset_minutes: 0,
        };
        let period = |age_ms: i64| times.of_change((Timestamp(now - age_ms), None));

        assert_eq!(
            [60_000, 3_600_000, 48 * 3_600_000].map(period),
            ["since 23:59:00", "since 23:00", "since 01-02 00:00"]
        );

        let a_week_later = ChartTimes {
            is_present: false,
            now: Timestamp(now + 7 * DAY_MS),
            ..times
        };
        assert_eq!(
            a_week_later.whole(),
            "from 01-03 23:55:00 to 01-04 00:00:00"
        );
    }

    #[test]
    fn visible_difference_is_never_called_the_same() {
        assert_eq!(change(0.69, 0.86), None);
        assert_eq!(any_change(0.69, 0.86).unwrap().0, "↑\u{202f}1.2×");
        assert_eq!(any_change(9.3, 9.4), None);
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
