//! A row of tabs that the arrow keys move through.

use leptos::prelude::*;

use crate::browser::{find_element, set_focus};
use crate::components::reactive::dynamic;
use crate::router::UrlOption;

/// Renders a row of tabs. Each tab's element ID is `tab-` followed by its name in the URL. `badge`
/// renders what follows a tab's label, and may read signals.
pub(crate) fn tab_bar<T: Copy + PartialEq + Send + Sync + 'static>(
    label: &'static str,
    tabs: &'static [UrlOption<T>],
    open: Memo<T>,
    choose: impl Fn(T) + Copy + 'static,
    badge: impl Fn(T) -> Option<AnyView> + Copy + Send + 'static,
) -> AnyView {
    let handle_key = move |event: web_sys::KeyboardEvent| {
        let count = tabs.len();
        let current = open.get_untracked();
        let index = tabs.iter().take_while(|tab| tab.value != current).count();
        let next = match event.key().as_str() {
            "ArrowRight" => (index + 1) % count,
            "ArrowLeft" => (index + count - 1) % count,
            "Home" => 0,
            "End" => count - 1,
            _ => return,
        };

        event.prevent_default();
        event.stop_propagation();
        choose(tabs[next].value);
        set_focus(find_element(&format!("#tab-{}", tabs[next].in_url)));
    };

    let button = move |option: &'static UrlOption<T>| {
        let tab = option.value;
        let is_open = move || open.get() == tab;

        view! {
            <button
                type="button"
                role="tab"
                id=format!("tab-{}", option.in_url)
                data-testid=format!("tab-{}", option.in_url)
                aria-selected=move || is_open().to_string()
                tabindex=move || if is_open() { "0" } else { "-1" }
                on:click=move |_| choose(tab)
            >
                {option.label}
                {dynamic(move || badge(tab))}
            </button>
        }
    };

    view! {
        <div class="znode-tabs" role="tablist" aria-label=label on:keydown=handle_key>
            {tabs.iter().map(button).collect_view()}
        </div>
    }
    .into_any()
}
