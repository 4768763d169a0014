//! The top of the ranking of locks, on the overview: when clients waited, why, and the state of
//! each lock now.

use leptos::prelude::*;
use zooscope_protocol::history::ContentionBy;
use zooscope_protocol::history::contention::UNKNOWN_HOLDERS;
use zooscope_protocol::{Lock, LockFamily, ZnodePath};

use crate::components::{
    absence_note, dynamic, footnote, harm_level, keyed_rows, latest, level_mark, lock_level,
    mark_legend, option_control, path_text, prose, time_axis, when,
};
use crate::format::{Level, escape_invisible, format_duration_seconds, format_number, or_unknown};
use crate::lists::{LockLine, contention_lines};
use crate::panels::cells::{blocked_waiters, blocker_or, holder_names, time_held};
use crate::panels::heat::{heat_legend, heat_strip};
use crate::panels::list::Row;
use crate::panels::profile::Profile;
use crate::panels::ranking::{
    Cause, ChosenLocks, cause_text, in_use_at, lock_weights, ranked_lines, share_of,
};
use crate::router::{Page, Router};
use crate::state::{CONTENTION_ROWS, OpenProblems, Rewind, Stream};
use crate::text;

use zooscope_protocol::stream::view::Overview as Summary;

/// The most rows of this section. With these limits, the queues and the servers still fit on a
/// screen that is 900 pixels high.
const MAX_ROWS: usize = 10;
const MAX_ROWS_BELOW_PROBLEMS: usize = 6;

#[derive(Clone, PartialEq, Eq, Hash)]
enum Entry {
    Lock(LockLine),
    Client(String),
}

/// The data sources for the cells of a lock's row.
#[derive(Clone, Copy)]
struct Sources {
    summary: Memo<Summary>,
    profile: Profile,
    chosen: ChosenLocks,
}

