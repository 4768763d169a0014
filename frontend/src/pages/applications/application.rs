//! One application with its problems, elections, members, locks and queues.

use leptos::prelude::*;
use zooscope_protocol::history::problem::ProblemKey;
use zooscope_protocol::stream::view::{Application, ApplicationDetail, Process};
use zooscope_protocol::{Finding, Lock, Member, Queue, SessionId, ZnodePath};

use crate::components::{
    DetailState, Icon, absence_state, dynamic, elapsed, finding_item, footnote, icon, keyed_rows,
    latest, level_class, level_mark, level_of, loading_state, lock_level, prose, section, text_of,
    unknown_mark, when, worst_level, wrapping_code,
};
use crate::format::{
    Level, UNKNOWN, format_number, format_size, member_name, split_address, visible_name,
};
use crate::panels::applications::{application_tile, process_label};
use crate::panels::cells::{depth_trend, holder_names, oldest_item_age, time_held, waiter_text};
use crate::panels::list::{Row, detail_head};
use crate::panels::problem::parts::caveat_note;
use crate::router::{Page, Router};
use crate::state::{ClusterState, use_view, views};
use crate::text;

type Detail = Memo<Option<ApplicationDetail>>;

/// A table on the page. `T` is one row.
struct Part<T: Send + Sync + 'static> {
    title: &'static str,
    /// The column headings. The first one stands above the column with the links.
    headings: &'static [&'static str],
    rows: fn(&ApplicationDetail) -> &[T],
    /// The number of rows, including those that are left out.
    total: fn(&ApplicationDetail) -> u32,
    key: fn(&T) -> String,
    page: fn(String) -> Page,
    level: fn(&T) -> Level,
    /// Renders the text of a row's link. The second argument is the root of the application.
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
            text_of(lock, waiter_text).into_any(),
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
            names(election, "name-marker filled", |election| {
                (&election.holders, election.held_by)
            }),
            names(election, "name-marker", |election| {
                (&election.waiters, election.waiter_count)
            }),
        ]
    },
    ..LOCKS
};

const GROUPS: Part<Lock> = Part {
    title: "Groups",
    headings: &["Group", "Members"],
    rows: |detail| &detail.groups,
    total: |detail| detail.groups.len() as u32,
    cells: |group| {
        vec![names(group, "name-marker filled", |group| {
            (&group.holders, group.held_by)
        })]
    },
    ..LOCKS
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
            queue_depth(queue),
            oldest_item_age(queue),
        ]
    },
};

pub(crate) fn application_page(key: String) -> AnyView {
    let label = key.clone();
    let view = use_view(move || views::Application { key: key.clone() });
    let detail = view.select(|detail: &Option<Box<ApplicationDetail>>| detail.as_deref().cloned());
    let state = DetailState::follow(*view, detail);

    let application = Memo::new(move |_| Some(detail.read().as_ref()?.application.clone()));
    let root = Memo::new(move |_| Some(application.read().as_ref()?.root.clone()));

    let body = move || match (state.get(), root.get()) {
        (DetailState::Found, Some(root)) => untrack(|| contents(detail, &root)),
        (DetailState::Missing, _) => absence_state(
            Icon::APPLICATIONS,
            "Application not found",
            text::NO_APPLICATION_BODY,
        ),
        _ => loading_state(*view, 6),
    };

    let size = |application: &Application| {
        let znodes = text::many(application.usage.znodes, "znode", "znodes");
        let size = format!("{znodes}, {}", format_size(application.usage.bytes));
        match application.usage.is_partial {
            true => format!("{size}, without the subtrees that are left out"),
            false => size,
        }
    };
    let is_protected = move || {
        detail
            .read()
            .as_ref()
            .is_some_and(|detail| detail.protection.is_some())
    };
    let title = view! {
        {application_tile(application)}
        <h1 class="cut">{text_of(application, |application| visible_name(application.title()))}</h1>
        {when(is_protected, || view! { <span class="pill">{icon(Icon::SHIELD)} "Protected"</span> })}
    };

    let router = expect_context::<Router>();
    let tree_link = dynamic(move || {
        let href = router.live_href(Page::Tree(Some(root.get()?.to_string())));
        Some(view! { <a class="button small" href=href>"Open in Tree"</a> })
    });

    // Only a known application shows its root here. Any other subtree already has its root as the
    // title.
    let known_root = Memo::new(move |_| {
        let application = application.read();
        let known = application
            .as_ref()
            .filter(|application| application.name.is_some())?;
        Some(visible_name(known.root.as_str()))
    });
    let facts = view! {
        {dynamic(move || known_root.get().map(|root| view! { <span class="mono">{wrapping_code(&root)}</span> }))}
        <span>{text_of(application, size)}</span>
    };

    view! {
        <section class="page scrolls application" aria-label=label data-testid="application-page">
            {detail_head(title, tree_link, facts)}
            <div class="body">{dynamic(body)}</div>
        </section>
    }
    .into_any()
}

