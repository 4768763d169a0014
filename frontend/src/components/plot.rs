//! The parts of charts over time: shapes, the axis, and the area that follows the pointer and the
//! keyboard.

use std::sync::Arc;

use leptos::html::Div;
use leptos::prelude::*;
use zooscope_protocol::Timestamp;
use zooscope_protocol::cluster::ensemble::EnsembleMark;

use crate::browser::has_modifier;
use crate::components::controls::option_control;
use crate::components::drag::track_drag;
use crate::components::live_values::{local_seconds, short_time};
use crate::components::reactive::dynamic;
use crate::components::virtual_rows::{Size, observe_size};
use crate::format::format_duration;
use crate::router::SPAN;
use crate::state::{CHART_SPANS, Rewind, utc_offset_minutes};
use crate::text;
use crate::timeline::{CHART_WIDTH, Shape, TimeRange, mark_class};

const ZOOM_FACTOR: f64 = 1.5;
/// How far Page Up and Page Down move a chart, as a share of its width.
const PAN_SHARE: f64 = 0.5;
/// The width that a label of the axis needs, in pixels.
const AXIS_LABEL_WIDTH: f64 = 84.0;
const HATCH: &str = "hatch";

pub(crate) fn percent(position: f64) -> String {
    format!("{:.3}%", position / CHART_WIDTH * 100.0)
}

/// The SVG pattern for gaps in the recording. Include it once per page.
pub(crate) fn hatch_pattern() -> AnyView {
    view! {
        <svg class="hatch-pattern" width="0" height="0" aria-hidden="true">
            <pattern id=HATCH width="8" height="8" patternUnits="userSpaceOnUse">
                <path class="hatch-line" d="M-2 2 2-2M0 8 8 0M6 10 10 6"></path>
            </pattern>
        </svg>
    }
    .into_any()
}

/// Renders the shapes of a chart, and hatches the periods without data. `marks` are drawn on top of
/// the other shapes.
pub(crate) fn time_shapes(
    gaps: impl Fn() -> Vec<(f64, f64)> + Send + 'static,
    shapes: impl Fn() -> Vec<Shape> + Send + 'static,
    marks: impl Fn() -> Vec<Shape> + Send + 'static,
) -> AnyView {
    let gap = |(left, right): (f64, f64)| {
        view! { <rect x=percent(left) width=percent(right - left) height="100%" fill=format!("url(#{HATCH})")></rect> }
    };

    view! {
        <svg class="time-chart" aria-hidden="true">
            {dynamic(move || gaps().into_iter().map(gap).collect_view())}
            <svg viewBox="0 0 1000 20" preserveAspectRatio="none" width="100%" height="100%">
                {dynamic(move || paths(shapes()))}
                {dynamic(move || paths(marks()))}
            </svg>
        </svg>
    }
    .into_any()
}

fn paths(shapes: Vec<Shape>) -> impl IntoView {
    shapes
        .into_iter()
        .map(|(class, path)| view! { <path class=class d=path></path> })
        .collect_view()
}

/// The position of the pointer in a chart, from 0 to [`CHART_WIDTH`].
fn pointer_position(element: NodeRef<Div>, event: &web_sys::MouseEvent) -> Option<f64> {
    let bounds = element.get_untracked()?.get_bounding_client_rect();
    let share = (f64::from(event.client_x()) - bounds.left()) / bounds.width().max(1.0);
    Some(share.clamp(0.0, 1.0) * CHART_WIDTH)
}

/// Returns the width of an element in pixels, which is 0 until it has been measured.
pub(crate) fn measured_width(element: NodeRef<Div>) -> Memo<f64> {
    let size = RwSignal::new(Size::default());
    observe_size(element, size);
    Memo::new(move |_| size.read().width)
}

/// Renders the time axis above or below a chart, with as many labels as fit.
pub(crate) fn time_axis(range: impl Fn() -> TimeRange + Send + 'static) -> AnyView {
    let element = NodeRef::<Div>::new();
    let width = measured_width(element);

    let label = |(position, label): (f64, String)| {
        view! { <text x=percent(position) y="12" text-anchor="middle">{label}</text> }
    };

    let labels = move || {
        let range = range();
        let width = width.get().max(AXIS_LABEL_WIDTH);
        // A label that is closer to an end of the axis than a third of its width is dropped. The
        // margin is converted from pixels to the chart's own units.
        let margin = AXIS_LABEL_WIDTH / 3.0 / width * CHART_WIDTH;

        let count = (width / AXIS_LABEL_WIDTH) as i64;
        let mut ticks = range.ticks(count, utc_offset_minutes(range.to));
        ticks.retain(|(position, _)| (margin..CHART_WIDTH - margin).contains(position));
        ticks.into_iter().map(label).collect_view()
    };

    view! { <div node_ref=element><svg class="time-axis" aria-hidden="true">{dynamic(labels)}</svg></div> }.into_any()
}

