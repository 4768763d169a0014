//! The chart of acquisitions above the lanes, and the figures at its right end.

use leptos::prelude::*;
use zooscope_protocol::history::LockTimeline;
use zooscope_protocol::{Lock, LockKind, Timestamp};

use crate::components::{dynamic, percent, time_shapes, when};
use crate::format::{UNKNOWN, format_average, format_number, format_rate};
use crate::panels::lanes::state::LockState;
use crate::state::{ClusterState, Rewind, shows_files};
use crate::text;
use crate::timeline::{CHART_WIDTH, RATE_WINDOW_MS, Throughput, bars};

/// How far the recording may lag behind. The recorder commits once a second.
const RECORDING_DELAY_MS: i64 = 1_000;

pub(super) fn use_throughput(state: LockState) -> Memo<Throughput> {
    let has_evidence = expect_context::<ClusterState>().has_evidence;

    Memo::new(move |_| {
        let throughput = |timeline: &LockTimeline| {
            let is_recent =
                state.ends_at_line() && state.clock.moment.get().is_none() && !shows_files();
            let delay = if is_recent { RECORDING_DELAY_MS } else { 0 };
            let recorded_until = Timestamp(timeline.to.0 - delay);

            // While one client keeps an exclusive lock, no other client can acquire it. The rate is
            // then known to be 0 up to the present, although the recording lags behind.
            let is_still_held = is_recent
                && has_evidence.get()
                && state.lock.read().as_ref().is_some_and(|lock| {
                    lock.capacity == Some(1)
                        && lock.held_since.is_some_and(|since| since <= recorded_until)
                });
            let until = if is_still_held {
                state.now()
            } else {
                recorded_until
            };

            let from = timeline
                .from
                .max(state.recording.recorded_since.get().unwrap_or(until));

            // Short holds are missing before the end of the last thinned period.
            let thinned_until = timeline.thinned.iter().map(|period| period.until);
            let from = thinned_until.fold(from, Timestamp::max);
            Throughput::new(&timeline.throughput, (from, until), &timeline.gaps)
        };
        state
            .recording
            .timeline
            .last_value(throughput)
            .unwrap_or_default()
    })
}

/// Renders the throughput chart. From the start of the blocker's hold on, the line has the
/// blocker's colour.
pub(super) fn throughput_chart(state: LockState, throughput: Memo<Throughput>) -> AnyView {
    let shapes = Memo::new(move |_| throughput.read().shapes(state.recording.range.get()));
    let split = Memo::new(move |_| {
        let since = state.blocked_since();
        since.map_or(CHART_WIDTH, |since| {
            state.recording.range.get().position(since)
        })
    });

    let scale = move || {
        let throughput = throughput.read();
        (throughput.window_ms > 0).then(|| format!(", 0–{}", format_average(throughput.top())))
    };
    let window = move || match throughput.read().window_ms {
        0 => None,
        window => Some(format!(", {} average", text::round_duration(window))),
    };

    let line = move || time_shapes(Vec::new, move || shapes.get(), Vec::new);
    let failures = move || {
        let marks = bars(state.recording.range.get(), &state.unrecorded_failures());
        Vec::from_iter((!marks.is_empty()).then_some(("failed-attempt", marks)))
    };
    // The line is drawn twice, in two colours. One copy is clipped to the left of `split`, and this
    // one to the right.
    let blocked_line = move || {
        view! { <div class="flow blocked" style:clip-path=move || format!("inset(-2px 0 -2px {})", percent(split.get()))>{line()}</div> }
    };

    view! {
        <div class="lanes-flow" data-testid="throughput-chart">
            <span class="lanes-caption">
                {move || state.words().acquisitions} "/min" {scale} <span class="caption-window">{window}</span>
            </span>
            <div class="flow" style:clip-path=move || format!("inset(-2px {} -2px 0)", percent(CHART_WIDTH - split.get()))>{line()}</div>
            {when(move || split.get() < CHART_WIDTH, blocked_line)}
            <div class="flow failures">{time_shapes(Vec::new, failures, Vec::new)}</div>
        </div>
    }
    .into_any()
}

/// The throughput at the cursor, or else at the right end, and the number of waiters.
pub(super) fn line_figures(state: LockState, throughput: Memo<Throughput>) -> AnyView {
    let rewind = expect_context::<Rewind>();

    let rate = Memo::new(move |_| {
        // No rate is shown if the lock may have several holders at once. The count would be too
        // low, because it misses clients that leave before those ahead of them.
        if state.may_be_shared() {
            return None;
        }
        if let Some(at) = rewind.pointed.get() {
            return throughput.read().rate_at(at);
        }

        // The live rate is used only if it averages over the same window as the chart, because the
        // caption names the chart's window.
        let has_live_window = throughput.read().window_ms <= RATE_WINDOW_MS;
        let live = state
            .lock
            .read()
            .as_ref()
            .and_then(|lock| lock.rate)
            .filter(|_| has_live_window && state.ends_at_line());
        live.map(|per_second| per_second * 60.0)
            .or_else(|| throughput.read().last_rate())
    });
    let has_stopped =
        Memo::new(move |_| rate.get() == Some(0.0) && state.blocked_since().is_some());

    let unit = move || {
        let before = state
            .blocked_since()
            .and_then(|since| throughput.read().mean_before(since));
        match before.filter(|before| rate.get().is_some_and(|rate| rate < *before)) {
            Some(before) => format!("/min, down from {}", format_average(before)),
            None => "/min".to_owned(),
        }
    };

    let has_waiters = move || state.ends_at_line();
    view! {
        <dl class="lanes-figures">
            <div>
                <dt>{move || state.words().throughput}</dt>
                <dd>
                    <b class="num" class:stopped=has_stopped data-testid="throughput">{move || format_rate(rate.get())}</b>
                    <span class="rate-unit">{unit}</span>
                </dd>
            </div>
            {when(has_waiters, move || waiter_figure(state))}
        </dl>
    }
    .into_any()
}

fn waiter_figure(state: LockState) -> AnyView {
    let is_election = move || state.kind.get() == LockKind::Election;

    let count = move || {
        let lock = state.lock.read();
        let known = lock.as_ref().and_then(Lock::known_waiter_count);
        known.map_or(UNKNOWN.to_owned(), |count| format_number(count.into()))
    };
    let total = Memo::new(move |_| {
        let is_more = |lock: &&Lock| lock.blocked_total > lock.waiter_count;
        Some(state.lock.read().as_ref().filter(is_more)?.blocked_total)
    });
    let total_note = move || {
        let note = format!("here, {} in total", format_number(total.get()?.into()));
        Some(view! { <span title=text::TOTAL_BLOCKED_HINT>{note}</span> })
    };

    view! {
        <div>
            <dt>{move || if is_election() { "Standbys" } else if state.may_be_shared() { "In line" } else { "Waiting" }}</dt>
            <dd>
                <b class="num" data-testid=move || (!is_election()).then_some("waiter-count")>{count}</b>
                {dynamic(total_note)}
            </dd>
        </div>
    }
    .into_any()
}
