//! The banners that appear on every page in four cases: there is no live data, the shown moment of
//! a data directory is uncertain, ZooKeeper has lost transactions, or the console is a standby.

use leptos::prelude::*;
use zooscope_protocol::cluster::files::Certainty;
use zooscope_protocol::cluster::notice;
use zooscope_protocol::fact::mirror_error::MirrorErrorCode;
use zooscope_protocol::{ClusterInfo, ClusterStatus, Timestamp};

use crate::components::{Icon, age, dynamic, icon, local_and_utc, local_seconds, prose, when};
use crate::connection_status::ConnectionStatus;
use crate::router::{CLUSTERS_PANEL, Route, Router};
use crate::state::{ClusterState, ConnectionState, CurrentUser, Stream};
use crate::text;

/// If the connection is made within this time, no outage is reported.
const GRACE_PERIOD_MS: u64 = 2_000;
/// A delay shorter than this is shown only in the top bar, because a banner would shift the page.
const SHORT_DELAY_MS: u64 = 10_000;

#[derive(Clone, Debug, PartialEq)]
struct Outage {
    title: &'static str,
    address: String,
    cause: String,
    since: Timestamp,
}

#[component]
pub(crate) fn OutageBanner() -> impl IntoView {
    let stream = expect_context::<Stream>();
    let cluster = expect_context::<ClusterState>();

    let outage = Memo::new(move |_| match stream.connection.get() {
        ConnectionState::Offline => {
            console_outage(stream, "This browser is offline", text::OFFLINE_CAUSE)
        }
        ConnectionState::Lost => {
            console_outage(stream, "The console is unreachable", text::LOST_CAUSE)
        }
        ConnectionState::Connecting => None,
        ConnectionState::Open => {
            zookeeper_outage(cluster.info.read().as_ref()?, stream.clock.present())
        }
    });

    // The title has its own memo, because screen readers announce it again whenever it is redrawn.
    let title = Memo::new(move |_| outage.read().as_ref().map(|outage| outage.title));

    let details = move || {
        let Outage {
            address,
            cause,
            since,
            ..
        } = outage.get()?;

        let last_known = (!cluster.unavailable.get()).then_some(text::LAST_KNOWN_STATE);

        Some(view! {
            " · " <span class="mono">{address}</span>
            " · since " <time class="num" title=local_and_utc(since)>{local_seconds(since)}</time>
            " (" {age(since)} ")"
            <span class="banner-cause">{prose(&cause)} " " {last_known}</span>
        })
    };

    let router = expect_context::<Router>();
    let user = expect_context::<CurrentUser>();
    let can_correct = move || {
        user.is_administrator()
            && cluster.unavailable.get()
            && !cluster.is_too_large()
            && stream.connection.get() == ConnectionState::Open
    };
    let link = move || view! { <a class="button small" href=move || Route::settings(&router.cluster(), CLUSTERS_PANEL).href()>"Manage clusters"</a> };

    dynamic(move || {
        let title = title.get()?;

        Some(view! {
            <section class="page-banner outage" aria-label="Outage" data-testid="outage">
                {icon(Icon::CRITICAL)}
                <p class="grow"><span class="strong" role="alert">{title}</span> {dynamic(details)}</p>
                {when(can_correct, link)}
            </section>
        })
    })
}

#[component]
pub(crate) fn RollbackBanner() -> impl IntoView {
    let cluster = expect_context::<ClusterState>();
    let rollback = Memo::new(move |_| cluster.info.read().as_ref()?.rollback);

    dynamic(move || {
        let rollback = rollback.get()?;

        Some(view! {
            <section class="page-banner" aria-label="Lost transactions" data-testid="rollback">
                {icon(Icon::WARN)}
                <p class="grow">
                    <span class="strong" role="alert">"ZooKeeper went back to an earlier state"</span>
                    " · noticed "
                    <time class="num" title=local_and_utc(rollback.at)>{local_seconds(rollback.at)}</time>
                    <span class="banner-cause">{notice::rollback(&rollback)}</span>
                </p>
            </section>
        })
    })
}

