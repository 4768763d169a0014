//! The top bar: cluster, connection state, search and user menu.

use leptos::prelude::*;
use zooscope_protocol::search::SearchMatch;
use zooscope_protocol::view::{LockList, QueueList, SessionList};
use zooscope_protocol::{FallbackCause, Lock, Queue, View, notice};

use crate::app::freeze::FreezeDialogState;
use crate::app::user_menu::UserMenu;
use crate::browser::set_focus;
use crate::components::{
    CopyButton, EnvironmentLabel, Icon, card_dialog, dynamic, elapsed, icon, path_text, prose, when,
};
use crate::connection_status::ConnectionStatus;
use crate::router::{Page, Route, Router};
use crate::state::{ClusterState, History, Stream, Theme, ZnodeSearch, use_view};
use crate::text;

/// Smaller differences between the clocks are not shown.
const MIN_REPORTED_SKEW_MS: i64 = 2_000;
const MAX_RESULTS_PER_KIND: u32 = 6;

#[component]
pub(crate) fn TopBar(
    shortcuts_open: RwSignal<bool>,
    freeze_dialog_state: FreezeDialogState,
) -> impl IntoView {
    let stream = expect_context::<Stream>();
    let cluster = expect_context::<ClusterState>();
    let read_only = Memo::new(move |_| {
        if stream
            .server
            .read()
            .as_ref()
            .is_some_and(|server| server.read_only)
        {
            return Some("Read-only mode: actions are disabled.");
        }

        cluster
            .info
            .read()
            .as_ref()?
            .is_keeper()
            .then_some(notice::KEEPER_ACTIONS)
    });

    view! {
        <header class="bar">
            <ClusterSelect/>
            <EnvironmentLabel/>
            <ConnectionIndicator/>
            <FallbackButton/>
            <RewindButton/>
            {dynamic(move || read_only.get().map(|reason| view! { <span class="chip" title=reason>"read-only"</span> }))}
            <div class="bar-search"><GlobalSearch/></div>
            <div class="bar-tools">
                <CopyLinkButton/>
                <button
                    type="button"
                    class="icon-button keys-button"
                    title="Keyboard shortcuts"
                    aria-label="Keyboard shortcuts"
                    data-testid="keys-button"
                    on:click=move |_| shortcuts_open.set(true)
                >
                    {icon(Icon::KEYBOARD)}
                </button>
                <ThemeButton/>
                <UserMenu freeze_dialog_state/>
            </div>
        </header>
    }
}

/// The age of the last scan, on a server without recursive watches.
#[component]
fn FallbackButton() -> impl IntoView {
    let cluster = expect_context::<ClusterState>();
    let fallback = Memo::new(move |_| cluster.info.read().as_ref()?.fallback);
    let cause = Memo::new(move |_| fallback.get().map(|fallback| fallback.cause));
    let scan_age = move || elapsed(move || fallback.get().map(|fallback| fallback.scanned_at));
    let is_open = RwSignal::new(false);

    dynamic(move || {
        let cause = cause.get()?;
        let explanation = notice::fallback_cause(cause);
        let is_keeper = cause == FallbackCause::Keeper;

        let dialog = move || {
            let content = view! {
                <p>{prose(explanation)} " " {notice::FALLBACK_EFFECT}</p>
                <p>"The last scan is " {scan_age()} " old. " {is_keeper.then_some(notice::KEEPER_ACTIONS)}</p>
            };

            card_dialog(
                "Periodic scans",
                "fallback-dialog",
                move || is_open.set(false),
                content,
            )
        };

        Some(view! {
            <button type="button" class="chip fallback" title=explanation data-testid="fallback" on:click=move |_| is_open.set(true)>
                "scan" <span class="fallback-age">{scan_age()} " old"</span>
            </button>
            {when(move || is_open.get(), dialog)}
        })
    })
}

#[component]
fn RewindButton() -> impl IntoView {
    let router = expect_context::<Router>();
    let history = expect_context::<History>();
    let is_rewound = Memo::new(move |_| router.is_rewound());

    let press = move |_| {
        if !history.leave() {
            history.open_present();
        }
    };

    view! {
        <button
            type="button"
            class="button rewind-button"
            class:pressed=is_rewound
            aria-label="Rewind"
            aria-pressed=move || is_rewound.get().to_string()
            title="View the past"
            data-testid="rewind-button"
            on:click=press
        >
            {icon(Icon::HISTORY)} <span class="rewind-label">"Rewind"</span>
        </button>
    }
}

#[component]
fn ThemeButton() -> impl IntoView {
    let theme = expect_context::<RwSignal<Theme>>();
    let symbol = move || match theme.get() {
        Theme::System => icon(Icon::SYSTEM),
        Theme::Dark => icon(Icon::DARK),
        Theme::Light => icon(Icon::LIGHT),
    };

    let label = move || format!("Theme: {}. Click to change", theme.get().name());
    view! {
        <button
            type="button"
            class="icon-button"
            data-testid="theme-button"
            title=label
            aria-label=label
            on:click=move |_| theme.update(|theme| *theme = theme.next())
        >
            {dynamic(symbol)}
        </button>
    }
}

