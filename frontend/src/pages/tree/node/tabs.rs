//! The tabs of a znode. The parameter `tab` of the URL names the open one.

use leptos::prelude::*;

use crate::components::tab_bar;
use crate::router::{Router, UrlOption};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Tab {
    Events,
    Data,
    Children,
    History,
    Access,
    Stat,
}

/// The tabs, in the order of the variants of [`Tab`].
#[rustfmt::skip]
static TABS: [UrlOption<Tab>; 6] = [
    UrlOption { value: Tab::Events, in_url: "events", label: "Watch events" },
    UrlOption { value: Tab::Data, in_url: "data", label: "Data" },
    UrlOption { value: Tab::Children, in_url: "children", label: "Children" },
    UrlOption { value: Tab::History, in_url: "history", label: "History" },
    UrlOption { value: Tab::Access, in_url: "access", label: "Access" },
    UrlOption { value: Tab::Stat, in_url: "stat", label: "Stat" },
];

impl Tab {
    fn key(self) -> &'static str {
        TABS[self as usize].in_url
    }

    fn id(self) -> String {
        format!("tab-{}", self.key())
    }

    /// Returns the tab that the URL selects. A link to a single change selects the history tab.
    /// Reactive.
    pub(super) fn in_url(router: Router) -> Option<Self> {
        let key = router.query("tab");
        let named = TABS
            .iter()
            .map(|tab| tab.value)
            .find(|tab| tab.key() == key);
        named.or_else(|| (!router.query("change").is_empty()).then_some(Self::History))
    }

    pub(super) fn open(self, router: Router) {
        router.set_query("tab", self.key());
    }
}

/// Renders the tabs of a znode. `badge` renders what follows a tab's label, and may read signals.
pub(super) fn tab_list(
    open: Memo<Tab>,
    badge: impl Fn(Tab) -> Option<AnyView> + Copy + Send + 'static,
) -> AnyView {
    let router = expect_context::<Router>();

    tab_bar("Znode", &TABS, open, move |tab| tab.open(router), badge)
}

/// Wraps the content of a tab, and hides it while another tab is open.
pub(super) fn tab_panel(open: Memo<Tab>, tab: Tab, content: impl IntoView + 'static) -> AnyView {
    view! {
        <div class=format!("tab-panel {}-tab", tab.key()) role="tabpanel" aria-labelledby=tab.id() hidden=move || open.get() != tab>
            {content.into_any()}
        </div>
    }
    .into_any()
}
