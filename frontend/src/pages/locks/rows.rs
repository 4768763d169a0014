//! The rows of the table of locks.

use leptos::prelude::*;
use zooscope_protocol::stream::view::LockList;
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::{Lock, LockFamily, ZnodePath};

use super::table::{LockTable, OPEN_FAMILY, SORTS, TableScope, group_key};
use crate::components::{
    Icon, Lines, ListState, RELEASE, absence_note, dynamic, highlighted, icon, latest, level_class,
    level_mark, loading_state, lock_level, lock_mute_pill, no_matches, nothing_detected, path_text,
    release_lock, rows_box, text_of, when,
};
use crate::format::{Level, UNKNOWN, format_number, or_unknown, recipe_title, visible_name};
use crate::lists::{LockGroup, LockLine, OTHERS_CLASS};
use crate::panels::cells::{blocker_or, holder_names, longest_wait, time_held, waiter_text};
use crate::panels::comparison::change_mark;
use crate::panels::list::{
    ListData, Row, RowCount, Table, fold_button, grid, row_attributes, sortable_title,
    truncated_note, wide_row,
};
use crate::panels::ranking::{Cause, cause_text, share_bar, share_of, trend_spark};
use crate::router::{Page, Router};
use crate::state::{ClusterState, Rewind};
use crate::text;
use crate::timeline::before_and_selected;

/// Renders the table of locks, or the reason why it has no rows.
pub(super) fn table_view(table: LockTable) -> AnyView {
    let ListData { view, query, .. } = table.data;
    let lines = table.follow_lines();

    let state = Memo::new(move |_| match table.profile.is_awaited.get() {
        true => ListState::Loading,
        false => ListState::of(*view, lines.with(Vec::len)).filtered_if(!query.read().is_empty()),
    });
    let rows = move || match (state.get(), table.scope) {
        (ListState::Loading, _) => untrack(|| loading_state(*view, 12)),
        (ListState::Empty, TableScope::All(_)) => {
            nothing_detected(Icon::LOCK, "No locks in use", text::NO_LOCKS_BODY)
        }
        (ListState::Empty, TableScope::Family) => absence_note("No lock of this family is in use."),
        (ListState::NoMatch, _) => no_matches("q"),
        (ListState::Rows, _) => untrack(|| lock_grid(table, lines)),
    };

    let count = view.select(|list: &LockList| (list.rows.len(), list.total));
    let truncation = move || {
        let (loaded, total) = count.get();
        truncated_note(RowCount { loaded, total })
    };
    view! { {dynamic(rows)} {dynamic(truncation)} }.into_any()
}

/// Renders the table of locks in a panel that grows with its rows.
fn lock_grid(table: LockTable, lines: Memo<Vec<LockLine>>) -> AnyView {
    let sortable = |class, title, sort| sortable_title(class, title, sort, &SORTS);
    let cause_title = move || match shows_durations(table) {
        true => "Hold and wait",
        false => "Main cause",
    };

    let head = view! {
        <div class="row head" role="row" aria-rowindex="1">
            {sortable("c-path", "Lock", LockSort::Path)}
            {sortable("c-share", "Share of waiting", LockSort::Worst)}
            <span class="c-trend" role="columnheader">"Trend"</span>
            <span class="c-busy right" role="columnheader" title="The share of the time in which it was held">"Busy"</span>
            <span class="c-cause" role="columnheader">{cause_title}</span>
            {sortable("c-holder", "Holder", LockSort::Held)}
            <span class="c-action" role="columnheader"><span class="hidden-label">"Action"</span></span>
            {sortable("c-waiters right", "Waiting", LockSort::Waiting)}
        </div>
    };

    let layout = Table {
        class: "t-locks t-ranking",
        label: "Locks",
        lines: Lines::WithChart,
        head: head.into_any(),
    };
    let count = Memo::new(move |_| lines.with(Vec::len));
    let row = move |line, index| row(table, line, index);
    rows_box("locks-box", count, grid(table.handle, layout, lines, row))
}

/// Whether the table is sorted by the duration of the current holds or waits. Reactive.
fn shows_durations(table: LockTable) -> bool {
    matches!(table.sort.get(), LockSort::Held | LockSort::Waiting)
}

fn row(table: LockTable, line: LockLine, index: Signal<usize>) -> AnyView {
    match line {
        LockLine::Heading(group) => heading_row(table, group, index),
        LockLine::Lock(path) => lock_row(table, "lock-row", path, index),
        LockLine::Member(path) => lock_row(table, "family-member-row", path, index),
        LockLine::Family(pattern) => family_row(table, pattern, index),
        LockLine::OtherMembers(pattern) => other_members_row(table, pattern, index),
    }
}

