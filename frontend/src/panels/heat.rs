//! Draws small charts of the waiters over time, such as the coloured strip in the row of a lock.
//!
//! Their data is the contention map that [`Rewind`] has loaded, which has a column for each period
//! of time. Each of its rows is named by the path of a lock, the pattern of a family, or the name
//! of a client.

use std::sync::Arc;

use leptos::prelude::*;
use zooscope_protocol::api::request::LockTimelineRequest;
use zooscope_protocol::history::{ContentionBy, ContentionMap};
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::components::{
    Plot, Quantity, Tile, Trend, dynamic, gap_legend, legend_entry, problem_level, time_shapes,
};
use crate::format::{Level, UNKNOWN, format_average, format_rate, or_unknown};
use crate::router::Router;
use crate::state::{OpenProblems, Rewind, Toasts};
use crate::timeline::{
    CHART_WIDTH, HEAT_LEVELS, Shape, Steps, TimeRange, acquisition_rates, all_waiters,
    average_waiters, busiest_moment, frame, heat_shapes, mark_shapes,
};
use crate::{api, text};

/// The number of contenders to load for finding the busiest moment of a cell.
const MAX_CONTENDERS: u32 = 1_000;

/// Returns the average waiters of the row `name` over time. Returns `None` if the map may have left
/// that row out, or is grouped by another kind of row.
fn waiters_of(map: &ContentionMap, by: ContentionBy, name: &str) -> Option<Steps> {
    // A missing row means that nobody waited, provided that the map would have listed it. Only the
    // names of locks and families start with a slash, which tells whether the name suits the map's
    // grouping.
    let is_complete =
        !map.may_have_left_out(name) && (by == ContentionBy::Lock) == name.starts_with('/');

    let mut waiters = match map.row(name) {
        Some(row) => average_waiters(map, &row.columns),
        None => is_complete.then(|| average_waiters(map, &vec![0; map.total.len()]))?,
    };
    waiters
        .0
        .retain(|(since, _)| Some(*since) >= map.holders_since);
    Some(waiters)
}

/// Returns a trend on the time axis of the contention map. The trend has no values until the map is
/// loaded.
pub(crate) fn map_trend(
    quantity: Quantity,
    steps: impl Fn(&ContentionMap) -> Option<Steps> + Send + Sync + 'static,
) -> Signal<Trend> {
    let rewind = expect_context::<Rewind>();

    let trend = Memo::new(move |_| Trend {
        quantity,
        range: rewind.axis(),
        steps: rewind.with_map(&steps).flatten().unwrap_or_default(),
    });
    trend.into()
}

/// Returns the trend of the waiters in the row `name`, or at all locks if there is no name.
pub(crate) fn waiter_trend(name: Option<String>) -> Signal<Trend> {
    let by = expect_context::<Rewind>().by;

    map_trend(Quantity::Waiters, move |map| match &name {
        Some(name) => waiters_of(map, by.get(), name),
        None => Some(all_waiters(map)),
    })
}

pub(crate) fn heat_legend() -> AnyView {
    let rewind = expect_context::<Rewind>();

    let hint = move || {
        rewind.with_map(|map| format!("Averaged over {}", text::round_duration(map.column_ms)))
    };
    let levels = HEAT_LEVELS
        .iter()
        .map(|level| legend_entry(level.class, level.label));

    view! {
        <p class="legend quiet" title=hint>
            <span>"Waiters"</span> {levels.collect_view()} {dynamic(move || gap_legend(&rewind.unrecorded_sides()))}
        </p>
    }
    .into_any()
}

/// Returns a band that covers the time since the lock's worst open problem began. It is drawn
/// behind the bars, because their colours must match the legend. Reactive.
fn problem_band(problems: OpenProblems, lock: &str, range: TimeRange) -> Option<Shape> {
    let problem = problems.find(|problem| {
        let mut findings = problem.symptoms.iter().chain([&problem.finding]);
        findings.any(|finding| finding.locks().iter().any(|path| path.as_str() == lock))
    })?;

    let class = match problem_level(&problem) {
        Level::Critical => "band-critical",
        Level::Warn => "band-warn",
        Level::Info | Level::Ok => return None,
    };
    let left = range.position(problem.began.or(problem.since)?);
    Some((class, frame((left, CHART_WIDTH))))
}

