//! Explains why the znodes of a subtree are not shown.

use leptos::prelude::*;
use zooscope_protocol::api::request::LockRequest;
use zooscope_protocol::stream::view::ChildList;
use zooscope_protocol::{ChildRange, LeftOut, RefusalCode, ZnodePath};

use super::placeholder::{empty_state_with, loading_state_of};
use crate::components::{Icon, dynamic, loading_state, prose, wrapping_code};
use crate::format::visible_name;
use crate::router::{Page, Router};
use crate::state::{ClusterState, Stream, use_request, use_view, views};
use crate::text;

/// Whether the open cluster leaves out any subtree.
pub(crate) fn follow_has_left_out() -> Memo<bool> {
    let info = expect_context::<ClusterState>().info;
    Memo::new(move |_| {
        let info = info.read();
        info.as_ref().is_some_and(|info| info.has_left_out_subtrees)
    })
}

/// Renders the placeholder for the children of a subtree that the console leaves out.
pub(crate) fn left_out_children(left_out: &LeftOut) -> AnyView {
    let title = text::left_out_title(left_out.children);
    left_out_state(title, text::LEFT_OUT_BODY, ().into_any())
}

/// Shows `absence`, which is the caller's message that nothing exists at `path`. If the path is in
/// a left-out subtree, the console cannot know what exists there, and says that instead.
pub(crate) fn unless_left_out(
    path: ZnodePath,
    absence: impl Fn() -> AnyView + Send + 'static,
) -> AnyView {
    let is_possible = follow_has_left_out();
    let view = use_view(move || {
        let range = ChildRange::first(path.clone(), 1);
        is_possible.get().then_some(views::Children(range))
    });
    // `top` is the root of the left-out subtree that contains the path, if there is one.
    let top = view.select(|list: &ChildList| Some(list.left_out.as_ref()?.path.clone()));
    let is_loading = Memo::new(move |_| is_possible.get() && !view.is_ready());

    dynamic(move || match top.get().filter(|_| is_possible.get()) {
        _ if is_loading.get() => loading_state(*view, 3),
        Some(top) => left_out_state("Left out", text::INSIDE_LEFT_OUT_BODY, top_link(&top)),
        None => untrack(&absence),
    })
    .into_any()
}

/// Like [`unless_left_out`], but also works for a moment from the recording. It then checks whether
/// the path was left out at that moment, not whether it is left out now.
pub(crate) fn unless_lock_left_out(path: ZnodePath, absence: fn() -> AnyView) -> AnyView {
    let clock = expect_context::<Stream>().clock;
    let is_recorded =
        Memo::new(move |_| clock.moment.get().is_some() && clock.tree_moment.get().is_none());

    dynamic(move || match is_recorded.get() {
        true => untrack(|| unless_left_out_then(path.clone(), absence)),
        false => untrack(|| unless_left_out(path.clone(), absence)),
    })
    .into_any()
}

/// Implements [`unless_lock_left_out`] for a moment from the recording. The recording has no tree,
/// so this requests the lock at that moment. The server refuses that request with `LeftOut` if the
/// path was left out.
fn unless_left_out_then(path: ZnodePath, absence: fn() -> AnyView) -> AnyView {
    let moment = expect_context::<Stream>().clock.moment;
    let lock = use_request(move || {
        Some(LockRequest {
            path: path.clone(),
            at: Some(moment.get()?),
        })
    });
    let is_left_out = Memo::new(move |_| match lock.last_error() {
        Some(error) => Some(error.code() == Some(RefusalCode::LeftOut)),
        None => lock.last_value(|_| false),
    });

    dynamic(move || match is_left_out.get() {
        None => loading_state_of(|| None, 3),
        Some(true) => {
            let state = empty_state_with(
                Icon::FOLDER,
                "Left out",
                text::WAS_LEFT_OUT_BODY,
                ().into_any(),
            );
            view! { <div data-testid="left-out">{state}</div> }.into_any()
        }
        Some(false) => untrack(absence),
    })
    .into_any()
}

fn top_link(top: &ZnodePath) -> AnyView {
    let name = wrapping_code(&visible_name(top.as_str()));
    let href = expect_context::<Router>().live_href(Page::Tree(Some(top.to_string())));

    view! { <p class="soft">"The subtree starts at " <a class="link mono" href=href>{name}</a></p> }
        .into_any()
}

fn left_out_state(title: impl Into<String>, body: &'static str, link: AnyView) -> AnyView {
    let next_step = view! { {link} <p class="quiet">{prose(text::LEFT_OUT_HINT)}</p> };
    let state = empty_state_with(Icon::FOLDER, title, body, next_step.into_any());
    view! { <div data-testid="left-out">{state}</div> }.into_any()
}
