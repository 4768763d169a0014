//! The tabs of a znode. The parameter `tab` of the URL names the open one.

use leptos::prelude::*;

use crate::browser::{find_element, set_focus};
use crate::components::dynamic;
use crate::router::Router;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Tab {
    Data,
    Children,
    History,
    Access,
    Stat,
}

impl Tab {
    const ALL: [Self; 5] = [
        Self::Data,
        Self::Children,
        Self::History,
        Self::Access,
        Self::Stat,
    ];

    fn label(self) -> &'static str {
        match self {
            Self::Data => "Data",
            Self::Children => "Children",
            Self::History => "History",
            Self::Access => "Access",
            Self::Stat => "Stat",
        }
    }

    fn key(self) -> String {
        self.label().to_lowercase()
    }

    fn id(self) -> String {
        format!("tab-{}", self.key())
    }

    /// A link to a change opens the history. Reactive.
    pub(super) fn in_url(router: Router) -> Option<Self> {
        let key = router.query("tab");
        let named = Self::ALL.into_iter().find(|tab| tab.key() == key);
        named.or_else(|| (!router.query("change").is_empty()).then_some(Self::History))
    }

    pub(super) fn open(self, router: Router) {
        router.set_query("tab", &self.key());
    }
}

/// `badge` gives what follows the label of a tab, and is reactive.
pub(super) fn tab_list(
    open: Memo<Tab>,
    badge: impl Fn(Tab) -> Option<AnyView> + Copy + Send + 'static,
) -> AnyView {
    let router = expect_context::<Router>();

    let handle_key = move |event: web_sys::KeyboardEvent| {
        let count = Tab::ALL.len();
        let index = open.get_untracked() as usize;
        let next = match event.key().as_str() {
            "ArrowRight" => (index + 1) % count,
            "ArrowLeft" => (index + count - 1) % count,
            "Home" => 0,
            "End" => count - 1,
            _ => return,
        };

        event.prevent_default();
        event.stop_propagation();
        Tab::ALL[next].open(router);
        set_focus(find_element(&format!("#{}", Tab::ALL[next].id())));
    };

    let button = move |tab: Tab| {
        let is_open = move || open.get() == tab;
        view! {
            <button
                type="button"
                role="tab"
                id=tab.id()
                data-testid=tab.id()
                aria-selected=move || is_open().to_string()
                tabindex=move || if is_open() { "0" } else { "-1" }
                on:click=move |_| tab.open(router)
            >
                {tab.label()} {dynamic(move || badge(tab))}
            </button>
        }
    };

    view! {
        <div class="znode-tabs" role="tablist" aria-label="Znode" on:keydown=handle_key>
            {Tab::ALL.map(button).into_iter().collect_view()}
        </div>
    }
    .into_any()
}

/// Holds the content of a tab, and is hidden while another one is open.
pub(super) fn tab_panel(open: Memo<Tab>, tab: Tab, content: impl IntoView + 'static) -> AnyView {
    view! {
        <div class=format!("tab-panel {}-tab", tab.key()) role="tabpanel" aria-labelledby=tab.id() hidden=move || open.get() != tab>
            {content.into_any()}
        </div>
    }
    .into_any()
}
