//! The sidebar with links to the pages.

use leptos::prelude::*;
use zooscope_protocol::View;
use zooscope_protocol::view::Overview;

use crate::components::{Icon, dynamic, icon, level_class, sized_icon};
use crate::connection_status::ConnectionStatus;
use crate::format::{Level, format_number};
use crate::router::{Page, Router};
use crate::state::{ClusterState, CurrentUser, Stream, use_view};
use crate::text;

/// Text, level and tooltip.
type Badge = Option<(String, Level, Option<String>)>;

/// On narrow screens a bar with four pages and a "More" button.
#[component]
pub(crate) fn Sidebar() -> impl IntoView {
    let router = expect_context::<Router>();
    let stream = expect_context::<Stream>();
    let cluster = expect_context::<ClusterState>();
    let user = expect_context::<CurrentUser>();
    let view = use_view(|| View::Overview);

    let count = move |read: fn(&Overview) -> Badge| {
        Memo::new(move |_| {
            if view.is_ready() && cluster.has_evidence.get() {
                view.read(read).flatten()
            } else {
                None
            }
        })
    };

    let locks = count(|overview| Some((format_number(u64::from(overview.locks)), Level::Ok, None)));
    let queues =
        count(|overview| Some((format_number(u64::from(overview.queues)), Level::Ok, None)));
    let deadlocks = count(|overview| match overview.deadlocks.len() {
        0 => None,
        count => {
            let hint = text::many(count as u64, "deadlock", "deadlocks");
            Some((format!("{count}!"), Level::Critical, Some(hint)))
        }
    });

    let requests = Memo::new(move |_| match user.pending_count() {
        0 => None,
        count => {
            let requests = text::many(count as u64, "request waits", "requests wait");
            Some((
                count.to_string(),
                Level::Info,
                Some(format!("{requests} for you")),
            ))
        }
    });

    let none = count(|_| None);
    let current = Memo::new(move |_| router.route().map(|route| route.page.list_page()));
    let more = RwSignal::new(false);
    Effect::new(move || {
        current.track();
        more.set(false);
    });

    let item = move |page: Page, symbol: Icon, count: Memo<Badge>| {
        let name = page.name();
        let badge = move || {
            count.get().map(|(label, level, hint)| {
                let title = hint.clone();
                view! {
                    <span class=format!("rail-count {}", level_class(level)) title=title>
                        {label} {hint.map(|hint| view! { <span class="hidden-label">{hint}</span> })}
                    </span>
                }
            })
        };

        let own_page = page.clone();
        view! {
            <a
                class="rail-item"
                href=router.live_href(page)
                aria-current=move || (current.get().as_ref() == Some(&own_page)).then_some("page")
                title=name
            >
                {icon(symbol)} <span class="rail-label">{name}</span> {dynamic(badge)}
            </a>
        }
    };

    let group = |name: &'static str| view! { <p class="rail-group">{name}</p> };
    let znodes = move || {
        let is_live = matches!(cluster.status.get(), ConnectionStatus::Live(_));
        let count = cluster.info.read().as_ref()?.znodes;
        is_live.then(|| text::many(count, "znode", "znodes"))
    };

    let server = move || {
        cluster
            .info
            .read()
            .as_ref()
            .and_then(|info| info.server_version.clone())
    };

    let version = move || {
        stream
            .server
            .read()
            .as_ref()
            .map(|server| format!("Zooscope {}", server.version))
    };

    let is_under_more = move || {
        let main_pages = [Page::Overview, Page::Locks, Page::Queues, Page::Waits];
        current
            .get()
            .is_some_and(|page| !main_pages.contains(&page))
    };

    view! {
        <aside class="rail" aria-label="Zooscope">
            <a class="brand" href=router.live_href(Page::Overview)>
                {sized_icon(Icon::LOGO, "20")} <span>"Zooscope"</span>
            </a>
            <nav aria-label="Main navigation">
                {item(Page::Overview, Icon::OVERVIEW, none)}
                {group("Coordination")}
                {item(Page::Locks, Icon::LOCK, locks)}
                {item(Page::Queues, Icon::QUEUE, queues)}
                {item(Page::Waits, Icon::WAITS, deadlocks)}
                <div class="rail-more" class:open=move || more.get() id="rail-more">
                    {item(Page::Sessions, Icon::SESSIONS, none)}
                    {group("History")}
                    {item(Page::Findings, Icon::FINDINGS, none)}
                    {item(Page::Incidents, Icon::WARN, none)}
                    {item(Page::Events, Icon::EVENTS, none)}
                    {item(Page::Audit(None), Icon::AUDIT, none)}
                    {group("ZooKeeper")}
                    {item(Page::Tree(None), Icon::TREE, none)}
                    {group("Administration")}
                    {item(Page::Approvals, Icon::APPROVE, requests)}
                    {item(Page::Recipes, Icon::RECIPES, none)}
                </div>
                <button
                    type="button"
                    class="rail-item rail-button"
                    class:current=is_under_more
                    aria-expanded=move || more.get().to_string()
                    aria-controls="rail-more"
                    data-testid="more-button"
                    on:click=move |_| more.update(|more| *more = !*more)
                >
                    {icon(Icon::MORE)} <span class="rail-label">"More"</span>
                    {dynamic(move || requests.get().map(|(label, ..)| view! { <span class="rail-count watch" aria-hidden="true">{label}</span> }))}
                </button>
            </nav>
            <div class="rail-foot num">
                <div>{dynamic(znodes)}</div>
                <div>{dynamic(move || server().map(|version| format!("ZooKeeper {version}")))}</div>
                <div>{dynamic(version)}</div>
            </div>
        </aside>
    }
}
