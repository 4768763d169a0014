//! The table of the items in a queue, or of its dead letters.

use leptos::prelude::*;
use zooscope_protocol::stream::view::QueueDetail;
use zooscope_protocol::text::duration::{Bound, Elapsed};
use zooscope_protocol::{Finding, Item, Timestamp};

use crate::browser::{closest_target, has_modifier};
use crate::components::{
    Icon, Lines, ListHandle, ListState, absence_state, age, countdown, duration, dynamic,
    empty_state, item_button, latest, level_mark, level_of, live_data_text, loading_state,
    local_and_utc, name_text, no_matches, path_suffix, requeue_button, session_cell, text_of,
};
use crate::format::{Level, escape_invisible, format_preview, format_size, or_unknown};
use crate::pages::queues::queue::context::{QueueContext, SelectionMode};
use crate::pages::queues::queue::menu::menu_button;
use crate::pages::queues::queue::selection_bar::{
    FILTER_KEY, filter_text, item_matches, selection_bar,
};
use crate::panels::list::{MAX_ROWS, RowCount, Table, grid, load_more_rows};
use crate::router::Router;
use crate::state::Stream;
use crate::text;

/// Renders the table of items. `has_dead_letters` says that the listed items are themselves dead
/// letters.
pub(super) fn item_list(
    context: QueueContext,
    open_item: Memo<Option<String>>,
    has_dead_letters: bool,
) -> AnyView {
    let router = expect_context::<Router>();
    let sampled = context.sampled;
    let limit = sampled.limit;
    let findings = sampled.select(|detail| {
        detail
            .queue
            .as_ref()
            .map(|queue| queue.findings.clone())
            .unwrap_or_default()
    });
    let filter = Memo::new(move |_| filter_text(router).to_lowercase());

    let keys = Memo::new(move |_| {
        let filter = filter.read();
        let matching = |detail: &QueueDetail| {
            let items = detail
                .items
                .iter()
                .filter(|item| item_matches(item, &filter));
            items.map(|item| item.name.clone()).collect::<Vec<_>>()
        };
        sampled.inspect(matching).unwrap_or_default()
    });

    let loaded = sampled.select(|detail: &QueueDetail| detail.items.len());
    let handle = ListHandle::new();
    let depth = move || context.queue.read().as_ref().map_or(0, |queue| queue.depth);
    load_more_rows(limit, handle, move || RowCount {
        loaded: loaded.get(),
        total: depth(),
    });

    // With a filter, load as many items as possible.
    Effect::new(move || {
        if !filter.read().is_empty() && limit.get_untracked() < MAX_ROWS {
            limit.set(MAX_ROWS);
        }
    });

    let state = Memo::new(move |_| match keys.with(Vec::len) {
        _ if sampled.is_loading() => ListState::Loading,
        0 if loaded.get() == 0 => ListState::Empty,
        0 => ListState::NoMatch,
        _ => ListState::Rows,
    });

    let row = move |name, index| item_row(context, keys, name, index, open_item, findings);
    let list = move || match state.get() {
        ListState::Loading => loading_state(*sampled.view, 6),
        ListState::NoMatch => no_matches(FILTER_KEY),
        ListState::Empty => empty_queue(has_dead_letters),
        ListState::Rows => {
            let head = table_head(context, keys, has_dead_letters);
            let table = Table {
                class: "t-items",
                lines: Lines::ByWidth,
                label: "Items in processing order",
                head,
            };
            grid(handle, table, keys, row)
        }
    };

    let truncated = move || {
        let is_truncated = !filter.read().is_empty() && depth() as usize > loaded.get();
        let note = is_truncated.then(|| text::searched_items(loaded.get(), depth()))?;
        Some(view! { <p class="footnote">{note}</p> })
    };

    view! { {selection_bar(context)} {dynamic(list)} {dynamic(truncated)} }.into_any()
}

/// Renders the placeholder for a queue without items. Reactive.
fn empty_queue(is_dead_letter_queue: bool) -> AnyView {
    let clock = expect_context::<Stream>().clock;

    if clock.moment.with(Option::is_some) {
        empty_state(
            Icon::HISTORY,
            "Waiting items are not recorded",
            text::ITEMS_NOT_RECORDED,
        )
    } else if is_dead_letter_queue {
        absence_state(Icon::QUEUE, "No dead letters", text::NO_DEAD_LETTERS_BODY)
    } else {
        absence_state(
            Icon::QUEUE,
            "The queue is empty",
            "Earlier items are under “Left recently”.",
        )
    }
}

