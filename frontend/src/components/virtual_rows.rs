//! Long lists that render only their visible rows.

use std::hash::Hash;
use std::ops::Range;
use std::time::Duration;

use leptos::attr::Attribute;
use leptos::html::Div;
use leptos::prelude::*;
use wasm_bindgen::JsCast;
use wasm_bindgen::closure::Closure;

use crate::browser::{self, is_inside, scoped_timeout, set_focus, sibling};
use crate::components::keyed_rows;
use crate::lists::{OrderInput, StableOrder, scroll_to, visible};
use crate::state::{Stream, browser_time_ms};

/// A list that is narrower than this many pixels has two lines per row.
const NARROW_WIDTH: f64 = 620.0;
/// The row heights here must match those in the style sheet.
const ONE_LINE_HEIGHT: f64 = 32.0;
const DENSE_LINE_HEIGHT: f64 = 24.0;
const DENSE_LINE_HEIGHT_ON_PHONES: f64 = 40.0;
const CHART_LINE_HEIGHT: f64 = 40.0;
const DETAIL_LINE_HEIGHT: f64 = 46.0;
const TWO_LINE_HEIGHT: f64 = 56.0;
const LANE_HEIGHT: f64 = 38.0;
const SELECTED_ROW: &str = "[data-row][aria-selected=true]";

/// The size of an element, in pixels.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Size {
    pub(super) width: f64,
    height: f64,
}

#[derive(Clone, Copy)]
pub(crate) struct ListHandle {
    pub(crate) container: NodeRef<Div>,
    row_height: RwSignal<f64>,
    pub(crate) range: RwSignal<Range<usize>>,
    /// Whether the pointer or the focus is in the list.
    paused: RwSignal<bool>,
    has_groups: bool,
}

impl ListHandle {
    pub(crate) fn new() -> Self {
        Self {
            container: NodeRef::new(),
            row_height: RwSignal::new(ONE_LINE_HEIGHT),
            range: RwSignal::new(0..0),
            paused: RwSignal::new(false),
            has_groups: false,
        }
    }

    /// Creates the handle for a list in which some rows are headings.
    pub(crate) fn with_groups() -> Self {
        Self {
            has_groups: true,
            ..Self::new()
        }
    }

    /// Returns the order in which to show the rows of `keys`. It follows `keys` with a delay, so
    /// that rows do not jump around while the user reads them. `source` identifies what the list
    /// shows, such as its filter.
    pub(crate) fn stable_order<K, S>(
        self,
        keys: Memo<Vec<K>>,
        source: impl Fn() -> S + Send + Sync + 'static,
    ) -> Memo<StableOrder<K, S>>
    where
        K: Clone + Eq + Hash + Send + Sync + 'static,
        S: PartialEq + Send + Sync + 'static,
    {
        let stream = expect_context::<Stream>();
        // The order says when it wants to be computed again. The effect below waits that long and
        // then increases `ticks`, which the memo reads.
        let ticks = RwSignal::new(0_u32);
        let order = Memo::new(move |before: Option<&StableOrder<K, S>>| {
            let source = source();
            let paused = self.paused.get();
            let visible = self.range.get_untracked();
            let now = browser_time_ms();
            let tick = ticks.get();

            let keys = keys.read();
            let input = OrderInput {
                keys: keys.as_slice(),
                source,
                paused,
                has_groups: self.has_groups,
                is_page_busy: stream.is_busy(),
                visible,
                now,
                tick,
            };
            StableOrder::next(before, input)
        });

        Effect::new(move || {
            // Tracking the ticks makes this effect run again even if the order has not changed.
            ticks.track();
            let tick = move || {
                let _ = ticks.try_update(|ticks| *ticks = ticks.wrapping_add(1));
            };

            match order.with(|order| order.next_update_ms) {
                Some(0) => {
                    if let Ok(frame) = request_animation_frame_with_handle(tick) {
                        on_cleanup(move || frame.cancel());
                    }
                }
                Some(wait) => scoped_timeout(tick, Duration::from_millis(wait.unsigned_abs())),
                None => {}
            }
        });

        order
    }

    /// Returns the attributes for the list's container. They pause [`Self::stable_order`] while the
    /// pointer or the focus is inside it.
    pub(crate) fn attributes(self) -> impl Attribute {
        let focus_left = move |event: web_sys::FocusEvent| {
            // The list may lose the focus after it was removed.
            if !is_inside(self.container, event.related_target()) {
                let _ = self.paused.try_set(false);
            }
        };

        view! {
            <{..}
                on:pointerenter=move |event: web_sys::PointerEvent| self.paused.set(event.pointer_type() == "mouse")
                on:pointerleave=move |_| self.paused.set(false)
                on:focusin=move |_| self.paused.set(true)
                on:focusout=focus_left
            />
        }
    }

