//! The four key figures of the cluster.

use leptos::prelude::*;
use zooscope_protocol::Timestamp;
use zooscope_protocol::api::request::LoadHistoryRequest;
use zooscope_protocol::cluster::ensemble::{Ensemble, LoadHistory, Metric};

use crate::components::{Quantity, Tile, Trend, lock_level, tiles};
use crate::format::{Level, format_average, format_number, or_unknown};
use crate::panels::charts::use_history;
use crate::panels::heat::{map_trend, rate_tile, waiter_trend};
use crate::state::{ClusterState, Rewind, Stream, capabilities, use_view, views};
use crate::text;
use crate::timeline::Steps;
use zooscope_protocol::stream::view::Overview as Summary;

/// The highest age of a latency figure that is still shown. Older figures say nothing about the
/// present.
const MAX_LATENCY_AGE_MS: u64 = 10_000;

pub(super) fn key_figures(summary: Memo<Summary>) -> AnyView {
    let has_evidence = expect_context::<ClusterState>().has_evidence;

    // Each helper turns a function of the summary into a signal that has a value only while the
    // page has live or fully recorded data. Without such data, a figure shows as unknown and a note
    // is empty.
    let known = move |read: fn(&Summary) -> Option<String>| {
        Memo::new(move |_| has_evidence.get().then(|| read(&summary.read()))?)
    };
    let figure = move |read| {
        let value = known(read);
        Signal::derive(move || or_unknown(value.get()))
    };
    let note = move |read| {
        let value = known(read);
        Signal::derive(move || value.get().unwrap_or_default())
    };

    let level = Memo::new(move |_| {
        let summary = summary.read();
        let is_blocked = has_evidence.get() && summary.blocked > 0;
        let worst = summary.top_locks.iter().map(lock_level).max();
        worst.filter(|_| is_blocked).unwrap_or(Level::Ok)
    });
    let waiting = Tile {
        label: "Clients waiting",
        figure: figure(|summary| Some(format_number(summary.waiter_count.into()))),
        note: note(|summary| {
            Some(format!(
                "({} blocked)",
                format_number(summary.blocked.into())
            ))
        }),
        level: level.into(),
        trend: Some(waiter_trend(None)),
    };

    let acquisitions = rate_tile(Signal::derive(move || summary.read().rate));
    let rate = acquisitions.figure;
    let acquisitions = Tile {
        figure: Signal::derive(move || or_unknown(has_evidence.get().then(|| rate.get()))),
        ..acquisitions
    };

    let item_trend = map_trend(Quantity::Items, |map| {
        let items: Vec<_> = map
            .items
            .iter()
            .map(|items| Some((*items)? as f64))
            .collect();
        Some(Steps::of_columns(map.from, map.column_ms, &items))
    });
    let queued = Tile {
        label: "Items queued",
        figure: figure(|summary| Some(format_number(summary.items))),
        note: note(|summary| {
            Some(format!(
                "in {}",
                text::many(summary.queues.into(), "queue", "queues")
            ))
        }),
        level: Signal::stored(Level::Ok),
        trend: Some(item_trend),
    };

    let latency = untrack(capabilities).servers.then(latency_tile);
    tiles(
        [waiting, acquisitions, queued]
            .into_iter()
            .chain(latency)
            .collect(),
    )
}

/// Builds the tile that shows the latency of the slowest server.
fn latency_tile() -> Tile {
    let rewind = expect_context::<Rewind>();
    let clock = expect_context::<Stream>().clock;
    let ensemble = use_view(|| views::Ensemble).select(Ensemble::clone);

    let latency_us = Memo::new(move |_| {
        let ensemble = ensemble.read();
        let age_ms = ensemble.at?.millis_until(Timestamp(clock.now()));
        let slowest = ensemble
            .servers
            .iter()
            .filter_map(|server| server.latency_us)
            .max();
        slowest.filter(|_| age_ms <= MAX_LATENCY_AGE_MS)
    });

    let history = use_history(Memo::new(move |_| rewind.axis()), |range| {
        Some(LoadHistoryRequest {
            from: Some(range.from),
            to: Some(range.to),
        })
    });
    let trend = Memo::new(move |_| {
        let loaded = history.last_value(|(range, history)| (*range, highest_latency(history)));
        let (range, steps) = loaded.unwrap_or_else(|| (rewind.axis(), Steps::default()));
        Trend {
            quantity: Quantity::LatencyUs,
            range,
            steps,
        }
    });

    Tile {
        label: "Request latency",
        figure: Signal::derive(move || {
            or_unknown(
                latency_us
                    .get()
                    .map(|micros| format_average(micros as f64 / 1e3)),
            )
        }),
        note: Signal::stored("ms".to_owned()),
        level: Signal::stored(Level::Ok),
        trend: Some(trend.into()),
    }
}

fn highest_latency(history: &LoadHistory) -> Steps {
    let highest = |column: usize| {
        let latencies = history
            .series
            .iter()
            .filter(|series| series.metric == Metric::LatencyUs);
        latencies
            .filter_map(|series| *series.values.get(column)?)
            .reduce(f64::max)
    };

    let values: Vec<Option<f64>> = (0..history.is_recorded.len()).map(highest).collect();
    Steps::of_columns(history.from, history.column_ms, &values)
}