fn contents(detail: Detail, root: &ZnodePath) -> AnyView {
    let protection =
        Memo::new(move |_| Some(detail.read().as_ref()?.protection.as_ref()?.to_string()));
    let protection_note = |reason: String| {
        view! {
            <div class="aside section application-note" data-testid="protection">
                <span class="mark">{icon(Icon::SHIELD)}</span>
                <p><span class="strong">"Protected"</span> {prose(&reason)}</p>
            </div>
        }
    };

    let mode = Memo::new(move |_| Some(detail.read().as_ref()?.mode_text()?.to_owned()));
    let mode_note = |text: String| {
        view! { <p class="aside section" data-testid="mode">{prose(&text)}</p> }
    };

    view! {
        {status(detail)}
        {dynamic(move || mode.get().map(mode_note))}
        {part(&ELECTIONS, detail, root)}
        {members(detail)}
        {part(&LOCKS, detail, root)}
        {part(&QUEUES, detail, root)}
        {part(&GROUPS, detail, root)}
        {dynamic(move || protection.get().map(protection_note))}
    }
    .into_any()
}

/// Renders the application's problems, or says that none were found. It also shows the leader and
/// the number of members.
fn status(detail: Detail) -> AnyView {
    let has_evidence = expect_context::<ClusterState>().has_evidence;
    let problems = Memo::new(move |_| Some(detail.read().as_ref()?.problems.clone()));
    let summary = Memo::new(move |_| {
        Some(text::application_summary(
            &detail.read().as_ref()?.application,
        ))
    });
    let is_leader_unchecked = Memo::new(move |_| {
        let detail = detail.read();
        detail
            .as_ref()
            .is_some_and(|detail| detail.application.is_leader_unchecked)
    });

    dynamic(move || {
        let problems = problems.get()?;
        let worst = problems.iter().map(|cause| level_of(cause.severity)).max();

        let (class, mark, headline) = match worst {
            _ if !has_evidence.get() => ("unknown", unknown_mark("unknown"), "Current problems are unknown.".to_owned()),
            Some(level) => (
                level_class(level),
                level_mark(level).into_any(),
                text::many(problems.len() as u64, "open problem.", "open problems."),
            ),
            None if is_leader_unchecked.get() => ("unknown", unknown_mark("unknown"), text::LEADER_UNCHECKED.to_owned()),
            None => (
                "ok",
                view! { <span class="mark ok">{icon(Icon::CHECK)}</span> }.into_any(),
                "No problems found.".to_owned(),
            ),
        };
        let summary = move || summary.get().filter(|_| has_evidence.get());

        Some(view! {
            <div class=format!("panel application-status is-{class}") data-testid="application-status">
                <div class="application-note" title=text::APPLICATION_PROBLEMS_HINT>
                    {mark} <p><span class="strong">{headline}</span> " " {dynamic(summary)}</p>
                </div>
                {problem_list(&problems)}
            </div>
            {problems.is_empty().then(caveat_note)}
        })
    })
    .into_any()
}

