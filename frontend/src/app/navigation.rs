//! The sidebar, whose entries are called places, and the tabs of the open place.

use leptos::prelude::*;
use zooscope_protocol::history::problem::ProblemList;

use super::FrameDialogs;
use crate::components::{Icon, dynamic, icon, level_class, problem_level, sized_icon, when};
use crate::format::{Level, format_number};
use crate::router::{Audience, ListPage, Page, Place, Router};
use crate::state::{ClusterState, OpenProblems, Operations, Setup, capabilities, use_view, views};
use crate::text;

/// The places that phones show in their navigation bar. The other places are under "More".
const MAIN_PLACES: [Place; 4] = [
    Place::Overview,
    Place::Problems,
    Place::Locks,
    Place::Queues,
];

/// The number beside an entry of the sidebar.
#[derive(Clone, PartialEq)]
struct Badge {
    label: String,
    level: Level,
    hint: Option<String>,
}

impl Badge {
    /// Returns the badge with the number of open problems, in the colour of the worst one.
    fn problems(list: &ProblemList) -> Option<Self> {
        let worst = list.items.first()?;

        Some(Self {
            label: format_number(u64::from(list.open)),
            level: problem_level(worst),
            hint: None,
        })
    }

    fn requests(count: usize) -> Option<Self> {
        (count > 0).then(|| Self {
            label: count.to_string(),
            level: Level::Info,
            hint: Some(text::many(
                count as u64,
                "request waits for you",
                "requests wait for you",
            )),
        })
    }

    fn view(self) -> impl IntoView {
        let class = format!("rail-count {}", level_class(self.level));
        let title = self.hint.clone();
        let hint = self
            .hint
            .map(|hint| view! { <span class="hidden-label">{hint}</span> });

        view! { <span class=class title=title>{self.label} {hint}</span> }
    }
}

/// Returns a memo of the facts that decide which pages the navigation offers.
pub(super) fn follow_audience() -> Memo<Audience> {
    let router = expect_context::<Router>();
    let operations = expect_context::<Operations>();

    Memo::new(move |_| Audience {
        capabilities: capabilities(),
        has_approvals: operations.has_approvals()
            || router
                .route()
                .is_some_and(|route| route.page == Page::Approvals),
    })
}

pub(super) fn brand() -> impl IntoView {
    view! { {sized_icon(Icon::LOGO, "20")} <span>"Zooscope"</span> }
}

/// The sidebar. On narrow screens it becomes a bar with four places and a "More" button.
#[component]
pub(crate) fn Sidebar() -> impl IntoView {
    let router = expect_context::<Router>();
    let setup = expect_context::<Memo<Setup>>();
    let current = Memo::new(move |_| router.route().map(|route| route.page.place()));

    // The first start redirects to Settings. The entries of the sidebar must not flash up there.
    let has_places = move || match router.route() {
        None => false,
        Some(route) => route.page != Page::Settings || setup.get() == Setup::Done,
    };

    view! {
        <aside class="rail" aria-label="Zooscope">
            <a class="brand" href=router.live_href(Page::Overview)>{brand()}</a>
            {when(has_places, move || places(current))}
        </aside>
    }
}

fn places(current: Memo<Option<Place>>) -> impl IntoView {
    let router = expect_context::<Router>();
    let operations = expect_context::<Operations>();
    let open_problems = expect_context::<OpenProblems>();
    let dialogs = expect_context::<FrameDialogs>();

    let problems = Memo::new(move |_| open_problems.current(Badge::problems).flatten());
    let requests = Memo::new(move |_| Badge::requests(operations.pending_count()));
    let link = move |place: Place| {
        let badge = match place {
            Place::Problems => Some(problems),
            Place::Approvals => Some(requests),
            _ => None,
        };
        place_link(place, badge, current)
    };

    let more_open = RwSignal::new(false);
    // The "More" menu closes whenever the route changes or the help dialog opens or closes.
    Effect::new(move || {
        router.route();
        dialogs.help.track();
        more_open.set(false);
    });

    let others = Place::ALL
        .into_iter()
        .filter(|place| !MAIN_PLACES.contains(place) && *place != Place::Settings);

    view! {
        <nav aria-label="Main navigation">
            {MAIN_PLACES.into_iter().map(link).collect_view()}
            <div class="rail-more" class:open=move || more_open.get() id="rail-more">
                {others.map(link).collect_view()}
                <div class="rail-end">
                    {link(Place::Settings)}
                    <button type="button" class="rail-item" title="Help" data-testid="help-button" on:click=move |_| dialogs.help.set(true)>
                        {icon(Icon::UNKNOWN)} <span class="rail-label">"Help"</span> <kbd aria-hidden="true">"?"</kbd>
                    </button>
                </div>
            </div>
            {more_button(more_open, current, requests)}
        </nav>
    }
}

