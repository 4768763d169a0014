//! Finds out the outcome of an action whose reply was lost, or that a crash has interrupted. The
//! evidence is in ZooKeeper: the commit marker, the versions of ACLs, or the planned znodes.

use std::time::Duration;

use zooscope_cluster::zookeeper::{Error, SessionHandle};
use zooscope_host::error_chain;
use zooscope_protocol::Plan;
use zooscope_protocol::action::ExpectedZnode;
use zooscope_protocol::action::audit::{AuditDetail, AuditEntry};
use zooscope_protocol::action::refusal::ExecutionRefusal;

use super::acl::{AclChange, resolve_acls};
use super::commit_marker::{self, MARKER_LIFETIME_MS};
use super::outcome::record_result;
use super::transaction::{Commit, CommitResult, Failure};
use crate::actions::session::SESSION_TIMEOUT;
use crate::app::{App, MirroredCluster};
use crate::audit::{AuditError, recorded_plan};
use crate::clock;
use crate::config::Cluster;

/// An action whose outcome is not known, because the connection was lost or the server crashed.
pub(super) struct OpenAction {
    pub(super) entry: AuditEntry,
    /// The plan of the action, or `None` if the plan in the audit log cannot be parsed.
    pub(super) plan: Option<Plan>,
    pub(super) has_marker: bool,
}

impl OpenAction {
    /// Finds out the outcome in a background task, and records it.
    pub(super) fn resolve_later(self, app: &App, cluster: &MirroredCluster) {
        let app = app.clone();
        let cluster = cluster.clone();
        app.tasks.clone().spawn(async move {
            // If the server stops first, `resolve_open_actions` tries again after the next start.
            if let Some(result) = app
                .stop
                .run_until_cancelled(self.resolve_in_same_tree(&app, &cluster.config))
                .await
            {
                record_result(&app, &cluster, &self.entry, self.plan.as_ref(), &result).await;
            }
        });
    }

    /// Finds out the outcome, and starts over whenever the settings of the clusters change. Gives
    /// up if the cluster was removed or now points to another tree, because the marker would not be
    /// there.
    async fn resolve_in_same_tree(&self, app: &App, original: &Cluster) -> CommitResult {
        let mut changes = app.clusters.subscribe();
        let is_same_tree = |cluster: &MirroredCluster| {
            let connect = &cluster.config.action_access.connect;
            connect.names_same_tree(&original.action_access.connect)
        };

        while let Some(cluster) = app.cluster(&original.name).filter(is_same_tree) {
            tokio::select! {
                result = self.resolve_in_same_ensemble(&cluster), if !cluster.config.read_only => return result,
                _ = changes.changed() => {}
            }
        }
        Err(Failure::Undecidable)
    }

    /// Finds out the outcome, unless the ensemble was replaced since the action. After a restart,
    /// the same address may lead to another ZooKeeper than the one that got the transaction.
    async fn resolve_in_same_ensemble(&self, cluster: &MirroredCluster) -> CommitResult {
        if cluster.same_ensemble_since().await > self.entry.at {
            return Err(Failure::Undecidable);
        }
        self.resolve(&cluster.config).await
    }

    /// Finds out the outcome, and retries until ZooKeeper answers.
    pub(super) async fn resolve(&self, cluster: &Cluster) -> CommitResult {
        let mut pause = Duration::from_millis(100);
        loop {
            let error = match self.try_resolve(cluster).await {
                Ok(result) => return result,
                Err(error) => error_chain(&error),
            };
            tracing::warn!(audit_id = self.entry.audit_id, %error, "cannot find out the outcome yet");
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(Duration::from_secs(5));
        }
    }

    /// Makes one attempt to find out the outcome. An outer error means that ZooKeeper could not be
    /// asked.
    ///
    /// For ACL changes, the ACL versions show the outcome. For a transaction, its commit marker
    /// does. Without a marker, the deleted znodes give a likely outcome.
    async fn try_resolve(&self, cluster: &Cluster) -> Result<CommitResult, Error> {
        let session = SessionHandle::open_writable(&cluster.action_access, SESSION_TIMEOUT).await?;
        if let Some(changes) = self.plan.as_ref().and_then(AclChange::all_of) {
            return resolve_acls(&session, &changes).await;
        }
        if self.has_marker {
            let was_committed =
                commit_marker::was_committed(&session, &self.entry.audit_id).await?;
            return Ok(if was_committed {
                Ok(Commit::default())
            } else {
                Err(Failure::refused(ExecutionRefusal::NotCommitted))
            });
        }

        // A transaction deletes all of its znodes or none, so one that still exists shows a
        // failure. A plan that deletes nothing leaves no such evidence.
        let Some(plan) = self
            .plan
            .as_ref()
            .filter(|plan| plan.work.deleted_znodes().next().is_some())
        else {
            return Ok(Err(Failure::Undecidable));
        };

        session.sync().await?;
        for ExpectedZnode { path, czxid, .. } in plan.work.deleted_znodes() {
            let still_exists = match session.stat(path).await {
                Ok(stat) => stat.is_some_and(|stat| stat.czxid == *czxid),
                Err(Error::NoAuth) => true,
                Err(error) => return Err(error),
            };
            if still_exists {
                return Ok(Err(Failure::refused(
                    ExecutionRefusal::LikelyNotCommitted { path: path.into() },
                )));
            }
        }

        Ok(Ok(Commit {
            warning: Some(AuditDetail::OutcomeLikely),
            ..Commit::default()
        }))
    }
}

/// Finds out the outcomes of actions that were interrupted by a crash of the server.
pub async fn resolve_open_actions(app: &App) -> Result<(), AuditError> {
    app.audit.close_open_events().await?;
    // Finding out an outcome can create a marker, which a read-only console must not do.
    if app.config.read_only {
        return Ok(());
    }

    for intent in app.audit.open_actions().await? {
        let Some(cluster) = app.cluster(&intent.cluster) else {
            let audit_id = &intent.audit_id;
            let cluster = &intent.cluster;
            tracing::warn!(
                audit_id,
                cluster,
                "an outcome stays unknown, because the cluster is no longer configured"
            );
            continue;
        };

        let plan = recorded_plan(&intent);

        // The marker of an old action may have been pruned, so its absence would prove nothing.
        let has_marker = intent.has_marker == Some(true)
            && intent.at.millis_until(clock::now()) < MARKER_LIFETIME_MS;
        OpenAction {
            entry: intent,
            plan,
            has_marker,
        }
        .resolve_later(app, &cluster);
    }

    Ok(())
}
