//! What to try first in `zooscope demo`. The paths are those of its workload.

use leptos::prelude::*;

use crate::browser::{find_element, set_focus, storage};
use crate::components::{Icon, icon_button, when};
use crate::router::{Page, Route, Router};
use crate::state::Stream;

const STORAGE_KEY: &str = "zooscope.demo-hints";

pub(super) fn demo_hints() -> AnyView {
    let router = expect_context::<Router>();
    let server = expect_context::<Stream>().server;

    let stored = storage().and_then(|storage| storage.get_item(STORAGE_KEY).ok()?);
    let is_dismissed = RwSignal::new(stored.is_some());
    let is_shown = move || {
        !is_dismissed.get()
            && router.cluster() == "demo"
            && server.read().as_ref().is_some_and(|server| server.demo)
    };

    let dismiss = move || {
        if let Some(storage) = storage() {
            // Without storage the hints return with the next visit.
            let _ = storage.set_item(STORAGE_KEY, "dismissed");
        }
        is_dismissed.set(true);
        set_focus(find_element("#main"));
    };

    let panel = move || {
        let route = |page| Route::new(&router.cluster(), page);
        let comparison = route(Page::Compare)
            .with("source", "/app/config/staging")
            .with("target", "/app/config/production");
        let hints = [
            (
                "Release a stuck lock",
                route(Page::Lock("/app/locks/billing".to_owned())),
            ),
            (
                "Find a poison item",
                route(Page::Queue("/jobs/webhooks".to_owned())),
            ),
            ("Open the wait graph", route(Page::Waits)),
            ("Compare staging with production", comparison),
        ];
        let links =
            hints.map(|(label, route)| view! { <a class="link" href=route.href()>{label}</a> });

        view! {
            <section class="demo-hints" aria-label="Things to try" data-testid="demo-hints">
                <p><span class="strong">"Try the demo"</span> {links}</p>
                {icon_button("Dismiss", Icon::CLOSE, Some("dismiss-hints"), dismiss)}
            </section>
        }
    };

    when(is_shown, panel).into_any()
}
