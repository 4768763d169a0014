//! The lanes of a problem's lock or the timeline of its queue, with its steps as marks.

use leptos::prelude::*;
use zooscope_protocol::history::problem::{ProblemDetail, ProblemRow, ProblemStep, StepKind};
use zooscope_protocol::{FindingCode, FindingScope, Timestamp};

use crate::components::ChartMark;
use crate::panels::charts::{depth_sparkline, waiter_sparkline};
use crate::panels::lanes::{Story, lock_lanes_in};
use crate::panels::problem::parts::{ProblemMemo, problem_part};
use crate::panels::queue_timeline::queue_timeline_in;
use crate::state::{Fetch, Rewind, Stream};
use crate::timeline::{HOUR_MS, TimeRange};

const MIN_MARGIN_MS: i64 = 15_000;

/// A lock or queue whose history is recorded.
#[derive(Clone, PartialEq)]
enum Subject {
    Lock(String),
    Queue(String),
}

/// Returns the lock or queue whose history shows the problem. For a deadlock that is its first
/// lock. Returns `None` for servers and plain directories, which have no such history.
fn subject(problem: &ProblemRow) -> Option<Subject> {
    let finding = &problem.finding;

    match &finding.about {
        FindingScope::Queue(path) => Some(Subject::Queue(path.to_string())),
        FindingScope::Directory(path) if finding.code() == FindingCode::ReleasedHolderAlive => {
            Some(Subject::Lock(path.to_string()))
        }
        _ => Some(Subject::Lock(finding.locks().first()?.to_string())),
    }
}

/// Renders a small chart for a problem: the waiters of its lock, or the depth of its queue.
pub(crate) fn problem_trend(problem: ProblemMemo) -> AnyView {
    problem_part(problem, subject, |subject| match subject {
        Some(Subject::Lock(path)) => waiter_sparkline(path),
        Some(Subject::Queue(path)) => depth_sparkline(path),
        None => ().into_any(),
    })
}

pub(crate) fn timeline(problem: ProblemMemo, detail: Fetch<ProblemDetail>) -> AnyView {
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
        range_around(problem.read().as_ref(), rewind.start(), now)
    });
    let marks = Memo::new(move |_| {
        let marks = detail.last_value(|detail| marks(&detail.steps));
        marks.unwrap_or_default()
    });
    let blockers = Memo::new(move |_| {
        let blockers = problem
            .read()
            .as_ref()
            .map(|problem| problem.blockers.clone());
        blockers.unwrap_or_default()
    });
    let story = Story { marks, blockers };

    // A deadlock gets no timeline, because its page shows the cycle instead.
    let subject = |problem: &ProblemRow| subject(problem).filter(|_| problem.cycle.is_empty());

    problem_part(problem, subject, move |subject| {
        let panel = match subject {
            None => return ().into_any(),
            Some(Subject::Lock(path)) => lock_lanes_in(path, range.into(), story),
            Some(Subject::Queue(path)) => queue_timeline_in(&path, range.into(), story),
        };
        view! { <div data-testid="problem-timeline">{panel}</div> }.into_any()
    })
}

/// Returns the period of a problem, with a fifth of its length as a margin on both sides. A lock
/// may have been held for days before anybody waited, so the period starts at most an hour before
/// the problem was detected.
fn range_around(
    problem: Option<&ProblemRow>,
    recorded_since: Option<Timestamp>,
    now: Timestamp,
) -> TimeRange {
    // `began` is the start of the cause, such as a hold. `since` is when the problem was detected,
    // and `until` is when it ended.
    let (began, since, until) = problem.map_or((None, None, None), |problem| {
        (problem.began, problem.since, problem.until)
    });

    let end = until.unwrap_or(now).0;
    let earliest = since.map_or(end, |since| since.0) - HOUR_MS;
    let start = began.map_or(earliest, |began| began.0.max(earliest));
    let margin = ((end - start) / 5).max(MIN_MARGIN_MS);

    // The margin does not reach back before the recording, where it would be empty.
    let from = recorded_since.map_or(i64::MIN, |since| since.0.min(start));
    TimeRange::between(
        Timestamp(from.max(start - margin)),
        Timestamp(end + margin).min(now),
    )
}

/// Returns a mark for each step of a problem. Actions come first, because labels without room are
/// left out. A step in a gap gets no mark, because its time is unknown.
fn marks(steps: &[ProblemStep]) -> Vec<ChartMark> {
    let kinds = [
        (StepKind::Action, "ok"),
        (StepKind::Detected, "warn"),
        (StepKind::Attempt, "warn"),
        (StepKind::Resolved, "ok"),
    ];

    let of_kind = |(kind, class): (StepKind, &'static str)| {
        let steps = steps
            .iter()
            .filter(move |step| step.kind == kind && step.after.is_none());
        steps.map(move |step| ChartMark {
            at: step.at,
            label: step.label.clone(),
            class,
        })
    };
    kinds.into_iter().flat_map(of_kind).collect()
}
