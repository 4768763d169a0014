//! One application with its problems, elections, members, locks and queues.

use leptos::prelude::*;
use zooscope_protocol::problem::ProblemKey;
use zooscope_protocol::view::{Application, ApplicationDetail, Process};
use zooscope_protocol::{Finding, Lock, Member, Queue, View, ZnodePath};

use crate::components::{
    DetailState, Icon, absence_state, dynamic, elapsed, finding_item, footnote, keyed_rows, latest,
    level_mark, loading_state, lock_level, path_links, path_text, prose, section, text_of, when,
    worst_level,
};
use crate::format::{Level, UNKNOWN, format_number, format_size, member_name, visible_name};
use crate::pages::list::{Row, detail_head};
use crate::pages::locks::{blocked_waiters, holder_names};
use crate::pages::{oldest_item_age, time_held};
use crate::router::{Page, Router};
use crate::state::use_view;
use crate::text;

type Detail = Memo<Option<ApplicationDetail>>;

/// A table on the page. `T` is one row.
struct Part<T: Send + Sync + 'static> {
    title: &'static str,
    /// The first one is above the link.
    headings: &'static [&'static str],
    rows: fn(&ApplicationDetail) -> &[T],
    /// The number of rows, including those that are left out.
    total: fn(&ApplicationDetail) -> u32,
    key: fn(&T) -> String,
    page: fn(String) -> Page,
    level: fn(&T) -> Level,
    /// The text of the link. It gets the root of the application.
    label: fn(Row<T>, &ZnodePath) -> AnyView,
    cells: fn(Row<T>) -> Vec<AnyView>,
}

const LOCKS: Part<Lock> = Part {
    title: "Locks",
    headings: &["Lock", "Holder", "Held", "Waiting"],
    rows: |detail| &detail.locks,
    total: |detail| detail.application.locks,
    key: |lock| lock.path.to_string(),
    page: Page::Lock,
    level: lock_level,
    label: |lock, root| relative_path(lock.read_untracked().as_ref().map(|lock| &lock.path), root),
    cells: |lock| {
        vec![
            text_of(lock, holder_names).into_any(),
            time_held(lock),
            text_of(lock, |lock| format_number(blocked_waiters(lock))).into_any(),
        ]
    },
};

const ELECTIONS: Part<Lock> = Part {
    title: "Elections",
    headings: &["For", "Leader", "Standbys, in order"],
    rows: |detail| &detail.elections,
    total: |detail| detail.application.elections,
    cells: |election| {
        vec![
            text_of(election, |election| {
                names(&election.holders, election.held_by)
            })
            .into_any(),
            text_of(election, |election| {
                names(&election.waiters, election.waiter_count)
            })
            .into_any(),
        ]
    },
    ..LOCKS
};

const GROUPS: Part<Lock> = Part {
    title: "Groups",
    headings: &["Group", "Members"],
    rows: |detail| &detail.groups,
    total: |detail| detail.groups.len() as u32,
    cells: |group| vec![text_of(group, |group| names(&group.holders, group.held_by)).into_any()],
    ..LOCKS
};

const MEMBERS: Part<Process> = Part {
    title: "Members",
    headings: &["Process", "Connects from", "Present for"],
    rows: |detail| &detail.members,
    total: |detail| detail.application.members,
    key: |process| {
        process
            .session
            .map(|session| session.to_string())
            .unwrap_or_default()
    },
    page: Page::Session,
    level: |_| Level::Ok,
    label: |process, _| text_of(process, text::process_name).into_any(),
    cells: |process| {
        let client = |process: &Process| process.client.as_deref().unwrap_or(UNKNOWN).to_owned();
        vec![
            text_of(process, client).into_any(),
            elapsed(move || Some(process.read().as_ref()?.since)).into_any(),
        ]
    },
};

const QUEUES: Part<Queue> = Part {
    title: "Queues",
    headings: &["Queue", "State", "Items", "Oldest"],
    rows: |detail| &detail.queues,
    total: |detail| detail.application.queues,
    key: |queue| queue.path.to_string(),
    page: Page::Queue,
    level: |queue| worst_level(&queue.findings),
    label: |queue, root| {
        relative_path(
            queue.read_untracked().as_ref().map(|queue| &queue.path),
            root,
        )
    },
    cells: |queue| {
        vec![
            text_of(queue, text::queue_state).into_any(),
            text_of(queue, |queue| format_number(queue.depth.into())).into_any(),
            oldest_item_age(queue),
        ]
    },
};

pub(crate) fn application_page(key: String) -> AnyView {
    let label = key.clone();
    let view = use_view(move || View::Application { key: key.clone() });
    let detail = view.select(|detail: &Option<Box<ApplicationDetail>>| detail.as_deref().cloned());
    let state = DetailState::follow(view, detail);

    let application = Memo::new(move |_| Some(detail.read().as_ref()?.application.clone()));
    let root = Memo::new(move |_| Some(application.read().as_ref()?.root.clone()));

    let body = move || match (state.get(), root.get()) {
        (DetailState::Found, Some(root)) => untrack(|| contents(detail, &root)),
        (DetailState::Missing, _) => absence_state(
            Icon::APPLICATIONS,
            "Application not found",
            text::NO_APPLICATION_BODY,
        ),
        _ => loading_state(view, 6),
    };

    let size = |application: &Application| {
        let znodes = text::many(application.usage.znodes, "znode", "znodes");
        format!("{znodes}, {}", format_size(application.usage.bytes))
    };
    let title =
        view! { <h1>{text_of(application, |application| visible_name(application.title()))}</h1> };
    let facts = view! {
        {dynamic(move || root.get().map(|root| path_links(root.as_str())))}
        <span>{text_of(application, size)}</span>
    };

    view! {
        <section class="page scrolls" aria-label=label data-testid="application-page">
            {detail_head(title, (), facts)}
            <div class="body">{dynamic(body)}</div>
        </section>
    }
    .into_any()
}