/// Returns the CSS class with the colour that a row has in the chart. A hot key, which is a lock
/// with much of its family's waiting, has the colour of that family.
fn series_class(table: LockTable, path: StoredValue<ZnodePath>) -> Memo<&'static str> {
    Memo::new(move |_| {
        let family = table
            .profile
            .row(&path.read_value())
            .and_then(|row| row.family);
        let name = family.unwrap_or_else(|| path.get_value());
        table
            .ranking
            .read()
            .colour_of(name.as_str())
            .unwrap_or(OTHERS_CLASS)
    })
}

/// Renders the cells that come from the recording: the share of the waiting, the trend and the busy
/// time.
fn recorded_cells(
    table: LockTable,
    path: StoredValue<ZnodePath>,
    shows_waiters: Memo<bool>,
) -> AnyView {
    let profile = table.profile;

    let bars = Memo::new(move |_| {
        profile.with_chart(|chart| {
            let mut locks = chart.locks.iter();
            Some(
                locks
                    .find(|it| it.name == path.read_value().as_str())?
                    .millis
                    .clone(),
            )
        })
    });
    // These are the average numbers of waiters before and after, which the mark beside the trend
    // compares. If a period is selected, it is compared with the time before it. Otherwise the
    // averages come from a change that the profile has found and that still lasts.
    let averages = Memo::new(move |_| {
        let selected = profile.with_chart(|chart| {
            chart.selected?;
            Some((bars.read().as_ref()).and_then(|bars| before_and_selected(chart, bars)))
        });
        selected.unwrap_or_else(|| {
            let change = profile.row(&path.read_value())?.explanation?.change?;
            change
                .until
                .is_none()
                .then_some([change.before.waiting, change.after.waiting])
        })
    });
    let change = move || {
        let [before, after] = averages.get()?;
        change_mark(before, after)
    };
    let busy = Memo::new(move |_| profile.row(&path.read_value())?.figures.busy);

    view! {
        <span class="c-share" role="gridcell">{share_bar(move || share_of(profile, &path.read_value(), shows_waiters.get()))}</span>
        <span class="c-trend" role="gridcell">
            {trend_spark(profile, bars, 0.0)} {dynamic(change)}
        </span>
        <span class="c-busy right num" class:quiet=move || busy.get().is_none() role="gridcell">{move || or_unknown(busy.get().map(text::share))}</span>
    }
    .into_any()
}

fn lock_row(
    table: LockTable,
    testid: &'static str,
    path: ZnodePath,
    index: Signal<usize>,
) -> AnyView {
    let router = expect_context::<Router>();
    let name = path.to_string();
    let path = StoredValue::new(path);
    let lock = latest(move || table.lock(&path.read_value()));
    let open = move || router.open_page(Page::Lock(path.read_value().to_string()));

    let series = series_class(table, path);
    let class = Memo::new(move |_| {
        let lock = lock.read();
        let level = match lock.as_ref().filter(|lock| lock.has_problem()) {
            Some(lock) => level_class(lock_level(lock)),
            None => "calm",
        };
        let free = if lock.as_ref().is_none_or(Lock::is_free) {
            " free"
        } else {
            ""
        };
        let is_contended = lock.as_ref().is_some_and(|it| it.waiting_since.is_some());
        let uncontended = if is_contended { "" } else { " uncontended" };
        format!("row is-{level}{free}{uncontended} {}", series.get())
    });

    let shows_waiters =
        Memo::new(move |_| lock.read().as_ref().is_some_and(Lock::waiters_are_known));
    let hint = move || (!shows_waiters.get()).then_some(text::WAITERS_UNKNOWN_HINT);
    let holder = Memo::new(move |_| lock.read().as_ref()?.holders.first().cloned());
    let unknown = move || lock.read().is_none().then_some(UNKNOWN);

    view! {
        <div {..row_attributes(testid, index, open)} class=class data-path=name>
            <span class="c-path" role="gridcell">{lock_name(path.get_value(), lock, series)}</span>
            {recorded_cells(table, path, shows_waiters)}
            <span class="c-cause" role="gridcell">{lock_cause(table, path, lock)}</span>
            <span class="c-holder" role="gridcell"><span data-testid="blocker">{blocker_or(lock, |lock| highlighted(lock, holder_names))}</span> {unknown}</span>
            <span class="c-action" role="gridcell">{release_lock(RELEASE, lock, holder)}</span>
            <span class="c-waiters right num" role="gridcell" title=hint>
                <span data-testid="waiter-count">{highlighted(lock, waiter_text)}</span> {unknown}
                <span class="only-narrow quiet">" waiting"</span>
            </span>
        </div>
    }
    .into_any()
}

