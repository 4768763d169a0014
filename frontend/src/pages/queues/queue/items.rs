//! The table of the items in a queue, or of its dead letters.

use leptos::prelude::*;
use zooscope_protocol::text::duration::{Bound, Elapsed};
use zooscope_protocol::{Finding, Item, Severity, Timestamp, ZnodePath};

use crate::browser::{closest_target, has_modifier};
use crate::components::{
    Icon, Lines, ListHandle, ListState, absence_state, age, countdown, duration, dynamic,
    empty_state, item_button, latest, level_mark, level_of, live_data_text, loading_state,
    local_and_utc, name_text, no_matches, path_suffix, requeue_button, session_cell, skeleton,
    text_of, when,
};
use crate::format::{DataFormat, Level, escape_invisible, format_preview, or_unknown};
use crate::pages::queues::queue::context::{QueueContext, SelectionMode, preview_data};
use crate::pages::queues::queue::counts::{count_by, search_notes};
use crate::pages::queues::queue::menu::menu_button;
use crate::pages::queues::queue::search::{FILTER_KEY, Matches, filter_text};
use crate::pages::queues::queue::selection_bar::{all_items_buttons, selection_bar};
use crate::panels::list::{RowCount, Table, grid, load_more_rows, truncated_note};
use crate::router::{Page, Router};
use crate::state::Stream;
use crate::text;

/// What the rows of one list have in common.
#[derive(Clone, Copy)]
struct ItemTable {
    context: QueueContext,
    /// The queue of the page. In its tab *Dead letters*, `context` is another queue.
    page_queue: StoredValue<ZnodePath>,
    open_item: Memo<Option<String>>,
    findings: Memo<Vec<Finding>>,
    has_dead_letters: bool,
    has_priorities: Memo<bool>,
    has_attempts: Memo<bool>,
}

/// The page around a list of items.
#[derive(Clone, Copy)]
pub(super) struct ListPage {
    pub(super) queue: StoredValue<ZnodePath>,
    pub(super) open_item: Memo<Option<String>>,
    /// Whether the directory may also have the dead letters of other queues, which are not listed.
    pub(super) is_shared: Memo<bool>,
}

/// Renders the table of items. `has_dead_letters` says that the listed items are themselves dead
/// letters.
pub(super) fn item_list(context: QueueContext, page: ListPage, has_dead_letters: bool) -> AnyView {
    let QueueContext {
        sampled, search, ..
    } = context;

    // A column stays once an item has had a value for it.
    let has_column = move |has_value: fn(&Item) -> bool| {
        Memo::new(move |before: Option<&bool>| {
            let any_has_value = |items: &[Item]| items.iter().any(has_value);
            !has_dead_letters
                && (before == Some(&true) || context.listed(any_has_value) == Some(true))
        })
    };
    let table = ItemTable {
        context,
        page_queue: page.queue,
        open_item: page.open_item,
        findings: sampled.select(|detail| {
            let findings = detail.queue.as_ref().map(|queue| queue.findings.clone());
            findings.unwrap_or_default()
        }),
        has_dead_letters,
        has_priorities: has_column(|item| item.priority.is_some()),
        has_attempts: has_column(|item| item.attempts.is_some()),
    };

    let keys = Memo::new(move |_| {
        let names = |items: &[Item]| Vec::from_iter(items.iter().map(|item| item.name.clone()));
        context.listed(names).unwrap_or_default()
    });
    let count = move || RowCount {
        loaded: keys.with(Vec::len),
        total: search
            .found(|found| found.page.total as u32)
            .unwrap_or_else(|| context.depth()),
    };

    // The live list and the filtered list each have their own limit.
    let handle = ListHandle::new();
    for (limit, is_filtered) in [(sampled.limit, false), (search.limit, true)] {
        load_more_rows(limit, handle, move || {
            match search.is_filtered() == is_filtered {
                true => count(),
                false => RowCount {
                    loaded: 0,
                    total: 0,
                },
            }
        });
    }

    let is_empty = sampled.select(|detail| detail.items.is_empty());
    let state = Memo::new(move |_| match keys.with(Vec::len) {
        _ if sampled.is_loading() => ListState::Loading,
        _ if is_empty.get() => ListState::Empty,
        _ if search.is_filtered() && search.error().is_some() => ListState::NoMatch,
        0 => ListState::NoMatch,
        _ => ListState::Rows,
    });

    let row = move |name, index| item_row(table, name, index);
    let list = move || match state.get() {
        ListState::Loading => loading_state(*sampled.view, 6),
        ListState::NoMatch => untrack(|| no_matching_items(context)),
        ListState::Empty => empty_queue(has_dead_letters),
        ListState::Rows => {
            let table = Table {
                class: "t-items",
                lines: Lines::ByWidth,
                label: "Items in processing order",
                head: table_head(table, keys),
            };
            grid(handle, table, keys, row)
        }
    };

    view! {
        {when(move || page.is_shared.get(), move || shared_note(context))}
        {search_notes(search)}
        <div class="item-counts">{count_by(search, (!has_dead_letters).then(|| context.path.get_value()))} {all_items_buttons(context)}</div>
        {selection_bar(context)}
        {dynamic(list)}
        {dynamic(move || truncated_note(count()))}
    }
    .into_any()
}

