//! Tables and list pages with a detail pane. A new column needs only an entry in the list's
//! `COLUMNS`.

use std::hash::Hash;

use leptos::attr::Attribute;
use leptos::prelude::*;
use zooscope_protocol::View;

use crate::browser::{after_dialog_closes, closest_target};
use crate::components::{
    FilterField, Icon, Lines, ListHandle, ListKind, ListState, dynamic, focus_selected_row, icon,
    latest, loading_state, no_matches, slice_rows, virtual_rows,
};
use crate::format::format_number;
use crate::router::{Page, Router, UrlOption};
use crate::state::views::{TypedView, ViewContent};
use crate::state::{ClusterState, ViewHandle, use_view};
use crate::text;

/// The number of rows that a list loads at first, which fills two screens or more. It should stay
/// small, because a busy list receives all loaded rows with each update, even those that are not
/// visible.
pub(crate) const FIRST_ROWS: u32 = 100;
pub(crate) const MAX_ROWS: u32 = View::MAX_ROWS;
/// More rows are loaded when fewer than this many are left below the visible ones.
pub(crate) const PRELOAD_ROWS: usize = 50;
/// The most columns of the two lists that have groups: locks and queues.
const GROUPED_COLUMN_COUNT: &str = "10";

/// The current data of a row. A row that leaves the list keeps its last data.
pub(crate) type Row<T> = Memo<Option<T>>;

/// One column of a table. `R` is the data of a row, either a plain value or a signal.
pub(crate) struct Column<R: 'static> {
    /// The CSS classes of the column. With `fill`, it takes a share of the remaining width. Special
    /// widths are defined in `lists.css`.
    class: &'static str,
    title: &'static str,
    hint: Option<&'static str>,
    is_title_visible: bool,
    /// The text before the value on narrow screens, which show no column titles.
    narrow_prefix: &'static str,
    /// The text after the value on narrow screens.
    narrow_suffix: &'static str,
    cell: fn(R) -> AnyView,
}

impl<R> Column<R> {
    pub(crate) const fn new(
        class: &'static str,
        title: &'static str,
        cell: fn(R) -> AnyView,
    ) -> Self {
        Self {
            class,
            title,
            hint: None,
            is_title_visible: true,
            narrow_prefix: "",
            narrow_suffix: "",
            cell,
        }
    }

    /// Creates a column whose title is visible only to screen readers.
    pub(crate) const fn untitled(
        class: &'static str,
        title: &'static str,
        cell: fn(R) -> AnyView,
    ) -> Self {
        Self {
            is_title_visible: false,
            ..Self::new(class, title, cell)
        }
    }

    pub(crate) const fn hint(self, hint: &'static str) -> Self {
        Self {
            hint: Some(hint),
            ..self
        }
    }

    pub(crate) const fn narrow_prefix(self, narrow_prefix: &'static str) -> Self {
        Self {
            narrow_prefix,
            ..self
        }
    }

    pub(crate) const fn narrow_suffix(self, narrow_suffix: &'static str) -> Self {
        Self {
            narrow_suffix,
            ..self
        }
    }
}

/// Describes a list page. `C` is the content of its view, and `T` one row.
pub(crate) struct List<C, T: Send + Sync + 'static> {
    pub(crate) class: &'static str,
    pub(crate) title: &'static str,
    pub(crate) row_testid: &'static str,
    /// The placeholder of the filter.
    pub(crate) filter_hint: &'static str,
    pub(crate) filter_label: &'static str,
    pub(crate) lines: Lines,
    pub(crate) columns: &'static [Column<Row<T>>],
    /// The keys of the loaded rows.
    pub(crate) keys: fn(&C) -> Vec<String>,
    /// The number of rows, including those that are not loaded.
    pub(crate) total: fn(&C) -> u32,
    pub(crate) find: fn(&C, &str) -> Option<T>,
    /// Returns the page for the row with the given key.
    pub(crate) page: fn(String) -> Page,
    /// Renders the page of a row beside the list.
    pub(crate) detail: fn(String) -> AnyView,
    pub(crate) row_class: fn(&T) -> &'static str,
    pub(crate) empty_state: fn() -> AnyView,
}

