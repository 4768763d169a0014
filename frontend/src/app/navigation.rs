//! The sidebar with links to the pages.

use leptos::prelude::*;
use zooscope_protocol::View;
use zooscope_protocol::problem::ProblemList;
use zooscope_protocol::view::Overview;

use crate::components::{Icon, dynamic, icon, level_class, problem_level, sized_icon, when};
use crate::connection_status::ConnectionStatus;
use crate::format::{Level, format_number};
use crate::router::{Page, Router};
use crate::state::{
    ClusterState, CurrentUser, OpenProblems, Operations, Stream, capabilities, use_view,
};
use crate::text;

/// The number beside a link.
#[derive(Clone, PartialEq)]
struct Badge {
    label: String,
    level: Level,
    hint: Option<String>,
}

impl Badge {
    fn count(count: u32) -> Self {
        Self {
            label: format_number(u64::from(count)),
            level: Level::Ok,
            hint: None,
        }
    }

    fn deadlocks(count: usize) -> Option<Self> {
        (count > 0).then(|| Self {
            label: count.to_string(),
            level: Level::Critical,
            hint: Some(text::many(count as u64, "deadlock", "deadlocks")),
        })
    }

    /// Has the colour of the worst problem.
    fn problems(list: &ProblemList) -> Option<Self> {
        let worst = list.items.first()?;

        Some(Self {
            level: problem_level(worst),
            ..Self::count(list.open)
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

/// On narrow screens a bar with four pages and a "More" button.
#[component]
pub(crate) fn Sidebar() -> impl IntoView {
    let router = expect_context::<Router>();
    let cluster = expect_context::<ClusterState>();
    let operations = expect_context::<Operations>();
    let user = expect_context::<CurrentUser>();
    let view = use_view(|| View::Overview);

    let count = move |read: fn(&Overview) -> Option<Badge>| {
        Memo::new(move |_| {
            if view.is_ready() && cluster.has_evidence.get() {
                view.read(read).flatten()
            } else {
                None
            }
        })
    };

    let locks = count(|overview| Some(Badge::count(overview.locks)));
    let queues = count(|overview| Some(Badge::count(overview.queues)));
    let deadlocks = count(|overview| Badge::deadlocks(overview.deadlocks.len()));
    let requests = Memo::new(move |_| Badge::requests(operations.pending_count()));
    let open_problems = expect_context::<OpenProblems>();
    let problems = Memo::new(move |_| open_problems.current(Badge::problems).flatten());
    let no_badge = count(|_| None);

    let current = Memo::new(move |_| router.route().map(|route| route.page.list_page()));
    let more_open = RwSignal::new(false);
    Effect::new(move || {
        current.track();
        more_open.set(false);
    });

    let item = move |page: Page, symbol: Icon, badge: Memo<Option<Badge>>| {
        let linked = page.clone();
        when(
            move || page.is_available(capabilities()),
            move || page_link(linked.clone(), symbol, badge, current),
        )
    };
    let group = |name: &'static str| view! { <p class="rail-group">{name}</p> };

    view! {
        <aside class="rail" aria-label="Zooscope">
            <a class="brand" href=router.live_href(Page::Overview)>
                {sized_icon(Icon::LOGO, "20")} <span>"Zooscope"</span>
            </a>
            <nav aria-label="Main navigation">
                {item(Page::Overview, Icon::OVERVIEW, no_badge)}
                {item(Page::Problems, Icon::WARN, problems)}
                {group("Coordination")}
                {item(Page::Locks, Icon::LOCK, locks)}
                {item(Page::Queues, Icon::QUEUE, queues)}
                <div class="rail-more" class:open=move || more_open.get() id="rail-more">
                    {item(Page::Waits, Icon::WAITS, deadlocks)}
                    {item(Page::Sessions, Icon::SESSIONS, no_badge)}
                    {group("History")}
                    {item(Page::Events, Icon::EVENTS, no_badge)}
                    {item(Page::Audit(None), Icon::AUDIT, no_badge)}
                    {group("ZooKeeper")}
                    {item(Page::Applications, Icon::APPLICATIONS, no_badge)}
                    {item(Page::Tree(None), Icon::TREE, no_badge)}
                    {item(Page::Ensemble, Icon::SERVERS, no_badge)}
                    {item(Page::Compare, Icon::COMPARE, no_badge)}
                    {group("Administration")}
                    {item(Page::Approvals, Icon::APPROVE, requests)}
                    {item(Page::Recipes, Icon::RECIPES, no_badge)}
                    {when(move || user.is_administrator(), move || item(Page::Clusters, Icon::LINK, no_badge))}
                </div>
                {more_button(more_open, current, requests)}
            </nav>
            {footer()}
        </aside>
    }
}

fn page_link(
    page: Page,
    symbol: Icon,
    badge: Memo<Option<Badge>>,
    current: Memo<Option<Page>>,
) -> impl IntoView {
    let name = page.name();
    let href = expect_context::<Router>().live_href(page.clone());
    let aria_current = move || (current.read().as_ref() == Some(&page)).then_some("page");

    view! {
        <a class="rail-item" href=href aria-current=aria_current title=name>
            {icon(symbol)}
            <span class="rail-label">{name}</span>
            {dynamic(move || badge.get().map(Badge::view))}
        </a>
    }
}

fn more_button(
    is_open: RwSignal<bool>,
    current: Memo<Option<Page>>,
    requests: Memo<Option<Badge>>,
) -> impl IntoView {
    let is_under_more = move || {
        let main_pages = [Page::Overview, Page::Problems, Page::Locks, Page::Queues];
        current
            .get()
            .is_some_and(|page| !main_pages.contains(&page))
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

fn footer() -> impl IntoView {
    let stream = expect_context::<Stream>();
    let cluster = expect_context::<ClusterState>();

    let znodes = move || {
        let is_known = matches!(
            cluster.status.get(),
            ConnectionStatus::Live(_) | ConnectionStatus::Files(_)
        );
        let count = cluster.info.read().as_ref()?.znodes;
        is_known.then(|| text::many(count, "znode", "znodes"))
    };

    let zookeeper_version = move || {
        let version = cluster.info.read().as_ref()?.server_version.clone()?;
        Some(format!("ZooKeeper {version}"))
    };
    let own_version = move || Some(format!("Zooscope {}", stream.server_version()?));

    view! {
        <div class="rail-foot num">
            <div>{dynamic(znodes)}</div>
            <div>{dynamic(zookeeper_version)}</div>
            <div>{dynamic(own_version)}</div>
        </div>
    }
}
