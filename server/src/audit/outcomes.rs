//! Writes the outcomes of actions. An action cannot be undone just because its outcome cannot be
//! written, for example on a full disk, so the outcome waits in a queue in memory. The queue stays
//! short, because no action starts while the log is unwritable.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;
use zooscope_host::{error_chain, failpoint, tasks};
use zooscope_protocol::ZnodePath;
use zooscope_protocol::action::audit::{AuditDetail, AuditEntry, AuditOutcome};
use zooscope_protocol::fact::Statement;

use super::snapshot::load_snapshots;
use super::store::{PendingOutcome, Store};
use super::{AuditError, AuditLog, snapshot_entry};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

impl AuditLog {
    /// Records how an action ended, now or as soon as the log is writable. The znodes in
    /// `unchanged` are removed from the action's snapshots.
    /// Returns whether the outcome is written already.
    pub async fn conclude_action(
        &self,
        action: &AuditEntry,
        outcome: AuditOutcome,
        detail: Option<Statement<AuditDetail>>,
        created: Option<&ZnodePath>,
        unchanged: BTreeSet<ZnodePath>,
    ) -> bool {
        let entry = self.outcome_entry(action, outcome, detail, created);
        let pending = PendingOutcome { entry, unchanged };
        let write = move |store: &Store| {
            store.pending_outcomes.lock().push_back(pending);
            write_pending(store)
        };

        let result = self.run_blocking(write).await;
        if let Err(error) = &result {
            tracing::error!(audit_id = action.audit_id, error = %error_chain(error), "an outcome is not in the audit log yet");
        }
        result.is_ok()
    }

    /// Writes the queued outcomes. Fails if the log still lacks the outcome of a finished action.
    pub async fn write_pending_outcomes(&self) -> Result<(), AuditError> {
        self.run_blocking(write_pending).await
    }

    /// Writes the queued outcomes, probes the disk, and sets the log aside on request. Runs until
    /// the server stops. Outcomes that are still unwritten at that point are determined after the
    /// next start.
    pub async fn maintain(self, stop: CancellationToken) {
        let mut probed_at = Instant::now();

        while !stop.is_cancelled() {
            stop.run_until_cancelled(tokio::time::sleep(RETRY_INTERVAL))
                .await;
            failpoint::reach("audit-upkeep").await;

            if let Err(error) = self.run_blocking(Store::look_after_file).await {
                tracing::error!(error = %error_chain(&error), "cannot set the audit log aside");
            }

            if probed_at.elapsed() >= PROBE_INTERVAL {
                probed_at = Instant::now();
                let store = self.store.clone();
                tasks::run_blocking(move || store.probe()).await;
            }

            // An error is ignored here, because the first failed attempt was already logged.
            self.write_pending_outcomes().await.ok();
        }
    }
}

fn write_pending(store: &Store) -> Result<(), AuditError> {
    let mut pending = store.pending_outcomes.lock();
    while let Some(outcome) = pending.front() {
        discard_unchanged(store, outcome)?;
        store.append(outcome.entry.clone(), &[])?;
        pending.pop_front();
    }
    Ok(())
}

/// Removes the unchanged znodes from an action's snapshots. It does so by saving the other znodes
/// again, because only an action's newest snapshots count.
fn discard_unchanged(store: &Store, outcome: &PendingOutcome) -> Result<(), AuditError> {
    let PendingOutcome { entry, unchanged } = outcome;
    if unchanged.is_empty() {
        return Ok(());
    }

    let snapshots = load_snapshots(&store.writer.lock(), &entry.audit_id);
    let mut snapshots = snapshots.map_err(store.database_error("read"))?;
    let count = snapshots.len();
    snapshots.retain(|snapshot| !unchanged.contains(&snapshot.path));
    if snapshots.len() == count {
        return Ok(());
    }

    store.append(snapshot_entry(entry.clone(), &snapshots), &snapshots)
}
