//! The newest sample of the servers, and the verdict about it.

use leptos::prelude::*;
use zooscope_protocol::cluster::ensemble::{Ensemble, EnsembleHealth, EnsembleServer, ServerRole};
use zooscope_protocol::finding::CheckTopic;
use zooscope_protocol::{FindingCode, Timestamp};

use crate::components::{Icon, icon};
use crate::format::server_labels;
use crate::state::{Stream, ViewHandle, use_view, views};

/// The highest age of a sample that is still shown. Older samples say nothing about the present.
const MAX_AGE_MS: u64 = 10_000;
const SERIES_CLASSES: [&str; 8] = [
    "series-1",
    "series-2",
    "series-3",
    "series-4",
    "series-1 dashed",
    "series-2 dashed",
    "series-3 dashed",
    "series-4 dashed",
];

pub(crate) const UNKNOWN_HEALTH: &str = "ZooKeeper's health is unknown.";

#[derive(Clone, Copy)]
pub(crate) struct Health {
    stream: Stream,
    view: ViewHandle<Ensemble>,
}

/// The label and the colour of a server, which are the same on its card and in the charts.
#[derive(Clone, PartialEq)]
pub(crate) struct ServerKey {
    pub(crate) name: String,
    pub(crate) label: String,
    pub(crate) class: &'static str,
}

/// The colour, the icon and the word for a state.
#[derive(Clone, Copy)]
pub(crate) struct Status {
    pub(crate) class: &'static str,
    pub(crate) symbol: Icon,
    pub(crate) label: &'static str,
}

impl Health {
    pub(crate) fn follow() -> Self {
        Self {
            stream: expect_context(),
            view: use_view(|| views::Ensemble),
        }
    }

    pub(crate) fn view(self) -> ViewHandle<Ensemble> {
        self.view
    }

    /// Reads the newest sample, or returns `None` if it is too old. Reactive.
    pub(crate) fn with<T>(self, read: impl FnOnce(&Ensemble) -> T) -> Option<T> {
        let now = Timestamp(self.stream.clock.now());
        self.view.read_current(|ensemble| {
            let is_recent = ensemble.at?.millis_until(now) <= MAX_AGE_MS;
            is_recent.then(|| read(ensemble))
        })?
    }

    /// Returns the label and colour of each server, even if the sample is old. Reactive.
    pub(crate) fn keys(self) -> Vec<ServerKey> {
        self.view.read(server_keys).unwrap_or_default()
    }

    /// Renders the label with the ensemble's overall health. Reactive.
    pub(crate) fn pill(self) -> AnyView {
        let health = self.with(|ensemble| ensemble.health);
        let may_serve = self.with(Ensemble::may_serve_others) == Some(true);
        let (class, symbol, label) = match health {
            Some(EnsembleHealth::Healthy) => ("ok", Icon::CHECK, "Healthy"),
            Some(EnsembleHealth::Degraded) => ("warn", Icon::WARN, "Degraded"),
            Some(EnsembleHealth::Down) if may_serve => ("critical", Icon::CRITICAL, "No session"),
            Some(EnsembleHealth::Down) => ("critical", Icon::CRITICAL, "Unavailable"),
            Some(EnsembleHealth::PartlyKnown) => ("unknown", Icon::UNKNOWN, "Partly monitored"),
            Some(EnsembleHealth::Unknown) => ("unknown", Icon::UNKNOWN, "Not monitored"),
            None => ("unknown", Icon::UNKNOWN, "Unknown"),
        };

        view! { <span class=format!("pill {class}")>{icon(symbol)} {label}</span> }.into_any()
    }
}

pub(crate) fn series_class(index: usize) -> &'static str {
    SERIES_CLASSES[index % SERIES_CLASSES.len()]
}

/// Returns the label and colour of each server, in the order of `ensemble.servers`.
pub(crate) fn server_keys(ensemble: &Ensemble) -> Vec<ServerKey> {
    let labels = server_labels(&ensemble.servers);
    let key = |(index, (server, label)): (usize, (&EnsembleServer, String))| ServerKey {
        name: server.name.clone(),
        label,
        class: series_class(index),
    };

    let servers = ensemble.servers.iter().zip(labels);
    servers.enumerate().map(key).collect()
}

pub(crate) fn server_status(ensemble: &Ensemble, server: &EnsembleServer) -> Status {
    let do_trees_differ = ensemble.findings.iter().any(|finding| {
        matches!(
            finding.code(),
            FindingCode::ServersDisagree | FindingCode::DigestMismatch
        )
    });

    // A server without lag is not called "In sync" while the servers are known to hold different
    // trees.
    let (class, symbol, label) = match (server.role, server.lag_ms) {
        (ServerRole::Unknown, _) => ("unknown", Icon::UNKNOWN, "Not monitored"),
        (ServerRole::Removed, _) => ("unknown", Icon::UNKNOWN, "Not counted"),
        (role, _) if role.is_out() => ("warn", Icon::WARN, "Out of service"),
        (_, Some(0)) if do_trees_differ => ("ok", Icon::CHECK, "Serving"),
        (_, Some(0)) => ("ok", Icon::CHECK, "In sync"),
        (_, Some(_)) if ensemble.has_failed(CheckTopic::Servers) => ("warn", Icon::WARN, "Behind"),
        _ => ("ok", Icon::CHECK, "Serving"),
    };
    Status {
        class,
        symbol,
        label,
    }
}
