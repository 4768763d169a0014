//! The layout around every page, and the routing.

mod cluster_switch;
mod commands;
mod dropdown;
mod first_look;
mod freeze;
mod global_search;
mod help;
mod invitations;
mod invite;
mod navigation;
mod nearby_changes;
mod opening;
mod outage;
mod session_end;
mod shortcuts;
mod time_bar;
mod top_bar;
mod user_menu;

use leptos::prelude::*;
use zooscope_protocol::api::request::ClusterSettingsRequest;
use zooscope_protocol::cluster::files::OpeningStage;
use zooscope_protocol::{Capabilities, ClusterInfo};

use crate::app::first_look::FirstLookBanner;
use crate::app::freeze::{FreezeBanner, audit_damage_banner, freeze_dialog};
use crate::app::navigation::{Sidebar, Tabs, follow_audience};
use crate::app::nearby_changes::nearby_changes;
use crate::app::outage::{CertaintyBanner, OutageBanner, RollbackBanner, StandbyBanner};
use crate::app::time_bar::TimeBar;
use crate::app::top_bar::TopBar;
use crate::browser::find_element;
use crate::components::{
    Icon, SettingDialog, ToastList, dynamic, empty_state, error_state, frame_class, hatch_pattern,
    review_dialog, skeleton, when,
};
use crate::format::Level;
use crate::router::{BASE_PATH, CLUSTERS_PANEL, Page, Route, Router, SIGN_IN_PATH, console_url};
use crate::state::{
    Clock, ClusterState, ConnectionState, CurrentUser, Drafts, Fetch, OpenProblems, Operations,
    Permissions, Reviews, Rewind, SavedPaths, Stream, Toasts, capabilities, follow_setup,
    is_first_start, show_job_toasts, shows_files, theme, use_fetch,
};
use crate::{api, pages, text};

/// Whether the help dialog and the invitation dialog are open. Buttons, shortcuts and commands can
/// all open them.
#[derive(Clone, Copy, Default)]
struct FrameDialogs {
    help: RwSignal<bool>,
    invite: RwSignal<bool>,
}

pub fn start() {
    std::panic::set_hook(Box::new(|failure| show_fatal_error(&failure.to_string())));
    if let Some(shell) = document().get_element_by_id("shell") {
        shell.remove();
    }

    let base_path = document()
        .document_element()
        .and_then(|html| html.get_attribute("data-base-path"));
    BASE_PATH.get_or_init(|| base_path.unwrap_or_default());

    // Navigating between the sign-in page and the others reloads the document.
    if is_at(SIGN_IN_PATH) {
        leptos::mount::mount_to_body(pages::sign_in::SignIn);
    } else {
        leptos::mount::mount_to_body(App);
    }
}

fn is_at(path: &str) -> bool {
    window().location().pathname().is_ok_and(|current| {
        current.trim_end_matches('/') == console_url(path).trim_end_matches('/')
    })
}

/// After a panic nothing is updated any more. Tell the user, because the page still looks alive.
fn show_fatal_error(error: &str) {
    web_sys::console::error_1(&error.into());
    if find_element(".page-failed").is_some() {
        return;
    }

    let Some(body) = document().body() else {
        return;
    };
    let Ok(banner) = document().create_element("p") else {
        return;
    };

    banner.set_class_name("page-failed");
    let _ = banner.set_attribute("role", "alert");
    banner.set_text_content(Some(
        "This page has crashed and no longer updates. Reload it.",
    ));
    let _ = body.append_child(&banner);
}

