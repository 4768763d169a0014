//! Whether ZooKeeper starts from the files, with the cause and the fix if not.

use leptos::prelude::*;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::api::request::StartChecksRequest;
use zooscope_protocol::cluster::startup::{StartCheck, StartObstacle, StartVerdict};

use super::export_link;
use crate::components::{Icon, dynamic, error_note, icon, prose};
use crate::state::{Load, use_request};

/// Renders one panel for each server, which says whether it would start from its files.
pub(crate) fn start_verdicts() -> AnyView {
    let checks = use_request(|| Some(StartChecksRequest {}));

    dynamic(move || {
        checks.with(|load| match load {
            Load::Pending => Vec::new(),
            Load::Failed(error) => vec![error_note(error)],
            Load::Ready(checks) => checks.iter().map(verdict_panel).collect(),
        })
    })
    .into_any()
}

fn verdict_panel(check: &StartCheck) -> AnyView {
    let (level, symbol) = match check.verdict {
        StartVerdict::Starts => ("ok", Icon::CHECK),
        StartVerdict::StartsWithConflict | StartVerdict::StartsWithLoss => ("warn", Icon::WARN),
        StartVerdict::DoesNotStart => ("critical", Icon::CRITICAL),
        StartVerdict::Unknown => ("unknown", Icon::UNKNOWN),
    };

    let last_good = check
        .obstacles
        .iter()
        .filter_map(|obstacle| obstacle.last_good)
        .min();
    let export =
        last_good.map(|zxid| export_link("Export the last good tree", ZnodePath::root(), zxid));

    view! {
        <section class=format!("panel start-verdict is-{level}") data-testid="start-verdict">
            <header>
                <span class=format!("mark {level}")>{icon(symbol)}</span>
                <div class="grow">
                    <h2>{prose(&check.headline.to_string())}</h2>
                    <p class="soft mono">{check.folder.clone()}</p>
                </div>
                {export}
            </header>
            {check.obstacles.iter().map(obstacle_row).collect_view()}
        </section>
    }
    .into_any()
}

fn obstacle_row(obstacle: &StartObstacle) -> AnyView {
    let entry = |(title, text): (String, String)| view! { <div><dt class="soft">{title}</dt> <dd>{prose(&text)}</dd></div> };
    view! { <dl>{obstacle.entries().into_iter().map(entry).collect_view()}</dl> }.into_any()
}
