//! A queue over time, from the recording. The charts have the time axis of the contention map.

use std::time::Duration;

use leptos::html::Div;
use leptos::prelude::*;
use zooscope_protocol::history::QueueHistory;
use zooscope_protocol::request::QueueHistoryRequest;
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::browser::is_narrow;
use crate::components::{
    dynamic, legend_entry, option_control, pointer_position, short_time, time_axis, time_chart,
    when,
};
use crate::format::{format_duration_seconds, format_number, format_rate, or_unknown};
use crate::router::{Router, SPAN};
use crate::state::{CHART_SPANS, Fetch, Rewind, use_request};
use crate::timeline::{Shape, frame, gap_sides, highest, step_line, value_at};

/// Queues are sampled at this interval.
const PAGE_REFRESH_INTERVAL: Duration = Duration::from_secs(10);
const ROW_REFRESH_INTERVAL: Duration = Duration::from_secs(30);
const AXIS_LABELS: i64 = 4;

struct Line {
    class: &'static str,
    name: &'static str,
    values: fn(&QueueHistory) -> &[Option<f64>],
}

/// Its lines share one scale.
struct Chart {
    lines: &'static [Line],
    format: fn(f64) -> String,
}

static DEPTH: Chart = Chart {
    lines: &[Line {
        class: "series",
        name: "Depth",
        values: |history| &history.depth,
    }],
    format: format_count,
};
static AGE: Chart = Chart {
    lines: &[Line {
        class: "series",
        name: "Oldest item",
        values: |history| &history.oldest_ms,
    }],
    format: |millis| format_duration_seconds(millis as u64),
};
static RATES: Chart = Chart {
    lines: &[
        Line {
            class: "series",
            name: "In/s",
            values: |history| &history.in_rate,
        },
        Line {
            class: "series second",
            name: "Out/s",
            values: |history| &history.out_rate,
        },
    ],
    format: |rate| format_rate(Some(rate)),
};
static CONSUMERS: Chart = Chart {
    lines: &[Line {
        class: "series",
        name: "Consumers",
        values: |history| &history.consumers,
    }],
    format: format_count,
};

fn format_count(count: f64) -> String {
    format_number(count as u64)
}

impl Chart {
    /// The upper end of the scale. `None` if no value is known.
    fn top(&self, recorded: &QueueHistory) -> Option<f64> {
        let lines = self.lines.iter().map(|line| (line.values)(recorded));
        let known = lines.filter(|values| values.iter().any(Option::is_some));
        known.map(highest).reduce(f64::max)
    }
}

/// The charts of one queue.
#[derive(Clone, Copy)]
struct Charts {
    rewind: Rewind,
    recorded: Fetch<QueueHistory>,
    /// The time under the pointer.
    pointed: RwSignal<Option<Timestamp>>,
}

impl Charts {
    fn load(path: String, refresh_interval: Duration) -> Self {
        let rewind = expect_context::<Rewind>();

        // The axis changes when the map arrives.
        let recorded = use_request(move || {
            let has_axis = rewind.with_map(|_| ()).is_some() || rewind.error().is_some();
            let axis = has_axis.then(|| rewind.axis())?;

            Some(QueueHistoryRequest {
                path: ZnodePath::parse(&path).ok()?,
                from: Some(axis.from),
                to: Some(axis.to),
            })
        });
        recorded.refresh_every(refresh_interval, move || rewind.moment().is_none());

        Self {
            rewind,
            recorded,
            pointed: RwSignal::new(None),
        }
    }

    /// Reactive.
    fn top(self, chart: &Chart) -> Option<f64> {
        self.recorded.last_value(|recorded| chart.top(recorded))?
    }

    /// The time whose values the legends show. Reactive.
    fn selected(self) -> Option<Timestamp> {
        self.pointed.get().or_else(|| self.rewind.moment())
    }

    /// Reactive.
    fn lines(self, chart: &Chart) -> Vec<Shape> {
        let axis = self.rewind.axis();
        let lines = self.recorded.last_value(|recorded| {
            let top = chart.top(recorded).unwrap_or_default();
            let shape = |line: &Line| {
                (
                    line.class,
                    step_line(axis, recorded, (line.values)(recorded), top),
                )
            };
            chart.lines.iter().map(shape).collect()
        });
        lines.unwrap_or_default()
    }

