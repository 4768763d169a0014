//! The list of the programs that use ZooKeeper, and of the other subtrees at the top.

use std::cmp::Reverse;

use leptos::prelude::*;
use zooscope_protocol::View;
use zooscope_protocol::view::{Program, ProgramList, Usage};

use crate::components::{
    Icon, Lines, absence_state, dynamic, icon, keyed_rows, latest, level_class, level_mark,
    level_of, option_control, text_of, when,
};
use crate::format::{UNKNOWN, format_number, format_rate, format_size, or_unknown, visible_name};
use crate::pages::list::{Column, List, ListHead, Row, list_page, use_list};
use crate::pages::program::program_page;
use crate::router::{Page, Router, UrlOption};
use crate::state::{ClusterState, use_view};
use crate::text;

#[derive(Clone, Copy, PartialEq)]
enum Measure {
    Znodes,
    Size,
    Changes,
}

static MEASURES: [UrlOption<Measure>; 3] = [
    UrlOption {
        value: Measure::Znodes,
        in_url: "",
        label: "Znodes",
    },
    UrlOption {
        value: Measure::Size,
        in_url: "size",
        label: "Size",
    },
    UrlOption {
        value: Measure::Changes,
        in_url: "changes",
        label: "Changes",
    },
];

const COLUMNS: &[Column<Row<Program>>] = &[
    Column::new("c-name fill", "Program and root", program_name),
    Column::new("c-holder fill", "Leader", |program| {
        text_of(program, leader_name).into_any()
    }),
    Column::new("c-members right num", "Members", |program: Row<Program>| {
        text_of(program, member_count).into_any()
    })
    .hint(text::MEMBERS_HINT),
    Column::new("c-znodes right num", "Znodes", |program: Row<Program>| {
        text_of(program, znode_count).into_any()
    })
    .narrow_suffix(" znodes"),
    Column::new("c-size right num", "Size", |program| {
        text_of(program, |program| format_size(program.usage.bytes)).into_any()
    }),
    Column::new(
        "c-changes right num",
        "Changes/s",
        |program: Row<Program>| text_of(program, change_rate).into_any(),
    )
    .hint(text::CHANGES_HINT),
    Column::new("c-outcome right", "Problems", problem_count).hint(text::PROGRAM_PROBLEMS_HINT),
];

#[component]
pub(crate) fn Programs() -> impl IntoView {
    let data = use_list(|query, limit| View::Programs { query, limit });

    let list = List {
        class: "t-programs",
        lines: Lines::Two,
        title: "Programs",
        row_testid: "program-row",
        filter_hint: "name, root or leader",
        filter_label: "Filter programs by name, root or leader",
        columns: COLUMNS,
        keys,
        total: |list| list.total,
        find,
        page: Page::Program,
        detail: program_page,
        row_class: |_| "",
        empty_state: || absence_state(Icon::PROGRAMS, "No programs", text::NO_PROGRAMS_BODY),
    };

    let head = ListHead {
        tools: None,
        notes: Some(share_bar(data.view.select(ProgramList::clone))),
    };
    list_page(list, data, head)
}

/// The first programs, for the overview.
pub(super) fn program_section() -> AnyView {
    const MAX_ROWS: u32 = 10;

    let router = expect_context::<Router>();
    let view = use_view(|| View::Programs {
        query: String::new(),
        limit: MAX_ROWS,
    });
    let list = view.select(ProgramList::clone);

    let row = move |key: String, _| {
        let href = router.live_href(Page::Program(key.clone()));
        let program = latest(move || find(&list.read(), &key));

        view! {
            <tr data-testid="overview-program">
                <td class="o-path"><a class="row-link" href=href>{program_name(program)}</a></td>
                <td class="cut" data-label="Leader">{text_of(program, leader_name)}</td>
                <td class="right num" data-label="Members">{text_of(program, member_count)}</td>
                <td class="right num" data-label="Znodes">{text_of(program, znode_count)}</td>
                <td class="right num" data-label="Changes/s">{text_of(program, change_rate)}</td>
                <td class="right" data-label="Problems">{problem_count(program)}</td>
            </tr>
        }
        .into_any()
    };

    let panel = move || {
        view! {
            <section class="panel">
                <header class="panel-head">
                    <h2>"Programs"</h2>
                    <span class="spacer"></span>
                    <a class="link" href=router.live_href(Page::Programs)>"All programs"</a>
                </header>
                <table class="summary o-programs" aria-label="Programs">
                    <thead>
                        <tr>
                            <th scope="col" class="o-path">"Program and root"</th>
                            <th scope="col">"Leader"</th>
                            {["Members", "Znodes", "Changes/s", "Problems"]
                                .map(|title| view! { <th scope="col" class="o-count right">{title}</th> })}
                        </tr>
                    </thead>
                    <tbody>{keyed_rows(move || keys(&list.read()), row)}</tbody>
                </table>
            </section>
        }
        .into_any()
    };
    when(move || list.read().total > 0, panel).into_any()
}