#[component]
fn App() -> impl IntoView {
    provide_state();
    let router = expect_context::<Router>();
    let stream = expect_context::<Stream>();
    let cluster = expect_context::<ClusterState>();
    let user = expect_context::<CurrentUser>();

    let dialogs = FrameDialogs::default();
    provide_context(dialogs);
    let freeze_dialog_state = RwSignal::new(None);
    shortcuts::listen(dialogs.help);

    let known_clusters = fetch_clusters(router, stream);
    connect_or_redirect(router, stream, known_clusters);
    leave_removed_cluster(router, stream);
    update_document_title(router);
    notify_version_change(stream);

    let unknown_cluster = unknown_cluster_message(router, stream, known_clusters);
    // The Settings page shows administrators the state of each cluster, so they need no outage
    // banner there.
    let shows_outage = move || {
        let is_redundant = (is_on_settings(router) || is_first_start())
            && user.is_administrator()
            && stream.connection.get() == ConnectionState::Open;
        unknown_cluster.read().is_none() && !is_redundant && !shows_oversize(router, cluster)
    };

    // The "first start" is the state in which the console still waits for its first cluster to be
    // added.
    let has_cluster = || !is_first_start();
    let class = move || frame_class(cluster);
    let freeze_view = move || {
        let change = freeze_dialog_state.get()?;
        Some(untrack(|| freeze_dialog(change, freeze_dialog_state)))
    };

    view! {
        <a class="skip" href="#main">"Skip to content"</a>
        <div class=class>
            {when(has_cluster, Sidebar)}
            <TopBar freeze_dialog_state unknown_cluster/>
            {when(has_cluster, TimeBar)}
            <div class="banners">
                {when(shows_outage, OutageBanner)}
                <RollbackBanner/>
                <StandbyBanner/>
                {opening::opening_banner()}
                <CertaintyBanner/>
                <FirstLookBanner/>
                <FreezeBanner freeze_dialog_state/>
                {audit_damage_banner()}
            </div>
            {when(has_cluster, Tabs)}
            <main class="main" id="main" tabindex="-1" aria-busy=move || (stream.outdated_views.get() > 0).then_some("true")>
                {main_content(unknown_cluster, known_clusters)}
                {nearby_changes()}
            </main>
        </div>
        {dynamic(freeze_view)}
        {open_review()}
        {pages::settings::setting_dialog()}
        {when(move || dialogs.help.get(), move || help::help_dialog(dialogs.help))}
        {when(move || dialogs.invite.get(), move || invite::invite_dialog(dialogs.invite))}
        {opening::moment_progress()}
        <ToastList/>
        {session_end::session_end()}
        {hatch_pattern()}
    }
}

/// Creates the state that the pages share, and provides it as context.
fn provide_state() {
    let router = Router::start();
    let capabilities = RwSignal::new(Capabilities::default());
    let clock = Clock::start(router, capabilities);
    let stream = Stream::new(clock, capabilities);
    let theme = theme();
    provide_context(router);
    provide_context(stream);
    provide_context(theme);

    let toasts = Toasts::follow(router);
    provide_context(toasts);
    let rewind = Rewind::follow(router, clock, toasts);
    provide_context(rewind);

    let user = CurrentUser::follow(stream);
    provide_context(user);
    provide_context(SavedPaths::follow(router, user, toasts));

    let operations = Operations::follow(user, clock);
    provide_context(operations);
    let drafts = Drafts::new(router);
    provide_context(drafts);
    let reviews = Reviews::new(stream, router, toasts, drafts);
    provide_context(reviews);
    show_job_toasts(stream, operations, reviews, router, toasts);

    provide_context(Permissions::new(user, router));

    let cluster_name = Memo::new(move |_| router.cluster());
    let cluster = ClusterState::follow(stream, rewind, user, cluster_name.into());
    provide_context(cluster);
    provide_context(OpenProblems::follow(router));
    provide_context(follow_setup(router, cluster, user));
    provide_context(follow_audience());
    provide_context(SettingDialog::default());
}

fn open_review() -> impl IntoView {
    let reviews = expect_context::<Reviews>();

    let transfer = dynamic(move || {
        let draft = reviews.transfer.get()?;
        Some(untrack(|| pages::tree::transfer::transfer_dialog(draft)))
    });
    let review = dynamic(move || {
        let review = reviews.open.get()?;
        Some(untrack(|| review_dialog(review)))
    });
    (transfer, review)
}

/// Returns a memo with the message for a URL that names an unknown cluster. It is `None` unless the
/// server is known not to have that cluster.
fn unknown_cluster_message(
    router: Router,
    stream: Stream,
    known_clusters: Fetch<Vec<ClusterInfo>>,
) -> Memo<Option<String>> {
    Memo::new(move |_| {
        let cluster_name = router.cluster();
        let known = stream.cluster_names();
        let known = known.or_else(|| {
            known_clusters
                .last_value(|all| all.iter().map(|cluster| cluster.name.clone()).collect())
        })?;

        if cluster_name.is_empty() || known.contains(&cluster_name) {
            return None;
        }

        let known = known.join(", ");
        Some(format!(
            "There is no cluster “{cluster_name}”. Available clusters: {known}."
        ))
    })
}