fn table_head(
    context: QueueContext,
    keys: Memo<Vec<String>>,
    is_dead_letter_queue: bool,
) -> AnyView {
    let all = Memo::new(move |_| {
        keys.with(|keys| {
            !keys.is_empty() && keys.iter().all(|name| context.selection.is_selected(name))
        })
    });

    let (preview, taken) = if is_dead_letter_queue {
        ("Reason", "Moved here")
    } else {
        ("Data", "Taken by")
    };

    view! {
        <div class="row head" role="row" aria-rowindex="1">
            <span class="c-mark" role="columnheader">
                <input
                    type="checkbox"
                    aria-label="Select all visible items"
                    title="Select all visible items"
                    data-testid="mark-all"
                    prop:checked=all
                    on:change=move |_| context.selection.toggle_all(&untrack(|| context.visible_items(keys)))
                />
            </span>
            <span class="c-name" role="columnheader">"Item"</span>
            <span class="c-taken" role="columnheader">{taken}</span>
            <span class="c-age right" role="columnheader">"Age"</span>
            <span class="c-size right" role="columnheader">"Size"</span>
            <span class="c-preview" role="columnheader">{preview}</span>
            <span class="c-action" role="columnheader"><span class="hidden-label">"Action"</span></span>
        </div>
    }
    .into_any()
}

/// Returns the start of the item's data or, for a dead letter, the reason why it was moved.
fn data_preview(item: &Item) -> String {
    match &item.dead_letter_origin {
        Some(origin) => escape_invisible(&origin.reason),
        None if !item.has_stat() => "no read access".to_owned(),
        None => format_preview(&item.preview.0),
    }
}

fn item_row(
    context: QueueContext,
    keys: Memo<Vec<String>>,
    name: String,
    index: Signal<usize>,
    open_item: Memo<Option<String>>,
    findings: Memo<Vec<Finding>>,
) -> AnyView {
    let router = expect_context::<Router>();
    let name = StoredValue::new(name);
    let item = latest(move || context.item(&name.read_value()));
    let is_chosen = Memo::new(move |_| open_item.read().as_ref() == Some(&*name.read_value()));

    let open = move || {
        let item = if is_chosen.get_untracked() {
            String::new()
        } else {
            name.get_value()
        };
        router.set_query("item", &item);
    };

    let is_selected = Memo::new(move |_| context.selection.is_selected(&name.read_value()));
    let select = move |mode: SelectionMode| {
        let order = untrack(|| context.visible_items(keys));
        context.selection.toggle(&name.read_value(), mode, &order);
    };

    let handle_key = move |event: web_sys::KeyboardEvent| match event.key().as_str() {
        "Enter" => open(),
        "x" if !has_modifier(&event) => select(SelectionMode::Item),
        "X" if !has_modifier(&event) => select(SelectionMode::Range),
        _ => {}
    };

    let size = |item: &Item| or_unknown(item.has_stat().then(|| format_size(u64::from(item.size))));
    let name = name.get_value();

    view! {
        <div
            class="row"
            class:chosen=is_chosen
            class:marked=is_selected
            role="row"
            tabindex="0"
            data-row=""
            data-testid="item-row"
            data-path=name.clone()
            aria-rowindex=move || (index.get() + 2).to_string()
            aria-selected=move || is_chosen.get().to_string()
            on:click=move |event| {
                if closest_target(&event, "a").is_none() {
                    open();
                }
            }
            on:keydown=handle_key
        >
            {selection_cell(&name, is_selected, select)}
            <span class="c-name mono" role="gridcell">
                {finding_mark(name.clone(), findings)}
                {name_text(&name)}
                {dynamic(move || item.read().as_ref().map(item_chips))}
            </span>
            <span class="c-taken" role="gridcell">{taken_by(item)}</span>
            <span class="c-age right" role="gridcell">
                {duration(move || item.read().as_ref().map(item_age), || Level::Ok)}
                <span class="only-narrow quiet">" ago"</span>
            </span>
            <span class="c-size right num" role="gridcell">{text_of(item, size)}</span>
            <span class="c-preview mono soft" role="gridcell">
                <span class="cut">{live_data_text(text_of(item, data_preview))}</span>
            </span>
            <span class="c-action" role="gridcell">
                {primary_action(context, item)}
                {menu_button(context, name.clone())}
            </span>
        </div>
    }
    .into_any()
}

