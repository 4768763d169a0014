//! The items that have left a queue, and the story of one item. Both come from the recording.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::api::request::LeftItemsRequest;
use zooscope_protocol::history::item_history::{LeftItem, LeftItems};

use crate::api;
use crate::browser::sleep;
use crate::components::{
    Icon, Lines, ListHandle, ListState, dynamic, empty_state, error_note, footnote, latest,
    local_and_utc, local_seconds, name_text, short_time, skeleton, text_of,
};
use crate::format::{format_latency, member_name, or_unknown};
use crate::pages::queues::queue::context::QueueContext;
use crate::pages::queues::queue::search::filter_text;
use crate::panels::list::{Column, Row, Table, cells, column_titles, grid, row_attributes};
use crate::panels::queue_timeline::QueuePicture;
use crate::router::Router;
use crate::state::{Fetch, use_fetch};
use crate::text::{self, ItemStep};
use crate::timeline::continued_chain;

const MAX_ITEMS: u32 = 200;
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);
const TYPING_DELAY: Duration = Duration::from_millis(150);

const COLUMNS: &[Column<Row<LeftItem>>] = &[
    Column::new("c-name mono fill", "Item", |item| {
        let name = text_of(item, |item| item.name.clone());
        name_text(&name.get_untracked()).into_any()
    }),
    Column::new("c-who fill", "Taken by", |item| {
        text_of(item, |item| or_unknown(text::item_consumers(item).pop())).into_any()
    }),
    Column::new("c-wait right num", "Waited", |item| {
        text_of(item, |item| {
            or_unknown(item.has_exact_end().then(|| format_latency(item.wait_ms)))
        })
        .into_any()
    }),
    Column::new("c-when right num", "Left at", |item| {
        text_of(item, |item| {
            or_unknown(item.has_exact_end().then(|| short_time(item.left)))
        })
        .into_any()
    }),
    Column::new("c-outcome soft fill", "Outcome", |item| {
        text_of(item, outcome).into_any()
    }),
];

fn outcome(item: &LeftItem) -> String {
    let departure = text::item_departure(item);
    match item.left_between {
        Some(bounds) => format!("{departure} {}", bounds.text(short_time)),
        None => departure,
    }
}

/// Loads the items that have left the queue. `filter` returns a text that their names must contain.
/// It may also return a chain number, which selects the znodes of one item that kept coming back.
/// Nothing is loaded while it returns `None`.
fn use_left_items(
    picture: QueuePicture,
    filter: impl Fn() -> Option<(String, Option<u64>)> + Send + Sync + 'static,
) -> Fetch<LeftItems> {
    let router = expect_context::<Router>();
    let key = move || {
        let (q, chain) = filter().filter(|_| picture.has_item_history.get())?;
        let request = LeftItemsRequest {
            path: picture.sampled.path.get_value(),
            q,
            chain,
            at: picture.recording.clock.moment.get(),
            limit: Some(MAX_ITEMS),
        };
        Some((router.cluster(), request))
    };

    use_fetch(key, |(cluster, request)| async move {
        sleep(TYPING_DELAY).await;
        api::read(&cluster, &request).await
    })
}

/// Whether the list follows the present, and so needs refreshing. Reactive.
fn is_live(picture: QueuePicture) -> bool {
    picture.recording.clock.moment.get().is_none()
}

/// Returns the key of a row. The name alone is not unique, because it can come back, for example
/// after an undo.
fn row_key(item: &LeftItem) -> (String, i64) {
    (item.name.clone(), item.left.0)
}

pub(super) fn left_list(picture: QueuePicture, open_item: Memo<Option<String>>) -> AnyView {
    let router = expect_context::<Router>();
    let handle = ListHandle::new();
    let left = use_left_items(picture, move || Some((filter_text(router), None)));
    let keys = Memo::new(move |_| {
        left.last_value(|left| left.items.iter().map(row_key).collect::<Vec<_>>())
            .unwrap_or_default()
    });

    // The list is not refreshed while it has the pointer or the focus, so that its rows don't move.
    left.refresh_every(REFRESH_INTERVAL, move || {
        is_live(picture) && (!handle.is_paused() || keys.read().is_empty())
    });

    let row = move |(name, at): (String, i64), index: Signal<usize>| {
        let name = StoredValue::new(name);
        let is_row = move |item: &&LeftItem| item.left.0 == at && item.name == *name.read_value();
        let item =
            latest(move || left.last_value(|left| left.items.iter().find(is_row).cloned())?);
        let is_chosen = Memo::new(move |_| open_item.get() == Some(name.get_value()));
        let open = move || router.set_query("item", &name.get_value());

        view! {
            <div {..row_attributes("left-row", index, open)} class="row" class:chosen=is_chosen data-path=name.get_value()>
                {cells(COLUMNS, item)}
            </div>
        }
        .into_any()
    };

    let state = Memo::new(move |_| match left.last_value(|left| left.items.len()) {
        None if picture.has_item_history.get() => ListState::Loading,
        Some(0) if !filter_text(router).is_empty() => ListState::NoMatch,
        None | Some(0) => ListState::Empty,
        Some(_) => ListState::Rows,
    });
    let list = move || match state.get() {
        ListState::Loading => skeleton(6),
        ListState::Empty => empty_state(
            Icon::HISTORY,
            "No recorded item found",
            searched_period(left),
        ),
        ListState::NoMatch => empty_state(
            Icon::SEARCH,
            "No recorded item has this name",
            format!("{} {}", text::ONLY_NAMES_SEARCHED, searched_period(left)),
        ),
        ListState::Rows => untrack(|| {
            let table = Table {
                class: "t-left",
                label: "Items that left, the newest first",
                head: column_titles(COLUMNS),
                lines: Lines::ByWidth,
            };
            grid(handle, table, keys, row)
        }),
    };
    let note = move || match left.last_error() {
        Some(error) => error_note(&error),
        None if left.last_value(|left| left.has_more) == Some(true) => footnote(format!(
            "The last {MAX_ITEMS} items. Search by name or rewind for earlier ones."
        )),
        None => footnote(text::LEFT_IS_NOT_PROCESSED),
    };

    view! { {dynamic(list)} {dynamic(note)} }.into_any()
}

