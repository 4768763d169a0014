//! The page of one client, across all its sessions.

use leptos::prelude::*;

use crate::format::escape_invisible;

pub(crate) fn client_page(name: String) -> AnyView {
    view! {
        <section class="page" aria-label="Client" data-testid="client-page">
            <header class="page-head"><h1>{escape_invisible(&name)}</h1></header>
        </section>
    }
    .into_any()
}
