//! One queue and its items.

mod add_item;
mod context;
mod menu;
mod selection_bar;

use leptos::prelude::*;
use zooscope_protocol::action::DeadLetter;
use zooscope_protocol::duration::{Bound, Elapsed};
use zooscope_protocol::link::LinkClient;
use zooscope_protocol::problem::ProblemRow;
use zooscope_protocol::request::NodeRequest;
use zooscope_protocol::summary::Phrase;
use zooscope_protocol::view::QueueDetail;
use zooscope_protocol::{
    Action, DeadLetterOrigin, Finding, Item, Queue, Target, Timestamp, View, ZnodePath,
};

use crate::browser::{has_modifier, is_narrow};
use crate::components::{
    ChartMark, DEAD_LETTER, DetailState, FilterField, Icon, Lines, LinkSubject, ListHandle,
    ListState, REPLAY, REQUEUE, absence_state, age, application_chip, configured_links, countdown,
    date_and_time, detection_note, duration, dynamic, elapsed, empty_state, error_state, figure,
    finding_list, icon, item_button, latest, level_class, level_mark, level_of, live_data_text,
    loading_state, local_and_utc, name_text, no_matches, path_links, path_suffix, problem_level,
    prose, protection_note, recipe_disabled_reason, recipe_facts, span_control, text_of,
    unless_left_out, when, worst_level,
};
use crate::format::{
    Level, UNKNOWN, ZnodeData, escape_invisible, format_number, format_preview, format_size,
    location_facts, or_unknown,
};
use crate::memo::memo;
use crate::pages::charts::queue_chart;
use crate::pages::deadlocks::session_link;
use crate::pages::list::{
    FIRST_ROWS, MAX_ROWS, RowCount, Table, detail_head, grid, load_more_rows,
};
use crate::pages::lock::declaration_link;
use crate::pages::node::data_view;
use crate::pages::oldest_item_age;
use crate::pages::problem::queue_fix;
use crate::pages::queue::add_item::{put_button, put_dialog};
use crate::pages::queue::context::{QueueContext, SelectionMode};
use crate::pages::queue::menu::{item_menu, menu_button};
use crate::pages::queue::selection_bar::{FILTER_KEY, filter_text, item_matches, selection_bar};
use crate::router::{MOMENT, Page, Router, queue_declaration_route};
use crate::state::{OpenProblems, Rewind, Stream, use_fetch, use_view};
use crate::{api, text};

pub(crate) fn queue_page(path: String) -> AnyView {
    let router = expect_context::<Router>();
    let Ok(znode) = ZnodePath::parse(&path) else {
        return error_state("No queue at this path", "There is no page at this address.");
    };

    let limit = RwSignal::new(FIRST_ROWS);
    let queue_path = znode.clone();

    let view = use_view(move || View::Queue {
        path: znode.clone(),
        start: 0,
        limit: limit.get(),
    });
    let queue = view.select(|detail: &QueueDetail| detail.queue.as_deref().cloned());

    let open_item = memo(move |_| Some(router.query("item")).filter(|item| !item.is_empty()));
    let disabled_reason = memo(move |_| match queue.read().as_ref() {
        None => Some("No queue at this path".to_owned()),
        Some(queue) => recipe_disabled_reason(queue.protection.as_deref(), queue.confidence),
    });
    let context = QueueContext::new(view, queue_path, queue, disabled_reason);

    let findings = memo(move |_| {
        queue
            .read()
            .as_ref()
            .map(|queue| queue.findings.clone())
            .unwrap_or_default()
    });

    // Dead letters have their age in the column of the consumer.
    let is_unclaimed =
        memo(move |_| !context.records_consumers() && !context.is_dead_letter_queue());

    let protection = memo(move |_| Some(queue.read().as_ref()?.protection.as_ref()?.to_string()));
    let explanation = view
        .select(|detail: &QueueDetail| detail.detection_reason.as_ref().map(ToString::to_string));

    let declare_href = view.select(move |detail: &QueueDetail| {
        let route =
            queue_declaration_route(&router.cluster(), detail.queue.as_deref()?, &detail.items)?;
        Some(route.with(MOMENT, &router.query(MOMENT)).href())
    });

    let facts = move || {
        let queue = queue.read();
        let queue = queue.as_ref()?;
        let kind = text::queue_kind(queue.kind);
        let facts = recipe_facts(kind, &queue.recipe, queue.confidence);
        Some((application_chip(queue.application.as_deref()), facts))
    };

    let chart_path = path.clone();
    let charts = when(
        move || queue.read().is_some(),
        move || queue_history(chart_path.clone()),
    );

    let title = view! { <h1 class="path-title">{path_links(&path)}</h1> };

    view! {
        <section class="page scrolls" class:unclaimed=is_unclaimed aria-label=path.clone() data-testid="queue-page">
            {detail_head(title, when(move || !router.is_rewound() && !is_narrow(), span_control), dynamic(facts))}
            {when(move || queue.read().is_some(), move || queue_figures(queue))}
            <div class="pad">
                {dynamic(move || explanation.get().map(detection_note))}
                {declaration_link(declare_href)}
                {dynamic(move || protection.get().map(protection_note))}
                {dynamic(move || findings.with(|findings| finding_list(findings)))}
                {queue_fix(context.path.get_value())}
                {consumer_links(context)}
            </div>
            {charts}
            // Keep the tools while the number of rows changes, because they contain a text field.
            {when(move || queue.read().is_some(), move || item_tools(context))}
            {selection_bar(context)}
            {item_list(context, limit, open_item, findings)}
            {dynamic(move || open_item.get().map(|name| item_panel(context, name)))}
            {item_menu(context)}
            {put_dialog(context)}
        </section>
    }
    .into_any()
}