/// Returns the sentence that says why an item may have left the queue although the search did not
/// find it. Reactive.
fn searched_period(left: Fetch<LeftItems>) -> String {
    match left.last_value(|left| left.since).flatten() {
        Some(since) => format!(
            "Searched back to {}. Items that left too quickly to be read are missing.",
            local_seconds(since)
        ),
        None => "The items of this queue are not recorded for this time.".to_owned(),
    }
}

/// Renders the section *What happened to it* for one item.
pub(super) fn story(picture: QueuePicture, context: QueueContext, name: String) -> AnyView {
    let name = StoredValue::new(name);
    let item = Memo::new(move |_| context.item(&name.get_value()));

    // The recording is searched for the item only once it is no longer in the queue.
    let found = use_left_items(picture, move || {
        item.read().is_none().then(|| (name.get_value(), None))
    });
    let record = Memo::new(move |_| {
        let name = name.get_value();
        found.value(|left| left.items.iter().find(|item| item.name == name).cloned())?
    });

    // The record may still change: the user behind an action, or a later return of the item, may
    // become known only afterwards.
    let may_change = move || {
        const SETTLING_MS: i64 = 10_000;
        let now = picture.recording.clock.now();
        is_live(picture)
            && record
                .read()
                .as_ref()
                .is_none_or(|item| now - item.left.0 < SETTLING_MS)
    };
    found.refresh_every(REFRESH_INTERVAL, may_change);

    // An item that keeps coming back gets a new znode each time. The recording links those znodes
    // by a chain number, and `relatives` loads all znodes of this item's chain.
    let chain = Memo::new(move |_| match item.get() {
        Some(item) if context.is_returning(Some(&item.name)) => picture
            .waits
            .last_value(|waits| continued_chain(&waits.dots, item.created))?,
        Some(_) => None,
        None => record.read().as_ref()?.chain,
    });
    let relatives = use_left_items(picture, move || Some((String::new(), Some(chain.get()?))));
    relatives.refresh_every(REFRESH_INTERVAL, move || is_live(picture));

    let steps = Memo::new(move |_| {
        let znodes = relatives.value(|left| left.items.iter().rev().cloned().collect::<Vec<_>>());
        let znodes = znodes.unwrap_or_else(|| Vec::from_iter(record.get()));
        let mut steps = text::item_story(&znodes);

        if let Some(item) = item.get() {
            let label = match znodes.is_empty() {
                true if item.has_stat() => "Added",
                true => "First seen",
                false => "Came back, and is in the queue",
            };
            steps.push(ItemStep::new(item.created, label));
        }
        if let Some(claim) = context.sampled.claim(&name.get_value()) {
            let label = format!("Taken by {}", member_name(&claim.consumer));
            steps.push(ItemStep::new(claim.consumer.created, label));
        }
        steps
    });

    let note = move || match found.error() {
        Some(error) => Some(error_note(&error)),
        None if record.read().is_some() => Some(footnote(text::LEFT_IS_NOT_PROCESSED)),
        None if steps.read().is_empty() => {
            found.value(|_| ())?;
            Some(footnote(format!(
                "It is neither among the loaded items nor recorded. {}",
                searched_period(found)
            )))
        }
        None => picture
            .has_claims
            .get()
            .then(|| footnote("Earlier claims are listed once the item has left.")),
    };
    let source = move || {
        relatives.value(|left| match left.has_more {
            true => "Its last returns, matched by data",
            false => "Matched by its data",
        })
    };

    view! {
        <header class="item-section"><h3>"What happened to it"</h3> <span class="quiet">{source}</span></header>
        <ol class="item-story" data-testid="item-story">{dynamic(move || steps.get().into_iter().map(step_line).collect_view())}</ol>
        {dynamic(note)}
    }
    .into_any()
}

fn step_line(step: ItemStep) -> AnyView {
    let ItemStep {
        at,
        between,
        label,
        note,
        is_return,
    } = step;
    let at = between.is_none().then_some(at);
    let note = between.map(|bounds| bounds.text(short_time)).or(note);

    view! {
        <li class:returned=is_return>
            <time class="quiet num" title=at.map(local_and_utc)>{or_unknown(at.map(short_time))}</time>
            <div><p data-testid="item-step">{label}</p> <p class="quiet">{note}</p></div>
        </li>
    }
    .into_any()
}
