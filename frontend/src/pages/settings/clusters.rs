//! The clusters of the console, and the form that adds one. It is the first screen while no cluster
//! is reachable.

mod draft;
mod form;
mod test_result;

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::api::cluster_settings::{
    ClusterList, ClusterOrigin, ClusterSettings, ListedCluster,
};
use zooscope_protocol::api::command;
use zooscope_protocol::api::request::ClusterSettingsRequest;
use zooscope_protocol::{ClusterInfo, ClusterStatus};

use self::form::cluster_form;
use crate::api;
use crate::components::{
    CopyButton, Icon, Submission, button, card_dialog, dynamic, environment_label, error_message,
    form_footer, guarded_button, icon, level_mark, prose, skeleton, when, wrapping_code,
};
use crate::format::Level;
use crate::router::{CLUSTERS_PANEL, Page, Route};
use crate::state::{ClusterState, CurrentUser, Fetch, Toasts, use_fetch};
use crate::text;

const REFRESH_INTERVAL: Duration = Duration::from_secs(2);
const HIDES_SAVED: &str = "This console was started with `--zookeeper`. A cluster that you add stays saved, but the next such start hides it.";

#[derive(Clone, Copy)]
struct Clusters {
    list: Fetch<ClusterList>,
    summaries: Fetch<Vec<ClusterInfo>>,
    /// The cluster that the form edits, or `None` while the form adds a new cluster.
    edited: RwSignal<Option<ClusterSettings>>,
    is_adding: RwSignal<bool>,
    /// The cluster whose removal is to be confirmed.
    removal: RwSignal<Option<String>>,
}

impl Clusters {
    fn follow() -> Self {
        let user = expect_context::<CurrentUser>();
        let summaries = use_fetch(move || Some(user.version()), |_| api::clusters());
        summaries.refresh_every(REFRESH_INTERVAL, || true);

        Self {
            list: use_fetch(
                move || user.is_administrator().then(|| user.version()),
                |_| api::read_console(&ClusterSettingsRequest {}),
            ),
            summaries,
            edited: RwSignal::new(None),
            is_adding: RwSignal::new(false),
            removal: RwSignal::new(None),
        }
    }

    /// Whether the user may add, change and remove clusters. Reactive.
    fn can_edit(self) -> bool {
        self.list.last_value(|list| list.refusal.is_none()) == Some(true)
    }

    fn error(self) -> impl IntoView {
        dynamic(move || {
            self.list
                .error()
                .map(|error| error_message(&error.message()))
        })
    }

    fn summary(self, name: &str) -> Option<ClusterInfo> {
        self.summaries
            .last_value(|all| all.iter().find(|cluster| cluster.name == name).cloned())?
    }

    fn refetch(self) {
        self.list.refetch();
        self.summaries.refetch();
    }
}

/// Renders the list of clusters. Only administrators see their addresses.
pub(super) fn clusters_panel() -> AnyView {
    let user = expect_context::<CurrentUser>();
    let clusters = Clusters::follow();
    let list = Memo::new(move |_| clusters.list.last_value(ClusterList::clone));
    let names = Memo::new(move |_| {
        clusters.summaries.last_value(|all| {
            all.iter()
                .map(|cluster| cluster.name.clone())
                .collect::<Vec<_>>()
        })
    });

    let brief_row = move |name: String| {
        let link = view! { <a class="strong" href=Route::new(&name, Page::Overview).href()>{name.clone()}</a> };
        view! { <li class="cluster-row">{link} {dynamic(move || state_pill(clusters.summary(&name)))}</li> }
    };
    let is_administrator = Memo::new(move |_| user.is_administrator());
    let rows = move || match is_administrator.get() {
        true => list
            .get()
            .map_or_else(|| skeleton(1), |list| cluster_list(&list, clusters)),
        false => {
            view! { <ul>{names.get().into_iter().flatten().map(brief_row).collect_view()}</ul> }
                .into_any()
        }
    };

    let add = move || {
        clusters.edited.set(None);
        clusters.is_adding.set(true);
    };
    let form = move || {
        let edited = clusters.edited.get();
        (edited.is_some() || clusters.is_adding.get())
            .then(|| untrack(|| cluster_form(edited, clusters)))
    };

    view! {
        <section class="panel" id=CLUSTERS_PANEL tabindex="-1" aria-label="Clusters" data-testid="clusters">
            <header class="panel-head">
                <h2>"Clusters"</h2>
                <span class="spacer"></span>
                {when(move || clusters.can_edit(), move || guarded_button("cluster-add", "Add a cluster…", || None, add))}
            </header>
            {clusters.error()}
            {dynamic(rows)}
        </section>
        {dynamic(form)}
        {dynamic(move || clusters.removal.get().map(|name| removal_dialog(name, clusters)))}
    }
    .into_any()
}

