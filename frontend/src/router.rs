//! URLs of the pages. Each page, filter and sort order has one that can be shared.
//!
//! Unlike in `leptos_router`, a URL is a typed value that needs no browser, so links are checked by
//! the compiler and by native tests.

#[cfg(target_arch = "wasm32")]
mod navigation;

use std::sync::OnceLock;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use zooscope_protocol::access::auth::SignInError;
use zooscope_protocol::history::problem::ProblemKey;
use zooscope_protocol::{Capabilities, Event, EventKind, Timestamp};

#[cfg(target_arch = "wasm32")]
pub(crate) use self::navigation::*;

pub const SIGN_IN_PATH: &str = "/login";
/// The query parameter with the moment in the past that the page shows.
pub const MOMENT: &str = "at";
/// The parameter with the filter of the watch events.
pub const EVENT_FILTER: &str = "events";
/// The query parameter with the length of the time axis.
pub const SPAN: &str = "span";
/// The query parameter with the time that the user has selected in a chart.
pub const SELECTED: &str = "selected";
/// The query parameter with the part of the time axis that the charts of a page are zoomed to.
pub const ZOOM: &str = "zoom";
/// The query parameter with the time span of a lock's lanes. It is separate from [`SPAN`], because
/// the other charts cover a much longer time by default.
pub const LOCK_SPAN: &str = "last";
/// The query parameter with the panel that a link leads to.
pub const PANEL: &str = "panel";
pub const CLUSTERS_PANEL: &str = "clusters";
pub const RECIPES_PANEL: &str = "recipes";
pub const WATCHES_PANEL: &str = "watches";
/// The longest return URL that is passed to the sign-in page. The server rejects longer URLs.
const MAX_BACK_LENGTH: usize = 1_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Page {
    Overview,
    Locks,
    Lock(String),
    /// The page of a family of locks, with its pattern, such as `/locks/order-*`.
    Family(String),
    Queues,
    Queue(String),
    Waits,
    Sessions,
    /// The page of a session, with its ID, such as `0x10000a1b2c30001`.
    Session(String),
    /// The page of a client across all its sessions, with its stable name, or else its host.
    Client(String),
    Problems,
    /// The page of a problem, with the key of its cause.
    Problem(String),
    /// The page of an incident, with its number.
    Incident(String),
    Applications,
    /// The page of an application, with its key.
    Application(String),
    Settings,
    Tree(Option<String>),
    Ensemble,
    Compare,
    Search,
    History,
    Approvals,
    Audit(Option<String>),
}

/// An entry of the sidebar. The pages of a place are shown as tabs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    Overview,
    Problems,
    Locks,
    Queues,
    Tree,
    Applications,
    Ensemble,
    History,
    Approvals,
    Settings,
}

impl Place {
    /// All places, in the order of the sidebar.
    pub const ALL: [Self; 10] = [
        Self::Overview,
        Self::Problems,
        Self::Locks,
        Self::Queues,
        Self::Tree,
        Self::Applications,
        Self::Ensemble,
        Self::History,
        Self::Approvals,
        Self::Settings,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Overview => "Overview",
            Self::Problems => "Problems",
            Self::Locks => "Locks",
            Self::Queues => "Queues",
            Self::Tree => "Tree",
            Self::Applications => "Applications",
            Self::Ensemble => "Ensemble",
            Self::History => "History",
            Self::Approvals => "Approvals",
            Self::Settings => "Settings",
        }
    }

    /// Returns the pages of this place. The sidebar links to the first one.
    pub fn pages(self) -> impl Iterator<Item = &'static ListPage> {
        PAGES.iter().filter(move |known| known.page.place() == self)
    }
}

/// Decides which pages the navigation offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Audience {
    pub capabilities: Capabilities,
    /// Whether a policy requires approvals, or there are requests.
    pub has_approvals: bool,
}

