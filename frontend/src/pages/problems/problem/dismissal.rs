//! Lets an operator end an incident that may never end by itself.

use leptos::prelude::*;
use zooscope_protocol::api::command;
use zooscope_protocol::history::problem::ProblemRow;
use zooscope_protocol::{Permission, ZnodePath};

use crate::api;
use crate::components::guarded_button;
use crate::panels::problem::parts::{ProblemMemo, problem_part};
use crate::router::Router;
use crate::state::{Permissions, Toasts};

const ADVICE: &str = "The console has seen no recovery, so this incident stays open. If none will \
                      show, for example because the application is gone for good, dismiss it. That \
                      also ends its alert.";

/// Renders the offer to dismiss an incident, or nothing if it cannot be dismissed.
pub(super) fn dismissal_note(problem: ProblemMemo) -> AnyView {
    let incident = |problem: &ProblemRow| problem.incident.filter(|_| problem.can_dismiss);

    let note = move |incident| {
        view! {
            <section class="panel problem-to-do" data-testid="problem-dismissal">
                <h2>"No recovery"</h2>
                <p class="problem-advice">{ADVICE}</p>
                {dismiss_button(problem, incident)}
            </section>
        }
    };
    problem_part(problem, incident, move |incident| {
        incident.map(note).into_any()
    })
}

fn dismiss_button(problem: ProblemMemo, incident: u64) -> AnyView {
    let router = expect_context::<Router>();
    let toasts = expect_context::<Toasts>();
    let permissions = expect_context::<Permissions>();

    let disabled_reason = move || {
        let problem = problem.read();
        let path = problem.as_ref()?.finding.about.path();
        permissions.disabled_reason(path.map_or("/", ZnodePath::as_str), Permission::Mute)
    };

    let dismiss = move || {
        let cluster = untrack(|| router.cluster());
        toasts.run(async move {
            api::send(&cluster, command::DismissIncident { id: incident }, &()).await?;
            toasts.show_success("Dismissed the incident.");
            Ok(())
        });
    };
    guarded_button(
        "incident-dismiss",
        "Dismiss incident",
        disabled_reason,
        dismiss,
    )
}
