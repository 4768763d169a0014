//! The figures of a problem. While a lock is still stuck, the figures come from the lock itself, as
//! they do on the lock's page.

use leptos::prelude::*;
use zooscope_protocol::history::problem::{ProblemDetail, ProblemRow, ProblemState, StepKind};
use zooscope_protocol::stream::view::LockDetail;
use zooscope_protocol::{Lock, LockKind, Timestamp, ZnodePath};

use crate::components::{dynamic, figure, text_of, when};
use crate::format::{UNKNOWN, format_duration, format_number, or_unknown};
use crate::panels::cells::{longest_wait, time_held};
use crate::panels::problem::parts::{ProblemMemo, blocked_count, problem_age, problem_part};
use crate::state::{Fetch, use_view, views};

pub(super) fn figures(problem: ProblemMemo, detail: Fetch<ProblemDetail>) -> AnyView {
    let harm = problem_part(problem, open_lock, move |lock| match lock {
        Some(path) => lock_figures(path),
        None => problem_figures(problem),
    });
    let queue_state = problem_part(
        problem,
        |problem| problem.queue_state,
        |state| {
            state
                .map(|state| figure("Queue", None, state.label()))
                .into_any()
        },
    );
    let detection = text_of(problem, |problem| {
        time_between(problem.began, problem.since)
    });
    let count = text_of(problem, |problem| problem.count.to_string());

    let reaction = Memo::new(move |_| {
        let first_action = detail.last_value(|detail| {
            let mut steps = detail.steps.iter();
            Some(steps.find(|step| step.kind == StepKind::Action)?.at)
        });
        time_between(
            problem.read().as_ref().and_then(|problem| problem.since),
            first_action.flatten(),
        )
    });

    view! {
        <dl class="figures panel" data-testid="problem-figures">
            {queue_state}
            {harm}
            {known_figure("Time to detect", "Time from the start of the problem to its detection", detection)}
            {known_figure("Time to act", "Time from detection to the first action in this console that took effect", reaction.into())}
            {figure("Incidents", None, count)}
        </dl>
    }
    .into_any()
}

fn known_figure(name: &'static str, hint: &'static str, value: Signal<String>) -> AnyView {
    when(
        move || *value.read() != UNKNOWN,
        move || figure(name, Some(hint), value),
    )
    .into_any()
}

fn open_lock(problem: &ProblemRow) -> Option<ZnodePath> {
    let path = problem.finding.about.path()?;
    (problem.state == ProblemState::Open && problem.has_holders()).then(|| path.clone())
}

fn lock_figures(path: ZnodePath) -> AnyView {
    let view = use_view(move || views::Lock { path: path.clone() });
    let lock = view.select(|detail: &LockDetail| {
        let lock = detail.lock.as_deref()?.clone();

        // The members are kept, because their stats decide whether a duration is exact or only a
        // bound.
        Some(Lock {
            holders: detail.holders.clone(),
            waiters: detail.waiters.clone(),
            ..lock
        })
    });

    view! {
        {figure("Held for", None, view! { <span data-testid="held-for">{time_held(lock)}</span> })}
        {waiter_figure(lock)}
        {figure("Longest wait", None, view! { <span data-testid="longest-wait">{longest_wait(lock)}</span> })}
    }
    .into_any()
}

fn waiter_figure(lock: Memo<Option<Lock>>) -> AnyView {
    let is_election = Memo::new(move |_| {
        let kind = lock.read().as_ref().map(|lock| lock.kind);
        kind == Some(LockKind::Election)
    });
    let count = move || {
        let lock = lock.read();
        let known = lock.as_ref().and_then(|lock| lock.known_waiter_count());
        or_unknown(known.map(|count| format_number(count.into())))
    };

    dynamic(move || match is_election.get() {
        true => figure("Standbys", None, dynamic(count)),
        false => figure(
            "Waiting",
            None,
            view! { <span data-testid="waiter-count">{dynamic(count)}</span> },
        ),
    })
    .into_any()
}

fn problem_figures(problem: ProblemMemo) -> AnyView {
    let has_blocked = move || {
        problem
            .read()
            .as_ref()
            .is_some_and(|problem| problem.harm.blocked > 0)
    };
    let blocked = move || {
        figure(
            "Clients blocked",
            Some("Now, or at the peak if it has ended"),
            blocked_count(problem),
        )
    };

    view! {
        {figure("Duration", None, problem_age(problem))}
        {when(has_blocked, blocked)}
    }
    .into_any()
}

/// Formats the time from `from` to `to`. The result is the text for an unknown value unless `to` is
/// later.
fn time_between(from: Option<Timestamp>, to: Option<Timestamp>) -> String {
    let times = from.zip(to).filter(|(from, to)| from < to);
    or_unknown(times.map(|(from, to)| format_duration(from.millis_until(to))))
}
