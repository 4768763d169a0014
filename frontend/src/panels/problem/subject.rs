//! Finds the *subject* of a problem. An open problem that is about exactly one lock or queue has
//! that as its subject, and is shown on its page.

use zooscope_protocol::FindingScope;
use zooscope_protocol::history::problem::{ProblemRow, ProblemState};
use zooscope_protocol::stream::view::ProblemFilter;

use crate::panels::problem::parts::{ProblemMemo, page_of, permalink_page};
use crate::router::Page;
use crate::state::{use_view, views};

/// The number of problems to request. One is not enough, because locks and queues below the subject
/// may have problems too.
const MAX_PROBLEMS: u32 = 50;

/// Returns the lock or queue that an open problem is about, unless one of its symptoms is at
/// another path. That lock or queue may no longer exist.
pub(crate) fn sole_subject(problem: &ProblemRow) -> Option<&FindingScope> {
    let about = &problem.finding.about;
    let is_sole = problem.state == ProblemState::Open
        && matches!(about, FindingScope::Lock(_) | FindingScope::Queue(_))
        && problem.symptoms.iter().all(|other| other.about == *about);

    is_sole.then_some(about)
}

/// Subscribes to the open problem whose [`sole_subject`] is `subject`. `OpenProblems` cannot be
/// used, because it has only the worst problems.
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

/// Returns the page to which a lock or queue links for the details of its problem. If it is the
/// problem's only subject, that is the incident's page, because the problem's URL would redirect
/// straight back.
pub(crate) fn details_page(problem: &ProblemRow) -> Option<Page> {
    match sole_subject(problem) {
        Some(_) => permalink_page(problem),
        None => Some(page_of(problem)),
    }
}