/// Renders a strip that shows the waiters over time. All strips of a page share their scale and
/// their cursor.
pub(crate) fn heat_strip(name: String) -> AnyView {
    let rewind = expect_context::<Rewind>();
    let router = expect_context::<Router>();
    let toasts = expect_context::<Toasts>();

    let problems = expect_context::<OpenProblems>();
    let lock = name.clone();
    let band = Memo::new(move |_| problem_band(problems, &lock, rewind.axis()));

    let trend = waiter_trend(Some(name.clone()));
    let value = move |at: Timestamp| {
        let waiters = trend.read().steps.value_at(at);
        or_unknown(waiters.map(|waiters| format!("{} waiting", format_average(waiters))))
    };

    let plot = Plot {
        testid: "map-row",
        label: format!("Waiters of {name}"),
        range: Memo::new(move |_| rewind.axis()),
        key_steps: Signal::derive(move || trend.read().steps.0.len().saturating_sub(1)),
        describe: Arc::new(value),
        open: Callback::new(move |at| open_busiest(rewind, router, toasts, &name, at)),
    };

    let shapes = move || {
        let trend = trend.read();
        let mut shapes = heat_shapes(&trend.steps, trend.range, rewind.most_waiters.get());
        if let Some(band) = band.get() {
            shapes.insert(0, band);
        }
        shapes
    };
    let marks = move || {
        let marks = rewind.with_map(|map| mark_shapes(rewind.axis(), &map.marks));
        marks.unwrap_or_default()
    };

    let shown_value = move || {
        let is_left_out = trend.read().steps.0.is_empty() && rewind.with_map(|_| ()).is_some();
        let pointed = rewind.pointed.get().map(value);
        pointed.or_else(|| is_left_out.then(|| UNKNOWN.to_owned()))
    };

    let content = view! {
        {time_shapes(move || rewind.unrecorded_sides(), shapes, marks)}
        <span class="plot-value num" data-testid="plot-value">{dynamic(shown_value)}</span>
    };
    let is_loading = move || rewind.with_map(|_| ()).is_none() && rewind.error().is_none();
    view! { <div class="heat-strip" class:loading=is_loading>{plot.view(content.into_any())}</div> }
        .into_any()
}

/// Rewinds to the time `at`. For the row of a lock, it chooses the moment within that cell at which
/// the most clients waited.
fn open_busiest(rewind: Rewind, router: Router, toasts: Toasts, name: &str, at: Timestamp) {
    let is_lock = |map: &ContentionMap| {
        let mut rows = map.rows.iter().chain(&map.possible_elections);
        rewind.by.get() == ContentionBy::Lock && rows.any(|row| row.name == name)
    };
    let cell = untrack(|| {
        let lock = rewind
            .with_map(is_lock)?
            .then(|| ZnodePath::parse(name).ok())??;
        Some((lock, rewind.column_at(at)?))
    });
    let Some((path, range)) = cell else {
        return rewind.open(at);
    };

    let cluster = untrack(|| router.cluster());
    let request = LockTimelineRequest {
        path,
        from: Some(range.from),
        to: Some(range.to),
        limit: Some(MAX_CONTENDERS),
    };

    toasts.run(async move {
        let timeline = api::read(&cluster, &request).await.ok();
        let busiest = timeline.and_then(|timeline| busiest_moment(&timeline, range.to));

        rewind.open(busiest.unwrap_or(at));
        Ok(())
    });
}

/// Builds the tile with the rate of acquisitions. `live` is the current number of acquisitions per
/// second of all locks.
pub(crate) fn rate_tile(live: Signal<Option<f64>>) -> Tile {
    let rewind = expect_context::<Rewind>();
    let recorded = map_trend(Quantity::Acquisitions, |map| {
        (!map.acquisitions.is_empty()).then(|| acquisition_rates(map, &map.acquisitions))
    });

    let rate = Memo::new(move |_| {
        let of_trend = || recorded.read().steps.value_at(rewind.moment()?);
        live.get()
            .or_else(|| rewind.recorded_rate())
            .or_else(of_trend)
    });

    Tile {
        label: "Acquisitions",
        figure: Signal::derive(move || format_rate(rate.get())),
        note: Signal::stored("per second".to_owned()),
        level: Signal::stored(Level::Ok),
        trend: Some(recorded),
    }
}