fn shared_note(context: QueueContext) -> AnyView {
    let directory = context.path.with_value(ToString::to_string);
    let href = expect_context::<Router>().href(Page::Queue(directory.clone()));
    view! {
        <p class="item-note" data-testid="shared-dead-letters">
            <a class="link" href=href><code>{directory}</code></a>
            " may also hold the dead letters of other queues. This list and its actions leave them out."
        </p>
    }
    .into_any()
}

/// Renders the placeholder for a filter without rows. It says that nothing matches only if the
/// server has decided every item.
fn no_matching_items(context: QueueContext) -> AnyView {
    let router = expect_context::<Router>();
    let search = context.search;
    let has_failed = Memo::new(move |_| search.error().is_some());
    let is_exact = Memo::new(move |_| search.matches.get().map(Matches::is_exact));

    dynamic(move || match is_exact.get() {
        // Without a typed filter, the list is that of a shared directory of dead letters.
        Some(true) if filter_text(router).is_empty() => empty_queue(true),
        Some(true) => no_matches(FILTER_KEY),
        Some(false) => empty_state(
            Icon::SEARCH,
            "No match so far",
            "Some items could not be checked.",
        ),
        None if has_failed.get() => empty_state(
            Icon::SEARCH,
            "The filter was not applied",
            text::ITEM_FILTER_SYNTAX,
        ),
        None => skeleton(6),
    })
    .into_any()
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

fn table_head(table: ItemTable, keys: Memo<Vec<String>>) -> AnyView {
    let context = table.context;
    let all = Memo::new(move |_| {
        keys.with(|keys| {
            !keys.is_empty() && keys.iter().all(|name| context.selection.is_selected(name))
        })
    });

    let toggle_all = move |_| {
        untrack(|| context.listed(|items| context.selection.toggle_all(items)));
    };

    let title = |class: &'static str, title: &'static str| {
        view! { <span class=class role="columnheader">{title}</span> }.into_any()
    };
    let (age, details) = if table.has_dead_letters {
        let moved = title("c-moved right", "Moved");
        ("Age", (moved, title("c-reason", "Reason")).into_any())
    } else {
        ("Waiting", title("c-taken", "Taken by"))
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
                    on:change=toggle_all
                />
            </span>
            <span class="c-name" role="columnheader">"Item"</span>
            {title("c-age right", age)}
            {when(move || table.has_priorities.get(), move || title("c-priority right", "Priority"))}
            {when(move || table.has_attempts.get(), move || title("c-attempts right", "Attempts"))}
            {details}
            {title("c-preview", "Data")}
            <span class="c-action" role="columnheader"><span class="hidden-label">"Action"</span></span>
        </div>
    }
    .into_any()
}

/// Returns the start of the item's data as one line, decoded as in the item's panel.
fn data_preview(item: &Item) -> String {
    if !item.has_stat() {
        return "no read access".to_owned();
    }
    if item.preview.0.is_empty() && item.size > 0 {
        return "not shown".to_owned();
    }

    let data = preview_data(Some(item)).decoded();
    match data.formats().first().copied() {
        None | Some(DataFormat::Text(_) | DataFormat::Hex | DataFormat::Base64) => {
            format_preview(&data.bytes)
        }
        Some(format) => format_preview(data.render(format, Item::PREVIEW_BYTES).as_bytes()),
    }
}

fn item_row(table: ItemTable, name: String, index: Signal<usize>) -> AnyView {
    let ItemTable {
        context,
        open_item,
        findings,
        ..
    } = table;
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
        let toggle = |order: &[Item]| context.selection.toggle(&name.read_value(), mode, order);
        untrack(|| context.listed(toggle));
    };

    let handle_key = move |event: web_sys::KeyboardEvent| match event.key().as_str() {
        "Enter" => open(),
        "x" if !has_modifier(&event) => select(SelectionMode::Item),
        "X" if !has_modifier(&event) => select(SelectionMode::Range),
        _ => {}
    };

    let name = name.get_value();
    let shown_name = item.with_untracked(|item| {
        let letter = item.as_ref()?.dead_letter_origin.as_ref()?;
        Some(letter.origin.name().to_owned())
    });
    let shown_name = shown_name.unwrap_or_else(|| name.clone());

    let worst = worst_finding(name.clone(), findings);
    let is_stuck = Memo::new(move |_| {
        let worst = worst.read();
        worst
            .as_ref()
            .is_some_and(|(severity, _)| *severity >= Severity::Warn)
    });

    view! {
        <div
            class="row"
            class:chosen=is_chosen
            class:marked=is_selected
            class:stuck=is_stuck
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
            {selection_cell(&shown_name, is_selected, select)}
            <span class="c-name mono" role="gridcell">
                {finding_mark(worst)}
                {name_text(&shown_name)}
                {dynamic(move || item.read().as_ref().map(|item| item_chips(item, &table.page_queue.read_value())))}
            </span>
            <span class="c-age right" role="gridcell">
                {duration(move || item.read().as_ref().map(item_age), || Level::Ok)}
                <span class="only-narrow quiet">" ago"</span>
            </span>
            {when(move || table.has_priorities.get(), move || number_cell("c-priority right num", text_of(item, priority)))}
            {when(move || table.has_attempts.get(), move || number_cell("c-attempts right num", text_of(item, attempts)))}
            {if table.has_dead_letters { dead_letter_cells(item) } else { consumer_cell(item) }}
            <span class="c-preview mono" role="gridcell">
                <span class="cut">{live_data_text(text_of(item, data_preview))}</span>
            </span>
            <span class="c-action" role="gridcell">
                {when(move || is_stuck.get(), move || primary_action(context, item))}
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

/// Returns the severity and the sentence of the worst finding about an item.
fn worst_finding(name: String, findings: Memo<Vec<Finding>>) -> Memo<Option<(Severity, String)>> {
    Memo::new(move |_| {
        let findings = findings.read();
        let is_affected =
            |finding: &&Finding| finding.members.iter().any(|member| member.name() == name);
        let worst = findings
            .iter()
            .filter(is_affected)
            .max_by_key(|finding| finding.severity);
        worst.map(|finding| (finding.severity, finding.statement.to_string()))
    })
}

fn finding_mark(worst: Memo<Option<(Severity, String)>>) -> impl IntoView {
    dynamic(move || {
        worst.get().map(|(severity, sentence)| {
            let level = level_of(severity);
            view! { <span title=text::plain(&sentence) data-testid="member-finding">{level_mark(level)}</span> }
        })
    })
}

fn item_chips(item: &Item, page_queue: &ZnodePath) -> impl IntoView + use<> {
    let delay = item.not_before.map(delay_chip);
    let messages = item.messages.map(|messages| {
        view! { <span class="chip" title="The preview shows the first one">{messages.to_string()}</span> }
    });

    let taken = item.taken_by.map(|session| {
        view! { <span class="chip only-narrow" title=session.to_string()>"taken"</span> }
    });

    let letter = item.dead_letter_origin.as_ref();
    let from = letter
        .filter(|letter| letter.queue != *page_queue)
        .map(|letter| {
            let from = path_suffix(letter.queue.as_str());
            view! { <span class="chip" title=letter.origin.to_string()>"From " {from}</span> }
        });

    view! { {taken} {delay} {messages} {from} }
}

/// Returns the age of an item, or of the item that a dead letter was. Without a stat that is a
/// lower bound, because the console only knows when it first saw the item.
fn item_age(item: &Item) -> Elapsed {
    if let Some(letter) = &item.dead_letter_origin {
        return Elapsed::running(letter.created, Bound::Exact);
    }

    let bound = if item.has_stat() {
        Bound::Exact
    } else {
        Bound::AtLeast
    };
    Elapsed::running(item.created, bound)
}

fn priority(item: &Item) -> String {
    or_unknown(item.priority.map(|priority| priority.to_string()))
}

fn attempts(item: &Item) -> String {
    or_unknown(item.attempts.map(|attempts| attempts.to_string()))
}

fn number_cell(class: &'static str, number: Signal<String>) -> AnyView {
    view! { <span class=class role="gridcell">{number}</span> }.into_any()
}

/// Renders when and why a dead letter was moved.
fn dead_letter_cells(item: Memo<Option<Item>>) -> AnyView {
    let moved = Memo::new(move |_| Some(item.read().as_ref()?.dead_letter_origin.as_ref()?.at));
    let reason = text_of(item, |item| {
        let letter = item.dead_letter_origin.as_ref();
        or_unknown(letter.map(|letter| escape_invisible(&letter.reason)))
    });

    view! {
        <span class="c-moved right" role="gridcell">{dynamic(move || moved.get().map(age))}</span>
        <span class="c-reason soft" role="gridcell" title=reason>{reason}</span>
    }
    .into_any()
}

fn consumer_cell(item: Memo<Option<Item>>) -> AnyView {
    let taken_by = Memo::new(move |_| {
        item.read()
            .as_ref()
            .and_then(|item| Some((item.taken_by?, item.owner.clone().or(item.client.clone()))))
    });

    let consumer = move || {
        let (session, owner) = taken_by.get()?;
        Some(session_cell(session, owner.as_deref()))
    };

    view! { <span class="c-taken" role="gridcell">{dynamic(consumer)}</span> }.into_any()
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
