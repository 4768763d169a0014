//! Percentiles and histograms of durations, for locks, families and queues.

use leptos::prelude::*;
use zooscope_protocol::history::Percentiles;

use crate::components::{dynamic, level_class, percent, time_shapes};
use crate::format::{Level, format_latency};
use crate::text;
use crate::timeline::{CHART_WIDTH, HistogramScale};

/// Renders the percentiles. `text` and `note` each get a function that selects one percentile.
/// `text` formats it, and `note` may add a line below it.
pub(crate) fn percentile_figures(
    text: impl Fn(fn(&Percentiles) -> u64) -> String + Copy + Send + 'static,
    note: impl Fn(fn(&Percentiles) -> u64) -> Option<String> + Copy + Send + 'static,
) -> AnyView {
    let figure = move |name: &'static str, value: fn(&Percentiles) -> u64| {
        view! { <div><dt>{name}</dt><dd class="num">{move || text(value)}</dd>{dynamic(move || note(value).map(|note| view! { <dd class="was num">{note}</dd> }))}</div> }
    };

    view! {
        <dl>
            {figure("p50", |all| all.p50_ms)}
            {figure("p95", |all| all.p95_ms)}
            {figure("p99", |all| all.p99_ms)}
        </dl>
    }
    .into_any()
}

pub(crate) fn scale_labels(scale: Memo<HistogramScale>) -> AnyView {
    let label = |(at, text): (f64, &'static str)| view! { <span class="scale-label" style:left=percent(at)>{text}</span> };
    dynamic(move || scale.get().labels().into_iter().map(label).collect_view()).into_any()
}

/// Formats a percentile. A lower bound is rounded down, so that it does not look like a second,
/// different figure for the current hold.
pub(crate) fn percentile_text(all: &Percentiles, millis: u64) -> String {
    if all.lower_bounds_from_ms.is_none_or(|from| millis < from) {
        return format_latency(millis);
    }

    // The duration is rounded down to 10 seconds below a minute, to a minute below two hours, and
    // to an hour above that.
    let rounded = match millis {
        ..1_000 => format_latency(millis),
        1_000..10_000 => text::round_duration(millis),
        10_000..60_000 => text::round_duration(millis - millis % 10_000),
        60_000..7_200_000 => text::round_duration(millis - millis % 60_000),
        _ => text::round_duration(millis - millis % 3_600_000),
    };
    format!("≥\u{202f}{rounded}")
}

/// Renders a histogram of past durations, with a mark for each of the `present` ones, which are
/// still running. The longest of those gets the label.
pub(crate) fn marked_histogram(
    counts: Memo<Vec<u32>>,
    present: Memo<Vec<u64>>,
    label: impl Fn() -> &'static str + Send + 'static,
    level: impl Fn() -> Level + Send + 'static,
) -> AnyView {
    let longest = Memo::new(move |_| present.read().iter().copied().max());
    let scale = Memo::new(move |_| HistogramScale::new(&counts.read(), longest.get().unwrap_or(0)));

    // `bars` and `marks` must be memos. An effect misses the change of a memo if it first reads an
    // unchanged memo that is derived from it.
    let bars = Memo::new(move |_| vec![("buckets", scale.get().bars(&counts.read()))]);
    let marks = Memo::new(move |_| {
        let line = |millis: &u64| format!("M{:.1} 20V2", scale.get().position(*millis));
        vec![(
            "present",
            present.read().iter().map(line).collect::<String>(),
        )]
    });
    let caption_at = Memo::new(move |_| Some(scale.get().position(longest.get()?)));

    let caption = move || {
        // The label is centred on its mark, so it keeps a distance from both edges in order not to
        // be cut off.
        let at = caption_at.get()?.clamp(130.0, CHART_WIDTH - 130.0);
        let text = label();
        Some(
            view! { <span class="present-label" style:left=percent(at) data-testid="present-mark">{text}</span> },
        )
    };

    view! {
        <div class=move || format!("histogram level-{}", level_class(level())) aria-hidden="true">
            {time_shapes(Vec::new, move || bars.get(), move || marks.get())}
            {dynamic(caption)}
            {scale_labels(scale)}
        </div>
    }
    .into_any()
}
