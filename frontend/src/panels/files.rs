//! The sections that only the files of a data directory have: their summary, and the changes in
//! their logs.

pub(crate) mod activity;
pub(crate) mod deletions;
pub(crate) mod start;

use leptos::prelude::*;
use zooscope_protocol::api::request::{
    ExportRequest, FilesSentences, FilesSentencesRequest, LoggedChangesRequest,
};
use zooscope_protocol::cluster::files::{ChangeKind, LoggedChange};
use zooscope_protocol::{Bytes, SessionId, Timestamp, ZnodePath, Zxid};

use crate::api;
use crate::components::{
    button, data_diff, date_and_time, dynamic, error_note, footnote, path_text, section, show_more,
    skeleton, when,
};
use crate::format::{format_size, truncated_text};
use crate::router::{MOMENT, Page, Router};
use crate::state::{Export, ExportSource, Load, use_request};

const PAGE_SIZE: u32 = 50;

/// Renders the summary of the files: their period, the result of the digest check, and any gaps or
/// damage.
fn files_summary() -> AnyView {
    let summary = use_request(|| Some(FilesSentencesRequest {}));

    let sentences = move || {
        summary.with(|load| match load {
            Load::Pending => vec![skeleton(1)],
            Load::Failed(error) => vec![error_note(error)],
            Load::Ready(FilesSentences(sentences)) => sentences
                .iter()
                .map(ToString::to_string)
                .map(footnote)
                .collect(),
        })
    };

    let content = view! { <div class="files-summary">{dynamic(sentences)}</div> };
    panel("Files", "files-summary", String::new(), content.into_any())
}

/// Downloads a subtree with its ACLs, as it was after a transaction.
fn export_link(label: &'static str, path: ZnodePath, zxid: Zxid) -> AnyView {
    let request = ExportRequest {
        path,
        acl: Some(true),
        at: None,
        zxid: Some(zxid),
        allow_incomplete: None,
    };
    let cluster = expect_context::<Router>().cluster();
    let url = api::link(&cluster, &request);
    let export = Export {
        toasts: expect_context(),
        cluster,
        source: ExportSource::Subtree(request),
    };

    view! { <a class="button small" href=url download="" data-testid="export-past" on:click=move |click| export.follow_link(&click)>{label}</a> }
        .into_any()
}

#[derive(Clone, Copy)]
pub(crate) enum ChangesOf<'a> {
    Znode(&'a ZnodePath),
    Session(SessionId),
}

/// Renders the logged changes, the newest first. They come from all files, whatever moment the page
/// shows.
pub(crate) fn logged_changes(subject: ChangesOf<'_>) -> AnyView {
    let router = expect_context::<Router>();

    // On the page of a znode, each row names the session. On the page of a session, each row names
    // the znode.
    let other_party: fn(Router, &LoggedChange) -> AnyView = match subject {
        ChangesOf::Znode(_) => |router, change| {
            session_link(
                router,
                change.session,
                change.client.as_deref(),
                change.time,
            )
        },
        ChangesOf::Session(_) => znode_link,
    };
    let (path, session) = match subject {
        ChangesOf::Znode(path) => (Some(path.clone()), None),
        ChangesOf::Session(session) => (None, Some(session)),
    };

    let before = RwSignal::new(None::<Zxid>);
    let page = use_request(move || {
        Some(LoggedChangesRequest {
            path: path.clone(),
            subtree: false,
            session,
            before: before.get(),
            limit: Some(PAGE_SIZE),
        })
    });

    let row = move |change: &LoggedChange| change_row(router, change, other_party(router, change));
    let rows = move || {
        page.with(|load| match load {
            Load::Pending => vec![skeleton(3)],
            Load::Failed(error) => vec![error_note(error)],
            Load::Ready(page) if page.items.is_empty() && page.next.is_none() => {
                vec![footnote("The logs have no changes to show.")]
            }
            Load::Ready(page) => page.items.iter().map(row).collect(),
        })
    };

    // The button stays while the next page loads, so that it keeps the focus.
    let next = move || page.last_value(|page| page.next).flatten();
    let older = move || {
        button("older-changes", "Show older", move || {
            before.set(untrack(next));
        })
    };
    let newest = move || button("newest-changes", "Show newest", move || before.set(None));

    let content = view! {
        <div data-testid="logged-changes">{dynamic(rows)}</div>
        <p class="change-pages">
            {when(move || next().is_some(), older)}
            {when(move || before.get().is_some(), newest)}
        </p>
    };
    section("Changes", (), content)
}

/// A link to a page at a moment in the past.
fn moment_link(
    router: Router,
    page: Page,
    at: Timestamp,
    class: &'static str,
    label: AnyView,
) -> AnyView {
    let href = move || {
        let route = router.link(page.clone());
        route.with(MOMENT, &at.to_string()).href()
    };
    view! { <a class=class href=href>{label}</a> }.into_any()
}

