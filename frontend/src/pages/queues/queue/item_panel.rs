//! The open item: its data, its consumer and its story.

use leptos::prelude::*;
use zooscope_protocol::api::request::NodeRequest;
use zooscope_protocol::{DeadLetterOrigin, Item, ZnodePath};

use crate::components::{
    CopyButton, Icon, date_and_time, dynamic, icon, latest, path_links, prose, when,
};
use crate::format::escape_invisible;
use crate::pages::queues::queue::context::{QueueContext, item_data, preview_data};
use crate::pages::queues::queue::head::consumer_facts;
use crate::pages::queues::queue::items::primary_action;
use crate::pages::queues::queue::menu::menu_button;
use crate::panels::znode_data::data_view;
use crate::router::{Page, Router};
use crate::state::{Stream, use_fetch};
use crate::{api, text};

pub(super) fn item_panel(context: QueueContext, name: String, story: Option<AnyView>) -> AnyView {
    let router = expect_context::<Router>();
    let item_name = name.clone();
    let item = Memo::new(move |_| context.item(&item_name));

    let last_seen = latest(move || item.get());
    let item_name = name.clone();
    let claim = Memo::new(move |_| context.sampled.claim(&item_name));

    // The full data is fetched, because the stream has only a preview. The requested path is kept
    // when the item is consumed, so that its data stays on the screen.
    let requested_path = RwSignal::new(None::<ZnodePath>);
    let at = expect_context::<Stream>().clock.tree_moment;
    let full_data = use_fetch(
        move || Some((router.cluster(), requested_path.get()?, at.get())),
        |(cluster, path, at)| async move {
            let bytes = Some(NodeRequest::MAX_BYTES);
            let body = api::read(&cluster, &NodeRequest { path, bytes, at }).await?;
            Ok(body.node)
        },
    );

    let load = Callback::new(move |()| {
        if untrack(|| full_data.error()).is_some() {
            full_data.refetch();
        } else if let Some(item) = item.get_untracked() {
            requested_path.set(Some(item.path));
        }
    });

    let data = move || {
        let loaded = full_data.value(|node| item_data(node.data.0.clone(), node.truncated));
        loaded.unwrap_or_else(|| preview_data(last_seen.read().as_ref()))
    };

    let failed = move || {
        let error = full_data.error()?.message();
        Some(view! { <p class="warn">{prose(&error)}</p> })
    };

    // A missing item counts as gone only if the whole queue is loaded. Otherwise it may be further
    // back than the loaded items.
    let loaded = context.sampled.select(|detail| detail.items.len());
    let is_gone = move || {
        item.read().is_none()
            && context
                .queue
                .read()
                .as_ref()
                .is_some_and(|queue| queue.depth as usize <= loaded.get())
    };

    // A poison item gets a new name each time that it is put back.
    let item_name = name.clone();
    // A poison item gets a new name each time that it is put back. So the name is checked only
    // until the item is known to be one. After that it is enough that the queue still has any
    // poison item.
    let is_returning = Memo::new(move |before: Option<&bool>| {
        context.is_returning((before != Some(&true)).then_some(&item_name))
    });
    let absence = move || {
        let note = if is_returning.get() {
            text::ITEM_RETURNS
        } else {
            text::ITEM_GONE
        };
        is_gone().then(|| view! { <p class="soft">{note}</p> })
    };

    let has_data = move || last_seen.read().as_ref().is_some_and(Item::has_stat);
    let data_section = move || {
        view! {
            <header class="item-section"><h3>"Data"</h3></header>
            {data_view(Signal::derive(data), Some(load))}
        }
    };

    let is_locked = Memo::new(move |_| item.read().as_ref().is_some_and(|item| !item.has_stat()));
    let label = name.clone();
    let title = name.clone();
    let menu_name = name.clone();
    let copied = name.clone();
    let actions = move || {
        (
            primary_action(context, item),
            menu_button(context, menu_name.clone()),
        )
    };
    let origin = Memo::new(move |_| item.read().as_ref()?.dead_letter_origin.clone());

    // The panel scrolls itself into view, because the page may be scrolled down to the item's row.
    let panel = NodeRef::<leptos::html::Aside>::new();
    panel.on_load(|panel| request_animation_frame(move || panel.scroll_into_view_with_bool(false)));

    view! {
        <aside class="panel item-panel" node_ref=panel aria-label=label data-testid="peek">
            <header class="item-panel-head">
                <h2 class="mono cut" title=title>{name}</h2>
                <CopyButton value=copied what="name"/>
                <span class="spacer"></span>
                {when(move || last_seen.read().is_some(), actions)}
                <button
                    type="button"
                    class="icon-button"
                    aria-label="Close"
                    data-key="Escape"
                    on:click=move |_| router.set_query("item", "")
                >
                    {icon(Icon::CLOSE)}
                </button>
            </header>
            {dynamic(absence)}
            <p class="lock-facts">{consumer_facts(claim)}</p>
            {dynamic(failed)}
            {dynamic(move || origin.get().map(|origin| dead_letter_facts(&origin)))}
            {when(move || is_locked.get(), || view! { <p class="warn footnote">{text::NOT_READABLE}</p> })}
            {when(has_data, data_section)}
            {story}
        </aside>
    }
    .into_any()
}

fn dead_letter_facts(letter: &DeadLetterOrigin) -> impl IntoView + use<> {
    let router = expect_context::<Router>();
    let entry = router.href(Page::Audit(Some(letter.audit_id.clone())));

    view! {
        <dl class="facts" data-testid="dead-letter-origin">
            <dt>"Reason"</dt>
            <dd class="prose">{escape_invisible(&letter.reason)}</dd>
            <dt>"From"</dt>
            <dd>{path_links(letter.origin.as_str())}</dd>
            <dt>"Moved here"</dt>
            <dd>{date_and_time(letter.at)}</dd>
            <dt>"By"</dt>
            <dd>{escape_invisible(&letter.by)}</dd>
            <dt>"Audit log"</dt>
            <dd><a class="link" href=entry>"Open entry"</a></dd>
        </dl>
    }
}
