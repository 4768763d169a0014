//! The name of the cluster in the top bar, and the menu that opens another one.

use leptos::prelude::*;

use crate::app::dropdown::{Dropdown, dropdown};
use crate::components::{Icon, dynamic, icon};
use crate::router::{CLUSTERS_PANEL, Page, Route, Router};
use crate::state::{CurrentUser, Stream, capabilities};

/// Returns the route of the current page in another cluster. Reactive.
pub(super) fn route_in(router: Router, cluster: &str) -> Route {
    let page = router.route().map(|route| route.page.in_other_cluster());
    Route::new(cluster, page.unwrap_or(Page::Overview))
}

#[component]
pub(crate) fn ClusterSwitch() -> impl IntoView {
    let stream = expect_context::<Stream>();
    let router = expect_context::<Router>();
    let user = expect_context::<CurrentUser>();

    let names = Memo::new(move |_| stream.cluster_names().unwrap_or_default());
    let can_manage = Memo::new(move |_| user.is_administrator() && capabilities().audit_log);
    let has_menu = Memo::new(move |_| names.read().len() > 1 || can_manage.get());

    let is_open = RwSignal::new(false);
    let name =
        move || view! { <span class="cluster-name">{dynamic(move || router.cluster())}</span> };

    let item = move |name: String| {
        let is_current = name == router.cluster();

        view! {
            <a
                class="dropdown-item"
                href=route_in(router, &name).href()
                aria-current=is_current.then_some("true")
                on:click=move |_| is_open.set(false)
            >
                <span class="cut">{name.clone()}</span> {is_current.then(|| icon(Icon::CHECK))}
            </a>
        }
    };
    let manage_link = move || {
        view! {
            <a class="dropdown-item apart" href=move || Route::settings(&router.cluster(), CLUSTERS_PANEL).href() on:click=move |_| is_open.set(false)>
                {icon(Icon::SETTINGS)} "Manage clusters"
            </a>
        }
    };
    let menu = move || {
        let items = names.get().into_iter().map(item).collect_view();
        (items, can_manage.get().then(manage_link)).into_any()
    };

    dynamic(move || {
        if !has_menu.get() {
            return name().into_any();
        }

        let switch = Dropdown {
            testid: "cluster",
            label: Signal::derive(move || Some(format!("Cluster {}", router.cluster()))),
            is_open,
        };
        dropdown(switch, (name(), icon(Icon::CHEVRON)).into_any(), menu)
    })
}