fn keys(list: &ProgramList) -> Vec<String> {
    list.items
        .iter()
        .map(|program| program.key.clone())
        .collect()
}

fn find(list: &ProgramList, key: &str) -> Option<Program> {
    list.items
        .iter()
        .find(|program| program.key == key)
        .cloned()
}

fn program_name(program: Row<Program>) -> AnyView {
    let name = program
        .read_untracked()
        .as_ref()
        .and_then(|program| program.name.clone());
    let (class, tile) = match name {
        Some(name) => (
            "program-name known",
            name.chars().take(2).collect::<String>().into_any(),
        ),
        None => ("program-name", icon(Icon::FOLDER).into_any()),
    };
    let subtitle = text_of(program, |program| {
        visible_name(&text::program_subtitle(program))
    });

    view! {
        <span class=class>
            <span class="program-tile" aria-hidden="true">{tile}</span>
            <span class="program-title cut">{text_of(program, |program| visible_name(program.title()))}</span>
            <span class="program-subtitle cut" title=subtitle>{subtitle}</span>
        </span>
    }
    .into_any()
}

fn leader_name(program: &Program) -> String {
    or_unknown(program.leader.as_ref().map(text::process_name))
}

fn member_count(program: &Program) -> String {
    or_unknown((program.members > 0).then(|| format_number(program.members.into())))
}

fn znode_count(program: &Program) -> String {
    format_number(program.usage.znodes)
}

fn change_rate(program: &Program) -> String {
    format_rate(program.usage.changes_per_second)
}

fn problem_count(program: Row<Program>) -> AnyView {
    let has_evidence = expect_context::<ClusterState>().has_evidence;
    let problems = Memo::new(move |_| {
        let program = program.read();
        let program = program.as_ref()?;
        Some((level_of(program.severity?), program.problems))
    });

    dynamic(move || match problems.get() {
        Some((level, count)) => {
            let class = format!("pill {}", level_class(level));
            view! { <span class=class data-testid="program-problems">{level_mark(level)} {count}</span> }.into_any()
        }
        None if has_evidence.get() => view! { <span class="quiet">"None found"</span> }.into_any(),
        None => UNKNOWN.into_any(),
    })
    .into_any()
}

/// The largest programs by the chosen measure, and the rest.
fn share_bar(list: Memo<ProgramList>) -> AnyView {
    let router = expect_context::<Router>();
    let shares = Memo::new(move |_| shares(&list.read(), router.option("share", &MEASURES)));

    let segment = |(title, percent): (String, u32)| {
        view! {
            <li style:flex-grow=percent.to_string()>
                <span class="cut" title=title.clone()>{title.clone()}</span>
                <span class="quiet num">{format!("{percent}%")}</span>
            </li>
        }
    };

    view! {
        <div class="shares" data-testid="shares">
            <span class="soft">"Share of"</span>
            {option_control("Share of", "share", &MEASURES)}
            <ol>{dynamic(move || shares.get().into_iter().map(segment).collect_view())}</ol>
        </div>
    }
    .into_any()
}

/// Titles with their percentages. Empty if the total is zero.
fn shares(list: &ProgramList, measure: Measure) -> Vec<(String, u32)> {
    const MAX_NAMED: usize = 4;

    let amount = |usage: &Usage| match measure {
        Measure::Znodes => usage.znodes as f64,
        Measure::Size => usage.bytes as f64,
        Measure::Changes => usage.changes_per_second.unwrap_or_default(),
    };
    let total = amount(&list.usage);
    if total <= 0.0 {
        return Vec::new();
    }

    let share = |program: &Program| {
        let percent = (amount(&program.usage) / total * 100.0).round() as u32;
        (visible_name(program.title()), percent)
    };
    let mut shares: Vec<(String, u32)> = list.items.iter().map(share).collect();
    shares.sort_by_key(|(_, percent)| Reverse(*percent));
    shares.truncate(MAX_NAMED);

    // Less may be an error of rounding.
    let rest = 100_u32.saturating_sub(shares.iter().map(|(_, percent)| percent).sum());
    shares.extend((rest > 1).then(|| ("Other".to_owned(), rest)));
    shares.retain(|(_, percent)| *percent > 0);
    shares
}
