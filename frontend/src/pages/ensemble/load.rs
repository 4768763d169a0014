//! The recorded figures of the servers, as panels on one time axis.

use leptos::prelude::*;
use zooscope_protocol::Timestamp;
use zooscope_protocol::ensemble::{LoadHistory, Metric};
use zooscope_protocol::request::LoadHistoryRequest;

use crate::components::{ChartData, Panel, Series, Unit, chart, dynamic};
use crate::format::format_duration;
use crate::pages::charts::{chart_note, ensemble_mark, zoomed};
use crate::state::{Rewind, use_request};
use crate::timeline::{Steps, TimeRange};

const PANELS: [(Metric, &str, Unit); 8] = [
    (Metric::LatencyUs, "Mean latency", Unit::Microseconds),
    (
        Metric::LifetimeLatencyUs,
        "Mean latency since start",
        Unit::Microseconds,
    ),
    (Metric::FsyncUs, "Log sync", Unit::Microseconds),
    (Metric::RequestsPerSecond, "Requests/s", Unit::Count),
    (Metric::Connections, "Connections", Unit::Count),
    (Metric::Watches, "Watches", Unit::Count),
    (Metric::Znodes, "Znodes", Unit::Count),
    (Metric::DiskBytes, "Size on disk", Unit::Bytes),
];
const CLASSES: [&str; 8] = [
    "series-1",
    "series-2",
    "series-3",
    "series-4",
    "series-1 dashed",
    "series-2 dashed",
    "series-3 dashed",
    "series-4 dashed",
];

pub(super) fn load_panel() -> AnyView {
    let rewind = expect_context::<Rewind>();
    let range = zoomed(Signal::derive(move || rewind.recorded_range()));

    let history = use_request(move || {
        let TimeRange { from, to } = range.get();
        Some(LoadHistoryRequest {
            from: Some(from),
            to: Some(to),
        })
    });

    let data = Memo::new(move |_| {
        let data = |history: &LoadHistory| ChartData {
            lane: None,
            panels: panels(history),
            gaps: gaps(history, range.get()),
            marks: history.marks.iter().rev().map(ensemble_mark).collect(),
        };
        history.last_value(data).unwrap_or_default()
    });

    let resolution = move || {
        history.last_value(|history| match history.series.is_empty() {
            true => "No server has reported in this period".to_owned(),
            false => format!(
                "Highest value in each {}",
                format_duration(history.column_ms)
            ),
        })
    };

    view! {
        <section class="panel" aria-label="Load" data-testid="server-load">
            <header class="panel-head"><h2>"Load"</h2> <span class="quiet">{dynamic(resolution)}</span></header>
            <div class="panel-body">{chart("Load of the servers".to_owned(), range, data)} {chart_note(history)}</div>
        </section>
    }
    .into_any()
}

/// A server has the same colour in each panel. The latency of `srvr` is shown only if there is no better one.
fn panels(history: &LoadHistory) -> Vec<Panel> {
    let has_latency = history
        .series
        .iter()
        .any(|series| series.metric == Metric::LatencyUs);

    let panel = |(metric, title, unit)| {
        let servers = history
            .series
            .chunk_by(|one, other| one.server == other.server);
        let series = servers
            .zip(CLASSES.into_iter().cycle())
            .filter_map(|(recorded, class)| {
                let found = recorded.iter().find(|series| series.metric == metric)?;
                Some(Series {
                    name: found.server.clone(),
                    class,
                    steps: Steps::of_columns(history.from, history.column_ms, &found.values),
                })
            });

        let series: Vec<Series> = series.collect();
        (!series.is_empty()).then_some(Panel {
            title: Some(title),
            unit,
            series,
            note: None,
        })
    };

    let wanted = PANELS
        .into_iter()
        .filter(|(metric, ..)| *metric != Metric::LifetimeLatencyUs || !has_latency);
    wanted.filter_map(panel).collect()
}

fn gaps(history: &LoadHistory, range: TimeRange) -> Vec<(f64, f64)> {
    let edge = |column: usize| {
        range.position(Timestamp(
            history.from.0 + column as i64 * history.column_ms as i64,
        ))
    };

    let mut gaps = Vec::new();
    let mut start = 0;
    for run in history.is_recorded.chunk_by(bool::eq) {
        // The newest column may still wait for its first round.
        if run.contains(&false) && start + 1 < history.is_recorded.len() {
            gaps.push((edge(start), edge(start + run.len())));
        }
        start += run.len();
    }
    gaps
}
