//! The time axis below the lanes, and what lies behind them: its grid, the gaps, the thinned periods, and the time since the blocker took the lock.

use leptos::html::Div;
use leptos::prelude::*;
use zooscope_protocol::Timestamp;

use crate::components::{dynamic, measured_width, percent, short_time, time_shapes};
use crate::memo::memo;
use crate::pages::lanes::state::LockState;
use crate::state::{Rewind, shows_files, utc_offset_minutes};
use crate::timeline::CHART_WIDTH;

/// In pixels.
const LABEL_WIDTH: f64 = 60.0;
const TICK_DISTANCE: f64 = 90.0;

#[derive(Clone, Copy)]
pub(super) struct Axis {
    state: LockState,
    element: NodeRef<Div>,
    width: Memo<f64>,
    ticks: Memo<Vec<(f64, String)>>,
}

impl Axis {
    pub(super) fn new(state: LockState) -> Self {
        let element = NodeRef::<Div>::new();
        let width = measured_width(element);

        let ticks = memo(move |_| {
            let range = state.range.get();
            let count = (width.get() / TICK_DISTANCE) as i64 + 1;
            range.ticks(count, utc_offset_minutes(range.to))
        });

        Self {
            state,
            element,
            width,
            ticks,
        }
    }

    pub(super) fn backdrop(self) -> AnyView {
        let state = self.state;

        let grid = move || {
            let ticks = self.ticks.read();
            let lines = ticks.iter().map(|(at, _)| format!("M{at:.1} 0V20"));
            vec![
                state.thinned_shape(),
                ("lane-grid", lines.collect::<String>()),
            ]
        };
        let zone = move || {
            let left = percent(state.range.get().position(state.blocked_since()?));
            Some(view! { <span class="blocked-zone" style:left=left></span> })
        };

        view! { <div class="lanes-backdrop">{time_shapes(move || state.gap_sides(), grid, Vec::new)} {dynamic(zone)}</div> }
            .into_any()
    }

    /// A label gives way to more important ones: the cursor, the end, and the start of the blocker's hold.
    pub(super) fn labels(self) -> AnyView {
        let state = self.state;
        let rewind = expect_context::<Rewind>();

        let labels = move || {
            let range = state.range.get();
            let time = |class, at: Timestamp| (class, range.position(at), short_time(at));

            let is_now = state.ends_at_line() && rewind.moment().is_none() && !shows_files();
            let end = match is_now {
                true => ("axis-end", CHART_WIDTH, "now".to_owned()),
                false => time("axis-end", range.to),
            };
            let cursor = rewind.pointed.get().filter(|at| range.contains(*at));
            let cursor = cursor.map(|at| time("axis-cursor", at));
            let blocked = state.blocked_since().map(|at| time("axis-blocked", at));
            let ticks = self
                .ticks
                .get()
                .into_iter()
                .map(|(at, text)| ("axis-tick", at, text));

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
