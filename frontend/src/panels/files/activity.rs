//! The overview of all logged changes: their rate, deleted subtrees, growth and the busiest
//! sessions.

use leptos::prelude::*;
use zooscope_protocol::api::request::ActivityRequest;
use zooscope_protocol::cluster::files::{FilesActivity, Growth, Total};
use zooscope_protocol::fact::gap::GapCauseCode;
use zooscope_protocol::{SessionId, Timestamp};

use super::deletions::deletion_table;
use super::{files_summary, panel, short_table};
use crate::components::{
    ChartData, ChartMark, Panel, Series, Unit, chart, dynamic, error_note, footnote, path_text,
    skeleton, sparkline,
};
use crate::format::{format_duration, format_number, format_size};
use crate::router::{Page, Router};
use crate::state::{ClusterState, Load, Rewind, use_request};
use crate::timeline::{Steps, TimeRange, gap_sides};

const MARKED_DELETIONS: usize = 3;
const GROWTH_HEADINGS: &[(&str, &str)] = &[
    ("o-path", "Path"),
    ("o-trend", "Trend"),
    ("o-amount right", "Znodes"),
    ("o-amount right", "Data"),
];
const WRITER_HEADINGS: &[(&str, &str)] = &[
    ("o-path", "Session"),
    ("o-amount right", "Changes"),
    ("o-amount right", "Deletes"),
    ("o-amount right", "Written"),
];

/// Renders the activity panels. They cover all files, whatever moment the page shows.
pub(crate) fn activity_panels() -> AnyView {
    let activity = use_request(|| Some(ActivityRequest {}));
    let part = move |render: fn(&FilesActivity) -> AnyView| dynamic(move || activity.value(render));

    let changes = move || {
        activity.with(|load| match load {
            Load::Pending => skeleton(6),
            Load::Failed(error) => error_note(error),
            Load::Ready(activity) => untrack(|| changes_panel(activity)),
        })
    };

    view! {
        {dynamic(changes)}
        <div class="overview-pair even">{part(deletions_panel)} {part(growth_panel)}</div>
        <div class="overview-pair even">{part(writers_panel)} {files_summary()}</div>
    }
    .into_any()
}

fn changes_panel(activity: &FilesActivity) -> AnyView {
    let FilesActivity {
        from,
        bar_ms,
        ref bars,
        ref deletions,
        ..
    } = *activity;
    let total: u64 = bars.iter().sum();
    if total == 0 {
        return ().into_any();
    }

    let period_ms = bar_ms.saturating_mul(bars.len() as u64);
    let whole = TimeRange {
        from,
        to: Timestamp(from.0.saturating_add_unsigned(period_ms)),
    };
    let rewind = expect_context::<Rewind>();

    let files = expect_context::<ClusterState>()
        .info
        .read()
        .as_ref()
        .and_then(|info| info.files);
    // If the logs have a gap that ends the usable part of the files, `last_good` is the last moment
    // before it. That gap is missing from `rewind.gaps()`, so it is added to the chart below. Empty
    // bars inside it are shown as unknown.
    let last_good = files
        .filter(|files| files.ends_before_gap)
        .map(|files| files.until);

    let rate = |(bar, count): (usize, &u64)| {
        let start = Timestamp(from.0.saturating_add_unsigned(bar as u64 * bar_ms));
        let is_unknown = *count == 0 && last_good.is_some_and(|last_good| start > last_good);
        (!is_unknown).then(|| *count as f64 * 1_000.0 / bar_ms as f64)
    };
    let rates: Vec<_> = bars.iter().enumerate().map(rate).collect();
    let series = Series {
        name: "Changes/s".to_owned(),
        class: "series-1",
        steps: Steps::of_columns(from, bar_ms, &rates),
    };
    let marks = deletions
        .iter()
        .take(MARKED_DELETIONS)
        .map(|deletion| ChartMark {
            at: deletion.last.time,
            label: format!("{} deleted", deletion.path),
            class: "critical",
        });
    let data = ChartData {
        panels: vec![Panel {
            title: None,
            unit: Unit::Count,
            series: vec![series],
            note: None,
        }],
        marks: marks.collect(),
        ..ChartData::default()
    };

    let range = Memo::new(move |_| rewind.zoom.get().unwrap_or(whole));
    let with_gaps = Memo::new(move |_| {
        let mut gaps = rewind.gaps();
        gaps.retain(|gap| gap.cause.code() == GapCauseCode::FilesNotExact);

        let range = range.get();
        let mut sides = gap_sides(range, &gaps);
        sides.extend(last_good.map(|since| (range.position(since), range.position(whole.to))));
        ChartData {
            gaps: sides,
            ..data.clone()
        }
    });

    let chart = chart("Changes over time".to_owned(), range, with_gaps);
    let note = format!(
        "{} in {}. Click to open a moment.",
        format_number(total),
        format_duration(period_ms)
    );
    panel(
        "Changes",
        "change-rate",
        note,
        view! { <div class="panel-body">{chart}</div> }.into_any(),
    )
}

