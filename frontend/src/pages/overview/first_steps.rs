//! The overview of a cluster without locks and queues: what the console is connected to, and what
//! to do next.

use leptos::prelude::*;
use zooscope_protocol::stream::view::Overview as Summary;

use crate::components::{dynamic, figure, section, when};
use crate::connection_status::ConnectionStatus;
use crate::format::{format_number, or_unknown};
use crate::router::{Page, RECIPES_PANEL, Route, Router};
use crate::state::ClusterState;
use crate::text;

pub(super) fn first_steps(summary: Memo<Summary>) -> AnyView {
    let router = expect_context::<Router>();
    let cluster = expect_context::<ClusterState>();

    let is_unused = move || {
        let is_live = matches!(cluster.status.get(), ConnectionStatus::Live(_));
        is_live && summary.with(|summary| summary.locks == 0 && summary.queues == 0)
    };

    let figures = move || {
        let info = cluster.info.get()?;

        Some(vec![
            figure("Znodes", None, format_number(info.znodes)),
            figure("Version", None, or_unknown(info.server_version)),
        ])
    };

    let address = move || cluster.info.get().map(|info| info.connect);

    let content = move || {
        let steps = view! {
            <div class="first-steps" data-testid="first-steps">
                <dl class="figures">{dynamic(figures)}</dl>
                <p class="mono quiet">{address}</p>
                <p class="soft">{text::FIRST_STEPS_BODY}</p>
                <p class="next-steps">
                    <a class="button solid" href=router.live_href(Page::Tree(None))>"Browse the tree"</a>
                    <a class="button" href=move || Route::settings(&router.cluster(), RECIPES_PANEL).href()>"Show supported recipes"</a>
                </p>
            </div>
        };
        section("This ZooKeeper", (), steps)
    };

    when(is_unused, content).into_any()
}