/// Renders the lock's problem and the main cause of its waiting. If the lock is stuck or no cause
/// is known, it shows the current hold and wait instead.
fn lock_cause(table: LockTable, path: StoredValue<ZnodePath>, lock: Row<Lock>) -> AnyView {
    let problem = Memo::new(move |_| {
        let lock = lock.read();
        let lock = lock.as_ref()?;
        Some((lock.problem_label()?, lock_level(lock), lock.deadlocked))
    });
    let pill = move || {
        let (label, level, is_deadlock) = problem.get()?;
        let testid = if is_deadlock {
            "deadlock-badge"
        } else {
            "problem-badge"
        };
        Some(
            view! { <span class=format!("pill {}", level_class(level)) data-testid=testid>{label}</span> },
        )
    };

    let rewind = expect_context::<Rewind>();
    let is_stuck = Memo::new(move |_| {
        lock.read().as_ref().is_some_and(|it| {
            let began = it.time_held().map(|held| held.since);
            (it.deadlocked || it.blame.severity.is_some()) && !rewind.selects_before(began)
        })
    });
    let cause = Memo::new(move |_| {
        let is_wanted = !is_stuck.get() && !shows_durations(table);
        Cause::of(table.profile, &path.read_value()).filter(|_| is_wanted)
    });
    let durations = move || {
        view! {
            <span class="cause quiet">
                <span class="c-held">"held for " <span data-testid="held-for">{time_held(lock)}</span></span>
                <span class="c-wait">", longest wait " <span data-testid="longest-wait">{longest_wait(lock)}</span></span>
            </span>
        }
    };

    view! { {dynamic(pill)} {cause_text(cause)} {when(move || cause.read().is_none(), durations)} }
        .into_any()
}

fn lock_name(path: ZnodePath, lock: Row<Lock>, series: Memo<&'static str>) -> AnyView {
    let level = Memo::new(move |_| lock.read().as_ref().map_or(Level::Ok, lock_level));
    let recipe = text_of(lock, |lock| {
        recipe_title(&lock.recipe, text::lock_kind(lock.kind))
    });

    // Findings below a warning get no icon, because they come and go under load.
    let mark = move || (level.get() >= Level::Warn).then(|| level_mark(level.get()));

    view! {
        <span class="row-mark">{dynamic(mark)}</span>
        <span class=move || format!("swatch {}", series.get()) title=recipe></span>
        <span class="lock-name mono">{path_text(path.as_str())}</span>
        <span class="kind-note">{text_of(lock, text::kind_note)}</span>
        {lock_mute_pill(path)}
    }
    .into_any()
}

/// Renders the row of a family. A click on the row shows its hottest keys, and its name links to
/// the family's page.
fn family_row(table: LockTable, pattern: ZnodePath, index: Signal<usize>) -> AnyView {
    let router = expect_context::<Router>();
    let name = pattern.to_string();
    let pattern = StoredValue::new(pattern);
    let family: Row<LockFamily> = latest(move || table.family(&pattern.read_value()));

    let is_open =
        Memo::new(move |_| table.parts.read().open_family.as_ref() == Some(&pattern.read_value()));
    // Closing writes "none", which is no path. An empty parameter would open the default family
    // again.
    let toggle = move || match is_open.get_untracked() {
        true => router.set_query(OPEN_FAMILY, "none"),
        false => router.set_query(OPEN_FAMILY, pattern.read_value().as_str()),
    };

    let series = series_class(table, pattern);
    let class = move || {
        let is_contended = family.read().as_ref().is_some_and(|it| it.contended > 0);
        let uncontended = if is_contended { "" } else { " uncontended" };
        format!("row family-row{uncontended} {}", series.get())
    };
    let size = move || {
        let count = family
            .read()
            .as_ref()
            .map(|it| it.locks)
            .filter(|it| *it > 0)?;
        Some(text::many(count.into(), "lock", "locks"))
    };
    let shows_waiters = Memo::new(move |_| {
        family
            .read()
            .as_ref()
            .is_some_and(|it| it.waiters_are_known)
    });
    let waiters = move || {
        let count = family.read().as_ref().map(|it| it.waiter_count.into());
        or_unknown(count.filter(|_| shows_waiters.get()).map(format_number))
    };
    let cause = Memo::new(move |_| Cause::of(table.profile, &pattern.read_value()));

    // The button has no handler of its own, because the row handles its clicks and its Enter key.
    view! {
        <div {..row_attributes("family-row", index, toggle)} class=class data-path=name.clone()>
            <span class="c-path" role="gridcell">
                <button
                    type="button"
                    class="fold row-mark"
                    tabindex="-1"
                    aria-label="Hottest keys"
                    aria-expanded=move || is_open.get().to_string()
                    on:keydown=|event| if event.key() == "Enter" { event.prevent_default(); }
                >
                    {icon(Icon::CHEVRON)}
                </button>
                <span class=move || format!("swatch {}", series.get())></span>
                <a class="lock-name mono" href=router.live_href(Page::Family(name.clone()))>{pattern_text(&name)}</a>
                <span class="kind-note num" data-testid="family-size">{size}</span>
            </span>
            {recorded_cells(table, pattern, shows_waiters)}
            <span class="c-cause" role="gridcell">{cause_text(cause)}</span>
            <span class="c-holder soft" role="gridcell">{text_of(family, text::family_use)}</span>
            <span class="c-action" role="gridcell"></span>
            <span class="c-waiters right num" role="gridcell">
                <span data-testid="waiter-count">{waiters}</span> <span class="only-narrow quiet">" waiting"</span>
            </span>
        </div>
    }
    .into_any()
}

