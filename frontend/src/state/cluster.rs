//! The cluster of the current page.

use leptos::prelude::*;
use zooscope_protocol::cluster::files::{Certainty, OpeningStage};
use zooscope_protocol::cluster::notice;
use zooscope_protocol::fact::gap::KeptHolds;
use zooscope_protocol::{ClusterInfo, ClusterStatus, Permission};

use crate::connection_status::ConnectionStatus;
use crate::state::stream::{ClusterUnavailable, use_recorded_status};
use crate::state::{ConnectionState, CurrentUser, Permissions, Rewind, Stream, use_view, views};
use crate::text;
use crate::timeline::TimeRange;

#[derive(Clone, Copy)]
pub(crate) struct ClusterState {
    pub(crate) status: Memo<ConnectionStatus>,
    pub(crate) info: Memo<Option<ClusterInfo>>,
    /// Whether the mirror has no tree yet.
    pub(crate) unavailable: Memo<bool>,
    /// Whether the page shows live or fully recorded data. Only then may it say that something does
    /// not exist.
    pub(crate) has_evidence: Memo<bool>,
    /// Whether subtrees were left out at the shown moment.
    pub(crate) lacks_subtrees: Memo<bool>,
    /// Why actions are disabled; `None` if they are enabled.
    pub(crate) disabled_reason: Memo<Option<String>>,
    /// Whether the user may start a draft. A delay or a lost connection does not forbid that, and
    /// only keeps the draft from being saved.
    pub(crate) allows_drafts: Memo<bool>,
    permissions: Permissions,
}

impl ClusterState {
    pub(crate) fn follow(
        stream: Stream,
        rewind: Rewind,
        user: CurrentUser,
        name: Signal<String>,
    ) -> Self {
        let view = use_view(|| views::Status);
        let info = Memo::new(move |_| view.read(ClusterInfo::clone));
        follow_source(stream, info);

        let recorded = use_recorded_status();
        let kept = recorded.select(|info| info.thinned);
        let status = Memo::new(move |_| {
            connection_status(stream, rewind, &name.get(), info.get().as_ref(), kept.get())
        });

        let allows_drafts = Memo::new(move |_| allows_drafts(stream, user, status.get()));
        let disabled_reason = Memo::new(move |_| disabled_reason(stream, user, status.get()));

        let unavailable = Memo::new(move |_| {
            let has_tree = matches!(
                info.read().as_ref().map(|info| info.status),
                Some(ClusterStatus::Live | ClusterStatus::Stale | ClusterStatus::ReadOnly)
            );
            !has_tree && rewind.moment().is_none()
        });

        let has_evidence = Memo::new(move |_| {
            matches!(
                status.get(),
                ConnectionStatus::Live(_)
                    | ConnectionStatus::Past { in_gap: false }
                    | ConnectionStatus::Files(Some(
                        Certainty::Exact | Certainty::TimeOccursTwice | Certainty::NotConfirmed
                    ))
            )
        });

        let lacks_subtrees = Memo::new(move |_| {
            let lacks = |info: &ClusterInfo| info.has_left_out_subtrees;
            let known = recorded.read(lacks).or_else(|| view.read(lacks));
            known.unwrap_or_default()
        });

        provide_context(ClusterUnavailable(unavailable));
        Self {
            status,
            info,
            unavailable,
            has_evidence,
            lacks_subtrees,
            disabled_reason,
            allows_drafts,
            permissions: expect_context(),
        }
    }

    /// Why the user cannot execute this action now. Reactive.
    pub(crate) fn action_disabled_reason(
        self,
        path: &str,
        permission: Permission,
    ) -> Option<String> {
        self.disabled_reason
            .get()
            .or_else(|| self.permissions.disabled_reason(path, permission))
    }

    /// Why the user cannot create znodes at any path. A short outage is no reason, because it may
    /// end before the form is filled in. Reactive.
    pub(crate) fn creation_disabled_reason(self) -> Option<String> {
        match self.allows_drafts.get() {
            true => self.permissions.viewer_reason(),
            false => self.disabled_reason.get(),
        }
    }

    /// Whether another console of the group sends the alerts. Reactive.
    pub(crate) fn is_standby(self) -> bool {
        self.info
            .read()
            .as_ref()
            .is_some_and(|info| info.alert_sender.is_some())
    }

    /// Whether ZooKeeper would not start from the shown files, or would lose transactions.
    /// Reactive.
    pub(crate) fn has_start_problem(self) -> bool {
        let files = self.info.read().as_ref().and_then(|info| info.files);
        files.is_some_and(|files| files.has_start_problem)
    }

    /// Returns how far the console has got with reading a data directory, or `None` if it is not
    /// reading one. Reactive.
    pub(crate) fn opening_stage(self) -> Option<OpeningStage> {
        Some(self.info.read().as_ref()?.opening.as_ref()?.stage)
    }

    /// Returns which holds the recording has kept for the shown moment, if that moment was
    /// *thinned*: its short holds were removed to save space. Reactive.
    pub(crate) fn thinned(self) -> Option<KeptHolds> {
        match *self.status.read() {
            ConnectionStatus::Thinned(kept) => Some(kept),
            _ => None,
        }
    }

