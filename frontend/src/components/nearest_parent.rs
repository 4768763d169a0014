//! Offers a way forward from a path that does not exist in the open cluster, for example after the
//! user has switched clusters.

use leptos::prelude::*;
use zooscope_protocol::{Node, View, ZnodePath};

use crate::components::{dynamic, wrapping_code};
use crate::format::visible_name;
use crate::router::{Page, Router};
use crate::state::{ClusterState, use_view, views};

/// Names the cluster, and links to the nearest ancestor of `missing` that exists.
pub(crate) fn nearest_parent_note(missing: &ZnodePath) -> AnyView {
    let router = expect_context::<Router>();
    let cluster = expect_context::<ClusterState>();

    // The search subscribes to one ancestor at a time. Whenever the server answers that the
    // candidate does not exist, the effect below moves on to its parent.
    let candidate = RwSignal::new(missing.parent());
    let view = use_view(move || candidate.get().map(|path| views::Node { path }));
    let answered_path = move || match view.source()? {
        (_, View::Node { path }) => Some(path),
        _ => None,
    };
    let exists = move || view.read_current(|node: &Option<Box<Node>>| node.is_some());

    Effect::new(move || {
        if exists() == Some(false) {
            candidate.set(answered_path().and_then(|path| path.parent()));
        }
    });

    let nearest = Memo::new(move |_| {
        answered_path().filter(|_| exists() == Some(true) && cluster.has_evidence.get())
    });

    dynamic(move || {
        let path = nearest.get()?.to_string();
        let name = wrapping_code(&visible_name(&path));
        let href = router.live_href(Page::Tree(Some(path)));

        Some(view! {
            <p class="nearest-parent soft" data-testid="nearest-parent">
                "In " <span class="strong">{untrack(|| router.cluster())}</span> ", the nearest parent is "
                <a class="link mono" href=href>{name}</a>
            </p>
        })
    })
    .into_any()
}
