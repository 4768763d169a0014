//! The undelivered alerts of one receiver, saved in the data folder.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::mpsc;
use zooscope_host::error_chain;
use zooscope_host::schema::DocumentSchema;
use zooscope_host::secret::sha256;
use zooscope_host::storage::write_atomic_unsynced;

use super::Receiver;
use super::message::Alert;

/// Each receiver has its own file.
pub(crate) const FILES: &str = "alerts-*.json";
pub(crate) const SCHEMA: DocumentSchema = DocumentSchema {
    steps: &[add_raised_at, add_optional_fields, add_optional_fields],
};
pub(super) const QUEUE_LENGTH: usize = 1_000;
/// Muted incidents are never resolved, so the oldest ones are forgotten.
const MAX_UNRESOLVED: usize = 5_000;

#[derive(Debug)]
pub(super) struct Outbox {
    file: PathBuf,
    state: State,
    incoming: mpsc::Receiver<Alert>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct State {
    pending: VecDeque<Alert>,
    /// The incidents whose opening may have reached the receiver, by cluster and number. The oldest first.
    unresolved: VecDeque<(String, u64)>,
}

impl Outbox {
    pub(super) fn open(
        data_dir: &Path,
        receiver: &Receiver,
        incoming: mpsc::Receiver<Alert>,
    ) -> Self {
        let file = data_dir.join(file_name(receiver));
        let state = SCHEMA.read_or_default(&file);

        Self {
            file,
            state,
            incoming,
        }
    }

    /// Waits for an alert.
    pub(super) async fn oldest(&mut self) -> Option<Alert> {
        if self.state.pending.is_empty() {
            let alert = self.incoming.recv().await?;
            self.state.pending.push_back(alert);
            self.save().await;
        }

        self.state.pending.front().cloned()
    }

    pub(super) async fn remove_oldest(&mut self) {
        if let Some(alert) = self.state.pending.pop_front()
            && alert.until.is_some()
        {
            let unresolved = &mut self.state.unresolved;
            unresolved.retain(|incident| !is_about(&alert, incident));
        }

        self.save().await;
    }

    /// Records that the oldest alert may have reached the receiver.
    pub(super) fn mark_oldest_as_sent(&mut self) {
        let Some(alert) = self.state.pending.front() else {
            return;
        };
        if alert.until.is_some() || self.is_unresolved(alert) {
            return;
        }

        let incident = (alert.cluster.clone(), alert.incident);
        if self.state.unresolved.len() >= MAX_UNRESOLVED {
            self.state.unresolved.pop_front();
        }
        self.state.unresolved.push_back(incident);
    }

    /// Whether the receiver may consider the incident of an alert open.
    pub(super) fn is_unresolved(&self, alert: &Alert) -> bool {
        let mut unresolved = self.state.unresolved.iter();
        unresolved.any(|incident| is_about(alert, incident))
    }

    /// Whether the alert opens an incident whose resolution already waits behind it.
    pub(super) fn is_outdated(&self, alert: &Alert) -> bool {
        let incident = (alert.cluster.clone(), alert.incident);
        let resolves = |later: &Alert| {
            later.until.is_some() && !later.is_unwatched && is_about(later, &incident)
        };

        alert.until.is_none() && self.state.pending.iter().any(resolves)
    }

    /// Saves the alerts that arrive until `work` is done.
    pub(super) async fn save_during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        loop {
            let has_room = self.state.pending.len() < QUEUE_LENGTH;
            tokio::select! {
                result = &mut work => return result,
                Some(alert) = self.incoming.recv(), if has_room => self.state.pending.push_back(alert),
            }
            self.save().await;
        }
    }

    pub(super) async fn save(&mut self) {
        while self.state.pending.len() < QUEUE_LENGTH
            && let Ok(alert) = self.incoming.try_recv()
        {
            self.state.pending.push_back(alert);
        }

        let file = self.file.clone();
        let json = SCHEMA.encode(&self.state);
        let written = tokio::task::spawn_blocking(move || write_atomic_unsynced(&file, &json));
        if let Ok(Err(error)) = written.await {
            let error = error_chain(&error);
            tracing::warn!(error, "cannot save the undelivered alerts");
        }
    }
}

/// Version 1 does not say when an alert was raised. The start of its incident is the closest time that it has.
fn add_raised_at(mut state: Value) -> Value {
    let pending = state.get_mut("pending").and_then(Value::as_array_mut);
    let alerts = pending.into_iter().flatten();
    for alert in alerts.filter_map(Value::as_object_mut) {
        let since = alert.get("since").cloned().unwrap_or_default();
        alert.insert("raised_at".to_owned(), since);
    }
    state
}

/// Version 2 has no `holder`. Version 3 has no `continued_by`, `ended_after` and `severity_reason`.
fn add_optional_fields(state: Value) -> Value {
    state
}

fn is_about(alert: &Alert, (cluster, incident): &(String, u64)) -> bool {
    alert.incident == *incident && alert.cluster == *cluster
}

/// Depends on the receiver's settings: after a change of the configuration, saved alerts must not reach another receiver.
fn file_name(receiver: &Receiver) -> String {
    let Receiver {
        url,
        format,
        types,
        min_severity,
        path,
        role,
        ..
    } = receiver;

    let path = path.as_ref().map(ToString::to_string);
    let identity = serde_json::json!([url.expose(), format, types, min_severity, path, role]);
    let hash = sha256(identity.to_string().as_bytes());
    FILES.replace('*', &hex::encode(&hash[..8]))
}
