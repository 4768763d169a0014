//! Placeholders for missing content.

use leptos::prelude::*;
use zooscope_protocol::cluster::notice;

use crate::api::ApiError;
use crate::components::{Icon, button, dynamic, prose, sized_icon};
use crate::connection_status::ConnectionStatus;
use crate::router::{RECIPES_PANEL, Route, Router};
use crate::state::{ClusterState, Subscription, shows_files};
use crate::text;

/// The state of a list: loading, empty, or with rows. Keep it in a memo, so that the list is not
/// redrawn whenever a row changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ListState {
    Loading,
    Empty,
    /// The list is empty because nothing matches the filter.
    NoMatch,
    Rows,
}

impl ListState {
    /// Returns the state of a list that has `row_count` rows from `view`. Reactive.
    pub(crate) fn of(view: Subscription, row_count: usize) -> Self {
        match row_count {
            _ if !view.is_ready() => Self::Loading,
            0 => Self::Empty,
            _ => Self::Rows,
        }
    }

    pub(crate) fn filtered_if(self, has_filter: bool) -> Self {
        match self {
            Self::Empty if has_filter => Self::NoMatch,
            state => state,
        }
    }
}

/// The state of the page of one lock, queue, session or znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DetailState {
    Loading,
    Missing,
    Found,
}

impl DetailState {
    pub(crate) fn follow<T: Send + Sync + 'static>(
        view: Subscription,
        object: Memo<Option<T>>,
    ) -> Memo<Self> {
        Memo::new(move |_| match *object.read() {
            _ if !view.is_ready() => Self::Loading,
            None => Self::Missing,
            Some(_) => Self::Found,
        })
    }
}

pub(crate) fn empty_state(
    icon: Icon,
    title: impl Into<String>,
    body: impl Into<String>,
) -> AnyView {
    empty_state_with(icon, title, body, ().into_any())
}

/// Says that something does not exist in the cluster, if the console can know that.
pub(crate) fn absence_state(icon: Icon, title: &'static str, body: impl Into<String>) -> AnyView {
    let body = body.into();
    with_evidence(move || empty_state(icon, title, body.clone()))
}

/// Like [`absence_state`], for a section of a page.
pub(crate) fn absence_note(text: &'static str) -> AnyView {
    let cluster = expect_context::<ClusterState>();

    dynamic(move || {
        footnote(if cluster.has_evidence.get() {
            text
        } else if shows_files() {
            text::UNCERTAIN_MOMENT
        } else if cluster.thinned().is_some() {
            text::THINNED_NOTE
        } else {
            text::NO_EVIDENCE_NOTE
        })
    })
    .into_any()
}

/// Renders a note about the parts of the cluster that the live mirror cannot show.
pub(crate) fn blind_spots() -> AnyView {
    let cluster = expect_context::<ClusterState>();
    let notes = Memo::new(move |_| {
        let info = cluster.info.read();
        let info = info.as_ref()?;
        let private = info.has_private_znodes.then_some(notice::PRIVATE_ZNODES);
        let left_out = cluster
            .lacks_subtrees
            .get()
            .then_some(notice::LEFT_OUT_SUBTREES);
        let scans = info.fallback.map(|_| notice::FALLBACK_EFFECT);

        let notes: Vec<&str> = [private, left_out, scans].into_iter().flatten().collect();
        (!notes.is_empty()).then(|| notes.join(" "))
    });

    let note = |notes: String| view! { <p class="quiet footnote blind-spots" data-testid="blind-spots">{notes}</p> };
    dynamic(move || notes.get().map(note)).into_any()
}

/// Renders `claim`, a statement that something does not exist, only if the page has live or fully
/// recorded data to support it. Otherwise it says why the console cannot know.
fn with_evidence(claim: impl Fn() -> AnyView + Send + 'static) -> AnyView {
    let cluster = expect_context::<ClusterState>();

    dynamic(move || {
        if cluster.has_evidence.get() {
            view! { {claim()} {blind_spots()} }.into_any()
        } else if cluster.unavailable.get() {
            loading_state_of(|| None, 6)
        } else if shows_files() {
            empty_state(Icon::WARN, "Unknown", text::UNCERTAIN_MOMENT)
        } else if let Some(kept) = cluster.thinned() {
            empty_state(
                Icon::WARN,
                "Unknown: this time was thinned out",
                kept.explanation(),
            )
        } else {
            empty_state(Icon::WARN, "No live data", text::NO_EVIDENCE_BODY)
        }
    })
    .into_any()
}

