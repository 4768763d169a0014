//! The differences between a source tree and a target subtree, for the Compare page and for plans.

use leptos::prelude::*;
use zooscope_protocol::AclEntry;
use zooscope_protocol::compare::{
    ComparedZnode, Comparison, DifferenceKind, ZnodeContent, ZnodeDifference,
};

use crate::api::{self, ComparedTrees};
use crate::components::{
    Icon, data_change, data_diff, dialog_section, dynamic, error_message, figure, footnote, icon,
    path_text, skeleton, when,
};
use crate::format::format_number;
use crate::state::{Load, use_fetch};
use crate::text;

/// The totals, and a row for each difference of the page.
pub(crate) fn comparison_view(trees: ComparedTrees, comparison: &Comparison) -> AnyView {
    let counts = comparison.counts;
    let total = |name, count: u64| figure(name, None, format_number(count));
    let unknown = (counts.unknown > 0).then(|| total("Not comparable", counts.unknown));

    let trees = StoredValue::new(trees);
    let rows = comparison.items.iter();
    let rows = rows.map(|difference| difference_row(trees, difference));

    view! {
        <div class="comparison" data-testid="comparison">
            <dl class="figures">
                {total("Only in source", counts.only_in_source)}
                {total("Different", counts.different)}
                {total("Only in target", counts.only_in_target)}
                {total("Same", counts.same)}
                {unknown}
            </dl>
            {(!comparison.acls_compared).then(|| footnote("ACLs were not compared."))}
            {rows.collect_view()}
        </div>
    }
    .into_any()
}

/// Loads both sides of the znode when it is opened.
fn difference_row(trees: StoredValue<ComparedTrees>, difference: &ZnodeDifference) -> AnyView {
    let label = match difference.kind {
        DifferenceKind::OnlyInSource => "only in source",
        DifferenceKind::OnlyInTarget => "only in target",
        DifferenceKind::Data => "different data",
        DifferenceKind::Acl => "different ACL",
        DifferenceKind::DataAndAcl => "different data and ACL",
        DifferenceKind::Unknown => "masked or unreadable",
    };

    let path = difference.path.to_string();
    let was_opened = RwSignal::new(false);
    let loaded_path = path.clone();
    let sides = move || znode_sides(trees.get_value(), loaded_path.clone());

    view! {
        <details class="difference" data-testid="difference" data-path=path.clone() on:toggle=move |_| was_opened.set(true)>
            <summary>
                {icon(Icon::CHEVRON)}
                <span class="mono grow">{path_text(&path)}</span>
                <span class="soft">{label}</span>
            </summary>
            {when(move || was_opened.get(), sides)}
        </details>
    }
    .into_any()
}

fn znode_sides(trees: ComparedTrees, path: String) -> AnyView {
    let znode = use_fetch(
        || Some(()),
        move |()| api::compared_znode(trees.clone(), path.clone()),
    );

    dynamic(move || {
        znode.with(|load| match load {
            Load::Pending => skeleton(2),
            Load::Failed(error) => error_message(&error.message()).into_any(),
            Load::Ready(znode) => znode_diff(znode),
        })
    })
    .into_any()
}

fn znode_diff(znode: &ComparedZnode) -> AnyView {
    let source = znode.source.as_ref();
    let target = znode.target.as_ref();
    let has_both = source.is_some() && target.is_some();
    let sides = || source.into_iter().chain(target);

    if sides().next().is_none() {
        return footnote("This znode no longer exists on either side.");
    }

    let data = if sides().any(|side| side.data.is_none()) {
        footnote("The data is masked or unreadable.")
    } else {
        data_change(
            target.and_then(|side| side.data.as_ref()),
            source.and_then(|side| side.data.as_ref()),
        )
    };

    let [before, after] = [target, source].map(acl_text);
    let is_acl_known = sides().all(|side| side.acl.is_some());
    let acl = (is_acl_known && before != after)
        .then(|| dialog_section("ACL", data_diff(before.as_bytes(), after.as_bytes())));

    let title = match has_both {
        true => "Data (− target, + source)",
        false => "Data",
    };
    view! { {dialog_section(title, data)} {acl} }.into_any()
}

/// One line for each entry. Empty without the znode.
fn acl_text(side: Option<&ZnodeContent>) -> String {
    let line = |entry: &AclEntry| {
        let permissions = text::permissions(entry.permissions);
        format!("{}:{} · {permissions}\n", entry.scheme, entry.id)
    };

    let acl = side.and_then(|side| side.acl.as_ref());
    acl.into_iter().flatten().map(line).collect()
}
