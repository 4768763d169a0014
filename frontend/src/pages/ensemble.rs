//! The health of ZooKeeper's servers.

mod clients;
mod costs;
mod load;
mod watches;

use leptos::prelude::*;
use zooscope_protocol::cluster::ensemble::{CheckResult, Ensemble, HealthCheck};

use crate::components::{
    Icon, config_line, dynamic, error_state, finding_list, icon, prose, skeleton, span_control,
    when,
};
use crate::panels::ensemble::health::{Health, UNKNOWN_HEALTH};
use crate::panels::ensemble::{servers, verdict};
use crate::router::Router;
use crate::text;

pub(crate) fn ensemble_page() -> AnyView {
    let router = expect_context::<Router>();
    let health = Health::follow();
    let has_sample = Memo::new(move |_| health.with(|_| ()).is_some());
    let findings = Memo::new(move |_| {
        let findings = health.with(|ensemble| ensemble.findings.clone());
        findings.unwrap_or_default()
    });

    let servers = move || match (has_sample.get(), health.view().refusal()) {
        (true, _) => health.with(servers::cards).into_any(),
        (false, Some(error)) => error_state("Could not load the ensemble", error),
        (false, None) => skeleton(2),
    };
    let verdict = move || {
        health
            .with(verdict)
            .unwrap_or_else(|| UNKNOWN_HEALTH.to_owned())
    };

    view! {
        <section class="page scrolls ensemble" aria-label="Ensemble" data-testid="ensemble-page">
            <header class="page-head">
                <h1>"Ensemble"</h1>
                <p class="ensemble-verdict" data-testid="health">
                    {dynamic(move || health.pill())} <span class="soft">{dynamic(verdict)}</span>
                </p>
                <span class="spacer"></span>
                {when(move || !router.is_rewound(), span_control)}
            </header>
            <div class="body">
                {dynamic(move || finding_list(&findings.read()))}
                {dynamic(servers)}
                {when(move || has_sample.get(), move || checks(health))}
                {load::load_panel(health)}
                {when(move || !router.is_rewound(), clients::client_panels)}
                {when(move || !router.is_rewound(), move || costs::costs_panel(health))}
                {when(move || has_sample.get(), move || servers::details(health))}
            </div>
        </section>
    }
    .into_any()
}

/// Renders the health checks. Only the checks that have passed are folded away.
fn checks(health: Health) -> AnyView {
    let select = move |has_passed: bool| {
        Memo::new(move |_| {
            let mut checks = health
                .with(|ensemble| ensemble.checks.clone())
                .unwrap_or_default();
            checks.retain(|check| (check.result == CheckResult::Passed) == has_passed);
            checks.sort_by_key(|check| (check.result != CheckResult::Failed, check.outcome()));
            checks
        })
    };
    let [passed, others] = [true, false].map(select);

    let list = |label: &'static str, checks: Memo<Vec<HealthCheck>>| {
        let items = move || {
            let checks = checks.get();
            // Neighbouring checks form one group if they have the same result and the same `gap`,
            // which is the evidence that a check lacks.
            let groups =
                checks.chunk_by(|a, b| a.gap.is_some() && a.gap == b.gap && a.result == b.result);
            groups.filter_map(check_item).collect::<Vec<_>>()
        };
        view! { <ul aria-label=label>{dynamic(items)}</ul> }
    };
    let fold = move || {
        let count = move || text::many(passed.read().len() as u64, "check passed", "checks passed");
        view! {
            <details data-testid="passed-checks">
                <summary>{dynamic(count)}</summary>
                {list("Passed checks", passed)}
            </details>
        }
    };

    let whitelist = Memo::new(move |_| health.with(|ensemble| ensemble.whitelist.clone())?);
    let setting = move || {
        let line = whitelist.get()?;
        Some(config_line(
            "The missing checks and values need this line in zoo.cfg:",
            &line,
        ))
    };

    let pauses = Memo::new(move |_| health.with(Ensemble::pauses).unwrap_or_default());
    let pause =
        |line: &String| view! { <p class="soft" data-testid="paused-queries">{prose(line)}</p> };

    view! {
        <div class="health-checks">
            {when(move || !passed.read().is_empty(), fold)}
            {when(move || !others.read().is_empty(), move || list("Failed and incomplete checks", others))}
            {dynamic(move || pauses.read().iter().map(pause).collect_view())}
            {dynamic(setting)}
        </div>
    }
    .into_any()
}

/// Renders one list item. Several checks share an item if they lack the same evidence.
fn check_item(checks: &[HealthCheck]) -> Option<AnyView> {
    let check = *checks.first()?;
    let topics: Vec<_> = checks.iter().map(|check| check.topic.label()).collect();
    let topics = topics.join(", ");

    let (class, symbol) = match check.result {
        CheckResult::Passed => ("mark ok", Icon::CHECK),
        CheckResult::Failed => ("mark warn", Icon::WARN),
        CheckResult::Partial | CheckResult::Unchecked => ("mark unknown", Icon::UNKNOWN),
    };
    let outcome = (check.result != CheckResult::Passed)
        .then(|| view! { <span class="quiet">{check.outcome()}</span> });

    let item = view! {
        <li data-testid="health-check"><span class=class>{icon(symbol)}</span> {topics} {outcome}</li>
    };
    Some(item.into_any())
}
