//! The page Settings, and the dialog with which other pages change the setting of a path.

mod catalogue;
mod clusters;
mod draft;
mod form;
mod names;
mod paths;
mod receivers;
mod row;

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::api::request::{RecipesRequest, SettingsRequest};

use crate::api;
use crate::browser::{find_element, set_focus};
use crate::components::{SettingDialog, card_dialog, dynamic, error_note, skeleton, when};
use crate::pages::settings::clusters::{clusters_panel, first_start_page};
use crate::router::{CLUSTERS_PANEL, PANEL, RECIPES_PANEL, Router};
use crate::state::{Load, capabilities, is_first_start, use_fetch, use_request};

const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) fn settings_page() -> AnyView {
    let is_first = Memo::new(|_| is_first_start());
    dynamic(move || {
        untrack(if is_first.get() {
            first_start_page
        } else {
            panels
        })
    })
    .into_any()
}

pub(crate) fn setting_dialog() -> AnyView {
    let router = expect_context::<Router>();
    let SettingDialog(dialog) = expect_context();
    let close = move || _ = dialog.try_set(None);

    let page = Memo::new(move |_| router.route().map(|route| (route.cluster, route.page)));
    // The dialog closes whenever the user opens another page or cluster.
    Effect::new(move || page.with(|_| close()));

    dynamic(move || {
        let start = dialog.get()?;
        let title = start
            .proposes
            .map_or("Settings of this path", |_| "What is normal here?");
        Some(untrack(|| {
            card_dialog(
                title,
                "setting-dialog",
                close,
                form::setting_form(start, None, Callback::new(move |()| close())),
            )
        }))
    })
    .into_any()
}

fn panels() -> AnyView {
    let router = expect_context::<Router>();
    let settings = use_request(|| Some(SettingsRequest {}));
    settings.refresh_every(REFRESH_INTERVAL, || true);

    let is_loaded = Memo::new(move |_| settings.last_value(|_| ()).is_some());
    // A console that has an audit log watches live clusters. One that shows a data directory has
    // neither alerts nor clusters to manage.
    let has_servers = capabilities().audit_log;
    let own_panels = move || {
        (
            has_servers.then(|| receivers::receivers_panel(settings)),
            paths::paths_panel(settings),
        )
    };

    // Scrolling to the linked panel waits until the first panels have loaded, because they push it
    // down.
    let linked = Memo::new(move |_| {
        [CLUSTERS_PANEL, RECIPES_PANEL]
            .into_iter()
            .find(|panel| is_loaded.get() && router.query(PANEL) == *panel)
    });
    Effect::new(move || {
        if let Some(panel) = linked.get() {
            request_animation_frame(move || set_focus(find_element(&format!("#{panel}"))));
        }
    });

    view! {
        <section class="page scrolls" aria-label="Settings" data-testid="settings-page">
            <header class="page-head"><h1 class="page-title">"Settings"</h1> {receivers::undelivered_pill(settings)}</header>
            <div class="body settings panels">
                {dynamic(move || settings.error().as_ref().map(error_note))}
                {when(move || !is_loaded.get() && settings.error().is_none(), || skeleton(6))}
                {when(move || is_loaded.get(), own_panels)}
                {has_servers.then(clusters_panel)}
                {supported_recipes(router.query(PANEL) == RECIPES_PANEL)}
            </div>
        </section>
    }
    .into_any()
}

fn supported_recipes(is_open: bool) -> AnyView {
    let recipes = use_fetch(|| Some(()), |()| api::read_console(&RecipesRequest {}));
    let content = move || {
        recipes.with(|load| match load {
            Load::Pending => skeleton(10),
            Load::Failed(error) => error_note(error),
            Load::Ready(body) => catalogue::recipe_catalogue(&body.known).into_any(),
        })
    };

    view! {
        <details class="section folded" open=is_open data-testid="supported-recipes">
            <summary class="section-head" id=RECIPES_PANEL><h2>"Supported recipes"</h2></summary>
            {dynamic(content)}
        </details>
    }
    .into_any()
}
