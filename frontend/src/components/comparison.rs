//! The differences between a source tree and a target subtree, for the Compare page and for plans.

use leptos::prelude::*;
use zooscope_protocol::api::request::CompareZnodeRequest;
use zooscope_protocol::tree::compare::{
    ComparedZnode, Comparison, DifferenceKind, TreeSource, ZnodeContent, ZnodeDifference,
};
use zooscope_protocol::{AclEntry, ZnodePath};

use crate::api::{self, ComparedTrees};
use crate::components::{
    Icon, data_change, data_diff, dialog_section, dynamic, error_message, figure, footnote, icon,
    path_text, skeleton, when,
};
use crate::format::{Charset, format_number};
use crate::state::{Fetch, Load, use_fetch};
use crate::text;

/// Renders the totals of a comparison, and a row for each difference on the current page of
/// results.
pub(crate) fn comparison_view(trees: ComparedTrees, comparison: &Comparison) -> AnyView {
    let trees = StoredValue::new(trees);
    let rows = comparison.items.iter();
    let rows = rows.map(|difference| difference_row(trees, difference));

    view! { <div class="comparison">{comparison_totals(comparison)} {rows.collect_view()}</div> }
        .into_any()
}

pub(crate) fn comparison_totals(comparison: &Comparison) -> AnyView {
    let counts = comparison.counts;
    let total = |name, count: u64| figure(name, None, format_number(count));
    let if_any = |name, count| (count > 0).then(|| total(name, count));

    view! {
        <div class="comparison-totals" data-testid="comparison">
            <dl class="figures">
                {total("Only in source", counts.only_in_source)}
                {total("Different", counts.different)}
                {total("Only in target", counts.only_in_target)}
                {total("Same", counts.same)}
                {if_any("Lower counter", counts.lower_counter)}
                {if_any("Not comparable", counts.unknown)}
                {if_any("Subtrees left out", counts.left_out)}
            </dl>
            {(!comparison.acls_compared).then(|| footnote("ACLs were not compared."))}
        </div>
    }
    .into_any()
}

fn difference_row(trees: StoredValue<ComparedTrees>, difference: &ZnodeDifference) -> AnyView {
    let label = match difference.kind {
        DifferenceKind::OnlyInSource => "+ only in source",
        DifferenceKind::OnlyInTarget => "− only in target",
        DifferenceKind::Data => "different data",
        DifferenceKind::Acl => "different ACL",
        DifferenceKind::DataAndAcl => "different data and ACL",
        DifferenceKind::Counter => "lower sequence counter",
        DifferenceKind::Unknown => "masked or unreadable",
        DifferenceKind::LeftOut => "children left out",
    };

    let class = match difference.kind {
        DifferenceKind::OnlyInSource => "only-in-source",
        DifferenceKind::OnlyInTarget => "only-in-target",
        _ => "in-both",
    };

    let path = difference.path.clone();
    let shown_path = existing_path(&trees.read_value(), difference);
    let explanation = match difference.kind {
        DifferenceKind::Counter => Some(
            "New sequential children get lower numbers in the target. A copy raises the counter.",
        ),
        DifferenceKind::LeftOut => Some(
            "The znodes below it are left out on at least one side. They were not compared, and may differ.",
        ),
        _ => None,
    };

    let row = znode_row(&shown_path, label.to_owned(), move || {
        if let Some(explanation) = explanation {
            return footnote(explanation);
        }

        let cluster = trees.read_value().cluster.clone();
        let request = znode_request(trees.get_value(), path.clone());
        let znode = use_fetch(
            move || Some((cluster.clone(), request.clone())),
            |(cluster, request)| async move { api::read(&cluster, &request).await },
        );

        loaded(znode, |znode: &ComparedZnode| {
            znode_diff(
                znode.target.as_ref(),
                znode.source.as_ref(),
                "Data (− target, + source)",
            )
        })
    });

    view! { <div class=class>{row}</div> }.into_any()
}

