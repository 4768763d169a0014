//! Compares one znode with the same path in another cluster.

use leptos::prelude::*;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::api::request::CompareZnodeRequest;
use zooscope_protocol::tree::compare::ComparedZnode;

use crate::browser::focus_clicked_button;
use crate::components::{
    Icon, button, dynamic, footnote, form_footer, icon, loaded, path_dialog, when, znode_diff,
};
use crate::pages::tree::transfer::{SelectOption, select_field};
use crate::router::{Page, Router};
use crate::state::{Stream, shows_files, use_request};

/// Renders the Compare button, except for a data directory. If there is no other cluster, the
/// button opens the page that compares any two subtrees.
pub(crate) fn compare_button(path: ZnodePath) -> AnyView {
    if untrack(shows_files) {
        return ().into_any();
    }

    let router = expect_context::<Router>();
    let stream = expect_context::<Stream>();
    let path = StoredValue::new(path);
    let is_open = RwSignal::new(false);

    let other_clusters = move || {
        let mut names = stream.cluster_names().unwrap_or_default();
        names.retain(|name| *name != router.cluster());
        names
    };

    let press = move |event: web_sys::MouseEvent| {
        focus_clicked_button(&event);
        if untrack(other_clusters).is_empty() {
            let route = untrack(|| router.link(Page::Compare));
            router.navigate(route.with("source", path.get_value().as_str()));
        } else {
            is_open.set(true);
        }
    };
    let dialog = move || compare_dialog(path.get_value(), &other_clusters(), is_open);

    view! {
        <button type="button" class="button small plain" data-testid="compare-button" on:click=press>
            {icon(Icon::COMPARE)} "Compare…"
        </button>
        {when(move || is_open.get(), dialog)}
    }
    .into_any()
}

fn compare_dialog(path: ZnodePath, clusters: &[String], is_open: RwSignal<bool>) -> AnyView {
    let router = expect_context::<Router>();
    let close = move || is_open.set(false);
    let own_cluster = router.cluster();
    let other_cluster = RwSignal::new(clusters.first().cloned().unwrap_or_default());

    let znode = path.clone();
    let comparison = use_request(move || {
        Some(CompareZnodeRequest {
            path: znode.clone(),
            source: Some(znode.clone()),
            source_cluster: Some(other_cluster.get()),
            upload: None,
            znode: znode.clone(),
        })
    });
    let differences = loaded(comparison, move |znode: &ComparedZnode| {
        differences(znode, &own_cluster, &other_cluster.get_untracked())
    });

    let options = clusters.iter().map(|name| SelectOption::new(name, name));
    let cluster_field = select_field(
        "Other cluster",
        "compare-cluster",
        other_cluster,
        options.collect(),
    );

    let subtree = path.to_string();
    let subtrees_link = dynamic(move || {
        let route = router
            .link(Page::Compare)
            .with("from", &other_cluster.read())
            .with("source", &subtree)
            .with("target", &subtree);
        view! { <a class="button" href=route.href() data-testid="compare-subtrees">"Compare subtrees"</a> }
    });

    let content = view! {
        {cluster_field}
        <div class="compared-znode">{differences}</div>
        {form_footer((), subtrees_link, button("compare-close", "Close", close))}
    };
    path_dialog(
        "Compare",
        Some(path.as_str()),
        "compare-dialog",
        close,
        content,
    )
}

fn differences(znode: &ComparedZnode, own_cluster: &str, other_cluster: &str) -> AnyView {
    let own = znode.target.as_ref();
    let other = znode.source.as_ref();
    let only_in = |cluster: &str, missing_in: &str| {
        let text = format!("Only in {cluster}: {missing_in} has no persistent znode at this path.");
        view! { <p>{text}</p> }.into_any()
    };

    let summary = match (own, other) {
        (None, None) => return footnote("Neither cluster has a persistent znode at this path."),
        (Some(_), None) => only_in(own_cluster, other_cluster),
        (None, Some(_)) => only_in(other_cluster, own_cluster),
        (Some(own), Some(other)) if own == other => ().into_any(),
        (Some(_), Some(_)) => view! {
            <p class="diff-legend">
                <span class="removed">{format!("− {own_cluster}")}</span>
                <span class="added">{format!("+ {other_cluster}")}</span>
            </p>
        }
        .into_any(),
    };

    view! { {summary} {znode_diff(own, other, "Data")} }.into_any()
}
