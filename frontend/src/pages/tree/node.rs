//! One znode, with tabs for its events, data, children, history, ACL and stat.

mod acl;
mod deleted;
mod editor;
mod export;
mod tabs;
mod values;
mod watchers;

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::api::request::NodeRequest;
use zooscope_protocol::text::escape::{quote_for_shell, url_decoded};
use zooscope_protocol::{Node, Stat, Timestamp, ZnodePath, Zxid};

pub(crate) use self::export::export_dialog;

use crate::components::{
    CopyButton, DetailState, age, application_chip, bookmark_button, command_line_copies, dynamic,
    error_state, footnote, is_too_long, latest, left_out_children, loading_state, local_time,
    path_links_from_root, path_suffix, too_long_state, unless_left_out, when,
};
use crate::format::{
    UNKNOWN, escape_invisible, format_number, format_size, or_unknown, recipe_summary,
};
use crate::pages::tree::compare::compare_button;
use crate::pages::tree::node::editor::{Editor, editor_facts, editor_pane};
use crate::pages::tree::node::tabs::{Tab, tab_list, tab_panel};
use crate::panels::events;
use crate::panels::files::{ChangesOf, logged_changes};
use crate::panels::list::back_link;
use crate::router::{Page, Router};
use crate::state::{Fetch, Stream, capabilities, use_fetch, use_view, views};
use crate::{api, text};

/// The number of bytes that are loaded at first, which is ZooKeeper's default `jute.maxbuffer`.
/// More data is loaded only on request.
const FIRST_BYTES: usize = 1024 * 1024;
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The znode with its data and ACL, from the HTTP API.
type FetchedNode = Fetch<Node>;

/// The open znode, as both the stream and the HTTP API report it.
#[derive(Clone, Copy)]
struct OpenZnode {
    path: StoredValue<ZnodePath>,
    /// The znode from the stream. It is updated first, but has no ACL and only the beginning of
    /// large data.
    node: Memo<Option<Node>>,
    stat: Memo<Option<Stat>>,
    fetched: FetchedNode,
    is_deleted: Signal<bool>,
    editor: Editor,
    /// Whether the tab with the events is open.
    is_watched: RwSignal<bool>,
}

/// Renders the panel of one znode. Whenever the stream reports a change, the full data and the ACL
/// are fetched over HTTP.
pub(crate) fn node_panel(
    path: String,
    menu_button: AnyView,
    children_table: fn(ZnodePath) -> AnyView,
) -> AnyView {
    let router = expect_context::<Router>();
    if is_too_long(&path) {
        return view! { <header class="page-head">{back_link(router)} <h1 class="path-title mono">{path_suffix(&path)}</h1></header> {too_long_state(&path)} }.into_any();
    }

    let Ok(parsed) = ZnodePath::parse(&path) else {
        return error_state("Znode not found", "There is no page at this address.");
    };

    let subscribed_path = parsed.clone();
    let view = use_view(move || views::Node {
        path: subscribed_path.clone(),
    });
    let node = view.select(|node: &Option<Box<Node>>| node.as_deref().cloned());
    let state = DetailState::follow(*view, node);

    let max_bytes = RwSignal::new(FIRST_BYTES);
    let fetched = fetch_node(node, max_bytes);
    fetched.refresh_every(RETRY_INTERVAL, move || {
        fetched.error().is_some() && node.read().as_ref().is_some_and(|node| node.truncated)
    });
    let load_rest = Callback::new(move |()| max_bytes.set(NodeRequest::MAX_BYTES));

    let znode = OpenZnode {
        editor: Editor::new(&parsed, newest_data(node, fetched), load_rest),
        path: StoredValue::new(parsed),
        node,
        stat: Memo::new(move |_| node.read().as_ref().map(|node| node.stat)),
        fetched,
        is_deleted: Signal::derive(move || state.get() == DetailState::Missing),
        is_watched: RwSignal::new(false),
    };

    let actions = move || {
        view! { {compare_button(znode.path.get_value())} {export::export_button(znode.path.get_value())} }
    };

    // A draft stays on the page after its znode was deleted. The events stay too, because many
    // locks delete and recreate their directory.
    let shown = Memo::new(
        move |_| match znode.editor.is_edited() || znode.is_watched.get() {
            true => DetailState::Found,
            false => state.get(),
        },
    );
    let body = move || match shown.get() {
        DetailState::Loading => loading_state(*view, 8),
        DetailState::Missing => untrack(|| missing_znode(znode)),
        DetailState::Found => untrack(|| znode_tabs(znode, children_table)),
    };

    view! {
        <header class="page-head znode-head">
            {back_link(router)}
            <h1 class="path-title">{path_links_from_root(&path)}</h1>
            {bookmark_button(&path)}
            <span class="spacer"></span>
            {when(move || state.get() == DetailState::Found, actions)}
            {menu_button}
        </header>
        <div class="znode-body" data-testid="node-panel">{dynamic(body)}</div>
    }
    .into_any()
}

