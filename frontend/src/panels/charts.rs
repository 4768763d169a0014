//! The trends of queues and locks, from the recording.
//!
//! A trend is loaded again whenever its range changes. A range that follows the present should
//! therefore end at [`Rewind::recent`], which moves only in steps.

use leptos::prelude::*;
use serde::de::DeserializeOwned;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::api::request::{QueueHistoryRequest, Request};
use zooscope_protocol::cluster::ensemble::{EnsembleMark, MarkKind};
use zooscope_protocol::history::queue::QueueHistory;

use crate::components::{ChartMark, Quantity, Trend, dynamic, prose, trend_chart};
use crate::panels::heat::waiter_trend;
use crate::router::Router;
use crate::state::{Fetch, Rewind, use_fetch};
use crate::timeline::{Steps, TimeRange, queue_steps};
use crate::{api, text};

pub(crate) fn ensemble_mark(mark: &EnsembleMark) -> ChartMark {
    ChartMark {
        at: mark.since,
        label: mark.label().to_string(),
        class: match mark.kind {
            MarkKind::Election | MarkKind::ZxidElection => "",
            MarkKind::ServerOutage | MarkKind::SlowWrites => "warn",
            MarkKind::Outage => "critical",
        },
    }
}

pub(crate) fn zoomed(range: Signal<TimeRange>) -> Memo<TimeRange> {
    let rewind = expect_context::<Rewind>();
    Memo::new(move |_| rewind.zoom.get().unwrap_or_else(|| range.get()))
}

/// Renders the note below a chart. It says why the chart is missing or outdated, or else how to use
/// it.
pub(crate) fn chart_note<T: Send + Sync + 'static>(history: Fetch<T>) -> AnyView {
    let note = move || match history.last_error() {
        Some(error) => format!("The history is not available. {}", error.message()),
        None => text::CHART_HINT.to_owned(),
    };

    view! { <p class="chart-note quiet">{dynamic(move || prose(&note()))}</p> }.into_any()
}

/// Loads the history of a range. Each answer is kept with its range, so that a chart moves only
/// when it has the values to fill its width.
pub(crate) fn use_history<R>(
    range: Memo<TimeRange>,
    request: impl Fn(TimeRange) -> Option<R> + Send + Sync + 'static,
) -> Fetch<(TimeRange, R::Answer)>
where
    R: Request + Clone + PartialEq + Send + Sync + 'static,
    R::Answer: DeserializeOwned + Send + Sync,
{
    let router = expect_context::<Router>();
    let key = move || {
        let range = Some(range.get()).filter(|range| range.from < range.to)?;
        Some((router.cluster(), range, request(range)?))
    };

    use_fetch(key, |(cluster, range, request)| async move {
        Ok((range, api::read(&cluster, &request).await?))
    })
}

fn use_queue_history(path: String, range: Memo<TimeRange>) -> Fetch<(TimeRange, QueueHistory)> {
    use_history(range, move |range| {
        Some(QueueHistoryRequest {
            path: ZnodePath::parse(&path).ok()?,
            from: Some(range.from),
            to: Some(range.to),
        })
    })
}

/// Returns the trend of a queue's depth over the page's time span. The trend has no values until
/// they are loaded.
fn depth_trend(path: String) -> Signal<Trend> {
    let rewind = expect_context::<Rewind>();
    let history = use_queue_history(path, Memo::new(move |_| rewind.axis()));

    let trend = Memo::new(move |_| {
        let loaded =
            history.last_value(|(range, history)| (*range, queue_steps(history, &history.depth)));
        let (range, steps) = loaded.unwrap_or_else(|| (rewind.axis(), Steps::default()));

        Trend {
            quantity: Quantity::Items,
            range,
            steps,
        }
    });
    trend.into()
}

/// The waiters of a lock in the span of the page, on the Overview and on Problems.
pub(crate) fn waiter_sparkline(path: String) -> AnyView {
    trend_chart(waiter_trend(Some(path)))
}

/// Renders a small chart of a queue's depth over the page's time span.
pub(crate) fn depth_sparkline(path: String) -> AnyView {
    trend_chart(depth_trend(path))
}