    /// Whether the rows must keep their positions. Reactive.
    pub(crate) fn is_paused(self) -> bool {
        self.paused.get()
    }

    pub(crate) fn reveal(self, index: usize) {
        let Some(element) = self.container.try_get_untracked().flatten() else {
            return;
        };

        let row_height = self.row_height.get_untracked();
        let top = f64::from(element.scroll_top());
        let height = f64::from(element.client_height());

        if let Some(top) = scroll_to(index, row_height, top, height) {
            element.set_scroll_top(top as i32);
        }
    }

    pub(crate) fn to_top(self) {
        if let Some(element) = self.container.get_untracked() {
            element.set_scroll_top(0);
        }
    }
}

#[derive(Clone, Copy)]
pub(crate) struct ListKind {
    pub(crate) role: &'static str,
    pub(crate) class: &'static str,
    pub(crate) label: &'static str,
    pub(crate) lines: Lines,
}

/// How many lines a row has.
#[derive(Clone, Copy)]
pub(crate) enum Lines {
    /// A row has one line of reduced height, except on phones.
    Dense,
    /// A row has one line, or two on a narrow screen.
    ByWidth,
    /// Like `ByWidth`, with room for a chart.
    WithChart,
    /// Like `ByWidth`, with room for a line of small print.
    WithDetail,
    Two,
    /// A row is a lane of a chart, with room for two short lines.
    Lane,
}

/// Renders the visible rows of a long list. `slice` returns the keys of a range of rows. Each row
/// is rendered only once, so it must read its data from signals.
pub(crate) fn virtual_rows<K: Clone + Eq + Hash + Send + Sync + 'static>(
    handle: ListHandle,
    kind: ListKind,
    head: AnyView,
    count: Memo<usize>,
    slice: impl Fn(Range<usize>) -> Vec<K> + Send + Sync + 'static,
    render: impl Fn(K, Signal<usize>) -> AnyView + Send + Sync + 'static,
) -> impl IntoView {
    let rows = move |range: Memo<Range<usize>>| {
        let row = move |key: K, index: ReadSignal<usize>| {
            let index_in_list = Signal::derive(move || range.read().start + index.get());
            render(key, index_in_list)
        };
        keyed_rows(move || slice(range.get()), row)
    };

    scroll_container(handle, kind, head, count, Box::new(rows))
}

/// Renders the scrolling container, in which `rows` renders the visible range. This function is not
/// generic over the rows, to keep the program small.
fn scroll_container(
    handle: ListHandle,
    kind: ListKind,
    head: AnyView,
    count: Memo<usize>,
    rows: Box<dyn FnOnce(Memo<Range<usize>>) -> AnyView>,
) -> impl IntoView {
    // Until the container has been measured, it is assumed to be wide and about as high as a
    // window.
    let size = RwSignal::new(Size {
        width: f64::MAX,
        height: 800.0,
    });
    let top = RwSignal::new(0.0);

    let row_height = Memo::new(move |_| {
        let is_narrow = size.get().width < NARROW_WIDTH;
        match kind.lines {
            Lines::Two => TWO_LINE_HEIGHT,
            Lines::Dense if browser::is_narrow() => DENSE_LINE_HEIGHT_ON_PHONES,
            Lines::Dense => DENSE_LINE_HEIGHT,
            Lines::Lane => LANE_HEIGHT,
            Lines::ByWidth | Lines::WithChart | Lines::WithDetail if is_narrow => TWO_LINE_HEIGHT,
            Lines::WithDetail => DETAIL_LINE_HEIGHT,
            Lines::WithChart => CHART_LINE_HEIGHT,
            Lines::ByWidth => ONE_LINE_HEIGHT,
        }
    });
    Effect::new(move || handle.row_height.set(row_height.get()));

    let range =
        Memo::new(move |_| visible(count.get(), row_height.get(), top.get(), size.get().height));
    Effect::new(move || handle.range.set(range.get()));
    observe_size(handle.container, size);

    let scrolled = move |_| {
        if let Some(element) = handle.container.try_get_untracked().flatten() {
            top.set(f64::from(element.scroll_top()));
        }
    };

    let tabindex = match kind.role {
        // If the rows take no focus, the container must take it, so that the keyboard can scroll
        // it.
        "group" => Some("0"),
        // The container of a tree holds the focus while the tree scrolls to another row.
        "tree" => Some("-1"),
        _ => None,
    };

    view! {
        <div
            {..handle.attributes()}
            class=format!("rows {}", kind.class)
            role=kind.role
            aria-label=kind.label
            aria-rowcount=move || (kind.role == "grid").then(|| (count.get() + 1).to_string())
            tabindex=tabindex
            node_ref=handle.container
            on:scroll=scrolled
        >
            {head}
            <div
                class="rows-space"
                role="presentation"
                style:height=move || format!("{}px", count.get() as f64 * row_height.get())
            >
                <div
                    class="rows-window"
                    role="presentation"
                    style:transform=move || format!("translateY({}px)", range.get().start as f64 * row_height.get())
                >
                    {rows(range)}
                </div>
            </div>
        </div>
    }
}