#[component]
fn CopyLinkButton() -> impl IntoView {
    let router = expect_context::<Router>();
    let url = Signal::derive(move || {
        router.route();
        window().location().href().unwrap_or_default()
    });
    view! { <CopyButton value=url what="link to this page" class="icon-button" symbol=Icon::LINK/> }
}

#[component]
fn ClusterSelect() -> impl IntoView {
    let stream = expect_context::<Stream>();
    let router = expect_context::<Router>();

    let names = Memo::new(move |_| {
        stream
            .server
            .read()
            .as_ref()
            .map(|server| server.clusters.clone())
            .unwrap_or_default()
    });

    let choose = move |event: web_sys::Event| {
        let page = router.route_untracked().map(|route| route.page.list_page());
        router.navigate(Route::new(
            &event_target_value(&event),
            page.unwrap_or(Page::Overview),
        ));
    };

    dynamic(move || {
        let names = names.get();
        if names.len() < 2 {
            return view! { <span class="cluster-name" data-testid="cluster">{dynamic(move || router.cluster())}</span> }.into_any();
        }

        let option = |name: String| {
            let cluster = name.clone();
            let value = name.clone();
            view! { <option value=value prop:selected=move || router.cluster() == cluster>{name}</option> }
        };

        view! {
            <label class="cluster-choice">
                <span class="hidden-label">"Cluster"</span>
                <select data-testid="cluster" on:change=choose>{names.into_iter().map(option).collect_view()}</select>
                {icon(Icon::CHEVRON)}
            </label>
        }
        .into_any()
    })
}

#[component]
fn ConnectionIndicator() -> impl IntoView {
    let cluster = expect_context::<ClusterState>();
    let stream = expect_context::<Stream>();

    let class = move || match cluster.status.get() {
        ConnectionStatus::Live(_) => "state live",
        ConnectionStatus::Connecting
        | ConnectionStatus::ConnectingToZooKeeper
        | ConnectionStatus::Scanning(..) => "state busy",
        ConnectionStatus::Past { .. } => "state",
        ConnectionStatus::Stale(_) | ConnectionStatus::ReadOnly => "state warn",
        ConnectionStatus::Offline
        | ConnectionStatus::Disconnected(_)
        | ConnectionStatus::Failed(_) => "state critical",
    };

    let hint = move || {
        let mut description = cluster.status.get().description();
        stream.clock.present();
        let skew = stream.clock.skew();
        if skew.abs() > MIN_REPORTED_SKEW_MS {
            description.push('\n');
            description.push_str(&text::skew(skew));
        }
        description
    };

    // Screen readers announce only changes of the state, not of its age.
    let announcement = Memo::new(move |_| match cluster.status.get() {
        ConnectionStatus::Live(_) => "Live".to_owned(),
        ConnectionStatus::Scanning(..) => "Loading all znodes".to_owned(),
        other => other.description(),
    });

    view! {
        <span class=class title=hint data-testid="connection-state" data-state=move || cluster.status.get().name()>
            <span class="dot" aria-hidden="true"></span>
            <span class="num" aria-hidden="true">{dynamic(move || cluster.status.get().label())}</span>
            <span class="hidden-label" role="status" aria-label="Connection">{announcement}</span>
        </span>
    }
}