/// The znode from the stream, or the fetched one if its data is too large for the stream.
fn newest_data(streamed: Memo<Option<Node>>, fetched: FetchedNode) -> Memo<Option<Node>> {
    Memo::new(move |_| {
        let streamed = streamed.read();
        let streamed = streamed.as_ref()?;

        let is_usable = |node: &Node| {
            streamed.readable && streamed.truncated && node.stat.czxid == streamed.stat.czxid
        };
        let fetched = fetched.value(|node| is_usable(node).then(|| node.clone()));
        Some(fetched.flatten().unwrap_or_else(|| streamed.clone()))
    })
}

fn missing_znode(znode: OpenZnode) -> AnyView {
    unless_left_out(znode.path.get_value(), move || absent_znode(znode))
}

fn absent_znode(znode: OpenZnode) -> AnyView {
    view! {
        <div class="tab-panel">
            {deleted::absence(znode.path.get_value())}
            {history(znode)}
            {capabilities().events.then(|| events::recent_events(znode.path.get_value(), 8))}
        </div>
    }
    .into_any()
}

fn znode_tabs(znode: OpenZnode, children_table: fn(ZnodePath) -> AnyView) -> AnyView {
    let router = expect_context::<Router>();
    let OpenZnode { editor, stat, .. } = znode;

    let left_out = Memo::new(move |_| znode.node.read().as_ref()?.left_out.clone());
    let is_left_out = Memo::new(move |_| left_out.read().is_some());

    // The first tab is chosen only once, so that the open tab never changes by itself.
    let first = first_tab(znode);
    let open = Memo::new(move |_| Tab::in_url(router).unwrap_or(first));
    Effect::new(move || znode.is_watched.set(open.get() == Tab::Events));

    let is_edited = Memo::new(move |_| editor.is_edited());
    let has_stat = Memo::new(move |_| stat.get().is_some_and(|stat| stat.is_known()));
    let child_count = Memo::new(move |_| child_count(znode.node.read().as_ref()?));
    let badge = move |tab| match tab {
        Tab::Data => is_edited.get().then(|| {
            view! { <span class="unsaved-dot" role="img" aria-label="unsaved"></span> }.into_any()
        }),
        Tab::Children => child_count.get().map(|count| {
            view! { <span class="pill num">{format_number(count.into())}</span> }.into_any()
        }),
        _ => None,
    };

    let children = move || {
        if is_left_out.get_untracked() {
            return dynamic(move || left_out.read().as_ref().map(left_out_children)).into_any();
        }

        let note = move || match child_count.get() {
            Some(0) => Some(footnote("No children.")),
            Some(_) => None,
            None => Some(footnote(
                "Unknown. The console is not allowed to read this znode.",
            )),
        };
        view! { {dynamic(note)} {children_table(znode.path.get_value())} }.into_any()
    };

    // A tab loads its content only when it is opened. After that the editor stays mounted, so that
    // it keeps its cursor and its undo history.
    let was_opened = latest(move || (open.get() == Tab::Data).then_some(()));
    let data = when(
        move || was_opened.get().is_some(),
        move || editor_pane(editor, znode.is_deleted),
    );
    let panel = move |tab: Tab, content: Box<dyn Fn() -> AnyView + Send>| {
        tab_panel(open, tab, when(move || open.get() == tab, content))
    };

    view! {
        <div class="znode-notes">{dynamic(move || znode.node.read().as_ref().map(|node| recognised_links(router, node)))}</div>
        {when(move || znode.is_deleted.get() && !is_edited.get(), || view! { <p class="znode-notes soft" role="status">"Znode deleted."</p> })}
        {tab_list(open, badge)}
        {panel(Tab::Events, Box::new(move || events::watch_events(znode.path.get_value())))}
        {tab_panel(open, Tab::Data, data)}
        {panel(Tab::Children, Box::new(children))}
        {panel(Tab::History, Box::new(move || history(znode)))}
        {panel(Tab::Access, Box::new(move || acl::acl_section(znode.fetched).into_any()))}
        {panel(Tab::Stat, Box::new(move || stat_details(znode)))}
        <footer class="znode-facts">
            {dynamic(move || stat.get().map(|stat| essentials(router, &stat)))}
            <span class="spacer"></span>
            {when(move || open.get() == Tab::Data && has_stat.get(), move || editor_facts(editor))}
            {when(move || open.get() == Tab::Events && capabilities().events, move || watch_command(&znode.path.get_value()))}
        </footer>
    }
    .into_any()
}