impl<C, T: Send + Sync> Clone for List<C, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<C, T: Send + Sync> Copy for List<C, T> {}

pub(crate) struct ListData<C> {
    pub(crate) view: ViewHandle<C>,
    pub(crate) limit: RwSignal<u32>,
    pub(crate) query: Memo<String>,
}

impl<C> Clone for ListData<C> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<C> Copy for ListData<C> {}

pub(crate) fn use_list<V: TypedView>(
    view: impl Fn(String, u32) -> V + Send + Sync + 'static,
) -> ListData<V::Content> {
    let router = expect_context::<Router>();
    let limit = RwSignal::new(FIRST_ROWS);
    let query = Memo::new(move |_| router.query("q").trim().to_owned());
    let view = use_view(move || view(query.get(), limit.get()));
    ListData { view, limit, query }
}

/// The extra content that a list adds to the head of its page.
pub(crate) struct ListHead {
    /// The controls that stand before the filter.
    pub(crate) tools: Option<AnyView>,
    /// The notes that stand below the filter.
    pub(crate) notes: Option<AnyView>,
}

pub(crate) fn list_page<C: ViewContent, T: Clone + PartialEq + Send + Sync + 'static>(
    list: List<C, T>,
    data: ListData<C>,
    ListHead { tools, notes }: ListHead,
) -> AnyView {
    let router = expect_context::<Router>();
    let ListData { view, limit, query } = data;
    let keys = Memo::new(move |_| view.read(list.keys).unwrap_or_default());
    let total = Memo::new(move |_| view.read(list.total));

    let handle = ListHandle::new();
    let ordered = handle.stable_order(keys, move || view.source());
    let count = move || RowCount {
        loaded: keys.with(Vec::len),
        total: total.get().unwrap_or(0),
    };
    load_more_rows(limit, handle, count);

    let selected = Memo::new(move |_| {
        let route = router.route()?;
        let (_, key) = route.page.parameter()?;
        Some(key.to_owned())
    });

    let row = move |key, index| list_row(list, view, selected, key, index);

    let state = Memo::new(move |_| {
        let row_count = total.get().unwrap_or(0) as usize;
        ListState::of(*view, row_count).filtered_if(!query.read().is_empty())
    });

    let rows = move || match state.get() {
        ListState::Loading => untrack(|| loading_state(*view, 12)),
        ListState::Empty => (list.empty_state)(),
        ListState::NoMatch => no_matches("q"),
        ListState::Rows => untrack(|| {
            let table = Table {
                class: list.class,
                label: list.title,
                lines: list.lines,
                head: column_titles(list.columns),
            };
            grid(handle, table, ordered, row)
        }),
    };

    let has_evidence = expect_context::<ClusterState>().has_evidence;
    let number = move || {
        let total = total.get()?;
        if state.get() == ListState::Loading || !has_evidence.get() {
            return None;
        }

        Some(format_number(u64::from(total)))
    };

    let truncated = move || truncated_note(count());

    let page = view! {
        <section class="page" aria-label=list.title>
            <header class="page-head">
                <h1 class="page-title">{list.title} <span class="count num">{dynamic(number)}</span></h1>
                <span class="spacer"></span>
                {tools}
                <FilterField hint=list.filter_hint label=list.filter_label/>
                {notes}
            </header>
            {dynamic(rows)}
            {dynamic(truncated)}
        </section>
    };

    split_page(page.into_any(), selected, list.detail)
}

fn list_row<C: ViewContent, T: Clone + PartialEq + Send + Sync + 'static>(
    list: List<C, T>,
    view: ViewHandle<C>,
    selected: Memo<Option<String>>,
    key: String,
    index: Signal<usize>,
) -> AnyView {
    let router = expect_context::<Router>();
    let wanted = key.clone();
    let row = latest(move || {
        view.read(|content: &C| (list.find)(content, &wanted))
            .flatten()
    });

    let page = (list.page)(key.clone());
    let (path, session) = match &page {
        Page::Session(id) => (None, Some(id.clone())),
        _ => (Some(key.clone()), None),
    };

    let is_selected = Memo::new(move |_| selected.read().as_ref() == Some(&key));
    let class = move || {
        let class = row.read().as_ref().map_or("", list.row_class);
        if is_selected.get() {
            format!("row chosen {class}")
        } else {
            format!("row {class}")
        }
    };

    let page = StoredValue::new(page);
    let open = move || router.open_beside(page.get_value());

    view! {
        <div
            {..row_attributes(list.row_testid, index, open)}
            class=class
            data-path=path
            data-session=session
            aria-selected=move || is_selected.get().to_string()
        >
            {cells(list.columns, row)}
        </div>
    }
    .into_any()
}