fn selection_cell(
    name: &str,
    is_selected: Memo<bool>,
    select: impl Fn(SelectionMode) + 'static,
) -> AnyView {
    let press = move |event: web_sys::MouseEvent| {
        event.stop_propagation();
        select(match event.shift_key() {
            true => SelectionMode::Range,
            false => SelectionMode::Item,
        });

        // The browser has already toggled the checkbox, even if the selection did not change.
        event_target::<web_sys::HtmlInputElement>(&event).set_checked(is_selected.get_untracked());
    };

    view! {
        <span class="c-mark" role="gridcell" on:click=|event| event.stop_propagation()>
            <input
                type="checkbox"
                aria-label=format!("Select {name}")
                title="Select this item (x, or Shift for a range)"
                tabindex="-1"
                data-testid="item-mark"
                prop:checked=is_selected
                on:click=press
            />
        </span>
    }
    .into_any()
}

/// Renders the icon of the worst finding about an item.
fn finding_mark(name: String, findings: Memo<Vec<Finding>>) -> impl IntoView {
    let worst = Memo::new(move |_| {
        let findings = findings.read();
        let is_affected =
            |finding: &&Finding| finding.members.iter().any(|member| member.name() == name);
        let worst = findings
            .iter()
            .filter(is_affected)
            .max_by_key(|finding| finding.severity);
        worst.map(|finding| (level_of(finding.severity), finding.statement.to_string()))
    });

    dynamic(move || {
        worst.get().map(|(level, sentence)| {
            view! { <span title=text::plain(&sentence) data-testid="member-finding">{level_mark(level)}</span> }
        })
    })
}

fn item_chips(item: &Item) -> impl IntoView + use<> {
    let priority = item.priority.map(|priority| {
        view! { <span class="chip priority">"priority " {priority}</span> }
    });
    let delay = item.not_before.map(delay_chip);
    let messages = item.messages.map(|messages| {
        view! { <span class="chip" title="The preview shows the first one">{messages.to_string()}</span> }
    });

    let taken = item.taken_by.map(|session| {
        view! { <span class="chip only-narrow" title=session.to_string()>"taken"</span> }
    });

    let from = item.dead_letter_origin.as_ref().map(|letter| {
        let from = path_suffix(letter.queue.as_str());
        view! { <span class="chip" title=letter.origin.to_string()>"From " {from}</span> }
    });

    view! { {taken} {priority} {delay} {messages} {from} }
}

/// Returns the age of an item. Without a stat that is a lower bound, because the console only knows
/// when it first saw the item.
fn item_age(item: &Item) -> Elapsed {
    let bound = if item.has_stat() {
        Bound::Exact
    } else {
        Bound::AtLeast
    };
    Elapsed::running(item.created, bound)
}

/// The consumer of an item, or the age of a dead letter.
fn taken_by(item: Memo<Option<Item>>) -> impl IntoView {
    let taken_by = Memo::new(move |_| {
        item.read()
            .as_ref()
            .and_then(|item| Some((item.taken_by?, item.owner.clone().or(item.client.clone()))))
    });

    let set_aside = Memo::new(move |_| Some(item.read().as_ref()?.dead_letter_origin.as_ref()?.at));

    dynamic(move || match (taken_by.get(), set_aside.get()) {
        (Some((session, owner)), _) => session_cell(session, owner.as_deref()),
        (None, Some(at)) => age(at).into_any(),
        (None, None) => view! { <span class="quiet">"waiting"</span> }.into_any(),
    })
}

fn delay_chip(at: Timestamp) -> impl IntoView {
    let clock = expect_context::<Stream>().clock;
    let waits = Memo::new(move |_| at.0 > clock.now());
    let label = move || match waits.get() {
        true => view! { "due in " {countdown(at)} }.into_any(),
        false => "due".into_any(),
    };
    view! { <span class="chip" title=local_and_utc(at)>{dynamic(label)}</span> }
}

pub(super) fn primary_action(context: QueueContext, item: Memo<Option<Item>>) -> impl IntoView {
    let actionable = context.actionable_item(item);
    let state = context.item_state(actionable);
    let is_poison = Memo::new(move |_| match &*item.read() {
        Some(item) => context.is_returning(Some(&item.name)),
        None => actionable.read().is_some(),
    });

    // A poison item gets no requeue button, because a requeue does not help. Its fix is in the head
    // of the page.
    dynamic(move || {
        if is_poison.get() {
            return None;
        }

        let state = state.get();
        let requeue = move |target| context.requeue(state, target);
        Some(item_button(
            requeue_button(state),
            context.path.get_value(),
            context.disabled_reason,
            actionable,
            requeue,
        ))
    })
}