pub(super) fn first_start_page() -> AnyView {
    let clusters = Clusters::follow();
    let info = expect_context::<ClusterState>().info;

    // This error says why the default address does not work.
    let error = Memo::new(move |_| Some(info.get()?.error?.to_string()));
    let note = move || {
        Some(
            view! { <p class="cluster-note" data-testid="default-cluster">{level_mark(Level::Warn)} <span>{prose(&error.get()?)}</span></p> },
        )
    };

    view! {
        <section class="page scrolls" aria-label="Clusters" data-testid="clusters-page">
            <div class="clusters first-start">
                {clusters.error()}
                <h1>"Connect to ZooKeeper"</h1>
                {dynamic(note)}
                {when(move || clusters.can_edit(), move || cluster_form(None, clusters))}
                {other_sources()}
            </div>
        </section>
    }
    .into_any()
}

fn state_pill(summary: Option<ClusterInfo>) -> AnyView {
    let (class, label) = match summary.map(|summary| (summary.status, summary.is_unreachable())) {
        Some((ClusterStatus::Live, _)) => ("pill ok", "Live"),
        Some((_, true)) => ("pill critical", "Not connected"),
        Some((ClusterStatus::TooLarge, _)) => ("pill critical", "Too large"),
        Some((ClusterStatus::Stale | ClusterStatus::ReadOnly, _)) => ("pill warn", "Not live"),
        _ => ("pill", "Connecting"),
    };
    view! { <span class=class>{label}</span> }.into_any()
}

fn cluster_list(list: &ClusterList, clusters: Clusters) -> AnyView {
    let rows = list.items.iter().map(|cluster| {
        let is_hidden = list.hides_saved && cluster.unused.is_some();
        row(cluster, list.refusal.is_none() && !is_hidden, clusters)
    });
    let note = match &list.refusal {
        Some(refusal) => Some(text::as_sentence(&refusal.to_string())),
        None => list.hides_saved.then(|| HIDES_SAVED.to_owned()),
    };
    let refusal = note.map(|note| {
        view! { <p class="cluster-note" data-testid="editing-off">{level_mark(Level::Info)} <span>{prose(&note)}</span></p> }
    });

    view! { <ul>{rows.collect_view()}</ul> {refusal} }.into_any()
}

fn row(cluster: &ListedCluster, can_edit: bool, clusters: Clusters) -> AnyView {
    let ClusterSettings {
        name,
        address,
        chroot,
        environment,
        ..
    } = &cluster.settings;
    let settings = StoredValue::new(cluster.settings.clone());
    let unused = cluster
        .unused
        .as_ref()
        .map(|reason| text::as_sentence(&reason.to_string()));
    let is_used = unused.is_none();
    let href = is_used.then(|| Route::new(name, Page::Overview).href());

    let summary = Memo::new(move |_| {
        if !is_used {
            return None;
        }

        clusters.summary(&settings.read_value().name)
    });
    let state = move || match is_used {
        true => state_pill(summary.get()),
        false => view! { <span class="pill">"Not used"</span> }.into_any(),
    };
    let error = move || {
        let error = unused
            .clone()
            .or_else(|| Some(summary.get()?.error?.to_string()));
        let error = prose(&error?);
        Some(view! { <p class="cluster-error soft">{error}</p> })
    };

    let note = |text: &'static str| view! { <span class="quiet">{text}</span> }.into_any();
    let tools = match cluster.origin {
        ClusterOrigin::Saved => view! {
            <span class="row-buttons">
                {can_edit.then(|| guarded_button("cluster-edit", "Edit…", || None, move || clusters.edited.set(Some(settings.get_value()))))}
                {guarded_button("cluster-remove", "Remove…", || None, move || clusters.removal.set(Some(settings.get_value().name)))}
            </span>
        }
        .into_any(),
        ClusterOrigin::Configuration => note("from the configuration"),
        ClusterOrigin::Default => note("the default address"),
    };

    view! {
        <li class="cluster-row" data-testid="cluster-row" data-name=name.clone()>
            <a class="strong" href=href>{name.clone()}</a>
            {environment_label(environment)}
            {dynamic(state)}
            <span class="cluster-address mono soft">{format!("{address}{chroot}")}</span>
            {tools}
            {dynamic(error)}
            {accepted_patterns(cluster, clusters)}
        </li>
    }
    .into_any()
}

