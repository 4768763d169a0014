//! The top bar: cluster, connection state, search and user menu.

use leptos::prelude::*;
use zooscope_protocol::cluster::notice;

use super::FrameDialogs;
use crate::app::cluster_switch::ClusterSwitch;
use crate::app::freeze::FreezeDialogState;
use crate::app::global_search::GlobalSearch;
use crate::app::navigation::brand;
use crate::app::user_menu::UserMenu;
use crate::components::{EnvironmentLabel, Icon, card_dialog, dynamic, elapsed, icon, prose, when};
use crate::connection_status::ConnectionStatus;
use crate::router::Router;
use crate::state::{ClusterState, Rewind, Stream, capabilities, is_first_start};
use crate::text;

/// The smallest difference between the browser's and the server's clock that is reported.
const MIN_REPORTED_SKEW_MS: i64 = 2_000;

#[component]
pub(crate) fn TopBar(
    freeze_dialog_state: FreezeDialogState,
    /// The message about an unknown cluster in the URL. Its stream is refused, which says nothing
    /// about the connection to the console.
    unknown_cluster: Memo<Option<String>>,
) -> impl IntoView {
    let stream = expect_context::<Stream>();
    let info = expect_context::<ClusterState>().info;
    let dialogs = expect_context::<FrameDialogs>();

    let read_only = Memo::new(move |_| {
        if stream.is_read_only() {
            return Some(text::READ_ONLY_ACTIONS);
        }
        if info.read().as_ref().is_some_and(|info| info.read_only) {
            return Some("This cluster is set to read-only: actions are disabled.");
        }

        // A source that has servers but allows no actions is ClickHouse Keeper. A data directory
        // allows no actions either, but needs no note.
        (capabilities().servers && !capabilities().actions).then_some(notice::KEEPER_ACTIONS)
    });

    let read_only_chip = |reason: &'static str| view! { <span class="chip live-only" title=reason>"read-only"</span> };

    let content = move || {
        view! {
            <div class="bar-state">
                <ClusterSwitch/>
                <EnvironmentLabel/>
                {when(move || unknown_cluster.read().is_none(), ConnectionIndicator)}
                <FallbackButton/>
                {unencrypted_button()}
                <RewindButton/>
                {dynamic(move || read_only.get().map(read_only_chip))}
            </div>
            <div class="bar-search"><GlobalSearch/></div>
        }
    };

    // On narrow screens this button is hidden, and the entry in the user menu remains.
    let invite_button = move || {
        view! {
            <button type="button" class="bar-button invite-button" data-testid="invite-button" on:click=move |_| dialogs.invite.set(true)>
                "Invite…"
            </button>
        }
    };

    view! {
        <header class="bar">
            {when(is_first_start, || view! { <p class="brand">{brand()}</p> })}
            {when(|| !is_first_start(), content)}
            <div class="bar-tools">
                {when(|| !is_first_start(), invite_button)}
                <UserMenu freeze_dialog_state/>
            </div>
        </header>
    }
}

/// Shows the age of the last scan, if the server has no recursive watches.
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

        let dialog = move || {
            let no_actions = (!capabilities().actions).then_some(notice::KEEPER_ACTIONS);
            let content = view! {
                <p>{prose(explanation)} " " {notice::FALLBACK_EFFECT}</p>
                <p>
                    "The last scan is " {scan_age()} " old. "
                    "While nothing is written to ZooKeeper, it counts as new and is not repeated. "
                    {no_actions}
                </p>
            };

            card_dialog(
                "Periodic scans",
                "fallback-dialog",
                move || is_open.set(false),
                content,
            )
        };

        Some(view! {
            <button
                type="button"
                class="chip fallback"
                title=text::plain(explanation)
                data-testid="fallback"
                on:click=move |_| is_open.set(true)
            >
                "scan" <span class="fallback-age">{scan_age()} " old"</span>
            </button>
            {when(move || is_open.get(), dialog)}
        })
    })
}

fn unencrypted_button() -> impl IntoView {
    const TITLE: &str = "Unencrypted password";

    let info = expect_context::<ClusterState>().info;
    let is_unencrypted = move || {
        info.read()
            .as_ref()
            .is_some_and(|info| info.has_unencrypted_password)
    };

    let is_open = RwSignal::new(false);
    let dialog = move || {
        let content = view! { <p>{notice::UNENCRYPTED_PASSWORD}</p> };
        card_dialog(
            TITLE,
            "unencrypted-dialog",
            move || is_open.set(false),
            content,
        )
    };

    when(is_unencrypted, move || {
        view! {
            <button
                type="button"
                class="chip fallback warn"
                title=notice::UNENCRYPTED_PASSWORD
                aria-label=TITLE
                data-testid="unencrypted"
                on:click=move |_| is_open.set(true)
            >
                {icon(Icon::WARN)} <span class="bar-label">{TITLE}</span>
            </button>
            {when(move || is_open.get(), dialog)}
        }
    })
}

#[component]
fn RewindButton() -> impl IntoView {
    let router = expect_context::<Router>();
    let rewind = expect_context::<Rewind>();
    let is_rewound = Memo::new(move |_| router.is_rewound());

    let press = move |_| {
        // The button is a toggle. `leave` returns `false` if the page is live, and the page is then
        // rewound to the current moment.
        if !rewind.leave() {
            rewind.open_present();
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
fn ConnectionIndicator() -> impl IntoView {
    let cluster = expect_context::<ClusterState>();
    let stream = expect_context::<Stream>();

    let class = move || match cluster.status.get() {
        status if status.is_delayed() => "state warn",
        ConnectionStatus::Live(_) => "state live",
        ConnectionStatus::Connecting
        | ConnectionStatus::ConnectingToZooKeeper
        | ConnectionStatus::Scanning { .. } => "state busy",
        ConnectionStatus::Past { .. }
        | ConnectionStatus::Thinned(_)
        | ConnectionStatus::Files(_) => "state",
        ConnectionStatus::Stale { .. } | ConnectionStatus::ReadOnly => "state warn",
        ConnectionStatus::Offline
        | ConnectionStatus::Disconnected(_)
        | ConnectionStatus::Failed(_)
        | ConnectionStatus::TooLarge(_) => "state critical",
    };

    let hint = move || {
        let mut description = cluster.status.get().description();
        // Reading the clock makes the tooltip update once a second.
        stream.clock.present();
        let skew = stream.clock.skew();
        if skew.abs() > MIN_REPORTED_SKEW_MS {
            description.push('\n');
            description.push_str(&text::skew(skew));
        }
        description
    };

    // Screen readers should announce only changes of the connection state, not each change of its
    // age.
    let announcement = Memo::new(move |_| match cluster.status.get() {
        status @ ConnectionStatus::Live(_) => text::capitalized(status.name()),
        ConnectionStatus::Scanning { .. } => "Loading all znodes".to_owned(),
        other => other.description(),
    });

    view! {
        <span class=class title=hint data-testid="connection-state" data-state=move || cluster.status.get().name()>
            <span class="dot" aria-hidden="true"></span>
            <span class="num" aria-hidden="true">{dynamic(move || text::capitalized(&cluster.status.get().label()))}</span>
            <span class="hidden-label" role="status" aria-label="Connection">{announcement}</span>
        </span>
    }
}