/// Returns a path at which the znode of a difference really exists. The server names each
/// difference by its path in the target, even if the znode exists only in the source.
fn existing_path(trees: &ComparedTrees, difference: &ZnodeDifference) -> ZnodePath {
    let in_source = match (&trees.source, difference.kind) {
        (TreeSource::Subtree { path, .. }, DifferenceKind::OnlyInSource) => {
            difference.path.rebased(&trees.target, path)
        }
        _ => None,
    };
    in_source.unwrap_or_else(|| difference.path.clone())
}

/// Builds the request that compares one znode. `znode` is its path in the target.
fn znode_request(trees: ComparedTrees, znode: ZnodePath) -> CompareZnodeRequest {
    let without_source = CompareZnodeRequest {
        path: trees.target,
        source: None,
        source_cluster: None,
        upload: None,
        znode,
    };

    match trees.source {
        TreeSource::Upload { upload } => CompareZnodeRequest {
            upload: Some(upload),
            ..without_source
        },
        TreeSource::Subtree { cluster, path } => CompareZnodeRequest {
            source: Some(path),
            source_cluster: cluster,
            ..without_source
        },
    }
}

/// Renders a row that can be expanded. `content` is called when the row is opened for the first
/// time.
pub(crate) fn znode_row(
    path: &ZnodePath,
    label: String,
    content: impl Fn() -> AnyView + Send + Sync + 'static,
) -> AnyView {
    let path = path.to_string();
    let was_opened = RwSignal::new(false);

    view! {
        <details class="difference" data-testid="difference" data-path=path.clone() on:toggle=move |_| was_opened.set(true)>
            <summary>
                {icon(Icon::CHEVRON)}
                <span class="mono grow">{path_text(&path)}</span>
                <span class="soft">{label}</span>
            </summary>
            {when(move || was_opened.get(), content)}
        </details>
    }
    .into_any()
}

/// Renders the loaded value, a skeleton while it is loading, or the error.
pub(crate) fn loaded<T: Send + Sync + 'static>(
    fetch: Fetch<T>,
    show: impl Fn(&T) -> AnyView + Send + Sync + 'static,
) -> AnyView {
    dynamic(move || {
        fetch.with(|load| match load {
            Load::Pending => skeleton(2),
            Load::Failed(error) => error_message(&error.message()).into_any(),
            Load::Ready(value) => show(value),
        })
    })
    .into_any()
}

/// Renders the differences between two versions of a znode. `title` is the heading of the data
/// section if both versions exist.
pub(crate) fn znode_diff(
    before: Option<&ZnodeContent>,
    after: Option<&ZnodeContent>,
    title: &'static str,
) -> AnyView {
    let has_both = before.is_some() && after.is_some();
    let sides = || before.into_iter().chain(after);

    if sides().next().is_none() {
        return footnote("This znode no longer exists.");
    }

    let data = if sides().any(|side| side.data.is_none()) {
        footnote("The data is masked or unreadable.")
    } else {
        data_change(
            Charset::Utf8,
            before.and_then(|side| side.data.as_ref()),
            after.and_then(|side| side.data.as_ref()),
        )
    };

    let [old_acl, new_acl] = [before, after].map(acl_text);
    let is_acl_known = sides().all(|side| side.acl.is_some());
    let acl = (is_acl_known && old_acl != new_acl)
        .then(|| dialog_section("ACL", data_diff(old_acl.as_bytes(), new_acl.as_bytes())));

    let title = if has_both { title } else { "Data" };
    view! { {dialog_section(title, data)} {acl} }.into_any()
}

/// Returns the ACL with one line for each entry. The text is empty if the znode does not exist on
/// this side.
fn acl_text(side: Option<&ZnodeContent>) -> String {
    let line = |entry: &AclEntry| {
        let permissions = text::permissions(entry.permissions);
        format!("{}:{} · {permissions}\n", entry.scheme, entry.id)
    };

    let acl = side.and_then(|side| side.acl.as_ref());
    acl.into_iter().flatten().map(line).collect()
}