/// Chooses the tab that opens first. A znode without data opens on its events. A past moment or a
/// data directory has no live events, so there a folder opens on its children.
fn first_tab(znode: OpenZnode) -> Tab {
    let node = znode.node.read();
    let Some(node) = node.as_ref().filter(|_| !znode.editor.is_edited()) else {
        return Tab::Data;
    };
    let is_live = capabilities().events && !expect_context::<Router>().is_rewound();

    if node.stat.data_length != 0 {
        Tab::Data
    } else if node.left_out.is_some() {
        Tab::Children
    } else if is_live && node.readable {
        Tab::Events
    } else if node.stat.num_children > 0 {
        Tab::Children
    } else {
        Tab::Data
    }
}

fn watch_command(path: &ZnodePath) -> AnyView {
    let command = format!("zooscope watch {}", quote_for_shell(path.as_str()));
    view! { <span class="watch-command">"In a terminal: " <span class="mono">{command}</span></span> }.into_any()
}

/// Returns the number of children, or `None` if ZooKeeper or a rule withholds it.
fn child_count(node: &Node) -> Option<u32> {
    match &node.left_out {
        Some(left_out) => left_out.children,
        None => node
            .stat
            .is_known()
            .then_some(node.stat.num_children.unsigned_abs()),
    }
}

/// Renders the summary line of a znode, such as
/// `Version 14 · Modified 2d ago · 447 B · Persistent`.
fn essentials(router: Router, stat: &Stat) -> AnyView {
    if !stat.is_known() {
        return view! {
            <button type="button" class="link" on:click=move |_| Tab::Stat.open(router)>"Version and size unknown"</button>
        }
        .into_any();
    }

    // ZooKeeper's built-in znodes have no modification time.
    let modified =
        (stat.mtime.0 > 0).then(|| view! { <span>"Modified " {age(stat.mtime)} " ago"</span> });
    let mode = match stat.owner() {
        Some(session) => {
            let href = router.live_href(Page::Session(session.to_string()));
            view! { <span>"Ephemeral, session " <a class="link mono" href=href>{session.to_string()}</a></span> }.into_any()
        }
        None => view! { <span title=text::PERSISTENT_HINT>"Persistent"</span> }.into_any(),
    };

    view! {
        <span class="dots" data-testid="essentials">
            <span>{format!("Version {}", stat.version)}</span>
            {modified}
            <span>{data_size(stat)}</span>
            {mode}
        </span>
    }
    .into_any()
}

fn history(znode: OpenZnode) -> AnyView {
    let path = znode.path.get_value();
    match capabilities().changes {
        true => logged_changes(ChangesOf::Znode(&path)),
        false => values::values_section(path, znode.fetched, znode.is_deleted).into_any(),
    }
}

fn stat_details(znode: OpenZnode) -> AnyView {
    let path = znode.path.get_value();
    let table = move || {
        let stat = znode.stat.get()?;
        let children = znode.node.read_untracked().as_ref().and_then(child_count);
        Some(match stat.is_known() {
            true => stat_table(&stat, children).into_any(),
            false => footnote(text::STAT_WITHHELD),
        })
    };

    view! {
        <div data-testid="stat">{dynamic(table)}</div>
        {capabilities().servers.then(|| watchers::watchers_section(path.clone()))}
        {command_line_copies(path.as_str())}
    }
    .into_any()
}

/// Fetches the znode, and again whenever it changes. A change causes a refetch and not a new key,
/// because a new key abandons the running request. A znode that changes faster than it loads would
/// then never load.
fn fetch_node(node: Memo<Option<Node>>, max_bytes: RwSignal<usize>) -> FetchedNode {
    let router = expect_context::<Router>();
    let at = expect_context::<Stream>().clock.tree_moment;

    // These fields change with the data or the ACL, but not with the children.
    let version = Memo::new(move |_| {
        let stat = node.read().as_ref()?.stat;
        Some((stat.czxid, stat.mzxid, stat.aversion))
    });

    let key = move || {
        let cluster = router.cluster();
        let path = node.read().as_ref()?.path.clone();
        Some((cluster, path, at.get()))
    };

    use_fetch(key, move |(cluster, path, at)| {
        // Reading `version` here, and not in the key, makes each change of the znode cause a
        // refetch.
        version.with(|_| ());
        let request = NodeRequest {
            path,
            bytes: Some(max_bytes.get()),
            at,
        };
        async move { api::read(&cluster, &request).await.map(|body| body.node) }
    })
}