fn deletions_panel(activity: &FilesActivity) -> AnyView {
    let (note, content) = match (activity.deletions.len() as u64, activity.deletion_count) {
        (0, _) => (
            String::new(),
            footnote(
                "None in the logs that were read. The search also finds single deleted znodes.",
            ),
        ),
        (shown, all) if shown == all => (format_number(all), deletion_table(&activity.deletions)),
        (shown, all) => (
            format!("The largest {shown} of {}", format_number(all)),
            deletion_table(&activity.deletions),
        ),
    };
    panel("Deleted subtrees", "deletions", note, content)
}

fn growth_panel(activity: &FilesActivity) -> AnyView {
    let content = match activity.growth.is_empty() {
        true => footnote("Nothing in the logs that were read."),
        false => short_table(
            "Growth by directory",
            GROWTH_HEADINGS,
            activity.growth.clone(),
            growth_row,
        ),
    };
    panel("What grew", "growth", String::new(), content)
}

fn growth_row(growth: &Growth) -> AnyView {
    let href = expect_context::<Router>().live_href(Page::Tree(Some(growth.path.to_string())));
    let signed = |value: i64, format: fn(u64) -> String| {
        format!(
            "{}{}",
            if value < 0 { "−" } else { "+" },
            format(value.unsigned_abs())
        )
    };

    let lowest = growth.trend.iter().copied().min().unwrap_or(0);
    let highest = growth.trend.iter().copied().max().unwrap_or(0);
    let scale = format!(
        "Change in the number of znodes. Scale: {} to {}.",
        signed(lowest, format_number),
        signed(highest, format_number)
    );
    // A sparkline cannot draw negative values, so the trend is shifted to make its lowest point 0.
    let trend: Vec<_> = growth
        .trend
        .iter()
        .map(|znodes| u32::try_from(znodes - lowest).unwrap_or(u32::MAX))
        .collect();

    view! {
        <tr>
            <td class="o-path mono"><a class="link" href=href>{path_text(growth.path.as_str())}</a></td>
            <td class="o-trend" data-label="Trend">{sparkline(move || trend.clone(), move |_| scale.clone())}</td>
            {amount("Znodes", signed(growth.znodes, format_number))}
            {amount("Data", signed(growth.bytes, format_size))}
        </tr>
    }
    .into_any()
}

fn writers_panel(activity: &FilesActivity) -> AnyView {
    let content = match activity.writers.is_empty() {
        true => footnote("No session in the logs that were read."),
        false => short_table(
            "Changes by session",
            WRITER_HEADINGS,
            activity.writers.clone(),
            writer_row,
        ),
    };
    panel("Who wrote most", "writers", String::new(), content)
}

fn writer_row(writer: &Total) -> AnyView {
    let session = match writer.session {
        None | Some(SessionId(0)) => "ZooKeeper itself".into_any(),
        Some(session) => {
            let href = expect_context::<Router>().live_href(Page::Session(session.to_string()));
            view! { <a class="link mono" href=href>{session.to_string()}</a> }.into_any()
        }
    };

    view! {
        <tr>
            <td class="o-path">{session} " " <span class="soft">{writer.client.clone()}</span></td>
            {amount("Changes", format_number(writer.writes))}
            {amount("Deletes", format_number(writer.deleted))}
            {amount("Written", format_size(writer.bytes))}
        </tr>
    }
    .into_any()
}

fn amount(label: &'static str, text: String) -> AnyView {
    view! { <td class="right num" data-label=label>{text}</td> }.into_any()
}