fn members(detail: Detail) -> AnyView {
    let router = expect_context::<Router>();
    let members = Memo::new(move |_| Some(detail.read().as_ref()?.members.clone()));
    let total = Memo::new(move |_| {
        detail
            .read()
            .as_ref()
            .map_or(0, |detail| detail.application.members)
    });
    let sessions = move || {
        members
            .get()
            .into_iter()
            .flatten()
            .filter_map(|process| process.session)
            .collect::<Vec<_>>()
    };

    let card = move |session: SessionId, _| {
        let process: Row<Process> = latest(move || {
            let members = members.read();
            members
                .as_ref()?
                .iter()
                .find(|process| process.session == Some(session))
                .cloned()
        });
        let label = move || {
            process
                .read()
                .as_ref()
                .map(|process| process_label(&text::process_name(process)))
        };
        let origin = move || {
            Some(format!(
                "Connects from {}",
                process.read().as_ref()?.client.as_ref()?
            ))
        };

        view! {
            <li>
                <a href=router.live_href(Page::Session(session.to_string()))>
                    {dynamic(label)}
                    <span class="quiet" title=origin>"Present for " {elapsed(move || Some(process.read().as_ref()?.since))}</span>
                </a>
            </li>
        }
        .into_any()
    };

    let content = view! {
        {when(move || total.get() == 0, || footnote("The console sees no process with an ephemeral znode here."))}
        <ul class="application-members" aria-label="Members">{keyed_rows(sessions, card)}</ul>
    };
    section("Members", row_count(total), content)
}

fn row_count(total: Memo<u32>) -> AnyView {
    let count = move || match total.get() {
        total if total as usize > ApplicationDetail::MAX_ROWS => {
            text::shown_of(ApplicationDetail::MAX_ROWS, total)
        }
        total => total.to_string(),
    };
    view! { <span class="quiet num">{dynamic(count)}</span> }.into_any()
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

/// Renders one table of the page, or nothing if the table has no rows.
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
    let headings = headings
        .iter()
        .map(|heading| view! { <th scope="col">{*heading}</th> });

    let table = view! {
        <table class="application-part" aria-label=title>
            <thead><tr>{headings.collect_view()}</tr></thead>
            <tbody>{rows}</tbody>
        </table>
    };
    section(title, row_count(total), table)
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

/// The number of items, with its trend below it.
fn queue_depth(queue: Row<Queue>) -> AnyView {
    let depth = text_of(queue, |queue| format_number(queue.depth.into()));
    view! { <span class="application-depth"><span>{depth}</span> {depth_trend(queue)}</span> }
        .into_any()
}

/// Renders a path relative to the application's root. A known election gets its title instead. The
/// path is not truncated, because the elections of an application differ in the middle of their
/// paths.
fn relative_path(path: Option<&ZnodePath>, root: &ZnodePath) -> AnyView {
    let names: Vec<&str> = path
        .iter()
        .flat_map(|path| path.segments().skip(root.depth()))
        .collect();
    if let Some(title) = text::election_title(&names) {
        return view! { <span title=visible_name(&names.join("/"))>{title}</span> }.into_any();
    }

    let relative = match path {
        Some(path) if names.is_empty() => visible_name(path.as_str()),
        _ => visible_name(&names.join("/")),
    };

    let (head, last) = relative.split_at(relative.rfind('/').map_or(0, |slash| slash + 1));
    view! {
        <span class="mono" title=relative.clone()><span class="quiet">{wrapping_code(head)}</span> {last.to_owned()}</span>
    }
    .into_any()
}

/// Renders the names of some members of a lock. `select` returns the first members and the total
/// number.
fn names(
    lock: Row<Lock>,
    marker: &'static str,
    select: fn(&Lock) -> (&Vec<Member>, u32),
) -> AnyView {
    dynamic(move || {
        let lock = lock.read();
        let (members, total) = select(lock.as_ref()?);
        if members.is_empty() {
            return Some(UNKNOWN.into_any());
        }

        let entry = |member: &Member| {
            let name = member_name(member);
            view! { <span class=marker title=name.clone()>{split_address(&name).0.to_owned()}</span> }
        };
        let entries: Vec<_> = members.iter().map(entry).collect();
        let rest = total.saturating_sub(entries.len() as u32);
        let rest = (rest > 0).then(|| view! { <span class="quiet num">{format!("+{rest}")}</span> });
        Some(view! { <span class="application-names">{entries} {rest}</span> }.into_any())
    })
    .into_any()
}
