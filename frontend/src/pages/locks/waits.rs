//! Sessions that wait for each other: deadlocks, the graph and a table.

use leptos::prelude::*;
use zooscope_protocol::SessionId;
use zooscope_protocol::stream::view::{WaitEdge, WaitGraph};

use crate::components::{
    Icon, Lines, ListHandle, ListState, absence_state, dynamic, elapsed, latest, loading_state,
    path_text, rows_box, session_cell,
};
use crate::format::format_number;
use crate::pages::locks::session::session_page;
use crate::panels::deadlocks::deadlock_list;
use crate::panels::graph;
use crate::panels::list::{Table, grid, row_attributes, split_page};
use crate::router::{Page, Router};
use crate::state::{use_view, views};
use crate::text;

#[component]
pub(crate) fn Waits() -> impl IntoView {
    let router = expect_context::<Router>();
    let selected = Memo::new(move |_| Some(router.query("session")).filter(|id| !id.is_empty()));
    let view = use_view(move || views::Waits);
    let waits = view.select(WaitGraph::clone);
    let deadlocks = Memo::new(move |_| waits.read().deadlocks.clone());
    let count = Memo::new(move |_| waits.read().sessions.len());
    let omitted = Memo::new(move |_| waits.read().left_out);
    let state = Memo::new(move |_| ListState::of(*view, count.get()));

    let omitted_note = move || {
        let count = omitted.get();
        (count > 0).then(|| view! { <p class="footnote warn">{text::omitted_sessions(count)}</p> })
    };

    let body = move || match state.get() {
        ListState::Loading => loading_state(*view, 10),
        ListState::Empty | ListState::NoMatch => {
            absence_state(Icon::WAITS, "No waiting clients", text::NO_WAITS_BODY)
        }
        ListState::Rows => view! {
            {deadlock_list(deadlocks)}
            {graph::wait_graph_view(waits, selected, false)}
            {dynamic(omitted_note)}
            {edge_table(waits)}
        }
        .into_any(),
    };

    let facts = move || {
        let edges = waits.read().edges.len() as u64;
        (state.get() == ListState::Rows).then(|| {
            view! {
                <span>{text::many(count.get() as u64, "session", "sessions")}</span>
                <span>{text::many(edges, "wait", "waits")}</span>
            }
        })
    };

    let overview = view! {
        <section class="page scrolls" aria-label="Wait graph" data-testid="waits-page">
            <header class="page-head">
                <h1 class="page-title">"Wait graph"</h1>
                <p class="dots quiet num beside">{dynamic(facts)}</p>
            </header>
            <div class="body waits-body">{dynamic(body)}</div>
        </section>
    };

    split_page(overview.into_any(), selected, session_page)
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct EdgeKey {
    waiter: SessionId,
    blocker: SessionId,
    lock: String,
}

impl EdgeKey {
    fn of(edge: &WaitEdge) -> Self {
        Self {
            waiter: edge.waiter,
            blocker: edge.blocker,
            lock: edge.lock.to_string(),
        }
    }
}

fn edge_table(waits: Memo<WaitGraph>) -> impl IntoView {
    let keys = Memo::new(move |_| {
        waits
            .read()
            .edges
            .iter()
            .map(EdgeKey::of)
            .collect::<Vec<_>>()
    });
    let handle = ListHandle::new();
    let ordered = handle.stable_order(keys, || ());
    let count = Memo::new(move |_| ordered.read().keys.len());
    let row = move |key: EdgeKey, index: Signal<usize>| edge_row(waits, key, index);
    let table = Table {
        class: "t-waits",
        lines: Lines::ByWidth,
        label: "All waits",
        head: head(),
    };

    view! {
        <section class="section waits-table">
            <header class="section-head">
                <h2>"All waits"</h2>
                <span class="quiet num">{dynamic(move || format_number(count.get() as u64))}</span>
            </header>
            {rows_box("", count, grid(handle, table, ordered, row))}
        </section>
    }
}

fn head() -> AnyView {
    view! {
        <div class="row head" role="row" aria-rowindex="1">
            <span class="c-waiter fill" role="columnheader">"Waiter"</span>
            <span class="c-blocker fill" role="columnheader">"Blocker"</span>
            <span class="c-path" role="columnheader">"Lock"</span>
            <span class="c-since right" role="columnheader">"Waiting for"</span>
            <span class="c-how fill" role="columnheader">"Reason"</span>
        </div>
    }
    .into_any()
}

fn edge_row(waits: Memo<WaitGraph>, key: EdgeKey, index: Signal<usize>) -> AnyView {
    let router = expect_context::<Router>();
    let EdgeKey {
        waiter,
        blocker,
        lock,
    } = key.clone();

    let edge = latest(move || {
        let waits = waits.read();
        let mut edges = waits.edges.iter();
        edges.find(|edge| EdgeKey::of(edge) == key).cloned()
    });

    let name = move |session: SessionId| {
        let identity = Memo::new(move |_| {
            let waits = waits.read();
            let node = waits.sessions.iter().find(|node| node.session == session);
            node.map(graph::node_name)
        });

        move || session_cell(session, identity.get().as_deref())
    };

    let blocker_marker = move || match edge.read().as_ref() {
        Some(edge) if edge.held => "marker holds",
        _ => "marker waits",
    };

    let select = move || router.set_query("session", &waiter.to_string());

    view! {
        <div
            {..row_attributes("wait-row", index, select)}
            class="row"
            data-session=waiter.to_string()
            data-blocker=blocker.to_string()
            data-path=lock.clone()
        >
            <span class="c-waiter fill" role="gridcell">
                <span class="marker waits" aria-hidden="true"></span>
                {dynamic(name(waiter))}
            </span>
            <span class="c-blocker fill" role="gridcell">
                <span class="only-narrow quiet">
                    <span aria-hidden="true">"→"</span> <span class="hidden-label">"Waits for"</span>
                </span>
                <span class=blocker_marker aria-hidden="true"></span>
                " " {dynamic(name(blocker))}
            </span>
            <span class="c-path mono" role="gridcell">
                <a class="link" href=router.live_href(Page::Lock(lock.clone()))>{path_text(&lock)}</a>
            </span>
            <span class="c-since right" role="gridcell">
                {elapsed(move || edge.read().as_ref().map(|edge| edge.since))}
            </span>
            <span class="c-how soft fill" role="gridcell">{dynamic(move || edge.read().as_ref().map(text::edge))}</span>
        </div>
    }
    .into_any()
}
