//! The contention map of the overview: when clients were blocked, and the state of each lock now.

use leptos::prelude::*;
use zooscope_protocol::history::{ContentionBy, ContentionMap};
use zooscope_protocol::{Lock, LockFamily};

use crate::components::{
    absence_note, dynamic, harm_level, keyed_rows, level_mark, lock_level, mark_legend,
    option_control, path_text, prose, time_axis, when,
};
use crate::format::{Level, format_average, format_duration_seconds, format_number, or_unknown};
use crate::lists::{ContentionEntry, contention_entries};
use crate::memo::memo;
use crate::panels::cells::{blocked_waiters, holder_names, time_held};
use crate::panels::heat::{heat_legend, heat_strip};
use crate::panels::list::Row;
use crate::router::{Page, Route, Router};
use crate::state::{CONTENTION_ROWS, OpenProblems, Rewind, Stream};
use crate::text;

use zooscope_protocol::view::Overview as Summary;

/// With these limits, the queues and the servers fit on a screen that is 900 pixels high.
const MAX_ROWS: usize = 10;
const MAX_ROWS_BELOW_PROBLEMS: usize = 6;

pub(super) fn contention_section(summary: Memo<Summary>) -> AnyView {
    let router = expect_context::<Router>();
    let rewind = expect_context::<Rewind>();
    let problems = expect_context::<OpenProblems>();

    let rows = memo(move |_| {
        let limit = match problems.current(|list| list.open > 0) {
            Some(true) => MAX_ROWS_BELOW_PROBLEMS,
            _ => MAX_ROWS,
        };
        // The legend of the marks takes the place of a row.
        let has_marks = rewind.with_map(|map| !map.marks.is_empty()) == Some(true);
        let limit = limit - usize::from(has_marks);

        let summary = summary.read();
        let entries =
            |map: Option<&ContentionMap>| contention_entries(rewind.by.get(), &summary, map, limit);

        rewind
            .with_map(|map| entries(Some(map)))
            .unwrap_or_else(|| entries(None))
    });
    let is_empty = memo(move |_| rows.with(Vec::is_empty));

    let empty_text = move || {
        let text = match rewind.by.get() {
            ContentionBy::Lock => "No lock is held.",
            ContentionBy::Client | ContentionBy::Holder | ContentionBy::Session => {
                "No client was blocked."
            }
        };
        is_empty.get().then(|| absence_note(text))
    };

    let error = move || {
        rewind.error().map(|error| {
            view! { <p class="quiet footnote" data-testid="history-error">"The history is not available. " {prose(&error)}</p> }
        })
    };

    // Says why the time axis is shorter than the chosen span.
    let clock = expect_context::<Stream>().clock;
    let start_note = memo(move |_| Some(text::history_start(rewind.start()?, clock.present())));
    let all_locks = memo(move |_| {
        let summary = summary.read();
        text::all_of(summary.locks.saturating_sub(summary.elections), "locks")
    });

    view! {
        <section class="panel contention" aria-label="Contention" data-testid="contention">
            <header class="panel-head">
                <h2>"Contention"</h2>
                <span class="quiet o-start">{start_note}</span>
                <span class="spacer"></span>
                {when(move || !is_empty.get(), heat_legend)}
                {option_control("Rows", "by", &CONTENTION_ROWS)}
                <a class="link" href=router.live_href(Page::Locks) data-testid="all-locks">{all_locks}</a>
            </header>
            <table class="summary o-locks" class:none=is_empty aria-label="Contention">
                <thead>{dynamic(move || table_head(rewind))}</thead>
                <tbody>{keyed_rows(move || rows.get(), move |entry, _| map_row(summary, entry))}</tbody>
            </table>
            {dynamic(empty_text)}
            {dynamic(move || rewind.with_map(|map| mark_legend(&map.marks))?)}
            {dynamic(error)}
        </section>
    }
    .into_any()
}

fn table_head(rewind: Rewind) -> AnyView {
    let by = rewind.by.get();
    let name = match by {
        ContentionBy::Lock => "Lock",
        ContentionBy::Client | ContentionBy::Holder => "Client",
        ContentionBy::Session => "Session",
    };

    let figures = match by {
        ContentionBy::Lock => view! {
            <th scope="col" class="o-who">"Held by"</th>
            <th scope="col" class="o-time right">"Held for"</th>
            <th scope="col" class="o-count right">"Waiting"</th>
        }
        .into_any(),
        ContentionBy::Client | ContentionBy::Holder | ContentionBy::Session => {
            view! { <th scope="col" class="o-blocked right">"Blocked time"</th> }.into_any()
        }
    };

    view! {
        <tr>
            <th scope="col" class="o-path">{name}</th>
            <th scope="col" class="o-map">
                <span class="hidden-label">"Contention over time"</span>
                {time_axis(move || rewind.axis())}
            </th>
            {figures}
        </tr>
    }
    .into_any()
}

