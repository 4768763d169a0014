//! The distributions of a lock's holds and waits, with marks for the holds and waits that are in
//! progress.

use leptos::prelude::*;
use zooscope_protocol::history::{LockDurations, Percentiles};
use zooscope_protocol::stream::view::LockDetail;
use zooscope_protocol::{MemberState, Timestamp};

use crate::components::level_of;
use crate::format::{Level, format_duration, or_unknown};
use crate::panels::histogram::{marked_histogram, percentile_figures, percentile_text};
use crate::panels::lanes::{LockState, use_lanes};
use crate::state::utc_offset_minutes;
use crate::text;
use crate::timeline::Lane;

/// The most marks that are drawn. More could not be told apart.
const MAX_MARKS: usize = 50;

#[derive(Clone, Copy, PartialEq)]
enum Quantity {
    Holds,
    Waits,
}

impl Quantity {
    fn recorded(self, durations: &LockDurations) -> (Option<Percentiles>, Vec<u32>) {
        match self {
            Self::Holds => (durations.held, durations.held_histogram.clone()),
            Self::Waits => (durations.waited, durations.waited_histogram.clone()),
        }
    }

    /// Returns the start times of the holds or waits that are in progress. Reactive.
    fn starts(self, line: &LockDetail, lanes: Memo<Vec<Lane>>) -> Vec<Timestamp> {
        match self {
            Self::Holds => {
                let first = line.lock.as_ref().and_then(|lock| lock.time_held());

                // The lanes are read only if the lock has several holders, so that other locks
                // don't pay for computing them.
                let mut starts = match line.holders.len() {
                    0 | 1 => Vec::new(),
                    _ => later_hold_starts(&lanes.read()),
                };
                starts.extend(first.map(|held| held.since));
                starts
            }
            Self::Waits => {
                // In a long line only every n-th waiter is marked, so that the marks still span the
                // whole line.
                let step = line.waiters.len().div_ceil(MAX_MARKS).max(1);
                line.waiters
                    .iter()
                    .step_by(step)
                    .map(|waiter| waiter.created)
                    .collect()
            }
        }
    }

    /// Returns the severity with which the current holds or waits are marked. Reactive.
    fn level(self, state: LockState) -> Level {
        let blame = state.blame.read();
        match self {
            Self::Holds => blame.severity.map_or(Level::Ok, level_of),
            Self::Waits if blame.are_waiters_blocked => Level::Warn,
            Self::Waits => Level::Ok,
        }
    }
}

/// Returns when each holder after the first began its hold. Holders whose lane shows no duration
/// are left out.
fn later_hold_starts(lanes: &[Lane]) -> Vec<Timestamp> {
    lanes
        .iter()
        .filter_map(|lane| lane.place.as_ref())
        .filter(|place| place.index > 0 && place.member.state == MemberState::Holding)
        .filter(|place| place.is_acquisition_recorded || place.member.has_stat())
        .map(|place| place.since)
        .take(MAX_MARKS)
        .collect()
}

pub(super) fn distributions(state: LockState) -> AnyView {
    view! {
        <section class="panel distributions">
            {distribution(state, Quantity::Holds)}
            {distribution(state, Quantity::Waits)}
        </section>
    }
    .into_any()
}

fn distribution(state: LockState, quantity: Quantity) -> AnyView {
    let recorded = Memo::new(move |_| {
        let recorded = state
            .recording
            .timeline
            .last_value(|timeline| quantity.recorded(&timeline.durations));
        recorded.unwrap_or_default()
    });

    let (class, testid) = match quantity {
        Quantity::Holds => ("distribution of-holds", "hold-times"),
        Quantity::Waits => ("distribution of-waits", "wait-times"),
    };
    let title = move || match quantity {
        Quantity::Holds => state.words().hold_time,
        Quantity::Waits => state.words().wait_time,
    };

    let period = move || {
        let range = state
            .recording
            .range
            .get()
            .fitted(Some(state.recording.recorded_since.get()?));
        Some(
            match state.ends_at_line() && state.clock.moment.get().is_none() {
                true => format!("Last {}", format_duration(range.span_ms().unsigned_abs())),
                false => text::time_range(range, utc_offset_minutes(range.from)),
            },
        )
    };

    let figure = move |value: fn(&Percentiles) -> u64| {
        let all = recorded.read().0;
        or_unknown(all.map(|all| percentile_text(&all, value(&all))))
    };

    view! {
        <div class=class data-testid=testid>
            <header><h2>{title}</h2> <span class="quiet num">{period}</span></header>
            {percentile_figures(figure, |_| None)}
            {histogram(state, quantity, Memo::new(move |_| recorded.read().1.clone()))}
        </div>
    }
    .into_any()
}

fn histogram(state: LockState, quantity: Quantity, counts: Memo<Vec<u32>>) -> AnyView {
    let lanes = use_lanes(state);
    let present = Memo::new(move |_| {
        let line = state.line.read();
        let line = line.as_ref().filter(|_| state.ends_at_line());
        let starts = line
            .map(|line| quantity.starts(line, lanes))
            .unwrap_or_default();

        let now = state.now();
        starts
            .iter()
            .map(|start| start.millis_until(now))
            .collect::<Vec<u64>>()
    });

    let label = move || match quantity {
        Quantity::Holds if present.read().len() > 1 => "Holding now",
        Quantity::Holds => "This hold",
        Quantity::Waits => "Waiting now",
    };
    marked_histogram(counts, present, label, move || quantity.level(state))
}