/// Renders the page that the URL names, or a placeholder that says why that page cannot be shown.
fn main_content(
    unknown_cluster: Memo<Option<String>>,
    known_clusters: Fetch<Vec<ClusterInfo>>,
) -> impl IntoView {
    let router = expect_context::<Router>();

    // Redraw the whole page when the cluster changes.
    let page = Memo::new(move |_| {
        let route = router.route()?;
        let page = match route.page {
            _ if is_first_start() => Page::Settings,
            // A lock or a queue has a page of its own, not a pane beside its list.
            page @ (Page::Lock(_) | Page::Queue(_)) => page,
            page => page.list_page(),
        };
        Some((route.cluster, page))
    });

    // A page may read the capabilities and `shows_files` only once, so it is redrawn when they
    // change. The two change together.
    let source = Memo::new(|_| (capabilities(), shows_files()));
    let is_available = move |page: &Page| {
        let (capabilities, _) = source.get();
        page.is_available(capabilities)
    };

    let cluster = expect_context::<ClusterState>();
    let awaits_files =
        Memo::new(move |_| cluster.opening_stage() == Some(OpeningStage::NewestFiles));

    let is_too_large = Memo::new(move |_| shows_oversize(router, cluster));

    dynamic(move || match (unknown_cluster.get(), page.get()) {
        (Some(message), _) => cluster_not_found(message),
        (None, Some(_)) if awaits_files.get() => opening::first_tree_progress(),
        (None, Some(_)) if is_too_large.get() => untrack(pages::oversize::oversize_page),
        (None, Some((_, page))) if !is_available(&page) => empty_state(
            Icon::SERVERS,
            "Not available for files",
            text::NEEDS_CLUSTER_BODY,
        ),
        (None, Some((_, page))) => page_view(&page),
        (None, None) => match known_clusters.error() {
            Some(error) => error_state("Could not load the clusters", error.message()),
            None if is_at("/") => skeleton(8),
            None => empty_state(
                Icon::SEARCH,
                "Page not found",
                "There is no page at this address.",
            ),
        },
    })
}

/// Whether to show the subtree sizes instead of the page. That happens if the tree does not fit
/// into memory and the page has nothing to show without the tree.
fn shows_oversize(router: Router, cluster: ClusterState) -> bool {
    let works_without_tree = |page: Page| {
        matches!(
            page.list_page(),
            Page::Ensemble
                | Page::Problems
                | Page::History
                | Page::Settings
                | Page::Approvals
                | Page::Audit(_)
        )
    };

    cluster.is_too_large()
        && router
            .route()
            .is_some_and(|route| !works_without_tree(route.page))
}

fn cluster_not_found(message: String) -> AnyView {
    view! {
        {error_state("Cluster not found", message)}
        <p class="cluster-exit"><a class="button" href=console_url("/")>"Open another cluster"</a></p>
    }
    .into_any()
}

/// Renders a page. A detail page that opens beside a list is rendered by the component of that
/// list.
fn page_view(page: &Page) -> AnyView {
    match page {
        Page::Overview => pages::overview::Overview().into_any(),
        Page::Locks => pages::locks::Locks().into_any(),
        Page::Lock(path) => untrack(|| pages::locks::lock::lock_page(path.clone())),
        Page::Family(pattern) => pages::locks::family_page(pattern.clone()),
        Page::Queues => pages::queues::Queues().into_any(),
        Page::Queue(path) => untrack(|| pages::queues::queue::queue_page(path.clone())),
        Page::Applications | Page::Application(_) => pages::applications::Applications().into_any(),
        Page::Waits => pages::locks::waits::Waits().into_any(),
        Page::Sessions | Page::Session(_) => pages::locks::sessions::Sessions().into_any(),
        Page::Client(name) => untrack(|| pages::locks::client::client_page(name.clone())),
        Page::Problems | Page::Problem(_) | Page::Incident(_) => {
            pages::problems::Problems().into_any()
        }
        Page::Settings => untrack(pages::settings::settings_page),
        Page::Tree(_) => pages::tree::Tree().into_any(),
        Page::Ensemble => pages::ensemble::ensemble_page(),
        Page::Compare => pages::tree::compare::Compare().into_any(),
        Page::Search => pages::tree::search::Search().into_any(),
        Page::History => untrack(pages::history::history_page),
        Page::Approvals => pages::approvals::Approvals().into_any(),
        Page::Audit(_) => pages::history::audit::Audit().into_any(),
    }
}

