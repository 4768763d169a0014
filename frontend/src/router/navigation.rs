//! The current route as a signal, and navigation without reloading the page.

use leptos::prelude::*;
use wasm_bindgen::{JsCast, JsValue};

use crate::browser::closest_target;
use crate::router::{Page, Route, sign_in_url};

/// One choice for a query parameter.
pub(crate) struct UrlOption<T> {
    pub(crate) value: T,
    /// The value of the parameter in the URL. It is empty for the default option.
    pub(crate) in_url: &'static str,
    pub(crate) label: &'static str,
}

#[derive(Clone, Copy)]
enum HistoryEntry {
    New,
    Current,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Router {
    route: RwSignal<Option<Route>>,
}

impl Router {
    pub(crate) fn start() -> Self {
        let router = Self {
            route: RwSignal::new(current_route()),
        };

        let _ = window_event_listener(leptos::ev::popstate, move |_| {
            router.route.set(current_route());
        });
        let _ = window_event_listener(leptos::ev::click, move |event| router.handle_click(&event));
        router
    }

    /// The current route; `None` if the URL is not a page of the console. Reactive.
    pub(crate) fn route(self) -> Option<Route> {
        self.route.get()
    }

    pub(crate) fn cluster(self) -> String {
        let route = self.route.read();
        route
            .as_ref()
            .map_or_else(String::new, |route| route.cluster.clone())
    }

    /// Whether the URL has a moment in the past. Reactive.
    pub(crate) fn is_rewound(self) -> bool {
        let route = self.route.read();
        route.as_ref().and_then(Route::rewound_to).is_some()
    }

    pub(crate) fn route_untracked(self) -> Option<Route> {
        self.route.get_untracked()
    }

    pub(crate) fn query(self, key: &str) -> String {
        let route = self.route.read();
        let value = route.as_ref().and_then(|route| route.get(key));
        value.unwrap_or_default().to_owned()
    }

    /// A page of the current cluster, at the same moment. Reactive.
    pub(crate) fn link(self, page: Page) -> Route {
        self.route.with(|route| match route {
            Some(route) => route.link(page),
            None => Route::new("", page),
        })
    }

    pub(crate) fn href(self, page: Page) -> String {
        self.link(page).href()
    }

    /// Returns a closure for an `href` attribute, so that the link follows the moment that the page
    /// shows.
    pub(crate) fn live_href(self, page: Page) -> impl Fn() -> String + Clone {
        move || self.href(page.clone())
    }

    /// The option that a query parameter names, or else the first. Reactive.
    pub(crate) fn option<T: Copy>(self, key: &str, options: &[UrlOption<T>]) -> T {
        let name = self.query(key);
        let chosen = options.iter().find(|option| option.in_url == name);
        chosen.unwrap_or(&options[0]).value
    }

    /// Opens a route, and adds an entry to the browser's history.
    pub(crate) fn navigate(self, route: Route) {
        if self.route_untracked().as_ref() != Some(&route) {
            write_history(&route, HistoryEntry::New);
            self.route.set(Some(route));
        }
    }

    pub(crate) fn open_page(self, page: Page) {
        if let Some(route) = self.route_untracked() {
            self.navigate(route.link(page));
        }
    }

    /// Opens a page beside the current list, with the same filter and sort order.
    pub(crate) fn open_beside(self, page: Page) {
        if let Some(route) = self.route_untracked() {
            self.navigate(Route {
                page,
                ..route.list()
            });
        }
    }

    /// Closes the page beside the list.
    pub(crate) fn close_beside(self) {
        let Some(route) = self.route_untracked() else {
            return;
        };

        let list = route.clone().list();
        // If only a query parameter selected the object, closing it adds no entry to the browser's
        // history.
        if list.page == route.page {
            self.replace(list);
        } else {
            self.navigate(list);
        }
    }

    /// Replaces the current history entry, for example while a filter is typed.
    pub(crate) fn replace(self, route: Route) {
        if self.route_untracked().as_ref() != Some(&route) {
            write_history(&route, HistoryEntry::Current);
            self.route.set(Some(route));
        }
    }

    pub(crate) fn set_query(self, key: &str, value: &str) {
        if let Some(route) = self.route_untracked() {
            self.replace(route.with(key, value));
        }
    }

    /// Handles plain clicks on links to pages of the console. The browser handles all others.
    fn handle_click(self, event: &web_sys::MouseEvent) {
        let has_modifier =
            event.meta_key() || event.ctrl_key() || event.shift_key() || event.alt_key();
        if has_modifier || event.default_prevented() || event.button() != 0 {
            return;
        }

        let anchor = closest_target(event, "a[href]");
        let Some(anchor) =
            anchor.and_then(|anchor| anchor.dyn_into::<web_sys::HtmlAnchorElement>().ok())
        else {
            return;
        };

        let is_foreign = anchor.host() != window().location().host().unwrap_or_default();
        if is_foreign || anchor.has_attribute("download") {
            return;
        }

        if let Some(route) = Route::parse(&anchor.pathname(), &anchor.search()) {
            event.prevent_default();
            self.navigate(route);
        }
    }
}

fn write_history(route: &Route, entry: HistoryEntry) {
    let Ok(history) = window().history() else {
        return;
    };

    let href = route.href();
    let _ = match entry {
        HistoryEntry::New => history.push_state_with_url(&JsValue::NULL, "", Some(&href)),
        HistoryEntry::Current => history.replace_state_with_url(&JsValue::NULL, "", Some(&href)),
    };
}

fn current_route() -> Option<Route> {
    let location = window().location();
    Route::parse(&location.pathname().ok()?, &location.search().ok()?)
}

/// Opens the sign-in page, which returns to the current page. Reloading the document removes all
/// data from memory.
pub(crate) fn redirect_to_sign_in() {
    let back = current_route().map(|route| route.href());
    let _ = window().location().replace(&sign_in_url(back.as_deref()));
}
