//! Compares a subtree of any cluster, or an export, with a subtree of the open cluster. The URL
//! names both.

mod znode;

use leptos::prelude::*;
use zooscope_protocol::api::request::CompareRequest;
use zooscope_protocol::tree::compare::{Comparison, ComparisonCounts, TreeSource};
use zooscope_protocol::{ActionKind, Permission};

pub(crate) use self::znode::compare_button;

use crate::api::ComparedTrees;
use crate::components::{
    Icon, PathField, absence_state, button, comparison_view, dynamic, empty_state, error_state,
    form_footer, guarded_button, section, skeleton,
};
use crate::format::visible_name;
use crate::pages::tree::file_field::{UploadedFile, file_field};
use crate::pages::tree::transfer::{SelectOption, cluster_options, parse_path, select_field};
use crate::router::{Page, Route, Router};
use crate::state::{ClusterState, Fetch, Load, Reviews, TransferDraft, use_request};
use crate::text;

const PAGE_SIZE: u32 = 200;
/// The value of the source field that means "a file". It is empty, because no cluster has an empty
/// name.
const FILE: &str = "";

#[component]
pub(crate) fn Compare() -> impl IntoView {
    let router = expect_context::<Router>();
    let reviews = expect_context::<Reviews>();
    let trees = Memo::new(move |_| compared_trees(&router.route()?));

    let fields = CompareFields::default();
    fields.follow_url(router);

    // A result is shown only below the input that it was made from.
    let is_edited = Memo::new(move |_| {
        let (Some(shown), typed) = (router.route(), fields.route(router)) else {
            return true;
        };
        compared_trees(&typed) != trees.get() || typed.get("acl") != shown.get("acl")
    });

    let comparison = use_request(move || Some(compare_request(trees.get()?, router)));

    // The comparison is reloaded after a job, because the job has changed the target.
    reviews.after_job(move || comparison.refetch());

    let result = move || {
        let Some(trees) = trees.get() else {
            return empty_state(Icon::COMPARE, "Choose two trees", text::COMPARE_BODY);
        };
        if is_edited.get() {
            return empty_state(Icon::COMPARE, "Not compared yet", text::COMPARE_AGAIN);
        }

        comparison.with(|load| match load {
            Load::Failed(error) => error_state("Could not compare", error.message()),
            Load::Ready(page) if !comparison.is_running() => result_view(trees, page),
            Load::Pending | Load::Ready(_) => skeleton(8),
        })
    };

    view! {
        <section class="page scrolls" aria-label="Compare">
            <header class="page-head"><h1 class="page-title">"Compare"</h1></header>
            <div class="body">{compare_form(fields, comparison)} {dynamic(result)}</div>
        </section>
    }
}

/// Returns the two trees to compare, or `None` until the URL has a valid source and target.
fn compared_trees(route: &Route) -> Option<ComparedTrees> {
    let source = match route.get("upload") {
        Some(upload) => TreeSource::Upload {
            upload: upload.to_owned(),
        },
        None => TreeSource::Subtree {
            cluster: Some(route.get("from").unwrap_or(&route.cluster).to_owned()),
            path: parse_path(route.get("source")?).ok()?,
        },
    };

    Some(ComparedTrees {
        cluster: route.cluster.clone(),
        source,
        target: parse_path(route.get("target")?).ok()?,
    })
}

/// Builds the request for a comparison. Its options and its page come from the URL. Reactive.
fn compare_request(trees: ComparedTrees, router: Router) -> CompareRequest {
    let request = CompareRequest {
        path: trees.target,
        source: None,
        source_cluster: None,
        upload: None,
        acl: router.query("acl").parse().ok(),
        after: router.query("after").parse().ok(),
        limit: Some(PAGE_SIZE),
    };

    match trees.source {
        TreeSource::Upload { upload } => CompareRequest {
            upload: Some(upload),
            ..request
        },
        TreeSource::Subtree { cluster, path } => CompareRequest {
            source: Some(path),
            source_cluster: cluster.filter(|name| !name.is_empty()),
            ..request
        },
    }
}

/// The fields of the form. Each is a parameter of the URL.
#[derive(Clone, Copy, Default)]
struct CompareFields {
    /// The cluster of the source, or [`FILE`].
    from: RwSignal<String>,
    source: RwSignal<String>,
    upload: RwSignal<String>,
    target: RwSignal<String>,
    acl: RwSignal<String>,
}