/// Renders the control that chooses the time span of the page's charts, or resets their zoom. A
/// selected time has its own axis, and gets no control.
pub(crate) fn span_control() -> AnyView {
    let rewind = expect_context::<Rewind>();
    let is_zoomed = Memo::new(move |_| rewind.zoom.read().is_some());

    let control = move || match is_zoomed.get() {
        true => Some(reset_zoom_button()),
        false => (rewind.selection.read().is_none())
            .then(|| option_control("Time axis", SPAN, &CHART_SPANS)),
    };
    dynamic(control).into_any()
}

pub(crate) fn reset_zoom_button() -> AnyView {
    let rewind = expect_context::<Rewind>();

    view! {
        <button type="button" class="button small" data-testid="reset-zoom" on:click=move |_| rewind.zoom_to(None)>
            "Reset zoom"
        </button>
    }
    .into_any()
}

/// The area of a chart that the user can point at, click and drag over. For the keyboard it is a
/// slider.
#[derive(Clone)]
pub(crate) struct Plot {
    pub(crate) testid: &'static str,
    pub(crate) label: String,
    pub(crate) range: Memo<TimeRange>,
    /// How often an arrow key must be pressed to cross the chart.
    pub(crate) key_steps: Signal<usize>,
    /// Describes the values at a given time for screen readers. The function may read signals.
    pub(crate) describe: Arc<dyn Fn(Timestamp) -> String + Send + Sync>,
    /// Called to rewind the page to the time that the user has chosen.
    pub(crate) open: Callback<Timestamp>,
}

impl Plot {
    /// Renders the plot around `content`. Dragging over it zooms in.
    pub(crate) fn view(self, content: AnyView) -> AnyView {
        self.selecting_view(content, None)
    }

    /// Like [`Self::view`]. If `select` is given, a drag or Shift with an arrow key selects a
    /// period instead of zooming, and Escape calls `select` with `None`.
    pub(crate) fn selecting_view(
        self,
        content: AnyView,
        select: Option<Callback<Option<TimeRange>>>,
    ) -> AnyView {
        let Self {
            testid,
            label,
            range,
            key_steps,
            describe,
            open,
        } = self;
        let rewind = expect_context::<Rewind>();
        let pointed = rewind.pointed;
        let element = NodeRef::<Div>::new();
        on_cleanup(move || _ = pointed.try_set(None));

        let time = move |event: &web_sys::MouseEvent| {
            Some(
                range
                    .get_untracked()
                    .time_at(pointer_position(element, event)?),
            )
        };

        // `anchor` is the time at which the current drag began. It is set only once the pointer has
        // moved far enough to count as a drag, which then covers the time between the anchor and
        // the cursor.
        //
        // At the end of a drag the browser sends a click for a mouse, but not for a finger.
        let anchor = RwSignal::new(None::<Timestamp>);
        let dragged = StoredValue::new(false);
        let start_drag = move |event: web_sys::PointerEvent| {
            let start = time(&event);
            anchor.set(None);
            pointed.set(start);

            if let Some(element) = element.get_untracked() {
                let _ = element.set_pointer_capture(event.pointer_id());
            }
            track_drag(&event, dragged, move |_| _ = anchor.try_set(start));
        };
        let end_drag = move |event: web_sys::PointerEvent| {
            let start = anchor.try_update(Option::take).flatten();
            let Some((start, end)) = start.zip(time(&event)) else {
                return;
            };

            let range = Some(TimeRange::between(start, end));
            match select {
                Some(select) => select.run(range),
                None => rewind.zoom_to(range),
            }
        };
        let click = move |event: web_sys::MouseEvent| {
            if dragged.try_get_value() == Some(false)
                && let Some(at) = time(&event)
            {
                open.run(at);
            }
        };

        // `key_anchor` is the time at which a selection with Shift and the arrow keys began.
        let key_anchor = StoredValue::new(None::<Timestamp>);
        let leave = move || {
            anchor.set(None);
            key_anchor.set_value(None);
            pointed.set(None);
        };

        let handle_key = move |event: web_sys::KeyboardEvent| {
            let range = range.get_untracked();
            // The keys divide the chart into equal steps. The cursor stays between the middle of
            // the first step and the middle of the last.
            let step = range.span_ms() / key_steps.get_untracked().max(1) as i64;
            let first = Timestamp(range.from.0 + step / 2);
            let last = Timestamp(range.to.0 - step / 2);

            let current = untrack(|| pointed.get().or_else(|| rewind.moment()));
            let current = current.unwrap_or(last).clamp(range.from, range.to);
            // This moves the cursor to `at`. With Shift it also starts or extends the selection,
            // and without Shift it forgets the anchor.
            let point = |at: Timestamp| {
                let at = at.clamp(first, last);
                pointed.set(Some(at));

                let select = select.filter(|_| event.shift_key());
                let start = select.map(|_| key_anchor.get_value().unwrap_or(current));
                key_anchor.set_value(start);
                if let Some((select, start)) = select.zip(start) {
                    let (from, to) = (start.min(at), start.max(at));
                    select.run(Some(TimeRange { from, to }));
                }
            };
            let pan = |share| {
                rewind.zoom_to(Some(range.panned(share)));
                pointed.set(None);
            };

            match event.key().as_str() {
                _ if has_modifier(&event) => return,
                "ArrowLeft" => point(Timestamp(current.0 - step)),
                "ArrowRight" => point(Timestamp(current.0 + step)),
                "Home" => point(first),
                "End" => point(last),
                "PageUp" => pan(-PAN_SHARE),
                "PageDown" => pan(PAN_SHARE),
                "+" | "=" => rewind.zoom_to(Some(range.zoomed(ZOOM_FACTOR, current))),
                "-" => rewind.zoom_to(Some(range.zoomed(1.0 / ZOOM_FACTOR, current))),
                "0" => rewind.zoom_to(None),
                "Enter" => open.run(current),
                "Escape" => return select.map_or((), |select| select.run(None)),
                _ => return,
            }

            event.prevent_default();
            event.stop_propagation();
        };

        let position = move |at: Timestamp| range.get().position(at);
        let selection = move || {
            let edges = [position(anchor.get()?), position(pointed.get()?)];
            let left = percent(edges[0].min(edges[1]));
            let width = percent((edges[0] - edges[1]).abs());
            Some(view! { <span class="plot-selection" style:left=left style:width=width></span> })
        };

        let value_now = move || format!("{:.0}", pointed.get().map_or(CHART_WIDTH, position));
        let value_text = move || {
            pointed
                .get()
                .map(|at| format!("{}: {}", short_time(at), describe(at)))
        };

        view! {
            <div
                class="plot"
                node_ref=element
                role="slider"
                tabindex="0"
                aria-label=label
                aria-description=select.map_or(text::CHART_KEYS, |_| text::SELECTION_KEYS)
                aria-valuemin="0"
                aria-valuemax="1000"
                aria-valuenow=value_now
                aria-valuetext=value_text
                data-testid=testid
                on:pointerdown=start_drag
                on:pointerup=end_drag
                on:pointermove=move |event| pointed.set(time(&event))
                on:pointerleave=move |event| {
                    // Only a mouse clears the cursor here. For a finger, the browser sends this
                    // event before the click.
                    if event.pointer_type() == "mouse" {
                        leave();
                    }
                }
                on:pointercancel=move |_| leave()
                on:blur=move |_| leave()
                on:click=click
                on:keydown=handle_key
            >
                {content}
                {cursor_lines(range)}
                {dynamic(selection)}
            </div>
        }
        .into_any()
    }
}

