//! Links to the pages of clients and of their sessions.

use std::collections::BTreeSet;

use leptos::prelude::*;
use zooscope_protocol::SessionId;

use crate::components::{name_text, prose};
use crate::format::{NamedClient, escape_invisible, identity_name, short_session, split_at_names};
use crate::router::{Page, Router};

/// Links to a client by the name under which it is recorded: its stable name, or else its host.
pub(crate) fn client_link(name: &str) -> AnyView {
    named_client_link(NamedClient {
        label: name.to_owned(),
        name: Some(name.to_owned()),
    })
}

/// Like [`client_link`], for the client of a znode. A client without a page gets only its label.
pub(crate) fn named_client_link(client: NamedClient) -> AnyView {
    let label = escape_invisible(&client.label);
    let Some(name) = client.name else {
        return label.into_any();
    };

    let href = expect_context::<Router>().live_href(Page::Client(name));
    let title = label.clone();
    view! { <a class="link client-link" href=href title=title>{label}</a> }.into_any()
}

/// Like [`client_link`], but a long name is truncated.
pub(crate) fn client_cell(name: &str) -> AnyView {
    let href = expect_context::<Router>().live_href(Page::Client(name.to_owned()));
    view! { <a href=href>{name_text(&escape_invisible(name))}</a> }.into_any()
}

/// Renders a sentence with a [`client_link`] for each of the `names` in it. Invisible characters
/// are escaped.
pub(crate) fn linked_names(text: &str, names: &BTreeSet<String>) -> AnyView {
    let parts = split_at_names(text, names).into_iter().enumerate();
    let parts = parts.map(|(index, part)| match index % 2 {
        0 => prose(&escape_invisible(part)).into_any(),
        _ => client_link(part),
    });
    Vec::from_iter(parts).into_any()
}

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
