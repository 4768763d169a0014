//! The distributions of the holds and waits of a family of locks. They also cover the holds that were thinned out of the recording.

use leptos::prelude::*;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::history::{FamilyStatistics, Percentiles};
use zooscope_protocol::request::FamilyStatisticsRequest;

use crate::components::{dynamic, footnote, time_shapes};
use crate::format::{format_latency, or_unknown};
use crate::memo::memo;
use crate::panels::charts::use_history;
use crate::panels::histogram::{percentile_figures, scale_labels};
use crate::state::{Fetch, utc_offset_minutes};
use crate::text;
use crate::timeline::{HistogramScale, TimeRange};

type Statistics = Fetch<(TimeRange, FamilyStatistics)>;
type Recorded = (Option<Percentiles>, Vec<u32>);

/// `path` is a pattern, or a lock whose family is shown.
pub(super) fn family_statistics(path: ZnodePath, range: Memo<TimeRange>) -> AnyView {
    let own_path = path.clone();
    let statistics = use_history(range, move |range| {
        Some(FamilyStatisticsRequest {
            path: own_path.clone(),
            from: Some(range.from),
            to: Some(range.to),
        })
    });

    let select = move |part: fn(&FamilyStatistics) -> Recorded| {
        memo(move |_| {
            statistics
                .last_value(|(_, all)| part(all))
                .unwrap_or_default()
        })
    };
    let held = select(|all| (all.held, all.held_histogram.clone()));
    let waited = select(|all| (all.waited, all.waited_histogram.clone()));

    let note = memo(move |_| match statistics.last_error() {
        Some(error) => Some(text::plain(&format!(
            "The history is not available. {}",
            error.message()
        ))),
        None => statistics.last_value(|(_, all)| text::family_statistics(all, &path)),
    });

    view! {
        <section class="panel distributions family-statistics" aria-label="Hold and wait times" data-testid="family-statistics">
            {distribution("distribution of-holds", "Hold time", statistics, held)}
            {distribution("distribution of-waits", "Wait time", statistics, waited)}
            {dynamic(move || note.get().map(footnote))}
        </section>
    }
    .into_any()
}

fn distribution(
    class: &'static str,
    title: &'static str,
    statistics: Statistics,
    recorded: Memo<Recorded>,
) -> AnyView {
    let period = move || {
        statistics.last_value(|(_, all)| {
            let range = TimeRange::between(all.from, all.to);
            text::time_range(range, utc_offset_minutes(range.from))
        })
    };
    let figure = move |value: fn(&Percentiles) -> u64| {
        or_unknown(recorded.read().0.map(|all| format_latency(value(&all))))
    };

    let scale = memo(move |_| HistogramScale::new(&recorded.read().1, 0));
    let bars = memo(move |_| vec![("buckets", scale.get().bars(&recorded.read().1))]);

    view! {
        <div class=class>
            <header><h2>{title}</h2> <span class="quiet num">{period}</span></header>
            {percentile_figures(figure)}
            <div class="histogram" aria-hidden="true">
                {time_shapes(Vec::new, move || bars.get(), Vec::new)} {scale_labels(scale)}
            </div>
        </div>
    }
    .into_any()
}
