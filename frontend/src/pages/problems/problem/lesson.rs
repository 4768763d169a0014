//! Tells the operator that the console has raised a limit because of an incident, and lets them
//! undo that.

use leptos::prelude::*;
use zooscope_protocol::api::command;
use zooscope_protocol::fact::limit::LessonState;
use zooscope_protocol::history::problem::ProblemRow;
use zooscope_protocol::{Permission, ZnodePath};

use crate::api;
use crate::components::guarded_button;
use crate::format::Level;
use crate::panels::problem::parts::{ProblemMemo, problem_part};
use crate::router::Router;
use crate::state::{Permissions, Toasts};

/// Renders the note about the raised limit. It renders nothing if the console has learned nothing
/// from the incident.
pub(super) fn lesson_note(problem: ProblemMemo) -> AnyView {
    let lesson = |problem: &ProblemRow| problem.lesson.zip(problem.incident);

    problem_part(problem, lesson, move |lesson| {
        let Some((lesson, incident)) = lesson else {
            return ().into_any();
        };

        let is_forgotten = lesson.state == LessonState::Forgotten;
        let button = (!is_forgotten).then(|| fault_button(problem, incident));
        view! {
            <section class="panel problem-to-do" data-testid="problem-lesson">
                <h2>{if is_forgotten { "Fault" } else { "New limit" }}</h2>
                <p class="problem-advice">{lesson.sentence()}</p>
                <span class="live-only">{button}</span>
            </section>
        }
        .into_any()
    })
}

fn fault_button(problem: ProblemMemo, incident: u64) -> AnyView {
    let router = expect_context::<Router>();
    let toasts = expect_context::<Toasts>();
    let permissions = expect_context::<Permissions>();

    let disabled_reason = move || {
        let problem = problem.read();
        let finding = &problem.as_ref()?.finding;
        let path = finding.about.path().or(finding.locks().first().copied());
        permissions.disabled_reason(path.map_or("/", ZnodePath::as_str), Permission::SetLimits)
    };

    guarded_button(
        "this-was-a-fault",
        "This was a fault",
        disabled_reason,
        move || {
            let cluster = untrack(|| router.cluster());
            toasts.run(async move {
                api::send(&cluster, command::MarkAsFault { id: incident }, &()).await?;
                let message = "The console no longer learns from this incident.";
                toasts.show(Level::Ok, message.to_owned(), None);
                Ok(())
            });
        },
    )
}
