//! One znode: its data, stat and ACL, and the lock or queue it belongs to.

mod acl;
mod data;
mod editor;
mod export;
mod values;
mod watchers;

use leptos::prelude::*;
use zooscope_protocol::escape::url_decoded;
use zooscope_protocol::request::NodeRequest;
use zooscope_protocol::{Node, Stat, Timestamp, View, ZnodePath, Zxid};

pub(crate) use self::acl::access_list;
pub(crate) use self::data::data_view;
pub(crate) use self::export::export_dialog;

use crate::components::{
    CopyButton, DetailState, Icon, absence_state, age, application_chip, command_line_copies,
    dynamic, error_state, footnote, is_too_long, loading_state, local_time, path_links,
    path_suffix, section, too_long_state, when,
};
use crate::format::{UNKNOWN, escape_invisible, format_number, format_size, recipe_summary};
use crate::pages::events;
use crate::pages::files::{ChangesOf, logged_changes};
use crate::pages::list::back_link;
use crate::pages::node::editor::{Editor, edit_button, editor_section};
use crate::router::{Page, Router};
use crate::state::{Fetch, Stream, capabilities, shows_files, use_fetch, use_view};
use crate::{api, text};

/// The znode with its data and ACL, from the HTTP API.
type FetchedNode = Fetch<Node>;

/// The stream reports changes. The full data and the ACL are then fetched.
pub(crate) fn node_panel(
    path: String,
    menu_button: AnyView,
    children_table: fn(ZnodePath) -> AnyView,
) -> AnyView {
    let router = expect_context::<Router>();
    if is_too_long(&path) {
        return view! { <header class="page-head">{back_link(router)} <h1 class="path-title mono">{path_suffix(&path)}</h1></header> {too_long_state(&path)} }.into_any();
    }

    let Ok(znode) = ZnodePath::parse(&path) else {
        return error_state("Znode not found", "There is no page at this address.");
    };

    let subscribed_path = znode.clone();
    let view = use_view(move || View::Node {
        path: subscribed_path.clone(),
    });
    let node = view.select(|node: &Option<Box<Node>>| node.as_deref().cloned());
    let max_bytes = RwSignal::new(NodeRequest::DEFAULT_BYTES);
    let fetched = fetch_node(node, max_bytes);

    let state = DetailState::follow(view, node);
    let stat = Memo::new(move |_| node.read().as_ref().map(|node| node.stat));
    let exported_path = znode.clone();
    let directory = znode.clone();

    let export = move || {
        (state.get() == DetailState::Found).then(|| export::export_button(exported_path.clone()))
    };

    let editor = Editor::new(fetched);
    let is_deleted = Signal::derive(move || state.get() == DetailState::Missing);
    let load_rest = Callback::new(move |()| max_bytes.set(NodeRequest::MAX_BYTES));

    let source = untrack(capabilities);
    let changes = match source.changes {
        true => logged_changes(ChangesOf::Znode(&znode)),
        false => values::values_section(znode.clone(), fetched, is_deleted).into_any(),
    };
    let absence = match untrack(shows_files) {
        true => text::NO_NODE_IN_FILES_BODY,
        false => text::NO_NODE_BODY,
    };

    // ZooKeeper sends no events about a znode without READ permission.
    let has_events = move || source.events && stat.get().is_none_or(|stat| stat.is_known());

    let data = move || {
        data::data_section(
            node,
            fetched,
            load_rest,
            editor.charset,
            edit_button(editor, load_rest),
        )
    };
    let body = move || match state.get() {
        DetailState::Loading => loading_state(view, 8),
        DetailState::Missing => absence_state(Icon::TREE, "Znode not found", absence),
        DetailState::Found => view! {
            {dynamic(move || node.read().as_ref().map(|node| recognised_links(router, node)))}
            {children_table(directory.clone())}
            {when(move || !editor.is_shown(), data)}
            {source.servers.then(|| untrack(|| watchers::watchers_section(directory.clone())))}
            {stat_section(stat)}
            {acl::acl_section(fetched)}
        }
        .into_any(),
    };

    view! {
        <header class="page-head">
            {back_link(router)}
            <h1 class="path-title">{path_links(&path)}</h1>
            <span class="spacer"></span>
            {dynamic(export)}
            {menu_button}
        </header>
        <div class="body" data-testid="node-panel">
            {command_line_copies(&path)}
            {editor_section(editor, is_deleted)}
            {dynamic(body)}
            {changes}
            {when(has_events, move || events::recent_events("Recent events", znode.clone(), 8))}
        </div>
    }
    .into_any()
}

/// A change is not a new key: that would abandon each request for a znode that changes faster than it loads.
fn fetch_node(node: Memo<Option<Node>>, max_bytes: RwSignal<usize>) -> FetchedNode {
    let router = expect_context::<Router>();
    let at = expect_context::<Stream>().clock.tree_moment;

    // Fields that change with the data or the ACL, but not with the children.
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

/// Folded, so that the ACL and the changes are near the top.
fn stat_section(stat: Memo<Option<Stat>>) -> AnyView {
    let is_withheld = Memo::new(move |_| stat.get().is_some_and(|stat| !stat.is_known()));
    let summary = move || {
        let stat = stat.get()?;
        let size = data_size(&stat);
        Some(format!("version {} · {size}", stat.version))
    };

    dynamic(move || match is_withheld.get() {
        true => section("Stat", (), footnote(text::STAT_WITHHELD)),
        false => view! {
            <details class="section folded" data-testid="stat">
                <summary class="section-head"><h2>"Stat"</h2> <span class="quiet">{dynamic(summary)}</span></summary>
                {dynamic(move || stat.get().map(|stat| stat_table(&stat)))}
            </details>
        }
        .into_any(),
    })
    .into_any()
}

fn data_size(stat: &Stat) -> String {
    format_size(u64::try_from(stat.data_length).unwrap_or(0))
}

fn stat_table(stat: &Stat) -> impl IntoView + use<> {
    let time = |moment: Timestamp| {
        // ZooKeeper's own znodes have no time.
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

    // Logs and `zkCli` use hexadecimal numbers.
    let zxid = |zxid: Zxid| {
        view! { <span class="mono">{format!("{zxid} · {:#x}", zxid.0)}</span> }.into_any()
    };

    // `name` is ZooKeeper's.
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
        row("numChildren", "Children", number(stat.num_children)),
    ];

    view! { <dl class="facts stat">{rows}</dl> }
}
