//! The console's own costs, for the frontend and the command line.

use crate::cluster::ensemble::{ConsoleLoad, CostFigure};
use crate::cluster::memory::LimitSource;
use crate::history::{RecordedPeriod, RecordingForecast};
use crate::text::duration::format_duration_seconds;
use crate::text::size::{format_memory, format_size};

const DAY_MS: u64 = 86_400_000;

impl ConsoleLoad {
    /// Returns the figures for the console's traffic, requests and memory.
    pub fn figures(&self) -> [CostFigure; 3] {
        [
            self.traffic_figure(),
            self.requests_figure(),
            self.memory_figure(),
        ]
    }

    fn traffic_figure(&self) -> CostFigure {
        let rate = |bytes: u64| unbroken(&format!("{}/s", format_size(bytes)));
        let notes = self.traffic.into_iter().flat_map(|traffic| {
            let sent = rate(traffic.sent_bytes_per_second);
            let total = unbroken(&format_size(traffic.received_bytes));
            let period = unbroken(&format_duration_seconds(traffic.counted_ms));
            [
                format!("In the last minute, with {sent} sent"),
                format!("{total} read in {period}"),
            ]
        });

        CostFigure {
            name: "Read from ZooKeeper",
            value: self
                .traffic
                .map(|traffic| rate(traffic.received_bytes_per_second)),
            notes: notes.collect(),
        }
    }

    fn requests_figure(&self) -> CostFigure {
        let share = self
            .percent_of_server
            .map(|share| format!("{share}\u{a0}% of its server's requests"));
        let queries = self
            .queries_per_minute
            .map(|count| format!("Health queries: {count} a minute"));

        CostFigure {
            name: "Requests",
            value: self.requests_per_second.map(|count| format!("{count}/s")),
            notes: share.into_iter().chain(queries).collect(),
        }
    }

    fn memory_figure(&self) -> CostFigure {
        let memory = self.memory.unwrap_or_default();
        let scope = memory.used_bytes.map(|_| "For all clusters".to_owned());
        let limit = memory.limit.map(|limit| {
            let size = unbroken(&format_memory(limit.bytes));
            match limit.source {
                LimitSource::Setting => format!("The configured limit is {size}"),
                LimitSource::Container => format!("The container's limit is {size}"),
                LimitSource::Machine => format!("The machine has {size}"),
            }
        });

        CostFigure {
            name: "Memory",
            value: memory.used_bytes.map(format_memory),
            notes: scope.into_iter().chain(limit).collect(),
        }
    }
}

impl CostFigure {
    /// Returns the figure that says how far back the recording will reach. `period` is `None` while
    /// the recorded period is unknown.
    pub fn of_recording(period: Option<&RecordedPeriod>) -> Self {
        let forecast = period.and_then(|period| period.forecast);
        let notes = match (period, forecast) {
            (None, _) => Vec::new(),
            (Some(_), Some(forecast)) => forecast_notes(forecast),
            (Some(period), None) if period.since.is_none() => {
                vec!["Nothing is recorded".to_owned()]
            }
            (Some(_), None) => vec!["A forecast needs a few minutes of recording".to_owned()],
        };
        let reach = |forecast: RecordingForecast| match forecast.reach_ms {
            Some(reach_ms) => days(reach_ms),
            None => format!("≥\u{a0}{}", days(forecast.full_detail_ms)),
        };

        Self {
            name: "Expected history",
            value: forecast.map(reach),
            notes,
        }
    }
}

fn forecast_notes(forecast: RecordingForecast) -> Vec<String> {
    let detail = if forecast.reach_ms == Some(forecast.full_detail_ms) {
        "With every hold".to_owned()
    } else {
        let full_detail = days(forecast.full_detail_ms);
        format!("Every hold for up to {full_detail}, then thinned out")
    };
    let growth = unbroken(&format_memory(forecast.bytes_per_day));
    let limit = unbroken(&format_memory(forecast.max_bytes));

    vec![detail, format!("{growth} a day, with a limit of {limit}")]
}

/// Rounds down, because a forecast must not promise too much.
fn days(millis: u64) -> String {
    let tenths = millis / (DAY_MS / 10);
    unbroken(&match (tenths / 10, tenths % 10) {
        (0, _) => format_duration_seconds(millis),
        (1, 0) => "1 day".to_owned(),
        (days, 0) | (days @ 10.., _) => format!("{days} days"),
        (days, tenth) => format!("{days}.{tenth} days"),
    })
}

fn unbroken(text: &str) -> String {
    text.replace(' ', "\u{a0}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Timestamp;

    fn text(figure: &CostFigure) -> String {
        let value = figure.value.as_deref().unwrap_or("?");
        format!("{value}; {}", figure.notes.join("; ")).replace('\u{a0}', " ")
    }

    fn forecast(full_detail_hours: u64, reach_days: Option<u64>) -> String {
        let period = RecordedPeriod {
            forecast: Some(RecordingForecast {
                bytes_per_day: 420 << 20,
                max_bytes: 1 << 30,
                full_detail_ms: full_detail_hours * DAY_MS / 24,
                reach_ms: reach_days.map(|days| days * DAY_MS),
            }),
            ..RecordedPeriod::default()
        };
        text(&CostFigure::of_recording(Some(&period)))
    }

    #[test]
    fn forecast_promises_only_the_known_reach() {
        assert_eq!(
            forecast(336, Some(14)),
            "14 days; With every hold; 420 MiB a day, with a limit of 1.0 GiB"
        );

        for (forecast, start) in [
            (
                forecast(24, Some(14)),
                "14 days; Every hold for up to 1 day,",
            ),
            (
                forecast(47, None),
                "≥ 1.9 days; Every hold for up to 1.9 days,",
            ),
            (forecast(8, None), "≥ 8h 00m; "),
        ] {
            assert!(forecast.starts_with(start), "{forecast}");
        }
    }

    #[test]
    fn unknown_costs_have_no_value() {
        for figure in ConsoleLoad::default().figures() {
            assert_eq!(text(&figure), "?; ");
        }
        assert_eq!(text(&CostFigure::of_recording(None)), "?; ");

        let mut period = RecordedPeriod::default();
        let recording = |period: &RecordedPeriod| text(&CostFigure::of_recording(Some(period)));
        assert_eq!(recording(&period), "?; Nothing is recorded");

        period.since = Some(Timestamp(1));
        assert!(recording(&period).starts_with("?; A forecast needs"));
    }
}