fn consumer_links(context: QueueContext) -> AnyView {
    let clients = context.view.select(|detail: &QueueDetail| {
        let taken = detail.items.iter().filter(|item| item.taken_by.is_some());
        taken.map(LinkClient::from).collect::<Vec<_>>()
    });

    configured_links(move || {
        let clients = clients.get();
        (!clients.is_empty()).then_some(LinkSubject {
            clients,
            since: None,
            until: None,
        })
    })
}

fn item_tools(context: QueueContext) -> impl IntoView {
    view! {
        <div class="item-tools">
            <FilterField
                key=FILTER_KEY
                testid="item-filter"
                hint="name or data"
                label="Filter items by name, data or reason"
                main=false
            />
            {when(move || !context.is_dead_letter_queue(), move || put_button(context))}
        </div>
    }
}

/// Raises `limit` when more items are needed.
fn item_list(
    context: QueueContext,
    limit: RwSignal<u32>,
    open_item: Memo<Option<String>>,
    findings: Memo<Vec<Finding>>,
) -> impl IntoView {
    let router = expect_context::<Router>();
    let view = context.view;
    let filter = memo(move |_| filter_text(router).to_lowercase());

    let keys = memo(move |_| {
        let filter = filter.read();
        let matching = |detail: &QueueDetail| {
            let items = detail
                .items
                .iter()
                .filter(|item| item_matches(item, &filter));
            items.map(|item| item.name.clone()).collect::<Vec<_>>()
        };
        view.read(matching).unwrap_or_default()
    });

    let loaded = view.select(|detail: &QueueDetail| detail.items.len());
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

    let queue_state = DetailState::follow(view, context.queue);
    let is_dead_letter_queue = memo(move |_| context.is_dead_letter_queue());
    let state = memo(move |_| {
        ListState::of(view, keys.with(Vec::len)).filtered_if(!filter.read().is_empty())
    });

    let row = move |name, index| item_row(context, keys, name, index, open_item, findings);
    let list = move || match (queue_state.get(), state.get()) {
        (DetailState::Missing, _) => {
            let absence =
                || absence_state(Icon::QUEUE, "No queue at this path", text::NO_QUEUE_BODY);
            untrack(|| unless_left_out(context.path.get_value(), absence))
        }
        (_, ListState::Loading) => loading_state(view, 8),
        (_, ListState::NoMatch) => no_matches(FILTER_KEY),
        (_, ListState::Empty) => empty_queue(is_dead_letter_queue.get()),
        (_, ListState::Rows) => {
            let head = table_head(context, keys, is_dead_letter_queue.get());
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

    view! { {dynamic(list)} {dynamic(truncated)} }
}

/// Reactive.
fn empty_queue(is_dead_letter_queue: bool) -> AnyView {
    let clock = expect_context::<Stream>().clock;

    if clock.moment.with(Option::is_some) {
        empty_state(
            Icon::HISTORY,
            "Items are not recorded",
            text::ITEMS_NOT_RECORDED,
        )
    } else if is_dead_letter_queue {
        absence_state(Icon::QUEUE, "No dead letters", text::NO_DEAD_LETTERS_BODY)
    } else {
        absence_state(
            Icon::QUEUE,
            "The queue is empty",
            "Consumers have taken every item.",
        )
    }
}

/// Phones start with the charts folded, to leave room for the items.
fn queue_history(path: String) -> AnyView {
    let rewind = expect_context::<Rewind>();
    let problems = expect_context::<OpenProblems>();
    let queue = ZnodePath::parse(&path).ok();

    let marks = memo(move |_| {
        let problem = problems.find(|problem| problem.finding.about.path() == queue.as_ref());
        let mark = |problem: ProblemRow| {
            Some(ChartMark {
                at: problem.since?,
                class: level_class(problem_level(&problem)),
                label: problem.title,
            })
        };
        Vec::from_iter(problem.and_then(mark))
    });
    let range = Signal::derive(move || rewind.recorded_range());

    view! {
        <details class="queue-charts" open=!is_narrow() data-testid="queue-charts">
            <summary>"History"</summary>
            {queue_chart(path, range, marks.into())}
        </details>
    }
    .into_any()
}

fn queue_figures(queue: Memo<Option<Queue>>) -> impl IntoView {
    let level = memo(move |_| {
        queue
            .read()
            .as_ref()
            .map(|queue| worst_level(&queue.findings))
    });

    let problems = expect_context::<OpenProblems>();
    let clock = expect_context::<Stream>().clock;
    let state = move || {
        let queue = queue.read();
        let queue = queue.as_ref()?;
        let problem = problems.find(|problem| problem.finding.about.path() == Some(&queue.path));

        let detail = match problem.map(|problem| problem.summary.headline) {
            Some(headline) if !headline.is_empty() => {
                Some(Phrase::join(&headline, Timestamp(clock.now())))
            }
            _ => queue.state_detail(),
        };

        Some(match (queue.state, detail) {
            (Some(state), Some(detail)) => format!("{} · {detail}", state.label()),
            (Some(state), None) => state.label().to_owned(),
            (None, detail) => {
                detail.unwrap_or_else(|| text::capitalized(text::queue_kind(queue.kind)))
            }
        })
    };

    // The average of a minute hides that consumers have stopped.
    let stalled_since = move || queue.read().as_ref()?.stalled_since;
    let stall = move || figure("Nothing out for", None, elapsed(stalled_since));

    // Most recipes show neither of these.
    let optional = move |name: &'static str, count: fn(&Queue) -> Option<u32>| {
        let count = move || queue.read().as_ref().and_then(count);
        when(
            move || count().is_some(),
            move || figure(name, None, dynamic(move || format_optional_count(count()))),
        )
    };

    view! {
        <div class="queue-head">
            <h2 data-testid="queue-state">
                {dynamic(move || level.get().map(level_mark))} {dynamic(state)}
            </h2>
            <dl class="figures">
                {figure("Items", None, text_of(queue, |queue| format_number(u64::from(queue.depth))))}
                {figure("Oldest", None, oldest_item_age(queue))}
                {optional("In flight", |queue| queue.in_flight)}
                {optional("Consumers", |queue| queue.consumers)}
                {when(move || stalled_since().is_some(), stall)}
            </dl>
        </div>
    }
}

fn table_head(
    context: QueueContext,
    keys: Memo<Vec<String>>,
    is_dead_letter_queue: bool,
) -> AnyView {
    let all = memo(move |_| {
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
            <span class="c-place right" role="columnheader">"#"</span>
            <span class="c-name" role="columnheader">"Item"</span>
            <span class="c-age right" role="columnheader">"Age"</span>
            <span class="c-size right" role="columnheader">"Size"</span>
            <span class="c-preview" role="columnheader">{preview}</span>
            <span class="c-taken" role="columnheader">{taken}</span>
            <span class="c-action" role="columnheader"><span class="hidden-label">"Action"</span></span>
        </div>
    }
    .into_any()
}

/// The start of the data, or the reason for dead letters.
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
    let is_chosen = memo(move |_| open_item.read().as_ref() == Some(&*name.read_value()));

    let open = move || {
        let item = if is_chosen.get_untracked() {
            String::new()
        } else {
            name.get_value()
        };
        router.set_query("item", &item);
    };

    let is_selected = memo(move |_| context.selection.is_selected(&name.read_value()));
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

    let position = move || format_number(index.get() as u64 + 1);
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
            on:click=move |_| open()
            on:keydown=handle_key
        >
            {selection_cell(&name, is_selected, select)}
            <span class="c-place right num quiet" role="gridcell">{dynamic(position)}</span>
            <span class="c-name mono" role="gridcell">
                {finding_mark(name.clone(), findings)}
                {name_text(&name)}
                {dynamic(move || item.read().as_ref().map(item_chips))}
            </span>
            <span class="c-age right" role="gridcell">
                {duration(move || item.read().as_ref().map(item_age), || Level::Ok)}
                <span class="only-narrow quiet">" ago"</span>
            </span>
            <span class="c-size right num" role="gridcell">{text_of(item, size)}</span>
            <span class="c-preview mono soft" role="gridcell">
                <span class="cut">{live_data_text(text_of(item, data_preview))}</span>
            </span>
            <span class="c-taken mono" role="gridcell">{taken_by(item)}</span>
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

/// The worst finding about an item.
fn finding_mark(name: String, findings: Memo<Vec<Finding>>) -> impl IntoView {
    let worst = memo(move |_| {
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

    let consumer = item.owner.as_deref().unwrap_or_default();
    let places = location_facts(item.location.as_deref(), consumer);
    let place = places
        .into_iter()
        .rfind(|(label, _)| matches!(*label, "Host" | "Pod"));
    let place = place.map(|(label, name)| view! { <span class="chip">{label} " " {name}</span> });

    view! { {taken} {place} {priority} {delay} {messages} {from} }
}

/// Without a stat, the console only knows when it first saw the item.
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
    let taken_by = memo(move |_| {
        item.read()
            .as_ref()
            .and_then(|item| Some((item.taken_by?, item.owner.clone().or(item.client.clone()))))
    });

    let set_aside = memo(move |_| Some(item.read().as_ref()?.dead_letter_origin.as_ref()?.at));

    dynamic(move || match (taken_by.get(), set_aside.get()) {
        (Some((session, owner)), _) => session_link(session, owner.as_deref()).into_any(),
        (None, Some(at)) => age(at).into_any(),
        (None, None) => UNKNOWN.into_any(),
    })
}

fn delay_chip(at: Timestamp) -> impl IntoView {
    let clock = expect_context::<Stream>().clock;
    let waits = memo(move |_| at.0 > clock.now());
    let label = move || match waits.get() {
        true => view! { "due in " {countdown(at)} }.into_any(),
        false => "due".into_any(),
    };
    view! { <span class="chip" title=local_and_utc(at)>{dynamic(label)}</span> }
}

fn primary_action(context: QueueContext, item: Memo<Option<Item>>) -> impl IntoView {
    let is_dead_letter_queue = memo(move |_| context.is_dead_letter_queue());
    let actionable = context.actionable_item(item);
    let is_poison = memo(move |_| match &*item.read() {
        Some(item) => context.is_returning(Some(&item.name)),
        None => actionable.read().is_some(),
    });

    dynamic(move || {
        let queue = context.path.get_value();
        if is_dead_letter_queue.get() {
            item_button(REPLAY, queue, context.disabled_reason, item, Action::Replay)
        } else if is_poison.get() {
            let dead_letter = |target| Action::DeadLetter(DeadLetter { target, to: None });
            item_button(
                DEAD_LETTER,
                queue,
                context.disabled_reason,
                actionable,
                dead_letter,
            )
        } else {
            let requeue = |target: Target| Action::Requeue(target.into());
            item_button(REQUEUE, queue, context.disabled_reason, actionable, requeue)
        }
    })
}

fn item_panel(context: QueueContext, name: String) -> impl IntoView + use<> {
    let router = expect_context::<Router>();
    let item_name = name.clone();
    let item = memo(move |_| context.item(&item_name));

    // The stream has only a preview. The path stays when the item is consumed, and so does its data.
    let requested_path = RwSignal::new(None::<ZnodePath>);
    let at = expect_context::<Stream>().clock.tree_moment;
    let full_data = use_fetch(
        move || Some((router.cluster(), requested_path.get()?, at.get())),
        |(cluster, path, at)| async move {
            let bytes = Some(NodeRequest::MAX_BYTES);
            let body = api::read(&cluster, &NodeRequest { path, bytes, at }).await?;
            Ok(body.node)
        },
    );

    let load = Callback::new(move |()| {
        if untrack(|| full_data.error()).is_some() {
            full_data.refetch();
        } else if let Some(item) = item.get_untracked() {
            requested_path.set(Some(item.path));
        }
    });

    let data = move || {
        let loaded = full_data.value(|node| item_data(node.data.0.clone(), node.truncated));
        loaded.unwrap_or_else(|| preview_data(item.read().as_ref()))
    };

    let failed = move || {
        let error = full_data.error()?.message();
        Some(view! { <p class="warn">{prose(&error)}</p> })
    };

    let gone = memo(move |_| item.with(Option::is_none));
    let is_locked = memo(move |_| item.read().as_ref().is_some_and(|item| !item.has_stat()));
    let label = name.clone();
    let title = name.clone();
    let menu_name = name.clone();
    let origin = memo(move |_| item.read().as_ref()?.dead_letter_origin.clone());

    // The charts may have pushed it out of the window.
    let panel = NodeRef::<leptos::html::Aside>::new();
    panel.on_load(|panel| request_animation_frame(move || panel.scroll_into_view_with_bool(false)));

    view! {
        <aside class="item-panel" node_ref=panel aria-label=label data-testid="peek">
            <header class="item-panel-head">
                <h2 class="mono cut" title=title>{name}</h2>
                <span class="spacer"></span>
                {primary_action(context, item)}
                {menu_button(context, menu_name)}
                <button
                    type="button"
                    class="icon-button"
                    aria-label="Close"
                    data-key="Escape"
                    on:click=move |_| router.set_query("item", "")
                >
                    {icon(Icon::CLOSE)}
                </button>
            </header>
            <p class="soft">
                {dynamic(move || gone.get().then(|| view! { <span class="warn">{text::ITEM_GONE}</span> }))}
                "Viewing an item does not remove it."
            </p>
            {dynamic(failed)}
            {dynamic(move || origin.get().map(|origin| dead_letter_facts(&origin)))}
            {when(move || is_locked.get(), || view! { <p class="warn footnote">{text::NOT_READABLE}</p> })}
            {when(move || !is_locked.get(), move || data_view(Signal::derive(data), Some(load)))}
        </aside>
    }
}

fn item_data(bytes: Vec<u8>, truncated: bool) -> ZnodeData {
    ZnodeData {
        bytes,
        truncated,
        is_queue_item: true,
        ..ZnodeData::default()
    }
}

/// The beginning of the data, which the stream has. Empty if the item is gone.
fn preview_data(item: Option<&Item>) -> ZnodeData {
    let preview = item.map(|item| item.preview.0.clone()).unwrap_or_default();
    let size = item.map_or(0, |item| item.size as usize);

    let is_longer = preview.len() == Item::PREVIEW_BYTES && size > preview.len();
    let has_more_messages = item.is_some_and(|item| item.messages.is_some());
    item_data(preview, is_longer || has_more_messages)
}

fn dead_letter_facts(letter: &DeadLetterOrigin) -> impl IntoView + use<> {
    let router = expect_context::<Router>();
    let entry = router.href(Page::Audit(Some(letter.audit_id.clone())));

    view! {
        <dl class="facts" data-testid="dead-letter-origin">
            <dt>"Reason"</dt>
            <dd class="prose">{escape_invisible(&letter.reason)}</dd>
            <dt>"From"</dt>
            <dd>{path_links(letter.origin.as_str())}</dd>
            <dt>"Moved here"</dt>
            <dd>{date_and_time(letter.at)}</dd>
            <dt>"By"</dt>
            <dd>{escape_invisible(&letter.by)}</dd>
            <dt>"Audit log"</dt>
            <dd><a class="link" href=entry>"Open entry"</a></dd>
        </dl>
    }
}

pub(crate) fn format_optional_count(number: Option<u32>) -> String {
    or_unknown(number.map(|number| format_number(u64::from(number))))
}