    /// Whether the page shows only the last known state. A thinned moment does not count as
    /// outdated, because what it shows is true, only incomplete. Reactive.
    pub(crate) fn is_outdated(self) -> bool {
        !self.has_evidence.get() && self.thinned().is_none()
    }

    /// Whether the page shows the present of a tree that does not fit into the console's memory.
    /// Reactive.
    pub(crate) fn is_too_large(self) -> bool {
        matches!(*self.status.read(), ConnectionStatus::TooLarge(_))
    }

    /// Whether the page has data to show, but only the last known state. Reactive.
    pub(crate) fn is_stale(self) -> bool {
        self.is_outdated() && !self.unavailable.get()
    }
}

/// Whether actions would be allowed once a temporary connection problem is over.
fn allows_drafts(stream: Stream, user: CurrentUser, status: ConnectionStatus) -> bool {
    let once_connected = match status {
        ConnectionStatus::Offline
        | ConnectionStatus::Connecting
        | ConnectionStatus::Disconnected(_)
        | ConnectionStatus::Stale { .. } => ConnectionStatus::Live(0),
        other => other,
    };
    disabled_reason(stream, user, once_connected).is_none()
}

/// Why no action is possible now. Reactive.
fn disabled_reason(stream: Stream, user: CurrentUser, status: ConnectionStatus) -> Option<String> {
    match status {
        ConnectionStatus::Live(_) if stream.is_read_only() => {
            Some(text::READ_ONLY_ACTIONS.to_owned())
        }
        ConnectionStatus::Live(_) if !stream.capabilities.get().actions => {
            Some(notice::KEEPER_ACTIONS.to_owned())
        }
        ConnectionStatus::Live(_) => {
            let reason = user.freeze_reason()?;
            let reason = reason.trim_end_matches('.');
            Some(format!("All actions are stopped. {reason}."))
        }
        ConnectionStatus::Files(_) => Some(text::FILES_ACTIONS.to_owned()),
        ConnectionStatus::Past { .. } | ConnectionStatus::Thinned(_) => {
            Some(text::PAST_ACTIONS.to_owned())
        }
        other => {
            let state = other.label();
            Some(format!("Not available while the connection is “{state}”."))
        }
    }
}

/// Copies the capabilities and the period of the files from the cluster's status. They keep their
/// values while there is no status, for example at a moment before the files begin.
fn follow_source(stream: Stream, info: Memo<Option<ClusterInfo>>) {
    Effect::new(move || {
        if let Some(info) = &*info.read() {
            let period = info.files.map(|files| TimeRange {
                from: files.from,
                to: files.until,
            });
            stream.clock.set_files(period);

            if stream.capabilities.get_untracked() != info.capabilities {
                stream.capabilities.set(info.capabilities);
            }
        }
    });
}

fn connection_status(
    stream: Stream,
    rewind: Rewind,
    name: &str,
    info: Option<&ClusterInfo>,
    kept: Option<KeptHolds>,
) -> ConnectionStatus {
    match stream.connection.get() {
        ConnectionState::Offline => return ConnectionStatus::Offline,
        ConnectionState::Connecting => return ConnectionStatus::Connecting,
        ConnectionState::Lost => {
            return ConnectionStatus::Disconnected(stream.ms_since_heartbeat());
        }
        ConnectionState::Open => {}
    }

    let files = info.and_then(|info| info.files);
    let is_opening = info.is_some_and(|info| info.opening.is_some());
    if files.is_some() || is_opening || stream.clock.files().is_some() {
        return ConnectionStatus::Files(files.map(|files| files.certainty));
    }

    // The past can also be viewed without ZooKeeper.
    if let Some(moment) = stream.clock.moment.get() {
        let in_gap = rewind.gap_at(moment).is_some();
        let kept = kept.filter(|_| !in_gap);
        return kept.map_or(ConnectionStatus::Past { in_gap }, ConnectionStatus::Thinned);
    }

    let Some(info) = info else {
        return ConnectionStatus::Connecting;
    };

    let stale_ms = stream
        .heartbeat(name)
        .and_then(|heartbeat| heartbeat.stale_ms);

    // The time since the last heartbeat is added, because the data also ages while the console is
    // silent.
    let age = stale_ms.map(|stale_ms| stale_ms + stream.ms_since_heartbeat());

    let error = info.error.as_ref().map(ToString::to_string);
    match info.status {
        ClusterStatus::Connecting => ConnectionStatus::ConnectingToZooKeeper,
        ClusterStatus::Scanning => ConnectionStatus::Scanning {
            read: info.znodes,
            total: info.expected,
        },
        ClusterStatus::Live => ConnectionStatus::Live(age.unwrap_or(0)),
        ClusterStatus::Stale => ConnectionStatus::Stale {
            age_ms: age,
            cause: text::as_sentence(error.as_deref().unwrap_or(text::NO_ANSWER_CAUSE)),
        },
        ClusterStatus::ReadOnly => ConnectionStatus::ReadOnly,
        ClusterStatus::Failed => ConnectionStatus::Failed(error.unwrap_or_default()),
        ClusterStatus::TooLarge => ConnectionStatus::TooLarge(error.unwrap_or_default()),
    }
}