/// Connects the stream to the cluster in the URL, and redirects from `/`, which names no cluster.
///
/// The redirect opens the first reachable cluster. If none is reachable, it opens the first
/// cluster: its settings for a user who may edit clusters, and its Overview for everyone else.
fn connect_or_redirect(router: Router, stream: Stream, clusters: Fetch<Vec<ClusterInfo>>) {
    Effect::new(move || {
        let cluster = router.cluster();
        if !cluster.is_empty() {
            stream.connect(&cluster);
        }
    });

    let user = expect_context::<CurrentUser>();
    Effect::new(move || {
        let Some(all) = clusters.value(Vec::clone) else {
            return;
        };
        if !is_at("/") {
            return;
        }

        if let Some(reachable) = all.iter().find(|cluster| !cluster.is_unreachable()) {
            router.replace(Route::new(&reachable.name, Page::Overview));
        } else if let Some(first) = all.first()
            && user.session().is_some()
        {
            let name = first.name.clone();
            let is_administrator = user.is_administrator();

            wasm_bindgen_futures::spawn_local(async move {
                let can_connect = is_administrator && can_edit_clusters().await;
                let route = match can_connect {
                    true => Route::settings(&name, CLUSTERS_PANEL),
                    false => Route::new(&name, Page::Overview),
                };
                if is_at("/") {
                    router.replace(route);
                }
            });
        }
    });
}

async fn can_edit_clusters() -> bool {
    let list = api::read_console(&ClusterSettingsRequest {}).await;
    list.is_ok_and(|list| list.refusal.is_none())
}

fn is_on_settings(router: Router) -> bool {
    router
        .route()
        .is_some_and(|route| route.page == Page::Settings)
}

/// Leaves a cluster that was removed, but only on the Settings page, where clusters are removed.
/// Any other page must not switch to another cluster by itself.
fn leave_removed_cluster(router: Router, stream: Stream) {
    Effect::new(move || {
        let names = stream.cluster_names().unwrap_or_default();
        if is_on_settings(router)
            && !names.contains(&router.cluster())
            && let Some(first) = names.first()
        {
            router.replace(Route::settings(first, CLUSTERS_PANEL));
        }
    });
}

/// Loads the list of clusters over HTTP when the stream cannot provide it. The stream cannot be
/// opened if the URL has no cluster or an unknown one.
fn fetch_clusters(router: Router, stream: Stream) -> Fetch<Vec<ClusterInfo>> {
    let is_needed = move || {
        let has_never_opened =
            stream.connection.get() == ConnectionState::Lost && stream.server.with(Option::is_none);
        has_never_opened || router.route().is_none()
    };

    use_fetch(move || is_needed().then_some(()), |()| api::clusters())
}

/// Asks the user to reload after the server was updated.
fn notify_version_change(stream: Stream) {
    let toasts = expect_context::<Toasts>();
    let known_version = StoredValue::new(None::<String>);

    Effect::new(move || {
        let Some(version) = stream.server_version() else {
            return;
        };

        let previous = known_version.write_value().replace(version.clone());
        if previous.is_some_and(|previous| previous != version) {
            toasts.show_message(Level::Info, text::UPDATED.to_owned());
        }
    });
}

fn update_document_title(router: Router) {
    Effect::new(move || {
        let Some(route) = router.route() else {
            return document().set_title("Zooscope");
        };

        let page = match &route.page {
            Page::Lock(path)
            | Page::Family(path)
            | Page::Queue(path)
            | Page::Tree(Some(path))
            | Page::Session(path)
            | Page::Client(path) => path,
            page => page.name(),
        };
        document().set_title(&format!("{page} · {} · Zooscope", route.cluster));
    });
}
