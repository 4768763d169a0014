//! The recorded figures of the servers, as panels on one time axis.

use leptos::prelude::*;
use zooscope_protocol::Timestamp;
use zooscope_protocol::api::request::LoadHistoryRequest;
use zooscope_protocol::cluster::ensemble::{LoadHistory, Metric};

use crate::components::{
    ChartData, Panel, Series, Unit, chart, dynamic, legend_entry, option_control, short_time,
};
use crate::format::format_duration_seconds;
use crate::panels::charts::{chart_note, ensemble_mark, use_history, zoomed};
use crate::panels::ensemble::health::{Health, ServerKey, series_class};
use crate::router::{Router, UrlOption};
use crate::state::Rewind;
use crate::timeline::{Steps, TimeRange};

/// One panel of the chart.
#[derive(Clone, Copy, PartialEq)]
struct Quantity {
    metric: Metric,
    title: &'static str,
    note: &'static str,
    unit: Unit,
}

#[rustfmt::skip]
const TRAFFIC: &[Quantity] = &[
    Quantity { metric: Metric::LatencyUs, title: "Latency", note: "mean", unit: Unit::Microseconds },
    Quantity { metric: Metric::LifetimeLatencyUs, title: "Latency", note: "mean since start", unit: Unit::Microseconds },
    Quantity { metric: Metric::RequestsPerSecond, title: "Requests", note: "per second", unit: Unit::Count },
    Quantity { metric: Metric::Connections, title: "Connections", note: "open", unit: Unit::Count },
    Quantity { metric: Metric::FsyncUs, title: "Disk", note: "time to sync", unit: Unit::Microseconds },
];
#[rustfmt::skip]
const DATA: &[Quantity] = &[
    Quantity { metric: Metric::Watches, title: "Watches", note: "", unit: Unit::Count },
    Quantity { metric: Metric::Znodes, title: "Znodes", note: "", unit: Unit::Count },
    Quantity { metric: Metric::DiskBytes, title: "File sizes", note: "logs are sparse", unit: Unit::Bytes },
];

const GROUP: &str = "charts";
#[rustfmt::skip]
static GROUPS: [UrlOption<&[Quantity]>; 2] = [
    UrlOption { value: TRAFFIC, in_url: "", label: "Traffic" },
    UrlOption { value: DATA, in_url: "data", label: "Data" },
];

pub(super) fn load_panel(health: Health) -> AnyView {
    let router = expect_context::<Router>();
    let rewind = expect_context::<Rewind>();
    let wanted = zoomed(Signal::derive(move || rewind.recorded_range()));

    let history = use_history(wanted, |TimeRange { from, to }| {
        Some(LoadHistoryRequest {
            from: Some(from),
            to: Some(to),
        })
    });
    let range = Memo::new(move |_| {
        history
            .last_value(|(range, _)| *range)
            .unwrap_or_else(|| wanted.get())
    });
    let servers = Memo::new(move |_| {
        let members = health.keys();
        let all = history.last_value(|(_, history)| with_former_servers(members.clone(), history));
        all.unwrap_or(members)
    });

    let data = Memo::new(move |_| {
        let data = |(range, history): &(TimeRange, LoadHistory)| ChartData {
            panels: panels(history, router.option(GROUP, &GROUPS), &servers.read()),
            gaps: gaps(history, *range),
            marks: history.marks.iter().rev().map(ensemble_mark).collect(),
        };
        history.last_value(data).unwrap_or_default()
    });

    let answer = move || {
        history.last_value(|(_, history)| match history.series.is_empty() {
            true => Some("No server has reported in this period.".to_owned()),
            false => latency_peak(history, &servers.read()),
        })
    };
    let resolution = move || {
        history.last_value(|(_, history)| {
            format!(
                "Highest value in each {}",
                format_duration_seconds(history.column_ms)
            )
        })
    };
    let moment = move || match rewind.pointed.get().or_else(|| rewind.moment()) {
        Some(at) => format!("Values at {}", short_time(at)),
        None => "Peak".to_owned(),
    };
    let legend = move || {
        let entry = |server: &ServerKey| legend_entry(server.class, &server.label);
        servers.read().iter().map(entry).collect_view()
    };
    let label_chars = move || {
        let longest = servers.read().iter().map(|server| server.label.len()).max();
        longest.unwrap_or(0).to_string()
    };

    view! {
        <section
            class="panel server-load"
            aria-label="Load"
            data-testid="server-load"
            style=("--servers", move || servers.read().len().max(1).to_string())
            style=("--label-chars", label_chars)
        >
            <header class="panel-head">
                <h2>"Load"</h2>
                <span class="soft">{dynamic(answer)}</span>
                <span class="spacer"></span>
                {chart_note(history)}
                {option_control("Charts", GROUP, &GROUPS)}
            </header>
            <div class="panel-body">
                <div class="server-legend">
                    <span class="quiet">{dynamic(resolution)}</span>
                    <span class="quiet num">{dynamic(moment)}</span>
                    <p class="legend">{dynamic(legend)}</p>
                </div>
                {chart("Load of the servers".to_owned(), range, data)}
            </div>
        </section>
    }
    .into_any()
}