/// A list with the page of its selected row beside it.
pub(crate) fn split_page(
    list: AnyView,
    selected: Memo<Option<String>>,
    detail: fn(String) -> AnyView,
) -> AnyView {
    // When the search dialog closes, it returns the focus to the row that had it before. That row
    // may no longer be the selected one.
    Effect::new(move || {
        selected.with(|_| ());
        after_dialog_closes(focus_selected_row);
    });

    let detail = dynamic(move || selected.get().map(detail));
    view! { <div class="split" class:open=move || selected.read().is_some()>{list} {detail}</div> }
        .into_any()
}

/// The head of a page beside a list.
pub(crate) fn detail_head(
    title: impl IntoView + 'static,
    buttons: impl IntoView + 'static,
    facts: impl IntoView + 'static,
) -> AnyView {
    let router = expect_context::<Router>();

    view! {
        <header class="page-head">
            {back_link(router)}
            {title}
            <span class="spacer"></span>
            {buttons}
            <button
                type="button"
                class="icon-button"
                aria-label="Close"
                title="Close"
                data-key="Escape"
                on:click=move |_| router.close_beside()
            >
                {icon(Icon::CLOSE)}
            </button>
            <p class="dots soft">{facts}</p>
        </header>
    }
    .into_any()
}

pub(crate) fn back_link(router: Router) -> AnyView {
    let href = move || router.route().map(|route| route.list().href());
    view! { <a class="back-link icon-button" href=href aria-label="Back to the list">{icon(Icon::BACK)}</a> }
        .into_any()
}

pub(crate) fn column_titles<R>(columns: &[Column<R>]) -> AnyView {
    let title = |column: &Column<R>| {
        let hidden = if column.is_title_visible {
            ""
        } else {
            "hidden-label"
        };

        view! {
            <span class=column.class role="columnheader" title=column.hint>
                <span class=hidden>{column.title}</span>
            </span>
        }
    };

    view! { <div class="row head" role="row" aria-rowindex="1">{columns.iter().map(title).collect_view()}</div> }
        .into_any()
}

pub(crate) struct Table {
    pub(crate) class: &'static str,
    /// The label of the table for screen readers.
    pub(crate) label: &'static str,
    /// The row with the titles of the columns.
    pub(crate) head: AnyView,
    pub(crate) lines: Lines,
}

/// A table with one row for each key. Only the visible rows are rendered.
pub(crate) fn grid<K: Clone + Eq + Hash + Send + Sync + 'static>(
    handle: ListHandle,
    Table {
        class,
        label,
        head,
        lines,
    }: Table,
    keys: Memo<impl AsRef<[K]> + Send + Sync + 'static>,
    row: impl Fn(K, Signal<usize>) -> AnyView + Clone + Send + Sync + 'static,
) -> AnyView {
    let count = Memo::new(move |_| keys.with(|keys| keys.as_ref().len()));
    let slice = move |range| keys.with(|keys| slice_rows(keys.as_ref(), range));
    let kind = ListKind {
        role: "grid",
        class,
        label,
        lines,
    };

    virtual_rows(handle, kind, head, count, slice, row).into_any()
}

pub(crate) fn cells<R: Clone>(columns: &[Column<R>], row: R) -> Vec<AnyView> {
    let label = |label: &'static str| {
        (!label.is_empty()).then(|| view! { <span class="only-narrow quiet">{label}</span> })
    };

    let cell = |column: &Column<R>| {
        let prefix = label(column.narrow_prefix);
        let suffix = label(column.narrow_suffix);
        let value = (column.cell)(row.clone());
        view! { <span class=column.class role="gridcell">{prefix} {value} {suffix}</span> }
            .into_any()
    };
    columns.iter().map(cell).collect()
}

