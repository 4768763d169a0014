//! The cycle of a deadlock, drawn as a wait graph. It comes from the problem, so it outlasts the
//! deadlock.

use leptos::prelude::*;
use zooscope_protocol::history::problem::ProblemRow;

use crate::components::{dynamic, footnote, when};
use crate::panels::graph::wait_graph_view;
use crate::panels::problem::parts::ProblemMemo;
use crate::router::Router;
use crate::wait_graph::cycle_graph;
use zooscope_protocol::FindingScope;

pub(super) fn cycle_panel(problem: ProblemMemo) -> AnyView {
    let router = expect_context::<Router>();
    let selected = Memo::new(move |_| Some(router.query("session")).filter(|id| !id.is_empty()));

    let graph = Memo::new(move |_| {
        let graph =
            |problem: &ProblemRow| cycle_graph(&problem.cycle, problem.began.unwrap_or_default());
        problem.read().as_ref().map(graph).unwrap_or_default()
    });
    let omitted_note = move || {
        let problem = problem.read();
        let problem = problem.as_ref()?;
        let FindingScope::Sessions(sessions) = &problem.finding.about else {
            return None;
        };

        let (shown, all) = (problem.cycle.len(), sessions.len());
        (shown < all).then(|| footnote(format!("Showing {shown} of {all} sessions.")))
    };

    let panel = move || {
        view! {
            <section class="panel problem-cycle" data-testid="problem-cycle">
                <header class="panel-head">
                    <h2>"Cycle"</h2>
                    <span class="soft">"Each arrow points from a waiter to the holder"</span>
                </header>
                {wait_graph_view(graph, selected, true)}
                {dynamic(omitted_note)}
            </section>
        }
    };

    when(move || !graph.read().sessions.is_empty(), panel).into_any()
}
