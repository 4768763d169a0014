//! The chart of a queue's depth, and the figures at its right end.

use leptos::prelude::*;
use zooscope_protocol::history::queue::QueueHistory;
use zooscope_protocol::{QueueState, Timestamp};

use crate::components::{percent, time_shapes, when};
use crate::format::{format_duration_seconds, format_elapsed, format_number, or_unknown};
use crate::panels::queue_timeline::state::QueuePicture;
use crate::state::Rewind;
use crate::text::items_per_minute;
use crate::timeline::{CHART_WIDTH, TimeRange, queue_steps, scale_top, unloaded_shape};

/// The figures of one moment, as they are shown.
#[derive(Clone, PartialEq)]
pub(super) struct Figures {
    depth: String,
    oldest: String,
    added: String,
    removed: String,
}

impl Figures {
    /// Returns the recorded figures for the time `at`. Reactive.
    pub(super) fn recorded(picture: QueuePicture, at: Timestamp) -> Self {
        let value = |columns: fn(&QueueHistory) -> &Vec<Option<f64>>| {
            picture
                .history
                .last_value(|history| queue_steps(history, columns(history)).value_at(at))
                .flatten()
        };
        let depth = value(|history| &history.depth);
        let oldest = value(|history| &history.oldest_ms).filter(|_| depth != Some(0.0));

        Self {
            depth: or_unknown(depth.map(|depth| format_number(depth as u64))),
            oldest: or_unknown(oldest.map(|millis| format_duration_seconds(millis as u64))),
            added: items_per_minute(value(|history| &history.in_rate)),
            removed: items_per_minute(value(|history| &history.out_rate)),
        }
    }

    /// Returns the current figures, from the same source as the list of queues. Reactive.
    fn present(picture: QueuePicture) -> Self {
        let now = Timestamp(picture.recording.clock.now());
        let queue = picture.sampled.queue.read();
        let queue = queue.as_ref();
        let due = queue.filter(|queue| queue.state != Some(QueueState::Scheduled));

        Self {
            depth: or_unknown(queue.map(|queue| format_number(queue.depth.into()))),
            oldest: or_unknown(due.and_then(|queue| Some(format_elapsed(queue.oldest?, now)))),
            added: items_per_minute(queue.and_then(|queue| queue.in_rate)),
            removed: items_per_minute(queue.and_then(|queue| queue.out_rate)),
        }
    }

    pub(super) fn sentence(&self) -> String {
        format!(
            "Items: {}. Oldest: {}. {} in, {} out per minute.",
            self.depth, self.oldest, self.added, self.removed
        )
    }
}

/// Renders the chart of the queue's depth. The line is amber from the start of the problem on.
pub(super) fn depth_chart(picture: QueuePicture) -> AnyView {
    let range = picture.recording.range;
    let steps = Memo::new(move |_| {
        let steps = |history: &QueueHistory| queue_steps(history, &history.depth);
        picture.history.last_value(steps).unwrap_or_default()
    });

    // The scale also covers the live depth. The recording lags behind, and the figure beside the
    // chart must not exceed the scale.
    let top = Memo::new(move |_| {
        let depth = picture
            .sampled
            .queue
            .read()
            .as_ref()
            .map(|queue| queue.depth);
        let depth = depth
            .filter(|_| picture.recording.reaches_moment())
            .map_or(0.0, f64::from);
        scale_top(steps.read().highest().unwrap_or(0.0).max(depth))
    });
    let shapes = Memo::new(move |_| {
        let paths = steps.read().paths(range.get(), top.get());
        vec![("area", paths.area), ("line", paths.line)]
    });
    let unloaded = Memo::new(move |_| {
        let shape = picture.history.last_value(|history| {
            let to =
                Timestamp(history.from.0 + history.depth.len() as i64 * history.column_ms as i64);
            unloaded_shape(range.get(), TimeRange::between(history.from, to))
        });
        Vec::from_iter(shape)
    });
    let split = Memo::new(move |_| {
        picture
            .blocked_since()
            .map_or(CHART_WIDTH, |at| range.get().position(at))
    });

    let line = move || time_shapes(Vec::new, move || shapes.get(), Vec::new);
    // The line is drawn twice, in two colours. One copy is clipped to the left of `split`, and the
    // other to the right.
    let before = move || format!("inset(-2px {} -2px 0)", percent(CHART_WIDTH - split.get()));
    let after = move || format!("inset(-2px 0 -2px {})", percent(split.get()));
    let blocked_line =
        move || view! { <div class="flow blocked" style:clip-path=after>{line()}</div> };
    let caption = move || format!("Items, 0–{}", format_number(top.get() as u64));

    view! {
        <div class="lanes-flow" data-testid="depth-chart">
            <span class="lanes-caption">{caption}</span>
            <div class="flow">{time_shapes(Vec::new, move || unloaded.get(), Vec::new)}</div>
            <div class="flow" style:clip-path=before>{line()}</div>
            {when(move || split.get() < CHART_WIDTH, blocked_line)}
        </div>
    }
    .into_any()
}

/// Renders the figures at the cursor, or else those at the right end of the chart.
pub(super) fn depth_figures(picture: QueuePicture) -> AnyView {
    let rewind = expect_context::<Rewind>();
    let figures = Memo::new(move |_| match rewind.pointed.get() {
        Some(at) => Figures::recorded(picture, at),
        None if picture.recording.reaches_moment() => Figures::present(picture),
        None => Figures::recorded(picture, picture.recording.range.get().to),
    });
    let figure = move |testid: &'static str, text: fn(Figures) -> String| {
        view! { <b class="num" data-testid=testid>{move || text(figures.get())}</b> }
    };

    view! {
        <dl class="lanes-figures" data-testid="queue-figures">
            <div><dt>"Items"</dt><dd>{figure("queue-depth", |all| all.depth)}</dd></div>
            <div><dt>"Oldest"</dt><dd>{figure("queue-oldest", |all| all.oldest)}</dd></div>
            <div class="flow-rates">
                <dt class="hidden-label">"Rates"</dt>
                <dd>
                    {figure("queue-in", |all| all.added)} " in, "
                    {figure("queue-out", |all| all.removed)} " out per minute"
                </dd>
            </div>
        </dl>
    }
    .into_any()
}
