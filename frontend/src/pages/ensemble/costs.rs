//! The console's own traffic and memory, and the expected reach of its recording.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::api::request::RecordedPeriodRequest;
use zooscope_protocol::cluster::ensemble::CostFigure;

use crate::components::dynamic;
use crate::format::or_unknown;
use crate::panels::ensemble::health::Health;
use crate::state::use_request;

const REFRESH_INTERVAL: Duration = Duration::from_secs(15);

pub(super) fn costs_panel(health: Health) -> AnyView {
    let period = use_request(|| Some(RecordedPeriodRequest {}));
    period.refresh_every(REFRESH_INTERVAL, || true);

    let figures = move || {
        let load = health.with(|ensemble| ensemble.console).unwrap_or_default();
        let recording = period
            .value(|period| CostFigure::of_recording(Some(period)))
            .unwrap_or_else(|| CostFigure::of_recording(None));

        let figures = load.figures().into_iter().chain([recording]);
        figures.map(cost_figure).collect_view()
    };

    view! {
        <section class="panel console-costs" aria-label="Cost of this console" data-testid="console-costs">
            <header class="panel-head">
                <h2>"Cost of this console"</h2>
            </header>
            <dl class="panel-body">{dynamic(figures)}</dl>
        </section>
    }
    .into_any()
}

fn cost_figure(figure: CostFigure) -> AnyView {
    let note = |note: String| view! { <dd class="cost-note soft">{note}</dd> };

    view! {
        <div class="figure">
            <dt>{figure.name}</dt>
            <dd class="num">{or_unknown(figure.value)}</dd>
            {figure.notes.into_iter().map(note).collect_view()}
        </div>
    }
    .into_any()
}