/// Wraps a list that is on a scrolling page. The box grows with its rows, up to a limit in the
/// style sheet.
pub(crate) fn rows_box(
    class: &'static str,
    count: Memo<usize>,
    rows: impl IntoView + 'static,
) -> AnyView {
    let height = move || {
        format!(
            "calc({} * var(--line-height) + var(--head-height))",
            count.get()
        )
    };

    view! { <div class=format!("rows-box {class}") style:height=height>{rows.into_any()}</div> }
        .into_any()
}

pub(super) fn observe_size(element: NodeRef<Div>, size: RwSignal<Size>) {
    let observer = StoredValue::new_local(None::<(web_sys::ResizeObserver, Closure<dyn FnMut()>)>);

    Effect::new(move || {
        let Some(element) = element.get() else { return };

        let measured = element.clone();
        let measure = move || {
            let now = Size {
                width: f64::from(measured.client_width()),
                height: f64::from(measured.client_height()),
            };

            // A hidden list has a width of 0. It keeps its last size instead.
            if now.width > 0.0 {
                // The size is stored in any case, but its readers are notified only if it has
                // changed.
                let _ = size.try_maybe_update(|size| (std::mem::replace(size, now) != now, ()));
            }
        };

        measure();
        let changed = Closure::<dyn FnMut()>::new(measure);

        if let Ok(resize_observer) = web_sys::ResizeObserver::new(changed.as_ref().unchecked_ref())
        {
            resize_observer.observe(&element);
            observer.set_value(Some((resize_observer, changed)));
        }
    });

    on_cleanup(move || {
        let _ = observer.try_update_value(|observer| {
            if let Some((resize_observer, changed)) = observer.take() {
                resize_observer.disconnect();
                drop(changed);
            }
        });
    });
}

pub(crate) fn focused_row() -> Option<web_sys::Element> {
    document()
        .active_element()?
        .closest("[data-row]")
        .ok()
        .flatten()
}

/// Moves the focus to the next or previous row. If no row has the focus, it focuses the selected
/// row, or else the first.
pub(crate) fn focus_next_row(forward: bool) -> bool {
    let current = focused_row();
    let next = match &current {
        // The headings of groups take no focus.
        Some(row) => std::iter::successors(sibling(row, forward), |row| sibling(row, forward))
            .find(|row| row.has_attribute("data-row")),
        None => visible_row(SELECTED_ROW).or_else(|| visible_row("[data-row]")),
    };

    let has_rows = current.is_some() || next.is_some();
    set_focus(next);
    has_rows
}

/// Moves the focus to the selected row if another row of the list beside the open page has it.
/// Otherwise shortcuts would act on that other row.
pub(crate) fn focus_selected_row() {
    let is_other = |row: &web_sys::Element| {
        let selector = ".split.open > .page:first-child [aria-selected=false]";
        row.matches(selector).unwrap_or(false)
    };

    if let Some(other) = focused_row().filter(is_other) {
        let _ = other.unchecked_ref::<web_sys::HtmlElement>().blur();
        set_focus(visible_row(SELECTED_ROW));
    }
}

/// Returns the first visible row that matches `selector`. Narrow screens hide the list while a page
/// is open beside it.
fn visible_row(selector: &str) -> Option<web_sys::Element> {
    let rows = document().query_selector_all(selector).ok()?;
    let mut rows = (0..rows.length()).filter_map(|index| rows.item(index)?.dyn_into().ok());
    rows.find(|row: &web_sys::Element| row.client_height() > 0)
}

pub(crate) fn slice_rows<K: Clone>(keys: &[K], range: Range<usize>) -> Vec<K> {
    keys.get(range.start..range.end.min(keys.len()))
        .map(<[K]>::to_vec)
        .unwrap_or_default()
}
