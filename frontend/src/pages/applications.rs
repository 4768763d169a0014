//! The list of the applications that use ZooKeeper, together with the other top-level subtrees.

mod application;

use std::cmp::Reverse;

use leptos::prelude::*;
use zooscope_protocol::stream::view::{Application, ApplicationList, Usage};

use crate::components::{Icon, Lines, absence_state, dynamic, option_control, text_of};
use crate::format::{format_size, visible_name};
use crate::pages::applications::application::application_page;
use crate::panels::applications::{
    LargestApplications, application_name, change_rate, find, keys, leader, member_count,
    problem_count, znode_count,
};
use crate::panels::list::{Column, List, ListData, ListHead, Row, list_page, use_list};
use crate::router::{Page, Router, UrlOption};
use crate::state::{ClusterState, views};
use crate::text;

#[derive(Clone, Copy, PartialEq)]
enum Measure {
    Znodes,
    Size,
    Changes,
}

#[derive(Clone, PartialEq)]
struct Share {
    /// The key of the application, or `None` for the share of all remaining ones.
    key: Option<String>,
    title: String,
    percent: u32,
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

const COLUMNS: &[Column<Row<Application>>] = &[
    Column::new("c-name fill", "Application and root", application_name),
    Column::new("c-holder fill", "Leader", leader),
    Column::new(
        "c-members right num",
        "Members",
        |application: Row<Application>| text_of(application, member_count).into_any(),
    )
    .hint(text::MEMBERS_HINT),
    Column::new(
        "c-znodes right num",
        "Znodes",
        |application: Row<Application>| text_of(application, znode_count).into_any(),
    )
    .narrow_suffix(" znodes"),
    Column::new("c-size right num", "Size", |application| {
        text_of(application, |application| {
            text::lower_bound(
                application.usage.is_partial,
                format_size(application.usage.bytes),
            )
        })
        .into_any()
    }),
    Column::new(
        "c-changes right num",
        "Changes/s",
        |application: Row<Application>| text_of(application, change_rate).into_any(),
    )
    .hint(text::CHANGES_HINT),
    Column::new("c-outcome right", "Problems", problem_count).hint(text::APPLICATION_PROBLEMS_HINT),
];

#[component]
pub(crate) fn Applications() -> impl IntoView {
    let data = use_list(|query, limit| views::Applications { query, limit });

    let list = List {
        class: "t-applications",
        lines: Lines::Two,
        title: "Applications",
        row_testid: "application-row",
        filter_hint: "name, root or leader",
        filter_label: "Filter applications by name, root or leader",
        columns: COLUMNS,
        keys,
        total: |list| list.total,
        find,
        page: Page::Application,
        detail: application_page,
        row_class: |_| "",
        empty_state: || {
            absence_state(
                Icon::APPLICATIONS,
                "No applications",
                text::NO_APPLICATIONS_BODY,
            )
        },
    };

    let router = expect_context::<Router>();
    let content = data.view.select(ApplicationList::clone);
    let shares = Memo::new(move |_| shares(&content.read(), router.option("share", &MEASURES)));

    // The keys are sorted, so that two applications keep their colours when one overtakes the
    // other.
    let largest = LargestApplications(Memo::new(move |_| {
        let mut keys: Vec<String> = shares
            .get()
            .into_iter()
            .filter_map(|share| share.key)
            .collect();
        keys.sort();
        keys
    }));
    provide_context(largest);

    let head = ListHead {
        tools: None,
        notes: Some(view! { {summary_line(data)} {share_bar(shares, largest)} }.into_any()),
    };
    list_page(list, data, head)
}

/// Renders the sentence that sums up the list. It is hidden while the list is filtered.
fn summary_line(data: ListData<ApplicationList>) -> AnyView {
    let has_evidence = expect_context::<ClusterState>().has_evidence;
    let sentence = Memo::new(move |_| {
        if !has_evidence.get() || !data.query.read().is_empty() {
            return None;
        }
        data.view
            .read_current(text::application_list_summary)
            .flatten()
    });

    dynamic(move || {
        let sentence = sentence.get()?;
        Some(view! { <p class="applications-summary soft" data-testid="applications-summary">{sentence}</p> })
    })
    .into_any()
}

/// Renders a bar with the shares of the largest applications, by the chosen measure, and of the
/// rest.
fn share_bar(shares: Memo<Vec<Share>>, largest: LargestApplications) -> AnyView {
    let segment = move |Share {
                            key,
                            title,
                            percent,
                        }| {
        view! {
            <li class=key.map_or("", |key: String| largest.class(&key)) style:flex-grow=percent.to_string()>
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

/// Returns the shares of the largest applications and of the rest. The list is empty if the total
/// is zero.
fn shares(list: &ApplicationList, measure: Measure) -> Vec<Share> {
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

    let share = |application: &Application| {
        let percent = (amount(&application.usage) / total * 100.0).round() as u32;
        Share {
            key: Some(application.key.clone()),
            title: visible_name(application.title()),
            percent,
        }
    };
    let mut shares: Vec<Share> = list.items.iter().map(share).collect();
    shares.sort_by_key(|share| Reverse(share.percent));
    shares.truncate(MAX_NAMED);

    // A rest of 1% or less is not shown, because it may be a rounding error.
    let rest = 100_u32.saturating_sub(shares.iter().map(|share| share.percent).sum());
    shares.extend((rest > 1).then(|| Share {
        key: None,
        title: "Other".to_owned(),
        percent: rest,
    }));
    shares.retain(|share| share.percent > 0);
    shares
}