fn recognised_links(router: Router, node: &Node) -> impl IntoView + use<> {
    let page = |path: &ZnodePath, is_queue: bool| {
        if is_queue {
            Page::Queue(path.to_string())
        } else {
            Page::Lock(path.to_string())
        }
    };

    let own_recipe = node.recipe.as_ref().map(|recipe| {
        let is_queue = node
            .part_of
            .as_ref()
            .is_some_and(|part| part.queue && part.path == node.path);
        let href = router.href(page(&node.path, is_queue));
        let label = format!("Recognised as {}", recipe_summary(recipe));
        view! { <p><a class="link" href=href title=recipe.to_string()>{label}</a></p> }
    });

    let parent = node.part_of.as_ref().filter(|part| part.path != node.path);
    let parent_recipe = parent.map(|part| {
        let label = match part.queue {
            true => "Part of the queue ",
            false => "Part of ",
        };
        let href = router.href(page(&part.path, part.queue));

        view! {
            <p class="soft">
                {label} <a class="link mono" href=href>{part.path.to_string()}</a> " · "
                <span title=part.recipe.to_string()>{recipe_summary(&part.recipe)}</span>
            </p>
        }
    });

    view! { {application_chip(node.application.as_deref())} {own_recipe} {parent_recipe} {name_note(node)} }
}

/// Explains a name that is URL-encoded, or that has its owner's session as a decimal number.
fn name_note(node: &Node) -> Option<AnyView> {
    let name = node.path.name();
    let owner = node
        .stat
        .owner()
        .filter(|owner| name.contains(&owner.0.to_string()));

    let (label, text) = match owner {
        Some(owner) => (
            format!("{} in its name is the session", owner.0),
            owner.to_string(),
        ),
        None => (
            "Decoded name:".to_owned(),
            escape_invisible(&url_decoded(name)?),
        ),
    };
    Some(view! { <p class="soft decoded-name" data-testid="decoded-name">{label} " " <span class="mono">{text}</span></p> }.into_any())
}

fn data_size(stat: &Stat) -> String {
    format_size(u64::try_from(stat.data_length).unwrap_or(0))
}

fn stat_table(stat: &Stat, children: Option<u32>) -> impl IntoView + use<> {
    let time = |moment: Timestamp| {
        // ZooKeeper's built-in znodes have no timestamps.
        if moment.0 <= 0 {
            return UNKNOWN.into_any();
        }

        let text = local_time(moment);
        view! { {text} " · " {age(moment)} }.into_any()
    };

    let number = |value: i32| format_number(u64::try_from(value).unwrap_or(0)).into_any();
    let owner = match stat.owner() {
        Some(session) => {
            let session = session.to_string();
            view! {
                <span class="mono">{session.clone()}</span>
                <CopyButton value=session what="session ID"/>
            }
            .into_any()
        }
        None => "none (persistent)".into_any(),
    };

    // A zxid is also shown in hexadecimal, because logs and `zkCli` print it that way.
    let zxid = |zxid: Zxid| {
        view! { <span class="mono">{format!("{zxid} · {:#x}", zxid.0)}</span> }.into_any()
    };

    // `name` is the name that ZooKeeper uses for the field.
    let row = |name: &'static str, meaning: &'static str, value: AnyView| {
        view! { <dt>{meaning} <span class="mono quiet">{name}</span></dt><dd class="num">{value}</dd> }
    };
    let rows = vec![
        row("czxid", "Created by transaction", zxid(stat.czxid)),
        row("mzxid", "Data changed by transaction", zxid(stat.mzxid)),
        row("pzxid", "Children changed by transaction", zxid(stat.pzxid)),
        row("ctime", "Created", time(stat.ctime)),
        row("mtime", "Data changed", time(stat.mtime)),
        row("version", "Data version", number(stat.version)),
        row("cversion", "Children version", number(stat.cversion)),
        row("aversion", "ACL version", number(stat.aversion)),
        row("ephemeralOwner", "Owner session", owner),
        row("dataLength", "Data size", data_size(stat).into_any()),
        row(
            "numChildren",
            "Children",
            or_unknown(children.map(|count| format_number(count.into()))).into_any(),
        ),
    ];

    view! { <dl class="facts stat">{rows}</dl> }
}
