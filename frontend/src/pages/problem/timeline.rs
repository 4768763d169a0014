//! The chart of a problem's locks or queue, with its steps as marks.

use leptos::prelude::*;
use zooscope_protocol::problem::{ProblemDetail, ProblemRow, ProblemStep, StepKind};
use zooscope_protocol::{FindingCode, FindingScope, Timestamp};

use crate::components::{ChartMark, path_text, reset_zoom_button, when};
use crate::pages::charts::{depth_sparkline, lock_chart, queue_chart, waiter_sparkline};
use crate::pages::problem::parts::{ProblemMemo, problem_part};
use crate::state::{Fetch, Rewind, Stream};
use crate::timeline::{HOUR_MS, TimeRange};

const MAX_LOCKS: usize = 3;
const MIN_MARGIN_MS: i64 = 15_000;

/// A lock or queue whose history is recorded.
#[derive(Clone, PartialEq)]
enum Subject {
    Lock(String),
    Queue(String),
}

/// Empty for servers and other directories, of which nothing is recorded.
fn subjects(problem: &ProblemRow) -> Vec<Subject> {
    let finding = &problem.finding;

    match &finding.about {
        FindingScope::Queue(path) => vec![Subject::Queue(path.to_string())],
        FindingScope::Directory(path) if finding.code() == FindingCode::ReleasedHolderAlive => {
            vec![Subject::Lock(path.to_string())]
        }
        _ => {
            let locks = finding.locks().into_iter().take(MAX_LOCKS);
            locks.map(|lock| Subject::Lock(lock.to_string())).collect()
        }
    }
}

/// The waiters of the first lock, or the depth of the queue.
pub(crate) fn problem_trend(problem: ProblemMemo) -> AnyView {
    problem_part(problem, subjects, |subjects| {
        match subjects.into_iter().next() {
            Some(Subject::Lock(path)) => waiter_sparkline(path),
            Some(Subject::Queue(path)) => depth_sparkline(path),
            None => ().into_any(),
        }
    })
}

pub(super) fn timeline(problem: ProblemMemo, detail: Fetch<ProblemDetail>) -> AnyView {
    let rewind = expect_context::<Rewind>();
    let clock = expect_context::<Stream>().clock;

    let range = Memo::new(move |_| {
        // A new step must not wait for the next tick to appear.
        let last_step = detail.last_value(|detail| Some(detail.steps.last()?.at));
        let recent = rewind
            .recent
            .get()
            .max(last_step.flatten().unwrap_or_default());

        let now = clock.moment.get().unwrap_or(recent);
        range_around(problem.read().as_ref(), now)
    });
    let marks = Memo::new(move |_| {
        let marks = detail.last_value(|detail| marks(&detail.steps));
        marks.unwrap_or_default()
    });

    // While the page shows the past, the time bar has this button.
    let can_reset = move || rewind.zoom.read().is_some() && clock.moment.get().is_none();

    // A deadlock shows its cycle instead.
    let subjects = |problem: &ProblemRow| match problem.cycle.is_empty() {
        true => subjects(problem),
        false => Vec::new(),
    };

    problem_part(problem, subjects, move |subjects| {
        let has_several = subjects.len() > 1;

        let panel = |subject: Subject| {
            let (Subject::Lock(path) | Subject::Queue(path)) = &subject;
            let name = has_several.then(|| path_text(path));
            let chart = match subject {
                Subject::Lock(path) => lock_chart(path, range.into(), marks.into()),
                Subject::Queue(path) => queue_chart(path, range.into(), marks.into()),
            };

            view! {
                <section class="panel" data-testid="problem-timeline">
                    <header class="panel-head"><h2>"Timeline"</h2> <span class="problem-path mono">{name}</span> <span class="spacer"></span> {when(can_reset, reset_zoom_button)}</header>
                    <div class="panel-body">{chart}</div>
                </section>
            }
        };
        subjects.into_iter().map(panel).collect_view().into_any()
    })
}

/// The problem with a margin on both sides. A lock may have been held for days before anybody waited, so that time is cut.
fn range_around(problem: Option<&ProblemRow>, now: Timestamp) -> TimeRange {
    let (began, since, until) = problem.map_or((None, None, None), |problem| {
        (problem.began, problem.since, problem.until)
    });

    let end = until.unwrap_or(now).0;
    let earliest = since.map_or(end, |since| since.0) - HOUR_MS;
    let start = began.map_or(earliest, |began| began.0.max(earliest));
    let margin = ((end - start) / 5).max(MIN_MARGIN_MS);

    TimeRange::between(Timestamp(start - margin), Timestamp(end + margin).min(now))
}

/// The actions come first, because labels without room are left out.
fn marks(steps: &[ProblemStep]) -> Vec<ChartMark> {
    let kinds = [
        (StepKind::Action, "ok"),
        (StepKind::Detected, "warn"),
        (StepKind::Attempt, "warn"),
        (StepKind::Resolved, "ok"),
    ];

    let of_kind = |(kind, class): (StepKind, &'static str)| {
        let steps = steps.iter().filter(move |step| step.kind == kind);
        steps.map(move |step| ChartMark {
            at: step.at,
            label: step.label.clone(),
            class,
        })
    };
    kinds.into_iter().flat_map(of_kind).collect()
}
