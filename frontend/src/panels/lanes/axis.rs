//! The time axis below the lanes, and their background. The background shows the grid, the gaps of
//! the recording, the *thinned* periods, whose short holds were removed to save space, and the time
//! since the blocker took the lock.

use leptos::html::Div;
use leptos::prelude::*;
use zooscope_protocol::Timestamp;

use crate::components::{dynamic, measured_width, percent, short_time, time_shapes};
use crate::panels::lanes::recording::Recording;
use crate::state::{Rewind, shows_files, utc_offset_minutes};
use crate::timeline::{CHART_WIDTH, TimeRange, unloaded_shape};

/// The width of a label, in pixels.
const LABEL_WIDTH: f64 = 60.0;
const TICK_DISTANCE: f64 = 90.0;

#[derive(Clone, Copy)]
pub(crate) struct Axis {
    recording: Recording,
    blocked_since: Memo<Option<Timestamp>>,
    element: NodeRef<Div>,
    width: Memo<f64>,
    ticks: Memo<Vec<(f64, String)>>,
}

impl Axis {
    pub(crate) fn new(recording: Recording, blocked_since: Memo<Option<Timestamp>>) -> Self {
        let element = NodeRef::<Div>::new();
        let width = measured_width(element);

        let ticks = Memo::new(move |_| {
            let range = recording.range.get();
            let count = (width.get() / TICK_DISTANCE) as i64 + 1;
            range.ticks(count, utc_offset_minutes(range.to))
        });

        Self {
            recording,
            blocked_since,
            element,
            width,
            ticks,
        }
    }

    pub(crate) fn backdrop(self) -> AnyView {
        let recording = self.recording;

        let grid = move || {
            let ticks = self.ticks.read();
            let lines = ticks.iter().map(|(at, _)| format!("M{at:.1} 0V20"));
            let unloaded = recording.timeline.last_value(|timeline| {
                unloaded_shape(
                    recording.range.get(),
                    TimeRange::between(timeline.from, timeline.to),
                )
            });
            let grid = ("lane-grid", lines.collect::<String>());
            Vec::from_iter(
                [recording.thinned_shape(), grid]
                    .into_iter()
                    .chain(unloaded),
            )
        };
        let zone = move || {
            let left = percent(recording.range.get().position(self.blocked_since.get()?));
            Some(view! { <span class="blocked-zone" style:left=left></span> })
        };

        view! {
            <div class="lanes-backdrop" class:loading=recording.is_loading>
                {time_shapes(move || recording.gap_sides(), grid, Vec::new)} {dynamic(zone)}
            </div>
        }
        .into_any()
    }

    /// Renders the labels of the axis. A label is left out if it would overlap a more important
    /// one: the cursor, the end of the axis, or the start of the blocker's hold.
    pub(crate) fn labels(self) -> AnyView {
        let recording = self.recording;
        let rewind = expect_context::<Rewind>();

        let labels = move || {
            let range = recording.range.get();
            let time = |class, at: Timestamp| (class, range.position(at), short_time(at));

            let is_now = recording.reaches_moment() && rewind.moment().is_none() && !shows_files();
            let end = match is_now {
                true => ("axis-end", CHART_WIDTH, "now".to_owned()),
                false => time("axis-end", range.to),
            };
            let cursor = rewind.pointed.get().filter(|at| range.contains(*at));
            let cursor = cursor.map(|at| time("axis-cursor", at));
            let blocked = self.blocked_since.get().map(|at| time("axis-blocked", at));
            let ticks = self
                .ticks
                .get()
                .into_iter()
                .map(|(at, text)| ("axis-tick", at, text));

            // `room` is the width of a label, converted from pixels to the units of the chart. A
            // label within a third of that from the left edge would be cut off, so a tick there is
            // dropped and any other label is moved inwards.
            let room = LABEL_WIDTH / self.width.get().max(LABEL_WIDTH) * CHART_WIDTH;
            let mut taken: Vec<f64> = Vec::new();
            let place = |(class, at, text): (&'static str, f64, String)| {
                let is_cut = class == "axis-tick" && at < room / 3.0;
                let at = at.max(room / 3.0);
                if is_cut || taken.iter().any(|other| (other - at).abs() < room) {
                    return None;
                }

                taken.push(at);
                Some(view! { <span class=class style:left=percent(at)>{text}</span> })
            };

            let wanted = cursor.into_iter().chain([end]).chain(blocked).chain(ticks);
            wanted.filter_map(place).collect_view()
        };

        view! { <div class="lanes-axis num" node_ref=self.element aria-hidden="true">{dynamic(labels)}</div> }.into_any()
    }
}