pub(super) fn contention_section(summary: Memo<Summary>) -> AnyView {
    let router = expect_context::<Router>();
    let rewind = expect_context::<Rewind>();
    let problems = expect_context::<OpenProblems>();
    let clock = expect_context::<Stream>().clock;

    let profile = Profile::of_overview();
    let is_pointed = RwSignal::new(false);
    let ranking = profile.ranking(lock_weights, is_pointed.into());
    let ranked = Memo::new(move |_| ranked_lines(&ranking.read(), profile));
    let chosen = ChosenLocks::follow(move || {
        let ranked = ranked.read();
        let first = ranked.iter().take(MAX_ROWS);
        first.filter_map(LockLine::path).cloned().collect()
    });
    let sources = Sources {
        summary,
        profile,
        chosen,
    };

    let rows = Memo::new(move |_| {
        let limit = match problems.current(|list| list.open > 0) {
            Some(true) => MAX_ROWS_BELOW_PROBLEMS,
            _ => MAX_ROWS,
        };
        // If the chart has marks, their legend takes the space of one row.
        let has_marks = rewind.with_map(|map| !map.marks.is_empty()) == Some(true);
        let limit = limit - usize::from(has_marks);

        if rewind.by.get() == ContentionBy::Lock {
            let now = in_use_at(clock);
            let lines = contention_lines(&summary.read(), &ranked.read(), now, limit);
            return Vec::from_iter(lines.into_iter().map(Entry::Lock));
        }
        let clients = rewind.with_map(|map| {
            let first = map.rows.iter().take(limit);
            first.map(|row| Entry::Client(row.name.clone())).collect()
        });
        clients.unwrap_or_default()
    });
    let is_empty = Memo::new(move |_| rows.with(Vec::is_empty));
    let lacks_holders =
        Memo::new(move |_| rewind.with_map(|map| map.holders_since).flatten().is_some());

    let empty_text = move || {
        let text = match rewind.by.get() {
            ContentionBy::Lock if summary.read().held == 0 => "No lock is held.",
            _ => "No waiting was counted.",
        };
        (is_empty.get() && !lacks_holders.get()).then(|| absence_note(text))
    };

    let error = move || {
        rewind.error().map(|error| {
            view! { <p class="quiet footnote" data-testid="history-error">"The history is not available. " {prose(&error)}</p> }
        })
    };

    // This note says why the time axis is shorter than the chosen span.
    let start_note =
        Memo::new(move |_| Some(text::history_start(rewind.start()?, clock.present())));
    let all_locks = Memo::new(move |_| {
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
            <table
                class="summary o-locks"
                class:none=is_empty
                aria-label="Contention"
                on:pointerenter=move |event| is_pointed.set(event.pointer_type() == "mouse")
                on:pointerleave=move |_| is_pointed.set(false)
                on:focusin=move |_| is_pointed.set(true)
                on:focusout=move |_| _ = is_pointed.try_set(false)
            >
                <thead>{dynamic(move || table_head(rewind))}</thead>
                <tbody>{keyed_rows(move || rows.get(), move |entry, _| map_row(sources, entry))}</tbody>
            </table>
            {dynamic(empty_text)}
            {when(move || lacks_holders.get(), || footnote(UNKNOWN_HOLDERS))}
            {dynamic(move || rewind.with_map(|map| mark_legend(&map.marks))?)}
            {dynamic(error)}
        </section>
    }
    .into_any()
}

fn table_head(rewind: Rewind) -> AnyView {
    // These are the headings of the first and the last column. Rows of locks have several figures
    // instead of one total.
    let (name, total) = match rewind.by.get() {
        ContentionBy::Lock => ("Lock", None),
        ContentionBy::Holder => ("Client", Some("Waiting caused")),
        ContentionBy::Client | ContentionBy::Session => ("Client", Some("Time waited")),
    };

    let figures = match total {
        Some(title) => view! { <th scope="col" class="o-blocked right">{title}</th> }.into_any(),
        None => view! {
            <th scope="col" class="o-share right" title="Share of all waiting">"Share"</th>
            <th scope="col" class="o-cause">"Main cause"</th>
            <th scope="col" class="o-who">"Held by"</th>
            <th scope="col" class="o-count right">"Waiting"</th>
        }
        .into_any(),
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

fn map_row(sources: Sources, entry: Entry) -> AnyView {
    let router = expect_context::<Router>();

    let (name, page, (level, cells)) = match entry {
        Entry::Lock(LockLine::Family(pattern)) => {
            let name = pattern.to_string();
            (
                name.clone(),
                Page::Family(name),
                family_cells(sources, pattern),
            )
        }
        Entry::Lock(line) => {
            let path = line.path().cloned().unwrap_or_default();
            let name = path.to_string();
            (name.clone(), Page::Lock(name), lock_cells(sources, path))
        }
        Entry::Client(name) => (
            name.clone(),
            Page::Client(name.clone()),
            (Memo::new(|_| Level::Ok), total_cell(name)),
        ),
    };

    view! {
        <tr data-testid="contention-row" data-path=name.clone()>
            <td class="o-path mono">
                <span class="o-mark">{dynamic(move || level_mark(level.get()))}</span>
                <a class="row-link" href=router.live_href(page)>{path_text(&escape_invisible(&name))}</a>
            </td>
            <td class="o-map">{heat_strip(name.clone())}</td>
            {cells}
        </tr>
    }
    .into_any()
}

fn total_cell(name: String) -> AnyView {
    let rewind = expect_context::<Rewind>();
    let total = move || {
        let total_ms = rewind.with_map(|map| {
            let row = map.row(&name).filter(|_| map.holders_since.is_none())?;
            Some(row.blocked_ms)
        });
        or_unknown(total_ms.flatten().map(format_duration_seconds))
    };

    view! { <td class="o-blocked right num" data-label="Total">{total}</td> }.into_any()
}

/// Renders a lock's share of all waiting. `waiters` is `None` if the number of waiters is unknown.
fn share_cell(profile: Profile, path: ZnodePath, waiters: Memo<Option<u64>>) -> AnyView {
    let shows_waiters = Memo::new(move |_| waiters.get().is_some());
    let share = move || or_unknown(share_of(profile, &path, shows_waiters.get()).map(text::share));
    view! { <td class="right num" data-label="Share" data-testid="share">{share}</td> }.into_any()
}

/// Returns the level of the lock's worst problem, and the cells of its row. If the lock is stuck,
/// the row shows the current hold instead of a cause.
fn lock_cells(sources: Sources, path: ZnodePath) -> (Memo<Level>, AnyView) {
    let path = StoredValue::new(path);
    let lock: Row<Lock> = latest(move || {
        let (summary, path) = (sources.summary.read(), path.read_value());
        let listed = summary.top_locks.iter().find(|lock| lock.path == *path);
        listed.cloned().or_else(|| sources.chosen.lock(&path))
    });
    let level = Memo::new(move |_| lock.read().as_ref().map_or(Level::Ok, lock_level));

    let is_stuck = Memo::new(move |_| {
        lock.read()
            .as_ref()
            .is_some_and(|it| it.deadlocked || it.blame.severity.is_some())
    });
    let cause = Memo::new(move |_| {
        Cause::of(sources.profile, &path.read_value()).filter(|_| !is_stuck.get())
    });
    let is_free = move || lock.read().as_ref().is_some_and(Lock::is_free);
    let has_hold = move || is_stuck.get() && !is_free();
    let hold = move || view! { <span class="cause quiet">"held for " {time_held(lock)}</span> };

    let holders = blocker_or(lock, |lock| {
        dynamic(move || or_unknown(lock.read().as_ref().map(holder_names))).into_any()
    });
    let waiters = Memo::new(move |_| {
        let lock = lock.read();
        let known = lock.as_ref().filter(|lock| lock.waiters_are_known());
        known.map(blocked_waiters)
    });

    let cells = view! {
        {share_cell(sources.profile, path.get_value(), waiters)}
        <td class="o-cause">{cause_text(cause)} {when(has_hold, hold)}</td>
        <td class="o-who cut" data-label=move || (!is_free()).then_some("Held by")>{holders}</td>
        {waiter_cell(waiters)}
    };
    (level, cells.into_any())
}

fn family_cells(sources: Sources, pattern: ZnodePath) -> (Memo<Level>, AnyView) {
    let pattern = StoredValue::new(pattern);
    let family: Row<LockFamily> = latest(move || {
        let (summary, pattern) = (sources.summary.read(), pattern.read_value());
        let listed = summary
            .top_families
            .iter()
            .find(|it| it.pattern == *pattern);
        listed.cloned().or_else(|| sources.chosen.family(&pattern))
    });

    let held = move || {
        or_unknown(
            family
                .read()
                .as_ref()
                .map(|it| format!("{} held", format_number(it.held.into()))),
        )
    };
    let waiters = Memo::new(move |_| {
        let family = family.read();
        let known = family.as_ref().filter(|family| family.waiters_are_known);
        known.map(|family| u64::from(family.waiter_count))
    });
    let level = Memo::new(move |_| {
        let family = family.read();
        family
            .as_ref()
            .map_or(Level::Ok, |family| harm_level(family.harm_level))
    });

    let cells = view! {
        {share_cell(sources.profile, pattern.get_value(), waiters)}
        <td class="o-cause">{cause_text(Memo::new(move |_| Cause::of(sources.profile, &pattern.read_value())))}</td>
        <td class="o-who soft num" data-label="Locks">{held}</td>
        {waiter_cell(waiters)}
    };
    (level, cells.into_any())
}

fn waiter_cell(waiters: Memo<Option<u64>>) -> AnyView {
    let is_idle = move || waiters.get().is_none_or(|waiters| waiters == 0);
    let text = move || or_unknown(waiters.get().map(format_number));

    view! { <td class="right num" class:idle=is_idle data-label="Waiting">{text}</td> }.into_any()
}