impl CompareFields {
    fn by_parameter(self) -> [(&'static str, RwSignal<String>); 5] {
        [
            ("from", self.from),
            ("source", self.source),
            ("upload", self.upload),
            ("target", self.target),
            ("acl", self.acl),
        ]
    }

    /// Returns the URL of the comparison that the fields describe. Reactive.
    fn route(self, router: Router) -> Route {
        let is_file = *self.from.read() == FILE;
        let unused = if is_file { "source" } else { "upload" };

        let mut route = Route::new(&router.cluster(), Page::Compare);
        for (key, field) in self.by_parameter() {
            if key != unused {
                route = route.with(key, &field.read());
            }
        }
        route
    }

    /// Updates the fields when their URL parameters change, because the browser's Back button
    /// changes the URL without reopening the page. A change of any other parameter leaves the typed
    /// input alone.
    fn follow_url(self, router: Router) {
        let parameters = self.by_parameter();
        let in_url = Memo::new(move |_| {
            (
                router.cluster(),
                parameters.map(|(key, _)| router.query(key)),
            )
        });

        Effect::new(move || {
            let (cluster, values) = in_url.get();
            for ((_, field), value) in parameters.into_iter().zip(values) {
                field.set(value);
            }

            if self.from.read_untracked().is_empty() && self.upload.read_untracked().is_empty() {
                self.from.set(cluster);
            }
        });
    }
}

fn compare_form(fields: CompareFields, comparison: Fetch<Comparison>) -> AnyView {
    let router = expect_context::<Router>();
    let CompareFields {
        from,
        source,
        upload,
        target,
        acl,
    } = fields;

    let is_file = Memo::new(move |_| *from.read() == FILE);
    let missing = move || match is_file.get() {
        true if upload.read().is_empty() => Some("Choose a file.".to_owned()),
        true => parse_path(&target.read()).err(),
        false => (parse_path(&source.read()).and(parse_path(&target.read()))).err(),
    };

    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        if untrack(missing).is_some() {
            return;
        }

        let route = untrack(|| fields.route(router));
        if router.route_untracked().as_ref() == Some(&route) {
            comparison.refetch();
        }
        router.navigate(route);
    };

    // A file proposes the target only until the user has edited that.
    let proposal = StoredValue::new(String::new());
    let use_file = Callback::new(move |file: Option<UploadedFile>| {
        let typed = target.get_untracked();
        if let Some(file) = &file
            && (typed.is_empty() || typed == proposal.get_value())
        {
            proposal.set_value(file.upload.path.to_string());
            target.set(proposal.get_value());
        }
        upload.set(file.map(|file| file.upload.id).unwrap_or_default());
    });
    let used = Signal::derive(move || Some(upload.get()));

    let cluster_field = move || {
        let mut options = cluster_options();
        options.push(SelectOption::new(FILE, "A file"));
        select_field("Source", "compare-from", from, options)
    };

    let source_field = move || {
        match is_file.get() {
        true => file_field(used, use_file),
        false => view! { <PathField label="Source path" testid="compare-source" value=source cluster=from/> }.into_any(),
    }
    };

    let acl_options = vec![
        SelectOption::new("", "Up to 10,000 znodes"),
        SelectOption::new("true", "Always"),
        SelectOption::new("false", "Never"),
    ];

    let main = view! {
        <button type="submit" class="button solid" data-testid="compare-submit" prop:disabled=move || missing().is_some()>
            "Compare"
        </button>
    };

    view! {
        <form class="sheet-form compare-form" on:submit=submit>
            {dynamic(cluster_field)}
            {dynamic(source_field)}
            <PathField label="Target path in this cluster" testid="compare-target" value=target/>
            {select_field("Compare ACLs", "compare-acl", acl, acl_options)}
            {form_footer(dynamic(missing), (), main)}
        </form>
    }
    .into_any()
}

fn result_view(trees: ComparedTrees, comparison: &Comparison) -> AnyView {
    let reviews = expect_context::<Reviews>();
    let router = expect_context::<Router>();
    let cluster = expect_context::<ClusterState>();

    let only_same = ComparisonCounts {
        same: comparison.counts.same,
        ..ComparisonCounts::default()
    };
    let is_equal = comparison.counts == only_same;
    let no_differences =
        is_equal.then(|| absence_state(Icon::CHECK, "No differences", text::NOT_COMPARED));

    let kind = match trees.source {
        TreeSource::Upload { .. } => ActionKind::Import,
        TreeSource::Subtree { .. } => ActionKind::Copy,
    };
    let transfer = TransferDraft::new(kind, Some(trees.source.clone()), trees.target.to_string());

    let target = transfer.to.clone();
    let disabled_reason = move || match is_equal {
        true => Some("There are no differences.".to_owned()),
        false => cluster.action_disabled_reason(&target, Permission::Create),
    };
    let file = transfer.from.clone().zip(comparison.file_name.clone());
    let open_dialog = move || {
        reviews.imported_file.set_value(file.clone());
        reviews.transfer.set(Some(transfer.clone()));
    };
    let copy = guarded_button(
        "compare-copy",
        "Copy to target…",
        disabled_reason,
        open_dialog,
    );

    let next_page = comparison.next.map(|next| {
        button("compare-next", "Next page", move || {
            if let Some(route) = router.route_untracked() {
                router.navigate(route.with("after", &next.to_string()));
            }
        })
    });

    let source = text::tree_source(&trees.source, comparison.file_name.as_deref());
    let sides = format!("{source} → {}", visible_name(trees.target.as_str()));
    let head = view! { <span class="mono soft grow cut" title=sides.clone() data-testid="compared-sides">{sides.clone()}</span> {copy} };
    let content = view! { {comparison_view(trees, comparison)} {no_differences} {next_page} };
    section("Differences", head, content)
}