#[component]
pub(crate) fn StandbyBanner() -> impl IntoView {
    let router = expect_context::<Router>();
    let cluster = expect_context::<ClusterState>();
    let sender = Memo::new(move |_| cluster.info.read().as_ref()?.alert_sender.clone());

    dynamic(move || {
        let url = sender.get()?;
        let href = format!("{url}/c/{}/problems", router.cluster());

        Some(view! {
            <section class="page-banner standby" aria-label="Standby" data-testid="standby">
                {icon(Icon::INFO)}
                <p class="grow">
                    <span class="strong">"This console stands by."</span>
                    " Alerts come from " <a class="link" href=href rel="external">{url}</a>
                    ". A mute or a setting here does not stop them."
                </p>
            </section>
        })
    })
}

#[component]
pub(crate) fn CertaintyBanner() -> impl IntoView {
    let router = expect_context::<Router>();
    let cluster = expect_context::<ClusterState>();

    dynamic(move || {
        let ConnectionStatus::Files(Some(certainty)) = cluster.status.get() else {
            return None;
        };

        let files = cluster.info.read().as_ref().and_then(|info| info.files);
        let is_end = !router.is_rewound();
        let sentence = match certainty {
            _ if is_end && files.is_some_and(|files| files.ends_before_gap) => {
                text::LAST_GOOD_MOMENT
            }
            Certainty::Exact => return None,
            // Nearly all data directories end in an unconfirmed state, so that gets no banner. The
            // Overview mentions it.
            Certainty::NotConfirmed if is_end => return None,
            _ => certainty.explanation(),
        };

        Some(view! {
            <section class="page-banner" aria-label="Certainty" data-testid="certainty">
                {icon(Icon::WARN)}
                <p class="grow strong">{sentence}</p>
            </section>
        })
    })
}

fn console_outage(stream: Stream, title: &'static str, cause: &str) -> Option<Outage> {
    (stream.ms_since_heartbeat() >= GRACE_PERIOD_MS).then(|| Outage {
        title,
        address: window().location().host().unwrap_or_default(),
        cause: cause.to_owned(),
        since: stream.last_heartbeat(),
    })
}

fn zookeeper_outage(info: &ClusterInfo, now: Timestamp) -> Option<Outage> {
    let is_first_attempt = info.error.is_none() && info.since.millis_until(now) < GRACE_PERIOD_MS;
    let is_delay = info.error.as_ref().is_some_and(|error| {
        matches!(
            error.code(),
            MirrorErrorCode::FallingBehind
                | MirrorErrorCode::Throttled
                | MirrorErrorCode::Unresponsive
        )
    });
    let is_short_delay = is_delay && info.since.millis_until(now) < SHORT_DELAY_MS;
    let error_code = info.error.as_ref().map(|error| error.code());
    let is_refused_read = error_code == Some(MirrorErrorCode::SessionFailed);

    let (title, usual_cause) = match info.status {
        _ if info.files.is_some() => return None,
        ClusterStatus::Live | ClusterStatus::Scanning => return None,
        ClusterStatus::Connecting if is_first_attempt => return None,
        ClusterStatus::Stale if is_short_delay => return None,
        ClusterStatus::Failed if is_refused_read => ("Cannot read the tree", ""),
        ClusterStatus::Connecting | ClusterStatus::Failed => {
            ("Cannot connect to ZooKeeper", text::NO_ANSWER_CAUSE)
        }
        ClusterStatus::TooLarge => (text::TOO_LARGE, ""),
        ClusterStatus::Stale => ("No live data from ZooKeeper", text::NO_ANSWER_CAUSE),
        ClusterStatus::ReadOnly => ("ZooKeeper is read-only", text::READ_ONLY_CAUSE),
    };

    let error = info.error.as_ref().map(ToString::to_string);
    let cause = text::as_sentence(error.as_deref().unwrap_or(usual_cause));

    Some(Outage {
        title,
        address: info.connect.clone(),
        cause,
        since: info.since,
    })
}
