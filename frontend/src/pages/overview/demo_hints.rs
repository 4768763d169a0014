//! One line that leads a new user of `zooscope demo` to the lock that gets stuck.

use leptos::prelude::*;

use crate::browser::{find_element, set_focus, storage};
use crate::components::{Icon, icon_button, when};
use crate::router::{Page, Route, Router};
use crate::state::Stream;

const STORAGE_KEY: &str = "zooscope.demo-hints";
const BILLING_LOCK: &str = "/app/locks/billing";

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
            // Without storage the hint returns with the next visit.
            let _ = storage.set_item(STORAGE_KEY, "dismissed");
        }
        is_dismissed.set(true);
        set_focus(find_element("#main"));
    };

    // The hint must be true before, during and after the demo's lock gets stuck.
    let line = move || {
        let lock = Route::new(&router.cluster(), Page::Lock(BILLING_LOCK.to_owned()));

        view! {
            <section class="demo-hints" aria-label="Demo" data-testid="demo-hints">
                <span class="strong">"Demo"</span>
                <span class="demo-story">"Eight workers share a lock. Now and then, one of them hangs."</span>
                <a class="link" href=lock.href()>"Watch the billing lock"</a>
                {icon_button("Dismiss", Icon::CLOSE, Some("dismiss-hints"), dismiss)}
            </section>
        }
    };

    when(is_shown, line).into_any()
}
