//! The health of ZooKeeper's servers, as the Overview and the page Ensemble show it.

pub(crate) mod health;
pub(crate) mod servers;

use leptos::prelude::*;
use zooscope_protocol::cluster::ensemble::{CheckResult, Ensemble, EnsembleHealth};

use crate::components::{dynamic, when};
use crate::panels::ensemble::health::{Health, UNKNOWN_HEALTH};
use crate::router::{Page, Router};
use crate::text;

/// Renders the health panel, or nothing while the page shows the past.
pub(crate) fn health_panel() -> AnyView {
    let router = expect_context::<Router>();

    let panel = move || {
        let health = Health::follow();
        let sentence = move || {
            health
                .with(conclusion)
                .unwrap_or_else(|| UNKNOWN_HEALTH.to_owned())
        };

        view! {
            <section class="panel health-panel" aria-label="ZooKeeper" data-testid="health">
                <header class="panel-head">
                    <h2>"ZooKeeper"</h2>
                    {dynamic(move || health.pill())}
                    <span class="spacer"></span>
                    <a class="link" href=router.live_href(Page::Ensemble)>"Ensemble"</a>
                </header>
                {dynamic(move || health.with(servers::table))}
                <p class="quiet" title=move || health.with(Ensemble::caveats)>{dynamic(sentence)}</p>
            </section>
        }
    };

    when(move || !router.is_rewound(), panel).into_any()
}

pub(crate) fn verdict(ensemble: &Ensemble) -> String {
    let Some(serving) = ensemble.serving() else {
        return "The console cannot see which servers are serving.".to_owned();
    };

    if ensemble.health == EnsembleHealth::Down && ensemble.count.serving > 0 {
        return format!("{serving}, but the console cannot open a session.");
    }

    match ensemble.redundancy() {
        Some(redundancy) => format!("{serving}. {redundancy}"),
        None => format!("{serving}."),
    }
}

/// Sums up the ensemble's health in one line. It names the failed checks, or else states the
/// redundancy, and counts the checks that lack evidence.
fn conclusion(ensemble: &Ensemble) -> String {
    let checks = || ensemble.checks.iter();
    let failed: Vec<String> = checks()
        .filter(|check| check.result == CheckResult::Failed)
        .map(|check| check.topic.label().to_lowercase())
        .collect();
    let state = match failed.is_empty() {
        true if matches!(
            ensemble.health,
            EnsembleHealth::Down | EnsembleHealth::PartlyKnown
        ) =>
        {
            verdict(ensemble)
        }
        true => ensemble.redundancy().unwrap_or_else(|| verdict(ensemble)),
        false => format!("Failed: {}.", failed.join(", ")),
    };

    match checks().filter(|check| check.gap.is_some()).count() as u64 {
        0 => state,
        count => format!(
            "{state} {} incomplete.",
            text::many(count, "check", "checks")
        ),
    }
}