fn map_row(summary: Memo<Summary>, entry: ContentionEntry) -> AnyView {
    let router = expect_context::<Router>();
    let name = entry.name().to_owned();

    let (level, cells) = match &entry {
        ContentionEntry::Lock(path) => lock_cells(summary, path.clone()),
        ContentionEntry::Family(pattern) => family_cells(summary, pattern.clone()),
        ContentionEntry::Client(_) | ContentionEntry::Session(_) => {
            (memo(|_| Level::Ok), blocked_cell(name.clone()))
        }
    };

    view! {
        <tr data-testid="contention-row" data-path=name.clone()>
            <td class="o-path mono">
                <span class="o-mark">{dynamic(move || level_mark(level.get()))}</span>
                <a class="row-link" href=move || row_route(router, &entry).href()>{path_text(&name)}</a>
            </td>
            <td class="o-map">{heat_strip(name.clone())}</td>
            {cells}
        </tr>
    }
    .into_any()
}

fn row_route(router: Router, entry: &ContentionEntry) -> Route {
    match entry.clone() {
        ContentionEntry::Lock(path) => router.link(Page::Lock(path)),
        ContentionEntry::Family(pattern) => router.link(Page::Family(pattern)),
        ContentionEntry::Client(name) => router.link(Page::Sessions).with("q", &name),
        ContentionEntry::Session(id) => router.link(Page::Session(id)),
    }
}

fn blocked_cell(name: String) -> AnyView {
    let rewind = expect_context::<Rewind>();
    let blocked = move || {
        let blocked_ms = rewind.with_map(|map| Some(map.row(&name)?.blocked_ms));
        or_unknown(blocked_ms.flatten().map(format_duration_seconds))
    };

    view! { <td class="o-blocked right num" data-label="Blocked time">{blocked}</td> }.into_any()
}

/// The level of the lock's worst problem, and its present state. That is unknown for a lock that is only in the map.
fn lock_cells(summary: Memo<Summary>, path: String) -> (Memo<Level>, AnyView) {
    let lock: Row<Lock> = memo(move |_| {
        let summary = summary.read();
        let mut locks = summary.top_locks.iter();
        locks.find(|lock| lock.path.as_str() == path).cloned()
    });
    let level = memo(move |_| lock.read().as_ref().map_or(Level::Ok, lock_level));

    let holders = move || or_unknown(lock.read().as_ref().map(holder_names));
    let waiters = memo(move |_| {
        let lock = lock.read();
        let known = lock.as_ref().filter(|lock| lock.waiters_are_known());
        known.map(blocked_waiters)
    });

    let cells = view! {
        <td class="o-who cut" data-label="Held by">{holders}</td>
        <td class="right" data-label="Held for">{time_held(lock)}</td>
        {waiter_cell(waiters)}
    };
    (level, cells.into_any())
}

fn family_cells(summary: Memo<Summary>, pattern: String) -> (Memo<Level>, AnyView) {
    let family: Row<LockFamily> = memo(move |_| {
        let summary = summary.read();
        let mut families = summary.top_families.iter();
        families
            .find(|family| family.pattern.as_str() == pattern)
            .cloned()
    });

    let activity = move || or_unknown(family.read().as_ref().map(family_activity));
    let waiters = memo(move |_| {
        let family = family.read();
        let known = family.as_ref().filter(|family| family.waiters_are_known);
        known.map(|family| u64::from(family.waiter_count))
    });
    let level = memo(move |_| {
        let family = family.read();
        family
            .as_ref()
            .map_or(Level::Ok, |family| harm_level(family.harm_level))
    });

    let cells = view! {
        <td class="o-family num" colspan="2" data-label="Locks">{activity}</td>
        {waiter_cell(waiters)}
    };
    (level, cells.into_any())
}

fn family_activity(family: &LockFamily) -> String {
    let held = format!("{} held", format_number(family.held.into()));
    match family.rate {
        Some(rate) => format!("{held}, {} per second", format_average(rate)),
        None => held,
    }
}

fn waiter_cell(waiters: Memo<Option<u64>>) -> AnyView {
    let is_idle = move || waiters.get().is_none_or(|waiters| waiters == 0);
    let text = move || or_unknown(waiters.get().map(format_number));

    view! { <td class="right num" class:idle=is_idle data-label="Waiting">{text}</td> }.into_any()
}