/// Appends the servers that have figures in the history but are no longer members of the ensemble.
fn with_former_servers(mut servers: Vec<ServerKey>, history: &LoadHistory) -> Vec<ServerKey> {
    for series in &history.series {
        if servers.iter().all(|server| server.name != series.server) {
            let class = series_class(servers.len());
            servers.push(ServerKey {
                name: series.server.clone(),
                label: series.server.clone(),
                class,
            });
        }
    }
    servers
}

/// Describes the highest latency. Returns `None` if only the mean since the server's start is
/// known, because a slow period does not show in that mean.
fn latency_peak(history: &LoadHistory, servers: &[ServerKey]) -> Option<String> {
    let latencies = history
        .series
        .iter()
        .filter(|series| series.metric == Metric::LatencyUs);
    let values = latencies.flat_map(|series| {
        let columns = series.values.iter().enumerate();
        columns.filter_map(move |(column, value)| Some(((*value)?, column, &series.server)))
    });
    let (micros, column, name) = values.max_by(|one, other| one.0.total_cmp(&other.0))?;

    let server = servers.iter().find(|server| server.name == *name)?;
    let at = Timestamp(history.from.0 + column as i64 * history.column_ms as i64);
    Some(format!(
        "Latency peaked at {} on {} at {}.",
        Unit::Microseconds.format(micros),
        server.label,
        short_time(at)
    ))
}

/// Builds the chart's panels, each with one series per server. The latency from `srvr` is shown
/// only if no better measurement was recorded.
fn panels(history: &LoadHistory, quantities: &[Quantity], servers: &[ServerKey]) -> Vec<Panel> {
    let is_recorded = |metric| history.series.iter().any(|series| series.metric == metric);
    let is_shown = |quantity: &&Quantity| {
        let is_replaced =
            quantity.metric == Metric::LifetimeLatencyUs && is_recorded(Metric::LatencyUs);
        is_recorded(quantity.metric) && !is_replaced
    };

    let panel = |quantity: &Quantity| {
        let series = |server: &ServerKey| {
            let mut recorded = history.series.iter();
            let found = recorded
                .find(|series| series.metric == quantity.metric && series.server == server.name);
            let values = found.map_or(&[][..], |series| &series.values[..]);

            Series {
                name: server.label.clone(),
                class: server.class,
                steps: Steps::of_columns(history.from, history.column_ms, values),
            }
        };

        Panel {
            title: Some(quantity.title),
            unit: quantity.unit,
            series: servers.iter().map(series).collect(),
            note: Some(quantity.note.to_owned()),
        }
    };
    quantities.iter().filter(is_shown).map(panel).collect()
}

/// Returns the left and right edge of each run of columns in which nothing was recorded. A column
/// is one time step of the history.
fn gaps(history: &LoadHistory, range: TimeRange) -> Vec<(f64, f64)> {
    let edge = |column: usize| {
        range.position(Timestamp(
            history.from.0 + column as i64 * history.column_ms as i64,
        ))
    };

    let mut gaps = Vec::new();
    let mut start = 0;
    for run in history.is_recorded.chunk_by(bool::eq) {
        // The newest column is not shown as a gap, because its first measurement may still be on
        // its way.
        if run.contains(&false) && start + 1 < history.is_recorded.len() {
            gaps.push((edge(start), edge(start + run.len())));
        }
        start += run.len();
    }
    gaps
}