/// Renders two vertical lines: the cursor that the page's charts share, and the moment that the
/// page shows.
fn cursor_lines(range: Memo<TimeRange>) -> AnyView {
    let rewind = expect_context::<Rewind>();

    let line = move |class: &'static str, at: Option<Timestamp>| {
        let at = at.filter(|at| range.get().contains(*at))?;
        Some(view! { <span class=class style:left=percent(range.get().position(at))></span> })
    };

    view! {
        {dynamic(move || line("plot-line moment", rewind.moment()))}
        {dynamic(move || line("plot-line", rewind.pointed.get()))}
    }
    .into_any()
}

pub(crate) fn legend_entry(class: &str, label: &str) -> impl IntoView + use<> {
    view! { <span><span class=format!("swatch {class}") aria-hidden="true"></span> {label.to_owned()}</span> }
}

/// Names the latest elections and outages of a chart, the oldest first.
pub(crate) fn mark_legend(marks: &[EnsembleMark]) -> Option<AnyView> {
    const MAX_ENTRIES: usize = 6;

    let entry = |mark: &EnsembleMark| {
        let length = mark.since.millis_until(mark.until);
        let length = (length > 0).then(|| format!(" ({})", format_duration(length)));
        let time = local_seconds(mark.since);

        let label = format!("{time} {}{}", mark.label(), length.unwrap_or_default());
        legend_entry(mark_class(mark.kind), &label)
    };

    let earlier = marks.len().saturating_sub(MAX_ENTRIES);
    let entries: Vec<_> = marks.iter().skip(earlier).map(entry).collect();
    let earlier = (earlier > 0).then(|| format!("and {earlier} earlier"));

    (!marks.is_empty()).then(|| {
        view! { <p class="legend quiet marks" data-testid="ensemble-marks">{entries} {earlier}</p> }.into_any()
    })
}

/// Explains the hatching, if a chart has any.
pub(crate) fn gap_legend(gap_sides: &[(f64, f64)]) -> Option<AnyView> {
    (!gap_sides.is_empty()).then(|| legend_entry("gap", "not recorded").into_any())
}