impl Audience {
    /// Returns the pages of a place that the navigation offers. The list is empty if the place is
    /// not offered at all.
    pub fn pages(self, place: Place) -> Vec<&'static ListPage> {
        let is_offered = |known: &&ListPage| match known.page {
            _ if !known.page.is_available(self.capabilities) => false,
            Page::Approvals => self.has_approvals,
            _ => true,
        };
        place.pages().filter(is_offered).collect()
    }

    /// Returns the tabs to show above a page. There are none if there is nothing to choose. A
    /// single lock and the tree have none either, because they need the whole height.
    pub fn tabs(self, page: &Page) -> Vec<&'static ListPage> {
        let tabs = self.pages(page.place());
        let list = page.clone().list_page();

        let is_tab = !matches!(page, Page::Lock(_) | Page::Tree(_))
            && tabs.iter().any(|tab| tab.page == list);
        if is_tab && tabs.len() > 1 {
            tabs
        } else {
            Vec::new()
        }
    }
}

/// A page that has its own entry in the navigation, as opposed to the page of one selected object.
#[derive(Debug, PartialEq, Eq)]
pub struct ListPage {
    pub page: Page,
    pub name: &'static str,
    /// The second key of the shortcut that opens the page. The first key is `g`.
    pub key: &'static str,
}

/// All pages of the navigation, in the order of the sidebar and of the tabs.
#[rustfmt::skip]
pub static PAGES: [ListPage; 15] = [
    ListPage { page: Page::Overview, name: "Overview", key: "o" },
    ListPage { page: Page::Problems, name: "Problems", key: "i" },
    ListPage { page: Page::Locks, name: "Locks", key: "l" },
    ListPage { page: Page::Waits, name: "Wait graph", key: "w" },
    ListPage { page: Page::Sessions, name: "Sessions", key: "s" },
    ListPage { page: Page::Queues, name: "Queues", key: "q" },
    ListPage { page: Page::Tree(None), name: "Tree", key: "t" },
    ListPage { page: Page::Search, name: "Search", key: "/" },
    ListPage { page: Page::Compare, name: "Compare", key: "c" },
    ListPage { page: Page::Applications, name: "Applications", key: "m" },
    ListPage { page: Page::Ensemble, name: "Ensemble", key: "z" },
    ListPage { page: Page::History, name: "What happened", key: "h" },
    ListPage { page: Page::Audit(None), name: "Audit log", key: "a" },
    ListPage { page: Page::Approvals, name: "Approvals", key: "p" },
    ListPage { page: Page::Settings, name: "Settings", key: "," },
];

impl Page {
    pub fn place(&self) -> Place {
        match self {
            Self::Overview => Place::Overview,
            Self::Problems | Self::Problem(_) | Self::Incident(_) => Place::Problems,
            Self::Locks | Self::Lock(_) | Self::Family(_) => Place::Locks,
            Self::Waits | Self::Sessions | Self::Session(_) | Self::Client(_) => Place::Locks,
            Self::Queues | Self::Queue(_) => Place::Queues,
            Self::Tree(_) | Self::Search | Self::Compare => Place::Tree,
            Self::Applications | Self::Application(_) => Place::Applications,
            Self::Ensemble => Place::Ensemble,
            Self::History | Self::Audit(_) => Place::History,
            Self::Approvals => Place::Approvals,
            Self::Settings => Place::Settings,
        }
    }