fn place_icon(place: Place) -> Icon {
    match place {
        Place::Overview => Icon::OVERVIEW,
        Place::Problems => Icon::WARN,
        Place::Locks => Icon::LOCK,
        Place::Queues => Icon::QUEUE,
        Place::Tree => Icon::TREE,
        Place::Applications => Icon::APPLICATIONS,
        Place::Ensemble => Icon::SERVERS,
        Place::History => Icon::EVENTS,
        Place::Approvals => Icon::APPROVE,
        Place::Settings => Icon::SETTINGS,
    }
}

fn tab_icon(page: &Page) -> Icon {
    match page {
        Page::Waits => Icon::WAITS,
        Page::Sessions => Icon::SESSIONS,
        Page::Search => Icon::SEARCH,
        Page::Compare => Icon::COMPARE,
        Page::Audit(_) => Icon::AUDIT,
        Page::Settings => Icon::SETTINGS,
        _ => place_icon(page.place()),
    }
}

fn place_link(
    place: Place,
    badge: Option<Memo<Option<Badge>>>,
    current: Memo<Option<Place>>,
) -> AnyView {
    let router = expect_context::<Router>();
    let audience = expect_context::<Memo<Audience>>();
    let first_page = Memo::new(move |_| audience.get().pages(place).first().copied());
    let aria_current = move || (current.get() == Some(place)).then_some("page");

    dynamic(move || {
        let href = router.live_href(first_page.get()?.page.clone());

        Some(view! {
            <a class="rail-item" href=href aria-current=aria_current title=place.name()>
                {icon(place_icon(place))}
                <span class="rail-label">{place.name()}</span>
                {dynamic(move || badge?.get().map(Badge::view))}
            </a>
        })
    })
    .into_any()
}

fn more_button(
    is_open: RwSignal<bool>,
    current: Memo<Option<Place>>,
    requests: Memo<Option<Badge>>,
) -> impl IntoView {
    let is_under_more = move || {
        current
            .get()
            .is_some_and(|place| !MAIN_PLACES.contains(&place))
    };

    let requests = move || {
        let label = requests.get()?.label;
        Some(view! { <span class="rail-count info" aria-hidden="true">{label}</span> })
    };

    view! {
        <button
            type="button"
            class="rail-item rail-button"
            class:current=is_under_more
            aria-expanded=move || is_open.get().to_string()
            aria-controls="rail-more"
            data-testid="more-button"
            on:click=move |_| is_open.update(|is_open| *is_open = !*is_open)
        >
            {icon(Icon::MORE)} <span class="rail-label">"More"</span> {dynamic(requests)}
        </button>
    }
}

#[component]
pub(crate) fn Tabs() -> impl IntoView {
    let router = expect_context::<Router>();
    let cluster = expect_context::<ClusterState>();
    let audience = expect_context::<Memo<Audience>>();

    // This subscription exists on every page. As a side effect, it makes the console ask the
    // servers for the addresses of their clients.
    let overview = use_view(|| views::Overview);
    let deadlocks = Memo::new(move |_| {
        let count = overview.read(|overview| overview.deadlocks.len() as u64)?;
        (count > 0 && overview.is_ready() && cluster.has_evidence.get()).then_some(count)
    });

    let current = Memo::new(move |_| router.route().map(|route| route.page.origin()));
    let tabs = Memo::new(move |_| {
        let route = router.route();
        route.map_or_else(Vec::new, |route| audience.get().tabs(&route.page))
    });

    let tab = move |tab: &'static ListPage| {
        let aria_current = move || (current.get() == Some(tab)).then_some("page");
        let badge = move || {
            let count = deadlocks.get().filter(|_| tab.page == Page::Waits)?;
            let label = text::many(count, "deadlock", "deadlocks");
            Some(view! { <span class="pill critical">{label}</span> })
        };

        view! {
            <a href=router.live_href(tab.page.clone()) aria-current=aria_current>
                {icon(tab_icon(&tab.page))} {tab.name} {dynamic(badge)}
            </a>
        }
    };

    dynamic(move || {
        let tabs = tabs.get();
        let label = tabs.first()?.page.place().name();
        let links = tabs.into_iter().map(tab).collect_view();
        Some(view! { <nav class="place-tabs" aria-label=label data-testid="tabs">{links}</nav> })
    })
}