#[component]
fn GlobalSearch() -> impl IntoView {
    let router = expect_context::<Router>();
    let query = RwSignal::new(String::new());
    let selected = RwSignal::new(0_usize);
    let open = RwSignal::new(false);
    let input = NodeRef::<leptos::html::Input>::new();

    let search = move |view: fn(String) -> View| {
        use_view(move || {
            let query = Some(query.read().trim().to_owned()).filter(|query| !query.is_empty())?;
            Some(view(query))
        })
    };

    let locks = search(|query| View::Locks {
        query,
        sort: Default::default(),
        limit: MAX_RESULTS_PER_KIND,
    });
    let queues = search(|query| View::Queues {
        query,
        sort: Default::default(),
        limit: MAX_RESULTS_PER_KIND,
    });

    let sessions = search(|query| View::Sessions {
        query,
        limit: MAX_RESULTS_PER_KIND,
    });
    let znodes = ZnodeSearch::follow(
        move || (router.cluster(), query.read().trim().to_owned()),
        MAX_RESULTS_PER_KIND as usize,
    );

    let results = Memo::new(move |_| {
        let text = query.read().trim().to_lowercase();
        if text.is_empty() {
            return Vec::new();
        }

        let mut results: Vec<(Page, String, &'static str)> = Vec::new();
        let lock = |lock: &Lock| {
            (
                Page::Lock(lock.path.to_string()),
                lock.path.to_string(),
                "Locks",
            )
        };

        locks.read(|list: &LockList| results.extend(list.rows.iter().map(lock)));
        let queue = |queue: &Queue| {
            (
                Page::Queue(queue.path.to_string()),
                queue.path.to_string(),
                "Queues",
            )
        };

        queues.read(|list: &QueueList| results.extend(list.rows.iter().map(queue)));
        results
            .retain(|(_, path, _)| !text.starts_with('/') || path.to_lowercase().contains(&text));

        // The server also finds sessions by the locks they hold. Show only those whose visible text matches.
        sessions.read(|list: &SessionList| {
            results.extend(list.rows.iter().filter_map(|session| {
                let id = session.session.to_string();
                let parts = [
                    Some(&id),
                    session.identity.as_ref(),
                    session.client_info.client.as_ref(),
                ];
                let line = parts
                    .into_iter()
                    .flatten()
                    .cloned()
                    .collect::<Vec<_>>()
                    .join(" · ");
                line.to_lowercase()
                    .contains(&text)
                    .then_some((Page::Session(id), line, "Sessions"))
            }));
        });

        let found = znodes.found.read();
        let znode = |found: &SearchMatch| {
            (
                Page::Tree(Some(found.path.to_string())),
                found.path.to_string(),
                "Tree",
            )
        };

        results.extend(found.items.iter().map(znode));
        if !found.items.is_empty() {
            results.push((Page::Search, "All results".to_owned(), "Search"));
        }
        results
    });

    let close = move || {
        open.set(false);
        query.set(String::new());
        if let Some(input) = input.get_untracked() {
            let _ = input.blur();
        }
    };

    let open_result = move |index: usize| {
        let page = results
            .read_untracked()
            .get(index)
            .map(|(page, ..)| page.clone());
        if let Some((page, route)) = page.zip(router.route_untracked()) {
            let text = if page == Page::Search {
                query.get_untracked()
            } else {
                String::new()
            };
            close();
            router.navigate(route.link(page).with("q", text.trim()));
        }
    };

    let handle_key = move |event: web_sys::KeyboardEvent| {
        let count = results.with_untracked(Vec::len);
        match event.key().as_str() {
            "ArrowDown" => {
                selected.update(|index| *index = (*index + 1).min(count.saturating_sub(1)))
            }
            "ArrowUp" => selected.update(|index| *index = index.saturating_sub(1)),
            "Enter" => open_result(selected.get_untracked()),
            "Escape" => close(),
            _ => return,
        }

        let row = document().get_element_by_id(&format!("found-{}", selected.get_untracked()));
        if let Some(row) = row {
            row.scroll_into_view_with_bool(false);
        }
        event.prevent_default();
        event.stop_propagation();
    };

    focus_on_ctrl_k(input);
    let rows = move || {
        let row = |(index, (_, path, kind)): (usize, (Page, String, &'static str))| {
            view! {
                <li
                    role="option"
                    id=format!("found-{index}")
                    aria-selected=move || (selected.get() == index).to_string()
                    // The field closes the list when it loses the focus, before a click would arrive.
                    on:mousedown=move |event| {
                        event.prevent_default();
                        open_result(index);
                    }
                >
                    {path_text(&path)} <span class="quiet">{kind}</span>
                </li>
            }
        };

        results
            .get()
            .into_iter()
            .enumerate()
            .map(row)
            .collect_view()
    };

    let cluster = expect_context::<ClusterState>();
    let no_results = move || match znodes.error.get() {
        Some(error) => error,
        None if znodes.is_running() => "Searching…".to_owned(),
        None if cluster.has_evidence.get() => "No results".to_owned(),
        None => text::NO_EVIDENCE_NOTE.to_owned(),
    };

    let list = move || {
        view! {
            <ul class="found" id="found" role="listbox" aria-label="Search">
                {dynamic(rows)}
                {dynamic(move || results.with(Vec::is_empty).then(|| view! { <li class="quiet">{no_results()}</li> }))}
            </ul>
        }
    };

    let is_open = Memo::new(move |_| open.get() && !query.read().trim().is_empty());
    view! {
        <div class="finder">
            <label class="field">
                {icon(Icon::SEARCH)} <span class="hidden-label">"Search"</span>
                <input
                    node_ref=input
                    type="search"
                    role="combobox"
                    aria-expanded=move || is_open.get().to_string()
                    aria-controls="found"
                    aria-activedescendant=move || is_open.get().then(|| format!("found-{}", selected.get()))
                    placeholder="Search locks, queues, sessions and znodes…"
                    autocomplete="off"
                    spellcheck="false"
                    data-testid="finder"
                    prop:value=move || query.get()
                    on:input=move |event| {
                        query.set(event_target_value(&event));
                        selected.set(0);
                    }
                    on:focus=move |_| open.set(true)
                    on:blur=move |_| open.set(false)
                    on:keydown=handle_key
                /> <kbd>"Ctrl K"</kbd>
            </label>
            {when(move || is_open.get(), list)}
        </div>
    }
}

fn focus_on_ctrl_k(input: NodeRef<leptos::html::Input>) {
    let _ = window_event_listener(leptos::ev::keydown, move |event| {
        if event.key() == "k" && (event.ctrl_key() || event.meta_key()) && !event.alt_key() {
            event.prevent_default();
            set_focus(input.get_untracked());
        }
    });
}