    /// Returns the list from which this page is opened, even if the page is not shown beside that
    /// list.
    pub fn origin(&self) -> &'static ListPage {
        let list = self.clone().list_page();
        let own = PAGES.iter().find(|known| known.page == list);
        own.or_else(|| self.place().pages().next())
            .unwrap_or(&PAGES[0])
    }

    /// Returns the page to open after a switch to another cluster. A page about a path stays,
    /// because the path may exist there too. IDs and keys belong to one cluster, so their list
    /// opens instead.
    pub fn in_other_cluster(self) -> Self {
        match self {
            Self::Tree(_) | Self::Lock(_) | Self::Family(_) | Self::Queue(_) => self,
            _ => self.origin().page.clone(),
        }
    }

    pub fn name(&self) -> &'static str {
        self.origin().name
    }

    fn segment(&self) -> &'static str {
        match self {
            Self::Overview => "overview",
            Self::Locks => "locks",
            Self::Lock(_) => "lock",
            Self::Family(_) => "family",
            Self::Queues => "queues",
            Self::Queue(_) => "queue",
            Self::Waits => "waits",
            Self::Sessions => "sessions",
            Self::Session(_) => "session",
            Self::Client(_) => "client",
            Self::Problems => "problems",
            Self::Problem(_) => "problem",
            Self::Incident(_) => "incident",
            Self::Applications => "applications",
            Self::Application(_) => "application",
            Self::Settings => "settings",
            Self::Tree(_) => "tree",
            Self::Ensemble => "ensemble",
            Self::Compare => "compare",
            Self::Search => "search",
            Self::History => "history",
            Self::Approvals => "approvals",
            Self::Audit(_) => "audit",
        }
    }

    /// Returns the name and the value of the query parameter that selects this page's object.
    pub fn parameter(&self) -> Option<(&'static str, &str)> {
        match self {
            Self::Lock(path) | Self::Queue(path) | Self::Tree(Some(path)) => Some(("path", path)),
            Self::Family(pattern) => Some(("pattern", pattern)),
            Self::Client(name) => Some(("name", name)),
            Self::Session(id) | Self::Incident(id) | Self::Audit(Some(id)) => Some(("id", id)),
            Self::Problem(key) | Self::Application(key) => Some(("key", key)),
            _ => None,
        }
    }

    /// Returns the key with which the page of a problem or an incident requests it from the server.
    pub fn problem_key(&self) -> Option<String> {
        match self {
            Self::Problem(key) => Some(key.clone()),
            Self::Incident(id) => Some(ProblemKey::of_incident(id).0),
            _ => None,
        }
    }

    /// The list that stays open when the selected object is closed.
    pub fn list_page(self) -> Self {
        match self {
            Self::Lock(_) => Self::Locks,
            Self::Queue(_) => Self::Queues,
            Self::Session(_) => Self::Sessions,
            Self::Problem(_) | Self::Incident(_) => Self::Problems,
            Self::Application(_) => Self::Applications,
            Self::Tree(_) => Self::Tree(None),
            Self::Audit(_) => Self::Audit(None),
            other => other,
        }
    }

    /// Whether a source with these capabilities has anything to show on the page.
    pub fn is_available(&self, capabilities: Capabilities) -> bool {
        match self {
            Self::Ensemble => capabilities.servers,
            Self::Approvals | Self::Audit(_) => capabilities.audit_log,
            _ => true,
        }
    }

    /// Whether this page explains one lock, family, queue or client in a period.
    fn is_explained(&self) -> bool {
        matches!(
            self,
            Self::Lock(_) | Self::Family(_) | Self::Queue(_) | Self::Client(_)
        )
    }

    /// Whether this page can show a moment in the past. All other pages always show the present.
    pub fn has_past(&self) -> bool {
        match self {
            Self::Overview
            | Self::Locks
            | Self::Lock(_)
            | Self::Family(_)
            | Self::Queues
            | Self::Queue(_)
            | Self::History
            | Self::Waits
            | Self::Sessions
            | Self::Session(_)
            | Self::Client(_)
            | Self::Ensemble
            | Self::Problems
            | Self::Problem(_)
            | Self::Incident(_) => true,
            Self::Applications
            | Self::Application(_)
            | Self::Settings
            | Self::Tree(_)
            | Self::Compare
            | Self::Search
            | Self::Approvals
            | Self::Audit(_) => false,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    pub cluster: String,
    pub page: Page,
    /// The query parameters, such as filters and the sort order.
    pub query: Vec<(String, String)>,
}

impl Route {
    pub fn new(cluster: &str, page: Page) -> Self {
        Self {
            cluster: cluster.to_owned(),
            page,
            query: Vec::new(),
        }
    }

    /// Returns the route to one panel of the Settings page.
    pub fn settings(cluster: &str, panel: &str) -> Self {
        Self::new(cluster, Page::Settings).with(PANEL, panel)
    }

    /// Returns the route to the znode of an event. If the event changed the data, the route opens
    /// that change.
    pub fn of_event(cluster: &str, event: &Event) -> Option<Self> {
        let path = event.path.as_ref()?.to_string();
        let route = Self::new(cluster, Page::Tree(Some(path)));

        match (event.kind, event.previous_zxid) {
            (EventKind::DataChanged, Some(zxid)) => Some(route.with("change", &zxid.to_string())),
            _ => Some(route),
        }
    }

    /// Parses the path and the query of a URL. Returns `None` if there is no such page.
    pub fn parse(path: &str, query: &str) -> Option<Self> {
        let path = path.strip_prefix(&console_url("/"))?;
        let mut segments = path.trim_matches('/').split('/');
        if segments.next()? != "c" {
            return None;
        }

        let cluster = segments.next()?;
        let segment = segments.next().unwrap_or("overview");
        if cluster.is_empty() || segments.next().is_some() {
            return None;
        }

        let mut pairs = parse_query(query);
        let mut take = |name: &str| {
            let at = pairs.iter().position(|(key, _)| key == name)?;
            let (_, value) = pairs.remove(at);
            Some(value)
        };

        let page = match segment {
            "lock" => Page::Lock(take("path")?),
            "family" => Page::Family(take("pattern")?),
            "queue" => Page::Queue(take("path")?),
            "session" => Page::Session(take("id")?),
            "client" => Page::Client(take("name")?),
            "problem" => Page::Problem(take("key")?),
            "incident" => Page::Incident(take("id")?),
            "application" => Page::Application(take("key")?),
            "tree" => Page::Tree(take("path")),
            "audit" => Page::Audit(take("id")),
            _ => {
                let known = PAGES.iter().find(|known| known.page.segment() == segment)?;
                known.page.clone()
            }
        };

        Some(Self {
            cluster: decode(cluster),
            page,
            query: pairs,
        })
    }

    pub fn href(&self) -> String {
        let cluster = encode_segment(&self.cluster);
        let mut text = console_url(&format!("/c/{cluster}/{}", self.page.segment()));

        let selection = self.page.parameter().into_iter();
        let filters = self
            .query
            .iter()
            .map(|(key, value)| (key.as_str(), value.as_str()));

        for (index, (key, value)) in selection.chain(filters).enumerate() {
            text.push(if index == 0 { '?' } else { '&' });
            text.push_str(&encode_segment(key));
            text.push('=');
            text.push_str(&encode_value(value));
        }

        text
    }

    pub fn get(&self, key: &str) -> Option<&str> {
        self.query
            .iter()
            .find(|(known, _)| known == key)
            .map(|(_, value)| value.as_str())
    }

    /// The moment in the URL, which links to other pages keep.
    pub fn rewound_to(&self) -> Option<Timestamp> {
        self.get(MOMENT)?.parse().ok()
    }

    /// The moment that the page shows. `None` for the present.
    pub fn moment(&self) -> Option<Timestamp> {
        if !self.page.has_past() {
            return None;
        }

        self.rewound_to()
    }

    /// Like [`Self::moment`], for a source that also knows the tree of the past.
    pub fn moment_with_past_tree(&self) -> Option<Timestamp> {
        match self.page {
            Page::Tree(_) | Page::Search | Page::Applications | Page::Application(_) => {
                self.rewound_to()
            }
            _ => self.moment(),
        }
    }

    /// Returns the route to another page of the same cluster, with the same moment and time axis.
    /// The selected time goes to each page that can show it. From one lock or queue to another, or
    /// to a client, a zoom counts as the selected time.
    pub fn link(&self, page: Page) -> Self {
        let kept = self
            .query
            .iter()
            .filter(|(key, _)| key == MOMENT || key == SPAN);

        let is_sideways = self.page.is_explained() && page.is_explained() && page != self.page;
        let zoom = self.get(ZOOM).filter(|_| is_sideways);
        let has_selection = page.is_explained() || matches!(page, Page::Locks | Page::Queues);
        let selected = zoom.or(self.get(SELECTED)).filter(|_| has_selection);

        let route = Self {
            cluster: self.cluster.clone(),
            page,
            query: kept.cloned().collect(),
        };
        route.with(SELECTED, selected.unwrap_or_default())
    }

    /// The list beside which the selected object is shown.
    pub fn list(self) -> Self {
        let page = self.page.clone().list_page();
        // These parameters describe the selected object, so they are removed with it.
        let object_keys = [
            "item",
            "has",
            "count",
            "session",
            "change",
            "tab",
            "as",
            EVENT_FILTER,
            ZOOM,
            LOCK_SPAN,
        ];
        object_keys
            .into_iter()
            .fold(Self { page, ..self }, |route, key| route.with(key, ""))
    }

    /// Sets a query parameter, or removes it if the value is empty.
    pub fn with(mut self, key: &str, value: &str) -> Self {
        let at = self.query.iter().position(|(known, _)| known == key);

        match at {
            Some(at) if value.is_empty() => drop(self.query.remove(at)),
            Some(at) => value.clone_into(&mut self.query[at].1),
            None if value.is_empty() => {}
            None => self.query.push((key.to_owned(), value.to_owned())),
        }

        self
    }
}

/// The server's `base_path`. It is set when the application starts.
pub(crate) static BASE_PATH: OnceLock<String> = OnceLock::new();

/// Prefixes a path of the console with the base path.
pub fn console_url(path: &str) -> String {
    format!("{}{path}", BASE_PATH.get().map_or("", String::as_str))
}

fn parse_query(query: &str) -> Vec<(String, String)> {
    let query = query.strip_prefix('?').unwrap_or(query);
    let parts = query.split('&').filter(|part| !part.is_empty());
    let pairs = parts.map(|part| part.split_once('=').unwrap_or((part, "")));
    pairs
        .map(|(key, value)| (decode(key), decode(value)))
        .collect()
}

fn query_value(query: &str, name: &str) -> Option<String> {
    let (_, value) = parse_query(query)
        .into_iter()
        .find(|(key, _)| key == name)?;
    Some(value)
}

/// Everything that `encodeURIComponent` escapes.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');
const ESCAPED_IN_QUERY: &AsciiSet = &ESCAPED.remove(b'/').remove(b':').remove(b'*');

/// Percent-encodes a segment of a URL path, or the name of a query parameter.
pub fn encode_segment(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// Percent-encodes the value of a query parameter. Slashes are allowed there, so they stay
/// readable.
pub fn encode_value(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED_IN_QUERY).to_string()
}

fn decode(text: &str) -> String {
    percent_decode_str(&text.replace('+', " "))
        .decode_utf8_lossy()
        .into_owned()
}

/// Returns the URL of the sign-in page, which afterwards returns to the page `back`.
pub fn sign_in_url(back: Option<&str>) -> String {
    match back.filter(|back| back.len() <= MAX_BACK_LENGTH) {
        Some(back) => format!("{}?back={}", console_url(SIGN_IN_PATH), encode_value(back)),
        None => console_url(SIGN_IN_PATH),
    }
}

/// Returns the URL to open after signing in. The `back` parameter is parsed as a route and printed
/// again, so it can never lead to another site.
pub fn return_url(query: &str) -> String {
    let route = query_value(query, "back").and_then(|back| {
        let (path, query) = back.split_once('?').unwrap_or((&back, ""));
        Route::parse(path, query)
    });
    route.map_or_else(|| console_url("/"), |route| route.href())
}

/// Reads the error that the redirect from the identity provider has put into the query.
pub fn parse_sign_in_error(query: &str) -> Option<SignInError> {
    query_value(query, "why")?.parse().ok()
}

#[cfg(test)]
mod tests {
    use strum::IntoEnumIterator as _;

    use zooscope_protocol::{Timestamp, ZnodePath, Zxid};

    use super::*;

    #[test]
    fn runbooks_of_alert_rules_are_pages() {
        let rules = include_str!("../../server/packaging/prometheus/zooscope.rules.yml")
            .replace("{{ $labels.cluster }}", "prod")
            .replace(r#"{{ . | first | value | printf "%.0f" }}"#, "7");
        // Each alert either spells out its link after the console's URL, or shares the link of
        // another alert through a YAML alias.
        let links: Vec<&str> = rules.split(r#"label "url" }}"#).skip(1).collect();
        let shared = rules.matches("runbook_url: *").count();
        assert_eq!(links.len() + shared, rules.matches("- alert:").count());

        for link in links {
            let (link, _) = link.split_once("{{").unwrap();
            let (path, query) = link.split_once('?').unwrap_or((link, ""));
            assert!(path == "/" || Route::parse(path, query).is_some(), "{link}");
        }
    }

    #[test]
    fn every_page_has_a_url() {
        let pages = [
            Page::Overview,
            Page::Locks,
            Page::Lock("/app/locks/büro & co".to_owned()),
            Page::Queues,
            Page::Queue("/jobs/a+b=c?d#e%20".to_owned()),
            Page::Waits,
            Page::Applications,
            Page::Application("Kafka/prod/events".to_owned()),
            Page::Sessions,
            Page::Session("0x10000a1b2c30001".to_owned()),
            Page::Client("worker 7@10.0.0.1:80".to_owned()),
            Page::Problems,
            Page::Problem("deadlock:/a,/b c".to_owned()),
            Page::Incident("17".to_owned()),
            Page::Settings,
            Page::Audit(None),
            Page::Audit(Some("4711".to_owned())),
            Page::Tree(None),
            Page::Tree(Some("/".to_owned())),
            Page::Ensemble,
            Page::Compare,
            Page::Search,
            Page::History,
            Page::Approvals,
        ];

        for page in pages {
            let route = Route::new("prod eu/1", page)
                .with("q", "path:/a/** type:deleted")
                .with("sort", "held");
            let href = route.href();
            let (path, query) = href.split_once('?').unwrap_or((&href, ""));
            assert_eq!(Route::parse(path, query), Some(route));
        }
    }

    const LIVE_CONSOLE: Audience = Audience {
        capabilities: Capabilities::ZOOKEEPER,
        has_approvals: false,
    };

    fn tab_names(audience: Audience, page: Page) -> Vec<&'static str> {
        audience.tabs(&page).iter().map(|tab| tab.name).collect()
    }

    #[test]
    fn approvals_are_a_tenth_place_only_if_needed() {
        let count = |audience: Audience| {
            let places = Place::ALL.into_iter();
            places
                .filter(|place| !audience.pages(*place).is_empty())
                .count()
        };
        let with_policy = Audience {
            has_approvals: true,
            ..LIVE_CONSOLE
        };
        assert_eq!((count(LIVE_CONSOLE), count(with_policy)), (9, 10));

        let offered = Place::ALL.map(|place| with_policy.pages(place)).concat();
        assert!(offered.into_iter().eq(&PAGES), "each page has a place");
    }

    #[test]
    fn tabs_follow_the_page_and_the_source() {
        assert_eq!(
            tab_names(LIVE_CONSOLE, Page::Session("0x1".to_owned())),
            ["Locks", "Wait graph", "Sessions"]
        );
        assert!(tab_names(LIVE_CONSOLE, Page::Lock("/l".to_owned())).is_empty());
        assert!(tab_names(LIVE_CONSOLE, Page::Queues).is_empty());

        let mut audience = LIVE_CONSOLE;
        assert_eq!(
            tab_names(audience, Page::History),
            ["What happened", "Audit log"]
        );
        audience.capabilities.audit_log = false;
        assert!(tab_names(audience, Page::History).is_empty());
    }

    #[test]
    fn switch_of_cluster_keeps_paths_but_not_ids() {
        let znode = Page::Tree(Some("/a".to_owned()));
        assert_eq!(znode.clone().in_other_cluster(), znode);

        let session = Page::Session("0x1".to_owned());
        assert_eq!(session.in_other_cluster(), Page::Sessions);
    }

    #[test]
    fn slashes_stay_readable() {
        let route = Route::new("eu", Page::Lock("/app/locks".to_owned()));
        assert_eq!(route.href(), "/c/eu/lock?path=/app/locks");
    }

    #[test]
    fn unknown_paths_have_no_route() {
        for path in [
            "/",
            "/c",
            "/c/",
            "/c/eu/nothing",
            "/c/eu/locks/more",
            "/x/eu/locks",
            "/c/eu/lock",
            "/c/eu/session",
        ] {
            assert_eq!(Route::parse(path, ""), None, "{path}");
        }

        assert_eq!(
            Route::parse("/c/eu", ""),
            Some(Route::new("eu", Page::Overview))
        );
    }

    #[test]
    fn only_data_changes_open_a_change() {
        let route = |kind| {
            let path = ZnodePath::parse("/config").ok();
            let previous_zxid = Some(Zxid(7));
            let event = Event {
                previous_zxid,
                ..Event::new(1, Timestamp(0), kind, path)
            };
            Route::of_event("eu", &event).unwrap()
        };

        assert_eq!(
            route(EventKind::DataChanged).href(),
            "/c/eu/tree?path=/config&change=7"
        );
        assert_eq!(route(EventKind::DataChanged).list().href(), "/c/eu/tree");
        assert_eq!(route(EventKind::Created).href(), "/c/eu/tree?path=/config");
    }

    #[test]
    fn empty_value_removes_the_key() {
        let route = Route::new("eu", Page::Locks).with("q", "a").with("q", "");
        assert_eq!(route.href(), "/c/eu/locks");
    }

    #[test]
    fn links_keep_the_moment_but_not_the_filter() {
        let moment = Timestamp(1_772_600_767_089);
        let locks = Route::new("eu", Page::Locks)
            .with(MOMENT, &moment.to_string())
            .with("q", "billing");
        assert_eq!(locks.moment(), Some(moment));

        let tree = locks.link(Page::Tree(None));
        assert_eq!(tree.href(), "/c/eu/tree?at=2026-03-04T05:06:07.089Z");
        assert_eq!((tree.moment(), tree.rewound_to()), (None, Some(moment)));
        assert_eq!(tree.moment_with_past_tree(), Some(moment));
        assert_eq!(locks.with(MOMENT, "yesterday").moment(), None);
    }

    #[test]
    fn links_keep_the_selected_time() {
        let locks = Route::new("eu", Page::Locks).with(SELECTED, "1000-2000");
        assert_eq!(
            locks.link(Page::Client("worker-7".to_owned())).href(),
            "/c/eu/client?name=worker-7&selected=1000-2000"
        );
        assert_eq!(locks.link(Page::Overview).href(), "/c/eu/overview");

        let queue = Page::Queue("/q".to_owned());
        let zoomed = locks.link(queue.clone()).with(ZOOM, "1200-1500");
        let selected = |page| zoomed.link(page).get(SELECTED).map(str::to_owned);
        assert_eq!(selected(Page::Lock("/l".to_owned())).unwrap(), "1200-1500");
        assert_eq!(selected(queue).unwrap(), "1000-2000");
    }

    #[test]
    fn invalid_escape_is_kept() {
        assert_eq!(decode("%zz%4"), "%zz%4");
        assert_eq!(decode("a%20b+c"), "a b c");
    }

    #[test]
    fn sign_in_returns_to_the_same_page() {
        let lock = Route::new("prod eu", Page::Lock("/app/locks/büro & co?#".to_owned()))
            .with("sort", "held");
        let lock_url = lock.href();
        let sign_in_page = sign_in_url(Some(&lock_url));
        let (path, query) = sign_in_page.split_once('?').unwrap();
        assert_eq!((path, return_url(query)), (SIGN_IN_PATH, lock_url));
        assert_eq!(return_url(""), "/");
        assert_eq!(sign_in_url(None), "/login");

        assert_eq!(
            sign_in_url(Some(&format!("/c/eu/locks?q={}", "a".repeat(1_000)))),
            "/login"
        );
    }

    #[test]
    fn only_known_errors_are_shown() {
        assert_eq!(
            parse_sign_in_error("?why=no_role&back=/c/eu"),
            Some(SignInError::NoRole)
        );

        for error in SignInError::iter() {
            assert_eq!(parse_sign_in_error(&format!("why={error}")), Some(error));
        }

        for query in ["", "?back=/c/eu", "?why=", "?why=call+0800", "?why=<b>"] {
            assert_eq!(parse_sign_in_error(query), None, "{query}");
        }
    }

    #[test]
    fn sign_in_never_leaves_the_site() {
        for foreign in [
            "//evil.example",
            "//evil.example/c/eu/locks",
            "https://evil.example/c/eu",
            "/\\evil.example",
            "javascript:alert(1)",
            "/login",
            "/api/v1/logout",
            "c/eu/locks:8080",
        ] {
            let url = return_url(&format!("?back={}", encode_segment(foreign)));
            assert!(url == "/" || url.starts_with("/c/"), "{foreign}: {url}");
        }

        assert!(
            return_url("back=//c/eu").starts_with("/c/eu/"),
            "slashes at the ends mean nothing"
        );
    }
}