fn contents(detail: Detail, root: &ZnodePath) -> AnyView {
    let problems = Memo::new(move |_| Some(detail.read().as_ref()?.problems.clone()));
    let protection =
        Memo::new(move |_| Some(detail.read().as_ref()?.protection.as_ref()?.to_string()));
    let protection_note = |reason: String| {
        view! { <p class="aside section" data-testid="protection"><span class="strong">"Protected:"</span> " " {prose(&reason)}</p> }
    };

    let mode = Memo::new(move |_| Some(detail.read().as_ref()?.mode_text()?.to_owned()));
    let mode_note = |text: String| {
        view! { <p class="aside section" data-testid="mode">{prose(&text)}</p> }
    };

    let has_no_members = move || {
        detail
            .read()
            .as_ref()
            .is_some_and(|detail| detail.application.members == 0)
    };
    let no_members = || {
        section(
            "Members",
            (),
            footnote("No process has an ephemeral znode here."),
        )
    };

    view! {
        {dynamic(move || problem_list(problems.read().as_deref()?))}
        {dynamic(move || mode.get().map(mode_note))}
        {part(&ELECTIONS, detail, root)}
        {part(&MEMBERS, detail, root)}
        {when(has_no_members, no_members)}
        {part(&LOCKS, detail, root)}
        {part(&QUEUES, detail, root)}
        {part(&GROUPS, detail, root)}
        {dynamic(move || protection.get().map(protection_note))}
    }
    .into_any()
}

fn problem_list(causes: &[Finding]) -> Option<AnyView> {
    let router = expect_context::<Router>();
    let item = |cause: &Finding| {
        let href = router.live_href(Page::Problem(ProblemKey::of(cause).0));
        finding_item(
            cause,
            view! { <p class="open-problem"><a class="button small" href=href>"Open problem"</a></p> },
        )
    };

    let items: Vec<AnyView> = causes.iter().map(item).collect();
    (!items.is_empty()).then(|| view! { <ul class="findings">{items}</ul> }.into_any())
}

/// Empty without rows.
fn part<T: Clone + PartialEq + Send + Sync>(
    part: &'static Part<T>,
    detail: Detail,
    root: &ZnodePath,
) -> AnyView {
    let keys = Memo::new(move |_| {
        let detail = detail.read();
        let rows = detail.as_ref().map(part.rows).unwrap_or_default();
        rows.iter().map(part.key).collect::<Vec<_>>()
    });
    let total = Memo::new(move |_| detail.read().as_ref().map_or(0, part.total));

    let root = StoredValue::new(root.clone());
    let row = move |key: String, _| {
        let page = (part.page)(key.clone());
        let row = latest(move || {
            let detail = detail.read();
            let mut rows = (part.rows)(detail.as_ref()?).iter();
            rows.find(|row| (part.key)(row) == key).cloned()
        });

        let level = Memo::new(move |_| row.read().as_ref().map_or(Level::Ok, part.level));
        let label = (part.label)(row, &root.read_value());
        table_row(page, level, label, part.headings, (part.cells)(row))
    };

    let table = move || {
        table(
            part.title,
            part.headings,
            keyed_rows(move || keys.get(), row),
            total,
        )
    };
    when(move || !keys.read().is_empty(), table).into_any()
}

fn table(
    title: &'static str,
    headings: &'static [&'static str],
    rows: AnyView,
    total: Memo<u32>,
) -> AnyView {
    let count = move || match total.get() {
        total if total as usize > ApplicationDetail::MAX_ROWS => {
            text::shown_of(ApplicationDetail::MAX_ROWS, total)
        }
        total => total.to_string(),
    };
    let headings = headings
        .iter()
        .map(|heading| view! { <th scope="col">{*heading}</th> });

    let table = view! {
        <table class="application-part" aria-label=title>
            <thead><tr>{headings.collect_view()}</tr></thead>
            <tbody>{rows}</tbody>
        </table>
    };
    section(
        title,
        view! { <span class="quiet num">{dynamic(count)}</span> },
        table,
    )
}

fn table_row(
    page: Page,
    level: Memo<Level>,
    label: AnyView,
    headings: &'static [&'static str],
    cells: Vec<AnyView>,
) -> AnyView {
    let href = expect_context::<Router>().live_href(page);
    let cells = cells.into_iter().zip(headings.iter().skip(1));
    let cells = cells.map(|(cell, heading)| view! { <td data-label=*heading>{cell}</td> });

    view! {
        <tr>
            <td><a class="row-link" href=href>{dynamic(move || level_mark(level.get()))} <span>{label}</span></a></td>
            {cells.collect_view()}
        </tr>
    }
    .into_any()
}

/// The whole path below the root, because its middle tells the elections of an application apart.
fn relative_path(path: Option<&ZnodePath>, root: &ZnodePath) -> AnyView {
    let names: Vec<&str> = path
        .iter()
        .flat_map(|path| path.segments().skip(root.depth()))
        .collect();
    match path {
        Some(path) if names.is_empty() => path_text(path.as_str()).into_any(),
        _ => view! { <span class="mono">{visible_name(&names.join("/"))}</span> }.into_any(),
    }
}

fn names(members: &[Member], total: u32) -> String {
    let shown: Vec<String> = members.iter().map(member_name).collect();
    match total.saturating_sub(shown.len() as u32) {
        _ if shown.is_empty() => UNKNOWN.to_owned(),
        0 => shown.join(", "),
        rest => format!("{} {}", shown.join(", "), text::and_more(rest)),
    }
}