/// Renders a path pattern with its wildcards highlighted. The last wildcard is never truncated.
pub(super) fn pattern_text(pattern: &str) -> AnyView {
    let pattern = visible_name(pattern);
    let (parent, name) = pattern.split_at(pattern.rfind('/').map_or(0, |slash| slash + 1));
    let parent = parent.to_owned();

    let part = |part: &str| match part.strip_suffix('*') {
        Some(text) => view! { {text.to_owned()} <span class="wildcard">"*"</span> }.into_any(),
        None => part.to_owned().into_any(),
    };
    let (name, end) = name.split_at(name.rfind('*').unwrap_or(name.len()));
    let [name, end] = [name, end].map(|text| Vec::from_iter(text.split_inclusive('*').map(part)));

    view! {
        <span class="path pattern" title=pattern>
            <span class="path-head">{parent}</span>
            <span class="path-tail">{name}</span>
            <span class="path-end">{end}</span>
        </span>
    }
    .into_any()
}

fn other_members_row(table: LockTable, pattern: ZnodePath, index: Signal<usize>) -> AnyView {
    let router = expect_context::<Router>();
    let page = StoredValue::new(Page::Family(pattern.to_string()));
    let href = move |key, value| move || router.link(page.get_value()).with(key, value).href();

    let others = Memo::new(move |_| {
        let layout = table.layout.read();
        let listed = layout
            .lines
            .iter()
            .filter(|it| matches!(it, LockLine::Member(_)));
        Some(text::other_members(
            &table.family(&pattern)?,
            listed.count(),
        ))
    });

    let content = view! {
        <span class="quiet num">{others}</span>
        <a class="link" href=href("sort", "held")>"Show held"</a>
        <a class="link" href=href("find", "id")>"Find by ID"</a>
    };
    wide_row(
        "row other-members",
        "other-members",
        index,
        content.into_any(),
    )
}

fn heading_row(table: LockTable, group: LockGroup, index: Signal<usize>) -> AnyView {
    let router = expect_context::<Router>();
    let is_open = Memo::new(move |_| table.parts.read().open_groups.contains(&group));
    let toggle = move || {
        let next = if is_open.get_untracked() {
            "closed"
        } else {
            "open"
        };
        router.set_query(group_key(group), next);
    };

    // The other locks cannot always be called idle. If the ranking is cut off or there is no
    // recording, they may have had waiters too.
    let are_others_idle = Memo::new(move |_| {
        let is_complete = table
            .profile
            .with(|it| Some(it.other_locks_ms == 0 && it.figures.recorded_ms > 0));
        table.parts.read().in_use_at.is_some() && is_complete == Some(true)
    });
    let title = move || match group {
        LockGroup::Attention => "Needs attention",
        LockGroup::Ranked => "By waiting",
        LockGroup::Other if are_others_idle.get() => "Locks without waiting",
        LockGroup::Other if index.get() == 0 => "Locks",
        LockGroup::Other => "Other locks",
        LockGroup::Elections => "Elections",
    };
    let size = Memo::new(move |_| {
        (group != LockGroup::Ranked).then(|| format_number(table.layout.read().size(group).into()))
    });

    let has_evidence = expect_context::<ClusterState>().has_evidence;
    let without_leader = table
        .data
        .view
        .select(|list: &LockList| list.counts.without_leader);
    let leaders = move || match without_leader.get() {
        _ if group != LockGroup::Elections || !has_evidence.get() => ().into_any(),
        0 => view! { <span class="leaders ok">{icon(Icon::CHECK)} "All have a leader"</span> }
            .into_any(),
        count => view! { <span class="leaders soft">{format!("{count} without a leader")}</span> }
            .into_any(),
    };

    let content = view! {
        <span class="group-title">
            {fold_button(group_key(group), is_open, Signal::derive(title), size, toggle)}
            {dynamic(leaders)}
        </span>
    };
    wide_row("row group-row", "lock-group", index, content.into_any())
}