fn accepted_patterns(cluster: &ListedCluster, clusters: Clusters) -> AnyView {
    if cluster.accepted_patterns.is_empty() {
        return ().into_any();
    }

    let name = cluster.settings.name.clone();
    let submission = Submission::default();
    let remove = move || {
        let name = name.clone();
        submission.send(async move {
            api::send_console(command::RemoveAcceptedPatterns { name }, &()).await?;
            clusters.refetch();
            Ok(())
        });
    };

    let patterns = cluster.accepted_patterns.iter();
    let patterns = patterns.map(|pattern| view! { <code>{wrapping_code(pattern)}</code> });
    view! {
        <div class="cluster-accepted" data-testid="accepted-patterns">
            <p class="grow"><span class="soft">"Left out to fit into memory:"</span> {patterns.collect_view()}</p>
            {button("mirror-again", "Mirror again", remove)}
            <div role="alert">{submission.error_view()}</div>
        </div>
    }
    .into_any()
}

fn removal_dialog(name: String, clusters: Clusters) -> AnyView {
    let toasts = expect_context::<Toasts>();
    let submission = Submission::default();
    let close = move || _ = clusters.removal.try_set(None);
    let effect =
        format!("The console stops watching `{name}` for all users, and forgets its credentials.");

    let remove = move |_| {
        let name = name.clone();
        submission.send(async move {
            api::send_console(command::RemoveCluster { name: name.clone() }, &()).await?;
            toasts.show_success(format!("Removed {name}."));

            // If the form is editing the removed cluster, it is closed.
            clusters.edited.try_maybe_update(|edited| {
                (edited.take_if(|edited| edited.name == name).is_some(), ())
            });
            clusters.refetch();
            close();
            Ok(())
        });
    };

    let main = view! {
        <button type="button" class="button danger" data-testid="cluster-remove-confirm" on:click=remove>"Remove cluster"</button>
    };
    let content = view! {
        <p>{prose(&effect)}</p>
        <p class="soft">"Nothing changes in ZooKeeper. The audit log stays, and the recording expires as usual."</p>
        <div role="alert">{submission.error_view()}</div>
        {form_footer((), button("cluster-remove-cancel", "Cancel", close), main)}
    };
    card_dialog("Remove cluster", "cluster-removal", close, content)
}

/// Renders the other ways to start the console. They are shown as shell commands, because the
/// browser must not name files or start programs on the console's machine.
fn other_sources() -> impl IntoView {
    let card = |symbol: Icon, title: &'static str, body: &'static str, command: &'static str| {
        view! {
            <div class="panel">
                {icon(symbol)}
                <div>
                    <h2>{title}</h2>
                    <p class="soft">{body}</p>
                    <p><code>{command}</code> <CopyButton value=command.to_owned() what="command"/></p>
                </div>
            </div>
        }
    };

    view! {
        <div class="other-sources">
            {card(Icon::FOLDER, "Open a data directory", "Read snapshots and logs, without a server.", "zooscope open DIR")}
            {card(Icon::PLAY, "Try the demo", "A small shop with a stuck lock to release.", "zooscope demo")}
        </div>
    }
}
