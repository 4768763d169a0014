//! The entries on a time axis. The list has the same entries and links, so the keyboard and screen
//! readers skip the strip.

use leptos::html::Div;
use leptos::prelude::*;
use zooscope_protocol::FindingScope;
use zooscope_protocol::history::problem::ProblemRow;

use super::HistoryMemo;
use super::rows::{action_title, incident_page};
use crate::components::{
    dynamic, level_class, level_of, measured_width, percent, short_time, time_axis, time_shapes,
};
use crate::lists::HistoryEntry;
use crate::router::{Page, Router};
use crate::state::{Rewind, capabilities};
use crate::timeline::{CHART_WIDTH, TimeRange};

/// The most rows that a lane has. Further simultaneous incidents overlap in the last row.
const MAX_ROWS: usize = 6;
/// The height of a row, in pixels.
const ROW_HEIGHT: usize = 24;
const CHARACTER_WIDTH: f64 = 7.5;

#[derive(Clone, Copy, PartialEq)]
enum Lane {
    Problems,
    Actions,
    ZooKeeper,
}

pub(super) fn strip(history: HistoryMemo) -> AnyView {
    let rewind = expect_context::<Rewind>();
    let element = NodeRef::<Div>::new();
    let width = measured_width(element);

    let range = move || {
        history
            .get()
            .map_or_else(|| rewind.axis(), |history| history.range)
    };
    let gaps = move || {
        history
            .get()
            .map_or_else(Vec::new, |history| history.unrecorded_sides.clone())
    };

    let lane = move |lane: Lane, name: &'static str| {
        let content = move || {
            let history = history.get()?;
            Some(track(lane, &history.entries, history.range, width.get()))
        };
        view! { <span class="history-lane-name">{name}</span> {dynamic(content)} }.into_any()
    };
    let source = capabilities();

    view! {
        <div class="panel history-strip" aria-hidden="true" data-testid="history-strip">
            <div class="history-lanes">
                <div class="history-backdrop" node_ref=element>{time_shapes(gaps, Vec::new, Vec::new)}</div>
                {lane(Lane::Problems, "Problems")}
                {source.audit_log.then(|| lane(Lane::Actions, "Actions"))}
                {source.servers.then(|| lane(Lane::ZooKeeper, "ZooKeeper"))}
            </div>
            <div class="history-axis">{time_axis(range)}</div>
        </div>
    }
    .into_any()
}

/// Renders one lane of the strip. `entries` is sorted newest first, and `width` is in pixels.
fn track(lane: Lane, entries: &[HistoryEntry], range: TimeRange, width: f64) -> AnyView {
    let router = expect_context::<Router>();
    // Incidents are placed from the oldest to the newest, each in the first row that is free at its
    // start. `row_ends` holds the right edge of the last bar in each row.
    let mut row_ends = [0.0_f64; MAX_ROWS];
    let mut row_count = 1_usize;

    let mut shapes = Vec::new();
    for entry in entries.iter().rev() {
        let left = range.position(entry.start());
        let point = |class: &'static str, label: &str, page: Page| {
            let title = format!("{} {label}", short_time(entry.start()));
            view! { <a class=class href=router.href(page) title=title tabindex="-1" style:left=percent(left)></a> }.into_any()
        };

        match entry {
            HistoryEntry::Incident(problem) if lane_of(problem) == lane => {
                let right = range.position(problem.until.unwrap_or(range.to));
                let free = row_ends.iter().position(|end| *end <= left);
                let row = free.unwrap_or(MAX_ROWS - 1);
                row_ends[row] = row_ends[row].max(right);
                row_count = row_count.max(row + 1);

                shapes.push(bar(problem, (left, right), row, width));
            }
            HistoryEntry::Action(action) if lane == Lane::Actions => {
                let page = Page::Audit(Some(action.audit_id.clone()));
                let path = action.path.as_deref().unwrap_or_default();
                shapes.push(point(
                    "history-action",
                    &format!("{} {path}", action_title(action)),
                    page,
                ));
            }
            HistoryEntry::Election(mark) if lane == Lane::ZooKeeper => {
                shapes.push(point("history-election", &mark.label(), Page::Ensemble));
            }
            _ => {}
        }
    }

    let height = format!("{}px", row_count * ROW_HEIGHT);
    view! { <div class="history-track" style:height=height>{shapes}</div> }.into_any()
}

fn lane_of(problem: &ProblemRow) -> Lane {
    match problem.finding.about {
        _ if problem.finding.is_about_console() => Lane::Problems,
        FindingScope::Ensemble | FindingScope::Server(_) => Lane::ZooKeeper,
        _ => Lane::Problems,
    }
}

fn bar(problem: &ProblemRow, (left, right): (f64, f64), row: usize, track_width: f64) -> AnyView {
    let name = match problem.finding.about.path() {
        Some(path) => path.name().to_owned(),
        None => problem.finding.code().title(),
    };
    // The bar gets its label only if it is wide enough, in pixels, for the name and two characters
    // of padding.
    let needed = (name.chars().count() + 2) as f64 * CHARACTER_WIDTH;
    let label = (needed <= (right - left) / CHART_WIDTH * track_width).then_some(name);

    let class = format!(
        "history-bar {}",
        level_class(level_of(problem.finding.severity))
    );
    let href = expect_context::<Router>().href(incident_page(problem));
    let title = problem.title.clone();
    let top = format!("{}px", row * ROW_HEIGHT);
    let width = percent(right - left);

    view! {
        <a class=class href=href title=title tabindex="-1" style:left=percent(left) style:width=width style:top=top>{label}</a>
    }
    .into_any()
}
