//! The clusters of the console, and the form that adds one. It is the first screen while no cluster is reachable.

mod draft;
mod form;
mod test_result;

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::cluster_settings::{
    ClusterList, ClusterOrigin, ClusterSettings, ListedCluster,
};
use zooscope_protocol::request::ClusterSettingsRequest;
use zooscope_protocol::{ClusterInfo, ClusterStatus};

use self::form::cluster_form;
use crate::api;
use crate::components::{
    CopyButton, Icon, Submission, button, card_dialog, dynamic, empty_state, environment_label,
    error_message, form_footer, icon, level_mark, prose, skeleton, when, wrapping_code,
};
use crate::format::Level;
use crate::memo::memo;
use crate::router::{Page, Route};
use crate::state::{ClusterState, CurrentUser, Fetch, Toasts, is_first_start, use_fetch};
use crate::text;

const REFRESH_INTERVAL: Duration = Duration::from_secs(2);
const HIDES_SAVED: &str = "This console was started with `--zookeeper`. A cluster that you add stays saved, but the next such start hides it.";

#[derive(Clone, Copy)]
struct Clusters {
    list: Fetch<ClusterList>,
    summaries: Fetch<Vec<ClusterInfo>>,
    /// `None` while the form adds a cluster.
    edited: RwSignal<Option<ClusterSettings>>,
    /// The cluster whose removal is to be confirmed.
    removal: RwSignal<Option<String>>,
}

impl Clusters {
    fn summary(self, name: &str) -> Option<ClusterInfo> {
        self.summaries
            .last_value(|all| all.iter().find(|cluster| cluster.name == name).cloned())?
    }

    fn refetch(self) {
        self.list.refetch();
        self.summaries.refetch();
    }
}

pub(crate) fn clusters_page() -> AnyView {
    let user = expect_context::<CurrentUser>();
    let is_allowed = memo(move |_| user.session().map(|_| user.is_administrator()));

    dynamic(move || match is_allowed.get() {
        None => skeleton(4),
        Some(false) => empty_state(
            Icon::SHIELD,
            "For administrators",
            "Ask one to add or change a cluster.",
        ),
        Some(true) => untrack(administration),
    })
    .into_any()
}

fn administration() -> AnyView {
    let user = expect_context::<CurrentUser>();
    let clusters = Clusters {
        list: use_fetch(
            move || Some(user.version()),
            |_| api::read_console(&ClusterSettingsRequest {}),
        ),
        summaries: use_fetch(move || Some(user.version()), |_| api::clusters()),
        edited: RwSignal::new(None),
        removal: RwSignal::new(None),
    };

    clusters.summaries.refresh_every(REFRESH_INTERVAL, || true);

    let list = memo(move |_| clusters.list.last_value(ClusterList::clone));
    let can_edit = memo(move |_| {
        list.read()
            .as_ref()
            .is_some_and(|list| list.refusal.is_none())
    });

    // Why the default address does not work, if the console has no other cluster.
    let info = expect_context::<ClusterState>().info;
    let first_error = memo(move |_| {
        let error = info.get()?.error?;
        is_first_start().then(|| error.to_string())
    });
    let is_first = move || first_error.read().is_some();

    let head = move || match (list.get(), first_error.get()) {
        (_, Some(error)) => first_start_head(&error),
        (Some(list), None) => cluster_list(&list, clusters),
        (None, None) => skeleton(4),
    };

    let form = move || {
        let edited = clusters.edited.get();
        can_edit
            .get()
            .then(|| untrack(|| cluster_form(edited, clusters)))
    };

    view! {
        <section class="page scrolls" aria-label="Clusters" data-testid="clusters-page">
            <div class="clusters" class:first-start=is_first>
                {dynamic(move || clusters.list.error().map(|error| error_message(&error.message())))}
                {dynamic(head)}
                {dynamic(form)}
                {when(is_first, other_sources)}
            </div>
        </section>
        {dynamic(move || clusters.removal.get().map(|name| removal_dialog(name, clusters)))}
    }
    .into_any()
}

fn first_start_head(error: &str) -> AnyView {
    view! {
        <h1>"Connect to ZooKeeper"</h1>
        <p class="cluster-note" data-testid="default-cluster">{level_mark(Level::Warn)} <span>{prose(error)}</span></p>
    }
    .into_any()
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

    view! { <h1 class="page-title">"Clusters"</h1> <ul class="panel">{rows.collect_view()}</ul> {refusal} }.into_any()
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

    let summary = memo(move |_| {
        if !is_used {
            return None;
        }

        clusters.summary(&settings.read_value().name)
    });
    let state = move || {
        let (class, label) = match summary.get() {
            _ if !is_used => ("pill", "Not used"),
            Some(summary) if summary.status == ClusterStatus::Live => ("pill ok", "Live"),
            Some(summary) if summary.is_unreachable() => ("pill critical", "Not connected"),
            Some(summary) if summary.status == ClusterStatus::TooLarge => {
                ("pill critical", "Too large")
            }
            Some(summary)
                if matches!(
                    summary.status,
                    ClusterStatus::Stale | ClusterStatus::ReadOnly
                ) =>
            {
                ("pill warn", "Not live")
            }
            _ => ("pill", "Connecting"),
        };
        view! { <span class=class>{label}</span> }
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
                {can_edit.then(|| button("cluster-edit", "Edit", move || clusters.edited.set(Some(settings.get_value()))))}
                {button("cluster-remove", "Remove…", move || clusters.removal.set(Some(settings.get_value().name)))}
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
            api::remove_accepted_patterns(&name).await?;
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
            api::remove_cluster(&name).await?;
            toasts.show_success(format!("Removed {name}."));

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

/// These are commands, because the browser may neither name files nor start programs on the console's machine.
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
