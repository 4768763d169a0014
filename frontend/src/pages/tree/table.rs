//! The children of a directory with their values.

use leptos::prelude::*;
use zooscope_protocol::stream::view::ChildList;
use zooscope_protocol::{Child, ChildRange, ZnodePath};

use super::{name_filter, sort_order};
use crate::components::{
    Lines, ListHandle, dynamic, elapsed, highlighted, latest, live_data_text, name_text, rows_box,
    text_of, when,
};
use crate::format::{UNKNOWN, format_preview, format_size, or_unknown, readable_name};
use crate::lists::join_path;
use crate::panels::list::{
    Column, FIRST_ROWS, Row, RowCount, Table, cells, column_titles, grid, load_more_rows,
    row_attributes, truncated_note,
};
use crate::router::{Page, Router};
use crate::state::{use_view, views};
use crate::text;

const COLUMNS: &[Column<Row<Child>>] = &[
    Column::new("c-name fill mono", "Name", |child| {
        let name = Memo::new(move |_| Some(readable_name(&child.read().as_ref()?.name)));
        dynamic(move || name.get().map(|name| name_text(&name))).into_any()
    }),
    Column::new("c-value fill mono soft", "Value", |child| {
        live_data_text(text_of(child, value))
    }),
    Column::new("c-size right num", "Subtree size", |child: Row<Child>| {
        text_of(child, |child| {
            let size = text::lower_bound(child.is_partial, format_size(child.subtree_bytes));
            match child.left_out {
                Some(_) => "left out".to_owned(),
                None => or_unknown(child.has_stat().then_some(size)),
            }
        })
        .into_any()
    })
    .hint("The data of the znode and of all znodes below it"),
    Column::new("c-version right num", "Version", |child: Row<Child>| {
        highlighted(child, |child| {
            or_unknown(child.has_stat().then(|| child.version.to_string()))
        })
    })
    .narrow_prefix("version "),
    Column::new("c-changed right", "Changed", |child: Row<Child>| {
        // ZooKeeper's built-in znodes have no modification time.
        let changed = move || {
            child
                .read()
                .as_ref()
                .filter(|child| child.has_stat() && child.modified.0 > 0)
                .map(|child| child.modified)
        };

        view! { {elapsed(changed)} {dynamic(move || changed().map(|_| " ago"))} }.into_any()
    }),
];

fn value(child: &Child) -> String {
    match &child.value {
        Some(value) if child.readable => format_preview(&value.0),
        _ if !child.readable => "no read access".to_owned(),
        _ => UNKNOWN.to_owned(),
    }
}

/// Renders the table of children, with the same order and filter as the tree. It renders nothing if
/// there are no children.
pub(crate) fn children_table(parent: ZnodePath) -> AnyView {
    let router = expect_context::<Router>();
    let limit = RwSignal::new(FIRST_ROWS);
    let sort = sort_order();
    let parent_path = parent.to_string();

    let view = use_view(move || {
        let query = name_filter(router);
        let first = ChildRange::first(parent.clone(), limit.get());

        let range = ChildRange {
            query,
            sort: sort.get(),
            values: true,
            ..first
        };
        views::Children(range)
    });

    let names = view.select(move |list: &ChildList| {
        list.rows
            .iter()
            .map(|child| child.name.clone())
            .collect::<Vec<_>>()
    });

    let total = view.select(|list: &ChildList| list.total);
    let has_children =
        view.select(move |list: &ChildList| list.stat.is_some_and(|stat| stat.num_children > 0));
    let handle = ListHandle::new();
    let ordered = handle.stable_order(names, move || view.source());
    let count = Memo::new(move |_| ordered.read().keys.len());
    load_more_rows(limit, handle, move || RowCount {
        loaded: names.with(Vec::len),
        total: total.get(),
    });

    let row = move |name: String, index: Signal<usize>| {
        let path = join_path(&parent_path, &name);
        let find =
            move |list: &ChildList| list.rows.iter().find(|child| child.name == name).cloned();
        let child = latest(move || view.read(&find).flatten());
        let page = StoredValue::new(Page::Tree(Some(path.clone())));
        let open = move || router.open_beside(page.get_value());

        view! {
            <div class="row" {..row_attributes("child-row", index, open)} data-path=path>
                {cells(COLUMNS, child)}
            </div>
        }
        .into_any()
    };

    let sizes = move || {
        view.read(|list: &ChildList| {
            let count = list.stat.map_or(0, |stat| stat.num_children.unsigned_abs());
            let children = text::many(count.into(), "child", "children");
            let znodes = text::many(list.descendants, "znode", "znodes");
            let znodes = text::lower_bound(list.is_partial, znodes);
            let size = text::lower_bound(list.is_partial, format_size(list.subtree_bytes));
            format!("{children} · all levels: {znodes}, {size}")
        })
    };

    let truncated = move || {
        truncated_note(RowCount {
            loaded: count.get(),
            total: total.get(),
        })
    };

    let rows = move || {
        let table = Table {
            class: "t-children",
            lines: Lines::ByWidth,
            label: "Children",
            head: column_titles(COLUMNS),
        };
        let rows = grid(handle, table, ordered, row.clone());
        view! { {rows_box("", count, rows)} {dynamic(truncated)} }
    };

    let content = move || {
        view! { <p class="quiet num footnote">{dynamic(sizes)}</p> {rows()} }
    };
    when(move || has_children.get(), content).into_any()
}