/// Renders the placeholder for empty content. `next_step` is a link or a button below the text.
pub(super) fn empty_state_with(
    icon: Icon,
    title: impl Into<String>,
    body: impl Into<String>,
    next_step: AnyView,
) -> AnyView {
    view! {
        <div class="empty" data-testid="empty">
            {sized_icon(icon, "28")}
            <p class="strong">{title.into()}</p>
            <p class="soft">{body.into()}</p>
            {next_step}
        </div>
    }
    .into_any()
}

pub(crate) fn no_matches(key: &'static str) -> AnyView {
    let router = expect_context::<Router>();
    with_evidence(move || {
        let clear = button("clear-filter", "Clear filter", move || {
            router.set_query(key, "");
        });
        empty_state_with(
            Icon::SEARCH,
            "No results",
            "Nothing matches this filter.",
            clear,
        )
    })
}

/// Renders the placeholder for an empty list of locks or queues.
pub(crate) fn nothing_detected(icon: Icon, title: &'static str, body: &'static str) -> AnyView {
    let router = expect_context::<Router>();
    with_evidence(move || {
        let href = move || Route::settings(&router.cluster(), RECIPES_PANEL).href();
        let link = view! { <a class="link" href=href>"Supported recipes and your settings"</a> };
        empty_state_with(icon, title, body, link.into_any())
    })
}

pub(crate) fn footnote(text: impl Into<String>) -> AnyView {
    view! { <p class="quiet footnote">{text.into()}</p> }.into_any()
}

pub(crate) fn error_note(error: &ApiError) -> AnyView {
    view! { <p class="quiet footnote">{prose(&error.message())}</p> }.into_any()
}

pub(crate) fn skeleton(rows: usize) -> AnyView {
    let row = |index: usize| {
        let class = ["bone wide", "bone", "bone narrow"][index % 3];
        view! { <div class="skeleton-row"><span class=class></span><span class="bone narrow"></span></div> }
    };

    view! {
        <div class="skeleton" aria-busy="true" aria-label="Loading" role="status">
            {(0..rows).map(row).collect_view()}
        </div>
    }
    .into_any()
}

pub(crate) fn error_state(title: impl Into<String>, body: impl Into<String>) -> AnyView {
    view! {
        <div class="empty" role="alert" data-testid="notice">
            <span class="mark warn">{sized_icon(Icon::WARN, "28")}</span>
            <p class="strong">{title.into()}</p>
            <p class="soft">{prose(&body.into())}</p>
        </div>
    }
    .into_any()
}

/// Shows an error, the state of the cluster or a skeleton.
pub(crate) fn loading_state(view: Subscription, rows: usize) -> AnyView {
    loading_state_of(move || view.refusal(), rows)
}

pub(crate) fn loading_state_of(
    refusal: impl Fn() -> Option<String> + Send + Sync + 'static,
    rows: usize,
) -> AnyView {
    let cluster = expect_context::<ClusterState>();

    dynamic(move || {
        if let Some(error) = refusal() {
            return error_state("This view is not available", error);
        }

        match cluster.status.get() {
            ConnectionStatus::Failed(error) => error_state("Cannot read this cluster", error),
            ConnectionStatus::TooLarge(error) => error_state(text::TOO_LARGE, error),
            ConnectionStatus::Scanning { read, total } => scan_progress(read, total),
            ConnectionStatus::ConnectingToZooKeeper => empty_state(
                Icon::SEARCH,
                "Connecting to ZooKeeper",
                text::CONNECTING_BODY,
            ),
            _ => skeleton(rows),
        }
    })
    .into_any()
}

fn scan_progress(read: u64, total: u64) -> AnyView {
    let share = if total == 0 {
        0.0
    } else {
        (read as f64 / total as f64).min(1.0) * 100.0
    };

    view! {
        <div class="empty" data-testid="scanning">
            {sized_icon(Icon::SEARCH, "28")}
            <p class="strong">"Loading all znodes"</p>
            <div
                class="meter"
                role="progressbar"
                aria-valuemin="0"
                aria-valuemax="100"
                aria-valuenow=format!("{share:.0}")
            >
                <span style:width=format!("{share:.1}%")></span>
            </div>
            <p class="soft num">{ConnectionStatus::Scanning { read, total }.description()}</p>
        </div>
    }
    .into_any()
}
