//! Links to the page of a session, named after its client.

use leptos::prelude::*;
use zooscope_protocol::SessionId;

use crate::components::name_text;
use crate::format::{identity_name, short_session};
use crate::router::{Page, Router};

pub(crate) fn session_link(session: SessionId, identity: Option<&str>) -> AnyView {
    linked_session(session, session_name(session, identity).into_any())
}

/// Like [`session_link`], but a long name is truncated.
pub(crate) fn session_cell(session: SessionId, identity: Option<&str>) -> AnyView {
    let name = name_text(&session_name(session, identity));
    linked_session(session, name.into_any())
}

fn session_name(session: SessionId, identity: Option<&str>) -> String {
    identity_name(identity).unwrap_or_else(|| short_session(session))
}

fn linked_session(session: SessionId, name: AnyView) -> AnyView {
    let router = expect_context::<Router>();
    let id = session.to_string();
    let href = router.live_href(Page::Session(id.clone()));
    view! { <a class="link strong" href=href title=id>{name}</a> }.into_any()
}
