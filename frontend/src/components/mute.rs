//! Shows that the alerts of a problem are muted.

use leptos::prelude::*;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::history::problem::ProblemRow;

use crate::components::{dynamic, local_seconds};
use crate::state::OpenProblems;

/// Renders the "Muted" label, or nothing if the problem is not muted.
pub(crate) fn mute_pill(problem: Memo<Option<ProblemRow>>) -> AnyView {
    let until = Memo::new(move |_| problem.read().as_ref()?.muted_until);
    let pill = move || {
        let title = format!("No new alerts until {}", local_seconds(until.get()?));
        Some(view! { <span class="pill mute-pill" title=title data-testid="muted">"Muted"</span> })
    };
    dynamic(pill).into_any()
}

/// Renders the "Muted" label if the lock belongs to an open problem that is muted.
pub(crate) fn lock_mute_pill(lock: ZnodePath) -> AnyView {
    let problems = expect_context::<OpenProblems>();

    mute_pill(Memo::new(move |_| {
        problems.find(|problem| {
            let mut findings = problem.symptoms.iter().chain([&problem.finding]);
            problem.muted_until.is_some()
                && findings.any(|finding| finding.locks().contains(&&lock))
        })
    }))
}