/// Returns the attributes of a row that opens on a click or on Enter. Links inside the row keep
/// their own target. The ARIA index is `index + 2`, because it counts from 1 and includes the row
/// of titles.
pub(crate) fn row_attributes(
    testid: &'static str,
    index: Signal<usize>,
    open: impl Fn() + Clone + 'static,
) -> impl Attribute {
    let open_by_key = open.clone();

    view! {
        <{..}
            role="row"
            tabindex="0"
            data-row=""
            data-testid=testid
            aria-rowindex=move || (index.get() + 2).to_string()
            on:click=move |event: web_sys::MouseEvent| {
                if closest_target(&event, "a").is_none() {
                    open();
                }
            }
            on:keydown=move |event: web_sys::KeyboardEvent| {
                if event.key() == "Enter" && closest_target(&event, "a").is_none() {
                    open_by_key();
                }
            }
        />
    }
}

#[derive(Clone, Copy)]
pub(crate) struct RowCount {
    pub(crate) loaded: usize,
    pub(crate) total: u32,
}

/// Renders the note below a list that has more rows than the server sends.
pub(crate) fn truncated_note(RowCount { loaded, total }: RowCount) -> Option<AnyView> {
    (loaded == MAX_ROWS as usize && total > MAX_ROWS)
        .then(|| view! { <p class="footnote">{text::shown_of(loaded, total)}</p> }.into_any())
}

/// Raises the limit when the user scrolls near the end.
pub(crate) fn load_more_rows(
    limit: RwSignal<u32>,
    handle: ListHandle,
    count: impl Fn() -> RowCount + 'static,
) {
    Effect::new(move || {
        let RowCount { loaded, total } = count();
        let current = limit.get_untracked();
        // The limit is raised only after the rows for the current limit have arrived.
        let has_more = loaded as u32 == current && total > current && current < MAX_ROWS;

        if has_more && handle.range.get().end + PRELOAD_ROWS > loaded {
            limit.set((current * 3).min(MAX_ROWS));
        }
    });
}

/// Renders a column title that sorts the table. A second click returns to the default order, which
/// is the first of `sorts`. Only paths are sorted in ascending order.
pub(crate) fn sortable_title<T: Copy + PartialEq + Send + Sync + 'static>(
    class: &'static str,
    title: &'static str,
    sort: T,
    sorts: &'static [UrlOption<T>],
) -> AnyView {
    let router = expect_context::<Router>();
    let option = sorts.iter().find(|option| option.value == sort);
    let is_chosen = Memo::new(move |_| router.option("sort", sorts) == sort);

    let choose = move |_| {
        let next = option.filter(|_| !is_chosen.get_untracked());
        router.set_query("sort", next.map_or("", |option| option.in_url));
    };
    let direction = if option.is_some_and(|option| option.in_url == "path") {
        "ascending"
    } else {
        "descending"
    };

    view! {
        <span class=class role="columnheader" aria-sort=move || is_chosen.get().then_some(direction)>
            <button type="button" class="sort" title=option.map(|option| option.label) on:click=choose>
                {title} {icon(Icon::CHEVRON)}
            </button>
        </span>
    }
    .into_any()
}

/// A row with one cell across all columns.
pub(crate) fn wide_row(
    class: &'static str,
    testid: &'static str,
    index: Signal<usize>,
    content: AnyView,
) -> AnyView {
    view! {
        <div class=class role="row" data-testid=testid aria-rowindex=move || (index.get() + 2).to_string()>
            <div class="c-wide" role="gridcell" aria-colspan=GROUPED_COLUMN_COUNT>{content}</div>
        </div>
    }
    .into_any()
}

/// Renders the heading of a group of rows, as the button that folds and unfolds them.
pub(crate) fn fold_button(
    key: &'static str,
    is_open: Memo<bool>,
    title: Signal<&'static str>,
    size: Memo<Option<String>>,
    toggle: impl Fn() + 'static,
) -> AnyView {
    view! {
        <button
            type="button"
            class="fold"
            data-testid=format!("fold-{key}")
            aria-expanded=move || is_open.get().to_string()
            on:click=move |_| toggle()
        >
            {icon(Icon::CHEVRON)}
            <span class="strong">{title}</span>
            <span class="quiet num">{size}</span>
        </button>
    }
    .into_any()
}