fn znode_link(router: Router, change: &LoggedChange) -> AnyView {
    let page = Page::Tree(Some(change.path.to_string()));
    let label = path_text(change.path.as_str()).into_any();
    moment_link(router, page, change.time, "link mono", label)
}

/// Renders a link to the session that made a change, or nothing if no session made it.
fn session_link(
    router: Router,
    session: SessionId,
    client: Option<&str>,
    at: Timestamp,
) -> AnyView {
    if session == SessionId(0) {
        return ().into_any();
    }

    let label = match client {
        Some(client) => format!("{client} ({session})"),
        None => session.to_string(),
    };

    let page = Page::Session(session.to_string());
    moment_link(router, page, at, "link mono", label.into_any())
}

/// Renders a table that shows its first few rows, and the rest on request. Each heading consists of
/// a CSS class and a title.
fn short_table<T: Send + 'static>(
    label: &'static str,
    headings: &'static [(&'static str, &'static str)],
    items: Vec<T>,
    row: impl Fn(&T) -> AnyView + Send + 'static,
) -> AnyView {
    const FIRST_ROWS: usize = 5;

    let shows_all = RwSignal::new(false);
    let rest = items.len().saturating_sub(FIRST_ROWS);
    let rows = dynamic(move || {
        let count = if shows_all.get() {
            usize::MAX
        } else {
            FIRST_ROWS
        };
        items.iter().take(count).map(&row).collect_view()
    });
    let headings = headings
        .iter()
        .map(|(class, title)| view! { <th scope="col" class=*class>{*title}</th> });

    view! {
        <table class="summary o-files" aria-label=label>
            <thead><tr>{headings.collect_view()}</tr></thead>
            <tbody>{rows}</tbody>
        </table>
        {when(move || rest > 0 && !shows_all.get(), move || view! { <p>{show_more(rest, shows_all, true)}</p> })}
    }
    .into_any()
}

fn panel(title: &'static str, testid: &'static str, note: String, content: AnyView) -> AnyView {
    view! {
        <section class="panel files-panel" aria-label=title data-testid=testid>
            <header class="panel-head"><h2>{title}</h2> <span class="quiet">{note}</span></header>
            {content}
        </section>
    }
    .into_any()
}

fn change_row(router: Router, change: &LoggedChange, other_party: AnyView) -> AnyView {
    let znode = Page::Tree(Some(change.path.to_string()));
    // A time selects the state after the last transaction of its millisecond, so the state before
    // the change is one millisecond earlier.
    let earlier = Timestamp(change.time.0 - 1);
    let label = "Open the moment before".into_any();
    let moment_before = moment_link(router, znode, earlier, "link moment-before", label);

    view! {
        <div class="logged-change" data-testid="logged-change">
            <p>
                {date_and_time(change.time)}
                <span class="quiet mono">{format!("{:#x}", change.zxid.0)}</span>
                <span class="strong">{change.kind.label()}</span>
                {other_party}
                {moment_before}
            </p>
            {data_fold(change)}
        </div>
    }
    .into_any()
}

/// Renders a fold with the diff of a change, which is computed when the fold is opened. Returns
/// `None` if the change has no data to show.
fn data_fold(change: &LoggedChange) -> Option<AnyView> {
    let is_cut = |data: &Bytes| data.0.len() >= LoggedChange::DATA_BYTES;
    let sides = [&change.before, &change.after];
    let is_any_cut = sides.into_iter().flatten().any(is_cut);

    // Truncation may have split the last character, so an incomplete one is removed.
    let [before, after] = sides.map(|side| match side {
        Some(data) if is_cut(data) => truncated_text(&data.0)
            .map_or(&data.0[..], str::as_bytes)
            .to_vec(),
        Some(data) => data.0.clone(),
        None => Vec::new(),
    });
    if before.is_empty() && after.is_empty() {
        return None;
    }

    let label = match change.kind {
        ChangeKind::AclSet => return None,
        kind if kind.is_deletion() => "Deleted data".to_owned(),
        _ => format!("Data · {}", format_size(change.size)),
    };
    let lacks_before = change.kind == ChangeKind::DataSet && change.before.is_none();
    let opened = RwSignal::new(false);
    let difference = move || opened.get().then(|| data_diff(&before, &after));

    let fold = view! {
        <details class="fold" on:toggle=move |_| opened.set(true)>
            <summary>{label}</summary>
            {dynamic(difference)}
            {is_any_cut.then(|| footnote("Only the beginning is compared here."))}
            {lacks_before.then(|| footnote("The earlier data is null or unknown."))}
        </details>
    };
    Some(fold.into_any())
}
