//! An open problem of exactly one lock or queue is shown on the page of that lock or queue, its subject.

use zooscope_protocol::FindingScope;
use zooscope_protocol::history::problem::{ProblemRow, ProblemState};
use zooscope_protocol::stream::view::ProblemFilter;

use crate::panels::problem::parts::{ProblemMemo, page_of, permalink_page};
use crate::router::Page;
use crate::state::{use_view, views};

/// Locks and queues below the subject may have problems too.
const MAX_PROBLEMS: u32 = 50;

/// The lock or queue of an open problem, unless a symptom is elsewhere. It may no longer exist.
pub(crate) fn sole_subject(problem: &ProblemRow) -> Option<&FindingScope> {
    let about = &problem.finding.about;
    let is_sole = problem.state == ProblemState::Open
        && matches!(about, FindingScope::Lock(_) | FindingScope::Queue(_))
        && problem.symptoms.iter().all(|other| other.about == *about);

    is_sole.then_some(about)
}

/// The problem with this [`sole_subject`]. It has its own subscription, because `OpenProblems` has only the worst ones.
pub(crate) fn use_own_problem(subject: FindingScope) -> ProblemMemo {
    let filter = ProblemFilter {
        open: Some(true),
        path: subject.path().cloned(),
        ..ProblemFilter::first(MAX_PROBLEMS)
    };

    use_view(move || views::Problems(filter.clone())).select(move |list| {
        let is_own = |problem: &&ProblemRow| sole_subject(problem) == Some(&subject);
        list.items.iter().find(is_own).cloned()
    })
}

/// The target of a link from a lock or queue to its problem. The URL of its own problem would lead straight back.
pub(crate) fn details_page(problem: &ProblemRow) -> Option<Page> {
    match sole_subject(problem) {
        Some(_) => permalink_page(problem),
        None => Some(page_of(problem)),
    }
}