    /// A click opens the time under the pointer.
    fn plot(self, chart: &'static Chart) -> AnyView {
        let rewind = self.rewind;
        let element = NodeRef::<Div>::new();
        let time = move |event: &web_sys::MouseEvent| {
            Some(untrack(|| rewind.axis()).time_at(pointer_position(element, event)?))
        };

        let gaps = move || {
            let sides = |recorded: &QueueHistory| gap_sides(rewind.axis(), &recorded.gaps);
            self.recorded.last_value(sides).unwrap_or_default()
        };
        let cursor = move || {
            let position = self.selected().map(|at| rewind.axis().position(at));
            Vec::from_iter(position.map(|position| ("cursor", frame((position, position)))))
        };
        let scale = move || or_unknown(self.top(chart).map(chart.format));

        view! {
            <div class="queue-plot">
                <div
                    class="queue-lines"
                    node_ref=element
                    on:pointermove=move |event| self.pointed.set(time(&event))
                    on:pointerleave=move |_| self.pointed.set(None)
                    on:click=move |event| {
                        if let Some(at) = time(&event) {
                            rewind.open(at);
                        }
                    }
                >
                    {time_chart(gaps, move || self.lines(chart), cursor)}
                </div>
                <span class="queue-scale quiet num" data-testid="queue-peak">
                    <span class="hidden-label">"Highest value: "</span>
                    {dynamic(scale)}
                </span>
            </div>
        }
        .into_any()
    }

    fn figure(self, chart: &'static Chart) -> AnyView {
        let entry = move |line: &Line| {
            let label = match self.selected() {
                None => line.name.to_owned(),
                Some(at) => {
                    let read =
                        |recorded: &QueueHistory| value_at(recorded, (line.values)(recorded), at);
                    let value = self.recorded.last_value(read).flatten();
                    format!("{} {}", line.name, or_unknown(value.map(chart.format)))
                }
            };
            legend_entry(line.class, &label)
        };

        view! {
            <div data-testid="queue-chart">
                <p class="legend num">{dynamic(move || chart.lines.iter().map(entry).collect_view())}</p>
                {self.plot(chart)}
                {time_axis(move || self.rewind.axis(), AXIS_LABELS)}
            </div>
        }
        .into_any()
    }
}

/// For a row of the overview.
pub(super) fn depth_chart(path: String) -> AnyView {
    Charts::load(path, ROW_REFRESH_INTERVAL).plot(&DEPTH)
}

/// For the page of a queue. Phones start with the charts folded, to leave room for the items.
pub(super) fn queue_charts(path: String) -> AnyView {
    let router = expect_context::<Router>();
    let charts = Charts::load(path, PAGE_REFRESH_INTERVAL);

    let note = move || match (charts.recorded.last_error(), charts.selected()) {
        (Some(error), _) => format!("The history is not available. {}", error.message()),
        (None, _) if charts.top(&DEPTH).is_none() => "No samples to show yet.".to_owned(),
        (None, Some(at)) => format!("Values around {}", short_time(at)),
        (None, None) => "Click a chart to open that time.".to_owned(),
    };

    // While the page shows the past, the time bar has this control.
    let spans = when(
        move || !router.is_rewound(),
        || option_control("Time axis", SPAN, &CHART_SPANS),
    );

    // Most recipes do not show their consumers.
    let consumers = when(
        move || charts.top(&CONSUMERS).is_some(),
        move || charts.figure(&CONSUMERS),
    );

    view! {
        <details class="queue-charts" open=!is_narrow() data-testid="queue-charts">
            <summary>"History"</summary>
            <div class="queue-chart-grid">
                {charts.figure(&DEPTH)} {charts.figure(&AGE)} {charts.figure(&RATES)} {consumers}
            </div>
            <div class="queue-chart-tools">
                <span class="quiet num">{dynamic(note)}</span>
                {spans}
            </div>
        </details>
    }
    .into_any()
}
