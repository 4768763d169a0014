//! Shows that the alerts of a problem are muted.

use leptos::prelude::*;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::history::problem::ProblemRow;

use crate::components::{dynamic, local_seconds};
use crate::state::{ClusterState, OpenProblems};
use crate::text;

/// Renders the "Muted" label, or nothing if the problem is not muted.
pub(crate) fn mute_pill(problem: Memo<Option<ProblemRow>>) -> AnyView {
    let cluster = expect_context::<ClusterState>();
    let is_standby = Memo::new(move |_| cluster.is_standby());
    let until = Memo::new(move |_| problem.read().as_ref()?.muted_until);
    let pill = move || {
        let until = local_seconds(until.get()?);
        let (label, title) = match is_standby.get() {
            true => ("Muted here", text::MUTED_ON_STANDBY.to_owned()),
            false => ("Muted", format!("No new alerts until {until}")),
        };
        Some(view! { <span class="pill mute-pill" title=title data-testid="muted">{label}</span> })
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
